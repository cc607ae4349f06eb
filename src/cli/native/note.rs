//! Messages for the user on stderr. Unlike `eprintln!`, these do not panic when stderr is closed, which would replace
//! the command's exit code.

use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::io::Write as _;

use parking_lot::Mutex;

use logbus_cli_common::terminal;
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

/// Warns about a typed time in the future. In a preview, also prints how the time was understood.
pub(crate) fn time(ms: i64, is_preview: bool) {
    let now = logbus_model::TimestampMs::now().0;
    match logbus_text::times::future_warning(ms, now) {
        Some(warning) => warning_once(&Warning::observation(warning)),
        None if is_preview => note!("note: {}", logbus_text::times::as_understood(ms, now)),
        None => {}
    }
}

/// The client's warnings that wait for the end of [`with_client_warnings_deferred`].
static DEFERRED: Mutex<Option<Vec<Warning>>> = Mutex::new(None);

/// Prints a warning of the Kafka client, or logs it in a server.
pub(crate) fn warn_from_client(message: &Warning) {
    if tracing::dispatcher::get_default(|log| !log.is::<tracing::subscriber::NoSubscriber>()) {
        tracing::warn!("{message}");
    } else if let Some(deferred) = DEFERRED.lock().as_mut() {
        deferred.push(message.clone());
    } else {
        warning(message);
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
    warnings(&deferred.unwrap_or_default());
    result
}

/// Prints a warning unless it has been printed, because a command may resolve its settings several times.
pub(crate) fn warning_once(message: &Warning) {
    static PRINTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if PRINTED.lock().insert(message.text.clone()) {
        warning(message);
    }
}
