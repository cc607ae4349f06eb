//! A thread that runs the test writes of one directory, so that a hung disk blocks nothing else.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use logbus_log::LogError;
use logbus_log::files::probe_disk;

/// Pause between two test writes.
const INTERVAL: Duration = Duration::from_secs(5);

/// The handle of the thread, which ends when this is dropped.
pub(super) struct DiskProbe {
    requests: Sender<()>,
    results: Receiver<Result<(), LogError>>,
    is_writing: bool,
    is_urgent: bool,
    /// Time since the last write started.
    elapsed: Duration,
}

impl DiskProbe {
    /// Starts the thread. It calls `on_error`, which may therefore wait for the disk.
    pub(super) fn start(dir: PathBuf, on_error: impl Fn(&LogError) + Send + 'static) -> io::Result<DiskProbe> {
        let ((requests, requested), (finished, results)) = (mpsc::channel(), mpsc::channel());
        let run = move || requested.iter().try_for_each(|()| finished.send(probe_disk(&dir).inspect_err(&on_error)));
        std::thread::Builder::new().name("disk-probe".to_owned()).spawn(run)?;
        Ok(DiskProbe { requests, results, is_writing: false, is_urgent: false, elapsed: Duration::ZERO })
    }

    /// Makes the next write due now.
    pub(super) const fn expedite(&mut self) {
        self.is_urgent = true;
    }

    /// Advances the probe's clock, and returns how long the current write has taken.
    pub(super) fn advance(&mut self, elapsed: Duration) -> Result<Duration, LogError> {
        self.elapsed += elapsed;
        if let Ok(result) = self.results.try_recv() {
            self.is_writing = false;
            result?;
        }
        if !self.is_writing && (std::mem::take(&mut self.is_urgent) || self.elapsed >= INTERVAL) {
            (self.is_writing, self.elapsed) = (self.requests.send(()).is_ok(), Duration::ZERO);
        }
        Ok(if self.is_writing { self.elapsed } else { Duration::ZERO })
    }
}
