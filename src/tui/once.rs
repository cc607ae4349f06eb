//! `top --once`: polls twice and prints one frame as text.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::time::Duration;

use ratatui::crossterm::terminal;
use tokio::time::Instant;

use super::load;
use super::model::Model;
use super::options::{Options, TopError};
use super::update::{Event, apply_event, observe};
use super::view::frame_as_text;
use logbus_client::shortfall::facts;
use logbus_findings::Unknown;
use logbus_watch::connect;
use logbus_watch::findings::{of_cluster, part_warnings};
use logbus_watch::inventory::survey;
use logbus_watch::load::{LoadResult, poll};
use logbus_watch::parts::Part;
use logbus_watch::poller::{Source, now_ms};
use logbus_watch::polling::{Observation, poll_all};

/// Time to wait for the sizes and uploads of tiered topics.
const TIERS_TIMEOUT: Duration = Duration::from_secs(12);

/// What decides the exit code of one frame.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The findings that fail, as in `logbus health`.
    pub failures: Vec<logbus_findings::Finding>,
    /// The data that the frame lacks.
    pub missing: Vec<Unknown>,
}

/// Prints the frame.
pub(super) async fn print(source: &Arc<impl Source>, model: Model, options: &Options) -> Result<Outcome, TopError> {
    let (model, outcome) = poll_twice(source, model, options).await?;
    print_frame(&model, options)?;
    Ok(outcome)
}

/// Prints the screen as text.
pub(super) fn print_frame(model: &Model, options: &Options) -> io::Result<()> {
    let (width, height) = options.size.unwrap_or_else(size_from_env);
    match io::stdout().lock().write_all(frame_as_text(model, width, height).as_bytes()) {
        // The reader closed the pipe.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Polls twice, one interval apart, so that rates can be computed.
pub(super) async fn poll_twice(
    source: &Arc<impl Source>,
    mut model: Model,
    options: &Options,
) -> Result<(Model, Outcome), TopError> {
    let is_polled_again = |part: &Part| !matches!(part, Part::Waiting | Part::Settings);
    let needs = options.screen.needs();
    let all: Vec<Part> = Part::ALL.into_iter().chain(needs).collect();
    let again: Vec<Part> = all.iter().copied().filter(is_polled_again).collect();
    let second_poll = Instant::now() + options.interval;

    // The slow polls run beside the two rounds.
    let connect_polls = Vec::from_iter(source.connect_clients().into_iter().map(|client| {
        (client.cluster().map(str::to_owned), logbus_tasks::spawn(async move { connect::poll(&client).await }))
    }));
    let inventory_source = Arc::clone(source);
    let mut inventory = logbus_tasks::spawn(async move { inventory_source.inventory().await });
    let mut surveyor = source.survey_poller();
    let mut surveying = None;
    let wanted = source.load_source().zip(load::wanted(&model));
    let load = wanted.map(|(source, part)| logbus_tasks::spawn(async move { poll(&source, part).await }));

    for parts in [all, again] {
        for poll in poll_all(source, parts).await {
            observe(&mut model, Observation::Part(Box::new(poll)));
        }
        if let Some(since) = model.cluster.seen.failing(Part::Brokers)
            && model.cluster.seen.last(Part::Partitions).is_none()
        {
            return Err(TopError::Unanswered(since.why.clone()));
        }
        // The survey starts from the responses of the first round.
        if let Some(mut poller) = surveyor.take() {
            surveying = Some(logbus_tasks::spawn(async move { (poller.poll().await, poller) }));
        }
        tokio::time::sleep_until(second_poll).await;
    }
    apply_event(&mut model, Event::Tick(now_ms()));

    // Without tiered storage, only forecasts need the whole inventory, so the frame does not wait for it.
    let limit = if model.cluster.uses_tiered_storage() { TIERS_TIMEOUT } else { Duration::ZERO };
    let polled = tokio::time::timeout(limit, &mut inventory).await;
    inventory.abort();
    if let Ok(Ok(Some(inventory))) = polled {
        let now = model.cluster.now;
        model.cluster.take_inventory(inventory, now);
    }
    model.cluster.take_plans(source.plans());
    model.cluster.take_notices(source.notices().await);

    for (cluster, connectors) in connect_polls {
        let result = connectors.await.unwrap_or_else(|error| Err(error.to_string()));
        // The frame keeps its time, so that a slow Connect does not make the brokers' data look stale.
        let now = model.cluster.now;
        model.cluster.take_connectors(cluster.as_deref(), result, now);
    }

    if let Some(surveying) = surveying {
        // A survey waits for the nodes that do not respond, and the frame names those already.
        if of_cluster(&model.cluster).iter().any(logbus_findings::Finding::hides_data) && !surveying.is_finished() {
            surveying.abort();
        } else {
            let (first, mut poller) =
                surveying.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
            model.cluster.take_survey(first);
            if survey::current(&model.cluster).is_some_and(|survey| survey.needs_confirmation()) {
                model.cluster.take_survey(poller.poll().await);
            }
        }
    }

    let mut missing_load = Vec::new();
    if let Some(load) = load {
        let result = load.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
        missing_load = match &result {
            LoadResult::Clients(Ok(found)) => facts(found.shortfalls()),
            LoadResult::Brokers(Ok(found)) => facts(found.shortfalls()),
            LoadResult::Clients(Err(why)) => vec![why.clone()],
            // The tab works without the load, as it does for a principal that may not describe the cluster.
            LoadResult::Brokers(Err(_)) => Vec::new(),
        };
        let now = model.cluster.now;
        model.cluster.take_load(result, now);
    }

    let missing_for_tab = needs.into_iter().flat_map(|part| part_warnings(&model.cluster, part)).chain(missing_load);
    let missing_for_tab = missing_for_tab.map(Unknown::error);
    let summary = model.cluster.summary();
    let missing = summary.status.missing_data().chain(missing_for_tab).collect();
    let outcome = Outcome { failures: summary.status.failures(), missing };
    Ok((model, outcome))
}

/// Returns the terminal size. In a pipe, uses `COLUMNS` and `LINES`, or else 80×24, the smallest size that the layout
/// is designed for.
fn size_from_env() -> (u16, u16) {
    if io::stdout().is_terminal()
        && let Ok(size) = terminal::size()
    {
        return size;
    }
    let number = |name: &str| std::env::var(name).ok()?.parse::<u16>().ok().filter(|n| (1..=1000).contains(n));
    (number("COLUMNS").unwrap_or(80), number("LINES").unwrap_or(24))
}
