//! The log levels of running nodes, and the configs that a controller describes.

use logbus_model::ErrorCode;
use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use crate::support::harness::{command_result, logbus, wait_until};
use crate::support::node::NodeBuilder;
use crate::support::node_cluster::NodeCluster;

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;

/// Runs a command that must succeed, and returns its output.
fn run(command_line: &str) -> String {
    let result = command_result(logbus(command_line.split_whitespace()).output().unwrap());
    assert_eq!(result.code, 0, "{command_line}\n{result:?}");
    result.out
}

/// Returns the level that `kafka-configs` shows for a logger. `node` has the options that select the node.
fn level(node: &str, logger: &str) -> Option<String> {
    let out = run(&format!("kafka-configs --describe {node}"));
    let rest = out.lines().find_map(|line| line.trim().strip_prefix(&format!("{logger}=")))?;
    Some(rest.split_once(' ')?.0.to_owned())
}

#[test]
fn a_logger_takes_effect_at_once_and_is_reset_by_a_restart() {
    let mut cluster = NodeCluster::start(1, "");
    let node = format!("--bootstrap-server {} --broker-logger 0", cluster.bootstrap());
    assert_eq!(level(&node, "kafka.network").unwrap(), "INFO");

    run(&format!("kafka-configs {node} --alter --add-config root=WARN,kafka.network=DEBUG"));
    assert_eq!(level(&node, "kafka.controller").unwrap(), "WARN");
    cluster.nodes[0].wait_for_log("connection closed");

    // The change of the root logger is logged after the topic, so it shows that the log is complete.
    run(&format!("kafka-configs {node} --alter --delete-config kafka.network"));
    assert_eq!(level(&node, "kafka.network").unwrap(), "WARN");
    cluster.client(0).create("quiet", 1, &[]);
    run(&format!("kafka-configs {node} --alter --add-config root=DEBUG"));
    let log = cluster.nodes[0].wait_for_log("set the log level of root to DEBUG");
    let (_, rest) = log.split_once("unset the log level of kafka.network").unwrap();
    let (quiet, _) = rest.split_once("set the log level of root to DEBUG").unwrap();
    assert!(!quiet.contains(" INFO "), "{quiet}");

    cluster.nodes[0].stop();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("ready");
    assert_eq!(level(&node, "root").unwrap(), "INFO");
}

#[test]
fn an_invalid_or_validate_only_request_changes_no_logger() {
    let cluster = NodeCluster::start(1, "");
    let client = cluster.client(0);
    let alter = |node: &str, (name, config_operation, level): (&str, i8, &str), validate_only| {
        let valid = AlterableConfig { name: "kafka.network".into(), config_operation: SET, value: Some("WARN".into()) };
        let configs = vec![valid, AlterableConfig { name: name.into(), config_operation, value: Some(level.into()) }];
        let resources = vec![AlterConfigsResource { resource_type: 8, resource_name: node.into(), configs }];
        let response = client.send(&IncrementalAlterConfigsRequest { resources, validate_only });
        ErrorCode::from_code(response.responses[0].error_code)
    };

    assert_eq!(alter("0", ("root", SET, "FATAL"), true), ErrorCode::None);
    assert_eq!(alter("0", ("root", SET, "debug"), false), ErrorCode::InvalidConfig);
    assert_eq!(alter("0", ("kafka.request.logger", SET, "DEBUG"), false), ErrorCode::InvalidConfig);
    assert_eq!(alter("0", ("root", DELETE, ""), false), ErrorCode::InvalidRequest);
    assert_eq!(alter("0", ("root", APPEND, "DEBUG"), false), ErrorCode::InvalidRequest);
    assert_eq!(alter("7", ("root", SET, "DEBUG"), false), ErrorCode::InvalidRequest);

    let node = format!("--bootstrap-server {} --broker-logger 0", cluster.bootstrap());
    assert_eq!([level(&node, "root").unwrap(), level(&node, "kafka.network").unwrap()], ["INFO", "INFO"]);
}

#[test]
fn undo_restores_the_level_of_a_logger() {
    let cluster = NodeCluster::start(1, "");
    let bootstrap = format!("--bootstrap-server {}", cluster.bootstrap());
    let node = format!("{bootstrap} --broker-logger 0");

    run(&format!("configs set {node} kafka.network=ERROR"));
    for change in ["set kafka.network=TRACE", "unset kafka.network"] {
        run(&format!("configs {change} {node}"));
        assert_ne!(level(&node, "kafka.network").unwrap(), "ERROR");
        run(&format!("undo last --execute {bootstrap}"));
        assert_eq!(level(&node, "kafka.network").unwrap(), "ERROR");
    }
}

#[test]
fn each_controller_serves_its_own_configs_and_loggers() {
    let controllers = [101, 102].map(NodeBuilder::controller);
    let bootstrap = format!("--bootstrap-controller {}", controllers[0].voter().unwrap().1);
    let _cluster = NodeCluster::of(controllers);
    let are_registered = wait_until(|| {
        let command_line = format!("kafka-cluster list-endpoints {bootstrap}");
        let listed = command_result(logbus(command_line.split(' ')).output().unwrap()).out;
        ["101 ", "102 "].iter().all(|id| listed.lines().any(|line| line.starts_with(id)))
    });
    assert!(are_registered);

    // One of the two is not the active controller.
    for id in [101, 102] {
        let configs = run(&format!("kafka-configs {bootstrap} --describe --all --broker {id}"));
        assert!(configs.contains(&format!("  node.id={id} ")), "{configs}");

        let node = format!("{bootstrap} --broker-logger {id}");
        assert_eq!(level(&node, "root").unwrap(), "INFO");
        assert_eq!(level(&node, "kafka.log.LogCleaner"), None, "a controller has no cleaner");

        run(&format!("kafka-configs {node} --alter --add-config root=WARN"));
        let preview = run(&format!("configs set {node} root=ERROR --dry-run"));
        assert!(preview.contains("WARN") && preview.contains("ERROR"), "{preview}");
        assert_eq!(level(&node, "root").unwrap(), "WARN");

        run(&format!("configs set {node} root=ERROR"));
        assert!(run(&format!("configs describe {node}")).contains("ERROR"));
    }
}
