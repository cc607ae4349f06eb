//! Finds out whether a connection leads to the broker that it is meant for.

use super::{Connection, api_versions_request};
use logbus_model::ErrorCode;
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

/// First ApiVersions version in which the client names the node that it expects (KIP-1242).
const NODE_ID_VERSION: i16 = 5;
/// The resource type of a broker's configs.
const BROKER: i8 = 4;

impl Connection {
    /// Returns whether the peer reports that it is not broker `id`. Returns false if it gives no indication.
    #[doc(hidden)]
    pub async fn is_other_node(&self, id: i32, cluster_id: Option<String>) -> bool {
        if self.shared.node_id.get() == Some(&id) {
            return false;
        }
        let newest = self.version_of::<ApiVersionsRequest>().unwrap_or_default();
        let is_other = if newest >= NODE_ID_VERSION && cluster_id.is_some() {
            let request = ApiVersionsRequest { cluster_id, node_id: id, ..api_versions_request() };
            self.send(&request).await.is_ok_and(|response| response.error_code == ErrorCode::RebootstrapRequired.code())
        } else {
            // Older brokers reject DescribeConfigs for any broker ID but their own.
            let resource = DescribeConfigsResource {
                resource_type: BROKER,
                resource_name: id.to_string(),
                configuration_keys: Some(vec!["broker.id".to_owned()]),
            };
            let response = self.send(&DescribeConfigsRequest { resources: vec![resource], ..Default::default() }).await;
            let results = response.map(|response| response.results).unwrap_or_default();
            results.iter().any(|result| result.error_code == ErrorCode::InvalidRequest.code())
        };
        if !is_other {
            let _ = self.shared.node_id.set(id);
        }
        is_other
    }
}
