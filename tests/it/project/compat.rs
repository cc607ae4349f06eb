//! Checks the deprecated items of the library that do more than call their replacement.

#![allow(deprecated)]

use std::collections::BTreeMap;
use std::time::Duration;

use logbus::broker::api::dispatch::Face;
use logbus::client::FoundOffset;
use logbus::config::{BrokerConfig, SecurityProtocol};
use logbus::log::{LogDir, LogDirError, files};
use logbus::model::{Offset, TimestampMs, TopicName, TopicPartition};
use logbus::wire::api::ApiKey;
use logbus::wire::batch::{BatchHeader, TimestampType, validate_crc};

use crate::support::test_client::batch_of;

#[test]
fn config_getters_return_kafkas_defaults() {
    let config = BrokerConfig::standalone();
    assert_eq!((config.socket_send_buffer_bytes(), config.socket_receive_buffer_bytes()), (102_400, 102_400));
    assert_eq!((config.socket_listen_backlog(), config.queued_max_requests()), (50, 500));
    assert_eq!(config.num_recovery_threads_per_data_dir(), 2);
    assert_eq!(
        (config.protocol_of("plaintext"), config.protocol_of("other")),
        (Some(SecurityProtocol::Plaintext), None)
    );
}

#[test]
fn a_stamped_batch_has_the_timestamp_and_a_valid_checksum() {
    let mut batch = batch_of(b"a", TimestampMs(5));
    BatchHeader::stamp_timestamp(&mut batch, TimestampType::LogAppendTime, TimestampMs(77)).unwrap();
    let header = validate_crc(&batch).unwrap();
    assert_eq!((header.timestamp_type(), header.max_timestamp), (TimestampType::LogAppendTime, TimestampMs(77)));
    batch.pop();
    assert!(BatchHeader::stamp_timestamp(&mut batch, TimestampType::CreateTime, TimestampMs(1)).is_err());
}

#[test]
fn a_log_directory_is_locked_and_ignores_a_corrupt_checkpoint() {
    let directory = tempfile::tempdir().unwrap();
    let log_dir = LogDir::open(directory.path()).unwrap();
    assert!(matches!(LogDir::open(directory.path()), Err(LogDirError::Locked(_))));
    let partition = TopicPartition::new(TopicName::new("t").unwrap(), 0);
    log_dir.write_recovery_points(&BTreeMap::from([(partition.clone(), Offset(5))])).unwrap();
    std::fs::write(directory.path().join(files::LOG_START_OFFSET_CHECKPOINT), "corrupt").unwrap();
    let (checkpoints, warnings) = log_dir.checkpoints().unwrap();
    let spec = checkpoints.spec(&partition, true);
    assert_eq!((spec.recovery_point, spec.log_start_offset, warnings.len()), (Offset(5), Offset::ZERO, 1));
}

#[test]
fn a_partitions_rate_covers_the_records_that_retention_left() {
    let rate = |start, offset, timestamp| {
        let first = FoundOffset { offset, timestamp, leader_epoch: 0 };
        logbus::ops::topics::rate(start, 7_200, first, TimestampMs(3_600_000), Duration::from_secs(3_600))
    };
    assert_eq!(
        [rate(0, 0, 0), rate(0, 3_600, 0), rate(3_600, 3_600, 2_700_000), rate(0, -1, -1)],
        [2.0, 1.0, 4.0, 0.0]
    );
}

#[test]
fn each_listener_role_has_its_own_apis() {
    assert!(Face::Broker.served().contains(&ApiKey::Produce));
    assert!(!Face::Controller.served().contains(&ApiKey::Produce));
}

#[test]
fn a_tool_has_either_a_grammar_or_options() {
    use logbus::cli::kafka::{grammar, options};
    assert!(grammar("kafka-storage").is_some() && options("kafka-storage").is_empty());
    assert!(grammar("kafka-topics").is_none() && !options("kafka-topics").is_empty());
}
