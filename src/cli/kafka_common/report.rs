//! The structured result of a Kafka-named tool: rows for `LOGBUS_OUTPUT=json`, and an accurate exit code for
//! `LOGBUS_STRICT=1`. Neither changes the command line. See `docs/tools/kafka-tools.md`.
//!
//! A tool prints the same text as Kafka's, and also reports here what it found ([`row`]), changed ([`action_done`]) or
//! could not find ([`missing`]). [`crate::cluster::Failure`] reports cluster errors, and the parsers report usage
//! errors. The exit code also depends on how the tool stopped. Nothing is recorded unless a tool is running, so code
//! that is shared with native commands can call these functions too.

use std::cell::RefCell;
use std::fmt::Display;
use std::io::{self, BufWriter, Write};

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::grammar::usage::Stop;
use logbus_cli_common::Exit;
use logbus_cli_common::interrupt::{Interrupt, Signal};
use logbus_cli_common::stdout::Stdout;

/// Schema version of every document. Incremented when a field is removed or changes its meaning.
const SCHEMA: u32 = 1;
/// The document kind that lists successful and failed changes.
pub const ACTIONS: &str = "actions";
/// Exit code of a JVM on SIGINT.
pub const INTERRUPTED: u8 = 130;
/// Exit code of a JVM on SIGTERM.
pub const TERMINATED: u8 = 143;
/// The document kind that holds the lines of plain text output.
const TEXT: &str = "text";

/// Output format and exit code mode of a tool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mode {
    /// Whether to print JSON.
    pub json: bool,
    /// Whether to use the exit codes of native commands.
    pub strict: bool,
}

impl Mode {
    /// Reads `LOGBUS_OUTPUT` and `LOGBUS_STRICT`.
    pub fn from_env() -> Result<Mode, String> {
        let variable = |name: &str| std::env::var(name).unwrap_or_default();
        Mode::parse(&variable("LOGBUS_OUTPUT"), &variable("LOGBUS_STRICT"))
    }

    fn parse(output: &str, strict: &str) -> Result<Mode, String> {
        let json = match output {
            "" | "text" => false,
            "json" => true,
            other => {
                return Err(format!("LOGBUS_OUTPUT={other} is not valid: Kafka-named tools support only text or json"));
            }
        };
        let strict = match strict {
            "" | "0" | "false" => false,
            "1" | "true" => true,
            other => return Err(format!("LOGBUS_STRICT={other} is not valid: use 1 or 0")),
        };
        Ok(Mode { json, strict })
    }

    /// Returns whether the output or exit code differs from that of Kafka's tool.
    const fn is_extended(self) -> bool {
        self.json || self.strict
    }
}

/// The properties of a tool that decide how its results are reported.
#[derive(Clone, Copy, Debug)]
pub struct Reporter {
    /// The document kinds that it prints.
    pub kinds: &'static [&'static str],
    /// Whether it streams one document per line while it runs.
    pub lines: bool,
    /// Whether it works without connecting to a cluster.
    pub offline: bool,
}

/// An error that occurred while the tool ran.
#[derive(Clone, Debug, Serialize)]
struct ReportedError {
    /// The Java exception class, or empty if there is none.
    exception: String,
    message: String,
}

#[derive(Default)]
struct ReportState {
    mode: Mode,
    tool: Option<Reporter>,
    kind: Option<&'static str>,
    rows: Vec<Value>,
    document: Option<Value>,
    /// Number of items found or changed successfully.
    successes: usize,
    errors: Vec<ReportedError>,
    unreachable: bool,
    has_refused_deletion: bool,
    usage: bool,
    help_shown: bool,
    /// The error of the first write of a JSON line that has failed.
    output_error: Option<io::ErrorKind>,
    started: bool,
    failed_condition: Option<String>,
    lines: Option<BufWriter<Stdout>>,
}

thread_local! {
    static REPORT_STATE: RefCell<ReportState> = RefCell::default();
}

/// Calls `with` on the state of the running tool. Does nothing unless JSON or strict mode is on.
fn with_state<T: Default>(with: impl FnOnce(&mut ReportState) -> T) -> T {
    REPORT_STATE.with_borrow_mut(|state| if state.mode.is_extended() { with(state) } else { T::default() })
}

/// Starts recording the results of `tool`.
pub fn begin(tool: Reporter, mode: Mode) {
    REPORT_STATE.set(ReportState { mode, tool: Some(tool), ..ReportState::default() });
}

/// Returns whether the output format is JSON.
pub fn is_json() -> bool {
    with_state(|state| state.mode.json)
}

/// Returns whether the tool exits with the codes of the native commands.
pub(crate) fn is_strict() -> bool {
    with_state(|state| state.mode.strict)
}

impl ReportState {
    fn set_kind(&mut self, kind: &'static str) {
        debug_assert!(
            self.tool.is_some_and(|tool| tool.kinds.contains(&kind)),
            "{kind} is not one of the tool's declared kinds"
        );
        self.kind.get_or_insert(kind);
    }

    fn add(&mut self, kind: &'static str, data: Value) {
        self.set_kind(kind);
        if self.tool.is_some_and(|tool| tool.lines) {
            self.line(&json!({"schema": SCHEMA, "kind": kind, "data": data}));
        } else {
            self.rows.push(data);
        }
    }

    /// Writes one line without waiting for the tool to end. A write error marks stdout as closed.
    fn line(&mut self, value: &dyn Display) {
        let out = self.lines.get_or_insert_with(|| Stdout::default().buffered());
        if let Err(error) = writeln!(out, "{value}") {
            self.output_error.get_or_insert(error.kind());
        }
    }

    /// Returns the exit code that `docs/reference/exit-codes.md` specifies for a tool that exited with `code`.
    fn strict_exit(&self, code: u8, stop: Option<&Stop>) -> Exit {
        let offline = self.tool.is_some_and(|tool| tool.offline);
        let is_usage_error = match stop {
            Some(Stop::Usage(_)) => true,
            // A failure before the first request is a usage error.
            Some(Stop::Failure(_)) => self.errors.is_empty() && !self.started && !offline,
            _ => false,
        };
        if self.help_shown || self.output_error == Some(io::ErrorKind::BrokenPipe) {
            return Exit::Done;
        }
        if self.output_error.is_some() {
            return Exit::Failed;
        }
        if self.usage || is_usage_error {
            return Exit::Usage;
        }
        // A signal is the normal way to stop a long-running tool.
        let succeeded = matches!(code, 0 | INTERRUPTED | TERMINATED) || code == Signal::Hangup.exit_code();
        match (self.errors.is_empty(), self.successes) {
            (true, _) if self.failed_condition.is_some() => Exit::ConditionFails,
            (true, _) if succeeded => Exit::Done,
            (_, 0) if self.unreachable => Exit::Unreachable,
            (_, 0) => Exit::Failed,
            (_, _) => Exit::Partly,
        }
    }
}

/// Sets the document kind, so that a result with no rows is printed as an empty list.
pub fn set_kind(kind: &'static str) {
    with_state(|state| state.set_kind(kind));
}

/// Reports one row.
pub fn row<T: Serialize>(kind: &'static str, data: impl FnOnce() -> T) {
    with_state(|state| {
        state.successes += 1;
        if state.mode.json {
            state.add(kind, serde_json::to_value(data()).unwrap_or_default());
        }
    });
}

/// Reports zero or more rows.
pub fn rows<T: Serialize>(kind: &'static str, all: impl IntoIterator<Item = T>) {
    set_kind(kind);
    all.into_iter().for_each(|one| row(kind, || one));
}

/// Reports a row that counts as a success only if `good` is true.
pub fn count<T: Serialize>(kind: &'static str, data: T, good: bool) {
    row(kind, || data);
    with_state(|state| state.successes -= usize::from(!good));
}

/// Reports a result that is a single value rather than a list of rows.
pub fn document<T: Serialize>(kind: &'static str, data: impl FnOnce() -> T) {
    with_state(|state| {
        state.successes += 1;
        if state.mode.json {
            state.set_kind(kind);
            state.document = serde_json::to_value(data()).ok();
        }
    });
}

/// Returns whether stdout is closed or full.
pub fn is_output_closed() -> bool {
    check_output().is_err()
}

/// Fails if a line could not be written.
pub fn check_output() -> io::Result<()> {
    with_state(|state| state.output_error).map_or(Ok(()), |kind| Err(kind.into()))
}

/// Lets a signal end a write of [`line`] that blocks. Call it before the first line.
pub fn write_lines_until(interrupt: &Interrupt) {
    with_state(|state| state.lines = Some(Stdout::until(interrupt).buffered()));
}

/// Reports one line of streaming output, without the usual envelope.
pub fn line(data: impl FnOnce() -> Value) {
    with_state(|state| {
        state.successes += 1;
        if state.mode.json {
            state.line(&data());
        }
    });
}

/// Writes and flushes a line that is already JSON. Fails if the reader has closed stdout.
pub fn event(text: &str) -> io::Result<()> {
    with_state(|state| {
        if state.mode.json {
            state.line(&text);
        }
    });
    flush();
    check_output()
}

/// Counts a success whose output is written elsewhere.
pub fn count_success() {
    with_state(|state| state.successes += 1);
}

/// Flushes the buffered lines.
pub fn flush() {
    with_state(|state| {
        if let Some(Err(error)) = state.lines.as_mut().map(Write::flush) {
            state.output_error.get_or_insert(error.kind());
        }
    });
}

/// Reports a successful action on a resource, such as `create` on a `topic`.
pub fn action_done(action: &str, resource: &str, name: impl Display) {
    action_done_with(action, resource, name, Map::new());
}

/// Like [`action_done`], with additional fields.
pub fn action_done_with(action: &str, resource: &str, name: impl Display, more: Map<String, Value>) {
    row(ACTIONS, || {
        let mut data = json!({"action": action, "resource": resource, "name": name.to_string(), "done": true});
        if let Some(fields) = data.as_object_mut() {
            fields.extend(more);
        }
        data
    });
}

/// Reports a failed action, and records it as an error.
pub fn refused(action: &str, resource: &str, name: impl Display, why: impl Display) {
    if action == "delete" {
        deletion_failed();
    }
    with_state(|state| {
        let name = name.to_string();
        let why = why.to_string();
        state.errors.push(ReportedError { exception: String::new(), message: format!("{name}: {why}") });
        if state.mode.json {
            state.add(
                ACTIONS,
                json!({"action": action, "resource": resource, "name": name, "done": false, "error": why}),
            );
        }
    });
}

/// Reports an action as successful or failed, depending on `result`.
pub fn outcome<E: Display>(action: &str, resource: &str, name: impl Display, result: Result<(), E>) {
    match result {
        Ok(()) => action_done(action, resource, name),
        Err(why) => refused(action, resource, name, why),
    }
}

/// Records that a requested resource does not exist. Kafka's tools often ignore this.
pub fn missing(what: impl Display) {
    record_error("", &what.to_string());
}

/// Records an error.
pub fn record_error(exception: &str, message: &str) {
    with_state(|state| {
        state.errors.push(ReportedError { exception: exception.to_owned(), message: message.to_owned() })
    });
}

/// Records that the cluster was unreachable or did not respond.
pub fn unreachable() {
    with_state(|state| state.unreachable = true);
}

/// Records that the condition being checked is not met.
pub fn condition_failed(why: impl Display) {
    with_state(|state| {
        state.failed_condition.get_or_insert_with(|| why.to_string());
    });
}

/// Records a usage error.
pub fn usage_error() {
    with_state(|state| state.usage = true);
}

/// Records that the help was requested and printed.
pub fn help_shown() {
    with_state(|state| state.help_shown = true);
}

/// Records that the tool has started its work, so that later failures are not usage errors.
pub fn started() {
    with_state(|state| state.started = true);
}

/// Returns Kafka's exit code, or the native exit code in strict mode.
pub fn exit_code(code: u8, stop: Option<&Stop>) -> u8 {
    REPORT_STATE.with_borrow(|state| match code {
        _ if state.mode.strict => state.strict_exit(code, stop) as u8,
        0 if state.has_refused_deletion => 1,
        _ => code,
    })
}

/// Makes the tool exit with 1 in every mode, where Kafka's prints the error and exits with 0.
pub fn deletion_failed() {
    REPORT_STATE.with_borrow_mut(|state| state.has_refused_deletion = true);
}

/// Returns whether the tool streams one document per line.
pub fn is_lines() -> bool {
    with_state(|state| state.tool.is_some_and(|tool| tool.lines))
}

/// Returns whether the help was requested.
pub fn is_help() -> bool {
    with_state(|state| state.help_shown)
}

/// The JSON output of a tool.
#[derive(Debug, Default, PartialEq)]
pub struct JsonOutput {
    /// The document for stdout, if there is a result.
    pub document: Option<Value>,
    /// The error object for stderr, or `None` on success.
    pub error: Option<Value>,
}

/// Builds the JSON output of a tool that exited with `code` after printing `out` and `err`.
pub fn json_output(code: u8, stop: Option<&Stop>, out: &str, err: &str) -> JsonOutput {
    REPORT_STATE.with_borrow_mut(|state| {
        let exit = state.strict_exit(code, stop);
        let document = if state.tool.is_some_and(|tool| tool.lines) {
            None
        } else {
            let data = state.document.take().unwrap_or_else(|| Value::Array(std::mem::take(&mut state.rows)));
            match state.kind {
                Some(kind) => Some(json!({"schema": SCHEMA, "kind": kind, "data": data})),
                None if exit == Exit::Done => {
                    let lines: Vec<&str> = out.trim_end().lines().collect();
                    Some(json!({"schema": SCHEMA, "kind": TEXT, "data": lines}))
                }
                None => None,
            }
        };
        let error = (exit != Exit::Done).then(|| state.error(exit, stop, out, err));
        JsonOutput { document, error }
    })
}

impl ReportState {
    fn error(&self, exit: Exit, stop: Option<&Stop>, out: &str, err: &str) -> Value {
        let name = match exit {
            Exit::Done | Exit::Failed => "failed",
            Exit::Usage => "usage",
            Exit::Unreachable => "unreachable",
            Exit::Partly => "partly",
            Exit::ConditionFails => "condition",
        };
        let first = |text: &str| text.lines().map(str::trim).find(|line| !line.is_empty()).map(str::to_owned);
        let stopped = match stop {
            Some(Stop::Usage(text) | Stop::Failure(text)) => first(text),
            _ => None,
        };
        let first_error = || self.errors.first().map(|first_error| first_error.message.clone());
        let last = || out.lines().rev().map(str::trim).find(|line| !line.is_empty()).map(str::to_owned);
        let message = match exit {
            Exit::ConditionFails => self.failed_condition.clone(),
            Exit::Usage => stopped.or_else(|| first(err)),
            _ => first_error().or(stopped).or_else(|| first(err)),
        };
        json!({"schema": SCHEMA, "kind": "error", "data": {
            "error": name,
            "exit": exit as u8,
            "message": message.or_else(last).unwrap_or_default(),
            "causes": self.errors,
        }})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_invalid_environment_variables() {
        assert_eq!(Mode::parse("", ""), Ok(Mode::default()));
        assert_eq!(Mode::parse("json", "1"), Ok(Mode { json: true, strict: true }));
        assert!(Mode::parse("xml", "").is_err() && Mode::parse("", "yes").is_err());
    }
}
