//! The chunks of a compressed `.log` object. Each is one zstd frame, and all but the last have the same original size.

use std::ops::Range;

use crate::error::{Invalid, damaged, unsupported};
use logbus_model::base64_decode;

/// The largest chunk that is decompressed. Aiven advises 4 MiB.
const MAX_CHUNK_BYTES: u64 = 64 << 20;
/// The most chunks in a segment: those of the largest segment in chunks of 8 KiB.
const MAX_CHUNKS: u64 = 1 << 18;

/// A validated chunk index of type `variable`.
#[derive(Clone, Debug)]
pub(crate) struct Chunks {
    original_chunk_size: u64,
    original_size: u64,
    /// The position of each chunk in the object, followed by the object's size.
    positions: std::sync::Arc<[u32]>,
}

impl Chunks {
    /// Decodes the manifest's `transformedChunks`. `chunk_size` must not be 0.
    pub(crate) fn parse(chunk_size: u64, original_size: u64, encoded: &str) -> Result<Chunks, Invalid> {
        let count = original_size.div_ceil(chunk_size);
        let largest = chunk_size.min(original_size);
        if largest > MAX_CHUNK_BYTES {
            return unsupported(format!("its compressed chunks have {largest} bytes; the limit is {MAX_CHUNK_BYTES}"));
        }
        if count > MAX_CHUNKS {
            return unsupported(format!("it has {count} compressed chunks; the limit is {MAX_CHUNKS}"));
        }
        // The longest encoding has a count, a base, a width and four bytes for each size.
        let list = base64_decode(encoded).and_then(|frame| zstd::bulk::decompress(&frame, 9 + 4 * count as usize).ok());
        let Some(sizes) = list.and_then(|list| decode_sizes(&list, count)) else {
            return damaged(format!("transformedChunks is not a list of {count} sizes"));
        };
        let max_size = zstd::zstd_safe::compress_bound(largest as usize) as u64;
        let mut positions = vec![0];
        let mut position = 0;
        for size in sizes {
            position += size;
            match u32::try_from(position) {
                Ok(position) if (1..=max_size).contains(&size) => positions.push(position),
                _ => return damaged(format!("a chunk of up to {largest} bytes cannot be compressed to {size} bytes")),
            }
        }
        Ok(Chunks { original_chunk_size: chunk_size, original_size, positions: positions.into() })
    }

    pub(crate) const fn original_chunk_size(&self) -> u64 {
        self.original_chunk_size
    }

    /// Returns the size of the object.
    pub(crate) fn stored_size(&self) -> u64 {
        self.position(self.positions.len() as u64 - 1)
    }

    /// Returns the part of the object that contains `range`, a non-empty range within the original file.
    pub(crate) fn stored_range(&self, range: &Range<u64>) -> Range<u64> {
        let chunks = self.covering(range);
        self.position(chunks.start)..self.position(chunks.end)
    }

    /// Returns the original bytes in `range`, given those in its [`Chunks::stored_range`].
    pub(crate) fn decompress(&self, range: &Range<u64>, stored: &[u8]) -> Result<Vec<u8>, Invalid> {
        let mut original = Vec::with_capacity((range.end - range.start) as usize);
        let mut rest = stored;
        for chunk in self.covering(range) {
            let position = self.position(chunk);
            let start = chunk * self.original_chunk_size;
            let size = self.original_chunk_size.min(self.original_size - start);
            let Some((frame, after)) = rest.split_at_checked((self.position(chunk + 1) - position) as usize) else {
                return damaged(format!("the chunk at position {position} is incomplete"));
            };
            rest = after;
            let bytes = match zstd::bulk::decompress(frame, size as usize) {
                Ok(bytes) if bytes.len() as u64 == size => bytes,
                _ => return damaged(format!("the chunk at position {position} is not a zstd frame of {size} bytes")),
            };
            let wanted = range.start.saturating_sub(start) as usize..(range.end - start).min(size) as usize;
            original.extend_from_slice(&bytes[wanted]);
        }
        Ok(original)
    }

    fn covering(&self, range: &Range<u64>) -> Range<u64> {
        range.start / self.original_chunk_size..range.end.div_ceil(self.original_chunk_size)
    }

    fn position(&self, chunk: u64) -> u64 {
        u64::from(self.positions[chunk as usize])
    }
}

/// Decodes a list of `count` sizes. It starts with the count and ends with the last size. In a longer list, the other
/// sizes are between them: a base, the width of a difference in bytes, and each size's difference from the base.
fn decode_sizes(list: &[u8], count: u64) -> Option<Vec<u64>> {
    let mut rest = list;
    let mut number = |width: u64| {
        let (bytes, after) = rest.split_at_checked(width as usize)?;
        rest = after;
        Some(bytes.iter().fold(0u64, |value, &byte| (value << 8) | u64::from(byte)))
    };
    if number(4)? != count {
        return None;
    }
    let mut sizes = Vec::new();
    if count > 1 {
        let base = number(4)?;
        let width = number(1).filter(|width| (1..=4).contains(width))?;
        for _ in 1..count {
            sizes.push(base + number(width)?);
        }
    }
    if count > 0 {
        sizes.push(number(4)?);
    }
    rest.is_empty().then_some(sizes)
}
