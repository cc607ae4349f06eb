//! Decides where replicas and leaders go. Every function is a deterministic function of a [`Snapshot`].
//!
//! [`plan`] first makes the moves that its goal forces (`placement`), and repairs the spread over racks. Both obey the
//! hard limits in `draft`: free space, racks and cordons. A local search (`search`) then lowers the imbalance that
//! `balance` measures, for the fewest bytes, and keeps each topic spread (`spread`). Last, `schedule` orders the moves, so
//! that the limits hold after each one. A partition without a leader is never moved: only its old replicas have its records.

mod balance;
mod demotion;
mod disks;
mod draft;
mod error;
pub mod failures;
mod goal;
mod impact;
pub mod log_dirs;
mod placement;
mod racks;
pub mod schedule;
mod search;
mod snapshot;
mod spread;
#[cfg(test)]
mod tests;

pub use disks::{DEFAULT_DISK_LIMIT, Disk};
pub use error::PlanError;
pub use goal::{Goal, Limits};
pub use impact::{BrokerImpact, LeftOut, Load, Plan};
pub use schedule::Move;
pub use snapshot::{Broker, Partition, Replica, Snapshot, Status};

use balance::Balance;
use draft::{Draft, FreedSpace};
use search::{Search, Steps};

/// Plans the moves that reach a goal, or that come closest to it if the goal is balance.
pub fn plan(snapshot: &Snapshot, goal: &Goal, limits: &Limits) -> Result<Plan, PlanError> {
    snapshot.validate()?;
    goal.validate(snapshot, limits)?;
    if let Goal::Demote(brokers) = goal {
        return Ok(demotion::plan(snapshot, brokers, limits));
    }
    let attempt = |freed| {
        let mut draft = Draft::new(snapshot, goal, limits, freed);
        arrange(&mut draft, goal)?;
        placement::check_racks_of_absent_brokers(&draft, goal, limits)?;
        let moves = schedule::order(snapshot, draft.moves(), limits.disk_percent);
        Ok(moves.map(|moves| Plan {
            notes: impact::out_of_reach(&draft, goal),
            left_out: LeftOut::offline(
                snapshot.partitions.iter().filter(|partition| goal.requires_move(snapshot, partition)),
            ),
            ..Plan::of(snapshot, moves)
        }))
    };
    // Moves may wait for each other's space in a cycle. Without freed space, every order works.
    attempt(FreedSpace::Reused)?.or_else(|_| attempt(FreedSpace::Ignored)?)
}

/// Checks moves that a user has chosen against the free space, and puts them in a safe order.
pub fn check(snapshot: &Snapshot, moves: Vec<Move>, limits: &Limits) -> Result<Plan, PlanError> {
    snapshot.validate()?;
    let partition = |m: &Move| snapshot.partition(&m.topic, m.partition);
    let left_out = LeftOut::offline(moves.iter().filter_map(partition));
    let moves = moves.into_iter().filter(|m| partition(m).is_some_and(|p| p.leader.is_some())).collect();
    Ok(Plan { left_out, ..Plan::of(snapshot, schedule::order(snapshot, moves, limits.disk_percent)?) })
}

fn arrange(draft: &mut Draft<'_>, goal: &Goal) -> Result<(), PlanError> {
    let mut replicas = Balance::of_replicas(draft, goal);
    let has_forced = placement::force(draft, &mut replicas, goal)?;
    let is_needed = has_forced
        || goal.moves_freely()
            && (placement::can_repair_racks(draft)
                || Search::new(draft, &mut replicas, Steps::Replicas).is_worthwhile());
    if is_needed {
        let steps = if goal.moves_freely() { Steps::Replicas } else { Steps::NewReplicas };
        let repair = |draft: &mut Draft<'_>, replicas: &mut Balance| {
            goal.moves_freely() && placement::repair_racks(draft, replicas)
        };
        repair(draft, &mut replicas);
        // The search may free the space that a repair lacked.
        while !matches!(goal, Goal::Replace { .. }) && Search::new(draft, &mut replicas, steps).run() {
            if !repair(draft, &mut replicas) {
                break;
            }
        }
    }
    draft.order_replicas();
    if !matches!(goal, Goal::Replace { .. }) {
        draft.choose_preferred_leaders();
    }
    if let Goal::Balance { leaders: true, tolerance, .. } = goal {
        let mut leaders = Balance::of_leaders(draft, *tolerance);
        let mut search = Search::new(draft, &mut leaders, Steps::Leaders);
        if is_needed || search.is_worthwhile() {
            search.run();
        }
    }
    Ok(())
}
