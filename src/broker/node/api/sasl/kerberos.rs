//! The GSSAPI exchange. Its first step blocks, so it runs as a barrier, which leaves the state for the later steps.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::exchange::{AuthFailure, Identity, Step};
use crate::runtime::security::authentication::{AcceptedTicket, KerberosRules};
use logbus_kerberos::{Error, Problem, ServerExchange};

/// An exchange that has received the client's ticket. It is empty if that ticket was rejected.
#[derive(Clone, Default)]
pub(super) struct KerberosExchange(Arc<Mutex<Option<(ServerExchange, String)>>>);

impl KerberosExchange {
    /// Verifies the first message, and returns the first challenge.
    pub(super) async fn accept(self, rules: Arc<KerberosRules>, token: Bytes) -> Result<Vec<u8>, AuthFailure> {
        let AcceptedTicket { exchange, user, challenge } = rules.accept(token).await.map_err(failure)?;
        let user = user.map_err(|why| AuthFailure {
            client_message: Some(format!("Authentication failed: no username for principal {}", exchange.client())),
            ..AuthFailure::new(why)
        })?;
        *self.0.lock() = Some((exchange, user));
        Ok(challenge)
    }

    pub(super) fn is_rejected(&self) -> bool {
        self.0.lock().is_none()
    }

    /// Processes a later message, which needs only the session key.
    pub(super) fn step(&self, message: &[u8]) -> Result<Step, AuthFailure> {
        let mut state = self.0.lock();
        let (exchange, user) = state.as_mut().ok_or_else(|| AuthFailure::new("the ticket was rejected"))?;
        match exchange.step(message) {
            Ok(Some(challenge)) => Ok(Step::Challenge(challenge)),
            Ok(None) => {
                Ok(Step::Success(Identity { user: user.clone(), is_token: false, expires_at: None }, Vec::new()))
            }
            Err(error) => Err(AuthFailure { user: Some(user.clone()), ..failure(error) }),
        }
    }
}

/// The client learns the cause only if it lies with its own ticket. Paths and keytab entries go only to the log.
fn failure(error: Error) -> AuthFailure {
    let is_for_client =
        matches!(error.problem, Problem::ClockSkew | Problem::TicketExpired | Problem::WrongService | Problem::Replay);
    let client_message = is_for_client.then(|| format!("Authentication failed: {}", error.problem.summary()));
    AuthFailure { client_message, ..AuthFailure::new(error.to_string()) }
}
