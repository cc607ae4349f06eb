//! The history of client operations and their results, in order. The simulator and the test harness for real processes
//! both pass this format to the checker.
//!
//! # File format
//! The file is UTF-8 JSON lines. The first line describes the run, and each further line is one event, in order. `at`
//! is the time in microseconds on the recorder's clock. Client and consumer names are arbitrary. A client records
//! `send` and `commit` *before* it sends the request, and all other events *after* it receives the response, so that an
//! earlier line is never caused by a later one.
//!
//! ```text
//! {"event":"history","version":1,"idempotent":true,"isolation":"read_committed"}
//! {"event":"send","at":10,"client":"p1","seq":0,"topic":"t","partition":0,"value":17}
//! {"event":"acked","at":14,"client":"p1","seq":0,"offset":5}
//! {"event":"failed","at":14,"client":"p1","seq":1}
//! {"event":"unknown","at":14,"client":"p1","seq":2}
//! {"event":"assigned","at":15,"consumer":"c1","topic":"t","partition":0}
//! {"event":"poll","at":20,"consumer":"c1","topic":"t","partition":0,"records":[[5,17],[6,19]]}
//! {"event":"final","at":99,"topic":"t","partition":0,"start":0,"records":[[5,17],[6,19]]}
//! ```
//!
//! - `send`: one record. `seq` numbers a client's sends in order, starting at 0. `value` is the record's content, a
//!   number that is unique in the history. A transactional send has `"txn":N`. A send that copies a record from another
//!   topic has that record's value as `"copy_of"`, and every record of a source partition must have exactly one copy at
//!   the end.
//! - `acked`: the send succeeded. `offset` is omitted if the client did not receive one.
//! - `failed`: the record was not written and never will be, because the broker rejected it or it was never sent.
//! - `unknown`: the record may have been written or may still be, as after a timeout. A send without an outcome counts
//!   as unknown.
//! - `assigned`: the consumer's position was reset by an assignment, a seek, or an out-of-range offset. The order of
//!   polls is only checked between two of these events.
//! - `poll`: the records that one poll returned for one partition, as pairs of offset and value. A poll inside a
//!   transaction (consume, transform, produce) has `"txn":N`.
//! - `final`: the records that a new consumer read from the partition's start to its end after the faults ended.
//!   `start` is the first offset, which is 0 unless records were deleted. A partition can have several consecutive
//!   `final` lines. A line without records means that the partition was empty.
//! - `commit`, `abort`: `{"event":"commit","at":30,"client":"p1","txn":7}`: the client requests the end of a
//!   transaction, whose number is unique in the history.
//! - `committed`, `aborted`: the client received this outcome. A transaction with neither event can have either
//!   outcome.
//! - `bounds`: `{"event":"bounds","at":40,"by":"node 1","topic":"t","partition":0,"start":3,"end":9}`: a source
//!   reported a partition's start and end offsets, one of which can be omitted. The source is a replica or the current
//!   leader, and the offsets from one source must never decrease.
//! - `power_cut`: `{"event":"power_cut","at":50}`: all nodes lost their unsynced data. The event comes before all
//!   requests to the restarted nodes, and after the acknowledgements and polls that clients had received but not yet
//!   returned. Its `at` is the time of the power cut, which may be before theirs.
//!
//! `isolation` is the isolation level of all consumers. `idempotent` says whether duplicates and reordering are
//! anomalies.

mod lines;

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

pub use lines::HistoryError;

/// A client or consumer of a history: an index into its names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client(pub u32);

/// A partition of a history: an index into its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part(pub u32);

/// One record as a reader saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Seen {
    /// The record's offset.
    pub offset: i64,
    /// The value from the record's send.
    pub value: u64,
}

/// The isolation level of the consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Committed transactions only.
    #[default]
    ReadCommitted,
    /// Everything below the high watermark.
    ReadUncommitted,
}

/// The parameters of a run that the checker needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setup {
    /// Whether producers were idempotent, so that each send is written once and in order.
    pub idempotent: bool,
    /// The consumers' isolation level.
    pub isolation: Isolation,
}

impl Default for Setup {
    fn default() -> Self {
        Setup { idempotent: true, isolation: Isolation::ReadCommitted }
    }
}

/// A client operation or result. The module documentation describes each event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// A record is handed to the producer.
    Send {
        /// The producer.
        client: Client,
        /// The number of this send among the client's sends.
        seq: u64,
        /// The target partition.
        part: Part,
        /// The record's content.
        value: u64,
        /// The transaction it belongs to.
        txn: Option<u64>,
        /// The value of the record that it copies.
        copy_of: Option<u64>,
    },
    /// The send succeeded.
    Acked {
        /// The producer.
        client: Client,
        /// The number of the send.
        seq: u64,
        /// The record's offset, if the client received one.
        offset: Option<i64>,
    },
    /// The send did not happen.
    Failed {
        /// The producer.
        client: Client,
        /// The number of the send.
        seq: u64,
    },
    /// The send may have happened.
    Unknown {
        /// The producer.
        client: Client,
        /// The number of the send.
        seq: u64,
    },
    /// A consumer's position was reset.
    Assigned {
        /// The consumer.
        consumer: Client,
        /// The partition.
        part: Part,
    },
    /// The records that one poll returned for one partition, as a range of [`History::seen`].
    Poll {
        /// The consumer.
        consumer: Client,
        /// The partition.
        part: Part,
        /// The records.
        records: Range<usize>,
        /// The transaction that the poll is part of.
        txn: Option<u64>,
    },
    /// A part of the final read.
    Final {
        /// The partition.
        part: Part,
        /// Its first offset.
        start: i64,
        /// The records.
        records: Range<usize>,
    },
    /// A client requests the end of a transaction.
    End {
        /// The producer.
        client: Client,
        /// The transaction.
        txn: u64,
        /// Whether it requests a commit.
        commit: bool,
    },
    /// A client received the outcome of a transaction.
    Ended {
        /// The producer.
        client: Client,
        /// The transaction.
        txn: u64,
        /// Whether it is committed.
        committed: bool,
    },
    /// A source reported a partition's start and end offsets.
    Bounds {
        /// The source: a replica or the current leader. Its offsets must never decrease.
        by: Client,
        /// The partition.
        part: Part,
        /// The start offset, if reported.
        start: Option<i64>,
        /// The end offset, if reported.
        end: Option<i64>,
    },
    /// All nodes lost power.
    PowerCut,
}

/// An event and its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// Microseconds on the recorder's clock.
    pub at: u64,
    /// The event.
    pub event: Event,
}

/// A recorded run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The parameters of the run.
    pub setup: Setup,
    entries: Vec<Entry>,
    seen: Vec<Seen>,
    clients: Names<String>,
    parts: Names<(String, i32)>,
}

/// Interned names, in order of first use.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Names<T: Ord> {
    list: Vec<T>,
    index: BTreeMap<T, u32>,
}

impl<T: Ord> Default for Names<T> {
    fn default() -> Self {
        Names { list: Vec::new(), index: BTreeMap::new() }
    }
}

impl<T: Ord + Clone> Names<T> {
    fn intern(&mut self, name: T) -> u32 {
        if let Some(&known) = self.index.get(&name) {
            return known;
        }
        let id = self.list.len() as u32;
        self.list.push(name.clone());
        self.index.insert(name, id);
        id
    }
}

impl History {
    /// Creates an empty history.
    pub(crate) fn new(setup: Setup) -> History {
        History { setup, ..History::default() }
    }

    /// Returns the client or consumer with this name, adding it if it is new.
    pub(crate) fn client(&mut self, name: &str) -> Client {
        Client(self.clients.intern(name.to_owned()))
    }

    /// Returns the partition with this name, adding it if it is new.
    pub(crate) fn part(&mut self, topic: &str, partition: i32) -> Part {
        Part(self.parts.intern((topic.to_owned(), partition)))
    }

    /// Returns a client's name.
    pub(crate) fn name_of(&self, client: Client) -> &str {
        self.clients.list.get(client.0 as usize).map_or("?", String::as_str)
    }

    /// Returns a partition's name, as in `orders-0`.
    pub(crate) fn part_name(&self, part: Part) -> String {
        self.parts.list.get(part.0 as usize).map_or_else(|| "?".to_owned(), |(topic, index)| format!("{topic}-{index}"))
    }

    /// Returns all partitions that appear in events.
    pub(crate) fn parts(&self) -> impl Iterator<Item = Part> + use<> {
        (0..self.parts.list.len() as u32).map(Part)
    }

    /// Returns the events in order.
    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the records of a poll or of the final read.
    pub(crate) fn seen(&self, records: &Range<usize>) -> &[Seen] {
        self.seen.get(records.clone()).unwrap_or_default()
    }

    /// Returns the line number of an event in the file. Line 1 is the setup.
    pub(crate) const fn line(entry: usize) -> usize {
        entry + 2
    }

    /// Adds an event without records.
    pub(crate) fn push(&mut self, at: u64, event: Event) {
        self.entries.push(Entry { at, event });
    }

    /// Adds a poll.
    pub(crate) fn poll(&mut self, at: u64, consumer: Client, part: Part, records: &[Seen], txn: Option<u64>) {
        let records = self.store_records(records);
        self.push(at, Event::Poll { consumer, part, records, txn });
    }

    /// Adds a part of the final read.
    pub(crate) fn read_at_end(&mut self, at: u64, part: Part, start: i64, records: &[Seen]) {
        let records = self.store_records(records);
        self.push(at, Event::Final { part, start, records });
    }

    fn store_records(&mut self, records: &[Seen]) -> Range<usize> {
        let from = self.seen.len();
        self.seen.extend_from_slice(records);
        from..self.seen.len()
    }
}
