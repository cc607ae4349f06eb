//! Flips one bit in one file of the metadata log. The voter must either keep all its entries or refuse to start with a
//! clear error. A voter that starts without entries that it acknowledged could make the quorum lose them.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader as _, RaftLogStorage as _};

use super::store::LogStore;
use super::types::{Entry, Value, Vote, log_id, membership_of};
use super::{QuorumSettings, Voter};
use crate::runtime::cluster::quorum::MetadataDisk;
use logbus_log::storage::METADATA_DIR;
use logbus_model::{BrokerId, LeaderEpoch, Offset, Uuid};

const FLIPS: u64 = 400;

fn settings(dir: &Path) -> QuorumSettings {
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

/// Opens the log and returns the voter's entries and vote.
async fn open_and_read(dir: &Path) -> Result<(Vec<Entry>, Option<Vote>), String> {
    let voter = Voter { id: BrokerId(1), directory_id: Uuid(1_000), endpoints: Vec::new() };
    let (mut store, closer) = LogStore::open(&settings(dir), &MetadataDisk::default(), membership_of(&[voter]))
        .map_err(|error| error.to_string())?;
    let mut reader = store.get_log_reader().await;
    let entries = reader.try_get_log_entries(..).await.map_err(|error| error.to_string())?;
    let vote = reader.read_vote().await.unwrap();
    closer.close().await;
    Ok((entries, vote))
}

#[tokio::test]
async fn a_flipped_bit_loses_no_entries_before_the_last_batch() {
    const LAST_COMMAND: usize = 5;
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join(METADATA_DIR);
    let voter = Voter { id: BrokerId(1), directory_id: Uuid(1_000), endpoints: Vec::new() };
    let (mut store, closer) =
        LogStore::open(&settings(home.path()), &MetadataDisk::default(), membership_of(&[voter])).unwrap();
    let mut written = Vec::new();
    for command in 0..60 {
        let epoch = LeaderEpoch(1 + command / 20);
        if command % 20 == 0 {
            store.save_vote(&Vote::new_committed(epoch.get(), 1)).await.unwrap();
        }
        let entries: Vec<Entry> = (0..LAST_COMMAND as i64)
            .map(|n| Entry {
                log_id: log_id(epoch, Offset(written.len() as i64 + n)),
                payload: EntryPayload::Normal(Value {
                    timestamp: n,
                    bytes: vec![command as u8 + 1; 30],
                    is_kraft_version: false,
                }),
            })
            .collect();
        written.extend(entries.iter().cloned());
        store.append(entries, IOFlushed::noop()).await.unwrap();
    }
    let vote = store.get_log_reader().await.read_vote().await.unwrap();
    closer.close().await;
    let original: BTreeMap<String, Vec<u8>> = fs::read_dir(&dir)
        .unwrap()
        .map(|entry| entry.unwrap())
        .map(|entry| (entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap()))
        .filter(|(_, bytes)| !bytes.is_empty())
        .collect();
    assert!(original.contains_key("quorum-state") && original.len() >= 3, "{:?}", original.keys());

    let mut refused = 0;
    let mut whole = 0;
    let mut shorter = 0;
    let mut rng_state = 0x9e37_79b9_7f4a_7c15u64;
    let mut random_below = |below: usize| {
        rng_state = rng_state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (rng_state >> 33) as usize % below
    };
    for _ in 0..FLIPS {
        let (name, bytes) = original.iter().nth(random_below(original.len())).unwrap();
        let byte = random_below(bytes.len());
        let bit = random_below(8);
        let case = format!("bit {bit} of byte {byte} of {} in {name}", bytes.len());
        fs::remove_dir_all(&dir).unwrap();
        fs::create_dir(&dir).unwrap();
        for (name, bytes) in &original {
            fs::write(dir.join(name), bytes).unwrap();
        }
        let mut damaged = bytes.clone();
        damaged[byte] ^= 1 << bit;
        fs::write(dir.join(name), damaged).unwrap();
        match open_and_read(home.path()).await {
            Err(reason) => {
                assert!(reason.contains(name.as_str()), "{case}: {reason}");
                refused += 1;
            }
            Ok((entries, found)) => {
                let same = |(read, wrote): (&Entry, &Entry)| {
                    (read.log_id.index, &read.payload) == (wrote.log_id.index, &wrote.payload)
                };
                let other = entries.iter().zip(&written).find(|pair| !same(*pair));
                assert!(other.is_none(), "{case}: entries differ from those written: {other:?}");
                // The term is not covered by a checksum, so at most one batch may have a changed term.
                let other = |(read, wrote): &(&Entry, &Entry)| read.log_id != wrote.log_id;
                let others = entries.iter().zip(&written).filter(other).count();
                assert!(others <= LAST_COMMAND, "{case}: {others} entries have a different term");
                assert!(entries.len() + LAST_COMMAND >= written.len(), "{case}: only {} entries", entries.len());
                // The vote has no checksum. A later term is harmless, and an earlier term is detected.
                assert!(name == "quorum-state" || found == vote, "{case}: {found:?}");
                let term = |vote: Option<Vote>| vote.map(|vote| vote.leader_id.term);
                assert!(term(found) >= term(vote), "{case}: {found:?}");
                if entries.len() == written.len() { whole += 1 } else { shorter += 1 }
            }
        }
    }
    assert!(refused > 0 && whole > 0 && shorter * 10 < FLIPS, "{refused} refused, {whole} whole, {shorter} shorter");
}
