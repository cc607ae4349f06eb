//! Rejects the JAAS options of Strimzi's OAuth handlers, which remain in a file after the handler was removed.

use super::rules::login_modules;
use logbus_config::{BrokerConfig, system_property};

/// The options that reject tokens or choose the principal, and what replaces each.
const OPTIONS: [(&str, &str); 8] = [
    ("oauth.custom.claim.check", "ACLs"),
    ("oauth.valid.token.type", "ACLs"),
    ("oauth.valid.issuer.uri", "sasl.oauthbearer.expected.issuer"),
    ("oauth.check.audience", "sasl.oauthbearer.expected.audience"),
    ("oauth.username.claim", "sasl.oauthbearer.sub.claim.name"),
    ("oauth.fallback.username.claim", "sasl.oauthbearer.sub.claim.name"),
    ("oauth.username.prefix", "ACLs for the names without it"),
    ("oauth.groups.claim", "ACLs for each user"),
];

/// Fails if a listener has an option that would restrict tokens if its handler ran.
pub(super) fn check(config: &BrokerConfig, listener: &str) -> Result<(), String> {
    let modules = login_modules(config, listener, "OAUTHBEARER", "OAuthBearerLoginModule")?;
    let is_set = |option: &str| {
        let is_option = modules.iter().flat_map(|module| &module.options).any(|(name, _)| name == option);
        is_option || (!modules.is_empty() && is_in_environment(option))
    };

    match OPTIONS.into_iter().find(|(option, _)| is_set(option)) {
        Some((option, replacement)) => Err(format!(
            "Strimzi's option {option} has no effect, so a token could get other access than it did: remove it from the \
             JAAS config or the environment, and use {replacement} instead"
        )),
        None => Ok(()),
    }
}

/// Strimzi also reads each option from a system property and from a variable.
pub(super) fn is_in_environment(option: &str) -> bool {
    let variables = [option.to_ascii_uppercase().replace('.', "_"), option.to_owned()];
    system_property(option).is_some() || variables.iter().any(|name| std::env::var_os(name).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;

    #[test]
    fn a_claim_check_without_effect_is_refused_without_its_value() {
        let text = "listeners=SASL_PLAINTEXT://127.0.0.1:1\nsasl.enabled.mechanisms=OAUTHBEARER\n\
                    listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=a.OAuthBearerLoginModule required \
                    oauth.custom.claim.check=\"@.role=='kafka'\" oauth.jwks.expiry.seconds=\"360\";";
        let (config, _) = BrokerConfig::from_properties(&Properties::parse_str(text)).unwrap();

        let error = check(&config, "SASL_PLAINTEXT").unwrap_err();
        assert!(error.contains("oauth.custom.claim.check") && !error.contains("@.role"), "{error}");
    }
}
