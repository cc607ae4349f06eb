//! Types a select, and converts what it sorts and groups by.

use sqlite3_parser::ast::{
    As, CommonTableExpr, Distinctness, Expr, Materialized, OneSelect, Operator, ResultColumn, Select, SortedColumn,
};

use super::expression::row_sql;
use super::operand::{Form, Operand, Origin};
use super::scope::{NamedColumn, Relation, Scope};
use super::{Plain, Typer, optional, unquote};
use crate::columns::Source;
use crate::conversion::Conversion;
use crate::tokens::{Kind as TokenKind, quote_name};
use crate::value_type::Kind;
use crate::{ColumnType, Result, Value};

/// A column of a select's result.
pub(crate) struct Output<'a> {
    pub name: String,
    /// Whether `ORDER BY` prefers it to a column of a table with the same name.
    has_alias: bool,
    pub operand: Operand<'a>,
}

/// A select without compound operators, `ORDER BY` and `LIMIT`.
#[derive(Default)]
pub(crate) struct Core<'a> {
    pub sql: String,
    pub outputs: Vec<Output<'a>>,
    pub sampled: Vec<usize>,
    pub is_incomplete: bool,
}

impl<'a> Core<'a> {
    pub fn relation(&self) -> Relation<'a> {
        let column =
            |output: &Output<'a>| NamedColumn { name: output.name.clone(), typing: output.operand.typing.clone() };
        Relation {
            columns: self.outputs.iter().map(column).collect(),
            sampled: self.sampled.clone(),
            is_incomplete: self.is_incomplete,
        }
    }

    /// Returns the columns that a position or an alias can refer to.
    pub fn known_outputs(&self) -> &[Output<'a>] {
        if self.is_incomplete { &[] } else { &self.outputs }
    }
}

impl<'a> Typer<'a> {
    /// Returns the SQL and the columns of a select. `defines` is the common table expression whose body it is.
    pub(super) fn select(
        &mut self,
        select: &'a Select<'a>,
        defines: Option<&'a CommonTableExpr<'a>>,
    ) -> Result<(String, Relation<'a>)> {
        let scopes = self.scopes.len();
        let common_tables = self.common_tables.len();
        let result = self.nested(|typer| typer.select_in_scope(select, defines));
        self.scopes.truncate(scopes);
        self.common_tables.truncate(common_tables);
        result
    }

    fn select_in_scope(
        &mut self,
        select: &'a Select<'a>,
        defines: Option<&'a CommonTableExpr<'a>>,
    ) -> Result<(String, Relation<'a>)> {
        let tables = select.with.iter().flat_map(|with| with.ctes);
        let mut definitions = tables.map(|table| self.common_table(table)).collect::<Result<Vec<_>>>()?;
        let first = self.core(&select.body.select)?;
        let terms = select.order_by.unwrap_or_default();
        let (core, order) = match &select.body.compounds {
            None => {
                let order = self.order_by(terms, first.known_outputs(), false)?;
                (first, order)
            }
            Some(compounds) => self.compound(first, compounds, terms, defines, &mut definitions)?,
        };
        let mut limit = self.clause("LIMIT", select.limit.map(|limit| &limit.expr))?;
        limit += &self.clause("OFFSET", select.limit.and_then(|limit| limit.offset.as_ref()))?;
        let with = match &select.with {
            _ if definitions.is_empty() => String::new(),
            Some(with) if with.recursive => format!("WITH RECURSIVE {} ", definitions.join(", ")),
            _ => format!("WITH {} ", definitions.join(", ")),
        };
        Ok((format!("{with}{}{order}{limit}", core.sql), core.relation()))
    }

    /// Returns the definition of a common table expression, and puts it in scope.
    fn common_table(&mut self, table: &'a CommonTableExpr<'a>) -> Result<String> {
        let (sql, relation) = self.select(table.select, Some(table))?;
        self.common_tables.push((unquote(table.tbl_name.0), renamed(relation, table)));
        let names = table.columns.map(|columns| row_sql(columns.iter().map(|column| column.col_name.to_string())));
        let hint = match table.materialized {
            Materialized::Any => "",
            Materialized::Yes => "MATERIALIZED",
            Materialized::No => "NOT MATERIALIZED",
        };
        Ok(format!("{}{} AS {hint} ({sql})", table.tbl_name, names.unwrap_or_default()))
    }

    /// Types one select, and leaves its scope open for `ORDER BY`.
    pub(super) fn core(&mut self, select: &'a OneSelect<'a>) -> Result<Core<'a>> {
        self.scopes.push(Scope::default());
        let (distinctness, columns, from, filter, groups, having, windows) = match select {
            OneSelect::Values(rows) => return self.values(rows.iter().map(|row| &row[..]).collect()),
            OneSelect::Select { distinctness, columns, from, where_clause, group_by, having, window_clause } => {
                (distinctness, columns, from, where_clause, group_by, having, window_clause)
            }
        };
        let from = from.as_ref().map_or(Ok(String::new()), |from| self.join(from).map(|sql| format!(" FROM {sql}")))?;
        let mut core = Core::default();
        let mut printed = Vec::new();
        let mut aliases = Vec::new();
        let is_distinct = *distinctness == Some(Distinctness::Distinct);
        for column in *columns {
            let ResultColumn::Expr(expr, alias) = column else {
                let table = if let ResultColumn::TableStar(table) = column { Some(unquote(table.0)) } else { None };
                let start = core.outputs.len();
                self.expand_star(table.as_deref(), &mut core);
                let outputs = core.known_outputs().get(start..).filter(|_| is_distinct).unwrap_or_default();
                printed.push(self.distinct_star(outputs)?.unwrap_or_else(|| Plain(column).to_string()));
                continue;
            };
            let mut operand = self.result_column(expr, is_distinct)?;
            let name = match (alias, expr) {
                (Some(As::As(name) | As::Elided(name)), _)
                | (None, Expr::Name(name) | Expr::Qualified(_, name) | Expr::DoublyQualified(_, _, name)) => {
                    unquote(name.0)
                }
                (None, Expr::Id(name)) => unquote(name.0),
                (None, _) => self.quoted_spelling(expr).unwrap_or_default(),
            };
            if self.query.is_insert && self.depth == 1 {
                self.keep_for_insert(&mut operand, &name, !is_distinct && groups.is_none());
            }
            // A new alias could hide another column from `ORDER BY`, so a plain column gets none.
            let needs_alias = alias.is_some() || !name.is_empty() && operand.sql != expr.to_string();
            printed.push(if needs_alias {
                format!("{} AS {}", operand.sql, quote_name(&name))
            } else {
                operand.sql.clone()
            });
            aliases
                .extend(alias.as_ref().map(|_| NamedColumn { name: name.clone(), typing: operand.typing.computed() }));
            core.outputs.push(Output { name, has_alias: alias.is_some(), operand });
        }
        self.scope().aliases = aliases;
        let filter = self.condition_clause("WHERE", *filter)?;
        let groups = self.group_by("GROUP BY", *groups, core.known_outputs())?;
        let having = self.condition_clause("HAVING", *having)?;
        core.sql =
            format!("SELECT{} {}{from}{filter}{groups}{having}", optional(distinctness.as_ref()), printed.join(", "));
        for (index, window) in windows.unwrap_or_default().iter().enumerate() {
            let keyword = if index == 0 { " WINDOW" } else { "," };
            core.sql = format!("{}{keyword} {} AS {}", core.sql, window.name, self.window(&window.window)?);
        }
        Ok(core)
    }

    fn values(&mut self, rows: Vec<&'a [Expr<'a>]>) -> Result<Core<'a>> {
        let mut core = Core::default();
        let mut printed = Vec::new();
        for row in rows {
            let mut outputs = Vec::new();
            for (number, expr) in (1..).zip(row) {
                let operand = self.result_column(expr, false)?;
                outputs.push(Output { name: format!("column{number}"), has_alias: true, operand });
            }
            printed.push(row_sql(outputs.iter().map(|output| output.operand.sql.clone())));
            if core.outputs.is_empty() { core.outputs = outputs } else { merge_outputs(&mut core.outputs, &outputs) }
        }
        Ok(Core { sql: format!("VALUES {}", printed.join(", ")), ..core })
    }

    fn result_column(&mut self, expr: &'a Expr<'a>, is_distinct: bool) -> Result<Operand<'a>> {
        let mut operand = self.expression(expr)?;
        if is_distinct && let Some(sql) = self.distinct(&operand)? {
            operand = Operand { sql, typing: operand.typing.computed(), form: Form::Other, ..operand };
        }
        if !matches!(operand.form, Form::Column(_)) {
            let origin = Origin::Expression(std::ptr::from_ref(expr).addr());
            for conversion in self.at_origins.get(&origin).into_iter().flatten() {
                let sql = match conversion {
                    Conversion::TimeText => operand.collated_as_time(),
                    other => self.convert(&operand, *other)?,
                };
                operand = Operand { sql, form: Form::Other, ..operand };
            }
            operand.typing.origins = vec![origin];
        }
        Ok(operand)
    }

    /// Returns the SQL of a column of `DISTINCT`, or `None` if that is the operand itself.
    fn distinct(&self, operand: &Operand<'a>) -> Result<Option<String>> {
        match operand.kind() {
            // These conversions give a value of the expected kind, which can stand for the equal ones.
            Kind::Number | Kind::Text | Kind::Digits => self.groupable(operand),
            _ if operand.typing.is_certain => Ok(None),
            kind => self.distinguishable(operand, &[kind]),
        }
    }

    /// Returns the columns of `DISTINCT *`, if some need a conversion and all can be named.
    fn distinct_star(&self, outputs: &[Output<'a>]) -> Result<Option<String>> {
        let mut columns = Vec::new();
        let mut is_changed = false;
        for Output { name, operand, .. } in outputs {
            if operand.sql.is_empty() {
                return Ok(None);
            }
            let converted = self.distinct(operand)?;
            is_changed |= converted.is_some();
            columns.push(format!("{} AS {}", converted.as_ref().unwrap_or(&operand.sql), quote_name(name)));
        }
        Ok(is_changed.then(|| columns.join(", ")))
    }

    /// Changes a column of `INSERT` so that the new record gets the value that the source has.
    fn keep_for_insert(&mut self, operand: &mut Operand<'a>, name: &str, is_one_record: bool) {
        if ["key", "value", "headers", "timestamp"].iter().any(|part| name.eq_ignore_ascii_case(part)) {
            return;
        }
        if let Some(Expr::Binary(_, Operator::ArrowRight, _)) = operand.written {
            operand.sql = format!("({}) ->> '$'", operand.sql);
        }
        // A column of type TIMESTAMP has only milliseconds, and the value has the rest.
        if let (Form::Column(id), &[Origin::Column { table, column }], true) =
            (&operand.form, &operand.typing.origins[..], is_one_record)
            && let column = &self.tables[table].columns[column]
            && let (Source::Field(field), ColumnType::Timestamp) = (&column.source, column.kind)
            && let Some(from) = self.scope().tables.iter().find(|from| from.id == *id)
            && from
                .relation
                .find("value")
                .is_some_and(|value| matches!(value.typing.origins[..], [Origin::Column { .. }]))
            && !from.relation.sampled.is_empty()
        {
            let field = Operand::literal(Value::Text(field.clone().into()), Kind::Text).sql;
            operand.sql = format!("coalesce({}.value ->> {field}, {})", quote_name(&from.name), operand.sql);
        }
    }

    fn expand_star(&mut self, only: Option<&str>, core: &mut Core<'a>) {
        let scope = &*self.scope();
        for table in scope.tables.iter().filter(|table| only.is_none_or(|only| table.name.eq_ignore_ascii_case(only))) {
            core.is_incomplete |= table.relation.is_incomplete;
            core.sampled.extend(&table.relation.sampled);
            for NamedColumn { name, typing } in &table.relation.columns {
                let is_merged =
                    |merged: &[String]| only.is_none() && merged.iter().any(|other| other.eq_ignore_ascii_case(name));
                if is_merged(&table.merged) {
                    continue;
                }
                let operand = match scope.find(None, name) {
                    // It cannot be named, so it is not converted.
                    _ if name.is_empty()
                        || !table.relation.find(name).is_some_and(|first| std::ptr::eq(&first.typing, typing)) =>
                    {
                        Operand::new(String::new(), typing.clone())
                    }
                    Some((typing, _)) if scope.tables.iter().any(|other| is_merged(&other.merged)) => {
                        Operand::new(quote_name(name), typing)
                    }
                    _ => Operand::new(format!("{}.{}", quote_name(&table.name), quote_name(name)), typing.clone()),
                };
                core.outputs.push(Output { name: name.clone(), has_alias: true, operand });
            }
        }
        core.is_incomplete |= core.outputs.is_empty();
    }

    /// Returns the name by which the query refers to a column without an alias, such as `"sum(amount)"`.
    fn quoted_spelling(&self, expr: &Expr<'_>) -> Option<String> {
        let compact = |text: &str| text.split_whitespace().collect::<String>().to_ascii_lowercase();
        let spelling = compact(&expr.to_string());
        let names =
            self.tokens.iter().filter(|token| token.kind == TokenKind::QuotedName).map(|token| token.unquoted());
        (self.depth > 1).then(|| names.into_iter().find(|name| compact(name) == spelling))?
    }

    /// Returns a `GROUP BY` or `PARTITION BY` clause.
    pub(super) fn group_by(
        &mut self,
        keyword: &str,
        terms: Option<&'a [Expr<'a>]>,
        outputs: &[Output<'a>],
    ) -> Result<String> {
        let mut printed = Vec::new();
        for term in terms.unwrap_or_default() {
            let operand = self.expression(term)?;
            let meant = at_position(term, outputs).map_or(&operand, |output| &output.operand);
            printed.push(self.groupable(meant)?.filter(|_| !meant.sql.is_empty()).unwrap_or(operand.sql.clone()));
        }
        Ok(if printed.is_empty() { String::new() } else { format!(" {keyword} {}", printed.join(", ")) })
    }

    /// Returns an `ORDER BY` clause. Its terms may refer to `outputs`.
    pub(super) fn order_by(
        &mut self,
        terms: &'a [SortedColumn<'a>],
        outputs: &[Output<'a>],
        needs_number: bool,
    ) -> Result<String> {
        let mut printed = Vec::new();
        for term in terms {
            let output = at_position(&term.expr, outputs)
                .or_else(|| by_name(&term.expr, outputs).filter(|output| output.has_alias));
            let sql = match output {
                Some(output) => {
                    let key = self.sortable(&output.operand, needs_number)?.filter(|_| !output.operand.sql.is_empty());
                    key.unwrap_or_else(|| term.expr.to_string())
                }
                None => {
                    let operand = self.expression(&term.expr)?;
                    self.sortable(&operand, needs_number)?.unwrap_or(operand.sql)
                }
            };
            printed.push(sql + &direction(term));
        }
        Ok(order_clause(&printed))
    }
}

pub(crate) fn merge_outputs<'a>(outputs: &mut [Output<'a>], others: &[Output<'a>]) {
    for (output, other) in outputs.iter_mut().zip(others) {
        (output.operand.typing, output.operand.form) = (output.operand.typing.or(&other.operand.typing), Form::Other);
    }
}

/// Gives the columns the names that a common table expression lists.
pub(crate) fn renamed<'a>(mut relation: Relation<'a>, table: &CommonTableExpr<'_>) -> Relation<'a> {
    let Some(names) = table.columns else { return relation };
    if relation.is_incomplete {
        return Relation::unknown();
    }
    relation.columns.iter_mut().zip(names).for_each(|(column, name)| column.name = unquote(name.col_name.0));
    Relation { sampled: Vec::new(), ..relation }
}

pub(crate) fn at_position<'o, 'a>(term: &Expr<'_>, outputs: &'o [Output<'a>]) -> Option<&'o Output<'a>> {
    outputs.get(usize::try_from(term.is_integer()?).ok()?.checked_sub(1)?)
}

pub(crate) fn by_name<'o, 'a>(term: &Expr<'_>, outputs: &'o [Output<'a>]) -> Option<&'o Output<'a>> {
    let Expr::Id(name) = term else { return None };
    let name = unquote(name.0);
    let named = || outputs.iter().filter(|output| output.name.eq_ignore_ascii_case(&name));
    named().find(|output| output.has_alias).or_else(|| named().next())
}

pub(crate) fn direction(term: &SortedColumn<'_>) -> String {
    optional(term.order.as_ref()) + &optional(term.nulls.as_ref())
}

pub(crate) fn order_clause(terms: &[String]) -> String {
    if terms.is_empty() { String::new() } else { format!(" ORDER BY {}", terms.join(", ")) }
}
