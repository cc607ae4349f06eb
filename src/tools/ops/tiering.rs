//! The sizes and the uploads of tiered topics (KIP-405), on any cluster.
//!
//! No request reports remote segments, so `remote_metadata` replays `__remote_log_metadata` and turns the segments
//! into sizes. `uploads`, which is pure, decides whether uploads are behind. A [`Poller`] sends the requests, and
//! `gaps` finds remote offsets without a segment. [`protection`] refuses changes that would damage the metadata.

mod gaps;
mod poller;
pub mod protection;
mod topics;
mod uploads;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use gaps::MetadataGap;
pub use logbus_tiering::METADATA_TOPIC;
pub use poller::Poller;
pub use topics::{Discovery, TieredTopic, discover};
pub use uploads::{Cause, Delay, Uploads};

/// The state of a cluster's tiered topics. Recordings of `top` store it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tiers {
    /// The partitions, by topic and index.
    pub topics: BTreeMap<String, BTreeMap<i32, PartitionTiers>>,
    /// Whether there may be more tiered topics, because the configs of some topics cannot be read.
    pub is_incomplete: bool,
}

impl Tiers {
    /// Returns every partition with its topic and index.
    pub fn partitions(&self) -> impl Iterator<Item = (&str, i32, &PartitionTiers)> {
        self.topics.iter().flat_map(|(topic, all)| all.iter().map(move |(index, one)| (topic.as_str(), *index, one)))
    }

    /// Returns a partition, if its topic is tiered.
    pub fn partition(&self, topic: &str, index: i32) -> Option<&PartitionTiers> {
        self.topics.get(topic)?.get(&index)
    }

    /// Returns the size of a topic, if it is tiered. A figure is unknown if that of any partition is.
    pub fn topic_size(&self, topic: &str) -> Option<TierSize> {
        let add = |a: Option<i64>, b: Option<i64>| Some(a?.saturating_add(b?));
        self.topics.get(topic)?.values().map(|partition| partition.size).reduce(|a, b| TierSize {
            local_bytes: add(a.local_bytes, b.local_bytes),
            remote_bytes: add(a.remote_bytes, b.remote_bytes),
            total_bytes: add(a.total_bytes, b.total_bytes),
            is_estimate: a.is_estimate || b.is_estimate,
        })
    }
}

/// The state of a tiered partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionTiers {
    /// The sizes.
    pub size: TierSize,
    /// The offset after the last uploaded record, or `None` if no upload is known.
    pub uploaded_end: Option<i64>,
    /// The state of the uploads.
    pub uploads: Uploads,
    /// Remote offsets that the metadata topic has no segment for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap: Option<MetadataGap>,
}

/// The size of a partition or a topic in each tier. A figure is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TierSize {
    /// Bytes on the leader's disk.
    pub local_bytes: Option<i64>,
    /// Bytes in remote storage, without indexes. Overlapping copies count once.
    pub remote_bytes: Option<i64>,
    /// Bytes of the whole log. Records that are in both tiers count once.
    pub total_bytes: Option<i64>,
    /// Whether the last two are estimated from offsets.
    pub is_estimate: bool,
}

impl TierSize {
    /// Formats the remote or the total size: `~` marks an estimate, and `-` an unknown size.
    pub fn format(&self, bytes: Option<i64>) -> String {
        let mark = if self.is_estimate { "~" } else { "" };
        bytes.map_or_else(|| "-".to_owned(), |bytes| format!("{mark}{}", logbus_model::format::size(bytes)))
    }
}
