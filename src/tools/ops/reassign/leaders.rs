//! Balances leaders by reordering replicas, without copying data.

use std::collections::BTreeMap;

use super::layout::{Layout, Placed};
use super::plan::Plan;
use logbus_client::At;
use logbus_model::CollectRows as _;
use logbus_planner::Goal;

/// Returns `plan` with replicas reordered so that preferred leaders are balanced over the live brokers.
pub fn even_leaders(layout: &Layout, plan: &Plan) -> Plan {
    let mut after = layout.clone();
    let mut wanted = plan.target();
    for m in &plan.moves {
        if let Some(placed) = after.partitions.get_mut(&m.at()) {
            placed.isr.extend(m.adding());
            (placed.replicas, placed.leader) = (m.to.clone(), placed.leader.and(m.to.first().copied()));
        }
    }
    // Balancing has no goal that could be impossible.
    let goal = Goal::Balance { replicas: false, leaders: true, tolerance: 0.0 };
    wanted.extend(Plan::toward(&after, &goal).unwrap_or_default().target());
    Plan::between(layout, &wanted)
}

/// Whether a replica is electable once the plan has run: its broker is up, and it is in the ISR or newly copied.
fn can_lead(layout: &Layout, placed: Option<&Placed>, id: i32) -> bool {
    let is_lagging = placed.is_some_and(|p| p.replicas.contains(&id) && !p.isr.contains(&id));
    layout.brokers.contains_key(&id) && !is_lagging
}

/// Returns the partitions that need a preferred leader election after `plan`, each with its new leader. Reordering
/// replicas alone does not change any leader.
fn elections_after(layout: &Layout, plan: &Plan) -> BTreeMap<At, i32> {
    let target = plan.target();
    let needed = layout.partitions.iter().filter_map(|(at, placed)| {
        let preferred = *target.get(at).unwrap_or(&placed.replicas).first()?;
        (placed.leader != Some(preferred) && can_lead(layout, Some(placed), preferred)).then(|| (at.clone(), preferred))
    });
    needed.to_map()
}

/// Counts the partitions that each live broker leads after `elections`.
fn leader_counts(layout: &Layout, elections: &BTreeMap<At, i32>) -> BTreeMap<i32, usize> {
    let mut counts: BTreeMap<i32, usize> = layout.brokers.keys().map(|id| (*id, 0)).to_map();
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
