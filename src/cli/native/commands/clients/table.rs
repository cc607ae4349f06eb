//! The table of `logbus clients list`. By default it fits in 80 columns.

use crate::display;
use crate::style::Style;
use crate::table::Table;
use logbus_model::{TimestampMs, format, visible_line};
use logbus_ops::load::{Client, Clients, Traffic};

const MAX_WIDTH: usize = 80;
const GAP: usize = 2;
/// The columns that may be shortened, with their minimum widths.
const SHORTENED: [(&str, usize); 6] =
    [("CLIENT", 14), ("USER", 8), ("ADDRESS", 15), ("GROUP", 12), ("TOPICS", 10), ("ERROR", 26)];
/// The columns that are dropped, in this order, if shortening is not enough.
const DROPPED: [&str; 4] = ["REQ/S", "ADDRESS", "GROUP", "USER"];
/// The same for a table with the wide column ERROR, which says more than ERR/S.
const DROPPED_FOR_ERROR: [&str; 7] = ["REQ/S", "ADDRESS", "GROUP", "ERR/S", "OUT/S", "USER", "REC/S"];

/// A header, with `>` for numbers, and the cells below it.
struct Column {
    header: &'static str,
    cells: Vec<String>,
}

/// Returns the table. Unless it is `wide`, it leaves out the columns that have nothing to show.
pub(super) fn table(found: &Clients, wide: bool, style: Style) -> Table {
    let mut columns = columns(found, wide, style);
    if !wide {
        fit(&mut columns);
    }
    let mut table = Table::new(&columns.iter().map(|column| column.header).collect::<Vec<_>>());
    for row in 0..found.clients.len() {
        table.row(columns.iter().map(|column| column.cells[row].clone()));
    }
    table
}

fn columns(found: &Clients, wide: bool, style: Style) -> Vec<Column> {
    let clients = &found.clients;
    let now = TimestampMs::now().get();
    let column = |header, is_shown: bool, cell: &dyn Fn(&Client) -> Option<String>| {
        let cells = || clients.iter().map(|client| cell(client).unwrap_or_default()).collect();
        is_shown.then(|| Column { header, cells: cells() })
    };
    let measured = |header, is_shown: bool, cell: &dyn Fn(&Traffic) -> String| {
        column(header, is_shown && found.is_measured, &|client| client.traffic.as_ref().map(cell))
    };
    let any = |has: &dyn Fn(&Traffic) -> bool| wide || clients.iter().filter_map(|c| c.traffic.as_ref()).any(has);
    let bytes = |rate: f64| match style {
        Style::Exact => format!("{rate:.0}"),
        Style::Human => format::byte_rate(rate).trim_end_matches("/s").to_owned(),
    };
    let has_users = wide || clients.iter().filter_map(Client::user).any(|user| user != "ANONYMOUS");
    let has_errors = wide || clients.iter().any(|client| client.error.is_some());
    let is_inferred = !found.is_measured || clients.iter().any(|client| client.traffic.is_none());
    let mark = if style.is_exact() { "" } else { "~" };
    let records = |client: &Client| Some(format!("{mark}{}", style.rate(client.estimated_records_per_second?)));
    let throttle = |t: &Traffic| if t.throttle_ms > 0 { style.millis(t.throttle_ms) } else { String::new() };
    let columns = [
        column("CLIENT", true, &|client| Some(client.name())),
        column("USER", has_users && found.is_measured, &|client| client.user().map(str::to_owned)),
        column("ADDRESS", true, &|client| client.address.clone()),
        column("GROUP", is_inferred, &|client| client.group.clone()),
        measured(">IN/S", true, &|t| bytes(t.bytes_in_per_second)),
        measured(">OUT/S", true, &|t| bytes(t.bytes_out_per_second)),
        measured(">REQ/S", true, &|t| style.rate(t.requests_per_second)),
        measured(">ERR/S", any(&|t| t.errors_per_second > 0.0), &|t| style.rate(t.errors_per_second)),
        measured(">THROTTLE", any(&|t| t.throttle_ms > 0), &throttle),
        column(">REC/S", is_inferred, &records),
        column("TOPICS", true, &|client| Some(client.topics_text())),
        column("SOFTWARE", wide && found.is_measured, &Client::software_text),
        measured(">CONNECTIONS", wide, &|t| t.connections.to_string()),
        measured(">CONNECTS/S", wide, &|t| style.rate(t.connects_per_second)),
        measured(">TOTAL IN", wide, &|t| style.size(t.total.bytes_in)),
        measured(">TOTAL OUT", wide, &|t| style.size(t.total.bytes_out)),
        measured(">IDLE", wide, &|t| style.millis(t.idle_ms)),
        column("LAST RECORD", wide && is_inferred, &|client| Some(style.ago(client.last_record_ms?, now))),
        column("BROKERS", wide, &|client| Some(display::ids(&client.brokers))),
        column("ERROR", has_errors && found.is_measured, &|client| client.error.map(str::to_owned)),
    ];
    columns.into_iter().flatten().collect()
}

/// Returns an upper bound for the width of a character in a terminal.
fn char_width(c: char) -> usize {
    if c < '\u{1100}' || c == '…' { 1 } else { 2 }
}

fn width(text: &str) -> usize {
    text.chars().map(char_width).sum()
}

impl Column {
    fn name(&self) -> &'static str {
        self.header.trim_start_matches('>')
    }

    fn width(&self) -> usize {
        self.cells.iter().map(|cell| width(cell)).fold(self.name().len(), usize::max)
    }

    fn min_width(&self) -> usize {
        let min = SHORTENED.iter().find(|(name, _)| *name == self.name());
        min.map_or(usize::MAX, |(_, min)| *min).min(self.width())
    }
}

/// Drops and shortens columns until the table fits.
fn fit(columns: &mut Vec<Column>) {
    for cell in columns.iter_mut().flat_map(|column| &mut column.cells) {
        *cell = visible_line(cell).into_owned();
    }
    let total = |widths: &[usize]| widths.iter().map(|width| width + GAP).sum::<usize>() - GAP;
    let min_widths = |columns: &[Column]| columns.iter().map(Column::min_width).collect::<Vec<_>>();
    let has_error = columns.iter().any(|column| column.name() == "ERROR");
    let dropped = if has_error { &DROPPED_FOR_ERROR[..] } else { &DROPPED[..] };
    for &name in dropped {
        if total(&min_widths(columns)) > MAX_WIDTH {
            columns.retain(|column| column.name() != name);
        }
    }
    let min_widths = min_widths(columns);
    let mut widths = columns.iter().map(Column::width).collect::<Vec<_>>();
    while total(&widths) > MAX_WIDTH {
        let shortenable = (0..widths.len()).filter(|at| widths[*at] > min_widths[*at]);
        let Some(widest) = shortenable.max_by_key(|at| widths[*at] - min_widths[*at]) else { break };
        widths[widest] -= 1;
    }
    for (column, max_width) in columns.iter_mut().zip(widths) {
        // Similar names differ at the end, but a list starts with its most important item.
        let tail = if column.name() == "TOPICS" { 0 } else { max_width / 2 };
        column.cells.iter_mut().for_each(|cell| *cell = shorten(cell, max_width, tail));
    }
}

/// Replaces a part of a text with `…`, so that it fits. The last `tail` cells are kept.
fn shorten(text: &str, max_width: usize, tail: usize) -> String {
    fn take(chars: impl Iterator<Item = char>, mut left: usize) -> Vec<char> {
        chars.take_while(|c| left.checked_sub(char_width(*c)).map(|rest| left = rest).is_some()).collect()
    }
    if width(text) <= max_width {
        return text.to_owned();
    }
    let head = take(text.chars(), max_width - 1 - tail);
    let tail = take(text.chars().rev(), tail);
    head.into_iter().chain(['…']).chain(tail.into_iter().rev()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_ops::load::TopicTraffic;

    fn client(client_id: &str, user: &str, traffic: Traffic) -> Client {
        Client {
            client_id: Some(client_id.to_owned()),
            principal: Some(format!("User:{user}")),
            address: Some("10.100.200.250".to_owned()),
            topics: vec![TopicTraffic { name: client_id.to_owned(), ..TopicTraffic::default() }],
            traffic: Some(Traffic { bytes_in_per_second: 18_200_000.0, requests_per_second: 21_000.0, ..traffic }),
            ..Client::default()
        }
    }

    fn render(clients: Vec<Client>, wide: bool) -> String {
        table(&Clients { is_measured: true, clients, ..Clients::default() }, wide, Style::Human).render()
    }

    #[test]
    fn columns_with_nothing_to_show_are_left_out() {
        assert_eq!(
            render(vec![client("loader", "ANONYMOUS", Traffic::default())], false),
            "CLIENT  ADDRESS            IN/S  OUT/S   REQ/S  TOPICS\nloader  10.100.200.250  18.2 MB    0 B  21.0 k  loader\n"
        );
    }

    #[test]
    fn long_and_hostile_names_fit_in_80_columns_and_are_whole_in_wide_output() {
        let troubled = Traffic {
            errors_per_second: 12_000.0,
            throttle_ms: 90_500,
            bytes_out_per_second: 99e6,
            ..Traffic::default()
        };
        let member =
            Client { group: Some("g".repeat(90)), estimated_records_per_second: Some(1e5), ..Client::default() };
        for name in [format!("{}-17", "consumer".repeat(30)), "\u{1b}[2J\n".repeat(40), "注文".repeat(40)] {
            let error = Some("TRANSACTIONAL_ID_AUTHORIZATION_FAILED");
            let clients = [Client { error, ..client(&name, &name, troubled.clone()) }, member.clone()];
            for count in 1..=2 {
                let text = render(clients[..count].to_vec(), false);
                assert!(text.lines().all(|line| width(line) <= MAX_WIDTH), "{text}");
                assert!(text.contains("THROTTLE") && text.lines().count() == count + 1, "{text}");
            }
        }
        let long = format!("{}-17", "consumer".repeat(30));
        assert!(render(vec![client(&long, "a", Traffic::default())], false).contains("mer-17 "));
        assert!(render(vec![client(&long, "a", Traffic::default())], true).contains(&long));
    }
}
