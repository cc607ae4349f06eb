//! The moves that do not depend on balance: those that the goal forces, and the repair of the spread over racks.

use std::cmp::Reverse;

use crate::balance::{Balance, Item, NOISE};
use crate::draft::{Draft, Slot};
use crate::{Goal, Limits, PlanError, Status};
use logbus_model::SortRows as _;

/// The number of brokers that are compared for one replica, unless none of them fits.
const CHOICES: usize = 64;

/// Gives every partition its number of replicas. The largest go first, because small ones fill the gaps.
/// Returns whether there was anything to do.
pub(crate) fn force(draft: &mut Draft<'_>, balance: &mut Balance, goal: &Goal) -> Result<bool, PlanError> {
    let preferred = if let Goal::Replace { new, .. } = goal { draft.snapshot.broker_index(*new) } else { None };
    let is_pending = |index: &usize| draft.placements[*index].slots.len() != draft.placements[*index].factor;
    let mut pending: Vec<usize> = (0..draft.placements.len()).filter(is_pending).collect();
    pending.sort_rows_by_key(|index| Reverse(draft.placements[*index].bytes));
    for &partition in &pending {
        check_enough_brokers(draft, partition)?;
    }
    for &partition in &pending {
        while draft.placements[partition].slots.len() > draft.placements[partition].factor {
            remove(draft, balance, partition, least_needed(draft, balance, partition));
        }
        while draft.placements[partition].slots.len() < draft.placements[partition].factor {
            let broker = match preferred.filter(|b| draft.is_target[*b] && !draft.hosted[*b].contains(&partition)) {
                Some(broker) if draft.fits(partition, broker, 0.0) => broker,
                Some(broker) => return Err(no_space(draft, partition, broker, false)),
                None => choose(draft, balance, partition)?,
            };
            add(draft, balance, partition, broker);
        }
    }
    Ok(!pending.is_empty())
}

pub(crate) fn add(draft: &mut Draft<'_>, balance: &mut Balance, partition: usize, broker: usize) {
    balance.add(broker, &balance.item(partition, draft.placements[partition].bytes_on(broker)));
    draft.add(partition, broker);
}

pub(crate) fn remove(draft: &mut Draft<'_>, balance: &mut Balance, partition: usize, broker: usize) {
    balance.remove(broker, &balance.item(partition, draft.placements[partition].bytes_on(broker)));
    draft.remove(partition, broker);
}

fn check_enough_brokers(draft: &Draft<'_>, partition: usize) -> Result<(), PlanError> {
    let placement = &draft.placements[partition];
    let usable = draft.targets.len() + placement.brokers().filter(|broker| !draft.is_target[*broker]).count();
    if usable >= placement.factor {
        return Ok(());
    }
    let partition = draft.snapshot.partitions[partition].name();
    Err(PlanError::TooFewBrokers { partition, wanted: placement.factor, usable })
}

/// Fails if a partition loses a rack only because a broker is away, which may be no more than a restart. A user says
/// that a broker is gone by draining or excluding it.
pub(crate) fn check_racks_of_absent_brokers(draft: &Draft<'_>, goal: &Goal, limits: &Limits) -> Result<(), PlanError> {
    let is_away = |index: &usize| {
        let broker = &draft.snapshot.brokers[*index];
        matches!(broker.status, Status::Down | Status::Unknown)
            && !goal.empties(broker)
            && !limits.excluded.contains(&broker.id)
    };
    let away = Vec::from_iter((0..draft.snapshot.brokers.len()).filter(is_away));
    if away.is_empty() || !matches!(goal, Goal::Drain(_)) {
        return Ok(());
    }
    for (placement, partition) in draft.placements.iter().zip(&draft.snapshot.partitions) {
        let before = draft.racks.crowding(&Vec::from_iter(placement.original.iter().map(|slot| slot.broker)));
        // Before Kafka 4.0, the rack of a broker that is down is unknown, and so may be the lost one.
        let helps = |broker: &&usize| draft.racks.count(placement.brokers(), **broker) == 0;
        if draft.racks.crowding(&Vec::from_iter(placement.brokers())) > before
            && let Some(broker) = away.iter().find(helps)
        {
            return Err(PlanError::RackIsDown {
                partition: partition.name(),
                broker: draft.snapshot.brokers[*broker].id,
            });
        }
    }
    Ok(())
}

/// Returns the replica to drop: one that is down or out of sync, or else one in the most crowded rack. The leader stays.
fn least_needed(draft: &Draft<'_>, balance: &Balance, partition: usize) -> usize {
    let placement = &draft.placements[partition];
    let rank = |slot: &Slot| {
        let broker = &draft.snapshot.brokers[slot.broker];
        let leads = draft.snapshot.partitions[partition].leader == Some(broker.id);
        let in_rack = draft.racks.count(placement.brokers(), slot.broker);
        let is_preferred = slot.broker == placement.original[0].broker;
        let gain = balance.gain(slot.broker, &Item::default(), &balance.item(partition, slot.bytes), false);
        ((leads, broker.status != Status::Down, slot.is_in_sync, Reverse(in_rack), is_preferred), -gain)
    };
    let ranked = placement.slots.iter().rev().map(|slot| (rank(slot), slot.broker));
    ranked.min_by(|(a, _), (b, _)| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1))).map_or(0, |(_, broker)| broker)
}

/// Returns the brokers that may get replicas, in groups. Each partition starts with another group.
fn choices<'d>(draft: &'d Draft<'_>, partition: usize) -> impl Iterator<Item = &'d [usize]> {
    let groups = draft.targets.chunks(CHOICES);
    groups.clone().cycle().skip(partition % groups.len().max(1)).take(groups.len())
}

fn gain_on(draft: &Draft<'_>, balance: &Balance, partition: usize, broker: usize) -> f64 {
    let item = balance.item(partition, draft.placements[partition].bytes_on(broker));
    balance.gain(broker, &item, &Item::default(), false)
}

/// Chooses the broker for one more replica. If none has the space, it moves other replicas away.
fn choose(draft: &mut Draft<'_>, balance: &mut Balance, partition: usize) -> Result<usize, PlanError> {
    let placement = &draft.placements[partition];
    let kept = Vec::from_iter(placement.brokers());
    let missing = placement.factor - placement.slots.len();
    let best = draft.racks.least_crowding(&kept, missing);
    let allowed = best.max(draft.racks.crowding(&Vec::from_iter(placement.original.iter().map(|slot| slot.broker))));
    let crowding = |broker: usize| draft.racks.least_crowding(&[&kept[..], &[broker]].concat(), missing - 1);
    for limit in [if draft.racks.are_known { best } else { allowed }, allowed] {
        let is_possible = |b: &&usize| !kept.contains(b) && draft.fits(partition, **b, 0.0) && crowding(**b) <= limit;
        for group in choices(draft, partition) {
            let rated = group.iter().rev().filter(is_possible).map(|b| (gain_on(draft, balance, partition, *b), *b));
            // Among equals, the broker with the fewest replicas wins.
            let fewer = |a: usize, b: usize| draft.hosted[b].len().cmp(&draft.hosted[a].len());
            if let Some((_, broker)) = rated.max_by(|a, b| a.0.total_cmp(&b.0).then(fewer(a.1, b.1))) {
                return Ok(broker);
            }
        }
    }
    let free = || draft.targets.iter().copied().filter(|broker| !kept.contains(broker));
    let mut possible: Vec<usize> = free().filter(|broker| crowding(*broker) <= allowed).collect();
    possible.sort_rows_by(|a, b| draft.space.roomiest(*b).1.total_cmp(&draft.space.roomiest(*a).1));
    let is_for_racks = free().any(|broker| draft.fits(partition, broker, 0.0));
    let error = no_space(draft, partition, possible.first().copied().unwrap_or(0), is_for_racks);
    // Replicas that are being copied anyway move at no cost, so those are tried first.
    let mut attempts = [true, false].into_iter().flat_map(|only_new| possible.iter().map(move |b| (*b, only_new)));
    let found = attempts.find(|(broker, only_new)| make_room(draft, balance, partition, *broker, *only_new));
    found.map(|(broker, _)| broker).ok_or(error)
}

/// Moves replicas off a broker until a partition fits there. If that fails, it puts them back.
fn make_room(draft: &mut Draft<'_>, balance: &mut Balance, partition: usize, broker: usize, only_new: bool) -> bool {
    let mut moved = Vec::new();
    while !draft.fits(partition, broker, 0.0) {
        let (disk, headroom) = draft.space.roomiest(broker);
        let lacking = draft.placements[partition].bytes as f64 - headroom;
        let movable = draft.hosted[broker].iter().filter_map(|&other| {
            let slot = draft.placements[other].slot(broker)?;
            let is_useful = slot.disk == disk && slot.bytes > 0 && (slot.is_new || !only_new && draft.reuses_space());
            is_useful.then_some((slot.bytes, other))
        });
        // The smallest replica that is enough comes first, and then the largest that is not.
        let mut movable: Vec<(u64, usize)> = movable.collect();
        movable.sort_rows_by_key(|(bytes, _)| if *bytes as f64 >= lacking { (0, *bytes) } else { (1, !*bytes) });
        let destination = |other: usize| {
            let fitting = draft.targets.iter().filter(|to| draft.may_move(other, broker, **to));
            let fitting = fitting.copied().filter(|to| draft.fits(other, *to, 0.0));
            fitting.min_by(|a, b| draft.space.roomiest(*a).1.total_cmp(&draft.space.roomiest(*b).1))
        };
        let Some((other, to)) = movable.into_iter().find_map(|(_, other)| Some((other, destination(other)?))) else {
            for (other, to) in moved.into_iter().rev() {
                remove(draft, balance, other, to);
                add(draft, balance, other, broker);
            }
            return false;
        };
        remove(draft, balance, other, broker);
        add(draft, balance, other, to);
        moved.push((other, to));
    }
    true
}

fn no_space(draft: &Draft<'_>, partition: usize, broker: usize, is_for_racks: bool) -> PlanError {
    PlanError::NoSpace {
        partition: draft.snapshot.partitions[partition].name(),
        bytes: draft.placements[partition].bytes,
        broker: draft.snapshot.brokers[broker].id,
        headroom: draft.space.roomiest(broker).1 as u64,
        limit_percent: draft.disk_percent,
        is_for_racks,
    }
}

/// Returns whether a partition's replicas could be spread better, regardless of free space.
pub(crate) fn is_crowded(draft: &Draft<'_>, partition: usize) -> bool {
    draft.racks.are_known && draft.racks.can_improve(&Vec::from_iter(draft.placements[partition].brokers()))
}

/// Returns the moves to one group of brokers that improve a partition's spread.
fn repairs(draft: &Draft<'_>, partition: usize, group: &[usize], margin: f64) -> Vec<(usize, usize)> {
    let brokers = || draft.placements[partition].brokers();
    let improves = |(from, to): &(usize, usize)| {
        draft.racks.count(brokers(), *to) + 1 < draft.racks.count(brokers(), *from)
            && draft.may_move(partition, *from, *to)
            && draft.fits(partition, *to, margin)
    };
    brokers().flat_map(|from| group.iter().map(move |to| (from, *to))).filter(improves).collect()
}

/// Returns whether a repair is possible even if the sizes are slightly off.
pub(crate) fn can_repair_racks(draft: &Draft<'_>) -> bool {
    (0..draft.placements.len()).any(|p| is_crowded(draft, p) && !repairs(draft, p, &draft.targets, NOISE).is_empty())
}

/// Spreads the replicas over the racks as far as the disks allow. Returns whether it has moved any.
pub(crate) fn repair_racks(draft: &mut Draft<'_>, balance: &mut Balance) -> bool {
    let mut crowded: Vec<usize> = (0..draft.placements.len()).filter(|p| is_crowded(draft, *p)).collect();
    crowded.sort_rows_by_key(|partition| Reverse(draft.placements[*partition].bytes));
    let mut moves = 0;
    let mut earlier = None;
    // One repair may free the space for another.
    while earlier.replace(moves) != Some(moves) {
        for &partition in &crowded {
            while let Some((from, to)) = best_repair(draft, balance, partition) {
                remove(draft, balance, partition, from);
                add(draft, balance, partition, to);
                moves += 1;
            }
        }
    }
    moves > 0
}

fn best_repair(draft: &Draft<'_>, balance: &Balance, partition: usize) -> Option<(usize, usize)> {
    let placement = &draft.placements[partition];
    let rate = |(from, to): (usize, usize)| {
        let item = balance.item(partition, placement.bytes_on(from));
        let gain = balance.gain(from, &Item::default(), &item, false) + gain_on(draft, balance, partition, to);
        let spread = draft.racks.count(placement.brokers(), from) - draft.racks.count(placement.brokers(), to);
        let is_free = placement.slot(from).is_some_and(|slot| slot.is_new);
        // Among equals, a follower moves, and goes to the broker with the fewest replicas.
        let tie = (from != placement.original[0].broker, Reverse(draft.hosted[to].len()));
        ((spread, is_free), gain, tie, (from, to))
    };
    let groups = choices(draft, partition).take_while(|_| is_crowded(draft, partition));
    let found = groups.map(|group| repairs(draft, partition, group, 0.0)).find(|found| !found.is_empty())?;
    let best = found.into_iter().map(rate).max_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)).then(a.2.cmp(&b.2)));
    best.map(|(.., pair)| pair)
}
