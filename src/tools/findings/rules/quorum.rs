//! Finds the voters that do not follow the quorum's leader.

use crate::collect::Collected;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Input, Outcome};
use crate::{CheckId, Finding, Kind, Severity, Subject, unseen};
use logbus_ops::health::{Fact, Unit, voters_not_following};
use logbus_ops::quorum::Quorum;

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let inspection = &collected.inspection;
    let Some(quorum) = &inspection.facts.quorum else {
        let reading = Reading::absent(0.0, Unit::Count, "the cluster does not describe its quorum");
        return unseen::absent(inspection, Fact::Quorum, CheckId::Quorum, reading);
    };

    let outcome = outcome(quorum);
    let severity = outcome.findings.first().map(|finding| finding.severity);

    let is_explained =
        |id: i32| match input.earlier.iter().filter(|finding| explains(finding, id)).map(|f| f.severity).min() {
            // A drained broker only warns, although the quorum still needs it.
            Some(of_cause) => Some(of_cause) <= severity,
            // The survey may have seen a broker stop before the polls have.
            None => inspection.facts.causes.iter().any(|cause| cause.broker == id),
        };
    outcome.explained_if(voters_not_following(quorum).into_iter().all(is_explained))
}

/// Returns the finding for a quorum with voters that do not follow, whatever the cause.
pub fn degraded_quorum(quorum: &Quorum) -> Option<Finding> {
    outcome(quorum).findings.pop()
}

/// Returns whether a finding says that a voter is down, hangs or is demoted.
fn explains(finding: &Finding, voter: i32) -> bool {
    let is_cause = matches!(finding.id.kind, Kind::BrokerDown | Kind::SlowBroker) || finding.is_demotion();
    is_cause && finding.id.subject == Subject::Broker(voter)
}

fn outcome(quorum: &Quorum) -> Outcome {
    let silent = voters_not_following(quorum);
    let can_lose_another = quorum.voters.len().saturating_sub(silent.len()) > quorum.majority();
    let severity = if can_lose_another { Severity::Warn } else { Severity::Fail };

    let detail = if silent.is_empty() { String::new() } else { format!("node {}", abbreviated_list(&silent)) };
    let next = format!(
        "start {detail}; if it is running, check its disk and its connection to the leader's controller listener"
    );
    Outcome::above_limit(Reading::count(silent.len(), 0, detail), CheckId::Quorum, Kind::QuorumDegraded, severity, next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::replication::{Reason, Replication};
    use crate::{Evidence, Impact};

    #[test]
    fn a_voter_that_is_down_hung_or_demoted_is_explained_but_one_that_lags_is_not() {
        let about = |kind| Finding::new(kind, Subject::Broker(3), Severity::Fail, String::new(), "");
        let lagging = |reason| {
            let links = Replication { impact: Impact::default(), leaders: vec![1], followers: vec![3], reason };
            Finding { evidence: Evidence::Replication(links), ..about(Kind::ReplicasLagging) }
        };

        for cause in [about(Kind::BrokerDown), about(Kind::SlowBroker), lagging(Reason::Demoted)] {
            assert!(explains(&cause, 3) && !explains(&cause, 2), "{}", cause.id);
        }
        assert!(!explains(&lagging(Reason::Fetching), 3));
    }
}
