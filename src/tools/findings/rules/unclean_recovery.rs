//! Finds the offline partitions that have a running replica, and whose controller waits for others that may have more
//! records.

use crate::cluster::named_brokers;
use crate::collect::Collected;
use crate::reading::{MAX_NAMED, Reading};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Fix, Kind, Next, Severity};
use logbus_model::{CollectRows as _, format};
use logbus_wire::messages::describe_recoveries::PartitionRecovery;

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    if !facts.evidence.has_controller() {
        return Outcome::unchecked();
    }
    let Some((reading, next)) = wait(&collected.inspection.recoveries, &facts.live) else { return Outcome::default() };
    Outcome::above_limit(reading, CheckId::UncleanRecovery, Kind::RecoveryWaiting, Severity::Fail, next)
}

/// Describes what the controller waits for, if it does.
fn wait(recoveries: &[PartitionRecovery], live: &[i32]) -> Option<(Reading, Next)> {
    let is_waiting = |recovery: &&PartitionRecovery| {
        recovery.candidate >= 0 && recovery.replicas.iter().any(|replica| replica.is_awaited)
    };
    let mut waiting = Vec::from_iter(recoveries.iter().filter(is_waiting));
    if waiting.is_empty() {
        return None;
    }
    let is_at_risk = waiting.iter().any(|recovery| !recovery.is_candidate_complete);
    waiting.retain(|recovery| !is_at_risk || !recovery.is_candidate_complete);

    let replicas = waiting.iter().flat_map(|recovery| &recovery.replicas);
    let awaited = replicas.filter(|replica| replica.is_awaited).map(|replica| replica.broker_id).to_set();
    let brokers = named_brokers(&awaited);
    if !is_at_risk {
        let detail = format!("the controller waits for reports from {brokers}; no committed record is at risk");
        return Some((Reading::count(waiting.len(), 0, detail), format!("start {brokers}, or wait").into()));
    }

    let is_limited = waiting.iter().all(|recovery| recovery.remaining_ms >= 0);
    let limit = match waiting.iter().map(|recovery| recovery.remaining_ms).max() {
        Some(ms) if is_limited => format!(" up to {}", format::millis(ms)),
        _ => String::new(),
    };
    let mut detail = format!(
        "the controller waits{limit} for {brokers}, which may have more records; an unclean election would end the \
         wait and lose them"
    );
    if let Some(id) = awaited.iter().find(|id| live.contains(id)) {
        detail += &format!(". Broker {id} is running: if the wait lasts, its log says why it cannot open the replica");
    }

    let named = waiting.iter().filter(|_| waiting.len() <= MAX_NAMED);
    let partitions = named.map(|recovery| (recovery.topic.clone(), recovery.partition)).collect();
    Some((Reading::count(waiting.len(), 0, detail), Fix::ElectUnclean { partitions }.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::describe_recoveries::ReplicaRecovery;

    fn awaiting(broker_id: i32, candidate: i32, remaining_ms: i64) -> PartitionRecovery {
        let replicas = vec![ReplicaRecovery { broker_id, is_awaited: true, ..ReplicaRecovery::default() }];
        let topic = "t".to_owned();
        PartitionRecovery { topic, partition: 0, candidate, remaining_ms, replicas, is_candidate_complete: false }
    }

    #[test]
    fn a_partition_without_a_running_replica_gets_no_advice() {
        assert!(wait(&[awaiting(3, -1, -1)], &[]).is_none());
    }

    #[test]
    fn a_complete_candidate_needs_no_unclean_election() {
        let recovery = PartitionRecovery { is_candidate_complete: true, ..awaiting(3, 1, 20_000) };
        let (reading, next) = wait(&[recovery], &[]).unwrap();
        assert!(reading.detail.ends_with("no committed record is at risk"), "{}", reading.detail);
        assert_eq!(next.fix(), None);
    }

    #[test]
    fn the_check_names_the_awaited_brokers_and_a_limit_only_if_every_wait_has_one() {
        let (limited, next) = wait(&[awaiting(3, 1, 20_000)], &[]).unwrap();
        assert!(limited.detail.starts_with("the controller waits up to 20s for broker 3,"), "{}", limited.detail);
        assert_eq!(next.to_string(), "logbus partitions elect t:0 --unclean --dry-run");

        let (unlimited, _) = wait(&[awaiting(3, 1, 20_000), awaiting(2, 1, -1)], &[2]).unwrap();
        assert!(unlimited.detail.contains("Broker 2 is running") && !limited.detail.contains("is running"));
        assert!(unlimited.detail.starts_with("the controller waits for brokers 2"), "{}", unlimited.detail);
    }
}
