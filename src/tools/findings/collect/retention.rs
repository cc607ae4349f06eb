//! Looks up the offsets that show whether retention keeps too much, or deletes too soon.
//!
//! Lookups by timestamp need only the Describe ACL, and every release has them.

pub(crate) mod partition;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Instant;

use futures_util::future::join_all;

use self::partition::Offsets;
pub(crate) use self::partition::Partition;
use super::Unread;
use super::configs::Configs;
use super::logs::Log;
use super::topics::{Covered, INTERNAL_TOPICS};
use super::unread::response;
use logbus_client::{At, Capability, Cluster, FoundOffset, Isolation, OffsetAt, Peeked, Permission};
use logbus_model::{SortRows as _, TimestampMs};

/// The most partitions that are checked beyond one of each topic. A lookup by timestamp can read from the broker's disk.
const MAX_PARTITIONS: usize = 500;
/// The most partitions of which a batch is read, to find a trim that deletes only expired records.
const MAX_READS: usize = 10;

#[derive(Debug, Default)]
pub(super) struct Memory {
    /// The partitions that have a finding.
    pub(super) flagged: BTreeSet<At>,
    runs: u64,
    /// The run in which each partition was last checked, unless its topic has had a finding since.
    checked_in: HashMap<At, u64>,
    /// The partitions whose expired segments wait for their deletion, with their log start offset and the time when it
    /// was first seen.
    waiting: BTreeMap<At, (i64, Instant)>,
}

/// A kind of lookup: the offset to request for a partition, if any.
type Lookup = fn(&Partition) -> Option<OffsetAt>;

/// The lookups that have failed.
#[derive(Default)]
struct Failures {
    reasons: Vec<Unread>,
    partitions: HashSet<At>,
}

pub(super) async fn fetch(
    cluster: &Cluster,
    logs: &Covered<Vec<Log>>,
    configs: &Covered<Configs>,
    memory: &mut Memory,
) -> Covered<Vec<Partition>> {
    let config_of = |log: &Log| {
        let config = configs.value.topics.get(&log.topic)?;
        let has_limit = config.retention_ms.is_some() || config.retention_bytes.is_some();
        (has_limit && !INTERNAL_TOPICS.contains(&log.topic.as_str())).then_some(*config)
    };
    let candidates = Vec::from_iter(logs.value.iter().filter(|log| config_of(log).is_some()));

    let now_ms = TimestampMs::now().0;
    let mut partitions = Vec::new();
    for log in memory.choose(&candidates) {
        let check_interval_ms = configs.value.of_broker(log.leader).retention_check_ms;
        partitions.extend(config_of(log).map(|config| Partition::new(log.clone(), config, check_interval_ms, now_ms)));
    }

    let mut failures = Failures::default();
    look_up_offsets(cluster, &mut partitions, &mut failures).await;
    look_up_suspects(cluster, &mut partitions, &mut failures).await;
    memory.observe(&mut partitions);

    let mut coverage = logs.coverage.clone();
    let checked = partitions.iter().map(|partition| partition.log.at());
    coverage.unchecked.extend(memory.record(&candidates, checked, &failures.partitions));
    coverage.unchecked.extend(configs.coverage.unchecked.iter().cloned());
    coverage.add_unread(configs.coverage.unread.iter().cloned().chain(failures.reasons));
    coverage.set_part(logs.value.len() - (candidates.len() - partitions.len()), logs.value.len());
    Covered { value: partitions, coverage }
}

async fn look_up_offsets(cluster: &Cluster, partitions: &mut [Partition], failures: &mut Failures) {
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
    let found = look_up(cluster, partitions, &lookups, failures).await;

    for partition in partitions {
        let at = partition.log.at();
        let [start, end, unexpired, future] = [0, 1, 2, 3].map(|index| found[index].get(&at).copied());
        if let (Some(start), Some(end), Some(unexpired)) = (start, end, unexpired) {
            let first_unexpired = if unexpired.offset < 0 { end.offset } else { unexpired.offset };
            partition.offsets = Some(Offsets { start: start.offset, first_unexpired, end: end.offset });
        }
        partition.future = future.filter(|record| partition.is_future(record));
    }
}

/// Dates the records of the partitions that have mostly expired, or have a future record. It sends nothing if there are none.
async fn look_up_suspects(cluster: &Cluster, partitions: &mut [Partition], failures: &mut Failures) {
    let mut lookups: Vec<Lookup> = vec![|partition| partition.is_suspect().then(|| at_time(0)), |partition| {
        partition.long_expired_ms().filter(|_| partition.is_suspect()).map(at_time)
    }];
    // A future record that was trimmed away still keeps its segment, and only this lookup finds it.
    if cluster.supports(Capability::OffsetSpec(OffsetAt::MaxTimestamp)).await.unwrap_or(false) {
        lookups.push(|partition| partition.is_suspect().then_some(OffsetAt::MaxTimestamp));
    }

    let past_future = |partition: &Partition| Some((partition.log.at(), partition.offset_past_future()?));
    let mut to_read = Vec::from_iter(partitions.iter().filter_map(past_future).take(MAX_READS));
    to_read.retain(|((topic, _), _)| !cluster.was_denied(&Permission::ReadTopic(topic.clone())));
    let (found, peeked) = tokio::join!(look_up(cluster, partitions, &lookups, failures), cluster.peek_times(&to_read));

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
}

/// Sends one request for each kind of lookup, side by side, because a request may name a partition only once.
async fn look_up(
    cluster: &Cluster,
    partitions: &[Partition],
    lookups: &[Lookup],
    failures: &mut Failures,
) -> Vec<BTreeMap<At, FoundOffset>> {
    let mut requests = Vec::new();
    for lookup in lookups {
        let mut wanted = Vec::new();
        for partition in partitions {
            wanted.extend(lookup(partition).map(|offset| (partition.log.at(), offset)));
        }
        requests.push(response(cluster, Box::pin(cluster.list_offsets(wanted, Isolation::ReadUncommitted))));
    }

    let mut all = Vec::new();
    for (lookup, results) in lookups.iter().zip(join_all(requests).await) {
        failures.reasons.extend(results.as_ref().err().cloned());
        let mut found = BTreeMap::new();
        for (at, result) in results.unwrap_or_default() {
            match result {
                Ok(offset) => _ = found.insert(at, offset),
                Err(code) => failures.reasons.extend(Unread::of_code("offsets", code)),
            }
        }

        let requested = partitions.iter().filter(|partition| lookup(partition).is_some());
        failures.partitions.extend(requested.map(|partition| partition.log.at()).filter(|at| !found.contains_key(at)));
        all.push(found);
    }
    all
}

/// A negative timestamp would request a special offset.
fn at_time(ms: i64) -> OffsetAt {
    OffsetAt::Time(TimestampMs(ms.max(0)))
}

impl Memory {
    /// Returns the partitions to check, largest first: those with a finding, one of each topic, and some more.
    ///
    /// Those that have waited longest come first, and of them the largest and the smallest. A partition that keeps too
    /// much is large, and one that is deleted too soon is small.
    fn choose<'a>(&mut self, largest_first: &[&'a Log]) -> Vec<&'a Log> {
        // A finding names only the worst partition of its topic, so all of them have to show that it has ended.
        let flagged_topics = HashSet::<&String>::from_iter(self.flagged.iter().map(|(topic, _)| topic));
        self.checked_in.retain(|(topic, _), _| !flagged_topics.contains(topic));

        let mut queue = Vec::new();
        for (index, log) in largest_first.iter().enumerate() {
            let at = log.at();
            let urgency = (!self.flagged.contains(&at), !self.waiting.contains_key(&at));
            let from_either_end = index.min(largest_first.len() - 1 - index);
            queue.push(((urgency, self.checked_in.get(&at).copied(), from_either_end), index));
        }
        queue.sort_rows();

        let mut topics = HashSet::new();
        let mut chosen = Vec::new();
        for (_, index) in queue {
            if topics.insert(&largest_first[index].topic) || chosen.len() < MAX_PARTITIONS + topics.len() {
                chosen.push(index);
            }
        }
        chosen.sort_rows();
        chosen.into_iter().map(|index| largest_first[index]).collect()
    }

    /// Records a run. Returns the topics that have a partition which no run has checked.
    fn record(
        &mut self,
        candidates: &[&Log],
        chosen: impl Iterator<Item = At>,
        failed: &HashSet<At>,
    ) -> BTreeSet<String> {
        self.runs += 1;
        let mut known = std::mem::take(&mut self.checked_in);
        known.extend(chosen.map(|at| (at, self.runs)));

        let mut unchecked = BTreeSet::new();
        for at in candidates.iter().map(|log| log.at()) {
            match known.get(&at) {
                Some(run) if !failed.contains(&at) => _ = self.checked_in.insert(at, *run),
                _ => _ = unchecked.insert(at.0),
            }
        }
        unchecked
    }

    /// Tells each partition for how long its expired segments have been waiting.
    fn observe(&mut self, partitions: &mut [Partition]) {
        let before = std::mem::take(&mut self.waiting);
        for partition in partitions.iter_mut().filter(|partition| partition.awaits_deletion()) {
            let Some(offsets) = partition.offsets else { continue };
            let at = partition.log.at();

            let unchanged = before.get(&at).filter(|(start, _)| *start == offsets.start);
            let since = unchanged.map_or_else(Instant::now, |(_, since)| *since);
            partition.waited_ms = since.elapsed().as_millis() as i64;
            self.waiting.insert(at, (offsets.start, since));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the partitions of topics with these counts. Each topic has larger partitions than the next.
    fn logs(topics: &[(&str, i32)]) -> Vec<Log> {
        let log = |topic: &str, partition| Log { topic: topic.to_owned(), partition, ..Log::default() };
        topics.iter().flat_map(|&(topic, count)| (0..count).map(move |partition| log(topic, partition))).collect()
    }

    /// Returns the partitions that a run checks, and the topics that it cannot clear.
    fn run(memory: &mut Memory, logs: &[Log]) -> (Vec<At>, Vec<String>) {
        let candidates = Vec::from_iter(logs);
        let chosen = Vec::from_iter(memory.choose(&candidates).iter().map(|log| log.at()));
        let unchecked = memory.record(&candidates, chosen.iter().cloned(), &HashSet::new());
        (chosen, Vec::from_iter(unchecked))
    }

    #[test]
    fn one_run_checks_the_largest_the_smallest_and_one_partition_of_each_topic() {
        let logs = logs(&[("large", 10_000), ("middle", 1), ("small", 10_000)]);
        let (chosen, unchecked) = run(&mut Memory::default(), &logs);

        assert_eq!(chosen.len(), MAX_PARTITIONS + 3);
        for (topic, partition) in [("large", 0), ("middle", 0), ("small", 9_999)] {
            assert!(chosen.contains(&(topic.to_owned(), partition)), "{topic}");
        }
        assert_eq!(unchecked, ["large", "small"]);
    }

    #[test]
    fn a_poller_rotates_and_clears_a_topic_once_it_has_checked_all_its_partitions() {
        let logs = logs(&[("t", 1_200)]);
        let mut memory = Memory::default();
        let is_cleared = |memory: &mut Memory| run(memory, &logs).1.is_empty();
        assert_eq!([(); 4].map(|()| is_cleared(&mut memory)), [false, false, true, true]);

        let flagged = ("t".to_owned(), 600);
        memory.flagged.insert(flagged.clone());
        assert!(run(&mut memory, &logs).0.contains(&flagged));
        memory.flagged.clear();
        assert_eq!([(); 2].map(|()| is_cleared(&mut memory)), [false, true]);
    }
}
