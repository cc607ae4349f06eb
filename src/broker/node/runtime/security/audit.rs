//! The audit log: which principal performed which operation on which resource, and whether it was allowed.
//!
//! `event` defines the events and their format, and `writer` is the thread that writes them. Recording an event never
//! blocks. Events that exceed the queue or the per-minute rate limit are dropped, and their count is written as a
//! separate line. If no audit file is configured, denials go to the broker log.

mod event;
mod writer;

use std::collections::HashSet;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use foldhash::fast::RandomState;
use parking_lot::Mutex;
use tokio::time::Instant;

pub(crate) use self::event::{Access, Event, EventDetails, Login, entry_json, is_denial};
pub use self::event::{Change, Kind};
use self::writer::{Target, Writer};
use super::origin::Origin;
use crate::runtime::support::log_rate_limiter::{LogRateLimiter, RefusalLogLimiter};
use logbus_config::BrokerConfig;
use logbus_model::TimestampMs;
use logbus_wire::api::ApiKey;

/// Maximum number of events queued for the writer.
const QUEUE_CAPACITY: usize = 8192;
const MINUTE: Duration = Duration::from_secs(60);
/// Interval within which repeats of the same allowed access are recorded only once.
const DEDUP_INTERVAL: Duration = Duration::from_secs(3600);
/// Maximum number of allowed accesses tracked for deduplication. Beyond it, some are recorded again.
const MAX_RECENT_ACCESSES: usize = 100_000;
/// How long shutdown waits for the last lines to be written. The reader of the output may be gone.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// The audit log of this node.
#[derive(Debug)]
pub struct Audit {
    enabled: [bool; Kind::ALL.len()],
    trail: Option<Arc<Shared>>,
    /// Limits the denials in the broker log, which gets them if no audit file is configured.
    log_limiter: Mutex<RefusalLogLimiter>,
    recent: Mutex<RecentAccesses>,
    writer: Mutex<Option<std::thread::JoinHandle<()>>>,
}

/// State shared between the threads that record events and the writer.
#[derive(Debug)]
struct Shared(Mutex<EventSender>);

/// The sending side of the writer's queue, with a rate limiter for each kind of event.
#[derive(Debug)]
struct EventSender {
    queue: Option<SyncSender<QueuedEvent>>,
    limiters: [LogRateLimiter; Kind::ALL.len()],
}

/// An event queued for the writer.
#[derive(Debug)]
struct QueuedEvent {
    time: TimestampMs,
    /// Number of events of the same kind that were dropped before this one.
    left_out: u64,
    event: Event,
}

/// Allowed accesses that were recorded recently.
#[derive(Debug, Default)]
struct RecentAccesses {
    since: Option<Instant>,
    hasher: RandomState,
    seen: HashSet<u64, RandomState>,
}

impl RecentAccesses {
    /// Returns whether an access has not been recorded recently.
    fn is_new(&mut self, origin: &Origin, access: &Access, now: Instant) -> bool {
        if self.seen.len() >= MAX_RECENT_ACCESSES
            || self.since.is_none_or(|since| now.duration_since(since) >= DEDUP_INTERVAL)
        {
            self.since = Some(now);
            self.seen.clear();
        }
        let key = (&origin.principal, origin.peer.ip(), access.operation, access.kind, access.name.as_str());
        self.seen.insert(self.hasher.hash_one(key))
    }
}

impl Shared {
    /// Returns the number of dropped events by kind: for completed minutes, or all of them if `is_last`.
    fn take_dropped_counts(&self, is_last: bool) -> Vec<(Kind, u64)> {
        let (mut sender, now) = (self.0.lock(), Instant::now());
        let counts = sender
            .limiters
            .iter_mut()
            .map(|limiter| if is_last { limiter.take_suppressed() } else { limiter.take_expired_suppressed(now) });
        Kind::ALL.into_iter().zip(counts).filter(|(_, count)| *count > 0).collect()
    }

    fn enqueue(&self, event: Event) {
        let (kind, mut sender) = (event.kind(), self.0.lock());
        let EventSender { queue, limiters } = &mut *sender;
        let limiter = &mut limiters[kind as usize];
        // Changes are not rate-limited, so that one cannot be hidden behind a flood of others. They are dropped only if
        // the disk falls behind.
        let line = if kind == Kind::Changes { Some(0) } else { limiter.try_log(Instant::now()) };
        let Some(left_out) = line else { return };
        let queued = QueuedEvent { time: TimestampMs::now(), left_out, event };
        if queue.as_ref().is_some_and(|queue| queue.try_send(queued).is_err()) {
            limiter.add_suppressed(left_out + 1);
        }
    }
}

impl Audit {
    /// Starts the audit log as configured.
    ///
    /// # Errors
    /// Returns a message that explains why the audit file cannot be written.
    pub(crate) fn begin(config: &BrokerConfig) -> Result<Arc<Audit>, String> {
        let name = config.audit_file();
        if name.is_empty() {
            return Ok(Arc::new(Audit::without_file()));
        }
        let failed = |why: std::io::Error| {
            format!("cannot write to logbus.audit.file={name}: {why}; create its directory, or leave the setting empty")
        };
        let target = Target::open(name).map_err(failed)?;
        let max_per_minute = u32::try_from(config.audit_lines_per_minute()).unwrap_or(u32::MAX);
        let (sender, queue) = sync_channel(QUEUE_CAPACITY);
        let limiters = Kind::ALL.map(|_| LogRateLimiter::new(max_per_minute, MINUTE));
        let shared = Arc::new(Shared(Mutex::new(EventSender { queue: Some(sender), limiters })));
        let writer = Writer { node: config.node_id(), target, queue, shared: Arc::downgrade(&shared), lost: 0 };
        let thread =
            std::thread::Builder::new().name("audit".to_owned()).spawn(move || writer.run()).map_err(failed)?;
        let enabled = Kind::ALL.map(|kind| config.audit_events().iter().any(|word| word == kind.word()));
        let writer = Mutex::new(Some(thread));
        Ok(Arc::new(Audit { enabled, trail: Some(shared), writer, ..Audit::without_file() }))
    }

    /// Creates an instance without an audit file, which writes denials to the broker log.
    pub(in crate::runtime) fn without_file() -> Audit {
        Audit {
            enabled: Kind::ALL.map(|kind| kind == Kind::Denied),
            trail: None,
            log_limiter: Mutex::default(),
            recent: Mutex::default(),
            writer: Mutex::default(),
        }
    }

    /// Returns whether events of this kind are recorded.
    #[inline]
    pub const fn wants(&self, kind: Kind) -> bool {
        self.enabled[kind as usize]
    }

    /// Records an authorization result without delaying the response.
    pub(crate) fn access(&self, origin: &Arc<Origin>, access: Access) {
        if access.is_allowed && !self.recent.lock().is_new(origin, &access, Instant::now()) {
            return;
        }
        match &self.trail {
            Some(trail) => trail.enqueue(Event { origin: Arc::clone(origin), what: EventDetails::Access(access) }),
            None => self.log(origin, &access),
        }
    }

    /// Records the changes that a request made or failed to make.
    pub fn changes(&self, origin: &Arc<Origin>, api: ApiKey, changes: Vec<Change>) {
        if let Some(trail) = self.trail.as_ref().filter(|_| !changes.is_empty()) {
            trail.enqueue(Event { origin: Arc::clone(origin), what: EventDetails::Changes(api, changes) });
        }
    }

    /// Records an authentication attempt.
    pub(crate) fn login(&self, origin: &Arc<Origin>, login: Login) {
        if let Some(trail) = self.trail.as_ref().filter(|_| self.wants(Kind::Logins)) {
            trail.enqueue(Event { origin: Arc::clone(origin), what: EventDetails::Login(login) });
        }
    }

    fn log(&self, origin: &Origin, access: &Access) {
        let Access { operation, kind, name, reason, .. } = access;
        let event = (&origin.principal, origin.peer.ip(), operation.typed(), kind.spoken(), name, reason);
        let Some(left_out) = self.log_limiter.lock().try_log(event, Instant::now()) else { return };

        tracing::info!(
            principal = %origin.principal,
            peer = %origin.peer,
            listener = %origin.listener,
            client_id = origin.client_id,
            api = origin.api.map(ApiKey::name),
            left_out = Some(left_out).filter(|count| *count > 0),
            "denied: {} on {} {name}: {reason}",
            operation.typed(),
            kind.spoken(),
        );
    }

    /// Flushes the remaining lines. Blocks until they are written or a timeout expires.
    pub(crate) fn stop(&self) {
        let Some(thread) = self.writer.lock().take() else { return };
        if let Some(trail) = &self.trail {
            trail.0.lock().queue = None;
        }
        let end = Instant::now() + FLUSH_TIMEOUT;
        while !thread.is_finished() && Instant::now() < end {
            std::thread::sleep(Duration::from_millis(5));
        }
        if thread.is_finished() {
            let _ = thread.join();
        } else {
            tracing::warn!("timed out writing the last lines of the audit log");
        }
    }
}
