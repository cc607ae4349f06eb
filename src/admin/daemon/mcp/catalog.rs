//! The names, descriptions and parameters of the tools, as a model sees them.

use serde_json::{Value, json};

use super::McpTools;
use super::arguments::Kind::{Choice, Integer, LongText, Object, Text};
use super::arguments::{self, Parameter};

const MAX_ID: u32 = i32::MAX.unsigned_abs();

const CLUSTER: Parameter = Parameter::optional("cluster", Text, "The cluster's name. Needed if there are several.");
const FILTER: Parameter = Parameter::optional("filter", Text, "Keeps the rows that contain this text, ignoring case.");
const LIMIT: Parameter = Parameter::optional("limit", Integer(1, 1_000), "Maximum number of rows. The default is 50.");
const LIST: &[Parameter] = &[CLUSTER, FILTER, LIMIT];

/// The actions that can be previewed. Those with records or passwords are left out.
const ACTIONS: &[&str] = &[
    "fix",
    "reset_offsets",
    "delete_group",
    "create_topic",
    "add_partitions",
    "delete_topic",
    "alter_configs",
    "alter_quota",
    "elect_leaders",
    "set_replication_factor",
    "drain_broker",
    "rebalance",
    "cancel_reassignments",
    "clear_throttles",
    "connector",
];

const ACTION_FIELDS: &str = "The fields of the action; ? marks optional ones. \
    fix: fix (the object `fix` of a finding). \
    reset_offsets: group, to (earliest, latest, time, offset or shift), value?, topic?, partitions? (a list). \
    delete_group: group. \
    create_topic: topic, partitions?, replication_factor?, configs? (an object). \
    add_partitions: topic, partitions (the new total). \
    delete_topic: topic. \
    alter_configs: resource_type (topic, broker or cluster), name?, set? (an object), delete? (a list). \
    alter_quota: user?, client_id?, set?, delete?. \
    elect_leaders and cancel_reassignments: topic?, partition?. \
    set_replication_factor: topic, replication_factor, throttle? (such as 50MB). \
    drain_broker: broker, throttle?. \
    rebalance: throttle?. \
    connector: name, operation (pause, resume, stop, restart, restart_failed or delete), connect_cluster?.";

/// Selects the implementation of a tool.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ToolId {
    ListClusters,
    Health,
    Events,
    ListTopics,
    DescribeTopic,
    DescribeBroker,
    ListGroups,
    ExplainGroup,
    ListClients,
    ListTransactions,
    ListConnectors,
    GetSchema,
    PreviewChange,
    ReadRecords,
    Query,
}

pub(super) struct Tool {
    pub(super) id: ToolId,
    name: &'static str,
    description: &'static str,
    pub(super) parameters: &'static [Parameter],
}

const TOOLS: &[Tool] = &[
    Tool {
        id: ToolId::ListClusters,
        name: "list_clusters",
        description: "Lists the clusters, with their last known level and your access to them.",
        parameters: &[],
    },
    Tool {
        id: ToolId::Health,
        name: "health",
        description: "Checks a cluster. Returns its brokers and its problems, worst first, each with the cause, the \
            effects, the start, the evidence, the next command and the fix. Start here.",
        parameters: &[CLUSTER],
    },
    Tool {
        id: ToolId::Events,
        name: "events",
        description: "Lists the changes that this server has observed, newest first, such as failed brokers, leader \
            changes and config changes.",
        parameters: LIST,
    },
    Tool {
        id: ToolId::ListTopics,
        name: "list_topics",
        description: "Lists topics with their state, size and rate per second, unhealthy ones first.",
        parameters: LIST,
    },
    Tool {
        id: ToolId::DescribeTopic,
        name: "describe_topic",
        description: "Returns a topic's partitions, replicas and consumer groups, and its configs that are not defaults.",
        parameters: &[CLUSTER, Parameter::required("topic", Text, "The topic's name.")],
    },
    Tool {
        id: ToolId::DescribeBroker,
        name: "describe_broker",
        description: "Returns a broker's state, load and log directories, and its configs that are not defaults.",
        parameters: &[CLUSTER, Parameter::required("broker", Integer(0, MAX_ID), "The broker's ID.")],
    },
    Tool {
        id: ToolId::ListGroups,
        name: "list_groups",
        description: "Lists consumer groups with their lag in records and in time, and a verdict, unhealthy ones first.",
        parameters: LIST,
    },
    Tool {
        id: ToolId::ExplainGroup,
        name: "explain_group",
        description: "Explains why a consumer group lags, is stuck or rebalances. Also returns its members, and its \
            offsets by lag.",
        parameters: &[CLUSTER, Parameter::required("group", Text, "The group's ID.")],
    },
    Tool {
        id: ToolId::ListClients,
        name: "list_clients",
        description: "Lists the clients of a cluster with their load, which is measured or estimated.",
        parameters: LIST,
    },
    Tool {
        id: ToolId::ListTransactions,
        name: "list_transactions",
        description: "Lists open and hanging transactions, which block read_committed consumers.",
        parameters: LIST,
    },
    Tool {
        id: ToolId::ListConnectors,
        name: "list_connectors",
        description: "Lists the connectors of Kafka Connect with their tasks and problems, unhealthy ones first.",
        parameters: LIST,
    },
    Tool {
        id: ToolId::GetSchema,
        name: "get_schema",
        description: "Returns a schema from the Schema Registry, with its compatibility level and its differences \
            from the previous version. Without a subject, lists the subjects.",
        parameters: &[
            CLUSTER,
            Parameter::optional("subject", Text, "The subject, such as orders-value."),
            Parameter::optional("version", Integer(1, MAX_ID), "The subject's version. The default is the latest."),
            FILTER,
            LIMIT,
        ],
    },
    Tool {
        id: ToolId::PreviewChange,
        name: "preview_change",
        description: "Returns the effect and the risks of a change, and the command that makes it. It changes \
            nothing: a person must run the command.",
        parameters: &[
            CLUSTER,
            Parameter::required("action", Choice(ACTIONS), "The change to preview."),
            Parameter::optional("fields", Object, ACTION_FIELDS),
        ],
    },
    Tool {
        id: ToolId::ReadRecords,
        name: "read_records",
        description: "Reads and decodes committed records of a topic, without joining a group. Masked fields stay hidden.",
        parameters: &[
            CLUSTER,
            Parameter::required("topic", Text, "The topic's name."),
            Parameter::optional("partition", Integer(0, MAX_ID), "The partition. The default is all."),
            Parameter::optional("from", Text, "newest (the default), earliest, an offset, or a time such as -1h."),
            Parameter::optional(
                "search",
                Text,
                "Words that must all match: text, key:K, a comparison such as amount>490, or until:TIME. \
                read:uncommitted includes open and aborted transactions.",
            ),
            Parameter::optional("limit", Integer(1, 100), "Maximum number of records. The default is 10."),
            Parameter::optional("cursor", Text, "Continues after an earlier result. Keep the other arguments."),
        ],
    },
    Tool {
        id: ToolId::Query,
        name: "query",
        description: "Runs one read-only SQL statement in SQLite's dialect. Each topic is a table: use SHOW TABLES \
            and DESCRIBE to find its columns. Masked fields stay hidden.",
        parameters: &[
            CLUSTER,
            Parameter::required("statement", LongText, "A SELECT, EXPLAIN, DESCRIBE or SHOW statement."),
            LIMIT,
        ],
    },
];

impl Tool {
    fn is_among(&self, offered: McpTools) -> bool {
        offered == McpTools::WithRecords || !matches!(self.id, ToolId::ReadRecords | ToolId::Query)
    }

    fn definition(&self) -> Value {
        json!({
            "name": self.name,
            "description": self.description,
            "inputSchema": arguments::schema(self.parameters),
            "annotations": {"readOnlyHint": true, "openWorldHint": false},
        })
    }
}

/// Returns the tools for `tools/list`.
pub(super) fn definitions(offered: McpTools) -> Vec<Value> {
    TOOLS.iter().filter(|tool| tool.is_among(offered)).map(Tool::definition).collect()
}

pub(super) fn find(name: &str, offered: McpTools) -> Result<&'static Tool, String> {
    match TOOLS.iter().find(|tool| tool.name == name) {
        Some(tool) if tool.is_among(offered) => Ok(tool),
        Some(_) => Err(format!("the tool `{name}` needs `logbus mcp --records` or `logbus admin --mcp-records`")),
        None => Err(format!("unknown tool `{name}`")),
    }
}
