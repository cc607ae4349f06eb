//! Delivers what the producer has accepted, and reports how far the command got.

use std::convert::Infallible;
use std::time::Duration;

use serde_json::json;

use super::Args;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::reporter::Reporter;
use crate::table::Table;
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{ClientError, Producer};
use logbus_model::{ErrorCode, plural, shell_word};
use logbus_record_io::produce::{InputFormat, Totals};

/// Time after a signal at which the user learns why the command still runs.
const SLOW_FLUSH: Duration = Duration::from_secs(1);

fn records(count: u64) -> String {
    plural(display::grouped(count as i64), "record")
}

/// Waits until all records are acknowledged.
pub(super) async fn flush(producer: &mut Producer, interrupt: &Interrupt) -> Result<(), CliError> {
    let explain_delay = async {
        interrupt.wait().await;
        tokio::time::sleep(SLOW_FLUSH).await;
        note!("note: delivering the records that were already read; interrupt again to abandon them");
        std::future::pending::<Infallible>().await
    };
    let flushed = tokio::select! {
        flushed = producer.flush() => flushed,
        never = explain_delay => match never {},
    };

    flushed.map_err(|error| delivery_error(error, producer.delivered()))
}

fn delivery_error(error: ClientError, delivered: u64) -> CliError {
    let is_invalid = error.code() == Some(ErrorCode::InvalidRecord);
    let mut error = CliError::from(error);
    if is_invalid {
        error = error.with_hint("a compacted topic needs a key in every record: add --key or --key-separator");
    }

    match delivered {
        0 => error,
        _ => error.with_details(vec![format!("{} acknowledged before the error", records(delivered))]),
    }
}

/// Adds how far the command got to the error of a line.
pub(super) fn stopped(error: CliError, sent: &Totals) -> CliError {
    let progress = match sent.records {
        0 if sent.lines == 0 => return error,
        0 => "no lines were sent".to_owned(),
        1 => "the previous line was sent; this line and the rest were not".to_owned(),
        n => format!("the previous {} lines were sent; this line and the rest were not", display::grouped(n as i64)),
    };
    error.with_details(vec![progress])
}

impl Args {
    /// Prints the summary, and what was not sent.
    pub(super) fn report(&self, sent: &Totals, elapsed: Duration) -> Result<Exit, CliError> {
        sent.changed_warning().iter().for_each(note::warning);
        if !self.quiet {
            let expired = match sent.expired {
                0 => String::new(),
                count => format!("; {} older than the topic's retention", display::grouped(count as i64)),
            };
            let size = display::size(sent.bytes as i64);
            note!("sent {} ({size}) in {}{expired}", records(sent.records), display::duration(elapsed));
        }
        if sent.hidden > 0 && !self.quiet {
            note!("note: left out {} that consumers did not get: aborted or deleted", records(sent.hidden));
        }

        let mut reporter = Reporter::new(&Output::json());
        if self.output.is_some() {
            let Totals { records, bytes, expired, lines, .. } = sent;
            let summary =
                json!({"topic": self.topic, "records": records, "bytes": bytes, "expired": expired, "lines": lines});
            reporter.show("produced", &summary, Vec::new, |_, _| Table::new(&[]))?;
        }
        for (fact, hint) in self.unsent(sent) {
            reporter.add(Shortfall::new(Part::Records, fact, hint).in_topic(&self.topic));
        }
        reporter.finish()
    }

    /// Describes each part of the input that was not sent, with a hint.
    fn unsent(&self, sent: &Totals) -> Vec<(String, String)> {
        let mut unsent = Vec::new();
        if sent.truncated > 0 {
            let fact = format!("left out {} that the terminal truncated", plural(sent.truncated, "line"));
            unsent.push((fact, "use -f FILE or a pipe for longer lines".to_owned()));
        }
        if sent.undecided > 0 {
            let fact = format!("left out {} that may have been aborted or deleted", records(sent.undecided));
            let hint = "to send those that you know were not, remove their fields `transaction` and `deleted`";
            unsent.push((fact, hint.to_owned()));
        }
        if sent.losses > 0 {
            let fact = format!("the dump lacks records in {}", plural(sent.losses, "place"));
            unsent.push((fact, "its lines of the kind `damage` have the offsets".to_owned()));
        }
        if sent.is_cut_short {
            let fact = format!("interrupted before line {}, after {}", sent.lines + 1, records(sent.records));
            unsent.push((fact, self.how_to_resume(sent.lines)));
        }
        unsent
    }

    fn how_to_resume(&self, last_line: u64) -> String {
        let filter = match self.input_format {
            _ if last_line == 0 => return "run the command again".to_owned(),
            Some(InputFormat::Csv) => format!("sed 2,{last_line}d"),
            _ => format!("tail -n +{}", last_line + 1),
        };

        match &self.file {
            Some(file) => format!(
                "to send the rest, replace -f with a pipe from `{filter} {}`",
                shell_word(&file.to_string_lossy())
            ),
            None => format!("to send the rest, pass the same input through `{filter}`"),
        }
    }
}
