//! The names that both a record and a field of its value have, such as `timestamp`.
//!
//! Such a name alone is refused. `record_timestamp` selects the record's column, and `value_timestamp` the field.

use crate::columns::{Column, ColumnSet, Source};
use crate::tokens::{Kind, Token, quote_name_if_needed, tokenize};
use crate::{Result, SqlError};

const RECORD_PREFIX: &str = "record_";
const RECORD_COLUMNS: [&str; 8] =
    ["partition", "offset", "timestamp", "key", "value", "headers", "window_start", "window_end"];

/// Fails if the statement uses the name of a field for the column that has taken that name.
pub(crate) fn check(topic: &str, columns: &[Column], used: ColumnSet, names: &[String]) -> Result<()> {
    let error = |renamed: &Column| {
        let Source::Field(field) = &renamed.source else { return None };
        // A statement that names the field's own column knows the difference.
        if *field == renamed.name || names.iter().any(|name| name.eq_ignore_ascii_case(&renamed.name)) {
            return None;
        }

        let index = columns.iter().position(|column| column.name.eq_ignore_ascii_case(field))?;
        let selected = used.contains(index).then_some(&columns[index])?;
        let name =
            names.iter().find(|name| *name == field || name.eq_ignore_ascii_case(field) && **name != selected.name)?;
        Some(ambiguous(topic, name, selected, renamed))
    };
    columns.iter().find_map(error).map_or(Ok(()), Err)
}

/// Returns the error for a name that can mean the column `selected`, or the field that has become `renamed`.
fn ambiguous(topic: &str, name: &str, selected: &Column, renamed: &Column) -> SqlError {
    let other = match &selected.source {
        Source::Field(other) => format!("{} for the field {other}", quote_name_if_needed(&selected.name)),
        _ => format!("{RECORD_PREFIX}{0} for the record's {0}", selected.name),
    };
    SqlError::invalid(
        format!("{name} is ambiguous, because the values of topic {topic} have a field of that name"),
        format!("write {} for that field, or {other}", quote_name_if_needed(&renamed.name)),
    )
}

/// Returns `key` for `record_key`, and likewise for the other columns of a record.
pub(crate) fn record_column(name: &str) -> Option<&'static str> {
    let name = name.to_ascii_lowercase();
    let plain = name.strip_prefix(RECORD_PREFIX)?;
    RECORD_COLUMNS.into_iter().find(|column| *column == plain)
}

/// Replaces a name such as `record_key`, which no table has, with the column that it stands for.
pub(crate) fn without_record_prefix(sql: &str, unknown: &str) -> Option<String> {
    let name = unknown.split(" - ").next()?.trim_matches('"').rsplit('.').next()?;
    let column = record_column(name)?;

    let mut changed = sql.to_owned();
    for token in column_tokens(&tokenize(sql)).rev().filter(|token| token.unquoted().eq_ignore_ascii_case(name)) {
        changed.replace_range(token.span.clone(), column);
    }
    (changed != sql).then_some(changed)
}

/// Returns the names that may refer to a field. The `value` that a JSON path or function reads does not.
pub(crate) fn column_names(sql: &str) -> Vec<String> {
    let tokens = tokenize(sql);
    let mut documents = Vec::new();
    for window in tokens.windows(3) {
        let [first, second, third] = window else { continue };
        if first.is("value") && second.is("-") && third.is(">") {
            documents.push(first.span.start);
        } else if first.text.to_ascii_lowercase().starts_with("json_") && second.is("(") && third.is("value") {
            documents.push(third.span.start);
        }
    }
    column_tokens(&tokens).filter(|token| !documents.contains(&token.span.start)).map(Token::unquoted).collect()
}

/// Returns the names without aliases, and without the keywords of `LIMIT 1 OFFSET 2` and `PARTITION BY`.
fn column_tokens<'t, 's>(tokens: &'t [Token<'s>]) -> impl DoubleEndedIterator<Item = &'t Token<'s>> {
    let is =
        move |index: Option<usize>, text: &str| index.and_then(|at| tokens.get(at)).is_some_and(|one| one.is(text));
    let names = tokens.iter().enumerate().filter(move |&(index, token)| {
        let is_alias = is(index.checked_sub(1), "AS");
        let is_keyword = token.is("OFFSET") && is(index.checked_sub(2), "LIMIT")
            || token.is("PARTITION") && is(Some(index + 1), "BY");
        matches!(token.kind, Kind::Word | Kind::QuotedName) && !is_alias && !is_keyword
    });
    names.map(|(_, token)| token)
}
