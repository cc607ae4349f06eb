//! The tools that manage ACLs, and clients with and without the ACLs that they need.

use std::process::{Command, Stdio};

use logbus_ops::acls::{Acl, Operation, Pattern, PatternType, Permission, ResourceType, consumer, producer};
use logbus_wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use logbus_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use logbus_wire::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use logbus_wire::messages::metadata::MetadataRequest;
use serde_json::Value;

use super::AUTHORIZER;
use super::host_client::HostClient;
use crate::support::apache_kafka::{ApacheKafka, class_path, java};
use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin, wait_until};
use crate::support::local_cluster::LocalCluster;

/// Runs a logbus command against `broker`.
fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn run_ok(broker: &Broker, words: &str) -> String {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran.out
}

#[test]
fn acls_are_added_listed_explained_and_removed_with_native_and_kafka_named_tools() {
    let broker = Broker::with(&[AUTHORIZER, "super.users=User:ANONYMOUS"]);
    run_ok(&broker, "acls add --topic clicks --allow User:alice --operation read,describe");
    run_ok(&broker, "acls add --topic cl --prefixed --deny User:eve --host 10.0.0.0/8");
    let server = format!("--bootstrap-server {}", broker.bootstrap());
    let listed = run_ok(&broker, &format!("kafka-acls {server} --list --topic clicks --principal User:alice"));
    assert!(listed.contains("(principal=User:alice, host=*, operation=READ, permissionType=ALLOW)"), "{listed}");
    run_ok(&broker, &format!("kafka-acls {server} --add --topic clicks --producer --allow-principal User:bob"));
    let all: Value = serde_json::from_str(&run_ok(&broker, "acls list --topic clicks --applying -o json")).unwrap();
    assert_eq!(all["data"].as_array().unwrap().len(), 6, "{all}");

    let explain = |words: &str| run(&broker, &format!("acls explain {words}"));
    let allowed = explain("--principal User:alice --operation read --topic clicks");
    assert_eq!(
        (allowed.code, &*allowed.out),
        (0, "allowed: allow User:alice Read on topic clicks\n"),
        "{}",
        allowed.err
    );
    let denied = explain("--principal User:eve --operation read --topic clicks --host 10.0.0.7");
    assert_eq!(denied.code, 5);
    assert!(
        denied.out.starts_with("not allowed: deny User:eve All on topics with prefix cl from 10.0.0.0/8\n"),
        "{}",
        denied.out
    );
    let missing = explain("--principal User:alice --operation write --topic clicks");
    assert_eq!(missing.code, 5);
    assert!(missing.out.starts_with("not allowed: no ACL allows the operation\n"), "{}", missing.out);
    assert_eq!(
        missing.err,
        "error: User:alice is not authorized to write topic clicks\n\
         hint: `logbus acls add --topic clicks --allow User:alice --operation write` allows the operation\n"
    );
    let explanation = explain("--principal User:alice --operation write --topic clicks -o json");
    let explanation: Value = serde_json::from_str(&explanation.out).unwrap();
    assert_eq!(
        (&explanation["data"]["allowed"], &explanation["data"]["because"]),
        (&false.into(), &"nothing-allows".into())
    );

    let remove = format!("kafka-acls {server} --remove --topic clicks --allow-principal User:alice --operation read");
    assert_eq!(run_with_stdin(&mut logbus(remove.split(' ')), "y\n").code, 0);
    run_ok(&broker, "acls remove --topic clicks --principal User:bob --yes");
    assert_eq!(run_ok(&broker, "acls list --topic clicks -o name").lines().count(), 1);
}

#[test]
fn a_hidden_topic_fails_a_kafka_named_tool_only_in_strict_mode() {
    let broker = Broker::with(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true"]);
    run_ok(&broker, "topics create secret");
    let server = format!("--bootstrap-server {}", broker.bootstrap());
    run_ok(&broker, &format!("kafka-acls {server} --add --topic secret --allow-principal User:alice"));
    assert!(wait_until(|| run_ok(&broker, &format!("kafka-topics {server} --list")).trim().is_empty()));

    for tool in ["kafka-topics --delete --if-exists", "kafka-configs --describe"] {
        let line = format!("{tool} {server} --topic secret");
        let plain = run(&broker, &line);
        assert!(plain.code == 0 && plain.err.starts_with("WARNING: topic secret: "), "{line}: {plain:?}");

        let strict = run_with_stdin(logbus(line.split(' ')).env("LOGBUS_STRICT", "1"), "");
        assert_eq!(strict.code, 1, "{line}: {strict:?}");
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn acls_explain_works_against_apache_kafka() {
    let settings = [AUTHORIZER, "super.users=User:ANONYMOUS"];
    let test = "acls_explain_works_against_apache_kafka";
    let Some(kafka) = ApacheKafka::start_in(test, tempfile::tempdir().unwrap(), &settings) else { return };
    let run = |words: &str| command_result(logbus(words.split(' ')).args(["-b", &kafka.bootstrap()]).output().unwrap());
    assert_eq!(run("acls add --topic cl --prefixed --allow User:alice --operation read").code, 0);
    let explain =
        |operation: &str| run(&format!("acls explain --principal User:alice --topic clicks --operation {operation}"));
    assert!(wait_until(|| explain("describe").code == 0), "{:?}", explain("describe"));
    assert_eq!(explain("describe").out, "allowed: allow User:alice Read on topics with prefix cl\n");
    let missing = explain("write");
    assert_eq!(missing.code, 5);
    // Apache Kafka treats unknown configs as sensitive, and the authorizer's configs are unknown to the broker.
    assert!(
        missing.out.contains("The brokers do not report super.users: if it includes User:alice, "),
        "{}",
        missing.out
    );
}

#[test]
fn acls_cannot_be_added_without_an_authorizer() {
    let broker = Broker::start();
    let refused = run(&broker, "acls add --topic clicks --allow User:alice");
    assert!(refused.code == 1 && refused.err.contains("No Authorizer is configured"), "{}", refused.err);
    let explained = run(&broker, "acls explain --principal User:alice --operation read --topic clicks");
    assert!(explained.code == 0 && explained.out.contains("no authorizer"), "{}{}", explained.out, explained.err);
}

/// A broker whose clients at 127.0.0.1 have only the ACLs that the test grants. The admin client uses another address.
struct AclFixture {
    broker: Broker,
    admin: HostClient,
}

impl AclFixture {
    fn start() -> AclFixture {
        let settings = [AUTHORIZER, "allow.everyone.if.no.acl.found=true", "group.initial.rebalance.delay.ms=0"];
        let broker = Broker::with(&settings);
        let port = broker.bootstrap().rsplit_once(':').unwrap().1.parse().unwrap();
        let mut fixture = AclFixture { broker, admin: HostClient::new([127, 0, 0, 2].into(), port) };
        let kinds = [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId, ResourceType::Cluster];
        let admin_acls = kinds.map(|kind| AclCreation {
            resource_type: kind.code(),
            resource_name: if kind == ResourceType::Cluster { "kafka-cluster" } else { "*" }.to_owned(),
            resource_pattern_type: PatternType::Literal.code(),
            principal: "User:ANONYMOUS".to_owned(),
            host: "127.0.0.2".to_owned(),
            operation: Operation::All.code(),
            permission_type: Permission::Allow.code(),
        });
        fixture.create(admin_acls.into());
        let topic = CreatableTopic {
            name: "orders".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..CreatableTopic::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false };
        assert_eq!(fixture.admin.send(&request, 7).unwrap().topics[0].error_code, 0);
        fixture
    }

    fn create(&mut self, creations: Vec<AclCreation>) {
        let response = self.admin.send(&CreateAclsRequest { creations }, 3).unwrap();
        assert!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
    }

    /// Replaces the ACLs of the clients with `acls`.
    fn allow(&mut self, acls: &[Acl]) {
        let all = DeleteAclsFilter {
            resource_type_filter: ResourceType::Any.code(),
            resource_name_filter: None,
            pattern_type_filter: PatternType::Any.code(),
            principal_filter: None,
            host_filter: Some("127.0.0.1".to_owned()),
            operation: Operation::Any.code(),
            permission_type: Permission::Any.code(),
        };
        self.admin.send(&DeleteAclsRequest { filters: vec![all] }, 3).unwrap();
        let creation = |acl: &Acl| AclCreation {
            resource_type: acl.pattern.kind.code(),
            resource_name: acl.pattern.name.clone(),
            resource_pattern_type: acl.pattern.pattern.code(),
            principal: acl.entry.principal.clone(),
            host: acl.entry.host.clone(),
            operation: acl.entry.operation.code(),
            permission_type: acl.entry.permission.code(),
        };
        self.create(acls.iter().map(creation).collect());
    }
}

/// Returns the ACLs that Kafka's documentation requires for a producer of the topic and for a consumer in a group.
fn documented_acls() -> Vec<Acl> {
    let named = |kind, name: &str| Pattern { kind, name: name.to_owned(), pattern: PatternType::Literal };
    let resources = [named(ResourceType::Topic, "orders"), named(ResourceType::Group, "billing")];
    let (principals, host) = (["User:ANONYMOUS".to_owned()], ["127.0.0.1".to_owned()]);
    let needed =
        producer(&resources, false, &principals, &host).into_iter().chain(consumer(&resources, &principals, &host));
    let acls = needed
        .flat_map(|(pattern, entries)| entries.into_iter().map(move |entry| Acl { pattern: pattern.clone(), entry }));
    let mut acls: Vec<Acl> = acls.collect();
    acls.sort();
    acls.dedup();
    acls
}

/// A producer and a consumer, either both from logbus or both from Apache Kafka.
struct Client {
    kafka: Option<String>,
}

impl Client {
    fn produce(&self, bootstrap: &str) -> CommandResult {
        let mut command = match &self.kafka {
            None => logbus(["produce", "orders", "-b", bootstrap, "--timeout", "20s"]),
            Some(class_path) => {
                let mut tool = java(class_path);
                tool.args(["org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", bootstrap]);
                tool.args(["--topic", "orders"]);
                tool
            }
        };
        run_with_stdin(&mut command, "one\ntwo\n")
    }

    fn consume(&self, bootstrap: &str) -> CommandResult {
        let mut command: Command = match &self.kafka {
            None => {
                let mut tool = logbus(["consume", "orders", "-b", bootstrap, "--group", "billing", "--from-beginning"]);
                tool.args(["--max-messages", "2", "--timeout", "20s"]);
                tool
            }
            Some(class_path) => {
                let mut tool = java(class_path);
                tool.args(["org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", bootstrap]);
                tool.args(["--topic", "orders", "--group", "billing", "--from-beginning", "--max-messages", "2"]);
                tool.args(["--timeout-ms", "20000"]);
                tool
            }
        };
        command_result(command.stdin(Stdio::null()).output().unwrap())
    }
}

/// Checks that both clients work with the documented ACLs, and that each missing ACL causes the matching error.
fn check(client: &Client) {
    let mut fixture = AclFixture::start();
    let bootstrap = fixture.broker.bootstrap();
    let all = documented_acls();
    fixture.allow(&all);
    let sent = client.produce(&bootstrap);
    assert!(sent.code == 0 && !sent.err.contains("ERROR"), "{sent:?}");
    let read = client.consume(&bootstrap);
    assert!(read.out.contains("one") && read.out.contains("two"), "{read:?}");

    let without = |kind: ResourceType, operation: Operation| {
        let is_kept = |acl: &&Acl| acl.pattern.kind != kind || acl.entry.operation != operation;
        all.iter().filter(is_kept).cloned().collect::<Vec<Acl>>()
    };
    let is_refused = |ran: &CommandResult, words: [&str; 2]| {
        let output = format!("{}{}", ran.out, ran.err).to_lowercase();
        assert!(words.iter().any(|word| output.contains(word)), "{ran:?}");
    };
    let topic = ["not authorized to access topic", "topic authorization failed"];
    let mut rest = without(ResourceType::Topic, Operation::Write);
    fixture.allow(&rest);
    // A principal that cannot write to any topic gets no producer id.
    is_refused(&client.produce(&bootstrap), ["clusterauthorizationexception", "cluster authorization failed"]);
    let write = all.iter().find(|acl| acl.entry.operation == Operation::Write).unwrap();
    let pattern = Pattern { name: "invoices".to_owned(), ..write.pattern.clone() };
    rest.push(Acl { pattern, entry: write.entry.clone() });
    fixture.allow(&rest);
    is_refused(&client.produce(&bootstrap), topic);
    fixture.allow(&without(ResourceType::Topic, Operation::Read));
    is_refused(&client.consume(&bootstrap), topic);
    fixture.allow(&without(ResourceType::Group, Operation::Read));
    is_refused(&client.consume(&bootstrap), ["not authorized to access group", "group authorization failed"]);
}

#[test]
fn logbus_clients_need_exactly_the_documented_acls() {
    check(&Client { kafka: None });
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_clients_need_exactly_the_documented_acls() {
    let Some(class_path) = class_path("apache_kafka_clients_need_exactly_the_documented_acls") else { return };
    check(&Client { kafka: Some(class_path) });
}

#[test]
fn a_metadata_response_is_not_reused_for_another_client() {
    let mut fixture = AclFixture::start();
    let port = fixture.broker.bootstrap().rsplit_once(':').unwrap().1.parse().unwrap();
    let mut unauthorized = HostClient::new([127, 0, 0, 1].into(), port);
    let all = MetadataRequest { topics: None, ..MetadataRequest::default() };
    let seen = |line: &mut HostClient| line.send(&all, 12).unwrap().topics.len();
    for _ in 0..2 {
        assert_eq!((seen(&mut fixture.admin), seen(&mut unauthorized)), (1, 0));
    }
}

#[test]
fn acls_propagate_to_all_nodes_of_a_cluster() {
    let cluster = LocalCluster::start(3, &[AUTHORIZER, "super.users=User:ANONYMOUS"]);
    cluster.tool("topics create clicks --partitions 3 --replication-factor 3");
    cluster.wait_until_in_sync();
    for (at, server) in cluster.bootstrap().split(',').enumerate() {
        let run = |words: &str| command_result(logbus(words.split(' ')).args(["-b", server]).output().unwrap());
        // Two of the three nodes forward the request to the active controller.
        let added = run(&format!("acls add --topic clicks --allow User:user-{at} --operation read"));
        assert_eq!(added.code, 0, "{added:?}");
        let has_all = || run("acls list --topic clicks -o name").out.lines().count() == at + 1;
        assert!(wait_until(has_all), "{server} does not list all ACLs");
    }
}
