//! The group's records in `__consumer_offsets`, and the daemon's scans of them.

use std::collections::VecDeque;

use super::daemon::ms;
use super::world::{Style, World};
use logbus_lag::{GroupHistory, Subscription};
use logbus_ops::lag::Activity;

/// The limits of a scan. On a busy cluster, the number of records ends it first.
const MAX_RECORDS: usize = 300;
const WINDOW: i64 = 3_600;

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    /// A topic, a partition, an offset, and the milliseconds to add to the time.
    Commit(&'static str, i32, i64, i64),
    Members {
        first: usize,
        count: usize,
    },
}

#[derive(Default)]
pub(super) struct CommitLog(VecDeque<(i64, Event)>);

impl CommitLog {
    pub(super) fn push(&mut self, now: i64, event: Event) {
        self.0.push_back((now, event));
        self.0.drain(..self.0.len().saturating_sub(MAX_RECORDS));
    }
}

/// The result of a scan: the evidence about each partition, with the committed offset that it is about.
#[derive(Default)]
pub(super) struct Scan {
    pub(super) at: i64,
    partitions: Vec<(Option<i64>, Activity)>,
}

impl Scan {
    pub(super) fn of(world: &World) -> Scan {
        if !world.setup.may_read_commits || world.setup.style == Style::Share {
            return Scan { at: world.now, partitions: Vec::new() };
        }
        let records = &world.log.0;
        let now = ms(world.now);
        let clipped_at = records.front().filter(|_| records.len() == MAX_RECORDS).map(|(time, _)| *time);
        let from = clipped_at.unwrap_or(i64::MIN).max(world.now - WINDOW);
        let mut history = GroupHistory::default().covering(Some(ms(from)));
        for &(time, event) in records.iter().filter(|(time, _)| *time >= from) {
            match event {
                Event::Commit(topic, index, offset, shift) => history.commit(topic, index, ms(time) + shift, offset),
                Event::Members { first, count } => {
                    history.set_members(ms(time), (first..first + count).map(|id| id.to_string()).collect());
                }
            }
        }
        let summary = history.summary(now, world.setup.limit() * 1_000);
        let evidence = |p: &super::world::Partition| {
            let mut logged = summary.of_partition(p.topic, p.index, p.committed);
            if let Some(since) = summary.new_records_from().filter(|_| p.committed.is_none()) {
                let first = p.first_timestamp_from((since - ms(0)) / 1_000);
                logged.new_record_ms = first.map(|timestamp| now - ms(timestamp));
            }
            (p.committed, Activity::from(logged))
        };
        Scan { at: world.now, partitions: world.partitions.iter().map(evidence).collect() }
    }

    /// Returns the evidence about the partition at `slot`, as the poller passes it on.
    pub(super) fn activity(&self, world: &World, slot: usize) -> Activity {
        let partition = &world.partitions[slot];
        let style = world.setup.style;
        let mut activity = match self.partitions.get(slot) {
            Some((committed, known)) if *committed == partition.committed => known.aged((world.now - self.at) * 1_000),
            Some((_, known)) => known.aged((world.now - self.at) * 1_000).after_commit(),
            None => Activity::default(),
        };
        activity.is_standalone = style == Style::Assign;
        activity.members_left = world.members == 0 && (style == Style::Share || activity.members_left);
        activity.subscription = match (world.members > 0 && partition.is_subscribed, activity.subscription) {
            (true, _) => Subscription::Shared,
            (false, logged) => logged,
        };
        activity
    }
}
