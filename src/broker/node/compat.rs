//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::Broker;
use crate::api::call::{Call, Dispatched, Reply, Service};
use crate::api::pipeline::{CompletedRequest, Session};
use crate::api::table::Api;
use crate::runtime::cluster::controller_link::ControllerLink;
use crate::runtime::cluster::metadata::MetadataCache;
use crate::runtime::cluster::peers::{ListenersTls, Peers};
use crate::runtime::cluster::quorum::Voter;
use crate::runtime::coordinators::groups::GroupCoordinator;
use crate::runtime::monitoring::metrics::Metrics;
use crate::runtime::monitoring::request_times::RequestTime;
use crate::runtime::partitions::partition::{CopyError, FollowerOutcome, LeaderResponse, MoveProgress, Partition};
use crate::runtime::partitions::replicas::Replicas;
use crate::runtime::partitions::waiters::{Durable, FetchWaiter, Waiters};
use crate::runtime::security::access::{Access, Permissions};
use crate::runtime::security::authentication::{Bearer, BearerRefusal, BearerRules};
use crate::runtime::security::origin::{ListenerRole, Origin};
use crate::runtime::storage::cleaner::Cleaner;
use crate::runtime::storage::log_dirs::{DiskSpace, LogDir, LogDirs};
use crate::runtime::storage::offset_checkpoints::OffsetCheckpoints;
use crate::runtime::storage::pending_maintenance::PendingMaintenance;
use crate::runtime::support::response_cache::CacheKey;
use logbus_client::ClientError;
use logbus_credentials::ScramCredential;
use logbus_log::{Log, LogError};
use logbus_model::acl::Operation;
use logbus_model::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, Principal, ProducerEpoch, ProducerId, ScramMechanism, TimestampMs, Uuid,
};
use logbus_state::groups::GroupConfig;
use logbus_state::metadata::MetadataImage;
use logbus_state::partition::{ReplicaEligibility, VerificationGuard};
use logbus_state::replication::{FollowerState, Position};
use logbus_wire::api::ApiKey;
use logbus_wire::records::metadata::RegisterControllerRecord;
use logbus_wire::schema::Request;

/// The constructors that took the security of outgoing connections from process-wide state.
pub(crate) mod outbound {
    use std::sync::Arc;
    use std::time::Duration;

    use parking_lot::RwLock;

    use crate::runtime::cluster::controller::Controller;
    use crate::runtime::cluster::controller_link::ControllerLink;
    use crate::runtime::cluster::metadata::MetadataCache;
    use crate::runtime::cluster::peers::Peers;
    use crate::runtime::cluster::peers::security::{Outbound, PeerKind};
    use crate::runtime::cluster::quorum::{
        self, AdaptiveQuorum, ObserverQuorum, Quorum, QuorumError, QuorumSettings, RaftQuorum,
    };
    use crate::runtime::partitions::replicas::Replicas;
    use crate::runtime::partitions::replication::{Replication, ReplicationSettings};
    use logbus_client::{Properties, Security};
    use logbus_config::BrokerConfig;
    use logbus_credentials::ListenerTls;
    use logbus_model::BrokerId;
    use logbus_state::metadata::{MetadataImage, MetadataUpdate};

    static CONFIGURED: RwLock<[Option<Outbound>; 2]> = RwLock::new([None, None]);

    fn configured(kind: PeerKind) -> Outbound {
        CONFIGURED.read()[kind as usize].clone().unwrap_or_default()
    }

    impl PeerKind {
        #[deprecated(note = "use `Outbound::new`")]
        pub fn secure(self, config: &BrokerConfig, own: Option<&ListenerTls>) -> Result<(), String> {
            CONFIGURED.write()[self as usize] = Some(Outbound::new(self, config, own)?);
            Ok(())
        }

        #[deprecated(note = "use `Outbound::security`")]
        pub fn security(self) -> Security {
            configured(self).security
        }

        #[deprecated(note = "use `Outbound::listener`")]
        pub fn end(self) -> String {
            configured(self).listener
        }

        #[deprecated(note = "use `Outbound::reload`")]
        pub fn renew(self, properties: &Properties) -> Result<(), String> {
            configured(self).reload(properties)
        }
    }

    impl Peers {
        #[deprecated(note = "use `with_security`")]
        pub fn new(config: &BrokerConfig, metadata: Arc<MetadataCache>) -> Peers {
            Peers::with_security(config, configured(PeerKind::Brokers).security, metadata)
        }
    }

    impl Replication {
        #[deprecated(note = "use `with_security`")]
        pub fn new(
            settings: ReplicationSettings,
            replicas: Arc<Replicas>,
            metadata: Arc<MetadataCache>,
        ) -> Arc<Replication> {
            Replication::with_security(settings, configured(PeerKind::Brokers).security, replicas, metadata)
        }
    }

    impl ControllerLink {
        #[deprecated(note = "use `open`")]
        pub fn new(
            local: Option<Controller>,
            quorum: Arc<dyn Quorum>,
            node_id: BrokerId,
            timeout: Duration,
        ) -> ControllerLink {
            ControllerLink::open(local, quorum, &configured(PeerKind::Controllers), node_id, timeout)
        }
    }

    #[deprecated(note = "use `start_voter`")]
    pub async fn start(
        settings: &QuorumSettings,
        publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
    ) -> Result<(Arc<RaftQuorum>, MetadataImage), QuorumError> {
        quorum::start_voter(settings, &configured(PeerKind::Controllers), publish).await
    }

    #[deprecated(note = "use `start_controller`")]
    pub async fn take_part(
        settings: &QuorumSettings,
        bootstrap: Vec<String>,
        publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
    ) -> Result<(Arc<AdaptiveQuorum>, MetadataImage), QuorumError> {
        quorum::start_controller(settings, &configured(PeerKind::Controllers), bootstrap, publish).await
    }

    #[deprecated(note = "use `start_observer`")]
    pub fn observe(
        settings: &QuorumSettings,
        bootstrap: Vec<String>,
        publish: impl Fn(MetadataUpdate) + Send + Sync + 'static,
    ) -> Result<(Arc<ObserverQuorum>, MetadataImage), QuorumError> {
        quorum::start_observer(settings, &configured(PeerKind::Controllers), bootstrap, publish)
    }
}

pub(crate) mod api {
    #[deprecated(note = "use `api::call`")]
    pub mod dispatch {
        pub use crate::api::call::*;
    }

    #[deprecated(note = "use `api::pipeline`")]
    pub mod gate {
        pub use crate::api::pipeline::*;
    }

    #[deprecated(note = "use `api::sasl`")]
    pub mod login {
        pub use crate::api::sasl::*;
    }
}

pub(crate) mod api_api_versions {
    #[deprecated(note = "use `api::table::served`")]
    pub use crate::api::table::served;
}

pub(crate) mod api_call {
    #[deprecated(note = "use `Reply`")]
    pub use crate::api::call::Reply as Answer;

    #[deprecated(note = "use `ListenerRole`")]
    pub use crate::runtime::security::origin::ListenerRole as Face;

    #[deprecated(note = "use `api::pipeline::Session`")]
    pub use crate::api::pipeline::Session;

    #[deprecated(note = "use `respond_later`")]
    pub fn answer_later<R, F, Fut>(
        service: &crate::api::call::Service,
        call: crate::api::call::Call,
        request: R,
        handler: F,
    ) -> crate::api::call::Dispatched
    where
        R: logbus_wire::schema::Request + Send + 'static,
        F: FnOnce(std::sync::Arc<crate::Broker>, crate::api::call::Call, R) -> Fut + Send + 'static,
        Fut: std::future::Future<Output = R::Response> + Send + 'static,
    {
        crate::api::call::respond_later(service, call, request, handler)
    }
}

pub(crate) mod api_fetch {
    use crate::api::call::{Call, Dispatched, Service};

    #[deprecated(note = "use `api::pipeline::Session::dispatch`, which also counts the request for its client")]
    pub fn serve(service: &mut Service, call: Call, input: logbus_wire::codec::Reader) -> Dispatched {
        super::serve_alone(crate::api::fetch::serve_metered, service, call, input)
    }
}

/// Runs a handler for a request that belongs to no connection.
fn serve_alone(
    serve: crate::api::table::Serve,
    service: &mut crate::api::call::Service,
    call: crate::api::call::Call,
    input: logbus_wire::codec::Reader,
) -> crate::api::call::Dispatched {
    let connection = crate::api::call::ConnectionState {
        meter: &std::sync::Arc::default(),
        timer: &std::sync::Arc::default(),
        fetch_session: &mut crate::runtime::partitions::fetch_sessions::LastSession::default(),
    };
    serve(service, call, input, connection)
}

pub(crate) mod api_on_behalf {
    #[deprecated(note = "use `chunk_bytes`")]
    pub async fn bytes_of(chunk: crate::api::response::Chunk) -> std::io::Result<bytes::Bytes> {
        crate::api::on_behalf::chunk_bytes(chunk).await
    }

    #[deprecated(note = "use `dispatch_and_wait`")]
    pub async fn served(
        session: &mut crate::api::pipeline::Session,
        frame: bytes::Bytes,
    ) -> (crate::api::call::Reply, std::time::Duration) {
        crate::api::on_behalf::dispatch_and_wait(session, frame).await
    }
}

pub(crate) mod api_pipeline {
    #[deprecated(note = "use `CompletedRequest`")]
    pub type Worked = crate::api::pipeline::CompletedRequest;
}

pub(crate) mod api_produce {
    use crate::api::call::{Call, Dispatched, Service};

    #[deprecated(note = "use `api::pipeline::Session::dispatch`, which also counts the request for its client")]
    pub fn serve(service: &mut Service, call: Call, input: logbus_wire::codec::Reader) -> Dispatched {
        super::serve_alone(crate::api::produce::serve_metered, service, call, input)
    }
}

pub(crate) mod api_sasl {
    #[deprecated(note = "use `Authenticator`")]
    pub type Login = crate::api::sasl::Authenticator;

    #[deprecated(note = "use `audit_certificate_authentication`")]
    pub fn by_certificate(
        broker: &crate::Broker,
        listener: &std::sync::Arc<str>,
        peer: std::net::SocketAddr,
        outcome: Result<&logbus_model::Principal, &str>,
    ) {
        crate::api::sasl::audit_certificate_authentication(broker, listener, peer, outcome)
    }
}

pub(crate) mod net {
    #[deprecated(note = "use `ClientIdentity`")]
    pub type Asker = crate::net::ClientIdentity;

    #[deprecated(note = "use `connect_remote_for`")]
    pub async fn reach_for(
        broker: &std::sync::Arc<crate::Broker>,
        caller: &crate::net::ClientIdentity,
        address: &str,
    ) -> Result<tokio::io::DuplexStream, logbus_client::ClientError> {
        crate::net::connect_remote_for(broker, caller, address).await
    }
}

pub(crate) mod runtime_access {
    #[deprecated(note = "use `Permissions`")]
    pub use crate::runtime::security::access::Permissions as Rights;
}

pub(crate) mod runtime_audit {
    #[deprecated(note = "use `EventDetails`")]
    pub use crate::runtime::security::audit::EventDetails as What;
}

pub(crate) mod runtime_authentication {
    #[deprecated(note = "use `Authenticator`")]
    pub type Logins = crate::runtime::security::authentication::Authenticator;

    #[deprecated(note = "use `AuthenticationStats`")]
    pub type Tally = crate::runtime::security::authentication::AuthenticationStats;

    #[deprecated(note = "use `CredentialSource`")]
    pub use crate::runtime::security::authentication::CredentialSource as Way;
}

pub(crate) mod runtime_cleaner {
    #[deprecated(note = "use `CleanerStats`")]
    pub type CleanerWork = crate::runtime::storage::cleaner::CleanerStats;
}

pub(crate) mod runtime_controller {
    #[deprecated(note = "use `ControllerReply`")]
    pub type Answered<A> = crate::runtime::cluster::controller::ControllerReply<A>;

    #[deprecated(note = "use `HeartbeatGuard`")]
    pub type Lifeline = crate::runtime::cluster::controller::HeartbeatGuard;
}

pub(crate) mod runtime_directory_reports {
    #[deprecated(note = "use `DirectoryReports`")]
    pub type DirectoryNews = crate::runtime::storage::directory_reports::DirectoryReports;
}

pub(crate) mod runtime_durations {
    #[deprecated(note = "use `DurationsSnapshot`")]
    pub type Spread = crate::runtime::monitoring::durations::DurationsSnapshot;
}

pub(crate) mod runtime_groups {
    #[deprecated(note = "use `runtime::coordinator::LogFuture`")]
    pub use crate::runtime::coordinators::coordinator::LogFuture;

    #[deprecated(note = "use `CoordinatorLog`")]
    pub use crate::runtime::coordinators::coordinator::CoordinatorLog as OffsetsLog;
}

pub(crate) mod runtime_log_dirs {
    #[deprecated(note = "use `DiskSpace`")]
    pub type Room = crate::runtime::storage::log_dirs::DiskSpace;
}

pub(crate) mod runtime_metrics {
    #[deprecated(note = "use `FailedRequests`")]
    pub type Refused = crate::runtime::monitoring::metrics::FailedRequests;
}

pub(crate) mod runtime_moves {
    #[deprecated(note = "use `FutureReplicas`")]
    pub type Futures = crate::runtime::storage::moves::FutureReplicas;
}

pub(crate) mod runtime_offset_checkpoints {
    #[deprecated(note = "use `CheckpointedOffsets`")]
    pub type Book = crate::runtime::storage::offset_checkpoints::CheckpointedOffsets;

    #[deprecated(note = "use `OffsetCheckpoints`")]
    pub type Books = crate::runtime::storage::offset_checkpoints::OffsetCheckpoints;
}

pub(crate) mod runtime_origin {
    #[deprecated(note = "use `ListenerRole`")]
    pub use crate::runtime::security::origin::ListenerRole as Face;
}

pub(crate) mod runtime_page_cache {
    #[deprecated(note = "use `REPORT_BYTES`")]
    pub use crate::runtime::storage::page_cache::REPORT_BYTES as TELL_EVERY;

    #[deprecated(note = "use `MIN_REPORT_BYTES`")]
    pub use crate::runtime::storage::page_cache::MIN_REPORT_BYTES as TELL_SOMETIMES;
}

pub(crate) mod runtime_partition {
    #[deprecated(note = "use `FollowerOutcome`")]
    pub use crate::runtime::partitions::partition::FollowerOutcome as Followed;

    #[deprecated(note = "use `LogDirContext`")]
    pub type Home = crate::runtime::partitions::partition::LogDirContext;

    #[deprecated(note = "use `LeaderResponse`")]
    pub type LeaderAnswer = crate::runtime::partitions::partition::LeaderResponse;

    #[deprecated(note = "use `MoveProgress`")]
    pub type Look = crate::runtime::partitions::partition::MoveProgress;

    #[deprecated(note = "use `ReadResult`")]
    pub type ReadAnswer = crate::runtime::partitions::partition::ReadResult;

    #[deprecated(note = "use `LogPresence`")]
    pub use crate::runtime::partitions::partition::LogPresence as Standing;
}

pub(crate) mod runtime_peers_security {
    #[deprecated(note = "use `PeerKind`")]
    pub use crate::runtime::cluster::peers::security::PeerKind as Toward;
}

pub(crate) mod runtime_pending_maintenance {
    #[deprecated(note = "use `PendingMaintenance`")]
    pub type Chores = crate::runtime::storage::pending_maintenance::PendingMaintenance;
}

pub(crate) mod runtime_producer_ids {
    #[deprecated(note = "use `ProducerIdManager`")]
    pub type ProducerIdStock = crate::runtime::coordinators::producer_ids::ProducerIdManager;
}

pub(crate) mod runtime_quorum {
    #[deprecated(note = "use `MetadataFetchResult`")]
    pub use crate::runtime::cluster::quorum::MetadataFetchResult as Stretch;
}

pub(crate) mod runtime_request_times {
    #[deprecated(note = "use `RequestTimesSnapshot`")]
    pub type RequestSpread = crate::runtime::monitoring::request_times::RequestTimesSnapshot;
}

pub(crate) mod runtime_response_cache {
    #[deprecated(note = "use `ResponseCache`")]
    pub type AnswerCache = crate::runtime::support::response_cache::ResponseCache;

    #[deprecated(note = "use `CacheKey`")]
    pub type Question = crate::runtime::support::response_cache::CacheKey;
}

pub(crate) mod runtime_session_changes {
    #[deprecated(note = "use `SessionChanges`")]
    pub type Inbox = crate::runtime::partitions::session_changes::SessionChanges;
}

pub(crate) mod runtime_transactions {
    #[deprecated(note = "use `TransactionalProducer`")]
    pub type Asker = crate::runtime::coordinators::transactions::TransactionalProducer;

    #[deprecated(note = "use `verify_transaction`")]
    pub async fn vouch(
        broker: &std::sync::Arc<crate::Broker>,
        requester: &crate::runtime::coordinators::transactions::TransactionalProducer,
        partitions: &[std::sync::Arc<crate::runtime::partitions::partition::Partition>],
    ) -> Vec<Result<Option<logbus_state::partition::VerificationGuard>, logbus_model::ErrorCode>> {
        crate::runtime::coordinators::transactions::verify_transaction(broker, requester, partitions).await
    }
}

impl Broker {
    #[deprecated(note = "use `permissions`")]
    pub fn rights(&self, origin: &Arc<Origin>) -> Permissions {
        self.permissions(origin)
    }

    #[deprecated(note = "use `leader_hint`")]
    pub fn leader_to_name(&self, topic: &str, topic_id: Uuid, partition: i32) -> Option<(BrokerId, LeaderEpoch)> {
        self.leader_hint(topic, topic_id, partition)
    }

    #[deprecated(note = "use `replica_eligibility`")]
    pub fn standing(&self, id: BrokerId) -> ReplicaEligibility {
        self.replica_eligibility(id)
    }

    #[deprecated(note = "use `handle_corrupt_replica`")]
    pub fn damaged(&self, partition: &Arc<Partition>) -> bool {
        self.handle_corrupt_replica(partition)
    }
}

impl Call {
    #[deprecated(note = "use `cache_key`")]
    pub fn question(&self, body: Bytes) -> CacheKey {
        self.cache_key(body)
    }
}

impl Session {
    #[deprecated(note = "use `apply_quotas`")]
    pub fn pause_after(&self, request: CompletedRequest, reply: &mut Reply) -> u32 {
        self.apply_quotas(request, reply)
    }

    #[deprecated(note = "use `in_process`")]
    pub fn own(broker: Arc<Broker>, listener: Arc<str>) -> Session {
        Self::in_process(broker, listener)
    }

    #[deprecated(note = "use `authenticated`")]
    pub fn known(broker: Arc<Broker>, listener: Arc<str>, peer: SocketAddr, principal: Principal) -> Session {
        Self::authenticated(broker, listener, peer, principal)
    }

    #[deprecated(note = "use `accepted_at`")]
    pub fn since(self, accepted: tokio::time::Instant) -> Session {
        self.accepted_at(accepted)
    }

    #[deprecated(note = "use `authentication_deadline`")]
    pub fn login_deadline(&self) -> Option<tokio::time::Instant> {
        self.authentication_deadline()
    }

    #[deprecated(note = "use `max_frame_bytes`")]
    pub fn most_bytes(&self) -> Option<usize> {
        self.max_frame_bytes()
    }
}

impl crate::api::sasl::Authenticator {
    #[deprecated(note = "use `max_frame_bytes`")]
    pub fn most_bytes(&self) -> Option<usize> {
        self.max_frame_bytes()
    }

    #[deprecated(note = "use `intercept`")]
    pub fn take(&mut self, service: &Service, origin: &mut Arc<Origin>, frame: &Bytes) -> Option<Dispatched> {
        self.intercept(service, origin, frame)
    }
}

impl Api {
    #[deprecated(note = "use `required_cluster_operation`")]
    pub const fn gate_right(&self) -> Option<Operation> {
        self.required_cluster_operation()
    }

    #[deprecated(note = "use `is_authorized`")]
    pub fn lets_in(&self, permissions: &Permissions) -> bool {
        self.is_authorized(permissions)
    }
}

impl Access {
    #[deprecated(note = "use `permissions`")]
    pub fn rights(&self, image: &Arc<MetadataImage>, origin: &Arc<Origin>) -> Permissions {
        self.permissions(image, origin)
    }
}

impl crate::runtime::security::authentication::Authenticator {
    #[deprecated(note = "use `decoy_credential`")]
    pub fn made_up(
        &self,
        cluster_id: &str,
        mechanism: ScramMechanism,
        name: &str,
        template: Option<(&[u8], i32)>,
    ) -> ScramCredential {
        self.decoy_credential(cluster_id, mechanism, name, template)
    }
}

impl BearerRules {
    #[deprecated(note = "use `validate`")]
    pub fn judge(&self, token: &str, now: TimestampMs) -> Result<Bearer, BearerRefusal> {
        self.validate(token, now)
    }
}

impl Cleaner {
    #[deprecated(note = "use `is_uncleanable`")]
    pub fn is_set_aside(&self, partition: &Partition) -> bool {
        self.is_uncleanable(partition)
    }
}

impl ControllerLink {
    #[deprecated(note = "use `monitor_outages`")]
    pub async fn mind_absence(self) {
        self.monitor_outages().await
    }

    #[deprecated(note = "use `keep_registered`")]
    pub async fn stay_enrolled(self, own: RegisterControllerRecord, metadata: Arc<MetadataCache>) {
        self.keep_registered(own, metadata).await
    }

    #[deprecated(note = "use `report_directory_id`")]
    pub async fn tell_directory(self, own: Voter, cluster_id: String, metadata: Arc<MetadataCache>) {
        self.report_directory_id(own, cluster_id, metadata).await
    }
}

impl DiskSpace {
    #[deprecated(note = "use `mark_full`")]
    pub fn ran_out(&self, dir: &Path) {
        self.mark_full(dir)
    }

    #[deprecated(note = "use `mark_available`")]
    pub fn came_back(&self, dir: &Path) {
        self.mark_available(dir)
    }
}

impl GroupCoordinator {
    #[deprecated(note = "use `engine().configure`")]
    pub fn configure(&self, config: GroupConfig) {
        self.engine().configure(config)
    }

    #[deprecated(note = "use `engine().on_leadership`")]
    pub fn on_leadership(&self, partition: i32, epoch: LeaderEpoch) {
        self.engine().on_leadership(partition, epoch)
    }

    #[deprecated(note = "use `engine().on_resign`")]
    pub fn on_resign(&self, partition: i32) {
        self.engine().on_resign(partition)
    }

    #[deprecated(note = "use `engine().partition_of`")]
    pub fn partition_of(&self, group: &str) -> i32 {
        self.engine().partition_of(group)
    }

    #[deprecated(note = "use `engine().set_partition_count`")]
    pub fn set_partition_count(&self, partitions: i32) {
        self.engine().set_partition_count(partitions)
    }

    #[deprecated(note = "use `engine().shutdown`")]
    pub fn shutdown(&self) {
        self.engine().shutdown()
    }
}

impl LogDir {
    #[deprecated(note = "use `checkpoints`")]
    pub const fn books(&self) -> &Mutex<OffsetCheckpoints> {
        self.checkpoints()
    }

    #[deprecated(note = "use `disk_space`")]
    pub const fn room(&self) -> &Arc<DiskSpace> {
        self.disk_space()
    }
}

impl LogDirs {
    #[deprecated(note = "use `all_online`")]
    pub fn is_whole(&self) -> bool {
        self.all_online()
    }
}

impl Metrics {
    #[deprecated(note = "use `record_response`")]
    pub fn answered(&self, api: i16, time: RequestTime) {
        self.record_response(api, time)
    }
}

impl Origin {
    #[deprecated(note = "use `set_api`")]
    pub fn names(this: &mut Arc<Origin>, api: ApiKey) {
        Self::set_api(this, api)
    }
}

impl Partition {
    #[deprecated(note = "use `apply_fetch_response`")]
    pub fn take_answer(
        self: &Arc<Self>,
        state: &mut FollowerState,
        sent: &Position,
        response: &LeaderResponse,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome {
        self.apply_fetch_response(state, sent, response, now, backoff_ms)
    }

    #[deprecated(note = "use `apply_offset_response`")]
    pub fn take_location(
        &self,
        state: &mut FollowerState,
        request_epoch: LeaderEpoch,
        found: Result<Offset, ErrorCode>,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome {
        self.apply_offset_response(state, request_epoch, found, now, backoff_ms)
    }

    #[deprecated(note = "use `move_progress`")]
    pub fn look(&self, copy: &Log) -> Result<MoveProgress, CopyError> {
        self.move_progress(copy)
    }

    #[deprecated(note = "use `start_txn_verification`")]
    pub fn needs_word_for(
        &self,
        producer: ProducerId,
        epoch: ProducerEpoch,
    ) -> Result<Option<VerificationGuard>, ErrorCode> {
        self.start_txn_verification(producer, epoch)
    }

    #[deprecated(note = "use `notify_appended`")]
    pub fn tell_appended(&self, min_bytes: u64) -> Result<(), LogError> {
        self.notify_appended(min_bytes)
    }

    #[deprecated(note = "use `on_storage_error`")]
    pub fn fault(&self, error: &LogError) -> ErrorCode {
        self.on_storage_error(error)
    }
}

impl Peers {
    #[deprecated(note = "use `set_listener_tls`")]
    pub fn show(&self, listeners: ListenersTls) {
        self.set_listener_tls(listeners)
    }

    #[deprecated(note = "use `send`")]
    pub async fn ask<R: Request>(&self, id: BrokerId, request: &R) -> Result<R::Response, ClientError> {
        self.send(id, request).await
    }
}

impl ListenerRole {
    #[deprecated(note = "use `api::table::served`")]
    pub fn served(self) -> &'static [ApiKey] {
        static SERVED: [OnceLock<Vec<ApiKey>>; 2] = [const { OnceLock::new() }; 2];
        SERVED[usize::from(self == Self::Controller)].get_or_init(|| crate::api::table::served(self).collect())
    }
}

impl Replicas {
    #[deprecated(note = "use `maintenance`")]
    pub const fn chores(&self) -> &Arc<PendingMaintenance> {
        self.maintenance()
    }

    #[deprecated(note = "use `remove_deleted_dirs`")]
    pub fn dig(&self, now: TimestampMs) {
        self.remove_deleted_dirs(now)
    }

    #[deprecated(note = "use `handle_dir_error`")]
    pub fn judge_fault(&self, dir: &LogDir, error: &LogError) {
        self.handle_dir_error(dir, error)
    }
}

impl Durable {
    #[deprecated(note = "use `complete`")]
    pub fn tell(self) {
        self.complete()
    }
}

impl FetchWaiter {
    #[deprecated(note = "use `notify_high_watermark`")]
    pub fn tell(&self) {
        self.notify_high_watermark()
    }
}

impl Waiters {
    #[deprecated(note = "use `notify_watchers`")]
    pub fn tell_watchers(&self) {
        self.notify_watchers()
    }
}
