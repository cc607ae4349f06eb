//! Reads and writes a history as JSON lines.

use std::io::{self, BufRead, Write};

use serde::{Deserialize, Serialize};

use super::{Client, Event, History, Isolation, Part, Seen, Setup};

/// The format version. Increase it when the meaning of a line changes.
const VERSION: u32 = 1;

/// An invalid history file.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The file cannot be read.
    #[error("line {line}: {source}")]
    Read {
        /// The line at which reading stopped.
        line: usize,
        /// The cause.
        source: io::Error,
    },
    /// A line is not an event.
    #[error("line {line} is not an event of a history: {source}")]
    Parse {
        /// The line.
        line: usize,
        /// The parse error.
        source: serde_json::Error,
    },
    /// The first line does not describe the run.
    #[error("line 1 must describe the run: {{\"event\":\"history\",\"version\":1,…}}")]
    NoSetup,
    /// The format version is not supported.
    #[error("unsupported history format version {0}: expected version {VERSION}")]
    Version(u32),
    /// The history contradicts itself and cannot be checked.
    #[error("line {line}: {what}")]
    Contradiction {
        /// The line.
        line: usize,
        /// A description of the contradiction.
        what: String,
    },
}

/// A line of the file. Names are strings here and indexes in [`Event`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case", deny_unknown_fields)]
enum Line {
    History {
        version: u32,
        idempotent: bool,
        isolation: Isolation,
    },
    Send {
        at: u64,
        client: String,
        seq: u64,
        topic: String,
        partition: i32,
        value: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        txn: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        copy_of: Option<u64>,
    },
    Acked {
        at: u64,
        client: String,
        seq: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        offset: Option<i64>,
    },
    Failed {
        at: u64,
        client: String,
        seq: u64,
    },
    Unknown {
        at: u64,
        client: String,
        seq: u64,
    },
    Assigned {
        at: u64,
        consumer: String,
        topic: String,
        partition: i32,
    },
    Poll {
        at: u64,
        consumer: String,
        topic: String,
        partition: i32,
        records: Vec<(i64, u64)>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        txn: Option<u64>,
    },
    Final {
        at: u64,
        topic: String,
        partition: i32,
        #[serde(default)]
        start: i64,
        records: Vec<(i64, u64)>,
    },
    Commit {
        at: u64,
        client: String,
        txn: u64,
    },
    Abort {
        at: u64,
        client: String,
        txn: u64,
    },
    Committed {
        at: u64,
        client: String,
        txn: u64,
    },
    Aborted {
        at: u64,
        client: String,
        txn: u64,
    },
    Bounds {
        at: u64,
        by: String,
        topic: String,
        partition: i32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        start: Option<i64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        end: Option<i64>,
    },
    PowerCut {
        at: u64,
    },
}

impl History {
    /// Reads a history file. Empty lines are rejected, because reports derive line numbers from event indexes.
    ///
    /// # Errors
    /// Fails at the first line that cannot be read or is not an event.
    pub fn read(input: impl BufRead) -> Result<History, HistoryError> {
        let mut history: Option<History> = None;
        for (at, text) in input.lines().enumerate() {
            let line = at + 1;
            let text = text.map_err(|source| HistoryError::Read { line, source })?;
            let parsed = serde_json::from_str(&text).map_err(|source| HistoryError::Parse { line, source })?;
            match (&mut history, parsed) {
                (None, Line::History { version: VERSION, idempotent, isolation }) => {
                    history = Some(History::new(Setup { idempotent, isolation }));
                }
                (None, Line::History { version, .. }) => return Err(HistoryError::Version(version)),
                (None, _) => return Err(HistoryError::NoSetup),
                (Some(_), Line::History { .. }) => {
                    let what = "the run is described a second time: a file can contain only one history".to_owned();
                    return Err(HistoryError::Contradiction { line, what });
                }
                (Some(history), event) => history.push_line(event),
            }
        }
        history.ok_or(HistoryError::NoSetup)
    }

    fn push_line(&mut self, line: Line) {
        let seen = |records: Vec<(i64, u64)>| {
            records.into_iter().map(|(offset, value)| Seen { offset, value }).collect::<Vec<_>>()
        };
        let (at, event) = match line {
            Line::History { .. } => return,
            Line::Send { at, client, seq, topic, partition, value, txn, copy_of } => {
                let client = self.client(&client);
                let part = self.part(&topic, partition);
                (at, Event::Send { client, seq, part, value, txn, copy_of })
            }
            Line::Acked { at, client, seq, offset } => (at, Event::Acked { client: self.client(&client), seq, offset }),
            Line::Failed { at, client, seq } => (at, Event::Failed { client: self.client(&client), seq }),
            Line::Unknown { at, client, seq } => (at, Event::Unknown { client: self.client(&client), seq }),
            Line::Assigned { at, consumer, topic, partition } => {
                (at, Event::Assigned { consumer: self.client(&consumer), part: self.part(&topic, partition) })
            }
            Line::Poll { at, consumer, topic, partition, records, txn } => {
                let consumer = self.client(&consumer);
                let part = self.part(&topic, partition);
                return self.poll(at, consumer, part, &seen(records), txn);
            }
            Line::Final { at, topic, partition, start, records } => {
                let part = self.part(&topic, partition);
                return self.read_at_end(at, part, start, &seen(records));
            }
            Line::Commit { at, client, txn } => (at, Event::End { client: self.client(&client), txn, commit: true }),
            Line::Abort { at, client, txn } => (at, Event::End { client: self.client(&client), txn, commit: false }),
            Line::Committed { at, client, txn } => {
                (at, Event::Ended { client: self.client(&client), txn, committed: true })
            }
            Line::Aborted { at, client, txn } => {
                (at, Event::Ended { client: self.client(&client), txn, committed: false })
            }
            Line::Bounds { at, by, topic, partition, start, end } => {
                (at, Event::Bounds { by: self.client(&by), part: self.part(&topic, partition), start, end })
            }
            Line::PowerCut { at } => (at, Event::PowerCut),
        };
        self.push(at, event);
    }

    /// Writes the file.
    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        let Setup { idempotent, isolation } = self.setup;
        let setup = Line::History { version: VERSION, idempotent, isolation };
        for line in
            std::iter::once(setup).chain(self.entries().iter().map(|entry| self.line_of(entry.at, &entry.event)))
        {
            serde_json::to_writer(&mut *out, &line)?;
            out.write_all(b"\n")?;
        }
        out.flush()
    }

    fn line_of(&self, at: u64, event: &Event) -> Line {
        let client = |client: &Client| self.name_of(*client).to_owned();
        let part = |part: &Part| self.parts.list[part.0 as usize].clone();
        let pairs = |range| self.seen(range).iter().map(|seen| (seen.offset, seen.value)).collect();
        match event {
            Event::Send { client: by, seq, part: to, value, txn, copy_of } => {
                let ((topic, partition), value, txn, copy_of) = (part(to), *value, *txn, *copy_of);
                Line::Send { at, client: client(by), seq: *seq, topic, partition, value, txn, copy_of }
            }
            Event::Acked { client: by, seq, offset } => {
                Line::Acked { at, client: client(by), seq: *seq, offset: *offset }
            }
            Event::Failed { client: by, seq } => Line::Failed { at, client: client(by), seq: *seq },
            Event::Unknown { client: by, seq } => Line::Unknown { at, client: client(by), seq: *seq },
            Event::Assigned { consumer, part: of } => {
                let (topic, partition) = part(of);
                Line::Assigned { at, consumer: client(consumer), topic, partition }
            }
            Event::Poll { consumer, part: of, records, txn } => {
                let (topic, partition) = part(of);
                Line::Poll { at, consumer: client(consumer), topic, partition, records: pairs(records), txn: *txn }
            }
            Event::Final { part: of, start, records } => {
                let (topic, partition) = part(of);
                Line::Final { at, topic, partition, start: *start, records: pairs(records) }
            }
            Event::End { client: by, txn, commit: true } => Line::Commit { at, client: client(by), txn: *txn },
            Event::End { client: by, txn, commit: false } => Line::Abort { at, client: client(by), txn: *txn },
            Event::Ended { client: by, txn, committed: true } => Line::Committed { at, client: client(by), txn: *txn },
            Event::Ended { client: by, txn, committed: false } => Line::Aborted { at, client: client(by), txn: *txn },
            Event::Bounds { by, part: of, start, end } => {
                let (topic, partition) = part(of);
                Line::Bounds { at, by: client(by), topic, partition, start: *start, end: *end }
            }
            Event::PowerCut => Line::PowerCut { at },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"{"event":"history","version":1,"idempotent":true,"isolation":"read_committed"}
{"event":"send","at":10,"client":"p1","seq":0,"topic":"t","partition":0,"value":17}
{"event":"acked","at":14,"client":"p1","seq":0,"offset":5}
{"event":"send","at":15,"client":"p1","seq":1,"topic":"t","partition":0,"value":18,"txn":7}
{"event":"acked","at":16,"client":"p1","seq":1}
{"event":"send","at":16,"client":"p1","seq":2,"topic":"t","partition":1,"value":19,"txn":8,"copy_of":17}
{"event":"unknown","at":17,"client":"p1","seq":2}
{"event":"commit","at":18,"client":"p1","txn":7}
{"event":"committed","at":19,"client":"p1","txn":7}
{"event":"abort","at":18,"client":"p1","txn":8}
{"event":"aborted","at":19,"client":"p1","txn":8}
{"event":"assigned","at":20,"consumer":"c1","topic":"t","partition":0}
{"event":"poll","at":21,"consumer":"c1","topic":"t","partition":0,"records":[[5,17],[6,18]],"txn":9}
{"event":"failed","at":22,"client":"p1","seq":3}
{"event":"bounds","at":22,"by":"leader","topic":"t","partition":0,"start":5,"end":7}
{"event":"power_cut","at":23}
{"event":"final","at":99,"topic":"t","partition":0,"start":5,"records":[[5,17]]}
"#;

    #[test]
    fn file_round_trips() {
        let history = History::read(FILE.as_bytes()).unwrap();
        let mut written = Vec::new();
        history.write(&mut written).unwrap();
        assert_eq!(String::from_utf8(written).unwrap(), FILE);
        assert_eq!(History::line(history.entries().len() - 1), FILE.lines().count());
    }

    #[test]
    fn errors_name_the_invalid_line() {
        let error = |text: &str| History::read(text.as_bytes()).unwrap_err().to_string();
        let setup = FILE.lines().next().unwrap();
        assert!(error("").starts_with("line 1 must describe the run"));
        assert!(error("{\"event\":\"failed\",\"at\":1,\"client\":\"p\",\"seq\":1}").starts_with("line 1 must"));
        assert!(error(&setup.replace(":1,", ":2,")).contains("version 2"));
        assert!(error(&format!("{setup}\n{{\"event\":\"sent\"}}")).starts_with("line 2 is not an event"));
        assert!(
            error(&format!("{setup}\n{{\"event\":\"failed\",\"at\":1,\"client\":\"p\",\"seq\":1,\"x\":1}}"))
                .contains("`x`")
        );
        assert!(error(&format!("{setup}\n{setup}")).starts_with("line 2: the run is described a second time"));
    }
}
