//! Offline partitions that no broker can restore by returning, so that they need an unclean election.

use crate::reading::MAX_NAMED;
use crate::{Fix, Snapshot};
use logbus_client::{At, Partition};
use logbus_ops::health::{self, Inspection};

/// The consequence, which every finding with that fix states.
pub(crate) const LOSS: &str = "an unclean election permanently loses any records that the new leader lacks";

/// Returns those partitions, sorted.
pub(super) fn candidates(inspection: &Inspection) -> Vec<At> {
    let Inspection { facts, metadata, recoveries, .. } = inspection;
    let is_waiting = recoveries.iter().any(|each| each.candidate >= 0 && each.replicas.iter().any(|r| r.is_awaited));
    // Stale metadata must not lead to advice that can lose records, and a controller that waits has its own finding.
    if !facts.evidence.is_complete() || is_waiting {
        return Vec::new();
    }

    let live = Vec::from_iter(facts.live.iter().copied().filter(|id| metadata.brokers.contains_key(id)));
    let is_candidate = |(topic, index): &&At| {
        health::partition(metadata, topic, *index).is_some_and(|partition| needs_unclean_election(partition, &live))
    };
    facts.offline.iter().filter(is_candidate).cloned().collect()
}

/// Returns whether a partition without a leader has all its brokers running, and only out-of-sync replicas online.
fn needs_unclean_election(partition: &Partition, live: &[i32]) -> bool {
    let is_online = |id: &i32| !partition.offline.contains(id);
    partition.leader < 0
        && partition.replicas.iter().all(|id| live.contains(id))
        && partition.replicas.iter().any(is_online)
        && !partition.isr.iter().any(is_online)
}

/// Returns the election for those of some offline partitions that need one.
pub(crate) fn election<'a>(snapshot: &Snapshot, offline: impl IntoIterator<Item = &'a At>) -> Option<Fix> {
    if snapshot.nodes.no_controller.is_some() {
        return None;
    }
    let candidates = &snapshot.investigation().without_clean_leader;
    let stuck = Vec::from_iter(offline.into_iter().filter(|at| candidates.binary_search(at).is_ok()));
    if stuck.is_empty() {
        return None;
    }

    // An election in all partitions would also cover those that can still return without loss.
    let is_all = stuck.len() == snapshot.nodes.partitions.iter().filter(|each| each.is_offline).count();
    let named = if is_all && stuck.len() > MAX_NAMED { 0 } else { MAX_NAMED };
    Some(Fix::ElectUnclean { partitions: stuck.into_iter().take(named).cloned().collect() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::fixtures::{investigated, partition};
    use crate::cluster::{Investigation, UnhealthyPartition};
    use crate::snapshot::NodeFacts;
    use logbus_model::ErrorCode;

    #[test]
    fn only_a_partition_that_no_broker_can_restore_needs_one() {
        let needs = |replicas: &[i32], isr: &[i32], offline: &[i32]| {
            let [replicas, isr, offline] = [replicas, isr, offline].map(<[i32]>::to_vec);
            let error = ErrorCode::LeaderNotAvailable;
            let leaderless = Partition { index: 0, leader: -1, leader_epoch: 1, replicas, isr, offline, error };
            needs_unclean_election(&leaderless, &[1, 2])
        };
        assert!(needs(&[1, 2], &[], &[2]));
        assert!(!needs(&[1, 3], &[], &[3]), "a broker is down");
        assert!(!needs(&[1, 2], &[1], &[]), "a replica is in sync");
        assert!(!needs(&[2], &[], &[2]), "no replica is online");
    }

    #[test]
    fn it_covers_all_partitions_only_if_all_need_it() {
        let next = |offline: i32, stuck: i32| {
            let at = |index| ("t".to_owned(), index);
            let partitions =
                (0..offline).map(|index| UnhealthyPartition { at: at(index), ..partition(&[1], true, false) });
            let nodes = NodeFacts { partitions: partitions.collect(), ..NodeFacts::default() };
            let without_clean_leader = (0..stuck).map(at).collect();
            let all = investigated(nodes, Investigation { without_clean_leader, ..Investigation::default() });

            let found = all.evaluate().findings.remove(0);
            assert_eq!(found.to_string().contains(LOSS), stuck > 0);
            found.next.to_string()
        };
        assert!(!next(1, 0).contains("--unclean"));
        assert_eq!(next(6, 6), "logbus partitions elect --all --unclean --dry-run");
        assert_eq!(next(7, 6), "logbus partitions elect t:0 t:1 t:2 t:3 t:4 --unclean --dry-run");
    }
}
