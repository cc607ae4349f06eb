//! `top --replay`: shows a recording. It sends no requests and allows no operations.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use ratatui::DefaultTerminal;
use tokio::sync::mpsc;

use super::model::Model;
use super::once::size_from_env;
use super::replay::Replay;
use super::run::{Options, TopError, apply, initial_model};
use super::terminal::{TerminalGuard, read_keys, stop_signal};
use super::update::{Effect, Event, update};
use super::view::{Theme, draw, frame_as_text};
use logbus_watch::recording::{Player, Recording};

/// Time between frames during playback.
const FRAME_INTERVAL: Duration = Duration::from_millis(200);

/// Replays a recording from `at` (milliseconds since the epoch), or from its start. With `once`, prints the frame at
/// that time, or the last frame.
pub async fn replay(recording: Recording, at: Option<i64>, options: Options) -> Result<(), TopError> {
    let (from, until) = recording.span();
    let events = recording.events.clone();
    let damage = recording.damage.clone();
    let mut model = initial_model(&options);
    model.replay = Some(Replay { from, until, events, speed: 1, damage });
    let mut player = Player::new(recording);
    // Skip the first interval, in which the first responses are still arriving.
    let first = from.saturating_add(i64::try_from(options.interval.as_millis()).unwrap_or(0));
    model = seek_model(model, &mut player, at.unwrap_or(if options.once { until } else { first }));
    if options.once {
        let (width, height) = options.size.unwrap_or_else(size_from_env);
        return match io::stdout().lock().write_all(frame_as_text(&model, width, height).as_bytes()) {
            Err(e) if e.kind() != io::ErrorKind::BrokenPipe => Err(e.into()),
            _ => Ok(()),
        };
    }
    let mut terminal = TerminalGuard::enter()?;
    play(model, &mut player, &options, &mut terminal.0).await
}

async fn play(
    mut model: Model,
    player: &mut Player,
    options: &Options,
    terminal: &mut DefaultTerminal,
) -> Result<(), TopError> {
    let theme = if options.colour { Theme::coloured() } else { Theme::plain() };
    let (events, mut inbox) = mpsc::unbounded_channel();
    std::thread::spawn(move || read_keys(&events));
    let mut clock = tokio::time::interval(FRAME_INTERVAL);
    clock.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut stop = std::pin::pin!(stop_signal());
    let mut last = Instant::now();
    while !model.quit {
        let mut rows = 0;
        terminal.draw(|frame| rows = draw(&model, &theme, frame.area(), frame.buffer_mut()))?;
        model = update(model, Event::Drawn(rows));
        tokio::select! {
            biased;
            () = &mut stop => break,
            first = inbox.recv() => {
                let Some(first) = first else { break };
                model = apply(model, first);
            }
            _ = clock.tick() => {}
        }
        while let Ok(next) = inbox.try_recv() {
            model = apply(model, next);
        }
        let elapsed = last.elapsed();
        let speed = model.replay.as_ref().map_or(1, |replay| replay.speed);
        last = Instant::now();
        if !model.ui.frozen {
            let to = model.picture.now.saturating_add(i64::try_from((elapsed * speed).as_millis()).unwrap_or(0));
            model = seek_model(model, player, to);
        }
        for effect in std::mem::take(&mut model.effects) {
            model = match effect {
                Effect::Seek(to) => seek_model(model, player, to),
                Effect::Inquire(question) => {
                    update(model, Event::Told(question, Err("not available in a recording".to_owned())))
                }
                // These were rejected earlier.
                Effect::Foresee(_) | Effect::CarryOut(_) | Effect::Go(_) => model,
            };
        }
    }
    Ok(())
}

/// Returns the model with the cluster state at time `to`.
fn seek_model(mut model: Model, player: &mut Player, to: i64) -> Model {
    let mut snapshot = std::mem::take(&mut model.picture);
    let read = player.seek(&mut snapshot, to);
    update(model, Event::Replayed(Box::new(snapshot), read))
}
