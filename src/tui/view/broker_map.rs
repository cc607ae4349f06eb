//! The brokers on the overview: one line each, with its figures and the map of its replicas.

use std::cmp::Reverse;

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::widgets::{LineGauge, Widget as _};

use super::super::model::Model;
use super::super::replica_map::ReplicaState;
use super::super::text::{shorten, width};
use super::panel::{Frame, cells};
use super::theme::Theme;
use super::{brokers, charts};
use logbus_model::SortRows as _;
use logbus_ops::health::Limits;
use logbus_watch::format;
use logbus_watch::rows::{BrokerRow, Health, Row as _};

const GAP: u16 = 2;
/// Minimum width for the racks and the gauges of the disks.
const WIDE: u16 = 110;
const GAUGE_WIDTH: u16 = 11;
const MAX_RACK_WIDTH: usize = 12;

/// The fewest characters to which the name of a topic is shortened.
const MIN_LABEL_WIDTH: usize = 5;
/// The column of the state, among those of [`figures`].
const STATE: usize = 2;

/// Returns the symbol and the meaning of a state. The symbols differ without colour too.
const fn legend(state: ReplicaState) -> (&'static str, &'static str) {
    match state {
        ReplicaState::Leader => ("■", "leader"),
        ReplicaState::Follower => ("□", "follower"),
        ReplicaState::Adding => ("+", "adding"),
        ReplicaState::Unknown => ("?", "unknown"),
        ReplicaState::OutOfSync => ("▲", "out of sync"),
        ReplicaState::Offline => ("✗", "offline"),
    }
}

fn style_of(state: ReplicaState, theme: &Theme) -> Style {
    match state {
        ReplicaState::Leader | ReplicaState::Follower => theme.good(),
        ReplicaState::Adding => theme.traffic(),
        ReplicaState::Unknown => theme.dim(),
        ReplicaState::OutOfSync => theme.health(Health::AtRisk),
        ReplicaState::Offline => theme.health(Health::Broken),
    }
}

/// The figures of the brokers, and the space that they leave for the map.
struct Columns {
    figures: Vec<[String; 6]>,
    widths: [u16; 6],
    figures_width: u16,
    map_start: u16,
    map_width: usize,
}

impl Columns {
    fn new(model: &Model, brokers: &[&BrokerRow], frame: Frame, panel_width: u16) -> Columns {
        let is_wide = panel_width >= WIDE;
        let figures = Vec::from_iter(brokers.iter().map(|broker| figures(model, broker, is_wide)));
        let widths: [u16; 6] =
            std::array::from_fn(|column| cells(figures.iter().map(|row| width(&row[column])).max().unwrap_or(0)));

        let figures_width = 1 + widths.iter().filter(|width| **width > 0).map(|width| width + GAP).sum::<u16>();
        let map_start = figures_width + if is_wide { GAUGE_WIDTH + 1 } else { 0 };
        let map_width = usize::from(panel_width.saturating_sub(frame.width().max(1) + map_start));
        Columns { figures, widths, figures_width, map_start, map_width }
    }
}

/// Returns whether any topic has a label in a panel of this width.
pub(super) fn has_labels(model: &Model, frame: Frame, panel_width: u16) -> bool {
    let brokers = Vec::from_iter(&model.cluster.summary().brokers);
    labels(model, Columns::new(model, &brokers, frame, panel_width).map_width).next().is_some()
}

/// Returns the first cell and the label of each topic that has enough cells for one.
fn labels(model: &Model, map_width: usize) -> impl Iterator<Item = (u16, String)> {
    model.cluster.replica_map().topics(map_width).filter_map(|(name, span)| {
        let max_width = span.len().saturating_sub(1);
        let fits = max_width >= width(name).min(MIN_LABEL_WIDTH);
        fits.then(|| (cells(span.start), format!("└{}", shorten(name, max_width))))
    })
}

pub(super) fn draw(model: &Model, frame: Frame, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let all = &model.cluster.summary().brokers;
    let shown = worst_that_fit(all, usize::from(area.height.saturating_sub(frame.height())));
    let is_wide = area.width >= WIDE;
    let Columns { figures, widths, figures_width, map_start, map_width } =
        Columns::new(model, &shown, frame, area.width);

    let map = model.cluster.replica_map();
    let map_rows = Vec::from_iter(shown.iter().map(|broker| map.row(broker.id, map_width)));
    let title = match all.len() - shown.len() {
        0 => format!("Brokers ({})", all.len()),
        _ => format!("Brokers ({} of {}, worst first)", shown.len(), all.len()),
    };
    let body = frame.draw(&title, &remark(&map_rows, map.partitions_per_cell(map_width)), theme, area, buf);

    for (index, row) in body.rows().enumerate().take(shown.len()) {
        let part = |start: u16, width: u16| Rect { x: row.x + start, width, ..row }.intersection(row);
        draw_figures(&figures[index], &widths, shown[index].health(), theme, row, buf);
        if let Some(used) = shown[index].disk_used.filter(|_| is_wide) {
            draw_gauge(used, theme, part(figures_width - GAP, GAUGE_WIDTH), buf);
        }

        for (state, position) in map_rows[index].iter().zip(part(map_start, cells(map_width)).positions()) {
            if let Some(state) = *state {
                buf[position].set_symbol(legend(state).0).set_style(style_of(state, theme));
            }
        }
    }

    if let Some(row) = body.rows().nth(shown.len()) {
        for (cell, label) in labels(model, map_width) {
            let max_width = usize::from(row.width.saturating_sub(map_start + cell));
            buf.set_stringn(row.x + map_start + cell, row.y, label, max_width, theme.dim());
        }
    }
}

/// Returns the brokers in the order of their IDs, or only the worst if they do not all fit.
fn worst_that_fit(all: &[BrokerRow], lines: usize) -> Vec<&BrokerRow> {
    let mut shown = Vec::from_iter(all);
    if shown.len() > lines {
        shown.sort_rows_by_key(|broker| Reverse(broker.health()));
        shown.truncate(lines);
    }
    shown
}

/// Returns the ID, the rack, the state, the leaders, the traffic and the disk usage.
fn figures(model: &Model, broker: &BrokerRow, is_wide: bool) -> [String; 6] {
    let rack = broker.rack.as_deref().filter(|_| is_wide).unwrap_or_default();
    let traffic = model.trends.brokers.get(&broker.id).filter(|_| broker.leaders > 0);
    let traffic = format::or_dash(traffic, |trend| charts::current_rate(model, &trend.traffic));

    [
        broker.id.to_string(),
        shorten(rack, MAX_RACK_WIDTH),
        brokers::state(broker),
        format::plural(broker.leaders, "leader ", "leaders"),
        if charts::has_history(model) { traffic } else { String::new() },
        format!("disk {:>3}", format::or_dash(broker.disk_used, |share| format!("{:.0}%", share * 100.0))),
    ]
}

fn draw_figures(figures: &[String; 6], widths: &[u16; 6], health: Health, theme: &Theme, row: Rect, buf: &mut Buffer) {
    let mut x = row.x + 1;
    for (column, (text, &column_width)) in figures.iter().zip(widths).enumerate().filter(|(_, (_, width))| **width > 0)
    {
        // Only the rack and the state are words.
        let padding = if (1..=STATE).contains(&column) { 0 } else { column_width - cells(width(text)) };
        let style = match health {
            _ if column != STATE => Style::new(),
            Health::Ok => theme.good(),
            other => theme.health(other),
        };

        if x + padding < row.right() {
            buf.set_stringn(x + padding, row.y, text, usize::from(row.right() - x - padding), style);
        }
        x = x.saturating_add(column_width + GAP);
    }
}

fn draw_gauge(used: f64, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let is_high = used * 100.0 > Limits::default().disk_percent;
    LineGauge::default()
        .ratio(used.clamp(0.0, 1.0))
        .label("")
        .filled_symbol("█")
        .unfilled_symbol("░")
        .filled_style(if is_high { theme.health(Health::AtRisk) } else { theme.traffic() })
        .unfilled_style(theme.dim())
        .render(area, buf);
}

/// Explains the symbols that the map has. A narrow panel drops the first ones.
fn remark(map_rows: &[Vec<Option<ReplicaState>>], partitions_per_cell: usize) -> String {
    let mut states = Vec::from_iter(map_rows.iter().flatten().flatten().copied());
    states.sort_rows();
    states.dedup();

    let scale = (partitions_per_cell > 1)
        .then(|| format!("worst of {} partitions", format::grouped(partitions_per_cell as u64)));
    let symbols = states.into_iter().map(legend).map(|(symbol, meaning)| format!("{symbol} {meaning}"));
    Vec::from_iter(scale.into_iter().chain(symbols)).join("  ")
}
