//! Balances replica counts in a cluster that is too large for the minimum-cost flow. Replicas move directly from the
//! fullest broker to the emptiest, so the plan may copy more than the minimum.

use std::collections::{BTreeMap, BTreeSet};

use super::{Step, apply_step, keeps_spread};
use crate::reassign::plan::Draft;
use logbus_client::At;

/// Balances counts. Brokers that gain replicas are filled toward `fill` times the mean size, so that few swaps are
/// needed afterwards; with 0, they get the smallest replicas.
pub(super) fn balance_counts(draft: &mut Draft<'_>, fill: f64) {
    let layout = draft.layout;
    let mut movable: BTreeMap<i32, BTreeSet<(u64, Option<&At>)>> = BTreeMap::new();
    for ((at, placed), replicas) in layout.partitions.iter().zip(draft.assignment.values()) {
        for id in replicas {
            movable.entry(*id).or_default().insert((placed.bytes, Some(at)));
        }
    }
    let mut by_count: BTreeSet<(u64, i32)> = draft.usable.iter().map(|id| (draft.load(*id).1, *id)).collect();
    let mean = |part: fn((u64, u64)) -> u64| {
        draft.usable.iter().map(|id| part(draft.load(*id)) as f64).sum::<f64>() / draft.usable.len() as f64
    };
    let (wanted_bytes, mean_count) = (mean(|load| load.0) * fill, mean(|load| load.1));
    // The brokers that have no replica for a rack. Without this, each move would search all of them again.
    let mut exhausted = BTreeSet::new();
    while let Some((count, to)) = by_count.pop_first() {
        let size = ((wanted_bytes - draft.load(to).0 as f64) / (mean_count - count as f64).max(1.0)) as u64;
        let mut donors = by_count.iter().rev().take_while(|(theirs, _)| *theirs >= count + 2);
        let found = donors.find_map(|&(theirs, from)| {
            let replicas = movable.get(&from).filter(|_| !exhausted.contains(&(from, layout.rack(to))))?;
            let limit = (size.saturating_add(1), None);
            let nearest = replicas.range(..limit).rev().chain(replicas.range(limit..));
            let fits = |at: &At| keeps_spread(layout, &layout.partitions[at], &draft.assignment[at], from, to);
            let mut fitting = nearest.filter_map(|(bytes, at)| Some((*bytes, at.filter(|at| fits(at))?))).peekable();
            if fitting.peek().is_none() {
                exhausted.insert((from, layout.rack(to)));
            }
            fitting.find(|(_, at)| !draft.assignment[*at].contains(&to)).map(|replica| (theirs, from, replica))
        });
        let Some((theirs, from, (bytes, at))) = found else { continue };
        apply_step(draft, &Step { cost: Default::default(), at: at.clone(), from, to });
        movable.entry(from).or_default().remove(&(bytes, Some(at)));
        by_count.remove(&(theirs, from));
        by_count.extend([(theirs - 1, from), (count + 1, to)]);
    }
}
