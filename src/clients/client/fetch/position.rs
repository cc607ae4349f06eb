//! A reader's position in a log, and its validation after an election (KIP-320).

use std::collections::BTreeMap;

use crate::{At, BoxFuture, Cluster, Result, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};

/// An unknown leader epoch.
const NO_EPOCH: i32 = -1;
/// The replica ID of a consumer.
const CONSUMER: i32 = -1;
/// The first version of OffsetForLeaderEpoch that needs no ACL on the cluster.
const MIN_VERSION: i16 = 3;

/// The end of what a reader has seen of a log. An epoch is -1 if it is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    /// The offset after the last batch.
    pub offset: i64,
    /// The leader epoch of that batch. The old message formats have none.
    pub batch_epoch: i32,
    /// The latest leader epoch in which the log is known to have reached the offset.
    pub validated_in: i32,
}

impl FetchPosition {
    /// Creates a position without epochs.
    pub const fn new(offset: i64) -> FetchPosition {
        FetchPosition::after_batch(offset, NO_EPOCH)
    }

    /// Creates a position from a stored offset and epoch, such as those of a commit.
    pub const fn after_batch(offset: i64, batch_epoch: i32) -> FetchPosition {
        FetchPosition { offset, batch_epoch, validated_in: NO_EPOCH }
    }

    /// Returns the epoch that must not have ended before the offset.
    const fn epoch(&self) -> i32 {
        if self.batch_epoch >= 0 { self.batch_epoch } else { self.validated_in }
    }
}

/// A position to validate.
#[derive(Clone, Debug)]
pub struct PositionCheck {
    /// The partition.
    pub at: At,
    /// The position.
    pub position: FetchPosition,
    /// The partition's leader epoch, or -1 if the cluster does not report it.
    pub current_epoch: i32,
}

/// The result of validating a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validation {
    /// The epochs show no truncation below the position.
    Valid(FetchPosition),
    /// The log diverges at this earlier position.
    Truncated(FetchPosition),
    /// The broker returned an error, for example because there was another election.
    Failed(ErrorCode),
}

impl PositionCheck {
    /// Returns whether there has been an election since the position was read or validated.
    const fn needs_request(&self) -> bool {
        let epoch = self.position.epoch();
        let is_current = self.current_epoch == epoch || self.current_epoch == self.position.validated_in;
        epoch >= 0 && self.current_epoch >= 0 && !is_current
    }

    const fn valid(&self) -> Validation {
        Validation::Valid(FetchPosition { validated_in: self.current_epoch, ..self.position })
    }

    fn compare(&self, end: &EpochEndOffset) -> Validation {
        let validated_in = self.current_epoch;
        let code = ErrorCode::from_code(end.error_code);

        if code != ErrorCode::None {
            Validation::Failed(code)
        } else if end.end_offset < 0 {
            // The log has an old message format, or the epoch is that of another log. Only the offset is left to go by.
            Validation::Valid(FetchPosition { validated_in, ..FetchPosition::new(self.position.offset) })
        } else if end.end_offset < self.position.offset {
            Validation::Truncated(FetchPosition { offset: end.end_offset, batch_epoch: end.leader_epoch, validated_in })
        } else {
            self.valid()
        }
    }
}

impl Cluster {
    /// Validates positions in the partitions of one leader, and returns the results in the same order. It sends a
    /// request only if a partition has had an election.
    ///
    /// # Errors
    /// [`crate::ClientError`] if the request fails as a whole. It is not retried.
    pub fn validate_positions<'a>(
        &'a self,
        leader: i32,
        checks: &'a [PositionCheck],
    ) -> BoxFuture<'a, Result<Vec<Validation>>> {
        Box::pin(async move {
            let all_valid = || Ok(checks.iter().map(PositionCheck::valid).collect());
            let elected: Vec<&PositionCheck> = checks.iter().filter(|check| check.needs_request()).collect();
            if elected.is_empty() {
                return all_valid();
            }

            let connection = self.connection(Target::Broker(leader)).await?;
            let version = connection.versions().pick::<OffsetForLeaderEpochRequest>(i16::MAX);
            if version.is_none_or(|version| version < MIN_VERSION) {
                return all_valid();
            }

            let response = connection.send(&request(&elected)).await?;
            let mut ends = BTreeMap::new();
            for topic in &response.topics {
                ends.extend(topic.partitions.iter().map(|end| ((topic.topic.as_str(), end.partition), end)));
            }

            let validate = |check: &PositionCheck| match ends.get(&(check.at.0.as_str(), check.at.1)) {
                Some(end) => check.compare(end),
                None if check.needs_request() => Validation::Failed(ErrorCode::LeaderNotAvailable),
                None => check.valid(),
            };
            Ok(checks.iter().map(validate).collect())
        })
    }
}

fn request(checks: &[&PositionCheck]) -> OffsetForLeaderEpochRequest {
    let partition = |check: &&PositionCheck| OffsetForLeaderPartition {
        partition: check.at.1,
        current_leader_epoch: check.current_epoch,
        leader_epoch: check.position.epoch(),
    };
    let topic = |of_topic: &[&PositionCheck]| OffsetForLeaderTopic {
        topic: of_topic[0].at.0.clone(),
        partitions: of_topic.iter().map(partition).collect(),
    };

    let topics = checks.chunk_by(|one, other| one.at.0 == other.at.0).map(topic).collect();
    OffsetForLeaderEpochRequest { replica_id: CONSUMER, topics }
}
