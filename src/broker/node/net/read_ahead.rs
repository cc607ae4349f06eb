//! Decides how much to read from disk beyond the range that a connection waits for.

use std::fs::File;
use std::sync::{Arc, Weak};

use logbus_log::FileSlice;

/// Number of files that are followed per connection. A consumer that takes turns among more gets no read-ahead, which
/// bounds the page cache that it fills.
const MAX_STREAMS: usize = 8;
/// Distance to read ahead, in ranges of the size that is missing.
const RANGES_AHEAD: usize = 7;
/// Maximum distance between two reads of a sequential reader. The kernel's own read-ahead has loaded what lies between.
const MAX_GAP_BYTES: u64 = 8 << 20;

/// A file that the connection had to wait for.
#[derive(Debug)]
struct Stream {
    /// Does not keep the space of a deleted segment.
    file: Weak<File>,
    /// End of the latest read.
    read_until: u64,
}

impl Stream {
    fn has_file_of(&self, slice: &FileSlice) -> bool {
        self.file.as_ptr() == Arc::as_ptr(&slice.file)
    }
}

/// The files that one connection reads from disk.
#[derive(Debug, Default)]
pub(super) struct ReadAhead {
    streams: Vec<Stream>,
}

impl ReadAhead {
    /// Returns the number of bytes to read after a range that is not in the page cache.
    pub(super) fn bytes_after(&self, missing: &FileSlice) -> usize {
        // A range that ends earlier was evicted before its turn, or the reader has gone back.
        let continues = |stream: &Stream| {
            stream.has_file_of(missing)
                && end_of(missing) > stream.read_until
                && missing.position <= stream.read_until + MAX_GAP_BYTES
        };
        if self.streams.iter().any(continues) { missing.len * RANGES_AHEAD } else { 0 }
    }

    /// Records that a range was read from disk.
    pub(super) fn record(&mut self, read: &FileSlice) {
        self.streams.retain(|stream| !stream.has_file_of(read));
        if self.streams.len() == MAX_STREAMS {
            self.streams.remove(0);
        }
        self.streams.push(Stream { file: Arc::downgrade(&read.file), read_until: end_of(read) });
    }
}

const fn end_of(slice: &FileSlice) -> u64 {
    slice.position + slice.len as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Offset;

    fn file() -> Arc<File> {
        Arc::new(tempfile::tempfile().unwrap())
    }

    /// Misses one mebibyte, and returns the number of mebibytes that are read after it.
    fn miss(read_ahead: &mut ReadAhead, file: &Arc<File>, number: u64) -> usize {
        let file = Arc::clone(file);
        let segment_base = Offset(0);
        let upper_bound = Offset(1);
        let position = number << 20;
        let len = 1 << 20;
        let missing = FileSlice { file, position, len, segment_base, hot: false, upper_bound, unchecked: None };
        let ahead = read_ahead.bytes_after(&missing);
        read_ahead.record(&FileSlice { len: len + ahead, ..missing });
        ahead >> 20
    }

    fn misses<const N: usize>(numbers: [u64; N]) -> [usize; N] {
        let file = file();
        let mut read_ahead = ReadAhead::default();
        numbers.map(|number| miss(&mut read_ahead, &file, number))
    }

    #[test]
    fn reads_ahead_from_the_second_miss_of_a_sequential_reader() {
        assert_eq!(misses([0, 1, 9, 19]), [0, 7, 7, 7]);
    }

    #[test]
    fn does_not_read_ahead_of_a_reader_that_jumps() {
        assert_eq!(misses([500, 250, 375, 312]), [0; 4]);
    }

    #[test]
    fn starts_over_when_a_range_was_evicted_before_its_turn() {
        assert_eq!(misses([0, 1, 4, 5]), [0, 7, 0, 7]);
    }

    #[test]
    fn follows_a_bounded_number_of_files() {
        for (count, expected) in [(MAX_STREAMS, 7), (MAX_STREAMS + 1, 0)] {
            let files = Vec::from_iter((0..count).map(|_| file()));
            let mut read_ahead = ReadAhead::default();
            let mut turn = |number| Vec::from_iter(files.iter().map(|file| miss(&mut read_ahead, file, number)));
            assert_eq!([turn(0), turn(1)], [vec![0; count], vec![expected; count]]);
        }
    }
}
