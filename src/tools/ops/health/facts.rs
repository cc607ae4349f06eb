//! Collects the cluster state that the health checks evaluate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;

use super::addresses;
use super::{Absences, Baseline, Fact, Inspection, MissingOffsetsTopic, Sampling, UnprotectedPartitions, certificates};
use crate::Result;
use crate::causes::{self, Cause, Placed};
use crate::cluster::{self, Side};
use crate::coordinators::{Unready, unready};
use crate::evidence::Evidence;
use crate::evidence::displaced::{self, OtherBroker};
use crate::in_sync::{self, MinIsrRule};
use crate::log_dirs::{self, LogDirDescription};
use crate::quorum::{self, Quorum};
use crate::reassign::requests::{Moving, moving_and_obstacle};
use crate::transactions;
use logbus_client::shortfall::Partial;
use logbus_client::{At, ClientError, Cluster, Metadata, Target, Topics, api_versions_request};
use logbus_model::{CollectRows as _, SortRows as _, TimestampMs};
use logbus_tasks::JoinSet;

/// Number of requests for a latency percentile, even if the sample is over.
const PROBE_REQUESTS: usize = 20;
/// On a slow link, the probe ends after this time, unless its latencies differ by as much.
const MAX_PROBE_TIME: Duration = Duration::from_millis(100);
/// The number of requests that distinguish a slow broker from a lost packet.
const CONFIRMING_REQUESTS: usize = 5;
/// Maximum number of probe requests in flight. With more, the latencies would measure this process and not the brokers.
const MAX_PROBES_IN_FLIGHT: usize = 64;
/// Minimum time between two ISR polls.
const ISR_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Large clusters are polled less often, so that polling takes 1/50 of the time. It would otherwise distort the latency
/// probe.
const ISR_POLL_TIME_FACTOR: u32 = 50;

/// A replica that joined or left an ISR during a sample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IsrChange {
    /// The partition.
    pub at: At,
    /// The replica's broker.
    pub broker: i32,
    /// Whether it joined.
    pub has_joined: bool,
}

/// The input of the checks. `None` means that the cluster does not report the value.
#[derive(Debug, Default)]
pub struct Facts {
    /// The nodes that responded, and those that did not.
    pub evidence: Evidence,
    /// Unavailable brokers and their impact.
    pub causes: Vec<Cause>,
    /// Partitions without a leader, or whose leader does not respond.
    pub offline: Vec<At>,
    /// Under-replicated partitions, with their out-of-sync replicas.
    pub under_replicated: Vec<(At, Vec<i32>)>,
    /// Partitions below `min.insync.replicas`. `None` if the topic configs cannot be read.
    pub under_min_isr: Option<Vec<At>>,
    /// Fenced brokers.
    pub fenced: Option<Vec<i32>>,
    /// Live brokers.
    pub live: Vec<i32>,
    /// The metadata quorum.
    pub quorum: Option<Quorum>,
    /// Log directories of the brokers that responded.
    pub log_dirs: BTreeMap<i32, Vec<LogDirDescription>>,
    /// Partitions where an open transaction blocks `read_committed` consumers. `None` if no broker reports them.
    pub held_back: Option<Partial<Vec<transactions::HeldBack>>>,
    /// Sorted request latencies by broker, in milliseconds.
    pub request_ms: BTreeMap<i32, Vec<f64>>,
    /// Partitions whose ISR changed during the sample, once for each observed change.
    pub isr_changes: Option<Vec<At>>,
    /// Time of collection, in milliseconds since the Unix epoch.
    pub now_ms: i64,
    /// Duration of the sample.
    pub watched: Duration,
    /// Partitions being reassigned. `None` if the controller does not report them.
    pub moving: Option<Vec<At>>,
    /// By broker: the number of partitions for which it is the in-sync preferred leader, and how many of them other
    /// brokers lead.
    pub preferred: BTreeMap<i32, (usize, usize)>,
    /// Growth of each broker's logs during the sample, in bytes per second.
    pub growth: BTreeMap<i32, f64>,
    /// A broker's network capacity in bytes per second.
    pub network: Option<u64>,
    /// The brokers' certificates. `None` without TLS.
    pub certificates: Option<Vec<certificates::Seen>>,
}

/// Each broker, with its coordinators that are not ready.
pub(super) type CoordinatorResponses = Vec<(i32, Result<Vec<Unready>, ClientError>)>;

/// Leaves out the brokers that do not respond, which are a finding of their own.
pub(super) async fn probe_coordinators(cluster: &Cluster, live: &[i32], evidence: &Evidence) -> CoordinatorResponses {
    let mut requests = JoinSet::new();
    for broker in live.iter().copied().filter(|id| evidence.silent().all(|silent| silent != *id)) {
        let cluster = cluster.clone();
        requests.spawn(async move { (broker, unready(&cluster, broker).await) });
    }
    requests.join_all().await
}

/// Takes the sample. The responses of the coordinators are absent without an active controller.
pub(super) async fn sample(
    cluster: &Cluster,
    baseline: Baseline,
    sampling: Sampling,
) -> Result<(Inspection, Option<CoordinatorResponses>)> {
    let Baseline { started, evidence, brokers, metadata, log_dirs: mut dirs, mut min_isr } = baseline;
    let now = Instant::now();
    let started = started.unwrap_or(now);
    let mut evidence = match evidence {
        Some(evidence) => evidence,
        None => Evidence::gather(cluster).await?,
    };
    let (first, first_at) = match metadata {
        Some(polled) => polled,
        None => (cluster.metadata(Topics::All).await?, now),
    };
    evidence.check_zookeeper(cluster).await;

    let rule = MinIsrRule::of(cluster).await?;
    let live: Vec<i32> = first.brokers.keys().copied().collect();
    let is_led = evidence.has_controller();
    let from_controller = async {
        // Without an active controller, both requests would time out.
        if !is_led {
            return (None, None);
        }
        let (listed, quorum) = tokio::join!(moving_and_obstacle(cluster), quorum::describe(cluster, Side::Brokers));
        (Some(listed), Some(quorum))
    };
    // The growth of the logs needs their sizes as of now.
    dirs.retain(|id, _| live.contains(id) && sampling.network.is_none());
    let without_dirs = Vec::from_iter(live.iter().copied().filter(|id| !dirs.contains_key(id)));
    let without_min_isr = Vec::from_iter(first.topics.keys().map(String::as_str).filter(|t| !min_isr.contains_key(*t)));
    let nodes = async {
        match brokers {
            Some(listed) => cluster::add_unlisted(cluster, listed, &first).await,
            None => cluster::all_brokers(cluster, &first).await,
        }
    };
    let led =
        first.topics.values().flat_map(|t| t.partitions.iter().filter(|p| p.leader >= 0).map(|p| (&t.name, p.index)));
    let led: Vec<At> = led.map(|(topic, partition)| (topic.clone(), partition)).collect();
    let offsets_topic = async {
        // A broker that is down is a finding of its own.
        let Some(broker) = live.first().filter(|_| evidence.is_complete()) else { return Ok(None) };
        MissingOffsetsTopic::find(cluster, &first, *broker).await
    };
    let for_clients = async { tokio::join!(Box::pin(addresses::inspect(cluster, &first, &evidence)), offsets_topic) };
    let (from_brokers, (more_min_isrs, (listed, quorum)), held_back, certificates, coordinators, for_clients) = tokio::join!(
        async { tokio::join!(log_dirs::describe(cluster, &without_dirs), nodes) },
        async { tokio::join!(in_sync::min_isrs(cluster, &without_min_isr), from_controller) },
        transactions::held_back(cluster, &led),
        certificates::fetch_all(cluster, first.brokers.values().cloned()),
        async { if is_led { Some(probe_coordinators(cluster, &live, &evidence).await) } else { None } },
        for_clients,
    );
    let (more_dirs, nodes) = from_brokers;
    dirs.extend(more_dirs);
    let (broken_addresses, missing_offsets_topic) = for_clients;

    // What another broker has reported in the place of one says nothing about it.
    for broken in &broken_addresses {
        if let addresses::Obstacle::OtherBroker(id) = broken.obstacle {
            dirs.remove(&broken.broker);
            evidence.add_listed(displaced::missing(broken.broker, broken.address.clone(), OtherBroker { id }));
        }
    }

    // Probe separately, so that the latencies do not include parsing the large responses above.
    let left = sampling.sample.saturating_sub(started.elapsed());
    let before = &first;
    let watch = |time| async move {
        if sampling.sample.is_zero() { Ok(None) } else { watch_isrs(cluster, before, time).await.map(Some) }
    };
    let (request_ms, watched) = if left > ISR_POLL_INTERVAL {
        tokio::join!(probe(cluster, &live, left), watch(left))
    } else {
        // The only poll is at the end. The probe's requests must not wait behind its large response.
        (probe(cluster, &live, left).await, watch(Duration::ZERO).await)
    };

    let mut absences = Absences::default();
    let log_dirs: BTreeMap<i32, Vec<LogDirDescription>> =
        dirs.into_iter().filter_map(|(id, dirs)| Some((id, absences.record(Fact::LogDirs, dirs)?))).to_map();
    let (moving, obstacle) = listed.and_then(|listed| absences.record(Fact::Reassignments, listed)).unzip();
    let quorum = quorum.and_then(|quorum| absences.record(Fact::Quorum, quorum));
    let nodes = absences.record(Fact::FencedBrokers, nodes).map(|known| known.nodes);
    let mut min_isr = absences.record(Fact::MinIsr, more_min_isrs).map(|more| {
        min_isr.extend(more);
        min_isr
    });
    let missing_offsets_topic = absences.record(Fact::Coordinators, missing_offsets_topic).flatten();
    let mut facts = Facts {
        evidence,
        live: live.clone(),
        fenced: nodes.as_ref().map(|nodes| nodes.iter().filter(|node| node.fenced).map(|node| node.id).collect()),
        quorum,
        held_back: absences.record(Fact::Transactions, held_back),
        now_ms: TimestampMs::now().0,
        request_ms,
        network: sampling.network,
        certificates,
        ..Facts::default()
    };
    let (last, isr_changes) = match watched? {
        None => (first, Vec::new()),
        Some((last, changes)) => {
            facts.isr_changes = Some(changes.iter().map(|replicas| replicas[0].at.clone()).collect());
            facts.watched = first_at.elapsed();
            (last, changes.concat())
        }
    };
    if sampling.network.is_some() && !sampling.sample.is_zero() {
        let seconds = now.elapsed().as_secs_f64();
        for (id, now) in log_dirs::describe(cluster, &live).await {
            if let (Ok(now), Some(then)) = (now, log_dirs.get(&id)) {
                facts.growth.insert(id, (size(&now) - size(then)).max(0) as f64 / seconds);
            }
        }
    }
    facts.log_dirs = log_dirs;

    if let Some(min_isr) = &mut min_isr {
        // A topic that was deleted during the sample has no configs to hide.
        min_isr.retain(|topic, _| last.topics.contains_key(topic));
    }
    classify_partitions(&last, min_isr.as_ref(), rule, moving.as_ref().unwrap_or(&BTreeMap::new()), &mut facts);
    facts.moving = moving.map(|moving| moving.into_keys().collect());
    facts.causes = causes(&facts, &last);
    let unregistered: Vec<i32> = nodes.iter().flatten().filter(|node| node.host.is_empty()).map(|n| n.id).collect();
    for cause in facts.causes.iter_mut().filter(|cause| unregistered.contains(&cause.broker)) {
        "is down".clone_into(&mut cause.what);
    }

    let unprotected = UnprotectedPartitions::of(obstacle.flatten(), &last);
    let inspection = Inspection {
        facts,
        absences,
        unregistered,
        metadata: last,
        isr_changes,
        unprotected,
        broken_addresses,
        missing_offsets_topic,
        ..Inspection::default()
    };
    Ok((inspection, coordinators))
}

/// Polls all ISRs for the duration of the sample, because an ISR that shrinks and expands again looks unchanged at the
/// end. Returns the last metadata and every change.
async fn watch_isrs(cluster: &Cluster, first: &Metadata, time: Duration) -> Result<(Metadata, Vec<Vec<IsrChange>>)> {
    let started = Instant::now();
    let mut changes = Vec::new();
    let mut last: Option<Metadata> = None;
    let mut pause = ISR_POLL_INTERVAL;
    loop {
        let left = time.saturating_sub(started.elapsed());
        tokio::time::sleep(pause.min(left)).await;
        let sent = Instant::now();
        let now = cluster.metadata(Topics::All).await?;
        pause = ISR_POLL_INTERVAL.max(sent.elapsed() * ISR_POLL_TIME_FACTOR);
        changes.extend(changed_isrs(last.as_ref().unwrap_or(first), &now));
        if started.elapsed() >= time {
            return Ok((now, changes));
        }
        last = Some(now);
    }
}

fn causes(facts: &Facts, metadata: &Metadata) -> Vec<Cause> {
    let placed = metadata.topics.iter().flat_map(|(topic, t)| {
        t.partitions.iter().map(move |p| Placed {
            topic,
            replicas: &p.replicas,
            leader: (p.leader >= 0).then_some(p.leader),
        })
    });
    let fenced: BTreeSet<i32> = facts.fenced.iter().flatten().copied().to_set();
    causes::find(&facts.evidence, &fenced, facts.quorum.as_ref(), placed)
}

fn size(dirs: &[LogDirDescription]) -> i64 {
    dirs.iter().flat_map(|dir| &dir.replicas).map(|r| r.size).sum()
}

fn classify_partitions(
    metadata: &Metadata,
    min_isr: Option<&BTreeMap<String, Option<usize>>>,
    rule: MinIsrRule,
    moving: &BTreeMap<At, Moving>,
    facts: &mut Facts,
) {
    facts.under_min_isr = min_isr.map(|_| Vec::new());
    // Without a controller, the metadata goes on listing dead brokers as leaders and in-sync replicas.
    let down: BTreeSet<i32> = facts.evidence.down().to_set();
    for topic in metadata.topics.values() {
        for p in &topic.partitions {
            let isr: Vec<i32> = p.isr.iter().copied().filter(|id| !down.contains(id)).collect();
            let at = (topic.name.clone(), p.index);
            if p.leader < 0 || down.contains(&p.leader) {
                facts.offline.push(at.clone());
            }
            let wanted = min_isr.and_then(|all| *all.get(&topic.name)?).unwrap_or(1);
            let wanted = rule.needed(wanted, p.replicas.len());
            if let Some(under) = facts.under_min_isr.as_mut().filter(|_| isr.len() < wanted) {
                under.push(at.clone());
            }
            if let Some(first) = p.replicas.first().filter(|first| p.leader >= 0 && p.isr.contains(first)) {
                let (own, lost) = facts.preferred.entry(*first).or_default();
                *own += 1;
                *lost += usize::from(p.leader != *first);
            }
            let adding = moving.get(&at).map_or(&[][..], |moving| &moving.adding);
            let out = in_sync::out_of_sync(&p.replicas, &isr, (p.leader >= 0).then_some(p.leader), adding);
            if !out.is_empty() {
                facts.under_replicated.push((at, out));
            }
        }
    }
    // A partition that is under its minimum is a fact. That there is none needs the configs of every topic.
    if min_isr.is_some_and(|all| all.values().any(Option::is_none)) {
        facts.under_min_isr.take_if(|under| under.is_empty());
    }
}

/// Returns the changes of each partition whose ISR differs between two snapshots.
fn changed_isrs(first: &Metadata, second: &Metadata) -> Vec<Vec<IsrChange>> {
    let mut changed = Vec::new();
    for topic in second.topics.values() {
        let Some(before) = first.topics.get(&topic.name).filter(|before| before.id == topic.id) else { continue };
        for (then, now) in before.partitions.iter().zip(&topic.partitions) {
            let change = |broker: &i32, has_joined| IsrChange {
                at: (topic.name.clone(), now.index),
                broker: *broker,
                has_joined,
            };
            // A replica that a reassignment has removed has not fallen out of sync.
            let has_left = |id: &&i32| !now.isr.contains(id) && now.replicas.contains(id);
            let left = then.isr.iter().filter(has_left).map(|id| change(id, false));
            let joined = now.isr.iter().filter(|id| !then.isr.contains(id)).map(|id| change(id, true));
            changed.extend(Some(Vec::from_iter(left.chain(joined))).filter(|replicas| !replicas.is_empty()));
        }
    }
    changed
}

/// Returns whether a probe goes on that has measured these latencies, in milliseconds.
fn needs_probe(latencies: &[f64], elapsed: Duration, sample: Duration) -> bool {
    let shortest_ms = latencies.iter().copied().fold(f64::INFINITY, f64::min);
    let has_slow_response = latencies.iter().any(|ms| ms - shortest_ms >= MAX_PROBE_TIME.as_secs_f64() * 1e3);

    // The shortest round trip is subtracted, so one request measures nothing.
    let wanted = match (elapsed < MAX_PROBE_TIME, has_slow_response) {
        (true, _) => PROBE_REQUESTS,
        (false, true) => CONFIRMING_REQUESTS,
        (false, false) => 2,
    };
    latencies.len() < wanted || elapsed < sample
}

/// Measures the latency of small sequential requests, to all brokers concurrently.
async fn probe(cluster: &Cluster, brokers: &[i32], sample: Duration) -> BTreeMap<i32, Vec<f64>> {
    let mut probes = JoinSet::new();
    let permits = Arc::new(Semaphore::new(MAX_PROBES_IN_FLIGHT));
    for &id in brokers {
        let cluster = cluster.clone();
        let permits = Arc::clone(&permits);
        probes.spawn(async move {
            // Unlike a Metadata response, this one does not grow with the number of brokers.
            let request = api_versions_request();
            let started = Instant::now();
            let mut times = Vec::new();
            while needs_probe(&times, started.elapsed(), sample) {
                let Ok(connection) = cluster.connection(Target::Broker(id)).await else { break };
                let permit = permits.acquire().await;
                let sent = Instant::now();
                if connection.send(&request).await.is_err() {
                    break;
                }
                times.push(sent.elapsed().as_secs_f64() * 1e3);
                drop(permit);
                if times.len() >= PROBE_REQUESTS {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            }
            times.sort_rows_by(f64::total_cmp);
            (id, times)
        });
    }
    let mut found = BTreeMap::new();
    while let Some(Ok((id, times))) = probes.join_next().await {
        found.insert(id, times);
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::Missing;
    use logbus_client::scripted;

    #[test]
    fn a_distant_broker_gets_two_requests_unless_one_of_them_is_slow() {
        let goes_on = |latencies: &[f64]| needs_probe(latencies, Duration::from_millis(160), Duration::ZERO);
        assert!(goes_on(&[80.0]));
        assert!(!goes_on(&[80.0, 85.0]));
        assert!(goes_on(&[80.0, 300.0, 80.0, 80.0]));
        assert!(!goes_on(&[80.0, 300.0, 80.0, 80.0, 80.0]));
    }

    #[tokio::test]
    async fn a_partition_whose_leader_does_not_respond_is_offline() {
        let topics = [scripted::topic("t", &[scripted::NODE, 2, -1])];
        let script = move |request: &scripted::MockRequest| {
            (request.key == logbus_wire::api::ApiKey::Metadata).then(|| request.metadata(&topics)).flatten()
        };
        let metadata = scripted::cluster(script).await.metadata(Topics::All).await.unwrap();
        let missing =
            vec![Missing::Broker { id: 2, address: String::new(), why: Default::default(), is_displaced: false }];
        let mut facts = Facts { evidence: Evidence { controller: None, missing }, ..Facts::default() };
        classify_partitions(&metadata, None, MinIsrRule::Capped, &BTreeMap::new(), &mut facts);
        assert_eq!(facts.offline, [("t".to_owned(), 1), ("t".to_owned(), 2)]);
    }

    #[tokio::test]
    async fn min_isr_follows_the_clusters_rule_and_needs_every_config() {
        let mut topic = scripted::topic("t", &[scripted::NODE]);
        topic.partitions[0].isr_nodes = vec![scripted::NODE];
        let script = move |request: &scripted::MockRequest| {
            (request.key == logbus_wire::api::ApiKey::Metadata)
                .then(|| request.metadata(std::slice::from_ref(&topic)))?
        };
        let metadata = scripted::cluster(script).await.metadata(Topics::All).await.unwrap();
        let under = |min_isr, rule| {
            let min_isrs = BTreeMap::from([("t".to_owned(), min_isr)]);
            let mut facts = Facts::default();
            classify_partitions(&metadata, Some(&min_isrs), rule, &BTreeMap::new(), &mut facts);
            facts.under_min_isr.map(|under| under.len())
        };
        assert_eq!(under(Some(2), MinIsrRule::Capped), Some(0));
        assert_eq!(under(Some(2), MinIsrRule::Uncapped), Some(1));
        assert_eq!(under(None, MinIsrRule::Capped), None);
    }
}
