//! The row of charts of the cluster, a broker, a topic or a group.

use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};

use super::super::model::Model;
use super::super::trends::{Series, Trend, active_lag, slot_of};
use super::chart::{Plot, Unit, common_span};
use super::header::rate;
use super::panel::Frame;
use super::theme::Theme;
use logbus_findings::Subject;
use logbus_watch::format;
use logbus_watch::rows::Health;

/// Minimum width of a chart. A narrower screen shows fewer.
const MIN_WIDTH: u16 = 24;
/// The number of slots over which a current rate is averaged.
const RATE_SLOTS: i64 = 4;
/// The number of slots between the two values that show where the lag is heading.
const DIRECTION_SLOTS: i64 = 8;

/// Returns the height of the lowest useful chart: three lines and the time axis.
pub(super) const fn min_height(frame: Frame) -> u16 {
    frame.height() + 4
}

/// Returns whether there is anything to chart. A single frame has no history, so its tables get the space.
pub(super) fn has_history(model: &Model) -> bool {
    model.trends.first_slot.is_some()
}

/// Returns the records per second of the last few samples.
pub(super) fn current_rate(model: &Model, series: &Series) -> String {
    let now = slot_of(model.cluster.now);
    let interval_slots = slot_of(model.cluster.interval.as_millis() as i64);
    format::or_dash(series.mean(now - RATE_SLOTS - interval_slots..=now), |mean| format!("{}/s", format::rate(mean)))
}

/// Draws the charts of a subject. One without charts of its own gets those of the cluster.
pub(super) fn draw(model: &Model, subject: &Subject, frame: Frame, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let nothing = Trend::default();
    let trends = &model.trends;
    let mut plots = match subject {
        Subject::Broker(id) => of_broker(model, *id, trends.brokers.get(id).unwrap_or(&nothing), theme),
        Subject::Group(id) => of_group(model, id, trends.groups.get(id).unwrap_or(&nothing), theme),
        Subject::Topic(name) | Subject::Partition(name, _) => {
            of_topic(model, name, trends.topics.get(name).unwrap_or(&nothing), theme)
        }
        _ => of_cluster(model, theme),
    };
    plots.truncate(usize::from(area.width / MIN_WIDTH).max(1));

    let gap = u16::from(frame == Frame::Rule);
    let areas = Layout::horizontal(vec![Constraint::Fill(1); plots.len()]).spacing(gap).split(area);
    let span = common_span(&plots, model.cluster.now);
    for (plot, area) in plots.iter().zip(areas.iter()) {
        plot.draw(model, span, frame, theme, *area, buf);
    }
}

fn of_cluster<'a>(model: &'a Model, theme: &Theme) -> Vec<Plot<'a>> {
    let trend = &model.trends.cluster;
    let totals = &model.cluster.summary().totals;
    let rate_in = totals.rate_in.known.filter(|_| !totals.rate_in.is_partial);
    let produced = if rate_in.is_some() { rate(totals.rate_in) } else { current_rate(model, &trend.traffic) };

    vec![
        traffic("Traffic", produced, &trend.traffic, theme),
        lag(model, active_lag(&model.cluster), &trend.lag, theme),
        under_replicated(model, "Under-replicated", &trend.under_replicated, theme),
    ]
}

fn of_broker<'a>(model: &Model, id: i32, trend: &'a Trend, theme: &Theme) -> Vec<Plot<'a>> {
    let row = model.cluster.summary().brokers.iter().find(|row| row.id == id);
    vec![
        traffic("Traffic", current_rate(model, &trend.traffic), &trend.traffic, theme),
        size(row.and_then(|row| row.log_bytes), &trend.bytes, theme),
        under_replicated(model, "Out of sync", &trend.under_replicated, theme),
    ]
}

fn of_topic<'a>(model: &Model, name: &str, trend: &'a Trend, theme: &Theme) -> Vec<Plot<'a>> {
    let row = model.cluster.summary().topics.iter().find(|row| row.name == name);
    vec![
        traffic("Traffic", current_rate(model, &trend.traffic), &trend.traffic, theme),
        size(row.and_then(|row| row.size), &trend.bytes, theme),
        under_replicated(model, "Under-replicated", &trend.under_replicated, theme),
    ]
}

fn of_group<'a>(model: &Model, id: &str, trend: &'a Trend, theme: &Theme) -> Vec<Plot<'a>> {
    let row = model.cluster.summary().groups.iter().find(|row| row.id == id);
    let lag_time = format::or_dash(row.and_then(|row| row.lag_ms), format::duration_ms);
    let committed = format::or_dash(row.and_then(|row| row.rate_out), |rate| format!("{}/s", format::rate(rate)));

    vec![
        lag(model, row.and_then(|row| row.lag), &trend.lag, theme),
        Plot { title: "Lag time", value: lag_time, series: &trend.lag_ms, unit: Unit::Millis, style: theme.lag() },
        traffic("Committed", committed, &trend.commits, theme),
    ]
}

fn traffic<'a>(title: &'static str, value: String, series: &'a Series, theme: &Theme) -> Plot<'a> {
    Plot { title, value, series, unit: Unit::Count, style: theme.traffic() }
}

fn size<'a>(bytes: Option<u64>, series: &'a Series, theme: &Theme) -> Plot<'a> {
    Plot {
        title: "Size",
        value: format::or_dash(bytes, format::bytes),
        series,
        unit: Unit::Bytes,
        style: theme.traffic(),
    }
}

fn lag<'a>(model: &Model, records: Option<u64>, series: &'a Series, theme: &Theme) -> Plot<'a> {
    // The last known lag is not the current one.
    let records = records.filter(|_| latest(model, series).is_some());
    let value = format::or_dash(records, |records| format!("{}{}", format::count(records), direction(model, series)));
    Plot { title: "Lag", value, series, unit: Unit::Count, style: theme.lag() }
}

fn under_replicated<'a>(model: &Model, title: &'static str, series: &'a Series, theme: &Theme) -> Plot<'a> {
    let has_any = series.slots().into_iter().flatten().any(|slot| series.get(slot).is_some_and(|count| count > 0.0));
    let style = if has_any { theme.health(Health::AtRisk) } else { theme.good() };
    let value = format::or_dash(latest(model, series), |count| format::count(count as u64));
    Plot { title, value, series, unit: Unit::Count, style }
}

/// Returns the value of the last sample, if that had one.
fn latest(model: &Model, series: &Series) -> Option<f64> {
    series.get(model.trends.last_slot?)
}

/// Returns a word for a steady change. Commits make every lag go up and down, which is no direction.
fn direction(model: &Model, series: &Series) -> &'static str {
    let Some(last) = model.trends.last_slot else { return "" };
    let range = |end: i64| {
        let values = Option::<Vec<f64>>::from_iter((end - DIRECTION_SLOTS / 2 + 1..=end).map(|slot| series.get(slot)))?;
        Some((values.iter().copied().reduce(f64::min)?, values.iter().copied().reduce(f64::max)?))
    };

    // After a turn, the recent values still differ from the earlier ones, but in the other direction.
    let Some((from, to)) = series.get(last - DIRECTION_SLOTS / 2 + 1).zip(series.get(last)) else { return "" };

    match range(last - DIRECTION_SLOTS).zip(range(last)) {
        Some(((_, earlier_max), (recent_min, _))) if recent_min > earlier_max && to > from => ", rising",
        Some(((earlier_min, _), (_, recent_max))) if recent_max < earlier_min && to < from => ", falling",
        _ => "",
    }
}
