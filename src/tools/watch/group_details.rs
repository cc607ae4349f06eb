//! Keeps what explains the lag of each group: its members, and what the cluster does to them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::parts::{ByPartition, Part};
use super::redaction::Redact;
use super::samples::Waiting;
use super::snapshot::ClusterSnapshot;
use logbus_client::Cluster;
use logbus_findings::group::details::{BlockingRecord, Details, Influences, Roster};
use logbus_findings::influences::{Suspect, fetch_influences};
use logbus_grants::{Grants, Resource};
use logbus_lag::{ABANDONED_MS, PROMPT_MS, Policy, Role};
use logbus_model::SortRows as _;
use logbus_ops::groups::{DescribedGroup, PartitionLag};

/// The influences are fetched again after this time, or as soon as another group looks wrong.
const REFRESH: Duration = Duration::from_secs(30);
/// The next fetch waits at least this many times as long as the last one took.
const IDLE_FACTOR: u32 = 20;

/// The details of all groups, by ID. Recordings store them. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupDetails {
    rosters: SharedMap<Roster>,
    influences: SharedMap<Influences>,
    /// The records that were blamed. The evidence for that ages out of the offsets topic.
    #[serde(skip)]
    blocked: BTreeMap<String, BlockingRecord>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct SharedMap<T>(Arc<BTreeMap<String, T>>);

impl<T: Serialize> Serialize for SharedMap<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.as_ref().serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for SharedMap<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<SharedMap<T>, D::Error> {
        Ok(SharedMap(Arc::new(BTreeMap::deserialize(deserializer)?)))
    }
}

impl<T> FromIterator<(String, T)> for SharedMap<T> {
    fn from_iter<I: IntoIterator<Item = (String, T)>>(entries: I) -> SharedMap<T> {
        SharedMap(Arc::new(BTreeMap::from_iter(entries)))
    }
}

impl GroupDetails {
    pub(crate) fn of(&self, group: &str) -> Details<'_> {
        Details {
            roster: self.rosters.0.get(group),
            influences: self.influences.0.get(group),
            blocked: self.blocked.get(group),
            ..Details::default()
        }
    }

    pub(crate) fn set_members(&mut self, groups: &[DescribedGroup]) {
        self.rosters = groups.iter().filter_map(|group| Some((group.group.clone(), Roster::of(group)?))).collect();
    }

    pub(crate) fn set_influences(&mut self, influences: BTreeMap<String, Influences>) {
        self.influences = SharedMap(Arc::new(influences));
    }

    /// Takes what a poll of one part has fetched. The members must stay those to which the offsets refer.
    pub(crate) fn update(&mut self, part: Part, polled: GroupDetails) {
        match part {
            Part::Groups => self.rosters = polled.rosters,
            Part::Waiting => self.influences = polled.influences,
            _ => {}
        }
    }
}

impl ClusterSnapshot {
    /// Keeps each blamed record until its group's committed offset moves.
    pub(super) fn remember_blocking_records(&mut self) {
        let details = &self.history.group_details;
        let mut blocked = BTreeMap::new();

        for group in &self.snapshot.groups {
            let has_moved = |record: &BlockingRecord| {
                let offset = group.offsets.iter().find(|o| o.topic == record.topic && o.partition == record.partition);
                offset.is_none_or(|offset| offset.untold.is_none() && offset.committed != Some(record.committed))
            };
            let record = match details.blocked.get(&group.id) {
                Some(known) if !has_moved(known) => {
                    let is_exact = known.is_exact || self.group_verdict(group).record().is_some_and(|now| now.is_exact);
                    Some(BlockingRecord { is_exact, ..known.clone() })
                }
                _ if details.influences.0.contains_key(&group.id) => self.group_verdict(group).record().cloned(),
                _ => None,
            };
            blocked.extend(record.map(|record| (group.id.clone(), record)));
        }
        self.history.group_details.blocked = blocked;
    }
}

impl Redact for GroupDetails {
    fn visible_to(&self, grants: &Grants) -> GroupDetails {
        let shows_topic = |topic: &str| grants.show(Resource::Topic(topic));
        let rosters = self.rosters.0.iter().filter(|(id, _)| grants.show(Resource::Group(id)));
        let influences = self.influences.0.iter().filter(|(id, _)| grants.show(Resource::Group(id)));
        let blocked = self.blocked.iter().filter(|(id, _)| grants.show(Resource::Group(id)));
        let blocked = blocked.filter(|(_, record)| shows_topic(&record.topic));

        GroupDetails {
            blocked: blocked.map(|(id, record)| (id.clone(), record.clone())).collect(),
            rosters: rosters.map(|(id, roster)| (id.clone(), roster.of_topics(shows_topic))).collect(),
            influences: influences.filter_map(|(id, all)| Some((id.clone(), all.of_topics(shows_topic)?))).collect(),
        }
    }
}

/// Decides when to fetch the influences. A source has no verdicts, so it goes by the age of the unread records.
#[derive(Debug, Default)]
pub(super) struct InfluencePoller {
    /// The groups of the last fetch.
    known: BTreeSet<String>,
    /// The start and the duration of that fetch.
    last: Option<(Instant, Duration)>,
}

impl InfluencePoller {
    /// Returns the new influences, or `None` if the last ones still apply.
    pub(super) async fn poll(
        &mut self,
        cluster: &Cluster,
        groups: &[DescribedGroup],
        rows: &[Vec<PartitionLag>],
        waiting: &HashMap<String, ByPartition<Waiting>>,
        policy: &Policy,
    ) -> Option<BTreeMap<String, Influences>> {
        let watched = groups.iter().zip(rows).filter(|(group, _)| !policy.ignores(&group.group));
        let suspect = |(group, rows): (_, &Vec<_>)| suspect(group, rows, waiting, policy);
        let mut suspects = Vec::from_iter(watched.filter_map(suspect));

        let has_new = suspects.iter().any(|suspect| !self.known.contains(&suspect.group.group));
        let is_due = self.last.is_none_or(|(started, took)| {
            started.elapsed() >= took * IDLE_FACTOR && (has_new || started.elapsed() >= REFRESH)
        });
        if !is_due {
            return None;
        }

        let lag = |suspect: &Suspect<'_>| suspect.rows.iter().filter_map(|row| row.lag).sum::<i64>();
        suspects.sort_rows_by_key(|suspect| Reverse((suspect.has_consumer, lag(suspect))));
        self.known = suspects.iter().map(|suspect| suspect.group.group.clone()).collect();

        let started = Instant::now();
        let influences = fetch_influences(cluster, suspects).await;
        self.last = Some((started, started.elapsed()));
        Some(influences)
    }
}

/// Returns a group that is in use, and whose records have waited for most of the time after which it gets a finding.
fn suspect<'a>(
    group: &'a DescribedGroup,
    rows: &[PartitionLag],
    waiting: &HashMap<String, ByPartition<Waiting>>,
    policy: &Policy,
) -> Option<Suspect<'a>> {
    let waiting = waiting.get(&group.group)?;
    let expectation = policy.expectation(&group.group);

    let mut suspect = Suspect { group, rows: Vec::new(), has_consumer: false, is_looping: false };
    let mut behind = Vec::new();
    for row in rows.iter().filter(|row| row.lag > Some(0)) {
        let Some(next) = waiting.get(&row.topic).and_then(|topic| topic.get(&row.partition)) else { continue };
        let activity = next.activity.unwrap_or_default();
        let commits = activity.commits.unwrap_or_default();
        let age_ms = match next.written {
            Some(written) => next.looked - written,
            None if !next.lacks_record => continue,
            None if activity.commits.is_none() && next.is_denied => expectation.limit_ms,
            None => commits.unchanged_ms,
        };

        let interval_ms = commits.longest_interval_ms.unwrap_or(0);
        let is_late = age_ms >= interval_ms.max(PROMPT_MS * 2 / 3).min(expectation.limit_ms / 2);
        // A frequent job also joins again and again, but it reads all that is waiting each time.
        let is_looping = activity
            .rebalance_loop
            .is_some_and(|found| activity.job_period_ms.is_none() || age_ms > found.previous_rejoin_ms);

        // A consumer that uses `assign()` may commit only its other partitions while it is stuck in this one.
        let is_committing = activity.last_run.is_some_and(|run| run.seen_ms < PROMPT_MS);
        let has_consumer = !group.members.is_empty() || is_committing || commits.failing_after_ms.is_some();
        let is_missed = expectation.role.map_or(age_ms < ABANDONED_MS, |role| role == Role::Service);

        if is_late && (has_consumer || is_missed) || is_looping {
            behind.push((age_ms, row));
            suspect.has_consumer |= has_consumer;
            suspect.is_looping |= is_looping;
        }
    }

    behind.sort_rows_by_key(|(age_ms, _)| Reverse(*age_ms));
    suspect.rows = behind.into_iter().map(|(_, row)| row.clone()).collect();
    (!suspect.rows.is_empty()).then_some(suspect)
}
