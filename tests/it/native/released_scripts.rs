//! Command lines of released versions that need a prepared cluster, with the results that scripts rely on.
//!
//! `tests/suites/commands/examples.py` runs the examples of released docs that need no preparation.

mod backups;
mod changes;
mod copies;
mod plans;
mod reports;
