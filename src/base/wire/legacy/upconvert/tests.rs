use super::*;
use crate::batch::{RecordsIter, batches, validate_crc};
use proptest::prelude::*;

macro_rules! segments {
    ($($name:literal)*) => {
        &[$(($name, include_bytes!(concat!("../../../../../tests/data/fixtures/old-formats/", $name, ".log")))),*]
    };
}

/// Segments that Kafka 2.8.2 wrote. The README in their directory describes their records.
const SEGMENTS: &[(&str, &[u8])] = segments!(
    "v0-none" "v0-gzip" "v0-snappy" "v0-lz4" "v1-none" "v1-gzip" "v1-snappy" "v1-lz4" "v1-append-time" "mixed"
);

fn segment(name: &str) -> Vec<u8> {
    SEGMENTS.iter().find(|(known, _)| *known == name).unwrap().1.to_vec()
}

/// Returns the offset and timestamp of each record in the complete batches, and checks its key and value.
fn records(bytes: &[u8]) -> Vec<(i64, i64)> {
    let mut found = Vec::new();
    for batch in batches(bytes).filter(|batch| !matches!(batch, Err(BatchError::Truncated { .. }))) {
        let raw = batch.unwrap().1;
        let mut scratch = Vec::new();
        for record in RecordsIter::of(&validate_crc(raw).unwrap(), raw, &mut scratch, 1 << 20).unwrap() {
            let record = record.unwrap();
            let n = record.offset.0;
            assert_eq!(record.key.unwrap(), format!("k{n}").as_bytes());
            assert_eq!(record.value.unwrap(), format!("v{n}-{}", "x".repeat(40)).as_bytes());
            found.push((n, record.timestamp.0));
        }
    }
    found
}

fn offsets(bytes: &[u8]) -> Vec<i64> {
    records(bytes).into_iter().map(|(offset, _)| offset).collect()
}

#[test]
fn converts_both_magics_with_every_codec() {
    for magic in [0, 1] {
        for codec in ["none", "gzip", "snappy", "lz4"] {
            let old = segment(&format!("v{magic}-{codec}"));
            assert_eq!(old[MAGIC_OFFSET], magic);
            let new = upconvert(&old).unwrap();
            assert_eq!((offsets(&new.bytes), new.error), (vec![0, 1, 2, 3, 4], None), "v{magic}-{codec}");
            assert_eq!(BatchHeader::parse(&new.bytes).unwrap().codec().unwrap().name(), codec);
            assert!(records(&new.bytes).iter().all(|(_, time)| (*time == -1) == (magic == 0)), "v{magic}-{codec}");
        }
    }
}

#[test]
fn keeps_the_append_time_of_a_wrapper() {
    let old = segment("v1-append-time");
    let appended = LegacyMessage::parse(&old).unwrap().timestamp.0;
    let new = upconvert(&old).unwrap().bytes;
    assert_eq!(BatchHeader::parse(&new).unwrap().timestamp_type(), TimestampType::LogAppendTime);
    assert_eq!(records(&new)[..3], [(0, appended), (1, appended), (2, appended)]);
}

#[test]
fn a_mixed_log_may_be_cut_off_anywhere() {
    let old = segment("mixed");
    let magics: Vec<u8> = entries(&old).map(|entry| entry[MAGIC_OFFSET]).collect();
    assert!((0..=2).all(|magic| magics.contains(&magic)), "{magics:?}");
    let mut count = 0;
    for length in MAGIC_OFFSET + 1..=old.len() {
        let new = upconvert(&old[..length]).unwrap();
        let found = offsets(&new.bytes);
        assert!(new.error.is_none() && found.len() >= count, "cut at {length}");
        assert!(found.iter().copied().eq(0..found.len() as i64), "cut at {length}");
        count = found.len();
    }
    assert_eq!(count, 15);
}

#[test]
fn a_truncated_message_keeps_its_offset_and_timestamp() {
    let old = segment("v1-none");
    let new = upconvert(&old[..HEADER_LEN]).unwrap().bytes;
    let header = BatchHeader::parse(&new).unwrap();
    assert_eq!((header.base_offset.0, header.base_timestamp), (0, LegacyMessage::parse(&old).unwrap().timestamp));
    assert!(matches!(batches(&new).next(), Some(Err(BatchError::Truncated { .. }))));
}

#[test]
fn stops_at_a_corrupt_message() {
    let mut old = segment("v1-gzip");
    *old.last_mut().unwrap() ^= 1;
    let new = upconvert(&old).unwrap();
    assert_eq!(offsets(&new.bytes), [0, 1, 2]);
    assert!(matches!(new.error, Some((Offset(4), BatchError::CrcMismatch { .. }))), "{:?}", new.error);
    old[LENGTH_OFFSET] = 0xff;
    assert!(matches!(upconvert(&old).unwrap().error, Some((_, BatchError::BadLength(_)))));
}

#[test]
fn leaves_current_batches_alone() {
    assert!(upconvert(&upconvert(&segment("mixed")).unwrap().bytes).is_none());
    assert!(upconvert(&[]).is_none());
}

proptest! {
    #[test]
    fn a_changed_byte_never_panics(at in 0usize..2_000, byte in any::<u8>()) {
        let mut old = segment("mixed");
        let at = at % old.len();
        old[at] = byte;
        let _ = upconvert(&old);
    }
}
