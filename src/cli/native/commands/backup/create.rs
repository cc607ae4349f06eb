//! `logbus backup create`.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::{BucketArgs, Contents, count_if_included};
use crate::connection::{ConnectionArgs, with_io_thread};
use crate::decoding::RegistryUrl;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::progress::PercentBar;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_model::plural;
use logbus_transfer::backup::{self, CreateOptions, CreateReport, FailedWrite, Target};

/// Back up topics with their configs, group offsets, ACLs and schemas
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus backup create nightly --topic 'orders*'
  logbus backup create - --topic clicks | gzip > clicks.backup.gz

Run the same command again to add new records to a directory or a bucket, or to
resume an interrupted backup. A stream always holds a full backup.

Buckets use the credentials of the environment:
s3://BUCKET/PATH: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or
the machine's role. Set AWS_REGION, and AWS_ENDPOINT_URL for another S3 store.
gs://BUCKET/PATH: GOOGLE_APPLICATION_CREDENTIALS, or the machine's account.
az://CONTAINER/PATH: AZURE_STORAGE_ACCOUNT_NAME, and AZURE_STORAGE_ACCOUNT_KEY
or the machine's identity.")]
pub(crate) struct Args {
    /// Backup directory, URL such as s3://BUCKET/PATH, or `-` for a stream on stdout
    #[arg(value_name = "DIR")]
    path: PathBuf,
    #[command(flatten)]
    contents: Contents,
    /// Only the offsets of these groups, as names or patterns
    #[arg(short, long = "group", value_name = "PATTERN,…", value_delimiter = ',', default_value = "*")]
    #[arg(conflicts_with = "no_groups")]
    groups: Vec<String>,
    /// Maximum bytes per second, such as 50MB
    #[arg(long, value_name = "RATE", value_parser = crate::commands::partitions::execute::parse_rate)]
    byte_rate: Option<u64>,
    #[command(flatten)]
    bucket: BucketArgs,
    #[command(flatten)]
    registry: RegistryUrl,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, style| table(&CreateReport::default(), style))?;
        let cluster = self.connect.cluster()?;
        let target = self.target()?;
        let options = CreateOptions {
            topics: self.contents.selection(),
            groups: !self.contents.no_groups,
            acls: !self.contents.no_acls,
            schemas: !self.contents.no_schemas,
            registry: if self.contents.no_schemas { None } else { self.registry.client(&self.connect)? },
            bytes_per_second: self.byte_rate,
        };

        let interrupt = Interrupt::listen()?;
        let backup = async {
            let bar = PercentBar::new("backing up");
            let on_progress = &mut |done, total| bar.show(done, total);
            backup::create_at(&cluster, target, &options, &self.groups, interrupt.flag(), on_progress).await
        };
        self.show(&with_io_thread(|runtime| runtime.block_on(backup))??)
    }

    fn is_stream(&self) -> bool {
        self.path == Path::new("-")
    }

    fn target(&self) -> Result<Target, CliError> {
        if !self.is_stream() {
            return Ok(Target::Place(self.bucket.location(&self.path)?));
        }
        if io::stdout().is_terminal() {
            return Err(CliError::usage("stdout is a terminal: redirect the stream to a file or a pipe"));
        }
        Ok(Target::Stream(File::from(io::stdout().as_fd().try_clone_to_owned()?)))
    }

    fn show(&self, report: &CreateReport) -> Result<Exit, CliError> {
        if let Some(FailedWrite { error, records }) = &report.failed_write {
            let records = plural(display::grouped(*records), "record");
            let extent = match self.is_stream() {
                true => format!("the stream ends after {records}, and cannot be restored"),
                false => format!("the backup keeps {records} of this run, and the same command resumes there"),
            };
            return Err(CliError::from(error.clone()).with_details(vec![extent]).with_exit(Exit::Partly));
        }

        let names = || report.topics.iter().map(|topic| topic.topic.clone()).collect();
        let reporter = Reporter::new(&self.output);
        let mut reporter = if self.is_stream() { reporter.on_stderr() } else { reporter };
        reporter.show("backup-create", report, names, |_, style| table(report, style))?;
        if self.output.is_table() {
            reporter.print(&summary(report))?;
        }
        note::warnings(&report.warnings);
        reporter.add_all("the backup is incomplete", &report.shortfalls);
        let exit = reporter.finish()?;
        if report.complete || exit != Exit::Done {
            return Ok(exit);
        }
        let hint = match self.is_stream() {
            true => "run the command again; a stream cannot be resumed",
            false => "run the same command again to resume",
        };
        Err(CliError::failed("the backup is incomplete").with_hint(hint).with_exit(Exit::Partly))
    }
}

fn table(report: &CreateReport, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">PARTITIONS", ">NEW RECORDS", ">NEW SIZE", ">ALL RECORDS", ">GROUPS"]);
    for topic in &report.topics {
        table.row([
            topic.topic.clone(),
            topic.partitions.to_string(),
            style.grouped(topic.records),
            style.size(topic.bytes),
            style.grouped(topic.total_records),
            topic.groups.len().to_string(),
        ]);
    }
    table
}

fn summary(report: &CreateReport) -> String {
    let groups: BTreeSet<&String> = report.topics.iter().flat_map(|topic| &topic.groups).collect();
    format!(
        "backed up {} ({}), {}, {} and {} in {}\n",
        plural(display::grouped(report.topics.iter().map(|topic| topic.records).sum()), "record"),
        display::size(report.topics.iter().map(|topic| topic.bytes).sum()),
        plural(groups.len(), "group"),
        count_if_included(report.acls, "ACL"),
        count_if_included(report.subjects, "subject"),
        display::duration(Duration::from_millis(report.took_ms)),
    )
}
