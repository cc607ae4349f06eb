//! Requests to a Connect cluster: retries during a rebalance, and Connect's error responses.

use std::time::Duration;

use logbus_http_client::{self as http, Failure, MAX_RESPONSE_BYTES, Request, Servers};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::error::{ConnectError, Result};

const FIRST_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

/// A worker's response.
pub(crate) struct Response(http::Response);

impl Response {
    /// Parses the body.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T> {
        // The parser's own message may quote a secret.
        serde_json::from_slice(&self.0.body).map_err(|_| self.malformed("the body is not the JSON that Connect sends"))
    }

    fn malformed(&self, why: &str) -> ConnectError {
        ConnectError::Malformed { url: self.0.url.clone(), why: why.to_owned() }
    }

    fn into_result(self) -> Result<Response> {
        #[derive(Deserialize)]
        struct ErrorBody {
            message: Option<String>,
        }
        let http::Response { status, credentials_withheld, .. } = self.0;
        match (status, self.json::<ErrorBody>()) {
            (200..=299, _) => Ok(self),
            (401 | 403, _) => Err(ConnectError::Denied { url: self.0.url, status, credentials_withheld }),
            (300..=399, _) => Err(self.malformed(&format!("HTTP {status}; redirects are not followed"))),
            (_, Ok(body)) => {
                Err(ConnectError::Refused { status, message: body.message.unwrap_or_else(|| "no message".to_owned()) })
            }
            (_, Err(_)) => Err(self.malformed(&format!("HTTP {status}"))),
        }
    }
}

impl From<Failure> for ConnectError {
    fn from(failure: Failure) -> ConnectError {
        match failure {
            Failure::Unreachable(tried) => ConnectError::Unreachable { tried },
            Failure::OutcomeUnknown { url, why } => ConnectError::OutcomeUnknown { url, why },
            Failure::TooLarge(url) => {
                ConnectError::Malformed { url, why: format!("it is larger than {} MiB", MAX_RESPONSE_BYTES >> 20) }
            }
        }
    }
}

/// Sends a request, and repeats it while the cluster is rebalancing.
pub(crate) async fn send(workers: &Servers, request: &Request, timeout: Duration) -> Result<Response> {
    let deadline = Instant::now() + timeout;
    let mut backoff = FIRST_BACKOFF;
    loop {
        let result = Response(workers.send(request, deadline).await?).into_result();
        if !result.as_ref().is_err_and(ConnectError::is_rebalancing) || Instant::now() + backoff * 2 > deadline {
            return result;
        }
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

/// Percent-encodes a name as one path segment.
pub(crate) fn path_segment(name: &str) -> Result<String> {
    let invalid = || ConnectError::Invalid(format!("`{name}` is not a valid name in Kafka Connect"));
    http::path_segment(name).ok_or_else(invalid)
}
