//! Types the tables and joins of a `FROM` clause.

use sqlite3_parser::ast::{As, Expr, FromClause, JoinConstraint, JoinOperator, JoinType, QualifiedName, SelectTable};

use super::comparison::has_mixed_units;
use super::expression::row_sql;
use super::operand::{Operand, Typing};
use super::scope::{Relation, Scope, TableInScope};
use super::{Plain, Typer, optional, unquote};
use crate::table_ref::TableRef;
use crate::tokens::{quote_name, quote_name_if_needed};
use crate::{ColumnType, Result, SqlError};

/// The columns of `json_each` and `json_tree`.
const JSON_TABLE: &[(&str, ColumnType)] = &[
    ("key", ColumnType::Any),
    ("value", ColumnType::Any),
    ("type", ColumnType::Text),
    ("atom", ColumnType::Any),
    ("id", ColumnType::Integer),
    ("parent", ColumnType::Integer),
    ("fullkey", ColumnType::Text),
    ("path", ColumnType::Text),
];

impl<'a> Typer<'a> {
    /// Returns the SQL of the clause, and adds its tables to the innermost scope.
    pub(super) fn join(&mut self, from: &'a FromClause<'a>) -> Result<String> {
        let Some(first) = from.select else { return Ok(String::new()) };
        let mut sql = self.table(first)?;
        for join in from.joins.iter().flatten() {
            let count = self.scope().tables.len();
            sql = format!("{sql} {} {}", Plain(&join.operator), self.table(&join.table)?);
            let is_natural =
                matches!(join.operator, JoinOperator::TypedJoin(Some(kind)) if kind.contains(JoinType::NATURAL));
            let merged = match &join.constraint {
                Some(JoinConstraint::On(condition)) => {
                    sql += &self.condition_clause("ON", Some(condition))?;
                    continue;
                }
                Some(using @ JoinConstraint::Using(names)) => {
                    sql += &optional(Some(using));
                    names.iter().map(|name| unquote(name.0)).collect()
                }
                None if is_natural => {
                    let added = self.scope().tables[count..].iter().flat_map(|table| &table.relation.columns);
                    added.map(|column| column.name.clone()).collect()
                }
                None => Vec::new(),
            };
            merged.into_iter().try_for_each(|name| self.merge_column(name, count))?;
        }
        Ok(sql)
    }

    /// Checks a column of `USING`, between the first `count` tables and the later ones.
    fn merge_column(&mut self, name: String, count: usize) -> Result<()> {
        let (earlier, later) = self.scope().tables.split_at_mut(count);
        let column = |tables: &[TableInScope<'a>]| {
            let found = tables.iter().find_map(|table| table.relation.find(&name))?;
            Some(Operand::new(name.clone(), found.typing.clone()))
        };
        let (Some(left), Some(right)) = (column(earlier), column(later)) else { return Ok(()) };
        later.iter_mut().for_each(|table| table.merged.push(name.clone()));
        let is_unchanged = self.joinable([&left, &right], true)?.iter().all(|(_, is_unchanged)| *is_unchanged);
        if is_unchanged && !has_mixed_units(&[&left, &right]) {
            return Ok(());
        }
        let name = quote_name_if_needed(&name);
        Err(SqlError::invalid(
            format!("cannot join with USING or NATURAL, because the values of {name} may have different types"),
            format!("write ON a.{name} = b.{name}, which converts them"),
        ))
    }

    fn table(&mut self, table: &'a SelectTable<'a>) -> Result<String> {
        let (sql, relation, own_name, alias, suffix) = match table {
            SelectTable::Table(name, alias, index) => {
                let (sql, relation) = self.named_table(name, None)?;
                (sql, relation, Some(name), alias, optional(index.as_ref()))
            }
            SelectTable::TableCall(name, arguments, alias) => {
                let (sql, relation) = self.named_table(name, Some(arguments.unwrap_or_default()))?;
                (sql, relation, Some(name), alias, String::new())
            }
            SelectTable::Select(select, alias) => {
                // A subquery cannot see the other tables of its clause.
                let siblings = std::mem::take(self.scope());
                let (sql, relation) = self.select(select, None)?;
                *self.scope() = siblings;
                (format!("({sql})"), relation, None, alias, String::new())
            }
            SelectTable::Sub(from, alias) => {
                let count = self.scope().tables.len();
                let sql = format!("({}){}", self.nested(|typer| typer.join(from))?, optional(alias.as_ref()));
                if let (Some(As::As(alias) | As::Elided(alias)), [only]) = (alias, &mut self.scope().tables[count..]) {
                    only.name = unquote(alias.0);
                }
                return Ok(sql);
            }
        };
        let id = self.next_id();
        let (name, sql) = match (alias, own_name) {
            (Some(As::As(alias) | As::Elided(alias)), _) => (unquote(alias.0), format!("{sql} AS {alias}{suffix}")),
            (None, Some(own)) => (unquote(own.name.0), sql + &suffix),
            // The columns of `*` need a table name if `ORDER BY` converts them.
            (None, None) => (format!("subquery {id}"), format!("{sql} AS {}", quote_name(&format!("subquery {id}")))),
        };
        self.scope().tables.push(TableInScope { id, name, relation, merged: Vec::new() });
        Ok(sql)
    }

    /// Returns the SQL and the columns of a table, or of a table function with its arguments.
    pub(super) fn named_table(
        &mut self,
        table: &QualifiedName<'_>,
        arguments: Option<&'a [Expr<'a>]>,
    ) -> Result<(String, Relation<'a>)> {
        let name = unquote(table.name.0);
        let operands = self.expressions(arguments.unwrap_or_default())?;
        let list = arguments.map(|_| row_sql(operands.iter().map(|operand| operand.sql.clone())));
        let is = |other: &str| other.eq_ignore_ascii_case(&name);
        let common = self.common_tables.iter().rposition(|(other, _)| is(other) && table.db_name.is_none());
        let relation = if let Some(index) = common {
            self.used_common_tables.insert(index);
            self.common_tables[index].1.clone()
        } else if let Some(id) = self.tables.iter().position(|table| is(&table.name)) {
            Relation::of_topic(id, &self.tables[id])
        } else if let Some((_, TableRef::Cluster(table))) = self.query.tables.iter().find(|(other, _)| is(other)) {
            Relation::of_fixed(table.columns())
        } else if is("json_each") || is("json_tree") {
            let mut relation = Relation::of_fixed(JSON_TABLE);
            let container = match &operands[..] {
                [document] => document.typing.value_type,
                [document, path] => self.at_path(document, path).value_type,
                _ => None,
            };
            let items = container.filter(|_| is("json_each")).and_then(|container| container.items());
            relation.columns[1].typing = Typing::of_part(items);
            relation
        } else {
            Relation::unknown()
        };
        Ok((format!("{table}{}", list.unwrap_or_default()), relation))
    }

    /// Returns the innermost scope.
    pub(super) fn scope(&mut self) -> &mut Scope<'a> {
        if self.scopes.is_empty() {
            self.scopes.push(Scope::default());
        }
        let last = self.scopes.len() - 1;
        &mut self.scopes[last]
    }
}
