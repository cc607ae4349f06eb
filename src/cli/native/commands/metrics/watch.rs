//! `logbus metrics watch`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{AdminOptions, MetricFilter, format_value};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::print_out;
use logbus_model::TimestampMs;

/// Poll metrics and show their rate of change
#[derive(Debug, clap::Args)]
pub struct Args {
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
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut previous: BTreeMap<String, f64> = BTreeMap::new();
        let mut polls = 0;
        let mut last = Instant::now();
        loop {
            let seconds = last.elapsed().as_secs_f64();
            last = Instant::now();
            let time = display::time(TimestampMs::now().0);
            let mut text = String::new();
            for sample in self.wanted.select(self.admin.scrape()?)? {
                let name = sample.to_string();
                let rate = previous.get(&name).map(|then| (sample.value - then) / seconds);
                let rate = rate.map_or_else(String::new, |rate| format!("  {rate:+.1}/s"));
                text.push_str(&format!("{time}  {name}  {}{rate}\n", format_value(sample.value)));
                previous.insert(name, sample.value);
            }
            print_out(&text)?;
            polls += 1;
            if self.count.is_some_and(|count| polls >= count) {
                return Ok(Exit::Done);
            }
            std::thread::sleep(self.interval);
        }
    }
}
