//! The help page: key bindings and column descriptions.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::keys::bindings;
use super::header::section;
use super::theme::Theme;

const GLOSSARY: &[(&str, &str)] = &[
    ("IN/S", "records produced per second, over the last 10s"),
    ("OUT/S", "records committed by the group per second, over the last 10s"),
    ("LAG TIME", "age of the oldest unconsumed record, by its timestamp"),
    ("ROLE LIMIT", "a group fails beyond its limit; only a service must keep running"),
    ("DRAINS IN", "time to catch up at the current rates: lag / (out - in)"),
    ("OUT", "replicas that are out of sync with the leader"),
];

pub(super) fn draw(is_replay: bool, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let body = section("Help", "press any key to close", theme, area, buf);
    let keys = bindings(is_replay).map(|b| (b.label, b.description));
    for (i, (label, description)) in keys.chain([("", "")]).chain(GLOSSARY.iter().copied()).enumerate() {
        if i >= usize::from(body.height) || body.width < 2 {
            return;
        }
        let y = body.y + i as u16;
        let max_width = usize::from(body.width) - 1;
        buf.set_stringn(body.x + 1, y, label, max_width, theme.heading());
        if max_width > 12 {
            buf.set_stringn(body.x + 13, y, description, max_width - 12, Style::new());
        }
    }
}
