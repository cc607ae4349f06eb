//! Finds statements that combine rows of several windows. Run once for each window, they would give partial rows.
//!
//! The text does not show whether `GROUP BY window_start / 1000` keeps windows apart. The statement therefore runs
//! without its filters on made-up records, one for each window, and must give as many rows for each of them.

use std::ops::ControlFlow;

use crate::Value;
use crate::columns::{Column, Source};
use crate::database::Database;
use crate::table::TopicTable;
use crate::table_ref::Tumble;
use crate::tokens::{Token, quote_name, tokenize};

/// Number of consecutive windows. Two of them share any interval that is at least half as long again.
const WINDOWS: i64 = 4;
/// A time in the first window.
const TIME_MS: i64 = 1_700_000_000_000;

/// Returns whether a query is shown to combine windows. One that fails on the made-up records is not.
pub(crate) fn combines_windows(database: &Database, table: &TopicTable, sql: &str) -> bool {
    let Some(tumble) = table.tumble() else { return false };
    let count = |windows| {
        let mut rows = 0;
        let mut statement = database.prepare(&with_records(table, tumble, windows, &without_filters(sql))).ok()?;
        let ran = statement.for_each_row(&mut |row| {
            rows = if let [Value::Integer(count)] = row { *count } else { 0 };
            Ok(ControlFlow::Continue(()))
        });
        ran.ok().map(|_| rows)
    };
    // Warnings about the made-up records would confuse.
    let tally = database.execution.update(std::mem::take);
    let counts = count(1).zip(count(WINDOWS));
    database.execution.update(|current| *current = tally);
    counts.is_some_and(|(of_one, of_all)| of_all < of_one * WINDOWS)
}

/// Returns a query for the number of rows that `sql` has if its table has one record in each of some windows.
fn with_records(table: &TopicTable, tumble: &Tumble, windows: i64, sql: &str) -> String {
    let record = |window: i64| {
        let start = tumble.window_start(TIME_MS) + window * tumble.size_ms;
        let value = |column: &Column| match column.source {
            Source::WindowStart => start.to_string(),
            Source::WindowEnd => (start + tumble.size_ms).to_string(),
            _ => "1".to_owned(),
        };
        format!("({})", table.columns.iter().map(value).collect::<Vec<_>>().join(", "))
    };
    let records = (0..windows).map(record).collect::<Vec<_>>().join(", ");
    let name = quote_name(&table.name);
    let columns = table.visible_columns();
    format!("WITH {name}({columns}) AS (VALUES {records}) SELECT count(*) FROM ({sql}\n)")
}

/// Makes each `WHERE` and `HAVING` true, and gives each `json_each` one item.
fn without_filters(sql: &str) -> String {
    let tokens = tokenize(sql);
    let mut changed = String::new();
    let mut copied_to = 0;
    let mut rest = &tokens[..];
    while let [first, after @ ..] = rest {
        let (kept, replacement, after) = match after {
            _ if first.is_any(&["WHERE", "HAVING"]) => (first, " 1 ", after),
            [open, after @ ..] if first.is_any(&["json_each", "json_tree"]) && open.is("(") => (open, "'[1]'", after),
            _ => {
                rest = after;
                continue;
            }
        };
        changed.extend([&sql[copied_to..kept.span.end], replacement]);
        rest = &after[clause_length(after)..];
        copied_to = rest.first().map_or(sql.len(), |next| next.span.start);
    }
    changed + &sql[copied_to..]
}

/// Returns the number of tokens before the next clause or the end of the enclosing parentheses.
fn clause_length(tokens: &[Token<'_>]) -> usize {
    let mut depth = 0;
    let ends_clause = |token: &Token<'_>| {
        depth += i32::from(token.is("(")) - i32::from(token.is(")"));
        depth < 0 || depth == 0 && token.is_any(&["GROUP", "HAVING", "ORDER"])
    };
    tokens.iter().position(ends_clause).unwrap_or(tokens.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_end_at_the_next_clause_or_their_parenthesis() {
        let sql = "SELECT sum(a) FILTER (WHERE (b)) FROM (SELECT * FROM t, json_each(f(c), '$.d') WHERE e IN \
                   (SELECT 1 GROUP BY 1)) WHERE g GROUP BY h HAVING i";
        let expected = "SELECT sum(a) FILTER (WHERE 1 ) FROM (SELECT * FROM t, json_each('[1]') WHERE 1 ) \
                        WHERE 1 GROUP BY h HAVING 1 ";
        assert_eq!(without_filters(sql), expected);
    }
}
