//! Demotes and restores brokers by the delays in their heartbeats.

use super::EventLoop;
use logbus_model::TimestampMs;
use logbus_state::controller::{Context, Decision};
use logbus_state::metadata::DemotionCause;

impl EventLoop {
    /// Acts on the latest reports.
    pub(super) fn review_demotions(&mut self) {
        let Some(active) = &mut self.active else { return };
        let ctx = Context { image: &active.tip, rules: &*active.rules, defaults: active.settings.defaults };
        let Decision { records, answer: changes } =
            active.demotions.review(&ctx, &active.sessions, TimestampMs::steady());

        for (id, demotion) in changes {
            let Some(demotion) = demotion else {
                tracing::info!(broker = id.get(), "broker restored: it may rejoin the ISRs and lead again");
                continue;
            };
            let cause = match demotion.cause {
                DemotionCause::SlowDisk => "its disk is far slower than those of the other brokers",
                DemotionCause::HungDisk => "its disk hangs",
                DemotionCause::Unresponsive => "it responds far more slowly than the other brokers",
            };
            tracing::warn!(
                broker = id.get(),
                delay_ms = demotion.delay_ms,
                peer_delay_ms = demotion.peer_delay_ms,
                all_dirs = demotion.dirs.is_empty(),
                "broker demoted: {cause}"
            );
        }

        if !records.is_empty() {
            self.process_own(|_| Decision { records, answer: () });
        }
    }
}
