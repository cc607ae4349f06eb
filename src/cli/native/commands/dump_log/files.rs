//! Prints the contents of files: the batches and records of segments, and the entries of indexes and snapshots.

use std::io::Write;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use super::error::{ShowError, exception_message, print_error};
use super::paths::{Segments, Target, bytes_to_read};
use super::{Decode, DumpLog, Run};
use crate::error::CliError;
use crate::output::Format;
use crate::table::Table;
use logbus_kafka_common::grammar::jopt::{self, Options};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_records::dump_log::{BatchPrinter, OPTIONS, dump_files};
use logbus_log::check::{Halt, Item, Problem, ProblemKind, Replica, SegmentCheck, ValidBatch, Visitor, read_segment};
use logbus_log::files::{FileKind, LOG_START_OFFSET_CHECKPOINT, parse_file_name};
use logbus_model::plural;
use logbus_offline::dump::{Decoder, DumpError, Filter, Plain, cores, in_order, segment_of};
use logbus_record_io::dump_log::chunks::{Chunk, in_chunks};
use logbus_record_io::dump_log::progress::FileProgress;
use logbus_record_io::dump_log::transactions::Outcomes;
use logbus_record_io::dump_log::{self as lines, SegmentWriter};

/// One file to print.
enum Job<'a> {
    /// A segment, and the outcomes of the transactions in all that are selected with it.
    Segment(&'a Segments, usize, &'a OnceLock<Outcomes>),
    /// Another file, and the replica that it belongs to.
    File(&'a Path, Option<Arc<Replica>>),
    /// A directory in which no segment is left.
    Empty(&'a Segments),
}

/// A message from the thread that dumps a file to the one that prints.
enum Piece {
    Output(Chunk),
    Done(Result<SegmentCheck, ShowError>),
}

impl Job<'_> {
    fn path(&self) -> &Path {
        match self {
            Job::Segment(segments, index, _) => &segments.replica.segments[*index].path,
            Job::File(path, _) => path,
            Job::Empty(segments) => &segments.replica.dir,
        }
    }
}

impl Run<'_> {
    /// Dumps files in parallel and prints their output in the original order.
    pub(super) fn dump_files(&mut self, targets: &[Target]) -> Result<(), ShowError> {
        let args = self.args;
        let filter = self.filter;
        let progress = self.progress;
        args.output.check_stream()?;
        self.out.write_all(args.header()?.as_bytes())?;

        let outcomes: Vec<_> = targets.iter().map(|_| OnceLock::new()).collect();
        let mut jobs = Vec::new();
        for (target, outcomes) in targets.iter().zip(&outcomes) {
            match target {
                Target::Directory(all) if all.range.is_empty() => jobs.push(Job::Empty(all)),
                Target::Directory(all) | Target::Segments(all) => {
                    jobs.extend(all.range.clone().map(|index| Job::Segment(all, index, outcomes)));
                }
                Target::File(path) => jobs.push(Job::File(path, self.resolver.replica_of(path))),
            }
        }

        // Without the checkpoint of the log start offsets, deleted records look like others.
        if args.print_data_log {
            let problems = self.resolver.log_dirs.iter().flat_map(|log_dir| &log_dir.problems);
            let problems = problems.filter(|problem| problem.file.ends_with(LOG_START_OFFSET_CHECKPOINT));
            self.damage.report(problems, true, self.out, self.err)?;
        }

        let mut result = Ok(());
        let mut checks = Vec::new();
        in_order(
            &jobs,
            cores(),
            |job, emit| {
                let mut file_progress = progress.file(bytes_to_read(job.path()));
                let mut done = None;
                let is_read = in_chunks(&mut |chunk| emit(Piece::Output(chunk)), &mut |out, err| {
                    done = Some(args.run_job(job, filter, &mut file_progress, out, err));
                });
                if is_read && let Some(done) = done {
                    emit(Piece::Done(done));
                }
            },
            |job, piece| {
                result = self.write_piece(job, piece, &mut checks);
                result.is_ok()
            },
        );
        result
    }

    /// Prints a file's output, or its damage at the end. `checks` collects the results of the current replica's segments.
    fn write_piece(&mut self, job: &Job<'_>, piece: Piece, checks: &mut Vec<SegmentCheck>) -> Result<(), ShowError> {
        let result = match piece {
            Piece::Output(Chunk::Stdout(bytes)) => return Ok(self.out.write_all(&bytes)?),
            Piece::Output(Chunk::Stderr(bytes)) => {
                self.out.flush()?;
                return Ok(self.err.write_all(&bytes)?);
            }
            Piece::Done(result) => result,
        };

        let is_first_segment = matches!(job, Job::Segment(all, index, _) if *index == all.range.start);
        if is_first_segment {
            checks.clear();
        }

        let check = match result {
            Ok(check) => check,
            Err(ShowError::Cli(error)) => return Err(ShowError::Cli(error)),
            Err(failure) => {
                self.out.flush()?;
                print_error(job.path(), failure, &mut self.damage, self.err);
                return Ok(());
            }
        };
        let problems = check.problems.iter().filter(|problem| is_selected(problem, self.filter));
        self.damage.report(problems, self.args.wants_records(), self.out, self.err)?;

        let all = match job {
            Job::Segment(all, ..) => {
                checks.push(check);
                all
            }
            Job::Empty(all) => {
                checks.clear();
                all
            }
            Job::File(..) => return Ok(()),
        };
        if checks.len() < all.range.len() {
            return Ok(());
        }
        self.report_missing(all, checks)
    }

    /// Reports the offsets that are missing around segments that have all been read.
    fn report_missing(&mut self, all: &Segments, checks: &[SegmentCheck]) -> Result<(), ShowError> {
        let (mut missing, _) = all.replica.find_missing(all.range.start, checks);
        missing.retain(|problem| is_selected(problem, self.filter));

        let format = self.args.output.format;
        if matches!(format, Format::Json | Format::Yaml) {
            for problem in &missing {
                lines::write_value(format, &lines::problem_json(&all.replica.name, problem), self.out)?;
            }
        }
        Ok(self.damage.report(&missing, self.args.wants_records(), self.out, self.err)?)
    }
}

pub(super) fn can_dump(path: &Path) -> bool {
    has_known_extension(path) || starts_with_batch(path)
}

/// Returns whether a file holds batches. A segment that was deleted or rescued has another name, so its content decides.
fn has_batches(path: &Path) -> bool {
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("log" | "checkpoint") => true,
        _ => !has_known_extension(path) && starts_with_batch(path),
    }
}

/// Returns whether a file was named as a segment before it got a suffix, or has a valid batch at its start.
fn starts_with_batch(path: &Path) -> bool {
    if let Some((_, kind, _)) = path.file_name().and_then(|name| parse_file_name(name.to_str()?)) {
        return kind == FileKind::Log;
    }

    let mut is_batch = false;
    let read = read_segment(&segment_of(path), false, &mut |item| {
        is_batch = matches!(item, Item::Batch(..));
        Err(Halt::Stop)
    });
    read.is_ok() && is_batch
}

fn has_known_extension(path: &Path) -> bool {
    let mut extensions = FileKind::ALL.into_iter().map(FileKind::extension).chain(["checkpoint"]);
    extensions.any(|known| path.extension().is_some_and(|extension| extension == known))
}

/// Returns whether a problem may concern the offsets that the filter selects.
pub(super) fn is_selected(problem: &Problem, filter: &Filter) -> bool {
    problem.lost.is_none_or(|lost| {
        lost.first.0 <= *filter.offsets.end() && lost.last.is_none_or(|last| last.0 >= *filter.offsets.start())
    })
}

impl DumpLog {
    fn run_job(
        &self,
        job: &Job<'_>,
        filter: &Filter,
        progress: &mut FileProgress<'_>,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<SegmentCheck, ShowError> {
        match job {
            Job::Empty(_) => Ok(SegmentCheck::default()),
            Job::Segment(Segments { replica, range }, index, outcomes) => {
                let outcomes = || outcomes.get_or_init(|| Outcomes::of_replica(replica, range.clone()));
                let source = Source {
                    path: job.path(),
                    replica: Some(replica),
                    outcomes: &outcomes,
                    read: &|visit| Ok(replica.read(*index, visit)),
                };
                let mut check = self.dump_batches(&source, filter, progress, out, err)?;

                if self.only_verifies_indexes() {
                    let report = replica.check_segments(*index..index + 1, &mut |_, _: &ValidBatch| {});
                    check.problems.extend(report.problems.into_iter().filter(|problem| !problem.is_in_log()));
                }
                Ok(check)
            }
            Job::File(path, replica) => {
                let dumped = self.dump_file(path, filter, progress, out, err);
                let problems = match replica {
                    Some(replica) if !self.index_sanity_check => problems_of(path, replica),
                    _ => Vec::new(),
                };
                if problems.is_empty() || matches!(dumped, Err(ShowError::Io(_) | ShowError::Cli(_))) {
                    return dumped;
                }

                // The problems explain more than the error that they caused in the dump.
                let mut check = SegmentCheck::default();
                check.problems = problems;
                Ok(check)
            }
        }
    }

    /// Prints a file on its own. Returns the damage in its batches.
    pub(super) fn dump_file(
        &self,
        path: &Path,
        filter: &Filter,
        progress: &mut FileProgress<'_>,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<SegmentCheck, ShowError> {
        // Kafka's tool ignores a name with an unknown suffix without checking that the file exists.
        if !path.try_exists()? {
            return Err(ShowError::NoSuchFile);
        }
        if !has_batches(path) {
            return self.dump_entries(path, out, err).map(|()| SegmentCheck::default());
        }

        let segment = segment_of(path);
        let outcomes = OnceLock::new();
        let outcomes = || outcomes.get_or_init(|| Outcomes::of_file(&segment));
        let read = |visit: Visitor<'_>| read_segment(&segment, true, visit).map_err(DumpError::from);
        self.dump_batches(&Source { path, replica: None, outcomes: &outcomes, read: &read }, filter, progress, out, err)
    }

    fn dump_batches<'a>(
        &'a self,
        source: &Source<'a>,
        filter: &'a Filter,
        progress: &mut FileProgress<'_>,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> Result<SegmentCheck, ShowError> {
        let path = source.path;
        let decode = self.decode(path);
        let schemas = self.schemas(decode);

        // The default format is that of `kafka-dump-log`.
        if self.output.is_table() {
            let mut printer =
                BatchPrinter::start(&path.to_string_lossy(), &self.kafka_options(decode)?, filter, schemas, out)?;
            return source.visit(progress, &mut |item| Ok(print_text(&mut printer, path, item, out)?));
        }

        self.refuse_verification()?;
        let decoder = match decode {
            Decode::Auto | Decode::Text => Decoder::Plain { key: Plain::Text, value: Plain::Text },
            Decode::Offsets => Decoder::Offsets,
            Decode::Transactions => Decoder::Transactions,
            Decode::ShareState => Decoder::ShareGroupState,
            Decode::RemoteLog => Decoder::RemoteLogMetadata,
            Decode::Metadata => Decoder::ClusterMetadata,
        };
        let columns = self.output.chosen_columns(&Table::new(&lines::COLUMNS))?;
        let options = lines::DumpOptions {
            deep: self.wants_records(),
            decoder: if self.print_data_log { Some(decoder) } else { None },
            schemas,
            filter,
            format: self.output.format,
            columns: &columns,
            replica: source.replica,
            outcomes: &|| (source.outcomes)(),
        };

        let mut writer = SegmentWriter::new(path, options);
        let check = source.visit(progress, &mut |item| Ok(writer.write(item, out)?))?;
        if writer.lossy_records > 0 {
            let count = plural(writer.lossy_records, "record");
            let name = path.display();
            writeln!(err, "error: {name}: CSV has replaced the bytes that are not UTF-8 in {count}")?;
            writeln!(err, "hint: -o json keeps them")?;
            self.is_lossy.store(true, Ordering::Relaxed);
        }
        Ok(check)
    }

    /// Prints an index or a producer snapshot.
    fn dump_entries(&self, path: &Path, out: &mut dyn Write, err: &mut dyn Write) -> Result<(), ShowError> {
        if self.output.is_table() {
            let file = path.to_string_lossy();
            let options = self.kafka_options(Decode::Text)?;
            let streams = &mut Streams { out, err };
            return Ok(dump_files(std::iter::once(&*file), &options, &Filter::default(), &mut |_| (), streams)?);
        }

        self.refuse_verification()?;
        if !matches!(self.output.format, Format::Json | Format::Yaml) {
            return Err(ShowError::FormatNeedsRecords);
        }

        let is_known = lines::entries(path, self.output.format, out)?;
        if is_known { Ok(()) } else { Err(ShowError::UnknownFileType) }
    }

    fn refuse_verification(&self) -> Result<(), CliError> {
        if !self.only_verifies_indexes() {
            return Ok(());
        }
        Err(CliError::usage("--verify-index-only and --index-sanity-check do not support -o for files")
            .with_hint("pass the partition's directory to check its indexes in any output format"))
    }

    /// Returns the options of `kafka-dump-log` that print the same text.
    fn kafka_options(&self, decode: Decode) -> Result<Options, ShowError> {
        let contents = self.print_data_log;
        let flags = [
            (contents, "print-data-log"),
            (self.wants_records(), "deep-iteration"),
            (contents && decode == Decode::Offsets, "offsets-decoder"),
            (contents && decode == Decode::Transactions, "transaction-log-decoder"),
            (contents && decode == Decode::ShareState, "share-group-state-decoder"),
            (contents && decode == Decode::RemoteLog, "remote-log-metadata-decoder"),
            (contents && decode == Decode::Metadata, "cluster-metadata-decoder"),
            (self.verify_index_only, "verify-index-only"),
            (self.index_sanity_check, "index-sanity-check"),
        ];

        let args: Vec<String> = flags.iter().filter(|(is_on, _)| *is_on).map(|(_, name)| format!("--{name}")).collect();
        jopt::parse(OPTIONS, &args).map_err(|error| ShowError::Undecodable(error.to_string()))
    }
}

/// A file of batches.
struct Source<'a> {
    path: &'a Path,
    replica: Option<&'a Replica>,
    read: &'a dyn Fn(Visitor<'_>) -> Result<SegmentCheck, DumpError>,
    outcomes: &'a dyn Fn() -> &'a Outcomes,
}

impl Source<'_> {
    /// Prints each part of the file. A batch that `print` cannot decode counts as damage.
    fn visit(
        &self,
        progress: &mut FileProgress<'_>,
        print: &mut dyn FnMut(Item<'_>) -> Result<(), ShowError>,
    ) -> Result<SegmentCheck, ShowError> {
        let mut failure = None;
        let check = (self.read)(&mut |item| {
            if let Item::Batch(batch, _) = item {
                progress.set_position(batch.entry.position);
            }
            print(item).map_err(|error| match error {
                ShowError::Undecodable(reason) => Halt::BadRecords(reason),
                error => {
                    failure = Some(error);
                    Halt::Stop
                }
            })
        })?;
        failure.map_or(Ok(check), Err)
    }
}

fn print_text(printer: &mut BatchPrinter<'_>, path: &Path, item: Item<'_>, out: &mut dyn Write) -> Result<(), Stop> {
    let (problem, bytes) = match item {
        Item::Batch(batch, bytes) => return printer.print(batch.entry.position, bytes, out),
        Item::Damage(problem, bytes) => (problem, bytes),
    };

    let range = problem.bytes.clone().unwrap_or_default();
    if let Some(bytes) = bytes {
        printer.print_header(range.start, bytes, out)?;
    }

    let count = range.end - range.start;
    let name = path.file_name().unwrap_or_default().display();
    match problem.kind {
        ProblemKind::TornTail => writeln!(out, "Found {count} invalid bytes at the end of {name}")?,
        _ if problem.lost.is_some() => {
            writeln!(out, "Skipped {count} invalid bytes at position {} of {name}", range.start)?
        }
        _ => {}
    }
    Ok(())
}

/// Compares an index or a producer snapshot with the segment that it describes.
fn problems_of(path: &Path, replica: &Replica) -> Vec<Problem> {
    let Some((offset, kind, "")) = path.file_name().and_then(|name| parse_file_name(name.to_str()?)) else {
        return Vec::new();
    };

    let index = match kind {
        FileKind::Log => None,
        FileKind::Snapshot => replica.segments.iter().rposition(|segment| segment.base < offset).or(Some(0)),
        _ => replica.segments.iter().position(|segment| segment.base == offset),
    };
    let Some(index) = index.filter(|index| *index < replica.segments.len()) else { return Vec::new() };

    let mut problems = replica.check_segments(index..index + 1, &mut |_, _: &ValidBatch| {}).problems;
    problems.retain(|problem| {
        problem.file.file_name() == path.file_name() || (problem.is_in_log() && kind != FileKind::Snapshot)
    });
    problems
}

impl From<Stop> for ShowError {
    fn from(stop: Stop) -> ShowError {
        match stop {
            Stop::Io(error) => ShowError::Io(error),
            Stop::Usage(text) | Stop::Failure(text) => ShowError::Undecodable(exception_message(&text)),
            Stop::Exit(_) => ShowError::Undecodable("the dump ended unexpectedly".to_owned()),
        }
    }
}
