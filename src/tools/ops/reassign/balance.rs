//! Balances replicas across brokers, while copying few bytes.

use std::collections::BTreeSet;

use super::layout::Layout;
use super::plan::{Plan, PlanError};
use logbus_planner::Goal;

/// Spreads replicas over the racks, and balances bytes to within `tolerance` of the mean (0.1 is 10%) and replica counts
/// over all live brokers.
///
/// Replicas on brokers that are down stay there, because the brokers may return. Use [`super::plan::drain`] to move
/// them.
pub fn rebalance(layout: &Layout, tolerance: f64) -> Plan {
    // Balancing has no goal that could be impossible.
    Plan::toward(layout, &Goal::Balance { replicas: true, leaders: false, tolerance }).unwrap_or_default()
}

/// Moves every replica onto `brokers` and balances the counts among them.
///
/// # Errors
/// [`PlanError`] if one of the brokers is not live, or there are too few.
pub fn onto(layout: &Layout, brokers: &BTreeSet<i32>) -> Result<Plan, PlanError> {
    Plan::toward(layout, &Goal::Onto(brokers.clone()))
}

#[cfg(test)]
mod tests;
