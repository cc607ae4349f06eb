//! Measures partition skew: partitions that hold or receive more than their share, and the keys that cause it.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::{Written, rates};
use crate::Result;
use crate::offsets::LEADERLESS_HINT;
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_client::{
    At, Cluster, Consumer, ConsumerConfig, Isolation, OffsetAt, StartAt, Topics, is_leader_missing, lookup_error,
};
use logbus_model::{CollectRows, ErrorCode, SortRows as _, TimestampMs};
use logbus_text::display;

/// Maximum time for reading the sample.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(60);

/// One partition.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Share {
    /// The partition.
    pub partition: i32,
    /// Its leader.
    pub leader: Option<i32>,
    /// Number of retained records.
    pub records: i64,
    /// Bytes on the leader's disk.
    pub bytes: Option<i64>,
    /// Records produced per second over the window.
    pub records_per_second: f64,
    /// Its record count relative to the mean of all partitions. 1 means even.
    pub of_mean: f64,
    /// Its rate relative to the mean.
    pub rate_of_mean: f64,
}

/// One key of the sample.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HotKey {
    /// The key as text, or as `0x` and hexadecimal digits if it is not UTF-8. `None` for records without a key.
    pub key: Option<String>,
    /// The partition with most of its records.
    pub partition: i32,
    /// Number of sampled records with this key.
    pub records: u64,
}

/// The skew of a topic.
#[derive(Clone, Debug, Serialize)]
pub struct Skew {
    /// The topic.
    pub topic: String,
    /// The partitions, sorted by index.
    pub partitions: Vec<Share>,
    /// Number of records that were sampled for keys.
    pub sampled: u64,
    /// The most frequent keys of the sample, in descending order.
    pub keys: Vec<HotKey>,
}

impl Skew {
    /// Returns the highest ratio to the mean, of record counts or rates.
    pub fn worst(&self) -> f64 {
        self.partitions.iter().map(|share| share.of_mean.max(share.rate_of_mean)).fold(0.0, f64::max)
    }
}

/// Measures a topic's skew: rates over the last `window`, and keys of the last `sample` records across all partitions.
/// The means exclude the partitions whose offsets are unavailable.
///
/// # Errors
/// [`crate::OpsError`] if the topic does not exist or cannot be read.
pub async fn skew(cluster: &Cluster, topic: &str, window: Duration, sample: u64, keys: usize) -> Result<Partial<Skew>> {
    let described = cluster.topic(topic, true).await?;
    let metadata = cluster.metadata(Topics::Named(&[topic.to_owned()])).await?;
    let now = TimestampMs::now();
    let since = now + -(window.as_millis() as i64);
    let list_offsets = |at: OffsetAt| {
        let all = described.partitions.iter().map(|p| ((topic.to_owned(), p.index), at));
        cluster.list_offsets(all.collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let (sizes, starts, ends, firsts) = tokio::join!(
        super::sizes(cluster, &metadata),
        list_offsets(OffsetAt::Earliest),
        list_offsets(OffsetAt::Latest),
        list_offsets(OffsetAt::Time(since))
    );
    let starts = starts?;
    let ends = ends?;
    let firsts = firsts?;

    let mut shares = Vec::new();
    let mut logs = Vec::new();
    let mut unavailable = Vec::new();
    for p in &described.partitions {
        let at = (topic.to_owned(), p.index);
        let offset_in = |map: &BTreeMap<At, std::result::Result<logbus_client::FoundOffset, ErrorCode>>| {
            map.get(&at).copied().unwrap_or(Err(ErrorCode::LeaderNotAvailable))
        };
        // Counting this partition as empty would inflate the shares of the others.
        let (start, end, first) = match (offset_in(&starts), offset_in(&ends), offset_in(&firsts)) {
            (Ok(start), Ok(end), Ok(first)) => (start.offset, end.offset, first),
            (Err(code), ..) | (_, Err(code), _) | (.., Err(code)) => {
                unavailable.push((p.index, code));
                continue;
            }
        };
        logs.push(Written { start, end, first });
        shares.push(Share {
            partition: p.index,
            leader: (p.leader >= 0).then_some(p.leader),
            records: (end - start).max(0),
            bytes: sizes.get(&(topic.to_owned(), p.index, p.leader)).copied(),
            records_per_second: 0.0,
            of_mean: 0.0,
            rate_of_mean: 0.0,
        });
    }

    let (rates, _) = rates(&logs, now, window);
    shares.iter_mut().zip(rates).for_each(|(share, rate)| share.records_per_second = rate);
    relate_to_mean(&mut shares);
    let (sampled, keys) = if sample > 0 { hot_keys(cluster, topic, &shares, sample, keys).await? } else { (0, vec![]) };
    let skew = Skew { topic: topic.to_owned(), partitions: shares, sampled, keys };
    Ok(Partial::new(skew, shortfalls(topic, unavailable)))
}

/// Reports the partitions that have no leader, and those whose leader returned an error.
fn shortfalls(topic: &str, errors: Vec<(i32, ErrorCode)>) -> Vec<Shortfall> {
    let (leaderless, failed): (Vec<_>, Vec<_>) = errors.into_iter().partition(|(_, code)| is_leader_missing(*code));
    let mut shortfalls = Vec::new();
    if !leaderless.is_empty() {
        let ids: Vec<i32> = leaderless.iter().map(|(partition, _)| *partition).collect();
        let fact = format!("topic {topic}: offsets are unavailable for these partitions: {}", display::ids(&ids));
        shortfalls.push(Shortfall::new(Part::Partitions, fact, LEADERLESS_HINT));
    }

    if let Some((partition, code)) = failed.first() {
        let more = if failed.len() > 1 { format!(" and {} more", failed.len() - 1) } else { String::new() };
        let error = lookup_error(&format!("{topic}-{partition}{more}"), *code);
        shortfalls.push(Shortfall::of_error(Part::Partitions, error));
    }
    shortfalls
}

fn relate_to_mean(shares: &mut [Share]) {
    let n = shares.len() as f64;
    let records: i64 = shares.iter().map(|s| s.records).sum();
    let rate: f64 = shares.iter().map(|s| s.records_per_second).sum();
    for share in shares {
        share.of_mean = if records > 0 { share.records as f64 * n / records as f64 } else { 0.0 };
        share.rate_of_mean = if rate > 0.0 { share.records_per_second * n / rate } else { 0.0 };
    }
}

/// Reads the last records of each partition, in proportion to its size, and counts their keys.
async fn hot_keys(
    cluster: &Cluster,
    topic: &str,
    shares: &[Share],
    sample: u64,
    wanted: usize,
) -> Result<(u64, Vec<HotKey>)> {
    let all: i64 = shares.iter().map(|s| s.records).sum();
    let part = |s: &Share| if all > 0 { (sample as f64 * s.records as f64 / all as f64).ceil() as i64 } else { 0 };
    let start: Vec<(At, StartAt)> = shares
        .iter()
        .filter(|s| part(s) > 0)
        .map(|s| ((topic.to_owned(), s.partition), StartAt::BeforeEnd(part(s))))
        .collect();
    let mut remaining: BTreeMap<i32, i64> =
        shares.iter().map(|s| (s.partition, part(s))).filter(|(_, n)| *n > 0).to_map();
    let config = ConsumerConfig { reset: Some(StartAt::Earliest), ..ConsumerConfig::default() };
    let mut consumer = Consumer::assign(cluster.clone(), config, start).await?;
    let mut counts: HashMap<Option<Vec<u8>>, BTreeMap<i32, u64>> = HashMap::new();
    let started = Instant::now();
    let mut sampled = 0;
    while !remaining.is_empty() && started.elapsed() < SAMPLE_TIMEOUT {
        let polled = consumer.poll(Duration::from_secs(1)).await?;
        if polled.is_empty() {
            // No more records will come: transaction markers have offsets but are not delivered.
            let Some(stall) = consumer.stall() else { break };
            if stall.since.elapsed() >= cluster.config().api_timeout || started.elapsed() >= SAMPLE_TIMEOUT {
                return Err(stall.error.clone().into());
            }
        }
        for records in polled {
            let partition = records.partition;
            let Some(left) = remaining.get_mut(&partition) else { continue };
            records.for_each(|record| {
                let key = record.key.map(<[u8]>::to_vec);
                *counts.entry(key).or_default().entry(partition).or_default() += 1;
                sampled += 1;
                *left -= 1;
                *left > 0
            })?;
            if *left <= 0 {
                remaining.remove(&partition);
                consumer.drop_partition(topic, partition);
            }
        }
    }
    Ok((sampled, most_frequent(counts, wanted)))
}

fn most_frequent(counts: HashMap<Option<Vec<u8>>, BTreeMap<i32, u64>>, wanted: usize) -> Vec<HotKey> {
    let hex = |key: &[u8]| format!("0x{}", hex::encode(key));
    let hot = |(key, by_partition): (Option<Vec<u8>>, BTreeMap<i32, u64>)| HotKey {
        key: key.map(|key| String::from_utf8(key).unwrap_or_else(|binary| hex(binary.as_bytes()))),
        partition: by_partition.iter().max_by_key(|(_, n)| **n).map_or(-1, |(p, _)| *p),
        records: by_partition.values().sum(),
    };
    let mut keys: Vec<HotKey> = counts.into_iter().map(hot).collect();
    keys.sort_rows_by(|a, b| b.records.cmp(&a.records).then_with(|| a.key.cmp(&b.key)));
    keys.truncate(wanted);
    keys
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_relative_to_the_mean() {
        let share = |partition, records, rate| Share {
            partition,
            leader: None,
            records,
            bytes: None,
            records_per_second: rate,
            of_mean: 0.0,
            rate_of_mean: 0.0,
        };
        let mut shares = vec![share(0, 30, 0.0), share(1, 10, 0.0), share(2, 20, 6.0)];
        relate_to_mean(&mut shares);
        let reported: Vec<(f64, f64)> = shares.iter().map(|s| (s.of_mean, s.rate_of_mean)).collect();
        assert_eq!(reported, [(1.5, 0.0), (0.5, 0.0), (1.0, 3.0)]);
        let skew = Skew { topic: "t".into(), partitions: shares, sampled: 0, keys: vec![] };
        assert!((skew.worst() - 3.0).abs() < 1e-9);
    }

    #[test]
    fn the_most_frequent_keys_come_first() {
        let counts = HashMap::from([
            (Some(b"a".to_vec()), BTreeMap::from([(0, 5)])),
            (None, BTreeMap::from([(0, 1), (1, 8)])),
            (Some(b"b".to_vec()), BTreeMap::from([(1, 2)])),
        ]);
        let keys = most_frequent(counts, 2);
        assert_eq!(keys[0], HotKey { key: None, partition: 1, records: 9 });
        assert_eq!((keys[1].key.as_deref(), keys.len()), (Some("a"), 2));
    }
}
