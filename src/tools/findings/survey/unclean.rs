//! Offline partitions that no broker can restore by returning, so that they need an unclean election.

use crate::reading::{MAX_NAMED, Reading};
use logbus_client::{Metadata, Partition};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::health::Facts;

/// Adds the unclean election and its risk to the reading of the offline partitions. Returns whether any needs one.
pub(super) fn advise(offline: &mut Reading, facts: &Facts, metadata: &Metadata) -> bool {
    // Stale metadata must not lead to advice that can lose records.
    if !offline.is_above_limit() || !facts.evidence.is_complete() {
        return false;
    }

    let partitions = metadata.topics.iter().flat_map(|(name, t)| t.partitions.iter().map(move |p| (name.as_str(), p)));
    let live: Vec<i32> = facts.live.iter().copied().filter(|id| metadata.brokers.contains_key(id)).collect();
    let Some((text, command)) = advice(partitions, &live) else { return false };

    offline.detail = format!("{}; {text}", offline.detail);
    offline.next = Some(command.into());
    true
}

/// Returns whether a partition without a leader has all its brokers running, and only out-of-sync replicas online.
fn needs_unclean_election(partition: &Partition, live: &[i32]) -> bool {
    let is_online = |id: &i32| !partition.offline.contains(id);
    partition.replicas.iter().all(|id| live.contains(id))
        && partition.replicas.iter().any(is_online)
        && !partition.isr.iter().any(is_online)
}

fn advice<'a>(
    partitions: impl Iterator<Item = (&'a str, &'a Partition)>,
    live: &[i32],
) -> Option<(String, SuggestedCommand)> {
    let (stuck, others): (Vec<_>, Vec<_>) =
        partitions.filter(|(_, p)| p.leader < 0).partition(|(_, p)| needs_unclean_election(p, live));
    if stuck.is_empty() {
        return None;
    }
    let command = SuggestedCommand::new("partitions elect");
    // `--all` would also cover the partitions that can still return without loss.
    let command = if others.is_empty() && stuck.len() > MAX_NAMED {
        command.flag("--all")
    } else {
        stuck.iter().take(MAX_NAMED).fold(command, |command, (topic, p)| command.arg(format!("{topic}:{}", p.index)))
    };
    let text = format!(
        "for {}, all brokers are running but no in-sync replica is left: restore the last leader's log directory, or \
         else run an unclean election, which permanently loses any records that the new leader lacks",
        plural(stuck.len(), "partition")
    );
    Some((text, command.flag("--unclean --dry-run")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ErrorCode;

    fn leaderless(index: i32, replicas: &[i32], isr: &[i32], offline: &[i32]) -> Partition {
        let replicas = replicas.to_vec();
        let isr = isr.to_vec();
        let offline = offline.to_vec();
        Partition { index, leader: -1, leader_epoch: 1, replicas, isr, offline, error: ErrorCode::LeaderNotAvailable }
    }

    fn suggested(partitions: &[Partition]) -> Option<String> {
        advice(partitions.iter().map(|p| ("t", p)), &[1, 2]).map(|(_, command)| command.into())
    }

    #[test]
    fn suggests_an_unclean_election_only_for_partitions_that_no_broker_can_restore() {
        let broker_is_down = leaderless(9, &[1, 3], &[], &[3]);
        let in_sync = leaderless(7, &[1, 2], &[1], &[]);
        let nothing_online = leaderless(8, &[2], &[], &[2]);
        assert_eq!(suggested(&[broker_is_down.clone(), in_sync, nothing_online]), None);
        let mut partitions: Vec<Partition> = (0..6).map(|index| leaderless(index, &[1, 2], &[], &[2])).collect();
        assert_eq!(suggested(&partitions).unwrap(), "logbus partitions elect --all --unclean --dry-run");
        partitions.insert(0, broker_is_down);
        assert_eq!(suggested(&partitions).unwrap(), "logbus partitions elect t:0 t:1 t:2 t:3 t:4 --unclean --dry-run");
    }
}
