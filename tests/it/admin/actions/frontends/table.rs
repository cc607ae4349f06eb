//! Every action, with its input in each frontend that offers it.
//!
//! Before a row runs, topic `t` is created on brokers 0 and 1 with ten records, of which group `g` has read three.

/// An action. An empty input means that the frontend does not offer it.
#[derive(Clone, Copy)]
pub(super) struct Row {
    /// Further commands that prepare the cluster.
    pub setup: &'static [&'static str],
    /// The command.
    pub cli: &'static str,
    /// The tab, the row to select and the key in the menu.
    pub top: &'static str,
    /// The method, the path below the cluster and the body.
    pub rest: &'static str,
    /// The request. With `undo:`, the action is the undo of this one.
    pub console: &'static str,
    /// The line that the action adds to the cluster's state, or with `!` the start of those that it removes.
    pub effect: &'static str,
    pub needs_admin: bool,
    /// Whether a profile that protects `t`, `g` and `c` forbids it.
    pub is_protected: bool,
    /// The command that makes a preview stale. By default, the topic and the group are recreated.
    pub race: &'static str,
}

const ROW: Row = Row {
    setup: &[],
    cli: "",
    top: "",
    rest: "",
    console: "",
    effect: "",
    needs_admin: false,
    is_protected: false,
    race: "",
};
const ADMIN: Row = Row { needs_admin: true, ..ROW };
const DELETION: Row = Row { is_protected: true, ..ADMIN };
const ADD_ACL: &str = "acls add --topic t --allow User:x --operation read";
const REMOVE_ACL: &str = "acls remove --principal User:x --yes";

pub(super) const DELETE_TOPIC: Row = Row {
    cli: "topics delete t --yes",
    top: "topics t d",
    rest: "DELETE topics/t",
    console: r#"{"type": "delete_topic", "topic": "t"}"#,
    effect: "!t-0",
    ..DELETION
};

pub(super) const ROWS: &[Row] = &[
    DELETE_TOPIC,
    Row { console: r#"{"type": "delete_topics", "topics": ["t"]}"#, effect: "!t-0", ..DELETION },
    Row { console: r#"{"type": "delete_groups", "groups": ["g"]}"#, effect: "!g committed", ..DELETION },
    Row {
        setup: &["topics delete t --yes"],
        cli: "topics create t",
        rest: r#"POST topics {"topic_name": "t"}"#,
        console: r#"{"type": "create_topic", "topic": "t"}"#,
        effect: "t-0 offsets 0..0",
        race: "topics create t",
        ..ROW
    },
    Row {
        cli: "topics alter t --partitions 2 --execute",
        rest: r#"PATCH topics/t {"partitions_count": 2}"#,
        console: r#"{"type": "add_partitions", "topic": "t", "partitions": 2}"#,
        effect: "t-1 offsets 0..0",
        ..ROW
    },
    Row {
        cli: "topics trim t --offset 4 --yes",
        console: r#"{"type": "delete_records", "topic": "t", "offset": 4}"#,
        effect: "t-0 offsets 4..10",
        ..DELETION
    },
    Row {
        cli: "configs set --topic t retention.ms=30d",
        rest: r#"PUT topics/t/configs/retention.ms {"value": "2592000000"}"#,
        console: r#"{"type": "alter_configs", "resource_type": "topic", "name": "t", "set": {"retention.ms": "30d"}}"#,
        effect: "config retention.ms=2592000000",
        is_protected: true,
        ..ROW
    },
    Row {
        cli: "groups reset-offsets g --all-topics --to-latest --execute",
        top: "groups g l",
        rest: r#"POST consumer-groups/g/offsets:reset {"topic": "t", "to_latest": true, "validate_only": false}"#,
        console: r#"{"type": "reset_offsets", "group": "g", "to": "latest"}"#,
        effect: "g committed 10",
        is_protected: true,
        ..ROW
    },
    Row {
        setup: &["groups delete g --yes"],
        cli: "groups undo-reset g --execute",
        rest: r#"POST consumer-groups/g/offsets:undo-reset {"validate_only": false}"#,
        effect: "g committed 3",
        is_protected: true,
        ..ROW
    },
    Row { console: r#"undo:{"type": "delete_group", "group": "g"}"#, effect: "g committed 3", ..ROW },
    Row {
        setup: &["groups declare g --remove"],
        cli: "groups declare g --ignore",
        top: "groups g i",
        rest: r#"POST consumer-groups/g/role:declare {"role": "ignored"}"#,
        console: r#"{"type": "declare_group", "group": "g", "role": "ignored"}"#,
        effect: "g is ignored",
        race: "groups declare g --job",
        ..ROW
    },
    Row {
        setup: &["groups declare g --job --limit 26h"],
        console: r#"undo:{"type": "declare_group", "group": "g"}"#,
        effect: "g is a job with a limit of 26h",
        race: "groups declare g --service",
        ..ROW
    },
    Row {
        cli: "groups delete g --yes",
        top: "groups g d",
        console: r#"{"type": "delete_group", "group": "g"}"#,
        effect: "!g committed",
        ..DELETION
    },
    Row {
        cli: "groups delete-offsets g --topic t --yes",
        console: r#"{"type": "delete_offsets", "group": "g", "topic": "t"}"#,
        effect: "!g committed",
        ..DELETION
    },
    Row {
        setup: &["@assign 1,0"],
        cli: "partitions elect t",
        top: "topics t e",
        rest: "POST topics/t/partitions/0:elect",
        console: r#"{"type": "elect_leaders", "topic": "t"}"#,
        effect: "t-0 leader 1",
        ..ROW
    },
    Row {
        cli: "brokers drain 1 --throttle 50MB --execute",
        top: "brokers 1 d",
        rest: r#"POST brokers/1:drain {"validate_only": false, "throttle": 50000000}"#,
        console: r#"{"type": "drain_broker", "broker": 1}"#,
        effect: "t-0 replicas [0, 2]",
        ..ROW
    },
    Row { console: r#"undo:{"type": "drain_broker", "broker": 1}"#, effect: "t-0 replicas [0, 1]", ..ROW },
    Row {
        cli: "partitions reassign move t:0 --onto 0,2 --execute",
        console: r#"{"type": "reassign_partitions", "topic": "t", "partitions": [0], "onto": [0, 2]}"#,
        effect: "t-0 replicas [0, 2]",
        ..ROW
    },
    Row {
        cli: "topics alter t --replication-factor 3",
        console: r#"{"type": "set_replication_factor", "topic": "t", "replication_factor": 3}"#,
        effect: "t-0 replicas [0, 1, 2]",
        ..ROW
    },
    Row {
        setup: &["partitions move-dir t:0 --broker 0 --to @home/a"],
        cli: "partitions move-dir t:0 --broker 0 --to @home/b",
        effect: "t-0 in b",
        ..ROW
    },
    Row {
        setup: &["brokers throttle --rate 1MB --topic t"],
        cli: "brokers throttle --clear",
        top: "brokers 1 t",
        console: r#"{"type": "clear_throttles"}"#,
        effect: "!config leader.replication",
        ..ROW
    },
    Row {
        rest: r#"POST topics/t/records {"value": {"type": "STRING", "data": "v"}}"#,
        console: r#"{"type": "produce", "topic": "t", "value": "v"}"#,
        effect: "t-0 offsets 0..11",
        ..ROW
    },
    Row {
        setup: &[REMOVE_ACL],
        cli: ADD_ACL,
        rest: "POST acls {@acl}",
        console: r#"{"type": "create_acl", @acl}"#,
        effect: "acl User:x",
        race: ADD_ACL,
        ..ADMIN
    },
    Row {
        setup: &[ADD_ACL],
        cli: REMOVE_ACL,
        rest: "DELETE acls?resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY&principal=User:x",
        console: r#"{"type": "delete_acl", @acl}"#,
        effect: "!acl User:x",
        race: REMOVE_ACL,
        ..ADMIN
    },
    Row {
        setup: &["quotas set --user x request_percentage=1"],
        cli: "quotas set --user x request_percentage=2",
        rest: r#"POST client-quotas:alter {"entity": [{"entity_type": "USER", "entity_name": "x"}],
            "data": [{"name": "request_percentage", "value": 2}]}"#,
        console: r#"{"type": "alter_quota", "user": "x", "set": {"request_percentage": 2}}"#,
        effect: "quota 2",
        race: "quotas set --user x request_percentage=3",
        ..ADMIN
    },
    Row {
        cli: "users set-scram x",
        rest: r#"PUT users/x/credentials/SCRAM-SHA-512 {"password": "secret"}"#,
        effect: "user x",
        ..ADMIN
    },
    Row {
        setup: &["users set-scram x --execute"],
        cli: "users delete-scram x --execute",
        rest: "DELETE users/x",
        console: r#"{"type": "delete_user", "user": "x"}"#,
        effect: "!user x",
        race: "users set-scram x --iterations 5000 --execute",
        ..ADMIN
    },
    Row {
        setup: &["@producer"],
        cli: "transactions abort p --yes",
        rest: "POST transactions/p:abort",
        effect: "producer epoch 1",
        ..ADMIN
    },
    Row {
        cli: "connect pause c",
        console: r#"{"type": "connector", "name": "c", "operation": "pause"}"#,
        effect: "connector PAUSED",
        race: "connect stop c",
        ..ROW
    },
    Row {
        cli: "connect delete c --yes",
        console: r#"{"type": "connector", "name": "c", "operation": "delete"}"#,
        effect: "!connector",
        race: "connect stop c",
        ..DELETION
    },
    // The last row, because it stops a broker, so that the reassignment cannot finish.
    Row {
        setup: &["@stop", "@assign 0,2"],
        cli: "partitions reassign cancel --yes",
        top: "moves t c",
        rest: "DELETE topics/t/partitions/0/reassignment",
        console: r#"{"type": "cancel_reassignments"}"#,
        effect: "t-0 replicas [0, 1]",
        ..ROW
    },
];
