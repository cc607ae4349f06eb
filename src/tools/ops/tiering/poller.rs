//! Gathers the evidence about tiered partitions. A poller that is used again reads only new metadata records.

use std::collections::{BTreeMap, BTreeSet};

use super::gaps::{self, MetadataGap};
use super::uploads::{Observed, Recorded, Sample};
use super::{Discovery, METADATA_TOPIC, PartitionTiers, TierSize, TieredTopic, Tiers, Uploads, discover};
use crate::Result;
use crate::in_sync::{self, MinIsrRule};
use crate::log_size::{self, Logs, PartitionLog, RemoteCache};
use crate::remote_metadata::Read;
use crate::remote_metadata::coverage::coverage;
use logbus_client::{At, Cluster, Isolation, OffsetAt, Peeked, Topics};
use logbus_model::{CollectRows as _, TimestampMs};

/// The state that one poll keeps for the next. Its futures may be dropped at any point.
#[derive(Debug, Default)]
pub struct Poller {
    cache: RemoteCache,
    backlogs: BTreeMap<At, Observed>,
}

impl Poller {
    /// Finds the tiered topics among `names`, or among all topics, and returns their state.
    ///
    /// # Errors
    /// [`crate::OpsError`] if the cluster is unreachable, or a named topic is unavailable.
    pub async fn survey(&mut self, cluster: &Cluster, names: Option<&[String]>) -> Result<Tiers> {
        let metadata = cluster.metadata(names.map_or(Topics::All, Topics::Named)).await?;
        if let Some(topic) = metadata.topics.values().find(|topic| names.is_some() && !topic.error.is_ok()) {
            return Err(crate::Refusal { code: topic.error, message: None }.about(format!("topic {}", topic.name)));
        }
        let found = discover(cluster, &Vec::from_iter(metadata.topics.keys().map(String::as_str))).await?;
        self.poll(cluster, &found).await
    }

    /// Returns the state of the topics. Sends no request if there are none.
    ///
    /// # Errors
    /// [`crate::OpsError`] if the cluster is unreachable.
    pub async fn poll(&mut self, cluster: &Cluster, found: &Discovery) -> Result<Tiers> {
        if found.topics.is_empty() {
            *self = Poller::default();
            return Ok(Tiers { is_incomplete: found.is_incomplete, ..Tiers::default() });
        }
        let names: Vec<String> = found.topics.iter().map(|topic| topic.name.clone()).collect();
        let metadata = cluster.metadata(Topics::Named(&names)).await?;
        let all = || metadata.topics.values().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
        let partitions: Vec<At> = all().map(|(topic, p)| (topic.name.clone(), p.index)).collect();
        let leaders: BTreeSet<i32> = all().map(|(_, p)| p.leader).filter(|id| *id >= 0).to_set();
        let logs = self.measure(cluster, &partitions, &Vec::from_iter(leaders)).await?;
        Ok(Tiers { is_incomplete: found.is_incomplete, ..self.evaluate(cluster, &found.topics, &logs).await? })
    }

    /// Like [`log_size::measure`], and keeps the metadata that it reads for [`Poller::evaluate`].
    ///
    /// # Errors
    /// As for [`log_size::measure`].
    pub async fn measure(&mut self, cluster: &Cluster, partitions: &[At], brokers: &[i32]) -> Result<Logs> {
        Box::pin(log_size::measure_with(cluster, partitions, brokers, &mut self.cache)).await
    }

    /// Returns the state of the topics whose `logs` have just been measured.
    ///
    /// # Errors
    /// [`crate::OpsError`] if the cluster is unreachable.
    pub async fn evaluate(&mut self, cluster: &Cluster, topics: &[TieredTopic], logs: &Logs) -> Result<Tiers> {
        let mut tiers = Tiers::default();
        if topics.is_empty() {
            return Ok(tiers);
        }
        let all = || topics.iter().flat_map(|topic| logs.of_topic(&topic.name).map(move |(at, log)| (topic, at, log)));
        let partitions: Vec<At> = all().map(|(_, at, _)| at.clone()).collect();
        // -6 is derived from this offset and the local start offset, and needs a newer broker.
        let last_tiered = offsets(cluster, &partitions, OffsetAt::LatestTiered, Isolation::ReadUncommitted).await?;
        let read = Box::pin(self.cache.metadata.read(cluster, &partitions)).await;
        let mut samples = Vec::new();
        let mut suspected = BTreeMap::new();
        for (topic, at, log) in all() {
            suspected.extend(self.gap(&read, at, log).map(|gap| (at.clone(), gap)));
            let leader = cluster.leader(&at.0, at.1);
            let (state, sample) = self.sample(log, last_tiered.get(at).copied(), leader, read.key(at));
            tiers.topics.entry(at.0.clone()).or_default().insert(at.1, state);
            samples.extend(sample.map(|sample| (topic, at, sample)));
        }
        Box::pin(complete(cluster, &read, &mut samples)).await?;
        let now = TimestampMs::now().0;
        let before = std::mem::take(&mut self.backlogs);
        for (topic, at, sample) in samples {
            let observed = sample.observe(topic, before.get(at).copied(), now);
            self.backlogs.extend(observed.map(|observed| (at.clone(), observed)));
            if let Some(state) = tiers.topics.get_mut(&at.0).and_then(|all| all.get_mut(&at.1)) {
                state.uploads = sample.evaluate(topic, observed, now);
            }
        }
        let rechecked = Box::pin(gaps::recheck(cluster, &suspected)).await?;
        for (_, at, _) in all().filter(|(.., log)| log.start < log.local_start) {
            let Some(state) = tiers.topics.get_mut(&at.0).and_then(|all| all.get_mut(&at.1)) else { continue };
            state.gap = rechecked.get(at).copied().flatten();
            let is_unconfirmed = suspected.contains_key(at) && !rechecked.contains_key(at);
            let doubt = read.key(at).err().or(is_unconfirmed.then(|| "a leader did not return its offsets".to_owned()));
            // Even if nothing waits, the finished uploads of these remote records have not been verified.
            if let Some(reason) = doubt.filter(|_| matches!(state.uploads, Uploads::Ok | Uploads::Disabled)) {
                state.uploads = Uploads::Unknown { reason };
            }
        }
        Ok(tiers)
    }

    /// Returns the remote offsets of a partition that seem to have no segment. A cluster without the metadata topic has
    /// none, because it may keep its metadata elsewhere.
    fn gap(&self, read: &Read, at: &At, log: &PartitionLog) -> Option<MetadataGap> {
        let reader = &self.cache.metadata;
        let is_trimmed = reader.is_trimmed(read.metadata_partition(at)?);
        MetadataGap::find(reader.replay.log(read.key(at).ok()?), log.start?, log.local_start?, is_trimmed)
    }

    /// Returns a partition's sizes, and the evidence about its uploads if its offsets are known.
    fn sample(
        &self,
        log: &PartitionLog,
        last_tiered: Option<i64>,
        leader: Option<i32>,
        key: std::result::Result<crate::remote_metadata::Key, String>,
    ) -> (PartitionTiers, Option<Sample>) {
        let (Some(start), Some(local_start), Some(end)) = (log.start, log.local_start, log.end) else {
            return (PartitionTiers::default(), None);
        };
        let replay = &self.cache.metadata.replay;
        let local_bytes = log.size.local_bytes;
        // The leader's answer comes first, because it leaves out the copies that an unclean election made invalid.
        let leader_end = last_tiered.map(|last| last.saturating_add(1));
        let valid_end = leader_end.unwrap_or(end).max(local_start);
        let copies = key.as_ref().ok().and_then(|key| coverage(replay.log(*key), start, local_start, valid_end));
        let uploaded_end = leader_end.or(copies.and_then(|copies| copies.end));
        let pending = uploaded_end.unwrap_or(0).max(local_start).min(end);
        let also_local = match copies {
            Some(copies) => Some(copies.also_local),
            None if pending == local_start => Some(0),
            None => local_bytes
                .map(|bytes| (bytes as f64 * (pending - local_start) as f64 / (end - local_start) as f64) as i64),
        };
        let only_remote = log.size.remote.map_or(Some(0), |remote| remote.estimated_bytes);
        let size = TierSize {
            local_bytes,
            remote_bytes: only_remote.zip(also_local).map(|(only, also)| only.saturating_add(also)),
            total_bytes: log.size.bytes(),
            is_estimate: copies.is_none() || log.size.is_estimate(),
        };
        let sample = Sample {
            pending,
            end,
            waiting_bytes: local_bytes.zip(also_local).map(|(local, copied)| (local - copied).max(0)),
            recorded: key.map(|key| Recorded {
                attempts: replay.attempts(key),
                finished_ms: replay.finished_ms(key),
                leader_finished_ms: leader.and_then(|leader| replay.finished_by(leader)),
            }),
            is_metadata_unavailable: false,
            last_stable: None,
            due_record_ms: None,
        };
        (PartitionTiers { size, uploaded_end, ..PartitionTiers::default() }, Some(sample))
    }
}

/// Adds the evidence that matters only if records are waiting.
async fn complete(cluster: &Cluster, read: &Read, samples: &mut [(&TieredTopic, &At, Sample)]) -> Result<()> {
    if samples.iter().all(|(topic, _, sample)| !topic.rules.copies || sample.pending >= sample.end) {
        return Ok(());
    }
    let due = samples.iter().filter(|(topic, ..)| topic.rules.copies);
    let mut due: Vec<(At, i64)> =
        due.filter_map(|(topic, at, sample)| Some(((*at).clone(), sample.due(topic)?.offset))).collect();
    let partitions: Vec<At> = due.iter().map(|(at, _)| at.clone()).collect();
    let stable = offsets(cluster, &partitions, OffsetAt::Latest, Isolation::ReadCommitted).await?;
    let mut times = cluster.peek_times(&due).await;
    // A marker has no record timestamp, but the record before it has.
    due.retain(|(at, _)| matches!(times.get(at), Some(Peeked::Marker(_))));
    due.iter_mut().for_each(|(_, offset)| *offset -= 1);
    times.extend(cluster.peek_times(&due).await);
    let unwritable = unwritable_partitions(cluster, read).await?;
    for (_, at, sample) in samples {
        sample.is_metadata_unavailable =
            read.is_absent || read.metadata_partition(at).is_some_and(|index| unwritable.contains(&index));
        sample.last_stable = stable.get(*at).copied();
        if let Some(Peeked::Written(ms @ 0..)) = times.get(*at) {
            sample.due_record_ms = Some(*ms);
        }
    }
    Ok(())
}

/// Returns the partitions of the metadata topic that reject writes with `acks=all`.
async fn unwritable_partitions(cluster: &Cluster, read: &Read) -> Result<BTreeSet<i32>> {
    let Some(topic) = &read.topic else { return Ok(BTreeSet::new()) };
    let min_isr = in_sync::min_isrs(cluster, &[METADATA_TOPIC]).await?.into_values().flatten().next().unwrap_or(1);
    let rule = MinIsrRule::of(cluster).await?;
    let unwritable =
        topic.partitions.iter().filter(|p| p.leader < 0 || p.isr.len() < rule.needed(min_isr, p.replicas.len()));
    Ok(unwritable.map(|p| p.index).to_set())
}

/// Returns the offsets that the leaders know.
pub(super) async fn offsets(
    cluster: &Cluster,
    partitions: &[At],
    kind: OffsetAt,
    isolation: Isolation,
) -> Result<BTreeMap<At, i64>> {
    if partitions.is_empty() {
        return Ok(BTreeMap::new());
    }
    let wanted: Vec<_> = partitions.iter().map(|at| (at.clone(), kind)).collect();
    let found = cluster.list_offsets(wanted, isolation).await?.into_iter();
    Ok(found.filter_map(|(at, found)| Some((at, found.ok().filter(|found| found.offset >= 0)?.offset))).collect())
}
