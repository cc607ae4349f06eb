//! What a query's meaning requires of a topic's records. The cursor checks it, because the sample cannot prove it.

use std::collections::BTreeSet;

use crate::SqlError;
use crate::conversion::Conversion;

#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// The conversions of the columns that joins compare, by column index.
    pub conversions: Vec<(usize, Conversion)>,
    /// The names that select a column of an outer query, because the sample of this topic has no such field.
    pub absent_fields: BTreeSet<String>,
    /// Whether the query names no field. A value need not be an object then, because `*` also has it whole.
    pub has_fields_only_in_star: bool,
}

/// Returns the error for a record that has one of [`Checks::absent_fields`].
pub(crate) fn unexpected_field(field: &str, position: &str) -> SqlError {
    SqlError::failed(
        format!("{field} selects a column of the outer query, but {position} has a field of that name"),
        format!("write value ->> '{field}' for this field, or put the outer table's name before the column"),
    )
}
