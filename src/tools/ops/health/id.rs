//! The identities of the health checks.

use serde::Serialize;

use super::{Check, Level, Unit};

macro_rules! check_ids {
    ($($variant:ident = $title:literal,)*) => {
        /// A health check.
        #[doc(hidden)]
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum CheckId {
            $($variant,)*
        }

        impl CheckId {
            const ALL: &[CheckId] = &[$(CheckId::$variant,)*];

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
    IsrChanges = "ISR changes",
    Network = "network",
    Certificates = "certificates to replace",
    Coordinators = "unavailable coordinators",
    Connectors = "failed connectors",
    Hidden = "hidden by ACLs",
}

impl Check {
    /// Returns which check this is. The struct is released, so the ID cannot be a field.
    #[doc(hidden)]
    pub fn id(&self) -> Option<CheckId> {
        CheckId::ALL.iter().copied().find(|id| id.title() == self.check)
    }

    /// Creates a counting check that has no result.
    #[doc(hidden)]
    pub fn unknown(id: CheckId, why: &str) -> Check {
        let detail = why.to_owned();
        Check {
            check: id.title(),
            level: Level::Unknown,
            value: None,
            limit: 0.0,
            unit: Unit::Count,
            detail,
            next: None,
        }
    }

    /// Makes a check unknown that has passed although some nodes did not respond.
    #[doc(hidden)]
    pub fn mark_incomplete(&mut self) {
        self.level = Level::Unknown;
        let known = if self.detail.is_empty() { String::new() } else { format!(": {}", self.detail) };
        self.detail = format!("based on incomplete data{known}");
    }
}
