//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::TimestampMs;

use crate::api::ApiKey;
use crate::batch::{BatchError, BatchHeader, TimestampType, compute_crc};

impl ApiKey {
    #[deprecated(note = "use `header::RequestHeader`, which chooses its version")]
    pub const fn request_header_version(self, version: i16) -> i16 {
        if self.is_flexible(version) { 2 } else { 1 }
    }
}

impl BatchHeader {
    #[deprecated(note = "use `set_timestamp`, `encode` and `compute_crc`")]
    pub fn stamp_timestamp(
        batch: &mut [u8],
        timestamps: TimestampType,
        max_timestamp: TimestampMs,
    ) -> Result<(), BatchError> {
        let mut header = BatchHeader::parse(batch)?;
        let needed = header.size_in_bytes();
        let have = batch.len();
        let before = header.encode();
        let batch = batch.get_mut(..needed).ok_or(BatchError::Truncated { needed, have })?;
        header.set_timestamp(timestamps, max_timestamp);
        if header.encode() != before {
            batch[..before.len()].copy_from_slice(&header.encode());
            header.crc = compute_crc(batch);
            batch[..before.len()].copy_from_slice(&header.encode());
        }
        Ok(())
    }
}
