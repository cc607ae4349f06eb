//! The lines around every screen: where we are, how it goes, the tabs, section rules, and what could not be asked.

use std::collections::BTreeSet;

use ratatui::buffer::Buffer;
use ratatui::layout::Rect;
use ratatui::style::Style;

use super::super::model::{Model, Screen};
use super::super::orders;
use super::super::text::{shorten, width};
use super::theme::Theme;
use logbus_watch::findings::{lacking, lacking_of, named, no_controller};
use logbus_watch::format;
use logbus_watch::partition::Trust;
use logbus_watch::parts::Part as Source;
use logbus_watch::rows::{Health, Sum, Totals};
use logbus_watch::samples::BrokerStatus;

/// From this width on there is room for more than what matters.
pub(super) const WIDE: u16 = 100;

/// A run of words; the highest rank is left out first when the line is short of room.
struct Part(u8, String, Style);

/// Draws the head lines and returns what is left below.
pub(super) fn draw(model: &Model, totals: &Totals, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    let (left, mut right) = state(model, theme, totals);
    // On a narrow screen the last line has it.
    right.retain(|_| area.width >= WIDE);
    let lines = [identity(model, theme, totals), (left, right)];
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

fn identity(model: &Model, theme: &Theme, totals: &Totals) -> (Vec<Part>, Vec<Part>) {
    let s = &model.picture.snapshot;
    let mut left = vec![Part(0, "logbus top".to_owned(), theme.heading())];
    let mut right = Vec::new();
    if !s.brokers.is_empty() {
        let mut brokers = format::plural(s.brokers.len(), "broker", "brokers");
        for (n, what) in [(totals.silent, "silent"), (totals.fenced, "fenced")] {
            if n > 0 {
                brokers.push_str(&format!(", {n} {what}"));
            }
        }
        let health = if totals.silent + totals.fenced > 0 { Health::Broken } else { Health::Ok };
        left.push(Part(5, s.cluster_id.clone(), theme.dim()));
        left.push(Part(1, brokers, theme.health(health)));
        let controller = format::or_dash(s.controller, |id| id.to_string());
        left.push(Part(4, format!("ctrl {controller}"), Style::new()));
    }
    if !s.topics.is_empty() {
        let bytes = totals.bytes_in.known.filter(|_| !totals.bytes_in.is_partial);
        let bytes = bytes.map(|b| format!(" {}", format::byte_rate(b))).unwrap_or_default();
        left.push(Part(2, format!("in {}{bytes}", rate(totals.rate_in)), Style::new()));
        left.push(Part(3, format!("out {}", rate(totals.rate_out)), Style::new()));
    }
    if let Some(replay) = &model.replay {
        // It is not now, and may not have been today.
        let pace = if model.ui.frozen { "stopped at".to_owned() } else { format!("replay ×{}", replay.speed) };
        right.push(Part(0, format!("{pace} {}", format::time(model.picture.now)), theme.health(Health::AtRisk)));
    } else if model.ui.frozen {
        // Who looks at a standing screen has to know it.
        right.push(Part(0, format!("frozen at {}", format::clock(model.picture.now)), theme.health(Health::AtRisk)));
    } else {
        if model.tape == Some(true) {
            right.push(Part(1, "● rec".to_owned(), theme.dim()));
        }
        if model.picture.now > 0 {
            right.push(Part(1, format::clock(model.picture.now), Style::new()));
        }
        right.push(Part(6, pace(model.picture.interval.as_millis() as u64), theme.dim()));
    }
    (left, right)
}

/// A sum of rates; one that lacks something is at least that.
fn rate(sum: Sum) -> String {
    let least = if sum.is_partial { "≥" } else { "" };
    // At least nothing is nothing known.
    let known = sum.known.filter(|known| *known > 0.0 || !sum.is_partial);
    format::or_dash(known, |known| format!("{least}{}/s", format::rate(known)))
}

fn pace(ms: u64) -> String {
    if ms < 1000 { format!("{ms}ms") } else { format::duration_ms(ms) }
}

/// How it goes, or who does not answer: before that is known, nothing is said to be well.
fn state(model: &Model, theme: &Theme, t: &Totals) -> (Vec<Part>, Vec<Part>) {
    let help = vec![Part(9, "? help  q quit".to_owned(), theme.dim())];
    let mut left: Vec<Part> =
        missing(model).into_iter().map(|text| Part(0, text, theme.health(Health::Broken))).collect();
    let tally = &t.tally;
    let is_broken = tally.offline + tally.under_min_isr > 0;
    let is_at_risk = tally.under_replicated + t.groups_behind > 0;
    let trust = Trust::of(&model.picture);
    let is_told = trust.is_vouched && model.picture.is_fresh(Source::Groups);
    let behind = if t.groups_behind == 1 { "group behind" } else { "groups behind" };
    if is_broken || is_at_risk {
        let part = |rank: u8, n: usize, words: &str, worst: Health| {
            let style = if n > 0 { theme.health(worst) } else { theme.dim() };
            Part(rank, format!("{n} {words}"), style)
        };
        // Beside a cause the counts are for those who have the room.
        let rank = if left.is_empty() { 0 } else { 4 };
        left.push(part(rank, tally.under_replicated, "under-replicated", Health::AtRisk));
        left.push(part(rank, tally.offline, "offline", Health::Broken));
        left.push(part(rank + 2, tally.under_min_isr, "under min ISR", Health::Broken));
        left.push(match t.groups_not_known {
            n @ 1.. if t.groups_behind == 0 => part(rank + 1, n, "groups not known", Health::AtRisk),
            _ => part(rank + 1, t.groups_behind, behind, Health::AtRisk),
        });
    } else if !left.is_empty() {
        // Who is missing has been said.
    } else if !is_told {
        if !model.picture.snapshot.topics.is_empty() {
            left.push(Part(0, "? not known yet whether all is well".to_owned(), theme.dim()));
        }
        return (left, help);
    } else {
        let all = match t.partitions {
            0 => "no partitions yet".to_owned(),
            1 => "1 partition, in sync".to_owned(),
            n => format!("all {} partitions in sync", format::grouped(n as u64)),
        };
        let groups = match t.groups_not_known {
            0 => "no group behind".to_owned(),
            1 => "1 group not known yet".to_owned(),
            n => format!("{n} groups not known yet"),
        };
        return (vec![Part(0, format!("✓ {all}"), Style::new()), Part(1, groups, theme.dim())], help);
    }
    if let Some(first) = left.first_mut() {
        first.1.insert_str(0, "⚠ ");
    }
    (left, help)
}

/// Who should answer and does not, and since when.
fn missing(model: &Model) -> Vec<String> {
    let s = &model.picture.snapshot;
    if let Some(since) = model.picture.seen.deaf() {
        if s.brokers.is_empty() {
            return vec![since.why.clone()];
        }
        let shown = "shown is what was known then".to_owned();
        return vec![format!("nobody answers {}", format::since(since)), shown];
    }
    let mut said: Vec<String> = s.leaderless.iter().map(no_controller).collect();
    let silent = s.brokers.iter().filter(|b| b.standing == BrokerStatus::Silent);
    let ids: BTreeSet<i32> = silent.clone().map(|b| b.id).collect();
    if let Some(since) = silent.filter_map(|b| b.out.as_ref()).map(|since| since.at).min() {
        let ms = u64::try_from(model.picture.now - since).unwrap_or(0).max(1_000);
        said.push(format!("{}: no answer for {}", named(&ids), format::duration_ms(ms)));
    }
    said
}

/// The tabs: with all of their names, with short ones, or with that of the tab in front alone.
fn tabs(front: Screen, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let label = |name: &dyn Fn(Screen) -> &'static str| {
        Screen::ALL.map(|screen| format!("{} {}", screen.index() + 1, name(screen)).trim_end().to_owned())
    };
    let (long, short) = (label(&Screen::title), label(&Screen::short_title));
    let least = label(&|screen| if screen == front { screen.short_title() } else { "" });
    let total = |labels: &[String]| labels.iter().map(|label| width(label) + 1).sum::<usize>() + 1;
    let room = usize::from(area.width);
    let (labels, gap) = match room {
        _ if total(&long) + long.len() < room => (long, 2),
        _ if total(&short) <= room => (short, 1),
        _ => (least, 1),
    };
    let mut x = gap - 1;
    for (screen, label) in Screen::ALL.iter().zip(&labels) {
        let is_front = *screen == front;
        let (text, style) =
            if is_front { (format!("[{label}]"), theme.heading()) } else { (label.clone(), Style::new()) };
        // A bracket stands in the gap, which may be a single cell on both sides.
        let at = x + usize::from(!is_front);
        if at < room {
            buf.set_stringn(area.x + at as u16, area.y, text, room - at, style);
        }
        x += width(label) + gap;
    }
}

/// What to say where there are no rows of a part that is asked for only while its tab is in front.
pub(super) fn nothing(model: &Model, none: &str) -> String {
    let Some(part) = model.ui.screen.needs() else { return none.to_owned() };
    match (model.picture.seen.failing(part), model.picture.seen.last(part)) {
        (Some(since), _) => format!("not known: {}", since.why),
        (None, None) => "asking …".to_owned(),
        (None, Some(_)) => none.to_owned(),
    }
}

/// Draws one line: `left` from the left, `right` to the right edge, leaving out by rank until both fit.
fn line(mut left: Vec<Part>, mut right: Vec<Part>, area: Rect, buf: &mut Buffer) {
    let gap = if area.width < 100 { 2 } else { 3 };
    let total = |parts: &[Part]| parts.iter().map(|p| width(&p.1)).sum::<usize>() + gap * parts.len().saturating_sub(1);
    let room = usize::from(area.width);
    let empty = |p: &Part| p.1.is_empty();
    left.retain(|p| !empty(p));
    while total(&left) + total(&right) + gap + 2 > room {
        let rank = left.iter().chain(&right).map(|p| p.0).max().unwrap_or(0);
        if rank == 0 {
            break;
        }
        left.retain(|p| p.0 < rank);
        right.retain(|p| p.0 < rank);
    }
    put(&left, 1, gap, area, buf);
    put(&right, room.saturating_sub(total(&right) + 1).max(total(&left) + 1 + gap), gap, area, buf);
}

fn put(parts: &[Part], mut x: usize, gap: usize, area: Rect, buf: &mut Buffer) {
    for Part(_, text, style) in parts {
        let room = usize::from(area.width).saturating_sub(x);
        if room == 0 {
            return;
        }
        buf.set_stringn(area.x + x as u16, area.y, shorten(text, room), room, *style);
        x += width(text) + gap;
    }
}

/// As many pieces of a remark as there is room for: hints go first, and what narrows the rows in sight is always said.
fn fitting(remark: &str, room: usize) -> String {
    let is_said = |piece: &&str| *piece == FAULTS_ONLY || piece.starts_with('/') && *piece != FILTER;
    let mut pieces: Vec<&str> = remark.split(GAP).collect();
    while width(&pieces.join(GAP)) > room {
        let hint = pieces.iter().position(|piece| *piece == FILTER);
        let Some(at) = hint.or_else(|| pieces.iter().position(|piece| !is_said(piece))) else { break };
        pieces.remove(at);
    }
    pieces.join(GAP)
}

/// A rule with a title at its left and a remark at its right; returns what is below.
pub(super) fn section(title: &str, remark: &str, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    if area.height == 0 || area.width == 0 {
        return area;
    }
    let room = usize::from(area.width);
    buf.set_stringn(area.x, area.y, "─".repeat(room), room, theme.dim());
    if room > 4 {
        let remark = fitting(remark, room.saturating_sub(width(title) + 7));
        let used = if remark.is_empty() { 0 } else { width(&remark) + 3 };
        let title = format!(" {} ", shorten(title, (room - 4).saturating_sub(used)));
        buf.set_stringn(area.x + 1, area.y, title, room - 2, theme.heading());
        if (1..room).contains(&used) {
            buf.set_stringn(area.x + (room - used) as u16, area.y, format!(" {remark} "), used - 1, theme.dim());
        }
    }
    Rect { y: area.y + 1, height: area.height - 1, ..area }
}

/// What stands between the pieces of a remark.
const GAP: &str = "  ";
const FAULTS_ONLY: &str = "faults only";
/// A hint, where nothing is filtered.
const FILTER: &str = "/ filter";

/// The order and the filter of the table in front, for the right end of its rule.
pub(super) fn controls(model: &Model) -> String {
    let ui = &model.ui;
    let (_, title, descending) = orders::sort_of(model);
    let mut words = format!("sort {title} {}", if descending { '▼' } else { '▲' });
    if ui.faults_only {
        words.push_str(GAP);
        words.push_str(FAULTS_ONLY);
    }
    match (ui.editing_filter, ui.filter.is_empty()) {
        (true, _) => words.push_str(&format!("  /{}▏", ui.filter)),
        (false, false) => words.push_str(&format!("  /{}", ui.filter)),
        (false, true) => words.push_str(&format!("{GAP}{FILTER}")),
    }
    words
}

/// What to say before the first answer.
pub(super) fn waiting(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) {
    let words = match model.picture.seen.deaf() {
        Some(_) => format!("no answer yet from {}; asking again", model.bootstrap),
        None => format!("asking {} …", model.bootstrap),
    };
    if area.height > 1 && area.width > 1 {
        buf.set_stringn(area.x + 1, area.y + 1, words, usize::from(area.width) - 1, theme.dim());
    }
}

/// What is old on this screen and what could not be had, on the last lines; returns what is above.
pub(super) fn gaps(model: &Model, theme: &Theme, area: Rect, buf: &mut Buffer) -> Rect {
    // Each on its own line, as far as they leave room for the screen.
    let said: Vec<String> = untold(model).into_iter().take(usize::from(area.height / 4)).collect();
    if said.is_empty() || area.width < 2 {
        return area;
    }
    let (room, above) = (usize::from(area.width) - 1, area.height - said.len() as u16);
    for (text, y) in said.iter().zip(area.y + above..) {
        buf.set_stringn(area.x + 1, y, shorten(text, room), room, theme.health(Health::AtRisk));
    }
    Rect { height: above, ..area }
}

/// Parts that are old, since when, and what the last answers lacked.
fn untold(model: &Model) -> Vec<String> {
    let is_old = |part: &Source| !model.picture.is_fresh(*part);
    let needs = model.ui.screen.needs();
    let old = Source::ALL
        .into_iter()
        .chain(needs)
        .filter(is_old)
        .filter_map(|part| Some((part.name(), model.picture.seen.last(part)?)));
    let (names, since): (Vec<&str>, Vec<i64>) = old.unzip();
    let mut said: Vec<String> = model.replay.iter().flat_map(|replay| replay.damage.iter().cloned()).collect();
    if model.tape == Some(false) {
        said.push("what is seen is not recorded any more: leave to see why".to_owned());
    }
    if let Some(since) = since.into_iter().min() {
        said.push(format!("old, of {}: {}", format::clock(since), names.join(", ")));
    }
    said.extend(lacking(&model.picture));
    said.extend(needs.into_iter().flat_map(|part| lacking_of(&model.picture, part)));
    said
}
