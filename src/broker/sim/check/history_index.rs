//! An index of a history: the outcome of each send, and the records that each reader saw at each offset.

use std::collections::BTreeMap;

use super::super::history::{Client, Event, History, HistoryError, Isolation, Part, Seen};
use super::{Anomaly, Finding, Report};

/// The outcome of a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SendOutcome {
    /// The record was written.
    Acked,
    /// The record was not written.
    Failed,
    /// The record may have been written.
    Unknown,
}

/// One send and its outcome.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub client: Client,
    pub seq: u64,
    pub part: Part,
    pub value: u64,
    pub txn: Option<u64>,
    /// The value of the record that it copies.
    pub copy_of: Option<u64>,
    /// The combined outcome of the send and its transaction.
    pub status: SendOutcome,
    /// The acknowledged offset.
    pub offset: Option<i64>,
    /// Entry of the send.
    pub entry: usize,
    /// Entry of the outcome.
    pub outcome: Option<usize>,
}

/// One record as seen by one reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Observation {
    pub part: Part,
    pub seen: Seen,
    /// Entry of the poll or of the final read.
    pub entry: usize,
    /// Whether it comes from the final read.
    pub at_end: bool,
}

/// A transaction.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Txn {
    /// Entry that requests the commit.
    pub commit_requested: Option<usize>,
    /// Whether it was committed, if a client learned the outcome.
    pub committed: Option<bool>,
}

/// The full read of one partition.
#[derive(Clone, Debug, Default)]
pub(super) struct FinalRead {
    /// The partition's first offset.
    pub start: i64,
    /// Its records in the order in which they were read.
    pub records: Vec<(Seen, usize)>,
}

impl FinalRead {
    /// Returns the highest offset read.
    pub(crate) fn highest(&self) -> Option<i64> {
        self.records.iter().map(|(seen, _)| seen.offset).max()
    }
}

/// One poll's records of one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Poll<'a> {
    pub entry: usize,
    pub records: &'a [Seen],
    pub txn: Option<u64>,
}

/// The polls of one consumer on one partition between two assignments.
#[derive(Clone, Debug, Default)]
pub(super) struct Session<'a> {
    pub polls: Vec<Poll<'a>>,
}

/// A history, indexed for the checks.
#[derive(Debug)]
pub(super) struct HistoryIndex<'a> {
    pub history: &'a History,
    pub sends: Vec<Sent>,
    /// Sends by value, as indexes.
    pub by_value: BTreeMap<u64, usize>,
    pub txns: BTreeMap<u64, Txn>,
    /// Everything that was read, sorted by partition, offset, value and entry.
    pub observations: Vec<Observation>,
    /// Indexes into `observations`, sorted by value.
    pub observations_by_value: Vec<u32>,
    pub finals: BTreeMap<Part, FinalRead>,
    /// By consumer and partition.
    pub sessions: Vec<(Client, Part, Session<'a>)>,
}

impl<'a> HistoryIndex<'a> {
    pub(crate) fn read(history: &'a History) -> Result<HistoryIndex<'a>, HistoryError> {
        let mut book = HistoryIndex {
            history,
            sends: Vec::new(),
            by_value: BTreeMap::new(),
            txns: BTreeMap::new(),
            observations: Vec::new(),
            observations_by_value: Vec::new(),
            finals: BTreeMap::new(),
            sessions: Vec::new(),
        };
        let mut by_client: BTreeMap<(Client, u64), usize> = BTreeMap::new();
        let mut open: BTreeMap<(Client, Part), usize> = BTreeMap::new();
        for (entry, at) in history.entries().iter().enumerate() {
            match &at.event {
                Event::Send { client, seq, part, value, txn, copy_of } => {
                    let index = book.sends.len();
                    if book.by_value.insert(*value, index).is_some() {
                        return Err(contradiction(entry, format!("value {value} is sent twice")));
                    }
                    if by_client.insert((*client, *seq), index).is_some() {
                        let name = history.name_of(*client);
                        return Err(contradiction(entry, format!("{name} has two sends with sequence number {seq}")));
                    }
                    if let Some(txn) = txn {
                        book.txns.entry(*txn).or_default();
                    }
                    book.sends.push(Sent {
                        client: *client,
                        seq: *seq,
                        part: *part,
                        value: *value,
                        txn: *txn,
                        copy_of: *copy_of,
                        status: SendOutcome::Unknown,
                        offset: None,
                        entry,
                        outcome: None,
                    });
                }
                Event::Acked { client, seq, offset } => {
                    book.outcome(&by_client, entry, *client, *seq, SendOutcome::Acked, *offset)?;
                }
                Event::Failed { client, seq } => {
                    book.outcome(&by_client, entry, *client, *seq, SendOutcome::Failed, None)?;
                }
                Event::Unknown { client, seq } => {
                    book.outcome(&by_client, entry, *client, *seq, SendOutcome::Unknown, None)?;
                }
                Event::Assigned { consumer, part } => drop(open.remove(&(*consumer, *part))),
                Event::Poll { consumer, part, records, txn } => {
                    let session = *open.entry((*consumer, *part)).or_insert_with(|| {
                        book.sessions.push((*consumer, *part, Session::default()));
                        book.sessions.len() - 1
                    });
                    let records = history.seen(records);
                    book.sessions[session].2.polls.push(Poll { entry, records, txn: *txn });
                    book.observe(*part, records, entry, false);
                }
                Event::Final { part, start, records } => {
                    let records = history.seen(records);
                    let read =
                        book.finals.entry(*part).or_insert_with(|| FinalRead { start: *start, ..FinalRead::default() });
                    read.start = read.start.min(*start);
                    read.records.extend(records.iter().map(|seen| (*seen, entry)));
                    book.observe(*part, records, entry, true);
                }
                Event::End { txn, commit, .. } => {
                    let known = book.txns.entry(*txn).or_default();
                    if *commit {
                        known.commit_requested = Some(entry);
                    }
                }
                Event::Ended { txn, committed, .. } => {
                    let known = book.txns.entry(*txn).or_default();
                    if known.committed.is_some_and(|before| before != *committed) {
                        let what = format!("transaction {txn} is reported as both committed and aborted");
                        return Err(contradiction(entry, what));
                    }
                    known.committed = Some(*committed);
                }
                Event::Bounds { .. } | Event::PowerCut => {}
            }
        }
        book.sort();
        book.resolve_transactions();
        Ok(book)
    }

    fn outcome(
        &mut self,
        by_client: &BTreeMap<(Client, u64), usize>,
        entry: usize,
        client: Client,
        seq: u64,
        fate: SendOutcome,
        offset: Option<i64>,
    ) -> Result<(), HistoryError> {
        let name = || self.history.name_of(client).to_owned();
        let Some(&index) = by_client.get(&(client, seq)) else {
            return Err(contradiction(
                entry,
                format!("{} has an outcome for send {seq}, which it did not make", name()),
            ));
        };
        let sent = &mut self.sends[index];
        if sent.outcome.is_some() {
            return Err(contradiction(entry, format!("{} has two outcomes for send {seq}", name())));
        }
        (sent.status, sent.offset, sent.outcome) = (fate, offset, Some(entry));
        Ok(())
    }

    fn observe(&mut self, part: Part, records: &[Seen], entry: usize, at_end: bool) {
        self.observations.extend(records.iter().map(|seen| Observation { part, seen: *seen, entry, at_end }));
    }

    /// Sorts the observations. Call it after every change to them.
    pub(crate) fn sort(&mut self) {
        self.observations.sort_unstable();
        let sightings = &self.observations;
        self.observations_by_value = (0..sightings.len() as u32).collect();
        self.observations_by_value.sort_unstable_by_key(|&at| (sightings[at as usize].seen.value, at));
    }

    /// Derives the outcomes of transactional sends. A transaction with an unknown outcome counts as committed if any of
    /// its records was read, and all of them must then be present.
    fn resolve_transactions(&mut self) {
        let read_committed = self.history.setup.isolation == Isolation::ReadCommitted;
        let mut shown = Vec::new();
        for sent in self.sends.iter().filter(|sent| sent.txn.is_some()) {
            if read_committed && !self.observations_of(sent.value).is_empty() {
                shown.extend(sent.txn);
            }
        }
        for txn in shown {
            self.txns.entry(txn).or_default().committed.get_or_insert(true);
        }
        for sent in &mut self.sends {
            let Some(txn) = sent.txn else { continue };
            match self.txns.get(&txn).and_then(|txn| txn.committed) {
                Some(true) => {}
                Some(false) => sent.status = SendOutcome::Failed,
                None if sent.status == SendOutcome::Acked => sent.status = SendOutcome::Unknown,
                None => {}
            }
        }
    }

    /// Returns every read of a value, as indexes into `observations`, sorted by partition and offset.
    pub(crate) fn observations_of(&self, value: u64) -> &[u32] {
        let key = |at: &u32| self.observations[*at as usize].seen.value;
        let from = self.observations_by_value.partition_point(|at| key(at) < value);
        let to = self.observations_by_value.partition_point(|at| key(at) <= value);
        &self.observations_by_value[from..to]
    }

    /// Returns the observations of one partition, sorted by offset.
    pub(crate) fn observations_in(&self, part: Part) -> &[Observation] {
        let from = self.observations.partition_point(|s| s.part < part);
        let to = self.observations.partition_point(|s| s.part <= part);
        &self.observations[from..to]
    }

    /// Returns the highest offset that was read from a partition.
    pub(crate) fn highest_read(&self, part: Part) -> Option<i64> {
        self.observations_in(part).last().map(|s| s.seen.offset)
    }

    /// Returns the display name of an observation's reader.
    pub(crate) fn reader(&self, observation: &Observation) -> &str {
        match &self.history.entries()[observation.entry].event {
            Event::Poll { consumer, .. } => self.history.name_of(*consumer),
            _ => "the final read",
        }
    }

    /// Returns the display name of a send.
    pub(crate) fn name(&self, sent: &Sent) -> String {
        format!("value {} (send {} of {})", sent.value, sent.seq, self.history.name_of(sent.client))
    }

    /// Creates a finding for one partition.
    pub(crate) fn finding(&self, anomaly: Anomaly, part: Part, what: String, entries: &[usize]) -> Finding {
        let lines = entries.iter().map(|entry| History::line(*entry)).collect();
        Finding { anomaly, partition: self.history.part_name(part), what, lines }
    }

    pub(crate) fn counts(&self) -> Report {
        let fates = |fate| self.sends.iter().filter(|sent| sent.status == fate).count();
        Report {
            sends: self.sends.len(),
            acked: fates(SendOutcome::Acked),
            failed: fates(SendOutcome::Failed),
            unknown: fates(SendOutcome::Unknown),
            polled: self.observations.iter().filter(|s| !s.at_end).count(),
            final_records: self.observations.iter().filter(|s| s.at_end).count(),
            ..Report::default()
        }
    }
}

fn contradiction(entry: usize, what: String) -> HistoryError {
    HistoryError::Contradiction { line: History::line(entry), what }
}
