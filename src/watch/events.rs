//! Turns the differences between consecutive polls into event log entries.

use std::collections::{BTreeMap, HashMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::merge::{Replaced, find_group, find_topic};
use super::samples::{BrokerSample, BrokerStatus, GroupSample, PartitionSample, Snapshot, TopicSample};

/// Maximum number of events kept.
const MAX_EVENTS: usize = 200;

/// An event: a change that belongs in an incident timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// When the change was observed, in milliseconds since the epoch.
    pub at: i64,
    /// The description.
    pub text: String,
    /// Whether the change is for the worse.
    pub bad: bool,
}

/// Appends an event, dropping the oldest if the log is full.
pub(super) fn append(log: &mut VecDeque<Incident>, incident: Incident) {
    log.push_back(incident);
    if log.len() > MAX_EVENTS {
        log.pop_front();
    }
}

/// Appends an event for each change since `before`.
pub(super) fn record(log: &mut VecDeque<Incident>, before: &Replaced, now: &Snapshot, at: i64) {
    let mut emit = |bad: bool, text: String| append(log, Incident { at, text, bad });
    match before {
        // The first response is not a change.
        Replaced::Brokers { brokers: old, .. } if old.is_empty() => {}
        Replaced::Topics(old) if old.is_empty() => {}
        Replaced::Brokers { brokers: old, controller, was_led: had_controller } => {
            brokers(old, now, &mut emit);
            controllers(*controller, *had_controller, now, &mut emit);
        }
        Replaced::Topics(old) => partitions(old, now, &mut emit),
        Replaced::Groups(old) => groups(old, now, &mut emit),
        Replaced::Nothing => {}
    }
}

fn brokers(old: &[BrokerSample], new: &Snapshot, emit: &mut impl FnMut(bool, String)) {
    let before: HashMap<i32, BrokerStatus> = old.iter().map(|b| (b.id, b.standing)).collect();
    for b in &new.brokers {
        let text = match (before.get(&b.id).copied().unwrap_or(BrokerStatus::Fenced), b.standing) {
            (was, is) if was == is => continue,
            (_, BrokerStatus::Silent) => "is unreachable",
            (_, BrokerStatus::Fenced) => "is fenced",
            (BrokerStatus::Silent, BrokerStatus::Serves) => "is reachable again",
            (_, BrokerStatus::Serves) => "joined",
        };
        emit(b.standing != BrokerStatus::Serves, format!("broker {} {text}", b.id));
    }
    for b in old.iter().filter(|b| new.brokers.iter().all(|now| now.id != b.id)) {
        emit(true, format!("broker {} is no longer registered", b.id));
    }
}

fn controllers(before: Option<i32>, had_controller: bool, new: &Snapshot, emit: &mut impl FnMut(bool, String)) {
    match (had_controller, new.leaderless.is_none(), before, new.controller) {
        (true, false, ..) => emit(true, "no active controller".to_owned()),
        (false, true, _, Some(id)) => emit(false, format!("controller {id} is active")),
        (false, true, _, None) => emit(false, "a controller is active again".to_owned()),
        (_, _, Some(before), Some(after)) if before != after => {
            emit(false, format!("controller moved {before} → {after}"));
        }
        _ => {}
    }
}

fn partitions(old: &[TopicSample], new: &Snapshot, emit: &mut impl FnMut(bool, String)) {
    // Losing one broker changes thousands of partitions, so report once per cause instead of once per partition.
    let mut changes: BTreeMap<Change, Vec<String>> = BTreeMap::new();
    for topic in &new.topics {
        let Some(was) = find_topic(old, &topic.name) else {
            emit(false, format!("topic {} created", topic.name));
            continue;
        };
        for (p, q) in was.partitions.iter().zip(&topic.partitions).filter(|(p, q)| p.index == q.index) {
            for change in changes_of(p, q) {
                changes.entry(change).or_default().push(format!("{}-{}", topic.name, q.index));
            }
        }
        if topic.partitions.len() > was.partitions.len() {
            emit(false, format!("topic {} grew to {} partitions", topic.name, topic.partitions.len()));
        }
    }
    for (change, partitions) in &changes {
        emit(matches!(change, Change::LeaderLost | Change::IsrLeft(_)), change.text(partitions));
    }
    for gone in old.iter().filter(|was| find_topic(&new.topics, &was.name).is_none()) {
        emit(false, format!("topic {} deleted", gone.name));
    }
}

/// A change to a partition. Events are logged in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    LeaderLost,
    LeaderElected(i32),
    LeaderMoved(i32, i32),
    IsrLeft(i32),
    IsrJoined(i32),
    ReplicaAdded(i32),
    ReplicaRemoved(i32),
}

fn changes_of(p: &PartitionSample, q: &PartitionSample) -> Vec<Change> {
    let leader = match (p.leader, q.leader) {
        (Some(_), None) => Some(Change::LeaderLost),
        (None, Some(id)) => Some(Change::LeaderElected(id)),
        (Some(a), Some(b)) if a != b => Some(Change::LeaderMoved(a, b)),
        _ => None,
    };
    // Compare the ISR as a set, because its order does not matter. A replica that a reassignment removed has not fallen
    // out of sync, and a newly added replica has not rejoined.
    let left = p.isr.iter().filter(|id| !q.isr.contains(id));
    let left = left.map(|id| if q.replicas.contains(id) { Change::IsrLeft(*id) } else { Change::ReplicaRemoved(*id) });
    let joined = q.isr.iter().filter(|id| !p.isr.contains(id));
    let is_new = |id: &i32| p.made.contains(id) || !p.replicas.contains(id);
    let joined = joined.map(|id| if is_new(id) { Change::ReplicaAdded(*id) } else { Change::IsrJoined(*id) });
    leader.into_iter().chain(left).chain(joined).collect()
}

impl Change {
    fn text(self, partitions: &[String]) -> String {
        let affected = match partitions {
            [] => String::new(),
            [one] => one.clone(),
            [first, second] => format!("{first}, {second}"),
            _ => format!("{} partitions", partitions.len()),
        };
        match self {
            Change::LeaderLost => format!("no leader: {affected}"),
            Change::LeaderElected(id) => format!("broker {id} elected leader: {affected}"),
            Change::LeaderMoved(from, to) => format!("leader moved {from} → {to}: {affected}"),
            Change::IsrLeft(id) => format!("broker {id} fell out of the ISR: {affected}"),
            Change::IsrJoined(id) => format!("broker {id} rejoined the ISR: {affected}"),
            Change::ReplicaAdded(id) => format!("replica added on broker {id}: {affected}"),
            Change::ReplicaRemoved(id) => format!("replica removed from broker {id}: {affected}"),
        }
    }
}

fn groups(old: &[GroupSample], new: &Snapshot, emit: &mut impl FnMut(bool, String)) {
    for group in &new.groups {
        let Some(was) = find_group(old, &group.id) else { continue };
        if was.members != group.members {
            let text = format!("group {}: {} → {} members", group.id, was.members, group.members);
            emit(group.members < was.members, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::samples::Since;
    use super::*;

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

    fn changes(old: &Snapshot, new: &Snapshot) -> Vec<String> {
        let mut log = VecDeque::new();
        let brokers = Replaced::Brokers {
            brokers: old.brokers.clone(),
            controller: old.controller,
            was_led: old.leaderless.is_none(),
        };
        for before in [brokers, Replaced::Topics(old.topics.clone()), Replaced::Groups(old.groups.clone())] {
            record(&mut log, &before, new, 7);
        }
        log.into_iter().map(|i| i.text).collect()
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
        assert_eq!(changes(&silent, &before), ["broker 3 is reachable again"]);
    }

    #[test]
    fn reports_controller_loss_and_recovery() {
        let led =
            Snapshot { brokers: vec![broker(1, BrokerStatus::Serves)], controller: Some(2), ..Snapshot::default() };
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
        let (before, copying) = (with(&[1, 2, 3], &[1, 2, 3], &[]), with(&[1, 2, 3, 4], &[1, 2, 3], &[4]));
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
}
