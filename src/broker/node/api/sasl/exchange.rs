//! The SASL exchange of each mechanism, from the first client message to success or failure.

use super::bearer_message::BearerMessage;
use crate::runtime::broker::Broker;
use crate::runtime::security::authentication::{BearerRefusal, BearerRules, CredentialSource, Mechanism};
use logbus_credentials::{ClientFirst, ScramCredential, ScramServer};
use logbus_model::{ScramMechanism, TimestampMs};
use logbus_wire::records::metadata::UserScramCredentialRecord;

/// Maximum size of the SCRAM client-first message, whose name and nonce the exchange keeps several copies of.
const MAX_CLIENT_FIRST_BYTES: usize = 8 * 1024;

/// The state of an exchange.
pub(super) enum Exchange {
    /// Waiting for the first client message.
    Start,
    /// Waiting for the SCRAM client proof.
    Scram(Box<ScramServer>, Claim),
    /// The token was rejected, and the client must acknowledge the error (RFC 7628, section 3.2.3).
    TokenRejected(BearerRefusal),
}

/// The identity that a SCRAM client claims.
pub(super) struct Claim {
    /// The user or token owner, or `None` if the name is unknown.
    identity: Option<Identity>,
}

/// An identity that the exchange establishes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) user: String,
    /// Whether the client used a delegation token.
    pub(super) is_token: bool,
    /// Expiry time of the credential.
    pub(super) expires_at: Option<TimestampMs>,
}

/// The result of processing a client message.
pub(super) enum Step {
    /// A challenge that the client must respond to.
    Challenge(Vec<u8>),
    /// Authentication succeeded, with the final server message.
    Success(Identity, Vec<u8>),
}

/// An authentication failure.
#[derive(Clone, Debug, Default)]
pub(super) struct AuthFailure {
    /// The error message for the client. By default it reports invalid credentials.
    pub(super) client_message: Option<String>,
    /// The user that the client claimed to be, if that user exists.
    pub(super) user: Option<String>,
    /// The reason, for the log.
    pub(super) reason: String,
}

impl AuthFailure {
    pub(super) fn new(why: impl Into<String>) -> AuthFailure {
        AuthFailure { reason: why.into(), ..AuthFailure::default() }
    }
}

impl Exchange {
    /// Processes one client message.
    pub(super) fn step(&mut self, mechanism: &Mechanism, broker: &Broker, message: &[u8]) -> Result<Step, AuthFailure> {
        match (&*self, &mechanism.way) {
            (Exchange::Scram(server, claim), _) => {
                let user = claim.identity.as_ref().map(|identity| identity.user.clone());
                match (server.check(message), &claim.identity) {
                    (Ok(last), Some(identity)) => Ok(Step::Success(identity.clone(), last)),
                    (Err(why), Some(_)) => Err(AuthFailure { user, ..AuthFailure::new(why) }),
                    (_, None) => Err(AuthFailure::new("unknown user")),
                }
            }
            (Exchange::TokenRejected(refusal), _) if message == [1] => {
                Err(AuthFailure { client_message: Some(refusal.to_json()), ..AuthFailure::new(refusal.why.as_str()) })
            }
            (_, CredentialSource::Plain(users)) => match users.check(message) {
                Ok(user) => Ok(Step::Success(Identity { user, is_token: false, expires_at: None }, Vec::new())),
                Err(failure) => {
                    let why = failure.text.trim_start_matches("Authentication failed: ").to_owned();
                    Err(AuthFailure { reason: why, client_message: Some(failure.text), user: failure.user })
                }
            },
            (_, CredentialSource::Scram(mechanism)) => {
                let (server, claim) = begin_scram(broker, *mechanism, message)?;
                let first = server.first().to_vec();
                *self = Exchange::Scram(Box::new(server), claim);
                Ok(Step::Challenge(first))
            }
            (_, CredentialSource::Bearer(rules)) => match validate_bearer(rules, message)? {
                Ok(identity) => Ok(Step::Success(identity, Vec::new())),
                Err(refusal) => {
                    let reply = refusal.to_json().into_bytes();
                    *self = Exchange::TokenRejected(refusal);
                    Ok(Step::Challenge(reply))
                }
            },
        }
    }
}

/// Handles the SCRAM client-first message. An unknown user gets a challenge like any other, so that names cannot be
/// probed.
fn begin_scram(
    broker: &Broker,
    mechanism: ScramMechanism,
    message: &[u8],
) -> Result<(ScramServer, Claim), AuthFailure> {
    let message = Some(message).filter(|message| message.len() <= MAX_CLIENT_FIRST_BYTES);
    let client = message.and_then(ClientFirst::read);
    let client = client.ok_or_else(|| AuthFailure::new("the SCRAM client-first message is malformed"))?;
    if !client.authorization_id.is_empty() && client.authorization_id != client.name {
        let reply = "Authentication failed: Client requested an authorization id that is different from username";
        return Err(AuthFailure {
            client_message: Some(reply.to_owned()),
            ..AuthFailure::new("the authorization id differs from the user name")
        });
    }
    let found =
        if client.is_token { token(broker, mechanism, &client.name) } else { user(broker, mechanism, &client.name) };
    let (credential, claim) = match found {
        CredentialLookup::Known(credential, identity) => (credential, Claim { identity: Some(identity) }),
        CredentialLookup::Fake(credential) => (credential, Claim { identity: None }),
    };
    let server = ScramServer::new(mechanism, &client, credential);
    Ok((
        server.ok_or_else(|| {
            AuthFailure::new("cannot generate a SCRAM nonce: the system's random number generator failed")
        })?,
        claim,
    ))
}

enum CredentialLookup {
    Known(ScramCredential, Identity),
    Fake(ScramCredential),
}

fn user(broker: &Broker, mechanism: ScramMechanism, name: &str) -> CredentialLookup {
    let image = broker.metadata.image();
    let credentials = image.scram_credentials().filter(|credential| credential.mechanism == mechanism.code());
    find(credentials, name, |template| broker.logins.decoy_credential(&broker.cluster_id, mechanism, name, template))
}

/// Finds a user's credential. For any name it scans all credentials, copies one and generates a fake one, so that
/// timing does not reveal which users exist.
fn find<'a>(
    credentials: impl Iterator<Item = &'a UserScramCredentialRecord>,
    name: &str,
    make_fake: impl FnOnce(Option<(&[u8], i32)>) -> ScramCredential,
) -> CredentialLookup {
    let mut template = None;
    let mut found = None;
    for credential in credentials {
        template = template.or(Some(credential));
        if credential.name == name {
            found = Some(credential);
        }
    }
    let fake = make_fake(template.map(|template| (&template.salt[..], template.iterations)));
    let kept = found.or(template).map(|record| ScramCredential {
        salt: record.salt.to_vec(),
        stored_key: record.stored_key.to_vec(),
        server_key: record.server_key.to_vec(),
        iterations: record.iterations,
    });
    match (found, kept) {
        (Some(_), Some(own)) => {
            CredentialLookup::Known(own, Identity { user: name.to_owned(), is_token: false, expires_at: None })
        }
        _ => CredentialLookup::Fake(fake),
    }
}

/// Finds the credential of a delegation token, which authenticates as its owner until it expires.
fn token(broker: &Broker, mechanism: ScramMechanism, id: &str) -> CredentialLookup {
    let image = broker.metadata.image();
    let now = TimestampMs::now().0;
    let token = image.delegation_tokens().find(|token| token.token_id == id);
    // Kafka accepts an expired token until it is removed, and then closes the connection on the next request.
    let token = token.filter(|token| token.expiration_timestamp > now && token.max_timestamp > now);
    let found = token.and_then(|token| {
        let user = token.owner.split_once(':').map_or(token.owner.as_str(), |(_, name)| name);
        let ends = Some(TimestampMs(token.expiration_timestamp));
        Some((
            broker.logins.token_credential(mechanism, id)?,
            Identity { user: user.to_owned(), is_token: true, expires_at: ends },
        ))
    });
    match found {
        Some((credential, identity)) => CredentialLookup::Known(credential, identity),
        None => CredentialLookup::Fake(broker.logins.decoy_credential(&broker.cluster_id, mechanism, id, None)),
    }
}

/// Validates an OAUTHBEARER message and its token. The outer error is for a bad message, and the inner one for a
/// rejected token.
fn validate_bearer(rules: &BearerRules, message: &[u8]) -> Result<Result<Identity, BearerRefusal>, AuthFailure> {
    let message = BearerMessage::parse(message).map_err(AuthFailure::new)?;
    let bearer = match rules.validate(&message.token, TimestampMs::now()) {
        Ok(bearer) => bearer,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let wanted = &message.authorization_id;
    if !wanted.is_empty() && *wanted != bearer.name {
        let reply = format!(
            "Authentication failed: Client requested an authorization id ({wanted}) that is different from the token's \
             principal name ({})",
            bearer.name
        );
        return Err(AuthFailure {
            client_message: Some(reply),
            ..AuthFailure::new("the authorization id differs from the token's principal")
        });
    }
    Ok(Ok(Identity { user: bearer.name, is_token: false, expires_at: Some(bearer.ends) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_and_unknown_users_cost_the_same_work() {
        let record = |name: &str, salt: &'static [u8]| UserScramCredentialRecord {
            name: name.to_owned(),
            salt: salt.into(),
            iterations: 8192,
            ..UserScramCredentialRecord::default()
        };
        let known = [record("alice", b"one"), record("bob", b"two")];
        for (name, salt) in [("alice", Some(&b"one"[..])), ("bob", Some(b"two")), ("eve", None)] {
            let mut looked_at = 0;
            let mut made = Vec::new();
            let found = find(known.iter().inspect(|_| looked_at += 1), name, |template| {
                made.push(template.map(|(salt, iterations)| (salt.to_vec(), iterations)));
                ScramCredential { salt: Vec::new(), stored_key: Vec::new(), server_key: Vec::new(), iterations: 0 }
            });
            assert_eq!((looked_at, made), (2, vec![Some((b"one".to_vec(), 8192))]), "{name}");
            match found {
                CredentialLookup::Known(own, identity) => {
                    assert_eq!((Some(&own.salt[..]), identity.user.as_str()), (salt, name))
                }
                CredentialLookup::Fake(_) => assert_eq!(salt, None, "{name}"),
            }
        }
    }
}
