//! Sessions and pruning in both kinds of place. A bucket on a file system follows the protocol of any other bucket.

use std::fmt;
use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering};
use std::time::Duration;

use bytes::Bytes;

use super::batch;
use crate::backup::damage::RecordReader;
use crate::backup::frame::Records;
use crate::backup::place::{BucketPlace, Listing, NewFile, Place};
use crate::backup::session::Session;
use crate::backup::{Backup, Location, Manifest, PruneOptions, PruneReport, Run, Topic, prune};
use logbus_bucket::{Bucket, BucketOptions, Version};
use logbus_ops::{OpsError, Result};

static RUNNING: AtomicBool = AtomicBool::new(false);
const KINDS: [fn(&Path) -> Location; 2] = [Location::directory, bucket];

fn bucket_with(path: &Path, lease_timeout: Duration) -> Location {
    let url = format!("file://{}", path.display()).parse().unwrap();
    Location(Arc::new(BucketPlace::new(Bucket::open(&url, &BucketOptions::default()).unwrap(), lease_timeout).unwrap()))
}

fn bucket(path: &Path) -> Location {
    bucket_with(path, Duration::from_secs(600))
}

/// Adds a data file with one batch for each pair of partition and timestamp. The timestamp is also the offset.
fn append(session: &mut Session, manifest: &mut Manifest, batches: &[(i32, i64)]) -> Result<()> {
    let mut file = session.create_next_file(&manifest.files)?;
    for &(partition, time) in batches {
        let records = Records { at: ("t".to_owned(), partition), batches: vec![batch(&[(time, time)])] };
        manifest.partition_mut(&records.at).unwrap().add(&records.batches[0]);
        file.append(&records)?;
    }
    manifest.files.push(file.sync()?.0);
    session.commit(manifest)
}

fn begin(location: &Location) -> (Session, Manifest) {
    let (mut session, mut manifest) = Session::open(location, &RUNNING).unwrap();
    let topic = Topic { partitions: vec![Default::default(); 2], ..Topic::default() };
    manifest.topics.entry("t".to_owned()).or_insert(topic);
    manifest.runs.push(Run { finished_ms: Some(1), ..Run::default() });
    session.commit(&mut manifest).unwrap();
    (session, manifest)
}

fn add_files(location: &Location, files: &[&[(i32, i64)]]) {
    let (mut session, mut manifest) = begin(location);
    files.iter().for_each(|batches| append(&mut session, &mut manifest, batches).unwrap());
}

/// Verifies the backup and the counts in its manifest, and returns the timestamps of each partition.
fn read(location: &Location) -> [Vec<i64>; 2] {
    let backup = Backup::open_at(location).unwrap();
    let mut reader = RecordReader::new(&backup, &[]);
    let mut times = [Vec::new(), Vec::new()];
    while let Some(records) = reader.next(&mut |_, _| {}).unwrap() {
        times[records.at.1 as usize].extend(records.batches.iter().map(|batch| batch.header.max_timestamp.0));
    }
    let counts = backup.manifest().topics["t"].partitions.iter().map(|partition| partition.records as usize);
    assert!(backup.manifest().is_complete() && counts.eq(times.iter().map(Vec::len)));
    times
}

fn prune_before(location: &Location, before_ms: i64, execute: bool) -> Result<PruneReport> {
    let options = PruneOptions { before_ms, ignore_retention: true, execute, ..PruneOptions::default() };
    prune(location, &options, &RUNNING, &mut |_, _| {})
}

fn data_files(location: &Location) -> usize {
    location.0.list().unwrap().keys().filter(|name| name.ends_with(".records")).count()
}

/// With a cutoff of 50, the files are deleted, rewritten, rewritten and kept. Record 4 follows a newer one.
const FILES: [&[(i32, i64)]; 4] = [&[(0, 1), (1, 2)], &[(0, 3), (1, 60)], &[(1, 4), (0, 5), (0, 70)], &[(0, 80)]];

#[test]
fn pruning_removes_only_the_start_of_each_partition() {
    for kind in KINDS {
        let temp = tempfile::tempdir().unwrap();
        let location = kind(temp.path());
        add_files(&location, &FILES);
        fs::write(temp.path().join("notes.records"), "not ours").unwrap();
        let before = read(&location);
        let plan = prune_before(&location, 50, false).unwrap();
        assert_eq!((plan.topics[0].records, plan.deleted_files, plan.rewritten_files), (4, 1, 2));
        assert_eq!(read(&location), before);

        prune_before(&location, 50, true).unwrap();
        add_files(&location, &[&[(1, 90)]]);
        assert_eq!((read(&location), data_files(&location)), ([vec![70, 80], vec![60, 4, 90]], 5));
        prune_before(&location, 100, true).unwrap();
        add_files(&location, &[&[(1, 110)]]);
        assert_eq!((read(&location), data_files(&location)), ([vec![], vec![110]], 2));
    }
}

#[test]
fn a_directory_has_the_first_format_until_it_is_pruned() {
    let temp = tempfile::tempdir().unwrap();
    let location = Location::directory(temp.path());
    let has_format = |format: u8| {
        fs::read_to_string(temp.path().join("manifest.json")).unwrap().starts_with(&format!("{{\"format\": {format},"))
    };
    add_files(&location, &FILES);
    prune_before(&location, 0, true).unwrap();
    assert!(has_format(1) && temp.path().join("00000003.records").exists());
    prune_before(&location, 50, true).unwrap();
    assert!(has_format(2));
}

/// A place whose writer is killed after a number of changes.
#[derive(Debug)]
struct Killed(Location, AtomicIsize);

impl Killed {
    fn change(&self) -> Result<&dyn Place> {
        if self.1.fetch_sub(1, Ordering::Relaxed) > 0 {
            Ok(&*self.0.0)
        } else {
            Err(OpsError::Invalid("killed".into()))
        }
    }
}

impl fmt::Display for Killed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.0)
    }
}

impl Place for Killed {
    fn name_of(&self, file: &str) -> String {
        self.0.0.name_of(file)
    }
    fn prepare(&self) -> Result<()> {
        self.0.0.prepare()
    }
    fn list(&self) -> Result<Listing> {
        self.0.0.list()
    }
    fn read_manifest(&self) -> Result<Option<(Bytes, Option<Version>)>> {
        self.0.0.read_manifest()
    }
    fn open(&self, file: &str, bytes: u64) -> io::Result<Box<dyn Read>> {
        self.0.0.open(file, bytes)
    }
    fn lock(&self, stop: &AtomicBool) -> Result<Box<dyn Send>> {
        self.0.0.lock(stop)
    }
    fn save_manifest(&self, json: String, previous: Option<&Version>) -> Result<Option<Version>> {
        self.change()?.save_manifest(json, previous)
    }
    fn create(&self, file: &str) -> io::Result<Box<dyn NewFile>> {
        self.change().map_err(io::Error::other)?.create(file)
    }
    fn truncate(&self, file: &str, bytes: u64) -> Result<()> {
        self.change()?.truncate(file, bytes)
    }
    fn delete(&self, file: &str) -> Result<()> {
        self.change()?.delete(file)
    }
    fn has_expiring_locks(&self) -> bool {
        self.0.0.has_expiring_locks()
    }
    fn checkpoint_interval(&self) -> Duration {
        self.0.0.checkpoint_interval()
    }
}

#[test]
fn pruning_that_is_killed_at_any_step_leaves_an_intact_backup_and_can_be_repeated() {
    let pruned = [vec![70, 80], vec![60, 4]];
    for kind in KINDS {
        for changes in 0.. {
            let temp = tempfile::tempdir().unwrap();
            let location = kind(temp.path());
            add_files(&location, &FILES);
            let before = read(&location);
            let killed = Location(Arc::new(Killed(location.clone(), AtomicIsize::new(changes))));
            let has_finished = prune_before(&killed, 50, true).is_ok();
            for ((after, before), pruned) in read(&location).iter().zip(&before).zip(&pruned) {
                assert!(before.ends_with(after) && after.ends_with(pruned), "{changes}: {after:?}");
            }
            prune_before(&location, 50, true).unwrap();
            assert_eq!((read(&location), data_files(&location)), (pruned.clone(), 3), "{changes}");
            if has_finished {
                assert_eq!(changes, 8, "three commits, two new files and three deletions");
                break;
            }
        }
    }
}

#[test]
fn a_damaged_file_stops_pruning_before_any_change() {
    let temp = tempfile::tempdir().unwrap();
    let location = Location::directory(temp.path());
    let path = temp.path().join("00000002.records");
    add_files(&location, &FILES);
    let mut bytes = fs::read(&path).unwrap();
    bytes[40] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert!(prune_before(&location, 50, true).unwrap_err().to_string().contains("00000002.records: the frame at"));
    assert_eq!(data_files(&location), 4);
}

#[test]
fn a_reader_tells_a_pruned_file_from_a_lost_one() {
    for kind in KINDS {
        let temp = tempfile::tempdir().unwrap();
        let location = kind(temp.path());
        add_files(&location, &FILES);
        let error = |backup: &Backup| backup.verify(&mut |_, _| {}).unwrap_err().to_string();
        let outdated = Backup::open_at(&location).unwrap();
        prune_before(&location, 50, true).unwrap();
        assert!(error(&outdated).ends_with("00000000.records was pruned while the backup was being read"));
        assert!(outdated.was_pruned() && !Backup::open_unchecked(&location).unwrap().was_pruned());

        let current = Backup::open_at(&location).unwrap();
        let (lost, _) = current.manifest().named_files().last().unwrap();
        fs::remove_file(temp.path().join(&lost)).unwrap();
        assert!(error(&current).starts_with("cannot read") && error(&current).contains(&lost));
        assert!(Backup::open_at(&location).unwrap_err().to_string().ends_with(&format!("{lost}: the file is missing")));
    }
}

#[test]
fn a_restore_skips_only_the_damage_that_its_plan_has_found() {
    let temp = tempfile::tempdir().unwrap();
    let location = Location::directory(temp.path());
    add_files(&location, &FILES);
    let flip = |file: &str| {
        let mut bytes = fs::read(temp.path().join(file)).unwrap();
        bytes[40] ^= 1;
        fs::write(temp.path().join(file), bytes).unwrap();
    };
    let count = |reader: &mut RecordReader<'_>| {
        std::iter::from_fn(|| reader.next(&mut |_, _| {}).transpose()).try_fold(0, |sum, read| read.map(|_| sum + 1))
    };
    flip("00000001.records");
    let backup = Backup::open_at(&location).unwrap();
    let mut plan = RecordReader::skipping_damage(&backup);
    assert_eq!(count(&mut plan).unwrap(), 7);
    let damage = plan.finish();
    assert_eq!(count(&mut RecordReader::new(&backup, &damage.gaps)).unwrap(), 7);
    flip("00000002.records");
    let error = count(&mut RecordReader::new(&backup, &damage.gaps)).unwrap_err();
    assert!(error.to_string().contains("00000002.records: the frame at byte 16"), "{error}");
}

#[test]
fn a_live_writer_keeps_others_out_of_a_bucket() {
    let temp = tempfile::tempdir().unwrap();
    let held = begin(&bucket_with(temp.path(), Duration::from_millis(350)));
    let error = prune_before(&bucket_with(temp.path(), Duration::from_secs(20)), 50, true).unwrap_err();
    assert!(error.to_string().starts_with("another process is writing"), "{error}");
    drop(held);
    prune_before(&bucket(temp.path()), 50, true).unwrap();
}

#[test]
fn a_paused_writer_is_replaced_and_cannot_damage_the_backup_when_it_continues() {
    let temp = tempfile::tempdir().unwrap();
    // It does not renew its lease during this test.
    let (mut paused, mut outdated) = begin(&bucket(temp.path()));
    append(&mut paused, &mut outdated, &[(0, 1)]).unwrap();

    let location = bucket_with(temp.path(), Duration::from_millis(200));
    let (mut next, mut manifest) = begin(&location);
    let error = append(&mut paused, &mut outdated, &[(0, 2)]).unwrap_err();
    assert!(error.to_string().starts_with("another process has taken over"), "{error}");
    append(&mut next, &mut manifest, &[(0, 3)]).unwrap();
    outdated.files.clear();
    assert!(paused.commit(&mut outdated).is_err());
    drop((paused, next));
    assert_eq!((read(&location), data_files(&location)), ([vec![1, 3], vec![]], 3));
    add_files(&location, &[]);
    assert_eq!(data_files(&location), 2, "the next writer deletes the leftover");
}
