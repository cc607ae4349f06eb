//! ApiVersions (API 18). Unlike other APIs, an unsupported version gets an error response (KIP-511).

use bytes::Bytes;

use super::call::{Call, Dispatched, Reply, Service, decoded};
use super::response::Response;
use crate::runtime::broker::Broker;
use crate::runtime::monitoring::clients::Software;
use crate::runtime::security::origin::ListenerRole;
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
pub(crate) fn unsupported() -> ApiVersionsResponse {
    let api_keys = vec![range(ApiKey::ApiVersions)];
    ApiVersionsResponse { error_code: ErrorCode::UnsupportedVersion.code(), api_keys, ..Default::default() }
}

/// Returns whether a client software name or version is valid under KIP-511.
fn is_valid_software_id(text: &str) -> bool {
    let edge = |b: Option<&u8>| b.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    edge(bytes.first())
        && edge(bytes.last())
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.'))
}

/// Returns the client's software from the body of a request, if it has a valid one.
#[cold]
pub(super) fn software(body: &Reader, version: i16) -> Option<Software> {
    if !ApiKey::ApiVersions.versions().contains(&version) {
        return None;
    }
    let request = ApiVersionsRequest::read(&mut Reader::new(body.rest()), version).ok()?;
    let name = &request.client_software_name;
    let version = &request.client_software_version;
    (is_valid_software_id(name) && is_valid_software_id(version)).then(|| Software::new(name, version))
}

/// Validates the client's software name and version, and the cluster and node that it expects. A client that expects
/// another node at this address must rebootstrap (KIP-1242). Controller listeners skip that comparison, because
/// controllers are discovered differently.
fn validate(
    request: &ApiVersionsRequest,
    version: i16,
    role: ListenerRole,
    cluster_id: &str,
    node: BrokerId,
) -> ErrorCode {
    let is_valid =
        is_valid_software_id(&request.client_software_name) && is_valid_software_id(&request.client_software_version);
    if version >= 3 && !is_valid {
        return ErrorCode::InvalidRequest;
    }
    match (&request.cluster_id, request.node_id) {
        (None, NO_NODE) => ErrorCode::None,
        (None, _) | (Some(_), NO_NODE) => ErrorCode::InvalidRequest,
        (Some(cluster), id) if role == ListenerRole::Broker && (cluster != cluster_id || id != node.get()) => {
            ErrorCode::RebootstrapRequired
        }
        _ => ErrorCode::None,
    }
}

/// Handles ApiVersions. `served` returns the APIs of a listener role.
///
/// The response does not depend on the client, so it is cached until the features change.
pub(crate) fn serve<K: Iterator<Item = ApiKey>>(
    service: &mut Service,
    call: Call,
    input: Reader,
    served: fn(ListenerRole) -> K,
) -> Dispatched {
    decoded::<ApiVersionsRequest>(&call, input, |request| {
        Dispatched::Now(Reply::Send(build_response(&service.broker, &call, &request, served)))
    })
}

fn build_response<K: Iterator<Item = ApiKey>>(
    broker: &Broker,
    call: &Call,
    request: &ApiVersionsRequest,
    served: fn(ListenerRole) -> K,
) -> Response {
    let version = call.version;
    let error = validate(request, version, call.origin.face, &broker.cluster_id, broker.id);
    if !error.is_ok() {
        let refused = ApiVersionsResponse { error_code: error.code(), ..Default::default() };
        return Response::encode(&refused, call.key, version, call.correlation_id);
    }
    let (image, stamp) = broker.stamped_image();
    let cache_key = call.cache_key(Bytes::new());
    let body = broker.response_cache.get(stamp, &cache_key).unwrap_or_else(|| {
        let mut response =
            ApiVersionsResponse { api_keys: served(call.origin.face).map(range).collect(), ..Default::default() };
        Broker::describe_features(&image, version, &mut response);
        let body = response.to_bytes(version);
        broker.response_cache.put(stamp, &cache_key, body.clone());
        body
    });
    Response::of_body(body, call.key, version, call.correlation_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_names_follow_kip_511() {
        assert!(is_valid_software_id("librdkafka") && is_valid_software_id("4.4.0") && is_valid_software_id("a"));
        assert!(
            !is_valid_software_id("")
                && !is_valid_software_id("-x")
                && !is_valid_software_id("a b")
                && !is_valid_software_id("x.")
        );
    }

    #[test]
    fn requires_rebootstrap_if_client_expects_another_node() {
        let error_for = |cluster: Option<&str>, node_id, role| {
            let request = ApiVersionsRequest {
                client_software_name: "a".into(),
                client_software_version: "1".into(),
                cluster_id: cluster.map(str::to_owned),
                node_id,
            };
            validate(&request, 5, role, "here", BrokerId(1))
        };
        assert_eq!(error_for(None, -1, ListenerRole::Broker), ErrorCode::None);
        assert_eq!(error_for(Some("here"), 1, ListenerRole::Broker), ErrorCode::None);
        assert_eq!(error_for(Some("here"), 2, ListenerRole::Broker), ErrorCode::RebootstrapRequired);
        assert_eq!(error_for(Some("there"), 1, ListenerRole::Broker), ErrorCode::RebootstrapRequired);
        assert_eq!(error_for(Some("there"), 1, ListenerRole::Controller), ErrorCode::None);
        assert_eq!(
            [error_for(None, 1, ListenerRole::Broker), error_for(Some("here"), -1, ListenerRole::Broker)],
            [ErrorCode::InvalidRequest; 2]
        );
    }

    #[test]
    fn unsupported_version_returns_the_api_versions_range() {
        let response = unsupported();
        assert_eq!(response.error_code, 35);
        assert_eq!(response.api_keys.len(), 1);
    }
}
