//! `logbus copy` and `logbus redrive`.

mod key;
mod left_out;
mod many;

use std::path::PathBuf;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

use self::left_out::Shown;
use super::connect::{Connect, block_on};
use super::display;
use super::error::{CliError, Exit};
use super::output::Output;
use super::table::Table;
use crate::style::Style;
use logbus_cli_common::terminal::supports_progress_bar;
use logbus_client::{
    ClientConfig, ClientError, Cluster, Guard, ProducerConfig, Properties, StartAt, Topics, parse_bootstrap,
};
use logbus_java_regex::JavaRegex;
use logbus_machine::profiles::Profiles;
use logbus_model::{SuggestedCommand, TimestampMs, plural};
use logbus_ops::copy::{self, CopyProgress, Filter, Job, Outcome, Partitioning, Report, Resume, Route, Until};

/// Headers in which common frameworks store the original topic of a dead-letter record.
const ORIGIN_HEADERS: [&str; 4] =
    ["kafka_dlt-original-topic", "__connect.errors.topic", "x-original-topic", "original-topic"];

/// Copy records to another topic or cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus copy orders orders-copy
  logbus copy orders orders --to-bootstrap-server other:9092 --state orders.copy --rate 10000
  logbus copy orders orders --to-profile backup
  logbus copy orders suspicious --key-regex '^customer-(7|9)' --since -1h --by-key
  logbus copy 'orders*' 'dr.orders*' --to-profile backup --create-topics --translate-offsets
  logbus copy orders mirror --follow --group mirror-orders

With --state or --group, run the same command again to resume an interrupted copy. Records that were sent
after the last checkpoint are detected at the end of the destination topic and are not sent twice.

With a pattern, --state names a directory, and --limit and the rates apply to each topic.")]
pub struct CopyArgs {
    /// Source topic, or a pattern such as 'prod.*'
    #[arg(value_name = "FROM")]
    from: String,
    /// Destination topic, or a pattern whose * stands for the text that the * in FROM matches
    #[arg(value_name = "TO")]
    to: String,
    /// Partition records by key instead of keeping their source partition
    #[arg(long)]
    by_key: bool,
    /// Keep copying new records instead of stopping at the current end offsets
    #[arg(long)]
    follow: bool,
    /// Create missing destination topics with the partitions and configs of their sources
    #[arg(long)]
    create_topics: bool,
    /// After the copy, commit offsets in the destination with which these groups resume at the same records [default:
    /// all groups]
    #[arg(long, value_name = "GROUP,…", num_args = 0..=1, require_equals = true, value_delimiter = ',')]
    #[arg(default_missing_value = "*", conflicts_with_all = ["by_key", "follow"])]
    translate_offsets: Option<Vec<String>>,
    #[command(flatten)]
    common: Common,
}

/// Send dead-letter records back to their original topics
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus redrive orders.DLT --dry-run            count the records to send
  logbus redrive orders.DLT                      send each record to the topic in its header
  logbus redrive orders.DLT orders --header error=timeout --rate 100

Progress is committed as the group logbus-redrive-TOPIC, so no record is sent twice or lost. Records that a
filter excludes, or that have no origin header, remain for a later run. Use --group to choose another group,
or --state to save progress in a file.")]
pub struct RedriveArgs {
    /// Dead-letter topic
    #[arg(value_name = "FROM")]
    from: String,
    /// Destination topic for all records [default: the topic in each record's origin header]
    #[arg(value_name = "TO")]
    to: Option<String>,
    /// Header that holds the original topic; may be repeated [default: the Spring and Kafka Connect headers]
    #[arg(long = "origin-header", value_name = "NAME", conflicts_with = "to")]
    origins: Vec<String>,
    /// Keep each record's partition from the dead-letter topic instead of partitioning by key
    #[arg(long)]
    keep_partition: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Common {
    /// Bootstrap servers of the destination cluster
    #[arg(long, value_name = "HOST:PORT,…")]
    to_bootstrap_server: Option<String>,
    /// Connection profile of the destination cluster
    #[arg(long, value_name = "NAME")]
    to_profile: Option<String>,
    /// Client properties file for the destination cluster
    #[arg(long, value_name = "FILE")]
    to_command_config: Option<PathBuf>,
    /// Read only these partitions
    #[arg(short, long, value_name = "PARTITION,…", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Only records with this key
    #[arg(long, value_name = "TEXT")]
    key: Option<String>,
    /// Format in which --key is serialized, such as long or uuid [default: from the profile, or text]
    #[arg(long, value_name = "FORMAT", requires = "key", conflicts_with = "key_regex")]
    key_format: Option<logbus_records::Format>,
    /// Only records whose key matches
    #[arg(long, value_name = "REGEX")]
    key_regex: Option<JavaRegex>,
    /// Only records with this header, and with this value if given; may be repeated
    #[arg(long = "header", value_name = "NAME[=VALUE]")]
    headers: Vec<String>,
    /// Only records at or after this time, such as 2026-11-22T00:00:00Z, `yesterday 14:00Z` or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = Since::parse)]
    since: Option<Since>,
    /// Only records before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time)]
    before: Option<i64>,
    /// Stop after this many records
    #[arg(short = 'n', long, value_name = "N")]
    limit: Option<u64>,
    /// Maximum records per second
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    rate: Option<u64>,
    /// Maximum bytes per second, such as 10MB
    #[arg(long, value_name = "RATE", value_parser = crate::partitions::execute::parse_rate)]
    byte_rate: Option<u64>,
    /// Save progress in this file and resume from it
    #[arg(long, value_name = "FILE", conflicts_with = "group")]
    state: Option<PathBuf>,
    /// Commit progress as this consumer group and resume from it
    #[arg(short, long, value_name = "GROUP")]
    group: Option<String>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd
    #[arg(short = 'z', long, value_name = "CODEC")]
    compression: Option<String>,
    /// Count the records to send without sending them
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// The value of `--since`. Its text tells whether a later run means the same time.
#[derive(Clone, Debug)]
struct Since {
    text: String,
    ms: i64,
}

impl Since {
    fn parse(text: &str) -> Result<Since, String> {
        Ok(Since { text: text.trim().to_owned(), ms: parse_time(text)? })
    }
}

/// Parses a time relative to now, as milliseconds since the Unix epoch.
pub(super) fn parse_time(text: &str) -> Result<i64, String> {
    display::parse_time(text, TimestampMs::now().0)
}

impl CopyArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let partitioning = if self.by_key { Partitioning::ByKey } else { Partitioning::Keep };
        let until = if self.follow { Until::Never } else { Until::End };
        let resume = self.common.resume().unwrap_or(Resume::No);
        let start = self.common.since.as_ref().map_or(StartAt::Earliest, |since| StartAt::Time(TimestampMs(since.ms)));
        let job = self.common.job(self.from.clone(), Route::Topic(self.to.clone()), resume)?;
        let job = Job { partitioning, until, start, ..job };
        if self.spans_topics() { self.run_many(&job) } else { self.common.execute(&job) }
    }
}

impl RedriveArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let partitioning = if self.keep_partition { Partitioning::Keep } else { Partitioning::ByKey };
        let origins = ORIGIN_HEADERS.map(str::to_owned).to_vec();
        let route = match &self.to {
            Some(topic) => Route::Topic(topic.clone()),
            None => Route::Header(if self.origins.is_empty() { origins } else { self.origins.clone() }),
        };
        let default_group = || Resume::Group(format!("logbus-redrive-{}", self.from));
        let resume = self.common.resume().unwrap_or_else(default_group);
        let job = self.common.job(self.from.clone(), route, resume)?;
        self.common.execute(&Job { partitioning, keeps_rest: true, ..job })
    }
}

impl Common {
    fn resume(&self) -> Option<Resume> {
        let file = self.state.clone().map(Resume::File);
        file.or_else(|| self.group.clone().map(Resume::Group))
    }

    /// Returns the text of `--since`, if its time is saved with the progress. A redrive loses nothing when the time
    /// moves, because it keeps the records that it skips.
    fn saved_since(&self, job: &Job) -> Option<&str> {
        self.since.as_ref().filter(|_| !job.keeps_rest).map(|since| since.text.as_str())
    }

    fn filter(&self) -> Filter {
        let header = |text: &String| match text.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (text.clone(), None),
        };
        Filter {
            key: self.key.clone(),
            key_regex: self.key_regex.clone(),
            headers: self.headers.iter().map(header).collect(),
            since_ms: self.since.as_ref().map(|since| since.ms),
            before_ms: self.before,
        }
    }

    /// Returns the destination cluster and its producer config.
    fn destination(
        &self,
        source: &ClientConfig,
        properties: &Properties,
    ) -> Result<(Cluster, ProducerConfig), CliError> {
        let file = match &self.to_command_config {
            Some(path) => Some(Properties::load(path).map_err(|e| CliError::file("read", path, &e))?),
            None => None,
        };
        let profile = match &self.to_profile {
            Some(name) => Some(Profiles::of_user()?.load(name)?),
            None => None,
        };
        let named = match (file, profile) {
            (Some(file), Some(profile)) => Some(file.over(&profile)),
            (file, profile) => file.or(profile),
        };
        let (mut config, mut producer_properties) = match (&self.to_bootstrap_server, named) {
            (None, None) => (source.clone(), properties.clone()),
            (Some(list), None) => {
                let mut config = source.clone();
                config.bootstrap = parse_bootstrap(list)?;
                // A profile's restrictions apply to its own cluster, through any of its brokers, but not to other
                // clusters.
                if source.guard != Guard::default() && !is_same_cluster(source, &config)? {
                    config.guard = Guard::default();
                }
                (config, Properties::default())
            }
            (list, Some(producer_properties)) => {
                let producer_properties = producer_properties.resolved()?;
                let list = list.as_deref().or(producer_properties.get("bootstrap.servers")).ok_or_else(|| {
                    CliError::usage(
                        "the destination has no bootstrap.servers: set it in --to-command-config, or add \
                         --to-bootstrap-server",
                    )
                })?;
                (ClientConfig::from_properties(Some(list), &producer_properties)?, producer_properties)
            }
        };
        config.set_timeout(self.connect.timeout());
        if producer_properties.get("batch.size").is_none() {
            producer_properties.set("batch.size", "262144");
        }
        if let Some(codec) = &self.compression {
            producer_properties.set("compression.type", codec.as_str());
        }
        let mut producer = ProducerConfig::from_properties(&producer_properties)?;
        // Let the destination broker decide whether a record is too large.
        producer.max_request_size = producer.max_request_size.max(64 << 20);
        Ok((Cluster::new(config), producer))
    }

    /// Builds the part of the job that `copy` and `redrive` share.
    fn job(&self, from: String, route: Route, resume: Resume) -> Result<Job, CliError> {
        let (config, properties) = self.connect.settings()?;
        if let Resume::Group(group) = &resume {
            let hint = "use --state FILE to save progress in a file instead of committing offsets";
            config.guard.check_commit(group, &from).map_err(|e| CliError::from(e).with_hint(hint))?;
        }
        let (destination, producer) = self.destination(&config, &properties)?;
        let filter = key::serialized(self.filter(), self.key_format, &from, &properties)?;
        Ok(Job {
            source: Cluster::new(config),
            destination,
            from,
            route,
            partitioning: Partitioning::Keep,
            partitions: (!self.partitions.is_empty()).then(|| self.partitions.clone()),
            start: StartAt::Earliest,
            until: Until::End,
            filter,
            keeps_rest: false,
            limit: self.limit,
            records_per_second: self.rate.map(|n| n as f64),
            bytes_per_second: self.byte_rate,
            resume,
            producer,
            dry_run: self.dry_run,
        })
    }

    fn execute(&self, job: &Job) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, style| table(&[], style))?;
        let bar = Bar::new();
        let outcome = block_on(async {
            let stop = super::consume::stop_on_interrupt();
            copy::run_bounded(job, self.saved_since(job), &stop, |progress| bar.show(&progress)).await
        })?;
        bar.finish();
        let outcome = outcome?;
        let exit = self.report(job, &outcome)?;
        Ok(exit.or(left_out::report(&[&outcome], job, false)))
    }

    fn report(&self, job: &Job, outcome: &Outcome) -> Result<Exit, CliError> {
        let report = &outcome.report;
        self.output.show_pages(
            "copy",
            &Shown::new(outcome),
            || vec![report.from.clone()],
            |_| summary(report, self.dry_run),
            |_, style| table(&[report], style),
        )?;
        if report.interrupted {
            match &job.resume {
                Resume::No => note!("this copy cannot be resumed: use --state FILE or --group GROUP to save progress"),
                Resume::File(path) => note!("run the same command again to resume from {}", path.display()),
                Resume::Group(group) => note!("run the same command again to resume from the offsets of group {group}"),
            }
            return Ok(Exit::Partly);
        }
        if let (true, Resume::Group(group)) = (report.out_of_room, &job.resume) {
            CliError::failed(format!(
                "group {group} cannot track more progress past the skipped records: its offset metadata is full"
            ))
            .with_hint(
                "run without the filter to send the skipped records first; --state FILE has no such limit, but \
                     starts from the beginning",
            )
            .print();
            return Ok(Exit::Partly);
        }
        if job.keeps_rest && report.counts.filtered > 0 {
            note!("{} skipped and left in {} for a later run", plural(report.counts.filtered, "record"), job.from);
        }
        if report.counts.unrouted > 0 {
            let n = report.counts.unrouted;
            CliError::failed(format!("found {} without an origin header", plural(n, "record")))
                .with_hint(format!(
                    "`{}` sends them without duplicates; or name another header with --origin-header",
                    SuggestedCommand::new("redrive").arg(&job.from).arg("TOPIC")
                ))
                .print();
            return Ok(Exit::Partly);
        }
        Ok(Exit::Done)
    }
}

/// Returns whether two configs point to the same cluster. Without a cluster id, only the addresses can be compared.
fn is_same_cluster(one: &ClientConfig, other: &ClientConfig) -> Result<bool, CliError> {
    if other.bootstrap.iter().any(|address| one.bootstrap.contains(address)) {
        return Ok(true);
    }
    let id = async |config: &ClientConfig| {
        Cluster::new(config.clone()).metadata(Topics::None).await.map(|metadata| metadata.cluster_id)
    };
    let (one, other) = block_on(async { Ok::<_, ClientError>((id(one).await?, id(other).await?)) })??;
    Ok(one.is_some() && one == other)
}

fn summary(report: &Report, dry_run: bool) -> String {
    let counts = &report.counts;
    let n = |n: u64| display::grouped(i64::try_from(n).unwrap_or(i64::MAX));
    let verb = if dry_run { "would copy" } else { "copied" };
    let size = display::size(i64::try_from(counts.bytes).unwrap_or(i64::MAX));
    let mut text = format!(
        "{verb} {} ({size}) in {}",
        plural(n(counts.copied), "record"),
        display::duration(Duration::from_millis(report.took_ms))
    );
    if counts.filtered > 0 {
        text.push_str(&format!("; {} skipped", n(counts.filtered)));
    }
    if report.resumed {
        text.push_str(&format!("; resumed, {} already in the destination", n(counts.already_there)));
    }
    text.push('\n');
    text
}

fn table(reports: &[&Report], style: Style) -> Table {
    let columns = ["FROM", ">READ", ">COPIED", ">SIZE", ">LEFT OUT", ">THERE ALREADY", ">UNROUTED", "RESUMED"];
    let mut table = Table::new(&columns);
    for report in reports {
        let counts = &report.counts;
        let n = |n: u64| style.grouped(i64::try_from(n).unwrap_or(i64::MAX));
        table.row([
            report.from.clone(),
            n(counts.read),
            n(counts.copied),
            style.size(i64::try_from(counts.bytes).unwrap_or(i64::MAX)),
            n(counts.filtered),
            n(counts.already_there),
            n(counts.unrouted),
            if report.resumed { "yes" } else { "no" }.to_owned(),
        ]);
    }
    table
}

/// A progress bar that is drawn only on a terminal.
struct Bar(Option<ProgressBar>);

impl Bar {
    fn new() -> Bar {
        Bar(supports_progress_bar().then(|| {
            let style = ProgressStyle::with_template("{bar:40} {msg}  {per_sec}  {eta} left");
            ProgressBar::new(0).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        }))
    }

    fn show(&self, progress: &CopyProgress) {
        let Some(bar) = &self.0 else { return };
        bar.set_length(progress.counts.read + progress.left.unwrap_or(0));
        bar.set_position(progress.counts.read);
        bar.set_message(format!(
            "{} copied",
            display::grouped(i64::try_from(progress.counts.copied).unwrap_or(i64::MAX))
        ));
    }

    fn finish(&self) {
        if let Some(bar) = &self.0 {
            bar.finish_and_clear();
        }
    }
}
