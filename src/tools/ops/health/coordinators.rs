//! The check that the coordinators of each broker are available.

use super::{Check, CheckId, Level, Unit};
use crate::coordinators::{Unready, unready};
use logbus_client::Cluster;
use logbus_model::{ErrorCode, SortRows as _};
use logbus_tasks::JoinSet;

/// Returns a failed health check if a coordinator of these brokers is not available. Other checks report the brokers
/// that do not respond.
pub(super) async fn check(cluster: &Cluster, brokers: impl Iterator<Item = i32>) -> Option<Check> {
    let mut requests = JoinSet::new();
    for broker in brokers {
        let cluster = cluster.clone();
        requests.spawn(async move { (broker, unready(&cluster, broker).await.unwrap_or_default()) });
    }
    let responses = requests.join_all().await.into_iter();
    let mut failed: Vec<(i32, Unready)> =
        responses.flat_map(|(broker, found)| found.into_iter().map(move |unready| (broker, unready))).collect();
    failed.retain(|(_, unready)| unready.error == ErrorCode::CoordinatorNotAvailable);
    failed.sort_rows_by_key(|(broker, _)| *broker);
    let (broker, first) = failed.first()?;
    let more = if failed.len() > 1 { format!(", and {} more", failed.len() - 1) } else { String::new() };
    Some(Check {
        check: CheckId::Coordinators.title(),
        level: Level::Fail,
        value: Some(failed.len() as f64),
        limit: 0.0,
        unit: Unit::Count,
        detail: format!("broker {broker}: {first}{more}"),
        next: None,
    })
}
