//! `kafka-cluster.sh` (`org.apache.kafka.tools.ClusterTool`).

use std::io::Write;

use serde_json::json;

use crate::cluster::admin::{AdminTarget, admin_error, connect_admin_with};
use crate::cluster::broker_api_versions;
use crate::tool::{Grammar, Tool};
use logbus_client::{Capability, ErrorKind};
use logbus_kafka_common::cluster::block_on;
use logbus_kafka_common::grammar::argparse::{Argument, Group, Parser, Type};
use logbus_kafka_common::grammar::commands::{Command, Commands, Line};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::report;
use logbus_ops::brokers;
use logbus_ops::cluster::{self, Nodes, Side};

/// `kafka-cluster`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-cluster",
    classes: &["org.apache.kafka.tools.ClusterTool", "kafka.tools.ClusterTool"],
    grammar: Grammar::Commands(&COMMANDS),
    kinds: &["cluster", "endpoints", "api-versions", "actions"],
    lines: false,
    offline: false,
    run,
};

const PROG: &str = "kafka-cluster";
const SERVER: Argument = Argument::one(
    &["--bootstrap-server", "-b"],
    Type::String,
    "BOOTSTRAP_SERVER",
    "Bootstrap brokers, as a comma-separated list of host:port.",
)
.exclusive();
const CONTROLLER: Argument = Argument::one(
    &["--bootstrap-controller", "-C"],
    Type::String,
    "BOOTSTRAP_CONTROLLER",
    "Bootstrap controllers, as a comma-separated list of host:port.",
)
.exclusive();
const OLD_CONFIG: Argument =
    Argument::one(&["--config"], Type::String, "CONFIG", "(DEPRECATED) The old name of --command-config.");
const CONFIG: Argument = Argument::one(
    &["--command-config", "-c"],
    Type::String,
    "COMMAND_CONFIG",
    "A properties file for the admin client.",
);
const COMMAND: Parser =
    Parser { prog: PROG, description: "", arguments: &[], group: Group::Required, before: &[], after: &[] };

pub(crate) const COMMANDS: Commands = Commands {
    parser: Parser {
        prog: PROG,
        description: "The Kafka cluster tool.",
        arguments: &[Argument::HELP],
        group: Group::None,
        before: &[],
        after: &["{cluster-id,unregister,unregister-controller,list-endpoints,api-versions}", "..."],
    },
    commands: &[
        Command {
            name: "cluster-id",
            help: "Show the cluster ID.",
            parser: Parser {
                arguments: &[Argument::HELP, SERVER, CONTROLLER, OLD_CONFIG, CONFIG],
                before: &["cluster-id"],
                ..COMMAND
            },
        },
        Command {
            name: "unregister",
            help: "Remove a broker's registration from the cluster.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    SERVER,
                    CONTROLLER,
                    OLD_CONFIG,
                    CONFIG,
                    Argument::one(&["--id", "-i"], Type::Integer, "ID", "ID of the broker.").required(),
                ],
                before: &["unregister"],
                ..COMMAND
            },
        },
        Command {
            name: "unregister-controller",
            help: "Remove a controller's registration from the cluster.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    SERVER,
                    CONTROLLER,
                    OLD_CONFIG,
                    CONFIG,
                    Argument::one(&["--id", "-i"], Type::Integer, "ID", "ID of the controller.").required(),
                ],
                before: &["unregister-controller"],
                ..COMMAND
            },
        },
        Command {
            name: "list-endpoints",
            help: "List endpoints",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    SERVER,
                    CONTROLLER,
                    OLD_CONFIG,
                    CONFIG,
                    Argument::switch(&["--include-fenced-brokers"], "Include fenced brokers."),
                ],
                before: &["list-endpoints"],
                ..COMMAND
            },
        },
        Command {
            name: "api-versions",
            help: "Show the APIs and versions that brokers or controllers support.",
            parser: Parser {
                arguments: &[Argument::HELP, SERVER, CONTROLLER, OLD_CONFIG, CONFIG],
                before: &["api-versions"],
                ..COMMAND
            },
        },
    ],
};

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let line = match COMMANDS.parse(args) {
        Ok(line) => line,
        Err(declined) => return declined.stop(1, streams),
    };
    let target = connect(&line, streams.out)?;
    match line.command {
        "cluster-id" => cluster_id(&target, streams.out),
        "unregister" => unregister(&target, Side::Brokers, line.own.number("--id").unwrap_or(-1), streams.out),
        "unregister-controller" => {
            unregister(&target, Side::Controllers, line.own.number("--id").unwrap_or(-1), streams.out)
        }
        "api-versions" => api_versions(&target, streams.out),
        _ => list_endpoints(&target, line.own.has("--include-fenced-brokers"), streams.out),
    }
}

fn connect(line: &Line, out: &mut dyn Write) -> Result<AdminTarget, Stop> {
    let old = line.own.value("--config");
    let new = line.own.value("--command-config");
    if old.is_some() && new.is_some() {
        return Err(Stop::Failure("--config and --command-config cannot be specified together.".to_owned()));
    }
    if old.is_some() {
        writeln!(
            out,
            "Option --config has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    connect_admin_with(&line.own, new.or(old)).map_err(|failure| Stop::Failure(failure.message))
}

fn cluster_id(target: &AdminTarget, out: &mut dyn Write) -> Result<(), Stop> {
    let nodes = describe_nodes(target, false)?;
    if nodes.cluster_id.is_empty() {
        report::missing("the cluster did not return a cluster ID");
        return Ok(writeln!(out, "No cluster ID found. The Kafka version is probably too old.")?);
    }
    report::document("cluster", || json!({"cluster_id": nodes.cluster_id}));
    Ok(writeln!(out, "Cluster ID: {}", nodes.cluster_id)?)
}

fn describe_nodes(target: &AdminTarget, fenced: bool) -> Result<Nodes, Stop> {
    let nodes = async {
        if fenced {
            target.cluster.require(Capability::FencedBrokers).await?;
        }
        cluster::nodes(&target.cluster, target.side, fenced).await
    };
    block_on(async { Ok(nodes.await) })?.map_err(|error| admin_error(&error, "listNodes"))
}

fn unregister(target: &AdminTarget, node: Side, id: i32, out: &mut dyn Write) -> Result<(), Stop> {
    let (name, title, call) = match node {
        Side::Brokers => ("broker", "Broker", "unregisterBroker"),
        Side::Controllers => ("controller", "Controller", "unregisterController"),
    };
    match block_on(async { Ok(cluster::unregister(&target.cluster, target.side, node, id).await) })? {
        Ok(()) => {
            report::action_done("unregister", name, id);
            Ok(writeln!(out, "{title} {id} is no longer registered.")?)
        }
        Err(error) => {
            // A broker that knows the request still returns UNSUPPORTED_VERSION if metadata.version is too old.
            if error.kind() == ErrorKind::Unsupported {
                writeln!(out, "The target cluster does not support the {name} unregistration API.")?;
            }
            Err(admin_error(&error, call))
        }
    }
}

fn api_versions(target: &AdminTarget, out: &mut dyn Write) -> Result<(), Stop> {
    let all = block_on(async { Ok(brokers::api_versions(&target.cluster, target.side, None).await) })?
        .map_err(|error| admin_error(&error, "listNodes"))?;
    Ok(broker_api_versions::print(&all, out)?)
}

fn list_endpoints(target: &AdminTarget, fenced: bool, out: &mut dyn Write) -> Result<(), Stop> {
    if fenced && target.side == Side::Controllers {
        let message = "The option --include-fenced-brokers is only supported with --bootstrap-server option";
        return Err(Stop::Failure(message.to_owned()));
    }
    let nodes = describe_nodes(target, fenced)?;
    report::rows("endpoints", &nodes.nodes);
    Ok(out.write_all(endpoints(&nodes, target.side).as_bytes())?)
}

fn endpoints(nodes: &Nodes, side: Side) -> String {
    let rack = |node: &cluster::Node| node.rack.clone().unwrap_or_else(|| "null".to_owned());
    let host_width = nodes.nodes.iter().map(|node| node.host.len()).max().unwrap_or(0).max(4);
    // The rack column is as wide as the longest rack, and at least 10 characters.
    let rack_width = nodes.nodes.iter().map(|node| rack(node).len()).max().unwrap_or(0).max(10);
    let line = |id: &str, host: &str, port: &str, rack: &str, state: &str, kind: &str| {
        let state = if side == Side::Brokers { format!("{state:<10} ") } else { String::new() };
        format!("{id:<10} {host:<host_width$} {port:<10} {rack:<rack_width$} {state}{kind:<15}\n")
    };
    let kind = if side == Side::Brokers { "broker" } else { "controller" };
    let mut text = line("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE");
    for node in &nodes.nodes {
        let state = if node.fenced { "fenced" } else { "unfenced" };
        text.push_str(&line(&node.id.to_string(), &node.host, &node.port.to_string(), &rack(node), state, kind));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_table_matches_kafka() {
        let node = cluster::Node { id: 1, host: "127.0.0.1".into(), port: 39192, rack: None, fenced: false };
        let nodes = Nodes { cluster_id: "x".into(), controller: 1, nodes: vec![node] };
        assert_eq!(
            endpoints(&nodes, Side::Brokers),
            "ID         HOST      PORT       RACK       STATE      ENDPOINT_TYPE  \n\
             1          127.0.0.1 39192      null       unfenced   broker         \n"
        );
        assert_eq!(
            endpoints(&nodes, Side::Controllers),
            "ID         HOST      PORT       RACK       ENDPOINT_TYPE  \n\
             1          127.0.0.1 39192      null       controller     \n"
        );
    }
}
