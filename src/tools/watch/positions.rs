//! Polls [`crate::parts::Part::Groups`]: the members of each group, and its offsets.

use std::collections::HashSet;
use std::time::Duration;

use super::group_listing::GroupListing;
use super::parts::{Groups, missing_from_broker};
use super::poller::now_ms;
use super::samples::{GroupOffset, GroupSample, Since};
use logbus_client::shortfall::{Partial, Shortfall};
use logbus_client::{Cluster, ErrorKind, Topics};
use logbus_model::SortRows as _;
use logbus_ops::batching::{PARTITIONS_PER_GROUP, batches};
use logbus_ops::groups::{self, DescribedGroup, GroupOffsets, ListedGroup, PartitionLag};
use logbus_ops::{OpsError, Result, lag};

/// Up to this many groups are described at every poll of a sample, and have their history read even if they keep up.
pub(crate) const FEW_GROUPS: usize = 10;
/// The time for describing them again.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(1);

/// A group, and its rows sorted by topic and partition.
pub(crate) type Polled<'a> = (&'a DescribedGroup, &'a [PartitionLag]);

/// What a poll economizes on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Budget {
    /// A lasting poller handles a large cluster in batches.
    #[default]
    Memory,
    /// A single run sends everything at once.
    RoundTrips,
}

/// The groups of one poll.
#[derive(Debug, Default)]
pub(crate) struct Positions {
    /// The time of the offsets.
    pub(crate) at: i64,
    pub(crate) groups: Vec<DescribedGroup>,
    /// The rows of each group.
    pub(crate) offsets: Vec<Vec<PartitionLag>>,
    /// The groups of which only the name is known.
    pub(crate) failed: Vec<GroupSample>,
    /// The errors of those groups and of the ones that may not be described.
    pub(crate) unreadable: Vec<Shortfall>,
    /// The brokers that did not list their groups.
    pub(crate) unlisted: Vec<Shortfall>,
    /// The other brokers.
    told_by: Vec<i32>,
}

impl Positions {
    /// Polls all groups that consume.
    pub(crate) async fn of_all(cluster: &Cluster, listing: &GroupListing, budget: Budget) -> Result<Positions> {
        let metadata = match budget {
            Budget::Memory => cluster.metadata(Topics::None).await?,
            Budget::RoundTrips => cluster.recent_metadata(&[]).await?,
        };
        let (mut listed, unlisted) = listing.list(cluster).await?.into_parts();
        let told_by = metadata.brokers.into_keys().filter(|id| unlisted.iter().all(|each| each.broker != Some(*id)));
        let mut positions = Positions { at: now_ms(), told_by: told_by.collect(), unlisted, ..Positions::default() };
        if budget == Budget::RoundTrips {
            positions.unreadable.extend(lag::missing_coordinators(cluster).await?);
        }

        // Connect workers and schema registries also form groups, but consume nothing.
        listed.retain(|group| matches!(group.protocol_type.as_str(), "consumer" | "share" | "streams" | ""));
        let partitions = if budget == Budget::Memory { listed.len() * PARTITIONS_PER_GROUP } else { 0 };
        for batch in batches(&listed, partitions) {
            positions.add(groups::describe_with_offsets(cluster, batch).await?);
        }

        positions.update_listing(listing, &listed);
        Ok(positions)
    }

    /// Polls the groups with these names.
    pub(crate) async fn of_named(cluster: &Cluster, names: &[String]) -> Result<Positions> {
        let mut positions = Positions::default();
        if !names.is_empty() {
            positions.add(groups::describe_named_with_offsets(cluster, names).await?);
        }
        Ok(Positions { at: now_ms(), ..positions })
    }

    fn add(&mut self, GroupOffsets { described, offsets, failed }: GroupOffsets) {
        for (name, error) in failed {
            match error.kind() {
                // Other people's groups are part of what a partial view leaves out.
                ErrorKind::Denied => self.unreadable.push(groups::unreadable(&name, error)),
                _ => self.fail(name, error.into()),
            }
        }

        for (group, rows) in described.into_iter().zip(offsets) {
            match rows {
                Ok(rows) => self.push(group, rows),
                Err(error) => self.fail(group.group, error),
            }
        }
    }

    pub(crate) fn push(&mut self, group: DescribedGroup, rows: Vec<PartitionLag>) {
        self.groups.push(group);
        self.offsets.push(rows);
    }

    fn fail(&mut self, id: String, error: OpsError) {
        let untold = Some(Since { why: error.to_string(), ..Since::default() });
        self.unreadable.push(groups::unreadable(&id, error));
        self.failed.push(GroupSample { id, untold, ..GroupSample::default() });
    }

    /// Gives the failed groups their coordinators, and tells the listing what has changed since it was fetched.
    fn update_listing(&mut self, listing: &GroupListing, listed: &[ListedGroup]) {
        let described = HashSet::<&str>::from_iter(self.groups.iter().map(|group| &*group.group));
        // A denied group costs no request, and may become visible.
        if !self.has_denied() {
            listing.retain(|group| described.contains(group));
        }

        for group in &mut self.failed {
            group.coordinator = listed.iter().find(|each| each.group == group.id).map(|each| each.coordinator);
            listing.invalidate();
        }
    }

    /// Polls the offsets of the same groups again.
    pub(crate) async fn refresh(&mut self, cluster: &Cluster) -> Result<()> {
        if self.groups.len() <= FEW_GROUPS {
            // If this fails, the last description stays. Fetching the offsets reports a lost coordinator.
            let names = Vec::from_iter(self.groups.iter().map(|group| group.group.clone()));
            if let Ok(Ok(responses)) =
                tokio::time::timeout(DESCRIBE_TIMEOUT, groups::describe_any(cluster, &names)).await
            {
                for (group, (_, latest)) in self.groups.iter_mut().zip(responses) {
                    latest.into_iter().for_each(|latest| *group = latest);
                }
            }
        }

        self.at = now_ms();
        let results = groups::offsets_of(cluster, &self.groups).await?;
        for ((group, before), result) in self.take().zip(results) {
            match result {
                // A group without commits has no rows while it rebalances.
                Ok(rows) if rows.is_empty() && before.iter().all(|row| row.committed.is_none()) => {
                    self.push(group, before);
                }
                Ok(rows) => self.push(group, rows),
                Err(error) => self.fail(group.group, error),
            }
        }
        Ok(())
    }

    /// Moves the groups that `is_wanted` accepts to a poll of their own.
    pub(crate) fn split_off(&mut self, is_wanted: impl Fn(Polled<'_>) -> bool) -> Positions {
        let mut wanted = Positions { at: self.at, ..Positions::default() };
        for (group, rows) in self.take() {
            let side = if is_wanted((&group, &rows)) { &mut wanted } else { &mut *self };
            side.push(group, rows);
        }
        wanted
    }

    /// Takes back the result of [`Positions::split_off`].
    pub(crate) fn append(&mut self, mut other: Positions) {
        self.groups.append(&mut other.groups);
        self.offsets.append(&mut other.offsets);
        self.failed.append(&mut other.failed);
        self.unreadable.append(&mut other.unreadable);
    }

    fn take(&mut self) -> impl Iterator<Item = (DescribedGroup, Vec<PartitionLag>)> + use<> {
        std::mem::take(&mut self.groups).into_iter().zip(std::mem::take(&mut self.offsets))
    }

    pub(crate) fn polled(&self) -> Vec<Polled<'_>> {
        self.groups.iter().zip(self.offsets.iter().map(Vec::as_slice)).collect()
    }

    /// Returns the groups that could not be listed or read.
    pub(crate) fn shortfalls(&self) -> Vec<Shortfall> {
        self.unlisted.iter().chain(&self.unreadable).cloned().collect()
    }

    pub(crate) fn has_denied(&self) -> bool {
        self.unreadable.iter().any(|shortfall| shortfall.kind() == ErrorKind::Denied)
    }

    /// Returns the poll as a snapshot takes it, without caveats.
    pub(crate) fn to_part(&self) -> Partial<Groups> {
        let mut samples = Vec::from_iter(self.polled().into_iter().map(sample).chain(self.failed.iter().cloned()));
        samples.sort_rows_by(|a, b| a.id.cmp(&b.id));

        let shortfalls = self.unlisted.iter().map(|each| missing_from_broker("groups", each.clone())).collect();
        Partial::new(Groups { groups: samples, told_by: self.told_by.clone(), caveats: Vec::new() }, shortfalls)
    }
}

/// Converts a group, without its evidence.
pub(crate) fn sample((group, rows): Polled<'_>) -> GroupSample {
    let offset = |p: &PartitionLag| GroupOffset {
        topic: p.topic.clone(),
        partition: p.partition,
        committed: p.committed,
        start: p.start,
        end: p.end,
        lag: p.lag.and_then(|lag| u64::try_from(lag).ok()),
        waiting: None,
        member: p.member,
        client_id: p.member.and_then(|i| group.members.get(i)).map(|m| m.client_id.clone()),
        untold: p.reason(),
    };

    GroupSample {
        id: group.group.clone(),
        state: group.state.clone(),
        kind: group.kind.to_lowercase(),
        coordinator: Some(group.coordinator),
        members: group.members.len(),
        offsets: rows.iter().map(offset).collect(),
        untold: None,
    }
}
