//! Generates the OpenAPI document from the handlers, and keeps the committed copy up to date.

use std::path::Path;

use axum::http::StatusCode;
use serde_json::Value;
use utoipa::OpenApi;
use utoipa::openapi::security::{Http, HttpAuthScheme, SecurityRequirement, SecurityScheme};
use utoipa::openapi::{RefOr, Response};

use crate::access::is_query;
use crate::metrics::scrape;
use crate::rest::error_statuses::{self, ErrorStatus};
use crate::rest::routes::Routes;
use crate::rest::{cluster, configs, consumers, groups, health, partitions, snapshot, topics};

/// The documented routes. A test checks that the router has the same ones.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "logbus admin",
        description = "The API of the logbus admin daemon: resources compatible with Confluent's REST API v3, health checks \
             and metrics.",
        license(name = "Apache-2.0", identifier = "Apache-2.0")
    ),
    paths(
        cluster::list_clusters,
        cluster::get_cluster,
        health::check_health,
        snapshot::get_picture,
        snapshot::follow_events,
        cluster::list_brokers,
        cluster::get_broker,
        topics::list_topics,
        topics::create_topic,
        topics::get_topic,
        topics::delete_topic,
        configs::list_topic_configs,
        partitions::list_partitions,
        partitions::get_partition,
        partitions::list_replicas,
        groups::list_groups,
        groups::get_group,
        consumers::list_consumers,
        groups::list_lags,
        groups::lag_summary,
        health::healthz,
        health::readyz,
        scrape::serve,
        super::serve,
    )
)]
struct Api;

/// Builds the OpenAPI document.
fn generate() -> utoipa::openapi::OpenApi {
    let mut api = Api::openapi().merge_from(Routes::openapi());
    api.info.contact = None;
    let components = api.components.get_or_insert_default();
    components.responses.extend(error_statuses::ALL.iter().map(ErrorStatus::response));
    // The empty requirement covers daemons that do not authenticate.
    let mut requirements = vec![SecurityRequirement::default()];
    for (name, scheme) in [("password", HttpAuthScheme::Basic), ("token", HttpAuthScheme::Bearer)] {
        components.add_security_scheme(name, SecurityScheme::Http(Http::new(scheme)));
        requirements.push(SecurityRequirement::new(name, [] as [&str; 0]));
    }
    api.security = Some(requirements);
    for (path, item) in &mut api.paths.paths {
        let methods = [&mut item.get, &mut item.post, &mut item.put, &mut item.patch, &mut item.delete];
        for (at, operation) in methods.into_iter().enumerate().filter_map(|(at, slot)| Some((at, slot.as_mut()?))) {
            error_statuses::add_to_operation(path, operation, at > 0 && !is_query(path));
            for (status, response) in &mut operation.responses.responses {
                if let RefOr::T(response) = response {
                    set_default_description(status, response);
                }
            }
        }
    }
    api
}

/// Defaults a response's description, which OpenAPI requires, to the reason phrase of its status.
fn set_default_description(status: &str, response: &mut Response) {
    if response.description.is_empty() {
        let code = status.parse::<u16>().ok().and_then(|code| StatusCode::from_u16(code).ok());
        response.description = code.and_then(|code| code.canonical_reason()).unwrap_or(status).to_owned();
    }
}

#[test]
fn every_object_in_a_request_body_refuses_unknown_fields() {
    fn check(api: &Value, schema: &Value, place: &str) {
        if let Some(name) = schema["$ref"].as_str() {
            return check(api, api.pointer(&name[1..]).unwrap(), name);
        }
        if schema.get("properties").is_some() {
            assert_eq!(schema["additionalProperties"], false, "{place} needs #[serde(deny_unknown_fields)]");
        }
        match schema {
            Value::Array(items) => items.iter().for_each(|item| check(api, item, place)),
            Value::Object(fields) => fields.values().for_each(|field| check(api, field, place)),
            _ => {}
        }
    }

    let api = serde_json::to_value(generate()).unwrap();
    for (path, item) in api["paths"].as_object().unwrap() {
        item.as_object().unwrap().values().for_each(|operation| check(&api, &operation["requestBody"], path));
    }
}

#[test]
fn committed_document_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/openapi.json");
    let text = generate().to_pretty_json().unwrap() + "\n";
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let kept = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(kept == text, "docs/openapi.json is out of date: run the test with UPDATE_GOLDEN=1 to regenerate it");
}
