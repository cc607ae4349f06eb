//! The state machine of a group.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::logged::schedule_ms;
use crate::partition::PartitionState;
use crate::readers::{DEPLOYMENT_MS, Membership, Readers};
use crate::rhythm::Rhythm;
use crate::rules::{Case, Consumer, Context};
use crate::{Assessment, Condition, GroupPoll, PartitionPoll, SavedRhythm, is_rebalancing};

/// A commit without members that records waited longer for may be an offset reset, or the run of a job.
const MAX_STANDALONE_WAIT_MS: i64 = 60_000;

/// What polls have shown of one group.
#[derive(Clone, Debug, Default)]
pub struct GroupState {
    /// The partitions by topic, sorted by index.
    topics: BTreeMap<String, Vec<(i32, PartitionState)>>,
    pub(crate) rhythm: Rhythm,
    /// The number of members, and the first poll that saw it.
    members: Option<(usize, i64)>,
    usual_members: usize,
    had_members: bool,
    /// The topics whose consumers had stopped before a restart, until they are polled again.
    restored_abandoned: Vec<String>,
    /// The number of polls that saw a prompt commit since the last member left.
    commits_without_members: u8,
}

impl GroupState {
    /// Applies a poll. Returns the verdicts after it, as [`GroupState::assess`] does.
    pub fn observe(&mut self, poll: &GroupPoll<'_>) -> Vec<Assessment> {
        let has_returned = poll.members > 0 && matches!(self.members, Some((0, _)));
        self.observe_members(poll);
        let (mut earlier, mut commits) = (std::mem::take(&mut self.topics), Vec::new());
        let is_final = has_final_assignment(poll);
        for partitions in poll.partitions.chunk_by(|a, b| a.topic == b.topic) {
            let reads_topic = reads_topic(partitions, is_final);
            let group =
                Membership { members: poll.members, usual_members: self.usual_members, has_returned, reads_topic };
            let topic = partitions[0].topic;
            let (topic, mut states) = earlier.remove_entry(topic).unwrap_or_else(|| (topic.to_owned(), Vec::new()));
            align(&mut states, partitions);
            if self.restored_abandoned.extract_if(.., |name| *name == topic).count() > 0 {
                states.iter_mut().for_each(|(_, state)| state.readers = Readers::Abandoned);
            }
            let observed = states.iter_mut().zip(partitions);
            commits.extend(observed.filter_map(|((_, state), seen)| state.observe(seen, group, poll.at)));
            self.topics.insert(topic, states);
        }
        let is_prompt = commits.iter().any(|commit| commit.wait_ms.is_some_and(|ms| ms <= MAX_STANDALONE_WAIT_MS));
        self.commits_without_members =
            if poll.members > 0 { 0 } else { self.commits_without_members.saturating_add(is_prompt.into()) };
        self.rhythm.add_commits(&commits);
        if poll.members > 0 || commits.iter().any(|commit| !commit.is_undated) {
            self.rhythm.add_activity(poll.at);
        }
        let verdicts = self.assess(poll);
        self.remember(poll, &verdicts);
        verdicts
    }

    fn observe_members(&mut self, poll: &GroupPoll<'_>) {
        let unchanged_since = self.members.filter(|(count, _)| *count == poll.members).map(|(_, since)| since);
        if self.members.is_none() || unchanged_since.is_some_and(|since| poll.at - since >= DEPLOYMENT_MS) {
            self.usual_members = poll.members;
        }
        self.members = Some((poll.members, unchanged_since.unwrap_or(poll.at)));
        self.had_members |= poll.members > 0;
    }

    fn remember(&mut self, poll: &GroupPoll<'_>, verdicts: &[Assessment]) {
        for (seen, verdict) in poll.partitions.iter().zip(verdicts) {
            let states = self.topics.get_mut(seen.topic).map(Vec::as_mut_slice).unwrap_or_default();
            if let Ok(at) = states.binary_search_by_key(&seen.partition, |(index, _)| *index) {
                states[at].1.remember(verdict, seen.offsets.ok(), poll.at);
            }
        }
        let is_stopped =
            |verdict: &Assessment| matches!(verdict.condition, Condition::Stopped | Condition::BetweenRuns);
        if poll.members == 0 && verdicts.iter().any(is_stopped) {
            self.rhythm.add_absence();
        }
    }

    /// Records that a poll has failed. The time until the next one may be an outage, so no record has waited in it.
    pub fn interrupt(&mut self) {
        self.topics.values_mut().flatten().for_each(|(_, state)| state.is_interrupted = true);
        self.rhythm.interrupt();
    }

    /// Returns the verdict on each partition of `poll`, in their order. `poll` has the offsets of the last observed one,
    /// and may have a later time and further evidence.
    pub fn assess(&self, poll: &GroupPoll<'_>) -> Vec<Assessment> {
        let is_final = has_final_assignment(poll);
        let group = Context {
            at: poll.at,
            members: poll.members,
            is_share: poll.is_share,
            is_rebalancing: is_rebalancing(poll.state),
            is_assignment_final: is_final,
            has_commits: poll.partitions.iter().any(|p| p.offsets.is_ok_and(|offsets| offsets.committed.is_some())),
            had_members: self.had_members,
            commits_without_members: self.commits_without_members > 1,
            rhythm: &self.rhythm,
        };
        let mut cases = Vec::with_capacity(poll.partitions.len());
        for partitions in poll.partitions.chunk_by(|a, b| a.topic == b.topic) {
            let reads_topic = reads_topic(partitions, is_final);
            let states = self.topics.get(partitions[0].topic).map(Vec::as_slice).unwrap_or_default();
            let case = |seen| Case::new(state_of(states, seen, poll, reads_topic), seen, reads_topic, &group);
            cases.extend(partitions.iter().map(case));
        }
        let mut consumers: BTreeMap<Option<usize>, Consumer> = BTreeMap::new();
        cases.iter().for_each(|case| consumers.entry(case.owner()).or_default().add(case));
        cases.iter().map(|case| case.assess(&consumers[&case.owner()])).collect()
    }

    /// Returns the usual time between commits, if the group commits rarely.
    pub fn usual_interval_ms(&self) -> Option<i64> {
        self.rhythm.usual_wait_ms()
    }

    /// Returns the records that a group which commits rarely consumes per second, measured between its last two commits.
    pub fn rare_commit_rate(&self, at: i64) -> Option<f64> {
        let limit_ms = self.usual_interval_ms().and(self.rhythm.interval_ms(None)).map(schedule_ms)?;
        let is_current = |state: &&PartitionState| state.trend.committed_at().is_some_and(|then| at - then <= limit_ms);
        let current = self.topics.values().flatten().map(|(_, state)| state).filter(is_current);
        current.map(|state| state.trend.last_rate).sum::<Option<f64>>().map(f64::abs)
    }

    /// Returns a copy without the topics that `shows` rejects.
    #[must_use]
    pub fn of_topics(&self, shows: impl Fn(&str) -> bool) -> GroupState {
        let mut visible = self.clone();
        visible.topics.retain(|topic, _| shows(topic));
        visible
    }

    /// Returns what is worth keeping across a restart.
    pub fn saved(&self) -> SavedRhythm {
        let has_stopped =
            |states: &[(i32, PartitionState)]| states.iter().any(|(_, state)| state.readers.have_stopped());
        let abandoned = self.topics.iter().filter(|(_, states)| has_stopped(states)).map(|(topic, _)| topic);
        SavedRhythm {
            abandoned_topics: abandoned.chain(&self.restored_abandoned).cloned().collect(),
            ..self.rhythm.saved()
        }
    }

    /// Restores the result of [`GroupState::saved`].
    pub fn restore(&mut self, saved: &SavedRhythm) {
        self.rhythm.restore(saved);
        self.restored_abandoned.clone_from(&saved.abandoned_topics);
    }
}

/// Returns whether a partition without an owner is known to have no consumer.
fn has_final_assignment(poll: &GroupPoll<'_>) -> bool {
    poll.state == "Stable" && !poll.is_share && poll.partitions.iter().any(|p| p.owner.is_some())
}

fn reads_topic(partitions: &[PartitionPoll<'_>], is_final: bool) -> Option<bool> {
    let is_read = partitions.iter().any(|p| p.owner.is_some() || p.logged.subscription.is_current());
    (is_read || is_final).then_some(is_read)
}

/// Makes `states` have exactly the partitions of the poll.
fn align(states: &mut Vec<(i32, PartitionState)>, partitions: &[PartitionPoll<'_>]) {
    if states.iter().map(|(index, _)| *index).eq(partitions.iter().map(|seen| seen.partition)) {
        return;
    }
    let is_read_whole = !states.is_empty() && states.iter().all(|(_, state)| state.has_commit());
    let new = if is_read_whole { PartitionState::added } else { PartitionState::default };
    let mut earlier = BTreeMap::from_iter(std::mem::take(states));
    *states = partitions.iter().map(|p| (p.partition, earlier.remove(&p.partition).unwrap_or_else(new))).collect();
}

/// Returns the state of a partition. One that has not been observed is treated as at its first poll.
fn state_of<'a>(
    states: &'a [(i32, PartitionState)],
    seen: &PartitionPoll<'_>,
    poll: &GroupPoll<'_>,
    reads_topic: Option<bool>,
) -> Cow<'a, PartitionState> {
    if let Ok(at) = states.binary_search_by_key(&seen.partition, |(index, _)| *index) {
        return Cow::Borrowed(&states[at].1);
    }
    let (mut state, members) = (PartitionState::default(), poll.members);
    state.observe(seen, Membership { members, usual_members: members, has_returned: false, reads_topic }, poll.at);
    Cow::Owned(state)
}
