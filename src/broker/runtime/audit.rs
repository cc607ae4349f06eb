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

pub use self::event::{Access, Change, Event, Kind, Login, What, entry_json, is_denial};
use self::writer::{Target, Writer};
use super::origin::Origin;
use super::ration::Ration;
use logbus_config::BrokerConfig;
use logbus_model::TimestampMs;
use logbus_wire::api::ApiKey;

/// Maximum number of events queued for the writer.
const MOST_WAITING: usize = 8192;
const MINUTE: Duration = Duration::from_secs(60);
/// Rate limit for denials in the broker log (lines per interval), used if no audit file is configured.
const IN_LOG: (u32, Duration) = (20, Duration::from_secs(10));
/// Interval within which repeats of the same allowed access are recorded only once.
const ONCE_IN: Duration = Duration::from_secs(3600);
/// Maximum number of allowed accesses tracked for deduplication. Beyond it, some are recorded again.
const MOST_MET: usize = 100_000;
/// How long shutdown waits for the last lines to be written. The reader of the output may be gone.
const LAST_LINES: Duration = Duration::from_secs(5);

/// The audit log of this node.
#[derive(Debug)]
pub struct Audit {
    wanted: [bool; Kind::ALL.len()],
    trail: Option<Arc<Shared>>,
    in_log: Mutex<Ration>,
    met: Mutex<Met>,
    writer: Mutex<Option<std::thread::JoinHandle<()>>>,
}

/// State shared between the threads that record events and the writer.
#[derive(Debug)]
struct Shared(Mutex<Way>);

/// The sending side of the writer's queue, with a rate limiter for each kind of event.
#[derive(Debug)]
struct Way {
    queue: Option<SyncSender<Note>>,
    rations: [Ration; Kind::ALL.len()],
}

/// An event queued for the writer.
#[derive(Debug)]
struct Note {
    time: TimestampMs,
    /// Number of events of the same kind that were dropped before this one.
    left_out: u64,
    event: Event,
}

/// Allowed accesses that were recorded recently.
#[derive(Debug, Default)]
struct Met {
    since: Option<Instant>,
    hasher: RandomState,
    seen: HashSet<u64, RandomState>,
}

impl Met {
    /// Returns whether an access has not been recorded recently.
    fn is_new(&mut self, origin: &Origin, access: &Access, now: Instant) -> bool {
        if self.seen.len() >= MOST_MET || self.since.is_none_or(|since| now.duration_since(since) >= ONCE_IN) {
            self.since = Some(now);
            self.seen.clear();
        }
        let of = (&origin.principal, origin.peer.ip(), access.operation, access.kind, access.name.as_str());
        self.seen.insert(self.hasher.hash_one(of))
    }
}

impl Shared {
    /// Returns the number of dropped events by kind: for completed minutes, or all of them if `is_last`.
    fn left_out(&self, is_last: bool) -> Vec<(Kind, u64)> {
        let (mut way, now) = (self.0.lock(), Instant::now());
        let counts = way.rations.iter_mut().map(|ration| if is_last { ration.settle() } else { ration.owed(now) });
        Kind::ALL.into_iter().zip(counts).filter(|(_, count)| *count > 0).collect()
    }

    fn note(&self, event: Event) {
        let (kind, mut way) = (event.kind(), self.0.lock());
        let Way { queue, rations } = &mut *way;
        let ration = &mut rations[kind as usize];
        // Changes are not rate-limited, so that one cannot be hidden behind a flood of others. They are dropped only if
        // the disk falls behind.
        let line = if kind == Kind::Changes { Some(0) } else { ration.take(Instant::now()) };
        let Some(left_out) = line else { return };
        let note = Note { time: TimestampMs::now(), left_out, event };
        if queue.as_ref().is_some_and(|queue| queue.try_send(note).is_err()) {
            ration.leave_out(left_out + 1);
        }
    }
}

impl Audit {
    /// Starts the audit log as configured.
    ///
    /// # Errors
    /// Returns a message that explains why the audit file cannot be written.
    pub fn begin(config: &BrokerConfig) -> Result<Arc<Audit>, String> {
        let name = config.audit_file();
        if name.is_empty() {
            return Ok(Arc::new(Audit::to_log()));
        }
        let failed = |why: std::io::Error| {
            format!("cannot write to logbus.audit.file={name}: {why}; create its directory, or leave the setting empty")
        };
        let target = Target::open(name).map_err(failed)?;
        let most = u32::try_from(config.audit_lines_per_minute()).unwrap_or(u32::MAX);
        let (sender, queue) = sync_channel(MOST_WAITING);
        let rations = Kind::ALL.map(|_| Ration::new(most, MINUTE));
        let shared = Arc::new(Shared(Mutex::new(Way { queue: Some(sender), rations })));
        let writer = Writer { node: config.node_id(), target, queue, shared: Arc::downgrade(&shared), lost: 0 };
        let thread =
            std::thread::Builder::new().name("audit".to_owned()).spawn(move || writer.run()).map_err(failed)?;
        let wanted = Kind::ALL.map(|kind| config.audit_events().iter().any(|word| word == kind.word()));
        let writer = Mutex::new(Some(thread));
        Ok(Arc::new(Audit { wanted, trail: Some(shared), writer, ..Audit::to_log() }))
    }

    /// Creates an instance without an audit file, which writes denials to the broker log.
    pub(super) fn to_log() -> Audit {
        Audit {
            wanted: Kind::ALL.map(|kind| kind == Kind::Denied),
            trail: None,
            in_log: Mutex::new(Ration::new(IN_LOG.0, IN_LOG.1)),
            met: Mutex::default(),
            writer: Mutex::default(),
        }
    }

    /// Returns whether events of this kind are recorded.
    #[inline]
    pub const fn wants(&self, kind: Kind) -> bool {
        self.wanted[kind as usize]
    }

    /// Records an authorization result without delaying the response.
    pub fn access(&self, origin: &Arc<Origin>, access: Access) {
        if access.is_allowed && !self.met.lock().is_new(origin, &access, Instant::now()) {
            return;
        }
        match &self.trail {
            Some(trail) => trail.note(Event { origin: Arc::clone(origin), what: What::Access(access) }),
            None => self.log(origin, &access),
        }
    }

    /// Records the changes that a request made or failed to make.
    pub fn changes(&self, origin: &Arc<Origin>, api: ApiKey, changes: Vec<Change>) {
        if let Some(trail) = self.trail.as_ref().filter(|_| !changes.is_empty()) {
            trail.note(Event { origin: Arc::clone(origin), what: What::Changes(api, changes) });
        }
    }

    /// Records an authentication attempt.
    pub fn login(&self, origin: &Arc<Origin>, login: Login) {
        if let Some(trail) = self.trail.as_ref().filter(|_| self.wants(Kind::Logins)) {
            trail.note(Event { origin: Arc::clone(origin), what: What::Login(login) });
        }
    }

    fn log(&self, origin: &Origin, access: &Access) {
        let Some(left_out) = self.in_log.lock().take(Instant::now()) else { return };
        let Access { operation, kind, name, reason, .. } = access;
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
    pub fn stop(&self) {
        let Some(thread) = self.writer.lock().take() else { return };
        if let Some(trail) = &self.trail {
            trail.0.lock().queue = None;
        }
        let end = Instant::now() + LAST_LINES;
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
