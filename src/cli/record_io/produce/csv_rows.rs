//! Reads CSV with a header row. Each further row becomes a record, or an error that names its line.

use std::collections::VecDeque;
use std::fmt::Arguments;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::ops::Range;

use serde::de::IgnoredAny;
use serde_json::Value;
use tokio::sync::mpsc;

use logbus_actions::ActionError;
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::lines;
use logbus_model::plural;
use logbus_schema::DataType;

/// Maximum number of rows that are read ahead.
const READ_AHEAD_ROWS: usize = 256;
/// The separators of spreadsheets and databases. Of two that are equally frequent, the later one is chosen.
const SEPARATORS: [u8; 4] = *b"|,;\t";
const BUFFER_BYTES: usize = 64 << 10;
const TEXT_HINT: &str = "--input-format text sends each line as it is";

/// How rows become records.
pub(super) struct CsvOptions {
    pub(super) key_column: Option<String>,
    /// Without one, the value is a JSON object with all columns.
    pub(super) value_column: Option<String>,
    /// The text that represents null.
    pub(super) null: Option<String>,
    /// The type of the values' schema. Without one, each field is a string.
    pub(super) value_type: Option<DataType>,
    pub(super) max_row_bytes: usize,
    /// Whether the first row is the header even if it looks like data.
    pub(super) trusts_header: bool,
    /// Whether the command line has the key, so that no column does.
    pub(super) has_fixed_key: bool,
    /// Prints the columns, which shows the user if the first row was data.
    pub(super) note: Option<fn(Arguments<'_>)>,
}

/// The record of a row.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) lines: Range<u64>,
    pub(super) key: Option<String>,
    pub(super) value: Option<String>,
}

/// Starts reading rows on another thread. The channel closes at the end of the input, and after an error.
pub(super) fn read(file: File, options: CsvOptions) -> mpsc::Receiver<Result<Row, ActionError>> {
    let (sender, receiver) = mpsc::channel(READ_AHEAD_ROWS);
    std::thread::spawn(move || {
        if let Err(error) = for_each(&mut &file, &options, &mut |row| sender.blocking_send(Ok(row)).is_ok()) {
            let _ = sender.blocking_send(Err(error));
        }
    });
    receiver
}

/// Fails if a row of a regular file cannot be read.
pub(super) fn check(file: &File, options: &CsvOptions, interrupt: &Interrupt) -> Result<(), ActionError> {
    let checked = lines::read_ahead(file, |mut file| for_each(&mut file, options, &mut |_| !interrupt.is_set()));
    checked.map_err(|error| ActionError::io(&error))?
}

/// Calls `visit` for each row, until it returns `false`.
fn for_each(
    source: &mut dyn Read,
    options: &CsvOptions,
    visit: &mut dyn FnMut(Row) -> bool,
) -> Result<(), ActionError> {
    let mut text = lines::decoded(source);
    let head = read_head(&mut text, options.max_row_bytes).map_err(|error| ActionError::io(&error))?;
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(detect_separator(&head));
    let source =
        Unparsed { source: Cursor::new(head).chain(text), bytes: VecDeque::new(), limit: options.max_row_bytes };
    let mut rows =
        Rows { reader: builder.from_reader(source), line: 1, parsed_bytes: 0, is_after_cr: false, blank_rows: 0 };

    let mut fields = csv::StringRecord::new();
    let Some(lines) = rows.next(&mut fields)? else { return Ok(()) };
    let header = Header::new(&fields, options).map_err(|error| error.about(&format!("line {}", lines.start)))?;

    while let Some(lines) = rows.next(&mut fields)? {
        if !visit(header.row(&fields, lines, options)?) {
            break;
        }
    }

    if let Some(note) = options.note.filter(|_| rows.blank_rows > 0) {
        note(format_args!("note: skipped {} with only separators", plural(rows.blank_rows, "blank row")));
    }
    Ok(())
}

/// Reads at least the first line that is not blank.
fn read_head(source: &mut dyn Read, max_bytes: usize) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    let mut buffer = vec![0; BUFFER_BYTES];
    while memchr::memchr2(b'\n', b'\r', head.trim_ascii_start()).is_none() && head.len() < max_bytes {
        match source.read(&mut buffer)? {
            0 => break,
            len => head.extend_from_slice(&buffer[..len]),
        }
    }
    Ok(head)
}

/// Returns the most frequent separator of the first line that has any. A title above the header is then refused for its
/// number of fields, instead of making each line one field.
fn detect_separator(head: &[u8]) -> u8 {
    let of_line = |line: &[u8]| {
        let unquoted = || line.split(|byte| *byte == b'"').step_by(2).flatten();
        let counts = SEPARATORS.map(|separator| (unquoted().filter(|byte| **byte == separator).count(), separator));
        counts.into_iter().filter(|(count, _)| *count > 0).max_by_key(|(count, _)| *count)
    };
    lines::lines(head).take(10).find_map(of_line).map_or(b',', |(_, separator)| separator)
}

/// Keeps the bytes of the row that is being parsed. The parser reports neither a quote that is not closed, nor lines
/// that end with CR.
struct Unparsed<R> {
    source: R,
    bytes: VecDeque<u8>,
    limit: usize,
}

impl<R: Read> Read for Unparsed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes.len() > self.limit {
            let message = format!("the row is longer than max.request.size={}, or a quote is not closed", self.limit);
            return Err(io::Error::other(message));
        }
        let len = self.source.read(buffer)?;
        self.bytes.extend(&buffer[..len]);
        Ok(len)
    }
}

struct Rows<R> {
    reader: csv::Reader<Unparsed<R>>,
    /// The line of the next byte.
    line: u64,
    parsed_bytes: u64,
    is_after_cr: bool,
    /// The number of rows that had only separators.
    blank_rows: usize,
}

impl<R: Read> Rows<R> {
    /// Reads the next row that is not blank, and returns its lines.
    fn next(&mut self, fields: &mut csv::StringRecord) -> Result<Option<Range<u64>>, ActionError> {
        loop {
            let read = self.reader.read_record(fields);
            let (lines, quotes, is_ended) = self.take_row();
            // A single quote in a complete line is text, such as an inch sign.
            let has_open_quote = quotes % 2 == 1 && (!is_ended || fields.as_slice().contains(['\r', '\n']));
            let invalid = |why: &str| ActionError::failed(format!("line {}: {why}", lines.start));

            match read {
                Ok(false) => return Ok(None),
                Ok(true) if has_open_quote => {
                    return Err(invalid("a quote is not closed").with_hint("write a quote inside a field as \"\""));
                }
                // Spreadsheets write their blank rows as bare separators.
                Ok(true) if quotes == 0 && fields.as_slice().trim().is_empty() => {
                    self.blank_rows += usize::from(fields.len() > 1);
                }
                Ok(true) => return Ok(Some(lines)),
                Err(error) => {
                    return Err(match error.kind() {
                        csv::ErrorKind::Utf8 { .. } => invalid("it is not UTF-8").with_hint("save the file as UTF-8"),
                        _ => invalid(&error.to_string()),
                    });
                }
            }
        }
    }

    /// Returns the lines of the row that was just parsed, its number of quotes, and whether it ends
    /// with a line ending.
    fn take_row(&mut self) -> (Range<u64>, usize, bool) {
        let end = self.reader.position().byte();
        let len = (end - std::mem::replace(&mut self.parsed_bytes, end)) as usize;

        let mut lines: Option<Range<u64>> = None;
        let mut quotes = 0;
        let mut is_ended = false;
        for byte in self.reader.get_mut().bytes.drain(..len) {
            is_ended = matches!(byte, b'\r' | b'\n');
            if !is_ended {
                lines.get_or_insert(self.line..self.line).end = self.line + 1;
            }
            self.line += u64::from(byte == b'\r' || byte == b'\n' && !self.is_after_cr);
            self.is_after_cr = byte == b'\r';
            quotes += usize::from(byte == b'"');
        }

        (lines.unwrap_or(self.line..self.line + 1), quotes, is_ended)
    }
}

struct Header {
    /// A spreadsheet exports unused columns without a name.
    columns: Vec<Column>,
    key: Option<usize>,
    value: Option<usize>,
}

struct Column {
    name: String,
    data_type: DataType,
}

impl Header {
    fn new(fields: &csv::StringRecord, options: &CsvOptions) -> Result<Header, ActionError> {
        let names = Vec::from_iter(fields.iter().map(str::trim));
        let position = |wanted: &str| names.iter().position(|name| *name == wanted);
        let find = |wanted: &str| {
            position(wanted).filter(|_| !wanted.is_empty()).ok_or_else(|| {
                ActionError::usage(format!("the header has no column `{wanted}`"))
                    .with_hint(format!("its columns are {}", names.join(", ")))
            })
        };
        let mut key = options.key_column.as_deref().map(find).transpose()?;
        let mut value = options.value_column.as_deref().map(find).transpose()?;
        let is_pair = matches!(names[..], ["key", "value"] | ["value", "key"]);
        if is_pair && key.or(value).is_none() && !options.has_fixed_key {
            (key, value) = (position("key"), position("value"));
        }

        let is_data = |name: &&&str| name.contains(|c: char| c.is_ascii_digit()) && !name.contains(char::is_alphabetic);
        if let Some(data) = names.iter().find(is_data).filter(|_| key.or(value).is_none() && !options.trusts_header) {
            return Err(ActionError::failed(format!("the first row must name the columns, but it has `{data}`"))
                .with_hint("add a header row, or pass --force if this is one"));
        }
        let is_repeated = |(index, name): &(usize, &&str)| !name.is_empty() && position(name) != Some(*index);
        if let Some((_, name)) = names.iter().enumerate().find(is_repeated) {
            return Err(ActionError::failed(format!("two columns are named `{name}`")).with_hint("rename one of them"));
        }

        if let Some(note) = options.note {
            note(format_args!("note: the header row names the columns {}", names.join(", ")));
        }

        let typed = match &options.value_type {
            Some(DataType::Record(fields)) => &fields[..],
            _ => &[],
        };
        let column = |name: &&str| Column {
            name: (*name).to_owned(),
            data_type: typed
                .iter()
                .find(|field| field.name == *name)
                .map_or(DataType::String, |it| it.data_type.clone()),
        };
        Ok(Header { columns: names.iter().map(column).collect(), key, value })
    }

    fn row(&self, fields: &csv::StringRecord, lines: Range<u64>, options: &CsvOptions) -> Result<Row, ActionError> {
        let is_named = |index: usize| self.columns.get(index).is_some_and(|column| !column.name.is_empty());
        let extra = fields.iter().enumerate().position(|(index, text)| !text.is_empty() && !is_named(index));
        if let Some(index) = extra.filter(|_| fields.len() == self.columns.len()) {
            let message = format!("line {} has a value in column {}, which has no name", lines.start, index + 1);
            return Err(
                ActionError::failed(message).with_hint("start with the header row, and name that column or remove it")
            );
        }
        if extra.is_some() || (fields.len()..self.columns.len()).any(is_named) {
            let named = plural((0..self.columns.len()).filter(|&index| is_named(index)).count(), "column");
            let found = plural(fields.len(), "field");
            return Err(ActionError::failed(format!("line {} has {found}, but the header names {named}", lines.start))
                .with_hint(format!(
                    "start with the header row, and quote fields that contain the separator; {TEXT_HINT}"
                )));
        }

        let field = |index: usize| fields.get(index).filter(|text| options.null.as_deref() != Some(*text));
        let value = match self.value {
            Some(index) => field(index).map(str::to_owned),
            None => {
                let named = self.columns.iter().enumerate().filter(|(_, column)| !column.name.is_empty());
                let members = Vec::from_iter(named.map(|(index, column)| column.member(field(index))));
                Some(format!("{{{}}}", members.join(",")))
            }
        };
        // Rows with an empty key would replace each other in a compacted topic.
        let key = self.key.and_then(field).filter(|key| !key.is_empty()).map(str::to_owned);
        Ok(Row { lines, key, value })
    }
}

impl Column {
    /// Returns a field as a member of a JSON object. Only a schema can tell whether `007` or `1.10` is a number.
    fn member(&self, text: Option<&str>) -> String {
        let json = match (text, &self.data_type) {
            (None, _) => "null".to_owned(),
            (Some(text), DataType::String | DataType::Bytes | DataType::Any) => Value::from(text).to_string(),
            (Some(text), _) if text.trim().is_empty() => "null".to_owned(),
            (Some(text), DataType::Boolean) if text.trim().eq_ignore_ascii_case("true") => "true".to_owned(),
            (Some(text), DataType::Boolean) if text.trim().eq_ignore_ascii_case("false") => "false".to_owned(),
            (Some(text), _) if serde_json::from_str::<IgnoredAny>(text).is_ok() => text.trim().to_owned(),
            (Some(text), _) => Value::from(text).to_string(),
        };
        format!("{}:{json}", Value::from(self.name.as_str()))
    }
}

#[cfg(test)]
mod tests;
