//! Empties the topics that have moved to another cluster, so that they can be copied back.
//!
//! `selection` finds them. `records` checks that deleting them loses no record. `replacement` creates each one again as it was.

mod records;
mod replacement;
mod selection;

use std::collections::BTreeMap;

pub use self::replacement::Replacement;
pub use self::selection::Selection;
use crate::{Result, with_hint};
use logbus_client::{At, Cluster, Isolation, LocalBoxFuture, glob_matches};
use logbus_model::Warning;
use logbus_ops::OpsError;
use logbus_ops::topics::DescribedTopic;
use logbus_transfer::bounded::{Extents, Leaders};

/// A topic of the old cluster whose clients have moved to the active one.
struct Moved {
    old: DescribedTopic,
    /// Its copy in the active cluster.
    copy: DescribedTopic,
    /// The sum of the old topic's end offsets, if a last copy or a recovery has noted it.
    copied_offsets: Option<i64>,
}

/// What a fail back will do.
#[derive(Debug)]
pub struct Failback {
    /// The topics, as they will be created again.
    pub replacements: Vec<Replacement>,
    /// The topics that are left out, the records that are given up, and the configs that differ.
    pub warnings: Vec<Warning>,
}

/// Plans to empty the selected topics of the `old` cluster. `on_topic` gets the name of each topic before its records are
/// compared with those in the `active` cluster.
///
/// # Errors
/// Fails if none has moved, if one cannot be created again, or if one has records that the active cluster lacks, unless
/// `discarded` matches it.
pub fn plan<'f>(
    old: &'f Cluster,
    active: &'f Cluster,
    selection: &'f Selection,
    discarded: &'f [String],
    on_topic: &'f mut dyn FnMut(&str),
) -> LocalBoxFuture<'f, Result<Failback>> {
    Box::pin(async move {
        let (topics, left_out) = selection.find(old, active).await?;
        let replacements = replacement::plan(old, &topics).await?;
        let mut warnings = Vec::from_iter(left_out);
        warnings.extend(topics.iter().filter_map(replacement::config_difference));

        let is_discarded = |name: &str| discarded.iter().any(|pattern| glob_matches(pattern, name));
        let guarded = topics.iter().filter(|topic| !is_discarded(&topic.old.name));
        let guarded = Vec::from_iter(guarded.flat_map(|topic| partitions(&topic.old)));
        let before = end_offsets(old, &guarded).await?;

        let mut losses = BTreeMap::new();
        for topic in &topics {
            let name = &topic.old.name;
            on_topic(name);
            let loss = records::find_loss(old, active, topic).await;
            if is_discarded(name) {
                let loss = loss.unwrap_or_else(|error| Some(format!("cannot compare {name}: {}", with_hint(&error))));
                warnings.extend(
                    loss.map(|loss| Warning::effect(format!("{loss}; --discard deletes the topic all the same"))),
                );
            } else if let Some(loss) = loss? {
                losses.insert(name.clone(), loss);
            }
        }

        for (at, extent) in end_offsets(old, &guarded).await?.known() {
            if !before.of(at).is_ok_and(|earlier| earlier.end == extent.end) {
                let (name, _) = at;
                losses.insert(name.clone(), format!("{name} is still being written to; stop its producers"));
            }
        }

        if losses.is_empty() {
            return Ok(Failback { replacements, warnings });
        }
        let hint = "`logbus recover` appends the records that were never copied, and the failover runbook shows how to save \
                    any others; --discard TOPIC deletes a topic all the same";
        Err(OpsError::Blocked {
            message: "a fail back now could lose records".to_owned(),
            details: losses.into_values().collect(),
            hint: hint.to_owned(),
        }
        .into())
    })
}

fn partitions(topic: &DescribedTopic) -> Vec<At> {
    topic.partitions.iter().map(|partition| (topic.name.clone(), partition.partition)).collect()
}

async fn end_offsets(cluster: &Cluster, partitions: &[At]) -> Result<Extents> {
    let extents = Extents::take(Leaders::All(cluster), partitions, Isolation::ReadUncommitted, Default::default());
    Ok(extents.await?.require_all()?)
}
