//! Converts a payload to JSON. Fields are written in the order of their numbers, and maps in the order of their keys.

mod well_known;

use std::collections::HashMap;

use logbus_model::base64_encode;
use serde::Serialize;

use super::types::{Field, Message, Shape, Type, Types};
use super::wire::{self, Raw, Reader};
use crate::{DataError, Fidelity, JsonStyle, MAX_DEPTH, MAX_JSON_BYTES, Output, Tag, Tags};

/// Maximum number of fields that a payload can have, over all its messages. A packed list counts as one.
const MAX_FIELDS: usize = 4_000_000;

/// Whether a payload has only fields that its message declares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fit {
    Exact,
    SkippedUnknownFields,
}

pub(crate) fn decode(
    types: &Types,
    message: &Message,
    payload: &[u8],
    Output { style, max_bytes }: Output,
    json: &mut Vec<u8>,
    tags: &mut Tags,
) -> Result<(Fit, Fidelity), DataError> {
    let max_length = json.len() + max_bytes;
    let mut decoder = Decoder {
        types,
        style,
        json,
        tags,
        max_length,
        max_bytes,
        depth: 0,
        fields: 0,
        fit: Fit::Exact,
        fidelity: Fidelity::Complete,
    };
    let occurrences = decoder.split(message, [payload].into_iter())?;
    decoder.message(message, &occurrences)?;
    decoder.check_room(0)?;
    Ok((decoder.fit, decoder.fidelity))
}

/// A value on the wire, with the index of its field. A field can occur any number of times, in any order.
#[derive(Clone, Copy)]
struct Occurrence<'a> {
    field: usize,
    raw: Raw<'a>,
}

/// Returns the occurrences of one field among those of a message.
fn of_field<'s, 'a>(occurrences: &'s [Occurrence<'a>], field: usize) -> &'s [Occurrence<'a>] {
    let rest = &occurrences[occurrences.partition_point(|occurrence| occurrence.field < field)..];
    &rest[..rest.partition_point(|occurrence| occurrence.field == field)]
}

/// Returns the value of a scalar field: the last one wins.
fn last<'a>(occurrences: &[Occurrence<'a>]) -> Raw<'a> {
    occurrences.last().map_or(Raw::DEFAULT, |occurrence| occurrence.raw)
}

fn utf8(bytes: &[u8]) -> Result<&str, DataError> {
    std::str::from_utf8(bytes).map_err(|_| DataError::new("the string is not valid UTF-8"))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum MapKey<'a> {
    Integer(i128),
    Text(&'a str),
}

struct Decoder<'a> {
    types: &'a Types,
    style: JsonStyle,
    json: &'a mut Vec<u8>,
    tags: &'a mut Tags,
    max_length: usize,
    max_bytes: usize,
    /// The number of open JSON objects and arrays.
    depth: usize,
    fields: usize,
    fit: Fit,
    fidelity: Fidelity,
}

impl Decoder<'_> {
    /// Splits a message into its fields, sorted by number. A message that occurs in several parts is merged.
    fn split<'p>(
        &mut self,
        message: &Message,
        parts: impl Iterator<Item = &'p [u8]>,
    ) -> Result<Vec<Occurrence<'p>>, DataError> {
        let mut occurrences = Vec::with_capacity(message.fields.len().min(32));
        let mut in_oneofs = 0;
        for part in parts {
            let mut reader = Reader(part);
            while !reader.0.is_empty() {
                let (number, wire_type) = reader.tag()?;
                let raw = if wire_type == wire::START_GROUP { reader.group(number) } else { reader.value(wire_type) };
                let Some(index) = message.index_of(number) else {
                    raw?;
                    self.fit = Fit::SkippedUnknownFields;
                    continue;
                };
                let field = &message.fields[index];
                let raw = check_wire_type(field, wire_type).and(raw).map_err(|error| error.in_field(&field.name))?;
                self.fields += 1;
                if self.fields > MAX_FIELDS {
                    return Err(DataError::new(format!("the payload has more than {MAX_FIELDS} fields")));
                }
                // The list of occurrences takes more memory than their JSON, so a lower limit also bounds it.
                if self.fields > self.max_bytes / (MAX_JSON_BYTES / MAX_FIELDS) {
                    return Err(DataError::too_large("list of fields", self.max_bytes));
                }
                in_oneofs += usize::from(field.oneof.is_some());
                occurrences.push(Occurrence { field: index, raw });
            }
        }
        if in_oneofs > 1 {
            drop_replaced_oneof_members(message, &mut occurrences);
        }
        if !occurrences.is_sorted_by_key(|occurrence| occurrence.field) {
            occurrences.sort_by_key(|occurrence| occurrence.field);
        }
        Ok(occurrences)
    }

    fn message(&mut self, message: &Message, occurrences: &[Occurrence<'_>]) -> Result<(), DataError> {
        if let Some(kind) = message.well_known
            && self.well_known(kind, message, occurrences)?
        {
            return Ok(());
        }
        self.open(b'{')?;
        self.members(message, occurrences)?;
        self.close(b'}');
        Ok(())
    }

    fn members(&mut self, message: &Message, occurrences: &[Occurrence<'_>]) -> Result<(), DataError> {
        let mut always = message.always_printed.iter().copied().peekable();
        for present in occurrences.chunk_by(|a, b| a.field == b.field) {
            let index = present[0].field;
            while let Some(absent) = always.next_if(|&other| other < index) {
                self.member(&message.fields[absent], &[])?;
            }
            always.next_if_eq(&index);
            self.member(&message.fields[index], present)?;
        }
        always.try_for_each(|absent| self.member(&message.fields[absent], &[]))
    }

    fn member(&mut self, field: &Field, occurrences: &[Occurrence<'_>]) -> Result<(), DataError> {
        self.separate()?;
        self.put(if self.style == JsonStyle::Readable { &field.readable_key } else { &field.standard_key });
        self.field(field, occurrences).map_err(|error| error.in_field(&field.name))
    }

    fn field(&mut self, field: &Field, occurrences: &[Occurrence<'_>]) -> Result<(), DataError> {
        match field.shape {
            Shape::Implicit | Shape::Optional | Shape::Required => self.single(field.kind, occurrences),
            Shape::List | Shape::PackedList => self.list(field.kind, occurrences),
            Shape::Map => self.map(field, occurrences),
        }
    }

    fn single(&mut self, kind: Type, occurrences: &[Occurrence<'_>]) -> Result<(), DataError> {
        let (Type::Message(index) | Type::Group(index)) = kind else {
            return self.scalar(kind, occurrences.last().map(|occurrence| occurrence.raw));
        };
        let message = &self.types.messages[index];
        let inner = self.split(message, occurrences.iter().map(|occurrence| occurrence.raw.bytes))?;
        self.message(message, &inner)
    }

    fn list(&mut self, kind: Type, occurrences: &[Occurrence<'_>]) -> Result<(), DataError> {
        self.open(b'[')?;
        let mut index = 0;
        for occurrence in occurrences {
            if occurrence.raw.wire_type == kind.wire_type() {
                self.separate()?;
                self.single(kind, &[*occurrence]).map_err(|error| error.in_item(index))?;
                index += 1;
                continue;
            }
            let mut packed = Reader(occurrence.raw.bytes);
            while !packed.0.is_empty() {
                self.separate()?;
                let raw = packed.value(kind.wire_type()).map_err(|error| error.in_item(index))?;
                self.scalar(kind, Some(raw))?;
                index += 1;
            }
        }
        self.close(b']');
        Ok(())
    }

    fn map(&mut self, field: &Field, occurrences: &[Occurrence<'_>]) -> Result<(), DataError> {
        let (Some((key_field, value_field)), Type::Message(entry)) = (self.types.map_entry(field), field.kind) else {
            return self.list(field.kind, occurrences);
        };
        let mut entries = Vec::with_capacity(occurrences.len());
        // In reverse, so that the last entry of a key is the one that is kept.
        for occurrence in occurrences.iter().rev() {
            let parts = self.split(&self.types.messages[entry], [occurrence.raw.bytes].into_iter())?;
            let raw = last(of_field(&parts, 0));
            let key = match key_field.kind {
                Type::Integer(integer) => MapKey::Integer(integer.decode(raw.bits)),
                Type::Bool => MapKey::Text(if raw.bits == 0 { "false" } else { "true" }),
                _ => MapKey::Text(utf8(raw.bytes)?),
            };
            entries.push((key, parts));
        }
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        entries.dedup_by(|a, b| a.0 == b.0);
        self.open(b'{')?;
        for (key, parts) in &entries {
            let digits;
            let key = match *key {
                MapKey::Text(text) => text,
                MapKey::Integer(number) => {
                    digits = number.to_string();
                    &digits
                }
            };
            self.separate()?;
            self.string(key)?;
            self.json.push(b':');
            self.single(value_field.kind, of_field(parts, 1)).map_err(|error| error.in_field(key))?;
        }
        self.close(b'}');
        Ok(())
    }

    /// Writes a value that is not a message, or the default if it is absent.
    fn scalar(&mut self, kind: Type, present: Option<Raw<'_>>) -> Result<(), DataError> {
        let raw = present.unwrap_or(Raw::DEFAULT);
        match kind {
            Type::Double => self.float(f64::from_bits(raw.bits)),
            Type::Float => self.float(f32::from_bits(raw.bits as u32)),
            Type::Integer(integer) => {
                let quote = if self.style == JsonStyle::Standard && integer.is_64_bit() { "\"" } else { "" };
                self.put(quote);
                match integer.decode(raw.bits) {
                    value if integer.is_signed() => self.serialize(value as i64),
                    value => self.serialize(value as u64),
                }
                self.put(quote);
            }
            Type::Bool => self.serialize(raw.bits != 0),
            Type::String => self.string(utf8(raw.bytes)?)?,
            Type::Enum(index) => {
                let enumeration = &self.types.enums[index];
                let number = present.map_or(enumeration.default, |raw| raw.bits as i32);
                match enumeration.names.get(&number) {
                    Some(_) if enumeration.is_null => self.put("null"),
                    Some(name) => self.serialize(name),
                    None => self.serialize(number),
                }
            }
            Type::Bytes | Type::Message(_) | Type::Group(_) => self.bytes(raw.bytes, Tag::Bytes)?,
        }
        Ok(())
    }

    fn bytes(&mut self, bytes: &[u8], tag: Tag) -> Result<(), DataError> {
        self.check_room(bytes.len() / 3 * 4)?;
        self.tags.push(self.json.len(), tag);
        self.serialize(base64_encode(bytes));
        Ok(())
    }

    fn float(&mut self, value: impl Into<f64> + Serialize + Copy) {
        match value.into() {
            f64::INFINITY => self.put("\"Infinity\""),
            f64::NEG_INFINITY => self.put("\"-Infinity\""),
            wide if wide.is_nan() => self.put("\"NaN\""),
            _ => self.serialize(value),
        }
    }

    fn string(&mut self, text: &str) -> Result<(), DataError> {
        // An escape takes up to six bytes, which are counted only if they could matter.
        if self.check_room(text.len().saturating_mul(6)).is_err() {
            let escaped = text.bytes().map(|byte| match byte {
                b'"' | b'\\' | b'\n' | b'\r' | b'\t' | 8 | 12 => 2,
                0..0x20 => 6,
                _ => 1,
            });
            self.check_room(escaped.sum())?;
        }
        self.serialize(text);
        Ok(())
    }

    fn serialize(&mut self, value: impl Serialize) {
        serde_json::to_writer(&mut *self.json, &value).expect("a scalar can be written to memory");
    }

    fn put(&mut self, text: &str) {
        self.json.extend_from_slice(text.as_bytes());
    }

    fn open(&mut self, bracket: u8) -> Result<(), DataError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(DataError::new(format!("the value is nested more than {MAX_DEPTH} levels deep")));
        }
        self.json.push(bracket);
        Ok(())
    }

    fn close(&mut self, bracket: u8) {
        self.depth -= 1;
        self.json.push(bracket);
    }

    /// Starts the next member of an object or an array.
    fn separate(&mut self) -> Result<(), DataError> {
        if !matches!(self.json.last(), Some(b'{' | b'[')) {
            self.json.push(b',');
        }
        self.check_room(0)
    }

    fn check_room(&self, bytes: usize) -> Result<(), DataError> {
        if self.json.len().saturating_add(bytes) > self.max_length {
            return Err(DataError::too_large("JSON", self.max_bytes));
        }
        Ok(())
    }
}

/// Other decoders skip such a field, but then a record that was written with another schema would look empty.
fn check_wire_type(field: &Field, found: u8) -> Result<(), DataError> {
    let expected = field.kind.wire_type();
    let is_list = matches!(field.shape, Shape::List | Shape::PackedList);
    if found == expected || (found == wire::LENGTH_DELIMITED && is_list && field.kind.can_be_packed()) {
        return Ok(());
    }
    let name = |wire_type: u8| {
        let names = ["a varint", "a 64-bit value", "a length-delimited value", "a group", "the end of a group"];
        names.into_iter().chain(["a 32-bit value"]).nth(wire_type.into()).unwrap_or("an invalid wire type")
    };
    Err(DataError::new(format!("expected {}, found {}", name(expected), name(found))))
}

/// Keeps, of each oneof, the occurrences since its member last changed.
fn drop_replaced_oneof_members(message: &Message, occurrences: &mut Vec<Occurrence<'_>>) {
    let mut winners: HashMap<usize, Option<usize>> = HashMap::new();
    occurrences.reverse();
    occurrences.retain(|occurrence| {
        let Some(oneof) = message.fields[occurrence.field].oneof else { return true };
        let winner = winners.entry(oneof).or_insert(Some(occurrence.field));
        *winner = winner.filter(|&field| field == occurrence.field);
        winner.is_some()
    });
    occurrences.reverse();
}
