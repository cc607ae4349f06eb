//! Elects leaders.

use std::collections::BTreeMap;

use super::Partitions;
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Item, Purpose, Report, Resources, Result, Risk, Role, list, metadata};
use logbus_client::{At, Partition};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SortRows as _, SuggestedCommand, Warning, plural};
use logbus_ops::elections::{self, Candidate, Election, ElectionOutcome, ElectionRow, ElectionType, ReplicaLog};
use logbus_text::table::Table;

/// Partitions per request; a controller rejects more than 10,000.
const BATCH_SIZE: usize = 2_000;

/// Runs a preferred or an unclean leader election.
pub struct ElectLeaders(pub ElectionType, pub Partitions);

impl Action for ElectLeaders {
    type Plan = Option<Vec<At>>;
    type Output = Vec<ElectionRow>;

    fn title(&self) -> String {
        format!("elect {} leaders for {}", if self.is_unclean() { "unclean" } else { "preferred" }, self.1.text())
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        let Some(topics) = &self.1.0 else { return vec![Resource::Cluster] };
        topics.iter().map(|(topic, _)| Resource::Topic(topic)).collect()
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let command = self.1.arguments().fold(SuggestedCommand::new("partitions elect"), SuggestedCommand::arg);
        vec![command.flag_if(self.1.0.is_none(), "--all").flag_if(self.is_unclean(), "--unclean --execute")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Self::Plan> {
        self.1.expand(&context.cluster).await
    }

    fn resources(&self, partitions: &Self::Plan) -> Resources {
        let topics = Resources::topics(partitions.iter().flatten().map(|at| &at.0));
        if self.is_unclean() { topics.at_risk() } else { topics }
    }

    fn worst_risk(&self) -> Risk {
        if self.is_unclean() { Risk::DeletesRecords } else { Risk::None }
    }

    async fn preview(&self, context: &Context, partitions: &Self::Plan) -> Result<(Report, Vec<ElectionRow>)> {
        let planned = elections::preview(&context.cluster, self.0, partitions.as_deref()).await?;
        let hints = unregister_hints(context, &planned).await;
        let (mut report, planned) = report("would get", planned, &hints);
        if self.is_unclean() && report.has_changes {
            report.risk = Risk::DeletesRecords;
            let mut elections = planned.iter().filter(|row| row.election.outcome == ElectionOutcome::WouldElect);
            report.warnings.push(Warning::effect(if elections.all(|row| row.is_candidate_complete) {
                "the new leaders have every committed record, so only uncommitted records can be lost"
            } else {
                "the records that the new leaders do not have are lost"
            }));
            let emptied = Vec::from_iter(planned.iter().filter(|row| row.candidate.is_some_and(|c| c.starts_empty)));
            if !emptied.is_empty() {
                let names = list(emptied.iter().map(|row| name(&row.election)));
                report.warnings.push(Warning::effect(format!(
                    "all records of {names} are lost, because no replica's log is online"
                )));
            }
        }
        Ok((Report { table: Some(table(&planned)), ..report }, planned))
    }

    async fn run(&self, context: &Context, partitions: &Self::Plan) -> Result<(Report, Vec<ElectionRow>)> {
        let batches = partitions.as_ref().map_or(vec![None], |all| all.chunks(BATCH_SIZE).map(Some).collect());
        let mut results = Vec::new();
        for batch in batches {
            let elections = elections::elect(&context.cluster, self.0, batch).await?;
            results.extend(elections.into_iter().map(|election| ElectionRow {
                election,
                candidate: None,
                replicas: Vec::new(),
                is_candidate_complete: false,
            }));
        }
        let names = elected(&results).into_iter().map(|(topic, partition)| format!("{topic}-{partition}"));
        (context.audit)(format!("{}: {}", self.title(), list(names)));

        let hints = unregister_hints(context, &results).await;
        Ok(report("got", results, &hints))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, results: &Vec<ElectionRow>) -> Result<bool> {
        let is_led = |p: &Partition| p.replicas.first() == Some(&p.leader) || self.is_unclean() && p.leader >= 0;
        Ok(metadata::partitions(&context.cluster, elected(results)).await?.iter().flatten().all(is_led))
    }
}

impl ElectLeaders {
    fn is_unclean(&self) -> bool {
        self.0 == ElectionType::Unclean
    }
}

/// Returns the partitions that got, or would get, a new leader.
pub fn elected(elections: &[ElectionRow]) -> Vec<At> {
    let is_elected = |e: &&Election| matches!(e.outcome, ElectionOutcome::Elected | ElectionOutcome::WouldElect);
    elections.iter().map(|row| &row.election).filter(is_elected).map(|e| (e.topic.clone(), e.partition)).collect()
}

/// Returns a hint for each partition whose election was refused because of brokers that are down.
async fn unregister_hints(context: &Context, rows: &[ElectionRow]) -> BTreeMap<At, String> {
    // The results of the elections must be reported even if this request fails.
    let blocking = elections::blocking_brokers(&context.cluster, rows).await.unwrap_or_default();
    let bootstrap = context.cluster.config().bootstrap.join(",");
    let unregister = SuggestedCommand::new("kafka-cluster unregister").option("--bootstrap-server", bootstrap);

    let mut hints = BTreeMap::new();
    for ((topic, partition), brokers) in blocking {
        let commands = Vec::from_iter(brokers.iter().map(|id| format!("`{}`", unregister.clone().option("--id", id))));
        let elect =
            SuggestedCommand::new("partitions elect").arg(format!("{topic}:{partition}")).flag("--unclean --execute");
        let hint =
            format!("to give up all records of the partition, run {}, and then `{elect}`", commands.join(" and "));
        hints.insert((topic, partition), hint);
    }
    hints
}

fn report(verb: &str, mut elections: Vec<ElectionRow>, hints: &BTreeMap<At, String>) -> (Report, Vec<ElectionRow>) {
    elections
        .sort_rows_by(|a, b| (&a.election.topic, a.election.partition).cmp(&(&b.election.topic, b.election.partition)));
    let report = match elected(&elections).len() {
        0 => Report::unchanged(format!("no partition {verb} a new leader")),
        count => Report::new(format!("{count} of {} {verb} a new leader", plural(elections.len(), "partition"))),
    };
    let item = |row: &ElectionRow| Item { name: name(&row.election), error: election_error(&row.election, hints) };
    (Report { items: elections.iter().map(item).collect(), ..report }, elections)
}

fn name(election: &Election) -> String {
    format!("{}-{}", election.topic, election.partition)
}

/// Returns the error for an election that the controller rejected.
fn election_error(election: &Election, hints: &BTreeMap<At, String>) -> Option<ActionError> {
    let ElectionOutcome::Refused(refusal) = &election.outcome else { return None };
    let at = format!("{}:{}", election.topic, election.partition);
    let hint = match (hints.get(&(election.topic.clone(), election.partition)), refusal.code) {
        (Some(hint), _) => hint.clone(),
        (None, ErrorCode::UnknownTopicOrPartition) => "`logbus topics list` lists the topics".to_owned(),
        _ => format!("`{}` shows which replicas are in sync", SuggestedCommand::new("isr").arg(&election.topic)),
    };
    let error = ActionError::failed(format!("leader election failed for {at}: {}", refusal.text()));
    Some(error.with_code(refusal.code).with_hint(hint))
}

/// Builds the table of election results.
pub fn table(elections: &[ElectionRow]) -> Table {
    let has_logs = elections.iter().any(|row| !row.replicas.is_empty());
    let mut table = if has_logs {
        Table::new(&["TOPIC", ">P", "END OFFSETS", "ELECTION"])
    } else {
        Table::new(&["TOPIC", ">P", "ELECTION"])
    };
    for ElectionRow { election, candidate, replicas, .. } in elections {
        let outcome = match &election.outcome {
            ElectionOutcome::Elected => "new leader".to_owned(),
            ElectionOutcome::WouldElect => match candidate {
                Some(Candidate { broker, starts_empty: false }) => format!("would get a new leader: broker {broker}"),
                Some(Candidate { broker, starts_empty: true }) => {
                    format!("would get a new leader: broker {broker}, with an empty log")
                }
                None => "would get a new leader".to_owned(),
            },
            ElectionOutcome::NotNeeded => "not needed".to_owned(),
            ElectionOutcome::Refused(refusal) => format!("refused: {}", refusal.text()),
        };
        let mut cells = vec![election.topic.clone(), election.partition.to_string()];
        cells.extend(has_logs.then(|| Vec::from_iter(replicas.iter().map(end_offset)).join(" ")));
        cells.push(outcome);
        table.row(cells);
    }
    table
}

/// Formats a replica as `BROKER=OFFSET`.
fn end_offset(replica: &ReplicaLog) -> String {
    match replica.end_offset {
        Some(offset) => format!("{}={offset}", replica.broker),
        None if replica.is_awaited => format!("{}=unknown", replica.broker),
        None => format!("{}=offline", replica.broker),
    }
}
