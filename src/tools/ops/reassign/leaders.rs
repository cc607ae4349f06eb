//! Balances leaders by reordering replicas, without copying data.
//!
//! Brokers are nodes, and a partition is an arc from its preferred leader to each other replica. A path of such arcs
//! passes one leadership from a broker to another that has at least two fewer. Each round takes a shortest path between
//! the two brokers that differ most, until no such path remains.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::layout::{Layout, Placed};
use super::plan::Plan;
use logbus_client::At;
use logbus_model::{CollectRows as _, SortRows as _};

/// Returns `plan` with replicas reordered so that preferred leaders are balanced over the live brokers.
pub fn even_leaders(layout: &Layout, plan: &Plan) -> Plan {
    let mut now: BTreeMap<At, Vec<i32>> =
        layout.partitions.iter().map(|(at, placed)| (at.clone(), placed.replicas.clone())).collect();
    now.extend(plan.target());
    let mut graph = Graph::new(layout, &mut now);
    graph.pass_directly();
    while let Some(path) = graph.next_path() {
        path.into_iter().for_each(|(partition, to)| graph.pass(partition, to));
    }
    Plan::between(layout, &now)
}

/// The brokers, and the partitions through which they can pass leaderships to each other.
struct Graph<'a> {
    layout: &'a Layout,
    /// Each partition's current placement and planned replicas. Looking them up by name would dominate the search.
    partitions: Vec<(Option<&'a Placed>, &'a mut Vec<i32>)>,
    /// The positions in `partitions` that each broker leads. A broker that is down keeps its preferred leaderships for
    /// when it returns, so it is not here. Neither is a broker without replicas.
    led: BTreeMap<i32, BTreeSet<usize>>,
}

impl<'a> Graph<'a> {
    fn new(layout: &'a Layout, assignment: &'a mut BTreeMap<At, Vec<i32>>) -> Graph<'a> {
        let partitions = assignment.iter_mut().map(|(at, replicas)| (layout.partitions.get(at), replicas)).collect();
        let mut graph = Graph { layout, partitions, led: BTreeMap::new() };
        for (position, (_, replicas)) in graph.partitions.iter().enumerate() {
            for (rank, id) in replicas.iter().enumerate().filter(|(_, id)| layout.brokers.contains_key(id)) {
                graph.led.entry(*id).or_default().extend((rank == 0).then_some(position));
            }
        }
        graph
    }

    fn count(&self, broker: i32) -> usize {
        self.led.get(&broker).map_or(0, BTreeSet::len)
    }

    /// Makes `to` the preferred leader of a partition.
    fn pass(&mut self, partition: usize, to: i32) {
        let replicas = &mut *self.partitions[partition].1;
        let Some(index) = replicas.iter().position(|id| *id == to) else { return };
        self.led.entry(replicas[0]).or_default().remove(&partition);
        self.led.entry(to).or_default().insert(partition);
        replicas.swap(0, index);
    }

    /// Passes leaderships from brokers above the mean straight to brokers below it. This one scan does nearly all of the
    /// work, whereas each search for a path may visit every partition.
    fn pass_directly(&mut self) {
        let (total, brokers) = (self.led.values().map(BTreeSet::len).sum::<usize>(), self.led.len().max(1));
        let (floor, ceiling) = (total / brokers, total.div_ceil(brokers));
        for partition in 0..self.partitions.len() {
            let (placed, replicas) = &self.partitions[partition];
            if replicas.first().is_none_or(|leader| self.count(*leader) <= ceiling) {
                continue;
            }
            let takers =
                replicas[1..].iter().filter(|id| self.count(**id) < floor && can_lead(self.layout, *placed, **id));
            if let Some(&to) = takers.min_by_key(|id| (self.count(**id), **id)) {
                self.pass(partition, to);
            }
        }
    }

    /// Finds a path that passes one leadership from the most loaded broker that can give one up. Returns the partitions
    /// on it, with their new leaders.
    fn next_path(&self) -> Option<Vec<(usize, i32)>> {
        let mut by_load: Vec<(usize, i32)> = self.led.iter().map(|(id, led)| (led.len(), *id)).collect();
        by_load.sort_rows_by_key(|(count, id)| (std::cmp::Reverse(*count), *id));
        let min = by_load.last()?.0;
        by_load.into_iter().take_while(|(count, _)| *count >= min + 2).find_map(|(count, from)| {
            let reached = self.reachable_brokers(from, min);
            let takers = reached.keys().copied().filter(|id| self.count(*id) + 2 <= count);
            let (mut path, mut at) = (Vec::new(), takers.min_by_key(|id| (self.count(*id), *id))?);
            while let Some((partition, before)) = reached.get(&at) {
                path.push((*partition, at));
                at = *before;
            }
            Some(path)
        })
    }

    /// Returns the brokers that a leadership of `from` can reach, each with the last partition on the path and that
    /// partition's leader. The search ends early at a broker that leads only `min` partitions.
    fn reachable_brokers(&self, from: i32, min: usize) -> BTreeMap<i32, (usize, i32)> {
        let (mut reached, mut queue) = (BTreeMap::new(), VecDeque::from([from]));
        let mut has_minimum = false;
        while let Some(leader) = queue.pop_front().filter(|_| !has_minimum) {
            for &partition in self.led.get(&leader).into_iter().flatten() {
                let (placed, replicas) = &self.partitions[partition];
                for &id in &replicas[1..] {
                    if id != from && !reached.contains_key(&id) && can_lead(self.layout, *placed, id) {
                        reached.insert(id, (partition, leader));
                        queue.push_back(id);
                        has_minimum |= self.count(id) == min;
                    }
                }
            }
        }
        reached
    }
}

/// Whether a replica is electable once the plan has run: its broker is up, and it is in the ISR or newly copied.
fn can_lead(layout: &Layout, placed: Option<&Placed>, id: i32) -> bool {
    let is_lagging = placed.is_some_and(|p| p.replicas.contains(&id) && !p.isr.contains(&id));
    layout.brokers.contains_key(&id) && !is_lagging
}

/// Returns the partitions that need a preferred leader election after `plan`, each with its new leader. Reordering
/// replicas alone does not change any leader.
pub fn elections_after(layout: &Layout, plan: &Plan) -> BTreeMap<At, i32> {
    let target = plan.target();
    let needed = layout.partitions.iter().filter_map(|(at, placed)| {
        let preferred = *target.get(at).unwrap_or(&placed.replicas).first()?;
        (placed.leader != Some(preferred) && can_lead(layout, Some(placed), preferred)).then(|| (at.clone(), preferred))
    });
    needed.collect()
}

/// Counts the partitions that each live broker leads after `elections`.
pub fn leader_counts(layout: &Layout, elections: &BTreeMap<At, i32>) -> BTreeMap<i32, usize> {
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
