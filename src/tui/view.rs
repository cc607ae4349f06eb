//! Renders the model, with one module per screen. Drawing keeps no state and returns only the height of the table.

mod ascii;
mod broker;
mod broker_map;
mod brokers;
mod chart;
mod charts;
mod clients;
mod configs;
mod dialog;
#[cfg(test)]
mod dialog_fixtures;
mod events;
#[cfg(test)]
mod fixtures;
mod footer;
mod groups;
mod header;
mod help;
mod moves;
mod overview;
mod panel;
mod partitions;
mod problem;
mod problems;
mod quorum;
mod records;
mod remarks;
mod subject;
mod table;
#[cfg(test)]
mod tests;
mod theme;
mod topics;
mod transactions;

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::model::{Model, Open, Screen};
use logbus_settings::Color;
use logbus_watch::search::Progress;

pub(crate) use theme::Theme;

/// What a live screen shows in addition to the model.
#[derive(Clone, Copy, Default)]
pub(super) struct Live<'a> {
    /// The color of the profile.
    pub(super) color: Option<Color>,
    pub(super) is_read_only: bool,
    /// The search whose records are listed.
    pub(super) search: Option<&'a Progress>,
    /// The lines below every screen.
    pub(super) banner: &'a [String],
}

/// Draws the whole screen and returns how many rows fit in its main table. Works at any size: content that does not fit
/// is omitted.
pub(crate) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    draw_live(model, Live::default(), theme, area, buf)
}

pub(super) fn draw_live(model: &Model, live: Live<'_>, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let rows = draw_screen(model, live, theme, area.intersection(buf.area), buf);
    if theme.is_ascii() {
        ascii::convert(area, buf);
    }
    rows
}

fn draw_screen(model: &Model, live: Live<'_>, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let area = footer::draw_banner(live.banner, theme, area, buf);
    let body = header::draw(model, live, theme, area, buf);
    if model.ui.help {
        help::draw(model.replay.is_some(), theme, body, buf);
        return usize::from(body.height);
    }

    let body = match &model.dialog {
        Some(dialog) => dialog::draw(model, live, dialog, theme, footer::draw_notice(model, theme, body, buf), buf),
        None => footer::draw(model, theme, body, buf),
    };
    let snapshot = &model.cluster.snapshot;
    if snapshot.brokers.is_empty() && snapshot.topics.is_empty() && snapshot.groups.is_empty() {
        header::draw_connecting(model, theme, body, buf);
        return usize::from(body.height);
    }

    let body = header::draw_warnings(model, theme, body, buf);
    match &model.ui.open {
        Some(Open::Problem(id)) => return problem::draw(model, id, theme, body, buf),
        Some(Open::Configs(topic)) => return configs::draw(model, topic, theme, body, buf),
        Some(Open::Clients) => return clients::draw(model, theme, body, buf),
        Some(Open::Broker(id)) => return broker::draw(model, *id, theme, body, buf),
        Some(Open::Records(reading)) => return records::draw(model, reading, live.search, theme, body, buf),
        Some(Open::Record(reading, key)) => return records::draw_one(model, &reading.topic, key, theme, body, buf),
        Some(Open::Group(_) | Open::Topic(_)) | None => {}
    }
    match model.ui.screen {
        Screen::Overview => overview::draw(model, theme, body, buf),
        Screen::Topics => topics::draw(model, &super::rows::topics(model), theme, body, buf),
        Screen::Partitions => partitions::draw(model, theme, body, buf),
        Screen::Groups => groups::draw(model, theme, body, buf),
        Screen::Brokers => brokers::draw(model, theme, body, buf),
        Screen::Moves => moves::draw(model, theme, body, buf),
        Screen::Quorum => quorum::draw(model, theme, body, buf),
        Screen::Events => events::draw(model, theme, body, buf),
        Screen::Transactions => transactions::draw(model, theme, body, buf),
    }
}

/// Renders one frame as plain text without trailing spaces, for pipes and tests.
pub(crate) fn frame_as_text(model: &Model, width: u16, height: u16) -> String {
    let area = Rect::new(0, 0, width, height);
    let mut buf = Buffer::empty(area);
    draw(model, &Theme::plain(), area, &mut buf);
    let mut text = String::new();
    for y in 0..height {
        let line: String = (0..width).filter_map(|x| buf.cell((x, y))).map(|cell| cell.symbol()).collect();
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text.truncate(text.trim_end().len());
    text.push('\n');
    text
}
