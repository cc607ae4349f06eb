//! Settings that are dynamic in Kafka but not in logbus.

/// Settings whose dynamic values the broker never applies: it reads them from its static config at
/// startup. Their rows keep Kafka's update mode, which DescribeConfigs reports.
pub(crate) const STARTUP_ONLY: &[&str] = &[
    "listener.security.protocol.map",
    "listeners",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.reader.threads",
    "sasl.kerberos.kinit.cmd",
    "sasl.kerberos.min.time.before.relogin",
    "sasl.kerberos.service.name",
    "sasl.kerberos.ticket.renew.jitter",
    "sasl.kerberos.ticket.renew.window.factor",
    "sasl.login.refresh.buffer.seconds",
    "sasl.login.refresh.min.period.seconds",
    "sasl.login.refresh.window.factor",
    "sasl.login.refresh.window.jitter",
    "sasl.mechanism.inter.broker.protocol",
];
