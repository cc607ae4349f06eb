//! Polls the end offsets of all partitions, and wakes the topics that have new records.

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::time::Duration;

use super::{Notice, Standby, Topic};
use logbus_client::{At, ClientError, Isolation, OffsetAt};
use logbus_model::{TimestampMs, Warning, format};
use logbus_transfer::bounded::{Omission, Outage};

const MIN_INTERVAL: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which an open transaction is named. Most end within a second.
const HELD_WARNING_MS: i64 = 10_000;
/// Time after which a poll without a response counts as an outage.
pub(super) const SILENCE: Duration = Duration::from_secs(3);

pub(super) async fn run(standby: &Standby) -> Infallible {
    loop {
        let deleted: Vec<String> =
            standby.status.lock().topics.iter().filter(|(_, t)| t.is_deleted).map(|(name, _)| name.clone()).collect();
        let partitions: Vec<At> = (standby.topics.borrow().iter())
            .filter(|(name, _)| !deleted.contains(name))
            .flat_map(|(name, topic)| topic.ends.keys().map(|index| (name.clone(), *index)))
            .collect();
        let poll = poll(standby, &partitions);
        let result =
            after_silence(poll, || give_up(standby, format!("no response within {}", format::duration(SILENCE)))).await;
        if let Err(error) = result {
            give_up(standby, error.to_string());
        }
        // A poll costs about as much for each partition.
        let interval = Duration::from_millis(partitions.len() as u64).clamp(MIN_INTERVAL, MAX_INTERVAL);
        tokio::time::sleep(interval).await;
    }
}

/// Runs a future, and calls `on_silence` if it takes long.
pub(super) async fn after_silence<T>(future: impl Future<Output = T>, on_silence: impl FnOnce()) -> T {
    let mut future = std::pin::pin!(future);
    match tokio::time::timeout(SILENCE, &mut future).await {
        Ok(result) => result,
        Err(_) => {
            on_silence();
            future.await
        }
    }
}

fn give_up(standby: &Standby, cause: String) {
    standby.status.lock().source_outage = Some(cause);
    for (name, topic) in standby.topics.borrow_mut().iter_mut() {
        topic.lag.observe(None);
        publish_lag(standby, name, topic);
    }
}

pub(super) fn publish_lag(standby: &Standby, name: &str, topic: &mut Topic) {
    let lag = topic.lag.measure(topic.copied.as_ref().map(|copied| &copied.next));
    standby.report(name, |status| (status.lag_records, status.complete_until_ms) = lag);
}

async fn poll(standby: &Standby, partitions: &[At]) -> Result<(), ClientError> {
    let source = &standby.plan.template.source;
    let now = TimestampMs::now().0;
    let latest = |partitions: &[At]| partitions.iter().map(|at| (at.clone(), OffsetAt::Latest)).collect::<Vec<_>>();
    let found = source.list_offsets(latest(partitions), Isolation::ReadUncommitted).await?;
    let known_end = |(name, index): &At| standby.topic(name, |topic| topic.ends.get(index).copied());
    let has_moved = |at: &&At| found.get(*at).is_some_and(|end| end.is_ok_and(|end| Some(end.offset) != known_end(at)));
    let moved: Vec<At> = partitions.iter().filter(has_moved).cloned().collect();
    for ((name, index), stable) in source.list_offsets(latest(&moved), Isolation::ReadCommitted).await? {
        standby.topic(&name, |topic| {
            let (Ok(stable), Some(end)) = (stable, topic.ends.get_mut(&index)) else { return };
            let high_watermark = found.get(&(name.clone(), index)).and_then(|end| end.ok()).map_or(0, |end| end.offset);
            let held = topic.held_since.entry(index).or_insert((stable.offset, Some(now)));
            if held.0 != stable.offset || high_watermark <= stable.offset {
                topic.held_since.remove(&index);
            } else if held.1.take_if(|since| now - *since > HELD_WARNING_MS).is_some() {
                let omissions =
                    Omission::held_back([(&(name.clone(), index), stable.offset..high_watermark)].into_iter());
                omissions.iter().for_each(|held| standby.notify(Notice::Warning(Warning::retry(held.to_string()))));
            }
            if stable.offset != *end {
                topic.must_revalidate |= stable.offset < *end;
                *end = stable.offset;
                topic.wake.notify_one();
            }
        });
    }
    let mut high_watermarks: HashMap<&String, Option<BTreeMap<i32, i64>>> = HashMap::new();
    for ((name, index), end) in &found {
        let ends = high_watermarks.entry(name).or_insert(Some(BTreeMap::new()));
        match (end, ends) {
            (Ok(end), Some(ends)) => drop(ends.insert(*index, end.offset)),
            (_, ends) => *ends = None,
        }
    }
    for (name, topic) in standby.topics.borrow_mut().iter_mut() {
        topic.lag.observe(high_watermarks.remove(name).flatten().map(|ends| (ends, now)));
        publish_lag(standby, name, topic);
    }
    let unreachable =
        Omission::unreachable(found.iter().filter_map(|(at, end)| Some((at.clone(), Outage::from(end.err()?)))));
    standby.status.lock().source_outage = unreachable.first().map(Omission::fact);
    Ok(())
}
