//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

impl crate::access::AccessRules {
    renamed!(
        fn whose(self: &Self, principal: &logbus_model::Principal, host: core::net::IpAddr)
            -> crate::access::ResolvedPrincipal = Self::resolve
    );

    renamed!(fn judge(
        self: &Self,
        principal: crate::access::ResolvedPrincipal,
        operation: logbus_model::acl::Operation,
        kind: logbus_model::acl::ResourceType,
        name: &str,
    ) -> crate::access::Verdict<'_> = Self::authorize);
}

impl crate::controller::Absence {
    renamed!(
        fn look(self: &mut Self, has_controller: bool, now: crate::controller::Moment)
            -> Option<crate::controller::Notice> = Self::poll
    );
}

impl<A: Default> crate::fetch_session::FetchSessions<A> {
    renamed!(
        fn look(self: &mut Self, mode: crate::fetch_session::FetchMode, changed: &[usize])
            -> Vec<crate::fetch_session::Planned> = Self::plan_changed
    );

    renamed!(fn tell(
        self: &mut Self,
        mode: crate::fetch_session::FetchMode,
        planned: (usize, &crate::fetch_session::FetchKey),
        has_data: bool,
        status: crate::fetch_session::PartitionFetchStatus,
    ) -> bool = Self::must_respond);
}

impl crate::group_commit::GroupCommit {
    renamed!(fn gathers(self: &mut Self, now: std::time::Instant) -> Option<std::time::Instant> = Self::linger_until);
}

impl crate::moves::Move {
    renamed!(fn was_told(self: &Self, assignment: crate::moves::DirAssignmentState) -> bool = Self::may_be_assigned);
}

impl crate::partition::PartitionState {
    renamed!(
        fn judge_append(self: &Self, acks: crate::partition::Acks, min_insync: usize)
            -> Result<logbus_model::LeaderEpoch, logbus_model::ErrorCode> = Self::validate_append
    );

    renamed!(
        fn judge_committed(self: &Self, min_insync: usize)
            -> Result<(), logbus_model::ErrorCode> = Self::check_enough_replicas
    );
}

impl crate::quotas::Limits {
    #[deprecated(note = "use `lookup`")]
    pub fn of<'a>(&self, user: &'a str, client_id: &'a str) -> Option<(crate::quotas::QuotaKey<'a>, f64)> {
        self.lookup(user, client_id)
    }
}

impl crate::replication::AlterQueue {
    renamed!(fn answered(
        self: &mut Self,
        outcomes: std::collections::BTreeMap<crate::replication::ReplicaKey, crate::partition::AlterOutcome>,
        now: logbus_model::TimestampMs,
    ) -> Vec<(crate::replication::ReplicaKey, crate::partition::IsrProposal, crate::partition::AlterOutcome)>
        = Self::on_response);
}

impl crate::replication::FetcherSession {
    renamed!(fn answered(self: &mut Self, id: i32) = Self::on_response);
}

impl crate::replication::FollowerState {
    renamed!(fn answered(
        self: &mut Self,
        sent: &crate::replication::Position,
        response: &crate::replication::FetchOutcome,
        log: &impl crate::replication::ReplicaLog,
        now: logbus_model::TimestampMs,
        backoff_ms: i64,
    ) -> crate::replication::Action = Self::on_response);

    renamed!(
        fn of_this_term(self: &Self, batch_epochs: impl IntoIterator<Item = logbus_model::LeaderEpoch>)
            -> usize = Self::appendable_batches
    );
}

impl crate::groups::Shard {
    renamed!(
        fn set_config(self: &mut Self, config: std::sync::Arc<crate::groups::GroupConfig>)
            = crate::coordinator::Machine::configure
    );
}
