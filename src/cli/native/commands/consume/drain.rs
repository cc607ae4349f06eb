//! The partitions that `consume --group --until end` has to leave to other members of its group.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::error::CliError;
use logbus_client::{At, Cluster, Isolation, LastRecords};
use logbus_transfer::bounded::{Extents, Leaders};

/// The time between two checks of the group's offsets.
const INTERVAL: Duration = Duration::from_millis(500);

/// Follows the commits of the other members.
pub(super) struct Drain {
    cluster: Cluster,
    group: String,
    /// The offset after the last record of each partition. Many clients do not commit past the markers that follow it.
    targets: BTreeMap<At, i64>,
    committed: BTreeMap<At, i64>,
    checked_at: Option<Instant>,
    progress_at: Instant,
    /// The partitions that other members have finished.
    pub(super) finished_by_others: BTreeSet<At>,
}

impl Drain {
    pub(super) fn new(cluster: Cluster, group: String) -> Drain {
        Drain {
            cluster,
            group,
            targets: BTreeMap::new(),
            committed: BTreeMap::new(),
            checked_at: None,
            progress_at: Instant::now(),
            finished_by_others: BTreeSet::new(),
        }
    }

    /// Restarts the timeout, because this member is reading or has just been assigned its partitions.
    pub(super) fn note_progress(&mut self) {
        self.progress_at = Instant::now();
    }

    /// Returns whether the other members have committed nothing for the whole timeout.
    pub(super) fn is_stuck(&self) -> bool {
        self.checked_at.is_some_and(|at| at >= self.progress_at + self.cluster.config().api_timeout)
    }

    pub(super) fn is_due(&self) -> bool {
        self.checked_at.is_none_or(|at| at.elapsed() >= INTERVAL)
    }

    /// Removes the partitions from `open` that the group has committed up to their end.
    pub(super) async fn check(
        &mut self,
        open: &mut BTreeSet<At>,
        ends: &BTreeMap<At, i64>,
        isolation: Isolation,
    ) -> Result<(), CliError> {
        let partitions = Vec::from_iter(open.iter().cloned());
        self.find_targets(&partitions, ends, isolation).await?;

        let found = self.cluster.committed(&self.group, Some(&partitions)).await?;
        for at in partitions {
            let committed = found.get(&at).and_then(|found| found.as_ref().ok()).map_or(-1, |found| found.offset);
            if self.committed.insert(at.clone(), committed) != Some(committed) {
                self.note_progress();
            }

            // A partition without a target has no records.
            if self.targets.get(&at).is_none_or(|target| committed >= *target) {
                open.remove(&at);
                self.finished_by_others.insert(at);
            }
        }

        self.checked_at = Some(Instant::now());
        Ok(())
    }

    async fn find_targets(
        &mut self,
        partitions: &[At],
        ends: &BTreeMap<At, i64>,
        isolation: Isolation,
    ) -> Result<(), CliError> {
        let new = Vec::from_iter(partitions.iter().filter(|at| !self.targets.contains_key(*at)).cloned());
        if new.is_empty() {
            return Ok(());
        }

        let extents = Extents::take(Leaders::All(&self.cluster), &new, isolation, Duration::ZERO).await?;
        let mut wanted = Vec::new();
        for at in new {
            let log = extents.of(&at).map_or(0, |extent| extent.start)..ends[&at];
            if !log.is_empty() {
                self.targets.insert(at.clone(), log.end);
                wanted.push(LastRecords { at, log, count: 1 });
            }
        }

        let last = self.cluster.find_last_records(wanted, isolation, self.cluster.config().api_timeout).await;
        self.targets.extend(last.into_iter().filter(|(_, last)| last.is_exact).map(|(at, last)| (at, last.offset + 1)));
        Ok(())
    }
}
