//! The last 24 hours of a cluster: lag, rates, disk usage and events. This module and `series` are pure; `recorder`
//! feeds them, and `file` keeps them across restarts.

pub(crate) mod file;
pub(crate) mod sample;
pub(crate) mod series;

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

pub(crate) use series::Points;

use self::series::Series;
use logbus_model::{CollectRows as _, SortRows as _};
use logbus_watch::events::Incident;

/// How long everything is kept, in milliseconds.
pub(crate) const RETENTION_MS: i64 = 24 * 3_600_000;
/// Maximum number of series of one cluster. Each takes up to 2.2 kB.
pub(crate) const MAX_SERIES: usize = 12_000;
/// Maximum number of events of one cluster.
const MAX_EVENTS: usize = 5_000;
/// Maximum length of an event's text, in characters.
const MAX_EVENT_CHARS: usize = 500;

/// The owner of a series. The variants are in order of importance.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Subject {
    Cluster,
    Broker(i32),
    Group(String),
    Topic(String),
}

/// The quantity in a series. The names are part of the history file's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Measure {
    /// Records produced per second.
    RecordsIn,
    /// Records committed per second.
    RecordsOut,
    /// Growth of the leaders' logs, in bytes per second.
    BytesIn,
    /// Size of the logs.
    Bytes,
    /// Fraction of the disks that is used.
    DiskUsed,
    /// Unconsumed records.
    Lag,
    /// Age of the oldest unconsumed record.
    LagMs,
    /// Number of under-replicated partitions.
    UnderReplicated,
}

impl Measure {
    /// Returns whether a long step keeps the mean of its samples. Other measures keep their peak.
    const fn is_rate(self) -> bool {
        matches!(self, Measure::RecordsIn | Measure::RecordsOut | Measure::BytesIn)
    }
}

/// The known values at one time.
pub(crate) type Sample = Vec<(Subject, Measure, f64)>;

/// The history of one cluster.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct History {
    series: BTreeMap<(Subject, Measure), Series>,
    /// The events, oldest first.
    events: VecDeque<Incident>,
    /// Whether the last sample had values that did not fit into [`MAX_SERIES`].
    is_full: bool,
}

impl History {
    pub(crate) fn series_count(&self) -> usize {
        self.series.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.series.is_empty() && self.events.is_empty()
    }

    /// Adds the values at a time, and drops what has expired. A series without a value gets a gap.
    pub(crate) fn record(&mut self, sample: &Sample, at: i64) {
        self.series.retain(|_, series| at - series.last_time() < RETENTION_MS);
        self.events.drain(..self.events.partition_point(|event| at - event.at > RETENTION_MS));
        let mut new = Vec::new();
        for (subject, measure, value) in sample {
            let key = (subject.clone(), *measure);
            match self.series.get_mut(&key) {
                Some(series) => series.push(at, *value, measure.is_rate()),
                None => new.push((key, *value)),
            }
        }
        // Deleted topics and short-lived groups must not crowd out the current ones.
        let excess = (self.series.len() + new.len()).saturating_sub(MAX_SERIES);
        if excess > 0 {
            let mut ended: Vec<_> = self.series.iter().filter(|(_, series)| series.has_ended(at)).collect();
            ended.sort_rows_by_key(|(_, series)| series.last_time());
            let oldest: Vec<_> = ended.into_iter().take(excess).map(|(key, _)| key.clone()).collect();
            oldest.iter().for_each(|key| drop(self.series.remove(key)));
        }
        let room = MAX_SERIES.saturating_sub(self.series.len());
        self.is_full = new.len() > room;
        for (key, value) in new.into_iter().take(room) {
            let is_rate = key.1.is_rate();
            self.series.entry(key).or_default().push(at, value, is_rate);
        }
    }

    /// Adds an event, unless it is already there.
    pub(crate) fn add_event(&mut self, event: &Incident) {
        let event = Incident { text: event.text.chars().take(MAX_EVENT_CHARS).collect(), ..*event };
        let end = self.events.partition_point(|known| known.at <= event.at);
        if self.events.range(..end).rev().take_while(|known| known.at == event.at).all(|known| *known != event) {
            self.events.insert(end, event);
            self.events.drain(..self.events.len().saturating_sub(MAX_EVENTS));
        }
    }

    /// Returns the events, newest first.
    pub(crate) fn events(&self) -> impl Iterator<Item = &Incident> {
        self.events.iter().rev()
    }

    /// Returns each series of a subject over the `span_ms` before `now`.
    pub(crate) fn points(&self, subject: &Subject, span_ms: i64, now: i64) -> BTreeMap<Measure, Points> {
        let own = self.series.range((subject.clone(), Measure::RecordsIn)..).take_while(|((of, _), _)| of == subject);
        own.map(|((_, measure), series)| (*measure, series.points(span_ms, now))).to_map()
    }

    /// Returns whether some topics or groups have no history, because there are too many.
    pub(crate) const fn is_full(&self) -> bool {
        self.is_full
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn groups(prefix: &str, count: usize) -> Sample {
        (0..count).map(|n| (Subject::Group(format!("{prefix}{n}")), Measure::Lag, 1.0)).collect()
    }

    #[test]
    fn the_number_of_series_is_bounded_and_ended_ones_make_room() {
        let mut history = History::default();
        history.record(&groups("old", MAX_SERIES + 5), 0);
        assert_eq!((history.series.len(), history.is_full()), (MAX_SERIES, true));
        history.record(&groups("new", 10), 3_600_000);
        assert_eq!((history.series.len(), history.is_full()), (MAX_SERIES, false));
        assert_eq!(history.points(&Subject::Group("new9".into()), 60_000, 3_600_000).len(), 1);
        history.record(&groups("new", 10), RETENTION_MS + 60_000);
        assert_eq!(history.series.len(), 10);
    }

    #[test]
    fn events_are_ordered_bounded_and_not_repeated() {
        let mut history = History::default();
        let event = |at| Incident { at, text: "x".into(), bad: false };
        [5, 3, 5, 4].into_iter().for_each(|at| history.add_event(&event(at)));
        assert_eq!(history.events().map(|event| event.at).collect::<Vec<_>>(), [5, 4, 3]);
        (0..2 * MAX_EVENTS as i64).for_each(|at| history.add_event(&event(at)));
        assert_eq!(history.events().count(), MAX_EVENTS);
        history.record(&Sample::new(), 2 * RETENTION_MS);
        assert_eq!(history.events().count(), 0);
    }
}
