//! Finds the groups whose lag exceeds a limit in records. That starts no alert, because a harmless burst can do it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::groups::{EXCLUDED, cleared, explained, lacking_offsets};
use crate::cluster::count;
use crate::group::{CATCH_UP_ADVICE, TopicVerdict, about, with_reason};
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::snapshot::Unchecked;
use crate::{Evidence, Finding, GroupVerdict, Kind, Next, Reach, Severity, Subject};
use logbus_model::SortRows as _;
use logbus_ops::health::Unit;

/// A group's lag on one topic.
struct Lag<'a> {
    group: &'a GroupVerdict,
    topic: &'a TopicVerdict,
    records: u64,
}

/// A lag above a limit, or an offset past the log end.
struct Excess<'a> {
    lag: Lag<'a>,
    severity: Severity,
    limit: u64,
}

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let limit = input.limits().lag;
    if input.snapshot.groups.unchecked == Some(Unchecked::Excluded) {
        return Outcome::default().with_reading(Reading::absent(limit as f64, Unit::Count, EXCLUDED));
    }

    let mut excesses = Vec::from_iter(lags(input).filter_map(|lag| excess(input, lag)));
    excesses.sort_rows_by_key(|excess| (excess.severity, Reverse(excess.lag.records)));

    let unseen = lacking_offsets(input);
    let mut reading = reading(input, &excesses);
    // A lower bound can prove that a limit is exceeded, but not that it is met.
    if unseen.is_some() && !excesses.is_empty() {
        reading.detail.push_str("; this is a lower bound, because some lags are unknown");
    }

    findings(input, &excesses).lacking(unseen).with_cleared(cleared::recovered(input)).with_reading(reading)
}

fn lags<'a>(input: &Input<'a>) -> impl Iterator<Item = Lag<'a>> + use<'a> {
    let counts_skipped = input.snapshot.thresholds.lag_reach == Reach::All;
    input.snapshot.groups.verdicts.iter().flat_map(move |group| {
        group.topics.iter().map(move |topic| {
            let skipped = if counts_skipped { topic.maybe_skipped } else { 0 };
            Lag { group, topic, records: topic.lag.saturating_add(skipped) }
        })
    })
}

/// Returns whether the limits apply to a lag. A limit in time replaces the default in records.
fn is_limited(input: &Input<'_>, Lag { group, topic, .. }: &Lag<'_>) -> bool {
    let policy = &input.snapshot.policy;
    match input.snapshot.thresholds.lag_reach {
        _ if policy.ignores(&group.group) => false,
        Reach::All => topic.is_subscribed,
        Reach::Default => topic.is_behind && !policy.has_limit(&group.group),
        Reach::Strict => topic.is_unproven && !policy.has_limit(&group.group),
    }
}

fn excess<'a>(input: &Input<'_>, lag: Lag<'a>) -> Option<Excess<'a>> {
    let limits = input.limits();
    // A healthy backfill exceeds the default of the warning, and the verdicts warn of every unhealthy group.
    let is_default = input.snapshot.thresholds.lag_reach == Reach::Default;
    let warning_limit = if is_default { limits.lag } else { limits.lag_warn };

    let (severity, limit) = if lag.records > limits.lag {
        (Severity::Fail, limits.lag)
    } else if lag.records > warning_limit || lag.topic.is_past_end {
        (Severity::Warn, warning_limit)
    } else {
        return None;
    };
    is_limited(input, &lag).then_some(Excess { lag, severity, limit })
}

/// Shows the worst excess, or else the largest lag.
fn reading(input: &Input<'_>, excesses: &[Excess<'_>]) -> Reading {
    let limits = input.limits();
    let name = |lag: &Lag<'_>| format!("{} on {}", lag.group.group, lag.topic.topic);

    let (records, detail) = if let Some(Excess { lag, .. }) = excesses.first() {
        let first = if lag.topic.is_past_end {
            format!("{} has an offset past the log end of {}", lag.group.group, lag.topic.topic)
        } else {
            name(lag)
        };
        let more = if excesses.len() > 1 { format!(" and {} more", excesses.len() - 1) } else { String::new() };
        (lag.records, first + &more)
    } else if let Some(lag) = lags(input).filter(|lag| lag.records > 0).min_by_key(|lag| Reverse(lag.records)) {
        let is_exempt = lag.records > limits.lag_warn.min(limits.lag) && !is_limited(input, &lag);
        (lag.records, name(&lag) + if is_exempt { ", to which the limit does not apply" } else { "" })
    } else {
        (0, String::new())
    };
    Reading::new(records as f64, limits.lag as f64, Unit::Count, detail)
}

/// Reports the worst excess of each group, unless its verdict or the cluster says as much.
fn findings(input: &Input<'_>, excesses: &[Excess<'_>]) -> Outcome {
    let mut reported: BTreeMap<&Subject, &Finding> = BTreeMap::new();
    let outages = excesses.iter().filter_map(|excess| excess.lag.group.outage.as_ref());
    for earlier in input.earlier.iter().chain(outages).filter(|earlier| !earlier.is_guess()) {
        let worst = reported.entry(&earlier.id.subject).or_insert(earlier);
        if earlier.severity < worst.severity {
            *worst = earlier;
        }
    }

    let mut outcome = Outcome::default();
    let causes = explained::Causes::of(input);
    let mut seen = BTreeSet::new();
    for excess in excesses.iter().filter(|excess| seen.insert(&excess.lag.group.group)) {
        let finding = finding(excess);
        match reported.get(&finding.id.subject) {
            Some(earlier) if earlier.severity <= finding.severity => outcome.effects.push(finding),
            _ => causes.add(finding, excess.lag.group, &mut outcome),
        }
    }
    outcome
}

fn finding(excess: &Excess<'_>) -> Finding {
    let Lag { group: verdict, topic, records } = excess.lag;
    let group = &verdict.group;
    let topic = &topic.topic;
    let (kind, cause) = if records > excess.limit {
        (Kind::HighLag, format!("group {group} lags by {} on {topic}", count(records as usize, "record")))
    } else {
        (Kind::GroupPastEnd, format!("group {group} has an offset past the log end of {topic}"))
    };

    // The cause is about the group's worst partition, which may be in another topic.
    let is_about_topic = verdict.worst.as_ref().is_some_and(|(name, _)| name == topic);
    let why = verdict.cause.as_ref().filter(|_| is_about_topic);
    let cause = with_reason(cause, why.and_then(|why| why.sentence.as_deref()));
    let next = why.map_or_else(|| Next::from(CATCH_UP_ADVICE), |why| why.next.clone());

    let value = Some(records as f64);
    let reason = why.and_then(|why| why.reason);
    Finding {
        effects: Vec::from_iter(why.and_then(|why| why.caution.clone())),
        evidence: Evidence::GroupLimit { value, limit: excess.limit as f64, unit: Unit::Count, reason },
        ..about(group, kind, excess.severity, cause, next)
    }
}
