//! Balances replicas across brokers while copying the fewest bytes.
//!
//! Replica counts are balanced exactly: every broker ends with the mean, rounded down or up, at the lowest possible
//! cost. This is a minimum-cost flow. Brokers are nodes, and moving a replica is an arc that costs its size. Moving it
//! again costs nothing more, and moving it back refunds the cost. Each round takes the cheapest path from a broker with
//! too many replicas to one with too few, until no path improves the balance.
//!
//! A large cluster would take too long that way, and uses `greedy` instead.
//!
//! Bytes are then balanced by swapping replicas between two brokers, until they are within a tolerance or no swap
//! helps.

mod greedy;

use std::collections::{BTreeMap, BTreeSet};

use super::layout::Layout;
use super::plan::{Draft, Plan, PlanError};
use logbus_client::At;
use logbus_model::{CollectRows as _, SortRows as _};

/// Maximum number of arcs that the minimum-cost flow may store and visit, which takes a few seconds.
const MAX_EXACT_WORK: u64 = 5_000_000;

/// The cost of a step, in order of priority: imbalance of counts, bytes, replicas and leaders moved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Cost(i64, i128, i64, i64);

impl std::ops::Add for Cost {
    type Output = Cost;

    fn add(self, o: Cost) -> Cost {
        Cost(self.0 + o.0, self.1 + o.1, self.2 + o.2, self.3 + o.3)
    }
}

/// The move of one replica.
#[derive(Clone, Debug)]
struct Step {
    cost: Cost,
    at: At,
    from: i32,
    to: i32,
}

/// Balances replica counts over all live brokers, and then bytes to within `tolerance` of the mean (0.1 is 10%).
///
/// Replicas on brokers that are down stay there, because the brokers may return. Use [`super::plan::drain`] to move
/// them.
pub fn rebalance(layout: &Layout, tolerance: f64) -> Plan {
    let mut draft = Draft::new(layout, layout.brokers.keys().copied().collect());
    balance_counts(&mut draft, 1.0 - tolerance / 2.0);
    balance_bytes(&mut draft, tolerance);
    draft.plan()
}

/// Moves every replica onto `brokers` and balances the counts among them.
///
/// # Errors
/// [`PlanError`] if one of the brokers is not live, or there are too few.
pub fn onto(layout: &Layout, brokers: &BTreeSet<i32>) -> Result<Plan, PlanError> {
    if let Some(id) = brokers.iter().find(|id| !layout.brokers.contains_key(id)) {
        return Err(PlanError::NoSuchBroker(*id));
    }
    let mut draft = Draft::new(layout, brokers.clone());
    let held = layout.partitions.values().flat_map(|p| p.replicas.iter().copied());
    let gone: BTreeSet<i32> = held.filter(|id| !brokers.contains(id)).to_set();
    draft.evacuate(&gone, None)?;
    balance_counts(&mut draft, 0.0);
    Ok(draft.plan())
}

/// Balances replica counts. `fill` is for [`greedy::balance_counts`].
fn balance_counts(draft: &mut Draft<'_>, fill: f64) {
    let usable: Vec<i32> = draft.usable.iter().copied().collect();
    if usable.len() < 2 {
        return;
    }
    let total: u64 = usable.iter().map(|id| draft.load(*id).1).sum();
    let (floor, rest) = (total / usable.len() as u64, total % usable.len() as u64);
    let ceiling = floor + u64::from(rest > 0);
    let imbalance = |count: i64| (floor as i64 - count).max(0) + (count - ceiling as i64).max(0);
    let moves = usable.iter().map(|id| imbalance(draft.load(*id).1 as i64).unsigned_abs()).sum::<u64>() / 2;
    let brokers = usable.len() as u64;
    if moves.saturating_mul(brokers).saturating_add(total).saturating_mul(brokers) > MAX_EXACT_WORK {
        return greedy::balance_counts(draft, fill);
    }
    let mut arcs = Arcs::new(draft);
    while let Some(path) = cheapest_path(draft, &arcs, &usable, imbalance) {
        for step in path {
            arcs.apply(draft, &step);
        }
    }
}

/// Returns the path that improves the balance most, if any does.
fn cheapest_path(draft: &Draft<'_>, arcs: &Arcs, usable: &[i32], imbalance: impl Fn(i64) -> i64) -> Option<Vec<Step>> {
    let arcs = arcs.cheapest();
    let count = |id: i32| draft.load(id).1 as i64;
    let giving = |id: i32| Cost(imbalance(count(id) - 1) - imbalance(count(id)), 0, 0, 0);
    let taking = |id: i32| Cost(imbalance(count(id) + 1) - imbalance(count(id)), 0, 0, 0);
    let mut reached: BTreeMap<i32, (Cost, Vec<&Step>)> = usable.iter().map(|id| (*id, (giving(*id), vec![]))).to_map();
    // Bellman-Ford: arcs may have negative costs, but there are no negative cycles.
    for _ in 1..usable.len() {
        let mut changed = false;
        for step in &arcs {
            let Some((cost, path)) = reached.get(&step.from) else { continue };
            // The cost of the second step would be wrong on a path that revisits a broker or moves two replicas of one
            // partition.
            if path.iter().any(|s| s.at == step.at || s.from == step.to) {
                continue;
            }
            let through = (*cost + step.cost, [path.as_slice(), &[step]].concat());
            if reached.get(&step.to).is_none_or(|(known, _)| through.0 < *known) {
                reached.insert(step.to, through);
                changed = true;
            }
        }
        if !changed {
            break;
        }
    }
    let gains = reached.into_iter().filter(|(_, (_, path))| !path.is_empty());
    let best = gains.map(|(id, (cost, path))| (cost + taking(id), path)).min_by_key(|(cost, _)| *cost)?;
    (best.0 < Cost::default()).then(|| best.1.into_iter().cloned().collect())
}

/// For each pair of brokers, the replicas that may move between them, cheapest first. Updated incrementally, because
/// scanning all partitions for each of thousands of steps takes minutes.
struct Arcs {
    names: Vec<At>,
    by_pair: BTreeMap<(i32, i32), BTreeSet<(Cost, usize)>>,
}

impl Arcs {
    fn new(draft: &Draft<'_>) -> Arcs {
        let mut arcs = Arcs { names: draft.assignment.keys().cloned().collect(), by_pair: BTreeMap::new() };
        for index in 0..arcs.names.len() {
            arcs.add(draft, index);
        }
        arcs
    }

    fn add(&mut self, draft: &Draft<'_>, index: usize) {
        for (pair, cost) in candidate_moves(draft, &self.names[index]) {
            self.by_pair.entry(pair).or_default().insert((cost, index));
        }
    }

    fn apply(&mut self, draft: &mut Draft<'_>, step: &Step) {
        let Ok(index) = self.names.binary_search(&step.at) else { return };
        for (pair, cost) in candidate_moves(draft, &step.at) {
            if let Some(candidates) = self.by_pair.get_mut(&pair) {
                candidates.remove(&(cost, index));
            }
        }
        apply_step(draft, step);
        self.add(draft, index);
    }

    fn cheapest(&self) -> Vec<Step> {
        let step = |(&(from, to), candidates): (&(i32, i32), &BTreeSet<(Cost, usize)>)| {
            let &(cost, index) = candidates.first()?;
            Some(Step { cost, at: self.names[index].clone(), from, to })
        };
        self.by_pair.iter().filter_map(step).collect()
    }
}

/// Returns the possible moves of a partition's replicas, with their costs.
fn candidate_moves(draft: &Draft<'_>, at: &At) -> Vec<((i32, i32), Cost)> {
    let (Some(placed), Some(replicas)) = (draft.layout.partitions.get(at), draft.assignment.get(at)) else {
        return vec![];
    };
    let is_original = |id: i32| placed.replicas.contains(&id);
    let mut steps = Vec::new();
    for from in replicas.iter().copied().filter(|id| draft.usable.contains(id)) {
        for to in draft.usable.iter().copied().filter(|id| !replicas.contains(id)) {
            // Moving to a broker without the original replica copies bytes, and moving back saves them.
            let copies = i64::from(!is_original(to)) - i64::from(!is_original(from));
            let leader = i64::from(is_original(from) && placed.leader == Some(from));
            if keeps_spread(draft.layout, placed, replicas, from, to) {
                steps.push(((from, to), Cost(0, i128::from(placed.bytes) * i128::from(copies), copies, leader)));
            }
        }
    }
    steps
}

/// Returns whether a step keeps the replicas on as many racks as before.
fn keeps_spread(layout: &Layout, placed: &super::Placed, replicas: &[i32], from: i32, to: i32) -> bool {
    let after: Vec<i32> = replicas.iter().map(|id| if *id == from { to } else { *id }).collect();
    let spread = layout.spread(&after);
    spread >= layout.spread(replicas) || (replicas != placed.replicas && spread >= layout.spread(&placed.replicas))
}

fn apply_step(draft: &mut Draft<'_>, step: &Step) {
    let index = draft.assignment.get(&step.at).and_then(|replicas| replicas.iter().position(|id| *id == step.from));
    if let Some(index) = index {
        let to = draft.replaced(&step.at, index, step.to);
        draft.set(&step.at, to);
    }
}

/// The partitions of each broker.
type Hosted<'a> = BTreeMap<i32, BTreeSet<&'a At>>;

/// Swaps replicas between the fullest and the emptiest broker while that reduces their difference.
fn balance_bytes(draft: &mut Draft<'_>, tolerance: f64) {
    let usable: Vec<i32> = draft.usable.iter().copied().collect();
    let mut hosted: Hosted<'_> = BTreeMap::new();
    for (at, replicas) in draft.layout.partitions.keys().zip(draft.assignment.values()) {
        replicas.iter().for_each(|id| hosted.entry(*id).or_default().extend([at]));
    }
    // Every swap reduces the sum of squares, so this terminates. The bound limits a long series of tiny swaps.
    for _ in 0..draft.assignment.len() * 2 {
        let by_bytes = |id: &&i32| draft.load(**id).0;
        let (Some(&full), Some(&empty)) = (usable.iter().max_by_key(by_bytes), usable.iter().min_by_key(by_bytes))
        else {
            return;
        };
        let mean = usable.iter().map(|id| draft.load(*id).0 as f64).sum::<f64>() / usable.len() as f64;
        let gap = draft.load(full).0 - draft.load(empty).0;
        let within = |id: i32| (draft.load(id).0 as f64 - mean).abs() <= mean * tolerance;
        if gap == 0 || (within(full) && within(empty)) {
            return;
        }
        let Some((out, back)) = best_swap(draft, &hosted, full, empty, gap) else { return };
        for (at, from, to) in [(out, full, empty), (back, empty, full)] {
            apply_step(draft, &Step { cost: Cost::default(), at: at.clone(), from, to });
            hosted.entry(from).or_default().remove(at);
            hosted.entry(to).or_default().insert(at);
        }
    }
}

/// Returns the pair of replicas whose size difference is closest to half the gap. A swap keeps the counts.
fn best_swap<'a>(draft: &Draft<'_>, hosted: &Hosted<'a>, full: i32, empty: i32, gap: u64) -> Option<(&'a At, &'a At)> {
    let only = |on: i32, not: i32| -> Vec<(&At, u64)> {
        let may = hosted.get(&on).into_iter().flatten().filter_map(|&at| {
            let (placed, replicas) = (draft.layout.partitions.get(at)?, draft.assignment.get(at)?);
            (!replicas.contains(&not) && keeps_spread(draft.layout, placed, replicas, on, not))
                .then_some((at, placed.bytes))
        });
        may.collect()
    };
    let mut smaller = only(empty, full);
    smaller.sort_rows_by_key(|(at, bytes)| (*bytes, *at));
    let mut best: Option<(u64, &At, &At)> = None;
    for (out, bytes) in only(full, empty) {
        // The ideal partner is smaller by half the gap, so only the two sizes next to that are candidates.
        let wanted = bytes.saturating_sub(gap / 2);
        let near = smaller.partition_point(|(_, size)| *size < wanted);
        for (back, size) in smaller[near.saturating_sub(1)..(near + 1).min(smaller.len())].iter().copied() {
            let Some(shift) = bytes.checked_sub(size).filter(|shift| *shift > 0 && *shift < gap) else { continue };
            let miss = shift.abs_diff(gap / 2);
            if best.is_none_or(|(known, ..)| miss < known) {
                best = Some((miss, out, back));
            }
        }
    }
    best.map(|(_, out, back)| (out, back))
}

#[cfg(test)]
mod tests;
