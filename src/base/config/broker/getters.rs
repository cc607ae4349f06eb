//! Typed getters for the settings that the broker reads.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::super::value::Value;
use super::{BrokerConfig, Role};
use logbus_model::BrokerId;

impl BrokerConfig {
    pub(crate) fn int(&self, name: &str) -> i32 {
        match self.inner.values.get(name) {
            Some(Value::Int(v)) => *v,
            Some(Value::Short(v)) => i32::from(*v),
            _ => unreachable_type(name),
        }
    }

    pub(super) fn long(&self, name: &str) -> i64 {
        match self.inner.values.get(name) {
            Some(Value::Long(v)) => *v,
            Some(Value::Int(v)) => i64::from(*v),
            _ => unreachable_type(name),
        }
    }

    pub(super) fn double(&self, name: &str) -> f64 {
        match self.inner.values.get(name) {
            Some(Value::Double(v)) => *v,
            _ => unreachable_type(name),
        }
    }

    pub(super) fn boolean(&self, name: &str) -> bool {
        match self.inner.values.get(name) {
            Some(Value::Boolean(v)) => *v,
            _ => unreachable_type(name),
        }
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        match self.inner.values.get(name) {
            Some(Value::Text(v) | Value::Secret(v)) => Some(v),
            _ => None,
        }
    }

    pub(super) fn list(&self, name: &str) -> &[String] {
        match self.inner.values.get(name) {
            Some(Value::List(v)) => v,
            _ => &[],
        }
    }

    pub(super) fn optional_long(&self, name: &str) -> Option<i64> {
        match self.inner.values.get(name) {
            Some(Value::Long(v)) => Some(*v),
            Some(Value::Int(v)) => Some(i64::from(*v)),
            _ => None,
        }
    }
}

/// Panics because a getter's type differs from the type in the config table. The test that calls every getter catches
/// this.
#[cold]
fn unreachable_type(name: &str) -> ! {
    unreachable!("{name} has a different type or no default in the config table")
}

macro_rules! getters {
    ($($(#[$doc:meta])* $getter:ident: $out:ty = $kind:ident($name:literal);)*) => {
        impl BrokerConfig {
            $($(#[$doc])* pub fn $getter(&self) -> $out { self.$kind($name) })*
        }

        #[cfg(test)]
        pub(super) fn call_every_getter(config: &BrokerConfig) -> usize {
            $(let _ = config.$getter();)*
            [$($name),*].len()
        }
    };
}

getters! {
    /// Log directories in which no new partitions are placed; `*` means all.
    cordoned_log_dirs: &[String] = list("cordoned.log.dirs");
    /// Maximum rate of replica moves between log directories, in bytes per second.
    replica_alter_log_dirs_io_max_bytes_per_second: i64 = long("replica.alter.log.dirs.io.max.bytes.per.second");
    /// `broker.rack`.
    rack: Option<&str> = text("broker.rack");
    /// Whether a missing topic is created when a client first requests it.
    auto_create_topics: bool = boolean("auto.create.topics.enable");
    /// Whether topics may be deleted.
    delete_topic_enable: bool = boolean("delete.topic.enable");
    /// Default partition count of a new topic.
    num_partitions: i32 = int("num.partitions");
    /// Default replication factor of a new topic.
    default_replication_factor: i32 = int("default.replication.factor");
    /// Minimum ISR size for acks=all.
    min_insync_replicas: i32 = int("min.insync.replicas");
    /// Maximum size of a record batch, in bytes.
    message_max_bytes: i32 = int("message.max.bytes");
    /// Maximum size of a request, in bytes.
    socket_request_max_bytes: i32 = int("socket.request.max.bytes");
    /// Maximum number of connections.
    max_connections: i32 = int("max.connections");
    /// Maximum number of connections from one IP address.
    max_connections_per_ip: i32 = int("max.connections.per.ip");
    /// Maximum number of new connections per second.
    max_connection_creation_rate: i32 = int("max.connection.creation.rate");
    /// Number of samples used to measure client quotas.
    quota_window_num: i32 = int("quota.window.num");
    /// Duration of one client quota sample, in seconds.
    quota_window_size_seconds: i32 = int("quota.window.size.seconds");
    /// Milliseconds after which an idle connection is closed.
    connections_max_idle_ms: i64 = long("connections.max.idle.ms");
    /// Timeout for connecting to another node, in milliseconds.
    connection_setup_timeout_ms: i64 = long("socket.connection.setup.timeout.ms");
    /// The limit to which that timeout grows, in milliseconds.
    connection_setup_timeout_max_ms: i64 = long("socket.connection.setup.timeout.max.ms");
    /// Memory limit for in-flight requests, in bytes; -1 if not set.
    queued_max_request_bytes: i64 = long("queued.max.request.bytes");
    /// Timeout for requests between brokers, in milliseconds.
    request_timeout_ms: i32 = int("request.timeout.ms");
    /// Maximum number of partitions in one DescribeTopicPartitions response.
    max_request_partition_size_limit: i32 = int("max.request.partition.size.limit");
    /// Maximum size of a fetch response, in bytes.
    fetch_max_bytes: i32 = int("fetch.max.bytes");
    /// Maximum number of cached fetch sessions.
    max_fetch_sessions: i32 = int("max.incremental.fetch.session.cache.slots");
    /// Interval between retention checks, in milliseconds.
    log_retention_check_interval_ms: i64 = long("log.retention.check.interval.ms");
    /// `log.cache.bytes`; 0 means no limit, and -1 sets a limit only on machines that need one.
    log_cache_bytes: i64 = long("log.cache.bytes");
    /// Whether appended records are written to disk steadily.
    log_writeback_enable: bool = boolean("logbus.log.writeback.enable");
    /// How long records that were set aside are kept, in milliseconds.
    log_set_aside_retention_ms: i64 = long("logbus.log.set.aside.retention.ms");
    /// Disk usage in percent above which the oldest segments are deleted; 100 disables this.
    log_retention_disk_usage_percent: i32 = int("log.retention.disk.usage.percent");
    /// Time in which a failed log directory must be reported to the controller, in milliseconds.
    log_dir_failure_timeout_ms: i64 = long("log.dir.failure.timeout.ms");
    /// Time after which a disk that does not respond counts as hung, in milliseconds.
    log_dir_hang_timeout_ms: i64 = long("logbus.log.dir.hang.timeout.ms");
    /// Delay before the log's background tasks first run, in milliseconds.
    log_initial_task_delay_ms: i64 = long("log.initial.task.delay.ms");
    /// Interval between recovery point checkpoints, in milliseconds.
    log_flush_offset_checkpoint_interval_ms: i32 = int("log.flush.offset.checkpoint.interval.ms");
    /// Interval between log start offset checkpoints, in milliseconds.
    log_flush_start_offset_checkpoint_interval_ms: i32 = int("log.flush.start.offset.checkpoint.interval.ms");
    /// Interval between checks for logs to flush, in milliseconds.
    log_flush_scheduler_interval_ms: i64 = long("log.flush.scheduler.interval.ms");
    /// Time after which an inactive producer id expires, in milliseconds.
    producer_id_expiration_ms: i32 = int("producer.id.expiration.ms");
    /// Interval between checks for expired producer ids, in milliseconds.
    producer_id_expiration_check_interval_ms: i32 = int("producer.id.expiration.check.interval.ms");
    /// Whether the cleaner runs.
    log_cleaner_enable: bool = boolean("log.cleaner.enable");
    /// Number of log cleaner threads.
    log_cleaner_threads: i32 = int("log.cleaner.threads");
    /// Sleep time of an idle log cleaner, in milliseconds.
    log_cleaner_backoff_ms: i64 = long("log.cleaner.backoff.ms");
    /// Memory for the log cleaner's offset maps, in bytes.
    log_cleaner_dedupe_buffer_size: i64 = long("log.cleaner.dedupe.buffer.size");
    /// I/O limit of the log cleaner, in bytes per second.
    log_cleaner_io_max_bytes_per_second: f64 = double("log.cleaner.io.max.bytes.per.second");
    /// Time after which a lagging follower is removed from the ISR, in milliseconds.
    replica_lag_time_max_ms: i64 = long("replica.lag.time.max.ms");
    /// Interval between high watermark checkpoints, in milliseconds.
    replica_high_watermark_checkpoint_interval_ms: i64 = long("replica.high.watermark.checkpoint.interval.ms");
    /// Maximum bytes per partition in a follower's fetch.
    replica_fetch_max_bytes: i32 = int("replica.fetch.max.bytes");
    /// Maximum bytes in a follower's fetch response.
    replica_fetch_response_max_bytes: i32 = int("replica.fetch.response.max.bytes");
    /// Minimum bytes that a follower's fetch waits for.
    replica_fetch_min_bytes: i32 = int("replica.fetch.min.bytes");
    /// Maximum wait of a follower's fetch, in milliseconds.
    replica_fetch_wait_max_ms: i32 = int("replica.fetch.wait.max.ms");
    /// Backoff of a follower after a fetch error, in milliseconds.
    replica_fetch_backoff_ms: i32 = int("replica.fetch.backoff.ms");
    /// Timeout for a follower's request, excluding its wait at the leader, in milliseconds.
    replica_socket_timeout_ms: i32 = int("replica.socket.timeout.ms");
    /// Number of connections that a follower uses to fetch from each leader.
    num_replica_fetchers: i32 = int("num.replica.fetchers");
    /// Class that directs consumers to a nearby replica.
    replica_selector_class: Option<&str> = text("replica.selector.class");
    /// Maximum size of offset commit metadata, in bytes.
    offset_metadata_max_bytes: i32 = int("offset.metadata.max.bytes");
    /// Read size when a coordinator loads its groups, in bytes.
    offsets_load_buffer_size: i32 = int("offsets.load.buffer.size");
    /// Time that an offset commit waits for replication, in milliseconds.
    offsets_commit_timeout_ms: i32 = int("offsets.commit.timeout.ms");
    /// Minutes after which an empty group's offsets expire.
    offsets_retention_minutes: i32 = int("offsets.retention.minutes");
    /// Interval between checks for expired offsets, in milliseconds.
    offsets_retention_check_interval_ms: i64 = long("offsets.retention.check.interval.ms");
    /// Partition count of `__consumer_offsets`.
    offsets_topic_num_partitions: i32 = int("offsets.topic.num.partitions");
    /// Replication factor of `__consumer_offsets`.
    offsets_topic_replication_factor: i32 = int("offsets.topic.replication.factor");
    /// Segment size of `__consumer_offsets`.
    offsets_topic_segment_bytes: i32 = int("offsets.topic.segment.bytes");
    /// Codec id of `__consumer_offsets`.
    offsets_topic_compression_codec: i32 = int("offsets.topic.compression.codec");
    /// Milliseconds that a new classic group waits for members.
    group_initial_rebalance_delay_ms: i32 = int("group.initial.rebalance.delay.ms");
    /// Minimum session timeout in classic groups.
    group_min_session_timeout_ms: i32 = int("group.min.session.timeout.ms");
    /// Maximum session timeout in classic groups.
    group_max_session_timeout_ms: i32 = int("group.max.session.timeout.ms");
    /// Maximum number of members in a classic group.
    group_max_size: i32 = int("group.max.size");
    /// Group protocols that the coordinator accepts.
    group_rebalance_protocols: &[String] = list("group.coordinator.rebalance.protocols");
    /// Session timeout of consumer groups.
    group_consumer_session_timeout_ms: i32 = int("group.consumer.session.timeout.ms");
    /// Heartbeat interval of consumer groups.
    group_consumer_heartbeat_interval_ms: i32 = int("group.consumer.heartbeat.interval.ms");
    /// Maximum number of members in a consumer group.
    group_consumer_max_size: i32 = int("group.consumer.max.size");
    /// Server-side assignors.
    group_consumer_assignors: &[String] = list("group.consumer.assignors");
    /// Maximum transaction timeout.
    transaction_max_timeout_ms: i32 = int("transaction.max.timeout.ms");
    /// Time after which an unused transactional id expires, in milliseconds.
    transactional_id_expiration_ms: i32 = int("transactional.id.expiration.ms");
    /// Interval between checks for timed-out transactions, in milliseconds.
    transaction_abort_interval_ms: i32 = int("transaction.abort.timed.out.transaction.cleanup.interval.ms");
    /// Interval between checks for expired transactional ids, in milliseconds.
    transaction_expiry_interval_ms: i32 = int("transaction.remove.expired.transaction.cleanup.interval.ms");
    /// Whether a partition is verified with the coordinator before the first batch of a transaction is appended.
    transaction_partition_verification_enable: bool = boolean("transaction.partition.verification.enable");
    /// Read size when a transaction coordinator loads its state, in bytes.
    transactions_load_buffer_size: i32 = int("transaction.state.log.load.buffer.size");
    /// Backoff between attempts to add a partition to a transaction, in milliseconds.
    add_partitions_retry_ms: i32 = int("add.partitions.to.txn.retry.backoff.ms");
    /// Total time for attempts to add a partition to a transaction, in milliseconds.
    add_partitions_retry_max_ms: i32 = int("add.partitions.to.txn.retry.backoff.max.ms");
    /// Partition count of `__transaction_state`.
    transaction_topic_num_partitions: i32 = int("transaction.state.log.num.partitions");
    /// Replication factor of `__transaction_state`.
    transaction_topic_replication_factor: i32 = int("transaction.state.log.replication.factor");
    /// Minimum ISR size of `__transaction_state`.
    transaction_topic_min_isr: i32 = int("transaction.state.log.min.isr");
    /// Segment size of `__transaction_state`.
    transaction_topic_segment_bytes: i32 = int("transaction.state.log.segment.bytes");
    /// `controller.quorum.voters`: id@host:port.
    controller_quorum_voters: &[String] = list("controller.quorum.voters");
    /// Addresses of the controllers of a dynamic quorum.
    controller_quorum_bootstrap_servers: &[String] = list("controller.quorum.bootstrap.servers");
    /// Whether a controller that is not a voter adds itself to the quorum.
    controller_quorum_auto_join_enable: bool = boolean("controller.quorum.auto.join.enable");
    /// Timeout of an election, from which the other timeouts of the voters are derived.
    controller_quorum_election_timeout_ms: i32 = int("controller.quorum.election.timeout.ms");
    /// Timeout of an observer's fetch of the metadata log.
    controller_quorum_fetch_timeout_ms: i32 = int("controller.quorum.fetch.timeout.ms");
    /// Timeout for requests between voters, in milliseconds.
    controller_quorum_request_timeout_ms: i32 = int("controller.quorum.request.timeout.ms");
    /// Listener names of the controllers.
    controller_listener_names: &[String] = list("controller.listener.names");
    /// Segment size of the metadata log.
    metadata_log_segment_bytes: i32 = int("metadata.log.segment.bytes");
    /// Age at which a segment of the metadata log rolls, in milliseconds.
    metadata_log_segment_ms: i64 = long("metadata.log.segment.ms");
    /// Bytes of metadata records between snapshots.
    metadata_log_max_record_bytes_between_snapshots: i64 = long("metadata.log.max.record.bytes.between.snapshots");
    /// Maximum interval between snapshots, in milliseconds.
    metadata_log_max_snapshot_interval_ms: i64 = long("metadata.log.max.snapshot.interval.ms");
    /// Retention size of the metadata log and its snapshots.
    metadata_max_retention_bytes: i64 = long("metadata.max.retention.bytes");
    /// Retention time of the metadata log and its snapshots, in milliseconds.
    metadata_max_retention_ms: i64 = long("metadata.max.retention.ms");
    /// Interval between broker heartbeats, in milliseconds.
    broker_heartbeat_interval_ms: i32 = int("broker.heartbeat.interval.ms");
    /// Time in which a starting broker must register, in milliseconds.
    initial_broker_registration_timeout_ms: i32 = int("initial.broker.registration.timeout.ms");
    /// Time without a heartbeat after which a broker is fenced, in milliseconds.
    broker_session_timeout_ms: i32 = int("broker.session.timeout.ms");
    /// Whether controlled shutdown is enabled.
    controlled_shutdown_enable: bool = boolean("controlled.shutdown.enable");
    /// Whether unclean elections are allowed.
    unclean_leader_election_enable: bool = boolean("unclean.leader.election.enable");
    /// Compression codec for topics that do not set their own.
    compression_type: Option<&str> = text("compression.type");
    /// SASL mechanisms.
    sasl_enabled_mechanisms: &[String] = list("sasl.enabled.mechanisms");
    /// The authorizer class; an empty value disables authorization.
    authorizer_class_name: Option<&str> = text("authorizer.class.name");
}

impl BrokerConfig {
    /// `node.id`, or the older `broker.id`.
    pub fn node_id(&self) -> BrokerId {
        BrokerId(self.int("node.id"))
    }

    /// `process.roles`.
    pub(crate) fn roles(&self) -> Vec<Role> {
        let role = |name: &String| if name == "controller" { Role::Controller } else { Role::Broker };
        self.list("process.roles").iter().map(role).collect()
    }

    /// Whether this node has a role.
    pub fn has_role(&self, role: Role) -> bool {
        self.roles().contains(&role)
    }

    /// Returns the log directories in the configured order.
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        let dirs = self.list("log.dirs");
        let dirs = if dirs.is_empty() { self.list("log.dir") } else { dirs };
        dirs.iter().map(PathBuf::from).collect()
    }

    /// Directory of the metadata log.
    pub fn metadata_log_dir(&self) -> PathBuf {
        let own = self.text("metadata.log.dir").map(PathBuf::from);
        own.unwrap_or_else(|| self.log_dirs().into_iter().next().unwrap_or_default())
    }

    /// Whether this controller may start while other voters run Apache Kafka.
    pub fn quorum_handover_enable(&self) -> bool {
        self.boolean("logbus.quorum.handover.enable")
    }

    /// Whether outgoing TLS traffic uses kernel TLS where available.
    pub fn ssl_ktls_enable(&self) -> bool {
        self.boolean("logbus.ssl.ktls.enable")
    }

    /// Exporters whose metric names are also served.
    pub fn metrics_exporters(&self) -> &[String] {
        self.list("logbus.metrics.exporters")
    }

    /// Additional host names that the admin daemon accepts.
    pub fn admin_allowed_hosts(&self) -> &[String] {
        self.list("logbus.admin.allowed.hosts")
    }

    /// Interval of the admin daemon's background polls in milliseconds, or 0 if they are off.
    pub fn admin_history_interval_ms(&self) -> i64 {
        self.long("logbus.admin.history.interval.ms")
    }

    /// URL of the Kafka Connect cluster that the admin daemon shows.
    pub fn admin_connect_url(&self) -> Option<&str> {
        self.text("logbus.admin.connect.url").filter(|url| !url.is_empty())
    }

    /// URL of the Schema Registry that the admin daemon uses instead of its own.
    pub fn admin_schema_registry_url(&self) -> Option<&str> {
        self.text("logbus.admin.schema.registry.url").filter(|url| !url.is_empty())
    }

    /// Fields of keys and values that the admin daemon hides.
    pub fn admin_mask_fields(&self) -> &[String] {
        self.list("logbus.admin.mask.fields")
    }

    /// Returns the formats of keys and of values in the admin daemon, each as `PATTERN=FORMAT,…`.
    pub fn admin_formats(&self) -> [String; 2] {
        [self.list("logbus.admin.key.formats").join(","), self.list("logbus.admin.value.formats").join(",")]
    }

    /// Whether the admin daemon runs SQL queries.
    pub fn admin_query_enable(&self) -> bool {
        self.boolean("logbus.admin.query.enable")
    }

    /// Maximum running time of such a query, in milliseconds.
    pub fn admin_query_timeout_ms(&self) -> i32 {
        self.int("logbus.admin.query.timeout.ms")
    }

    /// Maximum size of the batches that it scans.
    pub fn admin_query_max_scan_bytes(&self) -> i64 {
        self.long("logbus.admin.query.max.scan.bytes")
    }

    /// Memory that all such queries share.
    pub fn admin_query_max_memory_bytes(&self) -> i64 {
        self.long("logbus.admin.query.max.memory.bytes")
    }

    /// Space that they share for temporary files.
    pub fn admin_query_max_disk_bytes(&self) -> i64 {
        self.long("logbus.admin.query.max.disk.bytes")
    }

    /// Maximum number of them that run at a time.
    pub fn admin_query_max_running(&self) -> i32 {
        self.int("logbus.admin.query.max.running")
    }

    /// Whether the admin daemon serves the Schema Registry API.
    pub fn schema_registry_enable(&self) -> bool {
        self.boolean("logbus.schema.registry.enable")
    }

    /// The address that serves only the Schema Registry API, as `host:port`.
    pub fn schema_registry_listener(&self) -> Option<&str> {
        self.text("logbus.schema.registry.listener").filter(|address| !address.is_empty())
    }

    /// Path of the audit log; `-` means standard output, and an empty value disables it.
    pub fn audit_file(&self) -> &str {
        self.text("logbus.audit.file").unwrap_or_default()
    }

    /// Event types that are written to the audit log.
    pub fn audit_events(&self) -> &[String] {
        self.list("logbus.audit.events")
    }

    /// Maximum number of audit log lines per minute for each event type.
    pub fn audit_lines_per_minute(&self) -> i32 {
        self.int("logbus.audit.lines.per.minute")
    }

    /// Addresses and host names with a connection limit of their own.
    pub fn max_connections_per_ip_overrides(&self) -> Vec<(String, usize)> {
        let pairs = self.text("max.connections.per.ip.overrides").unwrap_or_default().split(',');
        pairs.filter_map(crate::constraints::connection_override).collect()
    }

    /// Maximum decompressed size of a record in a topic with these overrides, or `None` if there is no limit.
    pub fn max_decompressed_message_bytes(&self, topic: Option<&BTreeMap<String, String>>) -> Option<usize> {
        const NAME: &str = "max.decompressed.message.bytes";
        /// The default, which is the size of Java's largest array.
        const UNLIMITED: i32 = i32::MAX - 8;
        let own = topic.and_then(|overrides| overrides.get(NAME)?.trim().parse::<i32>().ok());
        let bytes = own.unwrap_or_else(|| self.int(NAME));
        usize::try_from(bytes).ok().filter(|_| bytes < UNLIMITED)
    }

    /// Retention time in milliseconds; -1 means forever.
    pub fn log_retention_ms(&self) -> i64 {
        let own = self.optional_long("log.retention.ms");
        let minutes = || self.optional_long("log.retention.minutes").map(|minutes| minutes * 60_000);
        let ms = own.or_else(minutes).unwrap_or_else(|| self.long("log.retention.hours") * 3_600_000);
        if ms < 0 { -1 } else { ms }
    }

    /// Number of threads that move replicas between log directories. Defaults to one per directory.
    pub fn num_replica_alter_log_dirs_threads(&self) -> usize {
        let set = match self.value("num.replica.alter.log.dirs.threads") {
            Some(Value::Int(n)) => usize::try_from(*n).ok(),
            _ => None,
        };
        set.unwrap_or_else(|| self.log_dirs().len()).max(1)
    }

    /// Age at which segments roll, in milliseconds.
    pub(crate) fn log_roll_ms(&self) -> i64 {
        self.optional_long("log.roll.ms").unwrap_or_else(|| self.long("log.roll.hours") * 3_600_000)
    }

    /// Maximum random time by which a segment rolls early, in milliseconds.
    pub(crate) fn log_roll_jitter_ms(&self) -> i64 {
        self.optional_long("log.roll.jitter.ms").unwrap_or_else(|| self.long("log.roll.jitter.hours") * 3_600_000)
    }

    /// Maximum time before a record is synced to disk, in milliseconds.
    pub(crate) fn log_flush_interval_ms(&self) -> i64 {
        self.optional_long("log.flush.interval.ms").unwrap_or_else(|| self.log_flush_scheduler_interval_ms())
    }
}
