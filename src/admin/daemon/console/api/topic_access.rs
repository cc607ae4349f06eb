//! A topic's producers, and the ACLs that apply to it. The snapshot has neither, so they come from the cluster.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use axum::Json;
use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use serde::Serialize;

use super::details;
use crate::ApiResult;
use crate::actions::AclBinding;
use crate::clusters::Caller;
use logbus_actions::list;
use logbus_client::{At, ErrorKind};
use logbus_model::SortRows as _;
use logbus_ops::OpsError;
use logbus_ops::acls::{Acl, Pattern, PatternType, ResourceType};
use logbus_ops::authorization::{self, Known, Seen};
use logbus_ops::reassign::name;
use logbus_ops::transactions::{ProducersOf, describe_producers, partitions_to_search};

/// Maximum number of producers in a response. Each start of an idempotent producer leaves one behind for a day.
const MAX_PRODUCERS: usize = 1_000;

#[derive(Debug, Serialize)]
pub(super) struct Producers {
    /// The most recently active producers first.
    rows: Vec<Producer>,
    omitted_rows: usize,
    /// Whether every leader responded, so that an empty list means that there is no producer.
    is_known: bool,
    missing: Vec<String>,
}

/// A producer, over all partitions of the topic.
#[derive(Debug, Default, Serialize)]
struct Producer {
    /// Text, because JavaScript would round a large ID.
    id: String,
    epoch: i32,
    partitions: Vec<i32>,
    last_timestamp: Option<i64>,
    /// The partition and the first offset of each open transaction.
    open_transactions: Vec<(i32, i64)>,
}

impl Producers {
    fn new(partitions: BTreeMap<At, ProducersOf>) -> Producers {
        let (mut by_id, mut failed) = (BTreeMap::<i64, Producer>::new(), BTreeMap::<String, Vec<String>>::new());
        for (at, result) in partitions {
            let states = result.unwrap_or_else(|refusal| {
                failed.entry(refusal.text().to_owned()).or_default().push(name(&at));
                Vec::new()
            });
            for state in states {
                let id = state.producer_id;
                let row = by_id.entry(id).or_insert_with(|| Producer { id: id.to_string(), ..Producer::default() });
                row.epoch = row.epoch.max(state.producer_epoch);
                row.partitions.push(at.1);
                row.last_timestamp = row.last_timestamp.max(Some(state.last_timestamp_ms).filter(|ms| *ms >= 0));
                row.open_transactions.extend(state.transaction_start.map(|offset| (at.1, offset)));
            }
        }
        let mut rows: Vec<Producer> = by_id.into_values().collect();
        // An old producer with an open transaction blocks consumers, so it is never omitted.
        rows.sort_rows_by_key(|row| (row.open_transactions.is_empty(), Reverse(row.last_timestamp)));
        let omitted_rows = rows.len().saturating_sub(MAX_PRODUCERS);
        rows.truncate(MAX_PRODUCERS);
        let missing: Vec<String> = failed
            .into_iter()
            .map(|(why, names)| format!("the producers of {} are unknown: {why}", list(names)))
            .collect();
        Producers { rows, omitted_rows, is_known: missing.is_empty(), missing }
    }
}

pub(super) async fn list_producers(
    Caller(state): Caller,
    path: Result<Path<(String, String)>, PathRejection>,
) -> ApiResult<Json<Producers>> {
    let Path((_, topic)) = path?;
    let fetch = async {
        let partitions = partitions_to_search(&state.cluster, std::slice::from_ref(&topic), None).await?;
        describe_producers(&state.cluster, &partitions, None).await
    };
    let subject = format!("the producers of topic {topic}");
    let partitions = fetch_details(&subject, fetch).await?;
    let mut refusals = partitions.values().filter_map(|result| result.as_ref().err());
    if let Some(denial) = refusals.find(|refusal| ErrorKind::of(refusal.code) == ErrorKind::Denied) {
        return Err(denial.clone().about(format!("listing {subject} needs Read on the topic")).into());
    }
    Ok(Json(Producers::new(partitions)))
}

#[derive(Debug, Serialize)]
pub(super) struct TopicAcls {
    /// Literal, prefixed and wildcard ACLs, or null if the cluster has no authorizer.
    acls: Option<Vec<AclBinding>>,
    /// `allow.everyone.if.no.acl.found`, or null if the brokers do not report it.
    is_open_without_acls: Option<bool>,
}

pub(super) async fn list_acls(
    Caller(state): Caller,
    path: Result<Path<(String, String)>, PathRejection>,
) -> ApiResult<Json<TopicAcls>> {
    let Path((_, topic)) = path?;
    let fetch = async {
        state.cluster.check_not_hidden(std::slice::from_ref(&topic)).await?;
        let resource = Pattern { kind: ResourceType::Topic, name: topic.clone(), pattern: PatternType::Literal };
        authorization::about(&state.cluster, &resource, &["allow.everyone.if.no.acl.found"]).await
    };
    let Known { entries, settings } = fetch_details(&format!("the ACLs of topic {topic}"), fetch).await?;
    let binding = |Acl { pattern, entry }: Acl| AclBinding {
        principal: entry.principal,
        host: entry.host,
        resource_type: pattern.kind.to_string(),
        resource_name: pattern.name,
        pattern_type: pattern.pattern.to_string(),
        operation: entry.operation.to_string(),
        permission: entry.permission.to_string(),
    };
    let is_open_without_acls = match settings.first() {
        Some(Seen::Value(value)) => Some(value.trim().eq_ignore_ascii_case("true")),
        Some(Seen::Unset) => Some(false),
        Some(Seen::Hidden) | None => None,
    };
    Ok(Json(TopicAcls { acls: entries.map(|acls| acls.into_iter().map(binding).collect()), is_open_without_acls }))
}

/// Like [`details`], for an operation.
async fn fetch_details<T>(what: &str, fetch: impl Future<Output = Result<T, OpsError>>) -> ApiResult<T> {
    let fetch = async {
        match fetch.await {
            Err(OpsError::Client(error)) => Err(error),
            result => Ok(result),
        }
    };
    Ok(details(what, fetch).await??)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_ops::transactions;

    #[test]
    fn a_long_list_keeps_open_transactions_and_the_latest_producers() {
        let state = |id: i64| transactions::Producer {
            producer_id: id,
            producer_epoch: 0,
            coordinator_epoch: -1,
            last_sequence: 0,
            last_timestamp_ms: id,
            transaction_start: (id == 0).then_some(7),
        };
        let partition = |index| (("t".to_owned(), index), Ok((0..1_005).map(state).collect()));
        let Producers { rows, omitted_rows, is_known, .. } = Producers::new([0, 1].map(partition).into());
        assert_eq!((rows.len(), omitted_rows, is_known), (MAX_PRODUCERS, 5, true));
        assert_eq!(rows[0].open_transactions, [(0, 7), (1, 7)]);
        assert_eq!((rows[1].id.as_str(), rows[1].partitions.as_slice()), ("1004", [0, 1].as_slice()));
    }
}
