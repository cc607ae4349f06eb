//! The operations available for the selected row, each with its key.

use super::load::CLIENTS;
use super::model::{Model, Open, Screen};
use super::operations::{Operation, ResetTo};

/// Returns the available operations, the least destructive first.
pub(super) fn choices(model: &Model) -> Vec<(char, Operation)> {
    let ui = &model.ui;
    let row = ui.cursor[ui.screen.index()].key.clone();
    match &ui.open {
        Some(CLIENTS | Open::Records(_) | Open::Record(..)) => return Vec::new(),
        Some(Open::Broker(id)) => return vec![('d', Operation::Drain(*id)), ('t', Operation::ClearThrottles)],
        Some(Open::Group(_) | Open::Topic(_)) | None => {}
    }
    match ui.screen {
        Screen::Overview | Screen::Groups => {
            ui.group().map(str::to_owned).or(row).map(group_choices).unwrap_or_default()
        }
        Screen::Topics => row
            .map(|topic| vec![('e', Operation::Elect(topic.clone(), None)), ('d', Operation::DeleteTopic(topic))])
            .unwrap_or_default(),
        Screen::Partitions => row.and_then(|key| partition_choices(model, &key)).unwrap_or_default(),
        Screen::Brokers => {
            let drain = row.and_then(|id| id.parse().ok()).map(|id| ('d', Operation::Drain(id)));
            drain.into_iter().chain([('t', Operation::ClearThrottles)]).collect()
        }
        Screen::Moves => {
            let at = row.as_deref().and_then(|key| key.rsplit_once('-'));
            let at = at.and_then(|(topic, partition)| Some((topic.to_owned(), partition.parse().ok()?)));
            let cancel = at.map(|at| [('c', Operation::CancelMoves(Some(at))), ('x', Operation::CancelMoves(None))]);
            cancel.into_iter().flatten().chain([('t', Operation::ClearThrottles)]).collect()
        }
        Screen::Quorum | Screen::Events | Screen::Transactions => Vec::new(),
    }
}

fn group_choices(group: String) -> Vec<(char, Operation)> {
    let reset = |to| Operation::ResetOffsets(group.clone(), to);
    vec![
        ('f', reset(ResetTo::Earliest)),
        ('l', reset(ResetTo::Latest)),
        ('t', reset(ResetTo::Time(String::new()))),
        ('d', Operation::DeleteGroup(group.clone())),
    ]
}

fn partition_choices(model: &Model, key: &str) -> Option<Vec<(char, Operation)>> {
    let (topic, index) = key.rsplit_once('-')?;
    let index: i32 = index.parse().ok()?;
    let sample = model.picture.snapshot.topics.iter().find(|t| t.name == topic)?;
    let is_moving = sample.partitions.iter().any(|p| p.index == index && !p.made.is_empty());
    let topic = topic.to_owned();
    let mut choices = vec![('e', Operation::Elect(topic.clone(), Some(index)))];
    if is_moving {
        choices.push(('c', Operation::CancelMoves(Some((topic.clone(), index)))));
    }
    choices.push(('d', Operation::DeleteTopic(topic)));
    Some(choices)
}
