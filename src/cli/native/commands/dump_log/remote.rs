//! `dump-log` on a URL: the objects of tiered topics, with no broker running.
//!
//! `find` turns URLs into segments. `staging` downloads one segment at a time under the names of local files, which the
//! code for local files then prints. Unlike a local segment, an object is never being written, so damage is an error.

mod failure;
mod find;
mod listing;
mod print;
mod staging;

use std::io::{self, Write};
use std::path::PathBuf;

use tokio::runtime::Handle;

use self::failure::{Failure, Outcome};
use self::find::Segment;
use self::staging::Staging;
use super::{DumpLog, ShowError};
use crate::connection::with_io_thread;
use crate::error::{CliError, Exit, closed_output};
use logbus_cli_common::terminal::line_for_err;
use logbus_offline::dump::Filter;
use logbus_record_io::dump_log::progress::Progress;
use logbus_segment_objects::{ObjectKind, SegmentObjects};

/// Returns the arguments as URLs, or `None` if all are paths.
pub(super) fn urls(paths: &[PathBuf]) -> Result<Option<Vec<&str>>, CliError> {
    let urls: Vec<&str> =
        paths.iter().filter_map(|path| path.to_str()).filter(|text| logbus_bucket::is_url(text)).collect();
    if !urls.is_empty() && urls.len() < paths.len() {
        return Err(
            CliError::usage("URLs and local paths cannot be mixed").with_hint("run dump-log once for each kind")
        );
    }
    Ok(Some(urls).filter(|urls| !urls.is_empty()))
}

/// Runs the command for `urls`.
pub(super) fn run(args: &DumpLog, urls: &[&str], filter: &Filter) -> Result<Exit, CliError> {
    if args.rebuild_indexes && !args.dry_run {
        return Err(CliError::usage("--rebuild-indexes cannot change the objects in a bucket")
            .with_hint("add --dry-run to verify their indexes"));
    }
    with_io_thread(|runtime| {
        let segments = runtime.block_on(find::segments(urls))?;
        let staging = Staging::new(runtime)?;
        let total = segments.iter().filter_map(Segment::objects).map(SegmentObjects::size).sum();
        let total = if only_lists(args, &segments) { 0 } else { total };
        args.with_streams(total, &mut |progress, out, err| {
            let outcome = Outcome::default();
            RemoteDump { args, filter, runtime, staging: &staging, progress, out, err, outcome }.run(&segments)
        })
    })?
}

/// Returns whether only the table of segments is printed, for which no records or indexes are downloaded.
fn only_lists(args: &DumpLog, segments: &[Segment]) -> bool {
    !reads_directories(args) && segments.iter().all(|segment| segment.object.is_none())
}

/// Returns whether the options apply to the contents of the segments in a directory.
const fn reads_directories(args: &DumpLog) -> bool {
    args.wants_records() || args.only_verifies_indexes() || args.summary.is_some() || args.rebuild_indexes
}

/// One run of the command.
struct RemoteDump<'a> {
    args: &'a DumpLog,
    filter: &'a Filter,
    runtime: &'a Handle,
    staging: &'a Staging,
    progress: &'a Progress,
    out: &'a mut dyn Write,
    err: &'a mut dyn Write,
    outcome: Outcome,
}

impl RemoteDump<'_> {
    fn run(mut self, segments: &[Segment]) -> Result<Exit, CliError> {
        let done = self.dump(segments).and_then(|()| self.print_limits(segments));
        match done {
            Ok(()) => Ok(self.outcome.exit()),
            Err(Failure::Local(ShowError::Io(error))) if error.kind() == io::ErrorKind::BrokenPipe => {
                Ok(self.outcome.exit().or(closed_output()))
            }
            Err(failure) => Err(failure.into()),
        }
    }

    fn dump(&mut self, segments: &[Segment]) -> Result<(), Failure> {
        if let Some(summary) = self.args.summary {
            return self.print_summary(summary, segments);
        }
        if self.args.rebuild_indexes {
            return self.check_indexes(segments);
        }
        let is_listed = |segment: &Segment| segment.object.is_none() && !reads_directories(self.args);
        let (listed, dumped): (Vec<&Segment>, Vec<&Segment>) = segments.iter().partition(|segment| is_listed(segment));
        if !listed.is_empty() {
            listing::write(&listed, &self.args.output, self.out)?;
            self.for_each(&listed, &mut |_, _, _| Ok(()))?;
        }
        if !dumped.is_empty() {
            self.args.output.check_stream()?;
            self.out.write_all(self.args.header()?.as_bytes())?;
        }
        self.for_each(&dumped, &mut |this, segment, objects| match segment.object {
            Some(ObjectKind::Manifest) if !reads_directories(this.args) => this.print_manifest(segment, objects),
            Some(ObjectKind::Indexes) => this.print_indexes(segment, objects),
            _ if this.args.only_verifies_indexes() => this.print_indexes(segment, objects),
            _ => this.print_log(segment, objects),
        })
    }

    /// Calls `work` for each readable segment that can match the filter. Reports the others, and the failures of
    /// `work` that concern only one segment.
    fn for_each(
        &mut self,
        segments: &[&Segment],
        work: &mut dyn FnMut(&mut Self, &Segment, &SegmentObjects) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        for segment in segments {
            for irregularity in segment.irregularities.iter().filter(|found| found.concerns(self.filter)) {
                self.out.flush()?;
                let text = line_for_err(&irregularity.text).to_string();
                if irregularity.is_incomplete {
                    writeln!(self.err, "error: {text}")?;
                    self.outcome.incomplete = true;
                } else {
                    writeln!(self.err, "{}", logbus_model::Warning::observation(text).line())?;
                }
            }
            let done = match &segment.objects {
                _ if !segment.may_match(self.filter) => continue,
                None => continue,
                Some(Ok(objects)) => work(self, segment, objects),
                Some(Err(error)) => Err(Failure::Object(error.clone())),
            };
            match done {
                Ok(()) => {}
                Err(failure) if failure.ends_the_dump() => return Err(failure),
                Err(failure) => {
                    self.outcome.failed = true;
                    self.out.flush()?;
                    let lines = CliError::from(failure).lines();
                    let lines: Vec<_> = lines.iter().map(|line| line_for_err(line)).collect();
                    writeln!(self.err, "error: {}", lines.join("\n"))?;
                }
            }
        }
        Ok(())
    }

    /// Explains what a directory's objects cannot show.
    fn print_limits(&mut self, segments: &[Segment]) -> Result<(), Failure> {
        if segments.iter().all(|segment| segment.object.is_some()) {
            return Ok(());
        }
        self.out.flush()?;
        writeln!(
            self.err,
            "note: this is the bucket's content, not the topic's. Attempts of different leaders may overlap, a log start \
             offset moved by DeleteRecords is not known, and the newest records are only on the brokers"
        )?;
        if only_lists(self.args, segments) && self.args.output.is_table() {
            writeln!(
                self.err,
                "note: only manifests and sizes were checked; --rebuild-indexes --dry-run reads all data"
            )?;
        }
        Ok(())
    }
}
