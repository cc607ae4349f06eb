//! Copies records to another topic in the same or another cluster. The copy preserves partition, timestamp, key, value
//! and headers, supports rate limits, and can resume after being killed.
//!
//! `job` defines the options, `filter` selects records and `route` picks their destination. `progress` tracks the
//! completed offsets of a partition, `state` stores them as a checkpoint, and `tail` finds records that were copied
//! after the last checkpoint. `copier` applies the rules of `transfer` to one topic, and `run` drives it. `topics`
//! resolves patterns and prepares the destinations before a copy, unless it has `refusals`, and
//! `translate` carries group offsets over after it,
//! with their `offset_metadata`, and never across `foreign` records.

mod copier;
mod filter;
mod foreign;
mod job;
pub(crate) mod offset_metadata;
mod progress;
mod refusals;
mod route;
mod run;
mod state;
mod tail;
mod topics;
mod translate;
mod truncated_groups;

pub use copier::{Copier, Flow, Remarks, readable_configs};
pub use filter::Filter;
pub use foreign::ForeignRecords;
pub use job::{CopyProgress, Counts, Job, Notice, Options, Report, Until};
pub use refusals::{check_first_run, find_expiry_loss, find_stranded_schemas};
pub use route::{Origin, Partitioning, Route};
pub use run::{Outcome, run_with};
pub use state::{Resume, has_progress};
pub use topics::{Prepared, TopicPair, create_destinations, describe_pairs, is_same_cluster, match_topics, pairs_in};
pub use translate::{Copied, Translation, translate_copied};
pub use truncated_groups::rewind_truncated;
