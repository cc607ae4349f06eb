//! The footer: the outcome of the last operation, or else the keys for the current view.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::dialog::Dialog;
use super::super::model::{Model, Open, Screen};
use super::super::search::{self, Scope};
use super::super::text::{shorten, width};
use super::super::{menu, problems};
use super::header::WIDE;
use super::theme::Theme;
use logbus_findings::Subject;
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
    let notice = model.notice.as_ref().filter(|notice| model.cluster.now - notice.at < NOTICE_MS)?;
    let text = visible_line(&notice.text);
    Some(if notice.is_bad {
        (format!("⚠ {text}"), theme.health(Health::Broken))
    } else {
        (format!("✓ {text}"), theme.heading())
    })
}

/// Returns as many key hints as fit. On a narrow screen, the last one is the help key.
fn key_hints(model: &Model, max_width: u16) -> String {
    let keys = if model.replay.is_some() { REPLAY.to_owned() } else { format!("{}{}", urgent_key(model), keys(model)) };
    if max_width >= WIDE {
        return keys;
    }

    let max_width = usize::from(max_width).saturating_sub(2 + HELP.len());
    let mut pieces: Vec<&str> = keys.split("  ").collect();
    while pieces.len() > 1 && width(&pieces.join("  ")) + 2 > max_width {
        pieces.pop();
    }
    let keys = pieces.join("  ");
    format!("{keys}{:gap$}{HELP}", "", gap = max_width.saturating_sub(width(&keys)).max(2))
}

/// Returns the key that matters most just now: the one that unfreezes the screen, or that fixes the problem on it.
fn urgent_key(model: &Model) -> &'static str {
    if model.ui.frozen && search::scope(model).is_none() {
        return "f unfreeze  ";
    }
    // Finding the row under the cursor takes time on a large cluster.
    if model.cluster.problems().iter().all(|problem| problem.next.fix().is_none()) {
        return "";
    }

    let has_fix = problems::current(model).is_some_and(|problem| problems::has_fix(model, problem));
    if has_fix { "x fix  " } else { "" }
}

fn keys(model: &Model) -> &'static str {
    match &model.ui.open {
        Some(Open::Problem(id)) => {
            return match id.subject {
                Subject::Group(_) => "Esc back  u undo  Enter partitions  m messages  a actions  C copy command",
                Subject::Topic(_) | Subject::Partition(..) => {
                    "Esc back  u undo  Enter partitions  e configs  a actions  C copy command"
                }
                Subject::Broker(_) => "Esc back  u undo  Enter details  a actions  C copy command",
                _ => "Esc back  u undo  C copy command",
            };
        }
        Some(Open::Configs(_)) => return "Esc back  Enter edit  u undo  / filter  s sort",
        Some(Open::Clients) => return "Esc back  / filter  s sort  ! with errors or throttled",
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
        Some(Open::Topic(_)) => {
            return "Esc back  Enter messages  e configs  a elect leader, cancel move, delete topic  / filter";
        }
        Some(Open::Group(_)) | None => {}
    }
    match model.ui.screen {
        Screen::Overview if problems::selected_index(model).is_some() => {
            "Enter why  ↑ ↓ select  u undo  a actions  c clients  C copy command"
        }
        Screen::Overview => "Enter partitions  c clients  a reset offsets, delete group  u undo  / filter  s sort",
        Screen::Groups if model.ui.group().is_some() => {
            "Esc back  m next messages  a reset offsets, delete group  / filter  s sort"
        }
        Screen::Groups => "Enter partitions  a reset offsets, delete group  / filter  s sort",
        Screen::Topics => {
            "Enter partitions  m messages  t follow  e configs  n new topic  a elect leaders, delete topic  / filter"
        }
        Screen::Partitions => "Enter messages  a elect leader, cancel move, delete topic  / filter  s sort",
        Screen::Brokers => "Enter details  c clients  a drain, remove throttles  / filter  s sort",
        Screen::Moves => "a cancel moves, remove throttles  / filter  s sort",
        Screen::Quorum => "s sort  / filter  ! problems only",
        Screen::Events => "↑ ↓ scroll  / filter  ! problems only",
        Screen::Transactions => "s sort  / filter  for hanging transactions: logbus explain lso",
    }
}
