//! The columns that a named query has stored. They take precedence over the sample, which differs at each start.

use std::collections::BTreeSet;

use crate::columns::{Column, Source};
use logbus_model::CollectRows as _;

/// A column as it was when a query first used it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StoredColumn {
    pub name: String,
    pub source: Source,
    /// The name of the type, which may come from a later release.
    pub type_name: String,
}

/// The changes to the sampled columns of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredColumns {
    pub columns: Vec<StoredColumn>,
    /// Names in lower case that no other field may take, because the statement may use them as aliases.
    pub reserved: BTreeSet<String>,
}

impl StoredColumns {
    /// Returns the sampled columns with the stored names and types, followed by the stored ones that the sample lacks.
    pub fn apply(&self, mut columns: Vec<Column>) -> Vec<Column> {
        let is_field = |source: &Source| matches!(source, Source::Field(_));
        let mut taken: BTreeSet<String> =
            columns.iter().filter(|column| !is_field(&column.source)).map(|c| c.name.to_ascii_lowercase()).to_set();
        let stored: Vec<&StoredColumn> = (self.columns.iter())
            .filter(|stored| !is_field(&stored.source) || taken.insert(stored.name.to_ascii_lowercase()))
            .collect();
        columns.retain_mut(|column| {
            if let Some(stored) = stored.iter().find(|stored| stored.source == column.source) {
                column.name.clone_from(&stored.name);
                column.set_type_name(&stored.type_name);
                return true;
            }
            while is_field(&column.source) && !taken.insert(column.name.to_ascii_lowercase()) {
                column.name.insert_str(0, "value_");
            }
            !is_field(&column.source) || !self.reserved.contains(&column.name.to_ascii_lowercase())
        });
        for stored in stored {
            if columns.iter().all(|column| column.source != stored.source) {
                let mut column = Column::untyped(stored.name.clone(), stored.source.clone());
                column.set_type_name(&stored.type_name);
                columns.push(column);
            }
        }
        columns
    }
}
