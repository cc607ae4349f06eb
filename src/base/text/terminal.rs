//! Terminal output. Control characters in untrusted names, keys and messages are escaped before they reach a terminal.
//! A pipe receives the raw bytes.

use std::borrow::Cow;
use std::io::{self, IsTerminal as _, Write};
use std::sync::LazyLock;

use logbus_model::{visible, visible_line};

static STDOUT_IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
static STDERR_IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stderr().is_terminal());

/// Escapes control characters if stdout is a terminal.
pub fn for_out(text: &str) -> Cow<'_, str> {
    if *STDOUT_IS_TERMINAL { visible(text) } else { Cow::Borrowed(text) }
}

/// Escapes a table cell, including its line breaks, if stdout is a terminal.
pub fn cell(text: &str) -> Cow<'_, str> {
    if *STDOUT_IS_TERMINAL { visible_line(text) } else { Cow::Borrowed(text) }
}

/// Escapes control characters if stderr is a terminal.
pub fn for_err(text: &str) -> Cow<'_, str> {
    if *STDERR_IS_TERMINAL { visible(text) } else { Cow::Borrowed(text) }
}

/// Prints to stderr. Unlike `eprint!`, it does not panic on a closed pipe, which would change the exit code.
pub fn print_err(text: &str) {
    let _ = io::stderr().write_all(for_err(text).as_bytes());
}

/// Escapes control characters, including line breaks, if stderr is a terminal.
pub fn line_for_err(text: &str) -> Cow<'_, str> {
    if *STDERR_IS_TERMINAL { visible_line(text) } else { Cow::Borrowed(text) }
}

/// Returns whether stdout is a terminal that supports redrawing the screen, which `TERM=dumb` does not.
pub fn can_draw() -> bool {
    *STDOUT_IS_TERMINAL && !is_dumb()
}

/// Returns whether stderr is a terminal that can show a progress bar.
pub fn supports_progress_bar() -> bool {
    *STDERR_IS_TERMINAL && !is_dumb()
}

/// Returns whether the terminal lacks support for escape sequences.
pub fn is_dumb() -> bool {
    std::env::var_os("TERM").is_some_and(|term| term == "dumb")
}

/// A writer that escapes control characters for a terminal, and passes bytes through unchanged otherwise.
pub struct EscapingWriter<W> {
    inner: W,
    is_terminal: bool,
    /// Whether ESC passes through, for the colours of our own log.
    keeps_escapes: bool,
    /// The first bytes of an incomplete UTF-8 character.
    rest: Vec<u8>,
}

impl<W: Write> EscapingWriter<W> {
    /// Creates a writer for records and other command output.
    pub fn new(to: W, is_terminal: bool) -> EscapingWriter<W> {
        EscapingWriter { inner: to, is_terminal, keeps_escapes: false, rest: Vec::new() }
    }

    /// Creates a writer for the log, which uses ESC for colours and already escapes it in messages.
    pub fn log(to: W, is_terminal: bool) -> EscapingWriter<W> {
        EscapingWriter { keeps_escapes: true, ..EscapingWriter::new(to, is_terminal) }
    }

    fn write_escaped(&mut self, text: &str) -> io::Result<()> {
        if !self.keeps_escapes {
            return self.inner.write_all(visible(text).as_bytes());
        }
        // Each event arrives in a single write and must stay on one line.
        let event = text.strip_suffix('\n');
        let parts: Vec<Cow<'_, str>> = event.unwrap_or(text).split('\x1b').map(visible_line).collect();
        self.inner.write_all(parts.join("\x1b").as_bytes())?;
        if event.is_some() { self.inner.write_all(b"\n") } else { Ok(()) }
    }
}

impl<W: Write> Write for EscapingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.inner.write(bytes);
        }
        let all = [std::mem::take(&mut self.rest).as_slice(), bytes].concat();
        let mut from = 0;
        for chunk in all.utf8_chunks() {
            self.write_escaped(chunk.valid())?;
            from += chunk.valid().len();
            let invalid = chunk.invalid();
            // Trailing bytes may start a character that the next write completes. Other invalid bytes become U+FFFD, as
            // a terminal would show them.
            if from + invalid.len() == all.len()
                && invalid.first().is_some_and(|first| *first >= 0xc2)
                && invalid.len() < 4
            {
                self.rest = invalid.to_vec();
            } else {
                self.write_escaped(&char::REPLACEMENT_CHARACTER.to_string().repeat(usize::from(!invalid.is_empty())))?;
            }
            from += invalid.len();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(parts: &[&[u8]], is_terminal: bool) -> String {
        let mut out = Vec::new();
        let mut shown = EscapingWriter::new(&mut out, is_terminal);
        parts.iter().for_each(|part| shown.write_all(part).unwrap());
        String::from_utf8_lossy(&out).into_owned()
    }

    #[test]
    fn escapes_control_characters_only_for_a_terminal() {
        assert_eq!(written(&[b"a\x1b[31m\tb\n"], true), "a\\x1b[31m\tb\n");
        assert_eq!(written(&[b"a\x1b[31m\tb\n"], false), "a\x1b[31m\tb\n");
    }

    #[test]
    fn handles_characters_split_across_writes() {
        assert_eq!(written(&[b"\xc3", b"\xa9\xc2", b"\x9b1m"], true), "é\\x9b1m");
        assert_eq!(written(&[b"\xff\x1b"], true), "\u{fffd}\\x1b");
    }

    #[test]
    fn log_keeps_colours_and_escapes_other_control_characters() {
        let mut out = Vec::new();
        EscapingWriter::log(&mut out, true).write_all(b"\x1b[32mINFO\x1b[0m client \x07\rgone\nERROR\n").unwrap();
        assert_eq!(out, b"\x1b[32mINFO\x1b[0m client \\x07\\rgone\\nERROR\n");
    }
}
