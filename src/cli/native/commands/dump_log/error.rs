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
        ShowError::Cli(error) => error.to_string(),
        other => format!("{}: {other}", path.display()),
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

/// The reason why a path could not be dumped.
#[derive(Debug, thiserror::Error)]
pub(super) enum ShowError {
    #[error(transparent)]
    Dump(#[from] DumpError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("no such file or directory")]
    NoSuchFile,
    #[error("no log segments in this directory")]
    NoSegments,
    #[error("not a segment that is named after its offset")]
    NotASegment,
    #[error("not a log segment, index or snapshot")]
    UnknownFileType,
    #[error("-o csv and -o name only apply to records: use -o json or -o yaml for indexes and snapshots")]
    FormatNeedsRecords,
    /// The file's contents or its name could not be decoded.
    #[error("{0}")]
    Undecodable(String),
    /// An error that ends the command, and not only the dump of one path.
    #[error("{0}")]
    Cli(CliError),
}

impl From<CliError> for ShowError {
    fn from(error: CliError) -> ShowError {
        ShowError::Cli(error)
    }
}

impl From<EntryError> for ShowError {
    fn from(error: EntryError) -> ShowError {
        match error {
            EntryError::Dump(error) => ShowError::Dump(error),
            EntryError::Io(error) => ShowError::Io(error),
            EntryError::Undecodable(reason) => ShowError::Undecodable(reason),
        }
    }
}
