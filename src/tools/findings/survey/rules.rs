//! The rules for the costly facts that need only a few lines each.

use crate::reading::{Outcome, Reading, abbreviated_list, partition_list};
use crate::{CheckId, Kind, Severity};
use logbus_model::{CollectRows as _, SuggestedCommand, plural};
use logbus_ops::health::{
    Absence, Facts, Limits, UnavailableCoordinator, Unit, UnprotectedPartitions, voters_not_following,
};

pub(super) fn reassignments(facts: &Facts) -> Outcome {
    const CHECK: CheckId = CheckId::Reassignments;
    let Some(moving) = &facts.moving else {
        return Reading::unanswered(CHECK, 0.0, Unit::Count, "the controller does not list them").into();
    };
    Reading::count(CHECK, moving.len(), 0, partition_list(moving))
        .with_next(
            "wait for the moves to finish; `logbus partitions reassign status --keep-throttle` shows their progress, and \
             `logbus partitions reassign cancel` previews their cancellation",
        )
        .above_limit_is(Kind::Reassigning, Severity::Warn)
}

/// Evaluates the share of non-preferred leaders on the worst affected broker.
pub(super) fn leader_imbalance(facts: &Facts, limits: &Limits) -> Outcome {
    let percent = |own: usize, lost: usize| lost as f64 / own as f64 * 100.0;
    let brokers = facts.preferred.iter().map(|(id, (own, lost))| (percent(*own, *lost), *id, *own, *lost));
    let (percent, id, own, lost) = brokers.max_by(|a, b| a.0.total_cmp(&b.0)).unwrap_or_default();

    let detail = if lost == 0 {
        String::new()
    } else {
        format!("broker {id} does not lead {lost} of its {}", plural(own, "preferred partition"))
    };
    Reading::new(CheckId::LeaderImbalance, percent, limits.imbalance_percent, Unit::Percent, detail)
        .with_next("logbus partitions elect --all --dry-run")
        .above_limit_is(Kind::LeaderImbalance, Severity::Warn)
}

pub(super) fn quorum(facts: &Facts) -> Outcome {
    const CHECK: CheckId = CheckId::Quorum;
    let Some(quorum) = &facts.quorum else {
        return Reading::unanswered(CHECK, 0.0, Unit::Count, "the cluster does not describe its quorum").into();
    };

    let silent = voters_not_following(quorum);
    let detail = if silent.is_empty() { String::new() } else { format!("node {}", abbreviated_list(&silent)) };
    let can_lose_another = quorum.voters.len().saturating_sub(silent.len()) > quorum.majority();
    let severity = if can_lose_another { Severity::Warn } else { Severity::Fail };
    let next = format!(
        "start {detail}; if it is running, check its disk and its connection to the leader's controller listener"
    );
    Reading::count(CHECK, silent.len(), 0, detail).with_next(next).above_limit_is(Kind::QuorumDegraded, severity)
}

/// Finds uncleanable replicas, which grow without limit. Apache Kafka's brokers do not report them, so there is no
/// reading without one.
pub(super) fn uncleanable(facts: &Facts) -> Option<Outcome> {
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (id, dir)));
    let replicas = dirs.flat_map(|(id, dir)| dir.replicas.iter().map(move |replica| (id, dir, replica)));
    let found: Vec<_> = replicas.filter(|(.., replica)| replica.is_uncleanable).collect();
    let (broker, dir, first) = found.first()?;

    let dump = SuggestedCommand::new("dump-log").arg(format!("{}/{}-{}", dir.path, first.topic, first.partition));
    let next = format!(
        "the replica repairs itself if another is in sync; otherwise locate the damage with `{dump}` on broker {broker}, \
         and follow the runbook for a corrupt partition"
    );
    let names = found.iter().map(|(id, _, replica)| format!("{}-{} on broker {id}", replica.topic, replica.partition));
    let reading = Reading::count(CheckId::Uncleanable, found.len(), 0, abbreviated_list(names)).with_next(next);
    Some(reading.is(Kind::CompactionFailed, Severity::Warn))
}

pub(super) fn isr_changes(facts: &Facts, limits: &Limits) -> Outcome {
    const CHECK: CheckId = CheckId::IsrChanges;
    let limit = limits.isr_changes as f64;
    let Some(changed) = &facts.isr_changes else {
        return Reading::not_applicable(CHECK, limit, Unit::PerMinute, "requires --sample").into();
    };

    let seconds = facts.watched.as_secs_f64().max(1.0);
    let detail = match changed.len() {
        0 => String::new(),
        changes => format!("{changes} in {seconds:.0}s: {}", partition_list(changed.iter().to_set())),
    };
    let reading = Reading::new(CHECK, changed.len() as f64 * 60.0 / seconds, limit, Unit::PerMinute, detail);

    // One change in a second is a rate of 60 per minute, but does not prove that the rate continues.
    if changed.len() as f64 > limit {
        let next = "check the brokers that keep leaving the ISRs for a slow disk, a full network link or long GC pauses; \
                    `logbus isr` names them";
        reading.with_next(next).above_limit_is(Kind::IsrFlapping, Severity::Fail)
    } else {
        let next = "change nothing unless a longer sample confirms it, such as `logbus health --sample 1m`";
        reading.with_next(next).above_limit_is(Kind::IsrFlapping, Severity::Warn)
    }
}

pub(super) fn network(facts: &Facts, limits: &Limits) -> Outcome {
    const CHECK: CheckId = CheckId::Network;
    let limit = limits.network_percent;
    let not_requested = |why: &str| Reading::not_applicable(CHECK, limit, Unit::Percent, why).into();
    let Some(capacity) = facts.network.filter(|capacity| *capacity > 0) else {
        return not_requested("specify the brokers' network capacity with --network");
    };
    let Some((id, rate)) = facts.growth.iter().max_by(|a, b| a.1.total_cmp(b.1)) else {
        let why = "requires --sample, and brokers that report their log sizes";
        if facts.watched.is_zero() {
            return not_requested(why);
        }
        return Reading::unanswered(CHECK, limit, Unit::Percent, why).into();
    };

    let detail = format!("broker {id}, estimated from log growth");
    Reading::new(CHECK, rate / capacity as f64 * 100.0, limit, Unit::Percent, detail)
        .with_next(
            "add brokers or limit the producers with quotas; if other brokers have spare capacity, \
             `logbus brokers rebalance` previews moves to them",
        )
        .above_limit_is(Kind::NetworkSaturated, Severity::Fail)
}

pub(super) fn coordinators(unavailable: &[UnavailableCoordinator], absence: Option<&Absence>) -> Option<Outcome> {
    let Some((first, others)) = unavailable.split_first() else {
        let Absence::Failed(error) = absence? else { return None };
        return Some(Reading::unanswered(CheckId::Coordinators, 0.0, Unit::Count, error).into());
    };

    let more = if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
    let detail = format!("broker {}: {}{more}", first.broker, first.problem);
    let next = format!(
        "the log of broker {} says why its coordinator failed to load; repair that partition, or move its leadership to \
         an intact replica",
        first.broker
    );
    let reading = Reading::count(CheckId::Coordinators, unavailable.len(), 0, detail).with_next(next);
    Some(reading.is(Kind::CoordinatorUnavailable, Severity::Fail))
}

/// Warns of partitions whose most complete replica may not be elected after a power cut. A cluster of Apache Kafka alone
/// gets no warning, because it never has this protection.
pub(super) fn power_cuts(partitions: &UnprotectedPartitions, has_logbus_broker: bool) -> Option<Outcome> {
    if partitions.count == 0 || !(has_logbus_broker || partitions.has_logbus_controller) {
        return None;
    }
    let reading = Reading::count(CheckId::PowerCutProtection, partitions.count, 0, partitions.why.clone());
    Some(reading.with_next("logbus migrate status").is(Kind::PowerCutProtectionOff, Severity::Warn))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kafka_controller_causes_a_warning_about_power_cuts_only_beside_a_logbus_broker() {
        let severity = |count, has_logbus_controller, has_logbus_broker| {
            let partitions = UnprotectedPartitions { count, has_logbus_controller, ..Default::default() };
            Some(power_cuts(&partitions, has_logbus_broker)?.finding?.severity)
        };
        assert_eq!(severity(6, false, false), None);
        assert_eq!(severity(6, false, true), Some(Severity::Warn));
        assert_eq!(severity(6, true, false), Some(Severity::Warn));
        assert_eq!(severity(0, true, true), None);
    }
}
