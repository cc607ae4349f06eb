//! The Transactions tab: open transactions, their age and their timeout.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::model::Model;
use super::super::rows;
use super::groups::selected;
use super::header::{controls, empty_text, section};
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_watch::format;
use logbus_watch::on_demand::TransactionRow;
use logbus_watch::rows::Row as _;

const COLUMNS: &[Column] = &[
    Column::name("TRANSACTIONAL ID", 0, 16),
    Column::text("STATE", 1),
    Column::text("SINCE", 6),
    Column::number("OPEN FOR", 0),
    Column::text("TIMES OUT", 0),
    Column::number("PRODUCER", 7),
    Column::number("COORDINATOR", 8),
    Column::words("PARTITIONS", 2, 10),
];

pub(super) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let rows = rows::transactions(model);
    let cells = |r: &TransactionRow| -> Vec<Cell> {
        let t = &r.described;
        let span = |ms: i64| format::duration_ms(ms.unsigned_abs());
        let times_out = match r.left_ms {
            Some(left) if left < 0 => format!("{} ago", span(left)),
            left => format::or_dash(left, |left| format!("in {}", span(left))),
        };
        let partitions: Vec<String> = t.partitions.iter().map(|(topic, p)| format!("{topic}-{p}")).collect();
        vec![
            t.transactional_id.clone().into(),
            t.state.clone().into(),
            format::or_dash(t.started_ms, format::clock).into(),
            format::or_dash(r.open_ms, format::duration_ms).into(),
            Cell::from(times_out).styled(theme.health(r.health())),
            t.producer_id.to_string().into(),
            t.coordinator.to_string().into(),
            if partitions.is_empty() { format::EMPTY.to_owned() } else { partitions.join(",") }.into(),
        ]
    };
    let body = section(&format!("Open transactions ({})", rows.len()), &controls(model), theme, area, buf);
    let empty = empty_text(model, "no open transactions");
    Table { columns: COLUMNS, rows: &rows, cells: &cells, selected: selected(model, &rows), empty: &empty }
        .draw(theme, body, buf)
}
