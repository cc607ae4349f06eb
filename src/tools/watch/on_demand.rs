//! Rows for the parts that are polled on demand (reassignments, the quorum and open transactions), and for events.

use std::collections::HashMap;

use super::events::Incident;
use super::rows::{Health, Row};
use super::snapshot::ClusterSnapshot;
use logbus_model::SortRows as _;
use logbus_ops::quorum::Replica;
use logbus_ops::reassign::progress::PartitionProgress;
use logbus_ops::transactions::Described;
pub use logbus_reassignment::{PlanProgress, PlanStatus};

/// A replica of the metadata log that has not fetched for this long is not following the leader.
const MAX_FETCH_AGE_MS: i64 = 10_000;

/// A partition being reassigned.
#[derive(Clone, Debug)]
pub struct MoveRow {
    /// The progress.
    pub progress: PartitionProgress,
    /// Bytes per second copied to its new replicas.
    pub rate: Option<f64>,
    /// Time left at this rate.
    pub left_ms: Option<u64>,
}

/// A replica of the metadata log.
#[derive(Clone, Debug)]
pub struct QuorumRow {
    /// The replica's state, as the leader reports it.
    pub replica: Replica,
    /// `leader`, `voter` or `observer`.
    pub role: &'static str,
    /// Lag behind the leader, in records.
    pub lag: u64,
    /// Time since its last fetch, by the leader's clock.
    pub silent_ms: Option<u64>,
    /// Time since it was last caught up with the leader.
    pub behind_ms: Option<u64>,
    /// Its endpoints, if reported.
    pub address: Option<String>,
    /// Whether it is following the leader.
    pub is_current: bool,
}

/// An open transaction.
#[derive(Clone, Debug)]
pub struct TransactionRow {
    /// The coordinator's description.
    pub described: Described,
    /// Time since it started.
    pub open_ms: Option<u64>,
    /// Time until the coordinator aborts it. Negative if the abort is overdue.
    pub left_ms: Option<i64>,
}

/// An event.
#[derive(Clone, Debug)]
pub struct IncidentRow {
    /// The event and its time.
    pub incident: Incident,
    /// Number of earlier events with the same text and time.
    nth: usize,
}

impl Row for MoveRow {
    fn key(&self) -> String {
        format!("{}-{}", self.progress.topic, self.progress.partition)
    }
    fn health(&self) -> Health {
        Health::Ok
    }
}

impl Row for QuorumRow {
    fn key(&self) -> String {
        self.replica.id.to_string()
    }
    fn health(&self) -> Health {
        if self.is_current { Health::Ok } else { Health::AtRisk }
    }
}

impl Row for TransactionRow {
    fn key(&self) -> String {
        self.described.transactional_id.clone()
    }
    fn health(&self) -> Health {
        if self.left_ms.is_some_and(|left| left < 0) { Health::AtRisk } else { Health::Ok }
    }
}

impl Row for IncidentRow {
    fn key(&self) -> String {
        format!("{} {} {}", self.incident.at, self.nth, self.incident.text)
    }
    fn health(&self) -> Health {
        if self.incident.bad { Health::AtRisk } else { Health::Ok }
    }
    fn text(&self) -> String {
        self.incident.text.clone()
    }
}

impl ClusterSnapshot {
    /// Applies what a source knows of the reassignment plans.
    pub fn take_plans(&mut self, plans: PlanStatus) {
        self.history.plans = plans;
    }

    /// Returns the progress of the reassignment plans.
    pub const fn plans(&self) -> &PlanStatus {
        &self.history.plans
    }
}

/// Returns the reassignments, sorted by topic and partition.
pub fn moves(snapshot: &ClusterSnapshot) -> Vec<MoveRow> {
    let row = |p: &PartitionProgress| {
        let rate = snapshot.history.moved_of(&p.topic, p.partition);
        let left = p.total_bytes.saturating_sub(p.done_bytes) as f64;
        let left_ms = rate.filter(|rate| *rate >= 1.0).map(|rate| (left * 1000.0 / rate) as u64);
        MoveRow { progress: p.clone(), rate, left_ms }
    };
    snapshot.snapshot.moves.iter().flat_map(|moves| &moves.partitions).map(row).collect()
}

/// Returns the replicas of the metadata log: the leader, then voters, then observers.
pub fn quorum(snapshot: &ClusterSnapshot) -> Vec<QuorumRow> {
    let Some(quorum) = &snapshot.snapshot.quorum else { return Vec::new() };
    // The leader's own last fetch time is the time of its response.
    let now = quorum.leader().and_then(|leader| leader.last_fetch);
    let since = |then: Option<i64>| now.zip(then).map(|(now, then)| u64::try_from(now - then).unwrap_or(0));
    let row = |replica: &Replica, role| QuorumRow {
        role: if replica.id == quorum.leader_id { "leader" } else { role },
        lag: u64::try_from(quorum.lag(replica)).unwrap_or(0),
        silent_ms: since(replica.last_fetch),
        behind_ms: since(replica.last_caught_up),
        address: quorum.nodes.iter().find(|node| node.id == replica.id).map(|node| node.endpoints.join(",")),
        // Older leaders do not report times.
        is_current: now.is_none() && quorum.is_led() || quorum.is_current(replica, MAX_FETCH_AGE_MS),
        replica: replica.clone(),
    };
    let voters = quorum.voters.iter().map(|replica| row(replica, "voter"));
    let mut rows: Vec<QuorumRow> =
        voters.chain(quorum.observers.iter().map(|replica| row(replica, "observer"))).collect();
    rows.sort_rows_by_key(|row| (row.role != "leader", row.role == "observer", row.replica.id));
    rows
}

/// Returns the open transactions, sorted by transactional ID.
pub fn transactions(snapshot: &ClusterSnapshot) -> Vec<TransactionRow> {
    let row = |t: &Described| {
        let open = t.started_ms.map(|started| snapshot.now - started);
        let left_ms = open.filter(|_| t.state == "Ongoing").map(|open| i64::from(t.timeout_ms) - open);
        TransactionRow { described: t.clone(), open_ms: open.map(|open| u64::try_from(open).unwrap_or(0)), left_ms }
    };
    snapshot.snapshot.transactions.iter().flatten().map(row).collect()
}

/// Returns the events, newest first.
pub fn incidents(snapshot: &ClusterSnapshot) -> Vec<IncidentRow> {
    let mut seen: HashMap<(i64, &str), usize> = HashMap::new();
    let mut rows = Vec::with_capacity(snapshot.incidents.len());
    for incident in &snapshot.incidents {
        let nth = seen.entry((incident.at, &incident.text)).or_default();
        rows.push(IncidentRow { incident: incident.clone(), nth: *nth });
        *nth += 1;
    }
    rows.reverse();
    rows
}

#[cfg(test)]
mod tests {
    use super::super::parts::{Part, PartData, Poll};
    use super::*;
    use logbus_ops::reassign::progress::Progress;

    fn moving(snapshot: &mut ClusterSnapshot, at: i64, done_bytes: u64) {
        let replicas = vec![1, 2];
        let adding = vec![2];
        let removing = vec![1];
        let p = PartitionProgress {
            topic: "t".into(),
            partition: 0,
            replicas,
            adding,
            removing,
            done_bytes,
            total_bytes: 900,
        };
        let response = Ok(PartData::Moves(Progress { partitions: vec![p] }));
        snapshot.apply(Poll::new(Part::Moves, at, at, response));
    }

    #[test]
    fn reassignment_has_a_rate_and_time_left_after_two_polls() {
        let mut snapshot = ClusterSnapshot::default();
        moving(&mut snapshot, 1_000, 100);
        assert_eq!((moves(&snapshot)[0].rate, moves(&snapshot)[0].left_ms), (None, None));
        moving(&mut snapshot, 3_000, 500);
        assert_eq!((moves(&snapshot)[0].rate, moves(&snapshot)[0].left_ms), (Some(200.0), Some(2_000)));
        assert_eq!(snapshot.history.moved(), Some(200.0));
    }

    #[test]
    fn a_transaction_that_should_have_been_aborted_is_at_risk() {
        let described = Described {
            transactional_id: "pay".into(),
            coordinator: 1,
            producer_id: 7,
            producer_epoch: 0,
            state: "Ongoing".into(),
            timeout_ms: 60_000,
            started_ms: Some(10_000),
            partitions: Vec::new(),
        };
        let mut snapshot = ClusterSnapshot { now: 40_000, ..ClusterSnapshot::default() };
        snapshot.snapshot.transactions = Some(vec![described]);
        let row = &transactions(&snapshot)[0];
        assert_eq!((row.open_ms, row.left_ms, row.health()), (Some(30_000), Some(30_000), Health::Ok));
        snapshot.now = 80_000;
        assert_eq!(transactions(&snapshot)[0].health(), Health::AtRisk);
    }

    #[test]
    fn identical_events_have_distinct_keys() {
        let mut snapshot = ClusterSnapshot::default();
        for _ in 0..2 {
            snapshot.note(Incident { at: 5, text: "broker 3 is fenced".into(), bad: true });
        }
        let rows = incidents(&snapshot);
        assert_ne!(rows[0].key(), rows[1].key());
        assert_eq!(rows[0].text(), rows[1].text());
    }
}
