//! Holding what a cluster says against limits.

use std::collections::BTreeSet;

use super::{Check, Facts, GroupLag, Level, Limits, Unit, certificates};
use crate::causes::Cause;
use crate::evidence::Missing;
use crate::transactions::HeldBack;
use logbus_client::At;
use logbus_model::{SortRows as _, SuggestedCommand};

/// Things named in a detail before the rest is only counted.
const NAMED: usize = 5;
/// A voter that did not fetch for so many milliseconds does not follow.
const FOLLOWS_WITHIN_MS: i64 = 10_000;

/// Every check, in a fixed order.
pub fn judge(facts: &Facts, limits: &Limits) -> Vec<Check> {
    let mut checks = vec![
        controller(facts),
        answers(facts),
        count("offline partitions", facts.offline.len(), limits.offline, at_list(&facts.offline))
            .next("logbus topics describe --unavailable"),
        under_replicated(facts, limits),
    ];
    checks.push(match &facts.under_min_isr {
        Some(under) => count("partitions under min ISR", under.len(), limits.under_min_isr, at_list(under))
            .next("logbus topics describe --under-min-isr"),
        None => unknown("partitions under min ISR", limits.under_min_isr as f64, Unit::Count, "settings are not told"),
    });
    checks.push(moves(facts));
    checks.push(leaders(facts, limits));
    checks.push(brokers(facts));
    checks.push(quorum(facts));
    checks.push(offline_dirs(facts));
    checks.extend(uncleanable(facts));
    checks.push(disk(facts, limits));
    checks.push(lag(facts, limits));
    checks.push(transactions(facts, limits));
    checks.push(requests(facts, limits));
    checks.push(isr_changes(facts, limits));
    checks.push(network(facts, limits));
    checks.extend(ending_certificates(facts, limits));
    if !facts.evidence.is_whole() {
        checks.iter_mut().filter(|check| check.level == Level::Ok).for_each(unproven);
    }
    checks
}

/// What is well as far as it is known is not well.
fn unproven(check: &mut Check) {
    check.level = Level::Unknown;
    let known = if check.detail.is_empty() { String::new() } else { format!(": {}", check.detail) };
    check.detail = format!("as far as it is known{known}");
}

fn controller(facts: &Facts) -> Check {
    let why = facts.evidence.missing.iter().filter(|missing| matches!(missing, Missing::Controller { .. }));
    let why: Vec<String> = why.map(ToString::to_string).collect();
    count("missing active controller", why.len(), 0, why.join("; ")).next("logbus quorum describe")
}

/// Brokers that should serve; each with all that follows from its silence.
fn answers(facts: &Facts) -> Check {
    let silent: BTreeSet<i32> = facts.evidence.silent().collect();
    let causes = facts.causes.iter().filter(|cause| silent.contains(&cause.broker));
    let detail = causes.map(ToString::to_string).collect::<Vec<_>>().join("; ");
    let next = silent.first().map_or_else(String::new, |id| SuggestedCommand::new("brokers describe").arg(id).into());
    count("brokers that do not answer", silent.len(), 0, detail).next(next)
}

impl Check {
    fn next(mut self, command: impl Into<String>) -> Check {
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

fn unknown(check: &'static str, limit: f64, unit: Unit, why: impl Into<String>) -> Check {
    Check { check, level: Level::Unknown, value: None, limit, unit, detail: why.into(), next: None }
}

fn listed(mut names: impl Iterator<Item = String>) -> String {
    let mut text = names.by_ref().take(NAMED).collect::<Vec<_>>().join(", ");
    let more = names.count();
    if more > 0 {
        text.push_str(&format!(" and {more} more"));
    }
    text
}

fn at_list(all: &[At]) -> String {
    listed(all.iter().map(|(topic, p)| format!("{topic}-{p}")))
}

fn id_list<'a>(ids: impl IntoIterator<Item = &'a i32>) -> String {
    listed(ids.into_iter().map(i32::to_string))
}

fn under_replicated(facts: &Facts, limits: &Limits) -> Check {
    let out: BTreeSet<i32> = facts.under_replicated.iter().flat_map(|(_, out)| out.iter().copied()).collect();
    let names = listed(facts.under_replicated.iter().map(|((topic, p), _)| format!("{topic}-{p}")));
    let detail = if out.is_empty() { String::new() } else { format!("{names}: broker {} out", id_list(&out)) };
    count("under-replicated partitions", facts.under_replicated.len(), limits.under_replicated, detail)
        .next("logbus isr")
}

/// What is as it shall be for now, but not for good, is a warning at most.
const fn mild(mut check: Check) -> Check {
    if matches!(check.level, Level::Fail) {
        check.level = Level::Warn;
    }
    check
}

fn moves(facts: &Facts) -> Check {
    const NAME: &str = "partitions being moved";
    match &facts.moving {
        Some(moving) => mild(count(NAME, moving.len(), 0, at_list(moving))).next("logbus partitions reassign status"),
        None => unknown(NAME, 0.0, Unit::Count, "the controller does not list them"),
    }
}

/// Leaders that are not the preferred ones, of the broker that misses most of its own.
fn leaders(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = "leader imbalance";
    let lost = |own: usize, lost: usize| lost as f64 / own as f64 * 100.0;
    let worst = facts.preferred.iter().map(|(id, (own, other))| (lost(*own, *other), *id, *own, *other));
    let Some((percent, id, own, other)) = worst.max_by(|a, b| a.0.total_cmp(&b.0)) else {
        return above(NAME, 0.0, limits.imbalance_percent, Unit::Percent, String::new());
    };
    let detail =
        if other == 0 { String::new() } else { format!("others lead {other} of the {own} partitions of broker {id}") };
    mild(above(NAME, percent, limits.imbalance_percent, Unit::Percent, detail)).next("logbus partitions elect")
}

fn brokers(facts: &Facts) -> Check {
    const NAME: &str = "fenced brokers";
    let Some(fenced) = &facts.fenced else {
        return unknown(NAME, 0.0, Unit::Count, "the cluster does not list brokers that are down");
    };
    let felt: Vec<String> = facts.causes.iter().filter(|c| fenced.contains(&c.broker)).map(Cause::to_string).collect();
    let detail = if felt.is_empty() { id_list(fenced) } else { felt.join("; ") };
    // What a broker that is down leaves behind fails by itself, in the checks of partitions.
    mild(count(NAME, fenced.len(), 0, detail)).next("logbus brokers list")
}

fn quorum(facts: &Facts) -> Check {
    const NAME: &str = "quorum voters not following";
    let Some(quorum) = &facts.quorum else {
        return unknown(NAME, 0.0, Unit::Count, "the cluster does not describe its quorum");
    };
    let silent: Vec<i32> =
        quorum.voters.iter().filter(|v| !quorum.is_current(v, FOLLOWS_WITHIN_MS)).map(|v| v.id).collect();
    let mut check = count(NAME, silent.len(), 0, id_list(&silent));
    // One more that stops, and nothing can be decided: only then it is more than a warning.
    let to_spare = quorum.voters.len().saturating_sub(silent.len()) > quorum.majority();
    if check.level == Level::Fail && to_spare {
        check.level = Level::Warn;
    }
    check.next("logbus quorum describe")
}

fn offline_dirs(facts: &Facts) -> Check {
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (id, dir)));
    let offline: Vec<String> =
        dirs.filter(|(_, dir)| !dir.error.is_ok()).map(|(id, dir)| format!("broker {id}, {}", dir.path)).collect();
    count("offline log directories", offline.len(), 0, listed(offline.into_iter())).next("logbus brokers log-dirs")
}

/// Replicas that grow for good: told where there are any, as Apache Kafka's brokers do not say.
fn uncleanable(facts: &Facts) -> Option<Check> {
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (id, dir)));
    let replicas = dirs.flat_map(|(id, dir)| dir.replicas.iter().map(move |replica| (id, dir, replica)));
    let found: Vec<_> = replicas.filter(|(.., replica)| replica.is_uncleanable).collect();
    let (_, dir, first) = found.first()?;
    let next = SuggestedCommand::new("dump-log").arg(format!("{}/{}-{}", dir.path, first.topic, first.partition));
    let names = found.iter().map(|(id, _, replica)| format!("{}-{} of broker {id}", replica.topic, replica.partition));
    Some(mild(count("replicas not compacted", found.len(), 0, listed(names))).next(next))
}

fn disk(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = "disk";
    let dirs = facts.log_dirs.iter().flat_map(|(id, dirs)| dirs.iter().map(move |dir| (*id, dir)));
    let used = dirs.filter_map(|(id, dir)| Some((dir.used_percent()?, id, &dir.path)));
    match used.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((percent, id, path)) => {
            above(NAME, percent, limits.disk_percent, Unit::Percent, format!("broker {id}, {path}"))
                .next(SuggestedCommand::new("brokers log-dirs").arg(id))
        }
        None => unknown(NAME, limits.disk_percent, Unit::Percent, "no broker tells the size of its disks"),
    }
}

fn lag(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = super::consumers::LAG_CHECK;
    let Some(lags) = &facts.lags else {
        return unknown(NAME, limits.lag as f64, Unit::Count, "no broker tells its groups");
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
        GroupLag { group, topic, is_past_end: true, .. } => format!("{group} stands past the end of {topic}"),
        GroupLag { lag: 0, .. } => String::new(),
        GroupLag { group, topic, .. } => format!("{group} on {topic}"),
    };
    if more > 0 {
        detail.push_str(&format!(" and {more} more"));
    }
    let mut check = above(NAME, worst.lag as f64, limits.lag as f64, Unit::Count, detail);
    check.level = level(worst);
    check.next(SuggestedCommand::new("lag").arg(&worst.group))
}

/// Partitions whose readers wait for a transaction for longer than most take.
fn transactions(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = "partitions held back";
    let Some(told) = &facts.held_back else {
        return unknown(NAME, 0.0, Unit::Count, "no broker tells its transactions");
    };
    let limit = limits.transaction.as_millis() as i64;
    let is_long = |held: &&HeldBack| held.began_ms().is_some_and(|began| facts.now_ms - began > limit);
    let long: Vec<&HeldBack> = told.held_back.iter().filter(is_long).collect();
    if long.is_empty() && !told.untold.is_empty() {
        return unknown(NAME, 0.0, Unit::Count, format!("{} partitions do not tell", told.untold.len()));
    }
    let whose: BTreeSet<String> = long.iter().filter_map(|held| held.whose()).collect();
    let detail = if whose.is_empty() { String::new() } else { format!("by {}", listed(whose.into_iter())) };
    mild(count(NAME, long.len(), 0, detail)).next("logbus explain lso")
}

fn requests(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = "request p99";
    let p99 = |times: &[f64]| {
        let index = (times.len() * 99).div_ceil(100).checked_sub(1)?;
        times.get(index).copied()
    };
    let silent: Vec<i32> = facts.request_ms.iter().filter(|(_, times)| times.is_empty()).map(|(id, _)| *id).collect();
    if !silent.is_empty() {
        let mut check = unknown(NAME, limits.p99_ms, Unit::Ms, format!("broker {} does not answer", id_list(&silent)));
        check.level = Level::Fail;
        return check.next("logbus brokers api-versions");
    }
    let worst = facts.request_ms.iter().filter_map(|(id, times)| Some((p99(times)?, *id, times.len())));
    match worst.max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((ms, id, n)) => {
            above(NAME, ms, limits.p99_ms, Unit::Ms, format!("broker {id}, of {n} requests from here"))
                .next(SuggestedCommand::new("brokers describe").arg(id))
        }
        None => unknown(NAME, limits.p99_ms, Unit::Ms, "no broker was asked"),
    }
}

fn isr_changes(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = "ISR changes";
    let limit = limits.isr_changes as f64;
    let Some(changed) = &facts.isr_changes else {
        return unknown(NAME, limit, Unit::PerMinute, "they need a --sample");
    };
    let seconds = facts.watched.as_secs_f64().max(1.0);
    let seen = BTreeSet::from_iter(changed);
    let detail = match changed.len() {
        0 => String::new(),
        n => format!("{n} in {seconds:.0}s: {}", listed(seen.into_iter().map(|(topic, p)| format!("{topic}-{p}")))),
    };
    let check = above(NAME, changed.len() as f64 * 60.0 / seconds, limit, Unit::PerMinute, detail);
    // One change in a second is at a rate of sixty a minute, and no proof that it stays so: as many as are too many in a
    // minute have to be seen before it fails.
    let is_proven = changed.len() as f64 > limit;
    if is_proven { check } else { mild(check) }.next(if is_proven { "logbus isr" } else { "logbus health --sample 1m" })
}

fn network(facts: &Facts, limits: &Limits) -> Check {
    const NAME: &str = "network";
    let limit = limits.network_percent;
    let Some(capacity) = facts.network.filter(|capacity| *capacity > 0) else {
        return unknown(NAME, limit, Unit::Percent, "name what a broker's network carries with --network");
    };
    match facts.growth.iter().max_by(|a, b| a.1.total_cmp(b.1)) {
        Some((id, rate)) => {
            let percent = rate / capacity as f64 * 100.0;
            above(NAME, percent, limit, Unit::Percent, format!("broker {id}, by the growth of its logs"))
        }
        None => unknown(NAME, limit, Unit::Percent, "it needs a --sample, and brokers that tell their sizes"),
    }
}

/// Certificates that count no more, or not for long: told where the cluster is reached by TLS.
fn ending_certificates(facts: &Facts, limits: &Limits) -> Option<Check> {
    const NAME: &str = "certificates to replace";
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
        return Some(unknown(NAME, 0.0, Unit::Count, "no broker showed one"));
    }
    ending.sort_rows();
    let worst = ending.first().map_or(Level::Ok, |(level, _)| *level);
    let mut check = count(NAME, ending.len(), 0, listed(ending.into_iter().map(|(_, words)| words)));
    check.level = worst;
    Some(check.next("logbus doctor"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;
    use crate::Refusal;
    use crate::log_dirs::LogDirDescription;
    use crate::transactions::{Answer, Producer};
    use logbus_model::ErrorCode;

    fn level_of(facts: &Facts, name: &str) -> (Level, Option<f64>) {
        let checks = judge(facts, &Limits::default());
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
        let anew = Facts { lags: Some(vec![of(900, false), of(3, true)]), ..Facts::default() };
        assert_eq!(level_of(&anew, "consumer lag"), (Level::Warn, Some(3.0)), "its offset is one of another log");
        assert_eq!(level_of(&Facts::default(), "consumer lag").0, Level::Unknown);
    }

    #[test]
    fn what_a_cluster_does_not_tell_is_neither_good_nor_bad() {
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
    fn isr_changes_are_a_rate_that_fails_when_enough_of_them_were_seen() {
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
    fn moves_and_leaders_that_are_not_the_preferred_ones_are_worth_a_look_and_no_failure() {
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
    fn a_transaction_that_holds_readers_back_for_long_is_worth_a_warning() {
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
        let after = |now_ms, untold: &[At]| {
            let untold = untold
                .iter()
                .map(|at| (at.clone(), Refusal { code: ErrorCode::NotLeaderOrFollower, message: None }))
                .collect();
            let answer = Answer { held_back: vec![held(1_000)], untold };
            level_of(&Facts { held_back: Some(answer), now_ms, ..Facts::default() }, "partitions held back")
        };
        assert_eq!(after(61_000, &[]), (Level::Ok, Some(0.0)));
        assert_eq!(after(61_001, &[]), (Level::Warn, Some(1.0)));
        assert_eq!(after(61_000, &[("t".into(), 1)]), (Level::Unknown, None));
        assert_eq!(level_of(&Facts::default(), "partitions held back").0, Level::Unknown);
    }

    #[test]
    fn a_broker_that_does_not_answer_fails_the_check_of_requests() {
        let times = |times: Vec<f64>| Facts { request_ms: BTreeMap::from([(7, times)]), ..Facts::default() };
        assert_eq!(level_of(&times(vec![]), "request p99"), (Level::Fail, None));
        let mut hundred = vec![1.0; 99];
        hundred.push(500.0);
        assert_eq!(level_of(&times(hundred), "request p99"), (Level::Ok, Some(1.0)));
        assert_eq!(level_of(&times(vec![1.0, 101.0]), "request p99"), (Level::Fail, Some(101.0)));
    }

    #[test]
    fn a_certificate_that_ends_within_two_weeks_warns_and_one_that_is_over_fails() {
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
        assert!(judge(&Facts::default(), &Limits::default()).iter().all(|c| !c.check.contains("certificates")));
    }

    #[test]
    fn long_lists_are_cut_and_counted() {
        let all: Vec<At> = (0..7).map(|p| ("t".into(), p)).collect();
        assert_eq!(at_list(&all), "t-0, t-1, t-2, t-3, t-4 and 2 more");
    }
}
