//! Compares topics with their copies by count and content, and groups by the record at which they resume.
//!
//! It reads both clusters and no saved progress, so it does not depend on the copy that it checks.

mod comparison;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;

use self::comparison::{Comparison, Remaining};
use crate::entries::{Entries, Side};
use crate::{Plan, Result};
use logbus_client::shortfall::{Part, Shortfall, facts};
use logbus_client::{At, Cluster, Isolation, LocalBoxFuture};
use logbus_model::{CollectRows as _, format, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::translated::SourceOffsets;
use logbus_transfer::bounded::{Extent, Extents, Leaders, Omission, TRANSACTION_WAIT};
use logbus_transfer::copy::{self, Filter, Partitioning, TopicPair};
use logbus_transfer::transfer::preflight::{self, SourceConfigs};
use logbus_transfer::transfer::{Fingerprint, SchemaTransfer, TransferError};

/// The result of a verification.
#[derive(Debug, Default, Serialize)]
pub struct Verification {
    /// The topics that exist on both sides.
    pub topics: Vec<TopicCounts>,
    /// The groups whose positions were compared.
    pub groups: BTreeSet<String>,
    /// The differences.
    pub differences: Vec<String>,
    /// The things that could not be compared.
    #[serde(serialize_with = "serialize_facts")]
    pub unverified: Vec<Shortfall>,
}

fn serialize_facts<S: serde::Serializer>(all: &[Shortfall], serializer: S) -> std::result::Result<S::Ok, S::Error> {
    facts(all).serialize(serializer)
}

fn unverified(part: Part, fact: impl Into<String>) -> Shortfall {
    Shortfall::new(part, fact, "run the command again when the causes are gone")
}

/// The records of a topic and of its copy.
#[derive(Debug, Default, Serialize)]
pub struct TopicCounts {
    /// The name in the source.
    pub from: String,
    /// The name in the destination.
    pub to: String,
    /// The committed records of the source that the filter selects.
    pub source_records: u64,
    /// The committed records of the copy.
    pub destination_records: u64,
    /// Those among them that the source has deleted since.
    pub older_records: u64,
    /// Whether no difference was found, and nothing was left unverified.
    pub is_equal: bool,
}

struct Verifier<'a> {
    plan: &'a Plan,
    schemas: Option<&'a SchemaTransfer>,
    /// The group offsets of the source and of the destination.
    offsets: [SourceOffsets; 2],
    result: Verification,
}

/// Compares the topics and the groups of a plan, whose schema transfer must be a dry run. `on_topic` gets the name of
/// each topic before it is read.
///
/// # Errors
/// Fails if a cluster or a registry does not respond.
pub fn verify<'f>(plan: &'f Plan, on_topic: &'f mut dyn FnMut(&str)) -> LocalBoxFuture<'f, Result<Verification>> {
    Box::pin(async move {
        let job = &plan.template;
        let names = plan.topics().await?;
        if plan.is_into_itself(&names).await? {
            return Err(OpsError::Invalid(format!("cannot compare topic {} with itself", plan.from)).into());
        }
        let mut verifier = Verifier {
            plan,
            schemas: plan.options.schemas.as_deref(),
            offsets: Default::default(),
            result: Default::default(),
        };
        verifier.result.unverified.extend(plan.hidden().await?);
        if let Some(patterns) = &plan.groups {
            for (offsets, cluster) in verifier.offsets.iter_mut().zip([&job.source, &job.destination]) {
                *offsets = SourceOffsets::read(cluster, &|group| job.selects_group(patterns, group)).await?;
                verifier
                    .result
                    .unverified
                    .extend(offsets.shortfalls.iter().map(|each| unverified(each.part, &each.fact)));
            }
        }
        if let Some(schemas) = verifier.schemas {
            let topics: Vec<String> = names.iter().map(|(from, _)| from.clone()).collect();
            let topics = (plan.from != "*").then_some(&topics[..]);
            verifier.tolerate_conflict(schemas.transfer_subjects(topics).await)?;
            for (subject, version) in schemas.extra_latest_versions(topics).await? {
                let difference = format!("the latest version of {subject} is {version} only in the destination");
                verifier.result.differences.push(difference);
            }
        }
        for pair in copy::describe_pairs(job, &names).await? {
            on_topic(&pair.from);
            let compared = verifier.compare_topic(&pair).await;
            if verifier.schemas.is_none() {
                compared?;
            } else if verifier.tolerate_conflict(compared)? {
                verifier.compare_topic(&pair).await?;
            }
        }
        let mut result = verifier.result;
        if let Some(schemas) = &plan.options.schemas {
            let describe =
                |(subject, version)| format!("the destination's registry lacks version {version} of {subject}");
            result.differences.extend(schemas.missing_versions().await.into_iter().map(describe));
        }
        for glob in plan.groups.iter().flatten().filter(|glob| *glob != "*") {
            if !result.groups.iter().any(|group| logbus_client::glob_matches(glob, group)) {
                let fact = format!("no group that matches {glob} has offsets that could be compared");
                result.unverified.push(unverified(Part::Groups, fact));
            }
        }
        Ok(result)
    })
}

async fn extents(cluster: &Cluster, topic: &str, partitions: impl Iterator<Item = i32>) -> Result<Extents> {
    let partitions: Vec<At> = partitions.map(|index| (topic.to_owned(), index)).collect();
    Ok(Extents::take(Leaders::All(cluster), &partitions, Isolation::ReadCommitted, TRANSACTION_WAIT).await?)
}

impl Verifier<'_> {
    /// Turns a conflict between the registries into differences, after which schemas are no longer compared. Returns
    /// whether there was one.
    fn tolerate_conflict(&mut self, result: Result<()>) -> Result<bool> {
        match result {
            Err(TransferError::Ops(OpsError::Blocked { details, .. })) if !details.is_empty() => {
                self.result
                    .differences
                    .extend(details.iter().map(|detail| format!("in the destination's registry, {detail}")));
                self.schemas = None;
                Ok(true)
            }
            result => result.map(|()| false),
        }
    }

    async fn compare_topic(&mut self, pair: &TopicPair) -> Result<()> {
        let job = &self.plan.template;
        if let Some(index) = job.partitions.iter().flatten().find(|index| !(0..pair.partitions as i32).contains(index))
        {
            return Err(OpsError::Invalid(format!("topic {} has no partition {index}", pair.from)).into());
        }

        let Some(count) = pair.destination_partitions else {
            self.result.differences.push(format!("the destination lacks topic {}", pair.to));
            return Ok(());
        };
        let problems = self.result.differences.len() + self.result.unverified.len();
        let is_chosen = |index: &i32| job.partitions.as_ref().is_none_or(|chosen| chosen.contains(index));
        let source = extents(&job.source, &pair.from, (0..pair.partitions as i32).filter(is_chosen)).await?;
        let is_by_key = job.partitioning == Partitioning::ByKey;
        let copy = extents(&job.destination, &pair.to, (0..count as i32).filter(|index| is_by_key || is_chosen(index)))
            .await?;
        for (extents, place) in [(&source, "source"), (&copy, "destination")] {
            let unknown =
                Omission::unreachable(extents.iter().filter_map(|(at, found)| Some((at.clone(), found.err()?.into()))));
            let omissions = unknown.into_iter().chain(Omission::held_back(extents.held_back()));
            self.result
                .unverified
                .extend(omissions.map(|omission| unverified(Part::Records, format!("in the {place}, {omission}"))));
        }
        let configs =
            pair.configs.as_ref().map(SourceConfigs::effective).unwrap_or_else(|| pair.destination_configs.clone());
        let with_keys = preflight::has_policy(&configs, "compact");
        let with_time = !preflight::replaces_timestamps(&pair.destination_configs);
        let schemas = self.schemas;
        let everything = Filter::default();
        let side =
            Side { cluster: &job.source, filter: &job.filter, schemas, with_time, with_keys, with_schema_ids: true };
        let sides = [side, Side { cluster: &job.destination, filter: &everything, schemas: None, ..side }];
        let may_expire = !with_keys || preflight::has_policy(&configs, "delete");
        let max_older = |extent: Extent| match job.filter.since_ms {
            Some(_) => u64::MAX,
            None => {
                if may_expire {
                    extent.start.unsigned_abs()
                } else {
                    0
                }
            }
        };
        let has_deleted = copy.known().any(|(_, extent)| extent.start > 0);
        let unexpired =
            if has_deleted { pair.unexpired_offsets(job).await?.unwrap_or_default() } else { BTreeMap::new() };
        let mut counts = TopicCounts { from: pair.from.clone(), to: pair.to.clone(), ..TopicCounts::default() };
        if is_by_key {
            self.compare_unordered(&mut counts, sides, [&source, &copy]).await?;
        }
        let indexes: BTreeSet<i32> =
            source.iter().chain(copy.iter()).map(|(at, _)| at.1).filter(|_| !is_by_key).to_set();
        for index in indexes {
            let partitions = [(pair.from.clone(), index), (pair.to.clone(), index)];
            // A partition that one side lacks counts as empty.
            let empty = Extent { start: 0, end: 0, high_watermark: 0 };
            let extent = |extents: &Extents, at: &At, count: usize| {
                if (index as usize) < count { extents.of(at).ok() } else { Some(empty) }
            };
            let (Some(mut one), Some(other)) =
                (extent(&source, &partitions[0], pair.partitions), extent(&copy, &partitions[1], count))
            else {
                continue;
            };
            if let Some(first) = unexpired.get(&index).filter(|_| other.start > 0) {
                one.start = one.start.max(*first).min(one.end);
            }
            let compared = self.compare_partition(sides, &partitions, [one, other], max_older(one)).await?;
            counts.source_records += compared.records[0];
            counts.destination_records += compared.records[1];
            counts.older_records += compared.older;
        }
        if !is_by_key && count != pair.partitions && job.partitions.is_none() {
            let to = &pair.to;
            let has = plural(count, "partition");
            self.result
                .differences
                .push(format!("{to} has {has} in the destination, but its source has {}", pair.partitions));
        }
        counts.is_equal = problems == self.result.differences.len() + self.result.unverified.len();
        self.result.topics.push(counts);
        Ok(())
    }

    /// Compares a partition with its copy, which may start with up to `max_older` records that the source has deleted.
    async fn compare_partition(
        &mut self,
        sides: [Side<'_>; 2],
        partitions: &[At; 2],
        extents: [Extent; 2],
        max_older: u64,
    ) -> Result<Comparison> {
        let open =
            || [0, 1].map(|side| Entries::new(sides[side], vec![(partitions[side].clone(), extents[side].readable())]));
        let start = Comparison::new([0, 1].map(|side| {
            Remaining::new(self.offsets[side].of(partitions[side].clone()).map(|(_, each)| each.offset).chain([0]))
        }));
        let mut entries = open();
        let mut compared = match sides[0].with_keys {
            true => by_key(&mut entries, start.clone(), max_older > 0).await?,
            false => in_order(&mut entries, start.clone(), max_older, |first, entry| first != Some(entry)).await?,
        };
        let surplus = compared.records[1].saturating_sub(compared.records[0]);
        if !sides[0].with_keys && compared.difference().is_some() && surplus != compared.older && surplus <= max_older {
            // The source's first record may be missing, or equal older ones. Then the ends must line up. With timestamps,
            // only its direct neighbors can equal it; anything else is a duplicate.
            let mut has_passed_first = false;
            let is_older = |first: Option<Fingerprint>, entry| {
                has_passed_first |= first == Some(entry);
                !has_passed_first || first == Some(entry) || !sides[0].with_time
            };
            entries = open();
            let aligned = in_order(&mut entries, start, surplus, is_older).await?;
            if aligned.difference().is_none() || !compared.has_common_start {
                compared = aligned;
            }
        }
        let name = format!("{}-{}", partitions[0].0, partitions[0].1);
        match compared.difference() {
            _ if entries.iter().any(|side| side.was_cut) => {
                let fact = format!("retention deleted records of {name} while they were compared");
                self.result.unverified.push(unverified(Part::Records, fact));
            }
            Some(difference) => self.result.differences.push(format!("{name}: {difference}")),
            None if sides[0].with_time
                && self.plan.template.filter.since_ms.is_none()
                && compared.are_older_records_newer() =>
            {
                let records = plural(format::grouped(compared.older), "record");
                let fact = format!(
                    "the copy of {name} starts with {records} that the source lacks, and that are newer than its first"
                );
                self.result.unverified.push(unverified(Part::Records, fact));
            }
            None => self.compare_groups(partitions, &name, extents[0].start, &compared),
        }
        Ok(compared)
    }

    /// Compares the groups of a partition whose source begins at `start`.
    fn compare_groups(&mut self, [from, to]: &[At; 2], name: &str, start: i64, compared: &Comparison) {
        let ([source, copy], [in_source, in_copy]) = (&compared.remaining, &self.offsets);
        let copied: BTreeMap<_, _> = in_copy.of(to.clone()).to_map();
        let gone = copied.keys().copied().filter(|group| in_source.is_gone(group, in_copy));
        for group in in_source.groups.keys().chain(gone) {
            let committed = in_source.groups.get(group).and_then(|offsets| offsets.get(from)).map(|each| each.offset);
            // Without an offset in the source, the group may start at the first record.
            let Some(offset) = committed.or(copied.get(group).map(|_| 0)) else { continue };
            self.result.groups.insert(group.clone());
            // The older records are new only to a group that the source's retention has overtaken.
            let has_read_older = committed >= Some(start) && self.plan.template.filter.since_ms.is_none();
            let there =
                |offset| copy.from(offset) + if has_read_older { compared.remaining_older.from(offset) } else { 0 };
            let records = |count: u64| plural(format::grouped(count), "record");
            let difference = match (source.from(offset), copied.get(group).map(|each| there(each.offset))) {
                (_, None) => format!("has no offset in the copy of {name}"),
                (here, Some(there)) if there < here => {
                    format!("would skip {} in the copy of {name}", records(here - there))
                }
                (here, Some(there)) if there > here => {
                    format!("would repeat {} in the copy of {name}", records(there - here))
                }
                _ => continue,
            };
            self.result.differences.push(format!("group {group} {difference}"));
        }
    }

    /// Compares two topics whose records have other partitions, and thus no common order.
    async fn compare_unordered(
        &mut self,
        counts: &mut TopicCounts,
        sides: [Side<'_>; 2],
        extents: [&Extents; 2],
    ) -> Result<()> {
        let mut sums = [(0_u64, 0_u128); 2];
        for ((side, extents), (records, sum)) in sides.into_iter().zip(extents).zip(&mut sums) {
            let mut entries =
                Entries::new(side, extents.known().map(|(at, extent)| (at.clone(), extent.readable())).collect());
            while let Some(entry) = entries.next().await? {
                (*records, *sum) = (*records + 1, sum.wrapping_add(u128::from_le_bytes(entry.content)));
            }
        }
        [counts.source_records, counts.destination_records] = sums.map(|(records, _)| records);
        if sums[0] != sums[1] {
            let [source, copy] = sums.map(|(records, _)| format::grouped(records));
            self.result
                .differences
                .push(format!("{}: the {copy} records of the copy are not the {source} of the source", counts.from));
        }
        Ok(())
    }
}

/// Compares records in order. Up to `max_older` records of the copy come first, for as long as `is_older` says so of the
/// source's first record and each of them.
async fn in_order(
    [source, copy]: &mut [Entries<'_>; 2],
    mut comparison: Comparison,
    max_older: u64,
    mut is_older: impl FnMut(Option<Fingerprint>, Fingerprint) -> bool,
) -> Result<Comparison> {
    let mut pair = [source.next().await?, copy.next().await?];
    comparison.first_timestamp = pair[0].map(|first| first.timestamp);
    while let Some(entry) = pair[1]
        && comparison.older < max_older
        && is_older(pair[0].map(|first| first.content), entry.content)
    {
        comparison.add_older(entry);
        pair[1] = copy.next().await?;
    }
    while pair.iter().any(Option::is_some) {
        comparison.add(pair);
        pair = [source.next().await?, copy.next().await?];
    }
    Ok(comparison)
}

async fn by_key(sides: &mut [Entries<'_>; 2], mut comparison: Comparison, may_have_older: bool) -> Result<Comparison> {
    let mut last = [HashMap::new(), HashMap::new()];
    for (side, entries) in sides.iter_mut().enumerate() {
        while let Some(entry) = entries.next().await? {
            comparison.records[side] += 1;
            comparison.first_timestamp = comparison.first_timestamp.or((side == 0).then_some(entry.timestamp));
            last[side].insert(entry.key, entry);
        }
    }
    comparison.add_keys(last, may_have_older);
    Ok(comparison)
}
