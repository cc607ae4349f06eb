//! An opened problem: its diagnosis and evidence, the charts of its subject, and the recent events.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::text::{Line, Span};

use super::super::diagnosis::{self, Paragraph, Role};
use super::super::model::Model;
use super::super::problems;
use super::super::text::wrap;
use super::panel::{Frame, cells, split_top};
use super::theme::Theme;
use super::{charts, events};
use logbus_findings::FindingId;
use logbus_model::visible_line;
use logbus_watch::findings::health_of;

/// The width of the labels, with their margins.
const LABEL_WIDTH: usize = 11;

pub(super) fn draw(model: &Model, id: &FindingId, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let frame = Frame::for_area(area);
    let problem = problems::find(model, id);
    let max_width = usize::from(area.width.saturating_sub(frame.width())).saturating_sub(LABEL_WIDTH);
    let paragraphs = match problem {
        Some(problem) => {
            Vec::from_iter(diagnosis::paragraphs(model, problem).iter().map(|p| lines(p, theme, max_width)))
        }
        None => vec![vec![absence(model, theme)]],
    };

    // The charts keep their lines, and a longer diagnosis scrolls.
    let min_charts = if charts::has_history(model) { charts::min_height(frame) } else { 0 };
    let text_height = cells(paragraphs.iter().map(Vec::len).sum()).saturating_add(frame.height());
    let (text_area, rest) = split_top(area, text_height.min(area.height.saturating_sub(min_charts)));
    let is_cut = text_area.height < text_height;

    let border = problem.map_or(theme.dim(), |problem| theme.health(health_of(problem.severity)));
    let remark = if is_cut { "↓ more" } else { "" };
    let body = frame.draw_styled(&format!("Problem › {id}"), remark, border, theme, text_area, buf);
    let skipped = if is_cut { model.ui.cursor[model.ui.screen.index()].index } else { 0 };
    for (line, row) in paragraphs.iter().skip(skipped).flatten().zip(body.rows()) {
        buf.set_line(row.x, row.y, line, row.width);
    }

    let charts_height = match min_charts {
        0 => 0,
        _ if rest.height < 2 * min_charts => rest.height,
        _ => rest.height * 3 / 5,
    };
    let (charts_area, events_area) = split_top(rest, charts_height);
    charts::draw(model, &id.subject, frame, theme, charts_area, buf);
    events::draw_recent(model, frame, theme, events_area, buf);
    1
}

/// Says that the problem is no longer found. That proves its end only if nothing is unknown.
fn absence(model: &Model, theme: &Theme) -> Line<'static> {
    match model.cluster.summary().status.overall.unknown.first() {
        None => Line::styled(" ✓ This problem has ended.", theme.good()),
        Some(unknown) => {
            Line::raw(format!(" ? This problem is not reported now, but: {}", visible_line(&unknown.text)))
        }
    }
}

fn lines(Paragraph { role, pieces }: &Paragraph, theme: &Theme, max_width: usize) -> Vec<Line<'static>> {
    let style = match role {
        Role::Cause(severity) => theme.health(health_of(*severity)),
        Role::Evidence => theme.dim(),
        Role::Effect | Role::Record | Role::Next | Role::Since => Style::new(),
    };
    let pieces = Vec::from_iter(pieces.iter().map(|piece| visible_line(piece).into_owned()));
    let labels = [role.label()].into_iter().chain(std::iter::repeat(""));

    let line = |(text, label): (String, &str)| {
        let label = Span::styled(format!(" {label:width$}", width = LABEL_WIDTH - 1), style.patch(theme.heading()));
        Line::from(vec![label, Span::styled(text.trim_start().to_owned(), style)])
    };
    wrap(&pieces, max_width).into_iter().zip(labels).map(line).collect()
}
