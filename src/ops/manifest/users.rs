//! Reads, creates and deletes SCRAM credentials for manifests (KIP-554).

use std::collections::BTreeMap;

use super::spec::DeclaredUser;
use crate::{OpsError, Result};
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::ErrorCode;
use logbus_model::ScramMechanism;
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use logbus_wire::messages::describe_user_scram_credentials::DescribeUserScramCredentialsRequest;

/// Users by name, and their credentials by mechanism.
pub(super) type Users = BTreeMap<String, BTreeMap<String, DeclaredUser>>;

/// Reads every user.
pub(super) async fn read(cluster: &Cluster) -> Result<Users> {
    let connection = cluster.connection(Target::Controller).await?;
    let response = connection.send(&DescribeUserScramCredentialsRequest { users: None }).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot read the users".into())?;
    let mut users = Users::new();
    for user in response.results {
        if ErrorCode::from_code(user.error_code) == ErrorCode::ResourceNotFound {
            continue;
        }
        let about = || format!("cannot read user {}", user.user);
        ClientError::check(user.error_code, user.error_message.as_deref(), about)?;
        let credential = |info: &logbus_wire::messages::describe_user_scram_credentials::CredentialInfo| {
            let mechanism =
                [ScramMechanism::Sha256, ScramMechanism::Sha512].into_iter().find(|m| m.code() == info.mechanism)?;
            let declared = DeclaredUser { iterations: info.iterations, password_env: None };
            Some((mechanism.name().to_owned(), declared))
        };
        users.insert(user.user.clone(), user.credential_infos.iter().filter_map(credential).collect());
    }
    Ok(users)
}

/// Reads a credential's password from the environment.
pub(super) fn password(user: &DeclaredUser) -> Result<String> {
    let variable = user.password_env.as_deref().unwrap_or_default();
    std::env::var(variable)
        .map_err(|_| OpsError::Invalid(format!("the environment variable `{variable}` does not hold a password")))
}

/// Creates or deletes a credential.
pub(super) async fn alter(
    cluster: &Cluster,
    user: &str,
    mechanism: ScramMechanism,
    wanted: Option<&DeclaredUser>,
) -> Result<()> {
    let mut request = AlterUserScramCredentialsRequest::default();
    match wanted {
        None => request.deletions.push(ScramCredentialDeletion { name: user.to_owned(), mechanism: mechanism.code() }),
        Some(wanted) => {
            let password = password(wanted)?;
            // Two random UUIDs have 244 random bits, which is enough for a salt.
            let salt: Vec<u8> =
                [uuid::Uuid::new_v4(), uuid::Uuid::new_v4()].iter().flat_map(|id| id.into_bytes()).collect();
            let salted = mechanism.salted_password(password.as_bytes(), &salt, wanted.iterations);
            request.upsertions.push(ScramCredentialUpsertion {
                name: user.to_owned(),
                mechanism: mechanism.code(),
                iterations: wanted.iterations,
                salt: salt.into(),
                salted_password: salted.into(),
            });
        }
    }
    let response = cluster.connection(Target::Controller).await?.send(&request).await?;
    for result in response.results {
        let about = || format!("cannot change user {user}");
        ClientError::check(result.error_code, result.error_message.as_deref(), about)?;
    }
    Ok(())
}
