//! Tiered storage settings (KIP-405).

use crate::setting::{Setting, boolean, double, int, long, password, string};

/// The settings, in documentation order.
#[rustfmt::skip] // one line per setting
pub(super) const ROWS: &[Setting] = &[
    boolean("remote.log.storage.system.enable").default("false").doc("Enables tiered storage. A broker also needs a bucket: logbus.remote.storage.url, or the `rsm.config.*` settings of Aiven's plugin."),
    string("logbus.remote.storage.url").doc("Bucket and directory of tiered segments, as an s3://, gs://, az:// or file:// URL. All brokers of a cluster need the same one, and no other cluster may write to it."),
    string("logbus.remote.storage.endpoint").doc("URL of an S3-compatible store, or of another endpoint for Azure. By default, it comes from the environment, or is the cloud's own."),
    string("logbus.remote.storage.region").doc("Region of an S3 bucket. By default, it comes from the environment."),
    string("logbus.remote.storage.access.key.id").doc("Access key ID for an S3 bucket. By default, credentials come from the environment or the machine's role."),
    password("logbus.remote.storage.secret.access.key").doc("Secret access key for an S3 bucket."),
    long("logbus.remote.storage.request.timeout.ms").default("30000").at_least(1).doc("Timeout of each request to the bucket, in milliseconds."),
    long("logbus.remote.storage.cache.bytes").default("67108864").at_least(16777216).doc("Memory for data that was read from the bucket, in bytes."),
    int("remote.fetch.max.wait.ms").default("500").at_least(1).cluster_wide().ignored().doc("How long a fetch waits for tiered storage, in milliseconds. In logbus, it waits up to its own fetch.max.wait.ms, and the read continues into a cache."),
    long("remote.list.offsets.request.timeout.ms").default("30000").at_least(1).cluster_wide().doc("How long ListOffsets waits for tiered storage, in milliseconds."),
    long("remote.log.index.file.cache.total.size.bytes").default("1073741824").at_least(1).low().cluster_wide().ignored().doc("Disk space for cached remote indexes, in bytes."),
    long("remote.log.index.file.cache.ttl.ms").default("900000").at_least(-1).low().internal().ignored().doc("How long a remote index stays cached, in milliseconds."),
    int("remote.log.manager.copier.thread.pool.size").default("10").at_least(1).cluster_wide().doc("Maximum number of concurrent segment uploads. The broker runs at most 4, to bound its memory."),
    long("remote.log.manager.copy.max.bytes.per.second").default("9223372036854775807").at_least(1).cluster_wide().doc("Maximum rate of copies to tiered storage, in bytes per second."),
    int("remote.log.manager.copy.quota.window.num").default("11").at_least(1).ignored().doc("Number of samples used to measure copies to tiered storage."),
    int("remote.log.manager.copy.quota.window.size.seconds").default("1").at_least(1).ignored().doc("Duration of one sample of copies to tiered storage, in seconds."),
    int("remote.log.manager.expiration.thread.pool.size").default("10").at_least(1).cluster_wide().ignored().doc("Number of threads that expire tiered segments."),
    long("remote.log.manager.fetch.max.bytes.per.second").default("9223372036854775807").at_least(1).cluster_wide().doc("Maximum rate of fetches from tiered storage, in bytes per second."),
    int("remote.log.manager.fetch.quota.window.num").default("11").at_least(1).ignored().doc("Number of samples used to measure fetches from tiered storage."),
    int("remote.log.manager.fetch.quota.window.size.seconds").default("1").at_least(1).ignored().doc("Duration of one sample of fetches from tiered storage, in seconds."),
    int("remote.log.manager.follower.thread.pool.size").default("2").at_least(1).cluster_wide().ignored().doc("Number of threads for tiered partitions that this broker follows."),
    long("remote.log.manager.task.interval.ms").default("30000").at_least(1).low().doc("Interval between runs of tiered storage tasks, in milliseconds."),
    long("remote.log.manager.task.retry.backoff.max.ms").default("30000").at_least(1).low().internal().ignored().doc("Maximum backoff before a tiered storage task is retried, in milliseconds."),
    long("remote.log.manager.task.retry.backoff.ms").default("500").at_least(1).low().internal().ignored().doc("Initial backoff before a tiered storage task is retried, in milliseconds."),
    double("remote.log.manager.task.retry.jitter").default("0.2").fraction(0.0, 0.5).low().internal().ignored().doc("Random fraction added to the backoff of tiered storage tasks."),
    int("remote.log.manager.thread.pool.size").default("2").at_least(1).ignored().doc("Number of threads for tiered storage tasks."),
    int("remote.log.metadata.custom.metadata.max.bytes").default("128").at_least(0).low().ignored().doc("Maximum size of the metadata that the storage plugin attaches to a tiered segment, in bytes."),
    string("remote.log.metadata.manager.class.name").default("org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager").non_empty().doc("Java class that stores the metadata of tiered segments in Kafka. logbus does not load it, and uses tiered storage only with the default."),
    string("remote.log.metadata.manager.class.path").ignored().doc("Class path of the tiered metadata plugin."),
    string("remote.log.metadata.manager.impl.prefix").default("rlmm.config.").non_empty().doc("Prefix of the `remote.log.metadata.topic.*` settings, with which __remote_log_metadata is created."),
    string("remote.log.metadata.manager.listener.name").non_empty().ignored().doc("Listener that the tiered metadata plugin connects to."),
    int("remote.log.reader.max.pending.tasks").default("100").at_least(1).ignored().doc("Maximum number of queued reads from tiered storage."),
    int("remote.log.reader.threads").default("10").at_least(1).cluster_wide().doc("Maximum number of concurrent reads from the bucket."),
    string("remote.log.storage.manager.class.name").non_empty().doc("Java class that stores tiered segments in Kafka. logbus does not load it, and uses tiered storage only if this is unset or Aiven's plugin."),
    string("remote.log.storage.manager.class.path").ignored().doc("Class path of the tiered storage plugin."),
    string("remote.log.storage.manager.impl.prefix").default("rsm.config.").non_empty().doc("Prefix of the settings of Aiven's plugin, which name the bucket if logbus.remote.storage.url is not set."),
];
