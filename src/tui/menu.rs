//! The operations available for the selected row, each with its key.

use super::dialog::{Choice, Dialog};
use super::model::{Model, Open, Screen};
use super::operations::{DeclareGroup, Operation, ResetTo};
use super::prompt::Prompt;
use super::update::move_cursor;
use super::{export, problems, replay, search};
use logbus_findings::{Fix, Subject};
use logbus_lag::DeclaredRole;
use logbus_watch::details::DetailsResponse;

type Choices = Vec<(char, Choice)>;

/// Opens the menu of the selected row.
pub(super) fn open(model: &mut Model) {
    move_cursor(model, |index, _| index);
    let choices = choices(model);

    model.notice = None;
    if choices.is_empty() && group_of_records(model).is_some() {
        let reason = "only the record at the group's committed offset can be skipped";
        replay::notify(model, reason.to_owned(), true);
    }
    model.dialog = (!choices.is_empty()).then_some(Dialog::Menu { choices, selected: 0 });
}

/// Opens the menu of the demo's incidents.
pub(super) fn open_incidents(model: &mut Model) {
    let choices = Vec::from_iter(model.offers.incidents.iter().map(|step| (step.key, Choice::Incident(step.clone()))));
    model.notice = None;
    model.dialog = Some(Dialog::Menu { choices, selected: 0 });
}

fn previews(operations: impl IntoIterator<Item = (char, Operation)>) -> Choices {
    operations.into_iter().map(|(key, operation)| (key, Choice::Preview(operation))).collect()
}

/// Returns the available operations, with deletions last.
fn choices(model: &Model) -> Choices {
    if let Some(subject) = problems::current_subject(model) {
        return match subject {
            Subject::Group(group) => group_choices(group),
            Subject::Topic(topic) | Subject::Partition(topic, _) => topic_choices(topic),
            Subject::Broker(id) => broker_choices(Some(id)),
            _ => Vec::new(),
        };
    }

    let ui = &model.ui;
    let row = ui.cursor[ui.screen.index()].key.clone();
    match (&ui.open, ui.screen) {
        (Some(Open::Records(_) | Open::Record(..)), _) => {
            previews(skip(model).map(|fix| ('s', Operation::Fix { fix, advice: None })))
        }
        (Some(Open::Broker(id)), _) => broker_choices(Some(*id)),
        (Some(Open::Group(group)), _) => group_choices(group.clone()),
        (Some(Open::Topic(_)), _) | (None, Screen::Partitions) => {
            row.and_then(|key| partition_choices(model, &key)).map(previews).unwrap_or_default()
        }
        (None, Screen::Overview | Screen::Groups) => row.map(group_choices).unwrap_or_default(),
        (None, Screen::Topics) => row.map(topic_choices).unwrap_or_default(),
        (None, Screen::Brokers) => broker_choices(row.and_then(|id| id.parse().ok())),
        (None, Screen::Moves) => move_choices(row.as_deref()),
        _ => Vec::new(),
    }
}

fn topic_choices(topic: String) -> Choices {
    previews([('e', Operation::Elect(topic.clone(), None)), ('d', Operation::DeleteTopic(topic))])
}

fn broker_choices(id: Option<i32>) -> Choices {
    let drain = id.map(|id| ('d', Operation::Drain(id)));
    previews(drain.into_iter().chain([('t', Operation::ClearThrottles)]))
}

fn move_choices(row: Option<&str>) -> Choices {
    let selected = row.and_then(|key| key.rsplit_once('-'));
    let selected = selected.and_then(|(topic, partition)| Some((topic.to_owned(), partition.parse().ok()?)));
    let cancel = selected.map(|one| [('c', Operation::CancelMoves(Some(one))), ('x', Operation::CancelMoves(None))]);
    previews(cancel.into_iter().flatten().chain([('t', Operation::ClearThrottles)]))
}

/// Returns the group from whose partitions the records on screen were opened.
pub(super) fn group_of_records(model: &Model) -> Option<&str> {
    if !matches!(model.ui.open, Some(Open::Records(_) | Open::Record(..))) {
        return None;
    }

    model.ui.trail.iter().rev().find_map(|place| match &place.open {
        Some(Open::Group(group)) => Some(group.as_str()),
        _ => None,
    })
}

/// Returns the skip of the selected record, if that is the next one for its group.
pub(super) fn skip(model: &Model) -> Option<Fix> {
    let group = group_of_records(model)?;
    let export::RecordId { topic, partition, offset } = export::selected_record(model)?;

    let offsets = &model.cluster.snapshot.groups.iter().find(|sample| sample.id == group)?.offsets;
    let committed = offsets.iter().find(|each| each.topic == topic && each.partition == partition)?.committed?;

    let is_next = offset == committed || first_listed_from(model, committed) == Some(offset);
    is_next.then(|| Fix::SkipRecord { group: group.to_owned(), topic, partition, offset })
}

/// Returns the offset of the first record from `start` on, if the list cannot have left out an earlier one.
fn first_listed_from(model: &Model, start: i64) -> Option<i64> {
    let Some(Open::Records(reading) | Open::Record(reading, _)) = &model.ui.open else { return None };
    let Some(Ok(DetailsResponse::Records(records, _))) = &model.details.as_ref()?.response else { return None };
    if reading.from? > start || search::is_running(model) {
        return None;
    }

    records.iter().map(|record| record.offset).filter(|offset| *offset >= start).min()
}

fn group_choices(group: String) -> Choices {
    let reset = |to| Choice::Preview(Operation::ResetOffsets(group.clone(), to));
    let declare_with_limit = |role| Choice::Ask(Prompt::Limit(group.clone(), role));
    let declare =
        |role| Choice::Preview(Operation::DeclareGroup(DeclareGroup { group: group.clone(), role, limit: None }));

    vec![
        ('f', reset(ResetTo::Earliest)),
        ('l', reset(ResetTo::Latest)),
        ('t', Choice::Ask(Prompt::ResetTime(group.clone()))),
        ('s', declare_with_limit(DeclaredRole::Service)),
        ('b', declare_with_limit(DeclaredRole::Job)),
        ('i', declare(Some(DeclaredRole::Ignored))),
        ('u', declare(None)),
        ('d', Choice::Preview(Operation::DeleteGroup(group))),
    ]
}

fn partition_choices(model: &Model, key: &str) -> Option<Vec<(char, Operation)>> {
    let (topic, index) = key.rsplit_once('-')?;
    let index: i32 = index.parse().ok()?;
    let sample = model.cluster.snapshot.topics.iter().find(|t| t.name == topic)?;
    let is_moving = sample.partitions.iter().any(|p| p.index == index && !p.made.is_empty());
    let topic = topic.to_owned();
    let mut choices = vec![('e', Operation::Elect(topic.clone(), Some(index)))];
    if is_moving {
        choices.push(('c', Operation::CancelMoves(Some((topic.clone(), index)))));
    }
    choices.push(('d', Operation::DeleteTopic(topic)));
    Some(choices)
}

#[cfg(test)]
mod tests {
    use super::super::update::{Effect, Event, Key, update};
    use super::*;
    use logbus_watch::details::ReadRecord;
    use logbus_watch::samples::{GroupOffset, GroupSample};

    fn press(model: Model, keys: &str) -> Model {
        let key = |c| if c == '\n' { Key::Enter } else { Key::Char(c) };
        keys.chars().fold(model, |model, c| update(model, Event::Key(key(c))))
    }

    /// Completes the pending read with records at these offsets.
    fn listed(model: Model, offsets: &[i64]) -> Model {
        let request = model.details.as_ref().unwrap().request.clone();
        let records = offsets.iter().map(|&offset| ReadRecord { offset, ..Default::default() }).collect();
        update(model, Event::DetailsLoaded(request, Ok(DetailsResponse::Records(records, None))))
    }

    /// Opens the records of a group whose committed offset is 17.
    fn blocked_group(offsets: &[i64]) -> Model {
        let position = GroupOffset { topic: "orders".into(), committed: Some(17), lag: Some(9), ..Default::default() };
        let mut model = Model::default();
        model.cluster.snapshot.groups =
            vec![GroupSample { id: "billing".into(), offsets: vec![position], ..Default::default() }];
        listed(press(model, "4\nm"), offsets)
    }

    fn skip_of(offset: i64) -> Fix {
        Fix::SkipRecord { group: "billing".into(), topic: "orders".into(), partition: 0, offset }
    }

    fn previewed_skip(model: Model, keys: &str) -> Option<Fix> {
        match press(model, keys).effects.last() {
            Some(Effect::Preview(Operation::Fix { fix, .. })) => Some(fix.clone()),
            _ => None,
        }
    }

    #[test]
    fn the_blocking_record_can_be_skipped_from_the_list_and_when_it_is_open() {
        for keys in ["as", "\nas", "\njja\n"] {
            assert_eq!(previewed_skip(blocked_group(&[17, 18]), keys), Some(skip_of(17)), "{keys:?}");
        }
    }

    #[test]
    fn a_group_is_declared_with_or_without_a_limit() {
        let previewed = |keys| {
            let mut model = Model::default();
            model.cluster.snapshot.groups = vec![GroupSample { id: "billing".into(), ..Default::default() }];
            match press(model, keys).effects.last() {
                Some(Effect::Preview(Operation::DeclareGroup(each))) => Some((each.role, each.limit.clone())),
                _ => None,
            }
        };

        assert_eq!(previewed("4\nab26h\n"), Some((Some(DeclaredRole::Job), Some("26h".to_owned()))));
        assert_eq!(previewed("4\nas\n"), Some((Some(DeclaredRole::Service), None)));
        assert_eq!(previewed("4\nai"), Some((Some(DeclaredRole::Ignored), None)));
        assert_eq!(previewed("4\nau"), Some((None, None)));
    }

    #[test]
    fn the_record_after_a_transaction_marker_blocks_the_group() {
        assert_eq!(previewed_skip(blocked_group(&[18, 19]), "as"), Some(skip_of(18)));
    }

    #[test]
    fn no_skip_passes_over_other_records() {
        let second = press(blocked_group(&[17, 18]), "ja");
        assert!(second.dialog.is_none() && second.notice.unwrap().text.contains("committed offset"));

        let filtered = press(blocked_group(&[17, 18]), "Fkey:7\n");
        assert_eq!(skip(&listed(filtered, &[20])), None);

        let later = press(blocked_group(&[17, 18]), "o20\n");
        assert_eq!(skip(&listed(later, &[20])), None);
    }
}
