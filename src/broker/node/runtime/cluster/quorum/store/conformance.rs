//! Runs openraft's storage test suite on the log store and the state machine.
//!
//! The suite needs terms and node ids that convert from `u64`, while Kafka's are `i32`. These wrappers only convert types.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io;
use std::ops::{RangeBounds, RangeInclusive};

use futures_util::{Stream, StreamExt as _};
use openraft::impls::leader_id_std::LeaderId;
use openraft::storage::{
    EntryResponder, IOFlushed, LogState, RaftLogReader, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine,
};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::vote::RaftLeaderId as _;
use openraft::{EntryPayload, OptionalSend, StorageError};
use tempfile::TempDir;

use super::tests::{append_synced, settings};
use super::{LogStore, Reader};
use crate::runtime::cluster::quorum::MetadataDisk;
use crate::runtime::cluster::quorum::machine::{CheckpointFile, SnapshotBuilder, StateMachine};
use crate::runtime::cluster::quorum::types::{
    Entry, LogId, Membership, SnapshotMeta, StoredMembership, Types, Value, Vote, Voter, log_id, membership_of,
};
use logbus_model::{BrokerId, LeaderEpoch, Offset, Uuid};

openraft::declare_raft_types!(
    Wide: D = Value, R = (), NodeId = u64, Node = (), Term = u64, LeaderId = LeaderId<Self::Term, Self::NodeId>,
);

fn narrow_id(id: &LogIdOf<Wide>) -> LogId {
    log_id(LeaderEpoch(id.leader_id.term as i32), Offset(id.index as i64))
}

fn wide_id(id: LogId) -> LogIdOf<Wide> {
    LogIdOf::<Wide>::new(LeaderId { term: id.leader_id.term as u64, voted_for: 0_u64 }.to_committed(), id.index)
}

fn narrow_members(members: &openraft::Membership<u64, ()>) -> Membership {
    let voter = |id: u64| Voter { id: BrokerId(id as i32), directory_id: Uuid(1_000), endpoints: Vec::new() };
    membership_of(&members.voter_ids().map(voter).collect::<Vec<_>>())
}

fn wide_members(members: &Membership) -> openraft::Membership<u64, ()> {
    let ids: BTreeSet<u64> = members.voter_ids().map(|id| id as u64).collect();
    if ids.is_empty() {
        return openraft::Membership::default();
    }
    ids.into_iter().map(|id| (id, ())).collect::<BTreeMap<_, _>>().into()
}

fn wide_stored(stored: &StoredMembership) -> StoredMembershipOf<Wide> {
    StoredMembershipOf::<Wide>::new(stored.log_id().map(wide_id), wide_members(stored.membership()))
}

fn narrow_entry(entry: EntryOf<Wide>) -> Entry {
    let payload = match entry.payload {
        EntryPayload::Blank => EntryPayload::Blank,
        EntryPayload::Normal(value) => EntryPayload::Normal(value),
        EntryPayload::Membership(members) => EntryPayload::Membership(narrow_members(&members)),
    };
    Entry { log_id: narrow_id(&entry.log_id), payload }
}

fn wide_entry(entry: Entry) -> EntryOf<Wide> {
    let payload = match entry.payload {
        EntryPayload::Blank => EntryPayload::Blank,
        EntryPayload::Normal(value) => EntryPayload::Normal(value),
        EntryPayload::Membership(members) => EntryPayload::Membership(wide_members(&members)),
    };
    EntryOf::<Wide> { log_id: wide_id(entry.log_id), payload }
}

fn wide_snapshot(ours: SnapshotOf<Types, CheckpointFile>) -> SnapshotOf<Wide, CheckpointFile> {
    let last_log_id = ours.meta.last_log_id.map(wide_id);
    let last_membership = wide_stored(&ours.meta.last_membership);
    SnapshotOf::<Wide, CheckpointFile> {
        meta: SnapshotMetaOf::<Wide> { last_log_id, last_membership },
        snapshot: ours.snapshot,
    }
}

struct Widened<T>(T);

impl RaftLogReader<Wide> for Widened<Reader> {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<EntryOf<Wide>>> {
        Ok(self.0.try_get_log_entries(range).await?.into_iter().map(wide_entry).collect())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<EntryOf<Wide>>> {
        Ok(self.0.limited_get_log_entries(start, end).await?.into_iter().map(wide_entry).collect())
    }

    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<EntryOf<Wide>>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.0.entries_stream(range).await.map(|entry| entry.map(wide_entry))
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Wide>>> {
        Ok(self.0.read_vote().await?.map(|vote| VoteOf::<Wide> {
            leader_id: LeaderId { term: vote.leader_id.term as u64, voted_for: vote.leader_id.voted_for as u64 },
            committed: vote.committed,
        }))
    }

    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogIdOf<Wide>>) -> io::Result<Vec<LogIdOf<Wide>>> {
        let ids = self.0.get_key_log_ids(narrow_id(range.start())..=narrow_id(range.end())).await?;
        Ok(ids.into_iter().map(wide_id).collect())
    }
}

impl RaftLogStorage<Wide> for Widened<LogStore> {
    type LogReader = Widened<Reader>;

    async fn get_log_state(&mut self) -> io::Result<LogState<Wide>> {
        let LogState { last_purged_log_id, last_log_id } = self.0.get_log_state().await?;
        Ok(LogState { last_purged_log_id: last_purged_log_id.map(wide_id), last_log_id: last_log_id.map(wide_id) })
    }

    async fn get_log_reader(&mut self) -> Widened<Reader> {
        Widened(self.0.get_log_reader().await)
    }

    async fn save_vote(&mut self, vote: &VoteOf<Wide>) -> io::Result<()> {
        let leader_id = LeaderId { term: vote.leader_id.term as i32, voted_for: vote.leader_id.voted_for as i32 };
        self.0.save_vote(&Vote { leader_id, committed: vote.committed }).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Wide>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Wide>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().map(narrow_entry).collect();
        callback.io_completed(append_synced(&mut self.0, entries).await);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Wide>>) -> io::Result<()> {
        self.0.truncate_after(last.as_ref().map(narrow_id)).await
    }

    async fn purge(&mut self, id: LogIdOf<Wide>) -> io::Result<()> {
        self.0.purge(narrow_id(&id)).await
    }
}

/// `None` while nothing is applied: the suite purges the log of an empty state machine, which a running node never does,
/// and a checkpoint file needs an offset.
impl RaftSnapshotBuilder<Wide> for Widened<Option<SnapshotBuilder>> {
    type SnapshotData = CheckpointFile;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Wide, CheckpointFile>> {
        Ok(wide_snapshot(match &mut self.0 {
            Some(builder) => builder.build_snapshot().await?,
            None => SnapshotOf::<Types, CheckpointFile> {
                meta: SnapshotMeta::default(),
                snapshot: CheckpointFile { path: std::path::PathBuf::new() },
            },
        }))
    }
}

impl RaftStateMachine<Wide> for Widened<StateMachine> {
    type SnapshotData = CheckpointFile;
    type SnapshotBuilder = Widened<Option<SnapshotBuilder>>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Wide>>, StoredMembershipOf<Wide>)> {
        let (applied, members) = self.0.applied_state().await?;
        Ok((applied.map(wide_id), wide_stored(&members)))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<Wide>>> + Unpin + OptionalSend,
    {
        self.0.apply(entries.map(|next| next.map(|(entry, _)| (narrow_entry(entry), None)))).await
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        let is_empty = self.0.image().offset() < Offset::ZERO;
        Widened(if is_empty { None } else { Some(self.0.get_snapshot_builder().await) })
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Wide>, snapshot: CheckpointFile) -> io::Result<()> {
        let stored = &meta.last_membership;
        let last_membership =
            StoredMembership::new(stored.log_id().as_ref().map(narrow_id), narrow_members(stored.membership()));
        let meta = SnapshotMeta { last_log_id: meta.last_log_id.as_ref().map(narrow_id), last_membership };
        self.0.install_snapshot(&meta, snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Wide, CheckpointFile>>> {
        Ok(self.0.get_current_snapshot().await?.map(wide_snapshot))
    }
}

struct InTempDir;

impl StoreBuilder<Wide, Widened<LogStore>, Widened<StateMachine>, TempDir> for InTempDir {
    async fn build(&self) -> Result<(TempDir, Widened<LogStore>, Widened<StateMachine>), StorageError<Wide>> {
        let dir = tempfile::tempdir().unwrap();
        let machine = StateMachine::open(&settings(dir.path()), Box::new(|_| {})).unwrap();
        let (store, _) =
            LogStore::open(&settings(dir.path()), &MetadataDisk::default(), Membership::default()).unwrap();
        Ok((dir, Widened(store), Widened(machine)))
    }
}

#[tokio::test]
async fn the_store_passes_openrafts_storage_suite() {
    Box::pin(Suite::test_all(InTempDir)).await.unwrap();
}
