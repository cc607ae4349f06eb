//! Tasks that share one worker thread while the load is light, and use all workers otherwise.
//!
//! tokio wakes another worker whenever two tasks are ready. A small record readies several, and waking a thread costs
//! more than running them all. So the woken members of a group wait in one `queue`, and a single tokio task, the
//! runner, polls them in turn.
//!
//! Each `member` also has a tokio task of its own, which owns its future. While the group is *spread*, that task polls
//! it, as if there were no group. The `monitor` thread spreads the group if the process is busy or the members' polls
//! are slow, by the rules of `policy`.

#![allow(clippy::disallowed_methods)] // this crate boxes its futures itself, and returns tokio's handles

mod member;
mod meter;
mod monitor;
mod policy;
mod queue;
#[cfg(test)]
mod tests;

use std::future::Future;
use std::io;
use std::sync::Arc;

use tokio::runtime::Handle;
use tokio::task::{AbortHandle, JoinHandle};

use self::member::Owner;
use self::queue::{Queue, Runner};

tokio::task_local! {
    /// The group that [`spawn`] adds tasks to.
    static SCOPE: TaskGroup;
    /// The queue whose runner is the current task.
    static RUNNING: Arc<Queue>;
}

/// A handle to a group of tasks on one runtime. The group is spread until it is started.
#[derive(Clone, Debug, Default)]
pub struct TaskGroup {
    queue: Arc<Queue>,
}

/// Lets a group share a worker. Dropping it spreads the group for good.
#[derive(Debug)]
pub struct Started(AbortHandle);

impl Drop for Started {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl TaskGroup {
    /// Starts the runner on the current runtime, and the monitor. Call it once.
    ///
    /// # Errors
    /// Fails if the monitor's thread cannot be created.
    pub fn start(&self) -> io::Result<Started> {
        let started = self.start_runner();
        let queue = Arc::clone(&self.queue);
        let runtime = Handle::current();
        std::thread::Builder::new().name("task-monitor".to_owned()).spawn(move || monitor::run(&queue, &runtime))?;
        Ok(started)
    }

    fn start_runner(&self) -> Started {
        let runner = Runner::new(Arc::clone(&self.queue));
        Started(tokio::spawn(RUNNING.scope(Arc::clone(&self.queue), runner.run())).abort_handle())
    }

    /// Like `tokio::spawn`, for a member of this group.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        tokio::spawn(Owner::new(Arc::clone(&self.queue), Box::pin(future)))
    }

    /// Awaits `future`. The tasks that it starts with [`spawn`] become members of this group.
    pub async fn scope<T>(&self, future: impl Future<Output = T>) -> T {
        SCOPE.scope(self.clone(), future).await
    }
}

/// Like `tokio::spawn`. Within [`TaskGroup::scope`], the task is a member of that group.
pub fn spawn(future: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    match SCOPE.try_with(TaskGroup::clone) {
        Ok(group) => group.spawn(future),
        Err(_) => tokio::spawn(future),
    }
}

/// Announces that the caller will block its thread. If it is a member, the others do not wait for it.
pub fn before_blocking() {
    // Outside a runner, nothing waits for the caller.
    let _ = RUNNING.try_with(|queue| queue.spread());
}
