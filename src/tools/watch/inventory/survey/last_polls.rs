//! Passes the responses of the latest polls to the next survey, so that it does not collect the cluster a second time.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use logbus_client::Metadata;
use logbus_model::CollectRows as _;
use logbus_ops::cluster::Nodes;
use logbus_ops::evidence::Evidence;
use logbus_ops::health::Baseline;
use logbus_ops::log_dirs::Directories;

/// The age up to which a survey relies on the state of the nodes.
const MAX_NODES_AGE: Duration = Duration::from_secs(5);
/// The same for the partitions and their sizes, which the daemon polls this rarely on a large cluster.
const MAX_PARTITIONS_AGE: Duration = Duration::from_secs(25);

/// The responses that no survey has taken yet. Clones share them.
#[derive(Clone, Default)]
pub struct LastPolls(Arc<Mutex<Responses>>);

#[derive(Default)]
struct Responses {
    baseline: Baseline,
    nodes_at: Option<Instant>,
    log_dirs_at: Option<Instant>,
}

impl LastPolls {
    pub(crate) fn set_nodes(&self, evidence: &Evidence, brokers: &Nodes) {
        let mut responses = self.0.lock();
        responses.baseline.evidence = Some(evidence.clone());
        responses.baseline.brokers = Some(brokers.clone());
        responses.nodes_at = Some(Instant::now());
    }

    pub(crate) fn set_metadata(&self, metadata: Metadata, requested_at: Instant) {
        self.0.lock().baseline.metadata = Some((metadata, requested_at));
    }

    pub(crate) fn set_log_dirs(&self, log_dirs: BTreeMap<i32, Directories>) {
        let mut responses = self.0.lock();
        responses.baseline.log_dirs = log_dirs;
        responses.log_dirs_at = Some(Instant::now());
    }

    /// Sets `min.insync.replicas` by topic, which is 0 if it may not be read.
    pub(crate) fn set_min_isr(&self, known: &HashMap<String, usize>) {
        self.0.lock().baseline.min_isr =
            known.iter().map(|(topic, min)| (topic.clone(), (*min > 0).then_some(*min))).to_map();
    }

    /// Takes all responses.
    pub(crate) fn take(&self) -> Baseline {
        std::mem::take(&mut self.0.lock().baseline)
    }

    /// Takes the recent responses, without any failure. A poll gives up on a slow broker sooner than a survey does.
    pub(super) fn take_reliable(&self) -> Baseline {
        let Responses { mut baseline, nodes_at, log_dirs_at } = std::mem::take(&mut *self.0.lock());
        let is_within = |at: Option<Instant>, max_age| at.is_some_and(|at| at.elapsed() <= max_age);
        if !is_within(nodes_at, MAX_NODES_AGE) || !baseline.evidence.as_ref().is_some_and(Evidence::is_complete) {
            return Baseline::default();
        }

        // The requests of a survey go to the brokers that the metadata names.
        let registered = baseline.brokers.iter().flat_map(|listed| &listed.nodes);
        let live = registered.filter(|node| !node.fenced).map(|node| node.id).to_set();
        baseline
            .metadata
            .take_if(|(metadata, at)| at.elapsed() > MAX_PARTITIONS_AGE || !metadata.brokers.keys().eq(&live));

        baseline.log_dirs.retain(|_, dirs| dirs.is_ok() && is_within(log_dirs_at, MAX_PARTITIONS_AGE));
        baseline
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_ops::evidence::Missing;

    fn polled(evidence: &Evidence) -> LastPolls {
        let polls = LastPolls::default();
        polls.set_nodes(evidence, &Nodes { cluster_id: String::new(), controller: 1, nodes: Vec::new() });
        polls.set_metadata(Metadata::default(), Instant::now());
        polls
    }

    #[test]
    fn a_response_starts_only_one_survey() {
        let polls = polled(&Evidence::default());
        assert!(polls.take_reliable().metadata.is_some());
        assert!(polls.take_reliable().metadata.is_none());
    }

    #[test]
    fn a_survey_confirms_an_outage_with_its_own_timeout() {
        let missing = vec![Missing::Controller { why: "timed out".to_owned(), lacks_zookeeper: false }];
        let baseline = polled(&Evidence { controller: None, missing }).take_reliable();
        assert!(baseline.evidence.is_none() && baseline.metadata.is_none());
    }
}
