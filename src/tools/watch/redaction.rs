//! The part of a poll that a caller's grants show.
//!
//! A caller's snapshot is fed only with this. Its events, findings and totals are therefore computed from visible data,
//! and no text has to be searched for hidden names.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::caveat::Caveat;
use super::connect::{ConnectState, ConnectorsResult};
use super::inventory::Inventory;
use super::parts::{Groups, Part, PartData, Poll, Sizes};
use super::samples::{GroupSample, Snapshot, TopicSample, Waiting};
use super::snapshot::ClusterSnapshot;
use logbus_grants::{Grants, Resource};
use logbus_model::CollectRows;
use logbus_ops::reassign::progress::Progress;
use logbus_ops::tiering::Tiers;

/// Data of which a caller may see only a part.
pub trait Redact {
    /// Returns the part that the grants show.
    #[must_use]
    fn visible_to(&self, grants: &Grants) -> Self;
}

impl Redact for ClusterSnapshot {
    /// Returns the state from which a caller's snapshot starts. It has no events, because they are text.
    fn visible_to(&self, grants: &Grants) -> ClusterSnapshot {
        let all = &self.snapshot;
        let snapshot = Snapshot {
            cluster_id: all.cluster_id.clone(),
            controller: all.controller,
            leaderless: all.leaderless.clone(),
            brokers: all.brokers.clone(),
            topics: topics(&all.topics, grants),
            groups: groups(&all.groups, grants),
            moves: all.moves.as_ref().map(|moves| moves.visible_to(grants)),
            quorum: all.quorum.clone(),
            transactions: None,
        };
        let seen = self.seen.redacted();
        let history = self.history.visible_to(grants);
        let now = self.now;
        let interval = self.interval;
        let mut visible = ClusterSnapshot { snapshot, seen, history, now, interval, ..ClusterSnapshot::default() };
        visible.set_connectors(Connect(self.history.connect.clone()).visible_to(grants).0);
        if let Some(inventory) = &self.history.inventory {
            visible.take_inventory(inventory.visible_to(grants), now);
        }
        visible.set_thresholds(self.thresholds());
        visible.inherit_starts(self);
        visible
    }
}

impl<T: Redact> Redact for Option<T> {
    fn visible_to(&self, grants: &Grants) -> Option<T> {
        self.as_ref().map(|data| data.visible_to(grants))
    }
}

impl Redact for Poll {
    fn visible_to(&self, grants: &Grants) -> Poll {
        let answer = match &self.answer {
            Ok(data) => part(data, grants),
            Err(why) => Err(failure(self.part, why)),
        };

        // Those of the transactions can name one.
        let shortfalls = if answer.is_ok() { self.shortfalls.clone() } else { Vec::new() };
        let lag_policy = Redact::visible_to(&self.lag_policy, grants);
        Poll { answer, shortfalls, lag_policy, group_details: self.group_details.visible_to(grants), ..*self }
    }
}

impl Redact for logbus_lag::Policy {
    fn visible_to(&self, grants: &Grants) -> logbus_lag::Policy {
        logbus_lag::Policy::visible_to(self, grants)
    }
}

/// Returns the reason for a failed poll, unless it may name a topic or a group.
pub(crate) fn failure(part: Part, why: &str) -> String {
    let is_about_nodes = matches!(part, Part::Brokers | Part::Quorum);
    if is_about_nodes { why } else { "the poll failed; a user who sees the whole cluster gets the reason" }.to_owned()
}

fn part(data: &PartData, grants: &Grants) -> Result<PartData, String> {
    Ok(match data {
        PartData::Brokers(_) | PartData::Quorum(_) => data.clone(),
        PartData::Partitions(all) => PartData::Partitions(topics(all, grants)),
        PartData::Ends(ends) => PartData::Ends(of_topics(ends, grants)),
        PartData::Settings(min_isr) => PartData::Settings(of_topics(min_isr, grants)),
        PartData::Moves(moves) => PartData::Moves(moves.visible_to(grants)),
        PartData::Groups(all) => PartData::Groups(Groups {
            groups: groups(&all.groups, grants),
            told_by: all.told_by.clone(),
            caveats: [&all.caveats[..], &[Caveat::PartialView]].concat(),
        }),
        PartData::Waiting(all) => {
            let visible = all.iter().filter(|(id, _)| grants.show(Resource::Group(id)));
            let mut all: HashMap<_, _> = visible.map(|(id, topics)| (id.clone(), of_topics(topics, grants))).collect();
            all.values_mut().flat_map(HashMap::values_mut).flat_map(HashMap::values_mut).for_each(hide_transaction);
            PartData::Waiting(all)
        }
        PartData::Sizes(all) => PartData::Sizes(Sizes {
            replicas: of_topics(&all.replicas, grants),
            starts: of_topics(&all.starts, grants),
            disks: all.disks.clone(),
        }),
        PartData::Transactions(_) => return Err("your grants do not cover the whole cluster".to_owned()),
    })
}

pub(crate) fn of_topics<T: Clone>(by_topic: &HashMap<String, T>, grants: &Grants) -> HashMap<String, T> {
    let visible = by_topic.iter().filter(|(topic, _)| grants.show(Resource::Topic(topic)));
    visible.map(|(topic, value)| (topic.clone(), value.clone())).collect()
}

fn topics(all: &[TopicSample], grants: &Grants) -> Vec<TopicSample> {
    all.iter().filter(|topic| grants.show(Resource::Topic(&topic.name))).cloned().collect()
}

fn groups(all: &[GroupSample], grants: &Grants) -> Vec<GroupSample> {
    let mut groups: Vec<_> = all.iter().filter(|group| grants.show(Resource::Group(&group.id))).cloned().collect();
    groups.iter_mut().for_each(|group| group.offsets.retain(|offset| grants.show(Resource::Topic(&offset.topic))));
    let offsets = groups.iter_mut().flat_map(|group| &mut group.offsets);
    offsets.filter_map(|offset| offset.waiting.as_mut()).for_each(hide_transaction);
    groups
}

/// Transactional IDs belong to the whole cluster.
fn hide_transaction(waiting: &mut Waiting) {
    if let Some(whose) = waiting.held_by.as_mut().filter(|whose| whose.starts_with("transaction ")) {
        "an open transaction".clone_into(whose);
    }
}

impl Redact for Progress {
    fn visible_to(&self, grants: &Grants) -> Progress {
        let visible = self.partitions.iter().filter(|partition| grants.show(Resource::Topic(&partition.topic)));
        Progress { partitions: visible.cloned().collect() }
    }
}

impl Redact for Inventory {
    fn visible_to(&self, grants: &Grants) -> Inventory {
        let shows = |topic: &str| grants.show(Resource::Topic(topic));
        let topics = self.topics.iter().filter(|(name, _)| shows(name));
        let mut absent = self.absent.clone();
        absent.retain(|name, _| shows(name));
        let mut filling_disks = self.filling_disks.clone();
        filling_disks.iter_mut().for_each(|disk| drop(disk.forecast.topic.take_if(|name| !shows(name))));
        let topics = Arc::new(topics.map(|(name, configs)| (Arc::clone(name), configs.clone())).collect());
        let tiers = self.tiers.as_ref().map(|all| {
            let visible = all.topics.iter().filter(|(name, _)| shows(name));
            let topics = visible.map(|(name, partitions)| (name.clone(), partitions.clone())).collect();
            Arc::new(Tiers { topics, is_incomplete: all.is_incomplete })
        });
        let mut notices = self.notices.clone();
        if let Some(notices) = &mut notices {
            Arc::make_mut(notices).received.retain(|notice| !notice.topic.is_empty() && shows(&notice.topic));
        }
        Inventory { topics, absent, filling_disks, tiers, notices, ..Inventory::default() }
    }
}

/// The result of a poll of a Connect cluster, which has a name if there are several.
pub struct Connectors<'a>(pub Option<(Option<&'a str>, ConnectorsResult)>);

impl Redact for Connectors<'_> {
    fn visible_to(&self, grants: &Grants) -> Self {
        let mut polled = self.0.as_ref().filter(|(cluster, _)| grants.show_connect_cluster(*cluster)).cloned();
        if let Some((cluster, Ok(all))) = &mut polled {
            all.retain(|each| grants.show(Resource::Connector(*cluster, &each.name)));
        }
        Connectors(polled)
    }
}

/// The state of Kafka Connect, if the cluster has it.
pub struct Connect(pub Option<ConnectState>);

impl Redact for Connect {
    fn visible_to(&self, grants: &Grants) -> Connect {
        let is_shown = |state: &ConnectState| state.by_cluster().any(|(name, _)| grants.show_connect_cluster(name));
        let mut state = self.0.clone().filter(is_shown);
        state.iter_mut().for_each(|state| state.retain_visible(None, grants));
        Connect(state)
    }
}

/// What an earlier run has learned about each group.
pub struct SavedGroups(pub BTreeMap<String, logbus_lag::SavedGroup>);

impl Redact for SavedGroups {
    fn visible_to(&self, grants: &Grants) -> SavedGroups {
        let visible = self.0.iter().filter(|(id, _)| grants.show(Resource::Group(id)));
        SavedGroups(visible.map(|(id, saved)| (id.clone(), saved.clone())).to_map())
    }
}
