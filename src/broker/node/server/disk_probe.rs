//! A thread that runs the test writes of one directory, so that a hung disk blocks nothing else.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use logbus_log::LogError;
use logbus_log::files::probe_disk;

/// Pause between two test writes. If the disks of all brokers stall, each must notice that before one is demoted.
const INTERVAL: Duration = Duration::from_secs(1);

/// The handle of the thread, which ends when this is dropped.
pub(super) struct DiskProbe {
    requests: Sender<()>,
    results: Receiver<Result<Duration, LogError>>,
    is_writing: bool,
    is_urgent: bool,
    /// Time since the last write started.
    elapsed: Duration,
    /// The time of a write that has ended since [`DiskProbe::take_write_time`].
    write_time: Duration,
}

impl DiskProbe {
    /// Starts the thread. It calls `on_error`, which may therefore wait for the disk.
    pub(super) fn start(dir: PathBuf, on_error: impl Fn(&LogError) + Send + 'static) -> io::Result<DiskProbe> {
        let ((requests, requested), (finished, results)) = (mpsc::channel(), mpsc::channel());
        let write = move || {
            let started = Instant::now();
            probe_disk(&dir).inspect_err(&on_error).map(|()| started.elapsed())
        };
        let run = move || requested.iter().try_for_each(|()| finished.send(write()));
        std::thread::Builder::new().name("disk-probe".to_owned()).spawn(run)?;
        Ok(DiskProbe {
            requests,
            results,
            is_writing: false,
            is_urgent: false,
            elapsed: Duration::ZERO,
            write_time: Duration::ZERO,
        })
    }

    /// Returns the time of the last write once, after it has ended.
    pub(super) fn take_write_time(&mut self) -> Duration {
        std::mem::take(&mut self.write_time)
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
            self.write_time = result?;
        }
        if !self.is_writing && (std::mem::take(&mut self.is_urgent) || self.elapsed >= INTERVAL) {
            (self.is_writing, self.elapsed) = (self.requests.send(()).is_ok(), Duration::ZERO);
        }
        Ok(if self.is_writing { self.elapsed } else { Duration::ZERO })
    }
}
