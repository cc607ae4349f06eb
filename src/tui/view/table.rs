//! A borderless table that fits any width. Columns are two spaces apart and numbers are right-aligned. If space is
//! short, the least important columns are dropped and long names are shortened in the middle.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::text::{shorten, shorten_name, width};
use super::theme::Theme;
use logbus_model::visible_line;

const GAP: usize = 2;
/// Width reserved for the cursor marker.
const MARGIN: usize = 1;
/// Columns of this rank or higher are dropped before any name is shortened.
const OPTIONAL_RANK: u8 = 5;

/// The layout of a column.
#[derive(Clone, Copy)]
pub(super) struct Column<'a> {
    title: &'a str,
    right: bool,
    /// Drop order: the highest rank is dropped first, and rank 0 never. See [`OPTIONAL_RANK`].
    rank: u8,
    /// Minimum width. `None` for columns that are never shortened.
    min_width: Option<usize>,
    truncate: fn(&str, usize) -> String,
}

impl<'a> Column<'a> {
    /// Creates a left-aligned column that is never shortened.
    pub(super) const fn text(title: &'a str, rank: u8) -> Column<'a> {
        Column { title, right: false, rank, min_width: None, truncate: shorten }
    }

    /// Creates a column that may be shortened in the middle, down to `min_width`.
    pub(super) const fn name(title: &'a str, rank: u8, min_width: usize) -> Column<'a> {
        Column { title, right: false, rank, min_width: Some(min_width), truncate: shorten_name }
    }

    /// Creates a column that may be truncated at the end, down to `min_width`.
    pub(super) const fn words(title: &'a str, rank: u8, min_width: usize) -> Column<'a> {
        Column { title, right: false, rank, min_width: Some(min_width), truncate: shorten }
    }

    /// Creates a right-aligned column.
    pub(super) const fn number(title: &'a str, rank: u8) -> Column<'a> {
        Column { title, right: true, rank, min_width: None, truncate: shorten }
    }
}

/// The text and style of a cell.
pub(super) struct Cell {
    text: String,
    style: Style,
}

impl From<String> for Cell {
    fn from(text: String) -> Cell {
        Cell { text: visible_line(&text).into_owned(), style: Style::new() }
    }
}

impl From<&str> for Cell {
    fn from(text: &str) -> Cell {
        text.to_owned().into()
    }
}

impl Cell {
    /// Sets the style.
    pub(super) fn styled(self, style: Style) -> Cell {
        Cell { style, ..self }
    }
}

/// A table. Cells are built only for the visible rows.
pub(super) struct Table<'a, R> {
    pub columns: &'a [Column<'a>],
    pub rows: &'a [R],
    pub cells: &'a dyn Fn(&R) -> Vec<Cell>,
    /// Index of the selected row.
    pub selected: Option<usize>,
    /// The placeholder shown when there are no rows.
    pub empty: &'a str,
}

impl<R> Table<'_, R> {
    /// Draws the header and rows. Returns how many rows fit.
    pub(super) fn draw(&self, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
        let Table { columns, rows, cells, selected, empty } = *self;
        Grid { columns, len: rows.len(), cells: &|index| cells(&rows[index]), selected, empty }.draw(theme, area, buf)
    }
}

/// A [`Table`] without the type of its rows, so that the drawing code is compiled once.
struct Grid<'a> {
    columns: &'a [Column<'a>],
    len: usize,
    cells: &'a dyn Fn(usize) -> Vec<Cell>,
    selected: Option<usize>,
    empty: &'a str,
}

impl Grid<'_> {
    fn draw(&self, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
        if area.height == 0 || area.width == 0 {
            return 0;
        }
        let has_titles = self.columns.iter().any(|column| !column.title.is_empty());
        let head = u16::from(has_titles);
        let available = usize::from(area.height - head);
        if self.len == 0 {
            buf.set_stringn(area.x + 1, area.y, self.empty, usize::from(area.width) - 1, theme.dim());
            return available;
        }
        let selected = self.selected.map(|i| i.min(self.len - 1));
        // The cursor stays in the middle except at both ends, so no scroll position needs to be stored.
        let first = selected.unwrap_or(0).saturating_sub(available / 2).min(self.len.saturating_sub(available));
        let shown = first..(first + available).min(self.len);
        let cells: Vec<Vec<Cell>> = shown.map(self.cells).collect();
        let widths = self.widths(&cells, usize::from(area.width).saturating_sub(MARGIN));

        if has_titles {
            let titles: Vec<Cell> = self.columns.iter().map(|c| Cell::from(c.title).styled(theme.heading())).collect();
            self.line(&titles, &widths, Rect { height: 1, ..area }, buf);
        }
        for (i, row) in cells.iter().enumerate() {
            let line = Rect { y: area.y + head + i as u16, height: 1, ..area };
            self.line(row, &widths, line, buf);
            if selected == Some(first + i) {
                buf.set_stringn(line.x, line.y, "▸", 1, Style::new());
                buf.set_style(line, theme.selected());
            }
        }
        available
    }

    /// Returns the width of each column, or `None` for dropped columns.
    fn widths(&self, cells: &[Vec<Cell>], available: usize) -> Vec<Option<usize>> {
        let natural = |i: usize| {
            let widest = cells.iter().filter_map(|row| row.get(i)).map(|c| width(&c.text)).max().unwrap_or(0);
            widest.max(width(self.columns[i].title))
        };
        let mut widths: Vec<Option<usize>> = (0..self.columns.len()).map(|i| Some(natural(i))).collect();
        loop {
            let kept: Vec<usize> = (0..widths.len()).filter(|i| widths[*i].is_some()).collect();
            let total: usize =
                kept.iter().filter_map(|i| widths[*i]).sum::<usize>() + GAP * kept.len().saturating_sub(1);
            let mut excess = total.saturating_sub(available);
            if excess == 0 {
                return widths;
            }
            let slack = |w: usize, i: usize| self.columns[i].min_width.map_or(0, |least| w.saturating_sub(least));
            let squeezable: usize = kept.iter().filter_map(|i| Some(slack(widths[*i]?, *i))).sum();
            let droppable = kept.iter().copied().filter(|i| self.columns[*i].rank > 0);
            match droppable.max_by_key(|i| self.columns[*i].rank) {
                Some(least) if squeezable < excess || self.columns[least].rank >= OPTIONAL_RANK => widths[least] = None,
                _ => {
                    // As a last resort, shorten columns, starting with the widest.
                    while excess > 0 {
                        let widest = kept.iter().copied().max_by_key(|i| slack(widths[*i].unwrap_or(0), *i));
                        let Some(i) = widest.filter(|i| slack(widths[*i].unwrap_or(0), *i) > 0) else { break };
                        widths[i] = widths[i].map(|w| w - 1);
                        excess -= 1;
                    }
                    return widths;
                }
            }
        }
    }

    fn line(&self, cells: &[Cell], widths: &[Option<usize>], area: Rect, buf: &mut Buffer) {
        let end = usize::from(area.width);
        let mut x = MARGIN;
        for ((column, cell), w) in self.columns.iter().zip(cells).zip(widths) {
            let Some(w) = *w else { continue };
            let text = (column.truncate)(&cell.text, w);
            let pad = if column.right { w - width(&text) } else { 0 };
            if x + pad < end {
                buf.set_stringn(area.x + (x + pad) as u16, area.y, text, end - x - pad, cell.style);
            }
            x += w + GAP;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(w: u16, h: u16) -> Vec<String> {
        const COLUMNS: &[Column] = &[Column::name("TOPIC", 0, 8), Column::number("IN/S", 1), Column::text("NOTE", 2)];
        let rows: Vec<u32> = (0..9).collect();
        let cells = |i: &u32| vec![format!("a-long-topic-{i}").into(), i.to_string().into(), "remark".into()];
        let area = Rect::new(0, 0, w, h);
        let mut buf = Buffer::empty(area);
        Table { columns: COLUMNS, rows: &rows, cells: &cells, selected: Some(8), empty: "nothing" }.draw(
            &Theme::plain(),
            area,
            &mut buf,
        );
        (0..h).map(|y| (0..w).map(|x| buf[(x, y)].symbol()).collect::<String>().trim_end().to_owned()).collect()
    }

    #[test]
    fn shows_all_columns_when_they_fit() {
        assert_eq!(
            drawn(30, 3),
            [" TOPIC           IN/S  NOTE", " a-long-topic-7     7  remark", "▸a-long-topic-8     8  remark"]
        );
    }

    #[test]
    fn drops_the_least_important_column_before_shortening_names() {
        assert_eq!(drawn(22, 2), [" TOPIC           IN/S", "▸a-long-topic-8     8"]);
        assert_eq!(drawn(17, 2), [" TOPIC       IN/S", "▸a-lon…ic-8     8"]);
        assert_eq!(drawn(9, 2), [" TOPIC", "▸a-lo…c-8"]);
    }

    #[test]
    fn draws_at_any_size() {
        for (w, h) in [(0, 0), (1, 1), (3, 1), (1, 9), (2, 2)] {
            drawn(w, h);
        }
    }
}
