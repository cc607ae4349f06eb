//! The error responses of the API: each status, its error codes, and the routes that can return it.
//!
//! The OpenAPI document is generated from this table, and tests check `docs/admin/rest.md` and real responses against it.

use utoipa::openapi::path::Operation;
use utoipa::openapi::schema::{AllOfBuilder, ObjectBuilder, Type};
use utoipa::openapi::{Content, Ref, RefOr, Required, Response, ResponseBuilder};

/// An HTTP error status.
pub(crate) struct ErrorStatus {
    pub(crate) status: u16,
    /// The response name in the OpenAPI document.
    name: &'static str,
    /// The description in the OpenAPI document.
    description: &'static str,
    /// The possible values of `error_code`.
    pub(crate) codes: &'static [i32],
}

/// All error statuses except 405, which only undocumented methods return.
pub(crate) const ALL: &[ErrorStatus] = &[
    error_status(400, "BadRequest", "The request is malformed, or the cluster rejected it.", &[400, 40002]),
    error_status(401, "Unauthorized", "Credentials are missing, or authentication failed.", &[401, 40101]),
    error_status(403, "Forbidden", "The caller is not authorized, or the request is cross-origin.", &[403, 40301]),
    error_status(404, "NotFound", "A resource in the path does not exist.", &[404, 40402, 40403, 40405]),
    error_status(408, "BodyTimeout", "The request body did not arrive in time. Nothing was changed.", &[408]),
    error_status(
        409,
        "Conflict",
        "The request conflicts with the current state. The message lists the conflicts.",
        &[409],
    ),
    error_status(413, "TooLarge", "The body is larger than 1 MiB, or a record exceeds the topic's size limit.", &[413]),
    error_status(415, "NotJson", "The content type of the body is not JSON.", &[415]),
    error_status(421, "Misdirected", "The host of the request is not allowed.", &[421]),
    error_status(422, "QueryLimitExceeded", "The query exceeded its limit on time, scanned bytes or memory.", &[422]),
    error_status(429, "TooManyQueries", "The daemon is running as many queries as it allows. Retry later.", &[429]),
    error_status(500, "Fault", "An internal error occurred.", &[50002]),
    error_status(
        503,
        "Unavailable",
        "The cluster is temporarily unavailable. Retry the request.",
        &[503, 50003, 50301],
    ),
    error_status(504, "Late", "The request timed out. A requested change may still be applied.", &[50401]),
];

const fn error_status(status: u16, name: &'static str, when: &'static str, codes: &'static [i32]) -> ErrorStatus {
    ErrorStatus { status, name, description: when, codes }
}

impl ErrorStatus {
    fn is_declared(&self, operation: &Operation) -> bool {
        operation.responses.responses.contains_key(&self.status.to_string())
    }

    /// Returns whether a route can return this status even if its handler does not declare it.
    fn applies_to(&self, path: &str, operation: &Operation, is_change: bool) -> bool {
        let is_cluster_route = path.starts_with("/v3/");
        let takes_json = operation.request_body.is_some();
        match self.status {
            403 | 421 => true,
            500 => is_cluster_route || path == "/metrics",
            401 => is_cluster_route || path == "/metrics",
            503 | 504 => is_cluster_route,
            400 | 404 => path.contains('{'),
            // A retried change whose first response was too large to cache.
            409 => is_change,
            408 | 413 => takes_json,
            // The content type is not checked for optional bodies or for produced records.
            415 => takes_json && is_required(operation) && !path.ends_with("/records"),
            _ => false,
        }
    }

    /// Builds the shared response component for the OpenAPI document.
    pub(crate) fn response(&self) -> (String, RefOr<Response>) {
        let code = ObjectBuilder::new().schema_type(Type::Integer).enum_values(Some(self.codes.iter().copied()));
        let codes = ObjectBuilder::new().property("error_code", code);
        let body = AllOfBuilder::new().item(Ref::from_schema_name("Error")).item(codes);
        let content = Content::new(Some(RefOr::T(body.build().into())));
        let response = ResponseBuilder::new().description(self.description).content("application/json", content);
        (self.name.to_owned(), RefOr::T(response.build()))
    }
}

fn is_required(operation: &Operation) -> bool {
    matches!(&operation.request_body, Some(RefOr::T(body)) if body.required == Some(Required::True))
}

/// Adds every error response that an operation can return.
pub(crate) fn add_to_operation(path: &str, operation: &mut Operation, is_change: bool) {
    for refusal in ALL {
        if refusal.is_declared(operation) || refusal.applies_to(path, operation, is_change) {
            let response = RefOr::Ref(Ref::from_response_name(refusal.name));
            operation.responses.responses.insert(refusal.status.to_string(), response);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn rest_docs_list_every_status_and_code() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/admin/rest.md");
        let text = std::fs::read_to_string(path).unwrap();
        for refusal in ALL {
            let rows = || text.lines().filter(|line| line.starts_with(&format!("| {} |", refusal.status)));
            for code in refusal.codes {
                let is_there = rows().any(|row| row.split(['|', ',', ' ']).any(|word| word == code.to_string()));
                assert!(is_there, "the error table in docs/admin/rest.md is missing {} {code}", refusal.status);
            }
        }
    }
}
