//! ApiVersions (API 18). Unlike other APIs, an unsupported version gets an error response (KIP-511).

use bytes::Bytes;

use super::call::{Answer, Call, Dispatched, Service, decoded};
use super::response::Response;
use crate::runtime::broker::Broker;
use crate::runtime::origin::Face;
use logbus_model::{BrokerId, ErrorCode};
use logbus_wire::api::ApiKey;
use logbus_wire::codec::Reader;
use logbus_wire::messages::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use logbus_wire::schema::Message as _;

/// Produce versions 0 to 2 are rejected but still advertised: without them, librdkafka before 2.11 assumes that the
/// broker does not support compression (KAFKA-18659).
const ADVERTISED_PRODUCE_MIN: i16 = 0;

/// The node id sent by a client that does not know which node it is connecting to.
const NO_NODE: i32 = -1;

/// Returns the version range to advertise for an API.
fn range(key: ApiKey) -> ApiVersion {
    let versions = key.versions();
    let min = if key == ApiKey::Produce { ADVERTISED_PRODUCE_MIN } else { *versions.start() };
    ApiVersion { api_key: key.code(), min_version: min, max_version: *versions.end() }
}

/// Builds the response to an unsupported version. It is sent as version 0 and lists only the range of ApiVersions.
pub fn unsupported() -> ApiVersionsResponse {
    let api_keys = vec![range(ApiKey::ApiVersions)];
    ApiVersionsResponse { error_code: ErrorCode::UnsupportedVersion.code(), api_keys, ..Default::default() }
}

/// Returns whether a client software name or version is valid under KIP-511.
fn is_legal_software(text: &str) -> bool {
    let edge = |b: Option<&u8>| b.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    edge(bytes.first())
        && edge(bytes.last())
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.'))
}

/// Validates the client's software name and version, and the cluster and node that it expects. A client that expects
/// another node at this address must rebootstrap (KIP-1242). Controller listeners skip that comparison, because
/// controllers are discovered differently.
fn check(request: &ApiVersionsRequest, version: i16, face: Face, cluster_id: &str, node: BrokerId) -> ErrorCode {
    let named = is_legal_software(&request.client_software_name) && is_legal_software(&request.client_software_version);
    if version >= 3 && !named {
        return ErrorCode::InvalidRequest;
    }
    match (&request.cluster_id, request.node_id) {
        (None, NO_NODE) => ErrorCode::None,
        (None, _) | (Some(_), NO_NODE) => ErrorCode::InvalidRequest,
        (Some(cluster), id) if face == Face::Broker && (cluster != cluster_id || id != node.get()) => {
            ErrorCode::RebootstrapRequired
        }
        _ => ErrorCode::None,
    }
}

/// Handles ApiVersions. `served` returns the APIs of a listener role.
///
/// The response does not depend on the client, so it is cached until the features change.
pub fn serve<K: Iterator<Item = ApiKey>>(
    service: &mut Service,
    call: Call,
    input: Reader,
    served: fn(Face) -> K,
) -> Dispatched {
    decoded::<ApiVersionsRequest>(&call, input, |request| {
        Dispatched::Now(Answer::Send(answer(&service.broker, &call, &request, served)))
    })
}

fn answer<K: Iterator<Item = ApiKey>>(
    broker: &Broker,
    call: &Call,
    request: &ApiVersionsRequest,
    served: fn(Face) -> K,
) -> Response {
    let version = call.version;
    let judged = check(request, version, call.origin.face, &broker.cluster_id, broker.id);
    if !judged.is_ok() {
        let refused = ApiVersionsResponse { error_code: judged.code(), ..Default::default() };
        return Response::encode(&refused, call.key, version, call.correlation_id);
    }
    let (image, stamp) = broker.stamped_image();
    let question = call.question(Bytes::new());
    let body = broker.response_cache.get(stamp, &question).unwrap_or_else(|| {
        let mut response =
            ApiVersionsResponse { api_keys: served(call.origin.face).map(range).collect(), ..Default::default() };
        Broker::describe_features(&image, version, &mut response);
        let body = response.to_bytes(version);
        broker.response_cache.put(stamp, &question, body.clone());
        body
    });
    Response::of_body(body, call.key, version, call.correlation_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_names_follow_kip_511() {
        assert!(is_legal_software("librdkafka") && is_legal_software("4.4.0") && is_legal_software("a"));
        assert!(
            !is_legal_software("") && !is_legal_software("-x") && !is_legal_software("a b") && !is_legal_software("x.")
        );
    }

    #[test]
    fn requires_rebootstrap_if_client_expects_another_node() {
        let ask = |cluster: Option<&str>, node_id, face| {
            let request = ApiVersionsRequest {
                client_software_name: "a".into(),
                client_software_version: "1".into(),
                cluster_id: cluster.map(str::to_owned),
                node_id,
            };
            check(&request, 5, face, "here", BrokerId(1))
        };
        assert_eq!(ask(None, -1, Face::Broker), ErrorCode::None);
        assert_eq!(ask(Some("here"), 1, Face::Broker), ErrorCode::None);
        assert_eq!(ask(Some("here"), 2, Face::Broker), ErrorCode::RebootstrapRequired);
        assert_eq!(ask(Some("there"), 1, Face::Broker), ErrorCode::RebootstrapRequired);
        assert_eq!(ask(Some("there"), 1, Face::Controller), ErrorCode::None);
        assert_eq!([ask(None, 1, Face::Broker), ask(Some("here"), -1, Face::Broker)], [ErrorCode::InvalidRequest; 2]);
    }

    #[test]
    fn unsupported_version_returns_the_api_versions_range() {
        let response = unsupported();
        assert_eq!(response.error_code, 35);
        assert_eq!(response.api_keys.len(), 1);
    }
}
