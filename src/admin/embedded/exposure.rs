//! The startup check that a secured broker does not expose an admin daemon without authentication.

use logbus_config::BrokerConfig;

/// Checks at startup who could use an admin daemon that does not authenticate, and logs a warning if that exposure is
/// allowed.
///
/// # Errors
/// Returns the problem and a hint if the daemon would expose a secured broker to other machines.
pub async fn check_openness(config: &BrokerConfig) -> Result<(), (String, String)> {
    for warning in openness_warnings(config).await? {
        tracing::warn!("{warning}");
    }
    Ok(())
}

/// Like [`check_openness`], but returns the warnings.
///
/// # Errors
/// See [`check_openness`].
pub async fn openness_warnings(config: &BrokerConfig) -> Result<Vec<String>, (String, String)> {
    let mut warnings = Vec::new();
    if let Some(address) = config.schema_registry_listener() {
        let problem =
            |what: &str, hint: &str| (format!("logbus.schema.registry.listener={address} {what}"), hint.to_owned());
        if config.admin_listener().is_none() || !config.schema_registry_enable() {
            return Err(problem(
                "needs the admin daemon and its registry",
                "set logbus.admin.listener and logbus.schema.registry.enable=true",
            ));
        }
        let parsed = address
            .rsplit_once(':')
            .filter(|_| !address.contains('/'))
            .and_then(|(host, port)| Some((host, port.parse().ok()?)));
        let (host, port) =
            parsed.ok_or_else(|| problem("is invalid", "write it as HOST:PORT, such as 127.0.0.1:8081"))?;
        warnings.extend(check_address(config, host.trim_start_matches('[').trim_end_matches(']'), port).await?);
    }
    if let Some((host, port)) = config.admin_listener() {
        warnings.extend(check_address(config, host, port).await?);
    }
    Ok(warnings)
}

async fn check_address(config: &BrokerConfig, host: &str, port: u16) -> Result<Option<String>, (String, String)> {
    if config.admin_requires_authentication() {
        return Ok(None);
    }
    let address = logbus_model::address(if host.is_empty() { "0.0.0.0" } else { host }, port);
    let has_authorizer = config.authorizer_class_name().is_some_and(|class| !class.is_empty());
    let is_local = is_loopback(host, port).await;
    let is_allowed = config.admin_allow_everyone();
    let hint = format!(
        "set logbus.admin.listener=SASL_SSL://{address} to use the TLS and authentication of the listener SASL_SSL \
         (docs/broker/security.md)"
    );
    if !is_local && !is_allowed && (has_authorizer || !config.has_no_authentication()) {
        return Err((
            format!(
                "the admin daemon at {address} would accept unauthenticated requests from other machines on a secured broker"
            ),
            format!("{hint}, or logbus.admin.allow.everyone=true to leave it open"),
        ));
    }
    let exposure = match (has_authorizer, is_local) {
        (true, true) if is_allowed => "any local user bypasses the ACLs (logbus.admin.allow.everyone=true)",
        (true, _) => "its requests are authorized as User:ANONYMOUS",
        (false, false) => "anyone who can reach it has full access to the cluster",
        (false, true) if !config.has_no_authentication() => "any local user has full access to the cluster",
        (false, true) => return Ok(None),
    };
    Ok(Some(format!("the admin daemon at {address} does not authenticate requests: {exposure}; {hint}")))
}

/// Returns whether a host resolves only to loopback addresses.
async fn is_loopback(host: &str, port: u16) -> bool {
    if host.is_empty() {
        return false;
    }
    match tokio::net::lookup_host((host, port)).await {
        Ok(mut found) => found.all(|at| at.ip().to_canonical().is_loopback()),
        // Binding the listener reports this error later.
        Err(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn rejects_remote_unauthenticated_daemon_only_on_secured_broker() {
        let refused = async |text: &str| {
            let properties = logbus_model::Properties::parse_str(text);
            check_openness(&BrokerConfig::from_properties(&properties).unwrap().0).await.err()
        };
        for fine in [
            "",
            "logbus.admin.listener=",
            "logbus.admin.listener=localhost:1",
            "logbus.admin.listener=[::1]:1",
            "logbus.admin.listener=SASL_SSL://:1",
            "logbus.admin.listener=SSL://:1\nssl.client.auth=required",
            "logbus.admin.listener=:1\nlogbus.admin.allow.everyone=true\nauthorizer.class.name=a.B",
            "logbus.admin.listener=0.0.0.0:8082",
            "logbus.admin.listener=0.0.0.0:8082\nlisteners=SSL://:9092",
            "authorizer.class.name=a.B\nlisteners=SASL_SSL://:9092",
        ] {
            assert_eq!(refused(fine).await, None, "{fine}");
        }
        for open in [
            "logbus.admin.listener=0.0.0.0:8082\nauthorizer.class.name=a.B",
            "logbus.admin.listener=0.0.0.0:8082\nlisteners=PLAINTEXT://localhost:1,SASL_SSL://:2",
            "logbus.admin.listener=0.0.0.0:8082\nlisteners=SSL://:1\nssl.client.auth=required",
            "logbus.admin.listener=SSL://:8082\nlisteners=SASL_SSL://:1",
        ] {
            let (what, hint) = refused(open).await.unwrap();
            assert!(what.contains("0.0.0.0:8082"), "{what}");
            assert!(hint.contains("SASL_SSL://0.0.0.0:8082") && hint.contains("allow.everyone=true"), "{hint}");
        }
    }
}
