//! The SASL exchange of each mechanism, from the first client message to success or failure.

use super::bearer_message::BearerMessage;
use crate::runtime::broker::Broker;
use crate::runtime::logins::{BearerRefusal, BearerRules, Mechanism, Way};
use logbus_credentials::{ClientFirst, ScramCredential, ScramServer};
use logbus_model::{ScramMechanism, TimestampMs};
use logbus_wire::records::metadata::UserScramCredentialRecord;

/// Maximum size of the SCRAM client-first message, whose name and nonce the exchange keeps several copies of.
const MOST_OF_SCRAM: usize = 8 * 1024;

/// The state of an exchange.
pub(super) enum Exchange {
    /// Waiting for the first client message.
    Begun,
    /// Waiting for the SCRAM client proof.
    Scram(Box<ScramServer>, Claim),
    /// The token was rejected, and the client must acknowledge the error (RFC 7628, section 3.2.3).
    Refused(BearerRefusal),
}

/// The identity that a SCRAM client claims.
pub(super) struct Claim {
    /// The user or token owner, or `None` if the name is unknown.
    proof: Option<Proof>,
}

/// An identity that the exchange establishes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Proof {
    pub(super) user: String,
    /// Whether the client used a delegation token.
    pub(super) is_token: bool,
    /// Expiry time of the credential.
    pub(super) ends: Option<TimestampMs>,
}

/// The result of processing a client message.
pub(super) enum Step {
    /// A challenge that the client must respond to.
    Ask(Vec<u8>),
    /// Authentication succeeded, with the final server message.
    Proved(Proof, Vec<u8>),
}

/// An authentication failure.
#[derive(Clone, Debug, Default)]
pub(super) struct Refusal {
    /// The error message for the client. By default it reports invalid credentials.
    pub(super) told: Option<String>,
    /// The user that the client claimed to be, if that user exists.
    pub(super) user: Option<String>,
    /// The reason, for the log.
    pub(super) why: String,
}

impl Refusal {
    pub(super) fn new(why: impl Into<String>) -> Refusal {
        Refusal { why: why.into(), ..Refusal::default() }
    }
}

impl Exchange {
    /// Processes one client message.
    pub(super) fn step(&mut self, mechanism: &Mechanism, broker: &Broker, message: &[u8]) -> Result<Step, Refusal> {
        match (&*self, &mechanism.way) {
            (Exchange::Scram(server, claim), _) => {
                let user = claim.proof.as_ref().map(|proof| proof.user.clone());
                match (server.check(message), &claim.proof) {
                    (Ok(last), Some(proof)) => Ok(Step::Proved(proof.clone(), last)),
                    (Err(why), Some(_)) => Err(Refusal { user, ..Refusal::new(why) }),
                    (_, None) => Err(Refusal::new("unknown user")),
                }
            }
            (Exchange::Refused(refusal), _) if message == [1] => {
                Err(Refusal { told: Some(refusal.to_json()), ..Refusal::new(refusal.why.as_str()) })
            }
            (_, Way::Plain(users)) => match users.check(message) {
                Ok(user) => Ok(Step::Proved(Proof { user, is_token: false, ends: None }, Vec::new())),
                Err(no) => {
                    let why = no.text.trim_start_matches("Authentication failed: ").to_owned();
                    Err(Refusal { why, told: Some(no.text), user: no.user })
                }
            },
            (_, Way::Scram(mechanism)) => {
                let (server, claim) = begin_scram(broker, *mechanism, message)?;
                let first = server.first().to_vec();
                *self = Exchange::Scram(Box::new(server), claim);
                Ok(Step::Ask(first))
            }
            (_, Way::Bearer(rules)) => match judge(rules, message)? {
                Ok(proof) => Ok(Step::Proved(proof, Vec::new())),
                Err(refusal) => {
                    let told = refusal.to_json().into_bytes();
                    *self = Exchange::Refused(refusal);
                    Ok(Step::Ask(told))
                }
            },
        }
    }
}

/// Handles the SCRAM client-first message. An unknown user gets a challenge like any other, so that names cannot be
/// probed.
fn begin_scram(broker: &Broker, mechanism: ScramMechanism, message: &[u8]) -> Result<(ScramServer, Claim), Refusal> {
    let message = Some(message).filter(|message| message.len() <= MOST_OF_SCRAM);
    let client = message.and_then(ClientFirst::read);
    let client = client.ok_or_else(|| Refusal::new("the SCRAM client-first message is malformed"))?;
    if !client.authorization_id.is_empty() && client.authorization_id != client.name {
        let told = "Authentication failed: Client requested an authorization id that is different from username";
        return Err(Refusal {
            told: Some(told.to_owned()),
            ..Refusal::new("the authorization id differs from the user name")
        });
    }
    let found =
        if client.is_token { token(broker, mechanism, &client.name) } else { user(broker, mechanism, &client.name) };
    let (credential, claim) = match found {
        Found::Known(credential, proof) => (credential, Claim { proof: Some(proof) }),
        Found::MadeUp(credential) => (credential, Claim { proof: None }),
    };
    let server = ScramServer::new(mechanism, &client, credential);
    Ok((
        server.ok_or_else(|| {
            Refusal::new("cannot generate a SCRAM nonce: the system's random number generator failed")
        })?,
        claim,
    ))
}

enum Found {
    Known(ScramCredential, Proof),
    MadeUp(ScramCredential),
}

fn user(broker: &Broker, mechanism: ScramMechanism, name: &str) -> Found {
    let image = broker.metadata.image();
    let credentials = image.scram_credentials().filter(|credential| credential.mechanism == mechanism.code());
    find(credentials, name, |like| broker.logins.made_up(&broker.cluster_id, mechanism, name, like))
}

/// Finds a user's credential. For any name it scans all credentials, copies one and generates a fake one, so that
/// timing does not reveal which users exist.
fn find<'a>(
    credentials: impl Iterator<Item = &'a UserScramCredentialRecord>,
    name: &str,
    make_up: impl FnOnce(Option<(&[u8], i32)>) -> ScramCredential,
) -> Found {
    let (mut like, mut found) = (None, None);
    for credential in credentials {
        like = like.or(Some(credential));
        if credential.name == name {
            found = Some(credential);
        }
    }
    let made_up = make_up(like.map(|like| (&like.salt[..], like.iterations)));
    let kept = found.or(like).map(|record| ScramCredential {
        salt: record.salt.to_vec(),
        stored_key: record.stored_key.to_vec(),
        server_key: record.server_key.to_vec(),
        iterations: record.iterations,
    });
    match (found, kept) {
        (Some(_), Some(own)) => Found::Known(own, Proof { user: name.to_owned(), is_token: false, ends: None }),
        _ => Found::MadeUp(made_up),
    }
}

/// Finds the credential of a delegation token, which authenticates as its owner until it expires.
fn token(broker: &Broker, mechanism: ScramMechanism, id: &str) -> Found {
    let (image, now) = (broker.metadata.image(), TimestampMs::now().0);
    let token = image.delegation_tokens().find(|token| token.token_id == id);
    // Kafka accepts an expired token until it is removed, and then closes the connection on the next request.
    let token = token.filter(|token| token.expiration_timestamp > now && token.max_timestamp > now);
    let found = token.and_then(|token| {
        let user = token.owner.split_once(':').map_or(token.owner.as_str(), |(_, name)| name);
        let ends = Some(TimestampMs(token.expiration_timestamp));
        Some((broker.logins.token_credential(mechanism, id)?, Proof { user: user.to_owned(), is_token: true, ends }))
    });
    match found {
        Some((credential, proof)) => Found::Known(credential, proof),
        None => Found::MadeUp(broker.logins.made_up(&broker.cluster_id, mechanism, id, None)),
    }
}

/// Validates an OAUTHBEARER message and its token. The outer error is for a bad message, and the inner one for a
/// rejected token.
fn judge(rules: &BearerRules, message: &[u8]) -> Result<Result<Proof, BearerRefusal>, Refusal> {
    let message = BearerMessage::read(message).map_err(Refusal::new)?;
    let bearer = match rules.judge(&message.token, TimestampMs::now()) {
        Ok(bearer) => bearer,
        Err(refusal) => return Ok(Err(refusal)),
    };
    let wanted = &message.authorization_id;
    if !wanted.is_empty() && *wanted != bearer.name {
        let told = format!(
            "Authentication failed: Client requested an authorization id ({wanted}) that is different from the token's \
             principal name ({})",
            bearer.name
        );
        return Err(Refusal {
            told: Some(told),
            ..Refusal::new("the authorization id differs from the token's principal")
        });
    }
    Ok(Ok(Proof { user: bearer.name, is_token: false, ends: Some(bearer.ends) }))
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
            let (mut looked_at, mut made) = (0, Vec::new());
            let found = find(known.iter().inspect(|_| looked_at += 1), name, |like| {
                made.push(like.map(|(salt, iterations)| (salt.to_vec(), iterations)));
                ScramCredential { salt: Vec::new(), stored_key: Vec::new(), server_key: Vec::new(), iterations: 0 }
            });
            assert_eq!((looked_at, made), (2, vec![Some((b"one".to_vec(), 8192))]), "{name}");
            match found {
                Found::Known(own, proof) => assert_eq!((Some(&own.salt[..]), proof.user.as_str()), (salt, name)),
                Found::MadeUp(_) => assert_eq!(salt, None, "{name}"),
            }
        }
    }
}
