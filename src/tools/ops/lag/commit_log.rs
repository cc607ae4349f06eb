//! Reads the recent commits and membership changes of groups from `__consumer_offsets`.
//!
//! OffsetFetch returns no timestamps, and DescribeGroups returns no generation. The offsets topic has both, so it shows
//! what a sample of a few seconds cannot. Reading it needs the Read ACL on that topic, and some hosted services hide it.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use super::rebalances::Timeline;
use logbus_client::{
    At, Cluster, Consumer, ConsumerConfig, ErrorKind, Isolation, OffsetAt, Permission, StartAt, Topics, assignor,
};
use logbus_lag::{GroupHistory, HISTORY_MS};
use logbus_model::{CollectRows, OFFSETS_TOPIC, TimestampMs, partition_for_coordinator};
use logbus_wire::codec::Reader;
use logbus_wire::records::consumer_group::{ConsumerGroupMemberMetadataValue, MemberKey};
use logbus_wire::records::offsets::{GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue};
use logbus_wire::schema::Message;

/// How far back to look for the last run of a group that has no consumer.
pub(super) const LAST_RUN_MS: i64 = 24 * HISTORY_MS;
/// Limits on the number of records that are read, in total and per partition. A record has about 100 bytes.
const MAX_RECORDS: i64 = 200_000;
const MAX_RECORDS_PER_PARTITION: i64 = 50_000;
/// Limit on a fetch response, so that the records are never all in memory at once.
const FETCH_BYTES: i32 = 4 << 20;
const TIMEOUT: Duration = Duration::from_secs(3);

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

/// Returns the history of each group whose partition of the offsets topic could be read to its end in time.
pub(crate) async fn read(cluster: &Cluster, groups: &[&str]) -> HashMap<String, GroupHistory> {
    read_back(cluster, groups, HISTORY_MS).await
}

/// Like [`read`], for the last `window_ms`.
pub(super) async fn read_back(cluster: &Cluster, groups: &[&str], window_ms: i64) -> HashMap<String, GroupHistory> {
    let mut complete = HashMap::new();
    if !groups.is_empty() {
        // A group without a history is evaluated from the sample alone, so a failure here only makes verdicts unknown.
        let deadline = Instant::now() + TIMEOUT;
        let _ = timeout_at(deadline, read_into(cluster, groups, window_ms, &mut complete, &mut |_, _, _| {})).await;
    }
    complete
}

/// Returns the recent rebalances of a group that reads `topics`, or `None` if its records cannot all be read.
pub async fn timeline(cluster: &Cluster, group: &str, topics: &[String]) -> Option<Timeline> {
    let metadata = cluster.metadata(Topics::Named(topics)).await.ok()?;
    let names = metadata.topics.into_values().map(|topic| (topic.id, topic.name)).collect();
    let mut timeline = Timeline::default();
    let mut is_decoded = true;
    let mut complete = HashMap::new();
    let mut visit = |time_ms, key: &[u8], value: Option<&[u8]>| {
        is_decoded &= timeline.apply(group, &names, time_ms, key, value).is_some();
    };
    timeout_at(Instant::now() + TIMEOUT, read_into(cluster, &[group], HISTORY_MS, &mut complete, &mut visit))
        .await
        .ok()??;
    timeline.covered_from_ms = complete.get(group).filter(|_| is_decoded)?.covered_from_ms()?;
    Some(timeline)
}

/// A function that gets the time, the key and the value of each record.
type Visitor<'a> = &'a mut (dyn FnMut(i64, &[u8], Option<&[u8]>) + Send);

async fn read_into(
    cluster: &Cluster,
    groups: &[&str],
    window_ms: i64,
    complete: &mut HashMap<String, GroupHistory>,
    visit: Visitor<'_>,
) -> Option<()> {
    if !super::unread::may_read(cluster, OFFSETS_TOPIC) {
        return None;
    }
    let metadata = cluster.metadata(Topics::Named(&[OFFSETS_TOPIC.to_owned()])).await.ok()?;
    let partitions = &metadata.topics.get(OFFSETS_TOPIC)?.partitions;
    let count = i32::try_from(partitions.len()).ok()?;
    let mut histories: BTreeMap<i32, HashMap<String, GroupHistory>> = BTreeMap::new();
    for &group in groups {
        let of_partition = histories.entry(partition_for_coordinator(group, count)).or_default();
        of_partition.insert(group.to_owned(), GroupHistory::default());
    }
    histories.retain(|index, _| partitions.iter().any(|p| p.index == *index && p.leader >= 0));
    let mut scans = plan(cluster, histories.keys().copied().collect(), window_ms).await?;
    let mut finish = |histories: Option<HashMap<String, GroupHistory>>, scan: &Scan| {
        let covered = histories.into_iter().flatten();
        complete.extend(covered.map(|(group, history)| (group, history.covering(scan.covered_from_ms))));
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
    let mut consumer = Consumer::assign(cluster.clone(), config, starts).await.ok()?;
    while !scans.is_empty() {
        let polled = consumer.poll(Duration::from_millis(100)).await;
        if polled.as_ref().is_err_and(|error| error.kind() == ErrorKind::Denied) {
            cluster.record_denial(Permission::ReadTopic(OFFSETS_TOPIC.to_owned()));
        }
        for records in polled.ok()? {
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
            }
        }
        let is_done = |(at, next): &(&At, i64)| scans.get(&at.1).is_some_and(|scan| *next >= scan.end);
        let done: Vec<i32> = consumer.positions().filter(is_done).map(|(at, _)| at.1).collect();
        for index in done {
            consumer.drop_partition(OFFSETS_TOPIC, index);
            finish(histories.remove(&index), &scans.remove(&index)?);
        }
    }
    Some(())
}

fn offsets_partition(index: i32) -> At {
    (OFFSETS_TOPIC.to_owned(), index)
}

/// Chooses the offsets to read: those of the last `window_ms`, or the newest records if that is too much.
async fn plan(cluster: &Cluster, partitions: Vec<i32>, window_ms: i64) -> Option<BTreeMap<i32, Scan>> {
    let since = TimestampMs::now() + -window_ms;
    let list = |at: OffsetAt| {
        let wanted: Vec<_> = partitions.iter().map(|index| (offsets_partition(*index), at)).collect();
        cluster.list_offsets(wanted, Isolation::ReadUncommitted)
    };
    // The end comes first, so that a record that is appended in between is not missed.
    let ends = list(OffsetAt::Latest).await.ok()?;
    let firsts = list(OffsetAt::Time(since)).await.ok()?;
    let limit = (MAX_RECORDS / partitions.len().max(1) as i64).min(MAX_RECORDS_PER_PARTITION);
    let scan = |index: &i32| {
        let at = offsets_partition(*index);
        let first = firsts.get(&at)?.ok()?.offset;
        let end = ends.get(&at)?.ok()?.offset;
        let first = if first < 0 { end } else { first };
        let from = first.max(end - limit);
        Some((*index, Scan { from, end, covered_from_ms: (from == first).then_some(since.0) }))
    };
    Some(partitions.iter().filter_map(scan).to_map())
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
