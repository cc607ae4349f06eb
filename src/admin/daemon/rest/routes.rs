//! The routes below `/v3`, and their part of the OpenAPI document.

use axum::Router;

use super::input::{delete, get, patch, post, put};
use super::{
    acls, client_quotas, cluster, configs, consumers, elections, evidence, group_offsets, group_roles, groups, health,
    log_dirs, partitions, produce, query, reassignments, records, runner, snapshot, topics, transactions, users,
};
use crate::Daemon;
use crate::http::routing::from_fn;

const ASSIGNMENT: &str = "/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers/{consumer_id}\
    /assignments/{topic_name}/partitions/{partition_id}";

/// Returns the routes below `/v3`.
pub(crate) fn router() -> Router<Daemon> {
    Router::new()
        .route("/clusters", get(cluster::list_clusters))
        .route("/clusters/{cluster_id}", get(cluster::get_cluster))
        .route("/clusters/{cluster_id}/health", get(health::check_health))
        .route("/clusters/{cluster_id}/brokers", get(cluster::list_brokers))
        .route("/clusters/{cluster_id}/brokers/{broker_id}", get(cluster::get_broker))
        .route("/clusters/{cluster_id}/topics", get(topics::list_topics).merge(post(topics::create_topic)))
        .route("/clusters/{cluster_id}/topics/{topic_name}", get(topics::get_topic).merge(delete(topics::delete_topic)))
        .route("/clusters/{cluster_id}/topics/{topic_name}/configs", get(configs::list_topic_configs))
        .route("/clusters/{cluster_id}/topics/{topic_name}/partitions", get(partitions::list_partitions))
        .route("/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}", get(partitions::get_partition))
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/replicas",
            get(partitions::list_replicas),
        )
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/replicas/{broker_id}",
            get(partitions::get_replica),
        )
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/offset",
            get(partitions::get_partition_offsets),
        )
        .route("/clusters/{cluster_id}/brokers/{broker_id}/partition-replicas", get(partitions::list_broker_replicas))
        .route("/clusters/{cluster_id}/consumer-groups", get(groups::list_groups))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}", get(groups::get_group))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers", get(consumers::list_consumers))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lags", get(groups::list_lags))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lag-summary", get(groups::lag_summary))
        .route("/clusters/{cluster_id}/topics/{topic_name}", patch(topics::update_topic))
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/configs/{name}",
            get(configs::get_topic_config)
                .merge(put(configs::update_topic_config))
                .merge(delete(configs::delete_topic_config)),
        )
        .route("/clusters/{cluster_id}/topics/{topic_name}/configs:alter", post(configs::alter_topic_configs))
        .route("/clusters/{cluster_id}/brokers/{broker_id}/configs", get(configs::list_broker_configs))
        .route(
            "/clusters/{cluster_id}/brokers/{broker_id}/configs/{name}",
            get(configs::get_broker_config)
                .merge(put(configs::update_broker_config))
                .merge(delete(configs::delete_broker_config)),
        )
        .route("/clusters/{cluster_id}/brokers/{broker_id}/configs:alter", post(configs::alter_broker_configs))
        .route("/clusters/{cluster_id}/topics/-/configs", get(configs::list_all_topic_configs))
        .route("/clusters/{cluster_id}/brokers/-/configs", get(configs::list_all_broker_configs))
        .route("/clusters/{cluster_id}/broker-configs", get(configs::list_cluster_configs))
        .route(
            "/clusters/{cluster_id}/broker-configs/{name}",
            get(configs::get_cluster_config)
                .merge(put(configs::update_cluster_config))
                .merge(delete(configs::delete_cluster_config)),
        )
        .route("/clusters/{cluster_id}/broker-configs:alter", post(configs::alter_cluster_configs))
        .route(
            "/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/offsets:reset",
            post(group_offsets::reset_offsets),
        )
        .route(
            "/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/offsets:undo-reset",
            post(group_offsets::undo_reset),
        )
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/role:declare", post(group_roles::declare))
        .route(
            "/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lags/{topic_name}/partitions/{partition_id}",
            get(groups::get_lag),
        )
        .route(
            "/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers/{consumer_id}",
            get(consumers::get_consumer),
        )
        .route(
            "/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers/{consumer_id}/assignments",
            get(consumers::list_assignments),
        )
        .route(ASSIGNMENT, get(consumers::get_assignment))
        .route("/clusters/{cluster_id}/topics/-/partitions/-/reassignment", get(reassignments::list_reassignments))
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/-/reassignment",
            get(reassignments::list_topic_reassignments),
        )
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/reassignment",
            get(reassignments::get_reassignment).merge(delete(reassignments::cancel_reassignment)),
        )
        .route("/clusters/{cluster_id}/topics/{topic_name}/records", post(produce::produce))
        .route("/clusters/{cluster_id}/topics/{topic_name}/records:batch", post(produce::batch::produce_batch))
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/records",
            get(records::list_records),
        )
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/records/{offset}",
            get(records::get_record),
        )
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/last-stable-offset",
            get(transactions::last_stable_offset),
        )
        .route("/clusters/{cluster_id}/query", post(query::run_query))
        .route("/clusters/{cluster_id}/transactions", get(transactions::list_transactions))
        .route("/clusters/{cluster_id}/brokers/{broker_id}/log-dirs", get(log_dirs::list_log_dirs))
        .route("/clusters/{cluster_id}/transactions/{transactional_id}", get(transactions::get_transaction))
        .route(
            "/clusters/{cluster_id}/acls",
            get(acls::list_acls).merge(post(acls::create_acl)).merge(delete(acls::delete_acls)),
        )
        .route("/clusters/{cluster_id}/acls:batch", post(acls::create_acls))
        .route("/clusters/{cluster_id}/users", get(users::list_users))
        .route("/clusters/{cluster_id}/users/{user_name}", get(users::get_user).merge(delete(users::delete_user)))
        .route(
            "/clusters/{cluster_id}/users/{user_name}/credentials/{mechanism}",
            put(users::set_password).merge(delete(users::delete_password)),
        )
        .route("/clusters/{cluster_id}/client-quotas", get(client_quotas::list_quotas))
        .route("/clusters/{cluster_id}/client-quotas:alter", post(client_quotas::alter_quotas))
        // `http::action_paths` rewrites paths such as `brokers/7:drain` to these routes.
        .route("/clusters/{cluster_id}/~elect", post(elections::elect_leaders))
        .route("/clusters/{cluster_id}/brokers/{broker_id}/~drain", post(reassignments::drain_broker))
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/~elect",
            post(elections::elect_leader),
        )
        .route("/clusters/{cluster_id}/transactions/{transactional_id}/~abort", post(transactions::abort_transaction))
        .layer(from_fn(runner::attach_notes))
        .layer(axum::middleware::from_fn(evidence::add_warnings))
        // These routes report unreachable nodes in their bodies, so they need no `Warning` header.
        .route("/clusters/{cluster_id}/picture", get(snapshot::get_picture))
        .route("/clusters/{cluster_id}/events", get(snapshot::follow_events))
}

/// The same routes, for the OpenAPI document.
#[cfg(test)]
#[derive(utoipa::OpenApi)]
#[openapi(paths(
    topics::update_topic,
    configs::get_topic_config,
    configs::update_topic_config,
    configs::delete_topic_config,
    configs::alter_topic_configs,
    configs::list_broker_configs,
    configs::get_broker_config,
    configs::update_broker_config,
    configs::delete_broker_config,
    configs::alter_broker_configs,
    configs::list_cluster_configs,
    configs::get_cluster_config,
    configs::update_cluster_config,
    configs::delete_cluster_config,
    configs::alter_cluster_configs,
    group_offsets::reset_offsets,
    group_offsets::undo_reset,
    group_roles::declare,
    groups::get_lag,
    consumers::get_consumer,
    consumers::list_assignments,
    consumers::get_assignment,
    reassignments::list_reassignments,
    reassignments::list_topic_reassignments,
    reassignments::get_reassignment,
    reassignments::cancel_reassignment,
    reassignments::drain_broker,
    produce::produce,
    produce::batch::produce_batch,
    configs::list_all_broker_configs,
    configs::list_all_topic_configs,
    partitions::list_broker_replicas,
    partitions::get_partition_offsets,
    partitions::get_replica,
    records::list_records,
    records::get_record,
    query::run_query,
    transactions::last_stable_offset,
    transactions::list_transactions,
    transactions::get_transaction,
    transactions::abort_transaction,
    log_dirs::list_log_dirs,
    elections::elect_leader,
    elections::elect_leaders,
    acls::list_acls,
    acls::create_acl,
    acls::create_acls,
    acls::delete_acls,
    users::list_users,
    users::get_user,
    users::delete_user,
    users::set_password,
    users::delete_password,
    client_quotas::list_quotas,
    client_quotas::alter_quotas,
))]
pub(crate) struct Routes;
