//! The daemon's polls of the world. Everything after the responses is the real code.

use std::collections::HashMap;
use std::time::Duration;

use super::commit_log::Scan;
use super::oracle::{About, Sent};
use super::world::{Partition, Setup, Style, World};
use crate::Route;
use crate::problem::Problem;
use crate::state::{Policy, State};
use logbus_findings::{GroupVerdict, Kind, Severity};
use logbus_ops::groups::Unavailable;
use logbus_watch::ClusterSnapshot;
use logbus_watch::parts::{Brokers, ByPartition, Groups, Node, Part, PartData, Poll};
use logbus_watch::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, TopicSample, Waiting};

pub(super) const GROUP: &str = "billing-app";
const RECEIVER: &str = "on-call";
/// The default of `--alert-delay`.
pub(super) const DELAY: i64 = 120;
/// The seconds between two scans of the offsets topic.
const SCAN_PAUSE: i64 = 20;

/// Converts a simulated time to milliseconds since the epoch.
pub(super) const fn ms(seconds: i64) -> i64 {
    1_790_000_000_000 + seconds * 1_000
}

pub(super) struct Daemon {
    cluster: ClusterSnapshot,
    state: State,
    policy: Policy,
    scan: Option<Scan>,
    pub(super) messages: Vec<Sent>,
}

impl Daemon {
    pub(super) fn new(setup: Setup) -> Daemon {
        let routes = vec![(RECEIVER.to_owned(), Route { severity: Severity::Warn, ..Route::default() })];
        let policy = Policy { delay_ms: DELAY * 1_000, routes };
        let cluster = snapshot(setup);
        Daemon { cluster, state: State::default(), policy, scan: None, messages: Vec::new() }
    }

    /// Keeps only what the daemon's files have.
    pub(super) fn restart(&mut self, world: &World) {
        self.state = State::decode(&self.state.encode().unwrap(), &self.policy).unwrap();
        let before = std::mem::replace(&mut self.cluster, snapshot(world.setup));
        self.cluster.history.commit_rhythms_mut().restore(before.history.commit_rhythms().saved(), ms(world.now));
        self.cluster.restore_findings(self.state.open_findings());
        self.scan = None;
    }

    /// Returns the verdict on the group after the last poll.
    pub(super) fn verdict(&self) -> GroupVerdict {
        self.cluster.group_verdicts().next().expect("the group is listed")
    }

    pub(super) fn poll(&mut self, world: &World) {
        let at = ms(world.now);
        let is_due = self.scan.as_ref().is_none_or(|scan| world.now - scan.at >= SCAN_PAUSE);
        let scan = self.scan.take().filter(|_| !is_due).unwrap_or_else(|| Scan::of(world));
        for (part, data) in [
            (Part::Brokers, PartData::Brokers(brokers(world))),
            (Part::Partitions, PartData::Partitions(topics(world))),
            (Part::Groups, PartData::Groups(groups(world))),
            (Part::Waiting, PartData::Waiting([(GROUP.to_owned(), waiting(world, &scan))].into())),
        ] {
            let is_hidden = part == Part::Groups && world.is_hidden;
            let shortfalls = Vec::from_iter(is_hidden.then(logbus_watch::hidden_groups::shortfall));
            self.cluster.apply(Poll { shortfalls, ..Poll::new(part, at, at, Ok(data)) });
        }
        self.scan = Some(scan);
        self.state.observe_cluster(&self.cluster, &self.policy, at);
        while let Some(notice) = self.state.outbox.due(RECEIVER, at).and_then(|due| due.notice()).cloned() {
            self.state.complete(RECEIVER, 1, &Ok(()), at);
            let Problem { id, severity, cause, effects, .. } = notice.problem;
            let about = match id.kind {
                Kind::UnreadDeleted => About::Loss,
                Kind::BrokerDown => About::Broker,
                _ => About::Waiting,
            };
            let is_failure = severity == Severity::Fail;
            let is_end = notice.ended_at.is_some();
            let text = format!("{cause}; {}", effects.join(", "));
            self.messages.push(Sent { at: world.now, about, is_failure, is_end, text });
        }
    }
}

fn snapshot(setup: Setup) -> ClusterSnapshot {
    let limit = setup.own_limit.map(|seconds| format!("{seconds}s"));
    let config = |key: &str| match key {
        "logbus.lag.max.time" => limit.as_deref(),
        "logbus.groups.jobs" if setup.style == Style::LongJob => Some("billing-*"),
        "logbus.groups.services" if setup.is_declared => Some("billing-*"),
        _ => None,
    };
    let mut snapshot = ClusterSnapshot { interval: Duration::from_secs(setup.poll as u64), ..Default::default() };
    snapshot.set_lag_policy(logbus_lag::Policy::read(config).unwrap());
    snapshot
}

/// Broker 2 has the only replica of `orders-1`.
fn brokers(world: &World) -> Brokers {
    let is_down = world.partitions.iter().any(|p| p.is_offline);
    let standing = if is_down { BrokerStatus::Fenced } else { BrokerStatus::Serves };
    let nodes = vec![Node { id: 1, ..Node::default() }, Node { id: 2, standing, ..Node::default() }];
    Brokers { nodes, ..Brokers::default() }
}

fn topics(world: &World) -> Vec<TopicSample> {
    let partition = |p: &Partition| {
        let broker = if p.index == 1 { 2 } else { 1 };
        let leader = (!p.is_offline).then_some(broker);
        PartitionSample { index: p.index, leader, replicas: vec![broker], isr: vec![broker], ..Default::default() }
    };
    let topic = |all: &[Partition]| TopicSample {
        name: all[0].topic.to_owned(),
        partitions: all.iter().map(partition).collect(),
        ..TopicSample::default()
    };
    world.partitions.chunk_by(|a, b| a.topic == b.topic).map(topic).collect()
}

/// Returns the high watermark, and the offset at which the group resumes.
fn bounds(world: &World, p: &Partition) -> (i64, i64) {
    let marker = i64::from(world.setup.is_transactional && p.end > 0 && p.open_from.is_none());
    (p.end + marker, p.committed.unwrap_or(0).max(p.start))
}

fn groups(world: &World) -> Groups {
    let style = world.setup.style;
    let offset = |p: &Partition| {
        let (end, next) = bounds(world, p);
        let is_owned = world.members > 0 && p.is_assigned && style != Style::Share;
        let known = |value: i64| (!p.is_offline).then_some(value);
        GroupOffset {
            topic: p.topic.to_owned(),
            partition: p.index,
            committed: p.committed,
            start: known(p.start),
            end: known(end),
            lag: known(end - next).map(|lag| lag as u64),
            member: is_owned.then_some(p.index as usize % 2),
            untold: p.is_offline.then(|| Unavailable::NoLeader.name().to_owned()),
            ..GroupOffset::default()
        }
    };
    // The poller remembers the topics of a group that has never committed.
    let has_rows =
        world.members > 0 || world.first_member > 0 || world.partitions.iter().any(|p| p.committed.is_some());
    let group = GroupSample {
        id: GROUP.to_owned(),
        state: if world.members > 0 { "Stable" } else { "Empty" }.to_owned(),
        kind: if style == Style::Share { "share" } else { "classic" }.to_owned(),
        coordinator: Some(1),
        members: world.members,
        offsets: world.partitions.iter().filter(|_| has_rows).map(offset).collect(),
        untold: None,
    };
    let is_listed = !world.is_hidden && !world.is_forgotten;
    Groups { groups: Vec::from_iter(is_listed.then_some(group)), told_by: vec![1], caveats: Vec::new() }
}

fn waiting(world: &World, scan: &Scan) -> ByPartition<Waiting> {
    let mut all: ByPartition<Waiting> = HashMap::new();
    for (slot, p) in world.partitions.iter().enumerate().filter(|(_, p)| !p.is_offline) {
        let (end, next) = bounds(world, p);
        if !world.setup.may_read_records && next < end {
            continue;
        }
        let waiting = Waiting {
            committed: p.committed.unwrap_or(-1),
            written: p.batch_of(next).filter(|_| next < p.end).map(|batch| ms(batch.timestamp)),
            looked: ms(world.now),
            held_by: p.open_from.filter(|from| p.committed >= Some(*from)).map(|_| "transaction t".to_owned()),
            activity: Some(scan.activity(world, slot)),
            ..Waiting::default()
        };
        all.entry(p.topic.to_owned()).or_default().insert(p.index, waiting);
    }
    all
}
