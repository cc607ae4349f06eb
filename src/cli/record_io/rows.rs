//! Prints the rows of a statement as they arrive, in any output format.

use std::collections::VecDeque;
use std::io::{self, IsTerminal as _};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use tokio::runtime::Handle;

use crate::format::{Format, escape_controls};
use crate::yaml;
use logbus_client::shortfall::Shortfall;
use logbus_model::{Warning, base64_encode, format, visible_line};
use logbus_sql::{ColumnType, Control, ResultColumn, RowSink, Value, write_json_object};
use logbus_text::csv::{self, Quotes};
use logbus_text::table::Table;
use logbus_text::{display, terminal};

/// Number of rows that a table aligns at once.
const BLOCK_ROWS: usize = 1_000;
/// Size at which buffered output is written.
const BLOCK_BYTES: usize = 256 << 10;
/// Maximum width of a cell on a terminal, except with `-o wide`.
const MAX_CELL_CHARS: usize = 60;
const MAX_REMEMBERED_WARNINGS: usize = 100;
const PROGRESS_DELAY: Duration = Duration::from_millis(300);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// Prints one result.
pub struct Printer {
    format: Format,
    print: fn(&str) -> io::Result<()>,
    warn: fn(&Warning),
    lack: fn(&Shortfall),
    is_terminal: bool,
    is_header_due: bool,
    columns: Vec<ResultColumn>,
    /// For each column of a table, its width so far and whether it has numbers.
    layout: Vec<(usize, bool)>,
    rows: Vec<Vec<String>>,
    text: Vec<u8>,
    buffered_bytes: usize,
    /// Number of rows so far.
    count: u64,
    /// Number of those that were written.
    printed: u64,
    progress: Option<ProgressBar>,
    failure: Option<io::Error>,
    /// The last warnings of a continuous query, which its summary has again.
    pub warned: VecDeque<Warning>,
}

/// The part of a result that has reached the output.
#[must_use]
pub struct Printed {
    pub rows: u64,
    /// The error that has ended the output, which may be a closed pipe.
    pub failure: Option<io::Error>,
}

impl Printer {
    /// Creates a printer that passes its text to `print`, and what a continuous query reports to `warn` and `lack`.
    pub fn new(
        format: Format,
        has_header: bool,
        print: fn(&str) -> io::Result<()>,
        warn: fn(&Warning),
        lack: fn(&Shortfall),
    ) -> Printer {
        Printer {
            format,
            print,
            warn,
            lack,
            is_terminal: io::stdout().is_terminal(),
            is_header_due: has_header,
            columns: Vec::new(),
            layout: Vec::new(),
            rows: Vec::new(),
            text: Vec::new(),
            buffered_bytes: 0,
            count: 0,
            printed: 0,
            progress: None,
            failure: None,
            warned: VecDeque::new(),
        }
    }

    /// Shows the progress of a slow statement, if stderr is a terminal.
    pub fn show_progress(&mut self, runtime: &Handle, control: &Arc<Control>) {
        if !terminal::supports_progress_bar() {
            return;
        }
        let style = ProgressStyle::with_template("{spinner} {msg}  {elapsed}");
        let bar = ProgressBar::new_spinner().with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
        let weak = bar.downgrade();
        let control = Arc::clone(control);
        self.progress = Some(bar);
        logbus_tasks::spawn_on(runtime, async move {
            tokio::time::sleep(PROGRESS_DELAY).await;
            while weak.upgrade().filter(|bar| !bar.is_finished()).map(|bar| draw(&bar, &control)).is_some() {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
            }
        });
    }

    /// Prints the remaining rows. After an error, it prints no header for an empty result.
    pub fn finish(mut self, is_complete: bool) -> Printed {
        self.progress.take().inspect(ProgressBar::finish_and_clear);
        if is_complete && self.count == 0 && !self.columns.is_empty() {
            match self.format {
                Format::Table | Format::Wide => self.render_table(),
                Format::Csv => self.write_csv_header(),
                Format::Yaml => self.text.extend(b"[]\n"),
                Format::Json | Format::Name => {}
            }
        }
        let _ = self.flush();
        Printed { rows: self.printed, failure: self.failure }
    }

    fn write_csv_header(&mut self) {
        if std::mem::take(&mut self.is_header_due) {
            let names: Vec<_> = self.columns.iter().map(|column| csv::escape_formula(&column.name)).collect();
            self.text.extend(csv::line(names.iter().map(AsRef::as_ref), Quotes::Needed).bytes());
        }
    }

    fn add_table_row(&mut self, values: &[Value<'_>]) {
        let is_shortened = self.is_terminal && self.format == Format::Table;
        let cell = |((column, value), (width, has_numbers)): ((&ResultColumn, &Value<'_>), &mut (usize, bool))| {
            let mut text = readable(column.kind, value);
            if let Some((end, _)) = text.char_indices().nth(MAX_CELL_CHARS).filter(|_| is_shortened) {
                text.replace_range(end.., "…");
            }
            *has_numbers |= matches!(value, Value::Integer(_) | Value::Real(_) | Value::Exact(_))
                && !matches!(column.kind, ColumnType::Timestamp | ColumnType::Boolean);
            *width = text.chars().count().max(*width);
            self.buffered_bytes += text.len();
            text
        };
        let row = self.columns.iter().zip(values).zip(&mut self.layout).map(cell).collect();
        self.rows.push(row);
    }

    /// Moves the buffered rows to the output. Columns are never narrower than in earlier blocks.
    fn render_table(&mut self) {
        let header = |(column, (_, has_numbers)): (&ResultColumn, &(usize, bool))| {
            format!("{}{}", if *has_numbers { ">" } else { "" }, visible_line(&column.name.to_uppercase()))
        };
        let headers: Vec<String> = self.columns.iter().zip(&self.layout).map(header).collect();
        let mut table = Table::new(&headers.iter().map(String::as_str).collect::<Vec<_>>());
        let pad = |(text, &(width, has_numbers)): (String, &(usize, bool))| {
            let padding = " ".repeat(width - text.chars().count());
            if has_numbers { padding + &text } else { text + &padding }
        };
        for row in self.rows.drain(..) {
            table.row(row.into_iter().zip(&self.layout).map(pad));
        }
        self.text.extend(table.render_with(std::mem::take(&mut self.is_header_due)).bytes());
    }
}

fn draw(bar: &ProgressBar, control: &Control) {
    let progress = control.progress();
    let percent = (100 * progress.fetched_offsets).checked_div(progress.planned_offsets);
    let percent = percent.map(|percent| format!(" ({percent} %)")).unwrap_or_default();
    bar.set_message(format!("scanned {} records{percent}", format::grouped(progress.records)));
    bar.tick();
}

/// Formats a value for people.
fn readable(kind: ColumnType, value: &Value<'_>) -> String {
    match (kind, value) {
        (_, Value::Null) => display::EMPTY.to_owned(),
        (_, Value::Text(text)) if text.is_empty() => "''".to_owned(),
        (_, Value::Text(text)) => visible_line(text).into_owned(),
        (ColumnType::Timestamp, Value::Integer(ms)) => display::time(*ms),
        // Computed numbers are usually counts, whereas columns often hold IDs and years.
        (ColumnType::Any, Value::Integer(number)) => display::grouped(*number),
        _ => exact(kind, value),
    }
}

/// Formats a value for CSV and other programs.
fn exact(kind: ColumnType, value: &Value<'_>) -> String {
    match (kind, value) {
        (_, Value::Null) => String::new(),
        (ColumnType::Timestamp, Value::Integer(ms)) => display::rfc3339(*ms),
        (ColumnType::Boolean, Value::Integer(number @ (0 | 1))) => (*number == 1).to_string(),
        (_, Value::Integer(number)) => number.to_string(),
        (_, Value::Real(number)) => format!("{number:?}"),
        (_, Value::Text(text) | Value::Exact(text)) => text.to_string(),
        (_, Value::Blob(bytes)) => format!("base64:{}", base64_encode(bytes)),
    }
}

impl RowSink for Printer {
    fn start(&mut self, columns: &[ResultColumn]) -> ControlFlow<()> {
        self.layout = columns.iter().map(|column| (column.name.chars().count(), false)).collect();
        self.columns = columns.to_vec();
        ControlFlow::Continue(())
    }

    fn row(&mut self, values: &[Value<'_>]) -> ControlFlow<()> {
        self.count += 1;
        match self.format {
            Format::Table | Format::Wide => self.add_table_row(values),
            Format::Json => {
                write_json_object(self.columns.iter().zip(values), &mut self.text);
                self.text.push(b'\n');
            }
            Format::Yaml => {
                // The JSON parser would round a number beyond 64 bits.
                let quoted = values.iter().map(|value| match value {
                    Value::Exact(digits) if digits.parse::<u64>().is_err() => Value::Text(digits.clone()),
                    other => other.clone(),
                });
                let values = quoted.collect::<Vec<_>>();
                let mut json = Vec::new();
                write_json_object(self.columns.iter().zip(&values), &mut json);
                let row = serde_json::from_slice(&json).map_err(std::io::Error::from);
                match row.and_then(|row| yaml::write(&serde_json::Value::Array(vec![row]))) {
                    Ok(text) => self.text.extend(text.bytes()),
                    Err(error) => self.failure = Some(io::Error::other(format!("cannot print a row as YAML: {error}"))),
                }
            }
            Format::Csv => {
                self.write_csv_header();
                let cell = |(column, value): (&ResultColumn, &Value<'_>)| match value {
                    Value::Text(text) => csv::escape_formula(text).into_owned(),
                    other => exact(column.kind, other),
                };
                let cells: Vec<String> = self.columns.iter().zip(values).map(cell).collect();
                self.text.extend(csv::line(cells.iter().map(String::as_str), Quotes::Needed).bytes());
            }
            Format::Name => {
                let first = self.columns.iter().zip(values).next().map(|(column, value)| exact(column.kind, value));
                self.text.extend(terminal::cell(&first.unwrap_or_default()).bytes().chain(*b"\n"));
            }
        }
        let is_full = self.rows.len() >= BLOCK_ROWS || self.text.len() + self.buffered_bytes >= BLOCK_BYTES;
        if is_full || self.failure.is_some() { self.flush() } else { ControlFlow::Continue(()) }
    }

    fn flush(&mut self) -> ControlFlow<()> {
        if !self.rows.is_empty() {
            self.render_table();
        }
        if !self.text.is_empty() {
            let text = String::from_utf8_lossy(&self.text);
            let text = if self.format == Format::Json { escape_controls(&text) } else { text.as_ref().into() };
            let printed = match self.progress.as_ref().filter(|_| self.is_terminal) {
                Some(bar) => bar.suspend(|| (self.print)(&text)),
                None => (self.print)(&text),
            };
            self.failure = self.failure.take().or(printed.err());
            if self.failure.is_none() {
                self.printed = self.count;
            }
            self.text.clear();
            self.buffered_bytes = 0;
        }
        if self.failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn warn(&mut self, warning: &Warning) {
        self.warning_sink()(warning);
        self.warned.truncate(MAX_REMEMBERED_WARNINGS - 1);
        self.warned.push_front(warning.clone());
    }

    fn lack(&mut self, shortfall: &Shortfall) {
        let print = || (self.lack)(shortfall);
        self.progress.as_ref().map_or_else(print, |bar| bar.suspend(print));
    }

    fn warning_sink(&self) -> logbus_sql::WarningSink {
        let progress = self.progress.clone();
        let warn = self.warn;
        Box::new(move |warning| {
            let print = || warn(warning);
            progress.as_ref().map_or_else(print, |bar| bar.suspend(print));
        })
    }
}
