//! Follows subjects, versions and compatibility levels, so that producers find their schemas after a failover.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use super::{Notice, PAUSE_FACTOR, Standby};
use crate::{Result, with_hint};
use logbus_model::CollectRows;

pub(super) async fn run(standby: &Standby) -> Infallible {
    if standby.plan.options.schemas.is_none() {
        match std::future::pending::<Infallible>().await {}
    }
    let mut took = Duration::ZERO;
    loop {
        tokio::time::sleep(standby.interval.max(took * PAUSE_FACTOR)).await;
        let (started, before) = (Instant::now(), standby.status.lock().failed_subjects.clone());
        let result = sync(standby).await;
        took = if result.is_ok() { started.elapsed() } else { Duration::ZERO };
        let failed = match result {
            Ok(failed) => failed,
            // The polls and the rounds report the outage of a cluster.
            Err(error) if error.is_retriable() && standby.status.lock().outage().is_some() => continue,
            Err(error) => {
                let message = format!("cannot follow the subjects: {}", with_hint(&error));
                before.clone().into_iter().chain([(String::new(), message)]).to_map()
            }
        };
        let new = failed.iter().filter(|(name, message)| before.get(*name) != Some(message));
        new.for_each(|(_, message)| standby.notify(Notice::Shortfall(message.clone())));
        standby.status.lock().failed_subjects = failed;
    }
}

async fn sync(standby: &Standby) -> Result<BTreeMap<String, String>> {
    if !standby.may_write().await? {
        return std::future::pending().await;
    }
    let topics = Vec::from_iter(standby.topics.borrow().keys().cloned());
    standby.plan.sync_subjects((standby.plan.from != "*").then_some(&topics[..])).await
}
