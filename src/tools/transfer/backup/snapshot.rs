//! Records a cluster's metadata in the manifest at the start of a run, and fixes the offsets at which the run ends.
//!
//! The order matters. Group offsets are read before the end offsets, so that no group is ahead of the records. Schemas
//! are read after them, so that every record's schema is included.
//!
//! A limited principal backs up what it may describe. What ACLs hide from it is a warning, unless the backup has it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::AtomicBool;

use super::BackupError;
use super::create::CreateOptions;
use super::manifest::{Manifest, Partition, StoredOffset, Topic};
use super::missing_schemas::MissingSchemas;
use super::progress::Progress;
use super::transactions::{self, Hidden};
use crate::bounded::{Extent, Extents, Leaders, Omission, TRANSACTION_WAIT};
use crate::transfer::preflight::{self, SourceConfigs};
use crate::transfer::{Position, cleaned, describe_truncations, find_truncations, hidden};
use logbus_client::shortfall::{Part, Partial, Shortfall, facts};
use logbus_client::{At, Cluster, Isolation, Metadata, glob_matches};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs, Warning};
use logbus_ops::acls::{self, Filter};
use logbus_ops::cluster::Side;
use logbus_ops::groups::translated::{PositionKind, SourceOffsets};
use logbus_ops::topic_patterns::SCHEMAS_TOPIC;
use logbus_ops::topics::{self, DescribedTopic};
use logbus_ops::{OpsError, Result};
use logbus_registry::RegistryClient;

const PARTITIONS_PER_REQUEST: i32 = 2_000;

/// The work of one run.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    /// The offsets to fetch.
    pub(super) ranges: Vec<(At, Range<i64>)>,
    /// Partitions that the backup has not read from before.
    pub(super) new_partitions: BTreeSet<At>,
    /// The topics with committed records that the run cannot reach, so that it cannot finish them.
    pub(super) unreachable: BTreeSet<String>,
    /// The compacted topics.
    pub(super) compacted: BTreeMap<String, Compacted>,
    /// For each topic in which a transaction hides committed records, the time before the first one, if it is known.
    pub(super) held_back: BTreeMap<String, Option<i64>>,
    /// The number of offsets in each partition that were deleted between their backup's end and this run.
    pub(super) deleted: BTreeMap<At, u64>,
    pub(super) missing_schemas: MissingSchemas,
    pub(super) warnings: Vec<Warning>,
    /// What the run cannot save. Earlier runs' versions of it stay in the backup.
    pub(super) shortfalls: Vec<Shortfall>,
}

/// The times that decide whether a run can still read every tombstone of a topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Compacted {
    /// Its `delete.retention.ms`.
    kept_ms: i64,
    /// The time after which the backup may lack its records.
    behind_since_ms: i64,
}

impl Compacted {
    fn of(topic: &DescribedTopic, progress: &Progress) -> Option<Compacted> {
        let kept_ms = preflight::tombstone_retention_ms(&preflight::effective(topic))?;
        Some(Compacted { kept_ms, behind_since_ms: progress.behind_since_ms() })
    }

    /// Returns whether the cleaner may have removed a tombstone from these offsets. A principal that cannot read them
    /// could not start over either.
    pub(super) async fn may_lack_tombstones(self, cluster: &Cluster, at: &At, offsets: Range<i64>) -> bool {
        TimestampMs::now().0.saturating_sub(self.behind_since_ms) > self.kept_ms
            && cleaned::may_lack_tombstones(cluster, at, offsets, self.kept_ms).await == Some(true)
    }
}

impl Snapshot {
    /// Updates `manifest` with the current state of the topics in `names`, and of the groups that match `groups`, for
    /// the run that began at `started_ms`.
    pub(super) async fn take(
        cluster: &Cluster,
        metadata: &Metadata,
        options: &CreateOptions,
        (names, groups): (&[String], &[String]),
        started_ms: i64,
        manifest: &mut Manifest,
        stop: &AtomicBool,
    ) -> Result<Snapshot, BackupError> {
        let mut snapshot = Snapshot::default();
        let everything = ["*".to_owned()];
        let patterns = if options.topics.include.is_empty() { &everything[..] } else { &options.topics.include };
        let hides_topics = snapshot.check_hidden_topics(cluster, patterns, &options.topics.exclude, manifest).await?;
        let mut described = Vec::new();
        for (name, topic) in topics::describe(cluster, Some(names), PARTITIONS_PER_REQUEST).await? {
            described.push(topic.map_err(|refusal| refusal.about(format!("cannot describe topic {name}")))?);
        }
        let offsets = snapshot.read_groups(cluster, names, groups, manifest).await?;
        let mut extents = read_extents(cluster, &described).await?;
        snapshot.add_hidden(&transactions::wait(cluster, &mut extents, stop).await);
        snapshot.add_unreachable(&extents);

        for (name, cause) in find_replaced(cluster, &described, &extents, manifest).await? {
            let earlier = manifest.replace(&name, names);
            snapshot.warnings.push(Warning::observation(format!(
                "{cause} after the last run, so its backup starts over; {earlier} keeps the earlier one"
            )));
        }
        for topic in &described {
            let name = &topic.name;
            let Some(stored) = manifest.topics.get(name) else { continue };
            if may_lack_tombstones(cluster, topic, stored, &extents).await {
                let earlier = manifest.supersede(name, names);
                snapshot.warnings.push(Warning::observation(format!(
                    "the cleaner may have removed tombstones of topic {name} before they were saved, so its backup \
                     starts over; {earlier} keeps the earlier one"
                )));
            }
        }

        for (name, topic) in &mut manifest.topics {
            let is_deleted = !hides_topics && matches_any(patterns, name) && !metadata.topics.contains_key(name);
            if is_deleted || topic.replaced.is_some() {
                topic.progress.iter_mut().for_each(Progress::close);
                topic.partitions.iter_mut().for_each(|partition| partition.deleted_in_source = true);
            }
        }
        described.iter().for_each(|topic| snapshot.add_topic(topic, started_ms, manifest));
        snapshot.add_groups(offsets, names, groups, manifest);
        snapshot.add_ranges(&extents, manifest);
        if options.acls {
            snapshot.add_acls(cluster, manifest).await?;
        }
        if let Some(registry) = &options.registry {
            snapshot.add_schemas(registry, names, manifest).await?;
        }
        let has_registry = manifest.schemas.is_some() || metadata.topics.contains_key(SCHEMAS_TOPIC);
        if options.schemas && options.registry.is_none() && has_registry {
            // Records that need them are a shortfall.
            let text = "schemas are not included: pass --schema-registry URL, or --no-schemas";
            snapshot.warnings.push(Warning::observation(text));
            for name in names {
                snapshot.shortfalls.extend(snapshot.missing_schemas.watch(name, &manifest.shortfalls));
            }
        }
        for shortfall in snapshot.shortfalls.iter_mut().filter(|shortfall| shortfall.topics.is_empty()) {
            shortfall.topics = names.to_vec();
        }
        // A run answers for all topics that its patterns match, also for those that are excluded or deleted by now.
        manifest.shortfalls.retain_mut(|earlier| {
            earlier.topics.retain(|topic| !matches_any(patterns, topic));
            !earlier.topics.is_empty()
        });
        Ok(snapshot)
    }

    /// Reports the selected topics that ACLs may hide, and returns whether that is a shortfall.
    async fn check_hidden_topics(
        &mut self,
        cluster: &Cluster,
        patterns: &[String],
        exclude: &[String],
        manifest: &Manifest,
    ) -> Result<bool> {
        let current = manifest.topics.iter().filter(|(_, topic)| topic.replaced.is_none()).map(|(name, _)| name);
        let is_selected = |name: &&String| matches_any(patterns, name) && !matches_any(exclude, name);
        let saved = Vec::from_iter(current.filter(is_selected).cloned());
        let Some(shortfall) = hidden::topics(cluster, patterns, exclude, &saved).await? else { return Ok(false) };
        if hidden::is_limited(cluster).await? && !hidden::hides_a_topic(cluster, &saved).await? {
            self.warnings.push(Warning::observation("the backup has only the topics that this principal may describe"));
            return Ok(false);
        }
        self.shortfalls.push(shortfall.in_topics(patterns));
        Ok(true)
    }

    /// Reports the committed records behind open transactions. The run saves those before them.
    fn add_hidden(&mut self, hidden: &[Hidden]) {
        for Hidden { at, since_ms, .. } in hidden {
            let before_ms = since_ms.filter(|ms| *ms > 0).map(|ms| ms - 1);
            self.held_back.entry(at.0.clone()).and_modify(|known| *known = before_ms.min(*known)).or_insert(before_ms);
        }

        for held in Omission::held_back(hidden.iter().map(|each| (&each.at, each.offsets.clone()))) {
            let hint =
                format!("{}; run the command again when it has ended, or let it wait with --timeout", held.hint());
            self.shortfalls.push(Shortfall { hint, ..held.shortfall() });
        }
    }

    fn add_unreachable(&mut self, extents: &Extents) {
        let unknown = extents.iter().filter_map(|(at, found)| Some((at.clone(), found.err()?.into())));
        for omission in Omission::unreachable(unknown) {
            let shortfall = omission.shortfall();
            self.unreachable.extend(shortfall.topics.clone());
            self.shortfalls.push(shortfall);
        }
    }

    fn add_topic(&mut self, topic: &DescribedTopic, started_ms: i64, manifest: &mut Manifest) {
        let name = &topic.name;
        let id = id_of(topic);
        let stored = manifest.topics.entry(name.clone()).or_default();
        let progress = Progress::begin(stored.progress, started_ms);
        self.compacted.extend(Compacted::of(topic, &progress).map(|compacted| (name.clone(), compacted)));
        stored.progress = Some(progress);
        self.new_partitions.extend((stored.partitions.len()..topic.partitions.len()).map(|p| (name.clone(), p as i32)));
        stored.id = id;
        stored.partitions.resize_with(topic.partitions.len(), Partition::default);
        // A partition that is being reassigned has extra replicas.
        let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).min();
        stored.replication_factor = replicas.and_then(|count| i16::try_from(count).ok()).unwrap_or(1);
        if topic.configs.is_empty() {
            let fact = format!("cannot read the configs of topic {name}");
            self.shortfalls
                .push(Shortfall::new(Part::Configs, fact, "grant DescribeConfigs on the topics").in_topic(name));
        } else {
            SourceConfigs { overrides: stored.configs, inherited: stored.inherited_configs } = SourceConfigs::of(topic);
        }
    }

    async fn read_groups(
        &mut self,
        cluster: &Cluster,
        names: &[String],
        patterns: &[String],
        manifest: &Manifest,
    ) -> Result<Partial<SourceOffsets>> {
        if patterns.is_empty() || names.is_empty() {
            return Ok(Partial::new(SourceOffsets::default(), Vec::new()));
        }
        let mut offsets = SourceOffsets::read(cluster, &|group| matches_any(patterns, group)).await?;
        let rewound = crate::copy::rewind_truncated(cluster, &mut offsets, &|at| names.contains(&at.0)).await?;
        self.warnings.extend(
            rewound.into_iter().map(|(group, reason)| Warning::observation(format!("group {group}: {reason}"))),
        );
        let hint =
            "the backup keeps the offsets of earlier runs; --group selects groups, and --no-groups leaves all out";
        let topics = names.iter().filter_map(|name| manifest.topics.get(name));
        let saved = topics.flat_map(|topic| topic.groups.keys().chain(topic.share_groups.keys()));
        let is_unlisted = |group: &&String| matches_any(patterns, group) && !offsets.groups.contains_key(*group);
        let unlisted = Vec::from_iter(saved.filter(is_unlisted).cloned());
        let mut hidden = hidden::groups(cluster, patterns, &unlisted).await?.map(|shortfall| shortfall.fact);
        if hidden.is_some() && hidden::is_limited(cluster).await? && !cluster.hides_a_group(&unlisted).await? {
            self.warnings.push(Warning::observation("the backup has only the groups that this principal may describe"));
            hidden = None;
        }

        let mut unread = Vec::from_iter(hidden.into_iter().chain(facts(&offsets.shortfalls)));
        if unread.is_empty() {
            // A pattern may match nothing, but a name that does is probably mistyped.
            let is_absent = |name: &&String| !name.contains(['*', '?']) && !offsets.groups.contains_key(*name);
            unread
                .extend(patterns.iter().filter(is_absent).map(|name| format!("group {name} has no committed offsets")));
        }
        Ok(Partial::new(
            offsets,
            unread.into_iter().map(|fact| Shortfall::new(Part::Groups, fact, hint).in_topics(names)).collect(),
        ))
    }

    fn add_groups(
        &mut self,
        offsets: Partial<SourceOffsets>,
        names: &[String],
        patterns: &[String],
        manifest: &mut Manifest,
    ) {
        let names: BTreeSet<&String> = names.iter().to_set();
        // Only a complete read shows that a group is gone.
        if offsets.is_complete() {
            for (_, topic) in manifest.topics.iter_mut().filter(|(name, _)| names.contains(name)) {
                topic.groups.retain(|group, _| !matches_any(patterns, group));
                topic.share_groups.retain(|group, _| !matches_any(patterns, group));
            }
        }
        let offsets = offsets.report_to(&mut self.shortfalls);
        for (group, committed) in &offsets.groups {
            for ((name, partition), committed) in committed {
                let Some(topic) = manifest.topics.get_mut(name).filter(|_| names.contains(name)) else { continue };
                let groups = match offsets.kind(group) {
                    PositionKind::Committed => &mut topic.groups,
                    PositionKind::Share => &mut topic.share_groups,
                };
                let stored = StoredOffset { offset: committed.offset, metadata: committed.metadata.clone() };
                groups.entry(group.clone()).or_default().insert(*partition, stored);
            }
        }
    }

    fn add_ranges(&mut self, extents: &Extents, manifest: &mut Manifest) {
        for (at, Extent { start, end, .. }) in extents.known() {
            let Some(stored) = manifest.partition_mut(at) else { continue };
            if self.new_partitions.contains(at) {
                stored.next_offset = start;
            }
            stored.deleted_in_source = stored.records > 0 && start >= end.max(stored.next_offset);
            self.ranges.push((at.clone(), stored.next_offset..end.max(stored.next_offset)));
        }
    }

    async fn add_acls(&mut self, cluster: &Cluster, manifest: &mut Manifest) -> Result<()> {
        match acls::list(cluster, Side::Brokers, &Filter::default()).await {
            Ok(found) => manifest.acls = Some(found.into_iter().map(Into::into).collect()),
            Err(OpsError::Client(e)) if e.code() == Some(ErrorCode::SecurityDisabled) => {}
            Err(OpsError::Client(e)) if !e.is_unreachable() => {
                if manifest.acls.is_none() && hidden::is_limited(cluster).await? {
                    self.warnings.push(Warning::observation(format!("ACLs are not included: {e}")));
                } else {
                    self.shortfalls.push(Shortfall::new(Part::Acls, e.to_string(), "--no-acls leaves the ACLs out"));
                }
            }
            Err(e) => return Err(e),
        }
        Ok(())
    }

    async fn add_schemas(
        &mut self,
        registry: &RegistryClient,
        topics: &[String],
        manifest: &mut Manifest,
    ) -> Result<(), BackupError> {
        let export = async {
            let listed = registry.list_subjects(true).await?;
            let is_complete = listed.is_complete();
            let mut subjects = listed.report_to(&mut self.shortfalls);
            if !is_complete {
                registry.add_subjects_of(topics, &mut subjects).await?;
            }
            logbus_registry::backup::export(registry, subjects).await
        };
        let mut schemas = match export.await {
            Err(error) if error.is_unavailable() => {
                let hint = "run the command again when the Schema Registry is back";
                self.shortfalls.push(Shortfall::new(Part::Schemas, format!("cannot read the schemas: {error}"), hint));
                return Ok(());
            }
            schemas => schemas?,
        };
        if let Some(Err(id)) = manifest.schemas.as_ref().map(|earlier| schemas.keep_earlier(earlier)) {
            let message = format!("the Schema Registry now has another schema with ID {id} than the backup");
            let hint = "check the registry's URL; if it was replaced, keep this backup and start a new one in another \
                        directory";
            return Err(OpsError::blocked(message, hint).into());
        }
        manifest.schemas = Some(schemas);
        Ok(())
    }
}

fn matches_any(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| glob_matches(pattern, name))
}

fn id_of(topic: &DescribedTopic) -> Option<String> {
    (!topic.id.is_zero()).then(|| topic.id.to_string())
}

fn position_of(stored: &Partition) -> Position {
    stored.position.unwrap_or(Position::without_epoch(stored.next_offset))
}

/// Returns the offsets that the run can read.
async fn read_extents(cluster: &Cluster, topics: &[DescribedTopic]) -> Result<Extents> {
    let partitions = topics.iter().flat_map(|topic| topic.partitions.iter().map(|p| (topic.name.clone(), p.partition)));
    let partitions: Vec<At> = partitions.collect();
    Ok(Extents::take(Leaders::All(cluster), &partitions, Isolation::ReadCommitted, TRANSACTION_WAIT).await?)
}

/// Returns the topics whose logs do not continue what the backup has, each with the cause.
async fn find_replaced(
    cluster: &Cluster,
    topics: &[DescribedTopic],
    extents: &Extents,
    manifest: &Manifest,
) -> Result<BTreeMap<String, String>> {
    let mut replaced = BTreeMap::new();
    let mut positions = BTreeMap::new();
    for topic in topics {
        let name = &topic.name;
        let Some(stored) = manifest.topics.get(name) else { continue };
        if (stored.id.is_some() && stored.id != id_of(topic)) || stored.partitions.len() > topic.partitions.len() {
            replaced.insert(name.clone(), format!("topic {name} was deleted and recreated"));
            continue;
        }
        let all = (0..).zip(&stored.partitions).map(|(index, stored)| ((name.clone(), index), position_of(stored)));
        positions.extend(all.filter(|(at, _)| extents.of(at).is_ok()));
    }
    for (at, end) in find_truncations(cluster, &positions).await? {
        replaced.entry(at.0.clone()).or_insert_with(|| describe_truncations(&BTreeMap::from([(at, end)])));
    }
    Ok(replaced)
}

/// Returns whether the saved records of a compacted topic may have keys whose tombstones no run can read any more.
async fn may_lack_tombstones(cluster: &Cluster, topic: &DescribedTopic, stored: &Topic, extents: &Extents) -> bool {
    let Some(progress) = stored.progress else { return false };
    if progress.may_lack_tombstones {
        return true;
    }
    let Some(compacted) = Compacted::of(topic, &progress) else { return false };

    for (index, partition) in (0..).zip(&stored.partitions).filter(|(_, partition)| partition.records > 0) {
        let at = (topic.name.clone(), index);
        let Ok(extent) = extents.of(&at) else { continue };
        let unread = partition.next_offset.max(extent.start)..extent.end;
        if compacted.may_lack_tombstones(cluster, &at, unread).await {
            return true;
        }
    }
    false
}
