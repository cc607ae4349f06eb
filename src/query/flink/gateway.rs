//! Requests to the REST endpoint of a Flink SQL Gateway.

use std::net::IpAddr;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;
use tokio::time::Instant;

use crate::{FlinkError, Result};
use logbus_client::{ClientError, Properties};
use logbus_http_client::{
    Failure, MAX_RESPONSE_BYTES, Request, Response, Server, Servers, basic_authorization, parse_url,
};
use logbus_model::format;

const CHECK_URL: &str = "check that the URL is that of the SQL Gateway (port 8083), and not the JobManager's (8081)";

/// A gateway.
pub struct Gateway {
    servers: Servers,
    runtime: Handle,
    timeout: Duration,
    is_exposed: bool,
}

#[derive(Deserialize)]
struct ErrorBody {
    errors: Vec<String>,
}

impl Gateway {
    /// Creates a client. A user and password in the URL are sent as basic authentication, for a proxy.
    ///
    /// # Errors
    /// If the URL is invalid, or if its password would cross the network unencrypted.
    pub fn new(url: &str, runtime: &Handle, timeout: Duration) -> Result<Gateway> {
        let invalid = |why| ClientError::Config(format!("invalid URL for the Flink SQL Gateway: {why}"));
        let mut url = parse_url(url).map_err(invalid)?;
        let user_info = url.password().map(|password| format!("{}:{password}", url.username()));
        let user_info = user_info.map(|text| percent_encoding::percent_decode_str(&text).collect::<Vec<u8>>());
        // These fail only for a URL without a host.
        let _ = (url.set_password(None), url.set_username(""));

        let mut server = Server::new(&url, &Properties::default(), &Properties::default())?;
        server.authorization = user_info.as_deref().map(basic_authorization).transpose()?;
        let is_exposed = url.scheme() == "http" && !is_loopback(url.host_str().unwrap_or_default());
        let gateway = Gateway { servers: Servers::new(vec![server]), runtime: runtime.clone(), timeout, is_exposed };

        if user_info.is_some() {
            gateway.check_can_send("the password in the URL")?;
        }
        Ok(gateway)
    }

    /// Returns the URL, without credentials.
    pub fn url(&self) -> String {
        self.servers.urls()
    }

    /// Refuses to send `secrets` if requests cross the network unencrypted.
    pub(crate) fn check_can_send(&self, secrets: &str) -> Result<()> {
        if !self.is_exposed {
            return Ok(());
        }
        Err(FlinkError::invalid(
            format!("refusing to send {secrets} to {} unencrypted", self.url()),
            "use an https URL, or forward the gateway's port to localhost with `ssh -L` or `kubectl port-forward`",
        ))
    }

    pub(crate) fn call<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        serde_json::from_slice(&self.send(request)?).map_err(|error| {
            FlinkError::invalid(format!("unexpected response from {}: {error}", self.url()), CHECK_URL)
        })
    }

    /// Returns the body of a successful response.
    pub(crate) fn send(&self, request: &Request) -> Result<Vec<u8>> {
        let unreachable = |url, why| FlinkError::Unreachable { url, why };
        match self.runtime.block_on(self.servers.send(request, Instant::now() + self.timeout)) {
            Ok(Response { status: 200..300, body, .. }) => Ok(body),
            Ok(response) => Err(rejection(&response)),
            Err(Failure::OutcomeUnknown { url, why }) => Err(unreachable(url, why)),
            Err(Failure::Unreachable(tried)) => {
                Err(unreachable(self.url(), tried.into_iter().map(|(_, why)| why.to_string()).collect()))
            }
            Err(Failure::TooLarge(url)) => Err(FlinkError::invalid(
                format!("a response from {url} is larger than {}", format::size(MAX_RESPONSE_BYTES as u64)),
                "select fewer columns, or INSERT the result into a topic",
            )),
        }
    }
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn rejection(Response { url, status, body, .. }: &Response) -> FlinkError {
    let trace = serde_json::from_slice(body).ok().and_then(|mut body: ErrorBody| body.errors.pop());
    let message = format!("{url} returned HTTP {status}");
    match (status, trace) {
        (401 | 403, _) => FlinkError::invalid(message, "pass credentials as https://USER:PASSWORD@HOST"),
        (404, _) | (_, None) => FlinkError::invalid(message, CHECK_URL),
        (_, Some(trace)) => FlinkError::from_trace(&trace),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_http_to_another_host_is_exposed() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let gateway = |url| Gateway::new(url, runtime.handle(), Duration::ZERO).unwrap();
        assert!(["http://localhost:1", "http://127.0.0.2", "http://[::1]"].iter().all(|url| !gateway(url).is_exposed));
        let remote = gateway("http://localhost.example");
        assert!(remote.is_exposed && !gateway("http://ann:pw@localhost").is_exposed);
    }
}
