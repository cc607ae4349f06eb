use super::*;
use crate::Outage;
use logbus_client::Liveness;
use logbus_ops::causes::Cause;
use logbus_ops::evidence::UNREACHABLE_CAUSES;
use logbus_ops::health::addresses::Obstacle;

fn partition(out: &[i32], is_offline: bool, is_under_min_isr: bool) -> UnhealthyPartition {
    let at = ("t".to_owned(), 0);
    let leader = (!is_offline).then_some(1);
    UnhealthyPartition { at, leader, in_sync: 1, out: out.to_vec(), is_offline, is_under_min_isr }
}

fn lines(nodes: &NodeFacts) -> Vec<String> {
    findings(nodes, &Investigation::default(), 85.0).iter().map(|found| format!("{} {found}", found.id)).collect()
}

fn with_silent_broker(liveness: Liveness) -> NodeFacts {
    let cause = Cause { broker: 3, what: "is unreachable".into(), liveness: Some(liveness), ..Cause::default() };
    let state = if liveness == Liveness::Running { Outage::UnreachableFromHere } else { Outage::Unreachable };
    NodeFacts { down: vec![DownBroker { cause, state, since: None, down_ms: None }], ..NodeFacts::default() }
}

fn address(obstacle: Obstacle) -> BrokenAddress {
    let address = "c:9092".to_owned();
    BrokenAddress { broker: 3, address, obstacle, has_reachable_peer: true, is_running: true, shared_limit: None }
}

fn findings_with(address: BrokenAddress) -> Vec<Finding> {
    let investigation = Investigation { addresses: vec![address], ..Investigation::default() };
    findings(&with_silent_broker(Liveness::Running), &investigation, 85.0)
}

#[test]
fn a_failed_log_directory_explains_its_partitions() {
    let storage = vec![Storage { broker: 2, offline_dirs: 1, used_percent: Some(85.0) }];
    let partitions = vec![partition(&[2], false, true), partition(&[1, 2], true, true)];
    assert_eq!(
        lines(&NodeFacts { storage, partitions, ..NodeFacts::default() }),
        ["log-dir-offline:2 broker 2 has 1 log directory offline: 2 replicas unavailable, 1 partition offline, 1 \
          partition under min ISR"]
    );
}

#[test]
fn a_dead_broker_names_the_topics_that_need_every_replica() {
    let effects = |out: &[i32]| {
        let cause = Cause { broker: 3, replicas: 1, ..Cause::default() };
        let down = vec![DownBroker { cause, state: Outage::Fenced, since: None, down_ms: None }];
        lines(&NodeFacts { down, partitions: vec![partition(out, false, true)], ..NodeFacts::default() }).remove(0)
    };
    assert!(effects(&[3]).ends_with("acks=all fails on t, where min.insync.replicas needs every replica"));
    assert!(effects(&[2, 3]).ends_with("1 partition under min ISR"));
}

#[test]
fn a_decommission_is_offered_unless_the_broker_has_just_stopped() {
    let is_offered = |state, down_ms| {
        let cause = Cause { broker: 3, replicas: 1, ..Cause::default() };
        let nodes = NodeFacts { down: vec![DownBroker { cause, state, since: None, down_ms }], ..NodeFacts::default() };
        findings(&nodes, &Investigation::default(), 85.0)[0].next.ends_with("`logbus brokers decommission 3`")
    };

    assert!(is_offered(Outage::Fenced, Some(600_000)) && is_offered(Outage::NotRegistered, None));
    assert!(!is_offered(Outage::Fenced, Some(60_000)) && !is_offered(Outage::Unreachable, Some(600_000)));
}

#[test]
fn a_disk_with_space_left_does_not_explain_a_lagging_replica() {
    let with_usage = |percent| {
        let storage = vec![Storage { broker: 2, offline_dirs: 0, used_percent: Some(percent) }];
        lines(&NodeFacts { storage, partitions: vec![partition(&[2], false, false)], ..NodeFacts::default() })
    };

    assert_eq!(with_usage(99.0), ["disk-full:2 the disk of broker 2 is 99% full: 1 replica out of sync"]);
    assert!(with_usage(86.0)[1].starts_with("replicas-lagging:2"));
}

#[test]
fn an_unreachable_live_broker_has_only_the_effects_that_the_metadata_shows() {
    let line = |text: &str| format!("broker-down:3 broker 3 is {text} {UNREACHABLE_CAUSES}");
    let mut running = with_silent_broker(Liveness::Running);
    assert_eq!(lines(&running), [line("in sync, but unreachable from this machine: either")]);

    running.partitions.push(partition(&[3], false, false));
    assert_eq!(lines(&running)[0], line("live, but unreachable from this machine: either"));
    assert!(lines(&running)[1].starts_with("replicas-lagging:3"));

    let listed = with_silent_broker(Liveness::Listed);
    assert_eq!(lines(&listed), [line("unreachable, but still listed as in sync: it has just stopped, or")]);
}

#[test]
fn a_port_that_accepts_connections_without_serving_them_names_the_limit() {
    let silent = findings_with(address(Obstacle::NoResponse)).remove(0);
    assert!(silent.cause.ends_with("accepts no new connections, as when it has reached max.connections"), "{silent}");
    assert!(silent.next.starts_with("restart the client"), "{}", silent.next);

    let shared_limit = Some(200);
    let closing = findings_with(BrokenAddress { shared_limit, ..address(Obstacle::Closed) }).remove(0);
    assert_eq!(closing.next, "logbus configs set --all-brokers max.connections.per.ip=400 --dry-run");
}

#[test]
fn a_wrong_address_replaces_the_unreachable_broker_but_a_missing_network_does_not() {
    assert_eq!(findings_with(address(Obstacle::Unresolved)), []);

    let found = findings_with(BrokenAddress { has_reachable_peer: false, ..address(Obstacle::Unresolved) }).remove(0);
    assert_eq!(found.effects, ["its advertised address c:9092 does not resolve"]);
    assert!(found.next.contains("--ssh"), "{}", found.next);
}

#[test]
fn a_dead_broker_does_not_hide_other_causes() {
    let cause = Cause { broker: 3, replicas: 1, ..Cause::default() };
    let nodes = NodeFacts {
        down: vec![DownBroker { cause, state: Outage::Fenced, since: None, down_ms: None }],
        partitions: vec![partition(&[2, 3], false, false), partition(&[1], true, true), partition(&[], false, true)],
        ..NodeFacts::default()
    };

    let causes = Vec::from_iter(findings(&nodes, &Investigation::default(), 85.0).into_iter().map(|found| found.cause));
    assert_eq!(
        causes,
        [
            "broker 3 is fenced",
            "1 partition offline although the brokers are up",
            "min.insync.replicas is above the replication factor of t (1 replica)",
            "broker 2 is reachable but lagging behind broker 1",
        ]
    );
}

#[test]
fn a_topic_with_too_few_replicas_gets_the_preview_that_lowers_its_minimum() {
    let nodes = NodeFacts { partitions: vec![partition(&[], false, true)], ..NodeFacts::default() };
    let found = findings(&nodes, &Investigation::default(), 85.0).remove(0);
    assert_eq!(found.next, "logbus configs set --topic t min.insync.replicas=1 --dry-run");
}

#[test]
fn an_unclean_election_is_suggested_only_with_its_loss() {
    let nodes = NodeFacts { partitions: vec![partition(&[1], true, false)], ..NodeFacts::default() };
    assert!(!findings(&nodes, &Investigation::default(), 85.0)[0].next.contains("--unclean"));

    let unclean_election = Some("logbus partitions elect t:0 --unclean --dry-run".to_owned());
    let found = findings(&nodes, &Investigation { unclean_election, ..Investigation::default() }, 85.0).remove(0);
    assert!(found.next.contains("--unclean") && found.to_string().contains("permanently loses"), "{found}");
}
