//! The table of rules. A new diagnosis is a file in `rules`, and a row here.
//!
//! Alerts and scripts match on the names of kinds and checks, so a released name never changes.

mod addresses;
mod certificates;
mod compaction;
mod connectors;
mod controller;
mod coordinators;
mod corrupt_segments;
mod disk;
mod disk_forecast;
mod fenced_brokers;
mod fewer_replicas;
mod group_rewinds;
mod groups;
mod internal_topics;
mod isr_changes;
mod lag;
mod latency;
mod leader_imbalance;
mod leftover_throttle;
mod lost_records;
mod network;
mod offline_dirs;
mod offline_partitions;
mod orphaned_segments;
mod power_cuts;
mod probe;
mod producer_ids;
mod producers;
mod quorum;
mod reassignments;
mod rebalance_loops;
mod remote_deletions;
mod remote_metadata;
mod remote_segments;
mod retention;
mod rewinds;
mod set_aside;
mod shared_bucket;
mod single_rack;
mod slow_brokers;
mod state_topics;
mod stopped_plan;
mod subscriptions;
mod tombstones;
mod topics;
mod transactions;
mod unclean_recovery;
mod uncleanable;
mod under_min_isr;
mod under_replicated;
mod unreachable_brokers;
mod unreachable_bucket;
mod unreachable_cluster;
mod unread_deleted;
mod unread_expiring;
mod uploads;

use serde::Serialize;

pub use self::addresses::WrongAddress;
pub use self::lost_records::LostRecords;
pub use self::producers::BlockedProducer;
pub use self::quorum::degraded_quorum;
pub use self::remote_metadata::MissingMetadata;
pub use self::rewinds::Rewind;
pub use self::set_aside::SetAsideRecords;
pub use self::slow_brokers::SlowBroker;
pub use self::topics::TopicStorage;
pub use self::uploads::UploadBacklog;
use crate::rule::{Evaluate, Need, Rule};

macro_rules! rules {
    ($(
        $module:ident: $stage:ident[$($need:ident),*] $(checks $check:ident = $title:literal)? $(in $shared_check:ident)?
        finds [$($kind:ident = $name:literal),* $(,)?] $(shares [$($shared_kind:ident),*])?;
    )*) => {
        /// A kind of problem. The file of its rule describes it.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $($(#[doc = $name] $kind,)*)*
        }

        impl Kind {
            /// All kinds.
            pub const ALL: &[Kind] = &[$($(Kind::$kind,)*)*];

            /// Returns the name in IDs, JSON and metrics.
            pub const fn name(self) -> &'static str {
                match self {
                    $($(Kind::$kind => $name,)*)*
                }
            }
        }

        /// The ID of a health check.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum CheckId {
            $($(#[doc = $title] $check,)?)*
            /// What ACLs hide from all rules.
            Hidden,
        }

        impl CheckId {
            /// All checks.
            pub const ALL: &[CheckId] = &[$($(CheckId::$check,)?)* CheckId::Hidden];

            /// Returns the name in tables, JSON and metrics.
            pub const fn title(self) -> &'static str {
                match self {
                    $($(CheckId::$check => $title,)?)*
                    CheckId::Hidden => "hidden by ACLs",
                }
            }
        }

        pub(crate) const RULES: &[Rule] = &[$(Rule {
            check: $(CheckId::$check)? $(CheckId::$shared_check)?,
            kinds: &[$(Kind::$kind,)* $($(Kind::$shared_kind,)*)?],
            needs: &[$(Need::$need),*],
            evaluate: Evaluate::$stage($module::evaluate),
        }),*];
    };
}

// A row has the rule's file, the evidence that it needs, its check, and the kinds of its findings. A cause comes before
// its symptoms, because each rule sees the findings of those above it.
rules! {
    unreachable_cluster: Polled[] in UnreachableBrokers finds [ClusterUnreachable = "cluster-unreachable"];
    controller: Polled[Brokers] checks Controller = "missing active controller" finds [NoController = "no-controller"];
    addresses: Surveyed[Nodes] checks Addresses = "brokers not at their address"
        finds [WrongAddress = "wrong-address"];
    unreachable_brokers: Polled[Brokers] checks UnreachableBrokers = "brokers that do not answer"
        finds [BrokerDown = "broker-down"];
    fenced_brokers: Polled[Brokers, Partitions] checks FencedBrokers = "fenced brokers" finds [] shares [BrokerDown];
    offline_dirs: Polled[Sizes] checks OfflineDirs = "offline log directories"
        finds [LogDirOffline = "log-dir-offline"];
    disk: Polled[Sizes] checks Disk = "disk" finds [DiskFull = "disk-full"];
    disk_forecast: Polled[Sizes] in Disk finds [DiskFilling = "disk-filling"];
    unclean_recovery: Surveyed[Nodes] checks UncleanRecovery = "partitions waiting for a replica"
        finds [RecoveryWaiting = "recovery-waiting"];
    offline_partitions: Polled[Partitions] checks Offline = "offline partitions"
        finds [PartitionsOffline = "partitions-offline"];
    under_replicated: Polled[Partitions] checks UnderReplicated = "under-replicated partitions"
        finds [ReplicasLagging = "replicas-lagging", ReplicationBlocked = "replication-blocked"];
    under_min_isr: Polled[Partitions, MinIsr] checks UnderMinIsr = "partitions under min ISR"
        finds [UnderMinIsr = "under-min-isr"];
    tombstones: Surveyed[Nodes] checks Tombstones = "compacted partitions missing a replica" finds [];
    coordinators: Surveyed[Nodes] checks Coordinators = "unavailable coordinators"
        finds [CoordinatorUnavailable = "coordinator-unavailable"];
    power_cuts: Surveyed[Nodes, Loads] checks PowerCutProtection = "partitions at risk in a power cut"
        finds [PowerCutProtectionOff = "power-cut-protection-off"];
    reassignments: Surveyed[Nodes] checks Reassignments = "partitions being moved" finds [Reassigning = "reassigning"];
    stopped_plan: Surveyed[Plans] checks StoppedPlan = "moves that nothing will start"
        finds [PlanStopped = "plan-stopped"];
    leftover_throttle: Surveyed[Plans] checks LeftoverThrottle = "brokers with a leftover throttle"
        finds [ThrottleLeft = "throttle-left"];
    leader_imbalance: Surveyed[Nodes, Partitions] checks LeaderImbalance = "leader imbalance"
        finds [LeaderImbalance = "leader-imbalance"];
    single_rack: Surveyed[Nodes] checks SingleRack = "partitions in one rack" finds [SingleRack = "single-rack"];
    fewer_replicas: Surveyed[Nodes] checks FewerReplicas = "partitions with fewer replicas"
        finds [FewerReplicas = "fewer-replicas"];
    isr_changes: Surveyed[Sample, Partitions] checks IsrChanges = "ISR changes" finds [IsrFlapping = "isr-flapping"];
    network: Surveyed[Sample] checks Network = "network" finds [NetworkSaturated = "network-saturated"];
    slow_brokers: Surveyed[Loads] checks SlowBrokers = "slow brokers"
        finds [SlowBroker = "slow-broker", RequestMemoryExhausted = "request-memory-exhausted"];
    quorum: Surveyed[Nodes] checks Quorum = "quorum voters not following" finds [QuorumDegraded = "quorum-degraded"];
    latency: Surveyed[Sample, Loads] checks Latency = "request p99" finds [SlowRequests = "slow-requests"];
    certificates: Surveyed[Nodes, Loads] checks Certificates = "certificates to replace"
        finds [CertificateExpiring = "certificate-expiring"];
    probe: Surveyed[Probe] checks Probe = "probe round trip" finds [ProbeFailed = "probe-failed"];
    producers: Surveyed[Loads] checks Producers = "refused or throttled producers"
        finds [ProducerRefused = "producer-refused", ProducerThrottled = "producer-throttled"];
    lost_records: Polled[Notices] checks LostRecords = "partitions with lost records"
        finds [RecordsLost = "records-lost"];
    rewinds: Polled[Partitions, Ends] in LostRecords finds [EndOffsetRewound = "end-offset-rewound"];
    set_aside: Polled[Notices] checks SetAside = "records set aside" finds [RecordsSetAside = "records-set-aside"];
    corrupt_segments: Polled[Notices] checks CorruptSegments = "partitions with corrupt segments"
        finds [SegmentCorrupt = "segment-corrupt"];
    uncleanable: Surveyed[Nodes] checks Uncleanable = "replicas not compacted"
        finds [CompactionFailed = "compaction-failed"];
    compaction: Surveyed[Configs] checks Compaction = "topics with stalled compaction"
        finds [CompactionStalled = "compaction-stalled"];
    state_topics: Surveyed[Configs] checks StateTopics = "state topics that expire"
        finds [StateTopicNotCompacted = "state-topic-not-compacted"];
    retention: Surveyed[Configs, Retention] checks Retention = "topics with wrong retention"
        finds [RetentionOverdue = "retention-overdue", RetentionPremature = "retention-premature"];
    producer_ids: Surveyed[Producers] checks ProducerIds = "topics with too many producer IDs"
        finds [ProducerIdsGrowing = "producer-ids-growing"];
    internal_topics: Surveyed[Configs] checks InternalTopics = "internal topics at risk"
        finds [InternalTopicAtRisk = "internal-topic-at-risk"];
    uploads: Polled[Tiers] checks Uploads = "delayed uploads" finds [
        UploadsFailing = "uploads-failing",
        UploadsNotStarting = "uploads-not-starting",
        UploadsSlow = "uploads-slow",
        UploadsHeldBack = "uploads-held-back",
    ];
    remote_metadata: Polled[Tiers] checks RemoteMetadata = "partitions missing remote metadata"
        finds [RemoteMetadataMissing = "remote-metadata-missing"];
    unreachable_bucket: Polled[Notices] checks UnreachableBucket = "brokers that cannot reach the bucket"
        finds [BucketUnreachable = "bucket-unreachable"];
    shared_bucket: Polled[Notices] checks SharedBucket = "brokers with another bucket"
        finds [BucketNotShared = "bucket-not-shared"];
    remote_segments: Polled[Notices] checks RemoteSegments = "partitions with unreadable objects"
        finds [RemoteSegmentUnreadable = "remote-segment-unreadable"];
    remote_deletions: Polled[Notices] checks RemoteDeletions = "overdue remote deletions"
        finds [RemoteDeletionOverdue = "remote-deletion-overdue"];
    orphaned_segments: Polled[Notices] checks OrphanedSegments = "orphaned remote partitions"
        finds [RemoteSegmentsOrphaned = "remote-segments-orphaned"];
    transactions: Polled[Nodes, Partitions] checks HeldBack = "partitions held back"
        finds [HangingTransaction = "hanging-transaction", LongTransaction = "long-transaction"];
    connectors: Polled[Connectors] checks Connectors = "failed connectors" finds [
        ConnectorFailed = "connector-failed",
        ConnectorNotRunning = "connector-not-running",
        ConnectUnreachable = "connect-unreachable",
    ];
    unread_deleted: Polled[Groups] in Groups finds [UnreadDeleted = "unread-deleted"];
    groups: Polled[Groups] checks Groups = "groups not keeping up" finds [
        GroupsHidden = "groups-hidden",
        GroupUnknown = "group-unknown",
        GroupNoCommits = "group-no-commits",
        GroupUndeclared = "group-undeclared",
        GroupStopped = "group-stopped",
        GroupFallingBehind = "group-falling-behind",
        GroupStalled = "group-stalled",
        GroupRebalancing = "group-rebalancing",
        GroupHeldBack = "group-held-back",
        GroupPastEnd = "group-past-end",
        HighLag = "high-lag",
    ];
    group_rewinds: Polled[Groups] in Groups finds [GroupRewound = "group-rewound"];
    subscriptions: Polled[Groups] in Groups finds [GroupSubscriptionsDiffer = "group-subscriptions-differ"];
    unread_expiring: Polled[Groups] in Groups finds [UnreadExpiring = "unread-expiring"];
    rebalance_loops: Polled[Groups] checks RebalanceLoops = "groups in a rebalance loop"
        finds [] shares [GroupRebalancing];
    lag: Polled[Groups] checks Lag = "consumer lag" finds [] shares [HighLag, GroupPastEnd];
}
