//! Encoding detection for user-edited text files. A file whose encoding is recognizable is decoded. Any other is
//! rejected with a hint on how to save it, because a wrong guess would change its content.

use std::borrow::Cow;


/// The UTF-8 byte order mark.
pub const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// The byte order of UTF-16.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteOrder {
    /// Little-endian, as on Windows.
    Little,
    /// Big-endian.
    Big,
}

impl ByteOrder {
    /// Decodes two bytes as a code unit.
    pub const fn unit(self, pair: [u8; 2]) -> u16 {
        match self {
            ByteOrder::Little => u16::from_le_bytes(pair),
            ByteOrder::Big => u16::from_be_bytes(pair),
        }
    }
}

/// The encoding that a text's first bytes indicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextEncoding {
    /// No indication.
    Unmarked,
    /// UTF-8 with a byte order mark.
    MarkedUtf8,
    /// UTF-16, with the length of its byte order mark.
    Utf16(ByteOrder, usize),
    /// UTF-32, which is not supported.
    Utf32,
}

impl TextEncoding {
    /// Detects the encoding from the start of a text, or from all of it.
    pub fn of(bytes: &[u8]) -> TextEncoding {
        match bytes {
            [0xef, 0xbb, 0xbf, ..] => TextEncoding::MarkedUtf8,
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => TextEncoding::Utf32,
            [0xff, 0xfe, ..] => TextEncoding::Utf16(ByteOrder::Little, 2),
            [0xfe, 0xff, ..] => TextEncoding::Utf16(ByteOrder::Big, 2),
            _ => unmarked_order(bytes).map_or(TextEncoding::Unmarked, |order| TextEncoding::Utf16(order, 0)),
        }
    }
}

/// Detects UTF-16 without a byte order mark, and returns its byte order. Zero bytes must appear on only one side of the
/// pairs, only next to printable characters or whitespace, and next to every line feed. Without a line feed, all
/// characters must be Latin-1.
fn unmarked_order(bytes: &[u8]) -> Option<ByteOrder> {
    memchr::memchr(0, bytes)?;
    let breaks = memchr::memchr_iter(b'\n', bytes).count();
    let is_printable = |byte: u8| matches!(byte, b'\t' | b'\n' | b'\r' | b' '..=b'~' | 0xa0..);
    let is_text = |order: ByteOrder| {
        let mut plain = 0;
        let mut ends = 0;
        for &pair in bytes.as_chunks().0 {
            match order.unit(pair).to_be_bytes() {
                [_, 0] => return false,
                [0, letter] if !is_printable(letter) => return false,
                [0, letter] => {
                    plain += 1;
                    ends += usize::from(letter == b'\n');
                }
                _ => {}
            }
        }
        ends == breaks && (breaks > 0 || plain * 2 >= bytes.len())
    };
    [ByteOrder::Little, ByteOrder::Big].into_iter().find(|order| is_text(*order))
}

/// The reason why bytes cannot be decoded as text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// Invalid UTF-8, with no indication of another encoding.
    #[error("line {line} is not UTF-8: it contains the byte 0x{byte:02x}, which suggests Latin-1 or Windows-1252")]
    Letters {
        /// The line number, starting at 1.
        line: usize,
        /// The byte.
        byte: u8,
    },
    /// A zero byte in this line.
    #[error("line {0} contains a zero byte, so the file is not text")]
    Zero(usize),
    /// Invalid UTF-16 in this line.
    #[error("line {0} is not valid UTF-16")]
    Damaged(usize),
    /// Truncated UTF-16 in a stream, where there are no line numbers.
    #[error("the UTF-16 input ends in the middle of a character")]
    HalfLetter,
    /// UTF-32.
    #[error("it is saved as UTF-32")]
    Utf32,
    /// UTF-16 in a file that other programs also read.
    #[error("it is saved as UTF-16, which Kafka does not read")]
    Utf16,
}

impl NotText {
    /// The hint for all of these errors.
    pub const HINT: &'static str = "save it as UTF-8: use \"Save as\" in an editor, `Out-File -Encoding utf8` in PowerShell, or `iconv -f FROM \
         -t UTF-8`";
}

/// Decodes bytes as text and strips any byte order mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let body = match TextEncoding::of(bytes) {
        TextEncoding::Utf32 => return Err(NotText::Utf32),
        TextEncoding::Utf16(order, mark) => return utf16(&bytes[mark..], order).map(Cow::Owned),
        TextEncoding::MarkedUtf8 => &bytes[UTF8_MARK.len()..],
        TextEncoding::Unmarked => bytes,
    };
    let line_of = |at: usize| 1 + memchr::memchr_iter(b'\n', &body[..at]).count();
    if let Some(at) = memchr::memchr(0, body) {
        return Err(NotText::Zero(line_of(at)));
    }
    std::str::from_utf8(body).map(Cow::Borrowed).map_err(|error| {
        let at = error.valid_up_to();
        NotText::Letters { line: line_of(at), byte: body.get(at).copied().unwrap_or_default() }
    })
}

fn utf16(bytes: &[u8], order: ByteOrder) -> Result<String, NotText> {
    let (pairs, rest) = bytes.as_chunks();
    let units = pairs.iter().map(|&pair| order.unit(pair));
    let mut text = String::with_capacity(bytes.len());
    let line_of = |text: &str| 1 + text.matches('\n').count();
    for letter in char::decode_utf16(units) {
        match letter {
            Ok('\0') => return Err(NotText::Zero(line_of(&text))),
            Ok(letter) => text.push(letter),
            Err(_) => return Err(NotText::Damaged(line_of(&text))),
        }
    }
    if rest.is_empty() { Ok(text) } else { Err(NotText::Damaged(line_of(&text))) }
}

/// Splits text into lines at `\n`, `\r\n` and `\r`.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let Some(end) = rest.find(['\n', '\r']) else { return Some(std::mem::take(&mut rest)) };
        let line = &rest[..end];
        let after = &rest[end..];
        rest = after.strip_prefix("\r\n").unwrap_or(&after[1..]);
        Some(line)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn wide(text: &str, order: ByteOrder) -> Vec<u8> {
        let bytes = |unit: u16| if order == ByteOrder::Big { unit.to_be_bytes() } else { unit.to_le_bytes() };
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn decodes_all_recognizable_encodings() {
        for text in ["topic,0,5\r\nthéme,1,7\n", "a", "{\"version\":1}", "один,два\n"] {
            assert_eq!(decode(text.as_bytes()).unwrap(), text);
            assert_eq!(decode(&[UTF8_MARK, text.as_bytes()].concat()).unwrap(), text);
            for order in [ByteOrder::Little, ByteOrder::Big] {
                assert_eq!(decode(&wide(&format!("\u{feff}{text}"), order)).unwrap(), text, "{order:?}");
                assert_eq!(decode(&wide(text, order)).unwrap(), text, "{order:?} without a mark");
            }
        }
    }

    #[test]
    fn rejects_other_encodings_with_the_line_number() {
        assert_eq!(decode(b"a\nM\xfcller\n"), Err(NotText::Letters { line: 2, byte: 0xfc }));
        assert_eq!(decode(b"a\nb\0c\n"), Err(NotText::Zero(2)));
        assert_eq!(decode(b"\xff\xfea\0\n\0b"), Err(NotText::Damaged(2)));
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(NotText::Utf32));
    }

    #[test]
    fn lines_end_in_all_three_ways() {
        assert_eq!(lines("one\rtwo\r\nthree\n\nfive").collect::<Vec<_>>(), ["one", "two", "three", "", "five"]);
        assert_eq!(lines("").count(), 0);
    }

    proptest! {
        #[test]
        fn decoding_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = decode(&bytes);
        }

        #[test]
        fn marked_texts_read_back(text in "[^\0]{0,40}") {
            let saved = wide(&format!("\u{feff}{text}"), ByteOrder::Little);
            prop_assert_eq!(decode(&saved).unwrap(), text.as_str());
        }
    }
}
