//! The thread that writes the audit log, so that requests never wait for a disk or a slow reader.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use super::event::write_left_out;
use super::{QueuedEvent, Shared};
use logbus_model::{BrokerId, TimestampMs};

/// Maximum delay before a count of dropped events is written.
const TICK: Duration = Duration::from_secs(1);
/// Size at which buffered lines are written.
const BATCH_BYTES: usize = 64 * 1024;

/// The destination of the audit log.
pub(super) enum Target {
    /// The broker's standard output.
    Stdout,
    /// An open file and the path that it was opened at.
    File(PathBuf, File),
}

impl Target {
    /// Opens the destination that `logbus.audit.file` names.
    pub(super) fn open(name: &str) -> io::Result<Target> {
        if name == "-" { Ok(Target::Stdout) } else { Ok(Target::File(name.into(), open(Path::new(name))?)) }
    }

    /// Reopens the path if the file was renamed or deleted, as by log rotation.
    fn reopen_if_rotated(&mut self) -> io::Result<()> {
        let Target::File(path, file) = self else { return Ok(()) };
        let open_inode = file.metadata().map(|own| (own.dev(), own.ino()))?;
        match std::fs::metadata(&*path) {
            Ok(on_disk) if (on_disk.dev(), on_disk.ino()) == open_inode => {}
            _ => *file = open(path)?,
        }
        Ok(())
    }

    fn write(&mut self, lines: &[u8]) -> io::Result<()> {
        match self {
            Target::Stdout => {
                let mut out = io::stdout().lock();
                out.write_all(lines).and_then(|()| out.flush())
            }
            Target::File(_, file) => file.write_all(lines),
        }
    }
}

fn open(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new().append(true).create(true).open(path)?;
    // The audit log reveals ACLs. If another user has created the file, its mode is that user's choice.
    let _ = logbus_platform::permissions::close_to_others(&file);
    Ok(file)
}

/// The state of the writer thread.
pub(super) struct Writer {
    pub(super) node: BrokerId,
    pub(super) target: Target,
    pub(super) queue: Receiver<QueuedEvent>,
    pub(super) shared: Weak<Shared>,
    /// Number of lines lost since the last successful write.
    pub(super) lost: usize,
}

impl Writer {
    /// Writes events until the queue is closed.
    pub(super) fn run(mut self) {
        let node = self.node.get();
        let mut lines = Vec::new();
        loop {
            let next = self.queue.recv_timeout(TICK);
            let is_last = matches!(next, Err(RecvTimeoutError::Disconnected));
            let mut waiting = next.ok();
            while let Some(QueuedEvent { time, left_out, event }) = waiting {
                if left_out > 0 {
                    write_left_out(event.kind(), left_out, time, node, &mut lines);
                }
                event.write(time, node, &mut lines);
                waiting = if lines.len() < BATCH_BYTES { self.queue.try_recv().ok() } else { None };
            }
            let Some(shared) = self.shared.upgrade() else { return self.write_lines(&lines) };
            for (kind, count) in shared.take_dropped_counts(is_last) {
                write_left_out(kind, count, TimestampMs::now(), node, &mut lines);
            }
            self.write_lines(&lines);
            lines.clear();
            if is_last {
                return;
            }
        }
    }

    fn write_lines(&mut self, lines: &[u8]) {
        if lines.is_empty() {
            return;
        }
        // Terminate any partial line that a failed write left behind.
        let prefix = if self.lost > 0 { &b"\n"[..] } else { &[] };
        let written = self.target.reopen_if_rotated().and_then(|()| self.target.write(&[prefix, lines].concat()));
        match written {
            Ok(()) if self.lost > 0 => {
                tracing::warn!(lost = self.lost, "resumed writing the audit log; some lines were lost");
                self.lost = 0;
            }
            Ok(()) => {}
            Err(error) => {
                if self.lost == 0 {
                    tracing::error!(%error, "cannot write the audit log; lines are lost until writing succeeds again");
                }
                self.lost += lines.iter().filter(|byte| **byte == b'\n').count();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reopens_the_file_after_rotation() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("audit.json");
        let moved = home.path().join("audit.json.1");
        let mut target = Target::open(path.to_str().unwrap()).unwrap();
        let mut put = |line: &str| target.reopen_if_rotated().and_then(|()| target.write(line.as_bytes())).unwrap();
        put("one\n");
        std::fs::rename(&path, &moved).unwrap();
        put("two\n");
        // Truncate in place, as logrotate's `copytruncate` does.
        std::fs::File::options().write(true).open(&path).unwrap().set_len(0).unwrap();
        put("three\n");
        let read = |path| std::fs::read_to_string(path).unwrap();
        assert_eq!((read(&moved).as_str(), read(&path).as_str()), ("one\n", "three\n"));
    }
}
