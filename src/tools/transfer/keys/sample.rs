//! Reads the newest keys of a few partitions, in two round trips.

use std::time::Duration;

use tokio::time::timeout;

use super::{KeySample, is_read_denied};
use crate::fetch::Batch;
use logbus_client::{At, BoxFuture, Cluster, FetchOptions, FetchOutcome, Isolation, OffsetAt, PartitionFetch};
use logbus_ops::Result;
use logbus_tasks::JoinSet;
use logbus_wire::batch::batches;

/// Maximum number of partitions whose offsets are looked up.
const MAX_LOOKUPS: usize = 256;
const MAX_PARTITIONS: usize = 8;
const OFFSETS_PER_PARTITION: i64 = 64;
/// A broker returns the first batch even if it is larger.
const BYTES_PER_PARTITION: i32 = 64 << 10;
/// A leader that has just died must not hold up the records for other partitions.
const TIMEOUT: Duration = Duration::from_secs(5);

impl KeySample {
    /// Samples a topic. What cannot be read is left out, because a producer needs no ACL for it.
    pub fn take<'f>(cluster: &'f Cluster, topic: &'f str) -> BoxFuture<'f, KeySample> {
        Box::pin(async move {
            let count = cluster.topic(topic, false).await.map_or(1, |topic| topic.partitions.len() as i32);
            let mut sample = KeySample::new(count);
            if count > 1 {
                let _ = timeout(TIMEOUT, fill(&mut sample, cluster, topic, count)).await;
            }
            sample
        })
    }
}

async fn fill(sample: &mut KeySample, cluster: &Cluster, topic: &str, count: i32) -> Result<()> {
    let online = (0..count).filter(|&index| cluster.leader(topic, index).is_some());
    let partitions: Vec<At> = spread(online.map(|index| (topic.to_owned(), index)).collect(), MAX_LOOKUPS);
    let look_up = |kind| {
        let wanted = Vec::from_iter(partitions.iter().map(|at| (at.clone(), kind)));
        cluster.list_offsets(wanted, Isolation::ReadUncommitted)
    };
    let (is_denied, starts, ends) =
        tokio::join!(is_read_denied(cluster, topic), look_up(OffsetAt::Earliest), look_up(OffsetAt::Latest));
    if is_denied? {
        return Ok(());
    }

    let (starts, ends) = (starts?, ends?);
    let newest = |at: &At| {
        let end = ends.get(at)?.as_ref().ok()?.offset;
        let from = starts.get(at)?.as_ref().ok()?.offset.max(end - OFFSETS_PER_PARTITION);
        (from < end).then(|| (at.clone(), from))
    };

    // Each partition gets its own request, because only the first batch of a response may exceed the limit.
    let mut fetches = JoinSet::new();
    for (at, from) in spread(partitions.iter().filter_map(newest).collect(), MAX_PARTITIONS) {
        let cluster = cluster.clone();
        fetches.spawn(async move { (at.1, keys_from(&cluster, at, from).await.unwrap_or_default()) });
    }
    while let Some(Ok((partition, keys))) = fetches.join_next().await {
        keys.iter().for_each(|key| sample.add(key, partition));
    }
    Ok(())
}

/// Returns at most `max` of the items, at even distances.
fn spread<T>(items: Vec<T>, max: usize) -> Vec<T> {
    let step = items.len().div_ceil(max).max(1);
    items.into_iter().step_by(step).collect()
}

/// Returns the keys of one fetch. Aborted records count too, because the same partitioner placed them.
async fn keys_from(cluster: &Cluster, at: At, from: i64) -> Option<Vec<Vec<u8>>> {
    let leader = cluster.leader(&at.0, at.1)?;
    let wanted = vec![PartitionFetch::new(at, from, BYTES_PER_PARTITION)];
    let (_, outcome) = cluster.fetch(leader, wanted, FetchOptions::default()).await.ok()?.partitions.pop()?;
    let FetchOutcome::Records { data, .. } = outcome else { return None };
    let fetched = data.records?;

    let mut keys = Vec::new();
    let mut scratch = Vec::new();
    for (header, bytes) in batches(&fetched).map_while(Result::ok).filter(|(header, _)| !header.is_control()) {
        let batch = Batch { header, bytes: fetched.slice_ref(bytes) };
        let records = batch.records(&mut scratch).ok()?.map_while(Result::ok);
        keys.extend(records.filter(|record| record.offset.0 >= from).filter_map(|record| Some(record.key?.to_vec())));
    }
    keys.truncate(OFFSETS_PER_PARTITION as usize);
    Some(keys)
}
