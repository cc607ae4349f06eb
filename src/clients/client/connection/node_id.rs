//! Finds out whether a connection leads to the broker that it is meant for.

use super::{Connection, api_versions_request};
use crate::warning::warn_once;
use crate::{ClientError, Result};
use logbus_model::ErrorCode;
use logbus_model::Warning;
use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};

/// First ApiVersions version in which the client names the node that it expects (KIP-1242).
const NODE_ID_VERSION: i16 = 5;
/// The resource type of a broker's configs.
const BROKER: i8 = 4;

impl Connection {
    /// Returns whether the peer reports that it is not broker `id`. Returns false if it gives no indication.
    pub async fn is_other_node(&self, id: i32, cluster_id: Option<String>) -> bool {
        self.is_node(id, cluster_id).await.is_ok_and(|is_node| !is_node)
    }

    /// Returns whether a mapped address may be used for broker `id`. Warns if the peer refuses the check.
    ///
    /// # Errors
    /// [`ClientError`] if the peer does not respond.
    pub(crate) async fn accepts_mapping(&self, id: i32, cluster_id: Option<String>) -> Result<bool> {
        if self.shared.node_id.get() == Some(&id) {
            return Ok(true);
        }
        match self.is_node(id, cluster_id).await {
            Ok(true) => {}
            Ok(false) => return Ok(false),
            Err(error) if error.is_unreachable() => return Err(error),
            Err(error) => {
                warn_once(&Warning::observation(format!(
                    "cannot verify that the mapping of {} leads to broker {id}: {error}",
                    self.address()
                )));
            }
        }
        let _ = self.shared.node_id.set(id);
        Ok(true)
    }

    async fn is_node(&self, id: i32, cluster_id: Option<String>) -> Result<bool> {
        let newest = self.version_of::<ApiVersionsRequest>().unwrap_or_default();
        if newest < NODE_ID_VERSION || cluster_id.is_none() {
            return self.describes_configs_of(id).await;
        }

        let request = ApiVersionsRequest { cluster_id, node_id: id, ..api_versions_request() };
        match ErrorCode::from_code(self.send(&request).await?.error_code) {
            ErrorCode::None => Ok(true),
            ErrorCode::RebootstrapRequired => Ok(false),
            code => Err(ClientError::refused("ApiVersions failed", code, None)),
        }
    }

    /// Identifies an older broker, which rejects DescribeConfigs for any broker ID but its own.
    async fn describes_configs_of(&self, id: i32) -> Result<bool> {
        let resource = |resource_name: String| DescribeConfigsResource {
            resource_type: BROKER,
            resource_name,
            configuration_keys: Some(vec!["broker.id".to_owned()]),
        };
        let resources = vec![resource(id.to_string()), resource(String::new())];
        let response = self.send(&DescribeConfigsRequest { resources, ..Default::default() }).await?;

        let mut codes = response.results.iter().map(|result| ErrorCode::from_code(result.error_code));
        let of_broker = codes.next().unwrap_or(ErrorCode::UnknownServerError);
        // Every broker describes the cluster-wide defaults. A service that refuses them refuses all broker configs.
        let refuses_all = codes.any(|of_defaults| !of_defaults.is_ok());
        match of_broker {
            ErrorCode::None => Ok(true),
            ErrorCode::InvalidRequest if !refuses_all => Ok(false),
            code => Err(ClientError::refused("DescribeConfigs failed", code, None)),
        }
    }
}
