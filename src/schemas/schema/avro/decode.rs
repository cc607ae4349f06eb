//! Converts Avro's binary encoding directly to JSON text.

use logbus_model::{base64_encode, plural};

use super::logical::Logical;
use super::types::{Branch, Kind, Record, Type, TypeId, Wrap};
use super::unions::{self, Choice};
use super::{Schema, decimal, text, time};
use crate::{DataError, JsonStyle, MAX_DEPTH, Output, Tag, Tags};

/// Maximum number of array items that take no bytes, such as nulls. The size of the payload does not limit them.
const MAX_EMPTY_ITEMS: u64 = 1_000_000;

/// The error is boxed to keep the results of the hot path in registers.
type Decoded<T = ()> = Result<T, Box<DataError>>;

pub(crate) fn decode(
    schema: &Schema,
    root: TypeId,
    payload: &[u8],
    Output { style, max_bytes }: Output,
    json: &mut Vec<u8>,
    tags: &mut Tags,
) -> Result<(), DataError> {
    let mut decoder = Decoder {
        types: &schema.types,
        input: Input(payload),
        is_readable: style == JsonStyle::Readable,
        max_length: json.len() + max_bytes,
        max_bytes,
        empty_items: 0,
        out: json,
        tags,
    };
    decoder.value(root, 0).and_then(|()| decoder.check_room(0)).map_err(|error| *error)?;
    match decoder.input.0.len() {
        0 => Ok(()),
        rest => Err(DataError::new(format!(
            "the payload has {} after the end of the value; it may have been written with another schema",
            plural(rest, "byte")
        ))),
    }
}

#[cold]
fn error(reason: impl Into<String>) -> Box<DataError> {
    Box::new(DataError::new(reason))
}

#[cold]
fn too_large(max_bytes: usize) -> Box<DataError> {
    error(DataError::too_large("value", max_bytes).reason + " as JSON")
}

#[cold]
fn truncated() -> Box<DataError> {
    error("the payload ends in the middle of the value")
}

/// The rest of a payload.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, length: usize) -> Decoded<&'a [u8]> {
        self.0.split_off(..length).ok_or_else(truncated)
    }

    fn array<const N: usize>(&mut self) -> Decoded<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk().ok_or_else(truncated)?;
        self.0 = rest;
        Ok(*bytes)
    }

    fn long(&mut self) -> Decoded<i64> {
        let mut zigzag = 0u64;
        for (index, &byte) in self.0.iter().enumerate() {
            if index == 9 && byte > 1 {
                return Err(error("a number has more than 64 bits"));
            }
            zigzag |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                self.0 = &self.0[index + 1..];
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        Err(truncated())
    }

    fn int(&mut self) -> Decoded<i64> {
        let number = self.long()?;
        i32::try_from(number).map(i64::from).map_err(|_| error(format!("{number} is out of range for an int")))
    }

    fn length(&mut self) -> Decoded<usize> {
        let length = self.long()?;
        usize::try_from(length).map_err(|_| error(format!("the length {length} is negative")))
    }

    fn bytes(&mut self) -> Decoded<&'a [u8]> {
        let length = self.length()?;
        self.take(length)
    }

    fn string(&mut self) -> Decoded<&'a str> {
        str::from_utf8(self.bytes()?).map_err(|_| error("the string is not valid UTF-8"))
    }

    fn index(&mut self, count: usize, what: &str) -> Decoded<usize> {
        let index = self.long()?;
        let valid = usize::try_from(index).ok().filter(|&index| index < count);
        valid.ok_or_else(|| error(format!("the {what} index is {index}, but the schema has only {count}")))
    }

    /// Reads the header of a block of an array or a map, and returns the number of items.
    fn block(&mut self) -> Decoded<u64> {
        let count = self.long()?;
        if count < 0 {
            // The size in bytes is only needed to skip the block.
            self.length()?;
        }
        Ok(count.unsigned_abs())
    }
}

struct Decoder<'a> {
    types: &'a [Type],
    input: Input<'a>,
    is_readable: bool,
    out: &'a mut Vec<u8>,
    tags: &'a mut Tags,
    max_length: usize,
    max_bytes: usize,
    empty_items: u64,
}

impl<'a> Decoder<'a> {
    /// Decodes a value that is inside `depth` JSON arrays and objects.
    fn value(&mut self, id: TypeId, depth: usize) -> Decoded {
        let this = &self.types[id];
        let logical = if self.is_readable { this.logical } else { None };
        match &this.kind {
            Kind::Null => self.out.extend_from_slice(b"null"),
            Kind::Boolean => match self.input.array()? {
                [0] => self.out.extend_from_slice(b"false"),
                [1] => self.out.extend_from_slice(b"true"),
                [byte] => return Err(error(format!("a boolean must be 0 or 1, not {byte}"))),
            },
            Kind::Int => self.input.int().map(|number| self.integer(number, logical))?,
            Kind::Long => self.input.long().map(|number| self.integer(number, logical))?,
            Kind::Float => self.input.array().and_then(|bytes| self.float(f32::from_le_bytes(bytes)))?,
            Kind::Double => self.input.array().and_then(|bytes| self.float(f64::from_le_bytes(bytes)))?,
            Kind::String => self.input.string().and_then(|text| self.string(text))?,
            Kind::Bytes => self.input.bytes().and_then(|bytes| self.bytes(bytes, logical))?,
            Kind::Fixed(size) => self.input.take(*size).and_then(|bytes| self.bytes(bytes, logical))?,
            Kind::Enum(enumeration) => {
                let index = self.input.index(enumeration.symbols.len(), "enum symbol")?;
                self.name(&enumeration.symbols[index]);
            }
            Kind::Union(branches) => self.union(branches, depth)?,
            Kind::Record(record) => self.record(record, deeper(depth)?)?,
            Kind::Array(items) => self.array(*items, deeper(depth)?)?,
            Kind::Map(values) => self.map(*values, deeper(depth)?, None)?,
        }
        Ok(())
    }

    fn check_room(&self, length: usize) -> Decoded {
        if self.out.len() + length > self.max_length {
            return Err(too_large(self.max_bytes));
        }
        Ok(())
    }

    fn integer(&mut self, number: i64, logical: Option<Logical>) {
        let start = self.out.len();
        match logical {
            Some(Logical::Temporal(temporal)) if temporal.write(number, self.out).is_some() => {
                self.tags.push(start, temporal.tag())
            }
            _ => text::write_integer(number, self.out),
        }
    }

    fn float(&mut self, number: impl text::Float) -> Decoded {
        match number.into() {
            f64::INFINITY => self.name("Infinity"),
            f64::NEG_INFINITY => self.name("-Infinity"),
            wide if wide.is_nan() => self.name("NaN"),
            _ if self.is_readable => {
                serde_json::to_writer(&mut *self.out, &number).map_err(|cause| error(cause.to_string()))?;
            }
            _ => self.out.extend_from_slice(text::java_float(number).as_bytes()),
        }
        Ok(())
    }

    /// Writes a string that needs no escaping.
    fn name(&mut self, name: &str) {
        self.out.push(b'"');
        self.out.extend_from_slice(name.as_bytes());
        self.out.push(b'"');
    }

    fn string(&mut self, text: &str) -> Decoded {
        self.check_room(text.len())?;
        if self.is_readable {
            text::write_string(text, self.out);
        } else {
            text::write_java_string(text, self.out);
        }
        Ok(())
    }

    fn bytes(&mut self, bytes: &[u8], logical: Option<Logical>) -> Decoded {
        self.check_room(bytes.len())?;
        let mut input = Input(bytes);
        match logical {
            Some(Logical::Decimal { scale, .. }) => {
                self.tags.push(self.out.len(), Tag::Decimal);
                decimal::write(bytes, scale as i64, self.out).map_err(error)?;
            }
            Some(Logical::BigDecimal) => {
                self.tags.push(self.out.len(), Tag::Decimal);
                decimal::write(input.bytes()?, input.int()?, self.out).map_err(error)?;
                if !input.0.is_empty() {
                    return Err(error("the big-decimal has bytes after its scale"));
                }
            }
            Some(Logical::Uuid) => {
                self.name(uuid::Uuid::from_bytes(input.array()?).hyphenated().encode_lower(&mut [0; 36]));
            }
            Some(Logical::Duration) => {
                let parts = [input.array()?, input.array()?, input.array()?];
                self.name(&time::format_duration(parts.map(u32::from_le_bytes)));
            }
            _ if self.is_readable => {
                self.tags.push(self.out.len(), Tag::Bytes);
                self.name(&base64_encode(bytes));
            }
            _ => text::write_string(&bytes.iter().copied().map(char::from).collect::<String>(), self.out),
        }
        Ok(())
    }

    fn record(&mut self, record: &Record, depth: usize) -> Decoded {
        self.out.push(b'{');
        for field in &record.fields {
            self.check_room(0)?;
            self.name(&field.name);
            self.out.push(b':');
            self.value(field.type_id, depth).map_err(|error| error.in_field(&field.name))?;
            self.out.push(b',');
        }
        self.close(b'}');
        Ok(())
    }

    fn array(&mut self, items: TypeId, depth: usize) -> Decoded {
        self.out.push(b'[');
        let mut index = 0;
        while let count @ 1.. = self.input.block()? {
            let remaining = self.input.0.len();
            for in_block in 0..count {
                self.check_room(0)?;
                self.value(items, depth).map_err(|error| error.in_item(index))?;
                self.out.push(b',');
                index += 1;
                if in_block == 0 && self.input.0.len() == remaining {
                    self.empty_items += count;
                    if self.empty_items > MAX_EMPTY_ITEMS {
                        return Err(error(format!("the value has more than {MAX_EMPTY_ITEMS} items of zero bytes")));
                    }
                }
            }
        }
        self.close(b']');
        Ok(())
    }

    fn map(&mut self, values: TypeId, depth: usize, mut keys: Option<&mut Vec<&'a str>>) -> Decoded {
        self.out.push(b'{');
        while let count @ 1.. = self.input.block()? {
            for _ in 0..count {
                let key = self.input.string()?;
                if let Some(keys) = &mut keys {
                    keys.push(key);
                }
                self.string(key)?;
                self.out.push(b':');
                self.value(values, depth).map_err(|error| error.in_field(text::shorten(key)))?;
                self.out.push(b',');
            }
        }
        self.close(b'}');
        Ok(())
    }

    /// Ends an array or an object, in place of the comma after its last item.
    fn close(&mut self, bracket: u8) {
        self.out.pop_if(|last| *last == b',');
        self.out.push(bracket);
    }

    fn union(&mut self, branches: &[Branch], depth: usize) -> Decoded {
        let index = self.input.index(branches.len(), "union branch")?;
        let Branch { type_id, wrap } = branches[index];
        let branch = &self.types[type_id];
        let wrap = match branch.kind {
            _ if self.is_readable => wrap,
            Kind::Null => Wrap::Never,
            _ => Wrap::Always,
        };
        match wrap {
            Wrap::Never => return self.value(type_id, depth),
            Wrap::Always => {
                self.tags.push(self.out.len(), Tag::Wrapper);
                self.open_wrapper(branch);
                self.value(type_id, deeper(depth)?)?;
            }
            Wrap::IfAmbiguous => {
                let start = self.out.len();
                if self.bare_value(branches, type_id, depth)? == Some(Choice::Bare(index)) {
                    return Ok(());
                }
                let length = self.out.len() - start;
                self.open_wrapper(branch);
                self.out[start..].rotate_left(length);
                self.tags.insert_wrapper(start, self.out.len() - start - length);
            }
        }
        self.out.push(b'}');
        Ok(())
    }

    fn open_wrapper(&mut self, branch: &Type) {
        self.out.push(b'{');
        text::write_string(branch.branch_name(), self.out);
        self.out.push(b':');
    }

    /// Decodes a scalar or a map, and returns the branch that the encoder would choose for it.
    fn bare_value(&mut self, branches: &[Branch], id: TypeId, depth: usize) -> Decoded<Option<Choice>> {
        if let Kind::Map(values) = self.types[id].kind {
            let mut keys = Vec::new();
            // One level is for the wrapper, which may follow.
            self.map(values, deeper(depth + 1)?, Some(&mut keys))?;
            keys.sort_unstable();
            keys.dedup();
            return Ok(unions::choose_by_keys(self.types, branches, &keys));
        }
        let start = self.out.len();
        self.value(id, depth)?;
        let scalar = serde_json::from_slice(&self.out[start..]).map_err(|cause| error(cause.to_string()))?;
        Ok(unions::choose(self.types, branches, &scalar))
    }
}

fn deeper(depth: usize) -> Decoded<usize> {
    if depth >= MAX_DEPTH {
        return Err(error(format!("the value is nested more than {MAX_DEPTH} levels deep")));
    }
    Ok(depth + 1)
}
