//! Describes, sets and deletes SCRAM credentials (KIP-554).

use bytes::Bytes;
use serde::Serialize;

use crate::{Refusal, Result};
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::{ErrorCode, ScramMechanism, Uuid};
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use logbus_wire::messages::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};

/// The name of a mechanism that this build does not know.
pub(crate) const UNKNOWN_MECHANISM: &str = "UNKNOWN";

/// A user and their SCRAM credentials.
#[derive(Clone, Debug, Serialize)]
pub struct User {
    /// The name.
    pub name: String,
    /// The credentials, or the error from describing them.
    #[serde(skip)]
    pub credentials: Result<Vec<Credential>, Refusal>,
}

/// A credential without its secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Credential {
    /// `SCRAM-SHA-256` or `SCRAM-SHA-512`.
    pub mechanism: &'static str,
    /// The iteration count.
    pub iterations: i32,
}

/// A change to a user's credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets the password for a mechanism.
    Set {
        /// The mechanism.
        mechanism: ScramMechanism,
        /// The iteration count.
        iterations: i32,
        /// The password. Only its salted hash is sent.
        password: Vec<u8>,
    },
    /// Deletes the credential for a mechanism.
    Delete(ScramMechanism),
}

/// Describes the credentials of `users`, or of all users. Users without credentials are omitted.
pub async fn describe(cluster: &Cluster, users: &[String]) -> Result<Vec<User>> {
    // An empty list means all users, as null does. Kafka never responds when it denies a request with null.
    let users = Some(users.iter().map(|name| UserName { name: name.clone() }).collect());
    let request = DescribeUserScramCredentialsRequest { users };
    let response = cluster.request(Target::Any, &request).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot read users".into())?;
    let known =
        response.results.into_iter().filter(|r| ErrorCode::from_code(r.error_code) != ErrorCode::ResourceNotFound);
    let user = |r: logbus_wire::messages::describe_user_scram_credentials::DescribeUserScramCredentialsResult| User {
        name: r.user,
        credentials: Refusal::check(r.error_code, r.error_message).map(|()| {
            let credential = |c: logbus_wire::messages::describe_user_scram_credentials::CredentialInfo| Credential {
                mechanism: [ScramMechanism::Sha256, ScramMechanism::Sha512]
                    .into_iter()
                    .find(|mechanism| mechanism.code() == c.mechanism)
                    .map_or(UNKNOWN_MECHANISM, ScramMechanism::name),
                iterations: c.iterations,
            };
            r.credential_infos.into_iter().map(credential).collect()
        }),
    };
    Ok(known.map(user).collect())
}

/// Sets and deletes credentials of one user.
pub async fn alter(cluster: &Cluster, user: &str, changes: &[Change]) -> Result<()> {
    let mut request = AlterUserScramCredentialsRequest::default();
    for change in changes {
        match change {
            Change::Delete(mechanism) => {
                request.deletions.push(ScramCredentialDeletion { name: user.to_owned(), mechanism: mechanism.code() });
            }
            Change::Set { mechanism, iterations, password } => {
                let salt: Vec<u8> = [Uuid::random(), Uuid::random()].iter().flat_map(|id| id.0.to_be_bytes()).collect();
                let salted = mechanism.salted_password(password, &salt, *iterations);
                request.upsertions.push(ScramCredentialUpsertion {
                    name: user.to_owned(),
                    mechanism: mechanism.code(),
                    iterations: *iterations,
                    salt: Bytes::from(salt),
                    salted_password: Bytes::from(salted),
                });
            }
        }
    }
    let response = cluster.request(Target::Controller, &request).await?;
    for result in response.results {
        Refusal::check(result.error_code, result.error_message)
            .map_err(|refusal| refusal.about(format!("cannot change the credentials of {user}")))?;
    }
    Ok(())
}
