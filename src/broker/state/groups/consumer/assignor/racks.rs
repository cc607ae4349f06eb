//! Rack awareness (KIP-881): a member should read partitions that have a replica in its rack.

use std::collections::BTreeMap;

use crate::metadata::MetadataImage;
use logbus_model::{BrokerId, CollectRows as _};

/// Number of candidates that a search inspects for a better fit. It keeps the assignors linear.
pub(super) const SEARCH_WINDOW: usize = 64;

/// A set of the members' racks, one bit each.
pub(super) type RackSet = u64;

/// The racks that members are in. Any beyond the first 64 count as no rack.
pub(super) struct Racks<'a>(Vec<&'a str>);

impl<'a> Racks<'a> {
    pub(super) fn new(names: impl Iterator<Item = &'a str>) -> Racks<'a> {
        Racks(names.to_set().into_iter().take(RackSet::BITS as usize).collect())
    }

    pub(super) fn of(&self, name: Option<&str>) -> RackSet {
        name.and_then(|name| self.0.binary_search(&name).ok()).map_or(0, |index| 1 << index)
    }

    pub(super) fn of_replicas(&self, replicas: &[BrokerId], image: &MetadataImage) -> RackSet {
        replicas.iter().fold(0, |set, id| set | self.of(image.broker(*id).and_then(|broker| broker.rack.as_deref())))
    }
}

/// Swaps the owners of items until no two members that read from another rack can improve by swapping. An item is a
/// partition, or partitions that must stay together. Each member keeps its number of items.
pub(super) fn swap_into_racks(owners: &mut [usize], item_racks: &[RackSet], member_racks: &[RackSet]) {
    loop {
        let is_remote = |item: usize, owners: &[usize]| item_racks[item] & member_racks[owners[item]] == 0;
        let mut remote: BTreeMap<RackSet, Vec<usize>> = BTreeMap::new();
        for item in (0..owners.len()).filter(|item| is_remote(*item, owners)) {
            remote.entry(member_racks[owners[item]]).or_default().push(item);
        }
        let mut has_swapped = false;
        for item in 0..owners.len() {
            if !is_remote(item, owners) {
                continue;
            }
            let own_rack = member_racks[owners[item]];
            for (rack, others) in remote.iter_mut().filter(|(rack, _)| *rack & item_racks[item] != 0) {
                let is_listed = |other: usize| member_racks[owners[other]] == *rack && is_remote(other, owners);
                while others.pop_if(|other| !is_listed(*other)).is_some() {}
                let window = || (0..others.len()).rev().take(SEARCH_WINDOW).filter(|at| is_listed(others[*at]));
                let mutual = window().find(|at| item_racks[others[*at]] & own_rack != 0);
                if let Some(at) = mutual.or_else(|| window().next()) {
                    owners.swap(item, others.swap_remove(at));
                    has_swapped = true;
                    break;
                }
            }
        }
        // Every swap makes at least one more item local, so this ends.
        if !has_swapped {
            return;
        }
    }
}
