//! TCP connections from this machine.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, sleep_until, timeout};

use crate::{ConnectError, Timeouts, keepalive};

/// The time between further attempts while a host does not respond. TCP repeats its first packet after as long.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(1);

/// Resolves `HOST:PORT`, calls `on_resolved`, and connects.
pub(crate) async fn connect(
    address: &str,
    timeouts: Timeouts,
    on_resolved: &mut (dyn FnMut() + Send),
) -> Result<TcpStream, ConnectError> {
    let found = resolve(address, timeouts.lookup).await?;
    on_resolved();

    let stream = tokio::select! {
        biased;
        connected = connect_in_order(found, timeouts.step) => connected?,
        stream = keep_trying(|| resolve(address, timeouts.lookup)) => stream,
    };
    // Requests are written whole, so waiting to fill a packet only adds latency.
    let _ = stream.set_nodelay(true);
    keepalive::enable(&stream);
    Ok(stream)
}

async fn resolve(address: &str, limit: Duration) -> Result<Vec<SocketAddr>, ConnectError> {
    match timeout(limit, lookup_host(address)).await {
        Ok(Ok(found)) => Ok(found.collect()),
        Ok(Err(error)) => Err(ConnectError::new(io_error_text(&error))),
        Err(_) => Err(ConnectError::timed_out("DNS lookup", limit)),
    }
}

/// Connects to the first address that accepts the connection.
async fn connect_in_order(addresses: Vec<SocketAddr>, limit: Duration) -> Result<TcpStream, ConnectError> {
    let mut last = ConnectError::new("the host name resolves to no address".to_owned());
    for address in addresses {
        last = match timeout(limit, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => ConnectError {
                reason: io_error_text(&error),
                is_refused: error.kind() == io::ErrorKind::ConnectionRefused,
            },
            Err(_) => ConnectError::timed_out("connection", limit),
        };
    }
    Err(last)
}

/// Resolves the name again and again, and tries its addresses in turn. A host that has vanished refuses nothing, so the
/// first attempt waits for its whole timeout, even if the name has another address by then.
async fn keep_trying<F>(resolve: impl Fn() -> F) -> TcpStream
where
    F: Future<Output = Result<Vec<SocketAddr>, ConnectError>>,
{
    let mut attempts = 0;
    let mut last_attempt = Instant::now();
    loop {
        sleep_until(last_attempt + ATTEMPT_INTERVAL).await;
        last_attempt = Instant::now();
        attempts += 1;

        let addresses = resolve().await.unwrap_or_default();
        if let Some(address) = addresses.into_iter().cycle().nth(attempts)
            && let Ok(Ok(stream)) = timeout(ATTEMPT_INTERVAL, TcpStream::connect(address)).await
        {
            return stream;
        }
    }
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

#[cfg(test)]
mod tests {
    use std::future::ready;

    use parking_lot::Mutex;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn each_further_attempt_resolves_the_name_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let new_address = listener.local_addr().unwrap();
        let lookups = Mutex::new([vec![], vec![new_address]].into_iter());
        let stream = keep_trying(|| ready(Ok(lookups.lock().next().unwrap_or(vec![new_address])))).await;
        assert_eq!(stream.peer_addr().unwrap(), new_address);
    }

    #[tokio::test]
    async fn every_connection_has_tcp_keepalive() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let stream = connect(&address, Duration::from_secs(60).into(), &mut || {}).await.unwrap();
        assert!(rustix::net::sockopt::socket_keepalive(&stream).unwrap());
    }
}
