//! The progress of a whole plan, as every frontend shows it.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::{OpenPlan, Plans, Record};
use logbus_model::{format, plural};
use logbus_ops::reassign::progress::Progress;

/// The time over which a rate is measured. Throttled replication is bursty.
const RATE_WINDOW: Duration = Duration::from_secs(60);

/// The progress of a plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct PlanProgress {
    /// The plan's ID.
    pub id: String,
    /// A description such as `drain broker 3`.
    pub title: String,
    /// The command that started it.
    pub command: String,
    /// The user and the machine, or the admin daemon.
    pub started_by: String,
    /// The process that runs it now.
    pub runner: Option<String>,
    /// Whether other machines see it.
    pub is_shared: bool,
    /// Whether it has moves that no process will start.
    pub is_stopped: bool,
    /// The number of moves that have ended.
    pub finished: usize,
    /// The number of moves that are running.
    pub moving: usize,
    /// The number of moves that have not started.
    pub not_started: usize,
    /// The bytes that were copied.
    pub done_bytes: u64,
    /// The bytes that all moves copy.
    pub total_bytes: u64,
    /// The bytes per second that a broker may copy.
    pub throttle: Option<u64>,
    /// The same at the moment. It is lower while other replicas fall behind.
    pub current_throttle: Option<u64>,
    /// The measured rate of all copies together.
    pub bytes_per_second: Option<f64>,
    /// The time left, if the remainder shrinks.
    pub time_left_ms: Option<u64>,
}

/// The progress of the open plans.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct PlanStatus {
    /// The plans that could be read.
    pub plans: Vec<PlanProgress>,
    /// The reason why another could not.
    pub missing: Option<String>,
}

impl OpenPlan {
    /// Returns the progress, given that of the partitions that are moving.
    pub fn progress(&self, moving: &Progress) -> PlanProgress {
        let Record { job, state } = &self.record;
        let moving = BTreeMap::from_iter(moving.partitions.iter().map(|p| ((p.topic.as_str(), p.partition), p)));
        let mut progress = PlanProgress {
            id: job.id.clone(),
            title: job.title.clone(),
            command: job.command.clone(),
            started_by: job.started_by.clone(),
            runner: state.live_runner().map(str::to_owned),
            is_shared: self.is_shared(),
            throttle: state.throttle.as_ref().map(|throttle| throttle.rate),
            current_throttle: state.throttle.as_ref().map(|throttle| throttle.allowance),
            ..PlanProgress::default()
        };
        for (position, planned) in job.moves.iter().enumerate() {
            let (count, done, total) = match moving.get(&(planned.change.topic.as_str(), planned.change.partition)) {
                Some(now) => (&mut progress.moving, now.done_bytes, now.total_bytes),
                None if state.pending.contains(&position) => (&mut progress.not_started, 0, planned.bytes),
                None if state.cancelled.contains(&position) => continue,
                None => (&mut progress.finished, planned.bytes, planned.bytes),
            };
            *count += 1;
            progress.done_bytes = progress.done_bytes.saturating_add(done);
            progress.total_bytes = progress.total_bytes.saturating_add(total);
        }
        PlanProgress { is_stopped: progress.runner.is_none() && progress.not_started > 0, ..progress }
    }
}

impl PlanProgress {
    /// Returns a line such as `drain broker 3: run by ops@bastion (process 4711)`.
    pub fn headline(&self) -> String {
        match &self.runner {
            Some(runner) => format!("{}: run by {runner}", self.title),
            None if self.is_stopped => format!("{}: stopped, started by {}", self.title, self.started_by),
            None => format!("{}: started by {}", self.title, self.started_by),
        }
    }

    /// Returns a line such as `12 of 100 moves finished, 5 moving, 83 not started; throttle 50 MB/s`.
    pub fn counts(&self) -> String {
        let all = plural(self.finished + self.moving + self.not_started, "move");
        let rate = |bytes: u64| format::byte_rate(bytes as f64);
        let throttle = match self.throttle.zip(self.current_throttle) {
            Some((set, now)) if now < set => format!("throttle lowered to {}", rate(now)),
            Some((set, _)) => format!("throttle {}", rate(set)),
            None => "no throttle".to_owned(),
        };
        format!(
            "{} of {all} finished, {} moving, {} not started; {throttle}",
            self.finished, self.moving, self.not_started
        )
    }

    /// Returns a line such as `1.2 GiB of 4.0 GiB, 50 MB/s, 1m10s left`.
    pub fn bytes(&self) -> String {
        let mut parts = vec![format!("{} of {}", format::size(self.done_bytes), format::size(self.total_bytes))];
        parts.extend(self.bytes_per_second.map(format::byte_rate));
        let left = self.time_left_ms.map(|ms| format!("{} left", format::duration(Duration::from_millis(ms))));
        parts.push(left.unwrap_or_else(|| "time left unknown".to_owned()));
        parts.join(", ")
    }
}

/// Measures the rates of plans from repeated polls.
#[derive(Debug, Default)]
pub struct PlanMeter {
    /// The recent polls of each plan, oldest first.
    polls: BTreeMap<String, VecDeque<Poll>>,
}

#[derive(Clone, Copy, Debug)]
struct Poll {
    at: Instant,
    moves: usize,
    done_bytes: u64,
    left_bytes: u64,
}

impl PlanMeter {
    /// Returns the progress of the plans, with their rates if earlier polls have seen them.
    pub fn observe(&mut self, plans: &Plans, moving: &Progress, now: Instant) -> PlanStatus {
        let mut all = Vec::from_iter(plans.open.iter().map(|plan| plan.progress(moving)));
        self.polls.retain(|id, _| all.iter().any(|plan| plan.id == *id));
        all.iter_mut().for_each(|plan| self.measure(plan, now));
        PlanStatus { plans: all, missing: plans.unread.as_ref().map(|unread| unread.error().to_string()) }
    }

    fn measure(&mut self, plan: &mut PlanProgress, now: Instant) {
        let polls = self.polls.entry(plan.id.clone()).or_default();
        let left = plan.total_bytes.saturating_sub(plan.done_bytes);
        let moves = plan.finished + plan.moving + plan.not_started;

        // A cancelled move takes its bytes out of the totals, so earlier polls are no longer comparable.
        polls.retain(|poll| poll.moves == moves);
        while polls.len() > 1 && polls.front().is_some_and(|poll| now - poll.at > RATE_WINDOW) {
            polls.pop_front();
        }

        if let Some(first) = polls.front().filter(|poll| poll.at < now) {
            let seconds = (now - first.at).as_secs_f64();
            plan.bytes_per_second = Some(plan.done_bytes.saturating_sub(first.done_bytes) as f64 / seconds);
            // Producers add to the remainder, so it shrinks more slowly than the copies grow.
            let shrinking = first.left_bytes.saturating_sub(left) as f64 / seconds;
            plan.time_left_ms =
                (shrinking >= 1.0 && !plan.is_stopped).then(|| (left as f64 / shrinking).ceil() as u64 * 1000);
        }
        polls.push_back(Poll { at: now, moves, done_bytes: plan.done_bytes, left_bytes: left });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_cancelled_move_are_no_progress() {
        let mut meter = PlanMeter::default();
        let start = Instant::now();
        let mut poll = |seconds, moving, done_bytes, total_bytes| {
            let mut plan = PlanProgress { moving, done_bytes, total_bytes, ..PlanProgress::default() };
            meter.measure(&mut plan, start + Duration::from_secs(seconds));
            plan.time_left_ms
        };

        poll(0, 2, 0, 5_000);
        assert_eq!(poll(1, 1, 100, 1_000), None);
        assert_eq!(poll(2, 1, 200, 1_000), Some(8_000));
    }

    #[test]
    fn a_remainder_that_grows_has_no_time_left() {
        let after = |done_bytes, total_bytes| {
            let mut meter = PlanMeter::default();
            let start = Instant::now();
            meter.measure(&mut PlanProgress { total_bytes: 1000, ..PlanProgress::default() }, start);
            let mut plan = PlanProgress { done_bytes, total_bytes, ..PlanProgress::default() };
            meter.measure(&mut plan, start + Duration::from_secs(2));
            (plan.bytes_per_second, plan.time_left_ms)
        };
        assert_eq!([after(200, 1000), after(200, 1300)], [(Some(100.0), Some(8_000)), (Some(100.0), None)]);
    }
}
