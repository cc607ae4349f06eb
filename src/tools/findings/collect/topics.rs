//! Fetches the evidence about the storage of topics.
//!
//! The sizes in the inspection select the partitions. One round of requests reads the configs, a second one the
//! offsets, and a third one is sent only for what looks wrong.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::configs::{self, Configs};
use super::logs::{self, Log};
use super::producers::{self, ProducerState};
use super::retention::{self, Partition};
use super::{Collected, Unread, if_needed};
use crate::rule::{Evaluate, Input};
use crate::rules::RULES;
use crate::{Evidence, Finding, Kind, Need, Snapshot, Subject};
use logbus_client::{At, BoxFuture, Cluster, Topics};
use logbus_model::format::grouped;
use logbus_model::{CollectRows as _, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use logbus_ops::health::{Facts, Inspection};
use logbus_ops::log_dirs;
use logbus_ops::topic_patterns::REMOTE_LOG_METADATA_TOPIC;

/// The time for which a poller keeps evidence that shows no problem. These problems take hours to do harm.
const PAUSE: Duration = Duration::from_secs(60);
/// The parts that are about topics.
const NEEDS: [Need; 3] = [Need::Configs, Need::Retention, Need::Producers];

pub(crate) const INTERNAL_TOPICS: [&str; 4] =
    [OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC, REMOTE_LOG_METADATA_TOPIC];

/// The evidence about topics. A part is `None` if it was not fetched.
#[derive(Clone, Debug, Default)]
pub(crate) struct TopicEvidence {
    pub(crate) configs: Option<Arc<Covered<Configs>>>,
    /// The partitions that have records, largest first. It lacks what the configs lack too.
    pub(crate) logs: Option<Arc<Covered<Vec<Log>>>>,
    pub(crate) retention: Option<Arc<Covered<Vec<Partition>>>>,
    pub(crate) producers: Option<Arc<Covered<Vec<ProducerState>>>>,
}

/// Some evidence, and how much of the cluster it covers.
#[derive(Debug, Default)]
pub(crate) struct Covered<T> {
    pub(crate) value: T,
    pub(crate) coverage: Coverage,
}

/// What some evidence does not cover.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    /// The topics that may have a problem although the evidence shows none.
    pub(crate) unchecked: BTreeSet<String>,
    /// The worst reason why a request gave no evidence.
    pub(crate) unread: Option<Unread>,
    /// A text such as `checked 20 of 90 partitions`, unless that was all of them.
    pub(crate) part: Option<String>,
}

impl Coverage {
    /// Records failed requests. An error outranks what is not offered, because it may hide a problem.
    pub(super) fn add_unread(&mut self, reasons: impl IntoIterator<Item = Unread>) {
        for reason in reasons {
            if !self.has_failed() {
                self.unread = Some(reason);
            }
        }
    }

    pub(super) fn set_part(&mut self, checked: usize, all: usize) {
        let describe = || format!("checked {} of {} partitions", grouped(checked as u64), grouped(all as u64));
        self.part = (checked < all).then(describe);
    }

    pub(super) const fn has_failed(&self) -> bool {
        matches!(self.unread, Some(Unread::Failed(_)))
    }
}

/// The latest evidence, and what the fetchers keep between their runs.
#[derive(Debug, Default)]
pub(super) struct Memory {
    last: TopicEvidence,
    fetched_at: Option<Instant>,
    /// Whether it shows a problem or an error. It is then fetched in every survey, so that their end is seen at once.
    pub(super) is_unsettled: bool,
    retention: retention::Memory,
    producers: producers::Memory,
}

impl Memory {
    /// Notes the partitions that the next fetch has to include.
    pub(super) fn remember_findings(&mut self, collected: &Collected) {
        let TopicEvidence { configs: Some(_), logs, retention, producers } = &collected.topics else { return };
        let found = findings(collected);
        let partitions_of = |kinds: &[Kind]| {
            found.iter().filter(|finding| kinds.contains(&finding.id.kind)).filter_map(partition_of).to_set()
        };
        self.retention.flagged = partitions_of(&[Kind::RetentionOverdue, Kind::RetentionPremature]);
        self.producers.flagged = partitions_of(&[Kind::ProducerIdsGrowing]);

        let has_failed = logs.as_ref().is_some_and(|part| part.coverage.has_failed())
            || retention.as_ref().is_some_and(|part| part.coverage.has_failed())
            || producers.as_ref().is_some_and(|part| part.coverage.has_failed());
        // The producer state has its own pause, because its response is large.
        self.is_unsettled = has_failed || found.iter().any(|finding| finding.id.kind != Kind::ProducerIdsGrowing);
    }
}

fn partition_of(finding: &Finding) -> Option<At> {
    match (&finding.id.subject, &finding.evidence) {
        (Subject::Topic(topic), Evidence::Topic(evidence)) => Some((topic.clone(), evidence.partition?)),
        _ => None,
    }
}

pub(super) async fn fetch(cluster: &Cluster, inspection: &Inspection, memory: &mut Memory) -> TopicEvidence {
    // The requests would wait for the nodes that do not respond, and other rules report those.
    if !inspection.facts.evidence.is_complete() {
        return TopicEvidence::default();
    }
    if !memory.is_unsettled && memory.fetched_at.is_some_and(|at| at.elapsed() < PAUSE) {
        return memory.last.clone();
    }

    let mut logs = logs::largest_first(inspection);
    let with_configs = async {
        let configs = if_needed(Need::Configs, configs::fetch(cluster, &inspection.metadata)).await?;
        let retention = retention::fetch(cluster, &logs, &configs, &mut memory.retention);
        let retention = if_needed(Need::Retention, retention).await;
        Some((configs, retention))
    };
    let producers = if_needed(Need::Producers, producers::fetch(cluster, &logs, &mut memory.producers));
    let (with_configs, producers) = tokio::join!(with_configs, producers);

    let (configs, retention) = with_configs.unzip();
    if let Some(configs) = &configs {
        logs.coverage.unchecked.extend(configs.coverage.unchecked.iter().cloned());
        logs.coverage.add_unread(configs.coverage.unread.clone());
    }
    memory.fetched_at = Some(Instant::now());
    memory.last = TopicEvidence {
        configs: configs.map(Arc::new),
        logs: Some(Arc::new(logs)),
        retention: retention.flatten().map(Arc::new),
        producers,
    };
    memory.last.clone()
}

/// Applies the rules that need only the evidence about topics.
fn findings(collected: &Collected) -> Vec<Finding> {
    let input = Input { snapshot: &Snapshot::default(), earlier: &[] };

    let mut found = Vec::new();
    for rule in RULES.iter().filter(|rule| rule.needs.iter().all(|need| NEEDS.contains(need))) {
        if let Evaluate::Surveyed(evaluate) = rule.evaluate {
            let outcome = evaluate(&input, collected);
            found.extend(outcome.findings.into_iter().chain(outcome.effects));
        }
    }
    found
}

/// Returns the findings about one topic's storage. What cannot be checked is left out.
pub fn findings_of_topic<'a>(cluster: &'a Cluster, name: &'a str) -> BoxFuture<'a, Vec<Finding>> {
    Box::pin(async move {
        let Ok(metadata) = cluster.metadata(Topics::Named(&[name.to_owned()])).await else { return Vec::new() };
        let Some(topic) = metadata.topics.get(name) else { return Vec::new() };

        let in_sync = topic.partitions.iter().flat_map(|partition| partition.isr.iter().copied());
        let brokers = Vec::from_iter(in_sync.filter(|id| metadata.brokers.contains_key(id)).to_set());
        let described = log_dirs::describe_topic(cluster, &brokers, topic).await;
        let log_dirs: BTreeMap<_, _> = described.into_iter().filter_map(|(id, dirs)| Some((id, dirs.ok()?))).to_map();

        let facts = Facts { log_dirs, ..Facts::default() };
        let mut collected = Collected::new(Inspection { facts, metadata, ..Inspection::default() });
        collected.topics = fetch(cluster, &collected.inspection, &mut Memory::default()).await;
        findings(&collected)
    })
}
