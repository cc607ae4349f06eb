//! TCP connections from this machine.

use std::io;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::{ConnectError, Timeouts};

/// Connects to the first resolved address that accepts the connection.
pub(crate) async fn connect(address: &str, timeouts: Timeouts) -> Result<TcpStream, ConnectError> {
    let failed = |error: io::Error| ConnectError {
        reason: io_error_text(&error),
        is_refused: error.kind() == io::ErrorKind::ConnectionRefused,
    };
    let found = timeout(timeouts.lookup, lookup_host(address)).await;
    let found = found.map_err(|_| ConnectError::timed_out("DNS lookup", timeouts.lookup))?.map_err(failed)?;
    let mut last = ConnectError::new("the host name resolves to no address".to_owned());
    for socket_address in found {
        last = match timeout(timeouts.step, TcpStream::connect(socket_address)).await {
            Ok(Ok(stream)) => {
                // Requests are written whole, so waiting to fill a packet only adds latency.
                let _ = stream.set_nodelay(true);
                return Ok(stream);
            }
            Ok(Err(error)) => failed(error),
            Err(_) => ConnectError::timed_out("connection", timeouts.step),
        };
    }
    Err(last)
}

/// Returns the message of a socket error, without its error number.
pub fn io_error_text(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => "connection refused".into(),
        io::ErrorKind::ConnectionReset => "connection reset".into(),
        io::ErrorKind::UnexpectedEof => "end of stream".into(),
        // A custom error, such as one from TLS.
        _ if error.get_ref().is_some() => error.to_string(),
        _ => {
            let text = error.to_string();
            text.split(" (os error").next().unwrap_or(&text).to_lowercase()
        }
    }
}
