//! The types that a statement can expect of a key or value, at any depth.

use std::collections::BTreeMap;

use logbus_schema::DataType;

use crate::infer::MAX_FIELDS;
use crate::json::Step;
use crate::{number, time};

/// What a value means, which decides how it is compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Only NULL was seen.
    #[default]
    Null,
    Boolean,
    Number,
    /// Milliseconds since the Unix epoch.
    Time,
    /// Text that a schema declares to be a number.
    Decimal,
    /// Text that a schema declares to be a timestamp.
    Instant,
    /// Text that spells a date or a time in ISO 8601.
    IsoText,
    /// Such text, and other text such as `n/a`.
    SomeTimes,
    /// Text that spells a number.
    Digits,
    Text,
    /// The text of a JSON object or array.
    Json,
    /// Unknown, or several kinds.
    Any,
}

impl Kind {
    pub(crate) fn of_text(text: &str) -> Kind {
        match text {
            _ if time::parse(text).is_some() => Kind::IsoText,
            _ if number::parse(text).is_some() => Kind::Digits,
            _ => Kind::Text,
        }
    }

    /// Returns whether SQLite stores such values as numbers.
    pub(crate) const fn is_numeric(self) -> bool {
        matches!(self, Kind::Boolean | Kind::Number | Kind::Time)
    }

    /// Returns whether such values are text that may mean no more than its characters.
    pub(crate) const fn is_text(self) -> bool {
        matches!(self, Kind::IsoText | Kind::SomeTimes | Kind::Digits | Kind::Text | Kind::Json)
    }

    /// Returns whether such values include times as text.
    pub(crate) const fn is_time_text(self) -> bool {
        matches!(self, Kind::Instant | Kind::IsoText | Kind::SomeTimes)
    }

    /// Returns the kind that covers both.
    #[must_use]
    pub(crate) fn or(self, other: Kind) -> Kind {
        use Kind::{Any, Boolean, Decimal, Digits, Instant, IsoText, Null, Number, SomeTimes, Text, Time};
        match (self.min(other), self.max(other)) {
            (Null, kind) => kind,
            (low, high) if low == high => low,
            (Boolean, Number) | (Number, Digits) => Number,
            (Number, Time) | (Time, Instant | IsoText) => Time,
            (Number, Decimal) | (Decimal, Digits) => Decimal,
            (Instant, IsoText) => Instant,
            (low, high) if low.is_time_text() && high.is_text() => SomeTimes,
            (low, high) if low.is_text() && high.is_text() => Text,
            _ => Any,
        }
    }
}

/// The kind of a JSON value, and the types of the values in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueType {
    pub kind: Kind,
    members: BTreeMap<String, ValueType>,
    /// The type of an array's items, or of a map's values.
    items: Option<Box<ValueType>>,
}

impl ValueType {
    pub(crate) fn of(kind: Kind) -> ValueType {
        ValueType { kind, ..ValueType::default() }
    }

    /// Returns the type of a map with values of one kind.
    pub(crate) fn map_of(kind: Kind) -> ValueType {
        let items = Some(Box::new(ValueType::of(kind)));
        ValueType { kind: Kind::Json, items, ..ValueType::default() }
    }

    /// Widens the type to the values of a schema.
    pub(crate) fn add_declared(&mut self, data_type: &DataType) {
        let kind = match data_type {
            DataType::Boolean => Kind::Boolean,
            DataType::Int | DataType::Long | DataType::Float | DataType::Double => Kind::Number,
            DataType::Decimal(_) => Kind::Decimal,
            DataType::String | DataType::Bytes | DataType::Time => Kind::Text,
            DataType::Date => Kind::IsoText,
            DataType::Timestamp | DataType::LocalTimestamp => Kind::Instant,
            DataType::Any => Kind::Any,
            DataType::Union(branches) => {
                return branches.iter().for_each(|branch| self.add_declared(&branch.data_type));
            }
            DataType::Array(items) | DataType::Map(_, items) => {
                self.items.get_or_insert_default().add_declared(items);
                Kind::Json
            }
            DataType::Record(fields) => {
                for field in fields {
                    self.members.entry(field.name.clone()).or_default().add_declared(&field.data_type);
                }
                Kind::Json
            }
        };
        self.kind = self.kind.or(kind);
    }

    /// Widens the type to a sampled value.
    pub(crate) fn add_sample(&mut self, value: &serde_json::Value) {
        use serde_json::Value;
        let kind = match value {
            Value::Null => Kind::Null,
            Value::Bool(_) => Kind::Boolean,
            Value::Number(_) => Kind::Number,
            Value::String(text) => Kind::of_text(text),
            Value::Array(items) => {
                items.iter().for_each(|item| self.items.get_or_insert_default().add_sample(item));
                Kind::Json
            }
            Value::Object(members) => {
                for (name, member) in members {
                    if self.members.len() < MAX_FIELDS || self.members.contains_key(name) {
                        self.members.entry(name.clone()).or_default().add_sample(member);
                    }
                }
                Kind::Json
            }
        };
        self.kind = self.kind.or(kind);
    }

    pub(crate) fn member(&self, name: &str) -> Option<&ValueType> {
        self.members.get(name).or(self.items())
    }

    pub(crate) fn items(&self) -> Option<&ValueType> {
        self.items.as_deref()
    }

    /// Returns the type at a path. A step for which `is_branch` is true may name a branch of a union.
    pub(crate) fn at(&self, path: &[Step], is_branch: &dyn Fn(&str) -> bool) -> Option<&ValueType> {
        path.iter().try_fold(self, |parent, step| match step {
            Step::Member(name) => parent.member(name).or(is_branch(name).then_some(parent)),
            Step::Item(_) => parent.items(),
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn samples_give_the_kind_that_covers_them() {
        let mut root = ValueType::default();
        root.add_sample(&json!({"n": 1, "at": "2020-01-01", "zip": "01234", "code": 5, "list": [{"ok": true}]}));
        root.add_sample(&json!({"n": "2", "at": null, "zip": "N1", "code": "n/a"}));
        let kind = |path| root.at(&crate::json::parse_path(path).unwrap(), &|_| false).map(|found| found.kind);
        assert_eq!(
            ["n", "at", "zip", "code", "$.list[0].ok", "$.n.x"].map(kind),
            [Some(Kind::Number), Some(Kind::IsoText), Some(Kind::Text), Some(Kind::Any), Some(Kind::Boolean), None]
        );
    }
}
