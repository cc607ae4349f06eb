//! Storage notices, in which a logbus broker reports what only it knows about its stored records.
//!
//! Apache Kafka sends none, and gets no check. The checks appear only while there is something to report.

pub(crate) mod bucket;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::Finding;
use crate::rule::{Cleared, Outcome};
use logbus_model::SuggestedCommand;

/// The kinds of notice, as `runtime/storage/storage_notices.rs` of the broker names them. Unknown kinds are ignored.
pub(crate) const LOST: &str = "records-lost";
pub(crate) const SET_ASIDE: &str = "records-set-aside";
pub(crate) const ROUTINE: &str = "routine-set-aside";
const OMITTED: &str = "omitted";

/// The number of notices that a text describes.
const MAX_DESCRIBED: usize = 3;

/// One notice of one broker. What is unknown is `None` or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notice {
    /// The broker that reports it.
    pub broker: i32,
    /// The kind.
    pub kind: String,
    /// The name by which an operator refers to it.
    pub id: String,
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The log directory or the object. Only a caller who may describe the cluster gets it.
    pub location: String,
    /// The reason.
    pub reason: String,
    /// The first affected offset.
    pub first_offset: Option<i64>,
    /// The offset after the last affected one.
    pub end_offset: Option<i64>,
    /// The size of the records.
    pub bytes: Option<i64>,
    /// When it began, in milliseconds since the epoch.
    pub since_ms: Option<i64>,
    /// When it ends by itself.
    pub expires_ms: Option<i64>,
}

/// The notices of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Notices {
    /// The notices, by broker and then newest first.
    pub received: Vec<Notice>,
    /// The brokers that are down and may have notices.
    pub down: BTreeSet<i32>,
    /// The other brokers that may have notices and did not respond, each with the reason.
    pub failed: Vec<(i32, String)>,
}

impl Notices {
    /// Returns the notices of one kind.
    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Notice> {
        self.received.iter().filter(move |notice| notice.kind == kind)
    }

    /// Returns the notices of records that are set aside, whatever the reason.
    pub fn set_aside(&self) -> impl Iterator<Item = &Notice> {
        let has_records = |notice: &&Notice| notice.bytes.is_some_and(|bytes| bytes > 0);
        [LOST, SET_ASIDE, ROUTINE].into_iter().flat_map(|kind| self.of_kind(kind)).filter(has_records)
    }

    /// Returns whether a broker left out notices.
    pub fn is_truncated(&self) -> bool {
        self.of_kind(OMITTED).next().is_some()
    }

    /// Describes the requests that failed although their broker is running.
    pub fn failure(&self) -> Option<String> {
        self.failed.first().map(|(id, why)| format!("cannot check broker {id} for lost records: {why}"))
    }

    /// Returns why the lack of a finding proves nothing, if that is so.
    pub fn unknown(&self) -> Option<String> {
        self.failure().or_else(|| self.down.first().map(|id| format!("broker {id} is not available")))
    }

    /// Returns the outcome of a rule that reads only notices. It clears nothing while a broker's notices are unknown.
    pub(crate) fn outcome(&self, findings: impl IntoIterator<Item = Finding>) -> Outcome {
        let is_complete = self.down.is_empty() && self.failed.is_empty();
        Outcome::of(findings).with_cleared(if is_complete { Cleared::default() } else { Cleared::nothing() })
    }

    /// Returns `more than ` if a broker left out notices of this kind.
    pub(crate) fn more_than(&self, kind: &str) -> &'static str {
        if self.of_kind(OMITTED).any(|notice| notice.reason == kind) { "more than " } else { "" }
    }
}

impl Notice {
    /// Returns the log directory, or a placeholder for a caller who may not see it.
    pub(crate) fn log_dir(&self) -> &str {
        if self.location.is_empty() { "LOG_DIR" } else { &self.location }
    }

    /// Returns the command that lists what is set aside. It runs on the broker's machine.
    pub(crate) fn list_set_aside(&self) -> SuggestedCommand {
        SuggestedCommand::new("storage set-aside").arg(self.log_dir())
    }
}

/// Returns when the first of some notices began.
pub(crate) fn earliest(all: &[&Notice]) -> Option<i64> {
    all.iter().filter_map(|notice| notice.since_ms).min()
}

pub(crate) fn total_bytes(all: &[&Notice]) -> i64 {
    all.iter().filter_map(|notice| notice.bytes).fold(0, i64::saturating_add)
}

pub(crate) fn some_of(texts: impl ExactSizeIterator<Item = String>) -> String {
    let rest = texts.len().saturating_sub(MAX_DESCRIBED);
    let text = Vec::from_iter(texts.take(MAX_DESCRIBED)).join(", ");
    if rest > 0 { format!("{text} and {rest} more") } else { text }
}
