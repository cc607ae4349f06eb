//! `top --once`: polls twice and prints one frame as text.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;

use ratatui::crossterm::terminal;
use tokio::time::Instant;

use super::model::Model;
use super::run::{Options, TopError};
use super::update::{Event, update};
use super::view::frame_as_text;
use logbus_watch::findings::{Lack, lacking_of, lacks};
use logbus_watch::looks::{Source, look_at, now_ms};
use logbus_watch::parts::Part;

/// Prints the frame and returns the data that is missing from it.
pub(super) async fn print(source: &Arc<impl Source>, model: Model, options: &Options) -> Result<Vec<Lack>, TopError> {
    let (model, lacks) = look(source, model, options).await?;
    let (width, height) = options.size.unwrap_or_else(size_from_env);
    match io::stdout().lock().write_all(frame_as_text(&model, width, height).as_bytes()) {
        // The reader closed the pipe.
        Err(e) if e.kind() == io::ErrorKind::BrokenPipe => {}
        written => written?,
    }
    Ok(lacks)
}

/// Polls twice, one interval apart, so that rates can be computed. Also returns the data that is missing.
pub(super) async fn look(
    source: &Arc<impl Source>,
    mut model: Model,
    options: &Options,
) -> Result<(Model, Vec<Lack>), TopError> {
    let moves = |part: &Part| !matches!(part, Part::Waiting | Part::Settings);
    let needs = options.screen.needs();
    let all: Vec<Part> = Part::ALL.into_iter().chain(needs).collect();
    let again: Vec<Part> = all.iter().copied().filter(moves).collect();
    let second_look = Instant::now() + options.interval;
    for parts in [all, again] {
        let looked = look_at(source, parts).await;
        model = looked.into_iter().fold(model, |model, looked| update(model, Event::Looked(Box::new(looked))));
        if let (Some(since), None) =
            (model.picture.seen.failing(Part::Brokers), model.picture.seen.last(Part::Partitions))
        {
            return Err(TopError::Unanswered(since.why.clone()));
        }
        tokio::time::sleep_until(second_look).await;
    }
    model = update(model, Event::Tick(now_ms()));
    let untold = needs.into_iter().flat_map(|part| lacking_of(&model.picture, part));
    let untold = untold.map(|text| Lack { text, next: "logbus doctor".to_owned() });
    let lacks = lacks(&model.picture).into_iter().chain(untold).collect();
    Ok((model, lacks))
}

/// Returns the terminal size. In a pipe, uses `COLUMNS` and `LINES`, or else 80×24, the smallest size that the layout
/// is designed for.
pub(super) fn size_from_env() -> (u16, u16) {
    if io::stdout().is_terminal()
        && let Ok(size) = terminal::size()
    {
        return size;
    }
    let number = |name: &str| std::env::var(name).ok()?.parse::<u16>().ok().filter(|n| (1..=1000).contains(n));
    (number("COLUMNS").unwrap_or(80), number("LINES").unwrap_or(24))
}
