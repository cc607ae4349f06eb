//! The offset at which a segment was closed, in an extended attribute of its `.log` file.
//!
//! After a system crash, a closed segment may lack its last batches while later segments are whole. In Kafka's files,
//! that looks like a gap from compaction. A journal stores the attribute before the next segment's file, and compaction
//! replaces the file, so the attribute distinguishes the two without a sync.

use rustix::fs::{XattrFlags, getxattr, setxattr};

use super::Segment;
use crate::files::FileKind;
use logbus_model::Offset;

const ATTRIBUTE: &str = "user.logbus.end";

impl Segment {
    /// Records the offset after the last batch. Call it before the next segment's file is created.
    pub(crate) fn record_closed_end(&self, end: Offset) {
        // A file system without extended attributes must still roll. Recovery then has only indirect evidence.
        let _ = setxattr(self.path(FileKind::Log), ATTRIBUTE, end.to_string().as_bytes(), XattrFlags::empty());
    }

    /// Returns the offset that was recorded for this file, if any.
    pub(crate) fn closed_end(&self) -> Option<Offset> {
        let mut digits = [0; 20];
        let len = getxattr(self.path(FileKind::Log), ATTRIBUTE, &mut digits[..]).ok()?;
        str::from_utf8(&digits[..len]).ok()?.parse().ok().map(Offset)
    }
}
