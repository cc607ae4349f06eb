//! HTTP error responses: a status, and a body with `error_code` and `message`. The five-digit codes are those of
//! Confluent's REST API, whose first three digits are the status.

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::Serialize;

use logbus_actions::{ActionError, Failure};
use logbus_client::{ClientError, ErrorKind};
use logbus_model::ErrorCode;
use logbus_ops::OpsError;

/// The result of a handler.
pub type ApiResult<T> = Result<T, Problem>;

/// An HTTP error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    status: StatusCode,
    body: ErrorBody,
}

/// The body of an error response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = Error))]
pub(crate) struct ErrorBody {
    /// The HTTP status, followed by two more digits if the cause is known.
    error_code: i32,
    /// A one-line description of the error.
    message: String,
    /// The suggested fix, if the message does not include one.
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<String>,
}

impl Problem {
    /// Creates an error with an HTTP status and an error code.
    pub fn new(status: StatusCode, error_code: i32, message: impl Into<String>) -> Problem {
        Problem { status, body: ErrorBody { error_code, message: message.into(), hint: None } }
    }

    /// Creates a 404 error.
    pub(crate) fn not_found(message: impl Into<String>) -> Problem {
        Problem::new(StatusCode::NOT_FOUND, 404, message)
    }

    /// Creates a 403 error.
    pub fn forbidden(message: impl Into<String>) -> Problem {
        Problem::new(StatusCode::FORBIDDEN, 40301, message)
    }

    /// Creates a 500 error.
    pub(crate) fn internal(message: impl Into<String>) -> Problem {
        Problem::new(StatusCode::INTERNAL_SERVER_ERROR, 50002, message)
    }

    /// Creates a 400 error.
    pub(crate) fn bad_request(message: impl Into<String>) -> Problem {
        Problem::new(StatusCode::BAD_REQUEST, 400, message)
    }

    /// Replaces the message, and keeps the status and the error code.
    #[must_use]
    pub(crate) fn with_message(self, message: impl Into<String>) -> Problem {
        Problem::new(self.status, self.body.error_code, message)
    }

    /// Adds a suggested fix.
    #[must_use]
    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Problem {
        self.body.hint = Some(hint.into());
        self
    }

    /// Returns the response body.
    pub(crate) fn into_body(self) -> ErrorBody {
        self.body
    }

    /// Returns the error message.
    pub(crate) fn into_message(self) -> String {
        self.body.message
    }

    /// Returns the HTTP status.
    pub(crate) fn status(&self) -> StatusCode {
        self.status
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        (self.status, Json(self.body)).into_response()
    }
}

impl From<JsonRejection> for Problem {
    fn from(rejection: JsonRejection) -> Problem {
        let status = rejection.status();
        // axum returns 422 for valid JSON of the wrong shape. This API returns 400, as for invalid JSON.
        let status = if status == StatusCode::UNPROCESSABLE_ENTITY { StatusCode::BAD_REQUEST } else { status };
        let text = if status == StatusCode::PAYLOAD_TOO_LARGE {
            format!("the request body is larger than {} bytes: split it into several requests", crate::http::BODY_LIMIT)
        } else {
            rejection.body_text()
        };
        Problem::new(status, i32::from(status.as_u16()), text)
    }
}

impl From<PathRejection> for Problem {
    fn from(rejection: PathRejection) -> Problem {
        Problem::bad_request(rejection.body_text())
    }
}

impl From<QueryRejection> for Problem {
    fn from(rejection: QueryRejection) -> Problem {
        Problem::bad_request(rejection.body_text())
    }
}

impl From<ClientError> for Problem {
    fn from(error: ClientError) -> Problem {
        let message = error.to_string();
        match error {
            ClientError::Refused { code, .. } => {
                let (status, error_code) = map_error_code(code);
                Problem::new(status, error_code, message)
            }
            // The cluster does not support the request, so a retry cannot help.
            ClientError::Unsupported { .. } => Problem::new(StatusCode::BAD_REQUEST, 40002, message),
            ClientError::TimedOut { .. } => Problem::new(StatusCode::GATEWAY_TIMEOUT, 50401, message),
            ClientError::Guarded { .. } => Problem::new(StatusCode::FORBIDDEN, 40301, message),
            e if e.is_unreachable() => Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, message),
            _ => Problem::new(StatusCode::INTERNAL_SERVER_ERROR, 50002, message),
        }
    }
}

impl From<OpsError> for Problem {
    fn from(error: OpsError) -> Problem {
        match error {
            OpsError::Client(e) => e.into(),
            OpsError::Invalid(_) | OpsError::UnknownPartitions(_) => Problem::bad_request(error.to_string()),
            OpsError::Blocked { message, details, hint } => {
                let colon = if details.is_empty() { "" } else { ": " };
                let text = format!("{message}{colon}{} ({hint})", details.join("; "));
                Problem::new(StatusCode::CONFLICT, 409, text)
            }
            OpsError::Leaderless { .. } | OpsError::StoreOutage(_) => {
                Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, error.to_string())
            }
        }
    }
}

impl From<ActionError> for Problem {
    fn from(mut error: ActionError) -> Problem {
        if error.failure == Failure::Unconfirmed {
            error.details =
                Vec::from_iter((!error.details.is_empty()).then(|| error.details.join(" ").replace("   ", " ")));
            error = error.with_hint("to confirm it, repeat the request with the query parameter execute=true");
        }

        let problem = match (&error.cause, error.code, error.failure) {
            (Some(cause), ..) => Problem::from(OpsError::clone(cause)),
            (_, Some(code), _) => ClientError::refused("", code, None).into(),
            (.., Failure::Usage) => Problem::bad_request(""),
            (.., Failure::Unreachable) => Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, ""),
            (.., Failure::Unconfirmed) => Problem::new(StatusCode::CONFLICT, 409, ""),
            (.., Failure::Other) => Problem::internal(""),
        };
        problem.with_message(one_line(&error))
    }
}

/// Formats an error as `message: details (hint)`.
pub(crate) fn one_line(error: &ActionError) -> String {
    let mut text = error.message.trim_end_matches('.').to_owned();
    // A group may have thousands of members. The last detail may be the command that undoes a partial change.
    if let Some((last, others)) = error.details.split_last() {
        let others = if others.is_empty() { String::new() } else { logbus_actions::list(others.to_vec()) + "; " };
        text = format!("{text}: {others}{last}");
    }
    error.hint.iter().filter(|_| !error.hint_is_for_commands).fold(text, |text, hint| format!("{text} ({hint})"))
}

/// Maps a Kafka error code to an HTTP status and a REST error code.
fn map_error_code(code: ErrorCode) -> (StatusCode, i32) {
    match code {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => (StatusCode::NOT_FOUND, 40403),
        ErrorCode::GroupIdNotFound => (StatusCode::NOT_FOUND, 40405),
        ErrorCode::BrokerIdNotRegistered
        | ErrorCode::NoReassignmentInProgress
        | ErrorCode::ResourceNotFound
        | ErrorCode::TransactionalIdNotFound => (StatusCode::NOT_FOUND, 404),
        ErrorCode::NonEmptyGroup
        | ErrorCode::UnknownMemberId
        | ErrorCode::ReassignmentInProgress
        | ErrorCode::PreferredLeaderNotAvailable
        | ErrorCode::EligibleLeadersNotAvailable
        | ErrorCode::RebalanceInProgress
        | ErrorCode::IllegalGeneration
        | ErrorCode::GroupSubscribedToTopic
        | ErrorCode::InvalidTxnState
        | ErrorCode::InvalidProducerEpoch => (StatusCode::CONFLICT, 409),
        ErrorCode::SaslAuthenticationFailed => (StatusCode::UNAUTHORIZED, 40101),
        code if ErrorKind::of(code) == ErrorKind::Denied => (StatusCode::FORBIDDEN, 40301),
        ErrorCode::TopicAlreadyExists
        | ErrorCode::InvalidTopicException
        | ErrorCode::InvalidPartitions
        | ErrorCode::InvalidReplicationFactor
        | ErrorCode::InvalidReplicaAssignment
        | ErrorCode::InvalidConfig
        | ErrorCode::InvalidRequest
        | ErrorCode::InvalidGroupId
        | ErrorCode::PolicyViolation
        | ErrorCode::OffsetOutOfRange
        | ErrorCode::InvalidRecord
        | ErrorCode::InvalidTimestamp
        | ErrorCode::OffsetMetadataTooLarge
        | ErrorCode::UnsupportedCompressionType
        | ErrorCode::UnsupportedVersion
        | ErrorCode::UnsupportedSaslMechanism
        | ErrorCode::UnacceptableCredential
        | ErrorCode::DuplicateResource
        | ErrorCode::SecurityDisabled
        | ErrorCode::TopicDeletionDisabled => (StatusCode::BAD_REQUEST, 40002),
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => (StatusCode::PAYLOAD_TOO_LARGE, 413),
        ErrorCode::BrokerNotAvailable => (StatusCode::SERVICE_UNAVAILABLE, 50003),
        code if code.is_retriable() => (StatusCode::SERVICE_UNAVAILABLE, 50003),
        _ => (StatusCode::INTERNAL_SERVER_ERROR, 50002),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::error_statuses;

    fn problem(code: ErrorCode) -> Problem {
        ClientError::refused("cannot do it", code, None).into()
    }

    #[test]
    fn missing_topic_is_404_and_existing_topic_is_400() {
        assert_eq!(problem(ErrorCode::UnknownTopicOrPartition).status(), StatusCode::NOT_FOUND);
        assert_eq!(problem(ErrorCode::UnknownTopicOrPartition).body.error_code, 40403);
        assert_eq!(problem(ErrorCode::TopicAlreadyExists).status(), StatusCode::BAD_REQUEST);
    }

    #[test]
    fn every_kafka_error_maps_to_a_documented_code() {
        for &code in ErrorCode::ALL {
            let p = problem(code);
            let known = error_statuses::ALL.iter().find(|refusal| refusal.status == p.status().as_u16());
            assert!(known.is_some_and(|refusal| refusal.codes.contains(&p.body.error_code)), "{code:?}");
        }
    }

    #[test]
    fn error_codes_start_with_their_status() {
        for refusal in error_statuses::ALL {
            // Confluent uses 50003 for every retriable error, whatever the status.
            for &code in refusal.codes.iter().filter(|code| **code != 50003) {
                let first_digits = if code >= 10_000 { code / 100 } else { code };
                assert_eq!(first_digits, i32::from(refusal.status));
            }
        }
    }
}
