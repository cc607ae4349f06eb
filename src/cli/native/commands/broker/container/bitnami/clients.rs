//! Completes `producer.properties` and `consumer.properties`, with which health checks connect to a secured node.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;

use tracing::warn;

use super::super::listeners;
use super::super::variables::Variables;
use super::users::Users;
use super::{CONFIG_DIRECTORY, sasl};
use crate::error::CliError;
use logbus_model::Properties;

/// Adds the client settings to the files that exist. The node does not need them, so a failed write is a warning.
pub(in super::super) fn write(variables: &Variables, node: &Properties) -> Result<(), CliError> {
    let common = settings(variables, node)?;
    for (file, variable, setting) in [
        ("producer.properties", "KAFKA_CFG_MAX_REQUEST_SIZE", "max.request.size"),
        ("consumer.properties", "KAFKA_CFG_MAX_PARTITION_FETCH_BYTES", "max.partition.fetch.bytes"),
    ] {
        let mut settings = common.clone();
        if let Some(value) = variables.get(variable) {
            settings.set(setting, value);
        }

        let path = Path::new(CONFIG_DIRECTORY).join(file);
        if path.exists()
            && let Err(error) = append_missing(&path, settings)
        {
            warn!(
                "cannot add the client settings to {}: {error}; if a tool uses it, make it writable and close it to other users",
                path.display()
            );
        }
    }
    Ok(())
}

/// Returns the node's stores, and the credentials of the first user if the client listener uses SASL.
fn settings(variables: &Variables, node: &Properties) -> Result<Properties, CliError> {
    let mut settings = Properties::new();
    for (name, value) in node.iter() {
        if name.starts_with("ssl.key") || name.starts_with("ssl.truststore.") {
            settings.set(name, value);
        }
    }

    let name = variables.first(&["KAFKA_CLIENT_LISTENER", "KAFKA_CLIENT_LISTENER_NAME"]).unwrap_or("CLIENT");
    let listeners = listeners::of(node);
    let Some(listener) = listeners.iter().find(|listener| listener.name.eq_ignore_ascii_case(name)) else {
        return Ok(settings);
    };
    if !listener.has_sasl() {
        return Ok(settings);
    }

    settings.set("security.protocol", listener.protocol.name());
    let is_enabled = |name: &&str| listeners::entries(node, "sasl.enabled.mechanisms").any(|entry| entry == *name);
    let strongest = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"].into_iter().find(is_enabled);
    if let Some(mechanism) = variables.get("KAFKA_CLIENT_SASL_MECHANISM").or(strongest) {
        settings.set("sasl.mechanism", mechanism);
        if let Some(user) = Users::of(variables, node).clients()?.first()
            && let Some(config) = sasl::jaas_config(mechanism, Some(user), &[])
        {
            settings.set("sasl.jaas.config", &config);
        }
    }
    Ok(settings)
}

/// Appends instead of rewriting, because the file may be one that the user mounted.
fn append_missing(path: &Path, mut settings: Properties) -> io::Result<()> {
    for (name, _) in Properties::parse(&fs::read(path)?).iter() {
        settings.remove(name);
    }
    if settings.is_empty() {
        return Ok(());
    }

    let mut file = fs::File::options().append(true).open(path)?;
    // The settings include passwords.
    logbus_platform::permissions::close_to_others(&file)?;
    write!(file, "\n{}", settings.to_text())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_the_stores_and_the_first_user_with_the_strongest_mechanism() {
        let node = Properties::parse_str(
            "listeners=SASL_SSL://:1\nsasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256\nssl.truststore.location=/t\n\
             ssl.client.auth=none",
        );
        let settings = settings(&Variables::of(&[("KAFKA_CLIENT_LISTENER_NAME", "SASL_SSL")]), &node).unwrap();
        let names: Vec<_> = settings.iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["ssl.truststore.location", "security.protocol", "sasl.mechanism", "sasl.jaas.config"]);
        assert_eq!(settings.get("sasl.mechanism"), Some("SCRAM-SHA-256"));
    }

    #[test]
    fn the_lines_of_a_mounted_file_are_kept() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "# mine\na=1").unwrap();
        for _ in 0..2 {
            append_missing(file.path(), Properties::parse_str("a=2\nb=3")).unwrap();
        }
        assert_eq!(fs::read_to_string(&file).unwrap(), "# mine\na=1\nb=3\n");
    }
}
