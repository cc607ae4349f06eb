use std::collections::BTreeMap;
use std::time::Duration;

use super::*;
use crate::coverage::{Coverage, explain_absence};
use crate::group_lag::{Reach, RecordLimits};
use crate::snapshot::{NodeFacts, Snapshot};
use crate::survey::Survey;
use crate::{Kind, Subject};
use logbus_client::shortfall::{Part, Partial};
use logbus_client::{At, ClientError};
use logbus_model::ErrorCode;
use logbus_ops::Refusal;
use logbus_ops::health::{Absences, Fact, Facts, GroupLag, Limits, certificates};
use logbus_ops::log_dirs::LogDirDescription;
use logbus_ops::transactions::{HeldBack, Producer};

fn evaluate(facts: &Facts, limits: &Limits) -> Vec<Check> {
    let survey = std::sync::Arc::new(Survey::of(facts, limits));
    let nodes = NodeFacts::of(facts, &[]);
    let snapshot = Snapshot { limits: *limits, nodes, survey: Some(survey.clone()), ..Snapshot::default() };
    let mut checks = derive(&survey, &snapshot.findings());

    let in_records = RecordLimits { limits, reach: Reach::All, policy: logbus_lag::Policy::DEFAULT };
    let (reading, high_lags) = in_records.evaluate(facts.lags.as_deref(), &[]);
    checks.push(check(&reading, &high_lags));
    checks
}

fn level_of(facts: &Facts, name: &str) -> (Level, Option<f64>) {
    let checks = evaluate(facts, &Limits::default());
    let check = checks.iter().find(|c| c.id.title() == name).unwrap();
    (check.level, check.value)
}

#[test]
fn lag_warns_first_and_fails_later() {
    let of = |lag, is_past_end| GroupLag { group: "g".into(), topic: "t".into(), lag, is_past_end };
    let with = |lag| Facts { lags: Some(vec![of(lag, false)]), ..Facts::default() };
    assert_eq!(level_of(&with(1_000), "consumer lag").0, Level::Ok);
    assert_eq!(level_of(&with(1_001), "consumer lag").0, Level::Warn);
    assert_eq!(level_of(&with(100_001), "consumer lag"), (Level::Fail, Some(100_001.0)));
    let recreated = Facts { lags: Some(vec![of(900, false), of(3, true)]), ..Facts::default() };
    assert_eq!(level_of(&recreated, "consumer lag"), (Level::Warn, Some(3.0)), "the offset belongs to an earlier log");
    assert_eq!(level_of(&Facts::default(), "consumer lag").0, Level::Unknown);
}

#[test]
fn unreported_values_are_unknown() {
    let dir = |total_bytes, usable_bytes| LogDirDescription {
        path: "/data".into(),
        error: ErrorCode::None,
        total_bytes,
        usable_bytes,
        replicas: Vec::new(),
    };
    let with = |dir| Facts { log_dirs: BTreeMap::from([(1, vec![dir])]), ..Facts::default() };
    assert_eq!(level_of(&with(dir(None, None)), "disk"), (Level::Unknown, None));
    assert_eq!(level_of(&with(dir(Some(100), Some(15))), "disk"), (Level::Ok, Some(85.0)));
    assert_eq!(level_of(&with(dir(Some(100), Some(14))), "disk"), (Level::Fail, Some(86.0)));
}

#[test]
fn isr_change_rate_fails_only_after_enough_changes() {
    let with = |changes, seconds| Facts {
        isr_changes: Some(vec![("t".into(), 0); changes]),
        watched: Duration::from_secs(seconds),
        ..Facts::default()
    };
    assert_eq!(level_of(&with(0, 1), "ISR changes"), (Level::Ok, Some(0.0)));
    assert_eq!(level_of(&with(1, 1), "ISR changes"), (Level::Warn, Some(60.0)));
    assert_eq!(level_of(&with(11, 1), "ISR changes"), (Level::Fail, Some(660.0)));
    assert_eq!(level_of(&with(11, 60), "ISR changes"), (Level::Fail, Some(11.0)));
    assert_eq!(level_of(&with(11, 120), "ISR changes"), (Level::Ok, Some(5.5)));
}

#[test]
fn reassignments_and_leader_imbalance_only_warn() {
    let with = |moving: usize, lost| Facts {
        moving: Some(vec![("t".into(), 0); moving]),
        preferred: BTreeMap::from([(1, (20, 0)), (2, (20, lost))]),
        ..Facts::default()
    };
    assert_eq!(level_of(&with(0, 2), "partitions being moved"), (Level::Ok, Some(0.0)));
    assert_eq!(level_of(&with(3, 2), "partitions being moved"), (Level::Warn, Some(3.0)));
    assert_eq!(level_of(&with(0, 2), "leader imbalance"), (Level::Ok, Some(10.0)));
    assert_eq!(level_of(&with(0, 3), "leader imbalance"), (Level::Warn, Some(15.0)));
    assert_eq!(level_of(&Facts::default(), "partitions being moved").0, Level::Unknown);
}

#[test]
fn warns_about_long_blocking_transactions() {
    let held = |began| HeldBack {
        topic: "t".into(),
        partition: 0,
        stable_offset: 5,
        end_offset: 9,
        producer: Some(Producer {
            producer_id: 7,
            producer_epoch: 0,
            coordinator_epoch: 0,
            last_sequence: 0,
            last_timestamp_ms: began,
            transaction_start: Some(5),
        }),
        transaction: None,
    };
    let after = |now_ms, unreported: &[At]| {
        let unchecked = |(topic, _): &At| {
            Refusal { code: ErrorCode::NotLeaderOrFollower, message: None }
                .about(topic)
                .into_shortfall(Part::Partitions)
        };
        let response = Partial::new(vec![held(1_000)], unreported.iter().map(unchecked).collect());
        level_of(&Facts { held_back: Some(response), now_ms, ..Facts::default() }, "partitions held back")
    };
    assert_eq!(after(61_000, &[]), (Level::Ok, Some(0.0)));
    assert_eq!(after(61_001, &[]), (Level::Warn, Some(1.0)));
    assert_eq!(after(61_000, &[("t".into(), 1)]), (Level::Unknown, None));
    assert_eq!(level_of(&Facts::default(), "partitions held back").0, Level::Unknown);
}

#[test]
fn an_unreachable_broker_fails_the_latency_check() {
    let times = |times: Vec<f64>| Facts { request_ms: BTreeMap::from([(7, times)]), ..Facts::default() };
    assert_eq!(level_of(&times(vec![]), "request p99"), (Level::Fail, None));
    let mut hundred = vec![1.0; 99];
    hundred.push(500.0);
    assert_eq!(level_of(&times(hundred), "request p99"), (Level::Ok, Some(0.0)));
}

#[test]
fn the_distance_to_a_broker_does_not_count_as_latency() {
    let times = |times: Vec<f64>| Facts { request_ms: BTreeMap::from([(7, times)]), ..Facts::default() };
    assert_eq!(level_of(&times(vec![120.0, 125.0]), "request p99"), (Level::Ok, Some(5.0)));
    assert_eq!(level_of(&times(vec![120.0, 221.0]), "request p99"), (Level::Ok, Some(101.0)));
}

#[test]
fn expiring_certificates_warn_and_expired_ones_fail() {
    use logbus_client::security::{Certificate, CertificateProblem, ProblemKind};
    let day = 24 * 3600;
    let seen = |broker, days: i64| certificates::Seen {
        broker,
        certificate: Ok(Certificate {
            subject: "CN=b".into(),
            issuer: "CN=ca".into(),
            not_before: -365 * day,
            not_after: days * day,
            dns_names: Vec::new(),
            ip_addresses: Vec::new(),
        }),
    };
    let with = |seen: Vec<certificates::Seen>| Facts { certificates: Some(seen), ..Facts::default() };
    let level = |facts: &Facts| level_of(facts, "certificates to replace");
    assert_eq!(level(&with(vec![seen(1, 300), seen(2, 200)])), (Level::Ok, Some(0.0)));
    assert_eq!(level(&with(vec![seen(1, 300), seen(2, 13)])), (Level::Warn, Some(1.0)));
    let text = "the certificate of CN=b expired at noon".to_owned();
    let expired =
        certificates::Seen { broker: 3, certificate: Err(CertificateProblem { kind: ProblemKind::Expired, text }) };
    assert_eq!(level(&with(vec![seen(2, 13), expired])), (Level::Fail, Some(2.0)));
    assert!(evaluate(&Facts::default(), &Limits::default()).iter().all(|c| !c.id.title().contains("certificates")));
}

#[test]
fn a_fenced_broker_warns_and_its_partitions_fail_beyond_their_limit() {
    let under_replicated = vec![(("t".to_owned(), 0), vec![3]), (("t".to_owned(), 1), vec![3])];
    let facts = Facts { fenced: Some(vec![3]), under_replicated, ..Facts::default() };
    assert_eq!(level_of(&facts, "fenced brokers"), (Level::Warn, Some(1.0)));
    assert_eq!(level_of(&facts, "under-replicated partitions"), (Level::Fail, Some(2.0)));

    let tolerant = evaluate(&facts, &Limits { under_replicated: 2, ..Limits::default() });
    assert_eq!(tolerant.iter().map(|check| check.level).min(), Some(Level::Warn));
}

#[test]
fn a_check_follows_a_finding_that_is_newer_than_its_reading() {
    let survey = Survey::of(&Facts::default(), &Limits::default());
    let cause = "no active controller".to_owned();
    let finding = Finding::new(Kind::NoController, Subject::Cluster, Severity::Fail, cause, "logbus quorum describe");

    let check = derive(&survey, &[finding]).remove(0);
    assert_eq!((check.id, check.level), (CheckId::Controller, Level::Fail));
    assert_eq!(check.detail, "no active controller");
}

#[test]
fn a_reading_above_its_limit_never_passes() {
    let facts = Facts { offline: vec![("t".into(), 0)], ..Facts::default() };
    let checks = derive(&Survey::of(&facts, &Limits::default()), &[]);
    assert_eq!(checks.iter().find(|check| check.id == CheckId::Offline).unwrap().level, Level::Unknown);
}

#[test]
fn a_partial_view_keeps_failures_and_withholds_passes() {
    let facts = Facts { offline: vec![("mine".into(), 0)], under_min_isr: Some(Vec::new()), ..Facts::default() };
    let mut survey = Survey::of(&facts, &Limits::default());
    survey.coverage =
        Coverage { has_hidden_topics: true, hidden: Some("some topics".to_owned()), ..Coverage::default() };
    let nodes = crate::snapshot::NodeFacts::of(&facts, &[]);

    let checks = derive(&survey, &crate::cluster::findings(&nodes, &Default::default(), 85.0));
    let level = |name| checks.iter().find(|check| check.title() == name).unwrap().level;
    assert_eq!((level("offline partitions"), level("under-replicated partitions")), (Level::Fail, Level::Unknown));
    let unknown = crate::Overall::of_checks(&checks, &[], false).unknown;
    assert_eq!(Vec::from_iter(unknown.iter().map(|reason| &*reason.text)), ["some topics"]);
}

#[test]
fn no_check_warns_or_fails_without_a_finding() {
    for &id in CheckId::ALL {
        let far_above_limit = Reading::count(id, 1_000_000, 0, String::new());
        assert_eq!(check(&far_above_limit, []).level, Level::Unknown, "{id:?}");
    }
}

#[test]
fn a_lag_that_only_warns_has_a_finding() {
    let lag = |group: &str, lag, is_past_end| GroupLag { group: group.into(), topic: "t".into(), lag, is_past_end };
    let facts = Facts { lags: Some(vec![lag("slow", 1_001, false), lag("stale", 0, true)]), ..Facts::default() };
    let survey = Some(Survey::of(&facts, &Limits::default()).into());
    let snapshot = crate::Snapshot { survey, lag_reach: crate::group_lag::Reach::All, ..Default::default() };

    let ids = Vec::from_iter(snapshot.evaluate().findings.iter().map(|finding| finding.id.to_string()));
    assert_eq!(ids, ["high-lag:slow", "group-past-end:stale"]);
}

#[test]
fn an_api_that_is_not_offered_does_not_apply_but_a_failed_request_is_unanswered() {
    let completeness = |code| {
        let mut absences = Absences::default();
        absences.record(Fact::LogDirs, Err::<(), _>(ClientError::refused("log directories", code, None)));

        let mut readings = Survey::of(&Facts { live: vec![1], ..Facts::default() }, &Limits::default()).readings;
        readings.retain(|reading| matches!(reading.check, CheckId::Disk | CheckId::OfflineDirs));
        readings.iter_mut().for_each(|reading| explain_absence(reading, &absences));
        Vec::from_iter(readings.into_iter().map(|reading| reading.completeness))
    };

    assert_eq!(completeness(ErrorCode::UnsupportedVersion), vec![Completeness::NotApplicable; 2]);
    let timed_out = completeness(ErrorCode::RequestTimedOut);
    assert!(matches!(timed_out[..], [Completeness::Unanswered(_), Completeness::Unanswered(_)]), "{timed_out:?}");
}
