//! Loads client files for the native commands, and reports their warnings and errors.

use std::path::Path;

use super::error::CliError;
use super::note;
use logbus_client::Properties;
use logbus_client_files::{FileError, Problem, Translated};

/// Loads a properties file of the Java client, librdkafka or kcat.
pub fn load(path: &Path) -> Result<Properties, CliError> {
    let translated = logbus_client_files::load(path).map_err(|error| file_error(path, error))?;
    Ok(report(&path.display().to_string(), translated))
}

/// Warns about the settings that have no effect, and returns the properties.
pub fn report(source: &str, translated: Translated) -> Properties {
    note::warn_once(source, &translated.warnings);
    note::warn_about_properties(source, &translated.properties);
    translated.properties
}

/// Converts an error from reading the file at `path`.
pub fn file_error(path: &Path, error: FileError) -> CliError {
    match error {
        FileError::Read(error) => CliError::file("read", path, &error),
        FileError::Invalid(problem) => invalid(&path.display().to_string(), problem),
    }
}

/// Converts a problem with the content of `source`.
pub fn invalid(source: &str, problem: Problem) -> CliError {
    CliError::failed(format!("{source}: {}", problem.message)).with_hint(problem.hint)
}
