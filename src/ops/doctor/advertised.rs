//! Checks that each broker is reachable at its advertised address, and that no other node responds there.

use super::{Health, Step, reach};
use logbus_client::{Broker, ClientConfig, Connection, Metadata};
use logbus_model::ErrorCode;
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

const STEP: &str = "advertised";
/// First ApiVersions version in which the client names the node that it expects (KIP-1242).
const NODE_ID_VERSION: i16 = 5;

/// Connects to a broker at its advertised address, as clients do.
pub(super) async fn check(broker: &Broker, metadata: &Metadata, config: &ClientConfig) -> Step {
    let address = broker.address();
    let subject = format!("broker {} at {address}", broker.id);
    let mut steps = Vec::new();
    if let Ok(connection) = reach::reach(&address, config, &mut steps).await {
        if is_other_node(&connection, broker, metadata).await {
            let same = |other: &&Broker| other.id != broker.id && other.address() == address;
            let actual = metadata.brokers.values().find(same).map(|other| format!("broker {}", other.id));
            let actual = actual.unwrap_or_else(|| "another node".to_owned());
            return Step::new(STEP, &subject, Health::Failed, format!("{actual} responds at this address")).with_hint(
                format!(
                    "clients are sent to the wrong broker: set advertised.listeners of broker {} to its own address",
                    broker.id
                ),
            );
        }
        // The certificate may be about to expire.
        return match steps.into_iter().find(|step| step.health != Health::Ok) {
            Some(Step { health, detail, hint, .. }) => {
                Step { hint, ..Step::new(STEP, &subject, health, format!("reachable: {detail}")) }
            }
            None => Step::new(STEP, &subject, Health::Ok, "reachable"),
        };
    }
    let failed = steps.into_iter().find(|step| step.health == Health::Failed);
    let (why, hint) =
        failed.map_or_else(Default::default, |step| (format!("{}: {}", step.step, step.detail), step.hint));
    let hint = if why.starts_with("tls") || why.starts_with("sasl") { hint } else { None };
    Step::new(STEP, &subject, Health::Failed, why).with_hint(hint.unwrap_or_else(|| {
        format!(
            "clients connect to the advertised address: set advertised.listeners of broker {} to an address that is \
             reachable from here",
            broker.id
        )
    }))
}

/// Returns whether the peer reports that it is not `broker`. Returns false if the peer gives no indication.
async fn is_other_node(connection: &Connection, broker: &Broker, metadata: &Metadata) -> bool {
    let newest = connection.version_of::<ApiVersionsRequest>().unwrap_or_default();
    if let (NODE_ID_VERSION.., Some(cluster_id)) = (newest, &metadata.cluster_id) {
        let request = ApiVersionsRequest {
            cluster_id: Some(cluster_id.clone()),
            node_id: broker.id,
            ..logbus_client::api_versions_request()
        };
        return match connection.send(&request).await {
            Ok(response) => response.error_code == ErrorCode::RebootstrapRequired.code(),
            Err(_) => false,
        };
    }
    // Older brokers reject DescribeConfigs for any broker ID but their own.
    let resource = DescribeConfigsResource {
        resource_type: crate::configs::ResourceType::Broker as i8,
        resource_name: broker.id.to_string(),
        configuration_keys: Some(vec!["broker.id".to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let Ok(response) = connection.send(&request).await else { return false };
    response.results.iter().any(|result| result.error_code == ErrorCode::InvalidRequest.code())
}
