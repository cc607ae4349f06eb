//! Reading records: from partitions that are named, or as a member of a group.
//!
//! One fetch a leader is always under way while the records of the last one are looked at. Positions move by the
//! headers of the batches; records are decompressed when they are visited.

mod config;
mod fetches;
mod positions;
mod protocol;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::task::JoinSet;

pub use config::{ConsumerConfig, GroupProtocol, StartAt};
use positions::Position;
use protocol::ConsumerMember;

use super::committed::Committer;
use super::group_member::{GroupMember, Timing};
use super::offsets::At;
use super::outage::Outage;
use super::records::{AbortedTransactions, for_each_record};
use super::{ClientError, Cluster, CommittedOffset, Result};
use logbus_model::ErrorCode;
use logbus_wire::batch::Record;
use logbus_wire::messages::fetch::FetchResponse;

/// A change of a member's share (`ConsumerRebalanceListener`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rebalance {
    /// These are not its own any more.
    Revoked(Vec<At>),
    /// These are.
    Assigned(Vec<At>),
}

/// Whether a code says that the group has moved on without this member.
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

/// Records of one partition as they came over the wire.
#[derive(Clone, Debug)]
pub struct PartitionRecords {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The high watermark, or the last stable offset when reading committed.
    pub end: i64,
    /// Bytes on the wire.
    pub bytes: usize,
    from: i64,
    raw: Bytes,
    aborted: AbortedTransactions,
}

impl PartitionRecords {
    /// Calls `visit` for each record that an application may see, up to and with the one for which it returns `false`;
    /// gives the offset to go on from.
    ///
    /// # Errors
    /// [`ClientError::Records`] for a corrupt batch.
    pub fn for_each(&self, visit: impl FnMut(&Record<'_>) -> bool) -> Result<i64> {
        let name = format!("{}-{}", self.topic, self.partition);
        for_each_record(&name, &self.raw, self.from, &self.aborted, visit)
    }

    /// The offset that the first of these records was asked for at.
    pub const fn start(&self) -> i64 {
        self.from
    }

    /// The batches as they are, for who does not look inside.
    pub fn raw(&self) -> &Bytes {
        &self.raw
    }
}

/// A membership, by the protocol of its group.
#[derive(Debug)]
enum Member {
    Classic(GroupMember),
    Consumer(ConsumerMember),
}

type Fetched = (i32, BTreeMap<At, i64>, Result<FetchResponse>);

/// A reader of records.
#[derive(Debug)]
pub struct Consumer {
    cluster: Cluster,
    config: ConsumerConfig,
    positions: BTreeMap<At, Position>,
    fetches: JoinSet<Fetched>,
    busy: BTreeSet<i32>,
    member: Option<Member>,
    outage: Outage,
    next_commit: Option<Instant>,
    dirty: bool,
    stale: bool,
    pause_until: Option<Instant>,
    /// Why reading cannot go on, to be told once the records that came with it were given out.
    failed: Option<ClientError>,
    /// When to ask again for the beginning of partitions that had no leader.
    next_look: Option<Instant>,
    joining: Duration,
    rebalances: Vec<Rebalance>,
}

impl Consumer {
    /// A reader of named partitions, each from its own place.
    ///
    /// # Errors
    /// [`ClientError`] when a partition is not there or an offset cannot be looked up.
    pub async fn assign(cluster: Cluster, config: ConsumerConfig, at: Vec<(At, StartAt)>) -> Result<Consumer> {
        let mut consumer = Consumer::empty(cluster, config);
        consumer.positions = consumer.resolve(at).await?;
        Ok(consumer)
    }

    /// A member of the group in the settings, for these topics.
    ///
    /// # Errors
    /// [`ClientError::Config`] when the settings name no group.
    pub fn subscribe(cluster: Cluster, config: ConsumerConfig, topics: Vec<String>) -> Result<Consumer> {
        let group = config.group.clone().ok_or_else(|| ClientError::Config("group.id is not set".into()))?;
        let timing = Timing {
            session: config.session_timeout,
            rebalance: config.rebalance_timeout,
            heartbeat: config.heartbeat,
        };
        let (at, instance_id) = (cluster.clone(), config.instance_id.clone());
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
            pause_until: None,
            failed: None,
            next_look: None,
            joining: Duration::ZERO,
            rebalances: Vec::new(),
        }
    }

    /// The time that went into joining the group, over all rebalances.
    pub const fn rebalance_time(&self) -> Duration {
        self.joining
    }

    /// Takes what came and went since the last call, in order; kept only if the settings ask for it.
    pub fn take_rebalances(&mut self) -> Vec<Rebalance> {
        std::mem::take(&mut self.rebalances)
    }

    /// The partitions it reads, with the offset of the next record to be given out; -1 where nobody could say yet at
    /// which offset it begins.
    pub fn positions(&self) -> impl Iterator<Item = (&At, i64)> {
        self.positions.iter().map(|(at, p)| (at, p.consumed))
    }

    /// Says that a partition was read only up to `next`, when not all that `poll` gave was used.
    pub fn used_until(&mut self, topic: &str, partition: i32, next: i64) {
        if let Some(position) = self.positions.get_mut(&(topic.to_owned(), partition)) {
            position.consumed = next;
        }
    }

    /// Stops reading a partition.
    pub fn drop_partition(&mut self, topic: &str, partition: i32) {
        self.positions.remove(&(topic.to_owned(), partition));
    }

    /// Waits up to `timeout` for records. An empty answer means that none came in time, or that the group cannot be
    /// reached for now. Members have to call it more often than the session timeout.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<PartitionRecords>> {
        if let Some(error) = self.failed.take() {
            return Err(error);
        }
        let deadline = Instant::now() + timeout;
        loop {
            let tried = self.keep_fetching().await;
            if self.member.is_none() {
                tried?;
            } else if self.outage.goes_on(tried, Instant::now())? {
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
                let records = self.take_answer(fetched).await?;
                if !records.is_empty() {
                    // The next fetch is under way while the caller looks at these. They count as read, so no error may take
                    // their place: the next poll meets it again.
                    let _ = self.send_fetches().await;
                    return Ok(records);
                }
            }
            if Instant::now() >= deadline {
                return Ok(Vec::new());
            }
        }
    }

    /// Does what is due in the group, and asks for records unless a rebalance is to be told first.
    async fn keep_fetching(&mut self) -> Result<()> {
        self.keep_membership().await?;
        if self.rebalances.is_empty() {
            self.find_starts().await?;
            self.send_fetches().await?;
        }
        Ok(())
    }

    fn wake_at(&self, deadline: Instant) -> Instant {
        let heartbeat = self.member.as_ref().map(|member| match member {
            Member::Classic(member) => member.next_heartbeat,
            Member::Consumer(member) => member.next_heartbeat,
        });
        let others = [heartbeat, self.next_commit, self.pause_until, self.next_look];
        others.into_iter().flatten().fold(deadline, Instant::min)
    }

    async fn keep_membership(&mut self) -> Result<()> {
        let now = Instant::now();
        let member = match &mut self.member {
            None => return Ok(()),
            Some(Member::Classic(member)) => member,
            Some(Member::Consumer(_)) => {
                self.follow_assignment().await?;
                return self.commit_in_time(now).await;
            }
        };
        if !member.must_join && member.next_heartbeat <= now {
            member.heartbeat().await?;
        }
        if member.must_join {
            // What was read belongs to this member until it joins again.
            if self.config.auto_commit.is_some() && self.dirty {
                let _ = self.commit().await;
            }
            if self.config.report_rebalances && !self.positions.is_empty() {
                let gone = std::mem::take(&mut self.positions).into_keys().collect();
                self.rebalances.push(Rebalance::Revoked(gone));
                return Ok(());
            }
            let since = Instant::now();
            let joined = self.join().await;
            self.joining += since.elapsed();
            return joined;
        }
        self.commit_in_time(now).await
    }

    async fn commit_in_time(&mut self, now: Instant) -> Result<()> {
        if self.next_commit.is_some_and(|at| at <= now) {
            if self.dirty {
                self.commit().await?;
            }
            self.next_commit = self.config.auto_commit.map(|every| now + every);
        }
        Ok(())
    }

    /// Forgets what is under way: it may be of partitions that go.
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
        let share = member.join().await?;
        let group = member.group.clone();
        if self.config.report_rebalances {
            self.rebalances
                .push(Rebalance::Assigned(share.iter().cloned().collect::<BTreeSet<At>>().into_iter().collect()));
        }
        let begun = self.begin(&group, &share).await;
        // Without positions it would hold its share and read nothing.
        if let (Err(_), Some(Member::Classic(member))) = (&begun, &mut self.member) {
            member.must_join = true;
        }
        begun?;
        self.next_commit = self.config.auto_commit.map(|every| Instant::now() + every);
        self.dirty = false;
        Ok(())
    }

    /// Commits the positions of the group's partitions.
    ///
    /// # Errors
    /// [`ClientError`] when the coordinator refuses. A rebalance under way is not an error: the next poll joins it.
    pub async fn commit(&mut self) -> Result<()> {
        let known = self.positions.iter().filter(|(_, position)| position.start.is_none());
        let here = known.map(|(at, position)| (at.clone(), position.consumed)).collect::<Vec<_>>();
        match self.commit_at(&here).await {
            // The next poll joins the group again.
            Err(e) if e.code().is_some_and(is_rebalance) => Ok(()),
            Ok(()) => {
                self.dirty = false;
                Ok(())
            }
            other => other,
        }
    }

    /// Commits these offsets of the group's partitions.
    ///
    /// # Errors
    /// [`ClientError`] when the coordinator refuses, also because the group is rebalancing: the next poll joins it.
    pub async fn commit_at(&mut self, offsets: &[(At, i64)]) -> Result<()> {
        let Some(member) = &mut self.member else { return Ok(()) };
        if offsets.is_empty() {
            return Ok(());
        }
        let offsets: Vec<(At, CommittedOffset)> =
            offsets.iter().map(|(at, offset)| (at.clone(), CommittedOffset::at(*offset))).collect();
        let mut tries = 3;
        let answers = loop {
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
            let answers = super::committed::commit(&self.cluster, group, Some(identity), &offsets).await?;
            tries -= 1;
            match member {
                // The group has moved on, and this member is still in it: a heartbeat brings the epoch it is in.
                Member::Consumer(member)
                    if tries > 0
                        && member.has_joined()
                        && answers.values().any(|c| *c == ErrorCode::StaleMemberEpoch) =>
                {
                    member.heartbeat().await?;
                }
                _ => break answers,
            }
        };
        for (at, code) in answers {
            if code != ErrorCode::None {
                match member {
                    Member::Classic(member) if is_rebalance(code) => member.note(code)?,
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
    }

    /// Commits if that is on, and leaves the group.
    ///
    /// # Errors
    /// [`ClientError`] when the coordinator refuses.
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
