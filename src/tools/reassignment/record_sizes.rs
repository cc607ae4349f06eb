//! Measures the bytes per record from the headers of a topic's newest batches. Unlike the size of a log, that does not
//! depend on what compaction, retention or tiered storage have removed.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use futures_util::future::join_all;
use tokio::time::{Instant, timeout_at};

use crate::traffic::TIMEOUT;
use logbus_client::{At, Cluster, FetchOptions, PartitionFetch};
use logbus_model::SortRows as _;
use logbus_wire::batch::BatchHeader;
use logbus_wire::messages::fetch::FetchResponse;

/// The number of a topic's busiest partitions that are sampled.
const PARTITIONS_PER_TOPIC: usize = 3;
const OFFSETS_PER_PARTITION: i64 = 200;
const BYTES_PER_PARTITION: i32 = 256 << 10;
const PARTITIONS_PER_REQUEST: usize = 64;

/// Returns the bytes per record of each topic that could be read. `recent` has the offsets of the recent records, and is
/// sorted by topic. A transaction marker counts as a record, because it has an offset too.
pub(crate) async fn sample(cluster: &Cluster, recent: &[(&At, Range<i64>)]) -> BTreeMap<String, f64> {
    let mut chosen = Vec::new();
    for topic in recent.chunk_by(|a, b| a.0.0 == b.0.0) {
        let mut busiest = Vec::from_iter(topic.iter().filter(|(_, offsets)| !offsets.is_empty()));
        busiest.sort_rows_by_key(|(_, offsets)| Reverse(offsets.end - offsets.start));
        let newest = |(at, offsets): &(&At, Range<i64>)| {
            let offset = offsets.start.max(offsets.end - OFFSETS_PER_PARTITION);
            PartitionFetch::new((*at).clone(), offset, BYTES_PER_PARTITION)
        };
        chosen.extend(busiest.into_iter().take(PARTITIONS_PER_TOPIC).map(newest));
    }
    let (by_leader, _) = cluster.by_leader(chosen, |fetch| (&fetch.at.0, fetch.at.1));
    let max_bytes = BYTES_PER_PARTITION * PARTITIONS_PER_REQUEST as i32;
    let options = FetchOptions { max_bytes, timeout: Some(TIMEOUT), ..Default::default() };
    let deadline = Instant::now() + TIMEOUT;
    let from_leader = async |(leader, partitions): (i32, Vec<PartitionFetch>)| {
        let mut found = Vec::new();
        for chunk in partitions.chunks(PARTITIONS_PER_REQUEST) {
            let Ok(Ok(response)) = timeout_at(deadline, cluster.fetch_once(leader, chunk, options)).await else {
                break;
            };
            found.extend(totals(&response));
        }
        found
    };
    let mut sums = BTreeMap::<String, (usize, usize)>::new();
    for (topic, (bytes, records)) in join_all(by_leader.into_iter().map(from_leader)).await.into_iter().flatten() {
        let sum = sums.entry(topic).or_default();
        *sum = (sum.0 + bytes, sum.1 + records);
    }
    let known = sums.into_iter().filter(|(_, (_, records))| *records > 0);
    known.map(|(topic, (bytes, records))| (topic, bytes as f64 / records as f64)).collect()
}

fn totals(response: &FetchResponse) -> Vec<(String, (usize, usize))> {
    let partitions = response.responses.iter().flat_map(|topic| topic.partitions.iter().map(|p| (&topic.topic, p)));
    partitions.filter_map(|(topic, p)| Some((topic.clone(), bytes_and_records(p.records.as_ref()?)))).collect()
}

/// The header of a batch that the fetch size has cut off still has both figures.
fn bytes_and_records(mut data: &[u8]) -> (usize, usize) {
    let mut bytes = 0;
    let mut records = 0;
    while let Ok(header) = BatchHeader::parse(data) {
        if let Ok(count @ 1..) = usize::try_from(header.record_count) {
            (bytes, records) = (bytes + header.size_in_bytes(), records + count);
        }
        data = data.get(header.size_in_bytes()..).unwrap_or_default();
    }
    (bytes, records)
}
