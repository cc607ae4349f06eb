//! The throttle of a running reassignment. Kafka counts a throttled partition's live traffic against the rate, so each
//! broker gets that traffic on top of its allowance for copying. A busy partition would otherwise never catch up.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;

use crate::{Job, Pace, Throttle};
use logbus_client::{At, Cluster, ErrorKind, Topics};
use logbus_model::CollectRows;
use logbus_ops::Result;
use logbus_ops::configs::{self, Change, Resource};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::throttle::{self, FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS, Route};
use logbus_planner::{Move, Snapshot, Status};

/// Returns the sources and destinations of the moves that copy.
fn routes<'a>(moves: impl IntoIterator<Item = &'a Move>) -> BTreeMap<At, Route> {
    let route = |m: &Move| Route { sources: m.from.iter().copied().to_set(), destinations: m.adding().to_set() };
    moves.into_iter().map(|m| (m.at(), route(m))).filter(|(_, route)| !route.destinations.is_empty()).to_map()
}

/// Returns the throttles that a job will replace.
pub async fn read_prior_throttles(cluster: &Cluster, job: &Job) -> Result<PriorThrottles> {
    let routes = routes(job.changes());
    let live = cluster.metadata(Topics::None).await?.brokers;
    let brokers = throttle::brokers(&routes).into_iter().filter(|id| live.contains_key(id)).collect();
    let existing = cluster.metadata(Topics::Named(&job.topics())).await?.topics;
    let topics =
        routes.keys().map(|(topic, _)| topic).filter(|name| existing.get(*name).is_some_and(|t| t.error.is_ok()));
    PriorThrottles::read(cluster, &brokers, topics.collect()).await
}

/// Checks that the cluster would accept a throttle, without setting one.
pub async fn validate_throttle(cluster: &Cluster, prior: &PriorThrottles) -> Result<()> {
    let broker = prior.brokers.keys().next().map(|id| (Resource::broker(Some(*id)), LEADER_RATE, "1"));
    let topic = prior.topics.keys().next().map(|name| (Resource::topic(name), LEADER_REPLICAS, "*"));
    for (resource, name, value) in Vec::from_iter(broker.into_iter().chain(topic)) {
        match configs::alter(cluster, &resource, &[(name.to_owned(), Change::Set(value.to_owned()))], true).await {
            // The broker has gone down, or the topic was deleted.
            Err(error) if matches!(error.kind(), ErrorKind::Unreachable | ErrorKind::Absent) => {}
            result => result?,
        }
    }
    Ok(())
}

/// Returns whether any of the brokers has a throttle rate of its own. This is cheaper than reading all throttles.
pub async fn has_throttle_rates(cluster: &Cluster, brokers: &[i32]) -> Result<bool> {
    let read = |&id: &i32| async move { PriorThrottles::read(cluster, &[id].into(), Default::default()).await };
    let found = try_join_all(Vec::from_iter(brokers.iter().map(read))).await?;
    Ok(found.iter().flat_map(|prior| prior.brokers.values()).any(|rates| !rates.is_empty()))
}

/// A plan's throttle, and the configs that this process has set for it, so that only changes are sent.
pub(crate) struct Throttles {
    pub throttle: Throttle,
    set: Configs,
}

/// The configs of a throttle.
#[derive(Default)]
pub(crate) struct Configs {
    /// The throttled leaders and followers of each topic. Both are empty for a topic whose moves have ended.
    lists: BTreeMap<String, (String, String)>,
    /// The leader and follower rate of each broker.
    rates: BTreeMap<i32, [u64; 2]>,
}

impl Configs {
    pub(crate) fn is_empty(&self) -> bool {
        self.lists.is_empty() && self.rates.is_empty()
    }
}

impl Throttles {
    pub(crate) fn new(throttle: Throttle) -> Throttles {
        Throttles { throttle, set: Configs::default() }
    }

    /// Sends everything again next time. While nothing moves, another client may take the throttles for leftovers.
    pub(crate) fn forget(&mut self) {
        self.set.rates.clear();
        self.set.lists.values_mut().for_each(|lists| *lists = Default::default());
    }

    /// Returns the move by which other processes [recognize](crate::announcement) that the plan is unfinished: the last
    /// of the given ones that needs a replica list.
    pub(crate) fn move_to_announce<'a, 'p>(
        &self,
        job: &'a Job,
        pace: Pace,
        not_started: impl IntoIterator<Item = &'p usize>,
    ) -> Option<&'a Move> {
        if pace == Pace::AllAtOnce {
            return None;
        }
        let needs_list = |m: &&Move| m.adding().next().is_some() && !self.throttle.prior.limits_all_of(&m.topic);
        not_started.into_iter().map(|position| job.change(*position)).filter(needs_list).last()
    }

    /// Returns the configs to change, so that exactly these moves are throttled, and the followers of the announced one.
    /// `live` has the bytes per second that producers write to their partitions.
    pub(crate) fn changes(
        &self,
        moves: &[Move],
        announced: Option<&Move>,
        snapshot: &Snapshot,
        live: &BTreeMap<At, f64>,
    ) -> Configs {
        let (Throttle { rate, allowance, prior }, routes) = (&self.throttle, routes(moves));
        let mut listed = routes.clone();
        // While nothing is copied, the lists stay as they are, with their announcement.
        if let Some(m) = announced.filter(|_| !routes.is_empty()) {
            listed.insert(m.at(), Route { destinations: m.adding().to_set(), ..Route::default() });
        }

        let mut lists = throttle::replica_lists(&listed);
        lists.retain(|topic, wanted| self.set.lists.get(topic) != Some(wanted));
        let has_ended = |topic: &&String| !listed.is_empty() && listed.keys().all(|at| at.0 != **topic);
        lists.extend(self.set.lists.keys().filter(has_ended).map(|topic| (topic.clone(), Default::default())));
        lists.retain(|topic, _| !prior.limits_all_of(topic));
        let ours = prior.slowed_by(*rate);
        let mut rates = rates(&routes, snapshot, live, *allowance);
        rates.retain(|id, wanted| {
            let is_near =
                |set: &[u64; 2]| set.iter().zip(*wanted).all(|(set, wanted)| set.abs_diff(wanted) <= set / 20);
            ours.contains(id) && !self.set.rates.get(id).is_some_and(is_near)
        });
        Configs { lists, rates }
    }

    pub(crate) async fn apply(&mut self, cluster: &Cluster, changes: Configs) -> Result<()> {
        // New lists come first, so that an announcement does not vanish while it changes topics.
        let (ended, listed): (Vec<_>, Vec<_>) =
            changes.lists.into_iter().partition(|(_, lists)| *lists == Default::default());
        for (topic, lists) in listed {
            let change = |name: &str, list: &String| {
                (name.to_owned(), if list.is_empty() { Change::Unset } else { Change::Set(list.clone()) })
            };
            let changes = [change(LEADER_REPLICAS, &lists.0), change(FOLLOWER_REPLICAS, &lists.1)];
            match configs::alter(cluster, &Resource::topic(&topic), &changes, false).await {
                Err(error) if error.kind() != ErrorKind::Absent => return Err(error),
                _ => drop(self.set.lists.insert(topic, lists)),
            }
        }
        for (topic, _) in ended {
            throttle::clear_topics(cluster, &[topic.clone()].into()).await?;
            self.set.lists.remove(&topic);
        }

        for (id, [leader, follower]) in changes.rates {
            let change = |name: &str, rate: u64| (name.to_owned(), Change::Set(rate.to_string()));
            let changes = [change(LEADER_RATE, leader), change(FOLLOWER_RATE, follower)];
            configs::alter(cluster, &Resource::broker(Some(id)), &changes, false).await?;
            self.set.rates.insert(id, [leader, follower]);
        }
        Ok(())
    }
}

/// Returns the leader and follower rate of each live broker that takes part.
fn rates(
    routes: &BTreeMap<At, Route>,
    snapshot: &Snapshot,
    live: &BTreeMap<At, f64>,
    allowance: u64,
) -> BTreeMap<i32, [u64; 2]> {
    // A broker that has just died is still registered, but reports no log directory.
    let is_live =
        |id: &i32| snapshot.broker(*id).is_some_and(|broker| matches!(broker.status, Status::Up | Status::Cordoned));
    let mut rates = throttle::brokers(routes).into_iter().filter(is_live).map(|id| (id, [allowance; 2])).to_map();
    for (at, Route { sources, destinations }) in routes {
        let traffic = live.get(at).map_or(0, |rate| *rate as u64);
        let leader = snapshot.partition(&at.0, at.1).and_then(|partition| partition.leader);
        let followers = (sources.len() + destinations.len() - 1) as u64;
        let sides = leader.map(|id| (id, 0, followers)).into_iter().chain(destinations.iter().map(|id| (*id, 1, 1)));
        for (id, side, copies) in sides {
            rates.entry(id).and_modify(|rates| rates[side] = rates[side].saturating_add(traffic * copies));
        }
    }
    rates
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_planner::{Broker, Partition};

    #[test]
    fn an_announced_move_has_only_its_followers_listed() {
        let to_three = |topic: &str| Move {
            topic: topic.into(),
            partition: 0,
            from: vec![1],
            to: vec![3],
            log_dirs: BTreeMap::new(),
        };
        let throttles = Throttles::new(Throttle::new(10, PriorThrottles::default()));
        let lists = |moves: &[Move]| {
            throttles.changes(moves, Some(&to_three("b")), &Snapshot::default(), &BTreeMap::new()).lists
        };

        let (running, announced) = (("0:1".to_owned(), "0:3".to_owned()), (String::new(), "0:3".to_owned()));
        assert_eq!(lists(&[to_three("a")]), [("a".to_owned(), running), ("b".to_owned(), announced.clone())].into());
        assert_eq!(lists(&[to_three("b")]), [("b".to_owned(), announced)].into(), "it is about to start");
        assert!(lists(&[]).is_empty());
    }

    #[test]
    fn live_traffic_comes_on_top_of_the_allowance() {
        let moves =
            [Move { topic: "t".into(), partition: 0, from: vec![1, 2], to: vec![1, 3], log_dirs: BTreeMap::new() }];
        let partitions = vec![Partition { topic: "t".into(), leader: Some(1), ..Partition::default() }];
        let snapshot = Snapshot { brokers: (1..=3).map(|id| Broker { id, ..Broker::default() }).collect(), partitions };
        let rates = rates(&routes(&moves), &snapshot, &[(moves[0].at(), 30.0)].into(), 10);
        assert_eq!(rates, [(1, [70, 10]), (2, [10, 10]), (3, [10, 40])].into());
    }
}
