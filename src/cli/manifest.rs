//! `logbus export`, `plan` and `apply`: a cluster's topics, settings, quotas, users and ACLs as a file.

mod change;
mod export;
mod report;

pub use change::{ApplyArgs, PlanArgs};
pub use export::Args as ExportArgs;
