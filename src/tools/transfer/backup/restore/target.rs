//! The topics that a restore writes to: whether they exist, and whether their records are from this backup.

use std::collections::{BTreeMap, HashMap};

use super::super::manifest::{Manifest, Topic};
use super::configs::{self, LOADING_MARKER};
use super::survey::Survey;
use super::{RestoreOptions, RestoredTopic};
use crate::fetch;
use crate::transfer::preflight::{self, Configs, Contents, Hints, Risk, max_message_bytes};
use crate::transfer::{Expiry, ProducerState, fingerprint};
use logbus_client::{At, Cluster, OffsetAt};
use logbus_model::{CollectRows as _, ErrorCode, SuggestedCommand, TimestampMs, Warning, format, plural};
use logbus_ops::configs::{Change, Resource};
use logbus_ops::topics::{self, DescribedTopic, NewTopic};
use logbus_ops::{OpsError, Result};

const PARTITIONS_PER_REQUEST: i32 = 2_000;
const CONFLICT_HINT: &str = "restore it under another name with --rename OLD=NEW, or leave it out with --exclude";

/// A topic to restore to.
#[derive(Debug, Default)]
pub(super) struct TargetTopic {
    pub(super) name: String,
    pub(super) partitions: Vec<TargetPartition>,
    /// The topic's `max.message.bytes` while it is loaded.
    pub(super) max_message_bytes: i64,
    /// Whether it is in the cluster that was backed up, under another name. The backup's groups read the original.
    pub(super) is_beside_original: bool,
    /// The request that creates the topic, if it does not exist.
    new: Option<NewTopic>,
    /// The changes that end the loading. A topic that no restore has created keeps its configs.
    final_changes: Vec<(String, Change)>,
    /// The configs after the restore, including the cluster's defaults.
    effective: Configs,
    /// Whether the broker replaces the timestamps of the restored records.
    replaces_timestamps: bool,
    extra_partitions: usize,
    /// The configs of the backup that the cluster does not know.
    unknown_configs: Vec<String>,
}

/// A partition to restore to.
#[derive(Debug, Default)]
pub(super) struct TargetPartition {
    pub(super) survey: Survey,
    /// The log start offset before the restore.
    start: i64,
    /// The end offset before the restore.
    pub(super) end: i64,
    /// The producer of the interrupted restore that this one continues.
    pub(super) producer: Option<ProducerState>,
}

/// Inspects the target of each pair of backup name and cluster name. Returns the targets by backup name.
pub(super) async fn inspect(
    cluster: &Cluster,
    manifest: &Manifest,
    pairs: &[(String, String)],
    options: &RestoreOptions,
) -> Result<BTreeMap<String, TargetTopic>> {
    let names: Vec<String> = pairs.iter().map(|(_, name)| name.clone()).collect();
    let described = topics::describe(cluster, Some(&names), PARTITIONS_PER_REQUEST).await?;
    let mut described: HashMap<_, _> = described.into_iter().collect();
    let cluster_id = cluster.recent_metadata(&[]).await?.cluster_id;
    let is_source_cluster = cluster_id.is_some() && cluster_id == manifest.cluster_id;

    let mut targets = BTreeMap::new();
    for (from, name) in pairs {
        let stored = &manifest.topics[from];
        let (mut target, starts, ends) = match described.remove(name) {
            Some(Ok(existing)) => {
                let target = TargetTopic::existing(cluster, &existing, stored, options).await?;
                let partitions = partitions_of(name, stored.partitions.len());
                let starts = fetch::log_offsets(cluster, &partitions, OffsetAt::Earliest).await?;
                (target, starts, fetch::log_offsets(cluster, &partitions, OffsetAt::Latest).await?)
            }
            Some(Err(refusal)) if refusal.code != ErrorCode::UnknownTopicOrPartition => {
                return Err(refusal.about(format!("cannot describe topic {name}")));
            }
            _ => (TargetTopic::missing(cluster, name, stored, options).await?, BTreeMap::new(), BTreeMap::new()),
        };
        target.is_beside_original = is_source_cluster && name != stored.replaced.as_ref().unwrap_or(from);

        let configs = target.configs_for_restored_records();
        let source = target.source_configs(stored);
        for (index, partition) in (0..).zip(&stored.partitions) {
            let [start, end] =
                [&starts, &ends].map(|offsets| offsets.get(&(name.clone(), index)).copied().unwrap_or(0));
            let committed = stored.positions().filter_map(|(.., offsets)| offsets.get(&index));
            let offsets = committed
                .flat_map(|each| {
                    crate::copy::offset_metadata::offsets(each.offset, &each.metadata).into_iter().chain([each.offset])
                })
                .collect();
            let probe = (end.min(partition.records) - 1, !target.replaces_timestamps);
            let survey = Survey::new(options.before_ms, offsets, Some(probe)).with_retention(
                &configs,
                &source,
                TimestampMs::now().0,
            );
            target.partitions.push(TargetPartition { survey, start, end, producer: None });
        }
        targets.insert(from.clone(), target);
    }
    Ok(targets)
}

/// Creates the missing topics, and waits until their partitions have leaders.
pub(super) async fn create(cluster: &Cluster, targets: &BTreeMap<String, TargetTopic>) -> Result<()> {
    let missing = || targets.values().filter(|target| target.new.is_some());
    let new: Vec<NewTopic> = missing().filter_map(|target| target.new.clone()).collect();
    if new.is_empty() {
        return Ok(());
    }
    for outcome in topics::create(cluster, &new, false).await? {
        outcome.result.map_err(|refusal| refusal.about(format!("cannot create topic {}", outcome.name)))?;
    }
    let partitions: Vec<At> = missing().flat_map(|topic| partitions_of(&topic.name, topic.partitions.len())).collect();
    fetch::log_offsets(cluster, &partitions, OffsetAt::Latest).await.map(drop)
}

fn partitions_of(topic: &str, count: usize) -> Vec<At> {
    (0..).take(count).map(|index| (topic.to_owned(), index)).collect()
}

/// Returns the changes from the configs in `current` to those in `wanted`.
fn changes(current: &Configs, wanted: &Configs) -> Vec<(String, Change)> {
    let unset = current.keys().filter(|name| !wanted.contains_key(*name)).map(|name| (name.clone(), Change::Unset));
    unset.chain(wanted.iter().map(|(name, value)| (name.clone(), Change::Set(value.clone())))).collect()
}

/// Validates the creation of a topic, and returns the configs that it would have, including defaults.
async fn validate_creation(cluster: &Cluster, topic: &NewTopic, configs: &Configs) -> Result<Configs> {
    let hints = Hints {
        replication_factor: "choose another one with --replication-factor",
        config: "replace a config with --config NAME=VALUE, or remove it with --config NAME=",
    };
    let reported = match preflight::validate(cluster, topic, configs).await? {
        Ok(reported) => reported,
        Err(refusal) => return Err(creation_error(cluster, topic, configs, hints.error(&topic.name, refusal)).await),
    };
    Ok(configs.clone().into_iter().chain(reported).to_map())
}

/// Returns `error`, with a better hint if tiered storage is the only obstacle. The config is not dropped silently,
/// because a tiered topic may be much larger than the brokers' disks.
async fn creation_error(cluster: &Cluster, topic: &NewTopic, configs: &Configs, error: OpsError) -> OpsError {
    let mut untiered = configs.clone();
    if untiered.remove(configs::TIERED).is_none()
        || !matches!(preflight::validate(cluster, topic, &untiered).await, Ok(Ok(_)))
    {
        return error;
    }
    let hint = format!(
        "enable tiered storage in the cluster, or add --config {}= to keep all records on the brokers' disks",
        configs::TIERED
    );
    OpsError::blocked(error.to_string(), hint)
}

impl TargetTopic {
    async fn missing(cluster: &Cluster, name: &str, stored: &Topic, options: &RestoreOptions) -> Result<TargetTopic> {
        // The profile would allow the loading, and then block the change of configs that ends it.
        cluster.config().guard.check_protected("topic", name)?;
        let replication_factor = Some(options.replication_factor.unwrap_or(stored.replication_factor));
        let defaults = preflight::defaults(cluster, name, replication_factor).await?;
        let wanted = configs::after_loading(stored, options, &defaults);
        let loading = configs::while_loading(stored, options, &defaults, TimestampMs::now().0);
        let (_, mut unknown_configs) = stored.source_configs().for_destination(&defaults);
        unknown_configs.retain(|name| options.configs.iter().all(|(chosen, _)| chosen != name));
        let new = NewTopic {
            name: name.to_owned(),
            partitions: i32::try_from(stored.partitions.len()).ok(),
            replication_factor,
            assignment: Vec::new(),
            configs: loading.clone().into_iter().collect(),
        };
        let effective = validate_creation(cluster, &new, &wanted).await?;
        validate_creation(cluster, &new, &loading).await?;
        Ok(TargetTopic {
            name: name.to_owned(),
            max_message_bytes: max_message_bytes(&loading),
            new: Some(new),
            final_changes: changes(&loading, &wanted),
            effective,
            unknown_configs,
            ..TargetTopic::default()
        })
    }

    async fn existing(
        cluster: &Cluster,
        topic: &DescribedTopic,
        stored: &Topic,
        options: &RestoreOptions,
    ) -> Result<TargetTopic> {
        let name = &topic.name;
        let needed = stored.partitions.len();
        let Some(extra_partitions) = topic.partitions.len().checked_sub(needed) else {
            let alter = SuggestedCommand::new("topics alter").arg(name).option("--partitions", needed);
            return Err(OpsError::blocked(
                format!(
                    "topic {name} has {}, but its backup has {needed}",
                    plural(topic.partitions.len(), "partition")
                ),
                format!("restore it under another name with --rename, or add partitions with `{alter}`"),
            ));
        };
        // Its offsets are not those of a restore, and identical records could hide that from the comparison.
        let is_original = stored.id == Some(topic.id.to_string());
        if is_original && stored.partitions.iter().any(|partition| partition.next_offset != partition.records) {
            let message = format!("cannot restore to topic {name}: it is the topic that was backed up");
            return Err(OpsError::blocked(message, CONFLICT_HINT));
        }
        if topic.configs.is_empty() {
            // Without them, a topic that an interrupted restore has left could not be recognized and finished.
            let message = format!("cannot read the configs of topic {name}");
            return Err(OpsError::blocked(message, "use a principal that has DescribeConfigs on the topic"));
        }
        let effective = preflight::effective(topic);
        let mut target = TargetTopic {
            name: name.clone(),
            max_message_bytes: max_message_bytes(&effective),
            replaces_timestamps: preflight::replaces_timestamps(&effective),
            effective,
            extra_partitions,
            ..TargetTopic::default()
        };
        if topic.config(LOADING_MARKER.0) == Some(LOADING_MARKER.1) {
            let defaults = preflight::defaults(cluster, name, i16::try_from(topic.replication_factor()).ok()).await?;
            let wanted = configs::after_loading(stored, options, &defaults);
            target.final_changes = changes(&topic.portable_overrides(), &wanted);
            logbus_ops::configs::alter(cluster, &Resource::topic(name), &target.final_changes, true).await?;
            target.effective.extend(defaults.into_iter().chain(wanted));
        }
        Ok(target)
    }

    /// Checks that the last record of each partition is the backup's record for that offset. Call it after the survey.
    pub(super) async fn check_existing_records(&mut self, cluster: &Cluster, options: &RestoreOptions) -> Result<()> {
        let name = &self.name;
        let is_loading = self.takes_configs();
        for (index, partition) in (0..).zip(&mut self.partitions).filter(|(_, partition)| partition.end > 0) {
            let conflict = |problem: &str| {
                OpsError::blocked(format!("cannot restore to topic {name}: partition {index} {problem}"), CONFLICT_HINT)
            };
            if partition.end > partition.survey.records && options.before_ms.is_some() {
                return Err(conflict("has more records than the backup had at that time"));
            }
            let shared = partition.end.min(partition.survey.records);
            if shared == 0 {
                continue;
            }
            if partition.start > 0 {
                let deleted = plural(format::grouped(partition.start.min(shared)), "record");
                return Err(conflict(&format!("lacks the first {deleted}, which cannot be put back in front")));
            }
            let mut found = None;
            fetch::scan(cluster, &(name.clone(), index), shared - 1..shared, &mut |header, record| {
                found = Some((fingerprint(record, !self.replaces_timestamps), *header));
                false
            })
            .await?;
            match found {
                Some((fingerprint, header)) if Some(fingerprint) == partition.survey.fingerprint => {
                    partition.producer = ProducerState::after(&header).filter(|_| is_loading);
                }
                Some(_) => return Err(conflict("has other records than the backup")),
                None => {
                    return Err(conflict("has been written to, and its records cannot be compared with the backup"));
                }
            }
        }
        Ok(())
    }

    /// Replaces the configs that were needed for loading.
    pub(super) async fn apply_final_configs(&self, cluster: &Cluster) -> Result<()> {
        if self.final_changes.is_empty() {
            return Ok(());
        }
        logbus_ops::configs::alter(cluster, &Resource::topic(&self.name), &self.final_changes, false).await
    }

    pub(super) fn report(&self, from: &str, manifest: &Manifest) -> RestoredTopic {
        let stored = &manifest.topics[from];
        let total: i64 = self.partitions.iter().map(|partition| partition.survey.records).sum();
        let already_there = self.partitions.iter().map(|partition| partition.end.min(partition.survey.records)).sum();
        RestoredTopic {
            from: from.to_owned(),
            topic: self.name.clone(),
            create: self.new.is_some(),
            partitions: self.partitions.len(),
            records: total - already_there,
            already_there,
            left_out: stored.records() - total,
            expired: (self.too_old().records() + self.too_many()).cast_signed(),
            complete_as_of_ms: manifest.progress(from, stored).complete_as_of_ms,
        }
    }

    pub(super) fn warnings(&self, stored: &Topic) -> Vec<Warning> {
        let name = &self.name;
        let mut risks = self.expiries();
        for risk in self.differences(stored) {
            if risks.iter().all(|counted| counted.remedy.0 != risk.remedy.0) {
                risks.push(risk);
            }
        }

        // A loss is refused unless the user has allowed it.
        let mut warnings = Vec::from_iter(risks.iter().map(|risk| Warning::effect(self.describe(risk))));
        warnings.extend(self.unknown_configs.iter().map(|config| preflight::unknown_config(config, name)));
        if self.extra_partitions > 0 {
            let text = format!("topic {name} has more partitions than its backup, so keys map to other partitions");
            warnings.push(Warning::observation(text));
        }
        if stored.pruned_records() > 0 {
            let records = plural(format::grouped(stored.pruned_records()), "older record");
            warnings.push(Warning::observation(format!(
                "the backup of {name} lacks {records} that `backup prune` removed"
            )));
        }
        warnings
    }

    /// Returns whether any restored record is young enough to stay.
    pub(super) fn keeps_some(&self) -> bool {
        self.partitions.iter().any(|each| each.survey.too_old.records() < each.survey.records.unsigned_abs())
    }

    /// Returns the ways in which the topic would delete records that its source keeps, or all that it gets. In a
    /// recovery, it may delete all if the source has too.
    pub(super) fn losses(&self, stored: &Topic, is_recovery: bool) -> Vec<Risk> {
        if self.partitions.iter().all(|each| each.end >= each.survey.records) {
            return Vec::new();
        }

        let was_emptied = stored.partitions.iter().all(|each| each.records == 0 || each.deleted_in_source);
        let loses_all = !self.keeps_some() && !(is_recovery && was_emptied);
        let source = self.source_configs(stored);
        let is_smaller = |own: i64| preflight::retention_bytes(&source).is_none_or(|kept| own < kept);

        let mut risks = self.expiries();
        risks.retain(|risk| match risk.is_about_age() {
            true => loses_all || self.too_old().loss(&self.name).is_some(),
            false => preflight::retention_bytes(&self.effective).is_some_and(is_smaller),
        });
        // A new topic is compacted only if `--config` says so.
        risks.extend(self.differences(stored).into_iter().filter(|risk| risk.loses_records && !self.takes_configs()));
        risks
    }

    /// Returns the effective configs of the source. An old backup has only its overrides.
    fn source_configs(&self, stored: &Topic) -> Configs {
        self.effective.clone().into_iter().chain(stored.source_configs().effective()).to_map()
    }

    /// Returns whether the restore sets the topic's configs. A topic that existed before keeps its own.
    pub(super) const fn takes_configs(&self) -> bool {
        !self.final_changes.is_empty()
    }

    /// Returns the configs that decide what happens to the restored records.
    fn configs_for_restored_records(&self) -> Configs {
        let mut configs = self.effective.clone();
        if !self.replaces_timestamps {
            // A new topic is loaded with CreateTime, whatever it has afterwards.
            configs.remove("message.timestamp.type");
        }
        configs
    }

    /// Returns the records that the topic deletes for their age.
    fn too_old(&self) -> Expiry {
        self.partitions.iter().map(|partition| partition.survey.too_old).reduce(Expiry::merge).unwrap_or_default()
    }

    /// Returns the number of other records that it deletes for the size of their partition.
    fn too_many(&self) -> u64 {
        self.partitions.iter().map(|partition| partition.survey.too_many.records()).sum()
    }

    /// Describes the restored records that retention deletes.
    fn expiries(&self) -> Vec<Risk> {
        let name = &self.name;
        let by_age = self.too_old().fact(name);
        let by_size = (self.too_many() > 0).then(|| {
            let records = plural(format::grouped(self.too_many()), "record");
            format!("topic {name} may at once delete {records} beyond its retention.bytes")
        });

        let risk = |config, fact| Risk { fact, remedy: (config, "-1".to_owned()), loses_records: true };
        let by_age = by_age.map(|fact| risk("retention.ms", fact));
        by_age.into_iter().chain(by_size.map(|fact| risk("retention.bytes", fact))).collect()
    }

    /// Returns the ways in which the topic treats any record worse than the source did.
    fn differences(&self, stored: &Topic) -> Vec<Risk> {
        let mut configs = self.configs_for_restored_records();
        if self.partitions.iter().all(|each| each.end >= each.survey.records) {
            configs.remove("message.timestamp.type");
        }
        preflight::risks(&self.name, &stored.source_configs().effective(), &configs, Contents::default())
    }

    fn describe(&self, risk: &Risk) -> String {
        if !self.takes_configs() {
            return risk.with_command(&self.name);
        }
        let (name, value) = &risk.remedy;
        format!("{}; a restore to a new topic with --config {name}={value} avoids that", risk.fact)
    }
}
