//! The loop of a single run.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::{Query, Sample};
use crate::caveat::Caveat;
use crate::group_details::InfluencePoller;
use crate::merge::find_group;
use crate::parts::{ByPartition, Groups, Part, PartData, Poll};
use crate::poller::now_ms;
use crate::positions::Positions;
use crate::samples::{GroupSample, Waiting};
use crate::snapshot::ClusterSnapshot;
use crate::waiting::{WaitingByGroup, WaitingPoller};
use logbus_client::Cluster;
use logbus_findings::group::details::Influences;
use logbus_lag::{Assessment, Condition, Status};
use logbus_ops::Result;
use logbus_ops::groups::PartitionLag;

/// Maximum sample duration while some brokers do not respond.
const MAX_DEGRADED_SAMPLE: Duration = Duration::from_secs(1);
/// The pauses between polls grow from the first to the second.
const MIN_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// A pause is at least this many times as long as a poll takes.
const IDLE_FACTOR: u32 = 2;
/// After a longer sample, the history is read again.
const MAX_HISTORY_AGE: Duration = Duration::from_secs(2);

/// The first poll of the groups that were polled again.
#[derive(Default)]
pub(super) struct FirstOffsets {
    pub(super) at: i64,
    pub(super) rows: HashMap<String, Vec<PartitionLag>>,
}

pub(super) struct Run<'a> {
    cluster: &'a Cluster,
    query: Query<'a>,
    snapshot: &'a mut ClusterSnapshot,
    waiting: WaitingPoller,
    first: FirstOffsets,
}

impl<'a> Run<'a> {
    pub(super) fn new(cluster: &'a Cluster, query: Query<'a>, snapshot: &'a mut ClusterSnapshot) -> Run<'a> {
        let waiting = WaitingPoller::for_sample(query.depth);
        Run { cluster, query, snapshot, waiting, first: FirstOffsets::default() }
    }

    pub(super) fn into_first_offsets(self) -> FirstOffsets {
        self.first
    }

    /// Applies a first poll with its evidence, and polls again the groups that need it. Returns the last poll of each.
    pub(super) async fn poll(&mut self, mut all: Positions, caveats: Vec<Caveat>) -> Result<Positions> {
        let started = Instant::now();
        let query = self.query;
        all.split_off(|(_, rows)| !rows.is_empty() && !rows.iter().any(|row| query.includes(&row.topic)));

        self.waiting.note_members(&all.groups);
        let waiting = self.gather(&mut all).await?;
        self.insert(&all, waiting, caveats);

        // During an outage, a quick partial result matters more than consume rates.
        let (Sample::Fixed(limit) | Sample::UntilDecided(limit)) = query.sample;
        let is_complete = all.shortfalls().is_empty() && !all.offsets.iter().flatten().any(PartitionLag::is_unknown);
        let limit = if is_complete { limit } else { limit.min(MAX_DEGRADED_SAMPLE) };

        let mut sampled = all.split_off(|(group, _)| !limit.is_zero() && self.is_open(&group.group));
        if !sampled.groups.is_empty() {
            self.sample(&mut sampled, started, limit).await?;
            all.at = sampled.at;
            all.append(sampled);
        }

        self.snapshot.history.group_details.set_members(&all.groups);
        Ok(all)
    }

    /// Polls some groups until none is open. One that is decided stays, so that its offsets are as recent as its history.
    async fn sample(&mut self, sampled: &mut Positions, started: Instant, limit: Duration) -> Result<()> {
        let rows = sampled.polled().into_iter().map(|(group, rows)| (group.group.clone(), rows.to_vec()));
        self.first = FirstOffsets { at: sampled.at, rows: rows.collect() };

        let mut elapsed = Duration::ZERO;
        let mut pause = MIN_PAUSE;
        while elapsed < limit && sampled.groups.iter().any(|group| self.is_open(&group.group)) {
            sleep_until(started + limit.min(elapsed + pause)).await;
            elapsed = started.elapsed();

            sampled.refresh(self.cluster).await?;
            self.waiting.note_members(&sampled.groups);
            self.update(sampled, WaitingByGroup::new());
            pause = (elapsed / 2).clamp(MIN_PAUSE, MAX_PAUSE).max((started.elapsed() - elapsed) * IDLE_FACTOR);
        }

        if elapsed >= MAX_HISTORY_AGE {
            self.waiting.read_history_again();
        }
        let waiting = self.gather(sampled).await?;
        self.update(sampled, waiting);
        Ok(())
    }

    /// Polls the evidence. A group that has no commit and no subscription gets the rows of the topics in its history.
    async fn gather(&mut self, positions: &mut Positions) -> Result<WaitingByGroup> {
        let mut waiting = self.waiting.poll(self.cluster, &positions.polled(), self.query.policy).await;
        let found = HashMap::<_, _>::from_iter(self.waiting.take_found_topics());
        if found.is_empty() {
            return Ok(waiting);
        }

        let mut bare = positions.split_off(|(group, _)| found.contains_key(&group.group));
        for (group, rows) in bare.groups.iter().zip(&mut bare.offsets) {
            *rows = group.uncommitted_offsets(self.cluster, &found[&group.group]).await?;
        }

        self.waiting.read_history_again();
        waiting.extend(self.waiting.poll(self.cluster, &bare.polled(), self.query.policy).await);
        positions.append(bare);
        Ok(waiting)
    }

    /// Applies the first poll together with its evidence, so that each group is evaluated only once.
    fn insert(&mut self, all: &Positions, mut waiting: WaitingByGroup, caveats: Vec<Caveat>) {
        let ClusterSnapshot { snapshot, history, seen, now, .. } = &mut *self.snapshot;
        *now = now_ms().max(*now);

        let (groups, shortfalls) = all.to_part().into_parts();
        let groups = PartData::Groups(Groups { caveats, ..groups });
        let poll = Poll { shortfalls, ..Poll::new(Part::Groups, all.at, *now, Ok(groups)) };
        seen.record(&poll);
        seen.record(&Poll::new(Part::Waiting, all.at, *now, Ok(PartData::Waiting(WaitingByGroup::new()))));
        if let Ok(groups) = poll.answer {
            snapshot.merge(groups, all.at);
        }

        for group in &mut snapshot.groups {
            group.set_waiting(waiting.remove(&group.id).unwrap_or_default());
            history.commit_rhythms_mut().push_sampled(group, self.query.policy, all.at);
        }
    }

    /// Applies a poll of some groups. A group without new evidence keeps what still applies of its last.
    fn update(&mut self, sampled: &Positions, mut waiting: WaitingByGroup) {
        let ClusterSnapshot { snapshot, history, now, .. } = &mut *self.snapshot;
        *now = now_ms().max(*now);

        for mut group in sampled.to_part().into_parts().0.groups {
            let Ok(slot) = snapshot.groups.binary_search_by(|known| known.id.cmp(&group.id)) else { continue };
            let evidence = waiting.remove(&group.id).unwrap_or_else(|| outdated(&snapshot.groups[slot], &group));
            group.set_waiting(evidence);

            history.commit_rhythms_mut().push_sampled(&group, self.query.policy, sampled.at);
            snapshot.groups[slot] = group;
        }
    }

    /// Returns whether further polls may change a group's result on one of the wanted topics.
    fn is_open(&self, id: &str) -> bool {
        if matches!(self.query.sample, Sample::Fixed(_)) {
            return true;
        }
        let Some(group) = find_group(&self.snapshot.snapshot.groups, id) else { return false };

        let all = Vec::from_iter(group.offsets.iter().zip(self.snapshot.assessments(group)));
        let mut wanted =
            all.chunk_by(|a, b| a.0.topic == b.0.topic).filter(|rows| self.query.includes(&rows[0].0.topic));
        // On a large cluster, only one partition of a topic may have an age. Its problem is enough.
        let is_decided = |verdict: &Assessment| verdict.status() >= Status::Warn && !verdict.needs_sample;
        wanted.any(|rows| {
            rows.iter().any(|(_, verdict)| verdict.needs_sample) && !rows.iter().any(|(_, verdict)| is_decided(verdict))
        })
    }
}

/// Returns the evidence of a group's earlier poll, without the records that its new offsets have made obsolete.
fn outdated(before: &GroupSample, now: &GroupSample) -> ByPartition<Waiting> {
    let mut all = before.waiting();
    for (old, new) in before.offsets.iter().zip(&now.offsets) {
        let Some(waiting) = all.get_mut(&old.topic).and_then(|topic| topic.get_mut(&old.partition)) else { continue };
        waiting.lacks_record |= old.committed != new.committed || waiting.written.is_none() && old.end != new.end;
    }
    all
}

/// Fetches what the cluster does to the groups that have a problem, or may have one.
pub(super) async fn fetch_influences(
    cluster: &Cluster,
    positions: &Positions,
    snapshot: &ClusterSnapshot,
) -> BTreeMap<String, Influences> {
    let is_notable =
        |verdict: &Assessment| verdict.condition == Condition::Rebalancing || verdict.status() != Status::Ok;

    let mut notable = Positions::default();
    let mut waiting = WaitingByGroup::new();
    for (group, rows) in positions.polled() {
        let Some(sample) = find_group(&snapshot.snapshot.groups, &group.group) else { continue };
        if snapshot.assessments(sample).iter().any(is_notable) {
            notable.push(group.clone(), rows.to_vec());
            waiting.insert(group.group.clone(), sample.waiting());
        }
    }

    let mut poller = InfluencePoller::default();
    poller.poll(cluster, &notable.groups, &notable.offsets, &waiting, snapshot.lag_policy()).await.unwrap_or_default()
}
