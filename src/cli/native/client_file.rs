//! Loads client files for the native commands, and reports their warnings and errors.

use std::path::Path;

use super::error::CliError;
use super::note;
use logbus_client::Properties;
use logbus_client_files::{Draft, FileError, Problem, Translated};
use logbus_settings::{Layer, Source};

/// Loads a properties file of the Java client, librdkafka or kcat.
pub(crate) fn load(path: &Path) -> Result<Properties, CliError> {
    translate(&path.display().to_string(), draft(path)?)
}

/// Like [`load`], for an optional source of settings.
pub(crate) fn layer(path: Option<&Path>) -> Result<Option<Layer>, CliError> {
    path.map(|path| layer_of(path, draft(path)?)).transpose()
}

/// Reads a file, without translating it.
pub(crate) fn draft(path: &Path) -> Result<Draft, CliError> {
    logbus_client_files::draft(path).map_err(|error| file_error(path, error))
}

/// Translates the draft of a file to a source of settings.
pub(crate) fn layer_of(path: &Path, draft: Draft) -> Result<Layer, CliError> {
    let name = path.display().to_string();
    Ok(Layer { properties: translate(&name, draft)?.partly_resolved(), source: Source::File(name) })
}

/// Translates settings, which may have the names of librdkafka, and warns about those that have no effect.
pub(crate) fn translate(source: &str, draft: Draft) -> Result<Properties, CliError> {
    let Translated { properties, warnings } = draft.translate().map_err(|problem| invalid(source, problem))?;
    warnings.into_iter().for_each(|warning| note::warning_once(&warning.about(source)));
    check_names(source, &properties)?;
    Ok(properties)
}

/// Fails for a misspelled setting that the security or the records depend on, and warns about other unknown ones.
pub(crate) fn check_names(source: &str, properties: &Properties) -> Result<(), CliError> {
    if let Some((name, meant)) = properties.misspelled_vital_config() {
        let error = CliError::usage(format!("{source}: unknown setting {name}: did you mean {meant}?"));
        return Err(error.with_hint("correct the name, or remove the setting"));
    }

    properties.remarks().into_iter().for_each(|remark| note::warning_once(&remark.about(source)));
    Ok(())
}

/// Converts an error from reading the file at `path`.
pub(crate) fn file_error(path: &Path, error: FileError) -> CliError {
    match error {
        FileError::Read(error) => CliError::file("read", path, &error),
        FileError::Invalid(problem) => invalid(&path.display().to_string(), problem),
    }
}

/// Converts a problem with the content of `source`.
pub(crate) fn invalid(source: &str, problem: Problem) -> CliError {
    CliError::failed(format!("{source}: {}", problem.message)).with_hint(problem.hint)
}
