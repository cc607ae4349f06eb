//! Decides what a snapshot proves. A finding may be the last known state, and a missing one may only be unknown.

use std::collections::BTreeSet;

use crate::cause::family;
use crate::problem::Problem;
use logbus_connect::{State as ConnectorState, connector_id};
use logbus_findings::connectors::health::Outage;
use logbus_findings::{Check, CheckId, Completeness, Finding, Impact, Kind, Severity, Subject};
use logbus_lag::{Condition, Role, Status};
use logbus_model::{OFFSETS_TOPIC, partition_for_coordinator};
use logbus_ops::health::Level;
use logbus_watch::ClusterSnapshot;
use logbus_watch::findings::unavailable_offsets_partitions;
use logbus_watch::partition::{State, Trust};
use logbus_watch::parts::Part;
use logbus_watch::samples::{BrokerSample, BrokerStatus, GroupOffset, GroupSample};

/// The daemon's knowledge of a cluster at one time.
pub(crate) struct Evidence<'a> {
    cluster: &'a ClusterSnapshot,
    /// The latest health checks. Empty if they have failed or are too old.
    checks: &'a [Check],
    trust: Trust,
    /// The findings that current data shows, and that are not effects of an outage.
    pub(crate) current: Vec<Finding>,
    /// The findings about groups that an outage of their partitions explains.
    pub(crate) effects: Vec<Finding>,
    /// The other findings. They neither start nor end an alert.
    withheld: BTreeSet<(Kind, Subject)>,
    /// The effects of all findings on partitions.
    impacts: Vec<(Subject, Impact)>,
}

/// Returns a finding for each Connect cluster whose polls fail. "Status unknown" in the console sends no alert.
fn connect_outages(cluster: &ClusterSnapshot) -> impl Iterator<Item = Finding> {
    let states = || cluster.connectors().into_iter().flat_map(|state| state.by_cluster());
    let is_failing = move |outage: &Outage| {
        states().any(|(name, state)| name == outage.connect_cluster.as_deref() && state.failing.is_some())
    };
    cluster.connect_outages().into_iter().filter(is_failing).map(|outage| {
        let subject = outage.connect_cluster.clone().map_or(Subject::Cluster, Subject::ConnectCluster);
        Finding::new(Kind::ConnectUnreachable, subject, Severity::Fail, outage.text(), outage.next())
    })
}

impl<'a> Evidence<'a> {
    pub(crate) fn new(cluster: &'a ClusterSnapshot, mut findings: Vec<Finding>, checks: &'a [Check]) -> Evidence<'a> {
        findings.extend(connect_outages(cluster));
        let impacts = findings.iter().filter_map(|found| Some((found.id.subject.clone(), found.impact()?))).collect();
        let trust = Trust::of(cluster);
        let current = Vec::new();
        let withheld = BTreeSet::new();
        let mut evidence = Evidence { cluster, checks, trust, current, effects: Vec::new(), withheld, impacts };
        let unavailable =
            if evidence.has_unavailable_partitions() { evidence.unavailable() } else { Unavailable::default() };
        let repeated = crate::held_back::repeated(cluster, &findings);
        for finding in findings {
            if evidence.is_current(&finding, &unavailable) && !repeated.contains(&finding.id) {
                evidence.current.push(finding);
            } else {
                evidence.add_effect(finding);
            }
        }
        if !unavailable.partitions.is_empty() || !evidence.trust.away.is_empty() {
            cluster.group_verdicts().filter_map(|verdict| verdict.outage).for_each(|found| evidence.add_effect(found));
        }
        evidence
    }

    fn add_effect(&mut self, finding: Finding) {
        self.withheld.insert((family(finding.id.kind), finding.id.subject.clone()));
        let has_owner = matches!(finding.id.subject, Subject::Group(_) | Subject::ConnectCluster(_));
        if has_owner && self.is_current(&finding, &Unavailable::default()) {
            self.effects.push(finding);
        }
    }

    /// Returns whether the cluster responds to polls.
    pub(crate) fn is_reachable(&self) -> bool {
        self.has(Part::Brokers)
    }

    fn has(&self, part: Part) -> bool {
        self.cluster.is_fresh(part) && self.cluster.seen.failing(part).is_none()
    }

    fn is_current(&self, finding: &Finding, unavailable: &Unavailable<'_>) -> bool {
        if self.cluster.seen.unreachable_since().is_some() {
            return finding.id.kind == Kind::ClusterUnreachable;
        }
        let has_controller = self.cluster.snapshot.leaderless.is_none();
        match (finding.id.kind, &finding.id.subject) {
            // A broker seems to have no replicas until the partitions are known.
            (Kind::BrokerDown, _) if finding.severity == Severity::Warn => self.trust.is_vouched,
            (Kind::BrokerDown | Kind::NoController, _) => self.has(Part::Brokers),
            (Kind::LogDirOffline | Kind::DiskFull | Kind::DiskFilling, _) => self.has(Part::Sizes),
            (Kind::ReplicasLagging | Kind::ReplicationBlocked | Kind::PartitionsOffline | Kind::UnderMinIsr, _) => {
                self.trust.is_vouched
            }
            (kind, _) if kind.is_about_tiers() => self.cluster.current_tiers().is_some(),
            (kind, _) if kind.is_from_notices() => self.cluster.has_current_notices(),
            (Kind::CoordinatorUnavailable | Kind::QuorumDegraded, _) if !has_controller => false,
            // Workers stop responding when they cannot reach their topics.
            (Kind::ConnectUnreachable, _) => {
                let is_theirs = |(topic, _): &(&str, i32)| self.cluster.may_be_connect_topic(topic);
                has_controller && !unavailable.partitions.iter().any(is_theirs)
            }
            (Kind::GroupsHidden, _) => self.has(Part::Groups),
            (_, Subject::Group(id)) => {
                let is_blocked = self.group(id).is_some_and(|group| unavailable.blocks(group));
                self.has(Part::Groups) && has_controller && !is_blocked
            }
            (_, Subject::Connector(id)) => self.has_connect_cluster_of(id),
            _ => true,
        }
    }

    /// Returns whether current data shows that a problem does not exist. The caller has not found it among the current
    /// findings.
    pub(crate) fn proves_absent(&self, problem: &Problem) -> bool {
        let id = &problem.id;
        let severity = problem.severity;
        if !self.is_reachable() || self.withheld.contains(&(family(id.kind), id.subject.clone())) {
            return false;
        }
        match (id.kind, &id.subject) {
            (Kind::ClusterUnreachable | Kind::NoController, _) => true,
            (Kind::EndOffsetRewound, _) => self.trust.is_vouched && self.has(Part::Ends),
            (_, Subject::ConnectCluster(name)) => {
                self.cluster.connect_outages().iter().all(|outage| outage.connect_cluster.as_ref() != Some(name))
            }
            (Kind::ConnectUnreachable, _) => self.cluster.connect_outages().is_empty(),
            // A restarted daemon does not know which groups it used to see.
            (Kind::GroupsHidden, _) => {
                self.sees_everything() || self.has(Part::Groups) && !self.cluster.snapshot.groups.is_empty()
            }
            (kind, _) if kind.is_about_tiers() => self.cluster.are_uploads_known(),
            (kind, _) if kind.is_from_notices() => self.trust.is_vouched && self.cluster.are_notices_known(),
            (kind, _) if kind.is_diagnosed() => self.clears_diagnosis(kind),
            (kind, Subject::Topic(_) | Subject::Client(_)) => self.clears_diagnosis(kind),
            (kind, Subject::Broker(broker)) => self.trust.is_vouched && self.clears_broker(kind, *broker),
            // Another finding may have taken over the partitions.
            (Kind::PartitionsOffline, _) => self.trust.is_vouched && self.impacts.iter().all(|(_, i)| i.offline == 0),
            (Kind::UnderMinIsr, _) => {
                self.trust.is_vouched && self.has(Part::Settings) && !self.has_unavailable_partitions()
            }
            (_, Subject::Group(group)) => self.trust.is_vouched && self.clears_group(problem, group),
            (_, Subject::Connector(id)) => self.clears_connector(id),
            (_, Subject::Partition(..) | Subject::Transaction(_)) => {
                self.was_measured(CheckId::HeldBack) && self.checks_reached_every_node()
            }
            (kind, Subject::Cluster) => self.clears_check(kind, severity),
        }
    }

    fn clears_broker(&self, kind: Kind, id: i32) -> bool {
        let Some(broker) = self.cluster.snapshot.brokers.iter().find(|broker| broker.id == id) else {
            // The broker was removed, unless ACLs hide the replicas that name it.
            return self.sees_everything();
        };
        let BrokerSample { standing, log_bytes, disk_total, .. } = broker;
        let is_up = *standing == BrokerStatus::Serves;
        let has_sizes = is_up && self.has(Part::Sizes) && log_bytes.is_some();
        match kind {
            // It is running, or it is stopped and has no replicas left.
            Kind::BrokerDown => true,
            Kind::LogDirOffline => has_sizes,
            // Only the checks see a single full disk among several.
            Kind::DiskFull => has_sizes && disk_total.is_some() && self.was_measured(CheckId::Disk),
            Kind::DiskFilling => has_sizes && disk_total.is_some(),
            _ => self.impacts.iter().all(|(subject, impact)| *subject != Subject::Broker(id) || impact.replicas == 0),
        }
    }

    fn clears_group(&self, problem: &Problem, id: &str) -> bool {
        if !self.has(Part::Groups) {
            return false;
        }
        if problem.is_uncommitted && self.awaits_first_commit(problem, id) {
            return false;
        }
        let Some(group) = self.group(id) else {
            // The group was deleted, unless it could not be listed.
            let is_complete = self.cluster.seen.shortfalls_of(Part::Groups).is_empty();
            return is_complete && self.sees_everything() && unavailable_offsets_partitions(self.cluster) == 0;
        };
        // Recreating its topic takes a group's offsets away, and repairs nothing.
        if group.offsets.is_empty() && group.members == 0 {
            return self.cluster.ignores_group(id);
        }
        let partition = problem.partition.as_ref().map(|(topic, index)| (topic.as_str(), *index));
        let condition = || self.cluster.group_verdict(group).condition;
        match problem.id.kind {
            Kind::GroupRewound | Kind::GroupUnknown => condition() != Condition::Unknown,
            // A longer retention ends this while the group stays stalled.
            Kind::UnreadExpiring => {
                let has_lags = group.offsets.iter().all(|offset| offset.lag.is_some());
                condition().status() != Status::Unknown && has_lags && self.has(Part::Waiting) && self.has(Part::Sizes)
            }
            // So does moving the offsets to the log start.
            Kind::UnreadDeleted => {
                let is_retained = |o: &GroupOffset| {
                    Some((&*o.topic, o.partition)) == partition && o.start.is_some() && o.committed >= o.start
                };
                group.untold.is_none() && group.offsets.iter().any(is_retained)
                    || self.cluster.has_recovered(group, partition)
            }
            _ => self.cluster.has_recovered(group, partition),
        }
    }

    /// Kafka keeps no trace of a group that never committed, so the absence of a declared service is no recovery.
    fn awaits_first_commit(&self, problem: &Problem, id: &str) -> bool {
        let Some((topic, index)) = &problem.partition else { return false };
        let policy = self.cluster.lag_policy();
        let is_service = policy.expectation(id).role == Some(Role::Service) && !policy.ignores(id);
        let exists = self.cluster.snapshot.topics.iter().any(|known| known.name == *topic);

        // A group with members and partitions has a verdict, which decides.
        let has_verdict = self.group(id).is_some_and(|group| group.members > 0 && !group.offsets.is_empty());
        let mut offsets = self.group(id).into_iter().flat_map(|group| &group.offsets);
        let has_committed = offsets.any(|o| (&o.topic, o.partition) == (topic, *index) && o.committed.is_some());

        is_service && exists && !has_verdict && !has_committed
    }

    /// Returns whether a connector's own Connect cluster has responded recently.
    fn has_connect_cluster_of(&self, id: &str) -> bool {
        let is_own = |name: Option<&str>| id.starts_with(&connector_id(name, ""));
        let mut clusters = self.cluster.connectors().into_iter().flat_map(|state| state.by_cluster());
        clusters.any(|(name, _)| is_own(name))
            && !self.cluster.connect_outages().iter().any(|outage| is_own(outage.connect_cluster.as_deref()))
    }

    fn clears_connector(&self, id: &str) -> bool {
        // A restart alone is not a recovery.
        let is_restarting = self.cluster.all_connectors().filter(|connector| connector.id() == id).any(|connector| {
            connector.state == ConnectorState::Restarting
                || connector.tasks_in(ConnectorState::Restarting).next().is_some()
        });
        self.has_connect_cluster_of(id) && !is_restarting
    }

    /// A diagnosis covers all subjects at once, so a complete check has no finding about this one.
    fn clears_diagnosis(&self, kind: Kind) -> bool {
        let check = kind.check().and_then(|id| self.check(id));
        check.is_some_and(|check| check.completeness == Completeness::Complete) && self.checks_reached_every_node()
    }

    fn clears_check(&self, kind: Kind, severity: Severity) -> bool {
        let Some(id) = kind.check() else { return false };
        match self.check(id) {
            Some(check) => check.level != Level::Unknown && check.level > severity.level(),
            // Some checks appear only while they have something to report.
            None => self.checks_reached_every_node(),
        }
    }

    fn check(&self, id: CheckId) -> Option<&Check> {
        self.checks.iter().find(|check| check.id == id)
    }

    fn was_measured(&self, id: CheckId) -> bool {
        self.check(id).is_some_and(|check| check.value.is_some())
    }

    fn checks_reached_every_node(&self) -> bool {
        self.check(CheckId::UnreachableBrokers).is_some_and(|check| check.level == Level::Ok)
    }

    /// Returns whether ACLs are known to hide nothing. The poll of the groups finds that out.
    fn sees_everything(&self) -> bool {
        self.has(Part::Groups) && !self.cluster.is_partial_view()
    }

    fn group(&self, id: &str) -> Option<&'a GroupSample> {
        let groups = &self.cluster.snapshot.groups;
        groups.binary_search_by(|group| group.id.as_str().cmp(id)).ok().map(|at| &groups[at])
    }

    fn has_unavailable_partitions(&self) -> bool {
        self.impacts.iter().any(|(_, impact)| impact.offline + impact.under_min_isr > 0)
    }

    fn unavailable(&self) -> Unavailable<'a> {
        let mut unavailable = Unavailable::default();
        for topic in &self.cluster.snapshot.topics {
            for partition in &topic.partitions {
                let needed = self.cluster.needed_in_sync(topic, partition);
                if self.trust.state(partition, needed) >= State::UnderMinIsr {
                    unavailable.partitions.insert((topic.name.as_str(), partition.index));
                }
            }
            if topic.name == OFFSETS_TOPIC {
                unavailable.offsets_partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
            }
        }
        unavailable
    }
}

/// The partitions that are offline or under min ISR. Each of them is already counted in a finding.
#[derive(Default)]
struct Unavailable<'a> {
    partitions: BTreeSet<(&'a str, i32)>,
    /// The partition count of the offsets topic.
    offsets_partitions: i32,
}

impl Unavailable<'_> {
    /// Returns whether a group consumes one of the partitions, or commits to one.
    fn blocks(&self, group: &GroupSample) -> bool {
        let commits = (OFFSETS_TOPIC, partition_for_coordinator(&group.id, self.offsets_partitions));
        let consumed = group.offsets.iter().map(|offset| (offset.topic.as_str(), offset.partition));
        consumed.chain([commits]).any(|partition| self.partitions.contains(&partition))
    }
}

#[cfg(test)]
mod tests {
    use logbus_client::shortfall::{self, Shortfall};
    use logbus_connect::{Connector, Task};
    use logbus_watch::parts::{Brokers, Groups, Node, PartData, Poll};
    use logbus_watch::samples::{PartitionSample, TopicSample};

    use super::*;

    fn apply(cluster: &mut ClusterSnapshot, part: Part, answer: Result<PartData, String>) {
        cluster.apply(Poll::new(part, cluster.now + 1, cluster.now + 2, answer));
    }

    fn poll_brokers(cluster: &mut ClusterSnapshot, second: BrokerStatus) {
        let nodes = vec![Node { id: 1, ..Node::default() }, Node { id: 2, standing: second, ..Node::default() }];
        apply(cluster, Part::Brokers, Ok(PartData::Brokers(Brokers { nodes, ..Brokers::default() })));
    }

    /// Returns a cluster with the topics and groups `a` on broker 1 and `b` on broker 2.
    fn healthy() -> ClusterSnapshot {
        let mut cluster = ClusterSnapshot::default();
        poll_brokers(&mut cluster, BrokerStatus::Serves);
        let topic = |(name, id): (&str, i32)| {
            let only = PartitionSample { leader: Some(id), replicas: vec![id], isr: vec![id], ..Default::default() };
            TopicSample { name: name.into(), partitions: vec![only], ..TopicSample::default() }
        };
        apply(&mut cluster, Part::Partitions, Ok(PartData::Partitions([("a", 1), ("b", 2)].map(topic).into())));
        let group = |name: &str| {
            let committed = Some(9);
            let start = Some(0);
            let end = Some(9);
            let lag = Some(0);
            let offset = GroupOffset { topic: name.into(), committed, start, end, lag, ..GroupOffset::default() };
            GroupSample { id: name.into(), members: 1, offsets: vec![offset], ..GroupSample::default() }
        };
        let groups = Groups { groups: ["a", "b"].map(group).into(), ..Groups::default() };
        apply(&mut cluster, Part::Groups, Ok(PartData::Groups(groups)));
        cluster.take_connectors(None, Ok(Vec::new()), cluster.now);
        cluster
    }

    fn stalled(group: &str) -> Finding {
        Finding::new(Kind::GroupStalled, Subject::Group(group.into()), Severity::Fail, String::new(), "")
    }

    fn evidence(cluster: &ClusterSnapshot, more: Vec<Finding>) -> Evidence<'_> {
        Evidence::new(cluster, [logbus_watch::findings::of_cluster(cluster), more].concat(), &[])
    }

    fn current(cluster: &ClusterSnapshot, more: Vec<Finding>) -> Vec<String> {
        evidence(cluster, more).current.iter().map(|finding| finding.id.to_string()).collect()
    }

    fn is_absent(cluster: &ClusterSnapshot, kind: Kind, subject: Subject) -> bool {
        evidence(cluster, Vec::new()).proves_absent(&problem(kind, subject, Severity::Fail))
    }

    fn problem(kind: Kind, subject: Subject, severity: Severity) -> Problem {
        Problem::of(&Finding::new(kind, subject, severity, String::new(), ""))
    }

    #[test]
    fn each_connect_cluster_has_its_own_outage() {
        let mut cluster = healthy();
        for (name, result) in
            [("dev", Err("refused".to_owned())), ("etl", Ok(vec![])), ("pay", Err("refused".to_owned()))]
        {
            cluster.take_connectors(Some(name), result, cluster.now);
        }
        assert_eq!(current(&cluster, Vec::new()), ["connect-unreachable:dev", "connect-unreachable:pay"]);
        let is_back = |name: &str| is_absent(&cluster, Kind::ConnectUnreachable, Subject::ConnectCluster(name.into()));
        assert_eq!(["dev", "etl"].map(is_back), [false, true]);
    }

    #[test]
    fn nothing_is_absent_at_the_start_or_while_polls_fail_or_hang() {
        let mut failing = healthy();
        let mut hung = healthy();
        apply(&mut failing, Part::Brokers, Err("refused".into()));
        hung.now += 60_000;
        let subjects =
            [Subject::Cluster, Subject::Broker(2), Subject::Group("a".into()), Subject::Connector("c".into())];
        for cluster in [ClusterSnapshot::default(), failing, hung] {
            for (kind, subject) in Kind::ALL.iter().flat_map(|kind| subjects.iter().map(move |s| (*kind, s.clone()))) {
                assert!(!is_absent(&cluster, kind, subject), "{kind:?}");
            }
        }
        let kinds = [Kind::NoController, Kind::BrokerDown, Kind::GroupStalled, Kind::ConnectorFailed];
        assert!(kinds.into_iter().zip(subjects).all(|(kind, subject)| is_absent(&healthy(), kind, subject)));
    }

    #[test]
    fn what_only_the_checks_measure_is_unknown_without_them() {
        for kind in [Kind::QuorumDegraded, Kind::PlanStopped, Kind::SlowRequests, Kind::CertificateExpiring] {
            assert!(!is_absent(&healthy(), kind, Subject::Cluster), "{kind:?}");
        }
        let degraded = |severity| problem(Kind::QuorumDegraded, Subject::Cluster, severity);
        let clears = |level| {
            let checks = [Check { level, ..Check::unknown(CheckId::Quorum, "") }];
            [Severity::Fail, Severity::Warn]
                .map(|severity| Evidence::new(&healthy(), Vec::new(), &checks).proves_absent(&degraded(severity)))
        };
        let levels = [Level::Ok, Level::Warn, Level::Fail, Level::Unknown];
        assert_eq!(levels.map(clears), [[true, true], [true, false], [false, false], [false, false]]);
    }

    #[test]
    fn a_dead_broker_explains_only_the_groups_that_need_its_partitions() {
        let mut cluster = healthy();
        poll_brokers(&mut cluster, BrokerStatus::Silent);
        assert_eq!(current(&cluster, vec![stalled("a"), stalled("b")]), ["broker-down:2", "group-stalled:a"]);
        assert!(!evidence(&cluster, vec![stalled("b")]).proves_absent(&Problem::of(&stalled("b"))));
    }

    #[test]
    fn an_unreachable_cluster_has_no_other_current_finding() {
        let mut cluster = healthy();
        poll_brokers(&mut cluster, BrokerStatus::Silent);
        apply(&mut cluster, Part::Brokers, Err("refused".into()));
        assert_eq!(current(&cluster, vec![stalled("a")]), ["cluster-unreachable"]);
    }

    #[test]
    fn a_group_counts_as_deleted_only_if_the_listing_is_complete() {
        let mut cluster = healthy();
        assert!(is_absent(&cluster, Kind::GroupStalled, Subject::Group("gone".into())));
        let unlisted = Shortfall::new(shortfall::Part::Groups, "the groups of broker 2", "").of_broker(2);
        let poll = Poll::new(Part::Groups, cluster.now + 1, cluster.now + 2, Ok(PartData::Groups(Groups::default())));
        cluster.apply(Poll { shortfalls: vec![unlisted], ..poll });
        assert!(!is_absent(&cluster, Kind::GroupStalled, Subject::Group("gone".into())));
    }

    #[test]
    fn a_connector_has_not_recovered_while_it_restarts_or_connect_is_down() {
        let after = |result: Result<ConnectorState, &str>| {
            let mut cluster = healthy();
            let connectors = result.map_err(str::to_owned).map(|state| {
                let tasks = vec![Task { state, ..Task::default() }];
                vec![Connector { name: "c".into(), state: ConnectorState::Running, tasks, ..Connector::default() }]
            });
            cluster.take_connectors(None, connectors, cluster.now);
            is_absent(&cluster, Kind::ConnectorFailed, Subject::Connector("c".into()))
        };
        assert_eq!(
            [Ok(ConnectorState::Running), Ok(ConnectorState::Restarting), Err("refused")].map(after),
            [true, false, false]
        );
    }

    #[test]
    fn only_its_own_connect_cluster_shows_that_a_connector_has_recovered() {
        let mut cluster = healthy();
        let restarting = Connector { name: "c".into(), state: ConnectorState::Restarting, ..Connector::default() };
        for (name, result) in [("a", Ok(vec![])), ("b", Ok(vec![restarting])), ("ab", Err("refused".to_owned()))] {
            cluster.take_connectors(Some(name), result, cluster.now);
        }
        let has_recovered = |id: &str| is_absent(&cluster, Kind::ConnectorFailed, Subject::Connector(id.into()));
        assert_eq!(["a/c", "b/c", "ab/c", "unknown/c"].map(has_recovered), [true, false, false, false]);
    }
}
