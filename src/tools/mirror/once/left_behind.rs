//! Finds the reasons why consumers would miss records if they moved to the destination after a finished copy.

use std::collections::{BTreeMap, HashMap};

use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{At, Isolation, Topics};
use logbus_model::{CollectRows as _, format, plural};
use logbus_ops::groups::translated::SourceOffsets;
use logbus_transfer::bounded::{Extents, Leaders};
use logbus_transfer::copy::{Copied, TopicPair, Translation};
use logbus_transfer::transfer::Translated;

use crate::{Plan, Result};

pub(super) async fn find(
    plan: &Plan,
    pairs: &[TopicPair],
    copies: &[Copied],
    translation: &Translation,
) -> Result<Vec<Shortfall>> {
    let destination = destination_extents(plan, copies).await?;
    let hint = "stop the source's producers, and run the command again";
    let mut found =
        Vec::from_iter(uncopied(plan, copies).await?.into_iter().map(|fact| Shortfall::new(Part::Records, fact, hint)));
    for copied in copies {
        if let Some(pair) = pairs.iter().find(|pair| pair.from == copied.job.from) {
            let hint = "delete such a topic in the destination, and run the command again with --create-topics";
            let facts = losses(pair, copied, &destination).await?;
            found.extend(facts.into_iter().map(|fact| Shortfall::new(Part::Records, fact, hint).in_topic(&pair.to)));
        }
    }
    let hint = "delete such a group in the destination, and run the command again";
    found.extend(
        groups_ahead(plan, translation, &destination)
            .await?
            .into_iter()
            .map(|fact| Shortfall::new(Part::Groups, fact, hint)),
    );
    Ok(found)
}

/// Returns the offsets of the partitions that were copied to. A copy by key has none that belongs to a source partition.
pub(crate) async fn destination_extents(plan: &Plan, copies: &[Copied]) -> Result<Extents> {
    let mut partitions = Vec::new();
    for copied in copies {
        let Ok(to) = copied.destination() else { continue };
        partitions.extend(copied.next.keys().map(|index| (to.to_owned(), *index)));
    }
    let leaders = Leaders::All(&plan.template.destination);
    Ok(Extents::take(leaders, &partitions, Isolation::ReadUncommitted, Default::default()).await?.require_all()?)
}

/// Looks at the source again, and describes the offsets, partitions and topics that the copy has not reached.
async fn uncopied(plan: &Plan, copies: &[Copied]) -> Result<Vec<String>> {
    let job = &plan.template;
    let names: Vec<String> = plan.topics().await?.into_iter().map(|(from, _)| from).collect();
    let metadata = job.source.metadata(Topics::Named(&names)).await?;
    let partitions = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index)));
    let partitions: Vec<At> =
        partitions.filter(|at| job.partitions.as_ref().is_none_or(|p| p.contains(&at.1))).collect();
    let extents = Extents::take(Leaders::All(&job.source), &partitions, Isolation::ReadUncommitted, Default::default());
    let extents = extents.await?.require_all()?;
    let copied: HashMap<&String, _> = copies.iter().map(|each| (&each.job.from, &each.next)).collect();
    let mut offsets: BTreeMap<&String, i64> = BTreeMap::new();
    for ((topic, index), extent) in extents.known() {
        let next = copied.get(topic).and_then(|next| next.get(index)).copied().unwrap_or(extent.start);
        if extent.end > next {
            *offsets.entry(topic).or_default() += extent.end - next;
        }
    }
    let describe = |(topic, count): (&String, i64)| {
        format!("{topic} has {} that the copy lacks", plural(format::grouped(count), "offset"))
    };
    Ok(offsets.into_iter().map(describe).collect())
}

/// Describes the records that the source keeps, and that its copy has deleted or soon will.
pub(crate) async fn losses(pair: &TopicPair, copied: &Copied, destination: &Extents) -> Result<Vec<String>> {
    let expected = pair.risks(&copied.job).await?.into_iter().filter(|risk| risk.loses_records).map(|risk| risk.fact);
    Ok(deleted(pair, copied, destination).await?.into_iter().chain(expected).collect())
}

/// Describes the partitions of a copy that have deleted records which the source still keeps.
async fn deleted(pair: &TopicPair, copied: &Copied, destination: &Extents) -> Result<Vec<String>> {
    let start = |index: &i32| Some((*index, destination.of(&(pair.to.clone(), *index)).ok()?.start));
    let trimmed: Vec<(i32, i64)> = copied.next.keys().filter_map(start).filter(|(_, start)| *start > 0).collect();
    if trimmed.is_empty() {
        return Ok(Vec::new());
    }
    let partitions: Vec<At> = trimmed.iter().map(|(index, _)| (pair.from.clone(), *index)).collect();
    let source =
        Extents::take(Leaders::All(&copied.job.source), &partitions, Isolation::ReadUncommitted, Default::default());
    let source = source.await?.require_all()?;
    let unexpired = pair.unexpired_offsets(&copied.job).await?.unwrap_or_default();
    let mut reasons = Vec::new();
    for ((_, extent), (index, start)) in source.known().zip(trimmed) {
        let first = extent.start.max(unexpired.get(&index).copied().unwrap_or(0));
        let is_deleted = match copied.look_up(index, first) {
            Translated::Exact(new) => new < start,
            Translated::Unknown { next: Some((_, new)), .. } if new < start => true,
            Translated::Unknown { floor: Some(floor), .. } if floor >= start => false,
            Translated::Unknown { .. } => first < extent.end && !copied.has_record(index, first).await?,
        };
        if is_deleted {
            reasons.push(format!(
                "in the destination, {}-{index} has deleted the copied records before offset {start}",
                pair.to
            ));
        }
    }
    Ok(reasons)
}

/// Describes the groups that have consumed more in the destination than in the source.
async fn groups_ahead(plan: &Plan, translation: &Translation, destination: &Extents) -> Result<Vec<String>> {
    let is_translated = |name: &str| translation.groups.iter().any(|group| group.group == name);
    let job = &plan.template;
    let patterns = plan.groups.as_deref().unwrap_or_default();
    let current = SourceOffsets::read(&job.destination, &|group| job.selects_group(patterns, group)).await?;
    let is_ahead = |at: &At, offset: i64, wanted: Option<&i64>| {
        // Without an offset in the source, the group may start at the first record.
        destination.of(at).is_ok_and(|log| offset > *wanted.unwrap_or(&log.start))
    };
    let is_other = |group: &str| current.groups.contains_key(group) && !is_translated(group);
    let mut reasons = Vec::new();
    let in_source = SourceOffsets::read(&job.source, &is_other).await?;
    for (group, offsets) in current.groups.iter().filter(|(group, _)| is_other(group)) {
        let ahead = offsets.iter().find(|(at, committed)| is_ahead(at, committed.offset, None));
        if let Some(((topic, index), _)) = ahead.filter(|_| in_source.is_gone(group, &current)) {
            reasons
                .push(format!("group {group} is only in the destination, and would skip records of {topic}-{index}"));
        }
    }
    for group in &translation.groups {
        let wanted: BTreeMap<At, i64> =
            group.offsets.iter().map(|each| ((each.topic.clone(), each.partition), each.offset)).to_map();
        let mut offsets = current.groups.get(&group.group).into_iter().flatten();
        if let Some(((topic, index), _)) =
            offsets.find(|(at, committed)| is_ahead(at, committed.offset, wanted.get(at)))
        {
            reasons.push(format!(
                "group {} is ahead in the destination, and would skip records of {topic}-{index}",
                group.group
            ));
        }
    }
    Ok(reasons)
}
