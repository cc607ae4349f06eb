//! Verifies that replicas hold the same batches. Fetches each partition from all its replicas, and compares offsets and
//! checksums up to the high watermark.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;

use crate::{OpsError, Result, offsets};
use logbus_client::{At, ClientError, Cluster, Isolation, OffsetAt, Topics};
use logbus_model::ErrorCode;
use logbus_offline::dump::Batch;
use logbus_tasks::JoinSet;
use logbus_wire::batch::BatchError;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

/// The replica ID that may fetch from any replica without becoming a follower (`FetchRequest.DEBUGGING_CONSUMER_ID`).
const DEBUGGING_CONSUMER: i32 = -2;
/// Maximum response size. Only the per-partition limit applies.
const MAX_BYTES: i32 = i32::MAX;

/// The size and wait limits of a fetch.
#[derive(Clone, Copy, Debug)]
pub struct FetchLimits {
    /// Maximum bytes per partition.
    pub partition_bytes: i32,
    /// Maximum time that a broker may wait, in milliseconds.
    pub max_wait_ms: i32,
}

/// A difference between two replicas of a partition. The replica with the lower ID comes first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// Their batches end at different offsets.
    Offset {
        /// The partition.
        at: At,
        /// A replica, and its offset.
        first: (i32, i64),
        /// The other replica, and its offset.
        other: (i32, i64),
    },
    /// Batches that end at the same offset have different checksums.
    Checksum {
        /// The partition.
        at: At,
        /// The last offset of the batches.
        offset: i64,
        /// A replica, and its checksum.
        first: (i32, u32),
        /// The other replica, and its checksum.
        other: (i32, u32),
    },
}

/// The verification progress of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verified {
    /// The partition.
    pub at: At,
    /// The offset to continue from.
    pub offset: i64,
    /// Distance from that offset to the highest reported high watermark.
    pub lag: i64,
}

/// The fetch response of one replica.
#[derive(Clone, Debug)]
struct Fetched {
    high_watermark: i64,
    records: Bytes,
}

impl Fetched {
    /// The placeholder for a broker that did not respond.
    const NOTHING: Fetched = Fetched { high_watermark: -1, records: Bytes::new() };
}

/// A verification in progress.
#[derive(Debug)]
pub struct Verification {
    cluster: Cluster,
    limits: FetchLimits,
    /// The partitions, in the order in which they are compared.
    pub partitions: Vec<At>,
    by_broker: BTreeMap<i32, Vec<At>>,
    offsets: HashMap<At, i64>,
    unreadable: Option<ClientError>,
}

impl Verification {
    /// Looks up the replicas of the topics that match `wanted`. The verification is empty if none matches.
    pub async fn of_topics(
        cluster: &Cluster,
        limits: FetchLimits,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<Verification> {
        let metadata = cluster.metadata(Topics::All).await?;
        let mut found = Verification {
            cluster: cluster.clone(),
            limits,
            partitions: Vec::new(),
            by_broker: BTreeMap::new(),
            offsets: HashMap::new(),
            unreadable: None,
        };
        for topic in metadata.topics.into_values().filter(|t| t.error.is_ok() && wanted(&t.name)) {
            for partition in topic.partitions {
                let at = (topic.name.clone(), partition.index);
                for replica in partition.replicas {
                    found.by_broker.entry(replica).or_default().push(at.clone());
                }
                found.partitions.push(at);
            }
        }
        // A missing broker would silently leave nothing to compare with.
        if let Some(id) = found.by_broker.keys().find(|id| !metadata.brokers.contains_key(id)) {
            let text = format!("broker {id} is not available: all brokers must be up when a verification starts");
            return Err(OpsError::Invalid(text));
        }
        Ok(found)
    }

    /// Sets the start offset of each partition.
    ///
    /// # Errors
    /// [`OpsError`] if a partition has no such offset, or the lookup fails.
    pub async fn begin_at(&mut self, at: OffsetAt) -> Result<()> {
        for row in offsets::look_up(&self.cluster, &self.partitions, at, Isolation::ReadUncommitted).await? {
            let name = format!("{}-{}", row.topic, row.partition);
            let offset = match (row.offset, row.error) {
                (_, Some(code)) => return Err(ClientError::refused(name, code, None).into()),
                (None, None) => return Err(OpsError::Invalid(format!("{name} has no record at or after that time"))),
                (Some(offset), None) => offset,
            };
            self.offsets.insert((row.topic, row.partition), offset);
        }
        Ok(())
    }

    /// Fetches once from every replica and compares the batches. Calls `on_difference` for each difference, and stops
    /// if it returns false.
    pub async fn round(&mut self, mut on_difference: impl FnMut(Difference) -> bool) -> Vec<Verified> {
        let mut requests = JoinSet::new();
        for (&broker, partitions) in &self.by_broker {
            let cluster = self.cluster.clone();
            let request = self.request(partitions);
            let wait = Duration::from_millis(u64::try_from(self.limits.max_wait_ms).unwrap_or(0));
            let wait = wait + cluster.config().request_timeout;
            requests.spawn(async move { (broker, cluster.send_to(broker, &request, wait).await) });
        }
        let mut fetched: HashMap<At, BTreeMap<i32, Fetched>> = HashMap::new();
        while let Some(done) = requests.join_next().await {
            // A broker that is down delays only its own partitions.
            let Ok((broker, result)) = done else { continue };
            for at in self.by_broker.get(&broker).into_iter().flatten() {
                fetched.entry(at.clone()).or_default().insert(broker, Fetched::NOTHING);
            }
            for topic in result.into_iter().flat_map(|response| response.responses) {
                for p in topic.partitions {
                    let replica = fetched.get_mut(&(topic.topic.clone(), p.partition_index));
                    let replica = replica.and_then(|replicas| replicas.get_mut(&broker));
                    if let Some(replica) = replica.filter(|_| ErrorCode::from_code(p.error_code).is_ok()) {
                        replica.high_watermark = p.high_watermark;
                        replica.records = p.records.unwrap_or_default();
                    }
                }
            }
        }
        let mut verified = Vec::new();
        for at in &self.partitions {
            let from = self.offsets.get(at).copied().unwrap_or(-1);
            let Some(replicas) = fetched.get(at) else { continue };
            let (offset, go_on) = compare(at, from, replicas, &mut on_difference);
            self.offsets.insert(at.clone(), offset);
            for (id, replica) in replicas {
                // A later batch is reported once the comparison has reached it.
                if let Some(Err(source)) = entries(&replica.records).next() {
                    let partition = format!("replica {id} of {}-{}", at.0, at.1);
                    self.unreadable = Some(ClientError::Records { partition, offset, source });
                }
            }
            let highest = replicas.values().map(|replica| replica.high_watermark).max().unwrap_or(-1);
            verified.push(Verified { at: at.clone(), offset, lag: highest - offset });
            if !go_on {
                break;
            }
        }
        verified
    }

    /// Returns the error for a batch that cannot be parsed, if a round has found one. Its partition cannot advance.
    pub const fn unreadable(&self) -> Option<&ClientError> {
        self.unreadable.as_ref()
    }

    fn request(&self, partitions: &[At]) -> FetchRequest {
        let mut topics: BTreeMap<&str, Vec<FetchPartition>> = BTreeMap::new();
        for at in partitions {
            topics.entry(&at.0).or_default().push(FetchPartition {
                partition: at.1,
                fetch_offset: self.offsets.get(at).copied().unwrap_or(-1),
                log_start_offset: 0,
                partition_max_bytes: self.limits.partition_bytes,
                ..Default::default()
            });
        }
        let topic = |(name, partitions): (&str, _)| FetchTopic { topic: name.into(), partitions, ..Default::default() };
        FetchRequest {
            replica_id: DEBUGGING_CONSUMER,
            max_wait_ms: self.limits.max_wait_ms,
            min_bytes: 1,
            max_bytes: MAX_BYTES,
            topics: topics.into_iter().map(topic).collect(),
            ..Default::default()
        }
    }
}

/// Returns the last offset and the stored checksum of each complete batch, of any magic. Ends after an error.
fn entries(mut rest: &[u8]) -> impl Iterator<Item = Result<(i64, u32), BatchError>> {
    std::iter::from_fn(move || match Batch::parse(rest) {
        Ok(batch) => {
            rest = rest.get(batch.size_in_bytes()..)?;
            Some(Ok((batch.last_offset().0, batch.crc())))
        }
        Err(BatchError::Truncated { .. }) => None,
        Err(error) => {
            rest = &[];
            Some(Err(error))
        }
    })
}

/// Compares a partition's batches one by one, as far as all replicas have them. Returns the offset after the last
/// common batch, and whether to continue.
fn compare(
    at: &At,
    from: i64,
    replicas: &BTreeMap<i32, Fetched>,
    on_difference: &mut impl FnMut(Difference) -> bool,
) -> (i64, bool) {
    let mut logs: Vec<_> = replicas
        .iter()
        .map(|(id, replica)| (*id, replica.high_watermark, entries(&replica.records).map_while(|batch| batch.ok())))
        .collect();
    let mut verified = from;
    loop {
        let mut first: Option<(i32, i64, i64, u32)> = None;
        let mut in_all = !logs.is_empty();
        for (id, high_watermark, log) in &mut logs {
            let Some((offset, crc)) = log.next() else {
                in_all = false;
                continue;
            };
            // Replicas may differ above the high watermark.
            if offset >= *high_watermark {
                in_all = false;
                continue;
            }
            let differs = match first {
                None => {
                    first = Some((*id, offset, offset.saturating_add(1), crc));
                    continue;
                }
                Some((other, expected, ..)) if expected != offset => {
                    Difference::Offset { at: at.clone(), first: (other, expected), other: (*id, offset) }
                }
                Some((other, .., expected)) if expected != crc => {
                    Difference::Checksum { at: at.clone(), offset, first: (other, expected), other: (*id, crc) }
                }
                Some(_) => continue,
            };
            if !on_difference(differs) {
                return (verified, false);
            }
        }
        match first {
            Some((_, _, next, _)) if in_all => verified = next,
            _ => return (verified, true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};

    fn log(high_watermark: i64, batches: &[(i64, &[u8])]) -> Fetched {
        let mut records = Vec::new();
        for &(offset, value) in batches {
            let options = BuilderOptions { base_offset: Offset(offset), ..BuilderOptions::default() };
            let mut builder = BatchBuilder::new(options);
            let record =
                RecordToWrite { timestamp: TimestampMs(1_000), value: Some(value), ..RecordToWrite::default() };
            builder.append(&record);
            records.extend(builder.build().unwrap());
        }
        Fetched { high_watermark, records: records.into() }
    }

    fn compared(replicas: [Fetched; 2]) -> (i64, Vec<Difference>) {
        let replicas = [1, 2].into_iter().zip(replicas).collect();
        let mut differences = Vec::new();
        let (offset, _) = compare(&("t".to_owned(), 0), 5, &replicas, &mut |difference| {
            let goes_on = matches!(difference, Difference::Checksum { .. });
            differences.push(difference);
            goes_on
        });
        (offset, differences)
    }

    #[test]
    fn verifies_committed_batches_that_all_replicas_have() {
        let same: [(i64, &[u8]); 3] = [(5, b"a"), (6, b"b"), (7, b"c")];
        assert_eq!(compared([log(8, &same), log(8, &same)]), (8, vec![]));
        assert_eq!(compared([log(8, &same), log(7, &same)]), (7, vec![]), "above one replica's high watermark");
        assert_eq!(compared([log(8, &same), log(8, &same[..1])]), (6, vec![]), "not fetched from one replica");
        assert_eq!(compared([log(8, &same), Fetched::NOTHING]), (5, vec![]), "one replica did not respond");
    }

    #[test]
    fn compares_old_message_formats_by_their_own_checksums() {
        let segment = std::fs::read("../../../tests/data/fixtures/old-formats/v1-none.log").unwrap();
        let mut changed = segment.clone();
        changed[12] ^= 1;
        let replica = |bytes: &[u8]| Fetched { high_watermark: 5, records: Bytes::copy_from_slice(bytes) };
        let (offset, differences) = compared([replica(&segment), replica(&changed)]);
        assert_eq!(offset, 5);
        assert!(matches!(differences[..], [Difference::Checksum { offset: 0, .. }]), "{differences:?}");
    }

    #[test]
    fn continues_after_a_checksum_mismatch_and_stops_at_an_offset_mismatch() {
        let first_log: [(i64, &[u8]); 2] = [(5, b"a"), (6, b"b")];
        let second_log: [(i64, &[u8]); 2] = [(5, b"x"), (7, b"b")];
        let (offset, differences) = compared([log(8, &first_log), log(8, &second_log)]);
        assert_eq!(offset, 6);
        assert!(
            matches!(&differences[0], Difference::Checksum { offset: 5, first: (1, a), other: (2, b), .. } if a != b)
        );
        assert_eq!(differences[1..], [Difference::Offset { at: ("t".to_owned(), 0), first: (1, 6), other: (2, 7) }]);
    }
}
