//! Why a file cannot be shown, and how that is told.

use std::io::{self, Write};
use std::path::Path;

use crate::error::{CliError, Exit};
use logbus_offline::dump::DumpError;

/// Tells in a line and a hint why a path could not be shown.
pub(super) fn tell(path: &Path, trouble: ShowError, err: &mut dyn Write) -> Exit {
    let text = match trouble {
        ShowError::Dump(error) => error.to_string(),
        ShowError::Io(error) => format!("{}: {error}", path.display()),
        ShowError::Said(text) => format!("{}: {text}", path.display()),
        ShowError::Cli(error) => error.to_string(),
    };
    let hint = if path.exists() {
        "it reads the files of a partition, or its directory, as in logbus-data/clicks-0"
    } else {
        "is the path right? `logbus storage info` shows what data directories hold"
    };
    let _ = writeln!(err, "error: {text}\nhint: {hint}");
    Exit::Failed
}

/// A Java exception's message without what Java puts before it.
pub(super) fn plain_words(text: &str) -> String {
    let Some(rest) = text.strip_prefix("Exception in thread \"main\" ") else { return text.to_owned() };
    match rest.split_once(": ") {
        Some((class, _)) if class.ends_with("NoSuchFileException") => "there is no such file".to_owned(),
        Some((class, message)) if class.ends_with("NumberFormatException") => {
            format!("the name does not begin with the segment's base offset ({message})")
        }
        Some((_, message)) => message.to_owned(),
        None => "no batch where the index points".to_owned(),
    }
}

/// Why a path could not be shown.
#[derive(Debug)]
pub(super) enum ShowError {
    Dump(DumpError),
    Io(io::Error),
    Said(String),
    Cli(CliError),
}

impl std::fmt::Display for ShowError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ShowError::Dump(error) => error.fmt(f),
            ShowError::Io(error) => error.fmt(f),
            ShowError::Said(text) => f.write_str(text),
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
