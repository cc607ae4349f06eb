//! Feeds a snapshot to the retention forecast, and keeps the latest forecasts of both kinds.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::history::History;
use super::inventory::Inventory;
use super::merge::find_topic;
use super::overtaking::{self, Position};
use super::parts::Part;
use super::samples::{BrokerStatus, GroupOffset, GroupSample, PartitionSample, TopicSample};
use super::snapshot::ClusterSnapshot;
use logbus_findings::Finding;
use logbus_findings::forecasts::{ExpiringBacklog, FillingDisk, is_stalled};
use logbus_forecast::RetentionPolicy;
use logbus_forecast::retention::{Backlog, Progress};
use logbus_lag::Assessment;
use logbus_model::{SortRows as _, Uuid};

/// Rates are measured over one to two times this window, which evens out bursts and commit intervals.
const RATE_WINDOW_MS: i64 = 300_000;

/// The latest forecasts, the earliest first. Recordings store them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Forecasts {
    disks: Vec<FillingDisk>,
    pub(crate) backlogs: Vec<ExpiringBacklog>,
}

/// Two earlier samples of each backlog that is at risk, by group, topic and partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct BacklogHistory(HashMap<(String, String, Uuid), HashMap<i32, [Offsets; 2]>>);

#[derive(Clone, Copy, Debug)]
struct Offsets {
    at: i64,
    end: i64,
    committed: i64,
}

impl ClusterSnapshot {
    pub(super) fn update_forecasts(&mut self, inventory: &Inventory) {
        let before = std::mem::take(&mut self.history.backlogs);
        let mut after = BacklogHistory::default();
        let groups =
            self.snapshot.groups.iter().filter(|g| g.untold.is_none() && !self.history.lag_policy.ignores(&g.id));
        let mut backlogs: Vec<_> =
            groups.filter_map(|g| self.forecast_group(g, inventory, &before, &mut after)).collect();
        backlogs.sort_rows_by_key(|backlog| backlog.forecast.in_ms);
        let mut disks = inventory.filling_disks.clone();
        // A finding's ID names the broker, so its earliest disk stands for all.
        disks.sort_rows_by_key(|disk| (disk.broker, disk.forecast.in_ms));
        disks.dedup_by_key(|disk| disk.broker);
        disks.sort_rows_by_key(|disk| disk.forecast.in_ms);
        (self.history.backlogs, self.history.forecasts) = (after, Forecasts { disks, backlogs });
    }

    /// Returns the forecasts whose evidence is still fresh.
    pub fn forecasts(&self) -> impl Iterator<Item = Finding> {
        let Forecasts { disks, backlogs } = &self.history.forecasts;
        let is_up = |id| self.snapshot.brokers.iter().any(|b| b.id == id && b.standing == BrokerStatus::Serves);
        let disks = disks.iter().filter(move |disk| self.is_fresh(Part::Sizes) && is_up(disk.broker));
        let backlogs = backlogs.iter().filter(|_| self.is_fresh(Part::Groups));
        disks.map(FillingDisk::finding).chain(backlogs.map(ExpiringBacklog::finding))
    }

    fn forecast_group(
        &self,
        group: &GroupSample,
        inventory: &Inventory,
        before: &BacklogHistory,
        after: &mut BacklogHistory,
    ) -> Option<ExpiringBacklog> {
        let at = self.seen.last(Part::Groups)?;
        let mut at_risk = HashMap::new();
        for offsets in group.offsets.chunk_by(|a, b| a.topic == b.topic) {
            let name = offsets[0].topic.as_str();
            let known = find_topic(&self.snapshot.topics, name).zip(inventory.retention(name));
            let Some((topic, (id, policy))) = known.filter(|(topic, (id, _))| topic.id == *id) else { continue };
            let key = (group.id.clone(), name.to_owned(), id);
            let mut samples = HashMap::new();
            for offset in offsets {
                let size = match policy.is_tiered() {
                    true => self.partition_tiers(name, offset.partition).and_then(|size| size.total_bytes),
                    false => partition_of(offset, topic).and_then(|p| p.size?.try_into().ok()),
                };
                let is_at_risk = |b: &Backlog| b.is_at_risk(&policy) || overtaking::is_conceivable(offset, &policy);
                let Some(mut backlog) = offset.backlog(size, self.now).filter(is_at_risk) else { continue };
                if let Some((end, committed)) = offset.end.zip(offset.committed) {
                    let earlier = before.0.get(&key).and_then(|samples| samples.get(&offset.partition));
                    let (kept, progress) = advance(earlier.copied(), Offsets { at, end, committed });
                    samples.insert(offset.partition, kept);
                    backlog.progress = Some(progress);
                }
                at_risk.insert((name, offset.partition), (backlog, policy));
            }
            after.0.extend((!samples.is_empty()).then_some((key, samples)));
        }
        if at_risk.is_empty() {
            return None;
        }
        let forecasts = group.offsets.iter().zip(self.assessments(group)).filter_map(|(offset, verdict)| {
            let (backlog, policy) = at_risk.get(&(&*offset.topic, offset.partition))?;
            forecast_partition(&group.id, offset, &verdict, policy, *backlog)
        });
        forecasts.min_by_key(|backlog| backlog.forecast.in_ms)
    }
}

impl History {
    /// Returns the retention of a topic, if it is known.
    pub(crate) fn retention(&self, topic: &str) -> Option<RetentionPolicy> {
        let polled = self.inventory.as_ref().and_then(|inventory| inventory.retention(topic));
        polled.map(|(_, policy)| policy).or_else(|| self.retentions.get(topic).copied())
    }
}

/// Returns the forecast for one partition: from its backlog, or because retention keeps overtaking the group.
pub(crate) fn forecast_partition(
    group: &str,
    offset: &GroupOffset,
    verdict: &Assessment,
    policy: &RetentionPolicy,
    backlog: Backlog,
) -> Option<ExpiringBacklog> {
    let by_backlog =
        is_stalled(verdict.condition).and_then(|is_stalled| Backlog { is_stalled, ..backlog }.forecast(policy));
    let position = Position::of(offset, verdict, backlog.log.map(|(_, bytes)| bytes));

    let (forecast, skipped) = match position.and_then(|position| overtaking::evaluate(&position, policy)) {
        Some(overtaken) if overtaken.skipped.is_some() || by_backlog.is_none() => {
            (overtaken.forecast, overtaken.skipped)
        }
        _ => (by_backlog?, None),
    };
    let topic = offset.topic.clone();
    Some(ExpiringBacklog { group: group.to_owned(), topic, partition: offset.partition, forecast, skipped })
}

fn partition_of<'a>(offset: &GroupOffset, topic: &'a TopicSample) -> Option<&'a PartitionSample> {
    topic.partitions.get(usize::try_from(offset.partition).ok()?)
}

impl GroupOffset {
    /// Returns its unread records in a log of `size` bytes.
    pub(crate) fn backlog(&self, size: Option<i64>, now: i64) -> Option<Backlog> {
        let waiting = self.waiting.as_ref().filter(|waiting| waiting.written > Some(0));
        let offsets = self.end.zip(self.start).map(|(end, start)| end - start);

        Some(Backlog {
            lag: self.lag?.try_into().ok()?,
            age_ms: waiting.and_then(|waiting| waiting.ms(self.committed, now).try_into().ok()),
            log: offsets.zip(size),
            ..Backlog::default()
        })
    }
}

/// Returns the samples to keep, and the progress since the older one.
fn advance(earlier: Option<[Offsets; 2]>, now: Offsets) -> ([Offsets; 2], Progress) {
    let [older, newer] = match earlier.filter(|[_, newer]| newer.end <= now.end && newer.committed <= now.committed) {
        Some([_, newer]) if now.at - newer.at >= RATE_WINDOW_MS => [newer, now],
        Some(samples) => samples,
        None => [now; 2],
    };
    let produced = now.end - older.end;
    let consumed = now.committed - older.committed;
    ([older, newer], Progress { elapsed_ms: now.at - older.at, produced, consumed })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::inventory::{Origin, Value};
    use crate::parts::{Groups, PartData, Poll};
    use crate::samples::Waiting;

    /// Returns the minutes left at each poll for a group that reads `rate` of 60 records per second. Records have 100
    /// bytes, and the lag starts at one hour.
    fn minutes_left(rate: i64, limit: (&str, &str)) -> Vec<Option<i64>> {
        let value = |text: &str| Value { text: Some(text.into()), origin: Origin::Override };
        let configs = [("cleanup.policy", "delete"), limit].map(|(key, text)| (key.into(), value(text)));
        let topics = Arc::new([("t".into(), (Uuid::ZERO, Arc::new(configs.into())))].into());
        let inventory = Inventory { topics, ..Inventory::default() };
        let mut cluster = ClusterSnapshot::default();
        let poll = |second: i64| {
            let at = (3_601 + second) * 1_000;
            let committed = 60 + second * rate;
            let start = Some(0);
            let end = at * 60 / 1_000;
            let partition =
                PartitionSample { start, end: Some(end), size: Some(end as u64 * 100), ..Default::default() };
            cluster.snapshot.topics =
                vec![TopicSample { name: "t".into(), partitions: vec![partition], ..Default::default() }];
            let (end, lag) = (Some(end), Some(end.abs_diff(committed)));
            let offset =
                GroupOffset { topic: "t".into(), committed: Some(committed), start, end, lag, ..Default::default() };
            let groups = vec![GroupSample { id: "g".into(), members: 1, offsets: vec![offset], ..Default::default() }];
            let answer = Ok(PartData::Groups(Groups { groups, ..Groups::default() }));
            cluster.apply(Poll::new(Part::Groups, at, at, answer));
            let waiting =
                Waiting { committed, written: Some(committed * 1_000 / 60), looked: at, ..Waiting::default() };
            cluster.snapshot.groups[0].offsets[0].waiting = Some(waiting);
            cluster.take_inventory(inventory.clone(), at);
            let forecast = cluster.forecasts().next()?;
            Some((forecast.forecast_ms()? + 30_000) / 60_000)
        };
        (0..=900).step_by(5).map(poll).collect()
    }

    #[test]
    fn a_slow_group_is_forecast_once_its_rates_are_known() {
        // Both limits hold 90 minutes of records, and the backlog grows by 20 seconds per minute.
        for limit in [("retention.ms", "5400000"), ("retention.bytes", "32400000")] {
            let left = minutes_left(40, limit);
            assert_eq!([left[5], left[24], left[180]], [None, Some(88), Some(75)], "{limit:?}");
            assert!(minutes_left(70, limit).iter().all(Option::is_none));
        }
    }
}
