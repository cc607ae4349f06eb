//! The encoding of messages between voters, in Kafka's framing. openraft pushes the log where KRaft pulls it, so these
//! messages are specific to logbus and use an API key that Kafka will not use. Entries are sent as record batches, in
//! their on-disk format.
//!
//! A request has the cluster id, the target voter's node id and directory id, a message type, and that type's fields. A
//! response has a message type and its fields.

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest, VoteResponse,
};

use super::entries::{from_batch, to_batches};
use super::types::{Entry, LogId, Membership, Types, Vote, log_id};
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs, Uuid};
use logbus_wire::batch::{batches, validate_crc};
use logbus_wire::codec::{DecodeError, Put as _, Reader, Writer};

/// The API key of these messages, far above Kafka's range.
pub const PEER_API_KEY: i16 = 0x4c42;
/// The version of these messages.
pub(crate) const PEER_API_VERSION: i16 = 0;

/// An observer's rejection of a request for its own node id and directory id. Other nodes compare this text, so it must
/// not change.
pub(super) const NOT_A_VOTER: &str = "this node has no vote";

/// One request between voters.
#[derive(Debug)]
pub(super) enum PeerRequest {
    Append(AppendEntriesRequest<Types>),
    /// An empty append whose success only renews the leader's lease and says nothing about the follower's log.
    Heartbeat(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    TransferLeader(TransferLeaderRequest<Types>),
    /// A snapshot chunk: the leader's vote, the snapshot's last log id and size, and the chunk's position and data.
    Snapshot(SnapshotChunk),
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct SnapshotChunk {
    pub(super) vote: Vote,
    pub(super) last: LogId,
    pub(super) size: u64,
    pub(super) position: u64,
    pub(super) bytes: Bytes,
}

/// One response between voters.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum PeerResponse {
    Append(AppendResponse),
    Vote(VoteResponse<Types>),
    /// The receiver's vote, after it stored the chunk or rejected it because of a newer term.
    Snapshot(Vote),
    /// Whether the receiver will start an election.
    TransferLeader(bool),
    /// The request was rejected, for this reason, before it reached the Raft engine.
    Rejected(String),
}

/// The response to an append or a heartbeat. It leaves out the log ids that the leader knows from its request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum AppendResponse {
    Success,
    /// The follower lacks the entry before the request's first one.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for AppendResponse {
    fn from(result: AppendResult<Types>) -> AppendResponse {
        match result {
            Ok(_) => AppendResponse::Success,
            Err(AppendError::Conflict { .. }) => AppendResponse::Conflict,
            Err(AppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote),
        }
    }
}

/// The reason that a message could not be decoded.
#[derive(Debug, thiserror::Error)]
pub(super) enum PeerError {
    #[error("malformed message from a voter: {0}")]
    Malformed(#[from] DecodeError),
    #[error("invalid message from a voter: {0}")]
    Invalid(String),
}

fn invalid_message(reason: impl std::fmt::Display) -> PeerError {
    PeerError::Invalid(reason.to_string())
}

const UNKNOWN_LEADER: i32 = -1;

const APPEND: i8 = 1;
const VOTE: i8 = 2;
const PRE_VOTE: i8 = 3;
const SNAPSHOT: i8 = 4;
const TRANSFER: i8 = 5;
const REFUSED: i8 = 127;

fn put_i8(out: &mut Writer, n: i8) {
    out.put(&n.to_be_bytes());
}

fn put_i32(out: &mut Writer, n: i32) {
    out.put(&n.to_be_bytes());
}

fn put_u64(out: &mut Writer, n: u64) {
    out.put(&n.to_be_bytes());
}

fn put_bytes(out: &mut Writer, bytes: &[u8]) {
    // A chunk is far smaller than 4 GiB.
    out.put(&(bytes.len() as u32).to_be_bytes());
    out.put(bytes);
}

fn put_vote(out: &mut Writer, vote: &Vote) {
    put_i32(out, vote.leader_id.term);
    put_i32(out, vote.leader_id.voted_for);
    put_i8(out, i8::from(vote.committed));
}

fn put_log_id(out: &mut Writer, id: Option<&LogId>) {
    put_i32(out, id.map_or(-1, |id| id.leader_id.term));
    put_u64(out, id.map_or(0, |id| id.index));
}

fn put_vote_request(out: &mut Writer, request: &VoteRequest<Types>) {
    put_vote(out, &request.vote);
    put_log_id(out, request.last_log_id.as_ref());
    put_i8(out, i8::from(request.leadership_transfer_from.is_some()));
}

fn read_u64(input: &mut Reader) -> Result<u64, DecodeError> {
    input.i64().map(|n| n as u64)
}

fn read_bytes(input: &mut Reader) -> Result<Bytes, DecodeError> {
    let len = input.u32()? as usize;
    input.bytes(len)
}

fn read_text(input: &mut Reader) -> Result<String, PeerError> {
    let bytes = read_bytes(input)?;
    String::from_utf8(bytes.to_vec()).map_err(invalid_message)
}

fn read_vote(input: &mut Reader) -> Result<Vote, PeerError> {
    let term = input.i32()?;
    let node = input.i32()?;
    let committed = input.i8()?;
    Ok(if committed == 1 { Vote::new_committed(term, node) } else { Vote::new(term, node) })
}

fn read_log_id(input: &mut Reader) -> Result<Option<LogId>, PeerError> {
    let term = input.i32()?;
    let index = read_u64(input)?;
    let offset = i64::try_from(index).map_err(invalid_message)?;
    Ok((term >= 0).then(|| log_id(LeaderEpoch(term), Offset(offset))))
}

fn read_vote_request(input: &mut Reader) -> Result<VoteRequest<Types>, PeerError> {
    let mut request = VoteRequest::<Types>::new(read_vote(input)?, read_log_id(input)?);

    // The message does not name the leader that gave up its leadership. It led the epoch before the candidate's.
    let former_leader = Vote::new_committed(request.vote.leader_id.term.saturating_sub(1), UNKNOWN_LEADER);
    request.leadership_transfer_from = (input.i8()? == 1).then_some(former_leader);
    Ok(request)
}

fn read_entries(raw: &Bytes) -> Result<Vec<Entry>, PeerError> {
    let mut entries = Vec::new();
    for batch in batches(raw) {
        let (_, bytes) = batch.map_err(invalid_message)?;
        let header = validate_crc(bytes).map_err(invalid_message)?;
        from_batch(&header, bytes, header.base_offset, &mut entries).map_err(PeerError::Invalid)?;
    }
    Ok(entries)
}

impl PeerRequest {
    /// Returns the leader or candidate that sent this request.
    pub(super) fn sender(&self) -> BrokerId {
        let vote = match self {
            PeerRequest::Append(request) | PeerRequest::Heartbeat(request) => &request.vote,
            PeerRequest::Vote(request) | PeerRequest::PreVote(request) => &request.vote,
            PeerRequest::TransferLeader(request) => request.from_leader(),
            PeerRequest::Snapshot(chunk) => &chunk.vote,
        };
        BrokerId(vote.leader_id.voted_for)
    }

    /// Encodes this request for the voter with node id `target` and `directory_id`.
    pub(super) fn write(&self, cluster_id: &str, target: i32, directory_id: Uuid) -> Result<Vec<u8>, std::io::Error> {
        let mut out = Writer::new();
        put_bytes(&mut out, cluster_id.as_bytes());
        put_i32(&mut out, target);
        out.put(&directory_id.0.to_be_bytes());
        match self {
            PeerRequest::Append(request) | PeerRequest::Heartbeat(request) => {
                put_i8(&mut out, APPEND);
                put_vote(&mut out, &request.vote);
                put_log_id(&mut out, request.prev_log_id.as_ref());
                put_log_id(&mut out, request.leader_commit.as_ref());
                let leader = request.vote.leader_id.voted_for;
                // The receiver writes its own control records, from the voter set that it knows.
                let batches = to_batches(&request.entries, leader, &Membership::default(), TimestampMs::NONE)?;
                put_bytes(&mut out, &batches.concat());
                // Only this trailing byte distinguishes a heartbeat from an append.
                if matches!(self, PeerRequest::Heartbeat(_)) {
                    put_i8(&mut out, 1);
                }
            }
            PeerRequest::Vote(request) => {
                put_i8(&mut out, VOTE);
                put_vote_request(&mut out, request);
            }
            PeerRequest::PreVote(request) => {
                put_i8(&mut out, PRE_VOTE);
                put_vote_request(&mut out, request);
            }
            PeerRequest::TransferLeader(request) => {
                put_i8(&mut out, TRANSFER);
                put_vote(&mut out, request.from_leader());
                put_i32(&mut out, *request.to_node_id());
                put_log_id(&mut out, request.last_log_id());
            }
            PeerRequest::Snapshot(chunk) => {
                put_i8(&mut out, SNAPSHOT);
                put_vote(&mut out, &chunk.vote);
                put_log_id(&mut out, Some(&chunk.last));
                put_u64(&mut out, chunk.size);
                put_u64(&mut out, chunk.position);
                put_bytes(&mut out, &chunk.bytes);
            }
        }
        Ok(out)
    }

    /// Decodes a request for voter `node_id` of this cluster. Returns it with the directory id that it is addressed to.
    pub(super) fn read(raw: Bytes, cluster_id: &str, node_id: i32) -> Result<(Uuid, PeerRequest), PeerError> {
        let mut input = Reader::new(raw);
        let cluster = read_text(&mut input)?;
        if cluster != cluster_id {
            return Err(invalid_message(format!(
                "it is from cluster {cluster}, but this node is in cluster {cluster_id}"
            )));
        }
        let target = input.i32()?;
        if target != node_id {
            return Err(invalid_message(format!(
                "it is for voter {target}, but this is node {node_id}: check controller.quorum.voters"
            )));
        }
        let directory_id = input.uuid()?;
        let request = match input.i8()? {
            APPEND => {
                let request = AppendEntriesRequest {
                    vote: read_vote(&mut input)?,
                    prev_log_id: read_log_id(&mut input)?,
                    leader_commit: read_log_id(&mut input)?,
                    entries: read_entries(&read_bytes(&mut input)?)?,
                };
                let is_heartbeat = input.remaining() > 0 && input.i8()? == 1;
                if is_heartbeat { PeerRequest::Heartbeat(request) } else { PeerRequest::Append(request) }
            }
            VOTE => PeerRequest::Vote(read_vote_request(&mut input)?),
            PRE_VOTE => PeerRequest::PreVote(read_vote_request(&mut input)?),
            TRANSFER => {
                let from = read_vote(&mut input)?;
                let to = input.i32()?;
                PeerRequest::TransferLeader(TransferLeaderRequest::new(from, to, read_log_id(&mut input)?))
            }
            SNAPSHOT => PeerRequest::Snapshot(SnapshotChunk {
                vote: read_vote(&mut input)?,
                last: read_log_id(&mut input)?.ok_or_else(|| invalid_message("the snapshot has no last log id"))?,
                size: read_u64(&mut input)?,
                position: read_u64(&mut input)?,
                bytes: read_bytes(&mut input)?,
            }),
            kind => return Err(invalid_message(format!("unknown request type {kind}"))),
        };
        Ok((directory_id, request))
    }
}

impl PeerResponse {
    /// Encodes this response.
    pub(super) fn write(&self) -> Vec<u8> {
        let mut out = Writer::new();
        match self {
            PeerResponse::Append(response) => {
                put_i8(&mut out, APPEND);
                match response {
                    AppendResponse::Success => put_i8(&mut out, 0),
                    AppendResponse::Conflict => put_i8(&mut out, 2),
                    AppendResponse::HigherVote(vote) => {
                        put_i8(&mut out, 3);
                        put_vote(&mut out, vote);
                    }
                }
            }
            PeerResponse::Vote(response) => {
                put_i8(&mut out, VOTE);
                put_vote(&mut out, &response.vote);
                put_i8(&mut out, i8::from(response.vote_granted));
                put_log_id(&mut out, response.last_log_id.as_ref());
            }
            PeerResponse::Snapshot(vote) => {
                put_i8(&mut out, SNAPSHOT);
                put_vote(&mut out, vote);
            }
            PeerResponse::TransferLeader(accepted) => {
                put_i8(&mut out, TRANSFER);
                put_i8(&mut out, i8::from(*accepted));
            }
            PeerResponse::Rejected(reason) => {
                put_i8(&mut out, REFUSED);
                put_bytes(&mut out, reason.as_bytes());
            }
        }
        out
    }

    /// Decodes a response.
    pub(super) fn read(raw: Bytes) -> Result<PeerResponse, PeerError> {
        let mut input = Reader::new(raw);
        Ok(match input.i8()? {
            APPEND => PeerResponse::Append(match input.i8()? {
                0 => AppendResponse::Success,
                2 => AppendResponse::Conflict,
                3 => AppendResponse::HigherVote(read_vote(&mut input)?),
                kind => return Err(invalid_message(format!("unknown append result {kind}"))),
            }),
            VOTE => {
                let vote = read_vote(&mut input)?;
                let granted = input.i8()? == 1;
                PeerResponse::Vote(VoteResponse::new(vote, read_log_id(&mut input)?, granted))
            }
            SNAPSHOT => PeerResponse::Snapshot(read_vote(&mut input)?),
            TRANSFER => PeerResponse::TransferLeader(input.i8()? == 1),
            REFUSED => PeerResponse::Rejected(read_text(&mut input)?),
            kind => return Err(invalid_message(format!("unknown response type {kind}"))),
        })
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::super::types::Value;
    use super::*;

    fn round_trip(request: &PeerRequest) -> PeerRequest {
        let raw = request.write("cluster", 3, Uuid(30)).unwrap();
        let (directory_id, request) = PeerRequest::read(raw.into(), "cluster", 3).unwrap();
        assert_eq!(directory_id, Uuid(30));
        request
    }

    #[test]
    fn entries_round_trip_with_log_ids_and_types() {
        let payload = |n: u8| EntryPayload::Normal(Value { timestamp: 77, bytes: vec![n; 3], is_kraft_version: false });
        let entry = |epoch, offset, payload| Entry { log_id: log_id(LeaderEpoch(epoch), Offset(offset)), payload };
        let sent = AppendEntriesRequest {
            vote: Vote::new_committed(4, 1),
            prev_log_id: Some(log_id(LeaderEpoch(3), Offset(8))),
            entries: vec![entry(4, 9, EntryPayload::Blank), entry(4, 10, payload(1)), entry(4, 11, payload(2))],
            leader_commit: None,
        };
        let PeerRequest::Append(got) = round_trip(&PeerRequest::Append(sent.clone())) else {
            panic!("wrong request type")
        };
        assert_eq!((got.vote, got.prev_log_id, got.leader_commit), (sent.vote, sent.prev_log_id, None));
        assert_eq!(got.entries, sent.entries);
    }

    #[test]
    fn vote_requests_and_snapshot_chunks_round_trip() {
        let mut vote = VoteRequest::new(Vote::new(9, 2), Some(log_id(LeaderEpoch(8), Offset(100))));
        vote.leadership_transfer_from = Some(Vote::new_committed(8, UNKNOWN_LEADER));
        let PeerRequest::Vote(got) = round_trip(&PeerRequest::Vote(vote.clone())) else { panic!("wrong request type") };
        assert_eq!(got, vote);
        let chunk = SnapshotChunk {
            vote: Vote::new_committed(9, 2),
            last: log_id(LeaderEpoch(8), Offset(100)),
            size: 5,
            position: 2,
            bytes: Bytes::from_static(b"abc"),
        };
        let PeerRequest::Snapshot(got) = round_trip(&PeerRequest::Snapshot(chunk.clone())) else {
            panic!("wrong request type")
        };
        assert_eq!(got, chunk);
    }

    #[test]
    fn responses_round_trip() {
        let id = Some(log_id(LeaderEpoch(2), Offset(5)));
        for response in [
            PeerResponse::Append(AppendResponse::Success),
            PeerResponse::Append(AppendResponse::Conflict),
            PeerResponse::Append(AppendResponse::HigherVote(Vote::new(3, 1))),
            PeerResponse::Vote(VoteResponse::new(Vote::new(3, 1), id, true)),
            PeerResponse::Snapshot(Vote::new_committed(3, 1)),
            PeerResponse::TransferLeader(true),
            PeerResponse::Rejected("why".to_owned()),
        ] {
            assert_eq!(PeerResponse::read(response.write().into()).unwrap(), response);
        }
    }

    #[test]
    fn rejects_a_message_for_another_cluster_or_voter() {
        let request = PeerRequest::Vote(VoteRequest::new(Vote::new(9, 2), None));
        let raw: Bytes = request.write("cluster", 3, Uuid(30)).unwrap().into();
        assert!(PeerRequest::read(raw.clone(), "other", 3).is_err());
        assert!(PeerRequest::read(raw.clone(), "cluster", 4).is_err());
        for len in 0..raw.len() {
            assert!(PeerRequest::read(raw.slice(..len), "cluster", 3).is_err(), "truncated to {len} bytes");
        }
    }

    #[test]
    fn rejects_a_batch_with_a_wrong_checksum() {
        let payload = EntryPayload::Normal(Value { timestamp: 77, bytes: vec![7; 30], is_kraft_version: false });
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(4, 1),
            prev_log_id: None,
            entries: vec![Entry { log_id: log_id(LeaderEpoch(4), Offset(0)), payload }],
            leader_commit: None,
        };
        let mut raw = PeerRequest::Append(request).write("cluster", 3, Uuid(30)).unwrap();
        let last = raw.len() - 5;
        raw[last] ^= 1;
        assert!(PeerRequest::read(raw.into(), "cluster", 3).is_err());
    }
}
