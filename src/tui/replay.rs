//! Replay controls, which choose the time to show. This module is pure: `play` loads the cluster state for that time.

use super::dialog::Dialog;
use super::keys::Action;
use super::model::{Model, Notice};
use super::prompt::Prompt;
use super::update::{Effect, sync_cursor};
use logbus_ops::times::{parse_duration, parse_time};
use logbus_watch::recording::Recording;
use logbus_watch::{ClusterSnapshot, format};

const MAX_SPEED: u32 = 256;
const MINUTE: i64 = 60_000;
const DAY: i64 = 86_400_000;
/// During playback, "previous event" skips events of the last this many milliseconds. Otherwise it would return to the
/// same event each time.
const SKIP_RECENT_MS: i64 = 2_000;

/// The state of a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Replay {
    /// Start of the recording, in milliseconds since the epoch.
    pub from: i64,
    /// End of the recording.
    pub until: i64,
    /// The times of the events.
    pub events: Vec<i64>,
    /// The playback speed, as a multiple of real time.
    pub speed: u32,
    /// One message for each damaged part of the recording.
    pub damage: Vec<String>,
}

/// Handles an action during a replay. Returns false if the action works as it does on a live cluster.
pub(super) fn handle_action(model: &mut Model, action: Action) -> bool {
    let now = model.cluster.now;
    let interval = model.cluster.interval.as_millis() as i64;
    let is_running = !model.ui.frozen;
    let Some(replay) = &mut model.replay else { return false };
    let to = match action {
        Action::Step(direction) => {
            model.ui.frozen = true;
            Some(now + direction * interval)
        }
        Action::Minutes(minutes) => Some(now + minutes * MINUTE),
        Action::NextEvent => replay.events.iter().copied().find(|at| *at > now),
        Action::PreviousEvent => {
            let until = if is_running { now - SKIP_RECENT_MS * i64::from(replay.speed) } else { now };
            replay.events.iter().copied().rfind(|at| *at < until)
        }
        Action::SeekToTime => {
            model.dialog = Some(Dialog::Prompt(Prompt::SeekTime, String::new()));
            return true;
        }
        Action::Slower | Action::Faster => {
            // `+` lengthens the poll interval on a live cluster, and raises the playback speed here.
            let speed = if action == Action::Slower { replay.speed * 2 } else { replay.speed / 2 };
            replay.speed = speed.clamp(1, MAX_SPEED);
            return true;
        }
        Action::OpenMenu
        | Action::Fix
        | Action::Undo
        | Action::NewTopic
        | Action::Configs
        | Action::Records
        | Action::FromOffset
        | Action::Search
        | Action::Follow
        | Action::Copy
        | Action::Save
        | Action::NextProfile => {
            reject_live_action(model);
            return true;
        }
        _ => return false,
    };
    match to {
        Some(to) => model.effects.push(Effect::Seek(to)),
        None => notify(model, "no more events in this direction".to_owned(), false),
    }
    true
}

/// Reports that an action needs a live cluster.
pub(super) fn reject_live_action(model: &mut Model) {
    let text = "this is a recording: actions, messages and clients need a live cluster";
    notify(model, text.to_owned(), true);
}

/// Installs the cluster state after a seek.
pub(super) fn shown(model: &mut Model, snapshot: ClusterSnapshot, read: Result<(), String>) {
    model.cluster = snapshot.into();
    sync_cursor(model);
    let is_over = model.replay.as_ref().is_some_and(|replay| model.cluster.now >= replay.until);
    model.ui.frozen |= is_over || read.is_err();
    if let Err(reason) = read {
        notify(model, reason, true);
    }
}

/// Seeks to the time that the user typed.
pub(super) fn seek_to_text(model: &mut Model, text: &str) {
    let Some(replay) = &model.replay else { return };
    match parse_seek_time(text, model.cluster.now, replay) {
        Ok(to) => model.effects.push(Effect::Seek(to)),
        Err(reason) => notify(model, reason, true),
    }
}

pub(super) fn notify(model: &mut Model, text: String, is_bad: bool) {
    model.notice = Some(Notice { at: model.cluster.now, text, is_bad });
}

/// Parses a time within a recording. `-10m` is relative to its end, and `+10m` to its start.
///
/// # Errors
/// Returns a message if the text is not a time, or if the time is outside the recording.
pub fn moment_of(recording: &Recording, text: &str) -> Result<i64, String> {
    let (from, until) = recording.span();
    let replay = Replay { from, until, events: Vec::new(), speed: 1, damage: Vec::new() };
    let at = parse_seek_time(text, if text.trim().starts_with('-') { until } else { from }, &replay)?;
    let first = format::time(from);
    let last = format::time(until);
    let is_covered = (from..=until).contains(&at);
    is_covered
        .then_some(at)
        .ok_or_else(|| format!("the recording covers {first} to {last}, but `{text}` is {}", format::time(at)))
}

/// Parses a time relative to `now`. `02:14` and `02:14:07` refer to the day shown, or to the adjacent day if the
/// recording covers that. Other formats are the same as in other commands.
fn parse_seek_time(text: &str, now: i64, replay: &Replay) -> Result<i64, String> {
    let text = text.trim();
    if let Some(on) = text.strip_prefix('+') {
        return Ok(now.saturating_add(i64::try_from(parse_duration(on)?.as_millis()).unwrap_or(i64::MAX)));
    }
    let is_clock = text.contains(':') && text.chars().all(|c| c.is_ascii_digit() || ":.Z".contains(c));
    if !is_clock {
        return parse_time(text, now);
    }
    let today: String = format::time(now).chars().take(10).collect();
    let at = parse_time(&format!("{today} {text}"), now)?;
    let is_covered = |at: &i64| (replay.from..=replay.until).contains(at);
    Ok([at, at - DAY, at + DAY].into_iter().find(is_covered).unwrap_or(at))
}

#[cfg(test)]
mod tests {
    use super::super::update::{Event, Key, update};
    use super::*;

    /// 2025-11-22 02:09:07Z.
    const START: i64 = 1_763_777_347_000;

    fn shown(at: i64) -> Model {
        let events = vec![START + 10_000, START + 20_000];
        let replay = Replay { from: START, until: START + 7_200_000, events, speed: 1, damage: Vec::new() };
        Model {
            replay: Some(replay),
            cluster: ClusterSnapshot { now: START + at, ..ClusterSnapshot::default() }.into(),
            ..Model::default()
        }
    }

    fn press(model: Model, keys: &str) -> Model {
        keys.chars().fold(model, |m, c| update(m, Event::Key(if c == '\n' { Key::Enter } else { Key::Char(c) })))
    }

    /// Returns the seek target of `keys`, relative to the start of the recording.
    fn seek_target(keys: &str, at: i64) -> Option<i64> {
        match press(shown(at), keys).effects[..] {
            [Effect::Seek(to)] => Some(to - START),
            _ => None,
        }
    }

    #[test]
    fn keys_seek_by_poll_minute_event_and_time() {
        assert_eq!((seek_target(",", 5_000), seek_target(".", 5_000)), (Some(4_000), Some(6_000)));
        assert_eq!((seek_target("[", 90_000), seek_target("]", 5_000)), (Some(30_000), Some(65_000)));
        assert_eq!((seek_target("n", 10_000), seek_target("n", 20_000)), (Some(20_000), None));
        assert_eq!((seek_target("N", 20_500), seek_target("fN", 20_500)), (Some(10_000), Some(20_000)));
        assert_eq!((seek_target("t02:10\n", 0), seek_target("t03:00:07\n", 0)), (Some(53_000), Some(3_060_000)));
        assert_eq!((seek_target("t-3s\n", 5_000), seek_target("t+1m\n", 5_000)), (Some(2_000), Some(65_000)));
    }

    #[test]
    fn invalid_time_is_reported_and_does_not_seek() {
        let model = press(shown(0), "tsoon\n");
        assert!(model.effects.is_empty());
        assert!(model.notice.is_some_and(|notice| notice.text.starts_with("`soon` is not a time")));
    }

    #[test]
    fn stepping_pauses_and_plus_and_minus_change_the_speed() {
        assert!(press(shown(5_000), ",").ui.frozen);
        let speed = |keys| press(shown(0), keys).replay.map(|replay| replay.speed);
        assert_eq!(
            (speed("++"), speed("++-"), speed("---"), speed("++++++++++")),
            (Some(4), Some(2), Some(1), Some(256))
        );
    }

    #[test]
    fn rejects_actions_that_need_a_live_cluster() {
        for keys in ["a", "2a", "5a", "m", "2m", "3m", "4a", "6a", "x", "u", "2e"] {
            let model = press(shown(0), keys);
            assert!(model.effects.is_empty() && model.dialog.is_none(), "{keys}");
            assert!(model.notice.is_some_and(|notice| notice.text.starts_with("this is a recording")), "{keys}");
        }
    }
}
