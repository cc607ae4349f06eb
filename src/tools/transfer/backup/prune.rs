//! Removes expired records from a backup.
//!
//! `retention` decides which batches have expired. A data file that has only such batches is deleted, and one that also
//! has others is rewritten. Files are handled in order and `session` commits each step, so at any time a partition
//! lacks only its oldest records.

mod retention;

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};

use serde::Serialize;

use self::retention::{Cutoff, Expiry};
use super::manifest::{FileEntry, Manifest};
use super::place::{Location, Place};
use super::reader::DataReader;
use super::session::Session;
use super::{Backup, OnProgress};
use logbus_client::At;
use logbus_model::{CollectRows as _, Warning};
use logbus_ops::topic_patterns::TopicSelection;
use logbus_ops::{OpsError, Result};

/// Options for [`prune`].
#[derive(Clone, Debug, Default)]
pub struct PruneOptions {
    /// The topics to prune.
    pub topics: TopicSelection,
    /// Records with this timestamp or a later one are kept.
    pub before_ms: i64,
    /// Whether to also remove records that the topic's own configs would keep.
    pub ignore_retention: bool,
    /// Whether to change the backup.
    pub execute: bool,
}

/// The plan or the result of [`prune`].
#[derive(Clone, Debug, Default, Serialize)]
pub struct PruneReport {
    /// Whether the plan was carried out.
    pub executed: bool,
    /// The selected topics.
    pub topics: Vec<PrunedTopic>,
    /// Number of data files that have only expired records.
    pub deleted_files: usize,
    /// Number of data files that also have other records.
    pub rewritten_files: usize,
    /// Things that the operator should know.
    pub warnings: Vec<Warning>,
}

/// The plan or the result of [`prune`] for one topic.
#[derive(Clone, Debug, Serialize)]
pub struct PrunedTopic {
    /// The name.
    pub topic: String,
    /// Number of expired records.
    pub records: i64,
    /// Size of their batches.
    pub bytes: i64,
    /// Number of records that stay.
    pub remaining_records: i64,
    /// The time before which records expire, or `None` if none do.
    pub before_ms: Option<i64>,
    /// The reason why the topic keeps records for longer than requested.
    pub kept_by: Option<String>,
}

/// The expired batches of one partition in one data file. They come before its other batches.
#[derive(Clone, Copy, Default)]
struct Expired {
    batches: usize,
    records: i64,
    bytes: i64,
    /// The offset after the last one.
    end_offset: i64,
}

/// The change to one data file.
struct Step {
    name: String,
    file: FileEntry,
    expired: BTreeMap<At, Expired>,
    has_other_batches: bool,
}

/// Plans the removal of expired records, and carries it out if the options say so. Progress is counted in bytes.
///
/// # Errors
/// Fails if the backup is damaged or in use, if its store fails, or if `stop` is set. The backup stays intact.
pub fn prune(
    location: &Location,
    options: &PruneOptions,
    stop: &AtomicBool,
    on_progress: OnProgress<'_>,
) -> Result<PruneReport> {
    // This also keeps a session from creating a backup at a misspelled location.
    let unlocked = Backup::open_at(location)?.into_manifest();
    let (session, manifest) = match options.execute {
        true => Session::open(location, stop).map(|(session, manifest)| (Some(session), manifest))?,
        false => (None, unlocked),
    };
    let names: Vec<&str> = manifest.topics.keys().map(String::as_str).collect();
    let selected = options.topics.select(&names, "the backup", "`logbus backup list` shows its topics")?;
    let cutoff = |name: String| (Cutoff::of(&manifest, &name, options), name);
    let cutoffs: BTreeMap<String, Cutoff> = selected.into_iter().map(cutoff).map(|(c, name)| (name, c)).to_map();
    let steps = plan(&*location.0, &manifest, Expiry::new(&cutoffs), stop, on_progress)?;
    let report = report(&manifest, cutoffs, &steps, options.execute);
    if let Some(session) = session {
        execute(session, manifest, steps, stop, on_progress)?;
    }
    Ok(report)
}

/// Reads and verifies the files that may have expired batches.
fn plan(
    place: &dyn Place,
    manifest: &Manifest,
    mut expiry: Expiry,
    stop: &AtomicBool,
    on_progress: OnProgress<'_>,
) -> Result<Vec<Step>> {
    let count = manifest.files.iter().rposition(|file| expiry.may_affect(file)).map_or(0, |last| last + 1);
    let total = manifest.files[..count].iter().map(|file| file.bytes).sum();
    let mut steps = Vec::new();
    let mut done = 0;
    for (name, file) in manifest.named_files().take(count) {
        let mut reader = DataReader::open(place, &name, file)?;
        let mut step = Step { name, file: file.clone(), expired: BTreeMap::new(), has_other_batches: false };
        while let Some(records) = reader.next()? {
            check_not_stopped(stop)?;
            let (expired, others) = records.batches.split_at(expiry.count_expired(&records));
            step.has_other_batches |= !others.is_empty();
            for batch in expired {
                let sum = step.expired.entry(records.at.clone()).or_default();
                sum.batches += 1;
                sum.records += batch.record_count();
                sum.bytes += batch.bytes.len() as i64;
                sum.end_offset = batch.header.next_offset().0;
            }
            on_progress(done + reader.position(), total);
        }
        done += file.bytes;
        steps.extend((!step.expired.is_empty()).then_some(step));
    }
    Ok(steps)
}

fn execute(
    mut session: Session,
    mut manifest: Manifest,
    steps: Vec<Step>,
    stop: &AtomicBool,
    on_progress: OnProgress<'_>,
) -> Result<()> {
    if !steps.is_empty() {
        // A numbered name follows from a file's position, which is about to change.
        let named = manifest.named_files().map(|(name, file)| FileEntry { name: Some(name), ..file.clone() });
        manifest.files = named.collect();
    }
    let total = steps.iter().map(|step| step.file.bytes).sum();
    let mut done = 0;
    for step in steps {
        let mut replacement = None;
        if step.has_other_batches {
            // Frees the space of the earlier steps first.
            session.commit(&mut manifest)?;
            replacement = Some(rewrite(&mut session, &step, stop)?);
        }
        if let Some(index) = manifest.files.iter().position(|file| file.name.as_ref() == Some(&step.name)) {
            manifest.files.splice(index..=index, replacement);
        }
        for (at, expired) in &step.expired {
            if let Some(partition) = manifest.partition_mut(at) {
                partition.remove_oldest(expired.records, expired.bytes, expired.end_offset);
            }
        }
        done += step.file.bytes;
        on_progress(done, total);
    }
    session.commit(&mut manifest)
}

/// Copies the batches that stay to a new data file.
fn rewrite(session: &mut Session, step: &Step, stop: &AtomicBool) -> Result<FileEntry> {
    let mut output = session.create_named_file()?;
    let mut reader = DataReader::open(&*session.place, &step.name, &step.file)?;
    let mut to_skip = step.expired.clone();
    while let Some(mut records) = reader.next()? {
        check_not_stopped(stop)?;
        if let Some(expired) = to_skip.get_mut(&records.at) {
            expired.batches -= records.batches.drain(..expired.batches.min(records.batches.len())).len();
        }
        if !records.batches.is_empty() {
            output.append(&records)?;
        }
    }
    Ok(output.sync()?.0)
}

fn check_not_stopped(stop: &AtomicBool) -> Result<()> {
    match stop.load(Ordering::Acquire) {
        true => Err(OpsError::blocked("pruning was interrupted", "the backup is intact; run the same command again")),
        false => Ok(()),
    }
}

fn report(manifest: &Manifest, cutoffs: BTreeMap<String, Cutoff>, steps: &[Step], executed: bool) -> PruneReport {
    let mut totals: HashMap<&str, (i64, i64)> = HashMap::new();
    for ((topic, _), expired) in steps.iter().flat_map(|step| &step.expired) {
        let (records, bytes) = totals.entry(topic).or_default();
        (*records, *bytes) = (*records + expired.records, *bytes + expired.bytes);
    }
    let is_selected = |name: &str| cutoffs.contains_key(name);
    let unfinished = manifest.unfinished(&is_selected).into_iter().map(Warning::observation);
    let warnings = unfinished.chain(manifest.warnings(&is_selected)).collect();
    let topics = cutoffs.into_iter().map(|(topic, Cutoff { before_ms, kept_by })| {
        let (records, bytes) = totals.get(topic.as_str()).copied().unwrap_or_default();
        let remaining_records = manifest.topics[&topic].records() - records;
        PrunedTopic { topic, records, bytes, remaining_records, before_ms, kept_by }
    });
    let rewritten_files = steps.iter().filter(|step| step.has_other_batches).count();
    PruneReport {
        executed,
        topics: topics.collect(),
        deleted_files: steps.len() - rewritten_files,
        rewritten_files,
        warnings,
    }
}
