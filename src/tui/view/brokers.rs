//! The Brokers tab.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::model::Model;
use super::super::rows;
use super::groups::selected;
use super::header::{controls, section};
use super::remarks;
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_ops::load::BrokerLoad;
use logbus_watch::format;
use logbus_watch::rows::{BrokerRow, Row};
use logbus_watch::samples::BrokerStatus;

/// Returns the columns, with or without the load, which a recording does not have.
fn columns(has_load: bool) -> Vec<Column<'static>> {
    let mut columns = vec![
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
    if has_load {
        let load = [("IN", 1), ("OUT", 3), ("TO FOLLOWERS", 9), ("LATENCY", 2)];
        columns.splice(LOAD_AT..LOAD_AT, load.map(|(title, rank)| Column::number(title, rank)));
    }
    columns
}

/// The position of the load among the columns.
const LOAD_AT: usize = 8;

fn load_cells(load: Option<&BrokerLoad>) -> [Cell; 4] {
    let Some(load) = load else { return [format::EMPTY; 4].map(Cell::from) };
    let rates = [load.bytes_in_per_second, load.bytes_out_per_second, load.replication_out_per_second];
    let [received, sent, replicated] = rates.map(|rate| load.byte_rate(rate));
    [received, sent, replicated, load.millis(load.latency_ms)].map(Cell::from)
}

/// Returns a broker's state in a few words.
pub(super) fn state(broker: &BrokerRow) -> String {
    match (broker.standing, broker.failed_dirs) {
        (BrokerStatus::Silent, _) => "unreachable".to_owned(),
        (BrokerStatus::Fenced, _) => "fenced".to_owned(),
        (BrokerStatus::Serves, failed @ 1..) => format::plural(failed, "log dir offline", "log dirs offline"),
        _ if broker.out_of_sync > 0 => format!("{} out of sync", broker.out_of_sync),
        _ if !broker.is_known => "unknown".to_owned(),
        _ => "ok".to_owned(),
    }
}

pub(super) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let rows = rows::brokers(model);
    let polled = model.cluster.broker_loads();
    let loads = polled.and_then(|polled| polled.as_ref().ok());
    let cells = |r: &BrokerRow| -> Vec<Cell> {
        let style = theme.health(r.health());
        let since = r.out.as_ref().map(|since| format!(" {}", format::since(since))).unwrap_or_default();
        let state = format!("{}{since}", state(r));
        let mut cells = vec![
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
        ];
        if let Some(loads) = loads {
            cells.splice(LOAD_AT..LOAD_AT, load_cells(loads.value().of(r.id)));
        }
        cells
    };
    let body = section(&format!("Brokers ({})", rows.len()), &controls(model), theme, area, buf);
    let body = match polled {
        Some(Ok(loads)) => remarks::draw(loads.shortfalls(), &loads.value().notes, theme, body, buf),
        Some(Err(why)) => remarks::draw(&[], std::slice::from_ref(why), theme, body, buf),
        None => body,
    };
    Table {
        columns: &columns(loads.is_some()),
        rows: &rows,
        cells: &cells,
        selected: selected(model, &rows),
        empty: "no brokers",
    }
    .draw(theme, body, buf)
}
