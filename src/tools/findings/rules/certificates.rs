//! Finds certificates that are invalid or expire soon.
//!
//! A TLS handshake shows the certificate of the listener that this client uses. A logbus broker also reports those of
//! all its listeners.

use crate::collect::Collected;
use crate::reading::{Reading, abbreviated_list};
use crate::rule::{Cleared, Input, Outcome};
use crate::{CheckId, Kind, Severity, Unknown};
use logbus_client::security::{Certificate, ProblemKind};
use logbus_model::SortRows as _;
use logbus_ops::health::certificates::{self, Seen};
use logbus_ops::health::{Facts, Limits, Unit};
use logbus_ops::load::Measurements;

/// A certificate that a broker has reported, with all listeners of one node that use it.
struct Reported<'a> {
    node: i32,
    is_dedicated_controller: bool,
    certificate: Certificate,
    listeners: Vec<&'a str>,
}

impl Reported<'_> {
    fn matches(&self, node: i32, certificate: &Certificate) -> bool {
        self.node == node
            && self.certificate.subject == certificate.subject
            && self.certificate.not_after == certificate.not_after
    }

    /// Returns whether a handshake has shown this certificate. A failed handshake yields only the kind of problem.
    fn explains(&self, seen: &Seen, now: i64) -> bool {
        match &seen.certificate {
            Ok(certificate) => self.matches(seen.broker, certificate),
            Err(_) if self.node != seen.broker => false,
            Err(problem) => match problem.kind {
                ProblemKind::Expired => self.certificate.not_after <= now,
                ProblemKind::NotYetValid => now < self.certificate.not_before,
                _ => false,
            },
        }
    }

    fn describe(&self, now: i64) -> String {
        let role = if self.is_dedicated_controller { "controller" } else { "broker" };
        let expiry = certificates::words(&self.certificate, now);
        let noun = if self.listeners.len() == 1 { "listener" } else { "listeners" };
        format!("{role} {}: {expiry} ({noun} {})", self.node, self.listeners.join(", "))
    }
}

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    let outcome = expiring(facts, &collected.loads.measured, input.limits());

    // The certificate of a broker that is down may still be the old one.
    if facts.causes.iter().any(|cause| cause.replicas > 0) || facts.evidence.silent().next().is_some() {
        return outcome.with_cleared(Cleared::nothing());
    }
    outcome
}

/// Evaluates the certificates from the handshakes and from the brokers' loads. There is a reading only with TLS.
fn expiring(facts: &Facts, measured: &Measurements, limits: &Limits) -> Outcome {
    let reported = reported(measured);
    let seen = facts.certificates.as_deref().unwrap_or_default();
    if reported.is_empty() && seen.is_empty() {
        let uses_tls = facts.certificates.is_some();
        return if uses_tls { unanswered("no broker presented a certificate") } else { Outcome::default() };
    }

    let now = facts.now_ms.div_euclid(1000);
    let severity_of =
        |certificate: &Certificate| Severity::of(certificates::level(certificate, now, limits.certificate));
    let mut ending = Vec::new();
    for each in &reported {
        ending.extend(severity_of(&each.certificate).map(|severity| (severity, each.describe(now))));
    }

    // A handshake also shows a CA's certificate, a proxy's, and the reason why a chain is not trusted.
    let unreported = seen.iter().filter(|seen| !reported.iter().any(|each| each.explains(seen, now)));
    for Seen { broker, certificate } in unreported {
        let (severity, words) = match certificate {
            Ok(shown) => (severity_of(shown), certificates::words(shown, now)),
            Err(problem) => (Some(Severity::Fail), problem.text.clone()),
        };
        ending.extend(severity.map(|severity| (severity, format!("broker {broker}: {words}"))));
    }
    ending.sort_rows();

    let detail = abbreviated_list(ending.iter().map(|(_, words)| words));
    let owners = if reported.is_empty() { "brokers" } else { "listeners" };
    let next = format!(
        "put a new certificate into the key store of each of these {owners}; logbus reloads the file, and Apache Kafka \
         needs a config change or a restart"
    );
    let reading = Reading::count(ending.len(), 0, detail);
    match (ending.first(), measured.errors.first_key_value()) {
        (Some((worst, _)), _) => {
            let finding = reading.finding(CheckId::Certificates, Kind::CertificateExpiring, *worst, next);
            Outcome::of([finding]).with_reading(reading)
        }
        (None, Some((broker, error))) if !reported.is_empty() => unanswered(&format!("broker {broker}: {error}")),
        (None, _) => Outcome::default().with_reading(reading),
    }
}

fn unanswered(why: &str) -> Outcome {
    Outcome::default().with_reading(Reading::absent(0.0, Unit::Count, why)).lacking([Unknown::error(why)])
}

/// Returns each certificate of a node once, although listeners share it, and several brokers report a controller's.
fn reported(measured: &Measurements) -> Vec<Reported<'_>> {
    let mut all: Vec<Reported<'_>> = Vec::new();
    for (&broker, load) in &measured.loads {
        for entry in load.certificates.iter().flatten() {
            let node = entry.node_id;
            let listener = entry.listener.as_str();
            let certificate = Certificate {
                subject: entry.subject.clone(),
                issuer: String::new(),
                not_before: entry.not_before,
                not_after: entry.not_after,
                dns_names: Vec::new(),
                ip_addresses: Vec::new(),
            };

            match all.iter_mut().find(|known| known.matches(node, &certificate)) {
                Some(known) if known.listeners.contains(&listener) => {}
                Some(known) => known.listeners.push(listener),
                None => {
                    let is_dedicated_controller = node != broker;
                    all.push(Reported { node, is_dedicated_controller, certificate, listeners: vec![listener] });
                }
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::security::CertificateProblem;
    use logbus_wire::messages::describe_load::{ListenerCertificate, Load};

    const DAY: i64 = 24 * 3600;

    fn listener(node_id: i32, name: &str, days_left: i64) -> ListenerCertificate {
        ListenerCertificate {
            node_id,
            listener: name.to_owned(),
            subject: "CN=b".to_owned(),
            not_before: -365 * DAY,
            not_after: days_left * DAY,
        }
    }

    /// Returns the responses of the brokers 1, 2 and so on.
    fn reports<const N: usize>(brokers: [Vec<ListenerCertificate>; N]) -> Measurements {
        let loads = brokers.map(|listeners| Load { certificates: Some(listeners), ..Load::default() });
        Measurements { loads: (1..).zip(loads).collect(), ..Measurements::default() }
    }

    fn evaluate(seen: Option<Vec<Seen>>, measured: &Measurements) -> Outcome {
        expiring(&Facts { certificates: seen, ..Facts::default() }, measured, &Limits::default())
    }

    #[test]
    fn an_expired_certificate_of_another_listener_fails_without_a_tls_connection() {
        let measured = reports([vec![listener(1, "EXTERNAL", 300)], vec![listener(2, "EXTERNAL", -1)]]);
        let finding = evaluate(None, &measured).findings.remove(0);
        assert_eq!(finding.severity, Severity::Fail);
        assert_eq!(finding.effects, ["broker 2: CN=b expired at 1969-12-31 00:00:00Z (listener EXTERNAL)"]);
    }

    #[test]
    fn a_certificate_counts_once_however_often_it_is_seen() {
        let controller = listener(9, "CONTROLLER", 6);
        let first = vec![listener(1, "A", 5), listener(1, "B", 5), controller.clone()];
        let measured = reports([first, vec![controller]]);
        let seen = Seen { broker: 1, certificate: Ok(reported(&measured).remove(0).certificate) };

        let reading = evaluate(Some(vec![seen]), &measured).reading.unwrap();
        let expected = "broker 1: CN=b expires in 5 days, at 1970-01-06 00:00:00Z (listeners A, B), \
                        controller 9: CN=b expires in 6 days, at 1970-01-07 00:00:00Z (listener CONTROLLER)";
        assert_eq!((reading.value, reading.detail.as_str()), (Some(2.0), expected));
    }

    #[test]
    fn a_failed_handshake_counts_unless_the_broker_reports_its_cause() {
        let count = |kind, days_left| {
            let seen = Seen { broker: 1, certificate: Err(CertificateProblem { kind, text: String::new() }) };
            evaluate(Some(vec![seen]), &reports([vec![listener(1, "A", days_left)]])).reading.unwrap().value
        };
        assert_eq!(count(ProblemKind::Expired, -1), Some(1.0));
        assert_eq!(count(ProblemKind::Expired, 300), Some(1.0));
        assert_eq!(count(ProblemKind::Untrusted, -1), Some(2.0));
    }

    #[test]
    fn the_check_does_not_pass_while_the_report_of_a_broker_is_missing() {
        let mut measured = reports([vec![listener(1, "A", 300)]]);
        assert!(evaluate(None, &measured).unseen.is_empty());
        measured.errors.insert(2, "timed out".to_owned());
        assert!(!evaluate(None, &measured).unseen.is_empty());
    }

    #[test]
    fn there_is_no_check_without_a_tls_listener() {
        let mut measured = reports([Vec::new()]);
        measured.loads.insert(2, Load::default());
        assert_eq!(evaluate(None, &measured).reading, None);
    }
}
