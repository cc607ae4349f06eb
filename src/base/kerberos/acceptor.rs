//! A broker's principal and keytab, with which it verifies the tickets of clients.

use crate::error::{Error, Problem};
use crate::exchange::ServerExchange;
use crate::gss::{Credential, Usage};
use crate::login::{LOGIN_MODULE, Location, Login};

/// A principal whose key is in a keytab. The keytab is read for each client, so it can be replaced at any time.
#[derive(Clone, Debug)]
pub struct Acceptor {
    principal: String,
    keytab: Location,
}

impl Acceptor {
    /// Takes the principal and the keytab of a login. Does no I/O.
    ///
    /// # Errors
    /// A message if the login has no keytab.
    pub fn new(login: &Login) -> Result<Acceptor, String> {
        match (&login.principal, &login.keytab) {
            (Some(principal), Some(keytab)) => Ok(Acceptor { principal: principal.clone(), keytab: keytab.clone() }),
            _ => Err(format!("the {LOGIN_MODULE} of a listener needs useKeyTab=true, keyTab and principal")),
        }
    }

    /// Returns the principal as it is configured.
    pub fn principal(&self) -> &str {
        &self.principal
    }

    /// Checks that the keytab has a key for the principal. Only the KDC knows whether that key is current.
    ///
    /// # Errors
    /// [`Problem::Keytab`], unless the library or its config is at fault.
    pub fn check_keytab(&self) -> Result<(), Error> {
        self.credential().map(drop)
    }

    /// Verifies a client's first token, and records it in the replay cache. Returns the exchange and the first challenge.
    ///
    /// # Errors
    /// Fails if the token is invalid, or the keytab or the replay cache cannot be used.
    pub fn accept(&self, token: &[u8]) -> Result<(ServerExchange, Vec<u8>), Error> {
        ServerExchange::start(&self.credential()?, token).map_err(|error| match error.problem {
            // The library reports a token of another mechanism as a missing credential.
            Problem::NoTicket => Error::new(Problem::Other, "the token is not a Kerberos request"),
            _ => error,
        })
    }

    fn credential(&self) -> Result<Credential, Error> {
        let keytab = self.keytab.name().map(|name| (c"keytab", name));
        Credential::acquire(Some(&self.principal), Usage::Accept, keytab.as_slice()).map_err(|mut error| {
            if matches!(error.problem, Problem::Library | Problem::Config) {
                return error;
            }
            error.problem = Problem::Keytab;
            error.about(self.keytab.name().unwrap_or("the default keytab"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::login::tests::login;

    #[test]
    fn a_listener_cannot_use_a_ticket_cache() {
        let error = Acceptor::new(&login("useTicketCache=true principal=kafka/k1").unwrap()).unwrap_err();
        assert!(error.contains("needs useKeyTab=true"), "{error}");
    }
}
