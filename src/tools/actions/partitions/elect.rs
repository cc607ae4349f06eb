//! Elects leaders.

use super::{Partitions, describe};
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Item, Purpose, Report, Resources, Result, Risk, Role, list};
use logbus_client::{At, Partition};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SortRows as _, SuggestedCommand, plural};
use logbus_ops::elections::{self, Election, ElectionOutcome, ElectionType};
use logbus_text::table::Table;

/// Partitions per request; a controller rejects more than 10,000.
const BATCH_SIZE: usize = 2_000;

/// Runs a preferred or an unclean leader election.
pub struct ElectLeaders(pub ElectionType, pub Partitions);

impl Action for ElectLeaders {
    type Plan = Option<Vec<At>>;
    type Output = Vec<Election>;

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
        vec![command.flag_if(self.1.0.is_none(), "--all").flag_if(self.is_unclean(), "--unclean --yes")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Self::Plan> {
        self.1.expand(&context.cluster).await
    }

    fn resources(&self, partitions: &Self::Plan) -> Resources {
        let topics = Resources::topics(partitions.iter().flatten().map(|at| &at.0));
        if self.is_unclean() { topics.at_risk() } else { topics }
    }

    async fn preview(&self, context: &Context, partitions: &Self::Plan) -> Result<(Report, Vec<Election>)> {
        let planned = elections::preview(&context.cluster, self.0, partitions.as_deref()).await?;
        let (mut report, planned) = report("would get", planned);
        if self.is_unclean() && report.has_changes {
            report.risk = Risk::DeletesRecords;
            report.warnings.push("the records that the new leaders do not have are lost".to_owned());
        }
        Ok((Report { table: Some(table(&planned)), ..report }, planned))
    }

    async fn run(&self, context: &Context, partitions: &Self::Plan) -> Result<(Report, Vec<Election>)> {
        let batches = partitions.as_ref().map_or(vec![None], |all| all.chunks(BATCH_SIZE).map(Some).collect());
        let mut results = Vec::new();
        for batch in batches {
            results.extend(elections::elect(&context.cluster, self.0, batch).await?);
        }
        let names = elected(&results).into_iter().map(|(topic, partition)| format!("{topic}-{partition}"));
        (context.audit)(format!("{}: {}", self.title(), list(names)));
        Ok(report("got", results))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, results: &Vec<Election>) -> Result<bool> {
        let is_led = |p: &Partition| p.replicas.first() == Some(&p.leader) || self.is_unclean() && p.leader >= 0;
        Ok(describe(&context.cluster, elected(results)).await?.iter().flatten().all(is_led))
    }
}

impl ElectLeaders {
    fn is_unclean(&self) -> bool {
        self.0 == ElectionType::Unclean
    }
}

/// Returns the partitions that got, or would get, a new leader.
pub fn elected(elections: &[Election]) -> Vec<At> {
    let is_elected = |e: &&Election| matches!(e.outcome, ElectionOutcome::Elected | ElectionOutcome::WouldElect);
    elections.iter().filter(is_elected).map(|e| (e.topic.clone(), e.partition)).collect()
}

fn report(verb: &str, mut elections: Vec<Election>) -> (Report, Vec<Election>) {
    elections.sort_rows_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
    let report = match elected(&elections).len() {
        0 => Report::unchanged(format!("no partition {verb} a new leader")),
        count => Report::new(format!("{count} of {} {verb} a new leader", plural(elections.len(), "partition"))),
    };
    let item = |e: &Election| Item { name: format!("{}-{}", e.topic, e.partition), error: election_error(e) };
    (Report { items: elections.iter().map(item).collect(), ..report }, elections)
}

/// Returns the error for an election that the controller rejected.
fn election_error(election: &Election) -> Option<ActionError> {
    let ElectionOutcome::Refused(refusal) = &election.outcome else { return None };
    let at = format!("{}:{}", election.topic, election.partition);
    let hint = match refusal.code {
        ErrorCode::UnknownTopicOrPartition => "`logbus topics list` lists the topics".to_owned(),
        _ => format!("`{}` shows which replicas are in sync", SuggestedCommand::new("isr").arg(&election.topic)),
    };
    let error = ActionError::failed(format!("leader election failed for {at}: {}", refusal.text()));
    Some(error.with_code(refusal.code).with_hint(hint))
}

/// Builds the table of election results.
pub fn table(elections: &[Election]) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", "ELECTION"]);
    for election in elections {
        let outcome = match &election.outcome {
            ElectionOutcome::Elected => "new leader".to_owned(),
            ElectionOutcome::WouldElect => "would get a new leader".to_owned(),
            ElectionOutcome::NotNeeded => "not needed".to_owned(),
            ElectionOutcome::Refused(refusal) => format!("refused: {}", refusal.text()),
        };
        table.row([election.topic.clone(), election.partition.to_string(), outcome]);
    }
    table
}
