//! Refreshes the costly facts, such as latency, open transactions and certificates. Every poller does it in this way.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tokio::time::{sleep, timeout};

use crate::poller::now_ms;
use crate::snapshot::ClusterSnapshot;
use logbus_client::Cluster;
use logbus_findings::diagnosis::Memory;
use logbus_findings::probe::Probing;
use logbus_findings::survey::Survey;
use logbus_findings::{Check, Evaluation, FindingId, Options, Snapshot, checks, take_survey};
use logbus_ops::health::Sampling;

const SAMPLING: Sampling = Sampling { sample: Duration::from_secs(1), network: None };
const TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest pause between two surveys while the cluster's problems stay the same.
const MIN_PAUSE: Duration = Duration::from_secs(15);
/// A survey fetches everything about every partition, so the pause is also one second for this many partitions.
const PARTITIONS_PER_SECOND: usize = 250;
/// A change in the cluster's problems divides the pause by this.
const HURRY: u32 = 10;

/// One attempt to take a survey. Recordings store it.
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

/// Takes surveys of one cluster.
pub struct SurveyPoller {
    client: Cluster,
    previous: Option<Arc<Survey>>,
    options: Options,
    memory: Memory,
    pause: Duration,
}

impl SurveyPoller {
    /// Creates a poller. Its results show what the client's principal may see.
    pub fn new(client: Cluster) -> SurveyPoller {
        let options = Options { sampling: SAMPLING, ..Options::default() };
        SurveyPoller { client, previous: None, options, memory: Memory::default(), pause: MIN_PAUSE }
    }

    /// Adds the results of a probe to the surveys.
    pub fn with_probing(mut self, probing: Probing) -> SurveyPoller {
        self.options.probing = probing;
        self
    }

    /// Takes the next survey.
    pub async fn poll(&mut self) -> SurveyResult {
        let result = match timeout(TIMEOUT, take_survey(&self.client, &self.options, &mut self.memory)).await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(_) => Err(format!("the checks did not finish within {} s", TIMEOUT.as_secs())),
        };

        let previous = self.previous.take();
        let mut error = None;
        match result {
            Ok(mut survey) => {
                survey.confirm_with(previous.as_deref());
                self.pause = MIN_PAUSE.max(Duration::from_secs((survey.partitions / PARTITIONS_PER_SECOND) as u64));
                self.previous = Some(Arc::new(survey));
            }
            Err(why) => error = Some(why),
        }

        let expires_ms = now_ms() + (self.pause + TIMEOUT).as_millis() as i64;
        SurveyResult { expires_ms, survey: self.previous.clone(), error }
    }

    /// Takes the survey for a single frame, and a second one if a finding needs confirmation.
    pub async fn poll_once(mut self) -> SurveyResult {
        let first = self.poll().await;
        if first.survey.as_ref().is_some_and(|survey| survey.needs_confirmation()) { self.poll().await } else { first }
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
    pub(crate) async fn poll_forever(mut self, mut on_result: impl FnMut(SurveyResult) -> bool) {
        while on_result(self.poll().await) {
            let has_failed = self.previous.is_none();
            self.pause(|| has_failed).await;
        }
    }
}

/// Applies a result. It is not redacted, so it must come from a client with the same grants as the snapshot's reader.
pub fn apply(cluster: &mut ClusterSnapshot, result: SurveyResult) {
    cluster.history.survey = Some(result);
}

/// Returns the latest survey, unless it has failed or is too old to be evidence.
pub fn current(cluster: &ClusterSnapshot) -> Option<&Arc<Survey>> {
    cluster.history.survey.as_ref().filter(|result| cluster.now < result.expires_ms)?.survey.as_ref()
}

/// Returns all that a poller knows as the input of the evaluation, with a verdict on every group.
pub fn full_snapshot(cluster: &ClusterSnapshot) -> Snapshot {
    crate::findings::snapshot(cluster, cluster.group_verdicts().collect())
}

/// Returns the findings and the checks.
pub fn evaluate(cluster: &ClusterSnapshot) -> Evaluation {
    full_snapshot(cluster).evaluate()
}

/// Returns the check of the connectors from their latest poll, which needs no survey.
pub fn connectors_check(cluster: &ClusterSnapshot) -> Option<Check> {
    crate::findings::connect_facts(cluster).as_ref().map(checks::of_connectors)
}

/// Returns the IDs of the problems that the polls show. When they change, the last survey is out of date.
pub fn polled_problems(cluster: &ClusterSnapshot) -> Vec<FindingId> {
    let snapshot = Snapshot { survey: None, ..crate::findings::snapshot(cluster, Vec::new()) };
    snapshot.findings().into_iter().map(|finding| finding.id).collect()
}
