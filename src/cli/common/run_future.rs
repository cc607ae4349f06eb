//! Runs a command's async code to completion.

use std::future::Future;
use std::io;
use std::pin::Pin;

/// Runs a future on a single-threaded runtime. A command that lives for milliseconds does not need a thread pool.
///
/// # Errors
/// Fails if the runtime cannot be created.
pub fn run_future<T>(future: impl Future<Output = T>) -> io::Result<T> {
    run_boxed(Box::pin(future))
}

/// Runs a boxed future, so that this code is instantiated once per result type instead of once per command.
fn run_boxed<T>(future: Pin<Box<dyn Future<Output = T> + '_>>) -> io::Result<T> {
    let mut output = None;
    drive(Box::pin(async { output = Some(future.await) }))?;
    output.ok_or_else(|| io::Error::other("the operation did not complete"))
}

/// Runs a type-erased future, so that the runtime's code is instantiated only once.
fn drive(work: Pin<Box<dyn Future<Output = ()> + '_>>) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(work);
    // Do not wait for a thread that is still reading stdin.
    runtime.shutdown_background();
    Ok(())
}
