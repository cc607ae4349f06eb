//! One request on a connection of its own. The client may outlive the runtime that opened a connection, and a change
//! must not fail on a stale one.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderMap, USER_AGENT};
use hyper_util::rt::TokioIo;
use logbus_client::BoxFuture;
use logbus_client::security::TlsFailure;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::{Method, Server, ServerError, Url, cause_text, no_response, tls_failure_text};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

impl Server {
    /// Sends a request and returns the head of the response. Redirects are not followed: servers forward requests to
    /// their leader themselves, and a redirect could carry secrets elsewhere.
    ///
    /// The future is boxed so that hyper's client is compiled here, and not in every crate that awaits it.
    pub(crate) fn send<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        headers: HeaderMap,
        body: String,
    ) -> BoxFuture<'a, Result<hyper::Response<Incoming>, ServerError>> {
        Box::pin(self.connect_and_send(method, path, headers, body))
    }

    async fn connect_and_send(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: String,
    ) -> Result<hyper::Response<Incoming>, ServerError> {
        let invalid = |why: String| ServerError::NotSent(format!("invalid request: {why}"));
        let url = Url::parse(&format!("{}{path}", self.url)).map_err(|error| invalid(error.to_string()))?;
        let host = url.host_str().unwrap_or_default();
        let mut request = hyper::Request::builder()
            .method(method)
            .uri(url.query().map_or_else(|| url.path().to_owned(), |query| format!("{}?{query}", url.path())))
            .header(HOST, url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")))
            .header(USER_AGENT, crate::USER_AGENT)
            .body(Full::new(Bytes::from(body)))
            .map_err(|error| invalid(error.to_string()))?;
        request.headers_mut().extend(headers);
        let socket = self.connect(&format!("{host}:{}", url.port_or_known_default().unwrap_or_default())).await?;
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(socket)).await;
        let (mut sender, connection) = handshake.map_err(|error| ServerError::NotSent(cause_text(&error)))?;
        // The task ends when the response is complete or dropped, and its error is that of the response.
        logbus_tasks::spawn(connection);
        sender.send_request(request).await.map_err(|error| no_response(&error))
    }

    async fn connect(&self, address: &str) -> Result<Box<dyn Socket>, ServerError> {
        let socket = self.route.connect(address, CONNECT_TIMEOUT.into()).await;
        let socket = socket.map_err(|error| ServerError::NotSent(error.reason))?;
        let Some(tls) = &self.tls else { return Ok(Box::new(socket)) };
        match tokio::time::timeout(CONNECT_TIMEOUT, tls.connect_over(address, socket)).await {
            Ok(Ok(stream)) => Ok(Box::new(stream)),
            // A proxy whose server is down does this too.
            Ok(Err(TlsFailure::Closed)) => {
                Err(ServerError::NotSent("connection closed in the TLS handshake".to_owned()))
            }
            Ok(Err(failure)) => Err(ServerError::Handshake(tls_failure_text(&failure))),
            Err(_) => Err(ServerError::NotSent("connection timed out".to_owned())),
        }
    }
}

/// Reads a body of at most `max_bytes`.
pub(crate) async fn read_body(mut incoming: Incoming, max_bytes: usize) -> Result<Vec<u8>, ServerError> {
    let mut body = Vec::new();
    while let Some(frame) = incoming.frame().await {
        let frame = frame.map_err(|error| no_response(&error))?;
        let chunk = frame.into_data().unwrap_or_default();
        if body.len() + chunk.len() > max_bytes {
            return Err(ServerError::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}
