//! Decides whether a node runs a new process.
//!
//! The Kafka protocol gives clients no process ID, start time or broker epoch. A fetch session (KIP-227) serves
//! instead: it exists only in the broker's memory, and outlives connections. It therefore survives any network failure,
//! and no restart, however fast. A full session cache may evict it, so its loss needs a second sign.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Number of inconclusive polls after which the process counts as the old one. They give the metadata time to arrive.
const MAX_DOUBTS: u32 = 15;

/// The evidence of a new process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Proof {
    /// The broker has lost the fetch session that was opened before the command.
    NewProcess,
    /// The node's port was closed, and is open again.
    PortReopened,
    /// The node did not respond before the command, and does now.
    WasDown,
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Proof::NewProcess => "new process",
            Proof::PortReopened => "its port closed and reopened",
            Proof::WasDown => "it was down before",
        })
    }
}

/// The state of a node's process, compared with the start of the observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// Nothing shows a new process.
    Same,
    /// The node does not respond.
    Down,
    /// The connection was lost, but that may have been the network.
    Unproven,
    /// A new process responds.
    New(Proof),
}

/// The state of a node at the start of the observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Baseline {
    /// The broker opened the fetch session with this ID.
    Session(i32),
    /// The broker responded, but its session cache is full or disabled.
    NoSession,
    /// A dedicated controller accepted a connection.
    Listening,
    /// The node did not respond.
    Unresponsive,
}

/// The result of contacting a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Probe {
    Refused,
    NoResponse,
    HasSession,
    /// The node responds, and does not have the session.
    Responds,
}

/// The signs of a restart since the baseline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Signs {
    /// The connection was lost.
    pub disconnected: bool,
    /// The port was closed.
    pub refused: bool,
    /// The cluster stopped listing the broker, or elected leaders for its partitions.
    pub left_cluster: bool,
    doubts: u32,
}

impl Signs {
    /// Evaluates a probe. Returns `None` if the baseline has become useless, so that a new one is needed.
    pub(crate) fn evaluate(&mut self, baseline: Baseline, probe: Probe, was_leader: bool) -> Option<Status> {
        let proof = match (probe, baseline) {
            (Probe::Refused | Probe::NoResponse, _) => {
                self.disconnected = true;
                self.refused |= probe == Probe::Refused;
                return Some(Status::Down);
            }
            (Probe::HasSession, _) => {
                *self = Signs::default();
                return Some(Status::Same);
            }
            (_, Baseline::Unresponsive) => return self.left_cluster.then_some(Status::New(Proof::WasDown)),
            // The session was evicted.
            (_, Baseline::Session(_)) if !self.disconnected => return None,
            _ if !self.disconnected => return Some(Status::Same),
            (_, Baseline::Session(_)) => {
                (self.left_cluster || self.refused || !was_leader).then_some(Proof::NewProcess)
            }
            (_, Baseline::NoSession) => (self.refused && self.left_cluster).then_some(Proof::PortReopened),
            (_, Baseline::Listening) => self.refused.then_some(Proof::PortReopened),
        };
        proof.map(Status::New).or_else(|| {
            self.doubts += 1;
            (self.doubts < MAX_DOUBTS).then_some(Status::Unproven)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SESSION: Baseline = Baseline::Session(7);

    fn after(baseline: Baseline, left_cluster: bool, probes: &[Probe]) -> Option<Status> {
        let mut signs = Signs { left_cluster, ..Signs::default() };
        probes.iter().fold(None, |_, probe| signs.evaluate(baseline, *probe, true))
    }

    #[test]
    fn a_restart_between_two_polls_is_proven() {
        let mut signs = Signs { disconnected: true, left_cluster: true, ..Signs::default() };
        assert_eq!(signs.evaluate(SESSION, Probe::Responds, true), Some(Status::New(Proof::NewProcess)));
    }

    #[test]
    fn no_outage_counts_if_the_session_survives_it() {
        assert_eq!(after(SESSION, true, &[Probe::Refused, Probe::HasSession]), Some(Status::Same));
    }

    #[test]
    fn an_evicted_session_is_no_proof() {
        assert_eq!(after(SESSION, true, &[Probe::Responds]), None);
        assert_eq!(after(SESSION, false, &[Probe::NoResponse, Probe::Responds]), Some(Status::Unproven));
    }

    #[test]
    fn without_a_session_the_port_must_close_and_the_cluster_must_notice() {
        let outage = |left_cluster, probe| after(Baseline::NoSession, left_cluster, &[probe, Probe::Responds]);
        assert_eq!(outage(true, Probe::Refused), Some(Status::New(Proof::PortReopened)));
        assert_eq!(outage(false, Probe::Refused), Some(Status::Unproven));
        assert_eq!(outage(true, Probe::NoResponse), Some(Status::Unproven));
    }

    #[test]
    fn a_broker_that_was_only_slow_has_not_been_started() {
        assert_eq!(after(Baseline::Unresponsive, false, &[Probe::Responds]), None);
        assert_eq!(after(Baseline::Unresponsive, true, &[Probe::Responds]), Some(Status::New(Proof::WasDown)));
    }
}
