//! Finds when replicas left the ISR. Only the metadata log records the time of each ISR change, and the active
//! controller serves it to any client that reaches its listener.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use super::OutOfSync;
use crate::quorum::Quorum;
use logbus_client::{Cluster, Connection};
use logbus_model::{CollectRows as _, Uuid};
use logbus_offline::metadata_tree::{MetadataBatch, TreeError};
use logbus_wire::batch::{BatchError, batches};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use logbus_wire::records::metadata::MetadataRecord;

/// Timeout for the controller. It is short because a firewall often blocks the operator from reaching it.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Number of records to read per step, going backwards from the end of the log.
const RECORDS_PER_STEP: i64 = 5_000;
/// Maximum number of steps. Older ISR changes are not found.
const MAX_STEPS: usize = 40;
/// Maximum size of a fetch response.
const FETCH_BYTES: i32 = 4 << 20;

/// Fills in when each replica left the ISR, if the log shows it. `topics` maps topic names to IDs.
pub(super) async fn fill(cluster: &Cluster, quorum: &Quorum, topics: &BTreeMap<String, Uuid>, rows: &mut [OutOfSync]) {
    let Some(connection) = connect_to_leader(cluster, quorum).await else { return };

    let replica_of = |row: &OutOfSync| {
        Some(Replica { topic: *topics.get(&row.topic)?, partition: row.partition, broker: row.replica })
    };
    let mut search = Search::for_replicas(rows.iter().filter_map(replica_of));

    let mut end = quorum.high_watermark;
    for _ in 0..MAX_STEPS {
        let from = (end - RECORDS_PER_STEP).max(0);
        let Some(LogRange { start, records }) = read(&connection, quorum, from, end).await else { break };
        for (time, record) in records.iter().rev() {
            search.visit(*time, record);
        }

        if search.is_done() || start == 0 || start >= end {
            break;
        }
        end = start;
    }

    for row in rows {
        row.since_ms = replica_of(row).and_then(|replica| search.found.get(&replica).copied());
    }
}

async fn connect_to_leader(cluster: &Cluster, quorum: &Quorum) -> Option<Connection> {
    let leader = quorum.nodes.iter().find(|node| node.id == quorum.leader_id)?;
    let (_, address) = leader.endpoints.first()?.split_once("://")?;

    let mut config = cluster.config().clone();
    config.set_timeout(cluster.extend_for_latency(TIMEOUT));
    Connection::open(address, &config).await.ok()
}

/// Consecutive records of the metadata log.
struct LogRange {
    /// The offset at which they start.
    start: i64,
    /// The records, each with its timestamp.
    records: Vec<(i64, MetadataRecord)>,
}

/// Reads the records in `from..end`. The log may start after `from`.
async fn read(connection: &Connection, quorum: &Quorum, from: i64, end: i64) -> Option<LogRange> {
    let mut start = from;
    let mut next = from;
    let mut records = Vec::new();
    let mut scratch = Vec::new();

    while next < end {
        let data = fetch(connection, quorum, next).await?;
        if data.snapshot_id.end_offset > next {
            // A snapshot has replaced the older records.
            start = data.snapshot_id.end_offset;
            next = start;
            continue;
        }

        let bytes = data.records.filter(|bytes| !bytes.is_empty())?;
        for batch in batches(&bytes) {
            let (header, batch) = batch.ok()?;
            next = header.next_offset().get();

            let batch_error = |error: BatchError| TreeError::Batch { position: 0, reason: error.to_string() };
            let batch = MetadataBatch::read(header, batch, &mut scratch, batch_error).ok()?;
            for (offset, time, record) in batch.into_iter().flat_map(|batch| batch.records) {
                if (start..end).contains(&offset) {
                    records.push((time, record));
                }
            }
        }
    }
    Some(LogRange { start, records })
}

async fn fetch(connection: &Connection, quorum: &Quorum, from: i64) -> Option<PartitionData> {
    let partition = FetchPartition {
        partition: 0,
        current_leader_epoch: quorum.leader_epoch,
        fetch_offset: from,
        // All committed records are below the end offset of the current epoch.
        last_fetched_epoch: quorum.leader_epoch,
        partition_max_bytes: FETCH_BYTES,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        topic: crate::quorum::METADATA_TOPIC.to_owned(),
        topic_id: Uuid::METADATA_TOPIC,
        partitions: vec![partition],
    };
    let request = FetchRequest {
        cluster_id: Some(quorum.cluster_id.clone()),
        max_bytes: FETCH_BYTES,
        topics: vec![topic],
        ..FetchRequest::default()
    };
    let response = connection.send(&request).await.ok()?;

    let data = response.responses.into_iter().next()?.partitions.into_iter().next()?;
    if response.error_code != 0 || data.error_code != 0 || data.diverging_epoch.epoch >= 0 {
        return None;
    }
    Some(data)
}

/// A replica. The order of the fields keeps the replicas of a partition together.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Replica {
    topic: Uuid,
    partition: i32,
    broker: i32,
}

/// A backward search of the log, until each replica is found in the ISR or is first assigned.
#[derive(Default)]
struct Search {
    /// The unresolved replicas, each with the time of the oldest record so far that shows it out of sync.
    pending: BTreeMap<Replica, Option<i64>>,
    found: HashMap<Replica, i64>,
}

impl Search {
    fn for_replicas(replicas: impl Iterator<Item = Replica>) -> Search {
        Search { pending: replicas.map(|replica| (replica, None)).to_map(), found: HashMap::new() }
    }

    fn is_done(&self) -> bool {
        self.pending.is_empty()
    }

    fn visit(&mut self, time: i64, record: &MetadataRecord) {
        let (topic, partition, isr, adding) = match record {
            MetadataRecord::PartitionRecord(new) => (new.topic_id, new.partition_id, Some(&new.isr), None),
            MetadataRecord::PartitionChangeRecord(change) => {
                (change.topic_id, change.partition_id, change.isr.as_ref(), change.adding_replicas.as_ref())
            }
            _ => return,
        };
        let is_new_partition = matches!(record, MetadataRecord::PartitionRecord(_));

        let first = Replica { topic, partition, broker: i32::MIN };
        let last = Replica { topic, partition, broker: i32::MAX };
        let replicas: Vec<Replica> = self.pending.range(first..=last).map(|(replica, _)| *replica).collect();

        for replica in replicas {
            // A change that leaves the ISR as it is does not list it.
            let is_in_sync = isr.map(|isr| isr.contains(&replica.broker));
            let is_assigned = is_new_partition || adding.is_some_and(|adding| adding.contains(&replica.broker));
            if is_in_sync == Some(false) || (is_assigned && is_in_sync.is_none()) {
                self.pending.insert(replica, Some(time));
            }

            // Older records do not matter once the replica is in sync or first appears.
            if is_in_sync == Some(true) || is_assigned {
                let since = self.pending.remove(&replica).flatten();
                self.found.extend(since.map(|since| (replica, since)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::records::metadata::{PartitionChangeRecord, PartitionRecord};

    const TOPIC: Uuid = Uuid(1000);

    fn isr(ids: &[i32]) -> MetadataRecord {
        changed(|record| record.isr = Some(ids.to_vec()))
    }

    fn changed(change: impl Fn(&mut PartitionChangeRecord)) -> MetadataRecord {
        let mut record = PartitionChangeRecord { topic_id: TOPIC, partition_id: 0, ..PartitionChangeRecord::default() };
        change(&mut record);
        MetadataRecord::PartitionChangeRecord(record)
    }

    /// Returns when broker 3 left the ISR, in a log whose records are one second apart.
    fn since(log: &[MetadataRecord]) -> Option<i64> {
        let replica = Replica { topic: TOPIC, partition: 0, broker: 3 };
        let mut search = Search::for_replicas([replica].into_iter());
        for (n, record) in log.iter().enumerate().rev() {
            search.visit(1_000 * n as i64, record);
        }
        search.found.get(&replica).copied()
    }

    #[test]
    fn finds_the_latest_removal_from_the_isr() {
        let other = changed(|record| record.leader = 2);
        let log = [isr(&[1, 2]), isr(&[1, 2, 3]), isr(&[1, 2]), other, isr(&[2])];
        assert_eq!(since(&log), Some(2_000));
    }

    #[test]
    fn a_replica_that_was_never_in_sync_counts_from_its_assignment() {
        let made = PartitionRecord { topic_id: TOPIC, partition_id: 0, isr: vec![1], ..PartitionRecord::default() };
        assert_eq!(since(&[MetadataRecord::PartitionRecord(made), isr(&[1, 2])]), Some(0));
        let added = changed(|record| record.adding_replicas = Some(vec![3]));
        assert_eq!(since(&[isr(&[1]), added, isr(&[1, 2])]), Some(1_000));
    }

    #[test]
    fn changes_before_the_log_start_are_unknown() {
        assert_eq!(since(&[isr(&[1, 2]), isr(&[1])]), None);
    }
}
