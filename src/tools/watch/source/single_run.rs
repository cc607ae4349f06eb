//! The polls of a single run. They take turns where a poller would rely on its next round.

use std::time::{Duration, Instant};

use super::{ClusterSource, MinIsrCache};
use crate::caveat::Caveat;
use crate::parts::{Part, PartData, Poll};
use crate::poller::now_ms;
use crate::polling_client::PollingClient;
use crate::snapshot::ClusterSnapshot;
use logbus_client::Cluster;
use logbus_ops::evidence::Evidence;
use logbus_ops::health::Baseline;
use logbus_ops::in_sync::MinIsrRule;
use logbus_ops::{Result, cluster};

/// Timeout for listing reassignments. Without them, a replica that is being added would count as out of sync.
const REASSIGNMENTS_TIMEOUT: Duration = Duration::from_secs(10);

impl ClusterSource {
    /// Creates a source whose polls and surveys share the caller's client, so that only one of them waits for a node
    /// that does not respond.
    pub(crate) fn for_single_run(cluster: &Cluster) -> ClusterSource {
        let client = cluster.for_polling();
        ClusterSource::with_clients(PollingClient::same(&client), client)
    }

    /// Returns the client of a single run.
    pub(crate) const fn client(&self) -> &Cluster {
        &self.survey_client
    }

    /// Polls the brokers, partitions, disks and configs, and applies them. Returns the responses for the survey.
    pub(crate) async fn poll_cluster(&self, snapshot: &mut ClusterSnapshot) -> Result<Baseline> {
        let client = self.cluster();
        let started = Instant::now();
        let begun = now_ms();
        let mut apply = |part, data, shortfalls| {
            snapshot.apply(Poll { shortfalls, ..Poll::new(part, begun, now_ms(), Ok(data)) });
        };

        // The evidence comes first, because it leaves a bootstrap broker whose metadata is stale.
        let (evidence, listed) =
            tokio::join!(Evidence::gather_with_responders(client), cluster::listed_brokers(client));
        let ((mut evidence, responders), listed) = (evidence?, listed?);
        self.unreachable_nodes.lock().controller = !evidence.has_controller();
        let topics = self.partitions(REASSIGNMENTS_TIMEOUT).await?;
        evidence.check_zookeeper(client).await;

        // In this order, a broker that only replica lists name is known to have been down before.
        let brokers = self.classify_brokers(evidence, &responders, listed);
        apply(Part::Partitions, PartData::Partitions(topics), Vec::new());
        apply(Part::Brokers, PartData::Brokers(brokers), Vec::new());

        *self.min_isr.lock() = MinIsrCache::default();
        let (sizes, min_isr) = tokio::join!(self.log_dirs(), self.min_isr());
        let (sizes, shortfalls) = sizes.into_parts();
        apply(Part::Sizes, PartData::Sizes(sizes), shortfalls);
        let (min_isr, shortfalls) = min_isr.into_parts();
        apply(Part::Settings, PartData::Settings(min_isr), shortfalls);

        // A poller learns this with the groups, which a single run may leave out.
        if MinIsrRule::of(client).await? == MinIsrRule::Uncapped {
            snapshot.seen.add(Part::Settings, Caveat::UncappedMinIsr);
        }
        Ok(Baseline { started: Some(started), ..self.last_polls.take() })
    }
}
