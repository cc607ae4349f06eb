//! Table rows, built from the latest data and its history.

use std::collections::HashMap;

use super::merge::find_group;
use super::partition::{State, Trust};
use super::parts::Part;
use super::samples::{BrokerStatus, GroupSample, PartitionSample, Since, TopicSample};
use super::snapshot::ClusterSnapshot;
use super::verdict::{GroupStatus, Verdict, drains_in_ms};

/// The severity of a row. It decides the row's colour and whether "problems only" shows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    #[default]
    /// Healthy.
    Ok,
    /// Status unknown, because a broker did not respond.
    NotKnown,
    /// Needs attention.
    AtRisk,
    /// Clients are affected.
    Broken,
}

/// A table row, with a key for the cursor and the filter, and a severity.
pub trait Row {
    /// Returns the unique name of the row.
    fn key(&self) -> String;
    /// Returns the severity.
    fn health(&self) -> Health;
    /// Returns the text that the filter matches.
    fn text(&self) -> String {
        self.key()
    }
}

/// A topic.
#[derive(Clone, Debug)]
pub struct TopicRow {
    /// The name.
    pub name: String,
    /// Number of partitions.
    pub partitions: usize,
    /// The highest replica count of any partition.
    pub replication: usize,
    /// Total size of the leader replicas, in bytes.
    pub size: Option<u64>,
    /// Records produced per second.
    pub rate_in: Option<f64>,
    /// Growth in bytes per second.
    pub bytes_in: Option<f64>,
    /// Number of readable records, computed from offsets.
    pub records: Option<u64>,
    /// Partition counts by problem.
    pub tally: Tally,
}

/// Partition counts by problem.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// Partitions without a reachable leader.
    pub offline: usize,
    /// Partitions with too few in-sync replicas for `acks=all`.
    pub under_min_isr: usize,
    /// Partitions with an out-of-sync replica, for any reason.
    pub under_replicated: usize,
    /// Partitions to which a reassignment is adding replicas.
    pub moving: usize,
    /// The worst state of any partition.
    pub worst: State,
}

impl Tally {
    fn add(&mut self, p: &PartitionSample, state: State, trust: &Trust) {
        self.offline += usize::from(state >= State::Unanswered);
        self.under_min_isr += usize::from(state == State::UnderMinIsr);
        self.under_replicated += usize::from(state >= State::UnderReplicated && !trust.out(p).is_empty());
        self.moving += usize::from(!p.made.is_empty());
        self.worst = self.worst.max(state);
    }

    fn join(&mut self, other: &Tally) {
        self.offline += other.offline;
        self.under_min_isr += other.under_min_isr;
        self.under_replicated += other.under_replicated;
        self.moving += other.moving;
        self.worst = self.worst.max(other.worst);
    }
}

/// A partition.
#[derive(Clone, Debug)]
pub struct PartitionRow {
    /// The topic.
    pub topic: String,
    /// The latest data.
    pub sample: PartitionSample,
    /// Replicas that should be in sync but are not.
    pub out: Vec<i32>,
    /// The state.
    pub state: State,
}

/// A group.
#[derive(Clone, Debug)]
pub struct GroupRow {
    /// `group.id`.
    pub id: String,
    /// `Stable`, `Empty`, …, as Kafka names it.
    pub state: String,
    /// Number of members.
    pub members: usize,
    /// The topics that it consumes.
    pub topics: Vec<String>,
    /// Number of unconsumed records, if known for any partition.
    pub lag: Option<u64>,
    /// Whether some partitions are unavailable, so that the lag is a lower bound.
    pub is_partial: bool,
    /// Age of the oldest unconsumed record.
    pub lag_ms: Option<u64>,
    /// Records produced to its topics per second.
    pub rate_in: Option<f64>,
    /// Records committed per second.
    pub rate_out: Option<f64>,
    /// Time to catch up at the current rates.
    pub drains_in_ms: Option<u64>,
    /// The lag over the last minutes, oldest first.
    pub lags: Vec<u64>,
    /// The group's status.
    pub verdict: Verdict,
}

/// A group's position in one partition.
#[derive(Clone, Debug)]
pub struct OffsetRow {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The committed offset.
    pub committed: Option<i64>,
    /// The high watermark.
    pub end: Option<i64>,
    /// Number of unconsumed records.
    pub lag: Option<u64>,
    /// Age of the next unconsumed record.
    pub lag_ms: Option<u64>,
    /// Client ID of the member that the partition is assigned to.
    pub owner: Option<String>,
    /// The reason why a value is missing.
    pub untold: Option<String>,
}

/// A broker.
#[derive(Clone, Debug)]
pub struct BrokerRow {
    /// `node.id`.
    pub id: i32,
    /// `host:port` as advertised.
    pub endpoint: String,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Whether it is the active controller.
    pub controller: bool,
    /// The status.
    pub standing: BrokerStatus,
    /// Since when it has been unreachable or fenced.
    pub out: Option<Since>,
    /// Whether its status is fresh.
    pub is_known: bool,
    /// Number of offline log directories.
    pub failed_dirs: usize,
    /// Number of partitions that it leads.
    pub leaders: usize,
    /// Number of replicas that it hosts.
    pub replicas: usize,
    /// Number of its replicas that are out of sync.
    pub out_of_sync: usize,
    /// Total size of its logs.
    pub log_bytes: Option<u64>,
    /// Fraction of disk space used, from 0 to 1.
    pub disk_used: Option<f64>,
}

/// Cluster totals for the header.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// Number of partitions.
    pub partitions: usize,
    /// Partition counts by problem.
    pub tally: Tally,
    /// Number of unreachable brokers.
    pub silent: usize,
    /// Number of fenced brokers.
    pub fenced: usize,
    /// Number of groups that need attention.
    pub groups_behind: usize,
    /// Number of groups whose status is unknown.
    pub groups_not_known: usize,
    /// Records produced per second.
    pub rate_in: Sum,
    /// Bytes produced per second.
    pub bytes_in: Sum,
    /// Records committed by all groups per second.
    pub rate_out: Sum,
}

/// A sum that may be incomplete.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum {
    /// The sum of the known values, or `None` if there are none.
    pub known: Option<f64>,
    /// Whether any value is missing.
    pub is_partial: bool,
}

impl Sum {
    fn add(&mut self, more: Option<f64>) {
        match more {
            Some(more) => self.known = Some(self.known.unwrap_or(0.0) + more),
            None => self.is_partial = true,
        }
    }
}

fn health_of(state: State) -> Health {
    match state {
        State::Ok | State::Moving => Health::Ok,
        State::NotKnown => Health::NotKnown,
        State::UnderReplicated => Health::AtRisk,
        State::UnderMinIsr | State::Unanswered | State::Offline => Health::Broken,
    }
}

impl Row for TopicRow {
    fn key(&self) -> String {
        self.name.clone()
    }
    fn health(&self) -> Health {
        health_of(self.tally.worst)
    }
}

impl Row for PartitionRow {
    fn key(&self) -> String {
        format!("{}-{}", self.topic, self.sample.index)
    }
    fn health(&self) -> Health {
        health_of(self.state)
    }
}

impl Row for GroupRow {
    fn key(&self) -> String {
        self.id.clone()
    }
    fn health(&self) -> Health {
        match self.verdict.doing {
            GroupStatus::Ok | GroupStatus::CatchingUp => Health::Ok,
            GroupStatus::NotKnown => Health::NotKnown,
            GroupStatus::Stopped => Health::AtRisk,
            GroupStatus::Broken => Health::Broken,
        }
    }
}

impl Row for OffsetRow {
    fn key(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }
    fn health(&self) -> Health {
        if self.untold.is_some() { Health::AtRisk } else { Health::Ok }
    }
}

impl Row for BrokerRow {
    fn key(&self) -> String {
        self.id.to_string()
    }
    fn health(&self) -> Health {
        if self.standing != BrokerStatus::Serves || self.failed_dirs > 0 {
            Health::Broken
        } else if self.out_of_sync > 0 {
            Health::AtRisk
        } else if !self.is_known {
            Health::NotKnown
        } else {
            Health::Ok
        }
    }
}

/// Returns one row per topic, sorted by name.
pub fn topics(snapshot: &ClusterSnapshot) -> Vec<TopicRow> {
    let trust = Trust::of(snapshot);
    snapshot.snapshot.topics.iter().map(|t| topic_row(snapshot, t, &trust)).collect()
}

/// Returns one row per partition, sorted by topic and index.
pub fn partitions(snapshot: &ClusterSnapshot) -> Vec<PartitionRow> {
    let trust = Trust::of(snapshot);
    let of = |t: &TopicSample| t.partitions.iter().map(|p| partition_row(snapshot, t, p, &trust)).collect::<Vec<_>>();
    snapshot.snapshot.topics.iter().flat_map(of).collect()
}

/// Returns one row per group, sorted by ID.
pub fn groups(snapshot: &ClusterSnapshot) -> Vec<GroupRow> {
    let trust = Trust::of(snapshot);
    snapshot
        .snapshot
        .groups
        .iter()
        .map(|group| group_row(snapshot, group, snapshot.verdict_with(group, &trust)))
        .collect()
}

/// Returns one row per partition of a group.
pub fn offsets(snapshot: &ClusterSnapshot, group: &str) -> Vec<OffsetRow> {
    let group = find_group(&snapshot.snapshot.groups, group);
    group.into_iter().flat_map(|g| offset_rows(snapshot, g)).collect()
}

/// Computes the cluster totals. It takes the unfiltered rows from [`topics`] and [`groups`], because building them
/// again would double the cost of a frame.
pub fn totals(snapshot: &ClusterSnapshot, topics: &[TopicRow], groups: &[GroupRow]) -> Totals {
    let count = |standing| snapshot.snapshot.brokers.iter().filter(|b| b.standing == standing).count();
    let mut t =
        Totals { silent: count(BrokerStatus::Silent), fenced: count(BrokerStatus::Fenced), ..Totals::default() };
    for (topic, row) in snapshot.snapshot.topics.iter().zip(topics) {
        t.partitions += row.partitions;
        t.tally.join(&row.tally);
        // Offset commits and transaction markers are not user traffic.
        if !topic.internal {
            t.rate_in.add(row.rate_in);
            t.bytes_in.add(row.bytes_in);
        }
    }
    for row in groups {
        t.groups_behind += usize::from(row.verdict.is_problem());
        t.groups_not_known += usize::from(row.verdict.doing == GroupStatus::NotKnown);
        t.rate_out.add(row.rate_out);
    }
    t
}

/// Returns the rate only if the part that it comes from is fresh.
fn if_fresh(snapshot: &ClusterSnapshot, part: Part, rate: Option<f64>) -> Option<f64> {
    rate.filter(|_| snapshot.is_fresh(part))
}

fn topic_row(snapshot: &ClusterSnapshot, topic: &TopicSample, trust: &Trust) -> TopicRow {
    let partitions = &topic.partitions;
    let records = partitions.iter().map(|p| u64::try_from(p.end? - p.start?).ok()).sum::<Option<u64>>();
    let mut tally = Tally::default();
    partitions.iter().for_each(|p| tally.add(p, trust.state(p, snapshot.needed_in_sync(topic, p)), trust));
    TopicRow {
        name: topic.name.clone(),
        partitions: partitions.len(),
        replication: partitions.iter().map(|p| p.replicas.len()).max().unwrap_or(0),
        size: partitions.iter().filter_map(|p| p.size).reduce(u64::saturating_add),
        rate_in: if_fresh(snapshot, Part::Ends, snapshot.history.topic_in(&topic.name)),
        bytes_in: if_fresh(snapshot, Part::Sizes, snapshot.history.topic_bytes_in(&topic.name)),
        records,
        tally,
    }
}

fn partition_row(snapshot: &ClusterSnapshot, topic: &TopicSample, p: &PartitionSample, trust: &Trust) -> PartitionRow {
    let out = trust.out(p);
    let state = trust.state(p, snapshot.needed_in_sync(topic, p));
    PartitionRow { topic: topic.name.clone(), sample: p.clone(), out, state }
}

/// Returns the age to show for a lag. It is rounded up, so that a group with lag never shows zero.
fn shown_lag_ms(lag: Option<u64>, age_ms: Option<i64>) -> Option<u64> {
    match lag? {
        0 => Some(0),
        _ => age_ms.map(|ms| ms.unsigned_abs().max(1)),
    }
}

pub(super) fn group_row(
    snapshot: &ClusterSnapshot,
    group: &GroupSample,
    verdict: logbus_findings::GroupVerdict,
) -> GroupRow {
    let offsets = &group.offsets;
    let lag = offsets.iter().filter_map(|o| o.lag).reduce(u64::saturating_add);
    let is_partial = offsets.iter().any(|o| o.untold.is_some());
    // The offsets are sorted by topic.
    let topics: Vec<String> = offsets.chunk_by(|a, b| a.topic == b.topic).map(|of| of[0].topic.clone()).collect();
    // Take the produce rate from the topics. The group's own sum of end offsets jumps at its first commit in a
    // partition.
    let rate_in = topics.iter().map(|topic| snapshot.history.topic_in(topic)).sum::<Option<f64>>();
    let rate_in = if_fresh(snapshot, Part::Ends, rate_in);
    let commit_rate = snapshot.history.group_out(&group.id).filter(|_| group.untold.is_none());
    let rate_out = if_fresh(snapshot, Part::Groups, commit_rate);
    // The rate of the other partitions, or that of an earlier burst, does not drain a stalled one.
    let rates = rate_in.zip(rate_out).filter(|_| verdict.condition != logbus_lag::Condition::Stalled);

    GroupRow {
        id: group.id.clone(),
        state: group.state.clone(),
        members: group.members,
        topics,
        lag,
        lag_ms: shown_lag_ms(lag, verdict.lag_ms),
        is_partial,
        rate_in,
        rate_out,
        drains_in_ms: rates.and_then(|(arrives, consumed)| drains_in_ms(lag?, arrives, consumed)),
        lags: snapshot.history.group_lags(&group.id),
        verdict: Verdict::of(verdict),
    }
}

fn offset_rows<'a>(snapshot: &'a ClusterSnapshot, group: &'a GroupSample) -> impl Iterator<Item = OffsetRow> + 'a {
    group.offsets.iter().zip(snapshot.assessments(group)).map(|(o, verdict)| OffsetRow {
        topic: o.topic.clone(),
        partition: o.partition,
        committed: o.committed,
        end: o.end,
        lag: o.lag,
        lag_ms: shown_lag_ms(o.lag, verdict.age.map(|age| age.ms)),
        owner: o.client_id.clone(),
        untold: o.untold.clone(),
    })
}

/// Returns one row per broker, sorted by ID.
pub fn brokers(cluster: &ClusterSnapshot) -> Vec<BrokerRow> {
    #[derive(Default)]
    struct Load {
        leaders: usize,
        replicas: usize,
        out_of_sync: usize,
    }
    let snapshot = &cluster.snapshot;
    let trust = Trust::of(cluster);
    let mut loads: HashMap<i32, Load> = HashMap::new();
    for p in snapshot.topics.iter().flat_map(|t| &t.partitions) {
        if let Some(leader) = p.leader {
            loads.entry(leader).or_default().leaders += 1;
        }
        let out = trust.out(p);
        for id in &p.replicas {
            let load = loads.entry(*id).or_default();
            load.replicas += 1;
            load.out_of_sync += usize::from(out.contains(id));
        }
    }
    let is_known = cluster.is_fresh(Part::Brokers);
    let row = |b: &super::samples::BrokerSample| {
        let load = loads.remove(&b.id).unwrap_or_default();
        let used = |total: u64, free: u64| total.saturating_sub(free) as f64 / total.max(1) as f64;
        BrokerRow {
            id: b.id,
            endpoint: b.endpoint.clone(),
            rack: b.rack.clone(),
            controller: snapshot.controller == Some(b.id),
            standing: b.standing,
            out: b.out.clone(),
            is_known,
            failed_dirs: b.failed_dirs,
            leaders: load.leaders,
            replicas: load.replicas,
            out_of_sync: load.out_of_sync,
            log_bytes: b.log_bytes,
            disk_used: b.disk_total.zip(b.disk_free).map(|(total, free)| used(total, free)),
        }
    };
    snapshot.brokers.iter().map(row).collect()
}
