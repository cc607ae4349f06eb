//! `logbus dump-log`: prints the contents of partition files.
//!
//! Files are printed as `kafka-dump-log` prints them, and directories as a table of segments, unless `-o` selects
//! another format. The command also summarizes producers and transactions, and rebuilds indexes. `remote` does the
//! same for the objects of tiered topics.

mod error;
mod paths;
mod rebuild;
mod remote;
mod segments;
mod summary;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use clap::{Args, ValueEnum};
use paths::{PathGroup, bytes_to_read, directories, group_paths, total_bytes};
use summary::Summary;

use self::error::{ShowError, exception_message, print_error};
use crate::connection::ConnectionArgs;
use crate::decoding::{Decoding, print_warnings};
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Format, Output};
use crate::table::Table;
use logbus_java_regex::JavaRegex;
use logbus_kafka_common::grammar::jopt;
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_records::dump_log::{OPTIONS, dump_files_with_schemas};
use logbus_model::TimestampMs;
use logbus_offline::dump::{Decoder, Filter, KeyMatch, Plain, cores, expand, in_order};
use logbus_record_io::dump_log as lines;
use logbus_record_io::dump_log::chunks::{Chunk, in_chunks};
use logbus_record_io::dump_log::progress::{FileProgress, Progress};

/// Arguments of `logbus dump-log`.
#[derive(Args, Clone, Debug)]
pub struct DumpLog {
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
    from_time: Option<String>,
    /// Skip records after this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, help_heading = "Filters")]
    to_time: Option<String>,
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
    /// Same as `--decode offsets --print-data-log`
    #[arg(long, hide = true)]
    offsets_decoder: bool,
    /// Same as `--decode transactions --print-data-log`
    #[arg(long, hide = true)]
    transaction_log_decoder: bool,
    /// Same as `--decode metadata --print-data-log`
    #[arg(long, hide = true)]
    cluster_metadata_decoder: bool,
    /// Only verify indexes against their log segments
    #[arg(long)]
    verify_index_only: bool,
    /// Only run the index sanity check that a broker runs at startup
    #[arg(long)]
    index_sanity_check: bool,
    /// Print a summary of producers or transactions instead of the records
    #[arg(long, value_enum, value_name = "KIND", conflicts_with_all = ["keys", "print_data_log", "deep_iteration"])]
    summary: Option<Summary>,
    /// Rebuild offset, time and transaction indexes that are missing or do not match the log; the broker must be
    /// stopped
    #[arg(long, conflicts_with_all = ["summary", "keys", "from_offset", "to_offset", "from_time", "to_time"])]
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
    /// Runs the command. The exit code is non-zero if a path could not be read.
    ///
    /// # Errors
    /// Fails if the arguments are invalid or conflict.
    pub fn run(&self) -> Result<Exit, CliError> {
        let filter = self.filter()?;
        if self.wants_contents() {
            let decoder =
                self.decoding.decoder(&ConnectionArgs::new(None, self.profile.clone(), self.command_config.clone()))?;
            self.schemas.get_or_init(|| Arc::new(decoder));
        }
        if let Some(urls) = remote::urls(&self.paths)? {
            return remote::run(self, &urls, &filter);
        }
        let mut paths = Vec::new();
        let mut code = Exit::Done;
        for path in &self.paths {
            match expand(path) {
                Ok(found) => paths.extend(found),
                Err(error) => code = print_error(path, ShowError::Io(error), &mut io::stderr()),
            }
        }
        let total = paths.iter().map(|path| total_bytes(path)).sum();
        self.with_streams(total, &mut |progress, out, err| {
            let done = self.dump(&paths, &filter, progress, out, err)?;
            Ok(if code == Exit::Done { done } else { code })
        })
    }

    /// Calls `dump` with stdout, stderr and a progress bar for `total_bytes`.
    fn with_streams(&self, total_bytes: u64, dump: &mut Dump<'_>) -> Result<Exit, CliError> {
        let progress = Progress::new(total_bytes);
        let mut out = progress.stdout();
        let code = dump(&progress, &mut *out, &mut *progress.stderr())?;
        progress.finish();
        let flushed = out.flush();
        self.schemas.get().into_iter().for_each(|decoder| print_warnings(decoder));
        match flushed {
            Ok(()) => Ok(code),
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(code),
            Err(_) => Ok(Exit::Failed),
        }
    }

    fn filter(&self) -> Result<Filter, CliError> {
        let now = TimestampMs::now().0;
        let time = |text: &Option<String>| {
            text.as_deref().map(|text| display::parse_time(text, now)).transpose().map_err(CliError::usage)
        };
        let (from, to) = (time(&self.from_time)?, time(&self.to_time)?);
        let times = (from.is_some() || to.is_some()).then(|| from.unwrap_or(i64::MIN)..=to.unwrap_or(i64::MAX));
        let exact = self.key.as_ref().map(|key| KeyMatch::Exact(key.clone().into_bytes()));
        let prefix = self.key_prefix.as_ref().map(|start| KeyMatch::Prefix(start.clone().into_bytes()));
        let pattern = self.key_regex.clone().map(KeyMatch::Pattern);
        let offsets = self.from_offset.unwrap_or(i64::MIN)..=self.to_offset.unwrap_or(i64::MAX);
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
        let mut code = Exit::Done;
        if self.rebuild_indexes || self.summary.is_some() {
            let directories = directories(paths, &mut code, err);
            let done = match self.summary {
                _ if directories.is_empty() => return Ok(code),
                None => rebuild::run(
                    &directories.into_iter().map(|(directory, _)| directory).collect::<Vec<_>>(),
                    self.index_interval_bytes,
                    self.dry_run,
                    &self.output,
                    progress,
                    out,
                    err,
                ),
                Some(summary) => {
                    let logs: Vec<_> = directories.into_iter().map(|(_, logs)| logs).collect();
                    summary::print(summary, &logs, filter, &self.output, progress, out)
                }
            };
            return match done {
                Ok(()) => Ok(code),
                Err(ShowError::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(code),
                Err(ShowError::Cli(error)) => Err(error),
                Err(ShowError::Message(text)) if self.rebuild_indexes => Err(CliError::failed(text)
                    .with_hint("stop the broker first: a running broker maintains its own indexes")),
                Err(failure) => Err(CliError::failed(failure.to_string())),
            };
        }
        for work in group_paths(paths, self.wants_records(), &mut code, err) {
            let done = match work {
                PathGroup::Table(directories) => segments::table(&directories, &self.output, progress, out, err),
                PathGroup::Files(files) => self.dump_files(&files, filter, progress, &mut code, out, err),
            };
            match done {
                Ok(()) => {}
                Err(ShowError::Cli(error)) => return Err(error),
                Err(ShowError::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(code),
                Err(failure) => {
                    let _ = out.flush();
                    code = print_error(paths.first().map_or(Path::new(""), PathBuf::as_path), failure, err);
                }
            }
        }
        Ok(code)
    }

    /// Dumps files in parallel and prints their output in the original order.
    fn dump_files(
        &self,
        files: &[PathBuf],
        filter: &Filter,
        progress: &Progress,
        code: &mut Exit,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<(), ShowError> {
        self.output.check_stream()?;
        if !self.output.is_table() {
            out.write_all(self.header()?.as_bytes())?;
        }
        let mut result = Ok(());
        in_order(
            files,
            cores(),
            |path, emit| {
                let (mut file_progress, mut done) = (progress.file(bytes_to_read(path)), Ok(()));
                let is_read = in_chunks(&mut |chunk| emit(Ok(chunk)), &mut |out, err| {
                    done = self.dump_file(path, filter, &mut file_progress, out, err);
                });
                if is_read && let Err(error) = done {
                    emit(Err(error));
                }
            },
            |path, piece| {
                let written = match piece {
                    Ok(Chunk::Stdout(bytes)) => out.write_all(&bytes),
                    Ok(Chunk::Stderr(bytes)) => out.flush().and_then(|()| err.write_all(&bytes)),
                    Err(ShowError::Cli(error)) => {
                        result = Err(ShowError::Cli(error));
                        return false;
                    }
                    Err(failure) => {
                        let flushed = out.flush();
                        *code = print_error(path, failure, err);
                        flushed
                    }
                };
                if let Err(error) = written {
                    result = Err(ShowError::Io(error));
                    return false;
                }
                true
            },
        );
        result
    }

    /// Returns the CSV header, which is printed once for all files.
    fn header(&self) -> Result<String, ShowError> {
        if self.output.format != Format::Csv {
            return Ok(String::new());
        }
        Ok(self.output.csv_rows(&Table::new(&lines::COLUMNS), true)?)
    }

    const fn wants_contents(&self) -> bool {
        self.print_data_log || self.offsets_decoder || self.transaction_log_decoder || self.cluster_metadata_decoder
    }

    const fn only_verifies_indexes(&self) -> bool {
        self.verify_index_only || self.index_sanity_check
    }

    const fn wants_records(&self) -> bool {
        self.wants_contents()
            || self.deep_iteration
            || self.from_offset.is_some()
            || self.to_offset.is_some()
            || self.from_time.is_some()
            || self.to_time.is_some()
            || self.key.is_some()
            || self.key_prefix.is_some()
            || self.key_regex.is_some()
    }

    fn decode(&self, path: &Path) -> Decode {
        if self.offsets_decoder {
            Decode::Offsets
        } else if self.transaction_log_decoder {
            Decode::Transactions
        } else if self.cluster_metadata_decoder {
            Decode::Metadata
        } else if self.decode == Decode::Auto {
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
        self.schemas.get().filter(|_| decode == Decode::Text).map(Arc::as_ref)
    }

    fn dump_file(
        &self,
        path: &Path,
        filter: &Filter,
        progress: &mut FileProgress<'_>,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<(), ShowError> {
        // Kafka's tool ignores a name with an unknown suffix without checking that the file exists.
        if !path.try_exists()? {
            return Err(ShowError::Message("no such file or directory".to_owned()));
        }
        let decode = self.decode(path);
        let extension = path.extension().and_then(|extension| extension.to_str());
        if !self.output.is_table() {
            return self.dump_structured(path, extension, decode, filter, progress, out);
        }
        let mut args = Vec::new();
        let mut add_flag = |on: bool, name: &str| {
            if on {
                args.push(format!("--{name}"));
            }
        };
        let contents = self.wants_contents();
        add_flag(contents, "print-data-log");
        add_flag(self.wants_records(), "deep-iteration");
        add_flag(contents && decode == Decode::Offsets, "offsets-decoder");
        add_flag(contents && decode == Decode::Transactions, "transaction-log-decoder");
        add_flag(contents && decode == Decode::ShareState, "share-group-state-decoder");
        add_flag(contents && decode == Decode::RemoteLog, "remote-log-metadata-decoder");
        add_flag(contents && decode == Decode::Metadata, "cluster-metadata-decoder");
        add_flag(self.verify_index_only, "verify-index-only");
        add_flag(self.index_sanity_check, "index-sanity-check");
        let options = jopt::parse(OPTIONS, &args).map_err(|error| ShowError::Message(error.to_string()))?;
        let file = path.to_string_lossy();
        let mut streams = Streams { out, err };
        let mut on_progress = |position| progress.set_position(position);
        dump_files_with_schemas(
            std::iter::once(&*file),
            &options,
            filter,
            self.schemas(decode),
            &mut on_progress,
            &mut streams,
        )
        .map_err(|stop| match stop {
            Stop::Io(error) => ShowError::Io(error),
            Stop::Usage(text) | Stop::Failure(text) => ShowError::Message(exception_message(&text)),
            Stop::Exit(_) => ShowError::Message("the dump ended unexpectedly".to_owned()),
        })
    }

    fn dump_structured(
        &self,
        path: &Path,
        extension: Option<&str>,
        decode: Decode,
        filter: &Filter,
        progress: &mut FileProgress<'_>,
        out: &mut dyn Write,
    ) -> Result<(), ShowError> {
        if self.only_verifies_indexes() {
            let error = CliError::usage("--verify-index-only and --index-sanity-check do not support -o");
            return Err(ShowError::Cli(
                error.with_hint("use --rebuild-indexes --dry-run to check indexes in any output format"),
            ));
        }
        if matches!(extension, Some("log" | "checkpoint")) {
            let decoder = match decode {
                Decode::Auto | Decode::Text => Decoder::Plain { key: Plain::Text, value: Plain::Text },
                Decode::Offsets => Decoder::Offsets,
                Decode::Transactions => Decoder::Transactions,
                Decode::ShareState => Decoder::ShareGroupState,
                Decode::RemoteLog => Decoder::RemoteLogMetadata,
                Decode::Metadata => Decoder::ClusterMetadata,
            };
            let decoder = self.wants_contents().then_some(decoder);
            let options = lines::DumpOptions {
                deep: self.wants_records(),
                decoder,
                schemas: self.schemas(decode),
                filter,
                format: self.output.format,
                columns: &self.output.chosen_columns(&Table::new(&lines::COLUMNS))?,
            };
            return Ok(lines::log(path, &options, progress, out)?);
        }
        if !matches!(self.output.format, Format::Json | Format::Yaml) {
            return Err(ShowError::Message(
                "-o csv and -o name only apply to records: use -o json or -o yaml for indexes and snapshots".to_owned(),
            ));
        }
        match lines::entries(path, self.output.format, out)? {
            true => Ok(()),
            false => Err(ShowError::Message("not a log segment, index or snapshot".to_owned())),
        }
    }
}

#[cfg(test)]
mod tests;
