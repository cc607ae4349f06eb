//! Reports the records that `copy` and `redrive` could not read.

use serde::Serialize;

use crate::error::{CliError, Exit};
use crate::note;
use logbus_ops::bounded::Omission;
use logbus_ops::copy::{Job, Outcome, Report, Resume};

/// The structured output for one topic.
#[derive(Serialize)]
pub(super) struct Shown<'a> {
    #[serde(flatten)]
    pub(super) report: &'a Report,
    missing: Vec<String>,
}

impl Shown<'_> {
    pub(super) fn new(outcome: &Outcome) -> Shown<'_> {
        let missing = outcome.held_back.iter().chain(&outcome.deleted).map(Omission::fact).collect();
        Shown { report: &outcome.report, missing }
    }
}

/// Prints what the copies left out, and returns the exit code for it.
pub(super) fn report(outcomes: &[&Outcome], job: &Job, was_to_translate: bool) -> Exit {
    let deleted = outcomes.iter().flat_map(|outcome| &outcome.deleted);
    note::warn(&deleted.map(Omission::to_string).collect::<Vec<_>>());
    let held_back: Vec<&Omission> = outcomes.iter().flat_map(|outcome| &outcome.held_back).collect();
    let Some(first) = held_back.first() else { return Exit::Done };
    let name = if job.keeps_rest { "redrive" } else { "copy" };
    let consequence = if was_to_translate { ", so no group offsets were committed" } else { "" };
    let next = match job.resume {
        Resume::No if !job.dry_run => "without --state or --group, another run starts over",
        _ => "run the command again when it has ended",
    };
    CliError::failed(format!("the {name} is incomplete{consequence}"))
        .with_details(held_back.iter().map(|held| held.fact()).collect())
        .with_hint(format!("{}; {next}", first.hint()))
        .print();
    Exit::Partly
}
