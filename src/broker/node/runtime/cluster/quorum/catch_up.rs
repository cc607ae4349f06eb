//! Keeps a wiped or restored voter from electing a leader that lacks committed metadata.
//!
//! Raft assumes that a voter keeps every record that it has acknowledged. A controller whose log is new or a copy therefore
//! has a marker file until it has caught up with a leader. Meanwhile it polls the other voters, and `validate_candidate`
//! decides on its votes. An operator creates the marker after a restore that leaves no trace, or removes it to accept a loss.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use openraft::{Raft, ServerState};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::MetadataDisk;
use super::machine::StateMachine;
use super::network::Peers;
use super::types::{LogId, Types, epoch_of, offset_of};
use super::vote_file::QUORUM_STATE;
use crate::runtime::support::log_limit::limited;
use logbus_log::LogError;
use logbus_log::files::{sync_dir, write_over};
use logbus_log::storage::checkpoints_in;
use logbus_model::{BrokerId, CollectRows as _, Offset};
use logbus_removal::DeleteCause;
use logbus_state::voters::{Abstention, LastRecord, PolledLog, validate_candidate};

/// The name of the marker, in the directory of the metadata log.
const MARKER: &str = "logbus-voter-catching-up";
/// The pause between two polls of the other voters.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Some file systems round the modification time down to whole seconds.
const TIME_RESOLUTION: Duration = Duration::from_secs(1);

fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> LogError {
    move |source| LogError::Io { action, path: path.to_owned(), source }
}

/// Creates the marker if the metadata log in `dir` is new or a copy. Must be called before the log is opened.
pub(super) fn mark_if_new_or_copied(dir: &Path) -> Result<(), LogError> {
    fs::create_dir_all(dir).map_err(io_error("create", dir))?;
    let vote_path = dir.join(QUORUM_STATE);
    let vote_file = match fs::metadata(&vote_path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        found => Some(found.map_err(io_error("stat", &vote_path))?),
    };
    let is_copied = vote_file.as_ref().is_some_and(is_copy);
    if vote_file.is_some() && !is_copied && has_records(dir)? {
        return Ok(());
    }

    let marker = dir.join(MARKER);
    fs::File::options().create(true).append(true).open(&marker).map_err(io_error("create", &marker))?;
    sync_dir(dir)?;

    // A new modification time keeps the next start from finding the same copy again.
    if is_copied {
        write_over(&vote_path, &fs::read(&vote_path).map_err(io_error("read", &vote_path))?)?;
    }
    Ok(())
}

/// Returns whether a file was created after its last modification. Backup tools restore only the latter time.
fn is_copy(file: &fs::Metadata) -> bool {
    matches!((file.created(), file.modified()), (Ok(created), Ok(modified)) if created > modified + TIME_RESOLUTION)
}

fn has_records(dir: &Path) -> Result<bool, LogError> {
    for entry in fs::read_dir(dir).map_err(io_error("list", dir))? {
        let path = entry.map_err(io_error("list", dir))?.path();
        let is_segment = path.extension().is_some_and(|extension| extension == "log");
        if is_segment && fs::metadata(&path).map_err(io_error("stat", &path))?.len() > 0 {
            return Ok(true);
        }
    }
    Ok(checkpoints_in(dir)?.iter().any(|(name, _)| name.end > Offset::ZERO))
}

/// Returns whether the marker exists. One that cannot be inspected counts.
pub(super) fn is_marked(dir: &Path) -> bool {
    dir.join(MARKER).try_exists().unwrap_or(true)
}

/// Removes the marker durably, because after a power cut the quorum may need this node's vote.
pub(super) fn unmark(dir: &Path) -> Result<(), LogError> {
    logbus_removal::delete_file(&dir.join(MARKER), DeleteCause::Empty)?;
    sync_dir(dir)
}

/// Returns whether a voter that has accepted this request has every committed record. A record of the leader's epoch
/// follows all that earlier leaders have committed.
pub(super) fn is_completed_by(request: &AppendEntriesRequest<Types>) -> bool {
    let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
    last.is_some_and(|id| epoch_of(&id).get() == request.vote.leader_id.term) && last >= request.leader_commit
}

fn last_record(id: Option<LogId>) -> LastRecord {
    id.map(|id| (epoch_of(&id), offset_of(&id)))
}

/// Whether a running voter is still catching up, and what it knows about the logs of the others.
#[derive(Default)]
pub(super) struct CatchUp {
    dir: PathBuf,
    is_active: watch::Sender<bool>,
    others: Mutex<BTreeMap<BrokerId, PolledLog>>,
}

impl CatchUp {
    pub(super) fn open(dir: PathBuf) -> CatchUp {
        CatchUp { is_active: watch::Sender::new(is_marked(&dir)), dir, others: Mutex::default() }
    }

    /// Returns whether this node may support a candidate whose log ends with `last`. That may be the node itself.
    pub(super) fn supports(&self, last: Option<LogId>) -> bool {
        if !*self.is_active.borrow() {
            return true;
        }

        let decision = validate_candidate(&self.others.lock(), last_record(last));
        if let Err(Abstention::Unreachable(voters)) = &decision {
            let voters: Vec<String> = voters.iter().map(BrokerId::to_string).collect();
            limited!(
                warn,
                "not voting, because this node's metadata log is new or restored, and the unreachable voters ({}) may \
                 have the only copy of committed metadata. Start them. If they are lost for good, accept the loss of \
                 that metadata with `rm {}`",
                voters.join(", "),
                self.dir.join(MARKER).display()
            );
        }
        decision.is_ok()
    }

    /// Records that this node has voted. The voters of a cluster's first election have nothing to catch up with, and may
    /// need a second one before the others have started.
    pub(super) fn on_vote(&self, candidate_last: Option<LogId>) {
        if candidate_last.is_none() {
            self.finish();
        }
    }

    /// Lets this node vote like any other.
    pub(super) fn finish(&self) {
        self.is_active.send_if_modified(std::mem::take);
    }

    /// Keeps what is known about these voters, and forgets all others.
    fn set_voters(&self, voters: &[BrokerId]) {
        let mut others = self.others.lock();
        *others = voters.iter().map(|id| (*id, others.get(id).copied().unwrap_or(PolledLog::Pending))).to_map();
    }

    /// A voter that has responded once has shown all that this node can have lost, so a later failure changes nothing.
    fn record(&self, voter: BrokerId, result: PolledLog) {
        if let Some(known) = self.others.lock().get_mut(&voter)
            && (result != PolledLog::Unreachable || *known == PolledLog::Pending)
        {
            *known = result;
        }
    }
}

/// Polls the other voters until this node has caught up, and then removes the marker.
pub(super) async fn run(raft: Raft<Types, StateMachine>, peers: Peers, disk: MetadataDisk) {
    let catch_up = &peers.catch_up;
    let mut is_active = catch_up.is_active.subscribe();
    if !*is_active.borrow() {
        return;
    }

    tokio::select! {
        _ = is_active.wait_for(|is_active| !is_active) => {}
        () = poll_voters(&raft, &peers) => catch_up.finish(),
    }

    let dir = catch_up.dir.clone();
    if let Ok(Err(error)) = logbus_tasks::spawn_blocking(move || unmark(&dir)).await {
        tracing::warn!("failed to record that this voter has caught up: {error}");
        disk.fail_if_broken(&error);
    }
}

/// Resolves when this node is the leader, or an operator has removed the marker.
async fn poll_voters(raft: &Raft<Types, StateMachine>, peers: &Peers) {
    let catch_up = &peers.catch_up;
    loop {
        let metrics = raft.metrics().borrow_watched().clone();
        if metrics.state == ServerState::Leader {
            return;
        }

        let dir = catch_up.dir.clone();
        if let Ok(false) = logbus_tasks::spawn_blocking(move || is_marked(&dir)).await {
            tracing::warn!("{MARKER} was removed; voting although this node may lack committed metadata");
            return;
        }

        let own_id = metrics.id;
        let voters = metrics.membership_config.membership().voter_ids();
        let others: Vec<BrokerId> = voters.filter(|id| *id != own_id).map(BrokerId).collect();
        catch_up.set_voters(&others);

        let poll = |voter: BrokerId| async move {
            let response = peers.poll_log(own_id, voter.get()).await;
            let log = response.map(|response| PolledLog::EndsWith(last_record(response.last_log_id)));
            catch_up.record(voter, log.unwrap_or(PolledLog::Unreachable));
        };
        join_all(others.into_iter().map(poll)).await;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::super::types::{Vote, log_id};
    use super::*;
    use logbus_model::LeaderEpoch;

    const SEGMENT: &str = "00000000000000000000.log";

    fn is_marked_at_start(dir: &Path) -> bool {
        mark_if_new_or_copied(dir).unwrap();
        is_marked(dir)
    }

    fn directory_with(files: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for name in files {
            fs::write(dir.path().join(name), "content").unwrap();
        }
        dir
    }

    #[test]
    fn a_log_without_its_vote_or_its_records_is_marked() {
        assert!(is_marked_at_start(&directory_with(&[]).path().join("missing")));
        assert!(is_marked_at_start(directory_with(&[SEGMENT]).path()));
        assert!(is_marked_at_start(directory_with(&[QUORUM_STATE]).path()));
        assert!(!is_marked_at_start(directory_with(&[QUORUM_STATE, SEGMENT]).path()));
    }

    #[test]
    fn a_copy_stays_marked_across_restarts_until_it_has_caught_up() {
        let dir = directory_with(&[QUORUM_STATE, SEGMENT]);
        let vote = fs::File::open(dir.path().join(QUORUM_STATE)).unwrap();
        vote.set_modified(SystemTime::now() - Duration::from_hours(1)).unwrap();
        let has_birth_times = vote.metadata().unwrap().created().is_ok();

        assert_eq!(is_marked_at_start(dir.path()), has_birth_times);
        assert_eq!(is_marked_at_start(dir.path()), has_birth_times);

        unmark(dir.path()).unwrap();
        assert!(!is_marked_at_start(dir.path()));
        assert_eq!(fs::read_to_string(dir.path().join(QUORUM_STATE)).unwrap(), "content");
    }

    #[test]
    fn a_voter_has_caught_up_with_a_record_of_the_leaders_epoch_and_all_committed_ones() {
        let id = |(epoch, offset)| Some(log_id(LeaderEpoch(epoch), Offset(offset)));
        let is_complete = |last, committed| {
            is_completed_by(&AppendEntriesRequest {
                vote: Vote::new_committed(5, 2),
                prev_log_id: id(last),
                entries: Vec::new(),
                leader_commit: id(committed),
            })
        };

        assert!(is_complete((5, 20), (5, 20)));
        assert!(!is_complete((5, 19), (5, 20)));
        assert!(!is_complete((4, 10), (4, 10)), "a new leader may not know all that is committed");
    }
}
