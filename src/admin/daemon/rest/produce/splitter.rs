//! Splits a stream of concatenated JSON values, which arrives in arbitrary pieces, into the text of each value.

use axum::http::StatusCode;

use crate::Problem;

/// How many times the size limit is skipped in search of the end of a record that is too large.
const SKIP_FACTOR: usize = 16;

/// A piece of the stream.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Piece {
    /// Text with balanced brackets, which may still be invalid JSON.
    Value(Vec<u8>),
    /// A value that was skipped.
    TooLarge(Problem),
    /// Text after which the start of the next value is unknown. Guessing could take a nested object for a record.
    Unreadable(Problem),
}

/// The state between two bytes of the stream.
pub(super) struct Splitter {
    max_bytes: usize,
    /// The current value so far, up to the size limit.
    text: Vec<u8>,
    size: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Splitter {
    pub(super) const fn new(max_bytes: usize) -> Splitter {
        Splitter { max_bytes, text: Vec::new(), size: 0, depth: 0, is_in_string: false, is_escaped: false }
    }

    /// Returns whether a value has started and not ended.
    pub(super) const fn is_in_value(&self) -> bool {
        self.depth > 0
    }

    /// Consumes input up to the end of the next piece, or all of it if no piece ends there.
    pub(super) fn next(&mut self, input: &mut &[u8]) -> Option<Piece> {
        while let Some(&byte) = input.split_off_first() {
            if let Some(piece) = self.push(byte) {
                return Some(piece);
            }
        }
        None
    }

    fn push(&mut self, byte: u8) -> Option<Piece> {
        let unreadable = |text: &str| Some(Piece::Unreadable(Problem::bad_request(text)));
        match byte {
            b'\n' if self.is_in_string => return unreadable("a string is not closed before the end of its line"),
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.is_in_string => self.is_escaped = true,
            _ if self.is_in_string => self.is_in_string = byte != b'"',
            b'{' | b'[' => self.depth += 1,
            _ if self.depth == 0 && byte.is_ascii_whitespace() => return None,
            _ if self.depth == 0 => return unreadable("expected a JSON object"),
            b'}' | b']' => self.depth -= 1,
            b'"' => self.is_in_string = true,
            _ => {}
        }
        self.size += 1;
        if self.size <= self.max_bytes {
            self.text.push(byte);
        } else if self.size > self.max_bytes * SKIP_FACTOR {
            return Some(Piece::Unreadable(self.too_large()));
        }
        if self.depth > 0 {
            return None;
        }
        let text = std::mem::take(&mut self.text);
        let size = std::mem::take(&mut self.size);
        Some(if size <= self.max_bytes { Piece::Value(text) } else { Piece::TooLarge(self.too_large()) })
    }

    fn too_large(&self) -> Problem {
        let text = format!("the record's JSON is larger than {} bytes", self.max_bytes);
        Problem::new(StatusCode::PAYLOAD_TOO_LARGE, 413, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the values and the statuses of the errors, up to the first unreadable piece.
    fn split(text: &str, chunk_size: usize) -> Vec<String> {
        let mut splitter = Splitter::new(24);
        let mut pieces = Vec::new();
        for mut chunk in text.as_bytes().chunks(chunk_size) {
            while let Some(piece) = splitter.next(&mut chunk) {
                match piece {
                    Piece::Value(text) => pieces.push(String::from_utf8(text).unwrap()),
                    Piece::TooLarge(problem) => pieces.push(problem.status().as_str().to_owned()),
                    Piece::Unreadable(problem) => {
                        pieces.push(format!("{} end", problem.status().as_str()));
                        return pieces;
                    }
                }
            }
        }
        pieces
    }

    #[test]
    fn values_are_found_wherever_the_chunks_end() {
        let values = [r#"{"a":"}\"\\"}"#, "{\"ü\":\n[{},{}]}", "[]", "{}"];
        for chunk_size in 1..50 {
            assert_eq!(split(&values.concat(), chunk_size), values);
            assert_eq!(split(&format!(" {}\n{{", values.join("\r\n")), chunk_size), values);
        }
    }

    #[test]
    fn a_large_value_is_skipped_but_an_endless_one_ends_the_stream() {
        assert_eq!(split(&format!(r#"{{"a":"{}"}}{{}}"#, "}".repeat(30)), 7), ["413", "{}"]);
        assert_eq!(split(&format!("{{{}", "{}".repeat(500)), 7), ["413 end"]);
    }

    #[test]
    fn nested_objects_are_never_taken_for_records_after_a_syntax_error() {
        for text in [r#"{}"value":{"data":1}}"#, "{}{\"key\":\"open\n,\"value\":{}}", "{}}{}"] {
            assert_eq!(split(text, 3), ["{}", "400 end"], "{text}");
        }
    }
}
