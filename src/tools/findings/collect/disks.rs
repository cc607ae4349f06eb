//! Finds the fullest disk of each broker, and what fills it. It sends no request of its own.

mod relief;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Collected;
use crate::Fix;
use logbus_client::Metadata;
use logbus_ops::health::Facts;
use logbus_ops::log_dirs::LogDirDescription;

/// A poller follows the growth of a disk's topics from this many percentage points below the limit on.
const WATCH_MARGIN: f64 = 10.0;
/// A topic fills a disk by its growth if it needs the free space within this time.
const GROWTH_HORIZON_SECONDS: i64 = 24 * 3600;
/// It must also reach a quarter of the largest topic's size within this time. A smaller one has not filled the disk.
const SIZE_HORIZON_SECONDS: i64 = 3600;

/// The fullest disk of a broker. A poll has only the total, which hides a single full one. Recordings store it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Disk {
    pub(crate) broker: i32,
    pub(crate) used_percent: Option<f64>,
    pub(crate) content: DiskContent,
    /// The change that frees much of its space, if it is above the limit.
    pub(crate) fix: Option<Fix>,
}

impl Disk {
    pub(crate) fn is_above(&self, limit: f64) -> bool {
        self.used_percent.is_some_and(|used| used > limit)
    }
}

/// What fills a disk, as far as that is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskContent {
    /// The log directory.
    pub log_dir: Option<String>,
    /// The topic whose growth fills it, or else its largest.
    pub topic: Option<String>,
    /// The size of that topic on this disk.
    pub topic_bytes: Option<i64>,
    /// Its growth on this disk.
    pub bytes_per_second: Option<i64>,
    /// The client ID that writes most to it. Only logbus brokers report that.
    pub client: Option<String>,
    /// The used space outside the partitions of the log directory, if that is most of it.
    pub other_bytes: Option<i64>,
}

/// The free space of a disk, and the used space above its limit.
#[derive(Clone, Copy, Debug)]
struct Space {
    free_bytes: i64,
    excess_bytes: i64,
}

impl Space {
    fn of(dir: &LogDirDescription, limit: f64) -> Space {
        let excess_bytes = -relief::space_below(dir, limit).unwrap_or(0);
        Space { free_bytes: dir.usable_bytes.unwrap_or(0), excess_bytes }
    }
}

/// The replicas of one topic on a disk.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    replicas: usize,
    bytes: i64,
}

/// The topics in the log directories that were nearly full in the last survey, by broker and path.
#[derive(Debug, Default)]
pub(super) struct Memory {
    at_ms: i64,
    usage: BTreeMap<(i32, String), BTreeMap<String, Usage>>,
    /// Whether a size limit was withheld, because its topic had shrunk. It may have a new limit already.
    pub(super) needs_new_configs: bool,
}

impl Memory {
    /// Returns the growth of a topic since the last survey. A replica that has moved in was not written.
    fn growth(&self, dir: &(i32, String), topic: &str, now: Usage, now_ms: i64) -> Option<i64> {
        let before = self.usage.get(dir)?.get(topic).copied().unwrap_or(Usage { bytes: 0, ..now });
        let elapsed_ms = now_ms - self.at_ms;
        let is_comparable = elapsed_ms > 0 && before.replicas == now.replicas && before.bytes <= now.bytes;
        is_comparable.then(|| (now.bytes - before.bytes).saturating_mul(1_000) / elapsed_ms)
    }
}

/// Returns the fullest disk of each broker that reports its disk sizes.
pub(super) fn fullest(facts: &Facts) -> Vec<Disk> {
    let disk = |&broker: &i32| {
        let dir = fullest_dir(facts, broker)?;
        let content = DiskContent { log_dir: Some(dir.path.clone()), ..DiskContent::default() };
        Some(Disk { broker, used_percent: dir.used_percent(), content, fix: None })
    };
    facts.log_dirs.keys().filter_map(disk).collect()
}

fn fullest_dir(facts: &Facts, broker: i32) -> Option<&LogDirDescription> {
    let dirs = facts.log_dirs.get(&broker)?.iter().filter_map(|dir| Some((dir.used_percent()?, dir)));
    dirs.max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, dir)| dir)
}

/// Returns the disks, with the content and the fix of those above `limit`.
pub(super) fn explain(collected: &Collected, limit: f64, memory: &mut Memory) -> Vec<Disk> {
    let facts = &collected.inspection.facts;
    let before = std::mem::replace(memory, Memory { at_ms: facts.now_ms, ..Memory::default() });

    let mut disks = collected.disks.clone();
    for disk in disks.iter_mut().filter(|disk| disk.is_above(limit - WATCH_MARGIN)) {
        let Some(dir) = fullest_dir(facts, disk.broker) else { continue };
        let key = (disk.broker, dir.path.clone());
        let topics = usage_by_topic(dir, &collected.inspection.metadata);

        let growth = |topic: &str, usage: Usage| {
            before.growth(&key, topic, usage, facts.now_ms).or_else(|| reported_growth(collected, topic, usage))
        };
        if disk.is_above(limit)
            && let Some((topic, bytes, growth)) = filling_topic(&topics, Space::of(dir, limit), growth)
        {
            disk.content.other_bytes = other_bytes(dir);
            disk.content.topic = Some(topic.to_owned());
            disk.content.topic_bytes = Some(bytes);
            disk.content.bytes_per_second = growth;
            disk.content.client = main_client(collected, topic);
            disk.fix = relief::choose(collected, disk, dir, limit);

            let has_shrunk = before.usage.get(&key).and_then(|all| all.get(topic)).is_some_and(|old| old.bytes > bytes);
            if has_shrunk && matches!(disk.fix, Some(Fix::LimitTopicSize { .. })) {
                disk.fix = None;
                memory.needs_new_configs = true;
            }
        }
        memory.usage.insert(key, topics);
    }
    disks
}

/// Leaves out the topics that the metadata lacks, which ACLs or grants may hide.
fn usage_by_topic(dir: &LogDirDescription, metadata: &Metadata) -> BTreeMap<String, Usage> {
    let mut topics: BTreeMap<&str, Usage> = BTreeMap::new();
    for replica in dir.replicas.iter().filter(|replica| metadata.topics.contains_key(&replica.topic)) {
        let usage = topics.entry(&replica.topic).or_default();
        usage.replicas += 1;
        usage.bytes = usage.bytes.saturating_add(replica.size.max(0));
    }
    topics.into_iter().map(|(topic, usage)| (topic.to_owned(), usage)).collect()
}

fn other_bytes(dir: &LogDirDescription) -> Option<i64> {
    let own: i64 = dir.replicas.iter().map(|replica| replica.size.max(0)).fold(0, i64::saturating_add);
    Some(dir.total_bytes? - dir.usable_bytes? - own).filter(|other| *other > own)
}

/// Returns the topic that fills a disk, with its size and its growth.
fn filling_topic(
    topics: &BTreeMap<String, Usage>,
    space: Space,
    growth: impl Fn(&str, Usage) -> Option<i64>,
) -> Option<(&str, i64, Option<i64>)> {
    let with_records = topics.iter().filter(|(_, usage)| usage.bytes > 0);
    let all = Vec::from_iter(with_records.map(|(topic, usage)| (topic.as_str(), usage.bytes, growth(topic, *usage))));
    let largest = *all.iter().max_by_key(|(_, bytes, _)| *bytes)?;
    let fastest = *all.iter().max_by_key(|(_, _, growth)| *growth)?;

    let (_, largest_bytes, _) = largest;
    let (_, bytes, rate) = fastest;
    let growth_in = |seconds: i64| rate.unwrap_or(0).saturating_mul(seconds);
    let needs_the_space = growth_in(GROWTH_HORIZON_SECONDS) >= space.free_bytes.clamp(1, largest_bytes);
    let will_be_large = bytes.saturating_add(growth_in(SIZE_HORIZON_SECONDS)) >= largest_bytes / 4;
    let is_large = will_be_large && bytes >= space.excess_bytes;
    Some(if needs_the_space && is_large { fastest } else { largest })
}

/// Returns the client IDs that write to a topic on each broker, with their bytes per second.
fn writers<'a>(collected: &'a Collected, topic: &'a str) -> impl Iterator<Item = (&'a str, i64)> {
    let loads = &collected.loads;
    loads.writers.iter().flat_map(move |(broker, clients)| {
        let window_ms = loads.measured.loads.get(broker).map_or(1, |load| load.window_ms.max(1));
        clients.iter().filter_map(move |client| {
            let written = client.topics.iter().find(|each| each.name == topic && each.recent_bytes_in > 0)?;
            Some((client.client_id.as_str(), written.recent_bytes_in.saturating_mul(1_000) / window_ms))
        })
    })
}

/// Estimates a topic's growth on a disk from the traffic of its producers, and the disk's share of its partitions.
fn reported_growth(collected: &Collected, topic: &str, usage: Usage) -> Option<i64> {
    let partitions = collected.inspection.metadata.topics.get(topic)?.partitions.len().max(1);
    let rate = writers(collected, topic).map(|(_, rate)| rate).reduce(i64::saturating_add)?;
    Some(rate.saturating_mul(usage.replicas as i64) / partitions as i64)
}

fn main_client(collected: &Collected, topic: &str) -> Option<String> {
    let mut rates: BTreeMap<&str, i64> = BTreeMap::new();
    for (client_id, rate) in writers(collected, topic) {
        *rates.entry(client_id).or_default() += rate;
    }
    rates.into_iter().max_by_key(|(_, rate)| *rate).map(|(client_id, _)| client_id.to_owned())
}

#[cfg(test)]
mod tests;
