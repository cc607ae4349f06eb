//! Iterates over the records of a table, and decodes the parts of them that are asked for.

mod content;

use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;

use self::content::{Contents, headers_json};
use crate::bounds::Bounds;
use crate::columns::{ColumnSet, Source};
use crate::conversion::check_event_time;
use crate::scan::{Scan, open_batch};
use crate::table::{Input, TopicTable};
use crate::{ColumnType, Result, Value, time};
use logbus_transfer::fetch::{Batch, Chunk, batch_error};
use logbus_wire::batch::{BatchHeader, Record, RecordsIter};

/// A position in the records of a table.
pub(crate) struct Cursor<'a> {
    table: &'a TopicTable,
    scan: Option<Scan<'a>>,
    /// The fetched batches, each with its partition and its range.
    queue: VecDeque<(i32, Range<i64>, Batch)>,
    batch: Option<OpenBatch>,
    contents: Contents<'a>,
    /// Holds the value of a computed column.
    scratch: Vec<u8>,
}

/// A decompressed batch.
struct OpenBatch {
    partition: i32,
    end_offset: i64,
    header: BatchHeader,
    body: Bytes,
    /// The position of the current record in `body`.
    current: Range<usize>,
    remaining: i32,
}

impl OpenBatch {
    /// Parses the current record again, which costs less than keeping its parts.
    fn record(&self) -> Option<Record<'_>> {
        RecordsIter::new(&self.header, &self.body[self.current.start..]).next()?.ok()
    }
}

impl<'a> Cursor<'a> {
    /// Creates a cursor without records, for [`Cursor::replay`].
    pub fn empty(table: &'a TopicTable, used: ColumnSet) -> Cursor<'a> {
        Cursor {
            table,
            scan: None,
            queue: VecDeque::new(),
            batch: None,
            contents: Contents::new(table, used.with(table.time_column)),
            scratch: Vec::new(),
        }
    }

    /// Creates a cursor before the first record. It can return only the `used` columns.
    pub fn open(table: &'a TopicTable, bounds: &Bounds, used: ColumnSet) -> Result<Cursor<'a>> {
        let mut cursor = Cursor::empty(table, used);
        let execution = &table.execution;
        match &mut *table.input.lock() {
            Input::Chunks(chunks) => cursor.enqueue(chunks.clone()),
            Input::DryRun(scans) => scans.push(table.snapshot.ranges(execution, bounds)?),
            Input::Fetch => cursor.scan = Some(Scan::open(execution, &table.snapshot, bounds)?),
        }
        Ok(cursor)
    }

    /// Moves to the next record, and returns whether there is one.
    pub fn advance(&mut self) -> Result<bool> {
        self.contents.reset();
        loop {
            if let Some(batch) = self.batch.as_mut().filter(|batch| batch.remaining > 0) {
                let start = batch.current.end;
                let at = || (self.table.snapshot.topic.clone(), batch.partition);
                let record = RecordsIter::new(&batch.header, &batch.body[start..]).next().transpose();
                let record = record.map_err(|source| batch_error(&at(), batch.header.base_offset.0, source))?;
                if let Some(record) = record.filter(|record| record.offset.0 < batch.end_offset) {
                    self.contents.check_absent_fields(batch.partition, &record)?;
                    batch.current = start..start + record.size_in_bytes;
                    batch.remaining -= 1;
                    self.table.is_at_tombstone.store(record.value.is_none(), Relaxed);
                    return Ok(true);
                }
            }
            self.batch = None;
            if let Some((partition, offsets, batch)) = self.queue.pop_front() {
                self.batch = Some(self.open_batch(partition, offsets, &batch)?);
            } else if !self.fetch()? {
                self.table.is_at_tombstone.store(false, Relaxed);
                return Ok(false);
            }
        }
    }

    fn open_batch(&self, partition: i32, offsets: Range<i64>, batch: &Batch) -> Result<OpenBatch> {
        let at = (self.table.snapshot.topic.clone(), partition);
        let end_offset = offsets.end;
        let (header, body) = open_batch(&self.table.execution, &at, batch, offsets.start)?;
        let in_range = i64::from(header.record_count).min(end_offset - header.base_offset.0.max(offsets.start));
        self.table.execution.add_batch(in_range.max(0).unsigned_abs(), body.len() as u64)?;
        Ok(OpenBatch { partition, end_offset, header, body, current: 0..0, remaining: header.record_count })
    }

    /// Waits for the next response, and returns whether there was one.
    fn fetch(&mut self) -> Result<bool> {
        match self.scan.as_mut().map(Scan::next_chunks).transpose()?.flatten() {
            Some(chunks) => self.enqueue(chunks),
            None => self.scan = None,
        }
        Ok(self.scan.is_some())
    }

    fn enqueue(&mut self, chunks: Vec<Chunk>) {
        for Chunk { at, offsets, batches, was_deleted, .. } in chunks {
            self.table.execution.control.add_offsets(0, length(&offsets));
            if was_deleted {
                self.table.execution.update(|tally| *tally.deleted.entry(at.clone()).or_default() += length(&offsets));
            }
            self.queue.extend(batches.into_iter().map(|batch| (at.1, offsets.clone(), batch)));
        }
    }

    /// Returns the partition and offset of the current record, or `None` after the last one.
    pub fn position(&self) -> Option<(i32, i64)> {
        let batch = self.batch.as_ref()?;
        Some((batch.partition, batch.record()?.offset.0))
    }

    /// Returns the partition, the batch header and the bytes of the current record.
    pub fn raw(&self) -> Option<(i32, &BatchHeader, &[u8])> {
        self.batch.as_ref().map(|batch| (batch.partition, &batch.header, &batch.body[batch.current.clone()]))
    }

    /// Makes a record from [`Cursor::raw`] the current one.
    pub fn replay(&mut self, partition: i32, header: BatchHeader, body: Bytes) {
        self.contents.reset();
        let current = 0..body.len();
        self.batch = Some(OpenBatch { partition, end_offset: i64::MAX, header, body, current, remaining: 0 });
    }

    pub fn is_at_end(&self) -> bool {
        self.batch.is_none()
    }

    /// Returns the event time of the current record.
    pub fn event_time(&mut self) -> Result<Option<i64>> {
        Ok(self.column(self.table.time_column)?.as_time())
    }

    /// Like [`Cursor::event_time`], for a record that gets a window. It refuses a number in another unit.
    fn checked_event_time(&mut self) -> Result<Option<i64>> {
        let table = self.table;
        let value = self.column(self.table.time_column)?;
        let column = &table.columns[table.time_column];
        let is_basic_date =
            matches!(&value, Value::Text(text) if text.len() == "20261122".len() && time::parse_any(text).is_some());
        if column.kind != ColumnType::Timestamp && !is_basic_date {
            check_event_time(&value, &column.name, &table.execution)?;
        }
        Ok(value.as_time())
    }

    /// Returns a column of the current record.
    pub fn column(&mut self, index: usize) -> Result<Value<'_>> {
        let Some(column) = self.table.columns.get(index) else { return Ok(Value::Null) };
        if let (Source::WindowStart | Source::WindowEnd, Some(tumble)) = (&column.source, self.table.tumble()) {
            let shift = if column.source == Source::WindowEnd { tumble.size_ms } else { 0 };
            return Ok(self
                .checked_event_time()?
                .map_or(Value::Null, |time| Value::Integer(tumble.window_start(time).saturating_add(shift))));
        }
        let Some((partition, record)) = self.batch.as_ref().and_then(|batch| Some((batch.partition, batch.record()?)))
        else {
            return Ok(Value::Null);
        };
        Ok(match &column.source {
            Source::Partition => Value::Integer(partition.into()),
            Source::Offset => Value::Integer(record.offset.0),
            // Records of magic 0 have no timestamp.
            Source::Timestamp if record.timestamp.0 == -1 => Value::Null,
            Source::Timestamp => Value::Integer(record.timestamp.0),
            Source::IsTombstone => Value::Integer(record.value.is_none().into()),
            Source::Key | Source::Value | Source::Field(_) => self.contents.column(partition, &record, index)?,
            Source::Headers => {
                headers_json(record.headers, self.table.execution.engine.decoder.mask(), &mut self.scratch);
                Value::from_bytes(&self.scratch)
            }
            Source::KeyHash if record.key.is_some() => {
                self.scratch.clear();
                self.scratch
                    .extend(self.table.key_hashers.iter().flat_map(|hasher| hasher.hash_one(record.key).to_le_bytes()));
                Value::Blob(&self.scratch)
            }
            Source::KeyHash | Source::WindowStart | Source::WindowEnd => Value::Null,
        })
    }
}

fn length(offsets: &Range<i64>) -> u64 {
    offsets.end.abs_diff(offsets.start)
}
