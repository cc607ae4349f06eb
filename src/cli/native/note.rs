//! Messages for the user on stderr. Unlike `eprintln!`, these do not panic when stderr is closed, which would replace
//! the command's exit code.

use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::io::Write as _;

use parking_lot::Mutex;

use logbus_cli_common::terminal;
use logbus_client::Properties;
use logbus_model::Warning;

/// Writes a line to stderr, ignoring write errors.
macro_rules! note {
    ($($words:tt)*) => { $crate::note::line(format_args!($($words)*)) };
}

/// Implements `note!`.
pub fn line(message: Arguments<'_>) {
    let message = super::follow_up::complete(&format!("{message}\n"));
    let message = terminal::for_err(&message);
    if !super::watch::capture_stderr(&message) {
        let _ = std::io::stderr().write_all(message.as_bytes());
    }
}

/// Prints a warning. Indented lines of its text stay lines.
pub(crate) fn warning(warning: &Warning) {
    let lines = Vec::from_iter(warning.line().split("\n  ").map(|line| terminal::line_for_err(line).to_string()));
    note!("{}", lines.join("\n  "));
}

/// Prints each warning.
pub(crate) fn warnings(all: &[Warning]) {
    all.iter().for_each(warning);
}

/// Prints each message as a warning.
pub(crate) fn warn(messages: &[String]) {
    for message in messages {
        note!("warning: {}", terminal::line_for_err(message));
    }
}

/// Warns about a typed time in the future. In a preview, also prints how the time was understood.
pub(crate) fn time(ms: i64, is_preview: bool) {
    let now = logbus_model::TimestampMs::now().0;
    match logbus_text::times::future_warning(ms, now) {
        Some(warning) => warn_once("", &[warning]),
        None if is_preview => note!("note: {}", logbus_text::times::as_understood(ms, now)),
        None => {}
    }
}

/// The client's warnings that wait for the end of [`with_client_warnings_deferred`].
static DEFERRED: Mutex<Option<Vec<String>>> = Mutex::new(None);

/// Prints a warning of the Kafka client, or logs it in a server.
pub(crate) fn warn_from_client(message: &str) {
    if tracing::dispatcher::get_default(|log| !log.is::<tracing::subscriber::NoSubscriber>()) {
        tracing::warn!("{message}");
    } else if let Some(deferred) = DEFERRED.lock().as_mut() {
        deferred.push(message.to_owned());
    } else {
        warn(&[message.to_owned()]);
    }
}

/// Names the cluster before a command changes it. A full-screen view and a server show it in their own way.
pub(crate) fn name_cluster(notice: &str) {
    let is_server = tracing::dispatcher::get_default(|log| !log.is::<tracing::subscriber::NoSubscriber>());
    if !is_server && DEFERRED.lock().is_none() {
        note!("note: {}", terminal::line_for_err(notice));
    }
}

/// Runs a full-screen view, and prints the client's warnings after it.
pub(crate) fn with_client_warnings_deferred<T>(view: impl FnOnce() -> T) -> T {
    *DEFERRED.lock() = Some(Vec::new());
    let result = view();
    let deferred = DEFERRED.lock().take();
    warn(&deferred.unwrap_or_default());
    result
}

/// Warns about client properties that will not have the intended effect. Each warning is printed once, because a
/// command may load the same file several times.
pub(crate) fn warn_about_properties(source: &str, properties: &Properties) {
    warn_once(source, &properties.remarks());
}

/// Prints each of the warnings about `source` that has not been printed yet.
pub(crate) fn warn_once(source: &str, remarks: &[String]) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    for remark in remarks {
        let remark = format!("warning: {source}{}{remark}", if source.is_empty() { "" } else { ": " });
        if PRINTED.lock().insert(remark.clone()) {
            note!("{remark}");
        }
    }
}
