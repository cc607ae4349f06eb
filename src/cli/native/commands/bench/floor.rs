//! `logbus bench floor`.

use std::path::PathBuf;

use super::{per_second, with_progress};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_load_generator as bench;
use logbus_load_generator::FloorBench;

/// Measure the kernel's own cost of receiving, storing and sending data
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Amount of data to transfer in each direction
    #[arg(long, value_name = "SIZE", default_value = "2GiB", value_parser = display::parse_size)]
    bytes: u64,
    /// Directory for the test file; use the disk that would store the broker's logs
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let bench = FloorBench { bytes: self.bytes, dir: self.dir };
        let result = with_progress(Some(2 * self.bytes), "bytes", |progress| bench::floor(&bench, &progress));
        let report = result.map_err(|e| {
            CliError::failed(format!("cannot run the benchmark in {}: {e}", bench.dir.display()))
                .with_hint("set --dir to a writable directory with enough free space for --bytes")
        })?;
        self.output.show("bench-floor", &report, Vec::new, |_, style| {
            let mut table = Table::new(&["WAY", ">BYTES", ">SECONDS", ">RATE", ">CPU S/GB"]);
            let out_label = if logbus_platform::IS_PORTABLE { "out: read, send" } else { "out: sendfile" };
            for (direction, f) in [("in: receive, CRC-32C, write", report.inward), (out_label, report.out)] {
                table.row([
                    direction.to_owned(),
                    style.size(f.bytes as i64),
                    format!("{:.2}", f.seconds),
                    per_second(f.bytes_per_second, style),
                    format!("{:.3}", f.cpu_seconds_per_gb),
                ]);
            }
            table
        })?;
        Ok(Exit::Done)
    }
}
