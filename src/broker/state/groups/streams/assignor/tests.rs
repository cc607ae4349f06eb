//! Tests of the sticky task assignor.

use proptest::prelude::*;

use super::super::layout::TaskRange;
use super::*;

/// Returns subtopologies with these task counts. Those with an odd index are stateful.
fn ranges(counts: &[i32]) -> TaskRanges {
    let range =
        |(at, count): (usize, &i32)| (at.to_string().into(), TaskRange { count: *count, is_stateful: at % 2 == 1 });
    counts.iter().enumerate().map(range).collect()
}

/// Returns members in these processes. The first ones have the `previous` assignments.
fn members(processes: &[u8], previous: &[Tasks]) -> Vec<Candidate> {
    let member = |(at, process): (usize, &u8)| Candidate {
        process_id: process.to_string(),
        previous: previous.get(at).cloned().unwrap_or_default(),
        task_offsets: TaskOffsets::new(),
    };
    processes.iter().enumerate().map(member).collect()
}

fn with_role(tasks: &Tasks, role: Role) -> BTreeSet<&TaskId> {
    tasks.iter().filter(|(_, other)| **other == role).map(|(task, _)| task).collect()
}

#[test]
fn few_tasks_are_spread_over_the_processes() {
    let assignment = assign(&ranges(&[4]), &members(&[0, 0, 0, 0, 1, 1, 1, 1], &[]), 0);
    assert_eq!(assignment.iter().map(Tasks::len).collect::<Vec<_>>(), [1, 1, 0, 0, 1, 1, 0, 0]);
}

#[test]
fn a_new_member_takes_only_its_share_and_from_every_subtopology() {
    let ranges = ranges(&[6, 6]);
    let before = assign(&ranges, &members(&[0, 1], &[]), 0);
    let after = assign(&ranges, &members(&[0, 1, 2], &before), 0);
    assert!(before.iter().zip(&after).all(|(old, new)| new.keys().all(|task| old.contains_key(task))));
    for tasks in after {
        assert_eq!(tasks.keys().map(|task| &*task.subtopology).collect::<Vec<_>>(), ["0", "0", "1", "1"]);
    }
}

#[test]
fn the_tasks_of_a_lost_member_go_to_their_standbys() {
    let ranges = ranges(&[0, 6]);
    let task = |partition| TaskId { subtopology: "1".into(), partition };
    let tasks = |[a, b, standby]: [i32; 3]| {
        Tasks::from([(task(a), Role::Active), (task(b), Role::Active), (task(standby), Role::Standby)])
    };
    let after = assign(&ranges, &members(&[0, 1], &[tasks([0, 1, 5]), tasks([2, 3, 4])]), 1);
    assert_eq!((after[0][&task(5)], after[1][&task(4)]), (Role::Active, Role::Active));
}

#[test]
fn after_a_restart_a_task_returns_to_the_process_with_the_most_recent_state() {
    let task = |partition| TaskId { subtopology: "1".into(), partition };
    let mut members = members(&[0, 1], &[]);
    members[0].task_offsets = TaskOffsets::from([(task(0), 10), (task(1), 90)]);
    members[1].task_offsets = TaskOffsets::from([(task(0), 80), (task(1), 20)]);
    let expected = [1, 0].map(|partition| Tasks::from([(task(partition), Role::Active)]));
    assert_eq!(assign(&ranges(&[0, 2]), &members, 0), expected);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn assignments_are_complete_balanced_and_stable(
        counts in prop::collection::vec(0..9, 1..4),
        old_processes in prop::collection::vec(0..4u8, 0..7),
        processes in prop::collection::vec(0..4u8, 1..7),
        standbys in 0..3usize,
    ) {
        let previous = assign(&ranges(&[5, 5]), &members(&old_processes, &[]), 1);
        let ranges = ranges(&counts);
        let assignment = assign(&ranges, &members(&processes, &previous), standbys);

        let standbys_per_task = standbys.min(BTreeSet::from_iter(&processes).len() - 1);
        let mut copies = 0;
        for (subtopology, range) in &ranges {
            for task in TaskId::all(subtopology, 0..range.count) {
                let holders: Vec<_> =
                    assignment.iter().zip(&processes).filter_map(|(t, p)| Some((*t.get(&task)?, p))).collect();
                prop_assert_eq!(holders.iter().filter(|(role, _)| *role == Role::Active).count(), 1);
                prop_assert_eq!(holders.len(), 1 + if range.is_stateful { standbys_per_task } else { 0 });
                let distinct: BTreeSet<_> = holders.iter().map(|(_, process)| process).collect();
                prop_assert_eq!(distinct.len(), holders.len());
                copies += holders.len();
            }
        }
        prop_assert_eq!(assignment.iter().map(Tasks::len).sum::<usize>(), copies);
        let active = assignment.iter().map(|tasks| with_role(tasks, Role::Active).len());
        prop_assert!(active.clone().max().unwrap() - active.min().unwrap() <= 1);
        prop_assert_eq!(&assign(&ranges, &members(&processes, &assignment), standbys), &assignment);
    }
}
