//! The Events tab: the most recent changes since `top` started.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::model::Model;
use super::super::rows;
use super::groups::selected;
use super::header::{controls, section};
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_watch::format;
use logbus_watch::on_demand::IncidentRow;
use logbus_watch::rows::Row as _;

const COLUMNS: &[Column] = &[Column::text("TIME", 0), Column::words("EVENT", 0, 20)];

pub(super) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let rows = rows::incidents(model);
    let cells = |r: &IncidentRow| -> Vec<Cell> {
        let text = Cell::from(r.incident.text.as_str()).styled(theme.health(r.health()));
        vec![format::clock(r.incident.at).into(), text]
    };
    let body = section(&format!("Events ({})", rows.len()), &controls(model), theme, area, buf);
    let empty = "no events since top started";
    Table { columns: COLUMNS, rows: &rows, cells: &cells, selected: selected(model, &rows), empty }
        .draw(theme, body, buf)
}
