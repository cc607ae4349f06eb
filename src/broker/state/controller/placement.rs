//! Replica placement for new partitions (Kafka's `StripedReplicaPlacer`).
//!
//! Replicas go round-robin over racks, and over the brokers in each rack, from random offsets that advance with every
//! partition. Unfenced brokers are used before fenced ones, and the first replica (the leader) is always unfenced.

use super::decision::Refusal;
use crate::metadata::Replicas;
use logbus_model::{BrokerId, ErrorCode, SortRows as _};

/// A broker that replicas may be placed on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UsableBroker {
    /// Broker ID.
    pub id: BrokerId,
    /// Rack, if configured.
    pub rack: Option<String>,
    /// Whether the broker is fenced.
    pub fenced: bool,
}

/// A small PRNG (xorshift64*). Placement needs an even, reproducible distribution, not cryptographic strength.
#[derive(Clone, Debug)]
struct Rng(u64);

impl Rng {
    fn below(&mut self, n: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let mixed = self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 32;
        (mixed as usize) % n.max(1)
    }

    fn shuffle<T>(&mut self, items: &mut [T]) {
        for i in (1..items.len()).rev() {
            items.swap(i, self.below(i + 1));
        }
    }
}

/// Returns a seed for each topic of a request. With the same seed, all topics would start on the same broker.
pub(super) fn topic_seeds(seed: u64) -> impl Iterator<Item = u64> {
    // Knuth's MMIX generator, whose sequence is unrelated to the one that a placer derives from its seed.
    let next = |seed: &u64| Some(seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407));
    std::iter::successors(Some(seed), next)
}

/// Round-robin list of brokers. Each round starts one position later.
#[derive(Clone, Debug, Default)]
struct BrokerList {
    brokers: Vec<BrokerId>,
    taken: usize,
    start: usize,
    round: usize,
}

impl BrokerList {
    fn next(&mut self, round: usize) -> Option<BrokerId> {
        if self.brokers.is_empty() {
            return None;
        }
        if self.round != round {
            self.round = round;
            self.taken = 0;
            self.start = (self.start + 1) % self.brokers.len();
        }
        if self.taken == self.brokers.len() {
            return None;
        }
        let broker = self.brokers[(self.taken + self.start) % self.brokers.len()];
        self.taken += 1;
        Some(broker)
    }
}

#[derive(Clone, Debug, Default)]
struct Rack {
    name: Option<String>,
    unfenced: BrokerList,
    fenced: BrokerList,
}

/// Places the partitions of one topic.
#[derive(Clone, Debug)]
pub(crate) struct Placer {
    rng: Rng,
    racks: Vec<Rack>,
    total: usize,
    unfenced: usize,
    round: usize,
    start: usize,
}

impl Placer {
    /// Creates a placer for these brokers. Any seed gives an equally good placement.
    pub fn new(brokers: impl IntoIterator<Item = UsableBroker>, seed: u64) -> Placer {
        let mut rng = Rng(seed | 1);
        let mut racks: Vec<Rack> = Vec::new();
        let mut total = 0;
        let mut unfenced = 0;
        for broker in brokers {
            let at = racks.iter().position(|rack| rack.name == broker.rack).unwrap_or_else(|| {
                racks.push(Rack { name: broker.rack.clone(), ..Rack::default() });
                racks.len() - 1
            });
            let ring = if broker.fenced { &mut racks[at].fenced } else { &mut racks[at].unfenced };
            ring.brokers.push(broker.id);
            total += 1;
            unfenced += usize::from(!broker.fenced);
        }
        racks.sort_rows_by(|a, b| a.name.cmp(&b.name));
        for ring in racks.iter_mut().flat_map(|rack| [&mut rack.fenced, &mut rack.unfenced]) {
            ring.brokers.sort();
            ring.start = rng.below(ring.brokers.len());
        }
        let start = rng.below(racks.len());
        Placer { rng, racks, total, unfenced, round: 0, start }
    }

    /// Returns the highest replication factor that it can place.
    pub const fn broker_count(&self) -> usize {
        self.total
    }

    /// Returns the replicas of the next partition.
    ///
    /// # Errors
    /// `INVALID_REPLICATION_FACTOR`, with Kafka's message, if there are too few brokers.
    pub fn place(&mut self, replication_factor: i16) -> Result<Replicas, Refusal> {
        let refuse = |text: String| Err(Refusal::new(ErrorCode::InvalidReplicationFactor, text));
        let wanted = match usize::try_from(replication_factor) {
            Ok(n) if n > 0 => n,
            _ => {
                return refuse(format!(
                    "Invalid replication factor {replication_factor}: the replication factor must be positive."
                ));
            }
        };
        if self.unfenced == 0 {
            return refuse("All brokers are currently fenced.".to_owned());
        }
        if wanted > self.total {
            return refuse(format!(
                "The target replication factor of {wanted} cannot be reached because only {} broker(s) are registered or \
                 some brokers have all their log directories cordoned.",
                self.total
            ));
        }
        Ok(self.stripe(wanted))
    }

    fn stripe(&mut self, wanted: usize) -> Replicas {
        // Reshuffle once every unfenced broker has been a leader, so that assignments do not repeat.
        if self.round == self.unfenced && self.unfenced > 1 {
            self.rng.shuffle(&mut self.racks);
            for rack in &mut self.racks {
                self.rng.shuffle(&mut rack.unfenced.brokers);
                self.rng.shuffle(&mut rack.fenced.brokers);
            }
            self.round = 0;
        }
        let racks = self.racks.len();
        self.start %= racks;
        let round = self.round;
        let mut replicas = Replicas::new();
        let mut leader_rack = None;
        for step in 0..racks {
            let at = (self.start + step) % racks;
            if let Some(broker) = self.racks[at].unfenced.next(round) {
                replicas.push(broker);
                leader_rack = Some(at);
                break;
            }
        }
        // Skip the leader's rack on the first pass, because it already has a replica.
        let mut skip_rack = leader_rack;
        let mut at = self.start;
        while replicas.len() < wanted {
            if skip_rack == Some(at) {
                skip_rack = None;
            } else {
                let rack = &mut self.racks[at];
                if let Some(broker) = rack.unfenced.next(round).or_else(|| rack.fenced.next(round)) {
                    replicas.push(broker);
                }
            }
            at = (at + 1) % racks;
        }
        self.round += 1;
        self.start += 1;
        replicas
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn broker(id: i32, rack: Option<&str>, fenced: bool) -> UsableBroker {
        UsableBroker { id: BrokerId(id), rack: rack.map(str::to_owned), fenced }
    }

    #[test]
    fn errors_use_kafkas_messages() {
        let mut one = Placer::new([broker(1, None, false)], 7);
        assert_eq!(
            one.place(3).unwrap_err().text(),
            "The target replication factor of 3 cannot be reached because only 1 broker(s) are registered or \
                 some brokers have all their log directories cordoned."
        );
        let mut fenced = Placer::new([broker(1, None, true)], 7);
        assert_eq!(fenced.place(1).unwrap_err().text(), "All brokers are currently fenced.");
        assert_eq!(one.place(1).unwrap().as_slice(), [BrokerId(1)]);
    }

    #[test]
    fn spreads_replicas_over_racks() {
        let brokers = (0..9).map(|id| broker(id, Some(["a", "b", "c"][id as usize % 3]), false));
        let mut placer = Placer::new(brokers, 99);
        for _ in 0..30 {
            let mut racks: Vec<i32> = placer.place(3).unwrap().iter().map(|id| id.get() % 3).collect();
            racks.sort();
            assert_eq!(racks, [0, 1, 2]);
        }
    }

    proptest! {
        #[test]
        fn replicas_are_distinct_and_leaders_are_unfenced(
            brokers in prop::collection::vec((0u8..3, any::<bool>()), 1..12),
            factor in 1i16..5,
            seed in any::<u64>(),
        ) {
            let brokers: Vec<UsableBroker> = brokers
                .iter()
                .enumerate()
                .map(|(id, (rack, fenced))| broker(id as i32, Some(["a", "b", "c"][*rack as usize]), *fenced))
                .collect();
            let unfenced = brokers.iter().filter(|b| !b.fenced).count();
            let mut placer = Placer::new(brokers.clone(), seed);
            let mut leads: BTreeMap<BrokerId, usize> = BTreeMap::new();
            for _ in 0..unfenced * 4 {
                match placer.place(factor) {
                    Ok(replicas) => {
                        let mut sorted = replicas.to_vec();
                        sorted.sort();
                        sorted.dedup();
                        prop_assert_eq!(sorted.len(), factor as usize);
                        prop_assert!(brokers.iter().any(|b| b.id == replicas[0] && !b.fenced));
                        *leads.entry(replicas[0]).or_default() += 1;
                    }
                    Err(_) => prop_assert!(factor as usize > brokers.len()),
                }
            }
        }
    }
}
