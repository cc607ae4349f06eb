//! `logbus backup verify`.

use super::Source;
use super::list::Summary;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::Output;
use crate::progress::PercentBar;
use crate::reporter::Reporter;
use logbus_transfer::backup::Backup;

/// Check that a backup is intact and complete
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus backup verify nightly
  gunzip < clicks.backup.gz | logbus backup verify -

The exit code is 1 if the backup is damaged, 3 if its store is unreachable,
4 if it lacks something or was pruned meanwhile, and 5 if its last run or the
backup of a topic did not finish.")]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let backup = self.source.open(Backup::open_unchecked, None)?;
        let bar = PercentBar::new("verifying");
        backup.verify(&mut |done, total| bar.show(done, total)).map_err(|error| {
            let is_outdated = !matches!(error, logbus_ops::OpsError::StoreOutage(_)) && backup.was_pruned();
            if is_outdated { CliError::from(error).with_exit(Exit::Partly) } else { CliError::from(error) }
        })?;
        drop(bar);
        let summary = Summary::of(backup.manifest());
        let mut reporter = Reporter::new(&self.output);
        reporter.show_pages(
            "backup",
            &summary,
            || summary.names(),
            |_| format!("all checksums match: {}\n", summary.totals()),
            |wide, style| summary.table(wide, style),
        )?;
        note::warnings(&backup.manifest().warnings(&|_| true));
        reporter.add_all("the backup is incomplete", &summary.shortfalls);
        let exit = reporter.finish()?;
        let error = match backup.manifest().unfinished(&|_| true).split_first() {
            None if backup.manifest().has_last_run_finished() => return Ok(exit),
            Some((message, details)) => CliError::failed(message).with_details(details.to_vec()).with_hint(
                "run `logbus backup create` again for these topics; if one was deleted or recreated, start a new \
                 backup",
            ),
            None => CliError::failed("the last run of the backup did not finish")
                .with_hint("run `logbus backup create` again"),
        };
        Err(error.with_exit(Exit::ConditionFails))
    }
}
