//! Balances replica counts in a cluster that is too large for the minimum-cost flow. Replicas move directly from the
//! fullest broker to the emptiest, so the plan may copy more than the minimum.

use std::collections::{BTreeMap, BTreeSet};

use super::{Step, apply_step, keeps_spread};
use crate::reassign::plan::Draft;
use logbus_model::CollectRows as _;

/// Balances counts. Brokers that gain replicas are filled toward `fill` times the mean size, so that few swaps are
/// needed afterwards; with 0, they get the smallest replicas.
pub(super) fn balance_counts(draft: &mut Draft<'_>, fill: f64) {
    let layout = draft.layout;
    // The search refers to partitions by position, because looking them up by name would take most of its time.
    let mut partitions: Vec<_> = layout.partitions.iter().zip(draft.assignment.values().cloned()).collect();
    let mut movable: BTreeMap<i32, BTreeSet<(u64, usize)>> = BTreeMap::new();
    for (position, ((_, placed), replicas)) in partitions.iter().enumerate() {
        for id in replicas {
            movable.entry(*id).or_default().insert((placed.bytes, position));
        }
    }
    let mut by_count: BTreeSet<(u64, i32)> = draft.usable.iter().map(|id| (draft.load(*id).1, *id)).to_set();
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
            let limit = (size.saturating_add(1), 0);
            let nearest = replicas.range(..limit).rev().chain(replicas.range(limit..));
            let fits = |&(_, position): &(u64, usize)| {
                let ((_, placed), replicas) = &partitions[position];
                keeps_spread(layout, placed, replicas, from, to)
            };
            let mut fitting = nearest.copied().filter(fits).peekable();
            if fitting.peek().is_none() {
                exhausted.insert((from, layout.rack(to)));
            }
            fitting.find(|(_, position)| !partitions[*position].1.contains(&to)).map(|replica| (theirs, from, replica))
        });
        let Some((theirs, from, (bytes, position))) = found else { continue };
        let ((at, _), replicas) = &mut partitions[position];
        apply_step(draft, &Step { cost: Default::default(), at: (*at).clone(), from, to });
        replicas.clone_from(&draft.assignment[*at]);
        movable.entry(from).or_default().remove(&(bytes, position));
        by_count.remove(&(theirs, from));
        by_count.extend([(theirs - 1, from), (count + 1, to)]);
    }
}
