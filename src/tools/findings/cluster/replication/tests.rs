use super::*;
use logbus_ops::health::replication::Link;
use logbus_ops::load::{Demotion, DemotionCause};

/// A partition with this leader, number of in-sync replicas, and out-of-sync replicas.
fn partition(leader: i32, in_sync: usize, out: &[i32]) -> UnhealthyPartition {
    UnhealthyPartition { leader: Some(leader), in_sync, out: out.to_vec(), ..UnhealthyPartition::default() }
}

/// Gives every link of the partitions the same progress and throttle.
fn measured(partitions: &[UnhealthyPartition], is_advancing: bool, rate: Option<u64>) -> Investigation {
    let mut investigation = Investigation::default();
    for partition in partitions {
        let leader = partition.leader.unwrap();
        let throttle = rate.map(|rate| Throttle { rate, broker: leader, topic: "t".to_owned() });
        let link = |&follower| Link { leader, follower, is_advancing: Some(is_advancing), throttle: throttle.clone() };
        investigation.replication.links.extend(partition.out.iter().map(link));
    }
    investigation
}

fn ids(partitions: &[UnhealthyPartition], investigation: &Investigation) -> Vec<String> {
    evaluate(partitions, investigation).iter().map(|found| found.id.to_string()).collect()
}

fn stalled_ids(partitions: &[UnhealthyPartition]) -> Vec<String> {
    ids(partitions, &measured(partitions, false, None))
}

#[test]
fn a_leader_from_which_no_follower_fetches_is_one_finding_with_its_listener() {
    let partitions = [UnhealthyPartition { is_under_min_isr: true, ..partition(1, 1, &[2, 3]) }];
    let mut investigation = measured(&partitions, false, None);
    let endpoint = "INTERNAL://a:9093".to_owned();
    investigation.replication.listeners.push(Listener { broker: 1, endpoint, expired_certificate: None });

    let [found] = &evaluate(&partitions, &investigation)[..] else { panic!() };
    assert_eq!(found.id.to_string(), "replication-blocked:1");
    assert_eq!(found.cause, "brokers 2, 3 cannot fetch from broker 1 at INTERNAL://a:9093");
    assert_eq!(found.effects[..2], ["2 replicas out of sync", "1 partition under min ISR"]);
    assert!(found.next.to_string().contains("stop broker 1"), "{}", found.next);

    let [unmeasured] = &evaluate(&partitions, &Investigation::default())[..] else { panic!() };
    assert_eq!(unmeasured.id, found.id);
    assert!(!unmeasured.next.to_string().contains("stop"), "{}", unmeasured.next);
}

#[test]
fn with_two_replicas_a_leader_is_blocked_only_if_it_has_lost_several_followers() {
    assert_eq!(stalled_ids(&[partition(1, 1, &[2]), partition(1, 1, &[3])]), ["replication-blocked:1"]);
    assert_eq!(stalled_ids(&[partition(1, 1, &[2]), partition(1, 1, &[2])]), ["replicas-lagging:2"]);
    assert_eq!(stalled_ids(&[partition(1, 1, &[3]), partition(2, 1, &[3])]), ["replicas-lagging:3"]);
}

#[test]
fn one_broken_link_names_both_brokers() {
    let partitions = [partition(1, 2, &[3])];
    let found = evaluate(&partitions, &measured(&partitions, false, None)).remove(0);

    assert_eq!(found.cause, "broker 3 is not fetching from broker 1");
    assert!(found.next.to_string().contains("doctor --node"), "{}", found.next);
}

#[test]
fn followers_that_catch_up_after_a_restart_do_not_blame_their_only_leader() {
    let partitions = [partition(1, 1, &[2, 3])];
    let investigation = measured(&partitions, true, None);

    assert_eq!(ids(&partitions, &investigation), ["replicas-lagging:2", "replicas-lagging:3"]);
    assert_eq!(evaluate(&partitions, &investigation)[0].cause, "broker 2 is fetching but lagging behind broker 1");
}

#[test]
fn a_leader_whose_other_followers_keep_up_is_not_blocked() {
    let partitions = [partition(1, 2, &[2]), partition(1, 2, &[3]), partition(1, 1, &[2, 3])];
    assert_eq!(stalled_ids(&partitions), ["replicas-lagging:2", "replicas-lagging:3"]);
}

#[test]
fn two_followers_that_have_lost_all_leaders_do_not_blame_them() {
    let partitions = [1, 4, 5].map(|leader| partition(leader, 1, &[2, 3]));
    assert_eq!(stalled_ids(&partitions), ["replicas-lagging:2", "replicas-lagging:3"]);
}

#[test]
fn an_isolated_broker_is_blamed_in_both_roles() {
    let partitions = [partition(1, 1, &[2, 3]), partition(2, 2, &[1]), partition(3, 2, &[1])];
    assert_eq!(stalled_ids(&partitions), ["replication-blocked:1", "replicas-lagging:1"]);
}

#[test]
fn a_low_throttle_explains_a_stall_and_a_high_one_does_not() {
    let partitions = [partition(1, 1, &[2, 3])];
    let mut low = measured(&partitions, false, Some(1_000));
    let found = evaluate(&partitions, &low).remove(0);
    assert!(found.cause.contains("the replication of t is throttled"), "{}", found.cause);
    assert_eq!(found.next.to_string(), "logbus brokers throttle --clear --dry-run");

    low.replication.is_reassigning = true;
    assert_eq!(
        evaluate(&partitions, &low)[0].next.to_string(),
        "logbus partitions reassign throttle --rate 10485760 --dry-run"
    );

    assert_eq!(ids(&partitions, &measured(&partitions, false, Some(50_000_000))), ["replication-blocked:1"]);
}

#[test]
fn an_expired_certificate_is_named_although_every_link_is_broken() {
    let partitions = [partition(1, 1, &[2, 3]), partition(2, 1, &[1, 3]), partition(3, 1, &[1, 2])];
    let mut investigation = measured(&partitions, false, None);
    let expired_certificate = Some("the certificate of CN=b expired at noon".to_owned());
    let listener = Listener { broker: 2, endpoint: "SSL://b:9093".to_owned(), expired_certificate };
    investigation.replication.listeners.push(listener);

    let found = evaluate(&partitions, &investigation).remove(0);
    assert!(found.cause.ends_with("; at SSL://b:9093, the certificate of CN=b expired at noon"), "{}", found.cause);
    assert_eq!(found.next.to_string(), "renew the certificate of the replication listener on broker 2");
}

#[test]
fn a_demotion_explains_its_replicas_and_blames_no_leader() {
    let partitions = [partition(1, 1, &[2]), partition(1, 1, &[3])];
    let mut investigation = measured(&partitions, false, None);
    investigation.replication.demotions.push(Demotion {
        broker: 2,
        cause: DemotionCause::HungDisk,
        log_dir: Some("/data".to_owned()),
        delay_ms: 5_000,
        peer_delay_ms: 3,
    });

    assert_eq!(ids(&partitions, &investigation), ["replicas-lagging:2", "replicas-lagging:3"]);
    let found = evaluate(&partitions, &investigation).remove(0);
    assert!(found.is_demotion());
    assert_eq!(found.cause, "broker 2 is demoted, because writes to /data stopped completing");
    assert!(found.next.to_string().starts_with("check the disk of broker 2"), "{}", found.next);
}
