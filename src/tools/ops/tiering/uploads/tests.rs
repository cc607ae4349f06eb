use super::*;

const MB: i64 = 1_000_000;
const MINUTE: i64 = 60_000;
const NOW: i64 = 10_000 * MINUTE;

/// Returns a topic with segments of 100 MB and further configs, as `key=value key=value`.
fn topic(configs: &str) -> TieredTopic {
    let defaults = [("remote.storage.enable", "true"), ("segment.bytes", "100000000")];
    let pairs = || configs.split(' ').filter_map(|pair| pair.split_once('=')).chain(defaults);
    TieredTopic::read("t", &|key| Some(pairs().find(|(name, _)| *name == key)?.1)).unwrap()
}

/// Returns a partition in which records of 1 MB have waited from offset 1,000 on.
fn waiting(megabytes: i64, minutes: i64) -> Sample {
    Sample {
        pending: 1_000,
        end: 1_000 + megabytes,
        waiting_bytes: Some(megabytes * MB),
        recorded: Ok(Recorded::default()),
        is_metadata_unavailable: false,
        last_stable: Some(1_000 + megabytes),
        due_record_ms: Some(NOW - minutes * MINUTE),
    }
}

fn attempted(count: u32, megabytes: u64, minutes: i64) -> Sample {
    let first_ms = NOW - minutes * MINUTE;
    let bytes = megabytes * MB as u64;
    let attempts = Some(Attempts { count, first_ms, last_ms: first_ms, start: 1_000, end: 1_010, bytes });
    Sample { recorded: Ok(Recorded { attempts, ..Recorded::default() }), ..waiting(20, 600) }
}

fn state(configs: &str, sample: &Sample) -> Uploads {
    let topic = topic(configs);
    sample.evaluate(&topic, sample.observe(&topic, None, NOW), NOW)
}

fn cause(sample: &Sample) -> Option<Cause> {
    match state("", sample) {
        Uploads::Behind(delay) => Some(delay.cause),
        other => {
            assert_eq!(other, Uploads::Ok);
            None
        }
    }
}

/// Returns the state after a poll every minute for an hour.
fn after_an_hour(sample_at: impl Fn(i64) -> Sample) -> Uploads {
    let topic = topic("");
    let mut seen = None;
    let states = (0..=60).map(|minute| {
        let sample = sample_at(minute);
        let now = NOW + minute * MINUTE;
        seen = sample.observe(&topic, seen, now);
        sample.evaluate(&topic, seen, now)
    });
    Vec::from_iter(states).pop().unwrap()
}

#[test]
fn repeated_attempts_are_evidence_at_once() {
    assert_eq!([1, 2].map(|count| cause(&attempted(count, 10, 0))), [None, None]);
    let waiting_records = 20;
    let waiting_bytes = Some(20 * MB);
    let delay = Delay {
        cause: Cause::Failing,
        offset: 1_000,
        since_ms: NOW,
        waiting_records,
        waiting_bytes,
        failed_attempts: 2,
    };
    assert_eq!(state("", &attempted(3, 10, 0)), Uploads::Behind(delay));
}

#[test]
fn a_large_upload_may_take_longer_than_a_small_one() {
    assert_eq!(cause(&attempted(1, 10, 10)), Some(Cause::Hung));
    assert_eq!([10, 30].map(|minutes| cause(&attempted(1, 1_000, minutes))), [None, Some(Cause::Hung)]);
}

#[test]
fn attempts_for_a_segment_that_retention_has_deleted_do_not_count() {
    assert_eq!(cause(&Sample { pending: 1_010, ..attempted(9, 10, 60) }), None);
}

#[test]
fn an_idle_active_segment_is_not_overdue() {
    assert_eq!(cause(&waiting(100, 9_000)), None);
}

#[test]
fn closed_segments_without_an_attempt_are_overdue_after_some_minutes() {
    assert_eq!([1, 6].map(|minutes| cause(&waiting(300, minutes))), [None, Some(Cause::NotStarted)]);
    let growing = after_an_hour(|minute| Sample { due_record_ms: None, ..waiting(300 + minute, 0) });
    assert_eq!(growing.delay().map(|delay| (delay.cause, delay.since_ms)), Some((Cause::Stalled, NOW)));
}

#[test]
fn an_unavailable_metadata_topic_is_reported_at_once() {
    let unavailable = |megabytes| Sample {
        recorded: Err("no leader".to_owned()),
        is_metadata_unavailable: true,
        ..waiting(megabytes, 0)
    };
    assert_eq!(cause(&unavailable(300)), Some(Cause::MetadataUnavailable));
    assert_eq!(state("", &unavailable(50)), Uploads::unknown("no leader"));
}

#[test]
fn an_open_transaction_is_the_cause_only_if_it_is_in_the_oldest_segment() {
    let held_at = |offset| cause(&Sample { last_stable: Some(offset), ..waiting(900, 60) });
    assert_eq!([1_050, 1_800].map(held_at), [Some(Cause::OpenTransaction), Some(Cause::NotStarted)]);
    assert_eq!(cause(&waiting(110, 60)), Some(Cause::NotStarted));
    assert_eq!(cause(&Sample { last_stable: Some(1_000), ..waiting(50, 60) }), None);
}

#[test]
fn the_copy_lag_and_disabled_copies_are_respected() {
    let is_behind = |configs| state(configs, &waiting(300, 60)).delay().is_some();
    assert_eq!(["remote.copy.lag.ms=7200000", "remote.copy.lag.ms=600000"].map(is_behind), [false, true]);
    let by_size = [
        "remote.copy.lag.ms=7200000 remote.copy.lag.bytes=500000000",
        "remote.copy.lag.ms=7200000 remote.copy.lag.bytes=1000",
    ];
    assert_eq!(by_size.map(is_behind), [false, true]);
    assert_eq!(state("remote.log.copy.disable=true", &attempted(9, 10, 60)), Uploads::Disabled);
}

#[test]
fn old_records_that_are_being_uploaded_are_a_problem_only_if_their_backlog_grows() {
    let uploading = |minute: i64, megabytes| {
        let finished_ms = Some(NOW + minute * MINUTE);
        let recorded = Ok(Recorded { attempts: None, finished_ms, leader_finished_ms: finished_ms });
        Sample { recorded, ..waiting(megabytes, 9_000) }
    };
    assert_eq!(after_an_hour(|minute| uploading(minute, 9_000 - 100 * minute)), Uploads::Ok);
    assert_eq!(after_an_hour(|minute| uploading(minute, 200 + 100 * minute)).delay().unwrap().cause, Cause::Slow);
}

#[test]
fn missing_evidence_is_unknown() {
    let denied = |megabytes| Sample { recorded: Err("denied".to_owned()), ..waiting(megabytes, 60) };
    assert_eq!([50, 300].map(|megabytes| state("", &denied(megabytes))), [(); 2].map(|()| Uploads::unknown("denied")));
    assert_eq!(after_an_hour(|minute| denied(300 + minute)).delay().unwrap().cause, Cause::Stalled);
    for sample in [Sample { waiting_bytes: None, ..waiting(50, 0) }, Sample { due_record_ms: None, ..waiting(300, 0) }]
    {
        assert!(matches!(state("", &sample), Uploads::Unknown { .. }), "{sample:?}");
    }
}
