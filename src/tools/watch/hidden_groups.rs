//! Notices when ACLs hide groups that the poller used to see. In a listing, they look deleted.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::parts::Part;
use super::snapshot::ClusterSnapshot;
use logbus_client::shortfall::{self, Shortfall};
use logbus_client::{Cluster, ErrorKind};
use logbus_lag::Policy;
use logbus_ops::{Result, groups};

/// The pause between checks of the same groups. A broker logs each denial.
const RECHECK_PAUSE: Duration = Duration::from_secs(60);

/// The groups of the last poll, and those that have become hidden.
#[derive(Debug, Default)]
pub(super) struct HiddenGroups {
    visible: BTreeSet<String>,
    hidden: BTreeSet<String>,
    checked_at: Option<Instant>,
}

impl HiddenGroups {
    /// Applies the sorted IDs of a poll, if every broker responded. Returns whether a group that was visible is hidden.
    pub(super) async fn update(
        &mut self,
        cluster: &Cluster,
        visible: Option<&[&str]>,
        policy: &Policy,
    ) -> Result<bool> {
        let Some(visible) = visible else { return Ok(!self.hidden.is_empty()) };
        let is_gone = |id: &&String| visible.binary_search(&id.as_str()).is_err() && !policy.ignores(id);
        self.hidden.retain(|id| is_gone(&id));

        let is_due = self.checked_at.is_none_or(|at| at.elapsed() >= RECHECK_PAUSE);
        // One group that is still hidden is enough.
        let again = if is_due { self.hidden.first() } else { None };
        let suspects: Vec<String> = self.visible.iter().filter(is_gone).chain(again).cloned().collect();
        if !suspects.is_empty() {
            let mut is_confirmed = false;
            let mut is_settled = true;
            for (id, response) in groups::describe_any(cluster, &suspects).await? {
                match response.err().map(|error| error.kind()) {
                    Some(ErrorKind::Denied) => is_confirmed |= self.hidden.insert(id) || is_due,
                    Some(ErrorKind::Unreachable) => is_settled = false,
                    _ => drop(self.hidden.remove(&id)),
                }
            }
            self.checked_at = (is_confirmed || !is_settled).then(Instant::now);
        }

        if !self.visible.iter().map(String::as_str).eq(visible.iter().copied()) {
            self.visible = visible.iter().map(|id| (*id).to_owned()).collect();
        }
        Ok(!self.hidden.is_empty())
    }
}

/// Returns what a poll of the groups lacks while some have become hidden.
pub fn shortfall() -> Shortfall {
    Shortfall::new(shortfall::Part::Groups, "groups that this principal may no longer describe", "")
}

impl ClusterSnapshot {
    /// Returns whether ACLs hide groups that earlier polls saw.
    pub fn has_lost_groups(&self) -> bool {
        // Every other shortfall of the groups is the failure of a broker.
        self.seen.shortfalls_of(Part::Groups).iter().any(|shortfall| shortfall.broker.is_none())
    }
}
