//! Replication and leadership.

use crate::setting::{Setting, boolean, int, long, string};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    int("min.insync.replicas").default("1").at_least(1).high().cluster_wide().doc("Minimum ISR size required to accept a produce request with acks=all. If it is not set, a topic with three or more replicas needs 2."),
    boolean("unclean.leader.election.enable").default("false").high().cluster_wide().doc("Allows an out-of-sync replica to become leader when no in-sync replica is left. This can lose records."),
    long("unclean.leader.election.interval.ms").default("300000").at_least(1).internal().ignored().doc("Interval between Kafka's checks for offline partitions that an unclean election can restore; logbus checks with each heartbeat."),
    boolean("logbus.broker.demotion.enable").default("true").cluster_wide().doc("Lets the controller take the leaderships from a broker that is far slower than its peers, and lets it leave the ISRs until it keeps up."),
    long("unclean.recovery.timeout.ms").default("300000").at_least(0).doc("How long the controller waits for replicas that may have more records before it elects the most complete of the others, in milliseconds."),
    long("replica.lag.time.max.ms").default("30000").high().doc("A follower that has not caught up for this many milliseconds is removed from the ISR."),
    int("replica.fetch.max.bytes").default("1048576").at_least(0).doc("Soft limit on the data that a follower fetches per partition in one request, in bytes."),
    int("replica.fetch.response.max.bytes").default("10485760").at_least(0).doc("Soft limit on the size of a follower's fetch response, in bytes."),
    int("replica.fetch.min.bytes").default("1").high().doc("Amount of data that a follower's fetch waits for, in bytes."),
    int("replica.fetch.wait.max.ms").default("500").high().doc("How long a follower's fetch waits for data, in milliseconds. Keep it below replica.lag.time.max.ms."),
    int("replica.fetch.backoff.ms").default("1000").at_least(0).doc("How long a follower backs off after a fetch error, in milliseconds."),
    int("replica.socket.timeout.ms").default("30000").high().doc("Timeout for a follower's requests, in milliseconds."),
    int("replica.socket.receive.buffer.bytes").default("65536").high().ignored().doc("Receive buffer size of follower connections, in bytes; logbus lets the operating system tune it."),
    long("replica.high.watermark.checkpoint.interval.ms").default("5000").high().doc("Interval between high watermark checkpoints, in milliseconds."),
    string("replica.selector.class").doc("Selector that directs consumers to a nearby replica. logbus supports org.apache.kafka.common.replica.RackAwareReplicaSelector."),
    int("num.replica.fetchers").default("1").at_least(1).high().cluster_wide().doc("Number of connections that a follower uses to fetch from each leader. Unless it is set, a follower uses one for every four cores, and at most four."),
    int("num.replica.alter.log.dirs.threads").high().doc("Number of threads that move replicas between this broker's log directories. Defaults to one per directory."),
    boolean("auto.leader.rebalance.enable").default("true").high().doc("Automatically moves leadership back to the preferred replicas."),
    long("leader.imbalance.check.interval.seconds").default("300").at_least(1).high().doc("Interval between checks for leader imbalance, in seconds."),
    int("fetch.max.bytes").default("57671680").at_least(1024).doc("Maximum size of a fetch response, in bytes."),
    int("max.incremental.fetch.session.cache.slots").default("1000").at_least(0).doc("Maximum number of cached incremental fetch sessions."),
    boolean("follower.fetch.last.tiered.offset.enable").default("false").cluster_wide().doc("Starts an empty follower of a tiered topic after the last tiered offset, instead of at the leader's first local offset."),
    int("fetch.purgatory.purge.interval.requests").default("1000").ignored().doc("Number of completed requests after which Kafka purges its fetch purgatory."),
    int("producer.purgatory.purge.interval.requests").default("1000").ignored().doc("Number of completed requests after which Kafka purges its produce purgatory."),
    int("delete.records.purgatory.purge.interval.requests").default("1").ignored().doc("Number of completed requests after which Kafka purges its DeleteRecords purgatory."),
    int("share.fetch.purgatory.purge.interval.requests").default("1000").ignored().doc("Number of completed requests after which Kafka purges its share fetch purgatory."),
];
