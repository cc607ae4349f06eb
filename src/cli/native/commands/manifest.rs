//! `logbus export`, `plan` and `apply`: manage a cluster's topics, configs, quotas, users and ACLs with a manifest.

mod change;
mod export;
mod files;
mod pruning;
mod report;
mod subjects;

pub(crate) use change::{ApplyArgs, PlanArgs};
pub(crate) use export::Args as ExportArgs;
