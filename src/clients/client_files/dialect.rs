//! Decides whether a properties file is Java's or librdkafka's, and parses it accordingly.
//!
//! The two agree on most files. They differ in backslashes, which are ordinary characters for kcat, and in the encoding.

use crate::format::{is_name, natural_lines};
use crate::{Draft, FileError, librdkafka};
use logbus_client::Properties;
use logbus_client::text_file::decoded;

/// The client that a file was written for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// librdkafka's settings for the connection apply where Java's are missing. Nothing else is changed or refused.
    #[default]
    Java,
    /// Like `Java`, but librdkafka's settings for producing and consuming apply too. The file could be for either client.
    Either,
    /// The file names its cluster or its credentials in a way that only librdkafka reads.
    Librdkafka,
}

/// The starts of security configs that librdkafka does not have.
const JAVA_ONLY: [&str; 7] = [
    "sasl.jaas.",
    "sasl.login.",
    "sasl.client.",
    "ssl.truststore.",
    "ssl.keystore.type",
    "ssl.keystore.key",
    "config.providers",
];

/// Parses a properties file. `text` is its approximate decoding.
pub(crate) fn parse(bytes: &[u8], text: &str) -> Result<Draft, FileError> {
    let java = Properties::parse(bytes)?;
    let is_java = java.iter().any(|(key, _)| JAVA_ONLY.iter().any(|start| key.starts_with(start)));
    let Some(plain) = parse_as_kcat(text).filter(|_| !is_java) else { return Ok(Draft::new(java, Dialect::Java)) };
    Ok(if plain.iter().any(|(key, value)| librdkafka::is_connection_setting(key, value)) {
        // kcat passes bytes on, so only UTF-8 has a certain meaning.
        decoded(bytes.to_vec())?;
        Draft::new(plain, Dialect::Librdkafka)
    } else if plain.iter().any(|(key, value)| librdkafka::is_own_setting(key, value)) {
        Draft::new(java, Dialect::Either)
    } else {
        Draft::new(java, Dialect::Java)
    })
}

/// Parses `KEY=VALUE` lines, where only `\:` and `\=` are escapes. Returns `None` if a line has another form.
fn parse_as_kcat(text: &str) -> Option<Properties> {
    let mut properties = Properties::default();
    // Confluent's examples for Python put the settings in INI sections.
    for line in natural_lines(text).map(str::trim).filter(|line| !line.is_empty() && !line.starts_with(['#', '['])) {
        let (key, value) = line.split_once('=').filter(|(key, _)| is_name(key.trim()))?;
        properties.set(key.trim(), value.trim().replace("\\:", ":").replace("\\=", "="));
    }
    Some(properties)
}
