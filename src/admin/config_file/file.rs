//! The keys of the file, and how it is read.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use serde::de::value::SeqAccessDeserializer;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::alerts::AlertSection;
use super::grants::Entry;
use super::ldap::LdapSection;
use super::secret::Secret;
use logbus_actions::ActionError;
use logbus_client::text_file::decoded;
use logbus_ops::manifest::describe_yaml_error;

const MAX_BYTES: u64 = 1 << 20;

/// The whole file.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The address of the daemon.
    pub listen: Option<String>,
    /// A second address, which serves only the Schema Registry.
    pub schema_registry_listen: Option<String>,
    /// The daemon's URL behind a reverse proxy.
    pub external_url: Option<String>,
    /// The path below which everything is served.
    pub path_prefix: Option<String>,
    /// Further host names that requests may use.
    #[serde(deserialize_with = "list")]
    pub allowed_hosts: Vec<String>,
    /// The keys for HTTPS.
    #[serde(deserialize_with = "present")]
    pub tls: Option<TlsSection>,
    /// The directory for the history and the alerts.
    pub data_dir: Option<PathBuf>,
    /// The file for audit events.
    pub audit_file: Option<PathBuf>,
    /// The exporters whose metric names are also served.
    #[serde(deserialize_with = "optional_list")]
    pub exporters: Option<Vec<String>>,
    /// The clusters to serve.
    pub clusters: Vec<ClusterSection>,
    /// Authentication and roles.
    pub access: AccessSection,
    /// The receivers of alerts.
    pub alerts: AlertSection,
    /// The limits of SQL queries.
    pub queries: QuerySection,
    /// Whether `/mcp` is served.
    pub mcp: bool,
    /// Whether `/mcp` is served with the tools that read records.
    pub mcp_records: bool,
}

/// The section `queries`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct QuerySection {
    /// Whether queries are allowed.
    pub enabled: Option<bool>,
    /// The maximum duration of a query.
    pub timeout: Option<String>,
    /// The maximum size of the records that a query reads.
    pub max_scan: Option<String>,
    /// The maximum memory of a query.
    pub max_memory: Option<String>,
    /// The maximum size of a query's temporary files.
    pub max_disk: Option<String>,
    /// The maximum number of concurrent queries.
    pub max_running: Option<u16>,
}

/// The section `tls`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TlsSection {
    /// A PEM certificate chain.
    pub certificate: Option<PathBuf>,
    /// Its PEM private key.
    pub key: Option<PathBuf>,
    /// A keystore, instead of PEM files.
    pub keystore: Option<PathBuf>,
    /// The password of the key or the keystore.
    pub password: Option<Secret>,
}

/// An entry of `clusters`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterSection {
    /// The cluster's name in the daemon.
    pub name: String,
    /// A connection profile.
    pub profile: Option<String>,
    /// The bootstrap servers.
    pub bootstrap_servers: Option<List>,
    /// A file with client properties.
    pub command_config: Option<PathBuf>,
    /// Further client properties.
    #[serde(default)]
    pub properties: BTreeMap<String, Secret>,
    /// The URL of Kafka Connect.
    pub connect_url: Option<String>,
    /// The URLs of further Connect clusters, by name.
    #[serde(default)]
    pub connect_clusters: BTreeMap<String, List>,
    /// The URL of a Schema Registry.
    pub schema_registry: Option<String>,
    /// Whether the daemon serves the built-in Schema Registry.
    #[serde(default)]
    pub serve_schema_registry: bool,
    /// Whether the daemon measures latency with records of its own.
    #[serde(default)]
    pub probe: bool,
    /// Patterns of the groups that get no findings.
    #[serde(default, deserialize_with = "optional_list")]
    pub ignore_groups: Option<Vec<String>>,
    /// Patterns of the groups that should always be running.
    #[serde(default, deserialize_with = "optional_list")]
    pub service_groups: Option<Vec<String>>,
    /// Patterns of the groups that need not be running.
    #[serde(default, deserialize_with = "optional_list")]
    pub job_groups: Option<Vec<String>>,
    /// The limits of the lag in time, each as `TIME` or `PATTERN=TIME`.
    #[serde(default, deserialize_with = "optional_list")]
    pub max_lag_time: Option<Vec<String>>,
}

/// The section `access`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AccessSection {
    /// An htpasswd file.
    #[serde(deserialize_with = "present")]
    pub password_file: Option<PathBuf>,
    /// A file with the digests of read-only MCP tokens.
    #[serde(deserialize_with = "present")]
    pub mcp_token_file: Option<PathBuf>,
    /// An OpenID Connect provider.
    #[serde(deserialize_with = "present")]
    pub oidc: Option<OidcSection>,
    /// An LDAP directory.
    #[serde(deserialize_with = "present")]
    pub ldap: Option<LdapSection>,
    /// Authentication with the users' Kafka credentials.
    #[serde(deserialize_with = "present")]
    pub kafka: Option<KafkaSection>,
    /// The grants of callers without credentials.
    pub anonymous: Option<Entry>,
    /// The grants of users that no other entry covers.
    pub default: Option<Entry>,
    /// The grants by user name.
    pub users: BTreeMap<String, Entry>,
    /// The grants by the provider's group name, or by the DN of an LDAP group.
    pub groups: BTreeMap<String, Entry>,
    /// Whether `/metrics` needs no credentials.
    pub public_metrics: bool,
    /// The duration of a console session.
    pub session_lifetime: Option<String>,
}

/// The section `access.oidc`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OidcSection {
    /// The provider's URL.
    pub issuer: String,
    /// The daemon's client ID.
    pub client_id: String,
    /// The daemon's client secret.
    pub client_secret: Option<Secret>,
    /// The scopes to request.
    #[serde(default, deserialize_with = "optional_list")]
    pub scopes: Option<Vec<String>>,
    /// The audience that tokens must have.
    pub audience: Option<String>,
    /// The claim with the user's name.
    pub user_claim: Option<String>,
    /// The claim with the user's groups.
    pub groups_claim: Option<String>,
    /// The CAs of the provider's certificate.
    pub ca_file: Option<PathBuf>,
}

/// The section `access.kafka`.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KafkaSection {
    /// The SASL mechanism.
    pub mechanism: Option<String>,
}

impl AccessSection {
    /// Returns whether users have a way to authenticate.
    pub const fn has_method(&self) -> bool {
        self.password_file.is_some() || self.kafka.is_some() || self.oidc.is_some() || self.ldap.is_some()
    }
}

impl Config {
    /// Reads a config file, and resolves its relative paths against its directory.
    pub fn load(path: &Path) -> Result<Config, ActionError> {
        let read_error = |e| ActionError::file("read", path, &e);
        let invalid = |cause: String| {
            ActionError::usage(format!("{}: {cause}", path.display()))
                .with_hint("docs/admin/access.md describes the file")
        };
        let mut bytes = Vec::new();
        File::open(path).and_then(|file| file.take(MAX_BYTES + 1).read_to_end(&mut bytes)).map_err(read_error)?;
        if bytes.len() as u64 > MAX_BYTES {
            return Err(invalid(format!("the file exceeds the limit of {} MiB", MAX_BYTES >> 20)));
        }
        let mut config = Config::parse(&decoded(bytes).map_err(read_error)?).map_err(invalid)?;
        let absolute = std::path::absolute(path).map_err(read_error)?;
        config.resolve_paths(absolute.parent().unwrap_or(&absolute));
        Ok(config)
    }

    fn parse(text: &str) -> Result<Config, String> {
        // A snippet could show a password.
        let options = serde_saphyr::options! { with_snippet: false };
        let documents: Vec<Option<Config>> =
            serde_saphyr::from_multiple_with_options(text, options).map_err(|error| describe(text, &error))?;
        let mut documents = documents.into_iter().flatten();
        match (documents.next(), documents.next()) {
            (Some(only), None) => Ok(only),
            (None, _) => Err("the file has no settings".to_owned()),
            _ => Err("the file has several YAML documents, separated by `---`; it must be one".to_owned()),
        }
    }

    fn resolve_paths(&mut self, directory: &Path) {
        self.alerts.resolve_paths(directory);
        let mut paths = vec![&mut self.data_dir, &mut self.audit_file, &mut self.access.password_file];
        paths.push(&mut self.access.mcp_token_file);
        let mut secrets: Vec<&mut Secret> = Vec::new();
        if let Some(tls) = &mut self.tls {
            paths.extend([&mut tls.certificate, &mut tls.key, &mut tls.keystore]);
            secrets.extend(&mut tls.password);
        }
        if let Some(oidc) = &mut self.access.oidc {
            paths.push(&mut oidc.ca_file);
            secrets.extend(&mut oidc.client_secret);
        }
        if let Some(ldap) = &mut self.access.ldap {
            paths.push(&mut ldap.ca_file);
            secrets.push(&mut ldap.bind_password);
        }
        for cluster in &mut self.clusters {
            paths.push(&mut cluster.command_config);
            for (key, value) in &mut cluster.properties {
                // A placeholder of a config provider is resolved later.
                if let Secret::Text(path) = value
                    && key.ends_with("store.location")
                    && !(path.is_empty() || path.starts_with("${"))
                {
                    *path = directory.join(&*path).display().to_string();
                }
                secrets.push(value);
            }
        }
        let secret_files = secrets.into_iter().filter_map(|secret| match secret {
            Secret::File(path) => Some(path),
            _ => None,
        });
        paths.into_iter().flatten().chain(secret_files).for_each(|path| *path = directory.join(&*path));
    }
}

fn describe(text: &str, error: &serde_saphyr::Error) -> String {
    match error.without_snippet() {
        serde_saphyr::Error::NullIntoString { location } => format!("line {}: the value is missing", location.line()),
        _ => without_urls(&describe_yaml_error(text, error)),
    }
}

/// Hides the URLs in a message. The parser quotes a misplaced key or value, and a webhook's URL is a secret.
fn without_urls(message: &str) -> String {
    message.split(' ').map(|word| if word.contains("://") { "(a URL)" } else { word }).collect::<Vec<_>>().join(" ")
}

/// Deserializes a key that must not be ignored if its value is empty, because it turns on TLS or authentication.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

/// A YAML list, or one text with commas as on the command line.
pub struct List(pub Vec<String>);

fn list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    List::deserialize(deserializer).map(|list| list.0)
}

pub(crate) fn optional_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
    list(deserializer).map(Some)
}

impl<'de> Deserialize<'de> for List {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<List, D::Error> {
        deserializer.deserialize_any(ListVisitor)
    }
}

struct ListVisitor;

impl<'de> Visitor<'de> for ListVisitor {
    type Value = List;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list, or text with commas")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<List, E> {
        Ok(List(text.split(',').map(|item| item.trim().to_owned()).collect()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<List, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items)).map(List)
    }
}
