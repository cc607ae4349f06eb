//! Spawns tokio tasks, with tokio's names and behavior.
//!
//! tokio compiles about 20 KB of task code for each type of future or closure that it spawns. These functions box the
//! work and its output, so that code is compiled once.

#![allow(clippy::disallowed_methods)] // the one place that calls tokio's generic functions

mod join_set;
#[cfg(test)]
mod tests;

use std::any::Any;
use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::runtime::Handle;
use tokio::task::JoinError;

pub use self::join_set::JoinSet;

type AnyOutput = Box<dyn Any + Send>;
type AnyFuture = Pin<Box<dyn Future<Output = AnyOutput> + Send>>;
type AnyLocalFuture = Pin<Box<dyn Future<Output = AnyOutput>>>;
type AnyWork = Box<dyn FnOnce() -> AnyOutput + Send>;

/// Like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    spawn_on(&Handle::current(), future)
}

/// Like [`Handle::spawn`].
pub fn spawn_on<T: Send + 'static>(
    runtime: &Handle,
    future: impl Future<Output = T> + Send + 'static,
) -> JoinHandle<T> {
    JoinHandle { task: spawn_any(runtime, erase(future)), output: PhantomData }
}

/// Like [`tokio::task::spawn_local`].
pub fn spawn_local<T: Send + 'static>(future: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    JoinHandle { task: spawn_any_local(erase_local(future)), output: PhantomData }
}

/// Like [`tokio::task::spawn_blocking`].
pub fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    spawn_blocking_on(&Handle::current(), work)
}

/// Like [`Handle::spawn_blocking`].
fn spawn_blocking_on<T: Send + 'static>(runtime: &Handle, work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    JoinHandle { task: spawn_any_blocking(runtime, Box::new(move || Box::new(work()))), output: PhantomData }
}

/// Like [`tokio::task::JoinHandle`]. Dropping it detaches the task.
pub struct JoinHandle<T> {
    task: tokio::task::JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T> JoinHandle<T> {
    /// Cancels the task at its next await.
    pub fn abort(&self) {
        self.task.abort();
    }

    /// Returns whether the task has ended.
    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }
}

impl<T: 'static> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        poll_any(&mut self.task, context).map(restore)
    }
}

impl<T> fmt::Debug for JoinHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.task.fmt(f)
    }
}

fn erase<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> AnyFuture {
    // An async block that awaits a captured future stores it twice. A box of its own keeps that to a pointer.
    let future: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(future);
    box_output(future)
}

fn box_output<T: Send + 'static>(future: Pin<Box<dyn Future<Output = T> + Send>>) -> AnyFuture {
    Box::pin(async move { Box::new(future.await) as AnyOutput })
}

fn erase_local<T: Send + 'static>(future: impl Future<Output = T> + 'static) -> AnyLocalFuture {
    let future = Box::pin(future);
    Box::pin(async move { Box::new(future.await) as AnyOutput })
}

fn restore<T: 'static>(result: Result<AnyOutput, JoinError>) -> Result<T, JoinError> {
    Ok(*result?.downcast().expect("a handle has the output type of its task"))
}

#[inline(never)]
fn spawn_any(runtime: &Handle, future: AnyFuture) -> tokio::task::JoinHandle<AnyOutput> {
    runtime.spawn(future)
}

#[inline(never)]
fn spawn_any_local(future: AnyLocalFuture) -> tokio::task::JoinHandle<AnyOutput> {
    tokio::task::spawn_local(future)
}

#[inline(never)]
fn spawn_any_blocking(runtime: &Handle, work: AnyWork) -> tokio::task::JoinHandle<AnyOutput> {
    runtime.spawn_blocking(work)
}

#[inline(never)]
fn poll_any(
    task: &mut tokio::task::JoinHandle<AnyOutput>,
    context: &mut Context<'_>,
) -> Poll<Result<AnyOutput, JoinError>> {
    Pin::new(task).poll(context)
}
