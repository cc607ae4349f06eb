//! What a cluster can do. Brokers do not report their release, so everything here follows from their API versions.
//!
//! A request that would lose a field in the broker's version is not sent. An operation that has another way on older
//! clusters chooses it with [`Cluster::supports`].

mod releases;
#[cfg(test)]
mod tests;

pub(crate) use self::releases::{explain_disabled, needs};
use crate::connection::AnyRequest;
use crate::{BrokerVersions, ClientError, Cluster, Connection, OffsetAt, Result, Target};
use logbus_wire::api::ApiKey;
use logbus_wire::schema::Request;

/// Something that not every supported Kafka release offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// A metadata quorum instead of ZooKeeper. Every broker forwards requests to the controller.
    KRaft,
    /// DescribeCluster lists fenced brokers (KIP-1073).
    FencedBrokers,
    /// Leaders cap `min.insync.replicas` at the replica count (KIP-966).
    CappedMinIsr,
    /// ListGroups reports and filters group types. Before, every group is classic.
    GroupTypes,
    /// Groups have configs (KIP-848).
    GroupConfigs,
    /// Client metrics subscriptions (KIP-714).
    ClientMetrics,
    /// Config resources of every type can be listed (KIP-1142).
    ConfigResourceTypes,
    /// Coordinators list and describe their transactions (KIP-664).
    TransactionListing,
    /// ListTransactions filters by duration (KIP-994).
    TransactionDurationFilter,
    /// ListOffsets understands this offset spec.
    OffsetSpec(OffsetAt),
}

impl Capability {
    /// Returns an API version that came with the same release, and the capability's name in messages.
    const fn marker(self) -> (ApiKey, i16, &'static str) {
        match self {
            Capability::KRaft => (ApiKey::DescribeQuorum, 0, "a metadata quorum"),
            Capability::FencedBrokers => (ApiKey::DescribeCluster, 2, "listing fenced brokers"),
            Capability::CappedMinIsr => (ApiKey::DescribeCluster, 1, "capping min.insync.replicas"),
            Capability::GroupTypes => (ApiKey::ListGroups, 5, "filtering by group type"),
            Capability::GroupConfigs => (ApiKey::DescribeCluster, 2, "configuring a group"),
            Capability::ClientMetrics => (ApiKey::DescribeCluster, 1, "a client metrics subscription"),
            Capability::ConfigResourceTypes => (ApiKey::ListConfigResources, 1, "listing config resources"),
            Capability::TransactionListing => (ApiKey::ListTransactions, 0, "listing transactions"),
            Capability::TransactionDurationFilter => (ApiKey::ListTransactions, 1, "filtering by duration"),
            Capability::OffsetSpec(at) => (ApiKey::ListOffsets, at.since_version(), "this offset spec"),
        }
    }

    /// Returns a sentence that names the Kafka release that the capability needs.
    pub fn requirement(self) -> String {
        let (api, version, name) = self.marker();
        needs(name, api, version)
    }

    /// Returns the API that uses the capability.
    const fn api(self) -> ApiKey {
        match self {
            Capability::GroupConfigs | Capability::ClientMetrics => ApiKey::DescribeConfigs,
            _ => self.marker().0,
        }
    }
}

impl BrokerVersions {
    /// Returns whether the broker has the capability.
    pub fn supports(&self, capability: Capability) -> bool {
        let (api, version, _) = capability.marker();
        self.latest(api).is_some_and(|latest| latest >= version)
    }

    fn latest(&self, api: ApiKey) -> Option<i16> {
        self.ranges.get(&api.code()).map(|range| *range.end())
    }
}

impl Cluster {
    /// Returns whether the cluster has the capability. During an upgrade, this is the answer for one of its brokers.
    ///
    /// # Errors
    /// [`ClientError`] if no broker is reachable.
    pub async fn supports(&self, capability: Capability) -> Result<bool> {
        Ok(self.connection(Target::Any).await?.versions().supports(capability))
    }

    /// Fails unless the cluster has the capability.
    ///
    /// # Errors
    /// [`ClientError::Unsupported`], which names the Kafka release that it needs.
    pub async fn require(&self, capability: Capability) -> Result<()> {
        let connection = self.connection(Target::Any).await?;
        if connection.versions().supports(capability) {
            return Ok(());
        }
        let broker = connection.address().to_owned();
        Err(ClientError::Unsupported { broker, api: capability.api(), detail: Some(capability.requirement()) })
    }
}

impl Connection {
    /// Fails if the broker is too old for a field of the request, which the encoder would leave out.
    pub fn check_fields<R: Request>(&self, request: &R) -> Result<()> {
        self.check_fields_of(request)
    }

    pub(crate) fn check_fields_of(&self, request: &dyn AnyRequest) -> Result<()> {
        let key = request.api_key();
        // Brokers choose the fields of their own requests by the cluster's metadata version.
        let is_older = |latest: &i16| latest < request.client_versions().end() && key.is_for_clients();
        let Some(latest) = self.versions().latest(key).filter(is_older) else { return Ok(()) };
        let mut lost = None;
        request.visit_newer_fields(latest, &mut |field, since| {
            if !is_ignorable(key, field) {
                lost = lost.max(Some((since, field)));
            }
        });
        lost.map_or(Ok(()), |(since, field)| Err(self.lost_field(key, field, since)))
    }

    #[cold]
    fn lost_field(&self, api: ApiKey, field: &str, since: i16) -> ClientError {
        let what = match (api, field) {
            (ApiKey::ListGroups, "types_filter") => "filtering by group type".to_owned(),
            (ApiKey::AlterPartitionReassignments, _) => "forbidding a change of the replication factor".to_owned(),
            (ApiKey::CreateDelegationToken, _) => "creating a token for another owner".to_owned(),
            (ApiKey::UpdateFeatures, "validate_only") => "a dry run".to_owned(),
            _ => format!("the field {field}"),
        };
        ClientError::Unsupported { broker: self.address().to_owned(), api, detail: Some(needs(&what, api, since)) }
    }
}

/// Returns whether a request means the same without the field: Kafka's schema marks it as `ignorable`.
fn is_ignorable(api: ApiKey, field: &str) -> bool {
    let fields: &[&str] = match api {
        ApiKey::ApiVersions => &["client_software_name", "client_software_version", "cluster_id", "node_id"],
        ApiKey::Produce | ApiKey::Metadata => &["topic_id"],
        // Kafka's schema does not mark `replica_state`, but a follower sets `replica_id` as well.
        ApiKey::Fetch => &[
            "cluster_id",
            "current_leader_epoch",
            "high_watermark",
            "log_start_offset",
            "rack_id",
            "replica_directory_id",
            "replica_state",
            "session_epoch",
            "session_id",
            "topic_id",
        ],
        ApiKey::ListOffsets => &["current_leader_epoch", "timeout_ms"],
        ApiKey::OffsetCommit | ApiKey::TxnOffsetCommit => &["committed_leader_epoch", "topic_id"],
        ApiKey::OffsetFetch => &["member_epoch", "member_id", "topic_id"],
        ApiKey::OffsetForLeaderEpoch => &["replica_id"],
        ApiKey::JoinGroup => &["reason", "rebalance_timeout_ms"],
        ApiKey::LeaveGroup => &["reason"],
        ApiKey::SyncGroup => &["protocol_name", "protocol_type"],
        ApiKey::ShareFetch => &["share_acquire_mode"],
        ApiKey::WriteShareGroupState => &["delivery_complete_count"],
        ApiKey::WriteTxnMarkers => &["transaction_version"],
        _ => &[],
    };
    fields.contains(&field)
}
