//! Output formats. A command supplies its rows, document and names once. Column selection, sorting, CSV and YAML are
//! derived from them here.

mod fields;

use std::cmp::Ordering;
use std::ops::Deref;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use serde_json::Value;

use self::fields::{Field, with_field};
use super::error::CliError;
use super::style::Style;
use super::table::Table;
use super::{change, display, watch, yaml};
use logbus_cli_common::terminal;
use logbus_client::shortfall::Shortfall;
use logbus_model::SortRows as _;
pub use logbus_record_io::format::{Format, escape_controls};

/// The output options.
#[derive(Clone, Debug, Default, Args)]
pub struct Output {
    /// Output format
    #[arg(
        short = 'o',
        long = "output",
        value_enum,
        default_value = "table",
        value_name = "FORMAT",
        help_heading = "Output"
    )]
    pub format: Format,
    /// Show only these columns, in this order, such as topic,size
    #[arg(long, value_name = "COLUMN,…", value_delimiter = ',', help_heading = "Output")]
    columns: Vec<String>,
    /// Sort rows by a column; add :desc for descending order
    #[arg(long, value_name = "COLUMN[:desc]", value_parser = Sort::parse, help_heading = "Output")]
    sort: Option<Sort>,
    /// Omit the header row
    #[arg(long, help_heading = "Output")]
    no_headers: bool,
}

/// The output options of a read-only command, which also include `--watch`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Listing {
    #[command(flatten)]
    output: Output,
    /// Refresh the output at this interval until Ctrl-C [default interval: 2s]
    #[arg(
        id = watch::OPTION,
        long = "watch",
        value_name = "INTERVAL",
        num_args = 0..=1,
        default_missing_value = "2s",
        value_parser = watch::parse_interval,
        help_heading = "Output"
    )]
    _interval: Option<Duration>,
}

impl Deref for Listing {
    type Target = Output;

    fn deref(&self) -> &Output {
        &self.output
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Sort {
    column: String,
    descending: bool,
}

impl Sort {
    fn parse(text: &str) -> Result<Sort, String> {
        let (column, descending) = match text.rsplit_once(':') {
            None => (text, false),
            Some((column, "asc")) => (column, false),
            Some((column, "desc")) => (column, true),
            Some((_, other)) => {
                return Err(format!("unknown sort order `{other}`: expected COLUMN, COLUMN:asc or COLUMN:desc"));
            }
        };
        if column.is_empty() {
            Err("missing column name".into())
        } else {
            Ok(Sort { column: column.to_owned(), descending })
        }
    }
}

/// The schema version of all documents. Increment it when a field changes meaning or is removed.
const SCHEMA: u32 = 1;

#[derive(Serialize)]
struct Document<'a, T: ?Sized> {
    schema: u32,
    kind: &'static str,
    #[serde(flatten)]
    change: Option<change::Outcome>,
    data: &'a T,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    shortfalls: &'a [Shortfall],
}

impl<'a, T: ?Sized> Document<'a, T> {
    fn new(kind: &'static str, data: &'a T, shortfalls: &'a [Shortfall]) -> Document<'a, T> {
        Document { schema: SCHEMA, kind, change: change::outcome(), data, shortfalls }
    }
}

/// A result in the selected format.
pub(crate) enum Rendered {
    /// Rows, names or a page.
    Text(String),
    /// The kind and the data of a document, which also says what they lack.
    Document(&'static str, Value),
}

impl Output {
    /// Returns options for JSON output, for a command that has a document and no rows.
    pub(crate) fn json() -> Output {
        Output { format: Format::Json, ..Output::default() }
    }

    /// Returns whether the format is `wide`.
    pub(crate) fn is_wide(&self) -> bool {
        self.format == Format::Wide
    }

    /// Returns whether full rows are needed, either to print them or to sort names.
    pub(crate) fn needs_rows(&self) -> bool {
        self.format != Format::Name || self.sort.is_some()
    }

    /// Returns whether the output is a human-readable table.
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.format, Format::Table | Format::Wide)
    }

    /// Returns whether `--sort`, `--columns` or `--no-headers` is set. These need plain rows instead of a detail view.
    pub(crate) fn is_arranged(&self) -> bool {
        self.sort.is_some() || !self.columns.is_empty() || self.no_headers
    }

    /// Checks that `--columns` and `--sort` are valid for the output. Call it before making a change, so that a change
    /// is never applied and then left unreported. `data` has the shape of the document; pass `&()` if that is not a
    /// list.
    pub(crate) fn validate<T: Serialize + ?Sized>(
        &self,
        data: &T,
        table: impl Fn(bool, Style) -> Table,
    ) -> Result<(), CliError> {
        // The fields of the document are not known yet, so only the table's names are accepted.
        self.arrange(table(true, Style::Exact), &table)?;

        let names = || vec![String::new(); table(true, Style::Human).len()];
        self.render("", data, names, &table).map(drop)
    }

    /// Prints `data` in the selected format. `table` builds the rows, with all columns if its first argument is `true`.
    pub(crate) fn show<T: Serialize + ?Sized>(
        &self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        table: impl Fn(bool, Style) -> Table,
    ) -> Result<(), CliError> {
        print_out(&self.render(kind, data, names, table)?)
    }

    /// Returns the text that [`Output::show`] prints.
    pub(crate) fn render<T: Serialize + ?Sized>(
        &self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        table: impl Fn(bool, Style) -> Table,
    ) -> Result<String, CliError> {
        self.complete(self.prepare(kind, data, names, table)?, &[])
    }

    /// Like [`Output::render`], but leaves a document open for its shortfalls.
    pub(crate) fn prepare<T: Serialize + ?Sized>(
        &self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        table: impl Fn(bool, Style) -> Table,
    ) -> Result<Rendered, CliError> {
        let mut names = Some(names);
        self.render_dyn(kind, &|| to_value(data), &mut || names.take().map_or_else(Vec::new, |names| names()), &table)
    }

    /// Adds the shortfalls to a document, and returns the text to print.
    pub(crate) fn complete(&self, rendered: Rendered, shortfalls: &[Shortfall]) -> Result<String, CliError> {
        match rendered {
            Rendered::Text(text) => Ok(text),
            Rendered::Document(kind, data) => self.document_text(&Document::new(kind, &data, shortfalls)),
        }
    }

    /// The non-generic part of `prepare`, compiled once rather than for each of about a hundred document types.
    fn render_dyn(
        &self,
        kind: &'static str,
        data: &dyn Fn() -> Result<Value, CliError>,
        names: &mut dyn FnMut() -> Vec<String>,
        table: &dyn Fn(bool, Style) -> Table,
    ) -> Result<Rendered, CliError> {
        let fields = self.named_fields(data, table)?;
        let with_fields = |wide, style| fields.iter().fold(table(wide, style), with_field);
        let own_table = table;
        let table = &with_fields;

        // A field that only sorts the rows is not shown.
        let shown = |wide, style| if self.columns.is_empty() { own_table(wide, style) } else { table(wide, style) };
        match self.format {
            Format::Table | Format::Wide => {
                let wide = self.is_wide() || !self.columns.is_empty();
                Ok(Rendered::Text(self.arrange(shown(wide, Style::Human), table)?.render_with(!self.no_headers)))
            }
            Format::Csv => {
                let exact = shown(true, Style::Exact);
                Ok(Rendered::Text(self.arrange(exact, table)?.csv(!self.no_headers)))
            }
            Format::Name => {
                let mut names = names();
                if let Some(order) = self.item_order(table, names.len())? {
                    names = order.into_iter().map(|i| names[i].clone()).collect();
                }
                Ok(Rendered::Text(names.iter().map(|name| format!("{}\n", terminal::cell(name))).collect()))
            }
            Format::Json | Format::Yaml => {
                let mut data = data()?;
                let rows = data.as_array().map_or(usize::MAX, Vec::len);
                if let Some(order) = self.item_order(table, rows)?
                    && let Some(all) = data.as_array_mut()
                {
                    *all = order.into_iter().map(|i| all[i].clone()).collect();
                }
                Ok(Rendered::Document(kind, data))
            }
        }
    }

    /// Returns the JSON fields that `--sort` and `--columns` name in place of a column of the table.
    fn named_fields(
        &self,
        data: &dyn Fn() -> Result<Value, CliError>,
        table: &dyn Fn(bool, Style) -> Table,
    ) -> Result<Vec<Field>, CliError> {
        let mut names = Vec::from_iter(self.columns.iter().chain(self.sort.as_ref().map(|sort| &sort.column)));
        if names.is_empty() {
            return Ok(Vec::new());
        }

        let table = table(true, Style::Exact);
        names.retain(|name| find_column(&table, name).is_err());
        if names.is_empty() {
            return Ok(Vec::new());
        }

        let data = data()?;
        let lists = fields::rows_in(&data, &table);
        Ok(names.into_iter().filter_map(|name| lists.iter().find_map(|items| Field::of(items, name))).collect())
    }

    /// Renders one chunk of streamed rows as CSV with the selected columns. `headers` is true for the first chunk.
    pub(crate) fn csv_rows(&self, rows: &Table, headers: bool) -> Result<String, CliError> {
        let headers = headers && !self.no_headers;
        if self.columns.is_empty() {
            return Ok(rows.csv(headers));
        }
        Ok(rows.with_columns(&self.chosen_columns(rows)?).csv(headers))
    }

    /// Returns the indexes of the columns that `--columns` names.
    pub(crate) fn chosen_columns(&self, table: &Table) -> Result<Vec<usize>, CliError> {
        self.columns.iter().map(|name| find_column(table, name)).collect()
    }

    /// Rejects options that do not work with streamed output.
    pub(crate) fn check_stream(&self) -> Result<(), CliError> {
        if self.sort.is_some() {
            return Err(CliError::usage("--sort is not supported here, because the output is streamed"));
        }
        if self.format != Format::Csv && !self.columns.is_empty() {
            return Err(
                CliError::usage("--columns requires -o csv here").with_hint("use `jq` to select fields from -o json")
            );
        }
        Ok(())
    }

    /// Prints a detail view for people. With `--columns`, `--sort` or CSV output, prints the rows of `table` instead.
    pub(crate) fn show_pages<T: Serialize + ?Sized>(
        &self,
        kind: &'static str,
        data: &T,
        names: impl FnOnce() -> Vec<String>,
        page: impl FnOnce(bool) -> String,
        table: impl Fn(bool, Style) -> Table,
    ) -> Result<(), CliError> {
        if self.is_table() && !self.is_arranged() {
            return print_out(&page(self.is_wide()));
        }
        self.show(kind, data, names, table)
    }

    /// Prints a document that has no rows.
    pub(crate) fn document<T: Serialize + ?Sized>(&self, kind: &'static str, data: &T) -> Result<(), CliError> {
        print_out(&self.document_text(&Document::new(kind, data, &[]))?)
    }

    fn document_text<T: Serialize + ?Sized>(&self, document: &Document<'_, T>) -> Result<String, CliError> {
        if self.format != Format::Yaml {
            return json_text(document);
        }
        let start = if watch::is_on() { "---\n" } else { "" };
        Ok(format!("{start}{}", yaml::write(&to_value(document)?)?))
    }

    /// Applies `--sort` and `--columns` to a table.
    fn arrange(&self, mut shown: Table, table: &dyn Fn(bool, Style) -> Table) -> Result<Table, CliError> {
        if let Some(order) = self.row_order(table)? {
            shown.reorder(&order);
        }
        if self.columns.is_empty() {
            return Ok(shown);
        }
        Ok(shown.with_columns(&self.chosen_columns(&shown)?))
    }

    /// Returns the row order for `--sort`. Compares exact values, because `1.2 GiB` does not sort correctly as text.
    fn row_order(&self, table: &dyn Fn(bool, Style) -> Table) -> Result<Option<Vec<usize>>, CliError> {
        let Some(sort) = &self.sort else { return Ok(None) };
        let exact = table(true, Style::Exact);
        let column = find_column(&exact, &sort.column)?;
        let keys: Vec<&str> = exact.column(column).map(|cell| if cell == display::EMPTY { "" } else { cell }).collect();
        let mut order: Vec<usize> = (0..keys.len()).collect();
        order.sort_rows_by(|&a, &b| compare(keys[a], keys[b], sort.descending));
        Ok(Some(order))
    }

    /// Returns the sort order for a list of names or document items, which must have one item per table row.
    fn item_order(
        &self,
        table: &dyn Fn(bool, Style) -> Table,
        item_count: usize,
    ) -> Result<Option<Vec<usize>>, CliError> {
        if !self.columns.is_empty() {
            return Err(CliError::usage("--columns requires table, wide or csv output")
                .with_hint("use `jq` to select fields from -o json"));
        }
        match self.row_order(table)? {
            Some(order) if order.len() != item_count => Err(CliError::usage(
                "--sort is not supported with this output format, whose items differ from the table's rows",
            )
            .with_hint("use -o csv")),
            order => Ok(order),
        }
    }
}

/// Compares numbers numerically and text lexically. Empty cells always sort last.
fn compare(a: &str, b: &str, descending: bool) -> Ordering {
    let directed = |order: Ordering| if descending { order.reverse() } else { order };
    match (a.is_empty(), b.is_empty()) {
        (true, true) => Ordering::Equal,
        (true, false) => Ordering::Greater,
        (false, true) => Ordering::Less,
        (false, false) => match (a.parse::<f64>(), b.parse::<f64>()) {
            (Ok(x), Ok(y)) => directed(x.total_cmp(&y)),
            (Ok(_), Err(_)) => directed(Ordering::Less),
            (Err(_), Ok(_)) => directed(Ordering::Greater),
            (Err(_), Err(_)) => directed(a.cmp(b)),
        },
    }
}

/// Finds a column by name, ignoring case and treating `-` and `_` as spaces.
fn find_column(table: &Table, name: &str) -> Result<usize, CliError> {
    let plain = |text: &str| text.trim().to_lowercase().replace(['-', '_'], " ");
    let wanted = plain(name);
    let is_wanted = |header: &str| plain(header) == wanted || (header == "P" && wanted == "partition");
    table.headers().position(is_wanted).ok_or_else(|| {
        let known: Vec<String> = table.headers().map(|header| plain(header).replace(' ', "-")).collect();
        CliError::usage(format!("unknown column `{name}`"))
            .with_hint(format!("available columns: {}", known.join(", ")))
    })
}

fn to_value<T: Serialize + ?Sized>(data: &T) -> Result<Value, CliError> {
    serde_json::to_value(data).map_err(serialization_error)
}

fn serialization_error(error: serde_json::Error) -> CliError {
    CliError::failed(format!("cannot serialize the output: {error}"))
}

/// Prints one JSON document.
pub(crate) fn print_json<T: Serialize + ?Sized>(kind: &'static str, data: &T) -> Result<(), CliError> {
    print_out(&json_text(&Document::new(kind, data, &[]))?)
}

fn json_text<T: Serialize + ?Sized>(document: &Document<'_, T>) -> Result<String, CliError> {
    let text = serde_json::to_string_pretty(document)
        .map_err(|e| CliError::failed(format!("cannot serialize the output as JSON: {e}")))?;
    Ok(format!("{}\n", escape_controls(&text)))
}

/// Writes to stdout. Drops the text if the reader has closed the pipe, as `head` does.
pub(crate) fn print_out(text: &str) -> Result<(), CliError> {
    Ok(write_stdout(text)?)
}

/// Like [`print_out`], with the error of the stream.
pub(crate) fn write_stdout(text: &str) -> std::io::Result<()> {
    let text = terminal::for_out(text);
    if watch::capture_stdout(&text) {
        return Ok(());
    }
    watch::write_out(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(wide: bool, style: Style) -> Table {
        let mut columns = vec!["TOPIC", ">SIZE", "LAST RECORD"];
        columns.extend(wide.then_some("ID"));
        let mut table = Table::new(&columns);
        for (name, size) in [("small", Some(900)), ("none", None), ("large", Some(3 << 30)), ("middle", Some(2 << 20))]
        {
            let mut row = vec![name.to_owned(), display::or_empty(size, |bytes| style.size(bytes)), "now".to_owned()];
            row.extend(wide.then(|| format!("id of {name}")));
            table.row(row);
        }
        table
    }

    fn output(columns: &[&str], sort: Option<&str>) -> Output {
        Output {
            columns: columns.iter().map(|c| (*c).to_owned()).collect(),
            sort: sort.map(|text| Sort::parse(text).unwrap()),
            ..Output::default()
        }
    }

    fn first_column(output: &Output) -> Vec<String> {
        let arranged = output.arrange(table(true, Style::Human), &table).unwrap();
        arranged.column(0).map(str::to_owned).collect()
    }

    #[test]
    fn sorts_sizes_by_bytes_with_unknown_values_last() {
        assert_eq!(first_column(&output(&[], Some("size"))), ["small", "middle", "large", "none"]);
        assert_eq!(first_column(&output(&[], Some("size:desc"))), ["large", "middle", "small", "none"]);
    }

    #[test]
    fn selects_columns_in_order_and_by_any_spelling() {
        let shown = output(&["last-record", "ID", "topic"], None).arrange(table(true, Style::Human), &table).unwrap();
        assert_eq!(shown.headers().collect::<Vec<_>>(), ["LAST RECORD", "ID", "TOPIC"]);
        assert!(output(&["colour"], None).arrange(table(true, Style::Human), &table).is_err());
    }

    #[test]
    fn a_json_field_can_be_sorted_by_and_shown() {
        let items = serde_json::json!([
            {"name": "small", "age": {"ms": 30}},
            {"name": "none", "age": null},
            {"name": "large", "age": {"ms": 200}},
            {"name": "middle", "age": {"ms": 4}},
        ]);
        let render = |output: Output| Output { format: Format::Csv, ..output }.render("", &items, Vec::new, table);

        assert_eq!(render(output(&["name"], Some("age.ms"))).unwrap(), "NAME\nmiddle\nsmall\nlarge\nnone\n");
        assert!(render(output(&[], Some("age.ms"))).unwrap().starts_with("TOPIC,SIZE,LAST RECORD,ID\nmiddle,"));
        assert!(render(output(&["colour"], None)).is_err());
    }

    #[test]
    fn sorts_documents_only_if_items_match_rows() {
        assert_eq!(output(&[], Some("topic")).item_order(&table, 4).unwrap(), Some(vec![2, 3, 1, 0]));
        assert!(output(&[], Some("topic")).item_order(&table, 3).is_err());
        assert!(output(&["topic"], None).item_order(&table, 4).is_err());
    }

    #[test]
    fn json_escapes_control_characters_and_round_trips() {
        let data = &["a\x1b[1m", "b\u{9b}1m\x7f"];
        let text = json_text(&Document::new("names", data, &[])).unwrap();
        assert!(!text.contains(|c: char| c.is_control() && c != '\n'), "{text}");
        let read: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(read["data"], serde_json::json!(["a\x1b[1m", "b\u{9b}1m\x7f"]));
    }

    #[test]
    fn parses_sort_column_and_direction() {
        assert_eq!(Sort::parse("lag-time:desc"), Ok(Sort { column: "lag-time".into(), descending: true }));
        assert!(Sort::parse("lag:down").is_err() && Sort::parse(":desc").is_err());
    }
}
