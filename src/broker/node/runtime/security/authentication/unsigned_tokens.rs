//! Keeps a listener from accepting unsigned tokens when the config names an endpoint for verifying them.
//!
//! Such an endpoint shows that the operator wants verification. It may still not apply to the listener, because it is
//! one of Strimzi's options, has another prefix, or was set dynamically. The exception is a listener that asks for unsigned
//! tokens in its JAAS options, beside another listener that has its own endpoint.

use super::rules::{Rules, login_modules};
use super::sasl_listeners;
use logbus_config::{BrokerConfig, system_property};
use logbus_credentials::jaas::{self, LoginModule};

/// The endpoints that Strimzi also reads from system properties and from the environment.
const STRIMZI_ENDPOINTS: [&str; 2] = ["oauth.jwks.endpoint.uri", "oauth.introspection.endpoint.uri"];

/// Fails if the config names an endpoint, so that `listener` must not accept unsigned tokens.
pub(super) fn check_allowed(config: &BrokerConfig, listener: &str) -> Result<(), String> {
    let in_config = || {
        let mut settings = config.raw_values().filter(|(name, _)| concerns(config, listener, name));
        settings.find_map(|(name, value)| endpoint_in_setting(name, value))
    };
    let in_jaas_file = || {
        let modules = login_modules(config, listener, "OAUTHBEARER", "OAuthBearerLoginModule").ok()?;
        Some(format!("the option {} in the JAAS file", endpoint_option(&modules)?))
    };
    match in_config().or_else(in_jaas_file).or_else(endpoint_in_environment) {
        Some(place) => Err(refusal(listener, &place)),
        None => Ok(()),
    }
}

/// Fails if one of the `changed` dynamic configs names an endpoint, while a listener accepts unsigned tokens with
/// `file`. A listener gets its keys only at startup.
pub(crate) fn check_change<'a>(
    file: &BrokerConfig,
    next: &BrokerConfig,
    changed: impl Iterator<Item = &'a str>,
) -> Result<(), String> {
    for name in changed {
        let Some(place) = next.raw(name).and_then(|value| endpoint_in_setting(name, value)) else { continue };
        if let Some(listener) = open_listeners(file).find(|listener| concerns(file, listener, name)) {
            return Err(format!("listener {listener}: {}", refusal(listener, &place)));
        }
    }
    Ok(())
}

/// Returns whether an endpoint in `setting` may have been meant for `listener`.
fn concerns(config: &BrokerConfig, listener: &str, setting: &str) -> bool {
    let is_prefix = |name: &str| setting.starts_with(&format!("listener.name.{}.", name.to_ascii_lowercase()));
    let is_for_other_listener = sasl_listeners(config).any(|other| other != listener && is_prefix(other));

    let modules = login_modules(config, listener, "OAUTHBEARER", "OAuthBearerLoginModule").unwrap_or_default();
    let mut options = modules.iter().flat_map(|module| &module.options);
    let asks_for_unsigned_tokens = options.any(|(name, _)| name.starts_with("unsecured"));

    !(is_for_other_listener && asks_for_unsigned_tokens)
}

/// Returns a warning for each listener that accepts unsigned tokens.
pub(crate) fn warnings(config: &BrokerConfig) -> impl Iterator<Item = String> {
    open_listeners(config).map(warning)
}

pub(super) fn warning(listener: &str) -> String {
    format!(
        "INSECURE: listener {listener} accepts unsigned OAUTHBEARER tokens, so any client can authenticate as any user, \
         including super users; set sasl.oauthbearer.jwks.endpoint.url to verify signatures"
    )
}

fn open_listeners(config: &BrokerConfig) -> impl Iterator<Item = &str> {
    let is_open =
        |listener: &&str| Rules::of(config, listener, None).is_ok_and(|rules| rules.accepts_unsigned_tokens());
    sasl_listeners(config).filter(is_open)
}

fn refusal(listener: &str, place: &str) -> String {
    format!(
        "OAUTHBEARER would accept unsigned tokens, because {place} does not apply to it; set \
         listener.name.{}.sasl.oauthbearer.jwks.endpoint.url in the config file to the JWKS URL of your identity \
         provider and restart the node, or use another mechanism on this listener",
        listener.to_ascii_lowercase()
    )
}

/// Describes the endpoint that a setting names, without its value.
fn endpoint_in_setting(name: &str, value: &str) -> Option<String> {
    if name.ends_with("sasl.jaas.config") {
        let modules = jaas::parse_setting(value).ok()?;
        return Some(format!("the option {} in {name}", endpoint_option(&modules)?));
    }
    is_endpoint(name, value).then(|| name.to_owned())
}

fn endpoint_option(modules: &[LoginModule]) -> Option<&str> {
    let mut options = modules.iter().flat_map(|module| &module.options);
    options.find(|(name, value)| is_endpoint(name, value)).map(|(name, _)| name.as_str())
}

fn endpoint_in_environment() -> Option<String> {
    for name in STRIMZI_ENDPOINTS {
        if system_property(name).is_some_and(|value| !value.is_empty()) {
            return Some(format!("-D{name} in KAFKA_OPTS"));
        }
        for variable in [name.to_ascii_uppercase().replace('.', "_"), name.to_owned()] {
            if std::env::var_os(&variable).is_some_and(|value| !value.is_empty()) {
                return Some(format!("the variable {variable}"));
            }
        }
    }
    None
}

fn is_endpoint(name: &str, value: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_address = name.ends_with("uri") || name.ends_with("url");
    is_address && (name.contains("jwks") || name.contains("introspection")) && !value.trim().is_empty()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::Authenticator;
    use super::*;
    use logbus_model::Properties;

    const JAAS: &str = "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config";
    const STRIMZI: &str = "a.OAuthBearerLoginModule required oauth.jwks.endpoint.uri=\"https://idp.example/keys\";";

    /// Returns the config of a listener that accepts unsigned tokens, with these additional lines.
    fn config(lines: &str) -> BrokerConfig {
        let text = format!(
            "listeners=SASL_PLAINTEXT://127.0.0.1:1\nsasl.enabled.mechanisms=OAUTHBEARER,SCRAM-SHA-256\n\
             {JAAS}=a.OAuthBearerLoginModule required;\n{lines}"
        );
        BrokerConfig::from_properties(&Properties::parse_str(&text)).unwrap().0
    }

    #[test]
    fn an_endpoint_that_does_not_apply_to_the_listener_is_refused_with_the_fix() {
        let url = "sasl.oauthbearer.jwks.endpoint.url";
        for lines in [
            format!("{JAAS}={STRIMZI}"),
            format!("{JAAS}={}", STRIMZI.replace("jwks", "introspection")),
            format!("listener.name.other.oauthbearer.sasl.jaas.config={STRIMZI}"),
            format!("listener.name.other.{url}=https://idp.example/keys"),
            format!("listener.name.SASL_PLAINTEXT.{url}=https://idp.example/keys"),
            format!("{url}=https://idp.example/keys\nlistener.name.sasl_plaintext.{url}="),
        ] {
            let error = Rules::of(&config(&lines), "SASL_PLAINTEXT", None).err().unwrap();
            assert!(error.contains(&format!("set listener.name.sasl_plaintext.{url}")), "{lines}: {error}");
            assert!(!error.contains("idp.example"), "{error}");
        }
        assert_eq!(warnings(&config(&format!("{url}="))).count(), 1);
    }

    #[test]
    fn a_listener_may_ask_for_unsigned_tokens_beside_one_with_its_own_endpoint() {
        let other = "listeners=SASL_PLAINTEXT://127.0.0.1:1,SASL_SSL://127.0.0.1:2\n\
                     listener.name.sasl_ssl.sasl.oauthbearer.jwks.endpoint.url=https://idp.example/keys";
        assert!(check_allowed(&config(other), "SASL_PLAINTEXT").is_err());

        let asking = format!("{other}\n{JAAS}=a.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"a\";");
        assert_eq!(check_allowed(&config(&asking), "SASL_PLAINTEXT"), Ok(()));
    }

    #[tokio::test]
    async fn a_stored_endpoint_disables_unsigned_tokens_and_keeps_the_other_mechanisms() {
        let file = config("");
        let authenticator = Authenticator::from_config(&file).await.unwrap();
        let mechanisms = |dynamic: &[(&str, &str)]| -> Vec<&str> {
            let config = Arc::new(file.with_dynamic([], dynamic.iter().copied()).unwrap());
            authenticator.listener_rules(&config, "SASL_PLAINTEXT").unwrap().mechanism_names().collect()
        };
        let url = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.jwks.endpoint.url";
        for stored in [(JAAS, STRIMZI), (url, "https://idp.example/keys")] {
            assert_eq!(mechanisms(&[]), ["OAUTHBEARER", "SCRAM-SHA-256"]);
            assert_eq!(mechanisms(&[stored]), ["SCRAM-SHA-256"]);
        }
    }
}
