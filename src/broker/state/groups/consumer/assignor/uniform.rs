//! The `uniform` assignor. Its goals, in order: balance, reading from the member's own rack, and few moves.

use std::collections::{BTreeMap, BTreeSet};

use super::super::member::Partition;
use super::racks::{RackSet, SEARCH_WINDOW, swap_into_racks};
use super::{Pool, Problem};
use logbus_model::CollectRows as _;
use logbus_model::SortRows as _;

/// The partitions of one pool, and their owners.
struct Holdings {
    partitions: Vec<Partition>,
    racks: Vec<RackSet>,
    /// Indexes into `partitions`, for each subscriber.
    held: BTreeMap<usize, Vec<usize>>,
    unassigned: Vec<usize>,
}

/// Returns the owner of each partition. No member has two more partitions than another that could take one of them.
pub(super) fn assign(problem: &Problem) -> Vec<(Partition, usize)> {
    let mut loads = vec![0; problem.racks.len()];
    let mut pools: Vec<Holdings> = problem.pools.iter().map(|pool| Holdings::new(pool, problem, &mut loads)).collect();
    // Pools with few subscribers have the fewest choices, so they go first.
    pools.sort_rows_by_key(|pool| pool.held.len());
    for pool in &mut pools {
        pool.assign_unassigned(&mut loads, &problem.racks);
    }
    // Every move lowers the sum of the squared loads, so this ends.
    while pools.iter_mut().map(|pool| pool.balance(&mut loads, &problem.racks)).sum::<usize>() > 0 {}

    let mut assigned = Vec::new();
    for pool in pools {
        let mut owners = vec![0; pool.partitions.len()];
        for (member, items) in &pool.held {
            items.iter().for_each(|item| owners[*item] = *member);
        }
        swap_into_racks(&mut owners, &pool.racks, &problem.racks);
        assigned.extend(pool.partitions.into_iter().zip(owners));
    }
    assigned
}

impl Holdings {
    /// Leaves each partition with its previous owner, if that member still subscribes to its topic.
    fn new(pool: &Pool, problem: &Problem, loads: &mut [usize]) -> Holdings {
        let mut all: Vec<(Partition, RackSet)> = Vec::new();
        for topic in &pool.topics {
            all.extend((0..).zip(&topic.racks).map(|(index, racks)| ((topic.id, index), *racks)));
        }
        let (partitions, racks): (Vec<Partition>, Vec<RackSet>) = all.into_iter().unzip();
        let mut held: BTreeMap<usize, Vec<usize>> = pool.members.iter().map(|member| (*member, Vec::new())).to_map();
        let mut unassigned = Vec::new();
        // Partitions move from the end of a member's list. Ordering it by partition index takes them from all topics.
        let mut order: Vec<usize> = (0..partitions.len()).collect();
        order.sort_by_key(|item| partitions[*item].1);
        for item in order {
            let owner = problem.previous_owners.get(&partitions[item]);
            match owner.and_then(|owner| Some((*owner, held.get_mut(owner)?))) {
                Some((owner, items)) => {
                    items.push(item);
                    loads[owner] += 1;
                }
                None => unassigned.push(item),
            }
        }
        // Dealing out one topic after the other spreads each over the members.
        unassigned.sort_unstable_by(|a, b| b.cmp(a));
        Holdings { partitions, racks, held, unassigned }
    }

    fn by_load(&self, loads: &[usize]) -> BTreeSet<(usize, usize)> {
        self.held.keys().map(|member| (loads[*member], *member)).to_set()
    }

    fn assign_unassigned(&mut self, loads: &mut [usize], member_racks: &[RackSet]) {
        let mut by_load = self.by_load(loads);
        while let Some((_, member)) = by_load.pop_first() {
            let Some(item) = take_for(&mut self.unassigned, &self.racks, member_racks[member]) else { return };
            self.held.entry(member).or_default().push(item);
            loads[member] += 1;
            by_load.insert((loads[member], member));
        }
    }

    /// Moves partitions from the most loaded members to the least loaded. Returns the number of moves.
    fn balance(&mut self, loads: &mut [usize], member_racks: &[RackSet]) -> usize {
        let mut receivers = self.by_load(loads);
        let mut givers = receivers.clone();
        let mut moves = 0;
        while let (Some((max, giver)), Some(&(min, receiver))) = (givers.pop_last(), receivers.first()) {
            if max < min + 2 {
                break;
            }
            let items = self.held.entry(giver).or_default();
            let Some(item) = take_for(items, &self.racks, member_racks[receiver]) else { continue };
            self.held.entry(receiver).or_default().push(item);
            for (member, load) in [(giver, max - 1), (receiver, min + 1)] {
                for members in [&mut givers, &mut receivers] {
                    members.remove(&(loads[member], member));
                    members.insert((load, member));
                }
                loads[member] = load;
            }
            moves += 1;
        }
        moves
    }
}

/// Removes one of the last items, preferably one with a replica in `rack`.
fn take_for(items: &mut Vec<usize>, item_racks: &[RackSet], rack: RackSet) -> Option<usize> {
    let window = if rack == 0 { 0 } else { SEARCH_WINDOW };
    let local = (0..items.len()).rev().take(window).find(|at| item_racks[items[*at]] & rack != 0);
    local.map(|at| items.remove(at)).or_else(|| items.pop())
}
