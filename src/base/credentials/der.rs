//! A cursor over the DER (X.690) elements of certificates, encrypted keys and PKCS12 stores. `asn1-rs` parses them.

use x509_parser::asn1_rs::{Any, FromDer as _, Length, ToDer as _};

/// One byte for the tag, and up to five for the length. That is enough for any store, although `asn1-rs` accepts more.
const MAX_HEADER_BYTES: usize = 6;

/// The error for malformed input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the data is corrupt or in a different format")]
pub struct Damaged;

/// Universal tags, and the context tags that the formats here use.
pub mod tag {
    pub(crate) const BOOLEAN: u8 = 0x01;
    pub(crate) const INTEGER: u8 = 0x02;
    pub(crate) const BIT_STRING: u8 = 0x03;
    pub(crate) const OCTETS: u8 = 0x04;
    pub(crate) const OID: u8 = 0x06;

    pub(crate) const BMP_STRING: u8 = 0x1e;
    pub(crate) const SEQUENCE: u8 = 0x30;
    pub(crate) const SET: u8 = 0x31;
    /// `[0]`, implicit over a primitive type.
    pub(crate) const PRIMITIVE_0: u8 = 0x80;
    /// `[0]`, constructed.
    pub(crate) const CONTEXT_0: u8 = 0xa0;
    /// `[1]`, constructed.
    pub(crate) const CONTEXT_1: u8 = 0xa1;
    /// `[3]`, constructed.
    pub(crate) const CONTEXT_3: u8 = 0xa3;
}

/// One element.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Element<'a> {
    /// The tag.
    pub tag: u8,
    /// The content, without tag and length.
    pub body: &'a [u8],
}

/// A reader over a sequence of elements.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Der<'a>(&'a [u8]);

impl<'a> Der<'a> {
    /// Creates a reader at the start of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Der<'a> {
        Der(bytes)
    }

    /// Returns whether all bytes have been read.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the bytes that have not been read.
    pub fn rest(&self) -> &'a [u8] {
        self.0
    }

    /// Reads the next element, with any tag.
    pub fn next(&mut self) -> Result<Element<'a>, Damaged> {
        let (rest, Any { header, data: body }) = Any::from_der(self.0).map_err(|_| Damaged)?;
        let Some(&[tag]) = header.raw_tag() else { return Err(Damaged) };
        if self.0.len() - rest.len() - body.len() > MAX_HEADER_BYTES {
            return Err(Damaged);
        }
        self.0 = rest;
        Ok(Element { tag, body })
    }

    /// Reads the content of the next element, which must have this tag.
    pub fn take(&mut self, tag: u8) -> Result<&'a [u8], Damaged> {
        let element = self.next()?;
        if element.tag == tag { Ok(element.body) } else { Err(Damaged) }
    }

    /// Returns a reader over the content of the next element.
    pub fn enter(&mut self, tag: u8) -> Result<Der<'a>, Damaged> {
        self.take(tag).map(Der)
    }

    /// Reads the content of the next element if it has this tag. Otherwise consumes nothing.
    pub fn take_if(&mut self, tag: u8) -> Result<Option<&'a [u8]>, Damaged> {
        if self.0.first() == Some(&tag) { self.take(tag).map(Some) } else { Ok(None) }
    }

    /// Reads a non-negative INTEGER.
    pub fn number(&mut self) -> Result<u32, Damaged> {
        number(self.take(tag::INTEGER)?)
    }
}

/// Encodes an element whose content is the concatenation of `parts`.
pub(crate) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    let mut out = vec![tag];
    // Writing to a `Vec` cannot fail.
    _ = Length::Definite(body.len()).write_der_header(&mut out);
    out.extend(body);
    out
}

/// Decodes the content of an INTEGER.
pub(crate) fn number(body: &[u8]) -> Result<u32, Damaged> {
    let body = body.strip_prefix(&[0]).unwrap_or(body);
    if body.len() > 4 {
        return Err(Damaged);
    }
    Ok(body.iter().fold(0, |value, byte| value << 8 | u32::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_elements_in_order_and_rejects_overlong_lengths() {
        let mut der = Der::new(&[0x30, 0x06, 0x02, 0x01, 0x05, 0x04, 0x01, 0xaa]);
        let mut inner = der.enter(tag::SEQUENCE).unwrap();
        assert_eq!(inner.number(), Ok(5));
        assert_eq!(inner.take_if(tag::SET), Ok(None));
        assert_eq!(inner.take(tag::OCTETS), Ok(&[0xaa][..]));
        assert!(inner.is_empty() && der.is_empty());
        for bad in [&[0x30][..], &[0x30, 0x02, 0x00], &[0x30, 0x80, 0, 0], &[0x30, 0x84, 0xff, 0xff, 0xff, 0xff], &[]] {
            assert!(Der::new(bad).next().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_length_may_be_padded_to_four_bytes_and_a_tag_has_one() {
        assert_eq!(Der::new(&[0x04, 0x84, 0, 0, 0, 1, 0xaa]).take(tag::OCTETS), Ok(&[0xaa][..]));
        assert_eq!(Der::new(&[0x04, 0x85, 0, 0, 0, 0, 1, 0xaa]).take(tag::OCTETS), Err(Damaged));
        assert!(Der::new(&[0x1f, 0x04, 1, 0xaa, 0, 0]).next().is_err());
    }

    #[test]
    fn lengths_are_written_in_their_shortest_form() {
        for (len, header) in [(0, "0400"), (127, "047f"), (128, "048180"), (256, "04820100"), (65_536, "0483010000")] {
            let body = vec![7; len];
            assert_eq!(element(tag::OCTETS, &[&body]), [hex::decode(header).unwrap(), body].concat());
        }
    }
}
