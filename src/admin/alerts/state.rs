//! The state machine of one cluster's alerts: observations and the results of requests go in, and messages come out.
//!
//! Its JSON form is the state file. An alert's receivers and its queued messages are saved together, so a restart
//! neither repeats nor loses a message.

#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

use crate::outbox::{Failure, MAX_QUEUED, Message, Notice, Outbox};
use crate::problem::Problem;
use crate::sorted::Sorted;
use crate::tracker::{Alert, Observation, Reading, Tracker};
use crate::{Mute, Route};
use logbus_findings::{Finding, FindingId, Kind, Subject};
use logbus_model::SortRows as _;
use logbus_watch::ClusterSnapshot;

const VERSION: u32 = 1;
const MAX_MUTES: usize = 100;
/// The time after a restart in which a stored alert needs new evidence before a further receiver gets it.
const STARTUP_MS: i64 = 30_000;
/// How long an end is repeated to Alertmanager, as Prometheus does for a receiver that restarts.
const REPEAT_END_MS: i64 = 300_000;

/// The configuration that decides what is sent.
pub(crate) struct Policy {
    pub(crate) delay_ms: i64,
    /// The route of each receiver.
    pub(crate) routes: Vec<(String, Route)>,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    #[serde(rename = "alerts")]
    pub(crate) tracker: Tracker,
    pub(crate) mutes: Vec<Mute>,
    last_mute_id: u64,
    #[serde(rename = "deliveries")]
    pub(crate) outbox: Outbox,
    /// Counts the changes that a restart must not lose.
    #[serde(skip)]
    pub(crate) revision: u64,
}

#[derive(Serialize, Deserialize)]
struct File<S> {
    version: u32,
    state: S,
}

impl State {
    pub(crate) fn encode(&self) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&File { version: VERSION, state: self })
    }

    /// Reads a state file, and drops what belongs to receivers that are no longer configured.
    pub(crate) fn decode(content: &[u8], policy: &Policy) -> Result<State, String> {
        let header: File<serde::de::IgnoredAny> = serde_json::from_slice(content).map_err(|error| error.to_string())?;
        if header.version != VERSION {
            return Err(format!("it has version {}, and this logbus reads version {VERSION}", header.version));
        }
        let File::<State> { mut state, .. } = serde_json::from_slice(content).map_err(|error| error.to_string())?;
        let is_configured = |name: &String| policy.routes.iter().any(|(known, _)| known == name);
        state.outbox.queued.retain(|name, _| is_configured(name));
        state.tracker.firing.iter_mut().for_each(|alert| alert.notified.retain(is_configured));
        Ok(state)
    }

    /// Like [`State::observe`], for what the rules find in a snapshot.
    pub(crate) fn observe_cluster(&mut self, cluster: &ClusterSnapshot, policy: &Policy, now: i64) -> Vec<FindingId> {
        let alerts = self.tracker.firing.iter().chain(&self.tracker.pending);
        let evaluation = cluster.evaluate_following(alerts.map(Alert::finding).collect());
        let sorted = Sorted::new(cluster, &evaluation);

        let is_routed = |found: &&Finding| policy.routes.iter().any(|(_, route)| route.wants_effect(found));
        let effects: Vec<Finding> = sorted.effects.iter().filter(is_routed).cloned().collect();
        let seen = Observation {
            findings: &[&sorted.current[..], &effects].concat(),
            effects: &effects,
            proves_absent: &|problem| sorted.proves_absent(problem),
            is_reachable: sorted.is_reachable,
        };
        self.observe(&seen, policy, now)
    }

    /// Returns the findings of the firing alerts, as the rules would list them.
    pub(crate) fn open_findings(&self) -> Vec<Finding> {
        let is_listed = |alert: &&Alert| !alert.is_effect && alert.problem.id.kind != Kind::ConnectUnreachable;
        self.tracker.firing.iter().filter(is_listed).map(Alert::finding).collect()
    }

    /// Applies an observation, and queues the messages that follow from it. Returns the alerts that it has dropped for
    /// lack of evidence.
    pub(crate) fn observe(&mut self, seen: &Observation<'_>, policy: &Policy, now: i64) -> Vec<FindingId> {
        self.mutes.retain(|mute| now < mute.ends_at);
        let is_wanted = |found: &Finding| {
            !found.is_presumed() && policy.routes.iter().any(|(_, route)| route.matches(&found.id, found.severity))
        };
        let changes = self.tracker.observe(seen, &is_wanted, policy.delay_ms, now);
        self.revision += u64::from(changes.has_fired || !changes.resolved.is_empty() || !changes.forgotten.is_empty());
        for alert in changes.resolved {
            // The end is sent even during a mute. Otherwise the receiver's incident would stay open.
            let (end, Alert { notified, deferred, .. }) = (end_of(&alert, now), alert);
            notified.iter().for_each(|receiver| self.outbox.push(receiver, Message::Alert(end.clone()), now));
            deferred.iter().for_each(|receiver| self.outbox.health_of(receiver).counts.dropped += 1);
        }
        if changes.has_fired {
            // When a queue is nearly full, brokers go before groups.
            let is_named = |alert: &Alert| !matches!(alert.problem.id.subject, Subject::Cluster | Subject::Broker(_));
            self.tracker.firing.sort_rows_by_key(|alert| (alert.problem.severity, is_named(alert)));
        }
        self.queue_starts(policy, now);
        changes.forgotten.into_iter().map(|alert| alert.problem.id).collect()
    }

    fn queue_starts(&mut self, policy: &Policy, now: i64) {
        let uptime_ms = self.tracker.uptime_ms;
        let has_started = uptime_ms >= STARTUP_MS;
        for alert in &mut self.tracker.firing {
            let is_open = alert.reading == Reading::Present || alert.reading == Reading::Unknown && has_started;
            if !is_open || is_muted(&self.mutes, alert, now) {
                continue;
            }
            // The other receivers have the alert about the outage.
            let is_explained =
                alert.is_effect || alert.explained_at_ms.is_some_and(|at| uptime_ms - at <= policy.delay_ms);
            for (receiver, route) in policy.routes.iter().filter(|(_, route)| !is_explained || !route.names.is_empty())
            {
                if alert.notified.contains(receiver) || !route.matches(&alert.latest().id, alert.problem.severity) {
                    continue;
                }
                if self.outbox.len(receiver) >= MAX_QUEUED {
                    alert.deferred.insert(receiver.clone());
                    continue;
                }
                self.outbox.push(receiver, Message::Alert(start_of(alert)), now);
                alert.deferred.remove(receiver);
                alert.notified.insert(receiver.clone());
                self.revision += 1;
            }
        }
    }

    /// Records the result of one request with a receiver's first `count` messages. Returns whether they were given up.
    pub(crate) fn complete(&mut self, receiver: &str, count: usize, result: &Result<(), Failure>, now: i64) -> bool {
        let finished = self.outbox.complete(receiver, count, result, now);
        self.revision += u64::from(!finished.is_empty());
        // A start that ran out of retries is queued again if its alert still fires.
        let is_retriable = matches!(result, Err(Failure { is_final: false, .. }));
        for notice in finished.iter().filter(|_| is_retriable).filter_map(|delivery| delivery.message.notice()) {
            let is_its = |alert: &&mut Alert| alert.started_at == notice.started_at && is_about(alert, notice);
            self.tracker.firing.iter_mut().filter(is_its).for_each(|alert| _ = alert.notified.remove(receiver));
        }
        result.is_err() && !finished.is_empty()
    }

    /// Returns what Alertmanager should currently know, because it keeps alerts only in memory. While messages are
    /// queued, that is nothing: a repetition must not overtake them.
    pub(crate) fn repetitions(&self, receiver: &str, now: i64) -> Vec<Notice> {
        if self.outbox.len(receiver) > 0 {
            return Vec::new();
        }
        let open: Vec<&Alert> = self.tracker.firing.iter().filter(|alert| alert.notified.contains(receiver)).collect();
        let sent = self.outbox.finished.iter().filter(|delivery| delivery.receiver == receiver);
        let ends = sent.filter_map(|delivery| delivery.message.notice()).filter(|notice| {
            notice.ended_at.is_some_and(|at| now - at < REPEAT_END_MS) && !open.iter().any(|a| is_about(a, notice))
        });
        ends.cloned().chain(open.iter().map(|alert| start_of(alert))).collect()
    }

    pub(crate) fn add_mute(&mut self, mute: Mute) -> Result<Mute, String> {
        if self.mutes.len() >= MAX_MUTES {
            return Err(format!("the cluster already has {MAX_MUTES} mutes: end one, or use a wider pattern"));
        }
        self.last_mute_id += 1;
        self.revision += 1;
        let mute = Mute { id: self.last_mute_id, ..mute };
        self.mutes.push(mute.clone());
        Ok(mute)
    }

    pub(crate) fn remove_mute(&mut self, id: u64) -> Option<Mute> {
        let at = self.mutes.iter().position(|mute| mute.id == id)?;
        self.revision += 1;
        Some(self.mutes.remove(at))
    }
}

pub(crate) fn is_muted(mutes: &[Mute], alert: &Alert, now: i64) -> bool {
    mutes.iter().any(|mute| mute.applies_to(&alert.problem.id, now) || mute.applies_to(&alert.latest().id, now))
}

fn is_about(alert: &Alert, notice: &Notice) -> bool {
    alert.problem.id == notice.problem.id && alert.problem.severity == notice.problem.severity
}

/// Returns the start of an alert, with its identity and its latest description.
fn start_of(alert: &Alert) -> Notice {
    let problem = Problem { id: alert.problem.id.clone(), severity: alert.problem.severity, ..alert.latest().clone() };
    Notice { problem, started_at: alert.started_at, ended_at: None }
}

/// Returns the end of an alert. It repeats the cause, unless records were lost, which no end repairs.
fn end_of(alert: &Alert, now: i64) -> Notice {
    let problem = match alert.latest() {
        latest if latest.id.kind == Kind::UnreadDeleted => {
            let effects = vec!["the records remain lost".to_owned()];
            Problem { cause: latest.cause.clone(), effects, ..alert.problem.clone() }
        }
        _ => Problem { effects: Vec::new(), ..alert.problem.clone() },
    };
    Notice { problem, started_at: alert.started_at, ended_at: Some(now) }
}
