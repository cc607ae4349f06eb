//! Lookup by timestamp in remote segments (ListOffsets).

use std::sync::Arc;

use crate::cache::{Key, Priority};
use crate::segment::OpenSegment;
use crate::window::WINDOW_BYTES;
use crate::{RemoteError, RemoteReader, RemoteView, until_ready};
use logbus_log::tiered::first_record;
use logbus_model::{Offset, TimestampMs};
use logbus_segment_objects::{IndexKind, ObjectError};

impl RemoteReader {
    /// Returns the timestamp and offset of the first record from `from` on whose timestamp is at or after `timestamp`.
    /// `None` if there is none before the local log. Call it on the reader's runtime.
    ///
    /// # Errors
    /// [`RemoteError`] if a segment that may have the record cannot be read.
    pub async fn offset_for_timestamp(
        &self,
        view: &dyn RemoteView,
        timestamp: TimestampMs,
        mut from: Offset,
    ) -> Result<Option<(TimestampMs, Offset)>, RemoteError> {
        while from < view.local_start() {
            let (segment, valid_end) = view.segment_at(from).ok_or(RemoteError::Hole(from))?;
            if segment.max_timestamp >= timestamp {
                let open = until_ready(|| self.open(view.partition(), &segment, Priority::Demand)).await?;
                if open.objects.size() > WINDOW_BYTES {
                    let index = open.objects.index(IndexKind::Timestamp).await?;
                    from = from.max(segment.start + last_earlier_offset(&index, timestamp));
                }
                let found = self.search(&open, timestamp, from).await?;
                if let Some(found) = found.filter(|(_, offset)| *offset < valid_end) {
                    return Ok(Some(found));
                }
            }
            from = valid_end;
        }
        Ok(None)
    }

    async fn search(
        &self,
        open: &Arc<OpenSegment>,
        timestamp: TimestampMs,
        from: Offset,
    ) -> Result<Option<(TimestampMs, Offset)>, RemoteError> {
        let mut cursor = from;
        while let Some(window) = until_ready(|| self.window_of(open, cursor)).await? {
            self.cache.finish(Key::Window(open.id, window.position));
            for (entry, bytes) in window.entries_after(cursor) {
                cursor = entry.last_offset.next();
                let is_unreliable = entry.header.is_some_and(|header| header.max_timestamp < header.base_timestamp);
                if entry.max_timestamp < timestamp && !is_unreliable {
                    continue;
                }
                let found = first_record(&entry, bytes, |time, offset| time >= timestamp && offset >= from);
                let found = found.map_err(|error| ObjectError::Damaged {
                    url: open.objects.log_url(),
                    reason: format!("invalid batch at position {}: {error}", entry.position),
                })?;
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }
}

/// Returns the relative offset of the last entry of a time index that is before `timestamp`, or 0.
fn last_earlier_offset(index: &[u8], timestamp: TimestampMs) -> i64 {
    let entries = index.as_chunks::<12>().0.iter().map(|&[a, b, c, d, e, f, g, h, i, j, k, l]| {
        (i64::from_be_bytes([a, b, c, d, e, f, g, h]), i64::from(u32::from_be_bytes([i, j, k, l])))
    });
    entries.take_while(|(time, _)| *time < timestamp.get()).last().map_or(0, |(_, offset)| offset)
}
