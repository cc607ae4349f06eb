//! The simulated network. Each ordered pair of machines has a link that can delay, drop or duplicate messages, be
//! partitioned, or be clogged, which holds all messages and then releases them at once.

use super::rng::Rng;
use super::time::{MS, Micros};

/// The index of a machine, which is a cluster node or a client.
pub type Machine = usize;

/// The delivery semantics of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// Delivered in order and at most once. The sender has one message in flight.
    Connection,
    /// Several in flight on one connection. After one is lost, all later ones are lost until the sender reconnects. A
    /// proxy may deliver one twice.
    Pipelined,
    /// Delivered independently, so it can be reordered and duplicated.
    Single,
}

/// One direction between two machines.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Link {
    /// Whether all messages are dropped.
    pub cut: bool,
    /// Messages lost, in percent.
    pub loss: u32,
    /// Percentage of messages that arrive again later. Applies only to those that a proxy could repeat.
    pub copies: u32,
    /// Added to each delay.
    pub slow: Micros,
    /// Everything sent before this time arrives after it.
    pub clogged_until: Micros,
    /// Arrival time of the last ordered message, because a connection does not reorder.
    last: Micros,
    /// Whether a pipelined message was lost.
    broken: bool,
    /// The receiver's generation for pipelined messages.
    generation: Option<u32>,
}

/// Message counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkCounts {
    /// Sent.
    pub sent: u64,
    /// Dropped by a network partition.
    pub cut: u64,
    /// Dropped at random.
    pub lost: u64,
    /// Delivered twice.
    pub copied: u64,
    /// Held back by a clog.
    pub held: u64,
    /// Slowed down.
    pub slowed: u64,
}

/// The zero, one or two arrival times of a message.
pub(crate) type Arrivals = [Option<Micros>; 2];

/// All links.
#[derive(Clone, Debug)]
pub struct Network {
    machines: usize,
    links: Vec<Link>,
    /// Range of the normal delay.
    delay: (Micros, Micros),
    /// Message counters.
    pub counts: NetworkCounts,
}

impl Network {
    /// Creates a network without faults.
    pub(crate) fn new(machines: usize, delay: (Micros, Micros)) -> Network {
        Network { machines, links: vec![Link::default(); machines * machines], delay, counts: NetworkCounts::default() }
    }

    /// Returns the link from one machine to another.
    pub(crate) fn link(&mut self, from: Machine, to: Machine) -> &mut Link {
        &mut self.links[from * self.machines + to]
    }

    /// Ends every fault.
    pub(crate) fn heal(&mut self) {
        for link in &mut self.links {
            *link = Link { last: link.last, broken: link.broken, generation: link.generation, ..Link::default() };
        }
    }

    /// Reopens the connection for pipelined messages.
    pub(crate) fn reconnect(&mut self, from: Machine, to: Machine) {
        let link = self.link(from, to);
        (link.broken, link.generation) = (false, None);
    }

    /// Sends a message to the given generation of a receiver, and returns its arrival times.
    pub(crate) fn send(
        &mut self,
        (from, to): (Machine, Machine),
        class: Delivery,
        generation: u32,
        now: Micros,
        rng: &mut Rng,
    ) -> Arrivals {
        self.counts.sent += 1;
        if from == to {
            return [Some(now + 10), None];
        }
        let delay = rng.between(self.delay.0, self.delay.1);
        let link = &mut self.links[from * self.machines + to];
        if class == Delivery::Pipelined {
            let same = *link.generation.get_or_insert(generation) == generation;
            if link.broken || !same {
                link.broken = true;
                return [None, None];
            }
        }
        if link.cut {
            self.counts.cut += 1;
            link.broken |= class == Delivery::Pipelined;
            return [None, None];
        }
        if link.loss > 0 && rng.chance(link.loss) {
            self.counts.lost += 1;
            link.broken |= class == Delivery::Pipelined;
            return [None, None];
        }
        let mut at = now + delay + link.slow;
        if link.slow > 0 {
            self.counts.slowed += 1;
        }
        if link.clogged_until > at {
            self.counts.held += 1;
            at = link.clogged_until + delay;
        }
        if class != Delivery::Single {
            at = at.max(link.last + 1);
            link.last = at;
        }
        let copy = class != Delivery::Connection && link.copies > 0 && rng.chance(link.copies);
        self.counts.copied += u64::from(copy);
        // Most duplicates arrive slightly late, and some very late.
        let late = if rng.chance(30) { 20_000 * MS } else { 3000 * MS };
        [Some(at), copy.then(|| at + rng.between(MS, late))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_blocks_one_direction_until_healed() {
        let mut network = Network::new(2, (100, 200));
        let mut rng = Rng::new(1);
        network.link(0, 1).cut = true;
        assert_eq!(network.send((0, 1), Delivery::Connection, 0, 0, &mut rng), [None, None]);
        assert!(network.send((1, 0), Delivery::Connection, 0, 0, &mut rng)[0].is_some());
        network.heal();
        assert!(network.send((0, 1), Delivery::Connection, 0, 0, &mut rng)[0].is_some());
        assert_eq!((network.counts.sent, network.counts.cut), (3, 1));
    }

    #[test]
    fn connection_keeps_order_and_clog_delays_all_messages() {
        let mut network = Network::new(2, (100, 5000));
        let mut rng = Rng::new(1);
        network.link(0, 1).clogged_until = 9000;
        let arrivals: Vec<_> =
            (0..20).map(|at| network.send((0, 1), Delivery::Connection, 0, at * 10, &mut rng)[0].unwrap()).collect();
        assert!(arrivals.is_sorted() && arrivals[0] >= 9000);
        assert_eq!(network.counts.held, 20);
    }

    #[test]
    fn duplicates_arrive_later_and_never_on_a_connection() {
        let mut network = Network::new(2, (100, 200));
        let mut rng = Rng::new(1);
        network.link(0, 1).copies = 100;
        let [first, second] = network.send((0, 1), Delivery::Single, 0, 0, &mut rng);
        assert!(second > first);
        assert_eq!(network.send((0, 1), Delivery::Connection, 0, 0, &mut rng)[1], None);
    }

    #[test]
    fn lost_pipelined_message_blocks_the_link_until_reconnect() {
        let mut network = Network::new(2, (100, 200));
        let mut rng = Rng::new(1);
        let mut arrives = |network: &mut Network, generation| {
            network.send((0, 1), Delivery::Pipelined, generation, 0, &mut rng)[0].is_some()
        };
        assert!(arrives(&mut network, 0));
        network.link(0, 1).cut = true;
        assert!(!arrives(&mut network, 0));
        network.heal();
        assert!(!arrives(&mut network, 0));
        network.reconnect(0, 1);
        assert!(arrives(&mut network, 0));
        assert!(!arrives(&mut network, 1), "the receiver restarted");
    }
}
