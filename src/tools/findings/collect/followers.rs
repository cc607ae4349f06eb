//! Samples the end offsets of the in-sync replicas: at most three times on a healthy cluster, and for three seconds if a
//! follower stays behind.

mod lateness;

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

use self::lateness::{Ends, Sample};
use super::Unread;
use crate::Unknown;
use logbus_client::{At, Cluster, ErrorKind, OffsetAt, Partition};
use logbus_model::SortRows as _;
use logbus_ops::health::{Facts, Inspection};
use logbus_ops::replica_offsets::ReplicaOffsets;

/// Maximum number of partitions in a sample.
const MAX_PARTITIONS: usize = 300;
/// Maximum number of samples that decide whether a closer look is needed.
const MAX_QUICK_SAMPLES: usize = 3;
/// The time between their starts. A healthy follower catches up in it.
const QUICK_INTERVAL: Duration = Duration::from_millis(20);
/// A sample that takes this much longer than a round trip has waited behind other requests, and so has given a slow
/// follower the time to catch up.
const MAX_QUEUE_TIME: Duration = Duration::from_millis(100);
/// The time between the starts of the samples of a closer look.
const INTERVAL: Duration = Duration::from_millis(100);
/// It ends after this many samples if no follower has been late.
const MIN_SAMPLES: usize = 8;
const MAX_SAMPLES: usize = 30;
const MAX_SAMPLING_TIME: Duration = Duration::from_secs(6);
const TIMEOUT: Duration = Duration::from_secs(10);

/// What the last survey found. One quick sample does not clear a broker that was late.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Memory {
    pub(super) has_late_broker: bool,
}

/// Takes samples of the same replicas.
struct Sampler<'a> {
    cluster: &'a Cluster,
    partitions: Vec<(At, &'a Partition)>,
    brokers: &'a [i32],
    started_at: Instant,
}

/// Returns the brokers that keep storing records late, each with its longest delay in milliseconds.
pub(super) async fn fetch(
    cluster: &Cluster,
    inspection: &Inspection,
    brokers: &[i32],
    memory: Memory,
) -> Result<Vec<(i32, i64)>, Unread> {
    let is_suspected = memory.has_late_broker;
    let partitions = choose_partitions(inspection, brokers);
    if partitions.is_empty() {
        return Err(Unread::NotOffered("no partition has an in-sync follower to compare".to_owned()));
    }
    let sampler = Sampler { cluster, partitions, brokers, started_at: Instant::now() };

    if !is_suspected && !sampler.looks_behind(round_trip(&inspection.facts)).await? {
        return Ok(Vec::new());
    }

    let mut next_at = sampler.started_at.elapsed();
    let deadline = next_at + MAX_SAMPLING_TIME;
    let mut samples = Vec::new();
    let mut wanted = if is_suspected { MAX_SAMPLES } else { MIN_SAMPLES };
    while samples.len() < wanted && next_at < deadline {
        let sample = sampler.sample_at(next_at).await?;
        next_at = sample.sent_at + INTERVAL;
        samples.push(sample);

        if wanted < MAX_SAMPLES && lateness::late_by_sample(&samples).iter().any(|late| !late.is_empty()) {
            wanted = MAX_SAMPLES;
        }
    }

    let slow = lateness::slow_brokers(&samples);
    Ok(slow.into_iter().map(|(broker, delay)| (broker, delay.as_millis() as i64)).collect())
}

/// Returns the shortest round trip to the most distant broker.
fn round_trip(facts: &Facts) -> Duration {
    let longest_ms = facts.request_ms.values().filter_map(|times| times.first().copied()).fold(0.0, f64::max);
    Duration::from_secs_f64(longest_ms / 1e3)
}

/// Returns the partitions with an in-sync follower. Of too many, the largest are the most likely to be written.
fn choose_partitions<'a>(inspection: &'a Inspection, brokers: &[i32]) -> Vec<(At, &'a Partition)> {
    let responding = BTreeSet::from_iter(brokers.iter().copied());
    let is_comparable = |partition: &Partition| {
        responding.contains(&partition.leader) && partition.isr.iter().filter(|id| responding.contains(id)).count() > 1
    };

    let mut chosen = Vec::new();
    for topic in inspection.metadata.topics.values() {
        let comparable = topic.partitions.iter().filter(|partition| is_comparable(partition));
        chosen.extend(comparable.map(|partition| (topic.name.as_str(), partition)));
    }

    if chosen.len() > MAX_PARTITIONS {
        let replicas = inspection.facts.log_dirs.values().flatten().flat_map(|dir| &dir.replicas);
        let sizes: HashMap<(&str, i32), i64> =
            replicas.map(|replica| ((replica.topic.as_str(), replica.partition), replica.size)).collect();

        let mut ranked = Vec::from_iter(chosen.into_iter().map(|(topic, partition)| {
            let size = sizes.get(&(topic, partition.index)).copied().unwrap_or(0);
            (size, topic, partition)
        }));
        ranked.sort_rows_by_key(|(size, _, partition)| (Reverse(*size), partition.index));
        chosen = ranked.into_iter().take(MAX_PARTITIONS).map(|(_, topic, partition)| (topic, partition)).collect();
    }
    chosen.into_iter().map(|(topic, partition)| ((topic.to_owned(), partition.index), partition)).collect()
}

impl Sampler<'_> {
    /// Returns whether a follower may be slow: it does not catch up at once, or the samples themselves are delayed.
    async fn looks_behind(&self, round_trip: Duration) -> Result<bool, Unread> {
        let is_prompt = |sample: &Sample| sample.received_at - sample.sent_at <= round_trip + MAX_QUEUE_TIME;

        let mut previous: Option<Sample> = None;
        let mut has_caught_up = false;
        for _ in 0..MAX_QUICK_SAMPLES {
            let at = previous.as_ref().map_or(Duration::ZERO, |previous| previous.sent_at + QUICK_INTERVAL);
            let sample = self.sample_at(at).await?;

            let is_idle = previous.as_ref().is_some_and(|previous| previous.partitions == sample.partitions);
            if sample.partitions.iter().all(Ends::are_equal) && (is_prompt(&sample) || is_idle) {
                return Ok(false);
            }
            if let Some(previous) = &previous {
                if !lateness::behind(previous, &sample).is_empty() {
                    return Ok(true);
                }
                has_caught_up = is_prompt(previous) && is_prompt(&sample);
            }
            previous = Some(sample);
        }
        Ok(!has_caught_up)
    }

    /// Takes a sample, no earlier than `at` after the start.
    async fn sample_at(&self, at: Duration) -> Result<Sample, Unread> {
        let mut replicas = Vec::new();
        for (name, partition) in &self.partitions {
            let responding = partition.isr.iter().filter(|id| self.brokers.contains(id));
            replicas.extend(responding.map(|id| (*id, name.clone())));
        }

        if self.started_at.elapsed() < at {
            sleep_until(self.started_at + at).await;
        }
        let sent_at = self.started_at.elapsed();
        let Ok(offsets) = timeout(TIMEOUT, ReplicaOffsets::read(self.cluster, replicas, OffsetAt::Latest)).await else {
            return Err(Unread::Failed(Unknown::error(format!("no end offsets within {} s", TIMEOUT.as_secs()))));
        };
        let received_at = self.started_at.elapsed();

        let is_failure = |kind| !matches!(kind, ErrorKind::Unsupported | ErrorKind::Denied);
        if let Some((broker, error)) = offsets.errors().find(|(_, error)| is_failure(error.kind())) {
            return Err(Unread::Failed(Unknown::error(format!("broker {broker}: {error}"))));
        }

        let partitions =
            Vec::from_iter(self.partitions.iter().map(|(name, partition)| ends(&offsets, name, partition)));
        if partitions.iter().all(|ends| ends.followers.is_empty()) {
            let why = offsets.denial().unwrap_or("the brokers do not report the end offsets of followers");
            return Err(Unread::NotOffered(why.to_owned()));
        }
        Ok(Sample { sent_at, received_at, partitions })
    }
}

fn ends(offsets: &ReplicaOffsets, name: &At, partition: &Partition) -> Ends {
    let mut ends = Ends::default();
    for &broker in &partition.isr {
        let Some(end) = offsets.get(broker, name) else { continue };
        ends.highest = ends.highest.max(end);
        if broker != partition.leader {
            ends.followers.push((broker, end));
        }
    }
    ends
}
