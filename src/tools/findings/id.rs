//! The stable IDs of findings and health checks. Alerts and scripts match on these names, so a released name never changes.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

macro_rules! kinds {
    ($($(#[$doc:meta])* $variant:ident = $name:literal $(in $check:ident)?,)*) => {
        /// A kind of problem.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $($(#[$doc])* $variant,)*
        }

        impl Kind {
            /// All kinds.
            pub const ALL: &[Kind] = &[$(Kind::$variant,)*];

            /// Returns the name in IDs, JSON and metrics.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Kind::$variant => $name,)*
                }
            }

            /// Returns the health check that its findings are listed under. Only pollers find the kinds without one.
            pub const fn check(self) -> Option<CheckId> {
                match self {
                    $($(Kind::$variant => Some(CheckId::$check),)?)*
                    _ => None,
                }
            }
        }
    };
}

// Each row is a kind, its name, and its health check.
kinds! {
    /// No broker responds.
    ClusterUnreachable = "cluster-unreachable",
    /// No controller is active.
    NoController = "no-controller" in Controller,
    /// A broker is unreachable, fenced or not registered.
    BrokerDown = "broker-down" in FencedBrokers,
    /// A broker's advertised address leads nowhere, or to another broker.
    WrongAddress = "wrong-address" in Addresses,
    /// A broker has an offline log directory.
    LogDirOffline = "log-dir-offline" in OfflineDirs,
    /// A partition has lost committed records.
    RecordsLost = "records-lost" in LostRecords,
    /// A broker has set records aside for a reason that needs attention.
    RecordsSetAside = "records-set-aside" in SetAside,
    /// A broker has detected corruption in its replica of a partition.
    SegmentCorrupt = "segment-corrupt" in CorruptSegments,
    /// A partition's end offset went backward. Only a poller can see that.
    EndOffsetRewound = "end-offset-rewound" in LostRecords,
    /// A broker's disk usage is above the limit.
    DiskFull = "disk-full" in Disk,
    /// A broker's disk is forecast to be full.
    DiskFilling = "disk-filling",
    /// A running broker has out-of-sync replicas.
    ReplicasLagging = "replicas-lagging" in UnderReplicated,
    /// The followers of a running leader cannot fetch from it.
    ReplicationBlocked = "replication-blocked" in UnderReplicated,
    /// A broker stores records so slowly that producers wait for it, or not at all.
    SlowBroker = "slow-broker" in SlowBrokers,
    /// Requests have been waiting for a broker's request memory for seconds.
    RequestMemoryExhausted = "request-memory-exhausted" in SlowBrokers,
    /// A test record could not be written and read through some brokers.
    ProbeFailed = "probe-failed" in Probe,
    /// A client's writes keep being refused.
    ProducerRefused = "producer-refused" in Producers,
    /// A quota keeps delaying a client's writes.
    ProducerThrottled = "producer-throttled" in Producers,
    /// Partitions have no leader although their brokers are running.
    PartitionsOffline = "partitions-offline" in Offline,
    /// The controller waits for replicas that may have more records, before it elects a running one.
    RecoveryWaiting = "recovery-waiting" in UncleanRecovery,
    /// The controller cannot compare the replicas' logs after a power cut, although a node runs logbus.
    PowerCutProtectionOff = "power-cut-protection-off" in PowerCutProtection,
    /// Partitions have fewer replicas than `min.insync.replicas`.
    UnderMinIsr = "under-min-isr" in UnderMinIsr,
    /// ACLs hide groups that a poller used to see.
    GroupsHidden = "groups-hidden" in Groups,
    /// A poller has been unable to fetch a group's offsets for minutes.
    GroupUnknown = "group-unknown" in Groups,
    /// A group has members and records to read, and has never committed. It may be healthy, so it starts no alert.
    GroupNoCommits = "group-no-commits" in Groups,
    /// A group that is neither a known service nor a job is beyond its limit. This is a guess, so it starts no alert.
    GroupUndeclared = "group-undeclared" in Groups,
    /// A group that should be running has a lag and no consumer.
    GroupStopped = "group-stopped" in Groups,
    /// A group consumes more slowly than records arrive.
    GroupFallingBehind = "group-falling-behind" in Groups,
    /// A group has consumers and a lag, but does not advance.
    GroupStalled = "group-stalled" in Groups,
    /// Rebalances keep a group from catching up.
    GroupRebalancing = "group-rebalancing" in Groups,
    /// An open transaction blocks a group.
    GroupHeldBack = "group-held-back" in Groups,
    /// A group's committed offset moved back.
    GroupRewound = "group-rewound" in Groups,
    /// A group's committed offset is past the log end offset.
    GroupPastEnd = "group-past-end" in Groups,
    /// The members of a group subscribe to different topics.
    GroupSubscriptionsDiffer = "group-subscriptions-differ" in Groups,
    /// Retention is forecast to delete records that a group has not read.
    UnreadExpiring = "unread-expiring" in Groups,
    /// Records were deleted before a group read them.
    UnreadDeleted = "unread-deleted" in Groups,
    /// A connector or one of its tasks has failed.
    ConnectorFailed = "connector-failed" in Connectors,
    /// A connector has no worker, no status or no tasks.
    ConnectorNotRunning = "connector-not-running" in Connectors,
    /// A Connect cluster does not respond. Only alerts have this kind; the other frontends report missing data.
    ConnectUnreachable = "connect-unreachable",
    /// A group's backlog is older than its limit and does not shrink, or is above the limit of `health` in records.
    HighLag = "high-lag" in Groups,
    /// A transaction that no coordinator tracks blocks a partition.
    HangingTransaction = "hanging-transaction" in HeldBack,
    /// A transaction has been open for longer than the limit.
    LongTransaction = "long-transaction" in HeldBack,
    /// Voters do not follow the quorum's leader.
    QuorumDegraded = "quorum-degraded" in Quorum,
    /// A coordinator failed to load its state.
    CoordinatorUnavailable = "coordinator-unavailable" in Coordinators,
    /// Partitions are being reassigned.
    Reassigning = "reassigning" in Reassignments,
    /// A reassignment plan has moves left, and no process to start them.
    PlanStopped = "plan-stopped" in StoppedPlan,
    /// Brokers have the throttle of a reassignment that has ended.
    ThrottleLeft = "throttle-left" in LeftoverThrottle,
    /// Too many partitions are not led by their preferred leader.
    LeaderImbalance = "leader-imbalance" in LeaderImbalance,
    /// All replicas of a partition are in one rack, although the cluster has several.
    SingleRack = "single-rack" in SingleRack,
    /// A partition has fewer replicas than others of its topic.
    FewerReplicas = "fewer-replicas" in FewerReplicas,
    /// The log cleaner has given up on replicas.
    CompactionFailed = "compaction-failed" in Uncleanable,
    /// A replica of a compacted topic is not being compacted.
    CompactionStalled = "compaction-stalled" in Compaction,
    /// A topic keeps records that its retention should have deleted.
    RetentionOverdue = "retention-overdue" in Retention,
    /// Retention deletes a topic's records soon after they arrive.
    RetentionPremature = "retention-premature" in Retention,
    /// A topic's producer state grows without bound.
    ProducerIdsGrowing = "producer-ids-growing" in ProducerIds,
    /// An internal topic cannot survive the loss of a broker.
    InternalTopicAtRisk = "internal-topic-at-risk" in InternalTopics,
    /// Request latency is above the limit.
    SlowRequests = "slow-requests" in Latency,
    /// ISRs change too often.
    IsrFlapping = "isr-flapping" in IsrChanges,
    /// Network usage is above the limit.
    NetworkSaturated = "network-saturated" in Network,
    /// A broker's certificate is invalid or expires soon.
    CertificateExpiring = "certificate-expiring" in Certificates,
    /// Uploads to remote storage fail or hang.
    UploadsFailing = "uploads-failing" in Uploads,
    /// Closed segments of tiered topics are waiting, and no upload is recorded.
    UploadsNotStarting = "uploads-not-starting" in Uploads,
    /// Uploads finish, but do not keep up.
    UploadsSlow = "uploads-slow" in Uploads,
    /// An open transaction keeps closed segments from being uploaded.
    UploadsHeldBack = "uploads-held-back" in Uploads,
    /// `__remote_log_metadata` has no segment for records that are only in remote storage.
    RemoteMetadataMissing = "remote-metadata-missing" in RemoteMetadata,
    /// A broker's bucket lacks the segments that the other brokers uploaded.
    BucketNotShared = "bucket-not-shared" in SharedBucket,
    /// A broker's requests to the bucket keep failing.
    BucketUnreachable = "bucket-unreachable" in UnreachableBucket,
    /// An object of a remote segment is missing or cannot be read.
    RemoteSegmentUnreadable = "remote-segment-unreadable" in RemoteSegments,
    /// The deletion of remote segments keeps failing.
    RemoteDeletionOverdue = "remote-deletion-overdue" in RemoteDeletions,
    /// Remote segments belong to no log, and nothing orders their deletion.
    RemoteSegmentsOrphaned = "remote-segments-orphaned" in OrphanedSegments,
}

macro_rules! check_ids {
    ($($variant:ident = $title:literal,)*) => {
        /// The ID of a health check. Scripts match on the names of the variants.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum CheckId {
            $(#[doc = $title] $variant,)*
        }

        impl CheckId {
            /// All checks.
            pub const ALL: &[CheckId] = &[$(CheckId::$variant,)*];

            /// Returns the name in tables, JSON and metrics.
            pub const fn title(self) -> &'static str {
                match self {
                    $(CheckId::$variant => $title,)*
                }
            }
        }
    };
}

check_ids! {
    Controller = "missing active controller",
    UnreachableBrokers = "brokers that do not answer",
    Addresses = "brokers not at their address",
    FencedBrokers = "fenced brokers",
    Offline = "offline partitions",
    UncleanRecovery = "partitions waiting for a replica",
    PowerCutProtection = "partitions at risk in a power cut",
    UnderReplicated = "under-replicated partitions",
    UnderMinIsr = "partitions under min ISR",
    Reassignments = "partitions being moved",
    StoppedPlan = "moves that nothing will start",
    LeftoverThrottle = "brokers with a leftover throttle",
    LeaderImbalance = "leader imbalance",
    SingleRack = "partitions in one rack",
    FewerReplicas = "partitions with fewer replicas",
    Quorum = "quorum voters not following",
    OfflineDirs = "offline log directories",
    LostRecords = "partitions with lost records",
    SetAside = "records set aside",
    CorruptSegments = "partitions with corrupt segments",
    Uncleanable = "replicas not compacted",
    Compaction = "topics with stalled compaction",
    Retention = "topics with wrong retention",
    ProducerIds = "topics with too many producer IDs",
    InternalTopics = "internal topics at risk",
    Tombstones = "compacted partitions missing a replica",
    Disk = "disk",
    Uploads = "delayed uploads",
    RemoteMetadata = "partitions missing remote metadata",
    SharedBucket = "brokers with another bucket",
    UnreachableBucket = "brokers that cannot reach the bucket",
    RemoteSegments = "partitions with unreadable objects",
    RemoteDeletions = "overdue remote deletions",
    OrphanedSegments = "orphaned remote partitions",
    Lag = "consumer lag",
    Groups = "groups not keeping up",
    RebalanceLoops = "groups in a rebalance loop",
    HeldBack = "partitions held back",
    Latency = "request p99",
    SlowBrokers = "slow brokers",
    Producers = "refused or throttled producers",
    Probe = "probe round trip",
    IsrChanges = "ISR changes",
    Network = "network",
    Certificates = "certificates to replace",
    Coordinators = "unavailable coordinators",
    Connectors = "failed connectors",
    Hidden = "hidden by ACLs",
}

impl Kind {
    /// Returns whether findings of this kind come from the brokers' storage notices.
    pub const fn is_from_notices(self) -> bool {
        matches!(self, Kind::RecordsLost | Kind::RecordsSetAside | Kind::SegmentCorrupt)
            || matches!(self, Kind::BucketNotShared | Kind::BucketUnreachable | Kind::RemoteSegmentUnreadable)
            || matches!(self, Kind::RemoteDeletionOverdue | Kind::RemoteSegmentsOrphaned)
    }

    /// Returns whether findings of this kind come from the diagnosis that follows a survey.
    pub const fn is_diagnosed(self) -> bool {
        matches!(self, Kind::WrongAddress | Kind::SlowBroker | Kind::ProducerRefused | Kind::ProducerThrottled)
            || matches!(self, Kind::CompactionStalled | Kind::RetentionOverdue | Kind::RetentionPremature)
            || matches!(self, Kind::ProducerIdsGrowing | Kind::InternalTopicAtRisk | Kind::ProbeFailed)
            || matches!(self, Kind::RequestMemoryExhausted)
    }

    /// Returns whether findings of this kind come from the poll of the tiered topics.
    pub const fn is_about_tiers(self) -> bool {
        crate::uploads::is_about_uploads(self) || matches!(self, Kind::RemoteMetadataMissing)
    }
}

/// The resource that a finding is about. Alerts, mutes and recordings store it in its serialized form.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The whole cluster.
    Cluster,
    /// A broker.
    Broker(i32),
    /// A consumer, share or streams group.
    Group(String),
    /// A topic.
    Topic(String),
    /// A client ID.
    Client(String),
    /// A topic and a partition index.
    Partition(String, i32),
    /// A transactional ID.
    Transaction(String),
    /// A connector: its name, or `CLUSTER/NAME` if there are several Connect clusters.
    Connector(String),
    /// One of several Connect clusters.
    ConnectCluster(String),
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Subject::Cluster => Ok(()),
            Subject::Broker(id) => write!(f, "{id}"),
            Subject::Partition(topic, partition) => write!(f, "{topic}-{partition}"),
            Subject::Group(name)
            | Subject::Topic(name)
            | Subject::Client(name)
            | Subject::Transaction(name)
            | Subject::Connector(name)
            | Subject::ConnectCluster(name) => f.write_str(name),
        }
    }
}

/// The identity of a finding, such as `broker-down:3`. It stays the same while the problem lasts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FindingId {
    /// The kind of problem.
    pub kind: Kind,
    /// The affected resource.
    pub subject: Subject,
}

impl fmt::Display for FindingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.subject {
            Subject::Cluster => f.write_str(self.kind.name()),
            subject => write!(f, "{}:{subject}", self.kind.name()),
        }
    }
}

impl Serialize for FindingId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_is_documented() {
        let page = include_str!("../../../docs/reference/findings.md");
        for name in Kind::ALL.iter().map(|kind| kind.name()) {
            assert!(page.contains(&format!("`{name}`")) || page.contains(&format!("`{name}:")), "{name}");
        }
    }
}
