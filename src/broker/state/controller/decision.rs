//! Input and output types shared by all controller operations.

use std::collections::BTreeMap;

use super::super::metadata::{ConfigKind, ConfigResource, MetadataImage};
use logbus_model::ErrorCode;
use logbus_wire::messages::create_topics::CreatableTopicConfigs;
use logbus_wire::records::metadata::MetadataRecord;

/// Maximum number of records for one user request (`QuorumController.MAX_RECORDS_PER_USER_OP`), so that a single
/// request cannot exhaust memory.
pub(crate) const MAX_RECORDS: usize = 10_000;

/// An expected error returned to the client, like Kafka's `ApiError`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", code.name(), message.as_deref().unwrap_or_else(|| code.message()))]
pub struct Refusal {
    /// Error code.
    pub code: ErrorCode,
    /// Error message. `None` uses the default message of the error code.
    pub message: Option<String>,
}

impl Refusal {
    /// Creates an error with a message.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Refusal {
        Refusal { code, message: Some(message.into()) }
    }

    /// Creates an error without a message.
    pub const fn bare(code: ErrorCode) -> Refusal {
        Refusal { code, message: None }
    }

    /// Creates the error for a request that needs more than [`MAX_RECORDS`] records.
    pub(crate) fn too_large() -> Refusal {
        Refusal::new(ErrorCode::PolicyViolation, "Unable to perform excessively large batch operation.")
    }

    /// Returns the message, or the error code's default message, as Kafka's `ApiError` does.
    pub fn text(&self) -> String {
        self.message.clone().unwrap_or_else(|| self.code.message().to_owned())
    }
}

impl From<ErrorCode> for Refusal {
    fn from(code: ErrorCode) -> Refusal {
        Refusal::bare(code)
    }
}

/// Records to append, and the response to send once they are committed.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision<A> {
    /// Records to append atomically.
    pub records: Vec<MetadataRecord>,
    /// Response to send after the commit.
    pub answer: A,
}

/// Returns the number of offsets used by an operation with `records` records. Multiple records are wrapped in two
/// transaction markers (KIP-868), because the leader can fail between any two records.
pub const fn offsets_taken(records: usize) -> i64 {
    match records {
        0 | 1 => records as i64,
        n => n as i64 + 2,
    }
}

impl<A> Decision<A> {
    /// Creates a response without records.
    pub const fn only(response: A) -> Decision<A> {
        Decision { records: Vec::new(), answer: response }
    }

    /// Drops the records if the request is validate-only.
    #[must_use]
    pub(crate) fn dry(mut self, validate_only: bool) -> Decision<A> {
        if validate_only {
            self.records.clear();
        }
        self
    }
}

/// The controller's view of the config definitions, which this crate cannot depend on.
pub trait ConfigRules: Send + Sync {
    /// Validates a resource's complete set of overrides, on top of the broker configs in the image.
    ///
    /// # Errors
    /// Returns the error for the client, `INVALID_CONFIG` for an invalid value.
    fn validate(
        &self,
        image: &MetadataImage,
        resource: &ConfigResource,
        values: &BTreeMap<String, String>,
    ) -> Result<(), Refusal>;

    /// Returns whether a config is a list, and so supports APPEND and SUBTRACT.
    fn is_list(&self, kind: ConfigKind, name: &str) -> bool;

    /// Returns the value that applies without a dynamic override: the static config, or the default.
    fn default_value(&self, kind: ConfigKind, name: &str) -> Option<String>;

    /// Returns every effective config of a topic with these overrides, with its source, sorted by name.
    fn topic_configs(&self, image: &MetadataImage, overrides: &BTreeMap<String, String>) -> Vec<CreatableTopicConfigs>;
}

/// Controller defaults for values that a request omits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Defaults {
    /// `num.partitions`.
    pub num_partitions: i32,
    /// `default.replication.factor`, if it is set.
    pub replication_factor: Option<i16>,
    /// `min.insync.replicas`, if it is set.
    pub min_isr: Option<i32>,
}

impl Defaults {
    /// The defaults of a node whose file sets none.
    pub const UNSET: Defaults = Defaults { num_partitions: 1, replication_factor: None, min_isr: None };
}

/// Inputs to a controller operation.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// Latest metadata, including uncommitted records.
    pub image: &'a MetadataImage,
    /// Config definitions.
    pub rules: &'a dyn ConfigRules,
    /// Defaults for new topics.
    pub defaults: Defaults,
}

impl Context<'_> {
    /// Returns a topic's effective config value: the topic override, the cluster-wide default, the static config or the
    /// built-in default. Per-broker overrides are ignored, because all replicas must agree.
    pub(crate) fn topic_setting(&self, topic: &str, name: &str) -> Option<String> {
        let set_on = |resource: &ConfigResource| self.image.config(resource)?.get(name).cloned();
        set_on(&ConfigResource::topic(topic))
            .or_else(|| set_on(&ConfigResource::all_brokers()))
            .or_else(|| self.rules.default_value(ConfigKind::Topic, name))
    }
}
