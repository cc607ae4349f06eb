//! A translated offset has no leader epoch, so a truncation must be found before it leaves its cluster.

use std::collections::BTreeMap;

use super::offset_metadata::read_position;
use crate::transfer::{describe_truncations, find_truncations};
use logbus_client::{At, Cluster};
use logbus_model::CollectRows;
use logbus_ops::Result;
use logbus_ops::groups::translated::SourceOffsets;

/// Moves each redrive and named query back to the offset at which its log has lost records that it had read, because
/// other records have those offsets now. Returns the reason by group. It checks only the partitions that `is_selected`.
pub async fn rewind_truncated(
    cluster: &Cluster,
    offsets: &mut SourceOffsets,
    is_selected: &dyn Fn(&At) -> bool,
) -> Result<BTreeMap<String, String>> {
    let mut reasons = BTreeMap::new();
    for (group, offsets) in &mut offsets.groups {
        let selected = offsets.iter().filter(|(at, _)| is_selected(at));
        let positions = selected.filter_map(|(at, each)| Some((at.clone(), read_position(&each.metadata)?))).to_map();
        if positions.is_empty() {
            continue;
        }
        let truncations = find_truncations(cluster, &positions).await?;
        for (at, end) in &truncations {
            offsets
                .entry(at.clone())
                .and_modify(|each| (each.offset, each.metadata) = (each.offset.min(*end), String::new()));
        }
        if !truncations.is_empty() {
            let reason =
                format!("{} after the group had read it, so it continues there", describe_truncations(&truncations));
            reasons.insert(group.clone(), reason);
        }
    }
    Ok(reasons)
}
