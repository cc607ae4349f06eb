//! Changes to the voter set, one voter at a time (KIP-853).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::VoteRequest;
use openraft::{ChangeMembers, EntryPayload, Instant as _, Precondition, Raft};

use super::machine::StateMachine;
use super::types::{StoredMembership, Types, Value, Voter, kraft_version_of, log_id, membership_of, voters_of};
use logbus_model::{BrokerId, CollectRows as _, ErrorCode, LeaderEpoch, Offset, TimestampMs, Uuid};
use logbus_state::voters::{QuorumView, ReplicaKey, VoterSetChange, validate_voter_change};
use logbus_wire::records::control::KRaftVersionRecord;
use logbus_wire::schema::Message as _;

/// How long a removal waits for the remaining voters to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval for checking which voters have responded.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A change to the voter set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterChange {
    /// Adds an observer that is already replicating the log as a voter.
    Add(Voter),
    /// Removes a voter.
    Remove {
        /// Its node id.
        id: BrokerId,
        /// The id of its metadata directory.
        directory_id: Uuid,
    },
    /// Updates a voter's endpoints. A static voter uses it to report its directory id.
    Update(Voter),
    /// Writes the static voter set to the log, which upgrades the quorum to kraft.version 1.
    Name {
        /// Whether to validate the upgrade without performing it.
        dry_run: bool,
    },
}

/// The reason that a voter change was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct VoterRefusal {
    /// The error code for the response.
    pub code: ErrorCode,
    /// The error message.
    pub message: String,
}

impl VoterRefusal {
    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> VoterRefusal {
        VoterRefusal { code, message: message.into() }
    }
}

const fn key_of(voter: &Voter) -> ReplicaKey {
    ReplicaKey { id: voter.id, directory_id: voter.directory_id }
}

/// Validates a change against the leader's current state, and returns the voters after it. Only a voter that responds to
/// a later heartbeat counts as live: one that responded a moment ago may have just been killed.
pub(super) async fn validate(
    raft: &Raft<Types, StateMachine>,
    change: &VoterChange,
    caught_up_observers: &[ReplicaKey],
) -> Result<(StoredMembership, Vec<Voter>), VoterRefusal> {
    let requested = Instant::now();
    let is_removal = matches!(change, VoterChange::Remove { .. });
    loop {
        match validate_since(raft, change, caught_up_observers, requested) {
            Err(refusal)
                if is_removal
                    && refusal.code == ErrorCode::RequestTimedOut
                    && requested.elapsed() < RESPONSE_TIMEOUT =>
            {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            result => return result,
        }
    }
}

fn validate_since(
    raft: &Raft<Types, StateMachine>,
    change: &VoterChange,
    caught_up_observers: &[ReplicaKey],
    since: Instant,
) -> Result<(StoredMembership, Vec<Voter>), VoterRefusal> {
    let stored = committed_membership(raft)?;
    let mut voters = voters_of(stored.membership());
    let (requested, new) = match change {
        VoterChange::Add(new) => (VoterSetChange::Add(key_of(new)), Some(new)),
        VoterChange::Update(new) => (VoterSetChange::Update(key_of(new)), Some(new)),
        &VoterChange::Remove { id, directory_id } => (VoterSetChange::Remove(ReplicaKey { id, directory_id }), None),
        VoterChange::Name { .. } => return Ok((stored, voters)),
    };
    let metrics = raft.metrics().borrow_watched().clone();
    let responded = metrics.heartbeat.iter().flatten();
    // The metric is the time at which the acknowledged request was sent.
    let waited = since.elapsed();
    let live = responded.filter(|(_, at)| at.as_ref().is_some_and(|at| at.elapsed() < waited)).map(|(id, _)| *id);
    let live_voters: Vec<BrokerId> = live.chain([metrics.id]).map(BrokerId).collect();
    let keys: Vec<ReplicaKey> = voters.iter().map(key_of).collect();
    let quorum = QuorumView { voters: &keys, live_voters: &live_voters, caught_up_observers };
    let keys = validate_voter_change(&quorum, requested).map_err(|e| VoterRefusal::new(e.code, e.text()))?;
    voters.retain(|voter| keys.contains(&key_of(voter)) && new.is_none_or(|new| new.id != voter.id));
    voters.extend(new.cloned());
    Ok((stored, voters))
}

/// Returns the static voters with the directory ids and endpoints that they have reported.
///
/// # Errors
/// [`VoterRefusal`] if a voter has not reported yet.
pub(super) fn with_directory_ids(
    voters: &[Voter],
    reported: &BTreeMap<BrokerId, Voter>,
) -> Result<Vec<Voter>, VoterRefusal> {
    let find = |voter: &Voter| {
        reported.get(&voter.id).cloned().ok_or_else(|| {
            let text = format!("Voter {} has not reported its directory id to the leader yet.", voter.id);
            VoterRefusal::new(ErrorCode::InvalidUpdateVersion, text)
        })
    };
    voters.iter().map(find).collect()
}

/// Upgrades a static voter set to a dynamic one by writing a KRaftVersion and a KRaftVoters record.
pub(super) async fn upgrade_to_dynamic(
    raft: &Raft<Types, StateMachine>,
    reported: &BTreeMap<BrokerId, Voter>,
    dry_run: bool,
) -> Result<(), VoterRefusal> {
    let stored = committed_membership(raft)?;
    if kraft_version_of(stored.membership()) > 0 {
        return Ok(());
    }
    let voters = with_directory_ids(&voters_of(stored.membership()), reported)?;
    if dry_run {
        return Ok(());
    }
    let not_leader = |e: &dyn std::fmt::Display| VoterRefusal::new(ErrorCode::NotLeaderOrFollower, e.to_string());
    let version = KRaftVersionRecord { version: 0, k_raft_version: 1 };
    let timestamp = TimestampMs::now().get();
    let value = Value { timestamp, bytes: version.to_bytes(0).to_vec(), is_kraft_version: true };
    raft.client_write(value).await.map_err(|e| not_leader(&e))?;
    append(raft, &stored, &voters).await
}

/// Returns the current membership, or an error while a change to it is uncommitted.
fn committed_membership(raft: &Raft<Types, StateMachine>) -> Result<StoredMembership, VoterRefusal> {
    let stored = raft.metrics().borrow_watched().membership_config.clone();
    let committed = raft.metrics().borrow_watched().committed_membership_config.clone();
    if stored.log_id() != committed.log_id() {
        let text = "Request timed out waiting for voters to commit the latest voter change.";
        return Err(VoterRefusal::new(ErrorCode::RequestTimedOut, text));
    }
    Ok(StoredMembership::clone(&stored))
}

/// Commits a new voter set, unless the current one is no longer `stored`.
pub(super) async fn append(
    raft: &Raft<Types, StateMachine>,
    stored: &StoredMembership,
    voters: &[Voter],
) -> Result<(), VoterRefusal> {
    let last_membership_log_id = *stored.log_id();
    let unchanged = Precondition::LastMembershipLogId { last_membership_log_id };
    let next = membership_of(voters);
    if stored.membership().voter_ids().count() == 1 {
        renew_own_lease(raft).await;
    }

    // Both calls write one entry. The Raft engine has one call to change endpoints and another to change the voter set.
    let appended = if next.voter_ids().eq(stored.membership().voter_ids()) {
        let nodes = next.nodes().map(|(id, member)| (*id, member.clone())).to_map();
        raft.change_membership_if(ChangeMembers::SetNodes(nodes), true, [unchanged]).await
    } else {
        raft.append_membership(next, EntryPayload::Blank, [unchanged]).await
    };

    appended.map(drop).map_err(|e| {
        let text = format!("The new voter set was not committed, but the next leader may still commit it: {e}");
        VoterRefusal::new(ErrorCode::NotLeaderOrFollower, text)
    })
}

/// Renews the lease of a sole voter, which no follower has done since its election.
///
/// With a second voter, the Raft engine would take the old lease for a lost majority, and send nothing for up to
/// `quorum_loss_probe_interval`. It has no call for this, but renews the lease whenever it grants its current vote again.
async fn renew_own_lease(raft: &Raft<Types, StateMachine>) {
    let vote = raft.metrics().borrow_watched().vote;
    let end_of_epoch = log_id(LeaderEpoch(vote.leader_id.term), Offset(i64::MAX));
    let mut request = VoteRequest::new(vote, Some(end_of_epoch));
    request.leadership_transfer_from = Some(vote);

    // An engine that has stopped fails the change that follows.
    let _ = raft.vote(request).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(id: i32) -> Voter {
        Voter { id: BrokerId(id), directory_id: Uuid(1000 + id as u128), endpoints: Vec::new() }
    }

    #[test]
    fn static_voters_are_upgraded_once_all_have_reported_their_directory_ids() {
        let static_voters = [1, 2].map(|id| Voter { directory_id: Uuid::ZERO, ..voter(id) });
        let mut reported = BTreeMap::from([(BrokerId(1), voter(1)), (BrokerId(9), voter(9))]);
        let refusal = with_directory_ids(&static_voters, &reported).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::InvalidUpdateVersion);
        assert!(refusal.message.starts_with("Voter 2 has not reported"), "{}", refusal.message);
        reported.insert(BrokerId(2), voter(2));
        assert_eq!(with_directory_ids(&static_voters, &reported), Ok(vec![voter(1), voter(2)]));
    }
}
