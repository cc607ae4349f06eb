//! Replication throttles, using the same configs as Kafka's tool (KIP-73): rates on brokers, and lists of throttled
//! replicas on topics.

use std::collections::{BTreeMap, BTreeSet};

use super::requests::Moving;
use crate::configs::{self, Change, Resource, ResourceType, Source};
use crate::{OpsError, Refusal, Result};
use logbus_client::shortfall::{Part, Partial, Shortfall};
use logbus_client::{At, Cluster, ErrorKind, Target, Topics};
use logbus_model::CollectRows as _;
use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

pub use crate::configs::throttle_rates::{FOLLOWER_RATE, LEADER_RATE, LOG_DIRS_RATE};

/// Topic config: the replicas that are throttled as leaders.
pub const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";
/// Topic config: the replicas that are throttled as followers.
pub const FOLLOWER_REPLICAS: &str = "follower.replication.throttled.replicas";
const ALL_RATES: [&str; 3] = [LEADER_RATE, FOLLOWER_RATE, LOG_DIRS_RATE];
const LISTS: [&str; 2] = [LEADER_REPLICAS, FOLLOWER_REPLICAS];
/// The list value that matches every replica of a topic.
pub const ALL_REPLICAS: &str = "*";

/// The source and destination brokers of a partition's reassignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Route {
    /// The brokers that have the data.
    pub sources: BTreeSet<i32>,
    /// The brokers that copy it.
    pub destinations: BTreeSet<i32>,
}

/// Returns the routes of the reassignments in progress and of the `wanted` ones.
pub fn routes(
    moving: &BTreeMap<At, Moving>,
    wanted: &BTreeMap<At, Vec<i32>>,
    current: &BTreeMap<At, Vec<i32>>,
) -> BTreeMap<At, Route> {
    let under_way = moving.iter().map(|(at, m)| {
        let sources = m.replicas.iter().copied().filter(|id| !m.adding.contains(id)).to_set();
        (at.clone(), Route { sources, destinations: m.adding.iter().copied().to_set() })
    });
    let mut routes: BTreeMap<At, Route> = under_way.to_map();
    for (at, replicas) in wanted {
        let known = routes.get(at).map(|route| route.sources.clone());
        let sources = known.unwrap_or_else(|| current.get(at).into_iter().flatten().copied().to_set());
        let destinations = replicas.iter().copied().filter(|id| !sources.contains(id)).to_set();
        routes.insert(at.clone(), Route { sources, destinations });
    }
    routes
}

/// Returns the leader and follower lists of each topic as `partition:broker,…`, sorted as text like Kafka's tool does.
pub fn replica_lists(routes: &BTreeMap<At, Route>) -> BTreeMap<String, (String, String)> {
    let mut sets: BTreeMap<String, (BTreeSet<String>, BTreeSet<String>)> = BTreeMap::new();
    for ((topic, partition), route) in routes {
        let (leaders, followers) = sets.entry(topic.clone()).or_default();
        leaders.extend(route.sources.iter().map(|id| format!("{partition}:{id}")));
        let new = route.destinations.difference(&route.sources);
        followers.extend(new.map(|id| format!("{partition}:{id}")));
    }
    let joined = |set: BTreeSet<String>| set.into_iter().collect::<Vec<_>>().join(",");
    sets.into_iter().map(|(topic, (leaders, followers))| (topic, (joined(leaders), joined(followers)))).to_map()
}

/// Returns all source and destination brokers.
pub fn brokers(routes: &BTreeMap<At, Route>) -> BTreeSet<i32> {
    routes.values().flat_map(|route| route.sources.union(&route.destinations)).copied().to_set()
}

/// Sets the throttled replica lists of topics.
pub async fn limit_topics(cluster: &Cluster, lists: &BTreeMap<String, (String, String)>) -> Result<()> {
    for (topic, (leaders, followers)) in lists {
        configs::alter(cluster, &Resource::topic(topic), &replicas(leaders, followers), false).await?;
    }
    Ok(())
}

fn replicas(leaders: &str, followers: &str) -> [(String, Change); 2] {
    [(LEADER_REPLICAS, leaders), (FOLLOWER_REPLICAS, followers)]
        .map(|(name, list)| (name.to_owned(), Change::Set(list.to_owned())))
}

fn unset<const N: usize>(names: [&str; N]) -> [(String, Change); N] {
    names.map(|name| (name.to_owned(), Change::Unset))
}

/// Sets throttle rates on brokers, in bytes per second.
pub async fn limit_brokers(cluster: &Cluster, brokers: &BTreeSet<i32>, names: &[&str], rate: u64) -> Result<()> {
    for id in brokers {
        let changes: Vec<_> = names.iter().map(|name| ((*name).to_owned(), Change::Set(rate.to_string()))).collect();
        configs::alter(cluster, &Resource::broker(Some(*id)), &changes, false).await?;
    }
    Ok(())
}

/// Removes all throttle rates from brokers.
pub async fn clear_brokers(cluster: &Cluster, brokers: &BTreeSet<i32>) -> Result<()> {
    for id in brokers {
        configs::alter(cluster, &Resource::broker(Some(*id)), &unset(ALL_RATES), false).await?;
    }
    Ok(())
}

/// Removes the throttled replica lists from topics.
pub async fn clear_topics(cluster: &Cluster, topics: &BTreeSet<String>) -> Result<()> {
    for topic in topics {
        clear_topic(cluster, topic, false).await?;
    }
    Ok(())
}

async fn clear_topic(cluster: &Cluster, topic: &str, dry_run: bool) -> Result<()> {
    match configs::alter(cluster, &Resource::topic(topic), &unset(LISTS), dry_run).await {
        // A deleted topic has no throttle.
        Err(error) if error.kind() == ErrorKind::Absent => Ok(()),
        result => result,
    }
}

/// Removes broker and topic throttles through a controller listener, which accepts configs for any broker.
///
/// # Errors
/// [`crate::OpsError`] if the controller is unreachable or rejects the request.
pub async fn clear_at_controller(cluster: &Cluster, brokers: &BTreeSet<i32>, topics: &BTreeSet<String>) -> Result<()> {
    const DELETE: i8 = 1;
    let none = |names: &[&str]| {
        let config = |name: &&str| AlterableConfig { name: (*name).to_owned(), config_operation: DELETE, value: None };
        names.iter().map(config).collect::<Vec<_>>()
    };
    let broker = |id: &i32| AlterConfigsResource {
        resource_type: ResourceType::Broker as i8,
        resource_name: id.to_string(),
        configs: none(&ALL_RATES),
    };
    let topic = |name: &String| AlterConfigsResource {
        resource_type: ResourceType::Topic as i8,
        resource_name: name.clone(),
        configs: none(&LISTS),
    };
    let resources = brokers.iter().map(broker).chain(topics.iter().map(topic)).collect();
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let response = cluster.request(Target::Controller, &request).await?;
    for r in response.responses {
        Refusal::check(r.error_code, r.error_message)
            .map_err(|refusal| refusal.about(format!("cannot clear the throttle of {}", r.resource_name)))?;
    }
    Ok(())
}

/// The throttles that are set in a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Limits {
    /// Brokers with a throttle, each with the lower of its leader and follower rates.
    pub brokers: BTreeMap<i32, u64>,
    /// Topics that list individual replicas, as a reassignment does.
    pub moved_topics: BTreeSet<String>,
    /// Topics whose replicas are all throttled, which an operator set deliberately.
    pub whole_topics: BTreeSet<String>,
    /// Brokers that were down when a reassignment's throttles were removed. They keep their rate, which has no effect
    /// while no topic is throttled.
    #[serde(skip)]
    pub down: BTreeSet<i32>,
}

/// Brokers whose config could not be read or changed, with the error. Each broker serves its own config, and one that
/// has just crashed is still listed as live.
type FailedBrokers = BTreeMap<i32, OpsError>;

/// Returns the throttles with a shortfall for each failed broker, which says what its `state` is.
fn partial(limits: Limits, failed: FailedBrokers, state: &str) -> Partial<Limits> {
    let shortfall = |(id, error): (i32, OpsError)| Shortfall {
        fact: format!("broker {id} {state}: {error}"),
        hint: "when the broker is back, run: logbus brokers throttle".to_owned(),
        ..error.into_shortfall(Part::Configs).of_broker(id)
    };
    Partial::new(limits, failed.into_iter().map(shortfall).collect())
}

/// Returns the current throttles. Each broker that does not report its own is a shortfall.
pub async fn limits(cluster: &Cluster) -> Result<Partial<Limits>> {
    let (limits, failed) = read_limits(cluster).await?;
    Ok(partial(limits, failed, "did not report its throttle"))
}

async fn read_limits(cluster: &Cluster) -> Result<(Limits, FailedBrokers)> {
    let metadata = cluster.metadata(Topics::All).await?;
    let topics: Vec<Resource> = metadata.topics.keys().map(|name| Resource::topic(name)).collect();
    let mut described = configs::describe(cluster, &topics, false).await?;
    let mut failed = FailedBrokers::new();
    for id in metadata.brokers.into_keys() {
        match configs::describe(cluster, &[Resource::broker(Some(id))], false).await {
            Ok(result) => described.extend(result),
            Err(error) => drop(failed.insert(id, error)),
        }
    }
    let mut limits = Limits::default();
    for described in described {
        let subject = described.resource.to_string();
        let name = described.resource.name;
        let entries = match described.result {
            // The topic was deleted after it was listed.
            Err(refusal) if refusal.kind() == ErrorKind::Absent => continue,
            Err(refusal) => return Err(refusal.about(format!("cannot read the throttles of {subject}"))),
            Ok(entries) => entries,
        };
        for entry in entries {
            let value = entry.value.as_deref().unwrap_or_default();
            match entry.name.as_str() {
                LEADER_RATE | FOLLOWER_RATE if entry.source == Source::DynamicBroker => {
                    if let (Ok(id), Ok(rate)) = (name.parse(), value.parse::<u64>()) {
                        let known = limits.brokers.entry(id).or_insert(rate);
                        *known = rate.min(*known);
                    }
                }
                LEADER_REPLICAS | FOLLOWER_REPLICAS if entry.source == Source::Topic && !value.is_empty() => {
                    let topics =
                        if value == ALL_REPLICAS { &mut limits.whole_topics } else { &mut limits.moved_topics };
                    topics.insert(name.clone());
                }
                _ => {}
            }
        }
    }
    Ok((limits, failed))
}

/// Removes the throttles that reassignments left behind, and returns them. Call it only when no reassignment is in
/// progress. Throttles on whole topics were set manually and stay.
pub(crate) async fn clear_leftovers(cluster: &Cluster) -> Result<Limits> {
    let mut left = limits(cluster).await?.whole()?;
    if left.moved_topics.is_empty() {
        return Ok(Limits::default());
    }
    clear_topics(cluster, &left.moved_topics).await?;
    if left.whole_topics.is_empty() {
        clear_brokers(cluster, &left.brokers.keys().copied().collect()).await?;
    } else {
        left.brokers.clear();
    }
    left.whole_topics.clear();
    Ok(left)
}

/// Throttles all replication of `topics` to `rate` on `brokers`. An empty list means all. Returns the throttles that
/// were set and the brokers that failed. A dry run only validates the changes.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or rejects a request, or if no broker could be configured.
pub async fn set_throttle(
    cluster: &Cluster,
    brokers: &[i32],
    topics: &[String],
    rate: u64,
    dry_run: bool,
) -> Result<Partial<Limits>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let live: BTreeSet<i32> = metadata.brokers.into_keys().collect();
    let brokers = if brokers.is_empty() { live.clone() } else { brokers.iter().copied().collect() };
    let rates = [LEADER_RATE, FOLLOWER_RATE].map(|name| (name.to_owned(), Change::Set(rate.to_string())));

    // A mistyped name, or a principal that may not set the rates, must not leave throttled replicas behind.
    if let Some(&id) = brokers.first()
        && let Err(error) = configs::alter(cluster, &Resource::broker(Some(id)), &rates, true).await
        && (error.kind() == ErrorKind::Denied || brokers.is_disjoint(&live))
    {
        return Err(error);
    }
    for topic in topics.iter().filter(|_| !dry_run) {
        configs::alter(cluster, &Resource::topic(topic), &replicas(ALL_REPLICAS, ALL_REPLICAS), true).await?;
    }
    let are_named = !topics.is_empty();
    if !are_named {
        cluster.visibility().await?.ignoring_cluster().ignoring_groups().require("cannot throttle all topics")?;
    }

    let wanted: Vec<String> = if are_named { topics.to_vec() } else { metadata.topics.into_keys().collect() };
    let mut topics = BTreeSet::new();
    for topic in wanted {
        match configs::alter(cluster, &Resource::topic(&topic), &replicas(ALL_REPLICAS, ALL_REPLICAS), dry_run).await {
            Ok(()) => drop(topics.insert(topic)),
            Err(error) if !are_named && error.kind() == ErrorKind::Absent => {}
            Err(error) => return Err(error),
        }
    }
    let mut throttled = BTreeMap::new();
    let mut failed = FailedBrokers::new();
    for id in brokers {
        match configs::alter(cluster, &Resource::broker(Some(id)), &rates, dry_run).await {
            Ok(()) => drop(throttled.insert(id, rate)),
            Err(error) => drop(failed.insert(id, error)),
        }
    }
    if throttled.is_empty()
        && let Some((_, error)) = failed.pop_first()
    {
        return Err(error);
    }
    let limits = Limits { brokers: throttled, whole_topics: topics, ..Limits::default() };
    Ok(partial(limits, failed, "was not throttled"))
}

/// Removes the throttles of `brokers` and `topics`, or all throttles if both are empty. Returns the removed throttles
/// and the brokers that failed. A dry run only validates the changes.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or rejects a request, or if nothing could be removed.
pub async fn remove_throttle(
    cluster: &Cluster,
    brokers: &[i32],
    topics: &[String],
    dry_run: bool,
) -> Result<Partial<Limits>> {
    let (mut found, failed) = read_limits(cluster).await?;
    // Naming only brokers leaves topics unchanged, and vice versa.
    let everything = brokers.is_empty() && topics.is_empty();
    found.brokers.retain(|id, _| everything || brokers.contains(id));
    let mut failed = failed.into_iter().filter(|(id, _)| everything || brokers.contains(id)).to_map();
    // Metadata omits a broker that is down, but its throttle still applies when it returns.
    for id in brokers.iter().copied().filter(|id| !found.brokers.contains_key(id)) {
        if let Err(error) = configs::describe(cluster, &[Resource::broker(Some(id))], false).await {
            failed.insert(id, error);
        }
    }
    found.whole_topics.retain(|topic| everything || topics.contains(topic));
    found.moved_topics.retain(|topic| everything || topics.contains(topic));
    for topic in found.whole_topics.union(&found.moved_topics) {
        clear_topic(cluster, topic, dry_run).await?;
    }
    for id in found.brokers.keys().copied().collect::<Vec<_>>() {
        if let Err(error) = configs::alter(cluster, &Resource::broker(Some(id)), &unset(ALL_RATES), dry_run).await {
            found.brokers.remove(&id);
            failed.insert(id, error);
        }
    }

    if found == Limits::default()
        && let Some((_, error)) = failed.pop_first()
    {
        return Err(error);
    }
    Ok(partial(found, failed, "may still be throttled"))
}

/// Lowest adapted rate in bytes per second. A partition that is written faster than the throttle never catches up.
const MIN_RATE: u64 = 1_000_000;

/// Returns the next throttle rate. It is halved while other partitions fall out of sync, because they share disks and
/// network with the reassignment. Otherwise it rises towards the ceiling.
pub fn adapted(rate: u64, ceiling: u64, is_lagging: bool) -> u64 {
    if is_lagging { (rate / 2).max(MIN_RATE.min(ceiling)) } else { rate.saturating_add(rate / 4 + 1).min(ceiling) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_configs::{
        DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
    };
    use logbus_wire::messages::incremental_alter_configs::IncrementalAlterConfigsResponse;

    fn at(partition: i32) -> At {
        ("t".to_owned(), partition)
    }

    #[test]
    fn lists_have_sources_and_new_replicas_sorted_as_text() {
        let current = BTreeMap::from([(at(0), vec![2, 1]), (at(10), vec![1])]);
        let wanted = BTreeMap::from([(at(0), vec![3, 2]), (at(10), vec![2])]);
        let routes = routes(&BTreeMap::new(), &wanted, &current);
        assert_eq!(replica_lists(&routes)["t"], ("0:1,0:2,10:1".to_owned(), "0:3,10:2".to_owned()));
        assert_eq!(brokers(&routes), BTreeSet::from([1, 2, 3]));
    }

    #[test]
    fn a_reassignment_in_progress_keeps_its_sources() {
        let moving = Moving { replicas: vec![3, 1], adding: vec![3], removing: vec![1] };
        let moving = BTreeMap::from([(at(0), moving)]);
        let current = BTreeMap::from([(at(0), vec![3, 1])]);
        let routes = routes(&moving, &BTreeMap::from([(at(0), vec![2])]), &current);
        assert_eq!(routes[&at(0)], Route { sources: [1].into(), destinations: [2].into() });
    }

    #[tokio::test]
    async fn reports_a_named_broker_that_is_down() {
        let cluster = scripted::cluster(|request| match request.key {
            ApiKey::DescribeConfigs => {
                let rate = DescribeConfigsResourceResult {
                    name: LEADER_RATE.to_owned(),
                    value: Some("5000".to_owned()),
                    config_source: 2,
                    ..Default::default()
                };
                let result = DescribeConfigsResult {
                    resource_type: ResourceType::Broker as i8,
                    resource_name: scripted::NODE.to_string(),
                    configs: vec![rate],
                    ..Default::default()
                };
                request.answer(&DescribeConfigsResponse { results: vec![result], ..Default::default() })
            }
            ApiKey::IncrementalAlterConfigs => request.answer(&IncrementalAlterConfigsResponse::default()),
            _ => None,
        });
        let cluster = cluster.await;
        let (released, failed) =
            remove_throttle(&cluster, &[scripted::NODE, 9], &[], false).await.unwrap().into_parts();
        assert_eq!(released.brokers, [(scripted::NODE, 5_000)].into());
        assert_eq!(Vec::from_iter(failed.iter().map(|shortfall| shortfall.broker)), [Some(9)]);
        assert!(remove_throttle(&cluster, &[9], &[], false).await.is_err(), "nothing was removed");
    }

    #[test]
    fn the_rate_halves_when_replicas_lag_and_recovers() {
        assert_eq!(adapted(50_000_000, 50_000_000, true), 25_000_000);
        assert_eq!(adapted(1_500_000, 50_000_000, true), 1_000_000);
        assert_eq!(adapted(500_000, 500_000, true), 500_000);
        let mut rate = 1_000_000;
        for _ in 0..30 {
            rate = adapted(rate, 50_000_000, false);
        }
        assert_eq!(rate, 50_000_000);
    }
}
