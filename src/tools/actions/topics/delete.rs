//! Deletes topics.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::{readers, refused};
use crate::command::Optional as _;
use crate::journal::{Step, TopicState};
use crate::metadata::find_topic;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, list};
use logbus_client::shortfall::{Part, Shortfall, facts};
use logbus_client::{At, Metadata, Topic, Topics};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, OFFSETS_TOPIC, SuggestedCommand, Warning, plural};
use logbus_ops::load::RecentReaders;
use logbus_ops::tiering::protection::{self, Damage};
use logbus_ops::topics::busy::{BusyTopic, NO_RESPONSE, RecreatedTopic, find_busy};
use logbus_ops::topics::log_size::{self, Logs};
use logbus_ops::workflows::topic_deletion::TopicDeletion;
use logbus_ops::{Outcome, topics};
use logbus_text::display;

/// Time to look for a topic's producers. A slow broker must not prevent the deletion.
const CLIENTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Deletes topics and their records.
pub struct DeleteTopics {
    /// The topics.
    pub names: Vec<String>,
    /// Whether a topic that does not exist is left out instead of failing.
    pub if_exists: bool,
}

/// The topics before their deletion.
pub struct Plan {
    metadata: Metadata,
    /// The topics that are being written to, if the leaders responded in time.
    active: Option<Vec<BusyTopic>>,
    /// The reasons why other topics may be written to as well.
    shortfalls: Vec<Shortfall>,
    /// The offsets and sizes, for a preview.
    logs: Logs,
    /// The topics that have never had a record, which an undo can create again.
    unused: BTreeMap<String, TopicState>,
    /// The groups that read the topics.
    readers: Vec<String>,
    /// Whether all groups could be checked.
    has_all_readers: bool,
    /// The clients that fetch from the topics, for a preview.
    clients: RecentReaders,
}

impl Action for DeleteTopics {
    type Plan = Plan;
    /// The topics that were deleted and not recreated.
    type Output = Vec<String>;

    fn title(&self) -> String {
        format!("delete topic {}", list(self.names.clone()))
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        self.names.iter().map(|name| Resource::Topic(name)).collect()
    }

    fn commands(&self, _: Option<&Plan>) -> Vec<SuggestedCommand> {
        let command = self.names.iter().fold(SuggestedCommand::new("topics delete"), SuggestedCommand::arg);
        vec![command.flag_if(self.if_exists, "--if-exists").flag("--execute")]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, purpose: Purpose) -> Result<Plan> {
        for name in &self.names {
            protection::check_topic(cluster, name, Damage::Delete).await?;
        }

        let metadata = cluster.metadata(Topics::Named(&self.names)).await?;
        let topics = metadata.topics.values().filter(|_| purpose.is_detailed());
        let all: Vec<At> = topics.flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index))).collect();
        let brokers: Vec<i32> = metadata.brokers.keys().copied().filter(|_| purpose.is_detailed()).collect();
        let logs = log_size::measure(cluster, &all, &brokers).await?;

        let mut shortfalls = Vec::new();
        let limit = cluster.extend_for_latency(CLIENTS_TIMEOUT);
        let active = if let Ok(found) = timeout(limit, find_busy(cluster, &self.names)).await {
            Some(found?.report_to(&mut shortfalls))
        } else {
            shortfalls.push(Shortfall::new(Part::Partitions, NO_RESPONSE, ""));
            None
        };

        let is_unused = |name: &&String| {
            logs.of_topic(name).next().is_some() && logs.of_topic(name).all(|(_, log)| log.end == Some(0))
        };
        let mut unused =
            TopicState::read(cluster, &Vec::from_iter(self.names.iter().filter(is_unused).cloned())).await?;
        unused.retain(|_, state| state.is_complete());

        let (readers, has_all_readers) = readers::find(cluster, &self.names).await;
        let readers = readers.into_iter().map(|(group, _)| group).collect();
        let clients = match purpose.is_detailed() {
            true => RecentReaders::find(cluster, Duration::MAX).await,
            false => RecentReaders::default(),
        };
        Ok(Plan { metadata, active, shortfalls, logs, unused, readers, has_all_readers, clients })
    }

    fn resources(&self, _: &Plan) -> Resources {
        Resources::topics(&self.names).at_risk()
    }

    fn worst_risk(&self) -> Risk {
        Risk::DeletesRecords
    }

    async fn preview(&self, _: &Context, plan: &Plan) -> Result<(Report, Vec<String>)> {
        let mut report =
            Report { risk: Risk::DeletesRecords, confirm_with: Some(self.names.join(" ")), ..plan.report() };
        for name in &self.names {
            self.add(&mut report, name, find_topic(&plan.metadata, name).map(|topic| would_delete(topic, &plan.logs)));
        }
        if report.has_changes {
            let existing = self.names.iter().filter_map(|name| find_topic(&plan.metadata, name).ok());
            if existing.clone().any(|topic| records(topic, &plan.logs) != Some(0)) {
                report.warnings.push(Warning::effect("the records are deleted permanently"));
            }
            report.warnings.extend(existing.filter_map(state_warning).map(Warning::effect));
            if !plan.readers.is_empty() {
                let groups = list(plan.readers.clone());
                report
                    .warnings
                    .push(Warning::effect(format!("these groups read the records, and lose their offsets: {groups}")));
            }
            for name in self.names.iter().filter(|name| !plan.clients.of(name).is_empty()) {
                let clients = list(plan.clients.of(name).to_vec());
                let effect = format!("these clients have used topic {name} in the last five minutes: {clients}");
                report.warnings.push(Warning::effect(effect));
            }
            report.warnings.extend((!plan.has_all_readers).then(|| Warning::effect(readers::UNKNOWN)));
        }
        Ok((report, Vec::new()))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        // The user has accepted that a topic grows only if the preview warned of its producers.
        let was_idle = |name: &&String| previewed.active.iter().any(|all| all.iter().all(|t| t.topic != **name));
        let has_grown = |name: &&String| {
            let end_before = |at| previewed.logs.partitions.get(at).map_or(Some(0), |log| log.end);
            current.logs.of_topic(name).any(|(at, log)| end_before(at).is_some_and(|end| log.end > Some(end)))
        };
        let is_changed = |name: &&String| previewed.unused.get(*name) != current.unused.get(*name);
        let grown = self.names.iter().filter(was_idle).find(has_grown);
        let changed = || self.names.iter().find(is_changed).map(|name| format!("topic {name} changed"));

        // If the preview could not check all groups, the user has accepted that there may be others.
        let is_new = |group: &&String| previewed.has_all_readers && !previewed.readers.contains(group);
        let new_reader =
            || current.readers.iter().find(is_new).map(|group| format!("group {group} has started to read"));
        grown.map(|name| format!("topic {name} received records")).or_else(changed).or_else(new_reader)
    }

    async fn run(&self, Context { cluster, .. }: &Context, plan: &Plan) -> Result<(Report, Vec<String>)> {
        let active = plan.active.clone().unwrap_or_default();
        let deletion = TopicDeletion { outcomes: topics::delete(cluster, &self.names).await?, active };
        let recreated = deletion.recreated(cluster).await;
        let mut report = Report { problems: recreated.iter().map(recreated_error).collect(), ..plan.report() };
        let mut deleted = Vec::new();
        for Outcome { name, result } in deletion.outcomes {
            deleted.extend((result.is_ok() && recreated.iter().all(|t| t.before.topic != name)).then(|| name.clone()));
            report.steps.extend(result.is_ok().then(|| match plan.unused.get(&name) {
                Some(state) => Step::DeletedTopic { name: name.clone(), state: state.clone() },
                None => Step::Irreversible { what: format!("topic {name} was deleted") },
            }));
            let line = result.map(|()| format!("deleted topic {name}"));
            self.add(&mut report, &name, line.map_err(|refusal| refused("delete", &name, &refusal)));
        }
        Ok((report, deleted))
    }

    async fn verify(&self, context: &Context, plan: &Plan, deleted: &Vec<String>) -> Result<bool> {
        let now = context.cluster.metadata(Topics::Named(&self.names)).await?;
        let id = |metadata, name| find_topic(metadata, name).ok().map(|topic| topic.id);
        Ok(deleted.iter().all(|name| id(&now, name).is_none() || id(&now, name) != id(&plan.metadata, name)))
    }
}

impl DeleteTopics {
    fn add(&self, report: &mut Report, name: &str, result: Result<String>) {
        if !self.if_exists || !result.as_ref().is_err_and(|e| e.code == Some(ErrorCode::UnknownTopicOrPartition)) {
            report.add(name, result);
        }
    }
}

impl Plan {
    fn report(&self) -> Report {
        let warnings =
            self.active.iter().flatten().map(warning).chain(facts(&self.shortfalls)).map(Warning::effect).collect();
        Report { warnings, ..Report::default() }
    }
}

fn records(topic: &Topic, logs: &Logs) -> Option<i64> {
    logs.of_topic(&topic.name).map(|(_, log)| log.records()).sum()
}

/// Describes what deleting a topic would remove.
fn would_delete(topic: &Topic, logs: &Logs) -> String {
    let name = &topic.name;
    let partitions = topic.partitions.len();
    let size = logs.topic_size(&topic.name);
    let records = records(topic, logs).map(|records| plural(display::count(records), "record"));
    let records = records.unwrap_or_else(|| "an unknown number of records".to_owned());
    let size = match (size.bytes().map(display::size), size.remote) {
        (Some(size), None) => size,
        (Some(size), Some(remote)) if remote.is_exact => format!("{size} including remote storage"),
        (Some(size), Some(_)) => format!("about {size} including remote storage"),
        (None, None) => "size unknown".to_owned(),
        (None, Some(_)) => "size unknown, including remote storage".to_owned(),
    };
    format!("would delete topic {name} ({}, {records}, {size})", plural(partitions, "partition"))
}

/// Returns the warning for a topic in which the cluster or a Schema Registry keeps its state.
fn state_warning(topic: &Topic) -> Option<String> {
    let consequence = match topic.name.as_str() {
        "_schemas" => "erases the Schema Registry, so that records become unreadable; `logbus schemas export` saves it",
        OFFSETS_TOPIC => "erases the committed offsets of every group: it is an internal topic",
        _ if topic.internal => "erases the state that the cluster keeps in this internal topic",
        _ => return None,
    };
    Some(format!("deleting {} {consequence}", topic.name))
}

/// Returns the warning for a topic that is still being written to. Its producers may auto-create it again with the
/// cluster's defaults.
fn warning(topic: &BusyTopic) -> String {
    let activity = match topic.producers {
        0 => "records arrived in the last few seconds".to_owned(),
        1 => "1 producer is active".to_owned(),
        n => format!("{n} producers are active"),
    };
    let consequence = match topic.is_made_anew {
        Some(false) => "writes will fail once it is deleted",
        _ => "further writes will recreate it with the cluster's defaults (auto.create.topics.enable)",
    };
    format!("topic {} is still being written to: {activity}; {consequence}", topic.topic)
}

/// Returns the error for a deleted topic that a client has auto-created again.
fn recreated_error(recreated: &RecreatedTopic) -> ActionError {
    let RecreatedTopic { before, partitions, replication_factor } = recreated;
    let name = &before.topic;
    let text = format!(
        "topic {name} was recreated by a client that still uses it, with {} and replication factor \
         {replication_factor}; it had {} and replication factor {}",
        plural(partitions, "partition"),
        plural(before.partitions, "partition"),
        before.replication_factor
    );
    ActionError::failed(text).with_hint(format!(
        "stop its producers (`{}`) and delete it again; or, to keep it, run `{}`",
        SuggestedCommand::new("producers list").arg(name),
        SuggestedCommand::new("topics alter").arg(name).option("-p", before.partitions)
    ))
}
