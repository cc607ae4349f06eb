//! Chooses the type in which values are compared, sorted and grouped.

use super::Typer;
use super::operand::{Form, Operand, Origin, Typing};
use crate::Result;
use crate::conversion::Conversion;
use crate::value_type::Kind;

/// What a comparison needs to know.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Test {
    Equality,
    Order,
}

/// The type in which some operands are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Domain {
    Number,
    Boolean,
    Time,
    /// Times where the text is one.
    TimeOrText,
    Text,
    Any,
}

fn domain(operands: &[&Operand<'_>]) -> Domain {
    let has = |kinds: &[Kind]| operands.iter().any(|operand| kinds.contains(&operand.kind()));
    let literals = || operands.iter().filter_map(|operand| Some((operand.text()?, operand.kind())));
    let has_number = has(&[Kind::Number, Kind::Decimal]);
    // '2026' and '2026-11' are not times, but sort correctly as text.
    let has_prefix = literals().any(|(text, kind)| {
        kind != Kind::IsoText && text.len() < 14 && text.bytes().take(4).all(|byte| byte.is_ascii_digit())
    });
    let has_time_column = operands.iter().any(|operand| operand.kind() == Kind::IsoText && operand.text().is_none());
    if has(&[Kind::Time]) || has(&[Kind::Instant]) && (has_number || !has_prefix) {
        Domain::Time
    } else if has_number {
        Domain::Number
    } else if has(&[Kind::Boolean]) || has(&[Kind::Any]) && literals().any(|(text, _)| matches!(text, "true" | "false"))
    {
        Domain::Boolean
    } else if has_time_column && literals().all(|(_, kind)| kind == Kind::IsoText) {
        Domain::TimeOrText
    } else if has(&[Kind::Any]) {
        Domain::Any
    } else {
        Domain::Text
    }
}

/// Returns the conversion after which sort keys order an operand, or `None` if SQLite orders it correctly.
pub fn ordering(typing: &Typing<'_>) -> Option<Conversion> {
    match typing.kind {
        _ if typing.is_collated || typing.is_number() => None,
        Kind::Null => None,
        Kind::Number | Kind::Decimal => Some(Conversion::Number),
        Kind::Boolean => Some(Conversion::Boolean),
        Kind::Time | Kind::Instant => Some(Conversion::Time),
        Kind::IsoText => Some(Conversion::TimeOrText),
        Kind::Digits | Kind::Text | Kind::Json => (!typing.is_certain).then_some(Conversion::Text),
        Kind::Any => Some(Conversion::Uniform),
    }
}

impl<'a> Typer<'a> {
    /// Returns the SQL of operands that are compared with each other.
    pub(super) fn comparable(&mut self, operands: &[&Operand<'a>], test: Test) -> Result<Vec<String>> {
        let domain = domain(operands);
        let unchanged = || Ok(operands.iter().map(|operand| operand.sql.clone()).collect());
        let is_text = matches!(domain, Domain::Text | Domain::TimeOrText | Domain::Any);
        // No number equals text that spells none.
        let is_word = |operand: &&Operand<'_>| operand.text().is_some() && operand.kind() == Kind::Text;
        let has_one_other = operands.iter().filter(|operand| !is_word(operand)).count() <= 1;
        if is_text
            && (operands.iter().any(|operand| operand.typing.is_collated) || test == Test::Equality && has_one_other)
        {
            return unchanged();
        }
        if let [left, right] = operands
            && let (Form::Column(one), Form::Column(other), Test::Equality) = (&left.form, &right.form, test)
            && one != other
        {
            let [left, right] = self.joinable([left, right])?;
            return Ok(vec![left.0, right.0]);
        }
        let is_ready = |operand: &Operand<'_>| match domain {
            Domain::Number | Domain::Boolean | Domain::Time => operand.typing.is_number(),
            Domain::Text | Domain::Any => operand.typing.is_text(),
            Domain::TimeOrText => false,
        };
        // A condition on `partition` or `offset` can limit the fetch only if no function hides the column.
        let has_fixed_column = operands.iter().any(|one| one.typing.is_number() && matches!(one.form, Form::Column(_)));
        let conversion = match (domain, test) {
            (Domain::Number, Test::Order) if has_fixed_column => Conversion::Arithmetic,
            (Domain::Number | Domain::Any, Test::Order) if !operands.iter().all(|operand| is_ready(operand)) => {
                return self.sort_keys(operands, domain);
            }
            _ => equality_conversion(domain),
        };
        let convert = |operand: &&Operand<'a>| {
            if is_ready(operand) { Ok(operand.sql.clone()) } else { self.convert(operand, conversion) }
        };
        operands.iter().map(convert).collect()
    }

    fn sort_keys(&self, operands: &[&Operand<'a>], domain: Domain) -> Result<Vec<String>> {
        if domain == Domain::Any {
            // The operands share a label, so that they must all have one type.
            let label = operands.iter().map(|operand| operand.label()).collect::<Vec<_>>().join(" or ");
            return Ok(operands.iter().map(|operand| operand.sort_key(Conversion::Uniform, &label)).collect());
        }
        let key = |operand: &&Operand<'a>| {
            // A literal that is not a number fails now, and not at the first record.
            self.convert(operand, Conversion::Number)?;
            Ok(operand.sort_key(Conversion::Number, &operand.label()))
        };
        operands.iter().map(key).collect()
    }

    /// Returns the SQL of the two columns of a join, and whether each is unchanged. SQLite has no index on a function's
    /// result, so a column is converted at its origin where that keeps its meaning.
    pub(super) fn joinable(&mut self, columns: [&Operand<'a>; 2]) -> Result<[(String, bool); 2]> {
        let domain = match domain(&columns) {
            Domain::TimeOrText => Domain::Text,
            other => other,
        };
        let mut side = |this: &Operand<'a>, other: &Operand<'a>| {
            let is_numeric = matches!(domain, Domain::Number | Domain::Boolean | Domain::Time);
            let has_affinity = |operand: &Operand<'_>| domain == Domain::Number && operand.typing.has_numeric_affinity;
            let at_origin = match this.kind() {
                Kind::Null => None,
                kind if kind.is_text() && has_affinity(other) => Some(Conversion::TextInJoin),
                _ if if is_numeric { this.typing.is_number() } else { this.typing.is_text() } => None,
                _ if has_affinity(this) && other.kind().is_text() => Some(Conversion::JoinedWithText),
                _ if has_affinity(this) => Some(Conversion::JoinedWithNumber),
                kind if !this.typing.origins.is_empty()
                    && if is_numeric { kind.is_numeric() || kind == Kind::Decimal } else { kind.is_text() } =>
                {
                    Some(equality_conversion(domain))
                }
                _ => return Ok((self.convert(this, equality_conversion(domain))?, false)),
            };
            if let Some(conversion) = at_origin {
                self.convert_at(&this.typing.origins, conversion);
            }
            Ok::<_, crate::SqlError>((this.sql.clone(), true))
        };
        Ok([side(columns[0], columns[1])?, side(columns[1], columns[0])?])
    }

    fn convert_at(&mut self, origins: &[Origin], conversion: Conversion) {
        for origin in origins {
            self.at_origins.entry(*origin).or_default().insert(conversion);
        }
    }

    /// Returns the SQL by which to sort an operand, or `None` if that is the operand itself.
    pub(super) fn sortable(&self, operand: &Operand<'a>, needs_number: bool) -> Result<Option<String>> {
        Ok(match ordering(&operand.typing).filter(|_| !matches!(operand.form, Form::Literal(_))) {
            None => None,
            Some(Conversion::Number) if needs_number => Some(self.convert(operand, Conversion::Arithmetic)?),
            Some(conversion @ (Conversion::Number | Conversion::Uniform)) if !needs_number => {
                Some(operand.sort_key(conversion, &operand.label()))
            }
            Some(conversion) => Some(self.convert(operand, conversion)?),
        })
    }

    /// Returns the SQL by which to group an operand, or `None` if that is the operand itself.
    pub(super) fn groupable(&self, operand: &Operand<'a>) -> Result<Option<String>> {
        let conversion = match operand.kind() {
            _ if operand.typing.is_certain
                || operand.typing.is_collated
                || matches!(operand.form, Form::Literal(_)) =>
            {
                None
            }
            Kind::Decimal => Some(Conversion::NumberOrText),
            Kind::Instant | Kind::IsoText => Some(Conversion::TimeOrText),
            kind if kind.is_text() => Some(Conversion::Text),
            _ => Some(Conversion::Group),
        };
        conversion.map(|conversion| self.convert(operand, conversion)).transpose()
    }
}

const fn equality_conversion(domain: Domain) -> Conversion {
    match domain {
        Domain::Number => Conversion::NumberOrText,
        Domain::Boolean => Conversion::Boolean,
        Domain::Time => Conversion::Time,
        Domain::TimeOrText => Conversion::TimeOrText,
        Domain::Text | Domain::Any => Conversion::Text,
    }
}
