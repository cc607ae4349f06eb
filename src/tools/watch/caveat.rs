//! Lasting properties of a cluster or a principal that change what a snapshot means.

use serde::{Deserialize, Serialize};

use super::parts::Gap;
use super::samples::{PartitionSample, TopicSample};
use super::snapshot::ClusterSnapshot;
use logbus_client::{ClientError, Cluster};
use logbus_ops::in_sync::MinIsrRule;

/// A property that no later poll will fix. A poll result carries it as a [`Gap`], because its types are released and
/// cannot get another field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Caveat {
    PartialView,
    UncappedMinIsr,
}

impl Caveat {
    pub(crate) async fn all_of(cluster: &Cluster) -> Result<impl Iterator<Item = Caveat> + use<>, ClientError> {
        let partial = cluster.visibility().await?.gap().map(|_| Caveat::PartialView);
        let uncapped = (MinIsrRule::of(cluster).await? == MinIsrRule::Uncapped).then_some(Caveat::UncappedMinIsr);
        Ok(partial.into_iter().chain(uncapped))
    }

    pub(crate) fn into_gap(self) -> Gap {
        Gap { broker: None, text: self.text().to_owned() }
    }

    pub(crate) fn from_gap(gap: &Gap) -> Option<Caveat> {
        [Caveat::PartialView, Caveat::UncappedMinIsr].into_iter().find(|caveat| caveat.text() == gap.text)
    }

    const fn text(self) -> &'static str {
        match self {
            Caveat::PartialView => "what this principal may not describe",
            Caveat::UncappedMinIsr => "the cap of min.insync.replicas at the replica count",
        }
    }
}

impl ClusterSnapshot {
    /// Returns whether ACLs hide a part of the cluster, so that the snapshot cannot show it to be healthy.
    #[doc(hidden)]
    pub fn is_partial_view(&self) -> bool {
        self.seen.has(Caveat::PartialView)
    }

    /// Returns the number of in-sync replicas that `acks=all` needs, if the topic's configs are known.
    #[doc(hidden)]
    pub fn needed_in_sync(&self, topic: &TopicSample, partition: &PartitionSample) -> Option<usize> {
        let rule = if self.seen.has(Caveat::UncappedMinIsr) { MinIsrRule::Uncapped } else { MinIsrRule::Capped };
        Some(rule.needed(topic.min_isr?, partition.replicas.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::findings::poll_warnings;
    use crate::parts::{Groups, Part, PartData, PollResult};

    #[test]
    fn a_caveat_changes_the_reading_of_a_snapshot_and_is_no_warning() {
        let partition = PartitionSample { replicas: vec![1], ..PartitionSample::default() };
        let topic = TopicSample { min_isr: Some(2), ..TopicSample::default() };
        let mut snapshot = ClusterSnapshot::default();
        assert_eq!((snapshot.is_partial_view(), snapshot.needed_in_sync(&topic, &partition)), (false, Some(1)));
        let gaps = vec![Caveat::PartialView.into_gap(), Caveat::UncappedMinIsr.into_gap()];
        let answer = Ok(PartData::Groups(Groups { gaps, ..Groups::default() }));
        snapshot.take(PollResult { part: Part::Groups, begun: 1, at: 1, answer });
        assert_eq!((snapshot.is_partial_view(), snapshot.needed_in_sync(&topic, &partition)), (true, Some(2)));
        assert_eq!(poll_warnings(&snapshot), Vec::<String>::new());
    }
}
