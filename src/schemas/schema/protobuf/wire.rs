//! The wire format: tags, varints and lengths.

use crate::DataError;

pub(crate) const VARINT: u8 = 0;
pub(crate) const FIXED64: u8 = 1;
pub(crate) const LENGTH_DELIMITED: u8 = 2;
pub(crate) const START_GROUP: u8 = 3;
pub(crate) const END_GROUP: u8 = 4;
pub(crate) const FIXED32: u8 = 5;

pub(crate) const MAX_FIELD_NUMBER: i32 = (1 << 29) - 1;

/// A field's value, before its type is applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Raw<'a> {
    pub wire_type: u8,
    /// The value of a varint or of a fixed-width number.
    pub bits: u64,
    /// The content of a length-delimited value or of a group.
    pub bytes: &'a [u8],
}

impl Raw<'_> {
    /// The value that an absent field of any type has.
    pub const DEFAULT: Raw<'static> = Raw { wire_type: VARINT, bits: 0, bytes: &[] };
}

/// The unread part of a message.
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads the number and the value of the next field.
    pub fn field(&mut self) -> Result<Option<(u32, Raw<'a>)>, DataError> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let (number, wire_type) = self.tag()?;
        let raw = if wire_type == START_GROUP { self.group(number) } else { self.value(wire_type) };
        raw.map(|raw| Some((number, raw)))
    }

    /// Reads the number and the wire type of the next field.
    pub fn tag(&mut self) -> Result<(u32, u8), DataError> {
        let tag = self.varint()?;
        match u32::try_from(tag) {
            Ok(tag) if tag >> 3 != 0 => Ok((tag >> 3, (tag & 7) as u8)),
            _ => Err(DataError::new(format!("{} is not a valid field number", tag >> 3))),
        }
    }

    /// Reads a value that is not a group.
    pub fn value(&mut self, wire_type: u8) -> Result<Raw<'a>, DataError> {
        let little_endian = |bytes: &[u8]| bytes.iter().rev().fold(0, |bits, &byte| bits << 8 | u64::from(byte));
        let (bits, bytes) = match wire_type {
            VARINT => (self.varint()?, &[][..]),
            FIXED64 => (little_endian(self.take(8)?), &[][..]),
            FIXED32 => (little_endian(self.take(4)?), &[][..]),
            LENGTH_DELIMITED => {
                let length = self.varint()?;
                (0, self.take(length)?)
            }
            END_GROUP => return Err(DataError::new("a group ends that has not started")),
            _ => return Err(DataError::new(format!("{wire_type} is not a valid wire type"))),
        };
        Ok(Raw { wire_type, bits, bytes })
    }

    /// Reads the content of a group, and its end tag.
    pub fn group(&mut self, number: u32) -> Result<Raw<'a>, DataError> {
        let start = self.0;
        let mut depth = 0usize;
        loop {
            let bytes = &start[..start.len() - self.0.len()];
            match self.tag()? {
                (_, START_GROUP) => depth += 1,
                (_, END_GROUP) if depth > 0 => depth -= 1,
                (end, END_GROUP) if end == number => return Ok(Raw { wire_type: START_GROUP, bits: 0, bytes }),
                (_, wire_type) => _ = self.value(wire_type)?,
            }
        }
    }

    fn varint(&mut self) -> Result<u64, DataError> {
        let mut value = 0;
        for (index, &byte) in self.0.iter().take(10).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * index);
            if byte < 0x80 {
                self.0 = &self.0[index + 1..];
                return Ok(value);
            }
        }
        Err(DataError::new(if self.0.len() < 10 { "the message is truncated" } else { "a varint has over 10 bytes" }))
    }

    fn take(&mut self, length: u64) -> Result<&'a [u8], DataError> {
        let Some((taken, rest)) = usize::try_from(length).ok().and_then(|at| self.0.split_at_checked(at)) else {
            let left = self.0.len();
            return Err(DataError::new(format!("the message is truncated: expected {length} bytes, found {left}")));
        };
        self.0 = rest;
        Ok(taken)
    }
}

pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

pub(crate) fn put_tag(out: &mut Vec<u8>, number: u32, wire_type: u8) {
    put_varint(out, u64::from(number) << 3 | u64::from(wire_type));
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Inserts the length of `out[start..]` before it.
pub(crate) fn insert_length(out: &mut Vec<u8>, start: usize) {
    let end = out.len();
    put_varint(out, (end - start) as u64);
    let length_bytes = out.len() - end;
    out[start..].rotate_right(length_bytes);
}

/// Iterates over a message that is known to be valid: each field's number, its content, and its whole encoding.
pub(crate) fn fields(message: &[u8]) -> impl Iterator<Item = (u32, &[u8], &[u8])> {
    let mut reader = Reader(message);
    std::iter::from_fn(move || {
        let before = reader.0;
        let (number, raw) = reader.field().ok()??;
        Some((number, raw.bytes, &before[..before.len() - reader.0.len()]))
    })
}
