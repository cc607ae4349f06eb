//! Notices progress that is older than the destination, such as a state file from a backup.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Copier, Result};
use crate::fetch::{self, Fetcher, batch_error};
use crate::transfer::{fingerprint, without_schema_ids};
use logbus_client::{At, Cluster, ErrorKind, OffsetAt};
use logbus_wire::batch::Record;

/// Maximum number of offsets to search in a partition. The recovery after a failover searches its whole destination.
const MAX_OFFSETS: i64 = 100_000;

impl Copier {
    /// Reports a gap if a destination partition has the record that would be sent next.
    pub(super) async fn check_progress_is_latest(&mut self) -> Result<()> {
        let Some(topic) = self.mirror_topic().filter(|_| self.keeps_partitions()) else { return Ok(()) };
        let job = &self.job;
        let with_time = self.destinations.get(topic).is_none_or(|found| found.keeps_timestamps);
        let resumed = self
            .written
            .keys()
            .filter(|index| self.state.done.contains_key(index) && self.partitions.contains_key(index));
        let partitions = Vec::from_iter(resumed.map(|index| (topic.to_owned(), *index)));
        let mut ends: BTreeMap<At, i64> = fetch::log_offsets(&job.destination, &partitions, OffsetAt::Latest).await?;
        ends.retain(|at, end| *end > self.written[&at.1].offset);
        let mut fact = None;
        let content = |record: &Record<'_>| fingerprint(&without_schema_ids(record), with_time);
        for (to, end) in ends {
            let from = self.at(to.1);
            let next = self.partitions[&to.1].tracker.position();
            let start = self.written[&to.1].offset;
            let source_end = fetch::log_offset(&job.source, &from, OffsetAt::Latest).await?.min(next + MAX_OFFSETS);
            let selected = |record: &Record<'_>| job.filter.matches(record).then(|| content(record));
            let Some(wanted) = find(&job.source, &from, next..source_end, selected).await? else { continue };
            let name = format!("{topic}-{}", to.1);
            if self.options.has_failed_over
                && fetch::log_offset(&job.destination, &to, OffsetAt::Earliest).await? > start
            {
                fact = Some(format!("the saved progress may be outdated: {name} has deleted the records that show it"));
                break;
            }
            // Without timestamps, a later record of another producer can be equal.
            let most = match with_time {
                true if self.options.has_failed_over => end - start,
                true => MAX_OFFSETS,
                false => 1,
            };
            let is_wanted = |record: &Record<'_>| (content(record) == wanted).then_some(wanted);
            match find(&job.destination, &to, start..end.min(start + most), is_wanted).await {
                Ok(Some(_)) => {
                    fact = Some(format!("the saved progress seems outdated: {name} already has the next record"));
                    break;
                }
                // A copy that was not killed needs no Read on its destination.
                Err(error) if error.kind() != ErrorKind::Denied => return Err(error.into()),
                _ => {}
            }
        }
        fact.map_or(Ok(()), |fact| self.accept_gap(fact))
    }
}

/// Returns the first result of `select` for the committed records in a range.
async fn find<T>(
    cluster: &Cluster,
    at: &At,
    offsets: Range<i64>,
    select: impl Fn(&Record<'_>) -> Option<T>,
) -> logbus_ops::Result<Option<T>> {
    if offsets.is_empty() {
        return Ok(None);
    }
    let mut fetcher = Fetcher::new(cluster, vec![(at.clone(), offsets.clone())]);
    while let Some(chunks) = fetcher.next().await? {
        for batch in chunks.iter().flat_map(|chunk| &chunk.batches) {
            let mut scratch = Vec::new();
            let records =
                batch.records(&mut scratch).map_err(|error| batch_error(at, batch.header.base_offset.0, error))?;
            if let Some(found) =
                records.flatten().filter(|each| offsets.contains(&each.offset.0)).find_map(|each| select(&each))
            {
                return Ok(Some(found));
            }
        }
    }
    Ok(None)
}
