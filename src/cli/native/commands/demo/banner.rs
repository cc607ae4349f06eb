//! The two lines below the dashboard: what to do next, and the cluster's addresses. Each fits 78 columns.

use super::billing;
use super::consumers::SHIPPING;
use super::scenario::{BadRecord, Incident, Scenario};
use logbus_findings::{Finding, Fix, Kind, Severity, Subject};
use logbus_machine::local_cluster::Node;

/// Returns the line with the addresses of a running broker.
pub(super) fn addresses(broker: Option<&Node>) -> String {
    let Some(Node { admin: Some(console), kafka: Some(kafka), .. }) = broker else {
        return "No broker is running.".to_owned();
    };

    let build = if cfg!(debug_assertions) { "  (not optimized)" } else { "" };
    format!("Console: http://{console}  Kafka: {kafka}{build}")
}

/// What the demo has done, and what `top` shows of it.
pub(super) struct Situation<'a> {
    pub(super) scenario: Scenario,
    pub(super) has_stopped_broker: bool,
    pub(super) problems: &'a [Finding],
    pub(super) opened: Option<&'a Finding>,
}

/// How far an incident has got. `top` follows the cluster with a delay, at both ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Undiagnosed,
    Diagnosed,
    Opened,
    Ending,
}

impl Situation<'_> {
    /// Returns the line that says what to do next, or what to wait for.
    pub(super) fn advice(&self) -> &'static str {
        let opened = Incident::ALL.into_iter().filter(|incident| self.phase(*incident) == Some(Phase::Opened));
        let mut by_priority = opened.chain([self.scenario.latest]).chain(Incident::ALL);

        match by_priority.find_map(|incident| Some((incident, self.phase(incident)?))) {
            Some((incident, phase)) => self.advice_on(incident, phase),
            None => "The incident is over. Press i to cause another one, or q to quit.",
        }
    }

    fn advice_on(&self, incident: Incident, phase: Phase) -> &'static str {
        let is_first = self.problems.first().is_some_and(|problem| is_effect(incident, problem));

        match (incident, phase) {
            (_, Phase::Diagnosed) if !is_first => "There are several problems. Select one, and press Enter to see why.",

            (Incident::BadRecord, Phase::Undiagnosed) => {
                "The group billing has hit a bad record. top finds it in a few seconds."
            }
            (Incident::BadRecord, Phase::Diagnosed) => "The group billing has stopped. Press Enter to see why.",
            (Incident::BadRecord, Phase::Opened) => {
                "One record blocks billing. Press x to preview skipping it, and y to confirm."
            }
            (Incident::BadRecord, Phase::Ending) => {
                "The record is skipped. The problem ends when billing has caught up."
            }

            (Incident::CrashedBroker, Phase::Undiagnosed) => "A broker has crashed. top reports it in a few seconds.",
            (Incident::CrashedBroker, Phase::Diagnosed) => "A broker is down. Press Enter to see what that affects.",
            (Incident::CrashedBroker, Phase::Opened) => {
                "Press x to preview moving its replicas to other brokers, and y to confirm."
            }
            (Incident::CrashedBroker, Phase::Ending) => "The replicas are catching up and rejoining the ISRs.",

            (Incident::OpenTransaction, Phase::Undiagnosed) => {
                "Watch the lag of shipping rise. top names the cause within 30 seconds."
            }
            (Incident::OpenTransaction, Phase::Diagnosed) => {
                "A transaction holds back shipping. Press Enter to see more."
            }
            (Incident::OpenTransaction, Phase::Opened) => {
                "A transaction is still open. Press x to abort it, and y to confirm."
            }
            (Incident::OpenTransaction, Phase::Ending) => {
                "The transaction has ended. The problem ends within 20 seconds."
            }
        }
    }

    /// Returns the phase of an incident, unless it is over or has not happened.
    fn phase(&self, incident: Incident) -> Option<Phase> {
        if !self.is_happening(incident) {
            // One incident may also affect the groups of the others, which are not ending because of that.
            let is_shown = self.problems.iter().any(|problem| is_effect(incident, problem) && !is_drained(problem));
            return (is_shown && incident == self.scenario.latest).then_some(Phase::Ending);
        }

        if !self.problems.iter().any(|problem| is_diagnosis(incident, problem)) {
            return Some(Phase::Undiagnosed);
        }
        let is_opened = self.opened.is_some_and(|problem| is_effect(incident, problem));
        Some(if is_opened { Phase::Opened } else { Phase::Diagnosed })
    }

    fn is_happening(&self, incident: Incident) -> bool {
        match incident {
            Incident::CrashedBroker => self.has_stopped_broker && !self.problems.iter().any(is_drained),
            Incident::OpenTransaction => self.scenario.has_open_transaction,
            Incident::BadRecord => self.scenario.bad_record != BadRecord::Skipped,
        }
    }
}

/// Returns whether a problem has the fix that ends an incident.
fn is_diagnosis(incident: Incident, problem: &Finding) -> bool {
    matches!(
        (incident, problem.next.fix()),
        (Incident::CrashedBroker, Some(Fix::DrainBroker { .. }))
            | (Incident::OpenTransaction, Some(Fix::AbortTransaction { .. }))
            | (Incident::BadRecord, Some(Fix::SkipRecord { .. }))
    )
}

/// Returns whether a problem is only the warning about a stopped broker that has no replicas left.
fn is_drained(problem: &Finding) -> bool {
    problem.id.kind == Kind::BrokerDown && problem.severity == Severity::Warn
}

/// Returns whether a problem is about something that an incident affects.
fn is_effect(incident: Incident, problem: &Finding) -> bool {
    match (incident, &problem.id.subject) {
        (Incident::CrashedBroker, Subject::Broker(_) | Subject::Cluster)
        | (Incident::OpenTransaction, Subject::Transaction(_)) => true,
        (Incident::OpenTransaction, Subject::Group(id)) => id == SHIPPING.id,
        (Incident::BadRecord, Subject::Group(id)) => id == billing::GROUP,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_advice_fits_78_columns() {
        let problems = Incident::ALL.map(|incident| {
            let subject = match incident {
                Incident::CrashedBroker => Subject::Broker(3),
                Incident::OpenTransaction => Subject::Group(SHIPPING.id.to_owned()),
                Incident::BadRecord => Subject::Group(billing::GROUP.to_owned()),
            };
            Finding::new(Kind::GroupStalled, subject, Severity::Fail, String::new(), "")
        });

        for (incident, problem) in Incident::ALL.into_iter().zip(&problems) {
            let scenario = Scenario::default();
            let problems = std::slice::from_ref(problem);
            let situation = Situation { scenario, has_stopped_broker: false, problems, opened: None };

            for phase in [Phase::Undiagnosed, Phase::Diagnosed, Phase::Opened, Phase::Ending] {
                let advice = situation.advice_on(incident, phase);
                assert!(advice.len() <= 78, "{advice}");
            }
        }
    }
}
