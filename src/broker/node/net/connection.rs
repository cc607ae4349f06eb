//! A client connection: reads request frames and writes the responses in request order.
//!
//! A request is dispatched as soon as its frame is complete, so a produce request is appended even while an earlier
//! fetch is waiting. Only the responses are ordered. A few requests are barriers: later requests wait until their work
//! is done. The connection stops reading while the client has too much in flight.
//!
//! `listener` creates connections, and `context` has their shared state.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::os::fd::AsFd as _;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use tokio::io::Interest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::context::NetContext;
use super::frame_memory::FrameMemory;
use super::frames::{FrameError, Frames, SMALL_FRAME};
use super::outbox::{Outbox, Progress};
use super::read_ahead::ReadAhead;
use super::stopwatch::{RequestTiming, Stopwatch};
use super::transport::Transport;
use super::unsent_range::UnsentRange;
use crate::api::call::{Dispatched, Reply};
use crate::api::pipeline::{CompletedRequest, Session};
use crate::runtime::support::memory_pool::{Demand, Memory};
use logbus_platform::socket;

/// Maximum number of in-flight requests per connection.
const MAX_IN_FLIGHT: usize = 64;
/// Maximum number of unsent response bytes. Above it, no more requests are dispatched.
const MAX_UNSENT: usize = 64 * 1024;
/// How long a request that has begun may make no progress. It can hold memory that other clients need.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a connection that does not read waits for a response before it checks whether its client has left. Until
/// then it still serves such a client, because a producer with `acks=0` closes right after its last request.
const STALL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum logged length of a client id, in characters. A client may send 32 KiB.
const MAX_LOGGED_CLIENT_ID: usize = 200;

/// The reason why a connection was closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("client closed the connection")]
    ByClient,
    #[error("idle for longer than connections.max.idle.ms")]
    Idle,
    #[error("responses were not read for longer than connections.max.idle.ms")]
    Stalled,
    #[error("the client sent no more of an unfinished request for {} s", PROGRESS_TIMEOUT.as_secs())]
    Unfinished,
    #[error("authentication failed or timed out")]
    Unauthenticated,
    #[error("broker is shutting down")]
    Shutdown,
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Request(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl CloseReason {
    /// Returns the file range that could not be sent, if that was the reason.
    pub(super) fn into_unsent_range(self) -> Option<UnsentRange> {
        if let CloseReason::Io(error) = self { error.downcast().ok() } else { None }
    }

    /// Returns whether to log a warning, because the peer violated the protocol.
    pub(super) fn is_notable(&self) -> bool {
        match self {
            CloseReason::Frame(_) | CloseReason::Request(_) | CloseReason::Unfinished => true,
            // A TLS record was corrupt or forged, or a batch to send was corrupt.
            CloseReason::Io(error) => error.kind() == io::ErrorKind::InvalidData,
            _ => false,
        }
    }
}

enum Slot {
    Ready(Reply),
    Waiting(Pin<Box<dyn Future<Output = Reply> + Send>>),
}

/// A request whose work must finish before later requests are dispatched, with the memory of its frame.
struct Barrier {
    work: Pin<Box<dyn Future<Output = Dispatched> + Send>>,
    timing: RequestTiming,
    memory: Option<Memory>,
}

struct InFlight {
    slot: Slot,
    timing: RequestTiming,
    _memory: Option<Memory>,
}

pub(super) struct Connection<T> {
    stream: T,
    context: Arc<NetContext>,
    session: Session,
    frames: Frames,
    /// A large request that is waiting for memory.
    parked: Option<Bytes>,
    /// The memory of the large frame that is parked or being received.
    memory: FrameMemory,
    in_flight: VecDeque<InFlight>,
    /// The latest request, if it blocks the dispatch of later ones.
    barrier: Option<Barrier>,
    outbox: Outbox,
    read_ahead: ReadAhead,
    stopwatch: Stopwatch,
    /// End of the quota throttle. No requests are read until then (KIP-219).
    throttled_until: Option<Instant>,
    /// The next check for a client that has left, while the connection waits for a response and does not read.
    stall_check: Option<Instant>,
    /// Whether authentication is in progress, which limits the frame size.
    is_authenticating: bool,
    /// Whether the final response has been queued.
    is_closing: bool,
}

impl<T: Transport> Connection<T> {
    pub(super) fn new(stream: T, context: Arc<NetContext>, session: Session) -> Connection<T> {
        let max_frame_bytes = context.limits.max_frame_bytes;
        let max_sasl_bytes = session.max_frame_bytes().and_then(|bytes| i32::try_from(bytes).ok());
        let frames = match max_sasl_bytes {
            Some(max_sasl_bytes) => Frames::unauthenticated(max_sasl_bytes.min(max_frame_bytes)),
            None => Frames::new(max_frame_bytes),
        };

        Connection {
            stream,
            context,
            session,
            frames,
            parked: None,
            memory: FrameMemory::default(),
            in_flight: VecDeque::new(),
            barrier: None,
            outbox: Outbox::default(),
            read_ahead: ReadAhead::default(),
            stopwatch: Stopwatch::new(),
            throttled_until: None,
            stall_check: None,
            is_authenticating: max_sasl_bytes.is_some(),
            is_closing: false,
        }
    }

    /// Serves requests until the client disconnects or violates the protocol, or the broker shuts down.
    pub(super) async fn serve(&mut self, mut stop: watch::Receiver<bool>) -> CloseReason {
        let max_idle = self.context.limits.max_idle;
        // The kernel is best placed to detect a client that stops reading. It sees progress that is too small to make
        // the socket writable, and its timeout also frees the data that remains after the socket is closed.
        let has_kernel_timeout = socket::set_send_timeout(self.stream.socket().as_fd(), max_idle).is_ok();

        let mut deadline = Instant::now() + max_idle;
        // Reads only move the deadline. The timer is reset when it fires, so a busy connection avoids a reset per read.
        let next_alarm = |session: &Session, deadline| {
            session.authentication_deadline().map_or(deadline, |authentication| authentication.min(deadline))
        };
        let mut alarm = std::pin::pin!(sleep_until(next_alarm(&self.session, deadline)));

        // One future for the connection's lifetime. Recreating it in each iteration would register the waker again.
        let mut stopping = std::pin::pin!(async move { drop(stop.wait_for(|stop| *stop).await) });
        let mut is_stopping = false;
        let mut was_blocked = false;
        // Set while the connection waits for the rest of a request.
        let mut progress_due: Option<Instant> = None;

        loop {
            if let Err(reason) = self.process().await {
                return reason;
            }

            let want_write = !self.outbox.is_empty() || self.stream.has_unsent();
            if want_write != was_blocked {
                // A response that was long in coming gets the full time to be read.
                was_blocked = want_write;
                deadline = Instant::now() + max_idle;
            }

            if self.is_closing && !want_write {
                return CloseReason::Unauthenticated;
            }
            if self.is_idle() && !want_write && is_stopping {
                return CloseReason::Shutdown;
            }

            let want_read = self.prepare_to_read();
            if !want_read || !self.frames.is_unfinished() {
                progress_due = None;
            } else if progress_due.is_none() {
                progress_due = Some(Instant::now() + PROGRESS_TIMEOUT);
            }
            if want_read || self.in_flight.is_empty() {
                self.stall_check = None;
            } else if self.stall_check.is_none() {
                self.stall_check = Some(Instant::now() + STALL_CHECK_INTERVAL);
            }

            let slow_at =
                if self.parked.is_none() && self.frames.is_unfinished() { self.memory.slow_at() } else { None };
            if let Some(due) = [slow_at, progress_due, self.stall_check].into_iter().flatten().min()
                && due < alarm.deadline()
            {
                alarm.as_mut().reset(due);
            }

            tokio::select! {
                biased;
                (reply, timing) = next_response(&mut self.in_flight), if !self.in_flight.is_empty() => {
                    if let Err(reason) = self.queue_response(reply, timing) {
                        return reason;
                    }
                }
                (dispatched, barrier) = barrier_done(&mut self.barrier), if self.barrier.is_some() => {
                    if let Err(reason) = self.handle_dispatched(dispatched, barrier.timing, barrier.memory) {
                        return reason;
                    }
                }
                ready = self.stream.writable(), if want_write => {
                    if let Err(error) = ready {
                        return error.into();
                    }
                    deadline = Instant::now() + max_idle;
                }
                ready = self.stream.readable(), if want_read => {
                    if let Err(error) = ready {
                        return error.into();
                    }
                    progress_due = None;
                    match self.receive() {
                        Ok(Some(received_at)) => deadline = received_at + max_idle,
                        Ok(None) => {}
                        Err(reason) => return reason,
                    }
                }
                () = self.memory.wait(), if self.memory.is_waiting() => deadline = Instant::now() + max_idle,
                () = throttle_ended(self.throttled_until), if self.throttled_until.is_some() => {
                    self.throttled_until = None;
                    deadline = Instant::now() + max_idle;
                }
                () = &mut stopping, if !is_stopping => is_stopping = true,
                () = &mut alarm => {
                    let now = Instant::now();
                    if self.is_closing || self.session.authentication_deadline().is_some_and(|deadline| now >= deadline) {
                        return CloseReason::Unauthenticated;
                    }

                    if progress_due.is_some_and(|due| now >= due) {
                        return CloseReason::Unfinished;
                    }

                    if self.stall_check.take_if(|due| now >= *due).is_some() && self.has_client_closed() {
                        return CloseReason::ByClient;
                    }

                    if slow_at.is_some_and(|due| now >= due) {
                        self.release_unfilled_memory();
                    }

                    if now >= deadline {
                        if want_write && !has_kernel_timeout {
                            // A reset makes the kernel discard the send buffer.
                            let _ = self.stream.socket().set_zero_linger();
                            return CloseReason::Stalled;
                        }
                        let is_paused = self.memory.is_waiting() || self.throttled_until.is_some();
                        if self.is_idle() && !want_write && !is_paused {
                            return CloseReason::Idle;
                        }
                        deadline = now + max_idle;
                    }

                    alarm.as_mut().reset(next_alarm(&self.session, deadline));
                }
            }
        }
    }

    /// Returns the receive buffer before the connection waits, and returns whether to read more.
    fn prepare_to_read(&mut self) -> bool {
        if self.parked.is_some() {
            return false;
        }
        self.frames.detach(&self.context.buffers);

        // A large frame needs its memory before more of it is read.
        self.can_dispatch() && self.frames.large_frame_memory().is_none_or(|demand| self.reserve_memory(demand))
    }

    /// Makes a frame that arrives slowly hold memory only for the bytes that have arrived.
    fn release_unfilled_memory(&mut self) {
        self.frames.continue_in_pieces(&self.context.buffers);
        if let Some(demand) = self.frames.large_frame_memory() {
            self.memory.shrink_to(demand);
        }
    }

    /// Returns whether the client has closed the connection, even if unread requests precede that.
    fn has_client_closed(&self) -> bool {
        match self.stream.socket().ready(Interest::READABLE).now_or_never() {
            Some(Ok(ready)) => ready.is_read_closed(),
            Some(Err(_)) => true,
            None => false,
        }
    }

    /// Reads from the socket and returns the receive time, or `None` if no data was available.
    fn receive(&mut self) -> Result<Option<Instant>, CloseReason> {
        self.frames.attach(&self.context.buffers);
        match self.stream.receive(self.frames.spare()) {
            Ok(0) => Err(CloseReason::ByClient),
            Ok(len) => {
                self.context.metrics.network_bytes_in(len as u64);
                Ok(Some(self.stopwatch.received_at()))
            }
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns whether no request is in progress.
    fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.barrier.is_none()
    }

    /// Returns whether another request may be dispatched.
    fn can_dispatch(&self) -> bool {
        !self.is_closing
            && self.throttled_until.is_none()
            && self.barrier.is_none()
            && self.in_flight.len() < MAX_IN_FLIGHT
            && self.outbox.unsent() < MAX_UNSENT
    }

    /// Dispatches all complete frames, queues the responses that are next in order, and writes them.
    async fn process(&mut self) -> Result<(), CloseReason> {
        loop {
            let all_dispatched = self.dispatch()?;
            while !self.in_flight.is_empty()
                && let Some((response, timing)) = poll_front_once(&mut self.in_flight).await
            {
                self.queue_response(response, timing)?;
            }

            let send_started = self.stopwatch.start_send();
            self.write().await?;
            if let Some(since) = send_started {
                let send_time = self.stopwatch.finish_send(since, &self.context.metrics);
                self.session.count(send_time);
            }

            // Frames that can only now be dispatched are already buffered, so no socket event would announce them.
            let can_retry_parked = self.parked.is_some() && self.may_reserve_memory();
            if (all_dispatched && !can_retry_parked) || !self.can_dispatch() {
                return Ok(());
            }
        }
    }

    /// Returns whether the connection may ask for the memory of its next frame.
    ///
    /// Once memory gets scarce, a client whose batches wait for a disk gets no more until it has a response. A few of them
    /// would otherwise take all of it from the clients of the other disks. A frame that has begun is exempt, because others
    /// may need the memory that it returns.
    fn may_reserve_memory(&self) -> bool {
        if self.memory.is_waiting() {
            return false;
        }

        let waits_for_disk = self.memory.has_unappended() && !self.is_idle() && !self.memory.is_held();
        !waits_for_disk || self.context.resources(self.session.traffic_class()).memory.is_half_free()
    }

    /// Asks for the memory of the next frame, unless it has that already. Returns whether it has it now.
    fn reserve_memory(&mut self, demand: Demand) -> bool {
        if !self.memory.covers(demand) && self.may_reserve_memory() {
            let resources = self.context.resources(self.session.traffic_class());
            self.memory.reserve(&resources.memory, demand);
        }
        self.memory.covers(demand)
    }

    /// Returns the next whole frame. The error for an oversized one names the setting whose limit applies.
    fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        self.frames.next().map_err(|error| match error {
            FrameError::Size(len, max) if len > max && max < self.context.limits.max_frame_bytes => {
                FrameError::SaslSize(len, max)
            }
            error => error,
        })
    }

    /// Returns the start of the client id of the latest request, for the log.
    pub(super) fn client_id(&self) -> Option<String> {
        self.session.client_id().map(|id| id.chars().take(MAX_LOGGED_CLIENT_ID).collect())
    }

    /// Dispatches complete frames. Returns `false` if it stopped because no more requests may be dispatched.
    fn dispatch(&mut self) -> Result<bool, CloseReason> {
        while self.can_dispatch() {
            let frame = match self.parked.take() {
                Some(parked) => Some(parked),
                None => self.next_frame()?,
            };
            let Some(frame) = frame else { return Ok(true) };
            let is_small = frame.len() <= SMALL_FRAME && !self.memory.is_held();
            let (frame, memory) = if is_small || self.is_authenticating {
                (frame, None)
            } else if self.reserve_memory(Demand::Whole(frame.len())) {
                self.memory.assign_to(frame)
            } else {
                self.parked = Some(frame);
                return Ok(true);
            };

            let mut timing = self.stopwatch.begin(&frame);
            let dispatched = self.session.dispatch(frame);
            timing.attribute_to(&self.session);

            // If that request completed the authentication, the next frame may have the full size.
            if self.is_authenticating && self.session.max_frame_bytes().is_none() {
                self.is_authenticating = false;
                self.frames.set_authenticated(self.context.limits.max_frame_bytes);
            }

            self.handle_dispatched(dispatched, timing, memory)?;
        }
        Ok(false)
    }

    /// Handles the result of a dispatch: sends the response, queues it in order, or installs a barrier.
    fn handle_dispatched(
        &mut self,
        dispatched: Dispatched,
        mut timing: RequestTiming,
        memory: Option<Memory>,
    ) -> Result<(), CloseReason> {
        let slot = match dispatched {
            // A request without a response need not wait for its turn.
            Dispatched::Now(response) if self.in_flight.is_empty() || matches!(response, Reply::Nothing) => {
                return self.queue_response(response, timing);
            }
            Dispatched::Now(response) => Slot::Ready(response),
            Dispatched::Later(future) => {
                timing.start_waiting();
                Slot::Waiting(self.session.counted(future))
            }
            Dispatched::First(work) => {
                timing.start_waiting();
                self.barrier = Some(Barrier { work, timing, memory });
                return Ok(());
            }
        };

        self.in_flight.push_back(InFlight { slot, timing, _memory: memory });
        Ok(())
    }

    /// Writes as much as the socket accepts.
    async fn write(&mut self) -> io::Result<()> {
        loop {
            match self.stream.send(&mut self.outbox)? {
                Progress::Done | Progress::Blocked => return Ok(()),
                Progress::Yield => tokio::task::yield_now().await,
                Progress::Cold(slice) => {
                    // A disk read can take milliseconds, so it runs off the async worker.
                    let len = slice.len;
                    let bytes_ahead = self.read_ahead.bytes_after(&slice);
                    let resources = self.context.resources(self.session.traffic_class());
                    let read = resources.cold_reads.warm(slice, bytes_ahead).await?;
                    self.read_ahead.record(&read.range);
                    match read.verified {
                        Some(verified) => self.outbox.verified(verified),
                        None => self.outbox.warmed(len),
                    }
                }
            }
        }
    }

    /// Throttles the client after this response if it exceeded a quota.
    fn throttle_after(&mut self, reply: &mut Reply, timing: &RequestTiming) {
        let request = CompletedRequest {
            key: timing.api(),
            version: timing.version(),
            time: self.stopwatch.processing_time(timing),
        };
        let throttle_ms = self.session.apply_quotas(request, reply);
        if throttle_ms > 0 {
            // With several requests in flight, the latest end time applies.
            let until = Instant::now() + Duration::from_millis(throttle_ms.into());
            self.throttled_until = self.throttled_until.max(Some(until));
        }
    }

    fn queue_response(&mut self, mut reply: Reply, timing: RequestTiming) -> Result<(), CloseReason> {
        if self.session.has_quotas() {
            self.throttle_after(&mut reply, &timing);
        }
        self.stall_check = None;
        self.stopwatch.completed(timing);
        self.session.count_reply(&reply);

        match reply {
            Reply::Send(response) | Reply::Exempt(response) | Reply::Held(Some(response), _) => {
                if let Some(errors) = &response.errors {
                    self.context.metrics.errors(timing.api(), errors.iter().copied());
                }
                self.context.metrics.network_bytes_out(response.len() as u64);
                Ok(self.outbox.push(response)?)
            }
            Reply::Nothing | Reply::Held(None, _) => Ok(()),
            Reply::Close(reason) => Err(CloseReason::Request(reason)),
            Reply::Last(response) => {
                self.is_closing = true;
                if let Some(response) = response {
                    self.outbox.push(response)?;
                }
                Ok(())
            }
        }
    }
}

/// Resolves when the throttle ends.
async fn throttle_ended(until: Option<Instant>) {
    match until {
        Some(until) => sleep_until(until).await,
        None => std::future::pending().await,
    }
}

/// Resolves with the dispatch result when the barrier's work is done.
async fn barrier_done(pending: &mut Option<Barrier>) -> (Dispatched, Barrier) {
    poll_fn(|cx| {
        let Some(mut barrier) = pending.take() else { return Poll::Pending };
        match barrier.work.as_mut().poll(cx) {
            Poll::Ready(dispatched) => Poll::Ready((dispatched, barrier)),
            Poll::Pending => {
                *pending = Some(barrier);
                Poll::Pending
            }
        }
    })
    .await
}

/// Resolves with the response at the front of the queue.
async fn next_response(in_flight: &mut VecDeque<InFlight>) -> (Reply, RequestTiming) {
    poll_fn(|cx| {
        let Some(front) = in_flight.front_mut() else { return Poll::Pending };
        if let Slot::Waiting(future) = &mut front.slot {
            match future.as_mut().poll(cx) {
                Poll::Ready(response) => front.slot = Slot::Ready(response),
                Poll::Pending => return Poll::Pending,
            }
        }

        match in_flight.pop_front() {
            Some(InFlight { slot: Slot::Ready(response), timing, .. }) => Poll::Ready((response, timing)),
            _ => Poll::Pending,
        }
    })
    .await
}

/// Returns the response at the front of the queue if it is ready.
async fn poll_front_once(in_flight: &mut VecDeque<InFlight>) -> Option<(Reply, RequestTiming)> {
    let mut waiting = std::pin::pin!(next_response(in_flight));
    poll_fn(|cx| match waiting.as_mut().poll(cx) {
        Poll::Ready(response) => Poll::Ready(Some(response)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}
