//! `logbus backup restore`.

use std::path::PathBuf;

use super::{Contents, Source};
use crate::commands::groups::translated;
use crate::connection::{ConnectionArgs, block_on};
use crate::decoding::RegistryUrl;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::progress::PercentBar;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::terminal::cell;
use logbus_client::{Cluster, Topics};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::groups::translated::TranslationState;
use logbus_ops::topic_patterns::Rename;
use logbus_text::units::without_unit;
use logbus_transfer::backup::{Backup, Restore, RestoreOptions, RestoreReport};

const MAX_REGISTRY_LINES: usize = 10;

/// Restore a backup; shows the plan unless --execute is given
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus backup restore nightly -t orders --rename orders=orders-old --until -1h
  logbus backup restore nightly -t orders --rename '*=old.*' --no-groups --dry-run

The whole backup is verified before anything is changed. Group offsets are
translated, so that consumers resume at the same record. Run the same command
again to resume an interrupted restore.")]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    #[command(flatten)]
    contents: Contents,
    /// Restore topics under other names, such as orders=orders-old or 'prod.*=staging.*'; may be repeated
    #[arg(long = "rename", value_name = "OLD=NEW", value_parser = parse_rename)]
    renames: Vec<(String, Rename)>,
    /// End each partition before its first record at or after this time, such as `yesterday 14:00Z` or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = crate::commands::copy::parse_time)]
    until: Option<i64>,
    /// Replication factor of new topics; also caps their min.insync.replicas [default: as in the backup]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Set a config of new topics, or remove it with NAME=; may be repeated
    #[arg(short, long = "config", value_name = "NAME=VALUE", value_parser = crate::commands::configs::parse_pair)]
    configs: Vec<(String, String)>,
    /// Accept topics whose backup did not finish or lacks records, or that will delete restored records
    #[arg(long)]
    allow_incomplete: bool,
    /// Maximum bytes per second, such as 50MB
    #[arg(long, value_name = "RATE", value_parser = crate::commands::partitions::execute::parse_rate)]
    byte_rate: Option<u64>,
    /// Directory for the temporary copy of a piped stream [default: TMPDIR or /tmp]
    #[arg(long, value_name = "DIR")]
    spool_dir: Option<PathBuf>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    registry: RegistryUrl,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

fn parse_rename(text: &str) -> Result<(String, Rename), String> {
    let (from, to) = text.split_once('=').ok_or("expected OLD=NEW")?;
    Ok((text.to_owned(), Rename::new(from, to)?))
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, style| table(&RestoreReport::default(), style))?;
        let options = self.options()?;
        crate::change::note_run(!self.execute);
        self.until.into_iter().for_each(|ms| note::time(ms, !self.execute));

        // A mistyped URL is a usage error, also if the cluster is down.
        self.source.bucket.url(&self.source.path)?;
        // Fail before a long stream is read.
        self.connect.run(|cluster| async move { cluster.metadata(Topics::None).await })?;
        let backup = self
            .source
            .open(Backup::open_unchecked, Some(&self.spool_dir.clone().unwrap_or_else(std::env::temp_dir)))?;

        let cluster = self.connect.cluster()?;
        let report = block_on(async {
            let bar = PercentBar::new("verifying");
            let restore = Restore::plan(&cluster, &backup, &options, &mut |done, total| bar.show(done, total)).await?;
            drop(bar);
            restore.check_retention(&|configs| self.command_without(configs))?;
            crate::follow_up::warn_for_destination(&restore.report().warnings);
            if !self.execute {
                return Ok(restore.report().clone());
            }

            let interrupt = Interrupt::listen()?;
            let bar = PercentBar::new("restoring");
            Ok::<_, CliError>(restore.execute(interrupt.flag(), &mut |done, total| bar.show(done, total)).await?)
        })??;
        self.show(&cluster, &report)
    }

    fn options(&self) -> Result<RestoreOptions, CliError> {
        Ok(RestoreOptions {
            topics: self.contents.selection(),
            renames: self.renames.iter().map(|(_, rule)| rule.clone()).collect(),
            before_ms: self.until,
            replication_factor: self.replication_factor,
            configs: self
                .configs
                .iter()
                .map(|(name, value)| (name.clone(), without_unit(name, value.clone())))
                .collect(),
            groups: !self.contents.no_groups,
            acls: !self.contents.no_acls,
            schemas: !self.contents.no_schemas,
            registry: if self.contents.no_schemas { None } else { self.registry.client(&self.connect)? },
            allow_incomplete: self.allow_incomplete,
            bytes_per_second: self.byte_rate,
        })
    }

    /// Returns this command without some of its configs. The connection options are added when a hint is printed.
    fn command_without(&self, left_out: &[&str]) -> SuggestedCommand {
        let contents = &self.contents;
        let configs = self.configs.iter().filter(|(name, _)| !left_out.contains(&name.as_str()));
        let mut options = Vec::new();
        options.extend(contents.topics.iter().map(|pattern| ("--topic", pattern.clone())));
        options.extend(contents.exclude.iter().map(|pattern| ("--exclude", pattern.clone())));
        options.extend(self.renames.iter().map(|(text, _)| ("--rename", text.clone())));
        // A relative time would have moved by then.
        options.extend(self.until.map(|ms| ("--until", display::time_millis(ms).replace(' ', "T"))));
        options.extend(self.replication_factor.map(|factor| ("--replication-factor", factor.to_string())));
        options.extend(configs.map(|(name, value)| ("--config", format!("{name}={value}"))));
        options.extend(self.byte_rate.map(|rate| ("--byte-rate", rate.to_string())));
        options.extend(self.spool_dir.as_ref().map(|path| ("--spool-dir", path.display().to_string())));

        let flags = [
            ("--no-groups", contents.no_groups),
            ("--no-acls", contents.no_acls),
            ("--no-schemas", contents.no_schemas),
            ("--execute", self.execute),
        ];
        let command = SuggestedCommand::new("backup restore").arg(self.source.path.display());
        let command = options.into_iter().fold(command, |command, (name, value)| command.option(name, value));
        flags.into_iter().filter(|(_, is_given)| *is_given).fold(command, |command, (flag, _)| command.flag(flag))
    }

    fn show(&self, cluster: &Cluster, report: &RestoreReport) -> Result<Exit, CliError> {
        let names = || report.topics.iter().map(|topic| topic.topic.clone()).collect();
        let mut reporter = Reporter::new(&self.output);
        reporter.show("backup-restore", report, names, |_, style| table(report, style))?;
        reporter.add_all("the restore is incomplete", &report.shortfalls);
        if report.interrupted {
            reporter.finish()?;
            return Err(CliError::failed("the restore was interrupted")
                .with_hint("run the same command again to resume")
                .with_exit(Exit::Partly));
        }
        if self.output.is_table() && !self.output.is_arranged() {
            let groups = translated::render(&report.groups, self.output.is_wide());
            let acls = acl_lines(report, self.output.is_wide());
            let registry = registry_lines(report, self.output.is_wide());
            print_out(&format!("{groups}{acls}{registry}{}", summary(report)))?;
        }
        let exit = reporter.finish()?;
        Ok(translated::report_problems(cluster, &report.groups)?.or(exit))
    }
}

fn table(report: &RestoreReport, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", "FROM", "NEW", ">RECORDS", ">ALREADY THERE", ">LEFT OUT", ">EXPIRED"]);
    for topic in &report.topics {
        table.row([
            topic.topic.clone(),
            topic.from.clone(),
            if topic.create { "yes" } else { "no" }.to_owned(),
            style.grouped(topic.records),
            style.grouped(topic.already_there),
            style.grouped(topic.left_out),
            style.grouped(topic.expired),
        ]);
    }
    table
}

fn acl_lines(report: &RestoreReport, wide: bool) -> String {
    if !wide || report.acls.is_empty() {
        return String::new();
    }
    let mut table = Table::new(&["RESOURCE", "PRINCIPAL", "HOST", "OPERATION", "PERMISSION"]);
    for acl in &report.acls {
        let principal = acl.entry.principal.clone();
        let host = acl.entry.host.clone();
        table.row([
            acl.pattern.to_string(),
            principal,
            host,
            acl.entry.operation.typed(),
            acl.entry.permission.to_string(),
        ]);
    }
    format!("\n{}", table.render())
}

fn registry_lines(report: &RestoreReport, wide: bool) -> String {
    let changes = &report.registry_changes;
    let shown = if wide { changes.len() } else { changes.len().min(MAX_REGISTRY_LINES) };
    let more = (shown < changes.len()).then(|| format!("and {} more; -o wide shows all", changes.len() - shown));
    let lines: String = changes[..shown].iter().chain(&more).map(|line| format!("{}\n", cell(line))).collect();
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}

fn summary(report: &RestoreReport) -> String {
    let is_moved = |state| matches!(state, TranslationState::Planned | TranslationState::Committed);
    let contents = format!(
        "{}, {}, {} and {}",
        plural(display::grouped(report.topics.iter().map(|topic| topic.records).sum()), "record"),
        plural(report.groups.iter().filter(|group| is_moved(group.state)).count(), "group"),
        plural(report.acls.len(), "ACL"),
        plural(report.schema_versions, "schema version"),
    );

    let mut text = match report.complete_as_of_ms {
        Some(ms) => format!("\nThe backup is complete up to {}.\n", display::time(ms)),
        None => "\nThe backup is not known to be complete up to any time.\n".to_owned(),
    };
    if !report.groups_left_alone.is_empty() {
        let groups = plural(report.groups_left_alone.len(), "group");
        text.push_str(&format!(
            "A topic beside its original gets no offsets, so {groups} will stay on the original.\n"
        ));
    }

    if report.executed {
        format!("{text}done: restored {contents}.\n")
    } else {
        format!("{text}would restore {contents}.\nNothing was changed: add --execute to apply.\n")
    }
}
