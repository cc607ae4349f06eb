//! The SASL configuration of a listener.

use std::sync::Arc;
use std::time::Duration;

use super::bearer::BearerRules;
use super::kerberos::{GSSAPI, KerberosRules};
use super::{strimzi_options, unsigned_tokens};
use logbus_client::security::{JaasFile, Sasl};
use logbus_config::{BrokerConfig, java_classes};
use logbus_credentials::PlainUsers;
use logbus_credentials::jaas::{self, LoginModule};
use logbus_credentials::oauth::TokenChecker;
use logbus_model::ScramMechanism;

/// Kafka's default for `sasl.server.max.receive.size`.
const KAFKA_DEFAULT_MAX_RECEIVE_SIZE: i64 = 524_288;
/// Maximum size of a SASL message, unless configured otherwise. It limits the memory that an unauthenticated connection
/// can use.
const DEFAULT_MAX_RECEIVE_SIZE: usize = 64 * 1024;

/// The SASL settings of a listener.
pub struct Rules {
    /// The enabled mechanisms, in the order of `sasl.enabled.mechanisms`, except GSSAPI, which has its own rules.
    pub mechanisms: Vec<Mechanism>,
    /// The rules of GSSAPI, if it is enabled.
    pub(crate) kerberos: Option<Arc<KerberosRules>>,
    /// `sasl.server.max.receive.size`.
    pub most_bytes: usize,
    /// `connection.failed.authentication.delay.ms`, which slows down password guessing.
    pub refusal_delay: Duration,
}

/// An enabled SASL mechanism.
pub struct Mechanism {
    /// The SASL mechanism name.
    pub name: &'static str,
    /// The source of credentials.
    pub way: CredentialSource,
    /// `connections.max.reauth.ms`: the time after which a client must re-authenticate (KIP-368).
    pub longest_session_ms: Option<i64>,
}

/// The source that a mechanism verifies credentials against.
pub enum CredentialSource {
    /// Passwords in the JAAS config.
    Plain(PlainUsers),
    /// SCRAM credentials in the cluster metadata.
    Scram(ScramMechanism),
    /// OAUTHBEARER tokens.
    Bearer(BearerRules),
}

impl Rules {
    /// Reads the SASL settings of a listener. `checker` has the keys of its identity provider, if it has one.
    ///
    /// # Errors
    /// Returns a message that describes the invalid setting.
    pub(crate) fn of(
        config: &BrokerConfig,
        listener: &str,
        checker: Option<&Arc<TokenChecker>>,
    ) -> Result<Rules, String> {
        let number =
            |name: &str| config.listener_value(listener, name).and_then(|text| text.trim().parse::<i64>().ok());
        let mechanisms: Vec<Mechanism> = enabled_mechanisms(config, listener)
            .filter(|name| *name != GSSAPI)
            .map(|name| mechanism(config, listener, name, checker).map_err(|why| format!("listener {listener}: {why}")))
            .collect::<Result<_, _>>()?;
        if enabled_mechanisms(config, listener).next().is_none() {
            return Err(format!(
                "listener {listener}: sasl.enabled.mechanisms is empty, so no client could authenticate"
            ));
        }
        // Kafka's default is eight times the size of Active Directory's largest Kerberos token.
        let configured_size =
            number("sasl.server.max.receive.size").filter(|max_size| *max_size != KAFKA_DEFAULT_MAX_RECEIVE_SIZE);
        let delay = number("connection.failed.authentication.delay.ms").and_then(|delay| u64::try_from(delay).ok());
        Ok(Rules {
            mechanisms,
            kerberos: KerberosRules::of(config, listener)?.map(Arc::new),
            most_bytes: configured_size
                .and_then(|max_size| usize::try_from(max_size).ok())
                .unwrap_or(DEFAULT_MAX_RECEIVE_SIZE),
            refusal_delay: Duration::from_millis(delay.unwrap_or(100)),
        })
    }

    /// Returns whether OAUTHBEARER is enabled without signature verification.
    pub(super) fn accepts_unsigned_tokens(&self) -> bool {
        self.mechanisms
            .iter()
            .any(|mechanism| matches!(mechanism.way, CredentialSource::Bearer(BearerRules::Unsecured(_))))
    }

    /// Returns these rules without OAUTHBEARER.
    pub(super) fn without_tokens(&self) -> Rules {
        let copy = |mechanism: &Mechanism| {
            let way = match &mechanism.way {
                CredentialSource::Plain(users) => CredentialSource::Plain(users.clone()),
                CredentialSource::Scram(scram) => CredentialSource::Scram(*scram),
                CredentialSource::Bearer(_) => return None,
            };
            Some(Mechanism { way, ..*mechanism })
        };
        Rules {
            mechanisms: self.mechanisms.iter().filter_map(copy).collect(),
            kerberos: self.kerberos.clone(),
            ..*self
        }
    }

    /// Returns the names of the enabled mechanisms.
    pub(crate) fn mechanism_names(&self) -> impl Iterator<Item = &'static str> {
        self.kerberos.iter().map(|_| GSSAPI).chain(self.mechanisms.iter().map(|mechanism| mechanism.name))
    }

    /// Returns the enabled mechanism with this name.
    pub(crate) fn mechanism(&self, name: &str) -> Option<&Mechanism> {
        self.mechanisms.iter().find(|mechanism| mechanism.name == name)
    }
}

/// The current and former names of the handler class that verifies tokens with the provider's keys.
const JWKS_HANDLER_CLASSES: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
];

fn mechanism(
    config: &BrokerConfig,
    listener: &str,
    name: &str,
    checker: Option<&Arc<TokenChecker>>,
) -> Result<Mechanism, String> {
    if name != "OAUTHBEARER" {
        reject_handler(config, listener, name)?;
    }
    let (name, way) = match name {
        "OAUTHBEARER" => {
            let rules = bearer_rules(config, listener, handler_class(config, listener, name), checker)?;
            ("OAUTHBEARER", CredentialSource::Bearer(rules))
        }
        "PLAIN" => ("PLAIN", CredentialSource::Plain(plain_users(config, listener)?)),
        _ => match ScramMechanism::from_name(name) {
            Some(mechanism) => (mechanism.name(), CredentialSource::Scram(mechanism)),
            None => {
                return Err(format!(
                    "sasl.enabled.mechanisms includes the unknown mechanism {name}: use PLAIN, SCRAM-SHA-256, \
                     SCRAM-SHA-512, GSSAPI or OAUTHBEARER"
                ));
            }
        },
    };
    Ok(Mechanism { name, way, longest_session_ms: max_session_ms(config, listener, name) })
}

pub(super) fn enabled_mechanisms<'a>(
    config: &'a BrokerConfig,
    listener: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let names = config.listener_value(listener, "sasl.enabled.mechanisms").unwrap_or_default();
    names.split(',').map(str::trim).filter(|name| !name.is_empty())
}

fn mechanism_setting<'a>(config: &'a BrokerConfig, listener: &str, mechanism: &str, name: &str) -> Option<&'a str> {
    config.listener_value(listener, &format!("{}.{name}", mechanism.to_ascii_lowercase()))
}

fn handler_class<'a>(config: &'a BrokerConfig, listener: &str, mechanism: &str) -> Option<&'a str> {
    let class = mechanism_setting(config, listener, mechanism, "sasl.server.callback.handler.class");
    class.map(str::trim).filter(|class| !class.is_empty())
}

/// Fails if a Java class is configured to verify the credentials of a mechanism.
pub(super) fn reject_handler(config: &BrokerConfig, listener: &str, mechanism: &str) -> Result<(), String> {
    match handler_class(config, listener, mechanism) {
        Some(class) => Err(unsupported_handler(mechanism, class)),
        None => Ok(()),
    }
}

fn unsupported_handler(mechanism: &str, class: &str) -> String {
    let setting = format!("{}.sasl.server.callback.handler.class", mechanism.to_ascii_lowercase());
    format!("{setting}={class} is a Java class, which is not supported: {}", java_classes::advice(&setting, class))
}

/// Returns `connections.max.reauth.ms` of the mechanism or else of the listener, if it limits sessions.
pub(super) fn max_session_ms(config: &BrokerConfig, listener: &str, mechanism: &str) -> Option<i64> {
    let max_reauth = mechanism_setting(config, listener, mechanism, "connections.max.reauth.ms")
        .or_else(|| config.listener_value(listener, "connections.max.reauth.ms"));
    max_reauth.and_then(|text| text.trim().parse().ok()).filter(|ms| *ms > 0)
}

fn plain_users(config: &BrokerConfig, listener: &str) -> Result<PlainUsers, String> {
    let modules = login_modules(config, listener, "PLAIN", "PlainLoginModule")?;
    if modules.is_empty() {
        return Err(format!(
            "PLAIN has no users: set {}=org.apache.kafka.common.security.plain.PlainLoginModule required \
             user_NAME=\"PASSWORD\";",
            jaas_config_name(listener, "PLAIN")
        ));
    }
    let options = modules.iter().flat_map(|module| &module.options);
    let users = options.filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password.as_str())));
    PlainUsers::new(users)
        .ok_or_else(|| "cannot get random bytes from the operating system, which authentication requires".to_owned())
}

/// Chooses how a listener validates tokens. This is the only place that makes that choice.
fn bearer_rules(
    config: &BrokerConfig,
    listener: &str,
    handler: Option<&str>,
    checker: Option<&Arc<TokenChecker>>,
) -> Result<BearerRules, String> {
    match handler {
        Some(class) if !JWKS_HANDLER_CLASSES.contains(&class) => Err(unsupported_handler("OAUTHBEARER", class)),
        // A listener that has keys keeps verifying, whatever is changed dynamically.
        _ if checker.is_some() || verifies_signatures(config, listener) => {
            strimzi_options::check(config, listener)?;
            checker
                .map(|checker| BearerRules::Signed(Arc::clone(checker)))
                .ok_or_else(|| "enabling OAUTHBEARER signature verification requires a restart".to_owned())
        }
        _ => unsigned_tokens::rules(config, listener),
    }
}

/// Fails if OAUTHBEARER is enabled on a listener that has no keys, and cannot be used without them.
pub(super) fn check_without_keys(config: &BrokerConfig, listener: &str) -> Result<(), String> {
    if enables_tokens(config, listener) { mechanism(config, listener, "OAUTHBEARER", None).map(drop) } else { Ok(()) }
}

fn enables_tokens(config: &BrokerConfig, listener: &str) -> bool {
    enabled_mechanisms(config, listener).any(|name| name == "OAUTHBEARER")
}

/// Returns whether a listener that starts with this config fetches the keys of an identity provider.
pub(super) fn has_keys(config: &BrokerConfig, listener: &str) -> bool {
    enables_tokens(config, listener) && verifies_signatures(config, listener)
}

fn oauth_setting<'a>(config: &'a BrokerConfig, listener: &str, name: &str) -> Option<&'a str> {
    config.listener_value(listener, &format!("oauthbearer.{name}")).or_else(|| config.listener_value(listener, name))
}

/// Returns whether the tokens of a listener must be signed. Kafka ignores a JWKS URL unless the handler class is set too, and
/// then accepts forged tokens; here either setting is enough.
fn verifies_signatures(config: &BrokerConfig, listener: &str) -> bool {
    let setting = |name| oauth_setting(config, listener, name).map(str::trim).filter(|text| !text.is_empty());
    setting("sasl.oauthbearer.jwks.endpoint.url").is_some()
        || setting("sasl.server.callback.handler.class").is_some_and(|class| JWKS_HANDLER_CLASSES.contains(&class))
}

/// Fetches the identity provider's keys and returns the listener's token validator, or `None` if it does not verify
/// signatures.
///
/// # Errors
/// Fails if the config is invalid or the keys cannot be fetched.
pub(crate) async fn token_checker(config: &BrokerConfig, listener: &str) -> Result<Option<Arc<TokenChecker>>, String> {
    if !has_keys(config, listener) {
        return Ok(None);
    }
    let modules = login_modules(config, listener, "OAUTHBEARER", "OAuthBearerLoginModule")?;
    let options = modules.first().map(|module| module.options.clone()).unwrap_or_default();
    let get = |name: &str| oauth_setting(config, listener, name).map(str::to_owned);
    let checker = Sasl::token_checker(get, &options, |line| tracing::warn!("{line}")).await;
    checker.map(Some).map_err(|why| format!("listener {listener}: {why}"))
}

pub(super) fn jaas_config_name(listener: &str, mechanism: &str) -> String {
    format!("listener.name.{listener}.{mechanism}.sasl.jaas.config").to_ascii_lowercase()
}

/// Returns the login modules of a mechanism (`JaasContext.loadServerContext`): the one in its `sasl.jaas.config`, or
/// else those of `class` in the JAAS file that `KAFKA_OPTS` names.
pub(super) fn login_modules(
    config: &BrokerConfig,
    listener: &str,
    mechanism: &str,
    class: &str,
) -> Result<Vec<LoginModule>, String> {
    let setting = jaas_config_name(listener, mechanism);
    if let Some(text) = config.raw(&setting) {
        let modules = jaas::parse_setting(text).map_err(|why| format!("cannot parse {setting}: {why}"))?;
        return match &modules[..] {
            [module] if module.simple_name() == class => Ok(modules),
            [module] => Err(format!("{setting} has login module {}, expected {class}", module.class)),
            _ => Err(format!("{setting} has {} login modules, expected exactly one", modules.len())),
        };
    }
    let Some(file) = JaasFile::load()? else { return Ok(Vec::new()) };
    let section = file.modules(&[&format!("{}.KafkaServer", listener.to_ascii_lowercase()), "KafkaServer"])?;
    Ok(section.into_iter().filter(|module| module.simple_name() == class).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "listener.name.sasl_plaintext.plain.sasl.jaas.config=\
                         org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"a\" username=x;";

    fn rules(lines: &[&str]) -> Result<Rules, String> {
        let properties = logbus_model::Properties::parse_str(&lines.join("\n"));
        Rules::of(&BrokerConfig::from_properties(&properties).unwrap().0, "SASL_PLAINTEXT", None)
    }

    #[test]
    fn listener_enables_its_configured_mechanisms() {
        let own = "listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN, SCRAM-SHA-512";
        let found = rules(&["sasl.enabled.mechanisms=GSSAPI", own, PLAIN]).unwrap();
        assert_eq!(found.mechanisms.iter().map(|m| m.name).collect::<Vec<_>>(), ["PLAIN", "SCRAM-SHA-512"]);
        let CredentialSource::Plain(users) = &found.mechanism("PLAIN").unwrap().way else { panic!() };
        assert_eq!(users.check(b"\0alice\0a").as_deref(), Ok("alice"));
        assert!(users.check(b"\0x\0a").is_err() && found.mechanism("OAUTHBEARER").is_none());
        assert_eq!((found.most_bytes, found.refusal_delay.as_millis()), (65_536, 100));
        let max_size = |text: &str| {
            let size = format!("sasl.server.max.receive.size={text}");
            rules(&["sasl.enabled.mechanisms=PLAIN", PLAIN, &size]).unwrap().most_bytes
        };
        assert_eq!([max_size("524288"), max_size("1000000"), max_size("1000")], [65_536, 1_000_000, 1_000]);
    }

    #[test]
    fn max_reauth_ms_of_the_mechanism_overrides_that_of_the_listener() {
        let on = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256";
        let own = "listener.name.sasl_plaintext.plain.connections.max.reauth.ms=5";
        let found = rules(&[on, PLAIN, own, "connections.max.reauth.ms=7"]).unwrap();
        assert_eq!(found.mechanisms.iter().map(|m| m.longest_session_ms).collect::<Vec<_>>(), [Some(5), Some(7)]);
        assert_eq!(rules(&[on, PLAIN]).unwrap().mechanisms[0].longest_session_ms, None);
    }

    #[test]
    fn unsupported_configs_fail_with_a_clear_message() {
        let jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
        for (lines, expected) in [
            (vec!["sasl.enabled.mechanisms="], "is empty, so no client could authenticate"),
            (vec!["sasl.enabled.mechanisms=PLAIN"], "PLAIN has no users: set listener.name.sasl_plaintext.plain.sasl"),
            (vec!["sasl.enabled.mechanisms=CRAM-MD5"], "includes the unknown mechanism CRAM-MD5"),
            (vec!["sasl.enabled.mechanisms=OAUTHBEARER"], "to accept unsigned tokens for testing only"),
            (
                vec!["sasl.enabled.mechanisms=PLAIN", &format!("{jaas}=a.Other required user_a=secret;")],
                "has login module a.Other, expected PlainLoginModule",
            ),
            (
                vec!["sasl.enabled.mechanisms=PLAIN", &format!("{jaas}=a.PlainLoginModule required user_a=\"secret;")],
                "plain.sasl.jaas.config: a quote is not closed",
            ),
            (
                vec![
                    "sasl.enabled.mechanisms=SCRAM-SHA-256",
                    "listener.name.sasl_plaintext.scram-sha-256.sasl.server.callback.handler.class=a.B",
                ],
                "sasl.server.callback.handler.class=a.B is a Java class",
            ),
        ] {
            let why = rules(&lines).err().unwrap();
            assert!(why.starts_with("listener SASL_PLAINTEXT: ") && why.contains(expected), "{why}");
            assert!(!why.contains("secret"), "{why}");
        }
    }

    #[test]
    fn a_jwks_url_never_leaves_a_listener_accepting_unsigned_tokens() {
        let unsigned = [
            "sasl.enabled.mechanisms=OAUTHBEARER",
            "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=a.OAuthBearerLoginModule required \
             unsecuredLoginStringClaim_sub=admin;",
        ];
        assert!(rules(&unsigned).unwrap().accepts_unsigned_tokens());
        for prefix in ["", "listener.name.sasl_plaintext.", "listener.name.sasl_plaintext.oauthbearer."] {
            for setting in [
                format!("{prefix}sasl.oauthbearer.jwks.endpoint.url=https://idp.example/keys"),
                format!("{prefix}sasl.server.callback.handler.class={} ", JWKS_HANDLER_CLASSES[0]),
            ] {
                let error = rules(&[unsigned[0], unsigned[1], &setting]).err().unwrap();
                assert!(error.contains("signature verification requires a restart"), "{setting}: {error}");
            }
        }
    }
}
