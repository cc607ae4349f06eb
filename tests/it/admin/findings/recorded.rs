//! Incidents that are too costly to stage, planted in a recording of `top`.

use serde_json::{Value, json};

use crate::support::harness::{command_result, logbus};

const AT_MS: i64 = 1_763_777_347_000;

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

fn warning(kind: &str) -> Value {
    let evidence = json!({"value": 1.0, "limit": 0.0, "unit": "count"});
    json!({"id": kind, "level": "warn", "cause": kind, "effects": [], "next": "logbus health", "evidence": evidence})
}

#[test]
fn top_reports_the_findings_of_a_survey_until_it_expires() {
    let survey = json!({"findings": [warning("plan-stopped"), warning("single-rack")]});
    assert_eq!(replay(&survey, AT_MS + 1), ["plan-stopped", "single-rack"]);
    assert!(replay(&survey, AT_MS).is_empty());
}

#[test]
fn top_reports_a_transaction_that_is_open_for_over_a_minute() {
    let open = |id: &str, open_ms: i64| json!({"transactional_id": id, "topic": "t", "partition": 0, "producer_id": 7, "open_ms": open_ms});
    let survey = json!({"transactions": [open("young", 59_000), open("old", 66_000)]});
    assert_eq!(replay(&survey, AT_MS + 1), ["long-transaction:old"]);
}

#[test]
fn a_finding_of_a_later_release_does_not_stop_a_replay() {
    let survey = json!({"findings": [warning("a-later-kind"), warning("network-saturated")]});
    assert_eq!(replay(&survey, AT_MS + 1), ["network-saturated"]);
}
