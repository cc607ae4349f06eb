//! Adds up the finished copies of a partition.

use logbus_model::{LeaderEpoch, Offset};
use logbus_tiering::{History, RemoteLog};

/// A history that accepts every copy, because clients cannot list a leader's epochs.
pub(crate) const ANY_HISTORY: History<'static> =
    History { epochs: &[(LeaderEpoch(i32::MAX), Offset(i64::MAX))], end: Offset(i64::MAX) };

/// The part of a log that finished copies provide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Coverage {
    /// Bytes of the records that are only in remote storage.
    pub(crate) only_remote: i64,
    /// Bytes of the records that are also on the leader's disk.
    pub(crate) also_local: i64,
    /// The offset after the last copied record, if there is one.
    pub(crate) end: Option<i64>,
    /// The largest timestamp in the copies, or -1.
    pub(crate) max_timestamp_ms: i64,
}

/// Returns `None` if the copies do not reach from `start` to `local_start`, so that their sum would be too small.
///
/// Leaders roll their segments at different offsets. A copy that partly overlaps another one, or the local log, is
/// divided by its offsets. Copies count up to `end`, because an unclean election may have discarded the later ones.
pub(crate) fn coverage(log: &RemoteLog, start: i64, local_start: i64, end: i64) -> Option<Coverage> {
    let mut sum = Coverage { only_remote: 0, also_local: 0, end: None, max_timestamp_ms: -1 };
    for piece in log.contiguous(ANY_HISTORY, Offset(start)).take_while(|piece| piece.from.0 < end) {
        let segment = piece.segment;
        let to = piece.to.0.min(end);
        // As on disk, the first segment counts in full even if the log starts inside it.
        let from = if sum.end.is_none() { segment.start.0 } else { piece.from.0 };
        let span = i128::from((segment.end - segment.start).max(1));
        let bytes_up_to = |offset: i64| (i128::from(segment.size) * i128::from(offset - from) / span) as i64;
        let only_remote = if local_start > start { bytes_up_to(local_start.clamp(from, to)) } else { 0 };
        sum.only_remote += only_remote;
        sum.also_local += bytes_up_to(to) - only_remote;
        sum.end = Some(to);
        sum.max_timestamp_ms = sum.max_timestamp_ms.max(segment.max_timestamp.0);
    }
    (sum.end.unwrap_or(start) >= local_start).then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote_metadata::tests::{KEY, copy};
    use logbus_tiering::Catalog;

    /// The log end offset.
    const END: i64 = 250;

    /// Returns the bytes of copies that have 10 bytes per record.
    fn bytes(copies: &[(i64, i64, bool)], start: i64, local_start: i64) -> Option<(i64, i64)> {
        let mut catalog = Catalog::default();
        for (id, &(from, to, is_finished)) in (1..).zip(copies) {
            copy(id, from..to, 0, is_finished).into_iter().for_each(|event| catalog.apply(event));
        }
        coverage(catalog.log(KEY), start, local_start, END).map(|sum| (sum.only_remote, sum.also_local))
    }

    #[test]
    fn repeated_overlapping_and_unfinished_copies_count_once() {
        let copies = [(0, 100, false), (0, 100, true), (0, 100, true), (50, 200, true), (200, 300, false)];
        assert_eq!(bytes(&copies, 0, 200), Some((2_000, 0)));
    }

    #[test]
    fn records_in_both_tiers_are_counted_apart() {
        let copies = [(0, 100, true), (100, 200, true)];
        assert_eq!(bytes(&copies, 0, 0), Some((0, 2_000)));
        assert_eq!(bytes(&copies, 0, 100), Some((1_000, 1_000)));
        assert_eq!(bytes(&copies, 0, 150), Some((1_500, 500)));
    }

    #[test]
    fn only_whole_segments_below_the_log_start_are_left_out() {
        let copies = [(0, 100, true), (100, 200, true)];
        assert_eq!(bytes(&copies, 150, 200), Some((1_000, 0)));
        assert_eq!(bytes(&copies, 150, 150), Some((0, 1_000)));
    }

    #[test]
    fn copies_beyond_the_end_of_the_log_are_left_out() {
        assert_eq!(bytes(&[(0, 200, true), (200, 300, true), (300, 400, true)], 0, 200), Some((2_000, 500)));
    }

    #[test]
    fn copies_with_a_hole_give_no_size() {
        assert_eq!(bytes(&[(0, 100, true), (150, 200, true)], 0, 200), None);
        assert_eq!(bytes(&[], 0, 200), None);
        assert_eq!(bytes(&[], 200, 200), Some((0, 0)));
    }
}
