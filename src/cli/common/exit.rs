//! Exit codes.

use std::process::ExitCode;

/// Exit code of a command. Scripts rely on these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    /// The command succeeded.
    Done = 0,
    /// The command failed, or the cluster rejected it.
    Failed = 1,
    /// The command line is invalid.
    Usage = 2,
    /// The cluster is unreachable, or a request timed out.
    Unreachable = 3,
    /// The command succeeded only in part.
    Partly = 4,
    /// The condition that the command checks is not met.
    ConditionFails = 5,
}

impl Exit {
    /// Returns the exit code for a command in which `failed` of `total` operations failed.
    pub const fn after(failed: usize, total: usize) -> Exit {
        match failed {
            0 => Exit::Done,
            n if n == total => Exit::Failed,
            _ => Exit::Partly,
        }
    }

    /// Returns `self` if it is a failure, and `other` otherwise.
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
