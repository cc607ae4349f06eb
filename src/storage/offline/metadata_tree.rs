//! Loads a `__cluster_metadata` segment or snapshot into a browsable tree. It works offline, on files written by Kafka
//! or logbus.

mod complete;
mod image;
mod java_text;
mod node;
mod shell;
mod transaction;

pub(crate) use image::Image;
pub use node::{Node, components};
pub use shell::{Reply, Shell};
pub(crate) use transaction::TransactionBuffer;

use std::path::Path;

use bytes::Bytes;

use super::dump::{DECOMPRESSED_LIMIT, DumpError, segment_of};
use image::Provenance;
use logbus_log::check::{Halt, Item, ProblemKind, read_segment};
use logbus_wire::batch::{BatchError, BatchHeader, RecordsIter};
use logbus_wire::codec::DecodeError;
use logbus_wire::records::metadata::MetadataRecord;

/// An error from loading a metadata file.
#[derive(Debug, thiserror::Error)]
pub enum TreeError {
    /// The file cannot be read.
    #[error(transparent)]
    Dump(#[from] DumpError),
    /// A batch is corrupt.
    #[error("the batch at position {position} is damaged: {reason}; `logbus dump-log` shows what is readable")]
    Batch {
        /// Its position in the file.
        position: u64,
        /// The reason.
        reason: String,
    },
    /// A record is not a valid metadata record.
    #[error("the record at offset {offset} is no record of the metadata log: {source}")]
    Record {
        /// Its offset.
        offset: i64,
        /// The decoding error.
        source: DecodeError,
    },
}

/// A data batch of the metadata log.
pub struct MetadataBatch {
    /// Its header.
    pub header: BatchHeader,
    /// The offset, timestamp and content of each record.
    pub records: Vec<(i64, i64, MetadataRecord)>,
}

impl MetadataBatch {
    /// Reads the records of a batch, or returns `None` for a control batch. `on_error` adds the location to an error.
    pub fn read(
        header: BatchHeader,
        bytes: &[u8],
        scratch: &mut Vec<u8>,
        on_error: impl Fn(BatchError) -> TreeError,
    ) -> Result<Option<MetadataBatch>, TreeError> {
        if header.is_control() {
            return Ok(None);
        }
        let mut records = Vec::new();
        for record in RecordsIter::of(&header, bytes, scratch, DECOMPRESSED_LIMIT).map_err(&on_error)? {
            let record = record.map_err(&on_error)?;
            let value = Bytes::copy_from_slice(record.value.unwrap_or_default());
            // A new type describes something that these tools do not show. A new version of a known type is an error.
            if MetadataRecord::has_unknown_type(value.clone()) {
                continue;
            }
            let offset = record.offset.get();
            let time = record.timestamp.0;
            let (record, _) =
                MetadataRecord::from_value(value).map_err(|source| TreeError::Record { offset, source })?;
            records.push((offset, time, record));
        }
        Ok(Some(MetadataBatch { header, records }))
    }
}

/// Calls `visit` for every data batch in a `.log` or `.checkpoint` file. Only the last file of a log may have a torn
/// tail.
pub(crate) fn each_batch(path: &Path, is_last: bool, mut visit: impl FnMut(&MetadataBatch)) -> Result<(), TreeError> {
    let mut scratch = Vec::new();
    let mut result = Ok(());
    let mut read = |item: Item<'_>| match item {
        Item::Damage(problem, _) if problem.kind == ProblemKind::TornTail && is_last => Ok(()),
        Item::Damage(problem, _) => {
            let position = problem.bytes.as_ref().map_or(0, |bytes| bytes.start);
            Err(TreeError::Batch { position, reason: problem.detail.clone() })
        }
        Item::Batch(batch, bytes) => {
            let on_error =
                |error: BatchError| TreeError::Batch { position: batch.entry.position, reason: error.to_string() };
            let header = BatchHeader::parse(bytes).map_err(on_error)?;
            MetadataBatch::read(header, bytes, &mut scratch, on_error)?.iter().for_each(&mut visit);
            Ok(())
        }
    };
    read_segment(&segment_of(path), true, &mut |item| {
        result = read(item);
        result.as_ref().map(drop).map_err(|_| Halt::Stop)
    })
    .map_err(DumpError::from)?;
    result
}

/// Loads a `.log` or `.checkpoint` file into `/image`, and puts the given version and commit under `/local`.
pub fn load(path: &Path, version: &str, commit: &str) -> Result<Node, TreeError> {
    let mut image = Image::default();
    each_batch(path, true, |batch| replay(&mut image, batch))?;
    Ok(tree_of(&image, version, commit))
}

pub(crate) fn replay(image: &mut Image, batch: &MetadataBatch) {
    batch.records.iter().for_each(|(_, _, record)| image.replay(record.clone()));
    image.provenance = Some(Provenance {
        offset: batch.header.last_offset().get(),
        epoch: batch.header.leader_epoch.get(),
        time: batch.header.max_timestamp.get(),
    });
}

pub(crate) fn tree_of(image: &Image, version: &str, commit: &str) -> Node {
    let mut root = Node::directory();
    root.put(&["image"], image.tree());
    root.put(&["local", "version"], Node::File(version.to_owned()));
    root.put(&["local", "commitId"], Node::File(commit.to_owned()));
    root
}
