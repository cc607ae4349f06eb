//! Reads lines from stdin or a file on a separate thread, because an async command must not block on a terminal. A line
//! ends at `\n`, `\r\n` or `\r`, as in Kafka's tools.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal as _, Read, Seek as _, SeekFrom};
use std::os::fd::AsFd as _;
use std::path::Path;

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use tokio::sync::mpsc;

use logbus_client::text_file::not_text;
use logbus_model::text::NotText;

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

/// The meaning of a byte order mark at the start of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ByteOrderMark {
    /// It names the encoding of the input, which is converted to UTF-8.
    Decode,
    /// It is a part of the first record.
    Keep,
}

/// Opens a file, or stdin without a path.
pub fn open(path: Option<&Path>) -> io::Result<File> {
    match path {
        Some(path) => File::open(path),
        None => io::stdin().as_fd().try_clone_to_owned().map(File::from),
    }
}

/// Starts reading records. The channel closes at the end of the input.
///
/// A line that is far longer than `max_request_size` yields [`LineTooLong`], and reading continues with the next line.
pub fn read(file: File, mark: ByteOrderMark, max_request_size: usize) -> mpsc::Receiver<Chunk> {
    let (sender, receiver) = mpsc::channel(READ_AHEAD_CHUNKS);
    std::thread::spawn(move || {
        pump_file(&file, mark, max_request_size, &mut |chunk| sender.blocking_send(chunk).is_ok())
    });
    receiver
}

/// Passes the chunks that [`read`] will return for a regular file to `visit`, until that returns `false`.
pub fn scan(
    file: &File,
    mark: ByteOrderMark,
    max_request_size: usize,
    visit: &mut dyn FnMut(Chunk) -> bool,
) -> io::Result<()> {
    read_ahead(file, |file| pump_file(file, mark, max_request_size, visit))
}

/// Lets `read` read a regular file, and then restores its position. Redirected stdin need not be at its start.
pub fn read_ahead<T>(mut file: &File, read: impl FnOnce(&File) -> T) -> io::Result<T> {
    let position = file.stream_position()?;
    let result = read(file);
    file.seek(SeekFrom::Start(position))?;
    Ok(result)
}

fn pump_file(file: &File, mark: ByteOrderMark, max_request_size: usize, emit: &mut dyn FnMut(Chunk) -> bool) {
    let source: Box<dyn Read> = match mark {
        ByteOrderMark::Decode => Box::new(decoded(file)),
        ByteOrderMark::Keep => Box::new(file),
    };
    pump(source, max_request_size.saturating_add(MAX_LINE), emit);
}

/// Returns `source` without its byte order mark, and converted to UTF-8 if it has one.
pub fn decoded(source: impl Read) -> impl Read {
    DecodingReader::new(source)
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

/// A reader that strips a byte order mark, and converts UTF-16 that has one to UTF-8. Other input passes through
/// unchanged, because records may be binary.
///
/// `encoding_rs_io` would wait for three bytes, which holds back a short line, and it replaces invalid UTF-16.
struct DecodingReader<R> {
    source: R,
    /// Bytes to return before reading more.
    ready: VecDeque<u8>,
    state: State,
}

enum State {
    Start,
    Unchanged,
    Utf16(Decoder),
    Ended,
}

impl<R: Read> DecodingReader<R> {
    fn new(source: R) -> DecodingReader<R> {
        DecodingReader { source, ready: VecDeque::new(), state: State::Start }
    }

    fn read_mark(&mut self) -> io::Result<State> {
        // No mark contains an ASCII byte, so this never waits for input after the end of a line.
        let mut head = Vec::new();
        while head.len() < 3 && !head.last().is_some_and(u8::is_ascii) {
            if self.source.by_ref().take(1).read_to_end(&mut head)? == 0 {
                self.ready = head.into();
                return Ok(State::Ended);
            }
            match Encoding::for_bom(&head) {
                Some((encoding, _)) if encoding == UTF_8 => return Ok(State::Unchanged),
                Some((encoding, _)) => return Ok(State::Utf16(encoding.new_decoder_without_bom_handling())),
                None => {}
            }
        }

        self.ready = head.into();
        Ok(State::Unchanged)
    }
}

impl<R: Read> Read for DecodingReader<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.ready.is_empty() {
            match &mut self.state {
                State::Start => self.state = self.read_mark()?,
                State::Unchanged => return self.source.read(buf),
                State::Ended => return Ok(0),
                State::Utf16(decoder) => {
                    let mut bytes = [0; 8 << 10];
                    let len = self.source.read(&mut bytes)?;
                    let mut text = String::with_capacity(2 * bytes.len());
                    let (result, _) = decoder.decode_to_string_without_replacement(&bytes[..len], &mut text, len == 0);
                    if len == 0 {
                        self.state = State::Ended;
                    }

                    // The mark of UTF-32 reads as that of UTF-16 and a zero.
                    if result != DecoderResult::InputEmpty || text.contains('\0') {
                        return Err(not_text(NotText::InvalidStream));
                    }
                    self.ready = text.into_bytes().into();
                }
            }
        }
        self.ready.read(buf)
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
        }
    }

    #[test]
    fn passes_binary_records_through() {
        assert_eq!(read(b"\xff\x00\x01a\nb\0c\n"), [&b"\xff\x00\x01a"[..], b"b\0c"]);
        for line in [&b"M\xfcller"[..], b"a\0b\0c\0", b"\0a\0b", b"\xef\xbb", b"\xff", b"\xfe\xfe\xff"] {
            assert_eq!(read(line), [line]);
        }
        assert_eq!(read(b"\xef\xbb\xbfM\xfcller"), [b"M\xfcller"]);
    }

    #[test]
    fn a_short_line_is_returned_without_waiting_for_more_input() {
        struct Idle;
        impl Read for Idle {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(io::ErrorKind::WouldBlock.into())
            }
        }

        let cases: [(&[u8], &[u8]); 4] =
            [(b"\n", b"\n"), (b"a\r", b"a\r"), (b"\xff\n", b"\xff\n"), (b"\xff\xfe\n\0", b"\n")];
        for (typed, expected) in cases {
            let mut first = None;
            pump(DecodingReader::new(typed.chain(Idle)), MAX_LINE, |chunk| {
                first = chunk.ok();
                false
            });
            assert_eq!(first.as_deref(), Some(expected));
        }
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
    fn rejects_a_lone_surrogate_and_utf_32_but_not_a_replacement_character() {
        for input in [&b"\xff\xfe\x00\xd8a\0"[..], b"\xff\xfe\0\0a\0\0\0"] {
            let error = io::read_to_string(text(input)).unwrap_err();
            assert_eq!(error.to_string(), NotText::InvalidStream.to_string());
        }
        assert_eq!(read(b"\xff\xfe\xfd\xff"), ["\u{fffd}".as_bytes()]);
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
