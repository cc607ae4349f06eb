//! Reads the transactions of a log that may be damaged.

use std::ops::Range;

use super::progress::Progress;
use logbus_log::check::{Item, Problem, Replica, SegmentCheck, SegmentFile, ValidBatch, read_segment};
use logbus_model::{Offset, SortRows as _};
use logbus_offline::dump::{Activity, Filter, TransactionActivity};

/// The outcome of a transaction whose marker may be among lost records.
pub const UNKNOWN: &str = "unknown";

/// Reads the producers and transactions of these segments of a replica, and the markers of those that end later. Also
/// returns the damage that it met.
pub fn read(
    replica: &Replica,
    segments: Range<usize>,
    filter: &Filter,
    progress: &Progress,
) -> (Activity, Vec<Problem>) {
    let (mut activity, checks) = read_once(replica, segments.clone(), filter, progress, &[]);

    let (missing, mut losses) = replica.find_missing(segments.start, &checks);
    losses.extend(missing.iter().map(|problem| problem.offset));
    // A marker is missing somewhere in these offsets.
    let in_loss = |gap: &Offset| missing.iter().filter_map(|problem| problem.lost).any(|lost| lost.contains(*gap));
    losses.extend(gaps_after(&replica.segments[segments.start..], &checks).into_iter().filter(in_loss));

    // The losses are known only now, so read again to find the transactions that they interrupt.
    if !losses.is_empty() {
        losses.sort_rows();
        (activity, _) = read_once(replica, segments, filter, &Progress::none(), &losses);
    }

    (activity, checks.into_iter().flat_map(|check| check.problems).chain(missing).collect())
}

/// Returns the start of each gap between two segments.
fn gaps_after(segments: &[SegmentFile], checks: &[SegmentCheck]) -> Vec<Offset> {
    let gap = |(segment, check): (&SegmentFile, &SegmentCheck)| {
        Some(check.last_offset.map_or(segment.base, Offset::next)).filter(|end| Some(*end) < segment.next_base)
    };
    segments.iter().zip(checks).filter_map(gap).collect()
}

/// `losses` are the offsets, in order, at which a marker may be missing.
fn read_once(
    replica: &Replica,
    segments: Range<usize>,
    filter: &Filter,
    progress: &Progress,
    mut losses: &[Offset],
) -> (Activity, Vec<SegmentCheck>) {
    let end = replica.segments.get(segments.end).map_or(i64::MAX, |next| next.base.0 - 1);
    let filter = Filter { offsets: *filter.offsets.start()..=end.min(*filter.offsets.end()), ..filter.clone() };

    let mut activity = Activity::default();
    let mut checks = Vec::new();
    for (index, segment) in replica.segments.iter().enumerate().skip(segments.start) {
        // Later segments are read only for the markers of open transactions.
        if index >= segments.end && activity.transaction_start().is_none() {
            break;
        }

        let mut file_progress = progress.file(segment.path.metadata().map_or(0, |file| file.len()));
        let check = replica.read(index, &mut |item| {
            if let Item::Batch(batch, _) = item {
                file_progress.set_position(batch.entry.position);
                let passed =
                    if batch.is_placed { losses.partition_point(|loss| *loss < batch.first_offset) } else { 0 };
                if passed > 0 {
                    activity.interrupt();
                    losses = &losses[passed..];
                }
            }
            activity.on_item(item, &filter)
        });

        let is_unread = check.problems.last().is_some_and(|problem| problem.bytes.is_none());
        if is_unread || (segment.next_base.is_none() && !losses.is_empty()) {
            activity.interrupt();
        }
        checks.push(check);
    }
    (activity, checks)
}

/// The outcome of each transaction in a part of a log.
#[derive(Debug, Default)]
pub struct Outcomes {
    /// Sorted by producer and first offset.
    transactions: Vec<Transaction>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Transaction {
    producer_id: i64,
    first_offset: i64,
    last_offset: i64,
    outcome: &'static str,
}

impl Outcomes {
    /// Reads the transactions that have records in these segments of a replica.
    pub fn of_replica(replica: &Replica, segments: Range<usize>) -> Outcomes {
        let (activity, _) = read(replica, segments, &Filter::default(), &Progress::none());
        Outcomes::new(activity)
    }

    /// Reads the transactions that end in one file. Later segments may have the markers of the others.
    pub fn of_file(file: &SegmentFile) -> Outcomes {
        let mut activity = Activity::default();
        let filter = Filter::default();
        // The dump itself reports a failed read.
        let _ = read_segment(file, false, &mut |item| activity.on_item(item, &filter));
        activity.interrupt();
        Outcomes::new(activity)
    }

    fn new(activity: Activity) -> Outcomes {
        let with_records = |txn: TransactionActivity| {
            Some(Transaction {
                producer_id: txn.producer_id,
                first_offset: txn.first_offset?,
                last_offset: txn.last_offset,
                outcome: txn.state.name(),
            })
        };

        let mut transactions: Vec<_> = activity.transactions().into_iter().filter_map(with_records).collect();
        transactions.sort_rows();
        Outcomes { transactions }
    }

    /// Returns the outcome of a transactional batch: `committed`, `aborted`, `open` or `unknown`.
    pub(crate) fn of(&self, batch: &ValidBatch) -> &'static str {
        if !batch.is_placed {
            return UNKNOWN;
        }
        let Some(header) = batch.entry.header else { return UNKNOWN };
        let producer_id = header.producer_id.0;
        let offset = header.base_offset.0;

        // Only the producer's last transaction that starts at or before the batch can contain it.
        let after =
            self.transactions.partition_point(|txn| (txn.producer_id, txn.first_offset) <= (producer_id, offset));
        match self.transactions[..after].last() {
            Some(txn) if txn.producer_id == producer_id && offset <= txn.last_offset => txn.outcome,
            _ => UNKNOWN,
        }
    }
}
