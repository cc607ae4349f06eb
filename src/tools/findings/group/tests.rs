use super::*;
use logbus_lag::{Failure, Gap, ReadError};

fn of(condition: Condition) -> Assessment {
    let age = Some(Age { ms: 90_000, source: AgeSource::Arrival });
    let rates = Some((2.0, 1.0));
    Assessment { condition, rates, age, should_run: true, has_members: true, ..Assessment::default() }
}

fn failing(condition: Condition, failure: Failure) -> Assessment {
    Assessment { failure: Some(failure), ..of(condition) }
}

fn group_with(config: (&str, &'static str), partitions: &[(u64, Assessment)]) -> GroupVerdict {
    let state = |(partition, &(lag, assessment))| PartitionState::for_test(partition, lag, assessment);
    let states = Vec::from_iter((0..).zip(partitions).map(state));
    let policy = Policy::read(|key| (key == config.0).then_some(config.1)).unwrap();
    GroupVerdict::of("g", &states, Details::default(), &policy).unless_ignored(&policy)
}

fn group(partitions: &[(u64, Assessment)]) -> GroupVerdict {
    group_with(("", ""), partitions)
}

fn ids(verdict: &GroupVerdict) -> Vec<String> {
    verdict.findings.iter().map(|found| found.id.to_string()).collect()
}

#[test]
fn a_stalled_partition_outranks_a_larger_lag() {
    let stalled = Assessment { idle_ms: 240_000, ..of(Condition::Stalled) };
    let verdict = group(&[(9_000, of(Condition::FallingBehind)), (1, stalled)]);
    assert_eq!(ids(&verdict), ["group-stalled:g"]);
    assert_eq!(verdict.findings[0].cause, "group g: no commit for 4m (t-1)");
}

#[test]
fn an_offline_partition_hides_no_problem_of_another() {
    let eventful = Assessment { rewound: Some(5), lost: Some(65), ..of(Condition::Ok) };
    let verdict = group(&[(0, of(Condition::Offline)), (1, of(Condition::Stalled)), (1, eventful)]);
    assert_eq!(verdict.text, "stalled: 1 partition offline; 65 records deleted unread");
    assert_eq!(ids(&verdict), ["group-stalled:g", "group-rewound:g", "unread-deleted:g"]);
    assert_eq!(verdict.outage.unwrap().cause, "group g is stalled: 1 partition offline");
}

#[test]
fn an_ignored_group_has_no_finding() {
    assert_eq!(group_with((Policy::IGNORE_CONFIG, "x, g*"), &[(1, of(Condition::Stalled))]).findings, []);
}

#[test]
fn a_service_without_partitions_is_reported_although_its_pattern_matches_another_group() {
    let policy = Policy::read(|key| (key == Policy::SERVICES_CONFIG).then_some("svc-*, shop")).unwrap();
    let found = absent_services([("svc-a", true), ("svc-b", false), ("test", false)].into_iter(), &policy);
    let ids = Vec::from_iter(found.iter().map(|finding| finding.id.to_string()));
    assert_eq!(ids, ["group-stopped:svc-b", "group-stopped:shop"]);
}

#[test]
fn an_inactive_group_has_no_finding() {
    assert_eq!(group(&[(120_000, Assessment { should_run: false, ..of(Condition::Inactive) })]).findings, []);
}

#[test]
fn an_offset_past_the_log_end_fails_with_the_reset() {
    let finding = group(&[(0, of(Condition::PastEnd))]).findings.remove(0);
    assert_eq!(finding.severity, Severity::Fail);
    assert!(matches!(finding.next.fix(), Some(Fix::ResetToEarliest { .. })), "{finding:?}");
}

#[test]
fn an_undeclared_group_beyond_its_limit_is_a_guess_with_the_command_that_declares_it() {
    let doubtful = Assessment { should_run: false, doubt: Some(Doubt::Undeclared), ..of(Condition::Inactive) };
    let verdict = group(&[(5, doubtful)]);
    assert_eq!((verdict.level(), verdict.is_unanswered()), (Level::Warn, false));

    let [finding] = &verdict.findings[..] else { panic!("{verdict:?}") };
    assert!(finding.is_guess());
    assert_eq!(finding.cause, "group g has no consumer, and lags by 1m30s on t");
    assert_eq!(
        finding.next.to_string(),
        "if it is a service, start its consumers; if it is a job, run `logbus groups declare g --job --dry-run`"
    );
    assert_eq!(group_with((Policy::IGNORE_CONFIG, "g"), &[(5, doubtful)]).findings, []);
}

#[test]
fn a_warning_does_not_hide_that_a_group_may_fail() {
    let unproven = Assessment { doubt: Some(Doubt::Unproven), is_uncommitted: true, ..of(Condition::Stalled) };
    for hidden in [unproven, of(Condition::Unknown)] {
        let verdict = group(&[(5, hidden), (5, of(Condition::HeldBack))]);
        assert_eq!((verdict.level(), verdict.is_unanswered()), (Level::Warn, true));
    }
}

#[test]
fn a_failure_names_the_declaration_that_ends_it() {
    let hint = |assessment| group(&[(5, assessment)]).findings[0].effects.pop().unwrap();
    let late = failing(Condition::FallingBehind, Failure::Late);
    let age = Some(Age { ms: 16 * 60_000, source: AgeSource::Arrival });

    assert!(hint(failing(Condition::Stopped, Failure::Stuck)).contains("`logbus groups declare g --job --dry-run`"));
    assert!(hint(Assessment { drains_in_s: Some(9e3), ..late }).ends_with("`logbus groups declare g --job --dry-run`"));
    assert!(hint(Assessment { age, ..late }).ends_with("`logbus groups declare g --service --limit 2h --dry-run`"));

    let with_limit = group_with((Policy::MAX_TIME_CONFIG, "1m"), &[(5, Assessment { drains_in_s: Some(9e3), ..late })]);
    assert!(with_limit.findings[0].to_string().ends_with("--service --limit 6h --dry-run`"), "{with_limit:?}");
}

#[test]
fn a_topic_that_is_never_committed_changes_neither_the_verdict_nor_the_lag_time() {
    let changelog = Assessment { excuse: Some(Excuse::NeverCommitted), ..of(Condition::NoCommits) };
    let age = Some(Age { ms: 2_000, source: AgeSource::Arrival });
    let verdict = group(&[(9_000, changelog), (1, Assessment { age, ..of(Condition::Ok) })]);
    assert_eq!((ids(&verdict).len(), &*verdict.text, verdict.lag_ms), (0, "ok", Some(2_000)));
}

#[test]
fn a_jump_to_the_log_end_names_the_reset_that_recovers_it() {
    let jumped = Assessment { lost: Some(8_000), recoverable: 7_300, ..of(Condition::Ok) };
    let finding = group(&[(0, of(Condition::Ok)), (0, jumped)]).findings.remove(0);
    assert_eq!(finding.cause, "group g may have skipped 8,000 records after deletion overtook it (t-1)");
    let reset = "`logbus groups reset-offsets g --topic t:1 --to-earliest` to recover 7,300";
    assert!(finding.effects[1].contains(reset), "{finding}");
}

#[test]
fn an_acl_is_named_only_after_a_denial() {
    let text =
        |read_error| group(&[(5, Assessment { gap: Some(Gap::History), read_error, ..of(Condition::Pending) })]).text;
    assert!(text(Some(ReadError::Denied)).contains("Read ACL"));
    assert!(text(Some(ReadError::TimedOut)).ends_with("timed out"));
    assert!(!text(None).contains("ACL"));
}

#[test]
fn a_failure_outranks_any_warning_and_names_the_topic_the_lag_and_the_limit() {
    let late = failing(Condition::FallingBehind, Failure::Late);
    let verdict = group_with((Policy::MAX_TIME_CONFIG, "1m"), &[(9_000, late), (1, of(Condition::HeldBack))]);
    assert_eq!((ids(&verdict), verdict.level()), (vec!["high-lag:g".to_owned()], Level::Fail));
    assert_eq!(verdict.findings[0].cause, "group g lags by 1m30s on t");
    assert_eq!(verdict.findings[0].effects[..3], ["9,001 unread records on t", "lag time 1m30s", "limit 1m"]);
}

#[test]
fn a_stuck_group_keeps_the_id_of_its_warning() {
    let [warning, failure] = [of(Condition::Stopped), failing(Condition::Stopped, Failure::Stuck)]
        .map(|assessment| group(&[(5, assessment)]).findings.remove(0));
    assert_eq!((warning.id, warning.severity, failure.severity), (failure.id, Severity::Warn, Severity::Fail));
}

#[test]
fn failing_verdicts_keep_their_released_metric_labels() {
    use Condition::{FallingBehind, HeldBack, PastEnd, Rebalancing, Rewound, Stalled};
    assert_eq!(
        [Stalled, FallingBehind, Rebalancing, HeldBack, Rewound, PastEnd].map(Condition::label),
        ["stalled", "falling behind", "rebalancing", "held back", "rewound", "past the log end"]
    );
}
