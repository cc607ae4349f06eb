//! Reads partitions as the fingerprints of their committed records.

use std::collections::VecDeque;
use std::ops::Range;

use logbus_client::{At, Cluster};
use logbus_transfer::bounded::Reader;
use logbus_transfer::copy::Filter;
use logbus_transfer::fetch::batch_error;
use logbus_transfer::transfer::{Fingerprint, SchemaTransfer, fingerprint, without_schema_ids};
use logbus_wire::batch::{Headers, Record};

use crate::Result;

/// A record, reduced to what a comparison needs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) offset: i64,
    pub(crate) timestamp: i64,
    pub(crate) content: Fingerprint,
    /// The fingerprint of the key, in a compacted topic.
    pub(crate) key: Fingerprint,
    pub(crate) is_tombstone: bool,
}

/// How to read one side of a comparison.
#[derive(Clone, Copy)]
pub(crate) struct Side<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) filter: &'a Filter,
    /// Gives the records the schema IDs that their copies must have.
    pub(crate) schemas: Option<&'a SchemaTransfer>,
    pub(crate) with_time: bool,
    pub(crate) with_keys: bool,
    pub(crate) with_schema_ids: bool,
}

pub(crate) struct Entries<'a> {
    side: Side<'a>,
    reader: Reader,
    ready: VecDeque<Entry>,
    /// Whether records were deleted while they were read.
    pub(crate) was_cut: bool,
}

impl<'a> Entries<'a> {
    pub(crate) fn new(side: Side<'a>, ranges: Vec<(At, Range<i64>)>) -> Entries<'a> {
        let reader = Reader::new(side.cluster, ranges).with_whole_batches();
        Entries { side, reader, ready: VecDeque::new(), was_cut: false }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Entry>> {
        let mut scratch = Vec::new();
        while self.ready.is_empty() {
            let Some(chunks) = self.reader.next().await? else { break };
            self.was_cut |= chunks.iter().any(|chunk| chunk.was_deleted);
            for (chunk, batch) in chunks.iter().flat_map(|chunk| chunk.batches.iter().map(move |batch| (chunk, batch)))
            {
                let invalid = |source| batch_error(&chunk.at, batch.header.base_offset.0, source);
                let rewritten = match self.side.schemas {
                    Some(schemas) => schemas.admit(&chunk.at, batch).await?,
                    None => None,
                };
                for record in rewritten.as_ref().unwrap_or(batch).records(&mut scratch).map_err(invalid)? {
                    let record = record.map_err(invalid)?;
                    if chunk.offsets.contains(&record.offset.0) && self.side.filter.matches(&record) {
                        self.ready.push_back(self.entry(&record));
                    }
                }
            }
        }
        Ok(self.ready.pop_front())
    }

    fn entry(&self, record: &Record<'_>) -> Entry {
        let record = &if self.side.with_schema_ids { *record } else { without_schema_ids(record) };
        let content = fingerprint(record, self.side.with_time);
        let key = match record.key {
            Some(_) if self.side.with_keys => {
                fingerprint(&Record { value: None, headers: Headers::default(), ..*record }, false)
            }
            _ => content,
        };
        Entry {
            offset: record.offset.0,
            timestamp: record.timestamp.0,
            content,
            key,
            is_tombstone: record.value.is_none(),
        }
    }
}
