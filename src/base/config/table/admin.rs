//! Admin daemon and metrics settings.

use crate::setting::{Setting, boolean, int, list, long, string};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    string("logbus.admin.listener").default("127.0.0.1:8082").doc("Address of the admin daemon (REST, metrics, health), as host:port. An empty value disables it. With NAME://host:port, the daemon uses the TLS and authentication settings of that listener. Unless that listener authenticates, other machines get only the probes and /metrics."),
    boolean("logbus.admin.allow.everyone").default("false").doc("Lets everyone who can reach the admin daemon and its Schema Registry use them without credentials. If the daemon listens on loopback, they bypass the ACLs. On any other address, they are `User:ANONYMOUS`."),
    list("logbus.admin.allowed.hosts").default("").doc("Additional host names that clients and proxies use to reach the admin daemon. `*.example.org` allows all subdomains. Loopback names, the daemon's own addresses, the machine's host name and the hosts in `advertised.listeners` are always allowed."),
    long("logbus.admin.history.interval.ms").default("60000").at_least(0).doc("Interval at which the admin daemon polls the cluster for the console's 24-hour history while no console is open. With 0, it polls only while one is open, and keeps no history across restarts."),
    string("logbus.admin.connect.url").default("").doc("URL of a Kafka Connect cluster whose connectors the console and /metrics show."),
    string("logbus.admin.schema.registry.url").default("").doc("URL of another Schema Registry, with which the console and the REST API decode records. By default they use the built-in one."),
    list("logbus.admin.mask.fields").default("").doc("Fields of keys and values that the console and the REST API hide, such as `card.number,*password*`."),
    list("logbus.admin.key.formats").default("").doc("Formats in which the console and the REST API read keys, by topic pattern, such as `counts-*=long,visits=time-windowed:text`."),
    list("logbus.admin.value.formats").default("").doc("Formats in which the console and the REST API read values, by topic pattern, such as `events=msgpack`."),
    boolean("logbus.admin.query.enable").default("true").doc("Runs SQL queries in the console and the REST API."),
    int("logbus.admin.query.timeout.ms").default("25000").range(1, 25_000).doc("Maximum running time of a query in the admin daemon."),
    long("logbus.admin.query.max.scan.bytes").default("1073741824").at_least(1).doc("Maximum size of the batches that a query in the admin daemon scans, after decompression."),
    long("logbus.admin.query.max.memory.bytes").default("67108864").at_least(8_388_608).doc("Memory that all queries in the admin daemon share."),
    long("logbus.admin.query.max.disk.bytes").default("1073741824").at_least(0).doc("Space that all queries in the admin daemon share for temporary files. With 0, sorts and joins must fit in memory."),
    int("logbus.admin.query.max.running").default("4").range(1, 65_535).doc("Maximum number of queries that the admin daemon runs at a time."),
    boolean("logbus.schema.registry.enable").default("true").doc("Serves the Schema Registry API in the admin daemon. Its topic `_schemas` is created at the first write."),
    string("logbus.schema.registry.listener").default("").doc("An additional address that serves only the Schema Registry API, as host:port. It uses the TLS and authentication settings of `logbus.admin.listener`."),
    list("logbus.metrics.exporters").default("").items(&["kafka_exporter", "kminion", "kafka_lag_exporter", "kafka_mixin"]).doc("Exporters whose metric names /metrics also serves, so that existing dashboards work. `kafka_mixin` is for Grafana's Kafka mixin, and includes `kafka_exporter`."),
    int("telemetry.max.bytes").default("1048576").at_least(1).low().awaits("client metrics").doc("Maximum size of a client metrics push after decompression, in bytes."),
    int("metrics.num.samples").default("2").at_least(1).low().ignored().doc("Number of samples used to calculate rate metrics."),
    long("metrics.sample.window.ms").default("30000").at_least(1).low().ignored().doc("Duration of one metrics sample, in milliseconds."),
    string("metrics.recording.level").default("INFO").low().ignored().doc("Detail level of Kafka's metrics."),
    list("metric.reporters").default("org.apache.kafka.common.metrics.JmxReporter").low().cluster_wide().ignored().doc("Java classes that report metrics, such as the one that Cruise Control needs; logbus serves Prometheus text at /metrics."),
    list("kafka.metrics.reporters").default("").low().ignored().doc("Java classes that report Yammer metrics."),
    int("kafka.metrics.polling.interval.secs").default("10").at_least(1).low().ignored().doc("Polling interval of Yammer reporters, in seconds."),
];
