//! The operations available for the selected row, each with its key.

use super::acts::{Act, ResetTo};
use super::model::{Model, Open, Screen};

/// Returns the available operations, the least destructive first.
pub(super) fn choices(model: &Model) -> Vec<(char, Act)> {
    let ui = &model.ui;
    let row = ui.cursor[ui.screen.index()].key.clone();
    match &ui.open {
        Some(Open::Broker(id)) => return vec![('d', Act::Drain(*id)), ('t', Act::ClearThrottles)],
        Some(Open::Records(_) | Open::Record(..)) => return Vec::new(),
        Some(Open::Group(_) | Open::Topic(_)) | None => {}
    }
    match ui.screen {
        Screen::Overview | Screen::Groups => ui.group().map(str::to_owned).or(row).map(of_group).unwrap_or_default(),
        Screen::Topics => row
            .map(|topic| vec![('e', Act::Elect(topic.clone(), None)), ('d', Act::DeleteTopic(topic))])
            .unwrap_or_default(),
        Screen::Partitions => row.and_then(|key| of_partition(model, &key)).unwrap_or_default(),
        Screen::Brokers => {
            let drain = row.and_then(|id| id.parse().ok()).map(|id| ('d', Act::Drain(id)));
            drain.into_iter().chain([('t', Act::ClearThrottles)]).collect()
        }
        Screen::Moves => {
            let at = row.as_deref().and_then(|key| key.rsplit_once('-'));
            let at = at.and_then(|(topic, partition)| Some((topic.to_owned(), partition.parse().ok()?)));
            let cancel = at.map(|at| [('c', Act::CancelMoves(Some(at))), ('x', Act::CancelMoves(None))]);
            cancel.into_iter().flatten().chain([('t', Act::ClearThrottles)]).collect()
        }
        Screen::Quorum | Screen::Events | Screen::Transactions => Vec::new(),
    }
}

fn of_group(group: String) -> Vec<(char, Act)> {
    let reset = |to| Act::ResetOffsets(group.clone(), to);
    vec![
        ('f', reset(ResetTo::Earliest)),
        ('e', reset(ResetTo::Latest)),
        ('t', reset(ResetTo::Time(String::new()))),
        ('d', Act::DeleteGroup(group.clone())),
    ]
}

fn of_partition(model: &Model, key: &str) -> Option<Vec<(char, Act)>> {
    let (topic, index) = key.rsplit_once('-')?;
    let index: i32 = index.parse().ok()?;
    let sample = model.picture.snapshot.topics.iter().find(|t| t.name == topic)?;
    let is_moving = sample.partitions.iter().any(|p| p.index == index && !p.made.is_empty());
    let topic = topic.to_owned();
    let mut choices = vec![('e', Act::Elect(topic.clone(), Some(index)))];
    if is_moving {
        choices.push(('c', Act::CancelMoves(Some((topic.clone(), index)))));
    }
    choices.push(('d', Act::DeleteTopic(topic)));
    Some(choices)
}
