//! Offset resets: plans the old and new offsets, and applies the plan while the group is empty.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use serde::Serialize;

use super::{DescribedGroup, Member, describe_one};
use crate::{OpsError, Result, csv};
use logbus_client::{
    At, Backoff, ClientError, Cluster, FoundOffset, Isolation, OffsetAt, Topics, is_leader_missing, lookup_error,
};
use logbus_model::{ErrorCode, TimestampMs};

/// The target of an offset reset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResetTo {
    /// The log start offset.
    Earliest,
    /// The log end offset.
    Latest,
    /// The committed offset, or the log end offset if there is none.
    Current,
    /// The same offset in every partition.
    Offset(i64),
    /// The committed offset plus this number of records, which may be negative.
    ShiftBy(i64),
    /// The first record at or after a time, or the log end offset if there is none.
    Time(TimestampMs),
    /// An offset for each partition, such as from an exported file.
    Each(BTreeMap<At, i64>),
}

/// The partitions to reset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All partitions for which the group has a committed offset.
    Committed,
    /// The given topics, each with all or some of its partitions.
    Topics(Vec<(String, Option<Vec<i32>>)>),
}

/// The reason why a new offset differs from the requested target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClampReason {
    /// The target is past the log end offset and was clamped to it.
    PastEnd,
    /// The target is before the log start offset and was clamped to it.
    BeforeStart,
    /// No record exists at or after the time, so the log end offset is used.
    NothingThatLate,
}

/// The planned offset change for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OffsetReset {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Current committed offset.
    pub committed: Option<i64>,
    /// Offset after the reset.
    pub new: i64,
    /// Timestamp of the record at the new offset, for a reset by time.
    pub time_ms: Option<i64>,
    /// The reason, if the new offset differs from the requested target.
    pub note: Option<ClampReason>,
}

impl OffsetReset {
    pub(crate) fn at(&self) -> At {
        (self.topic.clone(), self.partition)
    }
}

/// The plan for an offset reset.
#[derive(Clone, Debug, Serialize)]
pub struct ResetPlan {
    /// Group ID.
    pub group: String,
    /// Group state.
    pub state: String,
    /// Offset changes, sorted by topic and partition.
    pub moves: Vec<OffsetReset>,
}

impl ResetPlan {
    /// Returns whether the group does not exist yet.
    pub fn is_for_new_group(&self) -> bool {
        self.state == "Dead" && self.moves.iter().all(|planned| planned.committed.is_none())
    }
}

/// The offsets of a partition's log that a reset needs.
#[derive(Clone, Copy, Debug)]
struct LogOffsets {
    start: i64,
    end: i64,
    at_time: Option<FoundOffset>,
}

/// The new offset of a partition.
#[derive(Debug, PartialEq, Eq)]
struct NewOffset {
    offset: i64,
    /// The timestamp of its record, for a reset by time.
    time_ms: Option<i64>,
    note: Option<ClampReason>,
}

impl NewOffset {
    const fn exact(offset: i64) -> NewOffset {
        NewOffset { offset, time_ms: None, note: None }
    }

    const fn clamped(offset: i64, reason: ClampReason) -> NewOffset {
        NewOffset { offset, time_ms: None, note: Some(reason) }
    }
}

impl LogOffsets {
    /// Returns the offset of the log that is nearest to `requested`.
    const fn nearest(&self, requested: i64) -> NewOffset {
        if requested > self.end {
            NewOffset::clamped(self.end, ClampReason::PastEnd)
        } else if requested < self.start {
            NewOffset::clamped(self.start, ClampReason::BeforeStart)
        } else {
            NewOffset::exact(requested)
        }
    }
}

/// Returns the new offset of a partition.
fn target(to: &ResetTo, at: &At, committed: Option<i64>, log: LogOffsets) -> Result<NewOffset> {
    Ok(match to {
        ResetTo::Earliest => NewOffset::exact(log.start),
        ResetTo::Latest => NewOffset::exact(log.end),
        ResetTo::Current => match committed {
            Some(committed) => log.nearest(committed),
            None => NewOffset::exact(log.end),
        },
        ResetTo::Offset(offset) => log.nearest(*offset),
        ResetTo::ShiftBy(records) => {
            let Some(committed) = committed else {
                return Err(OpsError::Invalid(format!(
                    "Cannot shift offset for partition {} since there is no current committed offset",
                    partition_name(at)
                )));
            };
            log.nearest(committed.saturating_add(*records))
        }
        ResetTo::Time(_) => match log.at_time {
            Some(found) if found.offset >= 0 => {
                NewOffset { offset: found.offset, time_ms: Some(found.timestamp), note: None }
            }
            _ => NewOffset::clamped(log.end, ClampReason::NothingThatLate),
        },
        ResetTo::Each(offsets) => match offsets.get(at) {
            Some(&offset) => log.nearest(offset),
            None => return Err(OpsError::Invalid(format!("no offset specified for partition {}", partition_name(at)))),
        },
    })
}

fn partition_name((topic, partition): &At) -> String {
    format!("{topic}-{partition}")
}

/// Plans a reset without changing anything. A group that does not exist yet is treated as empty.
///
/// # Errors
/// Returns [`OpsError::UnknownPartitions`] if a partition does not exist, [`OpsError::Leaderless`] if one has no leader, and
/// [`OpsError::Client`] if a request fails.
pub async fn plan(cluster: &Cluster, group: &str, scope: &Scope, to: &ResetTo) -> Result<ResetPlan> {
    Ok(plan_with_logs(cluster, group, scope, to).await?.plan)
}

/// A plan, and the logs that it is based on.
#[derive(Debug)]
pub struct PlanWithLogs {
    pub plan: ResetPlan,
    /// The start and the end offset of the partition of each move.
    pub logs: Vec<RangeInclusive<i64>>,
}

async fn plan_with_logs(cluster: &Cluster, group: &str, scope: &Scope, to: &ResetTo) -> Result<PlanWithLogs> {
    let (current, logs) = match scope {
        // The partitions do not depend on the group, so both are read at once.
        Scope::Topics(_) => {
            let none = BTreeMap::new();
            let (current, logs) = tokio::join!(read_group(cluster, group), read_logs(cluster, scope, to, &none));
            (current?, logs?)
        }
        Scope::Committed => {
            let current = read_group(cluster, group).await?;
            let logs = read_logs(cluster, scope, to, &current.committed).await?;
            (current, logs)
        }
    };

    let ranges = logs.iter().map(|(_, log)| log.start..=log.end).collect();
    let moves = resets(to, &current.committed, logs)?;
    let plan = ResetPlan { group: group.to_owned(), state: current.state, moves };
    Ok(PlanWithLogs { plan, logs: ranges })
}

/// A group before the reset.
struct CurrentGroup {
    state: String,
    committed: BTreeMap<At, i64>,
}

/// Returns a group's state and its committed offsets.
async fn read_group(cluster: &Cluster, group: &str) -> Result<CurrentGroup> {
    let (described, offsets) = tokio::join!(describe_one(cluster, group), cluster.committed(group, None));

    let state = match described {
        Ok(described) => described.state,
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => "Dead".into(),
        Err(error) => return Err(error.into()),
    };
    let offsets = match offsets {
        Ok(offsets) => offsets,
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
        Err(error) => return Err(error.into()),
    };

    let mut committed = BTreeMap::new();
    for (at, result) in offsets {
        if let Ok(commit) = result
            && commit.offset >= 0
        {
            committed.insert(at, commit.offset);
        }
    }
    Ok(CurrentGroup { state, committed })
}

pub(crate) async fn plan_with_retries(
    cluster: &Cluster,
    group: &str,
    scope: &Scope,
    to: &ResetTo,
) -> Result<PlanWithLogs> {
    let mut backoff = Backoff::new(cluster.config());
    let mut client = cluster.clone();
    loop {
        let error = match plan_with_logs(&client, group, scope, to).await {
            Err(error) => error,
            planned => return planned,
        };

        let is_retriable = match &error {
            OpsError::Leaderless { .. } => true,
            // If no broker responds at all, there is no election to wait for.
            OpsError::Client(e) if e.is_unreachable() => client.metadata(Topics::None).await.is_ok(),
            // After a disk failure, another replica becomes the leader.
            OpsError::Client(e) => {
                matches!(e.code(), Some(ErrorCode::LeaderNotAvailable | ErrorCode::KafkaStorageError))
            }
            _ => false,
        };
        if !is_retriable || !backoff.pause().await {
            return Err(error);
        }

        // A new client looks up the leaders and the coordinator again.
        client = Cluster::new(cluster.config().clone());
    }
}

/// Computes the offset change for each partition, given the group's `committed` offsets.
pub(super) async fn moves(
    cluster: &Cluster,
    scope: &Scope,
    to: &ResetTo,
    committed: &BTreeMap<At, i64>,
) -> Result<Vec<OffsetReset>> {
    resets(to, committed, read_logs(cluster, scope, to, committed).await?)
}

fn resets(to: &ResetTo, committed: &BTreeMap<At, i64>, logs: Vec<(At, LogOffsets)>) -> Result<Vec<OffsetReset>> {
    let mut moves = Vec::with_capacity(logs.len());
    for (at, log) in logs {
        let current = committed.get(&at).copied();
        let NewOffset { offset, time_ms, note } = target(to, &at, current, log)?;

        let (topic, partition) = at;
        moves.push(OffsetReset { topic, partition, committed: current, new: offset, time_ms, note });
    }
    Ok(moves)
}

/// The result of one ListOffsets lookup for each partition.
type Lookup = BTreeMap<At, Result<FoundOffset, ErrorCode>>;

/// Looks up the offsets of each partition of a reset.
async fn read_logs(
    cluster: &Cluster,
    scope: &Scope,
    to: &ResetTo,
    committed: &BTreeMap<At, i64>,
) -> Result<Vec<(At, LogOffsets)>> {
    let partitions = partitions(cluster, scope, to, committed).await?;

    let list_offsets = |offset: OffsetAt| {
        let wanted = Vec::from_iter(partitions.iter().map(|at| (at.clone(), offset)));
        cluster.list_offsets(wanted, Isolation::ReadUncommitted)
    };
    let (starts, ends) = tokio::join!(list_offsets(OffsetAt::Earliest), list_offsets(OffsetAt::Latest));
    let starts = starts?;
    let ends = ends?;
    let times = match to {
        ResetTo::Time(time) => Some(list_offsets(OffsetAt::Time(*time)).await?),
        _ => None,
    };

    // The group may have offsets for deleted topics. Waiting for a broker to return would not help with those.
    let is_deleted = |at: &&At| matches!(ends.get(*at), Some(Err(ErrorCode::UnknownTopicOrPartition)));
    let deleted: Vec<String> = partitions.iter().filter(is_deleted).map(partition_name).collect();
    if !deleted.is_empty() {
        return Err(OpsError::UnknownPartitions(deleted.join(",")));
    }

    let mut lookups = vec![&starts, &ends];
    lookups.extend(&times);
    check_lookups(&partitions, &lookups)?;

    let found = |lookup: &Lookup, at: &At| lookup.get(at).copied()?.ok();
    let mut logs = Vec::with_capacity(partitions.len());
    for at in partitions {
        let log = LogOffsets {
            start: found(&starts, &at).map_or(0, |start| start.offset),
            end: found(&ends, &at).map_or(0, |end| end.offset),
            at_time: times.as_ref().and_then(|times| found(times, &at)),
        };
        logs.push((at, log));
    }
    Ok(logs)
}

/// Fails unless every lookup has an offset for every partition. A leader may fail between two requests.
fn check_lookups(partitions: &BTreeSet<At>, lookups: &[&Lookup]) -> Result<()> {
    for (at, result) in lookups.iter().copied().flatten() {
        if let Err(code) = *result
            && !is_leader_missing(code)
        {
            return Err(lookup_error(&partition_name(at), code).into());
        }
    }

    let has_offsets = |at: &At| lookups.iter().all(|lookup| matches!(lookup.get(at), Some(Ok(_))));
    let leaderless: Vec<String> = partitions.iter().filter(|at| !has_offsets(at)).map(partition_name).collect();
    if !leaderless.is_empty() {
        return Err(OpsError::Leaderless { partitions: leaderless.join(",") });
    }
    Ok(())
}

/// Returns the partitions of a reset. Fails if one that the caller named does not exist.
async fn partitions(
    cluster: &Cluster,
    scope: &Scope,
    to: &ResetTo,
    committed: &BTreeMap<At, i64>,
) -> Result<BTreeSet<At>> {
    let topics = match (scope, to) {
        (Scope::Topics(topics), _) => topics.clone(),
        (Scope::Committed, ResetTo::Each(offsets)) => {
            let mut topics: BTreeMap<&String, Vec<i32>> = BTreeMap::new();
            for (topic, partition) in offsets.keys() {
                topics.entry(topic).or_default().push(*partition);
            }
            topics.into_iter().map(|(topic, partitions)| (topic.clone(), Some(partitions))).collect()
        }
        (Scope::Committed, _) => return Ok(committed.keys().cloned().collect()),
    };

    // Request the metadata of all topics at once, so that the loop finds it in the client.
    cluster.recent_metadata(&Vec::from_iter(topics.iter().map(|(name, _)| name.clone()))).await?;

    let mut all = BTreeSet::new();
    let mut missing = Vec::new();
    for (name, selected) in topics {
        let topic = cluster.topic(&name, false).await?;
        let existing = Vec::from_iter(topic.partitions.iter().map(|partition| partition.index));

        for index in selected.as_ref().unwrap_or(&existing) {
            let at = (name.clone(), *index);
            if selected.is_none() || existing.contains(index) {
                all.insert(at);
            } else {
                missing.push(partition_name(&at));
            }
        }
    }

    if missing.is_empty() { Ok(all) } else { Err(OpsError::UnknownPartitions(missing.join(","))) }
}

/// Applies a plan. Fails if the group has members, because their commits would overwrite the new offsets.
///
/// # Errors
/// Returns [`OpsError::Blocked`] with the members of an active group, or [`OpsError::Client`] if the coordinator
/// rejects the commit.
pub async fn execute(cluster: &Cluster, plan: &ResetPlan) -> Result<()> {
    check_inactive(cluster, &plan.group).await?;
    commit(cluster, plan).await
}

/// Commits the new offsets. The coordinator rejects that while the group has members.
pub(super) async fn commit(cluster: &Cluster, plan: &ResetPlan) -> Result<()> {
    let offsets: Vec<(At, i64)> = plan.moves.iter().map(|change| (change.at(), change.new)).collect();
    let codes = cluster.commit_offsets(&plan.group, &offsets).await?;
    Ok(check_all_committed(&offsets, &codes)?)
}

/// Checks that the coordinator accepted every partition. The error names the first failure and counts the successes.
fn check_all_committed(offsets: &[(At, i64)], codes: &BTreeMap<At, ErrorCode>) -> Result<(), ClientError> {
    let code = |at: &At| codes.get(at).copied().unwrap_or(ErrorCode::UnknownServerError);
    let failed: Vec<&At> = offsets.iter().map(|(at, _)| at).filter(|at| !code(at).is_ok()).collect();
    let Some(first) = failed.first() else { return Ok(()) };

    let mut subject = format!("cannot reset the offset of {}", partition_name(first));
    if offsets.len() > 1 {
        subject.push_str(&format!(" ({} of {} partitions were reset)", offsets.len() - failed.len(), offsets.len()));
    }
    Err(ClientError::refused(subject, code(first), None))
}

/// Checks that a group's offsets can be reset: it has no members or does not exist yet.
///
/// # Errors
/// Returns [`OpsError::Blocked`] with the members of an active group, or [`OpsError::Client`] if the coordinator
/// returns an error.
pub async fn check_inactive(cluster: &Cluster, group: &str) -> Result<()> {
    match describe_one(cluster, group).await {
        Ok(described) if !described.is_inactive() => Err(active_group_error(&described)),
        Err(e) if e.code() != Some(ErrorCode::GroupIdNotFound) => Err(e.into()),
        _ => Ok(()),
    }
}

fn active_group_error(group: &DescribedGroup) -> OpsError {
    let describe = |member: &Member| {
        let host = member.host.trim_start_matches('/');
        let assignment: Vec<String> = member.assignment.iter().map(partition_name).collect();
        format!("{}  {host}  client {}  {}", member.id, member.client_id, assignment.join(","))
    };

    let count = group.members.len();
    let noun = if count == 1 { "member" } else { "members" };
    OpsError::Blocked {
        message: format!(
            "group {} has {count} active {noun}; offsets can be reset only while the group is empty",
            group.group
        ),
        details: group.members.iter().map(describe).collect(),
        hint: "stop the consumers; if they were killed, wait for their sessions to time out".into(),
    }
}

/// Formats a plan as CSV that [`super::offsets_file::parse`] can read.
pub fn to_csv(plan: &ResetPlan) -> String {
    let line = |change: &OffsetReset| {
        csv::line([change.topic.as_str(), &change.partition.to_string(), &change.new.to_string()], csv::Quotes::Needed)
    };
    plan.moves.iter().map(line).collect()
}

/// Formats offsets as Kafka's tools export them. Each row starts with `group`, which is given when several groups are
/// exported.
pub fn to_kafka_csv(group: Option<&str>, offsets: &[(At, i64)]) -> String {
    let line = |((topic, partition), offset): &(At, i64)| {
        let partition = partition.to_string();
        let offset = offset.to_string();
        let fields = group.into_iter().chain([topic.as_str(), &partition, &offset]);
        csv::line(fields, csv::Quotes::Kafka)
    };
    offsets.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::offsets_file;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;

    const LOG: LogOffsets = LogOffsets { start: 10, end: 100, at_time: None };

    fn parse_csv(text: &str, group: &str) -> Result<BTreeMap<At, i64>> {
        Ok(offsets_file::parse(text, group)?.offsets)
    }

    fn at() -> At {
        ("t".into(), 0)
    }

    fn to(to: &ResetTo, committed: Option<i64>) -> (i64, Option<ClampReason>) {
        let new = target(to, &at(), committed, LOG).unwrap();
        (new.offset, new.note)
    }

    #[test]
    fn earliest_latest_and_current_match_kafka_tool() {
        assert_eq!(to(&ResetTo::Earliest, Some(50)), (10, None));
        assert_eq!(to(&ResetTo::Latest, Some(50)), (100, None));
        assert_eq!(to(&ResetTo::Current, Some(50)), (50, None));
        assert_eq!(to(&ResetTo::Current, None), (100, None));
    }

    #[test]
    fn clamps_offsets_to_the_log_bounds() {
        assert_eq!(to(&ResetTo::Offset(50), None), (50, None));
        assert_eq!(to(&ResetTo::Offset(101), None), (100, Some(ClampReason::PastEnd)));
        assert_eq!(to(&ResetTo::Offset(9), None), (10, Some(ClampReason::BeforeStart)));
        assert_eq!(to(&ResetTo::ShiftBy(-60), Some(50)), (10, Some(ClampReason::BeforeStart)));
        assert_eq!(to(&ResetTo::ShiftBy(60), Some(50)), (100, Some(ClampReason::PastEnd)));
        assert_eq!(to(&ResetTo::ShiftBy(i64::MAX), Some(50)), (100, Some(ClampReason::PastEnd)));
    }

    #[test]
    fn shift_requires_a_committed_offset() {
        let error = target(&ResetTo::ShiftBy(1), &at(), None, LOG).unwrap_err();
        assert!(error.to_string().contains("t-0 since there is no current committed offset"));
    }

    #[test]
    fn time_after_the_last_record_resets_to_the_end() {
        let time = ResetTo::Time(TimestampMs(5));
        assert_eq!(to(&time, None), (100, Some(ClampReason::NothingThatLate)));
        let found = FoundOffset { offset: 42, timestamp: 7, leader_epoch: 0 };
        let log = LogOffsets { at_time: Some(found), ..LOG };
        assert_eq!(target(&time, &at(), None, log).unwrap(), NewOffset { offset: 42, time_ms: Some(7), note: None });
    }

    #[test]
    fn partition_missing_from_the_response_is_an_error() {
        let offsets = [(at(), 5), (("t".into(), 1), 5), (("t".into(), 2), 5)];
        let response = |codes: &[(i32, ErrorCode)]| {
            let responses = codes.iter().map(|(p, code)| (("t".to_owned(), *p), *code)).collect();
            check_all_committed(&offsets, &responses).map_err(|e| e.to_string())
        };
        let done = ErrorCode::None;
        assert_eq!(response(&[(0, done), (1, done), (2, done)]), Ok(()));
        let message = response(&[(0, done), (2, done)]).unwrap_err();
        assert!(message.starts_with("cannot reset the offset of t-1 (2 of 3 partitions were reset)"), "{message}");
    }

    #[tokio::test]
    async fn rejects_unknown_topics_and_partitions_immediately() {
        let cluster = scripted::cluster(|requested| match requested.key {
            ApiKey::Metadata => requested.metadata(&[scripted::topic("t", &[scripted::NODE])]),
            _ => None,
        });
        let cluster = cluster.await;
        let refused = async |at: At| {
            let to = ResetTo::Each(BTreeMap::from([(at, 7)]));
            partitions(&cluster, &Scope::Committed, &to, &BTreeMap::new()).await.unwrap_err().to_string()
        };
        assert_eq!(refused(("t".into(), 99)).await, "The partitions \"t-99\" do not exist");
        assert_eq!(refused(("tt".into(), 0)).await, "tt: there is no such topic");
    }

    #[test]
    fn exported_offsets_round_trip() {
        let row = |partition, new| OffsetReset {
            topic: "t".into(),
            partition,
            committed: None,
            new,
            time_ms: None,
            note: None,
        };
        let plan = ResetPlan { group: "g".into(), state: "Empty".into(), moves: vec![row(0, 5), row(1, 7)] };
        let offsets = parse_csv(&to_csv(&plan), "g").unwrap();
        assert_eq!(offsets, BTreeMap::from([(("t".into(), 0), 5), (("t".into(), 1), 7)]));
        assert_eq!(parse_csv("g,t,0,5\nother,t,0,9\n", "g").unwrap().len(), 1);
        assert!(parse_csv("t,0\n", "g").unwrap_err().to_string().starts_with("line 1"));
    }

    #[test]
    fn multi_group_export_round_trips_with_special_characters() {
        let group = "Jobs[[Order, Shop, Version=1]]";
        let offsets = [(at(), 5)];
        let text = to_kafka_csv(Some(group), &offsets) + &to_kafka_csv(Some("other"), &[(("u".into(), 1), 7)]);
        assert_eq!(text, "\"Jobs[[Order, Shop, Version=1]]\",t,0,5\nother,u,1,7\n");
        assert_eq!(parse_csv(&text, group).unwrap(), BTreeMap::from(offsets));
        assert_eq!(to_kafka_csv(None, &[(at(), 5)]), "t,0,5\n");
    }

    #[test]
    fn parses_offsets_saved_by_a_spreadsheet() {
        let read = |text: &str| parse_csv(text, "g").map_err(|error| error.to_string());
        for text in ["Topic;Partition;Offset\r\nt;0;5\r\n;;\r\n", "t\t0\t5\n", "t,0,5,,\n", "\"t\",\"0\", 5\n"] {
            assert_eq!(read(text), Ok(BTreeMap::from([(at(), 5)])), "{text:?}");
        }
        assert_eq!(read("t,0,5\n,0,5").unwrap_err(), "line 2: expected TOPIC,PARTITION,OFFSET but found `,0,5`");
        assert!(read("sep=;\nt;0;5").unwrap_err().starts_with("line 1: expected TOPIC,PARTITION,OFFSET"));
        assert_eq!(read("t,0,5\nt,1,1E+06").unwrap_err(), "line 2: invalid offset `1E+06`: use digits only");
    }
}
