//! One connection: frames in, answers out in the order of the requests.
//!
//! A request is dispatched as soon as its frame is whole, so that a produce is appended even while an earlier fetch
//! waits; only the answers wait for their turn. Few requests have work that none may overtake: later ones wait for that.
//! A client that has too much in flight is not read from.
//! `listener` makes connections, and keeps what they share.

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

/// Requests of one connection that may wait for their answers.
const MAX_IN_FLIGHT: usize = 64;
/// Bytes of answers that wait for the client to read them; with more, its requests wait too.
const MAX_UNSENT: usize = 64 * 1024;
/// Characters of a client id that are logged. A client may send 32 KiB.
const MAX_LOGGED_CLIENT_ID: usize = 200;

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("client closed the connection")]
    ByClient,
    #[error("idle for longer than connections.max.idle.ms")]
    Idle,
    #[error("nobody logged in")]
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
    /// Whether an operator should see it: the peer did something that no client does.
    pub(super) fn is_notable(&self) -> bool {
        match self {
            Ended::Frame(_) | Ended::Request(_) => true,
            // What came over TLS was damaged, or forged.
            Ended::Io(error) => error.kind() == io::ErrorKind::InvalidData,
            _ => false,
        }
    }
}

enum Slot {
    Ready(Answer),
    Waiting(Pin<Box<dyn Future<Output = Answer> + Send>>),
}

/// Work that comes before any later request, and the memory of its frame.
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

/// What a large frame takes of the broker's request memory; small ones take nothing.
type Memory = Option<OwnedSemaphorePermit>;

pub(super) struct Connection<T> {
    stream: T,
    context: Arc<NetContext>,
    session: Session,
    frames: Frames,
    /// A large request that waits for memory.
    parked: Option<Bytes>,
    /// Memory of the large frame that is parked or being received.
    memory: Memory,
    /// That memory, while others have it.
    wanted: Option<Pin<Box<dyn Future<Output = Memory> + Send>>>,
    in_flight: VecDeque<InFlight>,
    /// The last request, while no other may be dispatched.
    first: Option<First>,
    outbox: Outbox,
    stopwatch: Stopwatch,
    /// While a quota has the client pause, nothing more is taken from it (KIP-219).
    pause: Option<Instant>,
    /// Whether a login bounds what may come.
    is_login: bool,
    /// Whether the last answer was given.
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

    /// Serves until the client leaves, breaks the protocol, or the broker stops.
    pub(super) async fn serve(&mut self, mut stop: watch::Receiver<bool>) -> Ended {
        let idle = self.context.limits.max_idle;
        let mut deadline = Instant::now() + idle;
        // Reads move the deadline; the timer follows when it fires, so that a busy connection does not wind it each time.
        let next = |session: &Session, deadline| session.login_deadline().map_or(deadline, |login| login.min(deadline));
        let mut alarm = std::pin::pin!(sleep_until(next(&self.session, deadline)));
        // One future for the whole connection: to be made anew at every turn, it would have to queue up anew.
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

    /// Reads what the socket has, and tells when that came. `None` when it was nothing after all.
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

    /// Whether nothing is being done for the client.
    fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && self.first.is_none()
    }

    /// Whether another request may be dispatched.
    fn has_room(&self) -> bool {
        !self.is_over
            && self.pause.is_none()
            && self.first.is_none()
            && self.in_flight.len() < MAX_IN_FLIGHT
            && self.outbox.unsent() < MAX_UNSENT
    }

    /// Dispatches every whole frame, queues every answer whose turn it is, and writes.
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
            // Frames for which there is room only now came long ago: no event of the socket would tell of them.
            let may_claim = self.parked.is_some() && self.in_flight.is_empty() && self.wanted.is_none();
            if (all && !may_claim) || !self.has_room() {
                return Ok(());
            }
        }
    }

    /// Takes memory for a frame, or queues up for it.
    fn claim(&mut self, len: usize) {
        let most = self.context.frame_memory_kib;
        let kib = u32::try_from(len.div_ceil(1024)).unwrap_or(u32::MAX).min(most);
        let budget = Arc::clone(&self.context.request_memory);
        match Arc::clone(&budget).try_acquire_many_owned(kib) {
            Ok(memory) => self.memory = Some(memory),
            Err(_) => self.wanted = Some(Box::pin(async move { budget.acquire_many_owned(kib).await.ok() })),
        }
    }

    /// The memory of a whole frame, for as long as its answer takes; `None` when the frame must wait for it.
    fn memory_of(&mut self, frame: &Bytes) -> Option<Memory> {
        if frame.len() <= SMALL_FRAME || self.is_login {
            return Some(None);
        }
        // Answers that are due give memory back, so they go first; only a connection that holds none may wait.
        if self.memory.is_none() && self.wanted.is_none() {
            self.claim(frame.len());
            if !self.in_flight.is_empty() {
                self.wanted = None;
            }
        }
        let mut memory = self.memory.take()?;
        // What it took to receive the frame may have been more.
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

    /// Dispatches whole frames while there is room. `false` when it ended for the lack of it.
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

    /// Gives a request its place: its answer goes out, waits for its turn, or is worked for.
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

    /// Writes what the socket takes.
    async fn write(&mut self) -> io::Result<()> {
        loop {
            match self.stream.send(&mut self.outbox)? {
                Progress::Done | Progress::Blocked => return Ok(()),
                Progress::Yield => tokio::task::yield_now().await,
                Progress::Cold(slice) => {
                    // Off the worker: a disk may take milliseconds.
                    let len = slice.len;
                    self.context.cold_reads.warm(slice).await?;
                    self.outbox.warmed(len);
                }
            }
        }
    }

    /// Has the client pause after an answer, if it used more than a quota allows.
    fn pause_after(&mut self, answer: &mut Answer, asked: &Asked) {
        let worked = Worked { key: asked.api(), version: asked.version(), time: self.stopwatch.work(asked) };
        let ms = self.session.pause_after(worked, answer);
        if ms > 0 {
            // Of requests that were under way together, the last to end it counts.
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

/// Resolves when a pause is over.
async fn over(pause: Option<Instant>) {
    match pause {
        Some(until) => sleep_until(until).await,
        None => std::future::pending().await,
    }
}

/// Resolves when the memory that a connection waits for is there.
async fn granted(wanted: &mut Option<Pin<Box<dyn Future<Output = Memory> + Send>>>) -> Memory {
    match wanted {
        Some(wanted) => wanted.await,
        None => std::future::pending().await,
    }
}

/// Resolves when the work that comes first is done, with what becomes of its request.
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

/// Resolves with the answer at the front of the queue.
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

/// The front answer if it is there already.
async fn poll_front_once(in_flight: &mut VecDeque<InFlight>) -> Option<(Answer, Asked)> {
    let mut waiting = std::pin::pin!(front(in_flight));
    poll_fn(|cx| match waiting.as_mut().poll(cx) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        Poll::Pending => Poll::Ready(None),
    })
    .await
}
