//! `kafka-client-metrics.sh` (`org.apache.kafka.tools.ClientMetricsCommand`): manages client metrics subscriptions
//! (KIP-714).

use std::io::Write;

use serde_json::json;

use crate::tool::{Grammar, Tool};
use logbus_client::Cluster;
use logbus_kafka_common::cluster::{Failure, block_on, connect};
use logbus_kafka_common::grammar::jopt::{Opt, OptionError, Options, Type, parse};
use logbus_kafka_common::grammar::options;
use logbus_kafka_common::grammar::usage::{HELP, Stop, Streams, VERSION, forbid, help_or_version, log4j};
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, Uuid};
use logbus_ops::configs::{self, Change, ConfigEntry, Resource, ResourceType};
use logbus_ops::{OpsError, Result as OpsResult};

/// `kafka-client-metrics`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-client-metrics",
    classes: &["org.apache.kafka.tools.ClientMetricsCommand"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["client-metrics", "resource-configs", "actions"],
    lines: false,
    offline: false,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::flag("alter", "Create a subscription, or change one."),
    options::BOOTSTRAP_SERVER,
    options::COMMAND_CONFIG,
    Opt::flag("delete", "Delete a subscription."),
    Opt::flag("describe", "Show the configs of subscriptions."),
    Opt::flag("generate-name", "With --alter: give the subscription a random name."),
    HELP,
    Opt::required(
        "interval",
        Type::String,
        "push interval",
        "Time between metrics pushes, in milliseconds.\nAn empty value restores the default.",
    ),
    Opt::flag("list", "Show the names of all subscriptions."),
    Opt::required(
        "match",
        Type::String,
        "k1=v1,k2=v2",
        "Select clients by client_id, client_instance_id, client_software_name, client_software_version, \
         client_source_address or client_source_port, each with a regular expression.\n\
         An empty value restores the default.",
    ),
    Opt::required(
        "metrics",
        Type::String,
        "m1,m2",
        "Prefixes of the metric names to collect.\nAn empty value restores the default.",
    ),
    Opt::required("name", Type::String, "name", "The name of a subscription."),
    VERSION,
];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let about = "This tool helps to manipulate and describe client metrics configurations.";
    let options = parse(OPTIONS, args).map_err(Stop::usage_option)?;
    help_or_version(&options, args.is_empty(), about, streams)?;
    validate_options(&options)?;
    let failed = match connect(&options) {
        Err(failure) if failure.exception.starts_with("java.") => return Err(Stop::Failure(failure.message)),
        // Kafka's tool creates the client inside the handler that catches request errors.
        Err(failure) => failure,
        Ok(cluster) => match block_on(async { Ok(run_action(&cluster, &options, streams.out).await) })? {
            Ok(()) => return Ok(()),
            Err(ClientMetricsError::Stop(stop)) => return Err(stop),
            Err(ClientMetricsError::Ops(error, call)) => Failure::from_ops_error(&error, call),
        },
    };
    writeln!(streams.out, "Error while executing client metrics command : {}", failed.message)?;
    streams.out.flush()?;
    log4j("ERROR", &failed, streams.err)?;
    Err(Stop::Exit(1))
}

fn option_error(error: OptionError) -> Stop {
    Stop::Failure(error.to_string())
}

/// Validates option combinations.
fn validate_options(options: &Options) -> Result<(), Stop> {
    let refused = |text: &str| Err(Stop::Failure(text.to_owned()));
    let actions = ["alter", "delete", "describe", "list"];
    if actions.iter().filter(|action| options.has(action)).count() != 1 {
        return Err(Stop::Usage(
            "Command must include exactly one action: --alter, --delete, --describe or --list.".to_owned(),
        ));
    }
    if !options.has("bootstrap-server") {
        return refused("--bootstrap-server must be specified.");
    }
    let settings = ["generate-name", "interval", "match", "metrics"];
    forbid(options, "delete", &settings)?;
    forbid(options, "describe", &settings)?;
    forbid(options, "list", &["name", "generate-name", "interval", "match", "metrics"])?;
    let named = options.has("name");
    if options.has("alter") && named == options.has("generate-name") {
        return refused("One of --name or --generate-name must be specified with --alter.");
    }
    if options.has("alter")
        && options
            .value("interval")
            .map_err(option_error)?
            .is_some_and(|text| !text.is_empty() && text.parse::<i32>().is_err())
    {
        return refused("Invalid interval value. Enter an integer, or leave empty to reset.");
    }
    if options.has("delete") && !named {
        return refused("A client metrics resource name must be specified with --delete.");
    }
    Ok(())
}

/// The reason why an action failed.
enum ClientMetricsError {
    /// A usage or I/O error.
    Stop(Stop),
    /// A cluster error, and Java's name for the call.
    Ops(OpsError, &'static str),
}

impl From<std::io::Error> for ClientMetricsError {
    fn from(error: std::io::Error) -> ClientMetricsError {
        ClientMetricsError::Stop(error.into())
    }
}

async fn run_action(cluster: &Cluster, options: &Options, out: &mut dyn Write) -> Result<(), ClientMetricsError> {
    let value = |name: &'static str| options.value(name).map_err(|error| ClientMetricsError::Stop(option_error(error)));
    let altering = |error| ClientMetricsError::Ops(error, "incrementalAlterConfigs");
    let describing = |error| ClientMetricsError::Ops(error, "describeConfigs");
    let name = value("name")?.map(str::to_owned);
    if options.has("list") {
        let names = list(cluster).await?;
        report::rows("client-metrics", names.iter().map(|name| json!({"name": name})));
        writeln!(out, "{}", names.join("\n"))?;
    } else if options.has("describe") {
        let (names, by_name) = match name {
            Some(name) => (vec![name], true),
            None => (list(cluster).await?, false),
        };
        report::set_kind("resource-configs");
        for name in names {
            if by_name && !list(cluster).await?.contains(&name) {
                report::missing(format!("client metrics resource {name} does not exist"));
                writeln!(out, "The client metric resource {name} doesn't exist and doesn't have dynamic config.")?;
                return Ok(());
            }
            writeln!(out, "Client metrics configs for {name} are:")?;
            let entries = entries(cluster, &name).await.map_err(describing)?;
            report::row("resource-configs", || json!({"type": "client-metrics", "name": name, "configs": entries}));
            for entry in entries {
                writeln!(out, "  {}={}", entry.name, entry.value.as_deref().unwrap_or("null"))?;
            }
        }
    } else if options.has("delete") {
        let name = name.unwrap_or_default();
        let old = entries(cluster, &name).await.map_err(describing)?;
        let changes: Vec<_> = old.into_iter().map(|entry| (entry.name, Change::Unset)).collect();
        let resource = Resource::client_metrics(&name);
        configs::alter(cluster, &resource, &changes, false).await.map_err(altering)?;
        report::action_done("delete", "client-metrics", &name);
        writeln!(out, "Deleted client metrics config for {name}.")?;
    } else {
        let name = name.unwrap_or_else(|| Uuid::random().to_string());
        let mut changes = Vec::new();
        let lists = ["match", "metrics"].into_iter().filter(|name| options.has(name));
        let lists = lists.map(|name| (name, options.values(name).join(",")));
        let interval = value("interval")?.map(|text| ("interval.ms", text.to_owned()));
        for (key, text) in interval.into_iter().chain(lists) {
            changes.push((key.to_owned(), if text.is_empty() { Change::Unset } else { Change::Set(text) }));
        }
        let resource = Resource::client_metrics(&name);
        configs::alter(cluster, &resource, &changes, false).await.map_err(altering)?;
        report::action_done("alter", "client-metrics", &name);
        writeln!(out, "Altered client metrics config for {name}.")?;
    }
    Ok(())
}

async fn list(cluster: &Cluster) -> Result<Vec<String>, ClientMetricsError> {
    let listed = configs::list(cluster, ResourceType::ClientMetrics).await;
    listed.map_err(|error| ClientMetricsError::Ops(error, "listConfigResources"))
}

/// Returns the configs of a subscription, in the broker's order.
async fn entries(cluster: &Cluster, name: &str) -> OpsResult<Vec<ConfigEntry>> {
    let described = configs::describe(cluster, &[Resource::client_metrics(name)], false).await?;
    match described.into_iter().next() {
        Some(one) => one.result.map_err(|refusal| refusal.about(name)),
        None => Err(logbus_client::ClientError::refused(name, ErrorCode::UnknownServerError, None).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_validation_matches_kafka() {
        let refusal = |line: &str| {
            let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
            match validate_options(&parse(OPTIONS, &words).unwrap()) {
                Err(Stop::Failure(text) | Stop::Usage(text)) => text,
                other => panic!("{line}: {other:?}"),
            }
        };
        for (line, text) in [
            ("--list", "--bootstrap-server must be specified."),
            (
                "--bootstrap-server a:1 --list --describe",
                "Command must include exactly one action: --alter, --delete, --describe or --list.",
            ),
            ("--bootstrap-server a:1 --list --name x", "Option \"[list]\" can't be used with option \"[name]\""),
            ("--bootstrap-server a:1 --alter", "One of --name or --generate-name must be specified with --alter."),
            ("--bootstrap-server a:1 --delete", "A client metrics resource name must be specified with --delete."),
        ] {
            assert_eq!(refusal(line), text, "{line}");
        }
    }
}
