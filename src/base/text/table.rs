//! Borderless tables, with a header row, two spaces between columns and right-aligned numbers.

use std::borrow::Cow;

use comfy_table::{Cell, CellAlignment, Table as Grid, presets};

use super::display::EMPTY;
use super::terminal;
use crate::csv::{self, Quotes};

/// The alignment of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Left-aligned, for text.
    Left,
    /// Right-aligned, for numbers.
    Right,
}

/// Rows of text under a header.
#[derive(Debug)]
pub struct Table {
    columns: Vec<(String, Side)>,
    rows: Vec<Vec<String>>,
}

impl Table {
    /// Creates an empty table. A header that starts with `>` marks a right-aligned, numeric column.
    pub fn new(columns: &[&str]) -> Table {
        let column = |name: &&str| match name.strip_prefix('>') {
            Some(name) => (name.to_owned(), Side::Right),
            None => ((*name).to_owned(), Side::Left),
        };
        Table { columns: columns.iter().map(column).collect(), rows: Vec::new() }
    }

    /// Adds a row; an empty cell shows as `-`.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        let cell = |text: String| if text.is_empty() { EMPTY.to_owned() } else { text };
        self.rows.push(cells.into_iter().map(cell).collect());
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns whether the table has no rows.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the column names.
    pub fn headers(&self) -> impl Iterator<Item = &str> {
        self.columns.iter().map(|(name, _)| name.as_str())
    }

    /// Returns the columns and rows, for callers that draw the table themselves.
    pub fn into_parts(self) -> (Vec<(String, Side)>, Vec<Vec<String>>) {
        (self.columns, self.rows)
    }

    /// Returns the cells of one column, from top to bottom.
    pub fn column(&self, index: usize) -> impl Iterator<Item = &str> {
        self.rows.iter().map(move |row| row.get(index).map_or("", String::as_str))
    }

    /// Reorders the rows by the given indexes.
    pub fn reorder(&mut self, order: &[usize]) {
        self.rows = order.iter().filter_map(|&i| self.rows.get(i).cloned()).collect();
    }

    /// Returns a copy with only the given columns.
    #[must_use]
    pub fn with_columns(&self, chosen: &[usize]) -> Table {
        let cells = |row: &Vec<String>| chosen.iter().map(|&i| row.get(i).cloned().unwrap_or_default()).collect();
        Table {
            columns: chosen.iter().filter_map(|&i| self.columns.get(i).cloned()).collect(),
            rows: self.rows.iter().map(cells).collect(),
        }
    }

    /// Renders the table as CSV (RFC 4180, but with LF line endings). Text that a spreadsheet would evaluate as a
    /// formula is escaped, except signed values in numeric columns, which logbus generates itself.
    pub fn csv(&self, headers: bool) -> String {
        let line = |row: &Vec<String>| {
            let cells = row.iter().zip(&self.columns).map(|(text, (_, side))| match side {
                _ if text == EMPTY => Cow::Borrowed(""),
                Side::Right if text.starts_with(['+', '-']) => Cow::Borrowed(text.as_str()),
                _ => csv::escape_formula(text),
            });
            let cells: Vec<Cow<'_, str>> = cells.collect();
            csv::line(cells.iter().map(AsRef::as_ref), Quotes::Needed)
        };
        let head = headers.then(|| csv::line(self.headers(), Quotes::Needed));
        head.into_iter().chain(self.rows.iter().map(line)).collect()
    }

    /// Renders the table as text, without trailing spaces.
    pub fn render(&self) -> String {
        self.render_with(true)
    }

    /// Renders the table as text, with or without the header row.
    pub fn render_with(&self, headers: bool) -> String {
        self.grid(headers, terminal::cell)
    }

    /// Renders the table after passing each cell through `escape`, so that column widths match the escaped text.
    fn grid(&self, headers: bool, escape: impl Fn(&str) -> Cow<'_, str>) -> String {
        if !headers && self.rows.is_empty() {
            return String::new();
        }
        let mut grid = Grid::new();
        grid.load_style(presets::NOTHING);
        let line = |cells: Vec<&str>| -> Vec<Cell> {
            let aligned = cells.into_iter().zip(&self.columns).map(|(text, (_, side))| {
                let alignment = if *side == Side::Right { CellAlignment::Right } else { CellAlignment::Left };
                Cell::new(text).set_alignment(alignment)
            });
            aligned.collect()
        };
        if headers {
            grid.set_header(line(self.headers().collect()));
        }
        for row in &self.rows {
            let cells: Vec<Cow<'_, str>> = row.iter().map(|text| escape(text)).collect();
            grid.add_row(line(cells.iter().map(AsRef::as_ref).collect()));
        }
        for column in grid.column_iter_mut() {
            column.set_padding((0, 2));
        }
        let mut text: String = grid.lines().map(|line| format!("{}\n", line.trim_end())).collect();
        text.truncate(text.trim_end().len());
        text.push('\n');
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separates_columns_by_two_spaces_and_right_aligns_numbers() {
        let mut table = Table::new(&["TOPIC", ">PARTITIONS", "STATE"]);
        table.row(["clicks".into(), "6".into(), "ok".into()]);
        table.row(["a-longer-name".into(), "12".into(), String::new()]);
        assert_eq!(
            table.render(),
            "TOPIC          PARTITIONS  STATE\n\
             clicks                  6  ok\n\
             a-longer-name          12  -\n"
        );
        assert_eq!(table.render_with(false).lines().next(), Some("clicks          6  ok"));
    }

    #[test]
    fn csv_quotes_special_characters() {
        let mut table = Table::new(&["NAME", ">N"]);
        table.row(["plain".into(), "1".into()]);
        table.row(["a,b".into(), "say \"x\"".into()]);
        table.row(["two\nlines".into(), " blank".into()]);
        assert_eq!(table.csv(true), "NAME,N\nplain,1\n\"a,b\",\"say \"\"x\"\"\"\n\"two\nlines\",\" blank\"\n");
        assert_eq!(table.csv(false).lines().next(), Some("plain,1"));
    }

    #[test]
    fn csv_escapes_spreadsheet_formulas() {
        let mut table = Table::new(&["GROUP", ">CHANGE"]);
        table.row(["=1+2".into(), "-7".into()]);
        table.row(["-x,y".into(), "+5 skipped".into()]);
        assert_eq!(table.csv(false), "'=1+2,-7\n\"'-x,y\",+5 skipped\n");
    }

    #[test]
    fn columns_stay_aligned_when_control_characters_are_escaped() {
        let mut table = Table::new(&["GROUP", ">LAG"]);
        table.row(["x\x1b[31mred\n".into(), "5".into()]);
        table.row(["plain".into(), "17".into()]);
        let shown = table.grid(false, logbus_model::visible_line);
        assert_eq!(shown, "x\\x1b[31mred\\n   5\nplain           17\n");
    }
}
