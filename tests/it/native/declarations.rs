//! `logbus groups declare`, and the frontends that read its declarations.

use serde_json::Value;

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{logbus, run_with_stdin, wait_until};
use crate::support::http::send_to;
use crate::support::local_cluster::LocalCluster;

const TOPIC: &str = "__logbus_groups";

/// Starts a cluster in which the groups `billing` and `nightly` have unread records.
fn start(nodes: usize, settings: &[&str]) -> LocalCluster {
    let cluster = LocalCluster::start(nodes, settings);
    cluster.tool("topics create orders");
    cluster.tool("bench produce orders -n 10");
    for group in ["billing", "nightly"] {
        cluster.tool(&format!("groups reset-offsets {group} --topic orders --to-earliest --create --execute"));
    }
    cluster
}

/// Returns the rows of the listing, with single spaces between the cells.
fn roles(cluster: &LocalCluster, options: &str) -> Vec<String> {
    let listing = cluster.tool(format!("groups declare --no-headers {options}").trim_end()).out;
    listing.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" ")).collect()
}

#[test]
fn only_a_declaration_creates_the_topic() {
    let cluster = start(1, &["auto.create.topics.enable=true"]);
    let readers =
        ["groups declare", "lag --sample 0", "health --sample 0", "top --once", "explain group billing --sample 0"];
    for command in
        readers.into_iter().chain(["groups declare billing --job --dry-run", "groups declare billing --remove"])
    {
        assert_ne!(cluster.try_tool(command).code, 2, "{command}");
    }
    assert!(!cluster.tool("topics list --internal").out.contains(TOPIC));

    assert!(cluster.tool("groups declare billing --job").out.contains("created topic __logbus_groups"));
    assert!(cluster.tool(&format!("configs describe --topic {TOPIC}")).out.contains("compact"));
}

#[test]
fn the_topic_does_not_block_a_drain_that_other_topics_allow() {
    let cluster = LocalCluster::start(3, &["offsets.topic.replication.factor=2"]);
    cluster.tool("topics create orders --replication-factor 2");

    cluster.tool("groups declare billing --job");
    cluster.tool("brokers drain 3");
}

#[test]
fn a_declaration_decides_the_health_of_a_group_until_it_is_undone() {
    let cluster = start(1, &[]);
    let fails = || cluster.try_tool("health --disk 100").out.contains("billing");
    assert!(!fails());

    cluster.tool("groups declare billing --service --limit 1ms");
    assert!(fails());

    cluster.tool("groups declare billing --ignore");
    assert!(!fails());

    cluster.tool("undo last --execute");
    assert_eq!(roles(&cluster, "")[0], "billing service 1ms cluster billing");
}

#[test]
fn the_listing_names_the_source_of_each_role_and_the_unused_declarations() {
    let cluster = start(1, &[]);
    cluster.tool("groups reset-offsets logbus-redrive-orders --topic orders --to-earliest --create --execute");
    cluster.tool("groups declare night* --job --limit 26h");
    assert!(cluster.tool("groups declare dev-* --ignore").err.contains("no group matches dev-*"));

    let file = cluster.directory().join("client.properties");
    std::fs::write(&file, "logbus.groups.services=bill*\nlogbus.lag.max.time=10m\n").unwrap();
    let profile = format!("--command-config {}", file.display());
    let overridden = cluster.tool(&format!("groups declare billing --job {profile}"));
    assert!(overridden.err.contains("takes precedence for billing"), "{overridden:?}");

    let expected = [
        "billing service 10m profile bill*",
        "logbus-redrive-orders ignored - built-in -",
        "nightly job 26h cluster night*",
        "(no match) ignored - cluster dev-*",
    ];
    assert_eq!(roles(&cluster, &profile), expected);
}

#[test]
fn a_record_that_cannot_be_used_is_reported_and_can_be_removed() {
    let cluster = start(1, &[]);
    cluster.tool("groups declare nightly --job");
    let mut produce = logbus(["produce", TOPIC, "--key", "billing", "-b", cluster.bootstrap()]);
    assert_eq!(run_with_stdin(&mut produce, "{\"version\":2}\n").code, 0);

    let listing = cluster.tool("groups declare");
    assert!(
        listing.err.contains("needs a newer logbus") && listing.err.contains("declare billing --remove"),
        "{listing:?}"
    );
    assert!(listing.out.contains("job"), "{listing:?}");

    cluster.tool("groups declare billing --remove");
    assert!(!cluster.tool("groups declare").err.contains("warning"));
}

#[test]
fn a_principal_that_may_only_describe_is_told_which_acl_it_lacks() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let cluster = start(1, &[authorizer, "allow.everyone.if.no.acl.found=true"]);
    cluster.tool("groups declare billing --ignore");
    cluster
        .tool(&format!("acls add --allow User:ANONYMOUS --operation describe,describe-configs --topic {TOPIC} --yes"));

    let health = cluster.tool("health --disk 100");
    assert_eq!(health.err.matches("grant this principal Read on topic __logbus_groups").count(), 1, "{health:?}");

    let denied = cluster.try_tool("groups declare billing --job");
    assert!(denied.code == 1 && denied.err.contains("Read and Write"), "{denied:?}");
}

#[test]
fn a_daemon_follows_the_declarations_and_keeps_them_while_their_topic_is_offline() {
    let cluster = start(3, &["offsets.topic.num.partitions=1"]);
    let daemon = AdminDaemon::spawn(&mut logbus(["admin", "--listen", "127.0.0.1:0", "-b", cluster.bootstrap()]));
    let headers = format!("Host: {}\r\n", daemon.authority());
    let get = |path: &str| send_to(daemon.authority(), "GET", path, "", &headers).unwrap().json();
    let name = get("/api/clusters")["clusters"][0]["name"].as_str().unwrap().to_owned();
    let billing = || -> Value { get(&format!("/api/clusters/{name}/group?id=billing")) };
    assert!(wait_until(|| billing()["group"]["id"] == "billing"));

    cluster.tool(&format!("topics create {TOPIC} --assignment 3 -c cleanup.policy=compact"));
    cluster.tool("groups declare billing --job");
    assert!(wait_until(|| billing()["group"]["role"] == "job"), "{}", billing());

    cluster.run_ok("stop 3");
    assert!(wait_until(|| billing()["declaration_warning"].is_string()), "{}", billing());
    assert_eq!(billing()["group"]["role"], "job");

    let lag = cluster.try_tool("lag billing --sample 0");
    assert!(lag.code != 0 && lag.err.contains("cannot read the groups' declarations"), "{lag:?}");
    let health = cluster.try_tool("health --disk 100 -o json");
    assert!(health.out.contains("declarations are unknown"), "{health:?}");
}
