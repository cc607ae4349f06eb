//! The vote and the traffic of this node in the metadata quorum, for its metrics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;

use super::Leadership;
use super::types::Vote;
use crate::runtime::monitoring::activity::QuorumActivity;
use logbus_model::BrokerId;

/// The statistics of a node, across its changes between voter and observer.
#[derive(Debug, Default)]
pub(crate) struct QuorumStats {
    /// The last vote that the node cast. The Raft engine replaces its own with one for the winner.
    vote: Mutex<Option<Vote>>,
    appended_records: AtomicU64,
    replicated_records: AtomicU64,
    requests: AtomicU64,
    request_bytes: AtomicU64,
    responses: AtomicU64,
    response_bytes: AtomicU64,
}

impl QuorumStats {
    pub(super) fn record_vote(&self, vote: Vote) {
        *self.vote.lock() = Some(vote);
    }

    pub(super) fn count_appended(&self, records: u64) {
        self.appended_records.fetch_add(records, Relaxed);
    }

    pub(super) fn count_replicated(&self, records: u64) {
        self.replicated_records.fetch_add(records, Relaxed);
    }

    pub(super) fn count_request(&self, bytes: usize) {
        self.requests.fetch_add(1, Relaxed);
        self.request_bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn count_response(&self, bytes: usize) {
        self.responses.fetch_add(1, Relaxed);
        self.response_bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(crate) fn read(&self, own_id: BrokerId, leadership: Leadership) -> QuorumActivity {
        let vote = if leadership.leader == Some(own_id) {
            // A sole voter wins without a request.
            Some(own_id)
        } else {
            let current = self.vote.lock().filter(|vote| vote.leader_id.term == leadership.epoch.get());
            current.map(|vote| BrokerId(vote.leader_id.voted_for))
        };
        QuorumActivity {
            vote,
            appended_records: self.appended_records.load(Relaxed),
            replicated_records: self.replicated_records.load(Relaxed),
            requests: self.requests.load(Relaxed),
            request_bytes: self.request_bytes.load(Relaxed),
            responses: self.responses.load(Relaxed),
            response_bytes: self.response_bytes.load(Relaxed),
        }
    }
}
