//! Messages of magic 0 and 1 are compacted like any others, and converted on the way.

use std::fs;
use std::path::Path;

use super::{RULES, committed, compact, config, fill};
use crate::Log;
use crate::tests::{NOW, append, bytes_of, open};
use logbus_model::{Offset, TimestampMs};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite, RecordsIter, batches};
use logbus_wire::legacy::upconvert;

const MEMORY: usize = 1 << 20;
const LATER: i64 = RULES.delete_retention_ms;

fn open_segment(dir: &Path, segment: &[u8]) -> Log {
    fs::write(dir.join("00000000000000000000.log"), segment).unwrap();
    open(dir, config())
}

/// Encodes an uncompressed message of magic 0.
fn message(offset: i64, key: u8, value: Option<u8>) -> Vec<u8> {
    let value = value.map_or(vec![0xff; 4], |value| vec![0, 0, 0, 1, value]);
    let body = [&[0, 0, 0, 0, 0, 1, key][..], &value].concat();
    let crc = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, &body) as u32;
    [&offset.to_be_bytes()[..], &(body.len() as u32 + 4).to_be_bytes(), &crc.to_be_bytes(), &body].concat()
}

fn delete(log: &mut Log, key: &[u8]) {
    let mut builder = BatchBuilder::new(BuilderOptions::default());
    builder.append(&RecordToWrite { timestamp: NOW, key: Some(key), value: None, headers: &[] });
    append(log, &builder.build().unwrap());
}

/// A record's offset, timestamp, key and value.
type Found = (Offset, TimestampMs, Vec<u8>, Option<Vec<u8>>);

/// Returns the records of the fixtures among batches of magic 2.
fn fixture_records(bytes: &[u8]) -> Vec<Found> {
    let mut found = Vec::new();
    let mut scratch = Vec::new();
    for (header, batch) in batches(bytes).map(Result::unwrap) {
        for record in RecordsIter::of(&header, batch, &mut scratch, 1 << 20).unwrap().map(Result::unwrap) {
            found.push((record.offset, record.timestamp, record.key.unwrap().to_vec(), record.value.map(Vec::from)));
        }
    }
    found.retain(|(_, _, key, _)| key[0] == b'k');
    found
}

#[test]
fn a_tombstone_removes_a_value_of_any_magic_and_codec() {
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/data/fixtures/old-formats");
    let files = fs::read_dir(fixtures).unwrap().map(|entry| entry.unwrap().path());
    for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "log")) {
        let dir = tempfile::tempdir().unwrap();
        let segment = fs::read(&file).unwrap();
        let mut log = open_segment(dir.path(), &segment);
        delete(&mut log, b"k1");
        fill(&mut log);
        let checkpoint = compact(&mut log, Offset::ZERO, MEMORY, NOW);
        fill(&mut log);
        compact(&mut log, checkpoint, MEMORY, NOW + LATER);

        let mut expected = fixture_records(&upconvert(&segment).unwrap().bytes);
        expected.remove(1);
        let first = log.read(Offset::ZERO, MEMORY, log.end_offset(), true).unwrap().unwrap();
        assert_eq!(fixture_records(&bytes_of(&first)), expected, "{}", file.display());
    }
}

#[test]
fn no_deleted_key_returns_even_if_an_earlier_release_skipped_its_messages() {
    for was_skipped in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let old = [(100, Some(1)), (101, Some(1)), (102, Some(1)), (100, None), (102, Some(2))];
        let segment: Vec<u8> = (0..).zip(old).flat_map(|(offset, (key, value))| message(offset, key, value)).collect();
        let mut log = open_segment(dir.path(), &segment);
        delete(&mut log, &[101]);
        let mut checkpoint = if was_skipped { log.end_offset() } else { Offset::ZERO };
        for now in [NOW, NOW + LATER] {
            fill(&mut log);
            checkpoint = compact(&mut log, checkpoint, MEMORY, now);
        }
        let left: Vec<_> = committed(&log).into_iter().filter(|(_, key, _)| *key >= 100).collect();
        assert_eq!(left, [(4, 102, Some(vec![2]))], "was_skipped: {was_skipped}");
    }
}
