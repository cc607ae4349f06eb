//! `logbus recover`.

use super::bar::Bar;
use super::common::Common;
use super::report;
use crate::connection::block_on;
use crate::error::{CliError, Exit};
use crate::output::print_out;
use logbus_cli_common::interrupt::Interrupt;
use logbus_mirror::{Plan, copy_once};
use logbus_transfer::copy::{Job, Partitioning, Route};

/// Append what a standby had not copied before a failover
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus recover --to-profile backup --state standby
  logbus recover --to-profile backup --state standby --overwrite prices --execute

Run it against the old cluster when that has returned, with the topics, the
destination and the --state of the standby. It changes no group, no config and
no compatibility level. The exit code is 4 if it leaves out a compacted topic.")]
pub(crate) struct RecoverArgs {
    /// Source topic or pattern of the standby
    #[arg(value_name = "FROM", default_value = "*")]
    from: String,
    /// Its destination topic or pattern [default: FROM]
    #[arg(value_name = "TO")]
    to: Option<String>,
    /// Leave out these source topics, as names or patterns
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Partition records by key, as a standby with --by-key did
    #[arg(long)]
    by_key: bool,
    /// Also append to these compacted topics, where old records then replace newer values
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',')]
    overwrite: Vec<String>,
    /// Continue, and report it, if the saved progress is missing or outdated, which can repeat records
    #[arg(long)]
    accept_gaps: bool,
    /// Append the records; without this flag, only count them
    #[arg(short = 'y', long, alias = "yes", conflicts_with = "dry_run")]
    execute: bool,
    #[command(flatten)]
    common: Common,
}

impl RecoverArgs {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        self.common.dry_run = !self.execute;
        report::validate(&self.common.output)?;
        let plan = self.plan()?;
        let output = &self.common.output;
        let _lock = self.common.lock(&plan.template, plan.has_pattern())?;
        let interrupt = Interrupt::listen()?;
        let (preflight, finished) = block_on(async {
            let preflight = super::preflight(&plan, &interrupt).await?;
            let bar = Bar::new();
            let finished = copy_once(&plan, &preflight, interrupt.flag(), &mut |progress| bar.show(&progress)).await;
            bar.finish();
            Ok::<_, CliError>((preflight, finished?))
        })??;
        let exit = report::finish(output, &plan, &preflight, finished)?;
        if !self.execute && output.is_table() && !output.is_arranged() {
            print_out("Nothing was changed: add --execute to append the records.\n")?;
        }
        Ok(exit)
    }

    fn plan(&self) -> Result<Plan, CliError> {
        let resume = self.common.resume().ok_or_else(|| {
            CliError::usage("pass the standby's --state or --group, which says what it had copied")
                .with_hint("if that is lost, copy the topics to other names with `logbus copy --since TIME`")
        })?;
        let from = self.from.clone();
        let to = self.to.clone().unwrap_or_else(|| self.from.clone());
        let (job, mut options) = self.common.job(from.clone(), Route::Topic(to.clone()), resume, false)?;
        options.accepts_gaps = self.accept_gaps;
        options.has_failed_over = true;
        options.requires_schemas = true;
        let partitioning = if self.by_key { Partitioning::ByKey } else { Partitioning::Keep };
        Ok(Plan {
            from,
            to,
            exclude: self.exclude.clone(),
            template: Job { partitioning, start: self.common.start(), ..job },
            options,
            create_topics: true,
            groups: None,
            overwritten: self.overwrite.clone(),
        })
    }
}
