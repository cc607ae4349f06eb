//! The send queue of a connection: bytes and file ranges, written in order. File ranges are sent with `sendfile`.
//! An unchecked range is verified first, one write quantum at a time.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::os::fd::AsFd as _;

use bytes::Buf as _;
use smallvec::SmallVec;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::unsent_range::UnsentRange;
use crate::api::response::{Chunk, Response};
use logbus_log::{FileSlice, Verified};
use logbus_platform::socket;

/// File ranges up to this size are copied into memory and sent with the surrounding bytes, in one write instead of
/// three.
const MAX_COPIED_RANGE: usize = 16 * 1024;
/// No more ranges are copied while this many bytes wait in memory, because no budget counts the copies.
const MAX_COPIED_BYTES: usize = 1024 * 1024;
/// Maximum number of bytes sent before yielding to other tasks. Also the size of one disk read.
pub(super) const WRITE_QUANTUM: usize = 1024 * 1024;
/// Maximum number of slices in one vectored write.
const MAX_IO_SLICES: usize = 32;

/// Queue of response data that has not been sent yet.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    chunks: VecDeque<Chunk>,
    /// Number of bytes of the first file range that are verified and known to be in the page cache.
    warm: usize,
    /// Number of queued bytes held in memory.
    unsent: usize,
}

/// The outcome of a write attempt.
#[derive(Debug)]
pub(super) enum Progress {
    /// Everything was sent.
    Done,
    /// The socket's send buffer is full.
    Blocked,
    /// The write quantum is used up, and more data is queued.
    Yield,
    /// This range, at the front of the queue, must be read from disk first, and verified if it is unchecked.
    Cold(FileSlice),
}

impl Outbox {
    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Returns the number of unsent bytes held in memory.
    pub(super) const fn unsent(&self) -> usize {
        self.unsent
    }

    /// Queues a response.
    pub(super) fn push(&mut self, response: Response) -> io::Result<()> {
        for chunk in response.chunks {
            match chunk {
                Chunk::File(slice)
                    if slice.len <= MAX_COPIED_RANGE && self.unsent < MAX_COPIED_BYTES && !slice.is_unchecked() =>
                {
                    let copy = slice.read_if_resident().map_err(|error| UnsentRange::attach(&slice, error))?;
                    self.queue(copy.map_or(Chunk::File(slice), |copy| Chunk::Bytes(copy.into())));
                }
                Chunk::Bytes(bytes) if bytes.is_empty() => {}
                chunk => self.queue(chunk),
            }
        }
        Ok(())
    }

    fn queue(&mut self, chunk: Chunk) {
        if let Chunk::Bytes(bytes) = &chunk {
            self.unsent += bytes.len();
        }
        self.chunks.push_back(chunk);
    }

    /// Records that the first `len` bytes of the first file range are now in the page cache.
    pub(super) fn warmed(&mut self, len: usize) {
        self.warm = len;
    }

    /// Records that the start of the first file range is valid and in the page cache. It becomes a chunk of its own, so
    /// that an unchecked range always starts with a batch.
    pub(super) fn verified(&mut self, verified: Verified) {
        let Some(Chunk::File(front)) = self.chunks.front_mut() else { return };
        let (valid, rest) = front.split(verified);
        *front = valid;
        if let Some(rest) = rest {
            self.chunks.insert(1, Chunk::File(rest));
        }
        self.warm = verified.len;
    }

    /// Makes the start of the first chunk ready to send. Returns the range to read from disk if that is necessary.
    #[inline]
    fn prepare_front(&mut self) -> Option<FileSlice> {
        let Some(Chunk::File(slice)) = self.chunks.front() else { return None };
        if self.warm > 0 {
            return None;
        }

        let next = slice.first(WRITE_QUANTUM);
        if next.is_unchecked() {
            // A corrupt batch also goes to the disk's threads, which return the error.
            let Some(verified) = next.verify_cached() else { return Some(next) };
            self.verified(verified);
        } else if next.is_resident() {
            self.warm = next.len;
        } else {
            return Some(next);
        }
        None
    }

    /// Writes until the socket is full, the queue is empty, or the write quantum is used up.
    #[inline]
    pub(super) fn write(&mut self, stream: &TcpStream) -> io::Result<Progress> {
        self.write_counted(stream, &mut 0)
    }

    /// Like [`Self::write`], and adds the number of bytes sent to `total`.
    #[inline]
    pub(super) fn write_counted(&mut self, stream: &TcpStream, total: &mut u64) -> io::Result<Progress> {
        let mut sent = 0;
        while !self.chunks.is_empty() {
            if sent >= WRITE_QUANTUM {
                return Ok(Progress::Yield);
            }
            if let Some(cold) = self.prepare_front() {
                return Ok(Progress::Cold(cold));
            }

            let result = match &self.chunks[0] {
                Chunk::File(slice) => Self::send_file(stream, &slice.first(self.warm)),
                Chunk::Bytes(_) => self.send_bytes(stream),
            };

            match result {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(len) => {
                    sent += len;
                    *total += len as u64;
                    self.advance(len);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Progress::Blocked),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Progress::Done)
    }

    /// Moves queued data, including file ranges, into `buf`, for transports that cannot use `sendfile`. Returns the
    /// number of bytes. If that is zero, also returns the range that must be read from disk first.
    pub(super) fn take(&mut self, buf: &mut [u8]) -> io::Result<(usize, Option<FileSlice>)> {
        let mut taken = 0;
        while !self.chunks.is_empty() && taken < buf.len() {
            if let Some(cold) = self.prepare_front() {
                return Ok(if taken == 0 { (0, Some(cold)) } else { (taken, None) });
            }

            let buf = &mut buf[taken..];
            let len = match &self.chunks[0] {
                Chunk::Bytes(bytes) => {
                    let len = bytes.len().min(buf.len());
                    buf[..len].copy_from_slice(&bytes[..len]);
                    len
                }
                Chunk::File(slice) => {
                    let len = self.warm.min(slice.len).min(buf.len());
                    slice.read_exact_at(&mut buf[..len], 0).map_err(|error| UnsentRange::attach(slice, error))?;
                    len
                }
            };

            taken += len;
            self.advance(len);
        }
        Ok((taken, None))
    }

    fn send_file(stream: &TcpStream, slice: &FileSlice) -> io::Result<usize> {
        let mut position = slice.position;
        let send = || socket::send_file(stream.as_fd(), &slice.file, &mut position, slice.len);
        match stream.try_io(Interest::WRITABLE, send) {
            Ok(0) => Err(UnsentRange::attach(slice, io::ErrorKind::UnexpectedEof.into())),
            Ok(sent) => Ok(sent),
            Err(error) => Err(UnsentRange::attach(slice, error)),
        }
    }

    fn send_bytes(&self, stream: &TcpStream) -> io::Result<usize> {
        match (self.chunks.front(), self.chunks.get(1)) {
            (Some(Chunk::Bytes(bytes)), None) => stream.try_write(bytes),
            // A file range follows. Hold the bytes back so that they share its first packet.
            (Some(Chunk::Bytes(bytes)), Some(Chunk::File(_))) => {
                stream.try_io(Interest::WRITABLE, || socket::send_more(stream.as_fd(), bytes))
            }
            _ => {
                let mut slices = SmallVec::<IoSlice<'_>, MAX_IO_SLICES>::new();
                for chunk in self.chunks.iter().take(MAX_IO_SLICES) {
                    let Chunk::Bytes(bytes) = chunk else { break };
                    slices.push(IoSlice::new(bytes));
                }
                stream.try_write_vectored(&slices)
            }
        }
    }

    fn advance(&mut self, mut sent: usize) {
        while sent > 0 {
            let Some(front) = self.chunks.front_mut() else { return };
            let len = front.len();
            if sent < len {
                match front {
                    Chunk::Bytes(bytes) => {
                        bytes.advance(sent);
                        self.unsent -= sent;
                    }
                    Chunk::File(slice) => {
                        slice.position += sent as u64;
                        slice.len -= sent;
                        self.warm = self.warm.saturating_sub(sent);
                    }
                }
                return;
            }

            sent -= len;
            if let Some(Chunk::Bytes(_)) = self.chunks.pop_front() {
                self.unsent -= len;
            }
            self.warm = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::sync::Arc;

    use super::*;
    use crate::net::cold_reads::ColdReads;
    use logbus_log::{AppendOptions, BatchToAppend, Log, RecoverySpec};
    use logbus_model::{LeaderEpoch, Offset, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, RecordToWrite};

    /// Writes ten batches that together exceed two write quanta, and returns them as an unchecked range.
    fn old_range(dir: &std::path::Path) -> FileSlice {
        let long_ago = TimestampMs(1_700_000_000_000);
        let mut builder = BatchBuilder::new(BuilderOptions::default());
        builder.append(&RecordToWrite { timestamp: long_ago, value: Some(&vec![7; 300_000]), ..Default::default() });
        let bytes = builder.build().unwrap();
        let batch = BatchToAppend { header: BatchHeader::parse(&bytes).unwrap(), bytes: &bytes };

        let (mut log, _) = Log::open(dir, Arc::default(), RecoverySpec::default(), long_ago).unwrap();
        log.append(&[batch; 10], LeaderEpoch(0), long_ago, &AppendOptions::default()).unwrap();
        log.read(Offset(0), usize::MAX, log.end_offset(), true).unwrap().unwrap()
    }

    /// Takes a range out of an outbox as a connection does. Returns the bytes, and the error that ended them.
    async fn send(range: &FileSlice) -> (Vec<u8>, Option<io::Error>) {
        let mut outbox = Outbox::default();
        outbox.push(Response { chunks: [Chunk::File(range.clone())].into(), errors: None }).unwrap();

        let cold_reads = ColdReads::new(None);
        let mut sent = Vec::new();
        let mut buffer = vec![0; 70_000];
        while !outbox.is_empty() {
            let (len, cold) = outbox.take(&mut buffer).unwrap();
            sent.extend_from_slice(&buffer[..len]);
            let Some(cold) = cold else { continue };
            match cold_reads.warm(cold, 0).await {
                Ok(read) => outbox.verified(read.verified.unwrap()),
                Err(error) => return (sent, Some(error)),
            }
        }
        (sent, None)
    }

    #[tokio::test]
    async fn an_old_range_is_sent_up_to_its_first_corrupt_batch_whether_or_not_it_is_cached() {
        for is_evicted in [false, true] {
            // The temporary directory may be a tmpfs, which never evicts pages.
            let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
            let range = old_range(dir.path());
            let evict = || {
                if is_evicted {
                    range.file.sync_data().unwrap();
                    logbus_platform::file::evict(&range.file, 0, None).unwrap();
                }
            };
            let mut content = vec![0; range.len];
            range.read_exact_at(&mut content, 0).unwrap();

            evict();
            let (sent, error) = send(&range).await;
            assert!(sent == content && error.is_none(), "{error:?}");

            let valid_len = range.len / 10 * 6;
            std::os::unix::fs::FileExt::write_all_at(&*range.file, b"9", valid_len as u64 + 200_000).unwrap();
            evict();
            let (sent, error) = send(&range).await;
            assert!(sent == content[..valid_len], "{} bytes", sent.len());
            assert!(error.unwrap().downcast::<UnsentRange>().is_ok());
        }
    }

    #[test]
    fn a_response_of_many_small_ranges_is_copied_only_up_to_a_limit() {
        let content: Vec<u8> = (0..3 * MAX_COPIED_BYTES).map(|index| (index % 251) as u8).collect();
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&content).unwrap();
        let file = Arc::new(file);
        let range = |position: usize| {
            Chunk::File(FileSlice {
                file: Arc::clone(&file),
                position: position as u64,
                len: MAX_COPIED_RANGE,
                segment_base: Offset(0),
                hot: true,
                upper_bound: Offset(1),
                unchecked: None,
            })
        };

        let mut outbox = Outbox::default();
        let chunks = (0..content.len()).step_by(MAX_COPIED_RANGE).map(range).collect();
        outbox.push(Response { chunks, errors: None }).unwrap();
        assert_eq!(outbox.unsent(), MAX_COPIED_BYTES);

        let mut sent = vec![0; content.len()];
        assert_eq!(outbox.take(&mut sent).unwrap().0, content.len());
        assert!(sent == content && outbox.is_empty());
    }
}
