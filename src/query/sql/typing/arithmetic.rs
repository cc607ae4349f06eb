//! Types the arithmetic operators, and follows the units of times through them.

use sqlite3_parser::ast::Expr;
use sqlite3_parser::ast::Operator::{self, Add, Divide, Multiply, Subtract};

use super::comparison::has_mixed_units;
use super::operand::{Doubt, Form, Operand, Typing, Unit};
use super::{Plain, Typer};
use crate::conversion::Conversion;
use crate::value_type::Kind;
use crate::{Result, SqlError, Value};

/// The smallest number that is taken for a time and not for a duration: three years.
const MIN_TIME_MS: i64 = 100_000_000_000;

impl<'a> Typer<'a> {
    pub(super) fn arithmetic(
        &self,
        left: &Operand<'a>,
        operator: Operator,
        right: &Operand<'a>,
    ) -> Result<Operand<'a>> {
        if operator == Subtract && has_mixed_units(&[left, right]) {
            return self.arithmetic(&left.in_milliseconds(), operator, &right.in_milliseconds());
        }
        require_unit(left, operator, right)?;
        require_unit(right, operator, left)?;
        let is_time = |side: &Operand<'_>| matches!(side.kind(), Kind::Time | Kind::Instant | Kind::IsoText);
        let conversion = match operator {
            Subtract if is_time(left) || is_time(right) => Conversion::Milliseconds,
            Multiply | Divide => Conversion::Arithmetic,
            _ => Conversion::IntegerArithmetic,
        };
        let number = |side: &Operand<'a>| match (left.kind(), right.kind()) {
            (Kind::IsoText | Kind::SomeTimes, Kind::IsoText | Kind::SomeTimes) if operator == Subtract => {
                self.convert(side, Conversion::Difference)
            }
            _ => self.number(side, conversion),
        };
        let gives_time = match operator {
            Add => is_time(left) != is_time(right),
            Subtract => is_time(left) && right.kind() == Kind::Number,
            Multiply => is_epoch_seconds(left) && is_thousand(right) || is_thousand(left) && is_epoch_seconds(right),
            _ => false,
        };
        let unit = match (operator, left.typing.unit, right.typing.unit) {
            _ if gives_time => None,
            (Add | Subtract, unit, None) | (Add, None, unit) => unit,
            (Divide, ..) if is_time(left) && is_thousand(right) => Some(Unit::Seconds),
            _ => None,
        };
        let may_be_duration = operator == Subtract && !is_duration(right);
        let inherited = left.typing.doubt.max(right.typing.doubt);
        let doubt = inherited.max(may_be_duration.then_some(Doubt::Duration)).filter(|_| gives_time);
        let checked = |side: &Operand<'a>, other: &Operand<'a>, check| {
            let is_difference = operator == Subtract && side.kind() == Kind::Number && is_time(other);
            if is_difference && inherited != Some(Doubt::Duration) {
                number(&self.checked(side, check)?)
            } else {
                number(side)
            }
        };
        let sql = format!(
            "{} {} {}",
            checked(left, right, Conversion::UndeclaredTime)?,
            Plain(&operator),
            checked(right, left, Conversion::TimeOrDuration)?
        );
        let kind = if gives_time { Kind::Time } else { Kind::Number };
        Ok(Operand::new(sql, Typing { unit, doubt, ..Typing::certain(kind) }))
    }
}

/// Returns whether an operand is a constant that is too small to be a time.
fn is_duration(operand: &Operand<'_>) -> bool {
    !matches!(operand.form, Form::Literal(Value::Integer(MIN_TIME_MS..))) && operand.written.is_some_and(is_constant)
}

fn is_constant(expr: &Expr<'_>) -> bool {
    match expr {
        Expr::Literal(_) => true,
        Expr::Unary(_, inner) => is_constant(inner),
        Expr::Binary(left, _, right) => is_constant(left) && is_constant(right),
        Expr::Parenthesized(items) => items.iter().all(is_constant),
        _ => false,
    }
}

/// Returns whether an operand is a call such as `unixepoch()`. Other seconds may be a duration.
fn is_epoch_seconds(operand: &Operand<'_>) -> bool {
    operand.typing.unit == Some(Unit::Seconds) && matches!(operand.written, Some(Expr::FunctionCall { .. }))
}

fn is_thousand(operand: &Operand<'_>) -> bool {
    matches!(operand.form, Form::Literal(Value::Integer(1000) | Value::Real(1000.0)))
}

/// Refuses arithmetic between a date or a time as text and a number, which may mean days, seconds or milliseconds.
fn require_unit(time: &Operand<'_>, operator: Operator, other: &Operand<'_>) -> Result<()> {
    let is_number = matches!(other.kind(), Kind::Boolean | Kind::Number | Kind::Decimal | Kind::Digits);
    if time.kind() != Kind::IsoText || operator == Subtract && !is_number {
        return Ok(());
    }
    let time = time.label();
    Err(SqlError::invalid(
        format!("{time} is a date or a time as text, so the unit of arithmetic with {} is unknown", other.label()),
        format!("write date({time}, '+1 day') or datetime({time}, '-2 hours'), or epoch_ms({time}) for milliseconds"),
    ))
}
