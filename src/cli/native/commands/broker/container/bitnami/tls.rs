//! Translates `KAFKA_TLS_*` and the files in `certs` into settings (`kafka_configure_ssl`).

use std::path::{Path, PathBuf};

use super::super::defaults::set_default;
use super::super::listeners::{self, NamedListener};
use super::super::variables::Variables;
use super::{CONFIG_DIRECTORY, Directories};
use crate::error::CliError;
use logbus_client::text_file::read_text;
use logbus_model::Properties;

/// Fills in the TLS settings if a listener uses TLS.
pub(super) fn apply(
    variables: &Variables,
    directories: &Directories,
    properties: &mut Properties,
) -> Result<(), CliError> {
    let listeners: Vec<_> = listeners::of(properties).into_iter().filter(NamedListener::has_tls).collect();
    if listeners.is_empty() {
        return Ok(());
    }

    let client_auth = variables.first(&["KAFKA_TLS_CLIENT_AUTH", "KAFKA_CFG_TLS_CLIENT_AUTH"]);
    set_default(properties, "ssl.client.auth", client_auth.unwrap_or("required"));
    for listener in &listeners {
        if let Some(value) = variables.get(&format!("KAFKA_TLS_{}_CLIENT_AUTH", listener.name)) {
            set_default(properties, &listener.setting("ssl.client.auth"), value);
        }
    }

    let format = variables.first(&["KAFKA_TLS_TYPE", "KAFKA_CFG_TLS_TYPE"]).unwrap_or("JKS").to_ascii_uppercase();
    if !["JKS", "PEM"].contains(&format.as_str()) {
        return Err(CliError::failed(format!("invalid KAFKA_TLS_TYPE {format}"))
            .with_hint("set it to PEM, or to JKS, which also reads PKCS12 files"));
    }
    let stores = Stores { directories, format: &format, password: variables.get("KAFKA_CERTIFICATE_PASSWORD") };
    stores.apply_keystore(properties)?;
    stores.apply_truststore(variables.get("KAFKA_TLS_TRUSTSTORE_FILE"), properties)
}

struct Stores<'a> {
    directories: &'a Directories,
    format: &'a str,
    password: Option<&'a str>,
}

impl Stores<'_> {
    fn apply_keystore(&self, properties: &mut Properties) -> Result<(), CliError> {
        set_default(properties, "ssl.keystore.type", self.format);
        if let Some(password) = self.password {
            set_default(properties, "ssl.key.password", password);
        }

        let is_pem = self.format == "PEM";
        let file = if is_pem { "kafka.keystore.key" } else { "kafka.keystore.jks" };
        if self.is_needed(file, properties, ["ssl.keystore.location", "ssl.keystore.key"]) {
            let path = self.require(file)?;
            if is_pem {
                properties.set("ssl.keystore.key", &read(&path)?);
                properties.set("ssl.keystore.certificate.chain", &read(&self.require("kafka.keystore.pem")?)?);
            } else {
                properties.set("ssl.keystore.location", &path.display().to_string());
            }
        }
        self.apply_password("ssl.keystore", properties);
        Ok(())
    }

    fn apply_truststore(&self, named: Option<&str>, properties: &mut Properties) -> Result<(), CliError> {
        const SETTINGS: [&str; 2] = ["ssl.truststore.location", "ssl.truststore.certificates"];
        set_default(properties, "ssl.truststore.type", self.format);

        let file = format!("kafka.truststore.{}", self.format.to_ascii_lowercase());
        let path = match named {
            Some(path) if !SETTINGS.iter().any(|name| properties.contains(name)) => Some(PathBuf::from(path)),
            _ if self.is_needed(&file, properties, SETTINGS) => Some(self.require(&file)?),
            _ => None,
        };
        if let Some(path) = path {
            properties.set("ssl.truststore.location", &path.display().to_string());
        }
        self.apply_password("ssl.truststore", properties);
        Ok(())
    }

    /// Returns whether a store comes from its default file. That file may be absent if listeners have their own stores.
    fn is_needed(&self, file: &str, properties: &Properties, settings: [&str; 2]) -> bool {
        let is_set = settings.iter().any(|setting| properties.contains(setting));
        let is_set_for_listener = properties.iter().any(|(name, _)| settings.iter().any(|end| name.ends_with(end)));
        !is_set && (!is_set_for_listener || self.find(file).is_some())
    }

    fn apply_password(&self, store: &str, properties: &mut Properties) {
        // A PEM store has no password, and Kafka rejects one.
        let is_pem = properties.get(&format!("{store}.type")) == Some("PEM");
        if let Some(password) = self.password
            && !is_pem
            && properties.contains(&format!("{store}.location"))
        {
            set_default(properties, &format!("{store}.password"), password);
        }
    }

    fn find(&self, file: &str) -> Option<PathBuf> {
        self.directories.find(Path::new("certs").join(file))
    }

    fn require(&self, file: &str) -> Result<PathBuf, CliError> {
        self.find(file).ok_or_else(|| {
            CliError::failed(format!("a listener uses TLS with KAFKA_TLS_TYPE={}, but {file} is missing", self.format))
                .with_hint(format!("mount it in {CONFIG_DIRECTORY}/certs, and make it readable"))
        })
    }
}

fn read(path: &Path) -> Result<String, CliError> {
    read_text(path).map_err(|error| CliError::file("read", path, &error))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PASSWORD: (&str, &str) = ("KAFKA_CERTIFICATE_PASSWORD", "secret");

    fn completed(files: &[&str], more: &[(&str, &str)]) -> Result<Properties, String> {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("certs")).unwrap();
        for file in files {
            std::fs::write(directory.path().join("certs").join(file), file).unwrap();
        }
        let variables = Variables::of(&[&[("KAFKA_CFG_LISTENERS", "SASL_SSL://:9092")], more].concat());
        let mut properties = variables.settings();
        apply(&variables, &Directories(vec![directory.path().into()]), &mut properties)
            .map_err(|error| error.lines().join("\n"))?;
        Ok(properties)
    }

    #[test]
    fn jks_stores_share_one_password_and_require_client_certificates() {
        let properties = completed(&["kafka.keystore.jks", "kafka.truststore.jks"], &[PASSWORD]).unwrap();
        assert!(properties.get("ssl.keystore.location").unwrap().ends_with("/certs/kafka.keystore.jks"));
        assert_eq!(properties.get("ssl.truststore.password"), Some("secret"));
        assert_eq!(properties.get("ssl.client.auth"), Some("required"));
    }

    #[test]
    fn pem_files_get_only_a_key_password() {
        let files = ["kafka.keystore.key", "kafka.keystore.pem", "kafka.truststore.pem"];
        let more = [PASSWORD, ("KAFKA_TLS_TYPE", "PEM"), ("KAFKA_TLS_SASL_SSL_CLIENT_AUTH", "requested")];
        let properties = completed(&files, &more).unwrap();
        assert_eq!(properties.get("ssl.keystore.certificate.chain"), Some("kafka.keystore.pem"));
        assert_eq!(properties.get("ssl.key.password"), Some("secret"));
        assert_eq!(properties.get("ssl.truststore.password"), None);
        assert_eq!(properties.get("listener.name.sasl_ssl.ssl.client.auth"), Some("requested"));
    }

    #[test]
    fn a_missing_file_is_named_unless_a_setting_replaces_it() {
        let files = ["kafka.keystore.jks"];
        assert!(completed(&files, &[]).unwrap_err().contains("kafka.truststore.jks is missing"));

        let properties = completed(&files, &[("KAFKA_CFG_SSL_TRUSTSTORE_LOCATION", "/trust")]).unwrap();
        assert_eq!(properties.get("ssl.truststore.location"), Some("/trust"));
    }
}
