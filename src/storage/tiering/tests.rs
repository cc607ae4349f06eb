use proptest::prelude::*;

use super::*;
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs, Uuid};

const NOW: TimestampMs = TimestampMs(1_000_000);

fn partition() -> RemotePartition {
    RemotePartition { topic: "clicks".into(), topic_id: Uuid(7), partition: 3 }
}

fn epochs(entries: &[(i32, i64)]) -> Vec<(LeaderEpoch, Offset)> {
    entries.iter().map(|&(epoch, start)| (LeaderEpoch(epoch), Offset(start))).collect()
}

/// A finished copy with one byte per offset. Its timestamp is its end offset.
fn copy(id: u128, start: i64, end: i64, entries: &[(i32, i64)]) -> RemoteSegment {
    RemoteSegment {
        id: Uuid(id),
        start: Offset(start),
        end: Offset(end),
        max_timestamp: TimestampMs(end),
        size: (end - start) as u64,
        epochs: epochs(entries).into(),
        has_txn_index: false,
        custom: None,
        state: SegmentState::CopyFinished,
        broker: BrokerId(1),
        changed: NOW,
    }
}

fn started(segment: RemoteSegment) -> RemoteSegment {
    RemoteSegment { state: SegmentState::CopyStarted, ..segment }
}

fn deleted(segment: RemoteSegment) -> RemoteSegment {
    RemoteSegment { state: SegmentState::DeleteFinished, ..segment }
}

fn remote(segments: impl IntoIterator<Item = RemoteSegment>) -> RemoteLog {
    let mut log = RemoteLog::new();
    segments.into_iter().for_each(|segment| log.add(segment));
    log
}

/// A leader in epoch 0 whose log starts at 0, with local segments between these offsets.
fn leader(bounds: &[i64]) -> LocalLog {
    let segment = |pair: &[i64]| LocalSegment {
        base: Offset(pair[0]),
        end: Offset(pair[1]),
        size: (pair[1] - pair[0]) as u64,
        timestamp: TimestampMs(pair[1]),
        local_timestamp: TimestampMs(pair[1]),
    };
    let end = Offset(*bounds.last().unwrap());
    LocalLog {
        leads: Some(LeaderEpoch(0)),
        start: Offset::ZERO,
        high_watermark: end,
        last_stable: end,
        segments: bounds.windows(2).map(segment).collect(),
        epochs: epochs(&[(0, 0)]),
    }
}

fn rules(configs: &[(&str, &str)]) -> Rules {
    let defaults = [("remote.storage.enable", "true"), ("retention.ms", "-1")];
    Rules::from_configs(|name| configs.iter().chain(&defaults).find(|(key, _)| *key == name).map(|(_, v)| (*v).into()))
}

fn bases(plan: &Plan) -> Vec<i64> {
    plan.copy.iter().map(|segment| segment.base.get()).collect()
}

#[test]
fn the_leader_copies_closed_segments_below_the_last_stable_offset() {
    let local = LocalLog { last_stable: Offset(250), ..leader(&[0, 100, 200, 300, 350]) };
    assert_eq!(bases(&plan(&rules(&[]), &local, Some(&remote([])), NOW)), [0, 100]);
    assert_eq!(bases(&plan(&rules(&[]), &local, Some(&remote([copy(1, 0, 100, &[(0, 0)])])), NOW)), [100]);
    let follower = LocalLog { leads: None, ..local.clone() };
    assert!(plan(&rules(&[]), &follower, Some(&remote([])), NOW).copy.is_empty());
    assert!(plan(&rules(&[("remote.log.copy.disable", "true")]), &local, Some(&remote([])), NOW).copy.is_empty());
}

#[test]
fn a_copy_waits_until_it_reaches_either_lag() {
    let due = |configs: &[(&str, &str)]| {
        bases(&plan(&rules(configs), &leader(&[0, 100, 200, 250]), Some(&remote([])), TimestampMs(600)))
    };
    assert_eq!(due(&[("remote.copy.lag.ms", "450")]), [0]);
    assert_eq!(due(&[("remote.copy.lag.ms", "9000")]), [0i64; 0]);
    assert_eq!(due(&[("remote.copy.lag.ms", "9000"), ("remote.copy.lag.bytes", "100")]), [0]);
    assert_eq!(due(&[("remote.copy.lag.ms", "9000"), ("remote.copy.lag.bytes", "0")]), [0, 100]);
    assert_eq!(due(&[("remote.copy.lag.ms", "-1")]), [0, 100], "local retention has no limit to inherit");
}

#[test]
fn a_local_segment_stays_until_its_copy_is_finished() {
    let rules = rules(&[("local.retention.ms", "1")]);
    let local = leader(&[0, 100, 200, 250]);
    let log = remote([copy(1, 0, 100, &[(0, 0)]), started(copy(2, 100, 200, &[(0, 100)]))]);
    assert_eq!(plan(&rules, &local, Some(&log), NOW).local_start, Offset(100));
    assert_eq!(plan(&rules, &local, None, NOW).local_start, Offset::ZERO);
    let after_a_hole = remote([copy(2, 100, 200, &[(0, 100)])]);
    assert_eq!(plan(&rules, &local, Some(&after_a_hole), NOW).local_start, Offset::ZERO);
}

#[test]
fn followers_delete_segments_that_other_leaders_copied_with_other_boundaries() {
    let local = LocalLog { leads: None, epochs: epochs(&[(0, 0), (2, 120)]), ..leader(&[0, 80, 160, 240, 260]) };
    let log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 90, 200, &[(0, 90), (2, 120)])]);
    assert_eq!(plan(&rules(&[("local.retention.ms", "1")]), &local, Some(&log), NOW).local_start, Offset(160));
}

#[test]
fn an_expired_active_segment_is_rolled() {
    let rolls = |bounds| plan(&rules(&[("local.retention.ms", "1")]), &leader(bounds), Some(&remote([])), NOW).roll;
    assert!(rolls(&[0, 50]));
    assert!(!rolls(&[0, 0]));
    assert!(!rolls(&[0, 50, 70]), "the segment before it has no copy yet");
}

#[test]
fn retention_by_size_counts_records_in_both_tiers_once() {
    let local = leader(&[100, 200, 300, 350]);
    let log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 200, &[(0, 100)]), copy(3, 100, 200, &[(0, 100)])]);
    let start = |bytes: &str| plan(&rules(&[("retention.bytes", bytes)]), &local, Some(&log), NOW).log_start.get();
    assert_eq!([start("350"), start("251"), start("250"), start("150")], [0, 0, 100, 200]);
}

#[test]
fn nothing_remote_expires_before_the_metadata_has_loaded() {
    let local = leader(&[100, 200, 250]);
    let rules = rules(&[("retention.ms", "1"), ("retention.bytes", "100")]);
    let plan = plan(&rules, &local, None, NOW);
    assert_eq!((plan.log_start, plan.local_start, plan.delete.len()), (Offset::ZERO, Offset::ZERO, 0));
}

#[test]
fn retention_expires_segments_that_were_never_copied() {
    let plan =
        plan(&rules(&[("retention.ms", "50")]), &leader(&[0, 100, 200, 250]), Some(&remote([])), TimestampMs(260));
    assert_eq!((plan.log_start, bases(&plan)), (Offset(200), vec![]));
}

#[test]
fn remote_segments_are_deleted_below_the_log_start_offset() {
    let local = LocalLog { start: Offset(150), ..leader(&[200, 250]) };
    let log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 200, &[(0, 100)]), copy(3, 50, 120, &[(4, 50)])]);
    assert_eq!(plan(&rules(&[]), &local, Some(&log), NOW).delete, [Uuid(1)], "a later leader's segment stays");
}

#[test]
fn a_failed_attempt_is_deleted_only_after_another_one_finished() {
    let local = leader(&[0, 100, 150]);
    let attempt = started(copy(1, 0, 100, &[(0, 0)]));
    assert!(plan(&rules(&[]), &local, Some(&remote([attempt.clone()])), NOW).delete.is_empty());
    assert_eq!(plan(&rules(&[]), &local, Some(&remote([attempt, copy(2, 0, 100, &[(0, 0)])])), NOW).delete, [Uuid(1)]);
}

#[test]
fn the_segment_for_lost_offsets_is_not_deleted_while_it_is_uploaded() {
    let local = LocalLog { leads: Some(LeaderEpoch(2)), epochs: epochs(&[(2, 100)]), ..leader(&[101, 101]) };
    let segments = [copy(1, 0, 100, &[(0, 0)]), started(copy(2, 100, 101, &[(2, 100)]))];
    assert!(plan(&rules(&[]), &local, Some(&remote(segments.clone())), NOW).delete.is_empty());
    let retried = remote(segments.into_iter().chain([copy(3, 100, 101, &[(2, 100)])]));
    assert_eq!(plan(&rules(&[]), &local, Some(&retried), NOW).delete, [Uuid(2)]);
}

#[test]
fn a_new_leader_starts_its_log_at_the_first_remaining_segment() {
    let log = remote([deleted(copy(1, 0, 100, &[(0, 0)])), copy(2, 100, 200, &[(0, 100)])]);
    assert_eq!(plan(&rules(&[]), &leader(&[200, 250]), Some(&log), NOW).log_start, Offset(100));
}

#[test]
fn the_log_start_offset_does_not_pass_records_whose_metadata_is_lost() {
    let start = |entries| {
        let local = LocalLog { epochs: epochs(entries), ..leader(&[200, 250]) };
        plan(&rules(&[]), &local, Some(&remote([])), NOW).log_start.get()
    };
    assert_eq!(start(&[(0, 0)]), 0);
    assert_eq!(start(&[(0, 200)]), 200, "retention deleted them before the topic was tiered");
}

#[test]
fn a_segment_of_a_diverged_log_does_not_keep_the_log_start_offset_in_a_hole() {
    let log = remote([copy(1, 0, 100, &[(0, 0)]), deleted(copy(2, 0, 50, &[(1, 0)]))]);
    let start = |entries| {
        let local = LocalLog { leads: None, epochs: epochs(entries), ..leader(&[50, 50]) };
        plan(&rules(&[]), &local, Some(&log), NOW).log_start.get()
    };
    assert_eq!([start(&[(1, 0)]), start(&[(0, 0)]), start(&[])], [50, 0, 0]);
}

#[test]
fn switching_off_deletes_remote_segments_only_on_request() {
    let log = remote([copy(1, 0, 100, &[(0, 0)])]);
    let deleted = |flag| {
        let rules = rules(&[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", flag)]);
        plan(&rules, &leader(&[0, 100, 150]), Some(&log), NOW).delete.len()
    };
    assert_eq!((deleted("true"), deleted("false")), (1, 0));
}

#[test]
fn a_started_deletion_is_finished_whatever_the_configs_say() {
    let begun = RemoteSegment { state: SegmentState::DeleteStarted, ..copy(1, 0, 100, &[(0, 0)]) };
    let log = remote([begun, copy(2, 100, 200, &[(0, 100)])]);
    let rules = rules(&[("remote.storage.enable", "false")]);
    assert_eq!(plan(&rules, &leader(&[200, 250]), Some(&log), NOW).delete, [Uuid(1)]);
}

#[test]
fn segments_that_an_unclean_election_discarded_expire_by_their_age() {
    let log = remote([copy(1, 100, 200, &[(0, 100)]), copy(2, 200, 300, &[(0, 200)])]);
    let deleted = |start, bounds: &[i64], retention_ms| {
        let epochs = epochs(&[(0, 100), (1, 150)]);
        let leads = Some(LeaderEpoch(1));
        let local = LocalLog { start: Offset(start), epochs, leads, ..leader(bounds) };
        plan(&rules(&[("retention.ms", retention_ms)]), &local, Some(&log), TimestampMs(400)).delete
    };
    assert_eq!(deleted(150, &[150, 150], "50"), [Uuid(1), Uuid(2)]);
    assert_eq!(deleted(150, &[150, 150], "150"), [Uuid(1)]);
    assert_eq!(deleted(150, &[150, 150], "-1"), []);
    assert_eq!(deleted(100, &[150, 150], "250"), [], "the log still has a part of the first one");
}

#[test]
fn a_segment_whose_copy_is_missing_stays_on_every_replica_and_is_copied_again() {
    let rules = rules(&[("local.retention.ms", "1")]);
    let mut log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 200, &[(0, 100)]), copy(3, 200, 300, &[(0, 200)])]);
    log.set_missing(Uuid(2), true);
    let next = |local: &LocalLog, log: &RemoteLog| {
        let plan = plan(&rules, local, Some(log), NOW);
        (plan.local_start.get(), plan.deletable_end.get(), bases(&plan))
    };
    let leader = leader(&[0, 100, 200, 300, 400, 450]);
    let follower = LocalLog { leads: None, ..self::leader(&[0, 50, 150, 250, 450]) };
    assert_eq!(next(&leader, &log), (100, 100, vec![100, 300]));
    assert_eq!(next(&follower, &log), (50, 100, vec![50, 150]));
    log.add(copy(4, 100, 200, &[(0, 100)]));
    assert_eq!(next(&leader, &log), (300, 300, vec![300]));
    assert_eq!(next(&follower, &log), (250, 300, vec![]));
}

#[test]
fn a_follower_that_was_away_rolls_and_copies_the_records_that_only_it_has() {
    let mut log = remote([copy(1, 0, 100, &[(0, 0)])]);
    log.set_missing(Uuid(1), true);
    let next = |bounds| {
        let local = LocalLog { leads: None, high_watermark: Offset(20), last_stable: Offset(20), ..leader(bounds) };
        let plan = plan(&rules(&[("remote.log.copy.disable", "true")]), &local, Some(&log), NOW);
        (plan.roll, bases(&plan))
    };
    assert_eq!([next(&[0, 70]), next(&[0, 70, 70])], [(true, vec![]), (false, vec![0])]);
}

#[test]
fn an_upload_that_replaces_a_missing_copy_is_not_taken_for_a_failed_attempt() {
    let mut log = remote([copy(1, 0, 100, &[(0, 0)]), started(copy(2, 0, 100, &[(0, 0)]))]);
    log.set_missing(Uuid(1), true);
    assert_eq!(plan(&rules(&[]), &leader(&[100, 150]), Some(&log), NOW).delete, []);
}

#[test]
fn a_missing_copy_is_read_only_where_no_other_has_the_records() {
    let mut log = remote([copy(1, 100, 200, &[(0, 100)]), copy(2, 150, 180, &[(0, 150)])]);
    log.set_missing(Uuid(1), true);
    let local = leader(&[200, 250]);
    let id_at = |offset| log.piece_at(local.history(), Offset(offset)).map(|piece| piece.segment.id.0);
    assert_eq!([50, 149, 150, 179, 180].map(id_at), [None, Some(1), Some(2), Some(2), Some(1)]);
}

#[test]
fn a_missing_copy_is_deleted_once_later_copies_have_all_its_records() {
    let later = |segment| RemoteSegment { changed: NOW + 1, broker: BrokerId(2), ..segment };
    let mut log = remote([copy(1, 100, 200, &[(0, 100)]), later(copy(2, 150, 250, &[(0, 150)]))]);
    let local = leader(&[250, 300]);
    let replaced = |log: &RemoteLog, start, broker| log.replaced(local.history(), Offset(start), BrokerId(broker));
    log.set_missing(Uuid(1), true);
    assert_eq!([replaced(&log, 100, 3), replaced(&log, 150, 3)], [vec![], vec![Uuid(1)]]);

    let mut log = remote([copy(1, 100, 200, &[(0, 100)]), later(copy(2, 100, 200, &[(0, 100)]))]);
    log.set_missing(Uuid(2), true);
    assert_eq!(replaced(&log, 100, 1), [], "broker 2 may have another bucket");
    assert_eq!(replaced(&log, 100, 2), [Uuid(2)]);
}

/// Returns how a leader of epoch 9 with these segments and epochs continues.
fn resumption(log: &RemoteLog, bounds: &[i64], entries: &[(i32, i64)]) -> Option<Resumption> {
    log.resumption(&LocalLog { epochs: epochs(entries), ..leader(bounds) }, LeaderEpoch(9))
}

#[test]
fn a_leader_with_a_shorter_log_continues_after_the_bucket() {
    let log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 200, &[(0, 100), (2, 120)])]);
    let expected = |copied_end| Resumption {
        start: Offset::ZERO,
        end: Offset(201),
        epochs: epochs(&[(0, 0), (2, 120), (9, 200)]),
        copied: Offset::ZERO..Offset(copied_end),
    };
    assert_eq!(resumption(&log, &[0, 0], &[(9, 0)]), Some(expected(0)));
    assert_eq!(resumption(&log, &[0, 100], &[(0, 0), (9, 100)]), Some(expected(100)));
    assert_eq!(resumption(&log, &[0, 150], &[(0, 0), (9, 150)]), Some(expected(120)), "its tail was never committed");
    assert_eq!(resumption(&log, &[0, 200], &[(0, 0), (2, 120), (9, 200)]), None);
}

#[test]
fn a_leader_does_not_return_to_copies_that_an_earlier_election_discarded() {
    let discarded = [copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 900, &[(0, 100), (1, 500)])];
    assert_eq!(resumption(&remote(discarded.clone()), &[100, 160], &[(0, 0), (3, 150)]), None);
    let log = remote(discarded.into_iter().chain([copy(3, 100, 200, &[(0, 100), (3, 150)])]));
    assert_eq!(resumption(&log, &[0, 0], &[]).unwrap().epochs, epochs(&[(0, 0), (3, 150), (9, 200)]));
}

#[test]
fn an_empty_log_continues_after_copies_that_have_expired() {
    let log = remote([deleted(copy(1, 0, 100, &[(0, 0)]))]);
    let resumed = resumption(&log, &[0, 0], &[]).unwrap();
    assert_eq!((resumed.start, resumed.end), (Offset(100), Offset(100)));
    assert_eq!(resumption(&remote([]), &[0, 0], &[]), None);
}

#[test]
fn the_offsets_between_the_last_copy_and_a_restarted_log_are_a_gap() {
    let log = remote([deleted(copy(1, 0, 100, &[(0, 0)])), copy(2, 100, 200, &[(0, 100)])]);
    assert_eq!(log.gap_below(&leader(&[150, 240]), Offset(230)), None, "the log was not restarted");
    let gap = |log: &RemoteLog, start| {
        let local = LocalLog { start: Offset(start), epochs: epochs(&[(2, 230)]), ..leader(&[230, 240]) };
        log.gap_below(&local, Offset(230)).map(|gap| (gap.offsets.start.get(), gap.offsets.end.get()))
    };
    assert_eq!([gap(&log, 120), gap(&log, 210)], [Some((200, 230)), None]);
    assert_eq!(gap(&remote([copy(2, 100, 200, &[(0, 100)]), copy(3, 200, 230, &[(2, 200)])]), 120), None);
}

#[test]
fn the_diverged_tail_of_a_segment_is_not_part_of_the_log() {
    let local =
        LocalLog { epochs: epochs(&[(0, 0), (1, 150)]), leads: Some(LeaderEpoch(1)), ..leader(&[100, 140, 180, 190]) };
    let log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 200, &[(0, 100)]), copy(3, 200, 300, &[(0, 200)])]);
    let ranges: Vec<_> = log.pieces(local.history(), Offset::ZERO).map(|p| (p.from.get(), p.to.get())).collect();
    assert_eq!(ranges, [(0, 100), (100, 150)]);
    let plan = plan(&rules(&[("local.retention.ms", "1")]), &local, Some(&log), NOW);
    assert_eq!((bases(&plan), plan.local_start), (vec![100, 140], Offset::ZERO));
}

#[test]
fn a_leader_rolls_if_no_follower_could_start_from_the_bucket() {
    let local = LocalLog { epochs: epochs(&[(0, 0), (1, 150)]), leads: Some(LeaderEpoch(1)), ..leader(&[120, 170]) };
    let log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 200, &[(0, 100)])]);
    assert!(plan(&rules(&[]), &local, Some(&log), NOW).roll);
}

#[test]
fn records_whose_only_copy_has_a_diverged_tail_are_copied_again_once() {
    let rules = rules(&[("local.retention.ms", "1")]);
    let local = leader(&[120, 130, 150, 150]);
    let local = LocalLog { epochs: epochs(&[(0, 0), (1, 150)]), leads: Some(LeaderEpoch(1)), ..local };
    let next = |again: Option<RemoteSegment>| {
        let log = remote([copy(1, 0, 200, &[(0, 0)])].into_iter().chain(again));
        let plan = plan(&rules, &local, Some(&log), NOW);
        (bases(&plan), plan.local_start.get(), plan.delete.len())
    };
    let again = copy(2, 120, 130, &[(0, 120)]);
    assert_eq!(next(None), (vec![120, 130], 0, 0));
    assert_eq!(next(Some(started(again.clone()))), (vec![120, 130], 0, 0));
    assert_eq!(next(Some(again)), (vec![130], 130, 0));
}

#[test]
fn no_follower_can_start_after_a_segment_with_a_diverged_tail() {
    let log = remote([copy(1, 0, 100, &[(0, 0)]), copy(2, 100, 200, &[(0, 100)])]);
    let has_start = |end| {
        let history = History { epochs: &epochs(&[(0, 0), (1, end)]), end: Offset(end) };
        log.has_follower_start(history, Offset(end))
    };
    assert_eq!([has_start(100), has_start(150), has_start(200)], [true, false, true]);
}

#[test]
fn an_interrupted_deletion_of_overlapping_segments_leaves_no_hole() {
    let segments = [copy(1, 0, 100, &[(0, 0)]), copy(2, 10, 50, &[(0, 10)]), copy(3, 100, 200, &[(0, 100)])];
    let old = LocalLog { start: Offset(200), ..leader(&[200, 250]) };
    let next = leader(&[200, 250]);
    let delete = plan(&rules(&[]), &old, Some(&remote(segments.clone())), NOW).delete;
    assert_eq!(delete.len(), 3);
    for done in 0..=delete.len() {
        let log = remote(segments.clone().map(|s| if delete[..done].contains(&s.id) { deleted(s) } else { s }));
        let start = plan(&rules(&[]), &next, Some(&log), NOW).log_start;
        assert_eq!(log.copied_end(next.history(), start), Offset(200), "after {done} deletions");
    }
}

#[test]
fn a_follower_starts_after_the_nearest_segment_that_reaches_the_leader() {
    let log = remote((0..4).map(|i| copy(i as u128 + 1, i * 100, i * 100 + 100, &[(0, i * 100)])));
    let ends = |local_start, target| -> Vec<i64> {
        log.follower_starts(Offset(local_start), Offset(target)).iter().map(|segment| segment.end.get()).collect()
    };
    assert_eq!(ends(200, 200), [200, 300, 400]);
    assert_eq!(ends(150, 400), [400, 300, 200]);
}

#[test]
fn late_and_repeated_events_do_not_revive_a_segment() {
    let mut catalog = Catalog::default();
    let segment = started(copy(1, 0, 100, &[(0, 0)]));
    let update = |state| Event::update(&partition(), &segment, state, BrokerId(2), NOW);
    let added = Event::Added { partition: partition(), segment: segment.clone() };
    for event in [added.clone(), update(SegmentState::DeleteStarted), update(SegmentState::CopyFinished), added] {
        catalog.apply(event);
    }
    assert_eq!(catalog.log(partition().key()).get(Uuid(1)).unwrap().state, SegmentState::DeleteStarted);
    catalog.apply(update(SegmentState::DeleteFinished));
    catalog.apply(update(SegmentState::CopyFinished));
    assert_eq!(catalog, Catalog::default());
}

proptest! {
    #[test]
    fn a_snapshot_rebuilds_the_catalog_unless_it_is_damaged(ranges in prop::collection::vec((0..1000i64, 1..100i64, 0..=3usize), 0..20)) {
        let mut catalog = Catalog::default();
        for (id, (start, len, steps)) in ranges.into_iter().enumerate() {
            let segment = started(copy(id as u128, start, start + len, &[(0, start)]));
            let states = [SegmentState::CopyFinished, SegmentState::DeleteStarted, SegmentState::DeleteFinished];
            catalog.apply(Event::Added { partition: partition(), segment: segment.clone() });
            for state in &states[..steps] {
                let update = Event::update(&partition(), &segment, *state, BrokerId(1), NOW);
                catalog.apply(Event::decode(&update.encode()).unwrap());
            }
        }
        let topic_id = Uuid(5);
        let positions = vec![Offset(3), Offset(0)];
        let mut file = Snapshot::encode(topic_id, &positions, &catalog);
        prop_assert_eq!(Snapshot::decode(&file).unwrap(), Snapshot { topic_id, positions, catalog });
        file[40] ^= 1;
        prop_assert!(Snapshot::decode(&file).is_err());
    }

    #[test]
    fn pieces_cover_exactly_the_offsets_that_have_a_copy(ranges in prop::collection::vec((0..200i64, 1..60i64), 0..12), from in 0..200i64) {
        let log = remote(ranges.iter().enumerate().map(|(id, &(start, len))| copy(id as u128, start, start + len, &[(0, start)])));
        let local = leader(&[300, 300]);
        let covered: Vec<i64> = log.pieces(local.history(), Offset(from)).flat_map(|p| p.from.get()..p.to.get()).collect();
        let expected: Vec<i64> = (from..300).filter(|o| ranges.iter().any(|(start, len)| (*start..start + len).contains(o))).collect();
        prop_assert_eq!(covered, expected);
    }

    #[test]
    fn offsets_are_missing_exactly_where_all_their_copies_are(ranges in prop::collection::vec((0..200i64, 1..60i64, any::<bool>()), 0..12), from in 0..200i64) {
        let mut log = RemoteLog::new();
        for (id, &(start, len, is_missing)) in ranges.iter().enumerate() {
            log.add(copy(id as u128, start, start + len, &[(0, start)]));
            log.set_missing(Uuid(id as u128), is_missing);
        }
        let missing = log.missing_offsets(leader(&[300, 300]).history(), Offset(from));
        let found: Vec<i64> = missing.iter().flat_map(|range| range.start.get()..range.end.get()).collect();
        let has_copy = |offset, wanted| ranges.iter().any(|&(start, len, is_missing)| (start..start + len).contains(&offset) && is_missing == wanted);
        let expected: Vec<i64> = (from..300).filter(|offset| has_copy(*offset, true) && !has_copy(*offset, false)).collect();
        prop_assert_eq!(found, expected);
    }

    #[test]
    fn a_plan_is_safe_if_its_unfinished_copies_finish_before_they_are_deleted(ranges in prop::collection::vec((0..200i64, 1..60i64, any::<bool>()), 0..12), local_start in 0..260i64) {
        let segment = |(id, &(start, len, is_finished)): (usize, &(i64, i64, bool))| {
            let segment = copy(id as u128, start, start + len, &[(0, start)]);
            if is_finished { segment } else { started(segment) }
        };
        let log = remote(ranges.iter().enumerate().map(segment));
        let plan = plan(&rules(&[]), &leader(&[local_start, 260, 300]), Some(&log), NOW);
        let (gone, kept): (Vec<_>, Vec<_>) = log.segments().partition(|segment| plan.delete.contains(&segment.id));
        for offset in gone.iter().flat_map(|segment| segment.start.max(plan.log_start).get()..segment.end.get()) {
            let has_it = |one: &&RemoteSegment| one.state == SegmentState::CopyFinished && (one.start..one.end).contains(&Offset(offset));
            prop_assert!(kept.iter().any(has_it), "offset {offset} loses its only copy");
        }
    }

    #[test]
    fn any_bytes_decode_or_fail(bytes in prop::collection::vec(any::<u8>(), 0..80), kind in 0..3u8) {
        let _ = Event::decode(&[&[1, kind, 0], &bytes[..]].concat());
    }
}
