//! Connects to one address step by step: DNS, TCP, TLS, SASL, ApiVersions.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::{Health, Step};
use crate::health::{self, Level, certificates};
use logbus_client::security::{PeerInfo, Sasl, SaslFailure, host_of};
use logbus_client::{ClientConfig, ClientError, Connection, Security, SetupStep, SetupSteps};
use logbus_model::plural;
use logbus_model::{ErrorCode, TimestampMs};
use logbus_route::{Route, Stream};
use logbus_wire::messages::metadata::MetadataRequest;
use logbus_wire::messages::sasl_handshake::SaslHandshakeRequest;

/// Clock skew that brokers allow for tokens (`sasl.oauthbearer.clock.skew.seconds`).
const SKEW_MS: i64 = 30_000;

/// Returns the ID of a broker's cluster. A later step reports a failure of this request.
pub(super) async fn cluster_id(connection: &Connection) -> Option<String> {
    let request = MetadataRequest { topics: Some(Vec::new()), allow_auto_topic_creation: false, ..Default::default() };
    connection.send(&request).await.ok()?.cluster_id
}

/// Returns a failed step if the bootstrap servers, each with its cluster ID, are not all of one cluster.
pub(super) fn different_clusters(servers: &[(&str, String)]) -> Option<Step> {
    let (first, first_id) = servers.first()?;
    let (other, other_id) = servers.iter().find(|(_, id)| id != first_id)?;
    let detail = format!("{first} is in cluster {first_id}, and {other} in cluster {other_id}");
    let hint = "list the servers of only one cluster: a command uses whichever responds first";
    Some(Step::new("metadata", "the bootstrap servers", Health::Failed, detail).with_hint(hint))
}

/// Runs the steps for one address, and returns the connection if a broker responded.
///
/// # Errors
/// The error of the last step, or `None` if DNS or TCP failed.
pub(super) async fn reach(
    address: &str,
    config: &ClientConfig,
    steps: &mut Vec<Step>,
) -> Result<Connection, Option<ClientError>> {
    let route = config.route();
    let timeout = config.connect_timeout;
    // A tunnel resolves names at its other end.
    if !route.is_tunneled() {
        dns(&route.target(address), timeout, steps).await.ok_or(None)?;
    }
    tcp(address, route, timeout, steps).await.ok_or(None)?;
    let mut shown = None;
    if let Some(tls) = &config.security.tls {
        // Ignore failures here. `Connection::open` below explains them better, because it probes the listener's
        // protocol.
        shown = tls.inspect_over(route, address, timeout).await.ok();
    }
    let mut setup = SetupSteps::default();
    let opened = Connection::open_in_steps(address, config, &mut setup).await;
    // A listener that requires a client certificate reports that only after the handshake.
    if !matches!(opened, Err(ClientError::Tls { .. })) {
        steps.extend(shown.map(|shown| certificate_step(address, &shown).with_time(setup.time_of(SetupStep::Tls))));
    }
    match opened {
        Ok(connection) => {
            if let Some(sasl) = &config.security.sasl {
                let step = super::authentication::step(address, sasl, config.api_timeout).await;
                steps.push(step.with_time(setup.time_of(SetupStep::Sasl)));
            }
            let count = connection.versions().ranges.len();
            let step = Step::new("api-versions", address, Health::Ok, format!("{} supported", plural(count, "API")));
            steps.push(step.with_time(setup.time_of(SetupStep::ApiVersions)));
            Ok(connection)
        }
        Err(error) => {
            let step = match setup.failed_step(&error) {
                SetupStep::Dns => "dns",
                SetupStep::Tcp => "tcp",
                SetupStep::Tls => "tls",
                SetupStep::ApiVersions => "api-versions",
                SetupStep::Sasl => "sasl",
            };
            let failed = Step::failed(step, address, &error);
            steps.push(match (&error, &config.security.sasl) {
                (ClientError::Sasl { failure: SaslFailure::Refused(_), .. }, Some(sasl)) => {
                    explain_token_failure(failed, sasl).await
                }
                (ClientError::TimedOut { .. }, _) => failed.with_hint(
                    "it accepts connections but does not respond, as a node does that is hung or still starting. \
                     Run `logbus doctor --node server.properties` on its machine to find out why",
                ),
                _ => failed,
            });
            Err(Some(error))
        }
    }
}

/// Adds a clock diagnosis to the step for a rejected token.
async fn explain_token_failure(failed: Step, sasl: &Sasl) -> Step {
    let Some(token) = sasl.token().await else { return failed };
    let wrong = check_token_times(token.issued.map(|at| at.0), token.expires.0, TimestampMs::now().0);
    match wrong {
        None => failed,
        Some((why, hint)) => Step { detail: format!("{}; {why}", failed.detail), ..failed }.with_hint(hint),
    }
}

/// Returns a problem with a token's times, and a hint. All times are in milliseconds.
fn check_token_times(issued: Option<i64>, expires: i64, now: i64) -> Option<(String, &'static str)> {
    let time = |ms: i64| humantime::format_duration(Duration::from_secs(ms.unsigned_abs() / 1000));
    if expires <= now {
        let why = format!("the token expired {} ago, according to this machine's clock", time(now - expires));
        return Some((why, "get a new token, or correct the clock: `timedatectl` shows whether it is synchronized"));
    }
    let early = issued.map(|issued| issued - now).filter(|early| *early > SKEW_MS)?;
    let why = format!("the token's issue time is {} in the future, according to this machine's clock", time(early));
    Some((
        why,
        "this machine's clock or the token provider's clock is wrong: `timedatectl` shows whether a clock is \
         synchronized",
    ))
}

/// Returns a failed step if a listener requires SASL and this client is not configured for it.
pub(super) async fn detect_required_sasl(config: &ClientConfig) -> Option<Step> {
    if config.security.sasl.is_some() {
        return None;
    }
    for address in &config.bootstrap {
        let Ok(connection) = Connection::open(address, config).await else { continue };
        // No listener supports this mechanism, so a SASL listener responds with the ones that it does support.
        let Ok(response) = connection.send(&SaslHandshakeRequest { mechanism: "NONE".into() }).await else { continue };
        if response.error_code == ErrorCode::UnsupportedSaslMechanism.code() {
            let Security { tls, .. } = &config.security;
            let protocol = if tls.is_some() { "SASL_SSL" } else { "SASL_PLAINTEXT" };
            let known = response.mechanisms.join(", ");
            let detail =
                format!("the listener requires SASL authentication ({known}), but this client has no credentials");
            return Some(Step::new("sasl", address, Health::Failed, detail).with_hint(format!(
                "set security.protocol={protocol}, sasl.mechanism and sasl.jaas.config in the --command-config file"
            )));
        }
    }
    None
}

async fn dns(address: &str, timeout: Duration, steps: &mut Vec<Step>) -> Option<()> {
    let host = host_of(address);
    let started = Instant::now();
    let resolved = tokio::time::timeout(timeout, tokio::net::lookup_host(address)).await;
    let found: Result<Vec<SocketAddr>, String> = match resolved {
        Ok(Ok(found)) => Ok(found.collect()),
        Ok(Err(error)) => {
            Err(error.to_string().trim_start_matches("failed to lookup address information: ").to_owned())
        }
        Err(_) => Err(format!("no response within {}", humantime::format_duration(timeout))),
    };
    match found {
        Ok(found) if !found.is_empty() => {
            let list: Vec<String> = found.iter().map(|at| at.ip().to_string()).collect();
            steps.push(Step::new("dns", host, Health::Ok, list.join(", ")).with_time(started.elapsed()));
            Some(())
        }
        other => {
            let why = other.err().unwrap_or_else(|| "the name has no address".to_owned());
            let error = ClientError::unreachable(address, why.to_lowercase());
            let step = Step::failed("dns", host, &error);
            steps.push(
                step.with_hint(format!("check the host name: `getent hosts {host}` queries this machine's resolver")),
            );
            None
        }
    }
}

async fn tcp(address: &str, route: &Route, timeout: Duration, steps: &mut Vec<Step>) -> Option<()> {
    let mut started = Instant::now();
    // The DNS lookup is a step of its own.
    let connected = route.connect_in_steps(address, timeout.into(), &mut || started = Instant::now()).await;
    let failure = match connected {
        Ok(stream) => {
            let peer = match stream {
                Stream::Tcp(socket) if !route.is_tunneled() => {
                    format!("to {}", socket.peer_addr().map_or_else(|_| address.to_owned(), |at| at.to_string()))
                }
                _ => format!("through {route}"),
            };
            steps.push(Step::new("tcp", address, Health::Ok, format!("connected {peer}")).with_time(started.elapsed()));
            return Some(());
        }
        Err(failure) => failure,
    };
    let hint = if failure.is_refused {
        "nothing is listening on this port: check that the broker is running and that the port is correct. A broker \
         listens only once it has joined its cluster; on its machine, `logbus doctor --node server.properties` shows \
         why it cannot"
            .to_owned()
    } else if route.is_tunneled() {
        format!("check that {route} works, and that this address can be reached from there")
    } else if route.is_mapped(address) {
        format!("check that the port at {} is still forwarded", route.target(address))
    } else {
        "a firewall may be dropping packets; also check that the host is up".to_owned()
    };
    let error = ClientError::unreachable(address, failure.reason);
    steps.push(Step::failed("tcp", address, &error).with_hint(hint));
    None
}

fn certificate_step(address: &str, shown: &PeerInfo) -> Step {
    let Some(leaf) = shown.chain.first() else { return Step::new("tls", address, Health::Ok, &*shown.protocol) };
    let detail = format!(
        "{}, {} for {}, signed by {}, valid until {}, chain of {}",
        shown.protocol,
        if leaf.subject.is_empty() { "a certificate" } else { &leaf.subject },
        leaf.names(),
        leaf.issuer,
        leaf.expiry(),
        shown.chain.len()
    );
    let now = certificates::now();
    let first = shown.first_to_end().unwrap_or(leaf);
    let health = match certificates::level(first, now, health::Limits::default().certificate) {
        Level::Fail => Health::Failed,
        Level::Warn => Health::Warning,
        Level::Ok | Level::Unknown => return Step::new("tls", address, Health::Ok, detail),
    };
    let expiry = certificates::words(first, now);
    Step::new("tls", address, health, format!("{expiry}; {detail}")).with_hint(
        "renew the broker's certificate: a logbus broker reloads the file at ssl.keystore.location within \
             seconds after you replace it",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_expired_and_future_tokens_by_the_local_clock() {
        let problem = |issued, expires| check_token_times(issued, expires, 1_000_000).map(|(why, _)| why);
        assert_eq!(problem(Some(900_000), 2_000_000), None);
        assert_eq!(problem(None, 2_000_000), None);
        assert_eq!(problem(Some(1_030_000), 2_000_000), None, "within the allowed clock skew");
        let early = "the token's issue time is 10m in the future, according to this machine's clock";
        assert_eq!(problem(Some(1_600_000), 2_000_000).as_deref(), Some(early));
        let late = "the token expired 5m ago, according to this machine's clock";
        assert_eq!(problem(Some(0), 700_000).as_deref(), Some(late));
    }
}
