//! Signing in with Kafka credentials.

use serde_json::json;

use super::{CONSOLE, Client, HungBroker, Reply, Setup, basic, basic_with};
use crate::admin::alerts::hook::Hook;
use crate::security::secured_node::{ADMIN, ALICE, SecuredNode};
use crate::support::harness::wait_until;
use crate::support::mock_connect::MockConnect;

pub(super) fn cluster(name: &str, bootstrap: &str) -> String {
    format!(
        "  - name: {name}
    bootstrap_servers: {bootstrap}
    properties:
      security.protocol: SASL_PLAINTEXT
      sasl.mechanism: PLAIN
      sasl.jaas.config: PlainLoginModule required username=admin password=admin-secret;
"
    )
}

#[test]
fn acls_decide_and_each_cluster_judges_the_credentials_itself() {
    let only_admin = "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
                      org.apache.kafka.common.security.plain.PlainLoginModule required user_admin=\"admin-secret\";";
    let (prod, other, hung) =
        (SecuredNode::start(&[], &[]), SecuredNode::start(&[only_admin], &[]), HungBroker::start());
    for command in [
        "topics create orders",
        "topics create payroll",
        "groups reset-offsets audit --topic payroll --to-earliest --create --execute",
        "acls add --allow User:alice --operation describe --topic orders",
    ] {
        let done = prod.run_as(ADMIN, command, "");
        assert_eq!(done.code, 0, "{}", done.err);
    }
    let setup = Setup::with(&format!(
        "clusters:\n{}{}{}access: {{kafka: {{}}, password_file: users.htpasswd, default: {{role: admin, read_records: true}}}}",
        cluster("hung", &hung.bootstrap()),
        cluster("prod", &format!("127.0.0.1:{}", prod.sasl)),
        cluster("other", &format!("127.0.0.1:{}", other.sasl)),
    ));
    let alice = setup.client(CONSOLE).sign_in(ALICE.0, ALICE.1);
    alice.wait_for_cluster();
    let topics = alice.get("/v3/clusters/prod/topics");
    assert!(topics.body.contains("orders") && !topics.body.contains("payroll"), "{}", topics.body);

    let query = |statement: &str| {
        alice.post("/v3/clusters/prod/query", &json!({"statement": statement, "allow_partial": true}))
    };
    assert_eq!(query("SELECT topic FROM topics()").json()["rows"], json!([["orders"]]));
    for table in ["partitions()", "groups()", "configs()"] {
        let reply = query(&format!("SELECT * FROM {table}"));
        assert!(reply.status == 200 && !reply.body.contains("payroll"), "{table}: {}", reply.body);
    }
    assert_eq!(query("SELECT * FROM payroll").status, 403);

    // The daemon's own principal is a super user, and the role would allow it.
    assert_eq!(alice.send("DELETE", "/v3/clusters/prod/topics/orders", "").status, 403);
    setup.audited(&json!({"user": "alice", "cluster": "prod", "outcome": "denied"}));
    let undo = alice.post("/v3/clusters/prod/consumer-groups/billing/offsets:undo-reset", &json!({}));
    assert!(undo.status == 403 && undo.body.contains("Group authorization failed"), "{}", undo.body);
    assert_ne!(alice.get("/metrics").status, 200);

    let status = |cluster: &str| alice.get(&format!("/api/clusters/{cluster}/topics"));
    assert!(wait_until(|| status("other").status == 403), "{}", status("other").body);
    assert!(status("other").body.contains("cluster other does not accept the credentials of user alice"));
    assert_eq!(status("hung").status, 503);

    // A user of the password file acts as the daemon.
    assert!(setup.client(&basic("viewer")).get("/v3/clusters/prod/topics").body.contains("payroll"));
}

#[test]
fn a_failed_connector_is_in_the_verdict_of_users_who_may_see_connectors() {
    let (node, connect) = (SecuredNode::start(&[], &[]), MockConnect::start());
    connect.add_sink("payroll", &[]);
    connect.fail_task("payroll");
    let setup = Setup::with(&format!(
        "clusters:\n{}      logbus.connect.url: {}\naccess: {{kafka: {{}}, default: {{role: admin}}}}",
        cluster("prod", &format!("127.0.0.1:{}", node.sasl)),
        connect.url(),
    ));
    let [admin, alice] = [ADMIN, ALICE].map(|(name, password)| setup.client(CONSOLE).sign_in(name, password));
    let status = || admin.get("/api/clusters/prod/status").json();
    assert!(wait_until(|| status()["connectors_failed"] == 1 && status()["level"] == "fail"), "{}", status());
    alice.wait_for_cluster();
    for path in ["/api/clusters", "/api/clusters/prod/status", "/v3/clusters/prod/health", "/v3/clusters/prod/picture"]
    {
        assert!(admin.get(path).body.contains("connector-failed:payroll"), "{path}");
        let hidden = alice.get(path);
        assert!(hidden.status == 200 && !hidden.body.contains("payroll"), "{path}: {}", hidden.body);
    }
}

#[test]
fn acls_decide_who_sees_and_mutes_alerts() {
    let (node, connect, hook) = (SecuredNode::start(&[], &[]), MockConnect::start(), Hook::start());
    connect.add_sink("payroll", &[]);
    connect.fail_task("payroll");
    let setup = Setup::with(&format!(
        "clusters:\n{}      logbus.connect.url: {}\naccess: {{kafka: {{}}, default: {{role: admin}}}}\n\
         alerts: {{delay: 0s, receivers: [{{name: hook, url: '{}'}}]}}",
        cluster("prod", &format!("127.0.0.1:{}", node.sasl)),
        connect.url(),
        hook.url("/"),
    ));
    let [admin, alice] = [ADMIN, ALICE].map(|(name, password)| setup.client(CONSOLE).sign_in(name, password));
    let path = "/api/clusters/prod/alerts";
    assert!(wait_until(|| admin.get(path).body.contains("connector-failed:payroll")), "{}", admin.get(path).body);
    assert_eq!(alice.get(path).status, 403);
    assert_eq!(node.run_as(ADMIN, "acls add --allow User:alice --operation describe --cluster", "").code, 0);
    assert!(wait_until(|| alice.get(path).status == 200));
    assert!(!alice.get(path).body.contains("payroll"));
    let mute = |client: &Client| client.post(&format!("{path}/mutes"), &json!({"duration": "1h"})).status;
    assert_eq!([mute(&alice), mute(&admin)], [403, 201]);
}

#[test]
fn a_scram_password_is_verified_whatever_characters_it_has() {
    let node = SecuredNode::start(&[], &[]);
    let setup = Setup::with(&format!(
        "clusters:\n{}access: {{kafka: {{mechanism: SCRAM-SHA-256}}, password_file: users.htpasswd, default: {{role: admin}}}}",
        cluster("prod", &format!("127.0.0.1:{}", node.sasl)),
    ));
    let admin = setup.client(&basic("admin"));
    admin.wait_for_cluster();
    let password = r#"a" b\;${env:HOME}"#;
    let created = admin.send(
        "PUT",
        "/v3/clusters/prod/users/bob/credentials/SCRAM-SHA-256",
        &json!({"password": password}).to_string(),
    );
    assert!(created.status < 300, "{}", created.body);
    let bob = setup.client(&basic_with("bob", password));
    bob.wait_for_cluster();
    let metrics = bob.get("/metrics");
    assert!(metrics.status == 403 && metrics.body.contains("User:bob is not authorized"), "{}", metrics.body);
    assert_eq!(node.run_as(ADMIN, "acls add --allow User:bob --operation describe --cluster", "").code, 0);
    assert!(wait_until(|| bob.get("/metrics").status == 200));
    assert_eq!(setup.client(&basic_with("bob", "wrong")).get("/v3/clusters").status, 401);
}

/// Starts a node on which alice may read `mine`, write to `out` and describe `pay`, and a daemon with Kafka sign-in.
pub(super) fn limited_alice(cluster_yaml: &str) -> (SecuredNode, Setup, Client) {
    let node = SecuredNode::start(&[], &[]);
    for (topic, operation) in [("mine", "read"), ("out", "write"), ("pay", "describe")] {
        for command in [
            format!("topics create {topic} -p 1"),
            format!("produce {topic}"),
            format!("acls add --allow User:alice --operation {operation} --topic {topic}"),
        ] {
            let done = node.run_as(ADMIN, &command, "one\n");
            assert_eq!(done.code, 0, "{}", done.err);
        }
    }
    let setup = Setup::with(&format!(
        "clusters:\n{}    {cluster_yaml}\naccess: {{kafka: {{}}, default: {{role: admin, read_records: true}}}}",
        cluster("prod", &format!("127.0.0.1:{}", node.sasl)),
    ));
    let alice = setup.client(&basic("alice"));
    assert!(wait_until(|| alice.get("/v3/clusters/prod/topics/pay").status == 200));
    (node, setup, alice)
}

#[test]
fn reads_and_batches_are_audited_with_the_outcome_that_the_acls_gave_them() {
    let (_node, setup, alice) = limited_alice("");
    let outcome = |reply: Reply| {
        let event =
            setup.audited(&json!({"request_id": reply.header("x-request-id"), "user": "alice", "cluster": "prod"}));
        (event["outcome"].as_str().unwrap().to_owned(), reply.body.clone())
    };
    let browse = |topic: &str| alice.get(&format!("/api/clusters/prod/topics/{topic}/records?search=confidential"));
    for (topic, expected) in [("mine", "done"), ("pay", "denied"), ("pay", "denied"), ("hidden", "denied")] {
        let query = alice.post("/v3/clusters/prod/query", &json!({"statement": format!("SELECT * FROM {topic}")}));
        let rest = alice.get(&format!("/v3/clusters/prod/topics/{topic}/partitions/0/records"));
        for (found, body) in [query, rest, browse(topic)].map(outcome) {
            assert_eq!(found, expected, "{topic}: {body}");
        }
    }
    let repeated = browse("mine");

    let record = |id: &str, partition: i32| json!({"id": id, "partition_id": partition, "value": {"type": "STRING", "data": "x"}});
    for (topic, partitions, expected) in
        [("mine", [0, 0], "denied"), ("out", [7, 8], "failed"), ("out", [7, 0], "done")]
    {
        let body = json!({"entries": [record("a", partitions[0]), record("b", partitions[1])]});
        let (found, body) = outcome(alice.post(&format!("/v3/clusters/prod/topics/{topic}/records:batch"), &body));
        assert_eq!(found, expected, "{body}");
    }
    let two = json!({"value": {"type": "STRING", "data": "x"}}).to_string().repeat(2);
    assert_eq!(outcome(alice.send("POST", "/v3/clusters/prod/topics/mine/records", &two)).0, "denied");
    assert!(setup.audit_events().iter().all(|event| event["request_id"] != repeated.header("x-request-id")));
    assert!(!setup.audit_text().contains("confidential"));
}

#[test]
#[ignore = "slow: make test-full"]
fn changes_made_elsewhere_are_events_only_for_callers_who_may_describe_them() {
    let node = SecuredNode::start(&[], &[]);
    let run = |command: &str| {
        let done = node.run_as(ADMIN, command, "");
        assert_eq!(done.code, 0, "{command}: {}", done.err);
    };
    for topic in ["orders", "payroll", "listed"] {
        run(&format!("topics create {topic}"));
    }
    run("acls add --allow User:alice --operation all --topic orders");
    run("acls add --allow User:alice --operation describe --topic listed");
    let setup = Setup::with(&format!(
        "clusters:\n{}access: {{kafka: {{}}, password_file: users.htpasswd, default: {{role: viewer}}}}",
        cluster("prod", &format!("127.0.0.1:{}", node.sasl)),
    ));
    let callers = [setup.client(&basic("viewer")), setup.client(CONSOLE).sign_in(ALICE.0, ALICE.1)];
    callers.iter().for_each(|caller| caller.wait_for_cluster());
    let (viewer, alice) = (0, 1);
    let events = |caller: usize| {
        let rest = callers[caller].get("/v3/clusters/prod/picture").json()["events"].to_string();
        [rest, callers[caller].get("/api/clusters/prod/events").body.clone()]
    };
    let has = |caller, text: &str| events(caller).iter().all(|events| events.contains(text));
    let expect = |caller, text| assert!(wait_until(|| has(caller, text)), "{text}: {:?}", events(caller));
    // The first event shows that a caller's polls have read the configs.
    let mut bytes = 100_000..;
    assert!(wait_until(|| {
        run(&format!("configs set --topic orders max.message.bytes={}", bytes.next().unwrap()));
        has(alice, "max.message.bytes") && has(viewer, "max.message.bytes")
    }));

    run("configs set --broker 1 log.cleaner.backoff.ms=16000 plugin.password=hunter2");
    run("acls add --allow User:bob --operation read --topic payroll");
    for topic in ["payroll", "listed", "orders"] {
        run(&format!("configs set --topic {topic} retention.ms=999000000"));
    }
    expect(viewer, "topic payroll: retention.ms 604800000 (default) → 999000000");
    expect(viewer, "broker 1: log.cleaner.backoff.ms 15000 (default) → 16000");
    expect(viewer, "broker 1: plugin.password not set → (hidden)");
    expect(viewer, "ACL added: allow User:bob Read on topic payroll");
    expect(alice, "topic orders: retention.ms 604800000 (default) → 999000000");

    run("topics delete payroll --yes");
    run("acls remove --principal User:alice --topic orders --yes");
    expect(viewer, "topic payroll deleted");
    expect(viewer, "ACL removed: allow User:alice All on topic orders");
    expect(alice, "topic orders is now hidden by ACLs");
    assert!(!events(viewer).concat().contains("hunter2"));
    for text in ["payroll", "listed", "User:", "broker 1:", "deleted"] {
        assert!(!events(alice).concat().contains(text), "{text}: {:?}", events(alice));
    }
}

#[test]
fn a_group_that_is_listed_but_denied_makes_the_view_partial_until_its_acl_is_back() {
    let node = SecuredNode::start(&[], &[]);
    let run = |command: &str| assert_eq!(node.run_as(ADMIN, command, "").code, 0, "{command}");
    run("topics create t");
    run("groups reset-offsets g --topic t --to-earliest --create --execute");
    for resource in ["--cluster", "--topic *", "--group *"] {
        run(&format!("acls add --allow User:alice --operation all {resource}"));
    }
    let as_alice = cluster("prod", &format!("127.0.0.1:{}", node.sasl)).replace("admin", "alice");
    let setup = Setup::with(&format!("clusters:\n{as_alice}"));
    let shows = |groups: usize, is_partial: bool| {
        let status = || setup.client("").get("/api/clusters/prod/status").json();
        let is_expected = |status: serde_json::Value| status["groups"] == groups && status["is_partial"] == is_partial;
        assert!(wait_until(|| is_expected(status())), "{}", status());
    };
    shows(1, false);
    run("acls remove --group * --principal User:alice --yes");
    shows(0, true);
    assert!(wait_until(|| setup.client("").get("/api/clusters/prod/events").body.contains("ACL removed")));
    run("acls add --allow User:alice --operation all --group *");
    shows(1, false);
}
