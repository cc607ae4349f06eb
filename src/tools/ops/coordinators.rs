//! Finds the coordinators of a broker that have not loaded all their partitions.
//!
//! A coordinator refuses to list its groups or transactions while a partition is loading. One of logbus also refuses if
//! a load has failed, whereas Kafka's then only logs the error.

use std::fmt;

use logbus_client::{Capability, ClientError, Cluster, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::list_groups::ListGroupsRequest;
use logbus_wire::messages::list_transactions::ListTransactionsRequest;

/// A state that next to no group or transaction is in, which keeps the responses small.
const DEAD: &str = "Dead";

/// A coordinator that refused a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unready {
    /// `group`, `share` or `transaction`.
    coordinator: &'static str,
    pub(crate) error: ErrorCode,
}

impl fmt::Display for Unready {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "its {} coordinator ", self.coordinator)?;
        match self.error {
            ErrorCode::CoordinatorLoadInProgress => f.write_str("is still loading"),
            ErrorCode::CoordinatorNotAvailable => f.write_str("is not available (the broker's log has the cause)"),
            other => write!(f, "responds with {}", other.name()),
        }
    }
}

/// Returns the coordinators of a broker that are not ready.
pub(crate) async fn unready(cluster: &Cluster, broker: i32) -> Result<Vec<Unready>, ClientError> {
    let target = Target::Broker(broker);
    let dead = || vec![DEAD.to_owned()];
    let connection = cluster.connection(target).await?;
    let groups = ListGroupsRequest { states_filter: dead(), types_filter: Vec::new() };
    let share_groups = ListGroupsRequest { types_filter: vec!["share".to_owned()], ..groups.clone() };
    let transactions = ListTransactionsRequest { state_filters: dead(), ..Default::default() };

    let (group, share, transaction) = tokio::try_join!(
        async { cluster.request(target, &groups).await.map(|response| response.error_code) },
        async {
            if !connection.versions().supports(Capability::GroupTypes) {
                return Ok(0);
            }
            cluster.request(target, &share_groups).await.map(|response| response.error_code)
        },
        async {
            if !connection.versions().supports(Capability::TransactionListing) {
                return Ok(0);
            }
            cluster.request(target, &transactions).await.map(|response| response.error_code)
        }
    )?;

    // The group coordinator lists the share groups too, so its own error says nothing about the share coordinator.
    let share = if group == 0 { share } else { 0 };
    let codes = [("group", group), ("share", share), ("transaction", transaction)];
    let refused = codes.into_iter().filter(|(_, code)| *code != 0);
    Ok(refused.map(|(coordinator, code)| Unready { coordinator, error: ErrorCode::from_code(code) }).collect())
}
