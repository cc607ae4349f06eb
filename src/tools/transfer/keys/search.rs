//! Finds the partitions that have a key.

use std::collections::BTreeSet;

use super::is_read_denied;
use crate::fetch::{Chunk, Fetcher, batch_error, log_offsets};
use logbus_client::{At, BoxFuture, Cluster, OffsetAt};
use logbus_ops::Result;

/// Where a topic has a key.
#[derive(Debug, Default)]
pub struct KeyPlaces {
    /// The partitions that have exactly these bytes as a key.
    pub partitions: BTreeSet<i32>,
    /// The IDs of other schemas under which the key has a value. For compaction, those are other keys.
    pub other_schemas: BTreeSet<u32>,
}

/// Reads a whole topic, including its open transactions. Returns `None` if ACLs deny that.
///
/// # Errors
/// Fails if a partition cannot be read, because it may have the key.
pub fn partitions_with_key<'f>(
    cluster: &'f Cluster,
    topic: &'f str,
    key: &'f [u8],
) -> BoxFuture<'f, Result<Option<KeyPlaces>>> {
    Box::pin(async move {
        if is_read_denied(cluster, topic).await? {
            return Ok(None);
        }

        let indexes = cluster.topic(topic, false).await?.partitions.into_iter().map(|partition| partition.index);
        let partitions: Vec<At> = indexes.map(|index| (topic.to_owned(), index)).collect();
        let starts = log_offsets(cluster, &partitions, OffsetAt::Earliest).await?;
        let ends = log_offsets(cluster, &partitions, OffsetAt::Latest).await?;
        let ranges = ends.into_iter().map(|(at, end)| (at.clone(), starts.get(&at).copied().unwrap_or(0)..end));

        let mut fetcher = Fetcher::new(cluster, ranges.collect()).with_whole_batches().with_uncommitted_records();
        let mut found = KeyPlaces::default();
        let mut scratch = Vec::new();
        while let Some(chunks) = fetcher.next().await? {
            for chunk in &chunks {
                found.add(chunk, key, &mut scratch)?;
            }
        }
        Ok(Some(found))
    })
}

impl KeyPlaces {
    fn add(&mut self, chunk: &Chunk, key: &[u8], scratch: &mut Vec<u8>) -> Result<()> {
        for batch in &chunk.batches {
            let invalid = |source| batch_error(&chunk.at, batch.header.base_offset.0, source);
            for record in batch.records(scratch).map_err(invalid)? {
                let record = record.map_err(invalid)?;
                let Some(stored) = record.key else { continue };

                if stored == key {
                    self.partitions.insert(chunk.at.1);
                } else if let Some(id) = schema_id_of_same_payload(stored, key) {
                    _ = if record.value.is_some() {
                        self.other_schemas.insert(id)
                    } else {
                        self.other_schemas.remove(&id)
                    };
                }
            }
        }
        Ok(())
    }
}

/// Returns the schema ID of `stored` if it differs from `key` only in that ID.
fn schema_id_of_same_payload(stored: &[u8], key: &[u8]) -> Option<u32> {
    match (stored, key) {
        ([0, a, b, c, d, payload @ ..], [0, _, _, _, _, wanted @ ..]) if payload == wanted => {
            Some(u32::from_be_bytes([*a, *b, *c, *d]))
        }
        _ => None,
    }
}
