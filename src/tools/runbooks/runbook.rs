//! The procedures of `logbus runbook`, one module each.
//!
//! A runbook takes its verdicts from `findings` and `ops`, and makes its changes with `actions` and the user's hooks.
//! It only decides their order. [`Run`] holds the rules that apply to all of them.

pub mod broker_restart;
pub mod consumer_lag;
pub mod disk_full;
pub mod hanging_transaction;
mod leaders;
pub mod lost_controller;
pub mod migrate;
pub mod offset_reset;
mod report;
mod run;
pub mod skewed_partitions;
pub mod stalled_uploads;
pub mod under_replicated;

use std::time::Duration;

use logbus_client::Cluster;
use logbus_findings::{Evaluation, Finding, Kind};
use logbus_watch::diagnosis::{self, Request};

pub use report::{Conclusion, Line, LineKind, Outcome, Report, Result};
pub use run::Run;

/// A procedure for one kind of incident or planned change. The type that implements it holds the user's input.
pub trait Runbook {
    /// The name of its command.
    const NAME: &str;
    /// Whether it can do nothing unless a broker responds.
    const NEEDS_BROKER: bool = true;

    /// Diagnoses the cluster, takes the steps that are needed, and checks the result.
    fn run(&self, run: &mut Run<'_>) -> impl Future<Output = Result<Conclusion>>;
}

/// Returns the findings that need no sample. A disk counts as full above `disk_percent`.
async fn inspect(cluster: &Cluster, disk_percent: f64) -> Result<diagnosis::Report> {
    let mut request = Request { sample: Duration::ZERO, is_cluster_only: true, ..Request::default() };
    request.thresholds.limits.disk_percent = disk_percent;
    Ok(diagnosis::diagnose(cluster, &request).await?)
}

fn of_kind(evaluation: &Evaluation, kind: Kind) -> impl Iterator<Item = &Finding> {
    evaluation.findings.iter().filter(move |finding| finding.id.kind == kind)
}
