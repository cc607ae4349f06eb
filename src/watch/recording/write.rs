//! What is written: looks come in, the bytes to append to the file come out.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, Write as _};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value};
use zstd::stream::write::Encoder;

use super::patch::{between, between_lists};
use super::{Head, Line, NAME, VERSION};
use crate::Picture;
use crate::events::{Incident, keep};
use crate::parts::{Looked, Part, Seen};
use crate::samples::Snapshot;

/// A chapter is at least so long, in milliseconds: each repeats all that is known.
const SHORTEST: i64 = 60_000;
/// And at most so long: reading begins at one.
const LONGEST: i64 = 600_000;
/// What a crash may cost, in milliseconds: so often everything is handed over.
const HELD_BACK: i64 = 1_000;
/// zstd's own default: a stronger one costs several times the processor time for a tenth.
const LEVEL: i32 = 3;

/// How fast a recording may grow. Where offsets of tens of thousands of partitions move every second, they are kept as often
/// as this allows; who serves and what happened is kept each time.
#[derive(Clone, Copy, Debug)]
struct Budget {
    left: i64,
    at: i64,
}

impl Budget {
    /// Bytes a second: 115 MB an hour.
    const RATE: i64 = 32 << 10;
    /// Bytes that may come at once: everything about a large cluster.
    const MOST: i64 = 4 << 20;
    /// So many bytes of text count as one that is written: packed well, they still take time to make.
    const TEXT: usize = 16;

    fn allows(&mut self, now: i64) -> bool {
        let more = (now - self.at).clamp(0, LONGEST) * Self::RATE / 1000;
        (self.left, self.at) = ((self.left + more).min(Self::MOST), now.max(self.at));
        self.left > 0
    }
}

/// Makes a recording.
pub struct Recorder {
    /// What is known now.
    picture: Picture,
    /// What happened lately: a chapter begins with it.
    events: VecDeque<Incident>,
    /// What the lines so far add up to.
    written: Snapshot,
    seen: Seen,
    /// Parts that were answered since offsets were written.
    answered: BTreeSet<Part>,
    encoder: Encoder<'static, Vec<u8>>,
    chapter: Option<Chapter>,
    handed_over: i64,
    budget: Budget,
}

/// The chapter that is being written.
struct Chapter {
    begun: i64,
    /// Bytes of text that it began with, and that came since.
    whole: usize,
    changes: usize,
}

impl Recorder {
    /// Begins a recording of looks that are an `interval` apart.
    ///
    /// # Errors
    /// Where zstd has no memory.
    pub fn new(interval: Duration) -> io::Result<Recorder> {
        Ok(Recorder {
            picture: Picture { interval, ..Picture::default() },
            events: VecDeque::new(),
            written: Snapshot::default(),
            seen: Seen::default(),
            answered: BTreeSet::new(),
            encoder: encoder()?,
            chapter: None,
            handed_over: 0,
            budget: Budget { left: Budget::MOST, at: 0 },
        })
    }

    /// Takes in what came of a look; what is to be appended to the file now.
    pub fn take(&mut self, looked: Looked) -> io::Result<Vec<u8>> {
        let (part, is_told) = (looked.part, looked.answer.is_ok());
        if is_told {
            self.answered.insert(part);
        }
        self.picture.learn(looked);
        self.line((!is_told).then_some(part))
    }

    /// Notes what no look tells: what was done from here.
    pub fn note(&mut self, incident: Incident) -> io::Result<Vec<u8>> {
        self.picture.now = self.picture.now.max(incident.at);
        self.picture.note(incident);
        self.line(None)
    }

    /// Looks are further apart from now on, or closer.
    pub fn pace(&mut self, interval: Duration) -> io::Result<()> {
        self.picture.interval = interval;
        // A head says it.
        self.end_chapter()
    }

    /// Ends the recording; what is to be appended to the file.
    pub fn finish(mut self) -> io::Result<Vec<u8>> {
        self.end_chapter()?;
        Ok(std::mem::take(self.encoder.get_mut()))
    }

    /// As if a large cluster had used up all the room there is.
    #[cfg(test)]
    pub(super) const fn spend_all(&mut self) {
        self.budget.left = -Budget::RATE * 60;
    }

    fn line(&mut self, lost: Option<Part>) -> io::Result<Vec<u8>> {
        let at = self.picture.now;
        let is_over = |c: &Chapter| {
            let age = at - c.begun;
            age >= LONGEST || age >= SHORTEST && c.changes >= c.whole
        };
        if self.chapter.as_ref().is_some_and(is_over) {
            self.end_chapter()?;
        }
        let happened: Vec<Incident> = self.picture.incidents.drain(..).collect();
        happened.iter().for_each(|incident| keep(&mut self.events, incident.clone()));
        let is_first = self.chapter.is_none();
        let mut line = Line { at, parts: Vec::new(), lost, events: happened, change: Map::new() };
        if is_first {
            let interval_ms = u64::try_from(self.picture.interval.as_millis()).unwrap_or(u64::MAX);
            self.put(&Head { recording: NAME.to_owned(), version: VERSION, at, interval_ms })?;
            line.events = self.events.iter().cloned().collect();
        }
        if self.budget.allows(at) || is_first {
            line.parts = std::mem::take(&mut self.answered).into_iter().collect();
            self.lists(&mut line.change)?;
        }
        self.rest(&mut line.change)?;
        let bytes = self.put(&line)?;
        match &mut self.chapter {
            Some(chapter) => chapter.changes += bytes,
            None => self.chapter = Some(Chapter { begun: at, whole: bytes, changes: 0 }),
        }
        if at - self.handed_over >= HELD_BACK {
            self.encoder.flush()?;
            self.handed_over = at;
        }
        let ready = std::mem::take(self.encoder.get_mut());
        self.budget.left -= i64::try_from(ready.len() + bytes / Budget::TEXT).unwrap_or(i64::MAX);
        Ok(ready)
    }

    /// What there may be tens of thousands of.
    fn lists(&mut self, change: &mut Map<String, Value>) -> io::Result<()> {
        let (old, new) = (&mut self.written, &self.picture.snapshot);
        let lists = [
            ("topics", between_lists(&old.topics, &new.topics)?),
            ("groups", between_lists(&old.groups, &new.groups)?),
            ("moves", changed(&old.moves, &new.moves)?),
        ];
        for (name, patch) in lists {
            change.extend(patch.map(|patch| (name.to_owned(), patch)));
        }
        old.topics.clone_from(&new.topics);
        old.groups.clone_from(&new.groups);
        old.moves.clone_from(&new.moves);
        Ok(())
    }

    /// All else.
    fn rest(&mut self, change: &mut Map<String, Value>) -> io::Result<()> {
        let (old, new) = (&mut self.written, &self.picture.snapshot);
        let rest = [
            ("cluster_id", changed(&old.cluster_id, &new.cluster_id)?),
            ("controller", changed(&old.controller, &new.controller)?),
            ("leaderless", changed(&old.leaderless, &new.leaderless)?),
            ("brokers", between_lists(&old.brokers, &new.brokers)?),
            ("quorum", changed(&old.quorum, &new.quorum)?),
            ("transactions", changed(&old.transactions, &new.transactions)?),
            ("seen", changed(&self.seen, &self.picture.seen)?),
        ];
        for (name, patch) in rest {
            change.extend(patch.map(|patch| (name.to_owned(), patch)));
        }
        old.cluster_id.clone_from(&new.cluster_id);
        old.controller = new.controller;
        old.leaderless.clone_from(&new.leaderless);
        old.brokers.clone_from(&new.brokers);
        old.quorum.clone_from(&new.quorum);
        old.transactions.clone_from(&new.transactions);
        self.seen.clone_from(&self.picture.seen);
        Ok(())
    }

    /// Writes a line; how long it is.
    fn put(&mut self, line: &impl Serialize) -> io::Result<usize> {
        let mut text = serde_json::to_vec(line)?;
        text.push(b'\n');
        self.encoder.write_all(&text)?;
        Ok(text.len())
    }

    /// Ends the chapter; the next line begins another one, with an empty document.
    fn end_chapter(&mut self) -> io::Result<()> {
        if self.chapter.take().is_none() {
            return Ok(());
        }
        let ended = std::mem::replace(&mut self.encoder, encoder()?).finish()?;
        *self.encoder.get_mut() = ended;
        (self.written, self.seen, self.handed_over) = (Snapshot::default(), Seen::default(), 0);
        Ok(())
    }
}

fn encoder() -> io::Result<Encoder<'static, Vec<u8>>> {
    let mut encoder = Encoder::new(Vec::new(), LEVEL)?;
    // Damage is found, not shown.
    encoder.include_checksum(true)?;
    Ok(encoder)
}

fn changed<T: Serialize + PartialEq>(old: &T, new: &T) -> io::Result<Option<Value>> {
    if old == new {
        return Ok(None);
    }
    Ok(between(&serde_json::to_value(old)?, &serde_json::to_value(new)?))
}
