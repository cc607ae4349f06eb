//! Controller and metadata log settings.

use crate::setting::{Setting, boolean, int, list, long, string};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    list("controller.quorum.voters").default("").high().doc("Controllers of a static quorum, as id@host:port entries."),
    list("controller.quorum.bootstrap.servers").default("").high().doc("Addresses that nodes use to discover the controllers of a dynamic quorum."),
    boolean("controller.quorum.auto.join.enable").default("false").low().doc("Allows a controller that is not a voter to add itself to the quorum."),
    boolean("logbus.quorum.handover.enable").default("false").low().doc("Lets this controller start while other voters run Apache Kafka, during a migration. It follows their leader without voting, until logbus runs on a majority of the voters."),
    int("controller.quorum.election.timeout.ms").default("1000").at_least(0).high().doc("Timeout of an election, in milliseconds. A voter starts one after about twice this time without a leader, and a leader resigns after 1.5 times this time without a majority."),
    int("controller.quorum.election.backoff.max.ms").default("1000").at_least(0).high().ignored().doc("Maximum random backoff before an election is retried, in milliseconds."),
    int("controller.quorum.fetch.timeout.ms").default("2000").at_least(0).high().doc("Time after which an observer gives up a fetch of the metadata log and tries another controller, in milliseconds. Unlike in Kafka, it does not affect elections."),
    int("controller.quorum.request.timeout.ms").default("2000").at_least(0).doc("Time without a response after which a voter replaces its connection to another voter, in milliseconds. It is at least the election timeout."),
    int("controller.quorum.retry.backoff.ms").default("20").at_least(0).low().ignored().doc("Backoff before a quorum request is retried, in milliseconds."),
    int("controller.quorum.append.linger.ms").default("25").at_least(0).ignored().doc("How long the leader batches metadata writes before flushing them, in milliseconds."),
    int("controller.quorum.fetch.max.bytes").default("1048576").at_least(1).low().ignored().doc("Maximum amount of the metadata log in one Fetch response, in bytes."),
    int("controller.quorum.fetch.snapshot.max.bytes").default("1048576").at_least(1).low().ignored().doc("Maximum amount of a snapshot in one FetchSnapshot response, in bytes."),
    int("controller.socket.timeout.ms").default("30000").ignored().doc("Timeout for requests to the controller, in milliseconds."),
    long("controller.performance.always.log.threshold.ms").default("2000").at_least(0).internal().ignored().doc("Controller events that take longer than this many milliseconds are always logged."),
    long("controller.performance.sample.period.ms").default("60000").at_least(100).internal().ignored().doc("Period over which the controller summarizes its event processing times, in milliseconds."),
    string("metadata.log.dir").high().doc("Directory of the metadata log. Defaults to the first entry of log.dirs."),
    long("metadata.log.max.record.bytes.between.snapshots").default("20971520").at_least(1).high().doc("Amount of new metadata records that triggers a snapshot, in bytes."),
    long("metadata.log.max.snapshot.interval.ms").default("3600000").at_least(0).high().doc("Time after which a snapshot is written if the metadata has changed, in milliseconds; 0 disables this."),
    int("metadata.log.segment.bytes").default("1073741824").at_least(8388608).high().doc("Segment size of the metadata log, in bytes."),
    long("metadata.log.segment.ms").default("604800000").high().ignored().doc("Age at which a segment of the metadata log rolls, in milliseconds."),
    int("metadata.max.idle.interval.ms").default("500").at_least(0).low().ignored().doc("Idle time after which the leader appends a no-op record, in milliseconds; 0 disables this."),
    long("metadata.max.retention.bytes").default("104857600").high().doc("Total size of the metadata log and its snapshots above which the oldest are deleted, in bytes; -1 means no limit. The latest snapshot and the log after it are always kept."),
    long("metadata.max.retention.ms").default("604800000").high().doc("How long metadata segments and snapshots are kept after a later snapshot has replaced them, in milliseconds; -1 means no limit."),
    long("internal.metadata.delete.delay.millis").default("60000").low().internal().ignored().doc("Delay between removing a metadata segment from the log and deleting its files, in milliseconds."),
    int("internal.metadata.log.segment.bytes").low().internal().ignored().doc("Segment size of the metadata log without the usual minimum, in bytes. For tests."),
    int("internal.metadata.max.batch.size.in.bytes").default("8388608").low().internal().ignored().doc("Maximum size of a batch in the metadata log, in bytes."),
    int("broker.heartbeat.interval.ms").default("2000").doc("How often a broker sends a heartbeat to the controller, in milliseconds."),
    int("broker.session.timeout.ms").default("9000").doc("Time without a heartbeat after which a broker is fenced, in milliseconds. A broker whose process has exited is fenced immediately."),
    int("initial.broker.registration.timeout.ms").default("60000").doc("How long a starting broker tries to register before it exits, in milliseconds. With the default value, time without an active controller does not count, so nodes can start in any order."),
    boolean("controlled.shutdown.enable").default("true").doc("Moves partition leadership to other brokers before this broker shuts down."),
];
