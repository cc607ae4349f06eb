//! Config rules of a simulated cluster.

use std::collections::BTreeMap;

use logbus_state::controller::{ConfigRules, Refusal};
use logbus_state::metadata::{ConfigKind, ConfigResource, MetadataImage};
use logbus_wire::messages::create_topics::CreatableTopicConfigs;

/// Provides the default `min.insync.replicas` and accepts every config without validation.
pub(crate) struct Rules {
    pub min_insync: usize,
}

impl ConfigRules for Rules {
    fn validate(&self, _: &MetadataImage, _: &ConfigResource, _: &BTreeMap<String, String>) -> Result<(), Refusal> {
        Ok(())
    }

    fn is_list(&self, _: ConfigKind, _: &str) -> bool {
        false
    }

    fn default_value(&self, _: ConfigKind, name: &str) -> Option<String> {
        (name == "min.insync.replicas").then(|| self.min_insync.to_string())
    }

    fn topic_configs(&self, _: &MetadataImage, _: &BTreeMap<String, String>) -> Vec<CreatableTopicConfigs> {
        Vec::new()
    }
}
