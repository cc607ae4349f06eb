//! The Overview tab: problems, lagging groups, the busiest topics and recent events.

use ratatui::buffer::Buffer;
use ratatui::layout::{Constraint, Layout, Rect};

use super::super::model::Model;
use super::super::rows::FrameRows;
use super::super::text::shorten;
use super::header::{controls, section};
use super::theme::Theme;
use super::{findings as causes, groups, topics};
use logbus_findings::{Evidence, Subject};
use logbus_model::SortRows as _;
use logbus_watch::events::Incident;
use logbus_watch::findings::of_cluster;
use logbus_watch::format;
use logbus_watch::rows::{Health, TopicRow};

/// Minimum width at which topics are drawn beside the events instead of above them.
const TWO_COLUMNS: u16 = 150;

pub(super) fn draw(model: &Model, shown: FrameRows, theme: &Theme, area: Rect, buf: &mut Buffer) -> usize {
    let FrameRows { topics, groups } = shown;
    let topics = FrameRows { topics, groups: Vec::new() }.topics(model);
    let group_rows = FrameRows { topics: Vec::new(), groups }.groups(model);
    let found = of_cluster(&model.picture);
    let lines = causes::lines(&found, theme, usize::from(area.width).saturating_sub(1));
    // Problems come first and may take up to half of the screen.
    let wanted = if lines.is_empty() { 0 } else { (lines.len() as u16).saturating_add(1).min(area.height / 2) };
    let [problems_area, area] = Layout::vertical([Constraint::Length(wanted), Constraint::Fill(1)]).areas(area);
    if wanted > 0 {
        let affects_partitions = found
            .iter()
            .filter(|f| !f.id.kind.is_about_tiers() && !f.id.kind.is_from_notices())
            .filter(|f| !matches!(f.evidence, Evidence::Limit { .. }))
            .any(|f| f.forecast_ms().is_none() && matches!(f.id.subject, Subject::Cluster | Subject::Broker(_)));
        let hint = if affects_partitions { "press 3 then ! for the partitions" } else { "" };
        causes::draw(&lines, found.len(), hint, theme, problems_area, buf);
    }
    // A rule, a header and the rows, limited to just under half of the screen.
    let wanted = (group_rows.len().max(1) as u16).saturating_add(2);
    let [top, bottom] =
        Layout::vertical([Constraint::Length(wanted.min(area.height * 9 / 20)), Constraint::Fill(1)]).areas(area);
    let body = section(&format!("Groups ({})", group_rows.len()), &controls(model), theme, top, buf);
    let page = groups::table(model, &group_rows, theme, body, buf);

    if area.width >= TWO_COLUMNS {
        let [left, _, right] =
            Layout::horizontal([Constraint::Fill(1), Constraint::Length(1), Constraint::Fill(1)]).areas(bottom);
        draw_topics(model, topics, theme, left, buf);
        draw_incidents(model, theme, right, buf);
    } else {
        // Events also get the space that the topics do not need.
        let wanted = u16::try_from(topics.len()).unwrap_or(u16::MAX).saturating_add(2);
        let available = bottom.height.saturating_sub(wanted).max(bottom.height / 3);
        let log_height = (model.picture.incidents.len() as u16).saturating_add(1).min(available);
        let log_height = if model.picture.incidents.is_empty() { 0 } else { log_height };
        let [traffic, log] = Layout::vertical([Constraint::Fill(1), Constraint::Length(log_height)]).areas(bottom);
        draw_topics(model, topics, theme, traffic, buf);
        draw_incidents(model, theme, log, buf);
    }
    page
}

fn draw_topics(model: &Model, mut rows: Vec<TopicRow>, theme: &Theme, area: Rect, buf: &mut Buffer) {
    rows.sort_rows_by(|a, b| b.rate_in.partial_cmp(&a.rate_in).unwrap_or(std::cmp::Ordering::Equal));
    let body = section(&format!("Topics ({})", rows.len()), "busiest first", theme, area, buf);
    topics::table(model, &rows, None, theme, body, buf);
}

fn draw_incidents(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let body = section("Events", "newest first", theme, area, buf);
    if body.width < 2 {
        return;
    }
    let line = |i: &Incident| format!("{}  {}", format::clock(i.at), i.text);
    for (y, incident) in model.picture.incidents.iter().rev().take(usize::from(body.height)).enumerate() {
        let style = theme.health(if incident.bad { Health::AtRisk } else { Health::Ok });
        let available = usize::from(body.width) - 1;
        buf.set_stringn(body.x + 1, body.y + y as u16, shorten(&line(incident), available), available, style);
    }
}
