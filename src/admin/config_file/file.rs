//! The config file of `logbus admin`. `docs/admin/access.md` describes its keys.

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
use super::secret::Secret;
use crate::error::CliError;
use logbus_client::text_file::decoded;
use logbus_ops::manifest::describe_yaml_error;

const MAX_BYTES: u64 = 1 << 20;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Config {
    pub(super) listen: Option<String>,
    pub(super) schema_registry_listen: Option<String>,
    pub(super) external_url: Option<String>,
    pub(super) path_prefix: Option<String>,
    #[serde(deserialize_with = "list")]
    pub(super) allowed_hosts: Vec<String>,
    #[serde(deserialize_with = "present")]
    pub(super) tls: Option<TlsSection>,
    pub(super) data_dir: Option<PathBuf>,
    pub(super) audit_file: Option<PathBuf>,
    #[serde(deserialize_with = "optional_list")]
    pub(super) exporters: Option<Vec<String>>,
    pub(super) clusters: Vec<ClusterSection>,
    pub(super) access: AccessSection,
    pub(super) alerts: AlertSection,
    pub(super) queries: QuerySection,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct QuerySection {
    pub(super) enabled: Option<bool>,
    pub(super) timeout: Option<String>,
    pub(super) max_scan: Option<String>,
    pub(super) max_memory: Option<String>,
    pub(super) max_disk: Option<String>,
    pub(super) max_running: Option<u16>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TlsSection {
    pub(super) certificate: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    pub(super) keystore: Option<PathBuf>,
    pub(super) password: Option<Secret>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ClusterSection {
    pub(super) name: String,
    pub(super) profile: Option<String>,
    pub(super) bootstrap_servers: Option<List>,
    pub(super) command_config: Option<PathBuf>,
    #[serde(default)]
    pub(super) properties: BTreeMap<String, Secret>,
    pub(super) connect_url: Option<String>,
    /// The URLs of further Connect clusters, by name.
    #[serde(default)]
    pub(super) connect_clusters: BTreeMap<String, List>,
    pub(super) schema_registry: Option<String>,
    #[serde(default)]
    pub(super) serve_schema_registry: bool,
    #[serde(default)]
    pub(super) probe: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct AccessSection {
    #[serde(deserialize_with = "present")]
    pub(super) password_file: Option<PathBuf>,
    #[serde(deserialize_with = "present")]
    pub(super) oidc: Option<OidcSection>,
    #[serde(deserialize_with = "present")]
    pub(super) kafka: Option<KafkaSection>,
    pub(super) anonymous: Option<Entry>,
    pub(super) default: Option<Entry>,
    pub(super) users: BTreeMap<String, Entry>,
    pub(super) groups: BTreeMap<String, Entry>,
    pub(super) public_metrics: bool,
    pub(super) session_lifetime: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OidcSection {
    pub(super) issuer: String,
    pub(super) client_id: String,
    pub(super) client_secret: Option<Secret>,
    #[serde(default, deserialize_with = "optional_list")]
    pub(super) scopes: Option<Vec<String>>,
    pub(super) audience: Option<String>,
    pub(super) user_claim: Option<String>,
    pub(super) groups_claim: Option<String>,
    pub(super) ca_file: Option<PathBuf>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct KafkaSection {
    pub(super) mechanism: Option<String>,
}

impl AccessSection {
    /// Returns whether users have a way to authenticate.
    pub(super) const fn has_method(&self) -> bool {
        self.password_file.is_some() || self.kafka.is_some() || self.oidc.is_some()
    }
}

impl Config {
    /// Reads a config file, and resolves its relative paths against its directory.
    pub(super) fn load(path: &Path) -> Result<Config, CliError> {
        let read_error = |e| CliError::file("read", path, &e);
        let invalid = |cause: String| {
            CliError::usage(format!("{}: {cause}", path.display())).with_hint("docs/admin/access.md describes the file")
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
        let mut secrets: Vec<&mut Secret> = Vec::new();
        if let Some(tls) = &mut self.tls {
            paths.extend([&mut tls.certificate, &mut tls.key, &mut tls.keystore]);
            secrets.extend(&mut tls.password);
        }
        if let Some(oidc) = &mut self.access.oidc {
            paths.push(&mut oidc.ca_file);
            secrets.extend(&mut oidc.client_secret);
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
pub(super) struct List(pub(super) Vec<String>);

fn list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    List::deserialize(deserializer).map(|list| list.0)
}

pub(super) fn optional_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<String>>, D::Error> {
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
