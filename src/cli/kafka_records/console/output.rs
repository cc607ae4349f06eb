//! The stdout of the console consumers, which commit or acknowledge only what they have flushed.

use std::io::{self, BufWriter, Write};

use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::pipe::Counted;
use logbus_cli_common::stdout::Stdout;
use logbus_kafka_common::report;

/// No record is shorter as a line of JSON.
const MIN_JSON_BYTES: u64 = 64;

/// Writes records as text or as JSON, and counts their bytes.
pub(super) struct Output {
    pub(super) text: Counted<BufWriter<Stdout>>,
    json_bytes: u64,
}

impl Output {
    /// Takes over from `out`, which no signal could stop.
    pub(super) fn new(out: &mut dyn Write, interrupt: &Interrupt) -> Output {
        // A failure recurs with the first record.
        let _ = out.flush();

        let text = if report::is_json() {
            report::write_lines_until(interrupt);
            Stdout::default()
        } else {
            Stdout::until(interrupt)
        };
        Output { text: Counted::new(text.buffered()), json_bytes: 0 }
    }

    pub(super) fn write_json(&mut self, document: impl FnOnce() -> serde_json::Value) -> io::Result<()> {
        report::line(document);
        self.json_bytes += MIN_JSON_BYTES;
        report::check_output()
    }

    /// Returns a lower bound of the bytes so far.
    pub(super) const fn bytes(&self) -> u64 {
        self.text.bytes() + self.json_bytes
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.text.flush()?;
        report::flush();
        report::check_output()
    }
}
