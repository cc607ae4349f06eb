//! Runs the review of demotions on a faster clock, so that a run has room for several probations.

use super::super::context::Ctx;
use super::super::time::{BROKER_SESSION_MS, DEMOTION_SPEEDUP, MS};
use super::{Controller, DEFAULTS, rules};
use logbus_model::{BrokerId, Offset, TimestampMs};
use logbus_state::controller::{BrokerSessions, Context, DemotionManager};
use logbus_wire::messages::replica_log_info::DelayReport;

/// The active controller's state for demotions.
pub(super) struct Reviews {
    manager: DemotionManager,
    /// The brokers' last heartbeats, on the faster clock.
    sessions: BrokerSessions,
}

impl Reviews {
    pub(super) fn new() -> Reviews {
        let sessions = BrokerSessions::new(BROKER_SESSION_MS * DEMOTION_SPEEDUP);
        Reviews { manager: DemotionManager::default(), sessions }
    }
}

impl Controller {
    /// Records the report of a heartbeat, and demotes and restores brokers.
    pub(super) fn review_demotions(
        &mut self,
        id: BrokerId,
        epoch: i64,
        report: Option<DelayReport>,
        ctx: &mut Ctx<'_>,
    ) {
        let Some(active) = self.active.as_mut().filter(|_| self.raft.is_active()) else { return };
        let Reviews { manager, sessions } = &mut active.reviews;
        let now = TimestampMs((ctx.now / MS) as i64 * DEMOTION_SPEEDUP);
        sessions.touch(id, false, Offset::NONE, now);
        manager.report(id, epoch, report);

        let rules = rules::Rules { min_insync: self.topic.min_insync };
        let context = Context { image: &active.tip, rules: &rules, defaults: DEFAULTS };
        let records = manager.review(&context, sessions, now).records;
        if records.is_empty() {
            return;
        }

        let before = active.tip.clone();
        self.propose(records, ctx);
        if let Some(active) = &self.active {
            ctx.oracle.demotions.reviewed(&before, &active.tip);
        }
    }
}
