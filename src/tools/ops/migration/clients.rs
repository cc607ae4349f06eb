//! The warnings about programs that work with the cluster's release of Kafka, but not with logbus. Kafka's protocol
//! cannot list them, so the warnings depend only on the release.

use super::Finding;
use super::versions::{KAFKA_4_0, KAFKA_4_1};
use crate::doctor::Health;

/// The name of the check.
pub const CLIENTS_CHECK: &str = "clients";

/// `release` is the newest `metadata.version` that the oldest Kafka broker supports.
pub(super) fn check(release: i16, has_scram_users: bool) -> Vec<Finding> {
    let mut findings = Vec::new();

    if release < KAFKA_4_0 {
        let detail = "like Kafka 4, logbus rejects old request versions (KIP-896), so clients older than Kafka 2.1 may \
                      stop working; Java 0.10, pykafka and kafka-node are known to stop";
        let hint = "find them with Kafka's JMX metric kafka.network:type=RequestMetrics,name=DeprecatedRequestsPerSec, \
                    and upgrade them first";
        findings.push(Finding::new(CLIENTS_CHECK, Health::Warning, detail).with_hint(hint));
    }

    if release < KAFKA_4_0 && has_scram_users {
        let detail = "like Kafka 4, logbus rejects the SCRAM logins of librdkafka before 2.6.1, which Kafka 3 accepts";
        let hint = "upgrade kcat and the clients that are built on librdkafka first";
        findings.push(Finding::new("SCRAM", Health::Warning, detail).with_hint(hint));
    }

    if release < KAFKA_4_1 {
        let detail = "like Kafka 4.1, logbus writes version 4 of the records in __consumer_offsets, so old lag monitors \
                      that decode them report working groups as stopped";
        let hint = "upgrade them first, Burrow to 1.9.5 or later; monitors that use the admin API are not affected";
        findings.push(Finding::new(CLIENTS_CHECK, Health::Warning, detail).with_hint(hint));
    }

    findings
}

#[cfg(test)]
mod tests {
    use super::super::versions::KAFKA_3_9;
    use super::*;

    #[test]
    fn warns_about_old_clients_before_kafka_4_0_and_about_offset_decoders_before_4_1() {
        let warns_of = |part: &str| {
            [KAFKA_3_9, KAFKA_4_0, KAFKA_4_1].map(|release| format!("{:?}", check(release, false)).contains(part))
        };
        assert_eq!(warns_of("DeprecatedRequestsPerSec"), [true, false, false]);
        assert_eq!(warns_of("Burrow"), [true, true, false]);
        assert_eq!(warns_of("SCRAM"), [false, false, false]);
    }
}
