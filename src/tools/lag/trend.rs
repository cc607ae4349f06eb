//! Follows a backlog from commit to commit. Between commits, the lag of every consumer grows.

/// Rates are measured over one to two times this window, or over one commit interval if that is longer.
const WINDOW_MS: i64 = 15_000;
/// The default `auto.commit.interval.ms`. A shorter window may catch one commit and mistake it for a high rate.
pub(crate) const MIN_WINDOW_MS: i64 = 5_000;
/// The window in which bursts even out.
const LONG_WINDOW_MS: i64 = 10 * 60_000;
/// Polls cannot distinguish rates that are closer than this.
const TOLERANCE: f64 = 0.05;

/// A group's position at one poll.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sample {
    pub(crate) at: i64,
    pub(crate) position: i64,
    pub(crate) end: i64,
}

impl Sample {
    const fn lag(self) -> i64 {
        self.end.saturating_sub(self.position)
    }
}

/// Records per second.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rates {
    pub(crate) produced: f64,
    pub(crate) consumed: f64,
}

impl Rates {
    fn between(from: Sample, to: Sample) -> Rates {
        let rate = |from_offset: i64, to_offset: i64| {
            to_offset.saturating_sub(from_offset).max(0) as f64 * 1000.0 / (to.at - from.at) as f64
        };
        Rates { produced: rate(from.end, to.end), consumed: rate(from.position, to.position) }
    }

    pub(crate) fn is_behind(self) -> bool {
        self.consumed < self.produced * (1.0 - TOLERANCE)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Trend {
    /// The first poll. The committed offset may be up to a commit interval older.
    first: Sample,
    /// The starts of the last two windows, at which the committed offset was current.
    windows: Option<[Sample; 2]>,
    last_commit: Option<Sample>,
    /// The consume rate between the last two commits.
    pub(crate) last_rate: Option<f64>,
    /// Whether the last commit covered every record that existed at the start of its window.
    pub(crate) is_caught_up: bool,
    /// The time of a poll at which none of the unread records existed yet.
    pub(crate) arrived_after: Option<i64>,
    /// Whether the backlog dates from before the first poll.
    is_inherited: bool,
    extremes: Option<Box<Extremes>>,
}

/// The lowest and the highest lag in the last two long windows, while the group has not caught up.
#[derive(Clone, Copy, Debug)]
struct Extremes {
    start: Sample,
    current: (i64, i64),
    previous: Option<(i64, i64)>,
    /// The rates of the previous window, if its lowest lag was clearly above that of the one before.
    deficit: Option<Rates>,
}

impl Trend {
    pub(crate) fn new(first: Sample) -> Trend {
        Trend { first, is_inherited: true, ..Trend::default() }
    }

    /// Records a poll without unread records.
    pub(crate) fn add_idle(&mut self, now: Sample) {
        (self.windows, self.extremes, self.is_inherited) = (Some([now; 2]), None, false);
        (self.is_caught_up, self.arrived_after) = (true, Some(now.at));
    }

    /// Records a commit between the polls `before` and `now`.
    pub(crate) fn add_commit(&mut self, before: Sample, now: Sample) {
        let windows = match self.windows {
            Some([_, newer]) if now.at - newer.at >= WINDOW_MS => [newer, now],
            windows => windows.unwrap_or([now; 2]),
        };
        let consumed = [before, windows[1], windows[0]].into_iter().find(|poll| poll.end <= now.position);
        self.windows = Some(windows);
        let previous = self.last_commit.replace(now).filter(|previous| previous.at < now.at);
        self.last_rate = previous.map(|previous| Rates::between(previous, now).consumed);
        self.is_caught_up = consumed.is_some();
        self.arrived_after = self.arrived_after.max(consumed.map(|poll| poll.at));
        match &mut self.extremes {
            _ if self.is_caught_up => (self.extremes, self.is_inherited) = (None, false),
            Some(extremes) => extremes.add(now),
            None => self.extremes = Some(Box::new(Extremes::new(now))),
        }
    }

    /// Forgets the rates, because a standstill has ended.
    pub(crate) fn restart(&mut self, now: Sample) {
        *self = Trend { first: now, arrived_after: self.arrived_after, ..Trend::default() };
    }

    /// Returns whether a backlog from before the first poll may still be growing, in bursts that polls have not seen.
    pub(crate) fn may_grow_in_bursts(&self) -> bool {
        let has_shrunk =
            |commit: Sample| commit.at - self.first.at >= LONG_WINDOW_MS && commit.lag() < self.first.lag();
        self.is_inherited && !self.last_commit.is_some_and(has_shrunk)
    }

    pub(crate) fn committed_at(&self) -> Option<i64> {
        self.last_commit.map(|commit| commit.at)
    }

    /// Returns the rates from commit to commit.
    pub(crate) fn measured(&self) -> Option<Rates> {
        let (from, to) = (self.windows?[0], self.last_commit?);
        (to.at - from.at >= MIN_WINDOW_MS).then(|| Rates::between(from, to))
    }

    /// Returns the rates since the first poll, and the time that they cover.
    pub(crate) fn sampled(&self, now: Sample) -> Option<(Rates, i64)> {
        (now.at > self.first.at).then(|| (Rates::between(self.first, now), now.at - self.first.at))
    }

    /// Returns whether the lag was higher before, so that its growth in this window is only a burst.
    pub(crate) fn is_below_peak(&self) -> bool {
        let (Some(extremes), Some(commit), Some([from, _])) = (&self.extremes, self.last_commit, self.windows) else {
            return false;
        };
        let peak = extremes.previous.map_or(0, |(_, highest)| highest).max(extremes.current.1);
        commit.lag().saturating_add(commit.end.saturating_sub(from.end) / 2) < peak
    }

    /// Returns the rates over the long window, if less and less of the backlog is read between bursts.
    pub(crate) fn losing_ground(&self) -> Option<Rates> {
        let extremes = self.extremes.as_deref()?;
        extremes.deficit.filter(|_| extremes.previous.is_some_and(|(lowest, _)| extremes.current.0 >= lowest))
    }
}

impl Extremes {
    const fn new(start: Sample) -> Extremes {
        Extremes { start, current: (start.lag(), start.lag()), previous: None, deficit: None }
    }

    fn add(&mut self, now: Sample) {
        let (lowest, highest) = self.current;
        if now.at - self.start.at < LONG_WINDOW_MS {
            self.current = (lowest.min(now.lag()), highest.max(now.lag()));
            return;
        }
        let Rates { produced, .. } = Rates::between(self.start, now);
        let growth = self.previous.map_or(0, |(before, _)| lowest.saturating_sub(before));
        let rates = Rates {
            produced,
            consumed: (produced - growth as f64 * 1000.0 / (now.at - self.start.at) as f64).max(0.0),
        };
        *self = Extremes {
            previous: Some(self.current),
            deficit: Some(rates).filter(|rates| rates.is_behind()),
            ..Extremes::new(now)
        };
    }
}
