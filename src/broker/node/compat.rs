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
    renamed,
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

pub(crate) mod api_produce {
    use crate::api::call::{Call, Dispatched, Service};

    #[deprecated(note = "use `api::pipeline::Session::dispatch`, which also counts the request for its client")]
    pub fn serve(service: &mut Service, call: Call, input: logbus_wire::codec::Reader) -> Dispatched {
        super::serve_alone(crate::api::produce::serve_metered, service, call, input)
    }
}

impl Broker {
    renamed!(fn rights(self: &Self, origin: &Arc<Origin>) -> Permissions = Self::permissions);

    renamed!(
        fn leader_to_name(self: &Self, topic: &str, topic_id: Uuid, partition: i32)
            -> Option<(BrokerId, LeaderEpoch)> = Self::leader_hint
    );

    renamed!(fn standing(self: &Self, id: BrokerId) -> ReplicaEligibility = Self::replica_eligibility);
    renamed!(fn damaged(self: &Self, partition: &Arc<Partition>) -> bool = Self::handle_corrupt_replica);
}

impl Call {
    renamed!(fn question(self: &Self, body: Bytes) -> CacheKey = Self::cache_key);
}

impl Session {
    renamed!(fn pause_after(self: &Self, request: CompletedRequest, reply: &mut Reply) -> u32 = Self::apply_quotas);
    renamed!(fn own(broker: Arc<Broker>, listener: Arc<str>) -> Session = Self::in_process);

    renamed!(
        fn known(broker: Arc<Broker>, listener: Arc<str>, peer: SocketAddr, principal: Principal)
            -> Session = Self::authenticated
    );

    renamed!(fn since(self: Self, accepted: tokio::time::Instant) -> Session = Self::accepted_at);
    renamed!(fn login_deadline(self: &Self) -> Option<tokio::time::Instant> = Self::authentication_deadline);
    renamed!(fn most_bytes(self: &Self) -> Option<usize> = Self::max_frame_bytes);
}

impl crate::api::sasl::Authenticator {
    renamed!(fn most_bytes(self: &Self) -> Option<usize> = Self::max_frame_bytes);

    renamed!(
        fn take(self: &mut Self, service: &Service, origin: &mut Arc<Origin>, frame: &Bytes)
            -> Option<Dispatched> = Self::intercept
    );
}

impl Api {
    renamed!(const fn gate_right(self: &Self) -> Option<Operation> = Self::required_cluster_operation);
    renamed!(fn lets_in(self: &Self, permissions: &Permissions) -> bool = Self::is_authorized);
}

impl Access {
    renamed!(
        fn rights(self: &Self, image: &Arc<MetadataImage>, origin: &Arc<Origin>) -> Permissions = Self::permissions
    );
}

impl crate::runtime::security::authentication::Authenticator {
    renamed!(
        fn made_up(self: &Self, cluster_id: &str, mechanism: ScramMechanism, name: &str, template: Option<(&[u8], i32)>)
            -> ScramCredential = Self::decoy_credential
    );
}

impl BearerRules {
    renamed!(fn judge(self: &Self, token: &str, now: TimestampMs) -> Result<Bearer, BearerRefusal> = Self::validate);
}

impl Cleaner {
    renamed!(fn is_set_aside(self: &Self, partition: &Partition) -> bool = Self::is_uncleanable);
}

impl ControllerLink {
    renamed!(async fn mind_absence(self: Self) = Self::monitor_outages);

    renamed!(
        async fn stay_enrolled(self: Self, own: RegisterControllerRecord, metadata: Arc<MetadataCache>)
            = Self::keep_registered
    );

    renamed!(
        async fn tell_directory(self: Self, own: Voter, cluster_id: String, metadata: Arc<MetadataCache>)
            = Self::report_directory_id
    );
}

impl DiskSpace {
    renamed!(fn ran_out(self: &Self, dir: &Path) = Self::mark_full);
    renamed!(fn came_back(self: &Self, dir: &Path) = Self::mark_available);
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
    renamed!(const fn books(self: &Self) -> &Mutex<OffsetCheckpoints> = Self::checkpoints);
    renamed!(const fn room(self: &Self) -> &Arc<DiskSpace> = Self::disk_space);
}

impl LogDirs {
    renamed!(fn is_whole(self: &Self) -> bool = Self::all_online);
}

impl Metrics {
    renamed!(fn answered(self: &Self, api: i16, time: RequestTime) = Self::record_response);
}

impl Origin {
    renamed!(fn names(this: &mut Arc<Origin>, api: ApiKey) = Self::set_api);
}

impl Partition {
    renamed!(fn take_answer(
        self: &Arc<Self>,
        state: &mut FollowerState,
        sent: &Position,
        response: &LeaderResponse,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome = Self::apply_fetch_response);

    renamed!(fn take_location(
        self: &Self,
        state: &mut FollowerState,
        request_epoch: LeaderEpoch,
        found: Result<Offset, ErrorCode>,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> FollowerOutcome = Self::apply_offset_response);

    renamed!(fn look(self: &Self, copy: &Log) -> Result<MoveProgress, CopyError> = Self::move_progress);

    renamed!(
        fn needs_word_for(self: &Self, producer: ProducerId, epoch: ProducerEpoch)
            -> Result<Option<VerificationGuard>, ErrorCode> = Self::start_txn_verification
    );

    renamed!(fn tell_appended(self: &Self, min_bytes: u64) -> Result<(), LogError> = Self::notify_appended);
    renamed!(fn fault(self: &Self, error: &LogError) -> ErrorCode = Self::on_storage_error);
}

impl Peers {
    renamed!(fn show(self: &Self, listeners: ListenersTls) = Self::set_listener_tls);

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
    renamed!(const fn chores(self: &Self) -> &Arc<PendingMaintenance> = Self::maintenance);
    renamed!(fn dig(self: &Self, now: TimestampMs) = Self::remove_deleted_dirs);
    renamed!(fn judge_fault(self: &Self, dir: &LogDir, error: &LogError) = Self::handle_dir_error);
}

impl Durable {
    renamed!(fn tell(self: Self) = Self::complete);
}

impl FetchWaiter {
    renamed!(fn tell(self: &Self) = Self::notify_high_watermark);
}

impl Waiters {
    renamed!(fn tell_watchers(self: &Self) = Self::notify_watchers);
}
