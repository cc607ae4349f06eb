//! The framing of Apicurio Registry's serializers: a zero byte and an ID of 8 bytes, or that ID in a header.

use logbus_schema::{Schema, SchemaType};

use super::{read_unsigned, write_unsigned};
use crate::{Part, Source};

/// The tag of the field `name` in the message `Ref`, which precedes a Protobuf payload.
const NAME_TAG: u8 = 0x0a;

pub(crate) struct ApicurioFrame<'a> {
    pub id: i32,
    rest: &'a [u8],
    /// The Java class of a Protobuf message, if the ID is in a header.
    class: Option<&'a [u8]>,
}

impl<'a> ApicurioFrame<'a> {
    pub fn find(source: &Source<'a>) -> Option<ApicurioFrame<'a>> {
        let (id, rest, class) = match source.apicurio_id {
            Some(id) => (id.try_into().ok()?, source.data, Some(source.apicurio_class.unwrap_or_default())),
            None => source.data.strip_prefix(&[0])?.split_first_chunk().map(|(id, rest)| (*id, rest, None))?,
        };
        let id = i32::try_from(i64::from_be_bytes(id)).ok().filter(|id| *id > 0)?;
        Some(ApicurioFrame { id, rest, class })
    }

    /// Returns the payload, and the path to its Protobuf message.
    pub fn payload(&self, schema: &Schema) -> (&'a [u8], Vec<u32>) {
        if schema.kind() != SchemaType::Protobuf {
            return (self.rest, Vec::new());
        }
        let find = |name: &[u8]| schema.find_message(str::from_utf8(name).ok()?.rsplit(['.', '$']).next()?);
        let named = match self.class {
            Some(class) => find(class).map(|path| (self.rest, path)),
            None => split_name(self.rest).and_then(|(name, payload)| Some((payload, find(name)?))),
        };
        // The serializer can be configured to write no name.
        named.unwrap_or((self.rest, vec![0]))
    }
}

/// Returns the end of a header's name, such as `.globalId`, if it is one of Apicurio's for this part.
pub(crate) fn header_suffix(part: Part, name: &[u8]) -> Option<&[u8]> {
    name.strip_prefix(b"apicurio.")?.strip_prefix(part.name().as_bytes())
}

fn split_name(mut data: &[u8]) -> Option<(&[u8], &[u8])> {
    let length = read_unsigned(&mut data)?;
    let (reference, payload) = data.split_at_checked(usize::try_from(length).ok()?)?;
    let mut name = reference.strip_prefix(&[NAME_TAG])?;
    (read_unsigned(&mut name)? == name.len() as u64).then_some((name, payload))
}

/// Returns the bytes that precede a payload. `message` is the full name of its Protobuf message.
pub(crate) fn prefix(id: i32, message: Option<&str>) -> Vec<u8> {
    let mut bytes = [&[0], &i64::from(id).to_be_bytes()[..]].concat();
    if let Some(name) = message.and_then(|name| name.rsplit('.').next()) {
        let mut reference = vec![NAME_TAG];
        write_unsigned(name.len() as u64, &mut reference);
        reference.extend(name.bytes());
        write_unsigned(reference.len() as u64, &mut bytes);
        bytes.extend(reference);
    }
    bytes
}
