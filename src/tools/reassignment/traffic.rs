//! Estimates the traffic of partitions from the protocol alone: records per second, times the bytes per offset.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use logbus_client::{At, Cluster, FoundOffset, Isolation, OffsetAt};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_ops::report::capacity::count_readers;
use logbus_ops::topics::{Written, rates};
use logbus_planner::{Partition, Snapshot};

/// The time over which the timestamps of records are counted.
const WINDOW: Duration = Duration::from_secs(600);
/// A plan does without a figure that takes longer. Replicas often have to move during an incident.
const TIMEOUT: Duration = Duration::from_secs(5);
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
    let (now, mut unlisted) = (TimestampMs::now(), Vec::new());
    let ends = async {
        let (ends, started) = (look_up(OffsetAt::Latest).await, Instant::now());
        sleep(sample).await;
        let later = if sample.is_zero() { Offsets::new() } else { look_up(OffsetAt::Latest).await };
        (ends, later, started.elapsed())
    };
    let (starts, local_starts, firsts, (ends, later_ends, elapsed), readers) = tokio::join!(
        look_up(OffsetAt::Earliest),
        look_up(OffsetAt::EarliestLocal),
        look_up(OffsetAt::Time(now + -(WINDOW.as_millis() as i64))),
        ends,
        timeout(TIMEOUT, count_readers(cluster, &mut unlisted)),
    );
    let readers = readers.ok().and_then(Result::ok).filter(|_| unlisted.is_empty());
    for topic in snapshot.partitions.chunk_by_mut(|a, b| a.topic == b.topic) {
        let log = |partition: &Partition| {
            let at = at(partition);
            let found = |offsets: &Offsets| offsets.get(&at)?.as_ref().ok().copied();
            let (start, end) = (found(&starts)?.offset, found(&ends)?.offset);
            let local_start = found(&local_starts).map_or(start, |local| local.offset.max(start));
            Some(Log {
                written: Written { start, end, first: found(&firsts)? },
                local_records: (end - local_start).max(0) as f64,
                bytes: partition.bytes()? as f64,
                sampled_records: found(&later_ends).map_or(0.0, |later| (later.offset - end).max(0) as f64),
            })
        };
        let logs = Vec::from_iter(topic.iter().map(log));
        let known = Vec::from_iter(logs.iter().flatten());
        let mut rates = byte_rates(&known, now, elapsed).into_iter();
        let readers = readers.as_ref().and_then(|all| u32::try_from(*all.get(&topic[0].topic).unwrap_or(&0)).ok());
        for (partition, log) in topic.iter_mut().zip(&logs) {
            (partition.bytes_in_per_second, partition.readers) = (log.as_ref().and_then(|_| rates.next()), readers);
        }
    }
}

fn at(partition: &Partition) -> At {
    (partition.topic.clone(), partition.partition)
}

struct Log {
    written: Written,
    local_records: f64,
    bytes: f64,
    sampled_records: f64,
}

/// Returns the bytes per second of each of a topic's logs.
fn byte_rates(logs: &[&Log], now: TimestampMs, sample: Duration) -> Vec<f64> {
    let written = Vec::from_iter(logs.iter().map(|log| Written { ..log.written }));
    let (mut records, _) = rates(&written, now, WINDOW);
    let (sampled, seconds) = (logs.iter().map(|log| log.sampled_records).sum::<f64>(), sample.as_secs_f64().max(1e-3));
    let has_future_records = written.iter().any(|log| log.first.offset >= 0 && log.first.timestamp > now.0 + 60_000);
    if has_future_records || sampled >= CONVINCING.0 && sampled / seconds > CONVINCING.1 * records.iter().sum::<f64>() {
        records = logs.iter().map(|log| log.sampled_records / seconds).collect();
    }
    let per_offset = |logs: &[&Log]| {
        let records: f64 = logs.iter().map(|log| log.local_records).sum();
        (records > 0.0).then(|| logs.iter().map(|log| log.bytes).sum::<f64>() / records)
    };
    let of_topic = per_offset(logs).unwrap_or(0.0);
    logs.iter().zip(records).map(|(log, records)| records * per_offset(&[log]).unwrap_or(of_topic)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_replaces_timestamps_that_it_contradicts() {
        let now = TimestampMs(10_000_000);
        let rate = |offset, timestamp, sampled_records| {
            let written = Written { start: 0, end: 12_000, first: FoundOffset { offset, timestamp, leader_epoch: 0 } };
            let log = Log { written, local_records: 12_000.0, bytes: 1_200_000.0, sampled_records };
            byte_rates(&[&log], now, Duration::from_secs(1))[0]
        };
        // A pause between bursts, a backfill with old timestamps, and a clock that is a day ahead.
        let rates = [rate(6_000, now.0 - 600_000, 0.0), rate(-1, -1, 50.0), rate(0, now.0 + 86_400_000, 5.0)];
        assert_eq!(rates, [1000.0, 5000.0, 500.0]);
    }
}
