//! The Connect clusters of one Kafka cluster.
//!
//! `logbus.connect.url` configures the one named `default`, and `logbus.connect.clusters.NAME.url` any other. They share
//! no configs, so the credentials of one are never sent to another.

use std::collections::BTreeSet;

use logbus_client::{ClientError, Properties};
use logbus_model::CollectRows;

use crate::client::ConnectClient;
use crate::error::{ConnectError, Result};
use crate::workers::{PREFIX, URL_CONFIG, is_credential, parse_urls};

/// The name of the cluster that `logbus.connect.url` configures.
pub const DEFAULT_NAME: &str = "default";
const NAMED_PREFIX: &str = "logbus.connect.clusters.";
const MAX_NAME_LEN: usize = 64;

/// The clients of one or more Connect clusters, sorted by name.
#[derive(Clone, Debug)]
pub struct ConnectClusters(Vec<ConnectClient>);

impl ConnectClusters {
    /// Creates a client for each cluster in the properties. Returns `None` if there is none.
    ///
    /// # Errors
    /// [`ConnectError::Client`] for an invalid name, URL or config.
    pub fn from_properties(properties: &Properties) -> Result<Option<ConnectClusters>> {
        ConnectClusters::select(None, None, properties)
    }

    /// Like [`ConnectClusters::from_properties`], but returns only one cluster if its name or its URL is given. With
    /// both, the URL replaces the configured one.
    ///
    /// # Errors
    /// Also fails if only a name is given, and no cluster has it.
    pub fn select(name: Option<&str>, url: Option<&str>, properties: &Properties) -> Result<Option<ConnectClusters>> {
        let properties = properties.resolved()?;
        let known = names(&properties);
        known.iter().copied().chain(name).try_for_each(check_name)?;
        if properties.iter().any(|(key, _)| key.starts_with(&format!("{NAMED_PREFIX}{DEFAULT_NAME}."))) {
            return Err(ClientError::Config(format!("for the Connect cluster {DEFAULT_NAME}, set {URL_CONFIG}")).into());
        }
        let has_url = |known: &&str| {
            let configured = properties.get(&url_config(known)).and_then(|list| parse_urls(list).ok());
            configured.is_some() && configured == url.and_then(|list| parse_urls(list).ok())
        };
        let wanted = match (name.or_else(|| known.iter().copied().find(has_url)), url) {
            (Some(name), None) if !known.contains(name) => return Err(unknown(name, known)),
            (Some(name), _) => vec![name],
            (None, Some(_)) => return Ok(ConnectClient::from_properties(url, &properties)?.map(ConnectClusters::from)),
            (None, None) => known.iter().copied().collect(),
        };
        let mut clients = Vec::new();
        for name in wanted {
            let client = ConnectClient::from_properties(url, &own_properties(name, &properties));
            let client = client.map_err(|error| about(name, error))?.ok_or_else(|| {
                ClientError::Config(format!("Connect cluster {name} has no URL: set {}", url_config(name)))
            })?;
            let is_one_of_several = known.iter().any(|other| *other != name);
            clients.push(if is_one_of_several { client.named(name) } else { client });
        }
        Ok((!clients.is_empty()).then_some(ConnectClusters(clients)))
    }

    /// Returns the clients.
    pub fn clients(&self) -> &[ConnectClient] {
        &self.0
    }

    /// Returns the client whose [`ConnectClient::cluster`] is `name`.
    ///
    /// # Errors
    /// [`ConnectError::Invalid`] if there is none, which includes a missing name among several clusters.
    pub fn get(&self, name: Option<&str>) -> Result<&ConnectClient> {
        let known = || self.0.iter().filter_map(ConnectClient::cluster);
        self.0.iter().find(|client| client.cluster() == name).ok_or_else(|| match name {
            Some(name) => unknown(name, known()),
            None => ConnectError::Invalid(format!("there are several Connect clusters: name one of {}", list(known()))),
        })
    }

    /// Returns the client of the only cluster, or else of the one named `default`.
    ///
    /// # Errors
    /// [`ConnectError::Invalid`] if there are several clusters, and none has that name.
    pub fn only_or_default(&self) -> Result<&ConnectClient> {
        match self.clients() {
            [only] => Ok(only),
            _ => self.get(Some(DEFAULT_NAME)).or_else(|_| self.get(None)),
        }
    }

    /// Returns the clients of the clusters that the grants show, whose lists have only the visible connectors.
    pub fn visible_to(&self, grants: &logbus_grants::Grants) -> Option<ConnectClusters> {
        let shown = self.0.iter().filter(|client| grants.show_connect_cluster(client.cluster()));
        let clients: Vec<_> = shown.map(|client| client.clone().visible_to(grants)).collect();
        (!clients.is_empty()).then_some(ConnectClusters(clients))
    }

    /// Makes all clones use the credentials in the properties, for the workers that they already have.
    ///
    /// # Errors
    /// See [`ConnectClusters::from_properties`].
    pub fn renew(&self, properties: &Properties) -> Result<()> {
        let renewed = ConnectClusters::from_properties(properties)?;
        self.0.iter().zip(renewed.iter().flat_map(ConnectClusters::clients)).for_each(|(old, new)| old.renew(new));
        Ok(())
    }

    /// Sets the timeout of every client.
    #[must_use]
    pub fn with_timeout(self, timeout: std::time::Duration) -> ConnectClusters {
        ConnectClusters(self.0.into_iter().map(|client| client.with_timeout(timeout)).collect())
    }
}

impl From<ConnectClient> for ConnectClusters {
    fn from(client: ConnectClient) -> ConnectClusters {
        ConnectClusters(vec![client])
    }
}

/// Returns the config with the URLs of a cluster's workers.
pub fn url_config(cluster: &str) -> String {
    prefix(cluster) + "url"
}

/// Returns whether the properties have the URL of any Connect cluster.
pub fn is_configured(properties: &Properties) -> bool {
    names(properties).into_iter().any(|name| properties.get(&url_config(name)).is_some())
}

/// Returns whether a client config has the URLs of a Connect cluster.
pub fn is_url_config(key: &str) -> bool {
    let name = key.strip_prefix(NAMED_PREFIX).and_then(|rest| rest.split('.').next());
    key == url_config(name.unwrap_or(DEFAULT_NAME))
}

/// Returns whether the properties identify the user to any Connect cluster.
pub fn has_credentials(properties: &Properties) -> bool {
    let identifies = |name: &str| properties.iter().any(|(key, _)| is_credential_of(name, key));
    names(properties).into_iter().any(identifies)
}

/// Returns whether a client config identifies the user to a cluster.
pub fn is_credential_of(cluster: &str, key: &str) -> bool {
    key.strip_prefix(&prefix(cluster)).is_some_and(|rest| is_credential(&format!("{PREFIX}{rest}")))
}

/// Removes from `profile` the credentials of each cluster that `overrides` gives other workers.
pub fn withhold_credentials(profile: &mut Properties, overrides: &Properties) {
    for name in names(overrides).into_iter().chain([DEFAULT_NAME]) {
        let config = url_config(name);
        if overrides.get(&config).is_some_and(|url| Some(url) != profile.get(&config)) {
            let keys: Vec<String> = profile.iter().map(|(key, _)| key.to_owned()).collect();
            keys.iter().filter(|key| is_credential_of(name, key)).for_each(|key| profile.remove(key));
        }
    }
}

fn prefix(cluster: &str) -> String {
    if cluster == DEFAULT_NAME { PREFIX.to_owned() } else { format!("{NAMED_PREFIX}{cluster}.") }
}

/// Returns the names of the clusters. A named one counts even without a URL, so that a typo does not hide it.
fn names(properties: &Properties) -> BTreeSet<&str> {
    let named = properties.iter().filter_map(|(key, _)| key.strip_prefix(NAMED_PREFIX)?.split('.').next());
    let has_default = properties.get(URL_CONFIG).is_some_and(|list| list.split(',').any(|url| !url.trim().is_empty()));
    named.chain(has_default.then_some(DEFAULT_NAME)).to_set()
}

/// Returns the properties with only this cluster's configs, under the keys of the default cluster.
fn own_properties(cluster: &str, properties: &Properties) -> Properties {
    let prefix = prefix(cluster);
    let own = |(key, value): (&str, &str)| match key.strip_prefix(&prefix) {
        Some(rest) => Some((format!("{PREFIX}{rest}"), value.to_owned())),
        None => (!key.starts_with(PREFIX)).then(|| (key.to_owned(), value.to_owned())),
    };
    properties.iter().filter_map(own).collect()
}

/// Checks the name of a cluster.
///
/// # Errors
/// [`ConnectError::Client`] if it would be ambiguous in a config key or in a connector's ID.
pub fn check_name(name: &str) -> Result<()> {
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    if (1..=MAX_NAME_LEN).contains(&name.len()) && name.chars().all(is_name_char) {
        return Ok(());
    }
    let rule = format!("use up to {MAX_NAME_LEN} letters, digits, `_` and `-`");
    Err(ClientError::Config(format!("the Connect cluster name `{name}` is invalid: {rule}")).into())
}

/// Rewrites an error of the default cluster's configs for a named one.
fn about(cluster: &str, error: ConnectError) -> ConnectError {
    let rewrite = |text: String| format!("Connect cluster {cluster}: {}", text.replace(PREFIX, &prefix(cluster)));
    match error {
        error if cluster == DEFAULT_NAME => error,
        ConnectError::Client(ClientError::Config(text)) => ClientError::Config(rewrite(text)).into(),
        ConnectError::Client(ClientError::Security(text)) => ClientError::Security(rewrite(text)).into(),
        error => error,
    }
}

fn unknown<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> ConnectError {
    ConnectError::Invalid(match list(known) {
        known if known.is_empty() => format!("no Connect cluster is named {name}"),
        known => format!("no Connect cluster is named {name}: expected one of {known}"),
    })
}

fn list<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    Vec::from_iter(names).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: &str = "logbus.connect.url=http://a:1\nlogbus.connect.username=ann\nlogbus.connect.password=pw\n\
                       logbus.connect.clusters.etl.url=http://b:1";

    fn parse(text: &str) -> Properties {
        Properties::parse(text.as_bytes()).unwrap()
    }

    fn selected(name: Option<&str>, url: Option<&str>, text: &str) -> Result<Vec<String>> {
        let clusters = ConnectClusters::select(name, url, &parse(text))?.unwrap();
        Ok(clusters.0.iter().map(|client| format!("{} {}", client.cluster().unwrap_or("-"), client.url())).collect())
    }

    #[test]
    fn a_cluster_is_selected_by_its_name_or_its_url() {
        assert_eq!(selected(None, None, TWO).unwrap(), ["default http://a:1", "etl http://b:1"]);
        assert_eq!(selected(Some("etl"), None, TWO).unwrap(), ["etl http://b:1"]);
        assert_eq!(selected(None, Some("http://B:1/"), TWO).unwrap(), ["etl http://b:1"]);
        assert_eq!(selected(None, Some("http://c:1"), TWO).unwrap(), ["- http://c:1"]);
        assert_eq!(selected(Some("cdc"), Some("http://c:1"), TWO).unwrap(), ["cdc http://c:1"]);
        assert!(selected(Some("cdc"), None, TWO).unwrap_err().to_string().ends_with("one of default, etl"));
    }

    #[test]
    fn the_only_cluster_has_no_name_in_any_output() {
        assert_eq!(selected(None, None, "logbus.connect.clusters.etl.url=http://b:1").unwrap(), ["- http://b:1"]);
    }

    #[test]
    fn invalid_clusters_are_refused_by_name() {
        for (config, problem) in [
            ("etl.uri=http://b:1", "set logbus.connect.clusters.etl.url"),
            ("a/b.url=http://b:1", "`a/b` is invalid"),
            ("default.url=http://b:1", "set logbus.connect.url"),
            ("etl.url=http://a:pw@b:1", "logbus.connect.clusters.etl.username"),
        ] {
            let error = selected(None, None, &format!("{NAMED_PREFIX}{config}")).unwrap_err().to_string();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn credentials_belong_to_one_cluster_and_its_workers() {
        assert!(own_properties("etl", &parse(TWO)).iter().all(|(key, _)| !is_credential(key)));
        let mut profile = parse(&format!("{TWO}\nlogbus.connect.clusters.etl.password=other"));
        withhold_credentials(&mut profile, &parse("logbus.connect.clusters.etl.url=http://c:1"));
        assert_eq!(profile.get("logbus.connect.clusters.etl.password"), None);
        assert_eq!(profile.get("logbus.connect.password"), Some("pw"));
    }
}
