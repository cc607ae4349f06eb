//! The values that the checks of brokers, partitions, disks and transactions show. The rules in [`crate::cluster`] and
//! [`super::transactions`] decide whether they are a problem.

use std::collections::BTreeSet;

use crate::CheckId;
use crate::reading::{MAX_NAMED, Reading, abbreviated_list, partition_list};
use logbus_client::ErrorKind;
use logbus_model::{CollectRows as _, SuggestedCommand, plural};
use logbus_ops::causes::Cause;
use logbus_ops::evidence::Missing;
use logbus_ops::health::addresses::BrokenAddress;
use logbus_ops::health::{Facts, Limits, Unit};
use logbus_ops::transactions::HeldBack;

pub(super) fn controller(facts: &Facts) -> Reading {
    let missing = facts.evidence.missing.iter().filter(|missing| matches!(missing, Missing::Controller { .. }));
    let reasons = Vec::from_iter(missing.map(ToString::to_string));
    Reading::count(CheckId::Controller, reasons.len(), 0, reasons.join("; "))
}

/// Counts the live brokers that are unreachable, and describes the impact of each. Wrong addresses have their own check.
pub(super) fn unreachable_brokers(facts: &Facts, addresses: &[BrokenAddress]) -> Reading {
    let has_wrong_address = |id: &i32| addresses.iter().any(|broken| broken.broker == *id && broken.is_wrong());
    let silent: BTreeSet<i32> = facts.evidence.silent().filter(|id| !has_wrong_address(id)).to_set();
    let detail = impacts(facts.causes.iter().filter(|cause| silent.contains(&cause.broker)));
    Reading::count(CheckId::UnreachableBrokers, silent.len(), 0, detail)
}

pub(super) fn fenced_brokers(facts: &Facts) -> Reading {
    const CHECK: CheckId = CheckId::FencedBrokers;
    let Some(fenced) = &facts.fenced else {
        return Reading::unanswered(CHECK, 0.0, Unit::Count, "the cluster does not list fenced brokers");
    };

    let impacts = impacts(facts.causes.iter().filter(|cause| fenced.contains(&cause.broker)));
    let detail = if impacts.is_empty() { abbreviated_list(fenced) } else { impacts };
    Reading::count(CHECK, fenced.len(), 0, detail).with_next("logbus brokers list")
}

/// Describes the first few causes, and counts the rest.
fn impacts<'a>(mut causes: impl Iterator<Item = &'a Cause>) -> String {
    let mut parts: Vec<String> = causes.by_ref().take(MAX_NAMED).map(Cause::to_string).collect();
    if let more @ 1.. = causes.count() {
        parts.push(format!("and {}", plural(more, "more broker")));
    }
    parts.join("; ")
}

pub(super) fn offline(facts: &Facts, limits: &Limits) -> Reading {
    Reading::count(CheckId::Offline, facts.offline.len(), limits.offline, partition_list(&facts.offline))
        .with_next("logbus topics describe --unavailable")
}

pub(super) fn under_replicated(facts: &Facts, limits: &Limits) -> Reading {
    let partitions = &facts.under_replicated;
    let out: BTreeSet<i32> = partitions.iter().flat_map(|(_, out)| out.iter().copied()).to_set();
    let names = partition_list(partitions.iter().map(|(partition, _)| partition));
    let detail = if out.is_empty() {
        String::new()
    } else {
        format!("{names}: out of sync on broker {}", abbreviated_list(out))
    };
    Reading::count(CheckId::UnderReplicated, partitions.len(), limits.under_replicated, detail).with_next("logbus isr")
}

pub(super) fn under_min_isr(facts: &Facts, limits: &Limits) -> Reading {
    const CHECK: CheckId = CheckId::UnderMinIsr;
    let Some(partitions) = &facts.under_min_isr else {
        return Reading::unanswered(
            CHECK,
            limits.under_min_isr as f64,
            Unit::Count,
            "the topic configs cannot be read",
        );
    };
    Reading::count(CHECK, partitions.len(), limits.under_min_isr, partition_list(partitions))
        .with_next("logbus topics describe --under-min-isr")
}

pub(super) fn offline_dirs(facts: &Facts) -> Reading {
    const CHECK: CheckId = CheckId::OfflineDirs;
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (id, dir)));
    let offline: Vec<String> =
        dirs.filter(|(_, dir)| !dir.error.is_ok()).map(|(id, dir)| format!("broker {id}, {}", dir.path)).collect();

    if offline.is_empty() && facts.live.iter().any(|id| !facts.log_dirs.contains_key(id)) {
        return Reading::unanswered(CHECK, 0.0, Unit::Count, "not every broker reports its log directories");
    }
    Reading::count(CHECK, offline.len(), 0, abbreviated_list(&offline)).with_next("logbus brokers log-dirs")
}

/// Returns the usage of the fullest disk.
pub(super) fn disk(facts: &Facts, limits: &Limits) -> Reading {
    const CHECK: CheckId = CheckId::Disk;
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (*id, dir)));
    let used = dirs.filter_map(|(id, dir)| Some((dir.used_percent()?, id, &dir.path)));

    let Some((percent, id, path)) = used.max_by(|a, b| a.0.total_cmp(&b.0)) else {
        return Reading::not_applicable(CHECK, limits.disk_percent, Unit::Percent, "no broker reports its disk size");
    };
    Reading::new(CHECK, percent, limits.disk_percent, Unit::Percent, format!("broker {id}, {path}"))
        .with_next(SuggestedCommand::new("brokers log-dirs").arg(id))
}

/// Counts the partitions where a long transaction blocks `read_committed` consumers.
pub(super) fn held_back(facts: &Facts, limits: &Limits) -> Reading {
    const CHECK: CheckId = CheckId::HeldBack;
    let Some(report) = &facts.held_back else {
        return Reading::unanswered(CHECK, 0.0, Unit::Count, "no broker reports its transactions");
    };

    let limit = limits.transaction.as_millis() as i64;
    let is_long = |held: &&HeldBack| held.began_ms().is_some_and(|began| facts.now_ms - began > limit);
    let long: Vec<&HeldBack> = report.value().iter().filter(is_long).collect();
    if long.is_empty() && !report.is_complete() {
        let why = format!("status unknown for {}", plural(report.shortfalls().len(), "partition"));
        // Old brokers and principals without Read cannot describe a transaction, and a deleted topic has none.
        let has_error =
            report.shortfalls().iter().any(|each| matches!(each.kind(), ErrorKind::Unreachable | ErrorKind::Other));
        if has_error {
            return Reading::unanswered(CHECK, 0.0, Unit::Count, why);
        }
        return Reading::not_applicable(CHECK, 0.0, Unit::Count, why);
    }

    let owners: BTreeSet<String> = long.iter().filter_map(|held| held.whose()).to_set();
    let detail = if owners.is_empty() { String::new() } else { format!("by {}", abbreviated_list(owners)) };
    Reading::count(CHECK, long.len(), 0, detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_of_a_rack_names_only_a_few_brokers() {
        let cause = |broker| Cause { broker, what: "is fenced".into(), replicas: 9, ..Cause::default() };
        let facts =
            Facts { fenced: Some((0..334).collect()), causes: (0..334).map(cause).collect(), ..Facts::default() };
        let reading = fenced_brokers(&facts);
        assert_eq!(reading.value, Some(334.0));
        assert!(
            reading.detail.ends_with("broker 4 is fenced: 9 replicas unavailable; and 329 more brokers"),
            "{reading:?}"
        );
    }
}
