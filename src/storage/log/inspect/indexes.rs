//! Readers for index files and producer snapshots.

use std::fs::File;
use std::io::{BufReader, Read};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use crate::error::{IoContext, LogError};
use crate::index::{Entry, OffsetEntry, TimeEntry};

/// An iterator over the raw entries of an `.index` or `.timeindex` file. If the broker died while writing the file, it
/// ends in zeros, which are returned as entries too.
#[derive(Debug)]
pub struct IndexReader<E> {
    reader: BufReader<File>,
    path: PathBuf,
    remaining: u64,
    /// Number of bytes after the last complete entry. It is 0 in a valid file.
    pub odd_bytes: u64,
    entry: PhantomData<E>,
}

impl IndexReader<OffsetEntry> {
    /// Opens an `.index` file.
    pub fn offsets(path: &Path) -> Result<Self, LogError> {
        Self::open(path)
    }
}

impl IndexReader<TimeEntry> {
    /// Opens a `.timeindex` file.
    pub fn times(path: &Path) -> Result<Self, LogError> {
        Self::open(path)
    }
}

impl<E: Entry> IndexReader<E> {
    fn open(path: &Path) -> Result<Self, LogError> {
        let file = File::open(path).at("open", path)?;
        let bytes = file.metadata().at("stat", path)?.len();
        let left = bytes / E::LEN as u64;
        let odd_bytes = bytes % E::LEN as u64;
        Ok(IndexReader {
            reader: BufReader::new(file),
            path: path.to_owned(),
            remaining: left,
            odd_bytes,
            entry: PhantomData,
        })
    }

    fn read(&mut self) -> Result<E, LogError> {
        let mut bytes = [0u8; 12];
        self.reader.read_exact(&mut bytes[..E::LEN]).at("read", &self.path)?;
        Ok(E::decode(&bytes))
    }
}

macro_rules! iterate {
    ($entry:ty) => {
        impl Iterator for IndexReader<$entry> {
            type Item = Result<$entry, LogError>;

            fn next(&mut self) -> Option<Self::Item> {
                self.remaining = self.remaining.checked_sub(1)?;
                let entry = self.read();
                if entry.is_err() {
                    self.remaining = 0;
                }
                Some(entry)
            }
        }
    };
}

iterate!(OffsetEntry);
iterate!(TimeEntry);
