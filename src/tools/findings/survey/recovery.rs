//! Offline partitions that have a running replica, and whose controller waits for others that may have more records.

use crate::reading::{MAX_NAMED, Outcome, Reading, abbreviated_list};
use crate::{CheckId, Kind, Severity};
use logbus_model::{CollectRows as _, SuggestedCommand, format};
use logbus_wire::messages::describe_recoveries::PartitionRecovery;

/// Returns a failure while the controller waits.
pub(super) fn evaluate(recoveries: &[PartitionRecovery], is_running: impl Fn(i32) -> bool) -> Option<Outcome> {
    let is_waiting = |recovery: &&PartitionRecovery| {
        recovery.candidate >= 0 && recovery.replicas.iter().any(|replica| replica.is_awaited)
    };
    let mut waiting = Vec::from_iter(recoveries.iter().filter(is_waiting));
    let is_at_risk = waiting.iter().any(|recovery| !recovery.is_candidate_complete);
    if is_at_risk {
        waiting.retain(|recovery| !recovery.is_candidate_complete);
    }

    let replicas = waiting.iter().flat_map(|recovery| &recovery.replicas);
    let awaited = replicas.filter(|replica| replica.is_awaited).map(|replica| replica.broker_id).to_set();
    let brokers = match awaited.len() {
        0 => return None,
        1 => format!("broker {}", abbreviated_list(&awaited)),
        _ => format!("brokers {}", abbreviated_list(&awaited)),
    };

    if !is_at_risk {
        let detail = format!("the controller waits for reports from {brokers}; no committed record is at risk");
        let reading = Reading::count(CheckId::UncleanRecovery, waiting.len(), 0, detail);
        return Some(reading.is(Kind::RecoveryWaiting, Severity::Fail));
    }

    let is_limited = waiting.iter().all(|recovery| recovery.remaining_ms >= 0);
    let limit = match waiting.iter().map(|recovery| recovery.remaining_ms).max() {
        Some(ms) if is_limited => format!(" up to {}", format::millis(ms)),
        _ => String::new(),
    };
    let running = awaited.iter().find(|id| is_running(**id));
    let remark = running
        .map(|id| format!(". Broker {id} is running: if the wait lasts, its log says why it cannot open the replica"));

    let command = SuggestedCommand::new("partitions elect");
    let command = if waiting.len() > MAX_NAMED {
        command.flag("--all")
    } else {
        waiting
            .iter()
            .fold(command, |command, recovery| command.arg(format!("{}:{}", recovery.topic, recovery.partition)))
    };

    let detail = format!(
        "the controller waits{limit} for {brokers}, which may have more records; an unclean election would end the \
         wait and lose them{}",
        remark.unwrap_or_default()
    );
    let reading = Reading::count(CheckId::UncleanRecovery, waiting.len(), 0, detail);
    Some(reading.with_next(command.flag("--unclean --dry-run")).is(Kind::RecoveryWaiting, Severity::Fail))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::describe_recoveries::ReplicaRecovery;

    fn awaiting(broker_id: i32, candidate: i32, remaining_ms: i64) -> PartitionRecovery {
        let replicas = vec![ReplicaRecovery { broker_id, is_awaited: true, ..ReplicaRecovery::default() }];
        PartitionRecovery {
            topic: "t".to_owned(),
            partition: 0,
            candidate,
            remaining_ms,
            replicas,
            is_candidate_complete: false,
        }
    }

    #[test]
    fn a_partition_without_a_running_replica_gets_no_advice() {
        assert!(evaluate(&[awaiting(3, -1, -1)], |_| false).is_none());
    }

    #[test]
    fn a_complete_candidate_needs_no_unclean_election() {
        let recovery = PartitionRecovery { is_candidate_complete: true, ..awaiting(3, 1, 20_000) };
        let reading = evaluate(&[recovery], |_| false).unwrap().reading;
        assert!(reading.detail.ends_with("no committed record is at risk"), "{}", reading.detail);
        assert!(reading.next.is_none());
    }

    #[test]
    fn the_check_names_the_awaited_brokers_and_a_limit_only_if_every_wait_has_one() {
        let limited = evaluate(&[awaiting(3, 1, 20_000)], |_| false).unwrap().reading;
        assert!(
            limited.detail.starts_with(&format!("the controller waits up to {} for broker 3,", format::millis(20_000)))
        );
        assert_eq!(limited.next.as_deref(), Some("logbus partitions elect t:0 --unclean --dry-run"));
        let unlimited = evaluate(&[awaiting(3, 1, 20_000), awaiting(2, 1, -1)], |id| id == 2).unwrap().reading;
        assert!(unlimited.detail.contains("Broker 2 is running") && !limited.detail.contains("is running"));
        assert!(unlimited.detail.starts_with("the controller waits for brokers 2"), "{}", unlimited.detail);
    }
}
