//! Converts JSON in either style to a payload.

pub(crate) mod well_known;

use std::collections::{HashMap, HashSet};

use logbus_model::{SortRows as _, base64_decode};
use serde_json::Value;

use super::types::{Enum, Field, Integer, Message, Shape, Type, Types, WellKnown};
use super::wire;
use crate::{DataError, Literals, MAX_DEPTH};

pub(crate) fn encode(
    types: &Types,
    message: &Message,
    value: &Value,
    literals: &Literals<'_>,
    payload: &mut Vec<u8>,
) -> Result<(), DataError> {
    Encoder { types, literals, out: payload }.message(message, value, 0)
}

struct Encoder<'a> {
    types: &'a Types,
    literals: &'a Literals<'a>,
    out: &'a mut Vec<u8>,
}

/// Below, `depth` is the number of JSON objects and arrays around a value.
impl Encoder<'_> {
    fn message(&mut self, message: &Message, value: &Value, depth: usize) -> Result<(), DataError> {
        if let Some(kind) = message.well_known
            && self.well_known(kind, message, value, depth)?
        {
            return Ok(());
        }
        let object = value.as_object().ok_or_else(|| expected(&format!("an object ({})", message.name), value))?;
        self.members(message, &mut object.iter(), deeper(depth)?)
    }

    fn members(
        &mut self,
        message: &Message,
        members: &mut dyn Iterator<Item = (&String, &Value)>,
        depth: usize,
    ) -> Result<(), DataError> {
        let mut present = Vec::new();
        let mut oneofs = HashMap::new();
        for (name, value) in members {
            let fail = |reason: String| Err(DataError::new(reason).in_field(name));
            let Some(&index) = message.by_name.get(name) else {
                return fail(format!("message {} has no such field", message.name));
            };
            let field = &message.fields[index];
            if value.is_null() && !self.takes_null(field) {
                continue;
            }
            if let Some(other) = field.oneof.and_then(|oneof| oneofs.insert(oneof, name)) {
                return fail(format!("it is in the same oneof as {other}; set only one of them"));
            }
            present.push((index, name, value));
        }
        present.sort_by_key(|member| member.0);
        if let Some(pair) = present.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            return Err(DataError::new(format!("the field is also set as {}", pair[0].1)).in_field(pair[1].1));
        }
        let is_missing = |index: &&usize| present.binary_search_by_key(*index, |member| member.0).is_err();
        if let Some(&index) = message.required.iter().find(is_missing) {
            return Err(DataError::new("the required field is missing").in_field(&message.fields[index].name));
        }
        for (index, name, value) in present {
            self.field(&message.fields[index], value, depth).map_err(|error| error.in_field(name))?;
        }
        Ok(())
    }

    /// Returns whether `null` is a value of the field. Otherwise it means that the field is not set.
    fn takes_null(&self, field: &Field) -> bool {
        match (field.shape, field.kind) {
            (Shape::List | Shape::PackedList | Shape::Map, _) => false,
            (_, Type::Enum(index)) => self.types.enums[index].is_null,
            (_, Type::Message(index)) => self.types.messages[index].well_known == Some(WellKnown::Value),
            _ => false,
        }
    }

    fn field(&mut self, field: &Field, value: &Value, depth: usize) -> Result<(), DataError> {
        if let Some(entry) = self.types.map_entry(field) {
            return self.map(field.number, entry, value, depth);
        }
        if !matches!(field.shape, Shape::List | Shape::PackedList) {
            let start = self.out.len();
            if self.tagged(field, value, depth)? && field.shape == Shape::Implicit {
                self.out.truncate(start);
            }
            return Ok(());
        }
        let items = value.as_array().ok_or_else(|| expected("an array", value))?;
        let depth = deeper(depth)?;
        let is_packed = field.shape == Shape::PackedList && !items.is_empty();
        if is_packed {
            wire::put_tag(self.out, field.number, wire::LENGTH_DELIMITED);
        }
        let start = self.out.len();
        for (index, item) in items.iter().enumerate() {
            let written = if is_packed { self.scalar(field.kind, item) } else { self.tagged(field, item, depth) };
            written.map_err(|error| error.in_item(index))?;
        }
        if is_packed {
            wire::insert_length(self.out, start);
        }
        Ok(())
    }

    fn map(&mut self, number: u32, entry: (&Field, &Field), value: &Value, depth: usize) -> Result<(), DataError> {
        let object = value.as_object().ok_or_else(|| expected("an object", value))?;
        let depth = deeper(depth)?;
        let mut integer_keys = HashSet::new();
        for (name, value) in object {
            wire::put_tag(self.out, number, wire::LENGTH_DELIMITED);
            let start = self.out.len();
            let key = match (entry.0.kind, name.parse()) {
                (Type::Bool, Ok(key)) => Value::Bool(key),
                _ => Value::String(name.clone()),
            };
            let invalid_key = |reason| DataError::new(format!("invalid map key: {reason}")).in_field(name);
            self.tagged(entry.0, &key, depth).map_err(|error| invalid_key(error.reason))?;
            if matches!(entry.0.kind, Type::Integer(_)) && !integer_keys.insert(self.out[start..].to_vec()) {
                return Err(invalid_key("another key is the same number".into()));
            }
            self.tagged(entry.1, value, depth).map_err(|error| error.in_field(name))?;
            wire::insert_length(self.out, start);
        }
        Ok(())
    }

    /// Writes a tag and one value. Returns whether the value is a scalar's default.
    fn tagged(&mut self, field: &Field, value: &Value, depth: usize) -> Result<bool, DataError> {
        wire::put_tag(self.out, field.number, field.kind.wire_type());
        let (Type::Message(index) | Type::Group(index)) = field.kind else { return self.scalar(field.kind, value) };
        let start = self.out.len();
        self.message(&self.types.messages[index], value, depth)?;
        match field.kind {
            Type::Group(_) => wire::put_tag(self.out, field.number, wire::END_GROUP),
            _ => wire::insert_length(self.out, start),
        }
        Ok(false)
    }

    /// Writes a value that is not a message. Returns whether it is the default.
    fn scalar(&mut self, kind: Type, value: &Value) -> Result<bool, DataError> {
        let bits = match kind {
            Type::Double => float(value)?.to_bits(),
            Type::Float => single_precision(value)?.to_bits().into(),
            Type::Integer(kind) => integer(kind, value)?,
            Type::Bool => value.as_bool().ok_or_else(|| expected("true or false", value))?.into(),
            Type::Enum(index) => enum_number(&self.types.enums[index], value)?,
            Type::String => {
                let text = value.as_str().ok_or_else(|| expected("a string", value))?;
                wire::put_bytes(self.out, text.as_bytes());
                return Ok(text.is_empty());
            }
            Type::Bytes | Type::Message(_) | Type::Group(_) => {
                // The proto3 JSON mapping also allows the URL-safe alphabet.
                let bytes = value.as_str().and_then(|text| base64_decode(&text.replace('-', "+").replace('_', "/")));
                let bytes = bytes.ok_or_else(|| expected("a string in base64", value))?;
                wire::put_bytes(self.out, &bytes);
                return Ok(bytes.is_empty());
            }
        };
        match kind.wire_type() {
            wire::FIXED64 => self.out.extend(bits.to_le_bytes()),
            wire::FIXED32 => self.out.extend((bits as u32).to_le_bytes()),
            _ => wire::put_varint(self.out, bits),
        }
        Ok(bits == 0)
    }
}

fn deeper(depth: usize) -> Result<usize, DataError> {
    if depth >= MAX_DEPTH {
        return Err(DataError::new(format!("the value is nested more than {MAX_DEPTH} levels deep")));
    }
    Ok(depth + 1)
}

fn integer(kind: Integer, value: &Value) -> Result<u64, DataError> {
    let exact = match value {
        Value::Number(number) => number.as_i128(),
        Value::String(text) => text.parse().ok(),
        _ => None,
    };
    let number = match exact {
        Some(number) => number,
        None => {
            let whole = float(value).ok().filter(|number| number.fract() == 0.0);
            let whole = whole.ok_or_else(|| expected("an integer", value))?;
            // Beyond 2^53, such a number may have been rounded. That includes integers just below the 64-bit range.
            if whole.abs() > 2f64.powi(53) && kind.encode(whole as i128).is_some() {
                return Err(expected("an integer within range, without fraction or exponent", value));
            }
            whole as i128
        }
    };
    kind.encode(number).ok_or_else(|| out_of_range(value, &format!("{kind:?}").to_ascii_lowercase()))
}

fn float(value: &Value) -> Result<f64, DataError> {
    let number = match value.as_str() {
        Some("NaN") => Some(f64::NAN),
        Some("Infinity") => Some(f64::INFINITY),
        Some("-Infinity") => Some(f64::NEG_INFINITY),
        Some(text) => text.parse().ok().filter(|number: &f64| number.is_finite()),
        None => value.as_f64(),
    };
    number.ok_or_else(|| expected("a number", value))
}

fn single_precision(value: &Value) -> Result<f32, DataError> {
    let wide = float(value)?;
    // Rounding twice can miss the nearest float, but only from the exact middle between two, so the digits decide then.
    let is_midpoint = wide.to_bits() & 0x1fff_ffff == 0x1000_0000;
    let narrow = if is_midpoint { format!("{wide:e}").parse().unwrap_or(wide as f32) } else { wide as f32 };
    if narrow.is_infinite() && wide.is_finite() {
        return Err(out_of_range(value, "float"));
    }
    Ok(narrow)
}

fn enum_number(enumeration: &Enum, value: &Value) -> Result<u64, DataError> {
    match value {
        Value::Null if enumeration.is_null => Ok(0),
        Value::Number(_) => integer(Integer::Int32, value),
        Value::String(name) => match enumeration.numbers.get(name) {
            Some(&number) => Ok(i64::from(number) as u64),
            None => integer(Integer::Int32, value).map_err(|_| {
                let mut known: Vec<_> = enumeration.names.iter().collect();
                known.sort_rows();
                let names: Vec<&str> = known.iter().take(10).map(|(_, name)| &name[..]).collect();
                let more = if known.len() > names.len() { ", …" } else { "" };
                expected(&format!("a value of enum {} ({}{more})", enumeration.name, names.join(", ")), value)
            }),
        },
        _ => Err(expected(&format!("a value of enum {}", enumeration.name), value)),
    }
}

fn expected(what: &str, found: &Value) -> DataError {
    DataError::new(format!("expected {what}, found {}", describe(found)))
}

fn out_of_range(value: &Value, kind: &str) -> DataError {
    DataError::new(format!("{} is out of range for {kind}", describe(value)))
}

fn describe(value: &Value) -> String {
    match value {
        Value::Array(_) => "an array".into(),
        Value::Object(_) => "an object".into(),
        Value::String(text) if text.len() > 60 => format!("{:?}…", &text[..text.floor_char_boundary(60)]),
        scalar => scalar.to_string(),
    }
}
