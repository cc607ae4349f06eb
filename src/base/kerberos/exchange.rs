//! The messages of the GSSAPI mechanism (RFC 4752, section 3).
//!
//! 1. The client sends its ticket. If it requested mutual authentication, as logbus does, the server proves its
//!    identity and the client responds with an empty message.
//! 2. The server offers its security layers in a signed message, and the client selects one in a signed message.
//!
//! Kafka supports no security layer, so later requests are not wrapped. Only TLS protects them.

use std::sync::Arc;

use crate::error::{Error, Problem};
use crate::gss::{Context, Credential, Name};

/// The bit for "no security layer".
const NO_LAYER: u8 = 1;
/// The server's offer. The RFC requires a buffer size of zero, but clients are tested against Kafka's 64 KiB.
const OFFER: [u8; 4] = [NO_LAYER, 1, 0, 0];
/// The client's selection, without an authorization ID.
const SELECTION: [u8; 4] = [NO_LAYER, 0, 0, 0];

/// The client's side of one authentication.
pub struct ClientExchange {
    context: Context,
    credential: Arc<Credential>,
    service: Name,
}

impl ClientExchange {
    /// Gets a ticket for the service, and returns the first message.
    pub(crate) fn start(credential: Arc<Credential>, service: &str) -> Result<(ClientExchange, Vec<u8>), Error> {
        let mut context = Context::new()?;
        let service = Name::import(service)?;
        let (token, _) = context.initiate(&credential, &service, &[])?;
        Ok((ClientExchange { context, credential, service }, token))
    }

    /// Verifies the response to the first message, and returns the second message.
    ///
    /// # Errors
    /// Fails if the server does not have the key of the service principal.
    pub fn verify_server(&mut self, response: &[u8]) -> Result<Vec<u8>, Error> {
        match self.context.initiate(&self.credential, &self.service, response)? {
            (token, true) => Ok(token),
            (_, false) => Err(Error::new(Problem::Other, "mutual authentication did not complete")),
        }
    }

    /// Verifies the response to the second message, and returns the last message. Does no I/O.
    ///
    /// # Errors
    /// Fails if the offer is not authentic, or the server requires a security layer.
    pub fn select_layer(&mut self, response: &[u8]) -> Result<Vec<u8>, Error> {
        check_offer(&self.context.verify(response)?)?;
        self.context.wrap(&SELECTION)
    }
}

/// The server's side of one authentication, after it has verified the client's ticket.
pub struct ServerExchange {
    context: Context,
    client: String,
    has_offered: bool,
}

impl ServerExchange {
    pub(crate) fn start(credential: &Credential, token: &[u8]) -> Result<(ServerExchange, Vec<u8>), Error> {
        let mut context = Context::new()?;
        let (client, proof) = context.accept(credential, token)?;
        let mut exchange = ServerExchange { context, client, has_offered: false };
        let challenge = if proof.is_empty() { exchange.offer()? } else { proof };
        Ok((exchange, challenge))
    }

    /// Returns the client's principal, with its realm.
    pub fn client(&self) -> &str {
        &self.client
    }

    /// Processes the client's next message. Returns the next challenge, or `None` on success. Does no I/O.
    ///
    /// # Errors
    /// Fails if the message is unexpected or not authentic.
    pub fn step(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        if self.has_offered {
            check_selection(&self.context.verify(message)?).map(|()| None)
        } else if message.is_empty() {
            self.offer().map(Some)
        } else {
            Err(Error::new(Problem::Other, "expected an empty message after mutual authentication"))
        }
    }

    fn offer(&mut self) -> Result<Vec<u8>, Error> {
        self.has_offered = true;
        self.context.wrap(&OFFER)
    }
}

fn check_offer(offer: &[u8]) -> Result<(), Error> {
    match offer {
        [layers, _, _, _] if layers & NO_LAYER != 0 => Ok(()),
        _ => Err(Error::new(Problem::Other, "the server requires a SASL security layer, which Kafka does not have")),
    }
}

/// Like Kafka, ignores the authorization ID: a client always acts as the principal in its ticket.
fn check_selection(selection: &[u8]) -> Result<(), Error> {
    match selection {
        [NO_LAYER, _, _, _, ..] => Ok(()),
        _ => Err(Error::new(Problem::Other, "the client selected a SASL security layer that was not offered")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_agree_only_on_no_security_layer() {
        assert!(check_offer(&OFFER).is_ok() && check_offer(&[7, 0, 16, 0]).is_ok());
        assert!(check_selection(&SELECTION).is_ok() && check_selection(b"\x01\x01\0\0alice@A").is_ok());
        for message in [&[][..], &[1], &[1, 0, 0], &[0, 0, 0, 0], &[4, 0, 16, 0]] {
            assert!(check_offer(message).is_err() && check_selection(message).is_err(), "{message:?}");
        }
        assert!(check_selection(&[7, 0, 16, 0]).is_err());
    }
}
