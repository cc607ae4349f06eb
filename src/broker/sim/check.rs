//! The history checker. It detects the ten anomalies of Jepsen's queue workload and a few more, with one file per
//! anomaly.
//!
//! It first checks the mapping `(partition, offset) → value`, and then ordering. A send with an unknown outcome may or
//! may not have happened, and offsets may have gaps, because control records use some. The checker never assumes that
//! the cluster is correct: a partition with acknowledged sends that was not read to its end is a failure too.

mod aborted_read;
mod duplicate;
mod history_index;
mod inconsistent_offset;
mod lost_write;
mod miscopied;
mod non_monotonic_poll;
mod non_monotonic_send;
mod offset_regression;
mod poll_skip;
mod power_cut;
mod precommitted_read;
#[cfg(test)]
mod script;
#[cfg(test)]
mod specs;
mod unread;
mod unseen;
mod unsent;
mod write_cycle;

use std::fmt;
use std::time::Duration;

use serde::Serialize;

use super::history::{History, HistoryError};
use history_index::HistoryIndex;

/// A kind of consistency violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Anomaly {
    /// A1: one offset of a partition had two different records, or a send was acknowledged at the wrong offset.
    InconsistentOffset,
    /// A2: an acknowledged record below the end of the final read is missing from it.
    LostWrite,
    /// A3: an acknowledged record is beyond the end of the final read.
    Unseen,
    /// A4: one send at two offsets, although the producer is idempotent.
    Duplicate,
    /// A5: a record was read although its send failed or its transaction was aborted.
    AbortedRead,
    /// A6: a consumer skipped records without a new assignment.
    PollSkip,
    /// A7: a consumer went back without a new assignment.
    NonMonotonicPoll,
    /// A8: a later send of an idempotent producer has a lower offset than an earlier one.
    NonMonotonicSend,
    /// A9: a transactional record was read before the commit was requested.
    PrecommittedRead,
    /// A10: transactions read each other's writes in a cycle (G1c).
    WriteCycle,
    /// A record was read that no producer sent.
    Unsent,
    /// A partition with acknowledged sends has no final read, so losses cannot be checked.
    Unread,
    /// A partition's start or end offset decreased, or an offset was assigned twice.
    OffsetWentBack,
    /// A record of a source partition has no copy, or more than one, at the end.
    Miscopied,
}

impl Anomaly {
    /// Returns the number of the anomaly, if it is one of A1 to A10.
    const fn number(self) -> Option<u8> {
        match self {
            Anomaly::InconsistentOffset => Some(1),
            Anomaly::LostWrite => Some(2),
            Anomaly::Unseen => Some(3),
            Anomaly::Duplicate => Some(4),
            Anomaly::AbortedRead => Some(5),
            Anomaly::PollSkip => Some(6),
            Anomaly::NonMonotonicPoll => Some(7),
            Anomaly::NonMonotonicSend => Some(8),
            Anomaly::PrecommittedRead => Some(9),
            Anomaly::WriteCycle => Some(10),
            Anomaly::Unsent | Anomaly::Unread | Anomaly::OffsetWentBack | Anomaly::Miscopied => None,
        }
    }

    /// Returns the display name.
    const fn name(self) -> &'static str {
        match self {
            Anomaly::InconsistentOffset => "inconsistent offset",
            Anomaly::LostWrite => "lost write",
            Anomaly::Unseen => "unseen write",
            Anomaly::Duplicate => "duplicate",
            Anomaly::AbortedRead => "aborted read",
            Anomaly::PollSkip => "poll skip",
            Anomaly::NonMonotonicPoll => "non-monotonic poll",
            Anomaly::NonMonotonicSend => "non-monotonic send",
            Anomaly::PrecommittedRead => "pre-committed read",
            Anomaly::WriteCycle => "write cycle",
            Anomaly::Unsent => "record that nobody sent",
            Anomaly::Unread => "partition not read at the end",
            Anomaly::OffsetWentBack => "offset that went back",
            Anomaly::Miscopied => "record not copied once",
        }
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.number() {
            Some(number) => write!(f, "A{number} {}", self.name()),
            None => f.write_str(self.name()),
        }
    }
}

/// One occurrence of an anomaly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The kind of anomaly.
    pub anomaly: Anomaly,
    /// The partition, as in `orders-0`; empty if the anomaly spans several.
    pub partition: String,
    /// A one-sentence description.
    pub what: String,
    /// Lines of the history file that show it.
    pub lines: Vec<usize>,
}

/// The checker's counts and findings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// Number of sends.
    pub sends: usize,
    /// Sends that were acknowledged and are not part of an aborted transaction.
    pub acked: usize,
    /// Sends that definitely did not happen.
    pub failed: usize,
    /// Sends that may have happened.
    pub unknown: usize,
    /// Records returned by polls.
    pub polled: usize,
    /// Records of the final reads.
    pub final_records: usize,
    /// Transactions whose writes interleave with another's (G0), as Kafka's model allows.
    pub interleaved: usize,
    /// Sends that are in the log twice, where producers are not idempotent.
    pub allowed_duplicates: usize,
    /// Records lost in a power cut of all nodes, if that is allowed.
    pub allowed_losses: usize,
    /// All findings, in the order of [`Anomaly`].
    pub findings: Vec<Finding>,
}

impl Report {
    /// Returns whether there are no findings.
    pub fn holds(&self) -> bool {
        self.findings.is_empty()
    }

    /// Returns how often an anomaly was found.
    #[cfg(test)]
    fn count(&self, anomaly: Anomaly) -> usize {
        self.findings.iter().filter(|finding| finding.anomaly == anomaly).count()
    }
}

/// Checks a history for anomalies.
///
/// # Errors
/// Fails if the history contradicts itself, for example with an outcome that has no send or a value that is sent twice.
pub fn check(history: &History) -> Result<Report, HistoryError> {
    Ok(find_anomalies(&HistoryIndex::read(history)?, false))
}

/// Checks the history of a cluster that acknowledges records before syncing them. A power cut of all nodes may lose the
/// records received in the `window` before it, but only from the end of each partition.
///
/// # Errors
/// Same as [`check`].
pub fn check_unsynced(history: &History, window: Duration) -> Result<Report, HistoryError> {
    let mut index = HistoryIndex::read(history)?;
    let allowed_losses = power_cut::remove_allowed_losses(&mut index, window);
    Ok(Report { allowed_losses, ..find_anomalies(&index, true) })
}

fn find_anomalies(index: &HistoryIndex<'_>, allow_power_cut_loss: bool) -> Report {
    let mut report = index.counts();
    let mut found = Vec::new();
    inconsistent_offset::find(index, &mut found);
    lost_write::find(index, &mut found);
    unseen::find(index, &mut found);
    report.allowed_duplicates = duplicate::find(index, &mut found);
    aborted_read::find(index, &mut found);
    poll_skip::find(index, &mut found);
    non_monotonic_poll::find(index, &mut found);
    non_monotonic_send::find(index, &mut found);
    precommitted_read::find(index, &mut found);
    report.interleaved = write_cycle::find(index, &mut found);
    unsent::find(index, &mut found);
    unread::find(index, &mut found);
    offset_regression::find(index, allow_power_cut_loss, &mut found);
    miscopied::find(index, &mut found);
    report.findings = found;
    report
}
