//! A set of tasks with one output type.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::panic::resume_unwind;
use std::task::{Context, Poll};

use tokio::task::{AbortHandle, JoinError};

use super::{AnyFuture, AnyLocalFuture, AnyOutput, erase, erase_local, restore};

/// Like [`tokio::task::JoinSet`]. Dropping it aborts its tasks.
pub struct JoinSet<T> {
    tasks: AnySet,
    output: PhantomData<fn() -> T>,
}

impl<T> JoinSet<T> {
    /// Creates an empty set.
    pub fn new() -> Self {
        JoinSet { tasks: AnySet::new(), output: PhantomData }
    }

    /// Returns the number of tasks that have not been joined.
    pub fn len(&self) -> usize {
        self.tasks.0.len()
    }

    /// Returns whether every task has been joined.
    pub fn is_empty(&self) -> bool {
        self.tasks.0.is_empty()
    }
}

impl<T: Send + 'static> JoinSet<T> {
    /// Spawns a task on the current runtime.
    pub fn spawn(&mut self, future: impl Future<Output = T> + Send + 'static) -> AbortHandle {
        self.tasks.spawn(erase(future))
    }

    /// Spawns a task on the current [`LocalSet`](tokio::task::LocalSet).
    pub fn spawn_local(&mut self, future: impl Future<Output = T> + 'static) -> AbortHandle {
        self.tasks.spawn_local(erase_local(future))
    }

    /// Waits for any task to end. Returns `None` if the set is empty. It is cancel safe.
    pub fn join_next(&mut self) -> impl Future<Output = Option<Result<T, JoinError>>> {
        poll_fn(|context| self.tasks.poll_join_next(context).map(|joined| joined.map(restore)))
    }

    /// Returns the result of a task that has ended, if there is one.
    pub fn try_join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.tasks.try_join_next().map(restore)
    }

    /// Waits for all tasks, and returns their outputs in the order in which they ended.
    ///
    /// # Panics
    /// Panics if a task panicked or was aborted.
    pub async fn join_all(mut self) -> Vec<T> {
        let mut outputs = Vec::with_capacity(self.len());
        while let Some(result) = self.join_next().await {
            outputs.push(result.unwrap_or_else(|error| resume_unwind(error.into_panic())));
        }
        outputs
    }

    /// Aborts all tasks. They stay in the set until they are joined.
    pub fn abort_all(&mut self) {
        self.tasks.abort_all();
    }

    /// Removes all tasks from the set, and lets them run on.
    pub fn detach_all(&mut self) {
        self.tasks.detach_all();
    }

    /// Aborts all tasks, and waits until they have ended.
    pub async fn shutdown(&mut self) {
        self.abort_all();
        while self.join_next().await.is_some() {}
    }
}

impl<T> Default for JoinSet<T> {
    fn default() -> Self {
        JoinSet::new()
    }
}

impl<T> fmt::Debug for JoinSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.tasks.0.fmt(f)
    }
}

impl<T: Send + 'static, F: Future<Output = T> + Send + 'static> FromIterator<F> for JoinSet<T> {
    fn from_iter<I: IntoIterator<Item = F>>(futures: I) -> Self {
        let mut set = JoinSet::new();
        for future in futures {
            set.spawn(future);
        }
        set
    }
}

/// The part of a set that is compiled once.
struct AnySet(tokio::task::JoinSet<AnyOutput>);

impl AnySet {
    fn new() -> AnySet {
        AnySet(tokio::task::JoinSet::new())
    }

    fn spawn(&mut self, future: AnyFuture) -> AbortHandle {
        self.0.spawn(future)
    }

    fn spawn_local(&mut self, future: AnyLocalFuture) -> AbortHandle {
        self.0.spawn_local(future)
    }

    fn poll_join_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<AnyOutput, JoinError>>> {
        self.0.poll_join_next(context)
    }

    fn try_join_next(&mut self) -> Option<Result<AnyOutput, JoinError>> {
        self.0.try_join_next()
    }

    fn abort_all(&mut self) {
        self.0.abort_all();
    }

    fn detach_all(&mut self) {
        self.0.detach_all();
    }
}
