//! Finds the topics whose storage does not do what their configs say.
//!
//! The sizes in the sample select the partitions. One round of requests reads their configs, a second one their offsets,
//! and a third one is sent only for what looks wrong.

mod compaction;
mod configs;
mod internal_topics;
mod logs;
mod producer_ids;
mod retention;
mod verdict;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;

use self::configs::Configs;
use self::logs::Log;
use self::verdict::{FailedRead, Verdict};
use super::{Context, Diagnosis};
use crate::{CheckId, Evidence, Finding, Kind, Severity, Subject};
use logbus_client::{BoxFuture, Cluster, Metadata, Topics};
use logbus_model::{CollectRows as _, SuggestedCommand};
use logbus_ops::health::{Absence, Fact};
use logbus_ops::log_dirs;

/// The time for which a poller keeps verdicts that found nothing. These problems take hours to do harm.
const PAUSE: Duration = Duration::from_secs(60);

/// The evidence of a problem with a topic's storage. A field that does not apply to the reason is `None`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TopicStorage {
    /// The cause.
    pub reason: Reason,
    /// The worst partition.
    pub partition: Option<i32>,
    /// The broker whose replica is affected.
    pub broker: Option<i32>,
    /// The size of that partition or replica.
    pub bytes: Option<i64>,
    /// The offset of the record that shows the problem.
    pub offset: Option<i64>,
    /// The timestamp of that record.
    pub timestamp_ms: Option<i64>,
    /// The number of producer IDs in the partition.
    pub producer_ids: Option<usize>,
}

/// The cause of a problem with a topic's storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// A record from the future keeps its segment and all later ones.
    FutureTimestamp,
    /// Segments without timestamps expire by the modification time of their files.
    MissingTimestamps,
    /// Expired records share their segment with new ones.
    SegmentNotRolled,
    /// One segment is much larger than `retention.bytes`.
    SegmentTooLarge,
    /// Whole segments have expired, and the broker does not delete them.
    NotDeleted,
    /// A producer sends seconds instead of milliseconds.
    TimestampsInSeconds,
    /// All records are older than `retention.ms`.
    OldTimestamps,
    /// One in-sync replica is much larger than another.
    ReplicaSizesDiffer,
    /// A coordinator's partition is larger than its state can be.
    Oversized,
    /// A broker runs no log cleaner.
    CleanerDisabled,
    /// A coordinator's topic lacks `cleanup.policy=compact`.
    NotCompacted,
    /// Most producers write a few records, and are then replaced.
    ShortLivedProducers,
    /// A partition has more producer IDs than a fleet of applications explains.
    TooManyProducers,
    /// The topic has one replica.
    SingleReplica,
    /// The replication factor is not above `min.insync.replicas`.
    NoSpareReplica,
}

impl TopicStorage {
    /// Returns the findings about one topic's storage. What cannot be checked is left out.
    pub fn findings_of<'a>(cluster: &'a Cluster, name: &'a str) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(async move {
            let Ok(metadata) = cluster.metadata(Topics::Named(&[name.to_owned()])).await else { return Vec::new() };
            let Some(topic) = metadata.topics.get(name) else { return Vec::new() };

            let in_sync = topic.partitions.iter().flat_map(|partition| partition.isr.iter().copied());
            let brokers = Vec::from_iter(in_sync.filter(|id| metadata.brokers.contains_key(id)).to_set());
            let described = log_dirs::describe_topic(cluster, &brokers, topic).await;
            let dirs: BTreeMap<_, _> = described.into_iter().filter_map(|(id, dirs)| Some((id, dirs.ok()?))).to_map();

            let logs = logs::largest_first(&metadata, &dirs);
            let sample = Sample { cluster, metadata: &metadata, logs, moving: Vec::new() };
            let mut memory = Memory::default();
            memory.refresh(&sample).await;
            memory.findings()
        })
    }

    const fn new(reason: Reason) -> TopicStorage {
        TopicStorage {
            reason,
            partition: None,
            broker: None,
            bytes: None,
            offset: None,
            timestamp_ms: None,
            producer_ids: None,
        }
    }

    fn of_log(reason: Reason, log: &Log<'_>) -> TopicStorage {
        TopicStorage { partition: Some(log.partition), bytes: Some(log.bytes), ..TopicStorage::new(reason) }
    }

    fn into_warning(self, kind: Kind, topic: &str, cause: String, effect: String, next: String) -> Finding {
        let finding = Finding::new(kind, Subject::Topic(topic.to_owned()), Severity::Warn, cause, next);
        Finding { effects: vec![effect], evidence: Evidence::Topic(self), ..finding }
    }
}

/// What the rules start from.
struct Sample<'a> {
    cluster: &'a Cluster,
    metadata: &'a Metadata,
    /// The partitions that have records, largest first.
    logs: Vec<Log<'a>>,
    /// The topics that are being reassigned.
    moving: Vec<&'a str>,
}

/// The latest verdicts, and what the rules keep between them.
#[derive(Debug, Default)]
pub(super) struct Memory {
    verdicts: Vec<Verdict>,
    refreshed_at: Option<Instant>,
    retention: retention::Memory,
    producer_ids: producer_ids::Memory,
}

impl Memory {
    /// A problem or an error is checked in every survey, so that its end is seen at once.
    fn is_due(&self) -> bool {
        self.refreshed_at.is_none_or(|at| at.elapsed() >= PAUSE) || !self.verdicts.iter().all(Verdict::is_settled)
    }

    async fn refresh(&mut self, sample: &Sample<'_>) {
        let with_configs = async {
            let configs = Configs::fetch(sample).await;
            let of_retention = retention::diagnose(sample, &configs, &mut self.retention).await;
            [of_retention, compaction::evaluate(sample, &configs), internal_topics::evaluate(sample, &configs)]
        };
        let (with_configs, of_producers) =
            tokio::join!(Box::pin(with_configs), Box::pin(producer_ids::diagnose(sample, &mut self.producer_ids)));

        self.verdicts = with_configs.into_iter().chain([of_producers]).collect();
        self.refreshed_at = Some(Instant::now());
    }

    fn findings(&self) -> Vec<Finding> {
        self.verdicts.iter().flat_map(Verdict::findings).cloned().collect()
    }
}

pub(super) async fn diagnose(context: Context<'_>, memory: &mut Memory) -> Diagnosis {
    let Context { cluster, inspection, .. } = context;
    let facts = &inspection.facts;
    // The requests would wait for the nodes that do not respond, and other rules report those.
    if !facts.evidence.is_complete() {
        return Diagnosis { readings: Vec::new(), findings: memory.findings() };
    }

    if memory.is_due() {
        let sample = Sample {
            cluster,
            metadata: &inspection.metadata,
            logs: logs::largest_first(&inspection.metadata, &facts.log_dirs),
            moving: facts.moving.iter().flatten().map(|(topic, _)| topic.as_str()).collect(),
        };
        memory.refresh(&sample).await;

        let without_sizes = inspection.absences.of(Fact::LogDirs).map(|absence| match absence {
            Absence::NotOffered => FailedRead::NotOffered("the brokers do not report their log sizes".to_owned()),
            Absence::Failed(error) => FailedRead::Failed(error.clone()),
        });
        for verdict in memory.verdicts.iter_mut().filter(|verdict| verdict.check != CheckId::InternalTopics) {
            verdict.add_gaps(without_sizes.clone());
        }
    }

    Diagnosis { readings: memory.verdicts.iter().map(Verdict::reading).collect(), findings: memory.findings() }
}

/// Returns the preview of a change to one of a topic's configs.
fn set_config(topic: &str, name: &str, value: impl std::fmt::Display) -> String {
    let set = SuggestedCommand::new("configs set").option("--topic", topic);
    set.arg(format!("{name}={value}")).flag("--dry-run").into()
}
