//! The daemon's polls of the world. Everything after the responses is the real code.

use std::collections::HashMap;
use std::time::Duration;

use super::commit_log::Scan;
use super::oracle::Sent;
use super::world::{Partition, Setup, Style, World};
use crate::Route;
use crate::state::{Policy, State};
use logbus_findings::{Finding, Severity, group_lag, sampled};
use logbus_ops::groups::Unavailable;
use logbus_ops::health::{self, Check, Facts, GroupLag, Limits};
use logbus_watch::parts::{Brokers, ByPartition, Groups, Node, Part, PartData, PollResult};
use logbus_watch::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, TopicSample, Waiting};
use logbus_watch::{ClusterSnapshot, findings, rows};

pub(super) const GROUP: &str = "billing-app";
/// The default of `--alert-delay`.
pub(super) const DELAY: i64 = 120;
/// The seconds between two scans of the offsets topic, and between two runs of the health checks.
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
    checks: Vec<Check>,
    sampled: Vec<Finding>,
    pub(super) messages: Vec<Sent>,
}

impl Daemon {
    pub(super) fn new(setup: Setup) -> Daemon {
        let team = |glob: &str| Route { severity: Severity::Warn, names: vec![glob.into()], ..Route::default() };
        let all = Route { severity: Severity::Warn, ..Route::default() };
        let routes = [("ops", Route::default()), ("all", all), ("team", team("billing-*")), ("other", team("audit-*"))];
        let policy = Policy { delay_ms: DELAY * 1_000, routes: routes.map(|(name, r)| (name.to_owned(), r)).into() };
        let cluster = ClusterSnapshot { interval: Duration::from_secs(setup.poll as u64), ..Default::default() };
        let (state, scan, checks, sampled, messages) = Default::default();
        Daemon { cluster, state, policy, scan, checks, sampled, messages }
    }

    /// Keeps only what the daemon's files have.
    pub(super) fn restart(&mut self, now: i64) {
        self.state = State::decode(&self.state.encode().unwrap(), &self.policy).unwrap();
        let fresh = ClusterSnapshot { interval: self.cluster.interval, ..ClusterSnapshot::default() };
        let before = std::mem::replace(&mut self.cluster, fresh);
        self.cluster.history.commit_rhythms_mut().restore(before.history.commit_rhythms().saved(), ms(now));
        (self.scan, self.checks, self.sampled) = Default::default();
    }

    pub(super) fn poll(&mut self, world: &World) {
        let (at, is_due) = (ms(world.now), self.scan.as_ref().is_none_or(|scan| world.now - scan.at >= SCAN_PAUSE));
        let scan = self.scan.take().filter(|_| !is_due).unwrap_or_else(|| Scan::of(world));
        for (part, data) in [
            (Part::Brokers, PartData::Brokers(brokers(world))),
            (Part::Partitions, PartData::Partitions(topics(world))),
            (Part::Groups, PartData::Groups(groups(world))),
            (Part::Waiting, PartData::Waiting([(GROUP.to_owned(), waiting(world, &scan))].into())),
        ] {
            self.cluster.take(PollResult { part, begun: at, at, answer: Ok(data) });
        }
        self.scan = Some(scan);
        if is_due {
            self.run_checks();
        }
        let found = sampled::merge(findings::all(&self.cluster, &rows::groups(&self.cluster)), &self.sampled);
        self.state.observe_cluster(&self.cluster, found, &self.checks, &self.policy, at);
        for (receiver, _) in &self.policy.routes {
            while let Some(notice) = self.state.outbox.due(receiver, at).and_then(|due| due.notice()).cloned() {
                self.state.complete(receiver, 1, &Ok(()), at);
                let (receiver, kind, is_end) = (receiver.clone(), notice.problem.id.kind, notice.ended_at.is_some());
                self.messages.push(Sent { at: world.now, receiver, kind, is_end, cause: notice.problem.cause });
            }
        }
    }

    /// Runs the health check of the lag, which is the only one that the world has an effect on.
    fn run_checks(&mut self) {
        let offsets = self.cluster.snapshot.groups.iter().flat_map(|g| g.offsets.chunk_by(|a, b| a.topic == b.topic));
        let lag = |of_topic: &[GroupOffset]| {
            let lag = of_topic.iter().filter(|offset| offset.committed.is_some()).filter_map(|offset| offset.lag).sum();
            GroupLag { group: GROUP.to_owned(), topic: of_topic[0].topic.clone(), lag, is_past_end: false }
        };
        let (mut facts, limits) =
            (Facts { lags: Some(offsets.map(lag).collect()), ..Facts::default() }, Limits::default());
        self.checks = vec![health::lag_check(facts.lags.as_deref(), &limits)];
        group_lag::exempt(&mut facts, &mut self.checks, &limits, true, |lag| {
            self.cluster.is_lag_exempt(lag, group_lag::Reach::Failing)
        });
        self.sampled = sampled::evaluate(&facts, &self.checks, &limits);
    }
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
    let has_commits = world.partitions.iter().any(|p| p.committed.is_some());
    let group = GroupSample {
        id: GROUP.to_owned(),
        state: if world.members > 0 { "Stable" } else { "Empty" }.to_owned(),
        kind: if style == Style::Share { "share" } else { "classic" }.to_owned(),
        coordinator: Some(1),
        members: world.members,
        offsets: world.partitions.iter().filter(|_| has_commits || world.members > 0).map(offset).collect(),
        untold: None,
    };
    match world.is_hidden {
        true => Groups { groups: Vec::new(), told_by: vec![1], gaps: logbus_watch::hidden_groups::gaps().into() },
        false => Groups { groups: vec![group], told_by: vec![1], gaps: Vec::new() },
    }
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
            written: p.timestamp_of(next).filter(|_| next < p.end).map(ms),
            looked: ms(world.now),
            held_by: p.open_from.filter(|from| p.committed >= Some(*from)).map(|_| "transaction t".to_owned()),
            activity: Some(scan.activity(world, slot)),
        };
        all.entry(p.topic.to_owned()).or_default().insert(p.index, waiting);
    }
    all
}
