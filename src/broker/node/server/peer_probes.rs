//! Measures how long other brokers take to respond, which shows a paused process or a bad link.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::sleep;

use crate::runtime::broker::Broker;
use logbus_client::api_versions_request;
use logbus_model::BrokerId;
use logbus_state::metadata::MetadataImage;
use logbus_state::node_health::{DelayWindow, UsualRoundTrip};
use logbus_tasks::JoinHandle;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::replica_log_info::PeerDelay;

/// The number of brokers that each one probes.
const PEERS: usize = 4;
/// The pause between two probes while records arrive. It takes that many to notice lost packets within seconds.
const BUSY_INTERVAL: Duration = Duration::from_millis(100);
/// The pause on an idle broker, and after an error.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// What the task of a probe shares with its owner.
#[derive(Debug, Default)]
struct Measurement {
    is_busy: bool,
    usual: UsualRoundTrip,
    sent_at: Option<Instant>,
    /// The longest round trip since the last report.
    longest: Duration,
}

struct Probe {
    task: JoinHandle<()>,
    measurement: Arc<Mutex<Measurement>>,
    window: DelayWindow,
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// The probes of one broker.
#[derive(Default)]
pub(super) struct PeerProbes {
    /// By broker and broker epoch, so that a restarted broker does not inherit its delays.
    probes: BTreeMap<(BrokerId, i64), Probe>,
}

impl PeerProbes {
    /// Ends a second, and returns the recent delays of each probed broker.
    pub(super) fn tick(&mut self, broker: &Arc<Broker>, is_busy: bool) -> Vec<PeerDelay> {
        let peers = peers_of(&broker.metadata.peek(), broker.id);
        self.probes.retain(|peer, _| peers.contains(peer));

        let report = |(id, epoch): (BrokerId, i64)| {
            let probe = self.probes.entry((id, epoch)).or_insert_with(|| Probe::start(broker, id));
            let mut measurement = probe.measurement.lock();
            measurement.is_busy = is_busy;

            let waiting = measurement.sent_at.map_or(Duration::ZERO, |at| at.elapsed());
            let longest = std::mem::take(&mut measurement.longest).max(waiting);
            probe.window.push(measurement.usual.excess(longest));
            PeerDelay { broker_id: id.get(), delay: probe.window.delay() }
        };
        peers.into_iter().map(report).collect()
    }
}

impl Probe {
    fn start(broker: &Arc<Broker>, id: BrokerId) -> Probe {
        let measurement = Arc::default();
        let task = logbus_tasks::spawn(run(Arc::clone(broker), id, Arc::clone(&measurement)));
        Probe { task, measurement, window: DelayWindow::default() }
    }
}

async fn run(broker: Arc<Broker>, id: BrokerId, measurement: Arc<Mutex<Measurement>>) {
    let request = api_versions_request();
    loop {
        // Connecting takes many round trips and a name lookup, which say little about the broker.
        let Ok(connection) = broker.peers.connection(id, ApiKey::ApiVersions).await else {
            sleep(IDLE_INTERVAL).await;
            continue;
        };

        let sent_at = Instant::now();
        measurement.lock().sent_at = Some(sent_at);
        let has_response = connection.send(&request).await.is_ok();

        let pause = {
            let mut measurement = measurement.lock();
            measurement.sent_at = None;
            measurement.longest = measurement.longest.max(sent_at.elapsed());
            if has_response {
                measurement.usual.record(sent_at.elapsed());
            }
            if has_response && measurement.is_busy { BUSY_INTERVAL } else { IDLE_INTERVAL }
        };
        sleep(pause).await;
    }
}

/// Returns the active brokers that follow this one in a ring, so that each has the same number of observers. The racks
/// alternate, so that a sick one does not provide most observers of a healthy broker.
fn peers_of(image: &MetadataImage, me: BrokerId) -> Vec<(BrokerId, i64)> {
    let mut rack_sizes = BTreeMap::new();
    let mut ring = Vec::new();
    for broker in image.brokers().filter(|broker| broker.is_active()) {
        let rank = rack_sizes.entry(&broker.rack).or_insert(0);
        ring.push((*rank, &broker.rack, broker.id, broker.epoch));
        *rank += 1;
    }
    ring.sort_unstable();

    let Some(position) = ring.iter().position(|(_, _, id, _)| *id == me) else { return Vec::new() };
    ring[position + 1..].iter().chain(&ring[..position]).take(PEERS).map(|(.., id, epoch)| (*id, *epoch)).collect()
}
