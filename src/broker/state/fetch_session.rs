//! Incremental fetch sessions (KIP-227). A session caches a client's fetch state, so that later requests and responses
//! carry only changes. The cache is bounded, and the caller supplies the time.
//!
//! A session can have thousands of partitions, of which few change between fetches. If the broker watches them, a fetch
//! reads only the partitions that it lists, that changed, or that returned data last time. It scans all of them every
//! [`full_scan_interval_ms`], which is also how the leader learns that the follower of an idle partition is alive. What
//! else a scan finds, such as a follower that may rejoin the ISR, follows from metadata changes. Without those, scans
//! are rarer ([`quiet_scan_interval_ms`]).

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use foldhash::fast::RandomState;

use logbus_model::{ErrorCode, TimestampMs, Uuid};

/// Maximum interval between full scans of a follower's session.
const MAX_FULL_SCAN_INTERVAL_MS: i64 = 500;

/// Returns the interval between full scans of a follower's session. A follower that waits `fetch_wait_ms` on an idle
/// leader is then seen within half of the remaining `lag_max_ms` (`replica.lag.time.max.ms`).
pub const fn full_scan_interval_ms(lag_max_ms: i64, fetch_wait_ms: i64) -> i64 {
    match (lag_max_ms - fetch_wait_ms) / 2 {
        ms @ 0..MAX_FULL_SCAN_INTERVAL_MS => ms,
        ms if ms < 0 => 0,
        _ => MAX_FULL_SCAN_INTERVAL_MS,
    }
}

/// Maximum interval between full scans while the metadata is unchanged.
const MAX_QUIET_SCAN_INTERVAL_MS: i64 = 4000;
/// A large session is scanned less often, down to the quiet interval, so that scans leave time for other work.
const MAX_SCANNED_PER_MS: i64 = 20;
/// Time after a metadata change from which the metadata counts as unchanged.
const QUIET_AFTER_MS: i64 = 10_000;

/// Like [`full_scan_interval_ms`], for a cluster whose metadata is unchanged. A follower loses at most a sixth of
/// `lag_max_ms` when an idle partition receives records.
pub fn quiet_scan_interval_ms(lag_max_ms: i64, fetch_wait_ms: i64) -> i64 {
    let longest = ((lag_max_ms - fetch_wait_ms) / 6).min(MAX_QUIET_SCAN_INTERVAL_MS);
    longest.max(full_scan_interval_ms(lag_max_ms, fetch_wait_ms))
}

/// A partition in a fetch request, identified by topic ID (v13 and later) or by topic name.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct FetchKey {
    /// Topic ID, or zero if the client sent a name.
    pub topic_id: Uuid,
    /// Topic name, or empty if the client sent an ID. Shared by the topic's partitions.
    pub topic: Arc<str>,
    /// Partition index.
    pub partition: i32,
}

/// The client's fetch parameters for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionFetchParams {
    /// The leader epoch the client knows, or -1.
    pub current_leader_epoch: i32,
    /// Offset to read from.
    pub fetch_offset: i64,
    /// The end of a follower's synced records if it fetches ahead of them, or -1.
    pub synced_offset: i64,
    /// Epoch of the last record the client has (KIP-595), or -1.
    pub last_fetched_epoch: i32,
    /// The follower's log start offset, or -1.
    pub log_start_offset: i64,
    /// Maximum number of bytes to return.
    pub max_bytes: i32,
}

/// Partition fields of a fetch response that a session tracks.
#[derive(Clone, Copy, Debug)]
pub struct PartitionFetchStatus {
    /// Error code.
    pub error: ErrorCode,
    /// High watermark.
    pub high_watermark: i64,
    /// Log start offset.
    pub log_start: i64,
}

/// Partition state last sent to the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct SentState {
    high_watermark: i64,
    log_start: i64,
    error: bool,
}

/// Reason why the next fetch reads a partition, which also sets the read order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ReadPriority {
    /// Read only in a full scan.
    #[default]
    Idle,
    /// Read first: it had records that did not fit in the response.
    Starved,
    /// The request listed it, or it changed.
    Touched,
    /// Read last: it returned data and may have more.
    Served,
}

#[derive(Clone, Debug)]
struct CachedPartition {
    key: FetchKey,
    params: PartitionFetchParams,
    last_sent: Option<SentState>,
    priority: ReadPriority,
    /// Whether the partition has not been read since it was added.
    is_new: bool,
}

/// One fetch session. The key index is used only for partitions that a request lists.
#[derive(Clone, Debug)]
pub struct FetchSession {
    epoch: i32,
    by_id: bool,
    slots: Vec<Option<CachedPartition>>,
    free: Vec<usize>,
    slot_by_key: HashMap<FetchKey, usize, RandomState>,
    /// Slots by [`ReadPriority`], in read order.
    starved: Vec<usize>,
    touched: Vec<usize>,
    served: Vec<usize>,
    last_used: TimestampMs,
    /// `None` if the partitions have not been watched since the last full scan.
    last_full_scan: Option<TimestampMs>,
    privileged: bool,
}

/// Determines how often the watched sessions are scanned in full.
#[derive(Clone, Copy, Debug)]
pub struct ScanSchedule {
    full_scan_ms: i64,
    quiet_scan_ms: i64,
    metadata_changed_at: TimestampMs,
}

impl ScanSchedule {
    /// Returns the intervals for the smallest and for the largest session.
    fn intervals_ms(self, now: TimestampMs) -> RangeInclusive<i64> {
        let is_quiet = now - self.metadata_changed_at > QUIET_AFTER_MS;
        let shortest = if is_quiet { self.quiet_scan_ms } else { self.full_scan_ms };
        shortest..=self.quiet_scan_ms.max(shortest)
    }
}

/// How a request relates to a fetch session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchMode {
    /// No session: full request and full response.
    Sessionless,
    /// First fetch of a new session: full response.
    Full(i32),
    /// Later fetch of a session: changes only.
    Incremental(i32),
}

impl FetchMode {
    /// Returns the session ID for the response.
    pub const fn session_id(self) -> i32 {
        match self {
            FetchMode::Sessionless => 0,
            FetchMode::Full(id) | FetchMode::Incremental(id) => id,
        }
    }
}

/// Session-related fields of a fetch request.
#[derive(Debug)]
pub struct SessionRequest<'a> {
    /// `session_id` of the request.
    pub id: i32,
    /// `session_epoch` of the request: -1 for no session or to close one, 0 to create one, positive for an incremental
    /// fetch.
    pub epoch: i32,
    /// Partitions listed in the request, in order.
    pub wants: &'a [(FetchKey, PartitionFetchParams)],
    /// Partitions to remove from the session.
    pub forgotten: &'a [FetchKey],
    /// Whether the request uses topic IDs.
    pub by_id: bool,
    /// Whether the request is from a follower. Follower sessions can evict active consumer sessions, but not the
    /// reverse.
    pub privileged: bool,
    /// Slots of the session that changed since its last fetch.
    pub changed: &'a [usize],
}

impl SessionRequest<'_> {
    /// Returns whether the request asks for a new session.
    pub const fn opens_session(&self) -> bool {
        self.epoch == 0 && !self.wants.is_empty()
    }

    /// Returns the plan for a request that has no session: all the partitions that it lists.
    pub fn plan_sessionless(&self) -> Plan {
        let planned = |(key, params): &(FetchKey, PartitionFetchParams)| Planned {
            key: key.clone(),
            want: *params,
            slot: usize::MAX,
            told: None,
            is_fresh: true,
        };
        (FetchMode::Sessionless, self.wants.iter().map(planned).collect())
    }
}

/// A partition to read for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Planned {
    /// Topic and partition.
    pub key: FetchKey,
    /// Fetch parameters.
    pub want: PartitionFetchParams,
    /// Slot in the session.
    pub slot: usize,
    /// High watermark last sent to the client. `None` if nothing was sent yet, or the last response was an error.
    pub told: Option<i64>,
    /// Whether the broker should rebuild its cached state for the slot, because the partition is new or this is a full
    /// scan.
    pub is_fresh: bool,
}

/// Result of reading one partition in a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartitionReadOutcome {
    /// Nothing to return until the partition changes.
    Quiet,
    /// It had records that did not fit in the response.
    Starved,
    /// It returned records or an error.
    Served,
}

/// The partitions to read for a request, in read order.
pub type Plan = (FetchMode, Vec<Planned>);

/// Whether the cache has a slot for a new session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// A slot is free.
    Free,
    /// The session with this ID must be removed first.
    Evict(i32),
    /// The request is served without a session.
    Refused,
}

#[derive(Debug)]
struct CachedSession<A> {
    session: FetchSession,
    attached: A,
}

/// A broker's fetch session cache. `A` is per-session state that the broker attaches.
///
/// A caller with several threads can keep each `FetchSession` in its attached state, behind a lock of its own. It then
/// needs the cache only to open, close and evict sessions.
#[derive(Debug)]
pub struct FetchSessions<A = ()> {
    sessions: HashMap<i32, CachedSession<A>>,
    capacity: usize,
    evict_after_ms: i64,
    scans: ScanSchedule,
    /// Time until which no session can be idle long enough for a consumer to evict it.
    none_stale_until: TimestampMs,
}

impl<A: Default> FetchSessions<A> {
    /// Creates a cache for `capacity` sessions (`max.incremental.fetch.session.cache.slots`). A session idle for
    /// `evict_after_ms` can be evicted. The last argument is the interval from [`full_scan_interval_ms`].
    pub fn new(capacity: usize, evict_after_ms: i64, full_scan_ms: i64) -> FetchSessions<A> {
        FetchSessions {
            sessions: HashMap::new(),
            capacity,
            evict_after_ms,
            scans: ScanSchedule { full_scan_ms, quiet_scan_ms: full_scan_ms, metadata_changed_at: TimestampMs::NONE },
            none_stale_until: TimestampMs::NONE,
        }
    }

    /// Returns the state attached to a session, if the session exists.
    pub fn attached(&self, id: i32) -> Option<&A> {
        self.sessions.get(&id).map(|cached| &cached.attached)
    }

    /// Returns the number of sessions.
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Returns whether there are no sessions.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Finds a slot for one more session (`FetchSessionCacheShard.tryEvict`). In a full cache, that is the slot of a stale
    /// session or, for a follower, of the least recently used consumer session.
    fn admit_by(
        &mut self,
        request: &SessionRequest<'_>,
        fresh_id: i32,
        now: TimestampMs,
        last_used: &dyn Fn(&CachedSession<A>) -> TimestampMs,
    ) -> Admission {
        if !request.opens_session() || self.sessions.contains_key(&fresh_id) {
            return Admission::Refused;
        }
        if self.sessions.len() < self.capacity {
            return Admission::Free;
        }
        // Consumers without a session retry on every fetch, so avoid scanning all sessions each time.
        if !request.privileged && now <= self.none_stale_until {
            return Admission::Refused;
        }

        let oldest = |consumers_only: bool| {
            let candidates = self.sessions.iter().filter(|(_, cached)| !(consumers_only && cached.session.privileged));
            candidates.map(|(id, cached)| (*id, last_used(cached))).min_by_key(|(_, used)| *used)
        };
        let least_recent = oldest(false);
        let stale = least_recent.filter(|(_, used)| now - *used > self.evict_after_ms);
        let victim = if request.privileged { stale.or_else(|| oldest(true)) } else { stale };

        if let Some((_, used)) = least_recent {
            self.none_stale_until = used + self.evict_after_ms;
        }
        victim.map_or(Admission::Refused, |(id, _)| Admission::Evict(id))
    }
}

/// The cache of a caller that keeps each session in its attached state.
impl<A: Default> FetchSessions<A> {
    /// Sets the interval from [`quiet_scan_interval_ms`]. The caller must then report each metadata change.
    #[must_use]
    pub fn with_quiet_scans(mut self, quiet_scan_ms: i64) -> FetchSessions<A> {
        self.scans.quiet_scan_ms = quiet_scan_ms;
        self
    }

    /// Records that the metadata has changed.
    pub const fn metadata_changed(&mut self, now: TimestampMs) {
        self.scans.metadata_changed_at = now;
    }

    /// Returns the schedule of full scans. It is valid until the metadata changes.
    pub const fn scans(&self) -> ScanSchedule {
        self.scans
    }

    /// Returns the attached state of every session.
    pub fn all_attached(&self) -> impl Iterator<Item = &A> {
        self.sessions.values().map(|cached| &cached.attached)
    }

    /// Decides whether a request gets a session that the caller keeps in the attached state. `last_used` returns the time
    /// of the latest request of such a session.
    pub fn admit(
        &mut self,
        request: &SessionRequest<'_>,
        fresh_id: i32,
        now: TimestampMs,
        last_used: impl Fn(&A) -> TimestampMs,
    ) -> Admission {
        self.admit_by(request, fresh_id, now, &|cached| last_used(&cached.attached))
    }

    /// Gives a slot to a session that was admitted.
    pub fn insert(&mut self, request: &SessionRequest<'_>, id: i32, now: TimestampMs, attached: A) {
        self.sessions.insert(id, CachedSession { session: FetchSession::new(request, now), attached });
    }

    /// Removes a session, and returns its attached state.
    pub fn remove(&mut self, id: i32) -> Option<A> {
        self.sessions.remove(&id).map(|cached| cached.attached)
    }
}

impl FetchSession {
    /// Creates the session that `request` opens. It has no partitions until that request is planned.
    pub fn new(request: &SessionRequest<'_>, now: TimestampMs) -> FetchSession {
        FetchSession {
            epoch: 1,
            by_id: request.by_id,
            slots: Vec::new(),
            free: Vec::new(),
            slot_by_key: HashMap::default(),
            starved: Vec::new(),
            touched: Vec::new(),
            served: Vec::new(),
            last_used: now,
            last_full_scan: None,
            privileged: request.privileged,
        }
    }

    /// Returns the time of the latest request.
    pub const fn last_used(&self) -> TimestampMs {
        self.last_used
    }

    /// Returns whether the session has partitions.
    pub fn has_partitions(&self) -> bool {
        !self.slot_by_key.is_empty()
    }

    /// Validates an incremental request, and advances to the next epoch.
    ///
    /// # Errors
    /// INVALID_FETCH_SESSION_EPOCH or FETCH_SESSION_TOPIC_ID_ERROR.
    pub fn advance(&mut self, request: &SessionRequest<'_>, now: TimestampMs) -> Result<(), ErrorCode> {
        // Record the changes before validating, because the caller reports them only once.
        for &slot in request.changed {
            self.touch(slot);
        }

        if self.epoch != request.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if self.by_id != request.by_id {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }

        self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 };
        self.last_used = now;
        Ok(())
    }

    /// Applies a request, and returns the partitions that it reads. `is_watched` is set for a consumer whose partitions
    /// the caller watches, as it always does a follower's. It must watch each planned partition before it reads it.
    pub fn plan(
        &mut self,
        request: &SessionRequest<'_>,
        is_watched: bool,
        scans: ScanSchedule,
        now: TimestampMs,
    ) -> Vec<Planned> {
        self.update(request);
        self.plan_due(is_watched, now, &scans.intervals_ms(now))
    }

    /// See [`FetchSessions::plan_changed`].
    pub fn plan_changed(&mut self, changed: &[usize]) -> Vec<Planned> {
        for &slot in changed {
            self.touch(slot);
        }
        changed.iter().filter_map(|slot| self.planned(*slot, false)).collect()
    }

    /// See [`FetchSessions::must_respond`].
    pub fn must_respond(
        &mut self,
        mode: FetchMode,
        (slot, key): (usize, &FetchKey),
        has_data: bool,
        status: PartitionFetchStatus,
    ) -> bool {
        let cached = self.slots.get_mut(slot).and_then(Option::as_mut);
        // The session may have advanced while its previous response was in flight.
        let Some(cached) = cached.filter(|cached| cached.key == *key) else { return true };

        let sent = SentState {
            high_watermark: status.high_watermark,
            log_start: status.log_start,
            error: !status.error.is_ok(),
        };
        let changed = cached.last_sent != Some(sent);

        // An error is repeated until it clears, and the first result after it counts as a change.
        cached.last_sent = if sent.error { None } else { Some(sent) };
        // The partition may not have existed, so rebuild its cached state on the next read.
        cached.is_new |= sent.error;

        matches!(mode, FetchMode::Full(_)) || has_data || changed
    }

    fn update(&mut self, request: &SessionRequest<'_>) {
        if self.slots.is_empty() {
            self.slots.reserve_exact(request.wants.len());
        }

        for key in request.forgotten {
            if let Some(slot) = self.slot_by_key.remove(key) {
                self.slots[slot] = None;
                self.free.push(slot);
            }
        }
        if !request.forgotten.is_empty() {
            // Remove them before their slots are reused.
            for due in [&mut self.starved, &mut self.touched, &mut self.served] {
                due.retain(|slot| self.slots[*slot].is_some());
            }
        }

        for (key, params) in request.wants {
            if let Some(&slot) = self.slot_by_key.get(key) {
                if let Some(cached) = &mut self.slots[slot] {
                    cached.params = *params;
                }
                self.touch(slot);
                continue;
            }

            let cached = CachedPartition {
                key: key.clone(),
                params: *params,
                last_sent: None,
                priority: ReadPriority::Touched,
                is_new: true,
            };
            let slot = match self.free.pop() {
                Some(slot) => {
                    self.slots[slot] = Some(cached);
                    slot
                }
                None => {
                    self.slots.push(Some(cached));
                    self.slots.len() - 1
                }
            };
            self.touched.push(slot);
            self.slot_by_key.insert(key.clone(), slot);
        }
    }

    fn touch(&mut self, slot: usize) {
        if let Some(Some(cached)) = self.slots.get_mut(slot)
            && cached.priority == ReadPriority::Idle
        {
            cached.priority = ReadPriority::Touched;
            self.touched.push(slot);
        }
    }

    /// See [`FetchSessions::settle`].
    pub fn settle(&mut self, outcome: impl IntoIterator<Item = (usize, PartitionReadOutcome)>) {
        let due = self.starved.drain(..).chain(self.touched.drain(..)).chain(self.served.drain(..));
        for slot in due {
            if let Some(cached) = &mut self.slots[slot] {
                cached.priority = ReadPriority::Idle;
            }
        }

        for (slot, outcome) in outcome {
            let Some(Some(cached)) = self.slots.get_mut(slot) else { continue };
            let (priority, list) = match outcome {
                PartitionReadOutcome::Quiet => continue,
                PartitionReadOutcome::Starved => (ReadPriority::Starved, &mut self.starved),
                PartitionReadOutcome::Served => (ReadPriority::Served, &mut self.served),
            };
            if cached.priority == ReadPriority::Idle {
                cached.priority = priority;
                list.push(slot);
            }
        }
    }

    fn plan_due(&mut self, is_watched: bool, now: TimestampMs, scan_ms: &RangeInclusive<i64>) -> Vec<Planned> {
        let full_scan_ms = (self.slots.len() as i64 / MAX_SCANNED_PER_MS).clamp(*scan_ms.start(), *scan_ms.end());
        let is_watched = is_watched || self.privileged;
        let is_due = |last: TimestampMs| now - last >= full_scan_ms || now < last;
        let is_full_scan = !is_watched || self.last_full_scan.is_none_or(is_due);

        // Starved partitions are read first, and those that were served last.
        let mut slots = self.starved.clone();
        if is_full_scan {
            self.last_full_scan = if is_watched { Some(now) } else { None };
            let is_read_in_between =
                |cached: &CachedPartition| matches!(cached.priority, ReadPriority::Idle | ReadPriority::Touched);
            slots.extend(
                (0..self.slots.len()).filter(|slot| self.slots[*slot].as_ref().is_some_and(is_read_in_between)),
            );
        } else {
            slots.extend(&self.touched);
        }
        slots.extend(&self.served);

        slots.into_iter().filter_map(|slot| self.planned(slot, is_full_scan)).collect()
    }

    fn planned(&mut self, slot: usize, is_full_scan: bool) -> Option<Planned> {
        let cached = self.slots.get_mut(slot)?.as_mut()?;
        let is_fresh = std::mem::take(&mut cached.is_new) || is_full_scan;
        let sent_high_watermark = cached.last_sent.map(|sent| sent.high_watermark);
        Some(Planned { key: cached.key.clone(), want: cached.params, slot, told: sent_high_watermark, is_fresh })
    }
}

#[cfg(test)]
mod tests;
