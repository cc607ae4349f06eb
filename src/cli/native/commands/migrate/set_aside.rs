//! The check for records that logbus has set aside, which Apache Kafka never deletes.

use std::collections::{BTreeMap, BTreeSet};

use logbus_client::Cluster;
use logbus_findings::notices::Notice;
use logbus_model::{CollectRows as _, SuggestedCommand, format, plural};
use logbus_ops::doctor::Health;
use logbus_ops::migration::{Finding, Software, Status};
use logbus_watch::notices;

const CHECK: &str = "set aside";

/// Returns a warning for each logbus broker that has such records, or cannot be checked.
pub(super) async fn check(cluster: &Cluster, status: &Status) -> Vec<Finding> {
    let nodes = status.nodes.iter().filter(|node| node.broker && node.software == Some(Software::Logbus));
    let brokers = Vec::from_iter(nodes.map(|node| node.id));
    let notices = notices::fetch(cluster, &brokers, BTreeSet::new()).await;
    let mut by_broker: BTreeMap<i32, Vec<&Notice>> = BTreeMap::new();
    notices.set_aside().for_each(|notice| by_broker.entry(notice.broker).or_default().push(notice));
    let at_least = if notices.is_truncated() { "at least " } else { "" };
    let mut findings = Vec::new();
    for (broker, entries) in by_broker {
        let size = format::size(entries.iter().filter_map(|notice| notice.bytes).fold(0, i64::saturating_add));
        let partitions = entries.iter().map(|notice| (&notice.topic, notice.partition)).to_set();
        let partitions = plural(partitions.len(), "partition");
        let detail = format!("{at_least}{size} of {partitions} is set aside, and Kafka never deletes it");
        findings.push(warning(broker, detail, &entries));
    }
    for (broker, why) in &notices.failed {
        findings.push(warning(*broker, format!("cannot check for records that are set aside: {why}"), &[]));
    }
    findings
}

fn warning(broker: i32, detail: String, entries: &[&Notice]) -> Finding {
    // Only a caller who may describe the cluster gets the directories.
    let mut dirs = entries.iter().map(|notice| notice.location.as_str()).filter(|dir| !dir.is_empty()).to_set();
    if dirs.is_empty() {
        dirs.insert("LOG_DIR");
    }
    let list = dirs.into_iter().fold(SuggestedCommand::new("storage set-aside"), SuggestedCommand::arg);
    let hint = format!("before Kafka starts on that node, list it there with `{list}`, and delete it with --discard");
    let mut finding = Finding::new(CHECK, Health::Warning, detail).with_hint(hint);
    finding.nodes.push(broker);
    finding
}
