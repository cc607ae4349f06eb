//! Remembers when the unread records of a partition arrived. Their timestamps may be event times, or plain wrong.

use std::collections::VecDeque;

/// Marks are at least this fraction of the oldest one's age apart, so that a backlog of a week needs only a few hundred.
const RESOLUTION: i64 = 32;

/// A log end offset, and the first poll that recorded it.
#[derive(Clone, Copy, Debug)]
struct Mark {
    at: i64,
    end: i64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Arrivals {
    /// The marks beyond the group's position, oldest first.
    unread: VecDeque<Mark>,
    /// A poll at which the oldest unread record did not exist yet.
    absent_at: Option<i64>,
}

impl Arrivals {
    /// Records a poll without unread records.
    pub(crate) fn add_idle(&mut self, at: i64) {
        *self = Arrivals { unread: VecDeque::new(), absent_at: Some(at) };
    }

    /// Records a poll at which the records from `position` to `end` were unread.
    pub(crate) fn add(&mut self, at: i64, position: i64, end: i64) {
        while let Some(read) = self.unread.front().copied().filter(|mark| mark.end <= position) {
            self.absent_at = Some(read.at);
            self.unread.pop_front();
        }
        let is_due = match self.unread.front().zip(self.unread.back()) {
            Some((oldest, newest)) => newest.end < end && at - newest.at >= (at - oldest.at) / RESOLUTION,
            None => true,
        };
        if is_due {
            self.unread.push_back(Mark { at, end });
        }
    }

    /// Returns the time for which polls have seen the oldest unread record.
    pub(crate) fn min_age_ms(&self, at: i64) -> i64 {
        self.unread.front().map_or(0, |mark| at - mark.at)
    }

    /// Returns a time that the oldest unread record has not waited longer than, if polls saw it arrive.
    pub(crate) fn max_age_ms(&self, at: i64) -> Option<i64> {
        self.absent_at.map(|then| at - then)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_week_of_backlog_needs_few_marks_and_keeps_the_age_of_any_record() {
        const WEEK: i64 = 7 * 86_400;
        let mut arrivals = Arrivals::default();
        arrivals.add_idle(0);
        // One record arrives each second.
        (5..=WEEK).step_by(5).for_each(|second| arrivals.add(second * 1_000, 0, second));
        assert!(arrivals.unread.len() < 400, "{}", arrivals.unread.len());

        let at = WEEK * 1_000;
        arrivals.add(at, WEEK / 2, WEEK);
        let min = arrivals.min_age_ms(at);
        let max = arrivals.max_age_ms(at).unwrap();
        assert!(min <= at / 2 && at / 2 <= max && max - min < at / 50, "{min} {max}");
    }
}
