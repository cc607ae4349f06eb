//! Encodes poll results as the bytes to append to a recording file.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, Write as _};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value};
use zstd::stream::write::Encoder;

use super::patch::{diff, diff_lists};
use super::{ChapterHeader, Line, NAME, VERSION};
use crate::ClusterSnapshot;
use crate::connect::{ConnectState, ConnectorsResult};
use crate::events::{Incident, append};
use crate::forecasts::Forecasts;
use crate::group_details::GroupDetails;
use crate::inventory::Inventory;
use crate::inventory::survey::SurveyPoll;
use crate::parts::{Part, Poll, PollStatus};
use crate::samples::Snapshot;
use logbus_findings::Thresholds;
use logbus_findings::notices::Notices;
use logbus_lag::Policy;
use logbus_ops::tiering::Tiers;

/// Minimum duration of a chapter, because each chapter repeats the full state.
const MIN_CHAPTER_MS: i64 = 60_000;
/// Maximum duration of a chapter, because a seek must read from the start of one.
const MAX_CHAPTER_MS: i64 = 600_000;
/// Flush interval, which bounds the data lost in a crash.
const FLUSH_INTERVAL_MS: i64 = 1_000;
/// zstd's default level. Higher levels take several times the CPU time to save a tenth of the size.
const LEVEL: i32 = 3;

/// Limits the growth of a recording. If tens of thousands of offsets change every second, they are recorded only as
/// often as the budget allows. Broker status and events are always recorded.
#[derive(Clone, Copy, Debug)]
struct Budget {
    left: i64,
    at: i64,
}

impl Budget {
    /// Bytes per second: 115 MB per hour.
    const RATE: i64 = 32 << 10;
    /// Maximum burst, which is enough for the full state of a large cluster.
    const MAX_BURST: i64 = 4 << 20;
    /// This many bytes of JSON count as one written byte, because even text that compresses well takes time to produce.
    const TEXT_RATIO: usize = 16;

    fn allows(&mut self, now: i64) -> bool {
        let more = (now - self.at).clamp(0, MAX_CHAPTER_MS) * Self::RATE / 1000;
        (self.left, self.at) = ((self.left + more).min(Self::MAX_BURST), now.max(self.at));
        self.left > 0
    }
}

/// An encoder of recordings.
pub struct Recorder {
    /// The current cluster state.
    snapshot: ClusterSnapshot,
    /// Recent events, which each chapter starts with.
    events: VecDeque<Incident>,
    /// The state that the lines written so far describe.
    written: Snapshot,
    seen: PollStatus,
    connect: Option<ConnectState>,
    forecasts: Forecasts,
    group_details: GroupDetails,
    tiers: Option<Tiers>,
    notices: Option<Notices>,
    lag_policy: Policy,
    /// The latest survey, and the one that was written last.
    survey: Value,
    written_survey: Value,
    /// Parts polled successfully since offsets were last written.
    updated_parts: BTreeSet<Part>,
    encoder: Encoder<'static, Vec<u8>>,
    chapter: Option<Chapter>,
    flushed_at: i64,
    budget: Budget,
}

/// The chapter that is being written.
struct Chapter {
    started: i64,
    /// Size of the JSON of the initial full state, and of the changes since.
    initial_bytes: usize,
    changes: usize,
}

impl Recorder {
    /// Starts a recording with the given poll interval.
    ///
    /// # Errors
    /// Fails if zstd cannot allocate memory.
    pub fn new(interval: Duration) -> io::Result<Recorder> {
        Ok(Recorder {
            snapshot: ClusterSnapshot { interval, ..ClusterSnapshot::default() },
            events: VecDeque::new(),
            written: Snapshot::default(),
            seen: PollStatus::default(),
            connect: None,
            forecasts: Forecasts::default(),
            group_details: GroupDetails::default(),
            tiers: None,
            notices: None,
            lag_policy: Policy::default(),
            survey: Value::Null,
            written_survey: Value::Null,
            updated_parts: BTreeSet::new(),
            encoder: encoder()?,
            chapter: None,
            flushed_at: 0,
            budget: Budget { left: Budget::MAX_BURST, at: 0 },
        })
    }

    /// Records the limits of groups too, so that a replay gives the verdicts of the live session.
    #[must_use]
    pub fn with_lag_policy(mut self, policy: Policy) -> Recorder {
        self.snapshot.set_lag_policy(policy);
        self
    }

    /// Applies the thresholds of the live session to the recorded events.
    #[must_use]
    pub fn with_thresholds(mut self, thresholds: Thresholds) -> Recorder {
        self.snapshot.set_thresholds(thresholds);
        self
    }

    pub(crate) fn record_poll(&mut self, poll: Poll) -> io::Result<Vec<u8>> {
        let part = poll.part;
        let succeeded = poll.answer.is_ok();
        if succeeded {
            self.updated_parts.insert(part);
        }
        self.snapshot.apply(poll);
        self.write_line((!succeeded).then_some(part))
    }

    /// Records the result of a Connect poll, without configs and traces.
    pub(crate) fn take_connectors(
        &mut self,
        cluster: Option<&str>,
        result: ConnectorsResult,
        at: i64,
    ) -> io::Result<Vec<u8>> {
        self.snapshot.take_connectors(cluster, result, at);
        self.write_line(None)
    }

    /// Records the events, forecasts, remote tiers and notices that follow from an inventory, but not the inventory.
    pub(crate) fn take_inventory(&mut self, inventory: Inventory, at: i64) -> io::Result<Vec<u8>> {
        self.snapshot.take_inventory(inventory, at);
        self.write_line(None)
    }

    pub(crate) fn take_survey(&mut self, poll: SurveyPoll) -> io::Result<Vec<u8>> {
        self.snapshot.take_survey(poll);
        self.survey = serde_json::to_value(&self.snapshot.history.survey)?;
        self.write_line(None)
    }

    /// Records an event that polls cannot observe, such as an operation run from `top`.
    pub fn note(&mut self, incident: Incident) -> io::Result<Vec<u8>> {
        self.snapshot.now = self.snapshot.now.max(incident.at);
        self.snapshot.note(incident);
        self.write_line(None)
    }

    /// Changes the poll interval.
    pub fn pace(&mut self, interval: Duration) -> io::Result<()> {
        self.snapshot.interval = interval;
        // The interval is stored in the chapter header.
        self.end_chapter()
    }

    /// Finishes the recording. Returns the bytes to append to the file.
    pub fn finish(mut self) -> io::Result<Vec<u8>> {
        self.end_chapter()?;
        Ok(std::mem::take(self.encoder.get_mut()))
    }

    /// Exhausts the budget, as a large cluster would.
    #[cfg(test)]
    pub(super) const fn spend_all(&mut self) {
        self.budget.left = -Budget::RATE * 60;
    }

    fn write_line(&mut self, lost: Option<Part>) -> io::Result<Vec<u8>> {
        let at = self.snapshot.now;
        let is_over = |c: &Chapter| {
            let age = at - c.started;
            age >= MAX_CHAPTER_MS || age >= MIN_CHAPTER_MS && c.changes >= c.initial_bytes
        };
        if self.chapter.as_ref().is_some_and(is_over) {
            self.end_chapter()?;
        }
        let happened: Vec<Incident> = self.snapshot.incidents.drain(..).collect();
        happened.iter().for_each(|incident| append(&mut self.events, incident.clone()));
        let is_first = self.chapter.is_none();
        let mut line = Line { at, parts: Vec::new(), lost, events: happened, change: Map::new() };
        if is_first {
            let interval_ms = u64::try_from(self.snapshot.interval.as_millis()).unwrap_or(u64::MAX);
            self.write_json(&ChapterHeader { recording: NAME.to_owned(), version: VERSION, at, interval_ms })?;
            line.events = self.events.iter().cloned().collect();
        }
        if self.budget.allows(at) || is_first {
            line.parts = std::mem::take(&mut self.updated_parts).into_iter().collect();
            self.diff_large_fields(&mut line.change)?;
        }
        self.diff_small_fields(&mut line.change)?;
        let bytes = self.write_json(&line)?;
        match &mut self.chapter {
            Some(chapter) => chapter.changes += bytes,
            None => self.chapter = Some(Chapter { started: at, initial_bytes: bytes, changes: 0 }),
        }
        if at - self.flushed_at >= FLUSH_INTERVAL_MS {
            self.encoder.flush()?;
            self.flushed_at = at;
        }
        let ready = std::mem::take(self.encoder.get_mut());
        self.budget.left -= i64::try_from(ready.len() + bytes / Budget::TEXT_RATIO).unwrap_or(i64::MAX);
        Ok(ready)
    }

    /// Adds the changes to the lists that may have tens of thousands of items.
    fn diff_large_fields(&mut self, change: &mut Map<String, Value>) -> io::Result<()> {
        let old = &mut self.written;
        let new = &self.snapshot.snapshot;
        let lists = [
            ("topics", diff_lists(&old.topics, &new.topics)?),
            ("groups", diff_lists(&old.groups, &new.groups)?),
            ("moves", changed(&old.moves, &new.moves)?),
        ];
        for (name, patch) in lists {
            change.extend(patch.map(|patch| (name.to_owned(), patch)));
        }
        old.topics.clone_from(&new.topics);
        old.groups.clone_from(&new.groups);
        old.moves.clone_from(&new.moves);
        Ok(())
    }

    /// Adds the changes to all other fields.
    fn diff_small_fields(&mut self, change: &mut Map<String, Value>) -> io::Result<()> {
        let old = &mut self.written;
        let new = &self.snapshot.snapshot;
        let connect = self.snapshot.connectors().map(ConnectState::summary);
        let tiers = self.snapshot.tiers().cloned();
        let notices = self.snapshot.history.notices.as_deref().cloned();
        let rest = [
            ("connect", changed(&self.connect, &connect)?),
            ("forecasts", changed(&self.forecasts, &self.snapshot.history.forecasts)?),
            ("group_details", changed(&self.group_details, &self.snapshot.history.group_details)?),
            ("tiers", changed(&self.tiers, &tiers)?),
            ("notices", changed(&self.notices, &notices)?),
            ("survey", changed(&self.written_survey, &self.survey)?),
            ("lag_policy", changed(&self.lag_policy, self.snapshot.lag_policy())?),
            ("cluster_id", changed(&old.cluster_id, &new.cluster_id)?),
            ("controller", changed(&old.controller, &new.controller)?),
            ("leaderless", changed(&old.leaderless, &new.leaderless)?),
            ("brokers", diff_lists(&old.brokers, &new.brokers)?),
            ("quorum", changed(&old.quorum, &new.quorum)?),
            ("transactions", changed(&old.transactions, &new.transactions)?),
            ("seen", changed(&self.seen, &self.snapshot.seen)?),
        ];
        for (name, patch) in rest {
            change.extend(patch.map(|patch| (name.to_owned(), patch)));
        }
        old.cluster_id.clone_from(&new.cluster_id);
        old.controller = new.controller;
        old.leaderless.clone_from(&new.leaderless);
        old.brokers.clone_from(&new.brokers);
        old.quorum.clone_from(&new.quorum);
        old.transactions.clone_from(&new.transactions);
        self.seen.clone_from(&self.snapshot.seen);
        (self.connect, self.tiers, self.notices) = (connect, tiers, notices);
        self.forecasts.clone_from(&self.snapshot.history.forecasts);
        self.group_details.clone_from(&self.snapshot.history.group_details);
        self.written_survey.clone_from(&self.survey);
        self.lag_policy.clone_from(self.snapshot.lag_policy());
        Ok(())
    }

    /// Writes a line and returns its length.
    fn write_json(&mut self, line: &impl Serialize) -> io::Result<usize> {
        let mut text = serde_json::to_vec(line)?;
        text.push(b'\n');
        self.encoder.write_all(&text)?;
        Ok(text.len())
    }

    /// Ends the chapter. The next line starts a new one from an empty document.
    fn end_chapter(&mut self) -> io::Result<()> {
        if self.chapter.take().is_none() {
            return Ok(());
        }
        let ended = std::mem::replace(&mut self.encoder, encoder()?).finish()?;
        *self.encoder.get_mut() = ended;
        (self.written, self.seen, self.flushed_at) = (Snapshot::default(), PollStatus::default(), 0);
        (self.connect, self.forecasts, self.tiers, self.notices, self.lag_policy) = Default::default();
        self.written_survey = Value::Null;
        self.group_details = GroupDetails::default();
        Ok(())
    }
}

fn encoder() -> io::Result<Encoder<'static, Vec<u8>>> {
    let mut encoder = Encoder::new(Vec::new(), LEVEL)?;
    // The checksum detects damage, so that corrupt data is not shown.
    encoder.include_checksum(true)?;
    Ok(encoder)
}

fn changed<T: Serialize + PartialEq>(old: &T, new: &T) -> io::Result<Option<Value>> {
    if old == new {
        return Ok(None);
    }
    Ok(diff(&serde_json::to_value(old)?, &serde_json::to_value(new)?))
}
