//! Chooses the type in which values are compared, sorted and grouped.

use super::Typer;
use super::operand::{Doubt, Form, Operand, Origin, Typing, Unit};
use crate::conversion::Conversion;
use crate::value_type::Kind;
use crate::{Result, SqlError, Value, time, zone};

/// What a comparison needs to know.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Test {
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

fn domain(operands: &[&Operand<'_>], test: Test) -> Domain {
    let has = |kinds: &[Kind]| operands.iter().any(|operand| kinds.contains(&operand.kind()));
    let literals = || operands.iter().filter_map(|operand| Some((operand.text()?, operand.kind())));
    let has_number = has(&[Kind::Number, Kind::Decimal]);
    let is_number = |text: &str, kind| kind == Kind::Digits && text.len() > "2026".len();
    // '2026' and '2026-11' are not times, but sort correctly as text.
    let has_prefix = literals().any(|(text, kind)| {
        kind != Kind::IsoText
            && !is_number(text, kind)
            && text.len() < 14
            && text.bytes().take(4).all(|byte| byte.is_ascii_digit())
    });
    let has_time_column = operands.iter().any(|operand| operand.kind() == Kind::IsoText && operand.text().is_none());
    let has_time_text = match literals().next() {
        Some(_) if test == Test::Order => literals().any(|(_, kind)| kind == Kind::IsoText),
        _ => operands.iter().any(|operand| operand.kind().is_time_text()),
    };
    if has(&[Kind::Time])
        || has(&[Kind::Instant]) && (has_number || !has_prefix)
        || has_time_column && literals().any(|(text, kind)| is_number(text, kind))
    {
        Domain::Time
    } else if has_number {
        Domain::Number
    } else if has(&[Kind::Boolean]) || has(&[Kind::Any]) && literals().any(|(text, _)| matches!(text, "true" | "false"))
    {
        Domain::Boolean
    } else if has_time_text {
        Domain::TimeOrText
    } else if has(&[Kind::Any]) {
        Domain::Any
    } else {
        Domain::Text
    }
}

/// Returns whether times in seconds or Julian days meet times in another unit.
pub(crate) fn has_mixed_units(operands: &[&Operand<'_>]) -> bool {
    let Some(unit) = operands.iter().find_map(|operand| operand.typing.unit) else { return false };
    operands.iter().any(|operand| match operand.typing.unit {
        Some(other) => other != unit,
        None => operand.kind() == Kind::Time || operand.kind().is_time_text(),
    })
}

/// Returns the conversion of one of several operands that are used as times.
pub(crate) fn to_time(operand: &Operand<'_>, all: &[&Operand<'_>]) -> Conversion {
    let is_declared = operand.kind() == Kind::Time && operand.typing.doubt.is_none();
    if is_declared || all.iter().any(|other| other.typing.doubt == Some(Doubt::Duration)) {
        Conversion::Time
    } else {
        Conversion::UndeclaredTime
    }
}

/// Returns the conversion to a number that the arguments of `min` or `max` need, if one is a number and another is not.
pub(crate) fn to_numbers(operands: &[&Operand<'_>]) -> Option<(Conversion, Kind)> {
    match domain(operands, Test::Order) {
        Domain::Number => Some((Conversion::Number, Kind::Number)),
        Domain::Time => Some((Conversion::Time, Kind::Time)),
        _ => None,
    }
}

/// Returns the conversion after which sort keys order an operand, or `None` if SQLite orders it correctly.
pub(crate) fn ordering(typing: &Typing<'_>) -> Option<Conversion> {
    match typing.kind {
        _ if typing.is_collated || typing.is_number() => None,
        Kind::Null => None,
        Kind::Number | Kind::Decimal => Some(Conversion::Number),
        Kind::Boolean => Some(Conversion::Boolean),
        Kind::Time | Kind::Instant => Some(Conversion::Time),
        Kind::IsoText | Kind::SomeTimes => Some(Conversion::SortedTime),
        Kind::Digits | Kind::Text | Kind::Json => (!typing.is_certain).then_some(Conversion::TimeText),
        Kind::Any => Some(Conversion::Uniform),
    }
}

impl<'a> Typer<'a> {
    /// Returns the operands with the caller's zone in their literal times, if one lacks a zone.
    fn in_time_zone(&self, operands: &[&Operand<'a>]) -> Option<Vec<Operand<'a>>> {
        let name = self.execution.engine.time_zone.as_deref()?;
        let zoned = |operand: &Operand<'a>| {
            Some(Operand::literal(Value::Text(zone::instant(operand.text()?, name)?.into()), Kind::IsoText))
        };

        operands.iter().find_map(|operand| zoned(operand))?;
        Some(operands.iter().map(|&operand| zoned(operand).unwrap_or_else(|| operand.clone())).collect())
    }

    /// Returns the SQL of operands that are compared with each other.
    pub(super) fn comparable(&mut self, operands: &[&Operand<'a>], test: Test) -> Result<Vec<String>> {
        if has_mixed_units(operands) {
            if operands[0].typing.unit.is_some()
                && operands.iter().any(|other| other.typing.unit.is_none() && other.kind() == Kind::Number)
            {
                let message = format!("{} is compared with both a number and a time", operands[0].label());
                return Err(SqlError::invalid(message, "write epoch_ms(…) for each time, and numbers in milliseconds"));
            }
            let converted: Vec<_> = operands.iter().map(|operand| operand.in_milliseconds()).collect();
            return self.comparable(&converted.iter().collect::<Vec<_>>(), test);
        }
        let domain = domain(operands, test);
        if domain == Domain::Time
            && let Some(zoned) = self.in_time_zone(operands)
        {
            return self.comparable(&zoned.iter().collect::<Vec<_>>(), test);
        }
        let unchanged = || Ok(operands.iter().map(|operand| operand.sql.clone()).collect());
        let is_text = matches!(domain, Domain::Text | Domain::TimeOrText | Domain::Any);
        if is_text && !operands.iter().any(|operand| operand.typing.is_collated) {
            self.check_date_literals(operands, test)?;
        }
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
            let [(left, _), (right, _)] = self.joinable([left, right], false)?;
            return Ok(vec![left, right]);
        }
        let prepared = self.with_comparable_times(operands, domain)?;
        let operands = &prepared.iter().collect::<Vec<_>>()[..];
        let has_digits = operands.iter().any(|operand| operand.text().is_some() && operand.kind() == Kind::Digits);
        let may_be_binary =
            |operand: &Operand<'_>| has_digits && test == Test::Equality && matches!(operand.form, Form::Column(_));
        let is_ready = |operand: &Operand<'_>| match domain {
            Domain::Number | Domain::Boolean => operand.typing.is_number(),
            Domain::Time => operand.typing.is_number() && to_time(operand, operands) == Conversion::Time,
            Domain::Text | Domain::Any => operand.typing.is_text() && !may_be_binary(operand),
            Domain::TimeOrText => operand.text().is_some() && operand.kind() != Kind::IsoText,
        };
        // A condition on `partition` or `offset` can limit the fetch only if no function hides the column.
        let has_fixed_column = operands.iter().any(|one| one.typing.is_number() && matches!(one.form, Form::Column(_)));
        let conversion = match (domain, test) {
            (Domain::Number, Test::Order) if has_fixed_column => Conversion::Arithmetic,
            (Domain::Number | Domain::Any, Test::Order) if !operands.iter().all(|operand| is_ready(operand)) => {
                return self.sort_keys(operands, domain);
            }
            (Domain::TimeOrText, Test::Order) => Conversion::ComparedTime,
            (Domain::Text, Test::Order) if !operands.iter().any(|operand| is_ready(operand)) => Conversion::TimeText,
            (Domain::Text | Domain::Any, Test::Equality) if has_digits => Conversion::Digits,
            _ => equality_conversion(domain),
        };
        let convert = |operand: &&Operand<'a>| {
            let conversion = if domain == Domain::Time { to_time(operand, operands) } else { conversion };
            if is_ready(operand) { Ok(operand.sql.clone()) } else { self.convert(operand, conversion) }
        };
        operands.iter().map(convert).collect()
    }

    /// Refuses a literal such as `'01/02/2021'`, which would be compared with times by its characters.
    fn check_date_literals(&self, operands: &[&Operand<'a>], test: Test) -> Result<()> {
        const HINT: &str = "write a date as '2026-11-22', or add COLLATE BINARY to compare characters";
        let Some(times) = operands.iter().find(|one| one.kind().is_time_text() && one.text().is_none()) else {
            return Ok(());
        };
        for literal in operands.iter().filter(|operand| operand.kind() != Kind::IsoText) {
            let Some(text) = literal.text() else { continue };
            let looks_like_date = text.starts_with(|c: char| c.is_ascii_digit());
            let has_only_times = times.kind() != Kind::SomeTimes;
            let problem =
                || format!("{} is not a time in ISO 8601, but is compared with {}", literal.label(), times.label());
            let is_misordered = test == Test::Order && !time::is_prefix(text) && (looks_like_date || has_only_times);
            let is_never_equal = test == Test::Equality && looks_like_date && has_only_times;
            if is_misordered || is_never_equal {
                return Err(SqlError::invalid(problem(), HINT));
            }
        }
        Ok(())
    }

    /// Adds the checks of numbers that meet seconds or a duration, and the digits of times that meet a more precise one.
    fn with_comparable_times(&self, operands: &[&Operand<'a>], domain: Domain) -> Result<Vec<Operand<'a>>> {
        let has_seconds = operands.iter().any(|operand| operand.typing.unit == Some(Unit::Seconds));
        let is_below_millisecond = |text| matches!(time::parse(text).map(time::milliseconds), Some(Value::Real(_)));
        let has_precise_literal = operands.iter().filter_map(|operand| operand.text()).any(is_below_millisecond);
        let has_time_field = operands.iter().any(|one| one.kind().is_time_text() && !one.typing.is_certain);
        let may_be_duration = operands.iter().any(|operand| operand.typing.doubt == Some(Doubt::Duration));
        let prepare = |operand: &&Operand<'a>| {
            if may_be_duration && operand.kind() != Kind::Time {
                return self.checked(operand, Conversion::TimeOrDuration);
            }
            if has_seconds && operand.typing.unit.is_none() {
                return self.checked(operand, Conversion::Seconds);
            }
            if domain == Domain::Time && (has_precise_literal || has_time_field) {
                if let Some(precise) = self.with_all_digits(operand) {
                    return Ok(precise);
                }
                if has_precise_literal && operand.kind() == Kind::Time && !operand.typing.is_certain {
                    return Err(SqlError::invalid(
                        format!("{} has whole milliseconds, but is compared with a more precise time", operand.label()),
                        "select its field with value ->> 'name' for all digits",
                    ));
                }
            }
            Ok((*operand).clone())
        };
        operands.iter().map(prepare).collect()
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
    /// result, so a column is converted at its origin where that keeps its meaning. `USING` has no place for a
    /// collation, and takes that of the first column.
    pub(super) fn joinable(&mut self, columns: [&Operand<'a>; 2], is_using: bool) -> Result<[(String, bool); 2]> {
        let (domain, has_times) = match domain(&columns, Test::Equality) {
            Domain::TimeOrText => (Domain::Text, true),
            other => (other, false),
        };
        let mut side = |this: &Operand<'a>, other: &Operand<'a>| {
            let is_numeric = matches!(domain, Domain::Number | Domain::Boolean | Domain::Time);
            let has_affinity = |operand: &Operand<'_>| domain == Domain::Number && operand.typing.has_numeric_affinity;
            let conversion = if domain == Domain::Time { to_time(this, &columns) } else { equality_conversion(domain) };
            let at_origin = match this.kind() {
                Kind::Null => None,
                _ if conversion == Conversion::UndeclaredTime && this.typing.is_number() => Some(conversion),
                kind if kind.is_text() && has_affinity(other) => Some(Conversion::TextInJoin),
                _ if if is_numeric { this.typing.is_number() } else { this.typing.is_text() } => None,
                _ if has_affinity(this) && other.kind().is_text() => Some(Conversion::JoinedWithText),
                _ if has_affinity(this) => Some(Conversion::JoinedWithNumber),
                kind if !this.typing.origins.is_empty()
                    && if is_numeric { kind.is_numeric() || kind == Kind::Decimal } else { kind.is_text() } =>
                {
                    Some(conversion)
                }
                _ => return Ok((self.convert(this, conversion)?, false)),
            };
            if let Some(conversion) = at_origin {
                self.convert_at(&this.typing.origins, conversion);
            }
            Ok::<_, SqlError>((this.sql.clone(), true))
        };
        let mut first = side(columns[0], columns[1])?;
        let second = side(columns[1], columns[0])?;
        if has_times && !(is_using && self.collate_at(&columns[0].typing.origins)) {
            first = (Operand::new(first.0, Typing::uncertain(Kind::Text)).collated_as_time(), false);
        }
        Ok([first, second])
    }

    /// Gives a column the collation of times where it is computed, and returns whether it has it everywhere.
    fn collate_at(&mut self, origins: &[Origin]) -> bool {
        !origins.is_empty()
            && origins.iter().all(|origin| match *origin {
                Origin::Column { table, column } => self.tables[table].columns[column].has_times,
                Origin::Expression(_) => {
                    self.at_origins.entry(*origin).or_default().insert(Conversion::TimeText);
                    true
                }
            })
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
            Some(Conversion::SortedTime) if needs_number => Some(self.convert(operand, Conversion::TimeOrText)?),
            Some(conversion @ (Conversion::Number | Conversion::Uniform)) if !needs_number => {
                Some(operand.sort_key(conversion, &operand.label()))
            }
            Some(Conversion::Time) if !needs_number => {
                Some(self.convert(self.with_all_digits(operand).as_ref().unwrap_or(operand), Conversion::Time)?)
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
            kind if kind == Kind::Time || kind.is_time_text() => Some(Conversion::TimeOrText),
            kind if kind.is_text() => Some(Conversion::Text),
            _ => Some(Conversion::Group),
        };
        conversion.map(|conversion| self.convert(operand, conversion)).transpose()
    }

    /// Returns the SQL of a result column under which `DISTINCT` and set operations find equal decimals and times, or
    /// `None` if that is the operand itself. `kinds` are those of the column in each select.
    pub(super) fn distinguishable(&self, operand: &Operand<'a>, kinds: &[Kind]) -> Result<Option<String>> {
        let conversion = match operand.kind() {
            _ if operand.typing.is_collated => return Ok(None),
            Kind::Decimal | Kind::Digits if kinds.contains(&Kind::Decimal) => Conversion::NumberOrText,
            Kind::Time if !operand.typing.is_certain => Conversion::TimeOrText,
            kind if kinds.contains(&Kind::Time) && kind.is_time_text() => Conversion::TimeOrText,
            _ if kinds.iter().any(|kind| kind.is_time_text()) => return Ok(Some(operand.collated_as_time())),
            _ => return Ok(None),
        };
        self.convert(operand, conversion).map(Some)
    }
}

const fn equality_conversion(domain: Domain) -> Conversion {
    match domain {
        Domain::Number => Conversion::NumberOrText,
        Domain::Boolean => Conversion::Boolean,
        Domain::Time => Conversion::Time,
        Domain::TimeOrText => Conversion::EqualTime,
        Domain::Text | Domain::Any => Conversion::Text,
    }
}
