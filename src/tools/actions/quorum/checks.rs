//! The leader's conditions for a change of the voters, checked from its reports so that a preview fails like the change.

use std::time::{Duration, Instant};

use crate::{ActionError, Result};
use logbus_client::Cluster;
use logbus_ops::cluster::Side;
use logbus_ops::quorum::{self, NewVoter, Quorum, Replica};

/// How long a replica has to contact the leader. With the default configs, it does so twice a second.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns whether the voters come from `controller.quorum.voters`, which has no directory IDs.
pub(super) fn is_static(quorum: &Quorum) -> bool {
    quorum.voters.iter().any(|voter| voter.directory_id.is_zero())
}

/// Fails for a static quorum. `change` is what cannot be done, such as `add controller 4`.
pub(super) fn check_dynamic(quorum: &Quorum, change: &str) -> Result<()> {
    if !is_static(quorum) {
        return Ok(());
    }
    Err(ActionError::failed(format!("cannot {change}: the quorum is static (kraft.version 0)"))
        .with_hint("make it dynamic with `logbus features upgrade kraft.version=1`"))
}

/// Checks that a new voter is an observer that is running and has caught up.
pub(super) async fn check_addition(cluster: &Cluster, side: Side, new: &NewVoter) -> Result<()> {
    let before = quorum::describe(cluster, side).await?;
    let id = new.id;
    check_dynamic(&before, &format!("add controller {id}"))?;
    if before.voters.iter().any(|voter| voter.id == id) {
        return Err(ActionError::failed(format!("controller {id} is already a voter"))
            .with_hint("`logbus quorum describe -o wide` shows node IDs and directory IDs"));
    }
    let is_ready = |observer: &Replica| {
        (observer.id, observer.directory_id) == (id, new.directory_id)
            && observer.log_end_offset >= before.high_watermark
            && has_fetched_since(&before, observer)
    };
    poll(cluster, side, |now| {
        if now.observers.iter().any(is_ready) {
            return Ok(());
        }
        let directory = new.directory_id;
        Err(ActionError::failed(format!("controller {id} with directory ID {directory} is not a caught-up observer"))
            .with_hint("start it, and wait until `logbus quorum describe -o wide` lists it without lag"))
    })
    .await
}

/// Checks that a majority of the voters other than `id` contacts the leader after it reported `before`.
pub(super) async fn check_majority(cluster: &Cluster, side: Side, before: &Quorum, id: i32) -> Result<()> {
    poll(cluster, side, |now| {
        let remaining: Vec<&Replica> = now.voters.iter().filter(|voter| voter.id != id).collect();
        let silent = remaining.iter().filter(|voter| voter.id != now.leader_id && !has_fetched_since(before, voter));
        let silent: Vec<String> = silent.map(|voter| voter.id.to_string()).collect();
        if silent.len() * 2 < remaining.len() {
            return Ok(());
        }
        Err(ActionError::failed(format!(
            "cannot remove controller {id}: the remaining voters would have no majority (not responding: {})",
            silent.join(", ")
        ))
        .with_hint("start or remove the voters that are not responding first"))
    })
    .await
}

/// Compares times on the leader's clock, which its own entry shows.
fn has_fetched_since(before: &Quorum, replica: &Replica) -> bool {
    replica.last_fetch > before.leader().and_then(|leader| leader.last_fetch)
}

/// Describes the quorum until `check` passes, and returns its last error after [`CONTACT_TIMEOUT`].
async fn poll(cluster: &Cluster, side: Side, check: impl Fn(&Quorum) -> Result<()>) -> Result<()> {
    let deadline = Instant::now() + CONTACT_TIMEOUT;
    loop {
        let is_last = Instant::now() >= deadline;
        let checked = check(&quorum::describe(cluster, side).await?);
        if checked.is_ok() || is_last {
            return checked;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
