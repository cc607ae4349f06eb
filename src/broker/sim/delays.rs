//! The delays that brokers report with their heartbeats. They come from the current faults, not from measurements.

use super::message::broker_id;
use super::network::Link;
use super::time::{DEMOTION_SPEEDUP, MS, Micros, REQUEST_TIMEOUT};
use super::world::World;
use logbus_model::Uuid;
use logbus_wire::messages::replica_log_info::{Delay, DelayReport, DirDelay, PeerDelay};

/// Returns a broker's report on its disk and on the other brokers.
pub(super) fn report(world: &mut World, broker: usize) -> DelayReport {
    let now = world.now;
    let disk = world.machines[broker].disk_delay(world.plan.disk, now);
    let dirs = vec![DirDelay { directory_id: Uuid::ZERO, delay: scaled(disk), is_hung: false }];

    let mut peers = Vec::new();
    for peer in (0..world.brokers.len()).filter(|peer| *peer != broker) {
        let pause = world.machines[peer].paused_until.saturating_sub(now);
        let request = link_delay(world.network.link(broker, peer), now);
        let response = link_delay(world.network.link(peer, broker), now);
        peers.push(PeerDelay { broker_id: broker_id(peer).get(), delay: scaled(pause + request + response) });
    }
    DelayReport { bytes_per_second: 0, dirs, peers }
}

/// Returns how much longer than usual a message takes. Each percent of loss costs a millisecond of retransmissions.
fn link_delay(link: &Link, now: Micros) -> Micros {
    if link.cut {
        return REQUEST_TIMEOUT;
    }
    link.slow + link.clogged_until.saturating_sub(now) + Micros::from(link.loss) * MS
}

fn scaled(delay: Micros) -> Delay {
    let ms = (delay / MS) as i32 * DEMOTION_SPEEDUP as i32;
    Delay { lasting_ms: ms, longest_ms: ms }
}
