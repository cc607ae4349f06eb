//! Finds the statements of a script in Flink's dialect, and the tables that they name. Flink does the parsing.

use std::collections::BTreeSet;

use crate::{FlinkError, Result};
use logbus_client::Guard;
use logbus_sql::tokens::{Kind, Token, tokenize};

const QUERY_STARTS: [&str; 5] = ["SELECT", "WITH", "VALUES", "TABLE", "("];
/// The first words of the other statements that affect only the session.
const SESSION_STARTS: [&str; 7] = ["SHOW", "DESCRIBE", "DESC", "EXPLAIN", "SET", "RESET", "USE"];
const BEFORE_TABLE: [&str; 8] = ["FROM", "JOIN", "INTO", "OVERWRITE", "TABLE", "DESCRIBE", "DESC", "LIKE"];
/// The words that end the list of tables after `FROM`.
const AFTER_TABLES: [&str; 8] = ["SELECT", "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "QUALIFY"];

/// The statements of a command.
#[derive(Debug)]
pub struct Script<'a> {
    /// The statements, in order.
    pub statements: Vec<Statement<'a>>,
}

/// One statement.
#[derive(Debug)]
pub struct Statement<'a> {
    /// The number of its first line in the script.
    pub line: usize,
    pub(crate) text: &'a str,
    tokens: Vec<Token<'a>>,
    /// The names that may be topics, other than the target of an `INSERT`.
    pub(crate) sources: Vec<String>,
    /// The parts of an `INSERT` whose target may be a topic.
    pub(crate) insert: Option<Insert<'a>>,
}

/// The parts of `INSERT INTO target hints columns query`.
#[derive(Debug)]
pub(crate) struct Insert<'a> {
    pub target: String,
    pub hints: &'a str,
    /// The list of columns with its parentheses, or nothing.
    pub columns: &'a str,
    pub query: &'a str,
    /// The text before the query.
    pub head: &'a str,
}

impl<'a> Script<'a> {
    /// Splits a script at its semicolons.
    ///
    /// # Errors
    /// [`FlinkError::Invalid`] for a statement set.
    pub fn parse(script: &'a str) -> Result<Script<'a>> {
        let tokens = tokenize(script);
        let mut statements = Vec::new();
        for tokens in tokens.split_inclusive(|token| token.is(";")) {
            let (Some(first), Some(last)) = (tokens.first().filter(|first| !first.is(";")), tokens.last()) else {
                continue;
            };
            // A comment after the last token can be a hint, so it is part of the statement.
            let end = if last.is(";") { last.span.start } else { script.len() };
            let line = script[..first.span.start].matches('\n').count() + 1;
            statements.push(Statement::parse(script[first.span.start..end].trim_end(), line)?);
        }
        let created: BTreeSet<String> = statements.iter().filter_map(Statement::created_name).collect();
        for statement in &mut statements {
            statement.sources.retain(|name| !created.contains(name));
            statement.insert.take_if(|insert| created.contains(&insert.target));
        }
        Ok(Script { statements })
    }

    /// Checks that the profile allows every statement.
    ///
    /// # Errors
    /// If the profile is read-only, and a statement may change something outside the session.
    pub fn check(&self, guard: &Guard) -> Result<()> {
        for statement in self.statements.iter().filter(|statement| !statement.is_read_only()) {
            let verb = statement.tokens.first().map(|token| token.text.to_uppercase()).unwrap_or_default();
            guard.check_change(&format!("{verb} on Flink"))?;
        }
        Ok(())
    }
}

impl<'a> Statement<'a> {
    fn parse(text: &'a str, line: usize) -> Result<Statement<'a>> {
        let tokens = tokenize(text);
        if tokens.iter().take(4).zip(tokens.iter().skip(1)).any(|(a, b)| a.is("STATEMENT") && b.is("SET")) {
            return Err(FlinkError::invalid(
                "statement sets are not supported",
                "write each INSERT as a statement of its own, which starts one job",
            ));
        }
        let insert = parse_insert(text, &tokens);
        let sources = table_names(&insert.as_ref().map_or_else(|| tokens.clone(), |insert| tokenize(insert.query)));
        Ok(Statement { line, text, tokens, sources, insert })
    }

    fn starts_with(&self, words: &[&str]) -> bool {
        self.tokens.first().is_some_and(|token| token.is_any(words))
    }

    pub(crate) fn is_query(&self) -> bool {
        self.starts_with(&QUERY_STARTS)
    }

    /// Returns the number in a final `LIMIT`.
    pub(crate) fn limit(&self) -> Option<u64> {
        let [.., keyword, count] = self.tokens.as_slice() else { return None };
        count.text.parse().ok().filter(|_| keyword.is("LIMIT"))
    }

    /// Returns whether the statement changes nothing outside the session. An unknown statement counts as a change.
    pub fn is_read_only(&self) -> bool {
        let is_temporary = match self.tokens.as_slice() {
            [verb, temporary, kind, rest @ ..] if verb.is_any(&["CREATE", "DROP"]) && temporary.is("TEMPORARY") => {
                // CREATE TABLE AS writes the result of its query.
                kind.is("VIEW") || kind.is("TABLE") && !outer_tokens(rest).any(|token| token.is("AS"))
            }
            _ => false,
        };
        is_temporary || self.is_query() || self.starts_with(&SESSION_STARTS)
    }

    /// Returns the name of the table or view that the statement creates.
    fn created_name(&self) -> Option<String> {
        let modifiers = ["CREATE", "OR", "REPLACE", "TEMPORARY", "MATERIALIZED"];
        let mut rest = self.tokens.iter().skip_while(|token| token.is_any(&modifiers));
        rest.next().filter(|kind| self.starts_with(&modifiers) && kind.is_any(&["TABLE", "VIEW"]))?;
        rest.find(|token| !token.is_any(&["IF", "NOT", "EXISTS"])).map(Token::unquoted)
    }
}

/// Returns the tokens outside parentheses.
fn outer_tokens<'t, 'a>(tokens: &'t [Token<'a>]) -> impl Iterator<Item = &'t Token<'a>> {
    let mut depth = 0;
    tokens.iter().filter(move |token| {
        depth += i32::from(token.is("(")) - i32::from(token.is(")"));
        depth == 0
    })
}

fn is_name(token: &Token<'_>) -> bool {
    matches!(token.kind, Kind::Word | Kind::QuotedName)
}

fn parse_insert<'a>(text: &'a str, tokens: &[Token<'a>]) -> Option<Insert<'a>> {
    let [insert, into, target, next, rest @ ..] = tokens else { return None };
    if !insert.is("INSERT") || !into.is("INTO") || !is_name(target) || !next.is_any(&QUERY_STARTS) {
        return None;
    }
    let has_columns = next.is("(") && !rest.first()?.is_any(&QUERY_STARTS);
    let query_start = if has_columns { rest.iter().find(|token| token.is(")"))?.span.end } else { next.span.start };
    Some(Insert {
        target: target.unquoted(),
        hints: &text[target.span.end..next.span.start],
        columns: &text[next.span.start..query_start],
        query: &text[query_start..],
        head: &text[..query_start],
    })
}

/// Returns the unqualified names in the positions of tables.
fn table_names(tokens: &[Token<'_>]) -> Vec<String> {
    // For each open parenthesis, whether a comma at the enclosing level separates tables.
    let mut enclosing = Vec::new();
    let mut is_table_list = false;
    let mut names = Vec::new();
    let mut is_table_due = false;
    for (index, token) in tokens.iter().enumerate() {
        let is_qualifier = tokens.get(index + 1).is_some_and(|next| next.is("."));
        if is_table_due && is_name(token) && !is_qualifier && !token.is_any(&QUERY_STARTS) {
            names.extend(Some(token.unquoted()).filter(|name| !names.contains(name)));
        }
        is_table_due = token.is_any(&BEFORE_TABLE) || token.is(",") && is_table_list || token.is("(") && is_table_due;
        if token.is("(") {
            enclosing.push(std::mem::take(&mut is_table_list));
        } else if token.is(")") {
            is_table_list = enclosing.pop().unwrap_or_default();
        } else if token.is("FROM") || token.is_any(&AFTER_TABLES) {
            is_table_list = token.is("FROM");
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sources(script: &str) -> Vec<String> {
        Script::parse(script).unwrap().statements.into_iter().flat_map(|statement| statement.sources).collect()
    }

    #[test]
    fn finds_the_tables_of_joins_lists_and_table_functions() {
        let query = "SELECT x, 'FROM s' FROM a, `b-1` b JOIN (SELECT y, z FROM c) ON f(p, q), db.t, d GROUP BY x, w";
        assert_eq!(sources(query), ["a", "b-1", "c", "d"]);
        assert!(sources("SELECT * FROM TABLE(HOP(TABLE e, DESCRIPTOR(t), i, j))").contains(&"e".to_owned()));
        assert_eq!(sources("SELECT * FROM (a JOIN b ON x = y)"), ["a", "b"]);
    }

    #[test]
    fn tables_that_the_script_creates_are_not_topics() {
        let script = "CREATE TEMPORARY TABLE IF NOT EXISTS a (n INT); CREATE VIEW v AS TABLE b; INSERT INTO a TABLE v";
        assert_eq!(sources(script), ["IF", "b"]);
        assert!(Script::parse(script).unwrap().statements[2].insert.is_none());
    }

    #[test]
    fn hints_stay_in_their_statement() {
        let script = "SELECT * FROM a /*+ H(';') */;;\r\nINSERT INTO b /*+ I */ (x) VALUES (1)";
        let statements = Script::parse(script).unwrap().statements;
        assert_eq!((statements[0].text, statements[1].line), ("SELECT * FROM a /*+ H(';') */", 2));
        let Insert { hints, columns, query, .. } = statements[1].insert.as_ref().unwrap();
        assert_eq!([*hints, *columns, *query], [" /*+ I */ ", "(x)", " VALUES (1)"]);
    }

    #[test]
    fn only_statements_that_are_known_to_change_nothing_are_read_only() {
        let is_read_only = |text: &str| Script::parse(text).unwrap().statements[0].is_read_only();
        for text in ["select 1", "SET 'a' = 'b'", "EXPLAIN INSERT INTO a TABLE b", "CREATE TEMPORARY TABLE a (n AS 1)"]
        {
            assert!(is_read_only(text), "{text}");
        }
        for text in ["/**/ insert into a TABLE b", "STOP JOB 'x'", "CREATE TEMPORARY TABLE a AS TABLE b", "CALL f()"] {
            assert!(!is_read_only(text), "{text}");
        }
    }
}
