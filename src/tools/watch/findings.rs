//! Fills the input of [`logbus_findings`] from the polls, and describes the data that it lacks.

use std::collections::BTreeSet;

use super::connect;
use super::format;
use super::inventory::survey;
use super::merge::find_group;
use super::partition::{State, Trust};
use super::parts::Part;
use super::rows::{GroupRow, Health};
use super::samples::{BrokerSample, BrokerStatus, OutageCause, Since};
use super::snapshot::ClusterSnapshot;
use logbus_client::Liveness;
use logbus_findings::cluster::{DownBroker, Storage, UnhealthyPartition};
use logbus_findings::group_lag::Reach;
use logbus_findings::snapshot::{ConnectFacts, GroupFacts, NoController, NodeFacts, Unchecked};
use logbus_findings::{self as rules, GroupVerdict, Outage, Severity};
use logbus_model::{CollectRows as _, OFFSETS_TOPIC};
use logbus_ops::causes::{self, Cause, Placed};
use logbus_ops::health::Limits;

/// A reason why the data is incomplete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingData {
    /// Description of the missing data.
    pub text: String,
    /// A command that shows more detail.
    pub next: String,
}

/// Returns every reason why the data is incomplete.
pub fn missing_data(snapshot: &ClusterSnapshot) -> Vec<MissingData> {
    let causes = of_cluster(snapshot).into_iter().filter(rules::Finding::hides_data);
    let causes = causes.map(|finding| MissingData { text: finding.to_string(), next: finding.next });
    let polls =
        broker_poll_warnings(snapshot).into_iter().map(|text| MissingData { text, next: "logbus doctor".to_owned() });
    causes.chain(polls).chain(connect::missing_data(snapshot)).collect()
}

/// Describes failed polls and gaps in the last responses. Omits gaps caused by an unavailable broker, which has its own
/// finding.
pub fn poll_warnings(snapshot: &ClusterSnapshot) -> Vec<String> {
    broker_poll_warnings(snapshot).into_iter().chain(snapshot.connectors_missing()).collect()
}

pub(crate) fn broker_poll_warnings(snapshot: &ClusterSnapshot) -> Vec<String> {
    if snapshot.seen.unreachable_since().is_some() {
        return Vec::new();
    }
    let failing = Part::ALL
        .into_iter()
        .filter_map(|part| Some(format!("cannot fetch {}: {}", part.name(), snapshot.seen.failing(part)?.why)));
    let away = Trust::of(snapshot).away;
    let gaps = snapshot.seen.shortfalls().filter(|gap| gap.broker.is_none_or(|id| !away.contains(&id)));
    let gaps = gaps.map(|gap| format!("missing {}", gap.fact));
    let hidden_groups = Some(unavailable_offsets_partitions(snapshot)).filter(|n| *n > 0).map(|n| {
        format!(
            "groups may be missing: {} of {OFFSETS_TOPIC} unavailable",
            format::plural(n, "partition", "partitions")
        )
    });
    let has_outage = !away.is_empty() || snapshot.snapshot.leaderless.is_some();
    let survey_error = snapshot.history.survey.as_ref().and_then(|result| result.error.as_ref());
    let survey_error = survey_error.filter(|_| !has_outage).map(|why| format!("cannot run the health checks: {why}"));
    failing
        .chain(survey_error)
        .chain(gaps)
        .chain(hidden_groups)
        .chain(snapshot.uploads_missing())
        .chain(snapshot.notices_missing())
        .collect()
}

/// Describes the failed poll and the gaps of one on-demand part.
pub fn part_warnings(snapshot: &ClusterSnapshot, part: Part) -> Vec<String> {
    let away = Trust::of(snapshot).away;
    let failing = snapshot.seen.failing(part).map(|since| format!("cannot fetch {}: {}", part.name(), since.why));
    let gaps = snapshot.seen.shortfalls_of(part).iter().filter(|gap| gap.broker.is_none_or(|id| !away.contains(&id)));
    failing.into_iter().chain(gaps.map(|gap| format!("missing {}", gap.fact))).collect()
}

/// Counts the unavailable partitions of the offsets topic. The groups stored in them cannot even be listed.
pub fn unavailable_offsets_partitions(snapshot: &ClusterSnapshot) -> usize {
    let away = Trust::of(snapshot).away;
    let kept = snapshot.snapshot.topics.iter().filter(|t| t.name == OFFSETS_TOPIC).flat_map(|t| &t.partitions);
    kept.filter(|p| p.leader.is_none_or(|id| away.contains(&id))).count()
}

/// Converts the severity of a finding to that of a row.
pub const fn health_of(severity: Severity) -> Health {
    match severity {
        Severity::Fail => Health::Broken,
        Severity::Warn => Health::AtRisk,
    }
}

/// Returns all findings, the most severe first. With the rows, only the groups that have a problem are evaluated again.
pub fn all(cluster: &ClusterSnapshot, groups: &[GroupRow]) -> Vec<rules::Finding> {
    let trust = Trust::of(cluster);
    let problems = groups.iter().filter(|row| row.verdict.is_problem());
    let problems = problems.filter_map(|row| find_group(&cluster.snapshot.groups, &row.id));
    snapshot(cluster, problems.map(|group| cluster.verdict_with(group, &trust)).collect()).findings()
}

/// Returns the findings other than the verdicts on groups, the most severe first.
pub fn of_cluster(cluster: &ClusterSnapshot) -> Vec<rules::Finding> {
    snapshot(cluster, Vec::new()).findings()
}

/// Returns the input of the evaluation. Verdicts are costly, so the caller passes only those that it needs.
pub(crate) fn snapshot(cluster: &ClusterSnapshot, verdicts: Vec<GroupVerdict>) -> rules::Snapshot {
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
        limits: Limits::default(),
        lag_reach: Reach::Default,
        policy: cluster.lag_policy().clone(),
        nodes,
        groups: groups(cluster, &trust, verdicts),
        notices,
        tiers: cluster.tier_facts(),
        connect: connect_facts(cluster),
        forecasts: cluster.forecasts().collect(),
        rewinds: cluster.history.rewinds.current(cluster.now).map(|(_, rewind)| rewind.clone()).collect(),
        survey,
    }
}

pub(crate) fn connect_facts(cluster: &ClusterSnapshot) -> Option<ConnectFacts> {
    cluster.connectors().map(|_| ConnectFacts::new(cluster.all_connectors(), cluster.connect_outages()))
}

fn groups(cluster: &ClusterSnapshot, trust: &Trust, verdicts: Vec<GroupVerdict>) -> GroupFacts {
    let is_complete = cluster.is_fresh(Part::Groups);
    let mut absent_services = Vec::new();
    if is_complete && cluster.seen.shortfalls_of(Part::Groups).is_empty() && trust.away.is_empty() {
        let all = cluster.snapshot.groups.iter();
        let all = all.map(|group| (&*group.id, group.untold.is_some() || !group.offsets.is_empty()));
        absent_services = rules::group::absent_services(all, cluster.lag_policy());
    }
    let has_lost_groups = cluster.has_lost_groups();
    let unchecked = cluster.lag_policy().read_error().map(|reason| Unchecked::Failed(reason.to_owned()));
    GroupFacts { verdicts, is_complete, unchecked, absent_services, has_lost_groups, ..GroupFacts::default() }
}

fn nodes(cluster: &ClusterSnapshot, trust: &Trust) -> NodeFacts {
    let snapshot = &cluster.snapshot;
    let down: Vec<_> =
        broker_causes(cluster).into_iter().map(|cause| down_broker(&snapshot.brokers, cause, cluster.now)).collect();
    let storage: Vec<_> = snapshot.brokers.iter().filter(|b| b.standing == BrokerStatus::Serves).map(storage).collect();
    let partitions = snapshot.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
    let unhealthy = partitions.filter_map(|(topic, p)| {
        let state = trust.state(p, cluster.needed_in_sync(topic, p));
        (state >= State::UnderReplicated).then(|| UnhealthyPartition {
            at: (topic.name.clone(), p.index),
            leader: p.leader,
            in_sync: p.isr.iter().filter(|id| !trust.away.contains(id)).count(),
            out: trust.out(p),
            is_offline: state >= State::Unanswered,
            is_under_min_isr: state == State::UnderMinIsr,
        })
    });

    NodeFacts {
        unreachable_since: cluster.seen.unreachable_since().map(format::since),
        no_controller: snapshot.leaderless.as_ref().map(controller_outage),
        down,
        storage,
        partitions: unhealthy.collect(),
    }
}

fn down_broker(brokers: &[BrokerSample], cause: Cause, now: i64) -> DownBroker {
    let broker = brokers.iter().find(|b| b.id == cause.broker);
    let out = broker.and_then(|b| b.out.as_ref());
    let state = match out {
        _ if cause.liveness == Some(Liveness::Running) => Outage::UnreachableFromHere,
        _ if broker.is_some_and(|b| b.standing == BrokerStatus::Silent) => Outage::Unreachable,
        Some(since) if since.cause == Some(OutageCause::NotRegistered) => Outage::NotRegistered,
        _ => Outage::Fenced,
    };
    DownBroker { cause, state, since: out.map(format::since), down_ms: out.map(|since| now - since.at) }
}

/// A sample has the usage of a single disk only once that is nearly full. Until then, the total has to do.
fn storage(broker: &BrokerSample) -> Storage {
    let percent = |(total, free): (u64, u64)| total.saturating_sub(free) as f64 * 100.0 / total.max(1) as f64;
    let used_percent = broker.full_disk.map(f64::from).or_else(|| broker.disk_total.zip(broker.disk_free).map(percent));
    Storage { broker: broker.id, offline_dirs: broker.failed_dirs, used_percent }
}

/// Formats the message for a missing controller.
pub fn no_controller(since: &Since) -> String {
    rules::cluster::no_controller(&controller_outage(since)).cause
}

fn controller_outage(since: &Since) -> NoController {
    let lacks_zookeeper = since.cause == Some(OutageCause::ZookeeperDown);
    NoController { why: since.why.clone(), lacks_zookeeper, since: Some(format::since(since)) }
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
            ["broker 3 is unreachable since 12:22:14Z: 2 replicas unavailable, 1 partition offline, 1 group \
                 stalled > restart broker 3, or restore its network"]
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
                "broker 2 is unreachable since 12:23:14Z: 1 replica unavailable, 1 partition offline, 1 group \
                 stalled > restart broker 2, or restore its network",
                "broker 1 is fenced since 12:22:14Z: 1 replica unavailable > start broker 1, or restart it if it hangs",
            ]
        );
        let lacks: Vec<String> = missing_data(&snapshot).into_iter().map(|lack| lack.next).collect();
        assert_eq!(
            lacks,
            ["logbus runbook lost-controller", "restart broker 2, or restore its network"],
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
