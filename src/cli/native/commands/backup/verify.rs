//! `logbus backup verify`.

use super::Source;
use super::list::Summary;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::progress::PercentBar;
use logbus_model::plural;

/// Check that a backup is intact and complete
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus backup verify nightly
  gunzip < clicks.backup.gz | logbus backup verify -

The exit code is 1 if the backup is damaged, and 5 if its last run did not
finish.")]
pub struct Args {
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let backup = self.source.open(None)?;
        let bar = PercentBar::new("verifying");
        backup.verify(&mut |done, total| bar.show(done, total))?;
        drop(bar);
        let summary = Summary::of(backup.manifest());
        self.output.show_pages(
            "backup",
            &summary,
            || summary.names(),
            |_| format!("all checksums match: {}\n", summary.totals()),
            |wide, style| summary.table(wide, style),
        )?;
        for (name, topic) in backup.manifest().topics.iter().filter(|(_, topic)| topic.missed_offsets() > 0) {
            let offsets = plural(display::grouped(topic.missed_offsets()), "offset");
            note!("warning: the cluster deleted {offsets} of topic {name} before they were backed up");
        }
        if backup.manifest().is_complete() {
            return Ok(Exit::Done);
        }
        Err(CliError::failed("the last run of the backup did not finish")
            .with_hint("run `logbus backup create` again")
            .with_exit(Exit::ConditionFails))
    }
}
