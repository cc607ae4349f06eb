//! The footer: the outcome of the last operation, or else the keys for the current view.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::dialog::Dialog;
use super::super::load::CLIENTS;
use super::super::menu;
use super::super::model::{Model, Open, Screen};
use super::super::search::{self, Scope};
use super::super::text::{shorten, width};
use super::header::WIDE;
use super::theme::Theme;
use logbus_model::visible_line;
use logbus_watch::rows::Health;

/// Minimum height for a footer. Shorter screens need every line for rows.
const MIN_HEIGHT: u16 = 8;
/// How long the outcome of an operation stays in the footer.
const NOTICE_MS: i64 = 15_000;

const HELP: &str = "? help";
/// The replay keys. Row keys work as on a live cluster, except for operations.
const REPLAY: &str = "Space pause  , . step  [ ] minute  n N event  t time  + - speed";

/// Draws the footer and returns the area above it.
pub(super) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    if area.height < MIN_HEIGHT || area.width < 2 {
        return area;
    }
    let max_width = usize::from(area.width) - 1;
    let height = area.height - 1;
    let (text, style) = if search::is_search(model) && model.ui.editing_filter {
        (search::SYNTAX.to_owned(), theme.dim())
    } else {
        notice(model, theme).unwrap_or_else(|| (key_hints(model, area.width), theme.dim()))
    };
    buf.set_stringn(area.x + 1, area.y + height, shorten(&text, max_width), max_width, style);
    Rect { height, ..area }
}

/// Draws the footer below a dialog, which is only there for a recent outcome. Returns the area above it.
pub(super) fn draw_notice(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    match model.dialog {
        Some(Dialog::Confirm { .. }) if notice(model, theme).is_some() => draw(model, theme, area, buf),
        _ => area,
    }
}

/// Draws these lines at the bottom, unless the screen is too short. Returns the area above them.
pub(super) fn draw_banner(lines: &[String], theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    let height = area.height.saturating_sub(u16::try_from(lines.len()).unwrap_or(u16::MAX));
    if height < MIN_HEIGHT || area.width < 2 {
        return area;
    }

    let max_width = usize::from(area.width) - 1;
    for (y, line) in (area.y + height..).zip(lines) {
        buf.set_stringn(area.x + 1, y, shorten(&visible_line(line), max_width), max_width, theme.heading());
    }
    Rect { height, ..area }
}

/// Returns the outcome of the last operation, if it is recent.
fn notice(model: &Model, theme: &Theme) -> Option<(String, Style)> {
    let notice = model.notice.as_ref().filter(|notice| model.picture.now - notice.at < NOTICE_MS)?;
    let text = visible_line(&notice.text);
    Some(if notice.is_bad {
        (format!("⚠ {text}"), theme.health(Health::Broken))
    } else {
        (format!("✓ {text}"), theme.heading())
    })
}

/// Returns as many key hints as fit. On a narrow screen, the last one is the help key.
fn key_hints(model: &Model, max_width: u16) -> String {
    let keys = if model.replay.is_some() { REPLAY } else { keys(model) };
    if max_width >= WIDE {
        return keys.to_owned();
    }
    let max_width = usize::from(max_width).saturating_sub(2 + HELP.len());
    let mut pieces: Vec<&str> = keys.split("  ").collect();
    while pieces.len() > 1 && width(&pieces.join("  ")) + 2 > max_width {
        pieces.pop();
    }
    let keys = pieces.join("  ");
    format!("{keys}{:gap$}{HELP}", "", gap = max_width.saturating_sub(width(&keys)).max(2))
}

fn keys(model: &Model) -> &'static str {
    match &model.ui.open {
        Some(CLIENTS) => return "Esc back  / filter  s sort  ! with errors or throttled",
        Some(Open::Broker(_)) => return "Esc back  a drain, remove throttles  / filter  s sort",
        Some(Open::Records(_)) if search::scope(model) == Some(Scope::New) => {
            return "Space pause, resume  / filter  Enter details  C copy  w save  Esc stop";
        }
        Some(Open::Records(_)) if menu::skip(model).is_some() => {
            return "Enter details  a skip  t follow  F find  o go to  C copy  w save  Esc back  / filter";
        }
        Some(Open::Record(..)) if menu::skip(model).is_some() => return "↑ ↓ scroll  a skip  C copy  w save  Esc back",
        Some(Open::Records(_)) => return "Enter details  t follow  F find  o go to  C copy  w save  Esc back  / filter",
        Some(Open::Record(..)) => return "↑ ↓ scroll  C copy  w save  Esc back",
        Some(Open::Topic(_)) => return "Esc back  Enter messages  a elect leader, cancel move, delete topic  / filter",
        Some(Open::Group(_)) | None => {}
    }
    match model.ui.screen {
        Screen::Overview => {
            "Enter partitions  c clients  a reset offsets, delete group  / filter  C copy command  s sort"
        }
        Screen::Groups if model.ui.group().is_some() => {
            "Esc back  m next messages  a reset offsets, delete group  / filter  s sort"
        }
        Screen::Groups => "Enter partitions  a reset offsets, delete group  / filter  s sort",
        Screen::Topics => "Enter partitions  m messages  t follow  a elect leaders, delete topic  / filter",
        Screen::Partitions => "Enter messages  a elect leader, cancel move, delete topic  / filter  s sort",
        Screen::Brokers => "Enter details  c clients  a drain, remove throttles  / filter  s sort",
        Screen::Moves => "a cancel moves, remove throttles  / filter  s sort",
        Screen::Quorum => "s sort  / filter  ! problems only",
        Screen::Events => "↑ ↓ scroll  / filter  ! problems only",
        Screen::Transactions => "s sort  / filter  for hanging transactions: logbus explain lso",
    }
}
