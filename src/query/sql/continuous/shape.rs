//! Decides whether a query can run continuously. It can if running it on parts of the topic gives the same rows as
//! running it on the whole.

use std::ops::ControlFlow;

use super::partial_rows::combines_windows;
use crate::copies::{PlanNode, has_only_outer_scans, query_plan};
use crate::database::Database;
use crate::statement::Query;
use crate::table::TopicTable;
use crate::table_ref::{TableRef, View};
use crate::tokens::{Token, tokenize};
use crate::{Result, SqlError, Value};

const USE_FLINK: &str = "run it without --follow or --name, or continuously on Flink with --flink URL";
const USE_WINDOWS: &str =
    "select FROM tumble('topic', '1m') and GROUP BY window_start, or use --flink URL for sessions and running totals";
const USE_LONGER: &str = "give tumble the size that you want, and GROUP BY window_start itself in each SELECT";

/// Removes a final `LIMIT n` from a query without `ORDER BY`, and returns the number.
pub(crate) fn take_limit(sql: &mut String) -> Option<u64> {
    let tokens = tokenize(sql);
    let [before @ .., limit, count] = &tokens[..] else { return None };
    let count =
        count.text.parse().ok().filter(|_| limit.is("LIMIT") && !before.iter().any(|token| token.is("ORDER")))?;
    let end = limit.span.start;
    sql.truncate(end);
    Some(count)
}

/// Returns the table of a query that can run continuously.
pub(crate) fn check<'a>(database: &'a Database, query: &Query) -> Result<&'a TopicTable> {
    let plan = query_plan(database, &database.plain_sql)?;
    let refuse = |what: &str, hint| Err(SqlError::invalid(format!("a continuous query cannot {what}"), hint));
    if query.tables.iter().any(|(_, table)| matches!(table, TableRef::Cluster(_) | TableRef::Topic(_, View::Latest))) {
        return refuse("read latest() or cluster state", USE_FLINK);
    }
    let table = match (&database.tables[..], plan.iter().filter_map(PlanNode::scan).count()) {
        ([], _) => return refuse("run without a topic", "add FROM and the topic's name"),
        ([table], 1) if has_only_outer_scans(&plan) => table,
        _ => return refuse("join or combine topics", USE_FLINK),
    };
    let mut is_aggregate = false;
    let _ = database.prepare(&format!("EXPLAIN {}", database.plain_sql))?.for_each_row(&mut |instruction| {
        is_aggregate |= matches!(instruction.get(1), Some(Value::Text(opcode)) if opcode == "AggStep");
        Ok(ControlFlow::Continue(()))
    })?;
    match obstacle(&tokenize(&database.plain_sql), is_aggregate, table.tumble().is_some()) {
        Some((what, hint)) => refuse(what, hint),
        None if combines_windows(database, table, &database.plain_sql) => {
            refuse("combine rows of several windows", USE_LONGER)
        }
        None => Ok(table),
    }
}

/// Returns the feature that needs more than one fetch response or window, with advice.
fn obstacle(tokens: &[Token<'_>], is_aggregate: bool, has_windows: bool) -> Option<(&'static str, &'static str)> {
    let has_pair = |first, second| tokens.windows(2).any(|pair| pair[0].is(first) && pair[1].is(second));
    let has_any = |words| tokens.iter().any(|token| token.is_any(words));
    let is_grouped = is_aggregate || has_pair("GROUP", "BY") || has_pair("SELECT", "DISTINCT");
    if has_pair(")", "OVER") {
        Some(("use window functions (OVER)", USE_FLINK))
    } else if has_any(&["UNION", "INTERSECT", "EXCEPT"]) {
        Some(("combine results", USE_FLINK))
    } else if has_any(&["LIMIT"]) {
        Some(("have LIMIT, except at the end of a SELECT without ORDER BY", USE_FLINK))
    } else if is_grouped && !(has_windows && groups_by_window(tokens)) {
        Some(("aggregate without windows", USE_WINDOWS))
    } else if !has_windows && has_pair("ORDER", "BY") {
        Some(("sort its rows", USE_FLINK))
    } else {
        None
    }
}

/// Returns whether there is a `GROUP BY`, and each one names the window or has a position.
fn groups_by_window(tokens: &[Token<'_>]) -> bool {
    let is_window = |token: &Token<'_>| {
        ["window_start", "window_end"].iter().any(|name| token.unquoted().eq_ignore_ascii_case(name))
    };
    let mut clauses = tokens.split(|token| token.is("GROUP")).skip(1).peekable();
    clauses.peek().is_some()
        && clauses.all(|after| {
            let mut terms = after.iter().take_while(|token| !token.is_any(&["HAVING", "ORDER"]));
            let is_position = |token: &Token<'_>| token.text.parse::<u16>().is_ok() && tokens.iter().any(is_window);
            terms.any(|token| is_window(token) || is_position(token))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_limit_on_the_whole_unsorted_result_is_taken() {
        let take = |sql: &str| {
            let mut sql = sql.to_owned();
            (take_limit(&mut sql), sql)
        };
        assert_eq!(take("SELECT * FROM t limit 3"), (Some(3), "SELECT * FROM t ".to_owned()));
        assert_eq!(
            (take("SELECT * FROM t ORDER BY 1 LIMIT 3").0, take("SELECT * FROM (SELECT 1 LIMIT 3)").0),
            (None, None)
        );
    }

    #[test]
    fn an_aggregate_must_group_by_the_window() {
        let passes = |sql, has_windows| obstacle(&tokenize(sql), true, has_windows).is_none();
        assert!(passes("SELECT count(*) FROM t GROUP BY key, window_end", true));
        assert!(passes("SELECT window_start, count(*) FROM t GROUP BY 1", true));
        assert!(!passes("SELECT count(*) FROM t", true));
        assert!(!passes("SELECT min(window_start), count(*) FROM t GROUP BY key", true));
        assert!(!passes("SELECT count(*) FROM t GROUP BY window_start", false));
    }
}
