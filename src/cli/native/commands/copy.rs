//! `logbus copy`, `redrive` and `recover`, which share most of their options, and `logbus failover` and `failback`.

mod bar;
mod common;
mod failback;
mod failover;
mod key;
mod metrics;
mod mirror_maker;
mod other_cluster;
mod recover;
mod redrive;
mod report;
mod standby;
mod verify;

use std::time::Duration;

use self::bar::Bar;
pub(crate) use self::common::parse_time;
use self::common::{Common, TRANSFER, is_same_cluster};
pub(crate) use self::failback::FailbackArgs;
pub(crate) use self::failover::FailoverArgs;
pub(crate) use self::recover::RecoverArgs;
pub(crate) use self::redrive::RedriveArgs;
use crate::connection::block_on;
use crate::display;
use crate::error::{CliError, Exit};
use logbus_cli_common::interrupt::Interrupt;
use logbus_mirror::{Plan, Preflight, copy_once};
use logbus_ops::OpsError;
use logbus_transfer::copy::{Job, Partitioning, Resume, Route, Until};
use logbus_transfer::transfer::TransferError;

/// Copy records to another topic or cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus copy orders orders-copy
  logbus copy orders orders --to-bootstrap-server other:9092 --state orders.copy --rate 10000
  logbus copy orders suspicious --key-regex '^customer-(7|9)' --since -1h --by-key
  logbus copy orders mirror --follow --group mirror-orders
  logbus copy 'orders*' 'dr.orders*' --to-profile backup --state dr --create-topics --translate-offsets
  logbus copy 'orders*' 'dr.orders*' --to-profile backup --verify
  logbus copy '*' 'standby.*' --to-profile backup --state standby --create-topics --translate-offsets --follow
  logbus copy '*' '*' --to-profile backup --translate-offsets --follow --mirror-maker

With --state or --group, the same command resumes an interrupted copy, and
sends no record twice. Otherwise, a destination with records needs --append.

With a pattern, --state names a directory, and --limit and the rates apply to
each topic.")]
pub(crate) struct CopyArgs {
    /// Source topic, or a pattern such as 'prod.*'
    #[arg(value_name = "FROM")]
    from: String,
    /// Destination topic, or a pattern whose * is replaced by the text that the * in FROM matches
    #[arg(value_name = "TO")]
    to: String,
    /// Leave out these source topics, as names or patterns
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Partition records by key instead of keeping their source partition
    #[arg(long, help_heading = TRANSFER)]
    by_key: bool,
    /// Keep copying new records, partitions and topics, and wait out outages
    #[arg(long)]
    follow: bool,
    /// Create missing destination topics and partitions like their sources; with --follow, also follow the configs that delete no record
    #[arg(long)]
    create_topics: bool,
    /// Commit offsets in the destination with which these groups resume at the same records [default: all groups]
    #[arg(long, value_name = "GROUP,…", num_args = 0..=1, require_equals = true, value_delimiter = ',')]
    #[arg(default_missing_value = "*", conflicts_with = "by_key")]
    translate_offsets: Option<Vec<String>>,
    /// With --follow, the time between syncs of topics, configs and offsets [default: 10s]
    #[arg(long, value_name = "TIME", requires = "follow", value_parser = parse_interval, help_heading = TRANSFER)]
    sync_interval: Option<Duration>,
    /// With --follow, serve Prometheus metrics at this address
    #[arg(long, value_name = "HOST:PORT", requires = "follow", help_heading = TRANSFER)]
    metrics_listener: Option<String>,
    /// Add to a destination that already has records, although there is no saved progress
    #[arg(long)]
    append: bool,
    /// Copy even if the destination's retention or compaction will delete records that the source keeps
    #[arg(long, help_heading = TRANSFER)]
    allow_partial: bool,
    /// Continue, and report it, if either side has lost records since the last run
    #[arg(long, help_heading = TRANSFER)]
    accept_gaps: bool,
    /// Copy nothing, but compare records, group positions and schemas (exit code 5 if they differ)
    #[arg(long, conflicts_with_all = ["follow", "dry_run", "limit"])]
    verify: bool,
    /// With --verify, leave out the groups
    #[arg(long, requires = "verify", conflicts_with = "translate_offsets", help_heading = TRANSFER)]
    no_groups: bool,
    #[command(flatten)]
    common: Common,
    #[command(flatten)]
    mirror_maker: mirror_maker::MirrorMakerArgs,
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = display::parse_duration(text)?;
    let is_valid = (Duration::from_millis(100)..=Duration::from_secs(86_400)).contains(&interval);
    if is_valid { Ok(interval) } else { Err("expected a time from 100ms to 1d".to_owned()) }
}

/// Runs the preflight of a plan, and prints its warnings.
async fn preflight(plan: &Plan, interrupt: &Interrupt) -> Result<Preflight, CliError> {
    let preflight = tokio::select! {
        preflight = plan.preflight() => preflight.map_err(refusal)?,
        _ = interrupt.wait() => {
            return Err(CliError::failed("interrupted before any record was copied").with_exit(Exit::Partly));
        }
    };
    crate::follow_up::warn_for_destination(&preflight.warnings);
    Ok(preflight)
}

/// Converts an error whose details may have commands for the destination.
fn refusal(mut error: TransferError) -> CliError {
    if let TransferError::Ops(OpsError::Blocked { details, .. }) = &mut error {
        *details = crate::follow_up::for_destination(details);
    }
    error.into()
}

impl CopyArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        if let Some(selection) = self.mirror_maker.mirror_maker {
            return mirror_maker::run(&self, selection);
        }
        let mut plan = self.plan()?;
        let output = &self.common.output;
        if self.verify {
            let Job { source, destination, .. } = &plan.template;
            // Within one cluster, a group that reads a topic is not expected to read its copy.
            if plan.groups.is_none() && !self.no_groups && !self.by_key && !is_same_cluster(source, destination)? {
                plan.groups = Some(vec!["*".to_owned()]);
            }
            return verify::run(&plan, output);
        }
        report::validate(output)?;
        if let Some(groups) = self.translate_offsets.as_ref().filter(|_| self.common.dry_run) {
            let groups = groups.join(", ");
            note!("note: the copy would also commit the translated offsets of the groups that match {groups}");
        }
        let _lock = self.common.lock(&plan.template, plan.has_pattern())?;
        let interrupt = Interrupt::listen()?;
        let (preflight, finished) = block_on(async {
            let listener = metrics::bind(self.metrics_listener.as_deref()).await?;
            let preflight = preflight(&plan, &interrupt).await?;
            if !preflight.failed_over.is_empty() {
                note!("note: this source has failed over, so the copy does what `logbus recover --execute` does");
            }
            let finished = if self.follow {
                standby::run(&plan, &preflight, self.sync_interval(), listener, &interrupt).await
            } else {
                let bar = Bar::new();
                let finished =
                    copy_once(&plan, &preflight, interrupt.flag(), &mut |progress| bar.show(&progress)).await;
                bar.finish();
                finished?
            };
            Ok::<_, CliError>((preflight, finished))
        })??;
        report::finish(output, &plan, &preflight, finished)
    }

    fn sync_interval(&self) -> Duration {
        self.sync_interval.unwrap_or(Duration::from_secs(10))
    }

    fn plan(&self) -> Result<Plan, CliError> {
        let route = Route::Topic(self.to.clone());
        let resume = self.common.resume().unwrap_or(Resume::No);
        let (job, mut options) = self.common.job(self.from.clone(), route, resume, self.verify)?;
        options.accepts_gaps = self.accept_gaps;
        options.appends = self.append;
        options.allows_partial = self.allow_partial;
        options.must_be_exact = self.translate_offsets.is_some();
        let template = Job {
            partitioning: if self.by_key { Partitioning::ByKey } else { Partitioning::Keep },
            until: if self.follow { Until::Never } else { Until::End },
            start: self.common.start(),
            ..job
        };
        let from = self.from.clone();
        let to = self.to.clone();
        let groups = self.translate_offsets.clone();
        let exclude = self.exclude.clone();
        let create_topics = self.create_topics;
        Ok(Plan { from, to, exclude, template, options, create_topics, groups, overwritten: Vec::new() })
    }
}
