//! Follows the log start of Kafka Streams' repartition topics.
//!
//! They have no retention limit, because Streams deletes the records that it has processed. No other deletion is
//! followed: a copy must outlive a mistake in its source.

use std::collections::BTreeMap;

use logbus_client::{At, Isolation, OffsetAt};
use logbus_model::Warning;
use logbus_ops::records;
use logbus_transfer::copy::{Copied, TopicPair};
use logbus_transfer::transfer::Translated;
use logbus_transfer::transfer::preflight;

use crate::{Plan, Result, with_hint};

/// Returns whether Streams purges the source topic.
pub(crate) fn is_purged(pair: &TopicPair) -> bool {
    pair.configs.as_ref().is_some_and(|configs| preflight::is_purged(&pair.from, &configs.effective()))
}

/// Deletes the copies of the records that Streams has purged. Returns a warning if that fails.
///
/// Only a copy that moves the groups does so, because any other may have readers of its own.
pub(crate) async fn follow(plan: &Plan, pair: &TopicPair, copied: &Copied) -> Option<Warning> {
    if !is_purged(pair) || plan.groups.is_none() || plan.template.dry_run {
        return None;
    }
    let cause = match trim(pair, copied).await {
        Ok(cause) => cause?,
        Err(error) => with_hint(&error),
    };
    let text = format!("{} keeps the records that Kafka Streams has purged in the source: {cause}", pair.to);
    Some(Warning::observation(text))
}

/// Returns the cause if the destination refuses.
async fn trim(pair: &TopicPair, copied: &Copied) -> Result<Option<String>> {
    // The records of another producer are not ours to delete.
    let own = copied.next.keys().filter(|index| !copied.foreign.contains_key(index));
    let earliest = Vec::from_iter(own.map(|index| ((pair.from.clone(), *index), OffsetAt::Earliest)));
    let mut before: BTreeMap<At, i64> = BTreeMap::new();
    for ((_, index), start) in copied.job.source.list_offsets(earliest, Isolation::ReadUncommitted).await? {
        let offset = start.ok().and_then(|start| match copied.look_up(index, start.offset) {
            Translated::Exact(offset) => Some(offset),
            Translated::Unknown { floor, .. } => floor,
        });
        before.extend(offset.filter(|offset| *offset > 0).map(|offset| ((pair.to.clone(), index), offset)));
    }
    let deleted = records::delete(&copied.job.destination, &before).await?;
    Ok(deleted.into_values().find_map(|result| result.err()).map(|code| code.message().to_owned()))
}
