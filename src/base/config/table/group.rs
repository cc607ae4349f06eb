//! Group-level settings.

use crate::setting::{Setting, boolean, int, list, long, string};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    int("consumer.session.timeout.ms").default("45000").at_least(1).synonym("group.consumer.session.timeout.ms").doc("Time without a heartbeat after which a member is removed from a consumer group, in milliseconds."),
    int("consumer.heartbeat.interval.ms").default("5000").at_least(1).synonym("group.consumer.heartbeat.interval.ms").doc("How often members of a consumer group send heartbeats, in milliseconds."),
    int("consumer.assignment.interval.ms").default("1000").at_least(0).synonym("group.consumer.assignment.interval.ms").doc("Minimum time between assignments in a consumer group, in milliseconds."),
    boolean("consumer.assignor.offload.enable").default("true").internal().synonym("group.consumer.assignor.offload.enable").ignored().doc("Computes the group's assignments on a background thread; logbus runs them on its worker pool."),
    int("share.session.timeout.ms").default("45000").at_least(1).synonym("group.share.session.timeout.ms").doc("Time without a heartbeat after which a member is removed from a share group, in milliseconds."),
    int("share.heartbeat.interval.ms").default("5000").at_least(1).synonym("group.share.heartbeat.interval.ms").doc("How often members of a share group send heartbeats, in milliseconds."),
    int("share.assignment.interval.ms").default("1000").at_least(0).synonym("group.share.assignment.interval.ms").doc("Minimum time between assignments in a share group, in milliseconds."),
    boolean("share.assignor.offload.enable").default("true").internal().synonym("group.share.assignor.offload.enable").ignored().doc("Computes the group's assignments on a background thread; logbus runs them on its worker pool."),
    string("share.auto.offset.reset").default("latest").offset_reset().doc("Where a share group starts reading a new partition: `earliest`, `latest`, or `by_duration:` followed by an ISO 8601 duration before now."),
    int("share.delivery.count.limit").default("5").at_least(2).synonym("group.share.delivery.count.limit").doc("Maximum number of times that one record is delivered."),
    string("share.isolation.level").default("read_uncommitted").one_of(&["read_committed", "read_uncommitted"]).doc("Whether a share group receives records of aborted and open transactions."),
    int("share.partition.max.record.locks").default("2000").at_least(100).synonym("group.share.partition.max.record.locks").doc("Maximum number of records that the group can have locked in one partition."),
    int("share.record.lock.duration.ms").default("30000").at_least(1000).synonym("group.share.record.lock.duration.ms").doc("How long a record stays locked for the share consumer that acquired it, in milliseconds."),
    boolean("share.renew.acknowledge.enable").default("true").doc("Allows share consumers to renew the lock on a record."),
    string("errors.deadletterqueue.topic.name").default("").doc("Dead-letter topic for records that the share group rejected or failed to process. An empty value disables it."),
    boolean("errors.deadletterqueue.copy.record.enable").default("false").doc("Copies the whole record to the dead-letter topic, instead of only a reference to it."),
    int("streams.session.timeout.ms").default("45000").at_least(1).synonym("group.streams.session.timeout.ms").doc("Time without a heartbeat after which a member is removed from a streams group, in milliseconds."),
    int("streams.heartbeat.interval.ms").default("5000").at_least(1).synonym("group.streams.heartbeat.interval.ms").doc("How often members of a streams group send heartbeats, in milliseconds."),
    int("streams.assignment.interval.ms").default("1000").at_least(0).synonym("group.streams.assignment.interval.ms").doc("Minimum time between assignments in a streams group, in milliseconds."),
    int("streams.initial.rebalance.delay.ms").default("3000").at_least(0).synonym("group.streams.initial.rebalance.delay.ms").doc("How long the first rebalance of a streams group waits for more members, in milliseconds."),
    int("streams.num.standby.replicas").default("0").at_least(0).synonym("group.streams.num.standby.replicas").doc("Number of standby replicas per task."),
    string("streams.assignor.name").synonym("group.streams.assignors").doc("Task assignor of the group. It must be listed in group.streams.assignors, whose first entry is the default."),
    boolean("streams.assignor.offload.enable").default("true").internal().synonym("group.streams.assignor.offload.enable").ignored().doc("Computes the group's assignments on a background thread; logbus runs them on its worker pool."),
    list("streams.rack.aware.assignment.tags").default("").low().synonym("group.streams.rack.aware.assignment.tags").doc("Client tags that the group's members should have. A missing tag is reported in the member's status."),
    long("streams.acceptable.recovery.lag").default("10000").at_least(0).internal().synonym("group.streams.acceptable.recovery.lag").doc("Maximum lag, in offsets, at which a client can still be assigned an active task."),
    int("streams.num.warmup.replicas").default("2").at_least(0).internal().synonym("group.streams.num.warmup.replicas").ignored().doc("Number of warm-up replicas for the group's tasks."),
    int("streams.task.offset.interval.ms").default("60000").at_least(1).internal().synonym("group.streams.task.offset.interval.ms").doc("How often clients report the offsets of warm-up tasks, in milliseconds."),
];
