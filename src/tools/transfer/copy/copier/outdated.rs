//! Notices progress that is older than the destination, such as a state file from a backup.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Copier, Result};
use crate::copy::Filter;
use crate::fetch::{self, Fetcher, batch_error};
use crate::transfer::{Fingerprint, fingerprint, without_schema_ids};
use logbus_client::{At, Cluster, ErrorKind, OffsetAt};

/// Maximum number of source offsets to read in search of the next record that the filter selects.
const MAX_OFFSETS: i64 = 100_000;

impl Copier {
    /// Reports a gap if a destination partition continues with the record that would be sent next.
    pub(super) async fn check_progress_is_latest(&mut self) -> Result<()> {
        let Some(topic) = self.mirror_topic().filter(|_| self.keeps_partitions()) else { return Ok(()) };
        let (job, with_time) = (&self.job, self.destinations.get(topic).is_none_or(|found| found.keeps_timestamps));
        let resumed = self
            .written
            .keys()
            .filter(|index| self.state.done.contains_key(index) && self.partitions.contains_key(index));
        let partitions = Vec::from_iter(resumed.map(|index| (topic.to_owned(), *index)));
        let mut ends: BTreeMap<At, i64> = fetch::log_offsets(&job.destination, &partitions, OffsetAt::Latest).await?;
        ends.retain(|at, end| *end > self.written[&at.1].offset);
        let mut fact = None;
        for (to, end) in ends {
            let (from, next) = (self.at(to.1), self.partitions[&to.1].tracker.position());
            let source_end = fetch::log_offset(&job.source, &from, OffsetAt::Latest).await?.min(next + MAX_OFFSETS);
            let Some(wanted) = first(&job.source, &from, next..source_end, &job.filter, with_time).await? else {
                continue;
            };
            match first(&job.destination, &to, self.written[&to.1].offset..end, &Filter::default(), with_time).await {
                Ok(found) if found == Some(wanted) => {
                    fact =
                        Some(format!("the saved progress is outdated: {topic}-{} already has the next record", to.1));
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

/// Returns the fingerprint of the first committed record that a filter selects.
async fn first(
    cluster: &Cluster,
    at: &At,
    offsets: Range<i64>,
    filter: &Filter,
    with_time: bool,
) -> logbus_ops::Result<Option<Fingerprint>> {
    if offsets.is_empty() {
        return Ok(None);
    }
    let mut fetcher = Fetcher::new(cluster, vec![(at.clone(), offsets.clone())]);
    while let Some(chunks) = fetcher.next().await? {
        for batch in chunks.iter().flat_map(|chunk| &chunk.batches) {
            let mut scratch = Vec::new();
            let records =
                batch.records(&mut scratch).map_err(|error| batch_error(at, batch.header.base_offset.0, error))?;
            if let Some(record) =
                records.flatten().find(|each| offsets.contains(&each.offset.0) && filter.matches(each))
            {
                return Ok(Some(fingerprint(&without_schema_ids(&record), with_time)));
            }
        }
    }
    Ok(None)
}
