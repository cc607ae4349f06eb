//! Converts between MessagePack and JSON.

use jiff::Timestamp;
use logbus_model::base64_encode;
use logbus_schema::{MAX_DEPTH, Tag, Tags};
use rmp::{Marker, decode, encode};
use serde_json::Value;

use super::scalar::{write_float, write_json};

const TRUNCATED: &str = "it ends in the middle of a value";
/// The extension type of timestamps.
const TIMESTAMP: i8 = -1;

/// Returns whether the data starts like a map with names. Text, as in Avro, can pass for a map of small integers.
pub(crate) fn is_map(mut data: &[u8]) -> bool {
    decode::read_map_len(&mut data).is_ok() && decode::read_str_len(&mut data).is_ok()
}

/// Appends the data as JSON. It stops early, without an error, when `json` is longer than `max_length`.
pub(crate) fn to_json(data: &[u8], max_length: usize, json: &mut Vec<u8>, tags: &mut Tags) -> Result<(), &'static str> {
    let mut reader = Reader { rest: data, max_length, json, tags };
    match reader.value(0) {
        _ if reader.json.len() > max_length => Ok(()),
        Ok(()) if !reader.rest.is_empty() => Err("it has bytes after the end of the value"),
        result => result,
    }
}

struct Reader<'a> {
    rest: &'a [u8],
    max_length: usize,
    json: &'a mut Vec<u8>,
    tags: &'a mut Tags,
}

fn truncated<E>(_: E) -> &'static str {
    TRUNCATED
}

impl<'a> Reader<'a> {
    fn peek(&self) -> Result<Marker, &'static str> {
        self.rest.first().map(|byte| Marker::from_u8(*byte)).ok_or(TRUNCATED)
    }

    fn take(&mut self, length: u32) -> Result<&'a [u8], &'static str> {
        self.rest.split_off(..length as usize).ok_or(TRUNCATED)
    }

    fn value(&mut self, depth: usize) -> Result<(), &'static str> {
        if depth >= MAX_DEPTH || self.json.len() > self.max_length {
            return Err("it is nested too deeply");
        }
        let marker = self.peek()?;
        let rest = &mut self.rest;
        match marker {
            Marker::Reserved => return Err("it has the reserved type 0xc1"),
            Marker::Null => write_json(&decode::read_nil(rest).map_err(truncated)?, self.json),
            Marker::True | Marker::False => write_json(&decode::read_bool(rest).map_err(truncated)?, self.json),
            Marker::F32 => write_float(decode::read_f32(rest).map_err(truncated)?, self.json),
            Marker::F64 => write_float(decode::read_f64(rest).map_err(truncated)?, self.json),
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => {
                let length = decode::read_str_len(rest).map_err(truncated)?;
                let text = str::from_utf8(self.take(length)?).map_err(|_| "a string is not valid UTF-8")?;
                write_json(text, self.json);
            }
            Marker::Bin8 | Marker::Bin16 | Marker::Bin32 => {
                let length = decode::read_bin_len(rest).map_err(truncated)?;
                self.take(length).map(|bytes| self.bytes(bytes, Tag::Bytes))?;
            }
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => {
                let count = decode::read_array_len(rest).map_err(truncated)?;
                self.sequence(*b"[]", count, &|reader| reader.value(depth + 1))?;
            }
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => {
                let count = decode::read_map_len(rest).map_err(truncated)?;
                self.sequence(*b"{}", count, &|reader| reader.name(depth).and_then(|()| reader.value(depth + 1)))?;
            }
            _ if is_integer(marker) => write_json(&decode::read_int::<i128, _>(rest).map_err(truncated)?, self.json),
            _ => self.extension()?,
        }
        Ok(())
    }

    fn sequence(
        &mut self,
        [open, close]: [u8; 2],
        count: u32,
        item: &dyn Fn(&mut Self) -> Result<(), &'static str>,
    ) -> Result<(), &'static str> {
        self.json.push(open);
        for index in 0..count {
            self.json.extend((index > 0).then_some(b','));
            item(self)?;
        }
        self.json.push(close);
        Ok(())
    }

    fn name(&mut self, depth: usize) -> Result<(), &'static str> {
        let quote = match self.peek()? {
            Marker::FixStr(_) | Marker::Str8 | Marker::Str16 | Marker::Str32 => None,
            marker if is_integer(marker) || matches!(marker, Marker::Null | Marker::True | Marker::False) => Some(b'"'),
            _ => return Err("a map has a key that is neither a string nor an integer"),
        };
        self.json.extend(quote);
        self.value(depth)?;
        self.json.extend(quote.into_iter().chain(*b":"));
        Ok(())
    }

    fn bytes(&mut self, bytes: &[u8], tag: Tag) {
        self.tags.push(self.json.len(), tag);
        write_json(&base64_encode(bytes), self.json);
    }

    fn extension(&mut self) -> Result<(), &'static str> {
        let meta = decode::read_ext_meta(&mut self.rest).map_err(truncated)?;
        let data = self.take(meta.size)?;
        if let Some(time) = timestamp(data).filter(|_| meta.typeid == TIMESTAMP) {
            self.tags.push(self.json.len(), Tag::Timestamp);
            write_json(&time.to_string(), self.json);
        } else {
            self.json.extend(format!(r#"{{"extension":{},"data":"#, meta.typeid).bytes());
            self.bytes(data, Tag::Opaque);
            self.json.push(b'}');
        }
        Ok(())
    }
}

const fn is_integer(marker: Marker) -> bool {
    use Marker::{FixNeg, FixPos, I8, I16, I32, I64, U8, U16, U32, U64};
    matches!(marker, FixPos(_) | FixNeg(_) | U8 | U16 | U32 | U64 | I8 | I16 | I32 | I64)
}

fn timestamp(data: &[u8]) -> Option<Timestamp> {
    let number = |bytes: &[u8]| bytes.iter().fold(0_u64, |high, byte| high << 8 | u64::from(*byte));
    let (seconds, nanos) = match data.len() {
        4 => (number(data), 0),
        8 => (number(data) & ((1 << 34) - 1), number(data) >> 34),
        12 => (number(&data[4..]), number(&data[..4])),
        _ => return None,
    };
    Timestamp::new(seconds as i64, i32::try_from(nanos).ok()?).ok()
}

/// Encodes JSON with the shortest form of each value.
pub(crate) fn from_json(json: &[u8]) -> Result<Vec<u8>, String> {
    let value = serde_json::from_slice(json).map_err(|error| format!("invalid JSON: {error}"))?;
    let mut data = Vec::new();
    write(&value, &mut data).map(|()| data).ok_or_else(|| "the value is too large".to_owned())
}

fn write(value: &Value, out: &mut Vec<u8>) -> Option<()> {
    match value {
        Value::Null => encode::write_nil(out).ok(),
        Value::Bool(flag) => encode::write_bool(out, *flag).ok(),
        Value::Number(number) => match (number.as_u64(), number.as_i64()) {
            (Some(number), _) => encode::write_uint(out, number).ok().map(drop),
            (_, Some(number)) => encode::write_sint(out, number).ok().map(drop),
            _ => encode::write_f64(out, number.as_f64()?).ok(),
        },
        Value::String(text) => encode::write_str(out, text).ok(),
        Value::Array(items) => {
            encode::write_array_len(out, items.len().try_into().ok()?).ok()?;
            items.iter().try_for_each(|item| write(item, out))
        }
        Value::Object(members) => {
            encode::write_map_len(out, members.len().try_into().ok()?).ok()?;
            members
                .iter()
                .try_for_each(|(name, member)| encode::write_str(out, name).ok().and_then(|()| write(member, out)))
        }
    }
}
