//! The top of an opened group, topic or broker: its problems and its charts.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;

use super::super::model::Model;
use super::super::problems::{has_fix, of_subject};
use super::charts;
use super::panel::{Frame, cells, split_top};
use super::problems::{self, Detail};
use super::theme::Theme;
use logbus_findings::Subject;
use logbus_watch::findings::health_of;
use logbus_watch::format;

/// The lines that the table below keeps in any case: its rule, its header and three rows.
const MIN_TABLE_HEIGHT: u16 = 5;

/// Draws them, and returns the area for a table that would like `table_lines`.
pub(super) fn draw(
    model: &Model,
    subject: &Subject,
    table_lines: usize,
    theme: &Theme,
    area: Rect,
    buf: &mut Buffer,
) -> Rect {
    let frame = Frame::for_area(area);
    let available = area.height.saturating_sub(MIN_TABLE_HEIGHT);
    let has_charts = charts::has_history(model) && available >= charts::min_height(frame);
    let min_charts = if has_charts { charts::min_height(frame) } else { 0 };

    // The diagnosis gets only what the charts do not need.
    let rest = draw_problems(model, subject, frame, available - min_charts, theme, area, buf);
    if !has_charts {
        return rest;
    }

    let spare = rest.height.saturating_sub(cells(table_lines).max(MIN_TABLE_HEIGHT));
    let height = spare.min(rest.height * 3 / 5).max(rest.height / 4).max(min_charts);
    let (charts_area, rest) = split_top(rest, height);
    charts::draw(model, subject, frame, theme, charts_area, buf);
    rest
}

/// Draws the subject's problems in at most `max_height` lines, and returns the area below them.
fn draw_problems(
    model: &Model,
    subject: &Subject,
    frame: Frame,
    max_height: u16,
    theme: &Theme,
    area: Rect,
    buf: &mut Buffer,
) -> Rect {
    let all = of_subject(model, subject);
    let max_lines = usize::from(max_height.min(area.height / 3 + 1).saturating_sub(frame.height()));
    let Some(worst) = all.first().filter(|_| max_lines > 0) else { return area };

    let width = area.width.saturating_sub(frame.width());
    let shown = &all[..all.len().min(max_lines)];
    let lay_out =
        |detail| Vec::from_iter(shown.iter().flat_map(|each| problems::lines(model, each, detail, theme, width)));
    let mut attempts = [Detail::Full, Detail::Brief, Detail::WithoutEffects].into_iter().map(lay_out);
    let lines = attempts.find(|lines| lines.len() <= max_lines).unwrap_or_else(|| lay_out(Detail::OneLine));

    let (panel, rest) = split_top(area, cells(lines.len()) + frame.height());
    let keys = if has_fix(model, worst) { "x fix" } else { "" };
    let title = format::plural(all.len(), "problem", "problems");
    let body = frame.draw_styled(&title, keys, theme.health(health_of(worst.severity)), theme, panel, buf);
    for (line, row) in lines.iter().zip(body.rows()) {
        buf.set_line(row.x, row.y, line, row.width);
    }
    rest
}
