//! The data of a cluster that is current enough to be exported.

use std::sync::{Arc, OnceLock};

use crate::clusters::ManagedCluster;
use crate::clusters::health::HealthReport;
use crate::clusters::monitor::Monitor;
use crate::clusters::probe::Probe;
use logbus_alerts::Alerter;
use logbus_findings::Evaluation;
use logbus_watch::ClusterSnapshot;
use logbus_watch::partition::Trust;
use logbus_watch::parts::Part;
use logbus_watch::samples::{BrokerSample, PartitionSample, TopicSample};

/// Returns whether the cluster responds to polls.
pub(crate) fn is_up(cluster: &ClusterSnapshot) -> bool {
    cluster.seen.unreachable_since().is_none()
        && [Part::Brokers, Part::Partitions, Part::Groups].into_iter().any(|part| has_recent_response(cluster, part))
}

fn has_recent_response(cluster: &ClusterSnapshot, part: Part) -> bool {
    cluster.is_fresh(part) && cluster.seen.failing(part).is_none()
}

/// A cluster at the time of a scrape.
pub(super) struct View<'a> {
    pub(super) cluster: &'a ClusterSnapshot,
    pub(super) trust: Trust,
    pub(super) is_up: bool,
    /// The latest health checks. There are none while the cluster is down, because they would predate the outage.
    pub(super) health: Option<Arc<HealthReport>>,
    pub(super) probe: &'a Probe,
    pub(super) alerter: Option<&'a Alerter>,
    current: Vec<Part>,
    /// The evaluation, which all families of a scrape share.
    evaluation: Arc<OnceLock<Evaluation>>,
}

impl<'a> View<'a> {
    pub(super) fn read<T>(
        managed: &ManagedCluster,
        monitor: &Monitor,
        evaluation: Arc<OnceLock<Evaluation>>,
        read: impl FnOnce(&View<'_>) -> T,
    ) -> T {
        let health = monitor.health.latest();
        // Alerts are about the whole cluster.
        let alerter = managed.alerter.as_deref().filter(|_| std::ptr::eq(monitor, &*managed.own.monitor));
        monitor.read(|cluster| read(&View { alerter, evaluation, ..View::new(cluster, health, &managed.probe) }))
    }

    pub(super) fn new(cluster: &'a ClusterSnapshot, health: Option<Arc<HealthReport>>, probe: &'a Probe) -> View<'a> {
        let is_up = is_up(cluster);
        let current = Part::ALL.into_iter().filter(|part| is_up && has_recent_response(cluster, *part)).collect();
        View {
            cluster,
            trust: Trust::of(cluster),
            is_up,
            health: health.filter(|_| is_up),
            probe,
            alerter: None,
            current,
            evaluation: Arc::default(),
        }
    }

    pub(super) fn evaluation(&self) -> &Evaluation {
        self.evaluation.get_or_init(|| self.cluster.evaluate())
    }

    pub(super) fn is_current(&self, part: Part) -> bool {
        self.current.contains(&part)
    }

    /// Returns a value unless the part that it comes from is stale.
    pub(super) fn if_current<T>(&self, part: Part, value: T) -> Option<T> {
        self.is_current(part).then_some(value)
    }

    pub(super) fn brokers(&self) -> &'a [BrokerSample] {
        self.if_current(Part::Brokers, &*self.cluster.snapshot.brokers).unwrap_or_default()
    }

    pub(super) fn topics(&self) -> &'a [TopicSample] {
        self.if_current(Part::Partitions, &*self.cluster.snapshot.topics).unwrap_or_default()
    }

    /// Returns the seconds since a time in milliseconds since the epoch.
    pub(super) fn age(&self, at: i64) -> f64 {
        (self.cluster.now - at).max(0) as f64 / 1e3
    }

    /// Returns a fact about leaders or ISRs. Without an active controller, the metadata may be arbitrarily old.
    pub(super) fn if_trusted(&self, value: f64) -> Option<f64> {
        self.trust.is_vouched.then_some(value)
    }

    /// Returns a number of problems. As in `logbus health`, incomplete data can show problems, but not their absence.
    pub(super) fn problems(&self, count: usize) -> Option<f64> {
        (self.trust.is_vouched || count > 0).then_some(count as f64)
    }

    /// Counts the partitions that satisfy a condition.
    pub(super) fn count(&self, condition: impl Fn(&TopicSample, &PartitionSample) -> bool) -> usize {
        self.topics().iter().map(|topic| topic.partitions.iter().filter(|p| condition(topic, p)).count()).sum()
    }

    pub(super) fn start_offset(&self, partition: &PartitionSample) -> Option<f64> {
        self.if_current(Part::Sizes, partition.start? as f64)
    }

    pub(super) fn end_offset(&self, partition: &PartitionSample) -> Option<f64> {
        self.if_current(Part::Ends, partition.end? as f64)
    }

    pub(super) fn size(&self, partition: &PartitionSample) -> Option<f64> {
        self.if_current(Part::Sizes, partition.size? as f64)
    }

    /// Returns the size of the ISR without the brokers that are down.
    pub(super) fn in_sync(&self, partition: &PartitionSample) -> usize {
        partition.isr.iter().filter(|id| !self.trust.away.contains(id)).count()
    }

    pub(super) fn is_under_replicated(&self, partition: &PartitionSample) -> bool {
        !self.trust.out(partition).is_empty()
    }

    /// Returns the number of in-sync replicas that `acks=all` needs, if the topic's configs may be read.
    pub(super) fn min_isr(&self, topic: &TopicSample, partition: &PartitionSample) -> Option<usize> {
        self.if_current(Part::Settings, self.cluster.needed_in_sync(topic, partition)?)
    }
}

/// Returns the sum over a topic's partitions, unless one is unknown. A partial sum would look like lost records.
pub(super) fn sum(topic: &TopicSample, value: impl Fn(&PartitionSample) -> Option<f64>) -> Option<f64> {
    topic.partitions.iter().map(value).sum::<Option<f64>>().filter(|_| !topic.partitions.is_empty())
}
