//! Warns before a change to a SCRAM user locks the daemon or the caller out.

use super::request::Request;
use crate::clusters::ClusterContext;
use logbus_model::Warning;

/// Returns a warning if a request changes the credential of the daemon, and one if it changes the caller's own user.
pub(super) fn warnings(caller: &ClusterContext, request: &Request) -> Vec<Warning> {
    let (user, mechanism) = match request {
        Request::SetPassword { user, mechanism, .. } => (user, Some(mechanism.as_str())),
        Request::DeleteUser { user, mechanism } => (user, mechanism.as_deref()),
        _ => return Vec::new(),
    };

    let mut warnings = Vec::new();
    if is_daemons_credential(caller, user, mechanism) {
        warnings.push(Warning::effect(format!(
            "the admin daemon itself authenticates as user {user}. It loses access to this cluster when it next \
             connects, until its configuration has a valid credential"
        )));
    }
    if is_signed_in_as(caller, user) {
        warnings.push(Warning::effect(format!("you are signed in as user {user}, so this may end your session")));
    }
    warnings
}

/// Without a mechanism, the change is to all SCRAM credentials of the user.
fn is_daemons_credential(caller: &ClusterContext, user: &str, mechanism: Option<&str>) -> bool {
    let Some(sasl) = &caller.managed.config.client.config().security.sasl else { return false };
    let is_changed = mechanism.map_or(sasl.mechanism().starts_with("SCRAM-"), |name| name == sasl.mechanism());
    is_changed && sasl.user() == Some(user)
}

fn is_signed_in_as(caller: &ClusterContext, user: &str) -> bool {
    let Some(name) = &caller.identity.user else { return false };
    caller.identity.kafka_user.is_some() && (name == user || name.strip_prefix("User:") == Some(user))
}
