//! The runtime of tiered storage, which ends its tasks before it shuts down.

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::watch;

use logbus_client::BoxFuture;
use logbus_tasks::JoinHandle;

const WORKER_THREADS: usize = 2;

#[derive(Debug)]
pub(super) struct Tasks {
    runtime: Mutex<Option<Runtime>>,
    handle: Handle,
    /// Each task holds a receiver.
    is_stopped: watch::Sender<bool>,
}

impl Tasks {
    pub(super) fn new() -> std::io::Result<Tasks> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(WORKER_THREADS)
            .thread_name("tiering")
            .on_thread_start(logbus_platform::process::lower_thread_priority)
            .enable_all()
            .build()?;
        let handle = runtime.handle().clone();
        Ok(Tasks { runtime: Mutex::new(Some(runtime)), handle, is_stopped: watch::Sender::new(false) })
    }

    /// Returns a handle for tasks that never block.
    pub(super) fn handle(&self) -> Handle {
        self.handle.clone()
    }

    /// Starts a task. Its result is `None` if it was stopped.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<Option<T>> {
        self.spawn_boxed(Box::pin(task))
    }

    fn spawn_boxed<T: Send + 'static>(&self, task: BoxFuture<'static, T>) -> JoinHandle<Option<T>> {
        let mut is_stopped = self.is_stopped.subscribe();
        logbus_tasks::spawn_on(&self.handle, async move {
            tokio::select! {
                biased;
                _ = is_stopped.wait_for(|is_stopped| *is_stopped) => None,
                result = task => Some(result),
            }
        })
    }

    /// Ends all tasks and the runtime. This blocks.
    pub(super) fn stop(&self) {
        // A task that returns from `run_blocking` after the runtime's shutdown would panic at its next timer.
        self.is_stopped.send_replace(true);
        self.handle.block_on(self.is_stopped.closed());
        drop(self.runtime.lock().take());
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        // A plain drop blocks, which panics in async code.
        if let Some(runtime) = self.runtime.get_mut().take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::runtime::partitions::partition::run_blocking;

    #[test]
    fn a_task_that_is_blocked_during_the_stop_ends_without_a_panic() {
        let (tasks, (started, has_started)) = (Tasks::new().unwrap(), std::sync::mpsc::channel());
        let task = tasks.spawn(async move {
            run_blocking(|| {
                started.send(()).unwrap();
                std::thread::sleep(Duration::from_millis(200));
            });
            tokio::time::sleep(Duration::from_secs(3600)).await;
        });
        has_started.recv().unwrap();
        tasks.stop();
        assert_eq!(tasks.handle().block_on(task).unwrap(), None);
    }
}
