//! Dumps and verifies index files and producer snapshots.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use super::{absolute, base_offset, optional_long, sibling_path, uncaught};
use logbus_kafka_common::grammar::jopt::Options;
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::java::hash_map_order;
use logbus_kafka_common::report;
use logbus_offline::dump::{
    Batch, DECOMPRESSED_LIMIT, DumpError, Entries, OffsetIndexFile, TimeIndexFile, read_producer_snapshot,
    read_transaction_index,
};

pub(super) fn dump_index(
    file: &str,
    name: &str,
    options: &Options,
    findings: &mut Findings,
    out: &mut dyn Write,
) -> Result<(), Stop> {
    let max_message_size: i32 = options.number("max-message-size").map_err(Stop::uncaught_option)?.unwrap_or(5 << 20);
    let base = base_offset(name)?;
    let mut log = Entries::open(&sibling_path(file, name, "log")).map_err(uncaught)?;
    let index = OffsetIndexFile::open(Path::new(file), base).map_err(uncaught)?;
    if index.entries.is_empty() {
        writeln!(out, "{file} is empty.")?;
        return Ok(());
    }
    if options.has("index-sanity-check") {
        index.sanity_check().map_err(uncaught)?;
        writeln!(out, "{file} passed sanity check.")?;
        return Ok(());
    }
    let mut mismatches = BTreeMap::new();
    let result = (|| {
        for (number, entry) in index.entries.iter().enumerate() {
            // After an unclean shutdown, a preallocated file still ends in zeros.
            if entry.offset == base && number > 0 {
                break;
            }
            log.window(entry.position.max(0) as u64, max_message_size.max(0) as u64).map_err(uncaught)?;
            let Some((position, bytes)) = log.next_entry().map_err(uncaught)? else {
                return Err(Stop::uncaught("java.util.NoSuchElementException", ""));
            };
            let batch = Batch::parse(bytes).map_err(|source| uncaught(DumpError::Batch { position, source }))?;
            let found = batch.last_offset().0;
            if found != entry.offset {
                mismatches.insert(entry.offset, found);
            }
            if !options.has("verify-index-only") {
                writeln!(out, "offset: {} position: {}", entry.offset, entry.position)?;
            }
        }
        Ok(())
    })();
    if !mismatches.is_empty() {
        findings.index_mismatches.push((absolute(file), mismatches));
    }
    result
}

pub(super) fn dump_time_index(
    file: &str,
    name: &str,
    options: &Options,
    findings: &mut Findings,
    out: &mut dyn Write,
) -> Result<(), Stop> {
    let base = base_offset(name)?;
    let mut log = Entries::open(&sibling_path(file, name, "log")).map_err(uncaught)?;
    let index = OffsetIndexFile::open(&sibling_path(file, name, "index"), base).map_err(uncaught)?;
    let times = TimeIndexFile::open(Path::new(file), base).map_err(uncaught)?;
    if options.has("index-sanity-check") {
        times.sanity_check().map_err(uncaught)?;
        writeln!(out, "{file} passed sanity check.")?;
        return Ok(());
    }
    let mut found = TimeFindings::default();
    let mut previous = -1;
    let mut scratch = Vec::new();
    for (number, entry) in times.entries.iter().enumerate() {
        if entry.offset == base && number > 0 {
            break;
        }
        log.window(index.lookup(entry.offset), u64::MAX).map_err(uncaught)?;
        let mut containing_batch = None;
        while let Some((position, bytes)) = log.next_entry().map_err(uncaught)? {
            let batch_error = |source| uncaught(DumpError::Batch { position, source });
            let batch = Batch::parse(bytes).map_err(batch_error)?;
            if batch.last_offset().0 < entry.offset {
                continue;
            }
            let mut max_timestamp = -1;
            if batch.last_offset().0 == entry.offset {
                batch.each_record(&mut scratch, DECOMPRESSED_LIMIT, batch_error, |record| {
                    max_timestamp = max_timestamp.max(record.timestamp.0);
                    Ok::<(), Stop>(())
                })?;
            }
            containing_batch = Some((batch.last_offset().0, max_timestamp));
            break;
        }
        match containing_batch {
            Some((offset, max_timestamp)) if offset == entry.offset => {
                if max_timestamp != entry.timestamp {
                    found.mismatches.push((entry.timestamp, max_timestamp));
                }
                if previous >= entry.timestamp {
                    found.out_of_order.push((entry.timestamp, previous));
                }
            }
            other => found.missing.push((entry.offset, other.map_or(-1, |(offset, _)| offset))),
        }
        if !options.has("verify-index-only") {
            writeln!(out, "timestamp: {} offset: {}", entry.timestamp, entry.offset)?;
        }
        previous = entry.timestamp;
    }
    if !found.is_empty() {
        findings.times.push((absolute(file), found));
    }
    Ok(())
}

pub(super) fn dump_producer_snapshot(file: &str, streams: &mut Streams<'_>) -> Result<(), Stop> {
    let entries = match read_producer_snapshot(Path::new(file)) {
        Ok(entries) => entries,
        Err(DumpError::Corrupt(text)) => {
            streams.out.flush()?;
            writeln!(streams.err, "{text}")?;
            return Ok(());
        }
        Err(error) => return Err(uncaught(error)),
    };
    for entry in entries {
        write!(
            streams.out,
            "producerId: {} producerEpoch: {} coordinatorEpoch: {} currentTxnFirstOffset: {} lastTimestamp: {}",
            entry.producer_id.0,
            entry.producer_epoch.0,
            entry.coordinator_epoch,
            optional_long(Some(entry.txn_first_offset.0).filter(|&offset| offset >= 0)),
            entry.timestamp.0,
        )?;
        if entry.last_offset.0 >= 0 {
            // Sequence numbers wrap from the largest int to 0.
            let first = i64::from(entry.last_sequence.0) - i64::from(entry.offset_delta);
            let first = if first < 0 { first + (1 << 31) } else { first };
            write!(
                streams.out,
                " firstSequence: {first} lastSequence: {} lastOffset: {} offsetDelta: {} timestamp: {}",
                entry.last_sequence.0, entry.last_offset.0, entry.offset_delta, entry.timestamp.0,
            )?;
        }
        writeln!(streams.out)?;
    }
    Ok(())
}

pub(super) fn dump_transaction_index(file: &str, name: &str, out: &mut dyn Write) -> Result<(), Stop> {
    base_offset(name)?;
    for aborted in read_transaction_index(Path::new(file)).map_err(uncaught)? {
        writeln!(
            out,
            "version: 0 producerId: {} firstOffset: {} lastOffset: {} lastStableOffset: {}",
            aborted.producer_id.0, aborted.first_offset.0, aborted.last_offset.0, aborted.last_stable_offset.0,
        )?;
    }
    Ok(())
}

/// The problems found, which are printed to stderr after all files are dumped.
#[derive(Default)]
pub(super) struct Findings {
    index_mismatches: Vec<(String, BTreeMap<i64, i64>)>,
    times: Vec<(String, TimeFindings)>,
    pub(super) gaps: Vec<(String, BTreeMap<i64, i64>)>,
}

#[derive(Default)]
struct TimeFindings {
    mismatches: Vec<(i64, i64)>,
    out_of_order: Vec<(i64, i64)>,
    missing: Vec<(i64, i64)>,
}

impl TimeFindings {
    pub(super) const fn is_empty(&self) -> bool {
        self.mismatches.is_empty() && self.out_of_order.is_empty() && self.missing.is_empty()
    }
}

impl Findings {
    pub(super) fn print(&mut self, err: &mut dyn Write) -> Result<(), Stop> {
        hash_map_order(&mut self.index_mismatches, |(file, _)| file);
        hash_map_order(&mut self.times, |(file, _)| file);
        hash_map_order(&mut self.gaps, |(file, _)| file);
        let index = self.index_mismatches.first().map(|(file, _)| file);
        if let Some(file) = index.or(self.times.iter().find(|(_, found)| !found.is_empty()).map(|(file, _)| file)) {
            report::condition_failed(format!("index {file} does not match its log"));
        }
        for (file, mismatches) in &self.index_mismatches {
            writeln!(err, "Mismatches in :{file}")?;
            for (index, log) in mismatches.iter().rev() {
                writeln!(err, "  Index offset: {index}, log offset: {log}")?;
            }
        }
        for (file, found) in self.times.iter().filter(|(_, found)| !found.mismatches.is_empty()) {
            writeln!(err, "Found timestamp mismatch in :{file}")?;
            for (index, log) in &found.mismatches {
                writeln!(err, "  Index timestamp: {index}, log timestamp: {log}")?;
            }
        }
        for (file, found) in self.times.iter().filter(|(_, found)| !found.out_of_order.is_empty()) {
            writeln!(err, "Found out of order timestamp in :{file}")?;
            for (index, previous) in &found.out_of_order {
                writeln!(err, "  Index timestamp: {index}, Previously indexed timestamp: {previous}")?;
            }
        }
        for (file, found) in self.times.iter().filter(|(_, found)| !found.missing.is_empty()) {
            writeln!(err, "The following indexed offsets are not found in :{file}")?;
            for (indexed, log) in &found.missing {
                writeln!(err, "Indexed offset: {indexed}, found log offset: {log}")?;
            }
        }
        for (file, gaps) in &self.gaps {
            writeln!(err, "Non-consecutive offsets in {file}")?;
            for (first, second) in gaps {
                writeln!(err, "  {first} is followed by {second}")?;
            }
        }
        Ok(())
    }
}
