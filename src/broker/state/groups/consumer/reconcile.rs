//! Moves a member one step toward its target assignment.

use std::sync::Arc;

use super::super::modern::Context;
use super::group::ConsumerGroup;
use super::member::{CurrentAssignment, Member, MemberState, Owned, Partition, Partitions, Step};
use crate::metadata::MetadataImage;

impl ConsumerGroup {
    /// Updates a member's current assignment. `reported` has the partitions that it claims to own, if it sent them.
    /// Returns whether its assigned partitions changed.
    pub(super) fn reconcile(
        &mut self,
        id: &Arc<str>,
        reported: Option<&Partitions>,
        is_resubscribed: bool,
        cx: &mut Context<'_>,
    ) -> bool {
        let Some(member) = self.members.get(id) else { return false };
        if member.is_reconciled_to(self.target.epoch) && !is_resubscribed {
            return false;
        }
        let next = self.next_assignment(member, reported, cx.image);
        let current = &member.current;
        let has_changed = !next.assigned.keys().eq(current.assigned.keys());
        let is_same = !has_changed && (next.epoch, next.state) == (current.epoch, current.state);
        let is_classic = member.is_classic();
        let is_revoking = next.state == MemberState::UnrevokedPartitions;
        if !is_same || next.revoking != current.revoking {
            self.set_current(id, next, cx);
            self.await_step(id, None, cx);
        }
        if !is_classic {
            self.await_step(id, is_revoking.then_some(Step::Revoke), cx);
        }
        has_changed
    }

    fn next_assignment(
        &self,
        member: &Member,
        reported: Option<&Partitions>,
        image: &MetadataImage,
    ) -> CurrentAssignment {
        let current = &member.current;
        let may_own = |partitions: &Owned| {
            !partitions.is_empty() && reported.is_none_or(|owned| partitions.keys().any(|p| owned.contains(p)))
        };
        let is_subscribed = |(topic_id, _): &Partition| {
            let topic = image.topic_by_id(*topic_id);
            topic.is_some_and(|topic| self.member_subscribes_to(&member.metadata, topic.name.as_str()))
        };
        let is_wanted = |partition: &Partition| member.target.contains(partition) && is_subscribed(partition);
        let step = |epoch, state, assigned, revoking| CurrentAssignment {
            epoch,
            previous_epoch: current.epoch,
            state,
            assigned,
            revoking,
        };
        let split = |keeps: &dyn Fn(&Partition) -> bool| -> (Owned, Owned) {
            current.assigned.iter().partition(|(partition, _)| keeps(partition))
        };

        // One revocation at a time, except that topics which the member has dropped need no new target to go.
        if may_own(&current.revoking) {
            let (assigned, mut revoking) = split(&is_subscribed);
            revoking.extend(&current.revoking);
            return step(current.epoch, MemberState::UnrevokedPartitions, assigned, revoking);
        }
        let (mut assigned, revoking) = split(&is_wanted);
        if may_own(&revoking) {
            return step(current.epoch, MemberState::UnrevokedPartitions, assigned, revoking);
        }
        let mut state = MemberState::Stable;
        for partition in member.target.iter().filter(|p| !current.assigned.contains_key(p) && is_subscribed(p)) {
            if self.is_held(partition) && !current.revoking.contains_key(partition) {
                state = MemberState::UnreleasedPartitions;
            } else {
                assigned.insert(*partition, self.target.epoch);
            }
        }
        step(self.target.epoch, state, assigned, Owned::new())
    }
}
