//! The sort orders of each table.

use std::cmp::Ordering;

use super::load::ClientRow;
use super::model::{Model, Open, Screen, Sort};
use logbus_ops::load::Traffic;
use logbus_watch::details::{ReadRecord, Setting};
use logbus_watch::on_demand::{IncidentRow, MoveRow, QuorumRow, TransactionRow};
use logbus_watch::rows::{BrokerRow, GroupRow, OffsetRow, PartitionRow, Row as _, TopicRow};

/// A sortable column of a screen.
pub(super) struct SortKey<R> {
    pub title: &'static str,
    /// Whether the default direction is descending. Names ascend and numbers descend.
    pub descending: bool,
    pub compare: fn(&R, &R) -> Ordering,
}

fn by<R, K: PartialOrd>(key: impl Fn(&R) -> K, a: &R, b: &R) -> Ordering {
    key(a).partial_cmp(&key(b)).unwrap_or(Ordering::Equal)
}

/// Compares by name, with internal topics last.
fn by_name(a: &str, b: &str) -> Ordering {
    (a.starts_with("__"), a).cmp(&(b.starts_with("__"), b))
}

/// Sort keys of the Topics tab.
pub(super) const TOPIC_SORTS: &[SortKey<TopicRow>] = &[
    SortKey { title: "topic", descending: false, compare: |a, b| by_name(&a.name, &b.name) },
    SortKey { title: "in/s", descending: true, compare: |a, b| by(|r| r.rate_in, a, b) },
    SortKey { title: "size", descending: true, compare: |a, b| by(|r| r.size, a, b) },
    SortKey { title: "partitions", descending: true, compare: |a, b| by(|r| r.partitions, a, b) },
    SortKey { title: "state", descending: true, compare: |a, b| by(|r| r.health(), a, b) },
];

/// Sort keys of the Partitions tab.
pub(super) const PARTITION_SORTS: &[SortKey<PartitionRow>] = &[
    SortKey {
        title: "topic",
        descending: false,
        compare: |a, b| by_name(&a.topic, &b.topic).then(a.sample.index.cmp(&b.sample.index)),
    },
    SortKey { title: "state", descending: true, compare: |a, b| by(|r| r.state, a, b) },
    SortKey { title: "size", descending: true, compare: |a, b| by(|r| r.sample.size, a, b) },
    SortKey { title: "end", descending: true, compare: |a, b| by(|r| r.sample.end, a, b) },
    SortKey { title: "leader", descending: false, compare: |a, b| by(|r| r.sample.leader, a, b) },
];

/// Sort keys of the Groups tab.
pub(super) const GROUP_SORTS: &[SortKey<GroupRow>] = &[
    SortKey { title: "lag time", descending: true, compare: |a, b| by(|r| (r.lag_ms, r.lag), a, b) },
    SortKey { title: "lag", descending: true, compare: |a, b| by(|r| r.lag, a, b) },
    SortKey { title: "group", descending: false, compare: |a, b| a.id.cmp(&b.id) },
    SortKey { title: "in/s", descending: true, compare: |a, b| by(|r| r.rate_in, a, b) },
    SortKey { title: "out/s", descending: true, compare: |a, b| by(|r| r.rate_out, a, b) },
    SortKey { title: "verdict", descending: true, compare: |a, b| by(|r| r.verdict.doing, a, b) },
];

/// Sort keys of the partitions of an open group.
pub(super) const OFFSET_SORTS: &[SortKey<OffsetRow>] = &[
    SortKey {
        title: "topic",
        descending: false,
        compare: |a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)),
    },
    SortKey { title: "lag", descending: true, compare: |a, b| by(|r| r.lag, a, b) },
    SortKey { title: "lag time", descending: true, compare: |a, b| by(|r| r.lag_ms, a, b) },
];

/// Sort keys of the Brokers tab.
pub(super) const BROKER_SORTS: &[SortKey<BrokerRow>] = &[
    SortKey { title: "id", descending: false, compare: |a, b| a.id.cmp(&b.id) },
    SortKey { title: "leaders", descending: true, compare: |a, b| by(|r| r.leaders, a, b) },
    SortKey { title: "size", descending: true, compare: |a, b| by(|r| r.log_bytes, a, b) },
];

/// Returns the sort keys of the clients.
pub(super) fn client_sorts<'a>() -> [SortKey<ClientRow<'a>>; 6] {
    fn by_traffic(key: fn(&Traffic) -> f64, a: &ClientRow, b: &ClientRow) -> Ordering {
        a.client.traffic.as_ref().map(key).partial_cmp(&b.client.traffic.as_ref().map(key)).unwrap_or(Ordering::Equal)
    }
    [
        SortKey { title: "traffic", descending: true, compare: |a, b| b.rank.cmp(&a.rank) },
        SortKey { title: "in", descending: true, compare: |a, b| by_traffic(|t| t.bytes_in_per_second, a, b) },
        SortKey { title: "out", descending: true, compare: |a, b| by_traffic(|t| t.bytes_out_per_second, a, b) },
        SortKey { title: "req/s", descending: true, compare: |a, b| by_traffic(|t| t.requests_per_second, a, b) },
        SortKey { title: "errors", descending: true, compare: |a, b| by_traffic(|t| t.errors_per_second, a, b) },
        SortKey { title: "client", descending: false, compare: |a, b| a.client.name().cmp(&b.client.name()) },
    ]
}

/// Sort keys of the Moves tab.
pub(super) const MOVE_SORTS: &[SortKey<MoveRow>] = &[
    SortKey {
        title: "topic",
        descending: false,
        compare: |a, b| by(|r| (r.progress.topic.clone(), r.progress.partition), a, b),
    },
    SortKey { title: "size", descending: true, compare: |a, b| by(|r| r.progress.total_bytes, a, b) },
    SortKey { title: "time left", descending: true, compare: |a, b| by(|r| r.left_ms, a, b) },
];

/// Sort keys of the Quorum tab.
pub(super) const QUORUM_SORTS: &[SortKey<QuorumRow>] = &[
    SortKey {
        title: "role",
        descending: false,
        compare: |a, b| by(|r| (r.role != "leader", r.role == "observer", r.replica.id), a, b),
    },
    SortKey { title: "lag", descending: true, compare: |a, b| by(|r| r.lag, a, b) },
];

/// Sort keys of the Events tab.
pub(super) const EVENT_SORTS: &[SortKey<IncidentRow>] =
    &[SortKey { title: "time", descending: true, compare: |a, b| by(|r| r.incident.at, a, b) }];

/// Sort keys of the Transactions tab.
pub(super) const TRANSACTION_SORTS: &[SortKey<TransactionRow>] = &[
    SortKey { title: "open for", descending: true, compare: |a, b| by(|r| r.open_ms, a, b) },
    SortKey {
        title: "id",
        descending: false,
        compare: |a, b| a.described.transactional_id.cmp(&b.described.transactional_id),
    },
];

/// Sort keys of a broker's configs.
pub(super) const SETTING_SORTS: &[SortKey<Setting>] = &[
    SortKey { title: "name", descending: false, compare: |a, b| a.name.cmp(&b.name) },
    SortKey { title: "source", descending: false, compare: |a, b| a.place.cmp(b.place) },
];

/// Sort keys of a topic's configs. Its own overrides come first.
pub(super) const CONFIG_SORTS: &[SortKey<Setting>] = &[
    SortKey {
        title: "source",
        descending: false,
        compare: |a, b| by(|r| (r.place != "topic", r.place == "default"), a, b),
    },
    SortKey { title: "name", descending: false, compare: |a, b| a.name.cmp(&b.name) },
];

/// Sort keys of records: newest first, or log order.
pub(super) const RECORD_SORTS: &[SortKey<ReadRecord>] = &[
    SortKey { title: "time", descending: true, compare: |a, b| by(|r| (r.time, r.offset), a, b) },
    SortKey { title: "offset", descending: false, compare: |a, b| by(|r| (r.partition, r.offset), a, b) },
];

/// Returns the number of sort keys of the current screen, the title of the active one, and whether it descends.
pub(super) fn current_sort(model: &Model) -> (usize, &'static str, bool) {
    fn pick<R>(keys: &[SortKey<R>], sort: Sort) -> (usize, &'static str, bool) {
        let key = &keys[sort.column % keys.len()];
        (keys.len(), key.title, key.descending != sort.reversed)
    }
    let ui = &model.ui;
    let sort = ui.sort[ui.screen.index()];
    match &ui.open {
        Some(Open::Clients) => return pick(&client_sorts(), sort),
        Some(Open::Broker(_)) => return pick(SETTING_SORTS, sort),
        Some(Open::Records(_) | Open::Record(..)) => return pick(RECORD_SORTS, sort),
        Some(Open::Configs(_)) => return pick(CONFIG_SORTS, sort),
        Some(Open::Problem(_) | Open::Group(_) | Open::Topic(_)) | None => {}
    }
    match ui.screen {
        Screen::Topics => pick(TOPIC_SORTS, sort),
        Screen::Partitions => pick(PARTITION_SORTS, sort),
        Screen::Groups if ui.group().is_some() => pick(OFFSET_SORTS, sort),
        Screen::Overview | Screen::Groups => pick(GROUP_SORTS, sort),
        Screen::Brokers => pick(BROKER_SORTS, sort),
        Screen::Moves => pick(MOVE_SORTS, sort),
        Screen::Quorum => pick(QUORUM_SORTS, sort),
        Screen::Events => pick(EVENT_SORTS, sort),
        Screen::Transactions => pick(TRANSACTION_SORTS, sort),
    }
}
