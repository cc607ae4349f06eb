//! Fetches the costly evidence that the rules need. Each part has its own fetcher, and they run side by side, so that
//! their round trips do not add up.
//!
//! A fetcher starts from the inspection, and sends further requests only for what already looks wrong there.

pub(crate) mod configs;
mod disks;
#[cfg(test)]
pub(crate) mod fixtures;
mod followers;
pub(crate) mod loads;
pub(crate) mod logs;
pub(crate) mod plans;
mod probe;
pub(crate) mod producers;
pub(crate) mod retention;
pub(crate) mod topics;
mod unread;

pub use self::disks::{Disk, DiskContent};
use self::loads::Loads;
use self::plans::PlanState;
use self::topics::TopicEvidence;
pub use self::topics::findings_of_topic;
pub(crate) use self::unread::Unread;
use crate::Need;
use crate::evaluation::is_needed;
use crate::probe::{Probing, Results};
use logbus_client::Cluster;
use logbus_ops::health::{Facts, Inspection, Limits};

/// The evidence of one survey.
#[derive(Debug)]
pub struct Collected {
    /// The sample of the nodes and partitions.
    pub inspection: Inspection,
    /// The fullest disk of each broker.
    pub(crate) disks: Vec<Disk>,
    /// Whether a broker reports its load, as only logbus does.
    pub(crate) has_logbus_broker: bool,
    pub(crate) loads: Loads,
    pub(crate) plans: Result<PlanState, Unread>,
    /// `None` unless the user has requested the probe.
    pub(crate) probe: Option<Results>,
    pub(crate) topics: TopicEvidence,
}

impl Collected {
    /// Creates the evidence of an inspection alone.
    pub fn new(inspection: Inspection) -> Collected {
        Collected {
            disks: disks::fullest(&inspection.facts),
            inspection,
            has_logbus_broker: false,
            loads: Loads::default(),
            plans: Err(Unread::Skipped),
            probe: None,
            topics: TopicEvidence::default(),
        }
    }

    /// Returns the topics that are tiered, or whose configs are unknown.
    pub fn possibly_tiered_topics(&self) -> Vec<&str> {
        let config = |name: &str| self.topics.configs.as_ref()?.value.topics.get(name).copied();
        let names = self.inspection.metadata.topics.keys().map(String::as_str);
        names.filter(|name| config(name).is_none_or(|config| config.is_tiered)).collect()
    }
}

/// What a poller keeps between its surveys, so that it can see trends and rarely repeats a costly request.
#[derive(Debug, Default)]
pub struct Memory {
    disks: disks::Memory,
    followers: followers::Memory,
    topics: topics::Memory,
}

/// Fetches all that the rules need beyond an inspection. A single run starts with an empty memory.
pub async fn collect(
    cluster: &Cluster,
    inspection: Inspection,
    probing: &Probing,
    limits: &Limits,
    memory: &mut Memory,
) -> Collected {
    let mut collected = Collected::new(inspection);
    let inspection = &collected.inspection;
    let has_full_disk = collected.disks.iter().any(|disk| disk.is_above(limits.disk_percent));

    let (loads, plans, probe, topics) = tokio::join!(
        if_needed(Need::Loads, loads::fetch(cluster, inspection, has_full_disk, &mut memory.followers)),
        if_needed(Need::Plans, plans::fetch(cluster, inspection)),
        if_needed(Need::Probe, probe::fetch(cluster, &inspection.facts, probing)),
        Box::pin(topics::fetch(cluster, inspection, &mut memory.topics)),
    );
    collected.loads = loads.unwrap_or_default();
    collected.has_logbus_broker = !collected.loads.measured.loads.is_empty();
    collected.plans = plans.unwrap_or(Err(Unread::Skipped));
    collected.probe = probe.flatten();
    collected.topics = topics;

    memory.topics.remember_findings(&collected);
    collected.disks = disks::explain(&collected, limits.disk_percent, &mut memory.disks);
    memory.topics.is_unsettled |= memory.disks.needs_new_configs;
    collected
}

/// Runs a fetcher, unless no rule needs its part.
fn if_needed<T>(need: Need, fetch: impl Future<Output = T>) -> impl Future<Output = Option<T>> {
    let fetch = Box::pin(fetch);
    async move { if is_needed(need) { Some(fetch.await) } else { None } }
}

/// Returns the live brokers that respond. The others have their own findings.
pub(crate) fn responding_brokers(facts: &Facts) -> Vec<i32> {
    facts.live.iter().copied().filter(|id| facts.evidence.silent().all(|silent| silent != *id)).collect()
}
