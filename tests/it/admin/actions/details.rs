//! The views that accompany the actions: a topic's producers and ACLs, and the explanation of a group.

use serde_json::{Value, json};

use super::{AUTHORIZER, Setup, assert_says, paste};
use crate::native::advice::join_and_leave;
use crate::support::harness::wait_until;

fn get(setup: &Setup, path: &str) -> (u16, Value) {
    let response = setup.daemon.get(&format!("/api/clusters/prod/{path}"));
    (response.status, response.json())
}

#[test]
fn a_topic_has_its_producers_and_every_acl_that_matches_it() {
    let setup = Setup::start(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]).with_orders();
    let (_, producers) = get(&setup, "topics/orders/producers");
    assert_eq!((&producers["is_known"], &producers["rows"][0]["partitions"]), (&json!(true), &json!([0])));
    assert_eq!(get(&setup, "topics/missing/producers").0, 404);
    // Like Kafka, the broker hides the value of an authorizer's config.
    assert_eq!(get(&setup, "topics/orders/acls").1, json!({"acls": [], "is_open_without_acls": null}));

    for resource in ["orders", "*", "other", "orders-2", "ord --prefixed", "oth --prefixed"] {
        setup.tool(&format!("acls add --allow User:ANONYMOUS --operation describe --topic {resource}"));
    }
    setup.tool("acls add --allow User:ANONYMOUS --operation describe --group orders");
    let (_, listed) = get(&setup, "topics/orders/acls");
    let patterns =
        listed["acls"].as_array().unwrap().iter().map(|acl| json!([acl["resource_name"], acl["pattern_type"]]));
    assert_eq!(Value::from_iter(patterns), json!([["*", "LITERAL"], ["ord", "PREFIXED"], ["orders", "LITERAL"]]));
    let mut removal = listed["acls"][1].clone();
    removal["type"] = json!("delete_acl");
    assert!(setup.console.preview(&removal)["token"].is_string());

    // Describe is now all that the daemon may do with the topic.
    let (status, denial) = get(&setup, "topics/orders/producers");
    assert!(status == 403 && denial["message"].as_str().unwrap().contains("needs Read on the topic"), "{denial}");
    let preview = setup.console.preview(&json!({"type": "delete_records", "topic": "orders", "all": true}));
    assert_says(&preview, "warnings", "unknown whether the topic is compacted");
    setup.tool("acls add --allow User:other --operation all --cluster");
    assert!(wait_until(|| get(&setup, "topics/orders/acls").0 == 403));
}

#[test]
fn a_group_is_explained_in_the_words_of_the_command_but_without_its_records() {
    let setup = Setup::start(&["group.initial.rebalance.delay.ms=0"]).with_orders();
    assert_eq!(get(&setup, "topics/orders/acls").1["acls"], json!(null), "the cluster has no authorizer");
    assert_eq!(get(&setup, "group/explanation?id=g").0, 404);
    setup.tool("topics create t");
    setup.tool_with_input("produce t", "hunter2\nlater\n");
    setup.tool("groups reset-offsets g --topic t --to-earliest --create --execute");
    (0..4).for_each(|_| join_and_leave(&setup.broker));
    // The record is blamed once a commit is overdue.
    setup.tool("groups declare g --service --limit 1s");
    assert!(wait_until(|| setup.tool("explain group g --sample 0s").contains("hunter2")));

    let (_, explained) = get(&setup, "group/explanation?id=g");
    let printed = setup.tool("explain group g --sample 0s").split_whitespace().collect::<Vec<_>>().join(" ");
    let stuck = &explained["stuck_partitions"][0];
    for text in [&explained["observations"][0]["text"], &stuck["text"], &explained["stuck_note"], &explained["next"]] {
        assert!(printed.contains(text.as_str().unwrap()), "no {text} in {printed}");
    }
    assert!(explained["observations"][1]["text"].as_str().unwrap().starts_with("It rebalanced 8 times"), "{explained}");
    assert_eq!((explained["rebalances"].as_array().unwrap().len(), &explained["missing"]), (8, &json!([])));
    assert!(printed.contains("hunter2") && !explained.to_string().contains("hunter2"), "{explained}");
    paste(&explained);
}
