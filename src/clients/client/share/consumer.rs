//! A share group member that fetches and acknowledges records.

mod config;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::time::{Duration, Instant};

pub use self::config::ShareConfig;
use super::member::ShareMember;
use super::records::ShareRecords;
use super::session::{Acknowledge, Acknowledgements, Session, SessionUpdate, TopicIdPartition, runs};
use crate::outage::Outage;
use crate::routing::is_leader_error;
use crate::{At, BoxFuture, ClientError, Cluster, Result, Target, Topics};
use logbus_model::{CollectRows, ErrorCode, Uuid};
use logbus_tasks::JoinSet;
use logbus_wire::messages::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch as AcknowledgeBatch, ShareAcknowledgeRequest,
};
use logbus_wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic, PartitionData, ShareFetchRequest,
    ShareFetchResponse,
};

/// A leader's result for the acknowledgements of one partition.
#[derive(Clone, Debug)]
pub struct Acknowledged {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The acknowledged offsets, including gaps.
    pub offsets: Vec<i64>,
    /// The error, if the acknowledgements failed.
    pub error: Option<(ErrorCode, Option<String>)>,
}

/// Acquired offsets that are not acknowledged yet.
#[derive(Debug)]
struct Unacknowledged {
    leader: i32,
    offsets: BTreeSet<i64>,
}

type Fetched = (i32, BTreeMap<TopicIdPartition, Acknowledgements>, Result<ShareFetchResponse>);

/// A member of a share group.
#[derive(Debug)]
pub struct ShareConsumer {
    cluster: Cluster,
    config: ShareConfig,
    member: ShareMember,
    outage: Outage,
    topics: Vec<String>,
    names: HashMap<Uuid, String>,
    assigned: BTreeSet<TopicIdPartition>,
    sessions: BTreeMap<i32, Session>,
    fetches: JoinSet<Fetched>,
    busy: BTreeSet<i32>,
    ready: VecDeque<(i32, TopicIdPartition, ShareRecords)>,
    unacknowledged: BTreeMap<TopicIdPartition, Unacknowledged>,
    acknowledged: Vec<Acknowledged>,
    stale: bool,
    pause_until: Option<Instant>,
}

impl ShareConsumer {
    /// Creates a consumer for these topics. It joins the group on the first poll.
    pub fn subscribe(cluster: Cluster, config: ShareConfig, topics: Vec<String>) -> ShareConsumer {
        let member = ShareMember::new(cluster.clone(), config.group.clone(), config.rack.clone(), topics.clone());
        ShareConsumer {
            outage: Outage::new(cluster.config()),
            cluster,
            config,
            member,
            topics,
            names: HashMap::new(),
            assigned: BTreeSet::new(),
            sessions: BTreeMap::new(),
            fetches: JoinSet::new(),
            busy: BTreeSet::new(),
            ready: VecDeque::new(),
            unacknowledged: BTreeMap::new(),
            acknowledged: Vec::new(),
            stale: true,
            pause_until: None,
        }
    }

    /// Waits up to `timeout` for records. The result is empty if none arrived in time. In implicit acknowledgement
    /// mode, this accepts the records of the previous poll.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ShareRecords>> {
        self.poll_boxed(timeout).await
    }

    fn poll_boxed(&mut self, timeout: Duration) -> BoxFuture<'_, Result<Vec<ShareRecords>>> {
        Box::pin(async move {
            let deadline = Instant::now().checked_add(timeout);
            self.accept_implicitly();
            loop {
                let result = self.maintain_membership().await;
                if self.outage.should_retry(result, Instant::now())? {
                    tokio::time::sleep(self.cluster.config().retry_backoff).await;
                    return Ok(Vec::new());
                }
                let records = self.take_ready()?;
                if !records.is_empty() {
                    return Ok(records);
                }
                self.send_fetches().await?;
                let wake =
                    [deadline, self.pause_until].into_iter().flatten().fold(self.member.next_heartbeat, Instant::min);
                let done = tokio::select! {
                    Some(done) = self.fetches.join_next(), if !self.fetches.is_empty() => Some(done),
                    () = tokio::time::sleep(wake.saturating_duration_since(Instant::now())) => None,
                };
                if let Some(Ok(fetched)) = done {
                    self.handle_fetch_response(fetched)?;
                }
                if self.ready.is_empty() && deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                    return Ok(Vec::new());
                }
            }
        })
    }

    /// Acknowledges a record from the last poll. Returns `false` if there is no such record or it is already
    /// acknowledged.
    pub fn acknowledge(&mut self, topic: &str, partition: i32, offset: i64, verdict: Acknowledge) -> bool {
        let key = self
            .unacknowledged
            .keys()
            .find(|(id, p)| *p == partition && self.names.get(id).is_some_and(|n| n == topic));
        let Some(key) = key.copied() else { return false };
        let Some(held) = self.unacknowledged.get_mut(&key) else { return false };
        if !held.offsets.remove(&offset) {
            return false;
        }
        let session = self.sessions.entry(held.leader).or_default();
        session.pending_acks.entry(key).or_default().insert(offset, verdict);
        true
    }

    fn accept_implicitly(&mut self) {
        let held = std::mem::take(&mut self.unacknowledged);
        if !self.config.implicit {
            // Unacknowledged records stay with this member until its session or the acquisition lock expires.
            self.unacknowledged = held.into_iter().filter(|(_, held)| !held.offsets.is_empty()).to_map();
            return;
        }
        for (key, held) in held {
            let session = self.sessions.entry(held.leader).or_default();
            let accepted = held.offsets.into_iter().map(|offset| (offset, Acknowledge::Accept));
            session.pending_acks.entry(key).or_default().extend(accepted);
        }
    }

    /// Takes the acknowledgement results since the last call.
    pub fn take_acknowledged(&mut self) -> Vec<Acknowledged> {
        std::mem::take(&mut self.acknowledged)
    }

    /// Sends all pending acknowledgements and waits for the responses. [`ShareConsumer::take_acknowledged`] returns the
    /// results.
    pub async fn commit(&mut self) -> Result<()> {
        self.commit_boxed().await
    }

    fn commit_boxed(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.accept_implicitly();
            self.drain().await?;
            let leaders: Vec<i32> = self.sessions.keys().copied().collect();
            for leader in leaders {
                let Some(session) = self.sessions.get_mut(&leader) else { continue };
                match session.acknowledge() {
                    Some(update) => self.send_acknowledgements(leader, update).await?,
                    None => {
                        let lost = std::mem::take(&mut session.pending_acks);
                        self.fail_acknowledgements(lost, ErrorCode::InvalidShareSessionEpoch, None);
                    }
                }
            }
            Ok(())
        })
    }

    /// Sends pending acknowledgements, releases the remaining records and leaves the group.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator returns an error. The acknowledgement results are returned either way.
    pub async fn close(mut self) -> (Vec<Acknowledged>, Result<()>) {
        let result = self.shut_down().await;
        (std::mem::take(&mut self.acknowledged), result)
    }

    async fn shut_down(&mut self) -> Result<()> {
        // An in-flight fetch could acquire records that would never be released.
        let drained = self.drain().await;
        let leaders: Vec<i32> = self.sessions.keys().copied().collect();
        for leader in leaders {
            if let Some(update) = self.sessions.get_mut(&leader).and_then(Session::close) {
                self.send_acknowledgements(leader, update).await?;
            }
        }
        self.member.leave().await?;
        drained
    }

    async fn drain(&mut self) -> Result<()> {
        while let Some(done) = self.fetches.join_next().await {
            if let Ok(fetched) = done {
                self.handle_fetch_response(fetched)?;
            }
        }
        Ok(())
    }

    async fn maintain_membership(&mut self) -> Result<()> {
        if self.member.next_heartbeat <= Instant::now()
            && let Some(assigned) = self.member.heartbeat().await?
        {
            self.assigned = assigned.into_iter().to_set();
            self.stale |= self.assigned.iter().any(|(id, _)| !self.names.contains_key(id));
        }
        if self.stale && self.pause_until.is_none_or(|at| at <= Instant::now()) {
            match self.cluster.metadata(Topics::Named(&self.topics)).await {
                Ok(metadata) => {
                    self.stale = false;
                    let known = metadata.topics.into_iter().filter(|(_, topic)| topic.error.is_ok());
                    self.names.extend(known.map(|(name, topic)| (topic.id, name)));
                }
                Err(e) if e.is_transport() => self.schedule_refresh(),
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }

    /// Schedules a metadata refresh after the retry backoff.
    fn schedule_refresh(&mut self) {
        self.stale = true;
        self.pause_until = Some(Instant::now() + self.cluster.config().retry_backoff);
    }

    async fn send_fetches(&mut self) -> Result<()> {
        if self.pause_until.is_some_and(|at| at > Instant::now()) {
            return Ok(());
        }
        self.pause_until = None;
        let mut by_leader: BTreeMap<i32, BTreeSet<TopicIdPartition>> = BTreeMap::new();
        for &(id, partition) in &self.assigned {
            let leader = self.names.get(&id).and_then(|name| self.cluster.leader(name, partition));
            match leader {
                Some(leader) => drop(by_leader.entry(leader).or_default().insert((id, partition))),
                None => {
                    self.stale = true;
                    self.pause_until = Some(Instant::now() + self.cluster.config().retry_backoff);
                }
            }
        }
        // A broker that no longer leads any assigned partition may still be owed acknowledgements.
        let orphans: Vec<i32> = self.sessions.keys().filter(|id| !by_leader.contains_key(id)).copied().collect();
        for leader in orphans.into_iter().filter(|id| !self.busy.contains(id)).collect::<Vec<_>>() {
            if let Some(update) = self.sessions.get_mut(&leader).and_then(Session::close) {
                self.send_acknowledgements(leader, update).await?;
            }
        }
        for (leader, wanted) in by_leader.into_iter().filter(|(id, _)| !self.busy.contains(id)).collect::<Vec<_>>() {
            let session = self.sessions.entry(leader).or_default();
            let lost = if session.is_open() { BTreeMap::new() } else { std::mem::take(&mut session.pending_acks) };
            let update = session.fetch(&wanted);
            let request = self.fetch_request(&update);
            self.fail_acknowledgements(lost, ErrorCode::InvalidShareSessionEpoch, None);
            self.busy.insert(leader);
            let wait = self.config.max_wait + self.cluster.config().request_timeout;
            let cluster = self.cluster.clone();
            self.fetches.spawn(async move {
                let result = match cluster.connection(Target::Broker(leader)).await {
                    Ok(connection) => connection.send_within(&request, wait).await,
                    Err(e) => Err(e),
                };
                (leader, update.topics, result)
            });
        }
        Ok(())
    }

    fn fetch_request(&self, update: &SessionUpdate) -> ShareFetchRequest {
        let batch = |verdicts: &Acknowledgements| {
            let to_batch = |run: super::session::Run| AcknowledgementBatch {
                first_offset: run.first,
                last_offset: run.last,
                acknowledge_types: vec![run.verdict as i8],
            };
            runs(verdicts).into_iter().map(to_batch).collect()
        };
        let mut topics: BTreeMap<Uuid, Vec<FetchPartition>> = BTreeMap::new();
        for ((id, partition_index), verdicts) in &update.topics {
            let partition =
                FetchPartition { partition_index: *partition_index, acknowledgement_batches: batch(verdicts) };
            topics.entry(*id).or_default().push(partition);
        }
        let mut forgotten: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (id, partition) in &update.forgotten {
            forgotten.entry(*id).or_default().push(*partition);
        }
        ShareFetchRequest {
            group_id: Some(self.config.group.clone()),
            member_id: Some(self.member.id.clone()),
            share_session_epoch: update.epoch,
            max_wait_ms: i32::try_from(self.config.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: self.config.min_bytes,
            max_bytes: self.config.max_bytes,
            max_records: self.config.max_records,
            batch_size: self.config.max_records,
            share_acquire_mode: i8::from(self.config.strict_limit),
            is_renew_ack: false,
            topics: topics.into_iter().map(|(topic_id, partitions)| FetchTopic { topic_id, partitions }).collect(),
            forgotten_topics_data: forgotten
                .into_iter()
                .map(|(topic_id, partitions)| ForgottenTopic { topic_id, partitions })
                .collect(),
        }
    }

    fn handle_fetch_response(&mut self, (leader, sent, result): Fetched) -> Result<()> {
        self.busy.remove(&leader);
        let response = match result {
            Ok(response) => response,
            Err(e) if e.is_outage() => {
                self.lose_session(leader, sent, ErrorCode::NetworkException, Some(e.to_string()));
                return Ok(());
            }
            Err(e) => return Err(e),
        };
        match ErrorCode::from_code(response.error_code) {
            ErrorCode::None => {}
            code if code.is_retriable() => {
                self.lose_session(leader, sent, code, response.error_message);
                return Ok(());
            }
            code => {
                let subject = format!("cannot fetch from broker {leader}");
                return Err(ClientError::refused(subject, code, response.error_message));
            }
        }
        let mut sent: BTreeMap<TopicIdPartition, Acknowledgements> =
            sent.into_iter().filter(|(_, verdicts)| !verdicts.is_empty()).to_map();
        for topic in response.responses {
            for p in topic.partitions {
                let key = (topic.topic_id, p.partition_index);
                if let Some(verdicts) = sent.remove(&key) {
                    let code = ErrorCode::from_code(p.acknowledge_error_code);
                    self.record_result(key, &verdicts, code, p.acknowledge_error_message.clone());
                }
                self.handle_partition(leader, key, p)?;
            }
        }
        // Acknowledgements succeeded for partitions that the response omits.
        for (key, verdicts) in sent {
            self.record_result(key, &verdicts, ErrorCode::None, None);
        }
        Ok(())
    }

    fn handle_partition(&mut self, leader: i32, key: TopicIdPartition, p: PartitionData) -> Result<()> {
        let Some(name) = self.names.get(&key.0).cloned() else {
            self.schedule_refresh();
            return Ok(());
        };
        match ErrorCode::from_code(p.error_code) {
            ErrorCode::None if p.acquired_records.is_empty() => {}
            ErrorCode::None => {
                let records = ShareRecords::new(name, p.partition_index, p.records, p.acquired_records);
                self.ready.push_back((leader, key, records));
            }
            code if is_leader_error(code) || code == ErrorCode::UnknownTopicId => self.schedule_refresh(),
            code => {
                let subject = format!("cannot fetch {name}-{}", p.partition_index);
                return Err(ClientError::refused(subject, code, p.error_message));
            }
        }
        Ok(())
    }

    fn take_ready(&mut self) -> Result<Vec<ShareRecords>> {
        let mut delivered = Vec::with_capacity(self.ready.len());
        while let Some((leader, key, records)) = self.ready.pop_front() {
            let (held, gaps) = records.offsets()?;
            let session = self.sessions.entry(leader).or_default();
            if !gaps.is_empty() {
                let gaps = gaps.into_iter().map(|offset| (offset, Acknowledge::Gap));
                session.pending_acks.entry(key).or_default().extend(gaps);
            }
            if held.is_empty() {
                continue;
            }
            let entry =
                self.unacknowledged.entry(key).or_insert_with(|| Unacknowledged { leader, offsets: BTreeSet::new() });
            entry.leader = leader;
            entry.offsets.extend(held);
            delivered.push(records);
        }
        Ok(delivered)
    }

    async fn send_acknowledgements(&mut self, leader: i32, update: SessionUpdate) -> Result<()> {
        let batch = |verdicts: &Acknowledgements| {
            let to_batch = |run: super::session::Run| AcknowledgeBatch {
                first_offset: run.first,
                last_offset: run.last,
                acknowledge_types: vec![run.verdict as i8],
            };
            runs(verdicts).into_iter().map(to_batch).collect()
        };
        let mut topics: BTreeMap<Uuid, Vec<AcknowledgePartition>> = BTreeMap::new();
        for ((id, partition_index), verdicts) in &update.topics {
            let partition =
                AcknowledgePartition { partition_index: *partition_index, acknowledgement_batches: batch(verdicts) };
            topics.entry(*id).or_default().push(partition);
        }
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.config.group.clone()),
            member_id: Some(self.member.id.clone()),
            share_session_epoch: update.epoch,
            is_renew_ack: false,
            topics: topics
                .into_iter()
                .map(|(topic_id, partitions)| AcknowledgeTopic { topic_id, partitions })
                .collect(),
        };
        let result = match self.cluster.connection(Target::Broker(leader)).await {
            Ok(connection) => connection.send(&request).await,
            Err(e) => Err(e),
        };
        let response = match result {
            Ok(response) => response,
            Err(e) if e.is_outage() => {
                self.lose_session(leader, update.topics, ErrorCode::NetworkException, Some(e.to_string()));
                return Ok(());
            }
            Err(e) => return Err(e),
        };
        let code = ErrorCode::from_code(response.error_code);
        if !code.is_ok() {
            self.lose_session(leader, update.topics, code, response.error_message);
            return Ok(());
        }
        let mut sent = update.topics;
        for topic in response.responses {
            for p in topic.partitions {
                let key = (topic.topic_id, p.partition_index);
                if let Some(verdicts) = sent.remove(&key) {
                    self.record_result(key, &verdicts, ErrorCode::from_code(p.error_code), p.error_message);
                }
            }
        }
        for (key, verdicts) in sent {
            self.record_result(key, &verdicts, ErrorCode::None, None);
        }
        Ok(())
    }

    /// Handles a share session that is lost or whose leader is unreachable. The leader redelivers its records to other
    /// members.
    fn lose_session(
        &mut self,
        leader: i32,
        sent: BTreeMap<TopicIdPartition, Acknowledgements>,
        code: ErrorCode,
        message: Option<String>,
    ) {
        let unsent = self.sessions.entry(leader).or_default().reset();
        self.fail_acknowledgements(sent, code, message.clone());
        self.fail_acknowledgements(unsent, code, message);
        self.schedule_refresh();
    }

    fn fail_acknowledgements(
        &mut self,
        verdicts: BTreeMap<TopicIdPartition, Acknowledgements>,
        code: ErrorCode,
        message: Option<String>,
    ) {
        for (key, verdicts) in verdicts.into_iter().filter(|(_, verdicts)| !verdicts.is_empty()) {
            self.record_result(key, &verdicts, code, message.clone());
        }
    }

    fn record_result(
        &mut self,
        key: TopicIdPartition,
        verdicts: &Acknowledgements,
        code: ErrorCode,
        message: Option<String>,
    ) {
        let (topic, partition): At = (self.names.get(&key.0).cloned().unwrap_or_default(), key.1);
        let offsets = verdicts.keys().copied().collect();
        let error = (!code.is_ok()).then_some((code, message));
        self.acknowledged.push(Acknowledged { topic, partition, offsets, error });
    }
}

#[cfg(test)]
mod tests;
