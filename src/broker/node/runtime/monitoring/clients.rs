//! The client table: which clients use this broker, and how much.
//!
//! A request touches only the [`Meter`] of its own connection. Once per second, and when a connection closes, the
//! meter's counts move to the shared `table`, which is bounded. `api/load` reports it.
//!
//! This module and `meter` depend on each other, because a meter hands in its last counts when it is dropped.

mod latency;
mod meter;
mod table;
mod window;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

use self::latency::Latencies;
pub(crate) use self::meter::Meter;
pub(crate) use self::table::{ClientKey, Software};
use self::table::{ClientTable, TICK};
pub(super) use self::table::{MAX_NAME_BYTES, truncated};
use super::metrics::Metrics;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::describe_load::Load;

/// Number of connections that are sampled before other tasks get their turn.
const SAMPLES_PER_TURN: usize = 256;

/// The clients of a broker.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    next_id: AtomicU64,
    /// The meters of the open connections.
    open: Mutex<HashMap<u64, Weak<Meter>>>,
    table: Mutex<ClientTable>,
    latencies: Mutex<Latencies>,
}

impl Clients {
    /// Starts to attribute a meter's counts to a client, including those that it already has.
    pub(crate) fn register(self: &Arc<Clients>, meter: &Arc<Meter>, key: ClientKey) {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        if meter.attach(Arc::clone(self), id, key) {
            self.open.lock().insert(id, Arc::downgrade(meter));
        }
    }

    /// Returns the broker's load, and optionally its clients.
    pub(crate) fn describe(&self, include_clients: bool) -> Load {
        let mut load = self.table.lock().describe(include_clients);
        self.latencies.lock().describe(&mut load);
        load
    }

    /// Moves the counts of all open connections to the table.
    async fn sample(&self) {
        let meters: Vec<Weak<Meter>> = self.open.lock().values().cloned().collect();
        for turn in meters.chunks(SAMPLES_PER_TURN) {
            // A meter locks the table when it is dropped, so the lock must not span this loop.
            for meter in turn.iter().filter_map(Weak::upgrade) {
                if let Some(key) = meter.key() {
                    let sample = meter.take_sample(true);
                    self.table.lock().record(key, sample);
                }
            }
            tokio::task::yield_now().await;
        }
    }
}

/// Updates the client table and the recent latencies once per second, until the broker is dropped.
pub(crate) async fn run(metrics: Weak<Metrics>) {
    let mut started = Instant::now();
    let mut ticks = interval_at(started + TICK, TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let Some(metrics) = metrics.upgrade() else { return };
        let clients = &metrics.clients;
        let now = Instant::now();
        let elapsed: Duration = now - std::mem::replace(&mut started, now);
        clients.sample().await;
        clients.table.lock().end_tick(elapsed);
        let produce = metrics.times(ApiKey::Produce).total;
        let fetch = metrics.times(ApiKey::Fetch).local;
        clients.latencies.lock().push(produce, fetch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::security::origin::Origin;

    fn connect(clients: &Arc<Clients>) -> Arc<Meter> {
        let meter = Arc::new(Meter::of_new_connection());
        meter.count_request(100);
        clients.register(&meter, ClientKey::new(&Origin::anonymous(), &Software::default()));
        meter
    }

    #[tokio::test]
    async fn open_and_closed_connections_of_a_client_add_up_and_closed_ones_are_forgotten() {
        let clients = Arc::<Clients>::default();
        let open = connect(&clients);
        (0..9).for_each(|_| drop(connect(&clients)));
        for _ in 0..2 {
            clients.sample().await;
            clients.table.lock().end_tick(TICK);
        }
        let load = clients.describe(true);
        let [client] = &load.clients[..] else { panic!("{load:?}") };
        assert_eq!((client.connections, client.total.connects, client.recent.bytes_in), (1, 10, 1_000));
        drop(open);
        assert!(clients.open.lock().is_empty());
    }
}
