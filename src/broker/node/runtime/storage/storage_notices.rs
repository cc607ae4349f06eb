//! What only this broker knows about its stored records. `logbus-findings` turns each kind of notice into a finding.

use std::collections::BTreeMap;

use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::Partition;
use logbus_model::SortRows as _;
use logbus_set_aside::Entry;
use logbus_wire::messages::describe_load::StorageNotice;

/// A partition has lost committed records.
pub(crate) const LOST: &str = "records-lost";
/// Records were set aside for a reason that needs attention.
const SET_ASIDE: &str = "records-set-aside";
/// Records were set aside in normal operation.
const ROUTINE: &str = "routine-set-aside";
/// A replica has a segment that cannot be served.
const CORRUPT: &str = "segment-corrupt";
/// Represents the notices of one kind that did not fit. Its reason is that kind.
const OMITTED: &str = "omitted";

/// Limits a response to a few hundred kilobytes. It applies to each kind, so that many of one kind never hide another.
const MAX_PER_KIND: usize = 500;

impl Broker {
    /// Returns all notices, newest first.
    pub fn storage_notices(&self) -> Vec<StorageNotice> {
        let retention_ms = self.in_force.load().log_set_aside_retention_ms();
        let entries = self.replicas.set_aside_entries();
        let mut notices: Vec<_> = entries.iter().filter_map(|entry| of_set_aside(entry, retention_ms)).collect();
        notices.extend(self.replicas.all().iter().filter_map(|partition| of_corruption(partition)));
        notices.extend(self.replicas.tiering().into_iter().flat_map(|tiering| tiering.notices()));
        notices.sort_rows_by_key(|notice| std::cmp::Reverse(notice.since_ms));
        notices
    }
}

fn of_corruption(partition: &Partition) -> Option<StorageNotice> {
    Some(StorageNotice {
        first_offset: partition.first_corrupt_segment()?.0,
        kind: CORRUPT.to_owned(),
        topic: partition.name().topic.to_string(),
        partition: partition.name().partition,
        location: partition.log_dir().display().to_string(),
        ..Default::default()
    })
}

fn of_set_aside(entry: &Entry, retention_ms: i64) -> Option<StorageNotice> {
    let lost = entry.lost();
    let bytes = entry.bytes();
    let kind = match lost {
        Some(_) => LOST,
        None if bytes == 0 => return None,
        None if entry.is_routine() => ROUTINE,
        None => SET_ASIDE,
    };
    Some(StorageNotice {
        kind: kind.to_owned(),
        id: entry.id.clone(),
        topic: entry.partition.topic.to_string(),
        partition: entry.partition.partition,
        location: entry.log_dir.display().to_string(),
        reason: entry.reason().to_owned(),
        first_offset: lost.map_or(-1, |lost| lost.first),
        end_offset: lost.map_or(-1, |lost| lost.end),
        bytes: i64::try_from(bytes).unwrap_or(i64::MAX),
        since_ms: entry.manifest.as_ref().map_or(-1, |manifest| manifest.at_ms),
        expires_ms: entry.expires(retention_ms).map_or(-1, |at| at.0),
    })
}

/// Keeps the first notices of each kind, and adds one that represents the rest.
pub(crate) fn bounded(mut notices: Vec<StorageNotice>) -> Vec<StorageNotice> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    notices.retain(|notice| {
        let count = counts.entry(notice.kind.clone()).or_default();
        *count += 1;
        *count <= MAX_PER_KIND
    });
    let omitted = counts.into_iter().filter(|(_, count)| *count > MAX_PER_KIND);
    notices.extend(omitted.map(|(reason, _)| StorageNotice { kind: OMITTED.to_owned(), reason, ..Default::default() }));
    notices
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_notices_of_one_kind_do_not_hide_another() {
        let notice = |kind: &str| StorageNotice { kind: kind.to_owned(), ..Default::default() };
        let all = std::iter::repeat_n(notice(ROUTINE), 2 * MAX_PER_KIND).chain([notice(LOST)]).collect();
        let rest: Vec<_> = bounded(all).into_iter().skip(MAX_PER_KIND).map(|n| (n.kind, n.reason)).collect();
        assert_eq!(rest, [(LOST.to_owned(), String::new()), (OMITTED.to_owned(), ROUTINE.to_owned())]);
    }
}
