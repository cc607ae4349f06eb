//! Builds the daemon's authenticator.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use super::exposure::Exposure;
use super::file::{AccessSection, OidcSection};
use super::grants;
use logbus_actions::ActionError;
use logbus_admin::ClusterConfig;
use logbus_admin::access::{
    AccessPolicy, Authenticator, GrantTable, KafkaLogin, McpTokenFile, Oidc, OidcConfig, PasswordFile,
};
use logbus_text::display::parse_duration;

/// Returns the authenticator for the section `access`.
pub fn authenticator(
    access: AccessSection,
    clusters: &[ClusterConfig],
    exposure: &Exposure<'_>,
) -> Result<Arc<dyn Authenticator>, ActionError> {
    let names: Vec<&str> = clusters.iter().map(|cluster| cluster.name.as_str()).collect();
    let grants = grants::table(&access, Some(&names))?;
    let has_method = access.has_method();
    grants::check_connect_clusters(&grants, clusters)?;
    check_combination(&access, &grants, has_method)?;
    if !has_method && grants.anonymous.is_empty() {
        return Ok(Arc::new(exposure.local_access(clusters, access.public_metrics)?));
    }
    let kafka = access.kafka.map(|kafka| KafkaLogin::new(clusters, kafka.mechanism.as_deref()));
    let ldap = access.ldap.map(|section| section.login(&grants, access.oidc.is_some())).transpose()?;
    let oidc = access.oidc.map(oidc_config).transpose()?.map(|config| Oidc::new(config, grants.clone()));
    let password_file = access.password_file.as_deref().map(PasswordFile::open);
    let mcp_tokens = access.mcp_token_file.as_deref().map(open_token_file).transpose()?;
    let policy = AccessPolicy {
        mcp_tokens,
        password_file: password_file.transpose().map_err(ActionError::failed)?,
        kafka: kafka.transpose().map_err(ActionError::usage)?,
        oidc: oidc.transpose().map_err(ActionError::usage)?,
        ldap,
        has_public_metrics: access.public_metrics,
        grants,
    };
    if policy.accepts_passwords() || policy.oidc.is_some() {
        grants::check_any_role(&policy.grants, policy.password_file.is_some() || policy.kafka.is_some())?;
    }
    exposure.warn(&policy);
    Ok(Arc::new(policy))
}

fn open_token_file(path: &Path) -> Result<McpTokenFile, ActionError> {
    let hint = "`logbus admin create-mcp-token` writes the file; docs/admin/mcp.md describes it";
    McpTokenFile::open(path).map_err(|message| ActionError::failed(message).with_hint(hint))
}

/// Rejects settings that would have no effect, or would undermine another.
fn check_combination(access: &AccessSection, grants: &GrantTable, has_method: bool) -> Result<(), ActionError> {
    let has_roles = access.default.is_some() || !access.users.is_empty();
    let forbids_anonymous = access.anonymous.is_some() && grants.anonymous.is_empty();
    if (has_roles || forbids_anonymous) && !has_method {
        return Err(ActionError::usage("roles are configured, but users have no way to authenticate")
            .with_hint("add --password-file FILE or --kafka-login, or access.oidc or access.ldap in the config file"));
    }
    if access.mcp_token_file.is_some() && !has_method {
        return Err(ActionError::usage("MCP tokens belong to users, but users have no way to authenticate")
            .with_hint("add --password-file FILE, or access.oidc or access.ldap in the config file"));
    }
    if !access.groups.is_empty() && access.oidc.is_none() && access.ldap.is_none() {
        return Err(ActionError::usage(
            "access.groups has no effect, because only an identity provider or an LDAP directory reports groups",
        )
        .with_hint("add access.oidc or access.ldap, or list the members in access.users"));
    }
    if access.kafka.is_some() && access.ldap.is_some() {
        return Err(ActionError::usage(
            "access.ldap cannot be combined with Kafka credentials, because each would receive the other's passwords",
        )
        .with_hint("remove access.ldap, or access.kafka and --kafka-login"));
    }
    if access.kafka.is_some() && !grants.anonymous.is_empty() {
        return Err(ActionError::usage(
            "anonymous access would bypass the ACLs of users who sign in with Kafka credentials",
        )
        .with_hint("remove the anonymous role; for Prometheus, use --public-metrics or --password-file"));
    }
    Ok(())
}

fn oidc_config(section: OidcSection) -> Result<OidcConfig, ActionError> {
    let audience = section.audience.unwrap_or_else(|| section.client_id.clone());
    if [&section.client_id, &audience].iter().any(|text| text.trim().is_empty()) {
        return Err(ActionError::usage("access.oidc.client_id and access.oidc.audience must not be empty"));
    }
    Ok(OidcConfig {
        issuer: section.issuer,
        client_id: section.client_id,
        client_secret: section.client_secret.map(|secret| secret.follow("access.oidc.client_secret")).transpose()?,
        scopes: section.scopes.unwrap_or_else(|| vec!["profile".to_owned(), "email".to_owned()]),
        audience,
        user_claim: section.user_claim,
        groups_claim: section.groups_claim.unwrap_or_else(|| "groups".to_owned()),
        ca_file: section.ca_file,
    })
}

/// Parses `access.session_lifetime`.
pub fn session_lifetime(access: &AccessSection) -> Result<Option<Duration>, ActionError> {
    let parse = |text: &str| match parse_duration(text)? {
        lifetime if lifetime < Duration::from_secs(1) => Err("it must be at least 1s".to_owned()),
        lifetime => Ok(lifetime),
    };
    let lifetime = access.session_lifetime.as_deref().map(parse).transpose();
    lifetime.map_err(|error| ActionError::usage(format!("access.session_lifetime: {error}")))
}
