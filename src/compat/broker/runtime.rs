//! Tasks, timers and file I/O that drive the state machines.

// The crate keeps these modules in folders by subject. The library was released with all of them side by side.
pub use logbus_broker::runtime::broker;
pub use logbus_broker::runtime::cluster::{config_rules, controller_link, lifecycle, metadata};
pub use logbus_broker::runtime::coordinators::{coordinator, internal_topics, share_fetch};
pub use logbus_broker::runtime::monitoring::activity;
pub use logbus_broker::runtime::partitions::partition::flusher;
pub use logbus_broker::runtime::partitions::{replicas, replication, waiters};
pub use logbus_broker::runtime::security::quotas;
pub use logbus_broker::runtime::storage::housekeeping;
pub use logbus_broker::runtime::support::workers;

renamed!(mod answers = response_cache);
renamed!(mod books = offset_checkpoints);
renamed!(mod chores = pending_maintenance);
renamed!(mod directories = directory_reports);
renamed!(mod inbox = session_changes);
renamed!(mod logins = authentication);

pub mod controller {
    pub use logbus_broker::runtime::cluster::controller::*;

    renamed!(type Answered<A> = ControllerReply<A>);
    renamed!(type Lifeline = HeartbeatGuard);
}

pub mod peers {
    pub use logbus_broker::runtime::cluster::peers::*;

    pub mod security {
        pub use logbus_broker::runtime::cluster::peers::security::*;

        renamed!(use Toward = PeerKind);
    }
}

pub mod quorum {
    pub use logbus_broker::runtime::cluster::quorum::*;

    renamed!(use Stretch = MetadataFetchResult);
}

pub mod groups {
    pub use logbus_broker::runtime::coordinators::groups::*;

    renamed!(use LogFuture = logbus_broker::runtime::coordinators::coordinator::LogFuture);
    renamed!(use OffsetsLog = logbus_broker::runtime::coordinators::coordinator::CoordinatorLog);
}

pub mod producer_ids {
    pub use logbus_broker::runtime::coordinators::producer_ids::*;

    renamed!(type ProducerIdStock = ProducerIdManager);
}

pub mod transactions {
    pub use logbus_broker::runtime::coordinators::transactions::*;

    renamed!(type Asker = TransactionalProducer);

    renamed!(async fn vouch(
        broker: &std::sync::Arc<logbus_broker::Broker>,
        requester: &TransactionalProducer,
        partitions: &[std::sync::Arc<logbus_broker::runtime::partitions::partition::Partition>],
    ) -> Vec<Result<Option<logbus_state::partition::VerificationGuard>, logbus_model::ErrorCode>> = verify_transaction);
}

pub mod durations {
    pub use logbus_broker::runtime::monitoring::durations::*;

    renamed!(type Spread = DurationsSnapshot);
}

pub mod metrics {
    pub use logbus_broker::runtime::monitoring::metrics::*;

    renamed!(type Refused = FailedRequests);
}

pub mod request_times {
    pub use logbus_broker::runtime::monitoring::request_times::*;

    renamed!(type RequestSpread = RequestTimesSnapshot);
}

pub mod partition {
    pub use logbus_broker::runtime::partitions::partition::*;

    renamed!(use Followed = FollowerOutcome);
    renamed!(type Home = LogDirContext);
    renamed!(type LeaderAnswer = LeaderResponse);
    renamed!(type Look = MoveProgress);
    renamed!(type ReadAnswer = ReadResult);
    renamed!(use Standing = LogPresence);
}

pub mod session_changes {
    pub use logbus_broker::runtime::partitions::session_changes::*;

    renamed!(type Inbox = SessionChanges);
}

pub mod access {
    pub use logbus_broker::runtime::security::access::*;

    renamed!(use Rights = Permissions);
}

pub mod audit {
    pub use logbus_broker::runtime::security::audit::*;

    renamed!(use What = EventDetails);
}

pub mod authentication {
    pub use logbus_broker::runtime::security::authentication::*;

    renamed!(type Logins = Authenticator);
    renamed!(type Tally = AuthenticationStats);
    renamed!(use Way = CredentialSource);
}

pub mod origin {
    pub use logbus_broker::runtime::security::origin::*;

    renamed!(use Face = ListenerRole);
}

pub mod cleaner {
    pub use logbus_broker::runtime::storage::cleaner::*;

    renamed!(type CleanerWork = CleanerStats);
}

pub mod directory_reports {
    pub use logbus_broker::runtime::storage::directory_reports::*;

    renamed!(type DirectoryNews = DirectoryReports);
}

pub mod log_dirs {
    pub use logbus_broker::runtime::storage::log_dirs::*;

    renamed!(type Room = DiskSpace);
}

pub mod moves {
    pub use logbus_broker::runtime::storage::moves::*;

    renamed!(type Futures = FutureReplicas);
}

pub mod offset_checkpoints {
    pub use logbus_broker::runtime::storage::offset_checkpoints::*;

    renamed!(type Book = CheckpointedOffsets);
    renamed!(type Books = OffsetCheckpoints);
}

pub mod page_cache {
    pub use logbus_broker::runtime::storage::page_cache::*;

    renamed!(use TELL_EVERY = REPORT_BYTES);
    renamed!(use TELL_SOMETIMES = MIN_REPORT_BYTES);
}

pub mod pending_maintenance {
    pub use logbus_broker::runtime::storage::pending_maintenance::*;

    renamed!(type Chores = PendingMaintenance);
}

pub mod response_cache {
    pub use logbus_broker::runtime::support::response_cache::*;

    renamed!(type AnswerCache = ResponseCache);
    renamed!(type Question = CacheKey);
}
