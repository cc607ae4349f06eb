//! Previews config changes: the old and new values, the records that would be removed, and `min.insync.replicas`
//! values that a topic cannot meet. Uses only requests that every Kafka cluster serves.

mod one_topic;
mod tiering_off;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

pub(crate) use self::one_topic::{reaches_retention_of, shortens_retention_of};
use super::layers::{Edits, Layers, MIN_ISR, RETENTION_KEYS, ReplicaConfigs, broker_value, source_of};
pub use super::retention::Cause;
use super::retention::{Retention, records_over_limit};
use super::{Change, ConfigEntry, Resource, ResourceConfigs, ResourceType, Source, describe, describe_at, no_effect};
use crate::cluster::Side;
use crate::log_size::{self, PartitionLog};
use crate::{Result, features};
use logbus_client::{At, Cluster, Isolation, OffsetAt, Topic, Topics};
use logbus_model::{CollectRows, TimestampMs, format};
use logbus_tasks::JoinSet;

/// Records that expire this soon count as expired: they do so before the broker's next retention check.
const LOOKAHEAD_MS: i64 = 60_000;

const DISK_USAGE: &str = "log.retention.disk.usage.percent";
const REMOTE_STORAGE: &str = "remote.storage.enable";
const ELR_FEATURE: &str = "eligible.leader.replicas.version";

/// The changes to the configs of one resource.
pub type Proposal = (Resource, Vec<(String, Change)>);

/// A config's value in effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Effective {
    /// The value.
    pub value: String,
    /// The source of the value.
    pub source: Source,
}

/// A config before and after a change. A value is `None` if it is unset, secret or unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ValueChange {
    /// The resource that is changed.
    #[serde(skip)]
    pub resource: Resource,
    /// The name of the config.
    pub name: String,
    /// Whether the values are withheld because they may be secrets.
    pub sensitive: bool,
    /// The value before.
    pub old: Option<Effective>,
    /// The value after.
    pub new: Option<Effective>,
}

/// Records of one topic that a change exposes to removal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RecordsAtRisk {
    /// The topic.
    pub topic: String,
    /// The reason for their removal.
    #[serde(flatten)]
    pub cause: Cause,
    /// An upper bound, because brokers delete whole segments and compaction depends on the keys.
    pub records: i64,
    /// All records in the affected partitions, counted by their offsets.
    pub total_records: i64,
    /// Affected partitions that could not be counted, for example because they have no leader.
    pub uncounted_partitions: usize,
    /// Whether the count depends on an estimate of the size in remote storage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub remote_size_estimated: bool,
}

/// A topic whose `min.insync.replicas` exceeds its replication factor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MinIsrExcess {
    /// The topic.
    pub topic: String,
    /// Its `min.insync.replicas`.
    pub min_insync_replicas: usize,
    /// The number of replicas of its least replicated partition.
    pub replication_factor: usize,
}

impl MinIsrExcess {
    /// Returns the excess, if there is one.
    pub(crate) fn check(topic: &str, min_insync_replicas: usize, replication_factor: usize) -> Option<MinIsrExcess> {
        let excess = || MinIsrExcess { topic: topic.to_owned(), min_insync_replicas, replication_factor };
        (replication_factor > 0 && min_insync_replicas > replication_factor).then(excess)
    }
}

/// The effects of some config changes.
#[derive(Clone, Debug, Default)]
pub struct Impact {
    /// Old and new values, in the order of the changes.
    pub values: Vec<ValueChange>,
    /// Records that may be removed, by topic.
    pub at_risk: Vec<RecordsAtRisk>,
    /// Reasons why other records may be removed that cannot be counted.
    pub uncounted: Vec<String>,
    /// Topics that would need more in-sync replicas than they have replicas.
    pub min_isr: Vec<MinIsrExcess>,
    /// Explanations of changes whose effect differs from what their names suggest.
    pub notes: Vec<String>,
    /// Warnings about configs that logbus would store but not apply.
    pub no_effect: BTreeSet<String>,
}

impl Impact {
    /// Whether the changes remove records, or may.
    pub fn may_remove_records(&self) -> bool {
        !self.at_risk.is_empty() || !self.uncounted.is_empty()
    }
}

/// Previews `proposed` without changing anything. Whatever cannot be read is listed in [`Impact::uncounted`], so that
/// a broker that is down or a missing ACL never blocks a confirmed change.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn preview(cluster: &Cluster, proposed: &[Proposal]) -> Result<Impact> {
    let mut impact = Impact::default();
    if proposed.is_empty() {
        return Ok(impact);
    }
    let brokers: Vec<i32> = cluster.recent_metadata(&[]).await?.brokers.into_keys().collect();
    let edits = Edits::new(proposed);
    let configs = Configs::read(cluster, proposed, &brokers).await;
    for (resource, changes) in proposed {
        for (key, change) in changes {
            impact.values.push(configs.value_change(resource, key, change, &edits));
        }
    }
    impact.no_effect = no_effect::of_changes(cluster, proposed).await;
    let uncountable = impact.values.iter().filter_map(uncountable_removal);
    impact.uncounted = uncountable.collect();
    impact.notes = impact.values.iter().filter_map(|change| local_retention_note(change, &configs, &edits)).collect();
    impact.notes.extend(default_min_isr_note(cluster, &impact.values).await);
    if let Err(error) = inspect_topics(cluster, proposed, &edits, configs, &mut impact).await
        && proposed.iter().any(changes_retention)
    {
        impact.uncounted.push(format!("cannot count the records: {error}"));
    }
    Box::pin(tiering_off::count_remote_records(cluster, &mut impact)).await;
    Ok(impact)
}

/// Returns the old and new levels of a change to a controller's loggers, which has no other impact.
///
/// # Errors
/// Fails if the controller cannot be reached.
pub async fn preview_controller_loggers(cluster: &Cluster, (resource, changes): &Proposal) -> Result<Impact> {
    let mut configs = Configs::default();
    configs.insert(describe_at(cluster, Side::Controllers, std::slice::from_ref(resource), true).await?);

    let values = changes.iter().map(|(key, change)| configs.value_change(resource, key, change, &Edits::default()));
    Ok(Impact { values: values.collect(), ..Impact::default() })
}

/// Returns whether the changes are of a kind that can remove records, whatever the old values are.
pub fn can_remove_records(resource: &Resource, changes: &[(String, Change)]) -> bool {
    has_retention_key(resource, changes) || changes.iter().any(|(key, _)| key == DISK_USAGE || key == REMOTE_STORAGE)
}

fn changes_retention((resource, changes): &Proposal) -> bool {
    has_retention_key(resource, changes)
}

fn has_retention_key(resource: &Resource, changes: &[(String, Change)]) -> bool {
    let is_retention = |key: &str| match resource.kind {
        ResourceType::Topic => RETENTION_KEYS.iter().any(|(name, _)| *name == key),
        ResourceType::Broker => RETENTION_KEYS.iter().any(|(_, name)| *name == key),
        _ => false,
    };
    changes.iter().any(|(key, _)| is_retention(key))
}

fn changes_min_isr((_, changes): &Proposal) -> bool {
    changes.iter().any(|(key, _)| key == MIN_ISR)
}

/// Describes changes that remove records in ways that offsets do not show.
fn uncountable_removal(change: &ValueChange) -> Option<String> {
    let old = change.old.as_ref().map(|old| old.value.trim());
    let new = change.new.as_ref()?.value.trim();
    let percent = |text: &str| text.parse::<i64>().unwrap_or(100);
    match change.name.as_str() {
        DISK_USAGE if percent(new) < old.map_or(100, percent) => {
            Some(format!("the oldest segments are deleted from disks that are over {new}% full"))
        }
        REMOTE_STORAGE if new.eq_ignore_ascii_case("false") && old.is_none() => {
            Some(format!("{}: if it is tiered, its remote records are deleted", change.resource.name))
        }
        _ => None,
    }
}

/// Explains a limit on a topic's local tier. Kafka applies it only to segments that are in remote storage (KIP-405).
fn local_retention_note(change: &ValueChange, configs: &Configs, edits: &Edits<'_>) -> Option<String> {
    let topic = change.resource.name.as_str();
    let key = change.name.as_str();
    let is_limit = change.new.as_ref()?.value.trim().parse::<i64>().is_ok_and(|limit| limit >= 0);
    if change.resource.kind != ResourceType::Topic || !key.starts_with("local.retention.") || !is_limit {
        return None;
    }
    let replica = ReplicaConfigs { topic, topic_entries: configs.topic(topic)?, broker: None };
    Some(match replica.value(REMOTE_STORAGE, edits)?.1.trim().eq_ignore_ascii_case("true") {
        true => format!("{topic}: {key} deletes no records; those beyond it are read from remote storage"),
        false => format!("{topic}: {key} has no effect, because remote.storage.enable is false"),
    })
}

/// Explains the removal of the cluster-wide `min.insync.replicas`, whose default the brokers report as 1.
async fn default_min_isr_note(cluster: &Cluster, values: &[ValueChange]) -> Option<String> {
    let change = values.iter().find(|change| change.resource == Resource::broker(None) && change.name == MIN_ISR)?;
    if change.new.as_ref()?.source != Source::Default {
        return None;
    }

    // With eligible leader replicas, only logbus accepts the removal. Without them, the default is 1 everywhere.
    let features = features::describe(cluster, Side::Brokers).await.ok()?.features;
    let has_elr = features.iter().any(|feature| feature.name == ELR_FEATURE && feature.finalized > 0);
    let note = format!("the default of {MIN_ISR} is 2 for topics with three or more replicas, and 1 for the others");
    has_elr.then_some(note)
}

/// The current configs of the resources involved, as far as they can be read.
#[derive(Default)]
struct Configs {
    brokers: BTreeMap<i32, Vec<ConfigEntry>>,
    others: BTreeMap<(ResourceType, String), Vec<ConfigEntry>>,
}

impl Configs {
    async fn read(cluster: &Cluster, proposed: &[Proposal], brokers: &[i32]) -> Configs {
        let mut configs = Configs::default();
        // Topics that set a value of their own do not depend on the brokers, which need another ACL.
        let needs_brokers = proposed.iter().any(|(resource, changes)| match resource.kind {
            ResourceType::Broker => true,
            ResourceType::Topic => changes.iter().any(|(_, change)| *change == Change::Unset),
            _ => false,
        });
        let mut requests = JoinSet::new();
        for &id in brokers.iter().filter(|_| needs_brokers) {
            let cluster = cluster.clone();
            requests.spawn(async move { (id, describe(&cluster, &[Resource::broker(Some(id))], true).await) });
        }
        let others = proposed.iter().map(|(resource, _)| resource).filter(|r| r.kind != ResourceType::Broker);
        // The request that applies the change reports the same failure with a better message.
        let _ = configs.add(cluster, &others.cloned().collect::<Vec<_>>()).await;
        for (id, described) in requests.join_all().await {
            let entries = described.into_iter().flatten().filter_map(|described| described.result.ok());
            configs.brokers.extend(entries.map(|entries| (id, entries)));
        }
        configs
    }

    async fn add(&mut self, cluster: &Cluster, resources: &[Resource]) -> Result<()> {
        self.insert(describe(cluster, resources, true).await?);
        Ok(())
    }

    fn insert(&mut self, resources: Vec<ResourceConfigs>) {
        for described in resources {
            if let Ok(entries) = described.result {
                self.others.insert((described.resource.kind, described.resource.name), entries);
            }
        }
    }

    fn topic(&self, name: &str) -> Option<&[ConfigEntry]> {
        self.others.get(&(ResourceType::Topic, name.to_owned())).map(Vec::as_slice)
    }

    fn value_change(&self, resource: &Resource, key: &str, change: &Change, edits: &Edits<'_>) -> ValueChange {
        let id = resource.name.parse::<i32>().ok();
        let any_broker = self.brokers.iter().next().map(|(id, entries)| (*id, entries.as_slice()));
        let entries = match (resource.kind, id) {
            (ResourceType::Broker, Some(id)) => self.brokers.get(&id).map(Vec::as_slice),
            (ResourceType::Broker, None) => any_broker.map(|(_, entries)| entries),
            (kind, _) => self.others.get(&(kind, resource.name.clone())).map(Vec::as_slice),
        };
        let entries = entries.unwrap_or_default();
        let (old, new) = match resource.kind {
            ResourceType::Topic => {
                let replica = ReplicaConfigs { topic: &resource.name, topic_entries: entries, broker: any_broker };
                (replica.value(key, &Edits::default()), replica.value(key, edits))
            }
            ResourceType::Broker => {
                (broker_value(entries, id, key, &Edits::default()), broker_value(entries, id, key, edits))
            }
            _ => {
                let value = |layers: Layers| layers.effective().map(|(source, value)| (source, value.to_owned()));
                let changed = Layers::from_entries(entries, key).with(source_of(resource), Some(change));
                (value(Layers::from_entries(entries, key)), value(changed))
            }
        };
        // A broker config that the broker does not list may be a plugin's password.
        let entry = entries.iter().find(|entry| entry.name == key);
        let sensitive = entry.map_or(resource.kind == ResourceType::Broker && !is_public(key), |entry| entry.sensitive);
        let shown = |value: Option<(Source, String)>| {
            value.filter(|_| !sensitive).map(|(source, value)| Effective { value, source })
        };
        ValueChange { resource: resource.clone(), name: key.to_owned(), sensitive, old: shown(old), new: shown(new) }
    }
}

/// Whether a broker config is known not to be a secret, although brokers list it only when it is set.
fn is_public(key: &str) -> bool {
    use super::throttle_rates::{FOLLOWER_RATE, LEADER_RATE, LOG_DIRS_RATE};
    [LEADER_RATE, FOLLOWER_RATE, LOG_DIRS_RATE].contains(&key)
}

/// Finds the affected topics and the impact on each.
async fn inspect_topics(
    cluster: &Cluster,
    proposed: &[Proposal],
    edits: &Edits<'_>,
    mut configs: Configs,
    impact: &mut Impact,
) -> Result<()> {
    let relevant = || proposed.iter().filter(|proposal| changes_retention(proposal) || changes_min_isr(proposal));
    let names: Vec<String> = relevant().map(|(resource, _)| resource.name.clone()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let reaches_all = relevant().any(|(resource, _)| resource.kind == ResourceType::Broker);
    let metadata = cluster.metadata(if reaches_all { Topics::All } else { Topics::Named(&names) }).await?;
    let topics: Vec<&Topic> = metadata.topics.values().filter(|topic| topic.error.is_ok()).collect();
    let missing = topics.iter().filter(|topic| configs.topic(&topic.name).is_none());
    configs.add(cluster, &missing.map(|topic| Resource::topic(&topic.name)).collect::<Vec<_>>()).await?;

    let checks_retention = proposed.iter().any(changes_retention);
    let mut exposed: Vec<(At, Cause)> = Vec::new();
    for topic in topics {
        let topic_entries = configs.topic(&topic.name).unwrap_or_default();
        let on_broker = |id: i32| ReplicaConfigs {
            topic: &topic.name,
            topic_entries,
            broker: configs.brokers.get(&id).map(|entries| (id, entries.as_slice())),
        };
        impact.min_isr.extend(min_isr_excess(topic, &on_broker, edits));
        if !checks_retention {
            continue;
        }
        if topic
            .partitions
            .iter()
            .flat_map(|p| &p.replicas)
            .to_set()
            .into_iter()
            .any(|id| expires_keys(&on_broker(*id), edits))
        {
            let loss = "compaction no longer keeps the latest record of each key: the retention deletes it too";
            impact.notes.push(format!("{}: {loss}", topic.name));
        }
        match exposed_partitions(topic, &on_broker, edits) {
            Ok(partitions) => exposed.extend(partitions),
            Err(key) => impact.uncounted.push(format!("{}: cannot determine the value of {key}", topic.name)),
        }
    }
    let brokers: Vec<i32> = metadata.brokers.keys().copied().collect();
    count(cluster, &exposed, &brokers, impact).await
}

/// Returns the excess that the changes cause. One that they leave as it is does not count.
fn min_isr_excess<'a>(
    topic: &Topic,
    on_broker: &impl Fn(i32) -> ReplicaConfigs<'a>,
    edits: &Edits<'_>,
) -> Option<MinIsrExcess> {
    let partition = topic.partitions.iter().min_by_key(|partition| partition.replicas.len())?;
    let min_isr = |edits: &Edits<'_>| {
        let values = partition.replicas.iter().filter_map(|id| on_broker(*id).value(MIN_ISR, edits));
        values.filter_map(|(source, value)| Some((value.trim().parse::<usize>().ok()?, source as u8))).max()
    };
    let after = min_isr(edits).filter(|after| Some(*after) != min_isr(&Edits::default()))?;
    MinIsrExcess::check(&topic.name, after.0, partition.replicas.len())
}

fn expires_keys(replica: &ReplicaConfigs<'_>, edits: &Edits<'_>) -> bool {
    let read = |edits: &Edits<'_>| Retention::read(|key| replica.value(key, edits).map(|(_, value)| value)).ok();
    read(edits).zip(read(&Edits::default())).is_some_and(|(after, before)| after.expires_keys_of(&before))
}

/// Returns the partitions that get a stricter policy on any replica, or the name of a config that is unknown.
fn exposed_partitions<'a>(
    topic: &Topic,
    on_broker: &impl Fn(i32) -> ReplicaConfigs<'a>,
    edits: &Edits<'_>,
) -> Result<Vec<(At, Cause)>, &'static str> {
    let brokers: BTreeSet<i32> = topic.partitions.iter().flat_map(|p| p.replicas.iter().copied()).to_set();
    let mut causes = BTreeMap::new();
    let mut unknown = None;
    for id in brokers {
        let replica = on_broker(id);
        let read = |edits: &Edits<'_>| Retention::read(|key| replica.value(key, edits).map(|(_, value)| value));
        match read(edits).and_then(|after| Ok(after.stricter_than(&read(&Edits::default())?))) {
            Ok(found) => drop(causes.insert(id, found)),
            Err(key) => unknown = Some(key),
        }
    }
    // If a broker is down, the configs of the other brokers are used instead.
    if let Some(key) = unknown.filter(|_| causes.is_empty()) {
        return Err(key);
    }
    let mut exposed = Vec::new();
    for partition in &topic.partitions {
        // Causes are sorted, so the first of each kind has the lowest limit.
        let all: BTreeSet<Cause> =
            partition.replicas.iter().filter_map(|id| causes.get(id)).flatten().copied().to_set();
        let mut strictest = Vec::from_iter(all);
        strictest.dedup_by_key(|cause| std::mem::discriminant(cause));
        exposed.extend(strictest.into_iter().map(|cause| ((topic.name.clone(), partition.index), cause)));
    }
    Ok(exposed)
}

/// Counts the records that each cause may remove.
async fn count(cluster: &Cluster, exposed: &[(At, Cause)], brokers: &[i32], impact: &mut Impact) -> Result<()> {
    if exposed.is_empty() {
        return Ok(());
    }
    let mut partitions: Vec<At> = exposed.iter().map(|(at, _)| at.clone()).collect();
    partitions.dedup();
    let now = TimestampMs::now().0;
    let cutoffs = exposed.iter().filter_map(|(partition, cause)| {
        let Cause::RetentionMs(ms) = cause else { return None };
        Some((partition.clone(), OffsetAt::Time(TimestampMs((now + LOOKAHEAD_MS).saturating_sub(*ms).max(0)))))
    });
    let needs_sizes = exposed.iter().any(|(_, cause)| matches!(cause, Cause::RetentionBytes(_)));
    let (logs, first_kept) = tokio::join!(
        log_size::measure(cluster, &partitions, if needs_sizes { brokers } else { &[] }),
        cluster.list_offsets(cutoffs.collect::<Vec<_>>(), Isolation::ReadUncommitted),
    );
    let logs = logs?;
    let first_kept = first_kept?;
    let count_one = |at: &At, log: &PartitionLog, cause: Cause| {
        let start = log.start?;
        let total = log.records()?;
        let records = match cause {
            _ if total == 0 => 0,
            Cause::RetentionMs(_) => match first_kept.get(at)?.as_ref().ok()?.offset {
                ..0 => total,
                kept => (kept - start).clamp(0, total),
            },
            // The limit applies to both tiers together (KIP-405).
            Cause::RetentionBytes(limit) => records_over_limit(total, log.size.bytes()?, limit),
            Cause::RemoteStorageDisabled => (log.local_start? - start).clamp(0, total),
            _ => total,
        };
        Some((records, total))
    };
    let mut sums: BTreeMap<(&str, Cause), RecordsAtRisk> = BTreeMap::new();
    for (at, cause) in exposed {
        let sum = sums.entry((at.0.as_str(), *cause)).or_insert_with(|| RecordsAtRisk {
            topic: at.0.clone(),
            cause: *cause,
            records: 0,
            total_records: 0,
            uncounted_partitions: 0,
            remote_size_estimated: false,
        });
        let log = logs.partitions.get(at).copied().unwrap_or_default();
        sum.remote_size_estimated |= matches!(cause, Cause::RetentionBytes(_)) && log.size.is_estimate();
        match count_one(at, &log, *cause) {
            Some((records, total)) => {
                sum.records = sum.records.saturating_add(records);
                sum.total_records = sum.total_records.saturating_add(total);
            }
            None => sum.uncounted_partitions += 1,
        }
    }
    for sum in sums.into_values() {
        if sum.records > 0 || sum.uncounted_partitions > 0 {
            impact.at_risk.push(sum);
        } else if sum.remote_size_estimated {
            // Remote records may be larger than the local ones, so an estimate does not prove that all are kept.
            let largest = logs.of_topic(&sum.topic).filter_map(|(_, log)| log.size.bytes()).max().unwrap_or_default();
            impact.uncounted.push(format!(
                "{}: the largest partition has about {}, which is within the limit, but its size in remote storage \
                 is only an estimate",
                sum.topic,
                format::size(largest)
            ));
        }
    }
    Ok(())
}

/// Returns the topics whose `min.insync.replicas` exceeds the replication factor given for them. Topics whose configs
/// the caller may not read are left out.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn min_isr_above(cluster: &Cluster, factors: &BTreeMap<String, usize>) -> Result<Vec<MinIsrExcess>> {
    let mut configs = Configs::default();
    configs.add(cluster, &factors.keys().map(|name| Resource::topic(name)).collect::<Vec<_>>()).await?;
    let excess = |(topic, factor): (&String, &usize)| {
        let entry = configs.topic(topic)?.iter().find(|entry| entry.name == MIN_ISR)?;
        // The default follows the replication factor.
        if entry.source == Source::Default {
            return None;
        }
        MinIsrExcess::check(topic, entry.value.as_ref()?.parse().ok()?, *factor)
    };
    Ok(factors.iter().filter_map(excess).collect())
}
