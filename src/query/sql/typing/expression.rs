//! Types expressions, and converts the operands of their operators.

use sqlite3_parser::ast::{Expr, Literal, Operator, Type, TypeSize, UnaryOperator};

use super::comparison::{Test, to_time};
use super::operand::{Form, Operand, Typing};
use super::{MAX_SQL_BYTES, Plain, Typer, optional, too_complex, unquote};
use crate::conversion::Conversion;
use crate::json::{self, Step};
use crate::value_type::Kind;
use crate::{Result, SqlError, Value, number};

impl<'a> Typer<'a> {
    pub(super) fn expression(&mut self, expr: &'a Expr<'a>) -> Result<Operand<'a>> {
        let operand = self.nested(|typer| typer.operand(expr))?;
        if operand.sql.len() > MAX_SQL_BYTES {
            Err(too_complex())
        } else {
            Ok(Operand { written: Some(expr), ..operand })
        }
    }

    pub(super) fn expressions(&mut self, list: &'a [Expr<'a>]) -> Result<Vec<Operand<'a>>> {
        list.iter().map(|expr| self.expression(expr)).collect()
    }

    pub(super) fn sql(&mut self, expr: &'a Expr<'a>) -> Result<String> {
        Ok(self.expression(expr)?.sql)
    }

    /// Returns an optional expression after its keyword.
    pub(super) fn clause(&mut self, keyword: &str, expr: Option<&'a Expr<'a>>) -> Result<String> {
        expr.map_or(Ok(String::new()), |expr| Ok(format!(" {keyword} {}", self.sql(expr)?)))
    }

    /// Like [`Typer::clause`], for a condition.
    pub(super) fn condition_clause(&mut self, keyword: &str, expr: Option<&'a Expr<'a>>) -> Result<String> {
        let Some(expr) = expr else { return Ok(String::new()) };
        let operand = self.expression(expr)?;
        Ok(format!(" {keyword} {}", self.truth(&operand)?))
    }

    /// Returns the SQL of an operand that is used as a condition. SQLite would take the text `true` for false.
    pub(super) fn truth(&self, operand: &Operand<'a>) -> Result<String> {
        if operand.typing.is_number() { Ok(operand.sql.clone()) } else { self.convert(operand, Conversion::Condition) }
    }

    fn operand(&mut self, expr: &'a Expr<'a>) -> Result<Operand<'a>> {
        let not = |not: &bool| if *not { " NOT" } else { "" };
        Ok(match expr {
            Expr::Literal(literal) => self::literal(literal, ""),
            Expr::Id(id) => self.name(expr, None, id.0),
            Expr::Name(name) => self.name(expr, None, name.0),
            Expr::Qualified(table, name) | Expr::DoublyQualified(_, table, name) => {
                self.name(expr, Some(&unquote(table.0)), name.0)
            }
            Expr::Parenthesized(items) => {
                let is_single = items.len() == 1;
                let mut items = self.expressions(items)?;
                let sql = row_sql(items.iter().map(|item| item.sql.clone()));
                match items.pop_if(|_| is_single) {
                    Some(only) => Operand { sql, ..only },
                    None => Operand { form: Form::Row(items), ..Operand::new(sql, Typing::uncertain(Kind::Any)) },
                }
            }
            Expr::Unary(operator, inner) => self.unary(*operator, inner)?,
            Expr::Binary(left, operator, right) => {
                let left = self.expression(left)?;
                let right = self.expression(right)?;
                self.binary(&left, *operator, &right)?
            }
            Expr::Between { lhs, not: is_not, start, end } => {
                let operands = vec![self.expression(lhs)?, self.expression(start)?, self.expression(end)?];
                let sql = self.compare_rows(&operands, Test::Order)?;
                condition(format!("{}{} BETWEEN {} AND {}", sql[0], not(is_not), sql[1], sql[2]))
            }
            Expr::InList { lhs, not: is_not, rhs } => {
                let mut operands = vec![self.expression(lhs)?];
                operands.extend(self.expressions(rhs.unwrap_or_default())?);
                let sql = self.compare_rows(&operands, Test::Equality)?;
                condition(format!("{}{} IN ({})", sql[0], not(is_not), sql[1..].join(", ")))
            }
            Expr::InSelect { lhs, not: is_not, rhs } => {
                let (left, (select, relation)) = (self.expression(lhs)?, self.select(rhs, None)?);
                self.in_select(left, not(is_not), &select, relation)?
            }
            Expr::InTable { lhs, not: is_not, rhs, args } => {
                let (left, (table, relation)) = (self.expression(lhs)?, self.named_table(rhs, *args)?);
                self.in_select(left, not(is_not), &format!("SELECT * FROM {table}"), relation)?
            }
            Expr::Subquery(select) => {
                let (sql, relation) = self.select(select, None)?;
                let columns: Vec<_> = relation.columns.iter().map(|column| column.typing.computed()).collect();
                let unknown = Operand::new(format!("({sql})"), Typing::uncertain(Kind::Any));
                match &columns[..] {
                    _ if relation.is_incomplete => unknown,
                    [only] => Operand { typing: only.clone(), ..unknown },
                    _ => Operand { form: Form::Select(columns), ..unknown },
                }
            }
            Expr::Exists(select) => condition(format!("EXISTS ({})", self.select(select, None)?.0)),
            Expr::IsNull(inner) => condition(format!("{} ISNULL", self.sql(inner)?)),
            Expr::NotNull(inner) => condition(format!("{} NOTNULL", self.sql(inner)?)),
            Expr::Like { lhs, not: is_not, op, rhs, escape } => {
                let left = self.expression(lhs)?;
                let right = self.sql(rhs)?;
                let escape = self.clause("ESCAPE", *escape)?;
                require_text(&left)?;
                condition(format!("{}{} {} {right}{escape}", left.sql, not(is_not), Plain(op)))
            }
            Expr::Collate(inner, name) => {
                let inner = self.expression(inner)?;
                let typing = Typing { is_collated: !inner.kind().is_numeric(), ..inner.typing.computed() };
                Operand::new(format!("{} COLLATE {name}", inner.sql), typing)
            }
            Expr::Case { base, when_then_pairs, else_expr } => self.case(*base, when_then_pairs, *else_expr)?,
            Expr::Cast { expr, type_name } => self.cast(expr, type_name.as_ref())?,
            Expr::FunctionCall { name, distinctness, args, order_by, filter_over } => {
                let suffixes = self.call_suffixes(order_by.as_ref(), filter_over.as_ref())?;
                self.call(name.0, *distinctness, args.unwrap_or_default(), &suffixes)?
            }
            Expr::FunctionCallStar { name, filter_over } => {
                let [_, tail] = self.call_suffixes(None, filter_over.as_ref())?;
                Operand::new(format!("{}(*){tail}", name.0), Typing::certain(Kind::Number))
            }
            Expr::Raise(..) | Expr::Variable(_) => Operand::new(expr.to_string(), Typing::uncertain(Kind::Any)),
        })
    }

    fn name(&self, expr: &Expr<'_>, table: Option<&str>, name: &str) -> Operand<'a> {
        self.column(expr.to_string(), table, &unquote(name)).unwrap_or_else(|| {
            let is_boolean = ["true", "false"].iter().any(|word| name.eq_ignore_ascii_case(word));
            let typing = if is_boolean { Typing::certain(Kind::Boolean) } else { Typing::uncertain(Kind::Any) };
            Operand::new(expr.to_string(), typing)
        })
    }

    fn unary(&mut self, operator: UnaryOperator, inner: &'a Expr<'a>) -> Result<Operand<'a>> {
        if let (UnaryOperator::Negative, Expr::Literal(number @ Literal::Numeric(_))) = (operator, inner) {
            return Ok(literal(number, "-"));
        }
        let inner = self.expression(inner)?;
        Ok(match operator {
            UnaryOperator::Not => condition(format!("NOT {}", self.truth(&inner)?)),
            UnaryOperator::Positive => Operand::new(format!("+ {}", inner.sql), inner.typing.computed()),
            UnaryOperator::Negative | UnaryOperator::BitwiseNot => {
                let sql = format!("{} {}", Plain(&operator), self.number(&inner, Conversion::IntegerArithmetic)?);
                Operand::new(sql, Typing::certain(Kind::Number))
            }
        })
    }

    fn binary(&mut self, left: &Operand<'a>, operator: Operator, right: &Operand<'a>) -> Result<Operand<'a>> {
        use Operator::*;
        let join = |left: &str, right: &str| format!("{left} {} {right}", Plain(&operator));
        let is = |word| right.sql.trim_matches(['(', ')']).eq_ignore_ascii_case(word);
        Ok(match operator {
            And | Or => condition(join(&self.truth(left)?, &self.truth(right)?)),
            Is | IsNot if is("NULL") => condition(join(&left.sql, &right.sql)),
            Is | IsNot if is("true") || is("false") => condition(join(&self.truth(left)?, &right.sql)),
            Equals | NotEquals | Is | IsNot | Less | LessEquals | Greater | GreaterEquals => {
                let test =
                    if matches!(operator, Equals | NotEquals | Is | IsNot) { Test::Equality } else { Test::Order };
                let sql = self.compare_rows(&[left.clone(), right.clone()], test)?;
                condition(join(&sql[0], &sql[1]))
            }
            Concat => {
                let is_collated = left.typing.is_collated || right.typing.is_collated;
                Operand::new(join(&left.sql, &right.sql), Typing { is_collated, ..Typing::certain(Kind::Text) })
            }
            ArrowRightShift => Operand::new(join(&left.sql, &right.sql), self.at_path(left, right)),
            ArrowRight => {
                let part = self.at_path(left, right);
                let kind = if part.kind == Kind::Number { Kind::Decimal } else { Kind::Json };
                Operand::new(join(&left.sql, &right.sql), Typing { kind, is_certain: kind == Kind::Json, ..part })
            }
            Add | Subtract | Multiply | Divide | Modulus | BitwiseAnd | BitwiseOr | LeftShift | RightShift => {
                self.arithmetic(left, operator, right)?
            }
        })
    }

    /// Returns the typing of the value at a path in a JSON document.
    pub(super) fn at_path(&self, document: &Operand<'a>, path: &Operand<'a>) -> Typing<'a> {
        let at = |steps: Option<Vec<Step>>| {
            document.typing.value_type?.at(&steps?, &|name| self.execution.schemas.is_branch(name))
        };
        Typing::of_part(match &path.form {
            Form::Literal(Value::Integer(index)) => at(Some(vec![Step::Item(*index)])),
            Form::Literal(Value::Text(path)) => at(json::parse_path(path)).or_else(|| at(json::parse_short_path(path))),
            _ => document.typing.value_type.and_then(|parent| parent.items()),
        })
    }

    fn case(
        &mut self,
        base: Option<&'a Expr<'a>>,
        pairs: &'a [(Expr<'a>, Expr<'a>)],
        otherwise: Option<&'a Expr<'a>>,
    ) -> Result<Operand<'a>> {
        let tests = base.into_iter().chain(pairs.iter().map(|(when, _)| when));
        let tests = tests.map(|test| self.expression(test)).collect::<Result<Vec<_>>>()?;
        let mut tests = match base {
            Some(_) => self.compare_rows(&tests, Test::Equality)?,
            None => tests.iter().map(|test| self.truth(test)).collect::<Result<_>>()?,
        };
        let mut sql = format!("CASE {}", base.map(|_| tests.remove(0)).unwrap_or_default());
        let keywords = tests.iter().map(|test| format!("WHEN {test} THEN")).chain(["ELSE".to_owned()]);
        let mut typing = Typing::certain(Kind::Null);
        for (keyword, result) in keywords.zip(pairs.iter().map(|(_, then)| then).chain(otherwise)) {
            let result = self.expression(result)?;
            sql.extend([" ", &keyword, " ", &result.sql]);
            typing = typing.or(&result.typing);
        }
        Ok(Operand::new(sql + " END", typing.computed()))
    }

    fn cast(&mut self, inner: &'a Expr<'a>, target: Option<&'a Type<'a>>) -> Result<Operand<'a>> {
        let inner = self.expression(inner)?;
        let name = target.map_or(String::new(), |target| target.name.to_uppercase());
        let cast = |sql: &str| format!("CAST({sql} AS{})", optional(target));
        let has = |parts: &[&str]| parts.iter().any(|part| name.contains(part));
        let number = Typing { unit: inner.typing.unit, ..Typing::certain(Kind::Number) };
        // SQLite would read '2026-11-22' as 2026 for a type that it does not know.
        Ok(if has(&["INT"]) {
            let sql = if inner.typing.is_number() { inner.sql } else { self.convert(&inner, Conversion::Cast)? };
            Operand::new(cast(&sql), number)
        } else if has(&["CHAR", "CLOB", "TEXT", "BLOB"]) {
            Operand::new(
                cast(&inner.sql),
                Typing { is_collated: inner.typing.is_collated, ..Typing::certain(Kind::Text) },
            )
        } else if has(&["TIMESTAMP", "DATETIME"]) {
            let inner = self.time(&inner)?;
            Operand::new(self.convert(&inner, Conversion::Milliseconds)?, Typing::certain(Kind::Time))
        } else if name == "DATE" {
            let sql = format!("date(iso_time({}))", self.convert(&self.time(&inner)?, Conversion::Milliseconds)?);
            Operand::new(sql, Typing::certain(Kind::IsoText))
        } else if has(&["BOOL"]) {
            Operand::new(cast(&self.convert(&inner, Conversion::Boolean)?), Typing::certain(Kind::Boolean))
        } else if has(&["DECIMAL", "NUMERIC"]) {
            // Without decimal places, it keeps the digits of a long ID.
            let sql = match target.and_then(|target| target.size.as_ref()) {
                Some(TypeSize::TypeSize(_, scale)) if scale.to_string() != "0" => {
                    format!("round({}, {scale})", self.convert(&inner, Conversion::Arithmetic)?)
                }
                _ => self.convert(&inner, Conversion::Number)?,
            };
            Operand::new(sql, Typing::uncertain(Kind::Number))
        } else {
            let sql = if inner.typing.is_number() { inner.sql } else { self.convert(&inner, Conversion::CastToReal)? };
            Operand::new(cast(&sql), number)
        })
    }

    /// Returns the operand of a cast to a time, in milliseconds. A number in another unit is refused.
    fn time(&self, operand: &Operand<'a>) -> Result<Operand<'a>> {
        let operand = operand.in_milliseconds();
        match to_time(&operand, &[&operand]) {
            _ if operand.kind().is_time_text() => Ok(operand),
            Conversion::Time if operand.typing.is_number() => Ok(operand),
            conversion => self.checked(&operand, conversion),
        }
    }

    /// Like [`Typer::comparable`], and compares rows and subqueries by column.
    pub(super) fn compare_rows(&mut self, operands: &[Operand<'a>], test: Test) -> Result<Vec<String>> {
        let mut rows: Vec<Vec<Operand<'a>>> = operands.iter().map(columns_of).collect();
        if rows.iter().any(|row| row.len() != rows[0].len()) {
            return Ok(operands.iter().map(|operand| operand.sql.clone()).collect());
        }
        let mut is_changed = vec![false; rows.len()];
        for index in 0..rows[0].len() {
            let converted = self.comparable(&rows.iter().map(|row| &row[index]).collect::<Vec<_>>(), test)?;
            for ((row, sql), is_changed) in rows.iter_mut().zip(converted).zip(&mut is_changed) {
                *is_changed |= row[index].sql != sql;
                row[index].sql = sql;
            }
        }
        let print = |((operand, row), is_changed): ((&Operand<'a>, Vec<Operand<'a>>), bool)| {
            let count = row.len();
            let columns = row.into_iter().map(|column| column.sql);
            match operand.form {
                _ if !is_changed => operand.sql.clone(),
                Form::Row(_) => row_sql(columns),
                Form::Select(_) => {
                    let (table, definition) = self.numbered_table(count, &operand.sql);
                    format!("(WITH {definition} SELECT {} FROM {table})", columns.collect::<Vec<_>>().join(", "))
                }
                _ => columns.collect(),
            }
        };
        Ok(operands.iter().zip(rows).zip(is_changed).map(print).collect())
    }

    fn in_select(
        &mut self,
        left: Operand<'a>,
        not: &str,
        select: &str,
        relation: super::scope::Relation<'a>,
    ) -> Result<Operand<'a>> {
        let mut columns: Vec<_> = relation.columns.iter().map(|column| column.typing.computed()).collect();
        if relation.is_incomplete {
            columns = vec![Typing::uncertain(Kind::Any); columns_of(&left).len()];
        }
        let right = Operand {
            form: Form::Select(columns),
            ..Operand::new(format!("({select})"), Typing::uncertain(Kind::Any))
        };
        let sql = self.compare_rows(&[left, right], Test::Equality)?;
        Ok(condition(format!("{}{not} IN {}", sql[0], sql[1])))
    }

    /// Returns the name and the definition of a common table expression with the columns of [`numbered_column`].
    pub(super) fn numbered_table(&mut self, count: usize, select_in_parentheses: &str) -> (String, String) {
        let name = format!("\"subquery {}\"", self.next_id());
        let definition = format!("{name}{} AS {select_in_parentheses}", row_sql((0..count).map(numbered_column)));
        (name, definition)
    }
}

/// Refuses a pattern for a time, which is printed in ISO 8601 but would be matched as milliseconds.
fn require_text(operand: &Operand<'_>) -> Result<()> {
    if operand.kind() != Kind::Time {
        return Ok(());
    }
    let time = operand.label();
    Err(SqlError::invalid(
        format!("{time} is a time in milliseconds, but is matched with a pattern"),
        format!("write iso_time({time}) for its text in ISO 8601, or CAST({time} AS TEXT) for its digits"),
    ))
}

pub(crate) fn numbered_column(index: usize) -> String {
    format!("\"subquery column {}\"", index + 1)
}

/// Returns the columns of a row or of a subquery, or else the operand itself.
fn columns_of<'a>(operand: &Operand<'a>) -> Vec<Operand<'a>> {
    match &operand.form {
        Form::Row(items) => items.clone(),
        Form::Select(columns) => {
            columns.iter().enumerate().map(|(index, one)| Operand::new(numbered_column(index), one.clone())).collect()
        }
        _ => vec![operand.clone()],
    }
}

pub(crate) fn row_sql(items: impl Iterator<Item = String>) -> String {
    format!("({})", items.collect::<Vec<_>>().join(", "))
}

fn condition<'a>(sql: String) -> Operand<'a> {
    Operand::new(sql, Typing::certain(Kind::Boolean))
}

fn literal<'a>(literal: &Literal<'_>, sign: &str) -> Operand<'a> {
    let written = |kind| Operand::new(format!("{sign}{}", Plain(literal)), Typing::certain(kind));
    match literal {
        Literal::Numeric(digits) => match number::parse(&format!("{sign}{}", digits.replace('_', ""))) {
            Some(value) => Operand::literal(value, Kind::Number),
            None => written(Kind::Number),
        },
        Literal::String(quoted) => {
            let text = unquote(quoted);
            let kind = Kind::of_text(&text);
            Operand::literal(Value::Text(text.into()), kind)
        }
        Literal::Null => Operand::literal(Value::Null, Kind::Null),
        Literal::CurrentDate | Literal::CurrentTimestamp => written(Kind::IsoText),
        Literal::Blob(_) | Literal::CurrentTime | Literal::Keyword(_) => written(Kind::Text),
    }
}
