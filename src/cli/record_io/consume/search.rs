//! Evaluates a search on all cores.

use std::sync::atomic::{AtomicUsize, Ordering};

use logbus_client::{ClientError, PartitionRecords};
use logbus_records::{Decoder, Query};
use logbus_transfer::time_range::TimeRange;

/// The size of a poll from which a second thread saves more time than it costs.
const MIN_PARALLEL_BYTES: usize = 256 << 10;

/// The result of searching the fetched records of one partition.
pub(crate) struct Matches {
    /// The matching records.
    pub found: Vec<Match>,
    /// The number of records that were searched.
    pub scanned: u64,
    /// The offset at which the search stopped, or the error of a corrupt batch after the matches.
    pub next: Result<i64, ClientError>,
}

/// A matching record.
pub(crate) struct Match {
    /// Its offset.
    pub offset: i64,
    /// The number of records up to and including it.
    pub scanned: u64,
}

/// Searches the records of a poll, with one partition at a time on each core. `end_of` returns the offset to stop before.
pub(crate) fn search(
    query: &Query,
    times: TimeRange,
    decoder: &Decoder,
    polled: &[PartitionRecords],
    end_of: &(dyn Fn(&PartitionRecords) -> i64 + Sync),
) -> Vec<Matches> {
    let claimed = AtomicUsize::new(0);
    let work = || {
        let mut results = Vec::new();
        let mut buffer = Vec::new();
        while let index = claimed.fetch_add(1, Ordering::Relaxed)
            && let Some(records) = polled.get(index)
        {
            let mut found = Vec::new();
            let mut scanned = 0;
            let end = end_of(records);
            let next = records.for_each(|record| {
                let is_before_end = record.offset.0 < end;
                let is_in_range = is_before_end && times.contains(record.timestamp.0);
                scanned += u64::from(is_in_range);
                if is_in_range && query.matches(decoder, &records.topic, record, &mut buffer) {
                    found.push(Match { offset: record.offset.0, scanned });
                }
                is_before_end
            });
            results.push((index, Matches { found, scanned, next }));
        }
        results
    };

    let is_large = polled.iter().map(|records| records.bytes).sum::<usize>() >= MIN_PARALLEL_BYTES;
    let threads = if is_large { logbus_offline::dump::cores().min(polled.len()) } else { 1 };
    let mut results = std::thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
        let mut results = work();
        for other in others {
            results.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });

    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, matches)| matches).collect()
}
