//! Transactions.

use crate::setting::{Setting, boolean, int, short};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    int("transaction.max.timeout.ms").default("900000").at_least(1).high().doc("Maximum transaction timeout that a producer can request, in milliseconds."),
    int("transactional.id.expiration.ms").default("604800000").at_least(1).high().doc("Time after which an unused transactional id expires, in milliseconds."),
    int("transaction.abort.timed.out.transaction.cleanup.interval.ms").default("10000").at_least(1).low().doc("Interval between checks for timed-out transactions, in milliseconds."),
    int("transaction.remove.expired.transaction.cleanup.interval.ms").default("3600000").at_least(1).low().doc("Interval between checks for expired transactional ids, in milliseconds."),
    boolean("transaction.partition.verification.enable").default("true").low().cluster_wide().doc("Verifies that a partition was added to the transaction before accepting transactional records for it."),
    boolean("transaction.two.phase.commit.enable").default("false").low().awaits("two-phase commit").doc("Allows clients to use two-phase commit, whose transactions never time out."),
    int("transaction.state.log.load.buffer.size").default("5242880").at_least(1).high().doc("Size of each read when a coordinator loads a __transaction_state partition, in bytes."),
    int("transaction.state.log.min.isr").default("2").at_least(1).high().doc("Minimum ISR size of __transaction_state."),
    int("transaction.state.log.num.partitions").default("50").at_least(1).high().doc("Partition count of __transaction_state. Do not change it after the topic is created."),
    short("transaction.state.log.replication.factor").default("3").at_least(1).high().doc("Replication factor of __transaction_state."),
    int("transaction.state.log.segment.bytes").default("104857600").at_least(1).high().doc("Segment size of __transaction_state, in bytes."),
    int("add.partitions.to.txn.retry.backoff.ms").default("20").at_least(1).high().doc("Backoff before the broker retries adding a partition to a transaction, in milliseconds."),
    int("add.partitions.to.txn.retry.backoff.max.ms").default("100").at_least(0).high().doc("How long the broker keeps trying to add a partition to a transaction, in milliseconds."),
];
