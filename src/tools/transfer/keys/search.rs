//! Finds the partitions that have a key.

use std::collections::BTreeSet;

use super::is_read_denied;
use crate::fetch::{Chunk, Fetcher, batch_error, log_offsets};
use logbus_client::{At, BoxFuture, Cluster, OffsetAt};
use logbus_ops::Result;

/// Reads a whole topic, including its open transactions. Returns `None` if ACLs deny that.
///
/// # Errors
/// Fails if a partition cannot be read, because it may have the key.
pub fn partitions_with_key<'f>(
    cluster: &'f Cluster,
    topic: &'f str,
    key: &'f [u8],
) -> BoxFuture<'f, Result<Option<BTreeSet<i32>>>> {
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
        let mut found = BTreeSet::new();
        let mut scratch = Vec::new();
        while let Some(chunks) = fetcher.next().await? {
            for chunk in &chunks {
                if !found.contains(&chunk.at.1) && has_key(chunk, key, &mut scratch)? {
                    found.insert(chunk.at.1);
                }
            }
        }
        Ok(Some(found))
    })
}

fn has_key(chunk: &Chunk, key: &[u8], scratch: &mut Vec<u8>) -> Result<bool> {
    for batch in &chunk.batches {
        let invalid = |source| batch_error(&chunk.at, batch.header.base_offset.0, source);
        for record in batch.records(scratch).map_err(invalid)? {
            if record.map_err(invalid)?.key == Some(key) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}
