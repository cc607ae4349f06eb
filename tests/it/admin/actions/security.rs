//! Actions on ACLs and quotas.

use serde_json::{Value, json};

use super::{AUTHORIZER, HOSTILE, Setup, assert_says, paste};

fn acl(action: &str, permission: &str) -> Value {
    json!({
        "type": action, "principal": format!("User:{HOSTILE}"), "host": "*", "resource_type": "GROUP",
        "resource_name": HOSTILE, "pattern_type": "PREFIXED", "operation": "DESCRIBE_CONFIGS", "permission": permission,
    })
}

#[test]
fn creates_and_deletes_exactly_one_acl_and_warns_about_surprises() {
    let setup = Setup::start(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]);
    let console = &setup.console;
    let permissions = || -> Vec<String> {
        setup.tool("acls list -o name").lines().map(|line| line.split(' ').next().unwrap().to_owned()).collect()
    };
    let first = console.preview(&acl("create_acl", "ALLOW"));
    let stale = console.preview(&acl("create_acl", "DENY"));
    assert_says(&first, "warnings", "This is the first ACL on group");
    assert!(permissions().is_empty());
    assert_eq!(console.run(&first)["undo"], acl("delete_acl", "ALLOW"));
    assert_eq!(console.preview(&acl("create_acl", "ALLOW"))["token"], json!(null));
    console.assert_stale(&stale, "the ACLs on group");

    paste(&console.preview(&acl("create_acl", "DENY")));
    assert_eq!(permissions(), ["deny", "allow"]);
    let removal = console.preview(&acl("delete_acl", "DENY"));
    assert_says(&removal, "warnings", "Removing a DENY grants access");
    let outcome = console.run(&removal);
    assert_eq!(permissions(), ["allow"]);
    console.apply(&outcome["undo"]);

    let removal = console.preview(&acl("delete_acl", "ALLOW"));
    assert_eq!(removal["warnings"], json!([]));
    paste(&removal);
    assert_eq!(permissions(), ["deny"]);
    assert_says(&console.preview(&acl("delete_acl", "DENY")), "warnings", "This is the last ACL on group");
    assert!(console.refusal(&acl("delete_acl", "ANY"), 400).contains("expected one of DENY, ALLOW"));
}

#[test]
fn the_acls_of_the_cluster_apply() {
    let setup = Setup::start(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]).with_orders();
    // Delete on the cluster would also allow the deletion, so the cluster needs an ACL too.
    setup.tool("acls add --topic orders --cluster --allow User:ANONYMOUS --operation describe");
    let preview = setup.console.preview(&json!({"type": "delete_topic", "topic": "orders"}));
    let response = setup.console.try_run(&preview);
    assert!(response.status == 403 && response.body.contains("cannot delete topic orders"), "{}", response.body);
    let message = setup.console.refusal(&json!({"type": "add_partitions", "topic": "orders", "partitions": 3}), 403);
    assert!(!message.contains("--command-config"), "{message}");
}

#[test]
fn changes_quotas_and_restores_them() {
    let setup = Setup::start(&[]);
    let console = &setup.console;
    let change = |set: Value, delete: Value| json!({"type": "alter_quota", "user": "<default>", "client_id": HOSTILE, "set": set, "delete": delete});
    let initial = change(json!({"request_percentage": 12.5}), json!([]));
    paste(&console.preview(&initial));
    assert_eq!(console.preview(&initial)["token"], json!(null));
    let before = setup.tool("quotas list");
    assert!(before.contains("(default)") && before.contains("12.5"), "{before}");

    let action = change(json!({"producer_byte_rate": "1MiB"}), json!(["request_percentage"]));
    let (preview, stale) = (console.preview(&action), console.preview(&action));
    assert_eq!(
        preview["table"]["rows"],
        json!([["producer_byte_rate", "(not set)", "1048576"], ["request_percentage", "12.5", "(not set)"]])
    );
    assert_eq!(setup.tool("quotas list"), before);
    let outcome = console.run(&preview);
    assert!(!setup.tool("quotas list").contains("12.5"));
    console.assert_stale(&stale, "the quotas of user (default)");
    console.apply(&outcome["undo"]);
    assert_eq!(setup.tool("quotas list"), before);
}
