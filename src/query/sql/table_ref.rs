//! The tables that a statement can name.

/// The source of a table's rows.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TableRef {
    Topic(String, View),
    Cluster(ClusterTable),
}

/// The way in which a table presents a topic.
#[derive(Clone, Debug, PartialEq)]
pub enum View {
    /// One row per record.
    Records,
    /// One row per key.
    Latest,
    /// One row per record, with its window.
    Tumble(Tumble),
}

/// Tumbling event-time windows, aligned to the Unix epoch.
#[derive(Clone, Debug, PartialEq)]
pub struct Tumble {
    pub size_ms: i64,
    pub grace_ms: i64,
    /// The time by which an event time may be ahead of the clock in a continuous query.
    pub max_ahead_ms: i64,
    /// The column with the event time, if the statement names one.
    pub time: Option<String>,
}

impl Tumble {
    /// Returns the start of the window that contains a time.
    pub(crate) fn window_start(&self, time: i64) -> i64 {
        time.saturating_sub(time.rem_euclid(self.size_ms))
    }
}

/// A table with cluster state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterTable {
    Brokers,
    Topics,
    Partitions,
    Groups,
    Configs,
}

impl ClusterTable {
    pub fn from_name(name: &str) -> Option<ClusterTable> {
        use ClusterTable::{Brokers, Configs, Groups, Partitions, Topics};
        [Brokers, Topics, Partitions, Groups, Configs].into_iter().find(|table| table.name().eq_ignore_ascii_case(name))
    }

    pub const fn name(self) -> &'static str {
        match self {
            ClusterTable::Brokers => "brokers",
            ClusterTable::Topics => "topics",
            ClusterTable::Partitions => "partitions",
            ClusterTable::Groups => "groups",
            ClusterTable::Configs => "configs",
        }
    }
}
