//! `connect-internal-topics.sh` (`org.apache.kafka.tools.ConnectInternalTopics`): creates the three internal topics of
//! a Kafka Connect cluster before any worker starts (KIP-1209).

use crate::tool::{Grammar, Tool};
use logbus_client::{Cluster, Properties};
use logbus_kafka_common::cluster::{Failure, block_on, client_config, properties_of};
use logbus_kafka_common::grammar::argparse::{Argument, Group, Parser, Type};
use logbus_kafka_common::grammar::commands::{Command, Commands};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::report;
use logbus_model::ErrorCode;
use logbus_ops::topics::{self, NewTopic};

/// `connect-internal-topics`.
pub(crate) const TOOL: Tool = Tool {
    name: "connect-internal-topics",
    classes: &["org.apache.kafka.tools.ConnectInternalTopics"],
    grammar: Grammar::Commands(&COMMANDS),
    kinds: &["actions"],
    lines: false,
    offline: false,
    run,
};

const PROG: &str = "connect-internal-topics";

pub(crate) const COMMANDS: Commands = Commands {
    parser: Parser {
        prog: PROG,
        description: "Manage internal topics required by Kafka Connect clusters (config, status, and offset topics).",
        arguments: &[Argument::HELP],
        group: Group::None,
        before: &[],
        after: &["{create}", "..."],
    },
    commands: &[Command {
        name: "create",
        help: "Create the internal topics named in a worker's config file.",
        parser: Parser {
            prog: PROG,
            description: "",
            arguments: &[
                Argument::HELP,
                Argument::one(
                    &["--worker-config"],
                    Type::String,
                    "WORKER_CONFIG",
                    "A Connect worker's properties file, with the topic names and the connection settings.",
                ),
            ],
            group: Group::None,
            before: &["create"],
            after: &[],
        },
    }],
};

/// Config prefix and default partition count of each topic, in creation order.
const TOPICS: [(&str, i32); 3] = [("offset.storage", 25), ("config.storage", 1), ("status.storage", 5)];

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let line = match COMMANDS.parse(args) {
        Ok(line) => line,
        Err(declined) => return declined.stop(1, streams),
    };
    let file = line.own.value("--worker-config").unwrap_or_default();
    if file.trim().is_empty() {
        let text = COMMANDS.parser.error("--worker-config must be specified and non-blank", None);
        return Err(Stop::Failure(text.trim_end().to_owned()));
    }
    let properties =
        properties_of(file).map_err(|_| fail(streams, 2, &format!("Unable to read worker config at {file}")))?;
    let properties = properties.partly_resolved();
    writeln!(streams.out, "Parsed arguments and loaded worker properties\nSubcommand: create")?;
    let planned = TOPICS.iter().map(|(kind, partitions)| plan(&properties, kind, *partitions));
    let planned = planned.collect::<Result<Vec<_>, String>>().map_err(|why| fail(streams, 2, &why))?;
    writeln!(streams.out, "Running create command for internal topics\nAdmin properties loaded for topic admin")?;
    let config =
        client_config(None, &properties).map_err(|e| fail(streams, 3, &format!("Unexpected error: {}", e.message)))?;
    for (topic, warnings) in planned {
        streams.out.write_all(warnings.as_bytes())?;
        // Each `block_on` has its own runtime, and connections cannot outlive their runtime.
        let cluster = Cluster::new(config.clone());
        let created = block_on(async { Ok(topics::create(&cluster, std::slice::from_ref(&topic), false).await) })?;
        let name = &topic.name;
        let create_error = match created {
            Ok(outcomes) => outcomes.into_iter().find_map(|outcome| outcome.result.err()).map(Failure::from),
            Err(error) => Some(Failure::from_ops_error(&error, "createTopics")),
        };
        match create_error {
            None => {
                report::action_done("create", "topic", name);
                writeln!(streams.out, "Created internal topic: {name}")?;
            }
            Some(failure) if failure.exception.ends_with(ErrorCode::TopicAlreadyExists.exception()) => {
                writeln!(streams.out, "Internal topic already exists: {name}")?;
            }
            Some(failure) => {
                report::refused("create", "topic", name, &failure.message);
                let text = format!("Unexpected error: Unable to create topic(s) '{name}': {}", failure.message);
                return Err(fail(streams, 3, &text));
            }
        }
    }
    Ok(writeln!(streams.out, "Command executed successfully")?)
}

/// Prints `why` to stderr and stops with exit code `code`.
fn fail(streams: &mut Streams<'_>, code: u8, why: &str) -> Stop {
    report::missing(why);
    match streams.out.flush().and_then(|()| writeln!(streams.err, "{why}")) {
        Ok(()) => Stop::Exit(code),
        Err(error) => Stop::Io(error),
    }
}

/// Returns a topic as the worker config defines it, and the warnings to print before creating it. Fails if a config is
/// missing or invalid.
fn plan(file: &Properties, kind: &str, partitions: i32) -> Result<(NewTopic, String), String> {
    let topic_key = format!("{kind}.topic");
    let name = file
        .get(&topic_key)
        .ok_or_else(|| format!("Missing required configuration \"{topic_key}\" which has no default value."))?;
    if name.is_empty() {
        return Err(format!("Must specify non-empty value for required internal topic config: '{topic_key}'."));
    }
    let number = |key: &str, default: i32, ty: &str| match file.get(&format!("{kind}.{key}")) {
        None => Ok(default),
        Some(text) => text
            .parse::<i32>()
            .map_err(|_| format!("Invalid value {text} for configuration {kind}.{key}: Not a number of type {ty}")),
    };
    let replicas = number("replication.factor", 3, "SHORT")?;
    let mut warnings = String::new();
    let is_config_topic = kind == "config.storage";
    if let Some(given) = file.get("config.storage.partitions").filter(|_| is_config_topic) {
        warnings.push_str(&format!(
            "Ignoring 'config.storage.partitions={given}' setting, since config topic partitions is always 1\n"
        ));
    }
    if let Some(given) = file.get(&format!("{kind}.cleanup.policy")) {
        warnings
            .push_str(&format!("Ignoring '{kind}.cleanup.policy={given}' setting, since compaction is always used\n"));
    }
    let reserved = ["topic", "replication.factor", "partitions", "cleanup.policy"];
    let settings = file.iter().filter_map(|(key, value)| Some((key.strip_prefix(kind)?.strip_prefix('.')?, value)));
    let mut configs: Vec<(String, String)> = settings
        .filter(|(key, _)| !reserved.contains(key))
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    configs.push(("cleanup.policy".to_owned(), "compact".to_owned()));
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(if is_config_topic { 1 } else { number("partitions", partitions, "INT")? }),
        replication_factor: Some(i16::try_from(replicas).unwrap_or(i16::MAX)),
        configs,
        ..NewTopic::default()
    };
    Ok((topic, warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(lines: &[(&str, &str)]) -> Properties {
        let mut properties = Properties::default();
        lines.iter().for_each(|(key, value)| properties.set(key, value));
        properties
    }

    #[test]
    fn topics_are_compacted_and_use_prefixed_configs() {
        let file = properties(&[
            ("config.storage.topic", "c"),
            ("config.storage.partitions", "7"),
            ("config.storage.cleanup.policy", "delete"),
            ("config.storage.replication.factor", "1"),
            ("config.storage.segment.bytes", "1048576"),
        ]);
        let (topic, warnings) = plan(&file, "config.storage", 1).unwrap();
        assert_eq!((topic.name.as_str(), topic.partitions, topic.replication_factor), ("c", Some(1), Some(1)));
        let configs: Vec<(&str, &str)> =
            topic.configs.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(configs, [("segment.bytes", "1048576"), ("cleanup.policy", "compact")]);
        assert_eq!(warnings.lines().count(), 2, "{warnings}");
    }

    #[test]
    fn reports_missing_and_invalid_configs() {
        let why = |lines: &[(&str, &str)]| plan(&properties(lines), "status.storage", 5).unwrap_err();
        assert_eq!(why(&[]), "Missing required configuration \"status.storage.topic\" which has no default value.");
        assert!(why(&[("status.storage.topic", " ")]).starts_with("Must specify non-empty value"));
        assert!(
            why(&[("status.storage.topic", "s"), ("status.storage.partitions", "x")]).starts_with("Invalid value x")
        );
    }
}
