//! A timer that the requests of one connection use in turn.
//!
//! tokio takes one lock of the whole runtime to start a timer, and again to cancel it. Most requests complete long before
//! their deadline, so this timer keeps running between them, and moves to a later deadline only when it fires.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::{Poll, ready};

use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

/// The timer of a connection. Requests that wait at the same time get one each.
#[derive(Debug, Default)]
pub(crate) struct RequestTimer {
    unused: Mutex<Option<Pin<Box<Sleep>>>>,
}

impl RequestTimer {
    /// Awaits `future` until `deadline`. Returns `None` if the deadline comes first.
    pub(crate) async fn timeout_at<T>(&self, deadline: Instant, future: impl Future<Output = T>) -> Option<T> {
        let mut future = pin!(future);
        let mut taken = None;
        let output = poll_fn(|cx| {
            if let Poll::Ready(output) = future.as_mut().poll(cx) {
                return Poll::Ready(Some(output));
            }

            let sleep = taken.get_or_insert_with(|| self.take(deadline));
            loop {
                ready!(sleep.as_mut().poll(cx));
                if sleep.deadline() >= deadline {
                    return Poll::Ready(None);
                }
                sleep.as_mut().reset(deadline);
            }
        })
        .await;

        if taken.is_some() {
            *self.unused.lock() = taken;
        }
        output
    }

    /// Returns a timer that fires at `deadline` or earlier.
    fn take(&self, deadline: Instant) -> Pin<Box<Sleep>> {
        let Some(mut sleep) = self.unused.lock().take() else { return Box::pin(sleep_until(deadline)) };
        if sleep.deadline() > deadline {
            sleep.as_mut().reset(deadline);
        }
        sleep
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use tokio::task::yield_now;

    use super::*;

    const SOON: Duration = Duration::from_millis(20);
    const NEVER: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn requests_that_complete_in_time_leave_the_timer_as_it_is() {
        let timer = RequestTimer::default();
        let first_deadline = Instant::now() + NEVER;
        assert_eq!(timer.timeout_at(first_deadline, yield_now()).await, Some(()));
        assert_eq!(timer.timeout_at(first_deadline + SOON, yield_now()).await, Some(()));
        assert_eq!(timer.unused.lock().as_ref().unwrap().deadline(), first_deadline);
    }

    #[tokio::test]
    async fn an_earlier_deadline_of_the_previous_request_does_not_end_the_wait() {
        let timer = RequestTimer::default();
        timer.timeout_at(Instant::now() + SOON, yield_now()).await;
        assert_eq!(timer.timeout_at(Instant::now() + NEVER, tokio::time::sleep(2 * SOON)).await, Some(()));
    }

    #[tokio::test]
    async fn a_later_deadline_of_the_previous_request_does_not_extend_the_wait() {
        let timer = RequestTimer::default();
        timer.timeout_at(Instant::now() + NEVER, yield_now()).await;
        assert_eq!(timer.timeout_at(Instant::now() + SOON, pending::<()>()).await, None);
    }
}
