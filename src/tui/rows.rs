//! The filtered and sorted rows of each screen. This module is pure. `view` draws the rows, `update` moves the cursor
//! over them, and `sort_keys` defines their order.

use std::collections::HashMap;

use logbus_findings::{Severity, Subject};
use logbus_model::SortRows as _;
use logbus_watch::details::{DetailsResponse, ReadRecord, Setting};
use logbus_watch::on_demand::{self, IncidentRow, MoveRow, QuorumRow, TransactionRow};
use logbus_watch::rows::{self, BrokerRow, GroupRow, Health, OffsetRow, PartitionRow, Row, TopicRow};

use super::load::ClientRow;
use super::model::{Model, Open, Screen};
use super::sort_keys::{
    BROKER_SORTS, CONFIG_SORTS, EVENT_SORTS, GROUP_SORTS, MOVE_SORTS, OFFSET_SORTS, PARTITION_SORTS, QUORUM_SORTS,
    RECORD_SORTS, SETTING_SORTS, SortKey, TOPIC_SORTS, TRANSACTION_SORTS, client_sorts,
};
use super::{diagnosis, navigation, problems};

/// Returns the keys of the rows of the current screen, in display order.
pub(super) fn keys(model: &Model) -> Vec<String> {
    fn of<R: Row>(rows: Vec<R>) -> Vec<String> {
        rows.iter().map(Row::key).collect()
    }
    match &model.ui.open {
        Some(Open::Clients) => return of(clients(model)),
        Some(Open::Broker(_) | Open::Configs(_)) => return of(settings(model)),
        Some(Open::Problem(id)) => {
            let paragraphs = problems::find(model, id).map_or(0, |problem| diagnosis::paragraphs(model, problem).len());
            return (0..paragraphs).map(|paragraph| paragraph.to_string()).collect();
        }
        Some(Open::Records(_)) => return of(records(model)),
        Some(Open::Record(..)) => {
            return (0..navigation::record_lines(model).len()).map(|line| line.to_string()).collect();
        }
        Some(Open::Group(_) | Open::Topic(_)) | None => {}
    }
    match model.ui.screen {
        Screen::Topics => of(topics(model)),
        Screen::Partitions => of(partitions(model)),
        Screen::Groups if model.ui.group().is_some() => of(offsets(model)),
        Screen::Overview | Screen::Groups => of(groups(model)),
        Screen::Brokers => of(brokers(model)),
        Screen::Moves => of(moves(model)),
        Screen::Quorum => of(quorum(model)),
        Screen::Events => of(incidents(model)),
        Screen::Transactions => of(transactions(model)),
    }
}

/// Returns the key of the row under the cursor.
pub(super) fn selected_key(model: &Model) -> Option<String> {
    let mut keys = keys(model);
    let cursor = &model.ui.cursor[model.ui.screen.index()];
    let index = keys.iter().position(|key| Some(key) == cursor.key.as_ref()).unwrap_or(cursor.index);
    Some(keys.swap_remove(index.min(keys.len().checked_sub(1)?)))
}

/// Returns the key of a row.
pub(super) fn key_of(row: &impl Row) -> String {
    row.key()
}

/// Returns the topics, filtered and sorted.
pub(super) fn topics(model: &Model) -> Vec<TopicRow> {
    filter_and_sort(model, Screen::Topics, model.cluster.summary().topics.clone(), TOPIC_SORTS)
}

/// Returns the partitions, filtered and sorted.
pub(super) fn partitions(model: &Model) -> Vec<PartitionRow> {
    let mut rows = rows::partitions(&model.cluster);
    if let Some(Open::Topic(topic)) = &model.ui.open {
        rows.retain(|row| row.topic == *topic);
    }
    filter_and_sort(model, Screen::Partitions, rows, PARTITION_SORTS)
}

/// Returns the configs of the open broker or topic, filtered and sorted.
pub(super) fn settings(model: &Model) -> Vec<Setting> {
    if let Some(Open::Configs(_)) = model.ui.open {
        let configs = model.configs.clone().and_then(Result::ok).unwrap_or_default();
        return filter_and_sort(model, model.ui.screen, configs, CONFIG_SORTS);
    }

    let rows = match model.details.as_ref().and_then(|details| details.response.as_ref()) {
        Some(Ok(DetailsResponse::Broker(_, Ok(settings)))) => settings.clone(),
        _ => Vec::new(),
    };
    filter_and_sort(model, model.ui.screen, rows, SETTING_SORTS)
}

/// Returns the fetched records, filtered and sorted.
pub(super) fn records(model: &Model) -> Vec<ReadRecord> {
    let rows = match model.details.as_ref().and_then(|details| details.response.as_ref()) {
        Some(Ok(DetailsResponse::Records(records, _))) => records.clone(),
        _ => Vec::new(),
    };
    filter_and_sort(model, model.ui.screen, rows, RECORD_SORTS)
}

/// Returns the groups, filtered and sorted.
pub(super) fn groups(model: &Model) -> Vec<GroupRow> {
    sort_groups(model, model.cluster.summary().groups.clone())
}

/// Unless the user has chosen an order, the groups with a problem come first, and then the running ones. Leftover groups
/// have the oldest records, and would fill the screen.
fn sort_groups(model: &Model, rows: Vec<GroupRow>) -> Vec<GroupRow> {
    let rows = filter_and_sort(model, Screen::Groups, rows, GROUP_SORTS);
    let sort = model.ui.sort[model.ui.screen.index()];
    if sort.column != 0 || sort.reversed {
        return rows;
    }

    let mut worst = HashMap::new();
    for finding in model.cluster.problems().iter().filter(|finding| !finding.is_guess()) {
        if let Subject::Group(group) = &finding.id.subject {
            worst.entry(group).or_insert(finding.severity);
        }
    }
    // Each rank is computed once, because looking up a group's role matches patterns.
    let rank = |row: &GroupRow| match worst.get(&row.id) {
        Some(severity) => Rank::Problem(*severity),
        None if model.cluster.ignores_group(&row.id) => Rank::Ignored,
        None if row.members > 0 || row.rate_out.is_some_and(|rate| rate > 0.0) => Rank::Running,
        None => Rank::Inactive,
    };
    let mut ranked = Vec::from_iter(rows.into_iter().map(|row| (rank(&row), row)));
    ranked.sort_rows_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, row)| row).collect()
}

/// The place of a group in the default order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Problem(Severity),
    Running,
    Inactive,
    Ignored,
}

/// Returns the partitions of the open group, filtered and sorted.
pub(super) fn offsets(model: &Model) -> Vec<OffsetRow> {
    let rows = model.ui.group().map(|group| rows::offsets(&model.cluster, group)).unwrap_or_default();
    filter_and_sort(model, Screen::Groups, rows, OFFSET_SORTS)
}

/// Returns the brokers, filtered and sorted.
pub(super) fn brokers(model: &Model) -> Vec<BrokerRow> {
    filter_and_sort(model, Screen::Brokers, model.cluster.summary().brokers.clone(), BROKER_SORTS)
}

/// Returns the clients, filtered and sorted.
pub(super) fn clients(model: &Model) -> Vec<ClientRow<'_>> {
    let clients = model.cluster.clients().into_iter().flatten().flat_map(|found| &found.value().clients);
    let rows = clients.enumerate().map(|(rank, client)| ClientRow { client, rank }).collect();
    filter_and_sort(model, Screen::Brokers, rows, &client_sorts())
}

/// Returns the reassignments, filtered and sorted.
pub(super) fn moves(model: &Model) -> Vec<MoveRow> {
    filter_and_sort(model, Screen::Moves, on_demand::moves(&model.cluster), MOVE_SORTS)
}

/// Returns the replicas of the metadata log, filtered and sorted.
pub(super) fn quorum(model: &Model) -> Vec<QuorumRow> {
    filter_and_sort(model, Screen::Quorum, on_demand::quorum(&model.cluster), QUORUM_SORTS)
}

/// Returns the events, filtered and sorted.
pub(super) fn incidents(model: &Model) -> Vec<IncidentRow> {
    filter_and_sort(model, Screen::Events, on_demand::incidents(&model.cluster), EVENT_SORTS)
}

/// Returns the open transactions, filtered and sorted.
pub(super) fn transactions(model: &Model) -> Vec<TransactionRow> {
    filter_and_sort(model, Screen::Transactions, on_demand::transactions(&model.cluster), TRANSACTION_SORTS)
}

fn filter_and_sort<R: Row>(model: &Model, screen: Screen, mut rows: Vec<R>, keys: &[SortKey<R>]) -> Vec<R> {
    let ui = &model.ui;
    // The filter applies only to the active tab, which includes the tables of the overview.
    if ui.screen == screen || ui.screen == Screen::Overview {
        let is_named =
            |row: &R| ui.filter.is_empty() || super::search::is_search(model) || matches(&row.text(), &ui.filter);
        rows.retain(|row| is_named(row) && (!ui.problems_only || row.health() != Health::Ok));
    }
    let active = if ui.screen == Screen::Overview { Screen::Overview } else { screen };
    let sort = ui.sort[active.index()];
    let key = &keys[sort.column % keys.len()];
    // Samples are sorted by name and the sort is stable, so equal rows keep their order between frames.
    rows.sort_rows_by(|a, b| {
        let order = (key.compare)(a, b);
        if key.descending != sort.reversed { order.reverse() } else { order }
    });
    rows
}

/// Returns whether a name contains the filter text, ignoring case. A leading `!` inverts the result.
pub(super) fn matches(name: &str, filter: &str) -> bool {
    let (wanted, text) = filter.strip_prefix('!').map_or((true, filter), |rest| (false, rest));
    text.is_empty() || name.to_lowercase().contains(&text.to_lowercase()) == wanted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filter_ignores_case_and_can_be_inverted() {
        assert!(matches("Orders-eu", "orders"));
        assert!(!matches("Orders-eu", "!orders"));
        assert!(matches("clicks", "!orders"));
        assert!(matches("anything", ""));
        assert!(matches("anything", "!"));
    }
}
