//! A10: transactions read each other's writes in a cycle (G1c). Writes of two transactions that only interleave (G0)
//! are normal in Kafka's model and are only counted.

use std::collections::{BTreeMap, BTreeSet};

use super::super::history::History;
use super::history_index::HistoryIndex;
use super::{Anomaly, Finding};

/// Adds findings and returns the number of transaction pairs that interleave.
pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) -> usize {
    // Maps each reading transaction to the transactions that it read from, with the entry of the poll.
    let mut reads: BTreeMap<u64, BTreeMap<u64, usize>> = BTreeMap::new();
    for (_, _, session) in &index.sessions {
        for poll in &session.polls {
            let Some(reader) = poll.txn else { continue };
            for seen in poll.records {
                let writer = index.by_value.get(&seen.value).and_then(|at| index.sends[*at].txn);
                if let Some(writer) = writer.filter(|writer| *writer != reader) {
                    reads.entry(reader).or_default().entry(writer).or_insert(poll.entry);
                }
            }
        }
    }
    for cycle in cycles(&reads) {
        let steps = cycle.iter().zip(cycle.iter().cycle().skip(1));
        let entries: Vec<usize> =
            steps.filter_map(|(reader, writer)| reads.get(reader)?.get(writer).copied()).collect();
        let names: Vec<String> = cycle.iter().map(u64::to_string).collect();
        let what = format!("transactions {} read each other's writes in a cycle", names.join(" → "));
        let lines = entries.into_iter().map(History::line).collect();
        found.push(Finding { anomaly: Anomaly::WriteCycle, partition: String::new(), what, lines });
    }
    interleaved(index)
}

/// Returns a shortest cycle for each transaction that is on one, without duplicates.
fn cycles(reads: &BTreeMap<u64, BTreeMap<u64, usize>>) -> Vec<Vec<u64>> {
    let mut circles = Vec::new();
    let mut known = BTreeSet::new();
    for &start in reads.keys() {
        if known.contains(&start) {
            continue;
        }
        let mut came_from: BTreeMap<u64, u64> = BTreeMap::new();
        let mut queue = std::collections::VecDeque::from([start]);
        'search: while let Some(at) = queue.pop_front() {
            for &next in reads.get(&at).into_iter().flat_map(BTreeMap::keys) {
                if next == start {
                    let mut cycle = vec![at];
                    while let Some(&before) = cycle.last().and_then(|at| came_from.get(at)) {
                        cycle.push(before);
                    }
                    cycle.reverse();
                    known.extend(cycle.iter().copied());
                    circles.push(cycle);
                    break 'search;
                }
                if next != start && !came_from.contains_key(&next) {
                    came_from.insert(next, at);
                    queue.push_back(next);
                }
            }
        }
    }
    circles
}

/// Counts the pairs of transactions in which one wrote to a partition between two writes of the other.
fn interleaved(index: &HistoryIndex<'_>) -> usize {
    let mut pairs = BTreeSet::new();
    for part in index.history.parts() {
        let mut order: Vec<u64> = Vec::new();
        for sighting in index.observations_in(part) {
            let txn = index.by_value.get(&sighting.seen.value).and_then(|at| index.sends[*at].txn);
            if let Some(txn) = txn.filter(|txn| order.last() != Some(txn)) {
                order.push(txn);
            }
        }
        let mut last_turn: BTreeMap<u64, usize> = BTreeMap::new();
        for (turn, txn) in order.iter().enumerate() {
            if let Some(before) = last_turn.insert(*txn, turn) {
                pairs.extend(order[before + 1..turn].iter().map(|other| (*txn.min(other), *txn.max(other))));
            }
        }
    }
    pairs.len()
}
