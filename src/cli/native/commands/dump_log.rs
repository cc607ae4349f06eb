//! `logbus dump-log`: prints the contents of partition files.
//!
//! Files are printed as `kafka-dump-log` prints them, and directories are checked and printed as a table of segments,
//! unless `-o` selects another format. The command also summarizes producers and transactions, compares replicas and
//! rebuilds indexes. All of these read through `logbus_log::check`, and report to `damage`. `remote` does the same for
//! the objects of tiered topics.

mod compare;
mod damage;
mod error;
mod files;
mod paths;
mod rebuild;
mod remote;
mod segments;
mod summary;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use clap::{Args, ValueEnum};

use self::damage::Damage;
use self::error::{ShowError, print_error};
use self::paths::{Resolver, Segments, Target, only_segments, total_bytes};
use self::summary::Summary;
use crate::connection::ConnectionArgs;
use crate::decoding::{Decoding, print_warnings};
use crate::display;
use crate::error::{CliError, Exit, closed_output};
use crate::output::{Format, Output};
use crate::table::Table;
use logbus_java_regex::JavaRegex;
use logbus_model::TimestampMs;
use logbus_offline::dump::{Filter, KeyMatch, expand};
use logbus_record_io::dump_log as lines;
use logbus_record_io::dump_log::progress::Progress;
use logbus_transfer::time_range::{EmptyRange, TimeRange};

/// Arguments of `logbus dump-log`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DumpLog {
    /// Files, partition directories or log directories; quoted globs (*, ? and []) are expanded. For tiered topics, the
    /// URL of an object or a directory in the bucket (s3://, gs://, az:// or file://)
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Print every record with its key and value
    #[arg(short = 'p', long, visible_alias = "records")]
    print_data_log: bool,
    /// Print every record without its key and value
    #[arg(long)]
    deep_iteration: bool,
    /// Skip records before this offset
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true, help_heading = "Filters")]
    from_offset: Option<i64>,
    /// Skip records after this offset
    #[arg(long, value_name = "OFFSET", allow_negative_numbers = true, help_heading = "Filters")]
    to_offset: Option<i64>,
    /// Skip records before this time, such as 2026-11-22T14:00:00Z, @1700000000 or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help_heading = "Filters")]
    since: Option<String>,
    /// Skip records at or after this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help_heading = "Filters")]
    until: Option<String>,
    /// Only show records with this key
    #[arg(long, value_name = "KEY", group = "keys", help_heading = "Filters")]
    key: Option<String>,
    /// Only show records whose key starts with this prefix
    #[arg(long, value_name = "PREFIX", group = "keys", help_heading = "Filters")]
    key_prefix: Option<String>,
    /// Only show records whose key contains a match for this regular expression
    #[arg(long, value_name = "REGEX", group = "keys", help_heading = "Filters")]
    key_regex: Option<JavaRegex>,
    /// How to decode keys and values
    #[arg(long, value_enum, default_value_t = Decode::Auto)]
    decode: Decode,
    /// Verify index files against their log segments without printing them; the indexes of a directory are always
    /// verified
    #[arg(long)]
    verify_index_only: bool,
    /// Only run the index sanity check that a broker runs at startup
    #[arg(long)]
    index_sanity_check: bool,
    /// Print a summary of producers or transactions instead of the records
    #[arg(long, value_enum, value_name = "KIND", conflicts_with_all = ["keys", "print_data_log", "deep_iteration"])]
    summary: Option<Summary>,
    /// Compare the directories that several brokers have for one partition, and name the longest intact replica; exit
    /// code 5 if they differ
    #[arg(long, conflicts_with_all = [
        "summary", "rebuild_indexes", "print_data_log", "deep_iteration", "keys", "from_offset", "to_offset", "since", "until",
    ])]
    compare: bool,
    /// Rebuild offset, time and transaction indexes that are missing or do not match the log, and set the old ones aside;
    /// the broker must be stopped
    #[arg(long, conflicts_with_all = ["summary", "keys", "from_offset", "to_offset", "since", "until"])]
    rebuild_indexes: bool,
    /// Show what --rebuild-indexes would do without changing anything
    #[arg(long, requires = "rebuild_indexes")]
    dry_run: bool,
    /// The topic's index.interval.bytes, for --rebuild-indexes
    #[arg(long, value_name = "BYTES", default_value_t = 4096, requires = "rebuild_indexes")]
    index_interval_bytes: u32,
    #[command(flatten)]
    decoding: Decoding,
    /// Connection profile with the Schema Registry [env: LOGBUS_PROFILE]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Schemas")]
    profile: Option<String>,
    /// Properties file with schema.registry.url and credentials
    #[arg(long, value_name = "FILE", help_heading = "Schemas")]
    command_config: Option<PathBuf>,
    /// The decoder that the options above select.
    #[arg(skip)]
    schemas: OnceLock<Arc<logbus_records::Decoder>>,
    /// Whether the output has lost bytes of a record.
    #[arg(skip)]
    is_lossy: Arc<AtomicBool>,
    #[command(flatten)]
    output: Output,
}

/// Decoder for keys and values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Decode {
    /// Choose by directory name: decode internal topics, and show others as text
    Auto,
    /// UTF-8 text
    Text,
    /// Records of `__consumer_offsets`
    Offsets,
    /// Records of `__transaction_state`
    Transactions,
    /// Records of `__share_group_state`
    ShareState,
    /// Records of `__remote_log_metadata`
    RemoteLog,
    /// Records of `__cluster_metadata`
    Metadata,
}

/// A function that writes a dump to stdout and stderr.
type Dump<'a> = dyn FnMut(&Progress, &mut dyn Write, &mut dyn Write) -> Result<Exit, CliError> + 'a;

impl DumpLog {
    /// Runs the command. The exit code is 1 if a path could not be read, and 4 if a file is damaged.
    ///
    /// # Errors
    /// Fails if the arguments are invalid or conflict.
    pub fn run(&self) -> Result<Exit, CliError> {
        let filter = self.filter()?;
        if self.print_data_log {
            let connect = ConnectionArgs::new(None, self.profile.clone(), self.command_config.clone());
            let decoder = self.decoding.decoder(&connect)?;
            self.schemas.get_or_init(|| Arc::new(decoder));
        }

        if let Some(urls) = remote::urls(&self.paths)? {
            if self.compare {
                return Err(CliError::usage("--compare takes directories, not URLs"));
            }
            return remote::run(self, &urls, &filter);
        }

        let mut paths = Vec::new();
        let mut damage = Damage::default();
        for path in &self.paths {
            match expand(path) {
                Ok(found) => paths.extend(found),
                Err(error) => print_error(path, ShowError::Io(error), &mut damage, &mut io::stderr()),
            }
        }
        // A comparison that leaves out a replica could name the wrong one as the longest.
        if self.compare && damage.has_failed {
            return Ok(Exit::Failed);
        }

        let total = paths.iter().map(|path| total_bytes(path)).sum();
        self.with_streams(total, &mut |progress, out, err| {
            let exit = self.dump(&paths, &filter, progress, out, err)?;
            Ok(damage.exit().or(exit))
        })
    }

    /// Calls `dump` with stdout, stderr and a progress bar for `total_bytes`.
    fn with_streams(&self, total_bytes: u64, dump: &mut Dump<'_>) -> Result<Exit, CliError> {
        let progress = Progress::new(total_bytes);
        let mut out = progress.stdout();
        let exit = dump(&progress, &mut *out, &mut *progress.stderr())?;
        progress.finish();
        let exit = if self.is_lossy.load(Ordering::Relaxed) { exit.or(Exit::Partly) } else { exit };

        let flushed = out.flush();
        if let Some(decoder) = self.schemas.get() {
            print_warnings(decoder);
        }

        match flushed {
            Ok(()) => Ok(exit),
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(exit.or(closed_output())),
            Err(_) => Ok(Exit::Failed),
        }
    }

    fn filter(&self) -> Result<Filter, CliError> {
        let offsets = self.from_offset.unwrap_or(i64::MIN)..=self.to_offset.unwrap_or(i64::MAX);
        if offsets.is_empty() {
            return Err(CliError::usage("the range of offsets is empty: --from-offset is after --to-offset"));
        }

        let now = TimestampMs::now().0;
        let since = self.since.as_deref().map(|text| logbus_text::times::parse_cutoff_time(text, now)).transpose();
        let until = self.until.as_deref().map(|text| display::parse_time(text, now)).transpose();
        let range = TimeRange::new(since.map_err(CliError::usage)?, until.map_err(CliError::usage)?)
            .map_err(|empty| CliError::usage(empty.to_string()).with_hint(EmptyRange::HINT))?;
        let last_ms = range.until_ms().map_or(i64::MAX, |until| until.saturating_sub(1));
        let times = (!range.is_all()).then(|| range.since_ms().unwrap_or(i64::MIN)..=last_ms);

        let exact = self.key.as_ref().map(|key| KeyMatch::Exact(key.clone().into_bytes()));
        let prefix = self.key_prefix.as_ref().map(|start| KeyMatch::Prefix(start.clone().into_bytes()));
        let pattern = self.key_regex.clone().map(KeyMatch::Pattern);

        Ok(Filter { offsets, times, key: exact.or(prefix).or(pattern) })
    }

    fn dump(
        &self,
        paths: &[PathBuf],
        filter: &Filter,
        progress: &Progress,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<Exit, CliError> {
        let mut run =
            Run { args: self, filter, progress, out, err, damage: Damage::default(), resolver: Resolver::default() };
        let result = if self.compare { run.compare(paths) } else { run.dump(paths).map(|()| Exit::Done) };

        match result {
            Ok(exit) => Ok(run.damage.exit().or(exit)),
            Err(ShowError::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
                Ok(run.damage.exit().or(closed_output()))
            }
            Err(ShowError::Cli(error)) => Err(error),
            Err(failure) => Err(CliError::failed(failure.to_string()).with_hint("the output is incomplete")),
        }
    }

    /// Returns the CSV header, which is printed once for all files.
    fn header(&self) -> Result<String, ShowError> {
        if self.output.format != Format::Csv {
            return Ok(String::new());
        }
        Ok(self.output.csv_rows(&Table::new(&lines::COLUMNS), true)?)
    }

    const fn only_verifies_indexes(&self) -> bool {
        self.verify_index_only || self.index_sanity_check
    }

    const fn wants_records(&self) -> bool {
        self.print_data_log
            || self.deep_iteration
            || self.from_offset.is_some()
            || self.to_offset.is_some()
            || self.since.is_some()
            || self.until.is_some()
            || self.key.is_some()
            || self.key_prefix.is_some()
            || self.key_regex.is_some()
    }

    fn decode(&self, path: &Path) -> Decode {
        if self.decode == Decode::Auto {
            match logbus_cli_common::dump_json::partition_of(path).rsplit_once('-').map(|(topic, _)| topic) {
                Some("__consumer_offsets") => Decode::Offsets,
                Some("__transaction_state") => Decode::Transactions,
                Some("__share_group_state") => Decode::ShareState,
                Some("__remote_log_metadata") => Decode::RemoteLog,
                Some("__cluster_metadata") => Decode::Metadata,
                _ => Decode::Text,
            }
        } else {
            self.decode
        }
    }

    /// Returns the decoder for schemas, unless the records belong to an internal topic.
    fn schemas(&self, decode: Decode) -> Option<&logbus_records::Decoder> {
        if decode == Decode::Text { self.schemas.get().map(Arc::as_ref) } else { None }
    }
}

/// One run of the command on local files.
struct Run<'a> {
    args: &'a DumpLog,
    filter: &'a Filter,
    progress: &'a Progress,
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
    damage: Damage,
    resolver: Resolver,
}

impl Run<'_> {
    fn dump(&mut self, paths: &[PathBuf]) -> Result<(), ShowError> {
        let args = self.args;
        let needs_whole_logs = args.rebuild_indexes || args.summary.is_some();
        let targets = self.resolver.targets(paths, needs_whole_logs, &mut self.damage, self.err);

        if args.only_verifies_indexes()
            && (args.wants_records() || args.summary.is_some())
            && targets.iter().any(Target::is_directory)
        {
            let error = CliError::usage("a directory's indexes are not verified while its records are printed");
            return Err(error.with_hint("run dump-log on the directory without other options").into());
        }

        if targets.is_empty() && !self.damage.has_failed {
            writeln!(self.err, "note: the log directory has no partitions")?;
            if !needs_whole_logs {
                // Its checkpoints may show that it should have some.
                return if args.wants_records() { self.dump_files(&[]) } else { self.check(&[]) };
            }
        }

        if needs_whole_logs { self.summarize_or_rebuild(targets) } else { self.check_or_print(&targets) }
    }

    fn summarize_or_rebuild(&mut self, targets: Vec<Target>) -> Result<(), ShowError> {
        let all = only_segments(targets, &mut self.damage, self.err);
        if all.is_empty() && self.damage.has_failed {
            return Ok(());
        }

        match self.args.summary {
            Some(summary) => self.summarize(summary, &all),
            None => self.rebuild(&all),
        }
    }

    /// Checks directories and prints files, in the order of the command line. If records are requested, it prints the
    /// files of the directories instead.
    fn check_or_print(&mut self, targets: &[Target]) -> Result<(), ShowError> {
        // A glob may include other files, which are ignored unless there is nothing else.
        let is_unknown =
            |target: &Target| matches!(target, Target::File(path) if path.exists() && !files::can_dump(path));
        if let [Target::File(path), ..] = targets
            && targets.iter().all(is_unknown)
        {
            let error = CliError::failed(format!("{}: {}", path.display(), ShowError::UnknownFileType));
            return Err(error.with_hint("an index or a snapshot needs its original extension, such as .index").into());
        }

        // Consecutive directories share one table.
        let wants_records = self.args.wants_records();
        let is_checked = |target: &Target| target.is_directory() && !wants_records;
        for run in targets.chunk_by(|a, b| is_checked(a) == is_checked(b)) {
            if is_checked(&run[0]) {
                let directories: Vec<Segments> = run.iter().filter_map(Target::segments).cloned().collect();
                self.check(&directories)?;
            } else {
                self.dump_files(run)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
