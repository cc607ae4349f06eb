//! Decides what happens to each batch and record: it is sent, deferred to a later run, or was already copied.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::{Copier, Flow, Result, STOP_CHECK_INTERVAL};
use crate::copy::refusals::stranded_schemas;
use crate::copy::route::origin;
use crate::copy::state::Diversion;
use crate::fetch::{Batch, batch_error};
use crate::transfer::{QueueId, fingerprint};
use logbus_client::At;
use logbus_wire::batch::{BatchError, Record};
use logbus_wire::compression::Codec;

/// The shortest wait for a rate limit before which the open batches are sent.
const LINGER: Duration = Duration::from_millis(1);

/// Returns the size of a record's key, value and headers.
fn size(record: &Record<'_>) -> u64 {
    let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
    let headers: usize = record.headers.map(|header| header.key.len() + len(header.value)).sum();
    (len(record.key) + len(record.value) + headers) as u64
}

impl Copier {
    /// Copies the records of a batch that lie below `end`. Returns the reason to stop within it, if there is one.
    pub(super) async fn copy_batch(
        &mut self,
        at: &At,
        batch: &Batch,
        end: i64,
        stop: &AtomicBool,
    ) -> Result<Option<Flow>> {
        let invalid = |source| batch_error(at, batch.header.base_offset.0, source);
        let rewritten = match &self.options.schemas {
            Some(schemas) => schemas.admit(at, batch).await?,
            None => None,
        };
        let batch = rewritten.as_ref().unwrap_or(batch);
        if self.has_stranded_schemas(batch).map_err(invalid)? {
            self.report_stranded_schemas()?;
        }
        if self.writer.is_full() {
            self.make_room().await?;
        }

        if let Some((queue, bytes)) = self.whole(at.1, batch, end).map_err(invalid)? {
            let offsets = batch.header.base_offset.0..batch.header.next_offset().0;
            self.reserve(at.1, &offsets).await?;
            if !self.job.dry_run {
                self.writer.append_batch(queue, batch)?;
            }
            self.note_sent(at.1, offsets, bytes);
            if let Some(expiry) = self.expiries.get_mut(&self.writer.partition(queue).0) {
                expiry.add_batch(batch, &mut Vec::new()).map_err(invalid)?;
            }
            return Ok(None);
        }

        let job = Arc::clone(&self.job);
        let codec = batch.header.codec().map_err(invalid)?;
        let mut scratch = Vec::new();
        for record in batch.records(&mut scratch).map_err(invalid)? {
            let record = record.map_err(invalid)?;
            if record.offset.0 >= end {
                break;
            }
            if self.partition(at.1).tracker.is_processed(record.offset.0) {
                continue;
            }
            if job.is_limit_reached(self.counts) {
                return Ok(Some(Flow::LimitReached));
            }
            if let Some(flow) = self.copy_record(at.1, &record, job.route.topic(&record), codec, stop).await? {
                return Ok(Some(flow));
            }
        }
        Ok(None)
    }

    /// Returns whether the records seem to have schemas that stay behind, unless that was reported.
    fn has_stranded_schemas(&mut self, batch: &Batch) -> Result<bool, BatchError> {
        Ok(self.options.strands_schemas && self.framing_sample.finds_schema_id(batch)?)
    }

    /// Fails or reports a shortfall, because both registries may have given out the same IDs.
    fn report_stranded_schemas(&mut self) -> Result<()> {
        let error = stranded_schemas(&self.job.from);
        if self.options.requires_schemas {
            return Err(error.into());
        }

        self.options.strands_schemas = false;
        self.remarks.gaps.push(format!("{error}; {}", error.hint().unwrap_or_default()));
        Ok(())
    }

    /// Returns the destination of a batch and the size of its records, if all of them are sent there at once. A
    /// compressed batch is decoded only for a filter, and otherwise counts with its compressed size.
    fn whole(&self, index: i32, batch: &Batch, end: i64) -> Result<Option<(QueueId, u64)>, BatchError> {
        let job = &self.job;
        let header = &batch.header;
        let queue = self.mirror_topic().filter(|_| self.keeps_partitions()).and_then(|topic| self.queue(topic, index));
        let Some(queue) = queue else { return Ok(None) };
        let is_whole = job.records_per_second.is_none()
            && job.bytes_per_second.is_none()
            && job.limit.is_none_or(|limit| self.counts.copied + batch.record_count().unsigned_abs() <= limit)
            && i64::from(header.last_offset_delta) + 1 == batch.record_count()
            && header.next_offset().0 <= end
            && self.partitions.get(&index).is_some_and(|each| each.tracker.reached() <= header.base_offset.0)
            && self.recovery.as_ref().is_none_or(|found| !found.tail.may_have(index, self.writer.partition(queue)));
        if !is_whole {
            return Ok(None);
        }
        if job.filter.is_empty() && header.codec()? != Codec::None {
            return Ok(Some((queue, batch.bytes.len() as u64)));
        }
        let mut bytes = 0;
        for record in batch.records(&mut Vec::new())? {
            let record = record?;
            if !job.filter.matches(&record) {
                return Ok(None);
            }
            bytes += size(&record);
        }
        Ok(Some((queue, bytes)))
    }

    async fn copy_record(
        &mut self,
        index: i32,
        record: &Record<'_>,
        topic: Option<&str>,
        codec: Codec,
        stop: &AtomicBool,
    ) -> Result<Option<Flow>> {
        let offset = record.offset.0;
        let is_wanted = self.job.filter.matches(record);
        // The killed run may have used another filter, and sent a record that this one excludes.
        let may_be_sent =
            |topic: &&str| self.recovery.is_some() && self.job.keeps_rest && self.destinations.contains_key(*topic);
        let Some(topic) = topic.filter(|topic| is_wanted || may_be_sent(topic)) else {
            self.pass_over(index, offset, is_wanted);
            return Ok(None);
        };

        let tracker = &self.partitions[&index].tracker;
        if tracker.has_gap() && !self.job.resume.has_space(&tracker.done()) {
            return Ok(Some(Flow::CheckpointFull));
        }
        if !self.destinations.contains_key(topic) {
            if !self.try_origin(topic).await? {
                self.remarks.bad_origins.entry(topic.to_owned()).and_modify(|origin| origin.records += 1);
                self.pass_over(index, offset, true);
                return Ok(None);
            }
            // Without the destination's end offsets in a checkpoint, recovery could not find what is sent there.
            self.checkpoint().await?;
        }

        self.reserve(index, &(offset..offset + 1)).await?;
        let queue = self.route(topic, index, record)?;
        if self.was_already_sent(index, record, queue) {
            return Ok(None);
        }
        if !is_wanted {
            self.pass_over(index, offset, false);
            return Ok(None);
        }

        let bytes = size(record);
        if !self.job.dry_run {
            if let Some(flow) = self.pace(bytes, stop).await? {
                return Ok(Some(flow));
            }
            self.writer.append_record(queue, record, codec)?;
        }
        self.note_sent(index, offset..offset + 1, bytes);
        if let Some(expiry) = self.expiries.get_mut(topic) {
            expiry.add(record.timestamp.0, 1);
        }

        if self.job.keeps_rest {
            *self.redriven.entry(topic.to_owned()).or_default() += 1;
            let origin = origin(&self.options.origin_headers, record.headers).map(|(_, origin)| origin);
            if origin != Some(topic) {
                let filter = (!self.job.filter.is_empty()).then(|| self.filter_checksum());
                let earlier = self.state.diversion.take().filter(|earlier| earlier.topic == topic);
                let has_origins = origin.is_some() || earlier.is_some_and(|earlier| earlier.has_origins);
                self.state.diversion = Some(Diversion { topic: topic.to_owned(), filter, has_origins });
            }
        }
        if self.writer.is_full() {
            self.make_room().await?;
        }
        Ok(None)
    }

    /// Skips or defers a record that the filter excludes, or that is wanted but has no destination.
    fn pass_over(&mut self, index: i32, offset: i64, is_wanted: bool) {
        self.counts.read += 1;
        *(if is_wanted { &mut self.counts.unrouted } else { &mut self.counts.filtered }) += 1;
        let keeps_rest = self.job.keeps_rest;
        let tracker = &mut self.partition(index).tracker;
        if keeps_rest { tracker.defer(offset) } else { tracker.advance_to(offset + 1) }
    }

    fn note_sent(&mut self, index: i32, offsets: Range<i64>, bytes: u64) {
        let records = offsets.end.abs_diff(offsets.start);
        (self.counts.read, self.counts.copied) = (self.counts.read + records, self.counts.copied + records);
        (self.counts.bytes, self.has_unsaved_progress) = (self.counts.bytes + bytes, true);
        let is_mapped = self.keeps_partitions() && !self.job.dry_run;
        let partition = self.partition(index);
        partition.tracker.finish(offsets.start);
        partition.tracker.advance_to(offsets.end);
        match partition.unmapped.back_mut() {
            Some(last) if last.end == offsets.start => last.end = offsets.end,
            _ => partition.unmapped.extend(is_mapped.then_some(offsets)),
        }
    }

    /// Returns whether the killed run already sent the record, and if so marks it as done.
    fn was_already_sent(&mut self, index: i32, record: &Record<'_>, queue: QueueId) -> bool {
        let to = self.writer.partition(queue);
        let Some(recovery) = self.recovery.as_mut().filter(|recovery| recovery.tail.may_have(index, to)) else {
            return false;
        };
        let content = fingerprint(record, self.destinations.get(&to.0).is_none_or(|found| found.keeps_timestamps));
        // With a filter, a missing record does not imply that later records are missing too.
        let Some(offset) = recovery.tail.take_match(index, to, content, !self.job.keeps_rest) else { return false };
        (self.counts.read, self.counts.already_there) = (self.counts.read + 1, self.counts.already_there + 1);
        self.note_acknowledged(to.clone(), offset..offset + 1);
        let partition = self.partition(index);
        partition.tracker.finish(record.offset.0);
        partition.map.iter_mut().for_each(|map| map.push(record.offset.0, offset, 1));
        true
    }

    /// Waits until the rate limits allow another record. Returns the reason to stop instead, if there is one.
    async fn pace(&mut self, size: u64, stop: &AtomicBool) -> Result<Option<Flow>> {
        if self.job.records_per_second.is_none() && self.job.bytes_per_second.is_none() {
            return Ok(None);
        }
        let by_records = self.job.records_per_second.map_or(0.0, |rate| 1.0 / rate);
        let by_bytes = self.job.bytes_per_second.map_or(0.0, |rate| size as f64 / rate as f64);
        // Make up for oversleeping, but do not build up credit while the source is idle.
        let due = Instant::now().checked_sub(STOP_CHECK_INTERVAL).map_or(self.due, |late| self.due.max(late));
        while Instant::now() + LINGER < due {
            if stop.load(Ordering::Acquire) || self.must_pause() {
                return Ok(Some(if self.must_pause() { Flow::Paused } else { Flow::Stopped }));
            }
            self.make_room().await?;
            tokio::time::sleep_until(due.min(Instant::now() + STOP_CHECK_INTERVAL).into()).await;
            self.checkpoint_if_due().await?;
        }
        self.due = due + Duration::from_secs_f64(by_records.max(by_bytes).min(1e9));
        Ok(None)
    }
}
