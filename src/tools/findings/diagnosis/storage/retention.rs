//! Looks up the offsets that show whether retention keeps too much, or deletes too soon. [`rules`] decides.
//!
//! Lookups by timestamp need only the Describe ACL, and every release has them.

mod rules;

use std::collections::BTreeMap;
use std::time::Instant;

use futures_util::future::join_all;

use self::rules::Partition;
use super::Sample;
use super::configs::Configs;
use super::internal_topics::INTERNAL_TOPICS;
use super::verdict::{FailedRead, Verdict, response};
use crate::CheckId;
use logbus_client::{At, Capability, Cluster, FoundOffset, Isolation, OffsetAt, Peeked, Permission};
use logbus_model::TimestampMs;

/// The most partitions that are checked. A lookup by timestamp can read from the broker's disk.
const MAX_PARTITIONS: usize = 500;
/// The most partitions of which a batch is read, to find a trim that deletes only expired records.
const MAX_READS: usize = 10;

/// The partitions whose expired segments wait for their deletion, with their log start offset and the time when it was
/// first seen.
#[derive(Debug, Default)]
pub(super) struct Memory(BTreeMap<At, (i64, Instant)>);

/// A kind of lookup: the offset to request for a partition, if any.
type Lookup = fn(&Partition<'_>) -> Option<OffsetAt>;

pub(super) async fn diagnose(sample: &Sample<'_>, configs: &Configs, memory: &mut Memory) -> Verdict {
    let now_ms = TimestampMs::now().0;
    let mut partitions = Vec::new();
    let mut left_out = 0;
    for log in sample.logs.iter().filter(|log| !INTERNAL_TOPICS.contains(&log.topic)) {
        match configs.topics.get(log.topic) {
            Some(config) if config.retention_ms.is_none() && config.retention_bytes.is_none() => {}
            Some(config) if partitions.len() < MAX_PARTITIONS => {
                let check_interval_ms = configs.of_broker(log.leader).retention_check_ms;
                partitions.push(Partition::new(log, *config, check_interval_ms, now_ms));
            }
            _ => left_out += 1,
        }
    }

    let mut gaps = configs.gaps.clone();
    gaps.extend(look_up_offsets(sample.cluster, &mut partitions).await);
    gaps.extend(look_up_suspects(sample.cluster, &mut partitions).await);
    memory.observe(&mut partitions);

    let findings = partitions.iter().filter_map(Partition::finding).collect();
    let all = sample.logs.len();
    let mut verdict = Verdict::new(CheckId::Retention, findings).of_part(all - left_out, all);
    verdict.add_gaps(gaps);
    verdict
}

async fn look_up_offsets(cluster: &Cluster, partitions: &mut [Partition<'_>]) -> Vec<FailedRead> {
    let lookups: [Lookup; 4] = [
        |partition| partition.expiry_ms().map(|_| OffsetAt::Earliest),
        |partition| partition.expiry_ms().map(|_| OffsetAt::Latest),
        |partition| partition.expiry_ms().map(at_time),
        // A tiered topic would have its remote segments searched.
        |partition| {
            let limit_ms = partition.future_limit_ms()?;
            Some(if partition.config.is_tiered { OffsetAt::MaxTimestamp } else { at_time(limit_ms) })
        },
    ];
    let (found, gaps) = look_up(cluster, partitions, &lookups).await;

    for partition in partitions {
        let at = partition.log.at();
        let [start, end, unexpired, future] = [0, 1, 2, 3].map(|index| found[index].get(&at).copied());
        if let (Some(start), Some(end), Some(unexpired)) = (start, end, unexpired) {
            let first_unexpired = if unexpired.offset < 0 { end.offset } else { unexpired.offset };
            partition.offsets = Some(rules::Offsets { start: start.offset, first_unexpired, end: end.offset });
        }
        partition.future = future.filter(|record| partition.is_future(record));
    }
    gaps
}

/// Dates the records of the partitions that have mostly expired, or have a future record. It sends nothing if there are none.
async fn look_up_suspects(cluster: &Cluster, partitions: &mut [Partition<'_>]) -> Vec<FailedRead> {
    let mut lookups: Vec<Lookup> = vec![|partition| partition.is_suspect().then(|| at_time(0)), |partition| {
        partition.long_expired_ms().filter(|_| partition.is_suspect()).map(at_time)
    }];
    // A future record that was trimmed away still keeps its segment, and only this lookup finds it.
    if cluster.supports(Capability::OffsetSpec(OffsetAt::MaxTimestamp)).await.unwrap_or(false) {
        lookups.push(|partition| partition.is_suspect().then_some(OffsetAt::MaxTimestamp));
    }

    let past_future = |partition: &Partition<'_>| Some((partition.log.at(), partition.offset_past_future()?));
    let mut to_read = Vec::from_iter(partitions.iter().filter_map(past_future).take(MAX_READS));
    to_read.retain(|((topic, _), _)| !cluster.was_denied(&Permission::ReadTopic(topic.clone())));
    let ((found, gaps), peeked) = tokio::join!(look_up(cluster, partitions, &lookups), cluster.peek_times(&to_read));

    for partition in partitions {
        let at = partition.log.at();
        partition.first_dated = found[0].get(&at).copied().filter(|record| record.offset >= 0);
        partition.has_long_expired = found[1].get(&at).is_some_and(|record| record.offset < 0);
        if let Some(Peeked::Written(ms)) = peeked.get(&at) {
            partition.past_future_ms = Some(*ms);
        }

        let newest = found.get(2).and_then(|newest| newest.get(&at)).copied();
        partition.future = partition.future.or_else(|| newest.filter(|record| partition.is_future(record)));
    }
    gaps
}

/// Sends one request for each kind of lookup, side by side, because a request may name a partition only once.
async fn look_up(
    cluster: &Cluster,
    partitions: &[Partition<'_>],
    lookups: &[Lookup],
) -> (Vec<BTreeMap<At, FoundOffset>>, Vec<FailedRead>) {
    let mut requests = Vec::new();
    for lookup in lookups {
        let mut wanted = Vec::new();
        for partition in partitions {
            wanted.extend(lookup(partition).map(|offset| (partition.log.at(), offset)));
        }
        requests.push(response(cluster, Box::pin(cluster.list_offsets(wanted, Isolation::ReadUncommitted))));
    }

    let mut all = Vec::new();
    let mut gaps = Vec::new();
    for results in join_all(requests).await {
        gaps.extend(results.as_ref().err().cloned());
        let mut found = BTreeMap::new();
        for (at, result) in results.unwrap_or_default() {
            match result {
                Ok(offset) => _ = found.insert(at, offset),
                Err(code) => gaps.extend(FailedRead::of_code("offsets", code)),
            }
        }
        all.push(found);
    }
    (all, gaps)
}

/// A negative timestamp would request a special offset.
fn at_time(ms: i64) -> OffsetAt {
    OffsetAt::Time(TimestampMs(ms.max(0)))
}

impl Memory {
    /// Tells each partition for how long its expired segments have been waiting.
    fn observe(&mut self, partitions: &mut [Partition<'_>]) {
        let before = std::mem::take(&mut self.0);
        for partition in partitions.iter_mut().filter(|partition| partition.awaits_deletion()) {
            let Some(offsets) = partition.offsets else { continue };
            let at = partition.log.at();

            let unchanged = before.get(&at).filter(|(start, _)| *start == offsets.start);
            let since = unchanged.map_or_else(Instant::now, |(_, since)| *since);
            partition.waited_ms = since.elapsed().as_millis() as i64;
            self.0.insert(at, (offsets.start, since));
        }
    }
}
