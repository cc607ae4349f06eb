//! Backs up topics with their configs, group offsets, ACLs and schemas, and restores them on any cluster.
//! `docs/tools/backup.md` specifies the format, and `manifest` and `session` name its files.
//!
//! A backup is a sequence of checksummed frames (`frame`) and a `manifest` that describes them. [`create`] takes a
//! `snapshot` of the cluster's metadata, then passes fetched batches to the `writer` thread. [`Backup`] reads and
//! verifies them, and `restore` produces them again. A `place` is a directory or a bucket, and every change to one,
//! also by `prune`, goes through a `session`. Verdicts are per topic: `progress` knows which topics are unfinished or
//! stale, and `damage` which ones a damaged file affects. `transactions` and `missing_schemas` decide whether a run
//! lacks what it has not read.

mod create;
mod damage;
mod frame;
mod manifest;
mod missing_schemas;
mod pace;
mod place;
mod progress;
mod prune;
mod reader;
mod restore;
mod session;
mod snapshot;
#[cfg(test)]
pub(crate) mod tests;
mod transactions;
mod writer;

use std::io;

pub use create::{CreateOptions, CreateReport, FailedWrite, Target, TopicReport, create_at};
pub use manifest::{Manifest, Partition, Run, Topic};
pub use place::Location;
pub use progress::TopicStatus;
pub use prune::{PruneOptions, PruneReport, PrunedTopic, prune};
pub use reader::Backup;
pub use restore::{Restore, RestoreOptions, RestoreReport, RestoredTopic};

pub use crate::transfer::TransferError as BackupError;
use logbus_ops::OpsError;

/// Receives the amount of work that is done, and the total. The total is 0 if it is unknown.
pub type OnProgress<'a> = &'a mut dyn FnMut(u64, u64);

/// Maximum number of topics or problems that a message lists.
const MAX_LISTED: usize = 20;

/// Formats names as in `topic a` or `topics a, b`.
fn name_topics(names: &[impl AsRef<str>]) -> String {
    let listed = names.iter().take(MAX_LISTED).map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    match names.len() {
        1 => format!("topic {listed}"),
        ..=MAX_LISTED => format!("topics {listed}"),
        count => format!("topics {listed} and {} more", count - MAX_LISTED),
    }
}

fn io_error(action: &str, name: impl std::fmt::Display, error: &io::Error) -> OpsError {
    if let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref()) {
        return place::bucket_error(error);
    }
    let hint = match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "free some space, then run the command again",
        io::ErrorKind::BrokenPipe => "the program that reads the stream has exited; check its output",
        _ => "check the path and its permissions",
    };
    OpsError::blocked(format!("cannot {action} {name}: {error}"), hint)
}

fn damaged(name: impl std::fmt::Display, problem: impl std::fmt::Display) -> OpsError {
    OpsError::blocked(
        format!("the backup is damaged: {name}: {problem}"),
        "use another copy of the backup, or create a new one in another directory",
    )
}
