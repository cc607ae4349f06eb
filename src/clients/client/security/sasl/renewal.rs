//! Credentials of a long-running process, which can be replaced, and are not sent again and again once rejected.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Sasl;
use crate::{ClientError, Properties, Result};

/// The shortest and the longest time for which a broker's rejection stands in for new attempts.
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

pub(super) struct Renewal(Mutex<State>);

struct State {
    current: Arc<Sasl>,
    /// The last rejection of `current` by each broker address.
    rejections: HashMap<String, Rejection>,
}

struct Rejection {
    error: ClientError,
    at: Instant,
    backoff: Duration,
}

impl Renewal {
    fn state(sasl: Sasl) -> State {
        State { current: Arc::new(sasl), rejections: HashMap::new() }
    }

    pub(super) fn current(&self) -> Arc<Sasl> {
        Arc::clone(&self.0.lock().current)
    }

    /// Records the result of an attempt with the credentials `used`.
    pub(super) fn record(&self, used: &Arc<Sasl>, address: &str, error: Option<&ClientError>) {
        let mut state = self.0.lock();
        match error {
            _ if !Arc::ptr_eq(used, &state.current) => {}
            None => drop(state.rejections.remove(address)),
            Some(error @ ClientError::Sasl { .. }) => {
                // Attempts that were in flight together count as one.
                let longer = |last: &Rejection| last.backoff * if last.at.elapsed() < last.backoff { 1 } else { 2 };
                let backoff = state.rejections.get(address).map_or(MIN_BACKOFF, longer).min(MAX_BACKOFF);
                let rejection = Rejection { error: error.clone(), at: Instant::now(), backoff };
                state.rejections.insert(address.to_owned(), rejection);
            }
            Some(_) => {}
        }
    }
}

impl Sasl {
    /// Returns the same credentials in a form that [`Sasl::renew`] can replace for all clones.
    #[must_use]
    pub fn renewable(&self) -> Sasl {
        let state = Renewal::state(Sasl::new(self.credentials.clone()));
        Sasl { credentials: self.credentials.clone(), renewal: Some(Arc::new(Renewal(Mutex::new(state)))) }
    }

    /// Uses the credentials in the `sasl.*` configs for new connections.
    ///
    /// # Errors
    /// See [`Sasl::from_properties`]. After an error, the previous credentials stay in use.
    pub fn renew(&self, properties: &Properties) -> Result<()> {
        let not_renewable = || ClientError::Security("these SASL credentials cannot be replaced".to_owned());
        let renewal = self.renewal.as_ref().ok_or_else(not_renewable)?;
        *renewal.0.lock() = Renewal::state(Sasl::from_properties(properties)?);
        Ok(())
    }

    /// Fails without a connection if the broker has just rejected these credentials.
    pub(crate) fn check_not_rejected(&self, address: &str) -> Result<()> {
        let Some(renewal) = &self.renewal else { return Ok(()) };
        let state = renewal.0.lock();
        let recent = state.rejections.get(address).filter(|rejection| rejection.at.elapsed() < rejection.backoff);
        recent.map_or(Ok(()), |rejection| Err(rejection.error.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::SaslFailure;

    #[test]
    fn a_rejection_stands_for_one_broker_and_one_password() {
        let sasl = Sasl::with_password("PLAIN", "u", "old").unwrap().renewable();
        let renewal = sasl.renewal.as_ref().unwrap();
        let rejected = ClientError::Sasl { broker: "a".into(), mechanism: "PLAIN", failure: SaslFailure::NotSasl };
        let old = renewal.current();
        renewal.record(&old, "a", Some(&rejected));
        renewal.0.lock().rejections.get_mut("a").unwrap().backoff = Duration::from_secs(3600);
        assert!(sasl.check_not_rejected("a").is_err() && sasl.check_not_rejected("b").is_ok());
        let mut properties = Properties::default();
        properties.set("sasl.mechanism", "PLAIN");
        properties.set("sasl.jaas.config", "P required username=u password=new;");
        sasl.renew(&properties).unwrap();
        renewal.record(&old, "a", Some(&rejected));
        assert!(sasl.check_not_rejected("a").is_ok());
    }
}
