//! Merges state batches.

use std::collections::BinaryHeap;

use logbus_wire::records::share_group::StateBatch;

/// Returns sorted, disjoint batches for the offsets from `start_offset` on, with equal neighbors joined.
///
/// Where batches overlap, the higher delivery count wins, and then the higher delivery state. The result does not depend
/// on the order of the input, so a write can be retried safely.
pub(super) fn merge(mut batches: Vec<StateBatch>, start_offset: i64) -> Vec<StateBatch> {
    batches.retain(|batch| batch.last_offset >= start_offset);
    batches.sort_by_key(|batch| batch.first_offset);
    let mut merged: Vec<StateBatch> = Vec::with_capacity(batches.len());
    let mut ahead = batches.into_iter().peekable();
    let mut covering = BinaryHeap::new();
    let mut offset = Some(start_offset);
    while let Some(first_offset) = offset {
        while let Some(batch) = ahead.next_if(|batch| batch.first_offset <= first_offset) {
            covering.push((batch.delivery_count, batch.delivery_state, batch.last_offset));
        }
        while covering.peek().is_some_and(|(.., last_offset)| *last_offset < first_offset) {
            covering.pop();
        }
        let next_start = ahead.peek().map(|batch| batch.first_offset);
        let Some(&(delivery_count, delivery_state, end)) = covering.peek() else {
            offset = next_start;
            continue;
        };
        let last_offset = next_start.map_or(end, |next| end.min(next - 1));
        let is_extended = |tail: &&mut StateBatch| {
            (tail.last_offset + 1, tail.delivery_state, tail.delivery_count)
                == (first_offset, delivery_state, delivery_count)
        };
        match merged.last_mut().filter(is_extended) {
            Some(tail) => tail.last_offset = last_offset,
            None => merged.push(StateBatch { first_offset, last_offset, delivery_state, delivery_count }),
        }
        offset = last_offset.checked_add(1);
    }
    merged
}
