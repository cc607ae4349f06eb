//! The events after which a consumer does not deliver exactly the records that its caller expects.

use std::fmt;

use crate::At;
use logbus_model::plural;

/// An event that the user of a consumer should hear of. Whether the result lacks records depends on the read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadWarning {
    /// The log was truncated below the position, and the consumer continues where it diverges.
    Truncated {
        /// The partition.
        at: At,
        /// The old position.
        from: i64,
        /// The new position.
        to: i64,
    },
    /// The position was beyond the end of the log, no leader epoch explains that, and `auto.offset.reset` applied.
    BeyondEnd {
        /// The partition.
        at: At,
        /// The old position.
        from: i64,
        /// The new position.
        to: i64,
    },
    /// The record at the position was deleted, and the consumer continues at a later offset.
    Deleted {
        /// The partition.
        at: At,
        /// The old position.
        from: i64,
        /// The new position.
        to: i64,
    },
    /// The count of the last records of a partition did not finish.
    NotCounted {
        /// The partition.
        at: At,
        /// The number of records that were wanted.
        count: i64,
    },
}

impl fmt::Display for ReadWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReadWarning::Truncated { at: (topic, partition), from, to } => write!(
                f,
                "{topic}-{partition} was truncated to offset {to}, and lost {} that had been read; continuing at \
                 offset {to}",
                plural(from - to, "offset")
            ),
            ReadWarning::BeyondEnd { at: (topic, partition), from, to } => {
                write!(f, "offset {from} is beyond the end of {topic}-{partition}; continuing at offset {to}")
            }
            ReadWarning::Deleted { at: (topic, partition), from, to } => {
                write!(f, "offset {from} of {topic}-{partition} was deleted; continuing at offset {to}")
            }
            ReadWarning::NotCounted { at: (topic, partition), count } => write!(
                f,
                "could not finish counting the last {} of {topic}-{partition}, so the read may include fewer",
                plural(count, "record")
            ),
        }
    }
}
