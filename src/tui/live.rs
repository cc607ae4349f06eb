//! The event loop of the live screen. It owns the clock and the pollers.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior, sleep_until};

use super::export::{self, Export, Exported};
use super::keys::{Action, action};
use super::load::{self, LoadPoller};
use super::model::{Model, Open, RecordingState};
use super::operator::Operator;
use super::options::{Options, TopError};
use super::problems;
use super::record::RecordingWriter;
use super::replay::notify;
use super::search::Searcher;
use super::tasks::Tasks;
use super::terminal::{Input, TerminalGuard, spawn_input_reader, stop_signal};
use super::update::{Event, Key, apply_event, is_frozen_out, observe};
use super::view::{Live, Theme, draw_live};
use logbus_tasks::JoinSet;
use logbus_watch::load::LoadResult;
use logbus_watch::poller::{Source, now_ms};
use logbus_watch::polling::{Observation, Observer};

/// Minimum time between redraws for poll results. User input redraws immediately.
const REDRAW_INTERVAL: Duration = Duration::from_millis(500);

/// When the screen needs to be drawn again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Redraw {
    No,
    AfterInterval,
    Now,
}

/// A change of the cluster state that waits for the next regular frame.
enum Pending {
    Observation(Box<Observation>),
    Load(LoadResult, i64),
    Tick(i64),
}

fn is_from_same_poller(a: &Observation, b: &Observation) -> bool {
    match (a, b) {
        (Observation::Part(a), Observation::Part(b)) => a.part == b.part,
        _ => std::mem::discriminant(a) == std::mem::discriminant(b),
    }
}

pub(super) struct EventLoop<'a, S, O> {
    source: &'a Arc<S>,
    model: Model,
    tasks: &'a mut Tasks<O>,
    recording: Option<&'a RecordingWriter>,
    /// The latest result of each poller while the screen is frozen. Without them, it would be stale when it is unfrozen.
    deferred: Vec<Observation>,
    /// Each change discards the cluster's summary. Collecting them lets the frame for a key reuse it.
    pending: VecDeque<Pending>,
    /// Whether the cluster state has changed since the last frame.
    has_changed: bool,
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
            deferred: Vec::new(),
            pending: VecDeque::new(),
            has_changed: false,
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

        let (interval, interval_rx) = watch::channel(self.model.cluster.interval);
        let (wanted_part, wanted_part_rx) = watch::channel(self.model.ui.screen.needs());
        // A recording covers every tab.
        let wanted = self.recording.is_none().then_some(&wanted_part_rx);
        let mut observer = Observer::start(self.source, &interval_rx, wanted);
        let mut load_poller = LoadPoller::new(self.source.load_source());

        // Data must go stale on screen even when no responses arrive.
        let mut clock = tokio::time::interval(Duration::from_secs(1));
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut redraw = Redraw::Now;
        let mut next_frame = Instant::now();

        while !self.model.quit {
            load_poller.sync(&self.model);

            let is_due = redraw == Redraw::AfterInterval && Instant::now() >= next_frame;
            // A poll of a large cluster takes a while to apply, so a key goes ahead of the remaining ones.
            while is_due
                && inputs.is_empty()
                && let Some(change) = self.pending.pop_front()
            {
                self.apply(change);
            }

            let is_regular_frame = is_due && inputs.is_empty();
            if is_regular_frame {
                next_frame = Instant::now() + REDRAW_INTERVAL;
            }
            if is_regular_frame || redraw == Redraw::Now {
                self.follow_cluster();
                self.sync_with_model(&results_tx);
                self.draw(terminal, &theme)?;
                redraw = if self.pending.is_empty() { Redraw::No } else { Redraw::AfterInterval };
            }

            let needed = tokio::select! {
                // Keys first: the user notices a late key, but not a late sample.
                biased;
                () = &mut stop => break,
                Some(input) = inputs.recv() => {
                    self.on_input(input);
                    // Draw once for all the keys of a paste.
                    while let Ok(input) = inputs.try_recv() {
                        self.on_input(input);
                    }
                    Redraw::Now
                }
                Some(event) = results.recv() => {
                    if let Some(recording) = self.recording {
                        recording.record_outcome(&event);
                    }
                    apply_event(&mut self.model, event);
                    Redraw::Now
                }
                Some(Ok(outcome)) = self.exports.join_next() => {
                    self.show_export(outcome)?;
                    Redraw::Now
                }
                Some(observation) = observer.next() => {
                    if let Some(recording) = self.recording {
                        recording.record(observation.clone());
                    }
                    self.pending.push_back(Pending::Observation(Box::new(observation)));
                    Redraw::AfterInterval
                }
                Some((result, at)) = load_poller.next() => {
                    self.pending.push_back(Pending::Load(result, at));
                    Redraw::AfterInterval
                }
                () = self.searcher.progressed() => Redraw::AfterInterval,
                _ = clock.tick() => {
                    self.pending.push_back(Pending::Tick(now_ms()));
                    Redraw::AfterInterval
                }
                () = sleep_until(next_frame), if redraw == Redraw::AfterInterval => Redraw::No,
            };
            redraw = redraw.max(needed);

            self.sync_with_model(&results_tx);
            publish_change(&wanted_part, self.model.ui.screen.needs());
            if publish_change(&interval, self.model.cluster.interval)
                && let Some(recording) = self.recording
            {
                recording.set_interval(self.model.cluster.interval);
            }
        }
        Ok(())
    }

    fn apply(&mut self, change: Pending) {
        match change {
            Pending::Observation(observation) => self.on_observation(*observation),
            Pending::Load(result, at) => load::apply(&mut self.model, result, at),
            Pending::Tick(now) => {
                apply_event(&mut self.model, Event::Tick(now));
                self.has_changed = true;
            }
        }
    }

    /// Updates what depends on the cluster state, once for each frame and not for each poll.
    fn follow_cluster(&mut self) {
        if !std::mem::take(&mut self.has_changed) || self.model.ui.frozen && self.model.trends.last_slot.is_some() {
            return;
        }
        self.model.cluster.take_plans(self.source.plans());
        apply_event(&mut self.model, Event::Sample);

        let operator = &self.tasks.operator;
        let problems = self.model.cluster.problems().iter();
        self.model.offers.fixes =
            problems.filter_map(|problem| Some((problem.id.clone(), operator.fix(problem)?))).collect();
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

    fn on_observation(&mut self, observation: Observation) {
        if is_frozen_out(&self.model, &observation) {
            self.deferred.retain(|earlier| !is_from_same_poller(earlier, &observation));
            self.deferred.push(observation);
        } else {
            observe(&mut self.model, observation);
            self.has_changed = true;
        }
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
        if !self.model.ui.frozen {
            for observation in std::mem::take(&mut self.deferred) {
                self.on_observation(observation);
            }
        }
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
