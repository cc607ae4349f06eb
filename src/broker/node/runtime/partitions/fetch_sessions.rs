//! Opens, finds and closes fetch sessions.
//!
//! Each session has a lock of its own, and a connection remembers the session that it used last. The lock of the cache
//! is therefore needed only to open or close a session. It is taken before the lock of a session.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::session_changes::SessionChanges;
use logbus_model::{ErrorCode, TimestampMs, Uuid};
use logbus_state::fetch_session::{
    Admission, FetchMode, FetchSession, FetchSessions, Plan, Planned, ScanSchedule, SessionRequest,
};

/// The broker's cache, which limits the number of sessions.
type Cache = Mutex<FetchSessions<Arc<SessionChanges>>>;

/// A session that has a slot in the cache.
#[derive(Debug)]
pub(crate) struct OpenSession {
    pub(crate) session: FetchSession,
    /// A copy of the cache's schedule.
    scans: ScanSchedule,
}

/// The session of a connection's latest fetch.
#[derive(Debug, Default)]
pub(crate) struct LastSession {
    id: i32,
    session: Weak<SessionChanges>,
}

impl LastSession {
    /// Ends the wait of the session's fetch, if that is a follower's.
    pub(crate) fn end_wait(&self) {
        if let Some(session) = self.session.upgrade() {
            session.end_wait();
        }
    }
}

/// The partitions that a request reads, and its session.
#[derive(Debug)]
pub(crate) struct SessionPlan {
    pub(crate) mode: FetchMode,
    pub(crate) partitions: Vec<Planned>,
    pub(crate) session: Option<Arc<SessionChanges>>,
    /// Whether the session has partitions, which includes those that this request does not read.
    pub(crate) has_partitions: bool,
}

impl SessionPlan {
    fn without_session((mode, partitions): Plan) -> SessionPlan {
        SessionPlan { mode, partitions, session: None, has_partitions: false }
    }
}

/// Determines which partitions a request reads. The session's own changes replace `request.changed`.
///
/// # Errors
/// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH or FETCH_SESSION_TOPIC_ID_ERROR.
pub(crate) fn plan(
    cache: &Cache,
    last: &mut LastSession,
    request: &SessionRequest<'_>,
    is_watched: bool,
    now: TimestampMs,
) -> Result<SessionPlan, ErrorCode> {
    if request.epoch > 0 {
        let session = find(cache, last, request.id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        return plan_in(&session, FetchMode::Incremental(request.id), request, is_watched, now);
    }

    // Epoch 0 or -1 closes the given session. A client that never uses sessions sends ID 0.
    if request.id != 0 {
        close(cache, request.id);
    }
    let Some((id, session)) = open(cache, request, now) else {
        return Ok(SessionPlan::without_session(request.plan_sessionless()));
    };
    *last = LastSession { id, session: Arc::downgrade(&session) };

    // A follower may have evicted the new session already.
    let planned = plan_in(&session, FetchMode::Full(id), request, is_watched, now);
    Ok(planned.unwrap_or_else(|_| SessionPlan::without_session(request.plan_sessionless())))
}

/// Closes a session, if it exists.
pub(crate) fn close(cache: &Cache, id: i32) {
    let removed = cache.lock().remove(id);
    if let Some(removed) = removed {
        mark_closed(&removed);
    }
}

/// Makes the full scans of all sessions more frequent for a while.
pub(crate) fn metadata_changed(cache: &Cache, now: TimestampMs) {
    let mut cache = cache.lock();
    cache.metadata_changed(now);
    for session in cache.all_attached() {
        if let Some(open) = session.lock_session().as_mut() {
            open.scans = cache.scans();
        }
    }
}

fn find(cache: &Cache, last: &mut LastSession, id: i32) -> Option<Arc<SessionChanges>> {
    if last.id == id
        && let Some(session) = last.session.upgrade()
    {
        return Some(session);
    }

    let session = Arc::clone(cache.lock().attached(id)?);
    *last = LastSession { id, session: Arc::downgrade(&session) };
    Some(session)
}

/// Opens a session without partitions, if the request asks for one and the cache admits it.
fn open(cache: &Cache, request: &SessionRequest<'_>, now: TimestampMs) -> Option<(i32, Arc<SessionChanges>)> {
    if !request.opens_session() {
        return None;
    }
    let id = fresh_session_id();

    let mut cache = cache.lock();
    let evicted = match cache.admit(request, id, now, |session| last_used(session)) {
        Admission::Free => None,
        Admission::Evict(victim) => cache.remove(victim),
        Admission::Refused => return None,
    };
    let session = Arc::<SessionChanges>::default();
    *session.lock_session() = Some(OpenSession { session: FetchSession::new(request, now), scans: cache.scans() });
    cache.insert(request, id, now, Arc::clone(&session));
    drop(cache);

    if let Some(evicted) = evicted {
        mark_closed(&evicted);
    }
    Some((id, session))
}

fn plan_in(
    session: &Arc<SessionChanges>,
    mode: FetchMode,
    request: &SessionRequest<'_>,
    is_watched: bool,
    now: TimestampMs,
) -> Result<SessionPlan, ErrorCode> {
    let mut guard = session.lock_session();
    let open = guard.as_mut().ok_or(ErrorCode::FetchSessionIdNotFound)?;
    if matches!(mode, FetchMode::Incremental(_)) {
        open.session.advance(&SessionRequest { changed: &session.take(), ..*request }, now)?;
    }

    let partitions = open.session.plan(request, is_watched, open.scans, now);
    let has_partitions = open.session.has_partitions();
    Ok(SessionPlan { mode, partitions, session: Some(Arc::clone(session)), has_partitions })
}

/// Ends a session for the connections and the waiting fetches that still refer to it.
fn mark_closed(session: &SessionChanges) {
    *session.lock_session() = None;
}

fn last_used(session: &SessionChanges) -> TimestampMs {
    session.lock_session().as_ref().map_or(TimestampMs::NONE, |open| open.session.last_used())
}

/// Returns a random positive session ID. The cache resolves the rare collision.
fn fresh_session_id() -> i32 {
    let Uuid(random) = Uuid::random();
    (random as u32 & 0x7fff_ffff).max(1) as i32
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_state::fetch_session::{FetchKey, PartitionFetchParams};

    const EVICT_AFTER_MS: i64 = 100;
    const FULL_SCAN_MS: i64 = 500;

    /// A connection that fetches one partition.
    #[derive(Default)]
    struct Client {
        last: LastSession,
        id: i32,
        epoch: i32,
        is_follower: bool,
    }

    impl Client {
        fn fetch(&mut self, cache: &Cache, now_ms: i64) -> Result<SessionPlan, ErrorCode> {
            let key = FetchKey { topic_id: Uuid(1), topic: Arc::from(""), partition: 0 };
            let params = PartitionFetchParams {
                current_leader_epoch: 0,
                fetch_offset: 0,
                synced_offset: -1,
                last_fetched_epoch: -1,
                log_start_offset: -1,
                max_bytes: 1000,
            };
            let wants = if self.epoch <= 0 { vec![(key, params)] } else { Vec::new() };
            let request = SessionRequest {
                id: self.id,
                epoch: self.epoch,
                wants: &wants,
                forgotten: &[],
                by_id: true,
                privileged: self.is_follower,
                changed: &[],
            };

            let planned = plan(cache, &mut self.last, &request, true, TimestampMs(now_ms))?;
            if let Some(session) = &planned.session {
                session.lock_session().as_mut().unwrap().session.settle([]);
                self.id = planned.mode.session_id();
                self.epoch += 1;
            }
            Ok(planned)
        }
    }

    fn cache_of(slots: usize) -> Cache {
        Mutex::new(FetchSessions::new(slots, EVICT_AFTER_MS, FULL_SCAN_MS).with_quiet_scans(4000))
    }

    #[test]
    fn incremental_and_sessionless_fetches_do_not_need_the_cache() {
        let cache = cache_of(1);
        let mut incremental = Client::default();
        incremental.fetch(&cache, 0).unwrap();
        let mut sessionless = Client { epoch: -1, ..Client::default() };

        let _locked = cache.lock();
        assert_eq!(incremental.fetch(&cache, 1).unwrap().mode, FetchMode::Incremental(incremental.id));
        assert_eq!(sessionless.fetch(&cache, 1).unwrap().mode, FetchMode::Sessionless);
    }

    #[test]
    fn a_session_outlives_its_connection() {
        let cache = cache_of(1);
        let mut client = Client::default();
        client.fetch(&cache, 0).unwrap();

        client.last = LastSession::default();
        assert_eq!(client.fetch(&cache, 1).unwrap().mode, FetchMode::Incremental(client.id));
    }

    #[test]
    fn a_consumer_evicts_only_a_session_that_has_been_idle() {
        let cache = cache_of(1);
        let mut first = Client::default();
        let mut second = Client::default();
        first.fetch(&cache, 0).unwrap();
        first.fetch(&cache, 1000).unwrap();

        assert_eq!(second.fetch(&cache, 1000 + EVICT_AFTER_MS).unwrap().mode, FetchMode::Sessionless);
        assert_eq!(second.fetch(&cache, 1001 + EVICT_AFTER_MS).unwrap().mode, FetchMode::Full(second.id));
        assert_eq!(first.fetch(&cache, 2000).unwrap_err(), ErrorCode::FetchSessionIdNotFound);
    }

    #[test]
    fn a_follower_evicts_the_least_recently_used_consumer_even_while_its_fetch_waits() {
        let cache = cache_of(2);
        let mut active = Client::default();
        let mut evicted = Client::default();
        active.fetch(&cache, 0).unwrap();
        let _waiting = evicted.fetch(&cache, 1).unwrap();
        active.fetch(&cache, 2).unwrap();

        let mut follower = Client { is_follower: true, ..Client::default() };
        assert_eq!(follower.fetch(&cache, 3).unwrap().mode, FetchMode::Full(follower.id));
        assert_eq!(evicted.fetch(&cache, 4).unwrap_err(), ErrorCode::FetchSessionIdNotFound);
        assert!(active.fetch(&cache, 4).is_ok());
        assert_eq!(cache.lock().len(), 2);
    }

    #[test]
    fn another_connection_can_close_a_session() {
        let cache = cache_of(1);
        let mut client = Client::default();
        let _waiting = client.fetch(&cache, 0).unwrap();

        Client { id: client.id, epoch: -1, ..Client::default() }.fetch(&cache, 1).unwrap();
        assert_eq!(client.fetch(&cache, 2).unwrap_err(), ErrorCode::FetchSessionIdNotFound);
        assert!(cache.lock().is_empty());
    }

    #[test]
    fn a_metadata_change_brings_the_full_scan_of_an_open_session_forward() {
        let cache = cache_of(1);
        let mut client = Client::default();
        let start = 60_000;
        client.fetch(&cache, start).unwrap();
        assert_eq!(client.fetch(&cache, start + FULL_SCAN_MS).unwrap().partitions.len(), 0);

        metadata_changed(&cache, TimestampMs(start + FULL_SCAN_MS));
        assert_eq!(client.fetch(&cache, start + FULL_SCAN_MS).unwrap().partitions.len(), 1);
    }
}
