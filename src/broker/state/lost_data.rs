//! Decides whether a broker serves a replica whose log may be gone or stale, and whether committed records were lost.

use crate::metadata::{DirectoryId, MetadataImage, MetadataUpdate, PartitionImage, RecoveryState};
use crate::replication::ReplicaKey;
use logbus_model::{BrokerId, Offset, Uuid};

/// What a broker's log directories have of one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalLog {
    /// There is no trace of it.
    Absent,
    /// There is one log.
    Present,
    /// A checkpoint shows committed records, but the log has vanished.
    Missing,
    /// Several directories have a log.
    Ambiguous,
}

/// The state of a broker's disks, before it places a replica.
#[derive(Clone, Copy, Debug)]
pub struct Disks<'a> {
    /// The IDs of the log directories, including those that have failed since startup.
    pub directories: &'a [Uuid],
    /// Whether every log directory is online.
    pub are_all_online: bool,
    /// The replica's log.
    pub log: LocalLog,
    /// Whether the assigned directory was restored from a copy that predates the broker's last run.
    pub is_older_copy: bool,
    /// Whether all that remains is a future log in the assigned directory, which had not caught up.
    pub has_only_unfinished_move: bool,
}

/// What a broker does with a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// Serve the log that exists, or start an empty one.
    Normal,
    /// Serve whatever remains, because this replica was elected although it was offline.
    GivenUp,
    /// Stay offline until another replica leads. As the leader, this one would make the others truncate their logs.
    AwaitOtherLeader,
}

/// The cause of a loss of committed records whose offsets are unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// The only replica continues from the future log of an unfinished move.
    UnfinishedMove,
    /// The only replica continues from an older copy of its directory.
    OlderCopy,
    /// An unclean election has given up the records of a disk that is gone.
    DiskGone,
}

impl Loss {
    /// Returns the explanation for the broker's log.
    pub const fn cause(self) -> &'static str {
        match self {
            Loss::UnfinishedMove => {
                "only the future log of an unfinished move remains, and it may lack the latest records"
            }
            Loss::OlderCopy => "the log directory is a copy from before the broker's last run",
            Loss::DiskGone => {
                "this replica's disk is gone, and an unclean election has given up what only that disk had"
            }
        }
    }
}

/// The result of [`AssignedReplica::decide`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decision {
    /// What happens to the replica.
    pub placement: Placement,
    /// Whether to report the replica's directory as lost, so that the controller does not elect it.
    pub reports_lost_directory: bool,
    /// The loss to record.
    pub loss: Option<Loss>,
}

/// A replica that a metadata update assigns to this broker, or whose partition it changes.
#[derive(Clone, Copy, Debug)]
pub struct AssignedReplica<'a> {
    /// This broker.
    pub me: BrokerId,
    /// The topic ID and the partition index.
    pub key: ReplicaKey,
    /// The partition after the update.
    pub state: &'a PartitionImage,
    /// The update. A broker's first one starts from an empty image.
    pub update: &'a MetadataUpdate,
}

impl AssignedReplica<'_> {
    /// Returns the placement and the loss. `allows_unclean` looks up the topic's `unclean.leader.election.enable`, which is
    /// seldom needed.
    pub fn decide(&self, disks: &Disks<'_>, allows_unclean: &dyn Fn() -> bool) -> Decision {
        let is_given_up = self.is_elected_without_log();
        let is_reported = self.state.directory_of(self.me) == Some(DirectoryId::LOST);

        if disks.log == LocalLog::Missing && !is_given_up && self.can_await_other_leader() {
            return Decision {
                placement: Placement::AwaitOtherLeader,
                reports_lost_directory: !is_reported,
                loss: None,
            };
        }

        // If there are other replicas, they report what they have to truncate.
        let starts_alone = self.is_first_update() && self.state.replicas.len() == 1;
        let loss = if starts_alone && disks.has_only_unfinished_move {
            Some(Loss::UnfinishedMove)
        } else if starts_alone && disks.is_older_copy {
            Some(Loss::OlderCopy)
        } else if (is_given_up || self.is_passed_over(allows_unclean)) && self.has_left_lost_disk(disks) {
            Some(Loss::DiskGone)
        } else {
            None
        };

        Decision {
            placement: if is_given_up { Placement::GivenUp } else { Placement::Normal },
            reports_lost_directory: disks.log == LocalLog::Ambiguous && disks.are_all_online && !is_reported,
            loss,
        }
    }

    fn is_first_update(&self) -> bool {
        self.update.old.offset() < Offset::ZERO
    }

    fn state_in<'i>(&self, image: &'i MetadataImage) -> Option<&'i PartitionImage> {
        let (topic_id, index) = self.key;
        let state = image.topic_by_id(topic_id)?.partition(index)?;
        Some(&**state)
    }

    /// Returns whether this broker was elected although its replica was offline. Either an operator has accepted an empty
    /// log, or the valid prefix of a corrupt one has more records than any other replica.
    fn is_elected_without_log(&self) -> bool {
        let old = &self.update.old;
        let is_elected = self.state.leader == self.me && self.state.recovery == RecoveryState::Recovering;
        let was_offline = |state: &PartitionImage| state.has_replica(self.me) && !old.is_replica_online(state, self.me);

        is_elected && self.state_in(old).is_some_and(was_offline)
    }

    /// Returns whether no other replica leads yet, but one with records could.
    fn can_await_other_leader(&self) -> bool {
        let is_led_elsewhere = self.state.leader != BrokerId::NONE && self.state.leader != self.me;
        let may_have_log = |id: &BrokerId| *id != self.me && self.state.directory_of(*id) != Some(DirectoryId::LOST);

        !is_led_elsewhere && self.state.replicas.iter().any(may_have_log)
    }

    /// Returns whether an unclean election has given up the records that only this broker's replica had.
    ///
    /// An election that a user requested while this broker was down does not count. That is how a cluster continues
    /// without a machine after a crash of all nodes, and it covers every partition, although the others were in sync.
    fn is_passed_over(&self, allows_unclean: &dyn Fn() -> bool) -> bool {
        let (topic_id, index) = self.key;
        self.update.changes.is_passed_over(topic_id, index, self.me) && (!self.is_first_update() || allows_unclean())
    }

    /// Returns whether the replica has no log, and until this update was in a directory that this broker lacks.
    fn has_left_lost_disk(&self, disks: &Disks<'_>) -> bool {
        let before = self.state_in(&self.update.old).unwrap_or(self.state);
        let is_gone = |id: Uuid| !DirectoryId::is_reserved(id) && !disks.directories.contains(&id);

        disks.log == LocalLog::Absent && before.leader != self.me && before.directory_of(self.me).is_some_and(is_gone)
    }
}

#[cfg(test)]
mod tests;
