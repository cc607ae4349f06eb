//! Finds out whether a connection leads to the broker that it is meant for.

use super::{Connection, api_versions_request};
use crate::warning::warn_once;
use crate::{ClientError, Result};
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
                warn_once(&format!(
                    "cannot verify that the mapping of {} leads to broker {id}: {error}",
                    self.address()
                ));
            }
        }
        let _ = self.shared.node_id.set(id);
        Ok(true)
    }

    async fn is_node(&self, id: i32, cluster_id: Option<String>) -> Result<bool> {
        let newest = self.version_of::<ApiVersionsRequest>().unwrap_or_default();
        let (api, code, mismatch) = if newest >= NODE_ID_VERSION && cluster_id.is_some() {
            let request = ApiVersionsRequest { cluster_id, node_id: id, ..api_versions_request() };
            ("ApiVersions", Some(self.send(&request).await?.error_code), ErrorCode::RebootstrapRequired)
        } else {
            // Older brokers reject DescribeConfigs for any broker ID but their own.
            let resource = DescribeConfigsResource {
                resource_type: BROKER,
                resource_name: id.to_string(),
                configuration_keys: Some(vec!["broker.id".to_owned()]),
            };
            let response =
                self.send(&DescribeConfigsRequest { resources: vec![resource], ..Default::default() }).await?;
            ("DescribeConfigs", response.results.first().map(|result| result.error_code), ErrorCode::InvalidRequest)
        };
        match code.unwrap_or(ErrorCode::UnknownServerError.code()) {
            0 => Ok(true),
            code if code == mismatch.code() => Ok(false),
            code => Err(ClientError::refused(format!("{api} failed"), ErrorCode::from_code(code), None)),
        }
    }
}
