//! Fetches what logbus brokers measure, and then the evidence that can explain a delay.

use std::collections::BTreeMap;

use super::{Unread, followers, responding_brokers};
use logbus_client::Cluster;
use logbus_model::CollectRows as _;
use logbus_ops::health::Inspection;
use logbus_ops::load::{LoadSource, Measurements};
use logbus_ops::quotas::{self, Quotas};
use logbus_wire::messages::describe_load::{BlockedClient, ClientLoad, ExhaustedPool, Load};

/// With a lower median time of produce requests, no broker is slow enough to be found from its end offsets.
const SLOW_PRODUCE_MS: i64 = 100;
/// From this median on, producers wait for longer than batching, replication between regions or a busy CPU explains.
const WAITING_PRODUCE_MS: i64 = 500;
/// Shorter waits for request memory are how a busy broker slows its producers down.
pub(crate) const MAX_MEMORY_WAIT_MS: i64 = 5_000;
/// A shorter time at a quota is a burst, which is what quotas are for. The time that has yet to pass counts too.
const MIN_THROTTLED_MS: i64 = 30_000;
/// A producer is no longer throttled if its last throttle time has passed, and is older than this.
pub(crate) const MAX_THROTTLE_IDLE_MS: i64 = 10_000;

/// The load of the responding brokers.
#[derive(Debug, Default)]
pub(crate) struct Loads {
    pub(crate) measured: Measurements,
    /// The brokers that keep storing records late, each with its longest delay in milliseconds. `None` if the brokers'
    /// own measurements decide.
    pub(crate) late_followers: Option<Result<Vec<(i32, i64)>, Unread>>,
    /// The clients that write to each broker. They are fetched only if producers wait, or a disk is full.
    pub(crate) writers: BTreeMap<i32, Vec<ClientLoad>>,
    /// The quotas, if a producer is throttled and they can be read.
    pub(crate) quotas: Vec<Quotas>,
    /// The client ID of this process.
    pub(crate) own_client_id: String,
}

pub(super) async fn fetch(
    cluster: &Cluster,
    inspection: &Inspection,
    has_full_disk: bool,
    memory: &mut followers::Memory,
) -> Loads {
    let brokers = responding_brokers(&inspection.facts);
    let source = LoadSource::for_polling(cluster);
    let measured = source.measurements(&brokers, true).await;

    let late_followers = async {
        let was_late = std::mem::take(memory);
        if has_own_cause(&measured) || rules_out_slow_followers(&measured, &brokers) {
            return None;
        }
        let late = Box::pin(followers::fetch(cluster, inspection, &brokers, was_late)).await;
        memory.has_late_broker = late.as_ref().is_ok_and(|late| !late.is_empty());
        Some(late)
    };
    let writers = async {
        let wanted = measured.loads.iter().filter(|(_, load)| has_full_disk || waiting_ms(load).is_some());
        let with_clients = source.measurements_with_clients(&Vec::from_iter(wanted.map(|(id, _)| *id))).await;
        with_clients
            .loads
            .into_iter()
            .map(|(id, load)| (id, load.clients.into_iter().filter(writes).collect()))
            .to_map()
    };
    let quotas = async {
        if !blocked_clients(&measured).any(is_throttled) {
            return Vec::new();
        }
        // Without the quotas, a finding lacks only the limit and the fix.
        quotas::describe(cluster, &[], false).await.unwrap_or_default()
    };

    let (late_followers, writers, quotas) = tokio::join!(late_followers, writers, quotas);
    Loads { measured, late_followers, writers, quotas, own_client_id: cluster.config().client_id.clone() }
}

/// Returns whether a broker reports a cause of delays itself.
fn has_own_cause(measured: &Measurements) -> bool {
    let has_cause =
        |(id, load): (&i32, &Load)| !measured.delayed_dirs(*id).is_empty() || exhausted_pool(load).is_some();
    measured.loads.iter().any(has_cause) || !measured.demotions().is_empty()
}

/// A leader's time includes its wait for the followers.
fn rules_out_slow_followers(measured: &Measurements, brokers: &[i32]) -> bool {
    covers(measured, brokers) && measured.loads.values().all(|load| load.produce_p50_us / 1_000 < SLOW_PRODUCE_MS)
}

fn writes(client: &ClientLoad) -> bool {
    !client.is_replication && client.topics.iter().any(|topic| topic.recent_bytes_in > 0)
}

/// Returns whether all these brokers report their slow writes.
pub(crate) fn covers(measured: &Measurements, brokers: &[i32]) -> bool {
    let reports = |broker: &i32| measured.loads.get(broker).is_some_and(|load| load.slow_dirs.is_some());
    !brokers.is_empty() && brokers.iter().all(reports)
}

/// Returns the median time of a broker's produce requests, if it is long enough to be a problem.
pub(crate) fn waiting_ms(load: &Load) -> Option<i64> {
    Some(load.produce_p50_us / 1_000).filter(|ms| *ms >= WAITING_PRODUCE_MS)
}

/// Returns the pool of request memory for which a request has been waiting longest, if that is too long.
pub(crate) fn exhausted_pool(load: &Load) -> Option<&ExhaustedPool> {
    load.exhausted_pools.iter().filter(|pool| pool.wait_ms >= MAX_MEMORY_WAIT_MS).max_by_key(|pool| pool.wait_ms)
}

pub(crate) fn blocked_clients(measured: &Measurements) -> impl Iterator<Item = &BlockedClient> {
    measured.loads.values().flat_map(|load| load.blocked_clients.iter().flatten())
}

/// Returns whether a producer spends most of its time waiting for a quota.
pub(crate) const fn is_throttled(client: &BlockedClient) -> bool {
    let duration_ms = client.age_ms + client.remaining_ms;
    let is_current = client.remaining_ms > 0 || client.idle_ms <= MAX_THROTTLE_IDLE_MS;
    !client.quota.is_empty() && is_current && duration_ms >= MIN_THROTTLED_MS && client.throttled_ms * 2 >= duration_ms
}
