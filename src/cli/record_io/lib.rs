//! What `produce`, `consume`, `dump-log` and `sql` do for each record. The native commands are compiled without
//! optimization, so their loops over records are here.
//!
//! Generic and `async` functions are compiled in the crate that uses them. So the entry points are plain functions,
//! which return a boxed future if they wait.

pub mod consume;
pub mod dump_log;
pub mod format;
pub mod produce;
pub mod rows;
pub mod yaml;
