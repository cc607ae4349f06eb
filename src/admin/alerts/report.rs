//! A cluster's alerts, deliveries and mutes, as the console and the metrics show them.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::cause::continues;
use crate::outbox::Delivery;
use crate::problem::Problem;
use crate::state::{State, is_muted};
use crate::tracker::{Alert, Reading};
use crate::{Counts, Format, Mute, Receiver};
use logbus_findings::{Finding, FindingId, Severity, Subject};

/// The state of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// The finding has not lasted for the delay yet.
    Pending,
    /// The finding is current.
    Firing,
    /// The alert has fired, and there is no current evidence either way.
    Unknown,
    /// The problem is gone, but not for long enough.
    Resolving,
}

impl Phase {
    /// All phases, with their names in JSON.
    pub const ALL: [(Phase, &'static str); 4] = [
        (Phase::Pending, "pending"),
        (Phase::Firing, "firing"),
        (Phase::Unknown, "unknown"),
        (Phase::Resolving, "resolving"),
    ];
}

/// An open alert.
#[derive(Debug, Serialize)]
pub struct AlertRow {
    /// The finding that it is about.
    pub id: FindingId,
    /// The state.
    pub state: Phase,
    level: Severity,
    cause: String,
    effects: Vec<String>,
    next: String,
    started_at: i64,
    is_muted: bool,
    /// The receivers for which its start was queued.
    receivers: BTreeSet<String>,
}

/// A message that is queued or finished.
#[derive(Debug, Serialize)]
pub struct DeliveryRow {
    /// The finding that it is about. A test has none.
    pub id: Option<FindingId>,
    receiver: String,
    /// `firing`, `resolved` or `test`.
    event: &'static str,
    cause: Option<String>,
    /// `queued`, `delivered` or `failed`.
    state: &'static str,
    created_at: i64,
    attempts: u32,
    error: Option<String>,
}

/// A receiver, without its URL.
#[derive(Debug, Serialize)]
pub struct ReceiverRow {
    /// The name.
    pub name: String,
    #[serde(rename = "type")]
    format: Format,
    severity: Severity,
    /// The route's name patterns.
    pub names: Vec<String>,
    /// The route's patterns of ignored findings.
    pub ignore: Vec<String>,
    /// The number of waiting messages.
    pub queued: usize,
    /// The totals since the daemon started.
    pub counts: Counts,
    /// The time of the last request since then.
    pub requested_at: Option<i64>,
    /// The failure of that request.
    pub error: Option<String>,
}

/// Everything about one cluster's alerts.
#[derive(Debug, Serialize)]
pub struct Report {
    pub(crate) now: i64,
    pub(crate) delay_ms: i64,
    /// The open alerts, firing ones first.
    pub alerts: Vec<AlertRow>,
    /// The number of findings that have no alert because of the limit.
    pub left_out: usize,
    /// The queued deliveries, and then the finished ones from the newest.
    pub deliveries: Vec<DeliveryRow>,
    /// The current and future mutes.
    pub mutes: Vec<Mute>,
    /// The receivers.
    pub receivers: Vec<ReceiverRow>,
    /// The reason why a restart would lose the state.
    pub state_error: Option<String>,
}

impl Report {
    /// Removes the alerts and deliveries about findings that a caller may not see.
    pub fn retain(&mut self, is_visible: impl Fn(&FindingId) -> bool) {
        self.alerts.retain(|alert| is_visible(&alert.id));
        self.deliveries.retain(|delivery| delivery.id.as_ref().is_none_or(&is_visible));
    }

    /// Keeps only a team's own alerts and mutes. The daemon's texts may name topics that are hidden from the team, so
    /// each alert gets that of the team's own finding, or else its ID.
    pub fn retain_own(&mut self, is_own: impl Fn(&Subject) -> bool, findings: &[Finding]) {
        self.retain(|id| is_own(&id.subject));
        self.mutes.retain(|mute| !mute.only.is_empty() && mute.only.iter().all(|only| is_own(&only.0)));
        (self.deliveries, self.receivers, self.left_out, self.state_error) = Default::default();
        for alert in &mut self.alerts {
            let is_related = |found: &&Finding| continues((&alert.id, alert.level), (&found.id, found.severity));
            (alert.cause, alert.effects, alert.next) = match findings.iter().find(is_related).map(Problem::of) {
                Some(Problem { cause, effects, next, .. }) => (cause, effects, next),
                None => (
                    format!("{}; its cause is outside your grants, or has just ended", alert.id),
                    Vec::new(),
                    "logbus health".to_owned(),
                ),
            };
        }
    }
}

/// Returns the open alerts with their phases. A pending alert whose finding has gone is of no interest.
pub(crate) fn phases(state: &State) -> impl Iterator<Item = (&Alert, Phase)> {
    let firing = state.tracker.firing.iter().map(|alert| match alert.reading {
        Reading::Present => (alert, Phase::Firing),
        Reading::Absent => (alert, Phase::Resolving),
        Reading::Unknown => (alert, Phase::Unknown),
    });
    let pending = state.tracker.pending.iter().filter(|alert| alert.reading == Reading::Present);
    firing.chain(pending.map(|alert| (alert, Phase::Pending)))
}

pub(crate) fn alerts(state: &State, now: i64) -> Vec<AlertRow> {
    let row = |(alert, phase): (&Alert, Phase)| AlertRow {
        id: alert.problem.id.clone(),
        state: phase,
        level: alert.problem.severity,
        cause: alert.latest().cause.clone(),
        effects: alert.latest().effects.clone(),
        next: alert.latest().next.clone(),
        started_at: alert.started_at,
        is_muted: is_muted(&state.mutes, alert, now),
        receivers: alert.notified.clone(),
    };
    phases(state).map(row).collect()
}

pub(crate) fn deliveries(state: &State) -> Vec<DeliveryRow> {
    let row = |delivery: &Delivery, state| {
        let problem = delivery.message.notice().map(|notice| &notice.problem);
        DeliveryRow {
            id: problem.map(|problem| problem.id.clone()),
            receiver: delivery.receiver.clone(),
            event: delivery.message.status(),
            cause: problem.map(|problem| problem.cause.clone()),
            state,
            created_at: delivery.created_at,
            attempts: delivery.attempts,
            error: delivery.error.clone(),
        }
    };
    let queued = state.outbox.queued.values().flatten().map(|delivery| row(delivery, "queued"));
    let finished = state.outbox.finished.iter().rev();
    queued.chain(finished.map(|each| row(each, if each.error.is_some() { "failed" } else { "delivered" }))).collect()
}

pub(crate) fn receiver(state: &State, receiver: &Receiver) -> ReceiverRow {
    let health = state.outbox.health.get(&receiver.name).cloned().unwrap_or_default();
    let (requested_at, error) = health.last.unzip();
    ReceiverRow {
        name: receiver.name.clone(),
        format: receiver.format,
        severity: receiver.route.severity,
        names: receiver.route.names.clone(),
        ignore: receiver.route.ignore.iter().map(ToString::to_string).collect(),
        queued: state.outbox.len(&receiver.name),
        counts: health.counts,
        requested_at,
        error: error.flatten(),
    }
}
