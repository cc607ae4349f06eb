//! Initial positions, and offset reset when a position is out of range.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::{Consumer, ReadWarning, StartAt};
use crate::offsets::At;
use crate::read_error::start_offset_error;
use crate::routing::is_leader_error;
use crate::{ClientError, FetchPosition, FoundOffset, LastRecords, OffsetAt, Result, committed};
use logbus_model::{CollectRows, ErrorCode};

/// The time limit for counting the last records of the partitions.
const COUNT_TIMEOUT: Duration = Duration::from_secs(10);

type FoundOffsets = BTreeMap<At, Result<FoundOffset, ErrorCode>>;

/// A partition that the consumer has failed to read for some time.
#[derive(Debug)]
pub struct Stall {
    /// The time of the first failure.
    pub since: Instant,
    /// The latest failure.
    pub error: ClientError,
}

/// The consumer's position in a partition.
#[derive(Debug)]
pub(super) struct Position {
    pub(super) fetch: FetchPosition,
    pub(super) consumed: i64,
    pub(super) busy: bool,
    pub(super) is_paused: bool,
    /// Whether the last fetch has reached the end of the log.
    pub(super) is_at_end: bool,
    /// The start position, until the leader has resolved it to an offset.
    pub(super) start: Option<StartAt>,
    /// Set until the partition returns records, or is read to its end.
    pub(super) stall: Option<Box<Stall>>,
}

impl Position {
    pub(super) const fn at(offset: i64) -> Position {
        Position::after(FetchPosition::new(offset))
    }

    const fn after(fetch: FetchPosition) -> Position {
        Position {
            fetch,
            consumed: fetch.offset,
            busy: false,
            is_paused: false,
            is_at_end: false,
            start: None,
            stall: None,
        }
    }

    pub(super) fn unknown(start: StartAt) -> Position {
        Position { start: Some(start), ..Position::at(-1) }
    }

    /// Records a failure that the consumer retries.
    pub(super) fn record_stall(&mut self, error: ClientError) {
        let since = self.stall.as_ref().map_or_else(Instant::now, |stall| stall.since);
        self.stall = Some(Box::new(Stall { since, error }));
    }
}

impl Consumer {
    /// Resolves the positions of manually assigned partitions. Each must exist and have a leader.
    pub(super) async fn resolve(&mut self, wanted: Vec<(At, StartAt)>) -> Result<BTreeMap<At, Position>> {
        let mut by_topic: BTreeMap<&String, Vec<i32>> = BTreeMap::new();
        wanted.iter().for_each(|((topic, partition), _)| by_topic.entry(topic).or_default().push(*partition));
        if !by_topic.is_empty() {
            self.cluster.recent_metadata(&Vec::from_iter(by_topic.keys().copied().cloned())).await?;
        }
        for (topic, partitions) in by_topic {
            let known = self.cluster.topic(topic, false).await?.partitions.len() as i32;
            if let Some(p) = partitions.iter().find(|p| !(0..known).contains(p)) {
                let text =
                    format!("partition {p} does not exist: the topic has {}", logbus_model::plural(known, "partition"));
                return Err(ClientError::refused(topic, ErrorCode::UnknownTopicOrPartition, Some(text)));
            }
        }
        let position = |(at, offset): (At, Result<i64, ErrorCode>)| match offset {
            Ok(offset) => Ok((at, Position::at(offset))),
            Err(code) => Err(start_offset_error(&at, code)),
        };
        self.resolve_offsets(wanted).await?.into_iter().map(position).try_to_map()
    }

    /// Initializes the positions of newly assigned partitions from their committed offsets, or by `auto.offset.reset`.
    pub(super) async fn init_positions(&mut self, group: &str, assignment: &[At]) -> Result<()> {
        if assignment.is_empty() {
            return Ok(());
        }
        let committed = committed::fetch(&self.cluster, group, Some(assignment)).await?;
        for at in assignment {
            let position = match committed.get(at) {
                Some(Ok(found)) if found.offset >= 0 => {
                    Position::after(FetchPosition::after_batch(found.offset, found.leader_epoch))
                }
                Some(Err(code)) => {
                    let subject = format!("cannot read the committed offset of {}-{}", at.0, at.1);
                    return Err(ClientError::refused(subject, *code, None));
                }
                _ if self.new_partitions.as_ref().is_some_and(|new| new.contains(at)) => {
                    Position::unknown(StartAt::Earliest)
                }
                _ => Position::unknown(self.config.reset.ok_or_else(|| {
                    let text = "there is no committed offset and auto.offset.reset=none".to_owned();
                    ClientError::refused(format!("{}-{}", at.0, at.1), ErrorCode::OffsetOutOfRange, Some(text))
                })?),
            };
            self.positions.insert(at.clone(), position);
        }
        self.next_offset_lookup = None;
        self.resolve_start_offsets().await
    }

    /// Resets out-of-range positions according to `auto.offset.reset`.
    pub(super) async fn reset(&mut self, out_of_range: &[At]) -> Result<()> {
        for at in out_of_range {
            let Some(position) = self.positions.get_mut(at) else { continue };
            position.is_at_end = false;
            position.start = Some(self.config.out_of_range.or(self.config.reset).ok_or_else(|| {
                let offset = position.fetch.offset;
                let text = format!("offset {offset} is out of range, and no offset reset policy is set");
                ClientError::refused(format!("{}-{}", at.0, at.1), ErrorCode::OffsetOutOfRange, Some(text))
            })?);
        }
        self.next_offset_lookup = None;
        self.resolve_start_offsets().await
    }

    /// Looks up the start offsets that are still unknown. A partition without a leader is retried later and does not
    /// block the others.
    pub(super) async fn resolve_start_offsets(&mut self) -> Result<()> {
        let read = self.positions.iter().filter(|(_, position)| position.start.is_some() && !position.is_paused);
        let unknown: Vec<(At, StartAt)> =
            read.filter_map(|(at, position)| Some((at.clone(), position.start?))).collect();
        if unknown.is_empty() {
            self.next_offset_lookup = None;
        }
        if unknown.is_empty() || self.next_offset_lookup.is_some_and(|at| at > Instant::now()) {
            return Ok(());
        }
        let has_leader = |((topic, partition), _): &(At, StartAt)| self.cluster.leader(topic, *partition).is_some();
        let topics: BTreeSet<String> =
            unknown.iter().filter(|at| !has_leader(at)).map(|((t, _), _)| t.clone()).to_set();
        self.cluster.refresh_leaders(&topics.into_iter().collect::<Vec<_>>()).await?;
        let (with_leader, leaderless): (Vec<_>, Vec<_>) = unknown.into_iter().partition(has_leader);
        let leaderless = leaderless.into_iter().map(|(at, _)| (at, Err(ErrorCode::LeaderNotAvailable)));
        let resolved = self.resolve_offsets(with_leader).await?;
        for (at, offset) in resolved.into_iter().chain(leaderless) {
            match offset {
                Ok(to) => {
                    let old = self.positions.insert(at.clone(), Position::at(to));
                    match old.map(|old| old.fetch.offset) {
                        Some(from) if from > to => self.warnings.push(ReadWarning::BeyondEnd { at, from, to }),
                        Some(from @ 0..) if from < to => self.warnings.push(ReadWarning::Deleted { at, from, to }),
                        _ => {}
                    }
                }
                Err(code) if is_leader_error(code) => {
                    if let Some(position) = self.positions.get_mut(&at) {
                        position.record_stall(start_offset_error(&at, code));
                    }
                }
                Err(code) => return Err(start_offset_error(&at, code)),
            }
        }
        let has_unresolved = self.positions.values().any(|position| position.start.is_some());
        self.next_offset_lookup = has_unresolved.then(|| Instant::now() + self.cluster.config().retry_backoff);
        Ok(())
    }

    /// Resolves each start position to an offset, or to the leader's error code.
    async fn resolve_offsets(&mut self, wanted: Vec<(At, StartAt)>) -> Result<BTreeMap<At, Result<i64, ErrorCode>>> {
        let spec = |start: StartAt| match start {
            StartAt::Earliest => Some(OffsetAt::Earliest),
            StartAt::Latest | StartAt::BeforeEnd(_) => Some(OffsetAt::Latest),
            StartAt::Time(at) => Some(OffsetAt::Time(at)),
            StartAt::Offset(_) => None,
        };
        let specs = wanted.iter().filter_map(|(at, start)| Some((at.clone(), spec(*start)?))).collect();
        let found = self.list_offsets(specs).await?;
        let need_more = |(at, start): &(At, StartAt)| match (start, found.get(at)) {
            (StartAt::BeforeEnd(_), _) => Some((at.clone(), OffsetAt::Earliest)),
            (StartAt::Time(_), Some(Ok(found))) if found.offset < 0 => Some((at.clone(), OffsetAt::Latest)),
            _ => None,
        };
        let bounds = self.list_offsets(wanted.iter().filter_map(need_more).collect()).await?;

        let mut offsets = BTreeMap::new();
        let mut to_count = Vec::new();
        for (at, start) in wanted {
            let offset_in =
                |responses: &FoundOffsets| responses.get(&at).map_or(Ok(-1), |found| found.map(|found| found.offset));
            let offset = match (start, offset_in(&found), offset_in(&bounds)) {
                (StartAt::Offset(offset), ..) => Ok(offset),
                (StartAt::BeforeEnd(count), Ok(end), Ok(log_start)) => {
                    to_count.push(LastRecords { at, log: log_start..end, count });
                    continue;
                }
                (StartAt::BeforeEnd(_), Ok(_), Err(code)) => Err(code),
                (StartAt::Time(_), Ok(..0), end) => end,
                (_, offset, _) => offset,
            };
            offsets.insert(at, offset);
        }

        let starts = self.cluster.find_last_records(to_count.clone(), self.config.isolation, COUNT_TIMEOUT).await;
        for LastRecords { at, count, .. } in to_count {
            let Some(start) = starts.get(&at) else { continue };
            if !start.is_exact {
                self.warnings.push(ReadWarning::NotCounted { at: at.clone(), count });
            }
            offsets.insert(at, Ok(start.offset));
        }
        Ok(offsets)
    }

    async fn list_offsets(&self, specs: Vec<(At, OffsetAt)>) -> Result<FoundOffsets> {
        if specs.is_empty() {
            return Ok(FoundOffsets::new());
        }
        let found = self.cluster.list_offsets(specs, self.config.isolation).await?;
        let unavailable = found.iter().filter(|(_, found)| **found == Err(ErrorCode::BrokerNotAvailable));
        self.cluster.check_way_to_leaders(&Vec::from_iter(unavailable.map(|(at, _)| at.clone()))).await?;
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicI32, Ordering};

    use super::*;
    use crate::{ConsumerConfig, scripted};
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::list_offsets::{
        ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopicResponse,
    };
    use logbus_wire::messages::offset_fetch::OffsetFetchResponse;

    /// Returns a response in which every log starts at offset 7.
    fn starts(request: ListOffsetsRequest) -> ListOffsetsResponse {
        let topics = request.topics.into_iter().map(|topic| {
            let partition =
                |partition_index| ListOffsetsPartitionResponse { partition_index, offset: 7, ..Default::default() };
            let partitions = topic.partitions.iter().map(|p| partition(p.partition_index)).collect();
            ListOffsetsTopicResponse { name: topic.name, partitions }
        });
        ListOffsetsResponse { topics: topics.collect(), ..Default::default() }
    }

    #[tokio::test]
    async fn a_leaderless_partition_does_not_block_the_others() {
        let leader = Arc::new(AtomicI32::new(-1));
        let reported = Arc::clone(&leader);
        let cluster = scripted::cluster(move |specs| match specs.key {
            ApiKey::Metadata => {
                specs.metadata(&[scripted::topic("t", &[scripted::NODE, reported.load(Ordering::Relaxed)])])
            }
            ApiKey::OffsetFetch => specs.answer(&OffsetFetchResponse::default()),
            ApiKey::ListOffsets => specs.answer(&starts(specs.read())),
            _ => None,
        });
        let mut consumer = Consumer::empty(cluster.await, ConsumerConfig::default());
        consumer.init_positions("g", &[("t".into(), 0), ("t".into(), 1)]).await.unwrap();
        let offsets = |consumer: &Consumer| consumer.positions().map(|(_, offset)| offset).collect::<Vec<_>>();
        assert_eq!(offsets(&consumer), [7, -1]);
        assert_eq!(consumer.stall().unwrap().error.code(), Some(ErrorCode::LeaderNotAvailable));

        leader.store(scripted::NODE, Ordering::Relaxed);
        consumer.next_offset_lookup = None;
        consumer.resolve_start_offsets().await.unwrap();
        assert_eq!(offsets(&consumer), [7, 7]);
        assert!(consumer.stall().is_none());
        assert!(consumer.next_offset_lookup.is_none(), "no offsets are left to look up");
    }
}
