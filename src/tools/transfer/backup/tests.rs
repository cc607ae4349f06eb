//! The writer and the reader together: every kind of damage is detected, and a crash is not damage.

mod places;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use super::damage::RecordReader;
use super::frame::Records;
use super::manifest::numbered_name;
use super::session::Session;
use super::writer::{Output, Writer};
use super::{Backup, Location, Manifest, Run};
use crate::fetch::Batch;
use logbus_model::{Offset, TimestampMs};
use logbus_ops::Result;
use logbus_wire::batch::{BatchBuilder, BatchHeader, BuilderOptions, RecordToWrite};

/// Builds a batch from pairs of offset and timestamp.
pub(crate) fn batch(records: &[(i64, i64)]) -> Batch {
    let base = records[0].0;
    let mut builder = BatchBuilder::new(BuilderOptions { base_offset: Offset(base), ..Default::default() });
    for &(offset, time) in records {
        builder
            .append_at((offset - base) as i32, &RecordToWrite { timestamp: TimestampMs(time), ..Default::default() });
    }
    let bytes = builder.build().unwrap();
    Batch { header: BatchHeader::parse(&bytes).unwrap(), bytes: bytes.into() }
}

/// Writes one frame for each offset.
fn write(output: Output, earlier: Manifest, offsets: &[i64], finished_ms: Option<i64>) {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
        let writer = Writer::start(output, earlier);
        for &offset in offsets {
            writer.append(Records { at: ("t".to_owned(), 0), batches: vec![batch(&[(offset, 1)])] }).await;
        }
        writer
            .finish(&Manifest { runs: vec![Run { finished_ms, ..Run::default() }], ..Manifest::default() })
            .await
            .unwrap();
    });
}

fn data_path(directory: &Path, index: usize) -> PathBuf {
    directory.join(numbered_name(index))
}

fn lock(path: &Path) -> Result<(Session, Manifest)> {
    Session::open(&Location::directory(path), &AtomicBool::new(false))
}

fn add_run(path: &Path, offsets: &[i64], finished_ms: Option<i64>) {
    let (session, earlier) = lock(path).unwrap();
    write(Output::Place(session), earlier, offsets, finished_ms);
}

fn read(path: &Path) -> Result<Vec<i64>> {
    let backup = Backup::open(path, None, &mut |_, _| {})?;
    let mut reader = RecordReader::new(&backup, &[]);
    let mut offsets = Vec::new();
    while let Some(records) = reader.next(&mut |_, _| {})? {
        offsets.extend(records.batches.iter().map(|batch| batch.header.base_offset.0));
    }
    Ok(offsets)
}

/// Checks that the backup is rejected if any byte of `file` is changed, or if the file ends early.
fn assert_all_damage_is_detected(backup: &Path, file: &Path) {
    let intact = fs::read(file).unwrap();
    for at in 0..intact.trim_ascii_end().len() {
        let mut flipped = intact.clone();
        flipped[at] ^= 1;
        for damaged in [&flipped[..], &intact[..at]] {
            fs::write(file, damaged).unwrap();
            assert!(read(backup).is_err(), "byte {at} of {}", file.display());
        }
    }
    fs::write(file, intact).unwrap();
}

#[test]
fn every_changed_or_missing_byte_is_detected() {
    let temp = tempfile::tempdir().unwrap();
    let directory = temp.path().join("directory");
    let stream = temp.path().join("stream");
    add_run(&directory, &[0, 1], Some(1));
    write(Output::Stream(File::create(&stream).unwrap()), Manifest::default(), &[0, 1], Some(1));
    assert_all_damage_is_detected(&directory, &data_path(&directory, 0));
    assert_all_damage_is_detected(&directory, &directory.join("manifest.json"));
    assert_all_damage_is_detected(&stream, &stream);
    assert_eq!((read(&directory).unwrap(), read(&stream).unwrap()), (vec![0, 1], vec![0, 1]));

    fs::write(&stream, fs::read(&stream).unwrap().repeat(2)).unwrap();
    assert!(read(&stream).unwrap_err().to_string().ends_with("data follows its end"));
}

#[test]
fn an_intact_file_in_the_wrong_place_is_detected() {
    let temp = tempfile::tempdir().unwrap();
    add_run(temp.path(), &[0], Some(1));
    add_run(temp.path(), &[1], Some(2));
    fs::copy(data_path(temp.path(), 0), data_path(temp.path(), 1)).unwrap();
    assert!(read(temp.path()).unwrap_err().to_string().ends_with("its frames are not those in the manifest"));
}

#[test]
fn data_after_the_last_checkpoint_is_ignored_and_then_replaced() {
    let temp = tempfile::tempdir().unwrap();
    add_run(temp.path(), &[0], None);
    let first = data_path(temp.path(), 0);
    fs::write(&first, [fs::read(&first).unwrap(), b"half a frame".to_vec()].concat()).unwrap();
    fs::write(data_path(temp.path(), 1), "a file that no checkpoint lists").unwrap();
    assert_eq!(read(temp.path()).unwrap(), [0]);
    add_run(temp.path(), &[1], Some(1));
    assert_eq!(read(temp.path()).unwrap(), [0, 1]);
}

#[test]
fn a_directory_that_is_in_use_or_has_other_files_is_not_written_to() {
    let temp = tempfile::tempdir().unwrap();
    let error = || lock(temp.path()).map(drop).unwrap_err().to_string();
    let held = lock(temp.path()).unwrap();
    assert!(error().starts_with("another process is writing"));
    drop(held);
    fs::write(data_path(temp.path(), 0), "records whose manifest is lost").unwrap();
    assert!(error().ends_with("is not empty, and has no manifest.json"));
}

#[test]
fn a_manifest_may_have_a_byte_order_mark_and_crlf_but_not_a_newer_format() {
    let json = Manifest::default().encode().unwrap();
    assert!(Manifest::decode("m", format!("\u{feff}{}", json.replace('\n', "\r\n")).as_bytes()).is_ok());
    let error = Manifest::decode("m", br#"{"format": 4}"#).unwrap_err();
    assert!(error.to_string().starts_with("m has backup format 4"), "{error}");
}
