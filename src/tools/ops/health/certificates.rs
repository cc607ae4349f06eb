//! Checks the expiry of broker certificates. They are read from the TLS handshake, so this works on any cluster.

use std::time::Duration;

use super::Level;
use logbus_client::security::{Certificate, CertificateProblem, TlsFailure, format_time};
use logbus_client::{Broker, Cluster};
use logbus_model::plural;
use logbus_model::{SortRows as _, TimestampMs};
use logbus_tasks::JoinSet;

/// Default time before expiry at which a certificate causes a warning.
pub(crate) const SOON: Duration = Duration::from_secs(14 * DAY as u64);
/// A certificate that expires within a day fails the check, because operators may not renew it in time.
const DAY: i64 = 24 * 3600;
/// Short-lived certificates are renewed late, so they warn only in the last quarter of their lifetime and fail in the
/// last tenth.
const WARN_LIFETIME_DIVISOR: i64 = 4;
const FAIL_LIFETIME_DIVISOR: i64 = 10;

/// The certificate that a broker presented.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// `node.id`.
    pub broker: i32,
    /// The certificate in its chain that expires first, or the reason why the chain is not trusted.
    pub certificate: Result<Certificate, CertificateProblem>,
}

/// Classifies a certificate at `now`, in seconds since the Unix epoch.
pub fn level(certificate: &Certificate, now: i64, soon: Duration) -> Level {
    let left = certificate.not_after - now;
    let lifetime = certificate.not_after - certificate.not_before;
    let soon = i64::try_from(soon.as_secs()).unwrap_or(i64::MAX);

    let is_valid = (certificate.not_before..certificate.not_after).contains(&now);
    if !is_valid || left < DAY.min(lifetime / FAIL_LIFETIME_DIVISOR) {
        Level::Fail
    } else if left < soon.min(lifetime / WARN_LIFETIME_DIVISOR) {
        Level::Warn
    } else {
        Level::Ok
    }
}

/// Describes the expiry: `CN=broker expires in 6 days, at 2026-12-29 00:00:00Z`.
pub fn words(certificate: &Certificate, now: i64) -> String {
    let subject = &certificate.subject;
    let left = certificate.not_after - now;
    let at = format_time(certificate.not_after);
    match left {
        _ if now < certificate.not_before => {
            format!("{subject} is not valid before {}", format_time(certificate.not_before))
        }
        ..=0 => format!("{subject} expired at {at}"),
        1..3600 => format!("{subject} expires within an hour, at {at}"),
        left if left < 2 * DAY => format!("{subject} expires in {}, at {at}", plural(left / 3600, "hour")),
        left => format!("{subject} expires in {} days, at {at}", left / DAY),
    }
}

/// Fetches the certificate of every broker, or returns `None` without TLS. Unreachable brokers are reported by another
/// check.
pub(super) async fn fetch_all(cluster: &Cluster, brokers: impl Iterator<Item = Broker>) -> Option<Vec<Seen>> {
    let config = cluster.config();
    let tls = config.security.tls.as_ref()?;
    let mut handshakes = JoinSet::new();
    for broker in brokers {
        let tls = tls.clone();
        let timeout = config.patience.unwrap_or(config.connect_timeout);
        let route = config.route().clone();
        handshakes.spawn(async move {
            let certificate = match tls.inspect_over(&route, &broker.address(), timeout).await {
                Ok(shown) => Ok(shown.first_to_end()?.clone()),
                Err(TlsFailure::Certificate(problem)) => Err(problem),
                Err(_) => return None,
            };
            Some(Seen { broker: broker.id, certificate })
        });
    }
    let mut seen: Vec<Seen> = handshakes.join_all().await.into_iter().flatten().collect();
    seen.sort_rows_by_key(|seen| seen.broker);
    Some(seen)
}

/// Returns the current time in seconds since the Unix epoch.
pub(crate) fn now() -> i64 {
    TimestampMs::now().0.div_euclid(1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(from: i64, to: i64) -> Certificate {
        Certificate {
            subject: "CN=b".into(),
            issuer: "CN=ca".into(),
            not_before: from,
            not_after: to,
            dns_names: Vec::new(),
            ip_addresses: Vec::new(),
        }
    }

    #[test]
    fn warns_two_weeks_before_expiry_and_fails_one_day_before() {
        let yearly = certificate(0, 365 * DAY);
        let at = |left: i64| level(&yearly, 365 * DAY - left, SOON);
        assert_eq!([at(15 * DAY), at(14 * DAY), at(14 * DAY - 1)], [Level::Ok, Level::Ok, Level::Warn]);
        assert_eq!([at(DAY), at(DAY - 1), at(0), at(-5)], [Level::Warn, Level::Fail, Level::Fail, Level::Fail]);
    }

    #[test]
    fn short_lived_certificates_use_a_fraction_of_their_lifetime() {
        let daily = certificate(0, DAY);
        let at = |hours: i64| level(&daily, DAY - hours * 3600, SOON);
        assert_eq!([at(24), at(7), at(5), at(2)], [Level::Ok, Level::Ok, Level::Warn, Level::Fail]);
    }

    #[test]
    fn a_certificate_that_is_not_valid_yet_fails() {
        let early = certificate(DAY, 365 * DAY);
        assert_eq!([level(&early, DAY - 1, SOON), level(&early, DAY, SOON)], [Level::Fail, Level::Ok]);
        assert_eq!(words(&early, 0), "CN=b is not valid before 1970-01-02 00:00:00Z");
    }

    #[test]
    fn expiry_is_shown_in_days_then_in_hours() {
        let text = |left| words(&certificate(0, 10 * DAY), 10 * DAY - left);
        assert_eq!(text(6 * DAY), "CN=b expires in 6 days, at 1970-01-11 00:00:00Z");
        assert_eq!(text(7200), "CN=b expires in 2 hours, at 1970-01-11 00:00:00Z");
        assert_eq!(text(60), "CN=b expires within an hour, at 1970-01-11 00:00:00Z");
        assert_eq!(text(-1), "CN=b expired at 1970-01-11 00:00:00Z");
    }
}
