//! The members that are ready, and the task that polls them.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::time::{Instant, sleep};

use crate::member::Member;
use crate::meter::Meter;

/// tokio interrupts its own `epoll_wait` for each new timer that is due before all others. While the runner has work,
/// it keeps one that is due within this time, so the longer timeouts of requests cost no system call.
const NEAREST_TIMER: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// Changes only while `state` is locked. A busy group reads it without that lock.
    is_shared: AtomicBool,
    state: Mutex<State>,
    runner_woken: Condvar,
    pub(crate) meter: Meter,
}

#[derive(Debug, Default)]
struct State {
    ready: VecDeque<Arc<Member>>,
    /// Set while the runner waits for a member.
    idle_runner: Option<Waker>,
    polls: u64,
    is_closed: bool,
}

/// What the runner has done so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    polls: u64,
    pub(crate) is_idle: bool,
}

impl State {
    /// Returns `None` if the runner has ended.
    fn progress(&self) -> Option<Progress> {
        (!self.is_closed).then_some(Progress { polls: self.polls, is_idle: self.idle_runner.is_some() })
    }
}

impl Queue {
    /// Has a member polled soon.
    pub(crate) fn schedule(&self, member: &Arc<Member>) {
        let Some(mut state) = self.is_shared().then(|| self.state.lock()).filter(|_| self.is_shared()) else {
            return member.wake_owner();
        };
        state.ready.push_back(Arc::clone(member));
        if let Some(runner) = state.idle_runner.take() {
            drop(state);
            self.runner_woken.notify_one();
            runner.wake();
        }
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Relaxed)
    }

    /// Has the runner poll the members from now on, unless it has ended.
    pub(crate) fn share(&self) {
        let state = self.state.lock();
        self.is_shared.store(!state.is_closed, Ordering::Relaxed);
    }

    /// Has each member's own task poll it from now on. That includes those that wait for the runner.
    pub(crate) fn spread(&self) {
        let mut state = self.state.lock();
        self.is_shared.store(false, Ordering::Relaxed);
        let ready = std::mem::take(&mut state.ready);
        drop(state);
        ready.iter().for_each(|member| member.wake_owner());
    }

    /// Returns the runner's progress, or `None` if it has ended.
    pub(crate) fn progress(&self) -> Option<Progress> {
        self.state.lock().progress()
    }

    /// Blocks while the runner's progress equals `seen`, which must be idle.
    pub(crate) fn wait_while(&self, seen: Progress) {
        self.runner_woken.wait_while(&mut self.state.lock(), |state| state.progress() == Some(seen));
    }

    fn poll_next(&self, cx: &Context<'_>) -> Poll<Arc<Member>> {
        let mut state = self.state.lock();
        let Some(member) = state.ready.pop_front() else {
            state.idle_runner = Some(cx.waker().clone());
            return Poll::Pending;
        };
        state.polls += 1;
        Poll::Ready(member)
    }
}

/// Polls the members of a queue. Dropping it spreads them for good.
pub(crate) struct Runner(Arc<Queue>);

impl Runner {
    pub(crate) const fn new(queue: Arc<Queue>) -> Runner {
        Runner(queue)
    }

    pub(crate) async fn run(self) {
        let mut nearest_timer = pin!(sleep(Duration::ZERO));
        nearest_timer.as_mut().await;
        loop {
            let member = poll_fn(|cx| self.0.poll_next(cx)).await;
            if nearest_timer.is_elapsed() {
                nearest_timer.as_mut().reset(Instant::now() + NEAREST_TIMER);
            }
            member.run();
            // The members share this task's budget, so the worker's other tasks get their turn.
            tokio::task::coop::consume_budget().await;
        }
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.0.state.lock().is_closed = true;
        self.0.spread();
        self.0.runner_woken.notify_one();
    }
}
