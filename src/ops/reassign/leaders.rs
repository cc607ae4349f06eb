//! Balances leaders by reordering replicas, without copying data.
//!
//! Brokers are nodes, and a partition is an arc from its preferred leader to each other replica. A path of such arcs
//! passes one leadership from a broker to another that has at least two fewer. Each round takes a shortest path between
//! the two brokers that differ most, until no such path remains.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::layout::Layout;
use super::plan::Plan;
use logbus_client::At;
use logbus_model::SortRows as _;

/// Returns `plan` with replicas reordered so that preferred leaders are balanced over the live brokers.
pub fn even_leaders(layout: &Layout, plan: &Plan) -> Plan {
    let mut now: BTreeMap<At, Vec<i32>> =
        layout.partitions.iter().map(|(at, placed)| (at.clone(), placed.replicas.clone())).collect();
    now.extend(plan.target());
    let mut leads: BTreeMap<i32, usize> = layout.brokers.keys().map(|id| (*id, 0)).collect();
    // A broker that is down keeps its preferred leaderships for when it returns.
    for first in now.values().filter_map(|replicas| replicas.first()) {
        if let Some(count) = leads.get_mut(first) {
            *count += 1;
        }
    }
    while let Some(path) = next_path(layout, &now, &leads) {
        for (at, to) in path {
            let Some(replicas) = now.get_mut(&at) else { continue };
            let Some(index) = replicas.iter().position(|id| *id == to) else { continue };
            if let Some(before) = replicas.first().and_then(|first| leads.get_mut(first)) {
                *before -= 1;
            }
            replicas.swap(0, index);
            *leads.entry(to).or_default() += 1;
        }
    }
    Plan::between(layout, &now)
}

/// Finds a path that passes one leadership from the most loaded broker that can give one up. Returns the partitions on
/// it, with their new leaders.
fn next_path(layout: &Layout, now: &BTreeMap<At, Vec<i32>>, leads: &BTreeMap<i32, usize>) -> Option<Vec<(At, i32)>> {
    let mut by_load: Vec<(usize, i32)> = leads.iter().map(|(id, count)| (*count, *id)).collect();
    by_load.sort_rows_by_key(|(count, id)| (std::cmp::Reverse(*count), *id));
    by_load.into_iter().find_map(|(count, from)| {
        let reached = reachable_brokers(layout, now, from);
        let to = |id: &i32| leads.get(id).copied().unwrap_or(0);
        let least = reached.keys().copied().filter(|id| to(id) + 2 <= count).min_by_key(|id| (to(id), *id))?;
        let (mut path, mut at) = (Vec::new(), least);
        while let Some((partition, before)) = reached.get(&at) {
            path.push((partition.clone(), at));
            at = *before;
        }
        Some(path)
    })
}

/// Returns the brokers that a leadership of `from` can reach, each with the last partition on the path and that
/// partition's leader.
fn reachable_brokers(layout: &Layout, now: &BTreeMap<At, Vec<i32>>, from: i32) -> BTreeMap<i32, (At, i32)> {
    let mut reached: BTreeMap<i32, (At, i32)> = BTreeMap::new();
    let (mut seen, mut queue) = (BTreeSet::from([from]), VecDeque::from([from]));
    while let Some(leader) = queue.pop_front() {
        for (at, replicas) in now.iter().filter(|(_, replicas)| replicas.first() == Some(&leader)) {
            for id in replicas[1..].iter().copied().filter(|id| can_lead(layout, at, *id)) {
                if seen.insert(id) {
                    reached.insert(id, (at.clone(), leader));
                    queue.push_back(id);
                }
            }
        }
    }
    reached
}

/// Whether a replica is electable once the plan has run: its broker is up, and it is in the ISR or newly copied.
fn can_lead(layout: &Layout, at: &At, id: i32) -> bool {
    let is_lagging = layout.partitions.get(at).is_some_and(|p| p.replicas.contains(&id) && !p.isr.contains(&id));
    layout.brokers.contains_key(&id) && !is_lagging
}

/// Returns the partitions that need a preferred leader election after `plan`, each with its new leader. Reordering
/// replicas alone does not change any leader.
pub fn elections_after(layout: &Layout, plan: &Plan) -> BTreeMap<At, i32> {
    let target = plan.target();
    let needed = layout.partitions.iter().filter_map(|(at, placed)| {
        let preferred = *target.get(at).unwrap_or(&placed.replicas).first()?;
        (placed.leader != Some(preferred) && can_lead(layout, at, preferred)).then(|| (at.clone(), preferred))
    });
    needed.collect()
}

/// Counts the partitions that each live broker leads after `elections`.
pub fn leader_counts(layout: &Layout, elections: &BTreeMap<At, i32>) -> BTreeMap<i32, usize> {
    let mut counts: BTreeMap<i32, usize> = layout.brokers.keys().map(|id| (*id, 0)).collect();
    for (at, placed) in &layout.partitions {
        if let Some(count) = elections.get(at).copied().or(placed.leader).and_then(|id| counts.get_mut(&id)) {
            *count += 1;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::super::layout::Placed;
    use super::*;

    fn layout(brokers: &[i32], partitions: &[&[i32]]) -> Layout {
        let placed = |(p, replicas): (usize, &&[i32])| {
            let isr = replicas.to_vec();
            let placed = Placed { replicas: isr.clone(), leader: isr.first().copied(), isr, bytes: 100 };
            (("t".to_owned(), p as i32), placed)
        };
        Layout {
            brokers: brokers.iter().map(|id| (*id, None)).collect(),
            partitions: partitions.iter().enumerate().map(placed).collect(),
            ..Layout::default()
        }
    }

    fn leaders(layout: &Layout, plan: &Plan) -> BTreeMap<i32, usize> {
        let mut now: BTreeMap<At, Vec<i32>> =
            layout.partitions.iter().map(|(at, placed)| (at.clone(), placed.replicas.clone())).collect();
        now.extend(plan.target());
        let mut leads = BTreeMap::new();
        for replicas in now.values() {
            *leads.entry(replicas[0]).or_default() += 1;
        }
        leads
    }

    #[test]
    fn balances_leaders_without_copying() {
        let all_on_one = layout(&[1, 2, 3], &[&[1, 2], &[1, 3], &[1, 2], &[1, 3], &[1, 2], &[1, 3]]);
        let plan = even_leaders(&all_on_one, &Plan::default());
        assert_eq!(leaders(&all_on_one, &plan), BTreeMap::from([(1, 2), (2, 2), (3, 2)]));
        assert_eq!((plan.replicas(), plan.bytes(), plan.moves.len()), (0, 0, 4));
        let even = layout(&[1, 2, 3], &[&[1, 2], &[2, 3], &[3, 1], &[1, 2]]);
        assert_eq!(even_leaders(&even, &Plan::default()), Plan::default(), "a difference of one is balanced");
    }

    #[test]
    fn elections_follow_the_new_order_and_skip_replicas_outside_the_isr() {
        let mut skewed = layout(&[1, 2, 3], &[&[1, 2, 3], &[1, 2, 3], &[1, 2, 3], &[1, 2, 3]]);
        skewed.partitions.values_mut().for_each(|placed| placed.isr = vec![1, 2]);
        let elections = elections_after(&skewed, &even_leaders(&skewed, &Plan::default()));
        assert_eq!(leader_counts(&skewed, &elections), BTreeMap::from([(1, 2), (2, 2), (3, 0)]));

        let mut failed_over = layout(&[1, 2], &[&[1, 2], &[2, 1]]);
        failed_over.partitions.values_mut().for_each(|placed| placed.leader = Some(1));
        assert_eq!(elections_after(&failed_over, &Plan::default()), BTreeMap::from([(("t".to_owned(), 1), 2)]));
    }

    #[test]
    fn leadership_passes_through_a_third_broker_if_necessary() {
        let chain = layout(&[1, 2, 3], &[&[1, 2], &[1, 2], &[1, 2], &[2, 3], &[2, 3]]);
        let plan = even_leaders(&chain, &Plan::default());
        let counts: Vec<usize> = leaders(&chain, &plan).into_values().collect();
        assert_eq!((counts.iter().sum::<usize>(), counts.iter().max()), (5, Some(&2)), "{plan:?}");
    }

    #[test]
    fn offline_brokers_get_no_leadership_and_moves_are_kept() {
        let down = layout(&[1, 2], &[&[1, 3], &[1, 3], &[1, 3], &[2]]);
        assert_eq!(even_leaders(&down, &Plan::default()), Plan::default());
        let moving = layout(&[1, 2], &[&[1], &[1]]);
        let to = BTreeMap::from([(("t".to_owned(), 0), vec![1, 2]), (("t".to_owned(), 1), vec![1, 2])]);
        let plan = even_leaders(&moving, &Plan::between(&moving, &to));
        assert_eq!((plan.moves.len(), plan.replicas()), (2, 2));
        assert_eq!(leaders(&moving, &plan), BTreeMap::from([(1, 1), (2, 1)]));
    }
}
