//! Decides whether a new committed offset is progress. A consumer that keeps replaying the same records makes none.

/// What a change of the committed offset means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Forward,
    /// A rewind, which starts a new backlog.
    Back,
    /// It stays among records that the group has read since its last rewind.
    Repeat,
}

/// The latest rewind of one partition.
#[derive(Clone, Copy, Debug)]
struct Replay {
    at: i64,
    start: i64,
    /// The highest offset that an earlier replay of the same records has reached.
    reached: i64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Progress(Option<Replay>);

impl Progress {
    /// Applies a change of the offset. A rewind within `limit_ms` of another one repeats it, unless it goes much further back.
    pub(crate) fn step(&mut self, from: i64, to: i64, at: i64, limit_ms: i64) -> Step {
        if to < from {
            // A poll sees a replay only some time after its start.
            let is_repeated = |earlier: &Replay| at - earlier.at <= limit_ms && earlier.start - to <= (from - to) / 4;
            let Some(earlier) = self.0.filter(is_repeated) else {
                self.0 = Some(Replay { at, start: to, reached: to });
                return Step::Back;
            };
            self.0 = Some(Replay { at, reached: earlier.reached.max(from), ..earlier });
        }
        if self.0.is_some_and(|replay| to <= replay.reached) { Step::Repeat } else { Step::Forward }
    }
}

#[cfg(test)]
mod tests {
    use super::Step::*;
    use super::*;

    fn steps(seconds_apart: i64, offsets: &[i64]) -> Vec<Step> {
        let mut progress = Progress::default();
        let step = |(n, pair): (i64, &[i64])| progress.step(pair[0], pair[1], n * seconds_apart * 1_000, 900_000);
        (0..).zip(offsets.windows(2)).map(step).collect()
    }

    #[test]
    fn a_second_replay_makes_progress_only_beyond_the_first() {
        assert_eq!(steps(10, &[500, 100, 220, 100, 220, 230]), [Back, Forward, Repeat, Repeat, Forward]);
    }

    #[test]
    fn a_rewind_that_goes_further_back_or_comes_much_later_starts_a_new_replay() {
        assert_eq!(steps(10, &[500, 100, 220, 50, 60]), [Back, Forward, Back, Forward]);
        assert_eq!(steps(600, &[500, 100, 220, 100, 110]), [Back, Forward, Back, Forward]);
    }
}
