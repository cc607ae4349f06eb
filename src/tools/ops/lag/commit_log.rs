//! Reads the recent commits and membership changes of groups from `__consumer_offsets`.
//!
//! OffsetFetch returns no timestamps, and DescribeGroups returns no generation. The offsets topic has both, so it shows
//! what a sample of a few seconds cannot. Reading it needs the Read ACL on that topic, and some hosted services hide it.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout};

use super::rebalances::Timeline;
use logbus_client::{
    At, ClientError, Cluster, Consumer, ConsumerConfig, ErrorKind, Isolation, OffsetAt, Permission, StartAt, assignor,
};
use logbus_lag::{ABANDONED_MS, GroupHistory, HISTORY_MS, ReadError};
use logbus_model::{CollectRows, ErrorCode, OFFSETS_TOPIC, TimestampMs, partition_for_coordinator};
use logbus_wire::codec::Reader;
use logbus_wire::records::consumer_group::{ConsumerGroupMemberMetadataValue, MemberKey};
use logbus_wire::records::offsets::{GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue};
use logbus_wire::schema::Message;

/// Limit on a fetch response, so that one arrives within the timeout on a slow link too.
const FETCH_BYTES: i32 = 1 << 20;
/// The time without progress after which a read is given up. The number of records limits its total time.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How much of the offsets topic to read. A record has about 100 bytes.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    window_ms: i64,
    /// The time that a read covers if it begins at the first record that the partition has ever had.
    whole_log_ms: i64,
    max_per_partition: i64,
    max_records: i64,
}

impl Extent {
    /// The last hour, within a budget that all groups share.
    pub const HOUR: Extent =
        Extent { window_ms: HISTORY_MS, whole_log_ms: HISTORY_MS, max_per_partition: 50_000, max_records: 200_000 };
    /// The latest commits. A group's budget does not depend on the other groups, so neither does its verdict.
    pub const LATEST: Extent =
        Extent { window_ms: HISTORY_MS, whole_log_ms: ABANDONED_MS, max_per_partition: 4_000, max_records: i64::MAX };
    /// The same for a group whose latest commits have not decided its verdict.
    const DEEP: Extent = Extent { window_ms: ABANDONED_MS, max_per_partition: 20_000, ..Extent::LATEST };
}

/// The result of a read.
#[derive(Debug, Default)]
pub struct Histories {
    /// The history of each group whose partition of the offsets topic was read to its end.
    pub complete: HashMap<String, GroupHistory>,
    /// The reason why other groups have none.
    pub error: Option<ReadError>,
}

impl Histories {
    /// Reads the histories of some groups.
    pub async fn read(cluster: &Cluster, groups: &[&str], extent: Extent) -> Histories {
        let mut histories = Histories::default();
        if !groups.is_empty()
            && let Err(error) = read_into(cluster, groups, extent, &mut histories, &mut |_, _, _| {}).await
        {
            histories.error = Some(error);
        }
        histories
    }

    /// Extends the histories of some groups to the time after which a group without a consumer is abandoned. A group
    /// keeps its history if that fails.
    pub async fn read_further_back(&mut self, cluster: &Cluster, groups: &[&str]) {
        self.complete.extend(Histories::read(cluster, groups, Extent::DEEP).await.complete);
    }
}

/// Record types, which are the first two bytes of a key.
const LEGACY_OFFSET_COMMIT: i16 = 0;
const OFFSET_COMMIT: i16 = 1;
const CLASSIC_GROUP: i16 = 2;
const CONSUMER_MEMBER: i16 = 5;
const STREAMS_MEMBER: i16 = 19;

/// The part of one partition that is still to be read.
struct Scan {
    from: i64,
    end: i64,
    /// The time from which every record is read. If the scan is clipped, its first record sets this.
    covered_from_ms: Option<i64>,
}

/// Returns the history of each group whose partition of the offsets topic could be read to its end.
pub(crate) async fn read(cluster: &Cluster, groups: &[&str]) -> HashMap<String, GroupHistory> {
    Histories::read(cluster, groups, Extent::HOUR).await.complete
}

/// Returns the recent rebalances of a group that reads `topics`, or `None` if its records cannot all be read.
pub async fn timeline(cluster: &Cluster, group: &str, topics: &[String]) -> Option<Timeline> {
    let metadata = cluster.recent_metadata(topics).await.ok()?;
    let names = metadata.topics.into_values().map(|topic| (topic.id, topic.name)).collect();
    let mut timeline = Timeline::default();
    let mut is_decoded = true;
    let mut histories = Histories::default();
    let mut visit = |time_ms, key: &[u8], value: Option<&[u8]>| {
        is_decoded &= timeline.apply(group, &names, time_ms, key, value).is_some();
    };
    read_into(cluster, &[group], Extent::HOUR, &mut histories, &mut visit).await.ok()?;
    timeline.covered_from_ms = histories.complete.get(group).filter(|_| is_decoded)?.covered_from_ms()?;
    Some(timeline)
}

/// A function that gets the time, the key and the value of each record.
type Visitor<'a> = &'a mut (dyn FnMut(i64, &[u8], Option<&[u8]>) + Send);

/// Waits for a request, and classifies its failure.
async fn request<T>(cluster: &Cluster, response: impl Future<Output = Result<T, ClientError>>) -> Result<T, ReadError> {
    match timeout(cluster.extend_for_latency(TIMEOUT), response).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) if error.kind() == ErrorKind::Denied => Err(ReadError::Denied),
        Ok(Err(_)) => Err(ReadError::Unavailable),
        Err(_) => Err(ReadError::TimedOut),
    }
}

async fn read_into(
    cluster: &Cluster,
    groups: &[&str],
    extent: Extent,
    result: &mut Histories,
    visit: Visitor<'_>,
) -> Result<(), ReadError> {
    if !super::unread::may_read(cluster, OFFSETS_TOPIC) {
        return Err(ReadError::Denied);
    }

    let metadata = request(cluster, cluster.recent_metadata(&[OFFSETS_TOPIC.to_owned()])).await?;
    let topic = metadata.topics.get(OFFSETS_TOPIC).ok_or(ReadError::Unavailable)?;
    if topic.error == ErrorCode::TopicAuthorizationFailed {
        return Err(ReadError::Denied);
    }
    let partitions = &topic.partitions;
    let count = i32::try_from(partitions.len()).ok().filter(|count| *count > 0).ok_or(ReadError::Unavailable)?;

    let mut histories: BTreeMap<i32, HashMap<String, GroupHistory>> = BTreeMap::new();
    for &group in groups {
        let of_partition = histories.entry(partition_for_coordinator(group, count)).or_default();
        of_partition.insert(group.to_owned(), GroupHistory::default());
    }
    histories.retain(|index, _| partitions.iter().any(|p| p.index == *index && p.leader >= 0));
    let mut scans = plan(cluster, histories.keys().copied().collect(), extent).await?;
    if groups.iter().any(|group| !scans.contains_key(&partition_for_coordinator(group, count))) {
        result.error = Some(ReadError::Unavailable);
    }

    let mut finish = |histories: Option<HashMap<String, GroupHistory>>, scan: &Scan| {
        for (group, history) in histories.into_iter().flatten() {
            result.complete.insert(group, history.covering(scan.covered_from_ms));
        }
    };
    for (index, scan) in scans.iter().filter(|(_, scan)| scan.from >= scan.end) {
        finish(histories.remove(index), scan);
    }
    scans.retain(|_, scan| scan.from < scan.end);
    let starts = scans.iter().map(|(index, scan)| (offsets_partition(*index), StartAt::Offset(scan.from))).collect();
    let config = ConsumerConfig {
        isolation: Isolation::ReadUncommitted,
        reset: None,
        max_bytes: FETCH_BYTES,
        max_wait: Duration::from_millis(50),
        ..ConsumerConfig::default()
    };
    let mut consumer = request(cluster, Consumer::assign(cluster.clone(), config, starts)).await?.without_prefetch();
    let mut progressed = Instant::now();
    while !scans.is_empty() {
        if progressed.elapsed() > cluster.extend_for_latency(TIMEOUT) {
            return Err(ReadError::TimedOut);
        }
        let polled = request(cluster, consumer.poll(Duration::from_millis(100))).await;
        if matches!(polled, Err(ReadError::Denied)) {
            cluster.record_denial(Permission::ReadTopic(OFFSETS_TOPIC.to_owned()));
        }

        for records in polled? {
            let index = records.partition;
            let (Some(scan), Some(groups)) = (scans.get_mut(&index), histories.get_mut(&index)) else { continue };
            let mut is_decoded = true;
            let visited = records.for_each(|record| {
                scan.covered_from_ms.get_or_insert(record.timestamp.0);
                visit(record.timestamp.0, record.key.unwrap_or_default(), record.value);
                is_decoded &= apply(groups, record.timestamp.0, record.key.unwrap_or_default(), record.value).is_some();
                true
            });
            // A record that cannot be decoded may be a commit, so this partition proves nothing.
            if visited.is_err() || !is_decoded {
                histories.remove(&index);
                result.error = Some(ReadError::Undecodable);
            }
            progressed = Instant::now();
        }

        let is_done = |(at, next): &(&At, i64)| scans.get(&at.1).is_some_and(|scan| *next >= scan.end);
        let done: Vec<i32> = consumer.positions().filter(is_done).map(|(at, _)| at.1).collect();
        for index in done {
            consumer.drop_partition(OFFSETS_TOPIC, index);
            if let Some(scan) = scans.remove(&index) {
                finish(histories.remove(&index), &scan);
            }
        }
    }
    Ok(())
}

fn offsets_partition(index: i32) -> At {
    (OFFSETS_TOPIC.to_owned(), index)
}

/// Chooses the offsets to read: those of the whole window, or the newest records if that is too much.
async fn plan(cluster: &Cluster, partitions: Vec<i32>, extent: Extent) -> Result<BTreeMap<i32, Scan>, ReadError> {
    let now = TimestampMs::now();
    let since = now + -extent.window_ms;
    let list = |at: OffsetAt| {
        let wanted: Vec<_> = partitions.iter().map(|index| (offsets_partition(*index), at)).collect();
        request(cluster, cluster.list_offsets(wanted, Isolation::ReadUncommitted))
    };
    let (ends, firsts) = tokio::try_join!(list(OffsetAt::Latest), list(OffsetAt::Time(since)))?;
    let limit = (extent.max_records / partitions.len().max(1) as i64).min(extent.max_per_partition);
    let scan = |index: &i32| {
        let at = offsets_partition(*index);
        let first = firsts.get(&at)?.ok()?.offset;
        let end = ends.get(&at)?.ok()?.offset;
        let first = if first < 0 { end } else { first };
        let from = first.max(end - limit);
        let covered_from_ms = now.0 - if from == 0 { extent.whole_log_ms } else { extent.window_ms };
        Some((*index, Scan { from, end, covered_from_ms: (from == first).then_some(covered_from_ms) }))
    };
    Ok(partitions.iter().filter_map(scan).to_map())
}

/// Adds a record to the history of its group. Returns `None` if the record cannot be decoded.
fn apply(groups: &mut HashMap<String, GroupHistory>, time_ms: i64, key: &[u8], value: Option<&[u8]>) -> Option<()> {
    let mut key = Reader::new(Bytes::copy_from_slice(key));
    match key.i16().ok()? {
        LEGACY_OFFSET_COMMIT | OFFSET_COMMIT => {
            let key = OffsetCommitKey::read(&mut key, 0).ok()?;
            let Some(history) = groups.get_mut(&key.group) else { return Some(()) };
            match value {
                Some(value) => {
                    history.commit(&key.topic, key.partition, time_ms, decode::<OffsetCommitValue>(value)?.offset)
                }
                None => history.delete_offset(&key.topic, key.partition),
            }
        }
        CLASSIC_GROUP => {
            let key = GroupMetadataKey::read(&mut key, 0).ok()?;
            // A tombstone also marks the switch to the consumer protocol, which the members survive.
            let (Some(history), Some(value)) = (groups.get_mut(&key.group), value) else { return Some(()) };
            let GroupMetadataValue { generation, members, .. } = decode(value)?;
            if generation <= 1 {
                history.create();
            }
            // Generation 0 is the empty group that the first JoinGroup creates. No member has left it.
            if generation == 0 {
                return Some(());
            }
            history.set_members(time_ms, members.iter().map(|member| member.member_id.clone()).collect());
            let members = members.into_iter().map(|member| {
                (member.member_id, assignor::decode_subscription(member.subscription).into_iter().flatten().collect())
            });
            history.subscribe(time_ms, members);
        }
        kind @ (CONSUMER_MEMBER | STREAMS_MEMBER) => {
            let key = MemberKey::read(&mut key, 0).ok()?;
            let Some(history) = groups.get_mut(&key.group_id) else { return Some(()) };
            match value {
                Some(_) => history.join(time_ms, key.member_id.clone()),
                None => history.leave(time_ms, &key.member_id),
            }
            if let Some(value) = value.filter(|_| kind == CONSUMER_MEMBER) {
                let topics = decode::<ConsumerGroupMemberMetadataValue>(value)?.subscribed_topic_names;
                history.subscribe(time_ms, [(key.member_id, topics)]);
            }
        }
        _ => {}
    }
    Some(())
}

/// Decodes a value that starts with its version.
pub(super) fn decode<M: Message>(value: &[u8]) -> Option<M> {
    let mut reader = Reader::new(Bytes::copy_from_slice(value));
    let version = reader.i16().ok().filter(|version| M::VERSIONS.contains(version))?;
    M::read(&mut reader, version).ok()
}
