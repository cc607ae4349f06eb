//! Rewrites a query so that SQLite compares, sorts and computes with values of one type.
//!
//! Each expression gets a [`Kind`], from the schemas or the sample. The kinds of an operation's operands select a
//! [`Conversion`], which wraps every operand whose type depends on the records. The records thus decide whether the
//! query succeeds, but not what it means. SQLite has already accepted the query, so nothing here validates it.

mod arithmetic;
mod calls;
mod comparison;
mod compound;
mod expression;
mod from;
mod operand;
mod scope;
mod select;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use sqlite3_parser::ast::fmt::ToTokens;
use sqlite3_parser::ast::{Cmd, Select, Stmt};
use sqlite3_parser::lexer::sql::Parser;
use sqlite3_parser::{Bump, FallibleIterator as _};

use self::operand::Origin;
use self::scope::{Relation, Scope};
use crate::conversion::Conversion;
use crate::execution::Execution;
use crate::statement::Query;
use crate::table::TopicTable;
use crate::tokens::{Token, tokenize};
use crate::value_type::Kind;
use crate::{Result, SqlError};

/// Maximum nesting of expressions and subqueries. SQLite allows a thousand levels of operators.
const MAX_DEPTH: usize = 1_200;
/// The stack that this nesting needs in an unoptimized build. Only the used part takes memory.
const STACK_BYTES: usize = 64 << 20;
/// Maximum size of a rewritten expression. A reference to a result column repeats that column's.
const MAX_SQL_BYTES: usize = 4 << 20;

/// A query with its conversions.
pub(crate) struct TypedQuery {
    pub sql: String,
    /// The kind of each result column that comes from a path, if known.
    pub path_kinds: Vec<Option<Kind>>,
}

/// Rewrites a query, and tells its tables what to check in their records.
pub(crate) fn rewrite(query: &Query, tables: &[Arc<TopicTable>], execution: &Execution) -> Result<TypedQuery> {
    let run = || {
        let arena = Bump::new();
        let parsed = Parser::new(&arena, query.sql.as_bytes()).next();
        let Ok(Some(Cmd::Stmt(Stmt::Select(select)))) = &parsed else {
            let cause = parsed.err().map_or("it is not a SELECT".to_owned(), |error| error.to_string());
            return Err(SqlError::Invalid {
                message: format!("cannot check the types of the query: {cause}"),
                hint: None,
            });
        };
        Typer::new(query, tables, execution).run(select)
    };
    let failed = |cause: String| SqlError::Failed {
        message: format!("cannot check the types of the query: {cause}"),
        hint: None,
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, run);
        thread.map_err(|error| failed(error.to_string()))?.join().map_err(|_| failed("internal error".to_owned()))?
    })
}

/// Prints a syntax tree, with conversions.
struct Typer<'a> {
    query: &'a Query,
    tokens: Vec<Token<'a>>,
    tables: &'a [Arc<TopicTable>],
    execution: &'a Execution,
    /// The selects around the current expression, outermost first.
    scopes: Vec<Scope<'a>>,
    /// The common table expressions in scope, innermost last.
    common_tables: Vec<(String, Relation<'a>)>,
    /// The indexes of those that a `FROM` clause has named.
    used_common_tables: BTreeSet<usize>,
    /// The conversions that joins need where their columns are computed. `TimeText` stands for the collation of times.
    at_origins: BTreeMap<Origin, BTreeSet<Conversion>>,
    /// Whether a window may have a frame of values, which needs numbers and not sort keys.
    has_range_frame: bool,
    depth: usize,
    /// The last number in a generated name.
    last_id: usize,
}

impl<'a> Typer<'a> {
    fn new(query: &'a Query, tables: &'a [Arc<TopicTable>], execution: &'a Execution) -> Typer<'a> {
        let tokens = tokenize(&query.sql);
        Typer {
            query,
            has_range_frame: tokens.iter().any(|token| token.is("RANGE")),
            tokens,
            tables,
            execution,
            scopes: Vec::new(),
            common_tables: Vec::new(),
            used_common_tables: BTreeSet::new(),
            at_origins: BTreeMap::new(),
            depth: 0,
            last_id: 0,
        }
    }

    fn run(mut self, select: &'a Select<'a>) -> Result<TypedQuery> {
        let (mut sql, mut relation) = self.select(select, None)?;
        // A subquery is printed before the join that needs its columns converted.
        if self.at_origins.keys().any(|origin| matches!(origin, Origin::Expression(_))) {
            (sql, relation) = self.select(select, None)?;
        }
        for (origin, conversions) in self.at_origins {
            if let Origin::Column { table, column } = origin {
                self.tables[table].checks.lock().conversions.extend(conversions.into_iter().map(|one| (column, one)));
            }
        }
        let path_kinds = relation.columns.iter().map(|column| column.typing.value_type.map(|found| found.kind));
        Ok(TypedQuery { sql, path_kinds: path_kinds.collect() })
    }

    /// Runs a step that may call itself.
    fn nested<T>(&mut self, step: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.execution.check()?;
        self.depth += 1;
        let result = if self.depth > MAX_DEPTH { Err(too_complex()) } else { step(self) };
        self.depth -= 1;
        result
    }

    fn next_id(&mut self) -> usize {
        self.last_id += 1;
        self.last_id
    }
}

fn too_complex() -> SqlError {
    SqlError::invalid("the query is nested too deeply", "move some of its subqueries to a WITH clause")
}

/// Displays a part of the syntax tree that needs no conversions.
struct Plain<'a, T>(&'a T);

impl<T: ToTokens> fmt::Display for Plain<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.to_fmt(f)
    }
}

/// Displays an optional part after a space.
fn optional<T: ToTokens>(part: Option<&T>) -> String {
    part.map(|part| format!(" {}", Plain(part))).unwrap_or_default()
}

/// Returns a name or a string without its quotes.
fn unquote(name: &str) -> String {
    match name.as_bytes() {
        [b'[', .., b']'] => name[1..name.len() - 1].to_owned(),
        _ => tokenize(name).first().map(Token::unquoted).unwrap_or_default(),
    }
}
