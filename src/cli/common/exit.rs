//! Exit codes.

use std::process::ExitCode;

/// How a command ended; scripts rely on the numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// Done.
    Done = 0,
    /// Refused or failed.
    Failed = 1,
    /// The command line makes no sense.
    Usage = 2,
    /// The cluster was not reached, or did not answer in time.
    Unreachable = 3,
    /// Some of it was done.
    Partly = 4,
    /// The condition asked about does not hold.
    ConditionFails = 5,
}

impl Exit {
    /// How a command ended of which so many of all parts were refused.
    pub const fn after(refused: usize, all: usize) -> Exit {
        match refused {
            0 => Exit::Done,
            n if n == all => Exit::Failed,
            _ => Exit::Partly,
        }
    }

    /// This one where something is wrong already, else the other.
    #[must_use]
    pub const fn or(self, other: Exit) -> Exit {
        if matches!(self, Exit::Done) { other } else { self }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}
