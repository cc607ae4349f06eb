//! Types `UNION`, `INTERSECT` and `EXCEPT`.

use sqlite3_parser::ast::{CommonTableExpr, CompoundOperator, CompoundSelect, Expr, SortedColumn};

use super::expression::numbered_column;
use super::operand::{Form, Operand, Typing};
use super::select::{Core, Output, at_position, by_name, direction, merge_outputs, order_clause, renamed};
use super::{Plain, Typer, unquote};
use crate::Result;
use crate::tokens::quote_name;
use crate::value_type::Kind;

impl<'a> Typer<'a> {
    /// Joins the other selects to the first, and returns the result with its `ORDER BY` clause.
    pub(super) fn compound(
        &mut self,
        first: Core<'a>,
        compounds: &'a [CompoundSelect<'a>],
        terms: &'a [SortedColumn<'a>],
        defines: Option<&'a CommonTableExpr<'a>>,
        definitions: &mut Vec<String>,
    ) -> Result<(Core<'a>, String)> {
        let own_index = self.common_tables.len();
        if let Some(table) = defines {
            let mut relation = renamed(first.relation(), table);
            // A recursive step may give other types than the first rows have.
            relation.columns.iter_mut().for_each(|column| match column.typing.kind {
                Kind::Null => column.typing = Typing::uncertain(Kind::Any),
                _ => column.typing = Typing { is_certain: false, ..column.typing.computed() },
            });
            self.common_tables.push((unquote(table.tbl_name.0), relation));
            self.used_common_tables.remove(&own_index);
        }
        let mut cores = vec![first];
        for compound in compounds {
            self.scopes.pop();
            cores.push(self.core(&compound.select)?);
        }
        // SQLite requires a recursive select to be the compound itself.
        let is_recursive = defines.is_some() && self.used_common_tables.contains(&own_index);
        if !is_recursive && compounds.iter().any(|compound| compound.operator != CompoundOperator::UnionAll) {
            self.align(&mut cores, definitions)?;
        }
        let mut core = cores.remove(0);
        for (next, compound) in cores.into_iter().zip(compounds) {
            core.sql = format!("{} {} {}", core.sql, compound.operator, next.sql);
            core.is_incomplete |= next.is_incomplete;
            core.sampled.extend(next.sampled);
            merge_outputs(&mut core.outputs, &next.outputs);
        }
        let order = self.order_compound(&mut core, terms, is_recursive, definitions)?;
        Ok((core, order))
    }

    /// Converts the columns of the selects, so that equal decimals and times are equal for SQLite.
    fn align(&mut self, cores: &mut [Core<'a>], definitions: &mut Vec<String>) -> Result<()> {
        let kinds_of = |index| {
            let outputs = cores.iter().filter_map(|core| core.known_outputs().get(index));
            outputs.map(|output: &Output<'_>| output.operand.kind()).collect::<Vec<_>>()
        };
        let count = cores.iter().map(|core| core.known_outputs().len()).max().unwrap_or_default();
        let kinds: Vec<Vec<Kind>> = (0..count).map(kinds_of).collect();
        for core in cores {
            let mut columns = Vec::new();
            let mut is_changed = false;
            for (index, (output, kinds)) in core.known_outputs().iter().zip(&kinds).enumerate() {
                let column = Operand { sql: numbered_column(index), form: Form::Other, ..output.operand.clone() };
                let converted = self.distinguishable(&column, kinds)?;
                is_changed |= converted.is_some();
                columns.push(converted.unwrap_or(column.sql));
            }
            if is_changed {
                core.sql = self.select_from(core, columns, definitions);
            }
        }
        Ok(())
    }

    /// Returns the `ORDER BY` of a compound select. SQLite allows only its columns there, so a conversion needs another
    /// select around it.
    fn order_compound(
        &mut self,
        core: &mut Core<'a>,
        terms: &'a [SortedColumn<'a>],
        is_recursive: bool,
        definitions: &mut Vec<String>,
    ) -> Result<String> {
        let outputs = core.known_outputs();
        let mut plain = Vec::new();
        let mut keys = Vec::new();
        let mut needs_keys = false;
        for term in terms {
            let (expr, collation) = match &term.expr {
                Expr::Collate(expr, name) => (*expr, format!(" COLLATE {name}")),
                expr => (expr, String::new()),
            };
            let is_same = |output: &&Output<'a>| output.operand.written == Some(expr);
            let output =
                at_position(expr, outputs).or_else(|| by_name(expr, outputs)).or_else(|| outputs.iter().find(is_same));
            let Some(index) = output.and_then(|output| outputs.iter().position(|other| std::ptr::eq(other, output)))
            else {
                plain.push(Plain(term).to_string());
                continue;
            };
            let column = Operand { sql: numbered_column(index), form: Form::Other, ..outputs[index].operand.clone() };
            let key = self.sortable(&column, false)?.filter(|_| collation.is_empty());
            needs_keys |= key.is_some();
            plain.push(format!("{}{collation}{}", index + 1, direction(term)));
            keys.push(format!("{}{collation}{}", key.unwrap_or(column.sql), direction(term)));
        }
        if !needs_keys || is_recursive || keys.len() < terms.len() {
            return Ok(order_clause(&plain));
        }
        core.sql = self.select_from(core, (0..outputs.len()).map(numbered_column).collect(), definitions);
        Ok(order_clause(&keys))
    }

    /// Returns a select of expressions over the numbered columns of another, under that one's names.
    fn select_from(&mut self, core: &Core<'a>, columns: Vec<String>, definitions: &mut Vec<String>) -> String {
        let (table, definition) = self.numbered_table(columns.len(), &format!("({})", core.sql));
        definitions.push(definition);
        let named = |(sql, output): (String, &Output<'_>)| format!("{sql} AS {}", quote_name(&output.name));
        format!(
            "SELECT {} FROM {table}",
            columns.into_iter().zip(&core.outputs).map(named).collect::<Vec<_>>().join(", ")
        )
    }
}
