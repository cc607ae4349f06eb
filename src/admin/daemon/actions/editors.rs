//! The contents of the schema and connector editors.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::fields::Scalar;
use logbus_actions::connectors::{CreateConnector, UpdateConnector};
use logbus_connect::Config;
use logbus_model::CollectRows as _;
use logbus_registry::{Definition, Reference, SchemaFile};
use logbus_schema::SchemaType;

/// A schema for a subject.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSchema {
    pub(crate) subject: String,
    schema_type: SchemaType,
    schema: String,
    #[serde(default)]
    pub(super) references: Vec<Reference>,
    #[serde(default)]
    pub(crate) normalize: bool,
}

/// The config of a new connector, or the changed keys of an existing one.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConnectorEdit {
    pub(super) name: String,
    pub(crate) connect_cluster: Option<String>,
    /// The keys to set. The audit log skips a field of this name.
    #[serde(default)]
    pub(super) config: BTreeMap<String, Scalar>,
    /// The keys to remove.
    #[serde(default)]
    pub(super) unset: Vec<String>,
}

impl NewSchema {
    /// Returns the name under which a command expects the schema.
    pub(super) const fn file(&self) -> &'static str {
        match self.schema_type {
            SchemaType::Avro => "schema.avsc",
            SchemaType::Protobuf => "schema.proto",
            SchemaType::Json => "schema.json",
        }
    }

    pub(crate) fn definition(&self) -> Definition {
        let file = SchemaFile::new(Path::new(self.file()), Some(self.schema_type), self.schema.clone());
        file.into_definition(self.references.clone())
    }
}

impl ConnectorEdit {
    fn config(&self) -> Config {
        self.config.iter().map(|(key, value)| (key.clone(), Some(value.0.clone()))).to_map()
    }

    pub(crate) fn creation(&self) -> CreateConnector {
        let definition = logbus_connect::Definition { config: self.config(), initial_state: None };
        CreateConnector { name: self.name.clone(), connect_cluster: self.connect_cluster.clone(), definition }
    }

    pub(crate) fn update(&self) -> UpdateConnector {
        let name = self.name.clone();
        let connect_cluster = self.connect_cluster.clone();
        let unset = self.unset.clone();
        UpdateConnector { name, connect_cluster, set: self.config(), unset, replaces_all: false }
    }
}
