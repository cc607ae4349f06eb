//! Terminals: what may be written to one. Names, keys and messages of others come by here before a person sees them; a pipe
//! gets the bytes.

use std::borrow::Cow;
use std::io::{self, IsTerminal as _, Write};
use std::sync::LazyLock;

use logbus_model::{visible, visible_line};

static OUT: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
static ERR: LazyLock<bool> = LazyLock::new(|| io::stderr().is_terminal());

/// Text for stdout.
pub fn for_out(text: &str) -> Cow<'_, str> {
    if *OUT { visible(text) } else { Cow::Borrowed(text) }
}

/// A cell of a table on stdout.
pub fn cell(text: &str) -> Cow<'_, str> {
    if *OUT { visible_line(text) } else { Cow::Borrowed(text) }
}

/// Text for stderr.
pub fn for_err(text: &str) -> Cow<'_, str> {
    if *ERR { visible(text) } else { Cow::Borrowed(text) }
}

/// Prints to stderr. Unlike `eprint!`, it does not panic if the reader has gone, which would change the exit code.
pub fn print_err(text: &str) {
    let _ = io::stderr().write_all(for_err(text).as_bytes());
}

/// One line for stderr, which cannot begin another.
pub fn line_for_err(text: &str) -> Cow<'_, str> {
    if *ERR { visible_line(text) } else { Cow::Borrowed(text) }
}

/// Whether a picture can be drawn over the last one on stdout; `TERM=dumb` says that the terminal only takes lines.
pub fn can_draw() -> bool {
    *OUT && !is_dumb()
}

/// Whether a line on stderr can be drawn anew, as progress is.
pub fn takes_bars() -> bool {
    *ERR && !is_dumb()
}

/// Whether the terminal knows no orders.
pub fn is_dumb() -> bool {
    std::env::var_os("TERM").is_some_and(|term| term == "dumb")
}

/// A stream to a terminal through which text of others goes; to anything else, the stream as it is.
pub struct Shown<W> {
    to: W,
    is_terminal: bool,
    /// The colours of our own log pass.
    keeps_escapes: bool,
    /// The beginning of a letter that is not whole yet.
    rest: Vec<u8>,
}

impl<W: Write> Shown<W> {
    /// For records and other answers.
    pub fn new(to: W, is_terminal: bool) -> Shown<W> {
        Shown { to, is_terminal, keeps_escapes: false, rest: Vec::new() }
    }

    /// For a log that escapes what begins with ESC itself, and colours its lines with it.
    pub fn log(to: W, is_terminal: bool) -> Shown<W> {
        Shown { keeps_escapes: true, ..Shown::new(to, is_terminal) }
    }

    fn pass(&mut self, text: &str) -> io::Result<()> {
        if !self.keeps_escapes {
            return self.to.write_all(visible(text).as_bytes());
        }
        // An event is written at once, and is one line.
        let event = text.strip_suffix('\n');
        let parts: Vec<Cow<'_, str>> = event.unwrap_or(text).split('\x1b').map(visible_line).collect();
        self.to.write_all(parts.join("\x1b").as_bytes())?;
        if event.is_some() { self.to.write_all(b"\n") } else { Ok(()) }
    }
}

impl<W: Write> Write for Shown<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.to.write(bytes);
        }
        let all = [std::mem::take(&mut self.rest).as_slice(), bytes].concat();
        let mut from = 0;
        for chunk in all.utf8_chunks() {
            self.pass(chunk.valid())?;
            from += chunk.valid().len();
            let broken = chunk.invalid();
            // Bytes at the end may be the first of a letter; others are none, and terminals show them as such.
            if from + broken.len() == all.len()
                && broken.first().is_some_and(|first| *first >= 0xc2)
                && broken.len() < 4
            {
                self.rest = broken.to_vec();
            } else {
                self.pass(&char::REPLACEMENT_CHARACTER.to_string().repeat(usize::from(!broken.is_empty())))?;
            }
            from += broken.len();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(parts: &[&[u8]], is_terminal: bool) -> String {
        let mut out = Vec::new();
        let mut shown = Shown::new(&mut out, is_terminal);
        parts.iter().for_each(|part| shown.write_all(part).unwrap());
        String::from_utf8_lossy(&out).into_owned()
    }

    #[test]
    fn a_terminal_is_shown_what_would_steer_it_and_a_pipe_gets_the_bytes() {
        assert_eq!(written(&[b"a\x1b[31m\tb\n"], true), "a\\x1b[31m\tb\n");
        assert_eq!(written(&[b"a\x1b[31m\tb\n"], false), "a\x1b[31m\tb\n");
    }

    #[test]
    fn letters_may_come_in_pieces() {
        assert_eq!(written(&[b"\xc3", b"\xa9\xc2", b"\x9b1m"], true), "é\\x9b1m");
        assert_eq!(written(&[b"\xff\x1b"], true), "\u{fffd}\\x1b");
    }

    #[test]
    fn a_log_keeps_its_colours_alone() {
        let mut out = Vec::new();
        Shown::log(&mut out, true).write_all(b"\x1b[32mINFO\x1b[0m client \x07\rgone\nERROR\n").unwrap();
        assert_eq!(out, b"\x1b[32mINFO\x1b[0m client \\x07\\rgone\\nERROR\n");
    }
}
