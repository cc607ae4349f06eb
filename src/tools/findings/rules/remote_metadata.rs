//! Finds the remote records that `__remote_log_metadata` does not locate.

use serde::Serialize;

use crate::cluster::count;
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::{SuggestedCommand, format};
use logbus_ops::tiering::{METADATA_TOPIC, MetadataGap, Tiers, Uploads};

/// The partitions that have remote offsets without a finished segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MissingMetadata {
    /// The topic of the worst partition.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// The first offset of its first gap.
    pub first_offset: i64,
    /// The last offset of that gap.
    pub last_offset: i64,
    /// Whether the metadata topic was trimmed.
    pub trimmed: bool,
    /// The number of partitions with a gap.
    pub partitions: usize,
}

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let facts = &input.snapshot.tiers;
    // The rule for the uploads reports what is unknown.
    let Some(tiers) = facts.last.as_deref().filter(|_| facts.unknown.is_none()) else { return Outcome::unchecked() };

    let Some(finding) = finding(tiers) else {
        let has_unread = tiers.partitions().any(|(.., partition)| matches!(partition.uploads, Uploads::Unknown { .. }));
        let has_no_topics = tiers.is_incomplete && tiers.topics.is_empty();
        return if has_unread || has_no_topics { Outcome::unchecked() } else { Outcome::default() };
    };
    let reading = Reading::count(gaps(tiers).count(), 0, finding.effects[0].clone());
    Outcome::of([finding]).with_reading(reading)
}

fn gaps(tiers: &Tiers) -> impl Iterator<Item = (&str, i32, MetadataGap)> {
    tiers.partitions().filter_map(|(topic, index, partition)| Some((topic, index, partition.gap?)))
}

/// Returns the finding, if any partition has a gap.
fn finding(tiers: &Tiers) -> Option<Finding> {
    let (topic, partition, gap) = gaps(tiers).min_by_key(|(.., gap)| !gap.is_confirmed)?;
    let first_offset = gap.from;
    let last_offset = gap.to - 1;
    let partitions = gaps(tiers).count();
    let cause = match gap.is_trimmed {
        true => format!("{METADATA_TOPIC} was trimmed, and lacks remote segments"),
        false => format!("{METADATA_TOPIC} lacks remote segments"),
    };
    let (severity, consequence) = match gap.is_confirmed {
        true => (Severity::Fail, "consumers cannot read them"),
        false => (Severity::Warn, "only brokers that read the metadata earlier can serve them"),
    };
    let first = format::grouped(first_offset);
    let last = format::grouped(last_offset);
    let effects = vec![
        format!("offsets {first} to {last} of {topic}-{partition} have no segment, so {consequence}"),
        format!("{} affected", count(partitions, "partition")),
        "the bucket may still have the records, so keep its objects and do not trim the topics".to_owned(),
    ];
    let next = SuggestedCommand::new("topics describe").arg(topic);
    let topic = topic.to_owned();
    let trimmed = gap.is_trimmed;
    let missing = MissingMetadata { topic, partition, first_offset, last_offset, trimmed, partitions };
    Some(Finding {
        effects,
        evidence: Evidence::RemoteMetadata(missing),
        ..Finding::new(Kind::RemoteMetadataMissing, Subject::Cluster, severity, cause, next)
    })
}
