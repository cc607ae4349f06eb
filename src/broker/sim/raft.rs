//! A small Raft implementation for the simulated metadata quorum: elections, replication, majority commit, and a leader
//! that steps down when it loses contact with the majority. It has no I/O and no clock. The caller passes in the time,
//! and a message is released only once the state that it depends on is on disk.
//!
//! Only the simulator uses it. The real quorum is openraft, which needs an async runtime and cannot run on a simulated
//! clock; it has its own simulation tests upstream. This simulator tests everything above the quorum.

mod voters;

use std::collections::VecDeque;
use std::sync::Arc;

pub use self::voters::VoterSet;
pub(crate) use self::voters::replica_key;
use super::rng::Rng;
use super::time::{ELECTION_TIMEOUT, Micros, RAFT_HEARTBEAT};
use logbus_wire::records::metadata::MetadataRecord;

/// A log entry: a metadata record, or the no-op entry that starts a term.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    /// The leader's term.
    pub term: u32,
    /// The record; `None` for the no-op entry.
    pub record: Option<Arc<MetadataRecord>>,
    /// A new voter set, in an entry without a record.
    pub voters: Option<VoterSet>,
}

/// A message between voters.
#[derive(Clone, Debug)]
pub enum RaftMessage {
    /// A candidate requests a vote.
    RequestVote {
        /// Its term.
        term: u32,
        /// The index after its last entry.
        end: usize,
        /// The term of its last entry.
        last_term: u32,
    },
    /// Response to `RequestVote`.
    Vote {
        /// Its term.
        term: u32,
        /// Whether it votes for the candidate.
        granted: bool,
    },
    /// A leader sends entries, or none as a heartbeat.
    Append {
        /// Its term.
        term: u32,
        /// The index of the first entry.
        from: usize,
        /// The term of the preceding entry.
        before: u32,
        /// The entries.
        entries: Vec<Entry>,
        /// How many entries are committed.
        commit: usize,
    },
    /// Response to `Append`.
    Appended {
        /// Its term.
        term: u32,
        /// The index up to which the log matches the leader's, or the index at which the leader should retry.
        end: Result<usize, usize>,
    },
}

#[derive(Clone, Debug)]
enum Role {
    Follower,
    Candidate { votes: u32 },
    Leader { next: Vec<usize>, matched: Vec<usize>, heard: Vec<Micros> },
}

/// The state that survives a power cut.
#[derive(Clone, Debug, Default)]
struct Stored {
    term: u32,
    vote: Option<usize>,
    log: Vec<Entry>,
}

/// A disk write in progress.
#[derive(Clone, Debug)]
struct Writing {
    generation: u64,
    term: u32,
    vote: Option<usize>,
    from: usize,
    entries: Vec<Entry>,
}

/// One Raft node.
#[derive(Clone, Debug)]
pub struct Raft {
    me: usize,
    /// The number of nodes. Those outside the voter set replicate the log as observers.
    nodes: usize,
    /// Every voter set with the length of the log from which it applies. The first one has all nodes.
    voter_sets: Vec<(usize, VoterSet)>,
    term: u32,
    vote: Option<usize>,
    log: Vec<Entry>,
    commit: usize,
    role: Role,
    leader: Option<usize>,
    election_at: Micros,
    heartbeat_at: Micros,
    stored: Stored,
    /// Incremented on each change of the term, vote or log.
    generation: u64,
    /// The latest generation that is fully on disk.
    durable: u64,
    writing: Option<Writing>,
    /// The first index at which the log differs from the last write.
    changed_from: usize,
    /// Outgoing messages, each with the generation that must be on disk before it is sent.
    outbox: VecDeque<(u64, usize, RaftMessage)>,
}

/// Maximum number of entries in one message.
const BATCH: usize = 200;

impl Raft {
    /// Creates a voter of a new quorum.
    pub(crate) fn new(me: usize, voters: usize, now: Micros, rng: &mut Rng) -> Raft {
        Raft::from_stored(me, voters, Stored::default(), now, rng)
    }

    fn from_stored(me: usize, voters: usize, stored: Stored, now: Micros, rng: &mut Rng) -> Raft {
        let mut raft = Raft {
            me,
            nodes: voters,
            voter_sets: vec![(0, (0..voters).map(replica_key).collect())],
            term: stored.term,
            vote: stored.vote,
            log: stored.log.clone(),
            commit: 0,
            role: Role::Follower,
            leader: None,
            election_at: now + rng.between(ELECTION_TIMEOUT.0, ELECTION_TIMEOUT.1),
            heartbeat_at: now,
            changed_from: stored.log.len(),
            stored,
            generation: 0,
            durable: 0,
            writing: None,
            outbox: VecDeque::new(),
        };
        raft.read_voter_sets(0);
        raft
    }

    /// Restarts the node with all its state, or after a power cut with only the synced state.
    #[must_use]
    pub(crate) fn restarted(self, power_lost: bool, now: Micros, rng: &mut Rng) -> Raft {
        let stored = if power_lost { self.stored } else { Stored { term: self.term, vote: self.vote, log: self.log } };
        Raft::from_stored(self.me, self.nodes, stored, now, rng)
    }

    /// Returns the current term.
    pub(crate) const fn term(&self) -> u32 {
        self.term
    }

    /// Returns the leader, if known.
    pub(crate) const fn leader(&self) -> Option<usize> {
        self.leader
    }

    /// Returns whether this node is the leader and has committed an entry of its term, which commits all earlier
    /// entries.
    pub(crate) fn is_active(&self) -> bool {
        matches!(self.role, Role::Leader { .. })
            && self.commit > 0
            && self.log.get(self.commit - 1).is_some_and(|entry| entry.term == self.term)
    }

    /// Returns the number of committed entries.
    pub(crate) const fn commit(&self) -> usize {
        self.commit
    }

    /// Returns the number of entries.
    pub(crate) fn end(&self) -> usize {
        self.log.len()
    }

    /// Returns the existing entries in `from..to`.
    pub(crate) fn entries(&self, from: usize, to: usize) -> &[Entry] {
        let to = to.min(self.log.len());
        &self.log[from.min(to)..to]
    }

    /// Appends records if this node is active, and returns whether it did.
    pub(crate) fn propose(&mut self, records: impl IntoIterator<Item = Arc<MetadataRecord>>, now: Micros) -> bool {
        if !self.is_active() {
            return false;
        }
        let term = self.term;
        let from = self.log.len();
        self.log.extend(records.into_iter().map(|record| Entry { term, record: Some(record), voters: None }));
        self.wrote_log(from);
        self.replicate(now);
        true
    }

    /// Starts elections and sends heartbeats when they are due.
    pub(crate) fn tick(&mut self, now: Micros, rng: &mut Rng) {
        match &self.role {
            Role::Leader { .. } => {
                if !self.is_majority(|node| self.is_live(node, now)) || !self.may_lead() {
                    self.become_follower(None, now, rng);
                } else if now >= self.heartbeat_at {
                    self.replicate(now);
                }
            }
            Role::Follower | Role::Candidate { .. } if now >= self.election_at && self.may_lead() => {
                self.campaign(now, rng)
            }
            Role::Follower | Role::Candidate { .. } => {}
        }
    }

    /// Handles a message.
    pub(crate) fn receive(&mut self, from: usize, message: RaftMessage, now: Micros, rng: &mut Rng) {
        let (RaftMessage::RequestVote { term, .. }
        | RaftMessage::Vote { term, .. }
        | RaftMessage::Append { term, .. }
        | RaftMessage::Appended { term, .. }) = message;
        if term > self.term {
            (self.term, self.vote) = (term, None);
            self.generation += 1;
            self.become_follower(None, now, rng);
        }
        match message {
            RaftMessage::RequestVote { term, end, last_term } => {
                let newer = (last_term, end) >= (self.last_term(), self.log.len());
                let granted = term == self.term && newer && self.vote.is_none_or(|vote| vote == from);
                if granted && self.vote.is_none() {
                    self.vote = Some(from);
                    self.generation += 1;
                }
                if granted {
                    self.election_at = now + rng.between(ELECTION_TIMEOUT.0, ELECTION_TIMEOUT.1);
                }
                self.send(from, RaftMessage::Vote { term: self.term, granted });
            }
            RaftMessage::Vote { term, granted } => {
                if let Role::Candidate { votes } = &mut self.role
                    && granted
                    && term == self.term
                {
                    *votes |= 1 << from;
                    let votes = *votes;
                    if self.is_majority(|node| votes & (1 << node) != 0) {
                        self.become_leader(now);
                    }
                }
            }
            RaftMessage::Append { term, from: at, before, entries, commit } => {
                let end = if term < self.term {
                    Err(self.log.len())
                } else {
                    self.become_follower(Some(from), now, rng);
                    self.append_entries(at, before, entries, commit)
                };
                self.send(from, RaftMessage::Appended { term: self.term, end });
            }
            RaftMessage::Appended { term, end } => {
                if let Role::Leader { next, matched, heard } = &mut self.role
                    && term == self.term
                {
                    heard[from] = now;
                    match end {
                        Ok(end) => {
                            matched[from] = matched[from].max(end);
                            next[from] = next[from].max(end);
                        }
                        Err(hint) => next[from] = hint.min(next[from].saturating_sub(1)).max(matched[from]),
                    }
                    let behind = next[from] < self.log.len();
                    self.advance();
                    if behind {
                        self.replicate_to(from);
                    }
                }
            }
        }
    }

    /// Starts writing unsynced state, unless a write is in progress. If it returns `true`, call [`Raft::synced`] when
    /// the write is done.
    pub(crate) fn sync(&mut self) -> bool {
        if self.writing.is_some() || self.durable == self.generation {
            return false;
        }
        let from = self.changed_from.min(self.log.len());
        let entries = self.log[from..].to_vec();
        self.writing = Some(Writing { generation: self.generation, term: self.term, vote: self.vote, from, entries });
        self.changed_from = self.log.len();
        true
    }

    /// Completes the write in progress.
    pub(crate) fn synced(&mut self) {
        let Some(done) = self.writing.take() else { return };
        (self.stored.term, self.stored.vote) = (done.term, done.vote);
        self.stored.log.truncate(done.from);
        self.stored.log.extend(done.entries);
        self.durable = done.generation;
        self.advance();
    }

    /// Returns the next message that can be sent, with its receiver.
    pub(crate) fn next_message(&mut self) -> Option<(usize, RaftMessage)> {
        let (generation, ..) = self.outbox.front()?;
        if *generation > self.durable {
            return None;
        }
        self.outbox.pop_front().map(|(_, to, message)| (to, message))
    }

    fn last_term(&self) -> u32 {
        self.log.last().map_or(0, |entry| entry.term)
    }

    fn others(&self) -> impl Iterator<Item = usize> + use<> {
        let me = self.me;
        (0..self.nodes).filter(move |voter| *voter != me)
    }

    fn send(&mut self, to: usize, message: RaftMessage) {
        self.outbox.push_back((self.generation, to, message));
    }

    fn wrote_log(&mut self, from: usize) {
        self.generation += 1;
        self.changed_from = self.changed_from.min(from);
        self.read_voter_sets(from);
    }

    fn become_follower(&mut self, leader: Option<usize>, now: Micros, rng: &mut Rng) {
        self.role = Role::Follower;
        self.leader = leader;
        self.election_at = now + rng.between(ELECTION_TIMEOUT.0, ELECTION_TIMEOUT.1);
    }

    fn campaign(&mut self, now: Micros, rng: &mut Rng) {
        self.term += 1;
        self.vote = Some(self.me);
        self.generation += 1;
        self.become_follower(None, now, rng);
        self.role = Role::Candidate { votes: 1 << self.me };
        let term = self.term;
        let end = self.log.len();
        let last_term = self.last_term();
        for voter in self.others() {
            self.send(voter, RaftMessage::RequestVote { term, end, last_term });
        }
        if self.is_majority(|node| node == self.me) {
            self.become_leader(now);
        }
    }

    fn become_leader(&mut self, now: Micros) {
        let end = self.log.len();
        self.role =
            Role::Leader { next: vec![end; self.nodes], matched: vec![0; self.nodes], heard: vec![now; self.nodes] };
        self.leader = Some(self.me);
        self.log.push(Entry { term: self.term, record: None, voters: None });
        self.wrote_log(end);
        self.replicate(now);
    }

    fn replicate(&mut self, now: Micros) {
        self.heartbeat_at = now + RAFT_HEARTBEAT;
        for voter in self.others() {
            self.replicate_to(voter);
        }
    }

    fn replicate_to(&mut self, voter: usize) {
        let Role::Leader { next, .. } = &mut self.role else { return };
        let from = next[voter].min(self.log.len());
        let entries: Vec<Entry> = self.log[from..].iter().take(BATCH).cloned().collect();
        // In-flight entries are resent only if the follower reports them missing.
        next[voter] = from + entries.len();
        let before = from.checked_sub(1).map_or(0, |at| self.log[at].term);
        let message = RaftMessage::Append { term: self.term, from, before, entries, commit: self.commit };
        self.send(voter, message);
    }

    /// Appends a leader's entries. Returns the index up to which the log matches, or the index at which the leader
    /// should retry.
    fn append_entries(&mut self, from: usize, before: u32, entries: Vec<Entry>, commit: usize) -> Result<usize, usize> {
        if from > self.log.len() {
            return Err(self.log.len());
        }
        if from > 0 && self.log[from - 1].term != before {
            return Err(from - 1);
        }
        let end = from + entries.len();
        for (at, entry) in (from..).zip(entries) {
            match self.log.get(at) {
                Some(known) if known.term == entry.term => {}
                known => {
                    if known.is_some() {
                        self.log.truncate(at);
                    }
                    self.log.push(entry);
                    self.wrote_log(at);
                }
            }
        }
        self.commit = self.commit.max(commit.min(end));
        Ok(end)
    }

    /// Commits the entries that a majority has synced. Only an entry of the current term advances the commit index.
    fn advance(&mut self) {
        let Role::Leader { matched, .. } = &mut self.role else { return };
        matched[self.me] =
            if self.durable == self.generation { self.log.len() } else { self.stored.log.len().min(self.log.len()) };
        let ends = matched.clone();
        let replicated = ends.iter().copied().filter(|end| self.is_majority(|node| ends[node] >= *end));
        let end = replicated.max().unwrap_or(0);
        if end > self.commit && self.log[end - 1].term == self.term {
            self.commit = end;
        }
    }
}

#[cfg(test)]
mod tests;
