//! Estimates the traffic of partitions from the protocol alone: records per second, times the bytes per record.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::record_sizes;
use logbus_client::{At, Cluster, FoundOffset, Isolation, OffsetAt};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_ops::configs::topic_values;
use logbus_ops::report::capacity::count_readers;
use logbus_ops::topics::{Written, rates};
use logbus_planner::{Partition, Snapshot};

/// The time over which the timestamps of records are counted.
const WINDOW: Duration = Duration::from_secs(600);
/// A plan does without a figure that takes longer. Replicas often have to move during an incident.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// The records that a sample needs to contradict the timestamps, and the factor by which it must exceed them.
const CONVINCING: (f64, f64) = (20.0, 3.0);

type Offsets = BTreeMap<At, Result<FoundOffset, ErrorCode>>;

/// Fills in the rates and the readers, as far as the cluster reports them.
pub(crate) async fn measure(cluster: &Cluster, snapshot: &mut Snapshot, sample: Duration) {
    let led = Vec::from_iter(snapshot.partitions.iter().filter(|p| p.leader.is_some()).map(at));
    let look_up = |kind| {
        let wanted = Vec::from_iter(led.iter().map(|at| (at.clone(), kind)));
        let lookup = timeout(TIMEOUT, cluster.list_offsets(wanted, Isolation::ReadUncommitted));
        async { lookup.await.ok().and_then(Result::ok).unwrap_or_default() }
    };
    let now = TimestampMs::now();
    let ends = async {
        let ends = look_up(OffsetAt::Latest).await;
        let started = Instant::now();
        sleep(sample).await;
        let later = if sample.is_zero() { Offsets::new() } else { look_up(OffsetAt::Latest).await };
        (ends, later, started.elapsed())
    };
    let (starts, local_starts, firsts, (ends, later_ends, elapsed), readers) = tokio::join!(
        look_up(OffsetAt::Earliest),
        look_up(OffsetAt::EarliestLocal),
        look_up(OffsetAt::Time(now + -(WINDOW.as_millis() as i64))),
        ends,
        timeout(TIMEOUT, count_readers(cluster)),
    );
    let readers = readers.ok().and_then(Result::ok).and_then(|readers| readers.whole().ok());
    let log = |partition: &Partition| {
        let at = at(partition);
        let found = |offsets: &Offsets| offsets.get(&at)?.as_ref().ok().copied();
        let start = found(&starts)?.offset;
        let end = found(&ends)?.offset;
        Some(Log {
            written: Written { start, end, first: found(&firsts)? },
            local_start: found(&local_starts).map(|local| local.offset.max(start)),
            bytes: partition.bytes(),
            sampled_records: found(&later_ends).map_or(0.0, |later| (later.offset - end).max(0) as f64),
        })
    };
    let logs: BTreeMap<At, Log> = snapshot.partitions.iter().filter_map(|p| Some((at(p), log(p)?))).collect();
    let active =
        Vec::from_iter(logs.iter().filter(|(_, log)| log.is_active()).map(|(at, log)| (at, log.recent_offsets())));
    let (retentions, sizes) = tokio::join!(Retention::read(cluster, &active), record_sizes::sample(cluster, &active));
    for topic in snapshot.partitions.chunk_by_mut(|a, b| a.topic == b.topic) {
        let name = topic[0].topic.clone();
        let known = Vec::from_iter(topic.iter().filter_map(|partition| logs.get(&at(partition))));
        let retention = retentions.get(&name).copied().unwrap_or(Retention::Unknown);
        let size = sizes.get(&name).copied().or_else(|| mean_record_size(&known, retention));
        let mut rates = record_rates(&known, retention, now, elapsed).into_iter();
        let readers = readers.as_ref().and_then(|all| u32::try_from(*all.get(&name).unwrap_or(&0)).ok());
        for partition in topic {
            let records = logs.get(&at(partition)).and_then(|_| rates.next());
            partition.bytes_in_per_second =
                records.and_then(|records| if records > 0.0 { Some(records * size?) } else { Some(0.0) });
            partition.readers = readers;
        }
    }
}

fn at(partition: &Partition) -> At {
    (partition.topic.clone(), partition.partition)
}

struct Log {
    written: Written,
    /// The first offset on the broker's disk, if the broker reports it.
    local_start: Option<i64>,
    bytes: Option<u64>,
    sampled_records: f64,
}

impl Log {
    fn is_active(&self) -> bool {
        self.written.first.offset >= 0 || self.sampled_records > 0.0
    }

    /// Returns the offsets of the records that its rate counts, as far as they are on the broker's disk.
    fn recent_offsets(&self) -> Range<i64> {
        let Written { start, end, first } = self.written;
        let from = if first.offset >= 0 { first.offset } else { end };
        from.max(self.local_start.unwrap_or(start))..end + self.sampled_records as i64
    }
}

/// How records leave a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retention {
    /// The oldest segments are deleted.
    Segments,
    /// Only DeleteRecords removes them, as in the repartition topics of Streams. Its segments stay for a while.
    Requests,
    /// The log cleaner leaves gaps between the offsets.
    Compaction,
    Unknown,
}

impl Retention {
    async fn read(cluster: &Cluster, active: &[(&At, Range<i64>)]) -> BTreeMap<String, Retention> {
        let mut topics = Vec::from_iter(active.iter().map(|(at, _)| at.0.as_str()));
        topics.dedup();
        let values = async |config| timeout(TIMEOUT, topic_values(cluster, &topics, config)).await.ok()?.ok();
        let (Some(policies), Some(times)) = tokio::join!(values("cleanup.policy"), values("retention.ms")) else {
            return BTreeMap::new();
        };
        let retention = |(topic, policy): (String, Result<Option<String>, ErrorCode>)| {
            let retention = match policy.ok()?? {
                policy if policy.contains("compact") => Retention::Compaction,
                _ if times.get(&topic)?.as_ref().ok()?.as_deref() == Some("-1") => Retention::Requests,
                _ => Retention::Segments,
            };
            Some((topic, retention))
        };
        policies.into_iter().filter_map(retention).collect()
    }
}

/// Returns the records per second of each of a topic's logs.
fn record_rates(logs: &[&Log], retention: Retention, now: TimestampMs, sample: Duration) -> Vec<f64> {
    // The cleaner may have removed the older records of the window. The rate then holds since the first that is left.
    let may_have_gaps = matches!(retention, Retention::Compaction | Retention::Unknown);
    let since_first = |Written { start, end, first }| Written {
        start: if may_have_gaps { first.offset.max(start) } else { start },
        end,
        first,
    };
    let written = Vec::from_iter(logs.iter().map(|log| since_first(log.written)));
    let (records, _) = rates(&written, now, WINDOW);
    let sampled = logs.iter().map(|log| log.sampled_records).sum::<f64>();
    let seconds = sample.as_secs_f64().max(1e-3);
    let has_future_records = written.iter().any(|log| log.first.offset >= 0 && log.first.timestamp > now.0 + 60_000);
    if has_future_records || sampled >= CONVINCING.0 && sampled / seconds > CONVINCING.1 * records.iter().sum::<f64>() {
        return logs.iter().map(|log| log.sampled_records / seconds).collect();
    }
    records
}

/// Divides the size of a topic by its offsets, for a principal that may not read it. That holds only if the logs have
/// exactly the records of those offsets.
fn mean_record_size(logs: &[&Log], retention: Retention) -> Option<f64> {
    let mut bytes = 0;
    let mut records = 0;
    for log in logs {
        let start = log.local_start.unwrap_or(log.written.start);
        if retention != Retention::Segments && (retention, start) != (Retention::Requests, 0) {
            return None;
        }
        (bytes, records) = (bytes + log.bytes?, records + (log.written.end - start).max(0));
    }
    (records > 0).then(|| bytes as f64 / records as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: TimestampMs = TimestampMs(10_000_000);

    fn log(start: i64, offset: i64, timestamp: i64, sampled_records: f64) -> Log {
        let written = Written { start, end: 12_000, first: FoundOffset { offset, timestamp, leader_epoch: 0 } };
        Log { written, local_start: None, bytes: Some(1_200_000), sampled_records }
    }

    fn rate(log: &Log, retention: Retention) -> f64 {
        record_rates(&[log], retention, NOW, Duration::from_secs(1))[0]
    }

    #[test]
    fn a_sample_replaces_timestamps_that_it_contradicts() {
        // A pause between bursts, a backfill with old timestamps, and a clock that is a day ahead.
        let logs = [log(0, 6_000, NOW.0 - 600_000, 0.0), log(0, -1, -1, 50.0), log(0, 0, NOW.0 + 86_400_000, 5.0)];
        assert_eq!(logs.map(|log| rate(&log, Retention::Segments)), [10.0, 50.0, 5.0]);
    }

    #[test]
    fn the_rate_of_a_compacted_log_counts_from_the_first_record_that_is_left() {
        assert_eq!(rate(&log(0, 6_000, NOW.0 - 60_000, 0.0), Retention::Compaction), 100.0);
    }

    #[test]
    fn the_size_of_a_log_with_gaps_says_nothing_about_its_records() {
        let size = |start, retention| mean_record_size(&[&log(start, 6_000, NOW.0, 0.0)], retention);
        assert_eq!([size(0, Retention::Segments), size(0, Retention::Requests)], [Some(100.0); 2]);
        assert_eq!(
            [size(0, Retention::Compaction), size(6_000, Retention::Requests), size(0, Retention::Unknown)],
            [None; 3]
        );
        let tiered = Log { local_start: Some(9_000), ..log(0, 6_000, NOW.0, 0.0) };
        assert_eq!(mean_record_size(&[&tiered], Retention::Segments), Some(400.0));
    }
}
