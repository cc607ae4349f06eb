//! Copying records to another topic, of this cluster or of another one: with their partition, timestamp, key, value and
//! headers, as fast as is allowed, and from where it was left after a kill.
//!
//! `job` says what is asked for, `filter` which records, `route` where each goes; `progress` is what is done of a
//! partition, `state` keeps that to go on from, `tail` finds what was copied after it was last kept; `carry` deals
//! with each record, and `run` is the way through all.

mod carry;
mod filter;
mod job;
mod progress;
mod route;
mod run;
mod state;
mod tail;

pub use filter::Filter;
pub use job::{Counts, Job, Report, Seen, Until};
pub use route::{Partitioning, Route};
pub use run::run;
pub use state::Resume;
