//! The notes and missing parts of the clients and of the brokers' load.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::text::wrap;
use super::theme::Theme;
use logbus_client::shortfall::Shortfall;
use logbus_model::visible_line;
use logbus_watch::rows::Health;

/// Draws them at the bottom, in at most a third of the height. Returns the area above them.
pub(super) fn draw(missing: &[Shortfall], notes: &[String], theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    let max_width = usize::from(area.width).saturating_sub(1);
    if max_width < 10 {
        return area;
    }
    let missing = missing.iter().map(|part| (&part.fact, theme.health(Health::AtRisk)));
    let texts = missing.chain(notes.iter().map(|note| (note, theme.dim())));
    let lines = texts.flat_map(|(text, style)| {
        wrap(&[visible_line(text).into_owned()], max_width).into_iter().map(move |line| (line, style))
    });
    let lines: Vec<_> = lines.take(usize::from(area.height / 3)).collect();
    let above = area.height - lines.len() as u16;
    for ((line, style), y) in lines.iter().zip(area.y + above..) {
        buf.set_stringn(area.x + 1, y, line, max_width, *style);
    }
    Rect { height: above, ..area }
}
