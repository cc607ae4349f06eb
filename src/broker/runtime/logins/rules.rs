//! How clients log in at a listener, from its settings.

use std::sync::Arc;
use std::time::Duration;

use super::bearer::BearerRules;
use logbus_client::security::{JaasFile, Sasl};
use logbus_config::BrokerConfig;
use logbus_credentials::PlainUsers;
use logbus_credentials::jaas::{self, LoginModule};
use logbus_credentials::oauth::TokenChecker;
use logbus_model::ScramMechanism;

/// The default of `sasl.server.max.receive.size`.
const KAFKAS_MOST: i64 = 524_288;
/// What a message of a login may have where nobody chose another bound: a connection makes the broker keep no more before
/// somebody is in.
const MOST_BYTES: usize = 64 * 1024;

/// The logins of a listener.
pub struct Rules {
    /// What is on, in the order of `sasl.enabled.mechanisms`.
    pub mechanisms: Vec<Mechanism>,
    /// `sasl.server.max.receive.size`.
    pub most_bytes: usize,
    /// `connection.failed.authentication.delay.ms`: guessing is to take time.
    pub refusal_delay: Duration,
}

/// A mechanism that is on.
pub struct Mechanism {
    /// Its name in SASL.
    pub name: &'static str,
    /// How it finds out who somebody is.
    pub way: Way,
    /// `connections.max.reauth.ms`: after this, a client has to log in again (KIP-368).
    pub longest_session_ms: Option<i64>,
}

/// How a mechanism finds out who somebody is.
pub enum Way {
    /// By the passwords in the settings.
    Plain(PlainUsers),
    /// By the credentials in the metadata.
    Scram(ScramMechanism),
    /// By tokens.
    Bearer(BearerRules),
}

impl Rules {
    /// Those of a listener; `checker` holds the keys of its identity provider, where it has one.
    ///
    /// # Errors
    /// What is wrong with its settings, in words.
    pub fn of(config: &BrokerConfig, listener: &str, checker: Option<&Arc<TokenChecker>>) -> Result<Rules, String> {
        let number = |name: &str| config.of_listener(listener, name).and_then(|text| text.trim().parse::<i64>().ok());
        let names = config.of_listener(listener, "sasl.enabled.mechanisms").unwrap_or_default();
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let mechanisms: Vec<Mechanism> = names
            .map(|name| mechanism(config, listener, name, checker).map_err(|why| format!("listener {listener}: {why}")))
            .collect::<Result<_, _>>()?;
        if mechanisms.is_empty() {
            return Err(format!("listener {listener}: sasl.enabled.mechanisms is empty, so that nobody could log in"));
        }
        // Kafka's default leaves room for what Kerberos sends, which nobody does here.
        let chosen = number("sasl.server.max.receive.size").filter(|most| *most != KAFKAS_MOST);
        let delay = number("connection.failed.authentication.delay.ms").and_then(|delay| u64::try_from(delay).ok());
        Ok(Rules {
            mechanisms,
            most_bytes: chosen.and_then(|most| usize::try_from(most).ok()).unwrap_or(MOST_BYTES),
            refusal_delay: Duration::from_millis(delay.unwrap_or(100)),
        })
    }

    /// Returns whether OAUTHBEARER is enabled without signature verification.
    pub(super) fn accepts_unsigned_tokens(&self) -> bool {
        self.mechanisms.iter().any(|mechanism| matches!(mechanism.way, Way::Bearer(BearerRules::Unsecured(_))))
    }

    /// A mechanism by its name.
    pub fn mechanism(&self, name: &str) -> Option<&Mechanism> {
        self.mechanisms.iter().find(|mechanism| mechanism.name == name)
    }
}

/// The class that checks tokens by the keys of their provider, by its new and its old name.
const BY_KEYS: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
];

fn mechanism(
    config: &BrokerConfig,
    listener: &str,
    name: &str,
    checker: Option<&Arc<TokenChecker>>,
) -> Result<Mechanism, String> {
    let prefix = name.to_ascii_lowercase();
    let of = |setting: &str| config.of_listener(listener, &format!("{prefix}.{setting}"));
    let handler = of("sasl.server.callback.handler.class").map(str::trim).filter(|class| !class.is_empty());
    let (name, way) = match name {
        "GSSAPI" => {
            return Err("sasl.enabled.mechanisms has GSSAPI, which needs Kerberos and is not supported: name some of \
                        PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER"
                .to_owned());
        }
        "OAUTHBEARER" => ("OAUTHBEARER", Way::Bearer(bearer(config, listener, handler, checker)?)),
        _ if handler.is_some() => {
            let class = handler.unwrap_or_default();
            return Err(format!(
                "{prefix}.sasl.server.callback.handler.class={class} is a Java class, and not supported"
            ));
        }
        "PLAIN" => ("PLAIN", Way::Plain(plain_users(config, listener)?)),
        _ => match ScramMechanism::from_name(name) {
            Some(mechanism) => (mechanism.name(), Way::Scram(mechanism)),
            None => {
                return Err(format!(
                    "sasl.enabled.mechanisms has {name}, which is none of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER"
                ));
            }
        },
    };
    let longest = of("connections.max.reauth.ms").or_else(|| config.of_listener(listener, "connections.max.reauth.ms"));
    let longest_session_ms = longest.and_then(|text| text.trim().parse().ok()).filter(|ms| *ms > 0);
    Ok(Mechanism { name, way, longest_session_ms })
}

fn plain_users(config: &BrokerConfig, listener: &str) -> Result<PlainUsers, String> {
    let modules = modules(config, listener, "PLAIN", "PlainLoginModule")?;
    if modules.is_empty() {
        return Err(format!(
            "PLAIN has no users: set {}=org.apache.kafka.common.security.plain.PlainLoginModule required \
             user_NAME=\"PASSWORD\";",
            setting_of(listener, "PLAIN")
        ));
    }
    let options = modules.iter().flat_map(|module| &module.options);
    let users = options.filter_map(|(name, password)| Some((name.strip_prefix("user_")?, password.as_str())));
    PlainUsers::new(users).ok_or_else(|| "the system gives no random bytes, which logins need".to_owned())
}

/// How tokens are judged: the one place where that is chosen.
fn bearer(
    config: &BrokerConfig,
    listener: &str,
    handler: Option<&str>,
    checker: Option<&Arc<TokenChecker>>,
) -> Result<BearerRules, String> {
    match handler {
        Some(class) if !BY_KEYS.contains(&class) => {
            Err(format!("oauthbearer.sasl.server.callback.handler.class={class} is a Java class, and not supported"))
        }
        // A listener that has keys keeps verifying, whatever is changed dynamically.
        _ if checker.is_some() || verifies_signatures(config, listener) => checker
            .map(|checker| BearerRules::Signed(Arc::clone(checker)))
            .ok_or_else(|| "OAUTHBEARER by the keys of an identity provider takes a restart to turn on".to_owned()),
        _ => {
            let modules = modules(config, listener, "OAUTHBEARER", "OAuthBearerLoginModule")?;
            let module = modules.first().ok_or_else(|| {
                format!(
                    "OAUTHBEARER takes tokens that nobody signed, which is for trials: to have that, set \
                     {}=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;",
                    setting_of(listener, "OAUTHBEARER")
                )
            })?;
            BearerRules::unsecured(module)
        }
    }
}

fn oauth_setting<'a>(config: &'a BrokerConfig, listener: &str, name: &str) -> Option<&'a str> {
    config.of_listener(listener, &format!("oauthbearer.{name}")).or_else(|| config.of_listener(listener, name))
}

/// Returns whether the tokens of a listener must be signed. Kafka ignores a JWKS URL unless the handler class is set too, and
/// then accepts forged tokens; here either setting is enough.
fn verifies_signatures(config: &BrokerConfig, listener: &str) -> bool {
    let setting = |name| oauth_setting(config, listener, name).map(str::trim).filter(|text| !text.is_empty());
    setting("sasl.oauthbearer.jwks.endpoint.url").is_some()
        || setting("sasl.server.callback.handler.class").is_some_and(|class| BY_KEYS.contains(&class))
}

/// What checks the tokens of a listener by the keys of their provider, which are fetched now; `None` where nobody asks for that.
///
/// # Errors
/// What is wrong with its settings, or that the provider gives no keys.
pub async fn token_checker(config: &BrokerConfig, listener: &str) -> Result<Option<Arc<TokenChecker>>, String> {
    let mechanisms = config.of_listener(listener, "sasl.enabled.mechanisms").unwrap_or_default();
    if !mechanisms.split(',').any(|name| name.trim() == "OAUTHBEARER") || !verifies_signatures(config, listener) {
        return Ok(None);
    }
    let modules = modules(config, listener, "OAUTHBEARER", "OAuthBearerLoginModule")?;
    let options = modules.first().map(|module| module.options.clone()).unwrap_or_default();
    let get = |name: &str| oauth_setting(config, listener, name).map(str::to_owned);
    let checker = Sasl::token_checker(get, &options, |line| tracing::warn!("{line}")).await;
    checker.map(Some).map_err(|why| format!("listener {listener}: {why}"))
}

fn setting_of(listener: &str, mechanism: &str) -> String {
    format!("listener.name.{listener}.{mechanism}.sasl.jaas.config").to_ascii_lowercase()
}

/// The login modules of a mechanism (`JaasContext.loadServerContext`): the one of its setting, or else those of that class in
/// the file that `KAFKA_OPTS` names.
fn modules(config: &BrokerConfig, listener: &str, mechanism: &str, class: &str) -> Result<Vec<LoginModule>, String> {
    let setting = setting_of(listener, mechanism);
    if let Some(text) = config.raw(&setting) {
        let modules = jaas::parse_setting(text).map_err(|why| format!("{setting} cannot be read: {why}"))?;
        return match &modules[..] {
            [module] if module.simple_name() == class => Ok(modules),
            [module] => Err(format!("{setting} names {}, where {class} is expected", module.class)),
            _ => Err(format!("{setting} has {} login modules, where one is expected", modules.len())),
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
    fn a_listener_has_the_mechanisms_of_its_settings() {
        let own = "listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN, SCRAM-SHA-512";
        let found = rules(&["sasl.enabled.mechanisms=GSSAPI", own, PLAIN]).unwrap();
        assert_eq!(found.mechanisms.iter().map(|m| m.name).collect::<Vec<_>>(), ["PLAIN", "SCRAM-SHA-512"]);
        let Way::Plain(users) = &found.mechanism("PLAIN").unwrap().way else { panic!() };
        assert_eq!(users.check(b"\0alice\0a").as_deref(), Ok("alice"));
        assert!(users.check(b"\0x\0a").is_err() && found.mechanism("OAUTHBEARER").is_none());
        assert_eq!((found.most_bytes, found.refusal_delay.as_millis()), (65_536, 100));
        let most = |text: &str| {
            let size = format!("sasl.server.max.receive.size={text}");
            rules(&["sasl.enabled.mechanisms=PLAIN", PLAIN, &size]).unwrap().most_bytes
        };
        assert_eq!([most("524288"), most("1000000"), most("1000")], [65_536, 1_000_000, 1_000]);
    }

    #[test]
    fn the_longest_session_is_that_of_the_mechanism_or_of_the_listener() {
        let on = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256";
        let own = "listener.name.sasl_plaintext.plain.connections.max.reauth.ms=5";
        let found = rules(&[on, PLAIN, own, "connections.max.reauth.ms=7"]).unwrap();
        assert_eq!(found.mechanisms.iter().map(|m| m.longest_session_ms).collect::<Vec<_>>(), [Some(5), Some(7)]);
        assert_eq!(rules(&[on, PLAIN]).unwrap().mechanisms[0].longest_session_ms, None);
    }

    #[test]
    fn what_cannot_be_served_is_said_in_a_sentence() {
        let jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
        for (lines, said) in [
            (vec![], "GSSAPI, which needs Kerberos"),
            (vec!["sasl.enabled.mechanisms=PLAIN"], "PLAIN has no users: set listener.name.sasl_plaintext.plain.sasl"),
            (vec!["sasl.enabled.mechanisms=CRAM-MD5"], "has CRAM-MD5, which is none of PLAIN"),
            (vec!["sasl.enabled.mechanisms=OAUTHBEARER"], "takes tokens that nobody signed"),
            (
                vec!["sasl.enabled.mechanisms=PLAIN", &format!("{jaas}=a.Other required user_a=secret;")],
                "names a.Other, where PlainLoginModule is expected",
            ),
            (
                vec!["sasl.enabled.mechanisms=PLAIN", &format!("{jaas}=a.PlainLoginModule required user_a=\"secret;")],
                "sasl.jaas.config cannot be read: a quote is not closed",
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
            assert!(why.starts_with("listener SASL_PLAINTEXT: ") && why.contains(said), "{why}");
            assert!(!why.contains("secret"), "{why}");
        }
    }

    #[test]
    fn a_jwks_url_never_leaves_a_listener_accepting_unsigned_tokens() {
        let unsigned = [
            "sasl.enabled.mechanisms=OAUTHBEARER",
            "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=a.OAuthBearerLoginModule required;",
        ];
        assert!(rules(&unsigned).unwrap().accepts_unsigned_tokens());
        for prefix in ["", "listener.name.sasl_plaintext.", "listener.name.sasl_plaintext.oauthbearer."] {
            for setting in [
                format!("{prefix}sasl.oauthbearer.jwks.endpoint.url=https://idp.example/keys"),
                format!("{prefix}sasl.server.callback.handler.class={} ", BY_KEYS[0]),
            ] {
                let error = rules(&[unsigned[0], unsigned[1], &setting]).err().unwrap();
                assert!(error.contains("by the keys of an identity provider"), "{setting}: {error}");
            }
        }
    }
}
