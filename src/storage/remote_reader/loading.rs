//! How a read that cannot finish yet waits.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::RemoteError;

/// Beyond this many callbacks, the oldest is dropped. Its fetch has long returned, or returns at its deadline.
const MAX_CALLBACKS: usize = 1024;

type Callback = Box<dyn FnOnce() + Send>;

/// The reason why a read has no result.
#[derive(Debug)]
pub enum Stall {
    /// Try again when this is done.
    Loading(Loading),
    /// It failed.
    Failed(RemoteError),
}

impl<E: Into<RemoteError>> From<E> for Stall {
    fn from(error: E) -> Stall {
        Stall::Failed(error.into())
    }
}

/// Something that a read waits for. It ends within the deadlines of its requests, also if they fail.
#[derive(Clone)]
pub struct Loading(Arc<Waiters>);

struct Waiters {
    /// `None` once it is done.
    callbacks: Mutex<Option<VecDeque<Callback>>>,
    done: Notify,
}

impl std::fmt::Debug for Loading {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Loading").field("is_done", &self.is_done()).finish()
    }
}

impl Loading {
    pub(crate) fn new() -> Loading {
        Loading(Arc::new(Waiters { callbacks: Mutex::new(Some(VecDeque::new())), done: Notify::new() }))
    }

    pub(crate) fn is_done(&self) -> bool {
        self.0.callbacks.lock().is_none()
    }

    pub(crate) fn complete(&self) {
        let callbacks = self.0.callbacks.lock().take();
        callbacks.into_iter().flatten().for_each(|callback| callback());
        self.0.done.notify_waiters();
    }

    /// Calls `callback` when it is done, which may be at once.
    pub fn then(&self, callback: impl FnOnce() + Send + 'static) {
        let mut callbacks = self.0.callbacks.lock();
        match &mut *callbacks {
            Some(waiting) => {
                waiting.drain(..waiting.len().saturating_sub(MAX_CALLBACKS - 1));
                waiting.push_back(Box::new(callback));
            }
            None => {
                drop(callbacks);
                callback();
            }
        }
    }

    /// Resolves when it is done.
    pub async fn wait(&self) {
        let done = self.0.done.notified();
        if !self.is_done() {
            done.await;
        }
    }
}

/// Repeats a read until it has a result.
///
/// # Errors
/// The read's [`RemoteError`].
pub async fn until_ready<T>(mut read: impl FnMut() -> Result<T, Stall>) -> Result<T, RemoteError> {
    loop {
        match read() {
            Ok(found) => return Ok(found),
            Err(Stall::Failed(error)) => return Err(error),
            Err(Stall::Loading(loading)) => loading.wait().await,
        }
    }
}
