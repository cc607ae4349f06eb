//! Opens a connection: DNS, TCP, TLS, ApiVersions and SASL. Each step has its own timeout.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicI32, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::io::{BufReader, DuplexStream};
use tokio::sync::{Notify, mpsc};

use super::frames::spawn_tasks;
use super::{BrokerVersions, Connection, Queue, ResponseFrame, SetupStep, SetupSteps, Shared, api_versions_request};
use crate::security::{TlsFailure, speaks_plain_over};
use crate::{BoxFuture, ClientConfig, ClientError, Result};
use logbus_model::ErrorCode;
use logbus_route::Stream;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use logbus_wire::schema::Message;

/// Size of the buffer that lets one system call read a small response with its length. Larger reads bypass it.
const PLAINTEXT_READ_BYTES: usize = 8 * 1024;
/// Size of one read from a TLS socket. Without a buffer, rustls makes a system call for every 4 KiB.
const TLS_READ_BYTES: usize = 128 * 1024;
/// Timeout for probing the protocol of a listener that closed the connection.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The transport to a broker.
enum Transport {
    Socket(Stream),
    InProcess(DuplexStream),
}

impl Connection {
    /// Connects to `host:port` and negotiates API versions.
    ///
    /// # Errors
    /// [`ClientError::Unreachable`] if the connection fails, or any error of [`Connection::send`].
    pub fn open<'a>(address: &'a str, config: &'a ClientConfig) -> BoxFuture<'a, Result<Connection>> {
        Box::pin(async move { Connection::open_in_steps(address, config, &mut SetupSteps::default()).await })
    }

    /// Like [`Connection::open`], and records each step in `steps`.
    pub fn open_in_steps<'a>(
        address: &'a str,
        config: &'a ClientConfig,
        steps: &'a mut SetupSteps,
    ) -> BoxFuture<'a, Result<Connection>> {
        Box::pin(async move {
            let opened = Connection::establish(address, config, steps).await;
            steps.stop();
            let connection = Connection { setup_time: steps.total_time(), ..opened? };
            if let Some(origin) = config.network().origin.as_ref().filter(|_| config.in_process.is_none()) {
                origin.check(&connection, config).await?;
            }

            // No change may be sent before it is known whose guards apply.
            if let Some(recognition) = config.guard.recognition.as_ref().filter(|it| it.is_pending()) {
                let cluster_id = crate::origin::cluster_id_at(&connection).await?;
                recognition.conclude(cluster_id.as_deref(), Vec::new());
            }
            Ok(connection)
        })
    }

    async fn establish(address: &str, config: &ClientConfig, steps: &mut SetupSteps) -> Result<Connection> {
        // The timeout of each step except DNS resolution, where the resolver may have to try a second server.
        let step_timeout =
            config.patience.map_or(config.connect_timeout, |timeout| timeout.min(config.connect_timeout));
        let own = config.in_process.as_ref().filter(|own| own.address == address);
        let sasl = config.security.sasl.as_ref().filter(|_| own.is_none());
        if let Some(sasl) = sasl {
            steps.start(SetupStep::Sasl);
            sasl.check_not_rejected(address)?;
            sasl.prepare(address, config.api_timeout).await?;
        }

        let connector = config.in_process.as_ref().and_then(|own| own.reach.as_ref());
        let transport = match (own, connector) {
            (Some(own), _) => Transport::InProcess((own.connect)()),
            (None, Some(connector)) => Transport::InProcess(connector(address.to_owned()).await?),
            (None, None) => Transport::Socket(open_socket(address, config, steps).await?),
        };

        let (frames, outgoing) = mpsc::unbounded_channel();
        let queue = Queue { frames, pending: VecDeque::new(), closed: None, tls: None, expires: None, held: None };
        let shared = Arc::new(Shared {
            address: address.to_owned(),
            queue: Mutex::new(queue),
            writer: OnceLock::new(),
            on_close: Notify::new(),
            correlation: AtomicI32::new(0),
            partial_reads: AtomicUsize::new(0),
            client_id: config.client_id.clone(),
            request_timeout: config.request_timeout,
            guard: config.guard.clone(),
            network: config.network().clone(),
            probe_config: config.patience.map(|_| Box::new(config.clone())),
            last_probe: tokio::sync::Mutex::default(),
            unresponsive_since: OnceLock::new(),
            node_id: OnceLock::new(),
        });
        let reader = match (transport, &config.security.tls) {
            (Transport::InProcess(stream), _) => {
                let (read, write) = tokio::io::split(stream);
                spawn_tasks(read, write, outgoing, &shared, config.max_frame)
            }
            (Transport::Socket(Stream::Tcp(stream)), None) => {
                let (read, write) = stream.into_split();
                spawn_tasks(
                    BufReader::with_capacity(PLAINTEXT_READ_BYTES, read),
                    write,
                    outgoing,
                    &shared,
                    config.max_frame,
                )
            }
            (Transport::Socket(Stream::Unix(stream)), None) => {
                let (read, write) = stream.into_split();
                spawn_tasks(read, write, outgoing, &shared, config.max_frame)
            }
            (Transport::Socket(stream), Some(tls)) => {
                steps.start(SetupStep::Tls);
                let stream = BufReader::with_capacity(TLS_READ_BYTES, stream);
                let handshake = tokio::time::timeout(step_timeout, tls.connect_over(address, stream)).await;
                let failure = match handshake {
                    Ok(Ok(stream)) => Ok(stream),
                    Ok(Err(TlsFailure::Closed)) if speaks_plain_over(config.route(), address, PROBE_TIMEOUT).await => {
                        Err(TlsFailure::NotTls)
                    }
                    Ok(Err(failure)) => Err(failure),
                    Err(_) => {
                        let broker = address.to_owned();
                        return Err(ClientError::TimedOut { what: "the TLS handshake", broker, after: step_timeout });
                    }
                };
                let stream = failure.map_err(|failure| ClientError::Tls { broker: address.to_owned(), failure })?;
                let (read, write) = tokio::io::split(stream);
                spawn_tasks(read, write, outgoing, &shared, config.max_frame)
            }
        };

        steps.start(SetupStep::ApiVersions);
        let mut connection = Connection {
            shared,
            versions: Arc::default(),
            setup_time: Duration::ZERO,
            opened_at: Instant::now(),
            _reader: Arc::new(reader),
        };
        let versions = connection.negotiate(step_timeout).await.map_err(|error| connection.with_tls_cause(error))?;
        connection.versions = Arc::new(BrokerVersions::from_response(versions));

        if let Some(sasl) = sasl {
            steps.start(SetupStep::Sasl);
            let lifetime = sasl.authenticate_within(&connection, config.api_timeout).await?;
            connection.start_session(lifetime);
        }
        Ok(connection)
    }

    /// Replaces an error of the first request with the TLS failure that caused it, if there is one.
    fn with_tls_cause(&self, error: ClientError) -> ClientError {
        match self.shared.queue.lock().tls.take() {
            Some(failure) => ClientError::Tls { broker: self.address().to_owned(), failure },
            None => error,
        }
    }

    /// Sends ApiVersions in the client's latest version. A broker that does not support it responds in version 0 with
    /// its own range (KIP-511).
    async fn negotiate(&self, within: Duration) -> Result<ApiVersionsResponse> {
        let within = if self.shared.probe_config.is_some() { within } else { self.shared.request_timeout };
        let request = api_versions_request();
        let decode = |frame| {
            let mut response = ApiVersionsResponse::default();
            self.decode(ApiKey::ApiVersions, frame, &mut response).map(|()| response)
        };
        let mut version = *ApiVersionsRequest::VERSIONS.end();
        loop {
            let frame = self.exchange(&request, version, within).await?;
            let decoded = decode(frame.clone());
            let unsupported = ErrorCode::UnsupportedVersion.code();
            match decoded {
                Ok(response) if response.error_code == 0 => return Ok(response),
                Ok(response) if response.error_code != unsupported => {
                    let subject = format!("{} rejected ApiVersions", self.address());
                    return Err(ClientError::refused(subject, ErrorCode::from_code(response.error_code), None));
                }
                _ if version == 0 => {
                    let subject = format!("{} rejected ApiVersions", self.address());
                    return Err(ClientError::refused(subject, ErrorCode::UnsupportedVersion, None));
                }
                _ => {
                    let api_key = ApiKey::ApiVersions.code();
                    let fallback = decode(ResponseFrame { version: 0, ..frame }).ok();
                    let range = fallback.and_then(|r| r.api_keys.into_iter().find(|a| a.api_key == api_key));
                    version = range.map_or(0, |r| r.max_version.clamp(0, version - 1));
                }
            }
        }
    }
}

async fn open_socket(address: &str, config: &ClientConfig, steps: &mut SetupSteps) -> Result<Stream> {
    let route = config.route();
    // A tunnel resolves names at its other end.
    steps.start(if route.is_tunneled() { SetupStep::Tcp } else { SetupStep::Dns });
    let timeouts = config.socket_timeouts(config.patience);
    let opened = route.connect_in_steps(address, timeouts, &mut || steps.start(SetupStep::Tcp)).await;
    let stream = opened.map_err(|error| ClientError::unreachable(address, error.reason))?;
    if config.network().watches_progress {
        stream.fail_fast();
    }
    Ok(stream)
}
