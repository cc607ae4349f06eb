//! `logbus metrics watch`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;

use super::{AdminOptions, MetricFilter, Sample, format_value};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{print_json, print_out};
use logbus_model::TimestampMs;

/// Poll metrics and show their rate of change
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    wanted: MetricFilter,
    /// Poll interval
    #[arg(short, long, value_name = "TIME", default_value = "2s", value_parser = display::parse_duration)]
    interval: Duration,
    /// Stop after this many polls
    #[arg(short = 'n', long, value_name = "N")]
    count: Option<u64>,
    #[command(flatten)]
    admin: AdminOptions,
    /// Print a document for each poll
    #[arg(short = 'o', long, value_name = "FORMAT", value_parser = ["json"])]
    output: Option<String>,
}

#[derive(Serialize)]
struct Reading {
    time_ms: i64,
    #[serde(flatten)]
    sample: Sample,
    /// The change since the previous poll, if there was one.
    per_second: Option<f64>,
}

impl Reading {
    fn line(&self) -> String {
        let rate = self.per_second.map_or_else(String::new, |rate| format!("  {rate:+.1}/s"));
        format!("{}  {}  {}{rate}\n", display::time(self.time_ms), self.sample, format_value(self.sample.value))
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut previous: BTreeMap<String, f64> = BTreeMap::new();
        let mut polls = 0;
        let mut last = Instant::now();
        loop {
            let seconds = last.elapsed().as_secs_f64();
            last = Instant::now();
            let time_ms = TimestampMs::now().0;

            let mut readings = Vec::new();
            for sample in self.wanted.select(self.admin.scrape()?)? {
                let before = previous.insert(sample.to_string(), sample.value);
                let per_second = before.map(|before| (sample.value - before) / seconds);
                readings.push(Reading { time_ms, sample, per_second });
            }

            if self.output.is_some() {
                print_json("metric-rates", &readings)?;
            } else {
                print_out(&String::from_iter(readings.iter().map(Reading::line)))?;
            }

            polls += 1;
            if self.count.is_some_and(|count| polls >= count) || crate::watch::is_out_closed() {
                return Ok(Exit::Done);
            }
            std::thread::sleep(self.interval);
        }
    }
}
