//! Validates and normalizes the defaults of fields.

use serde_json::Value;

use super::Schema;
use super::text::{describe, non_finite};
use super::types::{Kind, Type, TypeId};
use crate::{InvalidSchema, MAX_DEPTH};

/// Maximum number of values that defaults expand to. A record's default takes the defaults of the fields that it omits,
/// so a small schema can describe a huge value.
pub(crate) const MAX_DEFAULT_VALUES: usize = 1_000_000;

/// Checks every default like Java's `Schema.isValidDefault`, except those in references.
pub(crate) fn validate(schema: &Schema) -> Result<(), InvalidSchema> {
    let mut validator = Validator { types: &schema.types, values: 0 };
    for owner in &schema.types[schema.first_own_type..] {
        let Kind::Record(record) = &owner.kind else { continue };
        for field in &record.fields {
            let Some(default) = &field.default else { continue };
            if !validator.is_valid(field.type_id, default, 0) {
                let reason = if validator.values > MAX_DEFAULT_VALUES {
                    format!("the defaults expand to more than {MAX_DEFAULT_VALUES} values")
                } else {
                    format!(
                        "{} is not a value of its type, {}",
                        describe(default),
                        schema.types[field.type_id].describe()
                    )
                };
                let field = &field.name;
                let owner = owner.describe();
                return Err(InvalidSchema(format!("invalid default for field {field} of {owner}: {reason}")));
            }
        }
    }
    Ok(())
}

struct Validator<'a> {
    types: &'a [Type],
    values: usize,
}

impl Validator<'_> {
    fn is_valid(&mut self, id: TypeId, value: &Value, depth: usize) -> bool {
        self.values += 1;
        if depth > MAX_DEPTH || self.values > MAX_DEFAULT_VALUES {
            return false;
        }
        match (&self.types[id].kind, value) {
            (Kind::Null, Value::Null)
            | (Kind::Boolean, Value::Bool(_))
            | (Kind::Float | Kind::Double, Value::Number(_))
            | (Kind::String | Kind::Bytes | Kind::Enum(_) | Kind::Fixed(_), Value::String(_)) => true,
            (Kind::Float | Kind::Double, Value::String(text)) => non_finite(text).is_some(),
            (Kind::Int, _) => value.as_i64().is_some_and(|number| i32::try_from(number).is_ok()),
            (Kind::Long, _) => value.is_i64(),
            (Kind::Array(inner), Value::Array(items)) => {
                items.iter().all(|item| self.is_valid(*inner, item, depth + 1))
            }
            (Kind::Map(inner), Value::Object(map)) => map.values().all(|item| self.is_valid(*inner, item, depth + 1)),
            (Kind::Union(branches), _) => branches.iter().any(|branch| self.is_valid(branch.type_id, value, depth)),
            (Kind::Record(record), Value::Object(map)) => record.fields.iter().all(|field| {
                let value = map.get(&field.name).or(field.default.as_ref());
                value.is_some_and(|value| self.is_valid(field.type_id, value, depth + 1))
            }),
            _ => false,
        }
    }
}

/// Returns a default with `1.0` in place of `1` wherever the type is a float or a double.
pub(crate) fn normalize(types: &[Type], id: TypeId, value: &Value) -> Value {
    match (&types[id].kind, value) {
        (Kind::Float | Kind::Double, Value::Number(number)) => number.as_f64().into(),
        (Kind::Union(branches), _) if !branches.is_empty() => normalize(types, branches[0].type_id, value),
        (Kind::Array(inner), Value::Array(items)) => items.iter().map(|item| normalize(types, *inner, item)).collect(),
        (Kind::Map(inner), Value::Object(map)) => {
            map.iter().map(|(key, item)| (key.clone(), normalize(types, *inner, item))).collect()
        }
        (Kind::Record(record), Value::Object(map)) => {
            let entry = |(key, item): (&String, &Value)| match record.field(key) {
                Some(field) => (key.clone(), normalize(types, field.type_id, item)),
                None => (key.clone(), item.clone()),
            };
            map.iter().map(entry).collect()
        }
        _ => value.clone(),
    }
}
