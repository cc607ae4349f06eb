//! Incidents that are too costly to stage, planted in a recording of `top`.

use serde_json::{Value, json};

use crate::support::harness::{command_result, logbus};

const AT_MS: i64 = 1_763_777_347_000;

/// The title of a check, and the finding that it is as a whole.
const CHECKS: [(&str, &str); 15] = [
    ("partitions waiting for a replica", "recovery-waiting"),
    ("partitions at risk in a power cut", "power-cut-protection-off"),
    ("quorum voters not following", "quorum-degraded"),
    ("unavailable coordinators", "coordinator-unavailable"),
    ("partitions being moved", "reassigning"),
    ("moves that nothing will start", "plan-stopped"),
    ("brokers with a leftover throttle", "throttle-left"),
    ("leader imbalance", "leader-imbalance"),
    ("partitions in one rack", "single-rack"),
    ("partitions with fewer replicas", "fewer-replicas"),
    ("replicas not compacted", "compaction-failed"),
    ("request p99", "slow-requests"),
    ("ISR changes", "isr-flapping"),
    ("network", "network-saturated"),
    ("certificates to replace", "certificate-expiring"),
];

/// Returns the IDs of the findings that `top` shows for a recording with this survey.
fn replay(survey: &Value, expires_ms: i64) -> Vec<String> {
    let header = json!({"recording": "logbus top", "version": 1, "at": AT_MS, "interval_ms": 1000});
    let line = json!({"at": AT_MS, "change": {"survey": {"expires_ms": expires_ms, "survey": survey}}});
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), format!("{header}\n{line}\n")).unwrap();

    let shown = command_result(logbus(["top", "--once", "-o", "json", "--replay"]).arg(file.path()).output().unwrap());
    let document: Value = serde_json::from_str(&shown.out).unwrap_or_else(|_| panic!("{shown:?}"));
    let findings = document["data"]["findings"].as_array().unwrap();
    findings.iter().map(|finding| finding["id"].as_str().unwrap().to_owned()).collect()
}

fn warning(title: &str) -> Value {
    json!({"check": title, "level": "warn", "value": 1.0, "limit": 0.0, "unit": "count", "detail": ""})
}

#[test]
fn top_reports_the_findings_of_a_survey_until_it_expires() {
    let survey = json!({"checks": CHECKS.map(|(title, _)| warning(title))});
    assert_eq!(replay(&survey, AT_MS + 1), CHECKS.map(|(_, id)| id));
    assert!(replay(&survey, AT_MS).is_empty());
}

#[test]
fn top_reports_a_transaction_that_is_open_for_over_a_minute() {
    let open = |id: &str, open_ms: i64| json!({"transactional_id": id, "topic": "t", "partition": 0, "producer_id": 7, "open_ms": open_ms});
    let survey = json!({"transactions": [open("young", 59_000), open("old", 66_000)]});
    assert_eq!(replay(&survey, AT_MS + 1), ["long-transaction:old"]);
}

#[test]
fn a_check_of_a_later_release_does_not_stop_a_replay() {
    let survey = json!({"checks": [warning("a later check"), warning("network")]});
    assert_eq!(replay(&survey, AT_MS + 1), ["network-saturated"]);
}
