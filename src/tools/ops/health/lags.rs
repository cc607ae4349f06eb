//! Measures the lag of all groups for the health checks.

use std::collections::{BTreeMap, BTreeSet};

use super::GroupLag;
use super::consumers::LagGaps;
use crate::Result;
use crate::batching::batches;
use crate::groups::{self, ListedGroup, PartitionLag};
use crate::lag::{self, GroupPosition};
use logbus_client::{At, Cluster, Isolation, OffsetAt};
use logbus_model::{ErrorCode, SortRows as _};
use logbus_tasks::JoinSet;

/// Maximum number of groups per OffsetFetch request.
const GROUPS_PER_REQUEST: usize = 500;

/// Returns the lag of all groups, from their committed offsets and one lookup of the log end offsets.
pub(super) async fn lags(cluster: &Cluster) -> Result<(Vec<GroupLag>, LagGaps)> {
    let (listed, silent) = groups::list_consuming(cluster).await?.into_parts();
    let has_unlisted = !silent.is_empty() || lag::missing_coordinators(cluster).await?.is_some();
    let mut gaps = LagGaps { has_unlisted, ..LagGaps::default() };
    let (sharing, others): (Vec<ListedGroup>, Vec<ListedGroup>) =
        listed.into_iter().partition(|group| group.kind.eq_ignore_ascii_case("share"));
    let readers = others.into_iter().filter(|g| matches!(g.protocol_type.as_str(), "consumer" | "streams" | ""));
    let mut by_coordinator: BTreeMap<i32, Vec<String>> = BTreeMap::new();
    readers.for_each(|group| by_coordinator.entry(group.coordinator).or_default().push(group.group));
    gaps.incomplete.extend(by_coordinator.values().flatten().cloned());
    let mut requests = JoinSet::new();
    for (coordinator, names) in by_coordinator {
        for names in names.chunks(GROUPS_PER_REQUEST) {
            let cluster = cluster.clone();
            let names = names.to_vec();
            requests.spawn(async move { cluster.committed_by_many(coordinator, &names).await });
        }
    }
    let mut committed: Vec<(String, BTreeMap<At, i64>)> = Vec::new();
    while let Some(response) = requests.join_next().await {
        // If a coordinator has failed in the meantime, other checks report it.
        for (group, offsets) in response.ok().and_then(Result::ok).unwrap_or_default() {
            // A group that was deleted in the meantime has no lag.
            let is_complete = match &offsets {
                Ok(offsets) => {
                    offsets.values().all(|offset| offset.as_ref().err().is_none_or(|code| is_deleted(*code)))
                }
                Err(error) => error.code() == Some(ErrorCode::GroupIdNotFound),
            };
            if is_complete {
                gaps.incomplete.remove(&group);
            }
            let known = offsets.into_iter().flatten().filter_map(|(at, c)| Some((at, c.ok()?.offset)));
            committed.push((group, known.filter(|(_, offset)| *offset >= 0).collect()));
        }
    }
    // A share group's position is its start offset. Newer brokers also report its lag.
    let mut shared: BTreeMap<(String, String), u64> = BTreeMap::new();
    for ListedGroup { group, .. } in sharing {
        let mut starts = BTreeMap::new();
        let rows = groups::share::start_offsets(cluster, &group).await;
        if !rows.as_ref().is_ok_and(|rows| rows.iter().all(|row| row.error.is_none_or(is_deleted))) {
            gaps.incomplete.insert(group.clone());
        }
        for row in rows.unwrap_or_default() {
            match (row.lag, row.start) {
                (Some(lag), _) => *shared.entry((group.clone(), row.topic)).or_default() += lag.unsigned_abs(),
                (None, Some(start)) => drop(starts.insert((row.topic, row.partition), start)),
                (None, None) => {}
            }
        }
        committed.push((group, starts));
    }
    let mut lags: Vec<GroupLag> =
        shared.into_iter().map(|((group, topic), lag)| GroupLag { group, topic, lag, is_past_end: false }).collect();
    committed.sort_rows_by(|a, b| a.0.cmp(&b.0));
    for batch in batches(&committed, committed.iter().map(|(_, offsets)| offsets.len()).sum()) {
        lags.extend(lags_of(cluster, batch, &mut gaps).await?);
    }
    Ok((lags, gaps))
}

/// Returns the lag of groups with these committed offsets, and records the groups whose lag is incomplete.
async fn lags_of(
    cluster: &Cluster,
    committed: &[(String, BTreeMap<At, i64>)],
    gaps: &mut LagGaps,
) -> Result<Vec<GroupLag>> {
    let read: BTreeSet<&At> = committed.iter().flat_map(|(_, offsets)| offsets.keys()).collect();
    let list_offsets = |at: OffsetAt| {
        cluster.list_offsets(read.iter().map(|p| ((*p).clone(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
    };
    let (starts, ends) = if read.is_empty() {
        Default::default()
    } else {
        tokio::try_join!(list_offsets(OffsetAt::Earliest), list_offsets(OffsetAt::Latest))?
    };
    let mut readers = Vec::new();
    let mut rows = Vec::new();
    for (group, offsets) in committed {
        for (at, &offset) in offsets {
            let (Some(Ok(start)), Some(Ok(end))) = (starts.get(at), ends.get(at)) else {
                if !matches!(ends.get(at), Some(Err(code)) if is_deleted(*code)) {
                    gaps.incomplete.insert(group.clone());
                }
                continue;
            };
            let position = GroupPosition { committed: Some(offset), start: start.offset, end: end.offset };
            readers.push(group);
            rows.push(PartitionLag {
                topic: at.0.clone(),
                partition: at.1,
                committed: position.committed,
                leader_epoch: None,
                start: Some(position.start),
                end: Some(position.end),
                lag: Some(position.lag()),
                member: None,
                error: None,
            });
        }
    }
    lag::discount_markers(cluster, &mut rows).await;
    let mut by_topic: BTreeMap<(&String, &String), (u64, bool)> = BTreeMap::new();
    for (group, row) in readers.into_iter().zip(&rows) {
        let (lag, is_past_end) = by_topic.entry((group, &row.topic)).or_default();
        *lag += row.lag.unwrap_or(0).unsigned_abs();
        *is_past_end |= row.position().is_some_and(|position| position.is_past_end());
    }
    let lag = |((group, topic), (lag, is_past_end)): ((&String, &String), _)| GroupLag {
        group: group.clone(),
        topic: topic.clone(),
        lag,
        is_past_end,
    };
    Ok(by_topic.into_iter().map(lag).collect())
}

const fn is_deleted(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId)
}
