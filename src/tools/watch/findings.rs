//! Fills the input of [`logbus_findings`] from the polls.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::gaps;
pub use super::gaps::{part_warnings, unavailable_offsets_partitions};
use super::inventory::survey;
use super::partition::{State, Trust};
use super::parts::Part;
use super::rows::Health;
use super::samples::{BrokerSample, BrokerStatus, OutageCause, Since};
use super::snapshot::ClusterSnapshot;
use logbus_client::Liveness;
use logbus_findings::cluster::{DownBroker, Storage, UnhealthyPartition};
use logbus_findings::snapshot::{ConnectFacts, GroupFacts, NoController, NodeFacts, Unchecked};
use logbus_findings::{self as rules, Evaluation, Finding, GroupVerdict, Outage, Severity, Thresholds};
use logbus_model::CollectRows as _;
use logbus_ops::causes::{self, Cause, Placed};

impl ClusterSnapshot {
    /// Applies every rule. All frontends get their findings, checks and level from this.
    pub fn evaluate(&self) -> Evaluation {
        snapshot(self, self.group_verdicts().collect()).evaluate()
    }

    /// Returns the thresholds of the rules.
    pub const fn thresholds(&self) -> Thresholds {
        self.history.thresholds
    }

    /// Sets the thresholds. The rules that need a survey apply them from the next one.
    pub const fn set_thresholds(&mut self, thresholds: Thresholds) {
        self.history.thresholds = thresholds;
    }
}

/// Converts the severity of a finding to that of a row.
pub const fn health_of(severity: Severity) -> Health {
    match severity {
        Severity::Fail => Health::Broken,
        Severity::Warn => Health::AtRisk,
    }
}

/// Returns the current findings other than the verdicts on groups, the most severe first.
pub fn of_cluster(cluster: &ClusterSnapshot) -> Vec<Finding> {
    without_groups(cluster, Arc::default()).evaluate().findings
}

/// Returns the input of the evaluation, with the verdicts on all groups.
pub(crate) fn snapshot(cluster: &ClusterSnapshot, verdicts: Vec<GroupVerdict>) -> rules::Snapshot {
    let mut input = without_groups(cluster, cluster.open_findings());
    input.groups.followed = cluster.follow_groups(&verdicts, &input.open);
    input.groups.verdicts = verdicts;
    input
}

/// Returns the input without the verdicts, which are costly.
pub(crate) fn without_groups(cluster: &ClusterSnapshot, open: Arc<Vec<Finding>>) -> rules::Snapshot {
    let trust = Trust::of(cluster);
    let nodes = nodes(cluster, &trust);
    let survey = survey::current(cluster).cloned();

    let mut notices = cluster.history.notices.as_deref().cloned().unwrap_or_default();
    if survey.as_ref().is_some_and(|survey| survey.has_logbus_broker) {
        // The poll of the notices does not know the fenced brokers.
        let with_replicas = nodes.down.iter().filter(|down| down.cause.replicas > 0);
        notices.down.extend(with_replicas.map(|down| down.cause.broker));
    }

    rules::Snapshot {
        now_ms: cluster.now,
        thresholds: cluster.thresholds(),
        gaps: gaps::all(cluster, &trust),
        open,
        policy: cluster.lag_policy().clone(),
        nodes,
        groups: groups(cluster, &trust),
        notices,
        tiers: cluster.tier_facts(),
        connect: cluster.connectors().map(|_| ConnectFacts::new(cluster.all_connectors(), cluster.connect_outages())),
        forecasts: cluster.forecasts().collect(),
        rewinds: cluster.history.rewinds.current(cluster.now).map(|(_, rewind)| rewind.clone()).collect(),
        survey,
    }
}

fn groups(cluster: &ClusterSnapshot, trust: &Trust) -> GroupFacts {
    let run = cluster.history.single_run.clone().unwrap_or_default();
    let unread = || cluster.lag_policy().read_error().map(|reason| Unchecked::Failed(reason.to_owned()));
    let unchecked = run.unchecked_groups.or_else(unread);

    let is_polled = cluster.is_fresh(Part::Groups);
    let is_listed = is_polled && cluster.seen.shortfalls_of(Part::Groups).is_empty() && trust.away.is_empty();
    let mut absent_services = Vec::new();
    if is_listed && run.groups_error.is_none() && !run.has_chosen_groups {
        let all = cluster.snapshot.groups.iter();
        let all = all.map(|group| (&*group.id, group.untold.is_some() || !group.offsets.is_empty()));
        absent_services = rules::group::absent_services(all, cluster.lag_policy());
    }

    GroupFacts {
        is_complete: (is_polled || run.has_chosen_groups) && run.groups_error.is_none(),
        error: run.groups_error,
        unchecked,
        absent_services,
        has_lost_groups: cluster.has_lost_groups(),
        ..GroupFacts::default()
    }
}

fn nodes(cluster: &ClusterSnapshot, trust: &Trust) -> NodeFacts {
    let snapshot = &cluster.snapshot;
    let responding = || snapshot.brokers.iter().filter(|broker| broker.standing == BrokerStatus::Serves);
    let serving = Vec::from_iter(responding().map(|broker| broker.id));

    let partitions = snapshot.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
    let unhealthy = partitions.filter_map(|(topic, p)| {
        let state = trust.state(p, cluster.needed_in_sync(topic, p));
        let at = (state >= State::UnderReplicated).then(|| (topic.name.clone(), p.index))?;
        let in_sync = p.isr.iter().filter(|id| !trust.away.contains(id)).count();
        Some(UnhealthyPartition {
            leader: p.leader,
            in_sync,
            out: trust.out(p),
            is_offline: state >= State::Unanswered,
            is_under_min_isr: cluster.needed_in_sync(topic, p).is_some_and(|needed| in_sync < needed),
            at,
        })
    });

    let no_controller = |since: &Since| NoController {
        why: since.why.clone(),
        lacks_zookeeper: since.cause == Some(OutageCause::ZookeeperDown),
        since: start(cluster, since),
    };
    NodeFacts {
        unreachable_since: cluster.seen.unreachable_since().and_then(|since| start(cluster, since)),
        no_controller: snapshot.leaderless.as_ref().map(no_controller),
        down: broker_causes(cluster).into_iter().map(|cause| down_broker(cluster, cause)).collect(),
        storage: responding().filter_map(storage).collect(),
        partitions: unhealthy.collect(),
        serving,
    }
}

/// Returns the start of an outage. That it began before a single run says nothing.
fn start(cluster: &ClusterSnapshot, since: &Since) -> Option<rules::Since> {
    let is_known = !since.or_before || cluster.history.single_run.is_none();
    is_known.then_some(rules::Since { ms: since.at, or_earlier: since.or_before })
}

fn down_broker(cluster: &ClusterSnapshot, cause: Cause) -> DownBroker {
    let broker = cluster.snapshot.brokers.iter().find(|b| b.id == cause.broker);
    let out = broker.and_then(|b| b.out.as_ref());
    let state = match out {
        _ if cause.liveness == Some(Liveness::Running) => Outage::UnreachableFromHere,
        _ if broker.is_some_and(|b| b.standing == BrokerStatus::Silent) => Outage::Unreachable,
        Some(since) if since.cause == Some(OutageCause::NotRegistered) => Outage::NotRegistered,
        _ => Outage::Fenced,
    };

    // The quorum knows when a broker stopped that was already down at the first poll.
    let last_fetch = survey::current(cluster).and_then(|survey| survey.last_fetches.get(&cause.broker));
    let since = match last_fetch {
        Some(&ms) if cause.liveness.is_none() && out.is_some_and(|since| since.or_before) => {
            Some(rules::Since { ms, or_earlier: false })
        }
        _ => out.and_then(|since| start(cluster, since)),
    };
    DownBroker { cause, state, since }
}

/// A sample has the usage of a single disk only once that is nearly full. Until then, the total has to do.
fn storage(broker: &BrokerSample) -> Option<Storage> {
    let percent = |(total, free): (u64, u64)| total.saturating_sub(free) as f64 * 100.0 / total.max(1) as f64;
    let used_percent = broker.full_disk.map(f64::from).or_else(|| broker.disk_total.zip(broker.disk_free).map(percent));
    let has_reported = broker.log_bytes.is_some() || used_percent.is_some() || broker.failed_dirs > 0;
    has_reported.then_some(Storage { broker: broker.id, offline_dirs: broker.failed_dirs, used_percent })
}

/// Formats the message for a missing controller.
pub fn no_controller(since: &Since) -> String {
    format!("no active controller {}", super::format::since(since))
}

/// Formats a set of brokers: `broker 3`, `brokers 1, 2` or `7 brokers`.
pub fn named(ids: &BTreeSet<i32>) -> String {
    match ids.len() {
        1 => format!("broker {}", ids.iter().next().copied().unwrap_or_default()),
        2..=4 => format!("brokers {}", ids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")),
        n => format!("{n} brokers"),
    }
}

/// Returns the unavailable brokers and their effects, counted as in the other commands.
fn broker_causes(cluster: &ClusterSnapshot) -> Vec<Cause> {
    let snapshot = &cluster.snapshot;
    // Fast path for the usual case, which avoids scanning all partitions and groups.
    if snapshot.brokers.iter().all(|b| b.standing == BrokerStatus::Serves) {
        return Vec::new();
    }

    let cause = |broker: &BrokerSample| {
        let out = broker.out.clone().unwrap_or_default();
        match broker.standing {
            BrokerStatus::Serves => None,
            BrokerStatus::Silent => Some(Cause::unreachable(broker.id, &out.why, out.liveness())),
            BrokerStatus::Fenced => Some(Cause::fenced(broker.id)),
        }
    };
    let causes = snapshot.brokers.iter().filter_map(cause).collect();

    let placed = snapshot
        .topics
        .iter()
        .flat_map(|t| t.partitions.iter().map(|p| Placed { topic: &t.name, replicas: &p.replicas, leader: p.leader }));
    let readers = snapshot.groups.iter().flat_map(|g| g.offsets.iter().map(|o| (g.id.as_str(), o.topic.as_str())));
    let readers: BTreeSet<(&str, &str)> = readers.to_set();
    causes::with_impact(causes, placed, &readers.into_iter().collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::super::parts::{PartData, Poll};
    use super::super::samples::{GroupOffset, GroupSample, PartitionSample, TopicSample};
    use super::*;
    use crate::status::{Status, Surveys};

    fn broker(id: i32, standing: BrokerStatus, since: i64) -> BrokerSample {
        let out = (standing != BrokerStatus::Serves).then(|| Since { at: since, ..Since::default() });
        BrokerSample { id, standing, out, ..Default::default() }
    }

    fn partition(index: i32, leader: Option<i32>, replicas: &[i32], isr: &[i32]) -> PartitionSample {
        PartitionSample { index, leader, replicas: replicas.to_vec(), isr: isr.to_vec(), ..Default::default() }
    }

    fn picture(brokers: Vec<BrokerSample>, partitions: Vec<PartitionSample>) -> ClusterSnapshot {
        let mut snapshot = ClusterSnapshot::default();
        snapshot.snapshot.brokers = brokers;
        snapshot.snapshot.topics = vec![TopicSample { name: "t".into(), partitions, ..Default::default() }];
        let offset = GroupOffset { topic: "t".into(), partition: 1, ..Default::default() };
        snapshot.snapshot.groups = vec![GroupSample { id: "g".into(), offsets: vec![offset], ..Default::default() }];
        snapshot
    }

    fn summaries(snapshot: &ClusterSnapshot) -> Vec<String> {
        of_cluster(snapshot)
            .into_iter()
            .map(|f| format!("{}: {} > {}", f.cause, f.effects.join(", "), f.next))
            .collect()
    }

    #[test]
    fn one_unreachable_broker_is_one_finding() {
        let brokers = vec![broker(1, BrokerStatus::Serves, 0), broker(3, BrokerStatus::Silent, 44_534_000)];
        let partitions = vec![partition(0, Some(1), &[1, 3], &[1]), partition(1, None, &[3], &[3])];
        assert_eq!(
            summaries(&picture(brokers, partitions)),
            ["broker 3 is unreachable since 12:22:14Z: 2 replicas unavailable, 1 partition offline (t-1 with only \
              one replica), 1 group stalled > start broker 3, or restore its network"]
        );
    }

    #[test]
    fn lists_the_controller_first_then_brokers_by_impact() {
        let at = |s: i64| 44_534_000 + s * 1000;
        let brokers = vec![
            broker(1, BrokerStatus::Fenced, at(0)),
            broker(2, BrokerStatus::Silent, at(60)),
            broker(3, BrokerStatus::Serves, 0),
        ];
        let mut snapshot = picture(brokers, vec![partition(0, Some(2), &[1, 2, 3], &[1, 2, 3])]);
        snapshot.snapshot.leaderless = Some(Since { at: at(0), ..Since::default() });
        assert_eq!(
            summaries(&snapshot),
            [
                "no active controller since 12:22:14Z: the brokers' partition metadata may be stale > logbus runbook \
                 lost-controller",
                "broker 2 is unreachable since 12:23:14Z: 1 replica unavailable, 1 partition offline (t-0), 1 group \
                 stalled > start broker 2, or restore its network",
                "broker 1 is fenced since 12:22:14Z: 1 replica unavailable > start broker 1",
            ]
        );
        let lacks: Vec<String> =
            Status::of(&snapshot, Surveys::Optional).missing_data().map(|lack| lack.next.to_string()).collect();
        assert_eq!(
            lacks,
            ["logbus runbook lost-controller", "start broker 2, or restore its network"],
            "fenced broker 1 hides no data"
        );
    }

    #[test]
    fn lagging_replica_is_a_finding_but_a_reassignment_is_not() {
        let brokers = vec![broker(1, BrokerStatus::Serves, 0), broker(2, BrokerStatus::Serves, 0)];
        let moving = PartitionSample { made: vec![2], ..partition(1, Some(1), &[1, 2], &[1]) };
        let lagging = partition(0, Some(1), &[1, 2], &[1]);
        assert_eq!(summaries(&picture(brokers.clone(), vec![moving.clone()])), [] as [&str; 0]);
        assert_eq!(
            summaries(&picture(brokers, vec![lagging, moving])),
            [
                "broker 2 is reachable but lagging behind broker 1: 1 replica out of sync > wait for broker 2 to catch up; \
              if its lag in `logbus isr` grows, check its disk and network, or raise num.replica.fetchers"
            ]
        );
        let full = BrokerSample { full_disk: Some(98), ..broker(2, BrokerStatus::Serves, 0) };
        let lagging = partition(0, Some(1), &[1, 2], &[1]);
        assert_eq!(
            summaries(&picture(vec![broker(1, BrokerStatus::Serves, 0), full], vec![lagging])),
            ["the disk of broker 2 is 98% full: 1 replica out of sync > logbus runbook disk-full"]
        );
    }

    #[test]
    fn reports_an_unreachable_cluster() {
        let mut snapshot = picture(vec![broker(1, BrokerStatus::Serves, 0)], vec![partition(0, Some(1), &[1], &[1])]);
        let response: Result<PartData, String> = Err("refused".into());
        snapshot.seen.record(&Poll::new(Part::Brokers, 44_534_000, 44_536_000, response));
        assert_eq!(
            summaries(&snapshot),
            ["cluster unreachable since before 12:22:14Z: showing the last known state > logbus doctor"]
        );
    }
}
