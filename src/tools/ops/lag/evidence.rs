//! Collects evidence about groups beyond their offsets: from the offsets topic, and from the timestamps of records.

use std::collections::{BTreeMap, HashMap};

use super::Activity;
use crate::groups::{DescribedGroup, PartitionLag};
use crate::{Refusal, Result};
use logbus_client::shortfall::{HEALTH_HINT, Part, Shortfall};
use logbus_client::{At, Cluster, FoundOffset, Isolation, OffsetAt};
use logbus_lag::{GroupHistory, NextRecord, Policy};
use logbus_model::{CollectRows as _, ErrorCode, OFFSETS_TOPIC, TimestampMs};

/// The window over which the arrival rate is estimated. It is shorter if the traffic began within it.
const ARRIVAL_WINDOW_MS: i64 = 60_000;
const MIN_ARRIVAL_WINDOW_MS: i64 = 10_000;

/// Returns the evidence for each row of each group.
pub async fn summarize(
    cluster: &Cluster,
    histories: &HashMap<String, GroupHistory>,
    groups: &[(&DescribedGroup, &[PartitionLag])],
    policy: &Policy,
) -> Vec<Vec<Activity>> {
    let now_ms = TimestampMs::now().0;
    let none = GroupHistory::default();
    let mut all = Vec::with_capacity(groups.len());
    let mut lookups = Vec::new();
    for (slot, (group, rows)) in groups.iter().enumerate() {
        let limit_ms = policy.expectation(&group.group).limit_ms;
        let summary = histories.get(&group.group).unwrap_or(&none).summary(now_ms, limit_ms);
        let activity = |row: &PartitionLag| {
            let owner = row.member.and_then(|index| group.members.get(index)).map(|member| member.id.as_str());
            Activity::from(summary.of_assigned(&row.topic, row.partition, row.committed, owner))
                .on_topic_of(group, &row.topic)
        };
        all.push(Vec::from_iter(rows.iter().map(activity)));
        let Some(since) = summary.new_records_from().filter(|_| !group.protocol_type.is_empty()) else { continue };
        let uncommitted = rows.iter().enumerate().filter(|(_, row)| row.committed.is_none() && row.lag > Some(0));
        lookups.extend(uncommitted.map(|(index, row)| (row.at(), since, slot, index)));
    }
    while !lookups.is_empty() {
        // A request has one time for each partition.
        let round: BTreeMap<At, i64> = lookups.iter().map(|(at, since, ..)| (at.clone(), *since)).to_map();
        let found = first_records_from(cluster, &round).await;
        for (at, _, slot, index) in lookups.extract_if(.., |(at, since, ..)| round.get(at) == Some(since)) {
            let activity = &mut all[slot][index];
            match found.get(&at).map(|first| first.map(|first| NextRecord::written_at(first.timestamp, now_ms))) {
                Some(Some(NextRecord::Age(ms))) => activity.new_record_ms = Some(ms),
                Some(None) => {}
                // Without a usable response, it is unknown what came after the members.
                _ => activity.resumed_ms = None,
            }
        }
    }
    all
}

/// Returns the first record of each partition from a time on, or `None` if there is none. Failures are left out.
async fn first_records_from(cluster: &Cluster, times: &BTreeMap<At, i64>) -> BTreeMap<At, Option<FoundOffset>> {
    let wanted = Vec::from_iter(times.iter().map(|(at, time)| (at.clone(), OffsetAt::Time(TimestampMs(*time)))));
    let found = cluster.list_offsets(wanted, Isolation::ReadUncommitted).await.unwrap_or_default();
    found.into_iter().filter_map(|(at, first)| Some((at, Some(first.ok()?).filter(|first| first.offset >= 0)))).to_map()
}

/// Estimates each partition's recent arrival rate from record timestamps. It misses backfilled records.
pub async fn arrival_rates(cluster: &Cluster, rows: &[&PartitionLag]) -> BTreeMap<At, f64> {
    let now_ms = TimestampMs::now().0;
    let ends: BTreeMap<At, i64> = rows.iter().filter_map(|row| Some((row.at(), row.end?))).to_map();
    let times = ends.keys().map(|at| (at.clone(), now_ms - ARRIVAL_WINDOW_MS)).to_map();
    let rate = |(at, first): (At, Option<FoundOffset>)| {
        let Some(first) = first else { return Some((at, 0.0)) };
        let NextRecord::Age(age_ms) = NextRecord::written_at(first.timestamp, now_ms) else { return None };
        let arrived = (ends.get(&at)? - first.offset).max(0);
        Some((at, arrived as f64 * 1000.0 / age_ms.clamp(MIN_ARRIVAL_WINDOW_MS, ARRIVAL_WINDOW_MS) as f64))
    };
    first_records_from(cluster, &times).await.into_iter().filter_map(rate).to_map()
}

/// Reports partitions of the offsets topic without a leader. No broker lists their groups, and none returns an error.
pub async fn missing_coordinators(cluster: &Cluster) -> Result<Option<Shortfall>> {
    let metadata = cluster.recent_metadata(&[OFFSETS_TOPIC.to_owned()]).await?;
    let offline = metadata.topics.values().flat_map(|topic| &topic.partitions).filter(|p| p.leader < 0).count();
    let message = format!("their coordinator is unavailable (offline partitions of {OFFSETS_TOPIC}: {offline})");
    let refusal = Refusal { code: ErrorCode::CoordinatorNotAvailable, message: Some(message) };
    Ok((offline > 0).then(|| refusal.about("some groups").into_shortfall(Part::Groups).or_hint(HEALTH_HINT)))
}
