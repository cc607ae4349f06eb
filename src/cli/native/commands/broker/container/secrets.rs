//! Resolves the `KAFKA_SSL_*_FILENAME` and `KAFKA_SSL_*_CREDENTIALS` variables, which name files in one directory.

use std::path::Path;

use super::variables::{ADVERTISED_LISTENERS, Variables, setting_value, variable_name};
use crate::error::CliError;
use logbus_client::text_file::{read_text, reason};
use logbus_model::Properties;

/// The directory on which users mount their keystores and password files.
pub(super) const DIRECTORY: &str = "/etc/kafka/secrets";

/// The variables that name a file, and their settings. A location gets the file's path, and a password its content.
const REFERENCES: [(&str, &str); 5] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
];

/// Returns whether a variable names a file instead of being a setting.
pub(super) fn is_reference(variable: &str) -> bool {
    REFERENCES.iter().any(|(name, _)| *name == variable)
}

/// Sets the keystore and truststore settings, under the same conditions as Kafka's image. Returns a warning for each
/// variable that has no effect.
pub(super) fn apply(
    variables: &Variables,
    directory: &Path,
    properties: &mut Properties,
) -> Result<Vec<String>, CliError> {
    let mut warnings = Vec::new();
    for (variable, setting) in REFERENCES {
        let Some(file) = variables.get(variable) else { continue };
        let direct = variable_name(setting);
        if let Some(condition) = unmet_condition(variables, setting) {
            if !properties.contains(setting) {
                warnings.push(format!("{variable} has no effect unless {condition}: set {direct} instead"));
            }
            continue;
        }
        let path = directory.join(file.trim_start_matches('/'));
        let value = if setting.ends_with(".location") {
            path.display().to_string()
        } else {
            // The error omits the file's name, because a common mistake is to put the password in this variable.
            setting_value(&read_text(&path).map_err(|error| {
                let place = directory.display();
                CliError::failed(format!("cannot read the file that {variable} names in {place}: {}", reason(&error)))
                    .with_hint(format!(
                        "mount a readable file with the password there, or put the password in {direct}"
                    ))
            })?)
        };
        properties.set(setting, &value);
    }
    Ok(warnings)
}

fn unmet_condition(variables: &Variables, setting: &str) -> Option<&'static str> {
    if !variables.get(ADVERTISED_LISTENERS).is_some_and(|listeners| listeners.contains("SSL://")) {
        return Some("a listener name in KAFKA_ADVERTISED_LISTENERS ends in SSL");
    }
    let verifies_clients = matches!(variables.get("KAFKA_SSL_CLIENT_AUTH"), Some("required" | "requested"));
    (setting.starts_with("ssl.truststore.") && !verifies_clients)
        .then_some("KAFKA_SSL_CLIENT_AUTH is required or requested")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TLS: (&str, &str) = (ADVERTISED_LISTENERS, "SASL_SSL://kafka:9093");
    const STORES: [(&str, &str); 4] = [
        ("KAFKA_SSL_KEYSTORE_FILENAME", "keys.jks"),
        ("KAFKA_SSL_KEY_CREDENTIALS", "password"),
        ("KAFKA_SSL_TRUSTSTORE_FILENAME", "trust.jks"),
        ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "password"),
    ];

    /// Returns the settings as lines, and the warnings.
    fn resolve(more: &[(&str, &str)]) -> Result<(Vec<String>, Vec<String>), CliError> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("password"), "\u{feff}s3cret\r\n").unwrap();
        let mut properties = Properties::new();
        let warnings = apply(&Variables::of(&[&STORES[..], more].concat()), directory.path(), &mut properties)?;
        let line = |(name, value)| format!("{name}={value}").replace(directory.path().to_str().unwrap(), "DIR");
        Ok((properties.iter().map(line).collect(), warnings))
    }

    #[test]
    fn file_names_become_locations_and_passwords() {
        let (settings, warnings) = resolve(&[TLS, ("KAFKA_SSL_CLIENT_AUTH", "required")]).unwrap();
        let expected = [
            "ssl.keystore.location=DIR/keys.jks",
            "ssl.key.password=s3cret",
            "ssl.truststore.location=DIR/trust.jks",
            "ssl.truststore.password=s3cret",
        ];
        assert_eq!(settings, expected);
        assert!(warnings.is_empty(), "{warnings:?}");
    }

    #[test]
    fn the_truststore_needs_client_authentication_and_the_keystore_an_ssl_listener() {
        let (settings, warnings) = resolve(&[TLS]).unwrap();
        assert_eq!((settings.len(), warnings.len()), (2, 2));
        assert!(warnings[0].ends_with("set KAFKA_SSL_TRUSTSTORE_LOCATION instead"), "{warnings:?}");
        let (settings, warnings) = resolve(&[(ADVERTISED_LISTENERS, "EXTERNAL://kafka:9093")]).unwrap();
        assert_eq!((settings.len(), warnings.len()), (0, 4));
    }

    #[test]
    fn a_password_in_place_of_a_file_name_is_not_shown() {
        let error = resolve(&[TLS, ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "hunter2")]).unwrap_err().lines().join("\n");
        assert!(error.contains("KAFKA_SSL_KEYSTORE_CREDENTIALS") && !error.contains("hunter2"), "{error}");
    }
}
