//! A client connection: reads request frames and writes the responses in request order.
//!
//! A request is dispatched as soon as its frame is complete, so a produce request is appended even while an earlier
//! fetch is waiting. Only the responses are ordered. A few requests are barriers: later requests wait until their work
//! is done. The connection stops reading while the client has too much in flight.
//!
//! `listener` creates connections and owns their shared state.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, sleep_until};

use super::frames::{FrameError, Frames, SMALL_FRAME};
use super::listener::NetContext;
use super::outbox::{Outbox, Progress};
use super::stopwatch::{Asked, Stopwatch};
use super::transport::Transport;
use crate::api::call::{Answer, Dispatched};
use crate::api::gate::{Session, Worked};

/// Maximum number of in-flight requests per connection.
const MAX_IN_FLIGHT: usize = 64;
/// Maximum number of unsent response bytes. Above it, no more requests are dispatched.
const MAX_UNSENT: usize = 64 * 1024;
/// Maximum logged length of a client id, in characters. A client may send 32 KiB.
const MAX_LOGGED_CLIENT_ID: usize = 200;

/// The reason why a connection was closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("client closed the connection")]
    ByClient,
    #[error("idle for longer than connections.max.idle.ms")]
    Idle,
    #[error("authentication failed or timed out")]
    Login,
    #[error("broker is shutting down")]
    Shutdown,
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Request(String),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Ended {
    /// Returns whether to log a warning, because the peer violated the protocol.
    pub(super) fn is_notable(&self) -> bool {
        match self {
            Ended::Frame(_) | Ended::Request(_) => true,
            // A TLS record was corrupt or forged.
            Ended::Io(error) => error.kind() == io::ErrorKind::InvalidData,
            _ => false,
        }
    }
}

enum Slot {
    Ready(Answer),
    Waiting(Pin<Box<dyn Future<Output = Answer> + Send>>),
}

/// A request whose work must finish before later requests are dispatched, with the memory permit of its frame.
struct First {
    work: Pin<Box<dyn Future<Output = Dispatched> + Send>>,
    asked: Asked,
    memory: Memory,
}

struct InFlight {
    slot: Slot,
    asked: Asked,
    _memory: Memory,
}

/// A large frame's share of the broker's request memory. `None` for small frames.
type Memory = Option<OwnedSemaphorePermit>;

pub(super) struct Connection<T> {
    stream: T,
    context: Arc<NetContext>,
    session: Session,
    frames: Frames,
    /// A large request that is waiting for memory.
    parked: Option<Bytes>,
    /// Memory permit of the large frame that is parked or being received.
    memory: Memory,
    /// The pending acquisition of that permit, while request memory is exhausted.
    wanted: Option<Pin<Box<dyn Future<Output = Memory> + Send>>>,
    in_flight: VecDeque<InFlight>,
    /// The latest request, if it blocks the dispatch of later ones.
    first: Option<First>,
    outbox: Outbox,
    stopwatch: Stopwatch,
    /// End of the quota throttle. No requests are read until then (KIP-219).
    pause: Option<Instant>,
    /// Whether authentication is in progress, which limits the frame size.
    is_login: bool,
    /// Whether the final response has been queued.
    is_over: bool,
}

impl<T: Transport> Connection<T> {
    pub(super) fn new(stream: T, context: Arc<NetContext>, session: Session) -> Connection<T> {
        let most = context.limits.max_frame_bytes;
        let bound = session.most_bytes().and_then(|bytes| i32::try_from(bytes).ok());
        let frames = bound.map_or_else(|| Frames::new(most), |bound| Frames::of_stranger(bound.min(most)));
        Connection {
            stream,
            context,
            session,
            frames,
            parked: None,
            memory: None,
            wanted: None,
            in_flight: VecDeque::new(),
            first: None,
            outbox: Outbox::default(),
            stopwatch: Stopwatch::new(),
            pause: None,
            is_login: bound.is_some(),
            is_over: false,
        }
    }

    /// Serves requests until the client disconnects or violates the protocol, or the broker shuts down.
    pub(super) async fn serve(&mut self, mut stop: watch::Receiver<bool>) -> Ended {
        let idle = self.context.limits.max_idle;
        let mut deadline = Instant::now() + idle;
        // Reads only move the deadline. The timer is reset when it fires, so a busy connection avoids a reset per read.
        let next = |session: &Session, deadline| session.login_deadline().map_or(deadline, |login| login.min(deadline));
        let mut alarm = std::pin::pin!(sleep_until(next(&self.session, deadline)));
        // One future for the connection's lifetime. Recreating it in each iteration would register the waker again.
        let mut stopping = std::pin::pin!(async move { drop(stop.wait_for(|stop| *stop).await) });
        let mut is_stopping = false;
        loop {
            if let Err(ended) = self.turn().await {
                return ended;
            }
            let want_write = !self.outbox.is_empty() || self.stream.holds_back();
            if self.is_over && !want_write {
                return Ended::Login;
            }
            if self.is_idle() && !want_write && is_stopping {
                return Ended::Shutdown;
            }
            if self.parked.is_none() {
                self.frames.detach(&self.context.buffers);
                if let Some(len) = self.frames.large()
                    && self.memory.is_none()
                {
                    self.claim(len);
                }
            }
            let want_read = self.has_room() && self.parked.is_none() && self.wanted.is_none();
            tokio::select! {
                biased;
                (answer, asked) = front(&mut self.in_flight), if !self.in_flight.is_empty() => {
                    if let Err(ended) = self.take(answer, asked) {
                        return ended;
                    }
                }
                (dispatched, first) = done(&mut self.first), if self.first.is_some() => {
                    if let Err(ended) = self.settle(dispatched, first.asked, first.memory) {
                        return ended;
                    }
                }
                ready = self.stream.writable(), if want_write => {
                    if let Err(e) = ready {
                        return e.into();
                    }
                }
                ready = self.stream.readable(), if want_read => {
                    if let Err(e) = ready {
                        return e.into();
                    }
                    match self.receive() {
                        Ok(Some(came)) => deadline = came + idle,
                        Ok(None) => {}
                        Err(ended) => return ended,
                    }
                }
                memory = granted(&mut self.wanted), if self.wanted.is_some() => {
                    (self.memory, self.wanted) = (memory, None);
                    deadline = Instant::now() + idle;
                }
                () = over(self.pause), if self.pause.is_some() => {
                    self.pause = None;
                    deadline = Instant::now() + idle;
                }
                () = &mut stopping, if !is_stopping => is_stopping = true,
                () = &mut alarm => {
                    let now = Instant::now();
                    if self.is_over || self.session.login_deadline().is_some_and(|deadline| now >= deadline) {
                        return Ended::Login;
                    }
                    if now >= deadline {
                        if self.is_idle() && !want_write && self.wanted.is_none() {
                            return Ended::Idle;
                        }
                        deadline = now + idle;
                    }
                    alarm.as_mut().reset(next(&self.session, deadline));
                }
            }
        }
    }

    /// Reads from the socket and returns the receive time, or `None` if no data was available.
    fn receive(&mut self) -> Result<Option<Instant>, Ended> {
        self.frames.attach(&self.context.buffers);
        match self.stream.receive(self.frames.spare()) {
            Ok(0) => Err(Ended::ByClient),
            Ok(n) => {
                self.context.metrics.network_bytes_in(n as u64);
                Ok(Some(self.stopwatch.came()))
            }
            Err(e) if matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => Ok(None),
            Err(e) => Err(e.into()),
        }
    }

    /// Returns whether no request is in progress.
    fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.first.is_none()
    }

    /// Returns whether another request may be dispatched.
    fn has_room(&self) -> bool {
        !self.is_over
            && self.pause.is_none()
            && self.first.is_none()
            && self.in_flight.len() < MAX_IN_FLIGHT
            && self.outbox.unsent() < MAX_UNSENT
    }

    /// Dispatches all complete frames, queues the responses that are next in order, and writes them.
    async fn turn(&mut self) -> Result<(), Ended> {
        loop {
            let all = self.dispatch()?;
            while !self.in_flight.is_empty()
                && let Some((answer, asked)) = poll_front_once(&mut self.in_flight).await
            {
                self.take(answer, asked)?;
            }
            let answered = self.stopwatch.sends();
            self.write().await?;
            if let Some(since) = answered {
                let took = self.stopwatch.sent(since, &self.context.metrics);
                self.session.count(took);
            }
            // Frames that can only now be dispatched are already buffered, so no socket event would announce them.
            let may_claim = self.parked.is_some() && self.in_flight.is_empty() && self.wanted.is_none();
            if (all && !may_claim) || !self.has_room() {
                return Ok(());
            }
        }
    }

    /// Acquires memory for a frame, or starts waiting for it.
    fn claim(&mut self, len: usize) {
        let most = self.context.frame_memory_kib;
        let kib = u32::try_from(len.div_ceil(1024)).unwrap_or(u32::MAX).min(most);
        let budget = Arc::clone(&self.context.request_memory);
        match Arc::clone(&budget).try_acquire_many_owned(kib) {
            Ok(memory) => self.memory = Some(memory),
            Err(_) => self.wanted = Some(Box::pin(async move { budget.acquire_many_owned(kib).await.ok() })),
        }
    }

    /// Returns the memory permit for a complete frame, which is held until the response is ready. Returns `None` if the
    /// frame must wait for memory.
    fn memory_of(&mut self, frame: &Bytes) -> Option<Memory> {
        if frame.len() <= SMALL_FRAME || self.is_login {
            return Some(None);
        }
        // In-flight requests release memory when they complete, so they go first. Only a connection that holds no
        // memory may wait for it.
        if self.memory.is_none() && self.wanted.is_none() {
            self.claim(frame.len());
            if !self.in_flight.is_empty() {
                self.wanted = None;
            }
        }
        let mut memory = self.memory.take()?;
        // Receiving the frame may have needed more memory than holding it does.
        let excess = memory.num_permits().saturating_sub(frame.len().div_ceil(1024));
        drop(memory.split(excess));
        Some(Some(memory))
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
    fn dispatch(&mut self) -> Result<bool, Ended> {
        while self.has_room() {
            let Some(frame) = self.parked.take().map_or_else(|| self.next_frame(), |frame| Ok(Some(frame)))? else {
                return Ok(true);
            };
            let Some(memory) = self.memory_of(&frame) else {
                self.parked = Some(frame);
                return Ok(true);
            };
            let asked = self.stopwatch.begin(&frame);
            let dispatched = self.session.dispatch(frame);
            if self.is_login && self.session.most_bytes().is_none() {
                self.is_login = false;
                self.frames.welcome(self.context.limits.max_frame_bytes);
            }
            self.settle(dispatched, asked, memory)?;
        }
        Ok(false)
    }

    /// Handles the result of a dispatch: sends the response, queues it in order, or installs a barrier.
    fn settle(&mut self, dispatched: Dispatched, mut asked: Asked, memory: Memory) -> Result<(), Ended> {
        let slot = match dispatched {
            Dispatched::Now(answer) if self.in_flight.is_empty() => return self.take(answer, asked),
            Dispatched::Now(answer) => Slot::Ready(answer),
            Dispatched::Later(future) => {
                asked.waits();
                Slot::Waiting(self.session.counted(future))
            }
            Dispatched::First(work) => {
                asked.waits();
                self.first = Some(First { work, asked, memory });
                return Ok(());
            }
        };
        self.in_flight.push_back(InFlight { slot, asked, _memory: memory });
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
                    self.context.cold_reads.warm(slice).await?;
                    self.outbox.warmed(len);
                }
            }
        }
    }

    /// Throttles the client after this response if it exceeded a quota.
    fn pause_after(&mut self, answer: &mut Answer, asked: &Asked) {
        let worked = Worked { key: asked.api(), version: asked.version(), time: self.stopwatch.work(asked) };
        let ms = self.session.pause_after(worked, answer);
        if ms > 0 {
            // With several requests in flight, the latest end time applies.
            self.pause = self.pause.max(Some(Instant::now() + Duration::from_millis(ms.into())));
        }
    }

    fn take(&mut self, mut answer: Answer, asked: Asked) -> Result<(), Ended> {
        if self.session.has_quotas() {
            self.pause_after(&mut answer, &asked);
        }
        self.stopwatch.answered(asked);
        match answer {
            Answer::Send(response) | Answer::Exempt(response) | Answer::Held(Some(response), _) => {
                if let Some(errors) = &response.errors {
                    self.context.metrics.errors(asked.api(), errors.iter().copied());
                }
                self.context.metrics.network_bytes_out(response.len() as u64);
                Ok(self.outbox.push(response)?)
            }
            Answer::Nothing | Answer::Held(None, _) => Ok(()),
            Answer::Close(reason) => Err(Ended::Request(reason)),
            Answer::Last(response) => {
                self.is_over = true;
                response.map_or(Ok(()), |response| Ok(self.outbox.push(response)?))
            }
        }
    }
}

/// Resolves when the throttle ends.
async fn over(pause: Option<Instant>) {
    match pause {
        Some(until) => sleep_until(until).await,
        None => std::future::pending().await,
    }
}

/// Resolves when the requested memory is granted.
async fn granted(wanted: &mut Option<Pin<Box<dyn Future<Output = Memory> + Send>>>) -> Memory {
    match wanted {
        Some(wanted) => wanted.await,
        None => std::future::pending().await,
    }
}

/// Resolves with the dispatch result when the barrier's work is done.
async fn done(first: &mut Option<First>) -> (Dispatched, First) {
    poll_fn(|cx| {
        let Some(mut done) = first.take() else { return Poll::Pending };
        match done.work.as_mut().poll(cx) {
            Poll::Ready(dispatched) => Poll::Ready((dispatched, done)),
            Poll::Pending => {
                *first = Some(done);
                Poll::Pending
            }
        }
    })
    .await
}

/// Resolves with the response at the front of the queue.
async fn front(in_flight: &mut VecDeque<InFlight>) -> (Answer, Asked) {
    poll_fn(|cx| {
        let Some(first) = in_flight.front_mut() else { return Poll::Pending };
        if let Slot::Waiting(future) = &mut first.slot {
            match future.as_mut().poll(cx) {
                Poll::Ready(answer) => first.slot = Slot::Ready(answer),
                Poll::Pending => return Poll::Pending,
            }
        }
        match in_flight.pop_front() {
            Some(InFlight { slot: Slot::Ready(answer), asked, .. }) => Poll::Ready((answer, asked)),
            _ => Poll::Pending,
        }
    })
    .await
}

/// Returns the response at the front of the queue if it is ready.
async fn poll_front_once(in_flight: &mut VecDeque<InFlight>) -> Option<(Answer, Asked)> {
    let mut waiting = std::pin::pin!(front(in_flight));
    poll_fn(|cx| match waiting.as_mut().poll(cx) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}
