//! Records a cluster's metadata in the manifest at the start of a run, and fixes the offsets at which the run ends.
//!
//! The order matters. Group offsets are read before the end offsets, so that no group is ahead of the records. Schemas
//! are read after them, so that every record's schema is included.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::BackupError;
use super::create::CreateOptions;
use super::manifest::{Manifest, Partition, StoredOffset};
use super::progress::Progress;
use crate::bounded::{Extent, Extents, Leaders, Omission, TRANSACTION_WAIT};
use crate::transfer::preflight::{self, SourceConfigs};
use crate::transfer::{Position, describe_truncations, find_truncations};
use logbus_client::{At, Cluster, Isolation};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_ops::acls::{self, Filter};
use logbus_ops::cluster::Side;
use logbus_ops::groups::translated::{PositionKind, SourceOffsets};
use logbus_ops::topics::{self, DescribedTopic};
use logbus_ops::{OpsError, Result};

const PARTITIONS_PER_REQUEST: i32 = 2_000;

/// The work of one run.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    /// The offsets to fetch.
    pub(super) ranges: Vec<(At, Range<i64>)>,
    /// The positions at which they continue.
    pub(super) positions: BTreeMap<At, Position>,
    /// Partitions that the backup has not read from before.
    pub(super) new_partitions: BTreeSet<At>,
    /// The topics with a partition whose end offset is unknown, so that the run cannot finish them.
    pub(super) unreachable: BTreeSet<String>,
    /// For each compacted topic, the time after which the cleaner may have removed a tombstone that is not saved yet.
    pub(super) tombstone_deadlines: BTreeMap<String, i64>,
    /// The topics that were past that time when the run began.
    pub(super) late: BTreeSet<String>,
    /// The number of offsets in each partition that were deleted between their backup's end and this run.
    pub(super) deleted: BTreeMap<At, u64>,
    pub(super) warnings: Vec<String>,
    /// Messages about things that should be in the backup, but are not.
    pub(super) omissions: Vec<String>,
}

impl Snapshot {
    /// Updates `manifest` with the current state of the topics in `names`, for the run that began at `started_ms`.
    pub(super) async fn take(
        cluster: &Cluster,
        options: &CreateOptions,
        names: &[String],
        started_ms: i64,
        manifest: &mut Manifest,
    ) -> Result<Snapshot, BackupError> {
        let mut snapshot = Snapshot::default();
        let mut partitions = Vec::new();
        for (name, described) in topics::describe(cluster, Some(names), PARTITIONS_PER_REQUEST).await? {
            let topic = described.map_err(|refusal| refusal.about(format!("cannot describe topic {name}")))?;
            partitions.extend(topic.partitions.iter().map(|partition| (name.clone(), partition.partition)));
            snapshot.add_topic(&topic, started_ms, manifest)?;
        }
        if options.groups {
            let mut offsets = SourceOffsets::read(cluster, &|_| true).await?;
            let rewound = crate::copy::rewind_truncated(cluster, &mut offsets, &|at| names.contains(&at.0)).await?;
            snapshot.warnings.extend(rewound.into_iter().map(|(group, reason)| format!("group {group}: {reason}")));
            snapshot.add_groups(offsets, names, manifest);
        }
        snapshot.add_ranges(cluster, &partitions, manifest).await?;
        let visibility = cluster.visibility().await?;
        if !visibility.all_topics && options.topics.is_everything() {
            snapshot.warnings.push("the backup has only the topics that this principal may describe".to_owned());
        }
        // A team that backs up its own topics is not expected to read the cluster's ACLs.
        if options.acls && (visibility.cluster || visibility.all_topics || manifest.acls.is_some()) {
            snapshot.add_acls(cluster, manifest).await?;
        }
        if let Some(registry) = &options.registry {
            let mut schemas = logbus_registry::backup::export(registry, registry.subjects(true).await?).await?;
            if let Some(Err(id)) = manifest.schemas.as_ref().map(|earlier| schemas.keep_earlier(earlier)) {
                let message = format!("the Schema Registry now has another schema with ID {id} than the backup");
                let hint = "check the registry's URL; if it was replaced, keep this backup and start a new one in \
                            another directory";
                return Err(OpsError::blocked(message, hint).into());
            }
            manifest.schemas = Some(schemas);
        }
        Ok(snapshot)
    }

    fn add_topic(&mut self, topic: &DescribedTopic, started_ms: i64, manifest: &mut Manifest) -> Result<()> {
        let (name, id) = (&topic.name, (!topic.id.is_zero()).then(|| topic.id.to_string()));
        let stored = manifest.topics.entry(name.clone()).or_default();
        let progress = Progress::begin(stored.progress, started_ms);
        self.add_tombstone_deadline(topic, &progress, started_ms);
        stored.progress = Some(progress);
        if (stored.id.is_some() && stored.id != id) || stored.partitions.len() > topic.partitions.len() {
            return Err(diverged(name, format!("topic {name} was deleted and recreated after the last backup")));
        }
        self.new_partitions.extend((stored.partitions.len()..topic.partitions.len()).map(|p| (name.clone(), p as i32)));
        stored.id = id;
        stored.partitions.resize_with(topic.partitions.len(), Partition::default);
        // A partition that is being reassigned has extra replicas.
        let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).min();
        stored.replication_factor = replicas.and_then(|count| i16::try_from(count).ok()).unwrap_or(1);
        if topic.configs.is_empty() {
            self.omissions.push(format!("cannot read the configs of topic {name}; this needs DescribeConfigs"));
        } else {
            SourceConfigs { overrides: stored.configs, inherited: stored.inherited_configs } = SourceConfigs::of(topic);
        }
        Ok(())
    }

    fn add_tombstone_deadline(&mut self, topic: &DescribedTopic, progress: &Progress, started_ms: i64) {
        let configs = preflight::effective(topic);
        let kept_ms = preflight::limit(&configs, "delete.retention.ms");
        let Some(kept_ms) = kept_ms.filter(|_| preflight::has_policy(&configs, "compact")) else { return };
        if started_ms.saturating_sub(progress.behind_since_ms()) > kept_ms {
            self.late.insert(topic.name.clone());
        }
        // A missed deadline marks the topic for good, which a mere lower bound does not justify.
        let since_ms = if progress.is_estimate { started_ms } else { progress.behind_since_ms() };
        self.tombstone_deadlines.insert(topic.name.clone(), since_ms.saturating_add(kept_ms));
    }

    fn add_groups(&mut self, offsets: SourceOffsets, names: &[String], manifest: &mut Manifest) {
        let names: BTreeSet<&String> = names.iter().to_set();
        // If some groups could not be read, their offsets from an earlier run are better than none.
        if offsets.failures.is_empty() {
            let selected = manifest.topics.iter_mut().filter(|(name, _)| names.contains(name));
            selected.for_each(|(_, topic)| (topic.groups, topic.share_groups) = Default::default());
        }
        self.omissions.extend_from_slice(&offsets.failures);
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

    async fn add_ranges(&mut self, cluster: &Cluster, partitions: &[At], manifest: &mut Manifest) -> Result<()> {
        let extents =
            Extents::take(Leaders::All(cluster), partitions, Isolation::ReadCommitted, TRANSACTION_WAIT).await?;
        let unknown =
            Omission::unreachable(extents.iter().filter_map(|(at, found)| Some((at.clone(), found.err()?.into()))));
        self.unreachable = extents.iter().filter(|(_, found)| found.is_err()).map(|(at, _)| at.0.clone()).to_set();
        self.omissions.extend(unknown.iter().map(Omission::to_string));
        for (at, Extent { start, end, .. }) in extents.known() {
            let Some(stored) = manifest.partition_mut(at) else { continue };
            if self.new_partitions.contains(at) {
                stored.next_offset = start;
            } else {
                self.positions
                    .insert(at.clone(), stored.position.unwrap_or(Position::without_epoch(stored.next_offset)));
            }
            self.ranges.push((at.clone(), stored.next_offset..end.max(stored.next_offset)));
        }
        let truncations = find_truncations(cluster, &self.positions).await?;
        if let Some((topic, _)) = truncations.keys().next() {
            return Err(diverged(topic, format!("{} after the last backup", describe_truncations(&truncations))));
        }
        for held in Omission::held_back(extents.held_back()) {
            self.warnings.push(format!("{}, which a later run will back up; {}", held.fact(), held.hint()));
        }
        Ok(())
    }

    async fn add_acls(&mut self, cluster: &Cluster, manifest: &mut Manifest) -> Result<()> {
        match acls::list(cluster, Side::Brokers, &Filter::default()).await {
            Ok(found) => manifest.acls = Some(found.into_iter().map(Into::into).collect()),
            Err(OpsError::Client(e)) if e.code() == Some(ErrorCode::SecurityDisabled) => {}
            Err(OpsError::Client(e)) if !e.is_unreachable() => {
                self.omissions.push(format!("{e} (--no-acls leaves them out)"));
            }
            Err(e) => return Err(e),
        }
        Ok(())
    }
}

fn diverged(topic: &str, message: String) -> OpsError {
    let hint = format!("keep this backup and start a new one in another directory, or add --exclude {topic}");
    OpsError::blocked(message, hint)
}
