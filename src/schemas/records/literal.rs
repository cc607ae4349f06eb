//! Compares what the user typed with a value, in the type of that value.

use std::cmp;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::temporal::Pieces;
use logbus_schema::{MAX_DEPTH, Tag};
use serde_json::Value;

use crate::Decimal;
use crate::json::{Level, level};
use crate::operator::Operator;
use crate::value::TypedValue;

/// The result of a comparison. The result for several values is their maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Comparison {
    /// There is no value.
    Absent = 1,
    /// The value is null or an empty array, so its type is unknown.
    Empty,
    /// The literal is not valid for the value's type.
    WrongType,
    Different,
    /// The value equals the literal, or is in the order that an operator such as `<` requires.
    Equal,
}

/// The text of a condition, parsed once as each type for which it is valid.
#[derive(Clone, Debug)]
pub struct Literal {
    text: String,
    number: Option<Decimal>,
    json: Option<Value>,
    timestamp: Option<Timestamp>,
    local: Option<DateTime>,
    date: Option<Date>,
    time: Option<Time>,
    /// The maximum recorded [`Comparison`], or 0 before the first.
    best: Arc<AtomicU8>,
}

impl Literal {
    /// Parses a string without its quotes, or any other value as JSON.
    pub fn new(text: &str) -> Literal {
        // jiff's civil types would drop an offset, a date or a time that they do not need.
        let civil = Pieces::parse(text).ok().filter(|pieces| pieces.offset().is_none());
        let is_time = text.contains(':') && text.bytes().all(|byte| matches!(byte, b'0'..=b':' | b'.'));
        Literal {
            text: text.to_owned(),
            number: Decimal::parse(text),
            json: serde_json::from_str(text).ok(),
            timestamp: text.parse().ok(),
            local: civil.as_ref().and_then(|pieces| Some(pieces.date().to_datetime(pieces.time()?))),
            date: civil.filter(|pieces| pieces.time().is_none()).map(|pieces| pieces.date()),
            time: text.parse().ok().filter(|_| is_time),
            best: Arc::default(),
        }
    }

    /// Returns the text as it was typed.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) const fn is_number(&self) -> bool {
        self.number.is_some()
    }

    /// Returns whether the literal is a date, or a date and time, without a zone.
    pub(crate) const fn lacks_zone(&self) -> bool {
        self.local.is_some() || self.date.is_some()
    }

    /// Notes the result for one record of a search.
    pub(crate) fn record(&self, comparison: Comparison) {
        // A write for each record would make the threads of a search contend.
        if self.best() < comparison as u8 {
            self.best.fetch_max(comparison as u8, Ordering::Relaxed);
        }
    }

    pub(crate) fn best(&self) -> u8 {
        self.best.load(Ordering::Relaxed)
    }

    /// Compares with a value and, if it is an array, with its items.
    pub(crate) fn compare_any(&self, value: TypedValue<'_>, depth: usize) -> Comparison {
        let inner = value.wrapped().unwrap_or(value);
        let whole = self.compare(value);
        let is_array = inner.json().starts_with('[') && depth < MAX_DEPTH;
        let Some(Level::Array(items)) = is_array.then(|| level(inner.json())).flatten() else { return whole };
        let whole = if whole == Comparison::WrongType { Comparison::Empty } else { whole };
        items.iter().map(|item| self.compare_any(inner.child(item), depth + 1)).fold(whole, Ord::max)
    }

    /// Applies an operator such as `<` to a value or, if it is an array, to its items.
    pub(crate) fn order_any(&self, operator: Operator, value: TypedValue<'_>, depth: usize) -> Comparison {
        let value = value.wrapped().unwrap_or(value);
        let is_array = value.json().starts_with('[') && depth < MAX_DEPTH;
        if let Some(Level::Array(items)) = is_array.then(|| level(value.json())).flatten() {
            let results = items.iter().map(|item| self.order_any(operator, value.child(item), depth + 1));
            return results.fold(Comparison::Empty, Ord::max);
        }

        match self.order(value) {
            _ if value.json() == "null" => Comparison::Empty,
            Some(ordering) if operator.accepts(ordering) => Comparison::Equal,
            Some(_) => Comparison::Different,
            None => Comparison::WrongType,
        }
    }

    /// Returns how a value compares with the literal, or `None` if the two have no order.
    fn order(&self, value: TypedValue<'_>) -> Option<cmp::Ordering> {
        if !value.json().starts_with('"') {
            return self.order_number(value.json());
        }

        let text: String = serde_json::from_str(value.json()).ok()?;
        match value.tag() {
            Some(Tag::Decimal) => self.order_number(&text),
            Some(Tag::Timestamp) => Some(text.parse::<Timestamp>().ok()?.cmp(&self.timestamp?)),
            Some(Tag::LocalTimestamp) => Some(text.parse::<DateTime>().ok()?.cmp(&self.local?)),
            Some(Tag::Date) => Some(text.parse::<Date>().ok()?.cmp(&self.date?)),
            Some(Tag::Time) => Some(text.parse::<Time>().ok()?.cmp(&self.time?)),
            Some(Tag::Bytes | Tag::Opaque) => None,
            // JSON often has numbers and times in strings. As text, "1000" would be less than 490.
            _ if self.is_number() => self.order_number(&text),
            // An instant has no order with a time that lacks a zone, although their texts have one.
            _ => match (text.parse::<Timestamp>(), self.timestamp) {
                (Ok(found), Some(wanted)) => Some(found.cmp(&wanted)),
                (Err(_), None) => Some(text.cmp(&self.text)),
                _ => None,
            },
        }
    }

    fn order_number(&self, text: &str) -> Option<cmp::Ordering> {
        let wanted = self.number.as_ref()?;
        match text {
            "Infinity" => Some(cmp::Ordering::Greater),
            "-Infinity" => Some(cmp::Ordering::Less),
            _ => Some(Decimal::parse(text)?.compare(wanted)),
        }
    }

    /// Compares with a whole value.
    pub(crate) fn compare(&self, value: TypedValue<'_>) -> Comparison {
        let own = match value.json() {
            json if json == self.text => return Comparison::Equal,
            "null" => Comparison::Empty,
            _ => match self.equals(value) {
                Some(true) => Comparison::Equal,
                None if self.text != "null" => Comparison::WrongType,
                _ => Comparison::Different,
            },
        };
        value.wrapped().map_or(own, |inner| own.max(self.compare(inner)))
    }

    /// Returns `None` if the literal is not valid for the value's type.
    fn equals(&self, value: TypedValue<'_>) -> Option<bool> {
        let json = value.json();
        Some(match json.bytes().next()? {
            b'"' if json.contains('\\') => serde_json::from_str::<String>(json).is_ok_and(|text| text == self.text),
            b'"' => match (json.get(1..json.len() - 1)?, value.tag()) {
                (text, _) if text == self.text => true,
                (text, Some(Tag::Decimal)) => self.number.as_ref()?.equals(text),
                (text, Some(Tag::Timestamp)) => Some(self.timestamp?) == text.parse().ok(),
                (text, Some(Tag::LocalTimestamp)) => Some(self.local?) == text.parse().ok(),
                (text, Some(Tag::Date)) => Some(self.date?) == text.parse().ok(),
                (text, Some(Tag::Time)) => Some(self.time?) == text.parse().ok(),
                _ => false,
            },
            b'{' | b'[' => {
                let wanted = self.json.as_ref().filter(|wanted| wanted.is_object() || wanted.is_array())?;
                serde_json::from_str::<Value>(json).is_ok_and(|found| found == *wanted)
            }
            _ if matches!(json, "true" | "false") => self.json.as_ref()?.as_bool()? == (json == "true"),
            b'-' | b'0'..=b'9' if !matches!(self.text.as_str(), "NaN" | "Infinity" | "-Infinity") => {
                self.number.as_ref()?.equals(json)
            }
            _ => false,
        })
    }
}
