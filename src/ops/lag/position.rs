//! Where a group stands in a log, and what that leaves it to read. Every native face counts by this one rule;
//! `kafka-consumer-groups` keeps Kafka's, which is the end minus the committed offset whatever became of the records.

/// A group's place in a partition that tells where its log begins and ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupPosition {
    /// The next record to read, if the group has committed one.
    pub committed: Option<i64>,
    /// Start of the log.
    pub start: i64,
    /// End of the log.
    pub end: i64,
}

impl GroupPosition {
    /// Whether the committed offset lies behind the end: it is one of another log, as after a topic was made anew. The
    /// group begins where its `auto.offset.reset` says, or waits for that offset and never sees what comes before it.
    pub fn is_past_end(&self) -> bool {
        self.committed.is_some_and(|committed| committed > self.end)
    }

    /// The first record that the group is not known to have read.
    pub fn next(&self) -> i64 {
        match self.committed {
            Some(committed) if !self.is_past_end() => committed.max(self.start),
            _ => self.start,
        }
    }

    /// Records that are there and that the group is not known to have read. Where it never committed, or stands past the
    /// end, that is all of them.
    pub fn lag(&self) -> i64 {
        (self.end - self.next()).max(0)
    }

    /// Records that retention or a trim took before the group had read them.
    pub fn deleted_unread(&self) -> i64 {
        let gone = |committed| self.start - committed;
        self.committed.filter(|_| !self.is_past_end()).map_or(0, gone).max(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(committed: Option<i64>, start: i64, end: i64) -> GroupPosition {
        GroupPosition { committed, start, end }
    }

    #[test]
    fn records_that_are_gone_are_no_lag_and_are_counted_by_themselves() {
        let told = |standing: GroupPosition| (standing.lag(), standing.deleted_unread(), standing.is_past_end());
        assert_eq!(told(at(Some(10), 1_000, 1_000)), (0, 990, false), "trimmed to nothing");
        assert_eq!(told(at(Some(10), 400, 1_000)), (600, 390, false));
        assert_eq!(told(at(Some(700), 400, 1_000)), (300, 0, false));
        assert_eq!(told(at(Some(1_000), 400, 1_000)), (0, 0, false));
    }

    #[test]
    fn what_no_commit_vouches_for_is_all_to_be_read() {
        assert_eq!(at(None, 400, 1_000).lag(), 600);
        let anew = at(Some(5_000), 0, 1_000);
        assert_eq!((anew.lag(), anew.deleted_unread(), anew.is_past_end()), (1_000, 0, true));
        assert!(at(Some(5_000), 0, 0).is_past_end(), "also while nothing is there");
    }
}
