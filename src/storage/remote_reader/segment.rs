//! A remote segment whose manifest has been read, and the positions at which its windows start.

use parking_lot::Mutex;

use crate::cache::Cached;
use crate::window::WINDOW_BYTES;
use logbus_model::{Offset, Uuid};
use logbus_segment_objects::{IndexKind, ObjectError, SegmentObjects, SegmentStore};
use logbus_tiering::{RemotePartition, RemoteSegment};

/// The start of a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Boundary {
    /// The batches before the position end below this offset.
    pub(crate) offset: Offset,
    pub(crate) position: u64,
    /// Whether the batches before it have been read. Otherwise it comes from the index, which has no checksum.
    pub(crate) is_verified: bool,
}

#[derive(Debug)]
pub(crate) struct OpenSegment {
    pub(crate) id: Uuid,
    pub(crate) end: Offset,
    pub(crate) objects: SegmentObjects,
    /// In ascending order. The first one is at position 0.
    boundaries: Mutex<Vec<Boundary>>,
}

impl Cached for OpenSegment {
    fn bytes(&self) -> usize {
        // A compressed segment has the size of each chunk in its manifest.
        4 * size_of::<Boundary>() * (self.objects.size() / WINDOW_BYTES) as usize
    }
}

impl OpenSegment {
    pub(crate) async fn load(
        store: SegmentStore,
        partition: RemotePartition,
        segment: RemoteSegment,
    ) -> Result<OpenSegment, ObjectError> {
        let objects = store.open(&partition, &segment).await?;
        let needs_index = objects.size() > WINDOW_BYTES;
        let index = if needs_index { objects.index(IndexKind::Offset).await? } else { Default::default() };
        let boundaries = Mutex::new(boundaries(&index, segment.start, objects.size()));
        Ok(OpenSegment { id: segment.id, end: segment.end, objects, boundaries })
    }

    /// Returns the position of the window in which to start looking for `offset`.
    pub(crate) fn position_of(&self, offset: Offset) -> u64 {
        let boundaries = self.boundaries.lock();
        boundaries[boundaries.partition_point(|boundary| boundary.offset <= offset).saturating_sub(1)].position
    }

    /// Returns the positions of up to `count` windows after the one at `position`.
    pub(crate) fn positions_after(&self, position: u64, count: usize) -> Vec<u64> {
        let boundaries = self.boundaries.lock();
        let later = &boundaries[boundaries.partition_point(|boundary| boundary.position <= position)..];
        later.iter().take(count).map(|boundary| boundary.position).collect()
    }

    /// Returns the boundary at `position`, or else the one before it.
    pub(crate) fn boundary_at(&self, position: u64) -> Boundary {
        let boundaries = self.boundaries.lock();
        boundaries[boundaries.partition_point(|boundary| boundary.position <= position).saturating_sub(1)]
    }

    /// Records that the batches before `position` end at `offset`.
    pub(crate) fn learn(&self, offset: Offset, position: u64) {
        let (mut boundaries, learned) = (self.boundaries.lock(), Boundary { offset, position, is_verified: true });
        match boundaries.binary_search_by_key(&position, |boundary| boundary.position) {
            Ok(at) => boundaries[at] = learned,
            Err(at) if position < self.objects.size() => boundaries.insert(at, learned),
            Err(_) => {}
        }
    }
}

/// Selects the entries of an offset index that are at most a window apart, where it has enough of them.
fn boundaries(index: &[u8], base: Offset, size: u64) -> Vec<Boundary> {
    let mut chosen = vec![Boundary { offset: base, position: 0, is_verified: true }];
    let mut previous = chosen[0];
    let entries = index.as_chunks::<8>().0.iter().map(|&[a, b, c, d, e, f, g, h]| Boundary {
        offset: base + i64::from(u32::from_be_bytes([a, b, c, d])),
        position: u64::from(u32::from_be_bytes([e, f, g, h])),
        is_verified: false,
    });
    let end = Boundary { offset: Offset(i64::MAX), position: size, is_verified: false };
    for entry in entries.filter(|entry| entry.position < size).chain([end]) {
        if entry.position <= previous.position || entry.offset <= previous.offset {
            continue;
        }
        let window_start = chosen[chosen.len() - 1].position;
        if entry.position - window_start > WINDOW_BYTES && previous.position > window_start {
            chosen.push(previous);
        }
        previous = entry;
    }
    chosen
}
