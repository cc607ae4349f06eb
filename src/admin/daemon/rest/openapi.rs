//! The OpenAPI document. A test generates `docs/openapi.json` from the handlers' annotations, and the daemon serves that
//! file, so a release build does not have to compile the generator.

#[cfg(test)]
mod generate;

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;

const DOCUMENT: &str = include_str!("../../../../docs/openapi.json");

/// Returns this OpenAPI document.
#[cfg_attr(test, utoipa::path(get, path = "/openapi.json", operation_id = "get_openapi", tag = "Document",
    responses((status = 200, body = Object))))]
pub(crate) async fn serve() -> impl IntoResponse {
    ([(CONTENT_TYPE, "application/json")], DOCUMENT)
}
