//! The requests of the schema and connector editors.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::action::{MAX_ENTRIES, check_names};
use super::{ConnectorOperation, Scalar, input};
use crate::ApiResult;
use crate::access::ClientChange;
use crate::clusters::{CONNECT_TIMEOUT, ClusterContext};
use logbus_actions::connectors::{ChangeConnector, CreateConnector, UpdateConnector};
use logbus_actions::schemas::{DeleteSchemas, RegisterSchema};
use logbus_actions::{AnyAction, Context, Undo};
use logbus_connect::{Config, NAME_KEY, connector_id};
use logbus_model::CollectRows as _;
use logbus_registry::{Definition, Reference, SchemaFile};
use logbus_schema::SchemaType;

/// A change to a subject or a connector. It has no `Debug`, because it may hold secrets.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum EditorAction {
    RegisterSchema(NewSchema),
    /// Deletes a subject, or one version of it.
    DeleteSchemas {
        subject: String,
        version: Option<u32>,
        #[serde(default)]
        permanent: bool,
    },
    /// Changes the state of a connector, or deletes it, in one of several Connect clusters.
    Connector {
        name: String,
        connect_cluster: String,
        operation: ConnectorOperation,
    },
    CreateConnector(ConnectorEdit),
    UpdateConnector(ConnectorEdit),
}

/// A schema for a subject.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSchema {
    pub(crate) subject: String,
    schema_type: SchemaType,
    schema: String,
    #[serde(default)]
    references: Vec<Reference>,
    #[serde(default)]
    pub(crate) normalize: bool,
}

/// The config of a new connector, or the changed keys of an existing one.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConnectorEdit {
    name: String,
    pub(crate) connect_cluster: Option<String>,
    /// The keys to set. The audit log skips a field of this name.
    #[serde(default)]
    config: BTreeMap<String, Scalar>,
    /// The keys to remove.
    #[serde(default)]
    unset: Vec<String>,
}

impl NewSchema {
    /// Returns the name under which a command expects the schema.
    const fn file(&self) -> &'static str {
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

impl EditorAction {
    /// Returns whether a request's body is one of these actions, and not a public one.
    pub(crate) fn is_in(body: &Value) -> bool {
        match body["type"].as_str() {
            Some("connector") => body.get("connect_cluster").is_some(),
            Some("register_schema" | "delete_schemas" | "create_connector" | "update_connector") => true,
            _ => false,
        }
    }

    /// Checks the names in the action.
    pub(crate) fn check(&self) -> Result<(), String> {
        let (name, entries): (_, Vec<&String>) = match self {
            EditorAction::RegisterSchema(new) => {
                (&new.subject, new.references.iter().flat_map(|each| [&each.name, &each.subject]).collect())
            }
            EditorAction::DeleteSchemas { version: Some(number), .. } if !matches!(i32::try_from(*number), Ok(1..)) => {
                return Err(format!("{number} is not a version: expected a number from 1"));
            }
            EditorAction::DeleteSchemas { subject: name, .. } | EditorAction::Connector { name, .. } => (name, vec![]),
            EditorAction::CreateConnector(edit) if !edit.unset.is_empty() => {
                return Err("a new connector has no keys to remove".to_owned());
            }
            // Connect would trim the name, and so create another connector than the one in the preview.
            EditorAction::CreateConnector(edit) if edit.name.trim() != edit.name => {
                return Err("the name of a connector cannot start or end with a space".to_owned());
            }
            EditorAction::CreateConnector(edit)
                if edit.config.get(NAME_KEY).is_some_and(|name| name.0 != edit.name) =>
            {
                return Err("the config has another name than the connector: remove its key `name`".to_owned());
            }
            EditorAction::CreateConnector(edit) | EditorAction::UpdateConnector(edit) => {
                (&edit.name, edit.config.keys().chain(&edit.unset).collect())
            }
        };
        if entries.len() > MAX_ENTRIES {
            return Err(format!("the action has more than {MAX_ENTRIES} keys or references"));
        }
        check_names(entries.into_iter().chain([name]))
    }

    /// Returns the Connect cluster, if the action names one.
    pub(crate) fn connect_cluster(&self) -> Option<&str> {
        match self {
            EditorAction::RegisterSchema(_) | EditorAction::DeleteSchemas { .. } => None,
            EditorAction::Connector { connect_cluster, .. } => Some(connect_cluster),
            EditorAction::CreateConnector(edit) | EditorAction::UpdateConnector(edit) => {
                edit.connect_cluster.as_deref()
            }
        }
    }

    /// Returns the subject or the connector that the action changes.
    pub(crate) fn client_change(&self) -> ClientChange {
        match self {
            EditorAction::RegisterSchema(NewSchema { subject, .. }) | EditorAction::DeleteSchemas { subject, .. } => {
                ClientChange::Subject(subject.clone())
            }
            EditorAction::Connector { name, .. }
            | EditorAction::CreateConnector(ConnectorEdit { name, .. })
            | EditorAction::UpdateConnector(ConnectorEdit { name, .. }) => {
                ClientChange::Connector(connector_id(self.connect_cluster(), name))
            }
        }
    }

    pub(crate) fn action(&self) -> Box<dyn AnyAction> {
        match self {
            EditorAction::RegisterSchema(new) => Box::new(RegisterSchema {
                subject: new.subject.clone(),
                definition: new.definition(),
                file: new.file().to_owned(),
                normalize: new.normalize,
            }),
            EditorAction::DeleteSchemas { subject, version, permanent } => Box::new(DeleteSchemas {
                subject: subject.clone(),
                version: version.map(|number| Some(number.cast_signed())),
                permanent: *permanent,
            }),
            EditorAction::Connector { name, connect_cluster, operation } => Box::new(ChangeConnector {
                name: name.clone(),
                connect_cluster: Some(connect_cluster.clone()),
                change: input::connector_change(*operation),
                timeout: CONNECT_TIMEOUT,
            }),
            EditorAction::CreateConnector(edit) => Box::new(edit.creation()),
            EditorAction::UpdateConnector(edit) => Box::new(edit.update()),
        }
    }

    /// Returns the request that reverts this one after it has run.
    pub(super) fn undo(self, undo: Undo) -> Option<EditorAction> {
        let (EditorAction::Connector { name, connect_cluster, .. }, Undo::Connector(transition)) = (self, undo) else {
            return None;
        };
        Some(EditorAction::Connector { name, connect_cluster, operation: input::connector_operation(transition) })
    }

    /// Returns what a user must know to run the equivalent command.
    pub(super) fn command_note(&self) -> Option<String> {
        let EditorAction::RegisterSchema(new) = self else { return None };
        Some(format!("the command reads the schema from {}", new.file()))
    }

    /// Returns the context with the client for the registry or the Connect cluster.
    pub(super) fn context(&self, caller: &ClusterContext) -> ApiResult<Context> {
        match self.client_change() {
            ClientChange::Subject(_) => registry_context(caller),
            _ => connect_context(caller, self.connect_cluster()),
        }
    }
}

/// Returns the context for an action on a connector.
pub(super) fn connect_context(caller: &ClusterContext, connect_cluster: Option<&str>) -> ApiResult<Context> {
    let client = caller.connect_client(connect_cluster)?;
    let command_options = caller.managed.config.connect_options(&client);
    Ok(Context { connect: Some(client), command_options, ..caller.action_context() })
}

fn registry_context(caller: &ClusterContext) -> ApiResult<Context> {
    let config = &caller.managed.config;
    let command_options = format!("{}{}", config.registry_options, config.options_without_brokers());
    Ok(Context { registry: caller.registry()?, command_options, ..caller.action_context() })
}
