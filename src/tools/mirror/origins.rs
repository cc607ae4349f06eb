//! Keeps records from being copied back to a topic that they came from.
//!
//! A standby notes the origins of each topic in the destination cluster, as the metadata of a committed offset. That
//! needs no topic of its own, leaves the records unchanged, and is deleted with the topic.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use logbus_client::{At, ClientError, Cluster, CommittedOffset, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::CollectRows as _;
use logbus_ops::groups::translated::{STANDBY_GROUP, SourceOffsets};
use logbus_transfer::transfer::TopicIdentity;

use crate::{Plan, Result, blocked};

/// Maximum length of a chain of copies that is remembered.
const MAX_ORIGINS: usize = 8;
const MAX_TOPICS_PER_COMMIT: usize = 200;

/// The metadata of a topic's offset.
#[derive(Serialize, Deserialize)]
struct Note {
    /// The topics that its records came through, nearest first.
    origins: Vec<TopicIdentity>,
    /// The time before which all records of the source have arrived, in milliseconds since the Unix epoch.
    complete_until_ms: Option<i64>,
}

/// The existing destination topics of a copy, each with the topics that its records come through.
pub(crate) struct Origins(Vec<(TopicIdentity, Vec<TopicIdentity>)>);

impl Origins {
    pub(crate) async fn read(plan: &Plan, pairs: &[(String, String)]) -> Result<Origins> {
        let (from, to): (Vec<String>, Vec<String>) = pairs.iter().cloned().unzip();
        let source = plan.template.source.metadata(Topics::Named(&from)).await?;
        let destination = plan.template.destination.metadata(Topics::Named(&to)).await?;
        let mut notes = notes(&plan.template.source).await?;
        let identity = |metadata: &Metadata, name: &String| {
            metadata
                .topics
                .get(name)
                .filter(|topic| topic.error.is_ok())
                .map(|topic| TopicIdentity::of(metadata, topic))
        };
        let origins = |(from, to): &(String, String)| {
            let earlier = notes.remove(from).into_iter().flat_map(|note| note.origins);
            let chain = std::iter::once(identity(&source, from)?).chain(earlier).take(MAX_ORIGINS).collect();
            Some((identity(&destination, to)?, chain))
        };
        Ok(Origins(pairs.iter().filter_map(origins).collect()))
    }

    /// Fails if a destination is among the origins of its source.
    pub(crate) fn refuse_loops(&self) -> Result<()> {
        let closes_loop =
            |(to, chain): &&(TopicIdentity, Vec<TopicIdentity>)| chain.iter().skip(1).any(|origin| origin.matches(to));
        let Some((to, [from, ..])) = self.0.iter().find(closes_loop).map(|(to, chain)| (to, &chain[..])) else {
            return Ok(());
        };
        Err(blocked(
            format!("cannot copy in a loop: {} is a standby of {} in the destination", from.topic, to.topic),
            format!(
                "its records would arrive there twice; to fail back, delete {} in the destination first, or copy to \
                 another name",
                to.topic
            ),
        ))
    }

    /// Notes the origins in the destination. `complete_until_ms` is by source topic.
    pub(crate) async fn write(self, cluster: &Cluster, complete_until_ms: impl Fn(&str) -> Option<i64>) -> Result<()> {
        // With the end offset, the group has no lag that would draw attention.
        let wanted: Vec<_> = self.0.iter().map(|(to, _)| ((to.topic.clone(), 0), OffsetAt::Latest)).collect();
        let ends = cluster.list_offsets(wanted, Isolation::ReadUncommitted).await?;
        let offset = |(to, origins): (TopicIdentity, Vec<TopicIdentity>)| {
            let at = (to.topic, 0);
            let note =
                Note { complete_until_ms: origins.first().and_then(|from| complete_until_ms(&from.topic)), origins };
            let offset = ends.get(&at).and_then(|end| end.ok()).map_or(0, |end| end.offset);
            (
                at,
                CommittedOffset {
                    offset,
                    leader_epoch: -1,
                    metadata: serde_json::to_string(&note).unwrap_or_default(),
                },
            )
        };
        let offsets: Vec<(At, CommittedOffset)> = self.0.into_iter().map(offset).collect();
        for offsets in offsets.chunks(MAX_TOPICS_PER_COMMIT) {
            for code in cluster.commit_saved(STANDBY_GROUP, offsets).await?.into_values() {
                ClientError::check(code.code(), None, || format!("cannot commit offsets for group {STANDBY_GROUP}"))?;
            }
        }
        Ok(())
    }
}

/// Returns the notes of a cluster by topic. A principal that may not describe the group sees none.
async fn notes(cluster: &Cluster) -> Result<BTreeMap<String, Note>> {
    // Listing first avoids a search for a coordinator, which would create the offsets topic.
    let read = match SourceOffsets::read_any(cluster, &|group| group == STANDBY_GROUP).await {
        Err(error) if error.is_retriable() => return Err(error.into()),
        read => read.unwrap_or_default(),
    };
    let offsets = read.groups.into_values().flatten();
    Ok(offsets.filter_map(|((topic, _), offset)| Some((topic, serde_json::from_str(&offset.metadata).ok()?))).to_map())
}
