//! The broker load and the clients, which are polled only while a view shows them. They are not recorded.

use std::time::Duration;

use super::poller::now_ms;
use super::snapshot::ClusterSnapshot;
use logbus_client::shortfall::Partial;
use logbus_ops::load::{BrokerLoads, Clients, Filter, LoadSource};

/// Minimum time between polls. Brokers update their figures once per second.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between polls that failed, or that query every partition for an estimate.
const SLOW_INTERVAL: Duration = Duration::from_secs(5);
/// A result is no longer shown once it is older than this and two intervals.
const MAX_AGE_MS: i64 = 20_000;

/// The data that a view needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadPart {
    /// The traffic and latency of the brokers.
    Brokers,
    /// The clients.
    Clients,
}

/// The result of a poll. An error is one line.
#[derive(Clone, Debug)]
pub enum LoadResult {
    /// The result for [`LoadPart::Brokers`].
    Brokers(Result<Partial<BrokerLoads>, String>),
    /// The result for [`LoadPart::Clients`].
    Clients(Result<Partial<Clients>, String>),
}

/// The last results, with their times.
#[derive(Clone, Debug, Default)]
pub(super) struct LoadState {
    brokers: Option<(i64, Result<Partial<BrokerLoads>, String>)>,
    clients: Option<(i64, Result<Partial<Clients>, String>)>,
}

/// Polls a part once.
pub async fn poll(source: &LoadSource, part: LoadPart) -> LoadResult {
    match part {
        LoadPart::Brokers => LoadResult::Brokers(source.brokers(None).await.map_err(|error| error.to_string())),
        LoadPart::Clients => {
            LoadResult::Clients(source.clients(&Filter::default()).await.map_err(|error| error.to_string()))
        }
    }
}

/// Polls a part repeatedly, until `on_result` returns false.
pub async fn poll_forever(
    source: LoadSource,
    part: LoadPart,
    interval: Duration,
    mut on_result: impl FnMut(LoadResult, i64) -> bool,
) {
    loop {
        let result = poll(&source, part).await;
        let is_cheap = match &result {
            LoadResult::Brokers(loads) => {
                loads.as_ref().is_ok_and(|loads| !loads.value().brokers.iter().any(|b| b.is_estimated))
            }
            LoadResult::Clients(clients) => clients.as_ref().is_ok_and(|clients| clients.value().is_measured),
        };
        if !on_result(result, now_ms()) {
            return;
        }
        tokio::time::sleep(interval.max(if is_cheap { MIN_INTERVAL } else { SLOW_INTERVAL })).await;
    }
}

impl ClusterSnapshot {
    /// Applies the result of a poll that ended at `at`.
    pub fn take_load(&mut self, result: LoadResult, at: i64) {
        match result {
            LoadResult::Brokers(loads) => self.history.load.brokers = Some((at, loads)),
            LoadResult::Clients(clients) => self.history.load.clients = Some((at, clients)),
        }
    }

    /// Returns the load of the brokers, unless it has not been polled recently.
    pub fn broker_loads(&self) -> Option<&Result<Partial<BrokerLoads>, String>> {
        self.if_recent(self.history.load.brokers.as_ref())
    }

    /// Returns the clients, unless they have not been polled recently.
    pub fn clients(&self) -> Option<&Result<Partial<Clients>, String>> {
        self.if_recent(self.history.load.clients.as_ref())
    }

    fn if_recent<'a, T>(&self, polled: Option<&'a (i64, T)>) -> Option<&'a T> {
        let max_age = MAX_AGE_MS + 2 * self.interval.as_millis() as i64;
        polled.filter(|(at, _)| self.now - at <= max_age).map(|(_, result)| result)
    }
}
