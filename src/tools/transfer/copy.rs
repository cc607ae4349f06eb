//! Copies records to another topic in the same or another cluster. The copy preserves partition, timestamp, key, value
//! and headers, supports rate limits, and can resume after being killed.
//!
//! `job` defines the options, `filter` selects records and `route` picks their destination. `progress` tracks the
//! completed offsets of a partition, `state` stores them as a checkpoint, and `tail` finds records that were copied
//! after the last checkpoint. `copier` applies the rules of `transfer` to one topic, and `run` drives it. `topics`
//! resolves patterns and prepares the destinations before a copy, and `translate` carries group offsets over after it.

mod copier;
mod filter;
mod job;
mod progress;
mod route;
mod run;
mod state;
mod tail;
mod topics;
mod translate;

#[doc(hidden)]
pub use copier::{Copier, Flow, Remarks};
pub use filter::Filter;
#[doc(hidden)]
pub use job::Options;
pub use job::{CopyProgress, Counts, Job, Report, Until};
pub use route::{Partitioning, Route};
pub use run::run;
#[doc(hidden)]
pub use run::{Outcome, run_with};
pub use state::Resume;
#[doc(hidden)]
pub use state::check_progress;
#[doc(hidden)]
pub use topics::{Prepared, TopicPair, create_destinations, describe_pairs, pairs_in};
pub use topics::{match_topics, prepare_destinations};
#[doc(hidden)]
pub use translate::{Copied, translate_copied};
pub use translate::{Translation, translate_offsets};

pub use crate::compat::copy::*;
