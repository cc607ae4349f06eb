//! The OpenAPI document. A test generates `docs/openapi.json` from the handlers' annotations, and the daemon serves that
//! file, so a release build does not have to compile the generator.

#[cfg(test)]
mod generate;

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use serde_json::Value;

const DOCUMENT: &str = include_str!("../../../../docs/openapi.json");

/// Returns the OpenAPI document.
// Inlined, so that only a caller compiles the parser.
#[inline]
pub fn document() -> utoipa::openapi::OpenApi {
    let parsed = serde_json::from_str(DOCUMENT).and_then(|mut document| {
        mark_untyped_schemas(&mut document, false);
        serde_json::from_value(document)
    });
    parsed.expect("a test parses the committed document")
}

/// Adds `"type": null` to the schemas that allow any value. utoipa omits their type, but cannot parse them without it.
fn mark_untyped_schemas(value: &mut Value, is_schema: bool) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| mark_untyped_schemas(item, is_schema)),
        Value::Object(fields) if is_schema && fields.keys().all(|name| name == "description") => {
            fields.insert("type".to_owned(), Value::Null);
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                match (name.as_str(), field) {
                    ("properties", Value::Object(all)) => {
                        all.values_mut().for_each(|one| mark_untyped_schemas(one, true))
                    }
                    (name, field) => mark_untyped_schemas(field, matches!(name, "items" | "additionalProperties")),
                }
            }
        }
        _ => {}
    }
}

/// Returns this OpenAPI document.
#[cfg_attr(test, utoipa::path(get, path = "/openapi.json", operation_id = "get_openapi", tag = "Document",
    responses((status = 200, body = Object))))]
pub(crate) async fn serve() -> impl IntoResponse {
    ([(CONTENT_TYPE, "application/json")], DOCUMENT)
}
