//! The requests around `logbus_planner`: [`Survey`] reads its snapshot from any Kafka cluster, and [`Execution`] runs its
//! moves a few at a time.
//!
//! A plan is stored in the cluster while it runs (`store`), so that any machine can see it ([`Plans`]), and can cancel it,
//! change its throttle or resume it ([`OpenPlan`]). `README.md` in this directory has the protocol.

mod announcement;
mod completion;
mod control;
mod disks;
mod execution;
pub mod inherited_rates;
mod job;
mod lease;
mod live_traffic;
pub mod own_plans;
mod plans;
mod progress;
mod queue;
mod record_sizes;
mod session;
mod state;
mod store;
mod survey;
mod throttles;
mod traffic;
mod unread;

pub use control::Cancelled;
pub use execution::{AtEnd, Execution, Outcome, Update};
pub use job::{Job, MoveState, PlannedMove};
pub use lease::{host_name, user_name};
pub use plans::{OpenPlan, Plans};
pub use progress::{PlanMeter, PlanProgress, PlanStatus};
pub use session::Session;
pub use state::{Pace, Record, State, Throttle};
pub use store::topic::vacate_brokers;
pub use survey::{Survey, Traffic};
pub use throttles::{has_throttle_rates, read_prior_throttles, validate_throttle};
pub use unread::Unread;

use logbus_ops::OpsError;
use logbus_planner::PlanError;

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
        PlanError::RackIsDown { broker, .. } => {
            &format!("wait until broker {broker} is back; if it is gone for good, add --exclude-broker {broker}")
        }
        PlanError::NoSpace { .. } => "add a broker or grow a disk first; --disk-limit allows fuller disks",
    };
    OpsError::blocked(error.to_string(), hint)
}
