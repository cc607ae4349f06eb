//! Minimal plans for changing the replication factor, draining a broker and replacing a broker.
//!
//! A replica is copied only if the goal requires it, so no plan copies fewer bytes. A new replica goes to the rack with
//! the fewest replicas of its partition, and then to the broker with the fewest bytes. The preferred leader stays first
//! if it remains a replica, so that leadership changes only when necessary.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::layout::Layout;
use crate::OpsError;
use logbus_client::At;
use logbus_model::SortRows as _;

/// A change to one partition's replicas or their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The current replicas.
    pub from: Vec<i32>,
    /// The target replicas, with the preferred leader first.
    pub to: Vec<i32>,
    /// Bytes to copy: the partition's size for each new replica.
    pub bytes: u64,
}

impl Move {
    /// Returns the topic and partition.
    pub fn at(&self) -> At {
        (self.topic.clone(), self.partition)
    }

    /// Returns the replicas that are added.
    pub fn adding(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

/// A reassignment plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The partitions that change.
    pub moves: Vec<Move>,
}

impl Plan {
    /// Returns the plan that takes `layout` to the `wanted` assignment.
    pub fn between(layout: &Layout, wanted: &BTreeMap<At, Vec<i32>>) -> Plan {
        let changed = |(at, to): (&At, &Vec<i32>)| {
            let placed = layout.partitions.get(at)?;
            let new = to.iter().filter(|id| !placed.replicas.contains(id)).count() as u64;
            (placed.replicas != *to).then(|| Move {
                topic: at.0.clone(),
                partition: at.1,
                from: placed.replicas.clone(),
                to: to.clone(),
                bytes: placed.bytes.saturating_mul(new),
            })
        };
        Plan { moves: wanted.iter().filter_map(changed).collect() }
    }

    /// Returns the total number of bytes to copy.
    pub fn bytes(&self) -> u64 {
        self.moves.iter().map(|m| m.bytes).sum()
    }

    /// Returns the number of replicas to copy.
    pub fn replicas(&self) -> usize {
        self.moves.iter().map(|m| m.adding().count()).sum()
    }

    /// Returns the target assignment.
    pub fn target(&self) -> BTreeMap<At, Vec<i32>> {
        self.moves.iter().map(|m| (m.at(), m.to.clone())).collect()
    }

    /// Returns the original assignment, for the undo file.
    pub fn undo(&self) -> BTreeMap<At, Vec<i32>> {
        self.moves.iter().map(|m| (m.at(), m.from.clone())).collect()
    }
}

/// The reason why no plan exists.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// The broker is not live.
    #[error("broker {0} is not registered, or is fenced")]
    NoSuchBroker(i32),
    /// A partition needs more replicas than there are eligible brokers.
    #[error("not enough brokers for {partition}: {wanted} needed, {usable} available")]
    TooFewBrokers {
        /// `topic-partition`.
        partition: String,
        /// The number of replicas.
        wanted: usize,
        /// The number of eligible brokers.
        usable: usize,
    },
}

impl From<PlanError> for OpsError {
    fn from(error: PlanError) -> OpsError {
        let hint = match error {
            PlanError::NoSuchBroker(_) => "`logbus brokers list` shows the existing brokers",
            PlanError::TooFewBrokers { .. } => {
                "start another broker first, or lower the replication factor: `logbus topics alter TOPIC \
                 --replication-factor N`"
            }
        };
        OpsError::Blocked { message: error.to_string(), details: Vec::new(), hint: hint.to_owned() }
    }
}

/// A plan under construction: the target replicas and the resulting load of each broker.
pub(super) struct Draft<'a> {
    pub layout: &'a Layout,
    /// The brokers that may get replicas.
    pub usable: BTreeSet<i32>,
    pub assignment: BTreeMap<At, Vec<i32>>,
    loads: BTreeMap<i32, (u64, u64)>,
    leads: BTreeMap<i32, u64>,
}

impl<'a> Draft<'a> {
    pub fn new(layout: &'a Layout, usable: BTreeSet<i32>) -> Draft<'a> {
        let now = layout.partitions.iter().map(|(at, placed)| (at.clone(), placed.replicas.clone())).collect();
        let mut draft = Draft { layout, usable, assignment: now, loads: BTreeMap::new(), leads: BTreeMap::new() };
        for placed in layout.partitions.values() {
            for id in &placed.replicas {
                let load = draft.loads.entry(*id).or_default();
                *load = (load.0 + placed.bytes, load.1 + 1);
            }
            if let Some(first) = placed.replicas.first() {
                *draft.leads.entry(*first).or_default() += 1;
            }
        }
        draft
    }

    /// Returns a broker's resulting bytes and replica count.
    pub fn load(&self, broker: i32) -> (u64, u64) {
        self.loads.get(&broker).copied().unwrap_or_default()
    }

    /// Sets the replicas of a partition.
    pub fn set(&mut self, at: &At, to: Vec<i32>) {
        let bytes = self.layout.partitions.get(at).map_or(0, |placed| placed.bytes);
        let from = self.assignment.insert(at.clone(), to.clone()).unwrap_or_default();
        for id in &from {
            let load = self.loads.entry(*id).or_default();
            *load = (load.0.saturating_sub(bytes), load.1.saturating_sub(1));
        }
        for id in &to {
            let load = self.loads.entry(*id).or_default();
            *load = (load.0 + bytes, load.1 + 1);
        }
        if let Some(first) = from.first() {
            let leads = self.leads.entry(*first).or_default();
            *leads = leads.saturating_sub(1);
        }
        if let Some(first) = to.first() {
            *self.leads.entry(*first).or_default() += 1;
        }
    }

    /// Chooses the broker for one more replica in addition to `kept`.
    fn choose(&self, kept: &[i32]) -> Option<i32> {
        let on_same_rack =
            |id: i32| kept.iter().filter(|other| self.layout.rack(**other) == self.layout.rack(id)).count();
        let free = self.usable.iter().copied().filter(|id| !kept.contains(id));
        free.min_by_key(|id| (on_same_rack(*id), self.load(*id), *id))
    }

    /// Returns the partition's replicas with the one at `index` replaced by `new`. If that was the preferred leader, an
    /// in-sync replica comes first instead, preferably the current leader, because a new replica cannot lead until it
    /// is copied.
    pub fn replaced(&self, at: &At, index: usize, new: i32) -> Vec<i32> {
        let mut replicas = self.assignment.get(at).cloned().unwrap_or_default();
        if index != 0 || replicas.len() < 2 {
            if let Some(slot) = replicas.get_mut(index) {
                *slot = new;
            }
            return replicas;
        }
        replicas.remove(0);
        let placed = self.layout.partitions.get(at);
        let rank = |id: i32| {
            let leads = placed.is_some_and(|p| p.leader == Some(id));
            let in_sync = placed.is_some_and(|p| p.isr.contains(&id));
            (!leads, !in_sync, self.leads.get(&id).copied().unwrap_or(0))
        };
        let successor = (0..replicas.len()).min_by_key(|i| (rank(replicas[*i]), *i)).unwrap_or(0);
        let successor = replicas.remove(successor);
        replicas.insert(0, successor);
        replicas.push(new);
        replicas
    }

    /// Moves every replica off the brokers in `gone`.
    pub fn evacuate(&mut self, gone: &BTreeSet<i32>, prefer: Option<i32>) -> Result<(), PlanError> {
        for at in self.largest_first() {
            while let Some(index) = self.assignment.get(&at).and_then(|r| r.iter().position(|id| gone.contains(id))) {
                let mut kept = self.assignment.get(&at).cloned().unwrap_or_default();
                kept.remove(index);
                let preferred = prefer.filter(|id| !kept.contains(id));
                let new = preferred.or_else(|| self.choose(&kept)).ok_or_else(|| self.too_few(&at, kept.len() + 1))?;
                let to = self.replaced(&at, index, new);
                self.set(&at, to);
            }
        }
        Ok(())
    }

    fn largest_first(&self) -> Vec<At> {
        let mut order: Vec<(&At, u64)> = self.layout.partitions.iter().map(|(at, p)| (at, p.bytes)).collect();
        order.sort_rows_by_key(|(at, bytes)| (Reverse(*bytes), *at));
        order.into_iter().map(|(at, _)| at.clone()).collect()
    }

    fn too_few(&self, at: &At, wanted: usize) -> PlanError {
        PlanError::TooFewBrokers { partition: super::name(at), wanted, usable: self.usable.len() }
    }

    /// Returns the plan so far. Steps may have cancelled each other out, so the original preferred leader stays first
    /// if it is still a replica, and an unchanged replica set keeps its order.
    pub fn plan(&self) -> Plan {
        let mut wanted = self.assignment.clone();
        for (at, to) in &mut wanted {
            let Some(placed) = self.layout.partitions.get(at) else { continue };
            if to.len() == placed.replicas.len() && to.iter().all(|id| placed.replicas.contains(id)) {
                to.clone_from(&placed.replicas);
            } else if let Some(index) = placed.replicas.first().and_then(|first| to.iter().position(|id| id == first)) {
                to[..=index].rotate_right(1);
            }
        }
        Plan::between(self.layout, &wanted)
    }
}

/// Plans a change of every partition's replication factor to `factor`.
pub fn replication_factor(layout: &Layout, factor: usize) -> Result<Plan, PlanError> {
    let mut draft = Draft::new(layout, layout.brokers.keys().copied().collect());
    for at in draft.largest_first() {
        let mut replicas = draft.assignment.get(&at).cloned().unwrap_or_default();
        while replicas.len() < factor {
            replicas.push(draft.choose(&replicas).ok_or_else(|| draft.too_few(&at, factor))?);
            draft.set(&at, replicas.clone());
        }
        while replicas.len() > factor.max(1) {
            replicas.remove(least_needed(&draft, &at, &replicas));
            draft.set(&at, replicas.clone());
        }
    }
    Ok(draft.plan())
}

/// Returns the index of the replica to remove. It is never the leader. Offline and out-of-sync replicas go first, then
/// those on the rack with the most replicas.
fn least_needed(draft: &Draft<'_>, at: &At, replicas: &[i32]) -> usize {
    let placed = draft.layout.partitions.get(at);
    let on_same_rack = |id: i32| replicas.iter().filter(|o| draft.layout.rack(**o) == draft.layout.rack(id)).count();
    let key = |i: &usize| {
        let id = replicas[*i];
        let leads = placed.is_some_and(|p| p.leader == Some(id));
        let in_sync = placed.is_some_and(|p| p.isr.contains(&id));
        let alive = draft.layout.brokers.contains_key(&id);
        (leads, alive, in_sync, Reverse(on_same_rack(id)), *i == 0, Reverse(draft.load(id)), Reverse(*i))
    };
    (0..replicas.len()).min_by_key(key).unwrap_or(0)
}

/// Plans moving all replicas off one broker, which may already be down.
///
/// # Errors
/// [`PlanError::TooFewBrokers`] if the other brokers cannot host every replica.
pub fn drain(layout: &Layout, broker: i32) -> Result<Plan, PlanError> {
    let known =
        layout.brokers.contains_key(&broker) || layout.partitions.values().any(|p| p.replicas.contains(&broker));
    if !known {
        return Err(PlanError::NoSuchBroker(broker));
    }
    let mut draft = Draft::new(layout, layout.brokers.keys().copied().filter(|id| *id != broker).collect());
    draft.evacuate(&BTreeSet::from([broker]), None)?;
    Ok(draft.plan())
}

/// Plans replacing one broker with another. A partition that is already on both gets a third broker.
///
/// # Errors
/// [`PlanError::NoSuchBroker`] if the new broker is not live.
pub fn replace(layout: &Layout, old: i32, new: i32) -> Result<Plan, PlanError> {
    if !layout.brokers.contains_key(&new) {
        return Err(PlanError::NoSuchBroker(new));
    }
    let mut draft = Draft::new(layout, layout.brokers.keys().copied().filter(|id| *id != old).collect());
    draft.evacuate(&BTreeSet::from([old]), Some(new))?;
    Ok(draft.plan())
}

#[cfg(test)]
pub(super) mod tests;
