//! Actions on SCRAM users.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::{Console, HOSTILE, assert_says, paste, paste_with_input};
use crate::security::secured_node::{ADMIN, SecuredNode};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{command_result, logbus, wait_until};

const SHA_256: &str = "SCRAM-SHA-256";

fn set(user: &str, mechanism: &str, password: &str) -> Value {
    json!({"type": "set_password", "user": user, "mechanism": mechanism, "password": password})
}

/// Writes the client config of a SCRAM user, and returns the options that connect with it.
fn options(node: &SecuredNode, user: &str, password: &str) -> [String; 4] {
    let file = node.path(&format!("{user}-{password}"));
    let config = format!(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism={SHA_256}\n\
         sasl.jaas.config=ScramLoginModule required username=\"{user}\" password=\"{password}\";\n"
    );
    fs::write(&file, config).unwrap();
    ["-b".into(), format!("127.0.0.1:{}", node.sasl), "--command-config".into(), file.display().to_string()]
}

fn authenticates(node: &SecuredNode, user: &str, password: &str) -> bool {
    command_result(logbus(["cluster", "id"]).args(options(node, user, password)).output().unwrap()).code == 0
}

/// Returns the content of all files below a directory.
fn contents(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(entries) => entries.map(|entry| contents(&entry.unwrap().path())).collect(),
        Err(_) => String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned(),
    }
}

#[test]
fn manages_users_without_ever_repeating_a_password() {
    let node = SecuredNode::start(&[], &[]);
    let config =
        format!("clusters: [{{name: prod, bootstrap_servers: '127.0.0.1:{}'}}]\naudit_file: audit\n", node.plain);
    fs::write(node.path("admin.yaml"), config).unwrap();
    let daemon = AdminDaemon::start(&["--config", node.path("admin.yaml").to_str().unwrap()]);
    let console = Console::new(daemon.authority(), "prod");
    let users = || node.run_as(ADMIN, "users list -o name", "").out;

    let creation = console.preview(&set("bob", SHA_256, "hunter2-a"));
    assert_eq!((&creation["confirm_with"], &creation["warnings"]), (&json!(null), &json!([])));
    let stale = console.preview(&set("bob", SHA_256, "hunter2-b"));
    let outcome = console.run(&creation);
    console.assert_stale(&stale, "the credentials of user bob changed");
    assert!(authenticates(&node, "bob", "hunter2-a"));

    let change = console.preview(&set("bob", SHA_256, "hunter2-c"));
    assert_says(&change, "lines", "the current password would stop working");
    assert_eq!(change["confirm_with"], "bob");
    paste_with_input(&super::confirmed(&change), "hunter2-c\n");
    assert!(wait_until(|| authenticates(&node, "bob", "hunter2-c")) && !authenticates(&node, "bob", "hunter2-a"));
    let second = console.preview(&set("bob", "SCRAM-SHA-512", "hunter2-d"));
    assert_says(&second, "warnings", "SCRAM-SHA-256 credential keeps its own password");
    console.run(&second);

    let mut seen = format!("{creation}{outcome}{change}{second}");
    for (field, value, reason) in [
        ("password", json!(""), "is empty"),
        ("password", json!("hunter2\n"), "line break"),
        ("password", json!("hunter2".repeat(200)), "longer than"),
        ("password", json!(["hunter2"]), "must be a string"),
        ("mechanism", json!("PLAIN"), "invalid mechanism"),
        ("iterations", json!(1), "between 4096 and 16384"),
    ] {
        let mut action = set("bob", SHA_256, "hunter2");
        action[field] = value;
        let message = console.refusal(&action, 400);
        assert!(message.contains(reason), "{message}");
        seen += &message;
    }

    for mechanism in [SHA_256, "SCRAM-SHA-512"] {
        console.apply(&set(HOSTILE, mechanism, "hunter2-e"));
    }
    paste(&super::confirmed(&console.preview(&json!({"type": "delete_user", "user": HOSTILE}))));
    assert_eq!(users(), "bob\n");
    let delete = json!({"type": "delete_user", "user": "bob"});
    assert_eq!(console.apply(&delete)["lines"][0], "Deleted user bob (SCRAM-SHA-256, SCRAM-SHA-512).");
    assert_eq!(users(), "");
    assert!(console.refusal(&delete, 404).contains("user bob has no SCRAM credentials"));

    assert!(wait_until(|| contents(&node.path("audit")).contains("Delete user bob: logbus users delete-scram")));
    seen.extend([contents(&node.path("audit")), contents(&node.path("audit.json")), contents(daemon.directory())]);
    seen += &daemon.get("/api/clusters/prod/events").body;
    assert!(seen.contains("Set the SCRAM-SHA-256 credential of user bob") && !seen.contains("hunter2"), "{seen}");
}

#[test]
fn a_change_of_the_daemons_own_credential_draws_a_warning() {
    let node = SecuredNode::start(&[], &[]);
    for line in
        ["users set-scram admin -m sha-256", "users set-scram admin --execute", "users set-scram bob -m sha-256"]
    {
        assert_eq!(node.run_as(ADMIN, line, "secret\n").code, 0);
    }
    let options = options(&node, "admin", "secret");
    let daemon = AdminDaemon::spawn(logbus(["admin", "--listen", "127.0.0.1:0", "--name", "prod"]).args(options));
    let console = Console::new(daemon.authority(), "prod");
    let delete =
        |user: &str, mechanism: Option<&str>| json!({"type": "delete_user", "user": user, "mechanism": mechanism});
    for (action, is_own) in [
        (set("admin", SHA_256, "new"), true),
        (delete("admin", None), true),
        (delete("admin", Some(SHA_256)), true),
        (delete("admin", Some("SCRAM-SHA-512")), false),
        (set("bob", SHA_256, "new"), false),
    ] {
        let preview = console.preview(&action);
        let warns = preview["warnings"].to_string().contains("The admin daemon itself authenticates as user admin");
        assert_eq!((warns, &preview["confirm_with"]), (is_own, &action["user"]), "{preview}");
    }
}
