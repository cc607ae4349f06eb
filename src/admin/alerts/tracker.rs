//! The life of an alert: pending until its finding has lasted for the delay, then firing until it is proven to be over.
//!
//! Only observed time counts. A daemon that is stopped or suspended therefore neither fires nor resolves anything early.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::cause::{self, Rated};
use crate::problem::Problem;
use logbus_findings::{Finding, Kind, Severity, Subject};
use logbus_model::CollectRows as _;

/// Maximum number of alerts of one family and severity, so that thousands of groups cannot crowd out a broker.
pub(crate) const MAX_PER_FAMILY: usize = 1_000;
/// Maximum time that one observation accounts for.
const MAX_STEP_MS: i64 = 30_000;
/// Maximum time for which a problem must be absent before its alert resolves. A shorter delay shortens it too.
const MAX_RESOLVE_MS: i64 = 60_000;
/// The controller moves leaders back within five minutes of a restart (`leader.imbalance.check.interval.seconds`).
const MIN_IMBALANCE_MS: i64 = 600_000;
/// The maximum delay for something that has already happened. Its finding lasts only minutes.
const MAX_EVENT_DELAY_MS: i64 = 60_000;
/// The time without evidence, on a reachable cluster, after which a pending alert is dropped.
const FORGET_PENDING_MS: i64 = 600_000;
/// The same for a firing alert. Its evidence may never return, for example if ACLs hide its group.
const FORGET_FIRING_MS: i64 = 7 * 86_400_000;

/// What is known about a cluster at one time.
pub(crate) struct Observation<'a> {
    /// The current findings.
    pub(crate) findings: &'a [Finding],
    /// Those of them that an outage explains. Only receivers with `names` get them.
    pub(crate) effects: &'a [Finding],
    /// Returns whether a problem that is not among the findings is known not to exist.
    pub(crate) proves_absent: &'a dyn Fn(&Problem) -> bool,
    pub(crate) is_reachable: bool,
}

/// The latest evidence about an alert.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Reading {
    Present,
    Absent,
    #[default]
    Unknown,
}

/// One incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Alert {
    /// The finding when the alert fired. Receivers identify the alert by its ID and severity, and its end repeats its cause.
    pub(crate) problem: Problem,
    /// The finding that was observed last since then, which may be of another kind.
    latest: Option<Problem>,
    /// The time of the first observation.
    pub(crate) started_at: i64,
    /// The receivers for which the start was queued. They also get the end.
    pub(crate) notified: BTreeSet<String>,
    /// The receivers whose queue had no space for the start.
    #[serde(skip)]
    pub(crate) deferred: BTreeSet<String>,
    #[serde(skip)]
    pub(crate) reading: Reading,
    /// While pending, the time present less the time absent. While firing, the time absent since it was last present.
    #[serde(skip)]
    progress_ms: i64,
    #[serde(skip)]
    unknown_ms: i64,
    /// Whether an outage explained its finding when that was last present.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_effect: bool,
    /// The uptime at which an outage last explained it.
    #[serde(skip)]
    pub(crate) explained_at_ms: Option<i64>,
}

impl Alert {
    /// Returns the finding that was observed last.
    pub(crate) fn latest(&self) -> &Problem {
        self.latest.as_ref().unwrap_or(&self.problem)
    }

    /// Returns what is stored of that finding.
    pub(crate) fn finding(&self) -> Finding {
        self.latest().finding(self.started_at)
    }

    const fn rated(&self) -> Rated<'_> {
        (&self.problem.id, self.problem.severity)
    }

    /// Records the evidence, and returns the time for which it has held since the last observation.
    fn read(&mut self, is_present: bool, seen: &Observation<'_>, step_ms: i64, watched_ms: i64) -> i64 {
        let latest = self.latest();
        let reading = if is_present {
            Reading::Present
        } else if watched_ms >= latest.min_watch_ms && (seen.proves_absent)(latest) {
            Reading::Absent
        } else {
            Reading::Unknown
        };
        let held_ms = if std::mem::replace(&mut self.reading, reading) == reading { step_ms } else { 0 };
        match reading {
            Reading::Unknown if seen.is_reachable => self.unknown_ms += held_ms,
            Reading::Unknown => {}
            _ => self.unknown_ms = 0,
        }
        held_ms
    }
}

/// The changes of one observation.
#[derive(Default)]
pub(crate) struct Changes {
    pub(crate) resolved: Vec<Alert>,
    /// The alerts that were dropped for lack of evidence.
    pub(crate) forgotten: Vec<Alert>,
    pub(crate) has_fired: bool,
}

/// The alerts of one cluster. Only the firing ones are stored.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Tracker {
    pub(crate) firing: Vec<Alert>,
    #[serde(skip)]
    pub(crate) pending: Vec<Alert>,
    /// The number of current findings that [`MAX_PER_FAMILY`] excludes.
    #[serde(skip)]
    pub(crate) left_out: usize,
    #[serde(skip)]
    observed_at: Option<i64>,
    /// The observed time since the daemon started.
    #[serde(skip)]
    pub(crate) uptime_ms: i64,
    /// The part of that time in which the cluster was reachable.
    #[serde(skip)]
    watched_ms: i64,
}

/// The current findings, by subject.
struct Index<'a>(BTreeMap<&'a Subject, Vec<&'a Finding>>);

impl<'a> Index<'a> {
    fn about(&self, subject: &Subject) -> impl Iterator<Item = &'a Finding> {
        self.0.get(subject).into_iter().flatten().copied()
    }
}

const fn rated(finding: &Finding) -> Rated<'_> {
    (&finding.id, finding.severity)
}

impl Tracker {
    /// Applies an observation. Only a finding that `is_wanted` starts an alert, but any can keep one open.
    pub(crate) fn observe(
        &mut self,
        seen: &Observation<'_>,
        is_wanted: &dyn Fn(&Finding) -> bool,
        delay_ms: i64,
        now: i64,
    ) -> Changes {
        let step_ms = self.observed_at.replace(now).map_or(0, |before| (now - before).clamp(0, MAX_STEP_MS));
        self.uptime_ms += step_ms;
        self.watched_ms += if seen.is_reachable { step_ms } else { 0 };
        let mut index = Index(BTreeMap::new());
        seen.findings.iter().for_each(|finding| index.0.entry(&finding.id.subject).or_default().push(finding));

        let mut changes = self.update_firing(seen, &index, step_ms, delay_ms.min(MAX_RESOLVE_MS));
        let uncovered = self.uncovered(seen, &index, is_wanted);
        self.update_pending(seen, &index, uncovered, step_ms, now);
        let explained: BTreeSet<&Subject> = seen.effects.iter().map(|finding| &finding.id.subject).to_set();
        for alert in self.firing.iter_mut().chain(&mut self.pending).filter(|alert| alert.reading == Reading::Present) {
            // A group that was only stopped before the outage is no failure for the others after it.
            let is_left_over = alert.is_effect && alert.latest().severity > alert.problem.severity;
            alert.is_effect = is_left_over || explained.contains(&alert.problem.id.subject);
            alert.explained_at_ms = alert.is_effect.then_some(self.uptime_ms).or(alert.explained_at_ms);
        }
        let is_due = |alert: &mut Alert| {
            let delay_ms = match alert.problem.id.kind {
                Kind::LeaderImbalance => delay_ms.max(MIN_IMBALANCE_MS),
                Kind::GroupRewound | Kind::UnreadDeleted => delay_ms.min(MAX_EVENT_DELAY_MS),
                _ => delay_ms,
            };
            alert.reading == Reading::Present && alert.progress_ms >= delay_ms
        };
        for alert in self.pending.extract_if(.., is_due) {
            self.firing.push(Alert { progress_ms: 0, ..alert });
            changes.has_fired = true;
        }
        changes
    }

    fn update_firing(&mut self, seen: &Observation<'_>, index: &Index<'_>, step_ms: i64, resolve_ms: i64) -> Changes {
        let mut changes = Changes::default();
        for mut alert in std::mem::take(&mut self.firing) {
            let related = index.about(&alert.problem.id.subject).filter(|f| cause::continues(alert.rated(), rated(f)));
            let found = related.min_by_key(|finding| rated(finding) != alert.rated());
            // Only its first commit ends the alert of a group that has none, so that partition must not be forgotten.
            let keeps_partition = |new: &Problem| new.partition.is_some() || !alert.latest().is_uncommitted;
            alert.latest = found.map(Problem::of).filter(keeps_partition).or(alert.latest);
            let held_ms = alert.read(found.is_some(), seen, step_ms, self.watched_ms);
            match alert.reading {
                Reading::Present => alert.progress_ms = 0,
                Reading::Absent => alert.progress_ms += held_ms,
                Reading::Unknown => {}
            }
            if alert.reading == Reading::Absent && alert.progress_ms >= resolve_ms {
                changes.resolved.push(alert);
            } else if alert.unknown_ms >= FORGET_FIRING_MS {
                changes.forgotten.push(alert);
            } else {
                self.firing.push(alert);
            }
        }
        changes
    }

    /// Returns the findings that need an alert of their own, by family, severity and subject.
    fn uncovered<'a>(
        &self,
        seen: &Observation<'a>,
        index: &Index<'a>,
        is_wanted: &dyn Fn(&Finding) -> bool,
    ) -> BTreeMap<(Kind, Severity, Subject), &'a Finding> {
        let mut firing: BTreeMap<&Subject, Vec<Rated<'_>>> = BTreeMap::new();
        self.firing.iter().for_each(|alert| firing.entry(&alert.problem.id.subject).or_default().push(alert.rated()));
        let mut uncovered = BTreeMap::new();
        for finding in seen.findings.iter().filter(|finding| is_wanted(finding)) {
            let subject = &finding.id.subject;
            let worse = index.about(subject).filter(|other| other.severity < finding.severity && is_wanted(other));
            let covers = |other: Rated<'_>| cause::covers(other, rated(finding));
            if !worse.map(rated).any(covers) && !firing.get(subject).into_iter().flatten().copied().any(covers) {
                uncovered.entry(key(rated(finding))).or_insert(finding);
            }
        }
        uncovered
    }

    fn update_pending(
        &mut self,
        seen: &Observation<'_>,
        index: &Index<'_>,
        mut uncovered: BTreeMap<(Kind, Severity, Subject), &Finding>,
        step_ms: i64,
        now: i64,
    ) {
        let watched_ms = self.watched_ms;
        self.pending.retain_mut(|alert| {
            let found = uncovered.remove(&key(alert.rated()));
            match found {
                Some(finding) => alert.problem = Problem::of(finding),
                // Another alert covers it now.
                None if index.about(&alert.problem.id.subject).any(|f| cause::is_same(alert.rated(), rated(f))) => {
                    return false;
                }
                None => {}
            }
            let held_ms = alert.read(found.is_some(), seen, step_ms, watched_ms);
            // A short recovery does not restart the delay, or a broker in a crash loop would never fire.
            match alert.reading {
                Reading::Present => alert.progress_ms += held_ms,
                Reading::Absent => alert.progress_ms -= held_ms,
                Reading::Unknown => {}
            }
            (alert.reading != Reading::Absent || alert.progress_ms > 0) && alert.unknown_ms < FORGET_PENDING_MS
        });
        let mut counts: BTreeMap<(Kind, Severity), usize> = BTreeMap::new();
        for Alert { problem, .. } in self.firing.iter().chain(&self.pending) {
            *counts.entry((cause::family(problem.id.kind), problem.severity)).or_default() += 1;
        }
        self.left_out = 0;
        for ((family, severity, _), finding) in uncovered {
            let count = counts.entry((family, severity)).or_default();
            if *count >= MAX_PER_FAMILY {
                self.left_out += 1;
                continue;
            }
            *count += 1;
            self.pending.push(Alert {
                problem: Problem::of(finding),
                latest: None,
                started_at: now,
                notified: BTreeSet::new(),
                deferred: BTreeSet::new(),
                reading: Reading::Present,
                progress_ms: 0,
                unknown_ms: 0,
                is_effect: false,
                explained_at_ms: None,
            });
        }
    }
}

fn key((id, severity): Rated<'_>) -> (Kind, Severity, Subject) {
    (cause::family(id.kind), severity, id.subject.clone())
}
