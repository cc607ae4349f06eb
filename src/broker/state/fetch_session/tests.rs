use super::*;

const NOW: TimestampMs = TimestampMs(1000);

fn key(partition: i32) -> FetchKey {
    FetchKey { topic_id: Uuid(7), topic: "".into(), partition }
}

fn want(fetch_offset: i64) -> FetchWant {
    FetchWant { current_leader_epoch: -1, fetch_offset, last_fetched_epoch: -1, log_start_offset: -1, max_bytes: 9 }
}

fn ask<'a>(id: i32, epoch: i32, wants: &'a [(FetchKey, FetchWant)], forgotten: &'a [FetchKey]) -> SessionRequest<'a> {
    SessionRequest { id, epoch, wants, forgotten, by_id: true, privileged: false, changed: &[] }
}

fn opened() -> FetchSessions {
    let mut sessions = FetchSessions::<()>::new(2, 100, LOOK_AT_ALL_MS);
    let wants = [(key(0), want(5)), (key(1), want(6))];
    let (mode, plan) = sessions.plan(&ask(0, 0, &wants, &[]), 42, NOW).unwrap();
    assert_eq!((mode, plan.len()), (FetchMode::Full(42), 2));
    sessions
}

#[test]
fn incremental_fetch_reads_all_cached_partitions() {
    let mut sessions = opened();
    let (mode, plan) = sessions.plan(&ask(42, 1, &[(key(1), want(9))], &[key(0)]), 0, NOW).unwrap();
    assert_eq!(mode, FetchMode::Incremental(42));
    assert_eq!(plan, [Planned { key: key(1), want: want(9), slot: 1, told: None, is_fresh: true }]);
    // The next request adds a partition, which reuses the forgotten one's slot.
    let (_, plan) = sessions.plan(&ask(42, 2, &[(key(5), want(0))], &[]), 0, NOW).unwrap();
    let places: Vec<_> = plan.iter().map(|planned| (planned.key.partition, planned.slot)).collect();
    assert_eq!(places, [(5, 0), (1, 1)]);
}

#[test]
fn rejects_wrong_epoch_unknown_session_and_topic_id_mismatch() {
    let mut sessions = opened();
    assert_eq!(sessions.plan(&ask(42, 2, &[], &[]), 0, NOW).err(), Some(ErrorCode::InvalidFetchSessionEpoch));
    assert_eq!(sessions.plan(&ask(43, 1, &[], &[]), 0, NOW).err(), Some(ErrorCode::FetchSessionIdNotFound));
    let by_name = SessionRequest { by_id: false, ..ask(42, 1, &[], &[]) };
    assert_eq!(sessions.plan(&by_name, 0, NOW).err(), Some(ErrorCode::FetchSessionTopicIdError));
}

#[test]
fn omits_unchanged_partitions_and_repeats_errors() {
    let mut sessions = opened();
    let says = |error, high_watermark| Says { error, high_watermark, log_start: 0 };
    let (first, other) = (key(0), key(1));
    let mut tell = |mode, news, says| sessions.tell(mode, (0, &first), news, says);
    assert!(tell(FetchMode::Full(42), false, says(ErrorCode::None, 5)));
    let later = FetchMode::Incremental(42);
    assert!(!tell(later, false, says(ErrorCode::None, 5)));
    assert!(tell(later, false, says(ErrorCode::None, 6)), "the high watermark moved");
    assert!(tell(later, true, says(ErrorCode::None, 6)), "records are always sent");
    assert!(tell(later, false, says(ErrorCode::NotLeaderOrFollower, -1)));
    assert!(tell(later, false, says(ErrorCode::NotLeaderOrFollower, -1)));
    assert!(tell(later, false, says(ErrorCode::None, 6)));
    assert!(
        sessions.tell(later, (0, &other), false, says(ErrorCode::None, 6)),
        "the slot belongs to another partition"
    );
    let (_, plan) = sessions.plan(&ask(42, 1, &[], &[]), 0, NOW).unwrap();
    assert_eq!(plan.iter().map(|planned| planned.told).collect::<Vec<_>>(), [Some(6), None]);
}

#[test]
fn a_full_cache_serves_without_a_session_until_one_is_stale() {
    let mut sessions = opened();
    let wants = [(key(0), want(0))];
    sessions.plan(&ask(0, 0, &wants, &[]), 43, NOW).unwrap();
    assert_eq!(sessions.plan(&ask(0, 0, &wants, &[]), 44, NOW).unwrap().0, FetchMode::Sessionless);
    assert_eq!(sessions.plan(&ask(0, 0, &wants, &[]), 44, NOW + 101).unwrap().0, FetchMode::Full(44));
    assert_eq!(sessions.len(), 2);
}

#[test]
fn full_cache_is_rescanned_only_when_a_session_can_be_stale() {
    let mut sessions = opened();
    let wants = [(key(0), want(0))];
    sessions.plan(&ask(0, 0, &wants, &[]), 43, NOW + 50).unwrap();
    let asks_at = |sessions: &mut FetchSessions, ms| {
        (sessions.plan(&ask(0, 0, &wants, &[]), 44, NOW + ms).unwrap().0, sessions.none_stale_until)
    };
    assert_eq!(asks_at(&mut sessions, 60), (FetchMode::Sessionless, NOW + 100));
    sessions.plan(&ask(42, 1, &[], &[]), 0, NOW + 90).unwrap();
    assert_eq!(asks_at(&mut sessions, 100), (FetchMode::Sessionless, NOW + 100), "the cache was not scanned");
    assert_eq!(asks_at(&mut sessions, 101), (FetchMode::Sessionless, NOW + 150));
    assert_eq!(asks_at(&mut sessions, 151).0, FetchMode::Full(44));
}

#[test]
fn followers_evict_consumers_but_not_followers() {
    let mut sessions = opened();
    let wants = [(key(0), want(0))];
    let follower = SessionRequest { privileged: true, ..ask(0, 0, &wants, &[]) };
    assert_eq!(sessions.plan(&follower, 43, NOW + 1).unwrap().0, FetchMode::Full(43));
    assert_eq!(sessions.plan(&follower, 44, NOW + 1).unwrap().0, FetchMode::Full(44), "evicts the consumer's session");
    assert_eq!(sessions.plan(&follower, 45, NOW + 1).unwrap().0, FetchMode::Sessionless, "only followers are left");
    assert_eq!(sessions.plan(&ask(42, 1, &[], &[]), 0, NOW).err(), Some(ErrorCode::FetchSessionIdNotFound));
}

fn partitions(plan: &[Planned]) -> Vec<i32> {
    plan.iter().map(|planned| planned.key.partition).collect()
}

#[test]
fn reads_starved_partitions_first_and_served_ones_last() {
    let mut sessions = FetchSessions::<()>::new(2, 100, LOOK_AT_ALL_MS);
    let wants: Vec<_> = (0..4).map(|partition| (key(partition), want(0))).collect();
    sessions.plan(&ask(0, 0, &wants, &[]), 42, NOW).unwrap();
    sessions.settle(
        FetchMode::Full(42),
        [(0, Looked::Served), (1, Looked::Quiet), (2, Looked::Quiet), (3, Looked::Starved)],
    );
    let (mode, plan) = sessions.plan(&ask(42, 1, &[(key(0), want(1))], &[]), 0, NOW).unwrap();
    assert_eq!(partitions(&plan), [3, 1, 2, 0]);
    sessions.settle(mode, [(3, Looked::Served), (1, Looked::Quiet), (2, Looked::Quiet), (0, Looked::Starved)]);
    let (_, plan) = sessions.plan(&ask(42, 2, &[], &[]), 0, NOW).unwrap();
    assert_eq!(partitions(&plan), [0, 1, 2, 3]);
}

/// Creates a follower session for partitions 0 to 3 that has completed its first fetch.
fn followed() -> FetchSessions {
    let mut sessions = FetchSessions::<()>::new(2, 100, LOOK_AT_ALL_MS);
    let wants: Vec<_> = (0..4).map(|partition| (key(partition), want(0))).collect();
    let first = SessionRequest { privileged: true, ..ask(0, 0, &wants, &[]) };
    let (mode, plan) = sessions.plan(&first, 42, NOW).unwrap();
    sessions.settle(mode, plan.iter().map(|planned| (planned.slot, Looked::Quiet)));
    sessions
}

#[test]
fn follower_fetch_reads_only_listed_or_changed_partitions() {
    let mut sessions = followed();
    let named = [(key(2), want(7))];
    let (mode, plan) =
        sessions.plan(&SessionRequest { changed: &[3, 2], ..ask(42, 1, &named, &[]) }, 0, NOW + 1).unwrap();
    assert_eq!(partitions(&plan), [3, 2]);
    assert_eq!(partitions(&sessions.look(mode, &[0, 9])), [0], "it changed while the fetch waited");
    sessions.settle(mode, [(3, Looked::Quiet), (2, Looked::Served), (0, Looked::Starved)]);
    let (mode, plan) = sessions.plan(&ask(42, 2, &[], &[key(3)]), 0, NOW + 2).unwrap();
    assert_eq!(partitions(&plan), [0, 2]);
    sessions.settle(mode, [(0, Looked::Quiet), (2, Looked::Quiet)]);
    let (_, plan) = sessions.plan(&ask(42, 3, &[], &[]), 0, NOW + 3).unwrap();
    assert!(plan.is_empty(), "nothing has changed");
}

#[test]
fn follower_fetch_scans_all_partitions_periodically() {
    let mut sessions = followed();
    let (_, plan) = sessions.plan(&ask(42, 1, &[], &[]), 0, NOW + (LOOK_AT_ALL_MS - 1)).unwrap();
    assert!(plan.is_empty());
    let (_, plan) = sessions.plan(&ask(42, 2, &[], &[]), 0, NOW + LOOK_AT_ALL_MS).unwrap();
    assert_eq!(partitions(&plan), [0, 1, 2, 3]);
    assert!(plan.iter().all(|planned| planned.is_fresh));
    let (_, plan) = sessions.plan(&ask(42, 3, &[], &[]), 0, NOW + (LOOK_AT_ALL_MS + 1)).unwrap();
    assert!(plan.is_empty());
}

#[test]
fn full_scan_interval_shrinks_with_max_lag() {
    let every = [(30_000, 500), (1_000, 500), (500, 500), (400, 500)].map(|(lag, wait)| look_at_all_ms(lag, wait));
    assert_eq!(every, [500, 250, 0, 0]);
}

#[test]
fn partition_is_refreshed_after_an_error() {
    let mut sessions = followed();
    let error = Says { error: ErrorCode::UnknownTopicId, high_watermark: -1, log_start: -1 };
    sessions.tell(FetchMode::Incremental(42), (1, &key(1)), false, error);
    let asked = SessionRequest { changed: &[1, 2], ..ask(42, 1, &[], &[]) };
    let (_, plan) = sessions.plan(&asked, 0, NOW + 1).unwrap();
    assert_eq!(
        plan.iter().map(|planned| (planned.slot, planned.is_fresh)).collect::<Vec<_>>(),
        [(1, true), (2, false)]
    );
}

#[test]
fn rejected_request_does_not_lose_changes() {
    let mut sessions = followed();
    let refused = sessions.plan(&SessionRequest { changed: &[1], ..ask(42, 7, &[], &[]) }, 0, NOW + 1);
    assert_eq!(refused.err(), Some(ErrorCode::InvalidFetchSessionEpoch));
    let (_, plan) = sessions.plan(&ask(42, 1, &[], &[]), 0, NOW + 1).unwrap();
    assert_eq!(partitions(&plan), [1]);
}
