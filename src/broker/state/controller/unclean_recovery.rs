//! Unclean recovery (KIP-966): elects the most complete replica of a partition whose ISR and ELR cannot lead.
//! That election is clean if a replica was in sync until the partition lost its leader, and synced what it acknowledged.
//!
//! With each heartbeat, a broker reports its logs of the partitions without a leader. Nothing is stored in the metadata
//! log, so a new controller starts over. `election` has the rules for one partition, and `logs` compares the logs.

mod election;
mod logs;

use std::collections::{BTreeMap, BTreeSet};

use self::election::{PartitionRecovery, Replica};
pub use self::logs::log_info;
use super::broker_epoch::check_epoch;
use super::decision::{Context, Decision, Refusal};
use super::edits::TopicEdits;
use super::leaders::elect_with;
use super::sessions::BrokerSessions;
use crate::metadata::{MetadataImage, PartitionImage, TopicImage};
use crate::replication::ReplicaKey;
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, PartitionId, TimestampMs};
use logbus_wire::messages::describe_recoveries;
use logbus_wire::messages::elect_leaders::{ElectLeadersRequest, ElectLeadersResponse};
use logbus_wire::messages::replica_log_info::ReplicaLogInfo;
use logbus_wire::records::metadata::{MetadataRecord, PartitionChangeRecord};

/// Returns whether a broker reports its log of a partition. A replica that is known to be complete leads without that.
pub fn needs_log_info(partition: &PartitionImage, id: BrokerId) -> bool {
    partition.leader == BrokerId::NONE && !partition.is_known_complete(id)
}

/// Returns the logs that broker `id` must sync to have every committed record that it shares with a fenced broker. `None`
/// if they share no partition, or if one of those logs may lack such a record.
pub fn logs_to_supersede(image: &MetadataImage, id: BrokerId, fenced: BrokerId) -> Option<Vec<ReplicaKey>> {
    let mut logs = Vec::new();
    for (topic, partitions) in image.partitions_on(fenced) {
        for (index, partition) in partitions.filter(|(_, partition)| partition.has_replica(id)) {
            if partition.leader == BrokerId::NONE || !partition.isr.contains(&id) {
                return None;
            }
            logs.push((topic.id, index));
        }
    }
    (!logs.is_empty()).then_some(logs)
}

/// A replica's log, and the time of its first report in this partition epoch.
#[derive(Clone, Debug)]
struct Report {
    log: ReplicaLogInfo,
    since: TimestampMs,
}

/// The reports that the active controller has received.
#[derive(Clone, Debug, Default)]
pub struct UncleanRecoveryManager {
    /// `unclean.recovery.timeout.ms`.
    timeout_ms: i64,
    /// The reports in each broker's latest heartbeat. `None` if it runs a release that sends none.
    reports: BTreeMap<BrokerId, Option<BTreeMap<ReplicaKey, Report>>>,
    /// The brokers that have sent a heartbeat since the last call of [`UncleanRecoveryManager::recover`].
    heard: BTreeSet<BrokerId>,
}

impl UncleanRecoveryManager {
    /// Creates a manager that waits `timeout_ms` for the replicas that have not reported.
    pub fn new(timeout_ms: i64) -> UncleanRecoveryManager {
        UncleanRecoveryManager { timeout_ms, ..UncleanRecoveryManager::default() }
    }

    /// Stores the log infos of a heartbeat. `image` does not have that heartbeat's records yet.
    pub fn report(
        &mut self,
        image: &MetadataImage,
        id: BrokerId,
        broker_epoch: i64,
        logs: Option<Vec<ReplicaLogInfo>>,
        now: TimestampMs,
    ) {
        let Ok(broker) = check_epoch(image, id, broker_epoch) else { return };
        // When a broker returns, others may be about to, so the wait starts again.
        let earlier = self.reports.remove(&id).flatten().filter(|_| !broker.fenced).unwrap_or_default();
        let report = |log: ReplicaLogInfo| {
            let key = (log.topic_id, log.partition);
            let earlier = earlier.get(&key).filter(|earlier| earlier.log.partition_epoch == log.partition_epoch);
            (key, Report { since: earlier.map_or(now, |earlier| earlier.since), log })
        };
        self.reports.insert(id, logs.map(|logs| logs.into_iter().map(report).to_map()));
        self.heard.insert(id);
    }

    /// Elects the leaders that need no request, in the partitions of the brokers that have just sent a heartbeat. Only
    /// such a broker can lead, so the timeout needs no timer.
    pub fn recover(&mut self, ctx: &Context<'_>, sessions: &BrokerSessions, now: TimestampMs) -> Vec<MetadataRecord> {
        let heard = std::mem::take(&mut self.heard);
        let keys = heard.into_iter().flat_map(|id| self.leaderless_on(ctx.image, id)).to_set();
        let keys = Vec::from_iter(keys);
        let is_starting = |id| sessions.is_live(id, now);
        let mut records = Vec::new();
        for keys in keys.chunk_by(|a, b| a.0 == b.0) {
            let Some(topic) = ctx.image.topic_by_id(keys[0].0) else { continue };
            let edits = TopicEdits::new(ctx, topic);
            for &(_, index) in keys {
                let Some(recovery) = self.recovery(ctx.image, topic, index, &is_starting) else { continue };
                if recovery.remaining_ms(&edits, self.timeout_ms, now) == Some(0) {
                    records.extend(recovery.elect(&edits).map(MetadataRecord::PartitionChangeRecord));
                }
            }
        }
        records
    }

    /// Handles ElectLeaders. An unclean election does not wait for the replicas that have not reported.
    ///
    /// # Errors
    /// See [`super::elect_leaders`].
    pub fn elect_leaders(
        &self,
        ctx: &Context<'_>,
        request: &ElectLeadersRequest,
    ) -> Result<Decision<ElectLeadersResponse>, Refusal> {
        elect_with(ctx, self, request)
    }

    /// Returns whether a running broker has yet to report its log of a partition without a leader.
    pub fn expects_reports(&self, image: &MetadataImage) -> bool {
        let mut recoveries = image.topics().flat_map(|topic| self.recoveries_of(image, topic));
        recoveries.any(|recovery| recovery.has(|replica| matches!(replica, Replica::Recovering)))
    }

    /// Returns the registered brokers whose latest heartbeat shows that they do not report their logs.
    pub fn brokers_without_log_info(&self, image: &MetadataImage) -> Vec<i32> {
        let ids = image.brokers().map(|broker| broker.id);
        ids.filter(|id| self.cannot_report(*id)).map(BrokerId::get).collect()
    }

    /// Describes every partition without a leader.
    pub fn describe(&self, ctx: &Context<'_>, now: TimestampMs) -> Vec<describe_recoveries::PartitionRecovery> {
        let mut described = Vec::new();
        for topic in ctx.image.topics() {
            let mut recoveries = self.recoveries_of(ctx.image, topic).peekable();
            if recoveries.peek().is_some() {
                let edits = TopicEdits::new(ctx, topic);
                described.extend(recoveries.map(|recovery| recovery.describe(&edits, self.timeout_ms, now)));
            }
        }
        described
    }

    /// Returns the record of a requested unclean election, or `None` if no replica can lead.
    pub(super) fn elect_now(
        &self,
        image: &MetadataImage,
        topic: &TopicImage,
        edits: &TopicEdits,
        index: PartitionId,
    ) -> Option<PartitionChangeRecord> {
        self.recovery(image, topic, index, &|_| false)?.elect(edits)
    }

    fn leaderless_on(&self, image: &MetadataImage, id: BrokerId) -> Vec<ReplicaKey> {
        if let Some(Some(reports)) = self.reports.get(&id) {
            return reports.keys().copied().collect();
        }
        let mut keys = Vec::new();
        for (topic, partitions) in image.partitions_on(id) {
            keys.extend(partitions.filter(|(_, p)| p.leader == BrokerId::NONE).map(|(index, _)| (topic.id, index)));
        }
        keys
    }

    fn recoveries_of<'a>(
        &'a self,
        image: &'a MetadataImage,
        topic: &'a TopicImage,
    ) -> impl Iterator<Item = PartitionRecovery<'a>> {
        topic.iter().filter_map(move |(index, _)| self.recovery(image, topic, index, &|_| false))
    }

    /// Returns what is known about the replicas of a partition, if it has no leader. `is_starting` returns whether a
    /// fenced broker is in contact with the controller.
    fn recovery<'a>(
        &'a self,
        image: &'a MetadataImage,
        topic: &'a TopicImage,
        index: PartitionId,
        is_starting: &dyn Fn(BrokerId) -> bool,
    ) -> Option<PartitionRecovery<'a>> {
        let partition: &PartitionImage = topic.partition(index).filter(|p| p.leader == BrokerId::NONE)?;
        let report_of = |id| self.current_report(id, (topic.id, index), partition).filter(|_| image.is_active(id));
        let last_leader_log = partition.last_known_leader().and_then(report_of).map(|report| &report.log);
        let is_superseded = |id: BrokerId| {
            last_leader_log.is_some_and(|log| !log.is_corrupt && log.superseded_brokers.contains(&id.get()))
        };

        let mut recovery =
            PartitionRecovery { image, topic, index, partition, replicas: Vec::new(), last_return: None };
        for &id in &partition.replicas {
            let is_online = image.is_replica_online(partition, id);
            let replica = if image.broker(id).is_none() {
                Replica::Unregistered
            } else if let Some(report) = report_of(id) {
                recovery.last_return = recovery.last_return.max(Some(report.since));
                reported_replica(image, &report.log, is_online)
            } else if is_online && image.is_active(id) {
                if self.cannot_report(id) { Replica::CannotReport } else { Replica::Recovering }
            } else if image.is_active(id) && needs_log_info(partition, id) && !self.cannot_report(id) {
                Replica::OfflineUnreported
            } else if is_online && is_starting(id) {
                Replica::Starting
            } else if is_superseded(id) && !partition.is_known_complete(id) {
                Replica::Superseded
            } else {
                Replica::Down
            };
            recovery.replicas.push((id, replica));
        }
        Some(recovery)
    }

    fn cannot_report(&self, id: BrokerId) -> bool {
        matches!(self.reports.get(&id), Some(None))
    }

    /// Returns a report from the partition's current epoch. Its log cannot change until the partition has a leader.
    fn current_report(&self, id: BrokerId, key: ReplicaKey, partition: &PartitionImage) -> Option<&Report> {
        let report = self.reports.get(&id)?.as_ref()?.get(&key)?;
        (report.log.partition_epoch == partition.partition_epoch).then_some(report)
    }
}

/// Classifies the replica of an active broker by its report. `is_online` is the state of its directory in the metadata.
fn reported_replica<'a>(image: &MetadataImage, log: &'a ReplicaLogInfo, is_online: bool) -> Replica<'a> {
    match ErrorCode::from_code(log.error_code) {
        ErrorCode::None if is_online => Replica::Reported(log),
        ErrorCode::ReplicaNotAvailable => Replica::Recovering,
        ErrorCode::KafkaStorageError if log.is_corrupt && image.features().assigns_directories() => {
            // A broker truncates the log only if it is elected while the replica is offline, which it is about to report.
            if is_online { Replica::Recovering } else { Replica::ValidPrefix(log) }
        }
        _ => Replica::Down,
    }
}

#[cfg(test)]
mod tests;
