//! Reads `__remote_log_metadata`: only the partitions that are needed, and each record once.

pub(crate) mod coverage;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

pub(crate) use self::replay::{Attempts, Key, Replay};

use logbus_client::{
    At, ClientError, Cluster, ErrorKind, FetchOptions, FetchOutcome, FetchPosition, Isolation, OffsetAt,
    PartitionFetch, Permission, Topic, Topics,
};
use logbus_model::{CollectRows, ErrorCode, Uuid, format};
use logbus_tasks::JoinSet;
use logbus_tiering::{Event, METADATA_TOPIC, metadata_partition};
use logbus_wire::batch::{BatchError, RecordsIter, batches, validate_crc};
use logbus_wire::messages::fetch::PartitionData;

/// Time limit of one read. The next read continues where it ended.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_PARTITION_BYTES: i32 = 1 << 20;
const MAX_RESPONSE_BYTES: i32 = 4 << 20;
const MAX_DECOMPRESSED_BYTES: usize = 16 << 20;
/// The most segments that are kept in memory, at about 250 bytes each.
const MAX_SEGMENTS: usize = 250_000;
/// Time until a topic with more segments than that is read again.
const RETRY_TOO_LARGE_AFTER: Duration = Duration::from_secs(3_600);

const TRUNCATED: &str = "it was truncated during the read";

/// The reason why records were not read. It never names a tiered topic, so every user of the daemon may see it.
type Reason = String;

/// The records that have been read so far.
#[derive(Debug, Default)]
pub(crate) struct MetadataReader {
    pub(crate) replay: Replay,
    topic_id: Uuid,
    /// The position in each partition.
    positions: BTreeMap<i32, FetchPosition>,
    /// The partitions in which deleted records were skipped.
    trimmed: BTreeSet<i32>,
    too_large_at: Option<Instant>,
}

/// The result of a read.
#[derive(Debug, Default)]
pub(crate) struct Read {
    /// The metadata topic, if it could be described.
    pub(crate) topic: Option<Topic>,
    /// Whether the metadata topic is known not to exist.
    pub(crate) is_absent: bool,
    keys: BTreeMap<At, Key>,
    /// The reason why nothing was read.
    failure: Option<Reason>,
    /// The metadata partitions that were not read to their end.
    unread: BTreeMap<i32, Reason>,
}

impl Read {
    /// Returns a partition's key in the replay, if all its records have been read.
    pub(crate) fn key(&self, at: &At) -> Result<Key, Reason> {
        let unread = || self.unread.get(&self.metadata_partition(at)?);
        match self.failure.as_ref().or_else(unread) {
            Some(reason) => Err(format!("cannot read {METADATA_TOPIC}: {reason}")),
            None => self.keys.get(at).copied().ok_or_else(|| "the topic's ID is unavailable".to_owned()),
        }
    }

    /// Returns the index of the metadata partition that has a partition's records.
    pub(crate) fn metadata_partition(&self, at: &At) -> Option<i32> {
        let count = i32::try_from(self.topic.as_ref()?.partitions.len()).ok().filter(|count| *count > 0)?;
        Some(metadata_partition(*self.keys.get(at)?, count))
    }
}

impl MetadataReader {
    /// Reads the new records about `partitions`. The future may be dropped at any point.
    pub(crate) async fn read(&mut self, cluster: &Cluster, partitions: &[At]) -> Read {
        let deadline = Instant::now() + READ_TIMEOUT.min(cluster.config().request_timeout);
        let mut read = Read::default();
        match timeout_at(deadline, self.read_into(cluster, partitions, &mut read)).await {
            Ok(result) => read.failure = result.err(),
            Err(_) if read.topic.is_none() => read.failure = Some(timed_out()),
            Err(_) => {}
        }
        read
    }

    /// Returns whether records of a metadata partition were deleted before this reader got to them.
    pub(crate) fn is_trimmed(&self, index: i32) -> bool {
        self.trimmed.contains(&index)
    }

    async fn read_into(&mut self, cluster: &Cluster, partitions: &[At], read: &mut Read) -> Result<(), Reason> {
        let names: BTreeSet<&str> = partitions.iter().map(|at| at.0.as_str()).chain([METADATA_TOPIC]).to_set();
        let names: Vec<String> = names.into_iter().map(str::to_owned).collect();
        let topics = cluster.metadata(Topics::Named(&names)).await.map_err(|error| reason_of(&error))?.topics;
        let id = |name: &str| topics.get(name).map(|topic| topic.id).filter(|id| !id.is_zero());
        read.keys = partitions.iter().filter_map(|at| Some((at.clone(), (id(&at.0)?, at.1)))).collect();
        let topic =
            topics.get(METADATA_TOPIC).cloned().filter(|topic| topic.error != ErrorCode::UnknownTopicOrPartition);
        let Some(topic) = topic else {
            (*self, read.is_absent) = (MetadataReader::default(), true);
            return Ok(());
        };
        if topic.partitions.is_empty() {
            return Err(reason_of_code(topic.error));
        }
        if topic.id != self.topic_id {
            *self = MetadataReader { topic_id: topic.id, ..MetadataReader::default() };
        }
        read.topic = Some(topic);
        let mut pending: BTreeSet<i32> = partitions.iter().filter_map(|at| read.metadata_partition(at)).to_set();
        read.unread = pending.iter().map(|index| (*index, timed_out())).to_map();
        if cluster.was_denied(&read_permission()) {
            return Err(reason_of_code(ErrorCode::TopicAuthorizationFailed));
        }
        let too_large = || format!("it describes more than {} segments", format::grouped(MAX_SEGMENTS as u64));
        if self.too_large_at.is_some_and(|at| at.elapsed() < RETRY_TOO_LARGE_AFTER) {
            return Err(too_large());
        }
        while !pending.is_empty() {
            pending = self.fetch(cluster, pending, read).await?;
            if self.replay.len() > MAX_SEGMENTS {
                *self =
                    MetadataReader { topic_id: self.topic_id, too_large_at: Some(Instant::now()), ..Self::default() };
                return Err(too_large());
            }
        }
        Ok(())
    }

    /// Sends one request to each leader, and returns the partitions that have more records.
    async fn fetch(
        &mut self,
        cluster: &Cluster,
        pending: BTreeSet<i32>,
        read: &mut Read,
    ) -> Result<BTreeSet<i32>, Reason> {
        let (by_leader, leaderless) = cluster.by_leader(pending, |index| (METADATA_TOPIC, *index));
        read.unread.extend(leaderless.into_iter().map(|index| (index, reason_of_code(ErrorCode::LeaderNotAvailable))));
        let options =
            FetchOptions { max_bytes: MAX_RESPONSE_BYTES, timeout: Some(2 * READ_TIMEOUT), ..Default::default() };
        let mut requests = JoinSet::new();
        for (leader, indexes) in by_leader {
            let cluster = cluster.clone();
            let wanted = indexes.iter().map(|index| self.next_fetch(*index)).collect();
            requests.spawn(async move { (indexes, cluster.fetch(leader, wanted, options).await) });
        }
        let mut more = BTreeSet::new();
        while let Some(Ok((indexes, response))) = requests.join_next().await {
            let partitions = match response {
                Ok(fetched) => fetched.partitions,
                Err(error) => {
                    read.unread.extend(indexes.into_iter().map(|index| (index, reason_of(&error))));
                    continue;
                }
            };
            for ((_, index), outcome) in partitions {
                let is_complete = match outcome {
                    FetchOutcome::Records { data, position } => self.apply(&data, position),
                    FetchOutcome::Truncated(_) => Err(self.start_over()),
                    FetchOutcome::Failed(ErrorCode::OffsetOutOfRange) => {
                        self.skip_deleted(cluster, index).await.map(|()| false)
                    }
                    FetchOutcome::Failed(code) => {
                        if ErrorKind::of(code) == ErrorKind::Denied {
                            cluster.record_denial(read_permission());
                        }
                        Err(reason_of_code(code))
                    }
                };
                match is_complete {
                    Ok(true) => drop(read.unread.remove(&index)),
                    Ok(false) => drop(more.insert(index)),
                    Err(reason) if reason == TRUNCATED => return Err(reason),
                    Err(reason) => drop(read.unread.insert(index, reason)),
                }
            }
        }
        Ok(more)
    }

    fn position(&self, index: i32) -> FetchPosition {
        self.positions.get(&index).copied().unwrap_or(FetchPosition::new(0))
    }

    fn next_fetch(&self, index: i32) -> PartitionFetch {
        let position = self.position(index);
        let at = (METADATA_TOPIC.to_owned(), index);
        PartitionFetch { at, offset: position.offset, max_bytes: MAX_PARTITION_BYTES, position }
    }

    /// Forgets all records, because an unclean election has removed some that were already applied.
    fn start_over(&mut self) -> Reason {
        *self = MetadataReader { topic_id: self.topic_id, ..MetadataReader::default() };
        TRUNCATED.to_owned()
    }

    /// Applies the fetched records, and returns whether the partition has been read to its end.
    fn apply(&mut self, data: &PartitionData, from: FetchPosition) -> Result<bool, Reason> {
        let index = data.partition_index;
        let mut scratch = Vec::new();
        let position = self.positions.entry(index).or_insert(from);
        *position = from;

        let invalid =
            |offset: i64, error: &dyn std::fmt::Display| format!("partition {index}, offset {offset}: {error}");
        for batch in batches(data.records.as_deref().unwrap_or_default()) {
            let (header, bytes) = match batch {
                Err(BatchError::Truncated { .. }) => break,
                batch => batch.map_err(|error| invalid(position.offset, &error))?,
            };
            if !header.is_control() {
                validate_crc(bytes).map_err(|error| invalid(position.offset, &error))?;
                let records = RecordsIter::of(&header, bytes, &mut scratch, MAX_DECOMPRESSED_BYTES);
                for record in records.map_err(|error| invalid(position.offset, &error))? {
                    let record = record.map_err(|error| invalid(position.offset, &error))?;
                    if let Some(value) = record.value.filter(|_| record.offset.0 >= position.offset) {
                        self.replay.apply(Event::decode(value).map_err(|error| invalid(record.offset.0, &error))?);
                        position.offset = record.offset.0.saturating_add(1);
                        position.batch_epoch = header.leader_epoch.0;
                    }
                }
            }
            position.offset = header.next_offset().0.max(position.offset);
            position.batch_epoch = header.leader_epoch.0;
        }
        Ok(position.offset >= data.high_watermark)
    }

    /// Continues at the log start offset. Sizes stay exact only if the remaining records cover the whole remote log.
    async fn skip_deleted(&mut self, cluster: &Cluster, index: i32) -> Result<(), Reason> {
        let wanted = vec![((METADATA_TOPIC.to_owned(), index), OffsetAt::Earliest)];
        let found =
            cluster.list_offsets(wanted, Isolation::ReadUncommitted).await.map_err(|error| reason_of(&error))?;
        let start = found.into_values().next().unwrap_or(Err(ErrorCode::UnknownServerError)).map_err(reason_of_code)?;
        if start.offset <= self.position(index).offset {
            return Err(self.start_over());
        }
        self.positions.insert(index, FetchPosition::new(start.offset));
        self.trimmed.insert(index);
        Ok(())
    }
}

fn read_permission() -> Permission {
    Permission::ReadTopic(METADATA_TOPIC.to_owned())
}

fn timed_out() -> Reason {
    "its end was not reached in time".to_owned()
}

fn reason_of(error: &ClientError) -> Reason {
    match error.kind() {
        ErrorKind::Denied => reason_of_code(ErrorCode::TopicAuthorizationFailed),
        _ => error.code().map_or_else(|| "a broker did not respond".to_owned(), reason_of_code),
    }
}

fn reason_of_code(code: ErrorCode) -> Reason {
    match code {
        ErrorCode::TopicAuthorizationFailed => "this principal needs the Read ACL on it".to_owned(),
        ErrorCode::None | ErrorCode::LeaderNotAvailable => "a partition has no leader".to_owned(),
        code => format!("the broker returned {}", code.name()),
    }
}

#[cfg(test)]
pub(crate) mod tests;
