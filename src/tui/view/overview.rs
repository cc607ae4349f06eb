//! The Overview tab: problems, charts, brokers, lagging groups, the busiest topics and recent events.

use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};

use super::super::model::Model;
use super::super::{problems, rows};
use super::header::controls;
use super::panel::{Frame, cells, split_top};
use super::problems::ProblemList;
use super::theme::Theme;
use super::{broker_map, charts, events, groups, topics};
use logbus_findings::Subject;
use logbus_model::SortRows as _;
use logbus_watch::rows::TopicRow;

/// Minimum width at which topics are drawn beside the events instead of above them.
const TWO_COLUMNS: u16 = 120;

/// The lines that the problems get in any case, and the number of brokers that they leave space for.
const MIN_ROWS: u16 = 3;

/// The number of rows that each panel has to show.
#[derive(Clone, Copy)]
struct Content {
    has_charts: bool,
    brokers: u16,
    /// Whether any topic is wide enough in the map of replicas for its name.
    has_labels: bool,
    groups: u16,
    topics: u16,
}

/// The heights of the panels below the problems. The topics and the events get the rest.
#[derive(Debug, PartialEq, Eq)]
struct Heights {
    charts: u16,
    brokers: u16,
    groups: u16,
}

impl Heights {
    /// Shares out the lines. The charts shrink first, and take most of what the tables leave.
    fn new(content: Content, frame: Frame, total: u16) -> Heights {
        let table = |rows: u16| rows.max(1).saturating_add(frame.height() + 1);
        let min_charts = charts::min_height(frame);
        let reserved = if content.has_charts { min_charts + table(1) } else { 0 };

        // The brokers give way to the charts, and get a line for labels only if the groups keep a few rows.
        let max_brokers = (total / 5).max(MIN_ROWS + 1).min(total.saturating_sub(reserved + frame.height()).max(1));
        let mut brokers = content.brokers.min(max_brokers).saturating_add(frame.height()).min(total);
        let shows_all = content.brokers <= max_brokers;
        let spare = (total - brokers).saturating_sub(reserved.max(table(1)) + content.groups.clamp(1, MIN_ROWS) - 1);
        if content.has_labels && shows_all && spare > 0 {
            brokers += 1;
        }

        let rest = total - brokers;
        let has_charts = content.has_charts && rest >= min_charts + table(1);
        let for_tables = if has_charts { rest - min_charts.max(rest / 4) } else { rest };

        // The topics and the events are left out unless they can show a few rows.
        let min_bottom = table(3);
        let has_bottom = for_tables >= table(content.groups.min(3)) + min_bottom;
        let max_groups =
            if has_bottom { (for_tables / 2).max(table(3)).min(for_tables - min_bottom) } else { for_tables };
        let groups = table(content.groups).min(max_groups);
        let bottom = if has_bottom { table(content.topics.max(total / 8)).min(for_tables - groups) } else { 0 };

        let charts = if has_charts { (rest - groups - bottom).min((total / 2).max(min_charts)) } else { 0 };
        Heights { charts, brokers, groups }
    }
}

pub(super) fn draw(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let frame = Frame::for_area(area);
    let has_charts = charts::has_history(model);
    let area = draw_problems(model, frame, has_charts, theme, area, buf);

    let group_rows = rows::groups(model);
    let topic_rows = rows::topics(model);
    let content = Content {
        has_charts,
        brokers: cells(model.cluster.summary().brokers.len()),
        has_labels: broker_map::has_labels(model, frame, area.width),
        groups: cells(group_rows.len()),
        topics: cells(topic_rows.len()),
    };
    let heights = Heights::new(content, frame, area.height);

    let (charts_area, rest) = split_top(area, heights.charts);
    charts::draw(model, &Subject::Cluster, frame, theme, charts_area, buf);
    let (brokers_area, rest) = split_top(rest, heights.brokers);
    broker_map::draw(model, frame, theme, brokers_area, buf);

    // A panel that has no line for a row is of no use.
    let has_bottom = rest.height.saturating_sub(heights.groups) > frame.height() + 1;
    let (groups_area, rest) = split_top(rest, if has_bottom { heights.groups } else { rest.height });
    let body = frame.draw(&format!("Groups ({})", group_rows.len()), &controls(model), theme, groups_area, buf);
    let selected = if problems::selected_index(model).is_some() { None } else { groups::selected(model, &group_rows) };
    let page = groups::table(model, &group_rows, selected, theme, body, buf);

    draw_topics_and_events(model, topic_rows, frame, theme, rest, buf);
    page
}

/// Draws the problems in up to half of the screen, and returns the area below them.
fn draw_problems(model: &Model, frame: Frame, has_charts: bool, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    if model.cluster.problems().is_empty() {
        return area;
    }

    // The charts matter most during an incident, so the problems leave them their lines.
    let brokers = cells(model.cluster.summary().brokers.len()).min(MIN_ROWS) + frame.height();
    let one_group = frame.height() + 2;
    let below = if has_charts { charts::min_height(frame) + brokers + one_group } else { 0 };
    let max_height = area.height.saturating_sub(below).max(MIN_ROWS + frame.height()).min(area.height / 2);

    let max_lines = max_height.saturating_sub(frame.height()).max(1);
    let easy_lines = if has_charts { max_lines.min(area.height / 4) } else { max_lines };
    let list = ProblemList::new(model, theme, area.width.saturating_sub(frame.width()), easy_lines, max_lines);

    let (panel, rest) = split_top(area, list.height() + frame.height());
    list.draw(model, frame, theme, panel, buf);
    rest
}

fn draw_topics_and_events(
    model: &Model,
    mut rows: Vec<TopicRow>,
    frame: Frame,
    theme: &Theme,
    area: Rect,
    buf: &mut Buffer,
) {
    let (topics_area, events_area) = if area.width >= TWO_COLUMNS {
        let gap = u16::from(frame == Frame::Rule);
        let [left, right] = Layout::horizontal([Constraint::Fill(1); 2]).spacing(gap).areas(area);
        (left, right)
    } else {
        // Events also get the space that the topics do not need.
        let unused = area.height.saturating_sub(cells(rows.len()).saturating_add(frame.height() + 1));
        let lines =
            unused.max(area.height / 3).saturating_sub(frame.height()).min(cells(model.cluster.incidents.len()));
        split_top(area, area.height - if lines == 0 { 0 } else { lines + frame.height() })
    };

    rows.sort_rows_by(|a, b| b.rate_in.partial_cmp(&a.rate_in).unwrap_or(std::cmp::Ordering::Equal));
    let body = frame.draw(&format!("Topics ({})", rows.len()), "busiest first", theme, topics_area, buf);
    topics::table(model, &rows, None, theme, body, buf);
    events::draw_recent(model, frame, theme, events_area, buf);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_panels_never_take_more_lines_than_there_are() {
        for (frame, rows) in
            [Frame::Box, Frame::Rule].into_iter().flat_map(|frame| [0, 3, u16::MAX].map(|rows| (frame, rows)))
        {
            for total in 0..200 {
                let content = Content { has_charts: true, brokers: rows, has_labels: true, groups: rows, topics: rows };
                let Heights { charts, brokers, groups } = Heights::new(content, frame, total);
                assert!(charts + brokers + groups <= total, "{total} lines, {rows} rows");
                assert!(charts == 0 || charts >= charts::min_height(frame), "{total} lines, {rows} rows");
            }
        }
    }
}
