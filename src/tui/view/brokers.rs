//! The Brokers tab.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::model::Model;
use super::super::rows;
use super::groups::selected;
use super::header::{controls, section};
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_watch::format;
use logbus_watch::rows::{BrokerRow, Row};
use logbus_watch::samples::BrokerStatus;

const COLUMNS: &[Column] = &[
    Column::number("ID", 0),
    Column::name("ENDPOINT", 1, 14),
    Column::text("RACK", 8),
    Column::number("LEADERS", 2),
    Column::number("REPLICAS", 6),
    Column::number("OUT OF SYNC", 7),
    Column::number("LOG SIZE", 5),
    Column::number("DISK", 3),
    Column::text("ROLE", 4),
    Column::text("STATE", 0),
];

pub(super) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let rows = rows::brokers(model);
    let cells = |r: &BrokerRow| -> Vec<Cell> {
        let style = theme.health(r.health());
        let since = r.out.as_ref().map(|since| format!(" {}", format::since(since))).unwrap_or_default();
        let state = match (r.standing, r.failed_dirs) {
            (BrokerStatus::Silent, _) => format!("unreachable{since}"),
            (BrokerStatus::Fenced, _) => format!("fenced{since}"),
            (BrokerStatus::Serves, 1..) => format::plural(r.failed_dirs, "log dir offline", "log dirs offline"),
            _ if r.out_of_sync > 0 => format!("{} out of sync", r.out_of_sync),
            _ if !r.is_known => "unknown".to_owned(),
            _ => "ok".to_owned(),
        };
        vec![
            r.id.to_string().into(),
            r.endpoint.clone().into(),
            r.rack.clone().unwrap_or_else(|| format::EMPTY.to_owned()).into(),
            r.leaders.to_string().into(),
            r.replicas.to_string().into(),
            Cell::from(r.out_of_sync.to_string()).styled(style),
            format::or_dash(r.log_bytes, format::bytes).into(),
            format::or_dash(r.disk_used, |share| format!("{:.0}%", share * 100.0)).into(),
            if r.controller { "controller" } else { format::EMPTY }.into(),
            Cell::from(state).styled(style),
        ]
    };
    let body = section(&format!("Brokers ({})", rows.len()), &controls(model), theme, area, buf);
    Table { columns: COLUMNS, rows: &rows, cells: &cells, selected: selected(model, &rows), empty: "no brokers" }
        .draw(theme, body, buf)
}
