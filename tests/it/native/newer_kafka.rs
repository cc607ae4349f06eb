//! The tools on a cluster that is newer than they are: higher feature levels, an unknown feature, unknown APIs and an
//! unknown metadata record.

use logbus_wire::api::ApiKey;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use logbus_wire::messages::api_versions::{ApiVersion, ApiVersionsRequest, FinalizedFeatureKey, SupportedFeatureKey};
use logbus_wire::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};

use crate::support::faults::{proxied_broker, rewrite_responses};
use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin};

/// Starts a cluster that supports `metadata.version` 40, has finalized 36, and accepts every upgrade.
fn newer_cluster() -> (Broker, String) {
    let versions = rewrite_responses::<ApiVersionsRequest>(|response| {
        // The client has a version of InitProducerId that the broker behind the proxy lacks.
        let raised = response.api_keys.iter_mut().filter(|api| api.api_key != ApiKey::InitProducerId.code());
        raised.for_each(|api| api.max_version += 3);
        response.api_keys.push(ApiVersion { api_key: 250, min_version: 0, max_version: 1 });
        for (name, finalized, max_version) in
            [("metadata.version", 36, 40), ("transaction.version", 3, 3), ("mirror.version", 1, 2)]
        {
            response.supported_features.retain(|feature| feature.name != name);
            response.supported_features.push(SupportedFeatureKey { name: name.into(), min_version: 0, max_version });
            response.finalized_features.retain(|feature| feature.name != name);
            let level =
                FinalizedFeatureKey { name: name.into(), max_version_level: finalized, min_version_level: finalized };
            response.finalized_features.push(level);
        }
    });
    let updates = rewrite_responses::<UpdateFeaturesRequest>(|response| *response = UpdateFeaturesResponse::default());
    proxied_broker(&["group.initial.rebalance.delay.ms=0"], vec![versions, updates])
}

fn run(words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).output().unwrap())
}

#[test]
fn the_tools_work_on_a_newer_cluster() {
    let (_broker, address) = newer_cluster();
    assert_eq!(run(&format!("topics create clicks -b {address}")).code, 0);
    assert_eq!(run_with_stdin(&mut logbus(["produce", "clicks", "-b", &address]), "one\n").code, 0);
    for (words, expected) in [
        ("consume clicks --group billing --from-beginning -n 1", "one"),
        ("topics list", "clicks"),
        ("topics describe clicks", "clicks"),
        ("groups describe billing", "clicks"),
        ("groups reset-offsets billing --topic clicks --to-earliest --create --execute", "replay"),
        ("brokers list", "127.0.0.1"),
        ("brokers api-versions", "250"),
        ("quorum describe", "leader"),
        ("features describe", "mirror.version"),
        ("health --p99 1m --disk 100", "checks passed"),
        ("top --once -i 100ms", "clicks"),
        ("export", "clicks"),
        ("kafka-features describe", "UNKNOWN [40]"),
        ("kafka-broker-api-versions", "UNKNOWN(250)"),
        ("kafka-topics --describe", "clicks"),
    ] {
        let ran = match words.split_once(' ') {
            Some(("kafka-features", verb)) => run(&format!("kafka-features --bootstrap-server {address} {verb}")),
            _ => run(&format!("{words} --bootstrap-server {address}")),
        };
        let has_text = ran.out.to_lowercase().contains(&expected.to_lowercase());
        assert!(ran.code == 0 && has_text, "{words}: {}\n{}{}", ran.code, ran.out, ran.err);
    }
}

#[test]
fn latest_reaches_a_release_that_logbus_does_not_know() {
    let (_broker, address) = newer_cluster();
    let unknown = run(&format!("features upgrade --release 4.9 -b {address}"));
    assert!(unknown.code == 2 && unknown.err.contains("--release latest"), "{}", unknown.err);
    let unknown = run(&format!("kafka-features --bootstrap-server {address} upgrade --release-version 4.9"));
    assert!(unknown.code == 1 && unknown.err.contains("--release latest"), "{}", unknown.err);

    let preview = run(&format!("features upgrade --release latest -b {address}"));
    let text = preview.out + &preview.err;
    assert_eq!(preview.code, 0, "{text}");
    assert!(text.contains("would set metadata.version: UNKNOWN [36] -> UNKNOWN [40]"), "{text}");
    assert!(text.contains("may not be reversible"), "{text}");
    assert!(text.contains("mirror.version=2"), "a level that it cannot choose is named:\n{text}");
    assert!(!text.contains("transaction.version"), "a level that is higher already stays:\n{text}");

    let numbers = run(&format!("features upgrade metadata.version=38 mirror.version=2 -b {address}"));
    assert!(numbers.code == 0 && numbers.out.contains("would set mirror.version: 1 -> 2"), "{}", numbers.err);
}

#[test]
fn offline_tools_read_on_after_an_unknown_metadata_record() {
    use logbus_model::TimestampMs;
    use logbus_wire::records::metadata::{MetadataRecord, TopicRecord};

    let topic = TopicRecord { name: "after-the-unknown".into(), topic_id: logbus_model::Uuid::random() };
    let topic = MetadataRecord::from(topic).to_value(0);
    let mut batch = BatchBuilder::new(BuilderOptions::default());
    // The frame version, the type 99, its version, and a body.
    for value in [&[1, 99, 0, 7, 7, 0][..], &topic] {
        let timestamp = TimestampMs(1_700_000_000_000);
        batch.append(&RecordToWrite { timestamp, value: Some(value), ..RecordToWrite::default() });
    }
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("__cluster_metadata-0");
    std::fs::create_dir(&log).unwrap();
    let segment = log.join("00000000000000000000.log");
    std::fs::write(&segment, batch.build().unwrap()).unwrap();
    let (log, segment) = (log.display(), segment.display());
    for (words, names_the_record) in [
        (format!("dump-log {log} --print-data-log"), true),
        (format!("kafka-dump-log --cluster-metadata-decoder --files {segment}"), true),
        (format!("kafka-metadata-shell --snapshot {segment} ls /image/topics/byName"), false),
    ] {
        let ran = run(&words);
        assert!(ran.code == 0 && ran.out.contains("after-the-unknown"), "{words}\n{}{}", ran.out, ran.err);
        assert_eq!(ran.out.contains("unknown metadata record type 99"), names_the_record, "{words}\n{}", ran.out);
    }
}
