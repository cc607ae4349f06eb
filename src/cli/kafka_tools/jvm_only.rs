//! Programs in Kafka's `bin/` that need a JVM or have a different equivalent in logbus. Each prints a one-line
//! explanation.

/// Each program and the reason why it is not available.
const TABLE: &[(&str, &str)] = &[
    ("connect-distributed", "Kafka Connect runs Java connectors, so use the script from Apache Kafka"),
    ("connect-mirror-maker", "MirrorMaker runs on Kafka Connect, so use the script from Apache Kafka"),
    ("connect-plugin-path", "Kafka Connect plugins are Java archives, so use the script from Apache Kafka"),
    ("connect-standalone", "Kafka Connect runs Java connectors, so use the script from Apache Kafka"),
    (
        "kafka-jmx",
        "JMX requires a JVM; read a logbus broker's metrics from /metrics on its admin daemon, as in `curl \
         http://127.0.0.1:8082/metrics`",
    ),
    (
        "kafka-mirror-maker",
        "MirrorMaker 1 was removed in Kafka 4.0; use `logbus copy`, or connect-mirror-maker from Apache Kafka",
    ),
    ("kafka-run-class", "Java classes require a JVM; run a tool by its name instead, as in `logbus kafka-topics`"),
    ("trogdor", "Trogdor runs fault injection and workloads in JVMs, so use the script from Apache Kafka"),
];

/// Returns the program names.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(name, _)| *name)
}

/// Returns the reason why a program is not available, or `None` if it is not in the table.
pub(crate) fn reason(name: &str) -> Option<&'static str> {
    TABLE.iter().find(|(known, _)| *known == name).map(|(_, reason)| *reason)
}
