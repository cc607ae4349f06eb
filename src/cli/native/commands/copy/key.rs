//! Turns `--key` into the bytes that the keys of the source topic have.

use crate::error::CliError;
use logbus_client::Properties;
use logbus_java_regex::JavaRegex;
use logbus_records::{Format, FormatRules, Part};
use logbus_transfer::copy::Filter;

/// Returns the filter with its key in the named format, or else in the one that the properties have for the topic.
pub(crate) fn serialized(
    filter: Filter,
    named: Option<Format>,
    topic: &str,
    properties: &Properties,
) -> Result<Filter, CliError> {
    let Some(key) = &filter.key else { return Ok(filter) };
    let rules = FormatRules::from_properties(properties, Part::Key).map_err(CliError::usage)?;
    if named.is_none() && topic.contains('*') && !rules.is_empty() {
        let message = "the topics of a pattern may have different key formats";
        return Err(CliError::usage(message).with_hint("add --key-format FORMAT"));
    }
    let format = named.unwrap_or_else(|| rules.of(topic));
    if format == Format::default() || format.is_text() {
        return Ok(filter);
    }
    if filter.key_regex.is_some() {
        return Err(CliError::usage(format!("--key-regex cannot be combined with a --key in the format {format}")));
    }
    let invalid = |reason: String| CliError::usage(format!("invalid --key for the format {format}: {reason}"));
    let bytes = format.encode(key.as_bytes(), None).map_err(invalid)?;
    // The filter's key is text, which these bytes need not be.
    let exact = JavaRegex::of_bytes(&bytes).map_err(|error| invalid(error.to_string()))?;
    Ok(Filter { key: None, key_regex: Some(exact), ..filter })
}
