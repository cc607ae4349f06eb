//! The groups that a broker coordinates, under the names and labels of kafka-lag-exporter. As there, a value that cannot
//! be computed is NaN.

use std::collections::HashMap;

use super::exporters::{
    LAG_EXPORTER_LAG, LAG_EXPORTER_LAG_SECONDS, LAG_EXPORTER_MAX_LAG, LAG_EXPORTER_MAX_LAG_SECONDS,
    LAG_EXPORTER_OFFSET, LAG_EXPORTER_SUM_LAG, LAG_EXPORTER_TOPIC_SUM_LAG,
};
use super::positions::Position;
use super::prometheus::Page;
use crate::clusters::lag_cache::Membership;
use logbus_ops::groups::{DescribedGroup, Member};
use logbus_ops::lag::{PartitionVerdict, TopicLag};

/// The value of the member's labels in a group without members.
const UNKNOWN: &str = "unknown";

/// The lag in one partition.
#[derive(Clone, Copy)]
struct Lag {
    records: f64,
    seconds: f64,
}

pub(super) fn groups(membership: &Membership, rows: &[TopicLag], page: &mut Page) {
    for topics in rows.chunk_by(|a, b| a.group == b.group) {
        if let Some(described) = membership.groups.get(&topics[0].group).filter(|group| !group.is_share()) {
            group(&membership.cluster_id, described, topics, page);
        }
    }
}

fn group(cluster_name: &str, group: &DescribedGroup, topics: &[TopicLag], page: &mut Page) {
    let mut owners: HashMap<(&str, i32), &Member> = HashMap::new();
    for member in &group.members {
        owners.extend(member.assignment.iter().map(|(topic, partition)| ((topic.as_str(), *partition), member)));
    }

    let mut all = Vec::new();
    for row in topics {
        let labels = [("cluster_name", cluster_name), ("group", group.group.as_str()), ("topic", row.topic.as_str())];
        let mut of_topic = Vec::new();
        for verdict in row.partitions.iter().filter(|partition| partition.end.is_some()) {
            // A group with members has its assigned partitions, and an empty one has those with a committed offset.
            let owner = owners.get(&(row.topic.as_str(), verdict.partition)).copied();
            if owner.is_some() || (group.members.is_empty() && verdict.committed.is_some()) {
                of_topic.push(partition(&labels, verdict, owner, page));
            }
        }
        if !of_topic.is_empty() {
            page.add(&LAG_EXPORTER_TOPIC_SUM_LAG, &labels, total_records(&of_topic));
        }
        all.extend(of_topic);
    }

    if !all.is_empty() {
        let labels = [("cluster_name", cluster_name), ("group", group.group.as_str())];
        page.add(&LAG_EXPORTER_MAX_LAG, &labels, all.iter().map(|lag| lag.records).fold(f64::NAN, f64::max));
        page.add(&LAG_EXPORTER_MAX_LAG_SECONDS, &labels, all.iter().map(|lag| lag.seconds).fold(f64::NAN, f64::max));
        page.add(&LAG_EXPORTER_SUM_LAG, &labels, total_records(&all));
    }
}

fn partition(topic_labels: &[(&str, &str)], row: &PartitionVerdict, owner: Option<&Member>, page: &mut Page) -> Lag {
    let index = row.partition.to_string();
    let partition_labels = [
        ("partition", index.as_str()),
        ("member_host", owner.map_or(UNKNOWN, |member| &member.host)),
        ("consumer_id", owner.map_or(UNKNOWN, |member| &member.id)),
        ("client_id", owner.map_or(UNKNOWN, |member| &member.client_id)),
    ];
    let labels = [topic_labels, &partition_labels].concat();

    let lag = match Position::from(row).clamped_distance() {
        None => Lag { records: f64::NAN, seconds: f64::NAN },
        Some(records) if records > 0.0 => Lag { records, seconds: row.lag_ms.map_or(f64::NAN, |ms| ms as f64 / 1e3) },
        Some(records) => Lag { records, seconds: 0.0 },
    };
    page.add(&LAG_EXPORTER_OFFSET, &labels, row.committed.map_or(f64::NAN, |offset| offset as f64));
    page.add(&LAG_EXPORTER_LAG, &labels, lag.records);
    page.add(&LAG_EXPORTER_LAG_SECONDS, &labels, lag.seconds);
    lag
}

fn total_records(lags: &[Lag]) -> f64 {
    lags.iter().map(|lag| lag.records).filter(|records| !records.is_nan()).sum()
}
