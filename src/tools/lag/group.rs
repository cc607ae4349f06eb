//! The state machine of a group.

use std::borrow::Cow;
use std::collections::BTreeMap;

use crate::attempts::CRASHES;
use crate::evidence::{Case, Evidence, Presence};
use crate::history::MAX_RESETS;
use crate::logged::schedule_ms;
use crate::partition::PartitionState;
use crate::readers::{DEPLOYMENT_MS, Membership, Readers};
use crate::rhythm::{self, Rhythm};
use crate::rules::{self, Consumer, LastFailure};
use crate::runs;
use crate::topic::{self, TopicState};
use crate::{Assessment, Failure, GroupPoll, PartitionPoll, Subscription, is_rebalancing};

/// What is worth keeping of a group across a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedGroup {
    /// How long records waited for the latest commits. Empty unless the group commits rarely.
    pub waits_ms: Vec<i64>,
    /// The topics on which the group has shown that it is a service.
    pub service_topics: Vec<String>,
    /// The topics whose consumers have stopped, while the group reads others.
    pub abandoned_topics: Vec<String>,
}

/// What polls have shown of one group.
#[derive(Clone, Debug, Default)]
pub struct GroupState {
    topics: BTreeMap<String, TopicState>,
    rhythm: Rhythm,
    /// The number of members, and the first poll that saw it.
    members: Option<(usize, i64)>,
    usual_members: usize,
    /// When the group last got its first member, and for how long it had been empty.
    joined: Option<(i64, i64)>,
    /// When it last got its first member after it was empty, the earliest time first.
    restarts: [Option<i64>; CRASHES],
    /// When it first got a member after its last commit.
    resumed_at: Option<i64>,
    /// The number of polls that saw a commit since the last member left.
    commits_without_members: usize,
    /// The last poll at which it failed, or else the first one.
    last_failure: Option<LastFailure>,
}

impl GroupState {
    /// Applies a poll. Returns the verdicts after it, as [`GroupState::assess`] does.
    pub fn observe(&mut self, poll: &GroupPoll<'_>) -> Vec<Assessment> {
        let had_members = self.members.is_some_and(|(count, _)| count > 0);
        self.last_failure.get_or_insert(LastFailure::at(poll));
        self.observe_members(poll);
        // A group without commits shows no topics while it is empty or rebalances.
        if poll.partitions.is_empty() {
            return Vec::new();
        }
        let overdue_ms = rhythm::overdue_ms(self.rhythm.interval_ms());
        let mut earlier = std::mem::take(&mut self.topics);
        let mut commits = Vec::new();
        for (partitions, membership) in self.by_topic(poll) {
            let name = partitions[0].topic;
            let (name, mut topic) =
                earlier.remove_entry(name).unwrap_or_else(|| (name.to_owned(), TopicState::default()));
            topic.is_standalone |= self.commits_without_members > MAX_RESETS;
            commits.extend(topic.observe(poll, partitions, membership, overdue_ms));
            self.topics.insert(name, topic);
        }
        if let Some(wait_ms) = commits.iter().map(|commit| commit.wait_ms).max() {
            self.rhythm.add(wait_ms);
            self.resumed_at = None;
            self.commits_without_members = self.commits_without_members.saturating_add(1);
        }
        // A member commits as it leaves.
        if poll.members > 0 || had_members {
            self.commits_without_members = 0;
        }
        let verdicts = self.assess(poll);
        self.remember(poll, &verdicts);
        verdicts
    }

    fn observe_members(&mut self, poll: &GroupPoll<'_>) {
        let unchanged_since = self.members.filter(|(count, _)| *count == poll.members).map(|(_, since)| since);
        let deployment_ms = DEPLOYMENT_MS.min(poll.expectation.limit_ms);
        if self.members.is_none() || unchanged_since.is_some_and(|since| poll.at - since >= deployment_ms) {
            self.usual_members = poll.members;
        }
        match self.members {
            Some((0, since)) if poll.members > 0 => {
                self.joined = Some((poll.at, poll.at - since));
                self.resumed_at.get_or_insert(poll.at);
                self.restarts[0] = Some(poll.at);
                self.restarts.rotate_left(1);
            }
            None if poll.members > 0 => self.joined = Some((poll.at, 0)),
            _ => {}
        }
        self.members = Some((poll.members, unchanged_since.unwrap_or(poll.at)));
    }

    fn job_pause_ms(&self) -> Option<i64> {
        let ((joined_at, pause_ms), (0, left_at)) = (self.joined?, self.members?) else { return None };
        runs::job_pause_ms(pause_ms, left_at - joined_at)
    }

    /// Returns the partitions of each topic, and what the poll shows of its members.
    fn by_topic<'a>(&self, poll: &'a GroupPoll<'a>) -> Vec<(&'a [PartitionPoll<'a>], Membership)> {
        let is_final = poll.has_assignment();
        let knows_topics = is_rebalancing(poll.state) && has_consumed(&poll.partitions);

        let of_topic = |partitions: &'a [PartitionPoll<'a>]| {
            let is_read = partitions.iter().any(|p| p.owner.is_some() || p.logged.subscription.is_current());
            let reads_topic = (is_read || is_final).then_some(is_read);
            let is_dormant = knows_topics && !has_consumed(partitions);
            (
                partitions,
                Membership { members: poll.members, usual_members: self.usual_members, reads_topic, is_dormant },
            )
        };
        poll.partitions.chunk_by(|a, b| a.topic == b.topic).map(of_topic).collect()
    }

    /// Remembers what later verdicts need of these.
    fn remember(&mut self, poll: &GroupPoll<'_>, verdicts: &[Assessment]) {
        if verdicts.iter().any(|verdict| verdict.failure.is_some()) {
            self.last_failure = Some(LastFailure::at(poll));
        }

        for (seen, verdict) in poll.partitions.iter().zip(verdicts) {
            let Some(topic) = self.topics.get_mut(seen.topic) else { continue };

            // A crash loop that has outlasted the limit also fails between its restarts.
            topic.runs.is_service |= verdict.failure == Some(Failure::Stuck) && poll.expectation.role.is_none();

            let Some((records, offsets)) = verdict.lost.zip(seen.offsets.ok()) else { continue };
            let Ok(slot) = topic.partitions.binary_search_by_key(&seen.partition, |(index, _)| *index) else {
                continue;
            };
            let (_, state) = &mut topic.partitions[slot];
            let ahead = records - state.recent_loss(poll.at).passed;
            if ahead > 0 && state.deleted(offsets) > 0 {
                state.add_loss(ahead, poll.at);
            }
        }
    }

    /// Returns the verdict on each partition of `poll`, in their order. `poll` has the offsets of the last observed one,
    /// and may have a later time and further evidence.
    pub fn assess(&self, poll: &GroupPoll<'_>) -> Vec<Assessment> {
        let interval_ms = self.rhythm.interval_ms();
        let job_pause_ms = self.job_pause_ms();
        let resumed_ms = self.resumed_at.map(|then| poll.at - then);
        let has_commits = poll.has_commits();
        let mut all = Vec::with_capacity(poll.partitions.len());
        for (partitions, membership) in self.by_topic(poll) {
            let topic = &*self.state_of(poll, partitions, membership);
            let is_unsubscribed = topic.is_unsubscribed(topic::subscription(partitions));
            for (seen, (_, state)) in partitions.iter().zip(&topic.partitions) {
                let presence =
                    if is_unsubscribed { Presence::Unsubscribed } else { self.presence(poll, seen, membership) };
                let case =
                    Case { poll, seen, topic, state, presence, job_pause_ms, resumed_ms, interval_ms, has_commits };
                all.push(Evidence::of(&case));
            }
        }

        let keeps_restarting = self.restarts[0].is_some_and(|then| poll.at - then <= poll.expectation.limit_ms);
        let group = rules::Group::of(poll, &all, self.last_failure.unwrap_or(LastFailure::at(poll)), keeps_restarting);
        let mut is_never_committed = Vec::with_capacity(all.len());
        for partitions in poll.partitions.chunk_by(|a, b| a.topic == b.topic) {
            let never_commits = group.never_commits(&all[is_never_committed.len()..][..partitions.len()]);
            is_never_committed.extend(partitions.iter().map(|seen| never_commits && seen.offsets.is_ok()));
        }

        let mut consumers: BTreeMap<Option<usize>, Consumer> = BTreeMap::new();
        for (index, seen) in poll.partitions.iter().enumerate() {
            if !is_never_committed[index] {
                consumers.entry(seen.owner).or_default().add(&all[index]);
            }
        }

        let mut verdicts = Vec::with_capacity(all.len());
        for (index, seen) in poll.partitions.iter().enumerate() {
            verdicts.push(if is_never_committed[index] {
                rules::assess_never_committed(&all[index], group)
            } else {
                rules::assess(seen, &all[index], &consumers[&seen.owner], group)
            });
        }
        verdicts
    }

    /// Returns the state of a topic. One that has not been observed is treated as at its first poll.
    fn state_of(
        &self,
        poll: &GroupPoll<'_>,
        partitions: &[PartitionPoll<'_>],
        group: Membership,
    ) -> Cow<'_, TopicState> {
        match self.topics.get(partitions[0].topic) {
            Some(topic) if topic.has(partitions) => Cow::Borrowed(topic),
            known => {
                let mut topic = known.cloned().unwrap_or_default();
                topic.observe(poll, partitions, group, rhythm::overdue_ms(None));
                Cow::Owned(topic)
            }
        }
    }

    fn presence(&self, poll: &GroupPoll<'_>, seen: &PartitionPoll<'_>, topic: Membership) -> Presence {
        let uses_assign = !poll.is_share && (seen.logged.is_standalone || self.commits_without_members > MAX_RESETS);
        let has_left = poll.is_share || self.joined.is_some() || seen.logged.members_left;
        match poll.members {
            0 if has_left && !uses_assign => Presence::Left,
            0 => Presence::OnlyCommits,
            _ if topic.reads_topic == Some(false) => Presence::Left,
            _ => Presence::Member,
        }
    }

    /// Returns the usual time between commits, if the group commits rarely.
    pub fn usual_interval_ms(&self) -> Option<i64> {
        self.rhythm.usual_wait_ms()
    }

    /// Returns the records that a group which commits rarely consumes per second, measured between its last two commits.
    pub fn rare_commit_rate(&self, at: i64) -> Option<f64> {
        let limit_ms = schedule_ms(self.usual_interval_ms()?.max(self.rhythm.interval_ms().unwrap_or(0)));
        let is_current = |state: &&PartitionState| state.moved_at.is_some_and(|then| at - then <= limit_ms);
        let states = self.topics.values().flat_map(|topic| &topic.partitions).map(|(_, state)| state);
        states.filter(is_current).map(|state| state.trend.last_rate).sum::<Option<f64>>().map(f64::abs)
    }

    /// Returns a copy without the topics that `shows` rejects.
    #[must_use]
    pub fn of_topics(&self, shows: impl Fn(&str) -> bool) -> GroupState {
        let mut visible = self.clone();
        visible.topics.retain(|topic, _| shows(topic));
        visible
    }

    /// Returns what is worth keeping across a restart.
    pub fn saved(&self) -> SavedGroup {
        let names = |is_listed: fn(&TopicState) -> bool| {
            self.topics.iter().filter(|(_, topic)| is_listed(topic)).map(|(name, _)| name.clone()).collect()
        };
        SavedGroup {
            waits_ms: self.rhythm.saved(),
            service_topics: names(|topic| topic.runs.is_service && !topic.is_unsubscribed(Subscription::None)),
            abandoned_topics: names(|topic| topic.readers.have_stopped()),
        }
    }

    /// Restores the result of [`GroupState::saved`].
    pub fn restore(&mut self, saved: &SavedGroup) {
        saved.waits_ms.iter().for_each(|wait_ms| self.rhythm.add(*wait_ms));
        for name in &saved.service_topics {
            self.topics.entry(name.clone()).or_default().runs.is_service = true;
        }
        for name in &saved.abandoned_topics {
            self.topics.entry(name.clone()).or_default().readers = Readers::Abandoned;
        }
    }
}

/// Returns whether the history shows a consumer's commits in one of the partitions.
fn has_consumed(partitions: &[PartitionPoll<'_>]) -> bool {
    let mut commits = partitions.iter().filter_map(|seen| seen.logged.commits);
    commits.any(|commits| commits.has_advanced || commits.usual_interval_ms.is_some())
}
