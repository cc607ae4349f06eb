//! Decides whether a listener without a JWKS URL may accept unsigned tokens.
//!
//! It may only if its login module has `unsecured…` options and no others. Kafka's documentation sets up unsigned tokens
//! with `unsecuredLoginStringClaim_sub` alone, so that counts. Beside other options it does not: configs for the handlers
//! of Strimzi and Confluent have it only because Kafka's default login fails without it. For the same
//! reason, it does not count if an endpoint for verifying tokens is configured in the wrong place.

use super::bearer::BearerRules;
use super::rules::{Rules, check_without_keys, has_keys, jaas_config_name, login_modules};
use super::{sasl_listeners, strimzi_options};
use logbus_config::BrokerConfig;

/// The endpoints that Strimzi reads from system properties and from the environment.
const STRIMZI_ENDPOINTS: [&str; 2] = ["oauth.jwks.endpoint.uri", "oauth.introspection.endpoint.uri"];

/// Returns the rules for unsigned tokens, or an error if the listener does not ask for them.
pub(super) fn rules(config: &BrokerConfig, listener: &str) -> Result<BearerRules, String> {
    let modules = login_modules(config, listener, "OAUTHBEARER", "OAuthBearerLoginModule")?;
    let Some(module) = modules.first().filter(|module| !module.options.is_empty()) else {
        return Err(refusal(listener, "OAUTHBEARER has no JWKS URL, so it cannot verify tokens"));
    };

    match module.options.iter().find(|(name, _)| !name.starts_with("unsecured")) {
        Some((name, _)) => {
            let problem = format!("OAUTHBEARER has no JWKS URL, and the JAAS option {name} does not verify tokens");
            Err(refusal(listener, &problem))
        }
        None => match misplaced_endpoint(config, listener) {
            Some(name) => Err(format!(
                "OAUTHBEARER would accept unsigned tokens, because {name} does not apply to it: set \
                 listener.name.{}.sasl.oauthbearer.jwks.endpoint.url in the config file instead",
                listener.to_ascii_lowercase()
            )),
            None => BearerRules::unsecured(module),
        },
    }
}

/// Returns the name of a setting with an endpoint for verifying tokens, unless it belongs to another listener.
fn misplaced_endpoint<'a>(config: &'a BrokerConfig, listener: &str) -> Option<&'a str> {
    let is_for_other_listener = |name: &str| {
        let mut others = sasl_listeners(config).filter(|other| *other != listener);
        others.any(|other| name.starts_with(&format!("listener.name.{}.", other.to_ascii_lowercase())))
    };
    let is_endpoint = |name: &str| name.contains("jwks") && (name.ends_with("url") || name.ends_with("uri"));

    let mut names = config.raw_values().filter(|(_, value)| !value.trim().is_empty()).map(|(name, _)| name);
    let in_config = names.find(|name| is_endpoint(name) && !is_for_other_listener(name));
    in_config.or_else(|| STRIMZI_ENDPOINTS.into_iter().find(|name| strimzi_options::is_in_environment(name)))
}

fn refusal(listener: &str, problem: &str) -> String {
    format!(
        "{problem}: set listener.name.{}.sasl.oauthbearer.jwks.endpoint.url in the config file or, to accept unsigned \
         tokens for testing only, set {}=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
         unsecuredLoginStringClaim_sub=\"admin\";",
        listener.to_ascii_lowercase(),
        jaas_config_name(listener, "OAUTHBEARER")
    )
}

/// Fails if `next` has OAUTHBEARER on a listener that neither has keys nor asks for unsigned tokens. A listener gets its
/// keys only at startup, from `file`.
pub(crate) fn check_change(file: &BrokerConfig, next: &BrokerConfig) -> Result<(), String> {
    for listener in sasl_listeners(file).filter(|listener| !has_keys(file, listener)) {
        check_without_keys(next, listener)
            .map_err(|why| next.redact("sasl.", format!("listener {listener}: {why}")))?;
    }
    Ok(())
}

/// Returns a warning for each listener that accepts unsigned tokens.
pub(crate) fn warnings(config: &BrokerConfig) -> impl Iterator<Item = String> {
    let is_open =
        |listener: &&str| Rules::of(config, listener, None).is_ok_and(|rules| rules.accepts_unsigned_tokens());
    sasl_listeners(config).filter(is_open).map(warning)
}

pub(super) fn warning(listener: &str) -> String {
    format!(
        "INSECURE: listener {listener} accepts unsigned OAUTHBEARER tokens, so any client can authenticate as any user, \
         including super users; set sasl.oauthbearer.jwks.endpoint.url to verify signatures"
    )
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::Authenticator;
    use super::*;
    use logbus_model::Properties;

    const JAAS: &str = "listener.name.a.oauthbearer.sasl.jaas.config";
    const URL: &str = "listener.name.a.sasl.oauthbearer.jwks.endpoint.url";
    const MECHANISMS: &str = "listener.name.a.sasl.enabled.mechanisms";
    const BARE: &str = "a.OAuthBearerLoginModule required;";
    const ASKING: &str = "a.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"admin\";";
    const STRIMZI: &str = "a.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"unused\" \
                           oauth.jwks.endpoint.uri=\"https://idp.example/keys\";";

    /// Returns the config of a node whose client listener A enables OAUTHBEARER, with these additional lines.
    fn config(lines: &str) -> BrokerConfig {
        let text = format!(
            "listeners=A://127.0.0.1:1\nlistener.security.protocol.map=A:SASL_PLAINTEXT,B:PLAINTEXT\n\
             sasl.enabled.mechanisms=OAUTHBEARER,SCRAM-SHA-256\n{lines}"
        );
        BrokerConfig::from_properties(&Properties::parse_str(&text)).unwrap().0
    }

    #[tokio::test]
    async fn every_kind_of_listener_must_ask_for_unsigned_tokens() {
        let controller = "listeners=B://127.0.0.1:1,A://127.0.0.1:2\ncontroller.listener.names=A";
        let admin = "listeners=B://127.0.0.1:1\nlogbus.admin.listener=A://127.0.0.1:2";
        for listeners in ["", controller, admin] {
            for jaas in [String::new(), format!("{JAAS}={BARE}"), format!("{JAAS}={STRIMZI}")] {
                let error = Authenticator::from_config(&config(&format!("{listeners}\n{jaas}"))).await.unwrap_err();
                assert!(error.contains(&format!("set {URL} in")) && !error.contains("idp.example"), "{error}");

                let (_, fix) = error.rsplit_once(" set ").unwrap();
                assert_eq!(warnings(&config(&format!("{listeners}\n{fix}"))).count(), 1, "{fix}");
            }
        }
    }

    #[test]
    fn a_jwks_url_with_a_wrong_prefix_does_not_leave_unsigned_tokens_on() {
        let check = |lines: &str| rules(&config(&format!("{JAAS}={ASKING}\n{lines}=https://idp.example/keys")), "A");

        for prefix in ["listener.name.A.", "listener.name.other."] {
            let error = check(&format!("{prefix}sasl.oauthbearer.jwks.endpoint.url")).err().unwrap();
            assert!(error.contains(prefix) && error.contains(URL), "{error}");
        }

        let beside = "listeners=A://127.0.0.1:1,B://127.0.0.1:2\n\
                      listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT\n\
                      listener.name.b.sasl.oauthbearer.jwks.endpoint.url";
        assert!(check(beside).is_ok());
    }

    #[test]
    fn a_dynamic_config_must_ask_for_unsigned_tokens() {
        let change = |file: &str, dynamic: &[(&str, &str)]| {
            let file = config(file);
            check_change(&file, &file.with_dynamic([], dynamic.iter().copied()).unwrap())
        };

        let scram = format!("{MECHANISMS}=SCRAM-SHA-256");
        assert!(change(&scram, &[(MECHANISMS, "OAUTHBEARER"), (JAAS, BARE)]).is_err());
        assert_eq!(change(&scram, &[(MECHANISMS, "OAUTHBEARER"), (JAAS, ASKING)]), Ok(()));
        assert_eq!(change(&scram, &[(JAAS, BARE)]), Ok(()));

        assert!(change(&format!("{JAAS}={ASKING}"), &[(JAAS, STRIMZI)]).is_err());
        assert_eq!(change(&format!("{URL}=https://idp.example/keys"), &[(JAAS, BARE)]), Ok(()));
    }

    #[tokio::test]
    async fn a_stored_config_that_does_not_ask_disables_unsigned_tokens_and_keeps_the_other_mechanisms() {
        let file = config(&format!("{JAAS}={ASKING}"));
        let authenticator = Authenticator::from_config(&file).await.unwrap();
        let mechanisms = |dynamic: &[(&str, &str)]| -> Vec<&str> {
            let config = Arc::new(file.with_dynamic([], dynamic.iter().copied()).unwrap());
            authenticator.listener_rules(&config, "A").unwrap().mechanism_names().collect()
        };

        for stored in [(JAAS, BARE), (JAAS, STRIMZI), (URL, "https://idp.example/keys")] {
            assert_eq!(mechanisms(&[]), ["OAUTHBEARER", "SCRAM-SHA-256"]);
            assert_eq!(mechanisms(&[stored]), ["SCRAM-SHA-256"]);
        }
    }
}
