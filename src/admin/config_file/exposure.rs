//! Who can reach the daemon, and whom it serves if no access is configured.

use super::grants;
use super::listen::Listen;
use logbus_actions::ActionError;
use logbus_admin::access::{AccessPolicy, Authenticator as _, ClusterGrant, LocalAccess, Role};
use logbus_admin::{ClusterConfig, PublicUrl};

/// Who can reach the daemon, and how.
pub struct Exposure<'a> {
    /// The more exposed of the daemon's addresses.
    pub listen: &'a Listen,
    /// Whether the daemon serves HTTPS.
    pub has_tls: bool,
    /// The URL under which users reach it.
    pub public_url: &'a PublicUrl,
}

impl Exposure<'_> {
    /// Returns the authenticator of a daemon without any access setting.
    pub(crate) fn local_access(
        &self,
        clusters: &[ClusterConfig],
        has_public_metrics: bool,
    ) -> Result<LocalAccess, ActionError> {
        let hint = "add --password-file FILE or --kafka-login, or access.oidc or access.ldap in the config file; to \
                    let everyone in, add --anonymous-role viewer (docs/admin/access.md)";
        // The proxy would appear as a local caller.
        if let Some(origin) = self.public_url.origin() {
            return Err(ActionError::usage(format!(
                "everyone who can reach {origin} would have full access without authentication"
            ))
            .with_hint(hint));
        }

        let is_private = clusters.iter().any(ClusterConfig::has_private_access);
        let has_public_metrics = has_public_metrics || !is_private;
        if !self.listen.is_loopback() {
            let served = if has_public_metrics { "the probes and /metrics" } else { "the probes" };
            tracing::info!("other machines get only {served} at {}; to admit them, {hint}", self.listen.text);
        }
        Ok(LocalAccess { is_private, has_public_metrics })
    }

    /// Logs the settings that expose more than their operator may expect.
    pub(crate) fn warn(&self, policy: &AccessPolicy) {
        let address = &self.listen.text;
        let is_remote = !self.listen.is_loopback();
        let is_exposed = match self.public_url.origin() {
            Some(origin) => origin.starts_with("http:"),
            None => is_remote && !self.has_tls,
        };
        let secrets =
            if policy.accepts_passwords() { "passwords and session cookies" } else { "tokens and session cookies" };
        if is_exposed && !policy.methods().is_empty() {
            tracing::warn!(
                "{secrets} cross the network unencrypted; add --tls-certificate and --tls-key, or an https:// \
                 --external-url if a proxy terminates TLS"
            );
        } else if is_remote && !self.has_tls && !policy.methods().is_empty() {
            tracing::warn!(
                "{secrets} are unencrypted between the proxy and {address}; --tls-certificate encrypts them"
            );
        }
        for ClusterGrant { grant, .. } in policy.grants.anonymous.iter().filter(|_| is_remote) {
            let records = if grant.can_read_records { " and can read records" } else { "" };
            if grant.role > Role::Viewer || grant.can_read_records || grant.can_read_traces || grant.can_produce {
                tracing::warn!("everyone who can reach {address} has the {} role{records}", grant.role);
            }
        }
        if policy.has_public_metrics && grants::is_scoped(&policy.grants) {
            tracing::warn!(
                "public metrics name the clusters, topics, groups and connectors that the grants hide; give Prometheus \
                 a user in the password file instead"
            );
        }
    }
}
