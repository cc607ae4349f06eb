//! The list of problems. It shows less of each problem when they do not all fit.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::text::{Line, Span};

use super::super::diagnosis::{age, with_commas};
use super::super::model::Model;
use super::super::problems;
use super::super::text::{self, shorten, wrap};
use super::panel::{Frame, cells};
use super::theme::Theme;
use logbus_findings::{Finding, Severity};
use logbus_model::visible_line;
use logbus_watch::findings::health_of;
use logbus_watch::format;

/// The columns of the cursor and of the symbol before each problem.
const MARGIN: usize = 3;
/// An ordinary cluster has many groups about which nothing is known. Only this many take up lines.
const MAX_GUESSES: usize = 3;

/// How much of a problem is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Full,
    /// The effects get one line.
    Brief,
    /// The cause and the next step.
    WithoutEffects,
    OneLine,
}

/// Returns the lines of a problem, each with a margin for the cursor.
pub(super) fn lines(model: &Model, problem: &Finding, detail: Detail, theme: &Theme, width: u16) -> Vec<Line<'static>> {
    let max_width = usize::from(width).saturating_sub(MARGIN);
    let wrapped = |pieces: Vec<String>, style: Style| {
        let pieces = Vec::from_iter(pieces.iter().map(|piece| visible_line(piece).into_owned()));
        wrap(&pieces, max_width).into_iter().map(move |line| (line.trim_start().to_owned(), style))
    };
    let style = theme.health(health_of(problem.severity));

    let age = age(model, problem);
    let mut texts = Vec::new();
    if detail == Detail::OneLine {
        let age = age.map(|age| format!(" {age}")).unwrap_or_default();
        texts.push((shorten(&problem.to_string(), max_width.saturating_sub(text::width(&age))) + &age, style));
    } else {
        texts.extend(wrapped([problem.cause.clone()].into_iter().chain(age).collect(), style));
        if detail == Detail::Full {
            texts.extend(wrapped(with_commas(problem.effects.clone()), Style::new()));
        } else if detail == Detail::Brief && !problem.effects.is_empty() {
            texts.push((shorten(&problem.effects.join(", "), max_width), Style::new()));
        }
        texts.extend(wrapped(vec![format!("next: {}", problem.next)], Style::new()));
    }

    let symbol = if problem.severity == Severity::Fail { " ✗ " } else { " ! " };
    let margins = [symbol].into_iter().chain(std::iter::repeat("   "));
    let line =
        |((text, text_style), margin)| Line::from(vec![Span::styled(margin, style), Span::styled(text, text_style)]);
    texts.into_iter().zip(margins).map(line).collect()
}

/// The problems as they fit on the overview.
pub(super) struct ProblemList {
    /// The index of each visible problem, and its lines.
    visible: Vec<(usize, Vec<Line<'static>>)>,
}

impl ProblemList {
    /// Lays out the problems. They get their full text in `easy_lines`, and never take more than `max_lines`.
    pub(super) fn new(model: &Model, theme: &Theme, width: u16, easy_lines: u16, max_lines: u16) -> ProblemList {
        let all = model.cluster.problems();
        let max_lines = usize::from(max_lines);
        let selected = problems::selected_index(model).unwrap_or(0);

        // The window ends at the selected problem once that is beyond the first page.
        let facts = all.iter().filter(|problem| !problem.is_guess()).count();
        let count = all.len().min(facts + MAX_GUESSES).min(max_lines);
        let first = (selected + 1).saturating_sub(count);

        let lay_out = |of_selected: Detail, of_others: Detail| {
            let problem_lines = |index: usize| {
                let detail = match &all[index] {
                    problem if problem.is_guess() => Detail::OneLine,
                    _ if index == selected => of_selected,
                    _ => of_others,
                };
                (index, lines(model, &all[index], detail, theme, width))
            };
            ProblemList { visible: (first..first + count).map(problem_lines).collect() }
        };

        let attempts = [
            (Detail::Full, Detail::Full, usize::from(easy_lines)),
            (Detail::Brief, Detail::Brief, max_lines),
            (Detail::Brief, Detail::OneLine, max_lines),
            (Detail::WithoutEffects, Detail::OneLine, max_lines),
        ];
        let fitting = attempts.into_iter().find_map(|(of_selected, of_others, limit)| {
            Some(lay_out(of_selected, of_others)).filter(|list| usize::from(list.height()) <= limit)
        });
        fitting.unwrap_or_else(|| lay_out(Detail::OneLine, Detail::OneLine))
    }

    /// Returns the number of its lines.
    pub(super) fn height(&self) -> u16 {
        cells(self.visible.iter().map(|(_, lines)| lines.len()).sum())
    }

    pub(super) fn draw(&self, model: &Model, frame: Frame, theme: &Theme, area: Rect, buf: &mut Buffer) {
        let all = model.cluster.problems();
        let Some(worst) = all.first() else { return };
        let selected = problems::selected_index(model);

        let mut title = format::plural(all.len(), "problem", "problems");
        if self.visible.len() < all.len() {
            title.push_str(&format!(", {} shown; logbus health lists all", self.visible.len()));
        }
        let keys = match selected {
            Some(index) if problems::has_fix(model, &all[index]) => "Enter why  x fix",
            Some(_) => "Enter why",
            None => "",
        };
        let border = if worst.is_guess() { theme.dim() } else { theme.health(health_of(worst.severity)) };
        let body = frame.draw_styled(&title, keys, border, theme, area, buf);

        let mut rows = body.rows();
        for (index, lines) in &self.visible {
            for (number, (line, row)) in lines.iter().zip(&mut rows).enumerate() {
                buf.set_line(row.x, row.y, line, row.width);
                if number == 0 && selected == Some(*index) {
                    buf.set_stringn(row.x, row.y, "▸", usize::from(row.width), Style::new());
                    buf.set_style(row, theme.heading());
                }
            }
        }
    }
}
