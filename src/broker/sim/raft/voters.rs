//! Changes of the voter set, one voter at a time (KIP-853). A new set applies as soon as it is in the log.

use std::sync::Arc;

use super::super::time::{ELECTION_TIMEOUT, Micros};
use super::{Entry, Raft, Role};
use logbus_model::{BrokerId, Uuid};
use logbus_state::voters::{QuorumView, ReplicaKey, VoterSetChange, validate_voter_change};

/// The voters. One whose key belongs to no node counts toward the size of the quorum, but never responds.
pub type VoterSet = Arc<[ReplicaKey]>;

/// Returns the node id and directory id of a controller.
pub(crate) const fn replica_key(node: usize) -> ReplicaKey {
    ReplicaKey { id: BrokerId(100 + node as i32), directory_id: Uuid(500 + node as u128) }
}

impl Raft {
    /// Returns the newest voter set, which may not be committed yet.
    pub(crate) fn voters(&self) -> &[ReplicaKey] {
        self.voter_sets.last().map_or(&[], |(_, voters)| voters)
    }

    /// Validates a change as the real quorum does, and appends it. Returns whether it was accepted.
    pub(crate) fn change_voters(&mut self, change: VoterSetChange, now: Micros) -> bool {
        let Role::Leader { matched, .. } = &self.role else { return false };
        if !self.is_active() || self.is_changing_voters() || !self.is_voter(self.me) {
            return false;
        }
        let (voters, observers): (Vec<usize>, Vec<usize>) =
            (0..self.nodes).filter(|node| self.is_live(*node, now)).partition(|node| self.is_voter(*node));
        let live_voters: Vec<_> = voters.into_iter().map(|node| replica_key(node).id).collect();
        let caught_up: Vec<_> =
            observers.into_iter().filter(|node| matched[*node] >= self.commit).map(replica_key).collect();
        let view = QuorumView { voters: self.voters(), live_voters: &live_voters, caught_up_observers: &caught_up };
        let Ok(voters) = validate_voter_change(&view, change) else { return false };
        self.log.push(Entry { term: self.term, record: None, voters: Some(voters.into()) });
        self.wrote_log(self.log.len() - 1);
        self.replicate(now);
        true
    }

    /// Updates the voter sets after the log changed from index `from` on.
    pub(super) fn read_voter_sets(&mut self, from: usize) {
        self.voter_sets.retain(|(end, _)| *end <= from);
        let entries = (from + 1..).zip(&self.log[from..]);
        self.voter_sets.extend(entries.filter_map(|(end, entry)| Some((end, entry.voters.clone()?))));
    }

    /// Returns whether the nodes that satisfy `counts` include a majority of the voters.
    pub(super) fn is_majority(&self, counts: impl Fn(usize) -> bool) -> bool {
        (0..self.nodes).filter(|node| self.is_voter(*node) && counts(*node)).count() * 2 > self.voters().len()
    }

    /// Returns whether this node leads and has recently heard from `node`.
    pub(super) fn is_live(&self, node: usize, now: Micros) -> bool {
        let Role::Leader { heard, .. } = &self.role else { return false };
        node == self.me || now < heard[node] + ELECTION_TIMEOUT.1
    }

    /// A removed voter may lead until its removal is committed, because it may be the only node with that entry.
    pub(super) fn may_lead(&self) -> bool {
        self.is_voter(self.me) || self.is_changing_voters()
    }

    fn is_voter(&self, node: usize) -> bool {
        self.voters().contains(&replica_key(node))
    }

    fn is_changing_voters(&self) -> bool {
        self.voter_sets.last().is_some_and(|(end, _)| *end > self.commit)
    }
}
