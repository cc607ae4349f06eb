//! Finds the replicas in which a logbus broker has detected corruption.

use std::collections::BTreeMap;

use crate::notices::{Notice, earliest};
use crate::rule::{Input, Outcome};
use crate::{Finding, Kind, Severity, Subject};
use logbus_model::{SuggestedCommand, format};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let notices = &input.snapshot.notices;
    let mut by_partition: BTreeMap<(&str, i32), Vec<&Notice>> = BTreeMap::new();
    for notice in notices.of_kind("segment-corrupt") {
        by_partition.entry((&notice.topic, notice.partition)).or_default().push(notice);
    }
    notices.outcome(by_partition.values().filter_map(|replicas| finding(replicas)))
}

fn finding(replicas: &[&Notice]) -> Option<Finding> {
    let first = replicas.first()?;
    let Notice { topic, partition, .. } = first;
    let describe = |notice: &&Notice| {
        let base = format::grouped(notice.first_offset.unwrap_or_default());
        format!("on broker {} in the segment that starts at offset {base}", notice.broker)
    };
    let cause =
        format!("{topic}-{partition} is corrupt {}", Vec::from_iter(replicas.iter().map(describe)).join(", and "));

    let next = SuggestedCommand::new("dump-log").arg(format!("{}/{topic}-{partition}", first.log_dir()));
    let effect = "consumers and followers cannot read past the damage unless an intact replica leads";
    Some(Finding {
        effects: vec![effect.to_owned()],
        ..Finding::new(Kind::SegmentCorrupt, Subject::Partition(topic.clone(), *partition), Severity::Fail, cause, next)
            .began_at(earliest(replicas))
    })
}
