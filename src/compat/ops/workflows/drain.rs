//! Plans the drain of a broker. [`apply::start`] and [`apply::finish`] run the plan, like any other reassignment.

use crate::compat::ops::reassign::{apply, gather};
use logbus_client::Cluster;
use logbus_ops::OpsError;
use logbus_ops::reassign::plan::{self, Plan, PlanError};

/// The reason that a drain cannot be planned.
#[derive(Debug, thiserror::Error)]
pub enum DrainError {
    /// A request failed, or another reassignment is in progress.
    #[error(transparent)]
    Cluster(#[from] OpsError),
    /// The broker is unknown, or its replicas cannot be placed elsewhere.
    #[error(transparent)]
    Plan(#[from] PlanError),
}

impl From<DrainError> for OpsError {
    fn from(error: DrainError) -> OpsError {
        match error {
            DrainError::Cluster(error) => error,
            DrainError::Plan(error) => error.into(),
        }
    }
}

/// Plans the reassignment of every replica on `broker`, without changing anything.
///
/// # Errors
/// See [`DrainError`].
pub async fn plan(cluster: &Cluster, broker: i32) -> Result<Plan, DrainError> {
    apply::nothing_moves(cluster).await?;
    Ok(plan::drain(&gather(cluster, None).await?, broker)?)
}
