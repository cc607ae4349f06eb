//! Runs a command's async code to completion.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::task::{Context, Poll};

use tokio::runtime::{Builder, Runtime};

thread_local! {
    /// The runtime of [`with_one_runtime`], while it is not running a future.
    static SHARED: Cell<Option<Runtime>> = const { Cell::new(None) };
}

/// Runs a command whose calls of [`run_future`] share their connections. A connection otherwise ends with the call that
/// opened it. The connections make no progress between the calls, so no other runtime may use them.
///
/// # Errors
/// Fails if the runtime cannot be created.
pub fn with_one_runtime<T>(command: impl FnOnce() -> T) -> io::Result<T> {
    SHARED.set(Some(new_runtime()?));
    let output = command();

    if let Some(runtime) = SHARED.take() {
        runtime.shutdown_background();
    }
    Ok(output)
}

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
    let shared = SHARED.take();
    let is_shared = shared.is_some();
    let runtime = shared.map_or_else(new_runtime, Ok)?;

    runtime.block_on(poll_fn(|context| if is_ready(context) { Poll::Ready(()) } else { Poll::Pending }));

    if is_shared {
        SHARED.set(Some(runtime));
    } else {
        // Do not wait for a thread that is still reading stdin.
        runtime.shutdown_background();
    }
    Ok(())
}

fn new_runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a socket of one call still works in the next.
    fn socket_outlives_its_call() -> bool {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let connecting = tokio::net::TcpStream::connect(listener.local_addr().unwrap());
        let socket = run_future(connecting).unwrap().unwrap();
        run_future(socket.writable()).unwrap().is_ok()
    }

    #[test]
    fn calls_share_their_connections_only_within_one_runtime() {
        assert!(with_one_runtime(socket_outlives_its_call).unwrap());
        assert!(!socket_outlives_its_call());
    }
}
