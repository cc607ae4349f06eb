//! The settings of an LDAP directory, and their validation.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;
use ldap3::LdapConnSettings;

use super::dn::{Dn, is_attribute_name};
use super::filter::{DN, Filter, USER};
use logbus_client::security::Tls;
use logbus_client::{Properties, Secret, is_loopback};

const DEFAULT_USER_ATTRIBUTE: &str = "uid";
const DEFAULT_GROUP_FILTER: &str = "(member={dn})";
const DEFAULT_GROUP_DEPTH: u32 = 5;
const MAX_GROUP_DEPTH: u32 = 20;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUTS: std::ops::RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(60);

/// The section `access.ldap` of the config file.
pub struct LdapConfig {
    /// The servers of the directory, each as `ldaps://HOST[:PORT]` or `ldap://HOST[:PORT]`.
    pub urls: Vec<String>,
    /// Whether an `ldap://` connection is upgraded to TLS.
    pub start_tls: bool,
    /// Whether passwords may be sent to another machine without TLS.
    pub allow_plaintext: bool,
    /// A PEM file with the CAs to trust instead of the system's.
    pub ca_file: Option<PathBuf>,
    /// The service account that searches for users and groups.
    pub bind_dn: String,
    /// The password of the service account.
    pub bind_password: Secret,
    /// The DN below which users are found.
    pub user_base: String,
    /// The attribute with the user's name.
    pub user_attribute: Option<String>,
    /// The filter that finds the entry of `{user}`.
    pub user_filter: Option<String>,
    /// The DN below which groups are found. Without it, users have no groups.
    pub group_base: Option<String>,
    /// The filter that finds the groups of `{dn}` or `{user}`.
    pub group_filter: Option<String>,
    /// The number of levels of groups to read. 1 reads only direct memberships.
    pub group_depth: Option<u32>,
    /// The maximum duration of a connection to one server, from connecting to the last response.
    pub timeout: Option<Duration>,
}

/// One server of the directory.
pub(super) struct Server {
    pub(super) url: String,
    pub(super) settings: LdapConnSettings,
}

/// How the entry of a user is found.
pub(super) struct UserSearch {
    pub(super) base: String,
    pub(super) filter: Filter,
    pub(super) attribute: String,
}

/// How the groups of a user are found.
pub(super) struct GroupSearch {
    pub(super) base: String,
    pub(super) filter: Filter,
    pub(super) depth: u32,
}

impl LdapConfig {
    /// Returns at least one server.
    pub(super) fn servers(&self) -> Result<Vec<Server>, String> {
        if self.urls.is_empty() {
            return Err("access.ldap.url must name at least one server".to_owned());
        }
        self.urls.iter().map(|url| Ok(Server { url: url.clone(), settings: self.connection(url)? })).collect()
    }

    /// Returns the transport settings. A connection that is meant to use TLS fails if it cannot.
    fn connection(&self, text: &str) -> Result<LdapConnSettings, String> {
        // The message does not quote the URL, which may have a password.
        let url = parse_url(text)
            .ok_or("access.ldap.url must be ldaps://HOST[:PORT] or ldap://HOST[:PORT], without a user or a path")?;
        if url.is_ldaps && self.start_tls {
            return Err("access.ldap.start_tls needs an ldap:// URL; ldaps:// already uses TLS".to_owned());
        }

        if url.is_ldaps || self.start_tls {
            if self.allow_plaintext {
                return Err("access.ldap.allow_plaintext cannot be combined with ldaps:// or start_tls".to_owned());
            }
            let tls = load_tls(self.ca_file.as_deref())?;
            return Ok(LdapConnSettings::new().set_starttls(self.start_tls).set_config(Arc::new(tls.rustls_config())));
        }

        if self.ca_file.is_some() {
            return Err(
                "access.ldap.ca_file has no effect without TLS; use ldaps://, or set start_tls: true".to_owned()
            );
        }
        if !url.is_loopback {
            if !self.allow_plaintext {
                return Err("access.ldap.url would send passwords unencrypted; use ldaps://, or set start_tls: true \
                            (or allow_plaintext: true, to accept the risk)"
                    .to_owned());
            }
            tracing::warn!("passwords are sent to {text} unencrypted, because of access.ldap.allow_plaintext");
        }
        Ok(LdapConnSettings::new())
    }

    /// Rejects a service account that would bind anonymously.
    pub(super) fn check_service_account(&self) -> Result<(), String> {
        if self.bind_dn.trim().is_empty() || self.bind_password.read("access.ldap.bind_password")?.is_empty() {
            return Err("access.ldap.bind_dn and access.ldap.bind_password must not be empty".to_owned());
        }
        Ok(())
    }

    pub(super) fn user_search(&self) -> Result<UserSearch, String> {
        let attribute = self.user_attribute.as_deref().unwrap_or(DEFAULT_USER_ATTRIBUTE);
        if !is_attribute_name(attribute) {
            return Err("access.ldap.user_attribute must be the name of an attribute, such as uid".to_owned());
        }

        let template = self.user_filter.clone().unwrap_or_else(|| format!("({attribute}={USER})"));
        Ok(UserSearch {
            base: checked_base("user_base", &self.user_base)?,
            filter: Filter::new("user_filter", &template, &[USER])?,
            attribute: attribute.to_owned(),
        })
    }

    pub(super) fn group_search(&self) -> Result<Option<GroupSearch>, String> {
        let Some(base) = &self.group_base else {
            if self.group_filter.is_some() || self.group_depth.is_some() {
                return Err("access.ldap.group_filter and group_depth have no effect without group_base".to_owned());
            }
            return Ok(None);
        };

        let depth = self.group_depth.unwrap_or(DEFAULT_GROUP_DEPTH);
        if !(1..=MAX_GROUP_DEPTH).contains(&depth) {
            return Err(format!("access.ldap.group_depth must be between 1 and {MAX_GROUP_DEPTH}"));
        }

        let template = self.group_filter.as_deref().unwrap_or(DEFAULT_GROUP_FILTER);
        let filter = Filter::new("group_filter", template, &[DN, USER])?;
        Ok(Some(GroupSearch { base: checked_base("group_base", base)?, filter, depth }))
    }

    pub(super) fn checked_timeout(&self) -> Result<Duration, String> {
        let timeout = self.timeout.unwrap_or(DEFAULT_TIMEOUT);
        if !TIMEOUTS.contains(&timeout) {
            let (min, max) = (TIMEOUTS.start().as_secs(), TIMEOUTS.end().as_secs());
            return Err(format!("access.ldap.timeout must be between {min}s and {max}s"));
        }
        Ok(timeout)
    }
}

/// Checks that a search below `group_base` can find the group that a key of `access.groups` names.
pub(super) fn check_group(key: &str, group_base: Option<&str>) -> Result<(), String> {
    let Some(base) = group_base else {
        return Err("access.groups has no effect without access.ldap.group_base".to_owned());
    };
    // A CN is not enough: a user who may create a group in any OU could give it the CN of a privileged one.
    let Some(group) = Dn::parse(key) else {
        return Err(format!("access.groups: name an LDAP group by its full DN, such as `cn={key},{base}`"));
    };
    if !Dn::parse(base).is_some_and(|base| group.is_within(&base)) {
        return Err(format!("access.groups: `{key}` is not below access.ldap.group_base"));
    }
    Ok(())
}

struct Url {
    is_ldaps: bool,
    is_loopback: bool,
}

fn parse_url(text: &str) -> Option<Url> {
    let uri: Uri = text.parse().ok()?;
    let scheme = uri.scheme_str().filter(|scheme| matches!(*scheme, "ldap" | "ldaps"))?;
    let host = uri.host().filter(|host| !host.is_empty())?;

    // Rebuilding the URL reveals any other part, and an invalid port.
    let port = uri.port_u16().map(|port| format!(":{port}")).unwrap_or_default();
    if text.strip_suffix('/').unwrap_or(text) != format!("{scheme}://{host}{port}") {
        return None;
    }
    Some(Url { is_ldaps: scheme == "ldaps", is_loopback: is_loopback(&format!("{host}:0")) })
}

fn load_tls(ca_file: Option<&Path>) -> Result<Tls, String> {
    let mut properties = Properties::default();
    if let Some(path) = ca_file {
        properties.set("ssl.truststore.type", "PEM");
        properties.set("ssl.truststore.location", path.display().to_string());
    }
    Tls::from_properties(&properties).map_err(|error| format!("access.ldap.ca_file: {error}"))
}

fn checked_base(key: &str, base: &str) -> Result<String, String> {
    match Dn::parse(base) {
        Some(_) => Ok(base.to_owned()),
        None => Err(format!("access.ldap.{key} must be a DN, such as dc=example,dc=org")),
    }
}

#[cfg(test)]
mod tests {
    use super::super::directory::Directory;
    use super::*;

    /// Validates a config. This opens no connection.
    fn validate(change: impl FnOnce(&mut LdapConfig)) -> Result<(), String> {
        let mut config = LdapConfig {
            urls: vec!["ldap://127.0.0.1".to_owned()],
            start_tls: false,
            allow_plaintext: false,
            ca_file: None,
            bind_dn: "cn=logbus,dc=example".to_owned(),
            bind_password: Secret::Text("hunter2".to_owned()),
            user_base: "dc=example".to_owned(),
            user_attribute: None,
            user_filter: None,
            group_base: Some("dc=example".to_owned()),
            group_filter: None,
            group_depth: None,
            timeout: None,
        };
        change(&mut config);
        Directory::new(config).map(drop)
    }

    #[track_caller]
    fn assert_refused(expected: &str, change: impl FnOnce(&mut LdapConfig)) {
        let error = validate(change).unwrap_err();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn plaintext_needs_loopback_or_an_explicit_setting() {
        for url in ["ldap://localhost", "ldap://127.0.0.1:1389/", "ldap://[::1]:1389"] {
            assert_eq!(validate(|config| config.urls[0] = url.to_owned()), Ok(()), "{url}");
        }
        assert_refused("unencrypted", |config| config.urls.push("ldap://localhost.invalid".to_owned()));

        let allowed = validate(|config| {
            config.urls[0] = "ldap://directory.invalid".to_owned();
            config.allow_plaintext = true;
        });
        assert_eq!(allowed, Ok(()));
    }

    #[test]
    fn errors_name_the_setting_and_no_password() {
        for url in
            ["localhost", "https://localhost", "ldaps://a:hunter2@localhost", "ldaps://a/dc=b", "ldaps://a:99999"]
        {
            assert_refused("url must be", |config| config.urls.push(url.to_owned()));
        }
        assert_refused("at least one server", |config| config.urls.clear());
        assert_refused("start_tls needs", |config| {
            config.urls[0] = "ldaps://localhost".to_owned();
            config.start_tls = true;
        });
        assert_refused("cannot be combined", |config| {
            config.start_tls = true;
            config.allow_plaintext = true;
        });
        assert_refused("ca_file has no effect", |config| config.ca_file = Some("ca.pem".into()));
        assert_refused("must not be empty", |config| config.bind_password = Secret::Text(String::new()));
        assert_refused("user_base must be a DN", |config| config.user_base = "people".to_owned());
        assert_refused("user_attribute", |config| config.user_attribute = Some("*".to_owned()));
        assert_refused("group_depth must be", |config| config.group_depth = Some(0));
        assert_refused("timeout must be", |config| config.timeout = Some(Duration::ZERO));
    }

    #[test]
    fn a_group_is_named_by_its_dn_below_the_base() {
        let base = Some("ou=groups,dc=example");
        assert_eq!(check_group("CN=SRE, OU=Groups, DC=example", base), Ok(()));
        assert!(check_group("sre", base).unwrap_err().contains("`cn=sre,ou=groups,dc=example`"));
        assert!(check_group("cn=sre,dc=example", base).unwrap_err().contains("is not below"));
        assert!(check_group("cn=sre,dc=example", None).unwrap_err().contains("no effect"));
    }
}
