//! Copies records to another topic in the same or another cluster. The copy preserves partition, timestamp, key, value
//! and headers, supports rate limits, and can resume after being killed.
//!
//! `job` defines the options, `filter` selects records and `route` picks their destination. `progress` tracks the
//! completed offsets of a partition, `state` stores them as a checkpoint, and `tail` finds records that were copied
//! after the last checkpoint. `copier` processes each record, and `run` drives the whole copy. `topics`
//! resolves patterns before a copy, and `translate` carries group offsets over after it.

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

pub use filter::Filter;
pub use job::{CopyProgress, Counts, Job, Report, Until};
pub use route::{Partitioning, Route};
pub use run::run;
#[doc(hidden)]
pub use run::{Outcome, run_bounded};
pub use state::Resume;
pub(crate) use tail::{Fingerprint, record_fingerprint};
#[doc(hidden)]
pub use topics::{Prepared, prepare_destinations_with_known_configs};
pub use topics::{match_topics, prepare_destinations};
pub use translate::{Translation, translate_offsets};

pub use crate::compat::copy::*;
