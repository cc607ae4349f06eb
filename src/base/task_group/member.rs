//! A future that either the group's runner or its own tokio task polls, but never both at once.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;

use crate::queue::Queue;

type BoxFuture = Pin<Box<dyn Future<Output = ()> + Send>>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    /// It was woken. The runner or its own task polls it next.
    Ready,
    Running,
    /// It was woken while it ran.
    RunningAndReady,
    Ended,
}

struct State {
    phase: Phase,
    /// Wakes the member's own task.
    owner: Waker,
    panic: Option<Box<dyn Any + Send>>,
}

pub(crate) struct Member {
    queue: Arc<Queue>,
    state: Mutex<State>,
    /// Locked during a poll.
    future: Mutex<Option<BoxFuture>>,
}

impl std::fmt::Debug for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Member").finish_non_exhaustive()
    }
}

impl Member {
    /// Polls the future once, if it is ready.
    pub(crate) fn run(self: &Arc<Self>) {
        {
            let mut state = self.state.lock();
            if state.phase != Phase::Ready {
                return;
            }
            state.phase = Phase::Running;
        }
        let waker = Waker::from(Arc::clone(self));
        let poll = || {
            let mut future = self.future.lock();
            future.as_mut().map_or(Poll::Ready(()), |future| future.as_mut().poll(&mut Context::from_waker(&waker)))
        };
        // A panic must end the member's own task, and not the runner.
        let outcome = self.queue.meter.measure(|| catch_unwind(AssertUnwindSafe(poll)));
        let mut state = self.state.lock();
        match (outcome, state.phase) {
            (Ok(Poll::Pending), Phase::Running) => state.phase = Phase::Waiting,
            (Ok(Poll::Pending), Phase::RunningAndReady) => {
                state.phase = Phase::Ready;
                drop(state);
                self.queue.schedule(self);
            }
            (outcome, _) => {
                (state.phase, state.panic) = (Phase::Ended, outcome.err());
                drop(state);
                self.wake_owner();
            }
        }
    }

    /// Has the member's own task poll it.
    pub(crate) fn wake_owner(&self) {
        // A runtime that is shutting down may drop the task at once, which needs the lock.
        let owner = self.state.lock().owner.clone();
        owner.wake();
    }
}

impl Wake for Member {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut state = self.state.lock();
        match state.phase {
            Phase::Waiting => {
                state.phase = Phase::Ready;
                drop(state);
                self.queue.schedule(self);
            }
            Phase::Running => state.phase = Phase::RunningAndReady,
            Phase::Ready | Phase::RunningAndReady | Phase::Ended => {}
        }
    }
}

/// The future of a member's own task. It ends, panics and is aborted together with the member.
pub(crate) struct Owner(Arc<Member>);

impl Owner {
    pub(crate) fn new(queue: Arc<Queue>, future: BoxFuture) -> Owner {
        let state = State { phase: Phase::Ready, owner: Waker::noop().clone(), panic: None };
        Owner(Arc::new(Member { queue, state: Mutex::new(state), future: Mutex::new(Some(future)) }))
    }
}

impl Future for Owner {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let mut state = self.0.state.lock();
        if state.phase == Phase::Ended {
            return state.panic.take().map_or(Poll::Ready(()), |panic| resume_unwind(panic));
        }
        state.owner.clone_from(cx.waker());
        drop(state);
        self.0.run();
        Poll::Pending
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.0.state.lock().phase = Phase::Ended;
        // This waits for a poll that is in progress, so an aborted member does nothing after its task has been joined.
        let future = self.0.future.lock().take();
        drop(future);
    }
}
