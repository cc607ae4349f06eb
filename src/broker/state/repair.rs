//! Decides when a damaged replica leaves the ISR to fetch its records again.
//!
//! A repair copies everything after the damage, which can take hours. Until then the replica still stores new records
//! safely, so it stays in the ISR while producers need it there.

use crate::metadata::PartitionImage;
use logbus_model::BrokerId;

/// How damage affects a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The log cannot be opened.
    Offline,
    /// The log lacks segments or cannot follow a leader, so it must not count as in sync.
    OutOfSync,
    /// Some batches are corrupt, and a read of them has failed in the current leader epoch.
    FailsReads,
    /// Some batches are corrupt, but no reader has needed them in the current leader epoch.
    Dormant,
}

/// The next step of a damaged member of the ISR or the ELR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairStep {
    /// Keep the log and the role.
    Wait,
    /// Leave the ISR, and rejoin it at once with the same log. The protocol has no other way for a leader to resign.
    Resign,
    /// Leave the ISR, and fetch the damaged part again.
    Leave,
}

/// Returns the next step for broker `me`. `others_in_sync` counts the other ISR members whose brokers are active.
pub fn next_step(
    state: &PartitionImage,
    me: BrokerId,
    damage: Damage,
    others_in_sync: usize,
    min_insync: usize,
) -> RepairStep {
    // If the minimum needs every replica, there is no better time than when all the others are in sync.
    let required = min_insync.min(state.replicas.len().saturating_sub(1));
    let is_needed = state.isr.contains(&me) && others_in_sync < required;

    match damage {
        // Even the last replica leaves, so that the partition shows as offline.
        Damage::Offline => RepairStep::Leave,
        _ if others_in_sync == 0 => RepairStep::Wait,
        Damage::FailsReads if is_needed && state.leader == me => RepairStep::Resign,
        Damage::FailsReads | Damage::Dormant if is_needed => RepairStep::Wait,
        _ => RepairStep::Leave,
    }
}

#[cfg(test)]
mod tests {
    use super::Damage::{Dormant, FailsReads, Offline, OutOfSync};
    use super::RepairStep::{Leave, Resign, Wait};
    use super::*;

    #[test]
    fn a_repair_waits_until_the_isr_can_spare_the_replica() {
        // Broker 1 is damaged, and the first member of the ISR leads.
        for (replicas, min_insync, isr, damage, expected) in [
            (3, 2, vec![1, 2, 3], FailsReads, Leave),
            (3, 2, vec![2, 1, 3], Dormant, Leave),
            (3, 1, vec![1, 2], FailsReads, Leave),
            (3, 2, vec![1, 2], FailsReads, Resign),
            (3, 2, vec![1, 2], Dormant, Wait),
            (3, 2, vec![2, 1], FailsReads, Wait),
            (3, 2, vec![2, 1], OutOfSync, Leave),
            // A member of the ELR does not count toward the minimum.
            (3, 2, vec![2], Dormant, Leave),
            // No other replica can supply the records.
            (3, 2, vec![1], OutOfSync, Wait),
            (1, 1, vec![1], FailsReads, Wait),
            (1, 1, vec![1], Offline, Leave),
            // The minimum needs every replica.
            (2, 2, vec![1, 2], FailsReads, Leave),
            (3, 3, vec![2, 1, 3], Dormant, Leave),
            (3, 3, vec![2, 1], Dormant, Wait),
        ] {
            let state = PartitionImage {
                replicas: (1..=replicas).map(BrokerId).collect(),
                isr: isr.iter().copied().map(BrokerId).collect(),
                leader: BrokerId(isr[0]),
                ..PartitionImage::default()
            };
            let others_in_sync = isr.iter().filter(|id| **id != 1).count();

            let step = next_step(&state, BrokerId(1), damage, others_in_sync, min_insync);
            assert_eq!(step, expected, "{replicas} replicas, minimum {min_insync}, ISR {isr:?}, {damage:?}");
        }
    }
}
