//! The `quorum-state` file, which stores this node's epoch and vote durably.

use std::fs;
use std::path::{Path, PathBuf};

use super::types::Vote;
use logbus_log::LogError;
use logbus_log::files::{write_atomically, write_over};
use logbus_model::{BrokerId, LeaderEpoch, Uuid};

/// The file name, in the directory of the metadata log.
pub(super) const QUORUM_STATE: &str = "quorum-state";

#[derive(Debug)]
pub(super) struct VoteFile {
    path: PathBuf,
    directory_id: Uuid,
    node_id: i32,
    vote: Option<Vote>,
}

fn corrupt(path: &Path, reason: impl Into<String>) -> LogError {
    LogError::Corrupt { path: path.to_owned(), reason: reason.into() }
}

impl VoteFile {
    pub(super) fn open(dir: &Path, node_id: i32, directory_id: Uuid) -> Result<VoteFile, LogError> {
        let path = dir.join(QUORUM_STATE);
        let vote = match fs::read(&path) {
            Ok(bytes) => Some(parse(&path, &bytes, node_id)?),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => None,
            Err(source) => return Err(LogError::Io { action: "read", path, source }),
        };
        Ok(VoteFile { path, directory_id, node_id, vote })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn vote(&self) -> Option<Vote> {
        self.vote
    }

    /// Makes the vote durable. A follower does not write that its candidate won, because the next election finds that out.
    /// The leader does: Apache Kafka fails if it starts as a candidate and hears that it leads that same epoch.
    pub(super) fn save(&mut self, vote: &Vote) -> Result<(), LogError> {
        let known = self.vote.as_ref().is_some_and(|saved| saved.leader_id == vote.leader_id);
        let has_won = vote.committed && vote.leader_id.voted_for == self.node_id && self.vote != Some(*vote);
        if !known || has_won {
            let text = self.render(vote);
            match write_atomically(&self.path, text.as_bytes()) {
                Err(error) if error.is_full() => write_over(&self.path, text.as_bytes()).map_err(|_| error)?,
                written => written?,
            }
        }
        self.vote = Some(*vote);
        Ok(())
    }

    /// Stores the epoch of the leader that this observer follows, unless a later epoch is stored. The node may become a
    /// voter again, and a stored vote that is older than the log is rejected.
    pub(super) fn follow(&mut self, leader: Option<BrokerId>, epoch: LeaderEpoch) -> Result<(), LogError> {
        if epoch.get() <= self.vote.map_or(-1, |vote| vote.leader_id.term) {
            return Ok(());
        }
        // Without a leader, store the same vote as for a file that has no leader.
        let own = Vote::new(epoch.get(), self.node_id);
        self.save(&leader.map_or(own, |leader| Vote::new_committed(epoch.get(), leader.get())))
    }

    fn render(&self, vote: &Vote) -> String {
        let candidate = vote.leader_id.voted_for;
        let epoch = vote.leader_id.term;
        let leader = if vote.committed { candidate } else { -1 };
        let voted = if vote.committed && candidate != self.node_id { -1 } else { candidate };
        let directory = if voted == self.node_id { self.directory_id } else { Uuid::ZERO };
        format!(
            "{{\"leaderId\":{leader},\"leaderEpoch\":{epoch},\"votedId\":{voted},\"votedDirectoryId\":\"{directory}\",\"data_version\":1}}"
        )
    }
}

fn parse(path: &Path, bytes: &[u8], node_id: i32) -> Result<Vote, LogError> {
    let json: serde_json::Value = serde_json::from_slice(bytes).map_err(|e| corrupt(path, e.to_string()))?;
    let number = |name: &str| {
        let value = json.get(name).and_then(serde_json::Value::as_i64).and_then(|n| i32::try_from(n).ok());
        value.ok_or_else(|| corrupt(path, format!("`{name}` is missing or is not a number")))
    };
    let leader = number("leaderId")?;
    let epoch = number("leaderEpoch")?;
    let voted = number("votedId")?;
    if epoch < 0 {
        return Err(corrupt(path, format!("leaderEpoch {epoch} is negative")));
    }
    Ok(match (leader, voted) {
        (leader, _) if leader >= 0 => Vote::new_committed(epoch, leader),
        (_, voted) if voted >= 0 => Vote::new(epoch, voted),
        // An epoch without a vote. Treating it as a vote for this node costs at most its vote in one election.
        _ => Vote::new(epoch, node_id),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_a_vote_written_in_place_over_a_longer_one() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap();
        file.save(&Vote::new(1_000_000, 1)).unwrap();
        write_over(file.path(), file.render(&Vote::new(3, 1)).as_bytes()).unwrap();
        let read = VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap();
        assert_eq!(read.vote(), Some(Vote::new(3, 1)));
    }

    #[test]
    fn stores_the_vote_in_kafkas_format() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap();
        assert_eq!(file.vote(), None);
        file.save(&Vote::new(3, 1)).unwrap();
        let text = fs::read_to_string(dir.path().join(QUORUM_STATE)).unwrap();
        assert_eq!(
            text,
            format!(
                "{{\"leaderId\":-1,\"leaderEpoch\":3,\"votedId\":1,\"votedDirectoryId\":\"{}\",\"data_version\":1}}",
                Uuid(1000)
            )
        );
        file.save(&Vote::new_committed(3, 1)).unwrap();
        assert_eq!(VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap().vote(), Some(Vote::new_committed(3, 1)));
        file.save(&Vote::new_committed(4, 2)).unwrap();
        assert_eq!(VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap().vote(), Some(Vote::new_committed(4, 2)));
    }

    #[test]
    fn stores_a_followed_epoch_only_if_it_is_newer() {
        let dir = tempfile::tempdir().unwrap();
        let mut file = VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap();
        file.save(&Vote::new(3, 1)).unwrap();
        let mut follow = |leader: i32, epoch| {
            file.follow(Some(BrokerId(leader)), LeaderEpoch(epoch)).unwrap();
            VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap().vote()
        };
        assert_eq!(follow(2, 3), Some(Vote::new(3, 1)), "an existing vote is kept");
        assert_eq!(follow(2, 4), Some(Vote::new_committed(4, 2)));
        assert_eq!(follow(3, 2), Some(Vote::new_committed(4, 2)));
    }

    #[test]
    fn reads_kafkas_files_and_rejects_corrupt_ones() {
        let dir = tempfile::tempdir().unwrap();
        let write = |text: &str| fs::write(dir.path().join(QUORUM_STATE), text).unwrap();
        write(
            r#"{"clusterId":"","leaderId":1,"leaderEpoch":7,"votedId":-1,"appliedOffset":0,"currentVoters":[{"voterId":1}],"data_version":0}"#,
        );
        assert_eq!(VoteFile::open(dir.path(), 1, Uuid(1000)).unwrap().vote(), Some(Vote::new_committed(7, 1)));
        write(r#"{"leaderId":-1}"#);
        assert!(matches!(VoteFile::open(dir.path(), 1, Uuid(1000)), Err(LogError::Corrupt { .. })));
        write("half");
        assert!(VoteFile::open(dir.path(), 1, Uuid(1000)).is_err());
    }
}
