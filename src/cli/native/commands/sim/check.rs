//! `logbus sim check`.

use std::fmt::Write as _;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use super::OutputFormat;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{print_json, print_out};
use logbus_cli_common::lines;
use logbus_model::plural;
use logbus_sim::check::{Report, check, check_unsynced};
use logbus_sim::history::{History, HistoryError};

/// Check a client history for lost, duplicated, reordered and phantom records
///
/// Exits with 5 if the history contains an anomaly. The file format is documented in the `sim::history` module.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// History file in JSON Lines format, or - for standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// When all nodes lose power, allow each partition to lose the last records that were acknowledged within this
    /// time; use 60s for the default `log.flush.offset.checkpoint.interval.ms`
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    unsynced: Option<Duration>,
    /// Output format
    #[arg(short = 'o', long, value_enum, default_value_t = OutputFormat::Text, value_name = "FORMAT", help_heading = "Output")]
    output: OutputFormat,
}

/// Maximum number of findings of each kind in text output.
const MAX_SHOWN: usize = 20;

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let read = if self.file.as_os_str() == "-" {
            History::read(lines::stdin())
        } else {
            let file = File::open(&self.file).map_err(|e| CliError::file("read", &self.file, &e))?;
            History::read(lines::text(file))
        };
        let checked = read.and_then(|history| match self.unsynced {
            Some(window) => check_unsynced(&history, window),
            None => check(&history),
        });
        let report = checked.map_err(|error| self.history_error(&error))?;
        match self.output {
            OutputFormat::Json => print_json("history-report", &report)?,
            OutputFormat::Text => print_out(&format_report(&report))?,
        }
        if report.holds() {
            return Ok(Exit::Done);
        }
        let error = CliError::failed(match report.findings.len() {
            1 => "the history contains 1 anomaly".to_owned(),
            n => format!("the history contains {n} anomalies"),
        });
        let hint = format!("run `sed -n 'LINEp' {}` to see one of the lines listed above", self.file.display());
        Err(error.with_exit(Exit::ConditionFails).with_hint(hint))
    }

    fn history_error(&self, error: &HistoryError) -> CliError {
        let hint = match error {
            HistoryError::Contradiction { .. } => {
                "this is a bug in the program that recorded the history, so the cluster cannot be evaluated"
            }
            HistoryError::Read { .. } => "check that it is a text file",
            _ => "a history is in JSON Lines format, and its first line describes the run",
        };
        CliError::failed(format!("{}: {error}", self.file.display())).with_hint(hint)
    }
}

/// Formats a report as text.
pub(super) fn format_report(report: &Report) -> String {
    let count = |n: usize| display::count(n as i64);
    let mut text = format!(
        "{}: {} acknowledged, {} failed, {} unknown\n{} polled, {} in the final read\n",
        plural(count(report.sends), "send"),
        count(report.acked),
        count(report.failed),
        count(report.unknown),
        plural(count(report.polled), "record"),
        count(report.final_records)
    );
    let mut append = |line: std::fmt::Arguments<'_>| {
        // Writing to a `String` cannot fail.
        let _ = text.write_fmt(line);
    };
    if report.interleaved > 0 {
        append(format_args!("{} of interleaved transactions (allowed)\n", plural(count(report.interleaved), "pair")));
    }
    if report.allowed_duplicates > 0 {
        append(format_args!(
            "{} (allowed for non-idempotent producers)\n",
            plural(count(report.allowed_duplicates), "duplicate")
        ));
    }
    if report.allowed_losses > 0 {
        append(format_args!(
            "{} lost when all nodes lost power (allowed)\n",
            plural(count(report.allowed_losses), "record")
        ));
    }
    if report.holds() {
        append(format_args!("no anomalies found\n"));
    }
    for of_kind in report.findings.chunk_by(|one, two| one.anomaly == two.anomaly) {
        append(format_args!("{}: {}\n", of_kind[0].anomaly, count(of_kind.len())));
        for finding in &of_kind[..of_kind.len().min(MAX_SHOWN)] {
            let lines: Vec<String> = finding.lines.iter().map(usize::to_string).collect();
            let place = if finding.partition.is_empty() { "" } else { ": " };
            append(format_args!("  {}{place}{} (lines {})\n", finding.partition, finding.what, lines.join(", ")));
        }
        if of_kind.len() > MAX_SHOWN {
            append(format_args!("  … and {} more; use `-o json` to see all\n", count(of_kind.len() - MAX_SHOWN)));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_lists_each_anomaly_with_its_line_numbers() {
        let text = r#"{"event":"history","version":1,"idempotent":true,"isolation":"read_committed"}
{"event":"send","at":1,"client":"p","seq":0,"topic":"t","partition":0,"value":17}
{"event":"acked","at":2,"client":"p","seq":0,"offset":0}
{"event":"final","at":3,"topic":"t","partition":0,"start":0,"records":[]}
"#;
        let report = check(&History::read(text.as_bytes()).unwrap()).unwrap();
        let expected = "1 send: 1 acknowledged, 0 failed, 0 unknown
0 records polled, 0 in the final read
A3 unseen write: 1
  t-0: value 17 (send 0 of p) is at offset 0, but the final read is empty (lines 2, 3)
";
        assert_eq!(format_report(&report), expected);
    }
}
