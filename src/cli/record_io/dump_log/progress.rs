//! Progress bar for large dumps, shown only if stderr is a terminal.

use std::io::{self, IsTerminal as _, Write};

use indicatif::{ProgressBar, ProgressStyle};

use logbus_cli_common::terminal::{EscapingWriter, supports_progress_bar};

/// Minimum input size for which a progress bar is shown.
const MIN_BYTES_FOR_BAR: u64 = 256 << 20;

/// Progress over all the bytes that one command reads.
pub struct Progress {
    bar: Option<ProgressBar>,
}

/// Progress within one file.
pub struct FileProgress<'a> {
    bar: Option<&'a ProgressBar>,
    size: u64,
    seen: u64,
}

impl Progress {
    /// Creates a bar for `total` bytes, if the input is large enough and stderr is a terminal.
    pub fn new(total: u64) -> Progress {
        let shown = total >= MIN_BYTES_FOR_BAR && supports_progress_bar();
        Progress { bar: shown.then(|| bar(total)) }
    }

    /// Creates an instance without a bar.
    pub const fn none() -> Progress {
        Progress { bar: None }
    }

    /// Starts tracking a file of `size` bytes.
    pub const fn file(&self, size: u64) -> FileProgress<'_> {
        FileProgress { bar: self.bar.as_ref(), size, seen: 0 }
    }

    /// Removes the bar.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }

    /// Returns a buffered stdout that prints above the bar, and escapes control characters for a terminal.
    pub fn stdout(&self) -> Box<dyn Write> {
        let stdout = io::stdout();
        let above = self.wrap(stdout.lock(), stdout.is_terminal());
        Box::new(io::BufWriter::with_capacity(64 << 10, EscapingWriter::new(above, stdout.is_terminal())))
    }

    /// Returns a stderr that prints above the bar.
    pub fn stderr(&self) -> Box<dyn Write> {
        Box::new(self.wrap(io::stderr(), true))
    }

    /// Wraps a stream that shares the terminal with the bar.
    fn wrap<W: Write>(&self, inner: W, on_terminal: bool) -> AboveBar<W> {
        AboveBar { bar: self.bar.clone().filter(|_| on_terminal), inner, partial_line: Vec::new() }
    }
}

impl FileProgress<'_> {
    /// Records that the file has been read up to `position`.
    pub fn set_position(&mut self, position: u64) {
        if let Some(bar) = self.bar
            && position > self.seen
        {
            bar.inc(position - self.seen);
            self.seen = position;
        }
    }
}

impl Drop for FileProgress<'_> {
    fn drop(&mut self) {
        self.set_position(self.size);
    }
}

fn bar(total: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {bytes}/{total_bytes}  {bytes_per_sec}  {eta} left");
    ProgressBar::new(total).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

/// A writer that prints above the bar. It writes only complete lines, because the bar overwrites the cursor's line.
struct AboveBar<W: Write> {
    bar: Option<ProgressBar>,
    inner: W,
    partial_line: Vec<u8>,
}

impl<W: Write> Write for AboveBar<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(bar) = self.bar.as_ref().filter(|bar| !bar.is_finished()) else {
            self.inner.write_all(&std::mem::take(&mut self.partial_line))?;
            return self.inner.write(bytes);
        };
        let whole = memchr::memrchr(b'\n', bytes).map_or(0, |at| at + 1);
        if whole > 0 {
            bar.suspend(|| {
                self.inner.write_all(&std::mem::take(&mut self.partial_line))?;
                self.inner.write_all(&bytes[..whole])?;
                self.inner.flush()
            })?;
        }
        self.partial_line.extend_from_slice(&bytes[whole..]);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.bar.as_ref().is_none_or(ProgressBar::is_finished) {
            self.inner.write_all(&std::mem::take(&mut self.partial_line))?;
        }
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_only_complete_lines_while_the_bar_is_shown() {
        let progress = Progress { bar: Some(ProgressBar::hidden()) };
        let mut written = Vec::new();
        let mut out = progress.wrap(&mut written, true);
        out.write_all(b"one\ntw").unwrap();
        out.flush().unwrap();
        assert_eq!(*out.inner, b"one\n");
        out.write_all(b"o\nthree").unwrap();
        assert_eq!(*out.inner, b"one\ntwo\n");
        progress.finish();
        out.flush().unwrap();
        assert_eq!(written, b"one\ntwo\nthree");
    }

    #[test]
    fn counts_progress_across_files() {
        let bar = ProgressBar::hidden();
        bar.set_length(30);
        let progress = Progress { bar: Some(bar.clone()) };
        let mut first = progress.file(10);
        first.set_position(4);
        let mut second = progress.file(20);
        second.set_position(7);
        drop(first);
        assert_eq!(bar.position(), 17);
    }
}
