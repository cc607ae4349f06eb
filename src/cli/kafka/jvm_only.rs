//! Programs in Kafka's `bin/` that need a JVM or have a different equivalent in logbus. Each prints a one-line
//! explanation.

/// Each program and the reason why it is not available.
const TABLE: &[(&str, &str)] = &[
    ("connect-distributed", "Kafka Connect runs Java connectors, and needs Apache Kafka's own program"),
    ("connect-mirror-maker", "MirrorMaker runs on Kafka Connect, and needs Apache Kafka's own program"),
    ("connect-plugin-path", "Kafka Connect's plugins are Java archives, and need Apache Kafka's own program"),
    ("connect-standalone", "Kafka Connect runs Java connectors, and needs Apache Kafka's own program"),
    (
        "kafka-jmx",
        "JMX is spoken between JVMs only; the figures of a logbus broker are at /metrics of its admin daemon, as in `curl http://127.0.0.1:8082/metrics`",
    ),
    (
        "kafka-run-class",
        "Java classes run in a JVM only; the tools here go by their names, as in `logbus kafka-topics`",
    ),
    ("trogdor", "Trogdor plans faults and load in JVMs, and needs Apache Kafka's own program"),
];

/// Returns the program names.
pub fn names() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|(name, _)| *name)
}

/// Returns the reason why a program is not available, or `None` if it is not in the table.
pub fn reason(name: &str) -> Option<&'static str> {
    TABLE.iter().find(|(known, _)| *known == name).map(|(_, reason)| *reason)
}
