//! Balances leaders by reordering replicas, without copying data.

use super::layout::Layout;
use super::plan::Plan;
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::layout::Placed;
    use super::*;
    use logbus_client::At;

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
