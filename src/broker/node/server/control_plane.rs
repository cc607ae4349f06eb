//! A separate runtime for the metadata quorum, the controller and its listeners, and the broker's heartbeats.
//!
//! Produce requests write to the page cache on the main runtime's workers. When the disk is saturated, the kernel can block
//! all of them for seconds, and a node whose heartbeats ran there would look dead.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;

use tokio::runtime::{Builder, Handle, Runtime};

/// Two, so that a large controller operation leaves one free for heartbeats.
const WORKER_THREADS: usize = 2;

/// Owns the runtime. Dropping it cancels the runtime's tasks.
pub(super) struct ControlPlane {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl ControlPlane {
    pub(super) fn start() -> io::Result<ControlPlane> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .thread_name("control-plane")
            .enable_all()
            .build()?;
        Ok(ControlPlane { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// Calls `start` so that the tasks it spawns run on this runtime.
    pub(super) fn enter<T>(&self, start: impl FnOnce() -> T) -> T {
        let _context = self.handle.enter();
        start()
    }

    /// Awaits `start` so that the tasks it spawns run on this runtime.
    pub(super) async fn enter_async<T>(&self, start: impl Future<Output = T>) -> T {
        let mut start = pin!(start);
        poll_fn(|cx| self.enter(|| start.as_mut().poll(cx))).await
    }
}

impl Drop for ControlPlane {
    fn drop(&mut self) {
        // A plain drop blocks, which panics in async code.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
