//! Prints and verifies a remote segment with the code for local files.

use std::io::Write;
use std::path::Path;

use serde_json::json;

use super::failure::Failure;
use super::find::Segment;
use super::staging::{Staged, index_url};
use super::{RemoteDump, ShowError};
use crate::commands::dump_log::rebuild;
use crate::commands::dump_log::summary::{self, Summary};
use crate::error::CliError;
use crate::output::Format;
use logbus_log::check::{SegmentFile, read_segment};
use logbus_log::files::parse_leader_epochs;
use logbus_model::{Offset, SortRows as _};
use logbus_offline::dump::{Activity, Filter, read_producer_snapshot};
use logbus_offline::reindex::{Index, reindex};
use logbus_record_io::dump_log as lines;
use logbus_record_io::dump_log::progress::Progress;
use logbus_segment_objects::{IndexKind, SegmentObjects};

impl RemoteDump<'_> {
    /// Prints the batches and records, and then verifies them.
    pub(super) fn print_log(&mut self, segment: &Segment, objects: &SegmentObjects) -> Result<(), Failure> {
        let mut staged = self.staging.stage(segment, objects)?;
        let log = staged.download_log(self.progress)?;
        let printed = self.print_file(&staged, &log, objects.log_url());
        // Damage explains more than the error that it caused in the dump.
        verify_log(&log, segment, objects)?;
        printed.map(drop)
    }

    /// Prints all indexes. The text format also compares the offset and time indexes with the log.
    pub(super) fn print_indexes(&mut self, segment: &Segment, objects: &SegmentObjects) -> Result<(), Failure> {
        if !self.args.only_verifies_indexes() {
            self.check_document_format()?;
        }
        let mut staged = self.staging.stage(segment, objects)?;
        if self.args.output.is_table() {
            verify_log(&staged.download_log(self.progress)?, segment, objects)?;
        }
        let mut wrong = None;
        for kind in IndexKind::ALL {
            let is_verifiable = matches!(kind, IndexKind::Offset | IndexKind::Timestamp);
            let is_absent = kind == IndexKind::Transaction && objects.index_size(kind) == 0;
            if is_absent || (self.args.only_verifies_indexes() && !is_verifiable) {
                continue;
            }
            if kind == IndexKind::LeaderEpochs {
                self.print_leader_epochs(segment, objects)?;
                continue;
            }
            let file = staged.download_index(objects, kind)?;
            if self.print_file(&staged, &file, index_url(objects, kind))? {
                wrong = wrong.or(Some(kind));
            }
        }
        wrong.map_or(Ok(()), |kind| Err(Failure::damaged(objects.indexes_url(), format!("its {kind} is invalid"))))
    }

    fn print_leader_epochs(&mut self, segment: &Segment, objects: &SegmentObjects) -> Result<(), Failure> {
        let url = index_url(objects, IndexKind::LeaderEpochs);
        let epochs = self.leader_epochs(objects)?;
        if self.args.output.is_table() {
            writeln!(self.out, "Dumping {url}")?;
        }
        for (epoch, offset) in epochs {
            if self.args.output.is_table() {
                writeln!(self.out, "epoch: {epoch} startOffset: {offset}")?;
                continue;
            }
            let partition = segment.name.partition.to_string();
            let line = json!({"kind": "leader_epoch", "partition": partition, "epoch": epoch, "start_offset": offset});
            lines::write_value(self.args.output.format, &line, self.out).map_err(ShowError::from)?;
        }
        Ok(())
    }

    fn leader_epochs(&self, objects: &SegmentObjects) -> Result<Vec<(i32, i64)>, Failure> {
        let bytes = self.runtime.block_on(objects.index(IndexKind::LeaderEpochs))?;
        let epochs = parse_leader_epochs(&String::from_utf8_lossy(&bytes))
            .map_err(|reason| Failure::damaged(index_url(objects, IndexKind::LeaderEpochs), reason))?;
        Ok(epochs.into_iter().map(|(epoch, offset)| (epoch.0, offset.0)).collect())
    }

    pub(super) fn print_manifest(&mut self, segment: &Segment, objects: &SegmentObjects) -> Result<(), Failure> {
        self.check_document_format()?;
        let url = objects.manifest_url();
        if self.args.output.is_table() {
            return Ok(writeln!(self.out, "Dumping {url}\n{:#}", segment.manifest)?);
        }
        let partition = segment.name.partition.to_string();
        let line = json!({"kind": "manifest", "partition": partition, "url": url, "manifest": segment.manifest});
        Ok(lines::write_value(self.args.output.format, &line, self.out).map_err(ShowError::from)?)
    }

    fn check_document_format(&self) -> Result<(), CliError> {
        match self.args.output.format {
            Format::Csv | Format::Name => Err(CliError::usage("-o csv and -o name only apply to records")
                .with_hint("use -o json or -o yaml for indexes and manifests")),
            _ => Ok(()),
        }
    }

    /// Prints a staged file. Returns whether the dump reported findings, which for an index means that it is invalid.
    fn print_file(&mut self, staged: &Staged<'_>, file: &Path, url: String) -> Result<bool, Failure> {
        let mut findings = Vec::new();
        let no_bar = Progress::new(0);
        let done = self.args.dump_file(
            file,
            self.filter,
            &mut no_bar.file(0),
            &mut staged.naming_urls(self.out),
            &mut findings,
        );
        if !findings.is_empty() {
            self.out.flush()?;
            staged.naming_urls(self.err).write_all(&findings)?;
        }
        match done {
            Ok(check) => match check.problems.first() {
                Some(problem) => Err(Failure::Dump(staged.with_urls(&problem.to_string()))),
                None => Ok(!findings.is_empty() && file.extension().is_none_or(|extension| extension != "log")),
            },
            Err(error @ (ShowError::Cli(_) | ShowError::Io(_))) => Err(error.into()),
            Err(error) => Err(Failure::Dump(format!("{url}: {}", staged.with_urls(&error.to_string())))),
        }
    }

    /// Prints `--summary`. An offset that several segments have is counted once, from the segment that starts first.
    pub(super) fn print_summary(&mut self, kind: Summary, segments: &[Segment]) -> Result<(), Failure> {
        let mut read = Vec::new();
        for partition in in_order(segments).chunk_by(|a, b| a.directory() == b.directory()) {
            let mut activity = Activity::default();
            let mut from = *self.filter.offsets.start();
            self.for_each(partition, &mut |this, segment, objects| {
                let mut staged = this.staging.stage(segment, objects)?;
                let log = staged.download_log(this.progress)?;
                let last_offset = verify_log(&log, segment, objects)?;
                let filter = Filter { offsets: from..=*this.filter.offsets.end(), ..this.filter.clone() };
                from = last_offset.map_or(from, |last| from.max(last.saturating_add(1)));
                let done = activity.read(&log, &filter, &mut |_| ());
                done.map_err(|error| Failure::damaged(objects.log_url(), staged.with_urls(&error.to_string())))
            })?;
            read.push((partition[0].name.partition.to_string(), activity));
        }
        // Without a segment's markers, finished transactions would look open.
        if !self.outcome.failed {
            summary::write(kind, read, &self.args.output, self.out)?;
        }
        Ok(())
    }

    /// Prints `--rebuild-indexes --dry-run`, which verifies every batch and index.
    pub(super) fn check_indexes(&mut self, segments: &[Segment]) -> Result<(), Failure> {
        let mut rows = Vec::new();
        for partition in in_order(segments).chunk_by(|a, b| a.directory() == b.directory()) {
            self.for_each(partition, &mut |this, segment, objects| {
                let ends_here = |other: &&&Segment| other.offsets().end == segment.name.start.0;
                let previous = partition.iter().find(ends_here).and_then(|other| other.objects());
                this.check_segment(segment, objects, previous, &mut rows)
            })?;
        }
        Ok(rebuild::write(&rows, &self.args.output, self.out)?)
    }

    fn check_segment(
        &mut self,
        segment: &Segment,
        objects: &SegmentObjects,
        previous: Option<&SegmentObjects>,
        rows: &mut Vec<Index>,
    ) -> Result<(), Failure> {
        let mut staged = self.staging.stage(segment, objects)?;
        verify_log(&staged.download_log(self.progress)?, segment, objects)?;
        for kind in [IndexKind::Offset, IndexKind::Timestamp, IndexKind::Transaction] {
            staged.download_index(objects, kind)?;
        }
        self.leader_epochs(objects)?;
        let snapshot = staged.download_index(objects, IndexKind::ProducerSnapshot)?;
        if let Err(error) = read_producer_snapshot(&snapshot) {
            let url = index_url(objects, IndexKind::ProducerSnapshot);
            return Err(Failure::damaged(url, staged.with_urls(&error.to_string())));
        }
        // The check starts from the transactions that were open at the base offset, not at the end of the segment.
        std::fs::remove_file(&snapshot)?;
        if let Some(previous) = previous {
            staged.download_index(previous, IndexKind::ProducerSnapshot)?;
        }
        let checked = reindex(&staged.directory, self.args.index_interval_bytes, true, &mut |_| ())
            .map_err(|error| Failure::damaged(objects.log_url(), staged.with_urls(&error.to_string())))?;
        let mut wrong = None;
        for mut row in checked {
            row.file = staged.with_urls(&row.file.display().to_string()).into();
            let differs = row.state == "ok" && row.found != row.entries;
            if differs && row.index == "transaction" && previous.is_none() && row.segment > 0 {
                row.state = "unknown";
                row.reason =
                    Some("it differs from the log, but transactions may begin in an earlier segment".to_owned());
                self.outcome.incomplete = true;
            } else if row.state == "wrong" || (row.state == "missing" && row.index == "transaction") {
                wrong = wrong.or(Some(row.index));
            }
            rows.push(row);
        }
        let reason = wrong.map(|index| format!("its {index} index does not match the log"));
        reason.map_or(Ok(()), |reason| Err(Failure::damaged(objects.indexes_url(), reason)))
    }
}

fn in_order(segments: &[Segment]) -> Vec<&Segment> {
    let mut ordered: Vec<&Segment> = segments.iter().collect();
    ordered.sort_rows_by_key(|segment| segment.order());
    ordered
}

/// Verifies the checksums and offsets of a downloaded `.log` object. Returns the offset of its last record.
fn verify_log(log: &Path, segment: &Segment, objects: &SegmentObjects) -> Result<Option<i64>, Failure> {
    let file =
        SegmentFile { next_base: Some(Offset(segment.offsets().end)), ..SegmentFile::alone(log, segment.name.start) };
    let check = read_segment(&file, false, &mut |_| Ok(())).map_err(|error| ShowError::Dump(error.into()))?;
    match check.problems.first() {
        Some(problem) => Err(Failure::damaged(objects.log_url(), problem.describe())),
        None => Ok(check.last_offset.map(|last| last.0)),
    }
}
