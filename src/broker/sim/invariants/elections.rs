//! An unclean leader election is the last resort. It needs `unclean.leader.election.enable`, or else an empty ISR and ELR
//! and a last known leader that could lead. In that case the invariants about committed records still apply.

use super::super::controller::{TOPIC, topic_config};
use super::directories::is_offline;
use super::{Violation, Violations};
use logbus_model::BrokerId;
use logbus_state::metadata::{MetadataImage, RecoveryState};

/// Checks the elections that controllers propose.
#[derive(Debug, Default)]
pub struct Elections {
    /// The number of unclean elections that the config allowed. Each may have lost committed records.
    pub unclean: u64,
    pub(super) found: Violations,
}

impl Elections {
    /// Checks one decision, given the images before and after it.
    pub(crate) fn decided(&mut self, before: &MetadataImage, after: &MetadataImage) {
        let (Some(old), Some(new)) = (before.topic(TOPIC), after.topic(TOPIC)) else { return };
        for ((part, old), (_, new)) in old.iter().zip(new.iter()) {
            let leader = new.leader;
            let is_elected = leader != old.leader && leader != BrokerId::NONE;
            let mut eligible = old.isr.iter().chain(old.elr());
            if !is_elected || new.recovery != RecoveryState::Recovering || eligible.clone().any(|id| *id == leader) {
                continue;
            }
            let can_lead = |id| after.is_active(id) && new.has_replica(id) && !is_offline(after, new, id);
            let is_left_to_last_leader =
                old.isr.is_empty() && old.elr().is_empty() && old.last_known_elr().iter().any(|id| can_lead(*id));
            let objection = match eligible.find(|id| can_lead(**id)) {
                Some(id) => format!("broker {id} is eligible"),
                None if topic_config(before, "unclean.leader.election.enable") == Some(true) => {
                    self.unclean += 1;
                    continue;
                }
                None if is_left_to_last_leader => continue,
                None => "it is disabled".to_owned(),
            };
            let what = format!("broker {leader} wins an unclean election of partition {part}, although {objection}");
            self.found.push(Violation { rule: "an unclean election is enabled and the last resort", what });
        }
    }
}
