//! Validation of AlterReplicaLogDirs requests.

use logbus_model::{ErrorCode, Uuid};

/// State of the destination log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// The broker has no such directory.
    NotFound,
    /// The directory has failed.
    Offline,
    /// The directory accepts no new replicas (`cordoned.log.dirs`, KIP-1066).
    Cordoned(Uuid),
    /// The directory is online.
    Online(Uuid),
}

/// State of the replica on this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hosted {
    /// The partition is not in this broker's metadata.
    Unknown,
    /// Only other brokers host the partition.
    Elsewhere,
    /// The replica's directory has failed.
    Offline,
    /// The replica is online, and may already be moving.
    At {
        /// Directory of the current log.
        dir: Uuid,
        /// Directory of the future log, if any.
        moving_to: Option<Uuid>,
    },
}

/// The actions to take for a request, in field order, and its error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// Whether to cancel the move in progress.
    pub cancel: bool,
    /// Whether to remember the directory as preferred, in case the replica is assigned to this broker later.
    pub prefer: bool,
    /// Whether to start a move.
    pub begin: bool,
    /// Error code for the response.
    pub code: ErrorCode,
}

/// Validates a request (`ReplicaManager.alterReplicaLogDirs`). `name_fits` is whether the future log's directory name
/// is short enough for the file system.
pub fn validate_move(name_fits: bool, destination: Destination, hosted: Hosted) -> Verdict {
    let verdict = |code| Verdict { cancel: false, prefer: false, begin: false, code };
    if !name_fits {
        return verdict(ErrorCode::InvalidTopicException);
    }
    let to = match destination {
        Destination::NotFound => return verdict(ErrorCode::LogDirNotFound),
        Destination::Offline => return verdict(ErrorCode::KafkaStorageError),
        Destination::Cordoned(to) | Destination::Online(to) => to,
    };
    let is_cordoned = matches!(destination, Destination::Cordoned(_));
    match hosted {
        // A move already headed there may continue, and naming the current directory is not a move.
        Hosted::At { dir, moving_to } if is_cordoned && dir != to && moving_to != Some(to) => {
            verdict(ErrorCode::InvalidReplicaAssignment)
        }
        Hosted::Unknown | Hosted::Elsewhere if is_cordoned => verdict(ErrorCode::InvalidReplicaAssignment),
        Hosted::Unknown => Verdict { prefer: true, ..verdict(ErrorCode::UnknownTopicOrPartition) },
        Hosted::Elsewhere => Verdict { prefer: true, ..verdict(ErrorCode::ReplicaNotAvailable) },
        Hosted::Offline => verdict(ErrorCode::KafkaStorageError),
        Hosted::At { dir, moving_to } => {
            let cancel = moving_to.is_some_and(|other| other != to);
            let begin = dir != to && (cancel || moving_to.is_none());
            Verdict { cancel, begin, ..verdict(ErrorCode::None) }
        }
    }
}
