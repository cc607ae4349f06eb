//! Loads client files for the native commands, and reports their warnings and errors.

use std::path::Path;

use super::error::CliError;
use super::note;
use logbus_client::Properties;
use logbus_client_files::{Draft, FileError, Problem, Translated};
use logbus_settings::{Layer, Source};

/// Loads a properties file of the Java client, librdkafka or kcat.
pub fn load(path: &Path) -> Result<Properties, CliError> {
    let translated = logbus_client_files::load(path).map_err(|error| file_error(path, error))?;
    Ok(report(&path.display().to_string(), translated))
}

/// Like [`load`], for an optional source of settings.
pub fn layer(path: Option<&Path>) -> Result<Option<Layer>, CliError> {
    let Some(path) = path else { return Ok(None) };
    Ok(Some(Layer { source: Source::File(path.display().to_string()), properties: load(path)?.partly_resolved() }))
}

/// Translates the values of an option such as `-X`, which may have the names of librdkafka.
pub fn of_pairs(option: &str, pairs: &[(String, String)]) -> Result<Properties, CliError> {
    let mut draft = Draft::default();
    pairs.iter().for_each(|(key, value)| draft.set(key, value));
    Ok(report(option, draft.translate().map_err(|problem| invalid(option, problem))?))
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
