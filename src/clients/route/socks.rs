//! Connections through a SOCKS5 proxy, which also resolves the names.

use std::fmt;
use std::time::Duration;

use percent_encoding::percent_decode_str;
use tokio_socks::Error;
use tokio_socks::tcp::Socks5Stream;

use crate::{ConnectError, Stream, Timeouts, direct, io_error_text, split_address};

const SYNTAX: &str = "expected socks5h://[USER:PASSWORD@]HOST:PORT";

#[derive(PartialEq, Eq)]
pub(crate) struct Proxy {
    address: String,
    /// The user name and the password.
    login: Option<(String, String)>,
}

impl Proxy {
    /// Parses a URL. The error does not quote it, because it may contain a password.
    pub(crate) fn parse(url: &str) -> Result<Proxy, String> {
        let rest = match url.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("socks5h") => rest.trim_end_matches('/'),
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("socks5") => {
                return Err("write socks5h:// instead of socks5://, because the proxy resolves the names".to_owned());
            }
            _ => return Err(SYNTAX.to_owned()),
        };
        let (login, address) = rest.rsplit_once('@').map_or((None, rest), |(login, address)| (Some(login), address));
        split_address(address).ok_or(SYNTAX)?;
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let login = login.map(|login| login.split_once(':').ok_or(SYNTAX)).transpose()?;
        Ok(Proxy {
            address: address.to_owned(),
            login: login.map(|(user, password)| (decoded(user), decoded(password))),
        })
    }

    pub(crate) async fn connect(&self, target: &str, timeouts: Timeouts) -> Result<Stream, ConnectError> {
        let socket = direct::connect(&self.address, timeouts, &mut || {}).await;
        let socket = socket.map_err(|error| ConnectError::new(format!("{self} is unreachable: {}", error.reason)))?;
        let opened = request(Stream::Tcp(socket), target, self.login.as_ref(), timeouts.lookup).await;
        opened.map_err(|error| ConnectError { reason: format!("through {self}: {}", error.reason), ..error })
    }
}

/// The reason for a failure of [`request`] if the proxy gives none.
pub(crate) const CLOSED: &str = "it closed the connection without a reason";

/// Asks the SOCKS server on `socket` for a connection to `target`. The name travels only in the request's bytes.
pub(crate) async fn request(
    socket: Stream,
    target: &str,
    login: Option<&(String, String)>,
    timeout: Duration,
) -> Result<Stream, ConnectError> {
    let target = split_address(target).ok_or_else(|| ConnectError::new("invalid address".to_owned()))?;
    let handshake = async {
        match login {
            Some((user, password)) => {
                Socks5Stream::connect_with_password_and_socket(socket, target, user, password).await
            }
            None => Socks5Stream::connect_with_socket(socket, target).await,
        }
    };
    let opened = tokio::time::timeout(timeout, handshake).await;
    let opened = opened.map_err(|_| ConnectError::timed_out("connection", timeout))?;
    opened.map(Socks5Stream::into_inner).map_err(|error| {
        let reason = match &error {
            Error::Io(error) if error.kind() == std::io::ErrorKind::UnexpectedEof => CLOSED.to_owned(),
            Error::Io(error) => io_error_text(error),
            Error::InvalidResponseVersion => "it is not a SOCKS5 proxy".to_owned(),
            Error::NoAcceptableAuthMethods | Error::AuthorizationRequired if login.is_none() => {
                "it requires a user name and a password".to_owned()
            }
            Error::PasswordAuthFailure(_) => "it rejected the user name or the password".to_owned(),
            other => other.to_string().to_lowercase(),
        };
        ConnectError { reason, is_refused: matches!(error, Error::ConnectionRefused) }
    })
}

impl fmt::Display for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "proxy {}", self.address)
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_is_decoded_and_never_shown() {
        let proxy = Proxy::parse("socks5h://ops:s3%40cr:et@[::1]:1080/").unwrap();
        assert_eq!(proxy.login, Some(("ops".to_owned(), "s3@cr:et".to_owned())));
        assert_eq!(format!("{proxy:?}"), "proxy [::1]:1080");
        for bad in
            ["socks5://ops:s3cret@p:1080", "http://ops:s3cret@p:3128", "socks5h://ops:s3cret@p", "socks5h://s3cret@p:1"]
        {
            assert!(!Proxy::parse(bad).unwrap_err().contains("s3cret"), "{bad}");
        }
    }
}
