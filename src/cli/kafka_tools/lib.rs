//! The Kafka-named tools, with the same parsers, output, streams and exit codes as Kafka's own. They are grouped by
//! subject. What they share is in the crate `kafka_common`, and the tools that loop over records are in `kafka_records`.
//!
//! A tool parses its arguments, calls `ops` and prints the result. It has no logic that the native commands also need.

/// Prints a line to stderr.
macro_rules! note {
    ($($arguments:tt)*) => { logbus_cli_common::terminal::print_err(&format!("{}\n", format_args!($($arguments)*))) };
}

mod action_error;
pub mod cluster;
pub mod console;
pub mod groups;
mod jvm_only;
pub mod node;
mod old_flags;
pub mod partitions;
pub mod perf;
mod run_class;
pub mod settings;
mod tool;
pub mod verifiable;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;

use logbus_kafka_common::grammar::usage::{Stop, Streams};
use partitions::preferred_election;
pub use tool::{Grammar, Tool};

use logbus_kafka_common::report;
use logbus_machine::profiles::{ProfileError, Profiles};

/// The registry of all tools.
const TOOLS: &[&Tool] = &[
    &cluster::connect_topics::TOOL,
    &settings::acls::TOOL,
    &console::schemas::AVRO_CONSUMER,
    &console::schemas::AVRO_PRODUCER,
    &cluster::broker_api_versions::TOOL,
    &settings::client_metrics::TOOL,
    &cluster::cluster_tool::TOOL,
    &settings::configs::TOOL,
    &console::consumer::TOOL,
    &console::producer::TOOL,
    &console::share_consumer::TOOL,
    &groups::consumer::TOOL,
    &perf::consumer::TOOL,
    &settings::delegation_tokens::TOOL,
    &partitions::delete_records::TOOL,
    &node::dump_log::TOOL,
    &perf::e2e_latency::TOOL,
    &cluster::features::TOOL,
    &partitions::get_offsets::TOOL,
    &groups::list::TOOL,
    &console::schemas::JSON_CONSUMER,
    &console::schemas::JSON_PRODUCER,
    &partitions::leader_election::TOOL,
    &partitions::log_dirs::TOOL,
    &node::metadata_shell::METADATA,
    &cluster::quorum::TOOL,
    &node::metadata_shell::TOOL,
    &perf::producer::TOOL,
    &console::schemas::PROTOBUF_CONSUMER,
    &console::schemas::PROTOBUF_PRODUCER,
    &partitions::reassign::TOOL,
    &partitions::replica_verification::TOOL,
    &node::server_start::TOOL,
    &node::server_stop::TOOL,
    &perf::share_consumer::TOOL,
    &groups::share::TOOL,
    &node::storage::TOOL,
    &groups::streams_reset::TOOL,
    &groups::streams::TOOL,
    &partitions::topics::TOOL,
    &cluster::transactions::TOOL,
    &verifiable::consumer::TOOL,
    &verifiable::producer::TOOL,
    &verifiable::share_consumer::TOOL,
    &node::zookeeper_shell::TOOL,
];

/// Returns all tools, sorted by name.
pub fn tools() -> impl Iterator<Item = &'static Tool> {
    TOOLS.iter().copied()
}

/// Returns the names of the implemented tools, without `.sh`.
pub fn names() -> impl Iterator<Item = &'static str> {
    TOOLS.iter().map(|tool| tool.name)
}

/// Returns the names of all recognized Kafka programs, without `.sh`. This includes those that only print an
/// explanation.
pub fn programs() -> impl Iterator<Item = &'static str> {
    names().chain([preferred_election::NAME]).chain(jvm_only::names())
}

/// Returns whether `name` is a recognized program, ignoring a directory and `.sh`.
pub fn is_tool(name: &str) -> bool {
    programs().any(|program| program == base_name(name))
}

/// Strips the directory and `.sh` from a name.
fn base_name(name: &str) -> &str {
    let name = name.rsplit('/').next().unwrap_or(name);
    name.strip_suffix(".sh").unwrap_or(name)
}

/// Finds a tool by name, ignoring a directory and `.sh`.
pub fn find(name: &str) -> Option<&'static Tool> {
    TOOLS.iter().copied().find(|tool| tool.name == base_name(name))
}

/// Loads the profile that LOGBUS_PROFILE names, and the guards of the others.
fn use_profile() -> Result<(), ProfileError> {
    logbus_kafka_common::profile::set_stored(Profiles::stored());
    if let Some(name) = std::env::var("LOGBUS_PROFILE").ok().filter(|name| !name.is_empty()) {
        let properties = Profiles::of_user()?.load(&name)?;
        logbus_kafka_common::profile::select(name, properties);
    }
    Ok(())
}

/// Runs a tool like its Java `main`. `args` are the arguments after the tool's name.
pub fn run(tool_name: &str, args: Vec<OsString>) -> ExitCode {
    if base_name(tool_name) == run_class::NAME {
        return run_by_class(args);
    }
    if base_name(tool_name) == preferred_election::NAME {
        return run(partitions::leader_election::TOOL.name, preferred_election::arguments(args));
    }
    let Some(tool) = find(tool_name) else {
        if let Some(reason) = jvm_only::reason(base_name(tool_name)) {
            note!("{}: {reason}.", base_name(tool_name));
            return ExitCode::from(1);
        }
        let known: Vec<&str> = names().collect();
        note!("error: unknown tool {tool_name}\nhint: the available Kafka tools are {}", known.join(", "));
        return ExitCode::from(2);
    };
    if let Err(error) = use_profile() {
        note!("LOGBUS_PROFILE: {error}");
        return ExitCode::from(1);
    }
    let mode = match report::Mode::from_env() {
        Ok(mode) => mode,
        Err(message) => {
            note!("error: {message}\nhint: see docs/tools/kafka-tools.md for LOGBUS_OUTPUT and LOGBUS_STRICT");
            return ExitCode::from(2);
        }
    };
    let args: Vec<String> = args.into_iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let args = old_flags::translate(tool, &args);
    report::begin(tool.reporter(), mode);
    ExitCode::from(if mode.json { run_with_json_output(tool, &args) } else { run_with_text_output(tool, &args) })
}

/// Runs a tool with the same output as Kafka's.
fn run_with_text_output(tool: &Tool, args: &[String]) -> u8 {
    let stdout = io::stdout();
    let mut out = io::BufWriter::with_capacity(64 << 10, stdout.lock());
    let mut streams = Streams { out: &mut out, err: &mut io::stderr() };
    let result = (tool.run)(args, &mut streams);
    let stop = match (result, streams.out.flush()) {
        (Ok(()), Ok(())) => return report::exit_code(0, None),
        (Err(stop), _) => stop,
        (Ok(()), Err(error)) => Stop::Io(error),
    };
    let stop = old_flags::with_hint(tool.name, args, stop);
    report::exit_code(stop.finish(tool.options(), &mut streams), Some(&stop))
}

/// Runs a tool with JSON output: one document on stdout, and one error object on stderr if it fails.
fn run_with_json_output(tool: &Tool, args: &[String]) -> u8 {
    // For a streaming tool, the only text that is ever shown is the help, which comes first.
    let mut out = CappedBuffer { kept: Vec::new(), limit: report::is_lines().then_some(HELP_BYTES) };
    let mut err = Vec::new();
    let stop = (tool.run)(args, &mut Streams { out: &mut out, err: &mut err }).err();
    let out = out.kept;
    if report::is_help() {
        let mut streams = Streams { out: &mut io::stdout(), err: &mut io::stderr() };
        let shown = streams.out.write_all(&out).and_then(|()| streams.out.flush());
        let code = stop.as_ref().map_or(0, |stop| stop.finish(tool.options(), &mut streams));
        return if shown.is_ok() { report::exit_code(code, stop.as_ref()) } else { 1 };
    }
    let code = match &stop {
        None => 0,
        Some(Stop::Exit(code)) => *code,
        Some(Stop::Io(error)) if error.kind() == io::ErrorKind::BrokenPipe => 0,
        Some(_) => 1,
    };
    let out = String::from_utf8_lossy(&out);
    let err = String::from_utf8_lossy(&err);
    let printed = report::json_output(code, stop.as_ref(), &out, &err);
    report::flush();
    if let Some(document) = &printed.document
        && let Err(error) = print_document(document)
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        return 1;
    }
    match &printed.error {
        Some(error) => note!("{error}"),
        None if err.trim().is_empty() => {}
        None => note!("{}", err.trim()),
    }
    report::exit_code(code, stop.as_ref())
}

/// Upper bound on the size of any tool's help.
const HELP_BYTES: usize = 64 << 10;

/// A writer that keeps its input up to an optional size limit, and discards the rest.
struct CappedBuffer {
    kept: Vec<u8>,
    limit: Option<usize>,
}

impl io::Write for CappedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let remaining = self.limit.map_or(bytes.len(), |remaining| remaining.saturating_sub(self.kept.len()));
        self.kept.extend_from_slice(&bytes[..bytes.len().min(remaining)]);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn print_document(document: &serde_json::Value) -> io::Result<()> {
    let mut out = io::stdout().lock();
    serde_json::to_writer_pretty(&mut out, document)?;
    out.write_all(b"\n")?;
    out.flush()
}

/// Runs the tool whose Java class is named in `args`.
fn run_by_class(args: Vec<OsString>) -> ExitCode {
    let words: Vec<String> = args.into_iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
    let Some((class, rest)) = run_class::split(&words) else {
        println!("USAGE: kafka-run-class [-daemon] [-name servicename] [-loggc] classname [opts]");
        return ExitCode::FAILURE;
    };
    match run_class::tool_for_class(class).filter(|tool| is_tool(tool)) {
        Some(tool) => run(tool, rest.iter().map(OsString::from).collect()),
        None => {
            note!("Error: Could not find or load main class {class}");
            note!("hint: logbus recognizes the class names of Kafka's tools, but cannot run classes that need a JVM");
            ExitCode::FAILURE
        }
    }
}
