//! One group during a measurement: its latest offsets and evidence, and its state machine.

use std::collections::{BTreeMap, BTreeSet};

use super::rows::{Measured, TopicLag};
use super::{Activity, Next, OpenTransactions, Unread};
use crate::groups::{DescribedGroup, PartitionLag};
use logbus_client::At;
use logbus_lag::{
    ABANDONED_MS, Assessment, Condition, Expectation, Gap, GroupHistory, GroupPoll, GroupState, Jump, NextRecord,
    PROMPT_MS, PartitionPoll, ReadError, Status, Supervision,
};

/// The default `auto.commit.interval.ms`. A shorter sample says nothing about the consume rate, unless it was requested.
const MIN_RATE_SAMPLE_MS: i64 = 5_000;
/// A log that holds less than this time of records is short.
const SHORT_LOG_S: f64 = 600.0;

/// What was fetched about a row, besides its offsets.
#[derive(Clone, Debug)]
struct Evidence {
    /// The committed offset and the log end offset that it is about.
    offsets: (Option<i64>, Option<i64>),
    at: i64,
    activity: Activity,
    next: Option<Next>,
    held_by: Option<String>,
}

#[derive(Debug)]
pub(super) struct SampledGroup {
    pub(super) group: DescribedGroup,
    /// The rows of the last poll, sorted by topic and partition.
    pub(super) rows: Vec<PartitionLag>,
    /// Whether the first poll has shown that it keeps up, so that its history is not read.
    pub(super) is_settled: bool,
    /// The reason why its history could not be read.
    pub(super) history_error: Option<ReadError>,
    expectation: Expectation,
    polled_at: i64,
    first: (i64, Vec<PartitionLag>),
    evidence: BTreeMap<At, Evidence>,
    jumps: BTreeMap<At, Jump>,
    state: GroupState,
    verdicts: Vec<Assessment>,
}

impl SampledGroup {
    pub(super) fn new(
        group: DescribedGroup,
        expectation: Expectation,
        rows: Vec<PartitionLag>,
        at: i64,
    ) -> SampledGroup {
        SampledGroup {
            group,
            first: (at, rows.clone()),
            rows,
            is_settled: false,
            history_error: None,
            expectation,
            polled_at: at,
            evidence: BTreeMap::new(),
            jumps: BTreeMap::new(),
            state: GroupState::default(),
            verdicts: Vec::new(),
        }
    }

    /// Settles a group whose unread records have all just arrived. Any other one starts again, to get its history first.
    pub(super) fn settle_if_prompt(&mut self, arrival: &BTreeMap<At, f64>) {
        let is_prompt = |verdict: &Assessment| {
            verdict.condition == Condition::Ok && verdict.age.is_some_and(|age| age.ms < PROMPT_MS)
        };
        self.is_settled = !self.verdicts.is_empty() && self.verdicts.iter().all(is_prompt);

        // A consumer that retention has just overtaken looks prompt too, and only its history shows the jump.
        self.is_settled &= !self.rows.iter().any(|row| has_short_log(row, arrival));
        if !self.is_settled {
            self.start_again();
        }
    }

    /// Replaces the offsets. [`SampledGroup::observe`] applies them.
    pub(super) fn set_rows(&mut self, rows: Vec<PartitionLag>, at: i64) {
        (self.rows, self.polled_at) = (rows, at);
    }

    /// Replaces the evidence. `activities` has the order of the rows; without it, the earlier ones stay.
    pub(super) fn set_evidence(
        &mut self,
        activities: Option<&[Activity]>,
        unread: &BTreeMap<At, Unread>,
        held: &OpenTransactions,
        now: i64,
    ) {
        let evidence = |(index, row): (usize, &PartitionLag)| {
            let at = row.at();
            let offsets = (row.committed, row.end);
            let activity = activities.map_or_else(|| self.activity(row, now), |all| all[index]);
            let resumes_at = row.committed.map(|committed| unread.get(&at).map_or(committed, |unread| unread.offset));
            let next = unread.get(&at).and_then(|u| u.next);
            let held_by = held.blocking(row, resumes_at);
            (at, Evidence { offsets, at: now, activity, next, held_by })
        };
        self.evidence = self.rows.iter().enumerate().map(evidence).collect();
    }

    /// Remembers the commits that have jumped from offsets which are now deleted.
    pub(super) fn find_jumps(&mut self, history: &GroupHistory, now: i64) {
        let jump = |row: &PartitionLag| {
            let start = row.start.filter(|start| *start > 0)?;
            let jump = history.jump(&row.topic, row.partition, now).filter(|jump| jump.from < start)?;
            Some((row.at(), jump))
        };
        self.jumps = self.rows.iter().filter_map(jump).collect();
    }

    /// Returns the evidence about the record at a row's committed offset.
    fn evidence_at(&self, row: &PartitionLag) -> Option<&Evidence> {
        let is_current = |known: &&Evidence| {
            known.offsets.0 == row.committed && (known.next != Some(Next::Nothing) || known.offsets.1 == row.end)
        };
        self.evidence.get(&row.at()).filter(is_current)
    }

    fn activity(&self, row: &PartitionLag, now: i64) -> Activity {
        let activity = self.evidence.get(&row.at()).map_or_else(Activity::default, |known| {
            if known.offsets.0 == row.committed {
                known.activity.aged(now - known.at)
            } else {
                known.activity.aged(now - known.at).after_commit()
            }
        });
        activity.on_topic_of(&self.group, &row.topic)
    }

    /// Applies the latest offsets and evidence. Applying the same offsets again takes no time off any wait.
    pub(super) fn observe(&mut self, arrival: &BTreeMap<At, f64>) {
        let mut state = std::mem::take(&mut self.state);
        let at = self.polled_at;
        let partition = |row| {
            let known = self.evidence_at(row);
            PartitionPoll {
                topic: &row.topic,
                partition: row.partition,
                offsets: row.offsets(),
                owner: row.member,
                next: match known.and_then(|known| Some((known.next?, known.at.max(at)))) {
                    Some((Next::Written(timestamp), now)) => NextRecord::written_at(timestamp, now),
                    Some((Next::Nothing, _)) => NextRecord::Nothing,
                    None => NextRecord::Unknown,
                },
                is_held: known.is_some_and(|known| known.held_by.is_some()),
                estimated_in_rate: arrival.get(&row.at()).copied(),
                logged: self.activity(row, at).into(),
            }
        };
        let group = &self.group;
        let partitions = self.rows.iter().map(partition).collect();
        let members = group.members.len();
        let is_share = group.is_share();
        let expectation = self.expectation;
        let poll = GroupPoll { at, members, state: &group.state, is_share, expectation, partitions };
        self.verdicts = state.observe(&poll);
        self.state = state;
    }

    /// Returns whether further polls may change the verdict on `topic`, or on any topic.
    pub(super) fn needs_sample(&self, query: &super::Query<'_>) -> bool {
        let is_decided = |verdict: &Assessment| verdict.status() >= Status::Warn && !verdict.needs_sample;
        let all = Vec::from_iter(self.rows.iter().zip(&self.verdicts));
        let mut wanted = all.chunk_by(|a, b| a.0.topic == b.0.topic).filter(|rows| query.includes(&rows[0].0.topic));
        // On a large cluster, only one partition of a topic may have an age. Its problem is enough.
        wanted.any(|rows| {
            rows.iter().any(|(_, verdict)| verdict.needs_sample) && !rows.iter().any(|(_, verdict)| is_decided(verdict))
        })
    }

    /// Returns whether older commits could decide its verdict, by showing that it is a service or abandoned, or when
    /// the members arrived that have never committed.
    pub(super) fn is_undecided(&self) -> bool {
        let is_open = |verdict: &Assessment| {
            verdict.doubt.is_some() || verdict.condition == Condition::Pending && !verdict.should_run
        };
        let may_hang = |verdict: &Assessment| verdict.doubt.is_some() && verdict.is_uncommitted;

        self.lacks_role() && self.verdicts.iter().any(is_open) || self.verdicts.iter().any(may_hang)
    }

    /// Returns whether a topic that no member reads has overdue records, and its consumer may have left within a day.
    pub(super) fn may_have_lost_consumer(&self) -> bool {
        let is_recent_backlog = |ms: i64| (self.expectation.limit_ms..ABANDONED_MS).contains(&ms);
        self.verdicts.iter().any(|verdict| {
            verdict.condition == Condition::Unsubscribed && verdict.age.is_some_and(|age| is_recent_backlog(age.ms))
        })
    }

    /// Forgets the polls so far. Only the first history that it gets shows why a topic has no member.
    pub(super) fn start_again(&mut self) {
        self.state = GroupState::default();
    }

    /// Returns whether it is running, and older commits could show that it is a service.
    pub(super) fn may_be_service(&self) -> bool {
        self.lacks_role() && self.verdicts.iter().any(|verdict| verdict.should_run)
    }

    fn lacks_role(&self) -> bool {
        Supervision::of(self.expectation, &self.verdicts).role.is_none()
    }

    /// Returns one row per topic. `is_fixed` is whether the caller chose the length of the sample, and `denied` has the
    /// topics that may not be read.
    pub(super) fn to_rows(
        &self,
        arrival: &BTreeMap<At, f64>,
        denied: &BTreeSet<String>,
        is_fixed: bool,
    ) -> Vec<TopicLag> {
        let measured = |(row, assessment): (&PartitionLag, &Assessment)| {
            let (known, (in_rate, out_rate)) = (self.evidence_at(row), self.rates(row, assessment, arrival, is_fixed));
            let next = known.and_then(|known| known.next);
            let held_by = known.and_then(|known| known.held_by.clone());
            let read_error = match assessment.gap {
                Some(Gap::Record) => denied.contains(&row.topic).then_some(ReadError::Denied),
                Some(Gap::History) => self.history_error,
                None => None,
            };
            let assessment = Assessment { read_error, jump: self.jumps.get(&row.at()).copied(), ..*assessment };
            Measured { row: row.clone(), assessment, next, held_by, in_rate, out_rate }
        };
        let all: Vec<Measured> = self.rows.iter().zip(&self.verdicts).map(measured).collect();
        all.chunk_by(|a, b| a.row.topic == b.row.topic).map(|topic| TopicLag::new(&self.group, topic)).collect()
    }

    /// Returns the records produced and consumed per second.
    fn rates(
        &self,
        row: &PartitionLag,
        verdict: &Assessment,
        arrival: &BTreeMap<At, f64>,
        is_fixed: bool,
    ) -> (Option<f64>, Option<f64>) {
        let sample_ms = self.polled_at - self.first.0;
        let estimate = arrival.get(&row.at()).copied();
        if let Some((produced, consumed)) = verdict.rates {
            return (Some(produced), Some(consumed));
        } else if is_fixed && sample_ms == 0 {
            return (estimate, None);
        }
        let before = self.first.1.binary_search_by(|old| (&old.topic, old.partition).cmp(&(&row.topic, row.partition)));
        let before = before.ok().map(|at| &self.first.1[at]).filter(|_| is_fixed || sample_ms >= MIN_RATE_SAMPLE_MS);
        let sampled = |offset: fn(&PartitionLag) -> Option<i64>| {
            Some((offset(row)? - offset(before?)?).max(0) as f64 * 1000.0 / sample_ms as f64)
        };
        // The commit history is better, unless the sample spans several commits.
        let is_advancing = matches!(verdict.condition, Condition::Ok | Condition::CatchingUp | Condition::Pending);
        let commits = self.activity(row, self.polled_at).commits.filter(|_| is_advancing);
        let logged = commits.filter(|c| Some(sample_ms / 3) < c.usual_interval_ms).and_then(|commits| commits.rate());
        let is_still =
            !is_advancing || verdict.condition == Condition::Ok && estimate == Some(0.0) && row.lag == Some(0);
        let out_rate = logged.or_else(|| sampled(|row| row.committed)).or(is_still.then_some(0.0));
        // A group that keeps up with records that have no recent timestamps is reading a backfill.
        let is_backfill = verdict.condition == Condition::Ok && estimate == Some(0.0) && logged.is_some();
        (sampled(|row| row.end).or(estimate.filter(|_| !is_backfill)), out_rate)
    }
}

/// Returns whether a partition's records are deleted within minutes. Kafka Streams purges those that it has read.
fn has_short_log(row: &PartitionLag, arrival: &BTreeMap<At, f64>) -> bool {
    let (Some(start @ 1..), Some(end)) = (row.start, row.end) else { return false };
    let is_short = |rate: &f64| ((end - start) as f64) < rate * SHORT_LOG_S;
    !row.topic.ends_with("-repartition") && arrival.get(&row.at()).is_some_and(is_short)
}
