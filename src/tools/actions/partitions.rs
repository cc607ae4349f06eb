//! Actions on leaders, replicas and replication throttles.

mod cancel;
pub mod elect;
mod goal;
mod move_dir;
mod placement;
pub mod reassign;
pub mod throttle;
mod throttle_plan;
mod watcher;

pub use cancel::{CancelReassignments, CancelledMoves};
pub use elect::ElectLeaders;
pub(crate) use goal::read_assignment;
pub use goal::{Constraints, Goal};
pub use move_dir::MoveToLogDirs;
pub use placement::Placement;
pub use reassign::{Reassign, Reassignment};
pub use throttle::ChangeThrottles;
pub use throttle_plan::ThrottlePlan;
pub use watcher::{PlanEnd, ReassignmentWatcher};

use crate::{Result, list, topics};
use logbus_client::{At, Cluster};

/// The allowed deviation of a broker's disk usage and traffic from the mean.
pub const BALANCE_TOLERANCE_PERCENT: u8 = 10;

/// Topics, each with one partition or with `None` for all. Without a list, it selects the whole cluster.
#[derive(Clone, Default)]
pub struct Partitions(pub Option<Vec<(String, Option<i32>)>>);

impl Partitions {
    /// Selects exactly these partitions.
    pub fn of(partitions: impl IntoIterator<Item = At>) -> Partitions {
        Partitions(Some(partitions.into_iter().map(|(topic, index)| (topic, Some(index))).collect()))
    }

    async fn expand(&self, cluster: &Cluster) -> Result<Option<Vec<At>>> {
        let Some(selected) = &self.0 else { return Ok(None) };
        let mut all = Vec::new();
        for (topic, index) in selected {
            match index {
                Some(index) => all.push((topic.clone(), *index)),
                None => {
                    all.extend(topics::fetch(cluster, topic).await?.partitions.iter().map(|p| (topic.clone(), p.index)))
                }
            }
        }
        Ok(Some(all))
    }

    fn text(&self) -> String {
        let text = |(topic, index): &(String, Option<i32>)| {
            index.map_or_else(|| format!("topic {topic}"), |index| format!("{topic}-{index}"))
        };
        self.0.as_ref().map_or_else(|| "all topics".to_owned(), |selected| list(selected.iter().map(text)))
    }

    fn arguments(&self) -> impl Iterator<Item = String> {
        self.0
            .iter()
            .flatten()
            .map(|(topic, index)| index.map_or_else(|| topic.clone(), |index| format!("{topic}:{index}")))
    }
}
