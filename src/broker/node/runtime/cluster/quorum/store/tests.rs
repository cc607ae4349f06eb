use futures_util::TryStreamExt as _;
use openraft::storage::{IOFlushed, RaftLogReader as _, RaftLogStorage as _};

use super::*;
use crate::runtime::cluster::quorum::types::{Value, Vote, membership_of};
use crate::runtime::cluster::quorum::{QuorumSettings, Voter};
use logbus_model::{BrokerId, Uuid};

pub(super) fn settings(dir: &std::path::Path) -> QuorumSettings {
    QuorumSettings {
        cluster_id: "cluster".to_owned(),
        node_id: BrokerId(1),
        directory_id: Uuid(1_000),
        metadata_dir: dir.to_owned(),
        static_voters: Vec::new(),
        segment_bytes: 1 << 20,
        snapshot_after_bytes: 1 << 20,
        snapshot_after_ms: 0,
        election_timeout_ms: 1_000,
        fetch_timeout_ms: 2_000,
    }
}

fn open(dir: &std::path::Path) -> (LogStore, Closer) {
    let voter = Voter { id: BrokerId(1), directory_id: Uuid(1_000), endpoints: Vec::new() };
    LogStore::open(&settings(dir), &MetadataDisk::default(), membership_of(&[voter])).unwrap()
}

fn entries(epoch: i32, offsets: std::ops::Range<i64>) -> Vec<Entry> {
    let one = |offset: i64| Entry {
        log_id: log_id(LeaderEpoch(epoch), Offset(offset)),
        payload: EntryPayload::Normal(Value { timestamp: 77, bytes: vec![offset as u8; 20], is_kraft_version: false }),
    };
    offsets.map(one).collect()
}

pub(super) async fn append_synced(store: &mut LogStore, entries: Vec<Entry>) -> io::Result<()> {
    use openraft::type_config::TypeConfigExt as _;
    let (done, synced) = crate::runtime::cluster::quorum::types::Types::oneshot();
    store.append(entries, IOFlushed::signal(done)).await?;
    synced.await.unwrap()
}

async fn read(store: &mut LogStore) -> Vec<Entry> {
    store.get_log_reader().await.try_get_log_entries(..).await.unwrap()
}

#[tokio::test]
async fn truncating_inside_a_batch_keeps_its_first_records() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    store.append(entries(1, 0..10), IOFlushed::noop()).await.unwrap();
    store.truncate_after(Some(log_id(LeaderEpoch(1), Offset(6)))).await.unwrap();
    store.append(entries(2, 7..9), IOFlushed::noop()).await.unwrap();
    let expected: Vec<Entry> = entries(1, 0..7).into_iter().chain(entries(2, 7..9)).collect();
    assert_eq!(read(&mut store).await, expected);
    closer.close().await;

    let (mut store, closer) = open(dir.path());
    assert_eq!(read(&mut store).await, expected);
    let state = store.get_log_state().await.unwrap();
    assert_eq!(state.last_log_id, Some(log_id(LeaderEpoch(2), Offset(8))));
    let mut reader = store.get_log_reader().await;
    let range = log_id(LeaderEpoch(1), Offset(0))..=log_id(LeaderEpoch(2), Offset(8));
    let keys = reader.get_key_log_ids(range).await.unwrap();
    assert_eq!(keys, [log_id(LeaderEpoch(1), Offset(6)), log_id(LeaderEpoch(2), Offset(8))]);
    let range = log_id(LeaderEpoch(1), Offset(3))..=log_id(LeaderEpoch(1), Offset(6));
    assert_eq!(reader.get_key_log_ids(range).await.unwrap(), [log_id(LeaderEpoch(1), Offset(6))]);
    closer.close().await;
}

#[tokio::test]
async fn a_range_may_begin_and_end_inside_batches() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    let written = entries(1, 0..2 * MAX_TAIL_ENTRIES as i64 + 300);
    for command in written.chunks(100) {
        append_synced(&mut store, command.to_vec()).await.unwrap();
    }
    let mut reader = store.get_log_reader().await;
    for from in (0..1_000).rev().step_by(64) {
        for len in [1, 64, 200, 250] {
            let read = reader.try_get_log_entries(from as u64..(from + len) as u64).await.unwrap();
            assert!(read == written[from..from + len], "{from}, {len}: {} entries", read.len());
        }
    }
    closer.close().await;
}

#[tokio::test]
async fn entries_are_streamed_whole_and_in_order_from_disk_and_from_memory() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    let written = entries(1, 0..3 * MAX_TAIL_ENTRIES as i64);
    for command in written.chunks(2 * MAX_TAIL_ENTRIES) {
        append_synced(&mut store, command.to_vec()).await.unwrap();
        assert_eq!(store.shared.tail.lock().entries.len(), MAX_TAIL_ENTRIES);
    }
    for (from, to) in [
        (0, 3 * MAX_TAIL_ENTRIES),
        (5, 2 * MAX_TAIL_ENTRIES + 9),
        (MAX_TAIL_ENTRIES, MAX_TAIL_ENTRIES + 1),
        (3 * MAX_TAIL_ENTRIES - 2, 3 * MAX_TAIL_ENTRIES),
    ] {
        let mut reader = store.get_log_reader().await;
        let streamed = reader.entries_stream(from as u64..to as u64).await;
        let streamed: Vec<Entry> = std::pin::pin!(streamed).try_collect().await.unwrap();
        assert!(streamed == written[from..to], "{from}..{to}: {} entries", streamed.len());
    }
    closer.close().await;
}

#[tokio::test]
async fn purged_entries_are_not_returned() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    store.append(entries(1, 0..10), IOFlushed::noop()).await.unwrap();
    store.purge(log_id(LeaderEpoch(1), Offset(3))).await.unwrap();
    assert_eq!(read(&mut store).await, entries(1, 4..10));
    closer.close().await;
}

#[tokio::test]
async fn existing_entries_are_synced_on_open() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    store.append(entries(1, 0..3), IOFlushed::noop()).await.unwrap();
    closer.close().await;
    let (store, closer) = open(dir.path());
    let to_sync = store.shared.inner.lock().log.flush_ticket().unwrap();
    assert!(to_sync.is_none(), "{to_sync:?}");
    closer.close().await;
}

#[tokio::test]
async fn a_vote_is_saved_after_the_entries_before_it() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    store.append(entries(1, 0..3), IOFlushed::noop()).await.unwrap();
    store.save_vote(&Vote::new(2, 1)).await.unwrap();
    assert_eq!(store.get_log_reader().await.read_vote().await.unwrap(), Some(Vote::new(2, 1)));
    closer.close().await;
    let (mut store, closer) = open(dir.path());
    assert_eq!(store.get_log_reader().await.read_vote().await.unwrap(), Some(Vote::new(2, 1)));
    closer.close().await;
}

#[tokio::test]
async fn a_crash_at_any_step_of_a_truncation_keeps_the_entries_before_it() {
    for steps in 1..=3 {
        let dir = tempfile::tempdir().unwrap();
        let (mut store, closer) = open(dir.path());
        append_synced(&mut store, entries(1, 0..3)).await.unwrap();
        append_synced(&mut store, entries(1, 3..10)).await.unwrap();
        {
            let log = &mut store.shared.inner.lock().log;
            let boundary = truncation::prepare(log, Offset(7)).unwrap();
            if steps >= 2 {
                log.truncate_to(boundary, TimestampMs::now()).unwrap();
            }
            if steps >= 3 {
                let batch =
                    to_batches(&entries(1, 3..7), 1, &Membership::default(), TimestampMs::NONE).unwrap().concat();
                let header = logbus_wire::batch::BatchHeader::parse(&batch).unwrap();
                log.append_as_follower(&[logbus_log::BatchToAppend { header, bytes: &batch }], TimestampMs::now())
                    .unwrap();
            }
        }
        closer.close().await;
        let (mut store, closer) = open(dir.path());
        assert_eq!(read(&mut store).await, entries(1, 0..if steps == 1 { 10 } else { 7 }), "after {steps} steps");
        assert!(!store.shared.dir.join("logbus-truncation-redo").exists());
        closer.close().await;
    }
}

#[tokio::test]
async fn a_truncation_is_durable_when_it_returns() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    append_synced(&mut store, entries(1, 0..10)).await.unwrap();
    // The batch begins before the log start offset.
    store.purge(log_id(LeaderEpoch(1), Offset(3))).await.unwrap();
    store.truncate_after(Some(log_id(LeaderEpoch(1), Offset(6)))).await.unwrap();
    assert_eq!(store.shared.inner.lock().log.recovery_point(), Offset(7));
    assert_eq!(store.shared.inner.lock().read_log(Offset(4), Offset(7), usize::MAX).unwrap(), entries(1, 4..7));
    assert!(store.snapshot_splits_batch().unwrap());
    closer.close().await;
}

#[test]
fn appends_reads_and_observer_fetches_do_not_wait_for_a_blocked_disk() {
    let dir = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let (mut store, closer) = open(dir.path());
    let shared = store.shared();
    let blocked = shared.inner.lock();
    runtime.block_on(async {
        store.append(entries(1, 0..10), IOFlushed::noop()).await.unwrap();
        store.purge(log_id(LeaderEpoch(1), Offset(1))).await.unwrap();
        assert_eq!(read(&mut store).await, entries(1, 2..10));
    });
    let fetch = |last_epoch| {
        let last_epoch = LeaderEpoch(last_epoch);
        let fetch =
            FollowerFetch { id: BrokerId(4), directory_id: Uuid(4), from: Offset(5), last_epoch, most: 1 << 20 };
        match shared.read_committed(&fetch, Offset(8)).unwrap() {
            MetadataFetchResult::Batches { bytes, high_watermark, .. } => (bytes.to_vec(), high_watermark),
            other => panic!("{other:?}"),
        }
    };
    let expected = to_batches(&entries(1, 5..8), 1, &Membership::default(), TimestampMs::NONE).unwrap().concat();
    assert_eq!(fetch(1), (expected, Offset(8)));
    assert_eq!(fetch(0), (Vec::new(), Offset::ZERO), "a follower that may have diverged gets nothing");
    drop(blocked);
    runtime.block_on(closer.close());
}

#[tokio::test]
async fn a_purge_keeps_the_epochs_of_all_records_in_the_segments() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    append_synced(&mut store, [entries(1, 0..3), entries(2, 3..9)].concat()).await.unwrap();
    store.purge(log_id(LeaderEpoch(2), Offset(5))).await.unwrap();
    closer.close().await;
    let stored = std::fs::read_to_string(store.shared.dir.join("leader-epoch-checkpoint")).unwrap();
    assert_eq!(stored, "0\n2\n1 0\n2 3\n");
}
