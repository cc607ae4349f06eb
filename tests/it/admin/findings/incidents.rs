//! The table of incidents. A kind of finding without a row does not compile.

use logbus_findings::Kind;

use super::frontends::Frontend::{self, Alerts, Console, Health, Lag, Metrics, RestHealth, RestPicture, Top};
use super::frontends::Outcome;
use super::{brokers, connect, groups, placement, probe, producers, retention, storage, tiers, transactions};

/// The frontends that evaluate the whole cluster.
const CLUSTER: &[Frontend] = &[Console, Metrics, RestPicture, Top, Health, RestHealth];
/// The same, and `lag`.
const GROUPS: &[Frontend] = &[Console, Metrics, RestPicture, Top, Health, RestHealth, Lag];
/// The frontends that poll, and the daemon's health route, which adds the poller's history to its own sample.
const HISTORY: &[Frontend] = &[Console, Metrics, RestPicture, Top, RestHealth];
/// The frontends that poll.
const POLLERS: &[Frontend] = &Frontend::POLLING;
/// Only `health` has an option for the network's capacity.
const HEALTH: &[Frontend] = &[Health];
/// The daemon and `health`, which have `--probe`.
const PROBING: &[Frontend] = &[Console, Metrics, RestPicture, Health, RestHealth];
/// The other frontends report missing data instead of a finding.
const ALERTS: &[Frontend] = &[Alerts];

/// Declares a test for each row, which fails unless the incident has compared the frontends on the row's kinds.
macro_rules! incidents {
    ($($(#[$tier:meta])* { $($($kind:ident in $frontends:ident)|+ => $module:ident::$incident:ident,)* })*) => {
        /// Returns the frontends that must report a kind. The others must not.
        pub fn frontends_of(kind: Kind) -> &'static [Frontend] {
            match kind {
                $($($(Kind::$kind => $frontends,)+)*)*
            }
        }

        $(tests! { [$(#[$tier])*] $($module::$incident: $($kind)+;)* })*
    };
}

/// Declares the tests of one tier.
macro_rules! tests {
    ([$($tier:tt)*]) => {};
    ([$($tier:tt)*] $module:ident::$incident:ident: $($kind:ident)+; $($rest:tt)*) => {
        #[test]
        $($tier)*
        fn $incident() {
            assert_compared($module::$incident(), &[$(Kind::$kind),+]);
        }

        tests! { [$($tier)*] $($rest)* }
    };
}

fn assert_compared(outcome: Outcome, kinds: &[Kind]) {
    let Some(compared) = outcome else { return };
    for kind in kinds {
        assert!(compared.includes(*kind), "the incident did not compare the frontends on {}", kind.name());
    }
}

// Each row has the kinds, the frontends that report each of them, and the incident.
incidents! {
    {
        ConnectorFailed in CLUSTER => connect::a_failed_task_fails,
    }

    #[ignore = "slow: make test-full"]
    {
        ClusterUnreachable in POLLERS => brokers::a_dead_cluster_is_unreachable,
        NoController in CLUSTER => brokers::the_only_controller_dies,
        QuorumDegraded in CLUSTER => brokers::one_of_three_controllers_dies,
        BrokerDown in CLUSTER => brokers::a_dead_broker_is_one_finding,
        ReplicasLagging in CLUSTER => brokers::a_throttled_follower_lags,
        ReplicationBlocked in CLUSTER => brokers::followers_cannot_reach_their_leader,
        WrongAddress in CLUSTER => brokers::a_broker_advertises_the_address_of_another,
        RecoveryWaiting in CLUSTER => brokers::a_node_stays_down_after_a_crash_of_all_nodes,
        PowerCutProtectionOff in CLUSTER => brokers::a_logbus_broker_joins_a_kafka_controller,
        UnderMinIsr in CLUSTER => brokers::an_old_broker_has_fewer_replicas_than_min_isr,
        SlowRequests in CLUSTER => brokers::some_responses_are_delayed,
        IsrFlapping in CLUSTER => brokers::isrs_differ_in_every_response,
        NetworkSaturated in HEALTH => brokers::producers_exceed_the_network_capacity,
        CertificateExpiring in CLUSTER => brokers::a_certificate_has_five_days_left,

        SlowBroker in CLUSTER => producers::one_disk_is_slow,
        RequestMemoryExhausted in CLUSTER => producers::a_slow_sender_fills_the_request_memory,
        ProducerRefused in CLUSTER => producers::a_producer_exceeds_the_record_size,
        ProducerThrottled in CLUSTER => producers::a_quota_stops_a_producer,
        ProbeFailed in PROBING => probe::a_broker_refuses_the_test_record,

        RetentionOverdue in CLUSTER => retention::a_future_timestamp_stops_retention,
        RetentionPremature in CLUSTER => retention::records_arrive_older_than_the_retention,
        CompactionStalled in CLUSTER => retention::one_replica_is_not_compacted,
        ProducerIdsGrowing in CLUSTER => retention::each_record_has_a_new_producer,
        InternalTopicAtRisk in CLUSTER => retention::the_offsets_topic_has_one_replica,
        StateTopicNotCompacted in CLUSTER => retention::the_schemas_topic_has_a_retention,

        LogDirOffline in CLUSTER => storage::a_log_directory_cannot_be_opened,
        PartitionsOffline in CLUSTER => storage::the_only_replica_is_on_an_unmounted_disk,
        RecordsLost in CLUSTER => storage::an_unclean_election_loses_a_record,
        RecordsSetAside in CLUSTER => storage::two_log_directories_have_the_same_replica,
        EndOffsetRewound in HISTORY => storage::a_broker_starts_from_an_older_disk,
        SegmentCorrupt in CLUSTER => storage::a_consumer_reaches_a_flipped_bit,
        CompactionFailed in CLUSTER => storage::the_cleaner_reaches_a_flipped_bit,
        CoordinatorUnavailable in CLUSTER => storage::a_coordinator_reaches_a_flipped_bit,
        DiskFull in CLUSTER => storage::another_program_fills_the_disk,
        DiskFilling in HISTORY => storage::a_topic_without_retention_fills_the_disk,

        Reassigning in CLUSTER | PlanStopped in CLUSTER => placement::a_drain_is_killed,
        ThrottleLeft in CLUSTER => placement::a_throttled_topic_is_deleted,
        LeaderImbalance in CLUSTER => placement::a_restarted_broker_leads_nothing,
        SingleRack in CLUSTER => placement::both_replicas_are_in_one_rack,
        FewerReplicas in CLUSTER => placement::one_partition_loses_a_replica,

        GroupFallingBehind in GROUPS => groups::a_surge_falls_behind,
        HighLag in GROUPS => groups::a_slow_group_is_late_once_its_records_wait_for_longer_than_its_limit,
        GroupStalled in GROUPS => groups::a_stalled_group_fails_however_small_its_lag,
        GroupStopped in GROUPS => groups::a_stopped_service_stays_stopped_after_a_reset,
        GroupPastEnd in GROUPS => groups::a_service_with_an_offset_past_the_log_end_fails,
        GroupNoCommits in GROUPS => groups::a_member_skips_the_backlog_and_never_commits,
        GroupUndeclared in GROUPS => groups::a_group_that_read_once_warns_until_it_is_declared,
        GroupRebalancing in GROUPS => groups::a_member_crashes_in_a_loop,
        GroupSubscriptionsDiffer in CLUSTER => groups::two_applications_share_a_group,
        GroupRewound in HISTORY => groups::a_service_is_reset_to_an_earlier_offset,
        UnreadExpiring in GROUPS => groups::a_backlog_exceeds_the_retention_size,
        UnreadDeleted in GROUPS => groups::a_backlog_is_trimmed,
        GroupsHidden in HISTORY => groups::an_acl_hides_a_group,
        GroupUnknown in HISTORY => groups::offsets_cannot_be_fetched_for_five_minutes,

        HangingTransaction in CLUSTER | GroupHeldBack in GROUPS
            => transactions::a_young_hanging_transaction_is_named_everywhere,
        LongTransaction in CLUSTER | UploadsHeldBack in CLUSTER
            => transactions::an_abandoned_transaction_holds_back_uploads,

        UploadsFailing in CLUSTER | BucketUnreachable in CLUSTER => tiers::the_bucket_fails,
        UploadsNotStarting in CLUSTER => tiers::the_metadata_topic_cannot_be_created,
        UploadsSlow in CLUSTER => tiers::another_topic_uses_up_the_upload_quota,
        RemoteMetadataMissing in CLUSTER => tiers::the_metadata_topic_is_deleted,
        BucketNotShared in CLUSTER => tiers::each_broker_has_a_bucket_of_its_own,
        RemoteSegmentUnreadable in CLUSTER => tiers::an_object_is_deleted,
        RemoteDeletionOverdue in CLUSTER => tiers::tiering_is_switched_off_while_the_bucket_fails,
        RemoteSegmentsOrphaned in CLUSTER => tiers::a_tiered_broker_starts_from_an_older_disk,

        ConnectorNotRunning in CLUSTER => connect::a_connector_without_a_status_warns,
        ConnectUnreachable in ALERTS => connect::an_unreachable_connect_cluster_is_an_alert,
    }
}
