//! Types the arithmetic operators, and follows the units of times through them.

use sqlite3_parser::ast::Operator::{self, Add, Divide, Multiply, Subtract};

use super::comparison::has_mixed_units;
use super::operand::{Form, Operand, Typing, Unit};
use super::{Plain, Typer};
use crate::conversion::Conversion;
use crate::value_type::Kind;
use crate::{Result, SqlError, Value};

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
            _ => false,
        };
        let unit = match (operator, left.typing.unit, right.typing.unit) {
            _ if gives_time => None,
            (Add | Subtract, unit, None) | (Add, None, unit) => unit,
            (Divide, ..) if is_time(left) && is_thousand(right) => Some(Unit::Seconds),
            _ => None,
        };
        let sql = format!("{} {} {}", number(left)?, Plain(&operator), number(right)?);
        Ok(Operand::new(sql, Typing { unit, ..Typing::certain(if gives_time { Kind::Time } else { Kind::Number }) }))
    }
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
