//! Replaces the default password in the SCRAM credentials of an existing volume.

use tracing::warn;

use super::users::{DEFAULT_PASSWORD, Replacement, StoredPassword, default_password_error};
use crate::error::CliError;
use logbus_broker::runtime::broker::Broker;
use logbus_broker::runtime::security::authentication::stored_passwords;
use logbus_config::Role;

/// Gives each user that has the default password its replacement, and fails if there is none.
pub(in super::super) async fn replace_default_passwords(
    broker: &Broker,
    users: &[StoredPassword],
) -> Result<(), CliError> {
    // A dedicated controller need not have the variables of the clients.
    if !broker.config.has_role(Role::Broker) {
        return Ok(());
    }

    for StoredPassword { user, replacement } in users {
        let replacement = match replacement {
            Replacement::Password(password) => password,
            Replacement::Missing { variable } if stored_passwords::is_stored(broker, user, DEFAULT_PASSWORD) => {
                return Err(
                    default_password_error(user).with_hint(format!("give this user a new password in {variable}"))
                );
            }
            Replacement::Missing { .. } => continue,
        };

        let replaced = stored_passwords::replace(broker, user, DEFAULT_PASSWORD, replacement).await;
        let is_replaced = replaced.map_err(|cause| {
            CliError::failed(format!("cannot replace the default password of SCRAM user {user}: {cause}"))
                .with_hint("start the node again, or change the password with `logbus users set-scram`")
        })?;

        if is_replaced {
            warn!("SCRAM user {user} had the default password of Bitnami's image, and now has that of the variables");
        }
    }
    Ok(())
}
