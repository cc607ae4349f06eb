//! The only writer of the model. It is pure: it uses no clock, terminal or network, and all input arrives as an
//! [`Event`].

use std::time::Duration;

use super::dialog::{self, Dialog, edit};
use super::keys::{Action, action};
use super::model::{Focus, Model, Open, Screen};
use super::operations::{Operation, OperationResult, Preview};
use super::prompt::Prompt;
use super::trends::{RecordCounts, TrafficRequest};
use super::{menu, navigation, position, problems, replay, rows, search, sort_keys};
use logbus_watch::ClusterSnapshot;
use logbus_watch::details::{DetailsRequest, DetailsResponse, Setting};
use logbus_watch::polling::Observation;

/// An input to [`update`].
#[derive(Clone)]
pub(crate) enum Event {
    /// A key was pressed.
    Key(Key),
    /// A poller delivered a result.
    #[cfg(test)]
    Observed(Box<Observation>),
    /// The cluster state has changed since the last frame, so the cursor and the charts follow it.
    Sample,
    /// The current time, in milliseconds since the epoch. It ages the data even when no responses arrive.
    Tick(i64),
    /// A details request completed or failed.
    DetailsLoaded(DetailsRequest, Result<DetailsResponse, String>),
    /// All configs of a topic were read, or could not be.
    ConfigsLoaded(String, Result<Vec<Setting>, String>),
    /// The records of the last minutes were counted.
    RecordsCounted {
        /// The bounds of the intervals.
        times: Vec<i64>,
        /// The counts.
        counts: RecordCounts,
        /// Whether they cover all topics.
        is_whole_cluster: bool,
    },
    /// The preview of an operation completed or failed.
    Previewed(Operation, OperationResult<Preview>),
    /// An operation completed or failed at the given time.
    Executed(Operation, i64, OperationResult<Vec<String>>),
    /// A seek in a recording completed or failed.
    Replayed(Box<ClusterSnapshot>, Result<(), String>),
    /// A frame was drawn with this many rows in its table.
    Drawn(usize),
}

#[cfg(test)]
impl Event {
    /// Returns the event for a poll of one part.
    pub fn polled(poll: logbus_watch::parts::Poll) -> Event {
        Event::Observed(Box::new(Observation::Part(Box::new(poll))))
    }
}

/// I/O that the model requests. The result arrives as an [`Event`].
#[derive(Clone, Debug)]
pub(crate) enum Effect {
    /// Sends a details request.
    LoadDetails(DetailsRequest),
    /// Reads all configs of a topic.
    LoadConfigs(String),
    /// Counts the records of the last minutes.
    CountRecords {
        /// The partitions and times.
        request: TrafficRequest,
        /// Whether it covers all topics.
        is_whole_cluster: bool,
    },
    /// Previews an operation.
    Preview(Operation),
    /// Executes an operation exactly as previewed.
    Execute(Box<Preview>),
    /// Seeks to a typed time, which the model resolves.
    GoToTime(String),
    /// Seeks to a time in the recording, in milliseconds since the epoch.
    Seek(i64),
}

/// A key, independent of any terminal crate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    /// A character.
    Char(char),
    /// Ctrl-C.
    Interrupt,
    /// Enter.
    Enter,
    /// Escape.
    Esc,
    /// Backspace.
    Backspace,
    /// Tab.
    Tab,
    /// Shift-Tab.
    BackTab,
    /// Arrow up.
    Up,
    /// Arrow down.
    Down,
    /// Arrow left.
    Left,
    /// Arrow right.
    Right,
    /// Page up.
    PageUp,
    /// Page down.
    PageDown,
    /// Home.
    Home,
    /// End.
    End,
}

const MIN_INTERVAL: Duration = Duration::from_millis(250);
const MAX_INTERVAL: Duration = Duration::from_secs(60);

/// Applies `event` and returns the new model.
#[must_use]
pub(crate) fn update(mut model: Model, event: Event) -> Model {
    apply_event(&mut model, event);
    model
}

/// Returns whether a key takes effect although an outcome is shown. An undo is most often wanted just then.
fn passes_outcome(model: &Model, key: Key) -> bool {
    matches!(model.dialog, Some(Dialog::Outcome { .. }))
        && matches!(action(key, model.replay.is_some()), Some(Action::Undo | Action::Incidents))
}

pub(super) fn apply_event(model: &mut Model, event: Event) {
    match event {
        Event::Key(Key::Interrupt) => model.quit = true,
        Event::Key(key) if model.dialog.is_some() && !passes_outcome(model, key) => {
            let (dialog, effect) = model.dialog.take().map_or((None, None), |dialog| dialog::press(dialog, key));
            model.dialog = dialog;
            match effect {
                Some(Effect::LoadDetails(DetailsRequest::Records(reading))) => position::go_to_number(model, reading),
                Some(Effect::GoToTime(time)) if model.replay.is_none() => search::start_at_time(model, &time),
                Some(Effect::GoToTime(text)) => replay::seek_to_text(model, &text),
                effect => model.effects.extend(effect),
            }
        }
        Event::Key(key) if model.ui.editing_filter => edit_filter(model, key),
        Event::Key(key) if model.ui.help => leave_help(model, key),
        Event::Key(key) => {
            if let Some(action) = action(key, model.replay.is_some()) {
                model.dialog = None;
                handle_action(model, action);
            }
        }
        #[cfg(test)]
        Event::Observed(observation) => observe(model, *observation),
        Event::Sample => {
            sync_cursor(model);
            sample(model);
        }
        Event::Tick(now) if !model.ui.frozen => {
            model.cluster.now = model.cluster.now.max(now);
            navigation::refresh(model);
        }
        Event::Tick(_) => {}
        Event::DetailsLoaded(request, response) => navigation::on_details(model, &request, response),
        Event::ConfigsLoaded(topic, configs) if model.ui.open == Some(Open::Configs(topic.clone())) => {
            model.configs = Some(configs);
        }
        Event::ConfigsLoaded(..) => {}
        Event::RecordsCounted { times, counts, is_whole_cluster } => {
            model.trends.add_earlier_traffic(&times, &counts, is_whole_cluster);
        }
        Event::Previewed(operation, result) => dialog::show_preview(model, operation, result),
        Event::Executed(operation, at, result) => {
            dialog::show_outcome(model, operation, at, result);
            navigation::reload(model);
        }
        Event::Replayed(snapshot, read) => replay::shown(model, *snapshot, read),
        Event::Drawn(rows) => model.ui.page = rows.max(1),
    }
}

/// Adds the current values to the charts, and requests the earlier traffic that those on screen lack.
fn sample(model: &mut Model) {
    model.trends.sample(&model.cluster);
    if model.replay.is_some() {
        return;
    }

    let open_topic = if let Some(Open::Topic(topic)) = &model.ui.open { Some(topic.as_str()) } else { None };
    for topic in [None].into_iter().chain(open_topic.map(Some)) {
        if let Some(request) = model.trends.request_earlier_traffic(&model.cluster, topic) {
            model.effects.push(Effect::CountRecords { request, is_whole_cluster: topic.is_none() });
        }
    }
}

/// Returns whether a frozen screen leaves out a result. It takes only the parts that it has none of, and the connectors.
pub(super) fn is_frozen_out(model: &Model, observation: &Observation) -> bool {
    let is_shown = match observation {
        Observation::Part(poll) => model.cluster.seen.last(poll.part).is_some(),
        Observation::Connectors { .. } => false,
        Observation::Inventory { .. } | Observation::Survey(_) => true,
    };
    model.ui.frozen && is_shown
}

/// Applies the result of a poller, unless the screen is frozen.
pub(super) fn observe(model: &mut Model, observation: Observation) {
    if is_frozen_out(model, &observation) {
        return;
    }

    observation.apply_to(&mut model.cluster);
}

/// Updates the cursor after the cluster state has changed.
pub(super) fn sync_cursor(model: &mut Model) {
    // The selected row may have moved, so look up its index by key. A cursor that was never moved stays on the first
    // row.
    if model.ui.cursor[model.ui.screen.index()].key.is_some() {
        move_cursor(model, |index, _| index);
    }
}

fn edit_filter(model: &mut Model, key: Key) {
    let ui = &mut model.ui;
    match key {
        Key::Enter | Key::Down | Key::Up => ui.editing_filter = false,
        Key::Esc => {
            ui.editing_filter = false;
            ui.filter.clear();
        }
        key => edit(&mut ui.filter, key),
    }
}

/// Closes the help page on any key. Tab keys and quit keys also take effect.
fn leave_help(model: &mut Model, key: Key) {
    model.ui.help = false;
    if let Some(wanted @ (Action::Show(_) | Action::Clients | Action::Quit)) = action(key, model.replay.is_some()) {
        handle_action(model, wanted);
    }
}

fn handle_action(model: &mut Model, action: Action) {
    if replay::handle_action(model, action) {
        return;
    }
    if matches!(action, Action::Open | Action::Back | Action::Records | Action::Follow | Action::FromOffset) {
        // The footer shows the keys of the next view.
        model.notice = None;
    }
    let ui = &mut model.ui;
    let at = ui.screen.index();
    match action {
        Action::Show(screen) => switch_tab(model, screen),
        Action::NextScreen => switch_tab(model, Screen::ALL[(at + 1) % Screen::ALL.len()]),
        Action::PreviousScreen => switch_tab(model, Screen::ALL[(at + Screen::ALL.len() - 1) % Screen::ALL.len()]),
        Action::Down => move_selection(model, |i, _| i.saturating_add(1)),
        Action::Up => move_selection(model, |i, _| i.saturating_sub(1)),
        Action::PageDown => move_selection(model, |i, page| i.saturating_add(page)),
        Action::PageUp => move_selection(model, |i, page| i.saturating_sub(page)),
        Action::First => move_selection(model, |_, _| 0),
        Action::Last => move_selection(model, |_, _| usize::MAX),
        Action::Open => navigation::enter(model),
        Action::Back => navigation::back(model),
        Action::Clients => navigation::clients(model),
        Action::Records => navigation::records(model),
        Action::FromOffset => navigation::prompt_offset(model),
        Action::Search => search::prompt(model),
        Action::Follow => search::toggle_follow(model),
        // The event loop runs these, because they leave the model as it is.
        Action::Copy | Action::Save => {}
        Action::OpenMenu => menu::open(model),
        Action::Incidents if model.offers.incidents.is_empty() => {}
        Action::Incidents => {
            // That is where the incident will show.
            switch_tab(model, Screen::Overview);
            menu::open_incidents(model);
        }
        Action::Fix => problems::fix(model),
        Action::Undo => dialog::open_preview(model, Operation::Undo),
        Action::NewTopic => dialog::open_form(model, Prompt::TopicName, String::new()),
        Action::Configs => navigation::configs(model),
        Action::EditFilter => {
            ui.editing_filter = true;
            // The filter of the overview applies to its tables.
            if ui.screen == Screen::Overview && ui.open.is_none() {
                ui.focus = Focus::Groups;
            }
        }
        Action::NextSort => {
            let (columns, ..) = sort_keys::current_sort(model);
            let sort = &mut model.ui.sort[at];
            sort.column = (sort.column + 1) % columns;
            sort.reversed = false;
        }
        Action::ReverseSort => ui.sort[at].reversed = !ui.sort[at].reversed,
        Action::ToggleProblemsOnly => ui.problems_only = !ui.problems_only,
        Action::ToggleFreeze => ui.frozen = !ui.frozen,
        Action::Slower => model.ui.interval = Some((model.interval() * 2).min(MAX_INTERVAL)),
        Action::Faster => model.ui.interval = Some((model.interval() / 2).max(MIN_INTERVAL)),
        Action::ToggleHelp => ui.help = true,
        // These apply only to recordings.
        Action::Step(_) | Action::Minutes(_) | Action::NextEvent | Action::PreviousEvent | Action::SeekToTime => {}
        // The event loop asks the operator for the next profile.
        Action::Quit | Action::NextProfile => model.quit = true,
    }
}

fn switch_tab(model: &mut Model, screen: Screen) {
    let ui = &mut model.ui;

    // The filter of a detail view ends with it.
    let mut previous = ui.screen;
    if let Some(place) = ui.trail.drain(..).next() {
        previous = place.screen;
        ui.filter = place.filter;
    }
    ui.screen = screen;
    ui.open = None;
    ui.focus = Focus::Problem { index: 0, id: None };

    if screen != previous && !model.ui.filter.is_empty() {
        let applies = previous.has_names() && screen.has_names() && !rows::keys(model).is_empty();
        if !applies {
            model.ui.filter.clear();
        }
    }
    navigation::request_details(model);
}

/// Moves the cursor as the user requests.
fn move_selection(model: &mut Model, to: impl FnOnce(usize, usize) -> usize) {
    if model.ui.screen == Screen::Overview && model.ui.open.is_none() {
        problems::move_in_overview(model, to);
    } else {
        move_cursor(model, to);
    }
}

/// Moves the cursor of the current tab. `to` receives the current index and the page height.
pub(super) fn move_cursor(model: &mut Model, to: impl FnOnce(usize, usize) -> usize) {
    let keys = rows::keys(model);
    let page = model.ui.page;
    let cursor = &mut model.ui.cursor[model.ui.screen.index()];
    let here = cursor.key.as_ref().and_then(|key| keys.iter().position(|k| k == key)).unwrap_or(cursor.index);
    cursor.index = to(here, page).min(keys.len().saturating_sub(1));
    cursor.key = keys.get(cursor.index).cloned();
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_watch::parts::{Groups, Part, PartData, Poll};
    use logbus_watch::samples::{GroupSample, TopicSample};

    fn polled(part: Part, at: i64, response: Result<PartData, String>) -> Event {
        Event::polled(Poll::new(part, at, at, response))
    }

    fn topics(names: &[&str]) -> Event {
        let topic = |name: &&str| TopicSample { name: (*name).into(), ..Default::default() };
        polled(Part::Partitions, 1_000, Ok(PartData::Partitions(names.iter().map(topic).collect())))
    }

    fn groups(names: &[&str]) -> Event {
        let group = |name: &&str| GroupSample { id: (*name).into(), ..Default::default() };
        let groups = names.iter().map(group).collect();
        polled(Part::Groups, 1_000, Ok(PartData::Groups(Groups { groups, ..Default::default() })))
    }

    fn after(events: Vec<Event>) -> Model {
        events.into_iter().fold(Model::default(), update)
    }

    fn press(model: Model, keys: &str) -> Model {
        keys.chars().fold(model, |m, c| update(m, Event::Key(Key::Char(c))))
    }

    fn selected(model: &Model) -> Option<&str> {
        model.ui.cursor[model.ui.screen.index()].key.as_deref()
    }

    #[test]
    fn number_keys_select_a_tab_and_arrows_wrap_around() {
        assert_eq!(press(Model::default(), "4").ui.screen, Screen::Groups);
        let m = update(press(Model::default(), "9"), Event::Key(Key::Right));
        assert_eq!(m.ui.screen, Screen::Overview);
        assert_eq!(update(m, Event::Key(Key::Left)).ui.screen, Screen::Transactions);
    }

    #[test]
    fn the_cursor_stays_on_its_row_when_rows_come_and_go() {
        let m = press(after(vec![topics(&["b", "c", "d"])]), "2jj");
        assert_eq!(selected(&m), Some("d"));
        let m = update(update(m, topics(&["a", "b", "c", "d"])), Event::Sample);
        assert_eq!(selected(&m), Some("d"));
        let m = update(update(m, topics(&["a", "b"])), Event::Sample);
        assert_eq!(selected(&m), Some("b"), "the nearest row replaces a deleted one");
        assert_eq!(selected(&press(m, "jjjj")), Some("b"), "the cursor stops at the last row");
    }

    #[test]
    fn slash_filters_and_escape_clears_the_filter() {
        let m = press(after(vec![topics(&["orders", "clicks"])]), "2/ord");
        assert_eq!(rows::keys(&m), ["orders"]);
        let m = update(m, Event::Key(Key::Enter));
        assert!(!m.ui.editing_filter);
        assert_eq!(rows::keys(&update(m, Event::Key(Key::Esc))).len(), 2);
    }

    #[test]
    fn a_filter_follows_to_a_tab_in_which_it_matches() {
        let m = after(vec![topics(&["pay.in", "clicks"]), groups(&["audit", "pay-out"])]);
        let filtered = |text: &str| update(press(m.clone(), &format!("2/{text}")), Event::Key(Key::Enter));

        assert_eq!(rows::keys(&press(filtered("pay"), "4")), ["pay-out"]);
        assert_eq!(rows::keys(&press(filtered("clicks"), "4")), ["audit", "pay-out"]);
        assert_eq!(press(filtered("pay"), "5").ui.filter, "");

        let opened = update(filtered("pay"), Event::Key(Key::Enter));
        assert_eq!(press(opened, "4").ui.filter, "pay");
    }

    #[test]
    fn q_is_text_in_the_filter_and_ctrl_c_always_quits() {
        let m = press(Model::default(), "/q");
        assert!(!m.quit);
        assert!(update(m, Event::Key(Key::Interrupt)).quit);
        assert!(press(Model::default(), "q").quit);
    }

    #[test]
    fn enter_opens_a_topic_and_a_group_and_escape_comes_back() {
        let m = update(press(after(vec![topics(&["orders"]), groups(&["g1", "g2"])]), "2"), Event::Key(Key::Enter));
        assert_eq!((m.ui.screen, m.ui.open.clone()), (Screen::Partitions, Some(Open::Topic("orders".into()))));
        assert_eq!(update(m.clone(), Event::Key(Key::Esc)).ui.screen, Screen::Topics);
        let m = update(press(m, "4j"), Event::Key(Key::Enter));
        assert_eq!(m.ui.group(), Some("g2"));
        let m = update(m, Event::Key(Key::Esc));
        assert_eq!((m.ui.group(), selected(&m)), (None, Some("g2")));
    }

    #[test]
    fn s_cycles_the_sort_column_and_shift_s_reverses() {
        let m = press(after(vec![topics(&["a", "b"])]), "2S");
        assert_eq!(rows::keys(&m), ["b", "a"]);
        let (columns, ..) = sort_keys::current_sort(&m);
        let m = press(m, &"s".repeat(columns));
        assert_eq!(rows::keys(&m), ["a", "b"]);
    }

    #[test]
    fn a_frozen_screen_keeps_its_rows_and_its_time() {
        let m = press(after(vec![topics(&["a"])]), "f");
        let m = update(update(m, topics(&["b"])), Event::Tick(9_000));
        assert_eq!((m.cluster.snapshot.topics[0].name.as_str(), m.cluster.now), ("a", 1_000));
        let m = update(press(m, "f"), Event::Tick(9_000));
        assert_eq!(m.cluster.now, 9_000);
    }

    #[test]
    fn failed_poll_keeps_old_data_and_records_the_time() {
        let m = after(vec![topics(&["a"]), polled(Part::Partitions, 2_000, Err("no broker responds".into()))]);
        assert_eq!(m.cluster.snapshot.topics.len(), 1);
        assert_eq!(m.cluster.seen.failing(Part::Partitions).map(|since| since.at), Some(2_000));
        assert!(!m.cluster.seen.is_fresh(
            Part::Partitions,
            update(m.clone(), Event::Tick(60_000)).cluster.now,
            m.cluster.interval
        ));
    }

    #[test]
    fn the_interval_is_bounded_at_both_ends() {
        assert_eq!(press(Model::default(), &"+".repeat(20)).interval(), MAX_INTERVAL);
        assert_eq!(press(Model::default(), &"-".repeat(20)).interval(), MIN_INTERVAL);
    }

    #[test]
    fn any_key_closes_the_help_page() {
        let m = press(Model::default(), "?");
        assert!(m.ui.help);
        assert!(!press(m.clone(), "x").ui.help);
        let m = press(m, "3");
        assert_eq!((m.ui.help, m.ui.screen), (false, Screen::Partitions));
    }
}
