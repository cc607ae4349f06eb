//! What the rules about a bucket's objects share. A notice has the name of its finding.

use std::collections::BTreeSet;

use serde::Serialize;

use super::{Notice, total_bytes};
use crate::cluster::count;
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_model::{CollectRows as _, SuggestedCommand, format};

/// The notices of one kind. The first fields describe the oldest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RemoteObjects {
    /// The topic, unless the problem is the whole bucket.
    pub topic: Option<String>,
    /// The partition's index.
    pub partition: Option<i32>,
    /// The first offset of the segments.
    pub first_offset: Option<i64>,
    /// Their last offset.
    pub last_offset: Option<i64>,
    /// The URL of the object, the directory or the bucket. It is empty without Describe on the cluster.
    pub url: String,
    /// The broker's reason.
    pub reason: String,
    /// When the broker noticed it, in milliseconds since the epoch.
    pub since_ms: Option<i64>,
    /// The brokers that report it.
    pub brokers: BTreeSet<i32>,
    /// The number of affected partitions.
    pub partitions: usize,
}

/// The notices of one kind, as phrases.
pub(crate) struct Summary<'a> {
    pub(crate) oldest: &'a Notice,
    /// Such as `offsets 0 to 99 of orders-0`, for the oldest notice.
    pub(crate) offsets: String,
    /// Such as `2 brokers`.
    pub(crate) brokers: String,
    /// Such as `3 partitions`.
    pub(crate) partitions: String,
    pub(crate) size: String,
}

/// The text of a finding.
pub(crate) struct Description {
    pub(crate) cause: String,
    pub(crate) effects: Vec<String>,
    pub(crate) next: SuggestedCommand,
}

impl Summary<'_> {
    /// Returns the command that reads the objects.
    pub(crate) fn dump(&self) -> SuggestedCommand {
        let url = &self.oldest.location;
        SuggestedCommand::new("dump-log").arg(if url.is_empty() { "BUCKET_URL" } else { url })
    }
}

/// Returns one failure for all notices of a kind.
pub(crate) fn evaluate(input: &Input<'_>, kind: Kind, describe: fn(&Summary<'_>) -> Description) -> Outcome {
    let notices = &input.snapshot.notices;
    let all = Vec::from_iter(notices.of_kind(kind.name()));
    let Some(oldest) = all.iter().copied().min_by_key(|notice| notice.since_ms) else { return notices.outcome([]) };

    let named = all.iter().filter(|notice| !notice.topic.is_empty());
    let objects = RemoteObjects {
        topic: (!oldest.topic.is_empty()).then(|| oldest.topic.clone()),
        partition: (!oldest.topic.is_empty()).then_some(oldest.partition),
        first_offset: oldest.first_offset,
        last_offset: oldest.end_offset.map(|end| end.saturating_sub(1)),
        url: oldest.location.clone(),
        reason: oldest.reason.clone(),
        since_ms: oldest.since_ms,
        brokers: all.iter().map(|notice| notice.broker).to_set(),
        partitions: named.map(|notice| (&notice.topic, notice.partition)).to_set().len(),
    };

    let [first, last] = [objects.first_offset, objects.last_offset].map(|offset| format::grouped(offset.unwrap_or(0)));
    let Description { cause, effects, next } = describe(&Summary {
        oldest,
        offsets: format!("offsets {first} to {last} of {}-{}", oldest.topic, oldest.partition),
        brokers: count(objects.brokers.len(), "broker"),
        partitions: format!("{}{}", notices.more_than(kind.name()), count(objects.partitions, "partition")),
        size: format::size(total_bytes(&all)),
    });

    let affected = if objects.partitions == 0 { objects.brokers.len() } else { objects.partitions };
    let reading = Reading::count(affected, 0, cause.clone());
    let finding = Finding::new(kind, Subject::Cluster, Severity::Fail, cause, next).began_at(oldest.since_ms);
    notices.outcome([Finding { effects, evidence: Evidence::RemoteObjects(objects), ..finding }]).with_reading(reading)
}
