//! Restores the end of a log.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::ControlFlow::{Break, Continue};
use std::path::Path;

use super::{Restore, Restored, checkpoints, live_segments, prepare_recovery, refuse};
use crate::batches::{self, Batch, Summary};
use crate::derived::remove_derived_files;
use crate::error::IoContext as _;
use crate::{Entry, Error, Segment};
use logbus_log::LogError;
use logbus_log::files::{FileKind, LEADER_EPOCH_FILE, read_leader_epochs, segment_file_name, write_leader_epochs};
use logbus_model::{Offset, format};
use logbus_removal::set_aside::{MANIFEST_FILE, Manifest, Tail};
use logbus_removal::{DeleteCause, DiskUsage, SetAsideCause, delete_file, remove_derived, rename, sync_dir};

/// Free space for the manifest and the checkpoint files.
const SPARE_BYTES: u64 = 1 << 20;
/// The file in the log's directory that becomes a segment. Recovery removes a `.tmp` file.
const COPY_FILE: &str = "logbus-restore.tmp";

/// A file of the tail that has valid batches.
struct Source<'a> {
    segment: &'a Segment,
    summary: Summary,
    first: Batch,
    last: Batch,
}

impl Source<'_> {
    fn is_intact(&self) -> bool {
        self.summary.valid_bytes() == self.segment.bytes
    }

    /// Returns whether invalid bytes lie between records that are restored. Those at the very end do not.
    fn skips_bytes(&self, is_last: bool) -> bool {
        !self.is_intact() && (!is_last || self.summary.valid.len() > 1 || self.first.bytes.start > 0)
    }

    /// Returns the offset after which the restored segment is named.
    fn base(&self) -> i64 {
        if self.first.bytes.start == 0 { self.segment.base } else { self.first.offsets.start }
    }
}

/// The place at which the live log makes way.
struct Cut {
    /// The number of segments that stay.
    kept: usize,
    /// The size of the last one that stays.
    position: u64,
    /// The offset after the records that stay.
    end: i64,
}

impl Restore<'_> {
    pub(super) fn tail(&self) -> Result<Restored, Error> {
        let Entry { id, partition, log_dir, .. } = self.entry;
        let log = log_dir.join(partition.to_string());
        if let Some(parent) = self.entry.path.parent().filter(|parent| *parent != log) {
            let hint = match Entry::read(parent)? {
                Some(replica) => format!("restore that replica first, with --restore {}", replica.id),
                None => "let the broker finish the move first".to_owned(),
            };
            return Err(refuse(format!("{id} is the end of {}, which is not the live log", parent.display()), hint));
        }
        let sources = self.sources()?;
        let log_start = self.log_start(std::slice::from_ref(log_dir))?;
        let end = self.check_has_records(sources.last().map(|source| source.last.offsets.end), log_start)?;
        let offsets = sources.first().map_or(0, |source| source.first.offsets.start).max(log_start)..end;
        let valid_bytes: u64 = sources.iter().map(|source| source.summary.valid_bytes()).sum();
        let invalid_bytes = self.entry.bytes() - valid_bytes;
        let mut restored =
            Restored { path: log.clone(), offsets, gap: None, invalid_bytes, replaced: Vec::new(), replaced_bytes: 0 };

        // The log still has some of them after a crash while they were set aside, or during an earlier restore.
        let live = live_segments(&log)?;
        let mut missing = &sources[..];
        while let [source, rest @ ..] = missing
            && contains(&live, &source.first)?
            && contains(&live, &source.last)?
        {
            missing = rest;
        }
        if let Some(first) = missing.first() {
            let cut = self.find_cut(&live, first)?;
            let gap = Some(cut.end.max(log_start)..first.base()).filter(|gap| cut.kept > 0 && !gap.is_empty());
            let skips_bytes = missing.iter().enumerate().any(|(i, source)| source.skips_bytes(i + 1 == missing.len()));
            if gap.is_some() || skips_bytes {
                self.refuse_transactions(&live[..cut.kept], missing)?;
            }
            check_space(&log, &live, &cut, missing)?;
            restored.gap = gap;
            let from_cut = &live[cut.kept.saturating_sub(1)..];
            restored.replaced_bytes = from_cut.iter().map(|segment| segment.bytes).sum::<u64>() - cut.position;
            if restored.replaced_bytes > 0 || cut.kept < live.len() {
                self.refuse_tiered(&log)?;
            }
            if self.is_preview {
                return Ok(restored);
            }
            checkpoints::reset(log_dir, partition, log_start, &self.owner)?;
            prepare_recovery(&log, log_start, &self.owner)?;
            self.drop_derived_state(&log, &live, &cut)?;
            restored.replaced.extend(self.make_way(&log, &live, &cut, log_start)?);
            missing.iter().try_for_each(|source| self.add(&log, source))?;
        }
        if self.is_preview {
            return Ok(restored);
        }
        checkpoints::raise_high_watermark(log_dir, partition, end, &self.owner)?;
        if invalid_bytes == 0 {
            self.entry.delete(DeleteCause::Moved)?;
        } else {
            let mut intact = sources.iter().filter(|source| source.is_intact());
            intact.try_for_each(|source| delete_file(&source.segment.path, DeleteCause::Moved))?;
        }
        Ok(restored)
    }

    /// Refuses to join records across a gap that may have had a transaction's marker. The producer's next marker would then
    /// commit aborted records, or abort committed ones.
    fn refuse_transactions(&self, kept: &[Segment], missing: &[Source<'_>]) -> Result<(), Error> {
        let mut has_transactions = missing.iter().any(|source| source.summary.has_transactions);
        for segment in kept.iter().rev() {
            has_transactions = has_transactions || batches::summarize(&segment.path, segment.base)?.has_transactions;
        }
        if !has_transactions {
            return Ok(());
        }
        let Entry { id, partition, path, .. } = self.entry;
        let problem = format!(
            "records are missing before or within {id}, and {partition} has transactions that they may have ended"
        );
        Err(refuse(problem, format!("`logbus dump-log {} -p` prints the records", path.display())))
    }

    fn sources(&self) -> Result<Vec<Source<'_>>, Error> {
        let mut sources = Vec::new();
        for segment in &self.entry.segments {
            let summary = batches::summarize(&segment.path, segment.base)?;
            let ends = summary.first.clone().zip(summary.last.clone());
            sources.extend(ends.map(|(first, last)| Source { segment, summary, first, last }));
        }
        Ok(sources)
    }

    /// Finds the first batch of the log that overlaps the tail, or that a later leader wrote in its place.
    fn find_cut(&self, live: &[Segment], first: &Source<'_>) -> Result<Cut, Error> {
        let base = first.base();
        let truncated_to = self.entry.manifest.as_ref().and_then(|m| m.truncated_to).unwrap_or(base).min(base);
        let mut cut = Cut { kept: 0, position: 0, end: truncated_to };
        // The segments before the one at the truncation stay as they are.
        let skipped =
            live.iter().filter(|segment| segment.base < truncated_to && segment.bytes > 0).count().saturating_sub(1);
        if let Some(last) = skipped.checked_sub(1) {
            cut = Cut { kept: skipped, position: live[last].bytes, end: live[skipped].base };
        }
        for (index, segment) in live.iter().enumerate().skip(skipped).take_while(|(_, segment)| segment.base < base) {
            let mut is_found = false;
            batches::visit(&segment.path, segment.base, &mut |batch| {
                is_found = batch.offsets.end > base
                    || (batch.offsets.start >= truncated_to && batch.epoch > first.first.epoch);
                if is_found {
                    return Break(());
                }
                cut = Cut { kept: index + 1, position: batch.bytes.end, end: batch.offsets.end };
                Continue(())
            })?;
            if is_found {
                break;
            }
        }
        Ok(cut)
    }

    /// Removes what describes the records after the cut. Recovery rebuilds it from the batches.
    fn drop_derived_state(&self, log: &Path, live: &[Segment], cut: &Cut) -> Result<(), Error> {
        let last_base = live[..cut.kept].last().map_or(i64::MIN, |last| last.base);
        remove_derived_files(log, |offset, kind| match kind {
            FileKind::Snapshot => offset > cut.end,
            _ => offset >= last_base,
        })?;
        let path = log.join(LEADER_EPOCH_FILE);
        let mut epochs = match read_leader_epochs(&path) {
            Err(LogError::Corrupt { .. }) => return Ok(()),
            read => read?,
        };
        epochs.retain(|(_, start)| start.0 < cut.end);
        self.owner.keep(&path, || Ok(write_leader_epochs(&path, &epochs)?))
    }

    /// Sets the log's records after the cut aside, and returns their ID.
    fn make_way(&self, log: &Path, live: &[Segment], cut: &Cut, log_start: i64) -> Result<Option<String>, Error> {
        let (kept, later) = live.split_at(cut.kept);
        let split = kept.last().filter(|last| last.bytes > cut.position);
        let (empty, later): (Vec<&Segment>, Vec<&Segment>) = later.iter().partition(|segment| segment.bytes == 0);
        empty.iter().try_for_each(|segment| delete_file(&segment.path, DeleteCause::Empty))?;
        if split.is_none() && later.is_empty() {
            return Ok(None);
        }
        let manifest = Manifest::new(SetAsideCause::Replaced, Offset(log_start), self.now);
        let tail = Tail::begin(log, &Manifest { truncated_to: Some(cut.end), ..manifest })?;
        let dir = tail.dir().ok_or_else(|| no_space(log, SPARE_BYTES))?;
        self.owner.adopt(dir)?;
        self.owner.adopt(&dir.join(MANIFEST_FILE))?;
        later.iter().rev().try_for_each(|segment| tail.take(&segment.path))?;
        if let Some(split) = split {
            let name = segment_file_name(Offset(cut.end), FileKind::Log);
            tail.split_off(&split.path, cut.position, &name)?;
            self.owner.adopt(&dir.join(name))?;
        }
        Ok(Entry::read(dir)?.map(|entry| entry.id))
    }

    /// Adds the valid batches of a file to the log, as a segment.
    fn add(&self, log: &Path, source: &Source<'_>) -> Result<(), Error> {
        let from = &source.segment.path;
        let to = log.join(segment_file_name(Offset(source.base()), FileKind::Log));
        // A link takes no space. Some file systems have none.
        if !source.is_intact() || fs::hard_link(from, &to).is_err() {
            let copy = log.join(COPY_FILE);
            remove_derived(&copy)?;
            copy_valid(source, &copy).at("write", &copy)?;
            self.owner.adopt(&copy)?;
            rename(&copy, &to)?;
        }
        File::open(&to).and_then(|file| file.sync_all()).at("sync", &to)?;
        Ok(sync_dir(log)?)
    }
}

fn copy_valid(source: &Source<'_>, path: &Path) -> io::Result<()> {
    let mut from = File::open(&source.segment.path)?;
    let mut to = File::create_new(path)?;
    for range in &source.summary.valid {
        from.seek(SeekFrom::Start(range.start))?;
        io::copy(&mut (&from).take(range.end - range.start), &mut to)?;
    }
    to.set_modified(from.metadata()?.modified()?)?;
    to.sync_all()
}

/// Returns whether the log has this very batch.
fn contains(live: &[Segment], wanted: &Batch) -> Result<bool, Error> {
    let Some(segment) = live.iter().rfind(|segment| segment.base < wanted.offsets.end) else { return Ok(false) };
    let mut is_found = false;
    batches::visit(&segment.path, segment.base, &mut |batch| {
        is_found = batch.is_same(wanted);
        if batch.offsets.end < wanted.offsets.end { Continue(()) } else { Break(()) }
    })?;
    Ok(is_found)
}

/// Fails unless the copies fit. On a full disk, the gate would delete what is in the way.
fn check_space(log: &Path, live: &[Segment], cut: &Cut, missing: &[Source<'_>]) -> Result<(), Error> {
    let split = live[..cut.kept].last().map_or(0, |last| last.bytes - cut.position);
    let copied: u64 = missing.iter().filter(|source| !source.is_intact()).map(|source| source.segment.bytes).sum();
    let needed = 2 * split + copied + SPARE_BYTES;
    if DiskUsage::of(log)?.available < needed { Err(no_space(log, needed)) } else { Ok(()) }
}

fn no_space(log: &Path, needed: u64) -> Error {
    refuse(
        format!("the disk of {} needs {} of free space", log.display(), format::size(needed)),
        "free space on it first",
    )
}
