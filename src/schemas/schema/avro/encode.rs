//! Converts a JSON value to Avro's binary encoding.

use logbus_model::{base64_decode, plural};
use serde_json::{Map, Value};

use super::decimal::{self, Decimal};
use super::defaults::MAX_DEFAULT_VALUES;
use super::logical::Logical;
use super::text::{self, describe, expected};
use super::types::{Branch, Field, Kind, Record, Type, TypeId};
use super::unions::{self, Choice};
use super::{Schema, time};
use crate::{DataError, JsonStyle, Literals, MAX_DEPTH, MAX_JSON_BYTES};

/// The ways in which JSON can represent a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notation {
    Readable,
    Standard,
    /// The default of a field: like `Standard`, but a union's value is bare, and a record may omit fields.
    Default,
}

type Encoded = Result<(), DataError>;

pub(crate) fn encode(
    schema: &Schema,
    value: &Value,
    literals: &Literals<'_>,
    style: JsonStyle,
    payload: &mut Vec<u8>,
) -> Encoded {
    let notation = match style {
        JsonStyle::Readable => Notation::Readable,
        JsonStyle::Standard => Notation::Standard,
    };
    let mut encoder = Encoder { types: &schema.types, literals, out: payload, default_values: 0, default_bytes: 0 };
    encoder.value(schema.root, value, notation, 0)
}

/// Encodes defaults, which share one limit.
#[derive(Default)]
pub(crate) struct Defaults {
    values: usize,
    bytes: usize,
}

impl Defaults {
    pub fn encode(&mut self, schema: &Schema, id: TypeId, default: &Value) -> Result<Vec<u8>, DataError> {
        let literals = &Literals::default();
        let mut payload = Vec::new();
        let mut encoder = Encoder {
            types: &schema.types,
            literals,
            out: &mut payload,
            default_values: self.values,
            default_bytes: self.bytes,
        };
        let encoded = encoder.value(id, default, Notation::Default, 0);
        (self.values, self.bytes) = (encoder.default_values, encoder.default_bytes);
        encoded.map(|()| payload)
    }
}

struct Encoder<'a> {
    literals: &'a Literals<'a>,
    types: &'a [Type],
    out: &'a mut Vec<u8>,
    /// The work spent on defaults, including the branches of unions that were tried in vain.
    default_values: usize,
    default_bytes: usize,
}

impl Encoder<'_> {
    fn value(&mut self, id: TypeId, value: &Value, notation: Notation, depth: usize) -> Encoded {
        if notation == Notation::Default {
            self.count_default(value.as_str().map_or(0, str::len))?;
        }
        let this = &self.types[id];
        match (&this.kind, value) {
            (Kind::Union(branches), _) if notation == Notation::Default => self.union_default(branches, value, depth),
            (Kind::Union(branches), _) => self.union(branches, value, notation, depth),
            (_, Value::Array(_) | Value::Object(_)) if depth >= MAX_DEPTH => {
                Err(DataError::new(format!("the value is nested more than {MAX_DEPTH} levels deep")))
            }
            (Kind::Record(record), Value::Object(object)) => self.record(this, record, object, notation, depth + 1),
            (Kind::Array(inner), Value::Array(items)) => {
                self.start_block(items.len());
                for (index, item) in items.iter().enumerate() {
                    self.value(*inner, item, notation, depth + 1).map_err(|error| error.in_item(index))?;
                }
                self.out.push(0);
                Ok(())
            }
            (Kind::Map(inner), Value::Object(entries)) => {
                self.start_block(entries.len());
                for (key, item) in entries {
                    if notation == Notation::Default {
                        self.count_default(key.len())?;
                    }
                    write_bytes(key.as_bytes(), self.out);
                    self.value(*inner, item, notation, depth + 1)
                        .map_err(|error| error.in_field(text::shorten(key)))?;
                }
                self.out.push(0);
                Ok(())
            }
            _ if notation == Notation::Readable
                && matches!(this.logical, Some(Logical::Decimal { .. } | Logical::BigDecimal)) =>
            {
                scalar(this, self.literals.exact(value), notation, self.out).map_err(DataError::new)
            }
            _ => scalar(this, value, notation, self.out).map_err(DataError::new),
        }
    }

    fn start_block(&mut self, count: usize) {
        if count > 0 {
            write_long(count as i64, self.out);
        }
    }

    fn count_default(&mut self, bytes: usize) -> Encoded {
        self.default_values += 1;
        self.default_bytes += bytes;
        if self.default_values > MAX_DEFAULT_VALUES || self.default_bytes > MAX_JSON_BYTES {
            let size = MAX_JSON_BYTES >> 20;
            return Err(DataError::new(format!("the defaults exceed {MAX_DEFAULT_VALUES} values or {size} MiB")));
        }
        Ok(())
    }

    fn record(
        &mut self,
        this: &Type,
        record: &Record,
        object: &Map<String, Value>,
        notation: Notation,
        depth: usize,
    ) -> Encoded {
        // This check comes first, because a misspelled name also makes a field look missing.
        if notation != Notation::Default
            && let Some(key) = object.keys().find(|key| !record.positions.contains_key(*key))
        {
            let absent =
                record.fields.iter().map(|field| field.name.as_str()).filter(|name| !object.contains_key(*name));
            let hint = match text::list(absent) {
                names if names.is_empty() => names,
                names => format!("; the fields without a value are {names}"),
            };
            return Err(
                DataError::new(format!("{} has no such field{hint}", this.describe())).in_field(text::shorten(key))
            );
        }
        record.fields.iter().try_for_each(|field| {
            self.field(field, object.get(&field.name), notation, depth).map_err(|error| error.in_field(&field.name))
        })
    }

    fn field(&mut self, field: &Field, value: Option<&Value>, notation: Notation, depth: usize) -> Encoded {
        match (value, &field.default, notation) {
            (Some(value), ..) => self.value(field.type_id, value, notation, depth),
            (None, _, Notation::Standard) => {
                Err(DataError::new("the field is missing; Avro's JSON encoding requires every field"))
            }
            (None, None, _) => Err(DataError::new("the field is missing, and has no default")),
            (None, Some(default), Notation::Default) => self.value(field.type_id, default, notation, depth),
            (None, Some(default), Notation::Readable) => {
                self.value(field.type_id, default, Notation::Default, depth).map_err(|error| {
                    DataError::new(format!("the field is missing, and its default cannot be used: {error}"))
                })
            }
        }
    }

    fn union(&mut self, branches: &[Branch], value: &Value, notation: Notation, depth: usize) -> Encoded {
        let only_entry = value.as_object().filter(|object| object.len() == 1).and_then(|object| object.iter().next());
        let choice = match only_entry {
            _ if notation == Notation::Readable || value.is_null() => unions::choose(self.types, branches, value),
            Some((name, _)) => unions::find_by_name(self.types, branches, name).map(Choice::Wrapped),
            None => None,
        };
        let (index, value) = match (choice, only_entry) {
            (Some(Choice::Bare(index)), _) => (index, value),
            (Some(Choice::Wrapped(index)), Some((_, inner))) => (index, inner),
            _ => return Err(self.no_branch(branches, value, notation)),
        };
        write_long(index as i64, self.out);
        self.value(branches[index].type_id, value, notation, depth)
    }

    /// Encodes a default as the first branch that it fits.
    fn union_default(&mut self, branches: &[Branch], value: &Value, depth: usize) -> Encoded {
        let start = self.out.len();
        for (index, branch) in branches.iter().enumerate() {
            write_long(index as i64, self.out);
            if self.value(branch.type_id, value, Notation::Default, depth).is_ok() {
                return Ok(());
            }
            self.out.truncate(start);
            self.count_default(0)?;
        }
        Err(self.no_branch(branches, value, Notation::Default))
    }

    fn no_branch(&self, branches: &[Branch], value: &Value, notation: Notation) -> DataError {
        let names = text::list(branches.iter().map(|branch| self.types[branch.type_id].branch_name()));
        let form = if notation == Notation::Standard { ", written as {\"type\": value} unless it is null" } else { "" };
        DataError::new(expected(&format!("a value of the union [{names}]{form}"), value))
    }
}

/// Encodes a value of a type that contains no other types. For any other type, returns the error that it does not fit.
pub(crate) fn scalar(this: &Type, value: &Value, notation: Notation, out: &mut Vec<u8>) -> Result<(), String> {
    let logical = this.logical.filter(|_| notation == Notation::Readable);
    match (&this.kind, value) {
        (Kind::Null, Value::Null) => {}
        (Kind::Null, _) => return Err(expected("null", value)),
        (Kind::Boolean, Value::Bool(flag)) => out.push(u8::from(*flag)),
        (Kind::Boolean, _) => return Err(expected("true or false", value)),
        (Kind::Int, _) => match i32::try_from(integer(value, logical, "an int")?) {
            Ok(number) => write_long(number.into(), out),
            Err(_) => return Err(format!("{} is out of range for an int", describe(value))),
        },
        (Kind::Long, _) => write_long(integer(value, logical, "a long")?, out),
        (Kind::Float, _) => out.extend(float(value)?.to_le_bytes()),
        (Kind::Double, _) => out.extend(double(value)?.to_le_bytes()),
        (Kind::String, Value::String(text)) => write_bytes(text.as_bytes(), out),
        (Kind::String, _) => return Err(expected("a string", value)),
        (Kind::Bytes, _) => write_bytes(&bytes(value, logical, notation)?, out),
        (Kind::Fixed(size), _) => {
            let bytes = bytes(value, logical, notation)?;
            if matches!(logical, Some(Logical::Decimal { .. })) && bytes.len() <= *size {
                out.resize(out.len() + size - bytes.len(), if decimal::is_negative(&bytes) { 0xff } else { 0 });
            } else if bytes.len() != *size {
                return Err(format!("expected {}, found {}", plural(size, "byte"), bytes.len()));
            }
            out.extend(bytes);
        }
        (Kind::Enum(enumeration), _) => match value.as_str().and_then(|symbol| enumeration.positions.get(symbol)) {
            Some(&index) => write_long(index as i64, out),
            None => {
                let symbols = text::list(enumeration.symbols.iter().map(String::as_str));
                return Err(expected(&format!("a symbol of {} ({symbols})", this.describe()), value));
            }
        },
        (Kind::Array(_), _) => return Err(expected("an array", value)),
        (Kind::Record(_) | Kind::Map(_) | Kind::Union(_), _) => {
            return Err(expected(&format!("an object for the {}", this.describe()), value));
        }
    }
    Ok(())
}

fn integer(value: &Value, logical: Option<Logical>, what: &str) -> Result<i64, String> {
    /// Above this size, a double cannot represent every integer.
    const MAX_EXACT: f64 = (1u64 << 53) as f64;
    match (value, value.as_i64(), value.as_f64(), logical) {
        (_, Some(number), ..) => Ok(number),
        (_, _, Some(number), _) if number.fract() == 0.0 && number.abs() < MAX_EXACT => Ok(number as i64),
        (_, _, Some(number), _) if number.abs() >= i64::MAX as f64 => {
            Err(format!("{value} is out of range for {what}"))
        }
        (Value::Number(_), ..) => Err(expected(&format!("{what} without a fraction or an exponent"), value)),
        (Value::String(text), _, _, Some(Logical::Temporal(temporal))) => temporal.parse(text),
        (.., Some(Logical::Temporal(temporal))) => Err(expected(temporal.example(), value)),
        _ => Err(expected(what, value)),
    }
}

fn double(value: &Value) -> Result<f64, String> {
    value.as_f64().or_else(|| text::non_finite(value.as_str()?)).ok_or_else(|| expected("a number", value))
}

fn float(value: &Value) -> Result<f32, String> {
    let wide = double(value)?;
    // The JSON parser has rounded once. If that ended halfway between two floats, only the digits can break the tie.
    let is_halfway = wide.to_bits() & 0x1fff_ffff == 0x1000_0000;
    let narrow = is_halfway.then(|| format!("{wide:e}").parse().ok()).flatten().unwrap_or(wide as f32);
    if narrow.is_infinite() && wide.is_finite() {
        return Err(format!("{value} is out of range for a float"));
    }
    Ok(narrow)
}

fn bytes(value: &Value, logical: Option<Logical>, notation: Notation) -> Result<Vec<u8>, String> {
    let text = value.as_str();
    let (bytes, what) = match logical {
        Some(Logical::Decimal { precision, scale }) => return Decimal::with_scale(value, precision, scale)?.unscaled(),
        Some(Logical::BigDecimal) => {
            let decimal = Decimal::from_json(value)?;
            let mut bytes = Vec::new();
            write_bytes(&decimal.unscaled()?, &mut bytes);
            write_long(decimal.scale, &mut bytes);
            return Ok(bytes);
        }
        Some(Logical::Uuid) => (text.and_then(|text| uuid::Uuid::try_parse(text).ok()).map(Vec::from), "a UUID"),
        Some(Logical::Duration) => (
            text.and_then(time::parse_duration).map(|parts| parts.map(u32::to_le_bytes).concat()),
            "a duration such as \"P1M2DT3.5S\"",
        ),
        _ if notation == Notation::Readable => (text.and_then(base64_decode), "bytes in base64"),
        _ => (
            text.and_then(|text| text.chars().map(|c| u8::try_from(c).ok()).collect()),
            "bytes as a string of the characters U+0000 to U+00FF",
        ),
    };
    bytes.ok_or_else(|| expected(what, value))
}

pub(crate) fn write_long(number: i64, out: &mut Vec<u8>) {
    let mut zigzag = ((number << 1) ^ (number >> 63)) as u64;
    while zigzag >= 0x80 {
        out.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    out.push(zigzag as u8);
}

pub(crate) fn write_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    write_long(bytes.len() as i64, out);
    out.extend_from_slice(bytes);
}
