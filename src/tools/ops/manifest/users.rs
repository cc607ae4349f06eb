//! Reads, creates and deletes SCRAM credentials for manifests (KIP-554).

use std::collections::BTreeMap;

use super::spec::DeclaredUser;
use crate::scram::{self, Change};
use crate::{OpsError, Result};
use logbus_client::Cluster;
use logbus_model::{CollectRows, ScramMechanism};

/// Users by name, and their credentials by mechanism.
pub(super) type Users = BTreeMap<String, BTreeMap<String, DeclaredUser>>;

/// Reads every user.
pub(super) async fn read(cluster: &Cluster) -> Result<Users> {
    let mut users = Users::new();
    for user in scram::describe(cluster, &[]).await? {
        let credentials =
            user.credentials.map_err(|refusal| refusal.about(format!("cannot read user {}", user.name)))?;
        let known = credentials.into_iter().filter(|credential| credential.mechanism != scram::UNKNOWN_MECHANISM);
        let declared = known
            .map(|c| (c.mechanism.to_owned(), DeclaredUser { iterations: Some(c.iterations), password_env: None }));
        users.insert(user.name, declared.to_map());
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
    let change = match wanted {
        None => Change::Delete(mechanism),
        Some(wanted) => {
            Change::Set { mechanism, iterations: wanted.iterations(), password: password(wanted)?.into_bytes() }
        }
    };
    scram::alter(cluster, user, &[change]).await
}
