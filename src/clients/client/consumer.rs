//! A consumer, with manual assignment or as a member of a group.
//!
//! One fetch per leader stays in flight while the caller processes the previous one. Positions advance by batch
//! headers, and records are decompressed only when they are visited.

mod config;
mod fetches;
mod new_partitions;
mod positions;
mod protocol;
#[cfg(test)]
mod tests;
mod warning;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;

pub use config::{ConsumerConfig, GroupProtocol, StartAt};
use new_partitions::NewPartitions;
use positions::Position;
pub use positions::Stall;
use protocol::ConsumerMember;
pub use warning::ReadWarning;

use super::committed::Committer;
use super::group_member::{GroupMember, Timing};
use super::offsets::At;
use super::outage::Outage;
use super::records::{AbortedTransactions, for_each_record};
use super::{ClientError, Cluster, CommittedOffset, Fetched, Result};
use crate::BoxFuture;
use crate::fetch::FetchPosition;
use logbus_model::{CollectRows, ErrorCode};
use logbus_tasks::JoinSet;
use logbus_wire::batch::Record;

/// A change to a member's assignment (`ConsumerRebalanceListener`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rebalance {
    /// Partitions that were revoked from the member.
    Revoked(Vec<At>),
    /// Partitions that were assigned to the member.
    Assigned(Vec<At>),
}

/// Returns whether an error code means that the member missed a rebalance.
const fn is_rebalance(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::RebalanceInProgress
            | ErrorCode::IllegalGeneration
            | ErrorCode::UnknownMemberId
            | ErrorCode::FencedMemberEpoch
            | ErrorCode::StaleMemberEpoch
    )
}

/// The fetched records of one partition, still in wire format.
#[derive(Clone, Debug)]
pub struct PartitionRecords {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The high watermark, or the last stable offset with `read_committed`.
    pub end: i64,
    /// Size on the wire, in bytes.
    pub bytes: usize,
    from: i64,
    raw: Bytes,
    aborted: AbortedTransactions,
}

impl PartitionRecords {
    /// Calls `visit` for each record that is visible to applications, until it returns `false`. Returns the offset
    /// after the last record visited.
    ///
    /// # Errors
    /// [`ClientError::Records`] for a corrupt batch.
    pub fn for_each(&self, visit: impl FnMut(&Record<'_>) -> bool) -> Result<i64> {
        let name = format!("{}-{}", self.topic, self.partition);
        for_each_record(&name, &self.raw, self.from, &self.aborted, visit)
    }

    /// Returns the fetch offset of these records.
    pub const fn start(&self) -> i64 {
        self.from
    }

    /// Returns the raw batches, for callers that do not decode them.
    pub fn raw(&self) -> &Bytes {
        &self.raw
    }
}

/// A group member, by group protocol.
#[derive(Debug)]
enum Member {
    Classic(GroupMember),
    Consumer(ConsumerMember),
}

/// A fetch that has finished.
struct CompletedFetch {
    leader: i32,
    partitions: Vec<At>,
    result: Result<Fetched>,
}

/// A Kafka consumer.
#[derive(Debug)]
pub struct Consumer {
    cluster: Cluster,
    config: ConsumerConfig,
    positions: BTreeMap<At, Position>,
    fetches: JoinSet<CompletedFetch>,
    busy: BTreeSet<i32>,
    member: Option<Member>,
    outage: Outage,
    next_commit: Option<Instant>,
    dirty: bool,
    stale: bool,
    /// Whether a poll sends the next fetch before it returns its records.
    prefetches: bool,
    pause_until: Option<Instant>,
    /// An error to return after the records that were fetched with it have been delivered.
    failed: Option<ClientError>,
    /// The time at which to retry the start offset lookup for partitions that had no leader.
    next_offset_lookup: Option<Instant>,
    time_rebalancing: Duration,
    rebalances: Vec<Rebalance>,
    warnings: Vec<ReadWarning>,
    new_partitions: Option<NewPartitions>,
}

impl Consumer {
    /// Creates a consumer with a manual assignment and a start position for each partition.
    ///
    /// # Errors
    /// [`ClientError`] if a partition does not exist or an offset lookup fails.
    pub async fn assign(cluster: Cluster, config: ConsumerConfig, at: Vec<(At, StartAt)>) -> Result<Consumer> {
        Self::assign_boxed(cluster, config, at).await
    }

    fn assign_boxed(
        cluster: Cluster,
        config: ConsumerConfig,
        at: Vec<(At, StartAt)>,
    ) -> BoxFuture<'static, Result<Consumer>> {
        Box::pin(async move {
            let mut consumer = Consumer::empty(cluster, config);
            consumer.positions = consumer.resolve(at).await?;
            Ok(consumer)
        })
    }

    /// Fetches only during a poll. This suits a short read on shared connections, because a fetch that is abandoned at
    /// its end makes the next request reconnect.
    #[must_use]
    pub const fn without_prefetch(mut self) -> Consumer {
        self.prefetches = false;
        self
    }

    /// Creates a consumer that subscribes to these topics as a member of the configured group.
    ///
    /// # Errors
    /// [`ClientError::Config`] if `group.id` is not set.
    pub fn subscribe(cluster: Cluster, config: ConsumerConfig, topics: Vec<String>) -> Result<Consumer> {
        let group = config.group.clone().ok_or_else(|| ClientError::Config("group.id is not set".into()))?;
        let timing = Timing {
            session: config.session_timeout,
            rebalance: config.rebalance_timeout,
            heartbeat: config.heartbeat,
        };
        let at = cluster.clone();
        let instance_id = config.instance_id.clone();
        let member = match config.protocol {
            GroupProtocol::Classic => {
                Member::Classic(GroupMember::new(at, group, instance_id, topics, config.assignors.clone(), timing))
            }
            GroupProtocol::Consumer => {
                let assignor = config.remote_assignor.clone();
                Member::Consumer(ConsumerMember::new(at, group, instance_id, topics, assignor, timing.rebalance))
            }
        };
        let mut consumer = Consumer::empty(cluster, config);
        consumer.member = Some(member);
        Ok(consumer)
    }

    fn empty(cluster: Cluster, config: ConsumerConfig) -> Consumer {
        Consumer {
            outage: Outage::new(cluster.config()),
            cluster,
            config,
            positions: BTreeMap::new(),
            fetches: JoinSet::new(),
            busy: BTreeSet::new(),
            member: None,
            next_commit: None,
            dirty: false,
            stale: false,
            prefetches: true,
            pause_until: None,
            failed: None,
            next_offset_lookup: None,
            time_rebalancing: Duration::ZERO,
            rebalances: Vec::new(),
            warnings: Vec::new(),
            new_partitions: None,
        }
    }

    /// Returns the total time spent in rebalances.
    pub const fn rebalance_time(&self) -> Duration {
        self.time_rebalancing
    }

    /// Takes the assignment changes since the last call, in order. They are recorded only if `report_rebalances` is
    /// set.
    pub fn take_rebalances(&mut self) -> Vec<Rebalance> {
        std::mem::take(&mut self.rebalances)
    }

    /// Takes the warnings since the last call. They precede the records of the poll that raised them.
    pub fn take_warnings(&mut self) -> Vec<ReadWarning> {
        std::mem::take(&mut self.warnings)
    }

    /// Returns the assigned partitions, each with the offset of the next record to deliver, or -1 if the start offset
    /// is not known yet.
    pub fn positions(&self) -> impl Iterator<Item = (&At, i64)> {
        self.positions.iter().map(|(at, p)| (at, p.consumed))
    }

    /// Returns the longest stall of any partition. `poll` retries these errors without limit, and does not return them.
    pub fn stall(&self) -> Option<&Stall> {
        let read = self.positions.values().filter(|position| !position.is_paused);
        read.filter_map(|position| position.stall.as_deref()).min_by_key(|stall| stall.since)
    }

    /// Returns whether the last fetch of a partition has reached the end of its log.
    pub fn is_at_end(&self, at: &At) -> bool {
        self.positions.get(at).is_some_and(|position| position.is_at_end)
    }

    /// Records that a partition was consumed only up to `next`, for a caller that did not use all that `poll` returned.
    pub fn used_until(&mut self, topic: &str, partition: i32, next: i64) {
        if let Some(position) = self.positions.get_mut(&(topic.to_owned(), partition)) {
            position.consumed = next;
        }
    }

    /// Seeks back to the first unused record of each partition, before the consumer closes. As after a seek of the Java
    /// consumer, the commit of such a position has no leader epoch.
    pub fn seek_to_unused(&mut self) {
        for position in self.positions.values_mut() {
            if position.consumed < position.fetch.offset {
                position.fetch = FetchPosition::new(position.consumed);
            }
        }
    }

    /// Moves a partition to an offset, right after it was assigned. No fetch of it may be in flight.
    pub fn seek(&mut self, at: &At, offset: i64) {
        if let Some(position) = self.positions.get_mut(at) {
            *position = Position::at(offset);
        }
    }

    /// Stops fetching a partition until it is assigned again. It keeps its position, which can still be committed.
    pub fn pause(&mut self, at: &At) {
        if let Some(position) = self.positions.get_mut(at) {
            position.is_paused = true;
        }
    }

    /// Stops fetching every partition. A poll then only maintains the membership.
    pub fn pause_all(&mut self) {
        self.positions.values_mut().for_each(|position| position.is_paused = true);
    }

    /// Stops reading a partition.
    pub fn drop_partition(&mut self, topic: &str, partition: i32) {
        self.positions.remove(&(topic.to_owned(), partition));
    }

    /// Waits up to `timeout` for records. The result is empty if none arrived in time or the group is temporarily
    /// unreachable. Group members must poll more often than the session timeout.
    ///
    /// After a log truncation, the consumer continues where the log diverges (KIP-320). Without a reset policy, it
    /// fails with OFFSET_OUT_OF_RANGE instead.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<PartitionRecords>> {
        self.poll_boxed(timeout).await
    }

    fn poll_boxed(&mut self, timeout: Duration) -> BoxFuture<'_, Result<Vec<PartitionRecords>>> {
        Box::pin(async move {
            if let Some(error) = self.failed.take() {
                return Err(error);
            }
            let deadline = Instant::now() + timeout;
            loop {
                let result = self.prepare_poll().await;
                if self.member.is_none() {
                    result?;
                } else if self.outage.should_retry(result, Instant::now())? {
                    tokio::time::sleep(self.cluster.config().retry_backoff).await;
                    return Ok(Vec::new());
                }
                if !self.rebalances.is_empty() {
                    return Ok(Vec::new());
                }
                let wake = self.wake_at(deadline);
                let done = tokio::select! {
                    Some(done) = self.fetches.join_next(), if !self.fetches.is_empty() => Some(done),
                    () = tokio::time::sleep(wake.saturating_duration_since(Instant::now())) => None,
                };
                if let Some(Ok(fetched)) = done {
                    let records = self.handle_fetch_response(fetched).await?;
                    if !records.is_empty() {
                        // Prefetch while the caller processes these records. They already count as consumed, so an error
                        // must not replace them. The next poll hits the error again.
                        if self.prefetches {
                            let _ = self.send_fetches().await;
                        }
                        return Ok(records);
                    }
                }
                if Instant::now() >= deadline {
                    return Ok(Vec::new());
                }
            }
        })
    }

    /// Does any due group maintenance, then sends fetches unless a rebalance must be reported first.
    async fn prepare_poll(&mut self) -> Result<()> {
        self.check_for_new_partitions();
        self.maintain_membership().await?;
        if self.rebalances.is_empty() {
            self.resolve_start_offsets().await?;
            self.send_fetches().await?;
        }
        Ok(())
    }

    fn wake_at(&self, deadline: Instant) -> Instant {
        let heartbeat = self.member.as_ref().map(|member| match member {
            Member::Classic(member) => member.next_heartbeat,
            Member::Consumer(member) => member.next_heartbeat,
        });
        let others = [heartbeat, self.next_commit, self.pause_until, self.next_offset_lookup];
        others.into_iter().flatten().fold(deadline, Instant::min)
    }

    async fn maintain_membership(&mut self) -> Result<()> {
        let now = Instant::now();
        let member = match &mut self.member {
            None => return Ok(()),
            Some(Member::Classic(member)) => member,
            Some(Member::Consumer(_)) => {
                self.reconcile().await?;
                return self.maybe_auto_commit(now).await;
            }
        };
        if !member.must_join && member.next_heartbeat <= now {
            member.heartbeat().await?;
        }
        if member.must_join {
            // The member owns its partitions until it rejoins, so it can still commit.
            if self.config.auto_commit.is_some() && self.dirty {
                let _ = self.commit().await;
            }
            if self.config.report_rebalances && !self.positions.is_empty() {
                let revoked = std::mem::take(&mut self.positions).into_keys().collect();
                self.rebalances.push(Rebalance::Revoked(revoked));
                return Ok(());
            }
            let since = Instant::now();
            let joined = self.join().await;
            self.time_rebalancing += since.elapsed();
            return joined;
        }
        self.maybe_auto_commit(now).await
    }

    async fn maybe_auto_commit(&mut self, now: Instant) -> Result<()> {
        if self.next_commit.is_some_and(|at| at <= now) {
            if self.dirty {
                self.commit().await?;
            }
            self.next_commit = self.config.auto_commit.map(|every| now + every);
        }
        Ok(())
    }

    /// Cancels in-flight fetches, which may be for partitions that are being revoked.
    fn stop_fetches(&mut self) {
        self.fetches.abort_all();
        self.fetches = JoinSet::new();
        self.busy.clear();
        self.positions.values_mut().for_each(|position| position.busy = false);
    }

    async fn join(&mut self) -> Result<()> {
        self.positions.clear();
        self.stop_fetches();
        let Some(Member::Classic(member)) = &mut self.member else { return Ok(()) };
        let assignment = member.join().await?;
        let group = member.group.clone();
        if self.config.report_rebalances {
            self.rebalances.push(Rebalance::Assigned(assignment.iter().cloned().to_set().into_iter().collect()));
        }
        let initialized = self.init_positions(&group, &assignment).await;
        // Without positions, the member would keep its assignment and consume nothing.
        if let (Err(_), Some(Member::Classic(member))) = (&initialized, &mut self.member) {
            member.must_join = true;
        }
        initialized?;
        self.next_commit = self.config.auto_commit.map(|every| Instant::now() + every);
        self.dirty = false;
        Ok(())
    }

    /// Commits the positions of the assigned partitions.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator rejects the commit. A rebalance in progress is not an error: the next poll
    /// rejoins.
    async fn commit(&mut self) -> Result<()> {
        let known = self.positions.iter().filter(|(_, position)| position.start.is_none());
        let offsets = known.map(|(at, position)| (at.clone(), position.consumed)).collect::<Vec<_>>();
        match self.commit_at(&offsets).await {
            // The next poll rejoins the group.
            Err(e) if e.code().is_some_and(is_rebalance) => Ok(()),
            Ok(()) => {
                self.dirty = false;
                Ok(())
            }
            other => other,
        }
    }

    /// Commits the given offsets. Returns `false` if a rebalance or an outage prevents that, which later polls may end.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator rejects the commit for another reason.
    pub async fn try_commit_at(&mut self, offsets: &[(At, i64)]) -> Result<bool> {
        let is_passing = |code| is_rebalance(code) || super::routing::is_transient(code);
        match self.commit_at(offsets).await {
            Ok(()) => Ok(true),
            Err(error) if error.is_outage() || error.code().is_some_and(is_passing) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Commits the given offsets for the group.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator rejects the commit, including during a rebalance. The next poll then rejoins.
    pub async fn commit_at(&mut self, offsets: &[(At, i64)]) -> Result<()> {
        self.commit_at_boxed(offsets).await
    }

    fn commit_at_boxed<'f>(&'f mut self, offsets: &'f [(At, i64)]) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let Some(member) = &mut self.member else { return Ok(()) };
            if offsets.is_empty() {
                return Ok(());
            }
            // The epoch lets the next member notice a truncation.
            let with_epoch = |(at, offset): &(At, i64)| {
                let read = self.positions.get(at).map(|position| position.fetch).filter(|read| *offset <= read.offset);
                let leader_epoch = read.map_or(-1, |read| read.batch_epoch);
                (at.clone(), CommittedOffset { leader_epoch, ..CommittedOffset::at(*offset) })
            };
            let offsets: Vec<(At, CommittedOffset)> = offsets.iter().map(with_epoch).collect();
            let mut tries = 3;
            let codes = loop {
                let (group, identity) = match &*member {
                    Member::Classic(member) => (
                        &member.group,
                        Committer {
                            member_id: &member.member_id,
                            generation: member.generation,
                            instance_id: member.instance_id.as_deref(),
                        },
                    ),
                    Member::Consumer(member) => (
                        &member.group,
                        Committer {
                            member_id: &member.id,
                            generation: member.epoch,
                            instance_id: member.instance_id.as_deref(),
                        },
                    ),
                };
                let codes = super::committed::commit(&self.cluster, group, Some(identity), &offsets).await?;
                tries -= 1;
                match member {
                    // The member is still in the group, but its epoch is stale. A heartbeat returns the current epoch.
                    Member::Consumer(member)
                        if tries > 0
                            && member.has_joined()
                            && codes.values().any(|c| *c == ErrorCode::StaleMemberEpoch) =>
                    {
                        member.heartbeat().await?;
                    }
                    _ => break codes,
                }
            };
            for (at, code) in codes {
                if code != ErrorCode::None {
                    match member {
                        Member::Classic(member) if is_rebalance(code) => member.handle_error(code)?,
                        Member::Consumer(member)
                            if matches!(code, ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch) =>
                        {
                            member.fence();
                        }
                        _ => {}
                    }
                    return Err(ClientError::refused(format!("cannot commit {}-{}", at.0, at.1), code, None));
                }
            }
            Ok(())
        })
    }

    /// Commits if auto commit is enabled, and leaves the group.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator returns an error.
    pub async fn close(mut self) -> Result<()> {
        let committed = if self.config.auto_commit.is_some() && self.dirty { self.commit().await } else { Ok(()) };
        match &mut self.member {
            Some(Member::Classic(member)) => member.leave().await?,
            Some(Member::Consumer(member)) => member.leave().await?,
            None => {}
        }
        committed
    }
}
