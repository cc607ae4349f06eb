//! Lets the synchronous readers and writers of a backup use a bucket.

use std::io;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;

use tokio::runtime::{Builder, Handle, Runtime};

/// Returns the runtime for requests to buckets. It has threads of its own, so that a caller can block another runtime.
pub(super) fn runtime() -> io::Result<Handle> {
    static RUNTIME: OnceLock<io::Result<Runtime>> = OnceLock::new();
    let build = || Builder::new_multi_thread().worker_threads(2).thread_name("bucket").enable_all().build();
    RUNTIME.get_or_init(build).as_ref().map(|runtime| runtime.handle().clone()).map_err(|error| error.kind().into())
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs a future on this thread. Unlike `Handle::block_on`, it may be called from an async function.
pub(super) fn wait<T>(runtime: &Handle, future: impl Future<Output = T>) -> T {
    let _context = runtime.enter();
    // The calling task's budget is never renewed while it blocks.
    let mut future = std::pin::pin!(tokio::task::coop::unconstrained(future));
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(result) => return result,
            Poll::Pending => std::thread::park(),
        }
    }
}
