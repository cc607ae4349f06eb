//! Navigation into and out of detail views, and the requests for their data. Pure, like everything that `update` calls.

use super::dialog::Dialog;
use super::model::{Cursor, Details, Model, Open, Place, Screen, Sort};
use super::prompt::Prompt;
use super::text::split_by_width;
use super::update::{Effect, move_cursor};
use super::{json, problems, replay, rows};
use logbus_findings::Subject;
use logbus_model::visible_line;
use logbus_ops::health::Level;
use logbus_watch::details::{DetailsRequest, DetailsResponse, MAX_VALUE_BYTES, ReadRecord, Reading};
use logbus_watch::format;

/// Refresh interval of a detail view. Records are not refreshed.
const REFRESH_MS: i64 = 10_000;
/// Width of a line of a record, chosen to fit an 80-column screen.
const RECORD_LINE_WIDTH: usize = 77;

/// Returns the key of the selected row.
fn selected_key(model: &mut Model) -> Option<String> {
    move_cursor(model, |index, _| index);
    model.ui.cursor[model.ui.screen.index()].key.clone()
}

/// Opens the selected row.
pub(super) fn enter(model: &mut Model) {
    if let Some(index) = problems::selected_index(model) {
        let id = model.cluster.problems()[index].id.clone();
        return open(model, Screen::Overview, Open::Problem(id));
    }
    if let Some(subject) = problems::current_subject(model) {
        problems::open_subject(model, subject);
        return;
    }

    let Some(key) = selected_key(model) else { return };
    match (model.ui.open.clone(), model.ui.screen) {
        (Some(Open::Records(reading)), screen) => open(model, screen, Open::Record(reading, key)),
        (Some(Open::Configs(topic)), _) => edit_config(model, topic, key),
        (Some(Open::Topic(_)), _) | (None, Screen::Partitions) => records(model),
        (None, Screen::Overview | Screen::Groups) => open(model, Screen::Groups, Open::Group(key)),
        (None, Screen::Topics) => open(model, Screen::Partitions, Open::Topic(key)),
        (None, Screen::Brokers) if let Ok(id) = key.parse() => open(model, Screen::Brokers, Open::Broker(id)),
        _ => {}
    }
}

/// Opens a detail view. In a group with a problem, the cursor starts at the partition that has it.
pub(super) fn open(model: &mut Model, screen: Screen, open: Open) {
    navigate(model, screen, open);
    if let Some(key) = problem_partition(model) {
        model.ui.cursor[screen.index()].key = Some(key);
        move_cursor(model, |index, _| index);
    }
}

/// Opens all configs of the topic that is open or under the cursor.
pub(super) fn configs(model: &mut Model) {
    let topic = match (model.ui.open.clone(), model.ui.screen) {
        (Some(Open::Configs(_)), _) => return enter(model),
        (Some(Open::Topic(topic)), _) => Some(topic),
        (None, Screen::Topics) => selected_key(model),
        (None, Screen::Partitions) => selected_key(model).and_then(|key| Some(key.rsplit_once('-')?.0.to_owned())),
        _ => match problems::current_subject(model) {
            Some(Subject::Topic(topic) | Subject::Partition(topic, _)) => Some(topic),
            _ => None,
        },
    };

    match topic {
        Some(topic) => navigate(model, Screen::Topics, Open::Configs(topic)),
        None => replay::notify(model, "no topic is selected: 2 lists them".to_owned(), true),
    }
}

/// Prompts for the value of a config, starting from the current one.
fn edit_config(model: &mut Model, topic: String, name: String) {
    let value = rows::settings(model).into_iter().find(|config| config.name == name).and_then(|config| config.value);
    super::dialog::open_form(model, Prompt::ConfigValue { topic, name }, value.unwrap_or_default());
}

/// Opens the list of clients.
pub(super) fn clients(model: &mut Model) {
    if model.replay.is_some() {
        return replay::reject_live_action(model);
    }
    if model.ui.open != Some(Open::Clients) {
        navigate(model, Screen::Brokers, Open::Clients);
    }
}

/// Returns the key of the partition that causes the open group's problem.
fn problem_partition(model: &Model) -> Option<String> {
    let id = model.ui.group()?;
    let verdict = model.cluster.group_verdict(model.cluster.snapshot.groups.iter().find(|group| group.id == id)?);
    let (topic, partition) = verdict.worst.as_ref().filter(|_| verdict.level() <= Level::Warn)?;
    Some(format!("{topic}-{partition}"))
}

/// Opens the records of the topic or partition under the cursor: the last ones, or for a group that lags, those from
/// its committed offset on, because the first of them is the one that a stuck consumer cannot get past.
pub(super) fn records(model: &mut Model) {
    if model.replay.is_some() {
        return replay::reject_live_action(model);
    }
    if let Some(subject) = problems::current_subject(model) {
        let has_records = matches!(subject, Subject::Group(_) | Subject::Topic(_) | Subject::Partition(..));
        if !has_records || !problems::open_subject(model, subject) {
            return;
        }
    }

    let Some(key) = selected_key(model) else { return };
    let partition = || {
        let (topic, partition) = key.rsplit_once('-')?;
        Some(Reading { topic: topic.to_owned(), partition: Some(partition.parse().ok()?), from: None })
    };
    let reading = match (&model.ui.open, model.ui.screen) {
        (Some(Open::Group(_)), _) => partition().map(|reading| Reading { from: first_unread(model, &key), ..reading }),
        (Some(Open::Topic(_)), _) | (None, Screen::Partitions) => partition(),
        (None, Screen::Topics) => Some(Reading { topic: key, partition: None, from: None }),
        _ => None,
    };
    if let Some(reading) = reading {
        navigate(model, model.ui.screen, Open::Records(reading.clone()));
        read(model, reading);
    }
}

/// Returns the offset that the open group reads next in the row with this key, unless it has read everything.
fn first_unread(model: &Model, key: &str) -> Option<i64> {
    let row = rows::offsets(model).into_iter().find(|row| rows::key_of(row) == key)?;
    match row.lag {
        Some(0) => None,
        // Offsets below the log start are read from the log start.
        Some(_) => Some(row.committed.unwrap_or(0)),
        None => row.committed,
    }
}

/// Prompts for the offset or the time to read records from.
pub(super) fn prompt_offset(model: &mut Model) {
    if let Some(Open::Records(reading)) = &model.ui.open {
        model.dialog = Some(Dialog::Prompt(Prompt::Position(reading.clone()), String::new()));
    }
}

/// Reads records from another position in the same log.
pub(super) fn read(model: &mut Model, reading: Reading) {
    let at = model.ui.screen.index();
    // Records read from an offset are shown in log order.
    model.ui.sort[at] = Sort { column: usize::from(reading.from.is_some()), reversed: false };
    model.ui.cursor[at] = Cursor::default();
    if super::search::is_search(model) {
        model.ui.filter.clear();
    }
    model.ui.open = Some(Open::Records(reading));
    request_details(model);
}

fn navigate(model: &mut Model, screen: Screen, open: Open) {
    let ui = &mut model.ui;
    let at = ui.screen.index();
    // Other detail views have no rows with problems, so the filter would hide everything.
    let keeps_problems_only = matches!(open, Open::Clients | Open::Group(_) | Open::Topic(_));
    let problems_only = ui.problems_only;
    ui.problems_only &= keeps_problems_only;
    let place = Place {
        screen: ui.screen,
        open: ui.open.replace(open),
        filter: std::mem::take(&mut ui.filter),
        problems_only,
        cursor: ui.cursor[at].clone(),
        sort: ui.sort[at],
    };
    ui.trail.push(place);
    ui.screen = screen;
    ui.cursor[screen.index()] = Cursor::default();
    ui.sort[screen.index()] = Sort { column: 0, reversed: false };
    request_details(model);
}

/// Clears the filter if there is one, and otherwise returns to the previous view.
pub(super) fn back(model: &mut Model) {
    let ui = &mut model.ui;
    if !ui.filter.is_empty() {
        ui.filter.clear();
    } else if let Some(place) = ui.trail.pop() {
        let at = place.screen.index();
        (ui.cursor[at], ui.sort[at]) = (place.cursor, place.sort);
        (ui.screen, ui.open, ui.filter, ui.problems_only) =
            (place.screen, place.open, place.filter, place.problems_only);
        request_details(model);
    } else {
        ui.problems_only = false;
    }
}

/// Requests the data of the open view, unless it is already requested.
pub(super) fn request_details(model: &mut Model) {
    let request = match &model.ui.open {
        Some(Open::Clients | Open::Group(_)) | None => return model.details = None,
        Some(Open::Configs(topic)) => {
            model.effects.push(Effect::LoadConfigs(topic.clone()));
            model.configs = None;
            return model.details = None;
        }
        Some(Open::Problem(id)) => match problems::blocking_record(model, id) {
            Some(reading) => DetailsRequest::Records(reading),
            None => return model.details = None,
        },
        Some(Open::Broker(id)) => DetailsRequest::Broker(*id),
        Some(Open::Topic(topic)) => DetailsRequest::Topic(topic.clone()),
        Some(Open::Records(reading) | Open::Record(reading, _)) => DetailsRequest::Records(reading.clone()),
    };
    if model.details.as_ref().is_none_or(|details| details.request != request) {
        model.details = Some(Details { request: request.clone(), requested_at: model.cluster.now, response: None });
        model.effects.push(Effect::LoadDetails(request));
    }
}

/// Reads the configs on screen again, after an operation that may have changed them.
pub(super) fn reload(model: &mut Model) {
    if let Some(Open::Configs(topic)) = &model.ui.open {
        model.effects.push(Effect::LoadConfigs(topic.clone()));
    }
}

/// Repeats the request once the last response is stale.
pub(super) fn refresh(model: &mut Model) {
    if matches!(model.ui.open, Some(Open::Problem(_))) {
        // The diagnosis may name another record by now.
        request_details(model);
    }

    let now = model.cluster.now;
    let Some(details) = &mut model.details else { return };
    let is_old = details.response.is_some() && now - details.requested_at > REFRESH_MS;
    if is_old && !matches!(details.request, DetailsRequest::Records(_)) {
        details.requested_at = now;
        model.effects.push(Effect::LoadDetails(details.request.clone()));
    }
}

/// Stores a response if its view is still open.
pub(super) fn on_details(model: &mut Model, request: &DetailsRequest, response: Result<DetailsResponse, String>) {
    if let Some(details) = model.details.as_mut().filter(|details| details.request == *request) {
        details.response = Some(response);
    }
}

/// Returns the lines of the open record: position, key, headers and value.
pub(super) fn record_lines(model: &Model) -> Vec<String> {
    let Some(Open::Record(_, key)) = &model.ui.open else { return Vec::new() };
    let records = match model.details.as_ref().and_then(|details| details.response.as_ref()) {
        Some(Ok(DetailsResponse::Records(records, _))) => records,
        _ => return Vec::new(),
    };
    let found = records.iter().find(|record| rows::key_of(*record) == *key);
    found.map(format_record).unwrap_or_default()
}

fn format_record(record: &ReadRecord) -> Vec<String> {
    let mut texts = vec![
        format!("partition {}, offset {}, {}", record.partition, record.offset, format::time(record.time)),
        format!("key: {}", record.key.as_deref().unwrap_or("none")),
    ];
    texts.extend(record.headers.iter().map(|(name, value)| format!("header {name}: {value}")));
    let Some(value) = &record.value else {
        texts.push("value: null (tombstone)".to_owned());
        return texts.iter().flat_map(|text| wrap_line(text)).collect();
    };
    texts.push(format!("value ({}):", format::bytes(record.value_bytes as u64)));
    let indented = json::indent(value);
    texts.extend(indented.as_ref().unwrap_or(value).lines().map(str::to_owned));
    if value.len() >= MAX_VALUE_BYTES && (value.len() > MAX_VALUE_BYTES || record.value_bytes > MAX_VALUE_BYTES) {
        texts.push(format!("… truncated to the first {}; w saves all of it", format::bytes(value.len() as u64)));
    }
    texts.iter().flat_map(|text| wrap_line(text)).collect()
}

fn wrap_line(text: &str) -> Vec<String> {
    let text = visible_line(text);
    if text.is_empty() {
        vec![String::new()]
    } else {
        split_by_width(&text, RECORD_LINE_WIDTH).into_iter().map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::update::{Event, Key, update};
    use super::*;
    use logbus_watch::parts::{Part, PartData, Poll};
    use logbus_watch::samples::{GroupOffset, GroupSample, PartitionSample, TopicSample};

    fn press(model: Model, keys: &str) -> Model {
        let key = |c| match c {
            '\n' => Key::Enter,
            '<' => Key::Esc,
            c => Key::Char(c),
        };
        keys.chars().fold(model, |m, c| update(m, Event::Key(key(c))))
    }

    fn cluster() -> Model {
        let partitions = (0..2).map(|index| PartitionSample { index, ..Default::default() }).collect();
        let topic = TopicSample { name: "orders".into(), partitions, ..Default::default() };
        let response = Ok(PartData::Partitions(vec![topic]));
        update(Model::default(), Event::polled(Poll::new(Part::Partitions, 1, 1, response)))
    }

    #[test]
    fn a_group_with_a_problem_opens_on_the_partition_that_has_it() {
        let offset = |partition, committed| GroupOffset {
            topic: "orders".into(),
            partition,
            committed: Some(committed),
            start: Some(0),
            end: Some(9),
            ..Default::default()
        };
        let mut model = cluster();
        let offsets = vec![offset(0, 9), offset(1, 50)];
        model.cluster.snapshot.groups = vec![GroupSample { id: "g".into(), members: 1, offsets, ..Default::default() }];
        assert_eq!(selected_key(&mut press(model, "4\n")).unwrap(), "orders-1");
    }

    fn reading(partition: Option<i32>, from: Option<i64>) -> Reading {
        Reading { topic: "orders".into(), partition, from }
    }

    #[test]
    fn escape_retraces_the_navigation_history() {
        let model = press(cluster(), "2\nj\n");
        assert_eq!(model.ui.open, Some(Open::Records(reading(Some(1), None))));
        let record =
            ReadRecord { partition: 1, offset: 7, value: Some("a\nb".into()), value_bytes: 3, ..Default::default() };
        let request = DetailsRequest::Records(reading(Some(1), None));
        let model =
            press(update(model, Event::DetailsLoaded(request, Ok(DetailsResponse::Records(vec![record], None)))), "\n");
        assert_eq!(record_lines(&model)[3..], ["a", "b"]);
        let model = press(model, "<");
        assert_eq!((rows::keys(&model), model.effects.len()), (vec!["1/7".to_owned()], 2), "nothing is read again");
        let model = press(model, "<");
        assert_eq!(model.ui.open, Some(Open::Topic("orders".into())));
        assert_eq!(model.ui.cursor[model.ui.screen.index()].key.as_deref(), Some("orders-1"));
        let model = press(model, "<");
        assert_eq!((model.ui.screen, model.ui.open), (Screen::Topics, None));
    }

    #[test]
    fn messages_of_a_lagging_partition_start_at_the_committed_offset() {
        let opened = |keys: &str| {
            let offset = |partition, committed, lag| GroupOffset {
                topic: "orders".into(),
                partition,
                committed: Some(committed),
                end: Some(900),
                lag: Some(lag),
                ..Default::default()
            };
            let offsets = vec![offset(0, 17, 883), offset(1, 900, 0)];
            let mut model = cluster();
            model.cluster.snapshot.groups = vec![GroupSample { id: "billing".into(), offsets, ..Default::default() }];
            model.ui.screen = Screen::Groups;
            model.ui.open = Some(Open::Group("billing".into()));
            press(model, keys).ui
        };
        let stuck = opened("m");
        assert_eq!(stuck.open, Some(Open::Records(reading(Some(0), Some(17)))));
        assert_eq!(stuck.sort[stuck.screen.index()].column, 1, "the blocking record is the first row");
        assert_eq!(opened("jm").open, Some(Open::Records(reading(Some(1), None))));
    }

    #[test]
    fn reads_records_from_the_typed_offset() {
        let model = press(cluster(), "2mo42\n");
        assert_eq!(model.ui.open, Some(Open::Records(reading(None, Some(42)))));
        let wanted = DetailsRequest::Records(reading(None, Some(42)));
        assert!(matches!(model.effects.last(), Some(Effect::LoadDetails(request)) if *request == wanted));
    }

    #[test]
    fn thirteen_digits_are_a_time_unless_a_partition_has_reached_them() {
        let keys = "2mo1798725600000\n";
        assert_eq!(press(cluster(), keys).ui.filter, r#"find: from:"@1798725600000""#);

        let mut model = cluster();
        model.cluster.snapshot.topics[0].partitions[1].end = Some(1_798_725_600_001);
        assert_eq!(press(model, keys).ui.open, Some(Open::Records(reading(None, Some(1_798_725_600_000)))));
    }

    #[test]
    fn a_typed_time_is_a_search_from_that_time_and_t_follows() {
        let model = press(cluster(), "2moyesterday 14:00Z\n");
        assert_eq!(model.ui.filter, r#"find: from:"yesterday 14:00Z""#);
        assert_eq!(press(model.clone(), "o7\n").ui.filter, "");
        assert_eq!(press(model, "t").ui.filter, "follow: ");
        assert_eq!(press(cluster(), "2t/key:7\n").ui.filter, "follow: key:7");
        assert_eq!(press(cluster(), "2tt").ui.filter, "");
    }

    #[test]
    fn refreshes_configs_but_not_records() {
        let requested = |keys: &str, request: DetailsRequest, response: DetailsResponse| {
            let model = update(press(cluster(), keys), Event::DetailsLoaded(request, Ok(response)));
            update(model, Event::Tick(60_000)).effects.len()
        };
        assert_eq!(requested("2\n", DetailsRequest::Topic("orders".into()), DetailsResponse::Topic(Vec::new())), 2);
        assert_eq!(
            requested("2m", DetailsRequest::Records(reading(None, None)), DetailsResponse::Records(Vec::new(), None)),
            1
        );
    }
}
