//! The output options of `sql`.

use std::io::{self, Write as _};

use crate::error::CliError;
use crate::note;
use crate::output::Format;
use logbus_cli_common::terminal;
use logbus_client::shortfall::Shortfall;
use logbus_model::{format, plural};
use logbus_record_io::rows::{Printed, Printer};

/// The output options of SQL. The statement itself selects and sorts.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct RowFormat {
    /// Output format; json prints one object per row, and name the first column
    #[arg(
        id = "row_format",
        short = 'o',
        long = "output",
        value_enum,
        default_value = "table",
        value_name = "FORMAT",
        help_heading = "Output"
    )]
    format: Format,
    /// Omit the header row
    #[arg(long, help_heading = "Output")]
    no_headers: bool,
}

impl RowFormat {
    pub fn is_table(&self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }

    /// Returns a printer for one result.
    pub fn printer(&self) -> Printer {
        Printer::new(self.format, !self.no_headers, write_rows, note::warning, print_shortfall)
    }
}

/// Unlike other output, this survives a closed pipe, so that the query can clean up and report what it has found.
fn write_rows(text: &str) -> io::Result<()> {
    let text = terminal::for_out(text);
    if crate::watch::capture_stdout(&text) {
        return Ok(());
    }

    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush())
}

fn print_shortfall(shortfall: &Shortfall) {
    note!("error: the result is partial: {}", terminal::line_for_err(&shortfall.fact));
}

/// Returns whether the output is still read. A reader that has closed it, as `head` does, is no error.
pub(super) fn check_output(printed: Printed) -> Result<bool, CliError> {
    match printed.failure {
        None => Ok(true),
        Some(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Some(error) => Err(CliError::failed(format!("cannot write the result after {}: {error}", rows(printed.rows)))),
    }
}

pub(super) fn rows(count: u64) -> String {
    plural(format::grouped(count), "row")
}
