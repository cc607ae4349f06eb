//! Simulated time and protocol timeouts. The timeouts are scaled down so that many elections fit into a minute.

/// Microseconds since the run began.
pub type Micros = u64;

/// One millisecond.
pub(crate) const MS: Micros = 1000;
/// One second.
pub(crate) const SECOND: Micros = 1000 * MS;

/// Wall clock time at the start of a run, in milliseconds.
pub(crate) const WALL_START_MS: i64 = 1_700_000_000_000;

/// Range of `controller.quorum.election.timeout.ms`.
pub(crate) const ELECTION_TIMEOUT: (Micros, Micros) = (500 * MS, 1000 * MS);
/// Heartbeat interval of the Raft leader.
pub(crate) const RAFT_HEARTBEAT: Micros = 100 * MS;
/// `broker.session.timeout.ms`.
pub(crate) const BROKER_SESSION_MS: i64 = 3000;
/// `broker.heartbeat.interval.ms`.
pub(crate) const BROKER_HEARTBEAT: Micros = 500 * MS;
/// `replica.lag.time.max.ms`.
pub(crate) const LAG_MAX_MS: i64 = 2000;
/// `replica.fetch.wait.max.ms`.
pub(crate) const FETCH_WAIT: Micros = 400 * MS;
/// `replica.fetch.backoff.ms`.
pub(crate) const FETCH_BACKOFF_MS: i64 = 200;
/// Timeout of every request.
pub(crate) const REQUEST_TIMEOUT: Micros = 1500 * MS;
/// `delivery.timeout.ms` of producers.
pub(crate) const DELIVERY_TIMEOUT: Micros = 8 * SECOND;
/// Tick interval of brokers.
pub(crate) const BROKER_TICK: Micros = 40 * MS;
/// Tick interval of controllers.
pub(crate) const CONTROLLER_TICK: Micros = 50 * MS;
/// Tick interval of clients.
pub(crate) const CLIENT_TICK: Micros = 25 * MS;
/// Interval between high watermark checkpoints.
pub(crate) const CHECKPOINT: Micros = 2 * SECOND;
/// `log.dir.failure.timeout.ms`.
pub(crate) const LOG_DIR_FAILURE_TIMEOUT: Micros = 4 * SECOND;
/// How much faster time passes for demotions, whose thresholds and probations have no config.
pub(crate) const DEMOTION_SPEEDUP: i64 = 20;
/// Time in which a healthy partition must be served while a disk is offline. It includes the pauses, restarts and
/// clock skew that earlier faults have left.
pub(crate) const PROGRESS_TIMEOUT: Micros = 30 * SECOND;
/// Time that the cluster has to recover after all faults have ended.
pub(crate) const RECOVERY_TIMEOUT: Micros = 60 * SECOND;
