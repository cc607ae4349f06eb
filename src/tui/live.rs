//! The event loop of the live screen. It owns the clock and the pollers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior, sleep_until};

use super::dialog::outcome_event;
use super::export::{self, Export, Exported};
use super::keys::{Action, action};
use super::load::LoadPoller;
use super::model::{Model, Open, RecordingState};
use super::operator::Operator;
use super::options::{Options, TopError};
use super::record::RecordingWriter;
use super::replay::notify;
use super::search::Searcher;
use super::summary::ClusterState;
use super::tasks::Tasks;
use super::terminal::{Input, TerminalGuard, spawn_input_reader, stop_signal};
use super::update::{Event, Key, apply_event};
use super::updater::{Change, Updater};
use super::view::{Live, Theme, draw_live};
use super::{navigation, problems};
use logbus_tasks::JoinSet;
use logbus_watch::poller::{Source, now_ms};
use logbus_watch::polling::Observer;

/// Minimum time between two updates of the cluster state, or of a search. User input redraws immediately.
const UPDATE_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct EventLoop<'a, S, O> {
    source: &'a Arc<S>,
    model: Model,
    tasks: &'a mut Tasks<O>,
    recording: Option<&'a RecordingWriter>,
    updater: Updater,
    searcher: Searcher,
    exports: JoinSet<Result<Exported, String>>,
}

impl<'a, S: Source, O: Operator> EventLoop<'a, S, O> {
    pub(super) fn new(
        source: &'a Arc<S>,
        mut model: Model,
        tasks: &'a mut Tasks<O>,
        recording: Option<&'a RecordingWriter>,
    ) -> Self {
        for client in source.connect_clients() {
            model.cluster.expect_connect_cluster(client.cluster());
        }
        model.recording = recording.map(|_| RecordingState::Running);
        model.offers.incidents = tasks.operator.incidents();
        model.offers.is_read_only = tasks.operator.is_read_only();
        EventLoop {
            source,
            model,
            tasks,
            recording,
            updater: Updater::default(),
            searcher: Searcher::default(),
            exports: JoinSet::new(),
        }
    }

    /// Runs until the user quits or the process receives a stop signal.
    pub(super) async fn run(mut self, terminal: &mut TerminalGuard, options: &Options) -> Result<(), TopError> {
        let theme = options.theme();
        let mut inputs = spawn_input_reader();
        let (results_tx, mut results) = mpsc::unbounded_channel();
        let mut stop = std::pin::pin!(stop_signal());

        let (interval, interval_rx) = watch::channel(self.model.interval());
        let (wanted_part, wanted_part_rx) = watch::channel(self.model.ui.screen.needs());
        // A recording covers every tab.
        let wanted = self.recording.is_none().then_some(&wanted_part_rx);
        let mut observer = Observer::start(self.source, &interval_rx, wanted);
        let mut load_poller = LoadPoller::new(self.source.load_source());

        // Data must go stale on screen even when no responses arrive.
        let mut clock = tokio::time::interval(Duration::from_secs(1));
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut needs_frame = true;
        let mut has_search_progressed = false;
        let mut next_update = Instant::now();

        while !self.model.quit {
            load_poller.sync(&self.model);
            if needs_frame {
                self.draw(terminal, &theme)?;
            }
            let is_update_ready = self.updater.is_ready(&self.model);

            needs_frame = tokio::select! {
                // Keys first: the user notices a late key, but not a late sample.
                biased;
                () = &mut stop => break,
                Some(input) = inputs.recv() => {
                    self.on_input(input);
                    // Draw once for all the keys of a paste.
                    while let Ok(input) = inputs.try_recv() {
                        self.on_input(input);
                    }
                    true
                }
                Some(event) = results.recv() => {
                    self.on_result(event);
                    true
                }
                Some(Ok(outcome)) = self.exports.join_next() => {
                    self.show_export(outcome)?;
                    true
                }
                cluster = self.updater.finished() => {
                    self.show_cluster(cluster);
                    true
                }
                () = sleep_until(next_update), if is_update_ready || has_search_progressed => {
                    next_update = Instant::now() + UPDATE_INTERVAL;
                    if is_update_ready {
                        self.updater.start(&self.model, &**self.source);
                    }
                    std::mem::take(&mut has_search_progressed)
                }
                Some(observation) = observer.next() => {
                    if let Some(recording) = self.recording {
                        recording.record(observation.clone());
                    }
                    self.updater.push(Change::Observation(Box::new(observation)), &self.model);
                    false
                }
                Some((result, at)) = load_poller.next() => {
                    self.updater.push(Change::Load(result, at), &self.model);
                    false
                }
                () = self.searcher.progressed() => {
                    has_search_progressed = true;
                    false
                }
                _ = clock.tick() => {
                    self.updater.push(Change::Tick(now_ms()), &self.model);
                    false
                }
            };

            self.sync_with_model(&results_tx);
            publish_change(&wanted_part, self.model.ui.screen.needs());
            if publish_change(&interval, self.model.interval())
                && let Some(recording) = self.recording
            {
                recording.set_interval(self.model.interval());
            }
        }
        Ok(())
    }

    fn on_result(&mut self, event: Event) {
        if let Event::Executed(operation, at, result) = &event {
            let outcome = outcome_event(operation, *at, result);
            if let Some(recording) = self.recording {
                recording.record_outcome(outcome.clone());
            }
            self.updater.push(Change::Event(outcome), &self.model);
        }
        apply_event(&mut self.model, event);
    }

    /// Replaces the cluster state, and updates what depends on it.
    fn show_cluster(&mut self, cluster: ClusterState) {
        // Even freeing the state of a large cluster takes a while.
        let previous = std::mem::replace(&mut self.model.cluster, cluster);
        drop(logbus_tasks::spawn_blocking(move || drop(previous)));

        if !self.model.ui.frozen || self.model.trends.last_slot.is_none() {
            apply_event(&mut self.model, Event::Sample);
            navigation::refresh(&mut self.model);
        }
    }

    fn draw(&mut self, terminal: &mut TerminalGuard, theme: &Theme) -> io::Result<()> {
        let operator = &self.tasks.operator;
        let opened = match &self.model.ui.open {
            Some(Open::Problem(id)) => problems::find(&self.model, id),
            _ => None,
        };
        let banner = operator.banner(self.model.cluster.problems(), opened);
        let live = Live {
            color: operator.color(),
            is_read_only: operator.is_read_only(),
            search: self.searcher.progress(),
            banner: &banner,
        };

        let mut rows = 0;
        terminal.0.draw(|frame| rows = draw_live(&self.model, live, theme, frame.area(), frame.buffer_mut()))?;
        apply_event(&mut self.model, Event::Drawn(rows));
        Ok(())
    }

    fn on_input(&mut self, input: Input) {
        match input {
            Input::Key(key) => self.on_key(key),
            // The next frame has the new size.
            Input::Resize => {}
        }
    }

    fn on_key(&mut self, key: Key) {
        if let Some(request) = export::requested(&self.model, key) {
            let operator = Arc::clone(&self.tasks.operator);
            self.exports.spawn(async move { Export::run(request?, &*operator).await });
        }

        let had_quit = self.model.quit;
        apply_event(&mut self.model, Event::Key(key));

        // The model quits to switch profiles, and the caller then starts `top` again.
        let is_switching = !had_quit && self.model.quit && action(key, false) == Some(Action::NextProfile);
        if is_switching && let Err(reason) = self.tasks.operator.select_next_profile() {
            self.model.quit = false;
            notify(&mut self.model, reason, true);
        }
    }

    /// Starts the work that the model requests, and updates what no event reports.
    fn sync_with_model(&mut self, results: &mpsc::UnboundedSender<Event>) {
        if self.recording.is_some_and(RecordingWriter::has_failed) {
            self.model.recording = Some(RecordingState::Failed);
        }

        self.searcher.sync(&mut self.model, self.source);
        for effect in std::mem::take(&mut self.model.effects) {
            self.tasks.spawn(effect, self.source, results.clone());
        }
    }

    /// Sets the clipboard between two frames, and reports the outcome in the footer.
    fn show_export(&mut self, outcome: Result<Exported, String>) -> io::Result<()> {
        match outcome {
            Ok(Exported { message, clipboard }) => {
                if let Some(text) = clipboard {
                    export::set_clipboard(&text)?;
                }
                notify(&mut self.model, message, false);
            }
            Err(message) => notify(&mut self.model, message, true),
        }
        Ok(())
    }
}

/// Notifies the receivers if the value has changed, and returns whether it has.
fn publish_change<T: Copy + PartialEq>(sender: &watch::Sender<T>, value: T) -> bool {
    sender.send_if_modified(|current| std::mem::replace(current, value) != value)
}
