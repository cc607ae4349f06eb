//! The log directories of all brokers, each with its finding.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::runbook::Result;
use logbus_actions::list;
use logbus_client::{At, Cluster, Topics};
use logbus_findings::Kind;
use logbus_findings::cluster::Storage;
use logbus_model::{SortRows as _, format};
use logbus_ops::cluster::{listed_brokers, unlisted_brokers};
use logbus_ops::log_dirs::{self, LogDirDescription};
use logbus_ops::tiering::METADATA_TOPIC;

/// Number of topics that are named for a full disk.
const LARGEST_TOPICS: usize = 3;

pub(super) struct Disks {
    pub dirs: Vec<Dir>,
    /// The reason why the usage of some disk is unknown.
    pub gap: Option<String>,
}

impl Disks {
    pub(crate) async fn read(cluster: &Cluster, limit: f64) -> Result<Disks> {
        let metadata = cluster.metadata(Topics::All).await?;
        let listed = listed_brokers(cluster).await?.nodes;
        let holders = metadata.topics.values().flat_map(|topic| &topic.partitions).flat_map(|p| &p.replicas).copied();
        let unlisted = unlisted_brokers(listed.iter().map(|broker| broker.id), holders);
        let down = listed.iter().filter(|broker| broker.fenced).map(|broker| broker.id).chain(unlisted).next();
        let mut gap = down.map(|id| format!("broker {id} is down, so its disks cannot be checked"));
        let mut dirs = Vec::new();
        for (broker, result) in log_dirs::describe(cluster, &Vec::from_iter(metadata.brokers.keys().copied())).await {
            match result {
                Ok(found) => dirs.extend(found.into_iter().map(|log_dir| Dir::new(broker, log_dir, limit))),
                Err(error) => gap = Some(error.to_string()),
            }
        }
        let without_size = dirs.iter().find(|dir| dir.log_dir.used_percent().is_none());
        let too_old = |dir: &Dir| format!("broker {} reports no disk size, which needs Kafka 3.3 or later", dir.broker);
        Ok(Disks { gap: gap.or(without_size.map(too_old)), dirs })
    }

    pub(crate) fn find(&self, dir: &Dir) -> Option<&Dir> {
        self.dirs.iter().find(|other| other.is(dir))
    }

    pub(crate) fn unhealthy(&self) -> impl Iterator<Item = &Dir> {
        self.dirs.iter().filter(|dir| dir.finding.is_some())
    }

    pub(crate) fn full(&self) -> impl Iterator<Item = &Dir> {
        self.dirs.iter().filter(|dir| dir.is_full())
    }

    pub(crate) fn brokers_with_offline_dirs(&self) -> BTreeSet<i32> {
        self.dirs.iter().filter(|dir| dir.finding == Some(Kind::LogDirOffline)).map(|dir| dir.broker).collect()
    }

    pub(crate) fn problem(&self) -> Option<String> {
        self.unhealthy().next().map(|_| list(self.unhealthy().map(Dir::state)))
    }
}

pub(super) struct Dir {
    pub broker: i32,
    pub log_dir: LogDirDescription,
    finding: Option<Kind>,
}

impl Dir {
    pub(crate) fn new(broker: i32, log_dir: LogDirDescription, limit: f64) -> Dir {
        let offline_dirs = usize::from(!log_dir.error.is_ok());
        let storage = Storage { broker, offline_dirs, used_percent: log_dir.used_percent() };
        let finding = storage.problem(limit);
        Dir { broker, log_dir, finding }
    }

    pub(crate) fn is(&self, other: &Dir) -> bool {
        self.broker == other.broker && self.log_dir.path == other.log_dir.path
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.finding.is_none()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.finding == Some(Kind::DiskFull)
    }

    pub(crate) fn partitions_of(&self, topic: &str) -> impl Iterator<Item = i32> {
        self.log_dir.replicas.iter().filter(move |replica| replica.topic == topic).map(|replica| replica.partition)
    }

    pub(crate) fn holds(&self, (topic, partition): &At) -> bool {
        self.partitions_of(topic).any(|held| held == *partition)
    }

    pub(crate) fn state(&self) -> String {
        match self.log_dir.used_percent().filter(|_| self.log_dir.error.is_ok()) {
            Some(percent) => format!("{self} is {percent:.0}% full"),
            None => format!("{self} is offline"),
        }
    }

    /// Returns the topics whose records may be removed to free space, largest first.
    pub(crate) fn topics_by_size(&self) -> Vec<(&str, i64)> {
        let mut sizes: BTreeMap<&str, i64> = BTreeMap::new();
        self.log_dir.replicas.iter().for_each(|replica| *sizes.entry(&replica.topic).or_default() += replica.size);
        let mut sizes = Vec::from_iter(sizes.into_iter().filter(|(topic, size)| *size > 0 && *topic != METADATA_TOPIC));
        sizes.sort_rows_by_key(|(_, size)| Reverse(*size));
        sizes
    }

    /// Returns a clause to append to the state.
    pub(crate) fn largest_topics(&self) -> String {
        let sizes = self.topics_by_size();
        let named = sizes.iter().map(|(topic, size)| format!("{topic} ({})", format::size(*size)));
        if sizes.is_empty() { String::new() } else { format!("; largest topics: {}", list(named.take(LARGEST_TOPICS))) }
    }
}

impl fmt::Display for Dir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of broker {}", self.log_dir.path, self.broker)
    }
}
