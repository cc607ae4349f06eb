use super::*;

/// Drives the sessions as the broker does, without its locks.
impl FetchSessions {
    pub(crate) fn plan(
        &mut self,
        request: &SessionRequest<'_>,
        fresh_id: i32,
        now: TimestampMs,
    ) -> Result<Plan, ErrorCode> {
        let scans = self.scans;
        if request.epoch > 0 {
            let session = self.session_mut(request.id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
            session.advance(request, now)?;
            return Ok((FetchMode::Incremental(request.id), session.plan(request, false, scans, now)));
        }

        // Epoch 0 or -1 closes the given session, if it exists.
        self.end(request.id);
        match self.admit_by(request, fresh_id, now, &|cached| cached.session.last_used) {
            Admission::Free => {}
            Admission::Evict(id) => self.end(id),
            Admission::Refused => return Ok(request.plan_sessionless()),
        }

        let mut session = FetchSession::new(request, now);
        let planned = session.plan(request, false, scans, now);
        self.sessions.insert(fresh_id, CachedSession { session, attached: () });
        Ok((FetchMode::Full(fresh_id), planned))
    }

    fn plan_changed(&mut self, mode: FetchMode, changed: &[usize]) -> Vec<Planned> {
        self.session_mut(mode.session_id()).map(|session| session.plan_changed(changed)).unwrap_or_default()
    }

    fn must_respond(
        &mut self,
        mode: FetchMode,
        planned: (usize, &FetchKey),
        has_data: bool,
        status: PartitionFetchStatus,
    ) -> bool {
        let (FetchMode::Full(id) | FetchMode::Incremental(id)) = mode else { return true };
        self.session_mut(id).is_none_or(|session| session.must_respond(mode, planned, has_data, status))
    }

    fn end(&mut self, id: i32) {
        self.remove(id);
    }

    fn settle(&mut self, mode: FetchMode, outcome: impl IntoIterator<Item = (usize, PartitionReadOutcome)>) {
        let (FetchMode::Full(id) | FetchMode::Incremental(id)) = mode else { return };
        if let Some(session) = self.session_mut(id) {
            session.settle(outcome);
        }
    }

    fn session_mut(&mut self, id: i32) -> Option<&mut FetchSession> {
        self.sessions.get_mut(&id).map(|cached| &mut cached.session)
    }
}

const NOW: TimestampMs = TimestampMs(1000);

fn key(partition: i32) -> FetchKey {
    FetchKey { topic_id: Uuid(7), topic: "".into(), partition }
}

fn params(fetch_offset: i64) -> PartitionFetchParams {
    PartitionFetchParams {
        current_leader_epoch: -1,
        fetch_offset,
        synced_offset: -1,
        last_fetched_epoch: -1,
        log_start_offset: -1,
        max_bytes: 9,
    }
}

fn request<'a>(
    id: i32,
    epoch: i32,
    wants: &'a [(FetchKey, PartitionFetchParams)],
    forgotten: &'a [FetchKey],
) -> SessionRequest<'a> {
    SessionRequest { id, epoch, wants, forgotten, by_id: true, privileged: false, changed: &[] }
}

fn consumer_session() -> FetchSessions {
    let mut sessions = FetchSessions::<()>::new(2, 100, MAX_FULL_SCAN_INTERVAL_MS);
    let wants = [(key(0), params(5)), (key(1), params(6))];
    let (mode, plan) = sessions.plan(&request(0, 0, &wants, &[]), 42, NOW).unwrap();
    assert_eq!((mode, plan.len()), (FetchMode::Full(42), 2));
    sessions
}

#[test]
fn incremental_fetch_reads_all_cached_partitions() {
    let mut sessions = consumer_session();
    let (mode, plan) = sessions.plan(&request(42, 1, &[(key(1), params(9))], &[key(0)]), 0, NOW).unwrap();
    assert_eq!(mode, FetchMode::Incremental(42));
    assert_eq!(plan, [Planned { key: key(1), want: params(9), slot: 1, told: None, is_fresh: true }]);
    // The next request adds a partition, which reuses the forgotten one's slot.
    let (_, plan) = sessions.plan(&request(42, 2, &[(key(5), params(0))], &[]), 0, NOW).unwrap();
    let places: Vec<_> = plan.iter().map(|planned| (planned.key.partition, planned.slot)).collect();
    assert_eq!(places, [(5, 0), (1, 1)]);
}

#[test]
fn rejects_wrong_epoch_unknown_session_and_topic_id_mismatch() {
    let mut sessions = consumer_session();
    assert_eq!(sessions.plan(&request(42, 2, &[], &[]), 0, NOW).err(), Some(ErrorCode::InvalidFetchSessionEpoch));
    assert_eq!(sessions.plan(&request(43, 1, &[], &[]), 0, NOW).err(), Some(ErrorCode::FetchSessionIdNotFound));
    let by_name = SessionRequest { by_id: false, ..request(42, 1, &[], &[]) };
    assert_eq!(sessions.plan(&by_name, 0, NOW).err(), Some(ErrorCode::FetchSessionTopicIdError));
}

#[test]
fn omits_unchanged_partitions_and_repeats_errors() {
    let mut sessions = consumer_session();
    let status = |error, high_watermark| PartitionFetchStatus { error, high_watermark, log_start: 0 };
    let first = key(0);
    let other = key(1);
    let mut must_respond = |mode, news, status| sessions.must_respond(mode, (0, &first), news, status);
    assert!(must_respond(FetchMode::Full(42), false, status(ErrorCode::None, 5)));
    let later = FetchMode::Incremental(42);
    assert!(!must_respond(later, false, status(ErrorCode::None, 5)));
    assert!(must_respond(later, false, status(ErrorCode::None, 6)), "the high watermark moved");
    assert!(must_respond(later, true, status(ErrorCode::None, 6)), "records are always sent");
    assert!(must_respond(later, false, status(ErrorCode::NotLeaderOrFollower, -1)));
    assert!(must_respond(later, false, status(ErrorCode::NotLeaderOrFollower, -1)));
    assert!(must_respond(later, false, status(ErrorCode::None, 6)));
    assert!(
        sessions.must_respond(later, (0, &other), false, status(ErrorCode::None, 6)),
        "the slot belongs to another partition"
    );
    let (_, plan) = sessions.plan(&request(42, 1, &[], &[]), 0, NOW).unwrap();
    assert_eq!(plan.iter().map(|planned| planned.told).collect::<Vec<_>>(), [Some(6), None]);
}

#[test]
fn a_full_cache_serves_without_a_session_until_one_is_stale() {
    let mut sessions = consumer_session();
    let wants = [(key(0), params(0))];
    sessions.plan(&request(0, 0, &wants, &[]), 43, NOW).unwrap();
    assert_eq!(sessions.plan(&request(0, 0, &wants, &[]), 44, NOW).unwrap().0, FetchMode::Sessionless);
    assert_eq!(sessions.plan(&request(0, 0, &wants, &[]), 44, NOW + 101).unwrap().0, FetchMode::Full(44));
    assert_eq!(sessions.len(), 2);
}

#[test]
fn full_cache_is_rescanned_only_when_a_session_can_be_stale() {
    let mut sessions = consumer_session();
    let wants = [(key(0), params(0))];
    sessions.plan(&request(0, 0, &wants, &[]), 43, NOW + 50).unwrap();
    let fetch_at = |sessions: &mut FetchSessions, ms| {
        (sessions.plan(&request(0, 0, &wants, &[]), 44, NOW + ms).unwrap().0, sessions.none_stale_until)
    };
    assert_eq!(fetch_at(&mut sessions, 60), (FetchMode::Sessionless, NOW + 100));
    sessions.plan(&request(42, 1, &[], &[]), 0, NOW + 90).unwrap();
    assert_eq!(fetch_at(&mut sessions, 100), (FetchMode::Sessionless, NOW + 100), "the cache was not scanned");
    assert_eq!(fetch_at(&mut sessions, 101), (FetchMode::Sessionless, NOW + 150));
    assert_eq!(fetch_at(&mut sessions, 151).0, FetchMode::Full(44));
}

#[test]
fn followers_evict_consumers_but_not_followers() {
    let mut sessions = consumer_session();
    let wants = [(key(0), params(0))];
    let follower = SessionRequest { privileged: true, ..request(0, 0, &wants, &[]) };
    assert_eq!(sessions.plan(&follower, 43, NOW + 1).unwrap().0, FetchMode::Full(43));
    assert_eq!(sessions.plan(&follower, 44, NOW + 1).unwrap().0, FetchMode::Full(44), "evicts the consumer's session");
    assert_eq!(sessions.plan(&follower, 45, NOW + 1).unwrap().0, FetchMode::Sessionless, "only followers are left");
    assert_eq!(sessions.plan(&request(42, 1, &[], &[]), 0, NOW).err(), Some(ErrorCode::FetchSessionIdNotFound));
}

fn partitions(plan: &[Planned]) -> Vec<i32> {
    plan.iter().map(|planned| planned.key.partition).collect()
}

#[test]
fn reads_starved_partitions_first_and_served_ones_last() {
    let mut sessions = FetchSessions::<()>::new(2, 100, MAX_FULL_SCAN_INTERVAL_MS);
    let wants: Vec<_> = (0..4).map(|partition| (key(partition), params(0))).collect();
    sessions.plan(&request(0, 0, &wants, &[]), 42, NOW).unwrap();
    sessions.settle(
        FetchMode::Full(42),
        [
            (0, PartitionReadOutcome::Served),
            (1, PartitionReadOutcome::Quiet),
            (2, PartitionReadOutcome::Quiet),
            (3, PartitionReadOutcome::Starved),
        ],
    );
    let (mode, plan) = sessions.plan(&request(42, 1, &[(key(0), params(1))], &[]), 0, NOW).unwrap();
    assert_eq!(partitions(&plan), [3, 1, 2, 0]);
    sessions.settle(
        mode,
        [
            (3, PartitionReadOutcome::Served),
            (1, PartitionReadOutcome::Quiet),
            (2, PartitionReadOutcome::Quiet),
            (0, PartitionReadOutcome::Starved),
        ],
    );
    let (_, plan) = sessions.plan(&request(42, 2, &[], &[]), 0, NOW).unwrap();
    assert_eq!(partitions(&plan), [0, 1, 2, 3]);
}

/// Creates a follower session for partitions 0 to 3 that has completed its first fetch.
fn follower_session() -> FetchSessions {
    let mut sessions = FetchSessions::<()>::new(2, 100, MAX_FULL_SCAN_INTERVAL_MS);
    let wants: Vec<_> = (0..4).map(|partition| (key(partition), params(0))).collect();
    let first = SessionRequest { privileged: true, ..request(0, 0, &wants, &[]) };
    let (mode, plan) = sessions.plan(&first, 42, NOW).unwrap();
    sessions.settle(mode, plan.iter().map(|planned| (planned.slot, PartitionReadOutcome::Quiet)));
    sessions
}

#[test]
fn follower_fetch_reads_only_listed_or_changed_partitions() {
    let mut sessions = follower_session();
    let named = [(key(2), params(7))];
    let (mode, plan) =
        sessions.plan(&SessionRequest { changed: &[3, 2], ..request(42, 1, &named, &[]) }, 0, NOW + 1).unwrap();
    assert_eq!(partitions(&plan), [3, 2]);
    assert_eq!(partitions(&sessions.plan_changed(mode, &[0, 9])), [0], "it changed while the fetch waited");
    sessions.settle(
        mode,
        [(3, PartitionReadOutcome::Quiet), (2, PartitionReadOutcome::Served), (0, PartitionReadOutcome::Starved)],
    );
    let (mode, plan) = sessions.plan(&request(42, 2, &[], &[key(3)]), 0, NOW + 2).unwrap();
    assert_eq!(partitions(&plan), [0, 2]);
    sessions.settle(mode, [(0, PartitionReadOutcome::Quiet), (2, PartitionReadOutcome::Quiet)]);
    let (_, plan) = sessions.plan(&request(42, 3, &[], &[]), 0, NOW + 3).unwrap();
    assert!(plan.is_empty(), "nothing has changed");
}

#[test]
fn follower_fetch_scans_all_partitions_periodically() {
    let mut sessions = follower_session();
    let (_, plan) = sessions.plan(&request(42, 1, &[], &[]), 0, NOW + (MAX_FULL_SCAN_INTERVAL_MS - 1)).unwrap();
    assert!(plan.is_empty());
    let (_, plan) = sessions.plan(&request(42, 2, &[], &[]), 0, NOW + MAX_FULL_SCAN_INTERVAL_MS).unwrap();
    assert_eq!(partitions(&plan), [0, 1, 2, 3]);
    assert!(plan.iter().all(|planned| planned.is_fresh));
    let (_, plan) = sessions.plan(&request(42, 3, &[], &[]), 0, NOW + (MAX_FULL_SCAN_INTERVAL_MS + 1)).unwrap();
    assert!(plan.is_empty());
}

#[test]
fn full_scan_interval_shrinks_with_max_lag() {
    let every =
        [(30_000, 500), (1_000, 500), (500, 500), (400, 500)].map(|(lag, wait)| full_scan_interval_ms(lag, wait));
    assert_eq!(every, [500, 250, 0, 0]);
}

#[test]
fn partition_is_refreshed_after_an_error() {
    let mut sessions = follower_session();
    let error = PartitionFetchStatus { error: ErrorCode::UnknownTopicId, high_watermark: -1, log_start: -1 };
    sessions.must_respond(FetchMode::Incremental(42), (1, &key(1)), false, error);
    let incremental = SessionRequest { changed: &[1, 2], ..request(42, 1, &[], &[]) };
    let (_, plan) = sessions.plan(&incremental, 0, NOW + 1).unwrap();
    assert_eq!(
        plan.iter().map(|planned| (planned.slot, planned.is_fresh)).collect::<Vec<_>>(),
        [(1, true), (2, false)]
    );
}

#[test]
fn rejected_request_does_not_lose_changes() {
    let mut sessions = follower_session();
    let refused = sessions.plan(&SessionRequest { changed: &[1], ..request(42, 7, &[], &[]) }, 0, NOW + 1);
    assert_eq!(refused.err(), Some(ErrorCode::InvalidFetchSessionEpoch));
    let (_, plan) = sessions.plan(&request(42, 1, &[], &[]), 0, NOW + 1).unwrap();
    assert_eq!(partitions(&plan), [1]);
}

/// Sends an empty incremental fetch in session 42, and returns the partitions that it reads. None of them has records.
fn read_by(
    sessions: &mut FetchSessions,
    epoch: i32,
    is_watched: bool,
    changed: &[usize],
    now: TimestampMs,
) -> Vec<i32> {
    let request = SessionRequest { changed, ..request(42, epoch, &[], &[]) };
    let scans = sessions.scans();
    let session = sessions.session_mut(42).unwrap();
    session.advance(&request, now).unwrap();

    let plan = session.plan(&request, is_watched, scans, now);
    session.settle(plan.iter().map(|planned| (planned.slot, PartitionReadOutcome::Quiet)));
    partitions(&plan)
}

#[test]
fn consumer_fetch_reads_only_changed_partitions_once_all_are_watched() {
    let mut sessions = consumer_session();
    assert_eq!(read_by(&mut sessions, 1, true, &[], NOW), [0, 1], "the first fetch watched nothing");
    assert_eq!(read_by(&mut sessions, 2, true, &[1], NOW), [1]);
    assert_eq!(read_by(&mut sessions, 3, false, &[], NOW), [0, 1]);
    assert_eq!(read_by(&mut sessions, 4, true, &[], NOW), [0, 1], "the last fetch watched nothing");
    assert!(read_by(&mut sessions, 5, true, &[], NOW).is_empty());
}

#[test]
fn full_scans_are_rare_until_the_metadata_changes() {
    let mut sessions = follower_session().with_quiet_scans(4000);
    let quiet = NOW + QUIET_AFTER_MS + 1;
    sessions.metadata_changed(NOW);
    assert_eq!(read_by(&mut sessions, 1, true, &[], quiet).len(), 4);
    assert_eq!(read_by(&mut sessions, 2, true, &[], quiet + 3999).len(), 0);
    assert_eq!(read_by(&mut sessions, 3, true, &[], quiet + 4000).len(), 4);
    sessions.metadata_changed(quiet + 4001);
    assert_eq!(read_by(&mut sessions, 4, true, &[], quiet + 4500).len(), 4);
    let every = [30_000, 10_000, 2_000, 1_000].map(|lag| quiet_scan_interval_ms(lag, 500));
    assert_eq!(every, [4000, 1583, 500, 250]);
}

#[test]
fn a_large_session_is_scanned_less_often() {
    let mut sessions = FetchSessions::<()>::new(2, 100, MAX_FULL_SCAN_INTERVAL_MS).with_quiet_scans(4000);
    let wants = Vec::from_iter((0..20_000).map(|partition| (key(partition), params(0))));
    let (mode, plan) =
        sessions.plan(&SessionRequest { privileged: true, ..request(0, 0, &wants, &[]) }, 42, NOW).unwrap();
    sessions.settle(mode, plan.iter().map(|planned| (planned.slot, PartitionReadOutcome::Quiet)));
    sessions.metadata_changed(NOW);
    assert_eq!(read_by(&mut sessions, 1, true, &[], NOW + 1000).len(), 20_000);
    assert_eq!(read_by(&mut sessions, 2, true, &[], NOW + 1999).len(), 0);
    assert_eq!(read_by(&mut sessions, 3, true, &[], NOW + 2000).len(), 20_000);
}
