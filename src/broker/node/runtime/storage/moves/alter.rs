//! Handles requests to move a replica to another log directory (`ReplicaManager.alterReplicaLogDirs`).

use tracing::{info, warn};

use super::mover::Mover;
use logbus_log::files::future_dir_name;
use logbus_model::{ErrorCode, TopicPartition};
use logbus_state::moves::{Destination, Hosted, validate_move};

impl Mover {
    /// Handles the request for one replica and returns its error code. May block on disk I/O.
    pub(crate) fn alter(&self, name: &TopicPartition, destination: Destination) -> ErrorCode {
        let futures = self.replicas.futures();
        let _guard = futures.change();
        let name_fits = future_dir_name(name).is_some();
        loop {
            let hosted = self.hosted(name);
            let verdict = validate_move(name_fits, destination, hosted);
            if let Some(partition) = self.replicas.by_name(name.topic.as_str(), name.partition).ok()
                && verdict.cancel
                && let Some(future) = futures.of(partition.replica_key())
            {
                self.cancel(&future);
                // The move may have just completed, in which case the replica is now in another directory.
                continue;
            }
            if let Destination::Cordoned(to) | Destination::Online(to) = destination {
                if verdict.prefer {
                    futures.prefer(name.clone(), to);
                }
                if verdict.begin {
                    return self.begin(name, to);
                }
            }
            if verdict.code != ErrorCode::None {
                info!(partition = %name, ?destination, ?hosted, code = verdict.code.name(), "cannot move the replica to another log directory");
            }
            return verdict.code;
        }
    }

    fn hosted(&self, name: &TopicPartition) -> Hosted {
        let Ok(partition) = self.replicas.by_name(name.topic.as_str(), name.partition) else {
            let image = self.metadata.peek();
            let is_known = image.topic(name.topic.as_str()).is_some_and(|t| t.partition(name.partition).is_some());
            return if is_known { Hosted::Elsewhere } else { Hosted::Unknown };
        };
        let moving_to = self.replicas.futures().of(partition.replica_key()).map(|future| future.to());
        match self.replicas.dirs().at(&partition.log_dir()) {
            Some(dir) if !dir.is_offline() && !partition.is_offline() => Hosted::At { dir: dir.id(), moving_to },
            _ => Hosted::Offline,
        }
    }

    fn begin(&self, name: &TopicPartition, to: logbus_model::Uuid) -> ErrorCode {
        let Ok(partition) = self.replicas.by_name(name.topic.as_str(), name.partition) else {
            return ErrorCode::ReplicaNotAvailable;
        };
        let Some(dir) = self.replicas.dirs().by_id(to) else { return ErrorCode::LogDirNotFound };
        if dir.partition_path(name).symlink_metadata().is_ok() {
            warn!(partition = %name, dir = %dir.partition_path(name).display(), "cannot move the replica, because its name is taken in the destination");
            return ErrorCode::KafkaStorageError;
        }
        let Some(path) = self.replicas.new_copy(name, dir) else { return ErrorCode::InvalidTopicException };
        self.replicas.begin_move(&partition, dir, path);
        ErrorCode::None
    }
}
