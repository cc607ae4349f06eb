use logbus_client::shortfall::{self, Shortfall};
use logbus_connect::{Connector, State as ConnectorState, Task};
use logbus_findings::Severity;
use logbus_watch::parts::{Brokers, Groups, Node, PartData, Poll};
use logbus_watch::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, TopicSample};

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

fn current(cluster: &ClusterSnapshot) -> Vec<String> {
    Sorted::new(cluster, &cluster.evaluate()).current.iter().map(|finding| finding.id.to_string()).collect()
}

fn is_absent(cluster: &ClusterSnapshot, kind: Kind, subject: Subject) -> bool {
    let problem = Problem::of(&Finding::new(kind, subject, Severity::Fail, String::new(), ""));
    Sorted::new(cluster, &cluster.evaluate_following(vec![problem.finding(0)])).proves_absent(&problem)
}

#[test]
fn each_connect_cluster_has_its_own_outage() {
    let mut cluster = healthy();
    for (name, result) in [("dev", Err("refused".to_owned())), ("etl", Ok(vec![])), ("pay", Err("refused".to_owned()))]
    {
        cluster.take_connectors(Some(name), result, cluster.now);
    }
    assert_eq!(current(&cluster), ["connect-unreachable:dev", "connect-unreachable:pay"]);
    let is_back = |name: &str| is_absent(&cluster, Kind::ConnectUnreachable, Subject::ConnectCluster(name.into()));
    assert_eq!(["dev", "etl"].map(is_back), [false, true]);
}

#[test]
fn nothing_is_absent_at_the_start_or_while_polls_fail_or_hang() {
    let mut failing = healthy();
    let mut hung = healthy();
    apply(&mut failing, Part::Brokers, Err("refused".into()));
    hung.now += 60_000;
    let subjects = [Subject::Cluster, Subject::Broker(2), Subject::Group("a".into()), Subject::Connector("c".into())];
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
}

#[test]
fn a_dead_broker_is_one_alert_and_ends_none_of_its_groups() {
    let mut cluster = healthy();
    poll_brokers(&mut cluster, BrokerStatus::Silent);
    let offset = GroupOffset { topic: "b".into(), untold: Some("no leader".into()), ..GroupOffset::default() };
    cluster.snapshot.groups[1].offsets = vec![offset];

    assert_eq!(current(&cluster), ["broker-down:2"]);
    let has_recovered = |id: &str| is_absent(&cluster, Kind::GroupStalled, Subject::Group(id.into()));
    assert_eq!(["a", "b"].map(has_recovered), [true, false]);
}

#[test]
fn an_unreachable_cluster_has_no_other_current_finding() {
    let mut cluster = healthy();
    poll_brokers(&mut cluster, BrokerStatus::Silent);
    apply(&mut cluster, Part::Brokers, Err("refused".into()));
    assert_eq!(current(&cluster), ["cluster-unreachable"]);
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
    assert_eq!(["a/c", "b/c", "ab/c"].map(has_recovered), [true, false, false]);
}
