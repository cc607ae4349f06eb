//! Options and results of a copy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use super::filter::Filter;
use super::route::{Partitioning, Route};
use super::state::Resume;
use crate::transfer::SchemaTransfer;
use logbus_client::{Cluster, ProducerConfig, StartAt};
use logbus_model::Warning;

/// The point at which a copy stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// At the source's end offsets as of the start of the copy.
    End,
    /// Never: new records are copied as they arrive.
    Never,
}

/// Options for a copy.
#[derive(Clone, Debug)]
pub struct Job {
    /// Source cluster.
    pub source: Cluster,
    /// Destination cluster.
    pub destination: Cluster,
    /// Source topic.
    pub from: String,
    /// Rule for choosing the destination topic.
    pub route: Route,
    /// Rule for choosing the destination partition.
    pub partitioning: Partitioning,
    /// Source partitions, or `None` for all.
    pub partitions: Option<Vec<i32>>,
    /// Start position for partitions without a checkpoint.
    pub start: StartAt,
    /// The point at which to stop.
    pub until: Until,
    /// Conditions that select the records to copy.
    pub filter: Filter,
    /// Whether filtered and unroutable records remain available to a later run. If not, they are skipped permanently.
    pub keeps_rest: bool,
    /// Maximum number of records to copy.
    pub limit: Option<u64>,
    /// Maximum records per second.
    pub records_per_second: Option<f64>,
    /// Maximum record bytes per second.
    pub bytes_per_second: Option<u64>,
    /// Storage for checkpoints.
    pub resume: Resume,
    /// Producer configuration.
    pub producer: ProducerConfig,
    /// Whether to count records without sending them.
    pub dry_run: bool,
}

impl Job {
    /// Returns whether `limit` records have been copied.
    pub(super) fn is_limit_reached(&self, counts: Counts) -> bool {
        self.limit.is_some_and(|limit| counts.copied >= limit)
    }
}

/// Further options for a copy.
#[derive(Clone)]
pub struct Options {
    /// The text that the filter's start time was parsed from. A run that resumes with the same text keeps the first
    /// run's time, even if the text is relative.
    pub since: Option<String>,
    /// Whether records keep their compression, instead of getting the producer's.
    pub keeps_codec: bool,
    /// Whether to continue, and report it, if either side has lost records.
    pub accepts_gaps: bool,
    /// A description of the filter, apart from its start time. Progress that one filter made does not count for another.
    pub filter: String,
    /// Whether the copy is meant for a cutover or a failover, so that a doubt about it counts as a gap.
    pub must_be_exact: bool,
    /// The registries between which the schemas travel.
    pub schemas: Option<Arc<SchemaTransfer>>,
    /// Whether the schemas of the records stay behind, so that their IDs must be noticed.
    pub strands_schemas: bool,
    /// Whether such an ID is an error also when it is found on the way.
    pub requires_schemas: bool,
    /// Whether a copy without progress may add to a destination that has records.
    pub appends: bool,
    /// Whether the destination may delete records that the source keeps.
    pub allows_partial: bool,
    /// Receives each warning and gap as it arises, which a kill or an error cannot then hide. Without it, warnings are
    /// collected.
    pub on_notice: Option<fn(Notice)>,
    /// Time between checkpoints while there is progress.
    pub checkpoint_interval: Duration,
    /// Time without an acknowledgement before a retriable error, instead of `delivery.timeout.ms`.
    pub patience: Option<Duration>,
    /// The headers that name a dead letter's original topic. Each has a counterpart for the original partition.
    pub origin_headers: Vec<String>,
    /// Whether the destination is in use after a failover, so that it is expected to have records that the source lacks.
    pub has_failed_over: bool,
    /// Whether an earlier standby has copied the same source to the destination.
    pub had_standby: bool,
    /// Whether the source's reader deletes the records that it has processed, so that their absence is no gap.
    pub is_purged: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            since: None,
            keeps_codec: true,
            accepts_gaps: false,
            filter: String::new(),
            must_be_exact: false,
            schemas: None,
            strands_schemas: false,
            requires_schemas: false,
            appends: false,
            allows_partial: false,
            on_notice: None,
            checkpoint_interval: Duration::from_secs(1),
            patience: None,
            origin_headers: Vec::new(),
            has_failed_over: false,
            had_standby: false,
            is_purged: false,
        }
    }
}

/// An event that is printed once, while a copy runs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Notice {
    /// A change that the copy has made.
    Info(String),
    /// Something that has no bearing on the result.
    Warning(Warning),
    /// Something that the destination lacks. The result reports it too, unless it has been resolved by then.
    Shortfall(String),
}

/// Record counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Records read.
    pub read: u64,
    /// Records sent and acknowledged or, in a dry run, records that would be sent.
    pub copied: u64,
    /// Total size of the copied records, in bytes. A batch that was not decompressed counts with its compressed size.
    pub bytes: u64,
    /// Records excluded by the filter.
    pub filtered: u64,
    /// Records that a killed run had already sent. They were found at the destination and not sent again.
    pub already_there: u64,
    /// Records whose headers do not name a destination topic.
    pub unrouted: u64,
}

/// The result of a copy.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Source topic.
    pub from: String,
    /// Record counts by outcome.
    #[serde(flatten)]
    pub counts: Counts,
    /// Whether the copy resumed from an earlier run's checkpoint.
    pub resumed: bool,
    /// Whether the copy was interrupted before it finished.
    pub interrupted: bool,
    /// Whether the copy stopped because the group's offset metadata cannot hold another range of completed offsets.
    pub out_of_room: bool,
    /// Offsets to resume from, by partition.
    pub next: BTreeMap<i32, i64>,
    /// Elapsed time, in milliseconds.
    pub took_ms: u64,
}

/// A progress update from a running copy.
#[derive(Clone, Copy, Debug)]
pub struct CopyProgress {
    /// Record counts so far.
    pub counts: Counts,
    /// Number of offsets that remain, or `None` if the copy has no end.
    pub left: Option<u64>,
}
