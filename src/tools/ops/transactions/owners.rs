//! Looks up the coordinator's view of transactions that are open in partitions.
//!
//! A transaction that no coordinator lists is not necessarily hanging. It may have ended between two requests, its
//! coordinator may be offline, or ACLs may hide its transactional id. Aborting it would then lose data.

use std::collections::{BTreeMap, HashMap};

use super::{Described, ListFilter, Producer, describe, describe_producers, list};
use crate::{Refusal, Result};
use logbus_client::{At, Capability, Cluster, Target, Topics};
use logbus_model::acl::{Operation, Permission, ResourceType};
use logbus_model::{ErrorCode, TRANSACTIONS_TOPIC, TimestampMs};
use logbus_wire::messages::describe_acls::DescribeAclsRequest;
use logbus_wire::messages::describe_transactions::DescribeTransactionsRequest;

/// The default `transaction.max.timeout.ms`.
pub(super) const MAX_TIMEOUT_MS: i64 = 15 * 60_000;
/// An id that no ACL is expected to name. A user who may describe it has a wildcard ACL, or is a super user.
const PROBE_ID: &str = "logbus-access-probe";

/// The owner of a transaction that is open in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Owner {
    /// Its coordinator tracks it, and ends it on the producer's request or at its timeout.
    Coordinator(Described),
    /// No coordinator tracks it, so it stays open until it is aborted by hand.
    Hanging,
    /// It ended while it was looked up.
    Ended,
    /// The evidence is insufficient.
    Unknown(Refusal),
}

/// The completeness of the coordinators' lists of transactional ids.
#[derive(Clone, Debug)]
enum Listing {
    Complete,
    /// The user may describe ids in general, but an ACL on a single id can still hide it.
    Authorized,
    Incomplete(Refusal),
}

/// Returns the owner of the open transaction of `producer` in one partition.
///
/// # Errors
/// [`crate::OpsError`] when a broker does not respond or rejects a request.
pub async fn owner(cluster: &Cluster, at: &At, producer: &Producer) -> Result<Owner> {
    let open = [(at.clone(), producer.clone())];
    Ok(owners(cluster, &open, None, MAX_TIMEOUT_MS).await?.pop().unwrap_or(Owner::Ended))
}

/// Returns the owner of each open transaction, in order. `max_timeout_ms` is the longest that a producer may keep one open.
pub(super) async fn owners(
    cluster: &Cluster,
    open: &[(At, Producer)],
    broker: Option<i32>,
    max_timeout_ms: i64,
) -> Result<Vec<Owner>> {
    if open.is_empty() {
        return Ok(Vec::new());
    }
    if !cluster.supports(Capability::TransactionListing).await? {
        let why = Capability::TransactionListing.requirement();
        return Ok(open.iter().map(|(_, producer)| unknown(producer, ErrorCode::UnsupportedVersion, &why)).collect());
    }
    let producer_ids = open.iter().map(|(_, producer)| producer.producer_id).collect();
    let mut known: HashMap<i64, Described> = HashMap::new();
    for listed in list(cluster, &ListFilter { producer_ids, ..ListFilter::default() }).await?.whole()? {
        match describe(cluster, &listed.transactional_id).await {
            Ok(described) => drop(known.insert(listed.producer_id, described)),
            Err(error) if error.code() == Some(ErrorCode::TransactionalIdNotFound) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let tracked =
        |(at, producer): &(At, Producer)| known.get(&producer.producer_id).filter(|t| t.partitions.contains(at));
    let mut suspects: Vec<At> = open.iter().filter(|one| tracked(one).is_none()).map(|(at, _)| at.clone()).collect();
    suspects.dedup();
    // A coordinator forgets a partition only after its marker is written, so a transaction that is still open now was
    // not simply completed in the meantime.
    let (rechecked, listing) = if suspects.is_empty() {
        (BTreeMap::new(), Listing::Complete)
    } else {
        (describe_producers(cluster, &suspects, broker).await?, listing(cluster).await?)
    };
    let now_ms = TimestampMs::now().0;
    let owner = |one: &(At, Producer)| {
        let (at, producer) = one;
        if let Some(described) = tracked(one) {
            return Owner::Coordinator(described.clone());
        }
        let is_same =
            |p: &&Producer| p.producer_id == producer.producer_id && p.transaction_start == producer.transaction_start;
        let still_open = match rechecked.get(at) {
            Some(Ok(producers)) => producers.iter().find(is_same),
            Some(Err(refusal)) => return Owner::Unknown(refusal.clone()),
            None => return Owner::Unknown(Refusal { code: ErrorCode::UnknownServerError, message: None }),
        };
        match still_open {
            None => Owner::Ended,
            Some(p) if known.contains_key(&p.producer_id) => Owner::Hanging,
            Some(p) => unlisted(p, &listing, now_ms.saturating_sub(p.last_timestamp_ms) > max_timeout_ms),
        }
    };
    Ok(open.iter().map(owner).collect())
}

/// Classifies an open transaction whose producer no coordinator lists.
fn unlisted(producer: &Producer, listing: &Listing, is_expired: bool) -> Owner {
    let (code, why) = match listing {
        Listing::Complete => return Owner::Hanging,
        Listing::Authorized if is_expired => return Owner::Hanging,
        Listing::Authorized => (ErrorCode::InvalidTxnState, "it is recent, and an ACL may hide its transactional id"),
        Listing::Incomplete(refusal) => (refusal.code, refusal.text()),
    };
    unknown(producer, code, why)
}

fn unknown(producer: &Producer, code: ErrorCode, why: &str) -> Owner {
    let message =
        format!("cannot determine whether the open transaction of producer {} is hanging: {why}", producer.producer_id);
    Owner::Unknown(Refusal { code, message: Some(message) })
}

async fn listing(cluster: &Cluster) -> Result<Listing> {
    let incomplete = |code, why: &str| Ok(Listing::Incomplete(Refusal { code, message: Some(why.to_owned()) }));
    let metadata = cluster.metadata(Topics::Named(&[TRANSACTIONS_TOPIC.to_owned()])).await?;
    if metadata.topics.values().flat_map(|topic| &topic.partitions).any(|p| p.leader < 0) {
        return incomplete(ErrorCode::CoordinatorNotAvailable, "a partition of __transaction_state is offline");
    }
    let acls = DescribeAclsRequest {
        resource_type_filter: ResourceType::TransactionalId.code(),
        resource_name_filter: None,
        principal_filter: None,
        host_filter: None,
        operation: Operation::Describe.code(),
        permission_type: Permission::Deny.code(),
        ..Default::default()
    };
    let response = cluster.request(Target::Any, &acls).await;
    if response.is_ok_and(|response| response.error_code == ErrorCode::SecurityDisabled.code()) {
        return Ok(Listing::Complete);
    }
    if hides_transactional_ids(cluster).await? {
        let denied = ErrorCode::TransactionalIdAuthorizationFailed;
        return incomplete(denied, "this user may not describe all transactional ids");
    }
    Ok(Listing::Authorized)
}

/// Returns whether the principal lacks an ACL for all transactional IDs.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn hides_transactional_ids(cluster: &Cluster) -> Result<bool> {
    // Brokers authorize the id before they check that they coordinate it.
    let probe = DescribeTransactionsRequest { transactional_ids: vec![PROBE_ID.to_owned()] };
    let response = cluster.connection(Target::Any).await?.send(&probe).await?;
    let denied = ErrorCode::TransactionalIdAuthorizationFailed;
    Ok(response.transaction_states.iter().any(|state| state.error_code == denied.code()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_acls::DescribeAclsResponse;
    use logbus_wire::messages::describe_producers as producers;
    use logbus_wire::messages::describe_transactions as transactions;
    use logbus_wire::messages::list_transactions::ListTransactionsResponse;

    /// A cluster in which no coordinator lists producer 7, whose transaction was open at offset 3.
    #[derive(Clone, Copy)]
    struct Scenario {
        open_at: i64,
        age_ms: i64,
        coordinator: i32,
        acls: ErrorCode,
        probe: ErrorCode,
    }

    const HANGING: Scenario = Scenario {
        open_at: 3,
        age_ms: 677,
        coordinator: scripted::NODE,
        acls: ErrorCode::SecurityDisabled,
        probe: ErrorCode::TransactionalIdNotFound,
    };

    async fn owner_in(scene: Scenario) -> Owner {
        let last_timestamp = TimestampMs::now().0 - scene.age_ms;
        let topics =
            [scripted::topic("t", &[scripted::NODE]), scripted::topic(TRANSACTIONS_TOPIC, &[scene.coordinator])];
        let cluster = scripted::cluster(move |request| match request.key {
            ApiKey::Metadata => request.metadata(&topics),
            ApiKey::ListTransactions => request.answer(&ListTransactionsResponse::default()),
            ApiKey::DescribeAcls => {
                request.answer(&DescribeAclsResponse { error_code: scene.acls.code(), ..Default::default() })
            }
            ApiKey::DescribeTransactions => {
                let mut response = transactions::DescribeTransactionsResponse::default();
                response.transaction_states.resize_with(1, Default::default);
                response.transaction_states[0].error_code = scene.probe.code();
                request.answer(&response)
            }
            ApiKey::DescribeProducers => {
                let mut response = producers::DescribeProducersResponse::default();
                response.topics.resize_with(1, Default::default);
                response.topics[0].name = "t".into();
                response.topics[0].partitions.resize_with(1, Default::default);
                let active = &mut response.topics[0].partitions[0].active_producers;
                active.resize_with(1, Default::default);
                (active[0].producer_id, active[0].last_timestamp) = (7, last_timestamp);
                active[0].current_txn_start_offset = scene.open_at;
                request.answer(&response)
            }
            _ => None,
        });
        let producer = Producer {
            producer_id: 7,
            producer_epoch: 0,
            coordinator_epoch: 0,
            last_sequence: 0,
            last_timestamp_ms: last_timestamp,
            transaction_start: Some(3),
        };
        owner(&cluster.await, &("t".into(), 0), &producer).await.unwrap()
    }

    #[tokio::test]
    async fn a_transaction_that_ends_during_the_lookup_does_not_hang() {
        assert_eq!(owner_in(HANGING).await, Owner::Hanging);
        assert_eq!(owner_in(Scenario { open_at: -1, ..HANGING }).await, Owner::Ended);
        assert_eq!(owner_in(Scenario { open_at: 9, ..HANGING }).await, Owner::Ended, "the next one has begun");
    }

    #[tokio::test]
    async fn a_transaction_whose_coordinator_may_be_offline_is_unknown() {
        assert!(matches!(owner_in(Scenario { coordinator: -1, ..HANGING }).await, Owner::Unknown(_)));
    }

    #[tokio::test]
    async fn a_transaction_that_acls_may_hide_is_unknown() {
        let secured = Scenario { acls: ErrorCode::None, ..HANGING };
        assert!(matches!(owner_in(secured).await, Owner::Unknown(_)));
        let old = Scenario { age_ms: 2 * MAX_TIMEOUT_MS, ..secured };
        assert_eq!(owner_in(old).await, Owner::Hanging);
        let denied = Scenario { probe: ErrorCode::TransactionalIdAuthorizationFailed, ..old };
        assert!(matches!(owner_in(denied).await, Owner::Unknown(_)));
    }
}
