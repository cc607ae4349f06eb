//! The options that `copy` and `redrive` share, and the job that they describe.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use super::key;
use super::other_cluster::OtherCluster;
use crate::connection::{ConnectionArgs, block_on};
use crate::error::CliError;
use crate::output::Output;
use crate::{display, note};
use logbus_client::{ClientConfig, Cluster, ProducerConfig, Properties, StartAt};
use logbus_java_regex::{JavaRegex, SyntaxError};
use logbus_mirror::StateLock;
use logbus_model::TimestampMs;
use logbus_registry::{RegistryClient, URL_CONFIG};
use logbus_transfer::copy::{Filter, Job, Options, Partitioning, Resume, Route, Until};
use logbus_transfer::time_range::{EmptyRange, TimeRange};
use logbus_transfer::transfer::{IdConflict, SchemaTransfer};

/// The heading of the options that few copies need.
pub(super) const TRANSFER: &str = "Transfer";

#[derive(Debug, clap::Args)]
pub(super) struct Common {
    /// Bootstrap servers of the destination cluster
    #[arg(long, value_name = "HOST:PORT,…")]
    to_bootstrap_server: Option<String>,
    /// Connection profile of the destination cluster
    #[arg(long, value_name = "NAME")]
    to_profile: Option<String>,
    /// Client properties file for the destination cluster
    #[arg(long, value_name = "FILE", help_heading = TRANSFER)]
    to_command_config: Option<PathBuf>,
    /// Read only these partitions
    #[arg(short, long, value_name = "PARTITION,…", value_delimiter = ',', help_heading = "Filters")]
    partitions: Vec<i32>,
    /// Only records with this key
    #[arg(long, value_name = "TEXT", help_heading = "Filters")]
    key: Option<String>,
    /// Format in which --key is serialized, such as long or uuid [default: from the profile, or text]
    #[arg(long, value_name = "FORMAT", requires = "key", conflicts_with = "key_regex", help_heading = "Filters")]
    key_format: Option<logbus_records::Format>,
    /// Only records whose key matches
    #[arg(long, value_name = "REGEX", value_parser = parse_regex, help_heading = "Filters")]
    key_regex: Option<(String, JavaRegex)>,
    /// Only records with this header, and with this value if given; may be repeated
    #[arg(long = "header", value_name = "NAME[=VALUE]", help_heading = "Filters")]
    headers: Vec<String>,
    /// Only records at or after this time, such as 2026-11-22T00:00:00Z, `yesterday 14:00Z` or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = Since::parse, help_heading = "Filters")]
    since: Option<Since>,
    /// Only records before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time, help_heading = "Filters")]
    until: Option<i64>,
    /// Stop after this many records
    #[arg(short = 'n', long, value_name = "N", help_heading = "Filters")]
    limit: Option<u64>,
    /// Maximum records per second
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..), help_heading = TRANSFER)]
    rate: Option<u64>,
    /// Maximum bytes per second, such as 10MB
    #[arg(long, value_name = "RATE", value_parser = crate::commands::partitions::execute::parse_rate, help_heading = TRANSFER)]
    byte_rate: Option<u64>,
    /// Save progress in this file and resume from it
    #[arg(long, value_name = "FILE", conflicts_with = "group")]
    state: Option<PathBuf>,
    /// Commit progress as this consumer group and resume from it
    #[arg(short, long, value_name = "GROUP", help_heading = TRANSFER)]
    group: Option<String>,
    /// Compression codec: none, gzip, snappy, lz4 or zstd [default: that of the source]
    #[arg(short = 'z', long, value_name = "CODEC", help_heading = TRANSFER)]
    compression: Option<String>,
    /// Schema Registry of the source [env: LOGBUS_SCHEMA_REGISTRY] [default: from the profile]
    #[arg(long, value_name = "URL", help_heading = "Schemas")]
    schema_registry: Option<String>,
    /// Schema Registry of the destination, to which the records' schemas are imported [default: from its profile]
    #[arg(long, value_name = "URL", help_heading = "Schemas")]
    to_schema_registry: Option<String>,
    /// Register the schemas under new IDs, and write those into the records
    #[arg(long, help_heading = "Schemas")]
    rewrite_schema_ids: bool,
    /// Leave the registries alone, for example because both clusters use the same one
    #[arg(long, conflicts_with_all = ["to_schema_registry", "rewrite_schema_ids"], help_heading = "Schemas")]
    no_schemas: bool,
    /// Count the records to send without sending them
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) connect: ConnectionArgs,
    #[command(flatten)]
    pub(super) output: Output,
}

/// The value of `--since`. Its text tells whether a later run means the same time.
#[derive(Clone, Debug)]
struct Since {
    text: String,
    ms: i64,
}

impl Since {
    fn parse(text: &str) -> Result<Since, String> {
        Ok(Since {
            text: text.trim().to_owned(),
            ms: logbus_text::times::parse_cutoff_time(text, TimestampMs::now().0)?,
        })
    }
}

fn parse_regex(text: &str) -> Result<(String, JavaRegex), SyntaxError> {
    Ok((text.to_owned(), text.parse()?))
}

/// Parses a time relative to now, as milliseconds since the Unix epoch.
pub(crate) fn parse_time(text: &str) -> Result<i64, String> {
    display::parse_time(text, TimestampMs::now().0)
}

impl Common {
    pub(super) fn resume(&self) -> Option<Resume> {
        let file = self.state.clone().map(Resume::File);
        file.or_else(|| self.group.clone().map(Resume::Group))
    }

    /// Returns the position at which a partition without progress starts.
    pub(super) fn start(&self) -> StartAt {
        self.since.as_ref().map_or(StartAt::Earliest, |since| StartAt::Time(TimestampMs(since.ms)))
    }

    fn filter(&self) -> Filter {
        let header = |text: &String| match text.split_once('=') {
            Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
            None => (text.clone(), None),
        };
        Filter {
            key: self.key.clone(),
            key_regex: self.key_regex.as_ref().map(|(_, regex)| regex.clone()),
            headers: self.headers.iter().map(header).collect(),
            since_ms: self.since.as_ref().map(|since| since.ms),
            before_ms: self.until,
        }
    }

    /// Returns the destination cluster and its properties.
    fn destination(&self, source: &ClientConfig, properties: &Properties) -> Result<(Cluster, Properties), CliError> {
        let other = OtherCluster {
            prefix: "to",
            servers: self.to_bootstrap_server.as_ref(),
            profile: self.to_profile.as_ref(),
            command_config: self.to_command_config.as_deref(),
        };
        other.connect(&self.connect, source, properties)
    }

    /// Returns the options that `copy` and `redrive` share. With `is_read_only`, no schema is imported.
    fn options(&self, job: &Job, destination: &Properties, is_read_only: bool) -> Result<Options, CliError> {
        let regex = self.key_regex.as_ref().map(|(text, _)| text);
        let headers = BTreeSet::from_iter(&self.headers);
        let mut options = Options {
            on_notice: Some(super::report::print_notice),
            filter: serde_json::json!([self.key, regex, headers, self.until]).to_string(),
            since: self.since.as_ref().map(|since| since.text.clone()),
            keeps_codec: self.compression.is_none() && destination.get("compression.type").is_none(),
            ..Options::default()
        };

        let is_named = self.to_profile.is_some() || self.to_command_config.is_some();
        let to_url = self.to_schema_registry.as_deref().or(destination.get(URL_CONFIG).filter(|_| is_named));
        let url = self.schema_registry.clone().map_or_else(|| self.connect.registry_url(), |url| Ok(Some(url)))?;
        if self.no_schemas || (to_url.is_some() && to_url == url.as_deref()) {
            return Ok(options);
        }
        let registries = match to_url {
            Some(to_url) => {
                // The source's credentials stay with the source.
                let properties = if is_named { destination.clone() } else { Properties::default() };
                let destination = RegistryClient::from_properties(Some(to_url), &properties)?;
                self.connect.registry_client(self.schema_registry.as_deref())?.zip(destination)
            }
            None => None,
        };
        match registries {
            Some((source, destination)) => {
                let on_conflict = if self.rewrite_schema_ids { IdConflict::Rewrite } else { IdConflict::Refuse };
                let destination = destination.with_timeout(self.connect.timeout());
                options.schemas = Some(Arc::new(SchemaTransfer::new(source, destination, on_conflict, is_read_only)));
            }
            None if self.to_schema_registry.is_some() || self.rewrite_schema_ids => {
                let hint = "pass both --schema-registry and --to-schema-registry";
                return Err(CliError::usage("schemas can only move between two registries").with_hint(hint));
            }
            None => options.strands_schemas = !is_same_cluster(&job.source, &job.destination)?,
        }
        Ok(options)
    }

    /// Builds the part of the job that `copy` and `redrive` share. With `is_read_only`, it will not be run.
    pub(super) fn job(
        &self,
        from: String,
        route: Route,
        resume: Resume,
        is_read_only: bool,
    ) -> Result<(Job, Options), CliError> {
        TimeRange::new(self.since.as_ref().map(|since| since.ms), self.until)
            .map_err(|error| CliError::usage(error.to_string()).with_hint(EmptyRange::HINT))?;

        let (config, properties) = self.connect.settings()?;
        self.since.iter().map(|since| since.ms).chain(self.until).for_each(|ms| note::time(ms, self.dry_run));
        if let Resume::Group(group) = &resume {
            let hint = "use --state FILE to save progress in a file instead of committing offsets";
            config.guard.check_commit(group, &from).map_err(|e| CliError::from(e).with_hint(hint))?;
        }
        let (destination, own) = self.destination(&config, &properties)?;
        let mut producer = own.clone();
        self.compression.iter().for_each(|codec| producer.set("compression.type", codec));
        let producer = ProducerConfig::from_properties(&producer)?;
        let filter = key::serialized(self.filter(), self.key_format, &from, &properties)?;
        let job = Job {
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
        };
        let options = self.options(&job, &own, is_read_only || self.dry_run)?;
        Ok((job, options))
    }

    /// Returns the options that MirrorMaker 2 has no equivalent of, each with whether it was given.
    pub(super) fn local_options(&self) -> [(&'static str, bool); 15] {
        [
            ("--partitions", !self.partitions.is_empty()),
            ("--key", self.key.is_some()),
            ("--key-regex", self.key_regex.is_some()),
            ("--header", !self.headers.is_empty()),
            ("--since", self.since.is_some()),
            ("--until", self.until.is_some()),
            ("--limit", self.limit.is_some()),
            ("--rate", self.rate.is_some()),
            ("--byte-rate", self.byte_rate.is_some()),
            ("--state", self.state.is_some()),
            ("--group", self.group.is_some()),
            ("--schema-registry", self.schema_registry.is_some() && !self.no_schemas),
            ("--to-schema-registry", self.to_schema_registry.is_some()),
            ("--rewrite-schema-ids", self.rewrite_schema_ids),
            ("--dry-run", self.dry_run),
        ]
    }

    /// Returns the properties with which the source and the destination are reached, the latter with `--compression`.
    pub(super) fn client_properties(&self) -> Result<[Properties; 2], CliError> {
        let (config, source) = self.connect.settings()?;
        let is_named = self.to_profile.is_some() || self.to_command_config.is_some();
        let mut destination = match is_named {
            true => self.destination(&config, &source)?.1,
            false => self.connect.settings_for(self.to_bootstrap_server.as_deref())?.1,
        };
        self.compression.iter().for_each(|codec| destination.set("compression.type", codec));
        Ok([source, destination])
    }

    /// Keeps other processes from using the job's saved progress.
    pub(super) fn lock(&self, job: &Job, is_directory: bool) -> Result<Option<StateLock>, CliError> {
        Ok(match &self.state {
            _ if self.dry_run => None,
            Some(path) => Some(StateLock::take(path, is_directory)?),
            None => StateLock::for_group(job)?,
        })
    }
}

pub(super) fn is_same_cluster(one: &Cluster, other: &Cluster) -> Result<bool, CliError> {
    Ok(block_on(logbus_transfer::copy::is_same_cluster(one, other))??)
}
