//! Refreshes the costly facts, such as latency, open transactions and certificates. Every poller does it in this way.

mod last_polls;

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::time::{sleep, timeout};

pub use self::last_polls::LastPolls;
use crate::findings;
use crate::poller::now_ms;
use crate::snapshot::ClusterSnapshot;
use logbus_client::Cluster;
use logbus_findings::collect::{Collected, Memory, collect};
use logbus_findings::probe::Probing;
use logbus_findings::survey::Survey;
use logbus_findings::{FindingId, Snapshot, Thresholds};
use logbus_ops::health::{self, Sampling};

const SAMPLE: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest pause between two surveys while the cluster's problems stay the same.
const MIN_PAUSE: Duration = Duration::from_secs(15);
/// A survey fetches everything about every partition, so the pause is also one second for this many partitions.
const PARTITIONS_PER_SECOND: usize = 250;
/// A change in the cluster's problems divides the pause by this.
const HURRY: u32 = 10;

/// The latest survey of a snapshot. Recordings store it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SurveyResult {
    /// When the next result is overdue, in milliseconds since the epoch.
    pub expires_ms: i64,
    /// The facts, unless the attempt failed.
    #[serde(serialize_with = "serialize_shared", deserialize_with = "deserialize_shared")]
    pub survey: Option<Arc<Survey>>,
    /// The reason why it failed.
    pub error: Option<String>,
}

fn serialize_shared<S: Serializer>(survey: &Option<Arc<Survey>>, serializer: S) -> Result<S::Ok, S::Error> {
    survey.as_deref().serialize(serializer)
}

fn deserialize_shared<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Arc<Survey>>, D::Error> {
    Ok(Option::<Survey>::deserialize(deserializer)?.map(Arc::new))
}

/// One attempt to collect the costly evidence.
#[derive(Clone)]
pub struct SurveyPoll {
    /// When the next one is overdue, in milliseconds since the epoch.
    pub expires_ms: i64,
    /// The evidence, or the reason why there is none.
    pub collected: Result<Arc<Collected>, String>,
}

/// Takes surveys of one cluster.
pub struct SurveyPoller {
    client: Cluster,
    last_polls: LastPolls,
    thresholds: Thresholds,
    probing: Probing,
    memory: Memory,
    pause: Duration,
}

impl SurveyPoller {
    /// Creates a poller. Its results show what the client's principal may see.
    pub fn new(client: Cluster, last_polls: LastPolls) -> SurveyPoller {
        SurveyPoller {
            client,
            last_polls,
            thresholds: Thresholds::default(),
            probing: Probing::Off,
            memory: Memory::default(),
            pause: MIN_PAUSE,
        }
    }

    /// Sets the thresholds, which decide what evidence is needed.
    #[must_use]
    pub fn with_thresholds(self, thresholds: Thresholds) -> SurveyPoller {
        SurveyPoller { thresholds, ..self }
    }

    /// Adds the results of a probe to the surveys.
    #[must_use]
    pub fn with_probing(self, probing: Probing) -> SurveyPoller {
        SurveyPoller { probing, ..self }
    }

    /// Takes the next survey.
    pub async fn poll(&mut self) -> SurveyPoll {
        let collected = match timeout(TIMEOUT, self.collect()).await {
            Ok(result) => result.map(Arc::new).map_err(|error| error.to_string()),
            Err(_) => Err(format!("the checks did not finish within {} s", TIMEOUT.as_secs())),
        };

        if let Ok(collected) = &collected {
            let partitions: usize = collected.inspection.metadata.topics.values().map(|t| t.partitions.len()).sum();
            self.pause = MIN_PAUSE.max(Duration::from_secs((partitions / PARTITIONS_PER_SECOND) as u64));
        }
        SurveyPoll { expires_ms: now_ms() + (self.pause + TIMEOUT).as_millis() as i64, collected }
    }

    fn collect(&mut self) -> logbus_client::BoxFuture<'_, logbus_ops::Result<Collected>> {
        let SurveyPoller { client, last_polls, thresholds, probing, memory, .. } = self;
        let sampling = Sampling { sample: SAMPLE, network: thresholds.network };
        Box::pin(async move {
            let inspection = Box::pin(health::inspect(client, last_polls.take_reliable(), sampling)).await?;
            Ok(Box::pin(collect(client, inspection, probing, &thresholds.limits, memory)).await)
        })
    }

    /// Waits until the next survey is due, or the last one is out of date.
    pub async fn pause(&self, is_outdated: impl Fn() -> bool) {
        for _ in 0..HURRY {
            sleep(self.pause / HURRY).await;
            if is_outdated() {
                break;
            }
        }
    }

    /// Passes each result to `on_result`, until that returns false.
    pub(crate) async fn poll_forever(mut self, mut on_result: impl FnMut(SurveyPoll) -> bool) {
        loop {
            let polled = self.poll().await;
            let has_failed = polled.collected.is_err();
            if !on_result(polled) {
                return;
            }
            self.pause(|| has_failed).await;
        }
    }
}

impl ClusterSnapshot {
    /// Applies the rules to the evidence of a survey, and keeps only their outcomes. The evidence is not redacted, so it
    /// must come from a client with the same grants as the snapshot's reader.
    pub fn take_survey(&mut self, SurveyPoll { expires_ms, collected }: SurveyPoll) {
        let is_poller = self.history.single_run.is_none();
        let survey = collected.map(|collected| {
            let mut survey = Survey::apply_rules(findings::without_groups(self, self.open_findings()), &collected);
            // A single run has no later survey, and its user has chosen the length of the sample.
            if is_poller {
                survey.confirm_with(self.history.survey.as_ref().and_then(|result| result.survey.as_deref()));
            }
            Arc::new(survey)
        });

        apply(self, SurveyResult { expires_ms, error: survey.as_ref().err().cloned(), survey: survey.ok() });
        if is_poller {
            self.update_open_findings();
        }
    }
}

/// Replaces the latest survey.
pub fn apply(cluster: &mut ClusterSnapshot, result: SurveyResult) {
    cluster.history.survey = Some(result);
}

/// Returns the latest survey, unless it has failed or is too old to be evidence.
pub fn current(cluster: &ClusterSnapshot) -> Option<&Arc<Survey>> {
    cluster.history.survey.as_ref().filter(|result| cluster.now < result.expires_ms)?.survey.as_ref()
}

/// Returns the IDs of the problems that the polls show. When they change, the last survey is out of date.
pub fn polled_problems(cluster: &ClusterSnapshot) -> Vec<FindingId> {
    let snapshot = Snapshot { survey: None, ..findings::without_groups(cluster, Arc::default()) };
    snapshot.evaluate().findings.into_iter().map(|finding| finding.id).collect()
}
