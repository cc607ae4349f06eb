//! The event loop. It owns the clock, one polling task per part, and one task per details request or operation.
//!
//! It starts `terminal`, `once` and `record`, which use its types.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ratatui::DefaultTerminal;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::export::{self, Export, Exported};
use super::load::{self, LoadPoller};
use super::model::{Model, Screen, Ui};
use super::operations::Operator;
use super::record::{self, RecordingWriter};
use super::search::Searcher;
use super::terminal::{self, TerminalGuard, read_keys, stop_signal};
use super::update::{Effect, Event, update};
use super::view::{Live, Theme, draw_live};
use super::{navigation, once};
use logbus_tasks::JoinSet;
use logbus_watch::ClusterSnapshot;
use logbus_watch::connect::{self, ConnectorsResult};
use logbus_watch::findings::MissingData;
use logbus_watch::inventory::survey::{self, SurveyResult};
use logbus_watch::inventory::{self, Inventory};
use logbus_watch::parts::{Part, PollResult};
use logbus_watch::poller::{Source, now_ms, poll_forever, poll_while_wanted};

/// Minimum time between redraws for poll results. User input redraws immediately.
const REDRAW_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum time between Connect polls, so that the connectors stay fresh if the user shortens a long interval.
const MAX_CONNECT_INTERVAL: Duration = Duration::from_secs(10);

/// Options of `top`.
#[derive(Clone, Debug)]
pub struct Options {
    /// The bootstrap servers, shown until the first response arrives.
    pub bootstrap: String,
    /// The poll interval.
    pub interval: Duration,
    /// The initial tab.
    pub screen: Screen,
    /// Whether to print one frame as text and exit. This polls twice, one interval apart, so that rates can be
    /// computed.
    pub once: bool,
    /// Width and height of that frame. Defaults to the terminal size, or 80×24 without a terminal.
    pub size: Option<(u16, u16)>,
    /// Whether to use colour. See [`colour_from_env`].
    pub colour: bool,
    /// The file to record to. Without a terminal, `top` only records.
    pub record: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            bootstrap: String::new(),
            interval: Duration::from_secs(1),
            screen: Screen::Overview,
            once: false,
            size: None,
            colour: colour_from_env(),
            record: None,
        }
    }
}

/// Returns whether the environment allows colour. A non-empty `NO_COLOR` or `TERM=dumb` disables it.
pub fn colour_from_env() -> bool {
    let set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    !set("NO_COLOR") && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// An error that prevents `top` from running.
#[derive(Debug, thiserror::Error)]
pub enum TopError {
    /// The output is a pipe or a file.
    #[error("top needs a terminal: use `--once` to print one frame to a pipe or file")]
    NotATerminal,
    /// A terminal operation failed.
    #[error("cannot use the terminal: {0}")]
    Terminal(#[from] io::Error),
    /// No broker responded to a single-frame run.
    #[error("{0}")]
    Unanswered(String),
    /// The recording cannot be written.
    #[error("cannot record to {}: {source}", path.display())]
    Unrecorded {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

/// Runs until the user quits. With `once`, prints one frame and returns the data that is missing from it.
///
/// # Errors
/// See [`TopError`]. A cluster that stops responding is not an error: the screen reports it and polling continues.
pub async fn run(source: impl Source, operator: impl Operator, options: Options) -> Result<Vec<MissingData>, TopError> {
    run_view(source, operator, options, false).await
}

/// Like [`run`], and can start with the list of clients open.
#[doc(hidden)]
pub async fn run_view(
    source: impl Source,
    operator: impl Operator,
    options: Options,
    opens_clients: bool,
) -> Result<Vec<MissingData>, TopError> {
    let mut model = live_model(&source, &options, opens_clients);
    model.picture.set_profile(operator.profile());
    let source = Arc::new(source);
    if options.once {
        return once::print(&source, model, &options).await;
    }
    let begin = |path: &PathBuf| RecordingWriter::create(path, options.interval, &*source);
    if let Some(path) = options.record.as_ref().filter(|_| !terminal::is_interactive()) {
        record::run_headless(&source, begin(path)?, options.interval).await?;
        return Ok(Vec::new());
    }
    let tape = options.record.as_ref().map(begin).transpose()?;
    let mut terminal = TerminalGuard::enter()?;
    let mut tasks = Tasks::new(operator);
    let result = run_live(&source, model, &options, &mut terminal.0, &mut tasks, tape.as_ref()).await;
    drop(terminal);
    tasks.finish().await;
    if let Some(tape) = tape {
        let _ = writeln!(io::stderr(), "{}", tape.finish()?);
    }
    result.map(|()| Vec::new())
}

/// Returns the cluster state for one frame and the data missing from it, for callers that print another format.
pub async fn poll_once(source: impl Source, options: Options) -> Result<(ClusterSnapshot, Vec<MissingData>), TopError> {
    poll_view(source, options, false).await
}

/// Like [`poll_once`], and can include the clients.
#[doc(hidden)]
pub async fn poll_view(
    source: impl Source,
    options: Options,
    opens_clients: bool,
) -> Result<(ClusterSnapshot, Vec<MissingData>), TopError> {
    let model = live_model(&source, &options, opens_clients);
    let (model, lacks) = once::poll_twice(&Arc::new(source), model, &options).await?;
    Ok((model.picture, lacks))
}

fn live_model(source: &impl Source, options: &Options, opens_clients: bool) -> Model {
    let mut model = initial_model(options);
    model.picture.set_lag_policy(source.lag_policy());
    if opens_clients {
        navigation::clients(&mut model);
    }
    model
}

pub(super) fn initial_model(options: &Options) -> Model {
    Model {
        picture: ClusterSnapshot { interval: options.interval, ..ClusterSnapshot::default() },
        ui: Ui { screen: options.screen, ..Ui::default() },
        bootstrap: options.bootstrap.clone(),
        ..Model::default()
    }
}

/// Polls each part at its own interval until the returned set is dropped. If `active_part` is given, a part that
/// belongs to one tab is polled only while that tab is active.
pub(super) fn spawn_pollers(
    source: &Arc<impl Source>,
    interval_rx: &watch::Receiver<Duration>,
    active_part: Option<watch::Receiver<Option<Part>>>,
    on_result: impl Fn(PollResult) -> bool + Clone + Send + 'static,
) -> JoinSet<()> {
    let mut pollers = JoinSet::new();
    let always = Part::ALL.map(|part| (part, None));
    for (part, front) in always.into_iter().chain(Part::ON_DEMAND.map(|part| (part, active_part.clone()))) {
        let source = Arc::clone(source);
        let interval_rx = interval_rx.clone();
        let on_result = on_result.clone();
        match front {
            Some(front) => pollers.spawn(poll_while_wanted(source, part, interval_rx, front, on_result)),
            None => pollers.spawn(poll_forever(source, part, interval_rx, on_result)),
        };
    }
    pollers
}

/// The name of a Connect cluster if there are several, the result of a poll, and its time.
pub(super) type ConnectPoll = (Option<String>, ConnectorsResult, i64);

/// Polls each Connect cluster of the source until `pollers` is dropped. Returns the results.
pub(super) fn spawn_connect_poller(
    source: &impl Source,
    interval: Duration,
    pollers: &mut JoinSet<()>,
) -> mpsc::UnboundedReceiver<ConnectPoll> {
    let (results, inbox) = mpsc::unbounded_channel();
    for client in source.connect_clients() {
        let results = results.clone();
        let cluster = client.cluster().map(str::to_owned);
        let on_result = move |result, at| results.send((cluster.clone(), result, at)).is_ok();
        pollers.spawn(connect::poll_forever(client, interval.min(MAX_CONNECT_INTERVAL), on_result));
    }
    inbox
}

/// Polls configs and ACLs until `pollers` is dropped. Returns the results with their times.
pub(super) fn spawn_inventory_poller(
    source: &Arc<impl Source>,
    interval_rx: &watch::Receiver<Duration>,
    pollers: &mut JoinSet<()>,
) -> mpsc::UnboundedReceiver<(Inventory, i64)> {
    let (results, inbox) = mpsc::unbounded_channel();
    let on_result = move |inventory, at| results.send((inventory, at)).is_ok();
    pollers.spawn(inventory::poll_forever(Arc::clone(source), interval_rx.clone(), on_result));
    inbox
}

/// Refreshes the costly facts until `pollers` is dropped. Returns the results.
pub(super) fn spawn_survey_poller(
    source: &impl Source,
    pollers: &mut JoinSet<()>,
) -> mpsc::UnboundedReceiver<SurveyResult> {
    let (results, inbox) = mpsc::unbounded_channel();
    if let Some(poller) = source.survey_poller() {
        pollers.spawn(poller.poll_forever(move |result| results.send(result).is_ok()));
    }
    inbox
}

async fn run_live(
    source: &Arc<impl Source>,
    mut model: Model,
    options: &Options,
    terminal: &mut DefaultTerminal,
    tasks: &mut Tasks<impl Operator>,
    tape: Option<&RecordingWriter>,
) -> Result<(), TopError> {
    let theme = if options.colour { Theme::coloured() } else { Theme::plain() };
    let (events, mut inbox) = mpsc::unbounded_channel();
    let (interval_tx, interval_rx) = watch::channel(model.picture.interval);
    let (front, active_part) = watch::channel(model.ui.screen.needs());
    let polled = events.clone();
    let on_result = move |result| polled.send(Some(Event::Looked(Box::new(result)))).is_ok();
    // A recording covers every tab. Dropping the set stops the pollers on every exit path.
    let mut pollers = spawn_pollers(source, &interval_rx, Some(active_part).filter(|_| tape.is_none()), on_result);
    let mut connectors = spawn_connect_poller(&**source, options.interval, &mut pollers);
    let mut inventories = spawn_inventory_poller(source, &interval_rx, &mut pollers);
    let mut surveys = spawn_survey_poller(&**source, &mut pollers);
    source.connect_clients().iter().for_each(|client| model.picture.expect_connect_cluster(client.cluster()));
    // Data must go stale on screen even when no responses arrive.
    let mut clock = tokio::time::interval(Duration::from_secs(1));
    clock.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let keys = events.clone();
    std::thread::spawn(move || read_keys(&keys));
    let mut stop = std::pin::pin!(stop_signal());
    let operator = Arc::clone(&tasks.operator);
    let (requested, mut export_requests) = mpsc::unbounded_channel();
    let mut exports = JoinSet::new();
    let handle = |model: Model, event: Option<Event>| {
        if let Some(Event::Key(key)) = event
            && let Some(request) = export::requested(&model, key)
        {
            let _ = requested.send(request);
        }
        tape.iter().zip(&event).for_each(|(tape, event)| tape.record(event));
        let is_next = |key| crate::keys::action(key, false) == Some(crate::keys::Action::NextProfile);
        let may_switch = !model.quit && matches!(event, Some(Event::Key(key)) if is_next(key));
        let mut model = apply(model, event);
        if may_switch
            && model.quit
            && let Err(reason) = operator.select_next_profile()
        {
            model.quit = false;
            crate::replay::notify(&mut model, reason, true);
        }
        model
    };
    model.tape = tape.map(|_| true);
    let mut searcher = Searcher::default();
    let mut load_poller = LoadPoller::new(source.load_source());
    let mut next = Instant::now();
    let mut is_urgent = true;
    let mut is_stale = true;
    loop {
        load_poller.sync(&model);
        if is_urgent || is_stale && Instant::now() >= next {
            let mut rows = 0;
            let live = Live {
                color: operator.color(),
                is_read_only: operator.is_read_only(),
                search: searcher.progress(),
                banner: operator.banner(),
            };
            terminal.draw(|frame| rows = draw_live(&model, live, &theme, frame.area(), frame.buffer_mut()))?;
            model = update(model, Event::Drawn(rows));
            (next, is_urgent, is_stale) = (Instant::now() + REDRAW_INTERVAL, false, false);
        }
        tokio::select! {
            // Keys first: the user notices a late key, but not a late sample.
            biased;
            () = &mut stop => break,
            first = inbox.recv() => {
                let Some(first) = first else { break };
                is_urgent |= !matches!(first, Some(Event::Looked(_)));
                model = handle(model, first);
                is_stale = true;
            }
            Some(poll) = connectors.recv() => {
                tape.iter().for_each(|tape| tape.record_connectors(poll.clone()));
                let (cluster, result, at) = poll;
                model.picture.take_connectors_of(cluster.as_deref(), result, at);
                is_stale = true;
            }
            Some((inventory, at)) = inventories.recv() => {
                tape.iter().for_each(|tape| tape.record_inventory(inventory.clone(), at));
                if !model.ui.frozen {
                    model.picture.take_inventory(inventory, at);
                    is_stale = true;
                }
            }
            Some(result) = surveys.recv() => {
                tape.iter().for_each(|tape| tape.record_survey(result.clone()));
                if !model.ui.frozen {
                    survey::apply(&mut model.picture, result);
                    is_stale = true;
                }
            }
            Some((result, at)) = load_poller.next() => {
                load::apply(&mut model, result, at);
                is_stale = true;
            }
            Some(request) = export_requests.recv() => {
                let operator = Arc::clone(&operator);
                exports.spawn(async move { Export::run(request?, &*operator).await });
            }
            Some(Ok(outcome)) = exports.join_next() => {
                show_export(&mut model, outcome)?;
                is_urgent = true;
            }
            () = searcher.progressed() => is_stale = true,
            _ = clock.tick() => {
                model = update(model, Event::Tick(now_ms()));
                is_stale = true;
            }
            () = sleep_until(next), if is_stale => {}
        }
        // Drain the queue, to draw once for all pending events.
        while let Ok(more) = inbox.try_recv() {
            is_urgent |= !matches!(more, Some(Event::Looked(_)));
            model = handle(model, more);
        }
        if !model.ui.frozen {
            model.picture.take_plans(source.plans());
        }
        model.tape = tape.map(|tape| !tape.has_failed());
        searcher.sync(&mut model, source);
        for effect in std::mem::take(&mut model.effects) {
            tasks.spawn(effect, source, events.clone());
        }
        if model.quit {
            break;
        }
        let needs = model.ui.screen.needs();
        front.send_if_modified(|front| std::mem::replace(front, needs) != needs);
        let interval = model.picture.interval;
        if interval_tx.send_if_modified(|interval_rx| std::mem::replace(interval_rx, interval) != interval) {
            tape.iter().for_each(|tape| tape.set_interval(interval));
        }
    }
    Ok(())
}

/// Sets the clipboard between two frames, and reports the outcome in the footer.
fn show_export(model: &mut Model, outcome: Result<Exported, String>) -> io::Result<()> {
    let is_bad = outcome.is_err();
    let Exported { message, clipboard } = outcome.unwrap_or_else(|message| Exported { message, clipboard: None });
    clipboard.as_deref().map(export::set_clipboard).transpose()?;
    crate::replay::notify(model, message, is_bad);
    Ok(())
}

/// Work that the user started. Each item runs in its own task, so that the screen never blocks.
struct Tasks<O> {
    operator: Arc<O>,
    /// Read-only requests, which are safe to cancel.
    requests: JoinSet<()>,
    /// Running operations. Each returns its outcome if the event loop could no longer receive it.
    operations: JoinSet<String>,
}

impl<O: Operator> Tasks<O> {
    fn new(operator: O) -> Tasks<O> {
        Tasks { operator: Arc::new(operator), requests: JoinSet::new(), operations: JoinSet::new() }
    }

    fn spawn(&mut self, effect: Effect, source: &Arc<impl Source>, events: mpsc::UnboundedSender<Option<Event>>) {
        // Reap finished tasks, which have already reported their results.
        while self.requests.try_join_next().is_some() {}
        while self.operations.try_join_next().is_some() {}
        let operator = Arc::clone(&self.operator);
        match effect {
            Effect::Inquire(question) => {
                let source = Arc::clone(source);
                self.requests.spawn(async move {
                    let response = source.inquire(question.clone()).await;
                    let _ = events.send(Some(Event::Told(question, response)));
                });
            }
            // These apply only to recordings.
            Effect::Seek(_) | Effect::Go(_) => {}
            Effect::Foresee(act) => drop(self.requests.spawn(async move {
                let result = operator.foresee(act.clone()).await;
                let _ = events.send(Some(Event::Foreseen(act, result)));
            })),
            Effect::CarryOut(preview) => drop(self.operations.spawn(async move {
                let act = preview.act.clone();
                let result = operator.carry_out(*preview).await;
                let (Ok(lines) | Err(lines)) = &result;
                let output = lines.join("\n");
                let is_delivered = events.send(Some(Event::Done(act, now_ms(), result))).is_ok();
                if is_delivered { String::new() } else { output }
            })),
        }
    }

    /// Waits for the operations that were running when the user quit, and prints their outcomes to the restored
    /// terminal.
    async fn finish(mut self) {
        while self.operations.try_join_next().is_some() {}
        if !self.operations.is_empty() {
            let _ = writeln!(io::stderr(), "waiting for running actions to finish; press Ctrl-C to stop waiting");
        }
        let mut stop = std::pin::pin!(stop_signal());
        while let Some(done) = tokio::select! {
            done = self.operations.join_next() => done,
            () = &mut stop => None,
        } {
            if let Some(output) = done.ok().filter(|output| !output.is_empty()) {
                let _ = writeln!(io::stderr(), "{}", logbus_model::visible(&output));
            }
        }
    }
}

pub(super) fn apply(model: Model, event: Option<Event>) -> Model {
    match event {
        Some(event) => update(model, event),
        // The terminal was resized. The next iteration redraws it.
        None => model,
    }
}
