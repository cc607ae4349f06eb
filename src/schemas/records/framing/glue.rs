//! The framing of AWS Glue Schema Registry: a version byte, a compression byte, and the UUID of the schema version.

use std::borrow::Cow;
use std::io::Read as _;

use logbus_registry::{Guid, SchemaId};
use logbus_schema::SchemaType;

use super::read_unsigned;
use crate::LocalSchema;

const VERSION: u8 = 3;
const UNCOMPRESSED: u8 = 0;
const ZLIB: u8 = 5;

pub(crate) struct GlueFrame<'a> {
    pub id: SchemaId,
    is_compressed: bool,
    rest: &'a [u8],
}

impl<'a> GlueFrame<'a> {
    pub fn find(data: &'a [u8]) -> Option<GlueFrame<'a>> {
        let [VERSION, compression @ (UNCOMPRESSED | ZLIB), rest @ ..] = data else { return None };
        let (uuid, rest) = rest.split_first_chunk()?;
        Some(GlueFrame { id: SchemaId::Guid(Guid(*uuid)), is_compressed: *compression == ZLIB, rest })
    }

    /// Returns the bytes after the UUID. Decompression stops one byte after `max_bytes`.
    pub fn body(&self, max_bytes: usize) -> Result<Cow<'a, [u8]>, &'static str> {
        if !self.is_compressed {
            return Ok(self.rest.into());
        }
        let mut body = Vec::new();
        let read = flate2::bufread::ZlibDecoder::new(self.rest).take(max_bytes as u64 + 1).read_to_end(&mut body);
        read.map(|_| body.into()).map_err(|_| "its zlib compression is invalid")
    }
}

/// Returns the payload in the body of a frame, and the path to its Protobuf message.
pub(crate) fn payload<'a, 'f>(
    mut body: &'a [u8],
    file: &'f LocalSchema,
) -> Result<(&'a [u8], &'f [u32]), &'static str> {
    if file.schema.kind() != SchemaType::Protobuf {
        return Ok((body, &[]));
    }
    // The index counts the sorted names of all messages, including those that Java generates for maps.
    match (read_unsigned(&mut body).ok_or("the Protobuf message index is invalid")?, &file.message) {
        (_, Some(message)) => Ok((body, message)),
        (0, None) if file.schema.name(&[1]).is_none() => Ok((body, &[0])),
        _ => Err("the schema has several messages: name the one to decode"),
    }
}
