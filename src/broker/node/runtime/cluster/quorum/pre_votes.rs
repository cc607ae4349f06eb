//! Breaks the tie between two voters whose pre-votes cross on the network.
//!
//! Each would grant the other's pre-vote and then vote for itself, which costs another election timeout. The random part
//! of that timeout prevents this only while it is much longer than a round trip. Rejecting a pre-vote is always safe.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

use openraft::raft::VoteRequest;
use parking_lot::Mutex;

use super::types::Types;

/// This node's pre-votes that have no response yet, by their receiver.
#[derive(Default)]
pub(super) struct PreVotes(Mutex<HashMap<i32, Weak<VoteRequest<Types>>>>);

impl PreVotes {
    /// Records that a pre-vote is in flight until the result is dropped.
    pub(super) fn track(&self, target: i32, request: &VoteRequest<Types>) -> Arc<VoteRequest<Types>> {
        let in_flight = Arc::new(request.clone());
        self.0.lock().insert(target, Arc::downgrade(&in_flight));
        in_flight
    }

    /// Returns whether a pre-vote has crossed one of this node's, and loses against it.
    pub(super) fn defeats(&self, received: &VoteRequest<Types>) -> bool {
        let sender = received.vote.leader_id;
        let Some(own) = self.0.lock().get(&sender.voted_for).and_then(Weak::upgrade) else { return false };
        let rank = |request: &VoteRequest<Types>| (request.last_log_id, Reverse(request.vote.leader_id.voted_for));
        own.vote.leader_id.term == sender.term && rank(&own) > rank(received)
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{Vote, log_id};
    use super::*;
    use logbus_model::{LeaderEpoch, Offset};

    fn pre_vote(node: i32, epoch: i32, last_offset: i64) -> VoteRequest<Types> {
        VoteRequest::new(Vote::new(epoch, node), Some(log_id(LeaderEpoch(1), Offset(last_offset))))
    }

    fn defeats(own: &VoteRequest<Types>, received: &VoteRequest<Types>) -> bool {
        let pre_votes = PreVotes::default();
        let _in_flight = pre_votes.track(received.vote.leader_id.voted_for, own);
        pre_votes.defeats(received)
    }

    #[test]
    fn of_two_crossing_pre_votes_the_longer_log_wins_and_then_the_lower_id() {
        for (winner, loser) in [(pre_vote(1, 5, 9), pre_vote(2, 5, 9)), (pre_vote(2, 5, 10), pre_vote(1, 5, 9))] {
            assert!(defeats(&winner, &loser));
            assert!(!defeats(&loser, &winner));
        }
    }

    #[test]
    fn a_pre_vote_that_is_over_or_has_another_epoch_defeats_nothing() {
        assert!(!defeats(&pre_vote(1, 5, 9), &pre_vote(2, 6, 9)));

        let pre_votes = PreVotes::default();
        drop(pre_votes.track(2, &pre_vote(1, 5, 9)));
        assert!(!pre_votes.defeats(&pre_vote(2, 5, 9)));
    }
}
