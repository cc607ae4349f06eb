//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod access {
    #[deprecated(note = "use `ResolvedPrincipal`")]
    pub type Whose = crate::access::ResolvedPrincipal;
}

pub(crate) mod controller {
    #[deprecated(note = "use `HeartbeatReply`")]
    pub type HeartbeatAnswer = crate::controller::HeartbeatReply;
}

pub(crate) mod fetch_session {
    #[deprecated(note = "use `PartitionFetchParams`")]
    pub type FetchWant = crate::fetch_session::PartitionFetchParams;

    #[deprecated(note = "use `PartitionReadOutcome`")]
    pub use crate::fetch_session::PartitionReadOutcome as Looked;

    #[deprecated(note = "use `PartitionFetchStatus`")]
    pub type Says = crate::fetch_session::PartitionFetchStatus;

    #[deprecated(note = "use `full_scan_interval_ms`")]
    pub const fn look_at_all_ms(lag_max_ms: i64, fetch_wait_ms: i64) -> i64 {
        crate::fetch_session::full_scan_interval_ms(lag_max_ms, fetch_wait_ms)
    }
}

pub(crate) mod groups {
    #[deprecated(note = "use `coordinator::Token`")]
    pub use crate::coordinator::Token;

    #[deprecated(note = "use `GroupResponse`")]
    pub use crate::groups::GroupResponse as Answer;

    #[deprecated(note = "use `JoinResult`")]
    pub type JoinAnswer = crate::groups::JoinResult;

    #[deprecated(note = "use `LeaveResult`")]
    pub type LeaveAnswer = crate::groups::LeaveResult;

    #[deprecated(note = "use `coordinator::Millis`")]
    pub use crate::coordinator::Millis;

    #[deprecated(note = "use `coordinator::Now`")]
    pub use crate::coordinator::Now;

    #[deprecated(note = "use `SyncResult`")]
    pub type SyncAnswer = crate::groups::SyncResult;
}

pub(crate) mod metadata {
    #[deprecated(note = "use `ExtraReplicaLists`")]
    pub type Exceptions = crate::metadata::ExtraReplicaLists;
}

pub(crate) mod moves {
    #[deprecated(note = "use `MoveStatus`")]
    pub type Seen = crate::moves::MoveStatus;

    #[deprecated(note = "use `DirAssignmentState`")]
    pub use crate::moves::DirAssignmentState as Told;

    #[deprecated(note = "use `validate_move`")]
    pub fn judge(
        name_fits: bool,
        destination: crate::moves::Destination,
        hosted: crate::moves::Hosted,
    ) -> crate::moves::Verdict {
        crate::moves::validate_move(name_fits, destination, hosted)
    }

    #[deprecated(note = "use `divergence_offset`")]
    pub fn parting(
        copy: &impl crate::replication::ReplicaLog,
        current: &impl crate::replication::ReplicaLog,
    ) -> Option<logbus_model::Offset> {
        crate::moves::divergence_offset(copy, current)
    }
}

pub(crate) mod partition {
    #[deprecated(note = "use `ReplicaEligibility`")]
    pub type Standing = crate::partition::ReplicaEligibility;

    #[deprecated(note = "use `VerificationGuard`")]
    pub use crate::partition::VerificationGuard as Ticket;

    #[deprecated(note = "use `RejectedBatches`")]
    pub use crate::partition::RejectedBatches as TurnedAway;
}

pub(crate) mod produce {
    #[deprecated(note = "use `validate_record_set`")]
    pub fn judge_record_set(
        records: bytes::Bytes,
        rules: &crate::produce::ProduceRules,
        api_version: i16,
        now: logbus_model::TimestampMs,
    ) -> Result<crate::produce::AcceptedBatch, crate::produce::ProduceRefusal> {
        crate::produce::validate_record_set(records, rules, api_version, now)
    }
}

pub(crate) mod quotas {
    #[deprecated(note = "use `QuotaClient`")]
    pub type Asker<'a> = crate::quotas::QuotaClient<'a>;

    #[deprecated(note = "use `QuotaKey`")]
    pub type Holder<'a> = crate::quotas::QuotaKey<'a>;
}

pub(crate) mod replication {
    #[deprecated(note = "use `FetchOutcome`")]
    pub type FetchAnswer = crate::replication::FetchOutcome;
}

pub(crate) mod transactions {
    #[deprecated(note = "use `TxnResponse`")]
    pub use crate::transactions::TxnResponse as Answer;
}

impl crate::access::AccessRules {
    #[deprecated(note = "use `resolve`")]
    pub fn whose(
        &self,
        principal: &logbus_model::Principal,
        host: core::net::IpAddr,
    ) -> crate::access::ResolvedPrincipal {
        self.resolve(principal, host)
    }

    #[deprecated(note = "use `authorize`")]
    pub fn judge(
        &self,
        principal: crate::access::ResolvedPrincipal,
        operation: logbus_model::acl::Operation,
        kind: logbus_model::acl::ResourceType,
        name: &str,
    ) -> crate::access::Verdict<'_> {
        self.authorize(principal, operation, kind, name)
    }
}

impl crate::controller::Absence {
    #[deprecated(note = "use `poll`")]
    pub fn look(&mut self, has_controller: bool, now: crate::controller::Moment) -> Option<crate::controller::Notice> {
        self.poll(has_controller, now)
    }
}

impl<A: Default> crate::fetch_session::FetchSessions<A> {
    #[deprecated(note = "use `plan_changed`")]
    pub fn look(
        &mut self,
        mode: crate::fetch_session::FetchMode,
        changed: &[usize],
    ) -> Vec<crate::fetch_session::Planned> {
        self.plan_changed(mode, changed)
    }

    #[deprecated(note = "use `must_respond`")]
    pub fn tell(
        &mut self,
        mode: crate::fetch_session::FetchMode,
        planned: (usize, &crate::fetch_session::FetchKey),
        has_data: bool,
        status: crate::fetch_session::PartitionFetchStatus,
    ) -> bool {
        self.must_respond(mode, planned, has_data, status)
    }
}

impl crate::group_commit::GroupCommit {
    #[deprecated(note = "use `linger_until`")]
    pub fn gathers(&mut self, now: std::time::Instant) -> Option<std::time::Instant> {
        self.linger_until(now)
    }
}

impl crate::moves::Move {
    #[deprecated(note = "use `may_be_assigned`")]
    pub fn was_told(&self, assignment: crate::moves::DirAssignmentState) -> bool {
        self.may_be_assigned(assignment)
    }
}

impl crate::partition::PartitionState {
    #[deprecated(note = "use `validate_append`")]
    pub fn judge_append(
        &self,
        acks: crate::partition::Acks,
        min_insync: usize,
    ) -> Result<logbus_model::LeaderEpoch, logbus_model::ErrorCode> {
        self.validate_append(acks, min_insync)
    }

    #[deprecated(note = "use `check_enough_replicas`")]
    pub fn judge_committed(&self, min_insync: usize) -> Result<(), logbus_model::ErrorCode> {
        self.check_enough_replicas(min_insync)
    }
}

impl crate::quotas::Limits {
    #[deprecated(note = "use `lookup`")]
    pub fn of<'a>(&self, user: &'a str, client_id: &'a str) -> Option<(crate::quotas::QuotaKey<'a>, f64)> {
        self.lookup(user, client_id)
    }
}

impl crate::replication::AlterQueue {
    #[deprecated(note = "use `on_response`")]
    pub fn answered(
        &mut self,
        outcomes: std::collections::BTreeMap<crate::replication::ReplicaKey, crate::partition::AlterOutcome>,
        now: logbus_model::TimestampMs,
    ) -> Vec<(crate::replication::ReplicaKey, crate::partition::IsrProposal, crate::partition::AlterOutcome)> {
        self.on_response(outcomes, now)
    }
}

impl crate::replication::FetcherSession {
    #[deprecated(note = "use `on_response`")]
    pub fn answered(&mut self, id: i32) {
        self.on_response(id)
    }
}

impl crate::replication::FollowerState {
    #[deprecated(note = "use `on_response`")]
    pub fn answered(
        &mut self,
        sent: &crate::replication::Position,
        response: &crate::replication::FetchOutcome,
        log: &impl crate::replication::ReplicaLog,
        now: logbus_model::TimestampMs,
        backoff_ms: i64,
    ) -> crate::replication::Action {
        self.on_response(sent, response, log, now, backoff_ms)
    }

    #[deprecated(note = "use `appendable_batches`")]
    pub fn of_this_term(&self, batch_epochs: impl IntoIterator<Item = logbus_model::LeaderEpoch>) -> usize {
        self.appendable_batches(batch_epochs)
    }
}

impl crate::groups::Shard {
    #[deprecated(note = "use `Machine::configure`")]
    pub fn set_config(&mut self, config: std::sync::Arc<crate::groups::GroupConfig>) {
        crate::coordinator::Machine::configure(self, config)
    }
}
