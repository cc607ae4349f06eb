//! Pure state machines of the broker and controller. They take commands, records, time and IDs as arguments, and return
//! records, responses and effects.

pub use logbus_state::*;

pub mod access {
    pub use logbus_state::access::*;

    renamed!(type Whose = ResolvedPrincipal);
}

pub mod controller {
    pub use logbus_state::controller::*;

    renamed!(type HeartbeatAnswer = HeartbeatReply);
}

pub mod fetch_session {
    pub use logbus_state::fetch_session::*;

    renamed!(type FetchWant = PartitionFetchParams);
    renamed!(use Looked = PartitionReadOutcome);
    renamed!(type Says = PartitionFetchStatus);
    renamed!(const fn look_at_all_ms(lag_max_ms: i64, fetch_wait_ms: i64) -> i64 = full_scan_interval_ms);
}

pub mod groups {
    pub use logbus_state::groups::*;

    renamed!(use Token = logbus_state::coordinator::Token);
    renamed!(use Answer = GroupResponse);
    renamed!(type JoinAnswer = JoinResult);
    renamed!(type LeaveAnswer = LeaveResult);
    renamed!(use Millis = logbus_state::coordinator::Millis);
    renamed!(use Now = logbus_state::coordinator::Now);
    renamed!(type SyncAnswer = SyncResult);
}

pub mod metadata {
    pub use logbus_state::metadata::*;

    renamed!(type Exceptions = ExtraReplicaLists);
}

pub mod moves {
    pub use logbus_state::moves::*;

    renamed!(type Seen = MoveStatus);
    renamed!(use Told = DirAssignmentState);
    renamed!(fn judge(name_fits: bool, destination: Destination, hosted: Hosted) -> Verdict = validate_move);

    renamed!(fn parting(
        copy: &impl logbus_state::replication::ReplicaLog,
        current: &impl logbus_state::replication::ReplicaLog,
    ) -> Option<logbus_model::Offset> = divergence_offset);
}

pub mod partition {
    pub use logbus_state::partition::*;

    renamed!(type Standing = ReplicaEligibility);
    renamed!(use Ticket = VerificationGuard);
    renamed!(use TurnedAway = RejectedBatches);
}

pub mod produce {
    pub use logbus_state::produce::*;

    renamed!(fn judge_record_set(
        records: bytes::Bytes,
        rules: &ProduceRules,
        api_version: i16,
        now: logbus_model::TimestampMs,
    ) -> Result<AcceptedBatch, ProduceRefusal> = validate_record_set);
}

pub mod quotas {
    pub use logbus_state::quotas::*;

    renamed!(type Asker<'a> = QuotaClient<'a>);
    renamed!(type Holder<'a> = QuotaKey<'a>);
}

pub mod replication {
    pub use logbus_state::replication::*;

    renamed!(type FetchAnswer = FetchOutcome);
}

pub mod transactions {
    pub use logbus_state::transactions::*;

    renamed!(use Answer = TxnResponse);
}
