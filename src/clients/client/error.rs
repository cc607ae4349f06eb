//! Client errors, with hints on what to do next.

use std::time::Duration;

use super::read_error::{READ_HINT, is_unreadable_log};
use super::security::{SaslFailure, TlsFailure};
use super::{ErrorKind, FailureReason, Liveness, capabilities, error_text};
use logbus_credentials::store::StoreError;
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_wire::api::ApiKey;
use logbus_wire::batch::BatchError;
use logbus_wire::codec::DecodeError;

/// The result type of this crate.
pub type Result<T, E = ClientError> = std::result::Result<T, E>;

/// The reason why a request failed or was rejected.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// None of the addresses accepts a connection.
    #[error("cannot reach {}", .tried.iter().map(|(address, why)| format!("{address} ({why})")).collect::<Vec<_>>().join(", "))]
    Unreachable {
        /// Each address, with the reason why it failed.
        tried: Vec<(String, FailureReason)>,
    },
    /// The connection closed before the response arrived.
    #[error("{broker} closed the connection during {during}: {reason}")]
    Disconnected {
        /// The broker's address.
        broker: String,
        /// The request that was in flight.
        during: &'static str,
        /// The socket error.
        reason: String,
    },
    /// The request timed out.
    #[error("no response to {what} from {broker} within {}", humantime::format_duration(*.after))]
    TimedOut {
        /// The request.
        what: &'static str,
        /// The broker's address.
        broker: String,
        /// The time waited.
        after: Duration,
    },
    /// The broker is reachable, but there is no active controller to handle the request.
    #[error("{broker} cannot forward {what}: there is no active controller")]
    NoController {
        /// The broker's address.
        broker: String,
        /// The request.
        what: &'static str,
    },
    /// The cluster returned an error code.
    #[error("{subject}: {}", error_text(*.code, .message.as_deref()))]
    Refused {
        /// The operation that failed, such as `cannot create clicks`.
        subject: String,
        /// The protocol error code.
        code: ErrorCode,
        /// The broker's error message, if it sent one.
        message: Option<String>,
    },
    /// The broker and this client have no version of the request in common.
    #[error("{broker} does not support {api}: {}", unsupported_text(*.api, .detail.as_deref()))]
    Unsupported {
        /// The broker's address.
        broker: String,
        /// The request.
        api: ApiKey,
        /// The version ranges of both sides. `None` if the broker supports no version of the request.
        detail: Option<String>,
    },
    /// The response violates the protocol.
    #[error("{broker} sent a malformed response to {during}: {source}")]
    Malformed {
        /// The broker's address.
        broker: String,
        /// The request.
        during: &'static str,
        /// The decoding error.
        source: DecodeError,
    },
    /// A record batch cannot be read or built.
    #[error("{partition} at offset {offset}: {source}")]
    Records {
        /// `topic-partition`.
        partition: String,
        /// The batch's base offset.
        offset: i64,
        /// The batch error.
        source: BatchError,
    },
    /// The TLS handshake failed.
    #[error("TLS handshake with {broker} failed: {failure}")]
    Tls {
        /// The broker's address.
        broker: String,
        /// The cause.
        failure: TlsFailure,
    },
    /// SASL authentication failed.
    #[error("SASL {mechanism} authentication with {broker} failed: {failure}")]
    Sasl {
        /// The broker's address.
        broker: String,
        /// The mechanism.
        mechanism: &'static str,
        /// The cause.
        failure: SaslFailure,
    },
    /// The active profile forbids the request. Nothing was sent.
    #[error("blocked by {}: {what}", if profile.is_empty() { "the client's settings".to_owned() } else { format!("profile {profile}") })]
    Guarded {
        /// The profile.
        profile: String,
        /// The restriction that applies.
        what: String,
    },
    /// An invalid client config.
    #[error("{0}")]
    Config(String),
    /// An unusable keystore, truststore, SASL config or other security config.
    #[error("{0}")]
    Security(String),
}

fn unsupported_text(api: ApiKey, detail: Option<&str>) -> String {
    match detail {
        None => capabilities::needs("the API", api, *api.versions().start()),
        Some(detail) => detail.to_owned(),
    }
}

impl From<StoreError> for ClientError {
    fn from(error: StoreError) -> ClientError {
        ClientError::Security(error.0)
    }
}

/// The hint for a broker that is unreachable only from this machine.
const ROUTE_HINT: &str = "brokers are reached at their advertised addresses: pass --ssh [USER@]HOST, --proxy \
                          socks5h://HOST:PORT or --map-address ADVERTISED=LOCAL";

impl ClientError {
    /// Creates a [`ClientError::Refused`]. An empty message counts as none.
    pub fn refused(subject: impl Into<String>, code: ErrorCode, message: Option<String>) -> ClientError {
        let message = message.filter(|text| !text.is_empty());
        ClientError::Refused { subject: subject.into(), code, message }
    }

    /// Creates the error for one address that accepts no connection.
    pub fn unreachable(address: impl Into<String>, error: impl Into<String>) -> ClientError {
        ClientError::Unreachable { tried: vec![(address.into(), FailureReason::new(error))] }
    }

    /// Creates the error for an advertised address that does not lead to its running broker from this machine.
    pub(crate) fn unreachable_from_here(address: &str, error: &str) -> ClientError {
        let reason = FailureReason { error: error.to_owned(), liveness: Some(Liveness::Running) };
        ClientError::Unreachable { tried: vec![(address.to_owned(), reason)] }
    }

    /// Returns `Ok` for error code 0, and [`ClientError::Refused`] otherwise.
    pub fn check(code: i16, message: Option<&str>, subject: impl FnOnce() -> String) -> Result<()> {
        match ErrorCode::from_code(code) {
            ErrorCode::None => Ok(()),
            code => Err(ClientError::refused(subject(), code, message.map(str::to_owned))),
        }
    }

    /// Returns whether the cluster was unreachable or did not respond. The tools exit with code 3 in that case.
    pub fn is_unreachable(&self) -> bool {
        matches!(
            self,
            ClientError::Unreachable { .. }
                | ClientError::TimedOut { .. }
                | ClientError::Disconnected { .. }
                | ClientError::NoController { .. }
        )
    }

    /// Returns whether the cluster is up, but an advertised address does not lead to it from this machine.
    pub fn is_unreachable_from_here(&self) -> bool {
        matches!(self, ClientError::Unreachable { tried }
            if !tried.is_empty() && tried.iter().all(|(_, why)| why.liveness == Some(Liveness::Running)))
    }

    /// Returns whether a node is down or does not respond, so that waiting can help.
    pub(crate) fn is_outage(&self) -> bool {
        self.is_unreachable() && !self.is_unreachable_from_here()
    }

    /// Returns the cause alone, for output that already shows the broker's address.
    pub fn reason(&self) -> String {
        self.failure_reason().to_string()
    }

    /// Returns that cause, with the evidence that the broker is running.
    pub fn failure_reason(&self) -> FailureReason {
        let error = match self {
            ClientError::Unreachable { tried } => {
                tried.iter().map(|(_, why)| why.error.as_str()).collect::<Vec<_>>().join(", ")
            }
            ClientError::TimedOut { after, .. } => format!("no response for {}s", after.as_secs_f64().round().max(1.0)),
            ClientError::Disconnected { reason, .. } => reason.clone(),
            other => other.to_string(),
        };
        FailureReason { error, liveness: self.is_unreachable_from_here().then_some(Liveness::Running) }
    }

    /// Returns whether the same request may succeed on a new connection.
    pub fn is_transport(&self) -> bool {
        matches!(self, ClientError::Disconnected { .. } | ClientError::Unreachable { .. }) && self.is_outage()
    }

    /// Returns the protocol error code, if there is one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            ClientError::Refused { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Returns a hint on what the operator can do.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            _ if self.is_unreachable_from_here() => ROUTE_HINT.into(),
            ClientError::Unreachable { .. } => {
                "check that the broker and any tunnel to it are running, and the address is right: set -b HOST:PORT or \
                 LOGBUS_BOOTSTRAP_SERVER, or start a local broker with `logbus broker`"
                    .into()
            }
            ClientError::Disconnected { .. } => {
                "check the broker's log and the port: its listener may require SASL, or another program may be using it"
                    .into()
            }
            ClientError::TimedOut { .. } => "increase --timeout, or check the broker's load".into(),
            ClientError::NoController { .. } => {
                "a majority of the voters must be up; `logbus quorum describe` lists them".into()
            }
            ClientError::Refused { code, message, .. } => match code {
                ErrorCode::UnknownTopicOrPartition => "`logbus topics list` shows the existing topics".into(),
                ErrorCode::BrokerIdNotRegistered => "`logbus brokers list` shows the registered brokers".into(),
                ErrorCode::GroupIdNotFound => "`logbus groups list` shows the existing groups".into(),
                code if ErrorKind::of(*code) == ErrorKind::Denied => {
                    "this principal is not authorized; pass other credentials with --command-config".into()
                }
                ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => {
                    "the ISR is smaller than min.insync.replicas; `logbus topics describe --under-min-isr` shows the \
                     affected partitions"
                        .into()
                }
                ErrorCode::MessageTooLarge => {
                    "send smaller records or batches, or raise the limits: the topic's max.message.bytes, and `-X \
                     max.request.size=BYTES` for `logbus produce`"
                        .into()
                }
                code if is_unreadable_log(*code) => READ_HINT.into(),
                ErrorCode::DelegationTokenRequestNotAllowed => {
                    "authenticate with a password or a certificate instead of a delegation token; pass them with \
                     --command-config"
                        .into()
                }
                ErrorCode::SecurityDisabled => "set authorizer.class.name on brokers and controllers".into(),
                // If the broker sent its own message, that is more accurate than this hint.
                ErrorCode::UnsupportedVersion if message.as_deref().is_none_or(|text| text == code.message()) => {
                    "the cluster is too old for this, or has it disabled; see `logbus features describe` and `logbus \
                     brokers api-versions`"
                        .into()
                }
                _ => return None,
            },
            ClientError::Unsupported { .. } => {
                "`logbus brokers api-versions` shows the versions that the broker supports".into()
            }
            ClientError::Guarded { profile, .. } if profile.is_empty() => {
                "`logbus doctor` shows where each setting comes from".into()
            }
            ClientError::Guarded { profile, .. } => {
                let show = SuggestedCommand::new("profiles show").arg(profile);
                format!("choose another profile with -C, or change this one: `{show}`")
            }
            ClientError::Tls { failure, .. } => failure.hint(),
            ClientError::Sasl { mechanism: "AWS_MSK_IAM", failure: SaslFailure::Refused(_), .. } => {
                "check that this AWS identity may use kafka-cluster:Connect on the cluster; `aws sts get-caller-identity` \
                 shows the default one"
                    .into()
            }
            ClientError::Sasl { failure, .. } => failure.hint(),
            ClientError::Security(_) => "check the security configs in the --command-config file".into(),
            _ => return None,
        })
    }
}
