//! Deletes old records from partitions (KIP-107).

use std::collections::BTreeMap;

use serde::Serialize;

use crate::{OpsError, Result, offsets};
use logbus_client::{
    At, Cluster, FetchOptions, Isolation, OffsetAt, PartitionFetch, Peeked, Target, Topics, lookup_error,
};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs};
use logbus_wire::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};

/// The result for one partition: its new log start offset, or an error.
pub type Deleted = Result<i64, ErrorCode>;

/// Deletes the records before the given offset in each partition.
pub async fn delete(cluster: &Cluster, before: &BTreeMap<At, i64>) -> Result<BTreeMap<At, Deleted>> {
    let names: Vec<String> = before.keys().map(|(topic, _)| topic.clone()).to_set().into_iter().collect();
    let mut found: BTreeMap<At, Deleted> = BTreeMap::new();
    // Leaders may change, so retry twice with fresh metadata.
    let mut pending: Vec<(At, i64)> = before.iter().map(|(at, offset)| (at.clone(), *offset)).collect();
    for last in [false, false, true] {
        let metadata = cluster.metadata(Topics::Named(&names)).await?;
        let (known, unknown): (Vec<_>, Vec<_>) = pending.into_iter().partition(|((topic, partition), _)| {
            let topic = metadata.topics.get(topic).filter(|t| t.error.is_ok());
            topic.is_some_and(|t| t.partitions.iter().any(|p| p.index == *partition))
        });
        for (at, _) in unknown {
            let topic = metadata.topics.get(&at.0).map_or(ErrorCode::UnknownTopicOrPartition, |t| t.error);
            found.insert(at, Err(if topic.is_ok() { ErrorCode::UnknownTopicOrPartition } else { topic }));
        }
        let (led, leaderless) = cluster.by_leader(known, |((topic, partition), _)| (topic.as_str(), *partition));
        let mut retry: Vec<((At, i64), ErrorCode)> =
            leaderless.into_iter().map(|item| (item, ErrorCode::LeaderNotAvailable)).collect();
        for (leader, items) in led {
            retry.extend(delete_at_leader(cluster, leader, items, &mut found).await?);
        }
        if last || retry.is_empty() {
            found.extend(retry.into_iter().map(|((at, _), code)| (at, Err(code))));
            break;
        }
        pending = retry.into_iter().map(|(item, _)| item).collect();
        tokio::time::sleep(cluster.config().retry_backoff).await;
    }
    Ok(found)
}

/// Sends the request to one leader. Returns the partitions to retry.
async fn delete_at_leader(
    cluster: &Cluster,
    leader: i32,
    items: Vec<(At, i64)>,
    found: &mut BTreeMap<At, Deleted>,
) -> Result<Vec<((At, i64), ErrorCode)>> {
    let mut topics: BTreeMap<&str, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for ((topic, partition), offset) in &items {
        topics.entry(topic).or_default().push(DeleteRecordsPartition { partition_index: *partition, offset: *offset });
    }
    let topic = |(name, partitions): (&str, _)| DeleteRecordsTopic { name: name.to_owned(), partitions };
    let timeout_ms = i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX);
    let request = DeleteRecordsRequest { topics: topics.into_iter().map(topic).collect(), timeout_ms };
    let response = match cluster.request(Target::Broker(leader), &request).await {
        Ok(response) => response,
        Err(e) if e.is_unreachable() => {
            return Ok(items.into_iter().map(|item| (item, ErrorCode::BrokerNotAvailable)).collect());
        }
        Err(e) => return Err(e.into()),
    };
    let mut retry = Vec::new();
    for (at, offset) in items {
        let partitions = response.topics.iter().filter(|t| t.name == at.0).flat_map(|t| &t.partitions);
        match partitions.into_iter().find(|p| p.partition_index == at.1) {
            None => drop(found.insert(at, Err(ErrorCode::UnknownServerError))),
            Some(p) => match ErrorCode::from_code(p.error_code) {
                ErrorCode::None => drop(found.insert(at, Ok(p.low_watermark))),
                code if Cluster::is_leadership_error(code) => retry.push(((at, offset), code)),
                code => drop(found.insert(at, Err(code))),
            },
        }
    }
    Ok(retry)
}

/// The position up to which a topic is trimmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrimTo {
    /// The first offset to keep.
    Offset(i64),
    /// The timestamp of the first record to keep.
    Time(TimestampMs),
    /// The current log end offset.
    End,
}

/// The offsets of a partition before and after a trim.
#[derive(Clone, Debug, Serialize)]
pub struct Trim {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The log start offset before the trim.
    pub start: i64,
    /// The log end offset.
    pub end: i64,
    /// The log start offset after the trim.
    pub to: i64,
    /// The error, if the trim failed.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "code_name")]
    pub error: Option<ErrorCode>,
}

fn code_name<S: serde::Serializer>(code: &Option<ErrorCode>, out: S) -> std::result::Result<S::Ok, S::Error> {
    out.serialize_str(code.map_or("", ErrorCode::name))
}

impl Trim {
    /// Returns the number of offsets that are deleted.
    pub fn records(&self) -> i64 {
        (self.to - self.start).max(0)
    }
}

/// Determines what a trim would delete. A broker deletes no record above the high watermark, so that counts as the end.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable, the topic or a partition does not exist, or the offset is past
/// the log end offset.
pub async fn plan(cluster: &Cluster, topic: &str, partitions: Option<&[i32]>, to: TrimTo) -> Result<Vec<Trim>> {
    let topics = [topic.to_owned()];
    let isolation = Isolation::ReadUncommitted;
    let get = async |at| offsets::get(cluster, &topics, partitions, at, isolation).await;
    let starts = get(OffsetAt::Earliest).await?;
    let ends = get(OffsetAt::Latest).await?;
    let targets = match to {
        TrimTo::Time(time) => Some(get(OffsetAt::Time(time)).await?),
        TrimTo::Offset(_) | TrimTo::End => None,
    };
    let mut plan = Vec::new();
    for (row, (start, end)) in starts.iter().zip(&ends).enumerate() {
        let name = format!("{topic}-{}", start.partition);
        let offset = |found: &offsets::LookedUp| {
            let code = found.error.unwrap_or(ErrorCode::UnknownServerError);
            found.offset.ok_or_else(|| lookup_error(&name, code))
        };
        let first = offset(start)?;
        let last = match is_catching_up(end) {
            true => Box::pin(fetch_high_watermark(cluster, topic, start.partition, first)).await?,
            false => offset(end)?,
        };
        let target = match to {
            TrimTo::Offset(offset) if offset > last && is_catching_up(end) => {
                return Err(OpsError::blocked(
                    format!("offset {offset} is past the high watermark {last} of {name}, whose followers are behind"),
                    format!("trim to offset {last} first, and again when the followers have caught up"),
                ));
            }
            TrimTo::Offset(offset) if offset > last => {
                return Err(OpsError::Invalid(format!("offset {offset} is past the log end offset {last} of {name}")));
            }
            TrimTo::Offset(offset) => offset,
            TrimTo::End => last,
            // If no record is at or after that time, all records are older.
            TrimTo::Time(_) => {
                let found = targets.as_ref().and_then(|rows| rows.get(row));
                // A leader that is catching up reports an error instead of no record.
                let is_older = is_catching_up(end) && found.is_some_and(is_catching_up);
                if let Some(code) = found.and_then(|found| found.error).filter(|_| !is_older) {
                    return Err(lookup_error(&name, code).into());
                }
                found.and_then(|found| found.offset).unwrap_or(last)
            }
        };
        let topic = topic.to_owned();
        let partition = start.partition;
        plan.push(Trim { topic, partition, start: first, end: last, to: target.max(first), error: None });
    }
    if let TrimTo::Time(_) = to {
        Box::pin(check_timestamps(cluster, &plan)).await?;
    }
    Ok(plan)
}

/// Returns whether a lookup failed because a new leader's high watermark has not reached the start of its epoch
/// (KIP-207). That lasts as long as its followers cannot fetch, for example because their disks are full.
fn is_catching_up(found: &offsets::LookedUp) -> bool {
    found.error == Some(ErrorCode::OffsetNotAvailable)
}

/// Returns the partitions of a plan whose leader's high watermark is still catching up. A trim leaves the records above it.
pub async fn catching_up(cluster: &Cluster, plan: &[Trim]) -> Result<Vec<At>> {
    let to_end = plan.iter().filter(|trim| trim.to == trim.end);
    let partitions = Vec::from_iter(to_end.map(|trim| (trim.topic.clone(), trim.partition)));
    let ends = offsets::look_up(cluster, &partitions, OffsetAt::Latest, Isolation::ReadUncommitted).await?;
    Ok(ends.into_iter().filter(is_catching_up).map(|end| (end.topic, end.partition)).collect())
}

/// Reads the high watermark from a fetch at `start`. Unlike ListOffsets, a fetch reports it while it is catching up.
async fn fetch_high_watermark(cluster: &Cluster, topic: &str, partition: i32, start: i64) -> Result<i64> {
    let name = format!("{topic}-{partition}");
    let described = cluster.topic(topic, false).await?;
    let leader = described.partitions.iter().find(|p| p.index == partition && p.leader >= 0).map(|p| p.leader);
    let leader = leader.ok_or_else(|| lookup_error(&name, ErrorCode::LeaderNotAvailable))?;

    let wanted = [PartitionFetch::new((topic.to_owned(), partition), start, 1)];
    let response = cluster.fetch_once(leader, &wanted, FetchOptions::default()).await?;
    let code = match response.responses.iter().flat_map(|topic| &topic.partitions).next() {
        Some(data) if data.error_code == 0 => return Ok(data.high_watermark),
        Some(data) => ErrorCode::from_code(data.error_code),
        None => ErrorCode::ThrottlingQuotaExceeded,
    };
    Err(OpsError::blocked(
        format!("the high watermark of {name} has not caught up, and a fetch cannot read it: {}", code.message()),
        "retry when the followers are in sync; to free a full disk before that, lower the topic's retention.ms",
    ))
}

/// Fails if the newest record that a trim by time deletes has no timestamp. A lookup by time skips such records, however
/// new they are.
async fn check_timestamps(cluster: &Cluster, plan: &[Trim]) -> Result<()> {
    let last =
        plan.iter().filter(|trim| trim.records() > 0).map(|trim| ((trim.topic.clone(), trim.partition), trim.to - 1));
    let last = Vec::from_iter(last);
    let timed = Vec::from_iter(last.iter().map(|(at, _)| (at.clone(), OffsetAt::Time(TimestampMs(0)))));
    // Only the lookup works without the Read ACL.
    let (peeked, first_timed) =
        tokio::join!(cluster.peek_times(&last), cluster.list_offsets(timed, Isolation::ReadUncommitted));
    let first_timed = first_timed?;
    let has_none = |(at, offset): &&(At, i64)| match peeked.get(at) {
        Some(Peeked::Written(timestamp)) => *timestamp < 0,
        Some(Peeked::Marker(_)) => false,
        None => {
            !first_timed.get(at).is_some_and(|first| first.is_ok_and(|first| (0..=*offset).contains(&first.offset)))
        }
    };
    let Some(((topic, partition), offset)) = last.iter().find(has_none) else { return Ok(()) };
    Err(OpsError::blocked(
        format!("the record at offset {offset} of {topic}-{partition} has no timestamp, so its age is unknown"),
        "trim this topic with --offset instead",
    ))
}

/// Applies a plan, and returns it with each partition's new log start offset.
pub async fn trim(cluster: &Cluster, mut plan: Vec<Trim>) -> Result<Vec<Trim>> {
    let changed = plan.iter().filter(|t| t.records() > 0);
    let before: BTreeMap<At, i64> = changed.map(|t| ((t.topic.clone(), t.partition), t.to)).to_map();
    let deleted = delete(cluster, &before).await?;
    for trim in &mut plan {
        match deleted.get(&(trim.topic.clone(), trim.partition)) {
            Some(Ok(low)) => trim.to = *low,
            Some(Err(code)) => (trim.to, trim.error) = (trim.start, Some(*code)),
            None => {}
        }
    }
    Ok(plan)
}
