//! Events from scripted polls.

use super::*;
use crate::parts::{Brokers, Groups, Node, PartData, Poll};
use crate::samples::{BrokerSample, BrokerStatus, GroupOffset, GroupSample, PartitionSample, Since, Snapshot, Waiting};
use logbus_findings::{Condition, GroupVerdict};
use logbus_model::Uuid;

fn broker(id: i32, standing: BrokerStatus) -> BrokerSample {
    BrokerSample { id, standing, ..Default::default() }
}

fn cluster(leader: Option<i32>, isr: &[i32], members: usize) -> Snapshot {
    Snapshot {
        topics: vec![TopicSample {
            name: "clicks".into(),
            partitions: vec![PartitionSample {
                leader,
                replicas: vec![1, 2, 3],
                isr: isr.to_vec(),
                ..Default::default()
            }],
            ..Default::default()
        }],
        groups: vec![GroupSample { id: "g".into(), members, ..Default::default() }],
        ..Default::default()
    }
}

/// Returns the events of polling one state per second. `None` is a failed poll.
fn events(states: impl IntoIterator<Item = Option<Snapshot>>) -> Vec<String> {
    let mut cluster = ClusterSnapshot::default();
    for (state, at) in states.into_iter().zip((0..).step_by(1_000)) {
        let node = |b: &BrokerSample| Node { id: b.id, standing: b.standing, ..Node::default() };
        let waiting = |g: &GroupSample| {
            let partitions = g.offsets.iter().filter_map(|o| Some((o.partition, o.waiting.clone()?))).collect();
            (g.id.clone(), [("clicks".to_owned(), partitions)].into())
        };
        for part in [Part::Brokers, Part::Partitions, Part::Groups, Part::Waiting] {
            let answer = state.clone().ok_or("refused".to_owned()).map(|state| match part {
                Part::Brokers => PartData::Brokers(Brokers {
                    nodes: state.brokers.iter().map(node).collect(),
                    controller: state.controller,
                    leaderless: state.leaderless.map(|since| since.why),
                    ..Brokers::default()
                }),
                Part::Partitions => PartData::Partitions(state.topics),
                Part::Groups => PartData::Groups(Groups { groups: state.groups, ..Groups::default() }),
                _ => PartData::Waiting(state.groups.iter().map(waiting).collect()),
            });
            cluster.apply(Poll::new(part, at, at, answer));
        }
    }
    cluster.incidents.into_iter().map(|event| event.text).collect()
}

fn changes(old: &Snapshot, new: &Snapshot) -> Vec<String> {
    events([old, new].map(|state| Some(state.clone())))
}

/// Returns the events of a broker that is up (`+`), unreachable (`-`), fenced (`f`) or not polled (`?`) in each second.
fn broker_events(seconds: &str) -> Vec<String> {
    let statuses = [BrokerStatus::Serves, BrokerStatus::Silent, BrokerStatus::Fenced];
    let state = |sign| Some(Snapshot { brokers: vec![broker(1, statuses["+-f".find(sign)?])], ..Snapshot::default() });
    events(seconds.chars().map(state))
}

/// Returns the events of a group that has each condition for some seconds.
fn group_events(conditions: &[(Condition, usize)]) -> Vec<String> {
    let mut groups = groups::Groups::default();
    let mut batch = Batch { at: 0, events: Vec::new() };
    groups.update_members(&cluster(None, &[], 1).groups, &mut batch);
    for condition in conditions.iter().flat_map(|(condition, seconds)| vec![*condition; *seconds]) {
        let verdict = GroupVerdict {
            condition,
            status: condition.status(),
            ..GroupVerdict::unknown("g", condition.label().to_owned())
        };
        groups.update_problems([&verdict].into_iter(), &mut batch);
        batch.at += 1_000;
    }
    batch.events.into_iter().map(|(_, text)| text).collect()
}

#[test]
fn one_good_poll_is_not_a_recovery() {
    assert_eq!(broker_events("+-+fff-fff"), ["broker 1 is unreachable", "broker 1 is fenced"]);
    assert_eq!(broker_events("+-++++++"), ["broker 1 is unreachable", "broker 1 is reachable again"]);
    assert_eq!(
        broker_events("+-+??????+"),
        ["broker 1 is unreachable", "cluster unreachable: refused", "cluster is reachable again"]
    );
}

#[test]
fn a_flapping_subject_is_reported_twice_and_then_when_it_is_stable() {
    assert_eq!(
        broker_events(&("+++++++++f".repeat(90) + &"+".repeat(61))),
        ["broker 1 is fenced", "broker 1 joined", "broker 1 is fenced", "broker 1 joined (since 00:15:00Z)"]
    );
    assert_eq!(broker_events(&"++?".repeat(300)).len(), 3);
    assert_eq!(events((0..900).map(|second| Some(cluster(Some(1), &[1], 2 - second / 5 % 2)))).len(), 3);
}

#[test]
fn a_change_from_one_problem_to_another_is_an_event() {
    assert_eq!(
        group_events(&[(Condition::FallingBehind, 20), (Condition::HeldBack, 300), (Condition::CatchingUp, 40)]),
        ["group g is falling behind", "group g is held back", "group g is no longer held back (since 00:05:20Z)"]
    );
}

#[test]
fn brief_and_unknown_verdicts_are_no_events() {
    use Condition::{FallingBehind, Ok, Stalled, Unknown};
    assert!(group_events(&[(Ok, 9), (Stalled, 2)].repeat(20)).is_empty());
    let unsteady = [(FallingBehind, 9), (Stalled, 5), (Ok, 20), (Unknown, 90), (Ok, 20)];
    assert_eq!(group_events(&unsteady.repeat(20)), ["group g is falling behind"]);
}

#[test]
fn a_group_that_always_reads_too_slowly_is_one_event() {
    for commit_interval in [1, 5, 7, 12] {
        let state = |second: i64| {
            let committed = (second - second % commit_interval) * 40 + 60;
            let end = second * 60 + 60;
            let written = Some(committed * 1_000 / 60 - 1_000);
            let mut state = cluster(Some(1), &[1, 2, 3], 1);
            state.brokers = [1, 2, 3].map(|id| broker(id, BrokerStatus::Serves)).into();
            state.groups[0].offsets = vec![GroupOffset {
                topic: "clicks".into(),
                committed: Some(committed),
                start: Some(0),
                end: Some(end),
                lag: Some(end.abs_diff(committed)),
                waiting: Some(Waiting { committed, written, looked: second * 1_000, ..Waiting::default() }),
                ..GroupOffset::default()
            }];
            Some(state)
        };
        let events = events((0..900).map(state));
        assert!(
            events.len() == 1 && events[0].starts_with("group g is falling behind"),
            "{commit_interval}: {events:?}"
        );
    }
}

#[test]
fn reports_the_first_topic_its_growth_and_its_recreation() {
    let state = |id, partitions, leader| {
        let mut state = cluster(Some(leader), &[1], 0);
        let topic = &mut state.topics[0];
        (topic.id, topic.partitions) = (Uuid(id), vec![topic.partitions[0].clone(); partitions]);
        Some(state)
    };
    assert_eq!(
        events([Some(Snapshot::default()), state(1, 1, 1), state(1, 3, 1), state(2, 2, 2)]),
        [
            "topic clicks created",
            "topic clicks grew from 1 to 3 partitions",
            "topic clicks deleted and created again (3 → 2 partitions)"
        ]
    );
}

#[test]
fn event_times_never_go_back() {
    let mut cluster = ClusterSnapshot::default();
    [7, 6, 9].into_iter().for_each(|at| cluster.report_note("note".to_owned(), at));
    assert_eq!(Vec::from_iter(cluster.incidents.iter().map(|event| event.at)), [7, 7, 9]);
}

#[test]
fn reports_each_step_of_losing_a_broker() {
    let before = Snapshot { brokers: vec![broker(3, BrokerStatus::Serves)], ..cluster(Some(3), &[1, 2, 3], 2) };
    let silent = Snapshot { brokers: vec![broker(3, BrokerStatus::Silent)], ..before.clone() };
    let after = Snapshot { brokers: vec![broker(3, BrokerStatus::Fenced)], ..cluster(Some(1), &[1, 2], 1) };
    assert_eq!(changes(&before, &silent), ["broker 3 is unreachable"]);
    assert_eq!(
        changes(&silent, &after),
        [
            "broker 3 is fenced",
            "leader moved 3 → 1: clicks-0",
            "broker 3 fell out of the ISR: clicks-0",
            "group g: 2 → 1 members"
        ]
    );
}

#[test]
fn reports_controller_loss_and_recovery() {
    let led = Snapshot { brokers: vec![broker(1, BrokerStatus::Serves)], controller: Some(2), ..Snapshot::default() };
    let lost = Snapshot { controller: None, leaderless: Some(Since::default()), ..led.clone() };
    assert_eq!(changes(&led, &lost), ["no active controller"]);
    assert_eq!(changes(&lost, &led), ["controller 2 is active"]);
}

#[test]
fn ignores_a_reordered_isr() {
    assert!(changes(&cluster(Some(1), &[1, 2, 3], 0), &cluster(Some(1), &[3, 1, 2], 0)).is_empty());
}

#[test]
fn reassigned_replica_is_not_reported_as_out_of_sync() {
    let with = |replicas: &[i32], isr: &[i32], made: &[i32]| {
        let mut s = cluster(Some(1), isr, 0);
        let p = &mut s.topics[0].partitions[0];
        (p.replicas, p.made) = (replicas.to_vec(), made.to_vec());
        s
    };
    let before = with(&[1, 2, 3], &[1, 2, 3], &[]);
    let copying = with(&[1, 2, 3, 4], &[1, 2, 3], &[4]);
    let after = with(&[1, 2, 4], &[1, 2, 4], &[]);
    assert!(changes(&before, &copying).is_empty());
    let moved = ["replica added on broker 4: clicks-0", "replica removed from broker 3: clicks-0"];
    assert_eq!(changes(&copying, &after), moved);
    assert_eq!(changes(&before, &after), moved, "no poll ran during the copy");
}

#[test]
fn reports_one_event_per_cause() {
    let with = |isr: &[i32]| {
        let mut s = cluster(Some(1), isr, 0);
        let p = s.topics[0].partitions[0].clone();
        s.topics[0].partitions = (0..40).map(|index| PartitionSample { index, ..p.clone() }).collect();
        s
    };
    assert_eq!(changes(&with(&[1, 2]), &with(&[1])), ["broker 2 fell out of the ISR: 40 partitions"]);
}

#[test]
fn reports_leader_loss_and_topic_deletion() {
    let before = cluster(Some(1), &[1], 0);
    assert_eq!(changes(&before, &cluster(None, &[1], 0)), ["no leader: clicks-0"]);
    assert_eq!(changes(&before, &Snapshot { topics: vec![], ..before.clone() }), ["topic clicks deleted"]);
}
