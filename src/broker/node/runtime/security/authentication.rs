//! Authentication config and credentials for each listener.
//!
//! `rules` reads the config, `bearer` validates OAUTHBEARER tokens, `kerberos` verifies tickets, `passwords` verifies
//! plaintext passwords, `stored_passwords` replaces a known SCRAM password, `unsigned_tokens` decides where tokens may
//! lack a signature, and `stats` counts authentications and logs failures. The SASL exchange with a client is in the
//! `api` layer.

mod bearer;
mod kerberos;
mod passwords;
mod rules;
mod stats;
pub mod stored_passwords;
mod strimzi_options;
pub(crate) mod unsigned_tokens;

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

pub use self::bearer::{Bearer, BearerRefusal, BearerRules};
pub(crate) use self::kerberos::{AcceptedTicket, GSSAPI, KerberosRules};
pub use self::passwords::Passwords;
pub use self::rules::{CredentialSource, Mechanism, Rules};
use self::rules::{check_without_keys, token_checker};
pub use self::stats::{AuthenticationStats, LoginCounts, Outcome, Refused};
use logbus_config::{BrokerConfig, SecurityProtocol};
use logbus_credentials::ScramCredential;
use logbus_credentials::oauth::TokenChecker;
use logbus_model::{CollectRows as _, ScramMechanism, Uuid};

/// Maximum number of cached delegation token credentials. Each takes a few milliseconds to derive.
const MAX_CACHED_TOKENS: usize = 1024;

/// The config and credentials used to authenticate clients.
pub struct Authenticator {
    cached: ArcSwap<CachedRules>,
    /// Token validators with the identity providers' keys, by listener.
    checkers: HashMap<String, Arc<TokenChecker>>,
    /// Authentication counters and failure logging.
    pub tally: AuthenticationStats,
    /// `delegation.token.secret.key`. Delegation tokens are disabled without it.
    token_secret: Option<TokenSecret>,
    token_credentials: Mutex<HashMap<(String, i8), ScramCredential>>,
}

/// The rules of each listener, and the config that they were built from.
struct CachedRules {
    config: Option<Arc<BrokerConfig>>,
    rules: BTreeMap<String, Arc<Rules>>,
}

impl fmt::Debug for Authenticator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logins").field("tally", &self.tally).finish_non_exhaustive()
    }
}

/// `delegation.token.secret.key`, from which the HMACs of delegation tokens are derived.
#[derive(Clone)]
pub(crate) struct TokenSecret(Arc<str>);

impl TokenSecret {
    pub(crate) fn from_config(config: &BrokerConfig) -> Option<TokenSecret> {
        config.raw("delegation.token.secret.key").filter(|key| !key.is_empty()).map(|key| TokenSecret(key.into()))
    }

    pub(crate) fn hmac(&self, token_id: &str) -> Vec<u8> {
        ScramMechanism::Sha512.hmac(self.0.as_bytes(), &[token_id.as_bytes()])
    }
}

impl std::fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("[hidden]")
    }
}

impl Authenticator {
    /// Builds the authenticator from the broker config, fetches the keys of identity providers, and checks the keytabs.
    ///
    /// # Errors
    /// Returns a message that describes the invalid config or the provider's failure.
    pub(crate) async fn begin(config: &BrokerConfig) -> Result<Authenticator, String> {
        let authenticator = Authenticator::from_config(config).await?;
        for (listener, rules) in authenticator.kerberos_listeners() {
            let checked = rules.check_keytab().await;
            checked.map_err(|error| format!("listener {listener}: {error}; {}", error.problem.hint()))?;
        }
        Ok(authenticator)
    }

    /// Returns the listeners that enable GSSAPI.
    pub(crate) fn kerberos_listeners(&self) -> Vec<(String, Arc<KerberosRules>)> {
        let cached = self.cached.load();
        cached.rules.iter().filter_map(|(name, rules)| Some((name.clone(), rules.kerberos.clone()?))).collect()
    }

    /// Like [`Authenticator::begin`], but does not check the keytabs.
    pub(crate) async fn from_config(config: &BrokerConfig) -> Result<Authenticator, String> {
        let mut checkers = HashMap::new();
        let mut rules = BTreeMap::new();
        for name in sasl_listeners(config) {
            let checker = token_checker(config, name).await?;
            rules.insert(name.to_owned(), Arc::new(Rules::of(config, name, checker.as_ref())?));
            checkers.extend(checker.map(|checker| (name.to_owned(), checker)));
        }
        Ok(Authenticator {
            cached: ArcSwap::from_pointee(CachedRules { config: None, rules }),
            checkers,
            tally: AuthenticationStats::default(),
            token_secret: TokenSecret::from_config(config),
            token_credentials: Mutex::default(),
        })
    }

    /// Returns the rules of a listener, including dynamic configs, or `None` if it does not use SASL.
    pub fn listener_rules(&self, config: &Arc<BrokerConfig>, listener: &str) -> Option<Arc<Rules>> {
        let cached = self.cached.load();
        let known = cached.rules.get(listener)?;
        if cached.config.as_ref().is_some_and(|from| Arc::ptr_eq(from, config)) {
            return Some(known.clone());
        }
        let rebuild = |(listener, old): (&String, &Arc<Rules>)| {
            let rules = Rules::of(config, listener, self.checkers.get(listener)).map(Arc::new).unwrap_or_else(|why| {
                let why = config.redact("sasl.", why);
                if old.accepts_unsigned_tokens() && check_without_keys(config, listener).is_err() {
                    tracing::error!("{why}; OAUTHBEARER is disabled on this listener until then");
                    return Arc::new(old.without_tokens());
                }
                tracing::warn!("{why}; the previous settings stay in effect");
                old.clone()
            });
            if rules.accepts_unsigned_tokens() && !old.accepts_unsigned_tokens() {
                tracing::warn!("{}", unsigned_tokens::warning(listener));
            }
            (listener.clone(), rules)
        };
        let rules: BTreeMap<String, Arc<Rules>> = cached.rules.iter().map(rebuild).to_map();
        let found = rules.get(listener).cloned();
        self.cached.store(Arc::new(CachedRules { config: Some(Arc::clone(config)), rules }));
        found
    }

    /// Returns whether delegation tokens are enabled.
    pub(crate) const fn has_tokens(&self) -> bool {
        self.token_secret.is_some()
    }

    /// Returns the HMAC of a delegation token, which its owner and renewers use to identify it. Returns `None` if no
    /// secret key is set.
    pub(crate) fn token_hmac(&self, id: &str) -> Option<Vec<u8>> {
        Some(self.token_secret.as_ref()?.hmac(id))
    }

    /// Returns the SCRAM credential of a delegation token. Its password is the base64 text of its HMAC.
    pub(crate) fn token_credential(&self, mechanism: ScramMechanism, id: &str) -> Option<ScramCredential> {
        let key = (id.to_owned(), mechanism.code());
        if let Some(known) = self.token_credentials.lock().get(&key) {
            return Some(known.clone());
        }
        let password = logbus_model::base64_encode(&self.token_hmac(id)?);
        let salt = [Uuid::random(), Uuid::random()].iter().flat_map(|id| id.0.to_be_bytes()).collect();
        let credential = ScramCredential::of(mechanism, password.as_bytes(), salt, ScramMechanism::MIN_ITERATIONS);
        let mut cache = self.token_credentials.lock();
        if cache.len() >= MAX_CACHED_TOKENS {
            cache.clear();
        }
        cache.insert(key, credential.clone());
        Some(credential)
    }

    /// Returns a decoy credential for a user that does not exist. It is the same on all nodes and across restarts.
    pub(crate) fn decoy_credential(
        &self,
        cluster_id: &str,
        mechanism: ScramMechanism,
        name: &str,
        template: Option<(&[u8], i32)>,
    ) -> ScramCredential {
        let secret = [cluster_id, self.token_secret.as_ref().map_or("", |secret| &secret.0)].concat();
        ScramCredential::for_unknown_user(mechanism, secret.as_bytes(), name, template)
    }
}

/// Returns the names of the listeners that use SASL, including that of the admin daemon.
fn sasl_listeners(config: &BrokerConfig) -> impl Iterator<Item = &str> {
    let uses_sasl = |protocol| matches!(protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl);
    let listeners = config.listeners().iter().chain(config.admin_own_listener());
    listeners.filter(move |listener| uses_sasl(listener.protocol)).map(|listener| listener.name.as_str())
}
