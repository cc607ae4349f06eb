//! Describes a successful SASL authentication.

use std::time::Duration;

use super::{Health, Step};
use logbus_client::security::Sasl;

/// Returns the step that names the mechanism and the user, or the two Kerberos principals.
pub(super) async fn step(address: &str, sasl: &Sasl, timeout: Duration) -> Step {
    let authenticated = format!("authenticated with {}", sasl.mechanism());
    let detail = match (sasl.kerberos_tickets(address, timeout).await, sasl.user()) {
        (Some(Ok(tickets)), _) => format!(
            "{authenticated}, as {}, to {}; the ticket expires in {}",
            tickets.client,
            tickets.service,
            humantime::format_duration(tickets.lifetime)
        ),
        (Some(Err(error)), _) => {
            let detail = format!("{authenticated}, but the next connection would fail: {error}");
            return Step::new("sasl", address, Health::Failed, detail).with_hint(error.problem.hint());
        }
        (None, Some(user)) => format!("{authenticated}, as {user}"),
        (None, None) => authenticated,
    };
    Step::new("sasl", address, Health::Ok, detail)
}
