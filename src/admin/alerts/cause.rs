//! Relates the findings that one incident produces over time, so that it is one alert.

use logbus_findings::{FindingId, Kind, Severity};

/// A finding's ID with its severity.
pub(crate) type Rated<'a> = (&'a FindingId, Severity);

/// Returns one kind for all those between which a resource alternates while it has a problem.
pub(crate) const fn family(kind: Kind) -> Kind {
    match kind {
        Kind::GroupStopped
        | Kind::GroupFallingBehind
        | Kind::GroupRebalancing
        | Kind::GroupHeldBack
        | Kind::GroupPastEnd
        | Kind::HighLag => Kind::GroupStalled,
        Kind::ConnectorNotRunning => Kind::ConnectorFailed,
        other => other,
    }
}

/// Returns whether both describe the same problem.
pub(crate) fn is_same((a, a_severity): Rated<'_>, (b, b_severity): Rated<'_>) -> bool {
    a_severity == b_severity && family(a.kind) == family(b.kind) && a.subject == b.subject
}

/// Returns whether a finding shows that the incident of an alert is not over.
pub(crate) fn continues((alert, alert_severity): Rated<'_>, (found, found_severity): Rated<'_>) -> bool {
    alert.subject == found.subject
        && match (family(alert.kind), family(found.kind)) {
            // Stopping a stalled consumer, or taking away the worker of a failed connector, repairs nothing.
            (Kind::GroupStalled, Kind::GroupStalled) | (Kind::ConnectorFailed, Kind::ConnectorFailed) => true,
            // A broker that has returned must still catch up.
            (Kind::BrokerDown | Kind::LogDirOffline | Kind::ReplicationBlocked, Kind::ReplicasLagging) => true,
            // A slow broker has been demoted.
            (Kind::SlowBroker, Kind::ReplicasLagging) => true,
            // A survey has found out why the broker is unreachable.
            (Kind::BrokerDown, Kind::WrongAddress) => true,
            (Kind::EndOffsetRewound, Kind::RecordsLost) => true,
            // A forecast that has come true is not resolved.
            (Kind::DiskFilling, Kind::DiskFull) | (Kind::UnreadExpiring | Kind::UnreadDeleted, Kind::UnreadDeleted) => {
                true
            }
            // A restarted daemon has not yet seen the backlog grow, so it only warns.
            (Kind::UploadsNotStarting, Kind::UploadsNotStarting) => true,
            (alert, found) => alert == found && found_severity <= alert_severity,
        }
}

/// Returns whether an alert makes another one for this finding redundant. A warning never does so for a failure,
/// and a forecast never for a loss.
pub(crate) fn covers(alert: Rated<'_>, found: Rated<'_>) -> bool {
    let is_news = found.0.kind == Kind::UnreadDeleted && alert.0.kind != Kind::UnreadDeleted;
    alert.1 <= found.1 && continues(alert, found) && !is_news
}
