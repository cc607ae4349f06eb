//! What is known as rows: what was answered last, joined with its history.

use std::collections::HashMap;

use super::merge::find_group;
use super::partition::{State, Trust};
use super::parts::Part;
use super::picture::Picture;
use super::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, Since, TopicSample};
use super::verdict::{Doing, Verdict, drains_in_ms};

/// How bad a row is; decides its colour and whether "faults only" shows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    #[default]
    /// Nothing is wrong.
    Ok,
    /// Who could tell does not answer.
    NotKnown,
    /// Worth a look.
    AtRisk,
    /// Somebody feels it.
    Broken,
}

/// What a row answers to: its name for filter and cursor, its health.
pub trait Row {
    /// Its name.
    fn key(&self) -> String;
    /// How bad it is.
    fn health(&self) -> Health;
    /// What a filter looks at.
    fn text(&self) -> String {
        self.key()
    }
}

/// A topic.
#[derive(Clone, Debug)]
pub struct TopicRow {
    /// Its name.
    pub name: String,
    /// How many partitions it has.
    pub partitions: usize,
    /// The most replicas that a partition has.
    pub replication: usize,
    /// Bytes of the leaders' replicas.
    pub size: Option<u64>,
    /// Records a second that arrive.
    pub rate_in: Option<f64>,
    /// Bytes a second that it grows by.
    pub bytes_in: Option<f64>,
    /// Records that can be read, by offsets.
    pub records: Option<u64>,
    /// Its partitions by what is wrong with them.
    pub tally: Tally,
}

/// Partitions by what is wrong with them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    /// Those without a leader, or without one that answers.
    pub offline: usize,
    /// Those with too few in sync for acks=all.
    pub under_min_isr: usize,
    /// All that lack a replica in sync, for whatever reason.
    pub under_replicated: usize,
    /// Those whose replicas a move makes.
    pub moving: usize,
    /// The state of the worst.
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
    /// Its topic.
    pub topic: String,
    /// What was answered last.
    pub sample: PartitionSample,
    /// Replicas that should be in sync and are not.
    pub out: Vec<i32>,
    /// How it is.
    pub state: State,
}

/// A group.
#[derive(Clone, Debug)]
pub struct GroupRow {
    /// `group.id`.
    pub id: String,
    /// `Stable`, `Empty`, …, as Kafka names it.
    pub state: String,
    /// How many members it has.
    pub members: usize,
    /// What it reads.
    pub topics: Vec<String>,
    /// Records that it has not read, where any partition tells.
    pub lag: Option<u64>,
    /// Whether partitions do not tell, so that the lag is at least this.
    pub is_partial: bool,
    /// For how long the oldest of them has been waiting.
    pub lag_ms: Option<u64>,
    /// Records a second that arrive in its topics.
    pub rate_in: Option<f64>,
    /// Records a second that it commits.
    pub rate_out: Option<f64>,
    /// When the lag is gone at these rates.
    pub drains_in_ms: Option<u64>,
    /// The lag over the last minutes, oldest first.
    pub lags: Vec<u64>,
    /// What to say of it.
    pub verdict: Verdict,
}

/// Where the open group stands in one partition.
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
    /// Records that it has not read.
    pub lag: Option<u64>,
    /// For how long the next of them has been waiting.
    pub lag_ms: Option<u64>,
    /// The client id of the member that has the partition.
    pub owner: Option<String>,
    /// Why a figure is missing.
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
    /// Whether it serves.
    pub standing: BrokerStatus,
    /// Since when it does not.
    pub out: Option<Since>,
    /// Whether it was asked lately.
    pub is_known: bool,
    /// Log directories that went offline.
    pub failed_dirs: usize,
    /// Partitions that it leads.
    pub leaders: usize,
    /// Replicas that it has.
    pub replicas: usize,
    /// Replicas of them that are out of sync.
    pub out_of_sync: usize,
    /// Bytes of its logs.
    pub log_bytes: Option<u64>,
    /// How full its disks are, from 0 to 1.
    pub disk_used: Option<f64>,
}

/// The sums of the header.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// All partitions.
    pub partitions: usize,
    /// What is wrong with them.
    pub tally: Tally,
    /// Brokers that do not answer.
    pub silent: usize,
    /// Brokers that are out of the cluster.
    pub fenced: usize,
    /// Groups that are worth a person's attention.
    pub groups_behind: usize,
    /// Groups of which it is not known whether they keep up.
    pub groups_not_known: usize,
    /// Records a second that arrive.
    pub rate_in: Sum,
    /// Bytes a second that arrive.
    pub bytes_in: Sum,
    /// Records a second that groups commit.
    pub rate_out: Sum,
}

/// A sum of what is known.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sum {
    /// What is known of it; none where nothing is.
    pub known: Option<f64>,
    /// Whether something is missing in it.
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
            Doing::Ok | Doing::CatchingUp => Health::Ok,
            Doing::NotKnown => Health::NotKnown,
            Doing::Stopped => Health::AtRisk,
            Doing::Broken => Health::Broken,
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

/// A row a topic, by name.
pub fn topics(picture: &Picture) -> Vec<TopicRow> {
    let trust = Trust::of(picture);
    picture.snapshot.topics.iter().map(|t| topic_row(picture, t, &trust)).collect()
}

/// A row a partition, by topic and index.
pub fn partitions(picture: &Picture) -> Vec<PartitionRow> {
    let trust = Trust::of(picture);
    let of = |t: &TopicSample| t.partitions.iter().map(|p| partition_row(t, p, &trust)).collect::<Vec<_>>();
    picture.snapshot.topics.iter().flat_map(of).collect()
}

/// A row a group, by id.
pub fn groups(picture: &Picture) -> Vec<GroupRow> {
    let trust = Trust::of(picture);
    picture.snapshot.groups.iter().map(|g| group_row(picture, g, &trust)).collect()
}

/// Where a group stands, a row a partition.
pub fn offsets(picture: &Picture, group: &str) -> Vec<OffsetRow> {
    let group = find_group(&picture.snapshot.groups, group);
    group.into_iter().flat_map(|g| offset_rows(picture, g)).collect()
}

/// The sums of the header, whatever the filter, of all rows that [`topics`] and [`groups`] give: to make them anew would cost as
/// much as all the rest.
pub fn totals(picture: &Picture, topics: &[TopicRow], groups: &[GroupRow]) -> Totals {
    let count = |standing| picture.snapshot.brokers.iter().filter(|b| b.standing == standing).count();
    let mut t =
        Totals { silent: count(BrokerStatus::Silent), fenced: count(BrokerStatus::Fenced), ..Totals::default() };
    for (topic, row) in picture.snapshot.topics.iter().zip(topics) {
        t.partitions += row.partitions;
        t.tally.join(&row.tally);
        // Commits and markers are not the users' traffic.
        if !topic.internal {
            t.rate_in.add(row.rate_in);
            t.bytes_in.add(row.bytes_in);
        }
    }
    for row in groups {
        t.groups_behind += usize::from(row.verdict.is_fault());
        t.groups_not_known += usize::from(row.verdict.doing == Doing::NotKnown);
        t.rate_out.add(row.rate_out);
    }
    t
}

/// A rate, where the looks that it is made of are of now.
fn of_now(picture: &Picture, part: Part, rate: Option<f64>) -> Option<f64> {
    rate.filter(|_| picture.is_fresh(part))
}

fn topic_row(picture: &Picture, topic: &TopicSample, trust: &Trust) -> TopicRow {
    let partitions = &topic.partitions;
    let records = partitions.iter().map(|p| u64::try_from(p.end? - p.start?).ok()).sum::<Option<u64>>();
    let mut tally = Tally::default();
    partitions.iter().for_each(|p| tally.add(p, trust.state(p, topic.min_isr), trust));
    TopicRow {
        name: topic.name.clone(),
        partitions: partitions.len(),
        replication: partitions.iter().map(|p| p.replicas.len()).max().unwrap_or(0),
        size: partitions.iter().filter_map(|p| p.size).reduce(u64::saturating_add),
        rate_in: of_now(picture, Part::Ends, picture.history.topic_in(&topic.name)),
        bytes_in: of_now(picture, Part::Sizes, picture.history.topic_bytes_in(&topic.name)),
        records,
        tally,
    }
}

fn partition_row(topic: &TopicSample, p: &PartitionSample, trust: &Trust) -> PartitionRow {
    let (out, state) = (trust.out(p), trust.state(p, topic.min_isr));
    PartitionRow { topic: topic.name.clone(), sample: p.clone(), out, state }
}

/// For how long the next record of a group in a partition has been waiting.
fn lag_ms(o: &GroupOffset, now: i64) -> Option<u64> {
    match o.lag? {
        0 => Some(0),
        // Less than a millisecond is not nothing.
        _ => o.waiting.as_ref().map(|waiting| waiting.ms(o.committed, now).max(1)),
    }
}

fn group_row(picture: &Picture, group: &GroupSample, trust: &Trust) -> GroupRow {
    let offsets = &group.offsets;
    let lag = offsets.iter().filter_map(|o| o.lag).reduce(u64::saturating_add);
    let is_partial = offsets.iter().any(|o| o.untold.is_some());
    // As `logbus lag` has it: the oldest that is known. Where records wait and none tells its age, it is not.
    let waits = lag.is_some_and(|lag| lag > 0);
    let oldest = offsets.iter().filter_map(|o| lag_ms(o, picture.now)).max().filter(|ms| *ms > 0 || !waits);
    // They are in order of topic.
    let topics: Vec<String> = offsets.chunk_by(|a, b| a.topic == b.topic).map(|of| of[0].topic.clone()).collect();
    // What arrives is asked of the topics: a group's own sum of ends jumps with its first commit in a partition.
    let rate_in = topics.iter().map(|topic| picture.history.topic_in(topic)).sum::<Option<f64>>();
    let rate_in = of_now(picture, Part::Ends, rate_in);
    let told = picture.history.group_out(&group.id).filter(|_| group.untold.is_none());
    let rate_out = of_now(picture, Part::Groups, told);
    let rates = rate_in.zip(rate_out);
    let is_vouched = trust.is_vouched && picture.is_fresh(Part::Groups);
    GroupRow {
        id: group.id.clone(),
        state: group.state.clone(),
        members: group.members,
        topics,
        lag,
        lag_ms: oldest.filter(|_| lag.is_some()),
        is_partial,
        rate_in,
        rate_out,
        drains_in_ms: rates.and_then(|(arrives, consumed)| drains_in_ms(lag?, arrives, consumed)),
        lags: picture.history.group_lags(&group.id),
        verdict: Verdict::of(group, &picture.history, picture.now, is_vouched),
    }
}

fn offset_rows<'a>(picture: &'a Picture, group: &'a GroupSample) -> impl Iterator<Item = OffsetRow> + 'a {
    group.offsets.iter().map(move |o| OffsetRow {
        topic: o.topic.clone(),
        partition: o.partition,
        committed: o.committed,
        end: o.end,
        lag: o.lag,
        lag_ms: lag_ms(o, picture.now),
        owner: o.client_id.clone(),
        untold: o.untold.clone(),
    })
}

/// A row a broker, by id.
pub fn brokers(picture: &Picture) -> Vec<BrokerRow> {
    #[derive(Default)]
    struct Load {
        leaders: usize,
        replicas: usize,
        out_of_sync: usize,
    }
    let (snapshot, trust) = (&picture.snapshot, Trust::of(picture));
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
    let is_known = picture.is_fresh(Part::Brokers);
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
