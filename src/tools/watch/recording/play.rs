//! Replays a recording, reconstructing the cluster state at any time.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::patch::{apply, apply_to_list};
use super::{Line, Recording, version_1};
use crate::ClusterSnapshot;
use crate::group_details::GroupDetails;
use crate::parts::{Part, PollStatus};
use crate::samples::Snapshot;

/// A seek starts this many milliseconds early, because rates and sparklines need the last few minutes.
const LOOKBACK_MS: i64 = 300_000;

/// A cursor over a recording.
#[derive(Debug)]
pub struct Player {
    recording: Recording,
    /// The open chapter, its lines and the read position.
    chapter: usize,
    lines: Vec<u8>,
    read: usize,
    next: Option<Line>,
    /// The current time. `None` before the first seek.
    at: Option<i64>,
}

impl Player {
    /// Opens a recording at its beginning.
    pub fn new(recording: Recording) -> Player {
        Player { recording, chapter: 0, lines: Vec::new(), read: 0, next: None, at: None }
    }

    /// Returns the recording.
    pub const fn recording(&self) -> &Recording {
        &self.recording
    }

    /// Moves `snapshot` to another time. It must be empty or come from an earlier call.
    ///
    /// # Errors
    /// Returns a one-line message if a line cannot be read. `snapshot` then has the state before that line.
    pub fn seek(&mut self, snapshot: &mut ClusterSnapshot, to: i64) -> Result<(), String> {
        let (from, until) = self.recording.span();
        let to = to.clamp(from, until);
        let before = |time: i64| self.recording.chapters.partition_point(|c| c.from <= time).saturating_sub(1);
        let start = before(to - LOOKBACK_MS);
        if self.at.is_none_or(|at| to < at) || start > self.chapter {
            let thresholds = snapshot.thresholds();
            *snapshot = ClusterSnapshot::default();
            snapshot.set_thresholds(thresholds);
            self.open(start, snapshot);
        }
        self.at = Some(to);
        loop {
            while let Some(line) = self.next_line()? {
                if line.at > to {
                    self.next = Some(line);
                    break;
                }
                apply_line(snapshot, line).map_err(|e| format!("cannot apply a line of the recording: {e}"))?;
            }
            let next = self.recording.chapters.get(self.chapter + 1);
            if self.next.is_some() || next.is_none_or(|chapter| chapter.from > to) {
                break;
            }
            self.open(self.chapter + 1, snapshot);
        }
        snapshot.now = to;
        Ok(())
    }

    /// Opens a chapter and resets the state, because each chapter starts with the full state.
    fn open(&mut self, chapter: usize, snapshot: &mut ClusterSnapshot) {
        let Some(found) = self.recording.chapters.get(chapter) else { return };
        (self.lines, self.read, self.next, self.chapter) = (found.lines(), 0, None, chapter);
        (snapshot.snapshot, snapshot.seen) = (Snapshot::default(), PollStatus::default());
        snapshot.incidents.clear();
        let history = &mut snapshot.history;
        (history.connect, history.forecasts, history.tiers, history.notices, history.lag_policy) = Default::default();
        history.survey = None;
        history.group_details = GroupDetails::default();
        snapshot.interval = found.interval.max(Duration::from_millis(1));
    }

    fn next_line(&mut self) -> Result<Option<Line>, String> {
        if let Some(line) = self.next.take() {
            return Ok(Some(line));
        }
        let rest = &self.lines[self.read..];
        if rest.is_empty() {
            return Ok(None);
        }
        let length = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
        self.read = (self.read + length + 1).min(self.lines.len());

        let mut line: Line = serde_json::from_slice(&rest[..length])
            .map_err(|e| format!("cannot parse a line of the recording: {e}"))?;
        if self.recording.chapters[self.chapter].version == 1 {
            version_1::upgrade(&mut line.change);
        }
        Ok(Some(line))
    }
}

fn apply_line(snapshot: &mut ClusterSnapshot, line: Line) -> serde_json::Result<()> {
    let known = &mut snapshot.snapshot;
    for (name, patch) in line.change {
        match name.as_str() {
            "cluster_id" => change(&mut known.cluster_id, patch)?,
            "controller" => change(&mut known.controller, patch)?,
            "leaderless" => change(&mut known.leaderless, patch)?,
            "brokers" => apply_to_list(&mut known.brokers, patch)?,
            "topics" => apply_to_list(&mut known.topics, patch)?,
            "groups" => apply_to_list(&mut known.groups, patch)?,
            "moves" => change(&mut known.moves, patch)?,
            "quorum" => change(&mut known.quorum, patch)?,
            "transactions" => change(&mut known.transactions, patch)?,
            "seen" => change(&mut snapshot.seen, patch)?,
            "connect" => change(&mut snapshot.history.connect, patch)?,
            "forecasts" => change(&mut snapshot.history.forecasts, patch)?,
            "group_details" => change(&mut snapshot.history.group_details, patch)?,
            "lag_policy" => change(&mut snapshot.history.lag_policy, patch)?,
            "survey" => change(&mut snapshot.history.survey, patch)?,
            "tiers" => {
                let mut tiers = snapshot.history.tiers.as_deref().cloned();
                change(&mut tiers, patch)?;
                snapshot.history.tiers = tiers.map(std::sync::Arc::new);
            }
            "notices" => {
                let mut notices = snapshot.history.notices.as_deref().cloned();
                change(&mut notices, patch)?;
                snapshot.history.notices = notices.map(std::sync::Arc::new);
            }
            // Ignore fields added by later versions.
            _ => {}
        }
    }
    line.events.into_iter().for_each(|incident| snapshot.note(incident));
    line.parts.iter().for_each(|part| snapshot.update_history(*part, line.at));
    line.lost.into_iter().for_each(|part| snapshot.mark_gap(part));
    snapshot.now = snapshot.now.max(line.at);

    let has_polled_groups = line.parts.contains(&Part::Groups) || line.lost == Some(Part::Groups);
    if has_polled_groups && snapshot.are_open_findings_due() {
        // The recording has the events.
        snapshot.advance_open_findings();
    }
    Ok(())
}

fn change<T: Serialize + DeserializeOwned + Default>(known: &mut T, patch: Value) -> serde_json::Result<()> {
    let mut value = serde_json::to_value(&*known)?;
    apply(&mut value, patch);
    // A removed field returns to its default.
    *known = if value.is_null() { T::default() } else { serde_json::from_value(value)? };
    Ok(())
}
