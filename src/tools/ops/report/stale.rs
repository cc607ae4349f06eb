//! Finds topics and groups that appear unused, from what the protocol reports: the last record's timestamp, group
//! members and their subscriptions, committed offsets, the last hour of the offsets topic, and the client tables.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use serde::Serialize;

use crate::Result;
use crate::configs::{self, Resource};
use crate::groups::{self, DescribedGroup, PartitionLag};
use crate::load::RecentReaders;
use crate::topics::{self, ListedTopic};
use crate::usage;
use logbus_client::shortfall::{HEALTH_HINT, OptionalRead as _, Part, Partial, Shortfall};
use logbus_client::{At, Capability, ClientError, Cluster, ErrorKind, Isolation, OffsetAt, Topics};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs, plural};

/// The kind of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Topic,
    Group,
}

/// The reason why a resource appears unused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
pub enum StaleReason {
    /// The topic's last record is older than the threshold, and no group reads it.
    Idle,
    /// The topic is empty, and no group reads it.
    NoRecords,
    /// The group has no members, and its topics were deleted.
    TopicsGone,
    /// The group has no members, and has a lag.
    LeftBehind {
        /// The lag in records.
        lag: i64,
    },
    /// The group has no members, and its topics receive no records.
    NothingToRead,
    /// The group has neither members nor offsets.
    Nothing,
}

/// A resource that appears unused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Stale {
    /// The kind of resource.
    pub kind: Kind,
    /// The resource name.
    pub name: String,
    /// The reason.
    #[serde(flatten)]
    pub why: StaleReason,
    /// Timestamp of the last record in the topic or the group's topics, in milliseconds since the Unix epoch.
    pub last_record_ms: Option<i64>,
    /// Size of a topic's leader replicas in bytes.
    pub bytes: Option<i64>,
    /// Whether the topic is compacted. Schema registries and connectors keep state in such topics: they read without a
    /// group and write rarely.
    pub compacted: bool,
    /// Whether the brokers have set or limited the topic's timestamps, so that they show when its records arrived.
    pub has_known_age: bool,
    /// The reason why it may be in use after all.
    pub doubt: Option<&'static str>,
}

/// Time between two polls of the log end offsets.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Time between two polls of committed offsets: more than the default `auto.commit.interval.ms`.
const COMMIT_SAMPLE: Duration = Duration::from_secs(6);

/// The state of a group that this report needs.
#[derive(Clone, Debug, Default)]
struct Reader {
    name: String,
    is_active: bool,
    /// Topics that its members subscribe to or are assigned.
    member_topics: BTreeSet<String>,
    /// Its committed offsets, or a share group's start offsets.
    committed: Vec<PartitionLag>,
    /// Whether it has consumed a record that is newer than the threshold.
    has_read_recently: bool,
    /// Whether it has unread records that are older than the threshold.
    has_old_lag: bool,
    /// Whether it has offsets, and the offsets topic does not rule out a consumer within the threshold.
    may_be_in_use: bool,
}

impl Reader {
    fn new(group: DescribedGroup, rows: Vec<PartitionLag>) -> Reader {
        let mut of_members = BTreeSet::new();
        for member in group.members {
            of_members.extend(member.subscribed);
            of_members.extend(member.assignment.into_iter().chain(member.target).map(|(topic, _)| topic));
        }
        Reader {
            is_active: !matches!(group.state.as_str(), "Empty" | "Dead"),
            name: group.group,
            member_topics: of_members,
            committed: rows.into_iter().filter(|row| row.committed.is_some()).collect(),
            has_read_recently: false,
            has_old_lag: false,
            may_be_in_use: false,
        }
    }

    fn topics(&self) -> BTreeSet<&str> {
        let committed = self.committed.iter().map(|row| row.topic.as_str());
        committed.chain(self.member_topics.iter().map(String::as_str)).to_set()
    }
}

/// Finds the topics and groups that appear unused. With a shortfall in the groups, no topics are reported, because those
/// groups may read any topic.
pub async fn stale(cluster: &Cluster, older_than_ms: i64, now_ms: i64) -> Result<Partial<Vec<Stale>>> {
    let mut topics = topics::list(cluster, false, topics::Figures::Sizes).await?;
    let (mut readers, mut failures) = describe_readers(cluster).await?.into_parts();
    let before_ms = now_ms - older_than_ms;

    // A hidden group may consume any topic, and a group's offsets for hidden topics are left out.
    // Only a principal that may list the ACLs can rule out a deny rule for one of them.
    let visibility = cluster.visibility().await?;
    if let Err(error) = visibility.require("cannot tell what is unused") {
        failures.retain(|failure| failure.kind() != ErrorKind::Denied);
        failures.push(Shortfall::of_error(Part::Groups, error));
        readers.retain(|_| visibility.all_topics && visibility.cluster);
    }

    let has_lookup = cluster.supports(Capability::OffsetSpec(OffsetAt::MaxTimestamp)).await?;
    // That lookup does not cover remote storage, whose metadata may be unreadable.
    let is_unknown = |topic: &&mut ListedTopic| {
        !has_lookup || (topic.detail.last_record_ms.is_none() && topic.detail.records > Some(0))
    };
    let mut unknown: Vec<&mut ListedTopic> = topics.iter_mut().filter(is_unknown).collect();
    if !unknown.is_empty() {
        find_last_records(cluster, &mut unknown, before_ms).await?;
    }

    check_recent_activity(cluster, &mut readers, before_ms).await?;
    failures.extend(find_consumers(cluster, &mut readers, before_ms).await);

    let mut stale = classify(&topics, &readers, before_ms);
    stale.retain(|one| failures.is_empty() || one.kind == Kind::Group);
    recheck_topics(cluster, &mut stale, before_ms).await?;
    add_doubts(&mut stale, &readers, &emptied(cluster, &topics).await?);
    drop_fetched(cluster, &mut stale, older_than_ms).await;
    Ok(Partial::new(stale, offline_shortfall(&topics).into_iter().chain(failures).collect()))
}

/// Drops the topics that a client fetches from, because a consumer needs neither a group nor commits.
async fn drop_fetched(cluster: &Cluster, stale: &mut Vec<Stale>, older_than_ms: i64) {
    const UNKNOWN: &str = "the brokers do not report all consumers without a group";
    if stale.iter().all(|one| one.kind == Kind::Group) {
        return;
    }

    let clients = RecentReaders::find(cluster, Duration::from_millis(older_than_ms.max(0) as u64)).await;
    stale.retain(|one| one.kind == Kind::Group || clients.of(&one.name).is_empty());
    if !clients.is_complete {
        stale.iter_mut().filter(|one| one.kind == Kind::Topic).for_each(|one| one.doubt = one.doubt.or(Some(UNKNOWN)));
    }
}

/// Reports the topics with an offline partition. Neither they nor their groups can be checked.
fn offline_shortfall(topics: &[ListedTopic]) -> Option<Shortfall> {
    let offline = Vec::from_iter(topics.iter().filter(|topic| topic.offline > 0));
    let first = &offline.first()?.name;

    let fact = format!("cannot check {} with an offline partition, such as {first}", plural(offline.len(), "topic"));
    Some(Shortfall::new(Part::Partitions, fact, HEALTH_HINT))
}

/// Marks the groups without members whose offsets move as active, and those that may have had a consumer since `since_ms`.
/// Returns the groups whose offsets could not be fetched, which count as active.
async fn find_consumers(cluster: &Cluster, readers: &mut [Reader], since_ms: i64) -> Vec<Shortfall> {
    let is_candidate = |reader: &Reader| !reader.is_active && !reader.committed.is_empty();
    let names = Vec::from_iter(readers.iter().filter(|reader| !reader.is_active).map(|reader| reader.name.as_str()));
    let recent = usage::recent(cluster, &names).await;
    // Without the offsets topic, only a sample shows a consumer that uses `assign()`.
    if readers.iter().any(|reader| is_candidate(reader) && !recent.contains_key(&reader.name)) {
        tokio::time::sleep(COMMIT_SAMPLE).await;
    }

    let mut failures = Vec::new();
    for reader in readers.iter_mut().filter(|reader| !reader.is_active) {
        let used = recent.get(&reader.name);
        let is_unused = used.and_then(|used| used.unused_since_ms).is_some_and(|ms| ms < since_ms);
        reader.may_be_in_use = !is_unused && !reader.committed.is_empty();
        match used {
            Some(used) => reader.is_active = used.is_committing,
            None if is_candidate(reader) => match has_committed_again(cluster, reader).await {
                Ok(has_committed) => reader.is_active = has_committed,
                Err(error) => {
                    reader.is_active = true;
                    failures.push(groups::unreadable(&reader.name, error));
                }
            },
            None => {}
        }
    }
    failures
}

/// Returns whether one of a group's offsets has changed since the group was described.
async fn has_committed_again(cluster: &Cluster, reader: &Reader) -> Result<bool> {
    // OffsetFetch does not find a share group, or a group that was deleted in the meantime.
    let now = cluster.committed(&reader.name, None).await.ignoring(&[ErrorKind::Absent])?.unwrap_or_default();

    let offset = |row: &PartitionLag| Some(now.get(&row.at())?.as_ref().ok()?.offset);
    Ok(reader.committed.iter().any(|row| offset(row).is_some_and(|now| Some(now) != row.committed)))
}

/// Returns the topics that have had records, and have none left.
async fn emptied(cluster: &Cluster, topics: &[ListedTopic]) -> Result<BTreeSet<String>> {
    let empty = topics.iter().filter(|topic| topic.detail.records == Some(0));
    let all = empty.flat_map(|t| (0..).take(t.partitions).map(|p| ((t.name.clone(), p), OffsetAt::Latest)));
    let ends = cluster.list_offsets(Vec::from_iter(all), Isolation::ReadUncommitted).await?;
    Ok(ends.into_iter().filter(|(_, end)| !end.is_ok_and(|end| end.offset == 0)).map(|((topic, _), _)| topic).collect())
}

fn add_doubts(stale: &mut [Stale], readers: &[Reader], emptied: &BTreeSet<String>) {
    const EMPTIED: &str = "records were deleted, so the time of the last one is unknown";
    const READ: &str = "a consumer may have used it within that time";
    const NEW: &str = "it has never had a record, so it may be new";
    let read: BTreeSet<&str> = readers.iter().filter(|reader| reader.may_be_in_use).flat_map(Reader::topics).to_set();
    let readers: HashMap<&str, &Reader> = readers.iter().map(|reader| (reader.name.as_str(), reader)).collect();
    let doubt = |one: &Stale| match (one.kind, readers.get(one.name.as_str())) {
        (Kind::Topic, _) if emptied.contains(&one.name) => Some(EMPTIED),
        (Kind::Topic, _) if one.why == StaleReason::NoRecords => Some(NEW),
        (Kind::Topic, _) => read.contains(one.name.as_str()).then_some(READ),
        (Kind::Group, Some(reader)) if reader.topics().iter().any(|topic| emptied.contains(*topic)) => Some(EMPTIED),
        (Kind::Group, reader) => {
            reader.filter(|reader| reader.may_be_in_use && one.why != StaleReason::TopicsGone).map(|_| READ)
        }
    };
    stale.iter_mut().for_each(|one| one.doubt = doubt(one));
}

/// Finds the last timestamp of the topics that have no record since `before_ms`, where it cannot be looked up.
/// Each round bisects the time between a partition's newest known record and the time since which it has none.
async fn find_last_records(cluster: &Cluster, topics: &mut [&mut ListedTopic], before_ms: i64) -> Result<()> {
    let first_since = async |times: Vec<(At, i64)>| {
        let wanted: Vec<_> = times.into_iter().map(|(at, ms)| (at, OffsetAt::Time(TimestampMs(ms.max(0))))).collect();
        cluster.list_offsets(wanted, Isolation::ReadUncommitted).await
    };
    let all = topics.iter().flat_map(|t| (0..).take(t.partitions).map(|p| ((t.name.clone(), p), before_ms)));
    let recent = first_since(all.collect()).await?;
    let mut in_use: BTreeSet<String> =
        recent.iter().filter(|(_, first)| !first.is_ok_and(|f| f.offset < 0)).map(|(at, _)| at.0.clone()).to_set();
    // The newest known timestamp of each partition, or -1, and the time since which it has no record.
    let mut ranges: BTreeMap<At, (i64, i64)> =
        recent.into_keys().filter(|(topic, _)| !in_use.contains(topic)).map(|at| (at, (-1, before_ms))).collect();
    let middle = |(newest, none_since): (i64, i64)| newest + (none_since - newest) / 2;
    loop {
        let open = ranges.iter().filter(|(_, (newest, none_since))| newest + 1 < *none_since);
        let times: Vec<(At, i64)> = open.map(|(at, range)| (at.clone(), middle(*range))).collect();
        if times.is_empty() {
            break;
        }
        let found = first_since(times.clone()).await?;
        for (at, time) in times {
            match (found.get(&at), ranges.get_mut(&at)) {
                (Some(Ok(first)), Some(range)) if first.offset >= 0 => range.0 = first.timestamp.max(time),
                (Some(Ok(_)), Some(range)) => range.1 = time,
                _ => {
                    ranges.remove(&at);
                    in_use.insert(at.0);
                }
            }
        }
    }
    for topic in topics.iter_mut().filter(|topic| !in_use.contains(&topic.name)) {
        let own = ranges.range((topic.name.clone(), 0)..=(topic.name.clone(), i32::MAX));
        topic.detail.last_record_ms = own.map(|(_, (newest, _))| *newest).max().filter(|newest| *newest >= 0);
    }
    Ok(())
}

/// Drops topics that grow between two polls, because copied records may have old timestamps. Also marks compacted
/// topics, and those whose last record is known to have arrived before `before_ms`.
async fn recheck_topics(cluster: &Cluster, stale: &mut Vec<Stale>, before_ms: i64) -> Result<()> {
    let names: Vec<String> = stale.iter().filter(|one| one.kind == Kind::Topic).map(|one| one.name.clone()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let metadata = cluster.metadata(Topics::Named(&names)).await?;
    let ends = || {
        let all = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index)));
        cluster.list_offsets(all.map(|at| (at, OffsetAt::Latest)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let before = ends().await?;
    tokio::time::sleep(POLL_INTERVAL).await;
    let after = ends().await?;
    let written: BTreeSet<&String> = after
        .iter()
        .filter(|(at, end)| before.get(at).is_some_and(|before| *end != before))
        .map(|((topic, _), _)| topic)
        .collect();
    stale.retain(|one| one.kind == Kind::Group || !written.contains(&one.name));
    let resources: Vec<Resource> = names.iter().map(|name| Resource::topic(name)).collect();
    for described in configs::describe(cluster, &resources, false).await? {
        let entries = described.result.unwrap_or_default();
        let config = |name: &str| entries.iter().find(|entry| entry.name == name)?.value.as_deref();
        let topic = stale.iter_mut().find(|one| one.kind == Kind::Topic && one.name == described.resource.name);
        if let Some(topic) = topic {
            // If the policy is unknown, assume that the topic may be compacted.
            topic.compacted = config("cleanup.policy").is_none_or(|policy| policy.contains("compact"));

            let max_delay_ms = match config("message.timestamp.type") {
                Some("LogAppendTime") => Some(0),
                _ => config("message.timestamp.before.max.ms").and_then(|ms| ms.parse().ok()),
            };
            let arrival_ms = topic.last_record_ms.zip(max_delay_ms).map(|(last, delay)| last.saturating_add(delay));
            topic.has_known_age = arrival_ms.is_some_and(|ms| ms < before_ms);
        }
    }
    Ok(())
}

/// Returns the groups that could be described.
async fn describe_readers(cluster: &Cluster) -> Result<Partial<Vec<Reader>>> {
    let (listed, mut failures) = groups::list_consuming(cluster).await?.into_parts();
    let mut described = Vec::with_capacity(listed.len());
    for (name, result) in groups::describe_listed(cluster, &listed).await? {
        match result {
            Ok(group) if has_known_subscriptions(&group) => described.push(group),
            Ok(_) => {
                let why = Some("the group is rebalancing: try again".to_owned());
                let error = ClientError::refused(format!("group {name}"), ErrorCode::RebalanceInProgress, why);
                failures.push(groups::unreadable(&name, error));
            }
            Err(e) => failures.push(groups::unreadable(&name, e)),
        }
    }

    let rows = groups::offsets_of(cluster, &described).await?;
    let mut readers = Vec::with_capacity(described.len());
    for (group, rows) in described.into_iter().zip(rows) {
        match rows {
            Ok(rows) => readers.push(Reader::new(group, rows)),
            Err(e) => failures.push(groups::unreadable(&group.group, e)),
        }
    }
    Ok(Partial::new(readers, failures))
}

/// Determines which groups were active since `since_ms`. A nightly job has no members and a lag during the day, but has
/// committed past the first record of that period.
async fn check_recent_activity(cluster: &Cluster, readers: &mut [Reader], since_ms: i64) -> Result<()> {
    let at = |row: &PartitionLag| (row.topic.clone(), row.partition);
    // Check all partitions of such a group, including those without lag.
    let is_behind = |reader: &&Reader| reader.committed.iter().any(|row| row.lag.is_some_and(|lag| lag > 0));
    let behind = readers.iter().filter(|reader| !reader.is_active).filter(is_behind);
    let wanted: BTreeSet<At> = behind.flat_map(|reader| &reader.committed).map(at).collect();
    if wanted.is_empty() {
        return Ok(());
    }
    let since = OffsetAt::Time(TimestampMs(since_ms));
    let wanted = wanted.into_iter().map(|at| (at, since)).collect::<Vec<_>>();
    let found = cluster.list_offsets(wanted, Isolation::ReadUncommitted).await?;
    for reader in readers.iter_mut() {
        // If the lookup failed, assume that the group may have read recent records.
        let is_past = |row: &PartitionLag| match found.get(&at(row)) {
            Some(Ok(first)) => first.offset >= 0 && row.committed > Some(first.offset),
            Some(Err(code)) => *code != ErrorCode::UnknownTopicOrPartition,
            None => false,
        };
        // Newer unread records may have arrived while the group was active or just created. Records that were deleted
        // unread are always old.
        let is_left = |row: &PartitionLag| match found.get(&at(row)) {
            Some(Ok(first)) if first.offset >= 0 => row.committed < Some(first.offset),
            Some(Ok(_)) => row.lag.is_some_and(|lag| lag > 0),
            _ => false,
        };
        reader.has_read_recently = reader.committed.iter().any(is_past);
        reader.has_old_lag = reader.committed.iter().any(is_left);
    }
    Ok(())
}

/// Returns whether the subscriptions are known. The coordinator does not report them while a classic group rebalances.
fn has_known_subscriptions(group: &DescribedGroup) -> bool {
    let is_reported = group.members.iter().any(|member| !member.subscribed.is_empty() || !member.assignment.is_empty());
    is_reported || group.members.is_empty() || group.state == "Stable" || group.protocol_type != "consumer"
}

fn classify(topics: &[ListedTopic], readers: &[Reader], before_ms: i64) -> Vec<Stale> {
    let known: HashMap<&str, &ListedTopic> = topics.iter().map(|t| (t.name.as_str(), t)).collect();
    // A non-empty topic whose last timestamp is unknown may be in use.
    let is_quiet = |topic: &&str| match known.get(topic).map(|topic| &topic.detail) {
        Some(detail) => detail.last_record_ms.map_or(detail.records == Some(0), |ms| ms < before_ms),
        None => true,
    };
    let read: BTreeSet<&str> = readers.iter().filter(|reader| reader.is_active).flat_map(Reader::topics).to_set();
    let mut found = Vec::new();
    for topic in topics.iter().filter(|topic| !read.contains(topic.name.as_str())) {
        let why = match (topic.detail.last_record_ms, topic.detail.records) {
            (None, Some(0)) => StaleReason::NoRecords,
            (Some(last), _) if last < before_ms => StaleReason::Idle,
            _ => continue,
        };
        found.push(Stale {
            kind: Kind::Topic,
            name: topic.name.clone(),
            why,
            last_record_ms: topic.detail.last_record_ms,
            bytes: topic.detail.bytes,
            compacted: false,
            has_known_age: false,
            doubt: None,
        });
    }
    for reader in readers.iter().filter(|reader| !reader.is_active) {
        let topics = reader.topics();
        let last = topics.iter().filter_map(|topic| known.get(topic)?.detail.last_record_ms).max();
        let lag: i64 = reader.committed.iter().filter_map(|row| row.lag).sum();
        let why = if topics.is_empty() {
            StaleReason::Nothing
        } else if reader.committed.iter().all(|row| row.error == Some(ErrorCode::UnknownTopicOrPartition)) {
            StaleReason::TopicsGone
        } else if reader.has_read_recently {
            continue;
        } else if reader.has_old_lag && lag > 0 {
            StaleReason::LeftBehind { lag }
        } else if topics.iter().all(is_quiet) {
            StaleReason::NothingToRead
        } else {
            continue;
        };
        found.push(Stale {
            kind: Kind::Group,
            name: reader.name.clone(),
            why,
            last_record_ms: last,
            bytes: None,
            compacted: false,
            has_known_age: false,
            doubt: None,
        });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::Member;
    use crate::topics::TopicDetail;

    fn topic(name: &str, last_record_ms: Option<i64>) -> ListedTopic {
        ListedTopic {
            name: name.into(),
            id: None,
            internal: false,
            partitions: 1,
            replication_factor: 1,
            under_replicated: 0,
            offline: 0,
            detail: TopicDetail {
                bytes: Some(5),
                records: Some(i64::from(last_record_ms.is_some())),
                last_record_ms,
                ..TopicDetail::default()
            },
            replica_counts: None,
        }
    }

    /// Returns a group with the given lag in each topic. `None` means that the topic was deleted.
    fn reader(name: &str, is_active: bool, committed: &[(&str, Option<i64>)]) -> Reader {
        let row = |(topic, lag): &(&str, Option<i64>)| PartitionLag {
            topic: (*topic).into(),
            partition: 0,
            committed: Some(1),
            leader_epoch: None,
            start: lag.map(|_| 0),
            end: lag.map(|lag| 1 + lag),
            lag: *lag,
            member: None,
            error: lag.is_none().then_some(ErrorCode::UnknownTopicOrPartition),
        };
        let committed = committed.iter().map(row).collect();
        Reader { name: name.into(), is_active, committed, ..Reader::default() }
    }

    #[test]
    fn active_topics_and_groups_are_not_stale() {
        let topics = [topic("old", Some(10)), topic("fresh", Some(90)), topic("empty", None), topic("read", Some(10))];
        let readers = [
            reader("works", true, &[("read", Some(0))]),
            reader("lost", false, &[("gone", None)]),
            Reader { has_old_lag: true, ..reader("behind", false, &[("fresh", Some(8))]) },
            reader("just-made", false, &[("fresh", Some(8))]),
            Reader { has_read_recently: true, ..reader("nightly", false, &[("fresh", Some(8))]) },
            reader("done", false, &[("old", Some(0))]),
            reader("up-to-date", false, &[("fresh", Some(0))]),
            reader("nothing", false, &[]),
        ];
        let found = classify(&topics, &readers, 50);
        let actual: Vec<(&str, &StaleReason)> = found.iter().map(|s| (s.name.as_str(), &s.why)).collect();
        assert_eq!(
            actual,
            [
                ("old", &StaleReason::Idle),
                ("empty", &StaleReason::NoRecords),
                ("lost", &StaleReason::TopicsGone),
                ("behind", &StaleReason::LeftBehind { lag: 8 }),
                ("done", &StaleReason::NothingToRead),
                ("nothing", &StaleReason::Nothing),
            ]
        );
    }

    #[test]
    fn subscribed_topics_are_in_use_without_commits() {
        let topics = ["assigned", "subscribed", "coming", "idle"].map(|name| topic(name, Some(10)));
        let member = Member {
            id: "m".into(),
            instance_id: None,
            client_id: String::new(),
            host: String::new(),
            subscribed: vec!["subscribed".into()],
            assignment: vec![("assigned".into(), 0)],
            target: vec![("coming".into(), 0)],
            epoch: None,
            upgraded: None,
        };
        let group = |kind, state: &str| DescribedGroup {
            group: "g".into(),
            kind,
            state: state.into(),
            protocol_type: "consumer".into(),
            assignor: String::new(),
            coordinator: 1,
            coordinator_address: String::new(),
            group_epoch: None,
            assignment_epoch: None,
            members: vec![member.clone()],
        };
        for kind in ["Classic", "Consumer", "Share", "Streams"] {
            let found = classify(&topics, &[Reader::new(group(kind, "Stable"), Vec::new())], 50);
            let names: Vec<&str> = found.iter().map(|one| one.name.as_str()).collect();
            assert_eq!(names, ["idle"], "{kind}");
        }
        let silent = Member { subscribed: vec![], assignment: vec![], ..member.clone() };
        let rebalancing = DescribedGroup { members: vec![silent], ..group("Classic", "PreparingRebalance") };
        assert!(!has_known_subscriptions(&rebalancing) && has_known_subscriptions(&group("Classic", "Stable")));
    }
}
