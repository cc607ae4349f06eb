//! Checks a controller listener, which serves no topics or groups.

use super::{Checkup, Health, Step, reach};
use crate::cluster::Side;
use crate::{OpsError, quorum};
use logbus_client::{Cluster, ErrorKind};

/// Reports the kind of listener, and whether the quorum has a leader.
pub(super) async fn check(cluster: &Cluster, checkup: &Checkup) -> [Step; 2] {
    let health = if checkup.topic.is_some() || checkup.group.is_some() { Health::Failed } else { Health::Warning };
    let addresses = cluster.config().bootstrap.join(",");
    let listener = Step::new("listener", &addresses, health, "this is a controller listener")
        .with_hint("producers and consumers need the address of a broker");
    [listener, check_leader(cluster).await]
}

async fn check_leader(cluster: &Cluster) -> Step {
    let step = |health, detail: String| Step::new("controller", "the cluster", health, detail);
    let cause = match quorum::describe(cluster, Side::Controllers).await {
        Ok(quorum) if quorum.leader_id >= 0 => return step(Health::Ok, format!("{} is active", quorum.leader_id)),
        Ok(_) => "there is no active controller".to_owned(),
        Err(OpsError::Client(error)) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Unsupported) => {
            return Step::failed("controller", "the cluster", &error);
        }
        Err(error) => error.to_string(),
    };
    let failed = step(Health::Failed, cause).with_hint("a majority of the controllers must be running");
    reach::detect_required_sasl(cluster.config()).await.unwrap_or(failed)
}
