//! How commands run what they await.

use std::future::Future;
use std::io;
use std::pin::Pin;

/// Runs a future on a runtime of this thread alone: a command that lives for milliseconds needs no pool.
///
/// # Errors
/// When the system gives no runtime.
pub fn run_future<T>(future: impl Future<Output = T>) -> io::Result<T> {
    run_boxed(Box::pin(future))
}

/// There once for each kind of result, and not for every command.
fn run_boxed<T>(future: Pin<Box<dyn Future<Output = T> + '_>>) -> io::Result<T> {
    let mut output = None;
    drive(Box::pin(async { output = Some(future.await) }))?;
    output.ok_or_else(|| io::Error::other("the work was not brought to its end"))
}

/// Not generic: the runtime's own code is there once.
fn drive(work: Pin<Box<dyn Future<Output = ()> + '_>>) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(work);
    // A thread that still reads stdin is not waited for.
    runtime.shutdown_background();
    Ok(())
}
