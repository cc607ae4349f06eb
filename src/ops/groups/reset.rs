//! Moving where a group stands: a plan that shows old and new, and its execution while the group is empty.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::OffsetRows;
use super::{DescribedGroup, describe_one};
use crate::{OpsError, Result, csv};
use logbus_client::{At, Backoff, ClientError, Cluster, FoundOffset, Isolation, OffsetAt, Topics};
use logbus_model::{ErrorCode, TimestampMs};

/// Where to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResetTo {
    /// The first record kept.
    Earliest,
    /// The end.
    Latest,
    /// Where it stands; the end where nothing is committed.
    Current,
    /// One offset in every partition.
    Offset(i64),
    /// So many records forward, or back when negative.
    ShiftBy(i64),
    /// The first record at or after a time; the end where there is none.
    Time(TimestampMs),
    /// An offset for each partition, as a file of exported offsets has them.
    Each(BTreeMap<At, i64>),
}

/// Which partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All that the group has committed.
    Committed,
    /// Topics, all partitions or some.
    Topics(Vec<(String, Option<Vec<i32>>)>),
}

/// How far the wish was from what is possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Note {
    /// Wanted an offset past the end; the end is taken.
    PastEnd,
    /// Wanted an offset before the start; the start is taken.
    BeforeStart,
    /// No record at or after the time; the end is taken.
    NothingThatLate,
}

/// What becomes of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Where the group stands.
    pub committed: Option<i64>,
    /// Where it will stand.
    pub new: i64,
    /// Timestamp of the record found, when moved by time.
    pub time_ms: Option<i64>,
    /// Where the wish had to be bent.
    pub note: Option<Note>,
}

impl Move {
    /// Records skipped, or replayed when negative; from the start of the log where nothing was committed.
    pub fn change(&self) -> Option<i64> {
        self.committed.map(|committed| self.new - committed)
    }
}

/// What a reset would do.
#[derive(Clone, Debug, Serialize)]
pub struct ResetPlan {
    /// The group.
    pub group: String,
    /// Its state.
    pub state: String,
    /// By topic and partition.
    pub moves: Vec<Move>,
}

/// A partition's log as far as a reset needs to know it.
#[derive(Clone, Copy, Debug)]
struct Extent {
    start: i64,
    end: i64,
    at_time: Option<FoundOffset>,
}

/// The new offset of one partition.
fn target(to: &ResetTo, at: &At, committed: Option<i64>, log: Extent) -> Result<(i64, Option<i64>, Option<Note>)> {
    let clamp = |wish: i64| {
        if wish > log.end {
            (log.end, None, Some(Note::PastEnd))
        } else if wish < log.start {
            (log.start, None, Some(Note::BeforeStart))
        } else {
            (wish, None, None)
        }
    };
    Ok(match to {
        ResetTo::Earliest => (log.start, None, None),
        ResetTo::Latest => (log.end, None, None),
        ResetTo::Current => committed.map_or((log.end, None, None), clamp),
        ResetTo::Offset(offset) => clamp(*offset),
        ResetTo::ShiftBy(n) => {
            let Some(committed) = committed else {
                return Err(OpsError::Invalid(format!(
                    "Cannot shift offset for partition {}-{} since there is no current committed offset",
                    at.0, at.1
                )));
            };
            clamp(committed.saturating_add(*n))
        }
        ResetTo::Time(_) => match log.at_time.filter(|found| found.offset >= 0) {
            Some(found) => (found.offset, Some(found.timestamp), None),
            None => (log.end, None, Some(Note::NothingThatLate)),
        },
        ResetTo::Each(offsets) => match offsets.get(at) {
            Some(&offset) => clamp(offset),
            None => return Err(OpsError::Invalid(format!("no offset is given for {}-{}", at.0, at.1))),
        },
    })
}

/// Works out what a reset would do, and changes nothing. A group that is not there yet is planned as an empty one.
///
/// # Errors
/// [`OpsError::Invalid`] for partitions that are not there, [`OpsError::Leaderless`] for those without leader;
/// [`OpsError::Client`] when the cluster cannot be asked.
pub async fn plan(cluster: &Cluster, group: &str, scope: &Scope, to: &ResetTo) -> Result<ResetPlan> {
    let state = match describe_one(cluster, group).await {
        Ok(described) => described.state,
        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => "Dead".into(),
        Err(e) => return Err(e.into()),
    };
    let committed: BTreeMap<At, i64> = match cluster.committed(group, None).await {
        Ok(all) => all.into_iter().filter_map(|(at, c)| Some((at, c.ok()?.offset))).filter(|(_, o)| *o >= 0).collect(),
        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
        Err(e) => return Err(e.into()),
    };
    let moves = moves(cluster, scope, to, &committed).await?;
    Ok(ResetPlan { group: group.to_owned(), state, moves })
}

/// As [`plan`], and again while partitions have no leader or the group's coordinator is gone, until the client's API
/// timeout ends: others take over.
///
/// # Errors
/// As [`plan`].
pub async fn plan_after_elections(cluster: &Cluster, group: &str, scope: &Scope, to: &ResetTo) -> Result<ResetPlan> {
    let mut backoff = Backoff::new(cluster.config());
    loop {
        // Each try looks anew who leads and who coordinates.
        let fresh = Cluster::new(cluster.config().clone());
        let error = match plan(&fresh, group, scope, to).await {
            Err(error) => error,
            planned => return planned,
        };
        let passes = match &error {
            OpsError::Leaderless { .. } => true,
            // Where nobody answers at all there is no election to wait for.
            OpsError::Client(e) if e.is_unreachable() => fresh.metadata(Topics::None).await.is_ok(),
            OpsError::Client(e) => e.code() == Some(ErrorCode::LeaderNotAvailable),
            _ => false,
        };
        if !passes || !backoff.pause().await {
            return Err(error);
        }
    }
}

/// What becomes of each partition, for a group that stands at `committed`.
pub(super) async fn moves(
    cluster: &Cluster,
    scope: &Scope,
    to: &ResetTo,
    committed: &BTreeMap<At, i64>,
) -> Result<Vec<Move>> {
    let partitions = partitions(cluster, scope, to, committed).await?;
    let ask = |at: OffsetAt| {
        cluster.list_offsets(partitions.iter().map(|p| (p.clone(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let (starts, ends) = tokio::join!(ask(OffsetAt::Earliest), ask(OffsetAt::Latest));
    let (starts, ends) = (starts?, ends?);
    let times = match to {
        ResetTo::Time(at) => ask(OffsetAt::Time(*at)).await?,
        _ => BTreeMap::new(),
    };
    // A leader may go between two questions; none of the answers may be missing.
    let asked = [Some(&starts), Some(&ends), matches!(to, ResetTo::Time(_)).then_some(&times)];
    let is_known = |at: &At| asked.iter().flatten().all(|answers| matches!(answers.get(at), Some(Ok(_))));
    let is_gone = |at: &At| matches!(ends.get(at), Some(Err(ErrorCode::UnknownTopicOrPartition)));
    let named = |all: &mut dyn Iterator<Item = &At>| all.map(|(t, p)| format!("{t}-{p}")).collect::<Vec<String>>();
    let gone = named(&mut partitions.iter().filter(|at| is_gone(at)));
    // A group may have committed for topics that were deleted since; no broker that comes back has those.
    if !gone.is_empty() {
        return Err(OpsError::Invalid(format!("The partitions \"{}\" do not exist", gone.join(","))));
    }
    let leaderless = named(&mut partitions.iter().filter(|at| !is_known(at)));
    if !leaderless.is_empty() {
        return Err(OpsError::Leaderless { partitions: leaderless.join(",") });
    }
    let known = |map: &BTreeMap<At, Result<FoundOffset, ErrorCode>>, at: &At| {
        map.get(at).and_then(|r| r.as_ref().ok().copied())
    };
    let mut moves = Vec::with_capacity(partitions.len());
    for at in partitions {
        let log = Extent {
            start: known(&starts, &at).map_or(0, |f| f.offset),
            end: known(&ends, &at).map_or(0, |f| f.offset),
            at_time: known(&times, &at),
        };
        let own = committed.get(&at).copied();
        let (new, time_ms, note) = target(to, &at, own, log)?;
        moves.push(Move { topic: at.0, partition: at.1, committed: own, new, time_ms, note });
    }
    Ok(moves)
}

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
            offsets.keys().for_each(|(topic, partition)| topics.entry(topic).or_default().push(*partition));
            topics.into_iter().map(|(topic, partitions)| (topic.clone(), Some(partitions))).collect()
        }
        (Scope::Committed, _) => return Ok(committed.keys().cloned().collect()),
    };
    let mut all = BTreeSet::new();
    let mut missing = Vec::new();
    for (name, wanted) in topics {
        let known = cluster.topic(&name, true).await?.partitions;
        match wanted {
            None => all.extend(known.iter().map(|p| (name.clone(), p.index))),
            Some(wanted) => {
                let (there, not): (Vec<i32>, Vec<i32>) =
                    wanted.into_iter().partition(|p| known.iter().any(|k| k.index == *p));
                missing.extend(not.iter().map(|p| format!("{name}-{p}")));
                all.extend(there.into_iter().map(|p| (name.clone(), p)));
            }
        }
    }
    if missing.is_empty() {
        Ok(all)
    } else {
        Err(OpsError::Invalid(format!("The partitions \"{}\" do not exist", missing.join(","))))
    }
}

/// Carries a plan out. Refused while the group has members: they would commit over it.
///
/// # Errors
/// [`OpsError::Blocked`] with the members of an active group, [`OpsError::Client`] when the coordinator refuses.
pub async fn execute(cluster: &Cluster, plan: &ResetPlan) -> Result<()> {
    movable(cluster, &plan.group).await?;
    let offsets: Vec<(At, i64)> = plan.moves.iter().map(|m| ((m.topic.clone(), m.partition), m.new)).collect();
    Ok(all_moved(&offsets, &cluster.commit_offsets(&plan.group, &offsets).await?)?)
}

/// Whether the coordinator said of each partition that it is moved; if not, which is not, and how many are.
fn all_moved(offsets: &[(At, i64)], answers: &BTreeMap<At, ErrorCode>) -> Result<(), ClientError> {
    let code = |at: &At| answers.get(at).copied().unwrap_or(ErrorCode::UnknownServerError);
    let refused: Vec<&At> = offsets.iter().map(|(at, _)| at).filter(|at| !code(at).is_ok()).collect();
    let Some(first) = refused.first() else { return Ok(()) };
    let mut subject = format!("cannot move {}-{}", first.0, first.1);
    if offsets.len() > 1 {
        subject.push_str(&format!(" ({} of {} partitions were moved)", offsets.len() - refused.len(), offsets.len()));
    }
    Err(ClientError::refused(subject, code(first), None))
}

/// Whether the offsets of a group may be moved: it has no members, or is not there yet.
///
/// # Errors
/// [`OpsError::Blocked`] with the members of an active group, [`OpsError::Client`] when the coordinator refuses.
pub async fn movable(cluster: &Cluster, group: &str) -> Result<()> {
    match describe_one(cluster, group).await {
        Ok(described) if !described.is_inactive() => Err(blocked(&described)),
        Err(e) if e.code() != Some(ErrorCode::GroupIdNotFound) => Err(e.into()),
        _ => Ok(()),
    }
}

fn blocked(group: &DescribedGroup) -> OpsError {
    let member = |m: &super::Member| {
        let share: Vec<String> = m.assignment.iter().map(|(t, p)| format!("{t}-{p}")).collect();
        format!("{}  {}  client {}  {}", m.id, m.host.trim_start_matches('/'), m.client_id, share.join(","))
    };
    let n = group.members.len();
    OpsError::Blocked {
        message: format!(
            "group {} has {n} member{}; offsets move only while it is empty",
            group.group,
            if n == 1 { "" } else { "s" }
        ),
        details: group.members.iter().map(member).collect(),
        hint: "stop them, and wait for their session to end if they were killed".into(),
    }
}

/// Reads `topic,partition,offset` rows, or `group,topic,partition,offset` rows of this group, as Kafka's tool exports them
/// and as spreadsheets save them again; the names of the columns may stand above.
///
/// # Errors
/// [`OpsError::Invalid`] naming the line that is neither, or the lines that give one partition different offsets.
pub fn parse_csv(text: &str, group: &str) -> Result<BTreeMap<At, i64>> {
    let rows = parse_csv_rows(text, group)?;
    match rows.conflicts.first() {
        Some(conflict) => Err(OpsError::Invalid(format!("{conflict}; remove one of the two lines"))),
        None => Ok(rows.offsets),
    }
}

/// Reads the same files as [`parse_csv`], but lets the last row of a partition win, as Kafka's tools do.
///
/// # Errors
/// [`OpsError::Invalid`] naming a malformed line.
pub fn parse_csv_rows(text: &str, group: &str) -> Result<OffsetRows> {
    let mut rows = OffsetRows::default();
    for (at, row) in csv::read(text)?.into_iter().enumerate() {
        let mut fields: Vec<&str> = row.fields.iter().map(String::as_str).collect();
        while fields.len() > 3 && fields.last().is_some_and(|field| field.trim().is_empty()) {
            fields.pop();
        }
        let bad = |what: &str| OpsError::Invalid(format!("line {}: {what}", row.line));
        let shape = || bad(&format!("`{}` is not TOPIC,PARTITION,OFFSET", fields.join(",")));
        let (topic, partition, offset) = match fields.as_slice() {
            [topic, partition, offset] => (topic, partition, offset),
            [_, topic, partition, offset] => (topic, partition, offset),
            _ => return Err(shape()),
        };
        let (topic, partition, offset) = (topic.trim(), partition.trim(), offset.trim());
        if at == 0 && [partition, offset].map(str::to_ascii_lowercase) == ["partition", "offset"] {
            continue;
        }
        // Rows of other groups are theirs to judge.
        if let [of, _, _, _] = fields.as_slice()
            && *of != group
            && of.trim() != group
        {
            continue;
        }
        if topic.is_empty() {
            return Err(shape());
        }
        let at = partition.parse().map_err(|_| shape())?;
        let offset = offset.parse().map_err(|_| bad(&format!("`{offset}` is no offset: write it in digits alone")))?;
        rows.insert(row.line, (topic.to_owned(), at), offset);
    }
    if rows.offsets.is_empty() {
        return Err(OpsError::Invalid(format!("the file has no offsets for group {group}")));
    }
    Ok(rows)
}

/// A plan as lines that [`parse_csv`] reads.
pub fn to_csv(plan: &ResetPlan) -> String {
    let line =
        |m: &Move| csv::line([m.topic.as_str(), &m.partition.to_string(), &m.new.to_string()], csv::Quotes::Needed);
    plan.moves.iter().map(line).collect()
}

/// Offsets of a group as lines of Kafka's tools, which begin with the group where several are exported.
pub fn to_kafka_csv(group: Option<&str>, offsets: &[(At, i64)]) -> String {
    let line = |((topic, partition), offset): &(At, i64)| {
        let (partition, offset) = (partition.to_string(), offset.to_string());
        let fields = group.into_iter().chain([topic.as_str(), &partition, &offset]);
        csv::line(fields, csv::Quotes::Kafka)
    };
    offsets.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;

    const LOG: Extent = Extent { start: 10, end: 100, at_time: None };

    fn at() -> At {
        ("t".into(), 0)
    }

    fn to(to: &ResetTo, committed: Option<i64>) -> (i64, Option<Note>) {
        let (new, _, note) = target(to, &at(), committed, LOG).unwrap();
        (new, note)
    }

    #[test]
    fn ends_and_current_are_where_kafkas_tool_puts_them() {
        assert_eq!(to(&ResetTo::Earliest, Some(50)), (10, None));
        assert_eq!(to(&ResetTo::Latest, Some(50)), (100, None));
        assert_eq!(to(&ResetTo::Current, Some(50)), (50, None));
        assert_eq!(to(&ResetTo::Current, None), (100, None));
    }

    #[test]
    fn offsets_outside_the_log_are_bent_to_its_ends() {
        assert_eq!(to(&ResetTo::Offset(50), None), (50, None));
        assert_eq!(to(&ResetTo::Offset(101), None), (100, Some(Note::PastEnd)));
        assert_eq!(to(&ResetTo::Offset(9), None), (10, Some(Note::BeforeStart)));
        assert_eq!(to(&ResetTo::ShiftBy(-60), Some(50)), (10, Some(Note::BeforeStart)));
        assert_eq!(to(&ResetTo::ShiftBy(60), Some(50)), (100, Some(Note::PastEnd)));
        assert_eq!(to(&ResetTo::ShiftBy(i64::MAX), Some(50)), (100, Some(Note::PastEnd)));
    }

    #[test]
    fn a_shift_needs_a_committed_offset() {
        let error = target(&ResetTo::ShiftBy(1), &at(), None, LOG).unwrap_err();
        assert!(error.to_string().contains("t-0 since there is no current committed offset"));
    }

    #[test]
    fn a_time_after_the_last_record_means_the_end() {
        let time = ResetTo::Time(TimestampMs(5));
        assert_eq!(to(&time, None), (100, Some(Note::NothingThatLate)));
        let found = FoundOffset { offset: 42, timestamp: 7, leader_epoch: 0 };
        let log = Extent { at_time: Some(found), ..LOG };
        assert_eq!(target(&time, &at(), None, log).unwrap(), (42, Some(7), None));
    }

    #[test]
    fn what_the_coordinator_leaves_out_was_not_moved() {
        let offsets = [(at(), 5), (("t".into(), 1), 5), (("t".into(), 2), 5)];
        let answer = |codes: &[(i32, ErrorCode)]| {
            let answers = codes.iter().map(|(p, code)| (("t".to_owned(), *p), *code)).collect();
            all_moved(&offsets, &answers).map_err(|e| e.to_string())
        };
        let done = ErrorCode::None;
        assert_eq!(answer(&[(0, done), (1, done), (2, done)]), Ok(()));
        let said = answer(&[(0, done), (2, done)]).unwrap_err();
        assert!(said.starts_with("cannot move t-1 (2 of 3 partitions were moved)"), "{said}");
    }

    #[tokio::test]
    async fn a_file_that_names_what_is_not_there_is_refused_at_once() {
        let cluster = scripted::cluster(|asked| match asked.key {
            ApiKey::Metadata => asked.metadata(&[scripted::topic("t", &[scripted::NODE])]),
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
    fn exported_offsets_read_back() {
        let row =
            |partition, new| Move { topic: "t".into(), partition, committed: None, new, time_ms: None, note: None };
        let plan = ResetPlan { group: "g".into(), state: "Empty".into(), moves: vec![row(0, 5), row(1, 7)] };
        let offsets = parse_csv(&to_csv(&plan), "g").unwrap();
        assert_eq!(offsets, BTreeMap::from([(("t".into(), 0), 5), (("t".into(), 1), 7)]));
        assert_eq!(parse_csv("g,t,0,5\nother,t,0,9\n", "g").unwrap().len(), 1);
        assert!(parse_csv("t,0\n", "g").unwrap_err().to_string().starts_with("line 1"));
    }

    #[test]
    fn an_export_of_several_groups_reads_back_whatever_their_names() {
        let group = "Jobs[[Order, Shop, Version=1]]";
        let offsets = [(at(), 5)];
        let text = to_kafka_csv(Some(group), &offsets) + &to_kafka_csv(Some("other"), &[(("u".into(), 1), 7)]);
        assert_eq!(text, "\"Jobs[[Order, Shop, Version=1]]\",t,0,5\nother,u,1,7\n");
        assert_eq!(parse_csv(&text, group).unwrap(), BTreeMap::from(offsets));
        assert_eq!(to_kafka_csv(None, &[(at(), 5)]), "t,0,5\n");
    }

    #[test]
    fn a_spreadsheet_may_save_the_offsets_again() {
        let read = |text: &str| parse_csv(text, "g").map_err(|error| error.to_string());
        for text in ["Topic;Partition;Offset\r\nt;0;5\r\n;;\r\n", "t\t0\t5\n", "t,0,5,,\n", "\"t\", \"0\", \"5\"\n"] {
            assert_eq!(read(text), Ok(BTreeMap::from([(at(), 5)])), "{text:?}");
        }
        assert_eq!(read("t,0,5\n,0,5").unwrap_err(), "line 2: `,0,5` is not TOPIC,PARTITION,OFFSET");
        assert_eq!(read("t,0,5\nt,1,1E+06").unwrap_err(), "line 2: `1E+06` is no offset: write it in digits alone");
    }
}
