//! Finds what the restored topics lack, although the backup is intact. No I/O.

use std::collections::BTreeMap;

use super::super::manifest::{Manifest, Topic};
use super::super::name_topics;
use super::RestoreOptions;
use super::target::TargetTopic;
use crate::transfer::preflight::has_policy;
use logbus_client::glob_matches;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::{format, plural};
use logbus_ops::topic_patterns::is_pattern;
use logbus_text::display;

/// Returns what the last runs could not save of the things that the restore selects.
pub(super) fn stored_shortfalls(manifest: &Manifest, selected: &[String], options: &RestoreOptions) -> Vec<Shortfall> {
    let is_selected = |name: &str| selected.iter().any(|each| each == name);
    let is_wanted = |shortfall: &&Shortfall| match shortfall.part {
        Part::Topics => shortfall.affects(&|missing| may_select(options, missing)),
        Part::Records if options.allow_incomplete => false,
        Part::Groups if !options.groups => false,
        Part::Acls if !options.acls => false,
        Part::Schemas if !options.schemas => false,
        _ => shortfall.affects(&is_selected),
    };
    // The stored hints are about the next run of the backup.
    let hint = "the rest of the backup can be restored; check what this affects before you start the clients";
    let reword = |stored: &Shortfall| Shortfall {
        fact: format!("when the backup ran, {}", stored.fact),
        hint: hint.to_owned(),
        ..stored.clone()
    };
    manifest.shortfalls.iter().filter(is_wanted).map(reword).collect()
}

/// Returns whether the restore may have selected a topic that the backup lacks. `missing` is its name, or a pattern.
fn may_select(options: &RestoreOptions, missing: &str) -> bool {
    let (include, exclude) = (&options.topics.include, &options.topics.exclude);
    if is_pattern(missing) {
        return include.is_empty() || include.iter().any(|name| is_pattern(name));
    }
    let matches = |patterns: &[String]| patterns.iter().any(|pattern| glob_matches(pattern, missing));
    (include.is_empty() || matches(include)) && !matches(exclude)
}

/// Returns the records that the topics had at the point in time, and that they do not get. Call it after the survey.
pub(super) fn missing_records(
    manifest: &Manifest,
    targets: &BTreeMap<String, TargetTopic>,
    before_ms: Option<i64>,
) -> Vec<Shortfall> {
    let mut found = Vec::from_iter(before_ms.and_then(|before_ms| after_last_run(manifest, targets, before_ms)));
    found.extend(manifest.lacking_tombstones(&|name, _| targets.contains_key(name)));

    for (name, target) in targets {
        let stored = &manifest.topics[name];
        found.extend(holes(name, stored, target));
        if let Some(before_ms) = before_ms {
            found.extend(out_of_order(name, target));
            found.extend(compacted_away(name, stored, target));
            found.extend(pruned(name, stored, target));
            found.extend(earlier_logs(manifest, name, targets, before_ms));
        }
    }
    found
}

/// Reports the topics whose backup ends before the point in time.
fn after_last_run(manifest: &Manifest, targets: &BTreeMap<String, TargetTopic>, before_ms: i64) -> Option<Shortfall> {
    let end_ms = |name: &String| manifest.progress(name, &manifest.topics[name]).complete_as_of_ms;
    let ends_earlier = |name: &&String| end_ms(name).is_some_and(|end_ms| end_ms < before_ms);
    let names = Vec::from_iter(targets.keys().filter(ends_earlier).cloned());
    let end = display::time_millis(names.iter().filter_map(end_ms).min()?);

    let fact = format!(
        "the backup of {} is complete only up to {end}, so it may lack records from then until {}",
        name_topics(&names),
        display::time_millis(before_ms)
    );
    let hint = "if the source still has them, back it up again and repeat the restore; --allow-incomplete \
                accepts what the backup has";
    Some(Shortfall::new(Part::Records, fact, hint).in_topics(&names))
}

/// Reports the offsets that the source deleted between two runs, unless the restore ends before them.
fn holes(name: &str, stored: &Topic, target: &TargetTopic) -> Option<Shortfall> {
    let mut count = 0;
    for (partition, restored) in stored.partitions.iter().zip(&target.partitions) {
        let end = restored.survey.end_offset.unwrap_or(i64::MAX);
        count += partition.missed.iter().filter(|(from, _)| *from < end).map(|(from, to)| to - from).sum::<i64>();
    }
    let offsets = plural(format::grouped(count), "offset");
    let fact = format!("the backup of {name} lacks {offsets} that the source deleted between runs");
    (count > 0).then(|| Shortfall::new(Part::Records, fact, "--allow-incomplete accepts the gap").in_topic(name))
}

/// Reports the records from before the point in time that follow a newer one.
fn out_of_order(name: &str, target: &TargetTopic) -> Option<Shortfall> {
    let late: i64 = target.partitions.iter().map(|partition| partition.survey.late_records).sum();
    let records = plural(format::grouped(late), "older record");
    let fact = format!("the timestamps of {name} are out of order: --until also leaves out at least {records}");
    let hint = "restore the whole topic under another name, and select from it with `logbus copy --until`; \
                --allow-incomplete accepts the loss";
    (late > 0).then(|| Shortfall::new(Part::Records, fact, hint).in_topic(name))
}

/// Reports a compacted topic that lacks offsets before the point in time. Later values may have replaced them.
fn compacted_away(name: &str, stored: &Topic, target: &TargetTopic) -> Option<Shortfall> {
    let has_holes =
        target.partitions.iter().any(|each| each.survey.end_offset.is_some_and(|end| each.survey.records < end));
    let is_compacted = has_policy(&stored.source_configs().effective(), "compact");
    let fact =
        format!("{name} is compacted, so --until lacks any key whose earlier value was removed before the backup ran");
    (has_holes && is_compacted)
        .then(|| Shortfall::new(Part::Records, fact, "--allow-incomplete accepts that").in_topic(name))
}

/// Reports a point in time that lies before all records that pruning has left.
fn pruned(name: &str, stored: &Topic, target: &TargetTopic) -> Option<Shortfall> {
    let is_empty = target.partitions.iter().all(|partition| partition.survey.records == 0);
    let fact = format!("`backup prune` has removed all records of {name} from before that time");
    let hint = "choose a later time for --until, or use an older backup";
    (is_empty && stored.pruned_records() > 0).then(|| Shortfall::new(Part::Records, fact, hint).in_topic(name))
}

/// Reports a point in time at which the topic may still have had a log that was replaced since.
fn earlier_logs(
    manifest: &Manifest,
    name: &str,
    targets: &BTreeMap<String, TargetTopic>,
    before_ms: i64,
) -> Option<Shortfall> {
    let stored = &manifest.topics[name];
    let first_run_ms = manifest.progress(name, stored).first_run_ms;
    if before_ms > first_run_ms {
        return None;
    }
    let in_cluster = stored.replaced.as_deref().unwrap_or(name);
    let oldest_ms = targets[name].partitions.iter().filter_map(|partition| partition.survey.oldest_ms).min();
    let is_needed = |(other, earlier): &(&String, &Topic)| {
        earlier.replaced.as_deref() == Some(in_cluster)
            && manifest.progress(other, earlier).first_run_ms < first_run_ms
            && earlier.records() > 0
            && !targets.contains_key(*other)
            // Restored records that are newer than the whole earlier log show that it had been replaced by then.
            && oldest_ms <= earlier.max_timestamp_ms()
    };
    let needed = Vec::from_iter(manifest.topics.iter().filter(is_needed).map(|(other, _)| other));
    let latest = needed.last()?;
    let fact = format!("{in_cluster} was replaced, and its records of that time may be in {}", name_topics(&needed));
    let hint = format!("restore the earlier log with --topic {latest} --rename {latest}=NAME");
    Some(Shortfall::new(Part::Records, fact, hint).in_topic(name))
}
