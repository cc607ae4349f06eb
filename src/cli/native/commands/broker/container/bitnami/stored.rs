//! Replaces the default password in the SCRAM credentials of an existing volume.

use tracing::warn;

use super::users::{DEFAULT_PASSWORD, StoredPassword};
use crate::error::CliError;
use logbus_broker::runtime::broker::Broker;
use logbus_broker::runtime::security::authentication::stored_passwords;
use logbus_config::Role;

/// Gives each user that has the default password its replacement, or deletes the credential.
pub(in super::super) async fn replace_default_passwords(
    broker: &Broker,
    users: &[StoredPassword],
) -> Result<(), CliError> {
    // A dedicated controller need not have the variables of the clients.
    if !broker.config.has_role(Role::Broker) {
        return Ok(());
    }

    for StoredPassword { user, replacement } in users {
        let replaced = stored_passwords::replace(broker, user, DEFAULT_PASSWORD, replacement.as_deref()).await;
        let is_replaced = replaced.map_err(|cause| {
            CliError::failed(format!("cannot replace the default password of SCRAM user {user}: {cause}"))
                .with_hint("start the node again, or change the password with `logbus users set-scram`")
        })?;

        if is_replaced {
            let action = if replacement.is_some() { "set its password from the variables" } else { "deleted it" };
            warn!("SCRAM user {user} had the default password of Bitnami's image beside chosen ones: {action}");
        }
    }
    Ok(())
}
