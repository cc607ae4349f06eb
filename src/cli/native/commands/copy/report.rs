//! Prints the result of a copy, and what it has left out.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::commands::groups::translated;
use crate::display;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::Output;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::line_for_err;
use logbus_client::shortfall::facts;
use logbus_mirror::{Finished, Plan, Preflight};
use logbus_model::{format, plural};
use logbus_transfer::bounded::Omission;
use logbus_transfer::copy::{Job, Notice, Outcome, Report, Resume, Translation, Until};

/// The structured output for one topic.
#[derive(Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    report: &'a Report,
    missing: Vec<String>,
    /// The number of copied records that are older than the destination's retention.
    expired: u64,
    /// The number of records that a redrive has sent to each topic.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    destinations: &'a BTreeMap<String, u64>,
}

impl Shown<'_> {
    fn new(outcome: &Outcome) -> Shown<'_> {
        let mut missing = facts(&outcome.shortfalls());
        missing.extend(outcome.remarks.deleted.iter().map(Omission::fact));
        Shown { report: &outcome.report, missing, expired: outcome.expired(), destinations: &outcome.redriven }
    }
}

#[derive(Serialize)]
struct Copies<'a> {
    topics: Vec<Shown<'a>>,
    created: &'a [String],
    #[serde(flatten)]
    translation: &'a Translation,
    /// The topics that could not be copied.
    failed: Vec<&'a String>,
}

/// Checks the output options, before anything is copied.
pub(super) fn validate(output: &Output) -> Result<(), CliError> {
    output.validate(&(), |_, style| table(&[], style))
}

pub(super) fn show_one(reporter: &mut Reporter, job: &Job, outcome: &Outcome) -> Result<(), CliError> {
    let report = &outcome.report;
    let destination = |(topic, count): (&String, &u64)| format!("  {} to {topic}\n", format::grouped(*count));
    crate::change::note_run(job.dry_run);
    let page = |_| summary(outcome, job.dry_run) + &outcome.redriven.iter().map(destination).collect::<String>();
    let names = || vec![report.from.clone()];
    reporter
        .show_pages("copy", &Shown::new(outcome), names, page, |_, style| table(std::slice::from_ref(outcome), style))
}

fn show_many(reporter: &mut Reporter, plan: &Plan, preflight: &Preflight, finished: &Finished) -> Result<(), CliError> {
    let is_dry_run = plan.template.dry_run;
    crate::change::note_run(is_dry_run);
    let untranslated = Translation::default();
    let copies = Copies {
        topics: finished.outcomes.iter().map(Shown::new).collect(),
        created: &preflight.created,
        translation: finished.translation.as_ref().unwrap_or(&untranslated),
        failed: finished.failures.iter().map(|(topic, _)| topic).collect(),
    };

    let outcomes = &finished.outcomes;
    let page = |wide| {
        // A standby has listed its changes at the start.
        let changes =
            changes(preflight, is_dry_run).filter(|_| plan.template.until == Until::End).map(|line| line + "\n");
        let copied =
            outcomes.iter().map(|outcome| format!("{}: {}", outcome.report.from, summary(outcome, is_dry_run)));
        changes.chain(copied).chain([translated::render(&copies.translation.groups, wide)]).collect()
    };
    let names = || outcomes.iter().map(|outcome| outcome.report.from.clone()).collect();
    reporter.show_pages("copies", &copies, names, page, |_, style| table(outcomes, style))
}

/// Describes what the preflight did to the destination's topics.
pub(super) fn changes(preflight: &Preflight, is_dry_run: bool) -> impl Iterator<Item = String> {
    let (created, grew) =
        if is_dry_run { ("would create and fill", "would grow and fill") } else { ("created", "grew") };
    let grown = preflight.grown.iter().map(move |(name, count)| format!("{grew} topic {name} to {count} partitions"));
    preflight
        .created
        .iter()
        .map(move |name| format!("{created} topic {name}"))
        .chain(grown)
        .chain(preflight.reconfigured.clone())
}

/// Prints the result of `logbus copy`, and returns its exit code.
pub(super) fn finish(
    output: &Output,
    plan: &Plan,
    preflight: &Preflight,
    mut finished: Finished,
) -> Result<Exit, CliError> {
    let mut reporter = Reporter::new(output);
    if plan.has_pattern() || plan.create_topics || plan.groups.is_some() {
        if plan.has_pattern() || finished.failures.is_empty() || !preflight.created.is_empty() {
            show_many(&mut reporter, plan, preflight, &finished)?;
        }
    } else if let Some(outcome) = finished.outcomes.first() {
        show_one(&mut reporter, &plan.template, outcome)?;
    }
    let was_to_translate = plan.groups.is_some() && plan.template.until == Until::End;
    let outcomes = if finished.is_refused { &[] } else { &finished.outcomes[..] };
    let headline = match &finished.translation {
        Some(_) => "a cutover now would leave records behind",
        None if was_to_translate && !plan.template.dry_run => {
            "the copy is incomplete, so no group offsets were committed"
        }
        None => "the copy is incomplete",
    };
    reporter.add_all(headline, &finished.shortfalls());
    let mut exit = reporter.finish()?.or(remarks(&plan.template, outcomes));
    if let Some(translation) = &finished.translation {
        note::warnings(&translation.warnings);
        exit = exit.or(translated::report_problems(&plan.template.destination, &translation.groups)?);
    }
    let is_partial = plan.has_pattern() && !finished.failures.is_empty();
    let mut errors = finished.failures.drain(..).map(|(topic, error)| CliError::from(error).about(&topic));
    let Some(first) = errors.next() else { return Ok(exit) };
    first.print();
    errors.for_each(|error| error.print());
    if is_partial && was_to_translate {
        note!("no group offsets were committed");
    }
    Ok(first.exit())
}

/// Prints the expected losses of the copies, and how to resume them. Returns the exit code for that.
pub(super) fn remarks(job: &Job, outcomes: &[Outcome]) -> Exit {
    for outcome in outcomes {
        outcome.remarks.all_warnings().for_each(|warning| note::warning(&warning));
    }
    if !outcomes.iter().any(|outcome| outcome.report.interrupted) {
        return Exit::Done;
    }
    match &job.resume {
        Resume::No => note!("this copy cannot be resumed: use --state FILE or --group GROUP to save progress"),
        Resume::File(path) => note!("run the same command again to resume from {}", path.display()),
        Resume::Group(group) => note!("run the same command again to resume from the offsets of group {group}"),
    }

    // A signal is the only way to end a copy that follows without a limit.
    if job.until == Until::Never && job.limit.is_none() { Exit::Done } else { Exit::Partly }
}

/// Prints an event of a running copy.
pub(super) fn print_notice(notice: Notice) {
    match notice {
        Notice::Info(text) => note!("{}", line_for_err(&text)),
        Notice::Warning(warning) => note::warning(&warning),
        Notice::Shortfall(fact) => CliError::failed(fact).print(),
    }
}

fn summary(outcome: &Outcome, dry_run: bool) -> String {
    let report = &outcome.report;
    let counts = &report.counts;
    let n = |n: u64| display::grouped(i64::try_from(n).unwrap_or(i64::MAX));
    let verb = if dry_run { "would copy" } else { "copied" };
    let size = display::size(i64::try_from(counts.bytes).unwrap_or(i64::MAX));
    let mut text = format!(
        "{verb} {} ({size}) in {}",
        plural(n(counts.copied), "record"),
        display::duration(Duration::from_millis(report.took_ms))
    );

    if outcome.expired() > 0 {
        text.push_str(&format!("; {} older than the destination's retention", n(outcome.expired())));
    }
    if counts.filtered > 0 {
        text.push_str(&format!("; {} skipped", n(counts.filtered)));
    }
    if report.resumed {
        text.push_str(&format!("; resumed, {} already in the destination", n(counts.already_there)));
    }
    text.push('\n');
    text
}

fn table(outcomes: &[Outcome], style: Style) -> Table {
    let columns =
        ["FROM", ">READ", ">COPIED", ">SIZE", ">LEFT OUT", ">THERE ALREADY", ">UNROUTED", "RESUMED", ">EXPIRED"];
    let mut table = Table::new(&columns);
    for outcome in outcomes {
        let report = &outcome.report;
        let counts = &report.counts;
        let n = |n: u64| style.grouped(i64::try_from(n).unwrap_or(i64::MAX));
        table.row([
            report.from.clone(),
            n(counts.read),
            n(counts.copied),
            style.size(i64::try_from(counts.bytes).unwrap_or(i64::MAX)),
            n(counts.filtered),
            n(counts.already_there),
            n(counts.unrouted),
            if report.resumed { "yes" } else { "no" }.to_owned(),
            n(outcome.expired()),
        ]);
    }
    table
}
