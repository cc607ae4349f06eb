//! The throttle of a running reassignment. Kafka counts a throttled partition's live traffic against the rate, so each
//! broker gets that traffic on top of its allowance for copying. A busy partition would otherwise never catch up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::at;
use logbus_client::{At, Cluster, ErrorKind, Topics};
use logbus_model::CollectRows;
use logbus_ops::Result;
use logbus_ops::configs::{self, Change, Resource};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::throttle::{self, FOLLOWER_RATE, LEADER_RATE, LEADER_REPLICAS, Route};
use logbus_planner::{Move, Snapshot};

/// Signals to a running reassignment that a user has taken over the throttles.
#[derive(Clone, Debug, Default)]
pub struct ThrottleSwitch(Arc<AtomicBool>);

impl ThrottleSwitch {
    /// Makes the reassignment leave the throttles as they are from now on.
    pub fn turn_off(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_off(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Returns the sources and destinations of the moves that copy.
fn routes<'a>(moves: impl IntoIterator<Item = &'a Move>) -> BTreeMap<At, Route> {
    let route = |m: &Move| Route { sources: m.from.iter().copied().to_set(), destinations: m.adding().to_set() };
    moves.into_iter().map(|m| (at(m), route(m))).filter(|(_, route)| !route.destinations.is_empty()).to_map()
}

/// Returns the throttles that the moves will replace.
pub async fn read_prior_throttles(cluster: &Cluster, moves: &[Move]) -> Result<PriorThrottles> {
    let (routes, live) = (routes(moves), cluster.metadata(Topics::None).await?.brokers);
    let brokers = throttle::brokers(&routes).into_iter().filter(|id| live.contains_key(id)).collect();
    PriorThrottles::read(cluster, &brokers, routes.keys().map(|(topic, _)| topic).collect()).await
}

/// Checks that the cluster would accept a throttle, without setting one.
pub async fn validate_throttle(cluster: &Cluster, prior: &PriorThrottles) -> Result<()> {
    let broker = prior.brokers.keys().next().map(|id| (Resource::broker(Some(*id)), LEADER_RATE, "1"));
    let topic = prior.topics.keys().next().map(|name| (Resource::topic(name), LEADER_REPLICAS, "*"));
    for (resource, name, value) in Vec::from_iter(broker.into_iter().chain(topic)) {
        configs::alter(cluster, &resource, &[(name.to_owned(), Change::Set(value.to_owned()))], true).await?;
    }
    Ok(())
}

/// The throttles that are set, so that only changes are sent.
pub(crate) struct Throttles {
    pub ceiling: u64,
    pub allowance: u64,
    pub prior: PriorThrottles,
    lists: BTreeMap<String, (String, String)>,
    /// The leader and follower rate of each broker.
    rates: BTreeMap<i32, [u64; 2]>,
}

impl Throttles {
    pub fn new(ceiling: u64, prior: PriorThrottles) -> Throttles {
        Throttles { ceiling, allowance: ceiling, prior, lists: BTreeMap::new(), rates: BTreeMap::new() }
    }

    /// Sends everything again next time. While nothing moves, another client may take the throttles for leftovers.
    pub fn forget(&mut self) {
        self.rates.clear();
        self.lists.values_mut().for_each(|lists| *lists = Default::default());
    }

    /// Throttles exactly these moves. `live` has the bytes per second that producers write to their partitions.
    pub async fn set(
        &mut self,
        cluster: &Cluster,
        moves: &[Move],
        snapshot: &Snapshot,
        live: &BTreeMap<At, f64>,
    ) -> Result<()> {
        let routes = routes(moves);
        let mut lists = throttle::replica_lists(&routes);
        lists.retain(|topic, _| !self.prior.limits_all_of(topic));
        for (topic, wanted) in &lists {
            if self.lists.get(topic) != Some(wanted) {
                match throttle::limit_topics(cluster, &std::iter::once((topic.clone(), wanted.clone())).to_map()).await
                {
                    Err(error) if error.kind() != ErrorKind::Absent => return Err(error),
                    _ => drop(self.lists.insert(topic.clone(), wanted.clone())),
                }
            }
        }
        let ours = self.prior.slowed_by(self.ceiling);
        for (id, wanted) in rates(&routes, snapshot, live, self.allowance) {
            let is_near = |set: &[u64; 2]| set.iter().zip(wanted).all(|(set, wanted)| set.abs_diff(wanted) <= set / 20);
            if ours.contains(&id) && !self.rates.get(&id).is_some_and(is_near) {
                let change = |name: &str, rate: u64| (name.to_owned(), Change::Set(rate.to_string()));
                let changes = [change(LEADER_RATE, wanted[0]), change(FOLLOWER_RATE, wanted[1])];
                configs::alter(cluster, &Resource::broker(Some(id)), &changes, false).await?;
                self.rates.insert(id, wanted);
            }
        }
        // One list always stays, because it marks the rates as not yet restored.
        if !lists.is_empty() {
            let ended = self.lists.keys().filter(|topic| !lists.contains_key(*topic)).cloned().to_set();
            throttle::clear_topics(cluster, &ended).await?;
            self.lists = lists;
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
    let is_live = |id: &i32| snapshot.broker(*id).is_some_and(|broker| broker.status != logbus_planner::Status::Down);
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
    fn live_traffic_comes_on_top_of_the_allowance() {
        let moves =
            [Move { topic: "t".into(), partition: 0, from: vec![1, 2], to: vec![1, 3], log_dirs: BTreeMap::new() }];
        let partitions = vec![Partition { topic: "t".into(), leader: Some(1), ..Partition::default() }];
        let snapshot = Snapshot { brokers: (1..=3).map(|id| Broker { id, ..Broker::default() }).collect(), partitions };
        let rates = rates(&routes(&moves), &snapshot, &[(at(&moves[0]), 30.0)].into(), 10);
        assert_eq!(rates, [(1, [70, 10]), (2, [10, 10]), (3, [10, 40])].into());
    }
}
