//! What a plan does to each broker, what it had to assume, and why a goal stays out of reach.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use crate::balance::{Balance, Measure, Quantity};
use crate::draft::Draft;
use crate::{Broker, Goal, Move, Partition, Snapshot, Status, placement};
use logbus_model::Warning;
use logbus_model::{format, plural};

/// The number of names that a message lists.
const MAX_NAMES: usize = 5;

pub(crate) const PLAN_AGAIN: &str = "the disks are nearly at their limit, so a second plan may improve the result";

/// Moves, and their effect.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The moves, in an order that keeps the hard limits after each one, with the bytes that each copies.
    pub moves: Vec<(Move, u64)>,
    /// The effect on each broker.
    pub brokers: Vec<BrokerImpact>,
    /// The figures that the moves depend on, but that are unknown.
    pub warnings: Vec<Warning>,
    /// The goals that the plan does not reach, each with the reason.
    pub notes: Vec<String>,
    /// The partitions that would have to change, but cannot now.
    pub left_out: Vec<LeftOut>,
}

/// Partitions that a plan leaves as they are, although its goal needs them to change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LeftOut {
    /// Their names, as `topic-partition`.
    pub partitions: Vec<String>,
    /// A clause such as `no other replica is in sync`.
    pub reason: &'static str,
}

impl LeftOut {
    pub(crate) fn of(partitions: Vec<String>, reason: &'static str) -> Option<LeftOut> {
        (!partitions.is_empty()).then_some(LeftOut { partitions, reason })
    }

    /// Returns those of the partitions that have no leader.
    pub(crate) fn offline<'a>(partitions: impl Iterator<Item = &'a Partition>) -> Vec<LeftOut> {
        let names = partitions.filter(|partition| partition.leader.is_none()).map(Partition::name).collect();
        Vec::from_iter(LeftOut::of(names, "there is no leader to copy from"))
    }
}

/// The effect of a plan on one broker.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BrokerImpact {
    /// `node.id`.
    pub broker_id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// Its state.
    pub status: Status,
    /// Its load now.
    pub before: Load,
    /// Its load once the plan has run and the preferred replicas lead.
    pub after: Load,
    /// The bytes of new replicas that it sends.
    pub sends_bytes: u64,
    /// The bytes of new replicas that it receives.
    pub receives_bytes: u64,
}

/// A broker's part of the partitions in a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Load {
    /// The number of replicas.
    pub replicas: usize,
    /// The number of partitions that it leads.
    pub leaders: usize,
    /// The size of the replicas.
    pub bytes: Option<u64>,
    /// The usage of its disks together, with all other files.
    pub disk_percent: Option<f64>,
    /// The estimated traffic from producers and leaders.
    pub bytes_in_per_second: Option<f64>,
    /// The estimated traffic to consumers and followers.
    pub bytes_out_per_second: Option<f64>,
}

impl Load {
    fn add(&mut self, partition: &Partition, bytes: u64, replicas: usize, leads: bool) {
        self.replicas += 1;
        self.leaders += usize::from(leads);
        self.bytes = self.bytes.map(|sum| sum.saturating_add(bytes));
        let input = partition.bytes_in_per_second.unwrap_or(0.0);
        let output = partition.output(replicas);
        self.bytes_in_per_second = self.bytes_in_per_second.map(|sum| sum + input);
        self.bytes_out_per_second = self.bytes_out_per_second.map(|sum| sum + if leads { output } else { 0.0 });
    }
}

impl Plan {
    /// Describes moves without checking them.
    pub(crate) fn of(snapshot: &Snapshot, moves: Vec<Move>) -> Plan {
        let (sizes, mut targets) = (snapshot.copy_sizes(), vec![None; snapshot.partitions.len()]);
        let mut bytes = Vec::new();
        for m in &moves {
            let index = snapshot.partition_index(&m.topic, m.partition);
            index.into_iter().for_each(|index| targets[index] = Some(m));
            bytes.push(index.map_or(0, |index| sizes[index]).saturating_mul(m.adding().count() as u64));
        }
        let brokers = impacts(snapshot, &sizes, &targets);
        let warnings = unknowns(snapshot, &targets);
        Plan { moves: moves.into_iter().zip(bytes).collect(), brokers, warnings, ..Plan::default() }
    }

    /// Adds the moves of partitions that have no leader, and that restart empty on their new replicas.
    pub fn add_restarts(&mut self, restarts: Vec<Move>) {
        let names = BTreeSet::from_iter(restarts.iter().map(Move::name));
        self.left_out.iter_mut().for_each(|left_out| left_out.partitions.retain(|name| !names.contains(name)));
        self.left_out.retain(|left_out| !left_out.partitions.is_empty());

        for BrokerImpact { broker_id, after, .. } in &mut self.brokers {
            for m in &restarts {
                after.replicas += usize::from(m.to.contains(broker_id));
                after.replicas = after.replicas.saturating_sub(usize::from(m.from.contains(broker_id)));
                after.leaders += usize::from(m.to.first() == Some(broker_id));
            }
            if after.replicas == 0 {
                after.bytes = after.bytes.map(|_| 0);
            }
        }
        self.moves.extend(restarts.into_iter().map(|m| (m, 0)));
    }

    /// Returns the moves without their sizes.
    pub fn changes(&self) -> impl Iterator<Item = &Move> + Clone {
        self.moves.iter().map(|(m, _)| m)
    }

    /// Returns the number of replicas to copy.
    pub fn replicas(&self) -> usize {
        self.changes().map(|m| m.adding().count()).sum()
    }

    /// Returns the total bytes to copy.
    pub fn bytes(&self) -> u64 {
        self.moves.iter().fold(0, |sum, (_, bytes)| sum.saturating_add(*bytes))
    }

    /// Returns the time that the busiest broker needs at a throttle in bytes per second.
    pub fn duration(&self, throttle: u64) -> Duration {
        let most = self.brokers.iter().map(|broker| broker.sends_bytes.max(broker.receives_bytes)).max();
        Duration::from_secs(most.unwrap_or(0).div_ceil(throttle.max(1)))
    }
}

fn impacts(snapshot: &Snapshot, sizes: &[u64], targets: &[Option<&Move>]) -> Vec<BrokerImpact> {
    let is_known = |has: fn(&Partition) -> bool| snapshot.partitions.is_empty() || snapshot.partitions.iter().any(has);
    let rate = is_known(|partition| partition.bytes_in_per_second.is_some()).then_some(0.0);
    let bytes = is_known(|partition| partition.bytes().is_some()).then_some(0);
    let idle = Load { bytes, bytes_in_per_second: rate, bytes_out_per_second: rate, ..Load::default() };
    let impact = |broker: &Broker| BrokerImpact {
        broker_id: broker.id,
        rack: broker.rack.clone(),
        status: broker.status,
        before: idle,
        after: idle,
        sends_bytes: 0,
        receives_bytes: 0,
    };
    let mut impacts: Vec<BrokerImpact> = snapshot.brokers.iter().map(impact).collect();
    let mut change = |id: i32, change: &dyn Fn(&mut BrokerImpact)| {
        snapshot.broker_index(id).into_iter().for_each(|index| change(&mut impacts[index]));
    };
    for ((partition, &size), target) in snapshot.partitions.iter().zip(sizes).zip(targets) {
        let from = partition.brokers();
        let replica = |id: i32| partition.replicas.iter().find(|r| r.broker == id);
        let to = target.map_or(&from, |m| &m.to);
        let electable = to.iter().copied().find(|id| replica(*id).is_none_or(|replica| replica.is_in_sync));
        let leader = partition.leader.and(electable);
        let bytes = |id: i32| replica(id).and_then(|replica| replica.bytes).unwrap_or(size);
        for &id in &from {
            change(id, &|broker| broker.before.add(partition, bytes(id), from.len(), partition.leader == Some(id)));
        }
        for &id in to {
            change(id, &|broker| broker.after.add(partition, bytes(id), to.len(), leader == Some(id)));
            if replica(id).is_none() {
                change(id, &|broker| broker.receives_bytes = broker.receives_bytes.saturating_add(size));
                let source = partition.leader.unwrap_or(-1);
                change(source, &|broker| broker.sends_bytes = broker.sends_bytes.saturating_add(size));
            }
        }
    }
    for (BrokerImpact { before, after, .. }, Broker { disks, .. }) in impacts.iter_mut().zip(&snapshot.brokers) {
        let total: f64 = disks.iter().map(|disk| disk.total_bytes as f64).sum();
        let used: f64 = disks.iter().map(|disk| disk.used_bytes() as f64).sum();
        let growth = after.bytes.unwrap_or(0) as f64 - before.bytes.unwrap_or(0) as f64;
        let percent = |bytes: f64| (total > 0.0).then(|| (bytes / total * 100.0).max(0.0));
        (before.disk_percent, after.disk_percent) = (percent(used), percent(used + growth));
    }
    impacts
}

fn unknowns(snapshot: &Snapshot, targets: &[Option<&Move>]) -> Vec<Warning> {
    let copied = || snapshot.partitions.iter().zip(targets).filter_map(|(partition, m)| Some((partition, (*m)?)));
    let copied = || copied().filter(|(_, m)| m.adding().next().is_some());
    let without_size = names(copied().filter(|(p, _)| p.bytes().is_none()).map(|(p, _)| p.name()));
    let receivers = BTreeSet::from_iter(copied().flat_map(|(_, m)| m.adding()));
    let is_unchecked = |broker: &&Broker| broker.disks.is_empty() && receivers.contains(&broker.id);
    let without_disks = names(snapshot.brokers.iter().filter(is_unchecked).map(|broker| broker.id.to_string()));
    let warnings = [
        without_size.map(|names| format!("the size of {names} is unknown, so the largest known size is assumed")),
        without_disks.map(|names| format!("the free space of broker {names} is unknown: --disk-size sets a limit")),
    ];
    warnings.into_iter().flatten().map(Warning::observation).collect()
}

pub(crate) fn names(mut all: impl Iterator<Item = String>) -> Option<String> {
    let first = Vec::from_iter(all.by_ref().take(MAX_NAMES)).join(", ");
    match all.count() {
        0 => Some(first).filter(|first| !first.is_empty()),
        more => Some(format!("{first} and {more} more")),
    }
}

/// Returns the goals that a draft does not reach.
pub(crate) fn out_of_reach(draft: &Draft<'_>, goal: &Goal) -> Vec<String> {
    let partitions = || (0..draft.placements.len()).zip(&draft.snapshot.partitions);
    let named = |applies: &dyn Fn(usize) -> bool| names(partitions().filter(|p| applies(p.0)).map(|p| p.1.name()));
    let mut notes = Vec::new();
    if let Goal::Drain(_) = goal {
        // Nothing in the cluster shows whether an empty broker is new, or was drained a moment ago.
        let used = BTreeSet::from_iter(draft.placements.iter().flat_map(|p| &p.original).map(|slot| slot.broker));
        let filled = draft.targets.iter().filter(|broker| !used.contains(broker) && !draft.hosted[**broker].is_empty());
        let filled = names(filled.map(|broker| draft.snapshot.brokers[*broker].id.to_string()));
        notes.extend(filled.map(|ids| format!("empty brokers get replicas: {ids}; --exclude-broker keeps one empty")));
    }
    if goal.moves_freely() {
        notes.extend(draft.waits_for_space().then(|| PLAN_AGAIN.to_owned()));
        let crowded = named(&|p| draft.placements[p].is_healthy && placement::is_crowded(draft, p));
        notes.extend(crowded.map(|names| format!("replicas of {names} share a rack: the other racks lack the space")));
        let frozen = named(&|p| !draft.placements[p].is_healthy);
        notes
            .extend(frozen.map(|names| format!("not balanced, because a replica is out of sync or cordoned: {names}")));
        let brokers = || draft.targets.iter().map(|broker| &draft.snapshot.brokers[*broker]);
        let without_rack = names(brokers().filter(|broker| broker.rack.is_none()).map(|broker| broker.id.to_string()));
        let without_rack = without_rack.filter(|_| brokers().any(|broker| broker.rack.is_some()));
        notes.extend(without_rack.map(|names| format!("racks are not repaired, because broker {names} has no rack")));
    }
    let Goal::Balance { replicas, leaders, tolerance } = *goal else { return notes };
    notes.extend(
        draft
            .is_cut_short
            .then(|| "the search has reached its limit, so a second plan may improve the result".to_owned()),
    );
    let unmeasured = named(&|p| draft.snapshot.partitions[p].bytes_in_per_second.is_none());
    notes.extend(unmeasured.map(|names| format!("the traffic of {names} is unknown, and is not balanced")));
    if leaders && partitions().any(|(_, p)| p.readers.is_none() && p.bytes_in_per_second > Some(0.0)) {
        notes.push("the consumer groups could not be read, so their traffic is not balanced".to_owned());
    }
    let of_replicas = replicas.then(|| Balance::of_replicas(draft, goal));
    for balance in of_replicas.into_iter().chain(leaders.then(|| Balance::of_leaders(draft, tolerance))) {
        notes.extend(balance.measures.iter().filter_map(|measure| imbalance(draft, &balance, measure)));
    }
    notes
}

/// Describes the broker that is furthest outside the tolerance. Counts are only a means to balance, and are left out.
fn imbalance(draft: &Draft<'_>, balance: &Balance, measure: &Measure) -> Option<String> {
    let distance = |broker: &usize| measure.excess(*broker).abs();
    let broker = draft.targets.iter().copied().max_by(|a, b| distance(a).total_cmp(&distance(b)))?;
    let gauge = (distance(&broker) > 0.0).then_some(measure.gauges[broker])?;
    let id = draft.snapshot.brokers[broker].id;
    let what = match measure.quantity {
        Quantity::Overflow => {
            return Some(format!("broker {id} stays above the disk limit of {}%", draft.disk_percent));
        }
        Quantity::Disk => "disk usage",
        Quantity::Input => "input",
        Quantity::Output => "output",
        _ => return None,
    };
    let percent = (gauge.load - gauge.share) / gauge.share * 100.0;
    let side = if percent > 0.0 { "above" } else { "below" };
    let reason = reason(draft, balance, measure, broker);
    Some(format!("the {what} of broker {id} stays {:.0}% {side} the mean: {reason}", percent.abs()))
}

fn reason(draft: &Draft<'_>, balance: &Balance, measure: &Measure, broker: usize) -> String {
    let amount = |p: usize| balance.item(p, draft.placements[p].bytes).amount(measure.quantity);
    let largest = (0..draft.placements.len()).max_by(|a, b| amount(*a).total_cmp(&amount(*b))).unwrap_or(0);
    let partition = &draft.snapshot.partitions[largest];
    let gauge = measure.gauges[broker];
    let rack = draft.racks.neighbors(broker);
    let is_like_rack = rack.iter().all(|other| measure.excess(*other) * measure.excess(broker) > 0.0);
    let size = |broker: usize| draft.snapshot.brokers[broker].disks.iter().map(|d| d.total_bytes as f64).sum::<f64>();
    let is_full = |broker: &usize| draft.space.roomiest(*broker).1 < size(*broker) / 50.0;
    let is_short = |broker: &usize| measure.gauges[*broker].load < measure.gauges[*broker].share;
    let has_other_size = |other: &usize| (size(*other) - size(broker)).abs() > size(broker) / 10.0;
    let times = amount(largest) / gauge.share;
    match (measure.quantity, &draft.snapshot.brokers[broker].rack) {
        _ if times > 1.0 => format!("{} alone is {times:.1} times a broker's share", partition.name()),
        (Quantity::Output, _) if draft.hosted[broker].is_empty() => "it has no replicas".to_owned(),
        (Quantity::Output, _) => "no other choice among the in-sync replicas helps".to_owned(),
        _ if draft.targets.iter().filter(|b| is_short(b)).all(is_full) => {
            "the emptier brokers lack the space".to_owned()
        }
        (Quantity::Input, _) if draft.targets.iter().any(has_other_size) => {
            "the disks differ in size, and disk usage comes first".to_owned()
        }
        (_, Some(name)) if is_like_rack && times < 0.25 => {
            format!("replicas are spread over the racks, and rack {name} has {}", plural(rack.len(), "broker"))
        }
        (Quantity::Input, _) => format!("partitions of up to {} cannot be split", format::byte_rate(amount(largest))),
        _ => format!("partitions of up to {} cannot be split", format::size(amount(largest) as u64)),
    }
}
