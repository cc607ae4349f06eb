//! The list of records, and the detail view of one record.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::model::Model;
use super::super::{navigation, rows, search};
use super::groups::selected;
use super::header::{controls, section};
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_watch::details::{ReadRecord, Reading};
use logbus_watch::format;

const COLUMNS: &[Column] = &[
    Column::number("P", 1),
    Column::number("OFFSET", 0),
    Column::text("TIME", 2),
    Column::words("KEY", 0, 8),
    Column::number("SIZE", 5),
    Column::number("HEADERS", 6),
    Column::words("VALUE", 0, 20),
];
/// Maximum number of characters of a value that the widest screen can show.
const MAX_PREVIEW_CHARS: usize = 500;

pub(super) fn draw(model: &Model, reading: &Reading, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let rows = rows::records(model);
    let short = |text: &Option<String>| match text {
        Some(text) => text.chars().take(MAX_PREVIEW_CHARS).collect::<String>(),
        None => format::EMPTY.to_owned(),
    };
    let cells = |r: &ReadRecord| -> Vec<Cell> {
        vec![
            r.partition.to_string().into(),
            r.offset.to_string().into(),
            format::time(r.time).into(),
            short(&r.key).into(),
            format::bytes(r.value_bytes as u64).into(),
            r.headers.len().to_string().into(),
            short(&r.value).into(),
        ]
    };
    let place = reading.partition.map_or_else(|| reading.topic.clone(), |p| format!("{}-{p}", reading.topic));
    let from = reading.from.map_or_else(|| "latest".to_owned(), |from| format!("from offset {from}"));
    let from = if search::is_search(model) && !model.ui.editing_filter { "matches".to_owned() } else { from };
    let title = format!("Messages of {place}, {from} ({})", rows.len());
    let body = section(&title, &controls(model), theme, area, buf);
    let empty = match model.details.as_ref().and_then(|details| details.answer.as_ref()) {
        None => "reading …".to_owned(),
        Some(Err(why)) => format!("cannot read: {why}"),
        Some(Ok(_)) if search::is_search(model) => "no matches".to_owned(),
        Some(Ok(_)) if !model.ui.filter.is_empty() => "no fetched messages match the filter".to_owned(),
        Some(Ok(_)) => "no messages".to_owned(),
    };
    Table { columns: COLUMNS, rows: &rows, cells: &cells, selected: selected(model, &rows), empty: &empty }
        .draw(theme, body, buf)
}

/// Draws one record in full.
pub(super) fn draw_one(model: &Model, topic: &str, key: &str, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let lines = navigation::record_lines(model);
    let (partition, offset) = key.split_once('/').unwrap_or((key, ""));
    let title = format!("Messages › {topic}-{partition}, offset {offset}");
    let body = section(&title, "", theme, area, buf);
    let cells = |line: &String| vec![Cell::from(line.as_str())];
    let at = model.ui.cursor[model.ui.screen.index()].index;
    Table { columns: &[Column::words("", 0, 1)], rows: &lines, cells: &cells, selected: Some(at), empty: "gone" }
        .draw(theme, body, buf)
}
