//! A copy of the catalog on a broker's disk, so that a restart does not replay the whole metadata topic.
//!
//! The format is [`MAGIC`], the metadata topic's ID, the number of its partitions and an offset for each, then each
//! event after its length, and last the CRC-32C of all that. Numbers are big-endian.

use bytes::Bytes;

use crate::catalog::Catalog;
use crate::event::{Event, EventError};
use logbus_model::{Offset, Uuid};
use logbus_wire::codec::Reader;

/// The name of the file in a log directory.
pub const SNAPSHOT_FILE: &str = "logbus-remote-log-metadata";

const MAGIC: &[u8] = b"logbus remote log metadata 1\n";

/// A catalog, and how far it has read the metadata topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The ID of the metadata topic.
    pub topic_id: Uuid,
    /// The next offset to read in each of its partitions.
    pub positions: Vec<Offset>,
    /// The result of the events before them.
    pub catalog: Catalog,
}

impl Snapshot {
    /// Encodes a snapshot from its parts.
    pub fn encode(topic_id: Uuid, positions: &[Offset], catalog: &Catalog) -> Vec<u8> {
        let mut out = [MAGIC, &topic_id.0.to_be_bytes(), &(positions.len() as u32).to_be_bytes()].concat();
        out.extend(positions.iter().flat_map(|offset| offset.get().to_be_bytes()));
        for event in catalog.snapshot().map(|event| event.encode()) {
            out.extend((event.len() as u32).to_be_bytes());
            out.extend_from_slice(&event);
        }
        out.extend(checksum(&out));
        out
    }

    /// Decodes a snapshot.
    ///
    /// # Errors
    /// [`EventError`] if it is damaged or has a newer format. The metadata topic can replace it.
    pub fn decode(file: &[u8]) -> Result<Snapshot, EventError> {
        let checked = file.split_last_chunk().filter(|(body, stored)| checksum(body) == **stored);
        let (body, _) = checked.ok_or(EventError::Invalid("checksum"))?;
        let body = body.strip_prefix(MAGIC).ok_or(EventError::Invalid("format version"))?;
        let mut input = Reader::new(Bytes::copy_from_slice(body));
        let mut snapshot = Snapshot { topic_id: input.uuid()?, ..Snapshot::default() };
        for _ in 0..input.u32()? {
            snapshot.positions.push(Offset(input.i64()?));
        }
        while input.remaining() > 0 {
            let len = input.u32()? as usize;
            snapshot.catalog.apply(Event::decode(&input.bytes(len)?)?);
        }
        Ok(snapshot)
    }
}

fn checksum(bytes: &[u8]) -> [u8; 4] {
    logbus_wire::batch::crc32c(bytes).to_be_bytes()
}
