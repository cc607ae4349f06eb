//! The list of problems, grouped by cause. Long lines wrap and are never truncated.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::text::wrap;
use super::header::section;
use super::theme::Theme;
use logbus_findings::Finding;
use logbus_watch::findings::health_of;

/// Returns the lines of all findings.
pub(super) fn lines(findings: &[Finding], theme: &Theme, max_width: usize) -> Vec<(String, Style)> {
    let mut lines = Vec::new();
    for finding in findings {
        let colon = if finding.effects.is_empty() { "" } else { ":" };
        let mut pieces = vec![format!("{}{colon}", finding.cause)];
        let last = finding.effects.len().saturating_sub(1);
        pieces
            .extend(finding.effects.iter().enumerate().map(|(i, e)| format!("{e}{}", if i < last { "," } else { "" })));
        pieces.push(format!("  next: {}", finding.next));
        let style = theme.health(health_of(finding.severity));
        lines.extend(wrap(&pieces, max_width).into_iter().map(|line| (line, style)));
    }
    lines
}

/// Draws the findings below a section rule.
pub(super) fn draw(lines: &[(String, Style)], causes: usize, hint: &str, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let body = section(&logbus_watch::format::plural(causes, "problem", "problems"), hint, theme, area, buf);
    let height = usize::from(body.height);
    let max_width = usize::from(body.width).saturating_sub(1);
    if max_width == 0 {
        return;
    }
    let shown = if lines.len() > height { height.saturating_sub(1) } else { height };
    for (y, (line, style)) in lines.iter().take(shown).enumerate() {
        buf.set_stringn(body.x + 1, body.y + y as u16, line, max_width, *style);
    }
    if lines.len() > height && height > 0 {
        buf.set_stringn(
            body.x + 1,
            body.y + shown as u16,
            "… run `logbus health` to see the rest",
            max_width,
            theme.dim(),
        );
    }
}
