//! `kafka-storage.sh` (`kafka.tools.StorageTool`).

use std::io::Write;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::cluster::features::{DEPENDENCIES_HELP, VERSION_MAPPING_HELP, dependencies, version_mapping};
use crate::node::storage_format::{self, parse_level};
use crate::tool::{Grammar, Tool};
use logbus_client::read_text;
use logbus_client::text_file::{how_to_save, not_text, reason};
use logbus_config::BrokerConfig;
use logbus_kafka_common::grammar::argparse::{Argument, Group, Parser, Type};
use logbus_kafka_common::grammar::commands::{Command, Commands};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::report;
use logbus_log::files::MetaProperties;
use logbus_model::{CollectRows as _, Properties, Uuid, text};

/// `kafka-storage`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-storage",
    classes: &["kafka.tools.StorageTool"],
    grammar: Grammar::Commands(&COMMANDS),
    kinds: &["storage", "uuid", "feature-levels", "feature-dependencies", "actions"],
    lines: false,
    offline: true,
    run,
};

const PROG: &str = "kafka-storage";
const COMMAND: Parser =
    Parser { prog: PROG, description: "", arguments: &[], group: Group::None, before: &[], after: &[] };
const CONFIG: Argument =
    Argument::one(&["--config", "-c"], Type::String, "CONFIG", "The node's server.properties.").required();

pub(crate) const COMMANDS: Commands = Commands {
    parser: Parser {
        prog: PROG,
        description: "The Kafka storage tool.",
        arguments: &[Argument::HELP],
        group: Group::None,
        before: &[],
        after: &["{info,format,version-mapping,feature-dependencies,random-uuid}", "..."],
    },
    commands: &[
        Command {
            name: "info",
            help: "Show the status of the node's log directories.",
            parser: Parser { arguments: &[Argument::HELP, CONFIG], before: &["info"], ..COMMAND },
        },
        Command {
            name: "format",
            help: "Format the node's log directories.",
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    CONFIG,
                    Argument::one(&["--cluster-id", "-t"], Type::String, "CLUSTER_ID", "The cluster ID.").required(),
                    Argument::one(
                        &["--add-scram", "-S"],
                        Type::String,
                        "ADD_SCRAM",
                        "Create a user's SCRAM credential, as in SCRAM-SHA-256=[name=alice,password=secret]. You can \
                         give salt and saltedpassword instead of password, and set iterations. May be repeated.",
                    ),
                    Argument::switch(
                        &["--ignore-formatted", "-g"],
                        "Skip directories that are already formatted instead of failing.",
                    ),
                    Argument::one(
                        &["--release-version", "-r"],
                        Type::String,
                        "RELEASE_VERSION",
                        "The release that sets the cluster's initial feature levels. The oldest is 3.3-IV3, and the \
                         default is 4.4-IV2.",
                    ),
                    Argument::one(
                        &["--feature", "-f"],
                        Type::String,
                        "FEATURE",
                        "Override the level of one feature, as feature=level. May be repeated.",
                    ),
                    Argument::switch(
                        &["--standalone", "-s"],
                        "Format this controller as the only voter of a new quorum. You can add more voters later.",
                    )
                    .exclusive(),
                    Argument::switch(
                        &["--no-initial-controllers", "-N"],
                        "Format this node to join a quorum that already exists or that other controllers will start.",
                    )
                    .exclusive(),
                    Argument::one(
                        &["--initial-controllers", "-I"],
                        Type::String,
                        "INITIAL_CONTROLLERS",
                        "The initial voters, as a comma-separated list of id@hostname:port:directory. Use the same \
                         list on every node.",
                    )
                    .exclusive(),
                ],
                group: Group::Optional,
                before: &["format"],
                ..COMMAND
            },
        },
        Command {
            name: "version-mapping",
            help: VERSION_MAPPING_HELP,
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(
                        &["--release-version", "-r"],
                        Type::String,
                        "RELEASE_VERSION",
                        "The release to look up.",
                    ),
                ],
                before: &["version-mapping"],
                ..COMMAND
            },
        },
        Command {
            name: "feature-dependencies",
            help: DEPENDENCIES_HELP,
            parser: Parser {
                arguments: &[
                    Argument::HELP,
                    Argument::one(
                        &["--feature", "-f"],
                        Type::String,
                        "FEATURE",
                        "A feature and its level, as feature=level.",
                    )
                    .required(),
                ],
                before: &["feature-dependencies"],
                ..COMMAND
            },
        },
        Command {
            name: "random-uuid",
            help: "Print a random UUID.",
            parser: Parser { arguments: &[Argument::HELP], before: &["random-uuid"], ..COMMAND },
        },
    ],
};

/// Runs the tool.
pub(crate) fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let line = match COMMANDS.parse(&expand_arg_files(args)?) {
        Ok(line) => line,
        Err(declined) => return declined.stop(0, streams),
    };
    match line.command {
        "info" => {
            let config = parse_config(&read_properties(line.own.value("--config").unwrap_or_default())?)?;
            info(&directories(&config), streams.out)
        }
        "format" => {
            let properties = read_properties(line.own.value("--config").unwrap_or_default())?;
            let config = parse_config(&properties)?;
            refuse_zookeeper_config(&properties, &config)?;
            storage_format::run(&config, &line.own, streams.out)
        }
        "version-mapping" => version_mapping(line.own.value("--release-version"), streams.out),
        "feature-dependencies" => dependencies(line.own.all("--feature"), parse_level, streams.out),
        _ => {
            let id = Uuid::random();
            report::document("uuid", || json!({"uuid": id.to_string()}));
            Ok(writeln!(streams.out, "{id}")?)
        }
    }
}

/// Replaces each `@file` argument with the lines of that file.
fn expand_arg_files(args: &[String]) -> Result<Vec<String>, Stop> {
    let mut words = Vec::new();
    for arg in args {
        match arg.strip_prefix('@').filter(|file| !file.is_empty()) {
            None => words.push(arg.clone()),
            Some(file) => {
                let text = read_text(file).map_err(|error| {
                    let cause = how_to_save(&error).map(|_| format!(": {}", reason(&error))).unwrap_or_default();
                    Stop::Failure(format!("Could not read arguments from file '{file}'{cause}"))
                })?;
                words.extend(text::lines(&text).map(str::to_owned));
            }
        }
    }
    Ok(words)
}

fn read_properties(file: &str) -> Result<Properties, Stop> {
    let bytes = std::fs::read(file).map_err(|error| match error.kind() {
        std::io::ErrorKind::NotFound => Stop::uncaught("java.nio.file.NoSuchFileException", file),
        _ => Stop::uncaught("java.io.IOException", error),
    })?;
    Properties::read_of_node(&bytes)
        .map_err(|error| Stop::uncaught("java.io.IOException", format!("{file}: {}", reason(&not_text(error)))))
}

fn parse_config(properties: &Properties) -> Result<BrokerConfig, Stop> {
    BrokerConfig::from_properties(properties)
        .map(|(config, _)| config)
        .map_err(|error| Stop::uncaught("org.apache.kafka.common.config.ConfigException", error))
}

/// Fails like Kafka for the file of a broker in ZooKeeper mode, which would become a cluster of its own. Earlier releases
/// accepted the file, so their directories still pass with `--ignore-formatted`.
fn refuse_zookeeper_config(properties: &Properties, config: &BrokerConfig) -> Result<(), Stop> {
    let uses_zookeeper = properties.contains("zookeeper.connect") && !properties.contains("process.roles");
    let is_formatted = matches!(MetaProperties::read(&config.metadata_log_dir()), Ok(Some(_)));
    if !uses_zookeeper || is_formatted {
        return Ok(());
    }
    Err(Stop::uncaught(
        "org.apache.kafka.common.config.ConfigException",
        "Missing required configuration \"process.roles\" which has no default value.\n\
         hint: this file is for ZooKeeper; `logbus broker --config FILE` prints the lines to change",
    ))
}

/// Returns the node's log directories, including the metadata log directory, without duplicates.
pub(crate) fn directories(config: &BrokerConfig) -> Vec<PathBuf> {
    let mut all = config.log_dirs();
    if !all.contains(&config.metadata_log_dir()) {
        all.push(config.metadata_log_dir());
    }
    all
}

fn info(directories: &[PathBuf], out: &mut dyn Write) -> Result<(), Stop> {
    let (mut problems, mut found, mut first): (Vec<String>, Vec<&Path>, Option<MetaProperties>) =
        (Vec::new(), Vec::new(), None);
    for dir in directories.iter().to_set() {
        if !dir.exists() {
            problems.push(format!("{} does not exist", dir.display()));
            continue;
        }
        if !dir.is_dir() {
            problems.push(format!("{} is not a directory", dir.display()));
            continue;
        }
        found.push(dir);
        match MetaProperties::read(dir) {
            Ok(None) => problems.push(format!("{} is not formatted.", dir.display())),
            Ok(Some(meta)) => match &first {
                Some(before) if before.cluster_id != meta.cluster_id => {
                    problems.push("Mismatched cluster IDs between storage directories.".to_owned());
                }
                Some(_) => {}
                None => first = Some(meta),
            },
            Err(error) => problems.push(error.to_string()),
        }
    }
    if directories.is_empty() {
        writeln!(out, "No directories specified.")?;
    }
    let paths: Vec<String> = found.iter().map(|dir| dir.display().to_string()).collect();
    list(out, if paths.len() == 1 { "log directory" } else { "log directories" }, &paths)?;
    if let Some(meta) = &first {
        writeln!(out, "Found metadata: {}\n", format_meta_properties(meta))?;
    }
    report::set_kind("storage");
    for dir in &found {
        if let Ok(dir) = logbus_offline::storage::info(dir) {
            report::row("storage", || dir);
        }
    }
    problems.iter().for_each(report::missing);
    list(out, if problems.len() == 1 { "problem" } else { "problems" }, &problems)?;
    if problems.is_empty() { Ok(()) } else { Err(Stop::Exit(1)) }
}

fn list(out: &mut dyn Write, what: &str, lines: &[String]) -> std::io::Result<()> {
    if lines.is_empty() {
        return Ok(());
    }
    writeln!(out, "Found {what}:")?;
    lines.iter().try_for_each(|line| writeln!(out, "  {line}"))?;
    writeln!(out)
}

/// Formats like `MetaProperties.toString`, which sorts by key.
fn format_meta_properties(meta: &MetaProperties) -> String {
    let directory = meta.directory_id.map(|id| format!("directory.id={id}, ")).unwrap_or_default();
    if meta.is_version_0() {
        return format!("{{broker.id={}, cluster.id={}, {directory}version=0}}", meta.node_id, meta.cluster_id);
    }
    format!("{{cluster.id={}, {directory}node.id={}, version=1}}", meta.cluster_id, meta.node_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run_line(line: &str) -> (Result<(), Stop>, String) {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let mut out = Vec::new();
        let mut err = Vec::new();
        let result = run(&words, &mut Streams { out: &mut out, err: &mut err });
        (result, String::from_utf8(out).unwrap())
    }

    #[test]
    fn version_mapping_and_dependencies_match_kafka() {
        let (result, text) = run_line("version-mapping -r 4.0");
        assert!(result.is_ok());
        assert_eq!(
            text,
            "metadata.version=25 (4.0)\nkraft.version=1\ntransaction.version=2\ngroup.version=1\neligible.leader.replicas.version=0\nshare.version=0\nstreams.version=0\n"
        );
        let (_, text) = run_line("feature-dependencies -f eligible.leader.replicas.version=1 -f metadata.version=30");
        assert_eq!(
            text,
            "eligible.leader.replicas.version=1 requires:\n    metadata.version=23 (4.0-IV1)\nmetadata.version=30 (4.3-IV0) has no dependencies.\n"
        );
        for (line, error) in [
            ("feature-dependencies -f x=1", "Unknown feature: x"),
            (
                "feature-dependencies -f x",
                "Invalid feature format: x. Expected format: 'feature=version' (e.g. 'group.version=1')",
            ),
        ] {
            assert!(matches!(run_line(line).0, Err(Stop::Failure(message)) if message == error), "{line}");
        }
    }

    #[test]
    fn expands_argument_files() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "-r\n3.9\n").unwrap();
        let (_, text) = run_line(&format!("version-mapping @{}", file.path().display()));
        assert!(text.starts_with("metadata.version=21 (3.9)\n"), "{text}");
    }
}
