//! Reads and writes Kafka's primitive types. Lengths are checked before anything is allocated.

use bytes::Bytes;

use logbus_model::Uuid;

/// An error in decoding a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The bytes end inside a value.
    #[error("{needed} more bytes expected at offset {at}, {left} left")]
    Truncated {
        /// Bytes the value needs.
        needed: usize,
        /// Bytes remaining.
        left: usize,
        /// Position of the value.
        at: usize,
    },
    /// A length is negative where null is not allowed, or exceeds the remaining bytes.
    #[error("length {len} at offset {at} is out of bounds ({left} bytes left)")]
    Length {
        /// The length as read.
        len: i64,
        /// Bytes remaining.
        left: usize,
        /// Position of the length.
        at: usize,
    },
    /// A variable-length integer is too long.
    #[error("variable-length integer at offset {at} is too long")]
    Varint {
        /// Position of the integer.
        at: usize,
    },
    /// Text that is not UTF-8.
    #[error("text at offset {at} is not UTF-8")]
    Utf8 {
        /// Position of the text.
        at: usize,
    },
    /// Decoding would exceed the message's memory budget.
    #[error("message would take more than {limit} bytes of memory")]
    TooLarge {
        /// The memory budget.
        limit: usize,
    },
    /// The version is not supported by this build.
    #[error("version {version} of {message} is not supported")]
    Version {
        /// The message's name.
        message: &'static str,
        /// The requested version.
        version: i16,
    },
    /// Data that matches no known schema, such as a record type from a newer release.
    #[error("{0}")]
    Unknown(String),
}

/// A cursor over one frame. Byte fields are slices of the frame, not copies.
#[derive(Debug)]
pub struct Reader {
    frame: Bytes,
    at: usize,
    budget: usize,
    limit: usize,
}

/// Returns the memory budget of a decoded message. Without it, a malicious frame of empty array elements could use a
/// hundred times its own size.
fn memory_limit(frame_len: usize) -> usize {
    frame_len.saturating_mul(8).clamp(1 << 20, 512 << 20)
}

impl Reader {
    /// Reads from the start of `frame`.
    #[inline]
    pub fn new(frame: Bytes) -> Reader {
        let limit = memory_limit(frame.len());
        Reader { frame, at: 0, budget: limit, limit }
    }

    /// Returns the number of unread bytes.
    #[inline]
    pub fn remaining(&self) -> usize {
        self.frame.len() - self.at
    }

    /// Returns the number of bytes read so far.
    #[inline]
    pub fn position(&self) -> usize {
        self.at
    }

    /// Returns the unread bytes.
    #[inline]
    pub fn rest(&self) -> Bytes {
        self.frame.slice(self.at..)
    }

    /// Deducts `n` bytes from the message's memory budget.
    ///
    /// # Errors
    /// `TooLarge` if the budget is exhausted.
    #[inline]
    pub fn charge(&mut self, n: usize) -> Result<(), DecodeError> {
        self.budget = self.budget.checked_sub(n).ok_or(DecodeError::TooLarge { limit: self.limit })?;
        Ok(())
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let left = self.remaining();
        match self.frame.get(self.at..self.at + N).and_then(|s| s.try_into().ok()) {
            Some(raw) => {
                self.at += N;
                Ok(raw)
            }
            None => Err(DecodeError::Truncated { needed: N, left, at: self.at }),
        }
    }

    /// Reads `len` bytes without copying them.
    ///
    /// # Errors
    /// `Truncated` if fewer bytes remain.
    #[inline]
    pub fn bytes(&mut self, len: usize) -> Result<Bytes, DecodeError> {
        if len > self.remaining() {
            return Err(DecodeError::Truncated { needed: len, left: self.remaining(), at: self.at });
        }
        let slice = self.frame.slice(self.at..self.at + len);
        self.at += len;
        Ok(slice)
    }

    /// Reads an `i8`.
    ///
    /// # Errors
    /// `Truncated` at the end of the frame, as for every fixed-width read.
    #[inline]
    pub fn i8(&mut self) -> Result<i8, DecodeError> {
        Ok(i8::from_be_bytes(self.array()?))
    }

    /// Reads an `i16`.
    ///
    /// # Errors
    /// `Truncated`.
    #[inline]
    pub fn i16(&mut self) -> Result<i16, DecodeError> {
        Ok(i16::from_be_bytes(self.array()?))
    }

    /// Reads a `u16`.
    ///
    /// # Errors
    /// `Truncated`.
    #[inline]
    pub fn u16(&mut self) -> Result<u16, DecodeError> {
        Ok(u16::from_be_bytes(self.array()?))
    }

    /// Reads an `i32`.
    ///
    /// # Errors
    /// `Truncated`.
    #[inline]
    pub fn i32(&mut self) -> Result<i32, DecodeError> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    /// Reads a `u32`.
    ///
    /// # Errors
    /// `Truncated`.
    #[inline]
    pub fn u32(&mut self) -> Result<u32, DecodeError> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    /// Reads an `i64`.
    ///
    /// # Errors
    /// `Truncated`.
    #[inline]
    pub fn i64(&mut self) -> Result<i64, DecodeError> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    /// Reads an IEEE 754 double.
    ///
    /// # Errors
    /// `Truncated`.
    #[inline]
    pub fn f64(&mut self) -> Result<f64, DecodeError> {
        Ok(f64::from_be_bytes(self.array()?))
    }

    /// Reads a 16-byte UUID.
    ///
    /// # Errors
    /// `Truncated`.
    #[inline]
    pub fn uuid(&mut self) -> Result<Uuid, DecodeError> {
        Ok(Uuid(u128::from_be_bytes(self.array()?)))
    }

    /// Reads an unsigned varint of at most five bytes.
    ///
    /// # Errors
    /// `Truncated`, or `Varint` if it is longer.
    #[inline]
    pub fn uvarint(&mut self) -> Result<u32, DecodeError> {
        match self.frame.get(self.at) {
            Some(&byte) if byte < 0x80 => {
                self.at += 1;
                Ok(u32::from(byte))
            }
            _ => self.long_uvarint(),
        }
    }

    /// Slow path of `uvarint`. It is not inlined, because nearly all values have one byte and every message has dozens.
    #[inline(never)]
    fn long_uvarint(&mut self) -> Result<u32, DecodeError> {
        let start = self.at;
        let mut value = 0u32;
        for shift in (0..35).step_by(7) {
            let byte = self.i8()? as u8;
            value |= u32::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::Varint { at: start })
    }

    /// Reads the length of a string or bytes field. Returns `None` for null.
    #[inline]
    pub fn text_len(&mut self, flexible: bool, wide: bool) -> Result<Option<usize>, DecodeError> {
        let at = self.at;
        let len = match (flexible, wide) {
            (true, _) => i64::from(self.uvarint()?) - 1,
            (false, true) => i64::from(self.i32()?),
            (false, false) => i64::from(self.i16()?),
        };
        self.bounded(len, at)
    }

    /// Reads the length of an array. Returns `None` for null. Every element takes at least one byte, so a length above
    /// the remaining bytes is rejected before anything is allocated.
    #[inline(never)]
    pub fn array_len(&mut self, flexible: bool) -> Result<Option<usize>, DecodeError> {
        let at = self.at;
        let len = if flexible { i64::from(self.uvarint()?) - 1 } else { i64::from(self.i32()?) };
        self.bounded(len, at)
    }

    fn bounded(&self, len: i64, at: usize) -> Result<Option<usize>, DecodeError> {
        match usize::try_from(len) {
            Ok(n) if n <= self.remaining() => Ok(Some(n)),
            Err(_) if len == -1 => Ok(None),
            _ => Err(DecodeError::Length { len, left: self.remaining(), at }),
        }
    }

    /// Reads `len` bytes of UTF-8 text.
    #[inline]
    pub fn text(&mut self, len: usize) -> Result<String, DecodeError> {
        let at = self.at;
        self.charge(len)?;
        let raw = self.bytes(len)?;
        std::str::from_utf8(&raw).map(str::to_owned).map_err(|_| DecodeError::Utf8 { at })
    }

    /// Skips a tagged-field section.
    ///
    /// # Errors
    /// `Truncated` or `Length`.
    #[inline]
    pub fn skip_tags(&mut self) -> Result<(), DecodeError> {
        match self.uvarint()? {
            0 => Ok(()),
            count => self.skip_tagged_fields(count),
        }
    }

    #[cold]
    fn skip_tagged_fields(&mut self, count: u32) -> Result<(), DecodeError> {
        for _ in 0..count {
            self.uvarint()?;
            let len = self.uvarint()? as usize;
            self.bytes(len)?;
        }
        Ok(())
    }

    /// Returns a reader over the next `len` bytes, with a copy of this reader's remaining memory budget.
    #[inline]
    pub fn sub(&mut self, len: usize) -> Result<Reader, DecodeError> {
        let frame = self.bytes(len)?;
        Ok(Reader { frame, at: 0, budget: self.budget, limit: self.limit })
    }
}

/// The output buffer for encoding a message.
pub type Writer = Vec<u8>;

/// The primitive writes that a `Vec<u8>` lacks.
pub trait Put {
    /// Writes raw bytes.
    fn put(&mut self, raw: &[u8]);

    /// Writes an unsigned varint.
    fn put_uvarint(&mut self, value: u32) {
        let mut rest = value;
        while rest >= 0x80 {
            self.put(&[(rest as u8 & 0x7f) | 0x80]);
            rest >>= 7;
        }
        self.put(&[rest as u8]);
    }

    /// Writes an array length; `None` is null.
    #[inline(never)]
    fn put_array_len(&mut self, len: Option<usize>, flexible: bool) {
        match (len, flexible) {
            (Some(n), true) => self.put_uvarint(n as u32 + 1),
            (None, true) => self.put_uvarint(0),
            (Some(n), false) => self.put(&(n as i32).to_be_bytes()),
            (None, false) => self.put(&(-1i32).to_be_bytes()),
        }
    }

    /// Writes a string; `None` is null.
    fn put_text(&mut self, text: Option<&str>, flexible: bool) {
        match (text, flexible) {
            (Some(s), true) => self.put_uvarint(s.len() as u32 + 1),
            (None, true) => self.put_uvarint(0),
            (Some(s), false) => self.put(&(s.len() as i16).to_be_bytes()),
            (None, false) => self.put(&(-1i16).to_be_bytes()),
        }
        self.put(text.unwrap_or_default().as_bytes());
    }
}

impl Put for Writer {
    #[inline]
    fn put(&mut self, raw: &[u8]) {
        self.extend_from_slice(raw);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_length_beyond_the_frame_before_allocating() {
        let mut reader = Reader::new(Bytes::from_static(&[0x7f, 0xff, 0xff, 0xff, 0]));
        assert!(matches!(reader.array_len(false), Err(DecodeError::Length { .. })));
    }

    #[test]
    fn varints_round_trip_and_are_bounded() {
        for value in [0, 1, 127, 128, 300, u32::MAX] {
            let mut out = Writer::new();
            out.put_uvarint(value);
            assert_eq!(Reader::new(out.into()).uvarint(), Ok(value));
        }
        let endless = Bytes::from_static(&[0xff; 9]);
        assert_eq!(Reader::new(endless).uvarint(), Err(DecodeError::Varint { at: 0 }));
    }
}
