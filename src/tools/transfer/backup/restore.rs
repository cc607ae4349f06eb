//! Restores a backup.
//!
//! A restored partition holds the backup's records at the offsets 0, 1, 2 and so on. That makes a restore resumable
//! without any state of its own: the partition's end offset is the number of records that are already there. It also
//! translates group offsets, because a record's new offset is the number of records before it.
//!
//! [`Restore::plan`] changes nothing. It inspects the `target` topics, and verifies the whole backup while it makes a
//! `survey` of each partition, which shows what is `lacking`. [`Restore::execute`] creates topics with temporary
//! `configs`, and `load`s the records.

mod access;
mod configs;
mod lacking;
mod load;
mod schemas;
mod survey;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;

use serde::Serialize;

use self::schemas::UsedSchemas;
use self::target::TargetTopic;
use super::damage::{Damage, RecordReader};
use super::manifest::Manifest;
use super::pace::Pace;
use super::{Backup, BackupError, MAX_LISTED, OnProgress};
use crate::copy::offset_metadata;
use crate::fetch::batch_error;
use crate::transfer::preflight::Risk;
use crate::transfer::schema_ids;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{Cluster, LocalBoxFuture};
use logbus_model::{CollectRows as _, SuggestedCommand, Warning};
use logbus_ops::acls::Acl;
use logbus_ops::groups::translated::{GroupTranslation, PositionKind, TranslatedOffset};
use logbus_ops::topic_patterns::{REMOTE_LOG_METADATA_TOPIC, Rename, TopicSelection, rename_all};
use logbus_ops::{OpsError, Result};
use logbus_registry::RegistryClient;
use logbus_registry::backup::Import;

/// Options for a restore.
#[derive(Default)]
pub struct RestoreOptions {
    /// The topics to restore, by their names in the backup.
    pub topics: TopicSelection,
    /// Rules that give topics new names.
    pub renames: Vec<Rename>,
    /// Ends each partition before its first record with this timestamp or a later one.
    pub before_ms: Option<i64>,
    /// The replication factor of new topics, instead of the one in the backup.
    pub replication_factor: Option<i16>,
    /// Configs of new topics that replace those in the backup. An empty value removes the config.
    pub configs: Vec<(String, String)>,
    /// Whether to restore group offsets.
    pub groups: bool,
    /// Whether to restore ACLs.
    pub acls: bool,
    /// Whether to restore schemas.
    pub schemas: bool,
    /// The Schema Registry to restore them to.
    pub registry: Option<RegistryClient>,
    /// Whether to accept topics whose backup did not finish or lacks records, or that will delete restored records.
    pub allow_incomplete: bool,
    /// Maximum bytes per second.
    pub bytes_per_second: Option<u64>,
}

/// The plan or the result of a restore.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RestoreReport {
    /// Whether the plan was carried out.
    pub executed: bool,
    /// Whether the restore was stopped before all records were written.
    pub interrupted: bool,
    /// The time up to which the backup of every selected topic is complete, if each has one.
    pub complete_as_of_ms: Option<i64>,
    /// The topics.
    pub topics: Vec<RestoredTopic>,
    /// The groups and their translated offsets.
    pub groups: Vec<GroupTranslation>,
    /// The groups that get no offsets in a topic, because it is restored beside the one that they read.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub groups_left_alone: BTreeSet<String>,
    /// The ACLs that the cluster lacks.
    pub acls: Vec<Acl>,
    /// Number of schema versions that the registry lacks.
    pub schema_versions: usize,
    /// Things that the operator should know.
    pub warnings: Vec<Warning>,
    /// Each change to the Schema Registry.
    pub registry_changes: Vec<String>,
    /// What the restored topics lack.
    #[serde(skip)]
    pub shortfalls: Vec<Shortfall>,
}

/// The plan or the result of a restore for one topic.
#[derive(Clone, Debug, Serialize)]
pub struct RestoredTopic {
    /// The name in the backup.
    pub from: String,
    /// The name in the cluster.
    pub topic: String,
    /// Whether the restore creates the topic.
    pub create: bool,
    /// Number of partitions.
    pub partitions: usize,
    /// Number of records to write or, after the restore, that were written.
    pub records: i64,
    /// Number of records that the topic already had.
    pub already_there: i64,
    /// Number of records after the point in time.
    pub left_out: i64,
    /// Number of restored records that the topic's retention may delete at once.
    pub expired: i64,
    /// The time up to which the topic's backup is complete, if a run has reached its end.
    pub complete_as_of_ms: Option<i64>,
}

/// A restore that was checked against the backup and the cluster.
pub struct Restore<'a> {
    cluster: &'a Cluster,
    backup: &'a Backup,
    options: &'a RestoreOptions,
    /// The target topics, by their names in the backup.
    topics: BTreeMap<String, TargetTopic>,
    schemas: Option<(&'a RegistryClient, Import<'a>)>,
    /// It affects none of the topics.
    damage: Damage,
    report: RestoreReport,
}

impl<'a> Restore<'a> {
    /// Verifies the backup and works out what to restore. Progress is counted in bytes.
    ///
    /// # Errors
    /// Fails if a selected topic is unfinished or damaged, or if the cluster or the registry has data that
    /// conflicts with the backup.
    pub async fn plan(
        cluster: &'a Cluster,
        backup: &'a Backup,
        options: &'a RestoreOptions,
        on_progress: OnProgress<'_>,
    ) -> Result<Restore<'a>, BackupError> {
        Self::plan_boxed(cluster, backup, options, on_progress).await
    }

    fn plan_boxed<'f>(
        cluster: &'a Cluster,
        backup: &'a Backup,
        options: &'a RestoreOptions,
        on_progress: OnProgress<'f>,
    ) -> LocalBoxFuture<'f, Result<Restore<'a>, BackupError>>
    where
        'a: 'f,
    {
        Box::pin(async move {
            let manifest = backup.manifest();
            let names: Vec<&str> = manifest.topics.keys().map(String::as_str).collect();
            let mut selected = options.topics.select(&names, "the backup", "`logbus backup list` shows its topics")?;
            selected.retain(|name| !manifest.topics[name].superseded || options.topics.include.contains(name));

            let mut report = RestoreReport::default();
            report.warnings.extend(guard_remote_log_metadata(&mut selected, options));
            report.warnings.extend(check_progress(manifest, &selected, options)?);
            report.shortfalls = lacking::stored_shortfalls(manifest, &selected, options);

            let pairs = rename_all(selected, &options.renames)?;
            let mut topics = target::inspect(cluster, manifest, &pairs, options).await?;
            let stored = manifest.schemas.as_ref().filter(|schemas| options.schemas && !schemas.subjects.is_empty());
            let mut used = stored.filter(|_| !is_whole_cluster(manifest, options)).map(|_| UsedSchemas::default());
            let damage = survey_records(backup, &mut topics, used.as_mut(), on_progress)?;
            let mut schemas = None;
            if let Some(stored) = stored {
                let subjects = match used {
                    Some(used) => used.subjects(manifest, stored, &Vec::from_iter(topics.keys())),
                    None => stored.subjects.keys().map(String::as_str).to_set(),
                };
                schemas = schemas::plan(options.registry.as_ref(), stored, &subjects).await?;
            }

            report.warnings.extend(damage.warning());
            let missing = lacking::missing_records(manifest, &topics, options.before_ms);
            if options.allow_incomplete {
                report.warnings.extend(missing.into_iter().map(|allowed| Warning::effect(allowed.fact)));
            } else {
                report.shortfalls.extend(missing);
            }

            for (from, topic) in &mut topics {
                topic.check_existing_records(cluster, options).await?;
                report.warnings.extend(topic.warnings(&manifest.topics[from]));
                report.topics.push(topic.report(from, manifest));
            }
            report.complete_as_of_ms = report.topics.iter().map(|topic| topic.complete_as_of_ms).min().flatten();

            if options.groups {
                let beside = topics.iter().filter(|(_, topic)| topic.is_beside_original);
                let left_alone = beside.flat_map(|(from, _)| manifest.topics[from].groups());
                report.groups_left_alone = left_alone.map(ToString::to_string).to_set();
                let facts = missing_results(manifest, &topics, &report.topics);
                let hint = "before you start that named query or redrive, move its group back with `logbus groups reset-offsets`";
                report.shortfalls.extend(facts.iter().map(|fact| Shortfall::new(Part::Records, fact, hint)));
                for (group, (kind, offsets)) in translate_offsets(manifest, &topics) {
                    report.groups.push(GroupTranslation::plan(cluster, group, kind, offsets).await);
                }
            }

            if options.acls {
                report.acls = access::plan(cluster, manifest, &topics, options).await?;
            }
            if let Some((_, import)) = &schemas {
                report.schema_versions = import.versions_by_subject().values().sum();
                report.registry_changes = schemas::describe(import);
            }
            Ok(Restore { cluster, backup, options, topics, schemas, damage, report })
        })
    }

    /// Returns the plan.
    pub const fn report(&self) -> &RestoreReport {
        &self.report
    }

    /// Refuses a restore whose records a topic would delete. `command` repeats the restore without the configs that it is
    /// given.
    ///
    /// # Errors
    /// Fails if a topic would delete records that its source keeps, or all of its records.
    pub fn check_retention(&self, command: &dyn Fn(&[&str]) -> SuggestedCommand) -> Result<()> {
        if self.options.allow_incomplete {
            return Ok(());
        }

        // An idle topic whose old records only the backup still has must not block the recovery of the others.
        let is_recovery = self.options.before_ms.is_none() && self.topics.values().any(TargetTopic::keeps_some);
        let mut facts = Vec::new();
        let mut steps = String::new();
        let mut configs = BTreeMap::new();
        for (from, topic) in &self.topics {
            for Risk { fact, remedy: (name, value), .. } in
                topic.losses(&self.backup.manifest().topics[from], is_recovery)
            {
                facts.push(fact);
                if topic.takes_configs() {
                    configs.insert(name, value);
                } else {
                    let set = SuggestedCommand::new("configs set").option("--topic", &topic.name);
                    steps.push_str(&format!("`{}`, then ", set.arg(format!("{name}={value}"))));
                }
            }
        }
        if facts.is_empty() {
            return Ok(());
        }

        let command = command(&Vec::from_iter(configs.keys().copied()));
        let command = configs
            .iter()
            .fold(command, |command, (name, value)| command.option("--config", format!("{name}={value}")));
        facts.truncate(MAX_LISTED);
        Err(OpsError::Blocked {
            message: "nothing was restored, because the cluster would delete restored records".to_owned(),
            details: facts,
            hint: format!("to keep the records, run {steps}`{command}`; --allow-incomplete accepts the loss"),
        })
    }

    /// Carries out the plan, until it is done or `stop` is set. Progress is counted in bytes.
    ///
    /// # Errors
    /// Fails if the cluster or the registry does. Planning and executing the same restore again continues it.
    pub async fn execute(self, stop: &AtomicBool, on_progress: OnProgress<'_>) -> Result<RestoreReport, BackupError> {
        self.execute_boxed(stop, on_progress).await
    }

    fn execute_boxed<'f>(
        self,
        stop: &'f AtomicBool,
        on_progress: OnProgress<'f>,
    ) -> LocalBoxFuture<'f, Result<RestoreReport, BackupError>>
    where
        'a: 'f,
    {
        Box::pin(async move {
            let Restore { cluster, backup, options, topics, schemas, damage, mut report } = self;
            report.executed = true;
            // Schemas come first, so that a consumer can decode every record that it sees.
            if let Some((registry, import)) = &schemas {
                import.run(registry).await?;
            }
            target::create(cluster, &topics).await?;
            let pace = Pace::new(options.bytes_per_second);
            let reader = RecordReader::new(backup, &damage.gaps);
            let written = load::load(cluster, reader, &topics, pace, stop, on_progress).await?;
            for topic in &mut report.topics {
                let written = written.get(&topic.from).copied().unwrap_or(0);
                report.interrupted |= written < topic.records;
                topic.records = written;
            }
            if report.interrupted {
                return Ok(report);
            }
            for group in &mut report.groups {
                group.commit(cluster).await;
            }
            for topic in topics.values() {
                topic.apply_final_configs(cluster).await?;
            }
            // ACLs come last, because they may lock out the principal that runs the restore.
            access::create(cluster, &report.acls).await?;
            Ok(report)
        })
    }
}

/// Returns whether a restore is that of a whole cluster, which gets all ACLs and all subjects.
fn is_whole_cluster(manifest: &Manifest, options: &RestoreOptions) -> bool {
    options.topics.is_everything() && manifest.runs.iter().any(|run| run.all_topics)
}

/// Describes the named queries and redrives that have got further in their input than a restored output has.
fn missing_results(
    manifest: &Manifest,
    targets: &BTreeMap<String, TargetTopic>,
    topics: &[RestoredTopic],
) -> Vec<String> {
    let time = |topic: &RestoredTopic| manifest.progress(&topic.from, &manifest.topics[&topic.from]).behind_since_ms();
    let mut found = Vec::new();
    for input in topics.iter().filter(|input| !targets[&input.from].is_beside_original) {
        for (group, _, offsets) in manifest.topics[&input.from].positions() {
            let lacks_results = |output: &&RestoredTopic| {
                offsets.values().any(|each| offset_metadata::may_write_to(&each.metadata, &output.from))
                    && output.from != input.from
                    && (output.left_out > 0 || time(output) < time(input))
            };
            let describe = |output: &RestoredTopic| {
                format!(
                    "group {group} has processed records of {} whose results {} may lack",
                    input.topic, output.topic
                )
            };
            found.extend(topics.iter().find(lacks_results).map(describe));
        }
    }
    found
}

/// Refuses unfinished topics unless they are allowed, and returns the warnings about the selected ones.
fn check_progress(manifest: &Manifest, selected: &[String], options: &RestoreOptions) -> Result<Vec<Warning>> {
    let selected: BTreeSet<&str> = selected.iter().map(String::as_str).to_set();
    let is_selected = |name: &str| selected.contains(name);
    let unfinished = manifest.unfinished(&is_selected);
    match unfinished.split_first() {
        Some((message, details)) if !options.allow_incomplete => Err(OpsError::Blocked {
            message: message.clone(),
            details: details.to_vec(),
            hint: "run `logbus backup create` again for these topics, leave them out with --exclude, or add \
                   --allow-incomplete to restore what the backup has"
                .to_owned(),
        }),
        _ => Ok(unfinished.iter().map(Warning::effect).chain(manifest.warnings(&is_selected)).collect()),
    }
}

/// Leaves out the metadata of tiered storage unless it is selected by name, and returns a warning if the backup has it.
fn guard_remote_log_metadata(selected: &mut Vec<String>, options: &RestoreOptions) -> Option<Warning> {
    const DANGER: &str = "a cluster that reads it would delete the source's remote segments";
    let topic = REMOTE_LOG_METADATA_TOPIC;
    let index = selected.iter().position(|name| name == topic)?;
    if options.renames.iter().find_map(|rule| rule.apply(topic)).is_some_and(|new| new != topic) {
        return None;
    }
    if options.topics.include.iter().any(|name| name == topic) {
        return Some(Warning::effect(format!("{topic} is restored under its own name: {DANGER}")));
    }
    selected.remove(index);
    Some(Warning::observation(format!("{topic} is left out, because {DANGER}; restore it with --rename to inspect it")))
}

/// Reads the whole backup, which verifies it, and passes each batch to the survey of its partition. Returns the
/// damage to other topics.
fn survey_records(
    backup: &Backup,
    topics: &mut BTreeMap<String, TargetTopic>,
    mut used_schemas: Option<&mut UsedSchemas>,
    on_progress: OnProgress<'_>,
) -> Result<Damage> {
    let mut reader = RecordReader::skipping_damage(backup);
    let mut scratch = Vec::new();
    while let Some(records) = reader.next(on_progress)? {
        let (name, index) = &records.at;
        let partition = topics.get_mut(name).and_then(|topic| topic.partitions.get_mut(usize::try_from(*index).ok()?));
        let Some(partition) = partition else { continue };
        for batch in &records.batches {
            let invalid = |source| batch_error(&records.at, batch.header.base_offset.0, source);
            partition.survey.add(batch, &mut scratch).map_err(invalid)?;
            if let Some(used) = &mut used_schemas {
                for record in batch.records(&mut scratch).map_err(invalid)? {
                    schema_ids(&record.map_err(invalid)?).into_iter().flatten().for_each(|id| used.add(id));
                }
            }
        }
    }
    let damage = reader.finish();
    match damage.error(backup) {
        Some(error) if damage.topics.iter().any(|name| topics.contains_key(name)) => Err(error),
        _ => Ok(damage),
    }
}

fn translate_offsets(
    manifest: &Manifest,
    topics: &BTreeMap<String, TargetTopic>,
) -> BTreeMap<String, (PositionKind, Vec<TranslatedOffset>)> {
    let mut groups: BTreeMap<String, (PositionKind, Vec<TranslatedOffset>)> = BTreeMap::new();
    for (from, topic) in topics.iter().filter(|(_, topic)| !topic.is_beside_original) {
        for (group, kind, offsets) in manifest.topics[from].positions() {
            for (index, partition) in (0..).zip(&topic.partitions) {
                let Some(stored) = offsets.get(&index) else { continue };
                let at = (topic.name.clone(), index);
                let new = partition.survey.translate(stored.offset);
                let look_up = |old| Some(partition.survey.translate(old));
                let metadata = offset_metadata::translate(stored.offset, &stored.metadata, new, &look_up);
                let translated = TranslatedOffset::new(at, stored.offset, new, &metadata);
                groups.entry(group.clone()).or_insert((kind, Vec::new())).1.push(translated);
            }
        }
    }
    groups
}
