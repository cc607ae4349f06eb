//! Finds the records that were copied after the last checkpoint.
//!
//! A killed run has sent records that its checkpoint does not cover. They are at the tail of the destination, where
//! recovery looks them up instead of sending them twice.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use sha2::{Digest, Sha256};

use crate::Result;
use logbus_client::{At, ClientError, Cluster, Consumer, ConsumerConfig, Isolation, OffsetAt, StartAt};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::Record;

/// A hash that identifies a record by its content.
pub(crate) type Fingerprint = [u8; 32];

/// The records at the tail of the destination partitions that may be copies.
#[derive(Debug, Default)]
pub(super) struct Tail {
    unmatched: BTreeMap<At, HashMap<Fingerprint, u32>>,
    /// Pairs of source and destination partition for which a record was missing. Order is preserved within a pair, so
    /// no later record was copied either.
    exhausted: BTreeSet<(i32, At)>,
}

/// Returns the fingerprint of a record. The timestamp is optional, because the destination may overwrite it.
pub(super) fn fingerprint<'a>(
    time: TimestampMs,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    with_time: bool,
) -> Fingerprint {
    let mut hash = Sha256::new();
    let mut part = |bytes: Option<&[u8]>| {
        hash.update(bytes.map_or(-1, |b| b.len() as i64).to_be_bytes());
        hash.update(bytes.unwrap_or_default());
    };
    if with_time {
        part(Some(&time.0.to_be_bytes()));
    }
    part(key);
    part(value);
    for (name, value) in headers {
        part(Some(name));
        part(value);
    }
    hash.finalize().into()
}

/// Returns the [`fingerprint`] of a fetched record.
pub(crate) fn record_fingerprint(record: &Record<'_>, with_time: bool) -> Fingerprint {
    let headers = record.headers.map(|header| (header.key, header.value));
    fingerprint(record.timestamp, record.key, record.value, headers, with_time)
}

impl Tail {
    /// Reads the destination partitions from the offsets in `ends` to their current end, or until `stop` is set.
    /// Ignores timestamps for the topics in `log_append_time_topics`.
    pub(super) async fn read(
        cluster: &Cluster,
        ends: &BTreeMap<At, i64>,
        log_append_time_topics: &BTreeSet<String>,
        stop: &AtomicBool,
    ) -> Result<Tail> {
        let mut tail = Tail::default();
        let wanted: Vec<(At, OffsetAt)> = ends.keys().map(|at| (at.clone(), OffsetAt::Latest)).collect();
        if wanted.is_empty() {
            return Ok(tail);
        }
        let now = cluster.list_offsets(wanted, Isolation::ReadUncommitted).await?;
        let mut unread: BTreeMap<At, i64> = BTreeMap::new();
        for (at, found) in now {
            match found {
                Ok(end) if end.offset > ends[&at] => drop(unread.insert(at, end.offset)),
                Ok(_) | Err(ErrorCode::UnknownTopicOrPartition) => {}
                // Skipping the partition would send duplicates.
                Err(code) => {
                    let subject = format!("cannot check which records were already copied to {}-{}", at.0, at.1);
                    return Err(ClientError::refused(subject, code, None).into());
                }
            }
        }
        if unread.is_empty() {
            return Ok(tail);
        }
        let config = ConsumerConfig { reset: Some(StartAt::Earliest), ..ConsumerConfig::default() };
        let start = unread.keys().map(|at| (at.clone(), StartAt::Offset(ends[at]))).collect();
        let mut consumer = Consumer::assign(cluster.clone(), config, start).await?;
        while !unread.is_empty() && !stop.load(Ordering::Acquire) {
            for records in consumer.poll(Duration::from_secs(1)).await? {
                let at = (records.topic.clone(), records.partition);
                let with_time = !log_append_time_topics.contains(&at.0);
                let seen = tail.unmatched.entry(at).or_default();
                records.for_each(|record| {
                    *seen.entry(record_fingerprint(record, with_time)).or_default() += 1;
                    true
                })?;
            }
            let done: Vec<At> = consumer
                .positions()
                .filter(|(at, next)| unread.get(*at).is_none_or(|end| next >= end))
                .map(|(at, _)| at.clone())
                .collect();
            for at in done {
                consumer.drop_partition(&at.0, at.1);
                unread.remove(&at);
            }
        }
        Ok(tail)
    }

    /// Returns whether the tail has no records.
    pub(super) fn is_empty(&self) -> bool {
        self.unmatched.is_empty()
    }

    /// Returns whether the record is already at the destination, and consumes the match. Set `in_order` if the killed
    /// run sent every record, so that nothing can follow a missing one.
    pub(super) fn take_match(&mut self, from: i32, to: &At, fingerprint: Fingerprint, in_order: bool) -> bool {
        let pair = (from, to.clone());
        if in_order && self.exhausted.contains(&pair) {
            return false;
        }
        let found = self.unmatched.get_mut(to).and_then(|left| left.get_mut(&fingerprint)).filter(|n| **n > 0);
        match found {
            Some(n) => {
                *n -= 1;
                true
            }
            None => {
                self.exhausted.insert(pair);
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_each_copy_once_and_stops_at_the_first_missing_record() {
        let to = ("t".to_owned(), 0);
        let mut tail = Tail {
            unmatched: BTreeMap::from([(to.clone(), HashMap::from([([1; 32], 2), ([2; 32], 1)]))]),
            ..Tail::default()
        };
        assert!(tail.take_match(0, &to, [1; 32], true) && tail.take_match(0, &to, [1; 32], true));
        assert!(!tail.take_match(0, &to, [1; 32], true), "only two were copied");
        assert!(!tail.take_match(0, &to, [2; 32], true), "nothing after a missing record was copied");
        assert!(tail.take_match(1, &to, [2; 32], true), "each source partition has its own order");
        let mut tail =
            Tail { unmatched: BTreeMap::from([(to.clone(), HashMap::from([([2; 32], 1)]))]), ..Tail::default() };
        assert!(
            !tail.take_match(0, &to, [1; 32], false) && tail.take_match(0, &to, [2; 32], false),
            "the first record was filtered out"
        );
    }
}
