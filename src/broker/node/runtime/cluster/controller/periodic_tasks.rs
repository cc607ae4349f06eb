//! Periodic tasks of the active controller: preferred leader election and delegation token expiry.

use std::time::Duration;

use super::{Active, EventLoop};
use logbus_model::TimestampMs;
use logbus_state::controller::{ConfigRules, Context, Decision, ElectionScan, remove_expired_tokens};
use logbus_state::metadata::ConfigKind;

/// Runs one batch of a task. The result is `true` if there is another.
type Decide = Box<dyn FnMut(&Context<'_>) -> Decision<bool> + Send + Sync>;

/// A periodic task.
pub(super) struct PeriodicTask {
    interval_ms: i64,
    due: TimestampMs,
    decide: Decide,
    log_message: &'static str,
}

/// Returns the configured periodic tasks of an active controller.
pub(super) fn tasks(rules: &dyn ConfigRules, now: TimestampMs) -> Vec<PeriodicTask> {
    let setting = |name: &str| rules.default_value(ConfigKind::Broker, name);
    let number = |name: &str, fallback: i64| {
        setting(name).and_then(|text| text.trim().parse::<i64>().ok()).filter(|n| *n > 0).unwrap_or(fallback)
    };
    let mut tasks = Vec::new();
    let mut add = |interval_ms: i64, log_message, decide: Decide| {
        tasks.push(PeriodicTask { interval_ms, due: now + interval_ms, decide, log_message });
    };
    if setting("auto.leader.rebalance.enable").is_none_or(|text| text.trim() == "true") {
        let interval = number("leader.imbalance.check.interval.seconds", 300).saturating_mul(1_000);
        let mut scan = ElectionScan::default();
        add(
            interval,
            "preferred leader election moved leadership back to preferred replicas",
            Box::new(move |ctx| scan.preferred(ctx)),
        );
    }
    if setting("delegation.token.secret.key").is_some() {
        let interval = number("delegation.token.expiry.check.interval.ms", 3_600_000);
        add(
            interval,
            "removed expired delegation tokens",
            Box::new(|ctx| remove_expired_tokens(ctx, TimestampMs::now())),
        );
    }
    tasks
}

impl Active {
    /// Returns the time at which the next task is due.
    pub(super) fn next_task_due(&self) -> Option<TimestampMs> {
        self.tasks.iter().map(|task| task.due).min()
    }
}

impl EventLoop {
    /// Runs the tasks that are due.
    pub(super) fn run_periodic_tasks(&mut self) {
        let now = TimestampMs::steady();
        let count = self.active.as_ref().map_or(0, |active| active.tasks.len());
        for index in 0..count {
            let run_task = move |active: &mut Active| {
                if active.tasks.get(index).is_none_or(|task| task.due > now) {
                    return Decision::only(());
                }
                // The context borrows all of `active`, so the task runs outside it.
                let mut task = active.tasks.remove(index);
                let Decision { records, answer: more } = (task.decide)(&active.ctx());
                if !records.is_empty() {
                    tracing::info!(changes = records.len(), "{}", task.log_message);
                }
                // Remaining work continues immediately, after any queued commands.
                task.due = if more { now } else { now + task.interval_ms };
                active.tasks.insert(index, task);
                Decision { records, answer: () }
            };
            self.process_own(run_task);
        }
    }

    /// Returns the time until the next periodic task or broker session deadline.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        let active = self.active.as_ref()?;
        let deadline = [active.sessions.next_deadline(), active.next_task_due()].into_iter().flatten().min()?;
        Some(Duration::from_millis(u64::try_from(deadline - TimestampMs::steady()).unwrap_or(0)))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use logbus_state::controller::Refusal;
    use logbus_state::metadata::{ConfigResource, MetadataImage};
    use logbus_wire::messages::create_topics::CreatableTopicConfigs;

    struct File(&'static [(&'static str, &'static str)]);

    impl ConfigRules for File {
        fn validate(&self, _: &MetadataImage, _: &ConfigResource, _: &BTreeMap<String, String>) -> Result<(), Refusal> {
            Ok(())
        }
        fn is_list(&self, _: ConfigKind, _: &str) -> bool {
            false
        }
        fn default_value(&self, _: ConfigKind, name: &str) -> Option<String> {
            self.0.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned())
        }
        fn topic_configs(&self, _: &MetadataImage, _: &BTreeMap<String, String>) -> Vec<CreatableTopicConfigs> {
            Vec::new()
        }
    }

    fn due(file: &'static [(&'static str, &'static str)]) -> Vec<i64> {
        tasks(&File(file), TimestampMs(1_000)).iter().map(|task| task.due - TimestampMs(1_000)).collect()
    }

    #[test]
    fn the_balance_check_defaults_to_five_minutes_and_is_configurable() {
        assert_eq!(due(&[]), [300_000]);
        assert_eq!(due(&[("leader.imbalance.check.interval.seconds", "2")]), [2_000]);
    }

    #[test]
    fn auto_leader_rebalance_can_be_disabled() {
        assert_eq!(due(&[("auto.leader.rebalance.enable", "false")]), [0; 0]);
    }
}
