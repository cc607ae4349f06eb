//! Finds the offset at which the last N records of a partition start.
//!
//! Transaction markers, aborted records and the gaps of compaction have offsets too, so the records must be counted.
//! Kafka reads only forward. The count therefore reads the last N offsets, and then ever larger windows before them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use super::{FetchOptions, PartitionFetch};
use crate::routing::is_leader_error;
use crate::{AbortedTransactions, At, BoxFuture, Cluster, Isolation, Result, for_each_record};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_tasks::JoinSet;
use logbus_wire::messages::fetch::{FetchResponse, PartitionData};

const MAX_PARTITION_BYTES: i32 = 1 << 20;
const MAX_RESPONSE_BYTES: i32 = 8 << 20;
/// The time that the broker waits for records from tiered storage.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// The factor by which a window exceeds the previous one.
const GROWTH: i64 = 4;

/// The last records of a partition.
#[derive(Clone, Debug)]
pub struct LastRecords {
    /// The partition.
    pub at: At,
    /// The offsets of its log that the reader can see.
    pub log: Range<i64>,
    /// The number of records.
    pub count: i64,
}

/// The start of the last records of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastRecordsStart {
    /// The offset to read from.
    pub offset: i64,
    /// `false` if the count did not finish. The rest was counted by offsets, so fewer records may follow.
    pub is_exact: bool,
}

/// The progress of counting in one partition.
#[derive(Debug)]
struct Count {
    log_start: i64,
    /// The number of records that are needed in addition to those after the window.
    needed: i64,
    window: Range<i64>,
    /// The next offset to fetch in the window.
    next: i64,
    /// The offsets of the last records in the window, as runs of consecutive ones.
    runs: VecDeque<Range<i64>>,
    /// The number of offsets in `runs`, which is at most `needed`.
    found: i64,
    /// Whether no batch is known to follow the window.
    is_at_tail: bool,
    result: Option<LastRecordsStart>,
}

impl Count {
    fn new(log: &Range<i64>, count: i64) -> Count {
        let mut new = Count {
            log_start: log.start,
            needed: count,
            window: log.end..log.end,
            next: log.end,
            runs: VecDeque::new(),
            found: 0,
            is_at_tail: true,
            result: None,
        };
        new.finish_window();
        new
    }

    /// Returns the result, or an estimate that takes every offset before the counted ones for a record.
    fn start(&self) -> LastRecordsStart {
        let offset = self.window.end.saturating_sub(self.needed).max(self.log_start);
        self.result.unwrap_or(LastRecordsStart { offset, is_exact: false })
    }

    fn give_up(&mut self) {
        self.result = Some(self.start());
    }

    fn add(&mut self, offset: i64) {
        match self.runs.back_mut() {
            Some(run) if run.end == offset => run.end += 1,
            _ => self.runs.push_back(offset..offset + 1),
        }

        if self.found < self.needed {
            self.found += 1;
        } else if let Some(first) = self.runs.front_mut() {
            first.start += 1;
            if first.is_empty() {
                self.runs.pop_front();
            }
        }
    }

    /// Sets the result, or moves to the window before this one.
    fn finish_window(&mut self) {
        let end = self.window.start;
        self.needed -= self.found;

        if self.needed <= 0 {
            let offset = self.runs.front().map_or(end, |run| run.start);
            self.result = Some(LastRecordsStart { offset, is_exact: true });
        } else if end - self.log_start <= self.needed {
            self.result = Some(LastRecordsStart { offset: self.log_start, is_exact: true });
        } else {
            let size = (self.window.end - end).saturating_mul(GROWTH).max(self.needed);
            self.window = end.saturating_sub(size).max(self.log_start)..end;
            self.next = self.window.start;
            self.runs.clear();
            self.found = 0;
        }
    }

    /// Counts fetched records. `is_first` means that no size limit applied, so that an empty response is significant.
    fn read(&mut self, name: &str, data: &PartitionData, is_first: bool) -> Result<()> {
        let bytes = data.records.as_deref().unwrap_or_default();
        let end = self.window.end;

        if bytes.is_empty() {
            // Compaction has removed the last batches.
            if is_first && self.is_at_tail {
                self.next = end;
            }
        } else {
            let aborted = AbortedTransactions::new(data.aborted_transactions.as_deref().unwrap_or_default());
            self.next = for_each_record(name, bytes, self.next, &aborted, |record| {
                let is_in_window = record.offset.0 < end;
                if is_in_window {
                    self.add(record.offset.0);
                }
                is_in_window
            })?;
        }

        if self.next >= end {
            self.is_at_tail &= bytes.is_empty() && self.found == 0;
            self.finish_window();
        }
        Ok(())
    }
}

impl Cluster {
    /// Returns the offset at which the last records of each partition start. The count ends after `timeout`, and in a
    /// partition that cannot be read. It reports no error, because the read that follows meets the same one.
    pub fn find_last_records(
        &self,
        wanted: Vec<LastRecords>,
        isolation: Isolation,
        timeout: Duration,
    ) -> BoxFuture<'_, BTreeMap<At, LastRecordsStart>> {
        Box::pin(async move {
            let mut counts = wanted.into_iter().map(|last| (last.at, Count::new(&last.log, last.count))).to_map();
            let count_all = async {
                while counts.values().any(|count| count.result.is_none()) {
                    self.count_once(&mut counts, isolation).await;
                }
            };
            let _ = tokio::time::timeout(timeout, count_all).await;

            counts.into_iter().map(|(at, count)| (at, count.start())).to_map()
        })
    }

    /// Sends one request to each leader, and refreshes the metadata if one has moved.
    async fn count_once(&self, counts: &mut BTreeMap<At, Count>, isolation: Isolation) {
        let options =
            FetchOptions { max_wait: MAX_WAIT, min_bytes: 1, max_bytes: MAX_RESPONSE_BYTES, isolation, timeout: None };
        let unfinished = counts.iter().filter(|(_, count)| count.result.is_none());
        let wanted = unfinished.map(|(at, count)| PartitionFetch::new(at.clone(), count.next, MAX_PARTITION_BYTES));
        let (by_leader, leaderless) = self.by_leader(wanted, |fetch| (&fetch.at.0, fetch.at.1));

        let mut requests = JoinSet::new();
        for (leader, wanted) in by_leader {
            let cluster = self.clone();
            requests.spawn(async move {
                let response = cluster.fetch_once(leader, &wanted, options).await;
                (wanted, response)
            });
        }

        let mut is_stale = !leaderless.is_empty();
        while let Some(Ok((wanted, response))) = requests.join_next().await {
            match response {
                Ok(response) => is_stale |= read_response(counts, &response),
                Err(error) if error.is_outage() => is_stale = true,
                Err(_) => {
                    for fetch in wanted {
                        counts.entry(fetch.at).and_modify(Count::give_up);
                    }
                }
            }
        }

        if is_stale {
            tokio::time::sleep(self.config().retry_backoff).await;
            let topics: BTreeSet<String> = counts.keys().map(|(topic, _)| topic.clone()).to_set();
            let _ = self.refresh_leaders(&Vec::from_iter(topics)).await;
        }
    }
}

/// Counts the records of a response. Returns whether a partition has another leader.
fn read_response(counts: &mut BTreeMap<At, Count>, response: &FetchResponse) -> bool {
    let mut is_stale = false;
    let mut is_first = response.throttle_time_ms == 0;

    for topic in &response.responses {
        for data in &topic.partitions {
            let Some(count) = counts.get_mut(&(topic.topic.clone(), data.partition_index)) else { continue };
            match ErrorCode::from_code(data.error_code) {
                ErrorCode::None => {
                    if count.read(&topic.topic, data, is_first).is_err() {
                        count.give_up();
                    }
                }
                code if is_leader_error(code) => is_stale = true,
                _ => count.give_up(),
            }
            is_first &= data.records.as_ref().is_none_or(|records| records.is_empty());
        }
    }
    is_stale
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Offset;
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};

    /// Responds with the next two records of a log that has records at `offsets`.
    fn fetch(offsets: &[i64], from: i64) -> PartitionData {
        let batch = |offset: &i64| {
            let mut builder = BatchBuilder::new(BuilderOptions { base_offset: Offset(*offset), ..Default::default() });
            builder.append(&RecordToWrite::default());
            builder.build().unwrap()
        };
        let bytes: Vec<u8> = offsets.iter().filter(|offset| **offset >= from).take(2).flat_map(batch).collect();
        PartitionData { records: Some(bytes.into()), ..Default::default() }
    }

    #[test]
    fn finds_the_last_records_of_every_log_with_gaps() {
        for bits in 0..1_u32 << 8 {
            for spacing in [1, 1_000] {
                let offsets: Vec<i64> = (0..8).filter(|n| bits >> n & 1 == 1).map(|n| 5 + n * spacing).collect();
                for wanted in [0, 1, 2, 5, 9, i64::MAX] {
                    let mut count = Count::new(&(5..5 + 8 * spacing), wanted);
                    while count.result.is_none() {
                        count.read("t", &fetch(&offsets, count.next), true).unwrap();
                    }

                    let read = offsets.iter().filter(|offset| **offset >= count.start().offset).count();
                    assert_eq!(read as i64, wanted.min(offsets.len() as i64), "the last {wanted} of {offsets:?}");
                }
            }
        }
    }

    #[test]
    fn an_unfinished_count_takes_the_remaining_offsets_for_records() {
        let mut count = Count::new(&(0..100), 3);
        count.read("t", &fetch(&[10, 99], count.next), true).unwrap();
        assert_eq!(count.start(), LastRecordsStart { offset: 95, is_exact: false });
    }
}
