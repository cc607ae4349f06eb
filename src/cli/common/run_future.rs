//! Runs a command's async code to completion.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

/// Runs a future on a single-threaded runtime. A command that lives for milliseconds does not need a thread pool.
///
/// # Errors
/// Fails if the runtime cannot be created.
pub fn run_future<T>(future: impl Future<Output = T>) -> io::Result<T> {
    let mut future = pin!(future);
    let mut output = Poll::Pending;
    drive(&mut |context| {
        output = future.as_mut().poll(context);
        output.is_ready()
    })?;
    let Poll::Ready(output) = output else { unreachable!("the future is polled until it is ready") };
    Ok(output)
}

/// Polls until `is_ready` returns true. It is not generic, so that the runtime's code is compiled only once.
fn drive(is_ready: &mut dyn FnMut(&mut Context<'_>) -> bool) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(poll_fn(|context| if is_ready(context) { Poll::Ready(()) } else { Poll::Pending }));
    // Do not wait for a thread that is still reading stdin.
    runtime.shutdown_background();
    Ok(())
}
