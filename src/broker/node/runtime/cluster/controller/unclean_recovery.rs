//! Runs unclean recovery (KIP-966), and handles the requests that need its reports.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Controller, ControllerReply, EventLoop};
use logbus_model::TimestampMs;
use logbus_state::controller::{
    ConfigRules, Context, Decision, Refusal, UncleanRecoveryManager, list_partition_reassignments,
};
use logbus_state::metadata::ConfigKind;
use logbus_wire::messages::describe_recoveries::{DescribeRecoveriesRequest, DescribeRecoveriesResponse};
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;

/// How long a requested unclean election waits for the reports of running brokers, as in the KIP's strategy Aggressive.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);
const REPORT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Creates the manager of a controller that has just become active.
pub(super) fn manager(rules: &dyn ConfigRules) -> UncleanRecoveryManager {
    let timeout = rules.default_value(ConfigKind::Broker, "unclean.recovery.timeout.ms");
    UncleanRecoveryManager::new(timeout.and_then(|text| text.trim().parse().ok()).unwrap_or(300_000))
}

impl EventLoop {
    /// Elects the leaders that the latest heartbeats have made possible.
    pub(super) fn run_unclean_recovery(&mut self) {
        let Some(active) = &mut self.active else { return };
        let ctx = Context { image: &active.tip, rules: &*active.rules, defaults: active.settings.defaults };
        let records = active.recovery.recover(&ctx, &active.sessions, TimestampMs::steady());
        if !records.is_empty() {
            tracing::info!(
                partitions = records.len(),
                "compared the logs of partitions without a leader, and elected the most complete replicas"
            );
            self.process_own(|_| Decision { records, answer: () });
        }
    }
}

impl Controller {
    /// Waits briefly until the running brokers have reported their logs, because a partition may have lost its leader
    /// only just now.
    pub(super) async fn wait_for_reports(&self) -> Result<(), Refusal> {
        let deadline = Instant::now() + REPORT_TIMEOUT;
        loop {
            let polled = self.execute(|active, _| Ok(Decision::only(active.recovery.expects_reports(&active.tip))));
            if !polled.await?.answer || Instant::now() >= deadline {
                return Ok(());
            }
            sleep(REPORT_POLL_INTERVAL).await;
        }
    }

    /// Handles ListPartitionReassignments, with the state of unclean recovery if the request asks for it.
    ///
    /// # Errors
    /// `NOT_CONTROLLER`.
    pub(crate) async fn describe_recoveries(
        &self,
        request: DescribeRecoveriesRequest,
    ) -> Result<ControllerReply<DescribeRecoveriesResponse>, Refusal> {
        let DescribeRecoveriesRequest { timeout_ms, topics, include_recoveries } = request;
        self.execute(move |active, now| {
            let request = ListPartitionReassignmentsRequest { timeout_ms, topics };
            let mut response = DescribeRecoveriesResponse::from(list_partition_reassignments(&active.tip, &request));
            if include_recoveries {
                response.recoveries = Some(active.recovery.describe(&active.ctx(), now));
                response.brokers_without_log_info = Some(active.recovery.brokers_without_log_info(&active.tip));
            }
            Ok(Decision::only(response))
        })
        .await
    }
}
