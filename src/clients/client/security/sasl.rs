//! SASL authentication with SaslHandshake and SaslAuthenticate requests (KIP-43, KIP-152).
//!
//! This module and `oauth` depend on each other: OAUTHBEARER is selected here, and can sign its tokens with the AWS
//! credentials defined here.

mod aws;
mod kerberos;
mod renewal;

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

pub use self::aws::{aws_default_key, aws_service_defaults};
use self::kerberos::Kerberos;
use self::renewal::Renewal;
use super::jaas::{self, JaasFile, LoginModule};
use super::oauth::{self, TokenProvider};
use super::tls::host_of;
use crate::{ClientError, Properties, Result};
use logbus_credentials::oauth::{Bearer, TokenChecker};
use logbus_credentials::{Scram, aws as aws_credentials};
use logbus_kerberos::{Error as KerberosError, LOGIN_MODULE, Problem};
use logbus_model::{ErrorCode, ScramMechanism, base64_encode};
use logbus_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use logbus_wire::messages::sasl_handshake::SaslHandshakeRequest;
use logbus_wire::schema::Request;

pub(super) use aws::AwsAuthenticator;
pub(super) use logbus_config::system_property as java_property;

/// The reason why SASL authentication failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SaslFailure {
    /// The mechanism is not enabled on the listener. Holds the enabled mechanisms.
    #[error("the listener does not support this mechanism; it supports {}", .0.join(", "))]
    Mechanism(Vec<String>),
    /// The listener does not require SASL.
    #[error("the listener does not use SASL")]
    NotSasl,
    /// The broker rejected the credentials, or Kerberos has no ticket for it.
    #[error("{0}")]
    Refused(String),
    /// The broker's response violates the SASL mechanism.
    #[error("the broker could not be verified: {0}")]
    Dishonest(String),
}

impl SaslFailure {
    /// Returns a hint on what the operator can do.
    pub(crate) fn hint(&self) -> String {
        match self {
            SaslFailure::Mechanism(_) => "set sasl.mechanism to one that the listener supports".into(),
            SaslFailure::NotSasl => {
                "check the port, or set security.protocol=PLAINTEXT or SSL for this listener".into()
            }
            SaslFailure::Refused(words) if words.starts_with('{') => {
                "the broker rejected this token and logged the reason; check the token's audience and issuer, and \
                 the clocks on both sides"
                    .into()
            }
            SaslFailure::Refused(words) if let Some(problem) = Problem::in_text(words) => problem.hint().into(),
            SaslFailure::Refused(_) => {
                "check the username and password in sasl.jaas.config; `kafka-configs --describe --entity-type users` \
                 lists the users with SCRAM credentials"
                    .into()
            }
            SaslFailure::Dishonest(_) => "check that this address really belongs to the broker".into(),
        }
    }
}

/// A transport for SASL messages to a broker.
pub(crate) trait Carrier: Sync {
    /// Returns the broker's `host:port`.
    fn address(&self) -> &str;
    /// Sends a request and waits for its response.
    fn send<R: Request + Sync>(&self, request: &R) -> impl Future<Output = Result<R::Response>> + Send;
}

#[derive(Clone)]
enum Credentials {
    Plain { user: String, password: String },
    Scram { mechanism: ScramMechanism, user: String, password: String, by_token: bool },
    Bearer(TokenProvider),
    Aws(Arc<AwsAuthenticator>),
    Kerberos(Kerberos),
}

/// The client's SASL mechanism and credentials.
#[derive(Clone)]
pub struct Sasl {
    credentials: Credentials,
    /// Takes the place of `credentials` in a process that follows their changes.
    renewal: Option<Arc<Renewal>>,
}

impl fmt::Debug for Sasl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sasl").field(&self.mechanism()).finish()
    }
}

impl Sasl {
    const fn new(credentials: Credentials) -> Sasl {
        Sasl { credentials, renewal: None }
    }

    /// Reads the `sasl.*` configs.
    ///
    /// # Errors
    /// [`ClientError::Security`] for an unsupported mechanism or a missing login module.
    pub fn from_properties(properties: &Properties) -> Result<Sasl> {
        let name = properties.get("sasl.mechanism").unwrap_or("GSSAPI");
        let scram = ScramMechanism::from_name(name);
        if scram.is_none() && !["PLAIN", "GSSAPI", "OAUTHBEARER", "AWS_MSK_IAM"].contains(&name) {
            return Err(ClientError::Security(format!(
                "sasl.mechanism={name} is not supported: use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, GSSAPI, \
                 OAUTHBEARER or AWS_MSK_IAM"
            )));
        }
        if name == "GSSAPI" {
            let module = login_module(properties).map_err(|error| explain_missing_kerberos_login(error, properties))?;
            return Ok(Sasl::new(Credentials::Kerberos(Kerberos::new(properties, &module)?)));
        }
        if name == "OAUTHBEARER" {
            return TokenProvider::from_properties(properties).map(|tokens| Sasl::new(Credentials::Bearer(tokens)));
        }
        let module = login_module(properties)?;
        if name == "AWS_MSK_IAM" {
            return Ok(Sasl::new(Credentials::Aws(Arc::new(AwsAuthenticator::from_module(&module)))));
        }
        let option = |key: &str| {
            module
                .option(key)
                .map(str::to_owned)
                .ok_or_else(|| ClientError::Security(format!("the login module {} has no {key}", module.simple_name())))
        };
        let user = option("username")?;
        let password = option("password")?;
        Ok(Sasl::new(match scram {
            None => Credentials::Plain { user, password },
            Some(mechanism) => {
                let by_token = module.option("tokenauth").is_some_and(|text| text.eq_ignore_ascii_case("true"));
                Credentials::Scram { mechanism, user, password, by_token }
            }
        }))
    }

    /// Creates PLAIN or SCRAM credentials. Returns `None` for any other mechanism.
    pub fn with_password(mechanism: &str, user: &str, password: &str) -> Option<Sasl> {
        let user = user.to_owned();
        let password = password.to_owned();
        match ScramMechanism::from_name(mechanism) {
            Some(mechanism) => Some(Sasl::new(Credentials::Scram { mechanism, user, password, by_token: false })),
            None => (mechanism == "PLAIN").then_some(Sasl::new(Credentials::Plain { user, password })),
        }
    }

    /// Creates the token validator for an OAUTHBEARER listener with `sasl.oauthbearer.jwks.endpoint.url`. The
    /// provider's keys are fetched now, and refreshed until the validator is dropped.
    ///
    /// `get` returns the listener's configs by name. `options` are those of its login module, where `ssl.*` selects the
    /// trusted CAs. `log` is called when the provider becomes unavailable and when it recovers.
    ///
    /// # Errors
    /// [`ClientError`] for configs that Kafka also rejects, or if the initial keys cannot be fetched.
    pub async fn token_checker(
        get: impl Fn(&str) -> Option<String>,
        options: &BTreeMap<String, String>,
        log: impl Fn(&str) + Send + 'static,
    ) -> Result<Arc<TokenChecker>> {
        oauth::create_validator(get, options, log).await
    }

    /// Returns the name of the mechanism.
    pub fn mechanism(&self) -> &'static str {
        match &self.credentials {
            Credentials::Plain { .. } => "PLAIN",
            Credentials::Scram { mechanism, .. } => mechanism.name(),
            Credentials::Bearer(_) => "OAUTHBEARER",
            Credentials::Aws(_) => "AWS_MSK_IAM",
            Credentials::Kerberos(_) => "GSSAPI",
        }
    }

    /// Returns the username, if it is configured. With a token or a Kerberos ticket, the broker derives the name.
    pub fn user(&self) -> Option<&str> {
        match &self.credentials {
            Credentials::Plain { user, .. } | Credentials::Scram { user, by_token: false, .. } => Some(user),
            Credentials::Scram { .. } | Credentials::Bearer(_) | Credentials::Aws(_) | Credentials::Kerberos(_) => None,
        }
    }

    /// Returns the claims of the client's bearer token, if it has one that can be parsed.
    pub async fn token(&self) -> Option<Bearer> {
        match &self.credentials {
            Credentials::Bearer(tokens) => tokens.bearer().await,
            Credentials::Plain { .. } | Credentials::Scram { .. } | Credentials::Aws(_) | Credentials::Kerberos(_) => {
                None
            }
        }
    }

    /// Returns the credentials as the value of an HTTP `Authorization` header.
    ///
    /// # Errors
    /// [`ClientError::Security`] if no token is available or the mechanism has no HTTP equivalent.
    pub async fn authorization(&self) -> Result<String> {
        match &self.credentials {
            Credentials::Plain { user, password } | Credentials::Scram { user, password, .. } => {
                Ok(format!("Basic {}", base64_encode(format!("{user}:{password}").as_bytes())))
            }
            Credentials::Bearer(tokens) => {
                tokens.token().await.map(|token| format!("Bearer {token}")).map_err(ClientError::Security)
            }
            Credentials::Aws(_) | Credentials::Kerberos(_) => {
                Err(ClientError::Security(format!("{} cannot be used for HTTP authentication", self.mechanism())))
            }
        }
    }

    /// Describes the mechanism and the identity, without secrets.
    pub fn describe(&self) -> String {
        let who = match &self.credentials {
            Credentials::Plain { user, .. } | Credentials::Scram { user, by_token: false, .. } => {
                format!("user {user}")
            }
            Credentials::Scram { user, .. } => format!("delegation token {user}"),
            Credentials::Bearer(tokens) => tokens.describe(),
            Credentials::Aws(login) => login.describe(),
            Credentials::Kerberos(_) => "a Kerberos ticket".to_owned(),
        };
        format!("{who} with {}", self.mechanism())
    }

    /// Gets the token before connecting. That may take longer than a broker waits for the authentication.
    pub(crate) async fn prepare(&self, address: &str, timeout: Duration) -> Result<()> {
        let renewed = self.renewal.as_ref().map(|renewal| renewal.current());
        let prepared = match &renewed.as_deref().unwrap_or(self).credentials {
            Credentials::Bearer(tokens) => tokens.message(timeout).await,
            Credentials::Aws(login) => login.payload(host_of(address), timeout).await,
            Credentials::Plain { .. } | Credentials::Scram { .. } | Credentials::Kerberos(_) => return Ok(()),
        };
        prepared.map(drop).map_err(ClientError::Security)
    }

    /// Authenticates like [`Sasl::authenticate`], and waits at most `timeout` for an identity provider or a KDC.
    pub(crate) async fn authenticate_within(
        &self,
        broker: &impl Carrier,
        timeout: Duration,
    ) -> Result<Option<Duration>> {
        let Some(renewal) = &self.renewal else { return self.exchange(broker, timeout).await };
        let current = renewal.current();
        let result = current.exchange(broker, timeout).await;
        renewal.record(&current, broker.address(), result.as_ref().err());
        result
    }

    async fn exchange(&self, broker: &impl Carrier, timeout: Duration) -> Result<Option<Duration>> {
        let failed = |failure: SaslFailure| ClientError::Sasl {
            broker: broker.address().to_owned(),
            mechanism: self.mechanism(),
            failure,
        };
        let handshake = SaslHandshakeRequest { mechanism: self.mechanism().to_owned() };
        let response = broker.send(&handshake).await?;
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {}
            ErrorCode::UnsupportedSaslMechanism => return Err(failed(SaslFailure::Mechanism(response.mechanisms))),
            ErrorCode::IllegalSaslState => return Err(failed(SaslFailure::NotSasl)),
            other => return Err(failed(SaslFailure::Refused(other.message().to_owned()))),
        }
        let step = async |auth_bytes: Vec<u8>| -> Result<(Bytes, i64)> {
            let response = broker.send(&SaslAuthenticateRequest { auth_bytes: auth_bytes.into() }).await?;
            match ErrorCode::from_code(response.error_code) {
                ErrorCode::None => Ok((response.auth_bytes, response.session_lifetime_ms)),
                code => {
                    let words = response.error_message.filter(|text| !text.is_empty());
                    Err(failed(SaslFailure::Refused(words.unwrap_or_else(|| code.message().to_owned()))))
                }
            }
        };
        let unverified = |text: String| failed(SaslFailure::Dishonest(text));
        let lifetime = match &self.credentials {
            Credentials::Plain { user, password } => step(format!("\0{user}\0{password}").into_bytes()).await?.1,
            Credentials::Scram { mechanism, user, password, by_token } => {
                let extensions: &[(&str, &str)] = if *by_token { &[("tokenauth", "true")] } else { &[] };
                let scram = Scram::new(*mechanism, user, password, extensions);
                let mut scram = scram.ok_or_else(|| {
                    ClientError::Security("cannot get random bytes for SCRAM from the operating system".into())
                })?;
                let (first, _) = step(scram.first()).await?;
                let proof = scram.proof(&first).map_err(unverified)?;
                let (last, lifetime) = step(proof).await?;
                scram.check(&last).map_err(unverified)?;
                lifetime
            }
            Credentials::Bearer(tokens) => {
                let message = tokens.message(timeout).await.map_err(ClientError::Security)?;
                let (response, lifetime) = step(message).await?;
                if !response.is_empty() {
                    // The broker sent the error details. It fails the authentication in response to this dummy message
                    // (RFC 7628, 3.2.3).
                    let details = String::from_utf8_lossy(&response).into_owned();
                    step(vec![1]).await?;
                    return Err(failed(SaslFailure::Refused(details)));
                }
                lifetime
            }
            Credentials::Aws(login) => {
                let message = login.payload(host_of(broker.address()), timeout).await.map_err(ClientError::Security)?;
                let (response, lifetime) = step(message).await?;
                if !aws_credentials::is_acknowledged(&response) {
                    return Err(unverified("its response is not an Amazon MSK acknowledgement".into()));
                }
                lifetime
            }
            Credentials::Kerberos(login) => {
                let refused = |error: KerberosError| failed(SaslFailure::Refused(error.to_string()));
                let (exchange, ticket, tickets) = login.start(broker.address(), timeout).await.map_err(refused)?;
                let step = async |message| match step(message).await {
                    Err(ClientError::Sasl { failure: SaslFailure::Refused(words), .. }) => {
                        Err(refused(login.on_rejection(&tickets, &words).await))
                    }
                    other => other,
                };
                let unverified = |error: KerberosError| unverified(error.to_string());
                let (proof, _) = step(ticket).await?;
                let (mut exchange, message) = kerberos::verify_broker(exchange, proof).await.map_err(unverified)?;
                let (offer, _) = step(message).await?;
                step(exchange.select_layer(&offer).map_err(unverified)?).await?.1
            }
        };
        Ok(u64::try_from(lifetime).ok().filter(|ms| *ms > 0).map(Duration::from_millis))
    }
}

/// GSSAPI is the default, so a client without a JAAS config may want Kerberos, or may have forgotten `sasl.mechanism`.
fn explain_missing_kerberos_login(error: ClientError, properties: &Properties) -> ClientError {
    if properties.get("sasl.jaas.config").is_some() {
        return error;
    }
    let default = if properties.get("sasl.mechanism").is_none() { ", the default," } else { "" };
    ClientError::Security(format!(
        "{error}. For a ticket from kinit, sasl.mechanism=GSSAPI{default} needs \
         sasl.jaas.config=com.sun.security.auth.module.{LOGIN_MODULE} required useTicketCache=true;"
    ))
}

/// Returns the login module from `sasl.jaas.config`, or from the `KafkaClient` section of the file that `KAFKA_OPTS`
/// names.
pub(super) fn login_module(properties: &Properties) -> Result<LoginModule> {
    let invalid = |text: String| ClientError::Security(text);
    if let Some(text) = properties.get("sasl.jaas.config") {
        let mut modules =
            jaas::parse_setting(text).map_err(|error| invalid(format!("cannot parse sasl.jaas.config: {error}")))?;
        if modules.len() != 1 {
            return Err(invalid("sasl.jaas.config has more than one login module".into()));
        }
        return Ok(modules.remove(0));
    }
    module_from_file(JaasFile::load().map_err(invalid)?)
}

fn module_from_file(file: Option<JaasFile>) -> Result<LoginModule> {
    let invalid = |text: String| ClientError::Security(text);
    let missing = |path: &str| {
        invalid(format!(
            "Could not find a 'KafkaClient' entry in the JAAS configuration. System property \
             'java.security.auth.login.config' is {path}"
        ))
    };
    let file = file.ok_or_else(|| missing("not set"))?;
    file.modules(&["KafkaClient"]).map_err(invalid)?.into_iter().next().ok_or_else(|| missing(file.path()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sasl(pairs: &[(&str, &str)]) -> Result<Sasl> {
        let mut properties = Properties::default();
        pairs.iter().for_each(|(key, value)| properties.set(key, value));
        Sasl::from_properties(&properties)
    }

    #[test]
    fn a_mechanism_needs_a_login_module_with_its_options() {
        let error_for = |pairs: &[(&str, &str)]| sasl(pairs).unwrap_err().to_string();
        assert!(error_for(&[("sasl.mechanism", "CRAM-MD5")]).starts_with("sasl.mechanism=CRAM-MD5 is not supported"));
        assert!(error_for(&[]).contains("sasl.mechanism=GSSAPI, the default, needs sasl.jaas.config="));
        assert!(
            error_for(&[("sasl.jaas.config", "a.PlainLoginModule required;")])
                .ends_with("the default, needs the login module Krb5LoginModule, not PlainLoginModule")
        );
        assert!(
            error_for(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", "P required username=a;")])
                .contains("no password")
        );
        assert!(error_for(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", "P required")]).contains("cannot parse"));
        assert!(
            error_for(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", "P required; P required;")])
                .contains("more than one")
        );
        let good =
            sasl(&[("sasl.mechanism", "SCRAM-SHA-512"), ("sasl.jaas.config", "S required username=a password=b;")]);
        assert_eq!(format!("{:?}", good.unwrap()), "Sasl(\"SCRAM-SHA-512\")");
    }

    #[test]
    fn uses_the_kafka_client_section_of_a_jaas_file() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        std::fs::write(path, "KafkaServer { A required; };\nKafkaClient { B required username=u; };").unwrap();
        assert_eq!(module_from_file(JaasFile::read(path).ok()).unwrap().option("username"), Some("u"));
        std::fs::write(path, "KafkaServer { A required; };").unwrap();
        assert!(module_from_file(JaasFile::read(path).ok()).unwrap_err().to_string().contains("'KafkaClient'"));
    }
}
