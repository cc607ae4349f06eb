//! Looks up offsets, either in the whole cluster or on one broker.

use std::collections::BTreeMap;

use logbus_client::{At, ClientError, Cluster, Connection, Isolation, OffsetAt};
use logbus_model::{CollectRows, ErrorCode};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

/// The broker's time limit for looking up an offset in tiered storage.
const LOOKUP_TIMEOUT_MS: i32 = 5_000;

/// An offset of each partition, or the reason why it is unknown.
pub(crate) struct Lookup(BTreeMap<At, Result<i64, ErrorCode>>);

impl Lookup {
    pub(crate) fn of(&self, at: &At) -> Result<i64, ErrorCode> {
        self.0.get(at).copied().unwrap_or(Err(ErrorCode::UnknownServerError))
    }
}

/// The brokers that report the offsets.
#[derive(Clone, Copy)]
pub enum Leaders<'a> {
    /// The current leader of each partition. A lookup is retried during an election.
    All(&'a Cluster),
    /// One broker, without retries.
    One {
        /// The connection to it.
        connection: &'a Connection,
        /// The leader epoch that each partition must be in.
        epochs: &'a BTreeMap<At, i32>,
    },
}

impl Leaders<'_> {
    pub(crate) async fn look_up(
        self,
        partitions: &[At],
        kind: OffsetAt,
        isolation: Isolation,
    ) -> Result<Lookup, ClientError> {
        let found = match self {
            _ if partitions.is_empty() => BTreeMap::new(),
            Leaders::All(cluster) => {
                let wanted: Vec<_> = partitions.iter().map(|at| (at.clone(), kind)).collect();
                let found = cluster.list_offsets(wanted, isolation).await?;
                found.into_iter().map(|(at, found)| (at, found.map(|found| found.offset))).to_map()
            }
            Leaders::One { connection, epochs } => {
                let mut found = BTreeMap::new();
                for topic in connection.send(&request(partitions, epochs, kind, isolation)).await?.topics {
                    for partition in topic.partitions {
                        let code = ErrorCode::from_code(partition.error_code);
                        let offset = if code.is_ok() { Ok(partition.offset) } else { Err(code) };
                        found.insert((topic.name.clone(), partition.partition_index), offset);
                    }
                }
                found
            }
        };
        Ok(Lookup(found))
    }
}

fn request(partitions: &[At], epochs: &BTreeMap<At, i32>, kind: OffsetAt, isolation: Isolation) -> ListOffsetsRequest {
    let partition = |at: &At| ListOffsetsPartition {
        partition_index: at.1,
        current_leader_epoch: epochs.get(at).copied().unwrap_or(-1),
        timestamp: kind.timestamp(),
    };
    let topic =
        |all: &[At]| ListOffsetsTopic { name: all[0].0.clone(), partitions: all.iter().map(partition).collect() };
    ListOffsetsRequest {
        replica_id: -1,
        isolation_level: isolation as i8,
        topics: partitions.chunk_by(|one, other| one.0 == other.0).map(topic).collect(),
        timeout_ms: LOOKUP_TIMEOUT_MS,
    }
}
