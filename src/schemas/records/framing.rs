//! Confluent's two ways to name a record's schema: a prefix of the payload, or a header. Its modules have the framings of
//! other registries.

pub(crate) mod apicurio;
pub(crate) mod glue;

use logbus_registry::{Guid, SchemaId};
use logbus_schema::MAX_DEPTH;

use crate::Part;

const MAGIC_ID: u8 = 0;
const MAGIC_GUID: u8 = 1;

/// A key or value, split at its schema ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The schema.
    pub id: SchemaId,
    /// The bytes after the ID, in the header or in the data.
    after_id: &'a [u8],
    /// The data, if the ID is in a header.
    bare: Option<&'a [u8]>,
}

/// Returns the name of the header that has the schema ID of a key or a value.
pub const fn header_name(part: Part) -> &'static [u8] {
    match part {
        Part::Key => b"__key_schema_id",
        Part::Value => b"__value_schema_id",
    }
}

/// Returns whether a header has the schema ID of a key or a value, in Confluent's or Apicurio's way.
pub fn is_id_header(part: Part, name: &[u8]) -> bool {
    name == header_name(part) || matches!(apicurio::header_suffix(part, name), Some(b".globalId" | b".contentId"))
}

fn split_id(bytes: &[u8], allows_guid: bool) -> Option<(SchemaId, &[u8])> {
    match bytes.split_first()? {
        (&MAGIC_ID, rest) => {
            let (id, rest) = rest.split_first_chunk()?;
            // No registry assigns 0, which is how every small big-endian long begins.
            Some(i32::from_be_bytes(*id)).filter(|id| *id > 0).map(|id| (SchemaId::Id(id), rest))
        }
        (&MAGIC_GUID, rest) if allows_guid => {
            rest.split_first_chunk().map(|(guid, rest)| (SchemaId::Guid(Guid(*guid)), rest))
        }
        _ => None,
    }
}

impl<'a> Frame<'a> {
    /// Finds the schema ID of a key or value. `header` is the value of its last header named [`header_name`].
    pub fn find(data: &'a [u8], header: Option<&'a [u8]>) -> Option<Frame<'a>> {
        match header.and_then(|header| split_id(header, true)) {
            Some((id, after_id)) => Some(Frame { id, after_id, bare: Some(data) }),
            None => split_id(data, false).map(|(id, after_id)| Frame { id, after_id, bare: None }),
        }
    }

    /// Returns the payload, if no message indexes precede it.
    pub(crate) fn body(&self) -> &'a [u8] {
        self.bare.unwrap_or(self.after_id)
    }

    /// Returns the payload, and the path to its message if the schema is a Protobuf one.
    pub fn payload(&self, is_protobuf: bool) -> Result<(&'a [u8], Vec<u32>), &'static str> {
        let mut rest = self.after_id;
        let path = if is_protobuf {
            read_path(&mut rest).ok_or("the Protobuf message indexes are invalid")?
        } else {
            Vec::new()
        };
        Ok((self.bare.unwrap_or(rest), path))
    }
}

fn read_path(bytes: &mut &[u8]) -> Option<Vec<u32>> {
    match read_varint(bytes)? as usize {
        0 => Some(vec![0]),
        count @ 1..=MAX_DEPTH => (0..count).map(|_| read_varint(bytes)).collect(),
        _ => None,
    }
}

/// Reads a varint of up to five bytes.
fn read_unsigned(bytes: &mut &[u8]) -> Option<u64> {
    let (varint, rest) = bytes.split_at(bytes.iter().take(5).position(|byte| *byte < 0x80)? + 1);
    *bytes = rest;
    Some(varint.iter().rev().fold(0_u64, |high, byte| high << 7 | u64::from(byte & 0x7f)))
}

/// Reads a zigzag varint that is not negative.
fn read_varint(bytes: &mut &[u8]) -> Option<u32> {
    let zigzag = read_unsigned(bytes)?;
    u32::try_from(zigzag >> 1).ok().filter(|_| zigzag & 1 == 0)
}

fn write_varint(number: u64, out: &mut Vec<u8>) {
    write_unsigned(number << 1, out);
}

fn write_unsigned(mut rest: u64, out: &mut Vec<u8>) {
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Returns the bytes that precede a payload. `message` is the path to its Protobuf message.
pub fn prefix(id: i32, message: Option<&[u32]>) -> Vec<u8> {
    let mut bytes = vec![MAGIC_ID];
    bytes.extend(id.to_be_bytes());
    match message {
        None => {}
        Some([0]) => bytes.push(0),
        Some(path) => {
            write_varint(path.len() as u64, &mut bytes);
            path.iter().for_each(|index| write_varint((*index).into(), &mut bytes));
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_header_takes_precedence_over_a_prefix() {
        let (data, header) = (b"\0\0\0\0\x07abc", [&[1][..], &[9; 16], &[4, 2, 0]].concat());
        let prefixed = Frame::find(data, None).unwrap();
        assert_eq!((prefixed.id, prefixed.payload(false)), (SchemaId::Id(7), Ok((&b"abc"[..], vec![]))));
        let bare = Frame::find(data, Some(&header)).unwrap();
        assert_eq!((bare.id, bare.payload(true)), (SchemaId::Guid(Guid([9; 16])), Ok((&data[..], vec![1, 0]))));
    }

    #[test]
    fn text_and_small_numbers_are_not_frames() {
        for data in [&b"hello"[..], b"", b"\0\0\0\x01", &42_i64.to_be_bytes(), &[1; 20]] {
            assert_eq!(Frame::find(data, None), None, "{data:?}");
        }
    }

    proptest! {
        #[test]
        fn a_prefix_reads_back(id in 1..i32::MAX, path in prop::collection::vec(0..100_000_u32, 1..5), payload: Vec<u8>) {
            let data = [prefix(id, Some(&path)), payload.clone()].concat();
            let frame = Frame::find(&data, None).unwrap();
            prop_assert_eq!((frame.id, frame.payload(true)), (SchemaId::Id(id), Ok((&payload[..], path))));
        }

        #[test]
        fn any_bytes_give_a_part_of_the_data_or_an_error(tail: Vec<u8>, header: Option<Vec<u8>>, magic in 0..2_u8) {
            let data = [&[0, 0, 0, 0, 1], &tail[..]].concat();
            let header = header.map(|rest| [vec![magic], rest].concat());
            if let Ok((payload, path)) = Frame::find(&data, header.as_deref()).unwrap().payload(true) {
                prop_assert!(data.ends_with(payload) && (1..=MAX_DEPTH).contains(&path.len()));
            }
        }
    }
}
