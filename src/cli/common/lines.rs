//! Reads lines from stdin or a file on a separate thread, because an async command must not block on a terminal. A line
//! ends at `\n`, `\r\n` or `\r`, as in Kafka's tools.

use std::io::{self, BufRead, BufReader, IsTerminal as _, Read};
use std::path::Path;

use tokio::sync::mpsc;

use logbus_client::text_file::not_text;
use logbus_model::text::{ByteOrder, NotText, TextEncoding, UTF8_MARK};

/// Number of bytes per read.
const CHUNK_BYTES: usize = 256 << 10;
/// Maximum number of chunks that are read ahead.
const READ_AHEAD_CHUNKS: usize = 4;
/// Maximum line length that a terminal delivers; it drops the rest (`N_TTY_BUF_SIZE`, minus one byte for the newline).
const TERMINAL_LINE: usize = 4095;

/// Maximum line length of text input. Records may exceed `max.request.size` by this much and still get an error with
/// their exact size.
const MAX_LINE: usize = 16 << 20;

/// The error for a line that exceeds the limit. The line is not buffered.
#[derive(Debug, thiserror::Error)]
#[error("the line is longer than {max_bytes} bytes")]
pub struct LineTooLong {
    max_bytes: usize,
}

impl LineTooLong {
    /// Returns whether `error` reports such a line.
    pub fn is(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|inner| inner.is::<LineTooLong>())
    }

    fn error(max_bytes: usize) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, LineTooLong { max_bytes })
    }
}

/// A chunk of input. Every chunk except the last ends with a complete line.
pub type Chunk = io::Result<Vec<u8>>;

/// Starts reading records. The channel closes at the end of the input.
///
/// A line that is far longer than `max_request_size` yields [`LineTooLong`], and reading continues with the next line.
pub fn read(path: Option<&Path>, max_request_size: usize) -> io::Result<mpsc::Receiver<Chunk>> {
    let source: Box<dyn Read + Send> = match path {
        Some(path) => Box::new(std::fs::File::open(path)?),
        None => Box::new(io::stdin()),
    };
    let max_line = max_request_size.saturating_add(MAX_LINE);
    let (sender, receiver) = mpsc::channel(READ_AHEAD_CHUNKS);
    std::thread::spawn(move || {
        pump(DecodingReader::new(source), max_line, |chunk| sender.blocking_send(chunk).is_ok())
    });
    Ok(receiver)
}

/// Returns stdin as text, for reading commands or a single value.
pub fn stdin() -> impl BufRead {
    text(io::stdin())
}

/// Returns `source` as text. Reading fails on a line of more than [`MAX_LINE`] bytes.
pub fn text(source: impl Read) -> impl BufRead {
    BufReader::new(LineLimit { source: DecodingReader::new(source), line_len: 0 })
}

struct LineLimit<R> {
    source: R,
    line_len: usize,
}

impl<R: Read> Read for LineLimit<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.line_len > MAX_LINE {
            return Err(LineTooLong::error(MAX_LINE));
        }
        let n = self.source.read(buf)?;
        self.line_len = memchr::memrchr(b'\n', &buf[..n]).map_or(self.line_len + n, |end| n - end - 1);
        Ok(n)
    }
}

/// Returns whether the terminal may have truncated a typed or pasted line.
pub fn is_truncated(line: &[u8], from: Option<&Path>) -> bool {
    line.len() == TERMINAL_LINE && from.is_none() && io::stdin().is_terminal()
}

/// Explanation shown for a line that the terminal truncated.
pub const TRUNCATED_BY_TERMINAL: &str = "the terminal truncates lines to 4,095 bytes";

fn pump(mut source: impl Read, max_line: usize, mut emit: impl FnMut(Chunk) -> bool) {
    let mut rest: Vec<u8> = Vec::new();
    // Whether the previous chunk ended with a CR that may be the first half of a CRLF.
    let mut pending_cr = false;
    let mut skipping = false;
    loop {
        if rest.len() > max_line {
            (rest, skipping) = (Vec::new(), true);
            if !emit(Err(LineTooLong::error(max_line))) {
                return;
            }
        }
        let filled = rest.len();
        rest.resize(filled + CHUNK_BYTES, 0);
        match source.read(&mut rest[filled..]) {
            Ok(0) => {
                rest.truncate(filled);
                if !rest.is_empty() {
                    emit(Ok(rest));
                }
                return;
            }
            Ok(n) => {
                rest.truncate(filled + n);
                if skipping {
                    let end = memchr::memchr2(b'\n', b'\r', &rest);
                    (skipping, pending_cr) = (end.is_none(), end.is_some_and(|end| rest[end] == b'\r'));
                    rest.drain(..end.map_or(n, |end| end + 1));
                    if rest.is_empty() {
                        continue;
                    }
                }
                if std::mem::take(&mut pending_cr) && rest.first() == Some(&b'\n') {
                    rest.remove(0);
                }
                // The bytes from earlier reads contain no line ending.
                if let Some(end) = memchr::memrchr2(b'\n', b'\r', &rest[filled.min(rest.len())..]) {
                    let tail = rest.split_off(filled + end + 1);
                    pending_cr = tail.is_empty() && rest.ends_with(b"\r");
                    if !emit(Ok(std::mem::replace(&mut rest, tail))) {
                        return;
                    }
                }
            }
            Err(e) if e.kind() == io::ErrorKind::Interrupted => rest.truncate(filled),
            Err(e) => {
                emit(Err(e));
                return;
            }
        }
    }
}

/// Splits a chunk into lines, without their line endings.
pub fn lines(chunk: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = chunk;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let Some(end) = memchr::memchr2(b'\n', b'\r', rest) else { return Some(std::mem::take(&mut rest)) };
        let line = &rest[..end];
        let after = &rest[end..];
        rest = after.strip_prefix(b"\r\n").unwrap_or(&after[1..]);
        Some(line)
    })
}

/// A reader that strips the byte order mark and converts UTF-16 to UTF-8. Other input passes through unchanged, because
/// records may be binary.
struct DecodingReader<R> {
    source: R,
    /// Decoded bytes to return before reading more.
    ready: Vec<u8>,
    position: usize,
    utf16: Option<Utf16Decoder>,
    is_detected: bool,
}

/// State of UTF-16 decoding.
struct Utf16Decoder {
    order: ByteOrder,
    /// An incomplete character: an odd byte, or the first half of a surrogate pair.
    bytes: Vec<u8>,
}

impl<R: Read> DecodingReader<R> {
    fn new(source: R) -> DecodingReader<R> {
        DecodingReader { source, ready: Vec::new(), position: 0, utf16: None, is_detected: false }
    }

    /// Reads enough input to detect the encoding.
    fn detect_encoding(&mut self, read_size: usize) -> io::Result<()> {
        let mut head = std::mem::take(&mut self.ready);
        while !can_detect_encoding(&head) {
            let filled = head.len();
            head.resize(filled + read_size.max(4), 0);
            let read = self.source.read(&mut head[filled..]);
            head.truncate(filled + *read.as_ref().unwrap_or(&0));
            match read {
                Ok(0) => break,
                Ok(_) => {}
                Err(error) => {
                    self.ready = head;
                    return Err(error);
                }
            }
        }
        self.is_detected = true;
        match TextEncoding::of(&head) {
            TextEncoding::Unmarked => self.ready = head,
            TextEncoding::MarkedUtf8 => self.ready = head.split_off(UTF8_MARK.len()),
            TextEncoding::Utf32 => return Err(not_text(NotText::Utf32)),
            TextEncoding::Utf16(order, mark) => {
                let mut wide = Utf16Decoder { order, bytes: Vec::new() };
                self.ready = wide.decode(&head[mark..])?;
                self.utf16 = Some(wide);
            }
        }
        Ok(())
    }
}

/// Returns whether `head` is long enough to detect the encoding. A byte order mark has at most four bytes. Without one,
/// the zero bytes in the first complete line decide.
fn can_detect_encoding(head: &[u8]) -> bool {
    let end = head.iter().position(|&byte| byte == b'\n');
    if head.contains(&0) {
        end.is_some_and(|at| at + 1 < head.len() || head.len().is_multiple_of(2)) || head.len() >= CHUNK_BYTES
    } else {
        end.is_some() || head.len() >= 4
    }
}

impl Utf16Decoder {
    /// Appends `more` and returns all complete characters as UTF-8.
    fn decode(&mut self, more: &[u8]) -> io::Result<Vec<u8>> {
        self.bytes.extend_from_slice(more);
        let mut whole = self.bytes.len() / 2 * 2;
        let unit = |at: usize| self.order.unit([self.bytes[at], self.bytes[at + 1]]);
        if whole > 0 && (0xd800..0xdc00).contains(&unit(whole - 2)) {
            whole -= 2;
        }
        let units = (0..whole).step_by(2).map(unit);
        let text: Result<String, _> = char::decode_utf16(units).collect();
        let text = text.map_err(|_| not_text(NotText::HalfLetter))?;
        self.bytes.drain(..whole);
        Ok(text.into_bytes())
    }
}

impl<R: Read> Read for DecodingReader<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if !self.is_detected {
            self.detect_encoding(buf.len())?;
        }
        loop {
            if self.position < self.ready.len() {
                let n = buf.len().min(self.ready.len() - self.position);
                buf[..n].copy_from_slice(&self.ready[self.position..self.position + n]);
                self.position += n;
                return Ok(n);
            }
            let Some(wide) = &mut self.utf16 else { return self.source.read(buf) };
            let mut more = vec![0; buf.len().max(4)];
            let n = self.source.read(&mut more)?;
            if n == 0 {
                return if wide.bytes.is_empty() { Ok(0) } else { Err(not_text(NotText::HalfLetter)) };
            }
            self.ready = wide.decode(&more[..n])?;
            self.position = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct SlowReader<'a>(&'a [u8], usize);

    impl Read for SlowReader<'_> {
        fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
            let n = self.1.min(self.0.len()).min(buf.len());
            buf[..n].copy_from_slice(&self.0[..n]);
            self.0 = &self.0[n..];
            Ok(n)
        }
    }

    /// Returns the lines of `input`, and asserts that they do not depend on the read size.
    fn read(input: &[u8]) -> Vec<Vec<u8>> {
        let cut = |step: usize| {
            let mut seen: Vec<Vec<u8>> = Vec::new();
            pump(DecodingReader::new(SlowReader(input, step)), MAX_LINE, |chunk| {
                seen.extend(lines(&chunk.unwrap()).map(<[u8]>::to_vec));
                true
            });
            seen
        };
        let whole = cut(1000);
        for step in [1, 2, 3, 5] {
            assert_eq!(cut(step), whole, "step {step}");
        }
        whole
    }

    #[test]
    fn splits_on_lf_crlf_and_cr_for_any_read_size() {
        assert_eq!(read(b"one\r\n\ntwo\rthree\r\r\nlast"), [&b"one"[..], b"", b"two", b"three", b"", b"last"]);
        assert_eq!(read(b"\n"), [b""]);
        assert!(read(b"").is_empty());
    }

    #[test]
    fn strips_the_bom_and_converts_utf_16_to_utf_8() {
        assert_eq!(read("\u{feff}a,b\n".as_bytes()), [b"a,b"]);
        for unit in [u16::to_le_bytes, u16::to_be_bytes] {
            let wide: Vec<u8> = "\u{feff}é😀,b\r\nc\n".encode_utf16().flat_map(unit).collect();
            assert_eq!(read(&wide), ["é😀,b".as_bytes(), b"c"]);
            assert_eq!(read(&b"a\0\n\0b\0\n\0"[..]), [b"a", b"b"], "without a byte order mark");
        }
    }

    #[test]
    fn passes_binary_records_through() {
        assert_eq!(read(b"\xff\x00\x01a\nb\0c\n"), [&b"\xff\x00\x01a"[..], b"b\0c"]);
        assert_eq!(read(b"M\xfcller"), [b"M\xfcller"]);
    }

    #[test]
    fn an_overlong_line_is_reported_once_and_the_next_line_is_read() {
        for (step, end) in [1, 2, 3, 5].into_iter().flat_map(|step| ["\n", "\r", "\r\n"].map(|end| (step, end))) {
            let input = ["one", &"x".repeat(40), "two"].join(end);
            let mut seen = Vec::new();
            pump(SlowReader(input.as_bytes(), step), 10, |chunk| {
                match chunk {
                    Ok(chunk) => seen.extend(lines(&chunk).map(|line| String::from_utf8_lossy(line).into_owned())),
                    Err(error) => seen.push(error.to_string()),
                }
                true
            });
            assert_eq!(seen, ["one", "the line is longer than 10 bytes", "two"], "{step} {end:?}");
        }
    }

    #[test]
    fn rejects_an_endless_line() {
        let mut refused = false;
        pump(io::repeat(b'x'), 1 << 20, |chunk| {
            refused = chunk.is_err_and(|error| LineTooLong::is(&error));
            false
        });
        assert!(refused);
        assert!(LineTooLong::is(&text(io::repeat(b'x')).read_line(&mut String::new()).unwrap_err()));
    }

    #[test]
    fn rejects_an_incomplete_character_at_the_end() {
        let mut seen = Vec::new();
        pump(DecodingReader::new(&b"\xff\xfea\0\n\0b"[..]), MAX_LINE, |chunk| {
            seen.push(chunk.is_ok());
            true
        });
        assert_eq!(seen, [true, false]);
    }
}
