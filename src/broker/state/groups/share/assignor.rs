//! The `simple` assignor.
//!
//! Topics with the same subscribers form a pool. Every partition of a pool goes to the same number of members: the
//! smallest that leaves no member idle. The members' shares differ by at most one partition, and members keep the
//! partitions that they have where that allows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

use logbus_model::{PartitionId, SortRows as _, Uuid};

/// The name that ShareGroupDescribe reports.
pub(super) const NAME: &str = "simple";

/// A partition of a topic.
pub(super) type Partition = (Uuid, PartitionId);

/// The partitions to assign, in order, by the indexes of the members that subscribe to their topics.
pub(super) type Pools = BTreeMap<Vec<usize>, Vec<Partition>>;

/// A member's share of a pool.
struct Share {
    member: usize,
    /// Indexes into the pool.
    partitions: Vec<usize>,
    quota: usize,
}

/// Returns the sorted partitions of each member, given those that it had.
pub(super) fn assign(pools: &Pools, previous: &[&[Partition]]) -> Vec<Vec<Partition>> {
    let mut assigned: Vec<Vec<Partition>> = vec![Vec::new(); previous.len()];
    for (members, pool) in pools.iter().filter(|(members, pool)| !members.is_empty() && !pool.is_empty()) {
        let share = |&member: &usize| {
            let partitions = previous[member].iter().filter_map(|partition| pool.binary_search(partition).ok());
            Share { member, partitions: partitions.collect(), quota: 0 }
        };
        let mut shares: Vec<Share> = members.iter().map(share).collect();
        // The larger quotas go to members that can fill them without a move, and then to the least loaded.
        shares.sort_rows_by_key(|share| (Reverse(share.partitions.len()), assigned[share.member].len()));
        let vacancies = keep(&mut shares, pool.len());
        fill(&mut shares, &vacancies);
        for share in shares {
            assigned[share.member].extend(share.partitions.iter().map(|index| pool[*index]));
        }
    }
    assigned.iter_mut().for_each(|partitions| partitions.sort_unstable());
    assigned
}

/// Sets the quotas, and drops what exceeds them. Returns how many members each partition still needs.
fn keep(shares: &mut [Share], partitions: usize) -> Vec<usize> {
    let members = shares.len();
    let sharing = members.div_ceil(partitions);
    let total = partitions * sharing;
    let mut vacancies = vec![sharing; partitions];
    for (rank, share) in shares.iter_mut().enumerate() {
        share.quota = total / members + usize::from(rank < total % members);
        for partition in std::mem::take(&mut share.partitions) {
            if share.partitions.len() < share.quota && vacancies[partition] > 0 {
                vacancies[partition] -= 1;
                share.partitions.push(partition);
            }
        }
    }
    vacancies
}

/// Deals the vacancies to the members in turn, which spreads each topic over them.
fn fill(shares: &mut [Share], vacancies: &[usize]) {
    let is_shared = shares.len() > vacancies.len();
    let has_capacity = |share: &Share| share.partitions.len() < share.quota;
    let mut open: VecDeque<usize> = (0..shares.len()).filter(|index| has_capacity(&shares[*index])).collect();
    for (partition, count) in vacancies.iter().enumerate() {
        for _ in 0..*count {
            let lacks = |share: &Share| !is_shared || !share.partitions.contains(&partition);
            let position = open.iter().position(|index| lacks(&shares[*index]));
            let Some(taker) = open.remove(position.unwrap_or(0)) else { return };
            let mut taken = partition;
            // The taker has this partition, and no other. A member that lacks it takes it, and hands over one of its own.
            if position.is_none()
                && let Some(other) =
                    shares.iter_mut().filter(|share| lacks(share)).find_map(|s| s.partitions.last_mut())
            {
                taken = std::mem::replace(other, partition);
            }
            shares[taker].partitions.push(taken);
            if has_capacity(&shares[taker]) {
                open.push_back(taker);
            }
        }
    }
}
