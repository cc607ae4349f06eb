//! The requests around `logbus_planner`: [`Survey`] reads its snapshot from any Kafka cluster, and [`Execution`] runs its
//! moves a few at a time.

mod disks;
mod execution;
pub mod inherited_rates;
mod job;
mod survey;
mod throttles;
mod traffic;

pub use execution::{Execution, Outcome, Update};
pub use job::{Job, MoveState};
pub use survey::{Survey, Traffic};
pub use throttles::{ThrottleSwitch, read_prior_throttles, validate_throttle};

use logbus_client::At;
use logbus_ops::OpsError;
use logbus_planner::{Move, PlanError};

/// Returns the error for a plan that does not exist, with what to do about it.
pub fn blocked(error: PlanError) -> OpsError {
    let hint = match error {
        PlanError::InvalidSnapshot(_) => "`logbus partitions reassign plan --save-snapshot FILE` writes a snapshot",
        PlanError::NoSuchBroker(_) | PlanError::Ineligible { .. } => {
            "`logbus brokers list` shows the state of each broker"
        }
        PlanError::TooFewBrokers { .. } => {
            "start or uncordon another broker first, or lower the replication factor: `logbus topics alter TOPIC \
             --replication-factor N`"
        }
        PlanError::NoSpace { .. } => "add a broker or grow a disk first; --disk-limit allows fuller disks",
    };
    OpsError::Blocked { message: error.to_string(), details: Vec::new(), hint: hint.to_owned() }
}

fn at(m: &Move) -> At {
    (m.topic.clone(), m.partition)
}
