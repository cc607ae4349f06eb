//! Compares the collected facts with the limits.

use std::collections::BTreeSet;

use super::{Check, CheckId, Facts, GroupLag, Level, Limits, Unit, certificates};
use crate::causes::Cause;
use crate::evidence::Missing;
use crate::quorum::Quorum;
use crate::transactions::HeldBack;
use logbus_client::At;
use logbus_model::plural;
use logbus_model::{CollectRows as _, SortRows as _, SuggestedCommand};

/// Maximum number of items to name in a detail. The rest are counted.
pub(super) const MAX_NAMED: usize = 5;
/// A voter that has not fetched for this many milliseconds is not following the leader.
const MAX_VOTER_FETCH_AGE_MS: i64 = 10_000;

pub(super) const OFFLINE: &str = CheckId::Offline.title();
const UNDER_REPLICATED: &str = CheckId::UnderReplicated.title();
const UNDER_MIN_ISR: &str = CheckId::UnderMinIsr.title();
const IMBALANCE: &str = CheckId::LeaderImbalance.title();
const HELD_BACK: &str = CheckId::HeldBack.title();
const ISR_CHANGES: &str = CheckId::IsrChanges.title();
pub(super) const FENCED: &str = CheckId::FencedBrokers.title();
/// The checks that pass only if no topic is hidden.
pub(super) const PARTITION_CHECKS: [&str; 6] =
    [OFFLINE, UNDER_REPLICATED, UNDER_MIN_ISR, IMBALANCE, HELD_BACK, ISR_CHANGES];

/// Returns every check, in a fixed order.
pub fn evaluate(facts: &Facts, limits: &Limits) -> Vec<Check> {
    let mut checks = vec![
        controller(facts),
        unreachable_brokers(facts),
        count(OFFLINE, facts.offline.len(), limits.offline, partition_list(&facts.offline))
            .with_next("logbus topics describe --unavailable"),
        under_replicated(facts, limits),
    ];
    checks.push(match &facts.under_min_isr {
        Some(under) => count(UNDER_MIN_ISR, under.len(), limits.under_min_isr, partition_list(under))
            .with_next("logbus topics describe --under-min-isr"),
        None => unknown(UNDER_MIN_ISR, limits.under_min_isr as f64, Unit::Count, "the topic configs cannot be read"),
    });
    checks.push(reassignments(facts));
    checks.push(leader_imbalance(facts, limits));
    checks.push(brokers(facts));
    checks.push(quorum(facts));
    checks.push(offline_dirs(facts));
    checks.extend(uncleanable(facts));
    checks.push(disk(facts, limits));
    checks.push(lag_check(facts.lags.as_deref(), limits));
    checks.push(transactions(facts, limits));
    checks.push(request_latency(facts, limits));
    checks.push(isr_changes(facts, limits));
    checks.push(network(facts, limits));
    checks.extend(expiring_certificates(facts, limits));
    if !facts.evidence.is_complete() {
        checks.iter_mut().filter(|check| check.level == Level::Ok).for_each(mark_unknown);
    }
    checks
}

/// Marks a passing check as unknown, because the evidence is incomplete.
pub(super) fn mark_unknown(check: &mut Check) {
    check.level = Level::Unknown;
    let known = if check.detail.is_empty() { String::new() } else { format!(": {}", check.detail) };
    check.detail = format!("based on incomplete data{known}");
}

fn controller(facts: &Facts) -> Check {
    let why = facts.evidence.missing.iter().filter(|missing| matches!(missing, Missing::Controller { .. }));
    let next = why.clone().next().map(Missing::next).unwrap_or_default();
    let why: Vec<String> = why.map(ToString::to_string).collect();
    count(CheckId::Controller.title(), why.len(), 0, why.join("; ")).with_next(next)
}

/// Checks for live brokers that are unreachable, and describes the impact of each.
fn unreachable_brokers(facts: &Facts) -> Check {
    let silent: BTreeSet<i32> = facts.evidence.silent().to_set();
    let detail = impacts(facts.causes.iter().filter(|cause| silent.contains(&cause.broker)));
    let first = facts.evidence.missing.iter().find(|missing| matches!(missing, Missing::Broker { .. }));
    let next = first.map(Missing::next).unwrap_or_default();
    count(CheckId::UnreachableBrokers.title(), silent.len(), 0, detail).with_next(next)
}

/// Describes the first few causes, and counts the rest.
fn impacts<'a>(mut causes: impl Iterator<Item = &'a Cause>) -> String {
    let mut parts: Vec<String> = causes.by_ref().take(MAX_NAMED).map(Cause::to_string).collect();
    if let more @ 1.. = causes.count() {
        parts.push(format!("and {}", plural(more, "more broker")));
    }
    parts.join("; ")
}

impl Check {
    fn with_next(mut self, command: impl Into<String>) -> Check {
        if matches!(self.level, Level::Fail | Level::Warn) {
            self.next = Some(command.into());
        }
        self
    }
}

fn above(check: &'static str, value: f64, limit: f64, unit: Unit, detail: String) -> Check {
    let level = if value > limit { Level::Fail } else { Level::Ok };
    Check { check, level, value: Some(value), limit, unit, detail, next: None }
}

fn count(check: &'static str, found: usize, limit: u64, detail: String) -> Check {
    above(check, found as f64, limit as f64, Unit::Count, detail)
}

pub(super) fn unknown(check: &'static str, limit: f64, unit: Unit, why: impl Into<String>) -> Check {
    Check { check, level: Level::Unknown, value: None, limit, unit, detail: why.into(), next: None }
}

fn abbreviated_list(mut names: impl Iterator<Item = String>) -> String {
    let mut text = names.by_ref().take(MAX_NAMED).collect::<Vec<_>>().join(", ");
    let more = names.count();
    if more > 0 {
        text.push_str(&format!(" and {more} more"));
    }
    text
}

fn partition_list(all: &[At]) -> String {
    abbreviated_list(all.iter().map(|(topic, p)| format!("{topic}-{p}")))
}

pub(super) fn id_list<'a>(ids: impl IntoIterator<Item = &'a i32>) -> String {
    abbreviated_list(ids.into_iter().map(i32::to_string))
}

fn under_replicated(facts: &Facts, limits: &Limits) -> Check {
    let out: BTreeSet<i32> = facts.under_replicated.iter().flat_map(|(_, out)| out.iter().copied()).to_set();
    let names = abbreviated_list(facts.under_replicated.iter().map(|((topic, p), _)| format!("{topic}-{p}")));
    let detail =
        if out.is_empty() { String::new() } else { format!("{names}: out of sync on broker {}", id_list(&out)) };
    count(UNDER_REPLICATED, facts.under_replicated.len(), limits.under_replicated, detail).with_next("logbus isr")
}

/// Downgrades a failure to a warning, for conditions that are acceptable temporarily.
const fn warn_only(mut check: Check) -> Check {
    if matches!(check.level, Level::Fail) {
        check.level = Level::Warn;
    }
    check
}

fn reassignments(facts: &Facts) -> Check {
    const NAME: &str = CheckId::Reassignments.title();
    match &facts.moving {
        Some(moving) => warn_only(count(NAME, moving.len(), 0, partition_list(moving)))
            .with_next("logbus partitions reassign status"),
        None => unknown(NAME, 0.0, Unit::Count, "the controller does not list them"),
    }
}

/// Checks the share of non-preferred leaders on the worst affected broker.
fn leader_imbalance(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = IMBALANCE;
    let lost = |own: usize, lost: usize| lost as f64 / own as f64 * 100.0;
    let worst = facts.preferred.iter().map(|(id, (own, other))| (lost(*own, *other), *id, *own, *other));
    let Some((percent, id, own, other)) = worst.max_by(|a, b| a.0.total_cmp(&b.0)) else {
        return above(NAME, 0.0, limits.imbalance_percent, Unit::Percent, String::new());
    };
    let detail = if other == 0 {
        String::new()
    } else {
        format!("broker {id} does not lead {other} of its {}", plural(own, "preferred partition"))
    };
    warn_only(above(NAME, percent, limits.imbalance_percent, Unit::Percent, detail))
        .with_next("logbus partitions elect --all")
}

fn brokers(facts: &Facts) -> Check {
    const NAME: &str = FENCED;
    let Some(fenced) = &facts.fenced else {
        return unknown(NAME, 0.0, Unit::Count, "the cluster does not list fenced brokers");
    };
    let impacts = impacts(facts.causes.iter().filter(|cause| fenced.contains(&cause.broker)));
    let detail = if impacts.is_empty() { id_list(fenced) } else { impacts };
    // The partition checks fail for any damage that a fenced broker causes.
    warn_only(count(NAME, fenced.len(), 0, detail)).with_next("logbus brokers list")
}

/// Returns the voters that have not fetched from the leader recently.
pub fn voters_not_following(quorum: &Quorum) -> Vec<i32> {
    quorum.voters.iter().filter(|v| !quorum.is_current(v, MAX_VOTER_FETCH_AGE_MS)).map(|v| v.id).collect()
}

fn quorum(facts: &Facts) -> Check {
    const NAME: &str = CheckId::Quorum.title();
    let Some(quorum) = &facts.quorum else {
        return unknown(NAME, 0.0, Unit::Count, "the cluster does not describe its quorum");
    };
    let silent = voters_not_following(quorum);
    let detail = if silent.is_empty() { String::new() } else { format!("node {}", id_list(&silent)) };
    let mut check = count(NAME, silent.len(), 0, detail);
    // Fail only if losing one more voter would lose the majority.
    let to_spare = quorum.voters.len().saturating_sub(silent.len()) > quorum.majority();
    if check.level == Level::Fail && to_spare {
        check.level = Level::Warn;
    }
    check.with_next("logbus quorum describe")
}

fn offline_dirs(facts: &Facts) -> Check {
    const NAME: &str = CheckId::OfflineDirs.title();
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (id, dir)));
    let offline: Vec<String> =
        dirs.filter(|(_, dir)| !dir.error.is_ok()).map(|(id, dir)| format!("broker {id}, {}", dir.path)).collect();
    if offline.is_empty() && facts.live.iter().any(|id| !facts.log_dirs.contains_key(id)) {
        return unknown(NAME, 0.0, Unit::Count, "not every broker reports its log directories");
    }
    count(NAME, offline.len(), 0, abbreviated_list(offline.into_iter())).with_next("logbus brokers log-dirs")
}

/// Checks for uncleanable replicas, which grow without limit. The check appears only if there are any, because Apache
/// Kafka brokers do not report them.
fn uncleanable(facts: &Facts) -> Option<Check> {
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (id, dir)));
    let replicas = dirs.flat_map(|(id, dir)| dir.replicas.iter().map(move |replica| (id, dir, replica)));
    let found: Vec<_> = replicas.filter(|(.., replica)| replica.is_uncleanable).collect();
    let (_, dir, first) = found.first()?;
    let next = SuggestedCommand::new("dump-log").arg(format!("{}/{}-{}", dir.path, first.topic, first.partition));
    let names = found.iter().map(|(id, _, replica)| format!("{}-{} on broker {id}", replica.topic, replica.partition));
    Some(warn_only(count(CheckId::Uncleanable.title(), found.len(), 0, abbreviated_list(names))).with_next(next))
}

fn disk(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = CheckId::Disk.title();
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (*id, dir)));
    let used = dirs.filter_map(|(id, dir)| Some((dir.used_percent()?, id, &dir.path)));
    match used.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((percent, id, path)) => {
            above(NAME, percent, limits.disk_percent, Unit::Percent, format!("broker {id}, {path}"))
                .with_next(SuggestedCommand::new("brokers log-dirs").arg(id))
        }
        None => unknown(NAME, limits.disk_percent, Unit::Percent, "no broker reports its disk size"),
    }
}

/// Compares the lags with the limits. `None` means that no broker listed its groups.
pub fn lag_check(lags: Option<&[GroupLag]>, limits: &Limits) -> Check {
    const NAME: &str = super::consumers::LAG_CHECK;
    let Some(lags) = lags else {
        return unknown(NAME, limits.lag as f64, Unit::Count, "no broker lists its groups");
    };
    let level = |lag: &GroupLag| {
        if lag.lag > limits.lag {
            Level::Fail
        } else if lag.lag > limits.lag_warn || lag.is_past_end {
            Level::Warn
        } else {
            Level::Ok
        }
    };
    let Some(worst) = lags.iter().min_by_key(|lag| (level(lag), std::cmp::Reverse(lag.lag))) else {
        return above(NAME, 0.0, limits.lag as f64, Unit::Count, String::new());
    };
    let more = lags.iter().filter(|lag| level(lag) <= Level::Warn).count().saturating_sub(1);
    let mut detail = match worst {
        GroupLag { group, topic, is_past_end: true, .. } => {
            format!("{group} has an offset past the log end of {topic}")
        }
        GroupLag { lag: 0, .. } => String::new(),
        GroupLag { group, topic, .. } => format!("{group} on {topic}"),
    };
    if more > 0 {
        detail.push_str(&format!(" and {more} more"));
    }
    let mut check = above(NAME, worst.lag as f64, limits.lag as f64, Unit::Count, detail);
    check.level = level(worst);
    check.with_next(SuggestedCommand::new("lag").arg(&worst.group))
}

/// Checks for partitions where a long transaction blocks `read_committed` consumers.
fn transactions(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = HELD_BACK;
    let Some(report) = &facts.held_back else {
        return unknown(NAME, 0.0, Unit::Count, "no broker reports its transactions");
    };
    let limit = limits.transaction.as_millis() as i64;
    let is_long = |held: &&HeldBack| held.began_ms().is_some_and(|began| facts.now_ms - began > limit);
    let long: Vec<&HeldBack> = report.held_back.iter().filter(is_long).collect();
    if long.is_empty() && !report.untold.is_empty() {
        return unknown(
            NAME,
            0.0,
            Unit::Count,
            format!("status unknown for {}", plural(report.untold.len(), "partition")),
        );
    }
    let owners: BTreeSet<String> = long.iter().filter_map(|held| held.whose()).to_set();
    let detail = if owners.is_empty() { String::new() } else { format!("by {}", abbreviated_list(owners.into_iter())) };
    warn_only(count(NAME, long.len(), 0, detail)).with_next("logbus explain lso")
}

fn request_latency(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = CheckId::Latency.title();
    let p99 = |times: &[f64]| {
        let index = (times.len() * 99).div_ceil(100).checked_sub(1)?;
        // The shortest round trip is the distance from this machine, which is no problem of the cluster.
        Some(times.get(index)? - times.first()?)
    };
    let silent: Vec<i32> = facts.request_ms.iter().filter(|(_, times)| times.is_empty()).map(|(id, _)| *id).collect();
    if !silent.is_empty() {
        let mut check = unknown(NAME, limits.p99_ms, Unit::Ms, format!("no response from broker {}", id_list(&silent)));
        check.level = Level::Fail;
        return check.with_next("logbus brokers api-versions");
    }
    let worst = facts.request_ms.iter().filter_map(|(id, times)| Some((p99(times)?, *id, times.len())));
    match worst.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((ms, id, n)) => {
            let detail = format!("broker {id}, {} without the shortest round trip", plural(n, "request"));
            above(NAME, ms, limits.p99_ms, Unit::Ms, detail)
                .with_next(SuggestedCommand::new("brokers describe").arg(id))
        }
        None => unknown(NAME, limits.p99_ms, Unit::Ms, "no broker was probed"),
    }
}

fn isr_changes(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = ISR_CHANGES;
    let limit = limits.isr_changes as f64;
    let Some(changed) = &facts.isr_changes else {
        return unknown(NAME, limit, Unit::PerMinute, "requires --sample");
    };
    let seconds = facts.watched.as_secs_f64().max(1.0);
    let seen = changed.iter().to_set();
    let detail = match changed.len() {
        0 => String::new(),
        n => format!(
            "{n} in {seconds:.0}s: {}",
            abbreviated_list(seen.into_iter().map(|(topic, p)| format!("{topic}-{p}")))
        ),
    };
    let check = above(NAME, changed.len() as f64 * 60.0 / seconds, limit, Unit::PerMinute, detail);
    // One change in a second is a rate of 60 per minute, but does not prove that the rate continues. Fail only after
    // observing more changes than the limit for a whole minute.
    let is_proven = changed.len() as f64 > limit;
    if is_proven { check } else { warn_only(check) }.with_next(if is_proven {
        "logbus isr"
    } else {
        "logbus health --sample 1m"
    })
}

fn network(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = CheckId::Network.title();
    let limit = limits.network_percent;
    let Some(capacity) = facts.network.filter(|capacity| *capacity > 0) else {
        return unknown(NAME, limit, Unit::Percent, "specify the brokers' network capacity with --network");
    };
    match facts.growth.iter().max_by(|a, b| a.1.total_cmp(b.1)) {
        Some((id, rate)) => {
            let percent = rate / capacity as f64 * 100.0;
            above(NAME, percent, limit, Unit::Percent, format!("broker {id}, estimated from log growth"))
        }
        None => unknown(NAME, limit, Unit::Percent, "requires --sample, and brokers that report their log sizes"),
    }
}

/// Checks for certificates that are invalid or expire soon. The check appears only with TLS.
fn expiring_certificates(facts: &Facts, limits: &Limits) -> Option<Check> {
    const NAME: &str = CheckId::Certificates.title();
    let seen = facts.certificates.as_ref()?;
    let now = facts.now_ms.div_euclid(1000);
    let mut ending = Vec::new();
    for certificates::Seen { broker, certificate } in seen {
        let (level, words) = match certificate {
            Ok(shown) => (certificates::level(shown, now, limits.certificate), certificates::words(shown, now)),
            Err(problem) => (Level::Fail, problem.text.clone()),
        };
        if level != Level::Ok {
            ending.push((level, format!("broker {broker}: {words}")));
        }
    }
    if seen.is_empty() {
        return Some(unknown(NAME, 0.0, Unit::Count, "no broker presented a certificate"));
    }
    ending.sort_rows();
    let worst = ending.first().map_or(Level::Ok, |(level, _)| *level);
    let mut check = count(NAME, ending.len(), 0, abbreviated_list(ending.into_iter().map(|(_, words)| words)));
    check.level = worst;
    Some(check.with_next("logbus doctor"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;
    use crate::Refusal;
    use crate::log_dirs::LogDirDescription;
    use crate::transactions::{HeldBackReport, Producer};
    use logbus_model::ErrorCode;

    fn level_of(facts: &Facts, name: &str) -> (Level, Option<f64>) {
        let checks = evaluate(facts, &Limits::default());
        let check = checks.iter().find(|c| c.check == name).unwrap();
        (check.level, check.value)
    }

    #[test]
    fn lag_warns_first_and_fails_later() {
        let of = |lag, is_past_end| GroupLag { group: "g".into(), topic: "t".into(), lag, is_past_end };
        let with = |lag| Facts { lags: Some(vec![of(lag, false)]), ..Facts::default() };
        assert_eq!(level_of(&with(1_000), "consumer lag").0, Level::Ok);
        assert_eq!(level_of(&with(1_001), "consumer lag").0, Level::Warn);
        assert_eq!(level_of(&with(100_001), "consumer lag"), (Level::Fail, Some(100_001.0)));
        let recreated = Facts { lags: Some(vec![of(900, false), of(3, true)]), ..Facts::default() };
        assert_eq!(
            level_of(&recreated, "consumer lag"),
            (Level::Warn, Some(3.0)),
            "the offset belongs to an earlier log"
        );
        assert_eq!(level_of(&Facts::default(), "consumer lag").0, Level::Unknown);
    }

    #[test]
    fn unreported_values_are_unknown() {
        let dir = |total_bytes, usable_bytes| LogDirDescription {
            path: "/data".into(),
            error: ErrorCode::None,
            total_bytes,
            usable_bytes,
            replicas: Vec::new(),
        };
        let with = |dir| Facts { log_dirs: BTreeMap::from([(1, vec![dir])]), ..Facts::default() };
        assert_eq!(level_of(&with(dir(None, None)), "disk"), (Level::Unknown, None));
        assert_eq!(level_of(&with(dir(Some(100), Some(15))), "disk"), (Level::Ok, Some(85.0)));
        assert_eq!(level_of(&with(dir(Some(100), Some(14))), "disk"), (Level::Fail, Some(86.0)));
    }

    #[test]
    fn isr_change_rate_fails_only_after_enough_changes() {
        let with = |changes, seconds| Facts {
            isr_changes: Some(vec![("t".into(), 0); changes]),
            watched: Duration::from_secs(seconds),
            ..Facts::default()
        };
        assert_eq!(level_of(&with(0, 1), "ISR changes"), (Level::Ok, Some(0.0)));
        assert_eq!(level_of(&with(1, 1), "ISR changes"), (Level::Warn, Some(60.0)));
        assert_eq!(level_of(&with(11, 1), "ISR changes"), (Level::Fail, Some(660.0)));
        assert_eq!(level_of(&with(11, 60), "ISR changes"), (Level::Fail, Some(11.0)));
        assert_eq!(level_of(&with(11, 120), "ISR changes"), (Level::Ok, Some(5.5)));
    }

    #[test]
    fn reassignments_and_leader_imbalance_only_warn() {
        let with = |moving: usize, lost| Facts {
            moving: Some(vec![("t".into(), 0); moving]),
            preferred: BTreeMap::from([(1, (20, 0)), (2, (20, lost))]),
            ..Facts::default()
        };
        assert_eq!(level_of(&with(0, 2), "partitions being moved"), (Level::Ok, Some(0.0)));
        assert_eq!(level_of(&with(3, 2), "partitions being moved"), (Level::Warn, Some(3.0)));
        assert_eq!(level_of(&with(0, 2), "leader imbalance"), (Level::Ok, Some(10.0)));
        assert_eq!(level_of(&with(0, 3), "leader imbalance"), (Level::Warn, Some(15.0)));
        assert_eq!(level_of(&Facts::default(), "partitions being moved").0, Level::Unknown);
    }

    #[test]
    fn warns_about_long_blocking_transactions() {
        let held = |began| HeldBack {
            topic: "t".into(),
            partition: 0,
            stable_offset: 5,
            end_offset: 9,
            producer: Some(Producer {
                producer_id: 7,
                producer_epoch: 0,
                coordinator_epoch: 0,
                last_sequence: 0,
                last_timestamp_ms: began,
                transaction_start: Some(5),
            }),
            transaction: None,
        };
        let after = |now_ms, unreported: &[At]| {
            let unreported = unreported
                .iter()
                .map(|at| (at.clone(), Refusal { code: ErrorCode::NotLeaderOrFollower, message: None }))
                .collect();
            let response = HeldBackReport { held_back: vec![held(1_000)], untold: unreported };
            level_of(&Facts { held_back: Some(response), now_ms, ..Facts::default() }, "partitions held back")
        };
        assert_eq!(after(61_000, &[]), (Level::Ok, Some(0.0)));
        assert_eq!(after(61_001, &[]), (Level::Warn, Some(1.0)));
        assert_eq!(after(61_000, &[("t".into(), 1)]), (Level::Unknown, None));
        assert_eq!(level_of(&Facts::default(), "partitions held back").0, Level::Unknown);
    }

    #[test]
    fn an_unreachable_broker_fails_the_latency_check() {
        let times = |times: Vec<f64>| Facts { request_ms: BTreeMap::from([(7, times)]), ..Facts::default() };
        assert_eq!(level_of(&times(vec![]), "request p99"), (Level::Fail, None));
        let mut hundred = vec![1.0; 99];
        hundred.push(500.0);
        assert_eq!(level_of(&times(hundred), "request p99"), (Level::Ok, Some(0.0)));
    }

    #[test]
    fn the_distance_to_a_broker_does_not_count_as_latency() {
        let times = |times: Vec<f64>| Facts { request_ms: BTreeMap::from([(7, times)]), ..Facts::default() };
        assert_eq!(level_of(&times(vec![120.0, 125.0]), "request p99"), (Level::Ok, Some(5.0)));
        assert_eq!(level_of(&times(vec![120.0, 221.0]), "request p99"), (Level::Fail, Some(101.0)));
    }

    #[test]
    fn expiring_certificates_warn_and_expired_ones_fail() {
        use logbus_client::security::{Certificate, CertificateProblem, ProblemKind};
        let day = 24 * 3600;
        let seen = |broker, days: i64| certificates::Seen {
            broker,
            certificate: Ok(Certificate {
                subject: "CN=b".into(),
                issuer: "CN=ca".into(),
                not_before: -365 * day,
                not_after: days * day,
                dns_names: Vec::new(),
                ip_addresses: Vec::new(),
            }),
        };
        let with = |seen: Vec<certificates::Seen>| Facts { certificates: Some(seen), ..Facts::default() };
        let level = |facts: &Facts| level_of(facts, "certificates to replace");
        assert_eq!(level(&with(vec![seen(1, 300), seen(2, 200)])), (Level::Ok, Some(0.0)));
        assert_eq!(level(&with(vec![seen(1, 300), seen(2, 13)])), (Level::Warn, Some(1.0)));
        let text = "the certificate of CN=b expired at noon".to_owned();
        let expired =
            certificates::Seen { broker: 3, certificate: Err(CertificateProblem { kind: ProblemKind::Expired, text }) };
        assert_eq!(level(&with(vec![seen(2, 13), expired])), (Level::Fail, Some(2.0)));
        assert!(evaluate(&Facts::default(), &Limits::default()).iter().all(|c| !c.check.contains("certificates")));
    }

    #[test]
    fn long_lists_are_truncated_with_a_count() {
        let all: Vec<At> = (0..7).map(|p| ("t".into(), p)).collect();
        assert_eq!(partition_list(&all), "t-0, t-1, t-2, t-3, t-4 and 2 more");
    }

    #[test]
    fn the_loss_of_a_rack_names_only_a_few_brokers() {
        let cause = |broker| Cause { broker, what: "is fenced".into(), replicas: 9, ..Cause::default() };
        let facts =
            Facts { fenced: Some((0..334).collect()), causes: (0..334).map(cause).collect(), ..Facts::default() };
        let check = brokers(&facts);
        assert_eq!(check.value, Some(334.0));
        assert!(
            check.detail.ends_with("broker 4 is fenced: 9 replicas unavailable; and 329 more brokers"),
            "{check:?}"
        );
    }
}
