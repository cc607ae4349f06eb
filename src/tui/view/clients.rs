//! The list of clients.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::load::ClientRow;
use super::super::model::Model;
use super::super::rows;
use super::groups::selected;
use super::header::{controls, section};
use super::remarks;
use super::table::{Cell, Column, Table};
use super::theme::Theme;
use logbus_ops::load::Traffic;
use logbus_watch::format;
use logbus_watch::rows::Row as _;

const MEASURED: &[Column] = &[
    Column::name("CLIENT", 0, 14),
    Column::name("USER", 3, 8),
    Column::name("ADDRESS", 4, 15),
    Column::number("IN", 0),
    Column::number("OUT", 0),
    Column::number("REQ/S", 5),
    Column::number("THROTTLE", 6),
    Column::number("CONNS", 7),
    Column::words("SOFTWARE", 8, 12),
    Column::words("TOPICS", 1, 8),
    Column::words("STATE", 2, 10),
];

const INFERRED: &[Column] = &[
    Column::name("CLIENT", 0, 14),
    Column::name("ADDRESS", 3, 15),
    Column::name("GROUP", 2, 12),
    Column::number("REC/S", 0),
    Column::words("TOPICS", 1, 10),
];

pub(super) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let rows = rows::clients(model);
    let polled = model.cluster.clients();
    let found = polled.and_then(|polled| polled.as_ref().ok());
    let body = section(&format!("Brokers › Clients ({})", rows.len()), &controls(model), theme, area, buf);
    let body = found.map_or(body, |found| remarks::draw(found.shortfalls(), &found.value().notes, theme, body, buf));
    let empty = match polled {
        None => "loading …".to_owned(),
        Some(Err(why)) => why.clone(),
        Some(Ok(found)) if !found.value().clients.is_empty() => "no clients match".to_owned(),
        Some(Ok(found)) if !found.is_complete() => "unknown: not all brokers responded".to_owned(),
        Some(Ok(_)) => "no clients found".to_owned(),
    };
    let is_measured = found.is_some_and(|found| found.value().is_measured);
    let cells = |row: &ClientRow| if is_measured { measured(row, theme) } else { inferred(row) };
    let columns = if is_measured { MEASURED } else { INFERRED };
    Table { columns, rows: &rows, cells: &cells, selected: selected(model, &rows), empty: &empty }
        .draw(theme, body, buf)
}

fn text(text: Option<impl Into<String>>) -> Cell {
    text.map(Into::into).filter(|text| !text.is_empty()).unwrap_or_else(|| format::EMPTY.to_owned()).into()
}

fn measured(row: &ClientRow, theme: &Theme) -> Vec<Cell> {
    let client = row.client;
    let figure = |show: fn(&Traffic) -> String| text(client.traffic.as_ref().map(show));
    vec![
        client.name().into(),
        text(client.user()),
        text(client.address.as_deref()),
        figure(|traffic| format::byte_rate(traffic.bytes_in_per_second)),
        figure(|traffic| format::byte_rate(traffic.bytes_out_per_second)),
        figure(|traffic| format::rate(traffic.requests_per_second)),
        figure(|traffic| match traffic.throttle_ms {
            0 => String::new(),
            ms => format::duration_ms(ms.unsigned_abs()),
        }),
        figure(|traffic| traffic.connections.to_string()),
        text(client.software_text()),
        text(Some(client.topics_text())),
        figure(state).styled(theme.health(row.health())),
    ]
}

fn state(traffic: &Traffic) -> String {
    let errors = format!("{} err/s", format::rate(traffic.errors_per_second));
    match (traffic.errors_per_second > 0.0, traffic.throttle_ms > 0) {
        (true, true) => format!("throttled, {errors}"),
        (true, false) => errors,
        (false, true) => "throttled".to_owned(),
        (false, false) if traffic.connections == 0 => "closed".to_owned(),
        (false, false) => "open".to_owned(),
    }
}

fn inferred(ClientRow { client, .. }: &ClientRow) -> Vec<Cell> {
    vec![
        client.name().into(),
        text(client.address.as_deref()),
        text(client.group.as_deref()),
        text(client.estimated_records_per_second.map(|rate| format!("~{}", format::rate(rate)))),
        text(Some(client.topics_text())),
    ]
}

#[cfg(test)]
mod tests {
    use super::super::frame_as_text;
    use super::super::tests::{press, watched};
    use super::*;
    use crate::{Event, Key, update};
    use logbus_client::shortfall::Partial;
    use logbus_ops::load::{BrokerLoad, BrokerLoads, Client, Clients, shortfall};
    use logbus_watch::load::LoadResult;

    fn with(result: LoadResult, keys: &str) -> Model {
        let mut model = press(watched(), &keys.chars().map(Key::Char).collect::<Vec<_>>());
        let now = model.cluster.now;
        model.cluster.take_load(result, now);
        model
    }

    fn clients() -> LoadResult {
        let client = |name: &str, bytes_in_per_second, throttle_ms| Client {
            client_id: Some(name.to_owned()),
            traffic: Some(Traffic { bytes_in_per_second, throttle_ms, ..Traffic::default() }),
            ..Client::default()
        };
        let clients = Clients {
            is_measured: true,
            clients: vec![client("loader", 18e6, 0), client("billing", 900.0, 2_000)],
            ..Clients::default()
        };
        LoadResult::Clients(Ok(Partial::new(
            clients,
            vec![shortfall("cannot read the clients of broker 3".to_owned())],
        )))
    }

    #[test]
    fn c_lists_the_clients_with_what_is_missing_and_escape_returns() {
        let model = with(clients(), "4c");
        let frame = frame_as_text(&model, 80, 24);
        for text in ["▸loader", "18.0 MB/s", "throttled", "cannot read the clients of broker 3"] {
            assert!(frame.contains(text), "{text}: {frame}");
        }
        (0..30).for_each(|size| drop(frame_as_text(&model, size, size / 2)));
        assert_eq!(rows::keys(&with(clients(), "c!")).len(), 1, "only the throttled client has a problem");
        assert!(press(model.clone(), &[Key::Char('a')]).dialog.is_none() && model.effects.is_empty());
        assert!(frame_as_text(&press(model, &[Key::Esc]), 80, 24).contains("Groups (4)"));
    }

    #[test]
    fn old_clients_are_not_shown() {
        let model = with(clients(), "c");
        let later = Event::Tick(model.cluster.now + 60_000);
        assert!(!frame_as_text(&update(model, later), 80, 24).contains("loader"));
    }

    #[test]
    fn the_brokers_tab_marks_estimates() {
        let load =
            BrokerLoad { broker_id: 1, is_estimated: true, bytes_in_per_second: Some(2e6), ..Default::default() };
        let loads = BrokerLoads { brokers: vec![load], notes: vec!["~ marks estimates".into()] };
        let frame = frame_as_text(&with(LoadResult::Brokers(Ok(Partial::new(loads, Vec::new()))), "5"), 80, 24);
        assert!(frame.contains("~2.0 MB/s") && frame.contains("~ marks estimates"), "{frame}");
    }
}
