//! Checks for an active controller, fenced brokers and clock skew.

use std::time::Duration;

use super::{Health, Step};
use crate::cluster::{self, Side};
use crate::evidence::Evidence;
use crate::{OpsError, quorum};
use logbus_client::Cluster;
use logbus_model::TimestampMs;

/// Clock skew at which token validation fails (`sasl.oauthbearer.clock.skew.seconds`).
const MAX_SKEW_MS: i64 = 30_000;

/// Runs the cluster-wide checks.
pub(super) async fn check(cluster: &Cluster) -> Vec<Step> {
    const CONTROLLER: &str = "controller";
    let detail = match Evidence::leader_now(cluster).await {
        Ok(Ok(leader)) => leader.map_or_else(|| "a controller is active".to_owned(), |id| format!("{id} is active")),
        Ok(Err(why)) => {
            let hint = "`logbus quorum describe` lists the voters; a majority of them must be running";
            return vec![Step::new(CONTROLLER, "the cluster", Health::Failed, why).with_hint(hint)];
        }
        Err(OpsError::Client(error)) => return vec![Step::failed(CONTROLLER, "the cluster", &error)],
        Err(error) => return vec![Step::new(CONTROLLER, "the cluster", Health::Failed, error.to_string())],
    };
    let mut steps = vec![Step::new(CONTROLLER, "the cluster", Health::Ok, detail)];
    if let Ok(known) = cluster::nodes(cluster, Side::Brokers, true).await {
        steps.extend(known.nodes.iter().filter(|node| node.fenced).map(|node| {
            let (subject, detail) = match node.host.as_str() {
                "" => (format!("broker {}", node.id), "it holds replicas, but is down"),
                _ => (format!("broker {} at {}", node.id, node.address()), "it is registered but fenced"),
            };
            Step::new("brokers", &subject, Health::Warning, detail).with_hint(
                "check that it is running; on its machine, `logbus doctor --node server.properties` shows why it \
                 cannot join the cluster",
            )
        }));
    }
    let sent_ms = TimestampMs::now().0;
    if let Ok(quorum) = quorum::describe(cluster, Side::Brokers).await
        && let Some(remote_ms) = quorum.leader().and_then(|leader| leader.last_fetch)
    {
        steps.push(check_clock(quorum.leader_id, remote_ms, sent_ms, TimestampMs::now().0));
    }
    steps
}

/// Compares the controller's clock with the local time between request and response.
fn check_clock(controller: i32, remote_ms: i64, sent_ms: i64, received_ms: i64) -> Step {
    // The controller read its clock at some point between the two.
    let ahead = if remote_ms < sent_ms { remote_ms - sent_ms } else { (remote_ms - received_ms).max(0) };
    let subject = format!("controller {controller}");
    if ahead.abs() < MAX_SKEW_MS {
        return Step::new("clock", &subject, Health::Ok, "its clock matches this machine's");
    }
    let time = humantime::format_duration(Duration::from_secs(ahead.unsigned_abs() / 1000));
    let direction = if ahead > 0 { "ahead of" } else { "behind" };
    Step::new("clock", &subject, Health::Warning, format!("its clock is {time} {direction} this machine's")).with_hint(
        "clock skew can invalidate tokens and certificates, and gives records wrong timestamps: `timedatectl` shows \
         which machine is not synchronized",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_skew_excludes_the_round_trip_time() {
        let detail = |remote_ms| check_clock(1, remote_ms, 1_000_000, 1_040_000).detail;
        for together in [1_000_000, 1_040_000, 1_069_000, 971_000] {
            assert_eq!(detail(together), "its clock matches this machine's");
        }
        assert_eq!(detail(1_340_000), "its clock is 5m ahead of this machine's");
        assert_eq!(detail(940_000), "its clock is 1m behind this machine's");
    }
}
