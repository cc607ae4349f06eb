//! Addresses and messages of the simulated processes. A response repeats the id of its request.

use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, Uuid};
use logbus_state::controller::HeartbeatReply;
use logbus_state::replication::Position;
use logbus_wire::messages::alter_partition::{AlterPartitionRequest, AlterPartitionResponse};
use logbus_wire::messages::assign_replicas_to_dirs::AssignReplicasToDirsRequest;
use logbus_wire::messages::replica_log_info::{DelayReport, ReplicaLogInfo};

use super::broker::LeaderLog;
use super::log::Batch;
use super::network::{Delivery, Machine};
use super::raft::{Entry, RaftMessage};

/// The address of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Addr {
    /// A controller, by its index in the quorum.
    Controller(usize),
    /// A broker, by its index. Broker `n` has the id `n + 1`.
    Broker(usize),
    /// A client.
    Client(usize),
}

/// The placement of processes on machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Topology {
    /// Number of brokers.
    pub brokers: usize,
    /// Number of log directories of each broker.
    pub log_dirs: usize,
    /// Number of controllers.
    pub controllers: usize,
    /// Whether the first brokers' machines run the controllers too (`process.roles=broker,controller`).
    pub combined: bool,
    /// Number of clients, each on its own machine.
    pub clients: usize,
}

impl Topology {
    /// Returns the number of cluster machines. Client machines have higher indexes.
    pub(crate) const fn nodes(&self) -> usize {
        if self.combined { self.brokers } else { self.brokers + self.controllers }
    }

    /// Returns the number of machines, including those of clients.
    pub(crate) const fn machines(&self) -> usize {
        self.nodes() + self.clients
    }

    /// Returns the machine of a process.
    pub const fn machine(&self, addr: Addr) -> Machine {
        match addr {
            Addr::Broker(at) => at,
            Addr::Controller(at) => {
                if self.combined {
                    at
                } else {
                    self.brokers + at
                }
            }
            Addr::Client(at) => self.nodes() + at,
        }
    }

    /// Returns the index of the broker on a machine.
    pub(crate) fn broker_on(&self, machine: Machine) -> Option<usize> {
        (machine < self.brokers).then_some(machine)
    }

    /// Returns the index of the controller on a machine.
    pub(crate) fn controller_on(&self, machine: Machine) -> Option<usize> {
        let at = if self.combined { Some(machine) } else { machine.checked_sub(self.brokers) };
        at.filter(|at| *at < self.controllers)
    }
}

/// Returns the id of the broker with this index.
pub(crate) const fn broker_id(at: usize) -> BrokerId {
    BrokerId(at as i32 + 1)
}

/// Returns the index of a broker, if the id is valid.
pub(crate) fn broker_index(id: BrokerId) -> Option<usize> {
    usize::try_from(id.get() - 1).ok()
}

/// Returns the ID of a broker's log directory, after its disk was replaced `generation` times.
pub(crate) const fn directory_id(broker: BrokerId, generation: u32, dir: usize) -> Uuid {
    Uuid(800 + 10_000 * generation as u128 + 100 * dir as u128 + broker.get() as u128)
}

/// The index of a partition of the simulated topic.
pub type PartIndex = usize;

/// One partition of a follower's fetch.
#[derive(Clone, Copy, Debug)]
pub struct FetchPartition {
    /// The partition.
    pub part: PartIndex,
    /// The follower's fetch position.
    pub position: Position,
}

/// One partition of the response to a follower's fetch.
#[derive(Clone, Debug)]
pub struct FetchedPartition {
    /// The partition.
    pub part: PartIndex,
    /// The fetch position from the request.
    pub position: Position,
    /// The error.
    pub error: ErrorCode,
    /// The epoch and offset at which the logs diverge.
    pub diverging: Option<(LeaderEpoch, Offset)>,
    /// The leader's high watermark.
    pub high_watermark: Offset,
    /// The leader's log start offset.
    pub log_start: Offset,
    /// Records.
    pub batches: Vec<Batch>,
}

/// A request or response.
#[derive(Clone, Debug)]
pub enum Message {
    /// Between controllers.
    Raft(RaftMessage),
    /// A broker registers (BrokerRegistration).
    Register {
        /// Request id.
        id: u64,
        /// The broker.
        broker: BrokerId,
        /// A new value at each start.
        incarnation: u64,
        /// The previous broker epoch after a clean shutdown, otherwise -1.
        previous_epoch: i64,
        /// The IDs of its log directories.
        log_dirs: Vec<Uuid>,
    },
    /// Response with the broker epoch.
    Registered {
        /// Request id.
        id: u64,
        /// The epoch or an error.
        result: Result<i64, ErrorCode>,
    },
    /// A broker heartbeat (BrokerHeartbeat).
    Heartbeat {
        /// Request id.
        id: u64,
        /// The broker.
        broker: BrokerId,
        /// Its epoch.
        epoch: i64,
        /// The broker's metadata offset.
        offset: Offset,
        /// Whether the broker requests a controlled shutdown.
        want_shut_down: bool,
        /// The log directory that has failed.
        offline_dir: Option<Uuid>,
        /// The broker's logs of the partitions without a leader.
        logs: Vec<ReplicaLogInfo>,
        /// The broker's delays, which the world adds when the heartbeat is sent.
        delays: Option<Box<DelayReport>>,
    },
    /// Response to `Heartbeat`.
    HeartbeatResponse {
        /// Request id.
        id: u64,
        /// The response or an error.
        result: Result<HeartbeatReply, ErrorCode>,
    },
    /// A leader proposes ISR changes (AlterPartition).
    Alter {
        /// Request id.
        id: u64,
        /// The request.
        request: Box<AlterPartitionRequest>,
    },
    /// Response to `Alter`.
    Altered {
        /// Request id.
        id: u64,
        /// The response or an error.
        result: Result<Box<AlterPartitionResponse>, ErrorCode>,
    },
    /// A broker reports the log directories of its replicas (AssignReplicasToDirs).
    AssignDirs {
        /// Request id.
        id: u64,
        /// The request.
        request: Box<AssignReplicasToDirsRequest>,
    },
    /// Response to `AssignDirs`.
    DirsAssigned {
        /// Request id.
        id: u64,
        /// The error of the whole request.
        error: Option<ErrorCode>,
    },
    /// An observer fetches metadata records (Fetch of `__cluster_metadata`).
    MetadataFetch {
        /// Request id.
        id: u64,
        /// The fetch offset.
        from: usize,
    },
    /// Response with the committed records from that offset.
    MetadataFetched {
        /// Request id.
        id: u64,
        /// The first one's offset.
        from: usize,
        /// The records; `None` from a controller that is not active.
        entries: Option<Vec<Entry>>,
        /// The leader, if known.
        leader: Option<usize>,
    },
    /// A follower fetches (Fetch with a replica id).
    ReplicaFetch {
        /// Request id.
        id: u64,
        /// The follower.
        follower: BrokerId,
        /// Its broker epoch.
        broker_epoch: i64,
        /// The partitions to fetch.
        wants: Vec<FetchPartition>,
    },
    /// Response to `ReplicaFetch`.
    ReplicaFetched {
        /// Request id.
        id: u64,
        /// By partition.
        got: Vec<FetchedPartition>,
    },
    /// A follower or consumer requests a partition's start or end offset (ListOffsets).
    ListOffsets {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// The leader epoch that the sender knows.
        epoch: LeaderEpoch,
        /// Whether to return the end offset instead of the start offset.
        end: bool,
    },
    /// Response to `ListOffsets`.
    ListOffsetsResponse {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// The leader epoch from the request.
        epoch: LeaderEpoch,
        /// Offset or error.
        result: Result<Offset, ErrorCode>,
    },
    /// A follower that starts from the bucket requests the leader's offsets and epochs.
    DescribeLog {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// The leader epoch that the follower knows.
        epoch: LeaderEpoch,
    },
    /// Response to `DescribeLog`.
    LogDescribed {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// The log; `None` from a broker that is not the leader in that epoch.
        log: Option<Box<LeaderLog>>,
    },
    /// A client requests the partition leaders (Metadata).
    Metadata {
        /// Request id.
        id: u64,
    },
    /// Response with the leader and leader epoch of each partition.
    MetadataResponse {
        /// Request id.
        id: u64,
        /// By partition.
        leaders: Vec<(Option<usize>, LeaderEpoch)>,
    },
    /// A producer sends a batch with acks=all (Produce).
    Produce {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// The batch.
        batch: Batch,
    },
    /// Response to `Produce`.
    Produced {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// First offset, or error.
        result: Result<Offset, ErrorCode>,
    },
    /// A consumer fetches (Fetch).
    Fetch {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// The fetch offset.
        offset: Offset,
        /// The leader epoch that the consumer knows.
        epoch: LeaderEpoch,
        /// Maximum number of batches.
        max: usize,
    },
    /// Response to `Fetch`.
    Fetched {
        /// Request id.
        id: u64,
        /// The partition.
        part: PartIndex,
        /// High watermark, leader epoch and records, or an error.
        result: Result<(Offset, LeaderEpoch, Vec<Batch>), ErrorCode>,
    },
}

impl Message {
    /// Returns the delivery semantics of this message.
    pub(crate) const fn class(&self) -> Delivery {
        match self {
            Message::Raft(_) | Message::Heartbeat { .. } | Message::Alter { .. } => Delivery::Single,
            Message::Produce { .. } => Delivery::Pipelined,
            _ => Delivery::Connection,
        }
    }

    /// Returns a number for the message type, used in the fingerprint of a run.
    pub(crate) const fn kind(&self) -> u64 {
        match self {
            Message::Raft(RaftMessage::RequestVote { .. }) => 1,
            Message::Raft(RaftMessage::Vote { .. }) => 2,
            Message::Raft(RaftMessage::Append { .. }) => 3,
            Message::Raft(RaftMessage::Appended { .. }) => 4,
            Message::Register { .. } => 5,
            Message::Registered { .. } => 6,
            Message::Heartbeat { .. } => 7,
            Message::HeartbeatResponse { .. } => 8,
            Message::Alter { .. } => 9,
            Message::Altered { .. } => 10,
            Message::MetadataFetch { .. } => 11,
            Message::MetadataFetched { .. } => 12,
            Message::ReplicaFetch { .. } => 13,
            Message::ReplicaFetched { .. } => 14,
            Message::ListOffsets { .. } => 15,
            Message::ListOffsetsResponse { .. } => 16,
            Message::Metadata { .. } => 17,
            Message::MetadataResponse { .. } => 18,
            Message::Produce { .. } => 19,
            Message::Produced { .. } => 20,
            Message::Fetch { .. } => 21,
            Message::Fetched { .. } => 22,
            Message::AssignDirs { .. } => 23,
            Message::DirsAssigned { .. } => 24,
            Message::DescribeLog { .. } => 25,
            Message::LogDescribed { .. } => 26,
        }
    }
}
