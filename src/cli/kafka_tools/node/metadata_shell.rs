//! `kafka-metadata-shell.sh` (`org.apache.kafka.shell.MetadataShell`), which older runbooks call `kafka-metadata.sh`.
//!
//! Kafka's tool locks the data directory and fails if it is in use. Segments are append-only, so this tool can read
//! them while the node is running.

use std::path::Path;

use crate::tool::{Grammar, Tool};
use logbus_cli_common::prompt::run_shell;
use logbus_kafka_common::grammar::argparse::{Argument, Group, ParseError, Parser, Type};
use logbus_kafka_common::grammar::usage::{KAFKA_VERSION, Stop, Streams};
use logbus_offline::dump::DumpError;
use logbus_offline::metadata_tree::{Reply, Shell, TreeError, load};

/// `kafka-metadata-shell`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-metadata-shell",
    classes: &["org.apache.kafka.shell.MetadataShell"],
    grammar: Grammar::Options(&PARSER),
    kinds: &["text"],
    lines: false,
    offline: true,
    run,
};

/// `kafka-metadata`.
pub(crate) const METADATA: Tool = Tool {
    name: "kafka-metadata",
    classes: &[],
    grammar: Grammar::Options(&PARSER),
    kinds: &["text"],
    lines: false,
    offline: true,
    run,
};

pub(crate) const PARSER: Parser = Parser {
    prog: "kafka-metadata-shell",
    description: "The Apache Kafka metadata shell",
    arguments: &[
        Argument::HELP,
        Argument::one(&["--snapshot", "-s"], Type::String, "SNAPSHOT", "The snapshot or log segment to read.")
            .required(),
    ],
    group: Group::None,
    before: &[],
    after: &["[command [command ...]]"],
};

/// Runs the tool.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    let (file, command) = match parse(args) {
        Ok(parsed) => parsed,
        Err(ParseError::Help) => {
            let list = "\npositional arguments:\n  command                The command to run.\n";
            streams.out.write_all(PARSER.help_with(list).as_bytes())?;
            return Err(Stop::Exit(1));
        }
        Err(ParseError::Error(message, unknown)) => {
            return Err(Stop::Failure(PARSER.error(&message, unknown.as_deref()).trim_end().to_owned()));
        }
    };
    // A missing file is reported without the "Loading..." line.
    if command.is_empty() && Path::new(&file).exists() {
        writeln!(streams.out, "Loading...")?;
    }
    // This build does not correspond to a Kafka commit.
    let root = load(Path::new(&file), KAFKA_VERSION, "unknown").map_err(|error| {
        let missing = match &error {
            TreeError::Dump(DumpError::Io { source, .. }) => source.kind() == std::io::ErrorKind::NotFound,
            _ => false,
        };
        let why = if missing { format!("java.nio.file.NoSuchFileException: {file}") } else { error.to_string() };
        Stop::Failure(format!("Unexpected error: {why}"))
    })?;
    let mut shell = Shell::new(root, command.is_empty());
    if !command.is_empty() {
        if let Reply::Text(text) = shell.run(&command) {
            streams.out.write_all(text.as_bytes())?;
        }
        return Ok(());
    }
    writeln!(streams.out, "Starting...\n[ Kafka Metadata Shell ]")?;
    Ok(run_shell(&mut shell, ">> ", streams.out)?)
}

/// Returns the snapshot file and the positional arguments.
fn parse(args: &[String]) -> Result<(String, Vec<String>), ParseError> {
    let mut options = Vec::new();
    let mut command = Vec::new();
    let mut words = args.iter();
    while let Some(word) = words.next() {
        if !word.starts_with('-') {
            command.push(word.clone());
            continue;
        }
        options.push(word.clone());
        let takes_next = matches!(word.as_str(), "-s" | "--snapshot") || "--snapshot".starts_with(word.as_str());
        if takes_next {
            options.extend(words.next().cloned());
        }
    }
    let options = PARSER.parse(&options)?;
    Ok((options.value("--snapshot").unwrap_or_default().to_owned(), command))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_command_before_or_after_the_snapshot_option() {
        let parsed = |line: &str| parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>());
        let expected = ("f.log".to_owned(), vec!["ls".to_owned(), "/".to_owned()]);
        assert_eq!(parsed("-s f.log ls /").unwrap(), expected);
        assert_eq!(parsed("ls / --snap f.log").unwrap(), expected);
        let refused = ParseError::Error("argument --snapshot/-s is required".to_owned(), None);
        assert_eq!(parsed("ls /").unwrap_err(), refused);
        assert_eq!(parsed("-s f ls -h").unwrap_err(), ParseError::Help);
    }
}
