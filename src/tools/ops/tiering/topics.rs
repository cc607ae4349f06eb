//! Finds the tiered topics and their rules.

use crate::Result;
use crate::configs::{self, ConfigEntry, Resource, ResourceConfigs};
use logbus_client::{Cluster, ErrorKind};
use logbus_tiering::Rules;

const DEFAULT_SEGMENT_BYTES: i64 = 1 << 30;

/// A topic with `remote.storage.enable=true`.
#[derive(Clone, Debug)]
pub struct TieredTopic {
    /// The name.
    pub name: String,
    pub(super) rules: Rules,
    pub(super) segment_bytes: i64,
}

impl TieredTopic {
    /// Reads a topic's effective configs through `value`. Returns `None` if the topic is not tiered.
    pub fn read<'a>(name: &str, value: &dyn Fn(&str) -> Option<&'a str>) -> Option<TieredTopic> {
        // Most topics are not tiered, and a poller asks about each of them.
        value("remote.storage.enable").filter(|flag| is_true(flag))?;
        let number = |key| value(key)?.trim().parse::<i64>().ok().filter(|bytes| *bytes > 0);
        Some(TieredTopic {
            name: name.to_owned(),
            rules: Rules::from_configs(|key| value(key).map(str::to_owned)),
            segment_bytes: number("internal.segment.bytes")
                .or(number("segment.bytes"))
                .unwrap_or(DEFAULT_SEGMENT_BYTES),
        })
    }

    /// Returns whether new segments are uploaded.
    pub const fn copies(&self) -> bool {
        self.rules.copies
    }

    /// Like [`TieredTopic::read`], for the result of DescribeConfigs.
    pub fn from_entries(name: &str, entries: &[ConfigEntry]) -> Option<TieredTopic> {
        TieredTopic::read(name, &|key| entries.iter().find(|entry| entry.name == key)?.value.as_deref())
    }
}

/// The tiered topics among some topics.
#[derive(Clone, Debug, Default)]
pub struct Discovery {
    /// The topics.
    pub topics: Vec<TieredTopic>,
    /// Whether the configs of some topics cannot be read.
    pub is_incomplete: bool,
}

/// Returns those of `names` that are tiered.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn discover(cluster: &Cluster, names: &[&str]) -> Result<Discovery> {
    let mut found = Discovery::default();
    let mut tiered = Vec::new();
    for (name, flag) in configs::topic_values(cluster, names, "remote.storage.enable").await? {
        found.is_incomplete |= flag.is_err();
        tiered.extend(flag.ok().flatten().filter(|flag| is_true(flag)).map(|_| Resource::topic(&name)));
    }
    if tiered.is_empty() {
        return Ok(found);
    }
    for ResourceConfigs { resource, result } in configs::describe(cluster, &tiered, false).await? {
        match result {
            Ok(entries) => found.topics.extend(TieredTopic::from_entries(&resource.name, &entries)),
            Err(refusal) => found.is_incomplete |= refusal.kind() != ErrorKind::Absent,
        }
    }
    Ok(found)
}

fn is_true(flag: &str) -> bool {
    flag.trim().eq_ignore_ascii_case("true")
}
