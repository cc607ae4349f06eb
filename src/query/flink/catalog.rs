//! Looks up the topics that statements name.

use std::collections::BTreeSet;

use crate::table::Table;
use crate::value::{Layout, ValueFormat};
use crate::{Connection, Result, ScanOptions, Script, source};
use logbus_client::Topics;
use logbus_model::{ErrorCode, Warning};
use logbus_sql::Engine;

/// The topics of a cluster, as Flink tables.
pub struct Catalog<'a> {
    /// The engine, which samples the topics.
    pub engine: &'a Engine,
    /// The options that let Flink reach the topics.
    pub connection: Connection,
    /// The options of all tables that are read.
    pub scan: ScanOptions,
}

/// The table definitions for a script.
#[derive(Debug, Default)]
pub struct Definitions {
    /// The `CREATE TEMPORARY TABLE` statements.
    pub statements: Vec<String>,
    pub warnings: Vec<Warning>,
}

impl Catalog<'_> {
    /// Returns a definition for each topic that a script names.
    ///
    /// # Errors
    /// If a topic cannot be read.
    pub fn definitions(&self, script: &Script<'_>, with_secrets: bool) -> Result<Definitions> {
        let mut definitions = Definitions::default();
        let mut seen = BTreeSet::new();
        for statement in &script.statements {
            let target = statement.insert.as_ref().map(|insert| &insert.target);
            for name in statement.sources.iter().chain(target).filter(|name| seen.insert(*name)) {
                let Some(layout) = self.layout(name)? else { continue };
                if target == Some(name) && matches!(layout.value, ValueFormat::Text) {
                    let warning = format!("topic {name} has no fields; --flink takes its columns from the query");
                    definitions.warnings.push(Warning::observation(warning));
                }
                let (table, warning) = self.source(name, &layout);
                definitions.statements.push(table.to_sql(with_secrets));
                definitions.warnings.extend(warning);
            }
        }
        Ok(definitions)
    }

    /// Returns the formats of a topic, or `None` if there is no topic with this name.
    pub(crate) fn layout(&self, name: &str) -> Result<Option<Layout>> {
        let names = [name.to_owned()];
        let metadata = self.engine.runtime.block_on(self.engine.cluster.metadata(Topics::Named(&names)))?;
        // A broker with ACLs also reports a name as forbidden if it belongs to a subquery or to Flink's catalog.
        let absent =
            [ErrorCode::UnknownTopicOrPartition, ErrorCode::InvalidTopicException, ErrorCode::TopicAuthorizationFailed];
        if metadata.topics.get(name).is_none_or(|topic| absent.contains(&topic.error)) {
            return Ok(None);
        }
        Ok(Some(Layout::of(&self.engine.topic_schema(name)?)))
    }

    /// Returns the table that reads a topic, and a warning if it lacks the fields of the values.
    pub(crate) fn source(&self, topic: &str, layout: &Layout) -> (Table, Option<Warning>) {
        let warning = match &layout.value {
            ValueFormat::Bytes(why) => Some(format!("the values of topic {topic} are one column of bytes: {why}")),
            _ => None,
        };
        (source::define(topic, layout, &self.connection, &self.scan), warning.map(Warning::observation))
    }
}
