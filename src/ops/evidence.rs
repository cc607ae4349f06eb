//! What a verdict rests on: an active controller, and an answer of every broker that it is about. Metadata tells what its
//! broker believes; without these two it may be hours old, and nothing may be called well on its word.
//!
//! The whole way: before a command, a Kafka-named tool, a REST answer, a runbook or `top` calls anything well,
//! `ops/evidence` asks for the active controller and for a word of every broker that should serve, and each face says
//! who is missing; `ops/causes` and `ops/in_sync` have the findings and the rules that all share. `client/silence`
//! keeps that short: it tells a broker at work on an answer from one that hangs by a second connection, and remembers
//! who did not answer.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use crate::Result;
use logbus_client::{ClientError, Cluster, Metadata, Target, Topics};
use logbus_model::{ErrorCode, SortRows as _};
use logbus_wire::messages::describe_quorum::DescribeQuorumResponse;
use logbus_wire::messages::metadata::MetadataRequest;

/// So long a new controller is waited for: the lead that is handed over is taken long before.
const ELECTION: Duration = Duration::from_millis(700);
/// So long a controller that is there may take for an answer: garbage is collected, disks are slow.
const SILENCE: Duration = Duration::from_secs(2);
/// It answers within so many times the round trip of a simple question, however slow the machines and the way to them.
const ROUND_TRIPS: u32 = 20;
/// A way slower than this is taken for a fault.
const LONGEST: Duration = Duration::from_secs(5);
/// What is said where the cluster does not say more.
const NOBODY: &str = "no active controller answers";
/// How often the cluster is asked again whether a broker that does not answer still counts.
const LOOKS_AGAIN: usize = 3;
/// Between two questions whether there is one now.
const PAUSE: Duration = Duration::from_millis(200);

/// Who answered for what a cluster says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Evidence {
    /// The active controller, where the cluster names it.
    pub controller: Option<i32>,
    /// Who did not answer; nobody, when all that is told is of now.
    pub missing: Vec<Missing>,
}

/// One who did not answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "missing")]
pub enum Missing {
    /// No controller is active: what brokers tell of partitions, and of each other, was so when there was one.
    Controller {
        /// Since when, in the broker's words, or how it was seen.
        why: String,
    },
    /// A broker that the cluster takes for one that serves.
    Broker {
        /// `node.id`.
        id: i32,
        /// Where it should answer.
        address: String,
        /// What came instead.
        why: String,
    },
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Missing::Controller { why } => write!(f, "{why}: what brokers tell of partitions may be old"),
            Missing::Broker { id, address, why } => write!(f, "broker {id} does not answer ({address}: {why})"),
        }
    }
}

impl Missing {
    /// The command that shows more.
    pub fn next(&self) -> String {
        match self {
            Missing::Controller { .. } => "logbus quorum describe".to_owned(),
            Missing::Broker { id, .. } => format!("logbus brokers describe {id}"),
        }
    }
}

impl Evidence {
    /// Asks every broker that the cluster takes for one that serves, and for the active controller. Where the broker that
    /// this client began with has lost the controller and another has not, that one is asked from then on.
    pub async fn gather(cluster: &Cluster) -> Result<Evidence> {
        let metadata = cluster.metadata(Topics::None).await?;
        let (silent, controller) = tokio::join!(silent(cluster, &metadata), controller(cluster, &metadata));
        let silent = if silent.is_empty() || controller.is_err() { silent } else { still_live(cluster, silent).await };
        let (controller, why) = match controller {
            Ok(id) => (id, None),
            Err(why) => {
                cluster.expect_no_elections();
                (None, Some(Missing::Controller { why }))
            }
        };
        Ok(Evidence { controller, missing: why.into_iter().chain(silent).collect() })
    }

    /// Whether there is an active controller right now, or why it is taken for missing.
    pub async fn leader_now(cluster: &Cluster) -> Result<Result<Option<i32>, String>> {
        let metadata = cluster.metadata(Topics::None).await?;
        let answer = cluster.ask_who_leads(Target::Any).await;
        Ok(led_by(answer, &metadata).map_err(|told| told.unwrap_or_else(|| NOBODY.to_owned())))
    }

    /// Whether all answered.
    pub const fn is_whole(&self) -> bool {
        self.missing.is_empty()
    }

    /// Whether there is an active controller.
    pub fn is_led(&self) -> bool {
        !self.missing.iter().any(|missing| matches!(missing, Missing::Controller { .. }))
    }

    /// Brokers that should serve and do not answer.
    pub fn silent(&self) -> impl Iterator<Item = i32> {
        self.missing.iter().filter_map(|missing| match missing {
            Missing::Broker { id, .. } => Some(*id),
            Missing::Controller { .. } => None,
        })
    }
}

/// Those that the cluster still takes for brokers that serve a moment later: it learns of a crash within a fraction of a second,
/// and what it knows itself is no gap in what it says.
async fn still_live(cluster: &Cluster, mut silent: Vec<Missing>) -> Vec<Missing> {
    for _ in 0..LOOKS_AGAIN {
        sleep(PAUSE).await;
        let Ok(now) = cluster.metadata(Topics::None).await else { return silent };
        silent.retain(|missing| !matches!(missing, Missing::Broker { id, .. } if !now.brokers.contains_key(id)));
        if silent.is_empty() {
            break;
        }
    }
    silent
}

async fn silent(cluster: &Cluster, metadata: &Metadata) -> Vec<Missing> {
    let mut asked = JoinSet::new();
    for broker in metadata.brokers.values().cloned() {
        let cluster = cluster.clone();
        asked.spawn(async move {
            let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
            let why = cluster.request(Target::Broker(broker.id), &request).await.err()?;
            Some(Missing::Broker { id: broker.id, address: broker.address(), why: why.reason() })
        });
    }
    let mut silent: Vec<Missing> = asked.join_all().await.into_iter().flatten().collect();
    silent.sort_rows_by_key(|missing| if let Missing::Broker { id, .. } = missing { *id } else { -1 });
    silent
}

/// The active controller, `None` where the cluster has one and does not say which; or why it is taken for missing.
async fn controller(cluster: &Cluster, metadata: &Metadata) -> Result<Option<i32>, String> {
    // Whoever cannot be reached is asked below, and fails there.
    let _ = cluster.prepare_to_ask(Target::Any).await;
    let begun = Instant::now();
    let _ = cluster.metadata(Topics::None).await;
    let round_trip = begun.elapsed();
    let slowly = |usual: Duration| Instant::now() + usual.max(round_trip * ROUND_TRIPS).min(LONGEST);
    // Who waits longer for slow brokers does so for a slow controller.
    let patience = cluster.config().patience.unwrap_or_default();
    let (until, silent_until) = (slowly(ELECTION), slowly(SILENCE).max(Instant::now() + patience));
    let mut why = NOBODY.to_owned();
    loop {
        match timeout_at(silent_until, cluster.ask_who_leads(Target::Any)).await {
            Err(_) => break,
            Ok(answer) => match led_by(answer, metadata) {
                Ok(id) => return Ok(id),
                Err(told) => why = told.unwrap_or(why),
            },
        }
        if Instant::now() + PAUSE >= until {
            break;
        }
        sleep(PAUSE).await;
    }
    // One broker may have lost it, and others not.
    for (id, broker) in &metadata.brokers {
        let until = Instant::now() + PAUSE.max(round_trip * ROUND_TRIPS / 4).min(LONGEST);
        if let Ok(answer) = timeout_at(until, cluster.ask_who_leads(Target::Broker(*id))).await
            && let Ok(leader) = led_by(answer, metadata)
        {
            cluster.begin_with(broker);
            return Ok(leader);
        }
    }
    Err(why)
}

/// What an answer proves.
fn led_by(
    answer: Result<DescribeQuorumResponse, ClientError>,
    metadata: &Metadata,
) -> Result<Option<i32>, Option<String>> {
    let named = || Ok((metadata.controller >= 0).then_some(metadata.controller));
    let answer = match answer {
        Ok(answer) => answer,
        // Clusters that do not speak of their quorum: their word for the controller is all there is.
        Err(ClientError::Unsupported { .. }) if metadata.controller >= 0 => return named(),
        Err(_) => return Err(None),
    };
    match ErrorCode::from_code(answer.error_code) {
        ErrorCode::None => {}
        // Whoever may not ask was told so by the controller.
        ErrorCode::ClusterAuthorizationFailed => return named(),
        _ => return Err(answer.error_message.filter(|message| !message.is_empty())),
    }
    let leader = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|p| p.leader_id).find(|id| *id >= 0);
    leader.map(Some).ok_or(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Side;
    use crate::quorum::describe_soon;
    use logbus_client::{ClientConfig, scripted};
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::describe_cluster::DescribeClusterResponse;
    use logbus_wire::messages::describe_quorum::{
        DescribeQuorumResponsePartitionData, DescribeQuorumResponseTopicData,
    };

    fn answer(leader_id: i32, error: ErrorCode, message: &str) -> Result<DescribeQuorumResponse, ClientError> {
        let partitions = vec![DescribeQuorumResponsePartitionData { leader_id, ..Default::default() }];
        Ok(DescribeQuorumResponse {
            error_code: error.code(),
            error_message: Some(message.to_owned()),
            topics: vec![DescribeQuorumResponseTopicData { partitions, ..Default::default() }],
            ..Default::default()
        })
    }

    #[test]
    fn only_a_leader_or_its_refusal_proves_that_there_is_one() {
        let metadata = Metadata { controller: 2, ..Default::default() };
        assert_eq!(led_by(answer(3, ErrorCode::None, ""), &metadata), Ok(Some(3)));
        assert_eq!(led_by(answer(-1, ErrorCode::ClusterAuthorizationFailed, ""), &metadata), Ok(Some(2)));
        assert_eq!(led_by(answer(-1, ErrorCode::None, ""), &metadata), Err(None));
        let told = led_by(answer(3, ErrorCode::NotController, "no active controller since noon"), &metadata);
        assert_eq!(told, Err(Some("no active controller since noon".to_owned())));
    }

    /// A client with much patience, of a cluster whose controller takes longer than any that is waited for otherwise.
    async fn slow_controller() -> Cluster {
        let slow = scripted::cluster(|asked| match asked.key {
            ApiKey::DescribeCluster => asked.answer(&DescribeClusterResponse::default()),
            ApiKey::DescribeQuorum => {
                tokio::task::block_in_place(|| std::thread::sleep(2 * SILENCE));
                asked.answer(&answer(3, ErrorCode::None, "").unwrap())
            }
            _ => None,
        });
        Cluster::new(ClientConfig { patience: Some(Duration::from_secs(60)), ..slow.await.config().clone() })
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn a_slow_controller_is_waited_for_as_long_as_a_slow_broker() {
        let (one, other) = (slow_controller().await, slow_controller().await);
        let (evidence, quorum) = tokio::join!(Evidence::gather(&one), describe_soon(&other, Side::Brokers));
        assert_eq!((evidence.unwrap().controller, quorum.unwrap().leader_id), (Some(3), 3));
    }
}
