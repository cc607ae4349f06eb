//! The size, speed and configs of a simulated cluster.

use super::bug::Bug;
use super::controller::TopicPlan;
use super::message::Topology;
use super::rng::Rng;
use super::time::{MS, Micros};
use logbus_tiering::Rules;

/// The parameters of a world.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub topology: Topology,
    pub topic: TopicPlan,
    /// The topic's rules for tiered storage, which is disabled by default.
    pub tiering: Rules,
    pub producers: usize,
    pub busy: u32,
    pub delay: (Micros, Micros),
    pub disk: Micros,
    pub bug: Bug,
    /// Prints every event to stderr.
    pub trace: bool,
}

impl Plan {
    /// Draws a random plan: three to five brokers, with combined or dedicated controllers.
    pub(super) fn draw(rng: &mut Rng, bug: Bug, trace: bool) -> Plan {
        let brokers = *rng.pick(&[3, 3, 3, 4, 5]).unwrap_or(&3);
        let producers = rng.between(1, 4) as usize;
        let consumers = 2;
        let topology = Topology {
            brokers,
            log_dirs: 1,
            controllers: 3,
            combined: rng.chance(70),
            clients: producers + consumers + 1,
        };
        let topic =
            TopicPlan { partitions: rng.between(1, 4) as usize, replication: 3, min_insync: 2, is_synced: false };
        let slowest = *rng.pick(&[1, 3, 10, 30]).unwrap_or(&3) * MS;
        let busy = rng.between(15, 60) as u32;
        let disk = rng.between(300, 5000);
        Plan { topology, topic, tiering: Rules::default(), producers, busy, delay: (100, slowest), disk, bug, trace }
    }
}
