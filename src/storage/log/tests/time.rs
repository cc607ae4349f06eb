use super::*;
use logbus_wire::compression::{Codec, Compression};

fn find(log: &Log, timestamp: i64) -> Option<(i64, i64)> {
    log.offset_for_timestamp(TimestampMs(timestamp)).unwrap().map(|found| (found.timestamp.0, found.offset.0))
}

#[test]
fn finds_the_first_record_at_or_after_a_timestamp_in_unordered_data() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 3_000, index_interval_bytes: 200, ..LogConfig::default() };
    let mut log = open(dir.path(), config);
    let mut all = Vec::new();
    for i in 0..120i64 {
        let codec = Codec::from_id((i % 5) as i16).unwrap();
        let start = 1_000 + i * 10 + (i * 31 % 17) * 9;
        let options = BuilderOptions { compression: Compression::of(codec), ..BuilderOptions::default() };
        let info = append(&mut log, &batch_with(options, 4, 10, start));
        (0..4).for_each(|j| all.push((start + j, info.first_offset.0 + j)));
    }
    for released in [false, true] {
        if released {
            log.release_idle().unwrap();
        }
        for timestamp in (990..2_400).step_by(3) {
            let expected = all.iter().find(|(t, _)| *t >= timestamp).copied();
            assert_eq!(find(&log, timestamp), expected, "{timestamp}");
        }
        let max = all.iter().map(|(t, _)| *t).max().unwrap();
        let first = all.iter().find(|(t, _)| *t == max).unwrap();
        let found = log.offset_of_max_timestamp().unwrap().unwrap();
        assert_eq!((found.timestamp.0, found.offset.0, found.epoch), (first.0, first.1, Some(LeaderEpoch(0))));
    }
}

#[test]
fn records_below_the_log_start_are_not_found() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    append(&mut log, &batch_at(10, 10, 100));
    log.delete_records(Offset(6)).unwrap();
    assert_eq!(find(&log, 100), Some((106, 6)));
}

#[test]
fn an_empty_log_has_no_timestamps() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), LogConfig::default());
    assert_eq!(find(&log, 0), None);
    assert_eq!(log.offset_of_max_timestamp().unwrap(), None);
}

/// Creates a log as earlier versions wrote it for a client that sets the max timestamp to 0.
fn log_with_bad_max_timestamps(dir: &Path, config: LogConfig, codec: Codec) -> Log {
    let mut log = open(dir, config);
    for i in 0..20 {
        let options = BuilderOptions { compression: Compression::of(codec), ..BuilderOptions::default() };
        let mut bytes = batch_with(options, 3, 100, NOW.0 + i * 10);
        let header = BatchHeader { max_timestamp: TimestampMs(0), ..BatchHeader::parse(&bytes).unwrap() };
        bytes[..logbus_wire::batch::HEADER_LEN].copy_from_slice(&header.encode());
        let crc = logbus_wire::batch::compute_crc(&bytes);
        bytes[..logbus_wire::batch::HEADER_LEN].copy_from_slice(&BatchHeader { crc, ..header }.encode());
        append(&mut log, &bytes);
    }
    log
}

#[test]
fn lookup_uses_record_timestamps_if_the_max_timestamp_is_wrong() {
    for codec in [Codec::None, Codec::Lz4] {
        let dir = tempfile::tempdir().unwrap();
        let config = LogConfig { segment_bytes: 2_000, index_interval_bytes: 200, ..LogConfig::default() };
        let log = log_with_bad_max_timestamps(dir.path(), config, codec);
        assert!(log.segment_count() > 1);
        for i in 0..20 {
            assert_eq!(find(&log, NOW.0 + i * 10 + 1), Some((NOW.0 + i * 10 + 1, i * 3 + 1)));
        }
        assert_eq!(find(&log, NOW.0 + 193), None);
    }
}

#[test]
fn retention_uses_the_file_time_if_the_max_timestamp_is_wrong() {
    let dir = tempfile::tempdir().unwrap();
    let config = LogConfig { segment_bytes: 2_000, retention_ms: Some(3_600_000), ..LogConfig::default() };
    let mut log = log_with_bad_max_timestamps(dir.path(), config, Codec::None);
    let now = TimestampMs::now();
    assert!(log.delete_old_segments(Offset(60), now).unwrap().is_empty());
    assert!(log.delete_old_segments(Offset(60), now + 7_200_000).unwrap().len() > 1);
}

#[test]
fn the_record_with_the_max_timestamp_is_read_at_most_once_and_forgotten_by_a_truncation() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path(), LogConfig::default());
    let path = dir.path().join("00000000000000000000.log");
    let found = |log: &Log| log.offset_of_max_timestamp().unwrap().unwrap().offset;
    let found_without_the_file = |log: &Log| {
        let bytes = std::fs::read(&path).unwrap();
        std::fs::write(&path, vec![0; bytes.len()]).unwrap();
        let offset = found(log);
        std::fs::write(&path, bytes).unwrap();
        offset
    };
    append(&mut log, &batch_at(1, 10, 100));
    assert_eq!(found_without_the_file(&log), Offset(0));
    append(&mut log, &batch_at(3, 10, 200));
    let read = found(&log);
    assert_eq!(found_without_the_file(&log), read);
    log.truncate_to(Offset(1), TimestampMs(0)).unwrap();
    assert_eq!(found(&log), Offset(0));
}
