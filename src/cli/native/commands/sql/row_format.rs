//! The output options of `sql`.

use crate::note;
use crate::output::{Format, write_stdout};
use logbus_record_io::rows::Printer;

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
        Printer::new(self.format, !self.no_headers, write_stdout, |message| note::warn(&[message.to_owned()]))
    }
}
