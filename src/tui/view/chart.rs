//! One chart over time, with its axes and the events.

use std::ops::RangeInclusive;

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::symbols::Marker;
use ratatui::text::Line;
use ratatui::widgets::{Axis, Chart, Dataset, GraphType, Widget as _};

use super::super::model::Model;
use super::super::text::width;
use super::super::trends::{SLOT_MS, SLOTS, Series, slot_of};
use super::panel::{Frame, cells};
use super::theme::Theme;
use logbus_watch::format;
use logbus_watch::rows::Health;

/// The symbol of an event, on the time axis and in the list of events.
pub(super) const EVENT_MARK: &str = "▲";
/// The spans of the time axis, in slots. Charts side by side take the shortest that has all their values.
const SPANS: [i64; 3] = [SLOTS / 5, 2 * SLOTS / 5, SLOTS];
/// The next value is due within this many slots. Until then, the chart ends with the last one and not with a gap.
const DUE_SLOTS: i64 = 2;
const MIN_LABEL_WIDTH: usize = 3;

/// The unit of a series.
#[derive(Clone, Copy)]
pub(super) enum Unit {
    Count,
    Bytes,
    Millis,
}

impl Unit {
    /// Returns the top of an axis that has this value: a round number, so that the axis seldom changes.
    fn axis_top(self, value: f64) -> f64 {
        let base = match self {
            Unit::Count => 1.0,
            Unit::Bytes => 1024_f64.powi(value.max(1.0).log(1024.0) as i32),
            Unit::Millis => {
                [86_400_000.0, 3_600_000.0, 60_000.0].into_iter().find(|unit| value >= *unit).unwrap_or(1000.0)
            }
        };

        let scaled = (value / base).max(1.0);
        let power = 10_f64.powi(scaled.log10() as i32);
        let step = [1.0, 2.0, 4.0, 6.0, 8.0].into_iter().find(|step| step * power >= scaled).unwrap_or(10.0);
        step * power * base
    }

    fn label(self, value: f64) -> String {
        let text = match self {
            _ if value == 0.0 => return "0".to_owned(),
            Unit::Count if value < 1000.0 => return value.to_string(),
            Unit::Count => logbus_model::format::abbreviated(value),
            Unit::Bytes => format::bytes(value as u64),
            Unit::Millis => format::duration_ms(value as u64),
        };
        text.replace(".0 ", "").replace(' ', "")
    }
}

/// A series with its title.
pub(super) struct Plot<'a> {
    pub(super) title: &'static str,
    /// The current value, with its unit.
    pub(super) value: String,
    pub(super) series: &'a Series,
    pub(super) unit: Unit,
    pub(super) style: Style,
}

/// The slots that a chart shows.
#[derive(Clone, Copy)]
struct Window {
    first: i64,
    count: i64,
}

impl Window {
    fn of(series: &Series, now_ms: i64, count: i64) -> Window {
        Window { first: shown_slots(series, now_ms).end() - count + 1, count }
    }

    /// Returns the highest value in each of these columns, so that no spike is lost. A gap has no point.
    fn points(self, series: &Series, columns: i64) -> Vec<(f64, f64)> {
        let point = |column: i64| {
            let start = self.first + column * self.count / columns;
            let end = (self.first + (column + 1) * self.count / columns).max(start + 1);
            let highest = (start..end).filter_map(|slot| series.get(slot)).reduce(f64::max)?;
            Some((column as f64, highest))
        };
        (0..columns).filter_map(point).collect()
    }

    /// Returns the column of a slot, if it is not before the window.
    fn column(self, slot: i64, columns: u16) -> Option<u16> {
        let position = u64::try_from(slot - self.first).ok()?.min(self.count as u64 - 1);
        Some((position * u64::from(columns) / self.count as u64) as u16)
    }
}

/// Returns the slots from the first value of a series to the right end of its chart.
fn shown_slots(series: &Series, now_ms: i64) -> RangeInclusive<i64> {
    let now = slot_of(now_ms);
    let slots = series.slots().unwrap_or(now..=now);
    let last = if (0..=DUE_SLOTS).contains(&(now - slots.end())) { *slots.end() } else { now };
    *slots.start()..=last
}

/// Returns the number of slots that each of these charts shows.
pub(super) fn common_span(plots: &[Plot<'_>], now_ms: i64) -> i64 {
    let shown = plots.iter().map(|plot| shown_slots(plot.series, now_ms));
    let longest = shown.map(|slots| slots.end() - slots.start()).max().unwrap_or(0);
    SPANS.into_iter().find(|span| longest < *span).unwrap_or(SLOTS)
}

impl Plot<'_> {
    pub(super) fn draw(&self, model: &Model, span: i64, frame: Frame, theme: &Theme, area: Rect, buf: &mut Buffer) {
        let inner = frame.draw(&format!("{}  {}", self.title, self.value), "", theme, area, buf);
        let window = Window::of(self.series, model.cluster.now, span);
        let highest = (window.first..window.first + window.count).filter_map(|slot| self.series.get(slot));
        let top = self.unit.axis_top(highest.fold(0.0, f64::max));

        // The middle label is exact only on an odd number of lines, but near enough on many.
        let has_middle = inner.height > 7 && top >= 2.0;
        let values = if has_middle { vec![0.0, top / 2.0, top] } else { vec![0.0, top] };
        let labels = Vec::from_iter(values.into_iter().map(|value| self.unit.label(value)));
        let label_width = labels.iter().map(|label| width(label)).fold(MIN_LABEL_WIDTH, usize::max) + 1;
        // The widget gives its labels at most a third of the width.
        if inner.height < 3 || inner.width < 3 * cells(label_width) {
            return;
        }

        let chart_area = Rect { height: inner.height - 1, ..inner };
        let left = cells(label_width) + 1;
        let graph = Rect { x: inner.x + left, width: inner.width - left, ..chart_area };

        // A braille cell has two columns of dots.
        let columns = 2 * i64::from(graph.width);
        let points = window.points(self.series, columns);
        let dataset =
            Dataset::default().marker(Marker::Braille).graph_type(GraphType::Bar).style(self.style).data(&points);
        let labels = labels.iter().map(|label| Line::styled(format!("{label:>label_width$}"), theme.dim()));
        Chart::new(vec![dataset])
            .x_axis(Axis::default().bounds([0.0, (columns - 1) as f64]))
            .y_axis(Axis::default().bounds([0.0, top]).labels(labels).style(theme.dim()))
            .render(chart_area, buf);

        // The values before the first poll come from the timestamps of the records, which producers may set.
        if let Some(earlier) = model.trends.first_slot.and_then(|first| window.column(first, graph.width)) {
            buf.set_style(Rect { width: earlier, ..graph }, theme.dim());
        }
        draw_time_axis(model, window, theme, graph, buf);
    }
}

/// Draws the line below the graph, with the span on its left and a mark for each event.
fn draw_time_axis(model: &Model, window: Window, theme: &Theme, graph: Rect, buf: &mut Buffer) {
    let y = graph.bottom();
    let span = format!("-{}m└", window.count * SLOT_MS / 60_000);
    let rule = "─".repeat(usize::from(graph.width).saturating_sub(4));
    let max_width = usize::from(graph.width) + width(&span);
    buf.set_stringn(graph.x - cells(width(&span)), y, format!("{span}{rule} now"), max_width, theme.dim());

    // Bad events are drawn last, so that no other one covers them.
    let events = |is_bad: bool| model.cluster.incidents.iter().filter(move |event| event.bad == is_bad);
    for event in events(false).chain(events(true)) {
        let Some(column) = window.column(slot_of(event.at), graph.width) else { continue };
        if column + 4 >= graph.width {
            clear_now_label(theme, graph, buf);
        }

        let cell = &mut buf[(graph.x + column, y)];
        cell.reset();
        cell.set_symbol(EVENT_MARK).set_style(theme.health(if event.bad { Health::AtRisk } else { Health::Ok }));
    }
}

/// Continues the axis over its last label, which a mark would cut in two.
fn clear_now_label(theme: &Theme, graph: Rect, buf: &mut Buffer) {
    for x in graph.right().saturating_sub(4).max(graph.x)..graph.right() {
        let cell = &mut buf[(x, graph.bottom())];
        if cell.symbol() != EVENT_MARK {
            cell.set_symbol("─").set_style(theme.dim());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_axis_ends_at_a_round_number_of_its_unit() {
        let top = |unit: Unit, value| unit.label(unit.axis_top(value));
        assert_eq!([0.0, 41.0, 11_100.0, 8_100_000.0].map(|value| top(Unit::Count, value)), ["1", "60", "20k", "10M"]);
        assert_eq!(top(Unit::Bytes, 3.3e9), "4GiB");
        assert_eq!([900.0, 970_000.0].map(|value| top(Unit::Millis, value)), ["1s", "20m"]);
    }

    #[test]
    fn a_spike_survives_a_narrow_chart_and_a_gap_stays_empty() {
        let mut series = Series::default();
        (0..SLOTS).filter(|slot| !(60..90).contains(slot)).for_each(|slot| series.set(slot, 1.0));
        series.set(7, 9.0);

        let window = Window::of(&series, (SLOTS - 1) * SLOT_MS, SLOTS);
        assert_eq!(window.points(&series, 4), [(0.0, 9.0), (1.0, 1.0), (3.0, 1.0)]);
    }
}
