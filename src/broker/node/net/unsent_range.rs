//! Errors while a file range is sent. They close the connection, and would close the next one too, so the failure of a
//! segment must reach its partition.

use std::io::{self, ErrorKind};

use rustix::io::Errno;

use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::support::log_limit::limited;
use logbus_log::FileSlice;

/// A range that could not be sent.
#[derive(Debug, thiserror::Error)]
#[error("cannot send records from the segment at offset {}: {cause}", .range.segment_base)]
pub(super) struct UnsentRange {
    range: FileSlice,
    cause: io::Error,
}

impl UnsentRange {
    /// Adds the range to an error, unless only a socket can have caused it.
    #[cold]
    pub(super) fn attach(range: &FileSlice, cause: io::Error) -> io::Error {
        use ErrorKind::{BrokenPipe, ConnectionReset, Interrupted, WouldBlock};
        match cause.kind() {
            WouldBlock | Interrupted | BrokenPipe | ConnectionReset => cause,
            kind => io::Error::new(kind, UnsentRange { range: range.clone(), cause }),
        }
    }

    /// Starts the repair of a corrupt segment, or takes the log directory of an unreadable one offline. This may block on
    /// the disk.
    pub(super) fn report(self, replicas: &Replicas) {
        let UnsentRange { range, cause } = self;
        if range.is_unchecked() && Errno::from_io_error(&cause) != Some(Errno::IO) {
            return replicas.report_invalid_range(&range);
        }

        // Any other error of `sendfile` may come from the socket, and so from the client.
        let confirmed = match Errno::from_io_error(&cause) {
            Some(Errno::IO) => Err(cause),
            _ => range.warm(&mut vec![0; 64 << 10]),
        };
        let Err(cause) = confirmed else { return };
        match replicas.all().into_iter().find(|partition| partition.has_file_of(&range)) {
            Some(partition) => partition.on_send_error(&range, cause),
            None if cause.kind() == ErrorKind::UnexpectedEof => {}
            None => {
                limited!(warn, base_offset = %range.segment_base, error = %cause, "cannot send records from a segment that has since been deleted or replaced; testing the log directories");
                replicas.report_read_error();
            }
        }
    }
}
