//! Handles requests: catches up with the log, decides, and appends.
//!
//! The state is only touched on blocking threads, in steps that run to completion, so a request can be cancelled at any
//! point and a slow comparison does not hold up the async runtime.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::RwLock;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{sleep, timeout};

use crate::api::{Api, Decision};
use crate::error::{Code, Error, Result};
use crate::parser::Parser;
use crate::record::Key;
use crate::replica::{Progress, Replica};
use crate::route::{Access, Call, Route};
use crate::topic::{self, Location, is_transient};
use crate::write::{Attempts, Step};
use crate::{Request, Response, TOPIC};
use logbus_client::{ClientError, Cluster, Guard, OffsetAt};
use logbus_model::TimestampMs;

/// The time that catching up waits for a new leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(4);
/// The time after which a known id or GUID is served from memory.
const KNOWN_SCHEMA_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a write, including its wait for other writes. It also bounds the age of the state behind an append,
/// which must stay far below the brokers' `producer.id.expiration.ms`.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(200);
/// Maximum number of requests that parse a submitted schema at the same time.
const MAX_CONCURRENT_CHECKS: usize = 4;
/// Maximum number of schemas that are logged as unparsable after the topic is loaded.
const MAX_UNPARSABLE_WARNINGS: usize = 100;

/// Returns an error if a profile forbids deleting from a subject.
pub type DeletionCheck = fn(&Guard, &str) -> std::result::Result<(), ClientError>;

/// A Schema Registry on a cluster's `_schemas` topic. Any number of nodes can run one. Clones share their state.
#[derive(Clone)]
pub struct Registry(Arc<Shared>);

struct Shared {
    cluster: Cluster,
    check_deletion: DeletionCheck,
    parser: Parser,
    snapshot: RwLock<Snapshot>,
    /// The start time and the result of the last catch-up. The lock is held while one runs.
    last_catch_up: Mutex<Option<(Instant, Result<()>)>>,
    is_behind: AtomicBool,
    /// Keeps this node's writes from racing each other. Safety does not depend on it.
    write_turn: Mutex<()>,
    checks: Arc<Semaphore>,
}

struct Snapshot {
    cluster_id: String,
    /// `None` if the topic does not exist.
    location: Option<Location>,
    replica: Replica,
}

impl std::fmt::Debug for Registry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Registry").field(&self.0.cluster).finish()
    }
}

impl Registry {
    /// Creates a registry that reads and creates the topic through `cluster`. It does nothing until the first request.
    pub fn new(cluster: Cluster, check_deletion: DeletionCheck) -> Registry {
        Registry(Arc::new(Shared {
            cluster,
            check_deletion,
            parser: Parser::default(),
            snapshot: RwLock::new(Snapshot { cluster_id: String::new(), location: None, replica: Replica::new(0) }),
            last_catch_up: Mutex::default(),
            is_behind: AtomicBool::new(false),
            write_turn: Mutex::default(),
            checks: Arc::new(Semaphore::new(MAX_CONCURRENT_CHECKS)),
        }))
    }

    /// Handles a request. Every append goes through `writer`, the caller's own client, so that Kafka authorizes it.
    pub async fn handle(&self, request: Request<'_>, writer: &Cluster) -> Response {
        let handled = match Call::parse(request).map(Arc::new) {
            Ok(call) if call.route == Route::Types => self.respond(call).await,
            Ok(call) if call.route.access() == Access::Read => Box::pin(self.read(call)).await,
            Ok(call) => Box::pin(self.write(call, writer)).await,
            Err(error) => Err(error),
        };
        handled.unwrap_or_else(Response::from)
    }

    async fn read(&self, call: Arc<Call>) -> Result<Response> {
        // An id or a GUID never changes its meaning, so consumers can go on while the topic is unavailable.
        if matches!(call.route, Route::Schema(_, view) if view.is_immutable()) {
            let known = self.respond(call.clone()).await?;
            if known.status == 200 {
                let wait = if self.0.is_behind.load(Ordering::Relaxed) { Duration::ZERO } else { KNOWN_SCHEMA_TIMEOUT };
                return match timeout(wait, self.catch_up()).await {
                    Ok(Ok(())) => self.respond(call).await,
                    _ => Ok(known),
                };
            }
        }
        self.catch_up().await?;
        self.respond(call).await
    }

    async fn respond(&self, call: Arc<Call>) -> Result<Response> {
        Ok(self.decide(call).await?.response)
    }

    async fn decide(&self, call: Arc<Call>) -> Result<Decision> {
        let permit = if call.body.is_empty() { None } else { self.0.checks.clone().acquire_owned().await.ok() };
        self.blocking(move |shared| {
            let _permit = permit;
            shared.decide(&shared.snapshot.read(), &call)
        })
        .await
    }

    async fn write(&self, call: Arc<Call>, writer: &Cluster) -> Result<Response> {
        match self.catch_up().await {
            // Most registrations are of known schemas. They need not wait for other writes.
            Ok(()) => {
                let Decision { response, changes } = self.decide(call.clone()).await?;
                if changes.is_empty() {
                    return Ok(response);
                }
            }
            Err(error) if is_transient(&error) => {}
            Err(error) => return Err(error),
        }
        let mut last_error = None;
        let written = timeout(WRITE_TIMEOUT, self.write_until_decided(&call, writer, &mut last_error)).await;
        written.unwrap_or_else(|_| {
            let cause = last_error.map_or(String::new(), |e: Error| format!(" Last error: {}", e.message));
            let seconds = WRITE_TIMEOUT.as_secs();
            Err(Code::Timeout.error(format!(
                "The change was not confirmed within {seconds} s, and may still take effect; repeat the request.{cause}"
            )))
        })
    }

    async fn write_until_decided(
        &self,
        call: &Arc<Call>,
        writer: &Cluster,
        last_error: &mut Option<Error>,
    ) -> Result<Response> {
        let _turn = self.0.write_turn.lock().await;
        let attempts = Arc::new(parking_lot::Mutex::new(Attempts::default()));
        let mut is_validated = false;
        let mut delay = Duration::ZERO;
        loop {
            match self.write_once(call, writer, &attempts, &mut is_validated).await {
                Ok(Some(response)) => return Ok(response),
                Ok(None) => {}
                Err(error) if is_transient(&error) => {
                    *last_error = Some(error);
                    sleep(delay).await;
                    delay = (delay + Duration::from_millis(2)).mul_f32(1.3).min(MAX_RETRY_DELAY);
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Catches up, and then either returns the response or does one thing towards it.
    async fn write_once(
        &self,
        call: &Arc<Call>,
        writer: &Cluster,
        attempts: &Arc<parking_lot::Mutex<Attempts>>,
        is_validated: &mut bool,
    ) -> Result<Option<Response>> {
        // Once a batch may have been sent, only the log can show the outcome, so every failure is worth a retry.
        self.catch_up().await.map_err(|e| if *is_validated { Code::NoLeader.error(e.message) } else { e })?;
        let call = call.clone();
        let attempts = attempts.clone();
        let step = self.blocking(move |shared| {
            let snapshot = shared.snapshot.read();
            let step = attempts.lock().step(&snapshot.replica, TimestampMs::now(), || shared.decide(&snapshot, &call));
            (step, snapshot.location, snapshot.replica.position == 0)
        });
        let cluster = &self.0.cluster;
        match step.await? {
            (Step::Respond(response), ..) => return Ok(Some(response)),
            (Step::Append(_), None, _) => {
                topic::authorize(writer).await?;
                topic::require_no_other_registry(cluster).await?;
                topic::create(cluster).await?;
                topic::await_propagation(cluster).await;
            }
            (Step::Append(batch), Some(location), is_first) => {
                if !*is_validated {
                    tokio::try_join!(topic::validate(cluster, location), topic::require_no_other_registry(cluster))?;
                    if is_first {
                        topic::await_propagation(cluster).await;
                    }
                    *is_validated = true;
                }
                topic::append(writer, location, batch).await?;
            }
        }
        Ok(None)
    }

    /// Reads every record that was acknowledged before this call. Concurrent calls share the work, which continues if
    /// they are cancelled.
    fn catch_up(&self) -> impl Future<Output = Result<()>> + use<> {
        let registry = self.clone();
        let requested = Instant::now();
        let task = logbus_tasks::spawn(async move {
            let mut last = registry.0.last_catch_up.lock().await;
            if let Some((_, result)) = last.as_ref().filter(|(started, _)| *started > requested) {
                return result.clone();
            }
            let started = Instant::now();
            let mut result = registry.read_to_end().await;
            while result.as_ref().is_err_and(is_transient) && started.elapsed() < ELECTION_TIMEOUT {
                sleep(Duration::from_millis(50)).await;
                result = registry.read_to_end().await;
            }
            match (&result, registry.0.is_behind.swap(result.is_err(), Ordering::Relaxed)) {
                (Err(error), false) => tracing::warn!("the Schema Registry serves only known ids: {}", error.message),
                (Ok(()), true) => tracing::info!("the Schema Registry can read topic {TOPIC} again"),
                _ => {}
            }
            // A failure also holds for the calls that arrived in the meantime, which need not wait for another one.
            *last = Some((if result.is_ok() { started } else { Instant::now() }, result.clone()));
            result
        });
        async { task.await.map_err(internal_error)? }
    }

    async fn read_to_end(&self) -> Result<()> {
        let cluster = &self.0.cluster;
        let (cluster_id, found) = topic::locate(cluster).await?;
        // Only this task takes the write lock, so this does not block.
        let (known, position) = {
            let snapshot = self.0.snapshot.read();
            (snapshot.location, snapshot.replica.position)
        };
        let Some(location) = found else {
            if known.is_some() {
                tracing::warn!("topic {TOPIC} was deleted, so the Schema Registry is empty");
            }
            return self.replace(Snapshot { cluster_id, location: None, replica: Replica::new(0) }).await;
        };
        let known = known.filter(|known| known.id == location.id);
        if known.is_some_and(|known| !known.id.is_zero() && location.leader_epoch < known.leader_epoch) {
            return Err(Code::NoLeader.error(format!("Cannot read topic {TOPIC}: the broker's metadata is outdated")));
        }
        let end = topic::offset(cluster, location, OffsetAt::Latest).await?;
        if known == Some(location) && position == end {
            return Ok(());
        }
        if let Some(known) = known
            && position <= end
            && self.follow(known, location, position, end).await?
        {
            return Ok(());
        }
        let replica = self.load(location, end).await?;
        self.replace(Snapshot { cluster_id, location: Some(location), replica }).await?;
        if known.is_none() {
            logbus_tasks::spawn(self.clone().log_unparsable());
        }
        Ok(())
    }

    /// Logs the stored schemas that cannot be parsed. It locks the state for one at a time, so that requests can go on.
    async fn log_unparsable(self) {
        let mut last = Default::default();
        let mut warnings = 0;
        while warnings < MAX_UNPARSABLE_WARNINGS {
            let next = self.blocking(move |shared| {
                let state = &shared.snapshot.read().replica.state;
                let version = state.after(last).next()?;
                Some((version.address(), version.id, Parser::default().parse_version(state, version).err()))
            });
            let Ok(Some(((subject, number), id, error))) = next.await else { return };
            if let Some(reason) = error {
                tracing::warn!(
                    "cannot parse version {number} of subject {subject} (id {id}), so only its text is served: {reason}"
                );
                warnings += 1;
            }
            last = (subject, number);
        }
        tracing::warn!("further schemas that cannot be parsed are not logged; `logbus schemas export` lists all");
    }

    /// Applies new records to the current replica. Returns `false` if the log no longer continues it.
    async fn follow(&self, known: Location, location: Location, mut position: i64, end: i64) -> Result<bool> {
        let cluster = &self.0.cluster;
        if known != location {
            // An unclean election may have replaced the end of the log.
            if position > 0 {
                let data = topic::fetch(cluster, location, position - 1).await?.unwrap_or_default();
                if !self.0.snapshot.read().replica.is_continued_by(&data) {
                    return Ok(false);
                }
            }
            self.blocking(move |shared| shared.snapshot.write().location = Some(location)).await?;
        }
        while position < end {
            let Some(data) = topic::fetch(cluster, location, position).await? else { return Ok(false) };
            let applied = self.blocking(move |shared| advance(&mut shared.snapshot.write().replica, &data));
            let Some(next) = applied.await?? else { return Ok(false) };
            position = next;
        }
        Ok(true)
    }

    /// Reads the whole log into a new replica, while the current one still serves known ids.
    async fn load(&self, location: Location, end: i64) -> Result<Replica> {
        let cluster = &self.0.cluster;
        let started = Instant::now();
        let mut replica = Replica::new(topic::offset(cluster, location, OffsetAt::Earliest).await?);
        while replica.position < end {
            let data = topic::fetch(cluster, location, replica.position).await?.unwrap_or_default();
            replica = self.blocking(move |_| advance(&mut replica, &data).map(|_| replica)).await??;
        }
        replica.is_loaded = true;
        tracing::info!("loaded topic {TOPIC} up to offset {end} in {} ms", started.elapsed().as_millis());
        Ok(replica)
    }

    async fn replace(&self, mut snapshot: Snapshot) -> Result<()> {
        self.blocking(move |shared| {
            let mut current = shared.snapshot.write();
            if current.location.zip(snapshot.location).is_some_and(|(old, new)| old.id == new.id) {
                snapshot.replica.state.keep_highest_ids(&current.replica.state);
            }
            // The old state is freed after the lock is released.
            std::mem::swap(&mut *current, &mut snapshot);
        })
        .await
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&Shared) -> T + Send + 'static) -> Result<T> {
        let shared = self.0.clone();
        logbus_tasks::spawn_blocking(move || work(&shared)).await.map_err(internal_error)
    }
}

impl Shared {
    fn decide(&self, snapshot: &Snapshot, call: &Call) -> Decision {
        let api = Api { state: &snapshot.replica.state, parser: &self.parser, call, cluster_id: &snapshot.cluster_id };
        let decision = api.decide();
        if call.route.access() != Access::Administer {
            return decision;
        }
        // The path does not show what is deleted: it may name an alias, and the mode IMPORT purges versions.
        let allowed = decision.changes.iter().try_for_each(|change| match &change.key {
            Key::Schema { subject, .. } | Key::DeleteSubject(subject) | Key::ClearSubject(subject) => {
                (self.check_deletion)(&self.cluster.config().guard, subject)
            }
            Key::Config(_) | Key::Mode(_) | Key::Context(_) => Ok(()),
        });
        match allowed {
            Ok(()) => decision,
            Err(error) => Response::from(Code::Forbidden.error(error.to_string())).into(),
        }
    }
}

/// Applies fetched data. Returns the new position, or `None` if the replica has diverged.
fn advance(replica: &mut Replica, data: &Bytes) -> Result<Option<i64>> {
    match replica.apply(data)? {
        Progress::Advanced => Ok(Some(replica.position)),
        Progress::Diverged => Ok(None),
        Progress::Stalled => Err(Code::NoLeader.error(format!(
            "Cannot read topic {TOPIC}: the leader returned no records at offset {}",
            replica.position
        ))),
    }
}

fn internal_error(error: tokio::task::JoinError) -> Error {
    Code::Internal.error(format!("The Schema Registry failed: {error}"))
}
