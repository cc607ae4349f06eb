//! Decodes user-edited text files. A file is UTF-8 unless it has the byte order mark of UTF-16. No encoding is guessed,
//! because a wrong guess would change the content.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// The reason why bytes cannot be decoded as text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// Bytes that are invalid in the file's encoding.
    #[error("line {line} is not {encoding}")]
    Invalid {
        /// The line number, starting at 1.
        line: usize,
        /// The name of the encoding.
        encoding: &'static str,
    },
    /// A zero byte in this line.
    #[error("line {0} contains a zero byte, so the file is binary, UTF-32, or UTF-16 without a byte order mark")]
    Zero(usize),
    /// Invalid UTF-16 in a stream, where there are no line numbers.
    #[error("the input has the byte order mark of UTF-16, but is not UTF-16 text")]
    InvalidStream,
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
    let (text, encoding, has_errors) = UTF_8.decode(bytes);

    let line_of = |wanted: char| text.find(wanted).map(|at| 1 + text[..at].matches('\n').count());
    if let Some(line) = line_of('\0') {
        return Err(NotText::Zero(line));
    }
    if has_errors && let Some(line) = line_of(char::REPLACEMENT_CHARACTER) {
        return Err(NotText::Invalid { line, encoding: encoding.name() });
    }
    Ok(text)
}

/// Like [`decode`], but replaces invalid bytes. It is for callers that only inspect the ASCII parts of the text.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}

/// Skips a UTF-8 byte order mark in data that is never UTF-16, such as the JSON in a record.
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    match Encoding::for_bom(bytes) {
        Some((encoding, mark_len)) if encoding == UTF_8 => &bytes[mark_len..],
        _ => bytes,
    }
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

    fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(to_bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        for text in ["topic,0,5\r\nthéme,1,7\n", "a", "{\"version\":1}", "один,два\n", "\u{fffd}", ""] {
            let marked = format!("\u{feff}{text}");
            assert_eq!(decode(text.as_bytes()).unwrap(), text);
            assert_eq!(decode(marked.as_bytes()).unwrap(), text);
            assert_eq!(decode(&utf16(&marked, u16::to_le_bytes)).unwrap(), text);
            assert_eq!(decode(&utf16(&marked, u16::to_be_bytes)).unwrap(), text);
        }
    }

    #[test]
    fn rejects_other_encodings_with_the_line_number() {
        assert_eq!(decode(b"a\nM\xfcller\n"), Err(NotText::Invalid { line: 2, encoding: "UTF-8" }));
        assert_eq!(decode(b"\xff\xfea\0\n\0b"), Err(NotText::Invalid { line: 2, encoding: "UTF-16LE" }));
        assert_eq!(decode(b"a\nb\0c\n"), Err(NotText::Zero(2)));
        assert_eq!(decode(b"a\0\n\0"), Err(NotText::Zero(1)), "UTF-16 without a mark");
        assert_eq!(decode(b"\xff\xfe\0\0a\0\0\0"), Err(NotText::Zero(1)), "UTF-32");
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
            let saved = utf16(&format!("\u{feff}{text}"), u16::to_le_bytes);
            prop_assert_eq!(decode(&saved).unwrap(), text.as_str());
        }
    }
}
