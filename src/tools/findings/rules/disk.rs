//! Finds the disks that are above their limit, and names the topic that fills each.

use std::collections::BTreeMap;

use crate::cluster::{Causes, effects};
use crate::collect::{Disk, DiskContent};
use crate::reading::Reading;
use crate::rule::{Cleared, Input, Outcome};
use crate::{Evidence, Finding, Fix, Impact, Kind, Need, Next, Severity, Snapshot, Subject};
use logbus_model::{SuggestedCommand, format, plural};
use logbus_ops::health::Unit;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let snapshot = input.snapshot;
    let limit = input.limits().disk_percent;
    let surveyed: BTreeMap<i32, &Disk> =
        snapshot.survey.iter().flat_map(|survey| &survey.disks).map(|disk| (disk.broker, disk)).collect();

    // A poll is newer, but only a survey sees one full disk among several.
    let mut usage: BTreeMap<i32, f64> = surveyed.iter().filter_map(|(id, d)| Some((*id, d.used_percent?))).collect();
    usage.retain(|id, _| snapshot.nodes.down.iter().all(|down| down.cause.broker != *id));
    for storage in &snapshot.nodes.storage {
        if let Some(used) = storage.used_percent.filter(|used| *used > limit || !usage.contains_key(&storage.broker)) {
            usage.insert(storage.broker, used);
        }
    }

    let Some((&fullest, &highest)) = usage.iter().max_by(|a, b| a.1.total_cmp(b.1)) else {
        let reading = Reading::absent(limit, Unit::Percent, "no broker reports its disk size");
        return Outcome::default().with_reading(reading).with_cleared(cleared(snapshot));
    };
    let detail = match surveyed.get(&fullest).and_then(|disk| disk.content.log_dir.as_ref()) {
        Some(path) => format!("broker {fullest}, {path}"),
        None => format!("broker {fullest}"),
    };

    let mut findings = Vec::new();
    if highest > limit {
        let causes = Causes::of(snapshot);
        for (&broker, &used) in usage.iter().filter(|(_, used)| **used > limit) {
            findings.push(finding(broker, used, causes.of_full_disk(broker), surveyed.get(&broker).copied()));
        }
    }

    let awaits_survey = snapshot.survey.is_none() && snapshot.gaps.iter().any(|gap| gap.needs.contains(&Need::Nodes));
    let cleared = if awaits_survey { Cleared::nothing() } else { cleared(snapshot) };
    Outcome::of(findings).with_reading(Reading::new(highest, limit, Unit::Percent, detail)).with_cleared(cleared)
}

/// Returns all brokers but those whose disk usage the polls lack.
pub(super) fn cleared(snapshot: &Snapshot) -> Cleared {
    let nodes = &snapshot.nodes;
    let is_measured = |id: &i32| nodes.storage.iter().any(|each| each.broker == *id && each.used_percent.is_some());

    let down = nodes.down.iter().map(|broker| broker.cause.broker);
    let unmeasured = nodes.serving.iter().copied().filter(|id| !is_measured(id));
    Cleared::AllBut(down.chain(unmeasured).map(Subject::Broker).collect())
}

fn finding(broker: i32, used_percent: f64, impact: Impact, disk: Option<&Disk>) -> Finding {
    let content = disk.map(|disk| disk.content.clone()).unwrap_or_default();
    let cause = format!("the disk of broker {broker} is {used_percent:.0}% full");
    let next = next(disk.and_then(|disk| disk.fix.as_ref()));
    let other = content
        .other_bytes
        .map(|bytes| format!("{} on the disk are outside the partitions of this log directory", format::size(bytes)));

    Finding {
        effects: effects(impact, "out of sync").into_iter().chain(other).chain(describe(&content)).collect(),
        evidence: Evidence::Disk { used_percent, impact, content },
        ..Finding::new(Kind::DiskFull, Subject::Broker(broker), Severity::Fail, cause, next)
    }
}

fn describe(content: &DiskContent) -> Option<String> {
    let topic = content.topic.as_ref()?;
    let size = format::size(content.topic_bytes?);

    let mut text = match content.bytes_per_second {
        Some(rate @ 1..) => format!("topic {topic} has {size} on it and grows by {}", format::byte_rate(rate as f64)),
        _ => format!("its largest topic is {topic} with {size}"),
    };
    if let Some(client) = content.client.as_ref().filter(|client| !client.is_empty()) {
        text += &format!(" (written by client {client})");
    }
    Some(text)
}

fn next(fix: Option<&Fix>) -> Next {
    match fix {
        Some(fix @ Fix::MovePartitions { topic, partitions, .. }) => {
            let partitions = plural(partitions.len(), "partition");
            Next::from(format!("grow the disk, or move {partitions} of {topic} to a broker with free space: "))
                .then(fix.clone())
        }
        Some(fix @ Fix::LimitTopicSize { topic, segment_bytes, .. }) => {
            let when = match segment_bytes {
                Some(_) => "once new records have reached the limit",
                None => "at the next retention check",
            };
            let advice = format!(
                "grow the disk, or limit the size of {topic}, which deletes the oldest records of all its partitions \
                 {when}: "
            );
            Next::from(advice).then(fix.clone())
        }
        _ => SuggestedCommand::new("runbook disk-full").into(),
    }
}
