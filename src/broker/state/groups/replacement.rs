//! Static member replacements that are not committed to the log yet. The group stores them so that it can roll them
//! back.

use std::sync::Arc;

use super::command::Protocol;
use super::group::{Group, GroupContext, GroupState};
use super::member::Member;
use super::record::GroupMetadata;
use crate::coordinator::Lease;

/// A static member's state before another process replaced it in a stable group.
#[derive(Debug)]
pub(super) struct Replacement {
    new_id: Arc<str>,
    old_id: Arc<str>,
    protocols: Vec<Protocol>,
    rebalance_timeout_ms: i32,
    session_timeout_ms: i32,
}

impl Replacement {
    pub(super) fn new(old: &Member, new_id: Arc<str>) -> Replacement {
        Replacement {
            new_id,
            old_id: old.id.clone(),
            protocols: old.protocols.clone(),
            rebalance_timeout_ms: old.rebalance_timeout_ms,
            session_timeout_ms: old.session_timeout_ms,
        }
    }
}

impl Group {
    /// Drops the pending replacements whose new IDs are in a committed group record.
    pub(super) fn confirm_replacements(&mut self, saved: &GroupMetadata) {
        self.pending_replacements.retain(|r| saved.members.iter().all(|member| member.member_id != r.new_id));
    }

    /// Rolls back the replacements in a group record that could not be written, as Kafka does
    /// (`GroupMetadataManager.updateStaticMemberThenRebalanceOrCompleteJoin`). Another coordinator would know these
    /// members only by their old IDs. A group that has left this generation persists its members with the next one.
    pub(super) fn roll_back_replacements(&mut self, saved: &GroupMetadata, cx: &mut GroupContext<'_>) {
        if self.state != GroupState::Stable || self.generation != saved.generation {
            return;
        }
        while let Some(at) = self
            .pending_replacements
            .iter()
            .rposition(|r| saved.members.iter().any(|member| member.member_id == r.new_id))
        {
            let lost = self.pending_replacements.remove(at);
            // The member was replaced again, so the later replacement inherits the ID to roll back to.
            if let Some(later) = self.pending_replacements.iter_mut().find(|r| r.old_id == lost.new_id) {
                *later = Replacement { new_id: later.new_id.clone(), ..lost };
                continue;
            }
            let was_leader = self.is_leader(&lost.new_id);
            let Some(mut member) = self.remove(&lost.new_id) else { continue };
            member.id = lost.old_id.clone();
            member.protocols = lost.protocols;
            member.rebalance_timeout_ms = lost.rebalance_timeout_ms;
            member.session_timeout_ms = lost.session_timeout_ms;
            member.session = Lease::IDLE;
            if was_leader {
                self.leader = Some(lost.old_id.clone());
            }
            self.insert(member);
            self.keep_alive(&lost.old_id, cx.now, cx.timers);
        }
    }
}
