//! Saves the progress of a copy. A checkpoint covers only acknowledged records, and names the source offsets that may
//! be sent before the next one.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::{Copier, Result};
use crate::copy::state::{self, Checkpoint, Resume};
use crate::fetch;
use crate::transfer::{Position, TopicIdentity, describe_truncations, find_truncations, lasting};
use logbus_client::{At, ErrorKind, OffsetAt};
use logbus_model::{CollectRows as _, Warning};
use logbus_ops::OpsError;

/// Maximum number of offsets of a partition to process between checkpoints. This bounds the range that recovery must
/// check after a kill.
const MAX_OFFSETS_PER_CHECKPOINT: i64 = 100_000;
/// Interval between checkpoints without progress. They restore the offsets of a group that was deleted.
const IDLE_INTERVAL: Duration = Duration::from_secs(600);

impl Copier {
    /// Makes sure that a checkpoint allows these offsets to be sent. Otherwise, recovery would not look for them.
    pub(super) async fn reserve(&mut self, index: i32, offsets: &Range<i64>) -> Result<()> {
        if self.recovery.is_some() || self.state.in_flight_limits.get(&index).is_some_and(|limit| offsets.end <= *limit)
        {
            return Ok(());
        }
        self.partition(index).tracker.advance_to(offsets.start);
        let mut limits = self.in_flight_limits();
        limits.entry(index).and_modify(|limit| *limit = offsets.end.max(*limit));
        self.save(limits).await
    }

    fn in_flight_limits(&self) -> BTreeMap<i32, i64> {
        let limit = |(index, partition): (&i32, &super::Partition)| {
            let limit = partition.tracker.position().saturating_add(MAX_OFFSETS_PER_CHECKPOINT);
            (*index, self.bounds.get(index).map_or(limit, |bound| limit.min(*bound)))
        };
        self.partitions.iter().map(limit).to_map()
    }

    /// Returns the time at which [`Copier::checkpoint_if_due`] has work to do.
    pub fn checkpoint_due(&self) -> Instant {
        self.saved_at + if self.has_unsaved_progress { self.options.checkpoint_interval } else { IDLE_INTERVAL }
    }

    /// Saves the progress if the checkpoint interval has passed.
    ///
    /// # Errors
    /// As for [`Copier::checkpoint`].
    pub async fn checkpoint_if_due(&mut self) -> Result<()> {
        if Instant::now() >= self.checkpoint_due() { self.checkpoint().await } else { Ok(()) }
    }

    /// Waits for all acknowledgements, then saves the progress.
    ///
    /// # Errors
    /// Fails if the destination has not kept the records, or if the progress cannot be stored.
    pub async fn checkpoint(&mut self) -> Result<()> {
        self.save(self.in_flight_limits()).await
    }

    /// Saves a checkpoint which says that every sent record is accounted for.
    ///
    /// # Errors
    /// As for [`Copier::checkpoint`].
    pub async fn finish(&mut self) -> Result<()> {
        self.save(BTreeMap::new()).await
    }

    /// Returns the position up to which each source partition was read.
    pub(super) fn read_positions(&self) -> BTreeMap<i32, Position> {
        let position = |(index, partition): (&i32, &super::Partition)| {
            let read = partition.read?;
            Some((*index, Position { offset: read.offset.min(partition.tracker.reached()), ..read }))
        };
        self.partitions.iter().filter_map(position).to_map()
    }

    async fn save(&mut self, in_flight_limits: BTreeMap<i32, i64>) -> Result<()> {
        self.flush().await?;
        let mut state = self.state.clone();
        state.has_gap |= self.has_gap;
        // An interrupted recovery starts over, because the saved progress must match the saved end offsets.
        if self.recovery.is_none() {
            self.confirm_written().await?;
            self.advance(&mut state, in_flight_limits);
        }
        if !self.job.dry_run {
            let mut stored = state.clone();
            if stored.in_flight_limits.is_empty() {
                // Anything written to the destination from now on comes from another producer.
                stored.ends.clear();
            }
            self.store(&stored).await?;
            self.save_lasting_copy(&stored).await?;
        }
        (self.state, self.saved_at, self.has_unsaved_progress) = (state, Instant::now(), false);
        Ok(())
    }

    /// Saves a checkpoint, unless another run has saved its own since the last one. No lock reaches other machines.
    async fn store(&mut self, checkpoint: &Checkpoint) -> Result<()> {
        let job = &self.job;
        state::check_unchanged(job, &self.committed).await?;

        // A commit that fails may still have been stored.
        self.committed.clear();
        state::save(&job.resume, &job.source, &job.from, checkpoint).await?;
        if matches!(job.resume, Resume::Group(_)) {
            self.committed = checkpoint.committed_offsets(&job.from)?;
        }
        Ok(())
    }

    /// Keeps a redrive's progress beyond the life of its group. A copy needs none, because its destination shows that it
    /// has run.
    async fn save_lasting_copy(&mut self, state: &Checkpoint) -> Result<()> {
        let job = Arc::clone(&self.job);
        let (Resume::Group(group), true) = (&job.resume, self.keeps_lasting_copy) else { return Ok(()) };
        let saved = lasting::save(&job.source, group, &job.from, &state.committed_offsets(&job.from)?).await;

        if let Err(error) = saved {
            self.keeps_lasting_copy = false;
            // Most principals may not create topics, and the group's offsets do not expire.
            if error.kind() != ErrorKind::Denied {
                self.warn(Warning::convenience(format!("only group {group} has the progress, so keep it: {error}")));
            }
        }
        Ok(())
    }

    fn advance(&self, state: &mut Checkpoint, in_flight_limits: BTreeMap<i32, i64>) {
        state.in_flight_limits.retain(|index, _| !self.partitions.contains_key(index));
        // Records from an earlier run with other partitions may still need to be found behind the saved end offsets.
        if state.in_flight_limits.is_empty() {
            for (at, end) in &self.acknowledged {
                state.ends.entry(at.clone()).and_modify(|saved| *saved = *end.max(saved));
            }
        }
        state.in_flight_limits.extend(in_flight_limits);
        if self.counts.filtered > 0 && !self.job.keeps_rest {
            state.filter = Some(self.filter_checksum());
        }
        state.read.extend(self.read_positions());
        state.written.extend(&self.written);
        for (index, partition) in &self.partitions {
            state.done.insert(*index, partition.tracker.done());
            match &partition.map {
                Some(map) => drop(state.maps.insert(*index, map.clone())),
                None => drop(state.maps.remove(index)),
            }
        }
    }

    /// Checks that the destination still has what it acknowledged since the last checkpoint, and notes the leader
    /// epochs in which it has.
    async fn confirm_written(&mut self) -> Result<()> {
        let Some(identity) = self.state.destination.clone().filter(|_| self.mirror_topic().is_some()) else {
            return Ok(());
        };
        let is_new =
            |(index, now): &(&i32, &Position)| self.state.written.get(index).is_none_or(|old| old.offset < now.offset);
        let changed: Vec<At> =
            self.written.iter().filter(is_new).map(|(index, _)| (identity.topic.clone(), *index)).collect();
        if changed.is_empty() {
            return Ok(());
        }
        let cluster = &self.job.destination;
        let lost = |fact: String| OpsError::blocked(format!("{fact} during the copy"), super::CHANGE_HINT);
        let ends = fetch::found_offsets(cluster, &changed, OffsetAt::Latest).await?;
        if !TopicIdentity::look_up(cluster, &identity.topic).await?.0.matches(&identity) {
            return Err(lost(format!("the destination topic {} was deleted and recreated", identity.topic)).into());
        }
        let mut truncations = BTreeMap::new();
        let mut before_election = BTreeMap::new();
        for (at, end) in &ends {
            truncations.extend((end.offset < self.written[&at.1].offset).then(|| (at.clone(), end.offset)));
            let saved = self.state.written.get(&at.1).filter(|saved| saved.leader_epoch != end.leader_epoch);
            before_election.extend(saved.map(|saved| (at.clone(), *saved)));
        }
        truncations.extend(find_truncations(cluster, &before_election).await?);
        if !truncations.is_empty() {
            return Err(lost(format!("in the destination, {}", describe_truncations(&truncations))).into());
        }
        for (at, end) in ends {
            self.written.entry(at.1).and_modify(|written| written.leader_epoch = end.leader_epoch);
        }
        Ok(())
    }
}
