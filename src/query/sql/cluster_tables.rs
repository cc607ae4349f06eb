//! The tables with cluster state, such as `groups()`.

use std::collections::BTreeMap;

use rusqlite::types::Value;

use crate::execution::Execution;
use crate::snapshot::unavailable_reason;
use crate::table_ref::ClusterTable;
use crate::{ColumnType, Result};
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{ErrorKind, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::{ErrorCode, plural};
use logbus_ops::configs::{self, Resource};
use logbus_ops::groups::{self, DescribedGroup, PartitionLag};

type Rows = Vec<Vec<Value>>;
/// The kinds of things that ACLs leave out of a table, such as `topics`.
type Hidden = BTreeMap<String, Part>;

/// Builds a row from values of different types.
macro_rules! row {
    ($($value:expr),* $(,)?) => { vec![$(Value::from($value)),*] };
}

impl ClusterTable {
    pub const fn columns(self) -> &'static [(&'static str, ColumnType)] {
        use ColumnType::{Boolean, Integer, Json, Text};
        match self {
            ClusterTable::Brokers => &[("broker", Integer), ("host", Text), ("port", Integer), ("rack", Text)],
            ClusterTable::Topics => {
                &[("topic", Text), ("partitions", Integer), ("replication_factor", Integer), ("internal", Boolean)]
            }
            ClusterTable::Partitions => &[
                ("topic", Text),
                ("partition", Integer),
                ("leader", Integer),
                ("replicas", Json),
                ("isr", Json),
                ("start_offset", Integer),
                ("end_offset", Integer),
                ("error", Text),
            ],
            ClusterTable::Groups => &[
                ("group_id", Text),
                ("type", Text),
                ("state", Text),
                ("members", Integer),
                ("topic", Text),
                ("partition", Integer),
                ("committed_offset", Integer),
                ("end_offset", Integer),
                ("lag", Integer),
                ("client_id", Text),
                ("host", Text),
            ],
            ClusterTable::Configs => {
                &[("resource_type", Text), ("resource", Text), ("name", Text), ("value", Text), ("source", Text)]
            }
        }
    }

    /// Reads the state from the cluster.
    pub fn read(self, execution: &Execution) -> Result<(Rows, Hidden)> {
        let mut hidden = self.silently_hidden(execution)?;
        let metadata = || Ok::<_, crate::SqlError>(execution.wait(execution.engine.cluster.metadata(Topics::All))??);
        let rows = match self {
            ClusterTable::Brokers => metadata()?
                .brokers
                .into_values()
                .map(|broker| row![broker.id, broker.host, broker.port, broker.rack])
                .collect(),
            ClusterTable::Topics => topics(metadata()?),
            ClusterTable::Partitions => partitions(execution, &metadata()?)?,
            ClusterTable::Groups => groups(execution, &mut hidden)?,
            ClusterTable::Configs => configs(execution, &metadata()?, &mut hidden)?,
        };
        Ok((rows, hidden))
    }

    /// Returns what the brokers leave out without an error. That includes a group's offsets for a hidden topic.
    fn silently_hidden(self, execution: &Execution) -> Result<Hidden> {
        let mut hidden = Hidden::new();
        if self != ClusterTable::Brokers {
            let visibility = execution.wait(execution.engine.cluster.visibility())??;
            hidden.extend((!visibility.all_topics).then(|| ("topics".to_owned(), Part::Topics)));
            hidden.extend(
                (self == ClusterTable::Groups && !visibility.all_groups).then(|| ("groups".to_owned(), Part::Groups)),
            );
        }
        Ok(hidden)
    }
}

/// Returns the shortfall of rows of `partitions()` that have an error in place of their offsets.
pub(crate) fn unknown_offsets(rows: &Rows) -> Option<Shortfall> {
    let count = rows.iter().filter(|row| row.last() != Some(&Value::Null)).count();
    let fact = format!("the offsets of {} are NULL", plural(count, "partition"));
    (count > 0).then(|| Shortfall::new(Part::Partitions, fact, "the error column has the reason"))
}

fn topics(metadata: Metadata) -> Rows {
    let row = |topic: logbus_client::Topic| {
        let replication_factor = topic.partitions.iter().map(|partition| partition.replicas.len() as i64).min();
        row![topic.name, topic.partitions.len() as i64, replication_factor, topic.internal]
    };
    metadata.topics.into_values().map(row).collect()
}

/// Lists partitions. An offline one is part of the state, so it has a row with an error.
fn partitions(execution: &Execution, metadata: &Metadata) -> Result<Rows> {
    let all = || {
        metadata
            .topics
            .values()
            .flat_map(|topic| topic.partitions.iter().map(move |p| ((topic.name.clone(), p.index), p)))
    };
    let list = |kind| {
        let wanted: Vec<_> = all().map(|(at, _)| (at, kind)).collect();
        execution.wait(execution.engine.cluster.list_offsets(wanted, Isolation::ReadUncommitted))
    };
    let starts = list(OffsetAt::Earliest)??;
    let ends = list(OffsetAt::Latest)??;
    let mut rows = Vec::new();
    for (at, partition) in all() {
        let [start, end] =
            [&starts, &ends].map(|found| found.get(&at).copied().unwrap_or(Err(ErrorCode::UnknownServerError)));
        let error = start.and(end).err().map(|code| unavailable_reason(code).to_owned());
        let [replicas, isr] = [&partition.replicas, &partition.isr].map(|ids| format!("{ids:?}").replace(' ', ""));
        let [start, end] = [start, end].map(|found| found.ok().map(|found| found.offset));
        rows.push(row![at.0, at.1, Some(partition.leader).filter(|id| *id >= 0), replicas, isr, start, end, error]);
    }
    Ok(rows)
}

/// Lists each partition of each group. A group without partitions has one row.
fn groups(execution: &Execution, hidden: &mut Hidden) -> Result<Rows> {
    let cluster = &execution.engine.cluster;
    let listed = execution.take(execution.wait(groups::list_consuming(cluster))??)?;
    let mut described = Vec::new();
    for (name, result) in execution.wait(groups::describe_listed(cluster, &listed))?? {
        match result {
            Ok(group) => described.push(group),
            Err(error) if error.kind() == ErrorKind::Denied => drop(hidden.insert("groups".to_owned(), Part::Groups)),
            Err(error) => execution.report_missing(Part::Groups, &format!("group {name}"), &error.to_string())?,
        }
    }
    let mut rows = Vec::new();
    for (group, partitions) in described.iter().zip(execution.wait(groups::offsets_of(cluster, &described))??) {
        let partitions = partitions.or_else(|error| {
            execution
                .report_missing(Part::Groups, &format!("the offsets of group {}", group.group), &error.to_string())
                .map(|()| Vec::new())
        })?;
        for partition in &partitions {
            let is_deleted =
                matches!(partition.error, Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId));
            if let Some(reason) = partition.reason().filter(|_| !is_deleted) {
                execution.report_missing(
                    Part::Partitions,
                    &format!("{}-{}", partition.topic, partition.partition),
                    &reason,
                )?;
            }
            rows.push(group_row(group, Some(partition)));
        }
        rows.extend(partitions.is_empty().then(|| group_row(group, None)));
    }
    Ok(rows)
}

fn group_row(group: &DescribedGroup, partition: Option<&PartitionLag>) -> Vec<Value> {
    let member = partition.and_then(|partition| group.members.get(partition.member?));
    row![
        group.group.clone(),
        group.kind.to_lowercase(),
        group.state.clone(),
        group.members.len() as i64,
        partition.map(|partition| partition.topic.clone()),
        partition.map(|partition| partition.partition),
        partition.and_then(|partition| partition.committed),
        partition.and_then(|partition| partition.end),
        partition.and_then(|partition| partition.lag),
        member.map(|member| member.client_id.clone()),
        member.map(|member| member.host.clone()),
    ]
}

fn configs(execution: &Execution, metadata: &Metadata, hidden: &mut Hidden) -> Result<Rows> {
    let topics: Vec<Resource> = metadata.topics.keys().map(|topic| Resource::topic(topic)).collect();
    let brokers = metadata.brokers.keys().map(|id| ("broker", vec![Resource::broker(Some(*id))]));
    let mut rows = Vec::new();
    for (kind, resources) in brokers.chain([("topic", topics)]) {
        let described =
            match (execution.wait(configs::describe(&execution.engine.cluster, &resources, false))?, &resources[..]) {
                (Err(error), [broker]) if error.is_retriable() => {
                    execution.report_missing(Part::Configs, &format!("the configs of {broker}"), &error.to_string())?;
                    continue;
                }
                (described, _) => described?,
            };
        for configs in described {
            match configs.result {
                Ok(entries) => rows.extend(entries.into_iter().map(|entry| {
                    let source = entry.source.kafka_name().to_owned();
                    row![kind.to_owned(), configs.resource.name.clone(), entry.name, entry.value, source]
                })),
                Err(refusal) if refusal.kind() == ErrorKind::Denied => {
                    hidden.insert(format!("{kind} configs"), Part::Configs);
                }
                Err(refusal) => execution.report_missing(
                    Part::Configs,
                    &format!("the configs of {}", configs.resource),
                    refusal.text(),
                )?,
            }
        }
    }
    Ok(rows)
}
