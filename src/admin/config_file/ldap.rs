//! The section `access.ldap`.

use std::path::PathBuf;

use serde::Deserialize;

use super::file::List;
use super::secret::Secret;
use logbus_actions::ActionError;
use logbus_admin::access::{GrantTable, LdapConfig, LdapLogin};
use logbus_text::display::parse_duration;

/// The keys of the section. [`LdapConfig`] describes them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LdapSection {
    url: List,
    #[serde(default)]
    start_tls: bool,
    #[serde(default)]
    allow_plaintext: bool,
    pub(crate) ca_file: Option<PathBuf>,
    bind_dn: String,
    pub(crate) bind_password: Secret,
    user_base: String,
    user_attribute: Option<String>,
    user_filter: Option<String>,
    group_base: Option<String>,
    group_filter: Option<String>,
    group_depth: Option<u32>,
    timeout: Option<String>,
}

impl LdapSection {
    /// Builds the authentication method.
    pub(crate) fn login(self, grants: &GrantTable, has_oidc: bool) -> Result<LdapLogin, ActionError> {
        let timeout = self.timeout.as_deref().map(parse_duration).transpose();
        let config = LdapConfig {
            urls: self.url.0,
            start_tls: self.start_tls,
            allow_plaintext: self.allow_plaintext,
            ca_file: self.ca_file,
            bind_dn: self.bind_dn,
            bind_password: self.bind_password.follow("access.ldap.bind_password")?,
            user_base: self.user_base,
            user_attribute: self.user_attribute,
            user_filter: self.user_filter,
            group_base: self.group_base,
            group_filter: self.group_filter,
            group_depth: self.group_depth,
            timeout: timeout.map_err(|error| ActionError::usage(format!("access.ldap.timeout: {error}")))?,
        };
        let login = LdapLogin::new(config, grants).map_err(ActionError::usage)?;

        // With OIDC, a group that the directory cannot have may be one of the identity provider.
        if !has_oidc {
            login.check_groups(grants).map_err(ActionError::usage)?;
        }
        Ok(login)
    }
}
