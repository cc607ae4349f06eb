//! `kafka-server-start.sh` (`kafka.Kafka`): runs `logbus broker` with Kafka's command line.

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Map, json};

use crate::tool::{Grammar, Tool};
use logbus_kafka_common::grammar::jopt::{Opt, Type, parse};
use logbus_kafka_common::grammar::usage::{KAFKA_VERSION, Stop, Streams, key_values, log4j};
use logbus_kafka_common::report;
use logbus_platform::permissions::{Readers, set_readers};

/// `kafka-server-start`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-server-start",
    classes: &["kafka.Kafka"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["text", "actions"],
    lines: false,
    offline: true,
    run,
};

/// The options, in the order of the help table.
const OPTIONS: &[Opt] = &[
    Opt::required(
        "override",
        Type::String,
        "",
        "Override a setting from the properties file, as key=value; may be repeated.",
    ),
    Opt::flag("version", "Show the version and exit."),
];

/// The script name, which the usage message starts with.
const SCRIPT: &str = "kafka-server-start";

/// Runs the tool. Replaces this process with the broker, or starts the broker in the background.
fn run(args: &[String], streams: &mut Streams<'_>) -> Result<(), Stop> {
    // The broker restricts its own files. The output of `-daemon` is like that of a shell's redirection.
    set_readers(Readers::UsersChoice);

    match args.split_first() {
        None => {
            let called = std::env::args().next().filter(|word| word.contains(SCRIPT));
            let called = called.unwrap_or_else(|| format!("{SCRIPT}.sh"));
            report::usage_error();
            writeln!(streams.out, "USAGE: {called} [-daemon] server.properties [--override property=value]*")?;
            Err(Stop::Exit(1))
        }
        Some((first, rest)) if first == "-daemon" => start_daemon(rest),
        Some(_) => {
            let start = StartArgs::read(args, streams)?;
            streams.out.flush()?;
            // This command line appears in the process list, and `kafka-server-stop` finds the broker by it.
            let error = Command::new(program()?).arg0("logbus").arg("broker").args(start.broker_args()).exec();
            Err(Stop::Failure(format!("cannot start the broker: {error}")))
        }
    }
}

fn program() -> Result<PathBuf, Stop> {
    logbus_platform::process::executable()
        .map_err(|error| Stop::Failure(format!("cannot find the path of this executable: {error}")))
}

/// The arguments of `kafka.Kafka`.
#[derive(Debug, PartialEq, Eq)]
struct StartArgs {
    file: String,
    overrides: Vec<(String, String)>,
}

impl StartArgs {
    fn read(args: &[String], streams: &mut Streams<'_>) -> Result<StartArgs, Stop> {
        let has_arg = |word: &str| args.iter().any(|arg| arg == word);
        if has_arg("--help") {
            report::help_shown();
        }
        let Some((file, rest)) = args.split_first().filter(|_| !has_arg("--help")) else {
            let text = "USAGE: java [options] kafka.Kafka server.properties [--override property=value]*";
            return Err(Stop::Usage(text.to_owned()));
        };
        if has_arg("--version") {
            writeln!(streams.out, "{KAFKA_VERSION}")?;
            return Err(Stop::Exit(0));
        }
        let mut fatal = |exception: &str, message: &str| -> Stop {
            report::record_error(exception, message);
            let text = format!("Exiting Kafka due to fatal exception (kafka.Kafka$)\n{exception}: {message}");
            log4j("ERROR", text, streams.err).map_or_else(Stop::Io, |()| Stop::Exit(1))
        };
        if !Path::new(file).exists() {
            return Err(fatal("java.nio.file.NoSuchFileException", file));
        }
        let options =
            parse(OPTIONS, rest).map_err(|e| fatal(&format!("joptsimple.{}", e.exception()), &e.to_string()))?;
        if !options.stray().is_empty() {
            return Err(Stop::Usage(format!("Found non argument parameters: {}", options.stray().join(","))));
        }
        let words = options.values("override");
        // Kafka treats an override without `=` as an unknown config, and starts without the intended value.
        if let Some(word) = words.iter().find(|word| !word.contains('=')) {
            report::usage_error();
            let message = format!("Invalid command line properties: {word}");
            return Err(fatal("java.lang.IllegalArgumentException", &message));
        }
        Ok(StartArgs { file: file.clone(), overrides: key_values(&words) })
    }

    /// Returns the equivalent arguments for `logbus broker`.
    fn broker_args(&self) -> Vec<String> {
        let mut words = vec!["--config".to_owned(), self.file.clone()];
        words
            .extend(self.overrides.iter().flat_map(|(key, value)| ["--override".to_owned(), format!("{key}={value}")]));
        words
    }
}

/// Starts this tool again in the background, with its output in `$LOG_DIR/kafkaServer.out`.
fn start_daemon(args: &[String]) -> Result<(), Stop> {
    let env_var = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let directory = PathBuf::from(env_var("LOG_DIR").unwrap_or_else(|| "logs".to_owned()));
    let file = directory.join(format!("{}.out", daemon_name(&env_var("EXTRA_ARGS").unwrap_or_default())));
    let io_error = |what: &Path, error: std::io::Error| Stop::Failure(format!("{}: {error}", what.display()));
    fs::create_dir_all(&directory).map_err(|error| io_error(&directory, error))?;
    let out = File::create(&file).map_err(|error| io_error(&file, error))?;
    let err = out.try_clone().map_err(|error| io_error(&file, error))?;
    let mut command = Command::new(program()?);
    // Use a new process group, so that signals to the shell's group do not stop the broker.
    command.arg(SCRIPT).args(args).stdin(Stdio::null()).stdout(out).stderr(err).process_group(0);
    match command.spawn() {
        Ok(child) => {
            let more = Map::from_iter([("output".to_owned(), json!(file))]);
            report::action_done_with("start", "process", child.id(), more);
            Ok(())
        }
        Err(error) => Err(Stop::Failure(format!("cannot start the broker: {error}"))),
    }
}

/// Returns the value of `-name` in `$EXTRA_ARGS`.
fn daemon_name(extra: &str) -> &str {
    let mut words = extra.split_whitespace();
    words.find(|word| *word == "-name").and_then(|_| words.next()).unwrap_or("kafkaServer")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<StartArgs, String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let mut out = Vec::new();
        let mut err = Vec::new();
        let read = StartArgs::read(&words, &mut Streams { out: &mut out, err: &mut err });
        read.map_err(|stop| match stop {
            Stop::Usage(text) => text,
            Stop::Exit(code) => format!("{code} {}{}", String::from_utf8_lossy(&out), String::from_utf8_lossy(&err)),
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn translates_kafka_arguments_to_broker_arguments() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().display().to_string();
        let start = read(&format!("{path} --override a=1 --override=b=x=y")).unwrap();
        assert_eq!(
            start.broker_args()[1..],
            [path.as_str(), "--override", "a=1", "--override", "b=x=y"].map(str::to_owned)
        );
        assert_eq!(read(&format!("{path} c d")).unwrap_err(), "Found non argument parameters: c,d");
        assert!(read(&format!("{path} --foo")).unwrap_err().ends_with(
            "ERROR Exiting Kafka due to fatal exception (kafka.Kafka$)\njoptsimple.UnrecognizedOptionException: foo is not a recognized option\n"
        ));
        assert!(read(&format!("{path} --override a")).unwrap_err().contains("Invalid command line properties: a"));
        assert!(
            read("nowhere.properties")
                .unwrap_err()
                .ends_with("java.nio.file.NoSuchFileException: nowhere.properties\n")
        );
        assert_eq!(read("nowhere.properties --version").unwrap_err(), "0 4.4.0\n");
    }

    #[test]
    fn daemon_output_file_name_matches_kafka_script() {
        assert_eq!(daemon_name(""), "kafkaServer");
        assert_eq!(daemon_name("-loggc -name second"), "second");
    }
}
