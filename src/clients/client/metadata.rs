//! Cluster metadata: brokers, topics and partition leaders.

use std::collections::BTreeMap;

use logbus_model::{CollectRows as _, ErrorCode, Uuid};
use logbus_wire::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};

/// The topics to request metadata for.
#[derive(Clone, Copy, Debug)]
pub enum Topics<'a> {
    /// All topics.
    All,
    /// No topics, only the brokers and the controller.
    None,
    /// The named topics.
    Named(&'a [String]),
    /// The named topics, which the broker may auto-create.
    NamedOrCreated(&'a [String]),
}

/// A broker and its advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// `node.id`.
    pub id: i32,
    /// Advertised host.
    pub host: String,
    /// Advertised port.
    pub port: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
}

impl Broker {
    /// Returns `host:port`, with brackets around an IPv6 address.
    pub fn address(&self) -> String {
        logbus_model::address(&self.host, self.port)
    }
}

/// A topic with its partitions in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The name.
    pub name: String,
    /// The id; zero from brokers older than 2.8.
    pub id: Uuid,
    /// Whether the topic is internal.
    pub internal: bool,
    /// NONE, or the reason why the topic is unavailable.
    pub error: ErrorCode,
    /// The partitions, sorted by index.
    pub partitions: Vec<Partition>,
}

/// One partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The partition index.
    pub index: i32,
    /// The leader; -1 when there is none.
    pub leader: i32,
    /// The leader epoch, or -1 if the broker does not report it.
    pub leader_epoch: i32,
    /// Replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// Replicas on brokers or disks that are down.
    pub offline: Vec<i32>,
    /// The partition's error code, such as NONE or LEADER_NOT_AVAILABLE.
    pub error: ErrorCode,
}

/// The content of a Metadata response.
#[derive(Clone, Debug, Default)]
pub struct Metadata {
    /// The cluster's id.
    pub cluster_id: Option<String>,
    /// The broker to send administrative requests to; -1 if unknown.
    pub controller: i32,
    /// The brokers, by id.
    pub brokers: BTreeMap<i32, Broker>,
    /// The requested topics, by name.
    pub topics: BTreeMap<String, Topic>,
}

impl Metadata {
    pub(super) fn request(topics: Topics<'_>) -> MetadataRequest {
        let named = |names: &[String]| {
            let topic = |name: &String| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
            Some(names.iter().map(topic).collect())
        };
        MetadataRequest {
            topics: match topics {
                Topics::All => None,
                Topics::None => Some(Vec::new()),
                Topics::Named(names) | Topics::NamedOrCreated(names) => named(names),
            },
            allow_auto_topic_creation: matches!(topics, Topics::NamedOrCreated(_)),
            ..Default::default()
        }
    }

    pub(super) fn from_response(response: MetadataResponse) -> Metadata {
        let broker = |b: logbus_wire::messages::metadata::MetadataResponseBroker| {
            (b.node_id, Broker { id: b.node_id, host: b.host, port: b.port, rack: b.rack })
        };
        let topics = response.topics.into_iter().filter_map(|t| {
            let mut partitions: Vec<Partition> = t
                .partitions
                .into_iter()
                .map(|p| Partition {
                    index: p.partition_index,
                    leader: p.leader_id,
                    leader_epoch: p.leader_epoch,
                    replicas: p.replica_nodes,
                    isr: p.isr_nodes,
                    offline: p.offline_replicas,
                    error: ErrorCode::from_code(p.error_code),
                })
                .collect();
            partitions.sort_by_key(|p| p.index);
            let name = t.name?;
            let error = ErrorCode::from_code(t.error_code);
            let internal = is_internal_topic(&name, t.is_internal);
            Some((name.clone(), Topic { name, id: t.topic_id, internal, error, partitions }))
        });
        Metadata {
            cluster_id: response.cluster_id,
            controller: response.controller_id,
            topics: topics.to_map(),
            brokers: response.brokers.into_iter().map(broker).to_map(),
        }
    }
}

/// The topic that holds a reassignment plan while logbus runs it.
pub const PLAN_TOPIC: &str = "__logbus_reassignment";

/// The topic that holds what `logbus groups declare` has declared.
pub const DECLARATIONS_TOPIC: &str = "__logbus_groups";

/// The topic that holds a copy of the progress of each redrive, which outlasts its group.
pub const PROGRESS_TOPIC: &str = "__logbus_progress";

/// Returns whether a topic is internal. Brokers do not flag the topics of logbus's tools, nor the topic in which tiered
/// storage keeps the locations of its segments, although the remote records of every tiered topic are lost without it.
pub fn is_internal_topic(name: &str, is_flagged: bool) -> bool {
    let of_tools = ["__logbus_failover", PLAN_TOPIC, DECLARATIONS_TOPIC, PROGRESS_TOPIC];
    is_flagged || name == "__remote_log_metadata" || of_tools.contains(&name)
}
