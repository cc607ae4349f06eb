//! LeaveGroup.

use std::sync::Arc;

use super::command::{Leave, LeaveResult, Leaving};
use super::events::{Cause, ClientReason};
use super::group::{Group, GroupContext, GroupState};
use logbus_model::ErrorCode;

impl Group {
    /// Handles a LeaveGroup, with a single rebalance for all leaving members.
    pub(super) fn leave(
        &mut self,
        leave: &Leave,
        reasons: &[Option<String>],
        cx: &mut GroupContext<'_>,
    ) -> LeaveResult {
        let mut members = Vec::new();
        let mut left = Vec::new();
        let mut first_reason = None;
        for (index, leaving) in leave.members.iter().enumerate() {
            let result = self.leave_one(leaving, cx);
            members.push(result.as_ref().err().copied().unwrap_or(ErrorCode::None));
            let Ok(member_id) = result else { continue };
            let client_reason = ClientReason(reasons.get(index).and_then(Option::as_deref));
            let message = format!(
                "[Group {}] Member {member_id} has left group through explicit `LeaveGroup` request; {client_reason}",
                self.id
            );
            self.log(Some(&member_id), &message, cx);
            first_reason.get_or_insert(client_reason);
            left.push(member_id);
        }
        if let Some(client_reason) = first_reason {
            match self.state {
                GroupState::Stable | GroupState::CompletingRebalance => {
                    let reason =
                        format!("explicit `LeaveGroup` request for ({}) members; {client_reason}", left.join(", "));
                    self.prepare_rebalance(&Cause { member: left.first().cloned(), reason }, cx);
                }
                GroupState::PreparingRebalance => self.maybe_complete_join(cx),
                GroupState::Empty => {}
            }
        }
        LeaveResult { error: ErrorCode::None, members }
    }

    /// Removes one member and returns its id.
    fn leave_one(&mut self, leaving: &Leaving, cx: &mut GroupContext<'_>) -> Result<Arc<str>, ErrorCode> {
        if leaving.member_id.is_empty() {
            let holder = leaving.instance_id.as_deref().and_then(|id| self.static_members.get(id).cloned());
            let member_id = holder.ok_or(ErrorCode::UnknownMemberId)?;
            self.evict(&member_id, cx);
            return Ok(member_id);
        }
        if self.pending_joins.remove(leaving.member_id.as_str()).is_none() {
            self.validate_member(&leaving.member_id, leaving.instance_id.as_deref())?;
            self.evict(&leaving.member_id, cx);
        }
        Ok(leaving.member_id.as_str().into())
    }
}
