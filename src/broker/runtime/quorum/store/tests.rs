use futures_util::TryStreamExt as _;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};

use super::*;
use crate::runtime::quorum::types::{Value, membership_of};
use crate::runtime::quorum::{QuorumSettings, Voter};
use logbus_model::{BrokerId, Uuid};

fn settings(dir: &std::path::Path) -> QuorumSettings {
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
    LogStore::open(&settings(dir), membership_of(&[voter])).unwrap()
}

fn entries(epoch: i32, offsets: std::ops::Range<i64>) -> Vec<Entry> {
    let one = |offset: i64| Entry {
        log_id: log_id(LeaderEpoch(epoch), Offset(offset)),
        payload: EntryPayload::Normal(Value { timestamp: 77, bytes: vec![offset as u8; 20], is_kraft_version: false }),
    };
    offsets.map(one).collect()
}

async fn read(store: &mut LogStore) -> Vec<Entry> {
    store.get_log_reader().await.try_get_log_entries(..).await.unwrap()
}

#[tokio::test]
async fn a_cut_through_a_batch_keeps_its_first_part_on_disk() {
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
    let written = entries(1, 0..2 * TAIL as i64 + 300);
    for command in written.chunks(100) {
        store.append(command.to_vec(), IOFlushed::noop()).await.unwrap();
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
    let written = entries(1, 0..3 * TAIL as i64);
    for command in written.chunks(2 * TAIL) {
        store.append(command.to_vec(), IOFlushed::noop()).await.unwrap();
        assert_eq!(store.shared.inner.lock().tail.len(), TAIL);
    }
    for (from, to) in [(0, 3 * TAIL), (5, 2 * TAIL + 9), (TAIL, TAIL + 1), (3 * TAIL - 2, 3 * TAIL)] {
        let mut reader = store.get_log_reader().await;
        let streamed = reader.entries_stream(from as u64..to as u64).await;
        let streamed: Vec<Entry> = std::pin::pin!(streamed).try_collect().await.unwrap();
        assert!(streamed == written[from..to], "{from}..{to}: {} entries", streamed.len());
    }
    closer.close().await;
}

#[tokio::test]
async fn what_was_purged_is_not_given_out() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, closer) = open(dir.path());
    store.append(entries(1, 0..10), IOFlushed::noop()).await.unwrap();
    store.purge(log_id(LeaderEpoch(1), Offset(3))).await.unwrap();
    assert_eq!(read(&mut store).await, entries(1, 4..10));
    closer.close().await;
}

#[tokio::test]
async fn what_is_found_at_the_start_is_on_disk_before_the_engine_counts_on_it() {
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
