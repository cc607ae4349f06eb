//! Compares the log starts. It reports the records that the source keeps, and that the destination has deleted or soon
//! will, and follows the purges of Kafka Streams.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Instant;

use super::{Health, Notice, PAUSE_FACTOR, STOP_CHECK_INTERVAL, Standby};
use crate::once::left_behind;
use crate::{Result, purged, with_hint};
use logbus_transfer::copy::{self, Copied};

pub(super) async fn run(standby: &Standby) -> Infallible {
    while standby.status.lock().topics.values().any(|topic| topic.health == Health::Starting) {
        tokio::time::sleep(STOP_CHECK_INTERVAL).await;
    }
    let mut warned = BTreeSet::new();
    loop {
        let started = Instant::now();
        let losses = match find(standby, &mut warned).await {
            Ok(losses) => Some(losses),
            // An outage brings no record back, and the polls and the rounds report it.
            Err(error) if error.is_retriable() => None,
            Err(error) => {
                Some(vec![format!("cannot compare the retention of the two clusters: {}", with_hint(&error))])
            }
        };
        let mut pause = standby.interval;
        if let Some(losses) = losses {
            let before = std::mem::replace(&mut standby.status.lock().losses, losses.clone());
            losses
                .into_iter()
                .filter(|loss| !before.contains(loss))
                .for_each(|loss| standby.notify(Notice::Shortfall(loss)));
            pause = pause.max(started.elapsed() * PAUSE_FACTOR);
        }
        tokio::time::sleep(pause).await;
    }
}

/// `warned` has the topics whose purge has failed before.
async fn find(standby: &Standby, warned: &mut BTreeSet<String>) -> Result<Vec<String>> {
    let job = &standby.plan.template;
    let names = Vec::from_iter(standby.topics.borrow().iter().map(|(from, topic)| (from.clone(), topic.to.clone())));
    let mut pairs = copy::describe_pairs(job, &names).await?;
    let copied = |from: &String| standby.topics.borrow().get(from)?.copied.clone();
    pairs.retain(|pair| pair.destination_partitions.is_some() && copied(&pair.from).is_some());
    let copies: Vec<Copied> = pairs.iter().filter_map(|pair| copied(&pair.from)).collect();
    let destination = left_behind::destination_extents(&standby.plan, &copies).await?;
    let mut losses = Vec::new();
    for (pair, copied) in pairs.iter().zip(&copies) {
        losses.extend(left_behind::losses(pair, copied, &destination).await?);
        if purged::is_purged(pair)
            && standby.may_write().await?
            && let Some(warning) = purged::follow(&standby.plan, pair, copied).await
            && warned.insert(pair.from.clone())
        {
            standby.notify(Notice::Warning(warning));
        }
    }
    Ok(losses)
}
