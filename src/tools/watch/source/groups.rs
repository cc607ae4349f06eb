//! The parts of a [`ClusterSource`] that are about groups, and what one of their polls keeps for the next.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;

use super::{ClusterSource, Shared};
use crate::caveat::Caveat;
use crate::group_details::{GroupDetails, InfluencePoller};
use crate::group_listing::GroupListing;
use crate::hidden_groups::{self, HiddenGroups};
use crate::parts::Groups;
use crate::positions::{Budget, Positions};
use crate::uncommitted::UncommittedGroups;
use crate::waiting::{WaitingByGroup, WaitingPoller};
use logbus_client::Cluster;
use logbus_client::shortfall::Partial;
use logbus_findings::declarations::{Listing, PolicyConfig, PolicyPoller};
use logbus_lag::Policy;
use logbus_ops::Result;
use logbus_ops::groups::DescribedGroup;

#[derive(Default)]
pub(super) struct GroupPollers {
    selection: Selection,
    positions: Shared<Positions>,
    waiting: tokio::sync::Mutex<WaitingPoller>,
    influences: tokio::sync::Mutex<InfluencePoller>,
    details: Mutex<GroupDetails>,
    listing: GroupListing,
    hidden: tokio::sync::Mutex<HiddenGroups>,
    uncommitted: Mutex<UncommittedGroups>,
    /// The epochs of the groups that were empty at the last poll.
    empty_epochs: Mutex<HashMap<String, i32>>,
    policy_poller: tokio::sync::Mutex<PolicyPoller>,
    /// The result of its last poll.
    lag_policy: Mutex<Policy>,
}

/// The groups that a sample covers.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// Their names, or `None` for all.
    pub(crate) groups: Option<Vec<String>>,
    /// Unless this is empty, they read one of these topics.
    pub(crate) topics: Vec<String>,
}

impl GroupPollers {
    pub(super) fn lag_policy(&self) -> Policy {
        self.lag_policy.lock().clone()
    }

    pub(super) fn details(&self) -> GroupDetails {
        self.details.lock().clone()
    }

    /// Returns the groups whose member joined and left between two polls. That member counts at the second poll, because a
    /// crash loop in the consumer protocol is too quick for any poll to see.
    fn visited(&self, groups: &[DescribedGroup]) -> BTreeSet<String> {
        let empty = groups.iter().filter(|group| group.members.is_empty());
        let epochs = empty.filter_map(|group| Some((group.group.clone(), group.group_epoch?)));

        let mut known = self.empty_epochs.lock();
        let before = std::mem::replace(&mut *known, epochs.collect());
        before.into_iter().filter(|(id, epoch)| known.get(id) > Some(epoch)).map(|(id, _)| id).collect()
    }
}

impl ClusterSource {
    /// Sets what the profile or the daemon's file says about groups.
    #[must_use]
    pub fn with_lag_policy(mut self, config: PolicyConfig) -> ClusterSource {
        self.groups.policy_poller = PolicyPoller::new(config).into();
        self
    }

    /// Limits [`crate::lag::sample`] to these groups.
    #[must_use]
    pub fn with_groups(mut self, names: Vec<String>) -> ClusterSource {
        self.groups.selection.groups = Some(names);
        self
    }

    /// Limits [`crate::lag::sample`] to the groups that read one of these topics, unless there is none.
    #[must_use]
    pub fn with_topics(mut self, topics: Vec<String>) -> ClusterSource {
        self.groups.selection.topics = topics;
        self
    }

    /// Returns the client and the groups for a sample.
    pub(crate) fn selection(&self) -> (&Cluster, &Selection) {
        (self.cluster(), &self.groups.selection)
    }

    /// Reads the groups' declarations now, even if their topic is newer than the last poll of the partitions.
    pub async fn reload_lag_policy(&self) {
        self.poll_lag_policy(Listing::Unknown).await;
    }

    async fn poll_lag_policy(&self, listing: Listing) {
        let mut poller = self.groups.policy_poller.lock().await;
        let policy = poller.poll(self.cluster(), listing).await;
        *self.groups.lag_policy.lock() = policy;
    }

    /// Polls the groups' declarations, and returns the policy.
    pub(crate) async fn read_lag_policy(&self) -> Policy {
        self.poll_lag_policy(if self.metadata.last().is_some() { Listing::Cached } else { Listing::Unknown }).await;
        self.groups.lag_policy()
    }

    pub(super) async fn groups(&self) -> Result<Partial<Groups>> {
        let (groups, _) = tokio::join!(Box::pin(self.poll_groups()), self.read_lag_policy());
        groups.inspect_err(|_| self.groups.positions.fail())
    }

    async fn poll_groups(&self) -> Result<Partial<Groups>> {
        let pollers = &self.groups;
        let mut positions = Positions::of_all(self.cluster(), &pollers.listing, Budget::Memory).await?;
        for (group, rows) in positions.groups.iter().zip(&mut positions.offsets) {
            let former_topics = pollers.uncommitted.lock().update(&group.group, rows);
            if !former_topics.is_empty() && !group.is_share() {
                *rows = group.uncommitted_offsets(self.cluster(), &former_topics).await?;
            }
        }

        let (mut part, mut shortfalls) = positions.to_part().into_parts();
        let visited = pollers.visited(&positions.groups);
        for group in part.groups.iter_mut().filter(|group| visited.contains(&group.id)) {
            group.members = 1;
        }

        part.caveats = self.with_partial_view(Caveat::all_of(self.cluster()).await?, &positions);
        pollers.details.lock().set_members(&positions.groups);
        pollers.positions.set(Arc::new(positions));
        let ids: Vec<&str> = part.groups.iter().map(|group| group.id.as_str()).collect();
        pollers.uncommitted.lock().retain(|id| ids.binary_search(&id).is_ok());

        // While a broker does not respond, its groups are missing for that reason, and describing them would wait.
        let visible = shortfalls.is_empty().then_some(ids.as_slice());
        let policy = pollers.lag_policy();
        if pollers.hidden.lock().await.update(self.cluster(), visible, &policy).await? {
            shortfalls.push(hidden_groups::shortfall());
        }
        Ok(Partial::new(part, shortfalls))
    }

    /// Adds the caveat for groups or configs that may not be described.
    pub(crate) fn with_partial_view(&self, mut caveats: Vec<Caveat>, positions: &Positions) -> Vec<Caveat> {
        if positions.has_denied() || self.min_isr.lock().known.values().any(|min_isr| *min_isr == 0) {
            caveats.push(Caveat::PartialView);
        }
        caveats
    }

    /// Returns `None` if no poll of the groups has succeeded.
    pub(super) async fn waiting(&self) -> Option<WaitingByGroup> {
        let pollers = &self.groups;
        let known = pollers.positions.get().await?;
        // The first poll of the declarations may still be running.
        drop(pollers.policy_poller.lock().await);
        let policy = pollers.lag_policy();

        let mut poller = pollers.waiting.lock().await;
        let waiting = poller.poll(self.cluster(), &known.polled(), &policy).await;
        pollers.uncommitted.lock().extend(poller.take_found_topics());

        // The requests would wait for the brokers that do not respond.
        if self.unreachable_nodes.lock().silent.is_empty() {
            let mut poller = pollers.influences.lock().await;
            if let Some(fetched) = poller.poll(self.cluster(), &known.groups, &known.offsets, &waiting, &policy).await {
                pollers.details.lock().set_influences(fetched);
            }
        }
        Some(waiting)
    }
}
