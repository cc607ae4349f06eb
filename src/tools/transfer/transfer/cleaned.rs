//! Notices that the cleaner may have removed tombstones which a transfer has not read. Its copy would keep those keys.
//!
//! Being late for `delete.retention.ms` is not enough, because a daily run always is by a moment. Records must also be
//! missing among those that are old enough.

use std::ops::{ControlFlow, Range, RangeInclusive};

use logbus_client::{At, Cluster, FetchOptions, PartitionFetch};
use logbus_model::TimestampMs;
use logbus_wire::batch::{BatchHeader, batches};

const FETCH_BYTES: i32 = 1 << 20;

/// Returns whether the cleaner has removed a record from `offsets` that may have been older than `kept_ms`, or `None` if
/// the leader does not serve them. It reads markers and aborted batches too, which leave no holes here.
pub(crate) async fn may_lack_tombstones(cluster: &Cluster, at: &At, offsets: Range<i64>, kept_ms: i64) -> Option<bool> {
    let now_ms = TimestampMs::now().0;
    let recent = now_ms.saturating_sub(kept_ms)..=now_ms;

    let mut next = offsets.start;
    while next < offsets.end {
        let data = cluster.sample(PartitionFetch::new(at.clone(), next, FETCH_BYTES), FetchOptions::default()).await;
        let bytes = data.filter(|data| data.error_code == 0)?.records?;
        let start = next;
        for (header, _) in batches(&bytes).map_while(Result::ok) {
            match step(&header, next, &recent) {
                ControlFlow::Break(has_hole) => return Some(has_hole),
                ControlFlow::Continue(end) if end >= offsets.end => return Some(false),
                ControlFlow::Continue(end) => next = end,
            }
        }
        if next == start {
            return None;
        }
    }
    Some(false)
}

/// Continues with the offset after a batch that should hold `next`, or breaks with whether there is a hole. Whatever
/// follows a `recent` batch is too young to have lost a tombstone.
fn step(header: &BatchHeader, next: i64, recent: &RangeInclusive<i64>) -> ControlFlow<bool, i64> {
    if header.base_offset.0 > next || header.record_count <= header.last_offset_delta {
        ControlFlow::Break(true)
    } else if recent.contains(&header.max_timestamp.0) {
        ControlFlow::Break(false)
    } else {
        ControlFlow::Continue(header.next_offset().0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::tests::batch;

    #[test]
    fn only_a_hole_before_the_first_recent_batch_counts() {
        for (records, expected) in [
            (&[(5, 10), (6, 10)][..], ControlFlow::Continue(7)),
            (&[(5, 500)], ControlFlow::Continue(6)),
            (&[(5, 95)], ControlFlow::Break(false)),
            (&[(6, 95)], ControlFlow::Break(true)),
            (&[(5, 10), (7, 10)], ControlFlow::Break(true)),
        ] {
            assert_eq!(step(&batch(records).header, 5, &(90..=100)), expected, "{records:?}");
        }
    }
}
