//! Notices an end offset that went backward, which means that committed records were lost. This module is pure.

use std::collections::{BTreeMap, HashMap};

use super::events::is_other_topic;
use super::merge::find_topic;
use super::samples::{PartitionSample, TopicSample};
use logbus_findings::Rewind;
use logbus_model::Uuid;

/// How long an offset must stay lower. A new leader's high watermark lags until its followers have fetched.
const HOLD_MS: i64 = 12_000;
/// The same for an offset that cannot be lagging: there is no follower, or it has advanced twice. It leaves time for the
/// metadata to show a recreated topic, and new records may soon cover the difference.
const SHORT_HOLD_MS: i64 = 2_000;
/// How long the finding lasts.
const REPORT_MS: i64 = 3_600_000;

/// The end offsets seen so far, and those that went backward.
#[derive(Clone, Debug, Default)]
pub(super) struct Rewinds {
    topics: HashMap<String, Ends>,
    /// Each with its topic's ID and the time of its confirmation.
    found: BTreeMap<(String, i32), (Uuid, i64, Rewind)>,
}

#[derive(Clone, Debug)]
struct Ends {
    id: Uuid,
    /// The highest end offset and the last leader epoch of each partition, in the order of the samples.
    highest: Vec<(i64, i32)>,
    suspects: BTreeMap<i32, Suspect>,
}

/// An end offset that is below the highest one.
#[derive(Clone, Copy, Debug)]
struct Suspect {
    since: i64,
    first: i64,
    last: i64,
    advances: u32,
}

impl Rewinds {
    /// Adds a poll of the end offsets. `metadata_at` is the time of the last poll of the topics.
    pub(super) fn push(&mut self, topics: &[TopicSample], metadata_at: Option<i64>, at: i64) {
        let is_same =
            |name: &str, id: Uuid| find_topic(topics, name).is_some_and(|topic| !is_other_topic(id, topic.id));
        self.topics.retain(|name, ends| is_same(name, ends.id));
        self.found.retain(|(name, _), (id, confirmed, _)| is_same(name, *id) && at - *confirmed < REPORT_MS);
        for topic in topics {
            let Some(ends) = self.topics.get_mut(&topic.name) else {
                // This poll may have begun before the topic was recreated, so its offsets do not count.
                let ends = Ends { id: topic.id, highest: Vec::new(), suspects: BTreeMap::new() };
                self.topics.insert(topic.name.clone(), ends);
                continue;
            };
            ends.id = topic.id;
            ends.highest.resize(topic.partitions.len(), (0, -1));
            for (slot, partition) in topic.partitions.iter().enumerate() {
                if let Some((from_offset, Suspect { first, since, .. })) =
                    ends.observe(slot, partition, metadata_at, at)
                {
                    let name = topic.name.clone();
                    let partition = partition.index;
                    let rewind = Rewind { topic: name.clone(), partition, from_offset, to_offset: first, at_ms: since };
                    self.found.insert((name, partition), (topic.id, at, rewind));
                }
            }
        }
    }

    /// Returns the rewinds that are still reported, each with the time of its confirmation.
    pub(super) fn current(&self, now: i64) -> impl Iterator<Item = (i64, &Rewind)> {
        self.found.values().filter(move |(_, at, _)| now - at < REPORT_MS).map(|(_, at, rewind)| (*at, rewind))
    }

    /// Returns the part about the topics that `shows` selects.
    pub(super) fn of_topics(&self, shows: impl Fn(&str) -> bool) -> Rewinds {
        let mut visible = self.clone();
        visible.topics.retain(|name, _| shows(name));
        visible.found.retain(|(name, _), _| shows(name));
        visible
    }
}

impl Ends {
    /// Returns the earlier offset and the lower one, once it is certain that the end went backward.
    fn observe(
        &mut self,
        slot: usize,
        partition: &PartitionSample,
        metadata_at: Option<i64>,
        at: i64,
    ) -> Option<(i64, Suspect)> {
        let (highest, epoch) = &mut self.highest[slot];
        // Without topic IDs, only the epoch shows a recreated topic. A loss needs an election, which raises it.
        let may_be_recreated =
            self.id == Uuid::ZERO && (partition.leader_epoch <= 0 || partition.leader_epoch < *epoch);
        *epoch = partition.leader_epoch;
        if may_be_recreated {
            *highest = 0;
        }
        let end = partition.end.filter(|end| *end < *highest);
        let Some(end) = end else {
            // A missing sample proves nothing, and the next leader starts its own wait.
            *highest = partition.end.unwrap_or(*highest);
            self.suspects.remove(&partition.index);
            return None;
        };
        let suspect =
            self.suspects.entry(partition.index).or_insert(Suspect { since: at, first: end, last: end, advances: 0 });
        suspect.advances += u32::from(end > suspect.last);
        suspect.last = end;
        let hold = if partition.replicas.len() == 1 || suspect.advances >= 2 { SHORT_HOLD_MS } else { HOLD_MS };
        if at.min(metadata_at?) - suspect.since < hold {
            return None;
        }
        Some((std::mem::replace(highest, end), self.suspects.remove(&partition.index)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Polls every 5 s, each with a topic ID, a leader epoch and an end offset. Returns the reported offsets.
    fn after(polls: &[(u128, i32, Option<i64>)]) -> Vec<(i64, i64)> {
        let mut rewinds = Rewinds::default();
        let mut at = 0;
        for &(id, leader_epoch, end) in polls {
            at += 5_000;
            let partitions = vec![PartitionSample { leader_epoch, end, replicas: vec![1, 2], ..Default::default() }];
            rewinds.push(
                &[TopicSample { name: "t".into(), id: Uuid(id), partitions, ..Default::default() }],
                Some(at),
                at,
            );
        }
        assert_eq!(rewinds.current(at + REPORT_MS).count(), 0, "it ends by itself");
        rewinds.current(at).map(|(_, rewind)| (rewind.from_offset, rewind.to_offset)).collect()
    }

    #[test]
    fn an_end_offset_that_stays_lower_is_reported_even_after_new_records_cover_it() {
        for id in [0, 1] {
            let high = (id, 0, Some(90));
            let gap = (id, 1, None);
            let low = (id, 2, Some(40));
            assert_eq!(after(&[high, high, gap, low, low, low, low, (id, 2, Some(200))]), [(90, 40)]);
        }
        assert_eq!(after(&[90, 90, 40, 50, 60, 99].map(|end| (1, 1, Some(end)))), [(90, 40)]);
    }

    #[test]
    fn a_lagging_new_leader_and_missing_samples_are_no_loss() {
        let ends = [Some(90), Some(90), Some(80), Some(80), None, None, None, Some(80), Some(90)];
        assert_eq!(after(&ends.map(|end| (1, 1, end))), []);
    }

    #[test]
    fn a_recreated_topic_is_no_loss() {
        for (old, new) in [(1, 2), (0, 0)] {
            let high = (old, 3, Some(90));
            let low = (new, 0, Some(0));
            // The offsets and the metadata are polled separately, so either may show the new topic first.
            for between in [(old, 3, Some(0)), (new, 0, Some(90))] {
                assert_eq!(after(&[high, high, between, low, low, low, low, low]), []);
            }
        }
    }
}
