//! The offsets of a topic at the start of a statement. All scans of the topic read up to them.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::bounds::Bounds;
use crate::execution::Execution;
use crate::table_ref::ClusterTable;
use crate::{Result, SqlError};
use logbus_client::shortfall::Part;
use logbus_client::{At, ClientError, Isolation, OffsetAt, Topic, Topics, is_unreadable_log, lookup_error};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs, Uuid};
use logbus_transfer::bounded::{Extents, Leaders, Outage};

/// The offset of each partition, or the reason why it is unknown.
pub(crate) type Offsets = BTreeMap<i32, Result<i64, ErrorCode>>;

/// The committed offsets of a topic's partitions.
#[derive(Debug)]
pub struct Snapshot {
    pub topic: String,
    pub topic_id: Uuid,
    extents: Extents,
}

impl Snapshot {
    pub(crate) fn take(execution: &Execution, topic: &Topic) -> Result<Snapshot> {
        let partitions: Vec<At> = topic.partitions.iter().map(|each| (topic.name.clone(), each.index)).collect();
        let leaders = Leaders::All(&execution.engine.cluster);
        let wait = execution.transaction_wait();
        let extents = execution.wait(Extents::take(leaders, &partitions, Isolation::ReadCommitted, wait))??;
        Ok(Snapshot { topic: topic.name.clone(), topic_id: topic.id, extents })
    }

    /// Returns the partitions whose offsets are known.
    pub(crate) fn available(&self) -> impl Iterator<Item = (At, Range<i64>)> {
        self.extents.known().map(|(at, extent)| (at.clone(), extent.readable()))
    }

    /// Returns the other partitions, each with the reason.
    pub(crate) fn unavailable(&self) -> impl Iterator<Item = (i32, &'static str)> {
        self.extents.iter().filter_map(|((_, partition), extent)| Some((*partition, unavailable_reason(extent.err()?))))
    }

    /// Returns the number of offsets, which estimates the number of records.
    pub(crate) fn size(&self) -> i64 {
        self.extents.known().map(|(_, extent)| extent.readable()).map(|range| range.end - range.start).sum()
    }

    /// Returns the offsets within `bounds` that open transactions hold back.
    pub(crate) fn held_back(&self, bounds: &Bounds) -> Vec<(At, Range<i64>)> {
        let held = self.extents.held_back().filter(|(at, _)| bounds.has_partition(at.1.into()));
        held.map(|(at, held)| (at.clone(), bounds.clamp(&held))).filter(|(_, held)| !held.is_empty()).collect()
    }

    /// Returns the range to fetch from each partition within `bounds`.
    pub(crate) fn ranges(&self, execution: &Execution, bounds: &Bounds) -> Result<Vec<(At, Range<i64>)>> {
        let mut ranges = BTreeMap::new();
        for ((_, partition), extent) in self.extents.iter().filter(|(at, _)| bounds.has_partition(at.1.into())) {
            match extent {
                Ok(extent) => drop(ranges.insert(*partition, bounds.clamp(&extent.readable()))),
                Err(code) => self.report_unavailable(execution, *partition, code)?,
            }
        }
        if let Some(since) = bounds.since() {
            let at = OffsetAt::Time(TimestampMs(since));
            let partitions = ranges.keys().copied();
            for (partition, found) in list_offsets(execution, &self.topic, partitions, at, Isolation::ReadCommitted)? {
                let Some(range) = ranges.remove(&partition) else { continue };
                let start = match found {
                    Ok(..0) => range.end,
                    Ok(offset) => offset.clamp(range.start, range.end),
                    Err(code) => {
                        self.report_unavailable(execution, partition, code)?;
                        continue;
                    }
                };
                ranges.insert(partition, start..range.end);
            }
        }
        Ok(ranges.into_iter().map(|(partition, range)| ((self.topic.clone(), partition), range)).collect())
    }

    fn report_unavailable(&self, execution: &Execution, partition: i32, code: ErrorCode) -> Result<()> {
        let name = format!("{}-{partition}", self.topic);
        if is_unreadable_log(code) && !(code.is_retriable() && execution.engine.allow_partial) {
            return Err(lookup_error(&name, code).into());
        }
        if !code.is_retriable() && code != ErrorCode::BrokerNotAvailable {
            return Err(ClientError::refused(format!("cannot read {name}"), code, None).into());
        }
        execution.report_missing(Part::Records, &name, unavailable_reason(code))
    }
}

/// Describes why the offsets of a partition are unknown.
pub(crate) fn unavailable_reason(code: ErrorCode) -> &'static str {
    Outage::reason(code)
}

/// Looks up one kind of offset in some partitions of a topic.
pub(crate) fn list_offsets(
    execution: &Execution,
    topic: &str,
    partitions: impl Iterator<Item = i32>,
    at: OffsetAt,
    isolation: Isolation,
) -> Result<Offsets> {
    let wanted: Vec<_> = partitions.map(|partition| ((topic.to_owned(), partition), at)).collect();
    let found = execution.wait(execution.engine.cluster.list_offsets(wanted, isolation))??;
    Ok(found.into_iter().map(|((_, partition), found)| (partition, found.map(|found| found.offset))).to_map())
}

/// Returns the metadata of a topic, or `None` if it does not exist.
pub(crate) fn find_topic(execution: &Execution, name: &str) -> Result<Option<Topic>> {
    let names = [name.to_owned()];
    let mut metadata = execution.wait(execution.engine.cluster.metadata(Topics::Named(&names)))??;
    let Some(topic) = metadata.topics.remove(name) else { return Ok(None) };
    match topic.error {
        ErrorCode::None => Ok(Some(topic)),
        ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException => Ok(None),
        code => Err(ClientError::refused(format!("cannot describe topic {name}"), code, None).into()),
    }
}

/// Returns the metadata of a topic that must exist.
pub(crate) fn require_topic(execution: &Execution, name: &str) -> Result<Topic> {
    find_topic(execution, name)?.ok_or_else(|| {
        let hint = match name {
            "latest" | "tumble" => format!("the arguments of {name} need single quotes: {name}('orders'…)"),
            _ if ClusterTable::from_name(name).is_some() => format!("for the cluster's {name}, write {name}()"),
            _ => "SHOW TOPICS lists the topics; names are case-sensitive".to_owned(),
        };
        SqlError::invalid(format!("topic {name} does not exist"), hint)
    })
}
