//! The quorum's log on our log room.

mod engine;

use std::collections::VecDeque;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use openraft::EntryPayload;
use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::entries::{from_batch, starting_at, to_batches};
use super::segments;
use super::types::{Entry, LogId, Membership, Types, Vote, epoch_of, log_id, offset_of};
use super::vote_file::VoteFile;
use super::{FollowerFetch, QuorumError, QuorumSettings, Stretch};
use logbus_log::files::{FileKind, Space, segment_file_name, spend_reserve, sync_dir};
use logbus_log::storage::{METADATA_DIR, checkpoints_in};
use logbus_log::{AppendError, BatchToAppend, Log, LogError, ReadError};
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_wire::batch::{BatchHeader, HEADER_LEN, batches};

/// Entries kept in memory behind the log's end: the engine reads back what it just wrote, to apply it.
const TAIL: usize = 8_192;
const READ_BYTES: usize = 4 << 20;
/// What the engine gets at a time while it applies entries.
const STREAM_BYTES: usize = 256 << 10;

/// How long the metadata log waits between two looks for room on its disk.
const ROOM_PAUSE: Duration = Duration::from_millis(500);
/// Looks for room before a vote is given up, and the node with it.
const ROOM_LOOKS: u32 = 120;

fn io_error(e: impl std::fmt::Display) -> io::Error {
    io::Error::other(e.to_string())
}

/// The same, where who asked may wait for room.
fn append_error(e: AppendError) -> io::Error {
    let kind = if matches!(&e, AppendError::Log(fault) if fault.is_full()) {
        io::ErrorKind::StorageFull
    } else {
        io::ErrorKind::Other
    };
    io::Error::new(kind, e.to_string())
}

/// The log, its newest entries, and what stands below it.
struct Inner {
    log: Log,
    /// Bytes that the log has room for whatever others write to the disk.
    room: u64,
    tail: VecDeque<Entry>,
    /// The batch in which the last read from disk ended, until the next append: at start the engine goes through the
    /// log 64 entries at a time, and a batch may have thousands.
    batch: Vec<Entry>,
    /// The last entry that the newest snapshot made unnecessary.
    purged: Option<LogId>,
    vote: VoteFile,
    /// Newest known members, for leaders' change records.
    members: Membership,
}

pub(super) struct Shared {
    inner: Mutex<Inner>,
    dir: PathBuf,
    node_id: i32,
}

/// Work for the thread that waits for the disk, in the order in which it must reach it.
enum Job {
    Flush(IOFlushed<Types>),
    Vote(Vote, oneshot::Sender<Result<(), io::Error>>),
    Close(oneshot::Sender<()>),
}

/// The log store: appends on the caller, waits for the disk on a thread of its own, one wait for all that waits.
pub(super) struct LogStore {
    shared: Arc<Shared>,
    jobs: Sender<Job>,
}

/// Closes the log in order once the engine has stopped.
pub(super) struct Closer {
    jobs: Sender<Job>,
    thread: Option<JoinHandle<()>>,
}

/// Reads entries, also those that are not on disk yet.
#[derive(Clone)]
pub(super) struct Reader {
    shared: Arc<Shared>,
}

impl LogStore {
    pub(super) fn open(settings: &QuorumSettings, members: Membership) -> Result<(LogStore, Closer), QuorumError> {
        let dir = settings.metadata_dir.join(METADATA_DIR);
        let node_id = settings.node_id.get();
        let snapshot = checkpoints_in(&dir)?.last().map(|(name, _)| *name).filter(|name| name.end > Offset::ZERO);
        let start = snapshot.map_or(Offset::ZERO, |name| name.end);
        let mut log = segments::open(settings, &dir, start)?;
        // What a killed process wrote may be in the page cache alone, and the engine takes all that it finds for kept.
        log.flush(log.end_offset(), TimestampMs::now())?;
        sync_dir(&dir)?;
        let purged = snapshot.map(|name| log_id(name.epoch, name.end + -1));
        let vote = VoteFile::open(&dir, node_id, settings.directory_id)?;
        let room = Space::of(&dir)?.reserve / 4;
        let mut inner = Inner { log, room, tail: VecDeque::new(), batch: Vec::new(), purged, vote, members };
        inner.doubt_vote()?;
        inner.load(start).map_err(|e| QuorumError::Record { path: dir.clone(), reason: e.to_string() })?;
        let shared = Arc::new(Shared { inner: Mutex::new(inner), dir, node_id });
        let (jobs, queue) = channel();
        let worker = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("metadata-log".to_owned())
            .spawn(move || write_out(&worker, &queue))
            .map_err(|e| QuorumError::Engine(format!("cannot start a thread: {e}")))?;
        let closer = Closer { jobs: jobs.clone(), thread: Some(thread) };
        Ok((LogStore { shared, jobs }, closer))
    }

    /// The newest members that the log names, committed or not.
    pub(super) fn members(&self) -> Membership {
        self.shared.inner.lock().members.clone()
    }

    pub(super) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    fn stopped() -> io::Error {
        io_error("the thread of the metadata log has stopped")
    }
}

impl Shared {
    /// Gives away what is kept for the metadata log. Whether there was something, so that it need not wait for room.
    fn spend_reserve(&self, looks: u32, fault: &dyn std::fmt::Display) -> bool {
        let spent = self.dir.parent().is_some_and(spend_reserve);
        if !spent && looks == 0 {
            tracing::warn!("the metadata log waits for room: {fault}");
        }
        spent
    }

    /// Reads for a follower: whole batches that end at or below `high_watermark`.
    pub(super) fn read_committed(&self, fetch: &FollowerFetch, high_watermark: Offset) -> Result<Stretch, LogError> {
        let FollowerFetch { from, last_epoch, most, .. } = *fetch;
        let inner = self.inner.lock();
        let log_start = inner.first();
        if from < log_start {
            let newest = checkpoints_in(&self.dir)?.pop().map(|(name, _)| name);
            return newest.map(Stretch::Snapshot).ok_or_else(|| LogError::Corrupt {
                path: self.dir.clone(),
                reason: format!("the log begins at {log_start}, but no snapshot stands before it"),
            });
        }
        if last_epoch != LeaderEpoch::NONE && from > log_start {
            let (epoch, end) = inner.log.end_offset_for_epoch(last_epoch);
            if epoch != last_epoch || end < from {
                let snapshot_end = inner.purged.as_ref().map_or(LeaderEpoch::NONE, epoch_of);
                let epoch = if epoch == LeaderEpoch::NONE { snapshot_end } else { epoch };
                return Ok(Stretch::Diverging { epoch, end: end.max(log_start) });
            }
        }
        let mut bytes = Vec::new();
        if from < high_watermark {
            let read = inner.log.read(from, most, high_watermark, true).map_err(|e| match e {
                ReadError::Log(fault) => fault,
                ReadError::OutOfRange { .. } => {
                    LogError::Corrupt { path: self.dir.clone(), reason: format!("offset {from} is out of range") }
                }
            })?;
            if let Some(slice) = read {
                let path = || self.dir.clone();
                bytes = vec![0; slice.len];
                slice.file.read_exact_at(&mut bytes, slice.position).map_err(|source| LogError::Io {
                    action: "read",
                    path: path(),
                    source,
                })?;
                // What is beyond the high watermark may yet go.
                let whole = batches(&bytes)
                    .map_while(Result::ok)
                    .take_while(|(header, _)| header.next_offset() <= high_watermark)
                    .map(|(_, batch)| batch.len())
                    .sum();
                bytes.truncate(whole);
            }
        }
        let bytes = starting_at(&bytes.into(), from).map_err(|e| LogError::Corrupt {
            path: self.dir.clone(),
            reason: format!("the batch of offset {from}: {e}"),
        })?;
        Ok(Stretch::Batches { bytes, high_watermark, log_start })
    }
}

impl Closer {
    /// Waits until everything is on disk and the log is closed.
    pub(super) async fn close(mut self) {
        let (done, wait) = oneshot::channel();
        if self.jobs.send(Job::Close(done)).is_ok() {
            let _ = wait.await;
        }
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The disk thread. Jobs that came while it waited are answered by one sync.
fn write_out(shared: &Shared, queue: &Receiver<Job>) {
    while let Ok(first) = queue.recv() {
        let mut flushes = Vec::new();
        let mut next = Some(first);
        while let Some(job) = next {
            match job {
                Job::Flush(callback) => flushes.push(callback),
                Job::Vote(vote, done) => {
                    // Order between votes and entries matters: what came before goes first.
                    flush(shared, &mut flushes);
                    let _ = done.send(save(shared, &vote).map_err(io_error));
                }
                Job::Close(done) => {
                    flush(shared, &mut flushes);
                    let _ = shared.inner.lock().log.checkpoint(TimestampMs::now());
                    let _ = done.send(());
                    return;
                }
            }
            next = queue.try_recv().ok();
        }
        flush(shared, &mut flushes);
    }
}

/// Makes a vote durable. On a full disk the reserve is for that; without one it waits for room.
fn save(shared: &Shared, vote: &Vote) -> Result<(), LogError> {
    let mut looks = 0;
    loop {
        let saved = shared.inner.lock().vote.save(vote);
        match saved {
            Err(fault) if fault.is_full() && looks < ROOM_LOOKS => {
                if !shared.spend_reserve(looks, &fault) {
                    looks += 1;
                    std::thread::sleep(ROOM_PAUSE);
                }
            }
            saved => return saved,
        }
    }
}

fn flush(shared: &Shared, waiting: &mut Vec<IOFlushed<Types>>) {
    if waiting.is_empty() {
        return;
    }
    let ticket = shared.inner.lock().log.flush_ticket();
    let result = match ticket {
        Ok(None) => Ok(()),
        Ok(Some(ticket)) => {
            let synced = ticket.sync(); // without the lock: appends go on meanwhile
            shared.inner.lock().log.flushed(&ticket, synced, TimestampMs::now())
        }
        Err(e) => Err(e),
    };
    for callback in waiting.drain(..) {
        callback.io_completed(result.as_ref().map_err(io_error).copied());
    }
}

impl Inner {
    fn end(&self) -> Offset {
        self.log.end_offset()
    }

    /// Holds the vote against the log: a node that gave it is never behind what it wrote since, unless the file lies. It
    /// might vote twice in a term.
    fn doubt_vote(&self) -> Result<(), LogError> {
        let term = self.vote.vote().map_or(-1, |vote| vote.leader_id.term);
        match self.log.latest_epoch() {
            Some(epoch) if epoch.get() > term && self.vote.vote().is_some() => Err(LogError::Corrupt {
                path: self.vote.path().to_owned(),
                reason: format!("it says epoch {term}, and the log has records of epoch {epoch}"),
            }),
            _ => Ok(()),
        }
    }

    fn note_members(&mut self, entry: &Entry) {
        if let EntryPayload::Membership(members) = &entry.payload {
            self.members = members.clone();
        }
    }

    /// Reads the log from `from` on, for the members that it names and for its tail: in pieces, as a log may be long
    /// and only its tail is kept.
    fn load(&mut self, from: Offset) -> io::Result<()> {
        let mut next = from;
        loop {
            let entries = self.read_log(next, self.end(), READ_BYTES)?;
            if entries.is_empty() {
                return Ok(());
            }
            for entry in entries {
                // No checksum covers the offset of a batch. Here every offset has its entry.
                let offset = offset_of(&entry.log_id);
                if offset != next {
                    let file = segment_file_name(self.log.segment_of(next), FileKind::Log);
                    return Err(io::Error::other(format!("{file}: offset {offset} stands where {next} belongs")));
                }
                next = offset.next();
                self.note_members(&entry);
                self.tail.push_back(entry);
            }
            self.trim_tail();
        }
    }

    fn trim_tail(&mut self) {
        let surplus = self.tail.len().saturating_sub(TAIL);
        self.tail.drain(..surplus);
        // A command of many records may have made it large once.
        self.tail.shrink_to(2 * TAIL);
    }

    fn first(&self) -> Offset {
        self.purged.as_ref().map_or(Offset::ZERO, |id| offset_of(id).next())
    }

    fn append(&mut self, entries: &[Entry], leader: i32) -> io::Result<()> {
        let now = TimestampMs::now();
        for entry in entries {
            self.note_members(entry);
        }
        let built = to_batches(entries, leader, &self.members, now)?;
        let parsed: Vec<(BatchHeader, &Vec<u8>)> = built
            .iter()
            .map(|raw| BatchHeader::parse(raw).map(|header| (header, raw)).map_err(io_error))
            .collect::<Result<_, _>>()?;
        let to_append: Vec<BatchToAppend<'_>> =
            parsed.iter().map(|(header, raw)| BatchToAppend { header: *header, bytes: raw }).collect();
        if !to_append.is_empty() {
            self.log.append_as_follower(&to_append, now).map_err(append_error)?;
            self.log.keep_room(self.room).map_err(io_error)?;
        }
        // Of a command of 100,000 records only the end is kept here.
        let surplus = entries.len().saturating_sub(TAIL);
        if surplus > 0 {
            self.tail.clear();
        }
        self.tail.extend(entries[surplus..].iter().cloned());
        self.trim_tail();
        self.batch = Vec::new();
        Ok(())
    }

    /// Entries from `from` to below `to`, as far as `most` bytes of batches go.
    fn read(&mut self, from: Offset, to: Offset, most: usize) -> io::Result<Vec<Entry>> {
        let (from, to) = (from.max(self.first()), to.min(self.end()));
        if from >= to {
            return Ok(Vec::new());
        }
        match self.tail.front().map(|entry| offset_of(&entry.log_id)) {
            Some(first) if from >= first => {
                let at = (from - first) as usize;
                let count = (to - from) as usize;
                Ok(self.tail.iter().skip(at).take(count).cloned().collect())
            }
            _ => self.read_log(from, to, most),
        }
    }

    fn read_log(&mut self, from: Offset, to: Offset, most: usize) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let mut next = from;
        let mut taken = 0;
        while next < to && taken < most {
            let at_hand = self.batch.partition_point(|entry| offset_of(&entry.log_id) < next);
            if let Some(entry) = self.batch.get(at_hand)
                && offset_of(&entry.log_id) == next
            {
                let within = self.batch[at_hand..].iter().take_while(|entry| offset_of(&entry.log_id) < to);
                entries.extend(within.cloned());
                next = entries.last().map_or(to, |entry| offset_of(&entry.log_id).next());
                continue;
            }
            // A record takes some 60 bytes: not more is read than is likely wanted.
            let likely = usize::try_from(to - next).unwrap_or(usize::MAX).saturating_mul(128);
            // Not up to `to`, which may stand inside a batch.
            let slice = match self.log.read(next, likely.min(most).min(READ_BYTES), self.end(), true) {
                Ok(Some(slice)) => slice,
                Ok(None) => break,
                Err(ReadError::OutOfRange { .. }) => break,
                Err(e) => return Err(io_error(e)),
            };
            let mut raw = vec![0; slice.len];
            slice.file.read_exact_at(&mut raw, slice.position)?;
            taken += raw.len();
            for batch in batches(&raw) {
                let (header, bytes) = batch.map_err(io_error)?;
                if header.base_offset >= to {
                    break;
                }
                if header.next_offset() > to {
                    self.batch.clear();
                    from_batch(&header, bytes, header.base_offset, &mut self.batch).map_err(io_error)?;
                    let wanted = |entry: &&Entry| (next..to).contains(&offset_of(&entry.log_id));
                    entries.extend(self.batch.iter().filter(wanted).cloned());
                    return Ok(entries);
                }
                from_batch(&header, bytes, next, &mut entries).map_err(io_error)?;
                next = header.next_offset();
            }
        }
        Ok(entries)
    }

    /// Cuts everything from `from` on. A batch that is cut through is written anew as far as it stays.
    fn truncate(&mut self, from: Offset, leader: i32) -> io::Result<()> {
        if from >= self.end() {
            return Ok(());
        }
        let mut base = from;
        if let Some(slice) = self.log.read(from, 1, self.end(), true).map_err(io_error)? {
            let mut head = [0; HEADER_LEN];
            slice.file.read_exact_at(&mut head, slice.position)?;
            base = BatchHeader::parse(&head).map_err(io_error)?.base_offset.min(from);
        }
        let kept = self.read(base, from, usize::MAX)?;
        self.log.truncate_to(base, TimestampMs::now()).map_err(io_error)?;
        self.tail.retain(|entry| offset_of(&entry.log_id) < base);
        self.batch = Vec::new();
        self.append(&kept, leader)
    }
}

#[cfg(test)]
mod tests;
