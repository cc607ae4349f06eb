//! The types of the fields that several actions share.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

/// A value that the client may send as a string, a number or a boolean.
#[derive(Clone, Serialize)]
pub(crate) struct Scalar(pub String);

impl<'de> Deserialize<'de> for Scalar {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Scalar, D::Error> {
        match Value::deserialize(deserializer)? {
            Value::String(text) => Ok(Scalar(text)),
            value @ (Value::Number(_) | Value::Bool(_)) => Ok(Scalar(value.to_string())),
            _ => Err(D::Error::custom("expected a string, a number or a boolean")),
        }
    }
}

#[cfg(test)]
impl utoipa::PartialSchema for Scalar {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
        use utoipa::openapi::schema::{ObjectBuilder, SchemaType, Type};
        ObjectBuilder::new().schema_type(SchemaType::from_iter([Type::String, Type::Number, Type::Boolean])).into()
    }
}

#[cfg(test)]
impl utoipa::ToSchema for Scalar {}

/// The type of resource whose configs change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ConfigResource {
    /// A topic.
    Topic,
    /// One broker.
    Broker,
    /// The cluster-wide defaults of all brokers.
    Cluster,
}

/// The target of an offset reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ResetTarget {
    /// The log start offset.
    Earliest,
    /// The log end offset.
    Latest,
    /// The first record at or after the time in `value`.
    Time,
    /// The offset in `value`.
    Offset,
    /// The committed offset plus `value`, which may be negative.
    Shift,
}

/// An ACL, with the upper-case values of the REST API.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AclBinding {
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// The client address, or `*` for all hosts.
    pub host: String,
    /// The resource type, such as `TOPIC`.
    pub resource_type: String,
    /// The resource name or prefix.
    pub resource_name: String,
    /// `LITERAL` or `PREFIXED`.
    pub pattern_type: String,
    /// The operation, such as `READ`.
    pub operation: String,
    /// `ALLOW` or `DENY`.
    pub permission: String,
}

/// A record to produce.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRecord {
    /// The topic.
    pub topic: String,
    /// The partition. Without one, the key selects it.
    pub partition: Option<i32>,
    /// The key.
    pub key: Option<String>,
    /// The value. It must be present even if it is null, so that no tombstone is written by accident.
    #[serde(deserialize_with = "Option::deserialize")]
    pub value: Option<String>,
    /// The headers, in order.
    #[serde(default)]
    pub headers: Vec<Header>,
    /// Whether to send the text unchanged, even if the topic has schemas.
    #[serde(default)]
    pub raw: bool,
}

/// A header of a record.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Header {
    /// The name.
    pub name: String,
    /// The value.
    pub value: Option<String>,
}

/// An operation on a connector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ConnectorOperation {
    /// Suspends the tasks.
    Pause,
    /// Resumes a paused or stopped connector.
    Resume,
    /// Shuts the tasks down.
    Stop,
    /// Restarts the connector and all of its tasks.
    Restart,
    /// Restarts only the instances that have failed.
    RestartFailed,
    /// Deletes the connector and its config.
    Delete,
}
