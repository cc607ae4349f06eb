//! `logbus copy --verify`.

use indicatif::ProgressBar;

use crate::connection::block_on;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::supports_progress_bar;
use logbus_mirror::{Plan, Verification, verify};
use logbus_model::plural;

/// Maximum number of differences that the error lists.
const MAX_LISTED: usize = 20;

pub(super) fn run(plan: &Plan, output: &Output) -> Result<Exit, CliError> {
    output.validate(&Verification::default(), |_, style| table(&Verification::default(), style))?;
    let spinner = if supports_progress_bar() { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
    let result =
        block_on(async { verify(plan, &mut |topic| spinner.set_message(format!("comparing {topic}"))).await })?;
    spinner.finish_and_clear();
    let result = result?;
    let names = || result.topics.iter().map(|topic| topic.from.clone()).collect();
    let page = |_| {
        let rows = table(&result, Style::Human);
        format!("{}{}", if rows.is_empty() { String::new() } else { rows.render() }, verdict(plan, &result))
    };
    let mut reporter = Reporter::new(output);
    reporter.show_pages("copy-verification", &result, names, page, |_, style| table(&result, style))?;
    reporter.add_all("not everything could be compared", &result.unverified);
    let exit = reporter.finish()?;
    if result.differences.is_empty() {
        return Ok(exit);
    }
    CliError::failed(format!("the copy has {}", plural(result.differences.len(), "difference")))
        .with_details(listed(&result.differences))
        .with_hint("if the copy only lags, stop the source's clients and resume it; otherwise, unless the destination is in use, delete the topic or group there and copy it again")
        .print();
    Ok(Exit::ConditionFails)
}

fn listed(lines: &[String]) -> Vec<String> {
    let more = (lines.len() > MAX_LISTED).then(|| format!("and {} more; -o json has all", lines.len() - MAX_LISTED));
    lines.iter().take(MAX_LISTED).cloned().chain(more).collect()
}

/// Returns a line that names what was found equal, if everything was.
fn verdict(plan: &Plan, result: &Verification) -> String {
    if !result.differences.is_empty() || !result.unverified.is_empty() {
        return String::new();
    }
    let groups =
        if plan.groups.is_some() { plural(result.groups.len(), "group") } else { "groups not compared".to_owned() };
    let schemas = if plan.options.schemas.is_some() { "their schemas" } else { "schemas not compared" };
    format!("\nthe copy is equal: {}, {groups}, {schemas}\n", plural(result.topics.len(), "topic"))
}

fn table(result: &Verification, style: Style) -> Table {
    let mut table = Table::new(&["FROM", "TO", ">SOURCE", ">DESTINATION", ">OLDER", "EQUAL"]);
    for topic in &result.topics {
        let counts = [topic.source_records, topic.destination_records, topic.older_records];
        let counts = counts.map(|count| style.grouped(i64::try_from(count).unwrap_or(i64::MAX)));
        let is_equal = if topic.is_equal { "yes" } else { "no" }.to_owned();
        table.row([topic.from.clone(), topic.to.clone()].into_iter().chain(counts).chain([is_equal]));
    }
    table
}
