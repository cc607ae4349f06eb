use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;
use crate::store::{Location, locate_prefix};
use logbus_bucket::{Bucket, BucketErrorKind, BucketOptions};
use logbus_model::{BrokerId, LeaderEpoch, Offset, TimestampMs, Uuid, base64_encode};
use logbus_removal::DeleteCause;
use logbus_tiering::{RemotePartition, RemoteSegment, SegmentState};

/// Objects that Aiven's plug-in wrote from the files in `source`.
const FIXTURES: &str = "../../../tests/data/fixtures/aiven";
const STEM: &str = "my-orders-EREREREREREiIiIiIiIiIg/3/00000000000000000100-----------9ERERERERERA";
/// The custom metadata that the plug-in returned for the fixture `custom`.
const CUSTOM: &[u8] = b"\x03\x00\x02\xf6\x18\x01\x08\x08old/eu-\x02\x4f\x4f\
    my-orders-EREREREREREiIiIiIiIiIg/3/00000000000000000100-----------9ERERERERERA";
const OBJECTS: [ObjectKind; 3] = [ObjectKind::Log, ObjectKind::Indexes, ObjectKind::Manifest];

fn fixture(name: &str) -> PathBuf {
    Path::new(FIXTURES).join(name).canonicalize().unwrap()
}

fn source(extension: &str) -> Bytes {
    fs::read(fixture("source").join(format!("segment.{extension}"))).unwrap().into()
}

fn indexes() -> Indexes {
    Indexes {
        offset: source("index"),
        timestamp: source("timeindex"),
        producer_snapshot: source("snapshot"),
        leader_epochs: source("epochs"),
        transaction: Some(source("txnindex")),
    }
}

fn partition() -> RemotePartition {
    let topic_id = Uuid(0x1111_1111_1111_1111_2222_2222_2222_2222);
    RemotePartition { topic: "my-orders".into(), topic_id, partition: 3 }
}

fn segment() -> RemoteSegment {
    RemoteSegment {
        id: Uuid(0xfbef_befb_efbe_fbef_4444_4444_4444_4444),
        start: Offset(100),
        end: Offset(144),
        max_timestamp: TimestampMs(1_700_000_000_143),
        size: source("log").len() as u64,
        epochs: [(LeaderEpoch(2), Offset(100)), (LeaderEpoch(5), Offset(122))].into(),
        has_txn_index: true,
        custom: None,
        state: SegmentState::CopyStarted,
        broker: BrokerId(1),
        changed: TimestampMs(1_700_000_001_000),
    }
}

fn bucket(directory: &Path) -> Bucket {
    Bucket::open(&format!("file://{}", directory.display()).parse().unwrap(), &BucketOptions::default()).unwrap()
}

fn store(directory: &Path) -> SegmentStore {
    SegmentStore::new(bucket(directory), "")
}

/// Copies a fixture's objects, which have `prefix` before their keys.
fn copy_of(name: &str, prefix: &str) -> TempDir {
    let directory = TempDir::new().unwrap();
    for key in OBJECTS.map(|kind| kind.key(&format!("{prefix}{STEM}"))) {
        fs::create_dir_all(directory.path().join(&key).parent().unwrap()).unwrap();
        fs::copy(fixture(name).join(&key), directory.path().join(&key)).unwrap();
    }
    directory
}

fn file(directory: &Path, kind: ObjectKind) -> PathBuf {
    directory.join(kind.key(STEM))
}

fn manifest(directory: &Path) -> Value {
    serde_json::from_slice(&fs::read(file(directory, ObjectKind::Manifest)).unwrap()).unwrap()
}

async fn upload(
    store: &SegmentStore,
    segment: &RemoteSegment,
    log: Bytes,
    indexes: Indexes,
) -> Result<(), ObjectError> {
    let mut upload = store.upload(&partition(), segment);
    upload.write(log.slice(..log.len() / 3)).await?;
    upload.write(log.slice(log.len() / 3..)).await?;
    upload.finish(indexes).await
}

async fn keys(directory: &Path) -> Vec<String> {
    bucket(directory).list("").await.unwrap().into_iter().map(|object| object.key).collect()
}

async fn assert_equals_source(objects: &SegmentObjects) {
    let log = source("log");
    let edges = [0, 1, 1023, 1024, 1025, 2048, 5119, 5120, log.len() - 1, log.len()];
    for (start, end) in edges.into_iter().flat_map(|start| edges.map(|end| (start, end))).filter(|(a, b)| a <= b) {
        assert_eq!(objects.read(start as u64..end as u64).await.unwrap(), log[start..end], "{start}..{end}");
    }
    for kind in IndexKind::ALL {
        assert_eq!(Some(&objects.index(kind).await.unwrap()), indexes().get(kind), "{kind}");
    }
}

#[tokio::test]
async fn reads_plain_and_compressed_objects_of_the_plug_in() {
    for (name, chunk_size) in [("plain", None), ("compressed", Some(1024))] {
        let objects = store(&fixture(name)).open(&partition(), &segment()).await.unwrap();
        assert_eq!(objects.compressed_chunk_size(), chunk_size);
        assert_equals_source(&objects).await;
        assert!(matches!(objects.read(0..objects.size() + 1).await, Err(ObjectError::Damaged { .. })));
    }
}

#[tokio::test]
async fn writes_the_same_objects_as_the_plug_in_except_for_checksums_between_the_indexes() {
    let directory = TempDir::new().unwrap();
    upload(&store(directory.path()), &segment(), source("log"), indexes()).await.unwrap();
    let both = |kind| [directory.path(), &fixture("plain")].map(|root| fs::read(file(root, kind)).unwrap());
    let [ours, theirs] = both(ObjectKind::Log);
    assert_eq!(ours, theirs);
    let [ours, theirs] = both(ObjectKind::Indexes);
    let mut expected = manifest(&fixture("plain"));
    for (kind, shift) in IndexKind::ALL.into_iter().zip([0, 4, 4, 8, 12]) {
        let range = &mut expected["segmentIndexes"][kind.field()];
        let [position, size] = ["position", "size"].map(|field| range[field].as_u64().unwrap() as usize);
        assert_eq!(ours[position + shift..][..size], theirs[position..][..size], "{kind}");
        range["position"] = json!(position + shift);
    }
    // The fixture has chunks of 1 KiB.
    expected["chunkIndex"]["originalChunkSize"] = json!(4 << 20);
    expected["chunkIndex"]["transformedChunkSize"] = json!(4 << 20);
    expected["chunkIndex"]["finalTransformedChunkSize"] = json!(segment().size);
    assert_eq!(manifest(directory.path()), expected);
}

#[tokio::test]
async fn a_flipped_bit_in_an_index_that_nothing_else_verifies_is_an_error() {
    let directory = TempDir::new().unwrap();
    upload(&store(directory.path()), &segment(), source("log"), indexes()).await.unwrap();
    let objects = store(directory.path()).open(&partition(), &segment()).await.unwrap();
    assert_equals_source(&objects).await;
    let path = file(directory.path(), ObjectKind::Indexes);
    let intact = fs::read(&path).unwrap();
    for kind in [IndexKind::Timestamp, IndexKind::LeaderEpochs, IndexKind::Transaction] {
        let range = objects.manifest.index(kind);
        for position in range.start - 4..range.end {
            let mut bytes = intact.clone();
            bytes[position as usize] ^= 1;
            fs::write(&path, bytes).unwrap();
            let error = objects.index(kind).await.unwrap_err().to_string();
            assert!(error.contains(&format!(".indexes is damaged: its {kind} does not match")), "{error}");
        }
    }
}

#[tokio::test]
async fn the_last_chunk_is_never_empty_and_a_transaction_index_is_optional() {
    for (size, last_chunk) in [(0, 0), (4 << 20, 4 << 20), ((4 << 20) + 1, 1)] {
        let directory = TempDir::new().unwrap();
        let store = store(directory.path());
        let segment = RemoteSegment { size, has_txn_index: false, ..segment() };
        upload(&store, &segment, vec![7; size as usize].into(), Indexes::default()).await.unwrap();
        let written = manifest(directory.path());
        assert_eq!(written["chunkIndex"]["finalTransformedChunkSize"], last_chunk);
        assert_eq!(written["segmentIndexes"].get("transaction"), Some(&Value::Null));
        let objects = store.open(&partition(), &segment).await.unwrap();
        assert_eq!(objects.index(IndexKind::Transaction).await.unwrap(), Bytes::new());
    }
}

#[tokio::test]
async fn an_upload_that_contradicts_its_metadata_or_is_dropped_stores_nothing() {
    let directory = TempDir::new().unwrap();
    let store = store(directory.path());
    let short = upload(&store, &segment(), source("log").slice(1..), indexes()).await.unwrap_err();
    assert!(short.to_string().contains(".log is damaged: 5142 bytes were written"), "{short}");
    let without_aborts = RemoteSegment { has_txn_index: false, ..segment() };
    assert!(upload(&store, &without_aborts, source("log"), indexes()).await.is_err());
    store.upload(&partition(), &segment()).write(source("log")).await.unwrap();
    assert_eq!(keys(directory.path()).await, [""; 0]);
}

#[tokio::test]
async fn the_manifest_is_written_last_and_deleted_first() {
    // A directory in place of the indexes makes their upload and their deletion fail.
    let block = |directory: &Path| fs::create_dir_all(file(directory, ObjectKind::Indexes).join("x")).unwrap();
    let directory = TempDir::new().unwrap();
    block(directory.path());
    assert!(upload(&store(directory.path()), &segment(), source("log"), indexes()).await.is_err());
    assert_eq!(keys(directory.path()).await, [ObjectKind::Log.key(STEM)]);

    let directory = copy_of("plain", "");
    fs::remove_file(file(directory.path(), ObjectKind::Indexes)).unwrap();
    block(directory.path());
    assert!(store(directory.path()).delete(&partition(), &segment(), DeleteCause::Retention).await.is_err());
    assert_eq!(keys(directory.path()).await, [ObjectKind::Log.key(STEM)]);
}

#[tokio::test]
async fn deletions_can_be_repeated_and_spare_other_partitions() {
    let directory = TempDir::new().unwrap();
    let store = SegmentStore::new(bucket(directory.path()), "eu-");
    let other_segment = RemoteSegment { id: Uuid(9), ..segment() };
    let other_partition = RemotePartition { partition: 30, ..partition() };
    for (partition, segment) in [(partition(), segment()), (partition(), other_segment), (other_partition, segment())] {
        let mut upload = store.upload(&partition, &segment);
        upload.write(source("log")).await.unwrap();
        upload.finish(indexes()).await.unwrap();
    }
    for _ in 0..2 {
        store.delete(&partition(), &segment(), DeleteCause::Retention).await.unwrap();
        assert_eq!(keys(directory.path()).await.len(), 6);
    }
    for _ in 0..2 {
        store.delete_partition(&partition(), DeleteCause::TopicDeleted).await.unwrap();
        let left = keys(directory.path()).await;
        assert!(left.len() == 3 && left.iter().all(|key| key.starts_with("eu-my-orders-") && key.contains("/30/")));
    }
}

#[tokio::test]
async fn a_deletion_removes_what_a_killed_upload_left_in_a_directory() {
    let directory = TempDir::new().unwrap();
    let store = store(directory.path());
    let log = file(directory.path(), ObjectKind::Log);
    let files = || fs::read_dir(log.parent().unwrap()).unwrap().count();
    for segment in [segment(), RemoteSegment { id: Uuid(9), ..segment() }] {
        let staging = format!("{}#staging-0", store.url_of(&partition(), &segment).strip_prefix("file://").unwrap());
        fs::create_dir_all(log.parent().unwrap()).unwrap();
        fs::write(staging, "records").unwrap();
    }
    store.delete(&partition(), &segment(), DeleteCause::Abandoned).await.unwrap();
    assert_eq!(files(), 1);
}

#[tokio::test]
async fn a_check_and_a_listing_notice_each_missing_object() {
    for kind in [ObjectKind::Log, ObjectKind::Indexes, ObjectKind::Manifest] {
        let directory = copy_of("plain", "");
        let store = store(directory.path());
        store.check(&partition(), &segment()).await.unwrap();
        assert!(!store.list(&partition()).await.unwrap().lacks(&segment()));
        assert_eq!(
            store.list(&partition()).await.unwrap().segments().filter(|(name, _)| name.id == segment().id).count(),
            3
        );
        fs::remove_file(file(directory.path(), kind)).unwrap();
        assert!(store.check(&partition(), &segment()).await.unwrap_err().is_missing());
        assert!(store.list(&partition()).await.unwrap().lacks(&segment()));
    }
}

#[tokio::test]
async fn follows_the_location_in_custom_metadata() {
    let segment = RemoteSegment { custom: Some(Bytes::from_static(CUSTOM)), ..segment() };
    let directory = copy_of("custom", "old/eu-");
    // The cluster has kept its prefix, or has dropped it.
    for store in [SegmentStore::new(bucket(&directory.path().join("old")), "eu-"), store(directory.path())] {
        assert!(store.url_of(&partition(), &segment).ends_with(&format!("/old/eu-{STEM}.log")));
        assert_equals_source(&store.open(&partition(), &segment).await.unwrap()).await;
    }
    store(directory.path()).delete(&partition(), &segment, DeleteCause::Retention).await.unwrap();
    assert_eq!(keys(directory.path()).await, [""; 0]);
}

#[test]
fn a_custom_prefix_starts_at_the_root_of_the_bucket() {
    let inside = |key: &str| Location::Inside(key.to_owned());
    assert_eq!(locate_prefix("s3://b/", "old/eu-", "t"), inside("old/eu-t"));
    assert_eq!(locate_prefix("s3://b/old/", "old/eu-", "t"), inside("eu-t"));
    assert_eq!(locate_prefix("s3://b/new/old", "old/", "t"), Location::Outside("old/t".to_owned()));
    assert_eq!(locate_prefix("s3://b/old", "older/", "t"), Location::Outside("older/t".to_owned()));
    assert_eq!(locate_prefix("file:///data/a/b", "a/b/", "t"), inside("t"));
}

#[tokio::test]
async fn custom_metadata_cannot_name_other_objects() {
    let mut other_segment = CUSTOM.to_vec();
    other_segment[CUSTOM.len() - 2] = b'X';
    let cases: [&[u8]; 4] = [&other_segment, b"\x01\x01\x04\x04../", &CUSTOM[..20], b"\x00 of another plug-in"];
    for custom in cases {
        let segment = RemoteSegment { custom: Some(Bytes::copy_from_slice(custom)), ..segment() };
        let error = store(&fixture("plain")).open(&partition(), &segment).await.unwrap_err().to_string();
        assert!(error.contains(STEM) && error.contains("custom metadata"), "{error}");
    }
}

#[tokio::test]
async fn an_encrypted_segment_is_refused_without_printing_its_key() {
    let error = store(&fixture("encrypted")).open(&partition(), &segment()).await.unwrap_err();
    let expected = ".rsm-manifest is not supported: the segment is encrypted (encryption.enabled), and logbus cannot \
                    decrypt segments";
    assert!(error.to_string().ends_with(expected), "{error}");
}

#[tokio::test]
async fn an_invalid_manifest_is_an_error_that_names_it() {
    let sizes = |list: &[u8]| json!(base64_encode(&zstd::bulk::compress(list, 0).unwrap()));
    let chunks = "/chunkIndex/transformedChunks";
    let cases = [
        ("plain", "/version", json!("2"), "version \"2\""),
        ("plain", "/compression", json!(true), "fixed, but compression is true"),
        ("plain", "/chunkIndex/type", json!("sparse"), "unknown type"),
        ("plain", "/chunkIndex/originalChunkSize", json!(0), "is 0"),
        ("plain", "/chunkIndex/originalFileSize", json!(-1), "originalFileSize is not a number"),
        ("plain", "/chunkIndex/originalFileSize", json!(5143 + 1024), "describes 6167 bytes"),
        ("plain", "/chunkIndex/transformedChunkSize", json!(1052), "sizes differ"),
        ("plain", "/segmentIndexes/offset", Value::Null, "segmentIndexes.offset.position"),
        ("plain", "/segmentIndexes/offset/size", json!(17), "timestamp overlaps"),
        ("plain", "/segmentIndexes/transaction/size", json!(i32::MAX), "the limit is"),
        ("plain", "/segmentIndexes/transaction/position", json!(u64::MAX), "is not a number"),
        ("plain", "/remoteLogSegmentMetadata/startOffset", json!(99), "another segment"),
        ("plain", "/remoteLogSegmentMetadata/endOffset", json!(144), "ends before offset 145"),
        ("plain", "/remoteLogSegmentMetadata/endOffset", json!(i64::MAX), "incomplete or invalid"),
        ("compressed", "/chunkIndex/originalFileSize", json!(i32::MAX), "compressed chunks; the limit"),
        ("plain", "/segmentIndexes/timestamp/size", json!(1), "producerSnapshot does not follow the previous index"),
        ("compressed", chunks, json!("?"), "not a list of 6 sizes"),
        ("compressed", chunks, sizes(&[0; 1 << 20]), "not a list of 6 sizes"),
        ("compressed", chunks, sizes(b"\0\0\0\x06\0\0\0\x01\x09"), "not a list of 6 sizes"),
        ("compressed", chunks, sizes(b"\0\0\0\x06\x7f\0\0\0\x01\0\0\0\0\0\0\0\0\x01"), "cannot be compressed to"),
    ];
    for (name, pointer, value, reason) in cases {
        let directory = copy_of(name, "");
        let mut json = manifest(directory.path());
        *json.pointer_mut(pointer).unwrap() = value;
        fs::write(file(directory.path(), ObjectKind::Manifest), json.to_string()).unwrap();
        let error = store(directory.path()).open(&partition(), &segment()).await.unwrap_err().to_string();
        assert!(error.contains(&ObjectKind::Manifest.key(STEM)) && error.contains(reason), "{pointer}: {error}");
    }
}

#[tokio::test]
async fn a_missing_short_or_garbled_object_is_an_error_that_names_it() {
    async fn read_all(directory: &Path) -> Result<(), ObjectError> {
        let objects = store(directory).open(&partition(), &segment()).await?;
        objects.read(0..objects.size()).await?;
        objects.index(IndexKind::Transaction).await.map(drop)
    }
    for (name, kind) in ["plain", "compressed"].into_iter().flat_map(|name| OBJECTS.map(|kind| (name, kind))) {
        let directory = copy_of(name, "");
        let path = file(directory.path(), kind);
        let bytes = fs::read(&path).unwrap();
        fs::write(&path, &bytes[..bytes.len() - 1]).unwrap();
        let short = read_all(directory.path()).await.unwrap_err();
        assert!(short.to_string().contains(&kind.key(STEM)), "{short}");
        fs::remove_file(&path).unwrap();
        let Err(ObjectError::Bucket(missing)) = read_all(directory.path()).await else { panic!("{name} {kind:?}") };
        assert!(matches!(missing.kind(), BucketErrorKind::NotFound) && missing.to_string().contains(&kind.key(STEM)));
    }
    // The first chunk becomes a frame of the same length that expands to far more than a chunk.
    let directory = copy_of("compressed", "");
    let mut bytes = fs::read(file(directory.path(), ObjectKind::Log)).unwrap();
    let first = zstd::zstd_safe::find_frame_compressed_size(&bytes).unwrap();
    let mut frame = zstd::bulk::compress(&[0; 1 << 20], 0).unwrap();
    let padding = first - frame.len() - 8;
    frame.extend([0x184d_2a50, padding as u32].map(u32::to_le_bytes).concat());
    bytes[..frame.len()].copy_from_slice(&frame);
    fs::write(file(directory.path(), ObjectKind::Log), bytes).unwrap();
    let error = read_all(directory.path()).await.unwrap_err().to_string();
    assert!(error.ends_with(".log is damaged: the chunk at position 0 is not a zstd frame of 1024 bytes"), "{error}");
}

#[tokio::test]
async fn a_listing_takes_the_topic_from_the_manifest_and_checks_the_sizes() {
    let directory = copy_of("custom", "old/eu-");
    fs::write(directory.path().join("old/server.log"), "not a segment").unwrap();
    let list = async || list_segments(&bucket(directory.path())).await.unwrap();
    let listed = list().await;
    assert!(matches!(&listed[..], [ListedSegment { state: ListedState::Complete(_), .. }]), "{listed:?}");
    assert_eq!(listed[0].name, SegmentName { partition: partition(), start: Offset(100), id: segment().id });

    let path = |kind: ObjectKind| directory.path().join(kind.key(&format!("old/eu-{STEM}")));
    fs::write(path(ObjectKind::Indexes), [0; 150]).unwrap();
    let ListedState::Unreadable(error) = &list().await[0].state else { panic!("the size is wrong") };
    assert!(error.to_string().ends_with(".indexes is damaged: it has 150 bytes, but its manifest describes 149"));
    fs::remove_file(path(ObjectKind::Manifest)).unwrap();
    assert!(matches!(list().await[0].state, ListedState::NoManifest));
}
