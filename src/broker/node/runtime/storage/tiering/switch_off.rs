//! Completes the followers of a topic whose tiering was switched off.
//!
//! Each replica's log then starts at its own first segment. A follower that starts later than the leader would delete the
//! earlier records everywhere if it were elected. So it leaves the ISR, as a corrupt replica does, and copies the log again.

use std::time::Duration;

use super::follower::{EARLIEST_LOCAL, leader_offset};
use super::{StepError, Tiering};
use crate::runtime::broker::Broker;
use crate::runtime::partitions::partition::{Partition, run_blocking};
use crate::runtime::support::log_limit::limited;
use logbus_model::BrokerId;
use logbus_state::metadata::DirectoryId;
use logbus_state::partition::Assignment;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The time that a follower gives each one before it to leave the ISR first.
const TURN: Duration = Duration::from_secs(1);

/// Returns how many followers may leave the ISR before this one, or `None` if producers need it there for now.
fn turn_to_leave(assignment: &Assignment, broker: BrokerId, min_insync: usize) -> Option<usize> {
    let Assignment { leader, replicas, isr, .. } = assignment;
    let mut followers = replicas.iter().filter(|id| *id != leader && isr.contains(id));
    match followers.position(|id| *id == broker) {
        None => Some(0),
        // Waiting helps only if another replica can join.
        Some(_) if isr.len() <= min_insync && isr.len() < replicas.len() => None,
        Some(earlier) if isr.len() - earlier > min_insync => Some(0),
        Some(earlier) => Some(earlier),
    }
}

impl Tiering {
    /// Runs until a replica starts no later than its leader.
    pub(super) async fn complete_replica(&self, broker: &Broker, partition: &Partition) -> Result<(), StepError> {
        while partition.has_left_tiering() {
            match compare_with_leader(broker, partition).await {
                Ok(()) | Err(StepError::Superseded) => {}
                Err(StepError::Code(code)) if code.is_retriable() => {}
                Err(error) => {
                    limited!(warn, partition = %partition.name(), %error, "cannot check that the replica has all of the leader's records; retrying");
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        Ok(())
    }
}

async fn compare_with_leader(broker: &Broker, partition: &Partition) -> Result<(), StepError> {
    let (leader, epoch) = partition.leader();
    // The leader's log start offset is still in the bucket if it has not applied the config yet.
    let leader_start = match leader == broker.id {
        true => partition.log_start(),
        false => leader_offset(broker, partition, EARLIEST_LOCAL).await?,
    };
    if partition.log_start() <= leader_start {
        let completed = run_blocking(|| partition.set_complete());
        return Ok(completed.inspect_err(|error| broker.replicas.handle_log_error(partition, error))?);
    }
    let turn = || turn_to_leave(partition.lock().state.assignment(), broker.id, partition.config().min_insync);
    let Some(earlier) = turn() else { return Ok(()) };
    tokio::time::sleep(TURN * earlier as u32).await;
    if turn().is_some() && partition.leader() == (leader, epoch) && partition.log_start() > leader_start {
        partition.set_incomplete(leader);
        // This also keeps a replica that is outside the ISR from joining it with its old log.
        broker.directories.submit(partition.key(), DirectoryId::LOST);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::LeaderEpoch;

    #[test]
    fn followers_leave_the_isr_only_as_far_as_producers_can_spare_them() {
        let turns = |replicas: &[i32], isr: &[i32], min_insync| {
            let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
            let assignment = Assignment {
                leader: BrokerId(1),
                leader_epoch: LeaderEpoch(0),
                partition_epoch: 0,
                replicas: ids(replicas),
                isr: ids(isr),
            };
            [2, 3].map(|id| turn_to_leave(&assignment, BrokerId(id), min_insync))
        };
        assert_eq!(turns(&[1, 2, 3], &[1, 2, 3], 1), [Some(0), Some(0)]);
        assert_eq!(turns(&[1, 2, 3], &[1, 2, 3], 2), [Some(0), Some(1)]);
        assert_eq!(turns(&[1, 2, 3], &[1, 3], 2), [Some(0), None]);
        assert_eq!(turns(&[1, 2], &[1, 2], 2)[0], Some(0), "no other replica could take its place");
    }
}
