//! The values of the charts. This module is pure, and stores only what was measured: stale data leaves a gap.

mod series;
mod traffic;

use std::collections::{HashMap, HashSet};

pub(super) use self::series::{SLOT_MS, SLOTS, Series, slot_of};
use self::traffic::EndOffsets;
pub use self::traffic::{RecordCounts, TrafficRequest};
use super::summary::ClusterState;
use logbus_findings::Subject;
use logbus_watch::partition::Trust;
use logbus_watch::parts::Part;
use logbus_watch::samples::BrokerStatus;

/// The series of the cluster, or of one broker, topic or group. Those that do not apply stay empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Trend {
    /// Records produced per second.
    pub(super) traffic: Series,
    /// Records committed per second.
    pub(super) commits: Series,
    pub(super) lag: Series,
    pub(super) lag_ms: Series,
    /// Under-replicated partitions, or a broker's replicas that are out of sync.
    pub(super) under_replicated: Series,
    pub(super) bytes: Series,
}

/// The last five minutes of the cluster and of its parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trends {
    pub(super) cluster: Trend,
    pub(super) brokers: HashMap<i32, Trend>,
    pub(super) topics: HashMap<String, Trend>,
    pub(super) groups: HashMap<String, Trend>,
    /// The slot of the first sample. Traffic up to it comes from the records' timestamps.
    pub(super) first_slot: Option<i64>,
    pub(super) last_slot: Option<i64>,
    ends: EndOffsets,
    /// The topics whose earlier traffic has been requested. `None` stands for the whole cluster.
    requested: HashSet<Option<String>>,
}

/// Returns the trend of a name, without allocating if it exists.
fn trend_of<'a>(trends: &'a mut HashMap<String, Trend>, name: &str) -> &'a mut Trend {
    if !trends.contains_key(name) {
        trends.insert(name.to_owned(), Trend::default());
    }
    trends.get_mut(name).expect("the trend was just inserted")
}

impl Trends {
    /// Records the current values, once for each slot.
    pub(super) fn sample(&mut self, cluster: &ClusterState) {
        let slot = slot_of(cluster.now);
        if cluster.snapshot.brokers.is_empty() || self.last_slot.is_some_and(|last| slot <= last) {
            return;
        }
        self.first_slot.get_or_insert(slot);
        self.last_slot = Some(slot);

        self.sample_traffic(cluster);
        self.sample_replicas(cluster, slot);
        self.sample_sizes(cluster, slot);
        self.sample_groups(cluster, slot);

        if slot % SLOTS == 0 {
            self.forget_deleted(cluster);
        }
    }

    fn sample_traffic(&mut self, cluster: &ClusterState) {
        let Some(polled_at) = cluster.seen.last(Part::Ends) else { return };
        let Some(rates) = self.ends.update(&cluster.snapshot.topics, polled_at) else { return };

        for slot in rates.slots {
            for (topic, rate) in &rates.topics {
                trend_of(&mut self.topics, &topic.name).traffic.set(slot, *rate);
            }
            for (broker, rate) in &rates.brokers {
                self.brokers.entry(*broker).or_default().traffic.set(slot, *rate);
            }
            if !rates.brokers.is_empty() {
                self.cluster.traffic.set(slot, rates.brokers.values().sum());
            }
        }
    }

    fn sample_replicas(&mut self, cluster: &ClusterState, slot: i64) {
        let summary = cluster.summary();
        let under_replicated = summary.totals.tally.under_replicated;
        // Without a controller, the metadata proves that a replica is missing, but not that none is.
        let is_known = Trust::of(cluster).is_vouched || under_replicated > 0 && cluster.is_fresh(Part::Partitions);
        if !is_known {
            return;
        }

        self.cluster.under_replicated.set(slot, under_replicated as f64);
        for topic in &summary.topics {
            trend_of(&mut self.topics, &topic.name).under_replicated.set(slot, topic.tally.under_replicated as f64);
        }
        for broker in &summary.brokers {
            self.brokers.entry(broker.id).or_default().under_replicated.set(slot, broker.out_of_sync as f64);
        }
    }

    fn sample_sizes(&mut self, cluster: &ClusterState, slot: i64) {
        if !cluster.is_fresh(Part::Sizes) {
            return;
        }

        let summary = cluster.summary();
        for topic in &summary.topics {
            if let Some(bytes) = topic.size {
                trend_of(&mut self.topics, &topic.name).bytes.set(slot, bytes as f64);
            }
        }
        for broker in summary.brokers.iter().filter(|broker| broker.standing == BrokerStatus::Serves) {
            if let Some(bytes) = broker.log_bytes {
                self.brokers.entry(broker.id).or_default().bytes.set(slot, bytes as f64);
            }
        }
    }

    fn sample_groups(&mut self, cluster: &ClusterState, slot: i64) {
        if !cluster.is_fresh(Part::Groups) {
            return;
        }

        // The rows are in the order of the samples. A group that cannot be described keeps its last values there.
        let rows = cluster.summary().groups.iter().zip(&cluster.snapshot.groups);
        for (row, _) in rows.filter(|(_, sample)| sample.untold.is_none()) {
            let trend = trend_of(&mut self.groups, &row.id);
            if let Some(lag) = row.lag {
                trend.lag.set(slot, lag as f64);
            }
            if let Some(lag_ms) = row.lag_ms {
                trend.lag_ms.set(slot, lag_ms as f64);
            }
            if let Some(rate) = row.rate_out {
                trend.commits.set(slot, rate);
            }
        }

        if let Some(lag) = active_lag(cluster) {
            self.cluster.lag.set(slot, lag as f64);
        }
    }

    fn forget_deleted(&mut self, cluster: &ClusterState) {
        let snapshot = &cluster.snapshot;
        self.topics.retain(|name, _| snapshot.topics.binary_search_by(|topic| topic.name.cmp(name)).is_ok());
        self.groups.retain(|id, _| snapshot.groups.binary_search_by(|group| group.id.cmp(id)).is_ok());
    }

    /// Returns the lookups for the traffic before the first sample, of one topic or of the whole cluster. It returns
    /// each request once.
    pub(super) fn request_earlier_traffic(
        &mut self,
        cluster: &ClusterState,
        topic: Option<&str>,
    ) -> Option<TrafficRequest> {
        let first_slot = self.first_slot.filter(|first| slot_of(cluster.now) - first < SLOTS)?;
        cluster.seen.last(Part::Partitions)?;

        let known = topic.and_then(|topic| self.topics.get(topic)?.traffic.slots());
        let has_earlier_traffic = known.is_some_and(|slots| *slots.start() < first_slot);
        if has_earlier_traffic || !self.requested.insert(topic.map(str::to_owned)) {
            return None;
        }

        let topics = cluster.snapshot.topics.iter();
        TrafficRequest::new(topics.filter(|each| topic.map_or(!each.internal, |name| each.name == name)), first_slot)
    }

    /// Stores the counts of the intervals between `times`. They are summed if they cover the whole cluster.
    pub(super) fn add_earlier_traffic(&mut self, times: &[i64], counts: &RecordCounts, is_whole_cluster: bool) {
        for (interval, bounds) in times.windows(2).enumerate() {
            let seconds = (bounds[1] - bounds[0]) as f64 / 1000.0;
            let slots = slot_of(bounds[0]) + 1..=slot_of(bounds[1]);

            let mut total = None;
            for (topic, counts) in counts {
                let Some(Some(records)) = counts.get(interval) else { continue };
                let rate = *records as f64 / seconds;
                *total.get_or_insert(0.0) += rate;

                let traffic = &mut trend_of(&mut self.topics, topic).traffic;
                slots.clone().for_each(|slot| traffic.set(slot, rate));
            }

            if let Some(total) = total.filter(|_| is_whole_cluster) {
                slots.for_each(|slot| self.cluster.traffic.set(slot, total));
            }
        }
    }
}

/// Returns the lag of the groups that run or should run. Leftover groups often have the most, and would hide the rest.
pub(super) fn active_lag(cluster: &ClusterState) -> Option<u64> {
    let problems = cluster.problems().iter().filter(|problem| !problem.is_guess());
    let with_problem: HashSet<&str> = problems
        .filter_map(|problem| if let Subject::Group(group) = &problem.id.subject { Some(&**group) } else { None })
        .collect();

    let rows = cluster.summary().groups.iter().filter(|row| !cluster.ignores_group(&row.id));
    let active = Vec::from_iter(rows.filter(|row| {
        row.members > 0 || row.rate_out.is_some_and(|rate| rate > 0.0) || with_problem.contains(row.id.as_str())
    }));
    if active.is_empty() {
        return cluster.seen.last(Part::Groups).map(|_| 0);
    }
    active.iter().filter_map(|row| row.lag).reduce(u64::saturating_add)
}
