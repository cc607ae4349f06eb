//! Starts or resumes a copy. Saved progress counts only if both topics are the same, and neither has lost records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::destinations::{new_writer, too_few_partitions};
use super::{CHANGE_HINT, Copier, Partition, Recovery, Result};
use crate::bounded::{Extents, Leaders};
use crate::copy::progress::{CompletedOffsets, OffsetTracker};
use crate::copy::state::{self, Checkpoint, Diversion, Since};
use crate::copy::tail::Tail;
use crate::copy::{Partitioning, Resume, Route, check_first_run, is_same_cluster};
use crate::fetch;
use crate::transfer::{OffsetMap, Position, TopicIdentity, describe_truncations, find_truncations};
use logbus_client::{At, Cluster, ErrorKind, Isolation, LastRecords, OffsetAt, StartAt, Topic, Topics};
use logbus_model::{CollectRows as _, ErrorCode, SuggestedCommand, TimestampMs, Warning};
use logbus_ops::OpsError;

impl Copier {
    /// Loads the saved progress, checks it, and prepares the destination. It may be called again after an error, and
    /// then continues from the last checkpoint. Returns the source's offsets, after waiting up to `transaction_wait`.
    ///
    /// # Errors
    /// Fails if a topic is missing, if the progress belongs to another copy, or if the copy would have a gap.
    pub async fn open(&mut self, transaction_wait: Duration) -> Result<Extents> {
        let job = Arc::clone(&self.job);
        let (source, topic) = TopicIdentity::look_up(&job.source, &job.from).await?;
        let destination = match &job.route {
            Route::Topic(to) => Some(TopicIdentity::look_up(&job.destination, to).await?),
            Route::Header(_) => None,
        };
        if destination.as_ref().is_some_and(|(to, _)| source.cluster.is_some() && to.matches(&source)) {
            return Err(OpsError::Invalid(format!("cannot copy topic {} into itself", job.from)).into());
        }
        let destination = destination.filter(|_| !job.keeps_rest);
        let extents = self.extents(&self.chosen(&topic), transaction_wait).await?;
        // Without a store, only this process knows the progress.
        let in_memory = (!self.state.done.is_empty()).then(|| self.state.clone());
        let loaded = state::load(&job).await?.or(in_memory);
        self.committed.clear();
        let is_first_run = loaded.is_none();
        let saved = match loaded {
            Some(saved) => self.applicable(saved, &source, destination.as_ref()).await?,
            None => None,
        };
        let is_resumed = saved.is_some();
        let mut state = saved.unwrap_or_default();
        if job.keeps_rest {
            let cluster = match is_same_cluster(&job.source, &job.destination).await? {
                true => state::SAME_CLUSTER.to_owned(),
                false => job.destination.recent_metadata(&[]).await?.cluster_id.unwrap_or_default(),
            };
            let is_by_content =
                job.filter.key.is_some() || job.filter.key_regex.is_some() || !job.filter.headers.is_empty();
            state.redrive_to(&job.resume, cluster, is_by_content.then(|| self.filter_checksum()))?;
            self.report_diversion(&mut state);
        }
        self.check_filter(&mut state)?;
        self.check_logs(&mut state).await?;
        (state.id, state.source_cluster) = (source.id.unwrap_or_default(), source.cluster);
        state.destination = destination.map(|(identity, _)| identity).or(state.destination);
        if state.in_flight_limits.is_empty() {
            state.ends.clear();
        }
        self.keep_start_time(&mut state);
        self.start_from(state, &extents).await?;
        if self.state.may_keep_deleted_keys && self.options.must_be_exact && self.is_resumed.is_none() {
            self.report_deleted_keys();
        }
        self.is_resumed.get_or_insert(is_resumed);
        if is_first_run {
            self.check_earlier_records().await?;
            self.note_missing_progress(&extents);
        } else if self.recovery.is_none() && self.state.in_flight_limits.is_empty() {
            self.check_progress_is_latest().await?;
        }
        Ok(extents)
    }

    /// Refuses a destination that already has records, because the progress of an earlier run may have been lost.
    async fn check_earlier_records(&mut self) -> Result<()> {
        let was_written_to = self.written.values().any(|end| end.offset > 0);
        let Some(topic) = self.mirror_topic().filter(|_| was_written_to) else { return Ok(()) };
        if self.options.has_failed_over || self.options.had_standby {
            let fact = format!("there is no saved progress, so all of {} would be added again", self.job.from);
            return self.accept_gap(fact);
        }

        if let Some(fact) = check_first_run(&self.job, &self.options, self.partition_count(topic)).await? {
            self.note_gap(fact);
        }
        Ok(())
    }

    /// Reports that a redrive starts from the beginning. Its destination cannot show whether an earlier one has run.
    fn note_missing_progress(&mut self, extents: &Extents) {
        if !self.job.keeps_rest || extents.known().all(|(_, extent)| extent.readable().is_empty()) {
            return;
        }
        let store = match &self.job.resume {
            Resume::Group(group) => format!("group {group}"),
            Resume::File(path) => path.display().to_string(),
            Resume::No => return,
        };
        let from = &self.job.from;
        let text = format!("{store} has no saved progress, so the redrive starts at the first record of {from}");
        self.warn(Warning::observation(text));
    }

    /// Reports once that an earlier redrive has sent elsewhere what this one selects. A filter of its own shows that
    /// this was meant.
    fn report_diversion(&mut self, state: &mut Checkpoint) {
        let is_skipped = |earlier: &mut Diversion| {
            let goes_elsewhere = match &self.job.route {
                Route::Topic(to) => *to != earlier.topic,
                Route::Header(_) => earlier.has_origins,
            };
            goes_elsewhere && earlier.filter.is_none_or(|filter| filter == self.filter_checksum())
        };
        if let Some(Diversion { topic, .. }) = state.diversion.take_if(is_skipped) {
            self.remarks.gaps.push(format!("it skips the records that an earlier run has sent to {topic}"));
        }
    }

    /// Limits the copy to these offsets for good, so that recovery after a kill checks no later record.
    pub(crate) fn bound(&mut self, ends: &BTreeMap<i32, i64>) {
        self.bounds.clone_from(ends);
    }

    /// Checks that both topics are unchanged, and follows new partitions.
    ///
    /// # Errors
    /// Fails if one was deleted, recreated or truncated, or if the destination lacks a partition.
    pub async fn revalidate(&mut self) -> Result<()> {
        let job = Arc::clone(&self.job);
        let topic = self.confirm_source().await?;
        self.source_configs = None;
        let mut has_grown = false;
        if let Some(destination) = self.state.destination.clone().filter(|_| !job.keeps_rest) {
            let count = unchanged(&job.destination, &destination, "destination").await?.partitions.len();
            has_grown = count > self.partition_count(&destination.topic);
            let written = self.state.written.iter().map(|(index, end)| ((destination.topic.clone(), *index), *end));
            refuse_truncations("in the destination, ", &find_truncations(&job.destination, &written.to_map()).await?)?;
        }
        let added: Vec<i32> = self.chosen(&topic).into_iter().filter(|p| !self.partitions.contains_key(p)).collect();
        if (added.is_empty() && !has_grown) || self.recovery.is_some() {
            return Ok(());
        }
        // Recovery routes records by the current partition count, so nothing may be in doubt when it changes.
        self.checkpoint().await?;
        let extents = self.extents(&added, Duration::ZERO).await?;
        self.add_partitions(&extents).await?;
        self.checkpoint().await
    }

    fn chosen(&self, topic: &Topic) -> Vec<i32> {
        self.job.partitions.clone().unwrap_or_else(|| topic.partitions.iter().map(|p| p.index).collect())
    }

    async fn extents(&self, partitions: &[i32], wait: Duration) -> Result<Extents> {
        let partitions: Vec<At> = partitions.iter().map(|index| self.at(*index)).collect();
        let leaders = Leaders::All(&self.job.source);
        Ok(Extents::take(leaders, &partitions, Isolation::ReadCommitted, wait).await?.require_all()?)
    }

    /// Returns the checkpoint if it is about these two topics, and `None` if the copy starts over.
    async fn applicable(
        &mut self,
        saved: Checkpoint,
        source: &TopicIdentity,
        destination: Option<&(TopicIdentity, Topic)>,
    ) -> Result<Option<Checkpoint>> {
        saved.check_route(&self.job.resume, source, destination.map(|(identity, _)| identity))?;
        if let Some((identity, topic)) = destination {
            let partitions: Vec<At> = topic.partitions.iter().map(|p| (topic.name.clone(), p.index)).collect();
            let ends = fetch::log_offsets(&self.job.destination, &partitions, OffsetAt::Latest).await?;
            let is_recreated = saved.destination.as_ref().is_some_and(|saved| !saved.matches(identity));
            if ends.values().all(|end| *end == 0) && (is_recreated || saved.expects_records()) {
                let text = format!("{} is new and empty in the destination, so its copy starts over", topic.name);
                self.warn(Warning::observation(text));
                self.has_gap = false;
                return Ok(None);
            }
            self.check_partitioning(&saved)?;
            if is_recreated {
                self.accept_gap(format!("{} was recreated in the destination, and has other records", topic.name))?;
                let (ends, written, maps, foreign) = Default::default();
                return Ok(Some(Checkpoint { ends, written, maps, foreign, ..saved }));
            }
        }
        if source.id.as_ref().is_none_or(|id| saved.id.is_empty() || saved.id == *id) {
            return Ok(Some(saved));
        }
        let from = &self.job.from;
        match &self.job.resume {
            _ if !self.job.keeps_rest => self.accept_gap(format!("topic {from} was deleted and recreated"))?,
            // Kafka deletes offsets with their topic, so these were brought from elsewhere without being translated.
            Resume::Group(group) => {
                let reset = SuggestedCommand::new("groups reset-offsets").arg(group).option("--topic", from);
                let message = format!("cannot resume: the progress in group {group} is that of another topic {from}");
                let hint = format!("choose the first record to send with `{reset}` and --to-offset or --to-earliest");
                return Err(OpsError::blocked(message, hint).into());
            }
            _ => {
                let text = format!("topic {from} was deleted and recreated, so the redrive starts at its first record");
                self.warn(Warning::observation(text));
            }
        }
        Ok(None)
    }

    /// Checks that a recovery sends each key to the partition that has its other records. A state file has offset maps
    /// unless the copy was by key. A group never has them.
    fn check_partitioning(&self, saved: &Checkpoint) -> Result<()> {
        let is_known = matches!(self.job.resume, Resume::File(_)) && saved.destination.is_some();
        let was_by_key = is_known && !saved.done.is_empty() && saved.maps.is_empty();
        if self.options.has_failed_over && was_by_key && self.keeps_partitions() {
            let message = format!("cannot resume: the standby has copied {} by key", self.job.from);
            return Err(OpsError::blocked(message, "add --by-key").into());
        }
        Ok(())
    }

    /// Checks that earlier runs have not passed over records that this one wants.
    fn check_filter(&mut self, state: &mut Checkpoint) -> Result<()> {
        if self.job.keeps_rest {
            return Ok(());
        }
        if state.filter.is_some_and(|saved| saved != self.filter_checksum()) {
            self.accept_gap(format!("an earlier run skipped records of {} with another filter", self.job.from))?;
            state.filter = None;
        }
        let starts_earlier = |saved: &Since| {
            self.options.since.as_ref() != Some(&saved.text) && self.job.filter.since_ms.is_none_or(|ms| ms < saved.ms)
        };
        if let Some(saved) = state.since.clone().filter(starts_earlier) {
            self.accept_gap(format!("an earlier run copied {} only with --since {}", self.job.from, saved.text))?;
            state.since = None;
        }
        Ok(())
    }

    pub(super) fn filter_checksum(&self) -> u32 {
        logbus_wire::batch::crc32c(self.options.filter.as_bytes())
    }

    /// Checks that the source still has what was read.
    ///
    /// # Errors
    /// Fails if it was deleted, recreated or truncated.
    pub(crate) async fn confirm_source(&self) -> Result<Topic> {
        let id = Some(self.state.id.clone()).filter(|id| !id.is_empty());
        let source = TopicIdentity { cluster: self.state.source_cluster.clone(), topic: self.job.from.clone(), id };
        let topic = unchanged(&self.job.source, &source, "source").await?;
        let read = self.read_positions().into_iter().map(|(index, position)| (self.at(index), position));
        refuse_truncations("", &find_truncations(&self.job.source, &read.to_map()).await?)?;
        Ok(topic)
    }

    /// Checks that neither log was truncated below the checkpoint, and moves the checkpoint back if that is accepted.
    async fn check_logs(&mut self, state: &mut Checkpoint) -> Result<()> {
        let position = |(index, done): (&i32, &CompletedOffsets)| {
            let reached = Position::without_epoch(OffsetTracker::new(done.clone()).reached());
            (self.at(*index), state.read.get(index).copied().unwrap_or(reached))
        };
        let is_chosen =
            |(index, _): &(&i32, &CompletedOffsets)| self.job.partitions.as_ref().is_none_or(|p| p.contains(index));
        let read = state.done.iter().filter(is_chosen).map(position).to_map();
        let truncations = find_truncations(&self.job.source, &read).await?;
        if !truncations.is_empty() && !self.job.keeps_rest {
            self.accept_gap(format!("{} after its records were copied", describe_truncations(&truncations)))?;
        }
        state.truncate_to(&truncations.into_iter().map(|(at, end)| (at.1, end)).to_map());
        let Some(topic) = self.mirror_topic() else { return Ok(()) };
        let written = state.written.iter().map(|(index, end)| ((topic.to_owned(), *index), *end)).to_map();
        let truncations = find_truncations(&self.job.destination, &written).await?;
        if !truncations.is_empty() {
            self.accept_gap(format!("in the destination, {}", describe_truncations(&truncations)))?;
        }
        for (at, end) in truncations {
            state.written.insert(at.1, Position::without_epoch(end));
            state.maps.entry(at.1).and_modify(|map| map.truncate_destination(end));
            state.ends.entry(at).and_modify(|saved| *saved = end.min(*saved));
        }
        Ok(())
    }

    /// Keeps the instant that the text of `--since` meant in the first run.
    fn keep_start_time(&mut self, state: &mut Checkpoint) {
        let Some((text, ms)) = self.options.since.clone().zip(self.job.filter.since_ms) else { return };
        let since = state.since.take().filter(|saved| saved.text == text).unwrap_or(Since { text, ms });
        let job = Arc::make_mut(&mut self.job);
        job.filter.since_ms = Some(since.ms);
        if let StartAt::Time(start) = &mut job.start {
            *start = TimestampMs(since.ms);
        }
        state.since = Some(since);
    }

    async fn start_from(&mut self, state: Checkpoint, extents: &Extents) -> Result<()> {
        self.writer = new_writer(&self.job, &self.options);
        (self.partitions, self.destinations, self.acknowledged) = Default::default();
        (self.written, self.state, self.recovery) = (state.written.clone(), state, None);
        let limit = |at: &At| self.state.in_flight_limits.get(&at.1).copied();
        let ends: BTreeMap<i32, i64> =
            extents.known().filter_map(|(at, extent)| Some((at.1, limit(at)?.min(extent.end)))).to_map();
        let is_recovery = !ends.is_empty() && (!self.job.dry_run || self.options.has_failed_over);
        self.recovery = is_recovery.then(|| Recovery { ends, tail: Tail::default(), had_election: false });
        let starts = self.state.ends.clone();
        self.add_partitions(extents).await?;
        for (at, extent) in extents.known() {
            self.note_deleted(at.1, extent.start)?;
            self.partition(at.1).tracker.advance_to(extent.start);
        }
        if is_recovery {
            self.read_tail(starts).await?;
        }
        Ok(())
    }

    /// Adds source partitions, and the partitions of a single destination topic.
    async fn add_partitions(&mut self, extents: &Extents) -> Result<()> {
        let job = Arc::clone(&self.job);
        if let Route::Topic(to) = &job.route {
            self.add_destination(to).await?;
            let count = self.partition_count(to);
            let highest = extents.known().map(|(at, _)| at.1).max();
            if let Some(highest) = highest.filter(|p| job.partitioning == Partitioning::Keep && *p as usize >= count) {
                return Err(too_few_partitions(&job.from, highest, to, count).into());
            }
        }
        let new: Vec<At> =
            extents.known().map(|(at, _)| at.clone()).filter(|at| !self.state.done.contains_key(&at.1)).collect();
        let found = match job.start {
            StartAt::Time(time) => fetch::log_offsets(&job.source, &new, OffsetAt::Time(time)).await?,
            StartAt::BeforeEnd(count) => {
                let last = |at: &At| Some(LastRecords { at: at.clone(), log: extents.of(at).ok()?.readable(), count });
                let wanted = new.iter().filter_map(last).collect();
                let timeout = job.source.config().api_timeout;
                let starts = job.source.find_last_records(wanted, Isolation::ReadCommitted, timeout).await;
                starts.into_iter().map(|(at, start)| (at, start.offset)).to_map()
            }
            _ => BTreeMap::new(),
        };
        for (at, extent) in extents.known() {
            let index = at.1;
            let saved = self.state.done.get(&at.1).cloned();
            let next = match job.start {
                StartAt::Earliest => extent.start,
                StartAt::Latest => extent.end,
                StartAt::Offset(offset) => offset,
                StartAt::BeforeEnd(_) | StartAt::Time(_) => {
                    found.get(at).copied().filter(|found| *found >= 0).unwrap_or(extent.end).min(extent.end)
                }
            };
            self.has_gap |= saved.is_none() && next > extent.start;
            let end = self.written.get(&index).map(|written| written.offset);
            let map = self.keeps_partitions().then(|| match (&saved, self.state.maps.get(&index)) {
                (None, _) => OffsetMap::resumed(0, end),
                (Some(_), Some(map)) => map.clone(),
                (Some(saved), None) => OffsetMap::resumed(saved.next, end),
            });
            let read = self.state.read.get(&index).copied();
            let new_until = saved.is_none().then_some(extent.end);
            let done = saved.unwrap_or(CompletedOffsets { next, ranges: Vec::new() });
            self.partitions.insert(index, Partition { read, new_until, map, ..Partition::new(done) });
        }
        Ok(())
    }

    /// Reads the records that the killed run may have sent.
    async fn read_tail(&mut self, mut starts: BTreeMap<At, i64>) -> Result<()> {
        let names: Vec<String> = starts.keys().map(|at| at.0.clone()).to_set().into_iter().collect();
        for (name, topic) in self.job.destination.metadata(Topics::Named(&names)).await?.topics {
            if topic.error != ErrorCode::UnknownTopicOrPartition {
                self.add_destination(&name).await?;
            }
        }
        starts.retain(|(topic, index), _| self.queue(topic, *index).is_some());
        let keeps_timestamps = |topic: &str| self.destinations.get(topic).is_none_or(|found| found.keeps_timestamps);
        let tail =
            Tail::read(&self.job.destination, &starts, keeps_timestamps).await.map_err(|error| match error.kind() {
                ErrorKind::Denied => OpsError::blocked(
                    error.to_string(),
                    "resuming after a kill needs Read on the destination, to find what was sent",
                ),
                _ => error,
            })?;
        let topic = self.job.source.topic(&self.job.from, false).await?;
        let had_election = topic.partitions.iter().any(|now| {
            self.state.read.get(&now.index).map_or(now.leader_epoch > 0, |read| read.leader_epoch != now.leader_epoch)
        });
        if let Some(recovery) = &mut self.recovery {
            (recovery.tail, recovery.had_election) = (tail, had_election);
        }
        Ok(())
    }
}

/// Returns a topic's partitions, or fails if the topic is no longer the known one.
async fn unchanged(cluster: &Cluster, known: &TopicIdentity, side: &str) -> Result<Topic> {
    let metadata = cluster.metadata(Topics::Named(std::slice::from_ref(&known.topic))).await?;
    let change = match metadata.topics.get(&known.topic) {
        Some(topic) if topic.error == ErrorCode::UnknownTopicOrPartition => "deleted",
        Some(topic) if topic.error.is_ok() && !TopicIdentity::of(&metadata, topic).matches(known) => "recreated",
        _ => return Ok(cluster.topic(&known.topic, false).await?),
    };
    let message = format!("topic {} was {change} in the {side} during the copy", known.topic);
    Err(OpsError::blocked(message, CHANGE_HINT).into())
}

fn refuse_truncations(place: &str, truncations: &BTreeMap<At, i64>) -> Result<()> {
    if truncations.is_empty() {
        return Ok(());
    }
    let message = format!("{place}{} during the copy", describe_truncations(truncations));
    Err(OpsError::blocked(message, CHANGE_HINT).into())
}
