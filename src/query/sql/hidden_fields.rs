//! Finds the names in a statement that look like a field, but select another column.

use crate::columns::{Column, ColumnSet, Source};
use crate::tokens::{Kind, Token, quote_name_if_needed};

/// Returns a warning for each field whose name the statement uses for the column that has taken that name.
pub(crate) fn warnings(topic: &str, columns: &[Column], used: ColumnSet, tokens: &[Token<'_>]) -> Vec<String> {
    let names = column_names(tokens);
    let warning = |renamed: &Column| {
        let Source::Field(field) = &renamed.source else { return None };
        // A statement that names the field's own column knows the difference.
        if *field == renamed.name || names.iter().any(|name| name.eq_ignore_ascii_case(&renamed.name)) {
            return None;
        }
        let index = columns.iter().position(|column| column.name.eq_ignore_ascii_case(field))?;
        let selected = used.contains(index).then_some(&columns[index])?;
        let name =
            names.iter().find(|name| *name == field || name.eq_ignore_ascii_case(field) && **name != selected.name)?;
        let meaning = match &selected.source {
            Source::Field(other) => format!("the field {other}"),
            _ => format!("the record's {}", selected.name),
        };
        let column = quote_name_if_needed(&renamed.name);
        Some(format!("in topic {topic}, {name} selects {meaning}; for the field {field}, write {column}"))
    };
    columns.iter().filter_map(warning).collect()
}

/// Returns the names that may refer to a field. An alias does not, and neither does the `value` of `value -> 'path'`.
fn column_names(tokens: &[Token<'_>]) -> Vec<String> {
    let is = |index: usize, text| tokens.get(index).is_some_and(|token| token.is(text));
    let names = tokens.iter().enumerate().filter(|&(index, token)| {
        let is_alias = index > 0 && is(index - 1, "AS");
        let is_document = token.is("value") && is(index + 1, "-") && is(index + 2, ">");
        matches!(token.kind, Kind::Word | Kind::QuotedName) && !is_alias && !is_document
    });
    names.map(|(_, token)| token.unquoted()).collect()
}
