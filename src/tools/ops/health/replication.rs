//! Measures why running followers are out of sync: whether they fetch, and what their leaders' configs say.
//!
//! It sends no request while all replicas are in sync.

mod configs;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout};

use crate::load::{Demotion, LoadSource};
use crate::replica_offsets::ReplicaOffsets;
use logbus_client::{At, Cluster, Metadata, OffsetAt, Topics};
use logbus_model::CollectRows as _;

/// A follower whose end offsets do not advance for this long is not fetching. After an error, it retries within 1 s.
pub const STALL_TIME: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for each kind of evidence. The replicas are out of sync in any case, so the result can do without it.
const TIMEOUT: Duration = Duration::from_secs(4);

/// An out-of-sync replica whose broker and leader are running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaggingReplica {
    /// The partition.
    pub at: At,
    /// Its leader.
    pub leader: i32,
    /// The replica's broker.
    pub follower: i32,
}

/// The evidence about all lagging replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replication {
    /// One entry for each pair of a leader and a follower that has lagging replicas.
    pub links: Vec<Link>,
    /// The replication listeners of the leaders from which a follower does not fetch.
    pub listeners: Vec<Listener>,
    /// Whether partitions are being reassigned, so that a throttle has a purpose.
    pub is_reassigning: bool,
    /// The demoted brokers.
    pub demotions: Vec<Demotion>,
}

/// The replication from one leader to one follower.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// The leader.
    pub leader: i32,
    /// The follower.
    pub follower: i32,
    /// Whether any of its lagging replicas advanced. `None` if the follower did not report its end offsets.
    pub is_advancing: Option<bool>,
    /// The lowest throttle on these replicas.
    pub throttle: Option<Throttle>,
}

/// A replication throttle.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Throttle {
    /// The rate, in bytes per second.
    pub rate: u64,
    /// The broker that enforces it.
    pub broker: i32,
    /// One of the throttled topics.
    pub topic: String,
}

/// The listener on which a leader serves its followers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    /// The leader.
    pub broker: i32,
    /// The advertised endpoint, such as `INTERNAL://kafka-1:9093`.
    pub endpoint: String,
    /// The description of its certificate, if that has expired.
    pub expired_certificate: Option<String>,
}

impl Replication {
    /// Returns the evidence about one link.
    pub fn link(&self, leader: i32, follower: i32) -> Option<&Link> {
        self.links.iter().find(|link| link.leader == leader && link.follower == follower)
    }

    /// Returns the demotion of a broker, if it has one.
    pub fn demotion(&self, broker: i32) -> Option<&Demotion> {
        self.demotions.iter().find(|demotion| demotion.broker == broker)
    }

    /// Returns a leader's replication listener, if it is known.
    pub fn listener(&self, leader: i32) -> Option<&Listener> {
        self.listeners.iter().find(|listener| listener.broker == leader)
    }
}

/// Collects the evidence, which takes up to [`STALL_TIME`]. It sends nothing to the `silent` brokers.
pub async fn inspect(
    cluster: &Cluster,
    lagging: &[LaggingReplica],
    silent: &[i32],
    is_reassigning: bool,
) -> Replication {
    if lagging.is_empty() {
        return Replication::default();
    }

    let involved = lagging.iter().flat_map(|replica| [replica.leader, replica.follower]);
    let responding = involved.filter(|id| !silent.contains(id)).to_set();

    let limit = cluster.extend_for_latency(TIMEOUT);
    let (advancing, described, demotions) = tokio::join!(
        timeout(limit + STALL_TIME, watch_progress(cluster, lagging, silent)),
        timeout(limit, configs::Configs::read(cluster, lagging, silent)),
        Box::pin(demotions(cluster, responding))
    );
    let advancing = advancing.unwrap_or_default();
    let configs = described.unwrap_or_default();

    let mut throttles: BTreeMap<(i32, i32), Option<Throttle>> = BTreeMap::new();
    for replica in lagging {
        let lowest = throttles.entry((replica.leader, replica.follower)).or_default();
        *lowest = lowest.take().into_iter().chain(configs.throttle_of(replica)).min();
    }
    let links = Vec::from_iter(throttles.into_iter().map(|((leader, follower), throttle)| Link {
        leader,
        follower,
        is_advancing: advancing.get(&(leader, follower)).copied(),
        throttle,
    }));

    let blocked = links.iter().filter(|link| link.is_advancing == Some(false)).map(|link| link.leader).to_set();
    let listeners = configs.listeners(cluster, blocked).await;
    Replication { links, listeners, is_reassigning, demotions }
}

/// Returns the demotions that these brokers know.
pub(super) async fn demotions(cluster: &Cluster, brokers: BTreeSet<i32>) -> Vec<Demotion> {
    LoadSource::for_hints(cluster).measurements(&Vec::from_iter(brokers), false).await.demotions()
}

/// Returns whether each pair of a leader and a follower advances. It ends as soon as all of them have.
async fn watch_progress(cluster: &Cluster, lagging: &[LaggingReplica], silent: &[i32]) -> BTreeMap<(i32, i32), bool> {
    let read = |replicas: &[&LaggingReplica]| {
        let wanted = replicas.iter().map(|replica| (replica.follower, replica.at.clone())).collect();
        ReplicaOffsets::read(cluster, wanted, OffsetAt::Latest)
    };
    let mut waiting = Vec::from_iter(lagging.iter().filter(|replica| !silent.contains(&replica.follower)));
    let first = read(&waiting).await;
    let deadline = Instant::now() + STALL_TIME;

    let mut advancing = BTreeMap::new();
    waiting.retain(|replica| first.get(replica.follower, &replica.at).is_some());
    while !waiting.is_empty() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let now = read(&waiting).await;
        for replica in &waiting {
            let Some(offset) = now.get(replica.follower, &replica.at) else { continue };
            let has_advanced = Some(offset) != first.get(replica.follower, &replica.at);
            *advancing.entry((replica.leader, replica.follower)).or_default() |= has_advanced;
        }
        waiting.retain(|replica| advancing.get(&(replica.leader, replica.follower)) != Some(&true));
    }
    if waiting.is_empty() {
        return advancing;
    }

    // The replica of an idle partition rejoins the ISR without a new record.
    let topics: BTreeSet<&str> = waiting.iter().map(|replica| replica.at.0.as_str()).to_set();
    let topics = Vec::from_iter(topics.into_iter().map(str::to_owned));
    if let Ok(metadata) = cluster.metadata(Topics::Named(&topics)).await {
        let rejoined = waiting.iter().filter(|replica| is_in_sync(replica, &metadata));
        advancing.extend(rejoined.map(|replica| ((replica.leader, replica.follower), true)));
    }
    advancing
}

fn is_in_sync(replica: &LaggingReplica, metadata: &Metadata) -> bool {
    let (topic, index) = &replica.at;
    super::partition(metadata, topic, *index).is_some_and(|partition| partition.isr.contains(&replica.follower))
}
