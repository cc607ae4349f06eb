//! Validates changes to the voter set of the metadata quorum (KIP-853), and the votes of a voter that has lost records.
//!
//! A new voter set takes effect as soon as it is appended. If its majority cannot respond, nothing can be committed
//! again, not even the change that would undo it.

use std::collections::BTreeMap;

use crate::controller::Refusal;
use logbus_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, Uuid};

/// Identifies a replica of the metadata log. The same node with another disk is another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReplicaKey {
    /// The node id.
    pub id: BrokerId,
    /// The id of the metadata log directory; zero for the voters of a static quorum.
    pub directory_id: Uuid,
}

/// A requested change to the voter set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoterSetChange {
    /// AddRaftVoter.
    Add(ReplicaKey),
    /// RemoveRaftVoter.
    Remove(ReplicaKey),
    /// UpdateRaftVoter, which changes only the voter's endpoints.
    Update(ReplicaKey),
}

/// The leader's view of the quorum.
#[derive(Clone, Copy, Debug)]
pub struct QuorumView<'a> {
    /// The committed voter set.
    pub voters: &'a [ReplicaKey],
    /// The voters that have responded since the change was requested, including the leader.
    pub live_voters: &'a [BrokerId],
    /// The observers that recently fetched up to the end of the log.
    pub caught_up_observers: &'a [ReplicaKey],
}

/// Validates a change and returns the new voter set.
///
/// # Errors
/// - `UNSUPPORTED_VERSION` in a static quorum, except for an update, which only reports a directory id there.
/// - `INVALID_REQUEST` for a negative node id, a zero directory id, or the removal of the last voter.
/// - `DUPLICATE_VOTER` or `VOTER_NOT_FOUND` if the voter set does not fit the request.
/// - `REQUEST_TIMED_OUT` if the new voter is not a caught-up observer, or a removal would leave no live majority.
pub fn validate_voter_change(quorum: &QuorumView<'_>, change: VoterSetChange) -> Result<Vec<ReplicaKey>, Refusal> {
    let is_static = quorum.voters.iter().any(|voter| voter.directory_id.is_zero());
    if is_static && !matches!(change, VoterSetChange::Update(_)) {
        return Err(Refusal::new(
            ErrorCode::UnsupportedVersion,
            "Cluster doesn't support changing voters: they are statically configured in controller.quorum.voters \
             (kraft.version 0).",
        ));
    }
    let (VoterSetChange::Add(key) | VoterSetChange::Remove(key) | VoterSetChange::Update(key)) = change;
    let ReplicaKey { id, directory_id } = key;
    if id.get() < 0 || directory_id.is_zero() {
        let text = format!("Node id {id} with directory id {directory_id} is not a valid voter.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, text));
    }
    let is_voter = |voter: &ReplicaKey| *voter == key || (is_static && voter.id == id);
    match change {
        VoterSetChange::Add(_) => add(quorum, key),
        _ if !quorum.voters.iter().any(is_voter) => {
            let text = format!("The voter id {id} with directory id {directory_id} is not in the set of voters.");
            Err(Refusal::new(ErrorCode::VoterNotFound, text))
        }
        VoterSetChange::Remove(_) => remove(quorum, key),
        VoterSetChange::Update(_) => Ok(quorum.voters.to_vec()),
    }
}

fn add(quorum: &QuorumView<'_>, key: ReplicaKey) -> Result<Vec<ReplicaKey>, Refusal> {
    let ReplicaKey { id, directory_id } = key;
    if quorum.voters.iter().any(|voter| voter.id == id) {
        let text = format!("The voter id {id} is already in the set of voters.");
        return Err(Refusal::new(ErrorCode::DuplicateVoter, text));
    }
    if !quorum.caught_up_observers.contains(&key) {
        let text = match quorum.caught_up_observers.iter().find(|observer| observer.id == id) {
            Some(observer) => format!(
                "New voter {id} fetches the metadata log with directory id {}, not {directory_id}. \
                 Use the directory.id from that controller's meta.properties.",
                observer.directory_id
            ),
            None => format!("New voter {id} is not caught up with the metadata log. Start it, or wait and try again."),
        };
        return Err(Refusal::new(ErrorCode::RequestTimedOut, text));
    }
    Ok(quorum.voters.iter().copied().chain([key]).collect())
}

fn remove(quorum: &QuorumView<'_>, key: ReplicaKey) -> Result<Vec<ReplicaKey>, Refusal> {
    let remaining: Vec<ReplicaKey> = quorum.voters.iter().copied().filter(|voter| *voter != key).collect();
    if remaining.is_empty() {
        let text = "The last voter cannot be removed: the quorum needs at least one voter.";
        return Err(Refusal::new(ErrorCode::InvalidRequest, text));
    }
    let is_silent = |voter: &&ReplicaKey| !quorum.live_voters.contains(&voter.id);
    let silent: Vec<String> = remaining.iter().filter(is_silent).map(|voter| voter.id.to_string()).collect();
    let live = remaining.len() - silent.len();
    if live * 2 <= remaining.len() {
        // Kafka appends such a change and then times out, so clients already expect this error code.
        let text = format!(
            "Removing voter {} would leave the quorum without a majority: only {live} of {} remaining voters would \
             be reachable. Start or remove the unreachable voters first: {}.",
            key.id,
            remaining.len(),
            silent.join(", ")
        );
        return Err(Refusal::new(ErrorCode::RequestTimedOut, text));
    }
    Ok(remaining)
}

/// The epoch and offset of a metadata log's last record, or `None` if it is empty. Raft elects the greater one.
pub type LastRecord = Option<(LeaderEpoch, Offset)>;

/// What a voter has learned about the log of another voter since its own start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolledLog {
    /// The first poll is still running.
    Pending,
    /// No poll has had a response.
    Unreachable,
    /// The latest response.
    EndsWith(LastRecord),
}

/// The reason that a voter which is catching up does not support a candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Abstention {
    /// It has not polled every voter yet, or knows none.
    Polling,
    /// Another voter has a more recent log than the candidate.
    StaleCandidate,
    /// These voters may have the only copy of a committed record.
    Unreachable(Vec<BrokerId>),
}

/// Decides whether a wiped or restored voter may support a candidate, which can be itself.
///
/// A majority has every committed record, but this voter may have been part of it and lost its copy. Any one of the
/// `others` may thus have the last copy. The exception is a new cluster, which must form with a majority: there, the
/// candidate and all voters that respond have empty logs.
///
/// # Errors
/// The reason to withhold the vote.
pub fn validate_candidate(others: &BTreeMap<BrokerId, PolledLog>, candidate: LastRecord) -> Result<(), Abstention> {
    if others.is_empty() {
        return Err(Abstention::Polling);
    }

    let mut unreachable = Vec::new();
    for (id, log) in others {
        match *log {
            PolledLog::Pending => return Err(Abstention::Polling),
            PolledLog::Unreachable => unreachable.push(*id),
            PolledLog::EndsWith(last) if last > candidate => return Err(Abstention::StaleCandidate),
            PolledLog::EndsWith(_) => {}
        }
    }

    if unreachable.is_empty() || candidate.is_none() { Ok(()) } else { Err(Abstention::Unreachable(unreachable)) }
}

#[cfg(test)]
mod tests {
    use super::PolledLog::{EndsWith, Pending, Unreachable};
    use super::VoterSetChange::{Add, Remove, Update};
    use super::*;

    const fn key(id: i32) -> ReplicaKey {
        ReplicaKey { id: BrokerId(id), directory_id: Uuid(1_000 + id.unsigned_abs() as u128) }
    }

    const fn other_disk(id: i32) -> ReplicaKey {
        ReplicaKey { id: BrokerId(id), directory_id: Uuid(7) }
    }

    const QUORUM: QuorumView<'_> = QuorumView {
        voters: &[key(1), key(2), key(3)],
        live_voters: &[BrokerId(1), BrokerId(2), BrokerId(3)],
        caught_up_observers: &[key(4)],
    };

    fn code(quorum: &QuorumView<'_>, change: VoterSetChange) -> ErrorCode {
        validate_voter_change(quorum, change).map_or_else(|refusal| refusal.code, |_| ErrorCode::None)
    }

    const fn record(epoch: i32, offset: i64) -> LastRecord {
        Some((LeaderEpoch(epoch), Offset(offset)))
    }

    /// Returns the decision of voter 1. The others have the IDs from 2 on.
    fn supports(others: &[PolledLog], candidate: LastRecord) -> Result<(), Abstention> {
        validate_candidate(&(2..).map(BrokerId).zip(others.iter().copied()).collect(), candidate)
    }

    #[test]
    fn a_voter_that_is_catching_up_supports_only_the_most_recent_log_of_all_voters() {
        let others = [EndsWith(record(3, 90)), EndsWith(record(4, 50))];
        assert_eq!(supports(&others, record(4, 50)), Ok(()));
        assert_eq!(supports(&others, record(3, 90)), Err(Abstention::StaleCandidate));

        let one_down = [EndsWith(record(4, 50)), Unreachable];
        assert_eq!(supports(&one_down, record(4, 50)), Err(Abstention::Unreachable(vec![BrokerId(3)])));
    }

    #[test]
    fn empty_voters_form_a_cluster_unless_a_voter_has_records() {
        assert_eq!(supports(&[EndsWith(None), Unreachable], None), Ok(()));
        assert_eq!(supports(&[EndsWith(None), EndsWith(record(1, 0))], None), Err(Abstention::StaleCandidate));
        assert_eq!(supports(&[EndsWith(None), Pending], None), Err(Abstention::Polling));
        assert_eq!(supports(&[], None), Err(Abstention::Polling));
    }

    #[test]
    fn valid_changes_return_the_new_voter_set() {
        assert_eq!(validate_voter_change(&QUORUM, Add(key(4))), Ok(vec![key(1), key(2), key(3), key(4)]));
        assert_eq!(validate_voter_change(&QUORUM, Remove(key(1))), Ok(vec![key(2), key(3)]));
        assert_eq!(validate_voter_change(&QUORUM, Update(key(2))), Ok(QUORUM.voters.to_vec()));
    }

    #[test]
    fn a_new_voter_must_be_caught_up_with_the_same_directory_id() {
        let refusal = validate_voter_change(&QUORUM, Add(other_disk(4))).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::RequestTimedOut);
        assert!(refusal.text().contains(&key(4).directory_id.to_string()), "{refusal}");
        assert_eq!(code(&QUORUM, Add(key(5))), ErrorCode::RequestTimedOut);
    }

    #[test]
    fn wrong_and_invalid_ids_are_refused() {
        assert_eq!(code(&QUORUM, Add(key(2))), ErrorCode::DuplicateVoter);
        assert_eq!(code(&QUORUM, Add(other_disk(2))), ErrorCode::DuplicateVoter);
        for change in [Remove, Update] {
            assert_eq!(code(&QUORUM, change(other_disk(2))), ErrorCode::VoterNotFound);
            assert_eq!(code(&QUORUM, change(key(4))), ErrorCode::VoterNotFound);
        }
        for change in [Add, Remove, Update] {
            assert_eq!(code(&QUORUM, change(key(-1))), ErrorCode::InvalidRequest);
            let no_directory = ReplicaKey { directory_id: Uuid::ZERO, ..key(4) };
            assert_eq!(code(&QUORUM, change(no_directory)), ErrorCode::InvalidRequest);
        }
    }

    #[test]
    fn a_removal_must_leave_a_live_majority() {
        let one_down = QuorumView { live_voters: &[BrokerId(1), BrokerId(2)], ..QUORUM };
        assert_eq!(code(&one_down, Remove(key(2))), ErrorCode::RequestTimedOut);
        assert_eq!(code(&one_down, Remove(key(3))), ErrorCode::None);
        assert_eq!(code(&QuorumView { voters: &[key(1)], ..QUORUM }, Remove(key(1))), ErrorCode::InvalidRequest);
    }

    #[test]
    fn a_static_quorum_accepts_only_updates_from_its_voters() {
        let voters = [ReplicaKey { directory_id: Uuid::ZERO, ..key(1) }];
        let quorum = QuorumView { voters: &voters, ..QUORUM };
        assert_eq!(code(&quorum, Add(key(4))), ErrorCode::UnsupportedVersion);
        assert_eq!(code(&quorum, Remove(key(1))), ErrorCode::UnsupportedVersion);
        assert_eq!(code(&quorum, Update(key(1))), ErrorCode::None);
        assert_eq!(code(&quorum, Update(key(2))), ErrorCode::VoterNotFound);
        assert_eq!(code(&quorum, Update(voters[0])), ErrorCode::InvalidRequest);
    }
}
