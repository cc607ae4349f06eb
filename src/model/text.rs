//! Texts that a person saved: in which letters, and with which mark in front. What says how it is to be read is read so;
//! what does not is refused with the way to save it, for a guess would change what it says.

use std::borrow::Cow;

/// The mark that editors put before UTF-8.
pub const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";

/// Which byte of a letter of UTF-16 comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteOrder {
    /// The lower one, as Windows has it.
    Little,
    /// The higher one.
    Big,
}

impl ByteOrder {
    /// The number that two bytes make.
    pub const fn unit(self, pair: [u8; 2]) -> u16 {
        match self {
            ByteOrder::Little => u16::from_le_bytes(pair),
            ByteOrder::Big => u16::from_be_bytes(pair),
        }
    }
}

/// What the first bytes say about the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Letters {
    /// Nothing: bytes as they are.
    Unmarked,
    /// UTF-8 behind a mark.
    MarkedUtf8,
    /// UTF-16; how many bytes of mark stand in front.
    Utf16(ByteOrder, usize),
    /// UTF-32, which nobody means to write.
    Utf32,
}

impl Letters {
    /// Looks at the beginning of a text, or at the whole of it.
    pub fn of(bytes: &[u8]) -> Letters {
        match bytes {
            [0xef, 0xbb, 0xbf, ..] => Letters::MarkedUtf8,
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Letters::Utf32,
            [0xff, 0xfe, ..] => Letters::Utf16(ByteOrder::Little, 2),
            [0xfe, 0xff, ..] => Letters::Utf16(ByteOrder::Big, 2),
            _ => unmarked_order(bytes).map_or(Letters::Unmarked, |order| Letters::Utf16(order, 0)),
        }
    }
}

/// The byte order of UTF-16 without a mark. Zero bytes tell it: they stand on one side of the pairs only, beside letters and
/// not beside other numbers, and beside every end of a line. Without such an end all letters must be plain ones.
fn unmarked_order(bytes: &[u8]) -> Option<ByteOrder> {
    memchr::memchr(0, bytes)?;
    let breaks = memchr::memchr_iter(b'\n', bytes).count();
    let is_letter = |byte: u8| matches!(byte, b'\t' | b'\n' | b'\r' | b' '..=b'~' | 0xa0..);
    let is_text = |order: ByteOrder| {
        let (mut plain, mut ends) = (0, 0);
        for pair in bytes.chunks_exact(2) {
            match order.unit([pair[0], pair[1]]).to_be_bytes() {
                [_, 0] => return false,
                [0, letter] if !is_letter(letter) => return false,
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

/// Why bytes cannot be read as a text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// Neither UTF-8 nor marked as anything else.
    #[error("line {line} is not UTF-8: it has the byte 0x{byte:02x}, as Latin-1 and Windows-1252 write letters")]
    Letters {
        /// Where, from 1.
        line: usize,
        /// The byte.
        byte: u8,
    },
    /// Zero bytes.
    #[error("line {0} has a zero byte, which no text has")]
    Zero(usize),
    /// Half a letter of UTF-16.
    #[error("it is UTF-16, and damaged in line {0}")]
    Damaged(usize),
    /// The same in a stream, which has no lines yet.
    #[error("it is UTF-16 that breaks off within a letter")]
    HalfLetter,
    /// UTF-32.
    #[error("it is saved as UTF-32")]
    Utf32,
    /// UTF-16, where others than this program read the file too.
    #[error("it is saved as UTF-16, which Kafka does not read")]
    Utf16,
}

impl NotText {
    /// What to do about it.
    pub const HINT: &'static str = "save it as UTF-8: editors have it under \"Save as\", PowerShell as `Out-File -Encoding utf8`, \
         and `iconv -f FROM -t UTF-8` rewrites a file";
}

/// The text that the bytes are, without a mark in front.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let body = match Letters::of(bytes) {
        Letters::Utf32 => return Err(NotText::Utf32),
        Letters::Utf16(order, mark) => return utf16(&bytes[mark..], order).map(Cow::Owned),
        Letters::MarkedUtf8 => &bytes[UTF8_MARK.len()..],
        Letters::Unmarked => bytes,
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
    let mut pairs = bytes.chunks_exact(2);
    let units = pairs.by_ref().map(|pair| order.unit([pair[0], pair[1]]));
    let mut text = String::with_capacity(bytes.len());
    let line_of = |text: &str| 1 + text.matches('\n').count();
    for letter in char::decode_utf16(units) {
        match letter {
            Ok('\0') => return Err(NotText::Zero(line_of(&text))),
            Ok(letter) => text.push(letter),
            Err(_) => return Err(NotText::Damaged(line_of(&text))),
        }
    }
    if pairs.remainder().is_empty() { Ok(text) } else { Err(NotText::Damaged(line_of(&text))) }
}

/// The lines of a text, which end at `\n`, `\r\n` and `\r`.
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
    fn a_text_reads_the_same_however_it_says_that_it_was_saved() {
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
    fn what_does_not_say_how_it_was_saved_is_refused_with_the_line() {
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
        fn no_bytes_upset_the_reader(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = decode(&bytes);
        }

        #[test]
        fn marked_texts_read_back(text in "[^\0]{0,40}") {
            let saved = wide(&format!("\u{feff}{text}"), ByteOrder::Little);
            prop_assert_eq!(decode(&saved).unwrap(), text.as_str());
        }
    }
}
