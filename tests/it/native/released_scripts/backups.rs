//! Backups, redrives, and the credentials that a second cluster gets.

use std::path::Path;

use serde_json::Value;

use crate::support::harness::{Broker, CommandResult, free_port, logbus, run_with_stdin};
use crate::support::http::request;
use crate::support::node::Node;

/// Runs a command in a directory that also has its profiles. `produce` gets one record.
#[track_caller]
fn expect(home: &Path, code: i32, line: &str) -> CommandResult {
    let mut command = logbus(line.split(' '));
    command.env("XDG_CONFIG_HOME", home).env("LOGBUS_UNDO_DIR", home).current_dir(home);
    let ran = run_with_stdin(&mut command, if line.starts_with("produce") { "record\n" } else { "" });
    assert_eq!(ran.code, code, "{line}\n{}{}", ran.out, ran.err);
    ran
}

fn data(ran: &CommandResult) -> Value {
    serde_json::from_str::<Value>(&ran.out).unwrap()["data"].take()
}

#[test]
fn a_nightly_backup_needs_no_registry_for_plain_records_and_no_options_for_a_team() {
    let broker = Broker::with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
        "offsets.topic.num.partitions=1",
    ]);
    let home = tempfile::tempdir().unwrap();
    let run = |code, line: &str| expect(home.path(), code, &format!("{line} -b {}", broker.bootstrap()));
    request(&broker, "POST", "/subjects/hr-value/versions", r#"{"schema":"\"int\""}"#);
    run(0, "topics create shop.orders hr -p 1");
    run(0, "produce shop.orders");
    run(0, "groups reset-offsets shop.billing --topic shop.orders --to-latest --execute");
    assert!(run(0, "backup create plain").err.contains("schemas are not included"));
    expect(home.path(), 0, "backup verify plain");
    run(0, "backup restore plain --rename *=restored.* --no-groups --execute");

    run(0, "produce shop.orders");
    run(0, "topics trim shop.orders --all --execute");
    assert_eq!(data(&run(4, "backup create plain -o json"))["complete"], true);

    run(0, "acls add --allow User:ANONYMOUS --operation all --topic shop. --group shop. --prefixed");
    run(0, "acls add --allow User:other --operation all --topic * --group * --yes");
    run(0, "acls add --allow User:other --operation all --cluster --yes");
    for line in ["backup create team", "backup create team --topic shop.*"] {
        let report = data(&run(0, &format!("{line} -o json")));
        assert_eq!(report["topics"][0]["groups"], serde_json::json!(["shop.billing"]), "{line}");
        expect(home.path(), 0, "backup verify team");
    }
    // This backup has topics that the principal can no longer see.
    assert!(run(4, "backup create plain").err.contains("may not describe all topics"));
}

#[test]
fn one_group_redrives_to_two_clusters_if_filters_divide_the_records() {
    let config = ["offsets.topic.num.partitions=1"];
    let (eu, us) = (Broker::with(&config), Broker::with(&config));
    let home = tempfile::tempdir().unwrap();
    let run = |code, line: &str| expect(home.path(), code, &format!("{line} -b {}", eu.bootstrap()));
    run(0, "topics create dead orders -p 1");
    expect(home.path(), 0, &format!("topics create orders -p 1 -b {}", us.bootstrap()));
    let to_us = format!("--to-bootstrap-server {}", us.bootstrap());
    for _night in 0..2 {
        for (region, options) in [("eu", "-o json".to_owned()), ("us", format!("-o json {to_us}"))] {
            run(0, &format!("produce dead -H region={region}"));
            assert_eq!(data(&run(0, &format!("redrive dead orders --header region={region} {options}")))["copied"], 1);
        }
    }
    // It would send nothing, because the other cluster has used up these records.
    assert!(run(1, "redrive dead orders --header region=us").err.contains("belongs to a redrive to cluster"));
}

#[test]
fn the_current_profile_logs_in_only_to_its_own_brokers_and_controllers() {
    let [port, controller] = [free_port(), free_port()];
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"ann\" password=\"secret\" \
                 user_ann=\"secret\";";
    let _prod = Node::start(&format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
         controller.quorum.bootstrap.servers=127.0.0.1:{controller}\n\
         listeners=LOGIN://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\ninter.broker.listener.name=LOGIN\n\
         listener.security.protocol.map=LOGIN:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n\
         sasl.mechanism.inter.broker.protocol=PLAIN\nsasl.mechanism.controller.protocol=PLAIN\n\
         listener.name.login.plain.sasl.jaas.config={login}\nlistener.name.controller.plain.sasl.jaas.config={login}\n"
    ));
    let (plaintext, directory) = (Broker::start(), tempfile::tempdir().unwrap());
    let home = directory.path();
    let client = format!("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n");
    std::fs::write(home.join("client.properties"), &client).unwrap();
    expect(home, 0, &format!("profiles create prod -b 127.0.0.1:{port} --command-config client.properties"));
    expect(home, 0, "profiles use prod");
    expect(home, 0, "topics create orders -p 1");
    expect(home, 0, "produce orders");

    // The destination would refuse a login.
    let copy = format!("copy orders orders --create-topics --to-bootstrap-server {}", plaintext.bootstrap());
    assert!(expect(home, 0, &copy).err.contains("its route and credentials are not used"));
    expect(home, 1, &format!("{copy} -C prod --dry-run"));
    let connectors = expect(home, 0, &format!("{copy} --follow --mirror-maker")).out;
    assert!(connectors.contains("source.cluster.sasl") && !connectors.contains("target.cluster.sasl"), "{connectors}");

    expect(home, 0, &format!("quorum describe --bootstrap-controller 127.0.0.1:{controller}"));
    let other = expect(home, 1, &format!("quorum describe --bootstrap-controller {}", plaintext.bootstrap()));
    assert!(other.err.contains("its route and credentials are not used"), "{}", other.err);

    // A client file may list more servers of the profile's cluster, but not those of another.
    for (code, servers) in [(0, format!("127.0.0.1:{port},127.0.0.1:{}", free_port())), (1, plaintext.bootstrap())] {
        let login = if code == 0 { &client[..] } else { "" };
        std::fs::write(home.join("admin.properties"), format!("{login}bootstrap.servers={servers}\n")).unwrap();
        expect(home, code, "topics create more -p 1 -C prod --command-config admin.properties");
    }
}
