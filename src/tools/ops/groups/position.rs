//! A group's position in a log, and the lag that follows from it. All native interfaces use this rule.
//! `kafka-consumer-groups` keeps Kafka's rule: the log end offset minus the committed offset, even if records were
//! deleted.

/// A group's committed offset in a partition, with the log's start and end offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupPosition {
    /// The committed offset, if there is one.
    pub committed: Option<i64>,
    /// The log start offset.
    pub start: i64,
    /// The log end offset.
    pub end: i64,
}

impl GroupPosition {
    /// Returns whether the committed offset is past the log end offset, for example because the topic was recreated.
    /// The group then either resets by `auto.offset.reset`, or waits for that offset and misses all records before it.
    pub fn is_past_end(&self) -> bool {
        self.committed.is_some_and(|committed| committed > self.end)
    }

    /// Returns the offset of the first record that the group is not known to have read.
    pub fn next(&self) -> i64 {
        match self.committed {
            Some(committed) if !self.is_past_end() => committed.max(self.start),
            _ => self.start,
        }
    }

    /// Returns the number of retained records that the group is not known to have read. Without a committed offset, or
    /// with one past the end, that is all of them.
    pub fn lag(&self) -> i64 {
        (self.end - self.next()).max(0)
    }

    /// Returns the number of records that retention or DeleteRecords removed before the group read them.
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
    fn deleted_records_are_counted_separately_from_lag() {
        let summary = |position: GroupPosition| (position.lag(), position.deleted_unread(), position.is_past_end());
        assert_eq!(summary(at(Some(10), 1_000, 1_000)), (0, 990, false), "trimmed to nothing");
        assert_eq!(summary(at(Some(10), 400, 1_000)), (600, 390, false));
        assert_eq!(summary(at(Some(700), 400, 1_000)), (300, 0, false));
        assert_eq!(summary(at(Some(1_000), 400, 1_000)), (0, 0, false));
    }

    #[test]
    fn all_records_are_lag_without_a_valid_commit() {
        assert_eq!(at(None, 400, 1_000).lag(), 600);
        let recreated = at(Some(5_000), 0, 1_000);
        assert_eq!((recreated.lag(), recreated.deleted_unread(), recreated.is_past_end()), (1_000, 0, true));
        assert!(at(Some(5_000), 0, 0).is_past_end(), "even if the log is empty");
    }
}
