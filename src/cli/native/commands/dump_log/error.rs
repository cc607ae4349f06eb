//! Errors of `dump-log`, and how they are printed.

use std::io::{self, Write};
use std::path::Path;

use super::damage::Damage;
use crate::error::CliError;
use logbus_offline::dump::DumpError;
use logbus_record_io::dump_log::EntryError;

/// Prints an error and a hint for a path that could not be dumped.
pub(super) fn print_error(path: &Path, failure: ShowError, damage: &mut Damage, err: &mut dyn Write) {
    let text = match failure {
        ShowError::Dump(error) => error.to_string(),
        ShowError::Io(error) => format!("{}: {error}", path.display()),
        ShowError::Message(text) => format!("{}: {text}", path.display()),
        ShowError::Cli(error) => error.to_string(),
    };
    let hint = if path.exists() {
        "expected a partition directory, such as logbus-data/clicks-0, or a file in one"
    } else {
        "check the path; `logbus storage info` shows what a log directory contains"
    };
    let _ = writeln!(err, "error: {text}\nhint: {hint}");
    damage.has_failed = true;
}

/// Strips the thread and class name from a Java exception message.
pub(super) fn exception_message(text: &str) -> String {
    let Some(rest) = text.strip_prefix("Exception in thread \"main\" ") else { return text.to_owned() };
    match rest.split_once(": ") {
        Some((class, _)) if class.ends_with("NoSuchFileException") => "no such file".to_owned(),
        Some((class, message)) if class.ends_with("NumberFormatException") => {
            format!("the file name does not start with the segment's base offset ({message})")
        }
        Some((_, message)) => message.to_owned(),
        None => "an index entry does not point to a batch".to_owned(),
    }
}

/// Reason why a path could not be dumped.
#[derive(Debug)]
pub(super) enum ShowError {
    Dump(DumpError),
    Io(io::Error),
    Message(String),
    Cli(CliError),
}

impl std::fmt::Display for ShowError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ShowError::Dump(error) => error.fmt(f),
            ShowError::Io(error) => error.fmt(f),
            ShowError::Message(text) => f.write_str(text),
            ShowError::Cli(error) => error.fmt(f),
        }
    }
}

impl From<CliError> for ShowError {
    fn from(error: CliError) -> ShowError {
        ShowError::Cli(error)
    }
}

impl From<io::Error> for ShowError {
    fn from(error: io::Error) -> ShowError {
        ShowError::Io(error)
    }
}

impl From<DumpError> for ShowError {
    fn from(error: DumpError) -> ShowError {
        ShowError::Dump(error)
    }
}

impl From<EntryError> for ShowError {
    fn from(error: EntryError) -> ShowError {
        match error {
            EntryError::Dump(error) => ShowError::Dump(error),
            EntryError::Io(error) => ShowError::Io(error),
            EntryError::Message(text) => ShowError::Message(text),
        }
    }
}
