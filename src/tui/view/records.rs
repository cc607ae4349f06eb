//! The list of records, and the detail view of one record.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::model::Model;
use super::super::search::{self, Scope};
use super::super::text::wrap;
use super::super::{navigation, position, rows};
use super::groups::selected;
use super::header::{controls, section};
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_model::visible_line;
use logbus_watch::details::{DetailsResponse, ReadRecord, Reading};
use logbus_watch::format;
use logbus_watch::rows::Health;
use logbus_watch::search::Progress;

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

pub(super) fn draw(
    model: &Model,
    reading: &Reading,
    progress: Option<&Progress>,
    theme: &Theme,
    area: Rect,
    buf: &mut Buffer,
) -> usize {
    let response = model.details.as_ref().and_then(|details| details.response.as_ref());
    let warning = |text: String| (format!("⚠ {text}"), theme.health(Health::Broken));
    let status = match (progress, response) {
        (Some(progress), _) if progress.problem.is_some() => Some(warning(progress.to_string())),
        (Some(progress), _) => Some((progress.to_string(), theme.heading())),
        (None, Some(Ok(DetailsResponse::Records(_, missing)))) => missing.clone().map(warning),
        (None, _) => None,
    };
    let area = status.map_or(area, |(text, style)| draw_status(&text, style, area, buf));

    let scope = search::scope(model).filter(|_| progress.is_some());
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
    let from = match (scope, reading.from) {
        (Some(Scope::New), _) => if model.ui.frozen { "paused" } else { "live" }.to_owned(),
        (Some(Scope::Existing), _) => "matches".to_owned(),
        (None, Some(offset)) => format!("from offset {offset}"),
        (None, None) => "latest".to_owned(),
    };
    let title = format!("Messages of {place}, {from} ({})", rows.len());
    let body = section(&title, &controls(model), theme, area, buf);
    if let Some(sentences) = position::beyond_end(model, reading, progress) {
        draw_sentences(&sentences, body, buf);
        return usize::from(body.height);
    }

    let empty = match response {
        None => "reading …".to_owned(),
        Some(Err(why)) => format!("cannot read: {why}"),
        Some(Ok(_)) if scope == Some(Scope::New) => "waiting for new messages".to_owned(),
        Some(Ok(_)) if search::is_search(model) => "no matches".to_owned(),
        Some(Ok(_)) if !model.ui.filter.is_empty() => "no fetched messages match the filter".to_owned(),
        Some(Ok(_)) => "no messages".to_owned(),
    };
    Table { columns: COLUMNS, rows: &rows, cells: &cells, selected: selected(model, &rows), empty: &empty }
        .draw(theme, body, buf)
}

/// Draws sentences in place of the table.
fn draw_sentences(sentences: &[String], area: Rect, buf: &mut Buffer) {
    let max_width = usize::from(area.width).saturating_sub(1);
    let lines = sentences.iter().flat_map(|text| wrap(&[visible_line(text).into_owned()], max_width));

    for (line, y) in lines.zip(area.y..area.bottom()) {
        buf.set_stringn(area.x + 1, y, line, max_width, Style::new());
    }
}

/// Draws the state of a read at the bottom, and returns the area above it.
fn draw_status(text: &str, style: Style, area: Rect, buf: &mut Buffer) -> Rect {
    let max_width = usize::from(area.width).saturating_sub(1);
    if max_width < 10 {
        return area;
    }
    let mut lines = wrap(&[visible_line(text).into_owned()], max_width);
    lines.truncate(usize::from(area.height / 3));
    let height = area.height - lines.len() as u16;
    for (line, y) in lines.iter().zip(area.y + height..) {
        buf.set_stringn(area.x + 1, y, line, max_width, style);
    }
    Rect { height, ..area }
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
