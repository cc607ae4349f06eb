//! Decides what to read from disk before a connection asks for it, so that the disk does not idle while a consumer
//! receives one response and sends its next fetch.

use std::fs::File;
use std::sync::{Arc, Weak};

use logbus_log::FileSlice;

/// Number of files that are followed per connection. A consumer that takes turns among more gets no read-ahead, which
/// bounds the page cache that it fills.
const MAX_STREAMS: usize = 8;
/// Distance to read ahead, in responses of the latest size.
const RESPONSES_AHEAD: u64 = 8;
const MAX_BYTES_AHEAD: u64 = 8 << 20;

/// A file that the connection had to wait for.
#[derive(Debug)]
struct Stream {
    /// Does not keep the space of a deleted segment.
    file: Weak<File>,
    /// Start of the range that was sent last.
    position: u64,
    /// End of what has been read, or is being read.
    read_until: u64,
}

/// The files that one connection reads from disk.
#[derive(Debug, Default)]
pub(super) struct ReadAhead {
    streams: Vec<Stream>,
}

impl ReadAhead {
    pub(super) const fn is_idle(&self) -> bool {
        self.streams.is_empty()
    }

    /// Records that a range was not in the page cache.
    pub(super) fn missed(&mut self, slice: &FileSlice) {
        if self.index_of(slice).is_none() {
            if self.streams.len() == MAX_STREAMS {
                self.streams.remove(0);
            }
            let (file, position) = (Arc::downgrade(&slice.file), slice.position);
            self.streams.push(Stream { file, position, read_until: position });
        }
    }

    /// Records that a range is about to be sent, and returns the range to read ahead. That may reach past the file's end.
    pub(super) fn sending(&mut self, slice: &FileSlice) -> Option<FileSlice> {
        let index = self.index_of(slice)?;
        let stream = &mut self.streams[index];
        if slice.hot || slice.position < stream.position {
            // The reader has caught up, or has gone back.
            self.streams.remove(index);
            return None;
        }
        stream.position = slice.position;
        let (end, ahead) =
            (slice.position + slice.len as u64, (slice.len as u64 * RESPONSES_AHEAD).min(MAX_BYTES_AHEAD));
        // Waiting until half is used up makes the disk's requests larger.
        if stream.read_until > end + ahead / 2 {
            return None;
        }
        let position = stream.read_until.max(end);
        stream.read_until = end + ahead;
        Some(FileSlice { position, len: (stream.read_until - position) as usize, ..slice.clone() })
    }

    fn index_of(&self, slice: &FileSlice) -> Option<usize> {
        self.streams.iter().position(|stream| stream.file.as_ptr() == Arc::as_ptr(&slice.file))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Offset;

    fn file() -> Arc<File> {
        Arc::new(tempfile::tempfile().unwrap())
    }

    fn mebibyte(file: &Arc<File>, number: u64) -> FileSlice {
        let (file, segment_base, upper_bound) = (Arc::clone(file), Offset(0), Offset(1));
        FileSlice { file, position: number << 20, len: 1 << 20, segment_base, hot: false, upper_bound, unchecked: None }
    }

    fn ahead_of(read_ahead: &mut ReadAhead, slice: &FileSlice) -> Option<(u64, usize)> {
        read_ahead.sending(slice).map(|range| (range.position >> 20, range.len >> 20))
    }

    #[test]
    fn reads_each_range_once_after_the_first_miss() {
        let (file, mut read_ahead) = (file(), ReadAhead::default());
        assert_eq!(ahead_of(&mut read_ahead, &mebibyte(&file, 0)), None);
        read_ahead.missed(&mebibyte(&file, 0));
        let ranges: Vec<_> = (1..10).filter_map(|at| ahead_of(&mut read_ahead, &mebibyte(&file, at))).collect();
        assert_eq!(ranges, [(2, 8), (10, 4), (14, 4)]);
    }

    #[test]
    fn stops_when_the_reader_catches_up_or_goes_back() {
        let file = file();
        for next in [FileSlice { hot: true, ..mebibyte(&file, 6) }, mebibyte(&file, 4)] {
            let mut read_ahead = ReadAhead::default();
            read_ahead.missed(&mebibyte(&file, 5));
            assert_eq!(ahead_of(&mut read_ahead, &next), None);
            assert!(read_ahead.is_idle());
        }
    }

    #[test]
    fn follows_a_bounded_number_of_files() {
        let (files, mut read_ahead) = (Vec::from_iter((0..100).map(|_| file())), ReadAhead::default());
        files.iter().for_each(|file| read_ahead.missed(&mebibyte(file, 0)));
        let followed = files.iter().filter_map(|file| read_ahead.sending(&mebibyte(file, 1)));
        assert_eq!(followed.count(), MAX_STREAMS);
    }
}
