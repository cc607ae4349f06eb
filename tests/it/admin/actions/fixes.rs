//! The fixes of findings, as actions of the console.

use std::fs;

use serde_json::{Value, json};

use super::roles::HASH;
use super::{AUTHORIZER, Console, Setup, assert_says};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::wait_until;
use logbus_model::base64_encode;

const USERS: [&str; 5] = ["viewer", "operator", "admin", "team", "stranger"];

/// Starts a broker on which `billing` has read nothing of `orders`.
fn start() -> Setup {
    let setup = Setup::start(&[AUTHORIZER, "super.users=User:ANONYMOUS"]).with_orders();
    setup.tool("groups reset-offsets billing --topic orders --to-offset 3 --create --execute");
    setup
}

/// Starts a daemon with a user for each role. `team` is an admin of `orders` and `billing`, and `stranger` of other names.
fn daemon_with_users(setup: &Setup) -> AdminDaemon {
    let home = setup.daemon.directory();
    fs::write(home.join("users"), USERS.map(|user| format!("{user}:{HASH}\n")).concat()).unwrap();

    let config = format!(
        "clusters: [{{name: prod, bootstrap_servers: '{}'}}]
audit_file: audit.json
access:
  password_file: users
  users:
    viewer: {{role: viewer, produce: true}}
    operator: {{role: operator}}
    admin: {{role: admin}}
    team: {{role: admin, topics: orders*, groups: billing}}
    stranger: {{role: admin, topics: other, groups: other}}",
        setup.broker.bootstrap()
    );
    fs::write(home.join("admin.yaml"), config).unwrap();
    AdminDaemon::start(&["--config", home.join("admin.yaml").to_str().unwrap()])
}

fn sign_in(daemon: &AdminDaemon, user: &str) -> Console {
    let mut console = Console::new(daemon.authority(), "prod");
    console.headers += &format!("Authorization: Basic {}\r\n", base64_encode(format!("{user}:secret").as_bytes()));
    console
}

fn action(fix: &Value) -> Value {
    json!({"type": "fix", "fix": fix})
}

fn skip() -> Value {
    json!({"type": "skip_record", "group": "billing", "topic": "orders", "partition": 0, "offset": 3})
}

fn set_config(name: &str, value: &str) -> Value {
    json!({"type": "set_topic_config", "topic": "orders", "name": name, "value": value})
}

fn change_quota() -> Value {
    json!({"type": "change_quota", "entity": [{"type": "user", "name": "ann"}], "key": "producer_byte_rate", "value": 1000.0})
}

fn allow_acl() -> Value {
    json!({"type": "allow_acl", "principal": "User:ann", "operation": "READ", "resource_type": "TOPIC", "name": "orders"})
}

/// Returns the users whose preview of an action is not refused for their role or their grants.
fn authorized_users(daemon: &AdminDaemon, action: &Value) -> String {
    let is_authorized = |user: &&str| {
        let response = sign_in(daemon, user).post("preview", action);
        assert!(matches!(response.status, 200 | 403), "{action} as {user}: {}", response.body);

        let is_refused = response.status == 403 || response.body.contains("ou cannot run this action");
        assert!(!is_refused || response.json()["token"].is_null(), "{action} as {user}: {}", response.body);
        !is_refused
    };
    Vec::from_iter(USERS.into_iter().filter(is_authorized)).join(" ")
}

#[test]
fn a_fix_needs_the_role_and_the_grants_of_its_plain_action() {
    let setup = start();
    let daemon = daemon_with_users(&setup);
    let configs = |set: Value| json!({"type": "alter_configs", "resource_type": "topic", "name": "orders", "set": set});

    for (fix, plain, users) in [
        (
            skip(),
            json!({"type": "reset_offsets", "group": "billing", "topic": "orders", "to": "offset", "value": 4}),
            "operator admin team",
        ),
        (
            json!({"type": "reset_to_earliest", "group": "billing", "topic": "orders", "partitions": [0]}),
            json!({"type": "reset_offsets", "group": "billing", "topic": "orders", "to": "earliest"}),
            "operator admin team",
        ),
        (
            json!({"type": "delete_offsets", "group": "billing", "topic": "orders"}),
            json!({"type": "delete_offsets", "group": "billing", "topic": "orders"}),
            "admin team",
        ),
        (
            json!({"type": "declare_group", "group": "billing", "role": "job", "limit_ms": 60_000}),
            json!({"type": "declare_group", "group": "billing", "role": "job", "limit": "1m"}),
            "operator admin team",
        ),
        (
            json!({"type": "create_topic", "topic": "orders-new"}),
            json!({"type": "create_topic", "topic": "orders-new"}),
            "operator admin team",
        ),
        (
            json!({"type": "add_partitions", "topic": "orders", "count": 3}),
            json!({"type": "add_partitions", "topic": "orders", "partitions": 3}),
            "operator admin team",
        ),
        (
            json!({"type": "trim_partition", "topic": "orders", "partition": 0, "offset": 5}),
            json!({"type": "delete_records", "topic": "orders", "partitions": [0], "offset": 5}),
            "admin team",
        ),
        (set_config("retention.ms", "-1"), configs(json!({"retention.ms": -1})), "operator admin team"),
        // This one deletes records.
        (set_config("retention.ms", "1"), configs(json!({"retention.ms": 1})), "admin team"),
        (
            json!({"type": "set_cluster_config", "name": "log.cleaner.threads", "value": "2"}),
            json!({"type": "alter_configs", "resource_type": "cluster", "set": {"log.cleaner.threads": 2}}),
            "admin",
        ),
        (change_quota(), json!({"type": "alter_quota", "user": "ann", "set": {"producer_byte_rate": 1000}}), "admin"),
        (
            allow_acl(),
            json!({"type": "create_acl", "principal": "User:ann", "host": "*", "resource_type": "TOPIC",
                "resource_name": "orders", "pattern_type": "LITERAL", "operation": "READ", "permission": "ALLOW"}),
            "admin",
        ),
        (json!({"type": "elect_preferred"}), json!({"type": "elect_leaders"}), "operator admin"),
        (
            json!({"type": "move_partitions", "topic": "orders", "partitions": [0], "onto": [1]}),
            json!({"type": "reassign_partitions", "topic": "orders", "partitions": [0], "onto": [1]}),
            "operator admin",
        ),
        (json!({"type": "rebalance"}), json!({"type": "rebalance"}), "operator admin"),
        (json!({"type": "cancel_reassignments"}), json!({"type": "cancel_reassignments"}), "operator admin"),
        (json!({"type": "clear_throttles", "topics": []}), json!({"type": "clear_throttles"}), "operator admin"),
    ] {
        assert_eq!(authorized_users(&daemon, &plain), users, "{plain}");
        assert_eq!(authorized_users(&daemon, &action(&fix)), users, "{fix}");
    }

    // The REST API has the same rule for unclean elections.
    let unclean = |partitions: Value| action(&json!({"type": "elect_unclean", "partitions": partitions}));
    assert_eq!(authorized_users(&daemon, &unclean(json!([]))), "operator admin");
    assert_eq!(authorized_users(&daemon, &unclean(json!([["orders", 0]]))), "operator admin team");
}

#[test]
fn a_fix_is_audited_and_undone_like_its_plain_action() {
    let setup = start();
    let daemon = daemon_with_users(&setup);
    let admin = sign_in(&daemon, "admin");

    for (fix, command, changed) in [
        (skip(), "groups describe billing -o json", r#""committed": 4"#),
        (set_config("retention.ms", "987654321"), "configs describe --topic orders", "987654321"),
        (change_quota(), "quotas list", "ann"),
        (allow_acl(), "acls list", "User:ann"),
    ] {
        let outcome = admin.apply(&action(&fix));
        assert!(wait_until(|| setup.tool(command).contains(changed)), "{fix}: {}", setup.tool(command));

        admin.apply(&outcome["undo"]);
        assert!(wait_until(|| !setup.tool(command).contains(changed)), "{fix}: {}", setup.tool(command));
    }

    let audit = || fs::read_to_string(setup.daemon.directory().join("audit.json")).unwrap();
    assert!(wait_until(|| audit().contains("logbus groups reset-offsets billing --topic orders:0")), "{}", audit());
}

#[test]
fn a_fix_has_the_input_checks_and_the_consent_of_its_plain_action() {
    let setup = start();

    for (fix, reason) in [
        (json!({"type": "format_disk"}), "unknown variant"),
        (json!({"type": "drain_broker", "broker": 1, "undo": "plan.json"}), "unknown field"),
        (json!({"type": "create_topic", "topic": "x".repeat(2_000)}), "longer than 1024 bytes"),
        (json!({"type": "abort_transaction", "transactional_id": ""}), "a name is empty"),
        (json!({"type": "reset_to_earliest", "group": "billing", "topic": "orders", "partitions": []}), "is empty"),
        (json!({"type": "trim_partition", "topic": "orders", "partition": 0, "offset": -1}), "not an offset"),
        (json!({"type": "set_replication_factor", "topic": "orders", "factor": 0}), "at least 1"),
        (set_config("cleanup.policy+", "compact"), "invalid name"),
    ] {
        let message = setup.console.refusal(&action(&fix), 400);
        assert!(message.contains(reason), "{fix}: {message}");
    }

    let trim = action(&json!({"type": "trim_partition", "topic": "orders", "partition": 0, "offset": 5}));
    let preview = setup.console.preview(&trim);
    let unconfirmed = setup.console.post("run", &json!({"token": preview["token"], "confirmation": null}));
    assert!(unconfirmed.body.contains("type orders to confirm"), "{}", unconfirmed.body);
    assert_says(&setup.console.run(&preview), "lines", "5 records");
}
