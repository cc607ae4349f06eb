//! Classifies a statement, and rewrites the parts of it that SQLite does not know.

use std::collections::BTreeMap;

use crate::stored_columns::StoredColumns;
use crate::table_ref::{ClusterTable, TableRef, Tumble, View};
use crate::tokens::{Kind, Token, quote_name, tokenize};
use crate::{Result, SqlError};
use logbus_ops::times::{parse_duration, parse_time};

/// Maximum size of a statement.
const MAX_BYTES: usize = 1 << 20;
/// Maximum size and grace period of a window: ten years.
const MAX_WINDOW_MS: i64 = 10 * 365 * 86_400_000;
/// The default of `grace`. The records of several producers are never quite in order.
const DEFAULT_GRACE_MS: i64 = 5_000;
/// The default of `max_ahead`: a year. It catches times in the wrong unit, and allows those of planned events.
const DEFAULT_MAX_AHEAD_MS: i64 = 365 * 86_400_000;
/// The keywords that can follow a table that has no alias.
const AFTER_TABLE: &[&str] = &[
    "WHERE",
    "GROUP",
    "HAVING",
    "WINDOW",
    "ORDER",
    "LIMIT",
    "JOIN",
    "INNER",
    "LEFT",
    "RIGHT",
    "FULL",
    "CROSS",
    "NATURAL",
    "ON",
    "USING",
    "UNION",
    "INTERSECT",
    "EXCEPT",
];

/// A statement.
#[derive(Debug, PartialEq)]
pub(crate) enum Statement {
    Select(Query),
    Explain(Query),
    /// `DESCRIBE`, with a query that selects all columns of the table.
    Describe(Query),
    Insert {
        target: String,
        query: Query,
    },
}

/// A query in SQLite's dialect.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Query {
    pub sql: String,
    /// Whether the rows become records.
    pub is_insert: bool,
    /// The tables that replace table functions, by their names in `sql`.
    pub tables: Vec<(String, TableRef)>,
    /// The calls in the statement that depend on the clock.
    pub times: Times,
    /// The columns that replace those of the sample.
    pub stored: StoredColumns,
}

/// The results of calls such as `ago('1h')`, by their text.
pub(crate) type Times = BTreeMap<String, i64>;

impl Statement {
    /// Parses one statement. `now_ms` is the time that `ago` refers to.
    pub fn parse(text: &str, now_ms: i64) -> Result<Statement> {
        Statement::parse_with_times(text, now_ms, &Times::new())
    }

    /// Parses one statement, in which the calls in `times` keep their results.
    pub fn parse_with_times(text: &str, now_ms: i64, times: &Times) -> Result<Statement> {
        if text.len() > MAX_BYTES {
            return Err(SqlError::invalid("the statement is longer than 1 MiB", "split it into several statements"));
        }
        let tokens = tokenize(text);
        let mut statements = tokens.split(|token| token.is(";")).filter(|tokens| !tokens.is_empty());
        let (Some(tokens @ [first, rest @ ..]), None) = (statements.next(), statements.next()) else {
            return Err(SqlError::invalid(
                "expected exactly one statement",
                "for example: SELECT * FROM orders LIMIT 10",
            ));
        };
        let query = |tokens| Query::rewrite(text, tokens, now_ms, times);
        let select_all = |table: &str| {
            let sql = format!("SELECT * FROM {table}");
            Query::rewrite(&sql, &tokenize(&sql), now_ms, times)
        };
        match (first.text.to_ascii_uppercase().as_str(), rest) {
            ("EXPLAIN", _) => query(rest).map(Statement::Explain),
            ("SHOW", [what]) if what.is("TABLES") => select_all("topics()").map(Statement::Select),
            ("SHOW", [what]) if ClusterTable::from_name(what.text).is_some() => {
                select_all(&format!("{}()", what.text)).map(Statement::Select)
            }
            ("DESCRIBE" | "DESC", [_, open, ..]) if open.is("(") => {
                select_all(source(text, rest)).map(Statement::Describe)
            }
            ("DESCRIBE" | "DESC", _) => select_all(&quote_name(&topic_name(text, rest)?)).map(Statement::Describe),
            ("INSERT", [into, rest @ ..]) if into.is("INTO") => {
                let start = rest.iter().skip(1).position(|token| token.is_any(&["SELECT", "WITH"]));
                let (target, select) = rest.split_at(start.map_or(rest.len(), |start| start + 1));
                Ok(Statement::Insert {
                    target: topic_name(text, target)?,
                    query: Query { is_insert: true, ..query(select)? },
                })
            }
            _ => query(tokens).map(Statement::Select),
        }
    }
}

/// Returns the text from the first of these tokens to the last.
fn source<'a>(text: &'a str, tokens: &[Token<'_>]) -> &'a str {
    tokens.first().zip(tokens.last()).map_or("", |(first, last)| &text[first.span.start..last.span.end])
}

/// Reads a topic name that needs no quotes, because nothing else can be in its place.
fn topic_name(text: &str, tokens: &[Token<'_>]) -> Result<String> {
    let name = match tokens {
        [only] => only.unquoted(),
        _ => source(text, tokens).to_owned(),
    };
    if name.is_empty() || name.contains([' ', '(', '\n']) {
        let hint = "write DESCRIBE orders, or INSERT INTO totals SELECT … with AS to name the columns";
        return Err(SqlError::invalid(format!("expected a topic name, found `{name}`"), hint));
    }
    Ok(name)
}

impl Query {
    fn rewrite(text: &str, tokens: &[Token<'_>], now_ms: i64, times: &Times) -> Result<Query> {
        let Some(first) = tokens.first().filter(|first| first.is_any(&["SELECT", "WITH", "VALUES"])) else {
            let found = tokens.first().map_or("nothing", |first| first.text);
            let hint = "the statements are SELECT, EXPLAIN, DESCRIBE, SHOW TOPICS and INSERT INTO … SELECT";
            return Err(SqlError::invalid(format!("expected SELECT, found {found}"), hint));
        };
        let mut query = Query::default();
        let mut copied_to = first.span.start;
        let mut rest = tokens;
        while let [name, after_name @ ..] = rest {
            rest = after_name;
            let Some((arguments, after_call)) = literal_arguments(after_name).filter(|_| name.kind == Kind::Word)
            else {
                continue;
            };
            let replacement = match Call::parse(&name.text.to_ascii_lowercase(), &arguments, now_ms)? {
                None => continue,
                Some(Call::Time(ms)) => format!("epoch_ms({})", query.resolve_time(name.text, &arguments, ms, times)),
                Some(Call::Table(table)) => query.add_table(table, has_alias(after_call)),
            };
            query.sql.extend([&text[copied_to..name.span.start], &replacement]);
            copied_to = after_name[after_name.len() - after_call.len() - 1].span.end;
            rest = after_call;
        }
        query.sql.push_str(&text[copied_to..tokens[tokens.len() - 1].span.end]);
        Ok(query)
    }

    /// Returns the result of a time function: `ms`, unless the call depends on the clock and is in `times`.
    fn resolve_time(&mut self, name: &str, arguments: &[Argument], ms: i64, times: &Times) -> i64 {
        let name = name.to_ascii_lowercase();
        let is_absolute = matches!(Call::parse(&name, arguments, 0), Ok(Some(Call::Time(in_1970))) if in_1970 == ms);
        let ([(_, argument)], false) = (arguments, is_absolute) else { return ms };
        let call = format!("{name}('{argument}')");
        let ms = times.get(&call).copied().unwrap_or(ms);
        self.times.insert(call, ms);
        ms
    }

    /// Returns the text that refers to a table.
    fn add_table(&mut self, table: TableRef, has_alias: bool) -> String {
        let alias = match &table {
            TableRef::Topic(topic, _) => topic.clone(),
            TableRef::Cluster(table) => table.name().to_owned(),
        };
        let index = self.tables.iter().position(|(_, other)| *other == table).unwrap_or_else(|| {
            // No topic has a space in its name.
            self.tables.push((format!("{alias} #{}", self.tables.len() + 1), table));
            self.tables.len() - 1
        });
        let name = quote_name(&self.tables[index].0);
        if has_alias { name } else { format!("{name} AS {}", quote_name(&alias)) }
    }
}

fn has_alias(after_table: &[Token<'_>]) -> bool {
    after_table.first().is_some_and(|next| next.kind != Kind::Symbol && !next.is_any(AFTER_TABLE))
}

/// A string argument, with its name if it is written as `name => 'value'`.
type Argument = (Option<String>, String);

/// Reads a list of string literals in parentheses, and returns it with the tokens after it.
fn literal_arguments<'t, 'a>(tokens: &'t [Token<'a>]) -> Option<(Vec<Argument>, &'t [Token<'a>])> {
    let mut rest = tokens.split_first().filter(|(open, _)| open.is("("))?.1;
    let mut arguments = Vec::new();
    loop {
        rest = match rest {
            [close, after @ ..] if close.is(")") => return Some((arguments, after)),
            [comma, after @ ..] if comma.is(",") && !arguments.is_empty() => after,
            [value, after @ ..] if value.kind == Kind::String => {
                arguments.push((None, value.unquoted()));
                after
            }
            [name, equals, arrow, value, after @ ..]
                if equals.is("=") && arrow.is(">") && value.kind == Kind::String =>
            {
                arguments.push((Some(name.text.to_ascii_lowercase()), value.unquoted()));
                after
            }
            _ => return None,
        };
    }
}

/// A call of one of the functions that are evaluated before SQLite sees the statement.
enum Call {
    Table(TableRef),
    /// A literal, so that it becomes a fetch range even in a join.
    Time(i64),
}

impl Call {
    fn parse(name: &str, arguments: &[Argument], now_ms: i64) -> Result<Option<Call>> {
        let topic = |topic: &String, view| Call::Table(TableRef::Topic(topic.clone(), view));
        Ok(match (name, arguments) {
            ("topic", [(None, name)]) => Some(topic(name, View::Records)),
            ("latest", [(None, name)]) => Some(topic(name, View::Latest)),
            ("tumble", [(None, name), rest @ ..]) => Some(topic(name, View::Tumble(parse_tumble(rest)?))),
            ("ago", [(None, duration)]) => Some(Call::Time(now_ms.saturating_sub(milliseconds(duration)?))),
            ("epoch_ms", [(None, time)]) => {
                let ms = parse_time(time, now_ms).map_err(|message| SqlError::Invalid { message, hint: None })?;
                Some(Call::Time(ms))
            }
            (_, []) => ClusterTable::from_name(name).map(|table| Call::Table(TableRef::Cluster(table))),
            _ => None,
        })
    }
}

fn parse_tumble(arguments: &[Argument]) -> Result<Tumble> {
    let invalid = |problem: &str| {
        SqlError::invalid(
            format!("tumble {problem}"),
            "write tumble('orders', '1m', grace => '30s', time => 'created')",
        )
    };
    let [(None, size), options @ ..] = arguments else { return Err(invalid("needs a window size")) };
    let mut tumble = Tumble {
        size_ms: milliseconds(size)?,
        grace_ms: DEFAULT_GRACE_MS,
        max_ahead_ms: DEFAULT_MAX_AHEAD_MS,
        time: None,
    };
    for (name, value) in options {
        match name.as_deref() {
            Some("grace") => tumble.grace_ms = milliseconds(value)?,
            Some("max_ahead") => tumble.max_ahead_ms = milliseconds(value)?,
            Some("time") => tumble.time = Some(value.clone()),
            _ => return Err(invalid("has only the options grace, max_ahead and time")),
        }
    }
    if !(1..=MAX_WINDOW_MS).contains(&tumble.size_ms) || tumble.grace_ms > MAX_WINDOW_MS {
        return Err(invalid("needs a size between 1 ms and ten years, and a grace period of at most ten years"));
    }
    Ok(tumble)
}

fn milliseconds(text: &str) -> Result<i64> {
    let duration = parse_duration(text).map_err(|message| SqlError::Invalid { message, hint: None })?;
    Ok(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn select(text: &str) -> Query {
        match Statement::parse(text, 100_000).unwrap() {
            Statement::Select(query) | Statement::Describe(query) | Statement::Insert { query, .. } => query,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn table_functions_become_tables_that_keep_the_topic_as_alias() {
        let query = select("SELECT 'latest(''a'')' FROM LATEST('a') JOIN latest('a') b, groups() WHERE t > ago('1m');");
        assert_eq!(
            query.sql,
            r#"SELECT 'latest(''a'')' FROM "a #1" AS "a" JOIN "a #1" b, "groups #2" AS "groups" WHERE t > epoch_ms(40000)"#
        );
        assert_eq!(query.tables[0].1, TableRef::Topic("a".into(), View::Latest));
    }

    #[test]
    fn a_common_table_expression_may_have_the_name_of_a_table_function() {
        let sql = "WITH latest(a) AS (SELECT 1) SELECT * FROM latest";
        assert_eq!(select(sql), Query { sql: sql.into(), ..Query::default() });
    }

    #[test]
    fn describe_and_insert_take_topic_names_without_quotes() {
        assert_eq!(select("describe shop.orders-v1").sql, r#"SELECT * FROM "shop.orders-v1""#);
        let parsed = Statement::parse("INSERT INTO a.b-c SELECT 1", 0).unwrap();
        assert_eq!(
            parsed,
            Statement::Insert { target: "a.b-c".into(), query: Query { is_insert: true, ..select("SELECT 1") } }
        );
    }

    #[test]
    fn anything_but_a_query_is_refused() {
        for text in [
            "",
            ";",
            "ATTACH 'x' AS y",
            "PRAGMA x",
            "EXPLAIN DROP TABLE t",
            "SELECT 1; SELECT 2",
            "INSERT INTO t VALUES (1)",
        ] {
            assert!(matches!(Statement::parse(text, 0), Err(SqlError::Invalid { .. })), "{text}");
        }
        assert!(Statement::parse("SELECT * FROM tumble('a', '0s')", 0).is_err());
    }

    proptest! {
        #[test]
        fn no_sequence_of_tokens_panics(words in prop::collection::vec(prop::sample::select(&[
            "SELECT", "INSERT", "INTO", "DESCRIBE", "EXPLAIN", "SHOW", "tumble", "topics", "(", ")", ",", ";", "'1m'", "=>", "'",
        ][..]), 0..10)) {
            if let Ok(Statement::Select(query)) = Statement::parse(&words.join(" "), 0) {
                prop_assert!(query.sql.starts_with("SELECT"));
            }
        }
    }
}
