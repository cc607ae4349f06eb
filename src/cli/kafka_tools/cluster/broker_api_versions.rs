//! `kafka-broker-api-versions.sh` (`org.apache.kafka.tools.BrokerApiVersionsCommand`).

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde_json::json;

use crate::tool::{Grammar, Tool};
use logbus_client::{Cluster, parse_bootstrap};
use logbus_kafka_common::cluster::{Failure, block_on, client_config, command_config};
use logbus_kafka_common::grammar::jopt::{Opt, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, help_or_version, require};
use logbus_kafka_common::report;
use logbus_model::CollectRows as _;
use logbus_ops::brokers::{self, BrokerApis};
use logbus_ops::cluster::Side;
use logbus_wire::api::ApiKey;

/// `kafka-broker-api-versions`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-broker-api-versions",
    classes: &["org.apache.kafka.tools.BrokerApiVersionsCommand", "kafka.admin.BrokerApiVersionsCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["api-versions"],
    lines: false,
    offline: false,
    run,
};

/// Deprecation hint (KIP-1220). It follows Kafka's own deprecation line, if there is one.
const DEPRECATED: &str =
    "hint: kafka-broker-api-versions is deprecated: use `kafka-cluster api-versions`, which also supports controllers";

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required(
        "bootstrap-server",
        Type::String,
        "server(s) to use for bootstrapping",
        "REQUIRED: HOST:PORT of one or more brokers.",
    ),
    options::COMMAND_CONFIG,
    HELP,
    VERSION,
];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let about = "This tool helps to retrieve broker version information.";
    let options = parse(OPTIONS, args).map_err(|error| Stop::Failure(error.to_string()))?;
    help_or_version(&options, args.is_empty(), about, streams)?;
    require(&options, &["bootstrap-server"])?;
    let list = options.value("bootstrap-server").map_err(|error| Stop::Failure(error.to_string()))?.unwrap_or_default();
    let cluster = connect(list, &options).map_err(|failure| {
        let bad = list.split(',').map(str::trim).find(|address| parse_bootstrap(address).is_err());
        Stop::Failure(match bad.filter(|_| !failure.exception.starts_with("java.")) {
            Some(address) => format!("Invalid url in bootstrap.servers: {address}"),
            None => failure.message,
        })
    })?;
    block_on(async {
        let all = loop {
            match brokers::api_versions(&cluster, Side::Brokers, None).await {
                // Kafka's tool waits without a limit until a broker is listed.
                Ok(all) if all.is_empty() => tokio::time::sleep(cluster.config().retry_backoff).await,
                done => break done,
            }
        };
        let unreachable = || {
            let nodes = cluster.config().bootstrap.iter().enumerate();
            let nodes: Vec<String> = nodes.map(|(at, a)| format_node(a, -1 - at as i32, None)).collect();
            Stop::Failure(format!("Request METADATA failed on brokers [{}]", nodes.join(", ")))
        };
        let all = all.map_err(|error| {
            Failure::from_ops_error(&error, "listNodes");
            unreachable()
        })?;
        print(&all, streams.out)?;
        Ok(writeln!(streams.err, "{DEPRECATED}")?)
    })
}

/// Creates the client. Kafka's tool does not use the admin client: it fails at once if no broker listens, and waits
/// for `request.timeout.ms` for a bootstrap server.
fn connect(list: &str, options: &Options) -> Result<Cluster, Failure> {
    let mut properties = command_config(options)?;
    if properties.get("request.timeout.ms").is_none() {
        properties.set("request.timeout.ms", "5000");
    }

    let mut config = client_config(Some(list), &properties)?;
    // The client waits three times as long for its only bootstrap server as for the other brokers.
    config.patience = Some(config.request_timeout / 3);
    Ok(Cluster::new(config))
}

/// Prints the API versions of each node. Also used by `kafka-cluster api-versions`.
pub(crate) fn print(nodes: &[BrokerApis], out: &mut dyn Write) -> io::Result<()> {
    report::set_kind("api-versions");
    for node in nodes {
        for (key, name, min, max) in node.ranges() {
            let supported = ApiKey::from_code(key).map(|api| *api.versions().end());
            let usable = supported.map(|version| version.min(max)).filter(|version| *version >= min);
            report::row(
                "api-versions",
                || json!({"broker": node.id, "key": key, "name": name, "min": min, "max": max, "usable": usable}),
            );
        }
        out.write_all(format_broker(node).as_bytes())?;
    }
    Ok(())
}

/// Formats a node like Java's `Node.toString`.
fn format_node(address: &str, id: i32, rack: Option<&str>) -> String {
    format!("{address} (id: {id} rack: {} isFenced: false)", rack.unwrap_or("null"))
}

/// Formats a broker's supported version ranges and the usable version of each API.
fn format_broker(broker: &BrokerApis) -> String {
    let name = format_node(&broker.address, broker.id, broker.rack.as_deref());
    if let Err(error) = &broker.versions {
        return format!("{name} -> ERROR: {}\n", Failure::from_ops_error(&error.clone().into(), "apiVersions"));
    }
    let mut apis: BTreeMap<i16, String> =
        broker.ranges().map(|(key, name, min, max)| (key, format_api(key, name, min, max))).to_map();
    // List every client API, including those that the broker does not know.
    for api in ApiKey::ALL.iter().copied().filter(|api| api.is_for_clients()) {
        apis.entry(api.code()).or_insert_with(|| format!("{}({}): UNSUPPORTED", api.name(), api.code()));
    }
    let lines: Vec<String> = apis.into_values().collect();
    format!("{name} -> (\n\t{}\n)\n", lines.join(",\n\t"))
}

fn format_api(key: i16, name: Option<&str>, min: i16, max: i16) -> String {
    let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
    let Some((name, supported)) = name.zip(ApiKey::from_code(key).map(ApiKey::versions)) else {
        return format!("UNKNOWN({key}): {range}");
    };
    let usability = if *supported.end() < min {
        "unusable: node too new".to_owned()
    } else if max < *supported.start() {
        "unusable: node too old".to_owned()
    } else {
        format!("usable: {}", max.min(*supported.end()))
    };
    format!("{name}({key}): {range} [{usability}]")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_version_range_and_usable_version() {
        assert_eq!(format_api(0, Some("Produce"), 0, 11), "Produce(0): 0 to 11 [usable: 11]");
        assert_eq!(format_api(0, Some("Produce"), 99, 99), "Produce(0): 99 [unusable: node too new]");
        assert_eq!(format_api(1000, None, 0, 1), "UNKNOWN(1000): 0 to 1");
    }
}
