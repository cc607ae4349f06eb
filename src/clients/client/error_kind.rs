//! Tells apart the reasons why there is no result. Only "absent" may ever be shown as nothing, zero or fine.

use crate::ClientError;
use logbus_model::ErrorCode;

/// The reason why a request has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The cluster is too old for the request, or has the feature disabled. A retry does not help.
    Unsupported,
    /// The principal lacks an ACL, so the resource may or may not exist. A retry does not help.
    Denied,
    /// The resource does not exist.
    Absent,
    /// The cluster did not respond.
    Unreachable,
    /// Any other failure.
    Other,
}

impl ErrorKind {
    /// Classifies a protocol error code.
    pub const fn of(code: ErrorCode) -> ErrorKind {
        match code {
            ErrorCode::UnsupportedVersion | ErrorCode::SecurityDisabled | ErrorCode::DelegationTokenAuthDisabled => {
                ErrorKind::Unsupported
            }
            ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::DelegationTokenAuthorizationFailed => ErrorKind::Denied,
            ErrorCode::UnknownTopicOrPartition
            | ErrorCode::UnknownTopicId
            | ErrorCode::GroupIdNotFound
            | ErrorCode::TransactionalIdNotFound
            | ErrorCode::BrokerIdNotRegistered
            | ErrorCode::ResourceNotFound => ErrorKind::Absent,
            _ => ErrorKind::Other,
        }
    }
}

impl ClientError {
    /// Classifies the error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            ClientError::Unsupported { .. } => ErrorKind::Unsupported,
            ClientError::Refused { code, .. } => ErrorKind::of(*code),
            _ if self.is_unreachable() => ErrorKind::Unreachable,
            _ => ErrorKind::Other,
        }
    }
}

/// Returns the broker's message for an error code, or the code's own if that says more.
pub fn error_text(code: ErrorCode, message: Option<&str>) -> &str {
    // Kafka's message for a denied request is a dump of its request object.
    let is_dump = |text: &&str| ErrorKind::of(code) == ErrorKind::Denied && text.starts_with("Request Request(");
    message.filter(|text| !is_dump(text)).unwrap_or(code.message())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_does_not_quote_the_brokers_request_object() {
        let dump = "Request Request(processor=0, connectionId=127.0.0.1:9092-127.0.0.1:5-0) is not authorized.";
        let denied = |text: &str| ClientError::refused("x", ErrorCode::ClusterAuthorizationFailed, Some(text.into()));
        assert_eq!(denied(dump).to_string(), "x: Cluster authorization failed.");
        assert_eq!(denied("needs Alter").to_string(), "x: needs Alter");
    }
}
