//! Quotas and throttles.

use crate::setting::{Setting, class, int, long};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    int("quota.window.num").default("11").at_least(1).low().doc("Number of samples used to measure client quotas."),
    int("quota.window.size.seconds").default("1").at_least(1).low().doc("Duration of one client quota sample, in seconds."),
    int("replication.quota.window.num").default("11").at_least(1).low().ignored().doc("Number of samples used to measure replication quotas."),
    int("replication.quota.window.size.seconds").default("1").at_least(1).low().ignored().doc("Duration of one replication quota sample, in seconds."),
    int("alter.log.dirs.replication.quota.window.num").default("11").at_least(1).low().ignored().doc("Number of samples used to measure replica moves between log directories."),
    int("alter.log.dirs.replication.quota.window.size.seconds").default("1").at_least(1).low().ignored().doc("Duration of one sample of replica moves between log directories, in seconds."),
    int("controller.quota.window.num").default("11").at_least(1).low().doc("Number of samples used to measure controller mutation quotas."),
    int("controller.quota.window.size.seconds").default("1").at_least(1).low().doc("Duration of one controller mutation quota sample, in seconds."),
    class("client.quota.callback.class").low().ignored().doc("Java class that determines client quotas. A custom class is rejected."),
    long("leader.replication.throttled.rate").default("9223372036854775807").at_least(0).cluster_wide().doc("Maximum rate at which a leader sends data for throttled replicas, in bytes per second. It applies only as a dynamic config."),
    long("follower.replication.throttled.rate").default("9223372036854775807").at_least(0).cluster_wide().doc("Maximum rate at which a follower fetches data for throttled replicas, in bytes per second. It applies only as a dynamic config."),
    long("replica.alter.log.dirs.io.max.bytes.per.second").default("9223372036854775807").at_least(0).cluster_wide().doc("Maximum rate of replica moves between log directories, in bytes per second."),
];
