//! The errors of the REST API, with Confluent's codes.

use serde_json::json;

use crate::Response;

/// The result type of this crate.
pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// An `error_code`. Its first three digits are the HTTP status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    BadRequest = 400,
    NotFound = 404,
    MethodNotAllowed = 405,
    Incompatible = 409,
    Unprocessable = 422,
    Internal = 500,
    Unauthenticated = 40101,
    Forbidden = 40301,
    SubjectNotFound = 40401,
    VersionNotFound = 40402,
    SchemaNotFound = 40403,
    SubjectSoftDeleted = 40404,
    SubjectNotSoftDeleted = 40405,
    VersionSoftDeleted = 40406,
    VersionNotSoftDeleted = 40407,
    NoSubjectConfig = 40408,
    NoSubjectMode = 40409,
    InvalidSchema = 42201,
    InvalidVersion = 42202,
    InvalidLevel = 42203,
    InvalidMode = 42204,
    NotPermitted = 42205,
    ReferenceExists = 42206,
    InvalidSubject = 42208,
    TooLarge = 42209,
    ContextNotEmpty = 42211,
    Store = 50001,
    Timeout = 50002,
    NoLeader = 50004,
}

impl Code {
    /// Creates an error with this code.
    pub fn error(self, message: impl Into<String>) -> Error {
        Error { code: self, message: message.into() }
    }
}

/// A failed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    pub code: Code,
    pub message: String,
}

// Users search for these messages, and some clients match them, so they are the same in every registry.
impl Error {
    pub fn no_route() -> Error {
        Code::NotFound.error("HTTP 404 Not Found")
    }

    pub fn no_subject(subject: &str) -> Error {
        Code::SubjectNotFound.error(format!("Subject '{subject}' not found."))
    }

    pub fn no_version(version: impl std::fmt::Display) -> Error {
        Code::VersionNotFound.error(format!("Version {version} not found."))
    }

    pub fn no_schema() -> Error {
        Code::SchemaNotFound.error("Schema not found")
    }

    pub fn invalid_schema(reason: impl std::fmt::Display) -> Error {
        Code::InvalidSchema.error(format!("Invalid schema: {reason}"))
    }
}

impl From<Error> for Response {
    fn from(error: Error) -> Response {
        let code = error.code as u16;
        let status = if code < 1000 { code } else { code / 100 };
        Response { status, ..Response::json(json!({ "error_code": code, "message": error.message })) }
    }
}
