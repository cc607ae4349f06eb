//! Verification of plaintext passwords from HTTP clients, which cannot use SASL.

use std::collections::HashMap;

use parking_lot::Mutex;

use super::rules::{CredentialSource, Rules};
use crate::runtime::broker::Broker;
use logbus_credentials::ScramCredential;
use logbus_model::{ScramMechanism, Uuid};

/// Maximum number of cached verified passwords.
const MAX_CACHED_PASSWORDS: usize = 1024;

/// The digest used to compare secrets without revealing where they differ.
const DIGEST: ScramMechanism = ScramMechanism::Sha256;

/// Verifies passwords and caches the correct ones. A SCRAM check takes milliseconds, and HTTP needs one for every
/// request.
pub struct Passwords {
    /// A random HMAC key, private to this process.
    key: Vec<u8>,
    /// Digests of verified passwords, keyed by the SCRAM stored key, which changes when the password does.
    verified: Mutex<HashMap<Vec<u8>, Vec<u8>>>,
}

impl Default for Passwords {
    fn default() -> Passwords {
        let key = [Uuid::random(), Uuid::random()].iter().flat_map(|id| id.0.to_be_bytes()).collect();
        Passwords { key, verified: Mutex::default() }
    }
}

impl Passwords {
    /// Returns whether this password was verified earlier and is still current. This is very cheap.
    pub fn are_known(&self, broker: &Broker, rules: &Rules, user: &str, password: &str) -> bool {
        let digest = self.digest(password.as_bytes());
        scram_mechanisms(rules).any(|mechanism| {
            let stored = credential(broker, mechanism, user).1.map(|credential| credential.stored_key);
            stored.is_some_and(|stored| self.verified.lock().get(&stored).is_some_and(|known| *known == digest))
        })
    }

    /// Verifies a password against each password-based mechanism of a listener. An unknown user takes as long as a
    /// known one.
    ///
    /// # Errors
    /// The reason for the failure, for the log.
    pub fn check(&self, broker: &Broker, rules: &Rules, user: &str, password: &str) -> Result<(), &'static str> {
        if user.is_empty() || user.contains('\0') || password.contains('\0') {
            return Err("the username is empty, or the username or password contains a NUL character");
        }
        for mechanism in &rules.mechanisms {
            if let CredentialSource::Plain(users) = &mechanism.way
                && users.check(format!("\0{user}\0{password}").as_bytes()).is_ok()
            {
                return Ok(());
            }
        }
        let mut is_known = false;
        for mechanism in scram_mechanisms(rules) {
            let (template, found) = credential(broker, mechanism, user);
            is_known |= found.is_some();
            let template = template.as_ref().map(|template| (&template.salt[..], template.iterations));
            let stored =
                found.unwrap_or_else(|| broker.logins.decoy_credential(&broker.cluster_id, mechanism, user, template));
            let derived = ScramCredential::of(mechanism, password.as_bytes(), stored.salt.clone(), stored.iterations);
            if self.digest(&derived.stored_key) == self.digest(&stored.stored_key) {
                let mut verified = self.verified.lock();
                if verified.len() >= MAX_CACHED_PASSWORDS {
                    verified.clear();
                }
                verified.insert(stored.stored_key, self.digest(password.as_bytes()));
                return Ok(());
            }
        }
        Err(if is_known { "wrong password" } else { "unknown user or wrong password" })
    }

    fn digest(&self, secret: &[u8]) -> Vec<u8> {
        DIGEST.hmac(&self.key, &[secret])
    }
}

fn scram_mechanisms(rules: &Rules) -> impl Iterator<Item = ScramMechanism> {
    rules.mechanisms.iter().filter_map(|mechanism| match mechanism.way {
        CredentialSource::Scram(mechanism) => Some(mechanism),
        CredentialSource::Plain(_) | CredentialSource::Bearer(_) => None,
    })
}

/// Returns any credential of the mechanism, as a template for decoys, and the user's credential if it exists.
fn credential(
    broker: &Broker,
    mechanism: ScramMechanism,
    user: &str,
) -> (Option<ScramCredential>, Option<ScramCredential>) {
    let image = broker.metadata.image();
    let mut template = None;
    let mut found = None;
    // Scan all credentials, so that timing does not reveal which users exist.
    for record in image.scram_credentials().filter(|record| record.mechanism == mechanism.code()) {
        template = template.or(Some(record));
        if record.name == user {
            found = Some(record);
        }
    }
    let convert = |record: &logbus_wire::records::metadata::UserScramCredentialRecord| ScramCredential {
        salt: record.salt.to_vec(),
        stored_key: record.stored_key.to_vec(),
        server_key: record.server_key.to_vec(),
        iterations: record.iterations,
    };
    (template.map(convert), found.map(convert))
}
