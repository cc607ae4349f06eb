//! Replaces a known password in the SCRAM credentials of the cluster.

use crate::runtime::broker::Broker;
use crate::runtime::security::origin::Origin;
use logbus_credentials::ScramCredential;
use logbus_model::{ScramMechanism, Uuid};
use logbus_wire::messages::alter_user_scram_credentials::{AlterUserScramCredentialsRequest, ScramCredentialUpsertion};

const MECHANISMS: [ScramMechanism; 2] = [ScramMechanism::Sha256, ScramMechanism::Sha512];

/// Returns whether a credential of `user` has this password.
pub fn is_stored(broker: &Broker, user: &str, password: &str) -> bool {
    MECHANISMS.into_iter().any(|mechanism| has_password(broker, mechanism, user, password))
}

/// Gives the password `new` to each credential of `user` that has the password `old`.
/// Returns whether there was such a credential.
///
/// # Errors
/// Returns the reason for which the controller did not make a change.
pub async fn replace(broker: &Broker, user: &str, old: &str, new: &str) -> Result<bool, String> {
    let origin = Origin::internal(&broker.config);
    let mut is_replaced = false;
    for mechanism in MECHANISMS {
        if !has_password(broker, mechanism, user, old) {
            continue;
        }

        // A request can change only one credential of a user.
        let reply = broker.controller.forward(&origin, request(mechanism, user, new)).await;
        let reply = reply.map_err(|refusal| refusal.text())?;
        if let Some(failed) = reply.answer.results.iter().find(|result| result.error_code != 0) {
            return Err(failed.error_message.clone().unwrap_or_default());
        }
        is_replaced = true;
    }
    Ok(is_replaced)
}

fn has_password(broker: &Broker, mechanism: ScramMechanism, user: &str, password: &str) -> bool {
    let image = broker.metadata.image();
    image.scram_credentials().filter(|stored| stored.name == user && stored.mechanism == mechanism.code()).any(
        |stored| {
            let derived = ScramCredential::of(mechanism, password.as_bytes(), stored.salt.to_vec(), stored.iterations);
            derived.stored_key[..] == stored.stored_key[..]
        },
    )
}

fn request(mechanism: ScramMechanism, user: &str, password: &str) -> AlterUserScramCredentialsRequest {
    let mut request = AlterUserScramCredentialsRequest::default();
    let salt: Vec<u8> = [Uuid::random(), Uuid::random()].iter().flat_map(|id| id.0.to_be_bytes()).collect();
    let iterations = ScramMechanism::MIN_ITERATIONS;
    let salted_password = mechanism.salted_password(password.as_bytes(), &salt, iterations);
    request.upsertions.push(ScramCredentialUpsertion {
        name: user.to_owned(),
        mechanism: mechanism.code(),
        iterations,
        salt: salt.into(),
        salted_password: salted_password.into(),
    });
    request
}
