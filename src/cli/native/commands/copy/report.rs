//! Prints the result of a copy, and what it has left out.

use std::time::Duration;

use serde::Serialize;

use crate::commands::groups::translated;
use crate::display;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::Output;
use crate::style::Style;
use crate::table::Table;
use logbus_mirror::{Finished, Plan, Preflight};
use logbus_model::plural;
use logbus_transfer::bounded::Omission;
use logbus_transfer::copy::{Job, Outcome, Report, Resume, Translation, Until};

/// The structured output for one topic.
#[derive(Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    report: &'a Report,
    missing: Vec<String>,
}

impl Shown<'_> {
    fn new(outcome: &Outcome) -> Shown<'_> {
        let omissions = outcome.held_back.iter().chain(&outcome.remarks.deleted).map(Omission::fact);
        Shown { report: &outcome.report, missing: omissions.chain(outcome.remarks.gaps.clone()).collect() }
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
    left_behind: Vec<String>,
}

/// Checks the output options, before anything is copied.
pub(super) fn validate(output: &Output) -> Result<(), CliError> {
    output.validate(&(), |_, style| table(&[], style))
}

pub(super) fn show_one(output: &Output, job: &Job, outcome: &Outcome) -> Result<(), CliError> {
    let report = &outcome.report;
    let (names, page) = (|| vec![report.from.clone()], |_| summary(report, job.dry_run));
    output.show_pages("copy", &Shown::new(outcome), names, page, |_, style| table(&[report], style))
}

fn show_many(output: &Output, plan: &Plan, preflight: &Preflight, finished: &Finished) -> Result<(), CliError> {
    let (is_dry_run, untranslated) = (plan.template.dry_run, Translation::default());
    let copies = Copies {
        topics: finished.outcomes.iter().map(Shown::new).collect(),
        created: &preflight.created,
        translation: finished.translation.as_ref().unwrap_or(&untranslated),
        failed: finished.failures.iter().map(|(topic, _)| topic).collect(),
        left_behind: [not_copied(plan, preflight), finished.left_behind.clone()].concat(),
    };
    let reports: Vec<&Report> = finished.outcomes.iter().map(|outcome| &outcome.report).collect();
    let page = |wide| {
        // A standby has listed its changes at the start.
        let changes =
            changes(preflight, is_dry_run).filter(|_| plan.template.until == Until::End).map(|line| line + "\n");
        let copied = reports.iter().map(|report| format!("{}: {}", report.from, summary(report, is_dry_run)));
        changes.chain(copied).chain([translated::render(&copies.translation.groups, wide)]).collect()
    };
    let names = || reports.iter().map(|report| report.from.clone()).collect();
    output.show_pages("copies", &copies, names, page, |_, style| table(&reports, style))
}

/// Describes what the preflight did to the destination's topics.
pub(super) fn changes(preflight: &Preflight, is_dry_run: bool) -> impl Iterator<Item = String> {
    let (created, grew) =
        if is_dry_run { ("would create and fill", "would grow and fill") } else { ("created", "grew") };
    let grown = preflight.grown.iter().map(move |(name, count)| format!("{grew} topic {name} to {count} partitions"));
    preflight.created.iter().map(move |name| format!("{created} topic {name}")).chain(grown)
}

/// Prints the result of `logbus copy`, and returns its exit code.
pub(super) fn finish(
    output: &Output,
    plan: &Plan,
    preflight: &Preflight,
    mut finished: Finished,
) -> Result<Exit, CliError> {
    if plan.has_pattern() || plan.create_topics || plan.groups.is_some() {
        if plan.has_pattern() || finished.failures.is_empty() || !preflight.created.is_empty() {
            show_many(output, plan, preflight, &finished)?;
        }
    } else if let Some(outcome) = finished.outcomes.first() {
        show_one(output, &plan.template, outcome)?;
    }
    let was_to_translate = plan.groups.is_some() && plan.template.until == Until::End;
    let outcomes = if finished.is_refused { &[] } else { &finished.outcomes[..] };
    let mut exit = problems(&plan.template, outcomes, was_to_translate);
    if !not_copied(plan, preflight).is_empty() {
        let hint = "resolve each cause, and run the command again; or name the topics and groups to copy";
        CliError::failed("the copy may be incomplete")
            .with_details(not_copied(plan, preflight))
            .with_hint(hint)
            .print();
        exit = exit.or(Exit::Partly);
    }
    if let Some(translation) = &finished.translation {
        exit = exit.or(translation_problems(&plan.template, translation)?);
    }
    if !finished.left_behind.is_empty() {
        let hint = "stop the source's producers, and run the command again; if the destination has lost records or a \
                    group is ahead there, delete that topic or group there first";
        CliError::failed("a cutover now would leave records behind")
            .with_details(finished.left_behind)
            .with_hint(hint)
            .print();
        exit = exit.or(Exit::Partly);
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

/// Returns what the preflight could not see or transfer. A standby reports that while it runs.
fn not_copied(plan: &Plan, preflight: &Preflight) -> Vec<String> {
    let all = preflight.hidden.iter().chain(preflight.failed_subjects.values());
    all.filter(|_| plan.template.until == Until::End).cloned().collect()
}

fn translation_problems(job: &Job, translation: &Translation) -> Result<Exit, CliError> {
    note::warn(&translation.warnings);
    let exit = translated::report_problems(&job.destination, &translation.groups)?;
    if translation.failures.is_empty() {
        return Ok(exit);
    }
    CliError::failed("the records were copied, but some offsets were not translated")
        .with_details(translation.failures.clone())
        .with_hint(
            "choose those offsets in the destination with `logbus groups reset-offsets`; --to-earliest skips no record",
        )
        .print();
    Ok(Exit::Partly)
}

/// Prints what the copies left out, and returns the exit code for it.
pub(super) fn problems(job: &Job, outcomes: &[Outcome], was_to_translate: bool) -> Exit {
    let mut exit = Exit::Done;
    for outcome in outcomes {
        note::warn(&outcome.remarks.deleted.iter().map(Omission::to_string).collect::<Vec<_>>());
    }
    if outcomes.iter().any(|outcome| outcome.report.interrupted) {
        match &job.resume {
            Resume::No => note!("this copy cannot be resumed: use --state FILE or --group GROUP to save progress"),
            Resume::File(path) => note!("run the same command again to resume from {}", path.display()),
            Resume::Group(group) => note!("run the same command again to resume from the offsets of group {group}"),
        }
        exit = Exit::Partly;
    }
    let gaps: Vec<String> = outcomes.iter().flat_map(|outcome| outcome.remarks.gaps.clone()).collect();
    if !gaps.is_empty() {
        let hint =
            "later runs continue from here; --verify compares the two, and deleting the copy makes it start over";
        CliError::failed("the copy differs from its source").with_details(gaps).with_hint(hint).print();
        exit = Exit::Partly;
    }
    let held_back: Vec<&Omission> = outcomes.iter().flat_map(|outcome| &outcome.held_back).collect();
    let Some(first) = held_back.first() else { return exit };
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

fn summary(report: &Report, dry_run: bool) -> String {
    let counts = &report.counts;
    let n = |n: u64| display::grouped(i64::try_from(n).unwrap_or(i64::MAX));
    let verb = if dry_run { "would copy" } else { "copied" };
    let size = display::size(i64::try_from(counts.bytes).unwrap_or(i64::MAX));
    let mut text = format!(
        "{verb} {} ({size}) in {}",
        plural(n(counts.copied), "record"),
        display::duration(Duration::from_millis(report.took_ms))
    );
    if counts.filtered > 0 {
        text.push_str(&format!("; {} skipped", n(counts.filtered)));
    }
    if report.resumed {
        text.push_str(&format!("; resumed, {} already in the destination", n(counts.already_there)));
    }
    text.push('\n');
    text
}

fn table(reports: &[&Report], style: Style) -> Table {
    let columns = ["FROM", ">READ", ">COPIED", ">SIZE", ">LEFT OUT", ">THERE ALREADY", ">UNROUTED", "RESUMED"];
    let mut table = Table::new(&columns);
    for report in reports {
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
        ]);
    }
    table
}
