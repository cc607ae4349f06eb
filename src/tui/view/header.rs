//! The parts that all screens share: cluster summary, status line, tabs, section rules and warnings about missing data.

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::model::{Model, RecordingState, Screen};
use super::super::sort_keys;
use super::super::summary::Summary;
use super::super::text::{shorten, width};
use super::Live;
use super::theme::Theme;
use logbus_findings::{Overall, UnknownKind};
use logbus_model::visible_line;
use logbus_ops::health::Level;
use logbus_watch::findings::{health_of, part_warnings};
use logbus_watch::format;
use logbus_watch::inventory::survey;
use logbus_watch::parts::Part as Source;
use logbus_watch::rows::{Health, Sum, Totals};
use logbus_watch::status::Status;

/// Minimum width at which optional information is shown.
pub(super) const WIDE: u16 = 100;

/// A rank, a text and its style. If the line is too long, the highest rank is dropped first.
struct Segment(u8, String, Style);

/// Draws the header and returns the area below it.
pub(super) fn draw(model: &Model, live: Live<'_>, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    let Summary { totals, status, .. } = model.cluster.summary();
    let left = status_line(model, status, theme, totals);
    // On a narrow screen, the footer shows the help key.
    let right = Vec::from_iter((area.width >= WIDE).then(|| Segment(9, "? help  q quit".to_owned(), theme.dim())));
    let lines = [summary_line(model, live, theme, totals), (left, right)];
    let mut rest = area;
    for (left, right) in lines {
        if rest.height == 0 {
            return rest;
        }
        line(left, right, Rect { height: 1, ..rest }, buf);
        rest = Rect { y: rest.y + 1, height: rest.height - 1, ..rest };
    }
    if rest.height == 0 {
        return rest;
    }
    tabs(model.ui.screen, theme, Rect { height: 1, ..rest }, buf);
    Rect { y: rest.y + 1, height: rest.height - 1, ..rest }
}

/// Returns the name of the profile, in its color if it has one.
pub(super) fn profile_label(model: &Model, live: Live<'_>, theme: &Theme) -> Option<(String, Style)> {
    let name = model.cluster.profile()?;
    Some(match live.color {
        Some(color) => (format!(" {name} "), theme.profile(color)),
        None => (name.to_owned(), theme.heading()),
    })
}

fn summary_line(model: &Model, live: Live<'_>, theme: &Theme, totals: &Totals) -> (Vec<Segment>, Vec<Segment>) {
    let s = &model.cluster.snapshot;
    let mut left = vec![Segment(0, "logbus top".to_owned(), theme.heading())];
    left.extend(profile_label(model, live, theme).map(|(name, style)| Segment(0, name, style)));
    left.extend(live.is_read_only.then(|| Segment(0, "read-only".to_owned(), theme.heading())));
    let mut right = Vec::new();
    if !s.brokers.is_empty() {
        let mut brokers = format::plural(s.brokers.len(), "broker", "brokers");
        for (n, what) in [(totals.silent, "unreachable"), (totals.fenced, "fenced")] {
            if n > 0 {
                brokers.push_str(&format!(", {n} {what}"));
            }
        }
        let health = if totals.silent + totals.fenced > 0 { Health::Broken } else { Health::Ok };
        left.push(Segment(5, s.cluster_id.clone(), theme.dim()));
        left.push(Segment(1, brokers, theme.health(health)));
        let controller = format::or_dash(s.controller, |id| id.to_string());
        left.push(Segment(4, format!("ctrl {controller}"), Style::new()));
        if model.cluster.is_partial_view() {
            left.push(Segment(1, "partial view".to_owned(), Style::new()));
        }
    }
    if !s.topics.is_empty() {
        let bytes = totals.bytes_in.known.filter(|_| !totals.bytes_in.is_partial);
        let bytes = bytes.map(|b| format!(" {}", format::byte_rate(b))).unwrap_or_default();
        left.push(Segment(2, format!("in {}{bytes}", rate(totals.rate_in)), Style::new()));
        left.push(Segment(3, format!("out {}", rate(totals.rate_out)), Style::new()));
    }
    if let Some(replay) = &model.replay {
        // Show the date too, because the recording may be from another day.
        let pace = if model.ui.frozen { "paused at".to_owned() } else { format!("replay ×{}", replay.speed) };
        right.push(Segment(0, format!("{pace} {}", format::time(model.cluster.now)), theme.health(Health::AtRisk)));
    } else if model.ui.frozen {
        // The user must be able to see that the screen is frozen.
        right.push(Segment(0, format!("frozen at {}", format::clock(model.cluster.now)), theme.health(Health::AtRisk)));
    } else {
        if model.recording == Some(RecordingState::Running) {
            right.push(Segment(1, "● rec".to_owned(), theme.dim()));
        }
        if model.cluster.now > 0 {
            right.push(Segment(1, format::clock(model.cluster.now), Style::new()));
        }
        right.push(Segment(6, pace(model.interval().as_millis() as u64), theme.dim()));
    }
    (left, right)
}

/// Formats a sum of rates. A partial sum is shown as a lower bound.
pub(super) fn rate(sum: Sum) -> String {
    let prefix = if sum.is_partial { "≥" } else { "" };
    // A lower bound of zero carries no information.
    let known = sum.known.filter(|known| *known > 0.0 || !sum.is_partial);
    format::or_dash(known, |known| format!("{prefix}{}/s", format::rate(known)))
}

fn pace(ms: u64) -> String {
    if ms < 1000 { format!("{ms}ms") } else { format::duration_ms(ms) }
}

/// Returns the status line. It begins with the worst problem, or else with the overall level.
fn status_line(model: &Model, status: &Status, theme: &Theme, totals: &Totals) -> Vec<Segment> {
    let tally = &totals.tally;
    let has_counts = tally.offline + tally.under_min_isr + tally.under_replicated + totals.groups_behind > 0;
    let all = match totals.partitions {
        0 => "no partitions yet".to_owned(),
        1 => "1 partition in sync".to_owned(),
        n => format!("all {} partitions in sync", format::grouped(n as u64)),
    };
    let groups = match totals.groups_not_known {
        0 => "no groups behind".to_owned(),
        n => format::plural(n, "group unknown", "groups unknown"),
    };
    let in_sync = |headline: String, style| vec![Segment(0, headline, style), Segment(1, groups.clone(), theme.dim())];

    let mut line = worst_problem(model, status, theme);
    let is_partial = is_only_hidden(&status.overall);
    match status.overall.level {
        Level::Ok if survey::current(&model.cluster).is_some() => {
            return in_sync(format!("✓ Healthy: {all}"), theme.good());
        }
        Level::Ok => return in_sync(format!("✓ {all}"), Style::new()),
        Level::Unknown if is_partial && !has_counts => return in_sync(format!("? Partial view: {all}"), Style::new()),
        Level::Unknown => {
            // The screen says that it is connecting.
            if model.cluster.snapshot.topics.is_empty() && model.cluster.seen.last(Source::Partitions).is_none() {
                return Vec::new();
            }
            let text = if is_partial { "? Partial view" } else { "? Status unknown" };
            line = vec![Segment(0, text.to_owned(), theme.dim())];
            line.extend(status.overall.unknown.first().map(|reason| Segment(7, reason.text.clone(), theme.dim())));
        }
        Level::Fail | Level::Warn => {}
    }

    if has_counts {
        line.extend(counts(totals, theme));
    } else if status.overall.unknown.is_empty() {
        line.extend([Segment(1, all, theme.dim()), Segment(2, groups, theme.dim())]);
    }
    if let (Some(first), Level::Fail | Level::Warn) = (line.first_mut(), status.overall.level) {
        first.1.insert_str(0, "⚠ ");
    }
    line
}

fn is_only_hidden(overall: &Overall) -> bool {
    overall.unknown.iter().all(|reason| reason.kind == UnknownKind::Hidden)
}

/// Names the worst problem, and counts the others.
fn worst_problem(model: &Model, status: &Status, theme: &Theme) -> Vec<Segment> {
    let broken = |text: String| Segment(0, text, theme.health(Health::Broken));
    if let Some(since) = model.cluster.seen.unreachable_since() {
        if model.cluster.snapshot.brokers.is_empty() {
            return vec![broken(since.why.clone())];
        }
        let shown = "showing the last known state".to_owned();
        return vec![broken(format!("cluster unreachable {}", format::since(since))), broken(shown)];
    }

    let Some((worst, others)) = status.findings.split_first() else { return Vec::new() };
    let cause = visible_line(&worst.cause).into_owned();
    let mut line = vec![Segment(0, cause, theme.health(health_of(worst.severity)))];
    if let Some(next) = others.first() {
        line.push(Segment(1, format!("+{} more", others.len()), theme.health(health_of(next.severity))));
    }
    line
}

/// Counts the unhealthy partitions and groups, the worst first. Zeros are left out.
fn counts(totals: &Totals, theme: &Theme) -> Vec<Segment> {
    let groups = |n: usize, state: &str| format!("{} {state}", if n == 1 { "group" } else { "groups" });
    let counts = [
        (totals.tally.offline, "offline".to_owned(), Health::Broken),
        (totals.tally.under_min_isr, "under min ISR".to_owned(), Health::Broken),
        (totals.tally.under_replicated, "under-replicated".to_owned(), Health::AtRisk),
        (totals.groups_behind, groups(totals.groups_behind, "behind"), Health::AtRisk),
        (totals.groups_not_known, groups(totals.groups_not_known, "unknown"), Health::AtRisk),
    ];

    let segment = |((n, words, health), rank)| Segment(rank, format!("{n} {words}"), theme.health(health));
    counts.into_iter().filter(|(n, ..)| *n > 0).zip(2..).map(segment).collect()
}

/// Draws the tabs with full titles, short titles or only the active tab's title, whichever fits.
fn tabs(active: Screen, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let label = |name: &dyn Fn(Screen) -> &'static str| {
        Screen::ALL.map(|screen| format!("{} {}", screen.index() + 1, name(screen)).trim_end().to_owned())
    };
    let long = label(&Screen::title);
    let short = label(&Screen::short_title);
    let minimal = label(&|screen| if screen == active { screen.short_title() } else { "" });
    let total = |labels: &[String]| labels.iter().map(|label| width(label) + 1).sum::<usize>() + 1;
    let max_width = usize::from(area.width);
    let (labels, gap) = match max_width {
        _ if total(&long) + long.len() < max_width => (long, 2),
        _ if total(&short) <= max_width => (short, 1),
        _ => (minimal, 1),
    };
    let mut x = gap - 1;
    for (screen, label) in Screen::ALL.iter().zip(&labels) {
        let is_active = *screen == active;
        let (text, style) =
            if is_active { (format!("[{label}]"), theme.heading()) } else { (label.clone(), Style::new()) };
        // The brackets are drawn in the gaps, which may be only one cell wide.
        let at = x + usize::from(!is_active);
        if at < max_width {
            buf.set_stringn(area.x + at as u16, area.y, text, max_width - at, style);
        }
        x += width(label) + gap;
    }
}

/// Returns the placeholder for an empty table whose part is polled only while its tab is active.
pub(super) fn empty_text(model: &Model, none: &str) -> String {
    let Some(part) = model.ui.screen.needs() else { return none.to_owned() };
    match (model.cluster.seen.failing(part), model.cluster.seen.last(part)) {
        (Some(since), _) => format!("cannot load: {}", since.why),
        (None, None) => "loading …".to_owned(),
        (None, Some(_)) => none.to_owned(),
    }
}

/// Draws `left` left-aligned and `right` right-aligned, dropping segments by rank until both fit.
fn line(mut left: Vec<Segment>, mut right: Vec<Segment>, area: Rect, buf: &mut Buffer) {
    let gap = if area.width < 100 { 2 } else { 3 };
    let total =
        |parts: &[Segment]| parts.iter().map(|p| width(&p.1)).sum::<usize>() + gap * parts.len().saturating_sub(1);
    let max_width = usize::from(area.width);
    let empty = |p: &Segment| p.1.is_empty();
    left.retain(|p| !empty(p));
    while total(&left) + total(&right) + gap + 2 > max_width {
        let rank = left.iter().chain(&right).map(|p| p.0).max().unwrap_or(0);
        if rank == 0 {
            break;
        }
        left.retain(|p| p.0 < rank);
        right.retain(|p| p.0 < rank);
    }
    draw_segments(&left, 1, gap, area, buf);
    draw_segments(&right, max_width.saturating_sub(total(&right) + 1).max(total(&left) + 1 + gap), gap, area, buf);
}

fn draw_segments(parts: &[Segment], mut x: usize, gap: usize, area: Rect, buf: &mut Buffer) {
    for Segment(_, text, style) in parts {
        let max_width = usize::from(area.width).saturating_sub(x);
        if max_width == 0 {
            return;
        }
        buf.set_stringn(area.x + x as u16, area.y, shorten(text, max_width), max_width, *style);
        x += width(text) + gap;
    }
}

/// Returns the pieces of a remark that fit. Hints are dropped first, and active filters are never dropped.
fn fit_remark(remark: &str, max_width: usize) -> String {
    let is_filter = |piece: &&str| *piece == PROBLEMS_ONLY || piece.starts_with('/') && *piece != FILTER;
    let mut pieces: Vec<&str> = remark.split(GAP).collect();
    while width(&pieces.join(GAP)) > max_width {
        let hint = pieces.iter().position(|piece| *piece == FILTER);
        let Some(at) = hint.or_else(|| pieces.iter().position(|piece| !is_filter(piece))) else { break };
        pieces.remove(at);
    }
    pieces.join(GAP)
}

/// Draws a rule with a title on the left and a remark on the right. Returns the area below it.
pub(super) fn section(title: &str, remark: &str, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    styled_section(title, remark, theme.dim(), theme, area, buf)
}

/// Like [`section`], with a rule in this style.
pub(super) fn styled_section(
    title: &str,
    remark: &str,
    rule: Style,
    theme: &Theme,
    area: Rect,
    buf: &mut Buffer,
) -> Rect {
    if area.height == 0 || area.width == 0 {
        return area;
    }

    let max_width = usize::from(area.width);
    buf.set_stringn(area.x, area.y, "─".repeat(max_width), max_width, rule);
    if max_width > 4 {
        let remark = fit_remark(remark, max_width.saturating_sub(width(title) + 7));
        let used = if remark.is_empty() { 0 } else { width(&remark) + 3 };
        let title = format!(" {} ", shorten(title, (max_width - 4).saturating_sub(used)));
        buf.set_stringn(area.x + 1, area.y, title, max_width - 2, Style::reset().patch(theme.heading()));
        if (1..max_width).contains(&used) {
            buf.set_stringn(
                area.x + (max_width - used) as u16,
                area.y,
                format!(" {remark} "),
                used - 1,
                Style::reset().patch(theme.dim()),
            );
        }
    }
    Rect { y: area.y + 1, height: area.height - 1, ..area }
}

/// Separator between the pieces of a remark.
const GAP: &str = "  ";
const PROBLEMS_ONLY: &str = "problems only";
/// The hint shown when no filter is set.
const FILTER: &str = "/ filter";

/// Returns the sort order and filter of the active table, for the right end of its rule.
pub(super) fn controls(model: &Model) -> String {
    let ui = &model.ui;
    let (_, title, descending) = sort_keys::current_sort(model);
    let mut words = format!("sort {title} {}", if descending { '▼' } else { '▲' });
    if ui.problems_only {
        words.push_str(GAP);
        words.push_str(PROBLEMS_ONLY);
    }
    match (ui.editing_filter, ui.filter.is_empty()) {
        (true, _) => words.push_str(&format!("  /{}▏", ui.filter)),
        (false, false) => words.push_str(&format!("  /{}", ui.filter)),
        (false, true) => words.push_str(&format!("{GAP}{FILTER}")),
    }
    words
}

/// Draws the placeholder shown before the first response.
pub(super) fn draw_connecting(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let words = match model.cluster.seen.unreachable_since() {
        Some(_) => format!("no response from {} yet; retrying", model.bootstrap),
        None => format!("connecting to {} …", model.bootstrap),
    };
    if area.height > 1 && area.width > 1 {
        buf.set_stringn(area.x + 1, area.y + 1, words, usize::from(area.width) - 1, theme.dim());
    }
}

/// Draws warnings about stale and missing data at the bottom. Returns the area above them.
pub(super) fn draw_warnings(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    // One line each, up to a quarter of the height.
    let messages: Vec<String> = data_warnings(model).into_iter().take(usize::from(area.height / 4)).collect();
    if messages.is_empty() || area.width < 2 {
        return area;
    }
    let max_width = usize::from(area.width) - 1;
    let above = area.height - messages.len() as u16;
    for (text, y) in messages.iter().zip(area.y + above..) {
        buf.set_stringn(area.x + 1, y, shorten(text, max_width), max_width, theme.health(Health::AtRisk));
    }
    Rect { height: above, ..area }
}

/// Returns the warnings about stale parts and about data missing from the last responses.
fn data_warnings(model: &Model) -> Vec<String> {
    let is_old = |part: &Source| !model.cluster.is_fresh(*part);
    let needs = model.ui.screen.needs();
    let old = Source::ALL
        .into_iter()
        .chain(needs)
        .filter(is_old)
        .filter_map(|part| Some((part.name(), model.cluster.seen.last(part)?)));
    let (names, since): (Vec<&str>, Vec<i64>) = old.unzip();
    let mut messages: Vec<String> = model.replay.iter().flat_map(|replay| replay.damage.iter().cloned()).collect();
    if model.recording == Some(RecordingState::Failed) {
        messages.push("recording failed: quit to see the error".to_owned());
    }
    if let Some(since) = since.into_iter().min() {
        messages.push(format!("stale since {}: {}", format::clock(since), names.join(", ")));
    }
    messages.extend(model.cluster.summary().status.errors().map(|error| error.text.clone()));
    messages.extend(needs.into_iter().flat_map(|part| part_warnings(&model.cluster, part)));
    messages
}
