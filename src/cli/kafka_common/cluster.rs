//! Shared code for tools that connect to a cluster: client setup and error messages that match the Java client.

use std::collections::BTreeMap;
use std::io;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::grammar::jopt::Options;
use crate::grammar::usage::{Stop, Streams, log4j};
use crate::java::millis;
use crate::report;
use logbus_cli_common::run_future::run_future;
use logbus_cli_common::terminal::print_err;
use logbus_client::security::{SaslFailure, TlsFailure};
use logbus_client::text_file::{how_to_save, reason};
use logbus_client::{
    ClientConfig, ClientError, Cluster, ConsumerConfig, ErrorKind, Properties, Topics, effective_properties,
    parse_bootstrap,
};
use logbus_client_files::{FileError, Problem, Translated};
use logbus_java_regex::JavaRegex;
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::configs::{self, Resource};
use logbus_ops::evidence::PendingEvidence;
use logbus_ops::topics::DescribedTopic;
use logbus_ops::{OpsError, Refusal};
use logbus_wire::api::ApiKey;

const TIMEOUT: &str = "org.apache.kafka.common.errors.TimeoutException";

/// The Java share consumer's error for brokers that do not support share groups.
const NO_SHARE_GROUPS: &str = "The cluster does not support the share group protocol using ShareGroupHeartbeat API version 1 or later. This version of the API was introduced in Apache Kafka v4.1.";

/// The Java consumer's error for brokers that do not support the consumer group protocol.
const NO_CONSUMER_PROTOCOL: &str = "The cluster does not support the new CONSUMER group protocol. Set group.protocol=classic on the consumer configs to revert to the CLASSIC protocol until the cluster is upgraded.";

/// Time that [`warn_if_incomplete`] may add to a tool, so that it stays within the timeout of a health check.
const EVIDENCE_TIMEOUT: Duration = Duration::from_secs(3);

/// The client's internal config that makes it retry through an outage, as Java's admin client does.
const OUTAGE_POLICY: &str = "internal.outage.policy";

/// A failed operation, as a Java exception and its message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The fully qualified class name.
    pub exception: String,
    /// `getMessage()`.
    pub message: String,
}

impl std::fmt::Display for Failure {
    /// Formats the failure like `Throwable.toString`.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.exception, self.message)
    }
}

impl Failure {
    /// Creates a failure with the given exception class, and records it as an error.
    pub fn new(exception: &str, message: impl Into<String>) -> Failure {
        let message = message.into();
        report::record_error(exception, &message);
        Failure { exception: exception.to_owned(), message }
    }

    /// Wraps this failure in another exception, as that exception's message. Does not record a second error.
    pub fn inside(&self, exception: &str) -> Failure {
        Failure { exception: exception.to_owned(), message: self.to_string() }
    }

    /// Creates the failure of a Java list call that cannot find the brokers. `request` names the request that it would
    /// have sent to each of them.
    pub fn without_brokers(error: &OpsError, request: &str) -> Failure {
        match error.kind() {
            ErrorKind::Unsupported | ErrorKind::Denied => return Failure::from_ops_error(error, request),
            ErrorKind::Unreachable => report::unreachable(),
            _ => {}
        }
        Failure::new("org.apache.kafka.common.KafkaException", format!("Failed to find brokers to send {request}"))
    }

    /// Creates the failure of a broker that did not list its groups, which Java does not retry.
    pub fn of_listing(error: ClientError) -> Failure {
        match error {
            ClientError::Refused { code, message, .. } => Failure::from_code(code, message.as_deref()),
            other => Failure::from_ops_error(&other.into(), "listGroups"),
        }
    }

    /// Creates the failure for a protocol error code.
    pub fn from_code(code: ErrorCode, message: Option<&str>) -> Failure {
        let message = logbus_client::error_text(code, message);
        Failure::new(&format!("org.apache.kafka.common.errors.{}", code.exception()), message)
    }

    /// Creates the failure of a call whose broker has not responded within the API timeout.
    pub fn unreachable(call: &str) -> Failure {
        report::unreachable();
        Failure::new(TIMEOUT, format!("Timed out waiting for a node assignment. Call: {call}"))
    }

    /// Converts `error` to the exception that the Java admin client would throw. `call` is Java's name for the request.
    pub fn from_ops_error(error: &OpsError, call: &str) -> Failure {
        match error {
            // Brokers send no message for this error, and our client's message differs from Java's.
            OpsError::Client(ClientError::Refused { code: code @ ErrorCode::UnknownTopicOrPartition, .. }) => {
                Failure::from_code(*code, None)
            }
            OpsError::Client(error) if is_coordinator_unavailable(error) => {
                let now = millis();
                // Java prints the real number of attempts, which is in the thousands when it retries without backoff.
                let text = format!(
                    "Call(callName={call}, deadlineMs={now}, tries=1, nextAllowedTryMs={now}) timed out at {now} after 1 attempt(s)"
                );
                Failure::new(TIMEOUT, text)
            }
            OpsError::Client(ClientError::Refused { code, message, .. }) => {
                Failure::from_code(*code, message.as_deref())
            }
            OpsError::Client(error) if error.is_unreachable() => Failure::unreachable(call),
            OpsError::Client(ClientError::Unsupported { api, detail, .. }) => {
                let message = match detail {
                    None if *api == ApiKey::ShareGroupHeartbeat => NO_SHARE_GROUPS.to_owned(),
                    None if *api == ApiKey::ConsumerGroupHeartbeat => NO_CONSUMER_PROTOCOL.to_owned(),
                    // The first line is Java's, and the cause names the Kafka release that has the API.
                    None => {
                        format!("The node does not support {}\nCaused by: {error}", screaming_snake_case(api.name()))
                    }
                    Some(_) => error.to_string(),
                };
                Failure::new("org.apache.kafka.common.errors.UnsupportedVersionException", message)
            }
            OpsError::Client(ClientError::Tls { failure, .. }) => {
                const SSL: &str = "org.apache.kafka.common.errors.SslAuthenticationException";
                let message = match failure {
                    // In TLS 1.3 the client finishes the handshake before the broker has verified its certificate.
                    TlsFailure::Refused(_) => "Failed to process post-handshake messages",
                    _ => "SSL handshake failed",
                };
                Failure::new(SSL, format!("{message}\nCaused by: {failure}"))
            }
            OpsError::Client(ClientError::Sasl { mechanism, failure, .. }) => {
                Failure::from_sasl_failure(mechanism, failure)
            }
            OpsError::Client(error @ (ClientError::Config(_) | ClientError::Security(_))) => {
                Failure::from_config_error(error, "Failed to create new KafkaAdminClient")
            }
            OpsError::Client(ClientError::Guarded { .. }) => {
                Failure::new("org.apache.kafka.common.errors.PolicyViolationException", error.to_string())
            }
            OpsError::Client(_) | OpsError::StoreOutage(_) => {
                Failure::new("org.apache.kafka.common.KafkaException", error.to_string())
            }
            OpsError::UnknownPartitions(_) => {
                Failure::new("org.apache.kafka.common.errors.UnknownTopicOrPartitionException", error.to_string())
            }
            OpsError::Invalid(text) => Failure::new("java.lang.IllegalArgumentException", text),
            OpsError::Blocked { message, .. } => Failure::new("org.apache.kafka.common.KafkaException", message),
            OpsError::Leaderless { .. } => {
                Failure::new("org.apache.kafka.common.errors.LeaderNotAvailableException", error.to_string())
            }
        }
    }
}

/// Returns whether the coordinator is unavailable. Java clients retry these errors until they time out.
pub fn is_coordinator_unavailable(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::NotCoordinator | ErrorCode::CoordinatorNotAvailable | ErrorCode::CoordinatorLoadInProgress)
    )
}

/// Converts a name such as `DescribeCluster` to a Java constant: `DESCRIBE_CLUSTER`.
fn screaming_snake_case(name: &str) -> String {
    let mut out = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() && !out.is_empty() {
            out.push('_');
        }
        out.push(c.to_ascii_uppercase());
    }
    out
}

impl Failure {
    /// Creates the failure for an invalid client config. For security errors, `context` is Java's message and the cause
    /// follows on the next line.
    pub fn from_config_error(error: &ClientError, context: &str) -> Failure {
        const KAFKA: &str = "org.apache.kafka.common.KafkaException";
        match error {
            ClientError::Security(text) if text == UNRESOLVABLE => {
                let cause = format!("org.apache.kafka.common.config.ConfigException: {text}");
                Failure::new(KAFKA, format!("{context}\nCaused by: {cause}"))
            }
            ClientError::Security(text) if text.starts_with(STILL_UNRESOLVED) => {
                Failure::new("org.apache.kafka.common.errors.BootstrapResolutionException", text)
            }
            ClientError::Security(text) => Failure::new(KAFKA, format!("{context}\nCaused by: {KAFKA}: {text}")),
            ClientError::Config(text) if text.starts_with("Invalid value ") => {
                Failure::new("org.apache.kafka.common.config.ConfigException", text)
            }
            other => Failure::new(KAFKA, other.to_string()),
        }
    }

    fn from_sasl_failure(mechanism: &str, failure: &SaslFailure) -> Failure {
        let (class, message) = match failure {
            SaslFailure::Mechanism(offered) => (
                "UnsupportedSaslMechanismException",
                format!(
                    "Client SASL mechanism '{mechanism}' not enabled in the server, enabled mechanisms are [{}]",
                    offered.join(", ")
                ),
            ),
            SaslFailure::NotSasl => (
                "IllegalSaslStateException",
                format!("Unexpected handshake request with client mechanism {mechanism}, enabled mechanisms are []"),
            ),
            SaslFailure::Refused(message) => ("SaslAuthenticationException", message.clone()),
            SaslFailure::Dishonest(message) => (
                "SaslAuthenticationException",
                format!(
                    "An error: (javax.security.sasl.SaslException: {message}) occurred when evaluating SASL token \
                     received from the Kafka Broker. Kafka Client will go to AUTHENTICATION_FAILED state."
                ),
            ),
        };
        Failure::new(&format!("org.apache.kafka.common.errors.{class}"), message)
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        Failure::from_code(refusal.code, refusal.message.as_deref())
    }
}

/// Creates a cluster handle from `--bootstrap-server` and `--command-config`, without connecting.
///
/// # Errors
/// Fails like the Java client if the server list or the file is invalid.
pub fn connect(options: &Options) -> Result<Cluster, Failure> {
    let properties = command_config(options)?;
    Ok(Cluster::new(client_config(option_value(options, "bootstrap-server")?, &properties)?))
}

/// Loads the file that `--command-config` names, if any.
///
/// # Errors
/// See [`load`].
pub fn command_config(options: &Options) -> Result<Properties, Failure> {
    match option_value(options, "command-config")? {
        Some(file) => load(file),
        None => Ok(Properties::default()),
    }
}

fn option_value<'a>(options: &'a Options, name: &'a str) -> Result<Option<&'a str>, Failure> {
    options.value(name).map_err(|error| Failure::new(&format!("joptsimple.{}", error.exception()), error.to_string()))
}

/// Checks that every node responds, after a tool has printed its result. Kafka's tools print one broker's view of the
/// cluster; this warns on stderr about each missing response. It changes the exit code only in strict mode.
///
/// # Errors
/// Fails if the output cannot be written.
pub async fn warn_if_incomplete(cluster: &Cluster, streams: &mut Streams<'_>) -> Result<(), Stop> {
    warn_of_missing_nodes(start_evidence(cluster), streams).await
}

/// Starts the check of [`warn_if_incomplete`], so that it runs while the tool queries the cluster.
pub fn start_evidence(cluster: &Cluster) -> PendingEvidence {
    // The tool's own client would wait for each missing node.
    PendingEvidence::start(cluster.config().clone().impatient())
}

/// Completes the check that [`start_evidence`] has started.
///
/// # Errors
/// Fails if the output cannot be written.
pub async fn warn_of_missing_nodes(evidence: PendingEvidence, streams: &mut Streams<'_>) -> Result<(), Stop> {
    streams.out.flush()?;

    let limit = if report::is_strict() { Duration::MAX } else { EVIDENCE_TIMEOUT };
    let warnings = match tokio::time::timeout(limit, evidence.finish()).await {
        Ok(Ok(evidence)) => evidence.missing.iter().map(ToString::to_string).collect(),
        Ok(Err(error)) => vec![error.to_string()],
        Err(_) => vec![format!(
            "a broker or the controller did not respond within {} seconds; `logbus health` shows which",
            limit.as_secs()
        )],
    };

    for warning in warnings {
        writeln!(streams.err, "WARNING: {warning}")?;
        if report::is_strict() {
            report::condition_failed(warning);
        }
    }
    Ok(())
}

/// Warns if ACLs hide a topic that seems not to exist, which Kafka's tools do not notice. It changes the exit code only
/// in strict mode.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn warn_if_hidden(cluster: &Cluster, topic: &str) -> Result<(), ClientError> {
    match cluster.check_not_hidden(&[topic.to_owned()]).await {
        Err(denial) if denial.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            report::missing(&denial);
            if !report::is_json() {
                print_err(&format!("WARNING: {denial}\n"));
            }
            Ok(())
        }
        other => other,
    }
}

/// Fails if a topic was described without its configs, which would otherwise look like a topic with the defaults.
pub async fn require_configs(cluster: &Cluster, topic: &DescribedTopic) -> Result<(), OpsError> {
    if topic.configs.is_empty() {
        for described in configs::describe(cluster, &[Resource::topic(&topic.name)], false).await? {
            described.result.map_err(|refusal| refusal.about(&topic.name))?;
        }
    }
    Ok(())
}

/// Returns the topics that match a pattern subscription (`Consumer.subscribe(Pattern)`).
pub async fn subscribed(
    cluster: &Cluster,
    pattern: &JavaRegex,
    settings: &ConsumerConfig,
) -> Result<Vec<String>, ClientError> {
    let metadata = cluster.metadata(Topics::All).await?;
    let matching = metadata.topics.into_iter().filter(|(name, topic)| {
        let hidden = topic.internal && settings.exclude_internal;
        !hidden && pattern.is_match(name)
    });
    Ok(matching.map(|(name, _)| name).collect())
}

/// Builds the config of an admin client from a bootstrap server list and properties.
///
/// # Errors
/// Fails like the Java client if either is invalid.
pub fn client_config(list: Option<&str>, properties: &Properties) -> Result<ClientConfig, Failure> {
    const CREATE_FAILED: &str = "Failed to create new KafkaAdminClient";
    if list.is_some_and(|list| parse_bootstrap(list).is_err()) {
        return Err(Failure::new("org.apache.kafka.common.KafkaException", CREATE_FAILED));
    }
    admin_config(list, properties).map_err(|error| Failure::from_config_error(&error, CREATE_FAILED))
}

/// Builds a config that waits as Java's admin client does: for `request.timeout.ms` for each response, and with retries
/// for `default.api.timeout.ms` for each call.
///
/// # Errors
/// See [`resolved`].
pub fn admin_config(list: Option<&str>, properties: &Properties) -> Result<ClientConfig, ClientError> {
    let mut properties = properties.clone();
    // With JSON output, a failed tool prints only its error object on stderr.
    properties.set(OUTAGE_POLICY, if report::is_json() { "retry-quietly" } else { "retry" });

    let mut config = resolved(list, &properties)?.patient();
    if effective_properties(&properties)?.get("default.api.timeout.ms").is_none() {
        config.api_timeout = config.api_timeout.max(config.request_timeout);
    }
    Ok(config)
}

const UNRESOLVABLE: &str = "No resolvable bootstrap urls given in bootstrap.servers";

/// Builds a client config and checks that its bootstrap servers resolve. Java checks this when it creates a client
/// (`ClientUtils.parseAndValidateAddresses`): it warns about each name that does not resolve, and fails if none does.
///
/// # Errors
/// Fails if the config is invalid or no server resolves.
pub fn resolved(list: Option<&str>, properties: &Properties) -> Result<ClientConfig, ClientError> {
    let config = crate::profile::client_config(list, properties)?;
    let started = Instant::now();
    config.route().prepare(config.connect_timeout);
    let targets: Vec<String> = config.bootstrap.iter().map(|server| config.route().target(server)).collect();
    // A tunnel resolves names at its other end.
    while !config.route().is_tunneled() && !any_resolves(&targets) {
        if config.resolve_timeout.is_zero() {
            return Err(ClientError::Security(UNRESOLVABLE.to_owned()));
        }
        if started.elapsed() >= config.resolve_timeout {
            let waited = config.resolve_timeout.as_millis();
            return Err(ClientError::Security(format!(
                "{STILL_UNRESOLVED} {waited}ms. Please check your bootstrap.servers configuration and DNS settings."
            )));
        }
        std::thread::sleep(config.retry_backoff);
    }
    Ok(config)
}

/// Start of the error message for bootstrap servers that did not resolve within the timeout (KIP-909).
pub const STILL_UNRESOLVED: &str = "Failed to resolve bootstrap servers after";

/// Returns whether any server resolves, and warns about each one that does not.
fn any_resolves(servers: &[String]) -> bool {
    let mut reachable = false;
    for server in servers {
        if server.to_socket_addrs().is_ok_and(|mut addresses| addresses.next().is_some()) {
            reachable = true;
            continue;
        }
        let host = server.rsplit_once(':').map_or(server.as_str(), |(host, _)| host);
        let warning = format!(
            "Couldn't resolve server {server} from bootstrap.servers as DNS resolution failed for {host} \
             (org.apache.kafka.clients.ClientUtils)"
        );
        // Continue even if stderr is closed.
        let _ = log4j("WARN", warning, &mut io::stderr());
    }
    reachable
}

/// Loads a client properties file, and warns about unknown configs.
///
/// # Errors
/// Fails with Java's exception if the file is missing, unreadable or in another format.
pub fn load(file: &str) -> Result<Properties, Failure> {
    let Translated { properties, warnings } =
        logbus_client_files::load(existing(file)?).map_err(|error| match error {
            FileError::Read(error) => read_failure(file, &reason(&error)),
            FileError::Invalid(Problem { message, hint }) => read_failure(file, &format!("{message}; {hint}")),
        })?;
    // Some tools report only that they failed to construct a client, so the cause is logged here.
    let unresolved = properties.resolved().err().map(|error| error.to_string());
    for warning in warnings.into_iter().chain(properties.remarks()).map(|warning| warning.text).chain(unresolved) {
        // Continue even if stderr is closed.
        let _ = log4j("WARN", format!("{file}: {warning}"), &mut io::stderr());
    }
    Ok(properties.partly_resolved())
}

/// Loads a properties file that is not a client config.
///
/// # Errors
/// See [`load`].
pub fn properties_of(file: &str) -> Result<Properties, Failure> {
    Properties::load(existing(file)?).map_err(|error| read_failure(file, &reason(&error)))
}

fn existing(file: &str) -> Result<&Path, Failure> {
    let path = Path::new(file);
    if path.exists() { Ok(path) } else { Err(Failure::new("java.nio.file.NoSuchFileException", file)) }
}

fn read_failure(file: &str, reason: &str) -> Failure {
    Failure::new("java.io.IOException", format!("{file}: {reason}"))
}

/// Returns the error message for an unreadable file. Includes the cause if it is the file's encoding.
pub fn unreadable_file_message(file: &str, error: &io::Error) -> String {
    let cause = how_to_save(error).map(|_| format!(": {}", reason(error))).unwrap_or_default();
    format!("Unable to read file {file}{cause}")
}

/// Properties of a line reader or formatter. Unlike client configs, values are not trimmed, because whitespace matters
/// in a separator.
pub type Settings = BTreeMap<String, String>;

/// Loads [`Settings`] from a file.
///
/// # Errors
/// See [`load`].
pub fn settings_of(file: &str) -> Result<Settings, Failure> {
    Ok(properties_of(file)?.iter().map(|(key, value)| (key.to_owned(), value.to_owned())).to_map())
}

/// Runs a tool's async work to completion.
pub fn block_on<T>(work: impl Future<Output = Result<T, Stop>>) -> Result<T, Stop> {
    report::started();
    run_future(work)?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_for_bootstrap_servers_to_resolve() {
        let mut properties = Properties::default();
        properties.set("bootstrap.resolve.timeout.ms", "1");
        assert!(client_config(Some("127.0.0.1:1"), &properties).is_ok());
        let failure = client_config(Some("no-such-host.invalid:1"), &properties).unwrap_err();
        assert_eq!(failure.exception, "org.apache.kafka.common.errors.BootstrapResolutionException");
        assert!(failure.message.starts_with("Failed to resolve bootstrap servers after 1ms. "), "{}", failure.message);
    }

    #[test]
    fn a_long_request_timeout_raises_the_default_api_timeout() {
        let mut properties = Properties::default();
        properties.set("request.timeout.ms", "90000");
        assert_eq!(client_config(Some("127.0.0.1:1"), &properties).unwrap().api_timeout.as_secs(), 90);

        properties.set("default.api.timeout.ms", "5000");
        assert_eq!(client_config(Some("127.0.0.1:1"), &properties).unwrap().api_timeout.as_secs(), 5);
    }

    #[test]
    fn unsupported_request_error_matches_java() {
        let unsupported = |detail: Option<&str>| {
            let error = ClientError::Unsupported {
                broker: "b:1".into(),
                api: ApiKey::DescribeAcls,
                detail: detail.map(str::to_owned),
            };
            Failure::from_ops_error(&error.into(), "describeAcls").message
        };
        assert!(unsupported(None).starts_with("The node does not support DESCRIBE_ACLS\nCaused by: b:1"));
        assert_eq!(unsupported(Some("versions")), "b:1 does not support DescribeAcls: versions");
    }
}
