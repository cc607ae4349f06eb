//! Finds the offsets that are no longer on a leader's disk, and that have no finished copy in the metadata topic.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::poller::offsets;
use crate::Result;
use crate::log_size::fetch_at;
use crate::remote_metadata::coverage::ANY_HISTORY;
use logbus_client::{At, Cluster, Isolation, OffsetAt};
use logbus_model::{CollectRows, ErrorCode, Offset};
use logbus_tasks::JoinSet;
use logbus_tiering::RemoteLog;

/// The most partitions that one poll reads from. Each read may be a request to the bucket.
const MAX_PROBES: usize = 4;

/// The first range of a partition's remote offsets without a finished copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataGap {
    /// The first offset.
    pub from: i64,
    /// The offset after the last.
    pub to: i64,
    /// Whether the metadata partition was trimmed. Brokers that read it earlier may still know the segments.
    pub is_trimmed: bool,
    /// Whether the metadata was read from its beginning, or the leader failed to return the first offset.
    pub is_confirmed: bool,
}

impl MetadataGap {
    /// Returns the first gap between two offsets that were looked up before `log` was read.
    pub(super) fn find(log: &RemoteLog, start: i64, local_start: i64, is_trimmed: bool) -> Option<MetadataGap> {
        // A new leader may not know yet that its predecessor's retention has deleted segments.
        let mut from = start.max(log.deleted_end().0);
        let mut to = local_start;
        for piece in log.pieces(ANY_HISTORY, Offset(from)) {
            if piece.from.0 > from {
                to = to.min(piece.from.0);
                break;
            }
            from = piece.to.0;
        }
        (from < to).then_some(MetadataGap { from, to, is_trimmed, is_confirmed: !is_trimmed })
    }

    /// Returns the part that is still remote, by offsets that were looked up after the metadata was read and after the
    /// probe. A probe of an offset that retention has deleted since proves nothing.
    fn within(self, start: i64, local_start: i64, has_failed_probe: bool) -> Option<MetadataGap> {
        let from = self.from.max(start);
        let to = self.to.min(local_start);
        let is_confirmed = self.is_confirmed || (has_failed_probe && from == self.from);
        (from < to).then_some(MetadataGap { from, to, is_confirmed, ..self })
    }
}

/// Looks the offsets up again, because retention may have run, or a topic may have been recreated, during the read.
/// A partition whose leader does not return them is left out. Sends no request without a suspected gap.
pub(super) async fn recheck(
    cluster: &Cluster,
    suspected: &BTreeMap<At, MetadataGap>,
) -> Result<BTreeMap<At, Option<MetadataGap>>> {
    let unreadable = probe(cluster, suspected).await;
    let partitions: Vec<At> = suspected.keys().cloned().collect();
    let local_starts = offsets(cluster, &partitions, OffsetAt::EarliestLocal, Isolation::ReadUncommitted).await?;
    let starts = offsets(cluster, &partitions, OffsetAt::Earliest, Isolation::ReadUncommitted).await?;
    let rechecked = |(at, gap): (&At, &MetadataGap)| {
        Some((at.clone(), gap.within(*starts.get(at)?, *local_starts.get(at)?, unreadable.contains(at))))
    };
    Ok(suspected.iter().filter_map(rechecked).to_map())
}

/// Returns the partitions with an unconfirmed gap whose leader fails to read it.
async fn probe(cluster: &Cluster, suspected: &BTreeMap<At, MetadataGap>) -> BTreeSet<At> {
    let mut requests = JoinSet::new();
    for (at, gap) in suspected.iter().filter(|(_, gap)| !gap.is_confirmed).take(MAX_PROBES) {
        let cluster = cluster.clone();
        let at = at.clone();
        let from = gap.from;
        requests.spawn(async move {
            let code = ErrorCode::from_code(fetch_at(&cluster, &at, from).await?.error_code);
            // The first is the error of logbus, and the second that of Kafka.
            matches!(code, ErrorCode::UnknownServerError | ErrorCode::OffsetOutOfRange).then_some(at)
        });
    }
    requests.join_all().await.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote_metadata::tests::{KEY, copy};
    use logbus_tiering::Catalog;

    fn find(copies: &[(i64, i64, bool)], start: i64, local_start: i64) -> Option<(i64, i64)> {
        let mut catalog = Catalog::default();
        for (id, &(from, to, is_finished)) in (1..).zip(copies) {
            copy(id, from..to, 0, is_finished).into_iter().for_each(|event| catalog.apply(event));
        }
        MetadataGap::find(catalog.log(KEY), start, local_start, false).map(|gap| (gap.from, gap.to))
    }

    #[test]
    fn only_remote_offsets_without_a_finished_copy_are_a_gap() {
        assert_eq!(find(&[], 0, 200), Some((0, 200)));
        assert_eq!(find(&[(100, 200, true)], 0, 200), Some((0, 100)));
        assert_eq!(find(&[(0, 100, true), (150, 200, true)], 0, 200), Some((100, 150)));
        assert_eq!(find(&[(0, 100, true), (100, 200, false)], 0, 200), Some((100, 200)));
        assert_eq!(find(&[(0, 100, true), (50, 200, true)], 20, 200), None);
        assert_eq!(find(&[(0, 100, true), (200, 300, true)], 0, 100), None, "the disk has the rest");
        assert_eq!(find(&[], 200, 200), None);
    }

    #[test]
    fn offsets_that_were_deleted_during_the_read_are_no_gap() {
        let gap = MetadataGap { from: 0, to: 100, is_trimmed: true, is_confirmed: false };
        assert_eq!(gap.within(100, 200, true), None);
        assert_eq!(gap.within(0, 0, true), None, "the topic was recreated");
        assert_eq!(gap.within(50, 200, true), Some(MetadataGap { from: 50, ..gap }));
        assert_eq!(gap.within(0, 200, true), Some(MetadataGap { is_confirmed: true, ..gap }));
    }
}
