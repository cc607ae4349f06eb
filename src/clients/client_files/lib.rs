//! Reads the client configs of Java, librdkafka, kcat, rpk, kaf and kafkactl.
//!
//! Every option that takes a client file calls [`load`], and `profiles import` calls [`entries`]. `format` and `dialect`
//! recognize the file, and `tools` reads the YAML of other tools. The result is a [`Draft`], which `librdkafka` translates
//! to the Java client's configs. Those are the only ones that the rest of logbus knows.

mod dialect;
mod draft;
mod format;
mod librdkafka;
mod paths;
mod tools;
mod trust;
mod yaml;

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

pub use draft::Draft;
use format::Format;
pub use format::check_names_cluster;
use logbus_client::Properties;
use logbus_client::text_file::{decoded, not_text};
use logbus_model::text::{self, NotText};
use logbus_model::{Warning, shell_word};
pub use paths::make_stores_absolute;
pub use trust::Privileged;

/// The config with the bootstrap servers.
pub const BOOTSTRAP: &str = "bootstrap.servers";

/// The size limit of a file, which leaves space for inline CA bundles.
const MAX_BYTES: usize = 16 << 20;

/// The Java client's configs for one cluster.
pub struct Translated {
    /// The configs, with their placeholders unresolved.
    pub properties: Properties,
    /// One message for each setting that was dropped. [`Properties::remarks`] reports the unknown ones.
    pub warnings: Vec<Warning>,
}

/// One cluster of a file.
pub struct Entry {
    /// The name of the profile, cluster or context. A properties file has none.
    pub name: Option<String>,
    /// Its settings, or the reason why logbus cannot use them.
    pub draft: Result<Draft, Problem>,
}

/// The reason why a file, or one of its clusters, cannot be used. It never quotes a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// What is wrong, without the name of the file.
    pub message: String,
    /// What the user can do.
    pub hint: String,
}

impl Problem {
    fn new(message: impl Into<String>, hint: impl Into<String>) -> Problem {
        Problem { message: message.into(), hint: hint.into() }
    }
}

/// An error from reading a client file.
#[derive(Debug)]
pub enum FileError {
    /// The file is unreadable, or is not text.
    Read(io::Error),
    /// The content is not understood.
    Invalid(Problem),
}

impl From<io::Error> for FileError {
    fn from(error: io::Error) -> FileError {
        FileError::Read(error)
    }
}

impl From<Problem> for FileError {
    fn from(problem: Problem) -> FileError {
        FileError::Invalid(problem)
    }
}

/// Loads a properties file of the Java client, librdkafka or kcat.
///
/// # Errors
/// If the file cannot be read, has another format, or has a security setting that logbus cannot follow.
pub fn load(path: &Path) -> Result<Translated, FileError> {
    Ok(draft(path)?.translate()?)
}

/// Like [`load`], for a caller that adds settings before they are translated.
///
/// # Errors
/// If the file cannot be read or has another format.
pub fn draft(path: &Path) -> Result<Draft, FileError> {
    let bytes = read(path)?;
    let text = approximate_text(&bytes)?;
    if format::detect(&text)? == Format::Properties {
        return dialect::parse(&bytes, &text);
    }
    let problem = match tools::name_of_tool(&text) {
        Some(tool) => Problem::new(
            format!("this is a config file of {tool}, not a properties file"),
            format!(
                "run `logbus profiles import {}`, then select the profile with -C or LOGBUS_PROFILE",
                shell_word(&path.display().to_string())
            ),
        ),
        None => Problem::new("this is YAML or JSON, not a properties file", format::SUPPORTED),
    };
    Err(problem.into())
}

/// Reads all clusters of a file in any supported format. The list is never empty.
///
/// # Errors
/// If the file cannot be read or its format is not understood.
pub fn entries(path: &Path) -> Result<Vec<Entry>, FileError> {
    let bytes = read(path)?;
    let text = approximate_text(&bytes)?;
    Ok(match format::detect(&text)? {
        Format::Properties => vec![Entry { name: None, draft: Ok(dialect::parse(&bytes, &text)?) }],
        Format::Yaml => tools::entries(&decoded(bytes)?, path.parent().unwrap_or(path))?,
    })
}

fn read(path: &Path) -> Result<Vec<u8>, FileError> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_BYTES {
        let message = format!("the file exceeds the limit of {} MiB for a client config", MAX_BYTES >> 20);
        return Err(Problem::new(message, "check the path").into());
    }
    Ok(bytes)
}

/// Decodes a file well enough to recognize its format. Java's files may be in ISO-8859-1.
fn approximate_text(bytes: &[u8]) -> io::Result<String> {
    match text::decode(bytes) {
        Ok(text) => Ok(text.into_owned()),
        Err(NotText::Invalid { .. }) => Ok(text::decode_lossy(bytes).into_owned()),
        Err(error) => Err(not_text(error)),
    }
}

#[cfg(test)]
mod tests;
